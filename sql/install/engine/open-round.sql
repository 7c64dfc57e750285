-- State machine: opening rounds.
--
-- Each function takes one step of a session whose row the caller has locked,
-- and says which.

CREATE OR REPLACE FUNCTION federated.start_training(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem text;
BEGIN
	PERFORM federated.uninvite_absent(session);
	UPDATE federated.sessions s SET status = 'training', started_at = statement_timestamp(), config = federated.settled_config(session)
	WHERE s.id = session.id AND s.status = 'recruiting'
	RETURNING * INTO session;
	problem := federated.before_training(session);
	IF problem IS NOT NULL THEN
		RETURN federated.fail_session(session, federated.message('privacy_refused', problem));
	END IF;
	PERFORM federated.log_event(session.id, 'session_started',
		jsonb_build_object('participants', cardinality(federated.present_islands(session))));
	RETURN federated.open_round(session);
END
$$;
COMMENT ON FUNCTION federated.start_training(federated.sessions) IS 'End recruiting and open the first round';

-- Whoever is silent when a round opens is out of it. An intermittent Island drops out only if it was training.
CREATE OR REPLACE FUNCTION federated.drop_silent(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	intermittent CONSTANT boolean := federated.is_intermittent(session.config);
	silent bigint[] := CASE WHEN intermittent THEN federated.task_holders(session.id) ELSE ARRAY(
		SELECT p.island_id FROM federated.participants p WHERE p.session_id = session.id AND p.status <> 'dropped') END;
	silent_id bigint;
BEGIN
	silent := federated.ids_except(silent,
		federated.online_islands(session.workload_id, silent, federated.heartbeat_timeout(session), NULL));
	FOR silent_id IN SELECT i.id FROM federated.islands i WHERE i.id = ANY (silent) ORDER BY i.host_id COLLATE "C"
	LOOP
		CONTINUE WHEN federated.is_alive(session, silent_id)
			OR intermittent AND (federated.pending_task(session.id, silent_id)).fetched_at IS NULL;
		PERFORM federated.mark_dropped(session.id, silent_id, federated.absence_reason(session, silent_id));
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.drop_silent(federated.sessions) IS 'Mark participants that are not there as dropped';

CREATE OR REPLACE FUNCTION federated.absence_reason(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(federated.outdated_consent(session.workload_id, island_id),
					federated.why_out(session.workload_id, island_id),
					format('sent no heartbeat for more than %s s', session.config ->> 'heartbeat_timeout'))
$$;
COMMENT ON FUNCTION federated.absence_reason(federated.sessions, bigint) IS 'Why an Island that is not alive is not';

-- Otherwise the drop-outs of many rounds would add up to more than half, although all are online.
CREATE OR REPLACE FUNCTION federated.readmit_participants(session federated.sessions, present bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	returned bigint[] := ARRAY(SELECT p.island_id FROM federated.participants p
							   WHERE p.session_id = session.id AND p.left_at IS NULL AND p.status = 'dropped');
	returned_id bigint;
BEGIN
	returned := federated.ids_except(returned, federated.ids_except(returned, present));
	IF returned <> '{}' THEN
		FOREACH returned_id IN ARRAY returned LOOP
			UPDATE federated.participants p SET status = 'invited', reason = NULL
			WHERE p.session_id = session.id AND p.island_id = returned_id AND p.status = 'dropped';
		END LOOP;
		PERFORM federated.log_events(session.id, 'participant_returned', ARRAY(
			SELECT jsonb_build_object('host_id', i.host_id) FROM federated.islands i WHERE i.id = ANY (returned)
			ORDER BY i.host_id COLLATE "C"));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.readmit_participants(federated.sessions, bigint[]) IS
	'Take back the participants that dropped out earlier and are present again';

CREATE OR REPLACE FUNCTION federated.trains_next(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN (session.current_round < session.total_rounds OR session.upper_session IS NOT NULL) AND session.stop_reason IS NULL; END $$;
COMMENT ON FUNCTION federated.trains_next(federated.sessions) IS
	'Whether the next round trains; else it only evaluates the last version';

CREATE OR REPLACE FUNCTION federated.insert_round(session federated.sessions, present bigint) RETURNS federated.rounds
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round federated.rounds;
	trains boolean := federated.trains_next(session);
BEGIN
	INSERT INTO federated.rounds (session_id, round_no, kind, base_version_id, deadline, unlogged, sampling_rate)
	VALUES (session.id, CASE WHEN trains THEN session.current_round + 1 ELSE session.current_round END,
			CASE WHEN trains THEN 'train' ELSE 'evaluate' END, session.current_version_id,
			statement_timestamp() + federated.round_timeout(session),
			trains AND federated.setting('update_durability') = 'unlogged' AND NOT federated.uses_secagg(session.config)
				AND NOT federated.is_buffered(session.config),
			CASE WHEN trains THEN federated.drawn_rate(session.config, present) ELSE 1 END)
	RETURNING * INTO round;
	-- Updates that may outlast their round have tables of their own, and tiny ones need none.
	IF trains AND NOT federated.is_buffered(session.config)
		AND (round.unlogged OR NOT (SELECT federated.is_small(v.parameters * 4, v.vector_id)
									FROM federated.model_versions v WHERE v.id = round.base_version_id)) THEN
		UPDATE federated.rounds r SET relation = 'round_' || r.id WHERE r.id = round.id RETURNING * INTO round;
		PERFORM federated.create_page_table(round.relation, round.unlogged);
		PERFORM federated.mark_page_table(round.relation) WHERE round.unlogged;
	END IF;
	UPDATE federated.sessions s SET current_round = round.round_no, outage_time = '0' WHERE s.id = session.id;
	RETURN round;
END
$$;
COMMENT ON FUNCTION federated.insert_round(federated.sessions, bigint) IS
	'The next round of a session, of so many participants that are there: it trains, or, after the last one, only evaluates';

CREATE OR REPLACE FUNCTION federated.open_round(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	intermittent CONSTANT boolean := federated.is_intermittent(session.config);
	round federated.rounds;
	island_id bigint;
	too_few jsonb;
	present bigint[];
	wanted bigint[];
BEGIN
	IF NOT federated.has_base(session) THEN
		RETURN 'base_awaited';
	ELSIF federated.restart_deadline(session, NULL) IS NOT NULL THEN
		RETURN 'islands_awaited';
	END IF;
	IF (session.config -> 'allow_join')::boolean AND session.current_round > 0 THEN
		PERFORM federated.invite_islands(session);
	END IF;
	PERFORM federated.drop_silent(session);
	-- One sample for all: what the round can cost, and who has a task in it.
	present := federated.present_islands(session, federated.drawing_window(session));
	wanted := ARRAY(SELECT federated.choose_participants(session, session.current_round + 1, present));
	too_few := federated.too_few_left(session.id);
	IF too_few IS NOT NULL OR NOT intermittent AND cardinality(present) = 0 THEN
		-- Trained is trained: without Islands the last version is not evaluated.
		IF NOT federated.trains_next(session) THEN
			RETURN federated.complete_session(session);
		END IF;
		too_few := coalesce(too_few, federated.message('nobody_connected', 'no participant is connected'));
		PERFORM federated.finish_session(session.id, 'failed', ARRAY[too_few]);
		RETURN 'session_failed';
	END IF;

	IF federated.trains_next(session) THEN
		session := federated.before_round(session, greatest(cardinality(wanted), CASE WHEN intermittent THEN (session.config -> 'min_updates')::integer END),
										  cardinality(present));
		IF session.finished_at IS NOT NULL THEN
			RETURN 'session_failed';
		END IF;
	END IF;
	-- Without metrics there is nothing to evaluate for.
	IF NOT federated.trains_next(session) AND session.config ->> 'secagg_metrics' = 'none' THEN
		RETURN federated.complete_session(session);
	END IF;
	round := federated.insert_round(session, cardinality(present));
	PERFORM federated.carry_tasks(session, round) WHERE federated.is_buffered(session.config);
	IF round.kind = 'evaluate' THEN
		wanted := CASE WHEN federated.validates(session) THEN present ELSE ARRAY(SELECT * FROM federated.sample_participants(session, round.round_no)) END;
	ELSIF session.config ? 'max_concurrency' THEN
		wanted := federated.within_concurrency(session, round, present);
	END IF;
	-- Who is not chosen waits.
	UPDATE federated.participants p SET status = 'invited', reason = NULL
	WHERE p.session_id = session.id AND p.left_at IS NULL
	  AND (p.status = 'gradient_sent' OR p.status = 'training' AND (intermittent OR session.config ? 'max_concurrency')
		   AND (federated.pending_task(session.id, p.island_id)).round_id IS NULL);
	FOREACH island_id IN ARRAY wanted
	LOOP
		PERFORM federated.assign_task(round, island_id);
	END LOOP;
	PERFORM federated.readmit_participants(session, present);
	PERFORM federated.at_opening(session, round);

	PERFORM federated.log_opened(session, round);
	PERFORM federated.announce_task(session.id);
	RETURN 'round_opened';
END
$$;
COMMENT ON FUNCTION federated.open_round(federated.sessions) IS
	'Open the next round, or fail when more than half of the participants are gone';
