-- The sessions and versions that the caller may see.

CREATE OR REPLACE FUNCTION federated.scores_against(island_id bigint, version_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN island_id IS NOT NULL AND EXISTS (
		SELECT FROM federated.tasks t JOIN federated.round_scores s ON s.round_id = t.round_id
		JOIN federated.rounds r ON r.id = t.round_id JOIN federated.model_versions v ON v.id = r.base_version_id
		JOIN federated.model_versions rival ON rival.workload_id = v.workload_id AND rival.version = s.rival_version
		WHERE t.island_id = scores_against.island_id AND t.state = 'assigned' AND rival.id = version_id);
END
$$;
COMMENT ON FUNCTION federated.scores_against(bigint, bigint) IS
	'Return whether an Island has an open task for which it needs this version as the rival';

-- Who sees a session: administrators, viewers, auditors, its creator, its workload's owner, and its Islands.

CREATE OR REPLACE FUNCTION federated.sees_session(session_id uuid) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor')
		OR EXISTS (SELECT FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
				   WHERE s.id = sees_session.session_id AND federated.caller_name() IN (s.owner_role, w.owner_role)
					 AND federated.caller_is('federated_creator'))
		OR EXISTS (SELECT FROM federated.participants p WHERE p.session_id = sees_session.session_id AND p.island_id = federated.reading_island());
END
$$;
COMMENT ON FUNCTION federated.sees_session(uuid) IS 'Whether the caller may watch a session';

-- Asked once for each query, not for each row.
CREATE OR REPLACE FUNCTION federated.visible_sessions() RETURNS SETOF uuid
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor') THEN
		RETURN QUERY SELECT s.id FROM federated.sessions s;
	ELSIF federated.caller_is('federated_creator') THEN
		RETURN QUERY SELECT s.id FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
		WHERE (SELECT federated.caller_name()) IN (s.owner_role, w.owner_role);
	END IF;
	RETURN QUERY SELECT p.session_id FROM federated.participants p WHERE p.island_id = federated.reading_island();
END
$$;
COMMENT ON FUNCTION federated.visible_sessions() IS 'Sessions that the caller may watch; some more than once';

CREATE OR REPLACE FUNCTION federated.sees_version(version_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	me bigint;
BEGIN
	IF federated.caller_is('federated_admin') THEN
		RETURN true;
	END IF;
	-- Most downloads are for a task, which may belong to a comparison or have gone on to a later round.
	me := federated.reading_island();
	PERFORM FROM federated.tasks t JOIN federated.rounds g ON g.id = coalesce(t.given_round_id, t.round_id)
	WHERE t.island_id = me AND t.state = 'assigned' AND g.base_version_id = version_id;
	IF FOUND THEN
		RETURN true;
	END IF;
	RETURN federated.scores_against(me, version_id)
		OR EXISTS (SELECT FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
				   WHERE v.id = version_id AND federated.caller_is('federated_creator')
					 AND federated.caller_name() IN (v.owner_role, w.owner_role))
		OR EXISTS (SELECT FROM federated.sessions s
				   JOIN federated.participants p ON p.session_id = s.id
				   WHERE p.island_id = me AND NOT federated.is_removed(me, s.workload_id)
					 AND version_id IN (s.base_version_id, s.current_version_id, s.best_version_id, s.result_version_id)
					 -- Who has left for good keeps what was there.
					 AND (p.left_at IS NULL OR NOT EXISTS (SELECT FROM federated.rounds r WHERE r.result_version_id = version_id
														   AND (r.closed_at IS NULL OR r.closed_at > p.left_at))));
END
$$;
COMMENT ON FUNCTION federated.sees_version(bigint) IS 'Whether the caller may read the weights of a version';

CREATE OR REPLACE FUNCTION federated.knows_version(version federated.model_versions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor')
		OR version.published_at IS NOT NULL AND federated.caller_is('federated_creator')
		OR federated.sees_version(version.id);
END
$$;
COMMENT ON FUNCTION federated.knows_version(federated.model_versions) IS 'Whether the caller may know of a version, its metrics and what made it; see the policies of its table';
GRANT EXECUTE ON FUNCTION federated.sees_session(uuid), federated.visible_sessions(), federated.sees_version(bigint)
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION federated.get_session(session_id uuid) RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_row federated.sessions;
BEGIN
	PERFORM federated.require_argument('session_id', session_id);
	SELECT * INTO found_row FROM federated.sessions s WHERE s.id = session_id;
	-- What somebody may not see does not exist for them.
	IF NOT FOUND OR NOT federated.sees_session(session_id) THEN
		-- An Island takes a session that does not exist for over, and tidies up.
		PERFORM federated.refuse_suspended(i) FROM federated.islands i WHERE i.id = federated.caller_island();
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('session %s does not exist', session_id);
	END IF;
	RETURN found_row;
END
$$;
COMMENT ON FUNCTION federated.get_session(uuid) IS 'A session that the caller may see, or an error (P0002)';
