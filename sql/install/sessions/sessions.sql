-- Starting and controlling sessions.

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

-- Who sees a session: administrators, viewers, auditors, its creator, its workload's owner, and its Islands.

CREATE OR REPLACE FUNCTION federated.sees_session(session_id uuid) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor')
		OR EXISTS (SELECT FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
				   WHERE s.id = sees_session.session_id AND federated.caller_name() IN (s.owner_role, w.owner_role)
					 AND federated.caller_is('federated_creator'))
		OR EXISTS (SELECT FROM federated.participants p WHERE p.session_id = sees_session.session_id AND p.island_id = federated.reading_island());
END
$$;
COMMENT ON FUNCTION federated.sees_session(uuid) IS 'Whether the caller may watch a session';

-- Asked once for each query, not for each row.
CREATE OR REPLACE FUNCTION federated.visible_sessions() RETURNS SETOF uuid
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor') THEN
		RETURN QUERY SELECT s.id FROM federated.sessions s;
	ELSIF federated.caller_is('federated_creator') THEN
		RETURN QUERY SELECT s.id FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
		WHERE (SELECT federated.caller_name()) IN (s.owner_role, w.owner_role);
	END IF;
	RETURN QUERY SELECT p.session_id FROM federated.participants p WHERE p.island_id = federated.reading_island();
END
$$;
COMMENT ON FUNCTION federated.visible_sessions() IS 'Sessions that the caller may watch; some more than once';

