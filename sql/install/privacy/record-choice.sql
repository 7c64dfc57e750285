-- Record-level differential privacy as the choice of one session, on a workload that has no epsilon of its own.
--
-- Planning and charging are those of record.sql. There is no budget to divide, so the session's noise decides its
-- epsilon. Other sessions of the workload may train without noise, so a version's guarantee follows its lineage.

-- The workload's default

CREATE OR REPLACE FUNCTION @extschema@.federated_set_dp_mode(workload_id bigint, dp_mode text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
BEGIN
	PERFORM federated.require_role('federated_creator', 'set a workload''s dp_mode');
	workload := federated.get_workload(workload_id);
	PERFORM federated.require_owner(workload.owner_role, format('set dp_mode of workload "%s"', workload.name));
	IF dp_mode <> 'record' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "dp_mode" is not valid',
			DETAIL = format('The value must be record or NULL, but is "%s".', left(dp_mode, 100));
	END IF;
	PERFORM federated.lock_workload(workload.id);
	-- A mode among the recipe's defaults would take precedence.
	UPDATE federated.workloads w
	SET dp_mode = federated_set_dp_mode.dp_mode, training = w.training #- '{config,dp_mode}'
	WHERE w.id = workload.id
	  AND (w.dp_mode IS DISTINCT FROM federated_set_dp_mode.dp_mode OR w.training -> 'config' ? 'dp_mode');
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'dp_mode_set',
									jsonb_build_object('workload', workload.name, 'dp_mode', dp_mode));
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_set_dp_mode(bigint, text) IS
	'Make record the default dp_mode of a workload, for sessions that set dp_sigma or epsilon_budget. NULL removes'
	' the default';
GRANT EXECUTE ON FUNCTION @extschema@.federated_set_dp_mode(bigint, text) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.with_default_dp_mode(given jsonb, workload federated.workloads) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF coalesce(workload.training #>> '{config,dp_mode}', workload.dp_mode) = 'record'
		AND (coalesce(workload.training -> 'config', '{}') || given) ?| '{dp_sigma,epsilon_budget}' THEN
		RETURN '{"dp_mode": "record"}' || given;
	END IF;
	RETURN given;
END
$$;
COMMENT ON FUNCTION federated.with_default_dp_mode(jsonb, federated.workloads) IS
	'Add dp_mode record to a config that asks for noise, if that is its workload''s default';

-- The plan

-- The learning rate and the clip norm do not affect epsilon, so the trainer chooses them.
CREATE OR REPLACE FUNCTION federated.chosen_terms(training jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '{"scope": "session", "delta": 1e-5, "sampling_rate": 0.2, "steps": 10}'
		|| jsonb_build_object('unit', CASE WHEN training #>> '{options,group}' <> '' THEN 'person' ELSE 'row' END)
$$;
COMMENT ON FUNCTION federated.chosen_terms(jsonb) IS
	'Return the terms of a session that chooses record-level privacy, for a workload with this training';

CREATE OR REPLACE FUNCTION federated.chosen_epsilon(given jsonb, terms jsonb, total_rounds integer) RETURNS float8
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	budget CONSTANT float8 := given -> 'epsilon_budget';
	noise CONSTANT float8 := given -> 'dp_sigma';
BEGIN
	IF budget IS NULL AND noise IS NULL THEN
		PERFORM federated.refuse_private('dp_mode', given -> 'dp_mode', 'it needs dp_sigma or epsilon_budget');
	ELSIF budget < 0.05 THEN
		PERFORM federated.refuse_private('epsilon_budget', given -> 'epsilon_budget', 'it must be at least 0.05');
	ELSIF noise < 0.001 THEN
		PERFORM federated.refuse_private('dp_sigma', given -> 'dp_sigma', 'it must be at least 0.001');
	END IF;
	RETURN coalesce(budget, federated.short_bound(
		federated.record_epsilon(terms || jsonb_build_object('noise_multiplier', noise), total_rounds))::float8);
END
$$;
COMMENT ON FUNCTION federated.chosen_epsilon(jsonb, jsonb, integer) IS
	'Return the most that a session which chooses record-level privacy may spend, or raise an error (22023)';

CREATE OR REPLACE FUNCTION federated.linear_parameters(workload federated.workloads) RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT sum(t.elements) FROM federated.tensors t
	WHERE t.workload_id = workload.id AND t.name LIKE 'linear.%'
	  AND workload.training ->> 'recipe' = 'table' AND NOT workload.training ? 'privacy'
$$;
COMMENT ON FUNCTION federated.linear_parameters(federated.workloads) IS
	'Count the parameters that the recipe "table" trains if a session chooses record-level privacy; NULL for others';

-- Islands

CREATE OR REPLACE FUNCTION federated.missing_record_consent(session federated.sessions, island_id bigint, terms jsonb)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
BEGIN
	IF jsonb_typeof(terms -> 'epsilon_left') = 'number' AND terms -> 'epsilon_left' < plan -> 'epsilon_budget' THEN
		RETURN format('has not approved the session''s epsilon of %s (fed join --resume ISLAND --max-epsilon E)',
					  plan -> 'epsilon_budget');
	ELSIF NOT EXISTS (SELECT FROM federated.consents c
					  WHERE c.island_id = missing_record_consent.island_id AND c.workload_id = session.workload_id
						AND c.privacy_unit = plan ->> 'unit') THEN
		RETURN format('does not offer record-level privacy per %1$s, which needs a built-in recipe or'
					  ' --dp-sgd %1$s; a site that redacts or demands noise also needs --max-epsilon', plan ->> 'unit');
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.missing_record_consent(federated.sessions, bigint, jsonb) IS
	'Return why an Island with these site terms cannot join a session that chooses record-level privacy, or NULL';

-- The guarantee

-- A deleted session is known only by the versions that it published.
CREATE OR REPLACE FUNCTION federated.noiseless_sessions(workload federated.workloads) RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT count(id) FROM (
		SELECT s.id FROM federated.sessions s
		WHERE s.workload_id = workload.id AND s.started_at IS NOT NULL AND NOT s.config ?| '{dp_sigma,dp_record}'
		UNION
		SELECT v.session_id FROM federated.model_versions v
		WHERE v.workload_id = workload.id AND v.published_at IS NOT NULL AND NOT v.provenance ? 'privacy') known
$$;
COMMENT ON FUNCTION federated.noiseless_sessions(federated.workloads) IS
	'Count the sessions without noise that a workload is known to have had';

CREATE OR REPLACE FUNCTION federated.chosen_exceptions(version federated.model_versions) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT array_remove(ARRAY[
		'the base model ' || (federated.training_of(w, version.version) #>> '{base,name}'),
		CASE WHEN w.training IS NULL THEN 'a fault in the DP-SGD of a site''s own trainer, which fed cannot check' END,
		'what the sites declare when they join or their data change, such as their numbers of rows and labels',
		'sessions outside this version''s lineage, and any session without noise on this workload'
			|| coalesce(', which has had at least ' || nullif(federated.noiseless_sessions(w), 0), '')],
		NULL)
	FROM federated.workloads w WHERE w.id = version.workload_id
$$;
COMMENT ON FUNCTION federated.chosen_exceptions(federated.model_versions) IS
	'List what else lies outside the epsilon of a version, if its workload has no epsilon';
