-- The paths below /api/v1/federated/ as an OpenAPI 3 document: what the caller may use, read from the catalog. What
-- an endpoint takes stands in its comment, with the types that it had before PostgREST was given text.

CREATE OR REPLACE FUNCTION federated.openapi_type(type text) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE
		WHEN type LIKE '%[]' THEN jsonb_build_object('type', 'array', 'items', federated.openapi_type(left(type, -2)))
		WHEN type ~ '^[A-Z]' THEN jsonb_build_object('$ref', '#/components/schemas/' || type)
		WHEN type = 'integer' THEN '{"type": "integer", "format": "int32"}'
		WHEN type = 'bigint' THEN '{"type": "integer", "format": "int64"}'
		WHEN type IN ('numeric', 'float8', 'real', 'double precision') THEN '{"type": "number"}'
		WHEN type = 'boolean' THEN '{"type": "boolean"}'
		WHEN type = 'uuid' THEN '{"type": "string", "format": "uuid"}'
		WHEN type IN ('timestamptz', 'timestamp with time zone') THEN '{"type": "string", "format": "date-time"}'
		WHEN type IN ('json', 'jsonb') THEN '{}'
		ELSE '{"type": "string"}' END;
END
$$;
COMMENT ON FUNCTION federated.openapi_type(text) IS 'An SQL type as a JSON schema; a name with a capital is a schema of the document';

-- "name type, name type DEFAULT value".
CREATE OR REPLACE FUNCTION federated.openapi_fields(columns text, OUT name text, OUT type text, OUT preset text) RETURNS SETOF record
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT part[1], part[2], part[3]
	FROM regexp_matches(columns, E'(\\w+) (\\w+(?: with time zone| precision)?(?:\\[\\])?)(?: DEFAULT ([^,]+))?', 'g') part
$$;
COMMENT ON FUNCTION federated.openapi_fields(text) IS 'Columns or arguments with their types and defaults';

CREATE OR REPLACE FUNCTION federated.openapi_object(columns text) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('type', 'object', 'properties', jsonb_object_agg(f.name,
		CASE WHEN t.schema ? 'type' THEN t.schema || '{"nullable": true}' ELSE t.schema END))
	FROM federated.openapi_fields(columns) f CROSS JOIN LATERAL federated.openapi_type(f.type) t (schema)
$$;
COMMENT ON FUNCTION federated.openapi_object(text) IS 'An answered object, whose members can all be null';

