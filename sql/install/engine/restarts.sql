-- Islands that stop, lose their connection or decline, and then return to their round.
--
-- A round does not wait for an Island that has stopped, as long as the others are enough. Otherwise the Island gets
-- heartbeat_timeout to come back, like one that was killed: Islands on one machine are often restarted together.
--
-- An Island that is back gets its task again. One that has declined is asked again only if the round needs it.

CREATE OR REPLACE FUNCTION federated.restart_deadline(session federated.sessions, round federated.rounds) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	patience CONSTANT interval := federated.heartbeat_timeout(session);
	needed CONSTANT integer := CASE WHEN federated.uses_secagg(session.config) THEN federated.fewest_updates(session)
									ELSE (session.config -> 'min_updates')::integer END;
	latest timestamptz;
	gone_ids bigint[];
BEGIN
	-- Drop-outs after the last training round cannot fail the session, and intermittent Islands are replaced at once.
	IF NOT coalesce(round.kind = 'train', federated.trains_next(session)) OR federated.is_intermittent(session.config)
		OR NOT EXISTS (SELECT FROM federated.participants p WHERE p.session_id = session.id
					   AND (SELECT h.gone FROM federated.heartbeats h WHERE h.island_id = p.island_id))
		   AND federated.absent_processes(session.workload_id, patience) = '{}'
		   AND NOT EXISTS (SELECT FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'declined') THEN
		RETURN NULL;
	END IF;
	-- Islands that restart again and again must not hold a round forever.
	latest := coalesce(round.deadline, (SELECT max(r.closed_at) FROM federated.rounds r WHERE r.session_id = session.id));
	gone_ids := federated.gone_islands(session, round);
	RETURN (
		WITH members AS (
			SELECT t.state,
				   -- Within a round, only Islands with a task can drop out.
				   CASE WHEN round.id IS NULL OR t.state = 'assigned' THEN p.left_at IS NOT NULL OR NOT federated.is_alive(session, p.island_id)
						ELSE p.island_id = ANY (gone_ids) END AS absent,
				   CASE WHEN p.left_at IS NOT NULL OR i.suspended_at IS NOT NULL THEN NULL
						WHEN h.gone THEN greatest(least(h.stopped_at, latest), session.silence_from) + patience
						-- An Island whose trainer is interrupted declines its task first, and reports a moment later that it stops.
						WHEN t.state = 'declined' THEN least(t.finished_at, latest) + least(patience, interval '5 seconds') END AS back_by
			FROM federated.counted_participants(session.id) p
			JOIN federated.effective_islands i ON i.id = p.island_id
			CROSS JOIN federated.presence(session.workload_id, p.island_id) h
			LEFT JOIN federated.tasks t ON t.round_id = round.id AND t.island_id = p.island_id
		)
		SELECT min(m.back_by) FILTER (WHERE m.absent AND m.back_by > statement_timestamp()) FROM members m
		HAVING (count(*) FILTER (WHERE m.absent) * 2 > count(*)
				OR round.id IS NOT NULL AND count(*) FILTER (WHERE m.state = 'assigned' AND m.absent) > 0
				   AND count(*) FILTER (WHERE m.state IN ('assigned', 'done') AND NOT m.absent) < needed)
		   -- Waiting is pointless if the session fails even with them.
		   AND count(*) FILTER (WHERE m.absent AND (m.back_by > statement_timestamp()) IS NOT TRUE) * 2 <= count(*)
	);
END
$$;
COMMENT ON FUNCTION federated.restart_deadline(federated.sessions, federated.rounds) IS
	'Until when a session waits for Islands that have just stopped and that it cannot do without; NULL: it does not wait';

CREATE OR REPLACE FUNCTION federated.latecomers(session federated.sessions, round federated.rounds) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	late bigint[];
BEGIN
	IF NOT federated.invites_everybody(session, round) THEN
		RETURN '{}';
	END IF;
	late := ARRAY(
		SELECT p.island_id
		FROM (SELECT a.island_id FROM federated.participants a
			  WHERE a.session_id = session.id AND a.status = 'dropped' AND a.left_at IS NULL OFFSET 0) p
		WHERE NOT EXISTS (SELECT FROM federated.tasks t
						  WHERE t.round_id = round.id AND t.island_id = p.island_id OFFSET 0)
		  AND (federated.presence(session.workload_id, p.island_id)).last_seen > round.opened_at
		  AND federated.is_alive(session, p.island_id) AND federated.may_rejoin(session, round, p.island_id));
	-- The credits were checked only for the Islands that were there when the round opened.
	IF late <> '{}' AND NOT federated.can_pay_round(session,
		cardinality(late) + (SELECT count(*) FROM federated.tasks t WHERE t.round_id = round.id)) THEN
		RETURN '{}';
	END IF;
	RETURN late;
