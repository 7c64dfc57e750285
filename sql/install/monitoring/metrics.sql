-- Metrics for Prometheus.

CREATE OR REPLACE FUNCTION federated.measure_sessions() RETURNS SETOF federated.measurement
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'sessions', 'gauge', 'Sessions by status.', jsonb_build_object('status', status), count(s.id)
	FROM unnest('{recruiting,training,paused,completed,failed,cancelled}'::text[]) status
	LEFT JOIN federated.sessions s USING (status) GROUP BY status
	UNION ALL
	SELECT 'failing_sessions', 'gauge', 'Active sessions whose last step raised an error.', '{}', count(*)
	FROM federated.sessions s WHERE s.failures > 0 AND s.status IN ('recruiting', 'training')
	UNION ALL
	SELECT 'participants', 'gauge', 'Participants of active sessions by status.', jsonb_build_object('status', status), count(p.session_id)
	FROM unnest('{invited,training,gradient_sent,dropped,completed}'::text[]) status
	LEFT JOIN (SELECT p.session_id, p.status FROM federated.participants p JOIN federated.sessions s ON s.id = p.session_id
			   WHERE s.status IN ('recruiting', 'training', 'paused')) p USING (status) GROUP BY status
	UNION ALL
	SELECT 'oldest_due_seconds', 'gauge', 'Time for which the oldest due step has been waiting.', '{}',
		   coalesce(extract(epoch FROM now() - min(d.due_at)), 0)
	FROM federated.due d WHERE d.due_at <= now()
	UNION ALL
	SELECT 'oldest_task_seconds', 'gauge', 'Age of the oldest unanswered task.', '{}',
		   coalesce(extract(epoch FROM now() - min(t.assigned_at)), 0)
	FROM federated.tasks t WHERE t.state = 'assigned'
$$;
COMMENT ON FUNCTION federated.measure_sessions() IS 'Figures of sessions';

-- Planned anew each time: of one session it finds the rows by their indexes.
CREATE OR REPLACE FUNCTION federated.measure_rounds(only_session uuid DEFAULT NULL) RETURNS SETOF federated.measurement
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_custom_plan
AS $$
BEGIN
	RETURN QUERY
	-- Rounds that have ended know how many updates they accepted: there are far more updates than rounds.
	WITH accepted AS (
		SELECT r.kind, r.base_version_id, coalesce(r.updates_accepted,
			(SELECT count(*) FROM federated.updates u WHERE u.round_id = r.id AND u.state = 'accepted')) AS accepted
		FROM federated.rounds r WHERE only_session IS NULL OR r.session_id = only_session)
	SELECT 'rounds_total', 'counter', 'Rounds that have ended.', jsonb_build_object('kind', r.kind, 'state', r.state), count(*)::float8
	FROM federated.rounds r WHERE r.state IN ('closed', 'abandoned') AND (only_session IS NULL OR r.session_id = only_session)
	GROUP BY r.kind, r.state
	UNION ALL
	SELECT 'round_seconds_sum', 'counter', 'Seconds that closed training rounds have spent in each phase.',
		   jsonb_build_object('phase', phase.name), coalesce(sum(extract(epoch FROM phase.took)), 0)
	FROM federated.rounds r
	CROSS JOIN LATERAL (VALUES ('collect', r.frozen_at - r.opened_at), ('aggregate', r.closed_at - r.frozen_at)) phase(name, took)
	WHERE r.kind = 'train' AND r.state = 'closed' AND (only_session IS NULL OR r.session_id = only_session) GROUP BY phase.name
	UNION ALL
	SELECT 'round_seconds_count', 'counter', 'Closed training rounds.', jsonb_build_object('phase', phase), count(*)
	FROM federated.rounds r CROSS JOIN unnest('{collect,aggregate}'::text[]) phase
	WHERE r.kind = 'train' AND r.state = 'closed' AND (only_session IS NULL OR r.session_id = only_session) GROUP BY phase
	UNION ALL
	SELECT 'updates_total', 'counter', 'Updates that have been accepted, aborted or lost.', '{"state": "accepted"}', sum(r.accepted)
	FROM accepted r HAVING sum(r.accepted) > 0
	UNION ALL
	SELECT 'updates_total', 'counter', 'Updates that have been accepted, aborted or lost.', jsonb_build_object('state', u.state), count(*)
	FROM federated.updates u
	WHERE u.state IN ('abandoned', 'lost') AND (only_session IS NULL OR u.round_id IN (SELECT r.id FROM federated.rounds r WHERE r.session_id = only_session))
	GROUP BY u.state
	UNION ALL
	SELECT 'received_bytes_total', 'counter', 'Bytes of accepted updates.', '{}', coalesce(sum(r.accepted * v.parameters * 4), 0)
	FROM accepted r JOIN federated.model_versions v ON v.id = r.base_version_id WHERE r.kind = 'train'
	UNION ALL
	SELECT 'rejections_total', 'counter', 'Refused updates and slices, by reason.', jsonb_build_object('reason', j.reason), count(*)
	FROM federated.rejections j WHERE only_session IS NULL OR j.session_id = only_session GROUP BY j.reason;
END
$$;
COMMENT ON FUNCTION federated.measure_rounds(uuid) IS 'Figures of rounds and updates that are there, of all sessions or of one';

