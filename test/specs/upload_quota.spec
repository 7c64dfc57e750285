# Uploads count towards the quota and the disk before their transactions commit, and do not wait for each other.
# Each takes 40 MB, and there is room for two.
setup
{
	SELECT federated_create_workload(name) FROM unnest(ARRAY['a1', 'a2', 'b1', 'b2']) name;
	CREATE SCHEMA test;
	CREATE FUNCTION test.outcome(call text) RETURNS text LANGUAGE plpgsql AS $$
	BEGIN
		EXECUTE 'SELECT ' || call;
		SET LOCAL idle_in_transaction_session_timeout = 0;
		RETURN 'ok';
	EXCEPTION WHEN disk_full THEN
		RETURN SQLERRM;
	END $$;
	CREATE FUNCTION test.base(name text) RETURNS text LANGUAGE sql AS $$
		SELECT federated_set_training(federated_find_workload(name), jsonb_build_object('recipe', 'chat', 'base',
			jsonb_build_object('name', 'tiny', 'files', jsonb_build_object('f', encode(sha256(name::bytea), 'hex')))));
		SELECT test.outcome(format('federated_begin_base(federated_find_workload(%L), %L)', name,
								   jsonb_build_object('f', 40000000)));
	$$;
	CREATE FUNCTION test.import(name text) RETURNS text LANGUAGE sql AS $$
		SELECT test.outcome(format('federated_begin_import(federated_find_workload(%L), %L, 40000000)', name,
			json_build_object('w', json_build_object('dtype', 'F32', 'shape', ARRAY[10000000],
													 'data_offsets', ARRAY[0, 40000000]))))
	$$;
	CREATE TABLE test.disk (free bigint);
	CREATE OR REPLACE FUNCTION federated.disk_space(path text, OUT free bigint, OUT size bigint) LANGUAGE plpgsql AS $$
	BEGIN
		PERFORM pg_advisory_xact_lock_shared(1) WHERE current_setting('test.pauses', true) = 'on';
		SELECT d.free, d.free INTO free, size FROM test.disk d WHERE path <> 'pg_wal';
	END $$;
}
teardown
{
	DO $$ BEGIN PERFORM federated_delete_workload(id) FROM federated.workloads; END $$;
	SET client_min_messages = warning;
	DROP SCHEMA test CASCADE;
}

session a
setup			{ SET federated.max_storage = '100MB'; SET test.pauses = on; BEGIN; }
step a_first	{ SELECT test.base('a1'); }
step a_second	{ SELECT test.base('a2'); }
step a_commit	{ COMMIT; }
step a_abort	{ ROLLBACK; }

session b
setup			{ SET federated.max_storage = '100MB'; }
step b_disk		{ SET federated.max_storage = 0; INSERT INTO test.disk VALUES (pg_size_bytes('164 MB')); }
step b_snapshot	{ BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM federated.vectors; }
step b_first	{ SELECT test.import('b1'); }
step b_second	{ SELECT test.import('b2'); }
step b_commit	{ COMMIT; }

session control
step pause		{ BEGIN; DO $$ BEGIN PERFORM pg_advisory_xact_lock(1); END $$; }
step resume		{ COMMIT; }

permutation a_first b_first a_second b_second a_commit
permutation a_first a_second b_first a_abort b_first
permutation b_disk a_first b_first b_second a_commit b_second
permutation b_snapshot a_first a_commit b_first b_second b_commit
# The second upload arrives while the first is being checked.
permutation b_first pause a_first b_second(a_first) resume a_commit
