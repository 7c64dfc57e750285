-- Endpoints: models.

SELECT federated.define_endpoint('create_workload', 'name text, requirements jsonb DEFAULT ''{}'', trainable text DEFAULT NULL',
	'json', 'VOLATILE', '{creator}', 'Create a workload. Responds with 201', $$
	DECLARE
		new_id CONSTANT bigint := @extschema@.federated_create_workload(name, requirements, trainable);
	BEGIN
		PERFORM federated.respond(201);
		RETURN (SELECT row_to_json(w) FROM federated_api.workloads w WHERE w.id = new_id);
	END;$$);

SELECT federated.define_endpoint('ensure_workload', 'name text, trainable text DEFAULT NULL', 'json', 'VOLATILE', '{creator}',
	'Return the workload with this name, creating it if it does not exist', $$
	RETURN @extschema@.federated_ensure_workload(name, trainable);$$);

SELECT federated.define_endpoint('set_training', 'workload_id bigint, training jsonb', 'json', 'VOLATILE', '{creator}',
	'Set the recipe, base model and options with which Islands train a workload. Returns the workload', $$
	PERFORM @extschema@.federated_set_training(workload_id, training);
	RETURN (SELECT row_to_json(w) FROM federated_api.workloads w WHERE w.id = workload_id);$$);

SELECT federated.define_endpoint('set_options', 'workload_id bigint, options jsonb', 'json', 'VOLATILE', '{creator}',
	'Change some options of a workload that has no active session. Returns the Islands that must accept it again', $$
	RETURN to_json(@extschema@.federated_set_options(workload_id, options));$$);

SELECT federated.define_endpoint('set_dp_mode', 'workload_id bigint, dp_mode text', 'json', 'VOLATILE', '{creator}',
	'Make record the default dp_mode of a workload, or remove the default with null. Returns the workload', $$
	PERFORM @extschema@.federated_set_dp_mode(workload_id, dp_mode);
	RETURN (SELECT row_to_json(w) FROM federated_api.workloads w WHERE w.id = workload_id);$$);

SELECT federated.define_endpoint('workload', 'workload_id bigint', 'json', 'STABLE', '{admin,creator,viewer}',
	'Describe a workload: recipe, current version, protections, sites, invitations, sharing and recent sessions', $$
	RETURN @extschema@.federated_workload(workload_id);$$);

SELECT federated.define_endpoint('share_workload',
	'workload_id bigint, creator text DEFAULT NULL, all_creators boolean DEFAULT false', 'json', 'VOLATILE',
	'{creator}', 'Allow a creator, or all creators, to start sessions and validations on a workload', $$
	RETURN @extschema@.federated_share_workload(workload_id, creator, all_creators);$$);

SELECT federated.define_endpoint('unshare_workload',
	'workload_id bigint, creator text DEFAULT NULL, all_creators boolean DEFAULT false', 'json', 'VOLATILE',
	'{creator}', 'Undo share_workload, and pause the sessions of creators who lose the right', $$
	RETURN @extschema@.federated_unshare_workload(workload_id, creator, all_creators);$$);

SELECT federated.define_endpoint('delete_workload', 'workload_id bigint, with_models boolean DEFAULT false', 'json', 'VOLATILE', '{creator}',
	'Delete a workload that has no sessions. If it has model versions, with_models must be true', $$
	RETURN @extschema@.federated_delete_workload(workload_id, with_models);$$);

SELECT federated.define_endpoint('eligible_islands', 'workload_id bigint', 'TABLE (host_id text, eligible boolean, reason text)',
	'STABLE', '{admin,creator,viewer}', 'List Islands: whether they can take part in a session of the workload, and'
		' the reason if not', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_eligible_islands(workload_id);$$);

SELECT federated.define_endpoint('island_readiness', 'workload_id bigint',
	'TABLE (host_id text, eligible boolean, reason text, code text)', 'STABLE', '{admin,creator,viewer}',
	'Return the rows of eligible_islands with a stable code for each reason', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_island_readiness(workload_id);$$);

SELECT federated.define_endpoint('site_data', 'workload_id bigint', 'TABLE (host_id text, data jsonb)',
	'STABLE', '{admin,creator}', 'Return the data summaries that sites reported when they joined the workload', $$
	RETURN QUERY SELECT * FROM @extschema@.federated_site_data(workload_id);$$);

SELECT federated.define_endpoint('find_version', 'workload_id bigint, version integer DEFAULT NULL', 'bigint', 'STABLE',
	'{admin,creator,viewer,island}', 'Return the id of the version with this number, or of the current version if no'
		' number is given', $$
	RETURN @extschema@.federated_find_version(workload_id, version);$$);

SELECT federated.define_endpoint('model', 'version_id bigint', 'json', 'STABLE', '{admin,creator,island}',
	'Describe a version as JSON: status, sizes, digest, metrics, tensors', $$
	RETURN @extschema@.federated_model(version_id);$$);

SELECT federated.define_endpoint('model_header', 'version_id bigint', 'federated_api."application/octet-stream"', 'STABLE',
	'{admin,creator,island}', 'JSON header of the safetensors file', $$
	RETURN @extschema@.federated_model_header(version_id);$$);

SELECT federated.define_endpoint('model_slice',
	'version_id bigint, slice integer, section text DEFAULT ''vector'', encoding text DEFAULT ''f32''',
	'federated_api."application/octet-stream"', 'STABLE', '{admin,creator,island}',
	'Download one slice of the weights: 262,080 little-endian values (fewer in the last slice) in encoding f32, f16 or bf16', $$
	RETURN @extschema@.federated_model_slice(version_id, slice, section, encoding);$$);

