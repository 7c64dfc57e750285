-- Endpoints: sessions.

SELECT federated.define_endpoint('create_session',
	'name text, base_workload_id bigint, total_rounds integer DEFAULT 10, config jsonb DEFAULT ''{}'','
	' request_key text DEFAULT NULL', 'json', 'VOLATILE', '{creator}',
	'Start a training session from a workload''s current version. Another request with the same request_key returns the first session. Responds with 201 and the session document', $$
	DECLARE
		id CONSTANT uuid := @extschema@.federated_start_session(name, base_workload_id, total_rounds, config, request_key);
	BEGIN
		PERFORM federated.respond(201, json_build_array(json_build_object('Location', '/api/v1/federated/sessions/' || id)));
		RETURN @extschema@.federated_session(id);
	END;$$);

SELECT federated.define_endpoint('plan_session',
	'base_workload_id bigint, total_rounds integer DEFAULT 10, config jsonb DEFAULT ''{}''', 'json', 'STABLE', '{creator}',
	'Validate a session without starting it. Returns the complete config, the Islands that are ready, the cost in credits and epsilon',
	$$
	RETURN @extschema@.federated_plan_session(base_workload_id, total_rounds, config);$$);

SELECT federated.define_endpoint('session', 'id uuid, skip_rounds integer DEFAULT 0', 'json', 'STABLE', '{admin,creator,island,viewer,auditor}',
	'Return the session document: progress, participants and rounds. skip_rounds omits this many of the first rounds,'
	' which never change once they have ended', $$
	RETURN federated.session_document(id, skip_rounds);$$);

SELECT federated.define_endpoint('pause_session', 'id uuid, reason text DEFAULT NULL', 'json', 'VOLATILE', '{creator}',
	'Pause a session. Its deadlines are suspended until it is resumed', $$
	PERFORM @extschema@.federated_pause_session(id, reason);
	RETURN @extschema@.federated_session(id);$$);

SELECT federated.define_endpoint('resume_session', 'id uuid', 'json', 'VOLATILE', '{creator}',
	'Resume a paused session', $$
	PERFORM @extschema@.federated_resume_session(id);
	RETURN @extschema@.federated_session(id);$$);

SELECT federated.define_endpoint('cancel_session', 'id uuid, reason text DEFAULT NULL', 'json', 'VOLATILE', '{creator}',
	'Cancel a session without publishing a model', $$
	PERFORM @extschema@.federated_cancel_session(id, reason);
	RETURN @extschema@.federated_session(id);$$);

SELECT federated.define_endpoint('stop_early', 'id uuid, best_version integer, reason text DEFAULT NULL', 'jsonb',
	'VOLATILE', '{creator}', 'Cancel a session and publish its best version. Returns the outcome', $$
	RETURN @extschema@.federated_stop_early(id, best_version, reason);$$);

SELECT federated.define_endpoint('delete_session', 'id uuid', 'json', 'VOLATILE', '{creator}',
	'Delete a session that has ended, with its rounds, updates and events. Its versions are kept', $$
	RETURN @extschema@.federated_delete_session(id);$$);

SELECT federated.define_endpoint('purge_events', 'older_than interval', 'json', 'VOLATILE', '{admin}',
	'Delete the events of sessions that ended longer ago than this interval', $$
	RETURN @extschema@.federated_purge_events(older_than);$$);
