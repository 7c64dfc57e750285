-- State machine: the next step of a session, and when it is due.
--
-- The worker sleeps until the earliest of these times, and advance() takes the step. Both ask next_step(), so a step
-- cannot be due and then not be taken.

CREATE OR REPLACE FUNCTION federated.end_of_recruiting(session federated.sessions, OUT step text,
													   OUT due_at timestamptz, OUT reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	wanted CONSTANT integer := (session.config -> 'min_participants')::integer;
	cohort CONSTANT bigint[] := federated.ready_participants(session);
	ready CONSTANT integer := cardinality(federated.willing_islands(session, cohort));
BEGIN
	IF ready >= wanted AND federated.trusted_is_ready(session) THEN
		step := 'start_training';
		due_at := CASE WHEN federated.awaited_sites(session, cohort) = '{}' THEN statement_timestamp()
					   ELSE federated.awaits_sites_until(session) END;
	ELSE
		step := 'fail_recruiting';
		due_at := session.recruit_deadline;
		reason := format('only %s of %s required participants joined before the recruiting timeout', ready, wanted)
			|| CASE WHEN federated.trusted_is_ready(session) THEN ''
					ELSE format(', and the trusted Island "%s" did not join', session.config ->> 'trusted_island') END;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.end_of_recruiting(federated.sessions) IS
	'Return how and when recruiting ends if no further Island is invited';

CREATE OR REPLACE FUNCTION federated.trusted_is_in(session federated.sessions, round federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN NOT session.config ? 'trusted_island'
		OR EXISTS (SELECT FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
				   WHERE t.round_id = round.id AND t.state = 'done' AND i.host_id = session.config ->> 'trusted_island');
END
$$;
COMMENT ON FUNCTION federated.trusted_is_in(federated.sessions, federated.rounds) IS
	'Whether a round has the update by which the others are judged, where the session names a trusted Island';

CREATE OR REPLACE FUNCTION federated.grace_ends(session federated.sessions, round federated.rounds) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	earliest timestamptz := session.silence_from;
BEGIN
	IF NOT session.config ? 'grace' OR round.kind = 'evaluate' THEN
		RETURN NULL;
	ELSIF NOT federated.is_buffered(session.config) THEN
		earliest := greatest(earliest, federated.awaited_return(session, round));
	END IF;
	-- Nobody could send while the session was paused or the server down, nor a paced device before its return.
	RETURN (SELECT greatest(t.finished_at, earliest) + make_interval(secs => (session.config -> 'grace')::float8)
			FROM federated.tasks t WHERE t.round_id = round.id AND t.state = 'done'
			ORDER BY t.finished_at OFFSET greatest((session.config -> 'min_updates')::integer - 1, 0) LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.grace_ends(federated.sessions, federated.rounds) IS
	'Until when a round waits for more than min_updates; NULL: until its deadline';

-- A region that waited longer would miss the deadline of its parent's round.
CREATE OR REPLACE FUNCTION federated.wanted_updates(session federated.sessions, round federated.rounds) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	half bigint;
BEGIN
	IF session.rules @> '{"awaits_half": true}' AND session.upper_session IS NULL
		AND round.extensions < (session.config -> 'max_extensions')::integer THEN
		SELECT (count(*) + 1) / 2 INTO half FROM federated.tasks t WHERE t.round_id = round.id
		HAVING bool_or(t.state = 'assigned' AND t.fetched_at IS NOT NULL);
	END IF;
	RETURN greatest((session.config -> 'min_updates')::bigint, half);
END
$$;
COMMENT ON FUNCTION federated.wanted_updates(federated.sessions, federated.rounds) IS
	'Return how many updates a round needs to close now: min_updates, or half of its tasks while Islands are still'
	' working and it can be extended';

CREATE OR REPLACE FUNCTION federated.next_while_open(session federated.sessions, round federated.rounds, OUT step text,
													 OUT due_at timestamptz)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	silent_at timestamptz;
	waiting bigint;
	accepted bigint;
	recall_at CONSTANT timestamptz := (SELECT min(r.due_at) FROM federated.recalls(session, round) r);
BEGIN
	SELECT c.* INTO waiting, accepted, silent_at FROM federated.task_counts(session, round) c;
	due_at := round.deadline;
	IF federated.retry_has_failed(round) AND federated.too_few_left(session.id) IS NOT NULL THEN
		step := 'fail_dropped';
		due_at := statement_timestamp();
	ELSIF round.kind = 'evaluate'
		OR (accepted >= (session.config -> 'min_updates')::integer AND federated.trusted_is_in(session, round)) THEN
		step := 'freeze';
		due_at := CASE WHEN waiting = 0 THEN statement_timestamp() ELSE least(due_at, federated.grace_ends(session, round)) END;
		IF round.kind = 'train' AND waiting > 0 AND accepted < federated.wanted_updates(session, round) THEN
			step := 'extend_round';
		END IF;
	ELSIF waiting = 0 AND federated.too_few_left(session.id) IS NOT NULL THEN
		step := 'fail_dropped';
		due_at := statement_timestamp();
	ELSIF waiting = 0 AND EXISTS (SELECT FROM federated.substitutes(session, round)) THEN
		step := 'draw_substitutes';
		due_at := statement_timestamp();
	ELSE
		step := 'extend_round';
	END IF;
	-- The deadline of a round that waits may be over, too: silent Islands are dropped first.
	IF silent_at <= greatest(due_at, statement_timestamp()) THEN
		step := 'drop_silent';
		due_at := silent_at;
	END IF;
	IF recall_at <= greatest(due_at, statement_timestamp()) THEN
		step := 'recall_restarted';
		due_at := recall_at;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.next_while_open(federated.sessions, federated.rounds) IS
	'Next step of a round that collects updates without masks';

CREATE OR REPLACE FUNCTION federated.next_step(session federated.sessions, OUT step text, OUT due_at timestamptz,
											   OUT reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round CONSTANT federated.rounds := federated.open_round_of(session.id);
BEGIN
	due_at := statement_timestamp();
	IF (SELECT (c.system_identifier, c.database_oid, c.timeline) IS DISTINCT FROM
			   (session.system_identifier, session.database_oid, session.timeline) FROM federated.identity_for(session.id) c) THEN
		step := 'notice_cluster';
	ELSIF session.queued_after IS NOT NULL THEN
		step := 'dequeue';
		due_at := CASE WHEN NOT EXISTS (SELECT FROM federated.sessions s
										WHERE s.id = session.queued_after AND s.finished_at IS NULL) THEN due_at END;
	ELSIF session.status = 'recruiting' THEN
		step := 'invite_islands';
		IF NOT federated.can_invite(session) THEN
			SELECT n.* INTO step, due_at, reason FROM federated.end_of_recruiting(session) n;
		END IF;
	ELSIF round.id IS NULL THEN
		step := 'open_round';
		due_at := CASE WHEN federated.has_base(session) THEN due_at END;
	ELSIF federated.moved_deadline(session, round) IS NOT NULL THEN
		step := 'move_deadline';
	ELSIF federated.masks_round(session, round.kind) THEN
		SELECT n.* INTO step, due_at, reason FROM federated.next_of_attempt(session, round) n;
	ELSIF round.unlogged AND NOT federated.page_table_marked(round.relation) THEN
		step := 'reclaim_lost';
	ELSIF round.state = 'aggregating' THEN
		step := 'aggregate';
	ELSIF federated.lacking_islands(session, round) > 0 THEN
		SELECT n.* INTO step, due_at, reason FROM federated.next_while_lacking(session, round) n;
	ELSE
		SELECT n.* INTO step, due_at FROM federated.next_while_open(session, round) n;
	END IF;
	IF step = 'extend_round' THEN
		due_at := coalesce(federated.awaits_heartbeat_until(session, round), due_at);
	END IF;
	IF due_at <= statement_timestamp() AND (step = 'open_round' OR round.state = 'open' AND step NOT IN ('notice_cluster', 'reclaim_lost', 'recall_restarted', 'call_back')) THEN
		due_at := coalesce(federated.restart_deadline(session, round), due_at);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.next_step(federated.sessions) IS
	'What an active session does next, the time at which that is due (NULL: only a call can bring it about), and why, where the step itself does not say';

CREATE OR REPLACE FUNCTION federated.planned_step(session federated.sessions, OUT step text, OUT due_at timestamptz,
												  OUT reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	SELECT n.* INTO step, due_at, reason FROM federated.next_step(session) n;
EXCEPTION WHEN OTHERS THEN
	step := 'record_failure';
	due_at := statement_timestamp();
	reason := SQLERRM;
END
$$;
COMMENT ON FUNCTION federated.planned_step(federated.sessions) IS
	'See next_step(). An error is a step that is due: advance() meets it again, where it is this session''s alone';
