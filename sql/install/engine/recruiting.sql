-- State machine: choosing and inviting the Islands of a session.

CREATE OR REPLACE FUNCTION federated.places_left(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.status = 'recruiting' THEN
		RETURN greatest(0, federated.most_participants(session.config)
						   - cardinality(federated.ready_participants(session))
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

CREATE OR REPLACE FUNCTION federated.invitable_islands(session federated.sessions, newcomers bigint[], most integer)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	trusted CONSTANT text := session.config ->> 'trusted_island';
	-- Usually all fit. Then any of them can come first, and the others need no check yet.
	all_fit CONSTANT boolean := trusted IS NULL AND federated.most_participants(session.config) - cardinality(newcomers)
		>= (SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id);
	places CONSTANT bigint := CASE WHEN all_fit THEN most ELSE federated.places_left(session) END;
	batch CONSTANT integer := greatest(most, 100);
	fit bigint[] := '{}';
	alive bigint[];
BEGIN
	FOR low IN 1 .. cardinality(newcomers) BY batch LOOP
		EXIT WHEN all_fit AND cardinality(fit) >= most OR places = 0 AND trusted IS NULL;
		fit := fit || federated.accepted_islands(session,
			federated.judged_islands(session.workload_id, newcomers[low : low + batch - 1], true));
	END LOOP;
	-- An offline device would keep its place.
	alive := CASE WHEN all_fit OR NOT federated.is_intermittent(session.config) THEN fit
				  ELSE federated.online_islands(session.workload_id, fit, federated.heartbeat_timeout(session), NULL) END;
	RETURN ARRAY(
		SELECT i.id FROM (VALUES (1, alive), (2, federated.ids_except(fit, alive))) part (place, ids),
			LATERAL (SELECT a.id, a.host_id FROM federated.islands a WHERE a.id = ANY (part.ids) OFFSET 0) i
		ORDER BY i.host_id IS DISTINCT FROM trusted, part.place, i.host_id COLLATE "C"
		-- A place is kept for the trusted Island.
		LIMIT least(most, places + (ARRAY(SELECT t.id FROM federated.islands t WHERE t.host_id = trusted) && fit)::int));
END
$$;
COMMENT ON FUNCTION federated.invitable_islands(federated.sessions, bigint[], integer) IS
	'List, in order, up to this many newcomers that a session would invite now';

CREATE OR REPLACE FUNCTION federated.can_invite(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	newcomers CONSTANT bigint[] := federated.newcomers(session);
BEGIN
	RETURN newcomers <> '{}' AND (federated.invitable_islands(session, newcomers, 1) <> '{}'
		OR cardinality(federated.judged_islands(session.workload_id, newcomers, false)) < cardinality(newcomers));
END
$$;
COMMENT ON FUNCTION federated.can_invite(federated.sessions) IS
	'Test whether invite_islands() has an Island to invite or to judge';

CREATE OR REPLACE FUNCTION federated.add_participants(session federated.sessions, ids bigint[]) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	declares CONSTANT boolean := coalesce(session.config ->> 'secagg_weights', 'declared') = 'declared';
BEGIN
	WITH added AS (
		INSERT INTO federated.participants (session_id, island_id, total_samples)
		SELECT session.id, c.island_id, CASE WHEN declares THEN c.num_samples END
		FROM (SELECT * FROM federated.consents a WHERE a.island_id = ANY (ids) OFFSET 0) c
		WHERE c.workload_id = session.workload_id RETURNING island_id)
	SELECT ARRAY(TABLE added) INTO ids;
	PERFORM federated.log_events(session.id, 'participant_invited', ARRAY(
		SELECT jsonb_build_object('host_id', i.host_id) FROM federated.islands i WHERE i.id = ANY (ids)
		ORDER BY i.host_id IS DISTINCT FROM session.config ->> 'trusted_island', i.host_id COLLATE "C"));
	RETURN ids <> '{}';
END
$$;
COMMENT ON FUNCTION federated.add_participants(federated.sessions, bigint[]) IS
	'Invite these Islands, and return whether there were any';

-- It has had no task, so it is no drop-out. When it is back it is invited again.
CREATE OR REPLACE FUNCTION federated.uninvite_absent(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	absent CONSTANT bigint[] := federated.ids_except(
		ARRAY(SELECT p.island_id FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL),
		federated.ready_participants(session));
	absent_id bigint;
	declines jsonb;
BEGIN
	IF absent = '{}' THEN
		RETURN;
	END IF;
	declines := (SELECT jsonb_object_agg(d.island_id, d.reason) FROM federated.declining_islands(session) d);
	FOREACH absent_id IN ARRAY absent LOOP
		DELETE FROM federated.participants p WHERE p.session_id = session.id AND p.island_id = absent_id;
	END LOOP;
	PERFORM federated.log_events(session.id, 'participant_uninvited', ARRAY(
		SELECT jsonb_build_object('host_id', i.host_id, 'reason', CASE WHEN federated.is_alive(session, i.id)
			THEN coalesce(federated.unmet_stated_condition(session, (
				SELECT c FROM federated.consents c WHERE c.island_id = i.id AND c.workload_id = session.workload_id)),
				CASE WHEN federated.requires_identity(session) AND NOT federated.has_identity(i.id)
					 THEN 'has no identity key, which secure aggregation requires in mode active' END,
				declines ->> i.id::text, 'no longer accepts the workload')
			ELSE federated.absence_reason(session, i.id) END)
		FROM federated.islands i WHERE i.id = ANY (absent)));
END
$$;
COMMENT ON FUNCTION federated.uninvite_absent(federated.sessions) IS
	'Forget those who were invited to a session that still recruits, and with whom it cannot start';

CREATE OR REPLACE FUNCTION federated.invite_newcomers(session federated.sessions, newcomers bigint[], OUT step text,
													  OUT has_more boolean)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- Other sessions wait for this step, so a large fleet takes several.
	batch CONSTANT integer := 10000;
	invited bigint[] := '{}';
BEGIN
	IF newcomers <> '{}' THEN
		step := CASE WHEN federated.judge_islands(session.workload_id, newcomers) > 0 THEN 'islands_judged' END;
		invited := federated.invitable_islands(session, newcomers, batch);
		IF federated.add_participants(session, invited) THEN
			step := 'islands_invited';
		END IF;
	END IF;
	has_more := cardinality(invited) = batch;
END
$$;
COMMENT ON FUNCTION federated.invite_newcomers(federated.sessions, bigint[]) IS
	'Invite a batch of the eligible newcomers that there is room for';

-- In a large fleet somebody arrives between any two steps. So a session that has enough Islands, or no time left,
-- invites the last newcomers and ends its recruiting in one step. It still starts with all Islands that are online.
CREATE OR REPLACE FUNCTION federated.invite_islands(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	had_enough boolean;
	newcomers bigint[];
	invited record;
	next record;
BEGIN
	IF session.status <> 'recruiting' THEN
		RETURN (federated.invite_newcomers(session, federated.newcomers(session))).step;
	END IF;
	PERFORM federated.uninvite_absent(session);
	had_enough := (federated.end_of_recruiting(session)).step = 'start_training';
	newcomers := federated.newcomers(session);
	invited := federated.invite_newcomers(session, newcomers);
	IF invited.has_more THEN
		RETURN invited.step;
	ELSIF invited.step IS NOT NULL AND coalesce(session.recruit_deadline, 'infinity') > statement_timestamp() THEN
		-- Judging may have run out of time. It skips Islands that an open call holds, so these are not awaited.
		IF NOT had_enough OR federated.judge_islands(session.workload_id, newcomers) > 0 THEN
			RETURN invited.step;
		END IF;
	END IF;
	next := federated.end_of_recruiting(session);
	IF next.step = 'start_training' AND next.due_at <= statement_timestamp() THEN
		RETURN federated.start_training(session);
	ELSIF next.due_at <= statement_timestamp() THEN
		RETURN federated.fail_session(session, federated.message('recruit_timeout', next.reason));
	END IF;
	UPDATE federated.sessions s SET retry_after = statement_timestamp() + interval '1 second' WHERE s.id = session.id;
	RETURN invited.step;
END
$$;
COMMENT ON FUNCTION federated.invite_islands(federated.sessions) IS
	'Invite every eligible Island that there is room for, and end the recruiting when it is due';
