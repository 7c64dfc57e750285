-- Who is there when training begins: Islands come and go while a session looks for participants.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
SELECT test.workload('come and go', 0, 0) AS workload \gset
SELECT test.wake('abcd');

-- Who was invited and went away is no drop-out of a training that has not begun, and keeps nobody's place
SELECT test.accept(:workload, 'a');
SELECT test.start('places', :workload, 1, '{"min_participants": 2, "max_participants": 2}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid');
SELECT test.silence('a', :'sid');
SELECT test.accept(:workload, 'bc');
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid');
SELECT detail FROM federated.events WHERE session_id = :'sid' AND kind IN ('participant_uninvited', 'participant_dropped');
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- Nor does it take part who has taken its consent back
SELECT test.wake('abcd');
SELECT test.run_as('regress_' || x, format('SELECT federated_refuse_workload(%s)', :workload)) FROM unnest('{b,c}'::text[]) x;
SELECT test.start('consent', :workload, 1, '{"min_participants": 2}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.run_as('regress_a', format('SELECT federated_refuse_workload(%s)', :workload));
SELECT test.accept(:workload, 'bc');
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid');
SELECT detail FROM federated.events WHERE session_id = :'sid' AND kind = 'participant_uninvited';
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- No round ends without the trusted Island: training begins with it, and its place is kept
SELECT test.start('trust', :workload, 1,
	'{"aggregation": "fltrust", "trusted_island": "island-d", "min_participants": 2, "max_participants": 2}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid');
SELECT (federated.end_of_recruiting(s)).reason FROM federated.sessions s WHERE s.id = :'sid';
SELECT test.accept(:workload, 'd');
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid');
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- A list that can never be enough
SELECT test.refusal('regress_creator', format('SELECT federated_start_session(''list'', %s, 1, %L)', :workload, config))
FROM unnest(ARRAY['{"islands": ["island-a"]}', '{"islands": ["island-a", "island-a"], "min_participants": 2}',
	'{"islands": ["island-a", "island-b"], "aggregation": "fltrust", "trusted_island": "island-d"}']) config;

-- What cannot be evaluated for an Island is a reason why it is not eligible, and no error of the session
SELECT test.run_as('regress_creator', 'SELECT federated_create_workload(''odd'', ''{"predicate": "$.since.datetime() < \"2026-01-01\".datetime()"}'')') AS odd \gset
SELECT test.run_as('regress_creator', format('SELECT federated_import_model(%s, %L)', :odd, test.model(1)));
SELECT test.accept(:odd, 'ab');
SELECT test.run_as('regress_a', 'SELECT federated_heartbeat(''{"since": "2025-01-01"}'')') IS NOT NULL AS a,
	   test.run_as('regress_b', 'SELECT federated_heartbeat(''{"since": "2025-01-01T00:00:00+00"}'')') IS NOT NULL AS b;
SELECT test.start('odd', :odd, 1) AS sid \gset
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid');
SELECT host_id, reason FROM federated_eligible_islands(:odd) WHERE host_id IN ('island-a', 'island-b');
-- It is asked again when it has changed
SELECT test.run_as('regress_b', 'SELECT federated_heartbeat(''{"since": "2025-02-01"}'')') IS NOT NULL AS b;
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid');
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));
SELECT test.run_as('regress_' || x, 'SELECT federated_heartbeat(''{}'')') IS NOT NULL AS reset FROM unnest('{a,b}'::text[]) x;

-- Whatever else raises an error while a session's next step is worked out: others have theirs, and it is recorded with the session
SELECT test.start('broken', :workload, 1) AS sid, test.start('whole', :workload, 1) AS other \gset
UPDATE federated.sessions SET config = config || '{"max_participants": "x"}' WHERE id = :'sid';
SELECT session_id = :'sid' AS broken, step, reason FROM federated.due WHERE session_id IN (:'sid', :'other') ORDER BY 1;
SELECT test.try('regress_admin', format('SELECT federated.advance(%L)', :'sid'));
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', s)) FROM unnest(ARRAY[:'sid', :'other']) s;

