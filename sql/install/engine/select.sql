-- State machine: what each update counts.
--
-- The mean weighs updates by their samples. Other rules look at all of them together first: a pass over the updates,
-- in the chunks in which the result is made later, measures each two; then the rule decides once. After a crash it
-- decides the same.

CREATE OR REPLACE FUNCTION federated.choose_weights(round_id bigint, OUT "position" integer, OUT weight float8)
RETURNS SETOF record
LANGUAGE c VOLATILE STRICT
AS 'MODULE_PATHNAME', 'federated_choose_weights';
COMMENT ON FUNCTION federated.choose_weights(bigint) IS
	'What each update of a round counts by the rule of its session, from what was measured of all of them';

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
