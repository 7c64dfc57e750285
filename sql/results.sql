-- What people are told of a session whose result is of no use, or that cannot begin.
\pset format unaligned
\pset footer off
SELECT test.workload('results', 0, 0) AS workload \gset
SELECT test.accept(:workload, 'ab');

-- The Islands evaluate the result worse than the version that training began with: that one stays current
CREATE FUNCTION test.train_once(workload bigint, config jsonb, before float8, after float8) RETURNS uuid
LANGUAGE plpgsql
AS $$
DECLARE
	session uuid := test.start('one round', workload, 1, config || '{"min_participants": 2}');
	round bigint;
	island text;
BEGIN
	WHILE federated.advance(session) IS NOT NULL LOOP NULL; END LOOP;
	FOREACH island IN ARRAY '{regress_a,regress_b}'::text[] LOOP
		SELECT max(id) INTO round FROM federated.rounds;
		PERFORM test.run_as(island, format('SELECT federated_submit_update(%s, test.f32(1, 1), 5, %L)', round,
			jsonb_build_object('evaluation', jsonb_build_object('accuracy', before))));
	END LOOP;
	WHILE federated.advance(session) IS NOT NULL LOOP NULL; END LOOP;
	FOREACH island IN ARRAY '{regress_a,regress_b}'::text[] LOOP
		SELECT max(id) INTO round FROM federated.rounds;
		PERFORM test.run_as(island, format('SELECT federated_submit_evaluation(%s, 5, %L)', round,
			jsonb_build_object('evaluation', jsonb_build_object('accuracy', after))));
	END LOOP;
	WHILE federated.advance(session) IS NOT NULL LOOP NULL; END LOOP;
	RETURN session;
END
$$;
CREATE FUNCTION test.outcome_of(session uuid) RETURNS TABLE (status text, reason text, result integer, current integer)
LANGUAGE sql
AS $$
	SELECT s.status, regexp_replace((federated.full_session(s)).reason, 'rollback\(\d+, ', 'rollback(WORKLOAD, '), r.version, c.version
	FROM federated.sessions s JOIN federated.model_versions r ON r.id = s.result_version_id
	JOIN federated.workload_heads h ON h.workload_id = s.workload_id JOIN federated.model_versions c ON c.id = h.version_id
	WHERE s.id = $1
$$;
SELECT o.* FROM test.train_once(:workload, '{}', 0.5, 0.9) s, test.outcome_of(s) o;
SELECT s AS sid FROM test.train_once(:workload, '{}', 0.9, 0.1) s \gset
SELECT * FROM test.outcome_of(:'sid');
-- the call that it names does what it says
BEGIN;
SELECT test.run_as('regress_creator', 'SELECT ' || substring(reason FROM 'federated_rollback\([^)]*\)')) FROM federated.sessions WHERE id = :'sid';
SELECT result, current FROM test.outcome_of(:'sid');
ROLLBACK;
SELECT o.* FROM test.train_once(:workload, '{"make_current": "always"}', 0.9, 0.1) s, test.outcome_of(s) o;
SELECT o.* FROM test.train_once(:workload, '{"best_metric": "accuracy", "best_goal": "min"}', 0.9, 0.1) s, test.outcome_of(s) o;

-- Training began with an old version: the same Islands evaluate the current one, too
CREATE FUNCTION test.compare(session uuid, accuracy float8) RETURNS text
LANGUAGE plpgsql
AS $$
BEGIN
	PERFORM test.run_as(island, format('SELECT federated_submit_evaluation(%s, 5, %L)', test.round(session),
		jsonb_build_object('evaluation', jsonb_build_object('accuracy', accuracy)))) FROM unnest('{regress_a,regress_b}'::text[]) island;
	WHILE federated.advance(session) IS NOT NULL LOOP NULL; END LOOP;
	RETURN (SELECT replace(test.status(s.id), s.workload_id || ',', 'WORKLOAD,') FROM federated.sessions s WHERE s.id = session);
