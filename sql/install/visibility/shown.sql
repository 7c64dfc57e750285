-- Sessions, rounds and versions as the caller may see them: with or without their details (details.sql).
--
-- These functions are for documents. Views join the tables of details, whose policies make the same decisions.

CREATE OR REPLACE FUNCTION federated.sees_reports(owner_role text, workload_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.caller_island() IS NULL
		AND (federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor')
			 OR federated.caller_name() IN (owner_role, (federated.get_workload(workload_id)).owner_role));
END
$$;
COMMENT ON FUNCTION federated.sees_reports(text, bigint) IS
	'Test whether the caller may know what single Islands have reported for this creator''s version of a workload';

CREATE OR REPLACE FUNCTION federated.shown_round(round federated.rounds) RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN CASE WHEN federated.caller_island() IS NULL THEN federated.full_round(round) ELSE round END; END $$;
COMMENT ON FUNCTION federated.shown_round(federated.rounds) IS 'A round without what the caller may not know of single Islands';

CREATE OR REPLACE FUNCTION federated.private_session_of(version_id bigint) RETURNS uuid
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT d.session_id FROM federated.version_details d JOIN federated.model_versions v ON v.id = d.version_id
			WHERE d.version_id = private_session_of.version_id
			  AND (federated.sees_reports(v.owner_role, v.workload_id) OR federated.sees_session(d.session_id)));
END
$$;
COMMENT ON FUNCTION federated.private_session_of(bigint) IS
	'The differentially private session that made a version, if the caller may see it; otherwise NULL';

CREATE OR REPLACE FUNCTION federated.shown_version(version federated.model_versions) RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.sees_reports(version.owner_role, version.workload_id) THEN
		RETURN federated.full_version(version);
	END IF;
	version.session_id := coalesce(version.session_id, federated.private_session_of(version.id));
	RETURN version;
END
$$;
COMMENT ON FUNCTION federated.shown_version(federated.model_versions) IS 'A version without what the caller may not know of single Islands';

CREATE OR REPLACE FUNCTION federated.shown_reason(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT bigint := federated.caller_island();
BEGIN
	IF me IS NULL THEN
		RETURN (federated.full_session(session)).reason;
	END IF;
	RETURN session.reason || coalesce((SELECT format(' (%s: %s)', i.host_id, p.reason)
									   FROM federated.participants p JOIN federated.islands i ON i.id = p.island_id
									   WHERE p.session_id = session.id AND p.island_id = me AND p.status = 'dropped'
										 AND session.reason_code = 'dropped_out'), '');
END
$$;
COMMENT ON FUNCTION federated.shown_reason(federated.sessions) IS
	'Why a session is where it is, as far as the caller may know: an Island neither learns why others dropped out nor reads means';

-- For views, which have no more rights than their reader

CREATE OR REPLACE FUNCTION federated.read_reason(session_id uuid) RETURNS text
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN (SELECT federated.shown_reason(s) FROM federated.sessions s WHERE s.id = session_id AND federated.sees_session(s.id)); END $$;
COMMENT ON FUNCTION federated.read_reason(uuid) IS 'Why a session is where it is, as far as the caller may know';

CREATE OR REPLACE FUNCTION federated.last_evaluation(session_id uuid) RETURNS jsonb
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A session may publish an earlier version than its last one.
	RETURN (SELECT (federated.shown_round(newest.round)).evaluation
			FROM (SELECT r AS round FROM federated.rounds r LEFT JOIN federated.round_details d ON d.round_id = r.id
				  WHERE r.session_id = last_evaluation.session_id AND coalesce(d.evaluation, r.evaluation) <> '{}' AND NOT r.compares
					AND r.base_version_id <= (SELECT coalesce(s.result_version_id, s.current_version_id) FROM federated.sessions s WHERE s.id = last_evaluation.session_id)
				  ORDER BY r.round_no DESC, r.kind LIMIT 1) newest
			WHERE federated.sees_session(last_evaluation.session_id));
END
$$;
COMMENT ON FUNCTION federated.last_evaluation(uuid) IS 'Metrics of a session''s newest evaluation, or of its result, as far as the caller may know them';

GRANT EXECUTE ON FUNCTION federated.private_session_of(bigint), federated.read_reason(uuid), federated.last_evaluation(uuid)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
