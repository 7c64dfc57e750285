-- Uploads of bases and imports: free disk space, size limits, and cancellation.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
\set SHOW_CONTEXT never

SELECT (federated.disk_space(federated.new_pages_path())).size = (federated.disk_space('base')).size AS finds_the_disk;

-- From here on the disks are simulated, in MB, and the write-ahead log grows by a tenth of the pages.
CREATE TABLE test.disks (is_wal boolean, free bigint, size bigint);
CREATE OR REPLACE FUNCTION federated.disk_space(path text, OUT free bigint, OUT size bigint) LANGUAGE sql AS $$
	SELECT d.free << 20, d.size << 20 FROM test.disks d WHERE d.is_wal = (path ~ 'pg_wal')
$$;
CREATE OR REPLACE FUNCTION federated.wal_growth(bytes bigint) RETURNS bigint LANGUAGE sql AS 'SELECT bytes / 10';
CREATE PROCEDURE test.set_disks(free bigint, size bigint DEFAULT 1000, wal_free bigint DEFAULT NULL) LANGUAGE sql AS $$
	DELETE FROM test.disks;
	INSERT INTO test.disks VALUES (false, free, size), (true, coalesce(wal_free, free), coalesce(wal_free, size));
$$;
-- Returns the bytes whose pages take so many MB.
CREATE FUNCTION test.mb(megabytes bigint) RETURNS bigint LANGUAGE sql AS 'SELECT megabytes * 128 * 8064';
CREATE FUNCTION test.id(workload text) RETURNS bigint LANGUAGE sql AS $$
	SELECT coalesce((SELECT id FROM federated.workloads WHERE name = workload), federated_create_workload(workload))
