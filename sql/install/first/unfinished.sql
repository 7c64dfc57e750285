
-- This script only changes the tables, and PostgreSQL then runs the one with the functions, in the same transaction.
-- A command that names the version in between would leave the old functions on the new tables, so it cannot commit.
CREATE TABLE federated.unfinished_update ();
CREATE FUNCTION federated.refuse_unfinished_update() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	reached CONSTANT text := (SELECT extversion FROM pg_extension WHERE extname = 'federated');
BEGIN
	IF reached LIKE '%-tables' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('cannot leave extension "federated" at version %s', reached),
			DETAIL = 'This version is only the first step of an update.',
			HINT = 'Run ALTER EXTENSION federated UPDATE without a version.';
	END IF;
	RETURN NULL;
END
$$;
CREATE CONSTRAINT TRIGGER refuse_unfinished_update AFTER INSERT ON federated.unfinished_update
	INITIALLY DEFERRED FOR EACH ROW EXECUTE FUNCTION federated.refuse_unfinished_update();
-- Neither session_replication_role nor an earlier SET CONSTRAINTS ALL may change whether or when it fires.
ALTER TABLE federated.unfinished_update ENABLE ALWAYS TRIGGER refuse_unfinished_update;
SET CONSTRAINTS federated.refuse_unfinished_update DEFERRED;
INSERT INTO federated.unfinished_update DEFAULT VALUES;

