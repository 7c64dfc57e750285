-- Pacing: each exception that the manual states, beside the nearest case that is paced.
\pset format unaligned
\pset tuples_only on
SELECT test.workload('phones', 0) AS workload, test.workload('other', 0) AS other \gset
SELECT test.accept(:workload, 'ab'), test.accept(:other, 'c');
-- The queue belongs to the server, and a rate of 0 empties it.
CREATE FUNCTION test.queue(seconds integer) RETURNS void
LANGUAGE sql
AS $$
	SELECT set_config('federated.poll_rate', '0', false), federated.next_poll_slot();
	SELECT set_config('federated.poll_rate', '1', false);
	SELECT count(federated.next_poll_slot()) FROM generate_series(1, seconds);
	UPDATE federated.heartbeats SET due_at = NULL;
$$;
CREATE FUNCTION test.return_in(island text DEFAULT 'a') RETURNS numeric
LANGUAGE sql
RETURN test.run_as('regress_' || island, 'SELECT federated_check_in(''phones'') ->> ''return_in''')::numeric;
CREATE FUNCTION test.is_paced() RETURNS boolean
LANGUAGE sql
RETURN test.return_in() IS NOT NULL;

-- Not in a burst, not with a rate of 0, and never for more than an hour
SELECT test.queue(15), test.is_paced();
SELECT test.queue(900), test.is_paced();
SELECT test.queue(900), set_config('federated.poll_rate', '0', false), test.is_paced();
SELECT test.queue(5000), test.return_in() BETWEEN 3000 AND 3600;

-- Not by next_task
SELECT test.queue(900), test.run_as('regress_a', 'SELECT federated_next_task(NULL, ''phones'')');
SELECT count(due_at) FROM federated.heartbeats;

-- Not while a session without intermittent runs on the workload, even if the device was paced before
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

-- Not a device that has a task
SELECT test.queue(900);
SELECT test.start('task', :workload, 1, '{"intermittent": true, "min_participants": 2}') AS sid \gset
SELECT test.until_null(:'sid') ~ 'round_opened', test.is_paced();
SELECT federated_cancel_session(:'sid');

-- Until its time a paced device is online without a heartbeat. Announcing a stop ends that.
CREATE VIEW test.presence AS
SELECT i.host_id, r.code, federated.online_islands(ARRAY[i.id], '1 min', NULL) <> '{}' AS is_online,
	   federated.is_alive(s, i.id)
FROM federated.islands i JOIN federated_island_readiness(:workload) r USING (host_id), federated.sessions s
WHERE s.name = 'task' AND i.host_id ~ '-[ab]' ORDER BY 1;
SELECT test.is_paced(), test.silence('ab', :'sid');
TABLE test.presence;
SELECT test.run_as('regress_a', 'SELECT federated_away()');
TABLE test.presence;
SELECT test.queue(0);
