-- Health checks.

-- A large update has a table of its own, and each process that aggregates locks all of them, with their indexes.
CREATE OR REPLACE FUNCTION federated.locks_needed(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	members CONSTANT bigint := greatest((session.config -> 'min_participants')::bigint, (
		SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL));
	has_tables CONSTANT boolean := (
		SELECT federated.spread_table(v.vector_id) IS NULL
			AND (federated.slice_count(u.bytes) > 4 OR federated.is_buffered(session.config) AND NOT federated.is_small(u.bytes, v.vector_id))
		FROM federated.model_versions v
		CROSS JOIN LATERAL (SELECT federated.encoded_bytes(v.parameters, federated.session_encoding(session.config)) AS bytes) u
		WHERE v.id = session.current_version_id);
BEGIN
	RETURN CASE WHEN has_tables THEN federated.sample_size(session.config, members) * greatest(2, federated.aggregators()) ELSE 0 END;
END
$$;
COMMENT ON FUNCTION federated.locks_needed(federated.sessions) IS
	'Room in the lock table that a round of a session takes while it is aggregated; 0: next to none';

CREATE OR REPLACE FUNCTION federated.lock_holders() RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT sum(current_setting(name, true)::bigint)::bigint
	FROM unnest(ARRAY['max_connections', 'max_worker_processes', 'max_wal_senders', 'max_prepared_transactions',
					  CASE WHEN current_setting('autovacuum_worker_slots', true) IS NULL THEN 'autovacuum_max_workers'
						   ELSE 'autovacuum_worker_slots' END]) name
$$;
COMMENT ON FUNCTION federated.lock_holders() IS 'By what max_locks_per_transaction is multiplied to give the room in the lock table';

CREATE OR REPLACE FUNCTION federated.check_locks() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- the rest is for everybody else
	room CONSTANT bigint := current_setting('max_locks_per_transaction')::bigint * federated.lock_holders() * 9 / 10;
	needed bigint;
	needing uuid;
BEGIN
	SELECT federated.locks_needed(s), s.id INTO needed, needing FROM federated.sessions s
	WHERE s.status IN ('recruiting', 'training') ORDER BY 1 DESC, s.id LIMIT 1;
	RETURN QUERY SELECT 'locks', coalesce(needed <= room, true),
		format('a round needs up to %s locks at once; the lock table holds %s', coalesce(needed, 0), room),
		CASE WHEN needed > room THEN format('Set max_locks_per_transaction to %s or more and restart: session %s has a table for each update.',
			ceil(needed / 0.9 / federated.lock_holders()), needing) END;
END
$$;
COMMENT ON FUNCTION federated.check_locks() IS 'The check of federated.health() on max_locks_per_transaction';

-- What an interrupted REINDEX CONCURRENTLY leaves. One that still runs has them, too.
CREATE OR REPLACE FUNCTION federated.check_indexes() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	invalid CONSTANT text[] := ARRAY(
		SELECT i.indexrelid::regclass::text FROM pg_index i JOIN pg_class t ON t.oid = i.indrelid
		WHERE t.relnamespace = 'federated'::regnamespace AND NOT i.indisvalid
		  AND NOT EXISTS (SELECT FROM pg_stat_get_progress_info('CREATE INDEX') p WHERE p.relid = t.oid)
		ORDER BY 1);
BEGIN
	RETURN QUERY SELECT 'indexes', invalid = '{}', format('%s are invalid', cardinality(invalid)),
		CASE WHEN invalid <> '{}' THEN format('Index creation was interrupted. Run DROP INDEX %s;', array_to_string(invalid, ', ')) END;
END
$$;
COMMENT ON FUNCTION federated.check_indexes() IS 'The check of federated.health() on invalid indexes';

CREATE OR REPLACE FUNCTION federated.health() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	worker record;
	active bigint := (SELECT count(*) FROM federated.sessions s WHERE s.status IN ('recruiting', 'training'));
	waiting bigint := (SELECT count(*) FROM federated.retired_tables t WHERE t.retired_at < now() - interval '1 hour');
	erring bigint := (SELECT count(*) FROM federated.sessions s WHERE s.last_error IS NOT NULL AND s.status IN ('recruiting', 'training'));
	moved bigint := (SELECT count(*) FROM federated.sessions s WHERE s.status = 'paused' AND NOT federated.at_home(s));
	quota bigint := federated.setting('max_storage')::bigint;
BEGIN
	SELECT * INTO worker FROM federated.worker_status();

	RETURN QUERY SELECT 'preloaded', worker.preloaded,
		CASE WHEN worker.preloaded THEN 'federated is preloaded' ELSE 'federated is not preloaded, so no background'
			' worker runs sessions' END,
		CASE WHEN NOT worker.preloaded THEN 'Add federated to shared_preload_libraries and restart, or call federated.advance() from pg_cron.' END;
	RETURN QUERY SELECT 'launcher', worker.launcher_pid IS NOT NULL,
		CASE WHEN worker.launcher_pid IS NOT NULL THEN format('process %s', worker.launcher_pid) ELSE 'not running' END,
		CASE WHEN worker.preloaded AND worker.launcher_pid IS NULL
			 THEN 'It should start within seconds. If not, raise max_worker_processes and check the server log.' END;
	RETURN QUERY SELECT 'worker', coalesce(worker.state IN ('starting', 'idle', 'working'), false),
		format('state %s%s%s', coalesce(worker.state, 'absent'), ', process ' || worker.worker_pid, ': ' || worker.last_error),
		CASE worker.state
			WHEN 'no_slot' THEN 'Raise max_worker_processes and restart.'
			WHEN 'version_mismatch' THEN 'Install the newer library, restart the server, then run ALTER EXTENSION federated UPDATE in this database.'
			WHEN 'backoff' THEN 'It failed and will restart soon. The server log has the error.'
			WHEN 'absent' THEN CASE WHEN worker.preloaded
				THEN 'SELECT federated.launch_worker(); and see that federated.databases is empty or names this database.' END
		END;
	RETURN QUERY SELECT 'automatic', federated.setting('worker')::boolean,
		format('federated.worker is %s', federated.setting('worker')),
		CASE WHEN NOT federated.setting('worker')::boolean THEN 'Set federated.worker = on and reload, or call federated.advance().' END;
	RETURN QUERY SELECT 'sessions', erring = 0, format('%s active, %s with errors', active, erring),
		CASE WHEN erring > 0 THEN 'SELECT id, last_error FROM federated.session_list WHERE last_error IS NOT NULL;' END;
	RETURN QUERY SELECT 'cluster', moved = 0 AND NOT federated.restoring(),
		format('%s sessions are paused because they come from another cluster%s', moved,
			   CASE WHEN federated.restoring() THEN '; a dump is being restored' END),
		CASE WHEN federated.restoring()
			 THEN 'Sessions wait until the restore is complete. If it has finished, close the connections that restored'
			 	' the data, and set the sequence federated.events_id_seq to the highest id in federated.events.'
			 WHEN moved > 0 THEN 'If the other cluster no longer runs them, resume each with'
				' federated_resume_session(). To list them: SELECT id, name, reason FROM federated.session_list'
				' WHERE status = ''paused'';' END;
	RETURN QUERY SELECT 'storage', quota = 0 OR federated.storage_used() < quota * 1048576 * 0.9,
		format('%s MB of %s', federated.storage_used() / 1048576, CASE WHEN quota = 0 THEN 'any' ELSE quota || ' MB' END),
		CASE WHEN quota > 0 AND federated.storage_used() >= quota * 1048576 * 0.9
			 THEN 'Raise federated.max_storage, or keep fewer versions.' END;
	RETURN QUERY SELECT 'retired tables', waiting = 0, format('%s have been waiting for more than an hour to be dropped', waiting),
		CASE WHEN waiting > 0 THEN 'Unless the check "housekeeping" reports an error, a transaction is still reading'
			' them. Look for long-running transactions in pg_stat_activity.' END;
	RETURN QUERY SELECT * FROM federated.check_housekeeping();
	RETURN QUERY SELECT * FROM federated.check_migration();
	RETURN QUERY SELECT * FROM federated.check_schema();
	RETURN QUERY SELECT * FROM federated.check_logins();
	RETURN QUERY SELECT * FROM federated.check_writable();
	RETURN QUERY SELECT * FROM federated.check_stopped();
	RETURN QUERY SELECT * FROM federated.check_islands();
	RETURN QUERY SELECT * FROM federated.check_site_versions();
	RETURN QUERY SELECT * FROM federated.check_closed_workloads();
	RETURN QUERY SELECT * FROM federated.check_outage();
	RETURN QUERY SELECT * FROM federated.check_pacing();
	RETURN QUERY SELECT * FROM federated.check_room();
	RETURN QUERY SELECT * FROM federated.check_standby();
	RETURN QUERY SELECT * FROM federated.check_indexes();
	RETURN QUERY SELECT * FROM federated.check_locks();
	RETURN QUERY SELECT * FROM federated.check_nodes();
	RETURN QUERY SELECT * FROM federated.check_webhooks();
	RETURN QUERY SELECT 'wal', federated.setting('update_durability') = 'logged' OR NOT pg_is_in_recovery(),
		format('updates are %s, kernels use %s', federated.setting('update_durability'), federated.simd_level()), NULL::text;
	RETURN QUERY SELECT * FROM federated.check_first_session();
END
$$;
COMMENT ON FUNCTION federated.health() IS 'Run the coordinator''s health checks. Returns each problem with its remedy';
GRANT EXECUTE ON FUNCTION federated.health() TO federated_admin, federated_viewer;
