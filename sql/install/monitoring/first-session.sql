-- The way from a new installation to its first session, one step at a time.

CREATE OR REPLACE FUNCTION federated.check_first_session() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
	island CONSTANT federated.islands := (SELECT i FROM federated.islands i ORDER BY i.id LIMIT 1);
	willing bigint;
BEGIN
	IF EXISTS (SELECT FROM federated.sessions) THEN
		RETURN;
	END IF;
	SELECT w.* INTO workload FROM federated.workloads w
		WHERE EXISTS (SELECT FROM federated.model_versions v WHERE v.workload_id = w.id) ORDER BY w.id LIMIT 1;
	willing := (SELECT count(*) FROM federated.consents c WHERE c.workload_id = workload.id);

	"check" := 'first session';
	ok := true;
	IF workload.id IS NULL THEN
		detail := 'step 1 of 4: import a model. The manual''s page docs/sql.md has a whole federation in psql';
		hint := 'SELECT federated_ensure_workload(''my-model'');'
			' SELECT federated_import_model(''my-model'', federated_model_from_array(''{0, 0, 0}''));'
			' -- or in a shell: fed model import my-model model.safetensors --create';
	ELSIF island.id IS NULL THEN
		detail := format('step 2 of 4: register the Islands that will train "%s"', workload.name);
		hint := 'CREATE ROLE my_island LOGIN IN ROLE federated_island;'
			' SELECT federated_register_island(''my-island'', role_name => ''my_island'');'
			' -- then give the role a password';
	ELSIF willing = 0 THEN
		detail := format('step 3 of 4: start the Islands; none has accepted "%s" yet', workload.name);
		hint := format('-- A real Island runs: fed island run --host-id %s --accept ''%s'' --train ./train.py',
					   island.host_id, replace(federated.one_line(workload.name), '''', $q$'"'"'$q$));
		IF island.role_name IS NOT NULL THEN
			hint := format('SET SESSION AUTHORIZATION %I; SELECT federated_accept_workload(%s);'
						   ' RESET SESSION AUTHORIZATION; ', island.role_name, workload.id) || hint;
		END IF;
	ELSE
		detail := format('step 4 of 4: start the session. Islands that have accepted "%s": %s. Each must run a trainer,'
						 ' as in docs/sql.md', workload.name, willing);
		hint := format('SELECT federated_start_session(''First session'', %s, 10, ''{"min_participants": %s}'');', workload.id, willing);
	END IF;
	RETURN NEXT;
END
$$;
COMMENT ON FUNCTION federated.check_first_session() IS 'The row of federated.health() that says how to get to the first session; none once there has been one';
