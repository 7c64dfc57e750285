# An Island's transaction that is busy, and not idle, holds its round: until 10 s after the deadline, then it is ended.
# A worker that happens to run leaves the session alone: unlike advance() it looks at retry_after.
setup
{
	CREATE OR REPLACE FUNCTION keep_worker_away() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN NEW.retry_after := 'infinity'; RETURN NEW; END $$;
	CREATE OR REPLACE TRIGGER keep_worker_away BEFORE INSERT OR UPDATE ON federated.sessions
		FOR EACH ROW EXECUTE FUNCTION keep_worker_away();
	DO $$
	BEGIN
		IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'regress_iso_a') THEN
			CREATE ROLE regress_iso_a LOGIN IN ROLE federated_island;
			CREATE ROLE regress_iso_b LOGIN IN ROLE federated_island;
		END IF;
		IF NOT EXISTS (SELECT FROM federated.islands WHERE role_name = 'regress_iso_a') THEN
			PERFORM federated_register_island('iso-a', role_name => 'regress_iso_a');
			PERFORM federated_register_island('iso-b', role_name => 'regress_iso_b');
		END IF;
		SET LOCAL client_min_messages = error;
		PERFORM federated_create_workload('holders', jsonb_build_object('predicate', 'exists($)'));
		PERFORM federated_import_model(max(id), '\x40000000000000007b2277223a207b226474797065223a2022463332222c20227368617065223a205b315d2c2022646174615f6f666673657473223a205b302c20345d7d7d20202000000000') FROM federated.workloads;
	END
	$$;
	INSERT INTO federated.heartbeats SELECT id, now() FROM federated.islands
		ON CONFLICT (island_id) DO UPDATE SET last_seen = now();
	INSERT INTO federated.consents SELECT i.id, max(w.id), NULL FROM federated.islands i, federated.workloads w GROUP BY i.id;
}
setup
{
	SET client_min_messages = error;
	SELECT federated_start_session('holders', (SELECT max(id) FROM federated.workloads), 1, jsonb_build_object('heartbeat_timeout', 86400)) IS NOT NULL AS started;
}
setup { SELECT federated.advance(id) FROM federated.sessions WHERE status = 'recruiting'; }
setup { SELECT federated.advance(id) FROM federated.sessions WHERE status = 'recruiting'; }
teardown
{
	SELECT count(federated_cancel_session(id)) FROM federated.sessions WHERE status IN ('recruiting', 'training');
	DELETE FROM federated.consents;
	UPDATE federated.workloads SET name = name || ' ' || id;
}

session island
setup			{ SET SESSION AUTHORIZATION regress_iso_a; }
step i_send		{ BEGIN; SELECT federated_submit_update((SELECT max(id) FROM federated.rounds), '\x0000803f', 10) ->> 'status' AS status; }
step i_busy		{ SELECT pg_advisory_xact_lock(4711); }
step i_commit	{ COMMIT; }
step i_change	{ SELECT federated_heartbeat(jsonb_build_object('changed', now())) ->> 'host_id' AS host_id; }
step i_accept	{ BEGIN; SELECT federated_accept_workload((SELECT max(id) FROM federated.workloads)); }

session other
step o_lock		{ SELECT pg_advisory_lock(4711); }

session worker
setup			{ SET client_min_messages = error; }
step late		{ UPDATE federated.rounds SET deadline = now() - interval '5 seconds' WHERE state = 'open'; }
step too_late	{ UPDATE federated.rounds SET deadline = now() - interval '11 seconds' WHERE state = 'open'; }
step no_wait	{ SET lock_timeout = '100ms'; }
step start		{ SELECT federated_start_session('starts', (SELECT max(id) FROM federated.workloads), 1, jsonb_build_object('min_participants', 1)) IS NOT NULL AS started; }
step start_two	{ SELECT federated_start_session('fails', (SELECT max(id) FROM federated.workloads), 1, jsonb_build_object('min_participants', 2)) IS NOT NULL AS started; }
step recruit	{ SELECT federated.advance(id) FROM federated.sessions WHERE status = 'recruiting'; }
step deadline	{ UPDATE federated.sessions SET recruit_deadline = now() WHERE status = 'recruiting'; }
step advance	{ SELECT federated.advance(id) FROM federated.sessions WHERE status = 'training'; }
step first_try	{ SET session_replication_role = replica; UPDATE federated.sessions SET retry_after = NULL WHERE status = 'training'; RESET session_replication_role; SELECT federated.advance(id) FROM federated.sessions WHERE status = 'training'; }
step wait		{ RESET lock_timeout; }

permutation late i_send no_wait advance wait i_commit advance
# a worker that comes late ends nobody who has only just begun
permutation too_late i_send no_wait first_try wait i_commit advance
# an Island's open call holds its consent, which is to be judged again: sessions start and fail without it
permutation i_change i_accept start recruit recruit i_commit
permutation i_change i_accept start_two recruit recruit deadline recruit i_commit
# the connection is gone afterwards
permutation too_late i_send o_lock i_busy no_wait advance(i_busy) wait advance
