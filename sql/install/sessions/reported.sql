-- The examples and metrics that the Islands of a round have reported.

CREATE OR REPLACE FUNCTION federated.approved_samples(island_id bigint, workload_id bigint) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A member gets the lower of its own cap and its group's. A device also has the cap of its token.
	RETURN least((SELECT d.max_samples FROM federated.devices d WHERE d.island_id = approved_samples.island_id), (
		SELECT min((SELECT c.max_samples FROM federated.sample_ceilings c
					WHERE c.island_id = holder.id AND (c.workload_id = approved_samples.workload_id OR c.workload_id IS NULL)
					ORDER BY c.workload_id LIMIT 1)) -- NULL sorts last
		FROM federated.islands i JOIN federated.islands holder ON holder.host_id IN (i.host_id, i.group_name)
		WHERE i.id = approved_samples.island_id));
END
$$;
COMMENT ON FUNCTION federated.approved_samples(bigint, bigint) IS 'Most samples of an Island that count in a workload; NULL: any number';

CREATE OR REPLACE FUNCTION federated.counted_samples(island_id bigint, workload_id bigint, num_samples bigint)
RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- least() passes over a NULL: right for the ceiling, wrong for what nobody knows.
	RETURN CASE WHEN num_samples IS NOT NULL THEN least(num_samples, federated.approved_samples(island_id, workload_id)) END;
END
$$;
COMMENT ON FUNCTION federated.counted_samples(bigint, bigint, bigint) IS
	'Samples that count of those that an Island reports; NULL when it reports none';

-- The masks hide which Islands sent metrics, so all that are in the sum are named.
CREATE OR REPLACE FUNCTION federated.evaluators(round federated.rounds) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT array_agg(i.host_id ORDER BY i.host_id COLLATE "C")
	FROM federated.updates u JOIN federated.islands i ON i.id = u.island_id
	WHERE u.round_id = round.id AND u.state = 'accepted' AND federated.staleness(round.id, u.island_id) = 0
	  AND ((u.metrics -> 'evaluation') - 'num_examples' <> '{}'
		   OR (SELECT s.config ->> 'secagg_metrics' FROM federated.sessions s WHERE s.id = round.session_id) = 'masked')
$$;
COMMENT ON FUNCTION federated.evaluators(federated.rounds) IS 'The Islands whose metrics are in the evaluation of a round';

-- A trainer may report any number under this name, so an impossible count is ignored instead of refused.
CREATE OR REPLACE FUNCTION federated.evaluated_examples(metrics jsonb) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	examples CONSTANT numeric := metrics -> 'num_examples';
BEGIN
	RETURN CASE WHEN examples BETWEEN 1 AND 1e12 AND examples = trunc(examples) THEN examples END;
END
$$;
COMMENT ON FUNCTION federated.evaluated_examples(jsonb) IS 'num_examples of an evaluation; NULL if it is absent or not a positive integer';

-- Held-out examples and training samples differ in scale, so the counts are used only if every report has one.
CREATE OR REPLACE FUNCTION federated.weighted_reports(round_id bigint, part text)
RETURNS TABLE (island_id bigint, metrics jsonb, weight bigint, counted boolean)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	WITH reports AS MATERIALIZED (
		SELECT u.island_id, u.metrics -> part AS metrics, coalesce(u.counted_samples, 1) AS samples,
			   CASE WHEN part = 'evaluation' AND u.metrics -> part ? 'num_examples'
					THEN federated.counted_samples(u.island_id, s.workload_id, federated.evaluated_examples(u.metrics -> part)) END AS examples
		FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id JOIN federated.sessions s ON s.id = r.session_id
		WHERE u.round_id = weighted_reports.round_id AND u.state = 'accepted' AND u.metrics -> part <> '{}'
		  -- A stale update has evaluated an older version.
		  AND (part <> 'evaluation' OR federated.staleness(u.round_id, u.island_id) = 0)
	)
	SELECT r.island_id, CASE part WHEN 'evaluation' THEN r.metrics - 'num_examples' ELSE r.metrics END,
		   CASE WHEN every.counted THEN r.examples ELSE r.samples END, every.counted
	FROM reports r, (SELECT bool_and(o.examples IS NOT NULL) FROM reports o) every (counted);
END
$$;
COMMENT ON FUNCTION federated.weighted_reports(bigint, text) IS
	'The metrics of each Island in a round, and its weight: its evaluated examples (counted), or else its samples, up to its approved ceiling';

CREATE OR REPLACE FUNCTION federated.reported_metrics(round_id bigint, part text)
RETURNS TABLE (metric text, mean float8, reports bigint)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	WITH each_island AS MATERIALIZED (SELECT * FROM federated.weighted_reports(round_id, part))
	-- exact, so that a metric all Islands agree on stays what it is
	SELECT said.key, (sum(said.value::numeric * r.weight) / sum(r.weight))::float8, count(*)
	FROM each_island r CROSS JOIN LATERAL jsonb_each(r.metrics) said
	GROUP BY said.key
	UNION ALL
	-- An Island whose metrics were all NaN sends only its count.
	SELECT 'num_examples', sum(r.weight)::float8, count(*) FROM each_island r
	WHERE r.metrics <> '{}' OR NOT EXISTS (SELECT FROM each_island o WHERE o.metrics <> '{}')
	HAVING bool_and(r.counted);
END
$$;
COMMENT ON FUNCTION federated.reported_metrics(bigint, text) IS
	'Each metric of a round as a weighted mean, num_examples as a sum, and how many Islands reported it';

CREATE OR REPLACE FUNCTION federated.mean_metrics(round_id bigint, part text) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN (SELECT coalesce(jsonb_object_agg(m.metric, m.mean), '{}') FROM federated.reported_metrics(round_id, part) m); END $$;
COMMENT ON FUNCTION federated.mean_metrics(bigint, text) IS
	'The same as one object';

-- How many reported a masked metric is not known.
CREATE OR REPLACE FUNCTION federated.few_reports(round federated.rounds) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF (SELECT count(*) FROM federated.updates u WHERE u.round_id = round.id AND u.state = 'accepted') < federated.fewest_reports() THEN
		RETURN ARRAY(SELECT jsonb_object_keys(round.evaluation || round.training));
	END IF;
	RETURN ARRAY(SELECT DISTINCT m.metric FROM unnest('{evaluation,training}'::text[]) part, federated.reported_metrics(round.id, part) m
				 WHERE m.reports < federated.fewest_reports() ORDER BY m.metric);
END
$$;
COMMENT ON FUNCTION federated.few_reports(federated.rounds) IS 'Metrics of a round that so few Islands have reported that others are not shown the mean';
