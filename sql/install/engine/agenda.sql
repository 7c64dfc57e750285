-- The worker's agenda. It plans a session only when the stored due time no longer holds (src/worker/due_times.c).

CREATE OR REPLACE FUNCTION federated.stored_due_time(session_id uuid) RETURNS timestamptz
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_stored_due_time';
COMMENT ON FUNCTION federated.stored_due_time(uuid) IS
	'Return when the worker has to look at a session again, or NULL if it must plan the session now';

CREATE OR REPLACE FUNCTION federated.store_due_time(session_id uuid, due_at timestamptz, updates bigint) RETURNS void
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_store_due_time';
COMMENT ON FUNCTION federated.store_due_time(uuid, timestamptz, bigint) IS
	'Store when a session is due unless it receives this many updates first';

CREATE OR REPLACE FUNCTION federated.note_update(session_id uuid) RETURNS void
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_note_update';
COMMENT ON FUNCTION federated.note_update(uuid) IS
	'At commit, count an update of a session, and wake the worker if it is the last one that the session awaits';

CREATE OR REPLACE FUNCTION federated.awaited_updates(session_id uuid) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := (SELECT s.config FROM federated.sessions s WHERE s.id = session_id);
	round CONSTANT federated.rounds := federated.open_round_of(session_id);
BEGIN
	IF round.state IS DISTINCT FROM 'open' OR federated.uses_secagg(config) OR config ? 'trusted_island' THEN
		RETURN 1;
	END IF;
	RETURN (SELECT least(count(*) FILTER (WHERE t.state = 'assigned'), nullif(
				greatest((config -> 'min_updates')::bigint - count(*) FILTER (WHERE t.state = 'done'), 0), 0))
			FROM federated.tasks t WHERE t.round_id = round.id);
END
$$;
COMMENT ON FUNCTION federated.awaited_updates(uuid) IS
	'Return the fewest further updates that can make the next step of a session due earlier';

-- It is STABLE so that the plan and the awaited updates come from one snapshot.
CREATE OR REPLACE FUNCTION federated.plan_due_time(id uuid) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	planned record;
BEGIN
	SELECT coalesce(d.due_at, 'infinity') AS due_at, d.step INTO planned FROM federated.due d WHERE d.session_id = id;
	-- A queued session becomes due by a step of another one, which wakes nobody.
	IF planned.due_at > statement_timestamp() AND planned.step NOT IN ('dequeue', 'record_failure') THEN
		PERFORM federated.store_due_time(id, planned.due_at, federated.awaited_updates(id));
	END IF;
	RETURN planned.due_at;
END
$$;
COMMENT ON FUNCTION federated.plan_due_time(uuid) IS 'Work out and store when a session is due';

CREATE OR REPLACE FUNCTION federated.agenda() RETURNS TABLE (session_id uuid, due_at timestamptz)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	due_sessions uuid[];
	due_times timestamptz[];
	next_due timestamptz;
BEGIN
	FOR session_id, due_at IN
		WITH active AS (
			SELECT s.id, s.retry_after, s.queued_after FROM federated.sessions s WHERE s.status IN ('recruiting', 'training'))
		SELECT s.id, CASE WHEN s.retry_after > statement_timestamp() THEN s.retry_after END
		-- A validation can queue hundreds of parts. Each has nothing to do while the one before it is active.
		FROM active s WHERE s.queued_after IS NULL OR s.queued_after NOT IN (SELECT a.id FROM active a)
	LOOP
		due_at := coalesce(due_at, federated.stored_due_time(session_id));
		-- A separate statement, whose snapshot has every commit that stored_due_time() has counted.
		IF due_at IS NULL THEN
			SELECT federated.plan_due_time(session_id) INTO due_at;
		END IF;
		next_due := least(next_due, due_at);
		IF due_at <= statement_timestamp() THEN
			due_sessions := due_sessions || session_id;
			due_times := due_times || due_at;
		END IF;
	END LOOP;
	RETURN QUERY (SELECT * FROM unnest(due_sessions, due_times) ORDER BY 2) UNION ALL SELECT NULL, next_due;
END
$$;
COMMENT ON FUNCTION federated.agenda() IS
	'List the sessions that are due, and last a row without a session that has the earliest time of all';
