-- Who is calling, and what a call needs.
--
-- Every SECURITY DEFINER function asks these, and nothing else. A direct
-- connection is its session_user. The role and the claims that PostgREST sets
-- are settings that anybody could set, so they count only when the session was
-- opened by the authenticator.
-- What calls ask all the time is in plpgsql, which keeps its plans: a function
-- in SQL with a search_path of its own is neither inlined nor planned only once.

CREATE OR REPLACE FUNCTION federated.caller_role() RETURNS name
LANGUAGE sql STABLE
RETURN CASE WHEN session_user = 'federated_authenticator' THEN current_setting('role')::name ELSE session_user END;
COMMENT ON FUNCTION federated.caller_role() IS
	'Database role on whose behalf the current call is made';

CREATE OR REPLACE FUNCTION federated.caller_claims() RETURNS jsonb
LANGUAGE sql STABLE
RETURN CASE WHEN session_user = 'federated_authenticator'
			THEN nullif(current_setting('request.jwt.claims', true), '')::jsonb END;
COMMENT ON FUNCTION federated.caller_claims() IS
	'Claims of the token that PostgREST verified; NULL for a direct connection';

CREATE OR REPLACE FUNCTION federated.caller_name() RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(federated.caller_claims() ->> 'sub', federated.login_name(federated.caller_role()));
END
$$;
COMMENT ON FUNCTION federated.caller_name() IS
	'Who is calling, as written into owner columns and events';

GRANT EXECUTE ON FUNCTION federated.caller_role(), federated.caller_claims(), federated.caller_name() TO federated_creator;

-- USAGE and not MEMBER: since PostgreSQL 16 a membership may give no privileges (INHERIT FALSE), for example to
-- somebody who may only grant the role to others. Who has SET ROLE to it was allowed to. Without SET ROLE that is "none".
CREATE OR REPLACE FUNCTION federated.caller_is(wanted name) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(pg_has_role(to_regrole(quote_ident(federated.caller_role())), wanted, 'USAGE'), false)
		OR coalesce(pg_has_role(to_regrole(quote_ident(current_setting('role'))), wanted, 'USAGE'), false);
END
$$;
COMMENT ON FUNCTION federated.caller_is(name) IS
	'Whether the caller has the privileges of the given federated_* role';