$$;
CREATE FUNCTION test.announce(workload text, sizes jsonb, content text) RETURNS bigint LANGUAGE sql AS $$
	SELECT federated_set_training(test.id(workload), jsonb_build_object('recipe', 'chat', 'base', jsonb_build_object(
		'name', 'tiny', 'files', jsonb_object_agg(name, encode(sha256(content::bytea), 'hex')))))
	FROM jsonb_object_keys(sizes) name;
	SELECT (federated_begin_base(test.id(workload), sizes) #>> '{files,0,id}')::bigint;
$$;
CREATE FUNCTION test.base(workload text, bytes numeric, content text DEFAULT NULL) RETURNS bigint LANGUAGE sql AS $$
	SELECT test.announce(workload, jsonb_build_object('f', bytes), coalesce(content, workload))
$$;
CREATE FUNCTION test.import(workload text, bytes bigint) RETURNS bigint LANGUAGE sql AS $$
	SELECT (federated_begin_import(test.id(workload), format(
		'{"w":{"dtype":"F32","shape":[%s],"data_offsets":[0,%s]}}', bytes / 4, bytes)::bytea, bytes)
		->> 'version_id')::bigint
$$;
-- Returns "ok" or the SQLSTATE of a call, and undoes it.
CREATE FUNCTION test.attempt(call text, VARIADIC arguments text[] DEFAULT '{}') RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE 'SELECT ' || format(call, VARIADIC arguments);
	RAISE EXCEPTION 'undo';
EXCEPTION
	WHEN raise_exception THEN RETURN 'ok';
	WHEN OTHERS THEN RETURN SQLSTATE;
END
$$;
CREATE FUNCTION test.limit_is(megabytes bigint) RETURNS TABLE (kind text, at_limit text, above text) LANGUAGE sql AS $$
	SELECT kind, test.attempt('test.%s(''new'', test.mb(%s))', kind, megabytes::text),
		   test.attempt('test.%s(''new'', test.mb(%s) + 4)', kind, megabytes::text)
	FROM unnest('{base,import}'::text[]) kind
$$;

-- Unknown free space refuses nothing, which leaves the fixed limits
SELECT bytes, test.attempt('test.base(''new'', %s)', bytes)
FROM unnest('{-1,0,0.5,17317307105280,17317307105281,999999999999999,1000000000000000}'::text[]) bytes;
SELECT files, test.attempt('test.announce(''new'', %L, '''')', jsonb_object_agg(n, 1)::text)
FROM unnest('{500,501}'::integer[]) files, generate_series(1, files) n GROUP BY files ORDER BY files;
SELECT length, test.attempt('test.announce(''new'', %L, '''')', jsonb_build_object(repeat('a', length), 1)::text)
FROM unnest('{200,201}'::integer[]) length;
CALL test.set_disks(0, 0);
SELECT test.attempt($$federated_put_base_slice(test.base('a', 1), 0, sha256('a'), 'a')$$) AS disk_without_a_size;
SET federated.max_storage = '100MB';
SELECT * FROM test.limit_is(100);
SELECT test.attempt('test.announce(''new'', %L, '''')', jsonb_object_agg(n, test.mb(100))::text) AS equal_files
FROM generate_series(1, 2) n;
RESET federated.max_storage;

-- The disk must hold the pages, the log and a margin of 64 MB
CALL test.set_disks(100 + 10 + 64);
SELECT * FROM test.limit_is(100);
SELECT test.base('new', test.mb(200));
SELECT test.attempt('test.base(''new'', 17317307105281)') AS impossible_anywhere;
-- The margin grows with the upload, up to 5% of the disk
CALL test.set_disks(100 + 10 + 100, 10000);
SELECT * FROM test.limit_is(100);
CALL test.set_disks(1000 + 100 + 500, 10000);
SELECT * FROM test.limit_is(1000);
-- The log has a disk of its own
CALL test.set_disks(100 + 64, wal_free => 500);
SELECT * FROM test.limit_is(100);
CALL test.set_disks(900, wal_free => 10 + 64);
SELECT * FROM test.limit_is(100);
SELECT test.import('new', test.mb(200));

-- Unfinished uploads count with the slices that they have not sent
CALL test.set_disks(100 + 10 + 64);
SELECT test.base('open', test.mb(30) + 1048320) AS file, test.import('open', test.mb(20)) AS import \gset
SELECT federated_put_base_slice(:file, 0, sha256(data), data) FROM convert_to(repeat('x', 1048320), 'UTF8') data;
SELECT * FROM test.limit_is(50);

-- On a full disk they can resume, but their slices stop before the server does
CALL test.set_disks(48);
SELECT test.base('open', test.mb(30) + 1048320) = :file AND test.import('open', test.mb(20)) = :import AS resumed,
	   test.attempt('federated_import_model(test.id(''new''), test.model(0))') AS new_import;
PREPARE slices AS SELECT
	test.attempt('federated_put_base_slice(%s, 1, sha256(%2$L), %2$L)', :'file', data) AS base,
	test.attempt('federated_put_model_slice(%s, ''vector'', 1, sha256(%2$L), %2$L)', :'import', data) AS import
	FROM repeat('x', 1048320) data;
EXECUTE slices;
CALL test.set_disks(47, wal_free => 500);
EXECUTE slices;
CALL test.set_disks(500, wal_free => 47);
EXECUTE slices;

-- The model that a region receives belongs to a round: it is neither stopped nor cancelled
BEGIN;
UPDATE federated.model_versions SET header = NULL, data_bytes = NULL WHERE id = :import;
EXECUTE slices;
SELECT federated_cancel_upload(test.id('open')) -> 'imports' AS cancelled;
ROLLBACK;

-- A cancellation frees the space
CALL test.set_disks(100 + 10 + 64);
SELECT federated_cancel_upload(test.id('open'))::jsonb - 'workload_id' AS cancelled FROM generate_series(1, 2);
EXECUTE slices;
SELECT * FROM test.limit_is(100);

-- It keeps complete files and versions, and the uploads of other workloads
SELECT test.workload('kept', 0) AS kept, test.base('kept', 4) AS file \gset
SELECT test.base('open', 4), test.import('open', 4) \gset
SELECT slice, data, test.attempt('federated_put_base_slice(%s, %s, sha256(%3$L), %3$L)', :'file', slice::text, data)
FROM (VALUES (0, 'kep'), (0, 'kept'), (0, 'kept!'), (1, ''), (-1, 'kept')) t (slice, data);
SELECT federated_put_base_slice(:file, 0, sha256('kept'), 'kept'), federated_commit_base(:kept) ->> 'status' AS status;
SELECT federated_cancel_upload(:kept)::jsonb - 'workload_id' AS cancelled;
SELECT slice, test.attempt('federated_base_slice(%s, %s)', :'file', slice::text) FROM generate_series(-1, 1) slice;
SELECT federated_cancel_upload(test.id('open'))::jsonb - 'workload_id' AS cancelled;
-- Another size must not replace a verified file
SELECT bytes, test.attempt('test.base(''kept'', %s)', bytes::text) FROM generate_series(3, 5) bytes;
-- Announcing it again does not reopen its upload
SELECT test.base('kept', 4) = :file AS same_file;
SELECT federated_base('kept') ->> 'status' AS status;
-- Neither sizes nor the need for space reveal this copy to another owner
SELECT test.run_as('regress_other', $$SELECT federated_create_workload('theirs')$$) IS NOT NULL AS created;
SELECT test.attempt($$test.base('theirs', 5, 'kept')$$) AS another_size;
CALL test.set_disks(50);
SELECT test.attempt($$test.base('theirs', 4, 'kept')$$) AS on_a_full_disk;
CALL test.set_disks(100 + 10 + 64);

-- An unfinished upload can shrink, but equal files must agree on their size
SELECT test.base('open', 9) <> test.base('open', 4) AS replaced;
SELECT test.attempt($$test.announce('new', '{"a": 2, "b": %s}', '')$$, b::text) FROM generate_series(1, 3) b;
-- It is not served until its last slice is verified
BEGIN;
CREATE OR REPLACE FUNCTION federated.verify_base(workload federated.workloads, most_slices integer) RETURNS text
LANGUAGE sql AS 'SELECT NULL';
SELECT federated_put_base_slice(test.base('open', 4), 0, sha256('open'), 'open');
SELECT federated_commit_base(test.id('open')) ->> 'status' AS status;
ROLLBACK;
-- It is abandoned after seven days, or a shorter retention
CREATE FUNCTION test.is_abandoned(age interval, retention text) RETURNS boolean LANGUAGE sql AS $$
	SELECT set_config('federated.import_retention', retention, true);
	UPDATE federated.base_files SET pending_since = statement_timestamp() - age WHERE pending_since IS NOT NULL;
	SELECT EXISTS (SELECT FROM federated.stale_base_files());
$$;
SELECT retention, test.is_abandoned(age, retention) AS at_limit, test.is_abandoned(age + '1 s', retention) AS above
FROM (VALUES (interval '7 days', '30d'), ('1 hour', '1h')) t (age, retention);
SELECT federated_cancel_upload(test.id('open')) -> 'base_files' AS cancelled;

-- An unfinished upload in the trash needs its space again only when it returns
SET federated.trash_retention = '1d';
SELECT federated_import_model(test.id('trashed'), test.model(0)), test.base('trashed', test.mb(100)) \gset
SELECT federated_delete_workload(test.id('trashed'), true) ->> 'name' AS deleted;
SELECT * FROM test.limit_is(100);
PREPARE returns AS SELECT test.attempt($$federated_undelete('trashed')$$) AS restored,
						  test.attempt($$test.base('new', test.mb(100), 'trashed')$$) AS reused;
EXECUTE returns;
SET federated.max_storage = '99MB';
EXECUTE returns;
RESET federated.max_storage;
CALL test.set_disks(100 + 10 + 63);
EXECUTE returns;

-- Rounds still run where uploads are refused
CALL test.set_disks(20);
SELECT test.wake('a'), test.accept(:kept, 'a'), test.start('s', :kept, 1, '{"min_participants": 1}') AS sid \gset
CALL test.finish(:'sid');
SELECT test.status(:'sid');
