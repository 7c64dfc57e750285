-- An outage of the server costs a round no time, but no round waits without end.
\pset format unaligned
\pset footer off
SET federated.outage_timeout = '1min';
SELECT test.workload('outage', 0) AS workload \gset
SELECT test.accept(:workload, 'abcd');
SELECT test.start('outage', :workload, 1, '{"min_participants": 4, "heartbeat_timeout": 15}') AS sid \gset
CALL test.drive(:'sid');
CREATE FUNCTION test.pass(session uuid, passed interval, heard text) RETURNS void
LANGUAGE sql
AS $$
	UPDATE federated.heartbeats h SET last_seen = CASE i.host_id WHEN heard THEN now() ELSE h.last_seen END - passed, stopped_at = h.stopped_at - passed
	FROM federated.islands i WHERE i.id = h.island_id;
	UPDATE federated.sessions s SET silence_from = s.silence_from - passed WHERE s.id = session;
	UPDATE federated.rounds r SET deadline = r.deadline - passed WHERE r.session_id = session;
	SELECT federated.credit_outage();
$$;
COMMENT ON FUNCTION test.pass(uuid, interval, text) IS 'All that is there gets older, one Island called at the beginning of this time, and the worker looks';

-- Three of four have gone. The last one calls every eight seconds, less often than twice in heartbeat_timeout
CREATE FUNCTION test.wait_for_step(session uuid, OUT step text, OUT waited integer)
LANGUAGE plpgsql
AS $$
BEGIN
	FOR i IN 1 .. 100 LOOP
		PERFORM test.pass(session, '8s', 'island-a');
		step := federated.advance(session);
		waited := i * 8;
		EXIT WHEN step IS NOT NULL;
	END LOOP;
END
$$;
SELECT step, waited BETWEEN 60 AND 120 AS after_outage_timeout FROM test.wait_for_step(:'sid');
SELECT test.status(:'sid');
SELECT count(*) AS told FROM federated.events WHERE session_id = :'sid' AND kind = 'outage_noticed';

-- Nobody reaches the server for twelve seconds: the round keeps the twenty that it had
SELECT test.wake('abcd');
SELECT test.start('outage', :workload, 1, '{"min_participants": 4, "heartbeat_timeout": 15}') AS sid \gset
CALL test.drive(:'sid');
CREATE FUNCTION test.time_left(session uuid, VARIADIC looks interval[]) RETURNS interval
LANGUAGE plpgsql
AS $$
DECLARE
	look interval;
BEGIN
	UPDATE federated.heartbeats SET last_seen = now();
	UPDATE federated.sessions SET silence_from = now() WHERE id = session;
	UPDATE federated.rounds SET deadline = now() + interval '20 seconds' WHERE session_id = session;
	FOREACH look IN ARRAY looks LOOP
		PERFORM test.pass(session, look, NULL);
	END LOOP;
	RETURN (SELECT r.deadline - now() FROM federated.rounds r WHERE r.session_id = session);
END
$$;
SELECT test.time_left(:'sid', '9s', '2s', '1s');
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- The Islands of one session lose power. Another session, whose own Islands are reachable, keeps its deadlines
SELECT test.wake('abcd');
CREATE ROLE regress_e IN ROLE federated_island;
SELECT test.run_as('regress_admin', $$SELECT federated_register_island('island-e', '{}', 'regress_e')$$) IS NOT NULL AS registered;
SELECT test.accept(:workload, 'e');
SELECT test.start('dark', :workload, 1, '{"min_participants": 4, "heartbeat_timeout": 600, "islands": ["island-b", "island-c", "island-d", "island-e"]}') AS dark,
	   test.start('lit', :workload, 1, '{"min_participants": 2, "heartbeat_timeout": 600, "islands": ["island-a", "island-b"]}') AS lit,
	   test.start('searching', :workload, 1, '{"min_participants": 6, "heartbeat_timeout": 600}') AS searching \gset
