-- Sampling: which participants are in a round.

CREATE OR REPLACE FUNCTION federated.trusted_is_ready(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT session.config ? 'trusted_island' THEN
		RETURN true;
	END IF;
	RETURN ARRAY(SELECT i.id FROM federated.islands i WHERE i.host_id = session.config ->> 'trusted_island')
		&& federated.ready_participants(session);
END
$$;
COMMENT ON FUNCTION federated.trusted_is_ready(federated.sessions) IS
	'Whether the Island by which the others are judged is there, where a session names one: no round ends without it';

CREATE OR REPLACE FUNCTION federated.first_ranked(session federated.sessions, round_no integer, among bigint[],
												  wanted bigint) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	prefix CONSTANT text := format('%s/%s/', session.seed, round_no);
BEGIN
	-- A host_id has only ASCII and no backslash, so the cast gives its UTF-8.
	RETURN ARRAY(SELECT i.id FROM federated.islands i WHERE i.id = ANY (among)
				 ORDER BY sha256((prefix || i.host_id)::bytea) LIMIT wanted);
END
$$;
COMMENT ON FUNCTION federated.first_ranked(federated.sessions, integer, bigint[], bigint) IS
	'Return the first of some Islands in an order that depends only on the session''s seed, the round and their'
	' names';

-- Seeded: the same session, seed, round and participants choose the same Islands.
CREATE OR REPLACE FUNCTION federated.sample_participants(session federated.sessions, round_no integer)
RETURNS SETOF bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	present CONSTANT bigint[] := federated.present_islands(session, federated.drawing_window(session));
BEGIN
	RETURN QUERY SELECT unnest(federated.first_ranked(session, round_no, present,
													  federated.sample_size(session.config, cardinality(present))));
END
$$;
COMMENT ON FUNCTION federated.sample_participants(federated.sessions, integer) IS
	'Islands of a round: a seeded sample of the participants that are there';

-- Where the sample is secret, or masked its updates together, it stays as it was drawn.
CREATE OR REPLACE FUNCTION federated.substitutes(session federated.sessions, round federated.rounds) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	asked bigint;
	lacking bigint;
BEGIN
	SELECT count(*), (session.config -> 'min_updates')::bigint - count(*) FILTER (WHERE t.state IN ('assigned', 'done'))
	INTO asked, lacking FROM federated.tasks t WHERE t.round_id = round.id;
	-- Those who are lost may come back with their updates, and are paid, too.
	IF lacking <= 0 OR NOT federated.can_pay_round(session, asked + lacking)
		OR federated.is_buffered(session.config) AND NOT session.config ? 'max_concurrency'
		OR federated.draws_islands(session.config) OR federated.masks_round(session, round.kind) THEN
		RETURN;
	END IF;
	RETURN QUERY
	SELECT p FROM unnest(federated.present_islands(session)) p JOIN federated.islands i ON i.id = p
	WHERE NOT EXISTS (SELECT FROM federated.tasks t WHERE t.round_id = round.id AND t.island_id = p)
	ORDER BY i.host_id COLLATE "C" LIMIT lacking;
END
$$;
COMMENT ON FUNCTION federated.substitutes(federated.sessions, federated.rounds) IS
	'Participants who were not in the sample of a round, for those of it whose updates will not come';

-- Who is in a round of training, where privacy gains from nobody knowing it:
-- drawn anew each time from the operating system's random source, by nothing
-- that is stored or could be worked out again.

CREATE OR REPLACE FUNCTION federated.random_number() RETURNS numeric
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ('x' || encode(bytes, 'hex'))::bit(32)::bigint::numeric * 4294967296 + ('x' || encode(substr(bytes, 5), 'hex'))::bit(32)::bigint
	FROM federated.random_bytes(8) bytes
$$;
COMMENT ON FUNCTION federated.random_number() IS 'A fresh 64-bit number from the operating system''s random source';

CREATE OR REPLACE FUNCTION federated.draw_each(present bigint[], rate numeric) RETURNS SETOF bigint
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	-- Exact: a whole number below 2^64 against the rate times 2^64, in decimal.
	SELECT p FROM unnest(present) p WHERE federated.random_number() < rate * 18446744073709551616
$$;
COMMENT ON FUNCTION federated.draw_each(bigint[], numeric) IS
	'Poisson sampling: each participant independently, with probability rate; perhaps nobody';

CREATE OR REPLACE FUNCTION federated.draw_some(present bigint[], wanted bigint) RETURNS SETOF bigint
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT d.island_id FROM (SELECT p AS island_id, federated.random_bytes(16) AS lot FROM unnest(present) p OFFSET 0) d
	ORDER BY d.lot LIMIT wanted
$$;
COMMENT ON FUNCTION federated.draw_some(bigint[], bigint) IS
	'Sampling without replacement: so many of the participants, each set of them as likely';

CREATE OR REPLACE FUNCTION federated.choose_participants(session federated.sessions, round_no integer, present bigint[])
RETURNS SETOF bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- An evaluation alone makes no model, so nothing is gained by drawing for it.
	sampling CONSTANT text := CASE WHEN federated.trains_next(session) THEN session.config ->> 'dp_sampling' END;
BEGIN
	IF sampling = 'poisson' THEN
		RETURN QUERY SELECT federated.draw_each(present, (session.config -> 'participation_fraction')::numeric);
	ELSIF sampling = 'fixed' THEN
		RETURN QUERY SELECT federated.draw_some(present, federated.sample_size(session.config, cardinality(present)));
	ELSE
		-- Within the query, the planner would draw the sample once more for its estimate.
		present := federated.first_ranked(session, round_no, present,
										  federated.sample_size(session.config, cardinality(present)));
		RETURN QUERY SELECT unnest(present);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.choose_participants(federated.sessions, integer, bigint[]) IS
	'Islands of the next round, by the sampling of the session''s config; asked again, others may be drawn';

CREATE OR REPLACE FUNCTION federated.within_concurrency(session federated.sessions, round federated.rounds,
														present bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	training CONSTANT bigint[] := federated.task_holders(session.id);
	places CONSTANT bigint := (session.config -> 'max_concurrency')::bigint - cardinality(training);
BEGIN
	RETURN federated.first_ranked(session, round.round_no, federated.ids_except(present, training), greatest(places, 0));
END
$$;
COMMENT ON FUNCTION federated.within_concurrency(federated.sessions, federated.rounds, bigint[]) IS
	'Sample idle Islands for the places of max_concurrency that the tasks of earlier rounds leave free';
