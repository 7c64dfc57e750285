# Two sessions of one owner that are started at the same moment: the second sees
# what the first has left, and waits until it is known.
setup
{
	CREATE OR REPLACE FUNCTION keep_worker_away() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN NEW.retry_after := 'infinity'; RETURN NEW; END $$;
	CREATE OR REPLACE TRIGGER keep_worker_away BEFORE INSERT OR UPDATE ON federated.sessions
		FOR EACH ROW EXECUTE FUNCTION keep_worker_away();
	DO $$
	BEGIN
		IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'regress_iso_creator') THEN
			CREATE ROLE regress_iso_creator LOGIN IN ROLE federated_creator;
		END IF;
		SET LOCAL client_min_messages = error;
		PERFORM federated_share_workload(federated_create_workload('two_starts'), 'regress_iso_creator');
		PERFORM federated_import_model(max(id), '\x40000000000000007b2277223a207b226474797065223a2022463332222c20227368617065223a205b315d2c2022646174615f6f666673657473223a205b302c20345d7d7d20202000000000') FROM federated.workloads;
	END
	$$;
}
teardown
{
	SELECT count(federated_cancel_session(id)) FROM federated.sessions WHERE status IN ('recruiting', 'training');
	UPDATE federated.workloads SET name = name || ' ' || id;
}

session first
setup			{ RESET SESSION AUTHORIZATION; SET client_min_messages = error; SET federated.credit_limit = 10; SET SESSION AUTHORIZATION regress_iso_creator; }
step f_begin	{ BEGIN; }
step f_start	{ SELECT federated_start_session('first', (SELECT max(id) FROM federated.workloads), 9, jsonb_build_object('price', jsonb_build_object('per_round', 1), 'budget', 6)) IS NOT NULL AS started; }
step f_commit	{ COMMIT; }
step f_rollback	{ ROLLBACK; }

session second
setup			{ RESET SESSION AUTHORIZATION; SET client_min_messages = error; SET federated.credit_limit = 10; SET SESSION AUTHORIZATION regress_iso_creator; }
step s_start	{ SELECT federated_start_session('second', (SELECT max(id) FROM federated.workloads), 9, jsonb_build_object('price', jsonb_build_object('per_round', 1), 'budget', 6)) IS NOT NULL AS started; }

session look
step look		{ SELECT kind, credits FROM federated.balances WHERE holder = 'regress_iso_creator'
				  OR kind = 'escrow' AND credits > 0 ORDER BY kind, credits; }

permutation f_begin f_start s_start f_commit look
permutation f_begin f_start s_start f_rollback look
permutation f_start s_start look
