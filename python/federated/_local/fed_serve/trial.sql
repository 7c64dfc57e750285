-- Database logins for the sites of "fed serve". Runs as superuser at each start.
--
-- This is not part of the extension, because no other coordinator should create roles on a site's request.
-- An invitation is a role "invited:…" whose password is derived from the code. It can look at the invitation and redeem it
-- for a role "site:…", whose password the site chooses. Only members of federated_remote pass pg_hba.conf over the network.

SET client_min_messages = error;
SET password_encryption = 'scram-sha-256';

DO $$
BEGIN
	IF to_regrole('federated_remote') IS NULL THEN
		CREATE ROLE federated_remote NOLOGIN;
	END IF;
END
$$;

-- Every role has these by default, and could fill the disk with them.
REVOKE TEMPORARY ON DATABASE federated FROM PUBLIC;
REVOKE ALL ON FUNCTION lo_create(oid), lo_creat(integer), lo_from_bytea(oid, bytea) FROM PUBLIC;
DO $$
BEGIN
	EXECUTE (SELECT format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', string_agg(oid::regprocedure::text, ', '))
			 FROM pg_proc WHERE proname = 'pg_logical_emit_message');
END
$$;

CREATE SCHEMA IF NOT EXISTS federated_trial;
GRANT USAGE ON SCHEMA federated_trial TO federated_remote, federated_admin;

-- The workloads that each site's role was invited to.
CREATE TABLE IF NOT EXISTS federated_trial.admissions (role_name name, workload_id bigint, PRIMARY KEY (role_name, workload_id));
-- As in federated.tokens. A stored folder may lack the column; its logins then get false.
ALTER TABLE federated_trial.admissions ADD COLUMN IF NOT EXISTS own_workloads_only boolean NOT NULL DEFAULT false;

-- Connections of these roles that began before effective_at may have used an earlier password.
CREATE TABLE IF NOT EXISTS federated_trial.replaced_logins (role_name name PRIMARY KEY, effective_at timestamptz);

CREATE OR REPLACE FUNCTION federated_trial.invited_role(place bytea) RETURNS name
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT ('invited:' || left(encode(place, 'hex'), 32))::name $$;

-- A role can change its own timeouts, but neither its connection limit nor temp_file_limit. See also tidy().
CREATE OR REPLACE FUNCTION federated_trial.set_login(role name, password text, connections integer) RETURNS void
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
SET password_encryption = 'scram-sha-256'
AS $$
BEGIN
	IF to_regrole(quote_ident(role)) IS NULL THEN
		EXECUTE format('CREATE ROLE %I IN ROLE federated_remote', role);
	END IF;
	EXECUTE format('ALTER ROLE %I LOGIN CONNECTION LIMIT %s PASSWORD %L', role, connections, password);
	EXECUTE format('ALTER ROLE %I SET statement_timeout = ''60s''', role);
	EXECUTE format('ALTER ROLE %I SET idle_in_transaction_session_timeout = ''60s''', role);
	EXECUTE format('ALTER ROLE %I SET temp_file_limit = ''1GB''', role);
END
$$;

CREATE OR REPLACE FUNCTION federated_trial.create_invitation(workload_id bigint, host_id text, max_islands integer DEFAULT NULL,
															 ttl interval DEFAULT '7 days', ca text DEFAULT NULL) RETURNS json
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET federated_trial.creates_login = on
AS $$
DECLARE
	invitation CONSTANT json := public.federated_create_invitation(workload_id, host_id, max_islands, ttl, ca);
	code CONSTANT text := invitation ->> 'code';
	role CONSTANT name := federated_trial.invited_role(federated.code_digest('place', code));
BEGIN
	PERFORM federated_trial.set_login(role, encode(federated.code_digest('password', code), 'hex'), 4);
	EXECUTE format('ALTER ROLE %I VALID UNTIL %L', role, statement_timestamp() + ttl);
	RETURN invitation;
END
$$;

CREATE OR REPLACE FUNCTION federated_trial.invite(workload_id bigint, host_id text, ttl interval DEFAULT '7 days', ca text DEFAULT NULL)
RETURNS text
LANGUAGE sql
SET search_path = pg_catalog, pg_temp
AS $$ SELECT federated_trial.create_invitation(workload_id, host_id, NULL, ttl, ca) ->> 'code' $$;

-- Without HTTPS, a site can only redeem a code for which create_invitation() has created a login.
CREATE OR REPLACE FUNCTION federated_trial.require_login() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.public_address() ->> 'url' IS NULL AND current_setting('federated_trial.creates_login', true) IS DISTINCT FROM 'on' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'cannot invite a site without a database login',
			DETAIL = 'This coordinator is run by "fed serve" without HTTPS.',
			HINT = 'Use "fed workload invite" with the Python package installed, or call federated_trial.invite().';
	END IF;
	RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER require_login BEFORE INSERT ON federated.invitations
	FOR EACH ROW EXECUTE FUNCTION federated_trial.require_login();

