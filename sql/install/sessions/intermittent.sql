-- Intermittent Islands: devices that go offline without notice.
--
-- With config key "intermittent" an offline participant is not a drop-out. A round opens with a sample of the Islands that
-- are online, even if there are none. While it has fewer than min_updates tasks, it calls further Islands as they come
-- online. Once it has enough, it is a round like any other.

CREATE OR REPLACE FUNCTION federated.is_intermittent(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN config @> '{"intermittent": true}'; END $$;
COMMENT ON FUNCTION federated.is_intermittent(jsonb) IS 'Whether the Islands of a session with this config may go offline without notice';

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

CREATE OR REPLACE FUNCTION federated.pending_task(session_id uuid, island_id bigint) RETURNS federated.tasks
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT t FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
			WHERE t.island_id = pending_task.island_id AND t.state = 'assigned' AND r.session_id = pending_task.session_id LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.pending_task(uuid, bigint) IS 'The unfinished task of an Island in a session; NULL if it has none';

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

-- Never more than are lacking, so the round stays within the cost that was checked when it opened.
CREATE OR REPLACE FUNCTION federated.callable_islands(session federated.sessions, round federated.rounds, retry_declined boolean)
RETURNS SETOF bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT p FROM federated.present_participants(session) p
	JOIN federated.islands i ON i.id = p
	LEFT JOIN federated.heartbeats h ON h.island_id = p
	LEFT JOIN federated.tasks t ON t.round_id = round.id AND t.island_id = p
	WHERE t.state IS NULL OR t.state = 'dropped' OR t.state = 'declined' AND (retry_declined OR h.stopped_at >= t.finished_at)
	ORDER BY t.state IS NOT DISTINCT FROM 'declined', federated.sample_rank(session, round.round_no, i.host_id)
	LIMIT federated.lacking_islands(session, round);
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

-- Only losses in this round count. Devices that train all the time lose a task whenever they go offline, so the losses of
-- many rounds would add up to more than half. Islands that went offline have until the deadline to come back.
CREATE OR REPLACE FUNCTION federated.too_many_lost(session federated.sessions, round federated.rounds, OUT reason text,
												   OUT due_at timestamptz)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	participants CONSTANT bigint := (SELECT count(*) FROM federated.counted_participants(session.id));
BEGIN
	SELECT format('%s of %s participants have dropped out (%s)', count(*), participants,
				  array_to_string((array_agg(format('%s: %s', i.host_id, t.reason) ORDER BY i.host_id COLLATE "C"))[:5], '; ')
				  || CASE WHEN count(*) > 5 THEN '; and others' ELSE '' END),
		   -- An Island whose trainer is interrupted declines its task first, and reports a moment later that it stops.
		   CASE WHEN count(*) FILTER (WHERE t.state = 'declined' AND federated.is_alive(session, t.island_id)) * 2 > participants
				THEN least(round.deadline, max(t.finished_at) + interval '5 seconds') ELSE round.deadline END
	INTO reason, due_at
	FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
	WHERE t.round_id = round.id AND (t.state = 'declined' OR t.state = 'dropped' AND t.fetched_at IS NOT NULL)
	HAVING count(*) * 2 > participants;
END
$$;
COMMENT ON FUNCTION federated.too_many_lost(federated.sessions, federated.rounds) IS
	'Why and when a session fails if more than half of its intermittent Islands took a task of this round and lost it; otherwise NULL';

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
	ELSIF round.deadline > due_at AND (session.config -> 'allow_join')::boolean
		AND (EXISTS (SELECT FROM federated.invitable_islands(session)) OR federated.has_unjudged_islands(session.workload_id)) THEN
		step := 'invite_islands';
	ELSIF round.kind = 'evaluate' THEN
		step := 'freeze';
		IF EXISTS (SELECT FROM federated.participants p LEFT JOIN federated.tasks t ON t.round_id = round.id AND t.island_id = p.island_id
				   WHERE p.session_id = session.id AND p.left_at IS NULL AND (t.state IN ('done', 'declined')) IS NOT TRUE) THEN
			due_at := round.deadline;
		END IF;
	ELSE
		SELECT l.reason, coalesce(l.due_at, round.deadline) INTO reason, due_at FROM federated.too_many_lost(session, round) l;
		step := CASE WHEN reason IS NULL THEN 'extend_round' ELSE 'fail_session' END;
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
