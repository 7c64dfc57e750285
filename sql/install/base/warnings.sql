-- Warnings for the caller. PostgREST only logs what a function raises, so endpoints add them to their response.

CREATE OR REPLACE FUNCTION federated.warn(message text, detail text DEFAULT NULL, hint text DEFAULT NULL,
										  as_notice boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	earlier CONSTANT jsonb := coalesce(nullif(current_setting('federated_http.warnings', true), ''), '[]');
	added CONSTANT jsonb := jsonb_build_array(
		jsonb_build_object('message', message, 'details', detail, 'hint', federated.with_routes(hint)));
BEGIN
	-- A validation starts several sessions, which all have the same warnings.
	IF session_user = 'federated_authenticator' AND NOT earlier @> added THEN
		PERFORM set_config('federated_http.warnings', (earlier || added)::text, true);
	END IF;
	-- RAISE refuses an option that is NULL.
	IF as_notice THEN
		RAISE NOTICE USING MESSAGE = message, DETAIL = detail, HINT = hint;
	ELSIF detail IS NULL AND hint IS NULL THEN
		RAISE WARNING USING MESSAGE = message;
	ELSIF hint IS NULL THEN
		RAISE WARNING USING MESSAGE = message, DETAIL = detail;
	ELSIF detail IS NULL THEN
		RAISE WARNING USING MESSAGE = message, HINT = hint;
	ELSE
		RAISE WARNING USING MESSAGE = message, DETAIL = detail, HINT = hint;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.warn(text, text, text, boolean) IS
	'Warn the caller, also over HTTP. as_notice lowers the level in SQL, and needs both a detail and a hint';

-- The document is rebuilt as json, because jsonb would reorder its keys.
CREATE OR REPLACE FUNCTION federated.with_warnings(document json) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	warnings CONSTANT text := nullif(current_setting('federated_http.warnings', true), '');
BEGIN
	IF warnings IS NULL OR json_typeof(document) IS DISTINCT FROM 'object' THEN
		RETURN document;
	END IF;
	RETURN (SELECT json_object_agg(e.key, e.value)
			FROM (SELECT * FROM json_each(document) UNION ALL SELECT 'warnings', warnings::json) e);
END
$$;
COMMENT ON FUNCTION federated.with_warnings(json) IS 'Add the warnings of this request, if any, to a JSON object';
