-- Buffered rounds: Islands never wait for each other (FedBuff, Nguyen et al. 2022).
--
-- With config key "buffer_size" a round closes as soon as it has so many updates. Whoever is still training goes on: its
-- task moves to the next round, and its update counts there, less the older the model is that it began with. An Island
-- knows its task by the round in which it was given, whichever round the task has come to.

CREATE OR REPLACE FUNCTION federated.resolve_buffer(config jsonb, resolved jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	islands CONSTANT integer := (resolved -> 'min_participants')::integer;
	size integer := (resolved -> 'buffer_size')::integer;
BEGIN
	IF NOT federated.is_buffered(resolved) THEN
		RETURN resolved;
	ELSIF NOT config ? 'buffer_size' THEN
		size := greatest(least(size, (islands + 1) / 2), federated.least_updates(resolved));
	ELSIF size < federated.least_updates(resolved) THEN
		PERFORM federated.refuse_config('buffer_size', config -> 'buffer_size',
			format('at least %s, the minimum for aggregation %s with these settings',
				   federated.least_updates(resolved), resolved ->> 'aggregation'));
	ELSIF size > islands AND config ? 'min_participants' THEN
		PERFORM federated.refuse_config('buffer_size', config -> 'buffer_size',
			format('at most min_participants (%s), because each Island counts only once per round', islands));
	END IF;
	RETURN resolved || jsonb_build_object('buffer_size', size, 'min_updates', size, 'grace', 0, 'min_participants', greatest(islands, size))
		-- No more than these are in the noised sum.
		|| CASE WHEN resolved ? 'dp_sigma' AND NOT resolved ? 'dp_divisor' AND coalesce(resolved ->> 'dp_mode', 'central') = 'central'
			THEN jsonb_build_object('dp_divisor', size) ELSE '{}' END;
END
$$;
COMMENT ON FUNCTION federated.resolve_buffer(jsonb, jsonb) IS 'A config whose rounds close with buffer_size updates, if it has that';

CREATE OR REPLACE FUNCTION federated.current_round(round_id bigint, island_id bigint) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	moved_to bigint;
BEGIN
	SELECT t.round_id INTO moved_to FROM federated.tasks t
	WHERE t.given_round_id = current_round.round_id AND t.island_id = current_round.island_id;
	RETURN coalesce(moved_to, round_id);
END
$$;
COMMENT ON FUNCTION federated.current_round(bigint, bigint) IS
	'The round that an Island''s task has come to, by the round in which it was given';

CREATE OR REPLACE FUNCTION federated.share_current_round(round_id bigint, island_id bigint) RETURNS federated.rounds
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round federated.rounds := federated.share_round(federated.current_round(round_id, island_id));
BEGIN
	-- The task may have gone on to the next round while this call waited for the lock.
	WHILE round.id <> federated.current_round(round_id, island_id)
	LOOP
		round := federated.share_round(federated.current_round(round_id, island_id));
	END LOOP;
	RETURN round;
END
$$;
COMMENT ON FUNCTION federated.share_current_round(bigint, bigint) IS
	'The round that an Island''s task has come to, locked against its freeze';

CREATE OR REPLACE FUNCTION federated.given_round(update_id bigint) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT coalesce(t.given_round_id, u.round_id)
		FROM federated.updates u LEFT JOIN federated.tasks t ON t.round_id = u.round_id AND t.island_id = u.island_id
		WHERE u.id = update_id
	);
END
$$;
COMMENT ON FUNCTION federated.given_round(bigint) IS 'The round in which the task of an update was given';

CREATE OR REPLACE FUNCTION federated.staleness(round_id bigint, island_id bigint) RETURNS integer
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((SELECT r.round_no - g.round_no
					 FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id JOIN federated.rounds g ON g.id = t.given_round_id
					 WHERE t.round_id = staleness.round_id AND t.island_id = staleness.island_id), 0);
END
$$;
COMMENT ON FUNCTION federated.staleness(bigint, bigint) IS
	'How many versions were made while an Island trained for its update in a round';

-- A task that nobody has fetched begins anew with the newest model, like one that is too old.
CREATE OR REPLACE FUNCTION federated.carry_tasks(session federated.sessions, round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	task record;
BEGIN
	FOR task IN
		SELECT t.round_id, t.island_id, coalesce(t.given_round_id, t.round_id) AS given,
			   t.fetched_at IS NOT NULL AND p.status <> 'dropped' AND round.kind = 'train'
			   AND coalesce(round.round_no - g.round_no <= (session.config -> 'max_staleness')::integer, true) AS goes_on
		FROM federated.rounds r
		JOIN federated.tasks t ON t.round_id = r.id AND t.state = 'assigned'
		JOIN federated.rounds g ON g.id = coalesce(t.given_round_id, t.round_id)
		JOIN federated.participants p ON p.session_id = r.session_id AND p.island_id = t.island_id
		WHERE r.session_id = session.id AND r.id <> round.id AND r.kind = 'train'
	LOOP
		IF task.goes_on THEN
			UPDATE federated.tasks t SET round_id = round.id, given_round_id = task.given
			WHERE t.round_id = task.round_id AND t.island_id = task.island_id;
			UPDATE federated.updates u SET round_id = round.id
			WHERE u.round_id = task.round_id AND u.island_id = task.island_id AND u.state = 'uploading';
		ELSE
			UPDATE federated.tasks t SET state = 'dropped', reason = 'a newer model is available', finished_at = statement_timestamp()
			WHERE t.round_id = task.round_id AND t.island_id = task.island_id;
			PERFORM federated.retire_vectors(ARRAY(
				SELECT u.vector_id FROM federated.updates u
				WHERE u.round_id = task.round_id AND u.island_id = task.island_id AND u.state = 'uploading'));
		END IF;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.carry_tasks(federated.sessions, federated.rounds) IS
	'Whoever still trains for an earlier round goes on for this one, with what it has sent so far, unless its model is too old by now';
