# A creator gives work to a shared workload while its owner unshares it. If the creator is first, the owner waits and
# pauses the session. Otherwise the creator waits, and is refused.
setup
{
	CREATE OR REPLACE FUNCTION keep_worker_away() RETURNS trigger LANGUAGE plpgsql
		AS $$ BEGIN NEW.retry_after := 'infinity'; RETURN NEW; END $$;
	CREATE OR REPLACE TRIGGER keep_worker_away BEFORE INSERT OR UPDATE ON federated.sessions
		FOR EACH ROW EXECUTE FUNCTION keep_worker_away();
	CREATE OR REPLACE FUNCTION guest_session() RETURNS uuid LANGUAGE sql SECURITY DEFINER
		RETURN (SELECT id FROM federated.sessions WHERE workload_id = federated_find_workload('shared'));
	DO $$
	BEGIN
		IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'regress_iso_creator') THEN
			CREATE ROLE regress_iso_creator LOGIN IN ROLE federated_creator;
		END IF;
		IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'regress_iso_site') THEN
			CREATE ROLE regress_iso_site LOGIN IN ROLE federated_island;
		END IF;
		IF NOT EXISTS (SELECT FROM federated.islands) THEN
			PERFORM federated_register_island('site', role_name => 'regress_iso_site');
		END IF;
		SET LOCAL client_min_messages = error;
		PERFORM federated_share_workload(federated_create_workload('shared'), 'regress_iso_creator');
		PERFORM federated_import_model(federated_find_workload('shared'), federated_model_from_array(ARRAY[0]::real[]));
		SET LOCAL SESSION AUTHORIZATION regress_iso_site;
		PERFORM federated_accept_workload(federated_find_workload('shared')), federated_heartbeat();
	END
	$$;
}
teardown
{
	SELECT count(federated_cancel_session(id)) FROM federated.sessions WHERE finished_at IS NULL;
	UPDATE federated.workloads SET name = name || ' ' || id;
}

# Each step that leaves its transaction open lifts the limit on idle time, so that a stalled test keeps its locks.
session guest
setup			{ RESET SESSION AUTHORIZATION; SET client_min_messages = error; SET SESSION AUTHORIZATION regress_iso_creator; }
step g_begin	{ BEGIN; }
step g_old		{ BEGIN ISOLATION LEVEL REPEATABLE READ; DO $$ BEGIN PERFORM guest_session(); END $$; }
step g_start	{ DO $$ BEGIN PERFORM federated_start_session('guest', federated_find_workload('shared'), 1); SET LOCAL idle_in_transaction_session_timeout = 0; END $$; }
step g_validate	{ DO $$ BEGIN PERFORM federated_start_validation(federated_find_version(federated_find_workload('shared')), 'evaluation', config => jsonb_build_object('islands', ARRAY['site'])); SET LOCAL idle_in_transaction_session_timeout = 0; END $$; }
step g_pause	{ DO $$ BEGIN PERFORM federated_pause_session(guest_session()); END $$; }
step g_resume	{ DO $$ BEGIN PERFORM federated_resume_session(guest_session()); SET LOCAL idle_in_transaction_session_timeout = 0; END $$; }
step g_stop		{ DO $$ BEGIN PERFORM federated_stop_early(guest_session(), 1); END $$; }
step g_commit	{ COMMIT; }

session owner
setup			{ SET client_min_messages = error; }
step o_begin	{ BEGIN; }
step o_unshare	{ DO $$ BEGIN PERFORM federated_unshare_workload(federated_find_workload('shared'), 'regress_iso_creator'); SET LOCAL idle_in_transaction_session_timeout = 0; END $$; }
step o_start	{ DO $$ BEGIN PERFORM federated_start_session('owner', federated_find_workload('shared'), 1); END $$; }
step o_commit	{ COMMIT; }
step look		{ SELECT status, reason FROM federated.sessions WHERE workload_id = federated_find_workload('shared'); }

permutation g_begin g_start o_unshare g_commit look
permutation o_begin o_unshare g_start o_commit look
permutation g_begin g_validate o_unshare g_commit look
permutation o_begin o_unshare g_validate o_commit look
permutation g_start g_pause g_begin g_resume o_unshare g_commit look
permutation g_start g_pause o_begin o_unshare g_resume o_commit look
permutation g_start o_begin o_unshare g_stop o_commit look

# An older snapshot would still show the right.
permutation g_old o_unshare g_start g_commit look

# An open start delays no other start.
permutation g_begin g_start o_start g_commit look
