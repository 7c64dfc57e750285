-- A start says how long the session should take, from the round times that its sites have reported.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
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
SELECT federated_set_training(:w,
	'{"recipe": "chat", "config": {"local_epochs": 2, "batch_size": 4, "auto_settings": false}}');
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

-- auto_settings raises a deadline that nobody gave. A deadline that remains too short gets a notice.
CREATE FUNCTION test.deadline(workload bigint, seconds numeric, config jsonb DEFAULT '{}') RETURNS text LANGUAGE sql
SET client_min_messages = error AS $$
	SELECT test.report('a', jsonb_build_object('seconds_a_round', seconds, 'examples', 400));
	SELECT concat_ws(' | ', p #> '{config,round_timeout}', n ->> 'text', n ->> 'hint')
	FROM federated_plan_session(workload, 10, '{"auto_settings": true}' || config) p,
		 jsonb_path_query_first(p::jsonb, '$.notice_details[*] ? (@.code == "deadline_too_short")') n
$$;
SELECT seconds, test.deadline(:w, seconds) FROM unnest('{0,1800,1801,14400,200000,300000,1e12}'::numeric[]) seconds;
SELECT config, test.deadline(:w, 10000, config::jsonb) FROM unnest(ARRAY[
	'{"auto_settings": false}', '{"round_timeout": 3600}', '{"round_timeout": 10000}', '{"local_epochs": 1}',
	'{"islands": ["island-b", "island-c"]}', '{"dp_sigma": 1, "dp_mode": "central"}']) config;
SELECT federated.hides_sizes('{"secagg_weights": "hidden"}'), federated.hides_sizes('{"secagg_weights": "declared"}');
SELECT federated_set_training(:w, training::jsonb), test.accept(:w, 'abc'), training, test.deadline(:w, 10000)
FROM unnest(ARRAY[
	'{"recipe": "chat", "config": {"local_epochs": 2, "round_timeout": 3600}}', '{"recipe": "own:Recipe"}',
	'{"recipe": "chat", "recipe_revision": 2, "config": {"local_epochs": 1, "batch_size": 4, "auto_settings": false}}']) training;
SELECT test.run_as('regress_a', format('SELECT federated_accept_workload(%s, 100, privacy_unit => ''row'')', :w));
SELECT test.deadline(:w, 10000, '{"dp_sigma": 1, "dp_mode": "record", "min_participants": 1}') AS record_level;
SELECT federated_plan_session(:w, 4) #>> '{expected_duration,text}';
SELECT federated_plan_session(:w, 4, '{"auto_settings": true, "local_epochs": 1}') #>> '{settings_note,text}';

-- A raised deadline also allows for a reboot, unless heartbeat_timeout is given or the Islands are intermittent.
SELECT config, federated_plan_session(:w, 4, '{"auto_settings": true}' || config) #> '{config,heartbeat_timeout}'
FROM jsonb_array_elements('[{}, {"heartbeat_timeout": 60}, {"intermittent": true}, {"round_timeout": 86400},
	{"islands": ["island-b", "island-c"]}]') config;

-- The start warns its creator. Islands read only about their own lateness.
CREATE FUNCTION test.notices(session uuid) RETURNS TABLE (reader text, notices text) LANGUAGE sql AS $$
	SELECT r, test.run_as('regress_' || r, format('SELECT federated_session(%L) -> ''notices''', session))
	FROM unnest('{creator,a,b}'::text[]) r
$$;
CREATE FUNCTION test.ending(session uuid) RETURNS text LANGUAGE sql AS $$
	SELECT regexp_replace(federated_session(session) #>> '{expected_duration,end,text}', '^[-0-9]+ [0-9:]+', '<time>')
$$;
CREATE FUNCTION test.send(islands text, session uuid) RETURNS SETOF text LANGUAGE sql AS $$
	SELECT test.submit(i, session, 1, '{1,1}', '{"evaluation": {"loss": 1}}') FROM string_to_table(islands, NULL) i
$$;
SELECT test.start('slow', :w, 4, '{"min_participants": 3}') AS s \gset
CALL test.drive(:'s');
SELECT * FROM test.notices(:'s');
SELECT federated_session(:'s') ->> 'expected_duration' AS before \gset
SELECT test.ending(:'s'), federated_session(:'s') ->> 'expected_duration' = :'before' AS is_stable;
SELECT test.report('a', '{"seconds_a_round": 1e12}');
SELECT test.ending(:'s') IS NULL AS is_absurd;
SELECT test.send('bc', :'s');
SELECT test.pass_deadline(:'s');
CALL test.drive(:'s');
SELECT * FROM test.notices(:'s');
UPDATE federated.rounds SET opened_at = closed_at - interval '1 hour' WHERE session_id = :'s' AND state = 'closed';
SELECT test.ending(:'s');
SELECT test.send('bc', :'s');
SELECT test.pass_deadline(:'s');
CALL test.drive(:'s');
SELECT * FROM test.notices(:'s');
SELECT test.send('abc', :'s');
CALL test.drive(:'s');
SELECT * FROM test.notices(:'s');
SELECT federated_cancel_session(:'s');

-- The deadline and the expected times cover a first round's own work, which does not grow with the epochs.
SELECT test.report('a', '{"seconds_a_round": 100, "startup_seconds": 18000}'),
	   test.report('b', '{"seconds_a_round": 200, "startup_seconds": "long"}');
SELECT p #> '{config,round_timeout}', p #>> '{expected_duration,text}', p #>> '{notice_details,0,text}'
FROM jsonb_array_elements('[{"auto_settings": true, "local_epochs": 2}, {"learning_rate": 1}]') config,
	 federated_plan_session(:w, 10, config) p;
SELECT test.start('embedding', :w, 10, '{"min_participants": 3, "round_timeout": 86400}') AS s \gset
CALL test.drive(:'s');
SELECT test.ending(:'s');
SELECT test.send('abc', :'s');
CALL test.drive(:'s');
UPDATE federated.rounds SET opened_at = closed_at - interval '5 hours' WHERE session_id = :'s' AND state = 'closed';
SELECT test.ending(:'s');
SELECT federated_cancel_session(:'s');

-- The times follow the samples that a site declares. With local_steps, only the evaluation does.
CREATE FUNCTION test.grown(workload bigint, timed jsonb, samples bigint, config jsonb) RETURNS text LANGUAGE sql AS $$
	SELECT test.report('a', jsonb_build_object('seconds_a_round', 100, 'startup_seconds', 60, 'examples', 400,
											   'samples', timed));
	SELECT test.run_as('regress_a', format('SELECT federated_accept_workload(%s, %L::bigint)', workload, samples));
	SELECT test.expected(workload, 1, config || '{"islands": ["island-a", "island-c"]}')::jsonb ->> 'seconds'
$$;
SELECT timed, samples, config, test.grown(:w, timed::jsonb, samples, config::jsonb)
FROM (VALUES ('360', 360, '{}'), ('360', 3600, '{}'), ('360', 180, '{}'), ('360', NULL, '{}'),
			 ('360', 360, '{"local_steps": 10}'), ('360', 3600, '{"local_steps": 10}'),
			 ('0', 3600, '{}'), ('1e-300', 3600, '{}'), ('"many"', 3600, '{}')) v (timed, samples, config);
-- A group has timed all its members together.
UPDATE federated.islands SET group_name = 'island-a' WHERE host_id IN ('island-b', 'island-c');
UPDATE federated.consents SET num_samples = 540 WHERE workload_id = :w;
SELECT test.grown(:w, '360', NULL, '{}');
UPDATE federated.islands SET group_name = NULL WHERE host_id IN ('island-b', 'island-c');
