# Clients open a transaction with their first call and leave it open. Calls on other connections get through: an Island's
# signs of life count, and a call that is repeated has the answer of the first.
setup
{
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
		PERFORM federated_set_training(federated_create_workload('open_calls'), jsonb_build_object('recipe', 'table'));
	END
	$$;
	DELETE FROM federated.heartbeats;
	DELETE FROM federated.spare_heartbeats;
	DELETE FROM federated.tokens;
	CREATE FUNCTION header() RETURNS bytea LANGUAGE sql AS $$ SELECT '\x7b2277223a207b226474797065223a2022463332222c20227368617065223a205b315d2c2022646174615f6f666673657473223a205b302c20345d7d7d'::bytea $$;
	CREATE FUNCTION workload() RETURNS bigint LANGUAGE sql AS $$ SELECT id FROM federated.workloads WHERE name = 'open_calls' $$;
}
teardown
{
	DROP FUNCTION header(), workload();
	DELETE FROM federated.islands WHERE host_id = 'iso-invited';
	UPDATE federated.workloads SET name = name || ' ' || id;
}

session first
step f_begin	{ BEGIN; }
step f_island	{ SET LOCAL SESSION AUTHORIZATION regress_iso_a; }
step f_alive	{ SELECT federated_heartbeat() ->> 'host_id' AS host_id; }
step f_import	{ SELECT federated_begin_import(workload(), header(), 4) ->> 'version' AS version; }
step f_ensure	{ SELECT federated_ensure_workload('opened twice') ->> 'created' AS created; }
step f_invite	{ SELECT federated_invite_island('iso-invited') IS NOT NULL AS invited; }
step f_code		{ SELECT federated_invite_site(workload(), 'iso-a') IS NOT NULL AS invited; }
step f_token	{ SELECT federated_issue_token('iso-a', 'island') IS NOT NULL AS issued; }
step f_remove	{ SELECT federated_remove_island('iso-invited'); }
step f_commit	{ COMMIT; }

session second
step s_begin	{ BEGIN; SET LOCAL SESSION AUTHORIZATION regress_iso_a; }
step s_alive	{ SELECT federated_heartbeat() ->> 'host_id' AS host_id; }
step s_commit	{ COMMIT; }
step s_import	{ SELECT federated_begin_import(workload(), header(), 4) ->> 'version' AS version; }
step s_ensure	{ SELECT federated_ensure_workload('opened twice') ->> 'created' AS created; }
step s_invite	{ SELECT federated_invite_island('iso-invited') IS NOT NULL AS invited; }
step s_code		{ SELECT federated_invite_site(workload(), 'iso-a') IS NOT NULL AS invited; }
step s_process	{ SELECT federated.note_process(i, '', NULL) FROM federated.islands i WHERE host_id = 'iso-invited'; }
step s_rotate	{ SELECT federated_rotate_token_secret(); }

session look
step unsigned	{ SELECT count(*) AS without_a_key FROM federated.tokens t WHERE NOT EXISTS (SELECT FROM federated.token_secrets s WHERE s.id = t.secret_id); }
step codes		{ SELECT count(*) AS valid FROM federated.tokens WHERE workload_id = workload() AND revoked_at IS NULL; }
step heard		{ SELECT federated.last_heard(id) > now() - interval '1 minute' AS heard FROM federated.islands WHERE host_id = 'iso-a'; }

permutation f_begin f_island f_alive heard s_begin s_alive s_commit heard f_commit
permutation f_begin f_import s_import f_commit
permutation f_begin f_ensure s_ensure f_commit
permutation f_begin f_invite s_invite f_commit
# a code replaces one that was not committed yet
permutation f_begin f_code s_code f_commit codes
# a key goes only when nothing is being signed with it
permutation s_rotate f_begin f_token s_rotate f_commit unsigned
# a poll neither waits nor fails while its Island is being removed
permutation s_invite f_begin f_remove s_process f_commit
