-- Backfills sessions and versions from before 0.6.0, which arrive by an update, in a dump or from the trash.
--
-- Those releases stored reasons only as text. The patterns here read that stored format, and never see a new message.

CREATE OR REPLACE FUNCTION federated.without_values(reason text) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	reason := regexp_replace(reason, E'(target reached: .*) is \\S+ (after round \\d+)', E'\\1 \\2');
	reason := regexp_replace(reason, E'(no better .*) than \\S+ (for \\d+ rounds)', E'\\1 \\2');
	RETURN regexp_replace(reason,
		E'(worse than the (?:version that training began with|current version)): .* instead of \\S*\\d', E'\\1');
END
$$;
COMMENT ON FUNCTION federated.without_values(text) IS 'Remove the metric values from the reason of an earlier release';

-- Repeats until nothing changes: a restore screens the reason again, and would otherwise add a second row of details.
CREATE OR REPLACE FUNCTION federated.public_reason(reason text) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	shorter CONSTANT text := federated.without_values(
		coalesce(substring(reason, E'^.*?\\d+ of \\d+ participants have dropped out'), reason));
BEGIN
	RETURN CASE WHEN shorter <> reason THEN federated.public_reason(shorter) ELSE reason END;
END
$$;
COMMENT ON FUNCTION federated.public_reason(text) IS
	'The reason of a session without metric values and without the reasons of drop-outs';

CREATE OR REPLACE FUNCTION federated.backfilled_session(session federated.sessions) RETURNS federated.sessions
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	session.kind := federated.session_kind(session.total_rounds, session.config);
	session.reason := federated.public_reason(session.reason);
	session.stop_reason := federated.public_reason(session.stop_reason);
	session.stop_code := CASE WHEN session.stop_reason LIKE 'the fit converged %' THEN 'converged'
							  WHEN session.stop_reason IS NOT NULL THEN 'unknown' END;
	session.reason_code := CASE WHEN session.reason LIKE '% participants have dropped out' THEN 'dropped_out'
								WHEN session.status IN ('cancelled', 'paused') THEN session.status
								WHEN session.reason IS NOT NULL THEN 'unknown' END;
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.backfilled_session(federated.sessions) IS
	'Add the kind and the codes to a session of an earlier release, and screen its reasons';

-- A restore loads tables in any order, so no trigger can do this. Housekeeping does, and so does each change that
-- depends on it.
CREATE OR REPLACE FUNCTION federated.backfill_versions() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.model_versions v
	SET kind = CASE WHEN v.parent_id IS NULL THEN 'import' WHEN s.total_rounds > 0 THEN s.kind
					WHEN EXISTS (SELECT FROM federated.head_moves m
								 WHERE m.to_version_id = v.id AND m.reason = 'trained') THEN 'training'
					ELSE 'unknown' END,
		converged = CASE WHEN v.parent_id IS NULL OR NOT federated.is_regression(v.workload_id) THEN NULL
						 WHEN s.id IS NOT NULL
							 THEN s.stop_code IS NOT DISTINCT FROM 'converged' AND s.current_version_id = v.id
						 WHEN v.status = 'ready' THEN (federated.fit_state(v.id)).status = 'converged' END
	FROM (SELECT e.id, (federated.full_version(e)).session_id FROM federated.model_versions e
		  WHERE e.kind IS NULL FOR NO KEY UPDATE SKIP LOCKED) earlier
	LEFT JOIN federated.sessions s ON s.id = earlier.session_id
	WHERE v.id = earlier.id;
END
$$;
COMMENT ON FUNCTION federated.backfill_versions() IS
	'Add the kind and the convergence to versions of earlier releases, as far as they can be known';
