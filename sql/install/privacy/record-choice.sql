-- Record-level differential privacy as the choice of one session, on a workload that has no epsilon of its own.
--
-- Planning and charging are those of record.sql. There is no budget to divide, so the session's noise decides its
-- epsilon. Other sessions of the workload may train without noise, so a version's guarantee follows its lineage.

CREATE OR REPLACE FUNCTION federated.chooses_record_privacy(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN config @> '{"dp_record": {"scope": "session"}}'; END $$;
COMMENT ON FUNCTION federated.chooses_record_privacy(jsonb) IS
	'Return whether a session with this config has record-level privacy although its workload has no epsilon';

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

-- Devices have a notice of their own. A participant's remaining epsilon falls as it trains.
CREATE OR REPLACE FUNCTION federated.unable_islands_notice(session federated.sessions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH unable AS (
		SELECT DISTINCT ON (site) site, reason
		FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id,
			 coalesce(i.group_name, i.host_id) site,
			 coalesce(federated.outdated_fed(session, i.id), federated.missing_consent(session, i.id)) reason
		WHERE c.workload_id = session.workload_id AND i.retired_at IS NULL AND reason IS NOT NULL
		  AND federated.is_wanted(session.config, i.host_id)
		  AND NOT EXISTS (SELECT FROM federated.devices d WHERE d.island_id = i.id)
		  AND NOT EXISTS (SELECT FROM federated.participants p WHERE p.session_id = session.id AND p.island_id = i.id)
		ORDER BY site, reason)
	SELECT federated.message('no_record_privacy',
		format('these Islands are left out, because they cannot train with record-level privacy: %s%s. %s: %s',
			   array_to_string(sites[:10], ', '),
			   CASE WHEN cardinality(sites) > 10 THEN format(' and %s more', cardinality(sites) - 10) END,
			   sites[1], reasons[1]), sites)
	FROM (SELECT array_agg(site ORDER BY site COLLATE "C"), array_agg(reason ORDER BY site COLLATE "C")
		  FROM unable) u (sites, reasons)
	WHERE sites IS NOT NULL
$$;
COMMENT ON FUNCTION federated.unable_islands_notice(federated.sessions) IS
	'Name the Islands that accept the workload and cannot join a session that chooses record-level privacy';

-- The guarantee

CREATE OR REPLACE FUNCTION federated.lineage_totals(workload_id bigint, stages jsonb[]) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('lineage_epsilon', guarantee -> 'epsilon', 'statement', guarantee -> 'statement',
		'lineage', (SELECT jsonb_agg(stage - '{scope,unit,mode,epsilon,epsilon_budget,statement,lineage,lineage_epsilon,
											   version,regional}'::text[] ORDER BY place DESC)
					FROM unnest(stages) WITH ORDINALITY s (stage, place) WHERE guarantee ->> 'unit' IS NOT NULL))
	FROM federated.stages_guarantee(workload_id, stages) guarantee
$$;
COMMENT ON FUNCTION federated.lineage_totals(bigint, jsonb[]) IS
	'Return the guarantee of some stages as the keys lineage, lineage_epsilon and statement of a session''s privacy';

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

CREATE OR REPLACE FUNCTION federated.chosen_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
	epsilon CONSTANT float8 := plan -> 'epsilon_budget';
	stages CONSTANT jsonb[] := federated.session_stages(session, plan || federated.interruption(session));
	reason CONSTANT text := federated.unprotected_lineage(stages);
	guarantee CONSTANT jsonb :=
		CASE WHEN cardinality(stages) > 1 THEN federated.stages_guarantee(session.workload_id, stages) END;
	total CONSTANT float8 := guarantee ->> 'epsilon';
BEGIN
	RETURN NEXT federated.message('epsilon_share', concat(
		format('%s, with dp_sigma %s; the protected unit is %s',
			   federated.spending_text(plan), plan -> 'noise_multiplier', federated.unit_text(session)),
		'; with the earlier sessions of its lineage, the model will have epsilon ' || federated.short_bound(total)
			|| CASE WHEN guarantee ->> 'unit' = federated.planned_unit(plan) THEN '' ELSE ' per row' END
			|| CASE guarantee ->> 'scope' WHEN 'region' THEN ' for the Islands of this region' ELSE '' END,
		' (' || federated.privacy_warning(greatest(epsilon, total), NULL) || '; raise dp_sigma or set epsilon_budget)'));
	IF reason IS NOT NULL THEN
		RETURN NEXT federated.message('unprotected_base', format(
			'the model will have no epsilon: %s. Set base_version to a version that no session has trained, such as 1',
			reason));
	END IF;
	RETURN QUERY SELECT n FROM federated.unable_islands_notice(session) n WHERE n IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.chosen_notices(federated.sessions) IS
	'Say what a session that chooses record-level privacy spends and guarantees, and which Islands it leaves out';