CREATE OR REPLACE FUNCTION federated.require_role(wanted name, action text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.caller_is(wanted) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('permission denied to %s', action),
			DETAIL = format(CASE WHEN pg_has_role(federated.caller_role(), wanted, 'MEMBER')
								 THEN 'Role "%s" is a member of "%s" without inheriting its privileges.'
								 ELSE 'Role "%s" is not a member of "%s".' END, federated.caller_role(), wanted),
			HINT = format('An administrator can run GRANT %I TO %I;', wanted, federated.caller_role());
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_role(name, text) IS
	'Refuse the call (42501) unless the caller is a member of the given role';

CREATE OR REPLACE FUNCTION federated.require_owner(owner_role text, action text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF owner_role IS DISTINCT FROM federated.caller_name() AND NOT federated.caller_is('federated_admin') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('permission denied to %s', action),
			DETAIL = format('The owner is "%s", but the caller is "%s".', owner_role, federated.caller_name());
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_owner(text, text) IS
	'Refuse the call (42501) unless the caller owns the object or is an administrator';

-- Arguments and transactions

CREATE OR REPLACE FUNCTION federated.require_argument(argument text, given anyelement) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF given IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'null_value_not_allowed',
			MESSAGE = format('argument "%s" must not be null', argument);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_argument(text, anyelement) IS
	'Refuse a NULL argument (22004) by its name';

CREATE OR REPLACE FUNCTION federated.require_read_committed() RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Who locks rows and then looks again sees under an older snapshot what was there before: an update committed a
	-- moment ago would not be in the frozen set, a session that has just begun would lose its weights.
	IF current_setting('transaction_isolation') NOT IN ('read committed', 'read uncommitted') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_transaction_state',
			MESSAGE = format('transaction isolation level "%s" is not supported here',
							 current_setting('transaction_isolation')),
			DETAIL = 'This function requires READ COMMITTED, because it must see concurrent commits.',
			HINT = 'SET TRANSACTION ISOLATION LEVEL READ COMMITTED.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_read_committed() IS
	'Refuse any isolation level but READ COMMITTED (25000)';

CREATE OR REPLACE FUNCTION federated.limit_idle() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM set_config('idle_in_transaction_session_timeout', '10s', true);
END
$$;
COMMENT ON FUNCTION federated.limit_idle() IS
	'For a person''s transaction with locks that rounds need: whoever goes idle with them holds up everybody, and is ended after 10 s';

-- The worker has other sessions. A step that fails for a lock is tried again.
CREATE OR REPLACE FUNCTION federated.limit_wait(most text) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	patience CONSTANT text := current_setting('lock_timeout');
BEGIN
	IF federated.current_actor() = 'worker' THEN
		PERFORM set_config('lock_timeout', most, true);
	END IF;
	RETURN patience;
END
$$;
COMMENT ON FUNCTION federated.limit_wait(text) IS
	'Let a worker wait no longer than this for a lock. Returns lock_timeout as it was, to be set again afterwards';

CREATE OR REPLACE FUNCTION federated.login_name(role name) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	here CONSTANT bigint := (federated.server_identity()).system_identifier;
	own CONSTANT oid := to_regrole(quote_ident(role));
	known text;
BEGIN
	SELECT l.name INTO known FROM federated.logins l WHERE l.role_oid = own AND l.system_identifier = here;
	IF known IS NULL THEN
		-- Restored from another cluster, and not confirmed yet. Of several that had this name there, the last one.
		SELECT l.name INTO known FROM federated.logins l
		WHERE l.role_name = role AND l.system_identifier <> here AND l.role_oid IS NOT NULL ORDER BY l.role_oid DESC LIMIT 1;
	END IF;
	IF known IS NULL AND EXISTS (SELECT FROM federated.logins l WHERE l.name = role) THEN
		known := format('%s (%s)', left(role, 50), own);
	END IF;
	RETURN coalesce(known, role);
END
$$;
COMMENT ON FUNCTION federated.login_name(name) IS
	'As whom a role acts: its name, or the one that it had at first. Where that belonged to another role, with its OID';

-- The first call may stay open for long: another one of the same role does not wait for it.
CREATE OR REPLACE FUNCTION federated.note_login(role name) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	here bigint;
	own CONSTANT oid := to_regrole(quote_ident(role));
BEGIN
	IF own IS NULL OR role = 'federated_authenticator' THEN
		RETURN;
	END IF;
	here := (federated.server_identity()).system_identifier;
	PERFORM FROM federated.logins l WHERE l.role_oid = own AND l.system_identifier = here;
	IF NOT FOUND AND pg_try_advisory_xact_lock(hashtextextended('federated.logins', own::bigint)) THEN
		INSERT INTO federated.logins VALUES (federated.login_name(role), role, own, here) ON CONFLICT DO NOTHING;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.note_login(name) IS 'Remember which role acts under this name from now on';

-- Our processes run as a superuser that no person is.
CREATE OR REPLACE FUNCTION federated.current_actor() RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT starts_with(current_setting('application_name'), 'federated w') THEN
		RETURN federated.caller_name();
	END IF;
	RETURN CASE WHEN current_setting('application_name') IN ('federated worker', 'federated webhook')
					 AND EXISTS (SELECT FROM pg_stat_get_activity(pg_backend_pid()) a
								 WHERE a.backend_type = current_setting('application_name'))
				THEN 'worker' ELSE federated.caller_name() END;
END
$$;
COMMENT ON FUNCTION federated.current_actor() IS 'Actor to write into an event: the caller, or "worker"';

CREATE OR REPLACE FUNCTION federated.claimed_program() RETURNS text
LANGUAGE sql STABLE
RETURN coalesce(nullif(current_setting('request.headers', true), '')::json ->> 'user-agent',
				current_setting('application_name'));
COMMENT ON FUNCTION federated.claimed_program() IS 'Return the User-Agent or application_name as the caller sent it';
