-- A session's cost depends on its own workload's Islands only. Cost is the number of rows read from tables and indexes.
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
SET federated.island_timeout = '1h';
SELECT test.workload('sites', 0) AS sites, test.workload('phones', 0) AS phones \gset
SELECT test.accept(:sites, 'abc'), federated_register_group('app', 5000);
CREATE VIEW test.reads AS
SELECT c.relname, pg_stat_get_xact_tuples_returned(c.oid) AS rows
FROM pg_class c
WHERE c.relnamespace = 'federated'::regnamespace AND c.relname ~ '^(islands|heartbeats|consents|devices|participants)';
CREATE FUNCTION test.over(most integer, statement text) RETURNS SETOF text
LANGUAGE plpgsql
AS $$
DECLARE
	before CONSTANT jsonb := (SELECT jsonb_object_agg(relname, rows) FROM test.reads);
BEGIN
	EXECUTE statement;
	RETURN QUERY SELECT relname || ' ' || rows - (before ->> relname)::bigint FROM test.reads
				 WHERE rows - (before ->> relname)::bigint > most ORDER BY 1;
END
$$;
COMMENT ON FUNCTION test.over(integer, text) IS 'List the relations from which a statement reads more rows than this';
CREATE FUNCTION test.train(config jsonb) RETURNS void
LANGUAGE plpgsql
AS $$
DECLARE
	sid CONSTANT uuid := test.start('sites', federated_find_workload('sites'), 1, config);
BEGIN
	PERFORM federated_session(sid), test.until_null(sid), federated_session(sid);
	PERFORM test.run_as('regress_a', 'SELECT federated_next_task()');
	WHILE test.status(sid) = 'training' LOOP
		PERFORM CASE r.kind WHEN 'train' THEN test.submit(x, sid, 1, '{1}')
							ELSE test.evaluate(x, sid, 1, '{"evaluation": {"loss": 1}}') END
		FROM federated.open_round_of(sid) r, unnest('{a,b,c}'::text[]) x;
		PERFORM test.until_null(sid);
	END LOOP;
	PERFORM federated_session(sid);
END
$$;
SELECT test.train('{}');

-- 2,000 devices start a session, while the statistics are those of three sites
WITH a AS (INSERT INTO federated.accounts (kind, holder) SELECT 'island', 'app.' || generate_series(1, 2000) RETURNING *),
i AS (INSERT INTO federated.islands (host_id, account_id, group_name) SELECT holder, id, 'app' FROM a RETURNING id),
d AS (INSERT INTO federated.devices (island_id, workload_id, max_samples) SELECT id, :phones, 100 FROM i),
c AS (INSERT INTO federated.consents (island_id, workload_id) SELECT id, :phones FROM i)
INSERT INTO federated.heartbeats (island_id, last_seen) SELECT id, now() FROM i;
VACUUM ANALYZE;
SELECT test.start('phones', :phones, 1, '{"intermittent": true, "min_updates": 100, "participation_fraction": 1e-6}')
	AS fleet \gset
SELECT test.over(60000, format('SELECT test.until_null(%L)', :'fleet'));
SELECT test.status(:'fleet');
-- An array on the second column of an index can become a filter, which is quadratic and reads no more rows
SELECT proname FROM pg_proc
WHERE pronamespace = 'federated'::regnamespace AND prosrc LIKE '%island_id = ANY%'
  AND prosrc ~ '(\w+)\.session_id = \S+\s+AND \1\.island_id = ANY';

-- The sites train beside them, and beside their suspended group
ANALYZE;
SELECT config, test.over(1500, format('SELECT test.train(%L)', config))
FROM unnest(ARRAY['{"islands": ["island-a", "island-b", "island-c"], "base_version": "1"}', '{"intermittent": true}',
				  '{"min_participants": 3, "dp_sigma": 1}']) config;
SELECT federated_suspend_island('app', 'stolen');
SELECT test.over(1500, $$SELECT test.train('{}')$$);
SELECT status, count(*) FROM federated.sessions WHERE name = 'sites' GROUP BY 1;

-- Of a queue of sessions, the worker plans only the first
SELECT federated_cancel_session(:'fleet');
SELECT count(test.start('part', :sites, 1)) FROM generate_series(1, 5);
BEGIN;
SET LOCAL track_functions = 'pl';
UPDATE federated.sessions s SET queued_after = q.previous
FROM (SELECT id, lag(id) OVER (ORDER BY id) FROM federated.sessions WHERE name = 'part') q (id, previous) WHERE s.id = q.id;
SET LOCAL session_replication_role = replica;
UPDATE federated.sessions SET retry_after = NULL;
SELECT count(session_id) FROM federated.agenda();
SELECT calls FROM pg_stat_xact_user_functions WHERE funcname = 'plan_due_time';
ROLLBACK;
