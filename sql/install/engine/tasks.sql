-- Tasks: the work that an Island is given.

-- How many are in a round; where they are drawn in secret, how many were to be. Of intermittent Islands only min_updates are
-- certain, and an Island's min_cohort relies on this number.
CREATE OR REPLACE FUNCTION federated.round_size(round federated.rounds, session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF round.kind = 'train' AND federated.draws_islands(session.config) THEN
		RETURN (SELECT floor(count(*) * (session.config -> 'participation_fraction')::numeric)
				FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL);
	END IF;
	IF federated.is_intermittent(session.config) THEN
		RETURN session.config -> 'min_updates';
	END IF;
	IF federated.is_buffered(session.config) THEN
		RETURN (SELECT count(*) FROM (SELECT FROM federated.participants p WHERE p.session_id = session.id
									  AND p.left_at IS NULL LIMIT (session.config -> 'max_concurrency')::bigint) p);
	END IF;
	RETURN (SELECT count(*) FROM federated.tasks t WHERE t.round_id = round.id);
END
$$;
COMMENT ON FUNCTION federated.round_size(federated.rounds, federated.sessions) IS 'Islands of a round, as an Island is told';

CREATE OR REPLACE FUNCTION federated.task_document(round federated.rounds, session federated.sessions, island_id bigint,
												   secagg json DEFAULT NULL) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT json_build_object(
		'round_id', round.id, 'session_id', session.id, 'session', session.name, 'round', round.round_no, 'total_rounds', session.total_rounds,
		'kind', round.kind, 'workload', w.name, 'workload_id', w.id, 'version_id', v.id, 'version', v.version,
		'parameters', v.parameters, 'slices', federated.slice_count(v.parameters * 4),
		'model_digest', encode(v.digest, 'hex'),
		'participants', federated.round_size(round, session), 'epsilon', federated.epsilon_of_task(round, session, island_id),
		'deadline', round.deadline, 'config', federated.round_config(session, round.round_no),
		'given_keys', ARRAY(SELECT k FROM unnest('{local_epochs,batch_size}'::text[]) k WHERE session.given ? k),
		'evaluate', federated.evaluates(session, round), 'active', federated.active_tensors(session, round),
		'sum_slots', federated.offered_slots(session, island_id),
		'score_against', CASE round.kind WHEN 'evaluate' THEN federated.score_against(round.id) END,
		'old_split', federated.task_has_old_split(session, round, island_id),
		'external', (SELECT p.is_external FROM federated.participants p WHERE p.session_id = session.id AND p.island_id = task_document.island_id),
		'correction', federated.correction_document(session, round), 'secagg', secagg,
		'host_id', (SELECT i.host_id FROM federated.islands i WHERE i.id = island_id))
			FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
			WHERE v.id = round.base_version_id);
END
$$;
COMMENT ON FUNCTION federated.task_document(federated.rounds, federated.sessions, bigint, json) IS
	'A task as an Island receives it; secagg: what it needs for secure aggregation';

CREATE OR REPLACE FUNCTION federated.note_fetched(round federated.rounds, island_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM federated.tasks t
				   JOIN federated.participants p ON p.session_id = round.session_id AND p.island_id = t.island_id
				   WHERE t.round_id = round.id AND t.island_id = note_fetched.island_id
					 AND (t.fetched_at IS NULL OR p.status = 'invited')) THEN
		RETURN true;
	END IF;
	-- Under the round's lock, as everything that touches these rows. While the
	-- worker has it, the round is being closed.
	IF NOT federated.try_share_round(round.id) THEN
		RETURN false;
	END IF;
	UPDATE federated.tasks t SET fetched_at = clock_timestamp()
	WHERE t.round_id = round.id AND t.island_id = note_fetched.island_id AND t.fetched_at IS NULL;
	UPDATE federated.participants p SET status = 'training', reason = NULL
	WHERE p.session_id = round.session_id AND p.island_id = note_fetched.island_id AND p.status = 'invited';
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.note_fetched(federated.rounds, bigint) IS 'Note that an Island has received its task; false if its round is just being closed';

