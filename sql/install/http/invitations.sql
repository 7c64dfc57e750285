-- Invitations by a short code: for one site and one workload.
--
-- Behind the code stands an invitation as federated_invite_island() makes it. Looking at it does not use it up:
-- only enroll() does. The code itself is not kept.

CREATE OR REPLACE FUNCTION federated.code_digest(purpose text, code text) RETURNS bytea
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT sha256(convert_to(purpose || ' ' || upper(regexp_replace(code, '[^0-9A-Za-z]', '', 'g')), 'UTF8')) $$;
COMMENT ON FUNCTION federated.code_digest(text, text) IS 'What a code is for a purpose, however it is typed';

-- No letter or digit that looks like another one. 80 bits.
CREATE OR REPLACE FUNCTION federated.new_code() RETURNS text
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT string_agg(substr('23456789ABCDEFGHJKLMNPQRSTUVWXYZ', get_byte(drawn, place) % 32 + 1, 1)
					  || CASE WHEN place IN (3, 7, 11) THEN '-' ELSE '' END, '' ORDER BY place)
	FROM federated.random_bytes(16) drawn, generate_series(0, 15) place
$$;
COMMENT ON FUNCTION federated.new_code() IS 'A code that people can type, such as K7QM-3RXP-9TWD-5HJF';

