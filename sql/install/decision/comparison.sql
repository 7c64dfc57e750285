-- Compares a session's result with other versions, for the decision in current.sql.
--
-- The result is compared with the session's base. If another version is current, the Islands that evaluated the result
-- evaluate that one, too. A session that has metrics fails closed: without a comparison the current version stays.

CREATE OR REPLACE FUNCTION federated.base_evaluation(session federated.sessions) RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A region begins with the model that it receives first.
	IF session.upper_session IS NOT NULL THEN
		RETURN federated.full_round((SELECT r FROM federated.rounds r
									 WHERE r.session_id = session.id AND r.state = 'closed' ORDER BY r.id LIMIT 1));
	END IF;
	RETURN federated.first_evaluation(session, federated.baseline_id(session));
END
$$;
COMMENT ON FUNCTION federated.base_evaluation(federated.sessions) IS 'The round that evaluated a session''s baseline';

-- A continuation that has ended may have its result's only evaluation in an earlier part.
CREATE OR REPLACE FUNCTION federated.result_evaluation(session federated.sessions) RETURNS federated.rounds
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.full_round((
		SELECT r FROM federated.rounds r
		WHERE r.session_id = ANY (federated.session_parts(session)) AND r.state = 'closed'
		  AND (r.session_id = session.id OR session.result_version_id IS NOT NULL)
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
	  AND NOT federated.protects_records(session.config) AND NOT federated.replaces_old_split(session)
	  AND (federated.watched_metric(session, federated.result_evaluation(session))).value IS NOT NULL
$$;
COMMENT ON FUNCTION federated.rival_version(federated.sessions) IS
	'The current version, if a session did not begin with it and must compare its evaluated result with it; otherwise NULL';

-- The means of two rounds can differ for the same model: trainers count training rows in one task and held-out rows in
-- another, and Islands come and go. So both are taken over the same Islands, with the weights of the later round.
--
-- The rounds' own figures are compared if they are already alike, which keeps them pooled; if they are masked; or if
-- the rounds are two samples of a fleet, whose few common Islands would say less. An Island whose rows have changed is
-- left out. If most have changed, the comparison is marked "other_rows", and decides nothing.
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
	SELECT count(p.after + p.before) AS common, count(*) AS islands, least(count(p.after), count(p.before)) AS fewer,
		   bool_and(p.weight IS NOT DISTINCT FROM p.weight_before) AS is_alike, sum(p.weight) AS total_weight,
		   sum(p.weight) FILTER (WHERE p.before IS NOT NULL) AS weight, sum(p.weight * p.before) AS before,
		   sum(p.weight * p.after) FILTER (WHERE p.before IS NOT NULL) AS after
	INTO pairs FROM federated.paired_reports(session, metric, later.id, earlier.id) p;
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
		'other_rows', nullif(federated.changed_share(session, later, earlier) > 0.5, false),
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
	IF comparison ? 'other_rows' THEN
		RETURN NULL;
	END IF;
	RETURN coalesce((comparison -> 'median_change')::numeric,
					(comparison -> 'after')::numeric - (comparison -> 'before')::numeric);
END
$$;
COMMENT ON FUNCTION federated.change_of(jsonb) IS
	'Return the change that decides a comparison: the median, or else that of the means. NULL if a side is missing, or'
	' has other rows';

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
		SELECT CASE WHEN count(p.after - p.before) >= 3 THEN federated.median(array_agg(p.after - p.before))
					-- With sampling, the two rounds may have hardly an Island in common.
					WHEN least(count(p.after), count(p.before)) >= 3
						THEN federated.median(array_agg(p.after)) - federated.median(array_agg(p.before)) END
		FROM federated.paired_reports(session, metric, later, earlier) p);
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
	RETURN federated.compare_rounds(session, watched.metric, result, federated.first_evaluation(session, rival))
		|| jsonb_build_object('sign', watched.sign, 'version', (federated.get_version(rival)).version);
END
$$;
COMMENT ON FUNCTION federated.compare_with_rival(federated.sessions) IS
	'Compare a session''s result with a current version other than its base; NULL if that is not needed';

-- Masks allow no second evaluation of the baseline. A first model does without one, unless the means are against it.
CREATE OR REPLACE FUNCTION federated.lacks_baseline(session federated.sessions, result federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base CONSTANT federated.rounds := federated.base_evaluation(session);
	watched CONSTANT record := federated.watched_metric(session, result);
	before CONSTANT float8 := base.evaluation ->> watched.metric;
BEGIN
	IF watched.value IS NULL OR NOT federated.continues_current(session)
		OR federated.masks_round(session, 'evaluate') AND federated.is_first_model(session)
		   AND (watched.sign * watched.value < watched.sign * before) IS NOT TRUE THEN
		RETURN false;
	END IF;
	RETURN base.id IS NULL OR base.compares AND before IS NULL OR federated.changed_share(session, result, base) > 0.5;
END
$$;
COMMENT ON FUNCTION federated.lacks_baseline(federated.sessions, federated.rounds) IS
	'Return whether a session has evaluated its result, but could not evaluate its current baseline on the same rows';

CREATE OR REPLACE FUNCTION federated.base_obstacle(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base CONSTANT federated.rounds := federated.first_evaluation(session, session.base_version_id);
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
			THEN format('its %s was clamped to its limit in secagg_metric_bounds', watched.metric)
		WHEN federated.lacks_baseline(session, result)
			THEN 'the Islands did not evaluate it and the current version on the same rows' END,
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
	score CONSTANT jsonb := coalesce(
		federated.deciding_score(session, (federated.current_version(session.workload_id)).id),
		federated.deciding_score(session, federated.baseline_id(session)));
	veto jsonb;
BEGIN
	-- The loss can rise while the answers improve.
	IF score IS NOT NULL THEN
		RETURN CASE score ->> 'change' WHEN 'worse' THEN federated.worse_score_reason(score) END;
	END IF;
	veto := federated.worse_than('worse_than_base', 'the version that training began with',
								 federated.compare_with_base(session));
	-- Two clamped values differ only by rounding.
	RETURN CASE WHEN veto IS NOT NULL AND federated.base_obstacle(session) IS NULL THEN veto END;
END
$$;
COMMENT ON FUNCTION federated.base_veto(federated.sessions) IS
	'Object if a session''s result has a clearly worse score or, without a deciding score, is worse than its base';

CREATE OR REPLACE FUNCTION federated.rival_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.deciding_score(session, (federated.current_version(session.workload_id)).id) IS NOT NULL THEN
		RETURN NULL;
	END IF;
	RETURN federated.worse_than('worse_than_current', 'the current version', federated.compare_with_rival(session));
END
$$;
COMMENT ON FUNCTION federated.rival_veto(federated.sessions) IS
	'Object if a session''s result is worse than a current version other than its base';

-- A small loss can double by chance. A score such as an accuracy counts by its distance from 1.
CREATE OR REPLACE FUNCTION federated.has_worsened(before numeric, after numeric, sign integer, factor integer)
RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN sign < 0 THEN after - before > greatest((factor - 1) * abs(before), 0.1)
			ELSE before <= 1 AND before - after > greatest((factor - 1) * (1 - before), 0.1) END;
COMMENT ON FUNCTION federated.has_worsened(numeric, numeric, integer, integer) IS
	'Return whether the error that a metric measures has grown by more than a factor, and by more than 0.1';

-- One site with faulty data can dominate the mean, which then rewards a model that fits only that site. Two sites have
-- no majority, so half of them suffice if the damage is much larger.
CREATE OR REPLACE FUNCTION federated.majority_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	current CONSTANT federated.model_versions := federated.current_version(session.workload_id);
	result CONSTANT federated.rounds := federated.result_evaluation(session);
	watched CONSTANT record := federated.watched_metric(session, result);
	brief CONSTANT text := format('the result''s %s is far behind that of version %s at most sites', watched.metric,
								  current.version);
	harmed bigint[];
	names text[];
BEGIN
	SELECT array_agg(p.island_id) FILTER (WHERE is_far_worse) INTO harmed
	FROM federated.paired_reports(session, watched.metric, result.id,
								  (federated.first_evaluation(session, current.id)).id) p,
		 federated.has_worsened(p.before, p.after, watched.sign, 2) is_far_worse
	HAVING 2 * count(p.after + p.before) >= least(count(p.after), count(p.before))
	   AND (2 * count(*) FILTER (WHERE is_far_worse) > count(p.after + p.before)
			OR 2 * count(*) FILTER (WHERE federated.has_worsened(p.before, p.after, watched.sign, 10))
			   >= count(p.after + p.before));
	IF harmed IS NULL THEN
		RETURN NULL;
	ELSIF NOT federated.is_private(session.config) THEN
		names := ARRAY(SELECT i.host_id FROM federated.islands i WHERE i.id = ANY (harmed)
					   ORDER BY i.host_id COLLATE "C");
	END IF;
	RETURN federated.message('worse_at_most_sites',
		concat(brief, ' (' || nullif(federated.first_names(names), '') || ')',
			   CASE WHEN federated.deciding_score(session, current.id) IS NULL THEN ', although the mean is not'
					ELSE ', although its score is not' END, ': check the data of the other sites'), names[:10], brief);
END
$$;
COMMENT ON FUNCTION federated.majority_veto(federated.sessions) IS
	'Object if a session''s result is far worse than the current version at most Islands';

CREATE OR REPLACE FUNCTION federated.comparison_veto(session federated.sessions, cause text) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rival jsonb;
	problem text;
BEGIN
	-- Early stopping has compared the version with the base on the creator's data, but with no other version.
	IF cause = 'early_stopping' THEN
		RETURN CASE WHEN federated.guards_current(session) AND ((federated.current_version(session.workload_id)).id
				IN (session.base_version_id, session.result_version_id)) IS NOT TRUE
			THEN federated.message('not_compared',
				'early stopping did not compare the result with the current version') END;
	END IF;
	rival := federated.compare_with_rival(session);
	problem := CASE
		WHEN rival IS NULL THEN NULL
		WHEN rival ? 'other_rows' THEN 'the Islands did not evaluate it and the current version on the same rows'
		WHEN federated.change_of(rival) IS NULL
			OR rival -> 'common' = '0' AND NOT federated.masks_round(session, 'evaluate')
			THEN format('no Island evaluated both the result and the current version, %s', rival -> 'version') END;
	RETURN coalesce(federated.base_obstacle(session),
					federated.message('not_compared', 'the result could not be compared: ' || problem));
END
$$;
COMMENT ON FUNCTION federated.comparison_veto(federated.sessions, text) IS
	'Object if a comparison that a session''s result needs has failed';
