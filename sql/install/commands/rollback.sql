-- The current version of a workload, and rollback.
--
-- The current version is a pointer. To move it back changes no version and no
-- session that runs; the next session starts from there, and the lineage branches.

CREATE OR REPLACE FUNCTION federated.is_recommended(version federated.model_versions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	made_by CONSTANT uuid := (federated.full_version(version)).session_id;
BEGIN
	RETURN EXISTS (
		SELECT FROM (SELECT s AS part FROM federated.sessions s
					 WHERE s.workload_id = is_recommended.version.workload_id
					   AND made_by = ANY (federated.session_parts(s)) OFFSET 0) parts
		WHERE (federated.recommended_version(parts.part)).id = is_recommended.version.id);
END
$$;
COMMENT ON FUNCTION federated.is_recommended(federated.model_versions) IS
	'Return whether an ended session recommends this version, which it has not published';

CREATE OR REPLACE FUNCTION federated.require_published(version federated.model_versions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.get_ready_version(version.id);
	IF version.published_at IS NULL AND NOT federated.is_recommended(version) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('version %s is not published', version.version),
			DETAIL = 'It is an intermediate version of a session.'
				' Only an imported version, a session''s result or the version that its ending recommends can be made'
				' the current version.',
			HINT = federated.versions_hint(version.workload_id);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_published(federated.model_versions) IS
	'Refuse (55000) a version that has no weights, or is neither published nor recommended by an ending';

CREATE OR REPLACE FUNCTION @extschema@.federated_rollback(workload_id bigint, version integer) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	target federated.model_versions := federated.owned_version(workload_id, version, 'change the current version');
	old_id bigint;
	decision jsonb;
BEGIN
	-- Against whoever publishes or deletes; what was read before may be old.
	PERFORM federated.lock_workload(target.workload_id), federated.lock_head(target.workload_id);
	target := federated.get_version(target.id);
	PERFORM federated.require_published(target);
	SELECT h.version_id INTO old_id FROM federated.workload_heads h WHERE h.workload_id = target.workload_id;
	IF old_id = target.id THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('version %s is already current', version);
	END IF;
	decision := federated.publish_version(target.id, 'rollback');
	IF NOT (decision -> 'current')::boolean THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('version %s cannot become current: %s', version, decision ->> 'text'),
			HINT = 'Choose an imported version or the result of a training session.';
	END IF;
	PERFORM federated.log_event(NULL, 'model_rolled_back', jsonb_build_object(
		'workload_id', target.workload_id,
		'from', (SELECT v.version FROM federated.model_versions v WHERE v.id = old_id), 'to', target.version,
		'from_version_id', old_id, 'to_version_id', target.id));
	PERFORM federated.warn_of_departed(target);
	IF target.version = 1 AND (federated.get_version(old_id)).parent_id IS NOT NULL
		AND (federated.get_workload(target.workload_id)).training ? 'recipe' THEN
		PERFORM federated.warn('no site has trained version 1, and it now replaces the sites'' trained model',
			hint => format('To undo this, roll back to version %s. Training from scratch needs no rollback, only a'
						   ' session with {"base_version": "1", "make_current": "always"}.',
						   (federated.get_version(old_id)).version));
	END IF;
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_rollback(bigint, integer) IS
	'Make another version the current one: a published one, or one that the ending of a session recommends.'
	' Running sessions keep their starting version, and their results'
	' replace it only with make_current "always"';
GRANT EXECUTE ON FUNCTION @extschema@.federated_rollback(bigint, integer) TO federated_creator;