-- A code gives the identity of its Island, so an owner gets none for an Island that has joined or that others registered.
CREATE OR REPLACE FUNCTION federated.prepare_owner_invitation(workload federated.workloads, host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island_id bigint;
BEGIN
	IF NOT federated.setting('owner_invites')::boolean THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = 'permission denied to invite a site',
			DETAIL = 'Only administrators can invite sites to this coordinator.',
			HINT = 'Ask an administrator for the invitation, or to turn on the setting "federated.owner_invites".';
	END IF;
	PERFORM federated.require_read_committed();
	IF NOT EXISTS (SELECT FROM federated.islands i WHERE i.host_id = prepare_owner_invitation.host_id) THEN
		island_id := federated.add_island(host_id, '{}', NULL);
		UPDATE federated.islands i SET invited_to = workload.id WHERE i.id = island_id;
	ELSIF NOT federated.is_unclaimed(federated.get_island(host_id), workload.id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('permission denied to invite Island "%s"', host_id),
			DETAIL = 'The Island has already joined, or was not first invited to this workload by the workload''s owner.',
			HINT = CASE WHEN federated.is_removed((federated.get_island(host_id)).id, workload.id)
						THEN federated.by_interface('Readmit the site with federated_readmit_site(workload_id, host_id).',
													fed => 'Readmit the site with "fed workload remove --undo".')
						ELSE 'Invite the site under another name, or ask an administrator.' END;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.prepare_owner_invitation(federated.workloads, text) IS
	'Refuse (42501) an invitation by a creator, or else register its Island for this workload alone';

CREATE OR REPLACE FUNCTION federated.require_can_join(island federated.islands, workload federated.workloads) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF island.group_name IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('cannot invite Island "%s" because it is a member of a group', island.host_id),
			HINT = format('Invite the group "%s", or invite the site under another name.', island.group_name);
	ELSIF island.suspended_at IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('cannot invite Island "%s" because it is suspended', island.host_id),
			HINT = format('An administrator can reinstate it with federated_reinstate_island(%L).', island.host_id);
	ELSIF island.max_islands IS NOT NULL AND workload.training ->> 'recipe' = 'image' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('cannot invite group "%s" to workload "%s"', island.host_id, workload.name),
			DETAIL = 'The recipe "image" reads a folder, which "fed join --by" cannot divide by tenant.',
			HINT = 'Invite each tenant under a name of its own, without --max-islands.';
	ELSIF island.max_islands IS NOT NULL AND length(island.host_id) > 87 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('cannot invite group "%s" because its name is too long', island.host_id),
			DETAIL = 'The name of an Island has at most 100 characters, and "fed join --by" appends 13 for each tenant.',
			HINT = 'Choose a name of at most 87 characters.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_can_join(federated.islands, federated.workloads) IS
	'Refuse (55000) to invite an Island or group that could not use the code';

CREATE OR REPLACE FUNCTION federated.other_workload_notice(site federated.islands, workload_id bigint) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('Island "%s" also has workload "%s": redeem this code on the machine and as the user that run this'
				  ' Island, because elsewhere it replaces the Island''s identity key and, with "fed serve", its login',
				  site.host_id, w.name)
	FROM federated.workloads w
	WHERE w.id <> $2 AND w.id IN (
		SELECT c.workload_id FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id
		WHERE site.host_id IN (i.host_id, i.group_name)
		UNION
		SELECT t.workload_id FROM federated.tokens t
		WHERE t.host_id = site.host_id AND t.revoked_at IS NULL AND t.expires_at > now())
	ORDER BY w.id LIMIT 1
$$;
COMMENT ON FUNCTION federated.other_workload_notice(federated.islands, bigint) IS
	'Return the notice that an Island has accepted or was invited to another workload, or NULL';

-- The advice is part of the message, because the HTTP API and the Python package pass on no hint of a notice.
CREATE OR REPLACE FUNCTION federated.invitation_notice(workload_id bigint, host_id text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	site CONSTANT federated.islands := (SELECT i FROM federated.islands i WHERE i.host_id = invitation_notice.host_id);
	workload CONSTANT text := (SELECT w.name FROM federated.workloads w WHERE w.id = workload_id);
	is_removed CONSTANT boolean := federated.is_removed(site.id, workload_id);
	ends_shared boolean;
	notice text;
BEGIN
	-- Only administrators can invite a name that is in use.
	IF site.id IS NULL OR NOT federated.caller_is('federated_admin') THEN
		RETURN NULL;
	END IF;
	ends_shared := federated.replaces_shared_credentials(site, workload_id) AND (site.role_name IS NOT NULL
		OR EXISTS (SELECT FROM federated.valid_tokens(site) t WHERE t.workload_id IS NULL OR workload IS NULL));
	IF ends_shared OR NOT is_removed AND EXISTS (SELECT FROM federated.replaced_tokens(site, workload_id)) THEN
		notice := format('Island "%s" has already joined%s. Once another machine redeems the new invitation, the'
						 ' present one stops working for %s', host_id, ' workload "' || workload || '"',
						 CASE WHEN ends_shared THEN 'all its workloads' ELSE 'this workload' END);
	END IF;
	RETURN nullif(concat_ws('. ', notice,
		CASE WHEN is_removed THEN format(
			'Island "%s" was removed from workload "%s", and the new invitation readmits it', host_id, workload) END,
		CASE WHEN NOT ends_shared THEN federated.other_workload_notice(site, workload_id) END), '');
END
$$;
COMMENT ON FUNCTION federated.invitation_notice(bigint, text) IS
	'Say what an invitation to a workload, or with NULL to any, would do to an Island that is in use; otherwise NULL';

CREATE OR REPLACE FUNCTION @extschema@.federated_invitation_notice(workload_id bigint, host_id text) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_role('federated_creator', 'invite a site');
	PERFORM federated.require_argument('host_id', host_id);
	PERFORM federated.get_workload(workload_id) WHERE workload_id IS NOT NULL;
	RETURN json_build_object('notice', federated.invitation_notice(workload_id, host_id));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_invitation_notice(bigint, text) IS
	'Return as "notice" what a new invitation would do to an Island that is already in use, or null. Creates nothing.'
	' A NULL workload_id stands for federated_invite_island()';
GRANT EXECUTE ON FUNCTION @extschema@.federated_invitation_notice(bigint, text) TO federated_admin, federated_creator;

CREATE OR REPLACE FUNCTION federated.add_workload_invitation(host_id text, ttl interval, workload_id bigint)
RETURNS json
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	invitation CONSTANT json := federated.add_invitation(host_id, ttl, workload_id);
BEGIN
	UPDATE federated.tokens t SET workload_id = add_workload_invitation.workload_id, own_workloads_only = true
	WHERE t.jti = (invitation ->> 'jti')::uuid;
	PERFORM federated.note_site(workload_id, (federated.get_island(host_id)).id);
	RETURN invitation;
END
$$;
COMMENT ON FUNCTION federated.add_workload_invitation(text, interval, bigint) IS
	'Create an invitation whose token admits its Island to one workload only';

CREATE OR REPLACE FUNCTION federated.invite_trainer(host_id text, ttl interval, workload_id bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	notice text;
BEGIN
	PERFORM federated.require_role('federated_admin', 'invite an Island');
	PERFORM federated.get_workload(workload_id);
	PERFORM federated.revoke_overlapping_codes(workload_id, host_id);
	notice := federated.invitation_notice(workload_id, host_id);
	RETURN federated.add_workload_invitation(host_id, ttl, workload_id)::jsonb
		|| jsonb_strip_nulls(jsonb_build_object('notice', notice));
END
$$;
COMMENT ON FUNCTION federated.invite_trainer(text, interval, bigint) IS
	'Invite an Island with its own trainer to one workload, and revoke the earlier invitations that admit it there';
GRANT EXECUTE ON FUNCTION federated.invite_trainer(text, interval, bigint) TO federated_admin;

CREATE OR REPLACE FUNCTION @extschema@.federated_invite_site(workload_id bigint, host_id text, ttl interval DEFAULT '7 days',
															 ca text DEFAULT NULL) RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
	code CONSTANT text := federated.new_code();
	authority CONSTANT text := coalesce(ca, federated.public_address() ->> 'ca');
	notice CONSTANT text := federated.invitation_notice(workload.id, host_id);
	invitation json;
BEGIN
	PERFORM federated.require_role('federated_creator', 'invite a site');
	PERFORM federated.require_owner(workload.owner_role, format('invite a site to workload "%s"', workload.name));
	-- This comes before the checks, so that nobody can enroll between them and the new code. A refusal rolls it back.
	PERFORM federated.revoke_overlapping_codes(workload.id, host_id);
	IF NOT federated.caller_is('federated_admin') THEN
		PERFORM federated.prepare_owner_invitation(workload, host_id);
	END IF;
	IF workload.training IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('workload "%s" has no recipe', workload.name),
			HINT = 'Create it with "fed workload create", or call federated_set_training(). To invite a site that has its'
				' own trainer, use federated_invite_island().';
	ELSIF ca !~ '^[[:space:]]*-----BEGIN CERTIFICATE-----' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "ca" is not a certificate',
			DETAIL = 'It must be in PEM format, which begins with -----BEGIN CERTIFICATE-----.';
	ELSIF ca ~ 'PRIVATE KEY-----' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "ca" contains a private key',
			HINT = 'Pass only the certificate, because the invitation includes it.';
	END IF;
	PERFORM federated.require_can_join(i, workload) FROM federated.islands i WHERE i.host_id = federated_invite_site.host_id;
	IF notice IS NOT NULL THEN
		RAISE NOTICE USING MESSAGE = notice;
	END IF;
	invitation := federated.add_workload_invitation(host_id, ttl, workload.id);
	INSERT INTO federated.invitations (place, jti, workload_id, ca, ca_mac)
	VALUES (federated.code_digest('place', code), (invitation ->> 'jti')::uuid, workload.id, authority,
			federated.sign(authority, federated.code_digest('authority', code)));
	PERFORM federated.make_durable();
	RETURN code;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_invite_site(bigint, text, interval, text) IS
	'Create a single-use invitation code with which a site joins a workload through "fed join". Registers the Island if'
	' it is new, and revokes the earlier codes that admit it to this workload. For administrators and, with'
	' federated.owner_invites, the workload''s owner. ca: private CA certificate to include; the default is federated.public_ca';
GRANT EXECUTE ON FUNCTION @extschema@.federated_invite_site(bigint, text, interval, text) TO federated_admin, federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_create_invitation(workload_id bigint, host_id text, max_islands integer DEFAULT NULL,
																   ttl interval DEFAULT '7 days', ca text DEFAULT NULL) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	code text;
BEGIN
	IF max_islands IS NOT NULL THEN
		PERFORM @extschema@.federated_register_group(host_id, max_islands);
	END IF;
	code := @extschema@.federated_invite_site(workload_id, host_id, ttl, ca);
	RETURN json_strip_nulls(json_build_object(
		'host_id', host_id, 'code', code, 'url', federated.public_address() ->> 'url', 'ca', coalesce(ca, federated.public_address() ->> 'ca'),
		'max_islands', (federated.get_island(host_id)).max_islands, 'notice', federated.invitation_notice(workload_id, host_id)));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_create_invitation(bigint, text, integer, interval, text) IS
	'Like federated_invite_site(), but return JSON with host_id, code and, if they apply, url, ca, max_islands and notice. With'
	' max_islands, an administrator also registers the Island as a group or changes its cap';
GRANT EXECUTE ON FUNCTION @extschema@.federated_create_invitation(bigint, text, integer, interval, text) TO federated_admin, federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_revoke_invitation(workload_id bigint, host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
	revoked boolean;
BEGIN
	PERFORM federated.require_role('federated_creator', 'revoke an invitation');
	PERFORM federated.require_owner(workload.owner_role, format('revoke an invitation to workload "%s"', workload.name));
	PERFORM federated.require_argument('host_id', host_id);
	PERFORM federated.require_read_committed();
	PERFORM federated.limit_idle();
	revoked := federated.revoke_overlapping_codes(workload.id, host_id);
	IF NOT federated.release_name(workload.id, host_id) AND NOT revoked THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('Island "%s" has no unused invitation to workload "%s"', federated.one_line(host_id, 100), workload.name),
			HINT = 'If a site has already joined with the code, remove it with ' || federated.by_interface(
				'federated_remove_site(workload_id, host_id).', fed => '"fed workload remove".');
	END IF;
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_revoke_invitation(bigint, text) IS
	'Revoke an Island''s unused invitation to a workload. If the workload''s owner registered the Island and it never joined,'
	' it is removed. For administrators and the workload''s owner';
GRANT EXECUTE ON FUNCTION @extschema@.federated_revoke_invitation(bigint, text) TO federated_admin, federated_creator;

CREATE OR REPLACE FUNCTION federated.open_invitation(code text, fed_version text DEFAULT NULL) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	document json;
BEGIN
	SELECT json_build_object('host_id', t.host_id, 'invite', federated.token_text(t), 'expires_at', t.expires_at,
							 'workload', w.name, 'training', w.training, 'owner', w.owner_role,
							 'shared_with', w.shared_with, 'shared_with_all', w.shared_with_all,
							 'max_islands', s.max_islands, 'terms', federated.workload_terms(w, s.id),
							 'public_answers',
							 (SELECT p.answers FROM federated.public_answers p WHERE p.workload_id = w.id))
	INTO document
	FROM federated.invitations i JOIN federated.tokens t ON t.jti = i.jti JOIN federated.workloads w ON w.id = i.workload_id
	JOIN federated.islands s ON s.host_id = t.host_id AND s.suspended_at IS NULL
	JOIN federated.token_secrets k ON k.id = t.secret_id
	WHERE i.place = federated.code_digest('place', code) AND t.revoked_at IS NULL AND t.expires_at > now();
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = 'there is no such invitation',
			DETAIL = 'The code is mistyped, has already been used, has expired, was replaced or revoked, or is for a suspended Island.',
			HINT = 'Ask for a new invitation. The dashboard, "fed workload invite" and federated_invite_site() create one.';
	END IF;
	PERFORM federated.require_new_fed((document -> 'training')::jsonb, fed_version);
	RETURN document;
END
$$;
COMMENT ON FUNCTION federated.open_invitation(text, text) IS
	'What a code invites to, and the invitation that enroll() uses up';
GRANT EXECUTE ON FUNCTION federated.open_invitation(text, text) TO federated_anonymous;

-- Asked over a connection that cannot be verified yet, so without the code. Only who has it can tell whether the answer is true.
CREATE OR REPLACE FUNCTION federated.invitation_authority(place text) RETURNS json
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT json_build_object('ca', i.ca, 'mac', encode(i.ca_mac, 'hex'))
	FROM federated.invitations i WHERE i.place = federated.hex_digest('place', invitation_authority.place) AND i.ca IS NOT NULL
$$;
COMMENT ON FUNCTION federated.invitation_authority(text) IS 'The certificate that comes with an invitation, and its HMAC under the code';
GRANT EXECUTE ON FUNCTION federated.invitation_authority(text) TO federated_anonymous;
