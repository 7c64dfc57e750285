-- Tokens.
--
-- HS256 JSON Web Tokens (RFC 7519), signed here. A token is believed when its
-- signature is right, which PostgREST checks, and when the row that was written
-- with it says that it still counts, which federated.pre_request() checks.

CREATE OR REPLACE FUNCTION federated.add_token_secret() RETURNS bigint
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$ INSERT INTO federated.token_secrets (secret) VALUES (federated.random_bytes(32)) RETURNING id $$;
COMMENT ON FUNCTION federated.add_token_secret() IS 'A new key, which signs from now on';

SELECT federated.add_token_secret() WHERE NOT EXISTS (SELECT FROM federated.token_secrets);

CREATE OR REPLACE FUNCTION federated.public_address() RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('url', nullif(federated.setting('public_url'), ''), 'ca', nullif(federated.setting('public_ca'), ''))
$$;
COMMENT ON FUNCTION federated.public_address() IS 'What an invited Island must know to reach this server; null where the settings do not say it';

CREATE OR REPLACE FUNCTION federated.token_text(token federated.tokens) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT m.text || '.' || federated.base64url(federated.sign(m.text, s.secret))
	FROM federated.token_secrets s
	CROSS JOIN LATERAL (
		SELECT federated.base64url(convert_to(part.header::text, 'UTF8')) || '.'
			|| federated.base64url(convert_to(part.claims::text, 'UTF8'))
		FROM (SELECT jsonb_build_object('alg', 'HS256', 'typ', 'JWT', 'kid', s.id::text) AS header,
					 jsonb_strip_nulls(jsonb_build_object(
						 'iss', 'federated', 'aud', 'federated', 'sub', token.subject, 'role', token.role, 'host_id', token.host_id,
						 'jti', token.jti, 'iat', floor(extract(epoch FROM token.issued_at))::bigint,
						 'exp', floor(extract(epoch FROM token.expires_at))::bigint)
						 || CASE WHEN token.for_device THEN jsonb_build_object('workload_id', token.workload_id, 'workload',
								 (SELECT w.name FROM federated.workloads w WHERE w.id = token.workload_id)) ELSE '{}' END
						 || CASE token.role WHEN 'federated_invited' THEN federated.public_address() ELSE '{}' END) AS claims) part
	) m(text)
	WHERE s.id = token.secret_id
$$;
COMMENT ON FUNCTION federated.token_text(federated.tokens) IS 'The token that a row stands for, signed';

CREATE OR REPLACE FUNCTION federated.token_document(token federated.tokens, key text DEFAULT 'token') RETURNS json
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT json_strip_nulls(json_build_object('host_id', token.host_id, key, federated.token_text(token),
											  'expires_at', token.expires_at, 'jti', token.jti,
											  'url', CASE key WHEN 'invite' THEN federated.public_address() ->> 'url' END))
$$;
COMMENT ON FUNCTION federated.token_document(federated.tokens, text) IS 'A token that is handed out, and what its holder must know of it';

CREATE OR REPLACE FUNCTION federated.require_ttl(ttl interval) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument('ttl', ttl);
	IF NOT federated.lasts_at_most(ttl, '366 days') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "ttl" is out of range',
			DETAIL = format('The value must be between 1 second and 366 days, but is %s.', ttl);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_ttl(interval) IS 'Refuse (22004, 22023) a lifetime that no token may have';

-- Comparing intervals is not enough: it counts a year as 360 days, so "100 years -35999 days" equals one day.
CREATE OR REPLACE FUNCTION federated.lasts_at_most(ttl interval, longest interval) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	now CONSTANT timestamp := statement_timestamp() AT TIME ZONE 'UTC';
BEGIN
	RETURN ttl BETWEEN '1 second' AND longest AND now + ttl BETWEEN now + '1 second' AND now + longest;
END
$$;
COMMENT ON FUNCTION federated.lasts_at_most(interval, interval) IS
	'Test whether a lifetime is at least a second, and at most the longest';

