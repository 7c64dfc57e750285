-- Model versions.
--
-- One set of weights of a workload: a trainable vector, and, through the import
-- that it descends from, the file header and the frozen bytes. What made a
-- version stays with its row, also after its weights are given up.

CREATE OR REPLACE FUNCTION federated.lock_workload(workload_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.limit_idle();
	PERFORM FROM federated.workloads w WHERE w.id = workload_id FOR NO KEY UPDATE;
END
$$;
COMMENT ON FUNCTION federated.lock_workload(bigint) IS
	'Serialize changes to a workload and its privacy budget. Steps of sessions must not take this lock: another creator may hold it';

CREATE OR REPLACE FUNCTION federated.lock_head(workload_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.limit_idle();
	PERFORM FROM federated.workload_heads h WHERE h.workload_id = lock_head.workload_id FOR NO KEY UPDATE;
END
$$;
COMMENT ON FUNCTION federated.lock_head(bigint) IS
	'Keep a workload''s current version from changing until the end of the transaction. Before its first import, only lock_workload() does';

-- A round must not wait for an open import, so a number that another transaction has taken is skipped.
CREATE OR REPLACE FUNCTION federated.claim_version_number(workload_id bigint) RETURNS integer
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	number integer := (SELECT coalesce(max(v.version), 0) FROM federated.model_versions v WHERE v.workload_id = claim_version_number.workload_id);
BEGIN
	LOOP
		number := number + 1;
		CONTINUE WHEN NOT pg_try_advisory_xact_lock(hashtextextended('federated.versions ' || workload_id, number));
		-- Its previous holder may have committed just now.
		IF NOT EXISTS (SELECT FROM federated.model_versions v WHERE v.workload_id = claim_version_number.workload_id AND v.version = number) THEN
			RETURN number;
		END IF;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.claim_version_number(bigint) IS 'Reserve the next free version number of a workload until the end of the transaction';

CREATE OR REPLACE FUNCTION federated.add_version(workload_id bigint, parent_id bigint, status text, parameters bigint,
												 owner_role text) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	new_id bigint;
	number CONSTANT integer := federated.claim_version_number(workload_id);
	parent federated.model_versions;
BEGIN
	SELECT * INTO parent FROM federated.model_versions v WHERE v.id = add_version.parent_id;

	INSERT INTO federated.model_versions (workload_id, version, parent_id, source_id, status, parameters, owner_role,
										  kind)
	VALUES (workload_id, number, parent.id, coalesce(parent.source_id, parent.id), status, parameters, owner_role,
			CASE WHEN parent.id IS NULL THEN 'import' ELSE 'training' END)
	RETURNING id INTO new_id;
	RETURN new_id;
END
$$;
COMMENT ON FUNCTION federated.add_version(bigint, bigint, text, bigint, text) IS
	'Number and insert a version that has no pages yet';

CREATE OR REPLACE FUNCTION federated.get_version(version_id bigint) RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_row federated.model_versions;
BEGIN
	PERFORM federated.require_argument('version_id', version_id);
	SELECT * INTO found_row FROM federated.model_versions v WHERE v.id = version_id;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('model version %s does not exist', version_id);
	END IF;
	RETURN found_row;
END
$$;
COMMENT ON FUNCTION federated.get_version(bigint) IS 'A model version by id, or an error (P0002)';

-- Users address a version by its number, so its id would mislead them.
CREATE OR REPLACE FUNCTION federated.version_name(version_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((SELECT format('version %s of workload "%s"', v.version, w.name)
					 FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
					 WHERE v.id = version_name.version_id AND federated.knows_version(v)), 'this model version');
END
$$;
COMMENT ON FUNCTION federated.version_name(bigint) IS 'A version''s number and workload for messages, if the caller may know them';

CREATE OR REPLACE FUNCTION federated.versions_hint(workload_id bigint) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'To list the published versions that have weights: ' || format(federated.by_interface(
		'SELECT version, current FROM federated.versions'
		' WHERE workload_id = %s AND status = ''ready'' AND published_at IS NOT NULL ORDER BY 1;',
		fed => 'fed model list %2$s',
		http => 'GET /api/v1/federated/versions?workload_id=eq.%s&status=eq.ready&published_at=not.is.null'),
		workload_id, federated.workload_argument(workload_id))
$$;
COMMENT ON FUNCTION federated.versions_hint(bigint) IS 'Return the hint for a version that cannot be used';

CREATE OR REPLACE FUNCTION federated.get_ready_version(version_id bigint) RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_row federated.model_versions := federated.get_version(version_id);
BEGIN
	IF found_row.status <> 'ready' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('%s is not ready', federated.version_name(version_id)),
			DETAIL = CASE found_row.status WHEN 'retired' THEN 'It is retired: its weights were deleted.'
					 ELSE format('Its status is "%s".', found_row.status) END,
			HINT = federated.versions_hint(found_row.workload_id);
	END IF;
	RETURN found_row;
END
$$;
COMMENT ON FUNCTION federated.get_ready_version(bigint) IS
	'A model version whose weights can be read, or an error (P0002, 55000)';

CREATE OR REPLACE FUNCTION federated.frozen_vector(version federated.model_versions) RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT v.frozen_id FROM federated.model_versions v WHERE v.id = coalesce(version.source_id, version.id)
$$;
COMMENT ON FUNCTION federated.frozen_vector(federated.model_versions) IS
	'Vector of the frozen bytes that a version shares with the import it descends from';

-- Who may read weights: administrators, the owners of workload and version, and Islands
-- that take part in a session which uses the version. federated.sees_version()
-- stands with the sessions.

CREATE OR REPLACE FUNCTION @extschema@.federated_find_version(workload_id bigint, version integer DEFAULT NULL)
RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.get_workload(workload_id);
	found_id bigint;
BEGIN
	IF version IS NULL THEN
		SELECT h.version_id INTO found_id FROM federated.workload_heads h WHERE h.workload_id = workload.id;
	ELSE
		SELECT v.id INTO found_id FROM federated.model_versions v
		WHERE v.workload_id = workload.id AND v.version = federated_find_version.version;
	END IF;
	IF found_id IS NULL AND version IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload "%s" has no model yet', workload.name),
			HINT = federated.by_interface('Import one with federated_import_model() or "fed model import".',
										  fed => 'Import one with "fed model import".');
	ELSIF found_id IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload "%s" has no version %s', workload.name, version);
	END IF;
	RETURN found_id;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_find_version(bigint, integer) IS
	'Return the id of the version with this number, or of the current version if version is NULL';
GRANT EXECUTE ON FUNCTION @extschema@.federated_find_version(bigint, integer)
	TO federated_admin, federated_creator, federated_viewer, federated_island;

CREATE OR REPLACE FUNCTION federated.version_document(version_id bigint) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT json_build_object(
			'version_id', v.id, 'version', v.version, 'status', v.status,
			'workload_id', v.workload_id, 'workload', w.name, 'parent_version_id', v.parent_id,
			'parameters', v.parameters, 'vector_slices', federated.slice_count(v.parameters * 4),
			'frozen_bytes', f.bytes, 'frozen_slices', federated.slice_count(f.bytes),
			'data_bytes', s.data_bytes, 'digest', encode(v.digest, 'hex'), 'metrics', (federated.shown_version(v)).metrics,
			'published_at', v.published_at,
			'tensors', (SELECT json_agg(json_build_object('name', t.name, 'dtype', t.dtype, 'shape', t.shape,
														  'trainable', t.trainable) ORDER BY t.name COLLATE "C")
						FROM federated.tensors t WHERE t.workload_id = v.workload_id),
			'present', json_build_object('vector', federated.present_slices(v.vector_id),
										 'frozen', federated.present_slices(f.id)))
		FROM federated.model_versions v
		JOIN federated.workloads w ON w.id = v.workload_id
		JOIN federated.model_versions s ON s.id = coalesce(v.source_id, v.id)
		LEFT JOIN federated.vectors f ON f.id = s.frozen_id
		WHERE v.id = version_id
	);
END
$$;
COMMENT ON FUNCTION federated.version_document(bigint) IS 'A model version as JSON: sizes, tensors, slices present';

CREATE OR REPLACE FUNCTION federated.require_version_reader(version_id bigint) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.sees_version(version_id) THEN
		PERFORM federated.refuse_suspended(i) FROM federated.islands i WHERE i.id = federated.caller_island();
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('permission denied to read %s', federated.version_name(version_id)),
			DETAIL = 'Weights can be read only by administrators, the owners of the workload and the version, and Islands'
				' in a session that uses them.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_version_reader(bigint) IS
	'Refuse (42501) a caller who may not read the weights of a version';

CREATE OR REPLACE FUNCTION @extschema@.federated_model(version_id bigint) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.get_version(version_id);
	PERFORM federated.require_version_reader(version_id);
	RETURN federated.version_document(version_id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_model(bigint) IS
	'Describe a version as JSON: status, sizes, digest, metrics, tensors and stored slices';
GRANT EXECUTE ON FUNCTION @extschema@.federated_model(bigint)
	TO federated_admin, federated_creator, federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_model_header(version_id bigint) RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions := federated.get_version(version_id);
BEGIN
	PERFORM federated.require_version_reader(version_id);
	RETURN federated.export_header(federated.shown_version(version));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_model_header(bigint) IS
	'Return the JSON header of the safetensors file of a version';
GRANT EXECUTE ON FUNCTION @extschema@.federated_model_header(bigint)
	TO federated_admin, federated_creator, federated_island;

CREATE OR REPLACE FUNCTION federated.readable_vector(version_id bigint, slice integer, section text, encoding text)
RETURNS federated.vectors
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions := federated.get_ready_version(version_id);
BEGIN
	PERFORM federated.require_argument('slice', slice);
	PERFORM federated.require_section(section, '{vector,frozen,control}');
	PERFORM federated.require_encoding('encoding', encoding);
	PERFORM federated.require_version_reader(version_id);
	IF section = 'frozen' AND encoding <> 'f32' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "encoding" is not valid',
			DETAIL = format('The value is "%s", but must be f32 for section "frozen", which is sent unconverted.', encoding);
	END IF;
	RETURN federated.get_sliced_vector(CASE section WHEN 'vector' THEN version.vector_id
													WHEN 'control' THEN federated.require_control(version)
													ELSE federated.frozen_vector(version) END, slice);
END
$$;
COMMENT ON FUNCTION federated.readable_vector(bigint, integer, text, text) IS
	'The vector in which a slice of a version is found, if the caller may read it and it can be sent like that; see federated_model_slice()';

CREATE OR REPLACE FUNCTION @extschema@.federated_model_slice(version_id bigint, slice integer,
															 section text DEFAULT 'vector', encoding text DEFAULT 'f32')
RETURNS bytea
LANGUAGE c STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS 'MODULE_PATHNAME', 'federated_model_slice';
COMMENT ON FUNCTION @extschema@.federated_model_slice(bigint, integer, text, text) IS
	'Download a slice of a version: 262,080 trained values in encoding f32, f16 or bf16. Section "control" returns'
	' SCAFFOLD''s control variate, and section "frozen" raw bytes. Raises an error (22003) if a value is too large for'
	' the encoding';
GRANT EXECUTE ON FUNCTION @extschema@.federated_model_slice(bigint, integer, text, text)
	TO federated_admin, federated_creator, federated_island;

CREATE OR REPLACE FUNCTION federated.require_section(section text, allowed text[] DEFAULT '{vector,frozen}') RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument('section', section);
	IF section <> ALL (allowed) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "section" is not valid',
			DETAIL = format('The value is "%s", but must be one of %s.', section, array_to_string(allowed, ', '));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_section(text, text[]) IS 'Refuse (22023) a section that is not among those allowed';
