-- Endpoints: events.

SELECT federated.define_endpoint('verify_events', 'session_id uuid DEFAULT NULL',
	'TABLE (session uuid, ok boolean, verified bigint, "position" bigint, event_id bigint, problem text)', 'STABLE',
	'{admin,creator,viewer,auditor}',
	'Verify the hashes of the events of a session, or of all chains', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_verify_events(session_id);$$);

SELECT federated.define_endpoint('event_anchors', '', 'jsonb', 'STABLE', '{admin,viewer,auditor}',
	'Export the heads of all event chains, to be stored elsewhere', $$
	RETURN @extschema@.federated_event_anchors();$$);

SELECT federated.define_endpoint('check_anchors', 'anchors jsonb',
	'TABLE (session uuid, ok boolean, verified bigint, "position" bigint, event_id bigint, problem text)', 'STABLE',
	'{admin,viewer,auditor}',
	'Verify that all chains still contain the anchors of an earlier event_anchors export', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_check_anchors(anchors);$$);

SELECT federated.define_endpoint('verify_since', 'anchors jsonb',
	'TABLE (session uuid, ok boolean, verified bigint, "position" bigint, event_id bigint, problem text)', 'STABLE',
	'{admin,viewer,auditor}',
	'Verify the events added since an earlier event_anchors export', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_verify_since(anchors);$$);