-- Rotation waits for those who sign with a key, and takes it away from those who come later.
CREATE OR REPLACE FUNCTION federated.hold_secret() RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	held bigint;
BEGIN
	-- At the row lock alone, a stream of new tokens would overtake a rotation that waits.
	PERFORM pg_advisory_xact_lock_shared(hashtextextended('federated tokens', 0));
	SELECT s.id INTO held FROM federated.token_secrets s ORDER BY s.id DESC LIMIT 1 FOR KEY SHARE;
	RETURN held;
END
$$;
COMMENT ON FUNCTION federated.hold_secret() IS
	'The key that tokens are signed with, kept until the end of the transaction; NULL: it was deleted just now, look again';

-- Tokens of one chain have the chain's first jti in common, and its workload.
CREATE OR REPLACE FUNCTION federated.add_token(subject text, role name, host_id text, ttl interval,
											   family uuid DEFAULT NULL)
RETURNS federated.tokens
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	new_jti CONSTANT uuid := gen_random_uuid();
	issued federated.tokens;
BEGIN
	PERFORM federated.require_ttl(ttl);
	INSERT INTO federated.tokens (jti, family, subject, role, host_id, secret_id, issued_at, expires_at, issued_by, workload_id,
								  own_workloads_only)
	VALUES (new_jti, coalesce(family, new_jti), subject, role, host_id, coalesce(federated.hold_secret(), federated.hold_secret()),
			date_trunc('second', statement_timestamp()), date_trunc('second', statement_timestamp()) + ttl, federated.caller_name(),
			(SELECT min(t.workload_id) FROM federated.tokens t WHERE t.family = add_token.family),
			EXISTS (SELECT FROM federated.tokens t WHERE t.family = add_token.family AND t.own_workloads_only))
	RETURNING * INTO issued;
	PERFORM federated.log_event(NULL, 'token_issued', jsonb_build_object(
		'jti', issued.jti, 'subject', subject, 'role', role, 'host_id', host_id, 'expires_at', issued.expires_at));
	PERFORM federated.make_durable();
	RETURN issued;
END
$$;
COMMENT ON FUNCTION federated.add_token(text, name, text, interval, uuid) IS 'Write down a token that is about to be handed out';

CREATE OR REPLACE FUNCTION federated.issue_token(subject text, role text, ttl interval) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	host text;
BEGIN
	PERFORM federated.require_role('federated_admin', 'issue a token');
	PERFORM federated.require_argument('subject', subject);
	PERFORM federated.require_argument('role', role);
	IF role <> ALL ('{admin,creator,island,viewer,auditor}') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "role" is not valid',
			DETAIL = format('The value must be admin, creator, island, viewer or auditor, but is "%s".', role);
	ELSIF subject = '' OR length(subject) > 200 OR subject ~ '[[:cntrl:]]' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "subject" is not valid',
			DETAIL = 'It must have 1 to 200 characters and no control characters.';
	END IF;
	PERFORM federated.require_printable('subject', subject);
	IF role = 'island' THEN
		host := (federated.get_island(subject)).host_id;
	ELSE
		subject := federated.resolve_owner(subject);
	END IF;
	RETURN federated.token_document(federated.add_token(subject, 'federated_' || role, host, ttl));
END
$$;
COMMENT ON FUNCTION federated.issue_token(text, text, interval) IS 'See federated_issue_token()';
GRANT EXECUTE ON FUNCTION federated.issue_token(text, text, interval) TO federated_admin;

CREATE OR REPLACE FUNCTION @extschema@.federated_issue_token(subject text, role text, ttl interval DEFAULT '30 days')
RETURNS text
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ SELECT federated.issue_token(subject, role, ttl) ->> 'token' $$;
COMMENT ON FUNCTION @extschema@.federated_issue_token(text, text, interval) IS
	'Issue a token for the HTTP API. role: admin, creator, viewer, auditor or island. For island, the subject must be a'
	' registered host_id';
GRANT EXECUTE ON FUNCTION @extschema@.federated_issue_token(text, text, interval) TO federated_admin;

