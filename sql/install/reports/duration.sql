-- How long a session should take, from the round times that its sites measured when they joined.

CREATE OR REPLACE FUNCTION federated.deadline_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	allowed CONSTANT numeric := session.config -> 'round_timeout';
	needed CONSTANT numeric := (
		SELECT federated.longest_task(session, w) FROM federated.workloads w
		WHERE w.id = session.workload_id AND w.training IS NOT NULL AND session.total_rounds > 0);
BEGIN
	IF needed > allowed THEN
		RETURN NEXT federated.message('deadline_too_short', format(
			'the slowest site needs about %s for a round, but round_timeout is only %s seconds',
			federated.duration_words(needed), allowed), '{round_timeout}')
			|| jsonb_build_object('hint', format(
				'Start the session with config key "round_timeout" set to %s, or with less training per round',
				federated.sufficient_timeout(needed)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.deadline_notice(federated.sessions) IS
	'Return a notice if the slowest site is expected to miss the deadline. Islands must not read it';

-- Watchers poll less often while the document stays the same, so this counts from the round's start and not from now.
CREATE OR REPLACE FUNCTION federated.expected_end(session federated.sessions, reported_seconds numeric,
												  startup_seconds numeric) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	began timestamptz;
	seconds numeric;
	ends_at timestamptz;
BEGIN
	SELECT r.opened_at INTO began FROM federated.rounds r
	WHERE r.session_id = session.id AND r.round_no = session.current_round AND r.kind = 'train'
	  AND (r.state <> 'closed' OR r.round_no < session.total_rounds);
	IF began IS NULL OR session.status <> 'training' THEN
		RETURN NULL;
	END IF;
	-- A pause or a straggler does not distort the median. A first round with work of its own would.
	SELECT percentile_disc(0.5) WITHIN GROUP (ORDER BY extract(epoch FROM r.closed_at - r.opened_at)) INTO seconds
	FROM federated.rounds r
	WHERE r.session_id = session.id AND r.kind = 'train' AND r.state = 'closed'
	  AND r.round_no BETWEEN session.current_round - 10 AND session.current_round - 1
	  AND (r.round_no > 1 OR startup_seconds = 0);
	seconds := coalesce(seconds, reported_seconds) * (session.total_rounds - session.current_round + 1)
		+ CASE WHEN session.current_round = 1 THEN startup_seconds ELSE 0 END + federated.score_seconds(session);
	-- A short wait needs no forecast, and a site's absurd report must not overflow the timestamp.
	IF seconds NOT BETWEEN 300 AND 1e9 THEN
		RETURN NULL;
	END IF;
	ends_at := began + make_interval(secs => seconds);
	RETURN json_build_object('at', ends_at, 'text', format('%s UTC, about %s after round %s began',
		to_char(ends_at AT TIME ZONE 'UTC', 'YYYY-MM-DD HH24:MI'), federated.duration_words(seconds),
		session.current_round));
END
$$;
COMMENT ON FUNCTION federated.expected_end(federated.sessions, numeric, numeric) IS
	'Return when a training session should end, from its recent rounds or else the reported times';

CREATE OR REPLACE FUNCTION federated.expected_duration(session federated.sessions) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
	seconds numeric;
	startup numeric;
	scoring numeric;
	total numeric;
BEGIN
	IF session.finished_at IS NOT NULL OR session.total_rounds = 0 OR federated.is_intermittent(session.config)
	   OR federated.caller_island() IS NOT NULL THEN
		RETURN NULL;
	END IF;
	SELECT * INTO workload FROM federated.workloads w WHERE w.id = session.workload_id AND w.training IS NOT NULL;
	IF FOUND THEN
		SELECT t.seconds, t.first_seconds - t.seconds INTO seconds, startup
		FROM federated.round_times(session, workload) t;
	END IF;
	IF seconds IS NULL THEN
		RETURN NULL;
	END IF;
	-- Sites report whole seconds, and no round is instant.
	seconds := greatest(1, seconds);
	scoring := federated.score_seconds(session);
	total := seconds * session.total_rounds + startup + scoring;
	RETURN json_build_object('seconds', round(total), 'text', format(
		'the session should take about %s, because its slowest site needs about %s for a round%s%s',
		federated.duration_words(total), federated.duration_words(seconds),
		CASE WHEN startup > 0 THEN format(', and up to %s more for the first', federated.duration_words(startup)) END,
		CASE WHEN scoring > 0 THEN format('. Answering the test rows at the end takes about %s of that',
										  federated.duration_words(scoring)) END),
		'end', federated.expected_end(session, seconds, startup));
END
$$;
COMMENT ON FUNCTION federated.expected_duration(federated.sessions) IS
	'Return the seconds that all rounds of an active session should take, and a sentence. Return NULL if that is'
	' unknown, and to Islands';
