-- The outcome in a session's document: the verdict on its result, and the decision about it.

CREATE OR REPLACE FUNCTION federated.session_verdict(session federated.sessions, version federated.model_versions)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	result CONSTANT federated.rounds := federated.result_evaluation(session);
	watched CONSTANT record := federated.watched_metric(session, result);
	estimates CONSTANT jsonb := federated.evidence_of(version);
	judgement CONSTANT jsonb := federated.judge(version, estimates);
	verdict jsonb := '{"verdict": "not_compared"}';
BEGIN
	IF watched.value IS NOT NULL THEN
		verdict := verdict || jsonb_build_object('metric', watched.metric, 'after', watched.value,
												 'goal', CASE watched.sign WHEN 1 THEN 'max' ELSE 'min' END);
	END IF;
	verdict := verdict || coalesce(
		federated.verdict_without_metrics(version, federated.decision_of(session)),
		federated.first_model_verdict(estimates),
		'{"median_change": null}' || federated.own_comparison(estimates), '{}');
	RETURN (verdict - '{beyond_chance,examples,evaluators,participants,unequal_weights,base}'::text[]
					- '{test,unpaired,one_outcome,few_cases,skill,estimate,interval}'::text[])
		|| jsonb_build_object('judgement', judgement, 'headline', judgement -> 'headline',
							  'validated', federated.validated_estimate(estimates));
END
$$;
COMMENT ON FUNCTION federated.session_verdict(federated.sessions, federated.model_versions) IS
	'Return the verdict on the result of a training session, with its metric, its judgement and any validation';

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
	IF session.kind = 'training' THEN
		RETURN outcome || federated.session_verdict(session, version);
	END IF;
	RETURN outcome || jsonb_build_object('verdict', 'validation', 'validated', NULL, 'headline', CASE
		WHEN session.config ? 'validation'
			THEN format('This is one part of the validation of version %s', session.config #> '{validation,version}')
		ELSE format('Version %s was evaluated', version.version) END);
END
$$;
COMMENT ON FUNCTION federated.session_outcome(federated.sessions) IS
	'Return the outcome of a session as far as the caller may know it; NULL until the session has ended';
