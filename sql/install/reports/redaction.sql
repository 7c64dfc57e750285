-- What a model card says about redaction. The coordinator knows what a workload demanded, but not what a site chose.
--
-- The rule for "x-personal" is that of python/federated/_workload/schema/schema.py.
-- test_card_redaction.py compares them.
-- A shape is one form that the value at a "path" can have. Its "parts" are the subschemas that all apply to it, and
-- those in "pending" still have to be added. Each is named by its JSON Pointer, as are the "outer" ones on the way there.

CREATE OR REPLACE FUNCTION federated.subschema(document jsonb, pointer text) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	node CONSTANT jsonb := document #> ARRAY(
		SELECT replace(replace(step, '~1', '/'), '~0', '~') FROM unnest((string_to_array(pointer, '/'))[2:]) step);
BEGIN
	IF node IS NULL THEN
		RAISE data_exception USING MESSAGE = 'the schema lacks the target of a reference';
	END IF;
	RETURN CASE node WHEN 'true' THEN '{}' WHEN 'false' THEN '{"not": {}}' ELSE node END;
END
$$;
COMMENT ON FUNCTION federated.subschema(jsonb, text) IS 'Return the part of a JSON Schema that a pointer names';

CREATE OR REPLACE FUNCTION federated.schema_members(node jsonb, pointer text, keyword text) RETURNS SETOF text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT concat_ws('/', pointer, keyword, generate_series(0, jsonb_array_length(node -> keyword) - 1))
	WHERE jsonb_typeof(node -> keyword) = 'array'
$$;
COMMENT ON FUNCTION federated.schema_members(jsonb, text, text) IS 'Return the pointers of a list of subschemas';

