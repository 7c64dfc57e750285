-- Compares a session's result with other versions, for the decision in current.sql.
--
-- The result is compared with the session's base. If another version is current, the Islands that evaluated the result
-- evaluate that one, too. A session that has metrics fails closed: without a comparison the current version stays.

CREATE OR REPLACE FUNCTION federated.base_evaluation(session federated.sessions) RETURNS federated.rounds
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.full_round((
		SELECT r FROM federated.rounds r
		WHERE r.session_id = ANY (federated.session_parts(session)) AND r.state = 'closed' AND NOT r.compares
		  -- a region begins with what it first receives
		  AND (r.base_version_id = (SELECT federated.baseline_id(session)) OR session.upper_session IS NOT NULL)
		ORDER BY r.session_id <> session.id, r.id LIMIT 1))
$$;
COMMENT ON FUNCTION federated.base_evaluation(federated.sessions) IS 'The round that evaluated a session''s baseline';

CREATE OR REPLACE FUNCTION federated.result_evaluation(session federated.sessions) RETURNS federated.rounds
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.full_round((
		SELECT r FROM federated.rounds r
		WHERE r.session_id = ANY (federated.session_parts(session)) AND r.state = 'closed' AND NOT r.compares
		  AND r.base_version_id = (SELECT federated.version_to_publish(session))
		ORDER BY r.id DESC LIMIT 1))
$$;
COMMENT ON FUNCTION federated.result_evaluation(federated.sessions) IS 'The round that evaluated the version that a session publishes; NULLs if none did';