-- See downloads.sql.
SELECT federated.define_endpoint('model_data',
	'version_id bigint, section text DEFAULT ''vector'', encoding text DEFAULT ''f32'', hashes boolean DEFAULT false',
	'federated_api."application/octet-stream"', 'STABLE', '{admin,creator,island}',
	'Download all slices of a section in one response, from nginx''s cache. With hashes, each slice is followed by its SHA-256. Supports the Range header', $$
	DECLARE
		download CONSTANT record := federated.describe_download(version_id, section, encoding, hashes);
		query CONSTANT text := format('version_id=%s&section=%s&encoding=%s&hashes=%s', version_id, section, encoding,
									  (hashes IS TRUE)::text);
		first bigint;
		last bigint;
	BEGIN
		SELECT r.first, r.last INTO first, last
		FROM federated.download_range(download.tag, download.bytes, query, 'model version ' || version_id) r;
		IF first > last THEN
			RETURN '';
		END IF;
		-- nginx's usual part. The query below would copy it four more times.
		IF hashes IS NOT TRUE AND first % download.slice_bytes = 0 AND last - first + 1 = 2 * download.slice_bytes THEN
			RETURN @extschema@.federated_model_slice(version_id, (first / download.slice_bytes)::integer, section, encoding) ||
				@extschema@.federated_model_slice(version_id, (last / download.slice_bytes)::integer, section, encoding);
		END IF;
		RETURN (SELECT substr(string_agg(CASE WHEN hashes THEN data || sha256(data) ELSE data END, ''),
							  (first % download.slice_bytes)::integer + 1, (last - first)::integer + 1)
				FROM (SELECT @extschema@.federated_model_slice(version_id, s, section, encoding) AS data
					  FROM generate_series((first / download.slice_bytes)::integer, (last / download.slice_bytes)::integer) s
					  OFFSET 0) slices); -- OFFSET keeps the planner from reading a slice once for each use
	END;$$);

-- nginx asks for the file in parts, because PostgREST needs several times the
-- memory of an answer. By the ETag it notices parts of different versions.
SELECT federated.define_endpoint('export_model', 'workload_id bigint, version integer DEFAULT NULL',
	'federated_api."application/octet-stream"', 'STABLE', '{admin,creator}',
	'Download a version as a safetensors file, by default the current one. Supports the Range header', $$
	DECLARE
		most CONSTANT bigint := 256 * 1048576; -- at once
		range CONSTANT text[] := regexp_match(federated.request_header('X-Federated-Range', ''), '^bytes=([0-9]{1,18})-([0-9]{1,18})$');
		first CONSTANT bigint := coalesce(range[1]::bigint, 0);
		part record;
	BEGIN
		SELECT * INTO part FROM federated.export_part(workload_id, version, first, least(most, coalesce(range[2]::bigint - first + 1, 0)));
		IF range IS NOT NULL AND first < part.total THEN
			PERFORM federated.respond(206, json_build_array(
				json_build_object('Content-Range', format('bytes %s-%s/%s', first, first + octet_length(part.data) - 1, part.total)),
				json_build_object('ETag', format('"%s"', part.version_id))));
			RETURN part.data;
		ELSIF range IS NOT NULL THEN
			PERFORM federated.respond(416, json_build_array(json_build_object('Content-Range', format('bytes */%s', part.total))));
			RETURN '';
		ELSIF part.total > most THEN
			RAISE EXCEPTION USING
				ERRCODE = 'program_limit_exceeded',
				MESSAGE = 'the model is too large for a single response',
				DETAIL = format('Its size is %s bytes. Without nginx, a response is limited to %s bytes.', part.total, most),
				HINT = 'Use "fed model export --url", which has no limit.';
		END IF;
		RETURN @extschema@.federated_export_model(workload_id, version);
	END;$$);

SELECT federated.define_endpoint('begin_import', 'workload_id bigint, header text, data_bytes bigint, data_digest text DEFAULT NULL', 'json', 'VOLATILE', '{creator}',
	'Start or resume the import of a model of any size. Returns the slices that the coordinator already has', $$
	RETURN @extschema@.federated_begin_import(workload_id, convert_to(header, 'UTF8'), data_bytes,
		CASE WHEN data_digest IS NOT NULL THEN federated.hex_digest('data_digest', data_digest) END);$$);

SELECT federated.define_endpoint('put_model_slice', 'bytea', 'json', 'VOLATILE', '{creator}',
	'Upload one slice of an import as the request body. Headers: X-Federated-Version, X-Federated-Section,'
	' X-Federated-Slice, X-Federated-Digest', $$
	PERFORM @extschema@.federated_put_model_slice(
		federated.header_number('X-Federated-Version'), federated.request_header('X-Federated-Section'),
		federated.header_number('X-Federated-Slice', 2147483647)::integer,
		federated.hex_digest('X-Federated-Digest', federated.request_header('X-Federated-Digest')), $1);
	RETURN json_build_object('status', 'stored');$$);

SELECT federated.define_endpoint('commit_import', 'version_id bigint', 'json', 'VOLATILE', '{creator}',
	'Publish a complete import as the current version of its workload', $$
	RETURN json_build_object('version', @extschema@.federated_commit_import(version_id));$$);

SELECT federated.define_endpoint('import_model', 'bytea', 'json', 'VOLATILE', '{creator}',
	'Import a safetensors file sent as the request body. Header: X-Federated-Workload. Responds with 201', $$
	DECLARE
		version CONSTANT integer := @extschema@.federated_import_model(federated.header_number('X-Federated-Workload'), $1);
	BEGIN
		PERFORM federated.respond(201);
		RETURN json_build_object('version', version);
	END;$$);
