-- Dumps, privileges and the start of the worker.

-- What users have made is data and goes into dumps. worker_runs does not: in a
-- restored database no worker ran. Nor do chunks, which only say how long a part
-- of a result took.
DO $$
DECLARE
	name text;
BEGIN
	FOREACH name IN ARRAY '{events,event_chains,event_queue,vectors,slices,small_pages,small_updates_1,small_updates_2,retired_tables,workloads,tensors,model_versions,workload_heads,head_moves,
							version_tags,trash,logins,islands,heartbeats,consents,sessions,session_requests,participants,rounds,tasks,updates,rejections,tokens,devices,
							optimizer_states,upper_rounds,deleted_totals,accounts,ledger,sample_ceilings,webhooks,webhook_deliveries,
							island_identities,secagg_tasks,island_details,session_details,round_details,version_details,
							session_privacy,privacy_charges,privacy_participants,record_charges,update_sums,round_sums,
							session_outcomes,kept_trainers,kept_estimates,base_copies,base_files,
							public_answers,round_evidence,round_scores,removed_sites,agreements,partners}'::text[]
	LOOP
		PERFORM pg_extension_config_dump(format('federated.%I', name), '');
	END LOOP;
	FOREACH name IN ARRAY '{events,event_queue,vectors,workloads,model_versions,head_moves,trash,islands,rounds,updates,rejections,accounts,ledger,
							webhooks,privacy_charges,base_files}'::text[]
	LOOP
		PERFORM pg_extension_config_dump(pg_get_serial_sequence(format('federated.%I', name), 'id'), '');
	END LOOP;
END
$$;

-- It only writes functions of the HTTP interface.
DROP FUNCTION federated.define_endpoint(text, text, text, text, text[], text, text);

-- After an update: functions that this version has no more. All others have just been written, in one transaction.
-- One statement drops them all, because some depend on each other.
DO $$
DECLARE
	obsolete CONSTANT text := (
		SELECT string_agg(p.oid::regprocedure::text, ', ')
		FROM pg_proc p JOIN pg_depend d ON d.classid = 'pg_proc'::regclass AND d.objid = p.oid AND d.deptype = 'e'
		JOIN pg_extension e ON d.refclassid = 'pg_extension'::regclass AND e.oid = d.refobjid
		WHERE e.extname = 'federated'
		  AND p.xmin <> (SELECT k.xmin FROM pg_proc k WHERE k.oid = 'federated.caller_role()'::regprocedure));
BEGIN
	IF obsolete IS NOT NULL THEN
		EXECUTE 'DROP ROUTINE ' || obsolete;
	END IF;
END
$$;

-- Nothing is for everybody; each function was granted to the roles that need it.
DO $$
DECLARE
	routine regprocedure;
BEGIN
	FOR routine IN
		SELECT d.objid::regprocedure FROM pg_depend d JOIN pg_extension e ON e.oid = d.refobjid
		WHERE d.classid = 'pg_proc'::regclass AND d.refclassid = 'pg_extension'::regclass AND d.deptype = 'e'
		  AND e.extname = 'federated'
	LOOP
		EXECUTE format('REVOKE ALL ON FUNCTION %s FROM PUBLIC', routine);
	END LOOP;
END
$$;

-- After an update, now that only today's functions are left.
SELECT federated.migrate();

-- Many administrators close the schema "public" to everybody, before or after this. What that schema had at first must stay as it
-- is recorded, since pg_dump writes only what differs.
DO $$
DECLARE
	home CONSTANT oid := (SELECT e.extnamespace FROM pg_extension e WHERE e.extname = 'federated');
	first CONSTANT pg_init_privs := (SELECT i FROM pg_init_privs i WHERE i.classoid = 'pg_namespace'::regclass AND i.objoid = home);
BEGIN
	EXECUTE format('GRANT USAGE ON SCHEMA %s TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor', home::regnamespace);
	DELETE FROM pg_init_privs i WHERE i.classoid = 'pg_namespace'::regclass AND i.objoid = home;
	INSERT INTO pg_init_privs SELECT (first).* WHERE first IS NOT NULL;
END
$$;

SELECT federated.launch_worker();
-- A node of Citus installs this in a transaction that its coordinator prepares, and such a one cannot notify.
SELECT pg_notify('pgrst', message) FROM unnest('{reload schema,reload config}'::text[]) message
WHERE current_setting('application_name') NOT LIKE 'citus_internal%';
