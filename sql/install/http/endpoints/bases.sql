-- Endpoints: base models.

SELECT federated.define_endpoint('base', 'workload text, version integer DEFAULT NULL', 'json', 'STABLE',
	'{admin,creator,viewer,auditor,island,invited}',
	'Describe the base model of a workload: its files, and whether the coordinator has them', $$
	RETURN @extschema@.federated_base(workload, version);$$);

SELECT federated.define_endpoint('base_slice', 'file_id bigint, slice integer',
	'federated_api."application/octet-stream"', 'STABLE', '{admin,creator,island,invited}',
	'Download one slice of a base model''s file', $$
	RETURN @extschema@.federated_base_slice(file_id, slice);$$);

SELECT federated.define_endpoint('base_data', 'file_id bigint, hashes boolean DEFAULT false',
	'federated_api."application/octet-stream"', 'STABLE', '{admin,creator,island,invited}',
	'Download a base model''s file from nginx''s cache. With hashes, each slice is followed by its SHA-256.'
	' Supports the Range header', $$
	RETURN federated.download_base_file(file_id, hashes IS TRUE);$$);

SELECT federated.define_endpoint('begin_base', 'workload_id bigint, sizes jsonb', 'json', 'VOLATILE', '{creator}',
	'Start or resume the upload of a workload''s base model. Returns the slices that the coordinator already has', $$
	RETURN @extschema@.federated_begin_base(workload_id, sizes);$$);

SELECT federated.define_endpoint('put_base_slice', 'bytea', 'json', 'VOLATILE', '{creator}',
	'Upload one slice of a base model''s file as the request body. Headers: X-Federated-File, X-Federated-Slice,'
	' X-Federated-Digest', $$
	PERFORM @extschema@.federated_put_base_slice(
		federated.header_number('X-Federated-File'), federated.header_number('X-Federated-Slice', 2147483647)::integer,
		federated.hex_digest('X-Federated-Digest', federated.request_header('X-Federated-Digest')), $1);
	RETURN json_build_object('status', 'stored');$$);

SELECT federated.define_endpoint('commit_base', 'workload_id bigint', 'json', 'VOLATILE', '{creator}',
	'Verify up to 256 MiB of an uploaded base model. Repeat the call until its status is "stored"', $$
	DECLARE
		result CONSTANT json := @extschema@.federated_commit_base(workload_id);
	BEGIN
		IF result ->> 'status' = 'rejected' THEN
			RETURN federated.verdict(result)::jsonb || '{"message": "the base model was rejected"}';
		END IF;
		RETURN result;
	END;$$);

SELECT federated.define_endpoint('delete_base', 'workload_id bigint', 'json', 'VOLATILE', '{creator}',
	'Remove a workload''s base model from the coordinator, or cancel its upload', $$
	RETURN @extschema@.federated_delete_base(workload_id);$$);

SELECT federated.define_endpoint('cancel_upload', 'workload_id bigint', 'json', 'VOLATILE', '{creator}',
	'Delete a workload''s unfinished base upload and imports, and keep everything that is complete', $$
	RETURN @extschema@.federated_cancel_upload(workload_id);$$);
