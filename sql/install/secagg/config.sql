-- Secure aggregation: settings of a session.
--
-- All keys are unset unless secure_aggregation is true; then they are completed
-- here, so that what an Island is told is what holds.

CREATE OR REPLACE FUNCTION federated.refuse_under_secagg(key text, given jsonb, allowed text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.refuse_config(key, given, allowed || ' (with secure_aggregation)');
END
$$;
COMMENT ON FUNCTION federated.refuse_under_secagg(text, jsonb, text) IS
	'Refuse (22023) a value that does not go together with secure_aggregation';

-- The rules of names are those of the canonical task text, where both kinds of
-- objects are flattened into names.
CREATE OR REPLACE FUNCTION federated.check_task_names(key text, given jsonb, path text DEFAULT '') RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	item record;
BEGIN
	FOR item IN
		SELECT e.key AS name, e.value FROM jsonb_each(CASE jsonb_typeof(given) WHEN 'object' THEN given ELSE '{}' END) e
		UNION ALL
		SELECT (a.place - 1)::text, a.value
		FROM jsonb_array_elements(CASE jsonb_typeof(given) WHEN 'array' THEN given ELSE '[]' END) WITH ORDINALITY a (value, place)
	LOOP
		IF jsonb_typeof(given) = 'object' AND item.name !~ '^[a-z][a-z0-9_]{0,62}$' THEN
			PERFORM federated.refuse_under_secagg(key || path, to_jsonb(item.name),
				'names of at most 63 lower-case letters, digits and underscores, starting with a letter');
		ELSIF jsonb_typeof(item.value) = 'string' AND item.value #>> '{}' ~ E'[\x01-\x1f\x7f]' THEN
			PERFORM federated.refuse_under_secagg(key || path || '.' || item.name, item.value, 'a string without control characters');
		ELSIF jsonb_typeof(item.value) = 'number' AND NOT federated.fits_double(item.value) THEN
			PERFORM federated.refuse_under_secagg(key || path || '.' || item.name, item.value, '0 or a number with a'
												  ' magnitude between 1e-300 and 1e300');
		END IF;
		PERFORM federated.check_task_names(key, item.value, path || '.' || item.name);
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.check_task_names(text, jsonb, text) IS
	'Refuse (22023) an object that the canonical task text of secure aggregation cannot hold';

CREATE OR REPLACE FUNCTION federated.check_metric_bounds(bounds jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	wanted CONSTANT text := '{"evaluation": {name: bound}, "training": {name: bound}}, with at most 100 bounds, each'
		' above 0 and up to 1e9';
BEGIN
	IF bounds - '{evaluation,training}'::text[] <> '{}'
		OR jsonb_path_exists(bounds, 'strict $.* ? (@.type() != "object")') THEN
		PERFORM federated.refuse_config('secagg_metric_bounds', bounds, wanted);
	END IF;
	IF EXISTS (SELECT FROM jsonb_each(bounds) part, jsonb_each(part.value) metric
			   WHERE jsonb_typeof(metric.value) <> 'number'
				  OR NOT CASE jsonb_typeof(metric.value) WHEN 'number' THEN metric.value::numeric > 0 AND metric.value::numeric <= 1e9
																		   AND federated.fits_double(metric.value) ELSE false END)
		OR (SELECT count(*) FROM jsonb_each(bounds) part, jsonb_each(part.value)) > 100 THEN
		PERFORM federated.refuse_config('secagg_metric_bounds', bounds, wanted);
	END IF;
	PERFORM federated.check_task_names('secagg_metric_bounds', bounds);
END
$$;
COMMENT ON FUNCTION federated.check_metric_bounds(jsonb) IS 'Refuse (22023) malformed secagg_metric_bounds';

-- FedNova and SCAFFOLD look at each update per local step. Under masks the Islands divide, and say in a sum how often.
CREATE OR REPLACE FUNCTION federated.complete_steps(config jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.needs_local_steps(config) THEN
		RETURN '{"secagg_max_local_steps": 10000}'::jsonb || config;
	END IF;
	RETURN config;
END
$$;
COMMENT ON FUNCTION federated.complete_steps(jsonb) IS
	'The config with the most local steps that an Island may make, where masked updates are sent per step';

CREATE OR REPLACE FUNCTION federated.check_watched_metric(given jsonb, config jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	metric CONSTANT text := coalesce(given ->> 'best_metric', given -> 'target' ->> 'metric');
	watched CONSTANT text[] := CASE WHEN metric IS NULL THEN '{accuracy,loss}' ELSE ARRAY[metric] END;
BEGIN
	IF given ?| '{best_metric,target,patience}' AND (config ->> 'secagg_metrics' = 'none'
		OR config ->> 'secagg_metrics' = 'masked'
		   AND NOT coalesce(config -> 'secagg_metric_bounds' -> 'evaluation', '{}') ?| watched) THEN
		PERFORM federated.refuse_under_secagg(
			CASE WHEN given ? 'best_metric' THEN 'best_metric' WHEN given ? 'target' THEN 'target' ELSE 'patience' END,
			coalesce(given -> 'best_metric', given -> 'target', given -> 'patience'),
			format('only metrics listed under "evaluation" in secagg_metric_bounds, because secagg_metrics is %s',
				   config -> 'secagg_metrics'));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_watched_metric(jsonb, jsonb) IS
	'Refuse (22023) decisions by a metric that masks hide';

CREATE OR REPLACE FUNCTION federated.resolve_secagg(given jsonb, config jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	alone text;
BEGIN
	IF NOT federated.uses_secagg(config) THEN
		SELECT k INTO alone FROM jsonb_object_keys(given) k WHERE k LIKE E'secagg\\_%' ORDER BY k LIMIT 1;
		IF alone IS NOT NULL THEN
			RAISE EXCEPTION USING
				ERRCODE = 'invalid_parameter_value',
				MESSAGE = format('config key "%s" requires secure_aggregation', alone),
				DETAIL = format('The value is %s, but it has no effect without secure_aggregation.',
								left((given -> alone)::text, 200));
		ELSIF config ->> 'update_encoding' = 'uint32' THEN
			RAISE EXCEPTION USING
				ERRCODE = 'invalid_parameter_value',
				MESSAGE = 'update_encoding "uint32" requires secure_aggregation',
				DETAIL = 'This encoding is only for masked updates.';
		END IF;
		RETURN config;
	END IF;

	config := federated.secagg_defaults(config)
		|| config || '{"contribution": false, "update_encoding": "uint32"}'
		|| jsonb_build_object('min_participants', greatest(coalesce(given -> 'min_participants', '3'), given -> 'min_updates'),
							  'min_updates', coalesce(given -> 'min_updates', '3'));
	IF config ->> 'secagg_metrics' = 'masked' THEN
		config := '{"secagg_metric_bounds": {}}'::jsonb || config;
		PERFORM federated.check_metric_bounds(config -> 'secagg_metric_bounds');
	END IF;
	config := federated.complete_steps(config);
	PERFORM federated.refuse_conflicts('masked', given, config);
	PERFORM federated.check_watched_metric(given, config);
	PERFORM federated.check_task_names('hyperparameters', config -> 'hyperparameters');
	RETURN federated.complete_distributed(config);
END
$$;
COMMENT ON FUNCTION federated.resolve_secagg(jsonb, jsonb) IS
	'Complete and check the part of a config that is about secure aggregation; what depends on the Islands comes when a session starts';

-- What depends on who can be invited

CREATE OR REPLACE FUNCTION federated.secagg_unnamed(workload_id bigint, OUT islands bigint, OUT without text[],
													OUT samples numeric)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT count(*), array_agg(i.host_id ORDER BY i.host_id COLLATE "C") FILTER (WHERE d.island_id IS NULL), avg(c.num_samples)
	FROM federated.consents c
	CROSS JOIN LATERAL (SELECT e.id, e.host_id FROM federated.effective_islands e
						WHERE e.id = c.island_id AND e.suspended_at IS NULL OFFSET 0) i
	LEFT JOIN federated.island_identities d ON d.island_id = i.id
	WHERE c.workload_id = secagg_unnamed.workload_id
$$;
COMMENT ON FUNCTION federated.secagg_unnamed(bigint) IS
	'Of the Islands that accept a workload: how many, which have no identity, and how many samples they declare on average';

CREATE OR REPLACE FUNCTION federated.warn_of_secagg(config jsonb, workload_id bigint) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	mode CONSTANT text := config ->> 'secagg_mode';
	cohort CONSTANT integer := config -> 'secagg_max_cohort';
	levels CONSTANT float8 := floor(2147483647 / cohort);
	cap CONSTANT numeric := config -> 'secagg_sample_cap';
	samples CONSTANT numeric := (federated.secagg_unnamed(workload_id)).samples;
	without CONSTANT text[] := (SELECT array_agg(i.host_id ORDER BY i.host_id COLLATE "C")
								FROM federated.wanted_islands(config, workload_id) i
								WHERE NOT federated.has_identity(i.id));
BEGIN
	IF mode = 'semi_honest' THEN
		PERFORM federated.warn(
			'this session does not protect against a coordinator that deviates from the protocol'
				' (secagg_mode semi_honest)',
			detail => coalesce('Islands without an identity key: ' || array_to_string(without, ', ') || '.',
							   'Every Island has an identity key.'),
			hint => 'Islands that have an identity key refuse such sessions. Enroll a key for every Island with'
				' federated_enroll_identity(host_id, identity_pk).');
	ELSIF without IS NOT NULL THEN
		PERFORM federated.warn(
			'Islands without an identity key are not admitted to this session',
			detail => format('Islands without an identity key: %s.', array_to_string(without, ', ')));
	END IF;
	IF mode = 'active' AND ((config -> 'min_participants')::integer = 3 OR cohort = 3) THEN
		PERFORM federated.warn(
			'a round of 3 Islands fails if one of them drops out',
			detail => 'In mode active, all 3 Islands must finish. With 4 to 6 Islands, one may drop out.',
			hint => 'Set min_participants to 4 or more.');
	END IF;
	IF NOT federated.is_derived_limit(config, 'secagg_sample_cap')
		AND log(2::numeric, levels::numeric) - log(2::numeric, cap / least(cap, samples)) < 16 THEN
		PERFORM federated.warn(
			'updates will lose precision',
			detail => format('secagg_max_cohort is %s, secagg_sample_cap is %s, and Islands declare %s samples'
							' on average. This leaves fewer than 16 bits per value.',
							cohort, config -> 'secagg_sample_cap', round(samples)),
			hint => 'Set secagg_sample_cap close to the largest sample count.');
	END IF;
	IF federated.setting('update_durability') = 'unlogged' THEN
		PERFORM federated.warn(
			'federated.update_durability = unlogged does not apply to this session',
			detail => 'Masked updates cannot be sent again once the participants are fixed,'
				' so they are always written to the WAL.');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.warn_of_secagg(jsonb, bigint) IS 'Say what a session with secure aggregation will not do';

CREATE OR REPLACE FUNCTION federated.settle_secagg(config jsonb, given jsonb, workload federated.workloads)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	invited record;
	cohort integer;
BEGIN
	IF NOT federated.uses_secagg(config) THEN
		RETURN config;
	END IF;
	SELECT * INTO invited FROM federated.secagg_unnamed(workload.id);
	config := jsonb_strip_nulls(jsonb_build_object('secagg_mode', federated.default_secagg_mode(config, workload.id)))
		|| config;
	cohort := coalesce((config -> 'secagg_max_cohort')::integer, (given -> 'max_participants')::integer,
					   least(128, greatest(invited.islands, (config -> 'min_participants')::integer, (config -> 'min_updates')::integer)));
	-- Who is invited fits into a round.
	config := config || jsonb_build_object('secagg_max_cohort', cohort,
		'max_participants', least(cohort, (config -> 'max_participants')::integer));
	IF config ->> 'secagg_weights' <> 'declared' AND federated.price_part(config, 'per_thousand_samples') > 0 THEN
		PERFORM federated.refuse_config('price.per_thousand_samples', config -> 'price' -> 'per_thousand_samples',
			format('not with secagg_weights %s, which hides sample counts; use per_round instead', config -> 'secagg_weights'));
	END IF;
	PERFORM federated.check_distributed_start(config, (config -> 'min_participants')::bigint),
			federated.check_distributed_start(config, cohort);
	RETURN federated.plan_masked_limits(config, workload);
END
$$;
COMMENT ON FUNCTION federated.settle_secagg(jsonb, jsonb, federated.workloads) IS
	'What secure aggregation of a session depends on its Islands for: mode, once and for all, cohort, cap and range';

CREATE OR REPLACE FUNCTION federated.settle_secagg_mode(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.uses_secagg(session.config) OR session.config ? 'secagg_mode' THEN
		RETURN session.config;
	END IF;
	RETURN session.config || jsonb_build_object('secagg_mode', CASE WHEN EXISTS (
		SELECT FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL
		AND federated.has_identity(p.island_id)) THEN 'active' ELSE 'semi_honest' END);
END
$$;
COMMENT ON FUNCTION federated.settle_secagg_mode(federated.sessions) IS
	'The config of a session whose training starts: no Island had accepted its workload when it was created, and now they are there';

-- When the session was created nobody could warn of it.
CREATE OR REPLACE FUNCTION federated.weaker_mode(session federated.sessions) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN session.config ->> 'secagg_mode' = 'semi_honest' AND NOT session.given ? 'secagg_mode'
		THEN 'secagg_mode is semi_honest, which does not protect against a coordinator that deviates from the protocol.'
			' With secagg_mode active, the session would wait for Islands that have an identity key' END;
END
$$;
COMMENT ON FUNCTION federated.weaker_mode(federated.sessions) IS
	'That the mode of secure aggregation is the weaker one, and the session did not ask for it; otherwise NULL';

-- The bound of a loss is far above that of any usable model. A larger one would make the masked mean less precise.
CREATE OR REPLACE FUNCTION federated.recipe_metric_bounds(training jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object(
		'evaluation', '{"loss": 100, "accuracy": 1, "majority_accuracy": 1, "auc": 1, "recall": 1, "precision": 1, "r2": 100,
						"num_examples": 10000}'::jsonb
			|| CASE training ->> 'recipe' WHEN 'chat' THEN '{"token_accuracy": 1, "exact_match": 1}' ELSE '{}' END::jsonb
			|| coalesce(training -> 'metric_bounds', '{}'),
		'training', jsonb_build_object('loss', coalesce(training -> 'metric_bounds' -> 'loss', '100')))
$$;
COMMENT ON FUNCTION federated.recipe_metric_bounds(jsonb) IS 'secagg_metric_bounds of a recipe: those of the standard metrics, and its own';
