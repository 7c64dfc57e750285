-- State machine: closing a round and its session.

CREATE OR REPLACE FUNCTION federated.round_metrics(round federated.rounds, part text) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	attempt CONSTANT federated.secagg_attempts := federated.live_attempt(round.id);
BEGIN
	IF attempt.id IS NULL OR (SELECT s.config ->> 'secagg_metrics' FROM federated.sessions s WHERE s.id = round.session_id) = 'visible' THEN
		RETURN federated.mean_metrics(round.id, part);
	END IF;
	RETURN federated.unmasked_metrics(attempt, (SELECT s.config FROM federated.sessions s WHERE s.id = round.session_id), part);
END
$$;
COMMENT ON FUNCTION federated.round_metrics(federated.rounds, text) IS
	'Mean metrics of a round: of what Islands said, or out of the sum of what they masked';

CREATE OR REPLACE FUNCTION federated.finish_round(round federated.rounds) RETURNS federated.rounds
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- Sums and means over those who were drawn would tell who they were.
	secret CONSTANT boolean := federated.is_drawn(round);
BEGIN
	UPDATE federated.rounds r
	SET state = 'closed', closed_at = clock_timestamp(),
		total_samples = CASE WHEN NOT secret AND NOT federated.withholds_samples(r)
							 THEN (SELECT sum(u.counted_samples) FROM federated.updates u WHERE u.round_id = r.id AND u.state = 'accepted') END,
		evaluation = CASE WHEN secret THEN '{}' ELSE federated.pool_evaluation(r, federated.round_metrics(r, 'evaluation')) END,
		training = CASE WHEN secret THEN '{}' ELSE federated.round_metrics(r, 'training') END,
		timings = federated.round_timings(r)
	WHERE r.id = round.id AND r.state = 'aggregating'
	RETURNING * INTO round;
	DELETE FROM federated.chunks c WHERE c.round_id = round.id;
	PERFORM federated.freeze_cohort(round) WHERE round.id IS NOT NULL;
	-- Only the session that made a version sets its metrics. Other evaluations stay with their rounds: see stated_evaluations().
	UPDATE federated.model_versions v SET metrics = round.evaluation, metrics_screened = false
	WHERE v.id = round.base_version_id AND round.evaluation <> '{}' AND v.published_at IS NULL
	  AND (federated.full_version(v)).session_id IN (
		SELECT unnest(federated.session_parts(s)) FROM federated.sessions s WHERE s.id = round.session_id);
	RETURN round;
END
$$;
COMMENT ON FUNCTION federated.finish_round(federated.rounds) IS
	'Close a round, and give its metrics to the version that was evaluated in it if the same session made that version';

