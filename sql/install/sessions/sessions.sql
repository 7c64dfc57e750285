-- Checks and small operations on a session, which the engine and the commands share.

CREATE OR REPLACE FUNCTION federated.at_home(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	here CONSTANT record := federated.server_identity();
BEGIN
	RETURN here.system_identifier = session.system_identifier AND here.database_oid = session.database_oid;
END
$$;
COMMENT ON FUNCTION federated.at_home(federated.sessions) IS
	'Whether this is the cluster and the database that a session runs in';

CREATE OR REPLACE FUNCTION federated.recruiting_ends(config jsonb) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN statement_timestamp() + make_interval(secs => nullif((config -> 'recruit_timeout')::float8, 0));
END
$$;
COMMENT ON FUNCTION federated.recruiting_ends(jsonb) IS
	'Return the deadline of a session that begins to recruit now, or NULL if it has none';

-- The Python package turns a NOTICE into a warning. The server sends an INFO whatever client_min_messages is.
CREATE OR REPLACE FUNCTION federated.inform(sentence text) RETURNS void
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF current_setting('client_min_messages') NOT IN ('warning', 'error') THEN
		RAISE INFO USING MESSAGE = sentence;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.inform(text) IS 'Send the caller a message of level INFO, unless it is NULL';

-- Pause, resume, cancel

CREATE OR REPLACE FUNCTION federated.require_session_owner(session_id uuid, action text) RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions := federated.get_session(session_id);
BEGIN
	IF (federated.get_workload(session.workload_id)).owner_role <> federated.caller_name() THEN
		PERFORM federated.require_owner(session.owner_role, format('%s session %s', action, session_id));
	END IF;
	PERFORM federated.require_read_committed();
	PERFORM federated.limit_idle();
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.require_session_owner(uuid, text) IS
	'Return a session that the caller is about to change. Only its creator, its workload''s owner and administrators'
	' may do that (P0002, 42501)';

CREATE OR REPLACE FUNCTION federated.refuse_status(session_id uuid, action text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = 'object_not_in_prerequisite_state',
		MESSAGE = format('session %s cannot be %s', session_id, action),
		DETAIL = format('Its status is "%s".', (SELECT s.status FROM federated.sessions s WHERE s.id = session_id));
END
$$;
COMMENT ON FUNCTION federated.refuse_status(uuid, text) IS 'Refuse (55000) an action that the status does not allow';

CREATE OR REPLACE FUNCTION federated.pause_session(session_id uuid, reason text, code text DEFAULT 'paused')
RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.sessions s
	SET paused_from = s.status, status = 'paused', paused_at = statement_timestamp(), reason = pause_session.reason,
		reason_code = code
	WHERE s.id = session_id AND s.status IN ('recruiting', 'training');
	IF FOUND THEN
		PERFORM federated.log_event(session_id, 'session_paused', jsonb_build_object('reason', reason));
	END IF;
	RETURN FOUND;
END
$$;
COMMENT ON FUNCTION federated.pause_session(uuid, text, text) IS 'Pause an active session; false when it is not active';

-- Also of sessions that a restore brings: the worker may have looked before.
CREATE OR REPLACE FUNCTION federated.notice_session() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.wake_worker();
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.notice_session() IS 'Trigger: a session is there, have the worker look';
