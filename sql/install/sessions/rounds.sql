-- Rounds: their locks and tasks, drop-outs, and the end of a session.

CREATE OR REPLACE FUNCTION federated.announce_task(session_id uuid) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN PERFORM pg_notify('federated_task', session_id::text); END $$;
COMMENT ON FUNCTION federated.announce_task(uuid) IS 'Wake listening Islands at commit; polling finds the same';

CREATE OR REPLACE FUNCTION federated.heartbeat_timeout(session federated.sessions) RETURNS interval
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN make_interval(secs => (session.config -> 'heartbeat_timeout')::float8); END $$;
COMMENT ON FUNCTION federated.heartbeat_timeout(federated.sessions) IS 'Silence after which a session drops an Island';

CREATE OR REPLACE FUNCTION federated.round_timeout(session federated.sessions) RETURNS interval
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN make_interval(secs => (session.config -> 'round_timeout')::float8); END $$;
COMMENT ON FUNCTION federated.round_timeout(federated.sessions) IS 'Time from the opening of a round to its deadline';

-- The difference of two times has days, which are not always 24 hours when they are added to a third one.
CREATE OR REPLACE FUNCTION federated.time_between(first timestamptz, last timestamptz) RETURNS interval
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN make_interval(secs => extract(epoch FROM last - first)::float8); END $$;
COMMENT ON FUNCTION federated.time_between(timestamptz, timestamptz) IS 'Time that has passed, in seconds';

CREATE OR REPLACE FUNCTION federated.last_sign(session federated.sessions, island_id bigint) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sign CONSTANT timestamptz := greatest((federated.presence(session.workload_id, island_id)).last_seen,
		(SELECT h.due_at FROM federated.heartbeats h WHERE h.island_id = last_sign.island_id));
BEGIN
	-- Otherwise all offline devices would be sampled after a restart of the coordinator.
	IF federated.is_intermittent(session.config) THEN
		IF (federated.pending_task(session.id, island_id)).round_id IS NULL THEN
			RETURN coalesce(sign, '-infinity');
		END IF;
	END IF;
	RETURN greatest(session.silence_from, sign);
END
$$;
COMMENT ON FUNCTION federated.last_sign(federated.sessions, bigint) IS
	'From when an Island''s silence counts in a session: nobody is silent while the coordinator was away, except intermittent Islands without a task';

CREATE OR REPLACE FUNCTION federated.open_round_of(session_id uuid) RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT r FROM federated.rounds r WHERE r.session_id = open_round_of.session_id AND r.state IN ('open', 'aggregating')
	);
END
$$;
COMMENT ON FUNCTION federated.open_round_of(uuid) IS 'The round of a session that is not finished; at most one';

-- Senders share a round until the end of their transactions. Row locks alone
-- would be unfair: a new sender overtakes a worker that waits. So both pass a
-- gate first, in which they queue. Lock order: session, gate, round.

CREATE OR REPLACE FUNCTION federated.round_gate(round_id bigint) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN hashtextextended('federated.rounds', round_id); END $$;
COMMENT ON FUNCTION federated.round_gate(bigint) IS 'Advisory lock in which senders and the worker queue for a round';

CREATE OR REPLACE FUNCTION federated.share_round(round_id bigint) RETURNS federated.rounds
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round federated.rounds;
BEGIN
	PERFORM federated.limit_idle();
	PERFORM pg_advisory_xact_lock_shared(federated.round_gate(round_id));
	SELECT * INTO round FROM federated.rounds r WHERE r.id = share_round.round_id FOR SHARE;
	RETURN round;
END
$$;
COMMENT ON FUNCTION federated.share_round(bigint) IS
	'A round, kept from being frozen until the end of the transaction; NULLs if there is none';

