-- Islands: who is calling, registration and removal.

CREATE OR REPLACE FUNCTION federated.authenticated_row() RETURNS federated.islands
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	claimed text;
	own federated.islands;
BEGIN
	-- Two queries, so that each finds its row by an index: every call of every Island comes here.
	IF NOT federated.caller_is('federated_island') THEN
		RETURN NULL;
	ELSIF session_user = 'federated_authenticator' THEN
		claimed := federated.caller_claims() ->> 'host_id';
		SELECT * INTO own FROM federated.islands i WHERE i.host_id = claimed;
	ELSE
		claimed := federated.login_name(session_user);
		SELECT * INTO own FROM federated.islands i WHERE i.role_name = claimed::name;
	END IF;
	RETURN own;
END
$$;
COMMENT ON FUNCTION federated.authenticated_row() IS
	'Return the Island or group that the caller has logged in as, or NULL';

CREATE OR REPLACE FUNCTION federated.authenticated_island() RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (federated.authenticated_row()).id;
END
$$;
COMMENT ON FUNCTION federated.authenticated_island() IS
	'Return the id of the Island or group that the caller has logged in as, or NULL';

CREATE OR REPLACE FUNCTION federated.named_member() RETURNS text
LANGUAGE sql STABLE
RETURN coalesce(nullif(current_setting('federated_group.member', true), ''),
				CASE WHEN session_user = 'federated_authenticator'
					 THEN nullif(current_setting('request.headers', true), '')::json ->> 'x-federated-member' END);
COMMENT ON FUNCTION federated.named_member() IS 'Return the member for which a group claims to act, or NULL';

-- A name that is not a member is an error and not NULL, because callers that are no Island may see more.
CREATE OR REPLACE FUNCTION federated.caller_island() RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	member CONSTANT text := federated.named_member();
BEGIN
	RETURN CASE WHEN member IS NULL THEN (federated.authenticated_row()).id ELSE federated.require_member(member) END;
END
$$;
COMMENT ON FUNCTION federated.caller_island() IS
	'The Island that is calling, or the member that its group acts as; NULL when the caller is none';
GRANT EXECUTE ON FUNCTION federated.caller_island()
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;

-- What only reads is for others as well, so it does not ask for an Island as require_island() does.
CREATE OR REPLACE FUNCTION federated.reading_island() RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT bigint := federated.caller_island();
BEGIN
	PERFORM FROM federated.effective_islands i WHERE i.id = me AND i.suspended_at IS NULL AND i.retired_at IS NULL;
	RETURN CASE WHEN FOUND THEN me END;
END
$$;
COMMENT ON FUNCTION federated.reading_island() IS
	'The Island that is calling and may read what its sessions have; NULL when the caller is none, or is suspended or retired';

CREATE OR REPLACE FUNCTION federated.effective_island(island federated.islands) RETURNS federated.islands
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF island.group_name IS NOT NULL THEN
		SELECT i.suspended_at, i.suspend_reason, i.account_id INTO island.suspended_at, island.suspend_reason, island.account_id
		FROM federated.effective_islands i WHERE i.id = island.id;
	END IF;
	RETURN island;
END
$$;
COMMENT ON FUNCTION federated.effective_island(federated.islands) IS 'A row of federated.islands with the values of effective_islands';

CREATE OR REPLACE FUNCTION federated.refuse_suspended(island federated.islands) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF island.suspended_at IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('Island "%s" is suspended', island.host_id),
			DETAIL = island.suspend_reason;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.refuse_suspended(federated.islands) IS 'Refuse (42501) an Island that an administrator has suspended';

CREATE OR REPLACE FUNCTION federated.identify_island() RETURNS federated.islands
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands;
BEGIN
	IF federated.named_member() IS NULL THEN
		me := federated.authenticated_row();
	ELSE
		me.id := federated.caller_island();
		SELECT * INTO me FROM federated.islands i WHERE i.id = me.id;
	END IF;
	IF me.id IS NULL THEN
		PERFORM federated.refuse_replaced_login();
		-- Who was one before, and finds a list that is still to be restored, asks again after such a code.
		RAISE EXCEPTION USING
			ERRCODE = CASE WHEN federated.restoring() OR NOT (SELECT q.is_called FROM federated.islands_id_seq q)
						   THEN 'undefined_object' ELSE 'insufficient_privilege' END,
			MESSAGE = format('"%s" is not an Island', federated.caller_name()),
			HINT = CASE WHEN starts_with(federated.caller_name(), session_user || ' (')
						THEN format('This name used to belong to another role. An administrator can reassign it: SELECT'
									' federated_move_login(%1$L, %1$L);', session_user)
						WHEN current_setting('role') NOT IN ('none', federated.caller_role())
							 AND current_setting('role') !~ '^federated_'
						THEN format('SET ROLE does not change the caller. Log in as that role, or as a superuser run:'
									' SET SESSION AUTHORIZATION %I;', current_setting('role'))
						ELSE 'An administrator can register it with federated_register_island(host_id, capabilities, role_name).' END;
	END IF;
	IF me.group_name IS NOT NULL AND me.suspended_at IS NULL THEN
		SELECT g.suspended_at INTO me.suspended_at FROM federated.islands g WHERE g.host_id = me.group_name;
	END IF;
	IF me.suspended_at IS NOT NULL THEN
		PERFORM federated.refuse_suspended(federated.effective_island(me));
	END IF;
	-- A member may have a token of its own.
	IF me.retired_at IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('Island "%s" was retired by group "%s"', me.host_id, me.group_name);
	END IF;
	RETURN me;
