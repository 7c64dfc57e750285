-- Versions that contain updates from Islands that no longer take part in their workload.

CREATE OR REPLACE FUNCTION federated.check_lineage(version_id bigint, max_size bigint,
	OUT joined bigint[], OUT departed jsonb, OUT is_partial boolean)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	SELECT coalesce(array_agg(l.island_id) FILTER (WHERE NOT l.departed), '{}'),
		   federated.island_summary(array_agg(l.host_id) FILTER (WHERE l.departed),
									array_agg(l.group_name) FILTER (WHERE l.departed)),
		   bool_or(l.gap = 'too_large') IS TRUE
	INTO joined, departed, is_partial
	FROM federated.lineage_islands(federated.lineage_stages(version_id), max_size) l;
END
$$;
COMMENT ON FUNCTION federated.check_lineage(bigint, bigint) IS
	'List the Islands in a version that still take part, summarize the others, and say whether max_size left any out';

CREATE OR REPLACE FUNCTION federated.departure_notices(code text, subject text, departed jsonb, is_partial boolean)
RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF departed IS NOT NULL THEN
		RETURN NEXT federated.message(code,
			format('%s contains updates from %s, which no longer %s part', subject, departed ->> 'text',
				   CASE departed ->> 'count' WHEN '1' THEN 'takes' ELSE 'take' END),
			ARRAY(SELECT jsonb_array_elements_text(departed -> 'names')));
	END IF;
	IF is_partial THEN
		RETURN NEXT federated.message('departures_unchecked', format('%s has too many participants to check whether'
			' all still take part; the view federated.version_islands lists them', subject));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.departure_notices(text, text, jsonb, boolean) IS
	'List the notices that a version contains departed Islands, and that its check was cut short';

CREATE OR REPLACE FUNCTION federated.warn_of_departed(version federated.model_versions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.warn(notice ->> 'text', hint => CASE notice ->> 'code' WHEN 'departed_in_current' THEN
		'The workload''s page and the view federated.version_islands show which versions are affected.' END)
	FROM federated.check_lineage(version.id, max_size => 120000) c, federated.departure_notices(
		'departed_in_current', format('version %s', version.version), c.departed, c.is_partial) notice;
END
$$;
COMMENT ON FUNCTION federated.warn_of_departed(federated.model_versions) IS
	'Warn the caller if a version contains updates from departed Islands, or may do so';

CREATE OR REPLACE FUNCTION federated.affected_versions(version_ids bigint[], first_trained integer)
RETURNS TABLE (islands jsonb, versions integer[])
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
	stages CONSTANT bigint[] := federated.lineage_stages(VARIADIC version_ids);
BEGIN
	RETURN QUERY
	WITH RECURSIVE links AS MATERIALIZED (
		SELECT v.id, v.version, federated.previous_stage(v.id) AS previous_id, v.id = ANY (version_ids) AS is_listed
		FROM federated.model_versions v WHERE v.id = ANY (stages)
	), sources AS MATERIALIZED (
		-- Gaps share entry 0. Each of the first 20 departed sites has its own, and all others share the last one.
		SELECT l.*, CASE WHEN l.departed THEN least(21, dense_rank() OVER (
			PARTITION BY l.departed ORDER BY coalesce(l.group_name, l.host_id) COLLATE "C")) ELSE 0 END AS entry
		FROM federated.lineage_islands(stages) l WHERE l.departed IS NOT FALSE
	), affected AS (
		SELECT added.entry, k.id, k.version, k.is_listed
		FROM (SELECT DISTINCT s.entry, n FROM sources s, unnest(s.added_in) n WHERE n >= first_trained) added
		JOIN links k ON k.version = added.n
		UNION
		SELECT a.entry, k.id, k.version, k.is_listed FROM affected a JOIN links k ON k.previous_id = a.id
	)
	SELECT (SELECT federated.island_summary(array_agg(s.host_id), array_agg(s.group_name))
				   || jsonb_build_object('statuses', array_agg(DISTINCT s.status))
			FROM sources s WHERE s.entry = a.entry AND s.departed),
		   array_agg(a.version ORDER BY a.version DESC)
	FROM affected a WHERE a.is_listed GROUP BY a.entry ORDER BY a.entry;
END
$$;
COMMENT ON FUNCTION federated.affected_versions(bigint[], integer) IS
	'List for each departed site which of some versions contain it. A row without Islands lists those with gaps';

-- Nearly every version descends from an import. One that precedes all training cannot hold updates that were sent to
-- this workload, so it does not cast doubt on its descendants. It is still never offered as free of a site's data.
CREATE OR REPLACE FUNCTION federated.departures(workload_id bigint) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
	first_trained CONSTANT integer := (SELECT min(v.version) FROM federated.model_versions v
									   WHERE v.workload_id = workload.id AND v.parent_id IS NOT NULL);
	listed CONSTANT bigint[] := ARRAY(
		SELECT v.id FROM federated.model_versions v
		WHERE v.workload_id = workload.id AND federated.knows_version(v)
		  AND (v.published_at IS NOT NULL OR v.id IN (SELECT t.version_id FROM federated.version_tags t)));
BEGIN
	RETURN (
		WITH affected AS (SELECT * FROM federated.affected_versions(listed, first_trained))
		SELECT json_build_object(
			'sites', ARRAY(SELECT a.islands || jsonb_build_object('versions', a.versions)
						   FROM affected a WHERE a.islands IS NOT NULL),
			'unknown', ARRAY(SELECT unnest(a.versions) FROM affected a WHERE a.islands IS NULL),
			'newest_without', max(v.version) FILTER (WHERE v.parent_id IS NOT NULL),
			'initial_import', max(v.version) FILTER (WHERE v.parent_id IS NULL))
		FROM federated.model_versions v
		WHERE v.id = ANY (listed) AND v.status = 'ready' AND v.kind IS DISTINCT FROM 'fold'
		  AND v.version NOT IN (SELECT unnest(a.versions) FROM affected a));
END
$$;
COMMENT ON FUNCTION federated.departures(bigint) IS
	'Say which published or tagged versions contain departed sites, and which is the newest with weights that does not';
GRANT EXECUTE ON FUNCTION federated.departures(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;
