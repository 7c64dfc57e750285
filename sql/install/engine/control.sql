-- Pausing, resuming and cancelling a session.

CREATE OR REPLACE FUNCTION @extschema@.federated_pause_session(id uuid, reason text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_session_owner(id, 'pause');
	IF NOT federated.pause_session(id, coalesce(federated.one_line(reason), 'paused by ' || federated.caller_name())) THEN
		PERFORM federated.refuse_status(id, 'paused');
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_pause_session(uuid, text) IS
	'Pause a session. No tasks are issued and deadlines are suspended. Updates for the open round are still accepted';
GRANT EXECUTE ON FUNCTION @extschema@.federated_pause_session(uuid, text) TO federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_resume_session(id uuid) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	world record;
	away interval;
	session federated.sessions := federated.require_session_owner(id, 'resume');
BEGIN
	PERFORM federated.hold_sharing(session.workload_id);
	PERFORM federated.require_may_train(federated.get_workload(session.workload_id));
	SELECT * INTO world FROM federated.identity_for(id);
	-- Another cluster is another world: running the session on in both of them
	-- is an operator's decision.
	IF NOT federated.at_home(session) THEN
		PERFORM federated.require_role('federated_admin', 'resume a session from another cluster');
	END IF;
	PERFORM federated.require_books(session);

	away := federated.time_between(session.paused_at, statement_timestamp());
	UPDATE federated.sessions s
	SET status = s.paused_from, paused_from = NULL, paused_at = NULL, reason = NULL, silence_from = statement_timestamp(),
		outage_time = '0', recruit_deadline = s.recruit_deadline + away, failures = 0, retry_after = NULL,
		system_identifier = world.system_identifier, database_oid = world.database_oid, timeline = world.timeline,
		books_checked = NULL, reason_code = NULL
	WHERE s.id = federated_resume_session.id AND s.status = 'paused';
	IF NOT FOUND THEN
		PERFORM federated.refuse_status(id, 'resumed');
	END IF;
	PERFORM federated.lock_round(r.id) FROM federated.open_round_of(id) r WHERE federated.takes_messages(r);
	UPDATE federated.rounds r SET deadline = statement_timestamp() + federated.round_timeout(session)
	WHERE r.id = (federated.open_round_of(federated_resume_session.id)).id AND federated.takes_messages(r);
	UPDATE federated.secagg_attempts a SET deadline = statement_timestamp() + federated.stage_timeout(session, a.state)
	WHERE a.session_id = federated_resume_session.id AND a.state IN ('advertise', 'share', 'agree', 'reveal');
	PERFORM federated.log_event(id, 'session_resumed', jsonb_build_object('seconds_paused', extract(epoch FROM away)));
	PERFORM federated.announce_task(id);
	PERFORM federated.wake_worker();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_resume_session(uuid) IS
	'Resume a paused session. The open round gets its full timeout again. Only an administrator may resume a session that started in another cluster';
GRANT EXECUTE ON FUNCTION @extschema@.federated_resume_session(uuid) TO federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_cancel_session(id uuid, reason text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_session_owner(id, 'cancel');
	IF NOT federated.end_session(id, 'cancelled', coalesce(federated.one_line(reason), 'cancelled by ' || federated.caller_name())) THEN
		PERFORM federated.refuse_status(id, 'cancelled');
	END IF;
	PERFORM federated.wake_worker();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_cancel_session(uuid, text) IS 'Cancel a session without publishing a model';
GRANT EXECUTE ON FUNCTION @extschema@.federated_cancel_session(uuid, text) TO federated_creator;