CREATE OR REPLACE FUNCTION federated.revoke_family(family uuid, is_replaced boolean DEFAULT false) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A renewal that is under way is in the family afterwards, or finds itself revoked.
	PERFORM pg_advisory_xact_lock(hashtextextended('federated tokens of ' || family, 0));
	PERFORM FROM federated.tokens t WHERE t.family = revoke_family.family ORDER BY t.jti FOR UPDATE;
	UPDATE federated.tokens t SET revoked_at = now(), replaced_at = CASE WHEN is_replaced THEN now() END
	WHERE t.family = revoke_family.family AND t.revoked_at IS NULL;
	RETURN FOUND;
END
$$;
COMMENT ON FUNCTION federated.revoke_family(uuid, boolean) IS
	'Revoke a chain of renewals; false if all its tokens were already revoked';

CREATE OR REPLACE FUNCTION @extschema@.federated_revoke_token(jti uuid) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	revoked federated.tokens;
BEGIN
	PERFORM federated.require_role('federated_admin', 'revoke a token');
	PERFORM federated.require_read_committed();
	PERFORM federated.require_argument('jti', jti);
	SELECT * INTO revoked FROM federated.tokens t WHERE t.jti = federated_revoke_token.jti;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('token %s does not exist', jti);
	END IF;
	IF federated.revoke_family(revoked.family) THEN
		PERFORM federated.log_event(NULL, 'token_revoked', jsonb_build_object('jti', jti, 'subject', revoked.subject));
	END IF;
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_revoke_token(uuid) IS
	'Revoke a token together with all its earlier and later renewals. Takes effect with the next request';
GRANT EXECUTE ON FUNCTION @extschema@.federated_revoke_token(uuid) TO federated_admin;

CREATE OR REPLACE FUNCTION @extschema@.federated_rotate_token_secret(keep_old boolean DEFAULT true) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
-- Whoever issues a token may leave its transaction open, and Islands that renew theirs would queue behind us.
SET lock_timeout = '10s'
AS $$
DECLARE
	new_id bigint;
BEGIN
	PERFORM federated.require_role('federated_admin', 'rotate the token secret');
	PERFORM federated.require_argument('keep_old', keep_old);
	PERFORM federated.require_read_committed();
	PERFORM federated.limit_idle();
	PERFORM pg_advisory_xact_lock(hashtextextended('federated tokens', 0));
	new_id := federated.add_token_secret();
	-- A key is needed for as long as something it signed still counts.
	DELETE FROM federated.token_secrets s
	WHERE s.id <> new_id AND (NOT keep_old OR NOT EXISTS (
		SELECT FROM federated.tokens t WHERE t.secret_id = s.id AND t.revoked_at IS NULL AND t.expires_at > now()));
	PERFORM federated.log_event(NULL, 'token_secret_rotated', jsonb_build_object('secret_id', new_id, 'keep_old', keep_old));
	PERFORM pg_notify('pgrst', 'reload config');
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_rotate_token_secret(boolean) IS
	'Sign new tokens with a new secret. Older tokens stay valid until they expire, unless keep_old is false';
GRANT EXECUTE ON FUNCTION @extschema@.federated_rotate_token_secret(boolean) TO federated_admin;

-- An Island asks this of a new address before it sends its token there. The HMAC covers the coordinator's own address
-- and CA, so a server that relays the request cannot pass for the coordinator.
CREATE OR REPLACE FUNCTION federated.coordinator_proof(jti uuid, nonce text) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	url CONSTANT text := federated.public_address() ->> 'url';
	ca CONSTANT text := federated.public_address() ->> 'ca';
