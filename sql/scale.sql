-- Sessions of 1,000 Islands and 1,000 rounds: what is final was counted once, and foreign keys find their rows.

-- What rounds and participants keep is what their rows say
SELECT test.workload('scale', 0, 0) AS workload \gset
SELECT test.accept(:workload, 'abc');
SELECT test.start('scale', :workload, 2, '{"min_participants": 3, "min_updates": 2, "grace": 0}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 10, '{1,1}', '{"evaluation": {"loss": 2}}'), test.submit('b', :'sid', 20, '{3,3}', '{"evaluation": {"loss": 4}}');
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 10, '{1,1}', '{"evaluation": {"loss": 1}}');
SELECT p ->> 'host_id' AS host_id, p ->> 'rounds_completed' AS rounds, p -> 'metrics' AS metrics, (p -> 'contribution' ->> 'round') AS measured_in
FROM json_array_elements(federated_session(:'sid') -> 'participants') p;
-- and how each Island's data fit those of all
SELECT i.host_id, i.measured -> 'evaluation' AS evaluation, i.measured -> 'mean' AS mean, i.measured -> 'cosine' IS NOT NULL AS has_direction
FROM federated.island_states() i WHERE i.measured IS NOT NULL;
SELECT r ->> 'round' AS round, r ->> 'state' AS state, r ->> 'tasks' AS tasks, r ->> 'updates' AS updates FROM json_array_elements(federated_session(:'sid') -> 'rounds') r;
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));
SELECT r.session_id, r.round_no, r.kind FROM federated.rounds r
WHERE r.state IN ('closed', 'abandoned') AND (r.tasks_given, r.updates_accepted) IS DISTINCT FROM
	((SELECT count(*) FROM federated.tasks t WHERE t.round_id = r.id), (SELECT count(*) FROM federated.updates u WHERE u.round_id = r.id AND u.state = 'accepted'));
SELECT p.session_id, p.island_id, p.rounds_completed FROM federated.participants p
WHERE p.rounds_completed <> (SELECT count(*) FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
							 WHERE r.session_id = p.session_id AND u.island_id = p.island_id AND u.state = 'accepted' AND r.kind = 'train' AND r.state = 'closed');
-- and so it is where a dump of a version that counted nothing was restored
SELECT json_agg(p ORDER BY p) AS counted FROM (SELECT session_id, island_id, rounds_completed, most_samples, last_update_id, measured_update_id FROM federated.participants) p \gset
UPDATE federated.participants SET rounds_completed = 0, most_samples = NULL, last_update_id = NULL, measured_update_id = NULL;
UPDATE federated.rounds SET tasks_given = NULL, updates_accepted = NULL, few_reports = NULL;
UPDATE federated.sessions SET best_value_screened = false;
SELECT federated.migrate();
SELECT count(*) AS uncounted FROM federated.rounds WHERE state IN ('closed', 'abandoned') AND (tasks_given IS NULL OR updates_accepted IS NULL OR few_reports IS NULL);
SELECT json_agg(p ORDER BY p)::text = :'counted' AS same FROM (SELECT session_id, island_id, rounds_completed, most_samples, last_update_id, measured_update_id FROM federated.participants) p;

-- What a page or a scraper asks for again and again is not compiled each time
SELECT p.proname FROM pg_proc p WHERE p.pronamespace = 'federated'::regnamespace AND p.proconfig @> '{jit=off}'
   AND NOT p.proconfig @> '{enable_seqscan=off}' ORDER BY 1;

-- Tables that refer to another one, without an index by which a row that is deleted there could be looked up. Those here are
-- small, or nothing is deleted there
SELECT c.conrelid::regclass AS table, a.attname AS column, c.confrelid::regclass AS refers_to
FROM pg_constraint c JOIN pg_attribute a ON a.attrelid = c.conrelid AND a.attnum = c.conkey[1]
WHERE c.contype = 'f' AND c.connamespace = 'federated'::regnamespace
  AND NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.conrelid AND i.indkey[0] = c.conkey[1])
ORDER BY c.conrelid::regclass::text, 2;

-- Lists and documents decide once what the caller may see, not once for each round or version
SELECT test.workload('long', 0) AS workload \gset
SELECT test.accept(:workload, 'ab');
SELECT test.start('long', :workload, 1) AS sid \gset
CALL test.finish(:'sid');
INSERT INTO federated.model_versions (workload_id, version, status, parameters, owner_role, session_id, round_no, metrics)
SELECT :workload, n, 'retired', 1, 'regress_creator', :'sid', n, '{"loss": 1}' FROM generate_series(101, 600) n;
INSERT INTO federated.rounds (session_id, round_no, kind, state, base_version_id, deadline, evaluation, few_reports)
SELECT session_id, round_no, 'train', 'closed', id, now(), '{"loss": 1}', '{loss}' FROM federated.model_versions WHERE session_id = :'sid' AND round_no > 100;
BEGIN;
SET LOCAL track_functions = 'all';
SELECT role, test.run_as(role, format('SELECT concat_ws('' '', (SELECT count(v::text) FROM federated.versions v WHERE workload_id = %1$s),
	(SELECT count(r::text) FROM federated_api.rounds r WHERE session_id = %2$L), json_array_length(federated_session(%2$L) -> ''rounds''))', :workload, :'sid')) AS counts
FROM unnest('{regress_creator,regress_viewer}'::text[]) role;
SELECT test.run_as('regress_a', format('SELECT json_array_length(federated_session(%L) -> ''rounds'')', :'sid')) AS rounds;
SELECT funcname AS called_for_each FROM pg_stat_xact_user_functions WHERE calls >= 500 ORDER BY 1;
ROLLBACK;
