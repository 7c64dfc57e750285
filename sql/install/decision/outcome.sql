-- The outcome in a session's document: the verdict on its result, and the decision about it.
--
-- The verdict is for display. It rests on the same comparison as the decision, but never affects it.

CREATE OR REPLACE FUNCTION federated.is_negligible(change numeric, before numeric) RETURNS boolean
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT abs(change) <= 0.001 * abs(before) OR to_char(before, '9.99EEEE') = to_char(before + change, '9.99EEEE')
$$;
COMMENT ON FUNCTION federated.is_negligible(numeric, numeric) IS
	'Return whether a change is within 0.1%, or does not show in three significant digits';

CREATE OR REPLACE FUNCTION federated.verdict_on_base(session federated.sessions, result federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	c CONSTANT record := federated.base_comparison(session);
	base CONSTANT federated.rounds := federated.base_evaluation(session);
	change CONSTANT numeric := coalesce(c.median, c.after::numeric - c.before::numeric);
	-- One Island's report must not set the scale either.
	scale CONSTANT numeric := CASE WHEN c.median IS NULL THEN c.before::numeric ELSE federated.median(ARRAY(
		SELECT (r.metrics -> c.metric)::numeric FROM federated.weighted_reports(base.id, 'evaluation') r)) END;
	verdict CONSTANT text := CASE WHEN federated.is_negligible(change, scale) THEN 'about_the_same'
								  WHEN c.sign * change > 0 THEN 'better' ELSE 'worse' END;
	-- If either evaluation lacks some Islands, the two may rest on different data.
	is_certain CONSTANT boolean := NOT EXISTS (
		SELECT FROM unnest(ARRAY[base, result]) r
		WHERE coalesce(cardinality(federated.evaluators(r)), 0)
			  < (SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id));
BEGIN
	IF change IS NULL OR base.id = result.id THEN
		RETURN NULL;
	END IF;
	RETURN jsonb_build_object('verdict', verdict, 'against', 'base', 'certain', is_certain, 'metric', c.metric,
		'goal', CASE c.sign WHEN 1 THEN 'max' ELSE 'min' END, 'before', c.before, 'after', c.after,
		'median_change', c.median,
		'words', format('%s %s version %s', CASE WHEN is_certain THEN 'is' ELSE 'appears' END,
						CASE verdict WHEN 'about_the_same' THEN 'about the same as' ELSE verdict || ' than' END,
						(federated.get_version(session.base_version_id)).version));
END
$$;
COMMENT ON FUNCTION federated.verdict_on_base(federated.sessions, federated.rounds) IS
	'Judge a session''s result against its base; NULL if one of them was not evaluated';

-- Nearly anything beats untrained weights, so a first model must beat a constant prediction by more than chance.
CREATE OR REPLACE FUNCTION federated.verdict_on_constant(result federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	metrics CONSTANT jsonb := result.evaluation;
	skill CONSTANT numeric := CASE WHEN metrics ? 'baseline_loss'
		THEN coalesce(1 - (metrics -> 'loss')::numeric / nullif((metrics -> 'baseline_loss')::numeric, 0), 0)
		ELSE (metrics -> 'r2')::numeric END;
	low CONSTANT numeric := (
		SELECT f #>> '{metrics,skill,low}' FROM federated.round_sums s, federated.figures(s.sums, metrics) f
		WHERE s.round_id = result.id AND f @> '{"reliable": true}');
BEGIN
	IF skill IS NULL THEN
		RETURN CASE WHEN metrics ? 'majority_accuracy' THEN '{"against": "constant"}' END;
	END IF;
	RETURN jsonb_build_object('against', 'constant', 'certain', skill <= 0.01 OR low > 0 IS TRUE,
		'verdict', CASE WHEN skill <= 0.01 OR low <= 0 THEN 'no_better' ELSE 'better' END,
		'words', CASE WHEN skill <= 0.01 THEN 'is no' WHEN low <= 0 THEN 'is not clearly' WHEN low > 0 THEN 'is'
					  ELSE 'appears' END
			|| ' better than predicting the ' || CASE WHEN metrics ? 'r2' THEN 'mean' ELSE 'class frequencies' END);
END
$$;
COMMENT ON FUNCTION federated.verdict_on_constant(federated.rounds) IS
	'Judge an evaluation against a constant prediction; NULL if the model has no such baseline';

CREATE OR REPLACE FUNCTION federated.session_verdict(session federated.sessions, version federated.model_versions)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	result CONSTANT federated.rounds := federated.result_evaluation(session);
	watched CONSTANT record := federated.watched_metric(session, result);
	decision CONSTANT jsonb := federated.decision_of(session);
	verdict jsonb := '{"verdict": "not_compared", "words": "is ready"}';
BEGIN
	IF session.kind <> 'training' THEN
		RETURN jsonb_build_object('verdict', 'validation', 'headline', CASE WHEN session.config ? 'validation'
			THEN format('This is one part of the validation of version %s', session.config #> '{validation,version}')
			ELSE format('Version %s was evaluated', version.version) END);
	ELSIF watched.value IS NOT NULL THEN
		verdict := verdict || jsonb_build_object('metric', watched.metric, 'after', watched.value,
												 'goal', CASE watched.sign WHEN 1 THEN 'max' ELSE 'min' END);
	END IF;
	verdict := verdict || coalesce(
		CASE WHEN NOT version.converged THEN '{"verdict": "not_converged", "words": "has not converged"}'
			 -- Early stopping has judged on the creator's data, which the Islands' metrics may contradict.
			 WHEN decision ->> 'code' = 'no_improvement' THEN '{"verdict": "no_better", "against": "held_out",
				 "words": "is no better than its base on the held-out data"}'
			 WHEN decision ->> 'cause' = 'early_stopping'
				 THEN '{"verdict": "better", "against": "held_out", "words": "was the best on the held-out data"}'
			 -- A constant prediction is compared by means, which one Island could set.
			 WHEN version.converged IS NULL AND NOT federated.uses_median(session)
				  AND (federated.get_version(session.base_version_id)).kind = 'import'
				 THEN federated.verdict_on_constant(result) END,
		federated.verdict_on_base(session, result), '{}');
	RETURN (verdict - 'words')
		|| jsonb_build_object('headline', format('Version %s %s', version.version, verdict ->> 'words'));
END
$$;
COMMENT ON FUNCTION federated.session_verdict(federated.sessions, federated.model_versions) IS
	'Return the verdict on a session''s result, with its metric and a headline';

CREATE OR REPLACE FUNCTION federated.decision_of(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(
		(SELECT o.decision FROM federated.session_outcomes o WHERE o.session_id = session.id),
		CASE WHEN session.kind <> 'training' THEN federated.session_veto(session)
			 WHEN session.result_version_id IS NULL THEN federated.message('no_result', 'the session has no result')
			 ELSE federated.message('unknown', coalesce(federated.shown_reason(session),
														'the session ended before decisions were recorded')) END
		|| jsonb_build_object('current', EXISTS (SELECT FROM federated.head_moves m
			WHERE m.to_version_id = session.result_version_id AND m.reason = 'trained')));
END
$$;
COMMENT ON FUNCTION federated.decision_of(federated.sessions) IS
	'Return the decision about the result of a session that has ended, as far as it is known';

CREATE OR REPLACE FUNCTION federated.session_outcome(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	decision jsonb;
	outcome jsonb;
	version federated.model_versions;
BEGIN
	IF session.finished_at IS NULL THEN
		RETURN NULL;
	END IF;
	decision := federated.decision_of(session);
	outcome := jsonb_build_object('verdict', NULL, 'metric', NULL, 'became_current', decision -> 'current',
		'code', decision -> 'code', 'reason', federated.shown_message(decision) -> 'text');
	-- Of a change in the mean over two Islands, each could subtract its own.
	IF federated.caller_island() IS NOT NULL OR session.result_version_id IS NULL AND session.status <> 'completed' THEN
		RETURN outcome;
	END IF;
	version := federated.get_version(coalesce(session.result_version_id, session.base_version_id));
	RETURN outcome || federated.session_verdict(session, version) || jsonb_build_object(
		'validated', CASE session.kind WHEN 'training' THEN federated.validated_estimate(version) END);
END
$$;
COMMENT ON FUNCTION federated.session_outcome(federated.sessions) IS
	'Return the outcome of a session as far as the caller may know it; NULL until the session has ended';
