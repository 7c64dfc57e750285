-- The best version, early stopping and which versions are kept.

CREATE OR REPLACE FUNCTION federated.evaluates(session federated.sessions, round federated.rounds) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN round.kind = 'evaluate'
		OR NOT federated.protects_records(session.config)
		   AND (round.round_no - 1 + coalesce((session.rules -> 'earlier_rounds')::integer, 0))
			   % coalesce((session.config -> 'evaluate_every')::integer, 1) = 0;
END
$$;
COMMENT ON FUNCTION federated.evaluates(federated.sessions, federated.rounds) IS
	'Whether Islands are to evaluate the version that they receive in a round';

-- Which metric tells versions apart, and which way is better.
CREATE OR REPLACE FUNCTION federated.watched_metric(session federated.sessions, round federated.rounds, OUT metric text,
													OUT value float8, OUT sign integer)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	target jsonb := session.config -> 'target';
	goal text := session.config ->> 'best_goal';
BEGIN
	metric := coalesce(session.config ->> 'best_metric', target ->> 'metric',
					   CASE WHEN round.evaluation ? 'accuracy' AND NOT federated.is_outvoted(session, round, 'accuracy')
							THEN 'accuracy' ELSE 'loss' END);
	value := (round.evaluation ->> metric)::float8;
	IF metric = target ->> 'metric' THEN
		goal := coalesce(goal, target ->> 'goal');
	END IF;
	sign := federated.metric_sign(metric, goal);
END
$$;
COMMENT ON FUNCTION federated.watched_metric(federated.sessions, federated.rounds) IS
	'best_metric, otherwise the target''s, otherwise accuracy, otherwise loss: its name, its value in a round, and 1 when more is better, else -1';

