-- State machine: taking a step.

-- Another cluster is another world: a restored dump or a clone must not train
-- on in both. On a new timeline of the same cluster (promotion, recovery) those
-- go on whose books cannot have lost what was spent.
CREATE OR REPLACE FUNCTION federated.notice_cluster(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	world record;
BEGIN
	SELECT * INTO world FROM federated.identity_for(session.id);
	IF NOT federated.at_home(session) THEN
		PERFORM federated.pause_session(session.id, format(
			'the session was started in a different cluster or database (now system identifier %s database %s, previously'
			' %s database %s)',
			world.system_identifier, world.database_oid, session.system_identifier, session.database_oid),
			'other_cluster');
		RETURN 'session_paused';
	ELSIF federated.books_in_doubt(session) THEN
		PERFORM federated.pause_session(session.id, format(
			'a failover, recovery or restore (timeline %s, was %s) may have lost privacy charges: an administrator must call federated_charge_lost_rounds()',
			world.timeline, session.timeline), 'privacy_charges_lost');
		RETURN 'session_paused';
	ELSIF session.timeline <> world.timeline THEN
		UPDATE federated.sessions s SET timeline = world.timeline, silence_from = statement_timestamp() WHERE s.id = session.id;
		PERFORM federated.log_event(session.id, 'timeline_changed',
			jsonb_build_object('from', session.timeline, 'to', world.timeline));
		RETURN 'timeline_changed';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.notice_cluster(federated.sessions) IS
	'Pause a session that finds itself in another cluster, or its books in doubt; NULL when it is at home';

-- limit_idle() ends idle transactions. Those that are busy or prepared are left: they may only hold a round up to its end.
CREATE OR REPLACE FUNCTION federated.end_holders(round federated.rounds, last_try timestamptz) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	gate CONSTANT bigint := federated.round_gate(round.id);
	holder record;
	problem text;
BEGIN
	IF coalesce((federated.live_attempt(round.id)).deadline, round.deadline) > clock_timestamp() - interval '10 seconds' THEN
		RETURN NULL;
	END IF;
	FOR holder IN
		SELECT l.pid, x.gid FROM pg_locks l
		LEFT JOIN pg_locks t ON t.locktype = 'transactionid' AND t.pid IS NULL AND t.virtualtransaction = l.virtualtransaction
		LEFT JOIN pg_prepared_xacts x ON x.transaction = t.transactionid
		WHERE l.locktype = 'advisory' AND l.granted AND l.objsubid = 1 AND (l.classid::bigint << 32 | l.objid::bigint) = gate
		  AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database())
	LOOP
		IF holder.pid IS NULL THEN
			problem := format('round %s is waiting for prepared transaction "%s" to be committed or rolled back',
							  round.round_no, holder.gid);
		ELSE
			-- The worker may come late: whoever has only just begun may be committing.
			PERFORM pg_terminate_backend(a.pid) FROM pg_stat_activity a WHERE a.pid = holder.pid AND a.xact_start < last_try;
		END IF;
	END LOOP;
	RETURN problem;
END
$$;
COMMENT ON FUNCTION federated.end_holders(federated.rounds, timestamptz) IS
	'End connections that hold a round 10 s after its deadline, and did at the last try; returns what only a person can end';

