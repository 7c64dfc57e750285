-- State machine: aggregation, a chunk at a time.
--
-- Bounded transactions with durable progress, by the worker and as many helpers
-- as there are: whoever gets a chunk's lock computes it. Its rows in
-- federated.slices say that it is done, whoever did it and whoever died.

CREATE OR REPLACE FUNCTION federated.combined_norm(round_id bigint, first_slice integer, slice_count integer)
RETURNS float8
LANGUAGE c VOLATILE STRICT
AS 'MODULE_PATHNAME', 'federated_combined_norm';
COMMENT ON FUNCTION federated.combined_norm(bigint, integer, integer) IS
	'L2 norm of what the updates of a frozen round make together, over some of its slices; stores nothing';

CREATE OR REPLACE FUNCTION federated.start_aggregators(round_id bigint, wanted integer) RETURNS integer
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_start_aggregators';
COMMENT ON FUNCTION federated.start_aggregators(bigint, integer) IS
	'Start helpers for a round unless the caller''s still run; returns how many';

CREATE OR REPLACE FUNCTION federated.done_slices(round federated.rounds) RETURNS SETOF integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT m.slice_no FROM federated.measures m
	WHERE m.round_id = round.id AND federated.waits_for_weights(round) IS NOT NULL
	UNION ALL
	SELECT s.slice_no FROM federated.model_versions v JOIN federated.slices s ON s.vector_id = v.vector_id
	WHERE v.id = round.result_version_id AND federated.waits_for_weights(round) IS NULL;
END
$$;
COMMENT ON FUNCTION federated.done_slices(federated.rounds) IS
	'Slices of a round in which updates are measured or, when all are, in which the result is made';

CREATE OR REPLACE FUNCTION federated.claim_chunk(round federated.rounds, total integer) RETURNS integer
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	first integer;
BEGIN
	FOR first IN
		SELECT generate_series(0, total - 1, round.chunk_slices) EXCEPT SELECT federated.done_slices(round) ORDER BY 1
	LOOP
		CONTINUE WHEN NOT pg_try_advisory_xact_lock(hashtextextended('federated.chunks ' || round.id, first));
		-- It may have been finished since the list was made.
		IF first NOT IN (SELECT federated.done_slices(round)) THEN
			RETURN first;
		END IF;
	END LOOP;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.claim_chunk(federated.rounds, integer) IS
	'First slice of a chunk that nobody has done or is doing, ours until the end of the transaction; NULL when there is none';