BEGIN
	PERFORM federated.require_argument('jti', jti);
	PERFORM federated.require_argument('nonce', nonce);
	IF nonce !~ '^[0-9A-Fa-f]{64}$' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "nonce" is not valid',
			DETAIL = 'It must be 64 hexadecimal digits.';
	END IF;
	RETURN (
		SELECT json_build_object('url', url, 'ca', ca, 'mac', encode(federated.sign(
			format(E'coordinator\n%s\n%s\n%s', nonce, url, ca), sha256(convert_to(federated.token_text(t), 'UTF8'))), 'hex'))
		FROM federated.tokens t JOIN federated.token_secrets s ON s.id = t.secret_id
		-- After a restore from a dump, a newer secret has the same id. The minute allows for a concurrent rotation.
		WHERE t.jti = coordinator_proof.jti AND t.role = 'federated_island' AND s.created_at < t.issued_at + interval '1 minute');
END
$$;
COMMENT ON FUNCTION federated.coordinator_proof(uuid, text) IS
	'Return the public address and CA, with an HMAC keyed by the digest of an Island''s token; NULL if that token or its secret is unknown';
GRANT EXECUTE ON FUNCTION federated.coordinator_proof(uuid, text) TO federated_anonymous;

-- The caller's own token

CREATE OR REPLACE FUNCTION federated.renew_token() RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own federated.tokens;
BEGIN
	PERFORM federated.require_island();
	-- Renewals with a stolen token must not overtake its revocation.
	PERFORM pg_advisory_xact_lock_shared(hashtextextended('federated tokens of ' || t.family, 0))
	FROM federated.tokens t WHERE t.jti = federated.caller_jti();
	SELECT * INTO own FROM federated.tokens t WHERE t.jti = federated.caller_jti() AND t.revoked_at IS NULL FOR SHARE;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_authorization_specification',
			MESSAGE = 'there is no token to renew',
			DETAIL = 'The request was not authenticated with a token, or the token has been revoked.';
	END IF;
	RETURN federated.token_document(
		federated.add_token(own.subject, own.role, own.host_id, own.expires_at - own.issued_at, own.family));
END
$$;
COMMENT ON FUNCTION federated.renew_token() IS
	'Another token like the one that the calling Island came with, with a lifetime that begins now';
GRANT EXECUTE ON FUNCTION federated.renew_token() TO federated_island;

-- Enrolment: an invitation is a token that is good for one call, enroll().