CREATE OR REPLACE FUNCTION federated.try_share_round(round_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT pg_try_advisory_xact_lock_shared(federated.round_gate(round_id)) THEN
		RETURN false;
	END IF;
	RETURN (federated.share_round(round_id)).state = 'open';
END
$$;
COMMENT ON FUNCTION federated.try_share_round(bigint) IS
	'Share a round without waiting; false if it is not open, or if the worker has locked it';

CREATE OR REPLACE FUNCTION federated.lock_round(round_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	patience text;
BEGIN
	-- For the length of a slice, but not for somebody who has gone idle.
	patience := federated.limit_wait('100ms');
	PERFORM pg_advisory_xact_lock(federated.round_gate(round_id));
	PERFORM FROM federated.rounds r WHERE r.id = round_id FOR NO KEY UPDATE;
	PERFORM set_config('lock_timeout', patience, true);
	RETURN true;
EXCEPTION WHEN lock_not_available THEN
	RETURN false;
END
$$;
COMMENT ON FUNCTION federated.lock_round(bigint) IS
	'Lock an open round against everybody who sends to it; false if somebody does not let go';

-- Drop-outs

CREATE OR REPLACE FUNCTION federated.drop_participant(session_id uuid, round_id bigint, island_id bigint,
													  task_state text, reason text) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	took_task boolean;
BEGIN
	UPDATE federated.tasks t SET state = task_state, reason = drop_participant.reason, finished_at = statement_timestamp()
	WHERE t.round_id = drop_participant.round_id AND t.island_id = drop_participant.island_id AND t.state = 'assigned'
	RETURNING t.fetched_at IS NOT NULL OR t.state = 'declined' INTO took_task;
	IF NOT FOUND THEN
		RETURN false;
	ELSIF took_task OR NOT federated.is_intermittent((SELECT s.config FROM federated.sessions s WHERE s.id = session_id)) THEN
		PERFORM federated.mark_dropped(session_id, island_id, reason);
	ELSE
		UPDATE federated.participants p SET status = 'invited'
		WHERE p.session_id = drop_participant.session_id AND p.island_id = drop_participant.island_id AND p.status = 'training';
	END IF;
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.drop_participant(uuid, bigint, bigint, text, text) IS
	'Take an assigned task away (state dropped or declined); false when it was not assigned any more';

CREATE OR REPLACE FUNCTION federated.mark_dropped(session_id uuid, island_id bigint, reason text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	UPDATE federated.participants p SET status = 'dropped', reason = mark_dropped.reason
	WHERE p.session_id = mark_dropped.session_id AND p.island_id = mark_dropped.island_id AND p.status <> 'dropped';
	IF FOUND THEN
		PERFORM federated.log_event(session_id, 'participant_dropped',
			jsonb_build_object('host_id', (SELECT i.host_id FROM federated.islands i WHERE i.id = island_id), 'reason', reason));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.mark_dropped(uuid, bigint, text) IS 'Note that a participant is out, with the reason';

-- Places that were left for good and that nobody has taken: from some time until now more left than joined. Otherwise those
-- who were replaced one by one would add up to more than half.
CREATE OR REPLACE FUNCTION federated.vacant_places(session_id uuid) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT greatest(max(s.missing), 0)
		FROM (SELECT sum(m.change) OVER (ORDER BY m.at DESC, m.change) AS missing
			  FROM (SELECT p.left_at AS at, 1 AS change FROM federated.participants p WHERE p.session_id = vacant_places.session_id AND p.left_at IS NOT NULL
					UNION ALL SELECT p.joined_at, -1 FROM federated.participants p WHERE p.session_id = vacant_places.session_id) m) s
	);
END
$$;
COMMENT ON FUNCTION federated.vacant_places(uuid) IS 'How many Islands have left a session for good without another one that joined after them';

CREATE OR REPLACE FUNCTION federated.counted_participants(session_id uuid) RETURNS SETOF federated.participants
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT p.* FROM federated.participants p WHERE p.session_id = counted_participants.session_id AND p.left_at IS NULL;
	RETURN QUERY SELECT p.* FROM federated.participants p WHERE p.session_id = counted_participants.session_id AND p.left_at IS NOT NULL
				 ORDER BY p.left_at DESC, p.island_id LIMIT federated.vacant_places(counted_participants.session_id);
END
$$;
COMMENT ON FUNCTION federated.counted_participants(uuid) IS
	'Those of whom more than half must not drop out: who is in the session, and who has left it and was not replaced';

-- The status "dropped" alone says too little: its Island may be back, or may only have missed a deadline.
CREATE OR REPLACE FUNCTION federated.gone_islands(session federated.sessions, round federated.rounds) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN ARRAY(
		SELECT p.island_id FROM federated.counted_participants(session.id) p
		LEFT JOIN LATERAL (SELECT a AS task FROM federated.tasks a
						   WHERE a.round_id = round.id AND a.island_id = p.island_id OFFSET 0) t ON true
		WHERE p.status = 'dropped'
		  AND (p.left_at IS NOT NULL OR NOT federated.is_alive(session, p.island_id)
			   OR (t.task).state = 'declined' AND NOT federated.has_restarted(session, t.task)
				  AND (federated.retry_time(session, round, t.task) <= statement_timestamp()) IS NOT TRUE));
END
$$;
COMMENT ON FUNCTION federated.gone_islands(federated.sessions, federated.rounds) IS
	'List the participants that have left, are out of touch, or have declined a round and cannot be asked again now';

-- Intermittent Islands have their own rules in engine/intermittent.sql.
CREATE OR REPLACE FUNCTION federated.too_few_left(session_id uuid) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session CONSTANT federated.sessions := (SELECT s FROM federated.sessions s WHERE s.id = session_id);
	round federated.rounds;
	gone bigint[];
	participants bigint;
BEGIN
	IF federated.is_intermittent(session.config) THEN
		RETURN NULL;
	END IF;
	-- A session that only evaluates is judged after its round has closed.
	round := CASE session.kind WHEN 'evaluation' THEN federated.base_evaluation(session)
							   ELSE federated.open_round_of(session.id) END;
	gone := federated.gone_islands(session, round);
	participants := count(*) FROM federated.counted_participants(session.id);
	IF cardinality(gone) * 2 <= participants THEN
		RETURN NULL;
	END IF;
	RETURN federated.dropout_reason(cardinality(gone), participants, (
		SELECT jsonb_object_agg((SELECT i.host_id FROM federated.islands i WHERE i.id = g.id),
								(SELECT p.reason FROM federated.participants p
								 WHERE p.session_id = session.id AND p.island_id = g.id))
		-- The names would tell who was sampled in secret.
		FROM unnest(gone) g (id) WHERE NOT federated.draws_islands(session.config)));
END
$$;
COMMENT ON FUNCTION federated.too_few_left(uuid) IS
	'Return the reason if more than half of a session''s participants are gone, otherwise NULL';

-- A session of 1,000 Islands and 1,000 rounds has a million updates: what is final is counted once.
CREATE OR REPLACE FUNCTION federated.count_updates(round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	trained CONSTANT boolean := round.kind = 'train' AND round.state = 'closed';
BEGIN
	UPDATE federated.participants p
	SET rounds_completed = p.rounds_completed + trained::integer,
		most_samples = CASE WHEN trained THEN greatest(p.most_samples, u.num_samples) ELSE p.most_samples END,
		last_update_id = u.id,
		measured_update_id = CASE WHEN u.norm_share IS NOT NULL THEN u.id ELSE p.measured_update_id END
	FROM federated.updates u
	WHERE u.round_id = round.id AND u.state = 'accepted' AND p.session_id = round.session_id AND p.island_id = u.island_id
	  -- A participant's last metrics remain those of the session's own model.
	  AND NOT round.compares;
END
$$;
COMMENT ON FUNCTION federated.count_updates(federated.rounds) IS 'Add the updates of a round that has ended to those of its participants';

-- The same of all its rounds, from the beginning.
CREATE OR REPLACE FUNCTION federated.count_all_updates(session_id uuid) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	UPDATE federated.participants p
	SET rounds_completed = u.rounds, most_samples = u.samples, last_update_id = u.last, measured_update_id = u.measured
	FROM (SELECT u.island_id, count(*) FILTER (WHERE r.kind = 'train' AND r.state = 'closed') AS rounds,
				 max(u.num_samples) FILTER (WHERE r.kind = 'train' AND r.state = 'closed') AS samples,
				 max(u.id) FILTER (WHERE NOT r.compares) AS last, max(u.id) FILTER (WHERE u.norm_share IS NOT NULL) AS measured
		  FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
		  WHERE r.session_id = $1 AND u.state = 'accepted' AND r.state IN ('closed', 'abandoned')
		  GROUP BY u.island_id) u
	WHERE p.session_id = $1 AND p.island_id = u.island_id
$$;
COMMENT ON FUNCTION federated.count_all_updates(uuid) IS 'Set what count_updates() adds up, from all rounds of a session';

CREATE OR REPLACE FUNCTION federated.count_round(round_id bigint) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	UPDATE federated.rounds r
	SET tasks_given = CASE WHEN NOT federated.is_drawn(r) THEN (SELECT count(*) FROM federated.tasks t WHERE t.round_id = r.id) END,
		updates_accepted = CASE WHEN NOT federated.is_drawn(r) THEN
			(SELECT count(*) FROM federated.updates u WHERE u.round_id = r.id AND u.state = 'accepted') END,
		few_reports = CASE WHEN federated.is_drawn(r) THEN '{}' ELSE federated.few_reports(federated.full_round(r)) END
	WHERE r.id = count_round.round_id
$$;
COMMENT ON FUNCTION federated.count_round(bigint) IS
	'Keep how many tasks and updates a round had, unless that is secret, and which metrics few Islands reported, when no task can leave it any more';

CREATE OR REPLACE FUNCTION federated.abandon_round(session_id uuid, reason text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round federated.rounds;
BEGIN
	PERFORM federated.lock_round(r.id) FROM federated.open_round_of(session_id) r
	WHERE federated.takes_messages(r);
	UPDATE federated.rounds r SET state = 'abandoned', closed_at = statement_timestamp()
	WHERE r.session_id = abandon_round.session_id AND r.state IN ('open', 'aggregating')
	RETURNING * INTO round;
	IF FOUND THEN
		UPDATE federated.tasks t SET state = 'dropped', reason = abandon_round.reason, finished_at = statement_timestamp()
		WHERE t.round_id = round.id AND t.state = 'assigned';
		PERFORM federated.count_updates(round), federated.count_round(round.id);
		PERFORM federated.retire_updates(round);
		IF round.result_version_id IS NOT NULL THEN
			PERFORM federated.retire_version(round.result_version_id, 'abandoned');
		END IF;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.abandon_round(uuid, text) IS
	'Give up the round that a session has open, if any, with its updates. The caller holds the session''s row';

-- The end of a session, however it comes. The caller holds the session's row.

CREATE OR REPLACE FUNCTION federated.finish_session(session_id uuid, final_status text, reasons jsonb[],
													decision jsonb DEFAULT NULL) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- Islands that cannot work with the server drop out, so this may be the real cause.
	trouble CONSTANT text := CASE final_status WHEN 'failed' THEN federated.server_trouble() END;
	reason text;
BEGIN
	UPDATE federated.sessions s
	SET status = final_status, finished_at = statement_timestamp(), paused_from = NULL, paused_at = NULL,
		retry_after = NULL
	WHERE s.id = session_id AND s.status IN ('recruiting', 'training', 'paused');
	IF NOT FOUND THEN
		RETURN false;
	ELSIF trouble IS NOT NULL THEN
		reasons[1] := reasons[1] || jsonb_build_object('hint', 'On the coordinator, ' || trouble);
	END IF;
	-- Islands whose training has diverged drop out too.
	IF final_status = 'failed' THEN
		reasons := (SELECT array_prepend(d.message, reasons) FROM federated.sessions s, federated.divergence(s) d
					WHERE s.id = session_id);
	END IF;
	reason := federated.store_reasons(session_id, reasons, decision);

	PERFORM federated.abandon_round(session_id, 'the session ended');
	PERFORM federated.retire_states(session_id);
	IF final_status = 'completed' THEN
		UPDATE federated.participants p SET status = 'completed'
		WHERE p.session_id = finish_session.session_id AND p.status <> 'dropped';
	END IF;
	PERFORM federated.log_event(session_id, 'session_' || final_status, jsonb_build_object('reason', reason));
	PERFORM federated.at_end(session_id, reason);
	PERFORM federated.announce_task(session_id);
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.finish_session(uuid, text, jsonb[], jsonb) IS
	'Complete, fail or cancel a session. Returns false if it had ended before';

CREATE OR REPLACE FUNCTION federated.end_session(session_id uuid, final_status text, reason text,
												 code text DEFAULT NULL) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.finish_session(session_id, final_status,
									ARRAY[federated.message(coalesce(code, final_status), reason)]);
END
$$;
COMMENT ON FUNCTION federated.end_session(uuid, text, text, text) IS
	'End a session for one reason that all its readers may see. The code defaults to the status';

CREATE OR REPLACE FUNCTION federated.fail_session(session federated.sessions, reason jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A failure in the last evaluation costs only that evaluation, not the trained model.
	IF (SELECT r.kind = 'evaluate' FROM federated.open_round_of(session.id) r) THEN
		RETURN federated.complete_session(federated.set_stop_reason(session.id,
			federated.with_prefix('not evaluated: ', reason) || '{"code": "not_evaluated"}'));
	END IF;
	PERFORM federated.finish_session(session.id, 'failed', ARRAY[reason]);
	RETURN 'session_failed';
END
$$;
COMMENT ON FUNCTION federated.fail_session(federated.sessions, jsonb) IS
	'Fail a session, or complete it if only its last evaluation has failed. Returns the name of that step';

CREATE OR REPLACE FUNCTION federated.masks_round(session federated.sessions, kind text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.uses_secagg(session.config) AND (kind = 'train' OR session.config ->> 'secagg_metrics' = 'masked');
END
$$;
COMMENT ON FUNCTION federated.masks_round(federated.sessions, text) IS
	'Whether rounds of a kind go by secure aggregation: the evaluation after the last only for masked metrics';

CREATE OR REPLACE FUNCTION federated.live_attempt(round_id bigint) RETURNS federated.secagg_attempts
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	newest federated.secagg_attempts;
BEGIN
	SELECT * INTO newest FROM federated.secagg_attempts a
	WHERE a.round_id = live_attempt.round_id AND a.state IN ('advertise', 'share', 'mask', 'agree', 'reveal', 'sum');
	RETURN newest;
END
$$;
COMMENT ON FUNCTION federated.live_attempt(bigint) IS 'The attempt of a round that is under way; NULLs if there is none';

CREATE OR REPLACE FUNCTION federated.after_drop(session federated.sessions, step text) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	too_few jsonb := federated.too_few_left(session.id);
BEGIN
	-- Trained is trained: drop-outs while the last version is only evaluated cost nothing.
	IF too_few IS NULL OR (SELECT r.kind = 'evaluate' FROM federated.open_round_of(session.id) r) THEN
		RETURN step;
	END IF;
	PERFORM federated.finish_session(session.id, 'failed', ARRAY[too_few]);
	RETURN 'session_failed';
END
$$;
COMMENT ON FUNCTION federated.after_drop(federated.sessions, text) IS
	'The more-than-half rule: fail the session, or go on with the step that was taken';

CREATE OR REPLACE FUNCTION federated.pending_task(session_id uuid, island_id bigint) RETURNS federated.tasks
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT t FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
			WHERE t.island_id = pending_task.island_id AND t.state = 'assigned' AND r.session_id = pending_task.session_id LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.pending_task(uuid, bigint) IS 'The unfinished task of an Island in a session; NULL if it has none';

CREATE OR REPLACE FUNCTION federated.task_counts(session federated.sessions, round federated.rounds, OUT waiting bigint,
												 OUT accepted bigint, OUT silent_at timestamptz)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	heard timestamptz;
	gone boolean;
BEGIN
	SELECT count(*) FILTER (WHERE t.state = 'assigned'), count(*) FILTER (WHERE t.state = 'done'),
		   min(greatest(h.last_seen, h.due_at, '-infinity')) FILTER (WHERE t.state = 'assigned'), bool_or(h.gone)
	INTO waiting, accepted, heard, gone
	FROM federated.tasks t LEFT JOIN LATERAL (
		SELECT * FROM federated.heartbeats b WHERE b.island_id = t.island_id AND t.state = 'assigned' OFFSET 0) h ON true
	WHERE t.round_id = round.id;
	IF waiting = 0 THEN
		RETURN;
	END IF;
	SELECT least(heard, min(p.last_seen)), gone OR bool_or(p.is_gone) INTO heard, gone
	FROM (SELECT a.last_seen, a.gone AS is_gone FROM federated.tracked_processes(session.workload_id) a
		  WHERE (SELECT t.state FROM federated.tasks t
				 WHERE t.round_id = round.id AND t.island_id = a.island_id) = 'assigned') p;
	IF (gone OR EXISTS (SELECT FROM federated.islands i WHERE i.suspended_at IS NOT NULL)) AND EXISTS (
		SELECT FROM federated.tasks t
		WHERE t.round_id = round.id AND t.state = 'assigned'
		  AND federated.why_out(session.workload_id, t.island_id) IS NOT NULL) THEN
		silent_at := statement_timestamp();
		RETURN;
	END IF;
	silent_at := greatest(session.silence_from, heard) + federated.heartbeat_timeout(session);
	IF silent_at <= statement_timestamp() THEN
		SELECT min(federated.last_sign(session, t.island_id)) + federated.heartbeat_timeout(session) INTO silent_at
		FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'assigned';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.task_counts(federated.sessions, federated.rounds) IS
	'Islands that a round waits for, updates that it has, and when one of those Islands may count as silent (NULL: there is none)';

CREATE OR REPLACE FUNCTION federated.awaits_half(session federated.sessions, workload federated.workloads)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN NOT (session.given || coalesce(workload.training -> 'config', '{}')) ? 'min_updates'
		AND NOT session.config ?| '{grace,buffer_size,intermittent}';
END
$$;
COMMENT ON FUNCTION federated.awaits_half(federated.sessions, federated.workloads) IS
	'Return whether a new session waits for half of each round, because nobody has said how many updates are enough';

CREATE OR REPLACE FUNCTION federated.assign_task(round federated.rounds, island_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	was text;
BEGIN
	INSERT INTO federated.tasks AS t (round_id, island_id) VALUES (round.id, island_id)
	ON CONFLICT ON CONSTRAINT tasks_pkey DO UPDATE
		SET state = 'assigned', reason = NULL, finished_at = NULL
		WHERE t.state IN ('dropped', 'declined');
	SELECT p.status INTO was FROM federated.participants p
	WHERE p.session_id = round.session_id AND p.island_id = assign_task.island_id;
	UPDATE federated.participants p
	SET status = CASE WHEN was = 'invited' THEN 'invited' ELSE 'training' END, reason = NULL
	WHERE p.session_id = round.session_id AND p.island_id = assign_task.island_id;
	IF was = 'dropped' THEN
		PERFORM federated.log_event(round.session_id, 'participant_returned',
			jsonb_build_object('host_id', (SELECT i.host_id FROM federated.islands i WHERE i.id = island_id)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.assign_task(federated.rounds, bigint) IS
	'Give a participant its task in a round; one that had dropped out is back with it';

CREATE OR REPLACE FUNCTION federated.log_opened(session federated.sessions, round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	chosen CONSTANT text[] := ARRAY(
		SELECT (SELECT i.host_id COLLATE "C" FROM federated.islands i WHERE i.id = t.island_id)
		FROM federated.tasks t WHERE t.round_id = round.id ORDER BY 1);
	secret CONSTANT boolean := federated.draws_islands(session.config);
BEGIN
	PERFORM federated.log_event(session.id, 'round_opened',
		jsonb_build_object('round', round.round_no, 'kind', round.kind, 'version_id', round.base_version_id,
						   'islands', CASE WHEN NOT secret THEN chosen END, 'deadline', round.deadline));
	IF secret THEN
		PERFORM federated.log_event(session.id, 'islands_drawn', jsonb_build_object('round', round.round_no, 'islands', chosen));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.log_opened(federated.sessions, federated.rounds) IS
	'Log that a round was opened and with whom; who was drawn in secret stands in an event of its own';
