-- Endpoints: administration.

SELECT federated.define_endpoint('register_island', 'host_id text, capabilities jsonb DEFAULT ''{}''', 'json', 'VOLATILE', '{admin}',
	'Register an Island. Responds with 201', $$
	PERFORM @extschema@.federated_register_island(host_id, capabilities);
	PERFORM federated.respond(201);
	RETURN (SELECT row_to_json(i) FROM federated_api.islands i WHERE i.host_id = register_island.host_id);$$);

SELECT federated.define_endpoint('suspend_island', 'host_id text, reason text', 'json', 'VOLATILE', '{admin}',
	'Reject all calls from an Island until it is reinstated', $$
	PERFORM @extschema@.federated_suspend_island(host_id, reason);
	RETURN (SELECT row_to_json(i) FROM federated_api.islands i WHERE i.host_id = suspend_island.host_id);$$);

SELECT federated.define_endpoint('reinstate_island', 'host_id text', 'json', 'VOLATILE', '{admin}',
	'Undo suspend_island', $$
	PERFORM @extschema@.federated_reinstate_island(host_id);
	RETURN (SELECT row_to_json(i) FROM federated_api.islands i WHERE i.host_id = reinstate_island.host_id);$$);

SELECT federated.define_endpoint('remove_island', 'host_id text', 'json', 'VOLATILE', '{admin}',
	'Remove an Island that has never taken part in a session, and revoke its tokens', $$
	PERFORM @extschema@.federated_remove_island(host_id);
	RETURN json_build_object('status', 'removed');$$);

-- Tokens

SELECT federated.define_endpoint('invite_island',
	'host_id text, ttl interval DEFAULT ''7 days'', workload_id bigint DEFAULT NULL', 'json', 'VOLATILE', '{admin}',
	'Create a single-use invitation for "fed island enroll", to one workload or to any. Responds with 201', $$
	DECLARE
		invitation CONSTANT json := CASE WHEN workload_id IS NULL THEN federated.invite_island(host_id, ttl)
										 ELSE federated.invite_trainer(host_id, ttl, workload_id) END;
	BEGIN
		PERFORM federated.respond(201);
		RETURN invitation;
	END;$$);

SELECT federated.define_endpoint('invite_site', 'workload_id bigint, host_id text, ttl interval DEFAULT ''7 days'', ca text DEFAULT NULL', 'json',
	'VOLATILE', '{admin,creator}', 'Create a single-use invitation code with which a site joins a workload through "fed'
		' join". Responds with 201', $$
	PERFORM federated.respond(201);
	RETURN @extschema@.federated_create_invitation(workload_id, host_id, NULL, ttl, ca);$$);

SELECT federated.define_endpoint('create_invitation',
	'workload_id bigint, host_id text, max_islands integer DEFAULT NULL, ttl interval DEFAULT ''7 days'', ca text DEFAULT NULL', 'json',
	'VOLATILE', '{admin,creator}', 'Like invite_site. With max_islands, an administrator also registers the Island as a group or'
		' changes its cap. Responds with 201', $$
	PERFORM federated.respond(201);
	RETURN @extschema@.federated_create_invitation(workload_id, host_id, max_islands, ttl, ca);$$);

SELECT federated.define_endpoint('revoke_invitation', 'workload_id bigint, host_id text', 'json', 'VOLATILE', '{admin,creator}',
	'Revoke an Island''s unused invitation to a workload. Only for its owner and administrators', $$
	PERFORM @extschema@.federated_revoke_invitation(workload_id, host_id);
	RETURN json_build_object('status', 'revoked');$$);

SELECT federated.define_endpoint('invitation_notice', 'host_id text, workload_id bigint DEFAULT NULL', 'json', 'STABLE',
	'{admin,creator}', 'Say what a new invitation would do to an Island that is already in use. Creates nothing', $$
	RETURN @extschema@.federated_invitation_notice(workload_id, host_id);$$);

SELECT federated.define_endpoint('remove_site', 'workload_id bigint, host_id text, reason text DEFAULT NULL', 'json',
	'VOLATILE', '{creator}', 'Remove an Island or group from a workload. Only for its owner and administrators', $$
	RETURN @extschema@.federated_remove_site(workload_id, host_id, reason);$$);

SELECT federated.define_endpoint('readmit_site', 'workload_id bigint, host_id text', 'json', 'VOLATILE', '{creator}',
	'Let a removed site accept a workload again', $$
	PERFORM @extschema@.federated_readmit_site(workload_id, host_id);
	RETURN json_build_object('status', 'readmitted');$$);

SELECT federated.define_endpoint('invited_sites', 'workload_id bigint', 'TABLE (host_id text, expires_at timestamptz)', 'STABLE',
	'{admin,creator}', 'List the sites with an unused invitation for a workload. Only for its owner and administrators', $$
	RETURN QUERY SELECT * FROM federated.invited_sites(workload_id);$$);

SELECT federated.define_endpoint('public_address', '', 'json', 'STABLE', '{admin,creator}',
	'Return the settings federated.public_url and federated.public_ca as url and ca. Each is null if it is not set', $$
	RETURN json_build_object('url', nullif(current_setting('federated.public_url', true), ''),
							 'ca', nullif(current_setting('federated.public_ca', true), ''));$$);

