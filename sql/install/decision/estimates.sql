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
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_object_agg(t.key, t.value)
	FROM (SELECT m.key, CASE m.key WHEN 'num_examples' THEN sum(weight) ELSE (sum(m.value::numeric * weight) / sum(weight))::float8 END
		  FROM unnest(evaluations) e, coalesce(federated.evaluated_examples(e), 1) weight,
			   jsonb_each(e - array_remove(federated.non_metrics(), 'num_examples')) m
		  GROUP BY m.key) t (key, value)
$$;
COMMENT ON FUNCTION federated.mean_evaluation(jsonb[]) IS 'Average evaluations by their examples, and add up num_examples';

CREATE OR REPLACE FUNCTION federated.site_results(rounds bigint[]) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(jsonb_agg(t.figures || jsonb_build_object('host_id', t.host_id, 'external', t.external) ORDER BY t.host_id COLLATE "C"), '[]')
	FROM (SELECT i.host_id, bool_and(p.is_external),
				 federated.described_sums(federated.without_score(federated.add_sums(array_agg(x.sums))),
										  federated.mean_evaluation(array_agg(u.metrics -> 'evaluation')))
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

CREATE OR REPLACE FUNCTION federated.auc_within_sites(rounds bigint[]) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('auc_within_sites', jsonb_build_object('value', sum(n * auc) / sum(n)))
	FROM federated.round_sums s, federated.slot(s.sums, 1) n,
		 coalesce(s.mean_auc, federated.slot(s.sums, 30) / nullif(federated.slot(s.sums, 20), 0)) auc
	WHERE s.round_id = ANY (rounds) AND auc BETWEEN 0 AND 1 AND n > 0 HAVING max(federated.slot(s.sums, 100)) > 1
$$;
COMMENT ON FUNCTION federated.auc_within_sites(bigint[]) IS
	'Return the mean of the sites'' own AUCs, which cannot profit from telling sites apart; NULL for one site';

CREATE OR REPLACE FUNCTION federated.shared_cases(rounds bigint[], rows numeric) RETURNS numeric
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN count(*) > 1 THEN min(total) ELSE 0 END
	FROM (SELECT sum(l.value::numeric) FILTER (WHERE jsonb_typeof(l.value) = 'number')
		  FROM (SELECT DISTINCT ON (c.key) c.value
				FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id,
					 jsonb_each(federated.round_cohort(r)) c
				WHERE r.id = ANY (rounds) AND NOT federated.is_private(s.config) ORDER BY c.key, r.id DESC) site,
			   jsonb_each(jsonb_path_query_first(site.value, '$.summary.labels ? (@.type() == "object")')) l
		  GROUP BY l.key) labels (total)
	HAVING sum(total) = rows
$$;
COMMENT ON FUNCTION federated.shared_cases(bigint[], numeric) IS
	'Return the rows of the rarest label, if the Islands'' shared counts cover exactly the evaluated rows';

CREATE OR REPLACE FUNCTION federated.evaluated_fit(round_id bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	fitted CONSTANT bigint := (
		SELECT v.id FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id
		JOIN federated.model_versions v ON v.workload_id = s.workload_id AND v.converged AND v.status = 'ready'
		WHERE r.id = round_id
		  AND coalesce(to_jsonb(v.version) = s.config #> '{validation,version}', v.id = r.base_version_id)
		  AND (s.config ? 'validation'
			   OR NOT EXISTS (SELECT FROM federated.participants p WHERE p.session_id = s.id AND p.is_external)));
BEGIN
	IF fitted IS NULL THEN
		RETURN NULL;
	END IF;
	RETURN (SELECT jsonb_build_object('rows', f.rows, 'events', f.events) FROM federated.fit_state(fitted) f);
EXCEPTION WHEN data_exception THEN
	-- Weights that are no fit must not keep a session from ending.
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.evaluated_fit(bigint) IS
	'Return the rows and events of the regression that a round has evaluated at the sites that fitted it';

CREATE OR REPLACE FUNCTION federated.fitted_cases(round_id bigint, rows numeric) RETURNS numeric
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT (fit ->> 'events')::numeric
	FROM coalesce((SELECT e.fit FROM federated.round_evidence e WHERE e.round_id = fitted_cases.round_id),
				  federated.evaluated_fit(round_id)) fit
	WHERE fit -> 'rows' = to_jsonb(rows)
$$;
COMMENT ON FUNCTION federated.fitted_cases(bigint, numeric) IS
	'Return the events that a regression has counted, if a round''s estimate is about the rows of that fit';

CREATE OR REPLACE FUNCTION federated.with_reliability(overall jsonb, rounds bigint[]) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN overall ? 'reliable' THEN overall ELSE overall || jsonb_strip_nulls(jsonb_build_object('reliable',
		CASE WHEN overall -> 'metrics' ? 'mae' THEN n >= 10
			 WHEN overall -> 'metrics' ?| '{auc,concordance}' THEN n >= 20 AND 10 <= coalesce(
				CASE WHEN overall -> 'metrics' ? 'concordance' THEN federated.fitted_cases(rounds[1], n) END,
				federated.shared_cases(rounds, n)) END)) END
	FROM CAST(overall ->> 'rows' AS numeric) n
$$;
COMMENT ON FUNCTION federated.with_reliability(jsonb, bigint[]) IS
	'Judge figures without sums by the counts that are known otherwise. Without any, the key stays absent';

CREATE OR REPLACE FUNCTION federated.with_loss_interval(overall jsonb, sums jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	loss jsonb;
BEGIN
	IF overall ? 'cases' OR (overall -> 'rows' = to_jsonb(round(federated.slot(sums, 91)))) IS NOT TRUE THEN
		RETURN overall;
	END IF;
	loss := federated.positive_ratio(jsonb_strip_nulls(jsonb_build_object(
		1, sums -> '91', 11, sums -> '92', 2, sums -> '94', 12, sums -> '95', 22, sums -> '96')),
		'{"loss": 1}', '{"rows": 1}');
	RETURN CASE WHEN overall #> '{metrics,loss,value}' BETWEEN loss -> 'low' AND loss -> 'high'
				THEN jsonb_set(overall, '{metrics,loss}', loss || (overall #> '{metrics,loss}')) ELSE overall END;
EXCEPTION WHEN data_exception THEN
	RETURN overall;
END
$$;
COMMENT ON FUNCTION federated.with_loss_interval(jsonb, jsonb) IS
	'Add its interval to a reported loss, if paired sums cover all its rows';

-- The creator of a differentially private session must not learn the rows of fewer Islands than its rounds show.
CREATE OR REPLACE FUNCTION federated.with_measured_rows(overall jsonb, rounds bigint[]) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	partial record;
BEGIN
	IF overall ? 'cases' THEN
		RETURN overall;
	END IF;
	FOR partial IN
		SELECT metric, sum(federated.evaluated_examples(u.metrics -> 'evaluation')) AS measured
		FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id,
			 LATERAL (SELECT * FROM federated.updates a WHERE a.round_id = r.id AND a.state = 'accepted' OFFSET 0) u,
			 jsonb_object_keys(overall -> 'metrics') metric
		WHERE r.id = ANY (rounds) AND NOT federated.is_private(s.config) AND u.metrics -> 'evaluation' ? metric
		GROUP BY metric
	LOOP
		IF partial.measured < (overall ->> 'rows')::numeric THEN
			overall := jsonb_set(overall, ARRAY['metrics', partial.metric, 'rows'], to_jsonb(partial.measured));
		END IF;
	END LOOP;
	RETURN overall;
END
$$;
COMMENT ON FUNCTION federated.with_measured_rows(jsonb, bigint[]) IS
	'Give each mean of an estimate its own number of rows, if some Islands did not report that metric';

CREATE OR REPLACE FUNCTION federated.estimate(kind text, rounds bigint[], with_sites boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sites CONSTANT jsonb := CASE WHEN with_sites THEN federated.site_results(rounds) ELSE '[]' END;
	sums jsonb;
	overall jsonb;
	at timestamptz;
BEGIN
	SELECT federated.add_sums(array_agg(s.sums)), federated.mean_evaluation(array_agg((federated.full_round(r)).evaluation)), max(r.closed_at)
	INTO sums, overall, at FROM federated.rounds r LEFT JOIN federated.round_sums s ON s.round_id = r.id WHERE r.id = ANY (rounds);
	overall := federated.with_reliability(federated.described_sums(sums, overall), rounds);
	overall := federated.with_measured_rows(federated.with_loss_interval(overall, sums), rounds);
	IF kind = 'leave_one_site_out' THEN
		-- Each site was scored by another model, whose level of risk depends on which site it lacks.
		overall := (overall - 'roc') #- '{metrics,auc}';
	ELSIF overall ? 'cases' AND NOT overall #> '{metrics,auc}' ? 'is_mean' THEN
		overall := jsonb_set(overall, '{metrics}',
							 (overall -> 'metrics') || coalesce(federated.auc_within_sites(rounds), '{}'));
	END IF;
	-- A site can lack events in some folds, so the mean of the folds need not lie between the sites' figures.
	overall := coalesce((
		SELECT jsonb_set(overall, '{metrics,concordance,value}', to_jsonb(sum(n * c) / sum(n) FILTER (WHERE c >= 0)))
		FROM jsonb_array_elements(sites) s, nullif((s ->> 'rows')::float8, 0) n,
			 CAST(s #>> '{metrics,concordance,value}' AS float8) c
		HAVING sum(n) = (overall ->> 'rows')::float8), overall);
	RETURN jsonb_build_object('kind', kind, 'at', at, 'pooled', overall ? 'cases', 'overall', overall, 'sites', sites,
		'absent', (SELECT count(DISTINCT p.island_id) FROM federated.rounds r,
					   LATERAL (SELECT a.island_id FROM federated.participants a WHERE a.session_id = r.session_id OFFSET 0) p
				   WHERE r.id = ANY (rounds) AND r.session_id NOT IN (SELECT federated.secret_sessions(true))
					 AND NOT EXISTS (SELECT FROM federated.tasks t
									 WHERE t.round_id = r.id AND t.island_id = p.island_id AND t.state = 'done' OFFSET 0)));
END
$$;
COMMENT ON FUNCTION federated.estimate(text, bigint[], boolean) IS
	'Combine the evaluations of some rounds into one estimate. The results by site take most of the time';

CREATE OR REPLACE FUNCTION federated.run_estimate(parts federated.sessions[]) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.estimate(federated.validation_kind(parts[1]), rounds, true)
		|| ((parts[1].config -> 'validation') - '{fold,left_out}'::text[])
		|| (SELECT jsonb_build_object('rounds', p.total_rounds,
									  'start', (federated.get_version(p.base_version_id)).version)
			FROM unnest(parts) p ORDER BY p.kind = 'evaluation', p.created_at LIMIT 1)
	FROM federated.finished_rounds(parts) rounds WHERE rounds IS NOT NULL
$$;
COMMENT ON FUNCTION federated.run_estimate(federated.sessions[]) IS
	'Return the estimate of a cross-validation, or NULL if it is unfinished';

CREATE OR REPLACE FUNCTION federated.with_noisy_interval(estimate jsonb, session federated.sessions,
														 round federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	accuracy CONSTANT jsonb := estimate #> '{overall,metrics,accuracy}';
BEGIN
	IF accuracy IS NULL OR NOT federated.protects_records(session.config) THEN
		RETURN estimate;
	END IF;
	RETURN jsonb_set(estimate, '{overall,metrics,accuracy}',
					 accuracy || coalesce(federated.noisy_interval(session, round), '{}'));
END
$$;
COMMENT ON FUNCTION federated.with_noisy_interval(jsonb, federated.sessions, federated.rounds) IS
	'Add its interval to an accuracy that has record-level noise';

CREATE OR REPLACE FUNCTION federated.direct_estimate(session federated.sessions, with_sites boolean) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.with_noisy_interval(federated.estimate(
			CASE WHEN session.kind <> 'evaluation' THEN 'held_out' WHEN p.is_external THEN 'external'
				 ELSE 'evaluation' END, ARRAY[r.id], with_sites), session, r)
		|| jsonb_build_object('session_id', session.id, 'noisy', federated.protects_records(session.config),
			'apparent', nullif(federated.is_regression(session.workload_id) AND NOT p.is_external, false),
			'selected', federated.selects_round(session))
		-- This is kept with the estimate, so that the version's judgement outlives the session.
		|| CASE session.kind WHEN 'training' THEN federated.training_evidence(session, r) ELSE '{}' END
	FROM federated.result_evaluation(session) r,
		 (SELECT bool_and(p.is_external IS TRUE) FROM federated.participants p
		  WHERE p.session_id = session.id) p (is_external)
	WHERE r.evaluation <> '{}'
$$;
COMMENT ON FUNCTION federated.direct_estimate(federated.sessions, boolean) IS
	'Return the evaluation that a session published its result with, or that of a session of zero rounds';

CREATE OR REPLACE FUNCTION federated.estimated_version(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE session.kind WHEN 'evaluation' THEN session.base_version_id ELSE session.result_version_id END;
END
$$;
COMMENT ON FUNCTION federated.estimated_version(federated.sessions) IS
	'Return the version that a session''s direct estimate describes';

CREATE OR REPLACE FUNCTION federated.without_sites(estimate jsonb) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	-- Left-out sites have no pooled AUC, so their mean must stand in for it.
	SELECT CASE WHEN estimate ->> 'kind' = 'leave_one_site_out' AND count(auc) > 1
				THEN jsonb_set(estimate, '{overall,metrics,auc}',
							   jsonb_build_object('value', avg(auc::float8), 'is_mean', true))
				ELSE estimate END || '{"sites": [], "deleted": true}'
	FROM jsonb_path_query(estimate, '$.sites[*].metrics.auc.value ? (@ != null)') auc
$$;
COMMENT ON FUNCTION federated.without_sites(jsonb) IS 'Return the part of an estimate that outlives its sessions';

CREATE OR REPLACE FUNCTION federated.keep_estimate(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.forget_judgement(federated.judged_version(session));
	INSERT INTO federated.kept_estimates
	SELECT session.workload_id, e.version, e.source, e.owner, federated.without_sites(e.estimate)
	FROM (SELECT v.version, session.id::text, session.owner_role, federated.direct_estimate(session, false)
		  FROM federated.model_versions v WHERE v.id = federated.estimated_version(session)
			-- The evaluation at a left-out site is a figure by site.
			AND NOT (session.kind = 'evaluation' AND session.config ? 'validation')
		  UNION ALL
		  SELECT r.version, r.key,
				 (SELECT min(p.owner_role) FROM unnest(r.parts) p HAVING count(DISTINCT p.owner_role) = 1),
				 federated.run_estimate(r.parts)
		  FROM federated.validation_runs(session.workload_id, only_visible => false) r
		  WHERE session.config ? 'validation' AND r.key = federated.validation_key(session)
		  OFFSET 0) e (version, source, owner, estimate)
	WHERE e.estimate IS NOT NULL
	ON CONFLICT DO NOTHING;
END
$$;
COMMENT ON FUNCTION federated.keep_estimate(federated.sessions) IS
	'Keep the pooled figures of a session that is about to be deleted, and those of its cross-validation';

CREATE OR REPLACE FUNCTION federated.estimates_of(version federated.model_versions, with_sites boolean)
RETURNS SETOF jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH live (source, estimate) AS MATERIALIZED (
		SELECT s.id::text, federated.direct_estimate(s, with_sites) FROM federated.sessions s
		WHERE version.id IN (s.base_version_id, s.result_version_id) AND federated.estimated_version(s) = version.id
		  AND federated.sees_session(s.id)
		UNION ALL
		SELECT r.key, federated.run_estimate(r.parts) FROM federated.validation_runs(version.workload_id) r
		WHERE r.version = estimates_of.version.version
	), kept AS (
		SELECT k.source, k.estimate FROM federated.kept_estimates k
		WHERE (k.workload_id, k.version) = (estimates_of.version.workload_id, estimates_of.version.version)
		  AND federated.sees_reports(k.owner_role, k.workload_id)
	)
	SELECT e FROM live FULL JOIN kept USING (source), jsonb_strip_nulls(CASE
		-- The deleted session was one that the figures by site do not need.
		WHEN (live.estimate ->> 'at')::timestamptz = (kept.estimate ->> 'at')::timestamptz
			THEN kept.estimate - 'deleted'
				 || jsonb_build_object('sites', live.estimate -> 'sites', 'overall', live.estimate -> 'overall')
		ELSE coalesce(kept.estimate, live.estimate) END) e
	-- A noisy accuracy misleads without its interval.
	WHERE NOT e @? '$ ? (@.noisy == true).overall.metrics.accuracy ? (!exists(@.low))'
	ORDER BY e ? 'changed',
			 -- A later evaluation at sites that trained reuses their held-out rows, so a smaller one adds nothing.
			 (e ->> 'kind' = 'evaluation' AND (e #>> '{overall,rows}')::numeric
			  < max((e #>> '{overall,rows}')::numeric) FILTER (WHERE e ->> 'kind' = 'held_out') OVER ()) IS TRUE,
			 array_position('{true,NULL,false}', (e #> '{overall,reliable}')::boolean),
			 -- Where the events are unknown, few rows must mean few events.
			 e @@ '!exists($.overall.reliable) && $.overall.rows < 100 && exists($.overall.metrics.keyvalue()
				   ? (@.key == "auc" || @.key == "concordance"))',
			 array_position('{external,leave_one_site_out,folds,evaluation,held_out}', e ->> 'kind'),
			 (e ->> 'at')::timestamptz DESC
$$;
COMMENT ON FUNCTION federated.estimates_of(federated.model_versions, boolean) IS
	'List the estimates of a version that the caller may read. The first is the one to quote';

CREATE OR REPLACE FUNCTION federated.evidence_of(version federated.model_versions, with_sites boolean DEFAULT false)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN to_jsonb(ARRAY(SELECT e || federated.estimate_words(e) FROM federated.estimates_of(version, with_sites) e
						  WHERE federated.caller_island() IS NULL));
END
$$;
COMMENT ON FUNCTION federated.evidence_of(federated.model_versions, boolean) IS
	'Return the estimates of a version with their words, the best first; none to an Island';

CREATE OR REPLACE FUNCTION federated.is_validation(estimate jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN estimate ->> 'kind' NOT IN ('evaluation', 'held_out') AND NOT estimate ? 'changed';
COMMENT ON FUNCTION federated.is_validation(jsonb) IS
	'Return whether an estimate comes from external validation, or from cross-validation of the version''s training';

CREATE OR REPLACE FUNCTION federated.validated_estimate(estimates jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT jsonb_build_object('kind', e -> 'kind', 'title', e -> 'title', 'method', e -> 'method',
									  'summary', e -> 'summary')
			FROM jsonb_array_elements(estimates) e WHERE federated.is_validation(e) LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.validated_estimate(jsonb) IS 'Return the best validation among estimates, in words';