CREATE OR REPLACE FUNCTION federated.measure_server() RETURNS SETOF federated.measurement
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'islands', 'gauge', 'Islands by state: alive, silent (unresponsive for longer than federated.island_timeout)'
		' or suspended.',
		   jsonb_build_object('state', state), count(i.id)
	FROM unnest('{alive,silent,suspended}'::text[]) state
	LEFT JOIN (SELECT i.id, i.state FROM federated.island_presence i WHERE i.max_islands IS NULL AND i.retired_at IS NULL) i USING (state) GROUP BY state
	UNION ALL
	SELECT 'retired_tables', 'gauge', 'Tables that are waiting to be dropped.', '{}', count(*) FROM federated.retired_tables
	UNION ALL
	SELECT 'retired_tables_oldest_seconds', 'gauge', 'Time for which the oldest retired table has been waiting to be dropped.', '{}',
		   coalesce(extract(epoch FROM now() - min(t.retired_at)), 0) FROM federated.retired_tables t
	UNION ALL
	SELECT 'storage_bytes', 'gauge', 'Disk space of model versions and updates.', '{}', federated.storage_used()
	UNION ALL
	SELECT 'storage_limit_bytes', 'gauge', 'Value of federated.max_storage in bytes. 0 means no limit.', '{}', federated.setting('max_storage')::float8 * 1048576
	UNION ALL
	SELECT 'disk_free_bytes', 'gauge', 'Free disk space: data directory, write-ahead log, tablespaces.', jsonb_build_object('place', d.place), d.free
	FROM federated.disks() d WHERE d.free IS NOT NULL
	UNION ALL
	SELECT 'disk_size_bytes', 'gauge', 'Total disk space: data directory, write-ahead log, tablespaces.',
		jsonb_build_object('place', d.place), d.size
	FROM federated.disks() d WHERE d.size IS NOT NULL
	UNION ALL
	SELECT 'silent_island_seconds', 'gauge', 'Time since the last contact of each Island that an active session could'
		' use, once it exceeds federated.island_timeout.', jsonb_build_object('island', i.host_id), i.seconds
	FROM federated.silent_islands() i WHERE i.seconds IS NOT NULL
	UNION ALL
	SELECT 'worker_up', 'gauge', '1 if a background worker runs in this database, otherwise 0.',
		'{}', (w.worker_pid IS NOT NULL)::integer
	FROM federated.worker_status() w
	UNION ALL
	SELECT 'worker_last_turn_seconds', 'gauge', 'Seconds since the background worker last checked for work.',
		'{}', extract(epoch FROM clock_timestamp() - w.last_turn)
	FROM federated.worker_status() w WHERE w.last_turn IS NOT NULL
	UNION ALL
	SELECT 'health', 'gauge', '1 if a check of federated.health() passes, otherwise 0.', jsonb_build_object('check', h."check"), h.ok::integer
	FROM federated.health() h
$$;
COMMENT ON FUNCTION federated.measure_server() IS 'Figures of Islands, storage and worker';

-- Backslash, quote and newline are escaped as the text format demands; JSON
-- escapes them in the same way.
CREATE OR REPLACE FUNCTION federated.metric_line(measured federated.measurement) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('federated_%s%s %s', measured.name,
		'{' || (SELECT string_agg(format('%s=%s', key, value), ',' ORDER BY key) FROM jsonb_each(measured.labels)) || '}', measured.value)
$$;
COMMENT ON FUNCTION federated.metric_line(federated.measurement) IS 'One sample in the text format of Prometheus';

-- PostgreSQL would compile these queries, which takes far longer than they run.
CREATE OR REPLACE FUNCTION federated.metrics() RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
	IF NOT federated.caller_is('federated_viewer') THEN
		PERFORM federated.require_role('federated_admin', 'read metrics');
	END IF;
	RETURN (
		SELECT string_agg(family.lines, '' ORDER BY family.name)
		FROM (SELECT m.name, format(E'# HELP federated_%1$s %2$s\n# TYPE federated_%1$s %3$s\n%4$s\n', m.name,
									coalesce(min(m.help), 'Totals of deleted rows.'), min(m.kind), string_agg(
										federated.metric_line(ROW(m.name, m.kind, m.help, m.labels, m.value)::federated.measurement), E'\n' ORDER BY m.labels)) AS lines
			  FROM (SELECT s.name, min(s.kind) AS kind, min(s.help) AS help, s.labels, sum(s.value) AS value
					FROM (SELECT * FROM federated.measure_sessions()
						  UNION ALL SELECT * FROM federated.measure_rounds()
						  UNION ALL SELECT d.name, 'counter', NULL, d.labels, d.value FROM federated.deleted_totals d
						  UNION ALL SELECT * FROM federated.measure_privacy()
						  UNION ALL SELECT * FROM federated.measure_webhooks()
						  UNION ALL SELECT * FROM federated.measure_pacing()
						  UNION ALL SELECT * FROM federated.measure_server()) s
					GROUP BY s.name, s.labels) m
			  GROUP BY m.name) family);
END
$$;
COMMENT ON FUNCTION federated.metrics() IS 'Return metrics in the Prometheus text format';
GRANT EXECUTE ON FUNCTION federated.metrics() TO federated_admin, federated_viewer;