CREATE OR REPLACE FUNCTION federated.guards_current(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce(session.config ->> 'make_current', 'unless_worse') = 'unless_worse' AND session.upper_session IS NULL; END $$;
COMMENT ON FUNCTION federated.guards_current(federated.sessions) IS 'Whether a session''s result has to be compared before it becomes current';

CREATE OR REPLACE FUNCTION federated.rival_version(session federated.sessions) RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT h.version_id FROM federated.workload_heads h JOIN federated.model_versions v ON v.id = h.version_id
	WHERE h.workload_id = session.workload_id AND v.status = 'ready' AND v.id <> federated.baseline_id(session)
	  AND federated.guards_current(session) AND federated.first_veto(session) IS NULL
	  -- With record-level privacy, a site has paid for the evaluation of the result only.
	  AND NOT federated.protects_records(session.config)
	  AND (federated.watched_metric(session, federated.result_evaluation(session))).value IS NOT NULL
$$;
COMMENT ON FUNCTION federated.rival_version(federated.sessions) IS
	'The current version, if a session did not begin with it and must compare its evaluated result with it; otherwise NULL';

CREATE OR REPLACE FUNCTION federated.version_to_compare(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rival CONSTANT bigint := federated.rival_version(session);
	compared CONSTANT bigint[] := ARRAY(SELECT r.base_version_id FROM federated.rounds r WHERE r.session_id = session.id AND r.compares);
BEGIN
	-- Each masked sum uses up part of what its Islands may reveal. The limit ends a session whose rival keeps changing.
	IF rival IS NULL OR rival = ANY (compared) OR cardinality(compared) >= 5 OR federated.masks_round(session, 'evaluate')
		OR coalesce(federated.base_obstacle(session), federated.base_veto(session)) IS NOT NULL THEN
		RETURN NULL;
	END IF;
	RETURN rival;
END
$$;
COMMENT ON FUNCTION federated.version_to_compare(federated.sessions) IS 'The version that a session''s Islands must evaluate before it completes; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.open_comparison(session federated.sessions, version_id bigint) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	evaluated CONSTANT federated.rounds := federated.result_evaluation(session);
	round federated.rounds;
BEGIN
	INSERT INTO federated.rounds (session_id, round_no, kind, base_version_id, deadline, compares)
	VALUES (session.id, session.current_round, 'evaluate', federated.hold_version(version_id), statement_timestamp() + federated.round_timeout(session), true)
	RETURNING * INTO round;
	PERFORM federated.assign_task(round, t.island_id)
	FROM federated.tasks t JOIN federated.participants p ON p.session_id = session.id AND p.island_id = t.island_id
	WHERE t.round_id = evaluated.id AND t.state = 'done' AND p.left_at IS NULL AND federated.is_alive(session, t.island_id);
	PERFORM federated.log_opened(session, round);
	PERFORM federated.announce_task(session.id);
	RETURN 'round_opened';
END
$$;
COMMENT ON FUNCTION federated.open_comparison(federated.sessions, bigint) IS
	'Have the Islands that evaluated a session''s result evaluate another version, on the same data';

-- The means of two rounds can differ for the same model: trainers count training rows in one task and held-out rows in
-- another, and Islands come and go. So both are taken over the same Islands, with the weights of the later round.
--
-- The rounds' own figures are compared if they are already alike, which keeps them pooled; if they are masked; or if
-- the rounds are two samples of a fleet, whose few common Islands would say less.
CREATE OR REPLACE FUNCTION federated.compare_rounds(session federated.sessions, metric text, later federated.rounds,
													earlier federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	before float8 := earlier.evaluation ->> metric;
	after float8 := later.evaluation ->> metric;
	examples numeric := coalesce(later.evaluation ->> 'effective_examples', later.evaluation ->> 'num_examples',
								 later.total_samples::text);
	pairs record;
	is_reweighted boolean;
BEGIN
	SELECT count(a.value + b.value) AS common, count(*) AS islands, least(count(a.value), count(b.value)) AS fewer,
		   bool_and(a.weight IS NOT DISTINCT FROM b.weight) AS is_alike, sum(a.weight) AS total_weight,
		   sum(a.weight) FILTER (WHERE b.value IS NOT NULL) AS weight, sum(a.weight * b.value) AS before,
		   sum(a.weight * a.value) FILTER (WHERE b.value IS NOT NULL) AS after
	INTO pairs
	FROM federated.metric_reports(later.id, metric) a
	FULL JOIN federated.metric_reports(earlier.id, metric) b USING (island_id);
	is_reweighted := pairs.common > 0 AND 2 * pairs.common >= pairs.fewer AND NOT pairs.is_alike;
	IF is_reweighted THEN
		before := pairs.before / pairs.weight;
		after := pairs.after / pairs.weight;
		examples := round(examples * pairs.weight / pairs.total_weight);
	ELSIF NOT pairs.is_alike THEN
		-- Two samples of a fleet differ mainly by their Islands.
		examples := least(examples, pairs.fewer);
	END IF;
	RETURN jsonb_strip_nulls(jsonb_build_object(
		'metric', metric, 'before', before, 'after', after, 'examples', examples, 'common', pairs.common,
		'median_change', federated.median_change(session, metric, later.id, earlier.id),
		-- The creator of a differentially private session must not learn a mean over fewer Islands than its rounds show.
		'is_secret', is_reweighted AND pairs.common < pairs.islands AND federated.is_private(session.config)));
END
$$;
COMMENT ON FUNCTION federated.compare_rounds(federated.sessions, text, federated.rounds, federated.rounds) IS
	'Return a metric before and after, weighted alike, with the number of examples and of common Islands';

CREATE OR REPLACE FUNCTION federated.metric_reports(round_id bigint, metric text)
RETURNS TABLE (island_id bigint, value numeric, weight bigint)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT r.island_id, (r.metrics -> metric)::numeric, r.weight
	FROM federated.weighted_reports(round_id, 'evaluation') r WHERE r.metrics ? metric;
END
$$;
COMMENT ON FUNCTION federated.metric_reports(bigint, text) IS 'List the Islands that reported a metric in a round';

CREATE OR REPLACE FUNCTION federated.change_of(comparison jsonb) RETURNS numeric
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((comparison -> 'median_change')::numeric,
					(comparison -> 'after')::numeric - (comparison -> 'before')::numeric);
END
$$;
COMMENT ON FUNCTION federated.change_of(jsonb) IS
	'Return the change that decides a comparison: the median, or else that of the means. NULL if a side is missing';

-- The median is unweighted, because an Island also reports its own weight.
CREATE OR REPLACE FUNCTION federated.median_change(session federated.sessions, metric text, later bigint,
												   earlier bigint) RETURNS numeric
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.uses_median(session) THEN
		RETURN NULL;
	END IF;
	RETURN (
		SELECT CASE WHEN count(a.value - b.value) >= 3 THEN federated.median(array_agg(a.value - b.value))
					-- With sampling, the two rounds may have hardly an Island in common.
					WHEN least(count(a.value), count(b.value)) >= 3
						THEN federated.median(array_agg(a.value)) - federated.median(array_agg(b.value)) END
		FROM federated.metric_reports(later, metric) a
		FULL JOIN federated.metric_reports(earlier, metric) b USING (island_id));
END
$$;
COMMENT ON FUNCTION federated.median_change(federated.sessions, text, bigint, bigint) IS
	'Return the median of the Islands'' changes in a metric between two rounds. NULL: the means decide, because the'
	' aggregation is not Byzantine-robust or fewer than three Islands reported';

CREATE OR REPLACE FUNCTION federated.median(numbers numeric[]) RETURNS numeric
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT (percentile_disc(0.5) WITHIN GROUP (ORDER BY n) + percentile_disc(0.5) WITHIN GROUP (ORDER BY n DESC)) * 0.5
	FROM unnest(numbers) n
$$;
COMMENT ON FUNCTION federated.median(numeric[]) IS 'Return the exact median of the numbers that are not NULL';

CREATE OR REPLACE FUNCTION federated.uses_median(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(session.rules @> '{"median": true}', false);
END
$$;
COMMENT ON FUNCTION federated.uses_median(federated.sessions) IS
	'Return whether a session must not let single Islands decide between versions';

-- Otherwise one Island could choose the deciding metric, by being the only one to report it.
CREATE OR REPLACE FUNCTION federated.is_outvoted(session federated.sessions, round federated.rounds, metric text)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.uses_median(session) THEN
		RETURN false;
	END IF;
	RETURN (SELECT count(*) >= 3 AND 2 * count(*) FILTER (WHERE r.metrics ? metric) < count(*)
			FROM federated.weighted_reports(round.id, 'evaluation') r);
END
$$;
COMMENT ON FUNCTION federated.is_outvoted(federated.sessions, federated.rounds, text) IS
	'Return whether only a minority reported a metric in a round of a Byzantine-robust session';

-- Any step back counts here, so the word "worse" is left to the judgement, which tests it.
CREATE OR REPLACE FUNCTION federated.worse_than(code text, rival text, comparison jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	brief CONSTANT text := 'the result did not reach the score of ' || rival;
	metric CONSTANT text := comparison ->> 'metric';
	median CONSTANT numeric := comparison -> 'median_change';
BEGIN
	IF ((comparison -> 'sign')::integer * federated.change_of(comparison) < 0) IS NOT TRUE THEN
		RETURN NULL;
	END IF;
	RETURN federated.message(code, brief || CASE
		WHEN (comparison -> 'is_secret')::boolean THEN ''
		WHEN median IS NULL THEN format(': %s %s instead of %s', metric,
			round((comparison -> 'after')::numeric, 6)::float8, round((comparison -> 'before')::numeric, 6)::float8)
		ELSE format(': the median change in %s over the Islands is %s%s', metric, CASE WHEN median > 0 THEN '+' END,
			CASE WHEN abs(median) BETWEEN 1e-6 AND 1e15 THEN trim_scale(round(median, 6))::text
				 ELSE ltrim(to_char(median, '9.99EEEE')) END) END, ARRAY[metric], brief);
END
$$;
COMMENT ON FUNCTION federated.worse_than(text, text, jsonb) IS
	'Return the reason if a comparison shows that a result is worse than another version';

-- Sites use a recipe's current version without anybody looking at it first.
CREATE OR REPLACE FUNCTION federated.expects_evaluation(workload_id bigint) RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT EXISTS (
		SELECT FROM federated.workloads w JOIN federated.workload_heads h ON h.workload_id = w.id JOIN federated.model_versions v ON v.id = h.version_id
		WHERE w.id = expects_evaluation.workload_id AND w.training IS NOT NULL AND (federated.full_version(v)).metrics ? 'loss')
$$;
COMMENT ON FUNCTION federated.expects_evaluation(bigint) IS 'Whether a workload has a recipe and a current version with a held-out loss';

CREATE OR REPLACE FUNCTION federated.compare_with_base(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base CONSTANT federated.rounds := federated.base_evaluation(session);
	watched CONSTANT record := federated.watched_metric(session, base);
BEGIN
	RETURN federated.compare_rounds(session, watched.metric, federated.result_evaluation(session), base)
		|| jsonb_build_object('sign', watched.sign);
END
$$;
COMMENT ON FUNCTION federated.compare_with_base(federated.sessions) IS
	'Compare a session''s result with its base, by the deciding metric';

CREATE OR REPLACE FUNCTION federated.compare_with_rival(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rival CONSTANT bigint := federated.rival_version(session);
	result federated.rounds;
	watched record;
BEGIN
	IF rival IS NULL THEN
		RETURN NULL;
	END IF;
	result := federated.result_evaluation(session);
	watched := federated.watched_metric(session, result);
	RETURN federated.compare_rounds(session, watched.metric, result, federated.full_round((
			SELECT r FROM federated.rounds r
			WHERE r.session_id = session.id AND r.compares AND r.base_version_id = rival AND r.state = 'closed')))
		|| jsonb_build_object('sign', watched.sign, 'version', (federated.get_version(rival)).version);
END
$$;
COMMENT ON FUNCTION federated.compare_with_rival(federated.sessions) IS
	'Compare a session''s result with a current version other than its base; NULL if that is not needed';

CREATE OR REPLACE FUNCTION federated.base_obstacle(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base CONSTANT federated.rounds := federated.base_evaluation(session);
	result CONSTANT federated.rounds := federated.result_evaluation(session);
	watched CONSTANT record := federated.watched_metric(session, base);
	after CONSTANT float8 := result.evaluation ->> watched.metric;
	bound CONSTANT float8 := session.config #> ARRAY['secagg_metric_bounds', 'evaluation', watched.metric];
BEGIN
	RETURN federated.message('not_compared', 'the result could not be compared: ' || CASE
		WHEN NOT federated.guards_current(session) THEN NULL
		WHEN after IS NULL AND (watched.value IS NOT NULL OR federated.missing_metric(session, base) IS NOT NULL)
			THEN format('no Island reported its %s', watched.metric)
		WHEN coalesce(result.evaluation, '{}') = '{}' AND federated.expects_evaluation(session.workload_id)
			THEN 'the session has no metrics, and the current version was evaluated'
		WHEN session.config ->> 'secagg_metrics' = 'masked' AND watched.sign < 0
			 AND least(after, watched.value) >= 0.999 * bound
			THEN format('its %s was clamped to its limit in secagg_metric_bounds', watched.metric) END,
		ARRAY[watched.metric]);
END
$$;
COMMENT ON FUNCTION federated.base_obstacle(federated.sessions) IS
	'Return the reason if a session''s result had to be compared with its base, but could not be';

CREATE OR REPLACE FUNCTION federated.base_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	veto CONSTANT jsonb := federated.worse_than('worse_than_base', 'the version that training began with',
												federated.compare_with_base(session));
BEGIN
	-- Two clamped values differ only by rounding.
	RETURN CASE WHEN veto IS NOT NULL AND federated.base_obstacle(session) IS NULL THEN veto END;
END
$$;
COMMENT ON FUNCTION federated.base_veto(federated.sessions) IS 'Object if a session''s result is worse than its base';

CREATE OR REPLACE FUNCTION federated.rival_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.worse_than('worse_than_current', 'the current version', federated.compare_with_rival(session));
END
$$;
COMMENT ON FUNCTION federated.rival_veto(federated.sessions) IS
	'Object if a session''s result is worse than a current version other than its base';

CREATE OR REPLACE FUNCTION federated.comparison_veto(session federated.sessions, cause text) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rival jsonb;
BEGIN
	-- Early stopping has compared the version with the base on the creator's data, but with no other version.
	IF cause = 'early_stopping' THEN
		RETURN CASE WHEN federated.guards_current(session) AND ((federated.current_version(session.workload_id)).id
				IN (session.base_version_id, session.result_version_id)) IS NOT TRUE
			THEN federated.message('not_compared',
				'early stopping did not compare the result with the current version') END;
	END IF;
	rival := federated.compare_with_rival(session);
	RETURN coalesce(federated.base_obstacle(session), federated.message('not_compared', CASE
		WHEN rival IS NULL THEN NULL
		WHEN federated.masks_round(session, 'evaluate')
			THEN 'the result was not compared with the current version, because metrics are masked'
		WHEN rival -> 'common' = '0' THEN format(
			'the result could not be compared: no Island evaluated both the result and the current version, %s',
			rival -> 'version') END));
END
$$;
COMMENT ON FUNCTION federated.comparison_veto(federated.sessions, text) IS
	'Object if a comparison that a session''s result needs has failed';

CREATE OR REPLACE FUNCTION federated.unevaluated_result(session federated.sessions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.message('unchecked_result', format('version %s became current %s', v.version,
			CASE (federated.full_version(v)).metrics WHEN '{}' THEN 'without being evaluated'
				 ELSE 'without a comparison, because the session has no accuracy or loss for the previous version' END),
			ARRAY[b.version::text])
		|| jsonb_build_object('hint', format('SELECT federated_rollback(%s, %s); -- makes version %2$s current again',
											 v.workload_id, b.version),
			'fed_hint', format('To make version %s current again: fed model rollback %s %1$s', b.version,
							   federated.workload_argument(v.workload_id)))
	FROM federated.head_moves m JOIN federated.model_versions v ON v.id = m.to_version_id JOIN federated.model_versions b ON b.id = m.from_version_id
	WHERE v.id = session.result_version_id AND m.reason = 'trained' AND b.source_id IS NOT NULL
	  AND ((federated.full_version(v)).metrics = '{}'
		   OR federated.guards_current(session) AND (federated.watched_metric(session, federated.base_evaluation(session))).value IS NULL
			  AND NOT EXISTS (SELECT FROM federated.rounds r WHERE r.session_id = session.id AND r.compares))
	  AND EXISTS (SELECT FROM federated.workload_heads h WHERE h.version_id = v.id)
	ORDER BY m.id DESC LIMIT 1
$$;
COMMENT ON FUNCTION federated.unevaluated_result(federated.sessions) IS
	'That the result of a session took the place of another one without an evaluation or a comparison, and how to undo it; otherwise NULL';
