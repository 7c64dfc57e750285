-- The judgement of a version: one verdict, one figure and at most one caveat, from its best evidence.
--
-- Documents, lists, the model card and the report all show it. The evidence is the version's estimates, the best first
-- (decision/estimates.sql), and the decision about it. Verdict and figure come from the same estimate. A clear test
-- of the creator's then leads the headline (test-verdict.sql).

CREATE OR REPLACE FUNCTION federated.own_comparison(estimates jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(federated.score_verdict(jsonb_path_query_first(estimates, '$[*].score')),
					jsonb_path_query_first(estimates, '$[*].comparison'));
END
$$;
COMMENT ON FUNCTION federated.own_comparison(jsonb) IS
	'Return the verdict that a version''s own session has reached: by its score if that decides, else against its base';

CREATE OR REPLACE FUNCTION federated.judged_code(verdict jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE
		-- The creator's data have picked the best round, but their number is unknown.
		WHEN verdict @> '{"verdict": "better", "against": "held_out"}' THEN 'selected'
		WHEN NOT verdict ? 'beyond_chance' THEN verdict ->> 'verdict'
		WHEN verdict @> '{"unequal_weights": true}' THEN 'inconclusive'
		WHEN coalesce((verdict ->> 'examples')::numeric, 0) < federated.fewest_examples() THEN 'inconclusive'
		WHEN verdict ->> 'verdict' = 'about_the_same' THEN 'about_the_same'
		WHEN verdict @> '{"few_cases": true}' OR verdict ? 'one_outcome' THEN 'inconclusive'
		-- This includes a kept estimate whose variance was assumed, and not measured.
		WHEN verdict ->> 'test' IS NULL AND verdict ->> 'verdict' IN ('better', 'worse') THEN 'not_judged'
		WHEN verdict -> 'beyond_chance' = 'true' THEN verdict ->> 'verdict'
		WHEN verdict IS NOT NULL THEN 'inconclusive' END;
END
$$;
COMMENT ON FUNCTION federated.judged_code(jsonb) IS
	'Return a verdict, or "inconclusive" if it could be noise, or "not_judged" if no test applies';

-- A validation has no figure for the base, so it is judged against a constant prediction, or else only stated.
-- Lesser evidence never speaks for it, but a clear loss against the base must not be hidden.
CREATE OR REPLACE FUNCTION federated.best_verdict(version federated.model_versions, estimates jsonb, decision jsonb)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	best CONSTANT jsonb := estimates -> 0;
	on_base CONSTANT jsonb := federated.own_comparison(estimates) || jsonb_build_object(
		'estimate', jsonb_path_query_first(estimates, '$[*] ? (exists(@.comparison) || exists(@.score))'));
	on_constant CONSTANT jsonb := federated.verdict_on_constant(best);
BEGIN
	RETURN coalesce(
		CASE WHEN federated.is_validation(best) AND version.converged IS NOT FALSE THEN on_constant END,
		federated.verdict_without_metrics(version, decision),
		CASE WHEN federated.judged_code(on_base) = 'worse' THEN on_base END,
		CASE WHEN federated.judged_code(on_base) = 'not_judged' AND on_base ->> 'verdict' = 'worse'
				  AND NOT federated.is_validation(best) THEN on_base END,
		CASE WHEN federated.is_validation(best) THEN NULL WHEN version.kind = 'import' THEN on_constant
			 ELSE coalesce(federated.first_model_verdict(estimates), on_base) END,
		jsonb_build_object('verdict', CASE WHEN best IS NULL AND coalesce(version.held_out, '{}') = '{}'
										   THEN 'not_evaluated' ELSE 'not_compared' END));
END
$$;
COMMENT ON FUNCTION federated.best_verdict(federated.model_versions, jsonb, jsonb) IS
	'Return the verdict that the best evidence about a version supports, and its "estimate" if that is another';

CREATE OR REPLACE FUNCTION federated.tracked_figure(workload_id bigint, estimate jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	metric CONSTANT text := federated.tracked_metric(workload_id);
	figure jsonb := federated.main_figure(estimate, jsonb_build_object('metric', metric));
	bounds numeric[];
BEGIN
	-- The model card gives a reported accuracy this interval too.
	IF metric = 'accuracy' AND NOT figure ? 'low' AND NOT estimate @> '{"noisy": true}' THEN
		bounds := federated.accuracy_interval(
			jsonb_build_object('accuracy', figure -> 'value', 'num_examples', figure -> 'rows'));
		figure := figure || jsonb_build_object('low', bounds[1], 'high', bounds[2]);
	END IF;
	RETURN CASE WHEN figure ->> 'metric' = metric THEN figure || jsonb_build_object(
		-- The short form of a noisy figure already has its interval.
		'with_interval', concat(figure ->> 'short', CASE WHEN figure ->> 'low' IS NOT NULL
			AND NOT estimate @> '{"noisy": true}' THEN format(' (95%% CI %s to %s)',
				federated.score_text(figure -> 'low'), federated.score_text(figure -> 'high')) END),
		'label', federated.metric_label(metric), 'goal',
		CASE federated.metric_sign(metric, federated.catalog_goal(metric)) WHEN 1 THEN 'max' ELSE 'min' END) END;
END
$$;
COMMENT ON FUNCTION federated.tracked_figure(bigint, jsonb) IS
	'Return an estimate''s figure for the metric of its workload''s history; NULL if it lacks that metric';

CREATE OR REPLACE FUNCTION federated.is_routine(session federated.sessions, verdict jsonb, caveats jsonb[])
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN verdict ->> 'against' = 'base' AND verdict ->> 'code' IN ('inconclusive', 'about_the_same')
		AND NOT to_jsonb(caveats) @? '$[*] ? (@.warns == true && @.code != "worse_than_base")'
		AND EXISTS (SELECT FROM federated.model_versions v
					WHERE v.id = federated.baseline_id(session) AND v.parent_id IS NOT NULL);
END
$$;
COMMENT ON FUNCTION federated.is_routine(federated.sessions, jsonb, jsonb[]) IS
	'Return whether a retraining has changed nothing, which needs no action even if its result was refused';

CREATE OR REPLACE FUNCTION federated.judge(version federated.model_versions, estimates jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session CONSTANT federated.sessions := (
		SELECT s FROM federated.sessions s
		WHERE s.workload_id = version.workload_id AND s.result_version_id = version.id
		  AND federated.sees_session(s.id) AND federated.caller_island() IS NULL
		-- Two continuations of one session can choose the same round of it.
		ORDER BY s.finished_at LIMIT 1);
	decision CONSTANT jsonb := CASE WHEN session.id IS NOT NULL THEN federated.decision_of(session) END;
	score CONSTANT jsonb := jsonb_path_query_first(estimates, '$[*].score');
	best jsonb;
	verdict jsonb;
	caveats jsonb[];
	figure jsonb;
	judgement jsonb;
BEGIN
	estimates := jsonb_path_query_array(estimates, '$[*] ? (!exists(@.changed))');
	best := estimates -> 0;
	IF version.kind IN ('fold', 'left_out') THEN
		RETURN NULL;
	ELSIF session.id IS NULL AND best IS NULL THEN
		RETURN federated.with_creator_test(NULL, version);
	END IF;
	verdict := federated.best_verdict(version, estimates, decision);
	verdict := verdict || jsonb_build_object('code', federated.judged_code(verdict),
		'base', coalesce(federated.own_comparison(estimates) -> 'base', version.provenance -> 'base_version'));
	best := coalesce(verdict -> 'estimate', best);
	caveats := ARRAY[federated.decision_caveat(version, session, decision, verdict),
					 federated.score_caveat(score, verdict)];
	IF verdict ->> 'test' = 'score' THEN
		-- The score's table shows the interval, and no other estimate has measured generated answers.
		figure := federated.main_score(score);
	ELSE
		verdict := verdict || jsonb_build_object('interval', federated.deciding_interval(verdict, best));
		figure := federated.main_figure(best, verdict);
		caveats := caveats || federated.newer_evidence(estimates, best, verdict, figure);
	END IF;
	caveats := array_remove(caveats || ARRAY(SELECT federated.evidence_caveats(session, best, verdict, figure)), NULL);
	judgement := jsonb_strip_nulls(federated.verdict_words(version, best, verdict) || jsonb_build_object(
		'code', verdict -> 'code', 'against', verdict -> 'against', 'evidence', best -> 'kind', 'figure', figure,
		'test', verdict -> 'test', 'tracked', federated.tracked_figure(version.workload_id, best),
		'score', federated.shown_score(score), 'tone', CASE
			WHEN verdict ->> 'code' IN ('worse', 'no_better', 'not_converged')
			  OR verdict @> '{"code": "inconclusive", "against": "constant"}'
			  OR verdict @> '{"code": "not_judged", "verdict": "worse"}'
			  OR to_jsonb(caveats) @> '[{"warns": true}]' THEN 'warn'
			WHEN verdict ->> 'code' = 'better' AND NOT to_jsonb(caveats) @> '[{"code": "islands_missing"}]' THEN 'good'
			ELSE 'plain' END,
		'caveat', caveats[1] - 'warns', 'routine', nullif(federated.is_routine(session, verdict, caveats), false),
		-- This caveat quotes the interval itself.
		'interval', CASE WHEN caveats[1] ->> 'code' = 'skill_decides' THEN verdict #- '{interval,text}'
						 ELSE verdict END -> 'interval',
		'details', ARRAY(SELECT c ->> 'text' FROM unnest(caveats[2:]) c
						 WHERE strpos(caveats[1] ->> 'text', c ->> 'text') = 0)
			|| ARRAY(SELECT federated.lesser_evidence(estimates, verdict, figure))));
	RETURN federated.with_creator_test(judgement, version);
END
$$;
COMMENT ON FUNCTION federated.judge(federated.model_versions, jsonb) IS
	'Return the judgement of a version from its evidence_of(); NULL if the caller may read no evidence';
