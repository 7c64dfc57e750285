-- Time in which hardly anybody could reach the server, or it could not work: nobody is dropped for it.

-- A paced fleet is silent on purpose until its next device is due. As any device may have died, it takes four missed
-- returns, or all that were given, to suggest an outage.
CREATE OR REPLACE FUNCTION federated.fleet_last_heard(session federated.sessions) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	recent CONSTANT timestamptz := greatest(statement_timestamp() - federated.heartbeat_timeout(session) / 2,
											session.silence_from);
	now CONSTANT timestamptz := clock_timestamp();
	heard timestamptz := (SELECT at FROM unnest(federated.task_holders(session.id)) id, federated.last_heard(id) at
						  WHERE at BETWEEN recent AND now LIMIT 1);
	fleet bigint[];
BEGIN
	IF heard IS NOT NULL THEN
		RETURN heard;
	END IF;
	fleet := ARRAY(SELECT c.island_id FROM federated.consents c WHERE c.workload_id = session.workload_id);
	heard := greatest('-infinity',
		(SELECT max(h.last_seen) FROM federated.heartbeats h WHERE h.island_id = ANY (fleet) AND h.last_seen <= now),
		(SELECT max(s.last_seen) FROM federated.spare_heartbeats s WHERE s.last_seen <= now
		   AND federated.consenting_islands(session.workload_id, ARRAY[s.island_id]) <> '{}'));
	IF heard >= recent THEN
		RETURN heard;
	END IF;
	RETURN coalesce((SELECT max(r.due_at) FROM (
		SELECT h.due_at FROM federated.heartbeats h WHERE h.island_id = ANY (fleet) AND h.due_at > heard
		ORDER BY h.due_at LIMIT 4) r), heard);
END
$$;
COMMENT ON FUNCTION federated.fleet_last_heard(federated.sessions) IS
	'Return a recent heartbeat of an Island that accepts a session''s workload, or else since when one is overdue';

-- Each session is judged by its own Islands. Those of other sessions may be switched off, or may use another route to the server.
-- Only in small sessions are three of four Islands unresponsive by chance, and there a single heartbeat is enough.
CREATE OR REPLACE FUNCTION federated.last_reached() RETURNS TABLE (session_id uuid, at timestamptz)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	now CONSTANT timestamptz := clock_timestamp();
BEGIN
	RETURN QUERY
	WITH members AS (
		-- One query for all Islands: there may be thousands, and this runs every second.
		SELECT p.session_id, heard.at
		FROM (SELECT s.id, s.workload_id FROM federated.sessions s
			  WHERE s.status = 'training' AND federated.at_home(s) AND NOT federated.is_intermittent(s.config) OFFSET 0) s
		CROSS JOIN LATERAL (SELECT * FROM federated.participants a
							WHERE a.session_id = s.id AND a.left_at IS NULL AND a.status <> 'dropped' OFFSET 0) p
		CROSS JOIN LATERAL (SELECT FROM federated.effective_islands a
							WHERE a.id = p.island_id AND a.suspended_at IS NULL OFFSET 0) i
		LEFT JOIN LATERAL (SELECT * FROM federated.heartbeats a WHERE a.island_id = p.island_id OFFSET 0) h ON true
		LEFT JOIN LATERAL (SELECT * FROM federated.tracked_processes(s.workload_id) a
						   WHERE a.island_id = p.island_id OFFSET 0) process ON true
		CROSS JOIN LATERAL (SELECT least(process.last_seen, greatest(h.last_seen, h.due_at, '-infinity',
			(SELECT max(o.last_seen) FROM federated.spare_heartbeats o WHERE o.island_id = p.island_id)))) heard (at)
		-- A heartbeat in the future is an announced absence.
		WHERE (h.gone OR process.gone) IS NOT TRUE AND (heard.at <= now OR heard.at = h.due_at)
	), expected AS (
		-- Paced devices that are not due yet count as one that was heard. More would hide an outage until they are due.
		SELECT m.session_id, m.at FROM members m WHERE m.at <= now
		UNION ALL SELECT m.session_id, min(m.at) FROM members m WHERE m.at > now GROUP BY m.session_id
	), training AS (
		SELECT e.session_id, (array_agg(e.at ORDER BY e.at DESC))[(count(*) - 1) / 4 + 1] AS at FROM expected e GROUP BY e.session_id
		UNION ALL
		-- Most intermittent Islands are offline, so any heartbeat rules an outage out. Only Islands that train have work to lose.
		SELECT s.id, federated.fleet_last_heard(s)
		FROM federated.sessions s
		WHERE s.status = 'training' AND federated.is_intermittent(s.config) AND federated.at_home(s)
		  AND EXISTS (SELECT FROM federated.open_round_of(s.id) r JOIN federated.tasks t ON t.round_id = r.id
					  WHERE t.state = 'assigned' AND t.fetched_at IS NOT NULL AND federated.last_heard(t.island_id) <= clock_timestamp())
	)
	SELECT t.session_id, t.at FROM training t
	UNION ALL
	-- A recruiting session has no Islands of its own yet, so a heartbeat of any Island rules an outage out.
	-- All heartbeats are read only if no session that trains has a recent one.
	SELECT s.id, coalesce(
		(SELECT max(t.at) FROM training t WHERE t.at >= statement_timestamp() - federated.heartbeat_timeout(s) / 2
		   AND (s.outage_time = '0' OR t.at >= s.silence_from)),
		(SELECT max(h.last_seen) FROM federated.heartbeats h WHERE h.last_seen <= now))
	FROM federated.sessions s
	WHERE s.status = 'recruiting' AND s.queued_after IS NULL AND EXISTS (SELECT FROM training);
