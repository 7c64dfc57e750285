-- Prepares a round's aggregation, masked or not: freezes its updates and creates its result.

CREATE OR REPLACE FUNCTION federated.aggregators() RETURNS integer
LANGUAGE c STABLE STRICT AS 'MODULE_PATHNAME', 'federated_aggregators';
COMMENT ON FUNCTION federated.aggregators() IS 'How many processes aggregate a round together, the worker among them';

-- Small enough that everybody has some, and that the last is soon done. Eight slices are hashed at once.
CREATE OR REPLACE FUNCTION federated.chunk_size(total integer) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT least(federated.setting('aggregation_chunk')::integer,
				 CASE WHEN processes = 1 THEN total WHEN share > 8 THEN share / 8 * 8 ELSE share END)
	FROM federated.aggregators() processes, CAST(ceil(total / (4.0 * processes)) AS integer) share
$$;
COMMENT ON FUNCTION federated.chunk_size(integer) IS 'Slices per chunk of a result of so many slices';

CREATE OR REPLACE FUNCTION federated.create_result(session federated.sessions, round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base federated.model_versions := federated.get_version(round.base_version_id);
	result_id bigint;
BEGIN
	PERFORM federated.require_storage((1 + federated.state_count(session)) * federated.page_storage(base.parameters * 4));
	result_id := federated.add_version(base.workload_id, base.id, 'building', base.parameters, session.owner_role);
	UPDATE federated.model_versions v
	SET vector_id = federated.create_vector(federated.find_pages('version_' || result_id, base.parameters * 4, base.vector_id),
											base.parameters * 4), session_id = session.id, round_no = round.round_no,
		kind = session.kind
	WHERE v.id = result_id;
	PERFORM federated.create_states(session, round, result_id, base);
	UPDATE federated.rounds r
	SET result_version_id = result_id, chunk_slices = federated.chunk_size(federated.slice_count(base.parameters * 4))
	WHERE r.id = round.id;
END
$$;
COMMENT ON FUNCTION federated.create_result(federated.sessions, federated.rounds) IS
	'The version and the optimiser''s states that a round makes, with no pages yet';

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