-- Volatile, so that no code can stand in an address.
SELECT federated.define_endpoint('invitation', 'code text, fed_version text DEFAULT NULL', 'json',
	'VOLATILE', '{anonymous}',
	'Describe the invitation behind a code. Needs no token and does not use up the code', $$
	RETURN federated.open_invitation(code, fed_version);$$);

SELECT federated.define_endpoint('invitation_authority', 'place text', 'json', 'VOLATILE', '{anonymous}',
	'Return the private CA certificate of an invitation, with an HMAC keyed by the invitation code', $$
	RETURN federated.invitation_authority(place);$$);

SELECT federated.define_endpoint('coordinator_proof', 'jti uuid, nonce text', 'json', 'VOLATILE', '{anonymous}',
	'Prove to an Island that this coordinator issued its token. Returns url, ca and mac, or null for an unknown token', $$
	RETURN federated.coordinator_proof(jti, nonce);$$);

SELECT federated.define_endpoint('issue_token', 'subject text, role text, ttl interval DEFAULT ''30 days''', 'json', 'VOLATILE', '{admin}',
	'Issue a token for a user (role admin, creator, viewer or auditor) or an Island (role island). Responds with 201', $$
	DECLARE
		issued CONSTANT json := federated.issue_token(subject, role, ttl);
	BEGIN
		PERFORM federated.respond(201);
		RETURN issued;
	END;$$);

SELECT federated.define_endpoint('revoke_token', 'jti uuid', 'json', 'VOLATILE', '{admin}',
	'Revoke a token together with all its earlier and later renewals', $$
	PERFORM @extschema@.federated_revoke_token(jti);
	RETURN json_build_object('status', 'revoked');$$);

SELECT federated.define_endpoint('rotate_token_secret', 'keep_old boolean DEFAULT true', 'json', 'VOLATILE', '{admin}',
	'Sign new tokens with a new secret. If keep_old is false, all older tokens become invalid', $$
	PERFORM @extschema@.federated_rotate_token_secret(keep_old);
	RETURN json_build_object('status', 'rotated');$$);

-- Monitoring

SELECT federated.define_endpoint('health', '', 'TABLE ("check" text, ok boolean, detail text, hint text)', 'STABLE', '{admin,viewer}',
	'Run the coordinator''s health checks. Returns each problem with its remedy', $$
	RETURN QUERY SELECT * FROM federated.health();$$);

SELECT federated.define_endpoint('island_states', '',
	'TABLE (host_id text, state text, registered_at timestamptz, last_seen timestamptz, suspend_reason text, client text, removable boolean, workloads json, measured json, problem json)',
	'STABLE', '{admin,viewer}', 'Status of each Island: connection state, workloads that it can or cannot train, data'
		' summary, and last error', $$
	RETURN QUERY SELECT * FROM federated.island_states();$$);

SELECT federated.define_endpoint('island_overview', 'search text DEFAULT NULL, skip integer DEFAULT 0', 'json',
	'STABLE', '{admin,viewer,auditor}',
	'Count the Islands by group and state, and list 25 whose names contain a text', $$
	RETURN federated.island_overview(search, skip);$$);

SELECT federated.define_endpoint('workload_overview', 'workload_id bigint', 'json', 'STABLE',
	'{admin,creator,viewer,auditor}',
	'List which Islands can train a workload now. A group of over 200 members is one entry with counts', $$
	RETURN federated.workload_overview(workload_id);$$);

SELECT federated.define_endpoint('session_overview',
	'id uuid, skip_rounds integer DEFAULT 0, search text DEFAULT NULL, skip integer DEFAULT 0', 'json', 'STABLE',
	'{admin,creator,island,viewer,auditor}',
	'Count by status the participants whose names contain a text, and return the session document with 200 of them', $$
	RETURN federated.session_overview(id, skip_rounds, search, skip);$$);

SELECT federated.define_endpoint('worker_status', '', 'json', 'STABLE', '{admin,viewer}',
	'Status of the background worker of this database', $$
	RETURN (SELECT row_to_json(w) FROM federated.worker_status() w);$$);

SELECT federated.define_endpoint('metrics', '', 'federated_api."text/plain"', 'STABLE', '{admin,viewer}',
	'Coordinator metrics in the Prometheus text format', $$
	RETURN federated.metrics();$$);

SELECT federated.define_endpoint('declare_restore', 'reason text', 'json', 'VOLATILE', '{admin}',
	'Declare that the server was restored to an earlier state. Differentially private sessions then wait for charge_lost_rounds', $$
	PERFORM @extschema@.federated_declare_restore(reason);
	RETURN json_build_object('status', 'declared');$$);

SELECT federated.define_endpoint('extension_version', '', 'json', 'STABLE',
	'{admin,creator,viewer,auditor,island,invited}',
	'Return the version of the extension as extension_version. Clients check that it is not older than their own', $$
	RETURN json_build_object('extension_version',
							 (SELECT e.extversion FROM pg_extension e WHERE e.extname = 'federated'));$$);