CREATE OR REPLACE FUNCTION federated_trial.invitation(code text) RETURNS jsonb
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	document jsonb;
BEGIN
	-- One login cannot try other codes.
	IF session_user IS DISTINCT FROM federated_trial.invited_role(federated.code_digest('place', code)) THEN
		RAISE EXCEPTION USING ERRCODE = 'insufficient_privilege', MESSAGE = 'the code does not belong to this login';
	END IF;
	document := federated.open_invitation(code)::jsonb - 'invite';
	RETURN document || jsonb_build_object('role', 'site:' || (federated.get_island(document ->> 'host_id')).id);
END
$$;

-- PostgreSQL checks a password only at login, and the old one works until redeem() has committed. So the time is taken
-- in a later transaction: the new site calls this before it logs in, and tidy() does in case that call was lost.
CREATE OR REPLACE FUNCTION federated_trial.end_replaced_logins() RETURNS void
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated_trial.replaced_logins r SET effective_at = clock_timestamp() WHERE r.effective_at IS NULL;
	PERFORM pg_terminate_backend(a.pid)
	FROM pg_stat_activity a JOIN federated_trial.replaced_logins r ON r.role_name = a.usename
	WHERE a.backend_start < r.effective_at;
END
$$;

-- Takes a SCRAM verifier, so that the site's password never leaves the site.
CREATE OR REPLACE FUNCTION federated_trial.redeem(code text, verifier text, capabilities jsonb) RETURNS void
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	role CONSTANT name := federated_trial.invitation(code) ->> 'role';
	used federated.tokens;
BEGIN
	PERFORM federated.require_capabilities(capabilities);
	IF verifier IS NULL OR verifier !~ '^SCRAM-SHA-256\$[0-9]{4,5}:[A-Za-z0-9+/=]{16,64}\$[A-Za-z0-9+/]{43}=:[A-Za-z0-9+/]{43}=$' THEN
		RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'argument "verifier" is not a SCRAM-SHA-256 verifier';
	END IF;
	UPDATE federated.tokens t SET revoked_at = now() FROM federated.invitations i
	WHERE i.place = federated.code_digest('place', code) AND t.jti = i.jti AND t.revoked_at IS NULL AND t.expires_at > clock_timestamp()
	RETURNING t.* INTO used;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING ERRCODE = 'invalid_authorization_specification', MESSAGE = 'the invitation was used before, or has expired';
	END IF;
	EXECUTE format('ALTER ROLE %I NOLOGIN PASSWORD NULL', session_user);
	IF to_regrole(quote_ident(role)) IS NOT NULL THEN
		-- This also frees the locks that the old machine's transactions hold on the rows below.
		PERFORM pg_terminate_backend(a.pid) FROM pg_stat_activity a WHERE a.usename = role;
		INSERT INTO federated_trial.replaced_logins VALUES (role)
		ON CONFLICT (role_name) DO UPDATE SET effective_at = NULL;
	END IF;
	PERFORM federated.hand_over(used);
	INSERT INTO federated_trial.admissions VALUES (role, used.workload_id, used.own_workloads_only)
	ON CONFLICT ON CONSTRAINT admissions_pkey DO UPDATE SET own_workloads_only = excluded.own_workloads_only;
	PERFORM federated_trial.set_login(role, verifier, 8 * count(*)::integer) FROM federated_trial.admissions a WHERE a.role_name = role;
	IF NOT pg_has_role(role, 'federated_island', 'USAGE') THEN
		EXECUTE format('GRANT federated_island TO %I', role);
	END IF;
	PERFORM federated.note_login(role);
	UPDATE federated.islands i SET role_name = federated.login_name(role), capabilities = redeem.capabilities, revision = i.revision + 1
	WHERE i.host_id = used.host_id;
	PERFORM federated.allow_new_identity(used.host_id);
	PERFORM federated.log_event(NULL, 'island_enrolled', jsonb_build_object('host_id', used.host_id, 'jti', used.jti));
	PERFORM federated.make_durable();
END
$$;

