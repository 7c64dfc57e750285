-- State machine: what each update counts.
--
-- The mean weighs updates by their samples. Other rules look at all of them together first: a pass over the updates,
-- in the chunks in which the result is made later, measures each two; then the rule decides once. After a crash it
-- decides the same.

CREATE OR REPLACE FUNCTION federated.measure_slices(round_id bigint, first_slice integer, slice_count integer,
													OUT slice_no integer, OUT sums float8[])
RETURNS SETOF record
LANGUAGE c VOLATILE STRICT
AS 'MODULE_PATHNAME', 'federated_measure_slices';
COMMENT ON FUNCTION federated.measure_slices(bigint, integer, integer) IS
	'Distances or products of each two updates of a frozen round, over some of its slices';

CREATE OR REPLACE FUNCTION federated.choose_weights(round_id bigint, OUT "position" integer, OUT weight float8)
RETURNS SETOF record
LANGUAGE c VOLATILE STRICT
AS 'MODULE_PATHNAME', 'federated_choose_weights';
COMMENT ON FUNCTION federated.choose_weights(bigint) IS
	'What each update of a round counts by the rule of its session, from what was measured of all of them';

CREATE OR REPLACE FUNCTION federated.share_of_samples(config jsonb, samples bigint) RETURNS float8
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE config ->> 'weighting' WHEN 'uniform' THEN 1 WHEN 'capped' THEN least(samples, (config -> 'sample_cap')::bigint) ELSE samples END::float8
$$;
COMMENT ON FUNCTION federated.share_of_samples(jsonb, bigint) IS
	'What an update of so many samples counts beside others, as weighting says';

-- It is one statement, because each further one would write every row again.
CREATE OR REPLACE FUNCTION federated.freeze_updates(session federated.sessions, round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	WITH accepted AS MATERIALIZED (
		SELECT a.id, a.island_id, a.secagg_attempt IS NOT NULL AS masked, i.host_id, i.account_id,
			   federated.counted_samples(a.island_id, session.workload_id, a.num_samples) AS samples
		FROM federated.updates a
		CROSS JOIN LATERAL (SELECT e.host_id, e.account_id FROM federated.effective_islands e
							WHERE e.id = a.island_id OFFSET 0) i
		WHERE a.round_id = round.id AND a.state = 'accepted'
	), plan AS (
		SELECT a.*, round.kind = 'train' OR a.masked AS is_aggregated,
			   row_number() OVER (ORDER BY a.host_id COLLATE "C") AS position,
			   CASE WHEN federated.adds_noise(session.config) THEN federated.bounded_weight(session.config, a.samples)
					WHEN a.masked THEN 1
					ELSE federated.share_of_samples(session.config, a.samples)
						 / sum(federated.share_of_samples(session.config, a.samples)) OVER () END
			   -- With FedBuff, an update counts less the older its model is.
			   / sqrt(1 + federated.staleness(round.id, a.island_id)::float8) AS weight
		FROM accepted a
	)
	UPDATE federated.updates u
	SET counted_samples = plan.samples, account_id = plan.account_id,
		position = CASE WHEN plan.is_aggregated THEN plan.position END,
		weight = CASE WHEN plan.is_aggregated THEN plan.weight END
	FROM plan WHERE u.id = plan.id;
END
$$;
COMMENT ON FUNCTION federated.freeze_updates(federated.sessions, federated.rounds) IS
	'Fix the counted samples, paid account, position (bytewise by host_id) and weight of each accepted update. The weight'
	' is its share of the samples (FedAvg, McMahan et al. 2017, algorithm 1), or at most 1 if noise is added (DP-FedAvg,'
	' McMahan et al. 2018). Masked updates contain their weights';

CREATE OR REPLACE FUNCTION federated.waits_for_weights(round federated.rounds) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT a.measures FROM federated.sessions s JOIN federated.aggregation_rules a ON a.name = s.config ->> 'aggregation'
		WHERE s.id = round.session_id AND NOT round.weighed AND NOT federated.uses_secagg(s.config)
	);
END
$$;
COMMENT ON FUNCTION federated.waits_for_weights(federated.rounds) IS
	'What has to be known of a frozen round''s updates before it is decided what each counts; NULL: that is decided';

CREATE OR REPLACE FUNCTION federated.measure_chunk(round federated.rounds, total integer) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	first CONSTANT integer := federated.claim_chunk(round, total);
BEGIN
	IF first IS NULL THEN
		RETURN false;
	END IF;
	INSERT INTO federated.measures
	SELECT round.id, m.* FROM federated.compare_slices(round.id, first, least(round.chunk_slices, total - first)) m;
	PERFORM federated.wake_worker();
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.measure_chunk(federated.rounds, integer) IS
	'Measure the updates of a round over a part that nobody has measured or is measuring; false when there is none';

CREATE OR REPLACE FUNCTION federated.forget_measures(round_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN DELETE FROM federated.measures m WHERE m.round_id = forget_measures.round_id; END $$;
COMMENT ON FUNCTION federated.forget_measures(bigint) IS 'Delete what was measured of a round''s updates';

CREATE OR REPLACE FUNCTION federated.weigh_updates(round federated.rounds, total integer) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.waits_for_weights(round) IN ('distances', 'products') THEN
		IF federated.measure_chunk(round, total) THEN
			RETURN 'updates_measured';
		ELSIF (SELECT count(*) FROM federated.measures m WHERE m.round_id = round.id) < total THEN
			RETURN NULL; -- others are at the rest, and wake the worker
		END IF;
	END IF;
	UPDATE federated.updates u SET weight = w.weight
	FROM federated.choose_weights(round.id) w WHERE u.round_id = round.id AND u.position = w.position;
	PERFORM federated.await_aggregators(round.id);
	UPDATE federated.rounds r SET weighed = true WHERE r.id = round.id;
	PERFORM federated.forget_measures(round.id);
	RETURN 'updates_weighed';
END
$$;
COMMENT ON FUNCTION federated.weigh_updates(federated.rounds, integer) IS
	'The next step towards what each update of a frozen round counts';
