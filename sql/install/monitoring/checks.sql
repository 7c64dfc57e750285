-- Checks of federated.health() on sessions, Islands and the machine.

CREATE OR REPLACE FUNCTION federated.check_stopped() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT 'waiting sessions', count(*) = 0, coalesce(string_agg(format('%s: %s', s.name, (federated.full_session(s)).reason), '; ' ORDER BY s.paused_at), 'no'
													  ' session is waiting for an administrator'),
		   CASE WHEN bool_or(federated.books_in_doubt(s))
				THEN 'Charge the rounds that may be lost with federated_charge_lost_rounds(), then: ' ELSE '' END
			   || 'SELECT ' || string_agg(format('federated_resume_session(%L)', s.id), ', ' ORDER BY s.paused_at) || ';'
	FROM federated.sessions s WHERE s.status = 'paused' AND federated.at_home(s) AND (s.failures >= 10 OR federated.books_in_doubt(s));
	RETURN QUERY
	SELECT 'failed sessions', count(*) = 0, coalesce(string_agg(format('%s: %s', s.name, (federated.full_session(s)).reason), '; ' ORDER BY s.finished_at), 'none in the last day'),
		   'Fix the cause and start a new session. This row disappears after a day, or after SELECT '
			   || string_agg(format('federated_delete_session(%L)', s.id), ', ' ORDER BY s.finished_at) || ';'
	FROM federated.sessions s WHERE s.status = 'failed' AND s.finished_at > statement_timestamp() - interval '1 day';
END
$$;
COMMENT ON FUNCTION federated.check_stopped() IS 'Checks of federated.health(): sessions that wait for an administrator, and those that have failed';

CREATE OR REPLACE FUNCTION federated.silent_islands(OUT host_id text, OUT seconds float8) RETURNS SETOF record
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	expected CONSTANT bigint[] := ARRAY(
		SELECT unnest(ARRAY(SELECT c.island_id FROM federated.consents c WHERE c.workload_id = s.workload_id))
		FROM federated.sessions s
		WHERE s.status IN ('recruiting', 'training') AND NOT federated.is_intermittent(s.config));
BEGIN
	RETURN QUERY
	SELECT i.host_id, extract(epoch FROM statement_timestamp() - least(i.last_seen, absent.last_seen))::float8
	FROM federated.island_presence i LEFT JOIN (
		SELECT a.id, min((federated.presence(s.workload_id, a.id)).last_seen) AS last_seen
		FROM federated.sessions s, unnest(federated.consenting_islands(
			s.workload_id, federated.absent_processes(s.workload_id, federated.island_timeout()))) a (id)
		WHERE s.status IN ('recruiting', 'training') AND NOT federated.is_intermittent(s.config)
		GROUP BY a.id) absent USING (id)
	WHERE i.id = ANY (expected) AND (i.state = 'silent' OR i.state = 'alive' AND absent.id IS NOT NULL)
	ORDER BY 2 DESC NULLS FIRST, i.host_id COLLATE "C";
END
$$;
COMMENT ON FUNCTION federated.silent_islands() IS
	'Islands that accept the workload of an active session, unless it is intermittent, and were not heard from for federated.island_timeout; seconds: NULL for never';

CREATE OR REPLACE FUNCTION federated.check_islands() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	silent CONSTANT text[] := ARRAY(SELECT i.host_id FROM federated.silent_islands() i);
BEGIN
	RETURN QUERY SELECT 'islands', silent = '{}',
		CASE WHEN silent = '{}' THEN 'all Islands of active sessions are connected'
			 ELSE format('%s unresponsive: %s%s',
						 cardinality(silent), array_to_string(silent[1:10], ', '), CASE WHEN cardinality(silent) > 10 THEN ', ...' ELSE '' END) END,
		CASE WHEN silent <> '{}' AND federated.server_trouble() IS NOT NULL
			 THEN format('They may be unable to work, because %s.', federated.server_trouble())
			 WHEN silent <> '{}' THEN format('Contact their owners. If one has left permanently: SELECT'
											 ' federated_suspend_island(%L, ''gone'');', silent[1]) END;
END
$$;
COMMENT ON FUNCTION federated.check_islands() IS 'The check of federated.health() on silent Islands';

CREATE OR REPLACE FUNCTION federated.check_room() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	refused CONSTANT bigint := (SELECT count(*) FROM federated.rejections r
								WHERE r.reason = 'storage_full' AND r.at > statement_timestamp() - interval '1 hour');
