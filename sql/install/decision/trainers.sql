-- The sites that trained a version, and the rule that an experiment without some of them does not replace it.
--
-- A session has its trainers while it exists. After that, kept_trainers has the sites, with a group as its name and a
-- count. Nothing is known of a deleted session that has no rows there.

CREATE OR REPLACE FUNCTION federated.ancestry(version_id bigint) RETURNS TABLE (version integer, session_id uuid)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH RECURSIVE line AS (
		SELECT v AS stored FROM federated.model_versions v WHERE v.id = version_id
		UNION ALL
		SELECT v FROM line JOIN federated.model_versions v ON v.id = (line.stored).parent_id
	)
	SELECT (stored).version, (federated.full_version(stored)).session_id FROM line
$$;
COMMENT ON FUNCTION federated.ancestry(bigint) IS
	'List a version and its ancestors with their sessions. The import has none';

CREATE OR REPLACE FUNCTION federated.training_sessions(version_id bigint) RETURNS uuid[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.full_version(federated.get_version(version_id));
	-- An import of weights that were exported from here has their history.
	original CONSTANT bigint := (
		SELECT min(o.id) FROM federated.model_versions i
		JOIN federated.model_versions o ON o.workload_id = i.workload_id AND o.digest = i.digest AND o.id < i.id
		WHERE i.id = coalesce(version.source_id, version.id));
BEGIN
	IF version.session_id IS NOT NULL AND federated.starts_afresh(version.workload_id) THEN
		RETURN ARRAY[version.session_id];
	END IF;
	RETURN ARRAY(SELECT DISTINCT a.session_id FROM federated.ancestry(version.id) a WHERE a.session_id IS NOT NULL)
		|| CASE WHEN original IS NOT NULL THEN federated.training_sessions(original) END;
END
$$;
COMMENT ON FUNCTION federated.training_sessions(bigint) IS
	'List the sessions whose updates are in a version, including deleted ones';

CREATE OR REPLACE FUNCTION federated.trainers_in(sessions uuid[]) RETURNS SETOF federated.islands
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT i.* FROM federated.islands i
	WHERE i.id IN (SELECT p.island_id
				   FROM federated.sessions s JOIN federated.participants p ON p.session_id = s.id,
						federated.contributors(s) fitted
				   WHERE s.id = ANY (sessions) AND (p.rounds_completed > 0 OR federated.draws_islands(s.config))
					 AND (fitted IS NULL OR p.island_id = ANY (fitted)))
$$;
COMMENT ON FUNCTION federated.trainers_in(uuid[]) IS
	'List the Islands that trained in existing sessions, or may have if sampling was secret';

CREATE OR REPLACE FUNCTION federated.sites_in(sessions uuid[]) RETURNS TABLE (site text, members bigint)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT t.site, max(t.members)
	FROM (SELECT coalesce(i.group_name, i.host_id), nullif(count(i.group_name), 0)
		  FROM federated.trainers_in(sessions) i GROUP BY 1
		  UNION ALL
		  SELECT k.site, k.members FROM federated.kept_trainers k WHERE k.session_id = ANY (sessions)) t (site, members)
	GROUP BY t.site
$$;
COMMENT ON FUNCTION federated.sites_in(uuid[]) IS
	'List the sites that are known to have trained in existing or deleted sessions';

CREATE OR REPLACE FUNCTION federated.has_unknown_trainers(sessions uuid[]) RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT EXISTS (SELECT FROM unnest(sessions) listed
				   WHERE NOT EXISTS (SELECT FROM federated.sessions s WHERE s.id = listed)
					 AND NOT EXISTS (SELECT FROM federated.kept_trainers k WHERE k.session_id = listed))
$$;
COMMENT ON FUNCTION federated.has_unknown_trainers(uuid[]) IS
	'Return whether one of these sessions was deleted without a record of its sites';

CREATE OR REPLACE FUNCTION federated.keep_trainers(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	INSERT INTO federated.kept_trainers
	SELECT session.id, t.site, t.members, session.workload_id FROM federated.sites_in(ARRAY[session.id]) t;
END
$$;
COMMENT ON FUNCTION federated.keep_trainers(federated.sessions) IS
	'Keep the sites of a session that is about to be deleted';

CREATE OR REPLACE FUNCTION federated.excluded_trainers(session federated.sessions, version federated.model_versions,
													   is_full boolean) RETURNS TABLE (site text, excluded bigint)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
	WITH lineage AS MATERIALIZED (
		SELECT sessions, federated.has_unknown_trainers(sessions) AS is_unknown
		FROM federated.training_sessions(version.id) sessions
	), kept AS MATERIALIZED (
		SELECT t.site, coalesce(t.members, 1) AS trained FROM lineage, federated.sites_in(lineage.sessions) t
	), concerned AS MATERIALIZED (
		SELECT c.id, bool_or(c.joined) AS joined, bool_or(c.trained) AS trained
		FROM (SELECT id, true, false FROM federated.joined_islands(session.workload_id) id
			  UNION ALL SELECT t.id, false, true FROM lineage, federated.trainers_in(lineage.sessions) t
			  -- Deleted sessions have kept only the number of a site's trainers, so any of its Islands stand in for them.
			  UNION ALL SELECT m.id, false, false FROM kept k, LATERAL (
				  SELECT a.id FROM federated.islands a
				  WHERE (a.host_id = k.site OR a.group_name = k.site) AND a.max_islands IS NULL
					AND NOT session.config -> 'islands' ? k.site AND NOT session.config -> 'islands' ? a.host_id
				  LIMIT k.trained) m) c (id, joined, trained)
		GROUP BY c.id
	), islands AS MATERIALIZED (
		SELECT coalesce(i.group_name, i.host_id) AS site, c.joined,
			   NOT federated.is_wanted(session.config, i.host_id) AS is_unlisted,
			   NOT is_full OR i.id IN (SELECT p.island_id FROM federated.participants p
									   WHERE p.session_id = session.id) AS has_place,
			   c.trained OR l.is_unknown AND c.joined AND i.registered_at <= version.created_at
					  AND NOT federated.site_terms(session.workload_id, i.id) @> '{"validate_only": true}' AS trained
		FROM lineage l, concerned c, LATERAL (SELECT * FROM federated.islands a WHERE a.id = c.id OFFSET 0) i
	)
	SELECT i.site, greatest(
		-- A limit may give a group's places to other members, so only their number counts then.
		count(*) FILTER (WHERE i.trained AND i.is_unlisted),
		least(count(*), greatest(max(k.trained), count(*) FILTER (WHERE i.trained)))
			- count(*) FILTER (WHERE i.has_place AND NOT i.is_unlisted))
	FROM islands i LEFT JOIN kept k USING (site)
	-- An Island that has left matters only where a list drops its training along with the base.
	WHERE i.joined OR i.is_unlisted AND version.id <> federated.baseline_id(session)
	GROUP BY i.site
$$;
COMMENT ON FUNCTION federated.excluded_trainers(federated.sessions, federated.model_versions, boolean) IS
	'Count by site the Islands that trained a version, or may have, and that a session''s list or limit keeps out';

-- Sampling and drop-outs exclude nobody: only the config keys islands and max_participants do.
CREATE OR REPLACE FUNCTION federated.experiment_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_full CONSTANT boolean := session.given ? 'max_participants'
		AND NOT federated.is_intermittent(session.config)
		AND (SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id)
			>= federated.most_participants(session.config);
BEGIN
	IF session.rules @> '{"repeats_islands": true}' THEN
		session.config := session.config - 'islands';
	END IF;
	IF NOT is_full AND NOT session.config ? 'islands' OR session.upper_session IS NOT NULL
		OR federated.continues_current(session) AND NOT federated.starts_afresh(session.workload_id)
		OR federated.replaces_old_split(session) THEN
		RETURN NULL;
	END IF;
	RETURN (
		SELECT federated.message('experiment', format(CASE WHEN federated.continues_current(session)
				THEN 'the fit excluded %2$s of the Islands whose rows are in the current version, %1$s'
				ELSE 'the session did not start from the current version, %s, and excluded %s of the Islands that'
					 ' trained it' END, v.version, sum(t.excluded)),
			-- Only the workload's owner may know the sites of other creators' sessions.
			array_agg(t.site ORDER BY t.site COLLATE "C") FILTER (WHERE w.owner_role = session.owner_role))
		FROM federated.workloads w, federated.current_version(w.id) v,
			 federated.excluded_trainers(session, v, is_full) t
		WHERE w.id = session.workload_id AND t.excluded > 0
		GROUP BY v.version);
END
$$;
COMMENT ON FUNCTION federated.experiment_veto(federated.sessions) IS
	'Object if a fresh start has excluded Islands that trained the current version';
