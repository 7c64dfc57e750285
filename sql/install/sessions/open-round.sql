-- State machine: recruiting and opening rounds.
--
-- Each function takes one step of a session whose row the caller has locked,
-- and says which.

CREATE OR REPLACE FUNCTION federated.places_left(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.status = 'recruiting' THEN
		RETURN greatest(0, federated.most_participants(session.config) - (SELECT count(*) FROM federated.ready_participants(session))
						   - (NOT federated.trusted_is_ready(session))::integer);
	END IF;
	RETURN (
		SELECT greatest(0, federated.most_participants(session.config) - count(*))
		FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL
	);
END
$$;
COMMENT ON FUNCTION federated.places_left(federated.sessions) IS
	'How many more Islands a session may invite; one that has left permanently frees its place, and so does an unreachable one during recruiting';

CREATE OR REPLACE FUNCTION federated.is_wanted(config jsonb, host_id text) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT config ? 'islands' OR config -> 'islands' ? host_id THEN
		RETURN true;
	END IF;
	RETURN EXISTS (SELECT FROM federated.islands i WHERE i.host_id = is_wanted.host_id AND config -> 'islands' ? i.group_name);
END
$$;
COMMENT ON FUNCTION federated.is_wanted(jsonb, text) IS 'Whether a config lists an Island or its group, or has no list';

CREATE OR REPLACE FUNCTION federated.lists_group(config jsonb) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN EXISTS (SELECT FROM jsonb_array_elements_text(config -> 'islands') listed JOIN federated.islands i ON i.host_id = listed
				   WHERE i.max_islands IS NOT NULL);
END
$$;
COMMENT ON FUNCTION federated.lists_group(jsonb) IS 'Whether config key "islands" names a group, which stands for any number of Islands';

CREATE OR REPLACE FUNCTION federated.accepts_island(session federated.sessions, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.is_wanted(session.config, (SELECT i.host_id FROM federated.islands i WHERE i.id = accepts_island.island_id))
		AND federated.outdated_fed(session, island_id) IS NULL AND federated.missing_consent(session, island_id) IS NULL
		AND federated.unfit_device(session, island_id) IS NULL
		AND (session.config ->> 'secagg_mode' IS DISTINCT FROM 'active'
			 OR EXISTS (SELECT FROM federated.island_identities i WHERE i.island_id = accepts_island.island_id));
END
$$;
COMMENT ON FUNCTION federated.accepts_island(federated.sessions, bigint) IS
	'Whether a session takes an eligible Island: only those that its config lists and whose fed is new enough, and in mode active of secure aggregation only one with an identity';

-- It has had no task, so it is no drop-out. When it is back it is invited again.
CREATE OR REPLACE FUNCTION federated.uninvite_absent(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island record;
BEGIN
	FOR island IN
		DELETE FROM federated.participants p USING federated.islands i
		WHERE p.session_id = session.id AND p.left_at IS NULL AND i.id = p.island_id
		  AND p.island_id NOT IN (SELECT federated.ready_participants(session))
		RETURNING i.id, i.host_id
	LOOP
		PERFORM federated.log_event(session.id, 'participant_uninvited', jsonb_build_object('host_id', island.host_id, 'reason',
			CASE WHEN federated.is_alive(session, island.id) THEN 'no longer accepts the workload'
				 ELSE federated.absence_reason(session, island.id) END));
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.uninvite_absent(federated.sessions) IS
	'Forget those who were invited to a session that still recruits, and with whom it cannot start';

CREATE OR REPLACE FUNCTION federated.invite_islands(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island record;
	step text := CASE WHEN federated.judge_islands(session.workload_id) > 0 THEN 'islands_judged' END;
	next record;
BEGIN
	PERFORM federated.uninvite_absent(session) WHERE session.status = 'recruiting';
	FOR island IN SELECT * FROM federated.invitable_islands(session)
	LOOP
		INSERT INTO federated.participants (session_id, island_id, total_samples)
		VALUES (session.id, island.island_id,
				CASE WHEN coalesce(session.config ->> 'secagg_weights', 'declared') = 'declared' THEN island.num_samples END);
		PERFORM federated.log_event(session.id, 'participant_invited', jsonb_build_object('host_id', island.host_id));
		step := 'islands_invited';
	END LOOP;
	IF step IS NOT NULL OR session.status <> 'recruiting' THEN
		RETURN step;
	END IF;
	-- An Island's open call holds what is to be judged. The others do not wait for it.
	SELECT * INTO next FROM federated.next_while_recruiting(session, true);
	IF next.due_at <= statement_timestamp() AND next.step = 'start_training' THEN
		RETURN federated.start_training(session);
	ELSIF next.due_at <= statement_timestamp() AND next.step = 'fail_recruiting' THEN
		RETURN federated.fail_session(session, federated.message('recruit_timeout', next.reason));
	END IF;
	UPDATE federated.sessions s SET retry_after = statement_timestamp() + interval '1 second' WHERE s.id = session.id;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.invite_islands(federated.sessions) IS 'Take in every eligible Island that there is room for';

CREATE OR REPLACE FUNCTION federated.is_alive(session federated.sessions, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.last_sign(session, island_id) >= statement_timestamp() - federated.heartbeat_timeout(session)
	   AND federated.why_out(island_id) IS NULL;
END
$$;
COMMENT ON FUNCTION federated.is_alive(federated.sessions, bigint) IS
	'Whether an Island was heard from within the session''s heartbeat_timeout, has not stopped and is not suspended';

CREATE OR REPLACE FUNCTION federated.start_training(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem text;
BEGIN
	PERFORM federated.uninvite_absent(session);
	UPDATE federated.sessions s SET status = 'training', started_at = statement_timestamp(), config = federated.settle_secagg_mode(session)
	WHERE s.id = session.id AND s.status = 'recruiting'
	RETURNING * INTO session;
	problem := federated.before_training(session);
	IF problem IS NOT NULL THEN
		RETURN federated.fail_session(session, federated.message('privacy_refused', problem));
	END IF;
	PERFORM federated.log_event(session.id, 'session_started',
		jsonb_build_object('participants', (SELECT count(*) FROM federated.present_participants(session))));
	RETURN federated.open_round(session);
END
$$;
COMMENT ON FUNCTION federated.start_training(federated.sessions) IS 'End recruiting and open the first round';

-- Whoever is silent when a round opens is out of it. An intermittent Island drops out only if it was training.
CREATE OR REPLACE FUNCTION federated.drop_silent(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island_id bigint;
BEGIN
	FOR island_id IN
		SELECT p.island_id FROM federated.participants p JOIN federated.islands i ON i.id = p.island_id
		WHERE p.session_id = session.id AND p.status <> 'dropped' AND NOT federated.is_alive(session, p.island_id)
		  AND (NOT federated.is_intermittent(session.config) OR (federated.pending_task(session.id, p.island_id)).fetched_at IS NOT NULL)
		ORDER BY i.host_id COLLATE "C"
	LOOP
		PERFORM federated.mark_dropped(session.id, island_id, federated.absence_reason(session, island_id));
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.drop_silent(federated.sessions) IS 'Mark participants that are not there as dropped';

CREATE OR REPLACE FUNCTION federated.absence_reason(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(federated.why_out(island_id), format('sent no heartbeat for more than %s s',
														 session.config ->> 'heartbeat_timeout'))
$$;
COMMENT ON FUNCTION federated.absence_reason(federated.sessions, bigint) IS 'Why an Island that is not alive is not';

CREATE OR REPLACE FUNCTION federated.assign_task(round federated.rounds, island_id bigint) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	was text;
BEGIN
	INSERT INTO federated.tasks AS t (round_id, island_id) VALUES (round.id, island_id)
	ON CONFLICT ON CONSTRAINT tasks_pkey DO UPDATE
		SET state = 'assigned', reason = NULL, finished_at = NULL
		WHERE t.state IN ('dropped', 'declined');
	SELECT p.status INTO was FROM federated.participants p
	WHERE p.session_id = round.session_id AND p.island_id = assign_task.island_id;
	UPDATE federated.participants p
	SET status = CASE WHEN was = 'invited' THEN 'invited' ELSE 'training' END, reason = NULL
	WHERE p.session_id = round.session_id AND p.island_id = assign_task.island_id;
	IF was = 'dropped' THEN
		PERFORM federated.log_event(round.session_id, 'participant_returned',
			jsonb_build_object('host_id', (SELECT i.host_id FROM federated.islands i WHERE i.id = island_id)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.assign_task(federated.rounds, bigint) IS
	'Give a participant its task in a round; one that had dropped out is back with it';

-- Otherwise drop-outs of many rounds would add up to more than half, with everybody there.
CREATE OR REPLACE FUNCTION federated.readmit_participants(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	island record;
BEGIN
	FOR island IN
		SELECT p.island_id, i.host_id FROM federated.participants p JOIN federated.islands i ON i.id = p.island_id
		WHERE p.session_id = session.id AND p.left_at IS NULL AND p.status = 'dropped'
		  AND federated.is_alive(session, p.island_id)
		ORDER BY i.host_id COLLATE "C"
	LOOP
		UPDATE federated.participants p SET status = 'invited', reason = NULL
		WHERE p.session_id = session.id AND p.island_id = island.island_id AND p.status = 'dropped';
		PERFORM federated.log_event(session.id, 'participant_returned', jsonb_build_object('host_id', island.host_id));
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.readmit_participants(federated.sessions) IS
	'Who dropped out earlier and is there again, but was not chosen, waits for the next round';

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
	present := ARRAY(SELECT federated.present_participants(session));
	wanted := ARRAY(SELECT federated.choose_participants(session, session.current_round + 1, present));
	IF NOT intermittent AND (cardinality(present) = 0 OR federated.is_deserted(session)) THEN
		-- Trained is trained: without Islands the last version is not evaluated.
		IF NOT federated.trains_next(session) THEN
			RETURN federated.complete_session(session);
		END IF;
		too_few := coalesce(federated.too_few_left(session.id),
							federated.message('nobody_connected', 'no participant is connected'));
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
	END IF;
	-- Who is not chosen waits.
	UPDATE federated.participants p SET status = 'invited', reason = NULL
	WHERE p.session_id = session.id AND p.left_at IS NULL
	  AND (p.status = 'gradient_sent' OR intermittent AND p.status = 'training' AND (federated.pending_task(session.id, p.island_id)).round_id IS NULL);
	FOREACH island_id IN ARRAY wanted
	LOOP
		PERFORM federated.assign_task(round, island_id);
	END LOOP;
	PERFORM federated.readmit_participants(session);
	PERFORM federated.at_opening(session, round);

	PERFORM federated.log_opened(session, round);
	PERFORM federated.announce_task(session.id);
	RETURN 'round_opened';
END
$$;
COMMENT ON FUNCTION federated.open_round(federated.sessions) IS
	'Open the next round, or fail when more than half of the participants are gone';

CREATE OR REPLACE FUNCTION federated.log_opened(session federated.sessions, round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	chosen CONSTANT text[] := ARRAY(
		SELECT i.host_id FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
		WHERE t.round_id = round.id ORDER BY i.host_id COLLATE "C");
	secret CONSTANT boolean := federated.draws_islands(session.config);
BEGIN
	PERFORM federated.log_event(session.id, 'round_opened',
		jsonb_build_object('round', round.round_no, 'kind', round.kind, 'version_id', round.base_version_id,
						   'islands', CASE WHEN NOT secret THEN chosen END, 'deadline', round.deadline));
	IF secret THEN
		PERFORM federated.log_event(session.id, 'islands_drawn', jsonb_build_object('round', round.round_no, 'islands', chosen));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.log_opened(federated.sessions, federated.rounds) IS
	'Log that a round was opened and with whom; who was drawn in secret stands in an event of its own';

-- Those who dropped out of the last round but are there again are in.
CREATE OR REPLACE FUNCTION federated.is_deserted(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT count(*) FILTER (WHERE p.status = 'dropped' AND (p.left_at IS NOT NULL OR NOT federated.is_alive(session, p.island_id))) * 2 > count(*)
		FROM federated.counted_participants(session.id) p
	);
END
$$;
COMMENT ON FUNCTION federated.is_deserted(federated.sessions) IS 'Whether more than half of the participants are out and cannot come back now';
