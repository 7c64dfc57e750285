-- How long a session should take, from the round times that its sites measured when they joined.

CREATE OR REPLACE FUNCTION federated.amount_of(value jsonb) RETURNS numeric
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN jsonb_typeof(value) = 'number' AND value BETWEEN '0' AND '1e12' THEN value::numeric END;
COMMENT ON FUNCTION federated.amount_of(jsonb) IS 'Return a count or a time from unchecked JSON, or NULL if it is none';

CREATE OR REPLACE FUNCTION federated.round_epochs(config jsonb, examples numeric) RETURNS numeric
LANGUAGE sql IMMUTABLE
RETURN coalesce(
	federated.amount_of(config #> '{dp_record,steps}') * federated.amount_of(config #> '{dp_record,sampling_rate}'),
	federated.amount_of(config -> 'local_steps')
		* least(1, coalesce(federated.amount_of(config -> 'batch_size'), 32) / greatest(1, examples)),
	federated.amount_of(config -> 'local_epochs'), 1);
COMMENT ON FUNCTION federated.round_epochs(jsonb, numeric) IS
	'Return the epochs that a site with this many training examples trains in a round';

CREATE OR REPLACE FUNCTION federated.duration_words(seconds numeric) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN seconds < 1.5 THEN 'a second'
			WHEN seconds < 100 THEN round(seconds)::text || ' seconds'
			WHEN seconds < 100 * 60 THEN round(seconds / 60)::text || ' minutes'
			WHEN seconds < 48 * 3600 THEN trim_scale(round(seconds / 3600, 1))::text || ' hours'
			ELSE round(seconds / 86400)::text || ' days' END;
COMMENT ON FUNCTION federated.duration_words(numeric) IS 'Return a duration in the unit that suits it';

-- The evaluation does not shrink with a round. A longer round is scaled without it, because not every site has
-- timed one.
CREATE OR REPLACE FUNCTION federated.round_ratio(epochs numeric, timed_epochs numeric, evaluation numeric)
RETURNS numeric
LANGUAGE sql IMMUTABLE STRICT
RETURN greatest(epochs / timed_epochs, (epochs + evaluation) / (timed_epochs + evaluation));
COMMENT ON FUNCTION federated.round_ratio(numeric, numeric, numeric) IS
	'Return how many times as long a round takes as the timed one. All arguments count epochs of training';

CREATE OR REPLACE FUNCTION federated.expected_islands(session federated.sessions) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
BEGIN
	RETURN CASE WHEN session.started_at IS NULL THEN federated.eligible_for(session) ELSE ARRAY(
		SELECT p.island_id FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL) END;
END
$$;
COMMENT ON FUNCTION federated.expected_islands(federated.sessions) IS
	'List the Islands that take part in a session, or would if it started now';

CREATE OR REPLACE FUNCTION federated.score_seconds(session federated.sessions) RETURNS numeric
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.score_metric(session.workload_id) IS NULL THEN
		RETURN 0;
	END IF;
	RETURN (SELECT coalesce(max(federated.site_figure(session.workload_id, id, 'test_seconds')), 0)
			FROM unnest(federated.scoring_islands(session, federated.expected_islands(session))) id
			WHERE NOT federated.has_few_persons(session.workload_id, id));
END
$$;
COMMENT ON FUNCTION federated.score_seconds(federated.sessions) IS
	'Return the seconds that the slowest site should need to answer its test rows with both versions';

CREATE OR REPLACE FUNCTION federated.longest_task(session federated.sessions, workload federated.workloads)
RETURNS numeric
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN greatest((federated.round_times(session, workload)).first_seconds,
					nullif(federated.score_seconds(session), 0));
END
$$;
COMMENT ON FUNCTION federated.longest_task(federated.sessions, federated.workloads) IS
	'Return the seconds that round_timeout must allow: for the first round, or for the score; NULL if unknown';

-- A site has timed a round with the workload's config. A group reports one time for all its members, who take turns.
-- A first round also loads the model and may embed all rows, however little it trains.
-- The summary keeps the samples that were timed, whereas a site declares its samples again whenever its data change.
CREATE OR REPLACE FUNCTION federated.round_times(session federated.sessions, workload federated.workloads,
												 OUT seconds numeric, OUT first_seconds numeric)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	among CONSTANT bigint[] := federated.expected_islands(session);
	timed CONSTANT jsonb := CASE WHEN workload.training ? 'privacy' THEN session.config
								 ELSE workload.training -> 'config' END;
	-- A tenth of the rows is held out, and a forward pass takes half the time of training.
	evaluation CONSTANT numeric := CASE WHEN federated.protects_records(session.config) THEN 0 ELSE 0.05 END;
BEGIN
	SELECT max(usual), max(usual + growth * coalesce(federated.amount_of(summary -> 'startup_seconds'), 0))
	INTO seconds, first_seconds
	FROM federated.islands site, jsonb_extract_path(site.capabilities, 'data', workload.name) summary,
		 LATERAL (SELECT federated.amount_of(summary -> 'examples')
						 - coalesce(federated.amount_of(summary -> 'left_out'), 0)) examples (used),
		 LATERAL (SELECT coalesce(sum(declared) / nullif(floor(federated.amount_of(summary -> 'samples')), 0), 1)
				  FROM unnest(site.id || ARRAY(SELECT m.id FROM federated.islands m
											   WHERE m.group_name = site.host_id)) member,
					   LATERAL (SELECT c.num_samples FROM federated.consents c
								WHERE c.island_id = member AND c.workload_id = workload.id OFFSET 0) c (declared)
				  WHERE summary ? 'samples') change (growth),
		 LATERAL (SELECT growth * federated.amount_of(summary -> 'seconds_a_round') * federated.round_ratio(
			 federated.round_epochs(session.config, growth * used), nullif(federated.round_epochs(timed, used), 0),
			 evaluation)) scaled (usual)
	WHERE site.host_id = ANY (ARRAY(SELECT DISTINCT coalesce(i.group_name, i.host_id)
									FROM federated.islands i WHERE i.id = ANY (among)));
END
$$;
COMMENT ON FUNCTION federated.round_times(federated.sessions, federated.workloads) IS
	'Return the seconds that the slowest site should need for a round of a session, and for its first round. Both are'
	' NULL if no site has reported a time';

-- Every Island reads the config, so the value must not reveal another site's exact time.
CREATE OR REPLACE FUNCTION federated.sufficient_timeout(round_seconds numeric) RETURNS integer
LANGUAGE sql IMMUTABLE STRICT
RETURN least(365 * 86400, 3600 * 2 ^ ceil(log(2, greatest(1, 2 * round_seconds / 3600))));
COMMENT ON FUNCTION federated.sufficient_timeout(numeric) IS
	'Return a round_timeout of at least twice a round''s time: an hour times a power of two, or at most a year';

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
