-- The ending of a failed or cancelled session has the command that continues it.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
SELECT test.wake('abcd');
SELECT test.workload('notes', 0) AS workload \gset
SELECT count(test.run_as('regress_' || i,
						 format('SELECT federated_accept_workload(%s, 100, privacy_unit => ''row'')', :workload)))
FROM string_to_table('abc', NULL) i;
CREATE FUNCTION test.stop_after(session uuid, rounds integer) RETURNS uuid LANGUAGE plpgsql AS $$
BEGIN
	PERFORM test.until_null(session);
	FOR round IN 1 .. rounds LOOP
		PERFORM test.submit(i, session, 1, '{1}') FROM string_to_table('abc', NULL) i;
		PERFORM test.until_null(session);
	END LOOP;
	PERFORM federated_cancel_session(session);
	RETURN session;
END
$$;
CREATE FUNCTION test.stopped(workload bigint, rounds integer, done integer, config jsonb DEFAULT '{}') RETURNS uuid
LANGUAGE sql RETURN test.stop_after(test.start('long', workload, rounds, config), done);
CREATE FUNCTION test.step(session uuid) RETURNS json LANGUAGE sql
RETURN federated_session(session) #> '{ending,next_steps,1}';
CREATE FUNCTION test.without_id(text) RETURNS text LANGUAGE sql
RETURN regexp_replace($1, '[0-9a-f]{8}-[0-9a-f-]{27}', 'ID', 'g');
CREATE FUNCTION test.advice(session uuid) RETURNS text LANGUAGE sql
RETURN (SELECT (s ->> 'text') || ': ' || test.without_id(s ->> 'command') FROM test.step(session) s);
CREATE FUNCTION test.continue(session uuid) RETURNS uuid LANGUAGE sql
RETURN test.run_as('regress_creator', test.step(session) ->> 'sql')::uuid;

-- The statement starts from the weights of the last round. Its session can be continued in turn, even without a round.
SELECT test.stopped(:workload, 5, 2) AS first \gset
SELECT test.advice(:'first');
UPDATE federated.sessions SET status = 'failed' WHERE id = :'first';
SELECT test.stop_after(test.continue(:'first'), 0) AS second \gset
SELECT test.advice(:'second');
SELECT test.stop_after(test.continue(:'second'), 3) AS third \gset
SELECT test.weights(:'third'), test.advice(:'third');

-- There is nothing to continue before the first round has closed, nor once the weights are gone.
SELECT test.stopped(:workload, 5, 0) AS early \gset
SELECT FROM federated_delete_version(:workload, 6);
SELECT test.step(:'early') IS NULL, test.step(:'third') IS NULL;

