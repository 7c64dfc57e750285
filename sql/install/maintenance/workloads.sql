-- Deleting workloads and versions.

CREATE OR REPLACE FUNCTION @extschema@.federated_delete_version(workload_id bigint, version integer) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	deleted federated.model_versions := federated.owned_version(workload_id, version, format('delete version %s', version));
BEGIN
	IF deleted.status = 'importing' AND federated.delete_import(deleted) THEN
		RETURN;
	END IF;
	PERFORM federated.require_read_committed();
	-- Asked before the locks as well: no running session then holds what we wait for.
	PERFORM federated.require_deletable(deleted.id);
	PERFORM federated.lock_workload(deleted.workload_id);
	PERFORM FROM federated.model_versions v WHERE v.id = deleted.id FOR UPDATE;
	deleted := federated.require_deletable(deleted.id);
	PERFORM federated.trash_version(deleted);
	PERFORM federated.log_event(NULL, 'version_deleted', jsonb_build_object(
		'workload_id', deleted.workload_id, 'version_id', deleted.id, 'version', deleted.version,
		'digest', encode(deleted.digest, 'hex')));
	PERFORM federated.wake_worker();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_delete_version(bigint, integer) IS
	'Delete the weights of an unused version. Its row and digest are kept. Unfinished imports are deleted completely';
GRANT EXECUTE ON FUNCTION @extschema@.federated_delete_version(bigint, integer) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.require_deletable_workload(workload federated.workloads, with_models boolean) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	reason text;
	advice text;
BEGIN
	-- Asked first, so that nobody deletes other sessions in vain. A validation keeps its parts only while it runs.
	SELECT 'One of its sessions must be kept permanently. ' || k.reason,
		   'To free storage, delete the weights of its versions with federated_delete_version().'
	INTO reason, advice FROM federated.kept_sessions k JOIN federated.sessions s ON s.id = k.session_id
	WHERE s.workload_id = workload.id AND NOT (s.config ? 'validation' AND EXISTS (
		SELECT FROM federated.sessions a WHERE a.workload_id = workload.id AND a.finished_at IS NULL))
	  AND NOT EXISTS (SELECT FROM federated.continuations(s) later WHERE later.finished_at IS NULL)
	ORDER BY k.reason COLLATE "C" LIMIT 1;
	IF reason IS NULL THEN
		SELECT format('It has %s%s.', CASE count(*) WHEN 1 THEN 'a session' ELSE count(*) || ' sessions' END,
					  '; the latest is "' || (array_agg(s.name ORDER BY s.created_at DESC, s.id))[1] || '"'),
			   federated.by_interface('Delete its sessions first, with federated_delete_session().',
									  fed => 'Delete its sessions first, with "fed session delete".')
		INTO reason, advice FROM federated.sessions s WHERE s.workload_id = workload.id HAVING count(*) > 0;
	END IF;
	IF reason IS NULL THEN
		SELECT format('It has the tagged versions %s.', string_agg(format('%s ("%s")', v.version, t.tag), ', ' ORDER BY v.version, t.tag COLLATE "C")),
			   'Remove the tags first with federated_untag().'
		INTO reason, advice FROM federated.version_tags t JOIN federated.model_versions v ON v.id = t.version_id
		WHERE t.workload_id = workload.id HAVING count(*) > 0;
	END IF;
	IF reason IS NULL THEN
		SELECT format('%s of its events have not been delivered to webhooks yet.',
					  count(*)), 'Try again later, or end the subscriptions with federated_unsubscribe().'
		INTO reason, advice FROM federated.unsent_events u WHERE u.workload_id = workload.id HAVING count(*) > 0;
	END IF;
	IF reason IS NULL AND NOT with_models AND federated.has_model(workload.id) THEN
		reason := 'It has a model.';
		advice := format('To delete it with all its versions: ' || federated.by_interface(
			'SELECT federated_delete_workload(%s, with_models => true);', fed => 'fed workload delete %s',
			http => 'POST /api/v1/federated/rpc/delete_workload {"workload_id": %s, "with_models": true}'),
			workload.id);
	END IF;
	IF reason IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_in_use',
			MESSAGE = format('workload "%s" cannot be deleted', workload.name),
			DETAIL = reason,
			HINT = advice;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_deletable_workload(federated.workloads, boolean) IS
	'Refuse (55006) to delete a workload with sessions, tags or events to send, or with models that the caller has not spoken of';

-- Models only if asked for: an import that fails takes the workload back that it has made.
CREATE OR REPLACE FUNCTION @extschema@.federated_delete_workload(workload_id bigint, with_models boolean DEFAULT false) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	deleted federated.workloads := federated.get_workload(workload_id);
	digests jsonb;
	gone jsonb;
BEGIN
	PERFORM federated.require_role('federated_creator', 'delete a workload');
	PERFORM federated.require_owner(deleted.owner_role, format('delete workload "%s"', deleted.name));
	PERFORM federated.require_argument('with_models', with_models);
	-- Asked before the locks as well: a session that is running has versions locked and then wants the workload.
	PERFORM federated.require_deletable_workload(deleted, with_models);
	-- Whoever begins to use a version holds it, and only then needs the workload.
	PERFORM federated.lock_workload(deleted.id);
	PERFORM FROM federated.model_versions v WHERE v.workload_id = deleted.id ORDER BY v.id FOR UPDATE;
	PERFORM federated.require_deletable_workload(deleted, with_models);

	SELECT jsonb_object_agg(v.version, encode(v.digest, 'hex')) INTO digests
	FROM federated.model_versions v WHERE v.workload_id = deleted.id AND v.published_at IS NOT NULL;
	PERFORM federated.trash_workload(deleted);
	DELETE FROM federated.workload_heads h WHERE h.workload_id = deleted.id;
	DELETE FROM federated.head_moves m WHERE m.workload_id = deleted.id;
	gone := jsonb_build_object('workload_id', deleted.id, 'name', deleted.name, 'versions', federated.delete_versions(deleted.id));
	DELETE FROM federated.workloads w WHERE w.id = deleted.id;
	PERFORM federated.release_base_files(deleted.id);
	-- The codes are gone, but a site that has opened one holds its token.
	PERFORM federated.revoke_codes(deleted.id, t.host_id) FROM federated.tokens t
	WHERE t.workload_id = deleted.id AND t.role = 'federated_invited' AND t.revoked_at IS NULL ORDER BY t.host_id;
	PERFORM federated.release_name(deleted.id, i.host_id) FROM federated.islands i WHERE i.invited_to = deleted.id ORDER BY i.id;
	PERFORM federated.log_event(NULL, 'workload_deleted', gone || jsonb_build_object('digests', digests));
	PERFORM federated.wake_worker();
	RETURN gone;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_delete_workload(bigint, boolean) IS
	'Delete a workload that has no sessions, together with its unfinished imports. with_models also deletes its model'
	' versions and their lineage. Returns the number of deleted versions';
GRANT EXECUTE ON FUNCTION @extschema@.federated_delete_workload(bigint, boolean) TO federated_creator;
