-- Functions of the background worker, and downtime.

CREATE OR REPLACE FUNCTION federated.launch_worker() RETURNS void
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_launch_worker';
COMMENT ON FUNCTION federated.launch_worker() IS 'Ask the launcher to start a background worker now';

CREATE OR REPLACE FUNCTION federated.worker_restart() RETURNS boolean
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_worker_restart';
COMMENT ON FUNCTION federated.worker_restart() IS 'Restart the background worker. Returns false if none was running';
GRANT EXECUTE ON FUNCTION federated.launch_worker(), federated.worker_restart() TO federated_admin;

CREATE OR REPLACE FUNCTION federated.worker_status(OUT preloaded boolean, OUT launcher_pid integer,
												   OUT worker_pid integer, OUT state text, OUT started_at timestamptz,
												   OUT last_turn timestamptz, OUT turns bigint, OUT last_error text)
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_worker_status';
COMMENT ON FUNCTION federated.worker_status() IS
	'Status of this database''s background worker. state: absent, starting, idle, working, version_mismatch, backoff or no_slot';
GRANT EXECUTE ON FUNCTION federated.worker_status() TO federated_admin, federated_viewer;

CREATE OR REPLACE FUNCTION federated.worker_enabled() RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT w.preloaded AND federated.setting('worker')::boolean FROM federated.worker_status() w $$;
COMMENT ON FUNCTION federated.worker_enabled() IS 'Whether a worker is meant to drive the sessions of this database';

