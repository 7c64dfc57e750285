-- The end of a site's access to a workload: its removal, and its replacement by another machine.

CREATE OR REPLACE FUNCTION federated.lock_site(workload federated.workloads, host_id text, action text)
RETURNS federated.islands
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	site federated.islands;
BEGIN
	PERFORM federated.require_role('federated_creator', format('%s a site', action));
	PERFORM federated.require_owner(workload.owner_role, format('%s a site of workload "%s"', action, workload.name));
	site := federated.get_island(host_id);
	IF site.group_name IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('cannot %s Island "%s" because it is a member of a group', action, host_id),
			HINT = format('Name the group "%s". An administrator can suspend a single member.', site.group_name);
	END IF;
	PERFORM federated.require_read_committed(), federated.limit_idle();
	PERFORM pg_advisory_xact_lock(federated.site_gate(site, workload.id));
	RETURN site;
END
$$;
COMMENT ON FUNCTION federated.lock_site(federated.workloads, text, text) IS
	'Check that the caller may remove or readmit a site, and keep the site from accepting the workload meanwhile';

CREATE OR REPLACE FUNCTION federated.take_out_of_sessions(site federated.islands, workload_id bigint) RETURNS uuid[]
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions;
	affected uuid[] := '{}';
BEGIN
	FOR session IN
		SELECT * FROM federated.sessions s
		WHERE s.workload_id = take_out_of_sessions.workload_id AND s.finished_at IS NULL ORDER BY s.id FOR SHARE
	LOOP
		-- A session that still recruits forgets an Island without consent, and does not count it as a drop-out.
		IF session.started_at IS NULL THEN
			PERFORM federated.uninvite_absent(session);
			CONTINUE;
		END IF;
		PERFORM federated.leave_session(session.id, i, 'removed from the workload')
		FROM federated.participants p JOIN federated.islands i ON i.id = p.island_id
		WHERE p.session_id = session.id AND p.left_at IS NULL AND site.host_id IN (i.host_id, i.group_name)
		ORDER BY i.id;
		IF FOUND THEN
			affected := affected || session.id;
		END IF;
	END LOOP;
	RETURN affected;
END
$$;
COMMENT ON FUNCTION federated.take_out_of_sessions(federated.islands, bigint) IS
	'Make an Island, or the members of a group, leave the running sessions of a workload, and return those sessions';

CREATE OR REPLACE FUNCTION @extschema@.federated_remove_site(workload_id bigint, host_id text,
															 reason text DEFAULT NULL) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
	site CONSTANT federated.islands := federated.lock_site(workload, host_id, 'remove');
	had_invitation CONSTANT boolean := federated.revoke_codes(workload.id, host_id);
	left_sessions uuid[];
BEGIN
	DELETE FROM federated.consents c USING federated.islands i
	WHERE c.workload_id = workload.id AND c.island_id = i.id AND site.host_id IN (i.host_id, i.group_name);
	-- If it is readmitted, the other sites are asked as for any newcomer.
	DELETE FROM federated.partners p WHERE p.workload_id = workload.id AND p.island_id = site.id;
	left_sessions := federated.take_out_of_sessions(site, workload.id);
	-- A name that no site has ever used needs no record.
	IF NOT federated.release_name(workload.id, host_id) THEN
		INSERT INTO federated.removed_sites (island_id, workload_id, removed_by, reason)
		VALUES (site.id, workload.id, federated.caller_name(), federated.one_line(reason)) ON CONFLICT DO NOTHING;
		IF FOUND THEN
			PERFORM federated.log_event(NULL, 'site_removed', jsonb_build_object(
				'workload_id', workload.id, 'host_id', host_id, 'reason', federated.one_line(reason)));
		END IF;
	END IF;
	PERFORM federated.warn_of_departed(v) FROM federated.current_version(workload.id) v WHERE v.id IS NOT NULL;
	PERFORM federated.wake_worker(), federated.make_durable();
	RETURN json_build_object('host_id', host_id, 'left_sessions', left_sessions, 'invitation_revoked', had_invitation);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_remove_site(bigint, text, text) IS
	'Remove an Island or group from a workload. It leaves the running sessions, loses its invitation, and can neither'
	' accept the workload nor download its models. The site is told the reason. For the owner and administrators';
GRANT EXECUTE ON FUNCTION @extschema@.federated_remove_site(bigint, text, text) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.readmit(site federated.islands, workload_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	DELETE FROM federated.removed_sites r WHERE r.island_id = site.id AND r.workload_id = readmit.workload_id;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'site_readmitted',
									jsonb_build_object('workload_id', workload_id, 'host_id', site.host_id));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.readmit(federated.islands, bigint) IS 'Lift the removal of a site from a workload, if any';

