-- Compares a session's result with other versions, for the decision in current.sql.
--
-- The result is compared with the session's base. If another version is current, the Islands that evaluated the result
-- evaluate that one, too. A session that has metrics fails closed: without a comparison the current version stays.

CREATE OR REPLACE FUNCTION federated.base_evaluation(session federated.sessions) RETURNS federated.rounds
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.full_round((
		SELECT r FROM federated.rounds r WHERE r.session_id = session.id AND r.state = 'closed' AND NOT r.compares
		  -- a region begins with what it first receives
		  AND (r.base_version_id = session.base_version_id OR session.upper_session IS NOT NULL)
		ORDER BY r.id LIMIT 1))
$$;
COMMENT ON FUNCTION federated.base_evaluation(federated.sessions) IS 'The round that evaluated the version that a session began with';

CREATE OR REPLACE FUNCTION federated.result_evaluation(session federated.sessions) RETURNS federated.rounds
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.full_round((
		SELECT r FROM federated.rounds r WHERE r.session_id = session.id AND r.state = 'closed' AND NOT r.compares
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
	WHERE h.workload_id = session.workload_id AND v.status = 'ready' AND v.id <> session.base_version_id
	  AND federated.guards_current(session) AND federated.session_veto(session) IS NULL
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
		OR federated.objection_by_base(session) IS NOT NULL THEN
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

CREATE OR REPLACE FUNCTION federated.mean_of_common(one bigint, other bigint, metric text, OUT first float8, OUT second float8)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT (sum((a.metrics -> metric)::numeric * a.weight) / sum(a.weight))::float8, (sum((b.metrics -> metric)::numeric * a.weight) / sum(a.weight))::float8
	FROM federated.weighted_reports(one, 'evaluation') a JOIN federated.weighted_reports(other, 'evaluation') b USING (island_id)
	WHERE a.metrics ? metric AND b.metrics ? metric
$$;
COMMENT ON FUNCTION federated.mean_of_common(bigint, bigint, text) IS
	'A metric in two rounds, averaged over the Islands that reported it in both, with the weights of the first; NULL if there is none';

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
		SELECT CASE WHEN count(v.after - v.before) >= 3 THEN federated.median(array_agg(v.after - v.before))
					-- With sampling, the two rounds may have hardly an Island in common.
					WHEN least(count(v.after), count(v.before)) >= 3
						THEN federated.median(array_agg(v.after)) - federated.median(array_agg(v.before)) END
		FROM federated.weighted_reports(later, 'evaluation') a
		FULL JOIN federated.weighted_reports(earlier, 'evaluation') b USING (island_id),
		LATERAL (SELECT (a.metrics -> metric)::numeric, (b.metrics -> metric)::numeric) v (after, before));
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

CREATE OR REPLACE FUNCTION federated.worse_than(code text, rival text, metric text, sign integer, result float8,
												other float8, median numeric) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	brief CONSTANT text := 'the result is worse than ' || rival;
BEGIN
	IF sign * median < 0 THEN
		RETURN federated.message(code, format('%s: the median change in %s over the Islands is %s%s', brief, metric,
			CASE WHEN median > 0 THEN '+' END,
			CASE WHEN abs(median) BETWEEN 1e-6 AND 1e15 THEN trim_scale(round(median, 6))::text
				 ELSE ltrim(to_char(median, '9.99EEEE')) END), ARRAY[metric], brief);
	ELSIF median IS NULL AND sign * result < sign * other THEN
		RETURN federated.message(code, format('%s: %s %s instead of %s', brief, metric,
			round(result::numeric, 6)::float8, round(other::numeric, 6)::float8), ARRAY[metric], brief);
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.worse_than(text, text, text, integer, float8, float8, numeric) IS
	'Return the reason if a result is worse than another version, by the median change or else by the means';

-- Otherwise a result would pass because the Islands on which it is worst did not evaluate it.
CREATE OR REPLACE FUNCTION federated.lost_evaluators(base federated.rounds, result federated.rounds, metric text) RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH before AS (SELECT r.island_id FROM federated.weighted_reports(base.id, 'evaluation') r WHERE r.metrics ? metric),
		 after AS (SELECT r.island_id FROM federated.weighted_reports(result.id, 'evaluation') r WHERE r.metrics ? metric)
	SELECT EXISTS (TABLE before EXCEPT TABLE after) AND NOT EXISTS (TABLE after EXCEPT TABLE before)
$$;
COMMENT ON FUNCTION federated.lost_evaluators(federated.rounds, federated.rounds, text) IS
	'Whether only some of the Islands that evaluated the base have evaluated the result, and no others';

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

CREATE OR REPLACE FUNCTION federated.base_comparison(session federated.sessions, OUT metric text, OUT sign integer,
													 OUT before float8, OUT after float8, OUT median numeric)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base CONSTANT federated.rounds := federated.base_evaluation(session);
	result CONSTANT federated.rounds := federated.result_evaluation(session);
BEGIN
	SELECT w.metric, w.value, w.sign INTO metric, before, sign FROM federated.watched_metric(session, base) w;
	after := result.evaluation ->> metric;
	-- The creator of a differentially private session must not learn a mean over fewer Islands than its rounds show.
	IF after IS NULL OR federated.is_private(session.config) THEN
		RETURN;
	ELSIF federated.lost_evaluators(base, result, metric) THEN
		SELECT m.first, m.second INTO after, before FROM federated.mean_of_common(result.id, base.id, metric) m;
	END IF;
	median := federated.median_change(session, metric, result.id, base.id);
END
$$;
COMMENT ON FUNCTION federated.base_comparison(federated.sessions) IS
	'Return the deciding metric of a session, with its values for the base and for the result';

CREATE OR REPLACE FUNCTION federated.objection_by_base(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	c CONSTANT record := federated.base_comparison(session);
	bound CONSTANT float8 := session.config #> ARRAY['secagg_metric_bounds', 'evaluation', c.metric];
	obstacle CONSTANT text := CASE
		WHEN NOT federated.guards_current(session) THEN NULL
		WHEN c.after IS NULL AND (c.before IS NOT NULL
								  OR federated.missing_metric(session, federated.base_evaluation(session)) IS NOT NULL)
			THEN format('no Island reported its %s', c.metric)
		WHEN coalesce((federated.result_evaluation(session)).evaluation, '{}') = '{}'
			 AND federated.expects_evaluation(session.workload_id)
			THEN 'the session has no metrics, and the current version was evaluated'
		WHEN session.config ->> 'secagg_metrics' = 'masked' AND c.sign < 0 AND least(c.after, c.before) >= 0.999 * bound
			THEN format('its %s was clamped to its limit in secagg_metric_bounds', c.metric) END;
BEGIN
	RETURN coalesce(
		federated.message('not_compared', 'the result could not be compared: ' || obstacle, ARRAY[c.metric]),
		federated.worse_than('worse_than_base', 'the version that training began with', c.metric, c.sign, c.after,
							 c.before, c.median));
END
$$;
COMMENT ON FUNCTION federated.objection_by_base(federated.sessions) IS
	'Return the reason if a session''s result is worse than its base or could not be compared with it';

CREATE OR REPLACE FUNCTION federated.objection_by_current(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rival CONSTANT bigint := federated.rival_version(session);
	result CONSTANT federated.rounds := federated.result_evaluation(session);
	compared CONSTANT bigint := (SELECT r.id FROM federated.rounds r
								 WHERE r.session_id = session.id AND r.compares AND r.base_version_id = rival AND r.state = 'closed');
	watched record;
	value record;
BEGIN
	IF rival IS NULL THEN
		RETURN NULL;
	ELSIF federated.masks_round(session, 'evaluate') THEN
		RETURN federated.message('not_compared',
			'the result was not compared with the current version, because metrics are masked');
	END IF;
	SELECT * INTO watched FROM federated.watched_metric(session, result);
	SELECT * INTO value FROM federated.mean_of_common(result.id, compared, watched.metric);
	IF value.first IS NULL THEN
		RETURN federated.message('not_compared', format(
			'the result could not be compared: no Island evaluated both the result and the current version, %s',
			(federated.get_version(rival)).version));
	END IF;
	RETURN federated.worse_than('worse_than_current', 'the current version', watched.metric, watched.sign, value.first,
								value.second, federated.median_change(session, watched.metric, result.id, compared));
END
$$;
COMMENT ON FUNCTION federated.objection_by_current(federated.sessions) IS
	'That a session''s result is worse than a current version other than its base, or could not be compared with it; otherwise NULL';

CREATE OR REPLACE FUNCTION federated.unevaluated_result(session federated.sessions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.message('unchecked_result', format('version %s became current %s', v.version,
			CASE (federated.full_version(v)).metrics WHEN '{}' THEN 'without being evaluated'
				 ELSE 'without a comparison, because the session has no accuracy or loss for the previous version' END),
			ARRAY[b.version::text])
		|| jsonb_build_object('hint', format('SELECT federated_rollback(%s, %s) makes version %2$s current again',
											 v.workload_id, b.version))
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
