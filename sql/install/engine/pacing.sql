-- Pacing: telling devices when to return, so that polling stays bounded as a fleet grows.
--
-- Until heartbeats.due_at a device counts as heard from, but a round draws it only shortly before that time. The draw
-- is no secret sample, and intermittent sessions refuse dp_sampling, so privacy accounting gains nothing from it.

CREATE OR REPLACE FUNCTION federated.next_poll_slot(workload_id bigint, take boolean) RETURNS timestamptz
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_next_poll_slot';
COMMENT ON FUNCTION federated.next_poll_slot(bigint, boolean) IS
	'Return, and optionally take, the next free time for a poll within a workload''s share of federated.poll_rate';

-- Devices pause for 20 seconds by default, so a shorter queue is only a burst.
CREATE OR REPLACE FUNCTION federated.is_paced(workload_id bigint) RETURNS boolean
LANGUAGE sql VOLATILE
RETURN federated.next_poll_slot(workload_id, false) > clock_timestamp() + interval '20 seconds';
COMMENT ON FUNCTION federated.is_paced(bigint) IS 'Test whether a workload''s devices poll faster than its share allows';

CREATE OR REPLACE FUNCTION federated.could_call(session federated.sessions, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	is_recruiting CONSTANT boolean := session.status = 'recruiting';
	stays boolean;
BEGIN
	SELECT p.left_at IS NULL INTO stays FROM federated.participants p
	WHERE p.session_id = session.id AND p.island_id = could_call.island_id;
	IF FOUND THEN
		RETURN stays;
	END IF;
	-- Places are not counted during recruiting, which ends when they are taken.
	RETURN (is_recruiting OR (session.config -> 'allow_join')::boolean)
		AND EXISTS (SELECT FROM federated.consents c
					WHERE c.island_id = could_call.island_id AND c.workload_id = session.workload_id
					  AND c.unmet IS NULL)
		AND federated.accepts_island(session, island_id) AND (is_recruiting OR federated.places_left(session) > 0);
END
$$;
COMMENT ON FUNCTION federated.could_call(federated.sessions, bigint) IS
	'Test whether an Island takes part in a session, or could be invited to it';

CREATE OR REPLACE FUNCTION federated.could_fill(session federated.sessions, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	round CONSTANT federated.rounds := federated.open_round_of(session.id);
BEGIN
	IF federated.lacking_islands(session, round) = 0 OR EXISTS (
		SELECT FROM federated.tasks t
		WHERE t.round_id = round.id AND t.island_id = could_fill.island_id AND t.state IN ('done', 'declined')) THEN
		RETURN false;
	END IF;
	RETURN federated.could_call(session, island_id);
END
$$;
COMMENT ON FUNCTION federated.could_fill(federated.sessions, bigint) IS
	'Test whether the open round of an intermittent session lacks Islands, and could call this one';

CREATE OR REPLACE FUNCTION federated.is_needed(island_id bigint, workload_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN EXISTS (
		SELECT FROM federated.sessions s
		WHERE s.status IN ('recruiting', 'training') AND s.workload_id = is_needed.workload_id
		  AND s.queued_after IS NULL
		  AND CASE WHEN federated.is_intermittent(s.config) THEN federated.could_fill(s, island_id)
				   ELSE federated.could_call(s, island_id) END);
END
$$;
COMMENT ON FUNCTION federated.is_needed(bigint, bigint) IS
	'Test whether a session of a workload could need this Island in every round, or a round lacks it';

CREATE OR REPLACE FUNCTION federated.return_time(island_id bigint, workload text, given timestamptz) RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	is_early CONSTANT boolean := coalesce(given > clock_timestamp() + interval '1 second', false);
	workload_id bigint;
	queue bigint;
BEGIN
	SELECT w.id, (SELECT w.id FROM federated.consents c WHERE c.island_id = return_time.island_id AND c.workload_id = w.id)
	INTO workload_id, queue FROM federated.workloads w WHERE w.name = workload;
	-- Only Islands that accept a workload use up its share. All others have one queue.
	queue := coalesce(queue, 0);
	IF NOT is_early AND NOT federated.is_paced(queue) THEN
		PERFORM federated.next_poll_slot(queue, true);
		RETURN NULL;
	ELSIF federated.is_needed(island_id, workload_id) THEN
		RETURN NULL;
	END IF;
	-- A device that comes early keeps its time, so that it cannot lengthen the queue.
	RETURN CASE WHEN is_early THEN given ELSE federated.next_poll_slot(queue, true) END;
END
$$;
COMMENT ON FUNCTION federated.return_time(bigint, text, timestamptz) IS
	'Decide when an idle device is to return: NULL if its fleet is within its share, or if a session needs the device';

CREATE OR REPLACE FUNCTION federated.pace(island_id bigint, workload text, has_task boolean) RETURNS timestamptz
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	given CONSTANT timestamptz := (SELECT h.due_at FROM federated.heartbeats h WHERE h.island_id = pace.island_id);
	due CONSTANT timestamptz := CASE WHEN NOT has_task THEN federated.return_time(island_id, workload, given) END;
	-- A device that is not sent away is back, so its earlier time no longer holds.
	changed CONSTANT timestamptz := CASE WHEN due IS NULL AND given > clock_timestamp() THEN clock_timestamp()
										 ELSE nullif(due, given) END;
	is_stored CONSTANT boolean := federated.note_heartbeat(island_id, changed);
BEGIN
	-- A time that is not stored would not protect the device from being dropped.
	RETURN CASE WHEN is_stored OR changed IS NULL THEN due END;
END
$$;
COMMENT ON FUNCTION federated.pace(bigint, text, boolean) IS
	'Store a device''s heartbeat and its time to return in one write, and return that time if it gets one';

CREATE OR REPLACE FUNCTION @extschema@.federated_check_in(workload text) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.identify_island();
	task json;
BEGIN
	PERFORM federated.require_argument('workload', workload);
	task := federated.next_task(me, NULL, workload, NULL);
	RETURN json_build_object('task', task, 'return_in',
		round(extract(epoch FROM federated.pace(me.id, workload, task IS NOT NULL) - clock_timestamp()), 3));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_check_in(text) IS
	'Return {"task", "return_in"}: the oldest open task, or without one the seconds after which the device must call'
	' again. Both are null while the workload''s polls stay within its share of federated.poll_rate';
GRANT EXECUTE ON FUNCTION @extschema@.federated_check_in(text)
	TO federated_island;
