-- Sharing a workload with other creators, and ending that (models/sharing.sql).

CREATE OR REPLACE FUNCTION federated.user_has_role(user_name text, wanted name) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN EXISTS (SELECT FROM pg_roles r
				   WHERE pg_has_role(r.oid, wanted, 'USAGE') AND federated.login_name(r.rolname) = user_name)
		OR EXISTS (SELECT FROM federated.tokens t
				   WHERE t.subject = user_name AND t.revoked_at IS NULL AND t.expires_at > now()
					 AND pg_has_role(t.role, wanted, 'USAGE'));
END
$$;
COMMENT ON FUNCTION federated.user_has_role(text, name) IS
	'Test whether a user has the privileges of a federated_* role, through a database role or a valid token';

CREATE OR REPLACE FUNCTION federated.lock_for_sharing(workload_id bigint, creator text, all_creators boolean)
RETURNS federated.workloads
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
BEGIN
	PERFORM federated.require_role('federated_creator', 'change the sharing of a workload');
	PERFORM federated.require_owner(workload.owner_role, format('change the sharing of workload "%s"', workload.name));
	PERFORM federated.require_argument('all_creators', all_creators);
	IF all_creators = (creator IS NOT NULL) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'exactly one of the arguments "creator" and "all_creators" must be given';
	END IF;
	PERFORM federated.require_read_committed();
	PERFORM pg_advisory_xact_lock(federated.sharing_gate(workload.id));
	PERFORM federated.lock_workload(workload.id);
	-- After a restore, the migration may not have granted the earlier rights yet, and would miss them from now on.
	PERFORM federated.migrate_sharing(workload);
	RETURN federated.get_workload(workload.id);
END
$$;
COMMENT ON FUNCTION federated.lock_for_sharing(bigint, text, boolean) IS
	'Check a request to share or unshare a workload, then lock the workload and return it';

CREATE OR REPLACE FUNCTION federated.store_sharing(workload federated.workloads, event text, creator text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.workloads w SET shared_with = workload.shared_with, shared_with_all = workload.shared_with_all
	WHERE w.id = workload.id
	  AND (w.shared_with, w.shared_with_all) <> (workload.shared_with, workload.shared_with_all);
	IF FOUND THEN
		PERFORM federated.note_creators(workload);
		PERFORM federated.log_event(NULL, event, jsonb_build_object(
			'workload_id', workload.id, 'creator', creator, 'all_creators', creator IS NULL));
	END IF;
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION federated.store_sharing(federated.workloads, text, text) IS
	'Store with whom a workload is shared, and log the event if that is a change';

CREATE OR REPLACE FUNCTION @extschema@.federated_share_workload(workload_id bigint, creator text DEFAULT NULL,
																all_creators boolean DEFAULT false) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.lock_for_sharing(workload_id, creator, all_creators);
	grantee CONSTANT text := federated.resolve_owner(creator);
BEGIN
	IF all_creators THEN
		workload.shared_with_all := true;
	ELSIF NOT federated.user_has_role(grantee, 'federated_creator') THEN
		-- A mistyped name would otherwise give the right to the next user of that name.
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('creator "%s" does not exist', federated.one_line(creator, 200)),
			DETAIL = 'No database role or valid token with this name has the privileges of "federated_creator".';
	ELSIF grantee <> workload.owner_role THEN
		workload.shared_with := ARRAY(
			SELECT DISTINCT c COLLATE "C" FROM unnest(workload.shared_with || grantee) c ORDER BY 1);
	END IF;
	PERFORM federated.store_sharing(workload, 'workload_shared', grantee);
	RETURN json_build_object('owner', workload.owner_role, 'shared_with', workload.shared_with,
							 'shared_with_all', workload.shared_with_all);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_share_workload(bigint, text, boolean) IS
	'Allow a creator, or all creators, to start sessions and validations on a workload. For its owner and'
	' administrators. Returns with whom it is shared';
GRANT EXECUTE ON FUNCTION @extschema@.federated_share_workload(bigint, text, boolean) TO federated_creator;

-- A running session would go on using the sites. Pausing leaves the decision about its work to the owner.
CREATE OR REPLACE FUNCTION federated.pause_unshared(workload federated.workloads) RETURNS uuid[]
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session record;
	paused uuid[] := '{}';
BEGIN
	FOR session IN
		SELECT s.id, s.owner_role FROM federated.sessions s
		WHERE s.workload_id = workload.id AND s.status IN ('recruiting', 'training')
		  AND NOT federated.admits_creator(workload, s.owner_role)
		ORDER BY s.created_at, s.id
	LOOP
		CONTINUE WHEN federated.user_has_role(session.owner_role, 'federated_admin');
		IF federated.pause_session(session.id, 'the workload is no longer shared with ' || session.owner_role) THEN
			paused := paused || session.id;
		END IF;
	END LOOP;
	RETURN paused;
END
$$;
COMMENT ON FUNCTION federated.pause_unshared(federated.workloads) IS
	'Pause the active sessions of creators who may no longer train a workload, and return their ids';

CREATE OR REPLACE FUNCTION @extschema@.federated_unshare_workload(workload_id bigint, creator text DEFAULT NULL,
																  all_creators boolean DEFAULT false) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads := federated.lock_for_sharing(workload_id, creator, all_creators);
	-- The list has the name under which a role first acted, and another role may have that name now.
	grantee CONSTANT text := CASE WHEN creator = ANY (workload.shared_with) THEN creator
								  ELSE federated.resolve_owner(creator) END;
BEGIN
	IF all_creators THEN
		workload.shared_with_all := false;
	ELSIF grantee <> ALL (workload.shared_with) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload "%s" is not shared with "%s" by name',
							 workload.name, federated.one_line(creator, 200)),
			DETAIL = format('It is shared with %s.', coalesce(nullif(concat_ws(', ',
				CASE WHEN workload.shared_with_all THEN 'all creators' END,
				nullif(array_to_string(workload.shared_with, ', '), '')), ''), 'nobody'));
	ELSE
		workload.shared_with := array_remove(workload.shared_with, grantee);
	END IF;
	IF workload.shared_with_all THEN
		PERFORM federated.warn(format('"%s" can still start sessions, because workload "%s" is shared with all'
									  ' creators', grantee, workload.name));
	END IF;
	PERFORM federated.store_sharing(workload, 'workload_unshared', grantee);
	RETURN json_build_object('owner', workload.owner_role, 'shared_with', workload.shared_with,
							 'shared_with_all', workload.shared_with_all,
							 'paused_sessions', federated.pause_unshared(workload));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_unshare_workload(bigint, text, boolean) IS
	'Undo federated_share_workload(), and pause the sessions of creators who lose the right. With all_creators, the'
	' creators that were named keep it';
GRANT EXECUTE ON FUNCTION @extschema@.federated_unshare_workload(bigint, text, boolean) TO federated_creator;
