-- Regions: the session that takes part in one of another coordinator.
--
-- A region is a coordinator that is an Island of another one, the coordinator above. Its "fed" hands on each task that it
-- gets there. All rounds of a session above are rounds of one session here, so that budgets, accounts and keys go on.

-- The region decides about its Islands; how they train is the decision of whoever started the session above.
CREATE OR REPLACE FUNCTION federated.region_config(task jsonb, config jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce((SELECT jsonb_object_agg(k.key, k.value) FROM jsonb_each(task -> 'config') k
					 WHERE k.key = ANY ('{local_epochs,local_steps,learning_rate,batch_size,hyperparameters,
										  proximal_mu,seed,lora,train_turns}')), '{}')
		-- done before the round above has its deadline
		|| CASE WHEN task -> 'config' ? 'round_timeout'
			THEN jsonb_build_object('round_timeout', (task -> 'config' -> 'round_timeout')::numeric * 0.8) ELSE '{}' END
		|| config
$$;
COMMENT ON FUNCTION federated.region_config(jsonb, jsonb) IS
	'Config of a region''s session: how to train from the task of the coordinator above, and what the region sets itself';

INSERT INTO federated.config_conflicts (stage, key, condition, allowed)
SELECT 'region', k.key, k.condition::jsonpath, 'not in a region, whose rounds are controlled by the parent coordinator'
FROM (VALUES ('base_version', 'exists($.base_version)'), ('buffer_size', 'exists($.buffer_size)'), ('patience', 'exists($.patience)'),
			 ('target', 'exists($.target)'), ('auto_settings', '$.auto_settings == true')) k (key, condition);
INSERT INTO federated.config_conflicts (stage, key, condition, allowed) VALUES
('region', 'server_optimizer', '$.server_optimizer != "fed_avg"', 'only fed_avg with server_learning_rate 1 in a region,'
 ' because the parent coordinator applies the server optimizer'),
('region', 'server_learning_rate', '$.server_learning_rate != 1', 'only fed_avg with server_learning_rate 1 in a region,'
 ' because the parent coordinator applies the server optimizer'),
('region', 'aggregation', '$.rule.remembers == true',
 'only stateless rules in a region, because the parent coordinator changes the model between rounds');

CREATE OR REPLACE FUNCTION federated.check_region_config(task jsonb, given jsonb, resolved jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.refuse_conflicts('region', given, resolved);
	IF federated.uses_secagg(resolved) AND task -> 'config' ?| '{learning_rate_schedule,warmup_rounds}' AND NOT given ? 'learning_rate' THEN
		PERFORM federated.refuse_config('secure_aggregation', 'true',
			'false, unless the region sets its own learning_rate, because the parent session''s learning rate changes'
			' from round to round');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_region_config(jsonb, jsonb, jsonb) IS 'Refuse (22023) a config that makes no sense in a region';

CREATE OR REPLACE FUNCTION federated.check_upper_task(task jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF coalesce(task ->> 'session_id', '') !~ '^[0-9a-f]{8}-([0-9a-f]{4}-){3}[0-9a-f]{12}$'
		OR jsonb_typeof(task -> 'round') IS DISTINCT FROM 'number' OR jsonb_typeof(task -> 'total_rounds') IS DISTINCT FROM 'number'
		OR coalesce(task ->> 'kind', '') NOT IN ('train', 'evaluate') OR jsonb_typeof(task -> 'workload') IS DISTINCT FROM 'string' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "task" is not a valid task',
			DETAIL = format('The value is %s, but must have session_id, round, total_rounds, kind and workload.',
							left(task::text, 200));
	ELSIF EXISTS (SELECT FROM federated.sessions s WHERE s.id = (task ->> 'session_id')::uuid) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('session %s runs in this database', task ->> 'session_id'),
			DETAIL = 'A region and its parent coordinator must be different databases.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_upper_task(jsonb) IS 'Refuse (22023) what is no task, or one of this database';

CREATE OR REPLACE FUNCTION federated.start_region_session(task jsonb, island text, config jsonb) RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload_id CONSTANT bigint := (SELECT w.id FROM federated.workloads w WHERE w.name = task ->> 'workload');
	session federated.sessions;
BEGIN
	IF workload_id IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload "%s" does not exist in the region', task ->> 'workload'),
			HINT = 'Create it and import the same model file as on the parent coordinator: fed model import WORKLOAD FILE --create';
	END IF;
	-- The parent has chosen the settings, and its rate already follows a schedule.
	IF (federated.get_workload(workload_id)).training IS NOT NULL THEN
		config := '{"auto_settings": false}' || config;
	END IF;
	-- The parent coordinator judges the result, so a region's noisy session must not be refused for lack of a choice.
	IF NOT coalesce((federated.get_workload(workload_id)).training -> 'config', '{}') ? 'make_current' THEN
		config := '{"make_current": "unless_worse"}' || config;
	END IF;
	session.id := @extschema@.federated_start_session(coalesce(task ->> 'session', 'session ' || (task ->> 'session_id')), workload_id,
		(task -> 'total_rounds')::integer, federated.region_config(task, config));
	UPDATE federated.sessions s SET upper_session = (task ->> 'session_id')::uuid, upper_island = island
	WHERE s.id = session.id RETURNING * INTO session;
	PERFORM federated.check_region_config(task, config, session.config);
	IF federated.protects_records(session.config) AND federated.correction_tensor(workload_id) IS NOT NULL THEN
		PERFORM federated.refuse_private('dp_mode', '"record"', 'a region would train the correction of the output'
										 ' layer, but its parent session trains the adapter; use dp_mode central');
	END IF;
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.start_region_session(jsonb, text, jsonb) IS
	'Start the session in which a region takes part in one of the coordinator above';

CREATE OR REPLACE FUNCTION federated.region_session(task jsonb, island text, config jsonb) RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	upper_id CONSTANT uuid := task ->> 'session_id';
	session federated.sessions;
BEGIN
	SELECT * INTO session FROM federated.sessions s WHERE s.upper_session = upper_id;
	IF NOT FOUND THEN
		-- A call that is repeated waits for the first one.
		PERFORM pg_advisory_xact_lock(hashtextextended('federated.regions ' || upper_id, 0));
		SELECT * INTO session FROM federated.sessions s WHERE s.upper_session = upper_id;
		IF NOT FOUND THEN
			RETURN federated.start_region_session(task, island, config);
		END IF;
	END IF;
	PERFORM federated.require_owner(session.owner_role, format('take part in session %s of the parent coordinator', upper_id));
	PERFORM federated.require_may_train(federated.get_workload(session.workload_id));
	IF session.upper_island <> island THEN
		-- The same updates would count twice.
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('this region takes part in session %s as Island "%s"', upper_id, session.upper_island),
			DETAIL = format('The region cannot also take part as Island "%s".', island);
	END IF;
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.region_session(jsonb, text, jsonb) IS
	'The session in which a region takes part in one of the coordinator above; the first task starts it';
