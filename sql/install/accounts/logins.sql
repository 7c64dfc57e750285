-- Who a database role is: by its OID, so that names can change.

-- Every function that takes an owner's name from an administrator calls this.
CREATE OR REPLACE FUNCTION federated.resolve_owner(given text) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF EXISTS (SELECT FROM pg_roles r WHERE r.rolname::text = given) THEN
		PERFORM federated.note_login(given::name);
		RETURN federated.login_name(given::name);
	END IF;
	RETURN given;
END
$$;
COMMENT ON FUNCTION federated.resolve_owner(text) IS
	'The owner that a name stands for: as whom the role acts that has this name now. Any other name is a token subject, or an owner as it is recorded';

-- An owner without a login that is neither a role nor a token subject was dropped or renamed.
CREATE OR REPLACE FUNCTION federated.note_logins() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	owners CONSTANT text[] := ARRAY(
		SELECT w.owner_role FROM federated.workloads w UNION SELECT s.owner_role FROM federated.sessions s
		UNION SELECT v.owner_role FROM federated.model_versions v UNION SELECT h.owner_role FROM federated.webhooks h
		UNION SELECT t.owner_role FROM federated.trash t UNION SELECT i.role_name FROM federated.islands i WHERE i.role_name IS NOT NULL);
BEGIN
	PERFORM federated.note_login(r.rolname) FROM pg_roles r
	WHERE r.rolname::text IN (SELECT unnest(owners) UNION ALL SELECT a.holder FROM federated.accounts a WHERE a.kind = 'owner')
	  AND NOT EXISTS (SELECT FROM federated.logins l WHERE l.name = r.rolname);
	INSERT INTO federated.logins (name, role_name, system_identifier)
	SELECT gone.name, gone.name, (federated.server_identity()).system_identifier
	FROM (SELECT unnest(owners) EXCEPT SELECT l.name FROM federated.logins l EXCEPT SELECT r.rolname::text COLLATE "default" FROM pg_roles r
		  EXCEPT SELECT t.subject FROM federated.tokens t WHERE t.host_id IS NULL) gone (name)
	-- Expired tokens are deleted, but their events stay.
	WHERE NOT EXISTS (SELECT FROM federated.events e
					  WHERE e.session_id IS NULL AND e.kind = 'token_issued' AND e.detail ->> 'subject' = gone.name AND NOT e.detail ? 'host_id')
	ON CONFLICT DO NOTHING;
END
$$;
COMMENT ON FUNCTION federated.note_logins() IS
	'Record the roles of all owners, account holders and Islands that are known only by name. A new role does not inherit the name of one that is gone';

CREATE OR REPLACE FUNCTION federated.follow_renames() RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	UPDATE federated.logins l SET role_name = r.rolname FROM pg_roles r
	WHERE r.oid = l.role_oid AND r.rolname <> l.role_name AND l.system_identifier = (federated.server_identity()).system_identifier;
	UPDATE federated.logins l SET role_oid = NULL
	WHERE l.role_oid NOT IN (SELECT r.oid FROM pg_roles r) AND l.system_identifier = (federated.server_identity()).system_identifier
$$;
COMMENT ON FUNCTION federated.follow_renames() IS 'Housekeeping: keep the names that roles have now, and note which were dropped';

CREATE OR REPLACE FUNCTION @extschema@.federated_move_login(name text, role_name name) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	here CONSTANT bigint := (federated.server_identity()).system_identifier;
	role CONSTANT oid := to_regrole(quote_ident(role_name));
	was federated.logins;
BEGIN
	PERFORM federated.require_role('federated_admin', 'reassign a login to another role');
	PERFORM federated.require_argument('name', name), federated.require_argument('role_name', role_name);
	IF role IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'undefined_object',
			MESSAGE = format('role "%s" does not exist', role_name);
	END IF;
	SELECT * INTO was FROM federated.logins l WHERE l.name = federated_move_login.name FOR UPDATE;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('login "%s" does not exist', name),
			HINT = 'SELECT name, role_name FROM federated.logins;';
	END IF;
	-- What the role has owned so far stays under a name that nobody acts as, until an administrator moves it.
	UPDATE federated.logins l SET role_oid = NULL WHERE l.role_oid = role AND l.system_identifier = here AND l.name <> federated_move_login.name;
	UPDATE federated.logins l SET role_oid = role, role_name = federated_move_login.role_name, system_identifier = here WHERE l.name = federated_move_login.name;
	PERFORM federated.log_event(NULL, 'login_moved', jsonb_build_object('name', name, 'from', was.role_name, 'to', role_name));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_move_login(text, name) IS
	'Assign a login name to another role, which takes over its sessions, workloads and Island';
GRANT EXECUTE ON FUNCTION @extschema@.federated_move_login(text, name) TO federated_admin;

CREATE OR REPLACE FUNCTION @extschema@.federated_confirm_logins() RETURNS TABLE (name text, role_name name, found boolean)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	here CONSTANT bigint := (federated.server_identity()).system_identifier;
BEGIN
	PERFORM federated.require_role('federated_admin', 'confirm roles');
	UPDATE federated.logins l SET role_oid = r.oid, system_identifier = here
	FROM pg_roles r WHERE r.rolname = l.role_name AND l.system_identifier <> here AND l.name = federated.login_name(r.rolname);
	RETURN QUERY SELECT l.name, l.role_name, l.system_identifier = here AND EXISTS (SELECT FROM pg_roles r WHERE r.oid = l.role_oid)
	FROM federated.logins l ORDER BY 3, l.name COLLATE "C";
END
$$;
COMMENT ON FUNCTION @extschema@.federated_confirm_logins() IS
	'After a restore into another cluster, confirm that roles with the same names are the same users. Lists all logins,'
	' missing roles first';
GRANT EXECUTE ON FUNCTION @extschema@.federated_confirm_logins() TO federated_admin;
