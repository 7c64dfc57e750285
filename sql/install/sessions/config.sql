-- Session configuration: keys, algorithms, resolution.
--
-- The keys are rows, so that the check, the manual and a form that starts a
-- session say the same.

CREATE OR REPLACE FUNCTION federated.refuse_config(key text, given jsonb, allowed text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = 'invalid_parameter_value',
		COLUMN = key,
		MESSAGE = format('config key "%s" is not valid', key),
		DETAIL = format('The value is %s. Allowed: %s.', left(given::text, 200), allowed);
END
$$;
COMMENT ON FUNCTION federated.refuse_config(text, jsonb, text) IS
	'Refuse (22023) a config value: its key, what was given, what is allowed';

CREATE OR REPLACE FUNCTION federated.conflicts_of(stage text, given jsonb, config jsonb) RETURNS SETOF federated.config_conflicts
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	facts CONSTANT jsonb := config || jsonb_build_object('given', given,
		'preset', (SELECT a.settings FROM federated.algorithms a WHERE a.name = config ->> 'algorithm'),
		'rule', (SELECT jsonb_strip_nulls(to_jsonb(a)) FROM federated.aggregation_rules a WHERE a.name = config ->> 'aggregation'),
		'step', (SELECT jsonb_strip_nulls(to_jsonb(o)) FROM federated.server_optimizers o WHERE o.name = config ->> 'server_optimizer'));
	conflict federated.config_conflicts;
	named text;
BEGIN
	FOR conflict IN
		SELECT * FROM federated.config_conflicts c
		WHERE c.stage = conflicts_of.stage AND jsonb_path_match(facts, c.condition) ORDER BY c.id
	LOOP
		FOR named IN SELECT n[1] FROM regexp_matches(conflict.allowed, '{([a-z_.]+)}', 'g') n
		LOOP
			conflict.allowed := replace(conflict.allowed, format('{%s}', named), config #>> string_to_array(named, '.'));
		END LOOP;
		RETURN NEXT conflict;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.conflicts_of(text, jsonb, jsonb) IS
	'Values of a config that do not go with its other keys, of those that are checked at this stage, with what is allowed in words';

CREATE OR REPLACE FUNCTION federated.refuse_conflicts(stage text, given jsonb, config jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	conflict federated.config_conflicts;
BEGIN
	SELECT * INTO conflict FROM federated.conflicts_of(stage, given, config) LIMIT 1;
	IF NOT FOUND THEN
		RETURN;
	END IF;
	IF conflict.private THEN
		PERFORM federated.refuse_private(conflict.key, coalesce(given -> conflict.key, config -> conflict.key), conflict.allowed);
	END IF;
	PERFORM federated.refuse_config(conflict.key, coalesce(given -> conflict.key, config -> conflict.key, 'null'), conflict.allowed);
END
$$;
COMMENT ON FUNCTION federated.refuse_conflicts(text, jsonb, jsonb) IS
	'Refuse (22023) the first value of a config that does not go with its other keys, of those that are checked at this stage';

-- These keys were always accepted, so programs may send them.
CREATE OR REPLACE FUNCTION federated.idle_keys(config jsonb) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT federated.message('idle_key', format('config key "%s" has no effect: it applies %s', c.key, c.allowed),
							 ARRAY[c.key])
	FROM federated.conflicts_of('idle', '{}', config) c;
END
$$;
COMMENT ON FUNCTION federated.idle_keys(jsonb) IS
	'List the notices about keys of a completed config that have no effect';

CREATE OR REPLACE FUNCTION federated.allowed_config(rule federated.config_keys) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE
		WHEN rule.choices IS NOT NULL THEN array_to_string(rule.choices, ', ')
		WHEN rule.minimum IS NOT NULL
			THEN format(CASE WHEN rule.exclusive THEN '%s above %s, up to %s' ELSE '%s from %s to %s' END, rule.type, rule.minimum, rule.maximum)
		ELSE rule.type END
$$;
COMMENT ON FUNCTION federated.allowed_config(federated.config_keys) IS 'What a config key allows, in words';

CREATE OR REPLACE FUNCTION federated.fits_double(given jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN given::numeric = 0 OR abs(given::numeric) BETWEEN 1e-300 AND 1e300; END $$;
COMMENT ON FUNCTION federated.fits_double(jsonb) IS
	'Whether a JSON number survives as a double precision: a larger or smaller one would be an error later';

CREATE OR REPLACE FUNCTION federated.config_value_ok(rule federated.config_keys, given jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	kind text := jsonb_typeof(given);
	number numeric;
BEGIN
	IF rule.type IN ('integer', 'number') THEN
		IF kind <> 'number' THEN
			RETURN false;
		END IF;
		number := given::numeric;
		RETURN (rule.type = 'number' OR number = trunc(number))
			AND number <= rule.maximum
			AND (number > rule.minimum OR (number = rule.minimum AND NOT rule.exclusive))
			AND federated.fits_double(given);
	ELSIF rule.type = 'text' THEN
		RETURN kind = 'string' AND (rule.choices IS NULL OR given #>> '{}' = ANY (rule.choices));
	END IF;
	RETURN kind = rule.type;
END
$$;
COMMENT ON FUNCTION federated.config_value_ok(federated.config_keys, jsonb) IS
	'Whether a value has the type and range of its key';

CREATE OR REPLACE FUNCTION federated.check_target(target jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF target IS NULL THEN
		RETURN;
	END IF;
	IF jsonb_typeof(target -> 'metric') IS DISTINCT FROM 'string'
		OR jsonb_typeof(target -> 'value') IS DISTINCT FROM 'number'
		OR NOT federated.fits_double(target -> 'value')
		OR coalesce(target -> 'goal', '"max"') NOT IN ('"max"', '"min"')
		OR target - '{metric,value,goal}'::text[] <> '{}' THEN
		PERFORM federated.refuse_config('target', target,
			'{"metric": name, "value": number, "goal": "max" or "min"}, where goal is optional');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_target(jsonb) IS 'Refuse (22023) a malformed target';

CREATE OR REPLACE FUNCTION federated.check_invited(islands jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF islands = '[]' OR jsonb_path_exists(islands, '$[*] ? (@.type() != "string" || @ == "")') THEN
		PERFORM federated.refuse_config('islands', islands, 'a list of one or more host_id values');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_invited(jsonb) IS 'Refuse (22023) a malformed list of Islands';

-- Similarity is the Dice coefficient of letter pairs, which pg_trgm would give if we could require it.
CREATE OR REPLACE FUNCTION federated.similar_config_key(typed text) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT k.key
	FROM federated.config_keys k, lower(left(typed, 64)) t, LATERAL (
		SELECT 2.0 * count(*) / (length(t) + length(k.key) - 2) AS score
		FROM generate_series(1, length(t) - 1) i WHERE strpos(k.key, substr(t, i, 2)) > 0) similarity
	WHERE similarity.score >= 0.55 OR (t, k.key) IN (('lr', 'learning_rate'), ('mu', 'proximal_mu'))
	ORDER BY similarity.score DESC, k.key COLLATE "C" LIMIT 1
$$;
COMMENT ON FUNCTION federated.similar_config_key(text) IS 'The config key that was probably meant; NULL if none is similar';

CREATE OR REPLACE FUNCTION federated.check_config_keys(config jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	item record;
	rule federated.config_keys;
BEGIN
	PERFORM federated.require_json_size('config', config, 1048576);
	FOR item IN SELECT * FROM jsonb_each(config)
	LOOP
		SELECT * INTO rule FROM federated.config_keys k WHERE k.key = item.key;
		IF NOT FOUND THEN
			RAISE EXCEPTION USING
				ERRCODE = 'invalid_parameter_value',
				MESSAGE = format('config key "%s" is not known', item.key),
				HINT = CASE WHEN item.key IN ('max_length', 'system')
					THEN format('It is an option of the workload. Its owner can change it with'
								' "fed workload set WORKLOAD --option %s=VALUE".', item.key)
					ELSE coalesce('Did you mean "' || federated.similar_config_key(item.key) || '"?',
								  'The view federated.config_keys lists all keys.') END;
		END IF;
		IF NOT federated.config_value_ok(rule, item.value) THEN
			PERFORM federated.refuse_config(item.key, item.value, federated.allowed_config(rule));
		END IF;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.check_config_keys(jsonb) IS 'Refuse (22023) unknown keys and values of a wrong type or range';

-- JSON libraries write 3 as 3.0 where the number was a float. What follows casts the text.
CREATE OR REPLACE FUNCTION federated.whole_numbers(config jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN config || coalesce((SELECT jsonb_object_agg(k.key, trim_scale((config -> k.key)::numeric)) FROM federated.config_keys k
						   WHERE k.type = 'integer' AND config ? k.key), '{}');
END
$$;
COMMENT ON FUNCTION federated.whole_numbers(jsonb) IS 'A checked config whose integers are written as such';

CREATE OR REPLACE FUNCTION federated.refuse_private(key text, given jsonb, reason text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = 'invalid_parameter_value',
		COLUMN = key,
		MESSAGE = format('config key "%s" is not valid with differential privacy', key),
		DETAIL = format('The value is %s; %s.', coalesce(left(given::text, 200), 'nothing'), reason);
END
$$;
COMMENT ON FUNCTION federated.refuse_private(text, jsonb, text) IS
	'Refuse (22023) a config value that a private session must not have: its key, what was given, the reason';

CREATE OR REPLACE FUNCTION federated.chooses_record_privacy(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN config @> '{"dp_record": {"scope": "session"}}'; END $$;
COMMENT ON FUNCTION federated.chooses_record_privacy(jsonb) IS
	'Return whether a session with this config has record-level privacy although its workload has no epsilon';

CREATE OR REPLACE FUNCTION federated.is_regression(workload_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN EXISTS (SELECT FROM federated.workloads w WHERE w.id = workload_id AND w.training ->> 'recipe' = 'regression'); END $$;
COMMENT ON FUNCTION federated.is_regression(bigint) IS 'Return whether a workload uses the recipe "regression"';

CREATE OR REPLACE FUNCTION federated.is_drawn(round federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN round.kind = 'train' AND federated.draws_islands((SELECT s.config FROM federated.sessions s WHERE s.id = round.session_id)); END $$;
COMMENT ON FUNCTION federated.is_drawn(federated.rounds) IS 'Whether the Islands of a round were drawn in secret, so that their number is secret, too';

CREATE OR REPLACE FUNCTION federated.sample_size(config jsonb, participants bigint) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN least(participants, (config -> 'max_concurrency')::numeric, greatest(
		ceil(participants * (config -> 'participation_fraction')::numeric), (config -> 'min_updates')::numeric));
END
$$;
COMMENT ON FUNCTION federated.sample_size(jsonb, bigint) IS 'Islands of a round, of so many participants';

CREATE OR REPLACE FUNCTION federated.drawn_rate(config jsonb, present bigint) RETURNS float8
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE config ->> 'dp_sampling' WHEN 'poisson' THEN (config -> 'participation_fraction')::float8
		WHEN 'fixed' THEN federated.sample_size(config, greatest(present, 1)) / greatest(present, 1)::float8 ELSE 1 END;
END
$$;
COMMENT ON FUNCTION federated.drawn_rate(jsonb, bigint) IS
	'Probability that one of so many participants is drawn; 1 where nothing may be gained from it';
