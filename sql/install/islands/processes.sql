-- Islands: which client serves each workload, and whether it is still there.
--
-- An Island may run one process for each workload, and update them one by one. Its heartbeat then names whichever
-- called last. A poll names its workload, so it shows which version would get that workload's tasks. A group polls in
-- read-only transactions, so its members are noted when they accept a workload, and kept by the group's heartbeats.
--
-- A process that also names its workload in its heartbeats is tracked: if it is silent, the Island is absent from that
-- workload. A heartbeat without a name stands for the whole Island.

-- The lock of the Island's heartbeat would let a long upload for one workload silence the others.
CREATE OR REPLACE FUNCTION federated.try_lock_process(island_id bigint, workload text) RETURNS boolean
LANGUAGE sql VOLATILE
RETURN pg_try_advisory_xact_lock(hashtextextended('federated.island_processes ' || workload, island_id));
COMMENT ON FUNCTION federated.try_lock_process(bigint, text) IS
	'Reserve an Island''s rows for a workload without waiting; false if another transaction has them';

CREATE OR REPLACE FUNCTION federated.note_process(me federated.islands, workload text, fed_version text,
												  tracks boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	program CONSTANT text := left(federated.claimed_program(), 100);
	is_member CONSTANT boolean := me.group_name IS NOT NULL;
	noted federated.island_processes;
	pause interval;
BEGIN
	-- A device is one process, and a fleet would fill the table.
	IF workload IS NULL OR is_member AND fed_version IS NULL AND program NOT LIKE '%fed%' THEN
		RETURN;
	END IF;
	SELECT * INTO noted FROM federated.island_processes p
	WHERE p.island_id = me.id AND p.workload = note_process.workload AND p.client = program;
	tracks := tracks OR noted.is_tracked IS TRUE;
	pause := CASE WHEN tracks THEN interval '1 second' ELSE federated.island_timeout() / 3 END;
	-- As with heartbeats, no call waits for another transaction of its Island.
	IF noted.last_seen BETWEEN clock_timestamp() - pause AND clock_timestamp()
		AND NOT noted.gone AND noted.is_tracked = tracks AND noted.fed_version IS NOT DISTINCT FROM fed_version
		OR NOT federated.try_lock_process(me.id, workload) THEN
		RETURN;
	END IF;
	-- The Island is being removed, or is gone since this call began.
	PERFORM FROM federated.islands i WHERE i.id = me.id FOR KEY SHARE SKIP LOCKED;
	IF NOT FOUND THEN
		RETURN;
	END IF;
	-- A member's earlier client would otherwise be kept by any other process of that version.
	DELETE FROM federated.island_processes p
	WHERE p.island_id = me.id AND p.workload = note_process.workload AND p.client <> program
	  AND (is_member OR p.last_seen < clock_timestamp() - federated.island_timeout());
	-- The caller chooses both names, so both are bounded.
	INSERT INTO federated.island_processes (island_id, workload, client, last_seen, is_tracked, fed_version)
	SELECT me.id, note_process.workload, program, clock_timestamp(), tracks, note_process.fed_version
	WHERE (workload = '' OR EXISTS (SELECT FROM federated.workloads w WHERE w.name = workload))
	  AND (SELECT count(*) FROM federated.island_processes p
		   WHERE p.island_id = me.id AND p.workload = note_process.workload AND p.client <> program) < 10
	ON CONFLICT ON CONSTRAINT island_processes_pkey
		DO UPDATE SET last_seen = excluded.last_seen, is_tracked = excluded.is_tracked, gone = false,
					  fed_version = excluded.fed_version;
	IF FOUND AND coalesce(noted.gone OR noted.fed_version IS DISTINCT FROM fed_version
						  OR noted.last_seen < clock_timestamp() - federated.island_timeout(), true) THEN
		PERFORM federated.wake_worker();
	END IF;
END
$$;
COMMENT ON FUNCTION federated.note_process(federated.islands, text, text, boolean) IS
	'Note that the calling program serves a workload of an Island, or with an empty name all of them';

CREATE OR REPLACE FUNCTION federated.keep_processes(island_ids bigint[], workload text, fed_version text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	program CONSTANT text := left(federated.claimed_program(), 100);
	since CONSTANT timestamptz := clock_timestamp() - federated.island_timeout() / 3;
	tracks CONSTANT boolean := workload IS NOT NULL;
BEGIN
	-- The silence of a client that this one may have replaced must not keep the Islands out.
	DELETE FROM federated.island_processes p
	WHERE p.ctid = ANY (ARRAY(
		SELECT o.ctid FROM federated.island_processes o
		WHERE o.island_id = ANY (island_ids) AND o.client <> program AND o.is_tracked
		  AND (o.workload = keep_processes.workload) IS NOT FALSE
		  AND o.last_seen < clock_timestamp() - federated.island_timeout() FOR UPDATE SKIP LOCKED));
	UPDATE federated.island_processes p
	SET last_seen = clock_timestamp(), is_tracked = tracks, gone = false, fed_version = keep_processes.fed_version
	WHERE p.ctid = ANY (ARRAY(
		SELECT o.ctid FROM federated.island_processes o
		WHERE o.island_id = ANY (island_ids) AND o.client = program
		  AND CASE WHEN tracks THEN o.workload = keep_processes.workload ELSE o.is_tracked OR o.last_seen < since END
		FOR NO KEY UPDATE SKIP LOCKED));
END
$$;
COMMENT ON FUNCTION federated.keep_processes(bigint[], text, text) IS
	'Note that the calling program still serves these Islands, for one workload or with NULL for all';

-- The row of a client that was replaced stays behind, so it counts only while no other client serves its workload.
-- This body is inlined, so a caller's condition on the Island reaches the index.
CREATE OR REPLACE FUNCTION federated.tracked_processes(workload_id bigint)
RETURNS TABLE (island_id bigint, last_seen timestamptz, gone boolean, stopped_at timestamptz)
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT p.island_id, p.last_seen, p.gone, p.stopped_at FROM federated.island_processes p
	WHERE p.is_tracked AND p.workload = (SELECT w.name FROM federated.workloads w WHERE w.id = workload_id)
	  AND NOT EXISTS (
		SELECT FROM federated.island_processes o
		WHERE o.island_id = p.island_id AND o.workload IN (p.workload, '')
		  AND (o.workload, o.client) <> (p.workload, p.client)
		  AND (o.last_seen >= p.last_seen
			   OR NOT o.gone AND o.last_seen >= statement_timestamp() - federated.island_timeout()) OFFSET 0);
END;
COMMENT ON FUNCTION federated.tracked_processes(bigint) IS
	'List the Islands whose presence in a workload is that of one process, with the last call of that process';

CREATE OR REPLACE FUNCTION federated.presence(workload_id bigint, island_id bigint, OUT last_seen timestamptz,
											  OUT gone boolean, OUT stopped_at timestamptz)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	SELECT CASE WHEN heard IS NOT NULL THEN least(heard, p.last_seen) END,
		   (h.gone AND h.last_seen = heard OR p.gone) IS TRUE,
		   CASE WHEN p.island_id IS NULL THEN h.stopped_at ELSE p.stopped_at END
	INTO last_seen, gone, stopped_at
	FROM federated.last_heard(presence.island_id) heard
	LEFT JOIN federated.heartbeats h ON h.island_id = presence.island_id
	LEFT JOIN federated.tracked_processes(presence.workload_id) p ON p.island_id = presence.island_id;
END
$$;
COMMENT ON FUNCTION federated.presence(bigint, bigint) IS
	'Return when an Island last called for a workload, whether it has stopped, and when it last announced a stop';

CREATE OR REPLACE FUNCTION federated.absent_processes(workload_id bigint, timeout interval) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN ARRAY(SELECT p.island_id FROM federated.tracked_processes(workload_id) p
				 WHERE p.gone OR p.last_seen < statement_timestamp() - timeout);
END
$$;
COMMENT ON FUNCTION federated.absent_processes(bigint, interval) IS
	'List the Islands whose process for a workload has stopped or is silent, even if they call for other workloads';

CREATE OR REPLACE FUNCTION @extschema@.federated_away(seconds integer, workload text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.identify_island();
	is_tracked boolean;
BEGIN
	UPDATE federated.island_processes p
	SET last_seen = clock_timestamp() + make_interval(secs => coalesce(seconds, 0)), gone = seconds IS NULL,
		stopped_at = CASE WHEN seconds IS NULL THEN clock_timestamp() END
	WHERE p.island_id = me.id AND p.workload = federated_away.workload AND p.is_tracked
	  AND p.client = left(federated.claimed_program(), 100);
	is_tracked := FOUND;
	-- A stop of the whole Island would cost its other processes their tasks.
	IF seconds IS NULL AND is_tracked AND EXISTS (
		SELECT FROM federated.island_processes p
		WHERE p.island_id = me.id AND p.workload <> federated_away.workload AND NOT p.gone
		  AND p.last_seen >= clock_timestamp() - federated.island_timeout()) THEN
		PERFORM federated.wake_worker();
	ELSE
		PERFORM @extschema@.federated_away(seconds);
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_away(integer, text) IS
	'The same, from a process that names this workload in its heartbeats. Other processes are not affected';
GRANT EXECUTE ON FUNCTION @extschema@.federated_away(integer, text) TO federated_island;
