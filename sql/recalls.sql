-- Who is gone, and which Islands a round asks again. restarts.sql has the wait for Islands that announce a stop.
\pset format unaligned
\pset footer off
SELECT test.workload('recalls', 0) AS workload \gset
SELECT test.accept(:workload, 'abc');
CREATE FUNCTION test.decline(islands text, session uuid) RETURNS bigint
LANGUAGE sql
AS $$
	SELECT count(test.run_as('regress_' || x, format('SELECT federated_decline_task(%s, ''no'')', test.round(session))))
	FROM regexp_split_to_table(islands, '') x
$$;
CREATE FUNCTION test.pass(passed interval) RETURNS void
LANGUAGE sql
AS $$
	UPDATE federated.consents SET renewed_at = renewed_at - passed;
	UPDATE federated.tasks SET finished_at = finished_at - passed;
	UPDATE federated.rounds SET opened_at = opened_at - passed, deadline = deadline - passed;
$$;
CREATE FUNCTION test.has_task(island text) RETURNS boolean
LANGUAGE sql AS $$ SELECT test.run_as('regress_' || island, 'SELECT federated_next_task()') IS NOT NULL $$;
CREATE FUNCTION test.begin(config jsonb DEFAULT '{}') RETURNS uuid
LANGUAGE plpgsql
AS $$
DECLARE
	session uuid;
BEGIN
	PERFORM federated.end_session(s.id, 'cancelled', NULL) FROM federated.sessions s;
	PERFORM test.wake('abc');
	session := test.start('recalls', (SELECT id FROM federated.workloads), 2,
						  '{"min_participants": 3, "heartbeat_timeout": 3600, "round_timeout": 36000}' || config);
	PERFORM test.until_null(session);
	RETURN session;
END
$$;

-- Three outages in a row. An Island has its task again after the worker's turn, with its poll, or with its update
SELECT test.begin() AS sid \gset
SELECT test.silence('a', :'sid'), test.until_null(:'sid');
SELECT test.wake('a');
SELECT test.until_null(:'sid'), test.silence('b', :'sid'), test.until_null(:'sid');
SELECT test.has_task('b');
SELECT test.silence('c', :'sid'), test.until_null(:'sid');
SELECT test.submit('c', :'sid', 1, '{3}'), test.submit('c', :'sid', 1, '{3}'), test.tasks(:'sid');
SELECT test.submit('a', :'sid', 1, '{1}'), test.submit('b', :'sid', 1, '{2}'), test.until_null(:'sid');
SELECT test.weights(:'sid'), array_agg(rounds_completed) FROM federated.participants WHERE session_id = :'sid';

-- After the deadline nobody is recalled. Islands that are only late are not gone
SELECT test.silence('a', :'sid'), test.until_null(:'sid');
SELECT test.submit('c', :'sid', 1, '{1}'), test.pass_deadline(:'sid');
SELECT test.has_task('a'), test.submit('a', :'sid', 1, '{1}');
SELECT test.until_null(:'sid'), test.status(:'sid');

-- An Island that was gone when the round opened joins it, unless the round has a sample
CREATE FUNCTION test.return_late(config jsonb) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	session CONSTANT uuid := test.begin(config);
BEGIN
	PERFORM test.submit(x, session, 1, '{1}') FROM unnest('{a,b,c}'::text[]) x;
	PERFORM test.silence('a', session), test.until_null(session);
	PERFORM test.wake('a'), test.until_null(session);
	RETURN test.tasks(session);
END
$$;
SELECT test.return_late('{}');
SELECT test.return_late('{"participation_fraction": 0.9}');

-- Nor is an Island recalled that has left, or whose session is intermittent
SELECT test.begin() AS sid \gset
SELECT test.run_as('regress_a', format('SELECT federated_leave(%L)', :'sid'));
SELECT test.has_task('a'), test.until_null(:'sid'), test.tasks(:'sid');
SELECT test.begin('{"intermittent": true}') AS sid \gset
SELECT test.has_task('a'), test.silence('a', :'sid'), test.until_null(:'sid');
SELECT test.has_task('a'), test.until_null(:'sid'), test.tasks(:'sid');

-- A round that can do without a declined task does not offer it again
SELECT test.begin() AS sid \gset
SELECT test.decline('a', :'sid'), test.pass('1 hour'), test.accept(:workload, 'a');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
-- It does before the session fails for it. A second decline then fails the session at once
SELECT test.silence('b', :'sid'), test.until_null(:'sid'), test.tasks(:'sid');
SELECT test.decline('a', :'sid'), test.pass('6 s');
SELECT test.until_null(:'sid'), test.status(:'sid');

-- A stalled round offers it three times: after 5 and 15 minutes, and then at a restart or after half of the time left
SELECT test.begin('{"min_updates": 3}') AS sid \gset
CREATE FUNCTION test.next(session uuid) RETURNS text
LANGUAGE sql
AS $$
	SELECT format('%s in %s min', n.step, round(extract(epoch FROM n.due_at - statement_timestamp()) / 300) * 5)
	FROM federated.sessions s, federated.next_step(s) n WHERE s.id = session
$$;
SELECT test.submit('b', :'sid', 1, '{1}'), test.submit('c', :'sid', 1, '{1}'), test.decline('a', :'sid');
SELECT test.next(:'sid'), federated_session(:'sid') -> 'notices' AS notices;
SELECT test.pass('5 min'), test.until_null(:'sid'), test.decline('a', :'sid'), test.next(:'sid');
SELECT test.pass('15 min'), test.until_null(:'sid'), test.decline('a', :'sid'), test.next(:'sid');
SELECT test.accept(:workload, 'a');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
SELECT test.decline('a', :'sid'), test.accept(:workload, 'a');
SELECT test.next(:'sid'), federated_session(:'sid') -> 'notices' AS notices;

-- A majority that declines is not waited for
SELECT test.begin('{"min_updates": 3}') AS sid \gset
SELECT test.submit('c', :'sid', 1, '{1}'), test.decline('ab', :'sid'), test.pass('6 s');
SELECT test.until_null(:'sid'), test.status(:'sid');
