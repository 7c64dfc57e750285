-- Session configuration: the rule by which updates become one, and the server's step.
--
-- Each has keys of its own, with defaults, in its row. Nearly any rule goes with any step.

CREATE OR REPLACE FUNCTION federated.stage_settings(chosen jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT a.settings || o.settings FROM federated.aggregation_rules a, federated.server_optimizers o
		WHERE a.name = chosen ->> 'aggregation' AND o.name = chosen ->> 'server_optimizer'
	);
END
$$;
COMMENT ON FUNCTION federated.stage_settings(jsonb) IS
	'Keys that the rule and the step of a config read, with their defaults; null: no default';

CREATE OR REPLACE FUNCTION federated.readers_of(key text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT string_agg(s.name, ', ' ORDER BY s.name)
		FROM (SELECT 'aggregation ' || a.name, a.settings FROM federated.aggregation_rules a
			  UNION ALL SELECT 'server_optimizer ' || o.name, o.settings FROM federated.server_optimizers o) s (name, settings)
		WHERE s.settings ? readers_of.key
		  AND NOT EXISTS (SELECT FROM federated.config_keys k WHERE k.key = readers_of.key AND k.default_value IS NOT NULL)
	);
END
$$;
COMMENT ON FUNCTION federated.readers_of(text) IS
	'The rules and steps that alone read a config key, in words; NULL: it is not one of theirs';

CREATE OR REPLACE FUNCTION federated.stage_conflict(aggregation text, server_optimizer text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT CASE WHEN o.correction = 'control' AND aggregation <> 'mean' THEN format('only aggregation mean with %s,'
			' which tracks the mean of all gradients', server_optimizer)
					WHEN aggregation = 'product_mean' AND server_optimizer <> 'fed_avg' THEN 'only fed_avg, because'
						' aggregation product_mean computes new factors instead of an update to the old ones' END
		FROM federated.server_optimizers o WHERE o.name = server_optimizer
	);
END
$$;
COMMENT ON FUNCTION federated.stage_conflict(text, text) IS 'What goes instead of a rule and a step that do not go together; NULL: they do';

-- With k hostile Islands among them a rule needs a certain number of updates to tell the others.
CREATE OR REPLACE FUNCTION federated.least_updates(resolved jsonb) RETURNS integer
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE resolved ->> 'aggregation'
		WHEN 'trimmed_mean' THEN ceil((1 - 1e-9) / (resolved -> 'trim_fraction')::numeric)
		WHEN 'krum' THEN 2 * (resolved -> 'krum_f')::integer + 3
		WHEN 'multi_krum' THEN greatest(2 * (resolved -> 'krum_f')::integer + 3, (resolved -> 'krum_m')::integer + (resolved -> 'krum_f')::integer + 2)
		WHEN 'bulyan' THEN 4 * (resolved -> 'krum_f')::integer + 3
		WHEN 'fltrust' THEN 2
		ELSE 1 END::integer;
END
$$;
COMMENT ON FUNCTION federated.least_updates(jsonb) IS 'How many updates the rule of a config needs in every round';

CREATE OR REPLACE FUNCTION federated.require_updates(config jsonb, resolved jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	least CONSTANT integer := federated.least_updates(resolved);
	key text;
BEGIN
	FOREACH key IN ARRAY '{min_updates,min_participants,max_participants}'::text[]
	LOOP
		IF (resolved -> key)::integer >= least THEN
			CONTINUE;
		ELSIF config ? key THEN
			PERFORM federated.refuse_config(key, config -> key,
				format('at least %s, the minimum for aggregation %s with these settings', least, resolved ->> 'aggregation'));
		END IF;
		resolved := resolved || jsonb_build_object(key, least);
	END LOOP;
	-- With fewer Islands no round would ever have enough updates.
	RETURN resolved || jsonb_build_object('min_participants', greatest((resolved -> 'min_participants')::integer, (resolved -> 'min_updates')::integer));
END
$$;
COMMENT ON FUNCTION federated.require_updates(jsonb, jsonb) IS
	'The config with as many updates as its rule needs (refused, 22023, where it asks for fewer), and as many participants as can send them';

-- What such a rule knows of n updates is a matrix of n² doubles: 800 MB of 10,000, and PostgreSQL allocates no more than
-- 1 GB at once (src/aggregate/pass.c).
CREATE OR REPLACE FUNCTION federated.compares_updates(config jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN EXISTS (SELECT FROM federated.aggregation_rules a WHERE a.name = config ->> 'aggregation' AND a.measures IN ('distances', 'products'));
END
$$;
COMMENT ON FUNCTION federated.compares_updates(jsonb) IS 'Whether the rule of a config compares every two updates, and so takes 10,000 a round at most';

CREATE OR REPLACE FUNCTION federated.most_participants(config jsonb) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	given CONSTANT bigint := config -> 'max_participants';
BEGIN
	RETURN CASE WHEN federated.compares_updates(config)
				THEN least(given, floor(10000 / (config -> 'participation_fraction')::numeric)) ELSE given END;
END
$$;
COMMENT ON FUNCTION federated.most_participants(jsonb) IS
	'Most Islands that a session invites: max_participants, or as many as its rule can compare';

CREATE OR REPLACE FUNCTION federated.check_compared(config jsonb, resolved jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	compared CONSTANT bigint := federated.most_participants(resolved || '{"max_participants": 100000}');
	wanted record;
BEGIN
	FOR wanted IN
		SELECT * FROM (VALUES ('min_updates', 10000), ('min_participants', compared), ('max_participants', compared)) w (key, most)
		WHERE federated.compares_updates(resolved) AND (config -> w.key)::bigint > w.most
	LOOP
		PERFORM federated.refuse_config(wanted.key, config -> wanted.key,
			format('at most %s, because aggregation %s compares all pairs of updates and is limited to 10000 per round',
				   wanted.most, resolved ->> 'aggregation'));
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.check_compared(jsonb, jsonb) IS 'Refuse (22023) more participants than the rule can compare';