CREATE OR REPLACE FUNCTION federated.waits_for_others(round_id bigint, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	attempt CONSTANT federated.secagg_attempts := federated.live_attempt(round_id);
BEGIN
	IF attempt.id IS NULL THEN
		RETURN false;
	END IF;
	RETURN federated.due_call(attempt, island_id, 'assigned') IS NULL
		AND EXISTS (SELECT FROM federated.tasks t WHERE t.round_id = waits_for_others.round_id AND t.state = 'dropped');
END
$$;
COMMENT ON FUNCTION federated.waits_for_others(bigint, bigint) IS
	'Whether an Island has nothing to do in a masked round that lacks somebody: it works for other sessions meanwhile';

CREATE OR REPLACE FUNCTION federated.assigned_round(island_id bigint, session_id uuid, workload_id bigint,
													fed_version text) RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	assigned federated.rounds;
BEGIN
	SELECT g.* INTO assigned
	FROM federated.tasks t
	JOIN federated.rounds r ON r.id = t.round_id
	JOIN federated.rounds g ON g.id = coalesce(t.given_round_id, t.round_id)
	JOIN federated.sessions s ON s.id = r.session_id
	WHERE t.island_id = assigned_round.island_id AND t.state = 'assigned' AND s.status = 'training'
	  AND (r.state = 'open' OR r.state = 'aggregating' AND t.fetched_at IS NOT NULL)
	  AND federated.at_home(s)
	  AND (assigned_round.session_id IS NULL OR s.id = assigned_round.session_id)
	  AND (assigned_round.workload_id IS NULL OR s.workload_id = assigned_round.workload_id)
	  AND NOT federated.is_for_newer_process(s.id, t, fed_version)
	ORDER BY federated.waits_for_others(r.id, assigned_round.island_id), r.opened_at, r.id LIMIT 1;
	RETURN assigned;
END
$$;
COMMENT ON FUNCTION federated.assigned_round(bigint, uuid, bigint, text) IS
	'The round of the oldest task that an Island has, as it was given; NULLs if there is none. A task that waits for an Island that is gone comes last';

-- Few attempts are that far at a time.
CREATE OR REPLACE FUNCTION federated.owed_round(island_id bigint, session_id uuid, workload_id bigint, fed_version text)
RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	owed federated.rounds;
BEGIN
	SELECT r.* INTO owed
	FROM federated.secagg_attempts a
	JOIN federated.tasks t ON t.round_id = a.round_id AND t.island_id = owed_round.island_id
	JOIN federated.rounds r ON r.id = a.round_id
	JOIN federated.sessions s ON s.id = a.session_id
	WHERE a.state IN ('agree', 'reveal') AND r.state = 'aggregating' AND s.status = 'training' AND federated.at_home(s)
	  AND (owed_round.session_id IS NULL OR s.id = owed_round.session_id)
	  AND (owed_round.workload_id IS NULL OR s.workload_id = owed_round.workload_id)
	  AND federated.due_call(a, t.island_id, t.state) IS NOT NULL AND federated.outdated_caller(s, fed_version) IS NULL
	ORDER BY r.frozen_at, r.id LIMIT 1;
	RETURN owed;
END
$$;
COMMENT ON FUNCTION federated.owed_round(bigint, uuid, bigint, text) IS
	'The oldest round to which an Island that has handed in its masked update owes a signature or shares; NULLs if there is none';

-- A plan from the time of few tasks would scan them all in every poll, until the next ANALYZE.
CREATE OR REPLACE FUNCTION federated.next_task(me federated.islands, session_id uuid, workload text, fed_version text)
RETURNS json
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	workload_id bigint;
	has_task boolean;
	has_lost_task boolean;
	may_owe boolean;
	has_removal boolean;
	round federated.rounds;
	session federated.sessions;
	attempt federated.secagg_attempts;
	outdated text;
	served text := coalesce(workload, '');
BEGIN
	IF workload IS NULL AND session_id IS NOT NULL THEN
		SELECT w.name INTO served FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
		WHERE s.id = session_id;
	END IF;
	-- Most polls end here.
	SELECT EXISTS (SELECT FROM federated.tasks t WHERE t.island_id = me.id AND t.state = 'assigned'),
		   EXISTS (SELECT FROM federated.tasks t WHERE t.island_id = me.id AND t.state = 'dropped'),
		   EXISTS (SELECT FROM federated.removed_sites r WHERE r.island_id = me.id),
		   EXISTS (SELECT FROM federated.secagg_attempts a WHERE a.state IN ('agree', 'reveal')), federated.make_lazy(),
		   CASE WHEN me.group_name IS NULL THEN federated.note_process(me, served, fed_version) END
	INTO has_task, has_lost_task, has_removal, may_owe;
	IF has_removal THEN
		PERFORM federated.refuse_removed_poll(me, served);
	END IF;
	IF has_lost_task THEN
		has_task := federated.reclaim_tasks(me.id, served) OR has_task;
	END IF;
	IF NOT has_task AND NOT may_owe THEN
		RETURN NULL;
	END IF;
	SELECT w.id INTO workload_id FROM federated.workloads w WHERE w.name = workload;
	IF workload_id IS NULL AND workload IS NOT NULL THEN
		RETURN NULL; -- it may still be created
	ELSIF may_owe THEN
		-- Other Islands wait for these short calls, so they come first.
		round := federated.owed_round(me.id, session_id, workload_id, fed_version);
	END IF;
	IF round.id IS NULL THEN
		round := federated.assigned_round(me.id, session_id, workload_id, fed_version);
	END IF;
	IF round.id IS NULL THEN
		RETURN NULL;
	END IF;
	SELECT * INTO session FROM federated.sessions s WHERE s.id = round.session_id;
	-- No process of this Island can do the task. Declining it tells the creator why, and spares the round the wait.
	outdated := coalesce(federated.outdated_caller(session, fed_version),
						 CASE WHEN round.kind = 'train' THEN federated.expired_agreement(session.workload_id, me.id) END);
	IF outdated IS NOT NULL THEN
		PERFORM @extschema@.federated_decline_task(round.id, outdated);
		RETURN NULL;
	END IF;
	-- A task that nobody has fetched does not go on to the next round: its Island gets a new one in a moment.
	IF NOT federated.note_fetched(round, me.id) AND federated.is_buffered(session.config) THEN
		RETURN NULL;
	END IF;
	attempt := federated.live_attempt(round.id);
	IF NOT federated.before_task(session, round, attempt, me.id) THEN
		RETURN NULL;
	ELSIF attempt.id IS NULL THEN
		RETURN federated.task_document(round, session, me.id);
	END IF;
	RETURN federated.task_document(round, session, me.id, federated.secagg_document(attempt, session, round, me.id,
		(SELECT t.state FROM federated.tasks t WHERE t.round_id = round.id AND t.island_id = me.id)));
END
$$;
COMMENT ON FUNCTION federated.next_task(federated.islands, uuid, text, text) IS
	'Return an Island''s oldest open task, or NULL';

CREATE OR REPLACE FUNCTION @extschema@.federated_next_task(session_id uuid, workload text, fed_version text)
RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_version(fed_version);
	RETURN federated.next_task(federated.require_island(), session_id, workload, fed_version);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_next_task(uuid, text, text) IS
	'The same, for a client that states its version of fed. workload may be NULL';
GRANT EXECUTE ON FUNCTION @extschema@.federated_next_task(uuid, text, text) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_next_task(session_id uuid, workload text) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN @extschema@.federated_next_task(session_id, workload, NULL); END $$;
COMMENT ON FUNCTION @extschema@.federated_next_task(uuid, text) IS
	'The same, restricted to the workload with this name. A NULL session_id means any session';
GRANT EXECUTE ON FUNCTION @extschema@.federated_next_task(uuid, text) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_next_task(session_id uuid DEFAULT NULL) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN @extschema@.federated_next_task(session_id, NULL, NULL); END $$;
COMMENT ON FUNCTION @extschema@.federated_next_task(uuid) IS
	'Return the oldest open task of the calling Island, or NULL. The task stays open until its update is accepted or its round is over. LISTEN federated_task announces new tasks';
GRANT EXECUTE ON FUNCTION @extschema@.federated_next_task(uuid) TO federated_island;

CREATE OR REPLACE FUNCTION federated.lock_task(round_id bigint, island_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM FROM federated.tasks t
	WHERE t.round_id = lock_task.round_id AND t.island_id = lock_task.island_id FOR NO KEY UPDATE;
END
$$;
COMMENT ON FUNCTION federated.lock_task(bigint, bigint) IS
	'Wait for other calls of an Island that end its task in a round, and keep them out until the end of the transaction';

CREATE OR REPLACE FUNCTION @extschema@.federated_decline_task(round_id bigint, reason text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
	round federated.rounds;
BEGIN
	PERFORM federated.require_read_committed();
	PERFORM federated.require_argument('round_id', round_id);
	PERFORM federated.require_argument('reason', reason);
	round := federated.share_current_round(round_id, me.id);
	-- A trainer that stops for new consent may only report that it has disconnected.
	reason := coalesce(federated.why_untrained(round, me.id), (
		SELECT federated.outdated_consent(s.workload_id, me.id) FROM federated.sessions s WHERE s.id = round.session_id
	), reason);
	-- Between two buffered rounds a task is still assigned, and would go on to the next one.
	IF round.state IN ('open', 'aggregating')
		AND federated.drop_participant(round.session_id, round.id, me.id, 'declined', federated.one_line(reason)) THEN
		PERFORM federated.wake_worker();
	ELSIF NOT EXISTS (SELECT FROM federated.tasks t WHERE t.round_id = round.id AND t.island_id = me.id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('Island "%s" has no task in round %s', me.host_id, round_id);
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_decline_task(bigint, text) IS
	'Decline a task with a reason. The Island is asked again in the next round, or if this one needs it';
GRANT EXECUTE ON FUNCTION @extschema@.federated_decline_task(bigint, text) TO federated_island;

CREATE OR REPLACE FUNCTION federated.leave_session(session_id uuid, me federated.islands, reason text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round federated.rounds;
	why text := coalesce(federated.one_line(reason), 'left');
BEGIN
	-- Not while a round is being opened, which would give it a task.
	PERFORM federated.limit_idle();
	PERFORM FROM federated.sessions s WHERE s.id = leave_session.session_id FOR SHARE;
	round := federated.share_round(r.id) FROM federated.open_round_of(session_id) r;
	-- Before the participant, as everybody. An update that was accepted stays accepted.
	PERFORM federated.lock_task(round.id, me.id);
	UPDATE federated.participants p SET left_at = statement_timestamp()
	WHERE p.session_id = leave_session.session_id AND p.island_id = me.id AND p.left_at IS NULL AND p.status <> 'completed';
	IF NOT FOUND THEN
		IF NOT EXISTS (SELECT FROM federated.participants p
					   WHERE p.session_id = leave_session.session_id AND p.island_id = me.id) THEN
			RAISE EXCEPTION USING
				ERRCODE = 'no_data_found',
				MESSAGE = format('Island "%s" does not take part in session %s', me.host_id, session_id);
		END IF;
		RETURN;
	END IF;
	UPDATE federated.tasks t SET state = 'dropped', reason = why, finished_at = statement_timestamp()
	WHERE t.round_id = round.id AND t.island_id = me.id AND t.state = 'assigned';
	PERFORM federated.mark_dropped(session_id, me.id, why);
	-- An Island that was stopped during a task has already dropped out, for a reason that suggests that it may return.
	UPDATE federated.participants p SET reason = why
	WHERE p.session_id = leave_session.session_id AND p.island_id = me.id
	  AND leave_session.reason IS NOT NULL AND p.reason IS DISTINCT FROM why;
	IF FOUND THEN
		PERFORM federated.log_event(session_id, 'participant_dropped',
			jsonb_build_object('host_id', me.host_id, 'reason', why));
	END IF;
	PERFORM federated.wake_worker();
END
$$;
COMMENT ON FUNCTION federated.leave_session(uuid, federated.islands, text) IS
	'Take an Island out of a session permanently';

CREATE OR REPLACE FUNCTION @extschema@.federated_leave(session_id uuid, reason text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.require_island();
BEGIN
	PERFORM federated.require_read_committed();
	PERFORM federated.require_argument('session_id', session_id);
	PERFORM federated.leave_session(session_id, me, reason);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_leave(uuid, text) IS 'Leave a session permanently. Accepted updates still count';
GRANT EXECUTE ON FUNCTION @extschema@.federated_leave(uuid, text) TO federated_island;
