-- The tasks of a group's members, and the retirement of a member.

CREATE OR REPLACE FUNCTION @extschema@.federated_retire_member(host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT federated.islands := federated.lock_members();
	acting CONSTANT text := coalesce(current_setting('federated_group.member', true), '');
	member federated.islands;
BEGIN
	PERFORM federated.require_argument('host_id', host_id);
	SELECT * INTO member FROM federated.islands i
	WHERE i.host_id = federated_retire_member.host_id AND i.group_name = own.host_id AND i.retired_at IS NULL;
	IF NOT FOUND THEN
		RETURN;
	END IF;
	-- A suspended member may not call, and has been dropped from its rounds.
	IF member.suspended_at IS NULL THEN
		-- The member's own calls lock its heartbeat before its task.
		PERFORM FROM federated.heartbeats h WHERE h.island_id = member.id FOR NO KEY UPDATE;
		PERFORM set_config('federated_group.member', host_id, true);
		PERFORM @extschema@.federated_leave(s.id, 'retired by its group')
		FROM federated.sessions s JOIN federated.participants p ON p.session_id = s.id
		WHERE p.island_id = member.id AND s.finished_at IS NULL ORDER BY s.id;
		PERFORM @extschema@.federated_away(NULL);
		PERFORM set_config('federated_group.member', acting, true);
	END IF;
	PERFORM federated.withdraw_consent(member, w.id)
	FROM (SELECT c.workload_id FROM federated.consents c WHERE c.island_id = member.id
		  UNION SELECT t.workload_id FROM federated.trash t WHERE t.version IS NULL) w (id);
	UPDATE federated.islands i SET retired_at = now(), capabilities = '{}', revision = i.revision + 1 WHERE i.id = member.id;
	PERFORM federated.revoke_device_tokens(member);
	PERFORM federated.log_event(NULL, 'member_retired', jsonb_build_object('host_id', host_id, 'group', own.host_id));
	PERFORM federated.make_durable();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_retire_member(text) IS
	'Retire an Island of the calling group: it leaves its sessions and withdraws its consents. Its updates and credits'
	' stay on record. Any other name is ignored';
GRANT EXECUTE ON FUNCTION @extschema@.federated_retire_member(text) TO federated_island;

-- With secure aggregation a member is listed only while it owes a call. If it trained ahead, as a single Island does, the
-- members that wait for their turn would miss the deadline for their keys.
CREATE OR REPLACE FUNCTION @extschema@.federated_member_tasks(workload text, fed_version text) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT federated.islands := federated.require_group();
BEGIN
	PERFORM federated.require_version(fed_version);
	PERFORM federated.refuse_removed_poll(own, workload);
	RETURN (
		WITH live AS MATERIALIZED (
			SELECT r.id, r.session_id, r.state, r.opened_at, r.deadline, s.config -> 'round_timeout' AS timeout,
				   federated.live_attempt(r.id) AS attempt,
				   federated.caller_too_old(w.training, fed_version) IS NOT NULL AS is_too_old
			FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id JOIN federated.workloads w ON w.id = s.workload_id
			WHERE r.state IN ('open', 'aggregating') AND s.status = 'training' AND federated.at_home(s) AND w.name = coalesce(workload, w.name))
		SELECT coalesce(json_agg(json_build_object('host_id', i.host_id, 'session_id', r.session_id,
												   'urgent', coalesce((r.attempt).state <> 'mask', false), 'round_timeout', r.timeout,
												   'seconds_left', extract(epoch FROM coalesce((r.attempt).deadline, r.deadline) - statement_timestamp()))
								 ORDER BY r.opened_at, r.id, i.id), '[]')
		FROM live r JOIN federated.tasks t ON t.round_id = r.id JOIN federated.islands i ON i.id = t.island_id
		WHERE i.group_name = own.host_id AND i.suspended_at IS NULL
		  AND NOT (r.is_too_old AND federated.is_for_newer_process(r.session_id, t, fed_version))
		  AND CASE WHEN (r.attempt).id IS NOT NULL THEN federated.due_call(r.attempt, i.id, t.state) IS NOT NULL
				   ELSE t.state = 'assigned' AND (r.state = 'open' OR t.fetched_at IS NOT NULL) END);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_member_tasks(text, text) IS
	'The same, for a client that states its version of fed. workload may be NULL';
GRANT EXECUTE ON FUNCTION @extschema@.federated_member_tasks(text, text) TO federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_member_tasks(workload text DEFAULT NULL) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN @extschema@.federated_member_tasks(workload, NULL); END $$;
COMMENT ON FUNCTION @extschema@.federated_member_tasks(text) IS
	'List the Islands of the calling group that have work to do, as an array of {host_id, session_id, urgent,'
	' round_timeout, seconds_left}. urgent: a short step of secure aggregation that others wait for. seconds_left: until the deadline';
GRANT EXECUTE ON FUNCTION @extschema@.federated_member_tasks(text) TO federated_island;
