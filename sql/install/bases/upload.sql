-- Base models: uploads.
--
-- A creator announces the files, sends their slices, and commits until the coordinator has verified every file.
-- Copies are looked up by owner and digest, so no upload can tell whether another owner has the same file.

CREATE OR REPLACE FUNCTION federated.hash_slices(vector_id bigint, first integer, count integer, state bytea)
RETURNS bytea
LANGUAGE c STABLE STRICT
AS 'MODULE_PATHNAME', 'federated_hash_slices';
COMMENT ON FUNCTION federated.hash_slices(bigint, integer, integer, bytea) IS
	'Continue the SHA-256 of a vector over a range of slices. Returns the new state, which is the digest after the last slice';

CREATE OR REPLACE FUNCTION federated.require_base_owner(workload_id bigint, action text) RETURNS federated.workloads
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
BEGIN
	PERFORM federated.require_role('federated_creator', format('%s a base model', action));
	PERFORM federated.require_owner(workload.owner_role,
									format('%s the base model of workload "%s"', action, workload.name));
	RETURN workload;
END
$$;
COMMENT ON FUNCTION federated.require_base_owner(bigint, text) IS
	'Return a workload, or refuse (42501) a caller who may not change its base model';

CREATE OR REPLACE FUNCTION federated.base_sizes_problem(workload federated.workloads, sizes jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('File "%s" %s.', federated.one_line(name, 200), problem)
	FROM (SELECT name, CASE
			WHEN r.sha256 IS NULL THEN 'is not recorded by the workload'
			WHEN NOT federated.is_safe_file_name(name) THEN 'has an unsafe name. A name has at most 200 characters and'
				' no backslash, colon or control character, and no part of its path is empty or begins with a dot'
			WHEN s.size IS NULL THEN 'is recorded by the workload, but has no size'
			WHEN s.size::text !~ '^[0-9]{1,15}$' THEN 'must have a size that is a non-negative integer'
			WHEN s.size <> first_value(s.size) OVER (PARTITION BY r.sha256 ORDER BY name) THEN
				'has the digest of another file, but not its size'
			WHEN c.verified AND s.size <> to_jsonb(v.bytes) THEN format('has %s bytes, not %s', v.bytes, s.size)
		  END AS problem
		  FROM federated.recorded_files(workload.training) r FULL JOIN jsonb_each(sizes) s (name, size) USING (name)
		  LEFT JOIN federated.base_copies c ON c.owner_role = workload.owner_role AND c.sha256 = r.sha256
		  LEFT JOIN federated.vectors v ON v.id = c.vector_id) files
	WHERE problem IS NOT NULL ORDER BY name COLLATE "C" LIMIT 1
$$;
COMMENT ON FUNCTION federated.base_sizes_problem(federated.workloads, jsonb) IS
	'Describe the first difference between the announced files and those that the workload records; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.check_base_sizes(workload federated.workloads, sizes jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	most CONSTANT integer := 500; -- a large file gets a table, and one transaction creates them all
	files CONSTANT bigint := (SELECT count(*) FROM federated.recorded_files(workload.training));
	problem CONSTANT text := CASE WHEN jsonb_typeof(sizes) = 'object' THEN federated.base_sizes_problem(workload, sizes)
								  ELSE 'It must be a JSON object that maps each file name to its size in bytes.' END;
BEGIN
	IF files = 0 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('workload "%s" records no files of a base model', workload.name),
			HINT = 'Create the workload with "fed workload create --base".';
	ELSIF files > most THEN
		RAISE EXCEPTION USING
			ERRCODE = 'program_limit_exceeded',
			MESSAGE = 'the base model has too many files',
			DETAIL = format('It has %s files, but the maximum is %s.', files, most);
	ELSIF problem IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "sizes" is not valid',
			DETAIL = problem;
	END IF;
	PERFORM federated.check_vector_size(s.value::bigint) FROM jsonb_each(sizes) s;
END
$$;
COMMENT ON FUNCTION federated.check_base_sizes(federated.workloads, jsonb) IS
	'Refuse (22023, 54000, 55000) an upload of anything but the files that the workload records';

-- Like frozen tensors, the pages stay on the coordinator of a Citus cluster, because nothing aggregates them.
CREATE OR REPLACE FUNCTION federated.add_base_file(workload federated.workloads, sha256 bytea, bytes bigint)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	vector federated.vectors;
	relation name;
BEGIN
	SELECT v.* INTO vector FROM federated.base_copies c JOIN federated.vectors v ON v.id = c.vector_id
	WHERE c.owner_role = workload.owner_role AND c.sha256 = add_base_file.sha256;
	IF vector.bytes IS DISTINCT FROM bytes THEN
		-- An unfinished upload may have announced a wrong size.
		PERFORM federated.delete_base_files(ARRAY(SELECT f.id FROM federated.base_files f WHERE f.vector_id = vector.id));
		relation := federated.find_pages('base_' || replace(gen_random_uuid()::text, '-', ''), bytes, NULL);
		vector.id := federated.create_vector(relation, bytes);
		INSERT INTO federated.base_copies (vector_id, owner_role, sha256) VALUES (vector.id, workload.owner_role, sha256);
	END IF;
	INSERT INTO federated.base_files AS f (workload_id, vector_id, pending_since)
	VALUES (workload.id, vector.id, statement_timestamp())
	ON CONFLICT (workload_id, vector_id)
		DO UPDATE SET pending_since = excluded.pending_since WHERE f.pending_since IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.add_base_file(federated.workloads, bytea, bigint) IS
	'Give a workload its owner''s copy of a file, and create an empty copy if the owner has none';

-- A copy from the trash counts towards the quota again, but only its missing slices need disk space.
CREATE OR REPLACE FUNCTION federated.reserve_base_storage(workload federated.workloads, sizes jsonb) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
	WITH files AS (
		SELECT DISTINCT r.sha256, federated.page_storage((sizes -> r.name)::bigint) AS wanted,
			   federated.page_storage(coalesce(v.bytes, 0)) AS existing, coalesce(u.missing_bytes, 0) AS missing,
			   v.id IN (SELECT federated.trashed_base_vectors()) AS is_trashed
		FROM federated.recorded_files(workload.training) r
		LEFT JOIN federated.base_copies c ON c.owner_role = workload.owner_role AND c.sha256 = r.sha256
		LEFT JOIN federated.vectors v ON v.id = c.vector_id
		LEFT JOIN federated.unfinished_uploads() u ON u.vector_id = v.id)
	SELECT federated.reserve_storage(sum(wanted - CASE WHEN is_trashed THEN 0 ELSE existing END)::bigint,
									 sum(wanted - existing + CASE WHEN is_trashed THEN missing ELSE 0 END)::bigint)
	FROM files
$$;
COMMENT ON FUNCTION federated.reserve_base_storage(federated.workloads, jsonb) IS
	'Reserve the space that an upload needs beyond its owner''s copies, or raise 53100';

CREATE OR REPLACE FUNCTION @extschema@.federated_begin_base(workload_id bigint, sizes jsonb) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.require_base_owner(workload_id, 'upload');
BEGIN
	PERFORM federated.require_argument('sizes', sizes);
	PERFORM federated.lock_workload(workload.id);
	PERFORM federated.lock_bases(workload.owner_role);
	workload := federated.get_workload(workload.id);
	PERFORM federated.check_base_sizes(workload, sizes);
	PERFORM federated.reserve_base_storage(workload, sizes);
	PERFORM federated.add_base_file(workload, r.sha256, (sizes -> r.name)::bigint)
	FROM federated.recorded_files(workload.training) r;
	RETURN federated.base_document(workload);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_begin_base(bigint, jsonb) IS
	'Start or resume the upload of a workload''s base model. sizes maps the name of each recorded file to its size in'
	' bytes. Returns the result of federated_base(), with the slices that the coordinator already has';
GRANT EXECUTE ON FUNCTION @extschema@.federated_begin_base(bigint, jsonb) TO federated_creator;

CREATE OR REPLACE FUNCTION @extschema@.federated_put_base_slice(file_id bigint, slice integer, sha256 bytea, data bytea)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	vector_id bigint;
	refusal record;
BEGIN
	PERFORM federated.require_base_owner((federated.get_base_file(file_id)).workload_id, 'upload');
	PERFORM federated.require_argument('slice', slice);
	PERFORM federated.require_argument('sha256', sha256);
	PERFORM federated.require_argument('data', data);
	-- A deletion waits for this slice, or else has removed the row.
	PERFORM FROM federated.base_files f WHERE f.id = file_id FOR KEY SHARE;
	vector_id := (federated.get_base_file(file_id)).vector_id;
	PERFORM federated.require_disk_for_slice(vector_id);
	SELECT * INTO refusal FROM federated.store_slice(vector_id, slice, sha256, data, false);
	IF refusal.reason IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('slice %s of base model file %s was rejected: %s', slice, file_id, refusal.reason),
			DETAIL = refusal.detail;
	END IF;
	-- federated_commit_base() waits for the disk.
	PERFORM federated.make_lazy();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_put_base_slice(bigint, integer, bytea, bytea) IS
	'Upload a slice of a base model''s file, with the SHA-256 of the slice. Repeating the call has no effect';
GRANT EXECUTE ON FUNCTION @extschema@.federated_put_base_slice(bigint, integer, bytea, bytea) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.require_base_slices(workload federated.workloads) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	missing text;
BEGIN
	SELECT CASE WHEN count(*) = 0 THEN 'The workload records no files.'
				ELSE 'File "' || federated.one_line(min(f.name) FILTER (WHERE f.id IS NULL
					OR NOT f.verified AND NOT federated.vector_complete(f.vector_id)), 200) || '" is incomplete.' END
	INTO missing FROM federated.list_base_files(workload.id, workload.training) f;
	IF missing IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the upload of the base model of workload "%s" is not complete', workload.name),
			DETAIL = missing,
			HINT = 'Call federated_begin_base(), and send the slices that it does not list.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_base_slices(federated.workloads) IS
	'Refuse (55000) to commit an upload of which a file or slice is missing';

CREATE OR REPLACE FUNCTION federated.verify_base(workload federated.workloads, most_slices integer) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	file record;
	slices integer;
	state bytea;
BEGIN
	FOR file IN
		SELECT DISTINCT ON (c.vector_id) c.*, f.name, federated.slice_count(f.bytes) - c.hashed_slices AS slices_left
		FROM federated.list_base_files(workload.id, workload.training) f JOIN federated.base_copies c USING (vector_id)
		WHERE NOT c.verified ORDER BY c.vector_id, f.name
	LOOP
		slices := least(file.slices_left, most_slices);
		state := federated.hash_slices(file.vector_id, file.hashed_slices, slices, file.hash_state);
		IF slices = file.slices_left AND state <> file.sha256 THEN
			PERFORM federated.delete_base_files(
				ARRAY(SELECT f.id FROM federated.base_files f WHERE f.vector_id = file.vector_id));
			RETURN format('file "%s" has the SHA-256 %s, but the workload records %s',
						  file.name, encode(state, 'hex'), encode(file.sha256, 'hex'));
		END IF;
		UPDATE federated.base_copies c
		SET hashed_slices = c.hashed_slices + slices, hash_state = state, verified = (slices = file.slices_left)
		WHERE c.vector_id = file.vector_id;
		most_slices := most_slices - slices;
		EXIT WHEN most_slices = 0;
	END LOOP;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.verify_base(federated.workloads, integer) IS
	'Hash more slices of a complete upload. Discards a file with a wrong digest and describes it; otherwise returns NULL';

CREATE OR REPLACE FUNCTION @extschema@.federated_commit_base(workload_id bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.require_base_owner(workload_id, 'upload');
	problem text;
BEGIN
	PERFORM federated.lock_workload(workload.id);
	PERFORM federated.lock_bases(workload.owner_role);
	workload := federated.get_workload(workload.id);
	PERFORM federated.require_base_slices(workload);
	PERFORM federated.make_durable();
	-- About a second of work, so that no file is too large for the time limit of a request.
	problem := federated.verify_base(workload, 256);
	IF problem IS NOT NULL THEN
		-- An error would bring the discarded file back.
		RETURN json_build_object('status', 'rejected', 'reason', 'wrong_digest', 'detail', problem);
	END IF;
	WITH files AS (SELECT * FROM federated.list_base_files(workload.id, workload.training))
	UPDATE federated.base_files f SET pending_since = NULL
	WHERE f.id IN (SELECT l.id FROM files l WHERE l.pending) AND (SELECT bool_and(l.verified) FROM files l);
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'base_uploaded', jsonb_build_object(
			'workload_id', workload.id, 'bytes', federated.base_document(workload) -> 'bytes'));
	END IF;
	RETURN federated.base_document(workload);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_commit_base(bigint) IS
	'Verify up to 256 MiB of an uploaded base model. Repeat the call until its status is "stored". The status'
	' "rejected" means that a file had a wrong SHA-256 and was discarded';
GRANT EXECUTE ON FUNCTION @extschema@.federated_commit_base(bigint) TO federated_creator;
