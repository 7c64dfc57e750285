-- A region: its rounds are part of those of another coordinator, which is played here.
\pset format unaligned
\pset footer off
\set SHOW_CONTEXT never
SELECT test.workload('regional', 0, 0) AS workload \gset
SELECT test.wake('abc'), test.accept(:workload, 'abc');
\set above '0a0a0a0a-0000-4000-8000-000000000001'

-- What its "fed" asks for an Island's task, without ids
CREATE FUNCTION test.ask(task jsonb, model real[], config jsonb DEFAULT '{}', island text DEFAULT 'north') RETURNS jsonb
LANGUAGE sql
AS $$
	SELECT test.run_as('regress_creator', format('SELECT federated_region_round(%L, %L, %L, %L)',
		'{"session_id": "0a0a0a0a-0000-4000-8000-000000000001", "session": "tree", "total_rounds": 3, "workload": "regional", "kind": "train"}'::jsonb || $1,
		$4, sha256(sha256(test.f32(VARIADIC $2))), '{"heartbeat_timeout": 86400, "min_participants": 3}'::jsonb || $3))::jsonb
$$;
COMMENT ON FUNCTION test.ask(jsonb, real[], jsonb, text) IS 'What the region says about a round above that begins with a model';
CREATE FUNCTION test.answer(answer jsonb) RETURNS text
LANGUAGE sql
AS $$ SELECT jsonb_strip_nulls($1 - '{session_id,version_id}'::text[])::text $$;
CREATE FUNCTION test.give(task jsonb, model real[], config jsonb DEFAULT '{}') RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	answer jsonb := test.ask(task, model, config);
BEGIN
	IF answer ->> 'state' = 'receiving' THEN
		PERFORM test.run_as('regress_creator', format('SELECT federated_put_model_slice(%s, ''vector'', 0, %L, %L)',
			answer -> 'version_id', sha256(test.f32(VARIADIC model)), test.f32(VARIADIC model)));
		answer := test.ask(task, model, config);
	END IF;
	RETURN test.answer(answer);
END
$$;
COMMENT ON FUNCTION test.give(jsonb, real[], jsonb) IS 'The same, and the model if it is asked for';
CREATE FUNCTION test.upper(session uuid) RETURNS TABLE (above integer, kind text, round integer, state text)
LANGUAGE sql
AS $$
	SELECT u.round_no, u.kind, r.round_no, r.state FROM federated.upper_rounds u LEFT JOIN federated.rounds r ON r.id = u.round_id
	WHERE u.session_id = $1 ORDER BY u.asked_at, r.id
$$;

-- What is refused, before anything is there
SELECT test.refusal('regress_creator', format('SELECT federated_region_round(%L, ''north'', sha256(''''), %L)', task, config))
FROM (VALUES ('{}'::jsonb, '{}'::jsonb), ('{"kind": "rest"}', '{}'), ('{"workload": "nowhere"}', '{}'),
			 ('{}', '{"target": {"metric": "loss", "value": 1}}'), ('{}', '{"buffer_size": 2}'), ('{}', '{"algorithm": "fed_adam"}'),
			 ('{}', '{"server_learning_rate": 0.5}'), ('{}', '{"aggregation": "centered_clipping"}'),
			 ('{"config": {"learning_rate": 0.1, "warmup_rounds": 2}}', '{"secure_aggregation": true, "secagg_mode": "semi_honest"}')) given (more, config),
	 LATERAL (SELECT CASE WHEN more = '{}' AND config = '{}' THEN more ELSE
		'{"session_id": "0a0a0a0a-0000-4000-8000-000000000001", "round": 1, "total_rounds": 3, "workload": "regional", "kind": "train"}'::jsonb || more END AS task) t;
SELECT test.start('its own', :workload, 1) AS own \gset
SELECT test.refusal('regress_creator', format('SELECT federated_region_round(%L, ''north'', sha256(''''))',
	jsonb_build_object('session_id', :'own', 'round', 1, 'total_rounds', 1, 'workload', 'regional', 'kind', 'train')));
SELECT federated_cancel_session(:'own');
SELECT count(*) AS started FROM federated.sessions WHERE upper_session IS NOT NULL;

-- The first task starts a session with what the one above says about training; it waits for the model
SELECT test.answer(test.ask('{"round": 1, "config": {"learning_rate": 0.2, "local_epochs": 4, "round_timeout": 100, "target": {}}}', '{1,2}'));
SELECT id AS sid FROM federated.sessions WHERE upper_session = :'above' \gset
SELECT name, total_rounds, upper_island, config -> 'learning_rate' AS rate, config -> 'local_epochs' AS epochs, config -> 'round_timeout' AS timeout,
	   config -> 'min_participants' AS islands, config ? 'target' AS target FROM federated.sessions WHERE id = :'sid';
