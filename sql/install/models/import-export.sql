-- Import and export of safetensors files.
--
-- A model that fits one value goes through federated_import_model() and
-- federated_export_model(), which split and join the file in C. Any other goes
-- slice by slice, split and joined by the client with the same code.

CREATE OR REPLACE FUNCTION federated.safetensors_manifest(header bytea, data_bytes bigint, OUT name text,
														  OUT dtype text, OUT shape bigint[], OUT elements bigint,
														  OUT is_float boolean)
RETURNS SETOF record
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_safetensors_manifest';
COMMENT ON FUNCTION federated.safetensors_manifest(bytea, bigint) IS
	'Tensors of a safetensors header in bytewise order of name; a broken header is an error (22023)';

CREATE OR REPLACE FUNCTION federated.safetensors_frozen_bytes(header bytea, data_bytes bigint, trainable text[])
RETURNS bigint
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_safetensors_frozen_bytes';
COMMENT ON FUNCTION federated.safetensors_frozen_bytes(bytea, bigint, text[]) IS
	'Bytes that the vector cannot restore: tensors that are not trainable, and float64 ones';

CREATE OR REPLACE FUNCTION federated.safetensors_split(model bytea, OUT header bytea, OUT data_bytes bigint)
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_safetensors_split';
COMMENT ON FUNCTION federated.safetensors_split(bytea) IS 'Header and length of the data section of a safetensors file';

CREATE OR REPLACE FUNCTION federated.safetensors_slices(model bytea, trainable text[], section text,
														OUT slice_no integer, OUT data bytea)
RETURNS SETOF record
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_safetensors_slices';
COMMENT ON FUNCTION federated.safetensors_slices(bytea, text[], text) IS
	'The vector or the frozen bytes of a safetensors file, slice by slice';

CREATE OR REPLACE FUNCTION federated.safetensors_join(header bytea, data_bytes bigint, trainable text[],
													  vector_id bigint, frozen_id bigint) RETURNS bytea
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_safetensors_join';
COMMENT ON FUNCTION federated.safetensors_join(bytea, bigint, text[], bigint, bigint) IS
	'A safetensors file from a stored vector and stored frozen bytes';

CREATE OR REPLACE FUNCTION federated.safetensors_part(header bytea, data_bytes bigint, trainable text[], vector_id bigint,
													  frozen_id bigint, first bigint, bytes bigint) RETURNS bytea
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_safetensors_part';
COMMENT ON FUNCTION federated.safetensors_part(bytea, bigint, text[], bigint, bigint, bigint, bigint) IS
	'Bytes of a safetensors file, from the first on, made of a stored vector and stored frozen bytes';

CREATE OR REPLACE FUNCTION federated.safetensors_describe(header bytea, prefix text, keys text[], entries text[])
RETURNS bytea
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_safetensors_describe';
COMMENT ON FUNCTION federated.safetensors_describe(bytea, text, text[], text[]) IS
	'A safetensors header whose metadata has these entries, but NULLs, and no others whose keys have the prefix';

CREATE OR REPLACE FUNCTION federated.trainable_tensors(workload_id bigint) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(array_agg(t.name ORDER BY t.name COLLATE "C"), '{}')
	FROM federated.tensors t WHERE t.workload_id = trainable_tensors.workload_id AND t.trainable
$$;
COMMENT ON FUNCTION federated.trainable_tensors(bigint) IS 'Names of the tensors that make up the flat vector, in its order';