CREATE OR REPLACE FUNCTION federated.take_step(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round CONSTANT federated.rounds := federated.open_round_of(session.id);
	next record;
BEGIN
	IF federated.takes_messages(round) AND NOT federated.lock_round(round.id) THEN
		UPDATE federated.sessions s SET retry_after = statement_timestamp() + interval '1 second',
			last_error = coalesce(federated.end_holders(round, s.retry_after - interval '1 second'), s.last_error)
		WHERE s.id = session.id;
		RETURN NULL;
	END IF;
	-- Asked under the lock: no message can change the answer.
	SELECT * INTO next FROM federated.next_step(session);
	IF next.due_at IS NULL OR next.due_at > statement_timestamp() THEN
		RETURN NULL;
	END IF;
	RETURN CASE next.step
		WHEN 'notice_cluster' THEN federated.notice_cluster(session)
		WHEN 'invite_islands' THEN federated.invite_islands(session)
		WHEN 'start_training' THEN federated.start_training(session)
		WHEN 'open_round' THEN federated.open_round(session)
		WHEN 'drop_silent' THEN federated.drop_silent_tasks(session, round)
		WHEN 'fail_dropped' THEN federated.after_drop(session, NULL)
		WHEN 'fail_recruiting' THEN federated.fail_session(session, federated.message('recruit_timeout', next.reason))
		WHEN 'fail_attempt' THEN federated.fail_secagg(session, next.reason)
		WHEN 'fail_session' THEN federated.fail_session(session, federated.lasting_shortage(session, round))
		WHEN 'dequeue' THEN federated.dequeue_part(session)
		WHEN 'recall_restarted' THEN federated.recall_restarted(session, round)
		WHEN 'reclaim_lost' THEN federated.reclaim_lost(session, round)
		WHEN 'move_deadline' THEN federated.move_deadline(session, round)
		WHEN 'extend_round' THEN federated.extend_round(session, round)
		WHEN 'draw_substitutes' THEN federated.draw_substitutes(session, round)
		WHEN 'call_islands' THEN federated.call_islands(session, round)
		WHEN 'freeze' THEN federated.freeze(session, round)
		WHEN 'aggregate' THEN federated.aggregate(session, round)
		ELSE federated.attempt_step(session, round, next.step, next.reason) END;
END
$$;
COMMENT ON FUNCTION federated.take_step(federated.sessions) IS
	'Take the next step of a session whose row is locked, and say what it did; NULL when nothing is due';

-- One worker serves all sessions, so every other session waits while a step waits for a lock. One open transaction can
-- block any number of its creator's sessions, and only the first of them gets the longer wait.
CREATE OR REPLACE FUNCTION federated.step_lock_timeout(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN EXISTS (SELECT FROM federated.sessions s
							 WHERE s.status IN ('recruiting', 'training') AND s.owner_role = session.owner_role AND s.failures > 0
							   AND (federated.full_session(s)).last_error LIKE '%(SQLSTATE 55P03)')
				THEN '10ms' ELSE '500ms' END;
END
$$;
COMMENT ON FUNCTION federated.step_lock_timeout(federated.sessions) IS 'Return the worker''s lock_timeout for a step of this session';

CREATE OR REPLACE FUNCTION federated.advance(session_id uuid) RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
-- With stale statistics, a merge join reads all Islands up to the session's newest one.
SET enable_mergejoin = off SET jit = off
AS $$
DECLARE
	session federated.sessions;
	step text;
BEGIN
	PERFORM federated.require_role('federated_admin', 'advance a session');
	PERFORM federated.require_read_committed();
	PERFORM federated.limit_idle();
	-- The worker's list may have one that was deleted since.
	PERFORM federated.get_session(session_id) WHERE federated.current_actor() <> 'worker';
	PERFORM federated.notice_home();
	-- Without a worker, nothing else would migrate a restored dump before its sessions go on.
	IF federated.migrate_restored() THEN
		RETURN NULL;
	END IF;
	-- Whoever holds the row is taking the step.
	SELECT * INTO session FROM federated.sessions s WHERE s.id = session_id FOR NO KEY UPDATE SKIP LOCKED;
	IF NOT FOUND OR session.status NOT IN ('recruiting', 'training') THEN
		RETURN NULL;
	END IF;
	PERFORM federated.limit_wait(federated.step_lock_timeout(session));
	step := federated.take_step(session);
	PERFORM federated.wake_worker() WHERE step IS NOT NULL AND federated.current_actor() <> 'worker';
	-- Failures are counted in a row.
	UPDATE federated.sessions s SET failures = 0, last_error = NULL
	WHERE step IS NOT NULL AND s.id = session_id AND (s.failures > 0 OR s.last_error IS NOT NULL);
	RETURN step;
END
$$;
COMMENT ON FUNCTION federated.advance(uuid) IS
	'Run the next due step of a session and return its name. Returns NULL if nothing is due or another process is running the step';
GRANT EXECUTE ON FUNCTION federated.advance(uuid) TO federated_admin;

-- Unlogged updates are empty after a crash: whoever sent one is asked again.
CREATE OR REPLACE FUNCTION federated.reclaim_lost(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lost integer := 0;
	victim federated.updates;
BEGIN
	-- No slice is stored and no update committed while they are marked.
	PERFORM FROM federated.rounds r WHERE r.id = round.id FOR NO KEY UPDATE;
	PERFORM federated.mark_page_table(round.relation);
	FOR victim IN
		SELECT u.* FROM federated.updates u
		WHERE u.round_id = round.id AND u.state IN ('uploading', 'accepted') AND u.vector_id IS NOT NULL
	LOOP
		UPDATE federated.updates u SET state = 'lost', position = NULL, weight = NULL WHERE u.id = victim.id;
		UPDATE federated.tasks t SET state = 'assigned', reason = NULL, finished_at = NULL
		WHERE t.round_id = round.id AND t.island_id = victim.island_id AND t.state = 'done';
		UPDATE federated.participants p SET status = 'training'
		WHERE p.session_id = session.id AND p.island_id = victim.island_id AND p.status = 'gradient_sent';
		lost := lost + 1;
	END LOOP;
	IF lost = 0 THEN
		RETURN federated.take_step(session);
	END IF;

	-- A result that is half made from updates that are gone cannot be finished.
	IF round.state = 'aggregating' THEN
		UPDATE federated.rounds r SET state = 'open', frozen_at = NULL, result_version_id = NULL, weighed = false WHERE r.id = round.id;
		PERFORM federated.retire_version(round.result_version_id, 'abandoned');
		PERFORM federated.abandon_states(round);
		DELETE FROM federated.chunks c WHERE c.round_id = round.id;
		PERFORM federated.forget_measures(round.id);
	END IF;
	UPDATE federated.rounds r SET deadline = greatest(r.deadline, statement_timestamp() + federated.round_timeout(session)) WHERE r.id = round.id;
	PERFORM federated.log_event(session.id, 'updates_lost', jsonb_build_object('round', round.round_no, 'updates', lost));
	PERFORM federated.announce_task(session.id);
	RETURN 'updates_lost';
END
$$;
COMMENT ON FUNCTION federated.reclaim_lost(federated.sessions, federated.rounds) IS
	'Mark unlogged updates that a crash has emptied as lost and ask for them again; if there were none, take the next step';
