-- Presence: which Islands are online, as sets.
--
-- Each query reads one table, and passes an array of ids to the next. Joins would depend on statistics, which are wrong
-- just when it matters: for a session that has just invited its fleet, or a fleet that has just gone to sleep.
-- docs/dev/queries.md explains the planner settings.

CREATE OR REPLACE FUNCTION federated.fleet_size() RETURNS integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A heartbeat takes about 150 bytes of the table, and looking it up costs as much as scanning four.
	RETURN greatest(1000, pg_relation_size('federated.heartbeats') / 150 / 4);
END
$$;
COMMENT ON FUNCTION federated.fleet_size() IS
	'Return the number of Islands from which one scan of all heartbeats is cheaper than looking each one up';

-- A body in standard SQL is bound when it is created, so it needs no search_path, and the planner can inline it.
CREATE OR REPLACE FUNCTION federated.is_online(last_seen timestamptz, due_at timestamptz, since timestamptz,
											   due_from timestamptz, due_by timestamptz) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN due_at > last_seen THEN due_at BETWEEN due_from AND due_by ELSE last_seen >= since END;
COMMENT ON FUNCTION federated.is_online(timestamptz, timestamptz, timestamptz, timestamptz, timestamptz) IS
	'Test whether a heartbeat is recent or, for a device that was told when to return, whether that time is in range';

CREATE OR REPLACE FUNCTION federated.online_fleet(since timestamptz, due_from timestamptz, due_by timestamptz)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = on
AS $$
BEGIN
	RETURN ARRAY(SELECT h.island_id FROM federated.heartbeats h
				 WHERE federated.is_online(h.last_seen, h.due_at, since, due_from, due_by) AND NOT h.gone);
END
$$;
COMMENT ON FUNCTION federated.online_fleet(timestamptz, timestamptz, timestamptz) IS
	'List all Islands that are online by their heartbeat';

