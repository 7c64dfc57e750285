-- Intermittent Islands: devices that go offline without notice.
--
-- With config key "intermittent" an offline participant is not a drop-out. A round opens with a sample of the Islands that
-- are online, even if there are none. While it has fewer than min_updates tasks, it calls further Islands as they come
-- online. Once it has enough, it is a round like any other.

-- The value false is removed, because under secure aggregation fed refuses a task with a key that it does not know.
CREATE OR REPLACE FUNCTION federated.resolve_intermittent(config jsonb, resolved jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN federated.is_intermittent(resolved)
				THEN resolved || jsonb_build_object('allow_join', coalesce(config -> 'allow_join', 'true'))
				ELSE resolved - 'intermittent' END;
END
$$;
COMMENT ON FUNCTION federated.resolve_intermittent(jsonb, jsonb) IS 'A config that allows late joiners by default if its Islands are intermittent';

CREATE OR REPLACE FUNCTION federated.lacking_islands(session federated.sessions, round federated.rounds) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A comparison needs the very Islands that evaluated the result.
	IF NOT federated.is_intermittent(session.config) OR round.compares OR round.state IS DISTINCT FROM 'open' THEN
		RETURN 0;
	END IF;
	RETURN (SELECT greatest((session.config -> 'min_updates')::bigint - count(*), 0)
			FROM federated.tasks t WHERE t.round_id = round.id AND t.state IN ('assigned', 'done'));
END
$$;
COMMENT ON FUNCTION federated.lacking_islands(federated.sessions, federated.rounds) IS
	'How many more intermittent Islands an open round needs to reach min_updates; 0 in other sessions';

-- fed reports a restart. A device cannot, so it is asked again after pauses that double.
CREATE OR REPLACE FUNCTION federated.may_have_recovered(session federated.sessions, task federated.tasks)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT h.stopped_at >= task.finished_at OR federated.is_device(task.island_id)
				   AND h.last_seen - task.finished_at >= greatest(task.finished_at - task.assigned_at, '15 seconds')
			FROM federated.presence(session.workload_id, task.island_id) h);
END
$$;
COMMENT ON FUNCTION federated.may_have_recovered(federated.sessions, federated.tasks) IS
	'Test whether an Island that has declined a task is worth asking again';

-- Never more than are lacking, so the round stays within the cost that was checked when it opened.
CREATE OR REPLACE FUNCTION federated.callable_islands(session federated.sessions, round federated.rounds, retry_declined boolean)
RETURNS SETOF bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lacking CONSTANT bigint := federated.lacking_islands(session, round);
	idle bigint[];
	declined bigint[];
	again bigint[];
	called bigint[];
BEGIN
	IF lacking = 0 THEN
		RETURN;
	END IF;
	idle := federated.ids_except(federated.present_islands(session, federated.drawing_window(session)), ARRAY(
		SELECT t.island_id FROM federated.tasks t WHERE t.round_id = round.id AND t.state IN ('assigned', 'done')));
	declined := ARRAY(SELECT t.island_id FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'declined');
	again := ARRAY(SELECT t.island_id FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'declined'
				   AND (retry_declined OR federated.may_have_recovered(session, t)));
	again := federated.ids_except(again, federated.ids_except(again, idle));
	called := federated.first_ranked(session, round.round_no, federated.ids_except(idle, declined), lacking);
	called := called || federated.first_ranked(session, round.round_no, again, lacking - cardinality(called));
	RETURN QUERY SELECT unnest(called);
END
$$;
COMMENT ON FUNCTION federated.callable_islands(federated.sessions, federated.rounds, boolean) IS
	'Online participants that can fill a round. One that declined its task is asked again only after a restart, or with retry_declined';

