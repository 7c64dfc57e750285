-- Pacing: telling devices when to return, so that polling stays bounded as a fleet grows.
--
-- Until heartbeats.due_at a device counts as heard from, but a round draws it only shortly before that time. The draw
-- is no secret sample, and intermittent sessions refuse dp_sampling, so privacy accounting gains nothing from it.

CREATE OR REPLACE FUNCTION federated.next_poll_slot() RETURNS timestamptz
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_next_poll_slot';
COMMENT ON FUNCTION federated.next_poll_slot() IS 'Take the next free time for a poll, at federated.poll_rate';

CREATE OR REPLACE FUNCTION federated.drawing_window(session federated.sessions) RETURNS interval
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN session.status = 'training' AND federated.is_intermittent(session.config)
				THEN least(interval '20 seconds', federated.round_timeout(session) / 2) END;
END
$$;
COMMENT ON FUNCTION federated.drawing_window(federated.sessions) IS
	'Return how soon a paced device must be due to be drawn, or NULL if the session waits for any';

CREATE OR REPLACE FUNCTION federated.pace(island_id bigint, workload text) RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	due timestamptz;
BEGIN
	SELECT h.due_at INTO due FROM federated.heartbeats h
	WHERE h.island_id = pace.island_id AND NOT EXISTS (
		SELECT FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
		WHERE s.status IN ('recruiting', 'training') AND w.name = workload AND NOT s.config ? 'intermittent')
	FOR NO KEY UPDATE SKIP LOCKED;
	IF NOT FOUND THEN
		RETURN NULL;
	ELSIF due > clock_timestamp() + interval '1 second' THEN
		-- A device that comes early keeps its time, so that it cannot lengthen the queue.
		RETURN due;
	END IF;
	due := federated.next_poll_slot();
	-- Devices pause this long by default, so a shorter queue is only a burst.
	IF due <= clock_timestamp() + interval '20 seconds' THEN
		RETURN NULL;
	END IF;
	UPDATE federated.heartbeats h SET due_at = due WHERE h.island_id = pace.island_id;
	RETURN due;
END
$$;
COMMENT ON FUNCTION federated.pace(bigint, text) IS
	'Give an idle device a time to return, unless few devices poll or a session needs it in every round';

CREATE OR REPLACE FUNCTION @extschema@.federated_check_in(workload text) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.require_island();
	task json;
BEGIN
	PERFORM federated.require_argument('workload', workload);
	task := federated.next_task(me, NULL, workload);
	RETURN json_build_object('task', task, 'return_in', CASE WHEN task IS NULL THEN
		round(extract(epoch FROM federated.pace(me.id, workload) - clock_timestamp()), 3) END);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_check_in(text) IS
	'Return {"task", "return_in"}: the oldest open task, or without one the seconds after which the device must call'
	' again. Both are null while polls stay below federated.poll_rate';
GRANT EXECUTE ON FUNCTION @extschema@.federated_check_in(text)
	TO federated_island;
