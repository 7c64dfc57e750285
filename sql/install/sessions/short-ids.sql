-- Finds a session by the short id that federated.progress prints.

CREATE OR REPLACE FUNCTION federated.resolve_session(reference text) RETURNS uuid
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	digits CONSTANT text := replace(reference, '-', '');
	matches uuid[];
BEGIN
	IF length(digits) >= 32 THEN
		RETURN reference::uuid;
	ELSIF digits !~* '^[0-9a-f]{8,}$' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_text_representation',
			MESSAGE = format('"%s" is not the id of a session', federated.one_line(reference, 200)),
			DETAIL = 'An id is a UUID, or at least its first eight characters.',
			HINT = 'SELECT id, name FROM federated.session_list;';
	END IF;
	matches := ARRAY(SELECT s.id FROM federated.sessions s
					 WHERE s.id BETWEEN rpad(digits, 32, '0')::uuid AND rpad(digits, 32, 'f')::uuid
					   AND federated.sees_session(s.id)
					 ORDER BY s.id);
	IF cardinality(matches) = 0 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('session %s does not exist', reference),
			HINT = 'SELECT id, name FROM federated.session_list;';
	ELSIF cardinality(matches) > 1 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'too_many_rows',
			MESSAGE = format('session id %s is ambiguous', reference),
			HINT = format('Use one of the full ids: %s.', array_to_string(matches, ', '));
	END IF;
	RETURN matches[1];
END
$$;
COMMENT ON FUNCTION federated.resolve_session(text) IS
	'Return a full id unchecked, or complete a short id that matches exactly one session that the caller may see';

CREATE OR REPLACE FUNCTION @extschema@.federated_find_session(short_id text) RETURNS uuid
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument('short_id', short_id);
	RETURN (federated.get_session(federated.resolve_session(short_id))).id;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_find_session(text) IS
	'Return the full id of the session whose id begins with these eight or more characters';
GRANT EXECUTE ON FUNCTION @extschema@.federated_find_session(text)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
