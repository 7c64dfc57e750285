# Two calls of one Island that would both end its task: the first wins, and nothing is both accepted and given back.
# Every pair of commit (or evaluation), decline and leave, in both orders. A worker that happens to run leaves the
# sessions alone: unlike advance() it looks at retry_after.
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
		PERFORM federated_create_workload('end_task');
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
	SELECT federated_start_session('end_task', (SELECT max(id) FROM federated.workloads), 1, jsonb_build_object('heartbeat_timeout', 86400)) IS NOT NULL AS started;
}
setup { SELECT federated.advance(id) FROM federated.sessions WHERE status = 'recruiting'; }
setup { SELECT federated.advance(id) FROM federated.sessions WHERE status = 'recruiting'; }
teardown
{
	SELECT count(federated_cancel_session(id)) FROM federated.sessions WHERE status IN ('recruiting', 'training');
	DELETE FROM federated.consents;
	UPDATE federated.workloads SET name = name || ' ' || id;
}

session one
setup			{ SET SESSION AUTHORIZATION regress_iso_a; }
step begin		{ BEGIN; }
step send		{ SELECT federated_submit_update((SELECT max(id) FROM federated.rounds), '\x0000803f', 10) ->> 'status' AS one; }
step evaluate	{ SELECT federated_submit_evaluation((SELECT max(id) FROM federated.rounds), 10, jsonb_build_object()) ->> 'status' AS one; }
step decline	{ SELECT federated_decline_task((SELECT max(id) FROM federated.rounds), 'busy'); }
step leave		{ SELECT federated_leave((SELECT session_id FROM federated.rounds ORDER BY id DESC LIMIT 1)); }
step poll		{ SELECT federated_next_task() IS NOT NULL AS one; }
step commit		{ COMMIT; }

session other
setup			{ SET SESSION AUTHORIZATION regress_iso_a; }
step o_send		{ SELECT federated_submit_update((SELECT max(id) FROM federated.rounds), '\x0000803f', 10) ->> 'status' AS other; }
step o_evaluate	{ SELECT federated_submit_evaluation((SELECT max(id) FROM federated.rounds), 10, jsonb_build_object()) ->> 'status' AS other; }
step o_poll		{ SELECT federated_next_task() IS NOT NULL AS other; }
step o_decline	{ SELECT federated_decline_task((SELECT max(id) FROM federated.rounds), 'busy'); }
step o_leave	{ SELECT federated_leave((SELECT session_id FROM federated.rounds ORDER BY id DESC LIMIT 1)); }

session watcher
# Both Islands train, and the round that only evaluates is open.
step last_round
{
	SET SESSION AUTHORIZATION regress_iso_a;
	SELECT federated_submit_update((SELECT max(id) FROM federated.rounds), '\x0000803f', 10) ->> 'status' AS a;
	SET SESSION AUTHORIZATION regress_iso_b;
	SELECT federated_submit_update((SELECT max(id) FROM federated.rounds), '\x0000803f', 10) ->> 'status' AS b;
	RESET SESSION AUTHORIZATION;
}
step lose
{
	SELECT federated.drop_participant(r.session_id, r.id, i.id, 'dropped', 'no heartbeat') AS lost
	FROM federated.rounds r, federated.islands i WHERE r.state = 'open' AND i.role_name = 'regress_iso_a';
}
step advance	{ SELECT federated.advance(id) FROM federated.sessions WHERE status = 'training'; }
step state
{
	SELECT r.kind, t.state AS task, coalesce(u.state, 'none') AS update, p.status AS participant, p.left_at IS NOT NULL AS gone
	FROM federated.rounds r
	JOIN federated.tasks t ON t.round_id = r.id
	JOIN federated.islands i ON i.id = t.island_id AND i.role_name = 'regress_iso_a'
	JOIN federated.participants p ON p.session_id = r.session_id AND p.island_id = i.id
	LEFT JOIN federated.updates u ON u.round_id = r.id AND u.island_id = i.id
	WHERE r.id = (SELECT max(id) FROM federated.rounds);
}

permutation begin send o_decline commit state
permutation begin send o_leave commit state
permutation begin decline o_send commit state
permutation begin decline o_leave commit state
permutation begin leave o_send commit state
permutation begin leave o_decline commit state
permutation last_round advance advance begin evaluate o_decline commit state
permutation last_round advance advance begin decline o_evaluate commit state
permutation last_round advance advance begin evaluate o_leave commit state
permutation last_round advance advance begin leave o_evaluate commit state

# A poll takes a lost task back, unless its Island is leaving.
permutation lose begin poll o_poll commit state
permutation lose begin leave o_poll commit state
permutation lose begin poll o_leave commit state
