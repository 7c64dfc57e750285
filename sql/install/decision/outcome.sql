-- The verdict on a session's result, and the decision about it.
--
-- The verdict gives the direction of a change, however small the sample. People read the judgement
-- (reports/judgement.sql), which also asks whether the change is more than noise. Neither affects the decision.

-- Masked means cannot be reweighted. Without num_examples, only equal totals suggest equal weights.
CREATE OR REPLACE FUNCTION federated.has_unequal_weights(session federated.sessions, base federated.rounds,
														 result federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_counted CONSTANT boolean := base.evaluation ? 'num_examples' AND result.evaluation ? 'num_examples';
BEGIN
	IF session.config ->> 'secagg_metrics' IS DISTINCT FROM 'masked' THEN
		RETURN false;
	ELSIF federated.evaluators(base) = federated.evaluators(result) THEN
		RETURN NOT is_counted AND base.total_samples <> result.total_samples;
	END IF;
	-- Only large samples of a fleet average out which Islands took part.
	RETURN NOT is_counted OR least(cardinality(federated.evaluators(base)), cardinality(federated.evaluators(result)))
							 < federated.fewest_examples();
END
$$;
COMMENT ON FUNCTION federated.has_unequal_weights(federated.sessions, federated.rounds, federated.rounds) IS
	'Return whether the masked means of two rounds could differ even for the same model';

CREATE OR REPLACE FUNCTION federated.verdict_on_base(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	comparison CONSTANT jsonb := federated.compare_with_base(session);
	base CONSTANT federated.rounds := federated.base_evaluation(session);
	result CONSTANT federated.rounds := federated.result_evaluation(session);
	change CONSTANT numeric := federated.change_of(comparison);
	sign CONSTANT integer := comparison -> 'sign';
	-- One Island's report must not set the scale either.
	scale CONSTANT numeric := CASE WHEN NOT comparison ? 'median_change' THEN (comparison -> 'before')::numeric
		ELSE federated.median(ARRAY(SELECT r.value FROM federated.metric_reports(base.id, comparison ->> 'metric') r))
	END;
	evaluators integer;
	participants bigint;
BEGIN
	IF change IS NULL OR base.id = result.id THEN
		RETURN NULL;
	END IF;
	evaluators := (SELECT min(coalesce(cardinality(federated.evaluators(r)), 0)) FROM unnest(ARRAY[base, result]) r);
	participants := (SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id);
	RETURN jsonb_build_object('against', 'base', 'metric', comparison -> 'metric',
		'certain', evaluators >= participants, 'evaluators', evaluators, 'participants', participants,
		'verdict', CASE WHEN federated.is_negligible(change, scale) THEN 'about_the_same'
						WHEN sign * change > 0 THEN 'better' ELSE 'worse' END,
		'goal', CASE sign WHEN 1 THEN 'max' ELSE 'min' END, 'median_change', comparison -> 'median_change',
		'beyond_chance', false,
		'examples', comparison -> 'examples', 'unequal_weights', federated.has_unequal_weights(session, base, result))
		|| federated.test_against_base(session, comparison, base, result)
		-- The provenance of a version names only the base of its own part.
		|| CASE WHEN NOT session.config ? 'continues' THEN '{}'
				ELSE jsonb_build_object('base', (federated.get_version(base.base_version_id)).version) END
		|| CASE WHEN comparison -> 'is_secret' = 'true' THEN '{}'
				ELSE jsonb_build_object('before', comparison -> 'before', 'after', comparison -> 'after') END;
END
$$;
COMMENT ON FUNCTION federated.verdict_on_base(federated.sessions) IS
	'Judge a session''s result against its base; NULL if one of them was not evaluated';

CREATE OR REPLACE FUNCTION federated.verdict_on_constant(estimate jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	overall CONSTANT jsonb := estimate -> 'overall';
	baseline CONSTANT numeric := coalesce(overall ->> 'baseline_loss', estimate #>> '{first_model,baseline_loss}');
	skill CONSTANT numeric := coalesce((overall #>> '{metrics,skill,value}')::numeric,
		CASE baseline WHEN 0 THEN 0 ELSE 1 - (overall #>> '{metrics,loss,value}')::numeric / baseline END,
		(overall #>> '{metrics,r2,value}')::numeric);
	low CONSTANT numeric := CASE WHEN overall @> '{"reliable": true}' THEN overall #>> '{metrics,skill,low}' END;
	examples CONSTANT numeric := coalesce(overall ->> 'effective_rows', overall ->> 'rows',
										  estimate #>> '{comparison,examples}');
	candidates CONSTANT bigint := coalesce(estimate ->> 'candidates', '1');
BEGIN
	IF skill IS NULL THEN
		RETURN CASE WHEN estimate -> 'first_model' ? 'majority_accuracy'
					THEN '{"verdict": "not_compared", "against": "constant"}' END;
	END IF;
	RETURN jsonb_build_object('against', 'constant', 'certain', skill <= 0.01 OR low > 0 IS TRUE,
		'verdict', CASE WHEN skill <= 0.01 OR low <= 0 THEN 'no_better' ELSE 'better' END,
		'beyond_chance', CASE WHEN overall @> '{"reliable": false}' THEN false WHEN skill <= 0.01 THEN true
							  ELSE federated.skill_is_clear(skill, low, candidates) IS TRUE END,
		'test', CASE WHEN low IS NOT NULL THEN 'skill' END, 'few_cases', overall @> '{"reliable": false}',
		'skill', coalesce(overall #> '{metrics,skill}', jsonb_build_object('value', skill)), 'examples', examples);
END
$$;
COMMENT ON FUNCTION federated.verdict_on_constant(jsonb) IS
	'Judge an estimate against a constant prediction; NULL if the model has no such baseline';

-- Nearly anything beats untrained weights, so a first model must beat a constant prediction. That compares means, which
-- one Island could set, and needs held-out rows, which a regression lacks.
CREATE OR REPLACE FUNCTION federated.training_evidence(session federated.sessions, result federated.rounds)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_first CONSTANT boolean := (federated.get_version(federated.baseline_id(session))).kind = 'import'
		AND NOT federated.uses_median(session) AND NOT federated.is_regression(session.workload_id);
	frozen CONSTANT federated.round_evidence := (SELECT e FROM federated.round_evidence e WHERE e.round_id = result.id);
BEGIN
	RETURN jsonb_build_object(
		'comparison', CASE WHEN frozen.is_final THEN frozen.comparison ELSE federated.verdict_on_base(session) END,
		'score', federated.round_score(result.id),
		'candidates', CASE WHEN is_first THEN federated.candidate_count(session) END,
		'first_model', CASE WHEN is_first THEN jsonb_build_object('baseline_loss', result.evaluation -> 'baseline_loss',
			'majority_accuracy', result.evaluation -> 'majority_accuracy') END)
		-- A single round leaves nothing to choose, whatever the config says.
		|| CASE WHEN session.total_rounds = 1 AND NOT session.config ? 'continues' THEN '{"selected": false}'::jsonb
				ELSE '{}' END;
END
$$;
COMMENT ON FUNCTION federated.training_evidence(federated.sessions, federated.rounds) IS
	'Return the verdict against the base, the score, and a first model''s baselines, for a training session''s estimate';

CREATE OR REPLACE FUNCTION federated.first_model_verdict(estimates jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT jsonb := jsonb_path_query_first(estimates, '$[*] ? (exists(@.first_model))');
BEGIN
	RETURN CASE WHEN own IS NOT NULL
		THEN coalesce(federated.verdict_on_constant(estimates -> 0),
					  federated.verdict_on_constant(own) || jsonb_build_object('estimate', own)) END;
END
$$;
COMMENT ON FUNCTION federated.first_model_verdict(jsonb) IS
	'Judge a first model against a constant prediction, by its best estimate; NULL for any other version';

-- Early stopping has judged on the creator's data, which the Islands' metrics may contradict.
CREATE OR REPLACE FUNCTION federated.verdict_without_metrics(version federated.model_versions, decision jsonb)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN NOT version.converged THEN '{"verdict": "not_converged"}'
				WHEN decision ->> 'code' = 'no_improvement' THEN '{"verdict": "no_better", "against": "held_out"}'
				WHEN decision ->> 'cause' = 'early_stopping' THEN '{"verdict": "better", "against": "held_out"}' END;
END
$$;
COMMENT ON FUNCTION federated.verdict_without_metrics(federated.model_versions, jsonb) IS
	'Return the verdict on a fit that has not converged or on the result of early stopping; otherwise NULL';

CREATE OR REPLACE FUNCTION federated.decision_of(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(
		(SELECT o.decision FROM federated.session_outcomes o WHERE o.session_id = session.id),
		CASE WHEN session.kind <> 'training' THEN federated.first_veto(session)
			 WHEN session.result_version_id IS NULL THEN federated.message('no_result', 'the session has no result')
			 ELSE federated.message('unknown', coalesce(federated.shown_reason(session),
														'the session ended before decisions were recorded')) END
		|| jsonb_build_object('current', EXISTS (SELECT FROM federated.head_moves m
			WHERE m.to_version_id = session.result_version_id AND m.reason = 'trained')));
END
$$;
COMMENT ON FUNCTION federated.decision_of(federated.sessions) IS
	'Return the decision about the result of a session that has ended, as far as it is known';
