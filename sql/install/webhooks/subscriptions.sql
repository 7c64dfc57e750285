-- Subscriptions to events, and their secrets.

-- The path of a URL may be a secret of the receiver: for the owner and administrators only.
CREATE OR REPLACE FUNCTION federated.sees_webhooks_of(owner_role text) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN owner_role = federated.caller_name() OR federated.caller_is('federated_admin');
END
$$;
COMMENT ON FUNCTION federated.sees_webhooks_of(text) IS 'Whether the caller may see the subscriptions of an owner';
GRANT EXECUTE ON FUNCTION federated.sees_webhooks_of(text) TO federated_admin, federated_creator;

-- What is given

CREATE OR REPLACE FUNCTION federated.refuse_url(problem text, allowed text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = 'invalid_parameter_value',
		MESSAGE = format('argument "url" %s', problem),
		DETAIL = allowed;
END
$$;
COMMENT ON FUNCTION federated.refuse_url(text, text) IS 'Refuse (22023) the URL of a receiver; what it was is not repeated, it may hold a secret';

CREATE OR REPLACE FUNCTION federated.url_receiver(url text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	part CONSTANT text[] := regexp_match(url, E'^(https?)://([a-z0-9]([a-z0-9.-]*[a-z0-9])?\\.?|\\[[0-9a-f:.]+\\])(?::([0-9]{1,5}))?([/?][!-~]*)?$', 'i');
	scheme CONSTANT text := lower(part[1]);
	port CONSTANT integer := coalesce(part[4], CASE scheme WHEN 'http' THEN '80' ELSE '443' END)::integer;
BEGIN
	PERFORM federated.require_argument('url', url);
	IF length(url) > 2000 THEN
		PERFORM federated.refuse_url('is too long', format('The maximum length is 2000 characters, but the URL has %s.', length(url)));
	ELSIF url ~ '^[^/]*//[^/?#]*@' THEN
		PERFORM federated.refuse_url('must not contain a user name or password',
			'Authenticate requests by their Federated-Signature header, or use a secret path.');
	ELSIF part IS NULL OR url ~ E'[#\\\\"<>]' THEN
		PERFORM federated.refuse_url('is not valid', 'It must have the form https://HOST[:PORT][/PATH][?QUERY], in ASCII'
									 ' and without a fragment.');
	ELSIF scheme = 'http' AND NOT federated.setting('webhook_allow_http')::boolean THEN
		PERFORM federated.refuse_url('must use https', 'Only https is allowed while federated.webhook_allow_http is off.');
	ELSIF port NOT IN (80, 443) AND port NOT BETWEEN 1024 AND 65535 THEN
		PERFORM federated.refuse_url('has a port that is not allowed', format('The port must be 80, 443 or between 1024'
			' and 65535, but is %s.', port));
	END IF;
	RETURN format('%s://%s:%s', scheme, rtrim(lower(part[2]), '.'), port);
END
$$;
COMMENT ON FUNCTION federated.url_receiver(text) IS
	'Scheme, host and port of a URL that may be subscribed, or an error (22004, 22023). Addresses are checked when it is called';

CREATE OR REPLACE FUNCTION federated.require_event_kinds(events text[]) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	kind text;
BEGIN
	PERFORM federated.require_argument('events', events);
	IF cardinality(events) NOT BETWEEN 1 AND 50 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "events" is not valid',
			DETAIL = format('It must list 1 to 50 event kinds, but lists %s.', cardinality(events));
	END IF;
	FOREACH kind IN ARRAY events
	LOOP
		-- Later versions log other kinds: no list of today's is held against it.
		IF kind IS NULL OR kind !~ E'^(\\*|[a-z][a-z0-9_]{0,62})$' THEN
			RAISE EXCEPTION USING
				ERRCODE = 'invalid_parameter_value',
				MESSAGE = 'argument "events" is not valid',
				DETAIL = format('The value is %s, but must list event kinds, such as round_closed, or * for all.',
								coalesce(format('"%s"', left(kind, 100)), 'null'));
		END IF;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.require_event_kinds(text[]) IS 'Refuse (22004, 22023) what cannot be a list of kinds of events';

CREATE OR REPLACE FUNCTION federated.get_webhook(id bigint, action text) RETURNS federated.webhooks
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_row federated.webhooks;
BEGIN
	PERFORM federated.require_role('federated_creator', action);
	PERFORM federated.require_argument('id', id);
	SELECT * INTO found_row FROM federated.webhooks w WHERE w.id = get_webhook.id;
	-- What somebody may not see does not exist for them.
	IF NOT FOUND OR NOT federated.sees_webhooks_of(found_row.owner_role) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('webhook %s does not exist', id);
	END IF;
	RETURN found_row;
END
$$;
COMMENT ON FUNCTION federated.get_webhook(bigint, text) IS 'A subscription of the caller''s, or any for an administrator; otherwise an error (P0002, 42501)';

-- Subscribing

CREATE OR REPLACE FUNCTION federated.add_webhook_secret(webhook_id bigint) RETURNS text
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	INSERT INTO federated.webhook_secrets (webhook_id, secret, system_identifier, database_oid)
	SELECT add_webhook_secret.webhook_id, federated.base64url(federated.random_bytes(32)), c.system_identifier, c.database_oid
	FROM federated.cluster_identity() c RETURNING secret
$$;
COMMENT ON FUNCTION federated.add_webhook_secret(bigint) IS 'A new key of a subscription, to be handed out once';

CREATE OR REPLACE FUNCTION federated.log_webhook(webhook federated.webhooks, kind text) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.log_event(webhook.session_id, kind, jsonb_build_object(
		'webhook_id', webhook.id, 'receiver', webhook.receiver, 'workload_id', webhook.workload_id, 'events', to_jsonb(webhook.events),
		'reason', webhook.disabled_reason))
$$;
COMMENT ON FUNCTION federated.log_webhook(federated.webhooks, text) IS 'An event about a subscription; it names the receiver, not the URL';

CREATE OR REPLACE FUNCTION federated.require_webhook_room() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	owner CONSTANT text := federated.caller_name();
	allowed CONSTANT integer := federated.setting('webhook_limit')::integer;
	held integer;
BEGIN
	PERFORM federated.require_read_committed();
	-- two calls at once would both find room for one
	PERFORM pg_advisory_xact_lock(hashtextextended('federated webhooks of ' || owner, 0));
	held := (SELECT count(*) FROM federated.webhooks w LEFT JOIN federated.sessions s ON s.id = w.session_id
			 WHERE w.owner_role = owner AND s.finished_at IS NULL);
	IF held >= allowed THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'too many webhooks',
			DETAIL = format('"%s" already has %s webhooks, and federated.webhook_limit is %s.', owner, held, allowed),
			HINT = 'Remove one with federated_unsubscribe(id). Webhooks of sessions that have ended do not count.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_webhook_room() IS 'Refuse (55000) another subscription of an owner who has as many as may be';

CREATE OR REPLACE FUNCTION @extschema@.federated_subscribe(url text, events text[], session_id uuid DEFAULT NULL,
														   workload_id bigint DEFAULT NULL, OUT id bigint,
														   OUT secret text)
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	receiver text;
	made federated.webhooks;
BEGIN
	PERFORM federated.require_role('federated_creator', 'subscribe to events');
	IF num_nonnulls(session_id, workload_id) = 2 OR num_nonnulls(session_id, workload_id) = 0 AND NOT federated.caller_is('federated_admin') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'cannot subscribe to both a session and a workload',
			DETAIL = format('session_id is %s and workload_id is %s. Specify only one. Administrators may omit both to subscribe to all events.',
							coalesce(session_id::text, 'null'), coalesce(workload_id::text, 'null'));
	ELSIF num_nonnulls(session_id, workload_id) = 0 THEN
		NULL;
	ELSIF session_id IS NOT NULL THEN
		PERFORM federated.require_owner((federated.get_session(session_id)).owner_role, format('subscribe to session %s', session_id));
	ELSE
		PERFORM federated.require_owner((federated.get_workload(workload_id)).owner_role, format('subscribe to workload %s', workload_id));
	END IF;
	receiver := federated.url_receiver(url);
	PERFORM federated.require_event_kinds(events);
	PERFORM federated.require_webhook_room();

	INSERT INTO federated.webhooks (url, receiver, events, session_id, workload_id, owner_role, covers_all)
	VALUES (url, receiver, events, session_id, workload_id, federated.caller_name(), federated.caller_is('federated_admin'))
	RETURNING * INTO made;
	id := made.id;
	secret := federated.add_webhook_secret(made.id);
	PERFORM federated.log_webhook(made, 'webhook_subscribed');
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_subscribe(text, text[], uuid, bigint) IS
	'Send the events of a session, of a workload''s sessions or (for administrators) all events to a URL. The secret that signs the requests is shown only once';

CREATE OR REPLACE FUNCTION @extschema@.federated_unsubscribe(id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	webhook CONSTANT federated.webhooks := federated.get_webhook(id, 'delete a webhook');
BEGIN
	-- Whoever logs an event for it waits for us.
	PERFORM federated.limit_idle();
	-- In the order of whoever logs an event for it: chain, subscription.
	PERFORM federated.log_webhook(webhook, 'webhook_unsubscribed');
	DELETE FROM federated.webhooks w WHERE w.id = webhook.id;
	IF NOT FOUND THEN
		PERFORM federated.get_webhook(id, 'delete a webhook');
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_unsubscribe(bigint) IS
	'End a subscription. Pending events are not sent';

CREATE OR REPLACE FUNCTION @extschema@.federated_rotate_webhook_secret(
	id bigint, overlap interval DEFAULT '1 day') RETURNS text
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	webhook federated.webhooks := federated.get_webhook(id, 'rotate the secret of a webhook');
	made text;
BEGIN
	PERFORM federated.require_argument('overlap', overlap);
	IF overlap < interval '0' OR overlap > interval '30 days' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "overlap" is out of range',
			DETAIL = format('The value must be between 0 and 30 days, but is %s.', overlap);
	END IF;
	PERFORM federated.log_webhook(webhook, 'webhook_secret_rotated');
	-- One rotation after the other; who has the chain is not waited for. Outcomes of requests are not recorded meanwhile.
	PERFORM FROM federated.webhooks w WHERE w.id = webhook.id FOR NO KEY UPDATE;
	PERFORM federated.get_webhook(id, 'rotate the secret of a webhook');
	-- No more than two sign: the new one and the one before it.
	DELETE FROM federated.webhook_secrets s WHERE s.webhook_id = webhook.id AND (s.expires_at IS NOT NULL OR overlap = interval '0');
	UPDATE federated.webhook_secrets s SET expires_at = now() + overlap WHERE s.webhook_id = webhook.id AND s.expires_at IS NULL;
	made := federated.add_webhook_secret(webhook.id);
	PERFORM federated.wake_webhook(); -- after a restore there was none
	PERFORM federated.make_durable();
	RETURN made;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_rotate_webhook_secret(bigint, interval) IS
	'Create a new secret, which is shown only once. During overlap, 0 to 30 days, requests are signed with both secrets';

GRANT EXECUTE ON FUNCTION @extschema@.federated_subscribe(text, text[], uuid, bigint), @extschema@.federated_unsubscribe(bigint),
	@extschema@.federated_rotate_webhook_secret(bigint, interval) TO federated_admin, federated_creator;