END
$$;
SELECT s AS sid FROM test.train_once(:workload, '{"base_version": "1"}', 0.2, 0.26) s \gset
SELECT s.status, r.compares, r.base_version_id = h.version_id AS of_current, test.tasks(s.id)
FROM federated.sessions s JOIN federated.rounds r ON r.id = test.round(s.id) JOIN federated.workload_heads h ON h.workload_id = s.workload_id WHERE s.id = :'sid';
SELECT test.run_as('regress_a', format('SELECT federated_model_slice(%s, 0) IS NOT NULL', base_version_id)) AS readable FROM federated.rounds WHERE id = test.round(:'sid');
-- with secure aggregation, too
BEGIN;
UPDATE federated.rounds SET base_version_id = federated_find_version(:workload, 2) WHERE id = test.round(:'sid'); -- as if it had not been asked yet
SELECT more, federated.version_to_compare(m) IS NOT NULL AS compares
FROM federated.sessions s,
	 unnest(ARRAY['{"secagg_metrics": "visible"}', '{"secagg_metrics": "masked"}', '{"secagg_metrics": "masked", "make_current": "always"}']::jsonb[]) more,
	 LATERAL jsonb_populate_record(s, jsonb_build_object('config', s.config || '{"secure_aggregation": true}' || more)) m
WHERE s.id = :'sid';
ROLLBACK;
SELECT test.compare(:'sid', 0.97);
SELECT test.run_as('regress_a', format('SELECT federated_session(%L) ->> ''reason''', :'sid')) ~ '[.][0-9]' AS islands_read_means;
SELECT json_array_length(federated_session(:'sid') -> 'rounds') AS rounds;
SELECT s AS sid FROM test.train_once(:workload, '{"base_version": "1"}', 0.2, 0.98) s \gset
SELECT test.compare(:'sid', 0.97);
SELECT o.result = o.current AS current FROM test.outcome_of(:'sid') o;

-- A metric that no Island reports
SELECT s AS sid FROM test.train_once(:workload, '{"best_metric": "f1", "target": {"metric": "f1", "value": 0.9}}', 0.5, 0.6) s \gset
SELECT federated_session(:'sid') ->> 'notices' AS notices, test.run_as('regress_a', format('SELECT federated_session(%L) ->> ''notices''', :'sid')) AS for_islands;
SELECT detail - 'round' AS logged FROM federated.events WHERE session_id = :'sid' AND kind = 'metric_missing';

-- Who is missing
SELECT test.silence('b', :'sid');
UPDATE federated.heartbeats SET last_seen = last_seen - interval '100 days' WHERE island_id = (SELECT id FROM federated.islands WHERE host_id = 'island-b');
SELECT test.start('waits', :workload, 1, '{"min_participants": 2}') AS sid \gset
CALL test.drive(:'sid');
SELECT d ->> 'needed' AS needed, d ->> 'ready' AS ready, m ->> 'host_id' AS host_id, regexp_replace(m ->> 'reason', '\d+', 'N') AS reason
FROM (SELECT federated_session(:'sid') -> 'recruiting') r (d), json_array_elements(d -> 'missing') m WHERE m ->> 'host_id' LIKE 'island-_';
SELECT test.run_as('regress_a', format('SELECT federated_session(%L) ->> ''recruiting''', :'sid')) IS NULL AS islands_do_not_see_others;
SELECT step, due_at, reason FROM federated.due WHERE session_id = :'sid';
SELECT test.wake('ab');
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- Noise that is longer than any step: 77,193 values of three Islands with dp_sigma 0.5
SELECT round(noise_length::numeric, 3) AS noise, longest_step AS step, notices[cardinality(notices)] AS notice
FROM (VALUES ('{"dp_sigma": 0.5}'::jsonb, 3, 77193), ('{"dp_sigma": 0.5}', 139, 77193), ('{"dp_sigma": 0.5}', 3, 36), ('{"dp_sigma": 0.5, "dp_mode": "local"}', 3, 77193)) c (config, islands, parameters),
	 LATERAL federated_plan_privacy(config, islands, 10, parameters);
SET client_min_messages = warning;
SELECT test.run_as('regress_creator', format('SELECT federated_start_session(''noisy'', %s, 1, ''{"min_participants": 2, "dp_sigma": 10}'')', :workload)) AS sid \gset
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));
DROP FUNCTION test.train_once(bigint, jsonb, float8, float8), test.outcome_of(uuid), test.compare(uuid, float8);