CREATE OR REPLACE FUNCTION federated.target_reached(session federated.sessions, round federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	target CONSTANT jsonb := session.config -> 'target';
	metric CONSTANT text := target ->> 'metric';
	value CONSTANT float8 := (round.evaluation ->> metric)::float8;
	sign CONSTANT integer := federated.metric_sign(metric, target ->> 'goal');
	-- The final evaluation has the number of the last round of training.
	trained CONSTANT integer := round.round_no - (round.kind = 'train')::integer;
BEGIN
	IF sign * value >= sign * (target -> 'value')::float8 THEN
		RETURN federated.message('target_reached',
			format('target reached: %s is %s after round %s', metric, value, trained), ARRAY[metric],
			format('target reached: %s after round %s', metric, trained));
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.target_reached(federated.sessions, federated.rounds) IS
	'Why a session stops when the evaluation of a round reaches its target; NULL when it does not';

CREATE OR REPLACE FUNCTION federated.gain_on_best(session federated.sessions, round federated.rounds) RETURNS numeric
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	watched CONSTANT record := federated.watched_metric(session, round);
BEGIN
	RETURN watched.sign * federated.change_of(federated.compare_rounds(
		session, watched.metric, round, federated.first_evaluation(session, session.best_version_id)));
END
$$;
COMMENT ON FUNCTION federated.gain_on_best(federated.sessions, federated.rounds) IS
	'Return by how much the version that a round has evaluated beats the best one; NULL if they cannot be compared';

-- The evaluation in a round is of the version that the round before made.
CREATE OR REPLACE FUNCTION federated.apply_evaluation(session federated.sessions, round federated.rounds)
RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	missing CONSTANT text := federated.missing_metric(session, round);
	watched record;
	best CONSTANT float8 := (federated.full_session(session)).best_value;
	better boolean;
	stop jsonb := federated.target_reached(session, round);
	patience integer := (session.config -> 'patience')::integer;
BEGIN
	IF missing IS NOT NULL THEN
		PERFORM federated.log_event(session.id, 'metric_missing',
									jsonb_build_object('round', round.round_no, 'problem', missing))
		WHERE NOT EXISTS (SELECT FROM federated.events e WHERE e.session_id = session.id AND e.kind = 'metric_missing');
	END IF;
	SELECT * INTO watched FROM federated.watched_metric(session, round);
	IF watched.value IS NOT NULL THEN
		-- A best version from other rows says nothing about this one, so the search begins anew.
		better := best IS NULL OR coalesce(federated.gain_on_best(session, round) > 0, true);
	END IF;
	IF NOT better AND session.rounds_since_best + 1 >= patience THEN
		stop := coalesce(stop, federated.message('patience',
			format('no better %s than %s for %s rounds', watched.metric, best, patience), ARRAY[watched.metric],
			format('no better %s for %s rounds', watched.metric, patience)));
	END IF;
	IF stop IS NOT NULL THEN
		session := federated.set_stop_reason(session.id, stop);
	END IF;
	IF better IS NULL THEN
		RETURN session;
	END IF;
	UPDATE federated.sessions s
	SET best_version_id = CASE WHEN better THEN round.base_version_id ELSE s.best_version_id END,
		best_value = CASE WHEN better THEN watched.value ELSE s.best_value END,
		best_value_screened = s.best_value_screened AND better IS NOT TRUE,
		rounds_since_best = CASE WHEN better THEN 0 ELSE s.rounds_since_best + 1 END
	WHERE s.id = session.id RETURNING * INTO session;
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.apply_evaluation(federated.sessions, federated.rounds) IS
	'Remember the best version; decide by target and patience whether training stops';

CREATE OR REPLACE FUNCTION federated.apply_comparison(session federated.sessions, round federated.rounds)
RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	final CONSTANT federated.rounds := federated.final_evaluation(session);
	winner federated.rounds;
BEGIN
	IF round.base_version_id = session.best_version_id THEN
		winner := CASE WHEN federated.gain_on_best(session, final) <= 0 THEN round ELSE final END;
	-- Within a session, too, the earlier version wins a tie.
	ELSIF round.base_version_id = ANY (federated.inherited_candidates(session))
		AND federated.gain_on_best(session, round) >= 0 THEN
		winner := round;
	ELSE
		RETURN session;
	END IF;
	UPDATE federated.sessions s
	SET best_version_id = winner.base_version_id, best_value = (federated.watched_metric(session, winner)).value,
		best_value_screened = false
	WHERE s.id = session.id RETURNING * INTO session;
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.apply_comparison(federated.sessions, federated.rounds) IS
	'Choose the best version again, after a round has evaluated it or an inherited candidate on today''s rows';

CREATE OR REPLACE FUNCTION federated.version_to_publish(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.result_version_id IS NOT NULL THEN
		RETURN session.result_version_id;
	ELSIF (session.best_version_id <> federated.baseline_id(session) AND session.upper_session IS NULL) IS NOT TRUE THEN
		RETURN session.current_version_id;
	END IF;
	RETURN CASE WHEN session.config ->> 'publish' = 'best' OR federated.last_round_yields(session)
				THEN session.best_version_id ELSE session.current_version_id END;
END
$$;
COMMENT ON FUNCTION federated.version_to_publish(federated.sessions) IS
	'The version that a session has as its result when it ends now: the last one, or the best if its config says so or'
	' an automatic choice yields. A region always ends with the model that it received last';

CREATE OR REPLACE FUNCTION federated.missing_metric(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT format('no Island reports metric "%s" (%s); the reported metrics are %s', wanted.metric, string_agg(wanted.key, ', '),
					  (SELECT string_agg(m, ', ' ORDER BY m) FROM jsonb_object_keys(round.evaluation) m))
		FROM (VALUES ('best_metric', session.config ->> 'best_metric'), ('target', session.config -> 'target' ->> 'metric')) wanted (key, metric)
		WHERE round.evaluation <> '{}' AND NOT round.evaluation ? wanted.metric
		GROUP BY wanted.metric ORDER BY wanted.metric LIMIT 1
	);
END
$$;
COMMENT ON FUNCTION federated.missing_metric(federated.sessions, federated.rounds) IS
	'That a metric which the config names is not among those that Islands report; NULL if it is';

CREATE OR REPLACE FUNCTION federated.retire_versions(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version_id bigint;
	keep text := session.config ->> 'keep_versions';
	every integer := (session.config -> 'keep_every')::integer;
BEGIN
	IF keep = 'all' THEN
		RETURN;
	END IF;
	FOR version_id IN
		SELECT v.id FROM federated.model_versions v
		WHERE v.id IN (SELECT o.id FROM federated.model_versions o WHERE o.session_id = session.id AND o.status = 'ready'
					   UNION ALL SELECT d.version_id FROM federated.version_details d WHERE d.session_id = session.id)
		  AND v.status = 'ready' AND v.published_at IS NULL
		  AND v.id <> session.current_version_id
		  AND (keep = 'last' OR v.id IS DISTINCT FROM session.best_version_id)
		  AND (every IS NULL OR v.round_no % every <> 0)
		  AND NOT EXISTS (SELECT FROM federated.rounds r JOIN federated.tasks t ON r.id = coalesce(t.given_round_id, t.round_id)
						  WHERE r.session_id = session.id AND r.base_version_id = v.id AND t.state = 'assigned')
		ORDER BY v.id
	LOOP
		PERFORM federated.retire_version(version_id);
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.retire_versions(federated.sessions) IS
	'Give up the weights of versions between rounds that keep_versions and keep_every do not keep';

-- A session and its rounds have the same readers, so a value that the round shows reveals nothing new. The round must have
-- been counted. Of several rounds with the best value, the first one has set it.
CREATE OR REPLACE FUNCTION federated.screen_best_value(session_id uuid) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.sessions s
	SET best_value_screened = true,
		best_value = (SELECT (r.evaluation ->> watched.metric)::float8
					  FROM federated.rounds r CROSS JOIN LATERAL federated.watched_metric(s, federated.full_round(r)) watched
					  WHERE r.session_id = s.id AND r.base_version_id = s.best_version_id
						AND watched.value = (federated.full_session(s)).best_value
					  ORDER BY r.id LIMIT 1)
	WHERE s.id = screen_best_value.session_id AND NOT s.best_value_screened;
END
$$;
COMMENT ON FUNCTION federated.screen_best_value(uuid) IS 'Show best_value in federated.sessions if federated.rounds shows the same metric';

CREATE OR REPLACE FUNCTION federated.stop_message(session_id uuid) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT federated.message(s.stop_code, (federated.full_session(s)).stop_reason, CASE s.stop_code
				WHEN 'target_reached' THEN ARRAY[s.config #>> '{target,metric}']
				WHEN 'patience' THEN ARRAY[(federated.watched_metric(s, federated.final_evaluation(s))).metric] END,
				s.stop_reason)
			FROM federated.sessions s WHERE s.id = session_id);
END
$$;
COMMENT ON FUNCTION federated.stop_message(uuid) IS 'Return the reason that set_stop_reason() has stored, or NULL';
