-- A session in another database. Its round opens before the tests, and the same worker must complete it afterwards.
SET client_min_messages = error;
SET statement_timeout = '5min';
\if :before
	CREATE EXTENSION federated CASCADE;
	CREATE ROLE bystander LOGIN IN ROLE federated_island;
	CREATE PROCEDURE wait_until(condition text) LANGUAGE plpgsql AS $$
	DECLARE
		holds boolean;
	BEGIN
		LOOP
			EXECUTE 'SELECT ' || condition INTO holds;
			EXIT WHEN holds;
			COMMIT;
			PERFORM pg_sleep(0.1);
		END LOOP;
	END
	$$;
	SELECT federated_register_island('north', role_name => 'bystander');
	SELECT federated_import_model(federated_create_workload('line'), federated_model_from_array('{1}'));
	SELECT federated_start_session('Bystander', 'line', 1,
		'{"min_participants": 1, "heartbeat_timeout": 86400, "round_timeout": 86400}');
	SET SESSION AUTHORIZATION bystander;
	SELECT federated_accept_workload('line', 10);
	CALL wait_until('federated_next_task() IS NOT NULL');
	RESET SESSION AUTHORIZATION;
	CREATE TABLE first_worker AS SELECT worker_pid FROM federated.worker_status();
\else
	SET SESSION AUTHORIZATION bystander;
	SELECT federated_submit_update((federated_next_task() ->> 'round_id')::bigint, '{2}'::real[]::bytea, 10) \gset
	CALL wait_until($$federated_next_task() ->> 'kind' <> 'train'$$);
	SELECT federated_submit_evaluation((federated_next_task() ->> 'round_id')::bigint, 10, '{}') \gset
	RESET SESSION AUTHORIZATION;
	CALL wait_until('finished_at IS NOT NULL FROM federated.sessions');
	SELECT s.status, federated_model_slice(s.result_version_id, 0)::real[], w.worker_pid = (TABLE first_worker)
	FROM federated.sessions s, federated.worker_status() w;
\endif
