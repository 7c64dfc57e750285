-- Islands that stop and are started again.
--
-- A round does not wait for an Island that has stopped, as long as the others are enough. Otherwise the Island gets
-- heartbeat_timeout to come back, like one that was killed: Islands on one machine are often restarted together.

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
BEGIN
	-- Drop-outs after the last training round cannot fail the session, and intermittent Islands are replaced at once.
	IF NOT coalesce(round.kind = 'train', federated.trains_next(session)) OR federated.is_intermittent(session.config)
		OR NOT EXISTS (SELECT FROM federated.participants p WHERE p.session_id = session.id
					   AND (SELECT h.gone FROM federated.heartbeats h WHERE h.island_id = p.island_id))
		   AND NOT EXISTS (SELECT FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'declined') THEN
		RETURN NULL;
	END IF;
	-- Islands that restart again and again must not hold a round forever.
	latest := coalesce(round.deadline, (SELECT max(r.closed_at) FROM federated.rounds r WHERE r.session_id = session.id));
	RETURN (
		WITH members AS (
			SELECT t.state,
				   -- Within a round, only Islands with a task can drop out.
				   CASE WHEN round.id IS NULL OR t.state = 'assigned' THEN p.left_at IS NOT NULL OR NOT federated.is_alive(session, p.island_id)
						ELSE p.status = 'dropped' END AS absent,
				   CASE WHEN p.left_at IS NOT NULL OR i.suspended_at IS NOT NULL THEN NULL
						WHEN h.gone THEN greatest(least(h.stopped_at, latest), session.silence_from) + patience
						-- An Island whose trainer is interrupted declines its task first, and reports a moment later that it stops.
						WHEN t.state = 'declined' THEN least(t.finished_at, latest) + least(patience, interval '5 seconds') END AS back_by
			FROM federated.counted_participants(session.id) p
			JOIN federated.effective_islands i ON i.id = p.island_id
			LEFT JOIN federated.heartbeats h ON h.island_id = p.island_id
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

CREATE OR REPLACE FUNCTION federated.restarted_islands(session federated.sessions, round federated.rounds) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY(
		SELECT r.island_id
		FROM (SELECT t.island_id FROM federated.tasks t
			  JOIN federated.participants p ON p.session_id = session.id AND p.island_id = t.island_id AND p.left_at IS NULL
			  JOIN federated.heartbeats h ON h.island_id = t.island_id
			  -- An Island that declines again without stopping is not asked again.
			  WHERE t.round_id = round.id AND t.state IN ('declined', 'dropped')
				AND (h.stopped_at BETWEEN CASE t.state WHEN 'declined' THEN t.finished_at ELSE round.opened_at END
									  AND clock_timestamp()
					 -- An Island that is killed or cut off does not report that it stops.
					 OR t.state = 'dropped' AND NOT federated.is_intermittent(session.config)
						AND federated.last_heard(t.island_id) > t.finished_at) OFFSET 0) r
		WHERE federated.is_alive(session, r.island_id));
END
$$;
COMMENT ON FUNCTION federated.restarted_islands(federated.sessions, federated.rounds) IS
	'Islands that lost their task in a round when they stopped or were unresponsive, and are running again';

CREATE OR REPLACE FUNCTION federated.recall_restarted(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.call_back(session, round, federated.restarted_islands(session, round));
	PERFORM federated.announce_task(session.id);
	RETURN 'islands_returned';
END
$$;
COMMENT ON FUNCTION federated.recall_restarted(federated.sessions, federated.rounds) IS 'Give restarted Islands their tasks again';

CREATE OR REPLACE FUNCTION federated.stalled_notice(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round CONSTANT federated.rounds := federated.open_round_of(session.id);
BEGIN
	IF session.status <> 'training' OR round.id IS NULL OR federated.is_intermittent(session.config)
		OR federated.draws_islands(session.config) OR federated.masks_round(session, round.kind)
		OR EXISTS (SELECT FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'assigned')
		OR (federated.next_while_open(session, round)).step <> 'extend_round' THEN
		RETURN NULL;
	END IF;
	RETURN (
		SELECT federated.message('round_stalled', format(
			'round %s needs more updates, but no Island is training%s. Restart the missing Islands, or cancel the'
			' session and start one that needs fewer (min_updates is %s)', round.round_no,
			' (' || string_agg(format('%s: %s', host_id, reason), '; ') || ')', session.config -> 'min_updates'),
			array_agg(host_id))
		FROM (SELECT i.host_id, t.reason FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
			  WHERE t.round_id = round.id AND t.state <> 'done' ORDER BY i.host_id COLLATE "C" LIMIT 3) missing);
END
$$;
COMMENT ON FUNCTION federated.stalled_notice(federated.sessions) IS
	'Say that the open round waits for updates which no Island is computing; NULL if it does not';
