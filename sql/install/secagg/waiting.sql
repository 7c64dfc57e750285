-- Secure aggregation: waiting for Islands that are out of touch.
--
-- The stages before and after training take minutes, but a site that has finished a round of hours may be switched off
-- for the night. If the session would fail without it, the stage is prolonged until the round's deadline.

CREATE OR REPLACE FUNCTION federated.patience_ends(session federated.sessions, round federated.rounds,
												   attempt federated.secagg_attempts) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Each retry and extension renews the round's deadline, and must not begin the wait anew.
	IF attempt.state = 'advertise' AND (attempt.attempt > 1 OR round.extensions > 0) THEN
		RETURN least(round.deadline, round.opened_at + federated.round_timeout(session));
	END IF;
	RETURN round.deadline;
END
$$;
COMMENT ON FUNCTION federated.patience_ends(federated.sessions, federated.rounds, federated.secagg_attempts) IS
	'Return until when the current stage of an attempt may be prolonged';

CREATE OR REPLACE FUNCTION federated.retry_can_succeed(session federated.sessions, attempt federated.secagg_attempts,
													   without bigint[]) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	declined CONSTANT bigint[] := ARRAY(SELECT t.island_id FROM federated.tasks t
										WHERE t.round_id = attempt.round_id AND t.state = 'declined');
	remaining CONSTANT bigint[] := federated.ids_except(federated.present_islands(session),
														without || declined || attempt.excluded);
BEGIN
	RETURN attempt.attempt < (session.config -> 'secagg_max_attempts')::integer
		AND (SELECT count(*) FROM federated.tasks t
			 WHERE t.round_id = attempt.round_id AND t.island_id = ANY (remaining)) >= federated.fewest_updates(session)
		AND 2 * cardinality(remaining) >= (SELECT count(*) FROM federated.counted_participants(session.id))
		-- A regression refuses to unmask a sum over other sites than before.
		AND NOT (attempt.round_no > 1 AND federated.is_regression(session.workload_id));
END
$$;
COMMENT ON FUNCTION federated.retry_can_succeed(federated.sessions, federated.secagg_attempts, bigint[]) IS
	'Test whether another attempt could finish the round without some Islands';

-- A new attempt would ask them again at once, and a passing error would use up all attempts within seconds.
CREATE OR REPLACE FUNCTION federated.awaited_decliners(session federated.sessions, attempt federated.secagg_attempts)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	round CONSTANT federated.rounds := (SELECT r FROM federated.rounds r WHERE r.id = attempt.round_id);
	declined CONSTANT bigint[] := ARRAY(
		SELECT t.island_id FROM federated.tasks t
		WHERE t.round_id = round.id AND t.state = 'declined' AND federated.retry_time(session, round, t) IS NOT NULL
		  AND federated.is_alive(session, t.island_id));
	counts record;
BEGIN
	IF attempt.state <> 'share' OR declined = '{}' THEN
		RETURN '{}';
	END IF;
	counts := federated.attempt_counts(attempt);
	IF federated.fewest_summed(session, attempt) - counts.shared - counts.sharing BETWEEN 1 AND cardinality(declined)
		AND NOT federated.retry_can_succeed(session, attempt, '{}') AND federated.too_few_left(session.id) IS NULL THEN
		RETURN declined;
	END IF;
	RETURN '{}';
END
$$;
COMMENT ON FUNCTION federated.awaited_decliners(federated.sessions, federated.secagg_attempts) IS
	'List the Islands that have declined in the stage "share", get another offer, and cannot be done without';

CREATE OR REPLACE FUNCTION federated.awaited_islands(session federated.sessions, round federated.rounds,
													 attempt federated.secagg_attempts) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	since CONSTANT timestamptz := statement_timestamp() - federated.stage_timeout(session, attempt.state) / 2;
	absent bigint[];
	is_worth_waiting boolean;
BEGIN
	IF attempt.state = 'share' THEN
		RETURN federated.awaited_decliners(session, attempt);
	ELSIF (attempt.state IN ('advertise', 'agree', 'reveal')) IS NOT TRUE OR round.kind <> 'train'
		OR federated.is_intermittent(session.config) THEN
		RETURN '{}';
	END IF;
	absent := federated.unsuspended_islands(ARRAY(
		SELECT p.island_id FROM federated.participants p
		LEFT JOIN federated.tasks t ON t.round_id = round.id AND t.island_id = p.island_id
		WHERE p.session_id = session.id AND p.left_at IS NULL AND p.island_id <> ALL (attempt.excluded)
		  AND CASE WHEN t.state IS NULL THEN attempt.state = 'advertise' AND federated.invites_everybody(session, round)
				   WHEN t.state = 'dropped' THEN attempt.state = 'advertise'
				   ELSE federated.due_call(attempt, p.island_id, t.state) IS NOT NULL END
		  -- A paced Island is not out of touch before its time to return.
		  AND (NOT federated.is_alive(session, p.island_id) OR since > greatest(
				(federated.presence(session.workload_id, p.island_id)).last_seen,
				(SELECT h.due_at FROM federated.heartbeats h WHERE h.island_id = p.island_id)))));
	is_worth_waiting := absent <> '{}' AND CASE attempt.state
		WHEN 'advertise' THEN cardinality(federated.ids_except(absent || federated.task_holders(session.id), '{}'))
							  >= federated.fewest_updates(session)
		WHEN 'agree' THEN NOT federated.can_open(attempt) AND NOT federated.retry_can_succeed(session, attempt, absent)
		ELSE true END;
	RETURN CASE WHEN is_worth_waiting THEN absent ELSE '{}' END;
END
$$;
COMMENT ON FUNCTION federated.awaited_islands(federated.sessions, federated.rounds, federated.secagg_attempts) IS
	'List the Islands that owe the current stage a message, are out of touch or have declined, and are needed';

CREATE OR REPLACE FUNCTION federated.prolong_stage(session federated.sessions, round federated.rounds,
												   attempt federated.secagg_attempts) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	prolonged CONSTANT timestamptz := least(statement_timestamp() + federated.stage_timeout(session, attempt.state),
											federated.patience_ends(session, round, attempt));
BEGIN
	UPDATE federated.secagg_attempts a SET deadline = prolonged WHERE a.id = attempt.id;
	RETURN 'deadline_moved';
END
$$;
COMMENT ON FUNCTION federated.prolong_stage(federated.sessions, federated.rounds, federated.secagg_attempts) IS
	'Restart the timeout of a stage that waits for an Island. Unlike an extension, this is not counted';
