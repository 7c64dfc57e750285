-- Endpoints: islands.

SELECT federated.define_endpoint('heartbeat',
	'capabilities jsonb DEFAULT NULL, workload text DEFAULT NULL, fed_version text DEFAULT NULL', 'json',
	'VOLATILE', '{island}',
	'Send a heartbeat, optionally with the Island''s capabilities, and the one workload that the process serves', $$
	RETURN @extschema@.federated_heartbeat(capabilities, workload, fed_version);$$);

SELECT federated.define_endpoint('away', 'seconds integer DEFAULT NULL, workload text DEFAULT NULL', 'json',
	'VOLATILE', '{island}',
	'Announce that the Island will be offline for this number of seconds. Without a number, it gets no tasks until it'
	' connects again. With workload, this concerns only the process that names it in its heartbeats', $$
	PERFORM @extschema@.federated_away(seconds, workload);
	RETURN json_build_object('status', 'away');$$);

SELECT federated.define_endpoint('accept_workload',
	'workload_id bigint, num_samples bigint DEFAULT NULL, privacy_unit text DEFAULT NULL, conditions jsonb DEFAULT NULL',
	'json', 'VOLATILE', '{island}',
	'Agree to train a workload, and declare the number of samples and the conditions for it', $$
	PERFORM @extschema@.federated_accept_workload(workload_id, num_samples, privacy_unit, conditions);
	RETURN json_build_object('status', 'accepted');$$);

SELECT federated.define_endpoint('refuse_workload', 'workload_id bigint, workload text DEFAULT NULL', 'json', 'VOLATILE', '{island}',
	'Withdraw consent to train a workload. If workload_id is null, the argument workload gives its name', $$
	PERFORM @extschema@.federated_refuse_workload(workload_id, workload);
	RETURN json_build_object('status', 'refused');$$);

SELECT federated.define_endpoint('next_task',
	'session_id uuid DEFAULT NULL, workload text DEFAULT NULL, fed_version text DEFAULT NULL', 'json',
	'VOLATILE', '{island}',
	'Return the Island''s oldest open task, or null', $$
	RETURN @extschema@.federated_next_task(session_id, workload, fed_version);$$);

SELECT federated.define_endpoint('check_in', 'workload text', 'json', 'VOLATILE', '{island}',
	'Return the device''s oldest open task, or the seconds after which it must call again', $$
	RETURN @extschema@.federated_check_in(workload);$$);

SELECT federated.define_endpoint('decline_task', 'round_id bigint, reason text', 'json', 'VOLATILE', '{island}',
	'Decline a task with a reason', $$
	PERFORM @extschema@.federated_decline_task(round_id, reason);
	RETURN json_build_object('status', 'declined');$$);

SELECT federated.define_endpoint('release_epsilon', 'round_id bigint', 'json', 'VOLATILE', '{island}',
	'State that a task has cost the Island no record-level epsilon', $$
	PERFORM @extschema@.federated_release_epsilon(round_id);
	RETURN json_build_object('status', 'released');$$);

SELECT federated.define_endpoint('leave', 'session_id uuid, reason text DEFAULT NULL', 'json', 'VOLATILE', '{island}',
	'Leave a session permanently. Accepted updates still count', $$
	PERFORM @extschema@.federated_leave(session_id, reason);
	RETURN json_build_object('status', 'left');$$);

SELECT federated.define_endpoint('begin_update', 'round_id bigint, digest text, encoding text DEFAULT ''f32''', 'json', 'VOLATILE', '{island}',
	'Start or resume uploading an update. digest is the SHA-256 of the SHA-256 digests of all slices, in hexadecimal', $$
	RETURN federated.verdict(@extschema@.federated_begin_update(round_id, federated.hex_digest('digest', digest), encoding));$$);

SELECT federated.define_endpoint('put_slice', 'bytea', 'json', 'VOLATILE', '{island}',
	'Upload one slice of an update as the request body. Headers: X-Federated-Update, X-Federated-Slice, X-Federated-Digest', $$
	RETURN federated.verdict(@extschema@.federated_put_slice(
		federated.header_number('X-Federated-Update'), federated.header_number('X-Federated-Slice', 2147483647)::integer,
		federated.hex_digest('X-Federated-Digest', federated.request_header('X-Federated-Digest')), $1));$$);

SELECT federated.define_endpoint('commit_update', 'update_id bigint, digest text, num_samples bigint, metrics jsonb DEFAULT ''{}'', signature bytea DEFAULT NULL',
	'json', 'VOLATILE', '{island}', 'Submit a complete update. An accepted update is durable and counts once', $$
	RETURN federated.verdict(@extschema@.federated_commit_update(update_id, federated.hex_digest('digest', digest), num_samples, metrics,
																 signature));$$);

SELECT federated.define_endpoint('submit_update', 'bytea', 'json', 'VOLATILE', '{island}',
	'Upload a whole update as the request body. Headers: X-Federated-Round, X-Federated-Samples, X-Federated-Metrics'
	' (JSON in ASCII) and, unless the encoding is f32, X-Federated-Encoding', $$
	RETURN federated.verdict(@extschema@.federated_submit_update(
		federated.header_number('X-Federated-Round'), $1, federated.header_number('X-Federated-Samples'),
		federated.request_header('X-Federated-Metrics')::jsonb, federated.request_header('X-Federated-Encoding', 'f32')));$$);

SELECT federated.define_endpoint('submit_evaluation',
	'round_id bigint, num_samples bigint, metrics jsonb, digest text DEFAULT NULL, signature bytea DEFAULT NULL', 'json', 'VOLATILE', '{island}',
	'Submit the result of an evaluation task', $$
	RETURN federated.verdict(@extschema@.federated_submit_evaluation(round_id, num_samples, metrics,
		CASE WHEN digest IS NOT NULL THEN federated.hex_digest('digest', digest) END, signature));$$);

-- Tokens

SELECT federated.define_endpoint('renew_token', '', 'json', 'VOLATILE', '{island}',
	'Issue a new token with a full lifetime. The old one stays valid until it expires', $$
	RETURN federated.renew_token();$$);

SELECT federated.define_endpoint('enroll', 'capabilities jsonb DEFAULT NULL, fed_version text DEFAULT NULL', 'json',
	'VOLATILE', '{invited}',
	'Exchange an invitation for the Island''s first token. Responds with 201', $$
	DECLARE
		issued CONSTANT json := federated.enroll(capabilities, fed_version);
	BEGIN
		PERFORM federated.respond(201);
		RETURN issued;
	END;$$);

SELECT federated.define_endpoint('remember_round', 'session_id uuid, round integer', 'json', 'VOLATILE', '{island}',
	'Report the last round of a session that the calling Island took part in. "forgotten" is true if the coordinator lost'
	' that round in a restore', $$
	RETURN json_build_object('forgotten', @extschema@.federated_remember_round(session_id, round));$$);
