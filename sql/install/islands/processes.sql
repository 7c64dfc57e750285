-- Islands: which client serves each workload.
--
-- An Island may run one process for each workload, and update them one by one. Its heartbeat then names whichever
-- called last. A poll names its workload, so it shows which version would get that workload's tasks. A group polls in
-- read-only transactions, so its members are noted when they accept a workload, and kept by the group's heartbeats.

CREATE OR REPLACE FUNCTION federated.note_process(me federated.islands, workload text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	program CONSTANT text := left(federated.claimed_program(), 100);
	is_member CONSTANT boolean := me.group_name IS NOT NULL;
	noted_at timestamptz;
BEGIN
	-- A device is one process, and a fleet would fill the table.
	IF workload IS NULL OR is_member AND program NOT LIKE '%fed%' THEN
		RETURN;
	END IF;
	SELECT p.last_seen INTO noted_at FROM federated.island_processes p
	WHERE p.island_id = me.id AND p.workload = note_process.workload AND p.client = program;
	-- As with heartbeats, no call waits for another transaction of its Island.
	IF noted_at BETWEEN clock_timestamp() - federated.island_timeout() / 3 AND clock_timestamp()
		OR NOT pg_try_advisory_xact_lock(hashtextextended('federated.heartbeats', me.id)) THEN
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
	INSERT INTO federated.island_processes
	SELECT me.id, note_process.workload, program, clock_timestamp()
	WHERE (workload = '' OR EXISTS (SELECT FROM federated.workloads w WHERE w.name = workload))
	  AND (SELECT count(*) FROM federated.island_processes p
		   WHERE p.island_id = me.id AND p.workload = note_process.workload AND p.client <> program) < 10
	ON CONFLICT ON CONSTRAINT island_processes_pkey DO UPDATE SET last_seen = excluded.last_seen;
	IF FOUND AND coalesce(noted_at < clock_timestamp() - federated.island_timeout(), true) THEN
		PERFORM federated.wake_worker();
	END IF;
END
$$;
COMMENT ON FUNCTION federated.note_process(federated.islands, text) IS
	'Note that the calling program serves a workload of an Island, or with an empty name all of them';

CREATE OR REPLACE FUNCTION federated.keep_processes(island_ids bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	program CONSTANT text := left(federated.claimed_program(), 100);
	since CONSTANT timestamptz := clock_timestamp() - federated.island_timeout() / 3;
BEGIN
	UPDATE federated.island_processes p SET last_seen = clock_timestamp()
	WHERE p.ctid = ANY (ARRAY(SELECT o.ctid FROM federated.island_processes o
							  WHERE o.island_id = ANY (island_ids) AND o.client = program AND o.last_seen < since
							  FOR NO KEY UPDATE SKIP LOCKED));
END
$$;
COMMENT ON FUNCTION federated.keep_processes(bigint[]) IS 'Note that the calling program still serves these Islands';

CREATE OR REPLACE FUNCTION federated.serving_client(heartbeat federated.heartbeats, workload text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN coalesce((SELECT p.client FROM federated.island_processes p
					 WHERE p.island_id = heartbeat.island_id AND p.workload IN (serving_client.workload, '')
					   AND p.last_seen >= statement_timestamp() - federated.island_timeout()
					 ORDER BY federated.version_parts(federated.fed_version(p.client)) DESC NULLS LAST, p.client
					 LIMIT 1), heartbeat.client);
END
$$;
COMMENT ON FUNCTION federated.serving_client(federated.heartbeats, text) IS
	'Return the newest client that serves a workload of an Island; if none is known, the one that called last';
