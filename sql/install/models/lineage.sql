-- Lineage: ancestors and descendants of a version.

-- Through versions between rounds, of which only their owners know. A lineage is a long chain, so each level of the
-- recursion must look its children up by the index: a join could read the whole table once for every version.
CREATE OR REPLACE FUNCTION federated.version_depths() RETURNS TABLE (id bigint, root_id bigint, depth integer)
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
	WITH RECURSIVE tree AS (
		SELECT v.id, v.id AS root_id, 0 AS depth FROM federated.model_versions v WHERE v.parent_id IS NULL
		UNION ALL
		SELECT child.id, t.root_id, t.depth + 1
		FROM tree t, LATERAL (SELECT v.id FROM federated.model_versions v WHERE v.parent_id = t.id OFFSET 0) child
	)
	SELECT t.id, t.root_id, t.depth
	FROM tree t JOIN federated.model_versions v ON v.id = t.id JOIN federated.workloads w ON w.id = v.workload_id
	WHERE v.published_at IS NOT NULL OR (SELECT federated.caller_name()) IN (v.owner_role, w.owner_role)
	   OR (SELECT federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor'))
$$;
COMMENT ON FUNCTION federated.version_depths() IS 'The import that each version descends from, of those that the caller may know, and how many rounds ago';
GRANT EXECUTE ON FUNCTION federated.version_depths() TO federated_admin, federated_creator, federated_viewer, federated_auditor;

-- The export may come from another coordinator, where the same name and number mean another model.
CREATE OR REPLACE FUNCTION federated.base_origin_id(version_id bigint) RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT o.id
	FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
	CROSS JOIN LATERAL (SELECT federated.training_of(w, v.version) #> '{base,origin}') t (origin)
	JOIN federated.workloads ow ON ow.name = t.origin ->> 'workload'
	JOIN federated.model_versions o ON o.workload_id = ow.id AND to_jsonb(o.version) = t.origin -> 'version'
	WHERE v.id = version_id AND encode(o.digest, 'hex') = t.origin ->> 'digest'
$$;
COMMENT ON FUNCTION federated.base_origin_id(bigint) IS
	'Return the version whose merged export is the base model of this version; NULL if this coordinator has none';

CREATE OR REPLACE FUNCTION @extschema@.federated_lineage(version_id bigint)
RETURNS TABLE (direction text, depth integer, id bigint, version integer, parent_version integer, status text,
			   published boolean, current boolean, tags text[], session_id uuid, round integer)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
BEGIN
	PERFORM federated.get_version(federated_lineage.version_id);
	RETURN QUERY
	WITH RECURSIVE ancestors AS (
		SELECT v.id, v.parent_id, 0 AS depth FROM federated.model_versions v WHERE v.id = federated_lineage.version_id
		UNION ALL
		SELECT v.id, v.parent_id, a.depth - 1 FROM ancestors a JOIN federated.model_versions v ON v.id = a.parent_id
	), descendants AS (
		SELECT federated_lineage.version_id AS id, 0 AS depth
		UNION ALL
		SELECT v.id, d.depth + 1 FROM descendants d JOIN federated.model_versions v ON v.parent_id = d.id
	), family AS (
		SELECT federated.base_origin_id(federated_lineage.version_id) AS id, min(a.depth) - 1 AS depth, 'base' AS direction
		FROM ancestors a
		UNION ALL
		SELECT a.id, a.depth, CASE a.depth WHEN 0 THEN 'self' ELSE 'ancestor' END FROM ancestors a
		UNION ALL
		SELECT d.id, d.depth, 'descendant' FROM descendants d WHERE d.depth > 0
	)
	SELECT f.direction, f.depth,
		   v.id, v.version, p.version, v.status, v.published_at IS NOT NULL, h.version_id IS NOT NULL,
		   federated.tag_list(v.id), coalesce(v.session_id, federated.private_session_of(v.id)), v.round_no
	FROM family f
	JOIN federated.model_versions v ON v.id = f.id
	LEFT JOIN federated.model_versions p ON p.id = v.parent_id
	LEFT JOIN federated.workload_heads h ON h.version_id = v.id
	WHERE federated.knows_version(v)
	ORDER BY f.depth, v.version;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_lineage(bigint) IS
	'List a version, its ancestors (depth below 0) and its descendants (depth above 0), round by round. If its'
	' base model is the merged export of another version, that one comes first, with the direction "base"';
GRANT EXECUTE ON FUNCTION @extschema@.federated_lineage(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;