END
$$;
COMMENT ON FUNCTION federated.latecomers(federated.sessions, federated.rounds) IS
	'List the participants that were gone when a round opened, and are back and can join it';

CREATE OR REPLACE FUNCTION federated.is_short(session federated.sessions, round federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	IF federated.masks_round(session, round.kind) THEN
		RETURN federated.attempt_is_short(session, federated.live_attempt(round.id));
	END IF;
	RETURN round.kind = 'train' AND (
		(SELECT count(*) FROM federated.tasks t WHERE t.round_id = round.id AND t.state IN ('assigned', 'done'))
			< (session.config -> 'min_updates')::integer
		OR session.config ? 'trusted_island' AND NOT EXISTS (
			SELECT FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
			WHERE t.round_id = round.id AND t.state IN ('assigned', 'done')
			  AND i.host_id = session.config ->> 'trusted_island'));
END
$$;
COMMENT ON FUNCTION federated.is_short(federated.sessions, federated.rounds) IS
	'Test whether an open round stalls even if every Island that has a task finishes it';

CREATE OR REPLACE FUNCTION federated.needs_decliners(session federated.sessions, round federated.rounds,
													 declined bigint[]) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.is_short(session, round)
		OR 2 * cardinality(federated.ids_except(federated.gone_islands(session, round) || declined, '{}'))
		   > (SELECT count(*) FROM federated.counted_participants(session.id));
END
$$;
COMMENT ON FUNCTION federated.needs_decliners(federated.sessions, federated.rounds, bigint[]) IS
	'Test whether a round stalls, or its session fails, without the Islands that have declined it';

CREATE OR REPLACE FUNCTION federated.recalls(session federated.sessions, round federated.rounds)
RETURNS TABLE (island_id bigint, due_at timestamptz, is_retry boolean)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	returned bigint[];
	declined bigint[];
BEGIN
	IF round.deadline <= statement_timestamp()
		OR federated.is_intermittent(session.config) AND federated.masks_round(session, round.kind) THEN
		RETURN;
	END IF;
	returned := federated.restarted_islands(session, round) || federated.latecomers(session, round);
	IF returned <> '{}' AND (federated.recalls_everybody(session.config) OR federated.is_short(session, round)) THEN
		RETURN QUERY SELECT unnest(returned), statement_timestamp(), false;
		RETURN;
	ELSIF federated.is_intermittent(session.config) THEN
		RETURN;
	END IF;
	declined := ARRAY(SELECT t.island_id FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'declined');
	IF declined <> '{}' AND federated.needs_decliners(session, round, declined) THEN
		RETURN QUERY
		SELECT t.island_id, retry.at, true FROM federated.tasks t, federated.retry_time(session, round, t) retry (at)
		WHERE t.round_id = round.id AND t.state = 'declined' AND retry.at < round.deadline
		  AND federated.is_alive(session, t.island_id);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.recalls(federated.sessions, federated.rounds) IS
	'List the Islands that an open round gives a task next, and when: those that are back, or else those that have'
	' declined and are needed';

CREATE OR REPLACE FUNCTION federated.recall_restarted(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	recall record;
BEGIN
	FOR recall IN
		SELECT r.* FROM federated.recalls(session, round) r WHERE r.due_at <= statement_timestamp()
		ORDER BY (SELECT i.host_id COLLATE "C" FROM federated.islands i WHERE i.id = r.island_id)
	LOOP
		UPDATE federated.tasks t SET retries = t.retries + 1
		WHERE t.round_id = round.id AND t.island_id = recall.island_id AND recall.is_retry;
		PERFORM federated.assign_task(round, recall.island_id);
	END LOOP;
	PERFORM federated.announce_task(session.id);
	RETURN 'islands_returned';
END
$$;
COMMENT ON FUNCTION federated.recall_restarted(federated.sessions, federated.rounds) IS
	'Give tasks to the Islands whose recall is due';

-- An Island that trains through an outage stops, or discards its update, if its first call finds no task. So that call
-- takes the task back itself, and does not leave it to the worker.
CREATE OR REPLACE FUNCTION federated.reclaim_task(round federated.rounds, island_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	session CONSTANT federated.sessions := (SELECT s FROM federated.sessions s WHERE s.id = round.session_id);
BEGIN
	-- An older snapshot could miss that secure aggregation has moved on.
	IF NOT federated.recalls_everybody(session.config) OR NOT federated.at_home(session)
		OR current_setting('transaction_isolation') <> 'read committed'
		OR NOT federated.may_rejoin(session, round, island_id) THEN
		RETURN false;
	END IF;
	round := federated.share_round(round.id);
	PERFORM federated.lock_task(round.id, island_id);
	IF round.state <> 'open' OR round.deadline <= statement_timestamp()
		OR NOT federated.may_rejoin(session, round, island_id)
		OR NOT EXISTS (SELECT FROM federated.tasks t
					   WHERE t.round_id = round.id AND t.island_id = reclaim_task.island_id
						 AND t.state IN ('dropped', 'assigned')) THEN
		RETURN false;
	END IF;
	PERFORM federated.assign_task(round, island_id);
	-- An upload does not name its workload, and the worker would drop the Island again before its next poll.
	PERFORM federated.keep_processes(ARRAY[p.island_id], w.name, NULL)
	FROM federated.workloads w, federated.tracked_processes(session.workload_id) p
	WHERE w.id = session.workload_id AND p.island_id = reclaim_task.island_id;
	PERFORM federated.wake_worker();
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.reclaim_task(federated.rounds, bigint) IS
	'Give the calling Island back the task that it lost while it was out of touch, and return whether it has it';

-- An Island is in few sessions at a time, so its latest losses are enough. The worker finds any others.
CREATE OR REPLACE FUNCTION federated.reclaim_tasks(island_id bigint, workload text) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET jit = off
AS $$
BEGIN
	RETURN (SELECT bool_or(federated.reclaim_task(r.round, island_id)) IS TRUE
			FROM (SELECT t.round_id FROM federated.tasks t
				  WHERE t.island_id = reclaim_tasks.island_id AND t.state = 'dropped'
				  ORDER BY t.round_id DESC LIMIT 5) lost,
				LATERAL (SELECT a AS round FROM federated.rounds a WHERE a.id = lost.round_id OFFSET 0) r
			WHERE (r.round).state = 'open' AND reclaim_tasks.workload IN ('', (
				SELECT w.name FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
				WHERE s.id = (r.round).session_id)));
END
$$;
COMMENT ON FUNCTION federated.reclaim_tasks(bigint, text) IS
	'Give the calling Island back its open tasks of a workload, or with an empty name of all. Return whether it had any';

CREATE OR REPLACE FUNCTION federated.missing_islands(session federated.sessions, round federated.rounds)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	IF round.state = 'aggregating' THEN
		RETURN federated.awaited_islands(session, round, federated.live_attempt(round.id));
	ELSIF NOT federated.is_short(session, round) OR EXISTS (SELECT FROM federated.substitutes(session, round)) THEN
		RETURN '{}';
	END IF;
	RETURN ARRAY(SELECT p.island_id FROM federated.participants p
				 WHERE p.session_id = session.id AND p.status = 'dropped');
END
$$;
COMMENT ON FUNCTION federated.missing_islands(federated.sessions, federated.rounds) IS
	'List the Islands that have dropped out or are out of touch, if a round cannot finish without some of them';

CREATE OR REPLACE FUNCTION federated.stalled_notice(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	round CONSTANT federated.rounds := federated.open_round_of(session.id);
	missing bigint[];
	remedy text := 'Restart the missing Islands, or cancel the session';
BEGIN
	IF session.status <> 'training' OR round.id IS NULL OR federated.is_intermittent(session.config)
		OR federated.draws_islands(session.config) THEN
		RETURN NULL;
	END IF;
	missing := federated.missing_islands(session, round);
	IF missing = '{}' THEN
		RETURN NULL;
	ELSIF federated.is_mostly_nan(round) THEN
		remedy := 'Cancel the session, and continue it with a lower learning_rate';
	ELSIF ARRAY(SELECT i.host_id FROM federated.islands i WHERE i.id = ANY (missing))
		<@ federated.unverified_islands(session) THEN
		remedy := 'Run "fed keys ISLAND" at the missing Islands and then restart them, or cancel the session';
	ELSIF NOT federated.masks_round(session, round.kind) THEN
		remedy := format('%s and start one that needs fewer (min_updates is %s)', remedy,
						 session.config -> 'min_updates');
	END IF;
	RETURN (
		SELECT federated.message('round_stalled', format('round %s is waiting for %s%s. %s', round.round_no,
			string_agg(format('%s (%s)', m.host_id, m.cause), ', '),
			CASE WHEN cardinality(missing) > 3 THEN ' and others' END, remedy), array_agg(m.host_id))
		FROM (SELECT i.host_id, concat_ws('; ', coalesce(p.reason, 'has not answered'),
				CASE WHEN t.state = 'declined' AND t.retries >= 3 THEN 'not asked again before the deadline' END)
			  FROM unnest(missing) g (id) JOIN federated.islands i ON i.id = g.id
			  JOIN federated.participants p ON p.session_id = session.id AND p.island_id = g.id
			  LEFT JOIN federated.tasks t ON t.round_id = round.id AND t.island_id = g.id
			  ORDER BY i.host_id COLLATE "C" LIMIT 3) m (host_id, cause));
END
$$;
COMMENT ON FUNCTION federated.stalled_notice(federated.sessions) IS
	'Name the Islands without which the open round cannot finish; NULL if it can';
