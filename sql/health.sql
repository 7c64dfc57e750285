-- federated.health() names what stopped or is missing, and the command that helps.
\pset format unaligned
\pset footer off
CREATE FUNCTION test.check(name text) RETURNS TABLE (ok boolean, detail text, hint text)
LANGUAGE sql
AS $$ SELECT h.ok, h.detail, regexp_replace(h.hint, '[0-9a-f]{8}-[0-9a-f-]{27}', 'SESSION', 'g') FROM federated.health() h WHERE h."check" = name $$;
DELETE FROM federated.heartbeats;
SELECT test.wake('abcd');
SELECT test.workload('health', 0) AS workload \gset
SELECT test.accept(:workload, 'ab');
SELECT * FROM test.check('waiting sessions');
SELECT * FROM test.check('failed sessions');
SELECT * FROM test.check('islands');
SELECT * FROM test.check('uploads');

-- Its step has killed the worker ten times
SELECT test.start('deadly', :workload, 1) AS sid \gset
CALL test.drive(:'sid');
SELECT count(federated.record_failure(:'sid', '57P02', 'out of memory')) FROM generate_series(1, 10);
SELECT * FROM test.check('waiting sessions');
SELECT test.run_as('regress_admin', format('SELECT federated_resume_session(%L)', :'sid'));
SELECT ok FROM test.check('waiting sessions');

-- An Island is silent while a session could use it
SELECT test.silence('b', :'sid');
SELECT * FROM test.check('islands');
SELECT count(*) AS metric FROM regexp_split_to_table(federated.metrics(), E'\n') line WHERE line LIKE 'federated_silent_island_seconds{%' AND line ~ ' [89][0-9]{5}';
SELECT test.run_as('regress_admin', 'SELECT federated_suspend_island(''island-b'', ''gone'')');
SELECT ok FROM test.check('islands');
SELECT test.run_as('regress_admin', 'SELECT federated_reinstate_island(''island-b'')');

-- A session fails
SELECT federated.end_session(:'sid', 'failed', 'nobody came');
SELECT * FROM test.check('failed sessions');
SELECT test.run_as('regress_admin', format('SELECT federated_delete_session(%L) ->> ''name''', :'sid'));
SELECT ok FROM test.check('failed sessions');

-- An update finds no room
INSERT INTO federated.rejections (island_id, reason) SELECT id, 'storage_full' FROM federated.islands WHERE host_id = 'island-a';
SELECT * FROM test.check('uploads');

-- The machine
SELECT "check", ok, detail ~ '^data: .* free, log: ' AS disks FROM federated.health() WHERE "check" = 'disk';
SELECT used > 0, used < most, federated.server_trouble() IS NULL AS well FROM federated.connections();
SELECT free BETWEEN 1 AND size FROM federated.disk_space('/');
SELECT * FROM federated.disk_space('/no such place');

-- A read-only database is named, and neither the network nor the Islands are blamed. A read-only caller is no problem
SELECT test.wake('ab');
SELECT test.start('frozen', :workload, 1) AS sid \gset
SELECT test.until_null(:'sid'), test.silence('ab', :'sid');
UPDATE federated.sessions SET outage_time = '1 min';
SET default_transaction_read_only = on;
SELECT * FROM test.check('writable');
RESET default_transaction_read_only;
BEGIN;
ALTER DATABASE :"DBNAME" SET default_transaction_read_only = on;
SELECT "check", detail, replace(hint, current_database(), 'DB') AS hint FROM federated.health()
WHERE "check" IN ('writable', 'islands', 'outage');
ROLLBACK;
