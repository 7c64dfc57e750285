-- What is tried again, and what is not.
\pset format unaligned
\pset footer off

-- Over HTTP, errors that may pass are 504 with Retry-After. Clients take 500 for final
CREATE FUNCTION test.response(code text) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	detail text;
BEGIN
	PERFORM federated.raise_http(ROW(code, 'failed', NULL, NULL)::federated.failure);
EXCEPTION WHEN SQLSTATE 'PGRST' THEN
	GET STACKED DIAGNOSTICS detail = PG_EXCEPTION_DETAIL;
	RETURN concat_ws(' after ', detail::json ->> 'status', detail::json -> 'headers' ->> 'Retry-After');
END
$$;
SELECT test.response(code), string_agg(code, ' ' ORDER BY code) AS codes
FROM unnest('{22023,23503,23505,25000,25006,28000,40001,40P01,42501,53100,53200,53300,53400,54000,55000,55006,55P03,57014,57P01,P0002,XX000}'::text[]) code
GROUP BY 1 ORDER BY 1;

-- An extended round asks an Island again that has declined, but not one that has left
SELECT test.wake('abcd');
SELECT test.workload('retries', 0) AS workload \gset
SELECT test.accept(:workload, 'abcd');
SELECT test.start('extended', :workload, 1, '{"min_participants": 4, "min_updates": 3}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 1, '{1}'), test.submit('b', :'sid', 1, '{1}');
SELECT test.run_as('regress_c', format('SELECT federated_decline_task(%s, ''busy'')', test.round(:'sid'))),
	   test.run_as('regress_d', format('SELECT federated_leave(%L)', :'sid'));
SELECT test.pass_deadline(:'sid');
CALL test.drive(:'sid');
SELECT test.tasks(:'sid'), test.participants(:'sid');
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- A dump that has just begun may have listed a retired table before it was hidden. The table stays until the dump has locked it
SELECT federated.create_page_table('update_901'), federated.retire_page_table('update_901');
SET application_name = 'pg_dump';
SELECT federated.drop_retired_tables() > 0 AS waits;
SELECT federated.drop_retired_tables() > 0 AS waits, to_regclass('federated.update_901') IS NULL AS dropped;
RESET application_name;
SELECT federated.drop_retired_tables() > 0 AS waits, to_regclass('federated.update_901') IS NULL AS dropped;
-- A retired table that somebody has dropped by hand, or that a restore has left out, leaves the queue too
SELECT federated.retire_page_table('update_902');
SELECT federated.drop_retired_tables() > 0 AS waits;

-- Deletions stop when their time is up, and say how many are left
SELECT federated.delete_each('delete import', '{-1,-2,-3}', '-infinity') AS left_over;

CREATE FUNCTION test.begin(rounds integer, config jsonb DEFAULT '{}') RETURNS uuid
LANGUAGE plpgsql
AS $$
DECLARE
	session uuid;
BEGIN
	PERFORM test.wake('abcd');
	session := test.start('retries', (SELECT id FROM federated.workloads), rounds, '{"min_participants": 4}' || config);
	PERFORM test.until_null(session);
	RETURN session;
END
$$;

-- Islands that vanish after they have sent their updates are dropped when the next round opens
SELECT test.begin(2) AS sid \gset
SELECT count(test.submit(x, :'sid', 1, '{1}')) FROM unnest('{a,b,c,d}'::text[]) x;
SELECT test.silence('abc', :'sid');
SELECT test.until_null(:'sid');
SELECT test.status(:'sid'), test.weights(:'sid');
-- After the last round, that costs only the evaluation
SELECT test.begin(1, '{"base_version": "1"}') AS sid \gset
SELECT count(test.submit(x, :'sid', 1, '{1}')) FROM unnest('{a,b,c,d}'::text[]) x;
SELECT test.silence('abcd', :'sid');
SELECT test.until_null(:'sid');
SELECT test.status(:'sid'), test.weights(:'sid');

-- A restarted Island gets its task back, even if the round could do without it
SELECT test.begin(1) AS sid \gset
SELECT test.run_as('regress_a', 'SELECT federated_away()');
SELECT test.until_null(:'sid');
SELECT test.wake('a');
SELECT test.until_null(:'sid'), test.tasks(:'sid');

-- A crash that empties the unlogged table of a round before its first update costs nothing
SET federated.update_durability = unlogged;
SELECT test.begin(1) AS sid \gset
SELECT relation FROM federated.rounds WHERE session_id = :'sid' \gset
TRUNCATE federated.:relation;
SELECT test.until_null(:'sid');
SELECT count(test.submit(x, :'sid', 1, '{1}')) FROM unnest('{a,b,c,d}'::text[]) x;
SELECT test.until_null(:'sid');
RESET federated.update_durability;

-- Secure aggregation gives up after max_extensions
SET client_min_messages = error;
SELECT test.begin(1, '{"secure_aggregation": true, "max_extensions": 1}') AS sid \gset
UPDATE federated.secagg_attempts SET deadline = now() - interval '1 second';
SELECT test.until_null(:'sid');
UPDATE federated.secagg_attempts SET deadline = now() - interval '1 second';
SELECT test.until_null(:'sid');
SELECT test.status(:'sid');
-- Attempts are not dumped, so a restored round has none
SELECT test.begin(1, '{"secure_aggregation": true}') AS sid \gset
SET session_replication_role = replica;
DELETE FROM federated.secagg_attempts WHERE session_id = :'sid';
RESET session_replication_role;
SELECT test.until_null(:'sid');
SELECT test.status(:'sid');

-- A worker that starts after the clock was set back credits no downtime
INSERT INTO federated.worker_runs (seen_at) VALUES (now() + interval '1 hour') ON CONFLICT (singleton) DO UPDATE SET seen_at = excluded.seen_at;
SELECT federated.worker_start();
SELECT seen_at <= clock_timestamp() AS corrected, (SELECT count(*) FROM federated.events WHERE kind = 'downtime_credited' AND (detail ->> 'seconds')::float8 < 0) AS negative
FROM federated.worker_runs;

-- While a dump is being restored, neither housekeeping nor a new worker changes anything
BEGIN;
CREATE OR REPLACE FUNCTION federated.restoring() RETURNS boolean LANGUAGE sql AS 'SELECT true';
UPDATE federated.worker_runs SET seen_at = '2020-01-01';
SELECT federated.retire_page_table('update_903');
SELECT federated.worker_start(), federated.maintain();
SELECT seen_at = '2020-01-01' AS not_stamped, EXISTS (SELECT FROM federated.retired_tables WHERE relation = 'update_903') AS still_queued FROM federated.worker_runs;
ROLLBACK;
