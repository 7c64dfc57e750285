-- A session that continues another one ends as one session would.
--
-- Its parts are itself and the sessions that it continues. They share a baseline, which is the base of the first part,
-- a best version, and the choices of auto_settings. The links are stored in sessions.rules when a session is created.

CREATE OR REPLACE FUNCTION federated.session_parts(session federated.sessions) RETURNS uuid[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.rules ? 'earlier_parts' THEN
		RETURN session.id || ARRAY(SELECT jsonb_array_elements_text(session.rules -> 'earlier_parts')::uuid);
	END IF;
	RETURN ARRAY[session.id];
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
	'Return the version that a session''s result must beat: its base, or that of the session that it continues';

CREATE OR REPLACE FUNCTION federated.continuations(session federated.sessions) RETURNS SETOF federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT * FROM federated.sessions s
				 WHERE s.workload_id = session.workload_id AND s.rules -> 'earlier_parts' ? session.id::text;
END
$$;
COMMENT ON FUNCTION federated.continuations(federated.sessions) IS 'List the sessions of which this is an earlier part';

CREATE OR REPLACE FUNCTION federated.first_evaluation(session federated.sessions, version_id bigint)
RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.full_round((
		SELECT r FROM federated.rounds r
		WHERE r.session_id = ANY (federated.session_parts(session)) AND r.base_version_id = version_id
		  AND r.state = 'closed' AND NOT r.compares
		ORDER BY r.id LIMIT 1));
END
$$;
COMMENT ON FUNCTION federated.first_evaluation(federated.sessions, bigint) IS
	'Return the first closed round of a session''s parts in which the Islands received a version; NULLs if none';

CREATE OR REPLACE FUNCTION federated.rounds_behind(session federated.sessions, version_id bigint) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT count(*) FROM federated.ancestry(version_id) a WHERE a.session_id = ANY (federated.session_parts(session))
$$;
COMMENT ON FUNCTION federated.rounds_behind(federated.sessions, bigint) IS
	'Count the rounds of a session''s parts that have led to a version';

-- A validation ignores the key, because its parts repeat the config of the session that it validates.
CREATE OR REPLACE FUNCTION federated.continued_session(session federated.sessions) RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	named CONSTANT text := session.given ->> 'continues';
	earlier federated.sessions;
	allowed text;
BEGIN
	IF named IS NULL OR session.given ? 'validation' THEN
		RETURN NULL;
	ELSIF named ~* '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' THEN
		SELECT * INTO earlier FROM federated.sessions s
		WHERE s.id = named::uuid AND s.workload_id = session.workload_id AND federated.sees_session(s.id);
	END IF;
	allowed := CASE
		WHEN session.kind <> 'training' THEN 'only with at least one round'
		WHEN earlier.id IS NULL THEN 'the full id of a session of this workload. If it was deleted, omit the key'
		WHEN earlier.finished_at IS NULL OR earlier.kind <> 'training' OR earlier.upper_session IS NOT NULL
			OR federated.starts_afresh(earlier.workload_id)
			THEN 'a training session that has ended, but not a regression or that of a region'
		-- The comparison would otherwise show what one part has kept secret, or compare noisy with exact values.
		WHEN federated.is_private(earlier.config) <> federated.is_private(session.config)
			OR federated.protects_records(earlier.config) <> federated.protects_records(session.config)
			THEN 'a session with the same kind of differential privacy as this one' END;
	PERFORM federated.refuse_config('continues', to_jsonb(named), allowed) WHERE allowed IS NOT NULL;
	RETURN earlier;
END
$$;
COMMENT ON FUNCTION federated.continued_session(federated.sessions) IS
	'Return the session that a planned one continues, NULL if there is none, or an error (22023)';

CREATE OR REPLACE FUNCTION federated.inherited_rules(session federated.sessions, earlier federated.sessions)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rules CONSTANT jsonb := jsonb_build_object('earlier_parts', federated.session_parts(earlier),
		-- The printed command lists the participants, which does not make the session an experiment.
		'repeats_islands', (NOT earlier.config ? 'islands' OR earlier.rules @> '{"repeats_islands": true}')
			AND session.config -> 'islands' @> (federated.continued_participants(earlier) -> 'islands'));
BEGIN
	-- A base that has become current is the version to beat. So is one whose earlier parts have left no evaluation.
	IF (federated.current_version(session.workload_id)).id = session.base_version_id
		OR (federated.base_evaluation(earlier)).id IS NULL THEN
		RETURN jsonb_strip_nulls(rules);
	END IF;
	RETURN jsonb_strip_nulls(rules || jsonb_build_object(
		'baseline', federated.baseline_id(earlier), 'last_move', earlier.rules -> 'last_move',
		'earlier_rounds', federated.rounds_behind(earlier, session.base_version_id)));
END
$$;
COMMENT ON FUNCTION federated.inherited_rules(federated.sessions, federated.sessions) IS
	'Return the inputs of the decision that a planned session takes from the one that it continues';

CREATE OR REPLACE FUNCTION federated.inherits_best(session federated.sessions, earlier federated.sessions)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	evaluation CONSTANT federated.rounds := federated.first_evaluation(session, earlier.best_version_id);
BEGIN
	RETURN EXISTS (
		SELECT FROM federated.model_versions v
		-- The first round evaluates the base anyway.
		WHERE v.id = earlier.best_version_id AND v.id <> session.base_version_id AND evaluation.id IS NOT NULL
		  AND federated.watched_metric(session, evaluation) = federated.watched_metric(earlier, evaluation)
		  AND (v.id = federated.baseline_id(session) OR v.published_at IS NULL
			   AND (v.status = 'ready' OR session.config ->> 'keep_versions' = 'last')));
END
$$;
COMMENT ON FUNCTION federated.inherits_best(federated.sessions, federated.sessions) IS
	'Return whether the best version of the session that a planned one continues is still a candidate';

CREATE OR REPLACE FUNCTION federated.with_earlier_parts(session federated.sessions, earlier federated.sessions)
RETURNS federated.sessions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base CONSTANT federated.model_versions := federated.full_version(federated.get_version(session.base_version_id));
BEGIN
	IF earlier.id IS NULL THEN
		session.config := session.config - 'continues';
		RETURN session;
	ELSIF NOT session.given ? 'base_version' OR (base.session_id = ANY (federated.session_parts(earlier))
		OR base.id IN (earlier.base_version_id, federated.baseline_id(earlier))) IS NOT TRUE THEN
		PERFORM federated.refuse_config('base_version', coalesce(session.given -> 'base_version', 'null'),
										'a version of the session that "continues" names, or its base');
	END IF;
	session.rules := session.rules || federated.inherited_rules(session, earlier);
	IF federated.inherits_best(session, earlier) THEN
		session.best_version_id := earlier.best_version_id;
		session.best_value := (federated.full_session(earlier)).best_value;
		session.rounds_since_best := earlier.rounds_since_best;
	END IF;
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.with_earlier_parts(federated.sessions, federated.sessions) IS
	'Give a planned session the baseline and the best version of the one that it continues, if any';

CREATE OR REPLACE FUNCTION federated.hold_earlier_parts(session_id uuid, planned federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	parts CONSTANT uuid[] := federated.session_parts(planned);
	existing CONSTANT bigint := (SELECT count(*) FROM federated.sessions s WHERE s.id = ANY (parts));
BEGIN
	IF existing > (SELECT count(*) FROM (SELECT FROM federated.sessions s WHERE s.id = ANY (parts) FOR KEY SHARE) held)
	THEN
		PERFORM federated.refuse_config('continues', planned.given -> 'continues', 'a session that is not deleted');
	ELSIF planned.best_version_id IS NOT NULL THEN
		PERFORM federated.hold_version(v.id) FROM federated.model_versions v
		WHERE v.id = planned.best_version_id AND v.status = 'ready';
		UPDATE federated.sessions s
		SET best_version_id = planned.best_version_id, best_value = planned.best_value, best_value_screened = false,
			rounds_since_best = planned.rounds_since_best
		WHERE s.id = session_id;
		PERFORM federated.screen_best_value(session_id);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.hold_earlier_parts(uuid, federated.sessions) IS
	'Keep the parts that a new session continues from being deleted meanwhile, and store their best version in it';
