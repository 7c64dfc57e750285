-- Islands that stop together get heartbeat_timeout to come back before their session fails.
\pset format unaligned
\pset footer off
SELECT test.workload('restarts', 0) AS workload \gset
SELECT test.accept(:workload, 'abcd');
CREATE FUNCTION test.stop(islands text) RETURNS bigint
LANGUAGE sql AS $$ SELECT count(test.run_as('regress_' || x, 'SELECT federated_away()')) FROM regexp_split_to_table(islands, '') x $$;
CREATE FUNCTION test.decline(islands text, session uuid) RETURNS bigint
LANGUAGE sql
AS $$
	SELECT count(test.run_as('regress_' || x, format('SELECT federated_decline_task(%s, ''interrupted'')', test.round(session))))
	FROM regexp_split_to_table(islands, '') x
$$;
CREATE FUNCTION test.pass(passed interval) RETURNS void
LANGUAGE sql
AS $$
	UPDATE federated.heartbeats SET stopped_at = stopped_at - passed;
	UPDATE federated.tasks SET finished_at = finished_at - passed;
	UPDATE federated.sessions SET silence_from = silence_from - passed;
	UPDATE federated.rounds SET opened_at = opened_at - passed, deadline = deadline - passed, closed_at = closed_at - passed;
$$;
CREATE FUNCTION test.begin(config jsonb DEFAULT '{}') RETURNS uuid
LANGUAGE plpgsql
AS $$
DECLARE
	session uuid;
BEGIN
	PERFORM federated.end_session(s.id, 'cancelled', NULL) FROM federated.sessions s;
	PERFORM test.wake('abcd');
	session := test.start('restarts', (SELECT id FROM federated.workloads), 2,
						  '{"min_participants": 4, "heartbeat_timeout": 3600, "round_timeout": 36000}' || config);
	PERFORM test.until_null(session);
	RETURN session;
END
$$;

-- All stop and come back
SELECT test.begin() AS sid \gset
SELECT test.stop('abcd'), test.pass('50 min');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
SELECT n.step, n.due_at - now() BETWEEN '1 min' AND '10 min' AS at_the_timeout FROM federated.sessions s, federated.next_step(s) n WHERE s.id = :'sid';
SELECT count(test.submit(x, :'sid', 1, '{1}')) FROM unnest('{a,b,c,d}'::text[]) x;

-- They stop again between two rounds
SELECT test.stop('abcd');
SELECT test.until_null(:'sid'), test.status(:'sid');
SELECT test.wake('abcd');
SELECT test.until_null(:'sid'), test.tasks(:'sid');

-- The round does not wait for Islands that it can do without, but for the one that makes more than half
SELECT test.stop('ab');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
SELECT test.stop('c');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
SELECT test.pass('61 min');
SELECT test.until_null(:'sid'), test.status(:'sid');

-- Ctrl-C: Islands decline, stop and come back. Calls in one statement have the same time
SELECT test.begin() AS sid \gset
SELECT test.submit('d', :'sid', 1, '{1}'), test.decline('abc', :'sid'), test.until_null(:'sid');
SELECT test.stop('abc'), test.pass('50 min');
SELECT test.until_null(:'sid'), test.status(:'sid');
SELECT test.wake('abc');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
-- Islands that decline and keep running are not asked again
SELECT test.decline('abc', :'sid'), test.pass('6 s');
SELECT test.until_null(:'sid'), test.status(:'sid');

-- It waits for one that min_updates needs, and drops it after the timeout
SELECT test.begin('{"min_updates": 4}') AS sid \gset
SELECT test.stop('a');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
SELECT test.pass('61 min');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
SELECT test.wake('a');
SELECT test.until_null(:'sid'), test.tasks(:'sid');

-- Islands that keep restarting hold a round for one timeout after its deadline at most
SELECT test.begin() AS sid \gset
SELECT test.pass('11 hours 1 min'), test.stop('abcd');
SELECT test.until_null(:'sid');

-- A session that fails even with them does not wait
SELECT test.begin() AS sid \gset
SELECT test.silence('abc', :'sid'), test.stop('d');
SELECT test.until_null(:'sid');

-- Secure aggregation
SET client_min_messages = error;
SELECT test.begin('{"secure_aggregation": true, "secagg_sample_cap": 1000}') AS sid \gset
SELECT test.stop('abcd');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
SELECT test.wake('abcd');
SELECT test.until_null(:'sid'), test.status(:'sid');
SELECT test.decline('abcd', :'sid'), test.stop('abcd'), test.pass('50 min');
SELECT test.until_null(:'sid'), test.status(:'sid');
SELECT test.wake('abcd');
SELECT test.until_null(:'sid'), test.tasks(:'sid');

-- An Island that was killed gets its task again if min_updates needs it. Until then the session says that it is stuck
SELECT test.begin('{"min_updates": 4}') AS sid \gset
SELECT count(test.submit(x, :'sid', 1, '{1}')), test.silence('d', :'sid') FROM unnest('{a,b,c}'::text[]) x;
SELECT test.until_null(:'sid');
SELECT federated_session(:'sid') -> 'notice_details' AS notices;
SELECT test.wake('d');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
SELECT federated_session(:'sid') -> 'notice_details' AS notices;