CALL test.drive(:'sid');
SELECT step, due_at FROM federated.sessions s, federated.next_step(s) WHERE s.id = :'sid';
SELECT federated_session(:'sid') -> 'notices' AS notices;
SELECT test.try('regress_creator', format('SELECT federated_commit_import(%s)', version_id)) ~ '^55000' AS is_no_import FROM federated.upper_rounds;

-- A round: the weighted mean of its Islands comes out, and how many samples are behind it
SELECT test.give('{"round": 1}', '{1,2}');
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 100, '{1,1}', '{"evaluation": {"loss": 4}}'), test.submit('b', :'sid', 200, '{4,1}', '{"evaluation": {"loss": 1}}');
SELECT test.give('{"round": 1}', '{1,2}');
SELECT test.submit('c', :'sid', 100, '{3,-3}');
CALL test.drive(:'sid');
SELECT test.give('{"round": 1}', '{1,2}'), test.weights(:'sid');
-- The same is said to whoever asks again, and nobody else may ask
SELECT test.give('{"round": 1}', '{1,2}');
SELECT test.try('regress_creator', $$SELECT test.ask('{"round": 1}', '{1,2}', island => 'south')$$);
SELECT test.outcome('regress_other', format('SELECT federated_region_round(%L, ''north'', sha256(''''))',
	jsonb_build_object('session_id', :'above', 'round', 1, 'total_rounds', 3, 'workload', 'regional', 'kind', 'train')));

-- The coordinator above goes on while the region trains: its round is given up. Learning rates follow
SELECT test.give('{"round": 2, "config": {"learning_rate": 0.1}}', '{2,2}');
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 100, '{9,9}');
SELECT test.give('{"round": 3, "config": {"learning_rate": 0.05}}', '{3,3}');
CALL test.drive(:'sid');
SELECT task -> 'round' AS round, task -> 'config' -> 'learning_rate' AS rate
FROM CAST(test.run_as('regress_b', format('SELECT federated_next_task(%L)', :'sid')) AS json) task;
SELECT * FROM test.upper(:'sid');
SELECT test.submit(i, :'sid', 100, '{1,1}') FROM unnest('{a,b,c}'::text[]) i;
CALL test.drive(:'sid');
SELECT test.give('{"round": 3}', '{3,3}'), test.weights(:'sid');

-- It was restored and trains round 2 again, first from the same model, then from another: rounds of their own
SELECT test.give('{"round": 2}', '{2,2}');
CALL test.drive(:'sid');
SELECT test.submit(i, :'sid', 100, '{1,1}') FROM unnest('{a,b,c}'::text[]) i;
CALL test.drive(:'sid');
SELECT test.give('{"round": 2}', '{2,2}');
SELECT test.give('{"round": 2}', '{2.5,2.5}');
CALL test.drive(:'sid');
SELECT test.submit(i, :'sid', 100, '{1,1}') FROM unnest('{a,b,c}'::text[]) i;
CALL test.drive(:'sid');
SELECT * FROM test.upper(:'sid');

-- What the coordinator above evaluates is published here
SELECT test.give('{"round": 3, "kind": "evaluate"}', '{7,8}');
CALL test.drive(:'sid');
SELECT test.evaluate(i, :'sid', 100, '{"evaluation": {"loss": 0.5}}') FROM unnest('{a,b,c}'::text[]) i;
CALL test.drive(:'sid');
SELECT test.give('{"round": 3, "kind": "evaluate"}', '{7,8}');
SELECT test.status(:'sid'), test.weights(:'sid');
SELECT v.current, v.status, v.provenance - '{upper_session,software}'::text[] AS provenance FROM federated.versions v JOIN federated.sessions s ON s.result_version_id = v.version_id WHERE s.id = :'sid';
SELECT v.status, count(*) FROM federated.model_versions v WHERE v.session_id = :'sid' GROUP BY v.status ORDER BY v.status;
SELECT detail - '{version_id,digest,upper_session}'::text[] AS received FROM federated.events WHERE session_id = :'sid' AND kind = 'model_received' ORDER BY id;
SELECT test.give('{"round": 3}', '{5,5}');
SELECT substring(federated_model_card(result_version_id), 'received [^\n]*') AS lineage FROM federated.sessions WHERE id = :'sid';
SELECT federated_delete_session(:'sid') ->> 'rounds' AS deleted;
SELECT count(*) AS left FROM federated.upper_rounds;

-- A privacy budget is that of all rounds above; what it does not pay is not trained
SELECT test.give('{"round": 1}', '{1,1}', '{"dp_sigma": 3, "epsilon_budget": 2}');
SELECT id AS sid FROM federated.sessions WHERE upper_session = :'above' \gset
CALL test.drive(:'sid');
SELECT test.submit(i, :'sid', 100, '{0.1,0.1}') FROM unnest('{a,b,c}'::text[]) i;
CALL test.drive(:'sid');
SELECT test.give('{"round": 2}', '{1,2}');
CALL test.drive(:'sid');
SELECT rounds, round(epsilon::numeric, 3) AS epsilon FROM federated.privacy_spent WHERE session_id = :'sid';
SELECT test.submit(i, :'sid', 100, '{0.1,0.1}') FROM unnest('{a,b,c}'::text[]) i;
CALL test.drive(:'sid');
SELECT test.give('{"round": 3}', '{1,3}');
CALL test.drive(:'sid');
SELECT test.evaluate(i, :'sid', 100) FROM unnest('{a,b,c}'::text[]) i;
CALL test.drive(:'sid');
SELECT test.give('{"round": 3}', '{1,3}');
SELECT rounds FROM federated.privacy_spent WHERE session_id = :'sid';

-- The region's noise protects only its own Islands: in a round's result, in the parent's model, and in its descendants
SET client_min_messages = error;
SET federated.island_timeout = '1h';
SELECT test.workload('noisy', 0, 0) AS workload \gset
UPDATE federated.heartbeats SET last_seen = now() - interval '2 seconds';
SET application_name = 'fed/0.11.0';
SELECT test.wake('ab') \gset
SELECT test.outcome(role, format('SELECT federated_accept_workload(%s, 100, ''row'')', :workload))
FROM unnest('{regress_a,regress_b}'::name[]) role;
CREATE PROCEDURE test.train_family(config jsonb, model real[])
LANGUAGE plpgsql
AS $$
DECLARE
	workload CONSTANT bigint := federated_find_workload('noisy');
	task CONSTANT jsonb := '{"workload": "noisy", "round": 1, "total_rounds": 1}'::jsonb
		|| jsonb_build_object('session_id', gen_random_uuid());
	session CONSTANT uuid := test.ask(task, '{0,0}', config) ->> 'session_id';
	descendant uuid;
BEGIN
	PERFORM test.give(task, '{0,0}', config);
	CALL test.drive(session);
	PERFORM test.submit(i, session, 1, '{0.1,0.1}') FROM unnest('{a,b}'::text[]) i;
	CALL test.drive(session);
	PERFORM test.give(task || '{"kind": "evaluate"}', model, config);
	CALL test.finish(session, '{0.1,0.1}');
	PERFORM federated_import_model(workload, federated_export_model(workload));
	descendant := test.start('descendant', workload, 1, config || '{"make_current": "always"}');
	CALL test.finish(descendant, '{0.1,0.1}');
	PERFORM federated_rollback(workload, 1);
END
$$;
CALL test.train_family('{"dp_mode": "central", "dp_sigma": 4, "dp_delta": 1e-5, "min_participants": 2}', '{5,5}');
CALL test.train_family('{"dp_mode": "record", "dp_sigma": 3.2, "min_participants": 2}', '{6,6}');
SELECT test.start('unrelated', :workload, 1, '{"dp_sigma": 4, "dp_delta": 1e-5}') AS unrelated \gset
CALL test.finish(:'unrelated', '{0.1,0.1}');
CREATE VIEW test.claims AS
SELECT v.version, s.name, g.unit, round(g.epsilon, 4) AS epsilon, g.scope,
	   g.exceptions ~ 'parent coordinator' AS has_exception,
	   ARRAY(SELECT place FROM (VALUES ('guarantee', g.statement), ('provenance', facts #>> '{privacy,statement}'),
									   ('session', federated_session(s.id) #>> '{privacy,statement}'),
									   ('card', federated_model_card(v.id)),
									   ('file', convert_from(federated.export_header(v), 'UTF8'))) shown (place, text)
			 WHERE regexp_count(text, 'only for the Islands of this region') = 1) AS limited_in
FROM federated.model_versions v JOIN federated.sessions s ON s.id = (federated.full_version(v)).session_id,
	 federated_statement(v.id) facts,
	 jsonb_to_record(facts -> 'guarantee') g (unit text, epsilon numeric, scope text, statement text, exceptions text)
WHERE v.workload_id = :workload AND v.round_no > 0;
CREATE TABLE test.right_claims AS TABLE test.claims;
TABLE test.right_claims ORDER BY version;
SELECT federated_plan_session(:workload, 1,
							  '{"dp_mode": "record", "dp_sigma": 3.2, "base_version": "9", "make_current": "never"}')
	#>> '{notices,0}' AS notice;
-- Release 0.9.0 stored no such limit
UPDATE federated.model_versions
SET provenance = regexp_replace(provenance::text, ' This holds only[^"]*', '')::jsonb
	|| '{"software": {"federated": "0.9.0"}}';
SELECT federated.migrate();
SELECT count(*) AS wrong FROM (TABLE test.claims EXCEPT TABLE test.right_claims) changed;

DROP FUNCTION test.give(jsonb, real[], jsonb), test.answer(jsonb), test.ask(jsonb, real[], jsonb, text), test.upper(uuid);
