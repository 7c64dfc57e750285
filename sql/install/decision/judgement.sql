-- The judgement of a version: one verdict, one figure and at most one caveat, from its best evidence.
--
-- Documents, lists, the model card and the report all show it. The evidence is the version's estimates, the best first
-- (validation/estimates.sql), and the decision about it.

CREATE OR REPLACE FUNCTION federated.fewest_examples() RETURNS integer
LANGUAGE sql IMMUTABLE
RETURN 30;
COMMENT ON FUNCTION federated.fewest_examples() IS 'Return the fewest evaluated examples that can support a verdict';

-- Islands send means, so the variance is unknown. A share gets that of two independent proportions, which overstates
-- it for the same rows. For any other metric, an example's change is taken to scatter by half the larger value.
CREATE OR REPLACE FUNCTION federated.exceeds_noise(metric text, sign integer, before numeric, after numeric,
												   examples numeric) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_share CONSTANT boolean := (sign > 0 OR metric ~* '^error(_rate)?$')
		AND before BETWEEN 0 AND 1 AND after BETWEEN 0 AND 1;
	variance CONSTANT numeric := CASE WHEN is_share THEN before * (1 - before) + after * (1 - after)
									  ELSE greatest(before * before, after * after) * 0.25 END;
BEGIN
	RETURN coalesce(examples * (after - before) * (after - before) > 1.96 ^ 2 * variance, false);
END
$$;
COMMENT ON FUNCTION federated.exceeds_noise(text, integer, numeric, numeric, numeric) IS
	'Return whether the change of a metric on this many examples is more than 1.96 standard errors';

CREATE OR REPLACE FUNCTION federated.own_comparison(estimates jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
RETURN jsonb_path_query_first(estimates, '$[*].comparison');
COMMENT ON FUNCTION federated.own_comparison(jsonb) IS
	'Return the verdict against its base that a version''s own session has reached';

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
		WHEN verdict ->> 'verdict' = 'about_the_same' OR verdict -> 'beyond_chance' = 'true' THEN verdict ->> 'verdict'
		WHEN verdict IS NOT NULL THEN 'inconclusive' END;
END
$$;
COMMENT ON FUNCTION federated.judged_code(jsonb) IS 'Return a verdict, or "inconclusive" if it could be noise';

-- A validation has no figure for the base, so it is judged against a constant prediction, or else only stated.
-- Lesser evidence never speaks for it, but a clear loss against the base must not be hidden.
CREATE OR REPLACE FUNCTION federated.best_verdict(version federated.model_versions, estimates jsonb, decision jsonb)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	best CONSTANT jsonb := estimates -> 0;
	on_base CONSTANT jsonb := federated.own_comparison(estimates);
	on_constant CONSTANT jsonb := federated.verdict_on_constant(best);
BEGIN
	RETURN coalesce(
		CASE WHEN federated.is_validation(best) AND version.converged IS NOT FALSE THEN on_constant END,
		federated.verdict_without_metrics(version, decision),
		CASE WHEN federated.judged_code(on_base) = 'worse' THEN on_base END,
		CASE WHEN federated.is_validation(best) THEN NULL WHEN version.kind = 'import' THEN on_constant
			 ELSE coalesce(federated.first_model_verdict(estimates), on_base) END,
		jsonb_build_object('verdict', CASE WHEN best IS NULL AND coalesce(version.held_out, '{}') = '{}'
										   THEN 'not_evaluated' ELSE 'not_compared' END));
END
$$;
COMMENT ON FUNCTION federated.best_verdict(federated.model_versions, jsonb, jsonb) IS
	'Return the verdict that the best evidence about a version supports';

CREATE OR REPLACE FUNCTION federated.judge(version federated.model_versions, estimates jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session CONSTANT federated.sessions := (
		SELECT s FROM federated.sessions s
		WHERE s.workload_id = version.workload_id AND s.result_version_id = version.id
		  AND federated.sees_session(s.id) AND federated.caller_island() IS NULL);
	decision CONSTANT jsonb := CASE WHEN session.id IS NOT NULL THEN federated.decision_of(session) END;
	best jsonb;
	verdict jsonb;
	caveats jsonb[];
	figure jsonb;
BEGIN
	estimates := jsonb_path_query_array(estimates, '$[*] ? (!exists(@.changed))');
	best := estimates -> 0;
	IF version.kind IN ('fold', 'left_out') OR session.id IS NULL AND best IS NULL THEN
		RETURN NULL;
	END IF;
	verdict := federated.best_verdict(version, estimates, decision);
	verdict := verdict || jsonb_build_object('code', federated.judged_code(verdict),
											 'base', version.provenance -> 'base_version');
	figure := federated.main_figure(best, verdict);
	caveats := ARRAY[federated.decision_caveat(version, session, decision, verdict)]
		|| ARRAY(SELECT federated.evidence_caveats(session, best, verdict, figure));
	caveats := array_remove(caveats, NULL);
	RETURN jsonb_strip_nulls(federated.verdict_words(version, best, verdict) || jsonb_build_object(
		'code', verdict -> 'code', 'against', verdict -> 'against', 'evidence', best -> 'kind', 'figure', figure,
		'tone', CASE
			WHEN verdict ->> 'code' IN ('worse', 'no_better', 'not_converged')
			  OR verdict @> '{"code": "inconclusive", "against": "constant"}'
			  OR to_jsonb(caveats) @> '[{"warns": true}]' THEN 'warn'
			WHEN verdict ->> 'code' = 'better' AND NOT to_jsonb(caveats) @> '[{"code": "islands_missing"}]' THEN 'good'
			ELSE 'plain' END,
		'caveat', caveats[1] - 'warns',
		'details', ARRAY(SELECT c ->> 'text' FROM unnest(caveats[2:]) c
						 WHERE strpos(caveats[1] ->> 'text', c ->> 'text') = 0)
			|| ARRAY(SELECT federated.lesser_evidence(estimates, verdict, figure))));
END
$$;
COMMENT ON FUNCTION federated.judge(federated.model_versions, jsonb) IS
	'Return the judgement of a version from its evidence_of(); NULL if the caller may read no evidence';
