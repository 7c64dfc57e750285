-- Versions that a site cannot evaluate, because it has changed its split since it trained them.
--
-- Its held-out rows may have been training rows of such a version, which would flatter it. The site states the time of
-- the change in its terms.

CREATE OR REPLACE FUNCTION federated.split_changed_at(terms jsonb) RETURNS timestamptz
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT to_timestamp(jsonb_path_query_first(terms, '$.split_changed_at ? (@ > 0 && @ < 1e11)')::float8)
$$;
COMMENT ON FUNCTION federated.split_changed_at(jsonb) IS
	'Return when a site with these terms last changed its split; NULL if it never has';

CREATE OR REPLACE FUNCTION federated.has_old_split(version_id bigint, island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT bigint := (federated.get_version(version_id)).workload_id;
	changed_at CONSTANT timestamptz := federated.split_changed_at(federated.site_terms(workload, island_id));
	earlier uuid[];
BEGIN
	IF changed_at IS NULL THEN
		RETURN false;
	END IF;
	-- The first version of a deleted session stands in for its start.
	earlier := ARRAY(
		SELECT trained FROM unnest(federated.training_sessions(version_id)) trained
		WHERE changed_at > coalesce((SELECT s.started_at FROM federated.sessions s WHERE s.id = trained), (
			SELECT min(v.created_at) FROM federated.model_versions v
			WHERE v.workload_id = workload AND (federated.full_version(v)).session_id = trained)));
	RETURN federated.has_unknown_trainers(earlier) OR EXISTS (
		SELECT FROM federated.sites_in(earlier) t, federated.islands i
		WHERE i.id = has_old_split.island_id AND t.site = coalesce(i.group_name, i.host_id));
END
$$;
COMMENT ON FUNCTION federated.has_old_split(bigint, bigint) IS
	'Return whether an Island''s site has trained a version, or one of its ancestors, before it changed its split';

CREATE OR REPLACE FUNCTION federated.task_has_old_split(session federated.sessions, round federated.rounds,
														island_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	changed_at CONSTANT timestamptz := federated.split_changed_at(federated.site_terms(session.workload_id, island_id));
BEGIN
	IF changed_at IS NULL THEN
		RETURN false;
	END IF;
	RETURN session.started_at < changed_at OR federated.has_old_split(round.base_version_id, island_id);
END
$$;
COMMENT ON FUNCTION federated.task_has_old_split(federated.sessions, federated.rounds, bigint) IS
	'Return whether an Island must not evaluate the version of its task';

CREATE OR REPLACE FUNCTION federated.old_split_sites(version_id bigint) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	workload CONSTANT federated.workloads := (
		SELECT w FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
		WHERE v.id = version_id);
BEGIN
	RETURN ARRAY(
		SELECT site.host_id
		FROM (SELECT * FROM federated.islands i
			  WHERE workload.training IS NOT NULL AND i.group_name IS NULL
				AND i.capabilities #> ARRAY['data', workload.name, 'terms'] ? 'split_changed_at' OFFSET 0) site
		WHERE federated.has_old_split(version_id, site.id) ORDER BY site.host_id COLLATE "C");
END
$$;
COMMENT ON FUNCTION federated.old_split_sites(bigint) IS 'List the sites that cannot evaluate a version';

CREATE OR REPLACE FUNCTION federated.replaces_old_split(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.old_split_sites((federated.current_version(session.workload_id)).id) <> '{}'
		AND federated.old_split_sites(session.current_version_id) = '{}'
		AND federated.old_split_sites(session.base_version_id) = '{}';
END
$$;
COMMENT ON FUNCTION federated.replaces_old_split(federated.sessions) IS
	'Return whether all sites can evaluate a session''s versions, but not the current version';

CREATE OR REPLACE FUNCTION federated.old_split_notice(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.get_version(
		coalesce(session.result_version_id, session.current_version_id, session.base_version_id));
	sites CONSTANT text[] := federated.old_split_sites(version.id);
BEGIN
	IF sites = '{}' OR federated.starts_afresh(session.workload_id) THEN
		RETURN NULL;
	END IF;
	RETURN federated.message('old_split', format(
		'these sites have a new split, and cannot evaluate version %s or its descendants, which were trained on the old'
		' one: %s', version.version, federated.first_names(sites)), sites[:10])
		|| jsonb_build_object('hint', 'Train from version 1, with "base_version": "1"',
							  'fed_hint', 'Train from version 1, with --config base_version=1');
END
$$;
COMMENT ON FUNCTION federated.old_split_notice(federated.sessions) IS
	'Name the sites that cannot evaluate a session''s versions; NULL if there are none';