CREATE OR REPLACE FUNCTION federated.openapi_schemas() RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object(
		'Error', federated.openapi_object('code text, message text, details text, hint text'),
		'Participant', federated.openapi_object('host_id text, status text, rounds_completed integer, total_samples bigint, approved_samples bigint,
			reason text, last_seen timestamptz, metrics json, result_evaluation json, contribution json'),
		'Round', federated.openapi_object('round integer, kind text, state text, tasks integer, updates integer, samples bigint,
			base_version_id bigint, result_version_id bigint, deadline timestamptz, opened_at timestamptz, closed_at timestamptz,
			evaluation json, training json'),
		'Session', federated.openapi_object('id uuid, name text, status text, current_round integer, total_rounds integer,
			participants Participant[], reason text, owner text, workload_id bigint, workload text, config json, given json,
			base_version integer, result_version integer, created_at timestamptz, started_at timestamptz, finished_at timestamptz,
			last_error text, secure_aggregation json, credits json, rounds Round[], privacy json, recruiting json, notices text[],
			upper_session uuid, kind text, outcome json, reason_details json, notice_details json,
			expected_duration json, settings_note json, ending json, continues uuid, continued_by uuid,
			warnings json'))
		|| (SELECT jsonb_object_agg(initcap(c.relname), federated.openapi_object(
				(SELECT string_agg(format('%s %s', a.attname, format_type(a.atttypid, NULL)), ', ' ORDER BY a.attnum)
				 FROM pg_attribute a WHERE a.attrelid = c.oid AND a.attnum > 0)))
			FROM pg_class c WHERE c.relnamespace = 'federated_api'::regnamespace AND c.relkind = 'v' AND has_table_privilege(c.oid, 'SELECT'))
$$;
COMMENT ON FUNCTION federated.openapi_schemas() IS 'What is answered: errors, the session document, and the rows of lists that the caller may read';

-- The paths that have other names than what they lead to.
CREATE OR REPLACE FUNCTION federated.openapi_named_paths() RETURNS TABLE (method text, path text, target text)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	VALUES ('post', '/sessions', 'create_session'), ('get', '/sessions/{id}', 'session'), ('post', '/sessions/{id}/pause', 'pause_session'),
		('post', '/sessions/{id}/resume', 'resume_session'), ('post', '/sessions/{id}/cancel', 'cancel_session'),
		('post', '/workloads', 'create_workload'), ('post', '/islands', 'register_island'),
		('get', '/versions/{version_id}/header', 'model_header'), ('get', '/versions/{version_id}/lineage', 'lineage'),
		('get', '/versions/{version_id}/card', 'model_card'), ('get', '/versions/{version_id}/{section}/slices/{slice}', 'model_slice'),
		('get', '/versions/{version_id}/{section}/data', 'model_data'),
		('get', '/base-files/{file_id}/data', 'base_data'), ('get', '/base-files/{file_id}/slices/{slice}', 'base_slice'),
		('put', '/base-files/{file_id}/slices/{slice}', 'put_base_slice'),
		('put', '/versions/{version_id}/{section}/slices/{slice}', 'put_model_slice'), ('put', '/updates/{update_id}/slices/{slice}', 'put_slice')
	UNION ALL
	SELECT 'get', format('/sessions/{session_id}/%s', view), view
	FROM unnest('{participants,rounds,contributions,events,rejections,ledger}'::text[]) view
	UNION ALL
	SELECT 'get', format('/workloads/{workload_id}/%s', view), view FROM unnest('{versions,tensors}'::text[]) view
$$;
COMMENT ON FUNCTION federated.openapi_named_paths() IS 'Paths with names of their own, and the function or view behind each';

CREATE OR REPLACE FUNCTION federated.openapi_parameter(name text, place text, type text, needed boolean) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT jsonb_build_object('name', name, 'in', place, 'required', needed, 'schema', federated.openapi_type(type)) $$;
COMMENT ON FUNCTION federated.openapi_parameter(text, text, text, boolean) IS 'A parameter in the path, the query or a header';

-- A path that has some takes no query, but for the encoding of a slice.
CREATE OR REPLACE FUNCTION federated.openapi_parameters(method text, path text, arguments text, summary text) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_agg(p.parameter)
	FROM (SELECT federated.openapi_parameter(m[1], 'path', coalesce(
					(SELECT f.type FROM federated.openapi_fields(arguments) f WHERE f.name = m[1]),
					CASE m[1] WHEN 'section' THEN 'text' WHEN 'session_id' THEN 'uuid' ELSE 'bigint' END), true)
		  FROM regexp_matches(path, E'{(\\w+)}', 'g') m
		  UNION ALL
		  SELECT federated.openapi_parameter(f.name, 'query', f.type, f.preset IS NULL)
		  FROM federated.openapi_fields(arguments) f WHERE method = 'get' AND (path !~ '{' OR f.name = 'encoding')
		  UNION ALL
		  SELECT federated.openapi_parameter(h[1], 'header', 'text', false) FROM regexp_matches(summary, 'X-Federated-[A-Za-z]+', 'g') h) p (parameter)
$$;
COMMENT ON FUNCTION federated.openapi_parameters(text, text, text, text) IS 'What a request takes beside its body';

CREATE OR REPLACE FUNCTION federated.openapi_body(path text, arguments text, takes_bytes boolean) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN takes_bytes
				THEN '{"required": true, "content": {"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}}'
				ELSE jsonb_build_object('required', count(*) FILTER (WHERE f.preset IS NULL) > 0, 'content', jsonb_build_object(
					'application/json', jsonb_build_object('schema', jsonb_build_object(
						'type', 'object', 'additionalProperties', false,
						'properties', coalesce(jsonb_object_agg(f.name, federated.openapi_type(f.type)), '{}'),
						'required', jsonb_agg(f.name) FILTER (WHERE f.preset IS NULL))))) END
	FROM federated.openapi_fields(arguments) f WHERE position('{' || f.name || '}' IN path) = 0
$$;
COMMENT ON FUNCTION federated.openapi_body(text, text, boolean) IS 'What a POST or PUT takes';

CREATE OR REPLACE FUNCTION federated.openapi_answer(name text, result text) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE
		WHEN result LIKE '%octet-stream%' THEN '{"application/octet-stream": {"schema": {"type": "string", "format": "binary"}}}'
		WHEN result LIKE '%text/plain%' THEN '{"text/plain": {"schema": {"type": "string"}}}'
		ELSE jsonb_build_object('application/json', jsonb_build_object('schema', CASE
			WHEN result LIKE 'TABLE(%' THEN jsonb_build_object('type', 'array', 'items', federated.openapi_object(replace(substr(result, 7), '"', '')))
			WHEN name ~ '^((create|pause|resume|cancel)_)?session$' THEN federated.openapi_type('Session')
			ELSE federated.openapi_type(result) END)) END
$$;
COMMENT ON FUNCTION federated.openapi_answer(text, text) IS 'What a function answers, by media type';

CREATE OR REPLACE FUNCTION federated.openapi_operation(method text, path text, summary text, parameters jsonb, body jsonb, answer jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_strip_nulls(jsonb_build_object(
		'operationId', trim('_' FROM method || regexp_replace(path, '[^a-z_]+', '_', 'g')), 'summary', summary,
		'parameters', parameters, 'requestBody', body,
		'responses', jsonb_build_object(
			CASE WHEN summary ~* 'answers 201' THEN '201' ELSE '200' END, jsonb_build_object('description', 'Done', 'content', answer),
			'default', jsonb_build_object('$ref', '#/components/responses/Error'))))
$$;
COMMENT ON FUNCTION federated.openapi_operation(text, text, text, jsonb, jsonb, jsonb) IS 'One method of one path';

-- Functions as PostgREST offers them, at /rpc/ and at their other paths.
CREATE OR REPLACE FUNCTION federated.openapi_calls() RETURNS TABLE (path text, method text, operation jsonb)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH endpoint AS (
		SELECT p.proname::text AS name, p.provolatile = 's' AS reads, pg_get_function_result(p.oid) AS result,
			   split_part(d.text, E'\n', 1) AS summary, coalesce(substring(d.text FROM E'\nArguments: (.*)'), '') AS arguments,
			   p.pronargs = 1 AND p.proargtypes[0] = 'bytea'::regtype AS takes_bytes
		FROM pg_proc p CROSS JOIN obj_description(p.oid, 'pg_proc') d (text)
		WHERE p.pronamespace = 'federated_api'::regnamespace AND has_function_privilege(p.oid, 'EXECUTE')
		  AND NOT (p.pronargs = 1 AND p.proargtypes[0] = 'json'::regtype) -- it says what is wrong with the arguments
	), way AS (
		SELECT e.*, m.method, m.path FROM endpoint e JOIN federated.openapi_named_paths() m ON m.target = e.name
		UNION ALL
		SELECT e.*, 'post', '/rpc/' || e.name FROM endpoint e WHERE e.result NOT LIKE '%octet-stream%' -- nginx allows only GET for downloads
		UNION ALL
		SELECT e.*, 'get', '/rpc/' || e.name FROM endpoint e WHERE e.reads
	)
	SELECT w.path, w.method, federated.openapi_operation(w.method, w.path, w.summary,
		federated.openapi_parameters(w.method, w.path, w.arguments, CASE WHEN w.takes_bytes THEN w.summary ELSE '' END),
		CASE WHEN w.method <> 'get' THEN federated.openapi_body(w.path, w.arguments, w.takes_bytes) END,
		federated.openapi_answer(w.name, w.result))
	FROM way w
$$;
COMMENT ON FUNCTION federated.openapi_calls() IS 'Functions that the caller may call';

CREATE OR REPLACE FUNCTION federated.openapi_lists() RETURNS TABLE (path text, method text, operation jsonb)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT w.path, 'get', federated.openapi_operation('get', w.path, obj_description(c.oid, 'pg_class'),
		coalesce(federated.openapi_parameters('get', w.path, '', ''), '[]')
		|| federated.openapi_parameters('get', '', 'select text DEFAULT 0, order text DEFAULT 0, limit integer DEFAULT 0, offset integer DEFAULT 0', ''),
		NULL, jsonb_build_object('application/json', jsonb_build_object('schema', federated.openapi_type(initcap(c.relname) || '[]'))))
	FROM pg_class c
	CROSS JOIN LATERAL (SELECT '/' || c.relname UNION ALL SELECT m.path FROM federated.openapi_named_paths() m WHERE m.target = c.relname) w (path)
	WHERE c.relnamespace = 'federated_api'::regnamespace AND c.relkind = 'v' AND has_table_privilege(c.oid, 'SELECT')
$$;
COMMENT ON FUNCTION federated.openapi_lists() IS 'Lists that the caller may read';

CREATE OR REPLACE FUNCTION federated.openapi() RETURNS json
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT json_build_object(
		'openapi', '3.0.3',
		'info', json_build_object('title', 'federated', 'version', (SELECT e.extversion FROM pg_extension e WHERE e.extname = 'federated'),
								  'description', 'Lists also take PostgREST''s filters, such as status=eq.training.'),
		'servers', '[{"url": "."}]'::json, 'security', '[{"token": []}]'::json,
		'paths', (SELECT jsonb_object_agg(w.path, w.methods)
				  FROM (SELECT o.path, jsonb_object_agg(o.method, o.operation) AS methods
						FROM (SELECT * FROM federated.openapi_calls() UNION ALL SELECT * FROM federated.openapi_lists()) o GROUP BY o.path) w),
		'components', json_build_object(
			'schemas', federated.openapi_schemas(),
			'securitySchemes', '{"token": {"type": "http", "scheme": "bearer", "bearerFormat": "JWT"}}'::json,
			'responses', '{"Error": {"description": "Why it was refused", "content": {"application/json": {"schema": {"$ref": "#/components/schemas/Error"}}}}}'::json))
$$;
COMMENT ON FUNCTION federated.openapi() IS 'OpenAPI 3 description of the paths below /api/v1/federated/ that the caller may use';
GRANT EXECUTE ON FUNCTION federated.openapi(), federated.openapi_calls(), federated.openapi_lists(), federated.openapi_schemas(),
	federated.openapi_named_paths(), federated.openapi_type(text), federated.openapi_fields(text), federated.openapi_object(text),
	federated.openapi_answer(text, text), federated.openapi_parameter(text, text, text, boolean),
	federated.openapi_parameters(text, text, text, text), federated.openapi_body(text, text, boolean),
	federated.openapi_operation(text, text, text, jsonb, jsonb, jsonb)
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;
