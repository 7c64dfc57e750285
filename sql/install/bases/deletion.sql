-- Base models: deletion. A copy goes with the last row of federated.base_files that refers to it.

CREATE OR REPLACE FUNCTION federated.lock_bases(owner_role text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_read_committed();
	PERFORM federated.limit_idle();
	PERFORM pg_advisory_xact_lock(hashtextextended('federated bases of ' || owner_role, 0));
END
$$;
COMMENT ON FUNCTION federated.lock_bases(text) IS
	'Serialize all changes to an owner''s copies except new slices. Comes after lock_workload()';

CREATE OR REPLACE FUNCTION federated.delete_base_files(ids bigint[]) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	vectors bigint[];
BEGIN
	IF ids = '{}' THEN
		RETURN false;
	END IF;
	PERFORM federated.lock_bases(c.owner_role)
	FROM federated.base_files f JOIN federated.base_copies c USING (vector_id) WHERE f.id = ANY (ids);
	WITH deleted AS (DELETE FROM federated.base_files f WHERE f.id = ANY (ids) RETURNING f.vector_id)
	SELECT array_agg(d.vector_id) INTO vectors FROM deleted d;
	WITH unused AS (
		DELETE FROM federated.base_copies c
		WHERE c.vector_id = ANY (vectors) AND NOT EXISTS (SELECT FROM federated.base_files f WHERE f.vector_id = c.vector_id)
		RETURNING c.vector_id)
	SELECT array_agg(u.vector_id) INTO vectors FROM unused u;
	PERFORM federated.retire_vectors(vectors);
	PERFORM federated.wake_worker();
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.delete_base_files(bigint[]) IS
	'Delete files of one owner''s workloads, and the copies that no other workload uses; false if the list is empty';

-- Older versions keep the base that they were trained on, and a workload in the trash keeps all its files.
CREATE OR REPLACE FUNCTION federated.release_base_files(workload_id bigint) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
	WITH bases AS (
		SELECT t.training
		FROM federated.workloads w, jsonb_path_query(w.earlier_trainings || jsonb_build_object('training', w.training),
													 '$[*].training') t (training)
		WHERE w.id = $1)
	SELECT federated.delete_base_files(ARRAY(
		SELECT f.id FROM federated.base_files f JOIN federated.base_copies c USING (vector_id)
		WHERE f.workload_id = $1
		  AND c.sha256 NOT IN (SELECT r.sha256 FROM bases b, federated.recorded_files(b.training) r)))
	WHERE NOT EXISTS (SELECT FROM federated.trash t WHERE t.workload_id = $1 AND t.version IS NULL)
$$;
COMMENT ON FUNCTION federated.release_base_files(bigint) IS
	'Delete the files that a workload no longer records, which are all of them once it is permanently deleted';

-- A deletion in REPEATABLE READ misses the files of an upload that began after its snapshot.
CREATE OR REPLACE FUNCTION federated.stale_base_files() RETURNS SETOF federated.base_files
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT * FROM federated.base_files f
	WHERE f.pending_since < statement_timestamp() - least(federated.retention('import'), interval '7 days')
	   OR f.workload_id NOT IN (SELECT w.id FROM federated.workloads w UNION ALL SELECT t.workload_id FROM federated.trash t);
END
$$;
COMMENT ON FUNCTION federated.stale_base_files() IS
	'List orphaned files, and those whose upload nobody has resumed for seven days or a shorter federated.import_retention';

CREATE OR REPLACE FUNCTION federated.delete_stale_base(workload_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- The upload may be resuming or committing right now.
	PERFORM federated.lock_workload(workload_id);
	IF federated.delete_base_files(ARRAY(SELECT f.id FROM federated.stale_base_files() f WHERE f.workload_id = $1)) THEN
		PERFORM federated.log_event(NULL, 'base_deleted', jsonb_build_object('workload_id', workload_id));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.delete_stale_base(bigint) IS 'Delete the abandoned upload of a workload';

CREATE OR REPLACE FUNCTION @extschema@.federated_delete_base(workload_id bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.require_base_owner(workload_id, 'delete');
BEGIN
	PERFORM federated.lock_workload(workload.id);
	IF federated.delete_base_files(ARRAY(SELECT f.id FROM federated.base_files f WHERE f.workload_id = workload.id)) THEN
		PERFORM federated.log_event(NULL, 'base_deleted', jsonb_build_object('workload_id', workload.id));
		PERFORM federated.make_durable();
	END IF;
	RETURN federated.base_document(workload);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_delete_base(bigint) IS
	'Remove a workload''s base model from the coordinator, or cancel its upload. Sites keep their copies';
GRANT EXECUTE ON FUNCTION @extschema@.federated_delete_base(bigint) TO federated_creator;

-- This takes no lock on the workload, because the commit of an import takes that one after its version's row.
CREATE OR REPLACE FUNCTION @extschema@.federated_cancel_upload(workload_id bigint) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
	imports bigint;
	files bigint[];
BEGIN
	PERFORM federated.require_role('federated_creator', 'cancel an upload');
	PERFORM federated.require_owner(workload.owner_role, format('cancel an upload to workload "%s"', workload.name));
	-- A version without a header is the model that a region receives for its next round.
	SELECT count(*) FILTER (WHERE federated.delete_import(unfinished.v)) INTO imports
	FROM (SELECT v FROM federated.model_versions v
		  WHERE v.workload_id = workload.id AND v.status = 'importing' AND v.header IS NOT NULL
		  ORDER BY v.id) unfinished;
	PERFORM federated.lock_bases(workload.owner_role);
	files := ARRAY(SELECT f.id FROM federated.base_files f
				   WHERE f.workload_id = workload.id AND f.pending_since IS NOT NULL);
	IF federated.delete_base_files(files) THEN
		PERFORM federated.log_event(NULL, 'base_deleted', jsonb_build_object('workload_id', workload.id));
	END IF;
	PERFORM federated.make_durable();
	RETURN json_build_object('workload_id', workload.id, 'base_files', cardinality(files), 'imports', imports);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_cancel_upload(bigint) IS
	'Delete a workload''s unfinished base upload and imports, and keep everything that is complete. Returns the numbers'
	' of deleted base_files and imports';
GRANT EXECUTE ON FUNCTION @extschema@.federated_cancel_upload(bigint) TO federated_creator;
