-- Endpoints: webhooks.

SELECT federated.define_endpoint('subscribe', 'url text, events text[], session_id uuid DEFAULT NULL, workload_id bigint DEFAULT NULL',
	'json', 'VOLATILE', '{creator}',
	'Send events to a URL. Responds with 201 and the signing secret, which is shown only once', $$
	DECLARE
		made record;
	BEGIN
		SELECT * INTO made FROM @extschema@.federated_subscribe(url, events, session_id, workload_id);
		PERFORM federated.respond(201);
		RETURN (SELECT jsonb_build_object('secret', made.secret) || to_jsonb(w) FROM federated_api.webhooks w WHERE w.id = made.id)::json;
	END;$$);

SELECT federated.define_endpoint('unsubscribe', 'id bigint', 'json', 'VOLATILE', '{creator}',
	'End a subscription', $$
	PERFORM @extschema@.federated_unsubscribe(id);
	RETURN json_build_object('status', 'unsubscribed');$$);

SELECT federated.define_endpoint('rotate_webhook_secret', 'id bigint, overlap interval DEFAULT ''1 day''', 'json', 'VOLATILE', '{creator}',
	'Create a new signing secret, which is shown only once. During overlap, requests are signed with both secrets', $$
	RETURN json_build_object('id', id, 'secret', @extschema@.federated_rotate_webhook_secret(id, overlap));$$);

SELECT federated.define_endpoint('replay_webhook', 'delivery uuid', 'json', 'VOLATILE', '{creator}',
	'Retry a delivery', $$
	PERFORM @extschema@.federated_replay_webhook(delivery);
	RETURN (SELECT row_to_json(d) FROM federated_api.webhook_deliveries d WHERE d.id = delivery);$$);

SELECT federated.define_endpoint('replay_dead_webhooks', 'id bigint', 'json', 'VOLATILE', '{creator}',
	'Retry all dead deliveries of a subscription, and enable it', $$
	RETURN json_build_object('replayed', @extschema@.federated_replay_dead_webhooks(id));$$);
