-- Retiring versions: their weights are dropped, their rows stay.
--
-- The row of a version stays for ever, with digest and provenance, so that
-- lineage stays true. What can go is the table that holds its pages.

CREATE OR REPLACE FUNCTION federated.retire_pages(version federated.model_versions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.retire_vectors(ARRAY[version.vector_id, version.frozen_id]);
END
$$;
COMMENT ON FUNCTION federated.retire_pages(federated.model_versions) IS 'Give up the pages of a version';

CREATE OR REPLACE FUNCTION federated.drop_weights(version federated.model_versions, final_status text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.model_versions v SET status = final_status
	WHERE v.id = version.id AND v.status IN ('building', 'ready');
	IF FOUND THEN
		PERFORM federated.retire_pages(version);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.drop_weights(federated.model_versions, text) IS
	'Give up the weights of a version whose row the caller has locked';

-- Nobody begins to use a version that is not ready. For one that is, somebody may just be doing so, and a step waits for
-- nobody: it is looked at again after the next round.
CREATE OR REPLACE FUNCTION federated.retire_version(version_id bigint, final_status text DEFAULT 'retired') RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions := federated.get_version(version_id);
BEGIN
	IF version.status = 'ready' THEN
		PERFORM FROM federated.model_versions v WHERE v.id = version_id FOR UPDATE SKIP LOCKED;
		IF NOT FOUND THEN
			RETURN;
		END IF;
		-- Locked first, and then seen whether a tag or a session came before.
		version := federated.get_version(version_id);
	END IF;
	IF version.published_at IS NULL
		AND NOT EXISTS (SELECT FROM federated.version_tags t WHERE t.version_id = version.id)
		AND NOT EXISTS (SELECT FROM federated.sessions s WHERE s.base_version_id = version.id) THEN
		PERFORM federated.drop_weights(version, final_status);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.retire_version(bigint, text) IS
	'Give up the weights of a version between rounds, unless it was published, has a tag, or is the base of a session';

CREATE OR REPLACE FUNCTION federated.hold_version(version_id bigint) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Against FOR UPDATE, which is what takes weights away. Metrics can still be added.
	PERFORM FROM federated.model_versions v WHERE v.id = version_id FOR KEY SHARE;
	PERFORM federated.get_ready_version(version_id);
	RETURN version_id;
END
$$;
COMMENT ON FUNCTION federated.hold_version(bigint) IS
	'Keep a ready version from being deleted until the end of the transaction; returns its id';

-- The first thing that a version is needed for, in words.
CREATE OR REPLACE FUNCTION federated.why_needed(version federated.model_versions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(
		(SELECT 'It is the current version; make another one current first.'
		 FROM federated.workload_heads h WHERE h.version_id = version.id),
		(SELECT format('It is tagged %s.', string_agg(format('"%s"', t.tag), ', ' ORDER BY t.tag COLLATE "C"))
		 FROM federated.version_tags t WHERE t.version_id = version.id HAVING count(*) > 0),
		(SELECT format('Session %s is still active and uses it.', s.id)
		 FROM federated.sessions s
		 WHERE s.status IN ('recruiting', 'training', 'paused')
		   AND version.id IN (s.base_version_id, s.current_version_id, s.best_version_id)
		 ORDER BY s.created_at, s.id LIMIT 1),
		(SELECT format('Later versions depend on its header and frozen tensors (%s in all, starting with version %s).',
					   count(*), min(v.version))
		 FROM federated.model_versions v WHERE v.source_id = version.id AND v.status IN ('building', 'ready') HAVING count(*) > 0))
$$;
COMMENT ON FUNCTION federated.why_needed(federated.model_versions) IS
	'Why the weights of a version cannot be given up; NULL when they can';

CREATE OR REPLACE FUNCTION federated.require_deletable(version_id bigint) RETURNS federated.model_versions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions := federated.get_ready_version(version_id);
	reason text := federated.why_needed(version);
BEGIN
	IF reason IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_in_use',
			MESSAGE = format('version %s cannot be deleted', version.version),
			DETAIL = reason;
	END IF;
	RETURN version;
END
$$;
COMMENT ON FUNCTION federated.require_deletable(bigint) IS
	'A version that nothing needs, or an error (55000, 55006) that says what does';

CREATE OR REPLACE FUNCTION federated.delete_import(import federated.model_versions) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	DELETE FROM federated.model_versions v WHERE v.id = import.id AND v.status = 'importing';
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	PERFORM federated.retire_pages(import);
	PERFORM federated.log_event(NULL, 'import_deleted', jsonb_build_object(
		'workload_id', import.workload_id, 'version_id', import.id, 'version', import.version));
	PERFORM federated.wake_worker();
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.delete_import(federated.model_versions) IS
	'Delete an unfinished import with its row; false if it was completed or deleted meanwhile';