CREATE OR REPLACE FUNCTION @extschema@.federated_readmit_site(workload_id bigint, host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
BEGIN
	PERFORM federated.readmit(federated.lock_site(workload, host_id, 'readmit'), workload.id);
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_readmit_site(bigint, text) IS
	'Let a removed site accept a workload again with the credential that it has. Redeeming a new invitation code for'
	' the workload also readmits it';
GRANT EXECUTE ON FUNCTION @extschema@.federated_readmit_site(bigint, text) TO federated_creator;

-- Replacement: a redeemed invitation ends the credentials with which an earlier machine served the same workload.

CREATE OR REPLACE FUNCTION federated.valid_tokens(site federated.islands) RETURNS SETOF federated.tokens
LANGUAGE sql STABLE
BEGIN ATOMIC
	SELECT t FROM federated.tokens t
	WHERE t.host_id = site.host_id AND t.role = 'federated_island' AND t.revoked_at IS NULL AND t.expires_at > now();
END;
COMMENT ON FUNCTION federated.valid_tokens(federated.islands) IS 'List the tokens with which an Island can call';

CREATE OR REPLACE FUNCTION federated.has_joined(site federated.islands, workload_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	members CONSTANT bigint[] := site.id || ARRAY(SELECT m.id FROM federated.members_of(site) m);
BEGIN
	RETURN federated.consenting_islands(workload_id, members) <> '{}' OR federated.is_removed(site.id, workload_id)
		OR EXISTS (SELECT FROM federated.participants p JOIN federated.sessions s ON s.id = p.session_id
				   WHERE p.island_id = ANY (members) AND s.workload_id = has_joined.workload_id);
END
$$;
COMMENT ON FUNCTION federated.has_joined(federated.islands, bigint) IS
	'Test whether an Island or group takes part in a workload, or once did';

-- A token from an invitation code belongs to one workload. A login and all other tokens belong to the whole Island, so
-- they end only if they are what the site has used for this workload.
CREATE OR REPLACE FUNCTION federated.replaces_shared_credentials(site federated.islands, workload_id bigint)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN workload_id IS NULL OR federated.has_joined(site, workload_id) AND NOT EXISTS (
		SELECT FROM federated.valid_tokens(site) t WHERE t.workload_id = replaces_shared_credentials.workload_id);
END
$$;
COMMENT ON FUNCTION federated.replaces_shared_credentials(federated.islands, bigint) IS
	'Test whether an invitation to a workload, or with NULL to any, replaces credentials that are not bound to one';

CREATE OR REPLACE FUNCTION federated.replaced_tokens(site federated.islands, workload_id bigint)
RETURNS SETOF federated.tokens
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	with_shared CONSTANT boolean := federated.replaces_shared_credentials(site, workload_id);
BEGIN
	RETURN QUERY SELECT * FROM federated.valid_tokens(site) t
	WHERE coalesce(t.workload_id = replaced_tokens.workload_id, with_shared);
END
$$;
COMMENT ON FUNCTION federated.replaced_tokens(federated.islands, bigint) IS
	'List the tokens that end when an Island redeems an invitation to a workload, or with NULL to any';

CREATE OR REPLACE FUNCTION federated.hand_over(invitation federated.tokens) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	site federated.islands;
	ends_login boolean;
	family uuid;
BEGIN
	-- Of two machines that redeem invitations at once, the second must see the token of the first.
	SELECT * INTO STRICT site FROM federated.islands i WHERE i.host_id = invitation.host_id FOR NO KEY UPDATE;
	ends_login := site.role_name IS NOT NULL AND federated.replaces_shared_credentials(site, invitation.workload_id);
	FOREACH family IN ARRAY ARRAY(
		SELECT DISTINCT t.family FROM federated.replaced_tokens(site, invitation.workload_id) t ORDER BY 1)
	LOOP
		PERFORM federated.revoke_family(family, is_replaced => true);
		PERFORM federated.log_event(NULL, 'token_revoked', jsonb_build_object('jti', family, 'subject', site.host_id));
	END LOOP;
	-- Every call looks its Island up by the role, so this also shuts out connections that are already open.
	IF ends_login THEN
		UPDATE federated.logins l SET lost_island = site.host_id WHERE l.name = site.role_name;
		UPDATE federated.islands i SET role_name = NULL WHERE i.id = site.id;
	END IF;
	PERFORM federated.readmit(site, invitation.workload_id);
END
$$;
COMMENT ON FUNCTION federated.hand_over(federated.tokens) IS
	'Give an Island to the machine that is redeeming this invitation, before that machine gets its credential';
