-- Sessions of the recipe "regression". The sites take the Newton steps; the coordinator keeps their sums exact.

CREATE OR REPLACE FUNCTION federated.with_regression_defaults(given jsonb, workload federated.workloads) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := coalesce(workload.training -> 'config', '{}') || given;
	-- The values with which every round adds up the sums of all sites, and only convergence ends the fit.
	exact CONSTANT jsonb := '{"algorithm": ["fed_avg"], "aggregation": ["mean"], "weighting": ["uniform"], "server_optimizer": ["fed_avg"],
		"server_learning_rate": [1], "proximal_mu": [0], "update_encoding": ["f32", "uint32"], "download_encoding": ["f32"],
		"participation_fraction": [1], "intermittent": [false], "secagg_sample_cap": [1], "publish": ["last"], "sample_cap": [], "norm_bound": [],
		"dp_sigma": [], "dp_mode": [], "dp_clip_norm": [], "epsilon_budget": [],
		"buffer_size": [], "grace": [], "train_turns": [], "target": [], "patience": []}';
BEGIN
	IF NOT federated.is_regression(workload.id) OR jsonb_typeof(given) IS DISTINCT FROM 'object' THEN
		RETURN given;
	END IF;
	PERFORM federated.refuse_config(e.key, config -> e.key, coalesce('only ' || (e.value ->> 0), 'no value') || ', because a regression must be exact')
	FROM jsonb_each(exact) e WHERE NOT e.value @> (config -> e.key);
	IF config -> 'validation' ? 'left_out' AND config @> '{"secure_aggregation": true}' THEN
		PERFORM federated.refuse_under_secagg('validation', config -> 'validation', 'only folds, because a regression without one site reveals that site''s Hessian');
	END IF;
	-- No rows are held out, so no evaluation could tell that a fit is worse than an earlier one. As a default,
	-- "always" skips only that comparison.
	RETURN '{"publish": "last", "make_current": "always", "contribution": false}'
		|| CASE WHEN config @> '{"secure_aggregation": true}' THEN '{"secagg_sample_cap": 1}' ELSE '{"weighting": "uniform"}' END::jsonb || config;
END
$$;
COMMENT ON FUNCTION federated.with_regression_defaults(jsonb, federated.workloads) IS
	'Refuse (22023) a config that would make a regression inexact, and add its defaults. Other workloads'' configs are returned unchanged';