-- The first complete model of a workload fixes its manifest; every later one must match.
CREATE OR REPLACE FUNCTION federated.set_manifest(workload federated.workloads, header bytea, data_bytes bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	difference record;
BEGIN
	IF NOT EXISTS (SELECT FROM federated.tensors t WHERE t.workload_id = workload.id) THEN
		INSERT INTO federated.tensors (workload_id, name, dtype, shape, elements, trainable)
		SELECT workload.id, m.name, m.dtype, m.shape, m.elements,
			   m.is_float AND (workload.trainable IS NULL OR m.name ~ workload.trainable)
		FROM federated.safetensors_manifest(header, data_bytes) m;
		IF NOT EXISTS (SELECT FROM federated.tensors t
					   WHERE t.workload_id = workload.id AND t.trainable AND t.elements > 0) THEN
			RAISE EXCEPTION USING
				ERRCODE = 'invalid_parameter_value',
				MESSAGE = 'the model has no trainable parameters',
				DETAIL = CASE WHEN workload.trainable IS NULL THEN 'It has no floating-point tensors.'
							  ELSE format('No floating-point tensor has a name that matches "%s".', workload.trainable) END;
		END IF;
		RETURN;
	END IF;

	SELECT coalesce(t.name, m.name) AS name,
		   CASE WHEN t.name IS NULL THEN 'none' ELSE format('%s %s', t.dtype, t.shape) END AS expected,
		   CASE WHEN m.name IS NULL THEN 'none' ELSE format('%s %s', m.dtype, m.shape) END AS given
	INTO difference
	FROM (SELECT * FROM federated.tensors t WHERE t.workload_id = workload.id) t
	FULL JOIN federated.safetensors_manifest(header, data_bytes) m ON m.name = t.name
	WHERE (t.dtype, t.shape) IS DISTINCT FROM (m.dtype, m.shape)
	ORDER BY 1 LIMIT 1;
	IF FOUND AND NOT federated.has_model(workload.id) THEN
		PERFORM federated.delete_versions(workload.id);
		PERFORM federated.set_manifest(workload, header, data_bytes);
	ELSIF FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('the model does not match workload "%s"', workload.name),
			DETAIL = format('Tensor "%s": expected %s, got %s.', difference.name, difference.expected, difference.given);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.set_manifest(federated.workloads, bytea, bigint) IS
	'Fix the tensor manifest of a workload by its first model, or refuse (22023) one that differs';

CREATE OR REPLACE FUNCTION federated.open_import(workload federated.workloads, header bytea, data_bytes bigint,
												 data_digest bytea DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	new_id bigint;
	parameters bigint;
	frozen_bytes bigint;
	needed bigint;
	relation name;
	frozen name;
BEGIN
	workload := federated.get_workload(workload.id);
	PERFORM federated.set_manifest(workload, header, data_bytes);
	SELECT sum(t.elements) INTO parameters
	FROM federated.tensors t WHERE t.workload_id = workload.id AND t.trainable;
	frozen_bytes := federated.safetensors_frozen_bytes(header, data_bytes, federated.trainable_tensors(workload.id));
	PERFORM federated.check_vector_size(greatest(parameters * 4, frozen_bytes));
	needed := federated.page_storage(parameters * 4) + federated.page_storage(frozen_bytes);
	PERFORM federated.reserve_storage(
		needed, CASE WHEN federated.spreads(parameters * 4) THEN federated.page_storage(frozen_bytes) ELSE needed END);

	new_id := federated.add_version(workload.id, NULL, 'importing', parameters, federated.caller_name());
	relation := 'version_' || new_id;
	frozen := relation;
	IF federated.spreads(parameters * 4) THEN
		frozen := 'frozen_' || new_id;
		PERFORM federated.create_spread_table(relation);
	END IF;
	PERFORM federated.create_page_table(frozen);
	UPDATE federated.model_versions v
	SET header = open_import.header, data_bytes = open_import.data_bytes, data_digest = open_import.data_digest,
		vector_id = federated.create_vector(relation, v.parameters * 4),
		frozen_id = federated.create_vector(frozen, frozen_bytes)
	WHERE v.id = new_id;
	RETURN new_id;
END
$$;
COMMENT ON FUNCTION federated.open_import(federated.workloads, bytea, bigint, bytea) IS
	'A version that waits for its slices';

-- The same file again is the same import: it goes on where it stopped. The header alone does not tell two files apart.
CREATE OR REPLACE FUNCTION federated.find_import(workload_id bigint, header bytea, data_bytes bigint, data_digest bytea)
RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT max(v.id) FROM federated.model_versions v
		WHERE v.workload_id = find_import.workload_id AND v.status = 'importing' AND v.header = find_import.header
		  AND v.data_bytes = find_import.data_bytes AND v.data_digest IS NOT DISTINCT FROM find_import.data_digest
		  AND v.owner_role = federated.caller_name()
	);
END
$$;
COMMENT ON FUNCTION federated.find_import(bigint, bytea, bigint, bytea) IS 'The caller''s unfinished import of a file; NULL if there is none';

CREATE OR REPLACE FUNCTION @extschema@.federated_begin_import(workload_id bigint, header bytea, data_bytes bigint,
																data_digest bytea) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.get_workload(workload_id);
	import_id bigint;
BEGIN
	PERFORM federated.require_role('federated_creator', 'import a model');
	PERFORM federated.require_owner(workload.owner_role, format('import a model into workload "%s"', workload.name));
	PERFORM federated.require_argument('header', header);
	PERFORM federated.require_argument('data_bytes', data_bytes);

	import_id := federated.find_import(workload.id, header, data_bytes, data_digest);
	IF import_id IS NULL THEN
		-- After a lost connection the first call may still be at it.
		PERFORM federated.lock_workload(workload.id);
		import_id := coalesce(federated.find_import(workload.id, header, data_bytes, data_digest),
							  federated.open_import(workload, header, data_bytes, data_digest));
	END IF;
	RETURN federated.version_document(import_id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_begin_import(bigint, bytea, bigint, bytea) IS
	'The same, with a digest of the data to distinguish files that have the same header';
GRANT EXECUTE ON FUNCTION @extschema@.federated_begin_import(bigint, bytea, bigint, bytea) TO federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_begin_import(workload_id bigint, header bytea, data_bytes bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN @extschema@.federated_begin_import(workload_id, header, data_bytes, NULL); END $$;
COMMENT ON FUNCTION @extschema@.federated_begin_import(bigint, bytea, bigint) IS
	'Start or resume an import of any size, with the JSON header of the safetensors file and the length of its data. Returns the model document, including the slices that the coordinator already has';
GRANT EXECUTE ON FUNCTION @extschema@.federated_begin_import(bigint, bytea, bigint) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.get_import(version_id bigint) RETURNS federated.model_versions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	import federated.model_versions := federated.get_version(version_id);
BEGIN
	PERFORM federated.require_owner(import.owner_role, format('import model version %s', version_id));
	-- A slice and the commit of its import exclude each other.
	PERFORM FROM federated.model_versions v WHERE v.id = version_id FOR SHARE;
	import := federated.get_version(version_id);
	IF import.status <> 'importing' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('model version %s is not being imported', version_id),
			DETAIL = format('Its status is "%s".', import.status);
	END IF;
	RETURN import;
END
$$;
COMMENT ON FUNCTION federated.get_import(bigint) IS
	'An unfinished import of the caller, locked against its commit, or an error (P0002, 42501, 55000)';

CREATE OR REPLACE FUNCTION @extschema@.federated_put_model_slice(version_id bigint, section text, slice integer,
																 sha256 bytea, data bytea) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	import federated.model_versions := federated.get_import(version_id);
	target CONSTANT bigint := CASE section WHEN 'vector' THEN import.vector_id ELSE import.frozen_id END;
	refusal record;
BEGIN
	PERFORM federated.require_section(section);
	PERFORM federated.require_argument('slice', slice);
	PERFORM federated.require_argument('sha256', sha256);
	PERFORM federated.require_argument('data', data);
	-- A version without a header is the model that a region receives for its next round.
	IF import.header IS NOT NULL THEN
		PERFORM federated.require_disk_for_slice(target);
	END IF;
	SELECT * INTO refusal FROM federated.store_slice(target, slice, sha256, data, section = 'vector');
	IF refusal.reason IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('slice %s of section "%s" was rejected: %s', slice, section, refusal.reason),
			DETAIL = refusal.detail,
			HINT = CASE refusal.reason
				WHEN 'non_finite' THEN 'Use the workload''s "trainable" expression to exclude this tensor from training.'
				ELSE 'Each slice except the last must have 1,048,320 bytes and must be sent with its SHA-256 digest.' END;
	END IF;
	-- The commit of the import waits for the disk, and so for what is before it.
	PERFORM federated.make_lazy();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_put_model_slice(bigint, text, integer, bytea, bytea) IS
	'Upload a slice of an import, of section "vector" or "frozen". Repeating the call has no effect';
GRANT EXECUTE ON FUNCTION @extschema@.federated_put_model_slice(bigint, text, integer, bytea, bytea) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.finish_import(version_id bigint) RETURNS integer
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	import federated.model_versions;
BEGIN
	UPDATE federated.model_versions v SET status = 'ready', digest = federated.vector_digest(v.vector_id)
	-- What a region receives has no header: it is no import.
	WHERE v.id = version_id AND v.status = 'importing' AND v.header IS NOT NULL
	RETURNING * INTO import;
	IF NOT FOUND THEN
		RETURN NULL;
	END IF;
	DELETE FROM federated.slices s
	WHERE s.vector_id = import.vector_id AND s.slice_no IN (SELECT federated.lost_slices(import.vector_id));
	IF NOT federated.vector_complete(import.vector_id) OR NOT federated.vector_complete(import.frozen_id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('import of model version %s is not complete', version_id),
			DETAIL = format('Received %s of %s trainable slices and %s of %s frozen slices.',
							json_array_length(federated.present_slices(import.vector_id)),
							federated.slice_count(import.parameters * 4),
							json_array_length(federated.present_slices(import.frozen_id)),
							(SELECT federated.slice_count(f.bytes) FROM federated.vectors f WHERE f.id = import.frozen_id));
	END IF;
	PERFORM federated.lock_workload(import.workload_id);
	PERFORM federated.publish_version(version_id, 'import');
	PERFORM federated.log_event(NULL, 'model_imported',
		jsonb_build_object('workload_id', import.workload_id, 'version_id', version_id, 'version', import.version,
						   'parameters', import.parameters, 'digest', encode(import.digest, 'hex')));
	RETURN import.version;
END
$$;
COMMENT ON FUNCTION federated.finish_import(bigint) IS
	'Turn a complete import into a published version; NULL when that was done before';

CREATE OR REPLACE FUNCTION @extschema@.federated_commit_import(version_id bigint) RETURNS integer
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	import federated.model_versions := federated.get_version(version_id);
BEGIN
	PERFORM federated.require_owner(import.owner_role, format('import model version %s', version_id));
	PERFORM federated.make_durable();
	IF federated.finish_import(version_id) IS NULL AND (federated.get_ready_version(version_id)).header IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('model version %s is not an import', version_id);
	END IF;
	RETURN import.version;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_commit_import(bigint) IS
	'Publish a complete import as the current version of the workload, and return its number. Repeating the call has no effect';
GRANT EXECUTE ON FUNCTION @extschema@.federated_commit_import(bigint) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.import_section(model bytea, trainable text[], section text, target bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	item record;
	refusal record;
BEGIN
	FOR item IN SELECT * FROM federated.safetensors_slices(model, trainable, section)
	LOOP
		SELECT * INTO refusal
		FROM federated.store_slice(target, item.slice_no, sha256(item.data), item.data, section = 'vector');
		IF refusal.reason IS NOT NULL THEN
			RAISE EXCEPTION USING
				ERRCODE = 'invalid_parameter_value',
				MESSAGE = 'the model cannot be trained: ' || refusal.detail,
				HINT = 'Use the workload''s "trainable" expression to exclude this tensor from training.';
		END IF;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.import_section(bytea, text[], text, bigint) IS
	'Split one section of a file in memory into a stored vector';

CREATE OR REPLACE FUNCTION @extschema@.federated_import_model(workload_id bigint, model bytea) RETURNS integer
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.get_workload(workload_id);
	import federated.model_versions;
	file record;
	new_id bigint;
	trainable text[];
BEGIN
	PERFORM federated.require_role('federated_creator', 'import a model');
	PERFORM federated.require_owner(workload.owner_role, format('import a model into workload "%s"', workload.name));
	PERFORM federated.require_argument('model', model);
	SELECT * INTO file FROM federated.safetensors_split(model);
	PERFORM federated.lock_workload(workload.id);
	new_id := federated.open_import(workload, file.header, file.data_bytes);
	import := federated.get_version(new_id);
	trainable := federated.trainable_tensors(workload.id);
	PERFORM federated.import_section(model, trainable, 'vector', import.vector_id);
	PERFORM federated.import_section(model, trainable, 'frozen', import.frozen_id);
	RETURN federated.finish_import(import.id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_import_model(bigint, bytea) IS
	'Import a safetensors file of less than 1 GB. It becomes the current version of the workload; returns its number. For any size use "fed model import"';
GRANT EXECUTE ON FUNCTION @extschema@.federated_import_model(bigint, bytea) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.is_simulation() RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT current_setting('federated_trial.simulated', true) IS NOT DISTINCT FROM 'on'
$$;
COMMENT ON FUNCTION federated.is_simulation() IS
	'Return whether this is the temporary coordinator of fed simulate, whose models have no privacy guarantee';

-- An import goes out as it came in. What was trained says so: facts that are
-- fixed when a version is ready, so that its file is the same whenever it is written.
CREATE OR REPLACE FUNCTION federated.export_header(version federated.model_versions) RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN version.source_id IS NULL THEN version.header
		ELSE federated.safetensors_describe(s.header, 'federated.',
			'{workload,version,digest,import_version,base_version,session,rounds,algorithm,participants,updates,samples,
			  lost_sites,privacy,training}',
			ARRAY[w.name, version.version::text, encode(version.digest, 'hex'), s.version::text, version.provenance ->> 'base_version',
				  version.session_id::text, version.round_no::text, version.provenance ->> 'algorithm', version.provenance ->> 'participants',
				  version.provenance ->> 'updates', version.provenance ->> 'samples',
				  version.provenance ->> 'lost_sites',
				  CASE WHEN NOT federated.is_simulation()
					   THEN federated.corrected_privacy(export_header.version)::text END,
				  CASE WHEN federated.exports_training(export_header.version)
					   THEN (federated.training_of(w, version.version)
							 - '{config,given_keys,metric_bounds,requires_fed,weight_rms}'::text[])::text END]) END
	FROM federated.workloads w JOIN federated.model_versions s ON s.id = coalesce(version.source_id, version.id)
	WHERE w.id = version.workload_id
$$;
COMMENT ON FUNCTION federated.export_header(federated.model_versions) IS
	'Header of the file that a version is exported to: the import''s, with the version''s provenance in its metadata';

CREATE OR REPLACE FUNCTION federated.export_part(workload_id bigint, version integer, first bigint, most bigint,
												 OUT data bytea, OUT total bigint, OUT version_id bigint)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	exported federated.model_versions :=
		federated.get_ready_version(@extschema@.federated_find_version(workload_id, version));
	source federated.model_versions;
	header bytea;
BEGIN
	PERFORM federated.require_version_reader(exported.id);
	SELECT * INTO STRICT source FROM federated.model_versions v WHERE v.id = coalesce(exported.source_id, exported.id);
	header := federated.export_header(federated.shown_version(exported));
	version_id := exported.id;
	total := 8 + octet_length(header) + source.data_bytes;
	data := federated.safetensors_part(header, source.data_bytes, federated.trainable_tensors(exported.workload_id),
									   exported.vector_id, source.frozen_id, least(first, total), least(most, greatest(total - first, 0)));
END
$$;
COMMENT ON FUNCTION federated.export_part(bigint, integer, bigint, bigint) IS
	'At most so many bytes of the file that a version is exported to, the length of all of it, and which version that is';
GRANT EXECUTE ON FUNCTION federated.export_part(bigint, integer, bigint, bigint) TO federated_admin, federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_export_model(workload_id bigint, version integer DEFAULT NULL)
RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	exported federated.model_versions :=
		federated.get_ready_version(@extschema@.federated_find_version(workload_id, version));
	source federated.model_versions;
	header bytea;
BEGIN
	PERFORM federated.require_version_reader(exported.id);
	SELECT * INTO STRICT source FROM federated.model_versions v WHERE v.id = coalesce(exported.source_id, exported.id);
	header := federated.export_header(federated.shown_version(exported));
	IF source.data_bytes + octet_length(header) > 1000000000 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'program_limit_exceeded',
			MESSAGE = 'the model is too large for a single bytea value',
			DETAIL = format('Its size is %s bytes, but the maximum is 1000000000.', source.data_bytes + octet_length(header)),
			HINT = 'Use "fed model export", which has no limit.';
	END IF;
	RETURN federated.safetensors_join(header, source.data_bytes, federated.trainable_tensors(exported.workload_id),
									  exported.vector_id, source.frozen_id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_export_model(bigint, integer) IS
	'Export a version as a safetensors file, by default the current one. Tensors keep their dtype and shape. The file''s'
	' metadata records the version''s provenance';
GRANT EXECUTE ON FUNCTION @extschema@.federated_export_model(bigint, integer) TO federated_admin, federated_creator;
