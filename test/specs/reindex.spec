# While REINDEX CONCURRENTLY waits for a transaction, and after it was interrupted, pages are written and read, and each is in the new index.
setup
{
	SET client_min_messages = error;
	SELECT federated.create_page_table('version_9301') IS NOT NULL AS made;
	CREATE FUNCTION write(vector bigint, value text) RETURNS text LANGUAGE sql
	AS $$ SELECT federated.write_slice('version_9301', vector, 0, convert_to(value, 'UTF8'))::text $$;
	CREATE FUNCTION read(vector bigint) RETURNS text LANGUAGE sql
	AS $$ SELECT convert_from(federated.read_slice('version_9301', vector, 0, 3), 'UTF8') $$;
	CREATE VIEW indexes AS SELECT c.relname, i.indisvalid, i.indisready FROM pg_index i JOIN pg_class c ON c.oid = i.indexrelid WHERE i.indrelid = 'federated.version_9301'::regclass;
	SELECT write(1, 'one');
}
teardown
{
	DROP FUNCTION write(bigint, text), read(bigint);
	DROP VIEW indexes;
	DROP TABLE federated.version_9301;
}

session reader
step snapshot	{ BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT 1 AS one; }
step lock	{ BEGIN; SELECT read(1); }
step end	{ COMMIT; }

session admin
step reindex	{ REINDEX TABLE CONCURRENTLY federated.version_9301; }
step indexes	{ SELECT * FROM indexes ORDER BY relname; }
step health	{ SELECT ok, detail, hint FROM federated.health() WHERE "check" = 'indexes'; }

session island
step write	{ SELECT write(2, 'two'); }
step read	{ SELECT read(1), read(2); }
step cancel	{ SELECT pg_cancel_backend(pid) FROM pg_stat_activity WHERE query ~ '^REINDEX' AND datname = current_database(); }

# It waits for the snapshot before the new index takes over, and for the lock before the old one goes
permutation snapshot reindex write read end indexes health read
permutation lock reindex write read end indexes read
permutation snapshot reindex cancel indexes health write read end
