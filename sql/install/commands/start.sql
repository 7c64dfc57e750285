-- Starting a session.

CREATE OR REPLACE FUNCTION federated.announce_excluded_devices(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	notice CONSTANT text := (SELECT federated.device_notice(session));
BEGIN
	IF notice IS NOT NULL THEN
		RAISE NOTICE USING MESSAGE = notice;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.announce_excluded_devices(federated.sessions) IS 'Tell the creator of a new session if it excludes devices';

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
	PERFORM federated.warn(n ->> 'text', hint => (n ->> 'hint') || '.') FROM federated.exclusion_notice(session) n;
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
	PERFORM federated.hold_sharing(base_workload_id);
	workload := federated.get_workload(base_workload_id);
	PERFORM federated.lock_earlier_part(workload.id, total_rounds, config);
	IF workload.training ? 'privacy' THEN
		-- Two starts must not both take the rest of the budget.
		PERFORM federated.require_read_committed(), federated.lock_workload(workload.id);
		workload := federated.get_workload(workload.id);
	END IF;
	session := federated.planned_session(workload, total_rounds, config);
	PERFORM federated.require_ready_sites(session);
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
