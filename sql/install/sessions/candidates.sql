-- The Islands that a session wants and accepts.

CREATE OR REPLACE FUNCTION federated.joined_islands(workload_id bigint) RETURNS SETOF bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
	SELECT i.id FROM federated.consents c,
		LATERAL (SELECT e.id, e.suspended_at, e.retired_at, e.max_islands FROM federated.effective_islands e
				 WHERE e.id = c.island_id OFFSET 0) i
	WHERE c.workload_id = joined_islands.workload_id AND i.suspended_at IS NULL AND i.retired_at IS NULL
	  AND i.max_islands IS NULL
$$;
COMMENT ON FUNCTION federated.joined_islands(bigint) IS
	'List the Islands that accept a workload and are neither suspended nor retired, online or not';

CREATE OR REPLACE FUNCTION federated.available_islands(workload_id bigint, among bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	consenting CONSTANT bigint[] := federated.consenting_islands(workload_id, among);
BEGIN
	RETURN ARRAY(SELECT i.id FROM federated.effective_islands i
				 WHERE i.id = ANY (consenting) AND i.suspended_at IS NULL AND i.retired_at IS NULL);
END
$$;
COMMENT ON FUNCTION federated.available_islands(bigint, bigint[]) IS
	'List those of some Islands that accept a workload and are neither suspended nor retired, online or not';

CREATE OR REPLACE FUNCTION federated.eligible_for(session federated.sessions) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.accepted_islands(session, federated.qualified_islands(session.workload_id,
		ARRAY(SELECT c.island_id FROM federated.consents c WHERE c.workload_id = session.workload_id)));
END
$$;
COMMENT ON FUNCTION federated.eligible_for(federated.sessions) IS
	'List the Islands that could join a session now, whether or not it has invited them';

CREATE OR REPLACE FUNCTION federated.ready_islands(session federated.sessions) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	ready CONSTANT bigint[] := federated.willing_islands(session, federated.eligible_for(session));
BEGIN
	RETURN ARRAY(SELECT i.host_id FROM federated.islands i WHERE i.id = ANY (ready) ORDER BY i.host_id COLLATE "C");
END
$$;
COMMENT ON FUNCTION federated.ready_islands(federated.sessions) IS
	'List the Islands that would train if a new session started now';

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

CREATE OR REPLACE FUNCTION federated.has_identity(island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN EXISTS (SELECT FROM federated.island_identities i WHERE i.island_id = has_identity.island_id); END $$;
COMMENT ON FUNCTION federated.has_identity(bigint) IS 'Test whether an Island has enrolled an identity key';

CREATE OR REPLACE FUNCTION federated.wanted_islands(config jsonb, workload_id bigint) RETURNS TABLE (id bigint, host_id text)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT i.id, i.host_id FROM federated.joined_islands(workload_id) j,
		LATERAL (SELECT a.id, a.host_id FROM federated.islands a WHERE a.id = j OFFSET 0) i
	WHERE federated.is_wanted(config, i.host_id)
$$;
COMMENT ON FUNCTION federated.wanted_islands(jsonb, bigint) IS
	'List those of joined_islands() that a config does not exclude';

-- An Island with a key refuses mode semi_honest, so one without a key must not lower the mode for it.
CREATE OR REPLACE FUNCTION federated.default_secagg_mode(config jsonb, workload_id bigint) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE bool_or(federated.has_identity(i.id)) WHEN true THEN 'active' WHEN false THEN 'semi_honest' END
	FROM federated.wanted_islands(config, workload_id) i
$$;
COMMENT ON FUNCTION federated.default_secagg_mode(jsonb, bigint) IS
	'Return the default secagg_mode of a session with this config, or NULL if none of its Islands has joined yet';

-- A session that was started before any of its Islands joined has no mode until its training starts.
CREATE OR REPLACE FUNCTION federated.requires_identity(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.config ? 'secagg_mode' OR NOT federated.uses_secagg(session.config) THEN
		RETURN session.config @> '{"secagg_mode": "active"}';
	END IF;
	RETURN federated.default_secagg_mode(session.config, session.workload_id) IS NOT DISTINCT FROM 'active';
END
$$;
COMMENT ON FUNCTION federated.requires_identity(federated.sessions) IS
	'Test whether a session admits only Islands that have an identity key';

CREATE OR REPLACE FUNCTION federated.accepts_island(session federated.sessions, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.is_wanted(session.config, (SELECT i.host_id FROM federated.islands i WHERE i.id = accepts_island.island_id))
		AND federated.outdated_fed(session, island_id) IS NULL AND federated.unmet_condition(session, island_id) IS NULL
		AND federated.unfit_device(session, island_id) IS NULL
		AND federated.outdated_consent(session.workload_id, island_id) IS NULL
		AND (NOT federated.requires_identity(session) OR federated.has_identity(island_id));
END
$$;
COMMENT ON FUNCTION federated.accepts_island(federated.sessions, bigint) IS
	'Whether a session takes an eligible Island: only one that its config lists, whose fed is new enough and whose'
	' conditions it meets, and in mode active of secure aggregation only one with an identity';

CREATE OR REPLACE FUNCTION federated.accepted_islands(session federated.sessions, among bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	listed CONSTANT jsonb := session.config -> 'islands';
	alike bigint[] := ARRAY(SELECT d.island_id
							FROM (SELECT * FROM federated.devices a WHERE a.island_id = ANY (among) OFFSET 0) d
							WHERE d.workload_id = session.workload_id);
BEGIN
	-- Devices of one group get the same answer, unless they are listed by name or claim to be a version of fed.
	alike := ARRAY(SELECT h.island_id FROM federated.heartbeats h
				   WHERE h.island_id = ANY (alike) AND NOT federated.states_version(h));
	RETURN federated.without_declining(session, ARRAY(
		SELECT unnest(array_agg(i.id)) FROM federated.islands i WHERE i.id = ANY (alike)
		GROUP BY i.group_name COLLATE "C", listed ? i.host_id HAVING federated.accepts_island(session, min(i.id))
		UNION ALL
		SELECT id FROM unnest(federated.ids_except(among, alike)) id WHERE federated.accepts_island(session, id)));
END
$$;
COMMENT ON FUNCTION federated.accepted_islands(federated.sessions, bigint[]) IS
	'List those of some Islands for which accepts_island() holds, and whose sites are ready';

-- A site states its terms in its data summary, and enforces them itself. The coordinator only avoids asking in vain.
CREATE OR REPLACE FUNCTION federated.site_terms(workload_id bigint, island_id bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((SELECT site.capabilities #> ARRAY['data', w.name, 'terms']
					 FROM federated.workloads w, federated.islands i JOIN federated.islands site ON site.host_id = coalesce(i.group_name, i.host_id)
					 WHERE w.id = site_terms.workload_id AND i.id = site_terms.island_id), '{}');
END
$$;
COMMENT ON FUNCTION federated.site_terms(bigint, bigint) IS
	'Return the terms that an Island or its group has stated for a workload: share, sum_slots, pairs, validate_only,'
	' evaluations_left, epsilon_left and conversations';
