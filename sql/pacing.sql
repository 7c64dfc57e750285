-- Pacing: each exception that the manual states, beside the nearest case that is paced.
\pset format unaligned
\pset tuples_only on
SELECT test.workload('phones', 0) AS workload, test.workload('other', 0) AS other \gset
SELECT test.accept(:workload, 'ab'), test.accept(:other, 'c');
-- A rate of 0 empties the queues of this database.
CREATE FUNCTION test.queue(seconds integer, workload bigint DEFAULT :workload) RETURNS void
LANGUAGE sql
AS $$
	SELECT set_config('federated.poll_rate', '0', false), federated.next_poll_slot(workload, true);
	SELECT set_config('federated.poll_rate', '1', false);
	SELECT count(federated.next_poll_slot(workload, true)) FROM generate_series(1, seconds);
	UPDATE federated.heartbeats SET due_at = NULL;
$$;
CREATE FUNCTION test.return_in(island text DEFAULT 'a') RETURNS numeric
LANGUAGE sql
RETURN test.run_as('regress_' || island, 'SELECT federated_check_in(''phones'') ->> ''return_in''')::numeric;
CREATE FUNCTION test.is_paced() RETURNS boolean
LANGUAGE sql
RETURN test.return_in() IS NOT NULL;

-- Not in a burst, not with a rate of 0, and never for more than an hour
SELECT test.queue(5), test.is_paced();
SELECT test.queue(900), test.is_paced();
SELECT test.queue(900), set_config('federated.poll_rate', '0', false), test.is_paced();
SELECT test.queue(5000), test.return_in() BETWEEN 3000 AND 3600;
SELECT ok, regexp_replace(detail, '\d{4}', 'N') FROM federated.health() WHERE "check" = 'pacing';
SELECT regexp_replace(line[1], '\d{4}', 'N')
FROM regexp_matches(federated.metrics(), '^federated_p(?:oll|aced).*', 'gn') line;

-- A higher rate shortens the queue at once, and a lower one does not lengthen it
SELECT test.queue(3000), set_config('federated.poll_rate', '10', false), test.return_in() BETWEEN 200 AND 301;
SELECT set_config('federated.poll_rate', '1', false), test.return_in('b') BETWEEN 200 AND 302;
SELECT test.queue(3000), set_config('federated.poll_rate', '1000', false), test.is_paced();

-- Not because of another workload, not even one with the same id in another database
SELECT test.queue(900, :other), test.is_paced();
SELECT ok, regexp_replace(detail, '\d{3,}', 'N') FROM federated.health() WHERE "check" = 'pacing';
SELECT test.queue(0), current_database() AS home, probin FROM pg_proc WHERE proname = 'next_poll_slot' \gset
\set slot 'CREATE FUNCTION pg_temp.slot(bigint, boolean) RETURNS timestamptz LANGUAGE c AS ' :'probin'
\set slot :slot ', ''federated_next_poll_slot'''
\c postgres
:slot;
SET federated.poll_rate = 1;
SELECT count(pg_temp.slot(:workload, true)) FROM generate_series(1, 1500);
\c :home
SELECT test.queue(0), test.is_paced();
-- Above its share a fleet gets half of the rate. A third one delays it only by the polls that it makes
SELECT test.queue(500), test.return_in() BETWEEN 900 AND 1002;
SELECT count(federated.next_poll_slot(:other, true)) FROM generate_series(1, 200);
SELECT test.return_in('b') BETWEEN 1100 AND 1204;
\c postgres
:slot;
SET federated.poll_rate = 0;
SELECT pg_temp.slot(0, true) <= clock_timestamp();
\c :home
-- An Island that has not accepted the workload is not in its queue
SELECT test.queue(900), test.return_in('c') IS NULL;

-- Not by next_task
SELECT test.queue(900), test.run_as('regress_a', 'SELECT federated_next_task(NULL, ''phones'')');
SELECT count(due_at) FROM federated.heartbeats;

-- Not while a session without intermittent could call the device, even if it was paced before
CREATE FUNCTION test.is_paced_beside(workload bigint, config jsonb, status text) RETURNS boolean
LANGUAGE plpgsql
AS $$
DECLARE
	sid CONSTANT uuid := test.start('beside', workload, 1, config);
	is_paced boolean;
