-- A start says how long the session should take, from the round times that its sites have reported.
\pset format unaligned
\pset tuples_only on
CREATE FUNCTION test.report(island text, summary jsonb) RETURNS void LANGUAGE sql AS $$
	SELECT test.run_as('regress_' || island, format('SELECT federated_heartbeat(%L)',
		jsonb_build_object('data', jsonb_build_object('tickets', summary))))
$$;
CREATE FUNCTION test.expected(workload bigint, rounds integer, config jsonb) RETURNS text LANGUAGE plpgsql
SET client_min_messages = warning AS $$
DECLARE
	session CONSTANT uuid := test.start('timed', workload, rounds, config);
	expected CONSTANT text := federated_session(session) ->> 'expected_duration';
BEGIN
	PERFORM federated_cancel_session(session);
	RETURN expected;
END
$$;
SELECT test.workload('tickets', 1, 2) AS w \gset
SELECT federated_set_training(:w, '{"recipe": "chat", "config": {"local_epochs": 2, "batch_size": 4}}');
SELECT count(*) FROM test.accept(:w, 'abc');

-- No site has reported a usable time.
SELECT test.report('a', '{"seconds_a_round": "soon"}'), test.report('b', '{"seconds_a_round": 1e300}');
SELECT test.expected(:w, 10, '{}') IS NULL AS is_unknown;

-- An epoch takes 30 seconds at a and 20 at b. A step takes 0.3 seconds at a and 2 at b. d has not joined.
SELECT test.report('a', '{"seconds_a_round": 60, "examples": 400, "left_out": 0}'),
	   test.report('b', '{"seconds_a_round": 40, "examples": 50, "left_out": 10}'),
	   test.report('d', '{"seconds_a_round": 900}');
SELECT rounds, config, test.expected(:w, rounds, config::jsonb)
FROM (VALUES (10, '{}'), (1, '{"local_epochs": 1}'), (100, '{"local_epochs": 3}'), (10, '{"local_steps": 5}'),
			 (10, '{"islands": ["island-b", "island-c"]}'), (0, '{}')) v (rounds, config);

-- The start says it, and the document repeats it until the session ends, but not to Islands.
SELECT test.start('announced', :w, 2, '{"min_participants": 3}') AS s \gset
SET client_min_messages = notice;
SELECT federated.inform(federated.expected_duration(s) ->> 'text') FROM federated.sessions s WHERE s.id = :'s';
RESET client_min_messages;
CALL test.drive(:'s');
SELECT d ->> 'status', d #>> '{expected_duration,seconds}' FROM federated_session(:'s') d;
SELECT test.run_as('regress_a', format('SELECT federated_session(%L) -> ''expected_duration''', :'s'));
SELECT federated_cancel_session(:'s');
SELECT federated_session(:'s') -> 'expected_duration';