SELECT test.until_null(:'dark'), test.until_null(:'lit'), test.until_null(:'searching');
SET federated.outage_timeout = '30d';
CREATE VIEW test.outages AS SELECT s.name, s.outage_time > '0' AS outage FROM federated.sessions s WHERE s.finished_at IS NULL ORDER BY s.name;
SELECT ok, detail FROM federated.health() WHERE "check" = 'outage';
BEGIN;
SELECT test.silence('bcde', :'dark'), test.silence('', :'lit'), test.silence('', :'searching');
SELECT federated.credit_outage();
TABLE test.outages;
SELECT ok, detail, hint FROM federated.health() WHERE "check" = 'outage';
SELECT test.until_null(:'dark') AS dark, test.until_null(:'lit') AS lit, test.tasks(:'lit');
-- The report ends with the outage
SELECT test.wake('b');
SELECT ok FROM federated.health() WHERE "check" = 'outage';
ROLLBACK;
-- With no heartbeat at all, every session has an outage
BEGIN;
SELECT test.silence('abcde', :'dark'), test.silence('', :'lit'), test.silence('', :'searching');
SELECT federated.credit_outage();
TABLE test.outages;
ROLLBACK;
SELECT count(federated.end_session(id, 'cancelled', NULL)) FROM federated.sessions WHERE finished_at IS NULL;
SELECT test.run_as('regress_admin', $$SELECT federated_suspend_island('island-e', 'gone')$$);
DROP ROLE regress_e;

-- Islands that have stopped or are suspended are no sign of an outage
SELECT test.wake('abcd');
SELECT test.start('outage', :workload, 1, '{"min_participants": 4, "heartbeat_timeout": 15}') AS sid \gset
CALL test.drive(:'sid');
SELECT count(test.run_as('regress_' || x, 'SELECT federated_away()')) FROM unnest('{a,b,d}'::text[]) x;
SELECT test.run_as('regress_admin', $$SELECT federated_suspend_island('island-c', 'gone')$$);
SELECT test.pass(:'sid', '16s', NULL);
SELECT count(*) AS outages FROM federated.events WHERE session_id = :'sid' AND kind = 'outage_noticed';
SELECT federated.advance(:'sid');
SELECT test.status(:'sid');
SELECT test.run_as('regress_admin', $$SELECT federated_reinstate_island('island-c')$$);
DROP FUNCTION test.pass(uuid, interval, text), test.wait_for_step(uuid), test.time_left(uuid, interval[]);

-- A full tablespace matters only if the extension writes to it
SET allow_in_place_tablespaces = on;
CREATE TABLESPACE regress_federated LOCATION '';
CREATE FUNCTION test.trouble() RETURNS text LANGUAGE sql AS $$ SELECT coalesce(federated.server_trouble(), 'none') $$;
BEGIN;
CREATE OR REPLACE FUNCTION federated.disk_space(path text, OUT free bigint, OUT size bigint)
LANGUAGE sql AS $$ SELECT CASE WHEN path ~ 'pg_tblspc' THEN 0 ELSE 1e12::bigint END, 1e12::bigint $$;
SET LOCAL federated.trash_retention = '1d';
SELECT test.workload('unwanted', 0) AS unwanted \gset
SELECT test.run_as('regress_creator', format('SELECT federated_delete_workload(%s, true)', :unwanted)) IS NOT NULL AS deleted;
CREATE TABLE test.archive (line text) TABLESPACE regress_federated;
SELECT test.trouble(), federated.maintain() IS NOT NULL AS maintained;
SELECT count(*) AS in_trash FROM federated.trash;
SET LOCAL federated.tablespace = regress_federated;
SELECT test.trouble(), federated.create_page_table('version_0') IS NOT NULL AS imported, federated.maintain() IS NOT NULL AS maintained;
SELECT count(*) AS in_trash FROM federated.trash;
SELECT federated.create_page_table('base_1'), federated.create_page_table('base_2');
-- A retired page table joins the extension before it is dropped
INSERT INTO federated.retired_tables VALUES ('base_2');
ALTER EXTENSION federated ADD TABLE federated.base_2;
-- The administrator moves on to another disk
RESET federated.tablespace;
SELECT test.trouble();
SAVEPOINT moved;
ALTER INDEX federated.small_pages_pkey SET TABLESPACE regress_federated;
SELECT test.trouble();
ROLLBACK TO moved;
ALTER TABLE federated.events SET TABLESPACE regress_federated;
SELECT test.trouble();
ROLLBACK;
DROP TABLESPACE regress_federated;