BEGIN
	UPDATE federated.sessions s SET status = is_paced_beside.status WHERE s.id = sid;
	is_paced := test.is_paced();
	PERFORM federated_cancel_session(sid);
	RETURN is_paced;
END
$$;
SELECT test.is_paced();
SELECT config, status, test.is_paced_beside(:workload, config, status)
FROM unnest(ARRAY['{}', '{"intermittent": false}', '{"intermittent": true}']::jsonb[]) config,
	 unnest('{recruiting,training}'::text[]) status ORDER BY config::text COLLATE "C", status;
SELECT test.is_paced_beside(:other, '{}', 'training'), test.is_paced();
SELECT config, test.is_paced_beside(:workload, config, 'recruiting'),
	   test.is_paced_beside(:workload, config, 'training')
FROM unnest(ARRAY['{"allow_join": true}', '{"allow_join": false}',
	'{"allow_join": true, "islands": ["island-a", "island-c"]}',
	'{"allow_join": true, "islands": ["island-b", "island-c"]}']::jsonb[]) config;
-- A full session needs its participants between their tasks, and nobody else
SELECT test.queue(900), test.accept(:workload, 'd');
SELECT test.start('full', :workload, 2, '{"allow_join": true, "max_participants": 2}') AS sid \gset
SELECT test.until_null(:'sid') ~ 'round_opened', test.submit('a', :'sid', 1, '{1}');
SELECT test.is_paced(), test.return_in('d') IS NOT NULL;
SELECT test.run_as('regress_a', format('SELECT federated_leave(%L)', :'sid')), test.is_paced();
SELECT federated_cancel_session(:'sid');
SELECT test.run_as('regress_d', format('SELECT federated_refuse_workload(%s)', :workload));

-- Not a device that has a task
SELECT test.queue(900);
SELECT test.start('task', :workload, 1, '{"intermittent": true, "min_participants": 2}') AS sid \gset
SELECT test.until_null(:'sid') ~ 'round_opened', test.is_paced();
SELECT federated_cancel_session(:'sid');

-- Not a device that a round lacks, even if it comes early. One that the round cannot use is paced
CREATE FUNCTION test.paced_while_lacking(config jsonb) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	workload CONSTANT bigint := federated_find_workload('phones');
	sid uuid;
	paced text;
BEGIN
	PERFORM test.run_as('regress_d', format('SELECT federated_refuse_workload(%s)', workload)), test.queue(900);
	sid := test.start('lacking', workload, 2, '{"intermittent": true, "min_updates": 2}' || config);
	PERFORM test.until_null(sid), test.submit(x, sid, 1, '{1}') FROM unnest('{a,b}'::text[]) x;
	PERFORM test.return_in('b'), test.until_null(sid), test.submit('a', sid, 1, '{1}'), test.accept(workload, 'd');
	paced := string_agg(x, '') FROM unnest('{a,b,d}'::text[]) x WHERE test.return_in(x) IS NOT NULL;
	paced := concat_ws(': ', paced, test.until_null(sid), test.tasks(sid));
	PERFORM federated_cancel_session(sid);
	RETURN paced;
END
$$;
SELECT config, test.paced_while_lacking(config) FROM unnest(ARRAY['{}', '{"allow_join": false}',
	'{"max_participants": 2}', '{"islands": ["island-a", "island-b"]}']::jsonb[]) config;
SELECT test.queue(900);

-- Until its time a paced device is online without a heartbeat. Announcing a stop ends that.
CREATE VIEW test.presence AS
SELECT i.host_id, r.code, federated.online_islands(NULL, ARRAY[i.id], '1 min', NULL) <> '{}' AS is_online,
	   federated.is_alive(s, i.id)
FROM federated.islands i JOIN federated_island_readiness(:workload) r USING (host_id), federated.sessions s
WHERE s.name = 'task' AND i.host_id ~ '-[ab]' ORDER BY 1;
SELECT test.is_paced(), test.silence('ab', :'sid');
TABLE test.presence;
SELECT test.run_as('regress_a', 'SELECT federated_away()');
TABLE test.presence;
SELECT test.queue(0);
