
-- A server that was not restarted after an installation still runs the old library, where new functions are missing.
DO $$
DECLARE
	wanted CONSTANT text := (SELECT replace(extversion, '-tables', '') FROM pg_extension WHERE extname = 'federated');
	loaded text;
BEGIN
	BEGIN
		CREATE FUNCTION federated.library_version() RETURNS text
		LANGUAGE c IMMUTABLE AS 'MODULE_PATHNAME', 'federated_library_version';
		loaded := federated.library_version();
		DROP FUNCTION federated.library_version();
	EXCEPTION WHEN undefined_function THEN
		loaded := 'unknown';
	END;
	IF loaded <> wanted THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('cannot install version %s of extension "federated" until the server is restarted', wanted),
			DETAIL = format('The server has version %s of the library loaded.', loaded),
			HINT = 'Restart the server, then repeat the command.';
	END IF;
END
$$;
