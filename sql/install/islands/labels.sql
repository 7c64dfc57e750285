-- Islands: label counts.
--
-- "fed join" states them as data.WORKLOAD.labels of its capabilities, for the workload's owner. Every viewer reads
-- federated.islands and every creator can probe it with requirements, so a trigger moves them to island_details.

CREATE OR REPLACE FUNCTION federated.without_labels(capabilities jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF jsonb_typeof(capabilities -> 'data') IS DISTINCT FROM 'object' THEN
		RETURN capabilities;
	END IF;
	RETURN jsonb_set(capabilities, '{data}', (
		SELECT coalesce(jsonb_object_agg(d.key, CASE jsonb_typeof(d.value) WHEN 'object' THEN d.value - '{labels,missing}'::text[] ELSE d.value END), '{}')
		FROM jsonb_each(capabilities -> 'data') d));
END
$$;
COMMENT ON FUNCTION federated.without_labels(jsonb) IS 'Capabilities without label counts';

CREATE OR REPLACE FUNCTION federated.full_capabilities(island federated.islands) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce((SELECT d.capabilities FROM federated.island_details d WHERE d.island_id = island.id), island.capabilities); END $$;
COMMENT ON FUNCTION federated.full_capabilities(federated.islands) IS 'The capabilities of an Island with its label counts';

CREATE OR REPLACE FUNCTION federated.screen_island() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	stated CONSTANT jsonb := NEW.capabilities;
BEGIN
	NEW.capabilities := federated.without_labels(stated);
	DELETE FROM federated.island_details d WHERE d.island_id = OLD.id;
	INSERT INTO federated.island_details SELECT NEW.id, stated WHERE stated <> NEW.capabilities;
	RETURN NEW;
END
$$;
COMMENT ON FUNCTION federated.screen_island() IS 'Trigger: move the label counts of new capabilities to island_details';
