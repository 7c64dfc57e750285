-- Whether and when an Island may return to its round. engine/restarts.sql recalls it.

CREATE OR REPLACE FUNCTION federated.has_restarted(session federated.sessions, task federated.tasks) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ((federated.presence(session.workload_id, task.island_id)).stopped_at
			BETWEEN task.finished_at AND clock_timestamp()) IS TRUE;
END
$$;
COMMENT ON FUNCTION federated.has_restarted(federated.sessions, federated.tasks) IS
	'Test whether an Island, which the caller knows to be running, announced a stop after it declined a task';

CREATE OR REPLACE FUNCTION federated.restarted_islands(session federated.sessions, round federated.rounds) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN ARRAY(
		SELECT r.island_id
		FROM (SELECT t.island_id FROM federated.tasks t
			  WHERE t.round_id = round.id AND CASE t.state
				WHEN 'declined' THEN federated.has_restarted(session, t)
				WHEN 'dropped' THEN (
					SELECT h.stopped_at BETWEEN round.opened_at AND clock_timestamp()
						-- An Island that is killed or cut off does not report that it stops.
						OR NOT federated.is_intermittent(session.config) AND h.last_seen > t.finished_at
					FROM federated.presence(session.workload_id, t.island_id) h) END OFFSET 0) r
		WHERE federated.is_alive(session, r.island_id) AND federated.may_rejoin(session, round, r.island_id));
END
$$;
COMMENT ON FUNCTION federated.restarted_islands(federated.sessions, federated.rounds) IS
	'Islands that lost their task in a round when they stopped or were unresponsive, and are running again';

CREATE OR REPLACE FUNCTION federated.may_rejoin(session federated.sessions, round federated.rounds, island_id bigint)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN EXISTS (SELECT FROM federated.participants p
				   WHERE p.session_id = session.id AND p.island_id = may_rejoin.island_id AND p.left_at IS NULL)
		AND (NOT federated.masks_round(session, round.kind)
			 OR federated.fits_attempt(federated.live_attempt(round.id), island_id));
END
$$;
COMMENT ON FUNCTION federated.may_rejoin(federated.sessions, federated.rounds, bigint) IS
	'Test whether a round could still use the update of an Island that has dropped out';

CREATE OR REPLACE FUNCTION federated.recalls_everybody(config jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN NOT (config @> '{"intermittent": true}' OR config ? 'max_concurrency');
COMMENT ON FUNCTION federated.recalls_everybody(jsonb) IS
	'Test whether a session recalls every Island that returns. The others give its place to another Island';

CREATE OR REPLACE FUNCTION federated.invites_everybody(session federated.sessions, round federated.rounds)
RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN round.kind = 'train' AND (session.config -> 'participation_fraction')::numeric = 1
		AND NOT (federated.is_intermittent(session.config) OR federated.is_buffered(session.config)
				 OR federated.draws_islands(session.config));
END
$$;
COMMENT ON FUNCTION federated.invites_everybody(federated.sessions, federated.rounds) IS
	'Test whether a training round is meant for all participants, and not for a sample';

-- The reason of a decline is the site's own text, so only another offer shows whether its cause has passed.
CREATE OR REPLACE FUNCTION federated.retry_time(session federated.sessions, round federated.rounds,
												task federated.tasks) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	IF task.retries >= 3 OR federated.is_intermittent(session.config)
		OR round.kind = 'evaluate' AND NOT federated.masks_round(session, round.kind)
		OR NOT federated.may_rejoin(session, round, task.island_id) THEN
		RETURN NULL;
	END IF;
	-- fed announces no stop when a signal ends it, but every release accepts its workloads at each start.
	IF EXISTS (SELECT FROM federated.consents c
			   WHERE c.island_id = task.island_id AND c.workload_id = session.workload_id
				 AND c.renewed_at > task.finished_at AND c.renewed_at <= clock_timestamp()) THEN
		RETURN task.finished_at;
	END IF;
	RETURN task.finished_at + CASE task.retries WHEN 0 THEN interval '5 minutes' WHEN 1 THEN interval '15 minutes'
		-- The last offer comes late, so that it is still unused when an operator has removed the cause and restarts.
		ELSE greatest(interval '15 minutes', federated.time_between(task.finished_at, round.deadline) / 2) END;
END
$$;
COMMENT ON FUNCTION federated.retry_time(federated.sessions, federated.rounds, federated.tasks) IS
	'Return from when a declined task may be offered again; NULL if it may not';

-- Declines alone fail a session only when no Island is training any more, but a lost Island fails it at once. If that
-- was put off to ask the others again, their answer decides.
CREATE OR REPLACE FUNCTION federated.retry_has_failed(round federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN round.kind = 'train' AND (
		SELECT bool_or(t.state = 'dropped') AND bool_or(t.state = 'declined' AND t.retries > 0)
		FROM federated.tasks t WHERE t.round_id = round.id) IS TRUE;
END
$$;
COMMENT ON FUNCTION federated.retry_has_failed(federated.rounds) IS
	'Test whether a training round has lost an Island, and another one has declined it more than once';