-- The parts have one name, and name each other. An offer that was taken is gone.
SELECT d ->> 'name', d ->> 'continues' = :'first', d ->> 'continued_by' = :'third',
	   regexp_replace(d #>> '{ending,text}', '\m[0-9a-f]{8}\M', 'ID', 'g')
FROM federated_session(:'second') d;
SELECT test.without_id(federated_session(:'first') #>> '{ending,next_steps}');

SELECT FROM federated_share_workload(:workload, 'regress_other');
-- The key names an ended session of the workload that has no continuation, and the base is one of its versions.
SELECT test.without_id(test.try('regress_creator', format('SELECT federated_plan_session(%s, 1, %L)', :workload,
														  jsonb_build_object('continues', :'first'))));
BEGIN;
UPDATE federated.sessions SET status = 'completed' WHERE id = :'second';
SELECT test.without_id(test.try('regress_creator', format('SELECT federated_plan_session(%s, 1, %L)', :workload,
														  jsonb_build_object('continues', :'first'))));
ROLLBACK;
SELECT test.without_id(test.try('regress_' || creator, format('SELECT federated_plan_session(%s, %s, %L) IS NULL',
	:workload, rounds, jsonb_build_object('continues', :'third', 'base_version', '3') || config::jsonb)))
FROM (VALUES ('creator', 1, '{}'), ('creator', 1, '{"continues": "first"}'), ('other', 1, '{}'), ('creator', 0, '{}'),
			 ('creator', 1, '{"dp_sigma": 5}')) request (creator, rounds, config);
SELECT test.try('regress_creator', format('SELECT federated_plan_session(%s, 1, %L)', :workload,
										  jsonb_build_object('continues', :'early', 'base_version', '3')));

-- The schedule goes on, and the participants stay open if they were.
CREATE FUNCTION test.continued(workload bigint, rounds integer, done integer, config jsonb) RETURNS text
LANGUAGE plpgsql AS $$
DECLARE
	earlier CONSTANT uuid := test.stopped(workload, rounds, done, config);
	later json;
BEGIN
	IF test.step(earlier) -> 'sql' IS NULL THEN
		RETURN test.step(earlier) ->> 'command';
	END IF;
	later := test.run_as('regress_creator', format('SELECT federated_session(%L)', test.continue(earlier)));
	PERFORM federated_cancel_session((later ->> 'id')::uuid);
	RETURN format('%s rounds with %s', later -> 'total_rounds',
				  (later -> 'given')::jsonb - '{seed,heartbeat_timeout,base_version,continues}'::text[]);
END
$$;
SELECT test.continued(:workload, 5, 2, config) FROM jsonb_array_elements('[
	{"learning_rate": 0.1, "learning_rate_schedule": "linear"},
	{"warmup_rounds": 3, "learning_rate_schedule": "cosine"}, {"allow_join": true}, {"auto_settings": true},
	{"islands": ["island-a", "island-b", "island-c", "absent"], "hyperparameters": {"note": "it''s"}}]') config;

-- A schedule that has ended begins again.
BEGIN;
SELECT test.stopped(:workload, 3, 2, '{"learning_rate": 0.1, "learning_rate_schedule": "linear"}') AS ended \gset
UPDATE federated.sessions SET total_rounds = 2 WHERE id = :'ended';
SELECT test.try('regress_creator', format('SELECT federated_plan_session(%s, 2, %L) #> %L', :workload,
										  jsonb_build_object('continues', :'ended'), '{config,learning_rate}'));
ROLLBACK;

-- A continuation gets the rest of the credits, also if the request repeats the whole budget.
SELECT test.stopped(:workload, 5, 2, '{"price": {"per_round": 1}, "budget": 13}') AS priced \gset
SELECT test.try('regress_creator', format('SELECT federated_plan_session(%s, 3, %L) #> %L', :workload,
										  config || jsonb_build_object('continues', :'priced'), '{config,budget}'))
FROM jsonb_array_elements('[{}, {"budget": 7}, {"budget": 13}]') config;

-- The command has only the rounds that the privacy budget has left.
SELECT test.continued(:workload, 10, 2, config) FROM jsonb_array_elements('[
	{"dp_sigma": 5, "epsilon_budget": 2}, {"dp_sigma": 5, "epsilon_budget": 1.3}]') config;
SELECT test.stopped(:workload, 4, 2, '{"dp_mode": "record", "epsilon_budget": 4}') AS noisy \gset
SELECT test.continue(:'noisy') AS rest \gset
SELECT test.stop_after(:'rest', 2) IS NOT NULL;
SELECT (federated.guarantee(v) -> 'epsilon')::numeric BETWEEN 3.9 AND 4
FROM federated.sessions s JOIN federated.model_versions v ON v.id = s.current_version_id WHERE s.id = :'rest';

-- Its last version can be put into use, but only while all its rounds are known to be charged.
SELECT federated_session(:'rest') #>> '{ending,next_steps,0,command}' AS command \gset
SELECT format('SELECT federated_rollback(%s, %s)', :workload, split_part(:'command', ' ', 5)) AS rollback \gset
BEGIN;
UPDATE federated.sessions SET timeline = timeline + 1 WHERE id = :'rest';
SELECT test.outcome('regress_creator', :'rollback'), federated_session(:'rest') ->> 'ending' ~ 'rollback';
ROLLBACK;
BEGIN;
SELECT test.outcome('regress_creator', :'rollback');
ROLLBACK;

-- A site has paid for a round that it has begun.
SELECT test.start('paid', :workload, 4, '{"dp_mode": "record", "epsilon_budget": 4}') AS paid \gset
SELECT test.until_null(:'paid');
SELECT count(test.submit(i, :'paid', 1, '{1}')) FROM string_to_table('abc', NULL) i;
SELECT test.until_null(:'paid');
SELECT test.run_as('regress_a', format('SELECT federated_next_task(%L) IS NOT NULL', :'paid'));
SELECT FROM federated_cancel_session(:'paid');
SELECT substring(test.advice(:'paid') FROM '--rounds [0-9]+');

-- The new session waits for an offline participant, and does not call it absent.
SELECT test.workload('waits', 0) AS waits \gset
SELECT test.accept(:waits, 'abc');
CREATE FUNCTION test.absent(session uuid) RETURNS json LANGUAGE sql
RETURN (SELECT n -> 'subjects' FROM json_array_elements(federated_session(session) -> 'notice_details') n
		WHERE n ->> 'code' = 'absent_sites');
SELECT test.stopped(:waits, 5, 2) AS outage \gset
SELECT test.silence('c', NULL);
SELECT test.continue(:'outage') AS waiting \gset
SELECT test.refusal('regress_creator', format('SELECT federated_delete_session(%L)', :'outage'));
SELECT test.until_null(:'waiting'), test.status(:'waiting'), test.absent(:'waiting');
SELECT test.wake('c');
SELECT test.stop_after(:'waiting', 1) IS NOT NULL, test.weights(:'waiting');

-- It does not wait for one that has left the workload or the session, or is suspended.
SELECT FROM federated_delete_session(:'waiting');
CREATE FUNCTION test.starts_with(session uuid) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	next CONSTANT uuid := test.continue(session);
BEGIN
	PERFORM test.until_null(next);
	RETURN concat_ws(' ', test.status(next), 'without', test.absent(next));
END
$$;
BEGIN;
SELECT FROM test.run_as('regress_c', format('SELECT federated_refuse_workload(%s)', :waits));
SELECT test.starts_with(:'outage');
ROLLBACK;
BEGIN;
UPDATE federated.participants p SET left_at = now() FROM federated.islands i
WHERE i.id = p.island_id AND i.host_id = 'island-c' AND p.session_id = :'outage';
SELECT test.silence('c', NULL);
SELECT test.starts_with(:'outage');
ROLLBACK;
BEGIN;
SELECT FROM federated_suspend_island('island-c', 'audit');
SELECT test.starts_with(:'outage');
ROLLBACK;

-- Nor does it wait for one whose conditions it no longer meets.
BEGIN;
SELECT FROM test.run_as('regress_c', format('SELECT federated_accept_workload(%s, 1, NULL, %L)', :waits,
											'{"require": ["secure_aggregation"]}'));
SELECT split_part(test.starts_with(:'outage'), ' ', 1);
ROLLBACK;

-- A third part does not wait for a site that was removed during the second.
BEGIN;
SELECT test.stop_after(test.continue(:'outage'), 1) AS middle \gset
SELECT FROM federated_remove_site(:waits, 'island-c');
SELECT split_part(test.starts_with(:'middle'), ' ', 1);
ROLLBACK;

-- Waiting for more Islands changes neither the size of a buffer nor the terms of distributed noise.
CREATE FUNCTION test.changes(workload bigint, config jsonb) RETURNS jsonb LANGUAGE plpgsql AS $$
DECLARE
	id CONSTANT uuid := test.start('terms', workload, 5, config);
	session federated.sessions;
	next jsonb;
BEGIN
	PERFORM test.until_null(id);
	PERFORM federated_cancel_session(id);
	SELECT * INTO session FROM federated.sessions s WHERE s.name = 'terms' ORDER BY s.created_at DESC;
	next := federated_plan_session(workload, 5, jsonb_build_object('continues', session.id)) -> 'config';
	RETURN (SELECT jsonb_object_agg(key, value)
			FROM jsonb_each(next - '{islands,base_version,continues,dp_delta}'::text[])
			WHERE value IS DISTINCT FROM session.config -> key);
END
$$;
SELECT test.accept(:waits, 'd');
SELECT test.changes(:waits, '{"algorithm": "fed_buff"}');
SELECT test.changes(:waits, '{"secure_aggregation": true, "dp_mode": "distributed", "dp_sigma": 2, "dp_clip_norm": 1}');
