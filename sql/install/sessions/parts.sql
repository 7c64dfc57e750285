-- Continued sessions. A session that names another one in "continues" is its next part.
--
-- A part inherits the plan, the rest of the budgets, and versions: the baseline that its result must beat, and the best
-- versions of the earlier parts. It inherits no figures, because the sites' rows and the task may have changed. Its own
-- Islands evaluate those versions again (decision/measurements.sql). Privacy settings are inherited in privacy/.

CREATE OR REPLACE FUNCTION federated.session_parts(session federated.sessions) RETURNS uuid[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN session.id || ARRAY(SELECT jsonb_array_elements_text(session.rules -> 'earlier_parts')::uuid);
END
$$;
COMMENT ON FUNCTION federated.session_parts(federated.sessions) IS
	'List a session and those that it continues, the newest first. Some may have been deleted';

CREATE OR REPLACE FUNCTION federated.baseline_id(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((session.rules ->> 'baseline')::bigint, session.base_version_id);
END
$$;
COMMENT ON FUNCTION federated.baseline_id(federated.sessions) IS
	'Return the version that a session''s result must beat: its base, or that of its first part';

CREATE OR REPLACE FUNCTION federated.continuations(session federated.sessions) RETURNS SETOF federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT * FROM federated.sessions s
				 WHERE s.workload_id = session.workload_id AND s.rules -> 'earlier_parts' ? session.id::text
				 ORDER BY jsonb_array_length(s.rules -> 'earlier_parts'), s.created_at;
END
$$;
COMMENT ON FUNCTION federated.continuations(federated.sessions) IS 'List the later parts of a session, the next first';

-- A validation ignores the key, because it repeats the config of the session that it validates.
CREATE OR REPLACE FUNCTION federated.earlier_part(workload_id bigint, total_rounds integer, config jsonb)
RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	named CONSTANT text := config ->> 'continues';
	earlier federated.sessions;
	later federated.sessions;
	allowed text;
BEGIN
	IF jsonb_typeof(config -> 'continues') IS DISTINCT FROM 'string' OR config ? 'validation' THEN
		RETURN NULL;
	ELSIF named ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' THEN
		SELECT * INTO earlier FROM federated.sessions s
		WHERE s.id = named::uuid AND s.workload_id = earlier_part.workload_id AND federated.sees_session(s.id);
	END IF;
	allowed := CASE
		WHEN total_rounds = 0 THEN 'only with at least one round'
		WHEN earlier.id IS NULL THEN 'the full id of a session of this workload. If it was deleted, omit the key'
		WHEN earlier.finished_at IS NULL OR earlier.kind <> 'training' OR earlier.upper_session IS NOT NULL
			OR federated.starts_afresh(earlier.workload_id)
			THEN 'a training session that has ended, but not a regression or that of a region' END;
	PERFORM federated.refuse_config('continues', to_jsonb(named), allowed) WHERE allowed IS NOT NULL;
	SELECT * INTO later FROM federated.continuations(earlier) LIMIT 1;
	IF FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('session %s has already been continued', earlier.id),
			DETAIL = format('Its next part is session %s.', later.id),
			HINT = CASE WHEN later.finished_at IS NULL THEN 'Wait for that session, or continue it once it has ended.'
						WHEN later.status = 'completed'
							THEN 'That session has completed. To train further, start a session without "continues".'
						ELSE 'That session has ended. Continue it instead.' END;
	END IF;
	RETURN earlier;
END
$$;
COMMENT ON FUNCTION federated.earlier_part(bigint, integer, jsonb) IS
	'Return the session that a request continues, NULL if it names none, or an error (22023, 55000)';

-- A second request waits here. Its planning then finds the first one's session, and refuses.
CREATE OR REPLACE FUNCTION federated.lock_earlier_part(workload_id bigint, total_rounds integer, config jsonb)
RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	earlier_id CONSTANT uuid := (federated.earlier_part(workload_id, total_rounds, config)).id;
BEGIN
	IF earlier_id IS NOT NULL THEN
		PERFORM federated.require_read_committed(), federated.limit_idle();
		PERFORM FROM federated.sessions s WHERE s.id = earlier_id FOR NO KEY UPDATE;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.lock_earlier_part(bigint, integer, jsonb) IS
	'Keep others from continuing or deleting the session that a request continues';
