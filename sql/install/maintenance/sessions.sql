-- Deleting sessions that have ended, by hand and by age.
--
-- Versions stay: they are models of the workload. So do sessions that the books need; their events can be purged.

CREATE OR REPLACE FUNCTION federated.require_deletable_session(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	kept CONSTANT text := (SELECT k.reason FROM federated.kept_sessions k WHERE k.session_id = session.id LIMIT 1);
	unsent CONSTANT bigint := (SELECT count(*) FROM federated.unsent_events u WHERE u.session_id = session.id);
BEGIN
	IF session.finished_at IS NULL THEN
		PERFORM federated.refuse_status(session.id, 'deleted');
	ELSIF kept IS NOT NULL OR unsent > 0 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_in_use',
			MESSAGE = format('session %s cannot be deleted', session.id),
			DETAIL = coalesce(kept, format('%s of its events have not been delivered to webhooks yet.', unsent)),
			HINT = CASE WHEN EXISTS (SELECT FROM federated.sessions s WHERE s.finished_at IS NULL
									 AND federated.validation_key(s) = federated.validation_key(session))
							THEN 'Wait for the validation to end, or cancel its running session.'
						WHEN EXISTS (SELECT FROM federated.continuations(session) s WHERE s.finished_at IS NULL)
							THEN 'Wait for the session that continues it to end, or cancel that session.'
						WHEN kept IS NOT NULL
							THEN 'Use federated_purge_events() to delete the events of sessions that have ended.'
						ELSE 'Try again later, or end the subscriptions with federated_unsubscribe().' END;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_deletable_session(federated.sessions) IS
	'Refuse (55000, 55006) to delete a session that runs or that something needs';

-- Rounds are locked first, in the order of docs/dev/locks.md: a late call of an Island may hold one and want what is in it.
CREATE OR REPLACE FUNCTION federated.delete_session(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rounds CONSTANT bigint[] := ARRAY(SELECT r.id FROM federated.rounds r WHERE r.session_id = session.id ORDER BY r.id FOR UPDATE);
	head CONSTANT federated.event_chains := federated.append_queued(federated.lock_chain(session.id));
	updates bigint;
	gone jsonb;
BEGIN
	-- Asked when the last events are in the chain: until then webhooks do not know of them.
	PERFORM federated.require_deletable_session(session);
	PERFORM federated.at_deletion(session.id);
	DELETE FROM federated.updates u WHERE u.round_id = ANY (rounds);
	GET DIAGNOSTICS updates = ROW_COUNT;
	DELETE FROM federated.tasks t WHERE t.round_id = ANY (rounds);
	DELETE FROM federated.rejections j WHERE j.session_id = session.id;
	DELETE FROM federated.participants p WHERE p.session_id = session.id;
	DELETE FROM federated.rounds r WHERE r.session_id = session.id;
	gone := jsonb_build_object('session_id', session.id, 'name', session.name, 'rounds', cardinality(rounds), 'updates', updates);
	-- Logged while webhooks can still find the workload.
	gone := gone || jsonb_build_object('events', federated.purge_chain(head, 'session_deleted',
		gone - 'session_id' || jsonb_build_object('workload_id', session.workload_id, 'status', session.status)));
	DELETE FROM federated.sessions s WHERE s.id = session.id;
	RETURN gone;
END
$$;
COMMENT ON FUNCTION federated.delete_session(federated.sessions) IS
	'Delete a session that the caller has locked, unless something needs it; returns what has gone';

CREATE OR REPLACE FUNCTION @extschema@.federated_delete_session(id uuid) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions := federated.require_session_owner(id, 'delete');
BEGIN
	-- Asked before the locks as well: nobody waits for a session that stays.
	PERFORM federated.require_deletable_session(session);
	PERFORM FROM federated.sessions s WHERE s.id = session.id FOR UPDATE;
	RETURN federated.delete_session(federated.get_session(session.id));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_delete_session(uuid) IS
	'Delete a session that has ended, with its rounds, updates and events, and return how many were deleted. Its versions'
	' are kept. Sessions that privacy accounting or the ledger depends on cannot be deleted';
GRANT EXECUTE ON FUNCTION @extschema@.federated_delete_session(uuid) TO federated_creator;

-- Events

-- Only the event of the last purge is left of a chain that was purged.
CREATE OR REPLACE FUNCTION federated.purgeable_sessions(older_than interval) RETURNS SETOF uuid
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT c.chain FROM federated.event_chains c LEFT JOIN federated.sessions s ON s.id = c.chain
	WHERE (c.purged_position = 0 OR c.position > c.purged_position + 1)
	  AND CASE WHEN s.id IS NULL THEN federated.is_daily_chain(c.chain) ELSE s.finished_at < statement_timestamp() - older_than END
	  AND statement_timestamp() - older_than > (SELECT e.at FROM federated.events e WHERE e.session_id = c.chain ORDER BY e.id DESC LIMIT 1)
	  AND NOT EXISTS (SELECT FROM federated.unsent_events u WHERE u.session_id = c.chain)
	ORDER BY s.finished_at, c.chain;
END
$$;
COMMENT ON FUNCTION federated.purgeable_sessions(interval) IS
	'Sessions that ended so long ago, and daily chains, with events that can be purged, all of them as old; of NULL none';

CREATE OR REPLACE FUNCTION federated.purge_session(session_id uuid) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	head federated.event_chains;
BEGIN
	-- Whoever has the session deletes it or purges it as well; whoever has its chain has something to say.
	IF federated.is_daily_chain(session_id) THEN
		PERFORM FROM federated.event_chains c WHERE c.chain = session_id FOR NO KEY UPDATE SKIP LOCKED;
	ELSE
		PERFORM FROM federated.sessions s JOIN federated.event_chains c ON c.chain = s.id
		WHERE s.id = purge_session.session_id FOR NO KEY UPDATE SKIP LOCKED;
	END IF;
	IF NOT FOUND THEN
		RETURN 0;
	END IF;
	head := federated.append_queued(federated.lock_chain(session_id));
	IF head.purged_position > 0 AND head.position = head.purged_position + 1
		OR EXISTS (SELECT FROM federated.unsent_events u WHERE u.session_id = purge_session.session_id) THEN
		RETURN 0;
	END IF;
	RETURN federated.purge_chain(head, 'events_purged');
END
$$;
COMMENT ON FUNCTION federated.purge_session(uuid) IS
	'Purge the events of a session; returns how many there were, 0 if somebody else is at it or webhooks still need them';

CREATE OR REPLACE FUNCTION @extschema@.federated_purge_events(older_than interval) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	purged json;
BEGIN
	PERFORM federated.require_role('federated_admin', 'purge events');
	PERFORM federated.require_read_committed();
	PERFORM federated.require_argument('older_than', older_than);
	IF older_than NOT BETWEEN interval '0' AND interval '1000 years' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "older_than" is not valid',
			DETAIL = format('The value must be an interval between 0 and 1000 years, such as "1 year", but is %s.', older_than);
	END IF;
	PERFORM federated.limit_idle();
	SELECT json_build_object('sessions', count(*) FILTER (WHERE p.events > 0 AND NOT federated.is_daily_chain(p.chain)), 'events', coalesce(sum(p.events), 0)) INTO purged
	FROM (SELECT s AS chain, federated.purge_session(s) AS events FROM federated.purgeable_sessions(older_than) s) p;
	RETURN purged;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_purge_events(interval) IS
	'Delete the events of sessions that ended longer ago than this interval, and capability changes of that age. Returns'
	' the number of deleted events. One event per chain records the purge, so the chain can still be verified';
GRANT EXECUTE ON FUNCTION @extschema@.federated_purge_events(interval) TO federated_admin;

-- The policy of the settings

CREATE OR REPLACE FUNCTION federated.deletable_sessions(older_than interval) RETURNS SETOF uuid
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT s.id FROM federated.sessions s
	WHERE s.finished_at < statement_timestamp() - older_than
	  AND NOT EXISTS (SELECT FROM federated.kept_sessions k WHERE k.session_id = s.id)
	  AND NOT EXISTS (SELECT FROM federated.unsent_events u WHERE u.session_id = s.id)
	ORDER BY s.finished_at, s.id;
END
$$;
COMMENT ON FUNCTION federated.deletable_sessions(interval) IS 'Sessions that ended so long ago and that nothing needs; of NULL none';

CREATE OR REPLACE FUNCTION federated.stale_imports(older_than interval) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT v.id FROM federated.model_versions v WHERE v.status = 'importing' AND v.created_at < statement_timestamp() - older_than ORDER BY v.id;
END
$$;
COMMENT ON FUNCTION federated.stale_imports(interval) IS 'Unfinished imports that began so long ago; of NULL none';

-- Islands may repeat a refused call without a pause. Refusals without a session go by age too: no deleted session takes them along.
CREATE OR REPLACE FUNCTION federated.forget_rejections() RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH gone AS (
		DELETE FROM federated.rejections j
		WHERE j.id IN (SELECT r.id
					   FROM (SELECT s.id, s.session_id, s.at, row_number() OVER (PARTITION BY s.session_id, s.island_id ORDER BY s.id DESC) AS place
							 FROM federated.rejections s) r
					   WHERE r.place > 1000 OR r.session_id IS NULL AND r.at < statement_timestamp() - federated.retention('session'))
		RETURNING j.reason
	), kept AS (
		-- They become one again, so that there are never many.
		DELETE FROM federated.deleted_totals d
		WHERE EXISTS (SELECT FROM gone) OR (SELECT count(*) FROM federated.deleted_totals) > 1000 RETURNING d.name, d.labels, d.value
	)
	INSERT INTO federated.deleted_totals (name, labels, value)
	SELECT t.name, t.labels, sum(t.value)
	FROM (SELECT * FROM kept UNION ALL SELECT 'rejections_total', jsonb_build_object('reason', g.reason), 1 FROM gone g) t
	GROUP BY t.name, t.labels
$$;
COMMENT ON FUNCTION federated.forget_rejections() IS
	'Housekeeping: refusals beyond the newest 1000 of an Island in a session, and those without a session that are older than federated.session_retention';