CREATE OR REPLACE FUNCTION federated.unsuspended_islands(among bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_bitmapscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	suspended bigint[] := ARRAY(
		SELECT m.id FROM federated.islands i,
			LATERAL (SELECT i.id UNION ALL SELECT a.id FROM federated.islands a WHERE a.group_name = i.host_id OFFSET 0) m
		WHERE i.suspended_at IS NOT NULL LIMIT cardinality(among));
BEGIN
	-- Usually few are suspended. If a whole fleet is, it is cheaper to look up the given Islands.
	IF cardinality(suspended) = cardinality(among) THEN
		suspended := ARRAY(SELECT id FROM unnest(among) id WHERE federated.why_out(NULL, id) = 'suspended');
	END IF;
	RETURN federated.ids_except(among, suspended);
END
$$;
COMMENT ON FUNCTION federated.unsuspended_islands(bigint[]) IS
	'List those of some Islands that are not suspended, by themselves or with their group';

CREATE OR REPLACE FUNCTION federated.online_islands(workload_id bigint, among bigint[], timeout interval,
													due_within interval)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	since CONSTANT timestamptz := statement_timestamp() - timeout;
	-- A device that returns before the draw commits finds no task, and the round would wait for its next turn.
	due_from CONSTANT timestamptz := statement_timestamp() + coalesce(due_within / 5, -timeout);
	due_by CONSTANT timestamptz := coalesce(statement_timestamp() + due_within, 'infinity');
	online bigint[];
	spare bigint[];
	any_suspended boolean;
	absent CONSTANT bigint[] := federated.absent_processes(workload_id, timeout);
BEGIN
	SELECT CASE WHEN among IS NULL THEN federated.online_fleet(since, due_from, due_by) ELSE ARRAY(
				SELECT h.island_id FROM federated.heartbeats h WHERE h.island_id = ANY (among)
				   AND federated.is_online(h.last_seen, h.due_at, since, due_from, due_by) AND NOT h.gone) END,
		   ARRAY(SELECT s.island_id FROM federated.spare_heartbeats s
				 WHERE s.last_seen >= since AND (s.island_id = ANY (among)) IS NOT FALSE),
		   EXISTS (SELECT FROM federated.islands i WHERE i.suspended_at IS NOT NULL)
	INTO online, spare, any_suspended;
	IF spare <> '{}' OR any_suspended THEN
		online := federated.unsuspended_islands(online || spare);
	END IF;
	RETURN CASE WHEN absent = '{}' THEN online ELSE federated.ids_except(online, absent) END;
END
$$;
COMMENT ON FUNCTION federated.online_islands(bigint, bigint[], interval, interval) IS
	'List those of some Islands (NULL: of all) that are not suspended and called for a workload within the timeout.'
	' A paced device counts until its time has passed, or with due_within only if it returns that soon';

CREATE OR REPLACE FUNCTION federated.outsiders(session_id uuid, among bigint[], with_leavers boolean) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
BEGIN
	-- For most of a fleet, reading all participants is cheaper than looking each one up.
	IF cardinality(among) >= federated.fleet_size() THEN
		RETURN federated.ids_except(among, ARRAY(
			SELECT p.island_id FROM federated.participants p
			WHERE p.session_id = outsiders.session_id AND (p.left_at IS NULL OR NOT with_leavers)));
	END IF;
	RETURN ARRAY(SELECT id FROM unnest(among) id WHERE NOT EXISTS (
		SELECT FROM federated.participants p
		WHERE p.session_id = outsiders.session_id AND p.island_id = id AND (p.left_at IS NULL OR NOT with_leavers)
		OFFSET 0) ORDER BY id);
END
$$;
COMMENT ON FUNCTION federated.outsiders(uuid, bigint[], boolean) IS
	'List those of some Islands that a session has not invited, and optionally those that have left it';

CREATE OR REPLACE FUNCTION federated.present_islands(session federated.sessions, due_within interval DEFAULT NULL)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	timeout CONSTANT interval := federated.heartbeat_timeout(session);
	intermittent CONSTANT boolean := federated.is_intermittent(session.config);
	fleet_size CONSTANT integer := CASE WHEN intermittent THEN federated.fleet_size() END;
	members bigint[] := ARRAY(SELECT p.island_id FROM federated.participants p
							  WHERE p.session_id = session.id AND p.left_at IS NULL LIMIT fleet_size);
	present bigint[];
BEGIN
	IF cardinality(members) = fleet_size THEN
		present := federated.online_islands(session.workload_id, NULL, timeout, due_within);
		present := federated.ids_except(present, federated.outsiders(session.id, present, true));
	ELSE
		present := federated.online_islands(session.workload_id, members, timeout, due_within);
	END IF;
	IF session.silence_from < statement_timestamp() - timeout THEN
		RETURN present;
	ELSIF intermittent THEN
		members := federated.task_holders(session.id);
	END IF;
	-- Shortly after downtime, a silent Island may still count as alive.
	RETURN present || ARRAY(SELECT id FROM unnest(federated.ids_except(members, present)) id
							WHERE federated.is_alive(session, id));
END
$$;
COMMENT ON FUNCTION federated.present_islands(federated.sessions, interval) IS
	'List the participants for which is_alive() holds; with due_within, without paced devices that return later';

CREATE OR REPLACE FUNCTION federated.task_holders(session_id uuid) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
BEGIN
	-- A round that opens takes over or ends the tasks of the one before it.
	RETURN ARRAY(
		SELECT t.island_id
		FROM (SELECT a.id FROM federated.rounds a WHERE a.session_id = task_holders.session_id
				 AND a.round_no = (SELECT s.current_round FROM federated.sessions s WHERE s.id = task_holders.session_id)) r,
			LATERAL (SELECT a.island_id, a.state FROM federated.tasks a WHERE a.round_id = r.id OFFSET 0) t
		WHERE t.state = 'assigned');
END
$$;
COMMENT ON FUNCTION federated.task_holders(uuid) IS
	'List the Islands that owe a session an update, also between two buffered rounds';

CREATE OR REPLACE FUNCTION federated.consenting_islands(workload_id bigint, among bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
BEGIN
	RETURN ARRAY(SELECT c.island_id FROM (SELECT a.island_id, a.workload_id FROM federated.consents a
										  WHERE a.island_id = ANY (among) OFFSET 0) c
				 WHERE c.workload_id = consenting_islands.workload_id);
END
$$;
COMMENT ON FUNCTION federated.consenting_islands(bigint, bigint[]) IS
	'List those of some Islands that accept a workload';

CREATE OR REPLACE FUNCTION federated.ready_participants(session federated.sessions) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	present bigint[] := federated.without_declining(session, federated.present_islands(session));
BEGIN
	-- An Island without a key may have been invited before the first one with a key joined.
	IF NOT session.config ? 'secagg_mode' AND federated.requires_identity(session) THEN
		present := ARRAY(SELECT id FROM unnest(present) id WHERE federated.has_identity(id));
	END IF;
	-- An Island may have changed its conditions since it was invited.
	RETURN ARRAY(SELECT c.island_id FROM (SELECT a.island_id, a.workload_id, a.conditions, a AS consent
										  FROM federated.consents a WHERE a.island_id = ANY (present) OFFSET 0) c
				 WHERE CASE WHEN c.workload_id <> session.workload_id THEN false WHEN c.conditions IS NULL THEN true
							ELSE federated.unmet_stated_condition(session, c.consent) IS NULL END);
END
$$;
COMMENT ON FUNCTION federated.ready_participants(federated.sessions) IS
	'List the invited Islands that are online and ready, and still accept the workload and the session';

CREATE OR REPLACE FUNCTION federated.newcomers(session federated.sessions) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	fleet_size CONSTANT integer := federated.fleet_size();
	ids bigint[] := ARRAY(SELECT c.island_id FROM federated.consents c
						  WHERE c.workload_id = session.workload_id LIMIT fleet_size);
BEGIN
	ids := federated.online_islands(session.workload_id, CASE WHEN cardinality(ids) < fleet_size THEN ids END,
									federated.island_timeout(), federated.drawing_window(session));
	RETURN federated.consenting_islands(session.workload_id, federated.outsiders(session.id, ids, false));
END
$$;
COMMENT ON FUNCTION federated.newcomers(federated.sessions) IS
	'List the online Islands that accept a session''s workload and have not been invited';

CREATE OR REPLACE FUNCTION federated.ids_except(ids bigint[], others bigint[]) RETURNS bigint[]
LANGUAGE c IMMUTABLE STRICT AS 'MODULE_PATHNAME', 'federated_ids_except';
COMMENT ON FUNCTION federated.ids_except(bigint[], bigint[]) IS
	'Return the ids that are not among the others, sorted and without repeats';

CREATE OR REPLACE FUNCTION federated.is_alive(session federated.sessions, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.last_sign(session, island_id) >= statement_timestamp() - federated.heartbeat_timeout(session)
	   AND federated.why_out(session.workload_id, island_id) IS NULL;
END
$$;
COMMENT ON FUNCTION federated.is_alive(federated.sessions, bigint) IS
	'Whether an Island was heard from within the session''s heartbeat_timeout, has not stopped and is not suspended';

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