CREATE OR REPLACE FUNCTION federated.sees_version(version_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	me bigint;
BEGIN
	IF federated.caller_is('federated_admin') THEN
		RETURN true;
	END IF;
	-- Most downloads are for a task, which may belong to a comparison or have gone on to a later round.
	me := federated.reading_island();
	PERFORM FROM federated.tasks t JOIN federated.rounds g ON g.id = coalesce(t.given_round_id, t.round_id)
	WHERE t.island_id = me AND t.state = 'assigned' AND g.base_version_id = version_id;
	IF FOUND THEN
		RETURN true;
	END IF;
	RETURN federated.scores_against(me, version_id)
		OR EXISTS (SELECT FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
				   WHERE v.id = version_id AND federated.caller_is('federated_creator')
					 AND federated.caller_name() IN (v.owner_role, w.owner_role))
		OR EXISTS (SELECT FROM federated.sessions s
				   JOIN federated.participants p ON p.session_id = s.id
				   WHERE p.island_id = me AND NOT federated.is_removed(me, s.workload_id)
					 AND version_id IN (s.base_version_id, s.current_version_id, s.best_version_id, s.result_version_id)
					 -- Who has left for good keeps what was there.
					 AND (p.left_at IS NULL OR NOT EXISTS (SELECT FROM federated.rounds r WHERE r.result_version_id = version_id
														   AND (r.closed_at IS NULL OR r.closed_at > p.left_at))));
END
$$;
COMMENT ON FUNCTION federated.sees_version(bigint) IS 'Whether the caller may read the weights of a version';

CREATE OR REPLACE FUNCTION federated.knows_version(version federated.model_versions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor')
		OR version.published_at IS NOT NULL AND federated.caller_is('federated_creator')
		OR federated.sees_version(version.id);
END
$$;
COMMENT ON FUNCTION federated.knows_version(federated.model_versions) IS 'Whether the caller may know of a version, its metrics and what made it; see the policies of its table';
GRANT EXECUTE ON FUNCTION federated.sees_session(uuid), federated.visible_sessions(), federated.sees_version(bigint)
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION federated.get_session(session_id uuid) RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_row federated.sessions;
BEGIN
	PERFORM federated.require_argument('session_id', session_id);
	SELECT * INTO found_row FROM federated.sessions s WHERE s.id = session_id;
	-- What somebody may not see does not exist for them.
	IF NOT FOUND OR NOT federated.sees_session(session_id) THEN
		-- An Island takes a session that does not exist for over, and tidies up.
		PERFORM federated.refuse_suspended(i) FROM federated.islands i WHERE i.id = federated.caller_island();
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('session %s does not exist', session_id);
	END IF;
	RETURN found_row;
END
$$;
COMMENT ON FUNCTION federated.get_session(uuid) IS 'A session that the caller may see, or an error (P0002)';

CREATE OR REPLACE FUNCTION federated.check_session_arguments(name text, total_rounds integer) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument('name', name);
	PERFORM federated.require_argument('total_rounds', total_rounds);
	IF name = '' OR length(name) > 200 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'name of a session is not valid',
			DETAIL = format('The length must be between 1 and 200 characters, but is %s.', length(name));
	END IF;
	IF total_rounds NOT BETWEEN 0 AND 1000000 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "total_rounds" is out of range',
			DETAIL = format('The value must be between 0 and 1000000, but is %s.', total_rounds);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_session_arguments(text, integer) IS 'Refuse (22004, 22023) a bad name or number of rounds';

CREATE OR REPLACE FUNCTION federated.create_session(name text, session federated.sessions) RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	world CONSTANT record := federated.cluster_identity();
	seed CONSTANT bigint := coalesce((session.config ->> 'seed')::bigint, federated.random_seed());
BEGIN
	INSERT INTO federated.sessions (name, workload_id, kind, total_rounds, config, given, rules, owner_role,
									base_version_id, current_version_id, seed, queued_after, recruit_deadline,
									system_identifier, database_oid, timeline, best_value_screened, auto_settings,
									created_at)
	VALUES (left(federated.printable(name), 200), session.workload_id, session.kind, session.total_rounds,
			session.config || jsonb_build_object('seed', seed), session.given, session.rules, session.owner_role,
			federated.hold_version(session.base_version_id), session.base_version_id, seed, session.queued_after,
			CASE WHEN session.queued_after IS NULL THEN federated.recruiting_ends(session.config) END,
			world.system_identifier, world.database_oid, world.timeline, true, session.auto_settings,
			-- The parts of a validation share a transaction, and lists must show them in order.
			greatest(now(), (SELECT s.created_at + '1 us' FROM federated.sessions s WHERE s.id = session.queued_after)))
	RETURNING * INTO session;

	PERFORM federated.log_event(session.id, 'session_created', jsonb_build_object(
		'name', session.name, 'workload', (federated.get_workload(session.workload_id)).name,
		'base_version_id', session.base_version_id, 'total_rounds', session.total_rounds, 'config', session.config));
	PERFORM federated.check_task_text(session) WHERE federated.uses_secagg(session.config);
	PERFORM federated.reserve_credits(session) WHERE session.kind <> 'evaluation';
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.create_session(text, federated.sessions) IS
	'Store a session that planned_session() has checked, and reserve its credits';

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

CREATE OR REPLACE FUNCTION federated.announce_session(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	change jsonb;
BEGIN
	PERFORM federated.announce_privacy(session);
	PERFORM federated.announce_idle_keys(session);
	PERFORM federated.announce_unverified(session);
	PERFORM federated.announce_excluded_devices(session);
	PERFORM federated.announce_missing_islands(session);
	PERFORM federated.warn(n ->> 'text', hint => (n ->> 'hint') || '.') FROM federated.consent_notice(session) n;
	PERFORM federated.warn(n ->> 'text', hint => (n ->> 'hint') || '.') FROM federated.deadline_notice(session) n;
	IF federated.joining_sites(session) <> '{}' THEN
		PERFORM federated.warn(
			n ->> 'text', as_notice => true,
			detail => 'The epsilon that this session spends never renews.',
			hint => 'To start sessions at once, set min_participants or revoke the unused invitations.')
		FROM federated.awaited_notice(session) n;
	END IF;
	FOR change IN SELECT federated.retraining_notices(session) UNION ALL SELECT federated.price_notices(session) LOOP
		RAISE NOTICE USING MESSAGE = concat_ws('. ', change ->> 'text', change ->> 'hint');
	END LOOP;
	PERFORM federated.inform(federated.settings_note(session) ->> 'text');
	PERFORM federated.inform(federated.expected_duration(session) ->> 'text');
	IF NOT federated.worker_enabled() THEN
		PERFORM federated.warn(
			'no background worker will run this session', as_notice => true,
			detail => 'federated is not in shared_preload_libraries, or federated.worker is off.',
			hint => federated.by_interface(
				'Call federated.advance() yourself, or find the cause: SELECT * FROM federated.health();',
				http => 'An administrator can find the cause with GET /api/v1/federated/rpc/health.'));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.announce_session(federated.sessions) IS 'Raise the notices and warnings of a new session';

CREATE OR REPLACE FUNCTION @extschema@.federated_start_session(name text, base_workload_id bigint,
															   total_rounds integer DEFAULT 10,
															   config jsonb DEFAULT '{}')
RETURNS uuid
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
	session federated.sessions;
BEGIN
	PERFORM federated.require_role('federated_creator', 'start a session');
	PERFORM federated.check_session_arguments(name, total_rounds);
	PERFORM federated.require_argument('base_workload_id', base_workload_id);
	workload := federated.get_workload(base_workload_id);
	PERFORM federated.lock_earlier_part(workload.id, total_rounds, config);
	IF workload.training ? 'privacy' THEN
		-- Two starts must not both take the rest of the budget.
		PERFORM federated.require_read_committed(), federated.lock_workload(workload.id);
		workload := federated.get_workload(workload.id);
	END IF;
	session := federated.planned_session(workload, total_rounds, config);
	PERFORM federated.check_part(session) WHERE session.config ? 'validation';
	-- A continuation has the name of its first part.
	session := federated.create_session(coalesce(session.name, name), session);
	PERFORM federated.announce_session(session);
	PERFORM federated.make_durable();
	RETURN session.id;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_start_session(text, bigint, integer, jsonb) IS
	'Start a session from the current version of a workload and return its id. total_rounds: up to 1,000,000; with 0'
	' the session only evaluates. config: see the session config';
GRANT EXECUTE ON FUNCTION @extschema@.federated_start_session(text, bigint, integer, jsonb)
	TO federated_creator;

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
