-- Islands: when each was last heard from.

CREATE OR REPLACE FUNCTION federated.last_heard(island_id bigint) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN greatest((SELECT h.last_seen FROM federated.heartbeats h WHERE h.island_id = last_heard.island_id),
					(SELECT max(s.last_seen) FROM federated.spare_heartbeats s WHERE s.island_id = last_heard.island_id));
END
$$;
COMMENT ON FUNCTION federated.last_heard(bigint) IS 'When an Island last called; NULL: never';

-- Silence may be the server's fault. This is not.
CREATE OR REPLACE FUNCTION federated.why_out(workload_id bigint, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT CASE WHEN i.suspended_at IS NOT NULL THEN 'suspended'
						WHEN (federated.presence(workload_id, i.id)).gone THEN 'its client has stopped' END
			FROM federated.effective_islands i WHERE i.id = why_out.island_id);
END
$$;
COMMENT ON FUNCTION federated.why_out(bigint, bigint) IS
	'Why an Island gets no tasks of a workload, however short its silence; NULL: it may get some';

CREATE OR REPLACE FUNCTION federated.calling_program() RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.one_line(federated.claimed_program(), 100);
END
$$;
COMMENT ON FUNCTION federated.calling_program() IS
	'Return the name and version of the caller''s program, made safe to print';

-- Many clients open a transaction with their first call and leave it open while they train. Heartbeats exclude each
-- other by an advisory lock, because a row lock would cost a WAL record in every poll. Other writers, such as a group
-- with thousands of members, lock only the row, and so leave their transaction ID in its xmax.
CREATE OR REPLACE FUNCTION federated.try_lock_heartbeat(island_id bigint, row_xmax xid) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF row_xmax <> '0' AND age(row_xmax) <= age(pg_snapshot_xmin(pg_current_snapshot())::xid) THEN
		PERFORM FROM federated.heartbeats h
		WHERE h.island_id = try_lock_heartbeat.island_id FOR NO KEY UPDATE SKIP LOCKED;
		IF NOT FOUND THEN
			RETURN false;
		END IF;
	END IF;
	RETURN pg_try_advisory_xact_lock(hashtextextended('federated.heartbeats', island_id));
END
$$;
COMMENT ON FUNCTION federated.try_lock_heartbeat(bigint, xid) IS
	'Reserve an Island''s row in heartbeats without waiting; false if another transaction has it';

CREATE OR REPLACE FUNCTION federated.note_heartbeat(island_id bigint, due timestamptz DEFAULT NULL) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	before record;
	heard timestamptz;
	program text;
	has_row boolean;
BEGIN
	SELECT h.last_seen, h.due_at, h.client, h.xmax INTO before
	FROM federated.heartbeats h WHERE h.island_id = note_heartbeat.island_id;
	heard := clock_timestamp();
	IF due IS NULL AND before.last_seen BETWEEN heard - interval '1 second' AND heard THEN
		RETURN false;
	END IF;
	program := left(federated.claimed_program(), 100);
	IF program IS DISTINCT FROM before.client THEN
		program := federated.calling_program();
	END IF;
	has_row := federated.try_lock_heartbeat(island_id, before.xmax);
	IF NOT has_row THEN
		before.last_seen := federated.last_heard(island_id);
		INSERT INTO federated.spare_heartbeats VALUES (island_id, pg_backend_pid(), heard)
		ON CONFLICT ON CONSTRAINT spare_heartbeats_pkey DO UPDATE SET last_seen = excluded.last_seen;
	ELSIF FOUND THEN
		UPDATE federated.heartbeats h SET last_seen = heard, client = program, gone = false,
			due_at = CASE WHEN due IS NULL THEN h.due_at ELSE greatest(due, heard) END
		WHERE h.island_id = note_heartbeat.island_id;
	ELSE
		INSERT INTO federated.heartbeats (island_id, last_seen, client, due_at)
		VALUES (island_id, heard, program, due) ON CONFLICT DO NOTHING;
	END IF;
	-- A session may be waiting for an Island that is new, back after a silence, or updated.
	IF greatest(before.last_seen, before.due_at, '-infinity') < heard - federated.island_timeout()
		OR before.client <> program THEN
		PERFORM federated.wake_worker();
	END IF;
	RETURN has_row;
END
$$;
COMMENT ON FUNCTION federated.note_heartbeat(bigint, timestamptz) IS
	'Note that an Island was heard from, at most once a second unless it gets a new time to return. Returns whether its'
	' row in heartbeats was written';

