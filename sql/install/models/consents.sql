-- The parts of a workload that a consent covers, and the consents that a change leaves outdated.
--
-- A site compares the workload with its consent, and stops if they differ. It does not report that, but it accepts
-- the workload again when it starts, which it does only after its new consent. The coordinator can therefore tell.

-- These are the keys that every site compares. Any further one could keep out a site that does not stop.
CREATE OR REPLACE FUNCTION federated.consented_parts(training jsonb) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_strip_nulls(jsonb_build_array(
		training -> 'recipe', coalesce(training -> 'recipe_revision', '1'), coalesce(training -> 'options', '{}'),
		training #> '{base,name}', training #> '{base,revision}', training #> '{base,files}'))
$$;
COMMENT ON FUNCTION federated.consented_parts(jsonb) IS 'Return the parts of a training that a site''s consent covers';

CREATE OR REPLACE FUNCTION federated.definition_digest(training jsonb) RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT sha256(convert_to(federated.consented_parts(training)::text, 'UTF8')) $$;
COMMENT ON FUNCTION federated.definition_digest(jsonb) IS 'Hash the parts of a training that a site''s consent covers';

CREATE OR REPLACE FUNCTION federated.stops_for_consent(workload text, island_id bigint) RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT EXISTS (
		SELECT FROM federated.islands i JOIN federated.islands site ON site.host_id = coalesce(i.group_name, i.host_id)
		WHERE i.id = stops_for_consent.island_id AND site.capabilities -> 'data' ? workload)
$$;
COMMENT ON FUNCTION federated.stops_for_consent(text, bigint) IS
	'Test whether an Island is known to stop when a workload changes. Only "fed join" sends a summary of its data';

CREATE OR REPLACE FUNCTION federated.outdate_consents(workload federated.workloads, training jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	old_digest CONSTANT bytea := federated.definition_digest(workload.training);
	new_digest CONSTANT bytea := federated.definition_digest(training);
BEGIN
	-- The digests would differ for 1.0 and 1, which are equal to a site.
	IF federated.consented_parts(workload.training) = federated.consented_parts(training) THEN
		RETURN;
	END IF;
	-- A change that is undone needs no consent.
	UPDATE federated.consents c SET outdated_digest = nullif(coalesce(c.outdated_digest, old_digest), new_digest)
	WHERE c.workload_id = workload.id
	  AND (c.outdated_digest IS NOT NULL OR federated.stops_for_consent(workload.name, c.island_id));
END
$$;
COMMENT ON FUNCTION federated.outdate_consents(federated.workloads, jsonb) IS
	'Before a workload gets this training, note the sites that will stop for new consent';

CREATE OR REPLACE FUNCTION federated.awaiting_consent(workload_id bigint) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN ARRAY(SELECT c.island_id FROM federated.consents c
				 WHERE c.workload_id = awaiting_consent.workload_id AND c.outdated_digest IS NOT NULL);
END
$$;
COMMENT ON FUNCTION federated.awaiting_consent(bigint) IS 'List the Islands whose consent to a workload is outdated';

CREATE OR REPLACE FUNCTION federated.outdated_consent(workload_id bigint, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN (SELECT 'needs new consent, because the workload has changed' FROM federated.consents c
			WHERE c.island_id = outdated_consent.island_id AND c.workload_id = outdated_consent.workload_id
			  AND c.outdated_digest IS NOT NULL);
END
$$;
COMMENT ON FUNCTION federated.outdated_consent(bigint, bigint) IS
	'Return the reason for leaving out an Island whose consent is outdated, or NULL if its consent is current';

CREATE OR REPLACE FUNCTION federated.keep_earlier_training(workload_id bigint, training jsonb, with_imports boolean)
RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	UPDATE federated.workloads w
	SET earlier_trainings = w.earlier_trainings || jsonb_build_object('last_version', t.last_version, 'training', w.training)
	FROM (SELECT max(v.version) FROM federated.model_versions v
		  WHERE v.workload_id = keep_earlier_training.workload_id
			AND (with_imports OR v.source_id IS NOT NULL)) t (last_version)
	WHERE w.id = keep_earlier_training.workload_id AND w.training IS NOT NULL
	  AND t.last_version > coalesce((w.earlier_trainings -> -1 -> 'last_version')::integer, 0)
	  AND w.training - '{config,given_keys,metric_bounds,requires_fed,weight_rms}'::text[] IS DISTINCT FROM
		  keep_earlier_training.training - '{config,given_keys,metric_bounds,requires_fed,weight_rms}'::text[]
$$;
COMMENT ON FUNCTION federated.keep_earlier_training(bigint, jsonb, boolean) IS
	'Before a workload gets this training, keep its present one for the trained versions, if their meaning would change';
