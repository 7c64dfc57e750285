-- The estimates of a version's performance: from its own session, from later evaluations, and from cross-validation.

CREATE OR REPLACE FUNCTION federated.described_sums(sums jsonb, reported jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(federated.figures(sums, coalesce(reported, '{}')) || jsonb_build_object('roc', federated.roc_curve(sums), 'calibration', federated.calibration_curve(sums)),
		(SELECT jsonb_build_object('rows', reported -> 'num_examples', 'metrics', jsonb_object_agg(m.key, jsonb_build_object('value', m.value)))
		 FROM jsonb_each(reported - '{num_examples,majority_accuracy,error}'::text[]) m HAVING count(*) > 0))
$$;
COMMENT ON FUNCTION federated.described_sums(jsonb, jsonb) IS 'Return figures and curves, or without sums the reported metrics';

CREATE OR REPLACE FUNCTION federated.mean_evaluation(evaluations jsonb[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_object_agg(t.key, t.value)
	FROM (SELECT m.key, CASE m.key WHEN 'num_examples' THEN sum(weight) ELSE (sum(m.value::numeric * weight) / sum(weight))::float8 END
		  FROM unnest(evaluations) e, coalesce(federated.evaluated_examples(e), 1) weight,
			   jsonb_each(e - '{pooled_cases,auc_is_mean,effective_examples,baseline_loss}'::text[]) m GROUP BY m.key) t (key, value)
$$;
COMMENT ON FUNCTION federated.mean_evaluation(jsonb[]) IS 'Average evaluations by their examples, and add up num_examples';

CREATE OR REPLACE FUNCTION federated.site_results(rounds bigint[]) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(jsonb_agg(t.figures || jsonb_build_object('host_id', t.host_id, 'external', t.external) ORDER BY t.host_id COLLATE "C"), '[]')
	FROM (SELECT i.host_id, bool_and(p.is_external),
				 federated.described_sums(federated.add_sums(array_agg(x.sums)), federated.mean_evaluation(array_agg(u.metrics -> 'evaluation')))
		  FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id JOIN federated.sessions s ON s.id = r.session_id
		  JOIN federated.participants p ON p.session_id = s.id AND p.island_id = u.island_id JOIN federated.islands i ON i.id = u.island_id
		  LEFT JOIN federated.update_sums x ON x.update_id = u.id
		  WHERE r.id = ANY (rounds) AND u.state = 'accepted' AND federated.staleness(r.id, i.id) = 0 AND NOT federated.is_private(s.config)
			AND (federated.validates(s) OR federated.site_terms(s.workload_id, i.id) @> '{"share": ["site-results"]}')
		  GROUP BY i.host_id) t (host_id, external, figures)
	WHERE t.figures IS NOT NULL
$$;
COMMENT ON FUNCTION federated.site_results(bigint[]) IS
	'Return the figures of each Island that sent them unmasked and has agreed to results by site';

CREATE OR REPLACE FUNCTION federated.estimate(kind text, rounds bigint[]) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sums jsonb;
	overall jsonb;
	at timestamptz;
BEGIN
	SELECT federated.add_sums(array_agg(s.sums)), federated.mean_evaluation(array_agg((federated.full_round(r)).evaluation)), max(r.closed_at)
	INTO sums, overall, at FROM federated.rounds r LEFT JOIN federated.round_sums s ON s.round_id = r.id WHERE r.id = ANY (rounds);
	overall := federated.described_sums(sums, overall);
	IF kind = 'leave_one_site_out' THEN
		-- Each site was scored by another model, whose level of risk depends on which site it lacks.
		overall := (overall - 'roc') #- '{metrics,auc}';
	END IF;
	RETURN jsonb_build_object('kind', kind, 'at', at, 'pooled', overall ? 'cases', 'overall', overall, 'sites', federated.site_results(rounds),
		'absent', (SELECT count(DISTINCT p.island_id) FROM federated.rounds r JOIN federated.participants p ON p.session_id = r.session_id
				   WHERE r.id = ANY (rounds) AND r.session_id NOT IN (SELECT federated.secret_sessions(true))
					 AND NOT EXISTS (SELECT FROM federated.tasks t WHERE t.round_id = r.id AND t.island_id = p.island_id AND t.state = 'done')));
END
$$;
COMMENT ON FUNCTION federated.estimate(text, bigint[]) IS 'Combine the evaluations of some rounds into one estimate';

-- A part that lost an Island or stopped early has not repeated the training, or lacks rows.
CREATE OR REPLACE FUNCTION federated.is_whole_part(session federated.sessions) RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT session.status = 'completed' AND federated.unconverged_fit(session) IS NULL AND (session.stop_reason IS NULL OR federated.is_regression(session.workload_id))
		AND (federated.result_evaluation(session)).id IS NOT NULL
		AND (session.total_rounds > 0 OR (SELECT bool_and(p.is_external) FROM federated.participants p WHERE p.session_id = session.id))
		AND (federated.is_intermittent(session.config) OR NOT EXISTS (
			SELECT FROM federated.participants p JOIN federated.rounds r ON r.session_id = p.session_id
			LEFT JOIN federated.tasks t ON t.round_id = r.id AND t.island_id = p.island_id
			WHERE p.session_id = session.id AND t.state IS DISTINCT FROM 'done'
			  AND CASE r.kind WHEN 'evaluate' THEN federated.validates(session)
					   ELSE session.config @> '{"participation_fraction": 1}' AND NOT session.config ?| '{grace,buffer_size}' END))
$$;
COMMENT ON FUNCTION federated.is_whole_part(federated.sessions) IS
	'Return whether a session of a cross-validation has completed with all its rounds and Islands';

CREATE OR REPLACE FUNCTION federated.cross_validations(version federated.model_versions) RETURNS SETOF jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH parts AS (
		SELECT s.*, (s.config -> 'validation') - '{fold,left_out}'::text[] AS run, federated.is_whole_part(s) AS is_whole,
			   CASE WHEN s.config -> 'validation' ? 'fold' THEN 'folds' ELSE 'leave_one_site_out' END AS kind,
			   CASE WHEN federated.validates(s) THEN (federated.result_evaluation(s)).id END AS round_id
		FROM federated.sessions s
		WHERE s.workload_id = version.workload_id AND s.config #> '{validation,version}' = to_jsonb(version.version) AND federated.sees_session(s.id)
	)
	SELECT jsonb_build_object('run', p.run -> 'run',
		'sessions', jsonb_agg(jsonb_build_object('id', p.id, 'status', p.status, 'whole', p.is_whole, 'total_rounds', p.total_rounds, 'given', p.given) ORDER BY p.created_at),
		'estimate', CASE WHEN to_jsonb(cardinality(done.rounds)) = p.run -> 'parts' THEN federated.estimate(p.kind, done.rounds) || p.run
			|| jsonb_build_object('rounds', max(p.total_rounds), 'start', (federated.get_version(min(p.base_version_id))).version) END)
	FROM parts p, LATERAL (SELECT ARRAY(SELECT max(o.round_id) FROM parts o WHERE (o.run, o.kind) = (p.run, p.kind) AND o.is_whole AND o.round_id IS NOT NULL
										GROUP BY o.config -> 'validation' ORDER BY 1)) done (rounds)
	GROUP BY p.run, p.kind, done.rounds ORDER BY max(p.created_at) DESC
$$;
COMMENT ON FUNCTION federated.cross_validations(federated.model_versions) IS
	'List a version''s runs of cross-validation with their sessions. A complete run has its estimate';

CREATE OR REPLACE FUNCTION federated.direct_estimates(version federated.model_versions) RETURNS SETOF jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.estimate(CASE WHEN s.total_rounds > 0 THEN 'held_out' WHEN p.external = p.islands THEN 'external' ELSE 'evaluation' END, ARRAY[r.id])
		|| jsonb_build_object('session_id', s.id, 'apparent', nullif(federated.is_regression(s.workload_id) AND (s.total_rounds > 0 OR p.external < p.islands), false),
							  'noisy', federated.protects_records(s.config),
							  'selected', s.config ->> 'publish' = 'best' OR s.config ?| '{target,patience}')
	FROM federated.sessions s, federated.result_evaluation(s) r,
		 LATERAL (SELECT count(*), count(*) FILTER (WHERE p.is_external) FROM federated.participants p WHERE p.session_id = s.id) p (islands, external)
	WHERE (s.result_version_id = version.id OR s.total_rounds = 0 AND s.base_version_id = version.id) AND r.evaluation <> '{}' AND federated.sees_session(s.id)
$$;
COMMENT ON FUNCTION federated.direct_estimates(federated.model_versions) IS
	'List the evaluation that a version was published with, and those of sessions of zero rounds';

CREATE OR REPLACE FUNCTION @extschema@.federated_validation(version_id bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.known_version(version_id);
	runs jsonb;
BEGIN
	IF federated.caller_island() IS NOT NULL THEN
		RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = 'permission denied for an Island to read results by site';
	END IF;
	runs := to_jsonb(ARRAY(SELECT federated.cross_validations(version)));
	RETURN jsonb_build_object('version', version.version, 'regression', federated.fit_summary(version),
		'unfinished', jsonb_path_query_array(runs, '$[*] ? (@.estimate == null)'),
		'estimates', ARRAY(
			SELECT e || federated.estimate_words(e) || jsonb_build_object('table', federated.estimate_table(e), 'plots', federated.estimate_plots(e))
			FROM (SELECT jsonb_strip_nulls(d) FROM federated.direct_estimates(version) d
				  UNION ALL SELECT jsonb_strip_nulls(jsonb_path_query(runs, '$[*].estimate ? (@ != null)'))) estimates (e)
			ORDER BY e ? 'changed', e ->> 'kind' IN ('evaluation', 'held_out'), e @> '{"overall": {"reliable": false}}',
					 array_position('{external,leave_one_site_out,folds,evaluation,held_out}', e ->> 'kind'), (e ->> 'at')::timestamptz DESC));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_validation(bigint) IS
	'Return all estimates of a version''s performance, with intervals, results by site and plots. The first is the one to quote';
GRANT EXECUTE ON FUNCTION @extschema@.federated_validation(bigint) TO federated_admin, federated_creator, federated_viewer, federated_auditor;
