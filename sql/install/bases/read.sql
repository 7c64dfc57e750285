-- Base models: who may read them, their status, and their slices.
--
-- A workload's training records the names and digests of its base's files. Each uploaded file is a vector.

CREATE OR REPLACE FUNCTION federated.recorded_files(training jsonb) RETURNS TABLE (name text, sha256 bytea)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT f.key, decode(f.value, 'hex')
	FROM jsonb_each_text(coalesce(training #> '{base,other_files}', '{}')
						 || coalesce(training #> '{base,files}', '{}')) f
$$;
COMMENT ON FUNCTION federated.recorded_files(jsonb) IS 'List the files that a training records for its base model';

CREATE OR REPLACE FUNCTION federated.is_safe_file_name(name text) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN length(name) <= 200 AND name !~ E'[\\\\:[:cntrl:]]' AND '/' || name || '/' !~ '/[./]';
COMMENT ON FUNCTION federated.is_safe_file_name(text) IS 'Test that a file name stays inside the folder that it is joined to';

-- A name can become unsafe after the upload, through federated_set_training(). Such a file counts as not uploaded.
CREATE OR REPLACE FUNCTION federated.list_base_files(workload_id bigint, training jsonb)
RETURNS TABLE (name text, sha256 bytea, id bigint, vector_id bigint, bytes bigint, verified boolean,
			   verified_bytes bigint, pending boolean)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT r.name, r.sha256, f.id, f.vector_id, v.bytes, c.verified,
		   CASE WHEN c.verified THEN v.bytes ELSE c.hashed_slices::bigint * federated.slice_bytes() END,
		   f.pending_since IS NOT NULL
	FROM federated.recorded_files(training) r
	LEFT JOIN (federated.base_files f JOIN federated.base_copies c USING (vector_id)
			   JOIN federated.vectors v ON v.id = c.vector_id)
		ON f.workload_id = $1 AND c.sha256 = r.sha256 AND federated.is_safe_file_name(r.name)
$$;
COMMENT ON FUNCTION federated.list_base_files(bigint, jsonb) IS
	'List the recorded files of a base model. id is NULL for a file whose upload for this workload has not begun';

CREATE OR REPLACE FUNCTION federated.base_document(workload federated.workloads, version integer DEFAULT NULL)
RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	training jsonb := federated.training_of(workload, version);
BEGIN
	-- other_files may have been recorded after the version was trained.
	IF training #> '{base,files}' = workload.training #> '{base,files}' THEN
		training := workload.training;
	END IF;
	RETURN (
		WITH files AS (SELECT * FROM federated.list_base_files(workload.id, training)),
		total AS (
			SELECT CASE WHEN count(*) = 0 THEN 'none' WHEN bool_or(f.pending) THEN 'uploading'
						WHEN count(f.id) = count(*) THEN 'stored' ELSE 'absent' END AS status,
				   sum(f.bytes) AS bytes, coalesce(sum(f.verified_bytes), 0) AS verified_bytes
			FROM files f)
		SELECT json_build_object(
			'workload_id', workload.id, 'status', t.status, 'bytes', CASE WHEN t.status <> 'absent' THEN t.bytes END,
			'verified_bytes', t.verified_bytes,
			'files', (SELECT coalesce(json_agg(json_build_object(
						  'id', f.id, 'name', f.name, 'sha256', encode(f.sha256, 'hex'), 'bytes', f.bytes,
						  'present', CASE t.status WHEN 'uploading' THEN federated.present_slices(f.vector_id) END)
						  ORDER BY f.name COLLATE "C"), '[]')
					  FROM files f))
		FROM total t);
END
$$;
COMMENT ON FUNCTION federated.base_document(federated.workloads, integer) IS
	'Describe the base model of a workload, or the one that a version was trained on, as JSON';

-- An Island can accept a workload on its own, so its consent gives no access. One that has left a session must not
-- get a base that was recorded later.
CREATE OR REPLACE FUNCTION federated.may_read_base(workload federated.workloads) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me bigint;
BEGIN
	IF federated.caller_role() = 'federated_invited' THEN
		RETURN federated.is_open_invitation(federated.caller_jti(), workload.id);
	ELSIF federated.caller_is('federated_admin') THEN
		RETURN true;
	ELSIF federated.caller_is('federated_creator') AND (workload.owner_role = federated.caller_name() OR EXISTS (
		SELECT FROM federated.model_versions v
		WHERE v.workload_id = workload.id AND v.status = 'ready' AND v.owner_role = federated.caller_name())) THEN
		RETURN true;
	END IF;
	me := federated.reading_island();
	IF federated.is_removed(me, workload.id) THEN
		RETURN false;
	END IF;
	RETURN EXISTS (SELECT FROM federated.islands i JOIN federated.tokens t ON t.host_id IN (i.host_id, i.group_name)
				   WHERE i.id = me AND t.workload_id = workload.id AND t.role = 'federated_island' AND NOT t.for_device
					 AND t.revoked_at IS NULL AND t.expires_at > now())
		OR EXISTS (SELECT FROM federated.participants p JOIN federated.sessions s ON s.id = p.session_id
				   WHERE p.island_id = me AND p.left_at IS NULL AND s.workload_id = workload.id);
END
$$;
COMMENT ON FUNCTION federated.may_read_base(federated.workloads) IS
	'Test whether the caller may read models of the workload, or was invited to it';

CREATE OR REPLACE FUNCTION federated.require_base_reader(workload federated.workloads) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.may_read_base(workload) THEN
		PERFORM federated.refuse_suspended(i) FROM federated.islands i WHERE i.id = federated.caller_island();
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('permission denied to read the base model of workload %s', workload.id),
			DETAIL = 'A base model can be read only by those who may read models of its workload, and by invited sites.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_base_reader(federated.workloads) IS
	'Refuse (42501) a caller who may not read the base model of a workload';

CREATE OR REPLACE FUNCTION @extschema@.federated_base(workload text, version integer DEFAULT NULL) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	named federated.workloads;
BEGIN
	PERFORM federated.require_argument('workload', workload);
	named := federated.get_workload(@extschema@.federated_find_workload(workload));
	IF NOT (federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor')) THEN
		PERFORM federated.require_base_reader(named);
	END IF;
	RETURN federated.base_document(named, version);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_base(text, integer) IS
	'Describe the base model of a workload as JSON: its files, and the status none, absent, uploading or stored.'
	' With version, describe the base that this version was trained on';
GRANT EXECUTE ON FUNCTION @extschema@.federated_base(text, integer)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island, federated_invited;

CREATE OR REPLACE FUNCTION federated.visible_base(workload_id bigint) RETURNS SETOF json
LANGUAGE sql STABLE SECURITY DEFINER ROWS 1
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.base_document(w) FROM federated.workloads w
	WHERE w.id = workload_id
	  AND (federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor')
		   OR federated.may_read_base(w))
$$;
COMMENT ON FUNCTION federated.visible_base(bigint) IS 'Return the result of federated_base(), or no row instead of an error';
GRANT EXECUTE ON FUNCTION federated.visible_base(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE FUNCTION federated.get_base_file(file_id bigint) RETURNS federated.base_files
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	file federated.base_files;
BEGIN
	PERFORM federated.require_argument('file_id', file_id);
	SELECT f.* INTO file FROM federated.base_files f JOIN federated.workloads w ON w.id = f.workload_id
	WHERE f.id = file_id;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('base model file %s does not exist', file_id),
			HINT = 'The upload may have been cancelled, or the base removed. federated_base() lists the current files.';
	END IF;
	RETURN file;
END
$$;
COMMENT ON FUNCTION federated.get_base_file(bigint) IS 'Return a file of a base model by its id, or raise P0002';

CREATE OR REPLACE FUNCTION federated.readable_base_file(file_id bigint) RETURNS federated.base_files
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	file CONSTANT federated.base_files := federated.get_base_file(file_id);
BEGIN
	PERFORM federated.require_base_reader(federated.get_workload(file.workload_id));
	RETURN file;
END
$$;
COMMENT ON FUNCTION federated.readable_base_file(bigint) IS 'Return a file of a base model if the caller may read it';

CREATE OR REPLACE FUNCTION federated.committed_vector(file federated.base_files) RETURNS federated.vectors
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF file.pending_since IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the upload of base model file %s is not complete', file.id);
	END IF;
	RETURN (SELECT v FROM federated.vectors v WHERE v.id = file.vector_id);
END
$$;
COMMENT ON FUNCTION federated.committed_vector(federated.base_files) IS
	'Return the vector of a file, or raise 55000 if its upload is not committed';

CREATE OR REPLACE FUNCTION federated.read_base_slice(file federated.base_files, slice integer) RETURNS bytea
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	vector CONSTANT federated.vectors := federated.get_sliced_vector((federated.committed_vector(file)).id, slice);
BEGIN
	PERFORM federated.require_argument('slice', slice);
	RETURN federated.read_slice(vector.relation, vector.id, slice, federated.slice_length(vector.bytes, slice));
END
$$;
COMMENT ON FUNCTION federated.read_base_slice(federated.base_files, integer) IS
	'Return a slice of a committed file; the caller has checked the privilege';

CREATE OR REPLACE FUNCTION @extschema@.federated_base_slice(file_id bigint, slice integer) RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN federated.read_base_slice(federated.readable_base_file(file_id), slice); END $$;
COMMENT ON FUNCTION @extschema@.federated_base_slice(bigint, integer) IS
	'Download a slice of a base model''s file: 1,048,320 bytes, or fewer in the last slice';
GRANT EXECUTE ON FUNCTION @extschema@.federated_base_slice(bigint, integer)
	TO federated_admin, federated_creator, federated_island, federated_invited;