END
$$;
COMMENT ON FUNCTION federated.last_reached() IS
	'For each active session that expects heartbeats: since when a quarter of its Islands have sent one, or any one if they are intermittent';

-- Again and again while it lasts, so that no deadline and no silence comes to its end meanwhile.
CREATE OR REPLACE FUNCTION federated.credit_outage() RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	trouble CONSTANT text := federated.server_trouble();
	well_at CONSTANT timestamptz := (SELECT w.well_at FROM federated.worker_runs w WHERE trouble IS NOT NULL);
BEGIN
	PERFORM federated.credit_session(s.id, least(r.at, well_at), NULL, coalesce(trouble, 'almost none of the session''s'
		' Islands could reach the coordinator'))
	FROM federated.sessions s LEFT JOIN federated.last_reached() r ON r.session_id = s.id
	WHERE s.status IN ('recruiting', 'training') AND s.queued_after IS NULL
	  -- This runs every second, and usually there is nothing to do.
	  AND least(r.at, well_at) < greatest(s.silence_from, statement_timestamp() - federated.heartbeat_timeout(s) / 2);
	RETURN trouble IS NULL;
END
$$;
COMMENT ON FUNCTION federated.credit_outage() IS
	'Move the deadlines of a session while hardly any of its Islands can reach the server, and those of all sessions while it has no disk space or connections; false in the latter case';

-- Islands reach the coordinator then, but cannot send to it what belongs on nodes. Other sessions go on.
CREATE OR REPLACE FUNCTION federated.credit_probe(away text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	run CONSTANT federated.worker_runs := (SELECT w FROM federated.worker_runs w);
	was_away CONSTANT boolean := coalesce(run.nodes_well_at < run.nodes_asked_at, false);
BEGIN
	-- The probe that finds all nodes well credits the rest of the outage. It must not report a new one, as it would
	-- if a round has opened since the last probe.
	IF away IS NOT NULL OR was_away THEN
		PERFORM federated.credit_session(s.id, run.nodes_well_at, '0',
										 format('Citus nodes are unreachable%s', ': ' || away), is_over => away IS NULL)
		FROM federated.sessions s WHERE s.status IN ('recruiting', 'training') AND federated.trains_on_nodes(s);
	END IF;
	IF away IS NULL AND was_away THEN
		UPDATE federated.sessions s SET retry_after = NULL
		WHERE s.id IN (SELECT w.id FROM federated.sessions w
					   WHERE w.status = 'training' AND w.retry_after < 'infinity' AND federated.trains_on_nodes(w) FOR NO KEY UPDATE SKIP LOCKED);
	END IF;
	UPDATE federated.worker_runs w
	SET nodes_asked_at = statement_timestamp(), nodes_well_at = CASE WHEN away IS NULL THEN statement_timestamp() ELSE w.nodes_well_at END;
END
$$;
COMMENT ON FUNCTION federated.credit_probe(text) IS
	'Move the deadlines of sessions whose models are on Citus nodes while these nodes are unreachable (NULL: none is),'
	' and retry their steps when all are back';

CREATE OR REPLACE FUNCTION federated.credit_nodes() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A node that does not even refuse takes time to ask, in which the worker does nothing else.
	IF to_regclass('pg_catalog.pg_dist_node') IS NULL
		OR (SELECT w.nodes_asked_at FROM federated.worker_runs w) > clock_timestamp() - interval '5 seconds'
		OR NOT EXISTS (SELECT FROM federated.sessions s WHERE s.status = 'training' AND federated.trains_on_nodes(s)) THEN
		RETURN;
	END IF;
	PERFORM federated.credit_probe((SELECT string_agg(n.address, ', ') FROM federated.nodes() n WHERE NOT n.answers));
END
$$;
COMMENT ON FUNCTION federated.credit_nodes() IS 'Probe the Citus nodes every five seconds while a session needs them';

CREATE OR REPLACE FUNCTION federated.check_outage() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	trouble CONSTANT text := federated.server_trouble();
	remedy CONSTANT text := CASE WHEN trouble IS NULL THEN 'Check the network, the HTTP API and the Islands.'
								 ELSE 'Remove that cause on the coordinator.' END;
BEGIN
	RETURN QUERY
	SELECT 'outage', count(*) = 0,
		   coalesce('deadlines are suspended because ' || coalesce(trouble, 'almost no Islands are reachable') || ': '
					|| string_agg(s.name, ', ' ORDER BY s.name, s.id), 'no session is affected by an outage'),
		   CASE WHEN count(*) > 0 THEN remedy || ' These sessions wait for up to federated.outage_timeout.' END
	FROM federated.sessions s JOIN federated.last_reached() r ON r.session_id = s.id
	WHERE s.outage_time > '0' AND r.at < statement_timestamp() - federated.heartbeat_timeout(s) / 2;
END
$$;
COMMENT ON FUNCTION federated.check_outage() IS 'The check of federated.health() on sessions whose Islands cannot reach the server';
