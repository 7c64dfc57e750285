-- A round with fewer than half of its updates is extended while the other Islands are still working.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
SELECT test.wake('abc');
SELECT test.workload('late', 0) AS workload \gset
SELECT test.accept(:workload, 'abc');
-- Island a is in time. The given Islands have begun, and miss the deadline.
CREATE FUNCTION test.late(workload bigint, config jsonb, working text DEFAULT 'bc') RETURNS uuid LANGUAGE plpgsql AS $$
DECLARE
	session CONSTANT uuid := test.start('late', workload, 2, '{"min_participants": 3}' || config);
BEGIN
	PERFORM test.until_null(session);
	PERFORM test.run_as('regress_' || i, format('SELECT federated_next_task(%L)', session))
	FROM string_to_table(working, NULL) i;
	PERFORM test.submit('a', session, 1, '{1}'), test.pass_deadline(session);
	RETURN session;
END
$$;
CREATE FUNCTION test.notice(session uuid) RETURNS text LANGUAGE sql
RETURN (SELECT n ->> 'text' FROM json_array_elements(federated_session(session) -> 'notice_details') n
		WHERE n ->> 'code' = 'few_updates');

-- Half is enough at the next deadline.
SELECT test.late(:workload, '{}') AS sid \gset
SELECT test.until_null(:'sid');
SELECT detail - 'deadline' FROM federated.events WHERE session_id = :'sid' AND kind = 'round_extended';
SELECT test.submit('b', :'sid', 1, '{3}'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.weights(:'sid'), test.notice(:'sid');

-- After max_extensions the round closes with what it has.
SELECT test.late(:workload, '{"max_extensions": 1}') AS sid \gset
SELECT test.until_null(:'sid'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.status(:'sid'), test.notice(:'sid');

-- It does not wait for Islands that have not begun.
SELECT test.until_null(sid), test.notice(sid) FROM test.late(:workload, '{}', '') sid;

-- The creator's own terms decide, for the session or its workload.
SELECT config, test.until_null(sid), test.notice(sid)
FROM jsonb_array_elements('[{"min_updates": 1}, {"grace": 600}, {"buffer_size": 1}, {"intermittent": true}]') config,
	 test.late(:workload, config) sid;
UPDATE federated.workloads SET training = '{"recipe": "own:Recipe", "config": {"min_updates": 1}}';
SELECT test.until_null(sid), test.notice(sid) FROM test.late(:workload, '{}') sid;
