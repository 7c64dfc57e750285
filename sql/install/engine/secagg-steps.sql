-- Secure aggregation: taking a step of an attempt.

CREATE OR REPLACE FUNCTION federated.attempt_step(session federated.sessions, round federated.rounds, step text,
												  reason text) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	attempt CONSTANT federated.secagg_attempts := federated.live_attempt(round.id);
BEGIN
	RETURN CASE step
		WHEN 'freeze_roster' THEN federated.freeze_roster(session, round, attempt)
		WHEN 'freeze_shares' THEN federated.freeze_shares(session, round, attempt)
		WHEN 'freeze_sum' THEN
			coalesce(federated.before_masked_sum(session, round), federated.freeze_sum(session, round, attempt))
		WHEN 'open_reveal' THEN coalesce(federated.charge_attempt(session, round), federated.open_reveal(session, attempt))
		WHEN 'open_sum' THEN federated.open_sum(session, round, attempt)
		WHEN 'close_evaluation' THEN federated.close_evaluation(session, round)
		WHEN 'call_back' THEN federated.call_back_returned(session, round, attempt)
		WHEN 'extend_attempt' THEN federated.extend_attempt(session, round, attempt)
		WHEN 'prolong_stage' THEN federated.prolong_stage(session, round, attempt)
		WHEN 'retry_attempt' THEN federated.try_again(session, round, attempt, reason, federated.accused_owner(attempt))
		WHEN 'fail_refused' THEN federated.fail_secagg(session, reason, round.id)
		WHEN 'fail_reveal' THEN federated.fail_reveal(session, attempt) END;
END
$$;
COMMENT ON FUNCTION federated.attempt_step(federated.sessions, federated.rounds, text, text) IS
	'Take a step of secure aggregation that next_of_attempt() has named';
