-- Resolves a session's configuration: the defaults and checks of all subjects, in their order.

CREATE OR REPLACE FUNCTION federated.resolve_config(config jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	resolved jsonb;
BEGIN
	IF jsonb_typeof(config) IS DISTINCT FROM 'object' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'config must be a JSON object',
			DETAIL = format('The value is %s.', coalesce(jsonb_typeof(config), 'null'));
	END IF;
	PERFORM federated.check_config_keys(config);
	config := federated.whole_numbers(config);
	PERFORM federated.check_target(config -> 'target');
	PERFORM federated.refuse_conflicts('given', config, config);
	PERFORM federated.check_invited(config -> 'islands');
	PERFORM federated.check_price(config -> 'price');
	PERFORM federated.check_credits('budget', config -> 'budget');

	SELECT jsonb_object_agg(k.key, k.default_value) INTO resolved
	FROM federated.config_keys k WHERE k.default_value IS NOT NULL;
	resolved := federated.resolve_stages(config, resolved,
		(SELECT a.settings FROM federated.algorithms a WHERE a.name = coalesce(config ->> 'algorithm', resolved ->> 'algorithm')));
	resolved := federated.resolve_intermittent(config, resolved);

	PERFORM federated.check_compared(config, resolved);
	PERFORM federated.refuse_conflicts('complete', config, resolved);
	IF (SELECT count(DISTINCT i) FROM jsonb_array_elements(config -> 'islands') i) < (resolved -> 'min_participants')::integer
		AND config ? 'islands' AND NOT federated.lists_group(config) THEN
		PERFORM federated.refuse_config('islands', config -> 'islands',
			format('a list of at least min_participants (%s) Islands', resolved -> 'min_participants'));
	END IF;
	IF resolved ->> 'update_encoding' = 'top_k' THEN
		resolved := '{"top_k_fraction": 0.01}' || resolved;
	END IF;
	RETURN federated.resolve_secagg(config, federated.resolve_privacy(config, resolved));
END
$$;
COMMENT ON FUNCTION federated.resolve_config(jsonb) IS
	'Check a config and complete it: defaults, then those of the rule and the step, then the algorithm''s preset, then what was given, then what privacy asks for';

CREATE OR REPLACE FUNCTION federated.complete_config(config jsonb, workload federated.workloads, total_rounds integer) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	with_defaults CONSTANT jsonb := federated.before_planning(config, workload, total_rounds);
	given CONSTANT jsonb := federated.without_record_keys(with_defaults, workload.training);
	resolved jsonb := federated.resolve_config(given);
BEGIN
	-- Only training is paid for.
	resolved := CASE federated.session_kind(total_rounds, config)
		WHEN 'evaluation' THEN resolved - '{price,budget}'::text[]
		ELSE federated.price_session(resolved, given, workload, total_rounds) END;
	resolved := federated.settle_secagg(resolved, given, workload);
	IF federated.needs_record_plan(with_defaults, workload.training) THEN
		resolved := federated.with_record_plan(resolved, with_defaults, workload, total_rounds);
	END IF;
	PERFORM federated.check_statistics(resolved, workload);
	PERFORM federated.check_turns(resolved, workload);
	PERFORM federated.check_factors(resolved, workload);
	RETURN resolved;
END
$$;
COMMENT ON FUNCTION federated.complete_config(jsonb, federated.workloads, integer) IS
	'The config that a session of a workload has: checked, with all defaults';

CREATE OR REPLACE FUNCTION federated.base_of(workload federated.workloads, given jsonb, resolved jsonb) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base CONSTANT federated.model_versions := federated.get_ready_version(federated.named_version(workload, resolved ->> 'base_version'));
BEGIN
	PERFORM federated.refuse_conflicts('spread', given, resolved) WHERE federated.spread_table(base.vector_id) IS NOT NULL;
	RETURN base.id;
END
$$;
COMMENT ON FUNCTION federated.base_of(federated.workloads, jsonb, jsonb) IS
	'The version that a session with a completed config starts from, or an error (P0002, 42501, 55000, 22023) if it cannot';

-- SCAFFOLD derives a mean gradient from an update, which holds only for plain SGD. A regression has its own refusal.
CREATE OR REPLACE FUNCTION federated.refuse_scaffold(workload federated.workloads, given jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	recipe CONSTANT text := workload.training ->> 'recipe';
	config CONSTANT jsonb := coalesce(workload.training -> 'config', '{}') || given;
BEGIN
	IF coalesce(config ->> 'server_optimizer', config ->> 'algorithm') = 'scaffold'
		AND recipe NOT LIKE '%:%' AND NOT federated.is_regression(workload.id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('SCAFFOLD needs plain SGD, but the recipe "%s" trains with Adam', recipe),
			HINT = 'To limit client drift, set config key "algorithm" to fed_prox.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.refuse_scaffold(federated.workloads, jsonb) IS
	'Refuse (22023) a request for SCAFFOLD on a workload with a built-in recipe';

CREATE OR REPLACE FUNCTION federated.check_stage_keys(config jsonb, chosen jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	key text;
BEGIN
	FOR key IN SELECT k FROM jsonb_object_keys(config) k WHERE NOT federated.stage_settings(chosen) ? k ORDER BY k COLLATE "C"
	LOOP
		IF federated.readers_of(key) IS NOT NULL THEN
			PERFORM federated.refuse_config(key, config -> key, format('only with %s', federated.readers_of(key)));
		END IF;
	END LOOP;
	IF federated.stage_conflict(chosen ->> 'aggregation', chosen ->> 'server_optimizer') IS NOT NULL THEN
		PERFORM federated.refuse_config('server_optimizer', chosen -> 'server_optimizer',
			federated.stage_conflict(chosen ->> 'aggregation', chosen ->> 'server_optimizer'));
	ELSIF chosen ->> 'aggregation' = 'fltrust'
		AND NOT EXISTS (SELECT FROM federated.islands i WHERE i.host_id = config ->> 'trusted_island') THEN
		PERFORM federated.refuse_config('trusted_island', coalesce(config -> 'trusted_island', 'null'),
			'the host_id of a registered Island, which aggregation fltrust requires');
	ELSIF EXISTS (SELECT FROM federated.islands i WHERE i.host_id = config ->> 'trusted_island' AND i.max_islands IS NOT NULL) THEN
		PERFORM federated.refuse_config('trusted_island', config -> 'trusted_island', 'a single Island, because a group does not train');
	ELSIF config ? 'trusted_island' AND NOT federated.is_wanted(config, config ->> 'trusted_island') THEN
		PERFORM federated.refuse_config('islands', config -> 'islands',
			format('a list that includes the trusted Island "%s"', config ->> 'trusted_island'));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_stage_keys(jsonb, jsonb) IS
	'Refuse (22023) a rule and a step that do not go together, keys that neither reads, and the lack of those that they need';

CREATE OR REPLACE FUNCTION federated.resolve_stages(config jsonb, defaults jsonb, preset jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	chosen CONSTANT jsonb := preset || config;
	settings CONSTANT jsonb := jsonb_strip_nulls(federated.stage_settings(chosen)) || chosen;
BEGIN
	PERFORM federated.check_stage_keys(config, chosen);
	PERFORM federated.refuse_conflicts('stages', config, chosen);
	RETURN federated.resolve_buffer(config, federated.require_updates(config, defaults || settings
		|| CASE WHEN settings ? 'dyn_alpha' THEN jsonb_build_object('proximal_mu', settings -> 'dyn_alpha') ELSE '{}' END));
END
$$;
COMMENT ON FUNCTION federated.resolve_stages(jsonb, jsonb, jsonb) IS
	'A checked config with the defaults of its rule and step, and those of all other keys';
