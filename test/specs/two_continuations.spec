# Two requests continue one session at the same moment. The second waits for the first, and starts only if that fails.
setup
{
	CREATE OR REPLACE FUNCTION keep_worker_away() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN NEW.retry_after := 'infinity'; RETURN NEW; END $$;
	CREATE OR REPLACE TRIGGER keep_worker_away BEFORE INSERT OR UPDATE ON federated.sessions
		FOR EACH ROW EXECUTE FUNCTION keep_worker_away();
	CREATE TABLE first_part (workload bigint, id uuid);
	DO $$
	DECLARE
		workload CONSTANT bigint := federated_create_workload('two_continuations');
	BEGIN
		SET LOCAL client_min_messages = error;
		PERFORM federated_import_model(workload, federated_model_from_array(ARRAY[0]::real[]));
		INSERT INTO first_part VALUES (workload, federated_start_session('weekly', workload, 3));
		PERFORM federated_cancel_session(id) FROM first_part;
	END
	$$;
	CREATE FUNCTION continue_first_part() RETURNS text LANGUAGE plpgsql AS $$
	BEGIN
		SET LOCAL client_min_messages = error;
		PERFORM federated_start_session('next', workload, 3, jsonb_build_object('continues', id)) FROM first_part;
		SET LOCAL idle_in_transaction_session_timeout = 0;
		RETURN 'started';
	EXCEPTION WHEN object_not_in_prerequisite_state OR invalid_parameter_value THEN
		RETURN regexp_replace(SQLERRM, '[0-9a-f]+-[0-9a-f-]+', 'ID');
	END
	$$;
}
teardown
{
	SELECT count(federated_cancel_session(id)) FROM federated.sessions WHERE status IN ('recruiting', 'training');
	UPDATE federated.workloads SET name = name || ' ' || id WHERE name = 'two_continuations';
	DROP FUNCTION continue_first_part;
	DROP TABLE first_part;
}

session first
setup			{ BEGIN; }
step f_continue	{ SELECT continue_first_part(); }
step f_delete	{ SELECT federated_delete_session(id) IS NOT NULL AS deleted FROM first_part; }
step f_commit	{ COMMIT; }
step f_rollback	{ ROLLBACK; }

session second
step s_continue	{ SELECT continue_first_part(); }
step s_parts	{ SELECT s.name, s.status FROM federated.sessions s, first_part p
				  WHERE s.workload_id = p.workload ORDER BY 2; }

permutation f_continue s_continue f_commit s_parts
permutation f_continue s_continue f_rollback s_parts
permutation f_delete s_continue f_commit s_parts
