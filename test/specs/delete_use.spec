# Weights are given up, or somebody begins to need them, but not both: whoever
# comes second waits and then finds out. What a running session needs is refused
# without waiting for it.
setup
{
	CREATE OR REPLACE FUNCTION keep_worker_away() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN NEW.retry_after := 'infinity'; RETURN NEW; END $$;
	CREATE OR REPLACE TRIGGER keep_worker_away BEFORE INSERT OR UPDATE ON federated.sessions
		FOR EACH ROW EXECUTE FUNCTION keep_worker_away();
	CREATE OR REPLACE FUNCTION outcome(query text) RETURNS text LANGUAGE plpgsql
		AS $$ BEGIN EXECUTE query; RETURN 'done'; EXCEPTION WHEN OTHERS THEN RETURN SQLSTATE; END $$;
	CREATE OR REPLACE FUNCTION workload() RETURNS bigint LANGUAGE sql AS 'SELECT max(id) FROM federated.workloads';
	SELECT federated_create_workload('delete_use') IS NOT NULL AS created;
	SELECT federated_import_model(workload(), '\x40000000000000007b2277223a207b226474797065223a2022463332222c20227368617065223a205b315d2c2022646174615f6f666673657473223a205b302c20345d7d7d20202000000000') AS version
	FROM generate_series(1, 2);
}
teardown
{
	SELECT count(federated_cancel_session(id)) FROM federated.sessions WHERE status IN ('recruiting', 'training');
	UPDATE federated.workloads SET name = name || ' ' || id;
	DROP FUNCTION outcome(text), workload();
}

session user
setup			{ SET client_min_messages = error; }
step u_begin	{ BEGIN; }
step u_start	{ SELECT outcome($$SELECT federated_start_session('delete_use', workload(), 1)$$) AS start; }
step u_base		{ SELECT outcome($$SELECT federated_start_session('delete_use', workload(), 1, jsonb_build_object('base_version', '2'))$$) AS start; }
step u_tag		{ SELECT outcome($$SELECT federated_tag_version(workload(), 2, 'kept')$$) AS tag; }
# what a step does that completes a session
step u_version	{ UPDATE federated.model_versions SET metrics = metrics WHERE workload_id = workload(); }
step u_publish	{ SELECT version_id IS NOT NULL AS locked FROM federated.workload_heads WHERE workload_id = workload() FOR NO KEY UPDATE; }
step u_commit	{ COMMIT; }

session deleter
step d_begin	{ BEGIN; }
step d_old		{ BEGIN ISOLATION LEVEL REPEATABLE READ; }
step d_back		{ SELECT outcome($$SELECT federated_rollback(workload(), 1)$$) AS rollback; }
step d_delete	{ SELECT outcome($$SELECT federated_delete_version(workload(), 2)$$) AS delete; }
# what keep_versions does, to a version between rounds
step d_private	{ UPDATE federated.model_versions SET published_at = NULL WHERE workload_id = workload() AND version = 2; }
step d_retire	{ SELECT outcome($$SELECT federated.retire_version(federated_find_version(workload(), 2))$$) AS retire; }
step d_workload	{ SELECT outcome($$SELECT federated_delete_workload(workload(), true)$$) AS delete; }
step d_commit	{ COMMIT; }

session look
step status		{ SELECT v.status, v.tags, (SELECT count(*) FROM federated.sessions s WHERE s.base_version_id = v.version_id) AS sessions
				  FROM federated.versions v WHERE v.workload_id = workload() AND v.version = 2; }

permutation u_begin u_start d_back d_delete u_commit status
permutation d_begin d_back d_delete u_start d_commit status
permutation d_back u_begin u_tag d_delete u_commit status
permutation d_back d_begin d_delete u_tag d_commit status
permutation d_private u_begin u_base d_retire u_commit d_retire status
permutation d_private d_begin d_retire u_base d_commit status
permutation d_private u_begin u_tag d_retire u_commit status
permutation d_private d_begin d_retire u_tag d_commit status
permutation u_begin u_base d_old d_delete d_commit u_commit status
permutation u_start u_begin u_version d_workload u_publish u_commit