CREATE OR REPLACE FUNCTION federated.credit_session(session_id uuid, since timestamptz, at_least interval, outage text,
													is_over boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions;
	away interval;
	-- A round has to end some time, also where one Island calls now and then and the others have gone.
	patience CONSTANT interval := make_interval(secs => federated.setting('outage_timeout')::integer);
BEGIN
	SELECT * INTO session FROM federated.sessions s
	WHERE s.id = credit_session.session_id AND s.status IN ('recruiting', 'training') AND federated.at_home(s)
	  AND (outage IS NULL OR s.outage_time + federated.time_between(greatest(since, s.silence_from), statement_timestamp()) <= patience)
	  AND federated.time_between(greatest(since, s.silence_from), statement_timestamp())
		  -- An outage that has been noticed counts to its end.
		  > coalesce(at_least, CASE WHEN s.outage_time > '0' AND s.silence_from > since THEN interval '0' ELSE federated.heartbeat_timeout(s) / 2 END)
	FOR NO KEY UPDATE SKIP LOCKED;
	IF NOT FOUND OR EXISTS (SELECT FROM federated.open_round_of(session.id) r WHERE federated.takes_messages(r) AND NOT federated.lock_round(r.id)) THEN
		RETURN;
	END IF;
	-- What began or was resumed meanwhile missed only what came after.
	away := federated.time_between(greatest(since, session.silence_from), statement_timestamp());
	UPDATE federated.sessions s
	SET silence_from = statement_timestamp(), recruit_deadline = s.recruit_deadline + away,
		outage_time = s.outage_time + CASE WHEN outage IS NULL THEN interval '0' ELSE away END
	WHERE s.id = session.id;
	-- A round that was opened or extended meanwhile gets no more than a full timeout. Islands try again after a pause.
	UPDATE federated.rounds r
	SET deadline = least(greatest(r.deadline + away, statement_timestamp() + federated.heartbeat_timeout(session)),
						 statement_timestamp() + federated.round_timeout(session))
	WHERE r.id = (federated.open_round_of(session.id)).id AND federated.takes_messages(r);
	UPDATE federated.secagg_attempts a SET deadline = least(a.deadline + away, statement_timestamp() + federated.stage_timeout(session, a.state))
	WHERE a.session_id = session.id AND a.state IN ('advertise', 'share', 'agree', 'reveal');
	IF outage IS NOT NULL THEN
		PERFORM federated.log_event(session.id, 'outage_noticed', jsonb_build_object('reason', outage, 'since', since))
		-- again after a pause only
		WHERE NOT is_over
		  AND (session.outage_time = '0' OR session.silence_from + federated.heartbeat_timeout(session) < since);
	ELSIF away >= interval '1 second' THEN
		PERFORM federated.log_event(session.id, 'downtime_credited', jsonb_build_object('seconds', round(extract(epoch FROM away), 3)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.credit_session(uuid, timestamptz, interval, text, boolean) IS
	'Move the deadlines of a session by the time since which no worker ran, or since an outage began (outage: its cause), and restart its heartbeat timeouts. Skips a locked session, and times up to at_least, by default half of heartbeat_timeout. Outages count for at most federated.outage_timeout in each round';

CREATE OR REPLACE FUNCTION federated.credit_downtime(since timestamptz, at_least interval) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.credit_session(s.id, since, at_least, NULL) FROM federated.sessions s WHERE s.status IN ('recruiting', 'training');
END
$$;
COMMENT ON FUNCTION federated.credit_downtime(timestamptz, interval) IS 'Move the deadlines of all active sessions by the time since which no worker ran';

CREATE OR REPLACE FUNCTION federated.downtime_uncredited(since timestamptz, at_least interval) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN EXISTS (SELECT FROM federated.sessions s
				   WHERE s.status IN ('recruiting', 'training') AND federated.at_home(s)
					 AND statement_timestamp() - greatest(since, s.silence_from) > at_least);
END
$$;
COMMENT ON FUNCTION federated.downtime_uncredited(timestamptz, interval) IS
	'Whether credit_downtime() has left out a session that somebody held';

CREATE OR REPLACE FUNCTION federated.worker_last_seen() RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN (SELECT w.seen_at FROM federated.worker_runs w); END $$;
COMMENT ON FUNCTION federated.worker_last_seen() IS 'When a worker last ran; NULL: never';

CREATE OR REPLACE FUNCTION federated.stamp_worker(well boolean DEFAULT true) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	INSERT INTO federated.worker_runs AS w (seen_at, well_at) VALUES (clock_timestamp(), clock_timestamp())
	ON CONFLICT ON CONSTRAINT worker_runs_pkey
	DO UPDATE SET seen_at = excluded.seen_at, well_at = CASE WHEN well THEN excluded.well_at ELSE w.well_at END;
END
$$;
COMMENT ON FUNCTION federated.stamp_worker(boolean) IS 'Note that a worker runs now, and whether the server has room and connections';

-- Times that were written while the clock was ahead: nobody is alive until a time that has not come, and no deadline
-- is further off than a new one would be.
CREATE OR REPLACE FUNCTION federated.is_ahead(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN session.silence_from > statement_timestamp()
		OR session.recruit_deadline > statement_timestamp() + make_interval(secs => (session.config -> 'recruit_timeout')::float8)
		OR session.retry_after < 'infinity' AND session.retry_after > statement_timestamp() + interval '5 minutes'
		OR EXISTS (SELECT FROM federated.rounds r
				   WHERE r.id = (federated.open_round_of(session.id)).id AND federated.takes_messages(r)
					 AND r.deadline > statement_timestamp() + federated.round_timeout(session))
		OR EXISTS (SELECT FROM federated.secagg_attempts a
				   WHERE a.session_id = session.id AND a.state IN ('advertise', 'share', 'agree', 'reveal')
					 AND a.deadline > statement_timestamp() + federated.stage_timeout(session, a.state));
END
$$;
COMMENT ON FUNCTION federated.is_ahead(federated.sessions) IS 'Whether a session has times of a clock that was ahead';

CREATE OR REPLACE FUNCTION federated.clock_set_back(seen_at timestamptz) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions;
BEGIN
	IF seen_at IS NULL OR seen_at <= clock_timestamp() THEN
		RETURN false;
	END IF;
	UPDATE federated.heartbeats h SET last_seen = statement_timestamp(), due_at = NULL
	WHERE h.island_id IN (SELECT a.island_id FROM federated.heartbeats a WHERE a.last_seen > statement_timestamp() FOR NO KEY UPDATE SKIP LOCKED);
	UPDATE federated.island_processes p SET last_seen = statement_timestamp()
	WHERE p.ctid = ANY (ARRAY(SELECT o.ctid FROM federated.island_processes o
							  WHERE o.last_seen > statement_timestamp() FOR NO KEY UPDATE SKIP LOCKED));
	PERFORM federated.forget_spare_heartbeats('-infinity', statement_timestamp());
	FOR session IN
		SELECT * FROM federated.sessions s
		WHERE s.status IN ('recruiting', 'training') AND federated.at_home(s) AND federated.is_ahead(s) FOR NO KEY UPDATE SKIP LOCKED
	LOOP
		CONTINUE WHEN EXISTS (SELECT FROM federated.open_round_of(session.id) r
							  WHERE federated.takes_messages(r) AND NOT federated.lock_round(r.id));
		UPDATE federated.sessions s
		SET silence_from = least(s.silence_from, statement_timestamp()),
			recruit_deadline = CASE WHEN s.recruit_deadline IS NOT NULL
				THEN least(s.recruit_deadline, statement_timestamp() + make_interval(secs => (s.config -> 'recruit_timeout')::float8)) END,
			retry_after = CASE WHEN s.retry_after < 'infinity' THEN least(s.retry_after, statement_timestamp()) ELSE s.retry_after END
		WHERE s.id = session.id;
		UPDATE federated.rounds r SET deadline = least(r.deadline, statement_timestamp() + federated.round_timeout(session))
		WHERE r.id = (federated.open_round_of(session.id)).id AND federated.takes_messages(r);
		UPDATE federated.secagg_attempts a SET deadline = least(a.deadline, statement_timestamp() + federated.stage_timeout(session, a.state))
		WHERE a.session_id = session.id AND a.state IN ('advertise', 'share', 'agree', 'reveal');
		PERFORM federated.log_event(session.id, 'clock_set_back',
			jsonb_build_object('seconds', round(extract(epoch FROM seen_at - clock_timestamp()), 3)));
	END LOOP;
	-- What somebody held is looked at in the next turn: until then the worker was seen in the future.
	PERFORM federated.stamp_worker()
	WHERE NOT EXISTS (SELECT FROM federated.heartbeats h WHERE h.last_seen > clock_timestamp())
	  AND NOT EXISTS (SELECT FROM federated.sessions s
					  WHERE s.status IN ('recruiting', 'training') AND federated.at_home(s) AND federated.is_ahead(s));
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.clock_set_back(timestamptz) IS
	'A worker was last seen in the future: bring the times of Islands and sessions back to the present; false if it was not';

CREATE OR REPLACE FUNCTION federated.worker_seen() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	before timestamptz := federated.worker_last_seen();
	asleep interval := interval '10 seconds' + make_interval(secs => federated.setting('worker_interval')::float8 / 1000);
	well boolean;
BEGIN
	PERFORM federated.hold_restores(), federated.chain_queued_events();
	IF before BETWEEN clock_timestamp() - interval '1 second' AND clock_timestamp()
		OR federated.restoring() OR federated.clock_set_back(before) THEN
		RETURN;
	ELSIF before IS NULL THEN
		-- its start fell into a restore
		PERFORM federated.worker_start();
		RETURN;
	END IF;
	-- A worker that was stopped, or whose machine slept, was away as well.
	IF before < statement_timestamp() - asleep THEN
		PERFORM federated.credit_downtime(before, asleep);
		IF federated.downtime_uncredited(before, asleep) THEN
			RETURN;
		END IF;
	ELSE
		PERFORM federated.make_lazy();
	END IF;
	well := federated.credit_outage();
	PERFORM federated.credit_nodes();
	PERFORM federated.stamp_worker(well);
END
$$;
COMMENT ON FUNCTION federated.worker_seen() IS 'What a worker does every turn: note that it runs, and give queued events their places';

CREATE OR REPLACE FUNCTION federated.worker_start() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	before timestamptz := federated.worker_last_seen();
BEGIN
	PERFORM federated.hold_restores();
	IF federated.restoring() THEN
		RETURN;
	END IF;
	PERFORM federated.notice_home(), federated.note_logins();
	IF federated.clock_set_back(before) THEN
		RETURN;
	END IF;
	PERFORM federated.credit_downtime(before, interval '0');
	IF NOT federated.downtime_uncredited(before, interval '0') THEN
		PERFORM federated.stamp_worker();
	END IF;
	-- After the death of a worker in a step they wait on: one of them may be the cause.
	UPDATE federated.sessions s SET retry_after = NULL
	WHERE s.id IN (SELECT w.id FROM federated.sessions w
				   WHERE w.retry_after < 'infinity' AND federated.at_home(w) FOR NO KEY UPDATE SKIP LOCKED)
	  AND NOT EXISTS (SELECT FROM federated.worker_runs r WHERE r.step_of IS NOT NULL);
END
$$;
COMMENT ON FUNCTION federated.worker_start() IS
	'What a worker does first: credit the time in which none ran, and try again at once what had failed';

-- An error of one session stops no other: it waits longer each time.
-- The transaction that blocked the step may also hold the session's row, or a subscription to its events.
CREATE OR REPLACE FUNCTION federated.record_failure(session_id uuid, sqlstate text, message text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '10ms'
AS $$
DECLARE
	-- Somebody was in the way, who will go: that is no reason to wait long, nor for an operator.
	locked CONSTANT boolean := record_failure.sqlstate = '55P03';
	count_now integer;
BEGIN
	UPDATE federated.sessions s
	SET failures = s.failures + 1, last_error = format('%s (SQLSTATE %s)', message, record_failure.sqlstate),
		retry_after = statement_timestamp() + least(CASE WHEN locked THEN interval '10 seconds' ELSE interval '5 minutes' END, interval '1 second' * 2 ^ least(s.failures, 9))
	WHERE s.id = (SELECT f.id FROM federated.sessions f WHERE f.id = session_id FOR NO KEY UPDATE SKIP LOCKED)
	RETURNING failures INTO count_now;
	BEGIN
		PERFORM federated.log_event(session_id, 'step_failed',
			jsonb_build_object('sqlstate', record_failure.sqlstate, 'message', message, 'failures', count_now)) WHERE count_now <= 10;
	EXCEPTION WHEN lock_not_available THEN
		NULL; -- last_error and the server log still report the failure
	END;
	-- Whatever else is wrong may pass, and costs nobody but this session.
	IF count_now >= 10 AND record_failure.sqlstate = '57P02' THEN
		PERFORM federated.pause_session(session_id, format('a step failed %s times: %s', count_now, message),
										'step_failed');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.record_failure(uuid, text, text) IS
	'Note that a step raised an error: the session is tried again later. One whose step has killed its process is paused after ten times';

CREATE OR REPLACE FUNCTION federated.begin_step(session_id uuid) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem CONSTANT text := 'the worker process ended during the step, for example because the server stopped or ran out of memory';
	unfinished uuid := (SELECT w.step_of FROM federated.worker_runs w);
BEGIN
	IF unfinished IS NOT NULL THEN
		PERFORM federated.end_step();
		-- Once may be an orderly stop. A step with a result clears last_error.
		UPDATE federated.sessions s SET last_error = problem, retry_after = statement_timestamp() + interval '1 second'
		WHERE s.id = unfinished AND NOT coalesce(starts_with((federated.full_session(s)).last_error, problem), false);
		IF NOT FOUND THEN
			PERFORM federated.record_failure(unfinished, '57P02', problem);
		END IF;
		RETURN false;
	END IF;
	UPDATE federated.worker_runs w SET step_of = session_id;
	PERFORM federated.make_durable();
	RETURN true;
END
$$;
COMMENT ON FUNCTION federated.begin_step(uuid) IS
	'Note on disk that the worker takes a step of a session. False if the last one that was noted has no result: its session waits, and from the second time in a row on that is a failure';

CREATE OR REPLACE FUNCTION federated.end_step() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN UPDATE federated.worker_runs w SET step_of = NULL WHERE w.step_of IS NOT NULL; END $$;
COMMENT ON FUNCTION federated.end_step() IS 'Take the note of begin_step() back, with the result of the step';
