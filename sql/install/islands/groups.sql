-- Groups: many Islands behind one token or role, such as the tenants of one database.
--
-- A group is a row of federated.islands that has max_islands and never trains, so it is invited, enrolled, revoked and
-- suspended like any Island. Its members are ordinary Islands. caller_island() resolves the member that a call names.
-- They inherit its suspension and account through the view effective_islands, and its sample cap through approved_samples().

CREATE OR REPLACE FUNCTION @extschema@.federated_register_group(host_id text, max_islands integer, role_name name DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	known federated.islands;
BEGIN
	PERFORM federated.require_role('federated_admin', 'register a group of Islands');
	PERFORM federated.require_argument('max_islands', max_islands);
	IF max_islands NOT BETWEEN 1 AND 100000 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "max_islands" is out of range',
			DETAIL = format('The value must be between 1 and 100000, but is %s.', max_islands);
	END IF;
	PERFORM federated.lock_group_of(host_id);
	SELECT * INTO known FROM federated.islands i WHERE i.host_id = federated_register_group.host_id;
	IF NOT FOUND THEN
		known.id := federated.add_island(host_id, '{}', role_name);
	ELSIF known.max_islands IS NULL THEN
		-- Whoever holds that Island's token or invitation would gain the group.
		RAISE EXCEPTION USING
			ERRCODE = 'unique_violation',
			MESSAGE = format('Island "%s" already exists and is not a group', host_id),
			HINT = 'Choose another name for the group.';
	ELSIF role_name IS NOT NULL AND known.role_name IS DISTINCT FROM federated.login_name(role_name)::name THEN
		RAISE EXCEPTION USING
			ERRCODE = 'unique_violation',
			MESSAGE = format('group "%s" already exists, and its role is not "%s"', host_id, role_name);
	END IF;
	UPDATE federated.islands i SET max_islands = federated_register_group.max_islands
	WHERE i.id = known.id AND i.max_islands IS DISTINCT FROM federated_register_group.max_islands;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'group_set', jsonb_build_object('host_id', host_id, 'max_islands', max_islands));
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_register_group(text, integer, name) IS
	'Register a group, whose token or role may add and act as up to max_islands Islands, or change its cap. A lower cap'
	' removes no member';
GRANT EXECUTE ON FUNCTION @extschema@.federated_register_group(text, integer, name) TO federated_admin;

CREATE OR REPLACE FUNCTION federated.require_group() RETURNS federated.islands
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own federated.islands;
BEGIN
	SELECT * INTO own FROM federated.islands i WHERE i.id = federated.authenticated_island() AND i.max_islands IS NOT NULL;
	IF NOT FOUND THEN
		-- As in require_island(): during a restore the caller may ask again.
		RAISE EXCEPTION USING
			ERRCODE = CASE WHEN federated.restoring() THEN 'undefined_object' ELSE 'insufficient_privilege' END,
			MESSAGE = format('"%s" is not a group of Islands', federated.caller_name()),
			HINT = 'An administrator can invite one with "fed workload invite --max-islands".';
	END IF;
	PERFORM federated.refuse_suspended(own);
	RETURN own;
END
$$;
COMMENT ON FUNCTION federated.require_group() IS
	'The calling group, whichever member it acts as; refuses (42501) everybody else and suspended groups';

CREATE OR REPLACE FUNCTION federated.require_member(host_id text) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT federated.islands := federated.require_group();
	member_id bigint;
BEGIN
	-- Only host_id is in WHERE: a plan from the time when the group was small would scan all its members.
	SELECT CASE WHEN i.group_name = own.host_id AND i.retired_at IS NULL THEN i.id END INTO member_id
	FROM federated.islands i WHERE i.host_id = require_member.host_id;
	IF member_id IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('"%s" is not an Island of group "%s"', federated.one_line(host_id, 100), own.host_id),
			DETAIL = 'The group has not added it, or has retired it.';
	END IF;
	RETURN member_id;