-- Of a sample one is lost, and others are there: they are asked at once
SELECT test.accept(:workload, 'abcd');
SELECT test.wake('abcd');
SELECT test.start('sample', :workload, 1, '{"min_participants": 4, "participation_fraction": 0.5, "min_updates": 2}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.tasks(:'sid') AS drawn;
SELECT i.host_id AS lost, right(i.host_id, 1) AS letter FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
JOIN federated.islands i ON i.id = t.island_id WHERE r.session_id = :'sid' ORDER BY i.host_id LIMIT 1 \gset
SELECT test.run_as('regress_' || :'letter', format('SELECT federated_decline_task(%s, ''no power'')', max(r.id))) FROM federated.rounds r WHERE r.session_id = :'sid';
SELECT test.submit(right(i.host_id, 1), :'sid', 1, '{1,1}') FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
JOIN federated.islands i ON i.id = t.island_id WHERE r.session_id = :'sid' AND t.state = 'assigned';
CALL test.drive(:'sid');
SELECT test.tasks(:'sid') AS with_a_substitute;
SELECT test.submit(right(i.host_id, 1), :'sid', 1, '{3,3}') FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
JOIN federated.islands i ON i.id = t.island_id WHERE r.session_id = :'sid' AND t.state = 'assigned';
CALL test.drive(:'sid');
SELECT test.weights(:'sid');
SELECT r, test.run_as(r, format('SELECT federated_session(%L) -> ''notices''', :'sid')) AS notices FROM unnest('{regress_creator,regress_c}'::name[]) r;
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- Unless the credits would not do for all, as who is lost may come back with its update
SELECT test.wake('abcd');
SELECT test.run_as('regress_admin', $$SELECT federated_grant_credits('regress_creator', 2, 'substitutes')$$) IS NOT NULL AS granted;
SELECT test.start('priced', :workload, 1, '{"min_participants": 4, "participation_fraction": 0.5, "min_updates": 2, "price": {"per_round": 1}, "budget": 2}') AS sid \gset
CALL test.drive(:'sid');
SELECT i.host_id AS lost, right(i.host_id, 1) AS letter, r.id AS round FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
JOIN federated.islands i ON i.id = t.island_id WHERE r.session_id = :'sid' ORDER BY i.host_id LIMIT 1 \gset
SELECT test.run_as('regress_' || :'letter', format('SELECT federated_decline_task(%s, ''no power'')', :round));
SELECT test.submit(right(i.host_id, 1), :'sid', 1, '{1,1}') FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
WHERE t.round_id = :round AND t.state = 'assigned';
SELECT (federated.next_step(s)).step FROM federated.sessions s WHERE s.id = :'sid';
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- A pause is no grace: whoever still trains has it from the resumption on
SELECT test.wake('abcd');
SELECT test.start('grace', :workload, 1, '{"min_participants": 4, "min_updates": 1, "grace": 60}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 1, '{1,1}');
SELECT test.run_as('regress_creator', format('SELECT federated_pause_session(%L)', :'sid'));
UPDATE federated.tasks t SET finished_at = t.finished_at - interval '2 minutes' FROM federated.rounds r
WHERE r.id = t.round_id AND r.session_id = :'sid' AND t.state = 'done';
SELECT test.run_as('regress_creator', format('SELECT federated_resume_session(%L)', :'sid'));
CALL test.drive(:'sid');
SELECT state FROM federated.rounds WHERE session_id = :'sid';

-- An Island that is suspended reads nothing any more, and none reads of the others who they are
SELECT current_version_id AS version FROM federated.sessions WHERE id = :'sid' \gset
SELECT test.run_as('regress_admin', $$SELECT federated_suspend_island('island-d', 'stolen key')$$);
SELECT test.refusal('regress_' || x, format('SELECT length(federated_model_slice(%s, 0))', :version)) AS slice,
	   test.outcome('regress_' || x, format('SELECT federated_session(%L)', :'sid')) AS session
FROM unnest('{c,d}'::text[]) x;
SELECT test.run_as('regress_admin', $$SELECT federated_reinstate_island('island-d')$$);
SELECT test.run_as('regress_' || x, format('SELECT federated_decline_task(%s, %L)', r.id, 'ward of ' || x))
FROM federated.rounds r, unnest('{b,c,d}'::text[]) x WHERE r.session_id = :'sid';
UPDATE federated.tasks SET finished_at = finished_at - interval '5 seconds' WHERE state = 'declined'; -- they have not stopped
UPDATE federated.consents SET renewed_at = NULL; -- nor restarted
CALL test.drive(:'sid');
SELECT r, test.run_as(r, format('SELECT federated_session(%L) ->> ''reason''', :'sid')) AS reason FROM unnest('{regress_creator,regress_a}'::name[]) r;
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid')) WHERE test.status(:'sid') !~ 'failed|completed';

-- Islands of other workloads are not missing, unless the session names them or they were invited to its workload, too
SELECT test.workload('unrelated', 0) AS unrelated \gset
SELECT count(federated_set_training(w, '{"recipe": "table", "recipe_revision": 3}')) FROM unnest(ARRAY[:workload, :unrelated]) w;
SELECT federated_register_island('new') IS NOT NULL AS registered, federated_invite_site(:workload, 'elsewhere') IS NOT NULL AS invited;
SELECT test.accept(:unrelated, 'a'), federated_invite_site(:unrelated, 'here') IS NOT NULL AS invited,
	   federated_invite_site(:workload, 'both') IS NOT NULL AND federated_invite_site(:unrelated, 'both') IS NOT NULL AS twice;
SELECT test.start('all', :unrelated, 1) AS all, test.start('named', :unrelated, 1, '{"islands": ["island-a", "island-b"]}') AS named \gset
SELECT jsonb_path_query_array(federated_session(s)::jsonb, '$.recruiting.missing[*].host_id') AS missing FROM unnest(ARRAY[:'all', :'named']::uuid[]) s;
