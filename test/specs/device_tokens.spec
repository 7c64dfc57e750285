# A group issues device tokens in open transactions. Suspensions and rotations of the secret wait only for those in
# progress, batches do not deadlock, and heartbeats wait for nobody.
setup
{
	DO $$
	BEGIN
		IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'regress_iso_app') THEN
			CREATE ROLE regress_iso_app LOGIN IN ROLE federated_island;
		END IF;
		SET LOCAL client_min_messages = error;
		IF NOT EXISTS (SELECT FROM federated.workloads) THEN
			PERFORM federated_create_workload('w'), federated_register_group('app', 10, 'regress_iso_app');
		END IF;
		PERFORM federated_reinstate_island(host_id) FROM federated.islands ORDER BY id;
	END
	$$;
	CREATE FUNCTION token(device text, cap bigint DEFAULT 100) RETURNS text LANGUAGE plpgsql AS $$
	BEGIN
		RETURN federated_device_token('app.' || device, 'w', cap) ->> 'host_id';
	EXCEPTION WHEN insufficient_privilege THEN
		RETURN SQLSTATE;
	END $$;
	SET SESSION AUTHORIZATION regress_iso_app;
	SELECT token('a'), token('b');
	RESET SESSION AUTHORIZATION;
	DELETE FROM federated.heartbeats;
	DELETE FROM federated.spare_heartbeats;
	INSERT INTO federated.heartbeats SELECT id, now() - interval '10 seconds' FROM federated.islands;
}
teardown
{
	DROP FUNCTION token;
	DELETE FROM federated.tokens;
	SELECT federated_remove_island(host_id) FROM federated.islands WHERE host_id LIKE 'app.new%';
}

session first
setup			{ SET SESSION AUTHORIZATION regress_iso_app; BEGIN; }
step f_a		{ SELECT token('a'); }
step f_b		{ SELECT token('b'); }
step f_cap		{ SELECT token('b', 50); }
step f_new		{ SELECT token('new1'); }
step f_add		{ SELECT federated_add_member('app.new1'); }
step f_poll		{ SET LOCAL federated_group.member = 'app.a'; SELECT federated_check_in('w') ->> 'task' AS task; }
step f_away		{ SET LOCAL federated_group.member = 'app.a'; SELECT federated_away(5); }
step f_members	{ SELECT federated_heartbeat_members(ARRAY['app.a']); }
step f_commit	{ COMMIT; }

session second
setup			{ SET SESSION AUTHORIZATION regress_iso_app; BEGIN; }
step s_a		{ SELECT token('a'); }
step s_b		{ SELECT token('b'); }
step s_new		{ SELECT token('new2'); }
step s_alive	{ SET LOCAL federated_group.member = 'app.a'; SELECT federated_heartbeat() ->> 'host_id' AS host_id; }
step s_retire	{ SELECT federated_retire_member('app.a'); }
step s_return	{ SELECT federated_add_member('app.a'); }
step s_changed	{ SET LOCAL federated_group.member = 'app.a';
				  SELECT federated_heartbeat(jsonb_build_object('gpu', 1)) ->> 'host_id' AS host_id; }
step s_commit	{ COMMIT; }

session admin
step suspend	{ SELECT federated_suspend_island('app', 'stolen'); }
step suspend_a	{ SELECT federated_suspend_island('app.a', 'stolen'); }
step rotate		{ SELECT federated_rotate_token_secret(); }
step valid		{ SELECT DISTINCT host_id FROM federated.tokens WHERE revoked_at IS NULL ORDER BY 1; }
step spare		{ SELECT count(*) AS spare FROM federated.spare_heartbeats; }

# A later renewal queues behind the suspension and is refused. The earlier transaction goes on, and its tokens are revoked.
permutation f_a suspend s_b f_new f_commit s_commit valid
permutation f_a suspend_a s_a f_commit s_commit valid
permutation f_add suspend f_a f_commit s_commit valid
permutation f_a rotate s_b f_commit s_commit
# A retirement does not wait for a token that is being issued. That token is revoked before its member returns.
permutation f_a s_retire f_commit s_commit s_return valid
# Batches: renewals in opposite order, renewals before new devices, and a changed cap.
permutation f_a s_b f_b s_a f_commit s_commit
permutation f_a s_b f_new s_new f_commit s_commit valid
permutation s_b f_cap s_new f_commit s_commit
# Heartbeats
permutation f_poll s_alive s_commit f_commit spare
permutation f_away s_alive s_commit f_commit spare
permutation f_members s_alive s_commit f_commit spare
permutation f_a s_changed s_commit f_commit
