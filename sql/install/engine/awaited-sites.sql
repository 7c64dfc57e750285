-- The wait for sites that have joined a workload, but are offline when one of its sessions starts, and for
-- sites that are still joining a workload with an epsilon.
--
-- A site that returns a minute after the start would miss the whole session. A creator who sets min_participants has
-- said how many Islands are enough, and sessions that admit newcomers lose nothing by starting.

CREATE OR REPLACE FUNCTION federated.awaits_sites(session federated.sessions, workload federated.workloads)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN session.kind = 'training' AND 'min_participants' <> ALL (federated.given_settings(session, workload))
		AND NOT federated.is_intermittent(session.config) AND NOT session.config @> '{"allow_join": true}';
END
$$;
COMMENT ON FUNCTION federated.awaits_sites(federated.sessions, federated.workloads) IS
	'Return whether a new session waits for offline sites although it has min_participants';

-- A region that waited would miss the deadline of its parent's round.
CREATE OR REPLACE FUNCTION federated.awaits_sites_until(session federated.sessions) RETURNS timestamptz
LANGUAGE sql STABLE
RETURN CASE WHEN session.rules @> '{"awaits_sites": true}' AND session.upper_session IS NULL
			THEN least(coalesce(session.created_at, statement_timestamp()) + interval '5 minutes',
					   session.recruit_deadline) END;
COMMENT ON FUNCTION federated.awaits_sites_until(federated.sessions) IS
	'Return the time at which a session stops waiting for offline sites, or NULL if it waits for none';

-- A creator's predicate can be slow, so only its stored result counts here (judge_islands()).
CREATE OR REPLACE FUNCTION federated.is_expected_back(session federated.sessions, island federated.islands)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN island.suspended_at IS NULL
		AND (SELECT greatest(p.last_seen, p.stopped_at) > statement_timestamp() - interval '7 days'
			 FROM federated.presence(session.workload_id, island.id) p)
		AND NOT EXISTS (SELECT FROM federated.participants p
						WHERE p.session_id = session.id AND p.island_id = island.id AND p.left_at IS NOT NULL)
		AND (SELECT CASE WHEN c.judged = island.revision THEN c.unmet
						 ELSE federated.unmet_requirement(w.requirements - 'predicate', island.capabilities) END IS NULL
			 FROM federated.consents c, federated.workloads w
			 WHERE c.island_id = island.id AND c.workload_id = session.workload_id AND w.id = session.workload_id)
		AND federated.accepts_island(session, island.id);
END
$$;
COMMENT ON FUNCTION federated.is_expected_back(federated.sessions, federated.islands) IS
	'Return whether an Island was seen in the last week, and could join a session if it were online';

-- A workload's epsilon never renews, so a later session cannot make up for a site that this one has missed.
-- A site redeems its code before it accepts the workload, so a token that was issued recently counts too.
CREATE OR REPLACE FUNCTION federated.joining_sites(session federated.sessions) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM federated.workloads w WHERE w.id = session.workload_id AND w.training ? 'privacy') THEN
		RETURN '{}';
	END IF;
	RETURN ARRAY(
		SELECT DISTINCT i.host_id FROM federated.tokens t JOIN federated.islands i ON i.host_id = t.host_id
		WHERE t.workload_id = session.workload_id AND t.revoked_at IS NULL AND t.expires_at > statement_timestamp()
		  AND (t.role = 'federated_invited' OR t.issued_at > statement_timestamp() - interval '1 hour')
		  AND i.suspended_at IS NULL AND i.max_islands IS NULL AND i.group_name IS NULL
		  AND federated.is_wanted(session.config, i.host_id)
		  AND NOT EXISTS (SELECT FROM federated.consents c WHERE c.island_id = i.id AND c.workload_id = t.workload_id));
END
$$;
COMMENT ON FUNCTION federated.joining_sites(federated.sessions) IS
	'List the invited sites that have not yet accepted a session''s workload, if that workload has an epsilon';

CREATE OR REPLACE FUNCTION federated.awaited_sites(session federated.sessions, ready bigint[]) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	absent bigint[];
BEGIN
	IF (federated.awaits_sites_until(session) > statement_timestamp()) IS NOT TRUE
		OR cardinality(ready) >= federated.most_participants(session.config) THEN
		RETURN '{}';
	END IF;
	absent := federated.ids_except(
		ARRAY(SELECT c.island_id FROM federated.consents c WHERE c.workload_id = session.workload_id), ready);
	absent := federated.without_declining(session, ARRAY(
		SELECT i.id FROM federated.islands i WHERE i.id = ANY (absent)
		AND CASE WHEN i.group_name IS NULL THEN federated.is_expected_back(session, i) END));
	IF absent <> '{}' THEN
		absent := federated.ids_except(federated.willing_islands(session, ready || absent), ready);
	END IF;
	RETURN ARRAY(SELECT site FROM unnest(ARRAY(SELECT i.host_id FROM federated.islands i WHERE i.id = ANY (absent))
										 || federated.joining_sites(session)) site
				 ORDER BY site COLLATE "C");
END
$$;
COMMENT ON FUNCTION federated.awaited_sites(federated.sessions, bigint[]) IS
	'List the sites for which a planned or recruiting session waits now, beside the Islands that are ready';

CREATE OR REPLACE FUNCTION federated.awaited_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	until CONSTANT timestamptz := federated.awaits_sites_until(session);
	ready bigint[];
	sites text[];
	joining text[];
	action text;
BEGIN
	IF session.status <> 'recruiting' OR (until > statement_timestamp()) IS NOT TRUE THEN
		RETURN;
	END IF;
	-- An Island that is online is invited within a moment, so it is not reported as awaited.
	ready := federated.eligible_for(session);
	IF cardinality(federated.willing_islands(session, ready)) < (session.config -> 'min_participants')::integer THEN
		RETURN;
	END IF;
	sites := federated.awaited_sites(session, ready);
	IF sites = '{}' THEN
		RETURN;
	END IF;
	joining := federated.joining_sites(session);
	action := CASE WHEN joining = '{}' THEN 'come online' WHEN joining @> sites THEN 'join'
				   ELSE 'join or come online' END;
	IF session.id IS NULL THEN
		RETURN NEXT federated.message('sites_awaited', format(
			'the session would wait up to five minutes for %s to %s', federated.first_names(sites), action), sites)
			|| '{"hint": "To start at once, set min_participants"}';
	ELSE
		RETURN NEXT federated.message('sites_awaited', format(
			'waiting for %s to %s; training begins at %s UTC at the latest', federated.first_names(sites), action,
			to_char(until AT TIME ZONE 'UTC', 'HH24:MI:SS')), sites) || jsonb_build_object('until', until);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.awaited_notice(federated.sessions) IS
	'Say for which sites a session with enough Islands waits, and until when';
