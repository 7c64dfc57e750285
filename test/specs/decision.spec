# Two equal validations make one run, and a rollback stands whichever way it overlaps with a session.
setup
{
	SET client_min_messages = error;
	CREATE OR REPLACE FUNCTION keep_worker_away() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN NEW.retry_after := 'infinity'; RETURN NEW; END $$;
	CREATE OR REPLACE TRIGGER keep_worker_away BEFORE INSERT OR UPDATE ON federated.sessions
		FOR EACH ROW EXECUTE FUNCTION keep_worker_away();
	CREATE OR REPLACE FUNCTION workload() RETURNS bigint RETURN (SELECT max(id) FROM federated.workloads);
	CREATE OR REPLACE PROCEDURE islands_call(call text) LANGUAGE plpgsql AS $$
	BEGIN
		FOR n IN 1 .. 2 LOOP
			EXECUTE 'SET LOCAL SESSION AUTHORIZATION regress_iso_decision_' || n;
			EXECUTE 'SELECT federated_' || call;
			RESET SESSION AUTHORIZATION;
		END LOOP;
	END $$;
	CREATE OR REPLACE PROCEDURE advance() LANGUAGE plpgsql AS $$
	BEGIN
		WHILE (SELECT federated.advance(id) FROM federated.sessions WHERE finished_at IS NULL) IS NOT NULL LOOP
		END LOOP;
	END $$;
	CREATE OR REPLACE PROCEDURE start() LANGUAGE sql AS $$ SELECT federated_start_session('s', workload(), 1) $$;
	CREATE OR REPLACE PROCEDURE train() LANGUAGE plpgsql AS $$
	BEGIN
		CALL advance();
		CALL islands_call('submit_update(max(id), ''\x0000803f'', 1) FROM federated.rounds');
		CALL advance();
		CALL islands_call('submit_evaluation(max(id), 1, jsonb_build_object()) FROM federated.rounds');
	END $$;
	DO $$
	DECLARE
		header CONSTANT bytea := convert_to(rpad(json_build_object('w',
			json_build_object('dtype', 'F32', 'shape', ARRAY[1], 'data_offsets', ARRAY[0, 4]))::text, 128), 'UTF8');
	BEGIN
		FOR n IN (SELECT count(*) + 1 FROM federated.islands) .. 2 LOOP
			EXECUTE format('DROP ROLE IF EXISTS %1$s; CREATE ROLE %1$s LOGIN IN ROLE federated_island',
						   'regress_iso_decision_' || n);
			PERFORM federated_register_island('island-' || n, jsonb_build_object(), 'regress_iso_decision_' || n);
		END LOOP;
		PERFORM federated_import_model(federated_create_workload(gen_random_uuid()::text),
									   '\x8000000000000000' || header || '\x00000000');
		CALL islands_call(format('accept_workload(%s, 1)', workload()));
		CALL start();
		CALL train();
		CALL advance();
	END $$;
}
teardown { DO $$ BEGIN PERFORM federated_cancel_session(id) FROM federated.sessions WHERE finished_at IS NULL; END $$; }

session first
setup			{ SET client_min_messages = error; }
step f_begin	{ BEGIN; }
step f_validate	{ SELECT federated_start_validation(federated_find_version(workload()), 'leave_one_site_out')
					-> 'sessions' AS started; }
step f_start	{ CALL start(); }
step f_train	{ CALL train(); }
step f_complete	{ CALL advance(); }
step f_commit	{ COMMIT; }
step f_abort	{ ROLLBACK; }
step look		{ SELECT kind, status, reason_code, count(*), (federated.current_version(workload())).version
				  FROM federated.sessions WHERE workload_id = workload() GROUP BY 1, 2, 3 ORDER BY 1, 2, 3; }

session second
setup			{ SET client_min_messages = error; }
step s_begin	{ BEGIN; }
step s_validate	{ SELECT federated_start_validation(federated_find_version(workload()), 'leave_one_site_out')
					-> 'sessions' AS started; }
step s_rollback	{ DO $$ BEGIN PERFORM federated_rollback(workload(), 1); END $$; }
step s_commit	{ COMMIT; }

permutation f_begin f_validate s_validate f_commit look
permutation f_begin f_validate s_validate f_abort look
# The rollback is older than the session, but commits after the session has chosen its base.
permutation s_begin s_rollback f_start s_commit f_train f_complete look
permutation f_begin f_start s_rollback f_commit f_train f_complete look
permutation f_start f_train s_begin s_rollback f_complete s_commit look
permutation f_start f_train f_begin f_complete s_rollback f_commit look