END
$$;
COMMENT ON FUNCTION federated.require_member(text) IS 'The id of an active member of the calling group, or an error (42501)';

-- At a row lock, a stream of renewals would overtake a suspension that waits. At an advisory lock they queue behind it.
CREATE OR REPLACE FUNCTION federated.group_gate(group_name text) RETURNS bigint
LANGUAGE sql IMMUTABLE
RETURN hashtextextended('federated.groups ' || group_name, 0);
COMMENT ON FUNCTION federated.group_gate(text) IS
	'Return the advisory lock at which a group''s changes of members and tokens queue with those of administrators';

CREATE OR REPLACE FUNCTION federated.hold_group() RETURNS federated.islands
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT federated.islands := federated.require_group();
BEGIN
	PERFORM federated.limit_idle();
	PERFORM pg_advisory_xact_lock_shared(federated.group_gate(own.host_id));
	RETURN federated.require_group();
END
$$;
COMMENT ON FUNCTION federated.hold_group() IS
	'Return the calling group, and delay administrators'' changes to it and its members until the transaction ends';

-- This locks the row and not the gate: two batches that share the gate would deadlock if both then needed it alone.
CREATE OR REPLACE FUNCTION federated.lock_members() RETURNS federated.islands
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own federated.islands := federated.hold_group();
BEGIN
	SELECT * INTO STRICT own FROM federated.islands i WHERE i.id = own.id FOR NO KEY UPDATE;
	RETURN own;
END
$$;
COMMENT ON FUNCTION federated.lock_members() IS
	'Return the calling group, and delay all other changes of its members until the transaction ends';