-- Of all rounds of the session so far: what it has closed went into the version.
-- An Island's samples count once, as the largest number that it stated. Sums over
-- those who were drawn in secret would tell who they were.
CREATE OR REPLACE FUNCTION federated.provenance_of(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	fitted CONSTANT bigint[] := federated.contributors(session);
	made jsonb := jsonb_build_object(
		'base_version', (SELECT v.version FROM federated.model_versions v WHERE v.id = session.base_version_id),
		'algorithm', session.config -> 'algorithm',
		'software', (SELECT jsonb_build_object(e.extname, e.extversion) FROM pg_extension e WHERE e.extname = 'federated'))
		|| CASE WHEN federated.is_private(session.config) THEN jsonb_build_object('privacy', federated.privacy_provenance(session))
				ELSE '{}' END;
BEGIN
	IF federated.protects_records(session.config) THEN
		RETURN made || (SELECT jsonb_build_object('participants', count(*), 'updates', coalesce(sum(p.rounds_completed), 0), 'samples', NULL,
												  'privacy', federated.record_provenance(session))
						FROM federated.participants p WHERE p.session_id = session.id AND p.rounds_completed > 0);
	ELSIF federated.draws_islands(session.config) THEN
		RETURN made || jsonb_build_object('participants', (SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id));
	END IF;
	IF fitted IS NOT NULL THEN
		made := made || (SELECT jsonb_strip_nulls(jsonb_build_object('lost_sites', nullif(count(*), 0)))
						 FROM federated.participants p WHERE p.session_id = session.id AND p.island_id <> ALL (fitted));
	END IF;
	RETURN made || (
		SELECT jsonb_build_object('participants', count(*), 'updates', coalesce(sum(p.rounds_completed), 0),
								  'samples', CASE WHEN count(*) = 0 THEN 0 ELSE sum(p.most_samples) END)
		FROM federated.participants p WHERE p.session_id = session.id AND p.rounds_completed > 0 AND (fitted IS NULL OR p.island_id = ANY (fitted)));
END
$$;
COMMENT ON FUNCTION federated.provenance_of(federated.sessions) IS
	'What a version is made of when the last closed round of a session makes it; samples are null where nobody knows them, and privacy says what was spent';

CREATE OR REPLACE FUNCTION federated.close_round(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	closed federated.rounds := federated.finish_round(round);
	next_step text;
BEGIN
	PERFORM federated.store_contributions(closed);
	PERFORM federated.count_updates(closed);
	UPDATE federated.model_versions v
	SET status = 'ready', digest = federated.vector_digest(v.vector_id), provenance = federated.provenance_of(session)
	WHERE v.id = closed.result_version_id AND v.status = 'building';
	UPDATE federated.sessions s SET current_version_id = closed.result_version_id
	WHERE s.id = session.id RETURNING * INTO session;
	PERFORM federated.at_close(session, closed);
	PERFORM federated.retire_updates(closed);
	PERFORM federated.retire_states(session.id, closed.id);
	session := federated.apply_evaluation(session, closed);
	PERFORM federated.retire_versions(session);
	PERFORM federated.log_event(session.id, 'round_closed',
		jsonb_build_object('round', closed.round_no, 'version_id', closed.result_version_id, 'samples', closed.total_samples,
						   'evaluation', closed.evaluation, 'evaluated_round', closed.round_no - 1, 'training', closed.training));
	session := federated.after_close(session, closed);
	next_step := CASE WHEN session.status = 'failed' THEN 'session_failed' ELSE federated.open_round(session) END;
	PERFORM federated.count_round(closed.id);
	PERFORM federated.screen_best_value(session.id) WHERE NOT session.best_value_screened;
	-- Whoever is to hand the result on waits for it.
	PERFORM federated.announce_task(session.id) WHERE next_step = 'base_awaited';
	RETURN CASE WHEN next_step IN ('round_opened', 'base_awaited', 'islands_awaited') THEN 'round_closed' ELSE next_step END;
END
$$;
COMMENT ON FUNCTION federated.close_round(federated.sessions, federated.rounds) IS
	'In one transaction: version ready, round closed, its updates retired, next round opened';

CREATE OR REPLACE FUNCTION federated.close_evaluation(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	closed federated.rounds := federated.finish_round(round);
	other bigint;
BEGIN
	PERFORM federated.count_updates(closed), federated.count_round(closed.id);
	PERFORM federated.at_close(session, closed);
	session := CASE WHEN closed.compares THEN federated.apply_comparison(session, closed)
					ELSE federated.apply_evaluation(session, closed) END;
	PERFORM federated.screen_best_value(session.id) WHERE NOT session.best_value_screened;
	PERFORM federated.retire_versions(session);
	-- The current version must not change between this check and the publication.
	PERFORM federated.lock_head(session.workload_id);
	other := federated.version_to_compare(session);
	IF other IS NOT NULL THEN
		RETURN federated.open_comparison(session, other);
	END IF;
	RETURN federated.complete_session(session);
END
$$;
COMMENT ON FUNCTION federated.close_evaluation(federated.sessions, federated.rounds) IS
	'The last evaluation or a comparison is in: compare the result with the current version, or complete the session';

CREATE OR REPLACE FUNCTION federated.publish_result(session federated.sessions, version_id bigint, cause text,
													OUT decision jsonb, OUT reasons jsonb[])
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	result CONSTANT federated.model_versions := federated.full_version(federated.get_version(version_id));
	veto jsonb;
BEGIN
	decision := federated.publish_version(result.id, cause, session);
	UPDATE federated.sessions s
	SET result_version_id = result.id,
		current_version_id = CASE cause WHEN 'session' THEN result.id ELSE s.current_version_id END
	WHERE s.id = session.id;
	PERFORM federated.log_event(session.id, 'version_published', jsonb_build_object(
		'version_id', result.id, 'version', result.version, 'metrics', result.metrics,
		'digest', encode(result.digest, 'hex'), 'current', decision -> 'current'));
	veto := CASE WHEN NOT (decision -> 'current')::boolean THEN decision - '{current,cause,caveat}'::text[] END;
	IF session.kind = 'training' THEN
		veto := veto || jsonb_build_object('hint', format('The current version stays;'
			' federated_rollback(%s, %s) makes version %2$s current', result.workload_id, result.version),
			'fed_hint', format('The current version stays. To make version %2$s current: fed model rollback %1$s %2$s',
							   federated.workload_argument(result.workload_id), result.version));
	END IF;
	reasons := ARRAY[decision -> 'caveat', veto];
END
$$;
COMMENT ON FUNCTION federated.publish_result(federated.sessions, bigint, text) IS
	'Publish a version as a session''s result. Returns the decision, and the reasons that the session should show';

CREATE OR REPLACE FUNCTION federated.complete_session(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	stop CONSTANT jsonb := federated.stop_message(session.id);
	result CONSTANT bigint := federated.version_to_publish(session);
	published record;
BEGIN
	IF session.kind = 'evaluation' THEN
		RETURN federated.complete_evaluation(session);
	ELSIF result = federated.baseline_id(session) THEN
		PERFORM federated.finish_session(session.id, 'failed',
			ARRAY[stop, federated.message('overflow', federated.rounds_without_step(session))]);
		RETURN 'session_failed';
	END IF;
	published := federated.publish_result(session, result, 'session');
	PERFORM federated.finish_session(session.id, 'completed', stop || published.reasons, published.decision);
	RETURN 'session_completed';
END
$$;
COMMENT ON FUNCTION federated.complete_session(federated.sessions) IS
	'Publish the last or the best version and complete the session, or fail it if no round has changed the model';