-- Over HTTPS, federated.require_invited() does this by the caller's token.
CREATE OR REPLACE FUNCTION federated_trial.require_admission() RETURNS trigger
LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF starts_with(session_user, 'site:')
		AND NOT EXISTS (SELECT FROM federated_trial.admissions a WHERE a.role_name = session_user AND a.workload_id = NEW.workload_id)
		AND NOT EXISTS (SELECT FROM federated.consents c WHERE c.island_id = NEW.island_id AND c.workload_id = NEW.workload_id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('this Island was not invited to workload "%s"', (federated.get_workload(NEW.workload_id)).name),
			HINT = 'Ask for an invitation to this workload.';
	END IF;
	RETURN NEW;
END
$$;
CREATE OR REPLACE TRIGGER require_admission BEFORE INSERT ON federated.consents
	FOR EACH ROW EXECUTE FUNCTION federated_trial.require_admission();

-- Over HTTPS, federated.readable_workloads() does this by the caller's token.
CREATE OR REPLACE FUNCTION federated_trial.can_read(workload_id bigint) RETURNS boolean
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT NOT EXISTS (SELECT FROM federated_trial.admissions a WHERE a.role_name = session_user AND a.own_workloads_only)
		OR EXISTS (SELECT FROM federated_trial.admissions a WHERE a.role_name = session_user AND a.workload_id = $1)
		OR EXISTS (SELECT FROM federated.consents c WHERE c.island_id = federated.caller_island() AND c.workload_id = $1)
$$;
DROP POLICY IF EXISTS require_admission ON federated.workloads;
CREATE POLICY require_admission ON federated.workloads AS RESTRICTIVE FOR SELECT TO federated_remote USING (federated_trial.can_read(id));

-- Over HTTPS, federated.may_read_base() recognises an invitation by the caller's token.
CREATE OR REPLACE FUNCTION federated_trial.require_base_reader(workload federated.workloads) RETURNS void
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.require_base_reader(workload)
	WHERE NOT EXISTS (SELECT FROM federated.invitations i WHERE federated_trial.invited_role(i.place) = session_user
					  AND federated.is_open_invitation(i.jti, workload.id))
	  AND NOT EXISTS (SELECT FROM federated_trial.admissions a WHERE a.role_name = session_user
					  AND a.workload_id = workload.id AND federated.reading_island() IS NOT NULL
					  AND NOT federated.is_removed(federated.reading_island(), workload.id))
$$;

CREATE OR REPLACE FUNCTION federated_trial.federated_base(workload text, version integer DEFAULT NULL) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	named CONSTANT federated.workloads := federated.get_workload(public.federated_find_workload(workload));
BEGIN
	PERFORM federated_trial.require_base_reader(named);
	RETURN federated.base_document(named, version);
END
$$;

CREATE OR REPLACE FUNCTION federated_trial.federated_base_slice(file_id bigint, slice integer) RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	file CONSTANT federated.base_files := federated.get_base_file(file_id);
BEGIN
	PERFORM federated_trial.require_base_reader(federated.get_workload(file.workload_id));
	RETURN federated.read_base_slice(file, slice);
END
$$;

-- Ends remote transactions that outlast their timeouts, and drops the roles of spent invitations and removed Islands.
CREATE OR REPLACE FUNCTION federated_trial.tidy(longest interval DEFAULT '5 minutes') RETURNS void
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '2s'
AS $$
DECLARE
	role name;
BEGIN
	PERFORM pg_terminate_backend(a.pid) FROM pg_stat_activity a
	WHERE a.client_addr IS NOT NULL AND a.xact_start < clock_timestamp() - longest;
	PERFORM federated_trial.end_replaced_logins();
	FOR role IN
		SELECT r.rolname FROM pg_roles r
		WHERE CASE WHEN starts_with(r.rolname, 'invited:') THEN NOT EXISTS (
					   SELECT FROM federated.invitations i JOIN federated.tokens t ON t.jti = i.jti
					   WHERE federated_trial.invited_role(i.place) = r.rolname AND t.revoked_at IS NULL AND t.expires_at > now())
				   WHEN starts_with(r.rolname, 'site:') THEN NOT EXISTS (
					   SELECT FROM federated.islands i WHERE 'site:' || i.id = r.rolname) END
	LOOP
		PERFORM pg_terminate_backend(a.pid) FROM pg_stat_activity a WHERE a.usename = role;
		EXECUTE format('DROP OWNED BY %1$I; DROP ROLE %1$I', role);
	END LOOP;
END
$$;

REVOKE ALL ON ALL FUNCTIONS IN SCHEMA federated_trial FROM PUBLIC;
GRANT EXECUTE ON FUNCTION federated_trial.invite(bigint, text, interval, text),
	federated_trial.create_invitation(bigint, text, integer, interval, text) TO federated_admin;
GRANT EXECUTE ON FUNCTION federated_trial.invitation(text), federated_trial.redeem(text, text, jsonb), federated_trial.can_read(bigint)
	TO federated_remote;
GRANT EXECUTE ON FUNCTION federated_trial.end_replaced_logins(), federated_trial.federated_base(text, integer),
	federated_trial.federated_base_slice(bigint, integer) TO federated_remote;
