-- Sites that train in batch jobs, and so wait in a scheduler's queue.
--
-- Such a site states batch.WORKLOAD of its capabilities: max_wait in seconds, and whether its job is queued. Nobody
-- verifies this, so the wait has an upper limit, and never overrides a deadline that the creator has chosen.

CREATE OR REPLACE FUNCTION federated.batch_sites(session federated.sessions, round federated.rounds)
RETURNS TABLE (host_id text, max_wait numeric, is_queued boolean)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	workload CONSTANT text := (SELECT w.name FROM federated.workloads w WHERE w.id = session.workload_id);
BEGIN
	-- These rounds do not wait for any one Island, and may have a whole fleet's tasks.
	IF federated.is_intermittent(session.config) OR federated.is_buffered(session.config) THEN
		RETURN;
	END IF;
	RETURN QUERY
	SELECT i.host_id, least(federated.amount_of(i.stated -> 'max_wait'), 7 * 86400), i.stated @> '{"queued": true}'
	FROM federated.tasks t,
		LATERAL (SELECT a.host_id, a.capabilities #> ARRAY['batch', workload] AS stated
				 FROM federated.islands a WHERE a.id = t.island_id OFFSET 0) i
	WHERE t.round_id = round.id AND t.state = 'assigned' AND federated.amount_of(i.stated -> 'max_wait') IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.batch_sites(federated.sessions, federated.rounds) IS
	'List the sites that owe a round their task and train in batch jobs, each with its longest wait in seconds';

-- A region that waited would miss the deadline of its parent's round.
CREATE OR REPLACE FUNCTION federated.awaits_jobs(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN session.upper_session IS NULL AND NOT session.config ? 'grace'
		AND (SELECT 'round_timeout' <> ALL (federated.given_settings(session, w))
			 FROM federated.workloads w WHERE w.id = session.workload_id);
END
$$;
COMMENT ON FUNCTION federated.awaits_jobs(federated.sessions) IS
	'Test whether the rounds of a session add a site''s longest wait to their deadline';

-- A round may take several jobs, so it makes no difference whether one is queued or running just now.
CREATE OR REPLACE FUNCTION federated.awaited_job(session federated.sessions, round federated.rounds) RETURNS timestamptz
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF round.state <> 'open' OR NOT federated.awaits_jobs(session) THEN
		RETURN NULL;
	END IF;
	RETURN (SELECT max(least(statement_timestamp(), round.opened_at + make_interval(secs => b.max_wait)))
			FROM federated.batch_sites(session, round) b);
END
$$;
COMMENT ON FUNCTION federated.awaited_job(federated.sessions, federated.rounds) IS
	'Return the time until which a round has waited for batch jobs, from which its timeout counts; NULL if it has not';

CREATE OR REPLACE FUNCTION federated.job_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	round CONSTANT federated.rounds := federated.open_round_of(session.id);
BEGIN
	-- The notice would reveal who was drawn.
	IF session.status <> 'training' OR round.id IS NULL OR federated.draws_islands(session.config) THEN
		RETURN;
	END IF;
	RETURN QUERY
	SELECT federated.message('job_queued', format('%s is waiting for its batch job to start, for up to %s',
			b.host_id, federated.duration_words(b.max_wait)), ARRAY[b.host_id])
		|| CASE WHEN federated.awaits_jobs(session) THEN '{}' ELSE jsonb_build_object('hint',
			'The round keeps its deadline. A session waits for queued jobs if it sets neither round_timeout nor grace') END
	FROM federated.batch_sites(session, round) b WHERE b.is_queued ORDER BY b.host_id COLLATE "C" LIMIT 5;
END
$$;
COMMENT ON FUNCTION federated.job_notices(federated.sessions) IS
	'Name the sites whose task in the open round waits in a scheduler''s queue';