CREATE OR REPLACE FUNCTION federated.call_islands(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.assign_task(round, c) FROM federated.callable_islands(session, round, false) c;
	-- The time that was spent on Islands that went offline must not count against their replacements.
	UPDATE federated.rounds r SET deadline = statement_timestamp() + federated.round_timeout(session), extensions = 0
	WHERE r.id = round.id AND r.state = 'open' AND r.kind = 'train';
	PERFORM federated.announce_task(session.id);
	RETURN 'islands_called';
END
$$;
COMMENT ON FUNCTION federated.call_islands(federated.sessions, federated.rounds) IS 'Give tasks to online participants until a round has min_updates';

CREATE OR REPLACE FUNCTION federated.waits_for_offline(session federated.sessions, round federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.lacking_islands(session, round) > (SELECT count(*) FROM federated.callable_islands(session, round, true));
END
$$;
COMMENT ON FUNCTION federated.waits_for_offline(federated.sessions, federated.rounds) IS
	'Whether too few intermittent Islands are online to complete a round, even with those that declined';

-- An Island that was switched off counts as online until heartbeat_timeout has passed, and must not use up the last extension.
CREATE OR REPLACE FUNCTION federated.awaits_heartbeat_until(session federated.sessions, round federated.rounds) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.is_intermittent(session.config) OR round.extensions < (session.config -> 'max_extensions')::integer
		OR round.deadline > statement_timestamp() THEN
		RETURN NULL;
	END IF;
	RETURN (SELECT min(federated.last_sign(session, t.island_id)) + federated.heartbeat_timeout(session) FROM federated.tasks t
			WHERE t.round_id = round.id AND t.state IN ('assigned', 'declined')
			  AND (federated.presence(session.workload_id, t.island_id)).last_seen < round.deadline
			  AND federated.is_alive(session, t.island_id));
END
$$;
COMMENT ON FUNCTION federated.awaits_heartbeat_until(federated.sessions, federated.rounds) IS
	'Until when a round without extensions left waits for a heartbeat that shows its intermittent Islands to be online; NULL if it does not wait';

-- A device that shuts down declines its task first, because its trainer is interrupted. So a decline counts only if the
-- Island is still sending heartbeats some seconds later.
CREATE OR REPLACE FUNCTION federated.too_many_declined(session federated.sessions, round federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	declined CONSTANT bigint := count(*) FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'declined';
	participants bigint;
BEGIN
	IF EXISTS (SELECT FROM federated.participants p
			   WHERE p.session_id = session.id AND p.left_at IS NULL OFFSET 2 * declined) THEN
		RETURN NULL;
	END IF;
	participants := count(*) FROM federated.counted_participants(session.id);
	RETURN (
		SELECT federated.dropout_reason(count(*), participants, jsonb_object_agg(i.host_id, t.reason), 5)
		FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
		WHERE t.round_id = round.id AND t.state = 'declined'
		  AND least((federated.presence(session.workload_id, t.island_id)).last_seen, statement_timestamp())
			  >= t.finished_at + interval '5 seconds'
		  AND federated.is_alive(session, t.island_id)
		HAVING count(*) * 2 > participants);
END
$$;
COMMENT ON FUNCTION federated.too_many_declined(federated.sessions, federated.rounds) IS
	'Why a session fails if more than half of its intermittent Islands are online and have declined this round; otherwise NULL';

CREATE OR REPLACE FUNCTION federated.possible_joiners(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT (session.config -> 'allow_join')::boolean THEN
		RETURN 0;
	ELSIF NOT session.config ? 'islands' THEN
		RETURN federated.places_left(session);
	END IF;
	-- A group can add members at any time, so it may fill all places.
	RETURN (
		SELECT least(places, coalesce(
			(SELECT sum(CASE WHEN i.max_islands IS NULL THEN 1 ELSE places END)
			 FROM (SELECT DISTINCT jsonb_array_elements_text(session.config -> 'islands')) listed (host_id)
			 LEFT JOIN federated.effective_islands i ON i.host_id = listed.host_id
			 WHERE i.suspended_at IS NULL
			   AND NOT EXISTS (SELECT FROM federated.participants p WHERE p.session_id = session.id AND p.island_id = i.id)), 0))
		FROM federated.places_left(session) places);
END
$$;
COMMENT ON FUNCTION federated.possible_joiners(federated.sessions) IS
	'The most Islands that can still join a running session, including those that are not registered yet';

-- Suspension is how an administrator says that an Island is gone.
CREATE OR REPLACE FUNCTION federated.too_few_remain(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	needed CONSTANT bigint := session.config -> 'min_updates';
	joiners bigint;
BEGIN
	IF EXISTS (SELECT FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL
			   AND (SELECT i.suspended_at IS NULL FROM federated.effective_islands i WHERE i.id = p.island_id)
			   OFFSET needed - 1) THEN
		RETURN NULL;
	END IF;
	joiners := federated.possible_joiners(session);
	IF joiners >= needed THEN
		RETURN NULL;
	END IF;
	RETURN (
		SELECT format('%s of %s participants have left permanently or are suspended, and %s can join, but each round needs %s updates',
					  count(*) FILTER (WHERE m.gone), count(*), CASE joiners WHEN 0 THEN 'no other Island' ELSE format('only %s more', joiners) END, needed)
		FROM (SELECT p.left_at IS NOT NULL OR i.suspended_at IS NOT NULL AS gone, t.state
			  FROM federated.participants p JOIN federated.effective_islands i ON i.id = p.island_id
			  LEFT JOIN federated.tasks t ON t.round_id = round.id AND t.island_id = p.island_id
			  WHERE p.session_id = session.id) m
		HAVING count(*) FILTER (WHERE NOT m.gone OR m.state = 'done') + joiners < needed);
END
$$;
COMMENT ON FUNCTION federated.too_few_remain(federated.sessions, federated.rounds) IS
	'Why a session fails if this round cannot reach min_updates even when all intermittent Islands come online; otherwise NULL';

CREATE OR REPLACE FUNCTION federated.next_while_lacking(session federated.sessions, round federated.rounds, OUT step text,
														OUT due_at timestamptz, OUT reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	counts record;
BEGIN
	SELECT * INTO counts FROM federated.task_counts(session, round);
	due_at := statement_timestamp();
	IF EXISTS (SELECT FROM federated.callable_islands(session, round, false)) THEN
		step := 'call_islands';
	ELSIF round.deadline > due_at AND (session.config -> 'allow_join')::boolean AND federated.can_invite(session) THEN
		step := 'invite_islands';
	ELSIF round.kind = 'evaluate' THEN
		step := 'freeze';
		IF EXISTS (SELECT FROM federated.participants p LEFT JOIN federated.tasks t ON t.round_id = round.id AND t.island_id = p.island_id
				   WHERE p.session_id = session.id AND p.left_at IS NULL AND (t.state IN ('done', 'declined')) IS NOT TRUE) THEN
			due_at := round.deadline;
		END IF;
	ELSE
		reason := federated.lasting_shortage(session, round) ->> 'text';
		step := CASE WHEN reason IS NULL THEN 'extend_round' ELSE 'fail_session' END;
		due_at := CASE WHEN reason IS NULL THEN round.deadline ELSE due_at END;
	END IF;
	IF counts.silent_at <= greatest(due_at, statement_timestamp()) THEN
		step := 'drop_silent';
		due_at := counts.silent_at;
		reason := NULL;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.next_while_lacking(federated.sessions, federated.rounds) IS
	'Next step of a round that has tasks for fewer than min_updates intermittent Islands';

CREATE OR REPLACE FUNCTION federated.lacking_notice(session federated.sessions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('round %s is waiting for Islands to come online: it has %s of the %s that it needs', r.round_no,
				  (session.config -> 'min_updates')::bigint - lacking, session.config -> 'min_updates')
	FROM federated.open_round_of(session.id) r, federated.lacking_islands(session, r) lacking
	WHERE lacking > 0 AND session.status = 'training'
$$;
COMMENT ON FUNCTION federated.lacking_notice(federated.sessions) IS 'That the open round of a session lacks intermittent Islands; otherwise NULL';

CREATE OR REPLACE FUNCTION federated.lasting_shortage(session federated.sessions, round federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(federated.message('too_few_remain', federated.too_few_remain(session, round)),
					federated.too_many_declined(session, round));
END
$$;
COMMENT ON FUNCTION federated.lasting_shortage(federated.sessions, federated.rounds) IS
	'Return why waiting cannot bring a round enough Islands, or NULL';
