-- State machine: collecting updates and freezing the round.

CREATE OR REPLACE FUNCTION federated.drop_silent_tasks(session federated.sessions, round federated.rounds)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island_id bigint;
	dropped integer := 0;
BEGIN
	FOR island_id IN
		SELECT t.island_id FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
		WHERE t.round_id = round.id AND t.state = 'assigned' AND NOT federated.is_alive(session, t.island_id)
		ORDER BY i.host_id COLLATE "C"
	LOOP
		IF federated.drop_participant(session.id, round.id, island_id, 'dropped',
									  federated.absence_reason(session, island_id)) THEN
			dropped := dropped + 1;
		END IF;
	END LOOP;
	RETURN CASE WHEN dropped > 0 THEN federated.after_drop(session, 'participants_dropped') END;
END
$$;
COMMENT ON FUNCTION federated.drop_silent_tasks(federated.sessions, federated.rounds) IS
	'Drop participants that have a task and were not heard from';

CREATE OR REPLACE FUNCTION federated.announce_extension(session federated.sessions, round federated.rounds, accepted bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.log_event(session.id, 'round_extended',
		jsonb_build_object('round', round.round_no, 'updates', CASE WHEN NOT federated.draws_islands(session.config) THEN accepted END,
						   'needed', CASE WHEN federated.draws_islands(session.config) THEN session.config -> 'min_updates'
										  ELSE to_jsonb(federated.wanted_updates(session, round)) END,
						   'deadline', round.deadline));
	PERFORM federated.announce_task(session.id);
END
$$;
COMMENT ON FUNCTION federated.announce_extension(federated.sessions, federated.rounds, bigint) IS
	'Log that a round has more time, and wake the Islands that have a task in it now';

-- Each participant is asked once, so this comes to an end.
CREATE OR REPLACE FUNCTION federated.draw_substitutes(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.rounds r SET deadline = statement_timestamp() + federated.round_timeout(session)
	WHERE r.id = round.id AND r.state = 'open' RETURNING * INTO round;
	PERFORM federated.assign_task(round, s) FROM federated.substitutes(session, round) s;
	PERFORM federated.announce_extension(session, round,
		(SELECT count(*) FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'done'));
	RETURN 'substitutes_drawn';
END
$$;
COMMENT ON FUNCTION federated.draw_substitutes(federated.sessions, federated.rounds) IS
	'Give tasks of a round to participants who were not in its sample, for those of it whose updates will not come';

CREATE OR REPLACE FUNCTION federated.extend_round(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	accepted CONSTANT bigint := (SELECT count(*) FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'done');
	-- Waiting for devices to come online is normal, and has no limit.
	counts CONSTANT boolean := NOT federated.waits_for_offline(session, round);
	island_id bigint;
BEGIN
	IF counts AND round.extensions >= (session.config -> 'max_extensions')::integer THEN
		PERFORM federated.end_session(session.id, 'failed',
			format('round %s received %s of %s required updates after %s extensions%s',
				   round.round_no, accepted, session.config ->> 'min_updates', round.extensions,
				   CASE WHEN NOT federated.trusted_is_in(session, round)
						THEN format(', and none from the trusted Island "%s"', session.config ->> 'trusted_island')
						ELSE '' END), 'too_few_updates');
		RETURN 'session_failed';
	END IF;
	UPDATE federated.rounds r SET deadline = statement_timestamp() + federated.round_timeout(session), extensions = r.extensions + counts::integer
	WHERE r.id = round.id AND r.state = 'open' RETURNING * INTO round;

	-- What is there stays; who fell out and is back gets its task again.
	FOR island_id IN
		SELECT t.island_id FROM federated.tasks t JOIN federated.participants p ON p.session_id = session.id AND p.island_id = t.island_id
		WHERE t.round_id = round.id AND t.state IN ('dropped', 'declined') AND p.left_at IS NULL
		  AND federated.is_alive(session, t.island_id) AND NOT federated.is_intermittent(session.config)
		UNION ALL
		SELECT federated.callable_islands(session, round, true) WHERE federated.is_intermittent(session.config)
	LOOP
		PERFORM federated.assign_task(round, island_id);
	END LOOP;
	-- The event states what the round lacked before this extension.
	round.extensions := round.extensions - counts::integer;
	PERFORM federated.announce_extension(session, round, accepted);
	RETURN federated.after_drop(session, 'round_extended');
END
$$;
COMMENT ON FUNCTION federated.extend_round(federated.sessions, federated.rounds) IS
	'Give a round that has too few updates more time';

-- A member of a group fetches its task when its turn begins.
CREATE OR REPLACE FUNCTION federated.excuse_waiting_members(session federated.sessions, round federated.rounds) RETURNS bigint
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH excused AS (
		UPDATE federated.tasks t SET state = 'dropped', reason = 'got no turn in its group', finished_at = statement_timestamp()
		FROM federated.islands i
		WHERE t.round_id = round.id AND t.state = 'assigned' AND t.fetched_at IS NULL
		  AND i.id = t.island_id AND i.group_name IS NOT NULL AND federated.is_alive(session, i.id)
		RETURNING t.island_id),
	waiting AS (
		UPDATE federated.participants p SET status = 'invited' FROM excused e
		WHERE p.session_id = session.id AND p.island_id = e.island_id AND p.status = 'training')
	SELECT count(*) FROM excused
$$;
COMMENT ON FUNCTION federated.excuse_waiting_members(federated.sessions, federated.rounds) IS
	'End the tasks of members that still wait for their turn, without counting them as drop-outs; returns their number';

-- No commit gets in: advance() has locked the round. Only statements after the
-- UPDATE read the set, so they see every update that was acknowledged.
CREATE OR REPLACE FUNCTION federated.freeze(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	carries_tasks_over CONSTANT boolean := federated.is_buffered(session.config) AND round.kind = 'train';
	without_turn bigint := 0;
	straggler bigint;
BEGIN
	UPDATE federated.rounds r SET state = 'aggregating', frozen_at = clock_timestamp()
	WHERE r.id = round.id AND r.state = 'open' RETURNING * INTO round;
	IF NOT FOUND THEN
		RETURN NULL;
	END IF;

	IF NOT carries_tasks_over THEN
		without_turn := federated.excuse_waiting_members(session, round);
	END IF;
	FOR straggler IN
		SELECT t.island_id FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
		WHERE t.round_id = round.id AND t.state = 'assigned' AND NOT carries_tasks_over
		ORDER BY i.host_id COLLATE "C"
	LOOP
		PERFORM federated.drop_participant(session.id, round.id, straggler, 'dropped', 'missed the deadline');
	END LOOP;
	PERFORM federated.freeze_updates(session, round);
	IF round.kind = 'evaluate' THEN
		RETURN federated.close_evaluation(session, round);
	END IF;

	PERFORM federated.create_result(session, round);
	PERFORM federated.log_event(session.id, 'round_frozen',
		jsonb_build_object('round', round.round_no,
						   'updates', CASE WHEN NOT federated.draws_islands(session.config) THEN
								(SELECT count(*) FROM federated.updates u WHERE u.round_id = round.id AND u.state = 'accepted') END)
		|| CASE WHEN without_turn > 0 AND NOT federated.draws_islands(session.config)
				THEN jsonb_build_object('without_turn', without_turn) ELSE '{}' END);
	RETURN federated.after_drop(session, 'round_frozen');
END
$$;
COMMENT ON FUNCTION federated.freeze(federated.sessions, federated.rounds) IS
	'Close the set of updates of a round and drop whoever missed it';