CREATE OR REPLACE FUNCTION federated.schema_branches(document jsonb, shape jsonb) RETURNS SETOF jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT shape || jsonb_build_object('parts', shape -> 'parts' || to_jsonb(pointer),
		'marks', shape -> 'marks' || coalesce(node -> 'x-personal', '[]'),
		'pending', ARRAY(
			SELECT jsonb_array_elements_text(shape -> 'pending')
			UNION SELECT federated.schema_members(node, pointer, 'allOf')
			UNION SELECT unnest(array_remove(ARRAY[node ->> '$ref', any_of, one_of], NULL))
			EXCEPT SELECT jsonb_array_elements_text(shape -> 'parts' || to_jsonb(pointer))))
	FROM (SELECT shape #>> '{pending,0}') p (pointer) CROSS JOIN federated.subschema(document, pointer) node
	LEFT JOIN federated.schema_members(node, pointer, 'anyOf') any_of ON true
	LEFT JOIN federated.schema_members(node, pointer, 'oneOf') one_of ON true
	WHERE NOT node @> '{"not": {}}'
$$;
COMMENT ON FUNCTION federated.schema_branches(jsonb, jsonb) IS
	'Add the first pending subschema to a shape, and return a shape for each branch of its unions';

CREATE OR REPLACE FUNCTION federated.schema_children(document jsonb, shape jsonb) RETURNS SETOF jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH parts AS (
		SELECT pointer, node FROM jsonb_array_elements_text(shape -> 'parts') pointer,
								  federated.subschema(document, pointer) node),
	children (step, member, pointer) AS (
		SELECT CASE WHEN shape ->> 'path' = '' THEN '' ELSE '.' END
				|| CASE WHEN key ~ E'^[^].["\\x01-\\x1f]+$' THEN key ELSE to_jsonb(key)::text END,
			   NULL, pointer || '/properties/' || replace(replace(key, '~', '~0'), '/', '~1')
		FROM parts, jsonb_object_keys(node -> 'properties') key
		UNION ALL
		-- The members of a tuple share a path, but each is a shape of its own.
		SELECT '[]', member, member
		FROM parts, unnest('{items,prefixItems}'::text[]) keyword, federated.schema_members(node, pointer, keyword) member
		UNION ALL
		SELECT '[]', NULL, CASE WHEN node ? keyword THEN pointer || '/' || keyword END
		FROM parts, LATERAL (SELECT CASE jsonb_typeof(node -> 'items') WHEN 'array' THEN 'additionalItems'
									ELSE 'items' END) k (keyword)
		WHERE node ? keyword OR node -> 'type' ? 'array' AND NOT node ?| '{items,prefixItems}')
	SELECT jsonb_build_object('path', (shape ->> 'path') || step, 'parts', '[]'::jsonb, 'marks', shape -> 'marks',
		'pending', array_remove(array_agg(pointer), NULL),
		'outer', shape -> 'outer' || to_jsonb(array_remove(array_agg(pointer), NULL)))
	FROM children WHERE NOT EXISTS (SELECT FROM children c WHERE shape -> 'outer' ? c.pointer)
	GROUP BY step, member
$$;
COMMENT ON FUNCTION federated.schema_children(jsonb, jsonb) IS
	'Return the shapes of the fields and items of a complete shape, or none where a recursive schema repeats';

-- Any text can be stored as a schema, and shared definitions can multiply the paths of a small one.
CREATE OR REPLACE FUNCTION federated.proposed_fields(schema text) RETURNS text[]
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp SET jit = off
AS $$
DECLARE
	max_steps CONSTANT integer := 5000;
	document jsonb;
BEGIN
	document := normalize(schema)::jsonb;
	IF NOT document @? 'strict $.** ? (@."x-personal" == false)' THEN
		RETURN '{}';
	END IF;
	RETURN (
		WITH RECURSIVE shapes (shape) AS (
			SELECT '{"path": "", "parts": [], "pending": ["#"], "marks": [], "outer": []}'::jsonb
			UNION ALL
			SELECT next.shape FROM shapes s, LATERAL (
				SELECT federated.schema_branches(document, s.shape) WHERE s.shape -> 'pending' <> '[]'
				UNION ALL
				SELECT federated.schema_children(document, s.shape) WHERE s.shape -> 'pending' = '[]') next (shape)),
		visited AS (SELECT shape FROM shapes LIMIT max_steps)
		SELECT ARRAY(
			SELECT shape ->> 'path' FROM visited
			-- These shapes take strings or numbers that the schema does not list.
			WHERE shape -> 'pending' = '[]' AND shape ->> 'path' <> '' AND NOT EXISTS (
				SELECT FROM jsonb_array_elements_text(shape -> 'parts') pointer, federated.subschema(document, pointer) node
				WHERE node ?| '{enum,const}'
				   OR NOT coalesce(node -> 'type' ?| '{string,number,integer}', NOT node ?| '{properties,items,prefixItems}'))
			GROUP BY 1 HAVING bool_and(shape -> 'marks' @> 'false' AND NOT shape -> 'marks' @> 'true'))
		WHERE (SELECT count(*) FROM visited) < max_steps);
EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.proposed_fields(text) IS
	'List the paths that a JSON Schema proposes as free of personal details; NULL if it is invalid or too large';

CREATE OR REPLACE FUNCTION federated.card_redaction(version federated.model_versions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH trainings AS (
		SELECT DISTINCT federated.training_of(w, v.version) AS training
		FROM federated.workloads w JOIN federated.model_versions v ON v.workload_id = w.id
		WHERE w.id = card_redaction.version.workload_id
		  AND v.id = ANY (federated.lineage_stages(card_redaction.version.id))),
	chats AS MATERIALIZED (
		SELECT training @> '{"options": {"redact": true}}' AS redacts,
			   federated.proposed_fields(coalesce(training #>> '{options,schema}', '{}')) AS paths
		FROM trainings WHERE training ->> 'recipe' = 'chat')
	SELECT concat_ws(' ',
		CASE WHEN bool_and(redacts) THEN 'The workload required redaction at every site. Redaction is no guarantee.'
			 WHEN bool_or(redacts) THEN 'The workload required redaction only in some sessions of this lineage.'
			 ELSE 'The workload did not require redaction, so each site decided for itself.' END,
		(SELECT 'Its schema proposed to exempt these fields as free of personal details: '
			|| string_agg(federated.markdown_field(path), ', ' ORDER BY path COLLATE "C")
			|| '. A site that agreed has trained on their values as they are.'
		 FROM (SELECT DISTINCT unnest(paths) FROM chats) proposed (path)),
		CASE WHEN bool_or(paths IS NULL) THEN 'Its schema may exempt fields that cannot be listed here.' END)
	FROM chats HAVING count(*) > 0
$$;
COMMENT ON FUNCTION federated.card_redaction(federated.model_versions) IS
	'Say whether the lineage of a chat model required redaction, and which fields it proposed to exempt';