END
$$;
COMMENT ON FUNCTION federated.identify_island() IS
	'Return the calling Island without noting a heartbeat. Refuses (42501) other callers, suspended and retired ones';

CREATE OR REPLACE FUNCTION federated.require_island() RETURNS federated.islands
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.identify_island();
BEGIN
	PERFORM federated.note_heartbeat(me.id);
	RETURN me;
END
$$;
COMMENT ON FUNCTION federated.require_island() IS
	'The calling Island, heard from just now; refuses (42501) everybody else, and suspended or retired ones';

CREATE OR REPLACE FUNCTION federated.require_capabilities(capabilities jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument('capabilities', capabilities);
	IF jsonb_typeof(capabilities) <> 'object'
		OR (capabilities ? 'tags' AND (jsonb_typeof(capabilities -> 'tags') <> 'array'
									   OR jsonb_path_exists(capabilities, '$.tags[*] ? (@.type() != "string")')))
		OR pg_column_size(capabilities) > 65536 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'capabilities are not valid',
			DETAIL = 'They must be a JSON object of at most 64 kB, and "tags" must be an array of strings if present.';
	END IF;
	PERFORM federated.require_json_size('capabilities', capabilities, 65536);
END
$$;
COMMENT ON FUNCTION federated.require_capabilities(jsonb) IS 'Refuse (22023) malformed capabilities';

CREATE OR REPLACE FUNCTION federated.add_island(host_id text, capabilities jsonb, role_name name) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- Beside an argument of type name, host_id has the collation "C", with which no index can find it.
	host CONSTANT text COLLATE "default" := host_id;
	new_id bigint;
BEGIN
	PERFORM federated.require_argument('host_id', host_id);
	PERFORM federated.require_capabilities(capabilities);
	IF host_id !~ '^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "host_id" is not valid',
			DETAIL = format('The value is "%s", but must be 1 to 100 letters, digits, dots, underscores or hyphens,'
							' starting with a letter or digit.', host_id);
	END IF;
	IF role_name IS NOT NULL AND NOT EXISTS (SELECT FROM pg_roles r WHERE r.rolname = role_name
											 AND pg_has_role(r.oid, 'federated_island', 'USAGE')) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('role "%s" cannot be an Island', role_name),
			DETAIL = 'It does not exist or does not have the privileges of "federated_island".',
			HINT = format('CREATE ROLE %1$I LOGIN; GRANT federated_island TO %1$I;', role_name);
	END IF;

	PERFORM federated.note_login(role_name) WHERE role_name IS NOT NULL;
	INSERT INTO federated.islands (host_id, capabilities, role_name, account_id)
	VALUES (host_id, capabilities, federated.login_name(role_name), federated.open_account('island', host))
	ON CONFLICT DO NOTHING RETURNING id INTO new_id;
	IF new_id IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'unique_violation',
			MESSAGE = concat('Island "', host_id, '"', ' or one with role "' || role_name || '"', ' already exists');
	END IF;
	PERFORM federated.check_group_prefix(host);
	PERFORM federated.log_event(NULL, 'island_registered', jsonb_build_object('host_id', host_id, 'role_name', role_name));
	RETURN new_id;
END
$$;
COMMENT ON FUNCTION federated.add_island(text, jsonb, name) IS 'Register an Island; the caller has checked the privilege';

CREATE OR REPLACE FUNCTION @extschema@.federated_register_island(host_id text, capabilities jsonb DEFAULT '{}',
																 role_name name DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_role('federated_admin', 'register an Island');
	RETURN federated.add_island(host_id, capabilities, role_name);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_register_island(text, jsonb, name) IS
	'Register an Island with its login role, which must be a member of federated_island';
GRANT EXECUTE ON FUNCTION @extschema@.federated_register_island(text, jsonb, name) TO federated_admin;

CREATE OR REPLACE FUNCTION federated.get_island(host_id text) RETURNS federated.islands
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_row federated.islands;
BEGIN
	PERFORM federated.require_argument('host_id', host_id);
	SELECT * INTO found_row FROM federated.islands i WHERE i.host_id = get_island.host_id;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('Island "%s" does not exist', host_id);
	END IF;
	RETURN found_row;
END
$$;
COMMENT ON FUNCTION federated.get_island(text) IS 'An Island by host_id, or an error (P0002)';

CREATE OR REPLACE FUNCTION @extschema@.federated_suspend_island(host_id text, reason text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island federated.islands;
BEGIN
	PERFORM federated.require_role('federated_admin', 'suspend an Island');
	PERFORM federated.require_argument('reason', reason);
	reason := federated.one_line(reason);
	PERFORM federated.lock_group_of(host_id);
	island := federated.get_island(host_id);
	UPDATE federated.islands i SET suspended_at = now(), suspend_reason = reason
	WHERE i.id = island.id AND i.suspended_at IS NULL;
	IF FOUND THEN
		-- A retired member counts against its group's cap again.
		DELETE FROM federated.group_sizes z USING federated.islands g
		WHERE g.host_id = island.group_name AND z.island_id = g.id AND island.retired_at IS NOT NULL;
		PERFORM federated.revoke_device_tokens(island);
		PERFORM federated.log_event(NULL, 'island_suspended', jsonb_build_object('host_id', host_id, 'reason', reason));
		PERFORM federated.wake_worker();
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_suspend_island(text, text) IS
	'Reject all calls from an Island, or from all members of a group, until it is reinstated, and drop it from open rounds';
GRANT EXECUTE ON FUNCTION @extschema@.federated_suspend_island(text, text) TO federated_admin;

CREATE OR REPLACE FUNCTION @extschema@.federated_reinstate_island(host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island federated.islands;
BEGIN
	PERFORM federated.require_role('federated_admin', 'reinstate an Island');
	PERFORM federated.lock_group_of(host_id);
	island := federated.get_island(host_id);
	UPDATE federated.islands i SET suspended_at = NULL, suspend_reason = NULL
	WHERE i.id = island.id AND i.suspended_at IS NOT NULL;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'island_reinstated', jsonb_build_object('host_id', host_id));
	END IF;
	IF island.group_name IS NOT NULL AND (federated.effective_island(island)).suspended_at IS NOT NULL THEN
		PERFORM federated.warn(
			format('Island "%s" stays suspended with its group "%s"', host_id, island.group_name),
			hint => format('Reinstate the group with federated_reinstate_island(%L).', island.group_name));
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_reinstate_island(text) IS 'Undo federated_suspend_island()';
GRANT EXECUTE ON FUNCTION @extschema@.federated_reinstate_island(text) TO federated_admin;

CREATE OR REPLACE FUNCTION @extschema@.federated_remove_island(host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island federated.islands;
BEGIN
	PERFORM federated.require_role('federated_admin', 'remove an Island');
	PERFORM federated.require_read_committed();
	PERFORM federated.lock_group_of(host_id);
	island := federated.get_island(host_id);
	PERFORM federated.limit_idle();
	-- The next group of this name would inherit the members.
	IF EXISTS (SELECT FROM federated.islands i WHERE i.group_name = island.host_id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_in_use',
			MESSAGE = format('group "%s" has members', host_id),
			HINT = 'Remove its members first, or suspend the group with federated_suspend_island(host_id, reason).';
	END IF;
	PERFORM federated.lock_chain(NULL);
	BEGIN
		-- Refused calls are no part in a session. They stay, and count.
		UPDATE federated.rejections r SET island_id = NULL WHERE r.island_id = island.id;
		DELETE FROM federated.islands i WHERE i.id = island.id;
		-- Its credits would be those of the next one by its name.
		DELETE FROM federated.accounts a WHERE a.kind = 'island' AND a.holder = island.host_id;
	EXCEPTION WHEN foreign_key_violation THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_in_use',
			MESSAGE = format('Island "%s" has taken part in a session or received credits', host_id),
			DETAIL = 'It cannot be removed, because its updates and its account must stay on record.',
			HINT = 'Suspend it instead with federated_suspend_island(host_id, reason).';
	END;
	-- Another one may get its name.
	UPDATE federated.tokens t SET revoked_at = now() WHERE t.host_id = island.host_id AND t.revoked_at IS NULL;
	PERFORM federated.log_event(NULL, 'island_removed', jsonb_build_object('host_id', host_id));
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_remove_island(text) IS
	'Remove an Island that has never taken part in a session, and revoke its tokens';
GRANT EXECUTE ON FUNCTION @extschema@.federated_remove_island(text) TO federated_admin;