CREATE OR REPLACE FUNCTION federated.aggregate_chunk(round_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
-- Aggregators extend one table in turn, which can take longer than step_lock_timeout() allows.
SET lock_timeout = '5s'
AS $$
DECLARE
	began CONSTANT timestamptz := clock_timestamp();
	round federated.rounds;
	result federated.model_versions;
	total integer;
	first integer;
BEGIN
	-- The round stays what it is until the chunk is there.
	SELECT r.* INTO round FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id
	WHERE r.id = aggregate_chunk.round_id AND r.state = 'aggregating' AND s.status = 'training' FOR SHARE OF r;
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	result := federated.get_version(round.result_version_id);
	total := federated.slice_count(result.parameters * 4);
	IF federated.waits_for_weights(round) IS NOT NULL THEN
		RETURN federated.waits_for_weights(round) IN ('distances', 'products') AND federated.measure_chunk(round, total);
	END IF;
	first := federated.claim_chunk(round, total);
	IF first IS NULL THEN
		RETURN false;
	END IF;

	WITH made AS (
		SELECT * FROM federated.make_slices(round.id, first, least(round.chunk_slices, total - first))
	), stored AS (
		INSERT INTO federated.slices (vector_id, slice_no, sha256, products)
		SELECT result.vector_id, m.slice_no, m.sha256, m.products FROM made m
	)
	INSERT INTO federated.chunks
	SELECT round.id, first, count(*), began, clock_timestamp(), sum(m.compute_seconds), sum(m.write_seconds), pg_backend_pid()
	FROM made m;
	-- It may have been the last one that the worker waits for.
	PERFORM federated.wake_worker() WHERE federated.current_actor() <> 'worker';
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.aggregate_chunk(bigint) IS
	'Measure or make a part of a round''s result that nobody has done or is doing; false when there is none';

-- An aggregator shares the round's row until it commits, which can take longer than step_lock_timeout() allows.
CREATE OR REPLACE FUNCTION federated.await_aggregators(round_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	previous CONSTANT text := federated.limit_wait('5s');
BEGIN
	PERFORM FROM federated.rounds r WHERE r.id = round_id FOR NO KEY UPDATE;
	PERFORM set_config('lock_timeout', previous, true);
END
$$;
COMMENT ON FUNCTION federated.await_aggregators(bigint) IS 'Lock a round that is being aggregated, before a step updates it';

CREATE OR REPLACE FUNCTION federated.forget_lost_chunks(round federated.rounds, vector_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lost CONSTANT integer[] := ARRAY(SELECT DISTINCT l / round.chunk_slices FROM federated.lost_slices(vector_id) l);
BEGIN
	DELETE FROM federated.slices s
	WHERE s.vector_id = forget_lost_chunks.vector_id AND s.slice_no / round.chunk_slices = ANY (lost);
	DELETE FROM federated.chunks c WHERE c.round_id = round.id AND c.first_slice / round.chunk_slices = ANY (lost);
	RETURN cardinality(lost) > 0;
END
$$;
COMMENT ON FUNCTION federated.forget_lost_chunks(federated.rounds, bigint) IS
	'Forget parts of a round''s result that a node has lost, so that they are made again; true if there were any';

-- The same updates would give the same result again. So the next round starts from the same model.
CREATE OR REPLACE FUNCTION federated.close_without_step(session federated.sessions, round federated.rounds, problem text)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	unfit CONSTANT bigint := round.result_version_id;
BEGIN
	-- Of masked updates no second sum may be asked for the same model.
	IF federated.uses_secagg(session.config)
		OR round.base_version_id = federated.baseline_id(session) AND NOT federated.trains_next(session) THEN
		RETURN federated.fail_session(session, federated.message('overflow', problem));
	END IF;
	PERFORM federated.abandon_states(round);
	UPDATE federated.rounds r SET result_version_id = r.base_version_id WHERE r.id = round.id RETURNING * INTO round;
	PERFORM federated.retire_version(unfit, 'abandoned');
	PERFORM federated.log_event(session.id, 'step_failed', jsonb_build_object('sqlstate', '22003',
		'message', format('round %s did not change the model: %s', round.round_no, problem), 'failures', 0));
	RETURN federated.close_round(session, round);
END
$$;
COMMENT ON FUNCTION federated.close_without_step(federated.sessions, federated.rounds, text) IS
	'Close a round whose result leaves the range of its numbers: the model and the states of the optimizer stay as they were';

CREATE OR REPLACE FUNCTION federated.rounds_without_step(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT CASE count(*) WHEN 1 THEN format('round %s', max(r.round_no)) ELSE format('%s rounds (most recently round %s)',
			count(*), max(r.round_no)) END
			|| ' did not change the model, because the result overflowed float32; if this repeats, lower the learning rate'
		FROM federated.rounds r
		WHERE r.session_id = session.id AND r.kind = 'train' AND r.state = 'closed' AND r.result_version_id = r.base_version_id
		HAVING count(*) > 0
	);
END
$$;
COMMENT ON FUNCTION federated.rounds_without_step(federated.sessions) IS
	'That rounds of a session have not changed its model, and why; NULL if all have';

CREATE OR REPLACE FUNCTION federated.aggregate(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	result federated.model_versions := federated.get_version(round.result_version_id);
	total CONSTANT integer := federated.slice_count(result.parameters * 4);
	step text := federated.before_aggregation(session, round);
BEGIN
	IF step IS NOT NULL THEN
		RETURN step;
	END IF;
	PERFORM federated.start_aggregators(round.id, ceil(total / round.chunk_slices::float8)::integer - 1);
	IF federated.waits_for_weights(round) IS NOT NULL THEN
		RETURN federated.weigh_updates(round, total);
	END IF;
	BEGIN
		IF federated.aggregate_chunk(round.id) THEN
			step := 'slices_aggregated';
		END IF;
	EXCEPTION WHEN numeric_value_out_of_range THEN
		PERFORM federated.await_aggregators(round.id);
		RETURN federated.close_without_step(session, round, SQLERRM);
	END;
	IF federated.vector_complete(result.vector_id) THEN
		-- What nodes have made is published by the next step, when their transactions are over.
		IF federated.spread_table(result.vector_id) IS NOT NULL AND (step IS NOT NULL OR federated.forget_lost_chunks(round, result.vector_id)) THEN
			RETURN coalesce(step, 'slices_lost');
		END IF;
		PERFORM federated.await_aggregators(round.id);
		IF federated.model_unchanged(session, federated.vector_digest(result.vector_id)) THEN
			RETURN federated.fail_session(session, federated.message('model_unchanged', 'the model did not change'));
		END IF;
		RETURN federated.close_round(session, round);
	END IF;
	RETURN step; -- NULL: others are at the rest, and wake the worker
END
$$;
COMMENT ON FUNCTION federated.aggregate(federated.sessions, federated.rounds) IS
	'Make the next part of a round''s result, after it was charged where it is private; after the last, close the round';

CREATE OR REPLACE FUNCTION federated.round_timings(round federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT jsonb_build_object(
			'waiting', round(extract(epoch FROM sent.first - round.opened_at), 6),
			'collecting', round(extract(epoch FROM round.frozen_at - sent.first), 6),
			'closing', round(extract(epoch FROM clock_timestamp() - round.frozen_at), 6),
			'aggregating', made.compute, 'writing', made.write, 'processes', made.processes)
		FROM (SELECT coalesce(min(u.began_at), round.frozen_at) AS first FROM federated.updates u WHERE u.round_id = round.id) sent,
			 (SELECT round(sum(c.compute_seconds)::numeric, 6) AS compute, round(sum(c.write_seconds)::numeric, 6) AS write,
					 count(DISTINCT c.pid) AS processes FROM federated.chunks c WHERE c.round_id = round.id) made
	);
END
$$;
COMMENT ON FUNCTION federated.round_timings(federated.rounds) IS
	'Seconds of each phase of a round that is being closed; aggregating and writing are sums over all processes';