CREATE OR REPLACE FUNCTION federated.session_idle_keys(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT federated.idle_keys(session.config)
	UNION ALL
	SELECT federated.message('idle_key',
		'these config keys do not apply to a regression, which takes one Newton step in each round: '
		|| string_agg(k, ', '), array_agg(k))
	FROM federated.workloads w,
		 unnest('{local_epochs,local_steps,learning_rate,learning_rate_schedule,min_learning_rate,warmup_rounds,
				  batch_size,hyperparameters,evaluate_every,secagg_range}'::text[]) k
	WHERE w.id = session.workload_id AND federated.is_regression(w.id)
	  AND (session.given ? k OR w.training -> 'config' ? k) HAVING count(*) > 0;
END
$$;
COMMENT ON FUNCTION federated.session_idle_keys(federated.sessions) IS 'List the notices about config keys that have no effect with a session''s other keys or its recipe';

CREATE OR REPLACE FUNCTION federated.summed_islands(session_id uuid, round_no integer) RETURNS bigint[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ARRAY(SELECT t.island_id FROM federated.rounds r JOIN federated.tasks t ON t.round_id = r.id
				 WHERE r.session_id = summed_islands.session_id AND r.round_no = summed_islands.round_no AND r.kind = 'train' AND t.state = 'done' ORDER BY 1)
$$;
COMMENT ON FUNCTION federated.summed_islands(uuid, integer) IS 'Return the Islands that have delivered in a round of training, in the order of their ids';

CREATE OR REPLACE FUNCTION federated.fitted_islands(workload_id bigint, session_id uuid, round_no integer) RETURNS bigint[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT federated.summed_islands(session_id, greatest(1, round_no - 1)) WHERE federated.is_regression(workload_id) $$;
COMMENT ON FUNCTION federated.fitted_islands(bigint, uuid, integer) IS
	'Return the Islands whose rows are in the regression that a round has made; NULL for other recipes, where every round leaves its mark';

CREATE OR REPLACE FUNCTION federated.guard_masked_fit(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.fail_secagg(session, format(
		'round %s was not unmasked: its sites differ from those of the round before, and the difference'
		' of the sums would be a site''s Hessian. Start again when the same sites are ready; a session with other sites would reveal it too', round.round_no))
	WHERE round.kind = 'train' AND round.round_no > 1 AND federated.is_regression(session.workload_id)
	  AND federated.summed_islands(session.id, round.round_no) <> federated.summed_islands(session.id, round.round_no - 1)
$$;
COMMENT ON FUNCTION federated.guard_masked_fit(federated.sessions, federated.rounds) IS
	'Fail a regression before it unmasks a sum over other sites than before. Return that step, or NULL';

CREATE OR REPLACE FUNCTION federated.follow_fit(session federated.sessions, round federated.rounds) RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	fit CONSTANT record := federated.fit_state(round.result_version_id);
	-- A round's result is derived from the sums of the round before.
	summed CONSTANT integer := cardinality(federated.summed_islands(session.id, round.round_no - 1));
	absent CONSTANT integer := (SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id) - summed;
	tally CONSTANT jsonb := federated.fit_tally(federated.get_version(round.result_version_id));
	problem CONSTANT text := CASE
		WHEN EXISTS (SELECT FROM federated.secagg_attempts a WHERE a.round_id = round.id AND a.aux_sum[3] > 0) THEN 'secure aggregation clamped a sum, so the fit would not be exact'
		WHEN session.upper_session IS NOT NULL OR fit.steps IS DISTINCT FROM round.round_no OR fit.status IS NULL OR fit.status = 'converged' AND fit.sites <> summed
			THEN 'the fit would not be exact: every Island must run the recipe "regression" itself, and none may be a region'
		WHEN fit.status = 'overflow' THEN 'a site''s sums are too large to be added exactly: its values are far outside the described ranges'
		WHEN fit.status = 'no_information' THEN 'there is nothing to fit: the rows have no events, only events, or are no more than the terms' END;
BEGIN
	UPDATE federated.model_versions v SET converged = problem IS NULL AND fit.status = 'converged'
	WHERE v.id = round.result_version_id AND v.published_at IS NULL;
	IF problem IS NOT NULL THEN
		PERFORM federated.end_session(session.id, 'failed', problem, 'fit_failed');
	ELSIF fit.status = 'converged' THEN
		PERFORM federated.stop_training(session, 'converged', format('the fit converged in %s rounds', round.round_no)
			|| CASE WHEN absent > 0 THEN format(', without the rows of %s of the %s sites', absent, absent + summed)
					ELSE '' END
			|| CASE WHEN tally @@ '$.adjusts < 1' AND NOT session.config ? 'validation'
					THEN '; only the pooled fit was made, because ' || federated.fit_shortfall(to_jsonb(fit), tally)
					ELSE '' END);
	END IF;
	RETURN (SELECT s FROM federated.sessions s WHERE s.id = session.id);
END
$$;
COMMENT ON FUNCTION federated.follow_fit(federated.sessions, federated.rounds) IS 'After a round of a regression, stop the session if it has converged, and fail it if it cannot be exact';

CREATE OR REPLACE FUNCTION federated.fit_shortfall(fit jsonb, tally jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN tally IS NULL THEN 'the workload was created without the adjusted fit'
		WHEN tally @@ '$.votes < 1' THEN 'a site ran a version of fed that cannot adjust'
		WHEN tally @@ '$.consents < 1' THEN 'a site withholds the necessary sums (fed join --adjust)'
		WHEN jsonb_path_match(tally, '$.needs_crowd > 0 && $.informative * $sites < 3.5', fit)
			THEN 'fewer than four sites contribute, and one that requires secure aggregation has not opted in'
				 ' (fed join --adjust yes)'
		WHEN tally @@ '$.small_cells > 0'
			THEN 'a site has too few persons with some class and outcome (fed join --min-class-rows)'
		WHEN tally @@ '$.failed > 0' THEN 'the rows do not allow it' ELSE 'the session had too few rounds' END
$$;
COMMENT ON FUNCTION federated.fit_shortfall(jsonb, jsonb) IS
	'Return the reason for any missing result of the adjusted fit';