BEGIN
	RETURN QUERY
	SELECT 'disk', bool_and(d.free > d.size / 20), string_agg(format('%s: %s of %s free', d.place, pg_size_pretty(d.free), pg_size_pretty(d.size)), ', '),
		   CASE WHEN NOT bool_and(d.free > d.size / 20) THEN 'Less than 5% is free. Free up disk space, or delete unused versions with federated_delete_version(workload_id, version).' END
	FROM federated.disks() d;
	RETURN QUERY
	SELECT 'connections', c.used < c.most, format('%s of %s are in use', c.used, c.most),
		   CASE WHEN c.used >= c.most THEN 'Raise max_connections, or close other connections. To list them: SELECT'
		   	' usename, count(*) FROM pg_stat_activity GROUP BY 1 ORDER BY 2 DESC;' END
	FROM federated.connections() c;
	RETURN QUERY
	SELECT 'uploads', refused = 0, format('%s rejected in the last hour for lack of storage', refused),
		   CASE WHEN refused > 0
				THEN 'Raise federated.max_storage with ALTER SYSTEM, then: SELECT pg_reload_conf();' END;
END
$$;
COMMENT ON FUNCTION federated.check_room() IS 'Checks of federated.health(): disks, connections, and updates that found no room';

CREATE OR REPLACE FUNCTION federated.check_writable() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT 'writable', false, 'the database is read-only, so Islands cannot send heartbeats or updates',
		format('Run SET default_transaction_read_only = off; ALTER DATABASE %I SET default_transaction_read_only = off;'
			   ' then end the read-only connections, or restart the server.', current_database())
	WHERE federated.is_read_only() AND NOT pg_is_in_recovery();
END
$$;
COMMENT ON FUNCTION federated.check_writable() IS
	'Return the check of federated.health() on a read-only database; no row if it is writable';

CREATE OR REPLACE FUNCTION federated.check_standby() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	named CONSTANT text := current_setting('synchronous_standby_names');
	needed CONSTANT integer := coalesce(substring(named FROM '^(?:FIRST|ANY|first|any)? *([0-9]+) *[(]')::integer, 1);
	there CONSTANT bigint := (SELECT count(*) FROM pg_stat_replication r WHERE r.sync_state IN ('sync', 'quorum'));
BEGIN
	RETURN QUERY SELECT 'standby', there >= needed, format('%s of %s synchronous standbys are connected', there, needed),
		CASE WHEN there < needed THEN 'Commits are waiting for the standby. Start it, or run ALTER SYSTEM SET'
			' synchronous_standby_names = ''''; SELECT pg_reload_conf();' END
	WHERE named <> '' AND NOT pg_is_in_recovery();
END
$$;
COMMENT ON FUNCTION federated.check_standby() IS 'The check of federated.health() on synchronous standbys; no row where none is configured';

CREATE OR REPLACE FUNCTION federated.check_schema() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	home CONSTANT name := (SELECT n.nspname FROM pg_extension e JOIN pg_namespace n ON n.oid = e.extnamespace WHERE e.extname = 'federated');
	path CONSTANT text := (SELECT s.reset_val FROM pg_settings s WHERE s.name = 'search_path');
	found CONSTANT boolean := home = ANY (ARRAY(SELECT btrim(part, ' "') FROM regexp_split_to_table(path, ',') part));
BEGIN
	RETURN QUERY SELECT 'schema', found, format('the functions are in schema "%s", search_path is %s', home, path),
		CASE WHEN NOT found THEN format('ALTER DATABASE %I SET search_path = %s; then connect again.', current_database(), concat_ws(', ', nullif(path, ''), quote_ident(home))) END;
END
$$;
COMMENT ON FUNCTION federated.check_schema() IS 'The check of federated.health() on whether clients find the functions';

CREATE OR REPLACE FUNCTION federated.check_logins() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	foreign_ones CONSTANT bigint := (SELECT count(*) FROM federated.logins l JOIN pg_roles r ON r.rolname = l.role_name
									 WHERE l.system_identifier <> (federated.server_identity()).system_identifier AND l.name = federated.login_name(r.rolname));
BEGIN
	RETURN QUERY SELECT 'logins', foreign_ones = 0, format('%s roles were restored from another cluster and are matched by name only',
														   foreign_ones),
		CASE WHEN foreign_ones > 0 THEN 'If they are the same users here, run SELECT * FROM federated_confirm_logins(); missing roles are listed first.' END;
END
$$;
COMMENT ON FUNCTION federated.check_logins() IS 'The check of federated.health() on roles after a restore into another cluster';
