-- Deadlines: none counts time before the return that the coordinator gave a paced device, nor a site's wait for its
-- batch job (batch-jobs.sql).
--
-- Deadlines are set without regard to pacing. When one is reached, next_step() asks moved_deadline() before anything
-- else, so the rule holds for every kind of round and for the stages of secure aggregation.

CREATE OR REPLACE FUNCTION federated.awaited_return(session federated.sessions, round federated.rounds)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
BEGIN
	RETURN (
		SELECT max(h.due_at) FROM (SELECT * FROM federated.tasks a WHERE a.round_id = round.id OFFSET 0) t,
			LATERAL (SELECT b.due_at FROM federated.heartbeats b WHERE b.island_id = t.island_id OFFSET 0) h
		-- A round with secure aggregation still needs its senders after the freeze.
		WHERE t.state = CASE round.state WHEN 'open' THEN 'assigned' ELSE 'done' END
		  -- No wait is longer. An Island that keeps polling for another workload must not hold the round forever.
		  AND h.due_at <= greatest(t.assigned_at, session.silence_from) + interval '1 hour 1 minute');
END
$$;
COMMENT ON FUNCTION federated.awaited_return(federated.sessions, federated.rounds) IS
	'Return the latest time to return that was given to an Island for which a round waits, or NULL';

CREATE OR REPLACE FUNCTION federated.next_evaluator_return(session federated.sessions, round federated.rounds)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	since CONSTANT timestamptz := statement_timestamp() - federated.round_timeout(session);
	idle bigint[];
BEGIN
	-- A training round waits for the devices that it lacks without a deadline.
	IF round.kind <> 'evaluate' OR federated.lacking_islands(session, round) = 0 THEN
		RETURN NULL;
	END IF;
	idle := federated.ids_except(federated.present_islands(session), ARRAY(
		SELECT t.island_id FROM federated.tasks t WHERE t.round_id = round.id AND t.state <> 'dropped'));
	RETURN (SELECT min(h.due_at) FROM federated.heartbeats h WHERE h.island_id = ANY (idle) AND h.due_at > since);
END
$$;
COMMENT ON FUNCTION federated.next_evaluator_return(federated.sessions, federated.rounds) IS
	'Return when the next paced participant is due that could fill an evaluation which lacks Islands, or NULL';

CREATE OR REPLACE FUNCTION federated.moved_deadline(session federated.sessions, round federated.rounds)
RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	stage federated.secagg_attempts;
	moved timestamptz;
BEGIN
	IF federated.uses_secagg(session.config) THEN
		stage := federated.live_attempt(round.id);
	END IF;
	IF coalesce(stage.deadline, CASE round.state WHEN 'open' THEN round.deadline END) <= statement_timestamp() THEN
		moved := greatest(federated.awaited_return(session, round), federated.next_evaluator_return(session, round),
						  -- A login node sends keys and shares without a job.
						  CASE WHEN stage.deadline IS NULL THEN federated.awaited_job(session, round) END)
			+ coalesce(federated.stage_timeout(session, stage.state), federated.round_timeout(session));
	END IF;
	RETURN CASE WHEN moved > statement_timestamp() THEN moved END;
END
$$;
COMMENT ON FUNCTION federated.moved_deadline(federated.sessions, federated.rounds) IS
	'Return a new deadline if that of a round or its stage has passed before a paced device or a batch job had its'
	' full time, or NULL';

CREATE OR REPLACE FUNCTION federated.move_deadline(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	moved CONSTANT timestamptz := federated.moved_deadline(session, round);
BEGIN
	UPDATE federated.secagg_attempts a SET deadline = greatest(a.deadline, moved)
	WHERE a.id = (federated.live_attempt(round.id)).id AND a.deadline IS NOT NULL;
	IF NOT FOUND THEN
		UPDATE federated.rounds r SET deadline = greatest(r.deadline, moved) WHERE r.id = round.id AND r.state = 'open';
	END IF;
	RETURN 'deadline_moved';
END
$$;
COMMENT ON FUNCTION federated.move_deadline(federated.sessions, federated.rounds) IS
	'Give paced devices and batch jobs their full time. Unlike an extension, this is not counted';
