-- Early stopping by a client, which evaluates each round's model on data that no Island has.
--
-- The client lags behind, so the session may have completed and published its last version by the time it calls.

CREATE OR REPLACE FUNCTION federated.superseded_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.message('superseded',
				format('version %s became current after the session had ended', v.version), ARRAY[v.version::text])
			FROM federated.workload_heads h JOIN federated.model_versions v ON v.id = h.version_id
			WHERE h.workload_id = session.workload_id AND session.finished_at IS NOT NULL
			  AND (v.id <> session.result_version_id
				   OR (SELECT m.reason = 'rolled_back' FROM federated.head_moves m
					   WHERE m.workload_id = h.workload_id ORDER BY m.id DESC LIMIT 1))
			  AND (h.moved_at > session.finished_at
				   OR EXISTS (SELECT FROM federated.head_moves m WHERE m.from_version_id = session.result_version_id)));
END
$$;
COMMENT ON FUNCTION federated.superseded_veto(federated.sessions) IS
	'Object if another version has become current since a session ended';

CREATE OR REPLACE FUNCTION federated.withdraw_result(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	last_move CONSTANT federated.head_moves := (
		SELECT m FROM federated.head_moves m WHERE m.workload_id = session.workload_id ORDER BY m.id DESC LIMIT 1);
	-- The last move may be the withdrawal of a later session's result.
	publication CONSTANT federated.head_moves := (
		SELECT m FROM federated.head_moves m
		WHERE m.workload_id = session.workload_id AND m.to_version_id = session.result_version_id
		ORDER BY m.id LIMIT 1);
	stays boolean := false;
BEGIN
	IF last_move.to_version_id = session.result_version_id AND last_move.reason = 'trained'
		AND publication.reason = 'trained' THEN
		stays := CASE WHEN (federated.get_version(publication.from_version_id)).status <> 'ready' THEN true
					  ELSE federated.publish_version(publication.from_version_id, 'withdrawal')
						   @> '{"current": false}' END;
	END IF;
	RETURN federated.message('no_improvement', 'no round improved on the version that training began with')
		|| jsonb_build_object('current', stays, 'cause', 'early_stopping');
END
$$;
COMMENT ON FUNCTION federated.withdraw_result(federated.sessions) IS
	'Return the decision if a session''s base was its best version, and restore the version that its result replaced';

CREATE OR REPLACE FUNCTION federated.check_nomination(session federated.sessions, best federated.model_versions)
RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.status IN ('failed', 'cancelled') THEN
		PERFORM federated.refuse_status(session.id, 'stopped early');
	ELSIF session.kind <> 'training' OR session.upper_session IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('session %s cannot be stopped early', session.id),
			DETAIL = 'A validation or a region does not choose its result.';
	ELSIF best.id <> session.base_version_id
		AND (federated.full_version(best)).session_id IS DISTINCT FROM session.id THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "best_version" is not valid',
			DETAIL = format('The value is %s, but must be the session''s base or one of its versions.', best.version);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_nomination(federated.sessions, federated.model_versions) IS
	'Refuse (55000, 22023) early stopping of a session with this version';