CREATE OR REPLACE FUNCTION federated.lock_group_of(host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- A caller with an argument of type name passes the collation "C", with which no index can find the Island.
	host CONSTANT text COLLATE "default" := host_id;
	island CONSTANT federated.islands := (SELECT i FROM federated.islands i WHERE i.host_id = host);
BEGIN
	IF island.max_islands IS NOT NULL OR island.group_name IS NOT NULL THEN
		PERFORM federated.limit_idle();
		PERFORM pg_advisory_xact_lock(federated.group_gate(coalesce(island.group_name, island.host_id)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.lock_group_of(text) IS
	'Take the first lock of an administrator''s change to a group or a member. Any other name is ignored';

-- Anybody can set the setting, so caller_island() checks the membership in every call.
CREATE OR REPLACE FUNCTION @extschema@.federated_act_as(host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF host_id IS NOT NULL THEN
		PERFORM federated.require_member(host_id);
	END IF;
	PERFORM set_config('federated_group.member', coalesce(host_id, ''), false);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_act_as(text) IS
	'Make all further calls of this connection as a member of the calling group, or with NULL as the group again. Over'
	' HTTP, send the header X-Federated-Member instead. Through a pooler, use SET LOCAL federated_group.member in each transaction';
GRANT EXECUTE ON FUNCTION @extschema@.federated_act_as(text) TO federated_island;

CREATE OR REPLACE FUNCTION federated.members_of(island federated.islands) RETURNS SETOF federated.islands
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT * FROM federated.islands i WHERE i.group_name = island.host_id AND i.retired_at IS NULL ORDER BY i.id;
END
$$;
COMMENT ON FUNCTION federated.members_of(federated.islands) IS 'The members of a group that are not retired; no rows for any other Island';

-- The longest prefix wins, so "acme" and "acme.eu" can both be groups. Administrators have always been free to choose any name.
CREATE OR REPLACE FUNCTION federated.check_group_prefix(host_id text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	prefixes CONSTANT text[] := ARRAY(SELECT left(host_id, n - 1) FROM generate_series(1, length(host_id)) n WHERE substr(host_id, n, 1) = '.');
	holder federated.islands;
BEGIN
	SELECT * INTO holder FROM federated.islands i
	WHERE i.host_id = ANY (prefixes) AND i.max_islands IS NOT NULL ORDER BY length(i.host_id) DESC LIMIT 1;
	IF NOT FOUND OR holder.id = federated.authenticated_island() THEN
		RETURN;
	ELSIF NOT federated.caller_is('federated_admin') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('name "%s" is reserved for the members of group "%s"', host_id, holder.host_id),
			HINT = format('Choose a name that does not begin with "%s.".', holder.host_id);
	END IF;
	PERFORM federated.warn(
		format('"%s" has the prefix of group "%s", but is not its member', host_id, holder.host_id),
		detail => 'The limits of the group do not apply to it, and the group can no longer add a member of this name.');
END
$$;
COMMENT ON FUNCTION federated.check_group_prefix(text) IS
	'Refuse (42501) a new name that begins with the name of another group and a dot. An administrator only gets a warning';

-- A retired member counts until its sessions end, or a group could send any number of updates to one round.
CREATE OR REPLACE FUNCTION federated.require_room(own federated.islands, newcomer text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	others bigint := (SELECT g.at_most FROM federated.group_sizes g WHERE g.island_id = own.id);
BEGIN
	IF others IS NULL OR others >= own.max_islands THEN
		SELECT count(*) INTO others FROM federated.islands i
		WHERE i.group_name = own.host_id AND i.host_id <> newcomer
		  AND (i.retired_at IS NULL OR i.suspended_at IS NOT NULL OR EXISTS (
				SELECT FROM federated.participants p JOIN federated.sessions s ON s.id = p.session_id
				WHERE p.island_id = i.id AND s.finished_at IS NULL));
	END IF;
	INSERT INTO federated.group_sizes VALUES (own.id, others + 1)
	ON CONFLICT (island_id) DO UPDATE SET at_most = excluded.at_most;
	IF others >= own.max_islands THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('group "%s" has reached its cap of %s Islands', own.host_id, own.max_islands),
			DETAIL = 'Suspended members count, and retired ones count until their sessions have ended.',
			HINT = CASE WHEN own.max_islands < 100000
				THEN 'An administrator can raise the cap with federated_register_group(host_id, max_islands).'
				ELSE 'This is the highest cap. Retire members with federated_retire_member(), or use another group.'
				END;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_room(federated.islands, text) IS 'Refuse (55000) a member that would exceed the cap of its group';

CREATE OR REPLACE FUNCTION @extschema@.federated_add_member(host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT federated.islands := federated.lock_members();
	member federated.islands;
BEGIN
	PERFORM federated.require_argument('host_id', host_id);
	PERFORM federated.require_read_committed();
	SELECT * INTO member FROM federated.islands i WHERE i.host_id = federated_add_member.host_id AND i.group_name = own.host_id;
	IF FOUND AND member.retired_at IS NULL THEN
		RETURN;
	ELSIF NOT FOUND AND NOT starts_with(host_id, own.host_id || '.') THEN
		-- The group could otherwise take the name that an administrator is about to give to another site.
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "host_id" is not valid',
			DETAIL = format('The value is "%s", but must begin with "%s.".', federated.one_line(host_id, 100), own.host_id);
	END IF;
	PERFORM federated.require_room(own, host_id);
	IF member.id IS NULL THEN
		member.id := federated.add_island(host_id, '{}', NULL);
	ELSE
		-- The retirement could not see a token that was being renewed, and that token must not start to work now.
		PERFORM federated.revoke_device_tokens(member);
	END IF;
	UPDATE federated.islands i SET group_name = own.host_id, retired_at = NULL WHERE i.id = member.id;
	-- The group may have erased the key of a retired member.
	PERFORM federated.allow_new_identity(host_id);
	PERFORM federated.log_event(NULL, 'member_added', jsonb_build_object('host_id', host_id, 'group', own.host_id));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_add_member(text) IS
	'Register an Island in the calling group, or bring a retired one back. Its name is the group''s name, a dot, and any'
	' suffix. Repeating the call changes nothing';
GRANT EXECUTE ON FUNCTION @extschema@.federated_add_member(text) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_members() RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT federated.islands := federated.require_group();
BEGIN
	RETURN (SELECT coalesce(json_agg(m ORDER BY m.host_id COLLATE "C"), '[]') FROM (
		SELECT i.host_id, i.retired_at IS NOT NULL AS retired, i.suspended_at IS NOT NULL AS suspended,
			   federated.last_heard(i.id) AS last_seen, federated.credits(coalesce(a.balance, 0)) AS credits,
			   (SELECT count(*) FROM federated.updates u WHERE u.island_id = i.id AND u.state = 'accepted') AS updates
		FROM federated.islands i LEFT JOIN federated.accounts a ON a.kind = 'island' AND a.holder = i.host_id
		WHERE i.group_name = own.host_id) m);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_members() IS
	'List the Islands of the calling group as an array of {host_id, retired, suspended, last_seen, credits, updates}';
GRANT EXECUTE ON FUNCTION @extschema@.federated_members() TO federated_island;

-- A member without a row has not introduced itself yet. A row that is locked is being written by the member's own call.
CREATE OR REPLACE FUNCTION @extschema@.federated_heartbeat_members(host_ids text[], workload text, fed_version text)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
-- The planner takes a new group for a few rows, and would compare each member with each name.
SET enable_nestloop = off SET jit = off
AS $$
DECLARE
	own CONSTANT federated.islands := federated.require_group();
	oldest timestamptz;
	members bigint[];
	is_updated boolean;
BEGIN
	PERFORM federated.require_argument('host_ids', host_ids);
	PERFORM federated.note_heartbeat(own.id), federated.note_version(own.id, fed_version);
	WITH heard AS (
		UPDATE federated.heartbeats h
		SET last_seen = clock_timestamp(), gone = false, fed_version = federated_heartbeat_members.fed_version
		FROM (SELECT b.island_id, b.last_seen, b.fed_version
			  FROM federated.heartbeats b JOIN federated.islands i ON i.id = b.island_id
			  WHERE i.host_id IN (SELECT unnest(host_ids)) AND i.group_name = own.host_id AND i.retired_at IS NULL AND i.suspended_at IS NULL
			  FOR NO KEY UPDATE OF b SKIP LOCKED) previous
		WHERE h.island_id = previous.island_id
		RETURNING h.island_id, previous.last_seen, h.fed_version IS DISTINCT FROM previous.fed_version AS has_changed)
	SELECT min(heard.last_seen), array_agg(heard.island_id), bool_or(heard.has_changed)
	INTO oldest, members, is_updated FROM heard;
	PERFORM federated.keep_processes(members, workload, fed_version);
	IF is_updated OR oldest < clock_timestamp() - federated.island_timeout() THEN
		PERFORM federated.wake_worker();
	END IF;
	PERFORM federated.make_lazy();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_heartbeat_members(text[], text, text) IS
	'The same, from a client that states its version of fed. workload may be NULL';
GRANT EXECUTE ON FUNCTION @extschema@.federated_heartbeat_members(text[], text, text) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_heartbeat_members(host_ids text[], workload text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN PERFORM @extschema@.federated_heartbeat_members(host_ids, workload, NULL); END $$;
COMMENT ON FUNCTION @extschema@.federated_heartbeat_members(text[], text) IS
	'The same, from a process that serves only the workload with this name';
GRANT EXECUTE ON FUNCTION @extschema@.federated_heartbeat_members(text[], text) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_heartbeat_members(host_ids text[]) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN PERFORM @extschema@.federated_heartbeat_members(host_ids, NULL, NULL); END $$;
COMMENT ON FUNCTION @extschema@.federated_heartbeat_members(text[]) IS
	'Send one heartbeat for the calling group and these of its Islands. Any other name is ignored';
GRANT EXECUTE ON FUNCTION @extschema@.federated_heartbeat_members(text[]) TO federated_island;