CREATE OR REPLACE FUNCTION federated.note_version(island_id bigint, fed_version text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	row_xmax xid;
BEGIN
	PERFORM federated.require_version(fed_version);
	SELECT h.xmax INTO row_xmax FROM federated.heartbeats h
	WHERE h.island_id = note_version.island_id AND h.fed_version IS DISTINCT FROM note_version.fed_version;
	-- If another transaction has the row, the next heartbeat stores the version.
	IF FOUND AND federated.try_lock_heartbeat(island_id, row_xmax) THEN
		UPDATE federated.heartbeats h SET fed_version = note_version.fed_version
		WHERE h.island_id = note_version.island_id;
		PERFORM federated.wake_worker();
	END IF;
END
$$;
COMMENT ON FUNCTION federated.note_version(bigint, text) IS
	'Store the version that an Island''s heartbeat states. NULL clears it, because the client may have been downgraded';

CREATE OR REPLACE FUNCTION federated.forget_spare_heartbeats(before timestamptz, after timestamptz) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	DELETE FROM federated.spare_heartbeats s
	WHERE (s.island_id, s.pid) IN (SELECT o.island_id, o.pid FROM federated.spare_heartbeats o
								   WHERE o.last_seen < before OR o.last_seen > after FOR UPDATE SKIP LOCKED)
$$;
COMMENT ON FUNCTION federated.forget_spare_heartbeats(timestamptz, timestamptz) IS
	'Housekeeping: those before and after these times that no open call holds';

CREATE OR REPLACE FUNCTION federated.island_timeout() RETURNS interval
LANGUAGE sql STABLE
RETURN make_interval(secs => federated.setting('island_timeout')::integer);
COMMENT ON FUNCTION federated.island_timeout() IS 'federated.island_timeout as an interval';

CREATE OR REPLACE FUNCTION @extschema@.federated_heartbeat(capabilities jsonb, workload text, fed_version text)
RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
BEGIN
	PERFORM federated.note_version(me.id, fed_version);
	IF capabilities IS NOT NULL AND capabilities <> federated.full_capabilities(me) THEN
		PERFORM federated.require_capabilities(capabilities);
		UPDATE federated.islands i SET capabilities = federated_heartbeat.capabilities, revision = i.revision + 1 WHERE i.id = me.id;
		PERFORM federated.log_change(me, federated.daily_chain(), 'island_changed',
			jsonb_build_object('host_id', me.host_id, 'capabilities', federated.without_labels(capabilities)));
		PERFORM federated.wake_worker();
	ELSE
		-- Losing one in a crash costs nothing: waiting for the disk would.
		PERFORM federated.make_lazy();
	END IF;
	PERFORM federated.note_process(me, workload, fed_version, tracks => true) WHERE workload <> '';
	RETURN json_build_object('host_id', me.host_id, 'time', clock_timestamp(),
							 'extension_version', (SELECT extversion FROM pg_extension WHERE extname = 'federated'),
							 'server', (SELECT format('%s/%s', c.system_identifier, c.database_oid) FROM federated.cluster_identity() c));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_heartbeat(jsonb, text, text) IS
	'The same, from a client that states its version of fed. workload may be NULL';
GRANT EXECUTE ON FUNCTION @extschema@.federated_heartbeat(jsonb, text, text) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_heartbeat(capabilities jsonb, workload text) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN @extschema@.federated_heartbeat(capabilities, workload, NULL); END $$;
COMMENT ON FUNCTION @extschema@.federated_heartbeat(jsonb, text) IS
	'The same, from a process that serves only the workload with this name. From then on, only calls that name the'
	' workload keep the Island in its sessions';
GRANT EXECUTE ON FUNCTION @extschema@.federated_heartbeat(jsonb, text) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_heartbeat(capabilities jsonb DEFAULT NULL) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN @extschema@.federated_heartbeat(capabilities, NULL, NULL); END $$;
COMMENT ON FUNCTION @extschema@.federated_heartbeat(jsonb) IS
	'Send a heartbeat, optionally with the calling Island''s capabilities. Returns host_id, time, extension_version, and'
	' server, which identifies the cluster and database';
GRANT EXECUTE ON FUNCTION @extschema@.federated_heartbeat(jsonb) TO federated_island;

-- Until then it counts as heard from, or, if it does not know, as long silent. Its next call changes that.
CREATE OR REPLACE FUNCTION @extschema@.federated_away(seconds integer DEFAULT NULL) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
BEGIN
	IF seconds NOT BETWEEN 1 AND 604800 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "seconds" is out of range',
			DETAIL = format('The value must be between 1 and 604800 (one week), or NULL, but is %s.', seconds);
	END IF;
	INSERT INTO federated.heartbeats (island_id, last_seen, gone, stopped_at)
	VALUES (me.id, clock_timestamp() + make_interval(secs => coalesce(seconds, -86400)), seconds IS NULL, CASE WHEN seconds IS NULL THEN clock_timestamp() END)
	ON CONFLICT ON CONSTRAINT heartbeats_pkey DO UPDATE SET last_seen = excluded.last_seen, gone = excluded.gone, stopped_at = excluded.stopped_at,
		due_at = NULL;
	DELETE FROM federated.spare_heartbeats s WHERE s.island_id = me.id AND s.pid IN
		(SELECT o.pid FROM federated.spare_heartbeats o WHERE o.island_id = me.id FOR UPDATE SKIP LOCKED);
	PERFORM federated.wake_worker();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_away(integer) IS
	'Announce that the calling Island will be offline for this number of seconds, during which it is not dropped. With'
	' NULL, it gets no tasks until it connects again';
GRANT EXECUTE ON FUNCTION @extschema@.federated_away(integer) TO federated_island;