-- An owner may have used its own code. That token would gain whatever its Island is invited to later.
CREATE OR REPLACE FUNCTION federated.add_invitation(host_id text, ttl interval, workload_id bigint) RETURNS json
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument('host_id', host_id);
	IF NOT EXISTS (SELECT FROM federated.islands i WHERE i.host_id = add_invitation.host_id) THEN
		BEGIN
			PERFORM federated.add_island(host_id, '{}', NULL);
		EXCEPTION WHEN unique_violation THEN
			NULL; -- the same call, just before
		END;
	END IF;
	IF EXISTS (SELECT FROM federated.islands i WHERE i.host_id = add_invitation.host_id
			   AND i.invited_to IS NOT NULL AND i.invited_to IS DISTINCT FROM add_invitation.workload_id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('Island "%s" was invited by a workload''s owner and is limited to that workload', host_id),
			HINT = 'Invite the site under another name.';
	END IF;
	RETURN federated.token_document(federated.add_token(host_id, 'federated_invited', host_id, ttl), 'invite');
END
$$;
COMMENT ON FUNCTION federated.add_invitation(text, interval, bigint) IS
	'Invite an Island to a workload, or with NULL to any, and register it if it is new; the caller has checked the privilege';

CREATE OR REPLACE FUNCTION federated.invite_island(host_id text, ttl interval) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	notice text;
BEGIN
	PERFORM federated.require_role('federated_admin', 'invite an Island');
	PERFORM federated.revoke_overlapping_codes(NULL, host_id);
	notice := federated.invitation_notice(NULL, host_id);
	IF notice IS NULL THEN
		RETURN federated.add_invitation(host_id, ttl, NULL);
	END IF;
	RAISE NOTICE USING MESSAGE = notice;
	RETURN federated.add_invitation(host_id, ttl, NULL)::jsonb || jsonb_build_object('notice', notice);
END
$$;
COMMENT ON FUNCTION federated.invite_island(text, interval) IS 'See federated_invite_island()';
GRANT EXECUTE ON FUNCTION federated.invite_island(text, interval) TO federated_admin;

CREATE OR REPLACE FUNCTION @extschema@.federated_invite_island(host_id text, ttl interval DEFAULT '7 days') RETURNS text
LANGUAGE sql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ SELECT federated.invite_island(host_id, ttl) ->> 'invite' $$;
COMMENT ON FUNCTION @extschema@.federated_invite_island(text, interval) IS
	'Create a single-use invitation for "fed island enroll". Registers the Island if it is new, and revokes its'
	' earlier invitations. Redeeming it ends the Island''s earlier tokens and its database login';
GRANT EXECUTE ON FUNCTION @extschema@.federated_invite_island(text, interval) TO federated_admin;

-- The answer can get lost on its way. Who then asks again with the same key gets the same token.
CREATE OR REPLACE FUNCTION federated.enrolled_before(invitation uuid, request_key bytea) RETURNS federated.tokens
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT issued
	FROM federated.tokens used JOIN federated.tokens issued ON issued.family = used.jti AND issued.jti <> used.jti
	WHERE used.jti = invitation AND used.request_key = enrolled_before.request_key AND issued.revoked_at IS NULL
	ORDER BY issued.issued_at LIMIT 1
$$;
COMMENT ON FUNCTION federated.enrolled_before(uuid, bytea) IS 'The token that an invitation was exchanged for with this key, unless it was revoked';

CREATE OR REPLACE FUNCTION federated.enroll(capabilities jsonb, fed_version text DEFAULT NULL) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	key CONSTANT bytea := sha256(convert_to(nullif(federated.request_header('X-Federated-Request-Key', ''), ''), 'UTF8'));
	invitation federated.tokens;
	island federated.islands;
	issued federated.tokens;
BEGIN
	IF capabilities IS NOT NULL THEN
		PERFORM federated.require_capabilities(capabilities);
	END IF;
	UPDATE federated.tokens t SET revoked_at = now(), request_key = key
	WHERE t.jti = federated.caller_jti() AND t.role = 'federated_invited' AND t.revoked_at IS NULL AND t.expires_at > now()
	RETURNING * INTO invitation;
	IF NOT FOUND THEN
		issued := federated.enrolled_before(federated.caller_jti(), key);
		IF issued.jti IS NOT NULL THEN
			RETURN federated.token_document(issued);
		END IF;
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_authorization_specification',
			MESSAGE = 'the invitation is not valid',
			DETAIL = 'It has already been used, or the token is not an invitation.',
			HINT = 'An administrator can create a new one with federated_invite_island(host_id).';
	END IF;
	PERFORM federated.refuse_suspended(federated.effective_island(i)) FROM federated.islands i WHERE i.host_id = invitation.host_id;
	PERFORM federated.require_new_fed(w.training, fed_version)
	FROM federated.invitations i JOIN federated.workloads w ON w.id = i.workload_id WHERE i.jti = invitation.jti;
	PERFORM federated.hand_over(invitation);
	UPDATE federated.islands i SET capabilities = coalesce(enroll.capabilities, federated.full_capabilities(i)), revision = i.revision + 1
	WHERE i.host_id = invitation.host_id RETURNING * INTO STRICT island;
	PERFORM federated.allow_new_identity(island.host_id) FROM federated.invitations i WHERE i.jti = invitation.jti;
	issued := federated.add_token(island.host_id, 'federated_island', island.host_id, interval '90 days', invitation.jti);
	PERFORM federated.log_event(NULL, 'island_enrolled', jsonb_build_object('host_id', island.host_id, 'jti', issued.jti));
	RETURN federated.token_document(issued);
END
$$;
COMMENT ON FUNCTION federated.enroll(jsonb, text) IS
	'Use up the caller''s invitation: the Island''s first token, which it renews by itself';
GRANT EXECUTE ON FUNCTION federated.enroll(jsonb, text) TO federated_invited;
