-- Fleets that come and go: recruiting among arrivals, and deadlines and outages around paced devices.
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
SELECT test.workload('rules', 0) AS workload \gset
CREATE FUNCTION test.restart(islands text, config jsonb) RETURNS uuid
LANGUAGE sql
AS $$
	SELECT federated.end_session(s.id, 'cancelled', NULL) FROM federated.sessions s WHERE s.finished_at IS NULL;
	DELETE FROM federated.consents;
	UPDATE federated.heartbeats SET last_seen = clock_timestamp(), due_at = NULL;
	SELECT test.accept(federated_find_workload('rules'), islands) WHERE islands <> '';
	SELECT test.start('rules', federated_find_workload('rules'), 1, config);
$$;
CREATE FUNCTION test.pace(islands text, due_in interval) RETURNS void
LANGUAGE sql
AS $$
	UPDATE federated.heartbeats h SET due_at = now() + due_in, last_seen = least(now(), now() + due_in) - interval '1 hour'
	FROM federated.islands i WHERE i.id = h.island_id AND strpos(islands, right(i.host_id, 1)) > 0
$$;
CREATE FUNCTION test.hours_left(session uuid) RETURNS numeric
LANGUAGE sql
RETURN (SELECT round(extract(epoch FROM coalesce((federated.live_attempt(r.id)).deadline, r.deadline) - now()) / 3600, 1)
		FROM federated.open_round_of(session) r);

-- An Island arrives before each step. The session starts once it has enough, with all that are online
CREATE FUNCTION test.recruit(config jsonb, is_overdue boolean) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	sid CONSTANT uuid := test.restart('', config);
	steps text[];
	island text;
BEGIN
	UPDATE federated.sessions SET recruit_deadline = now() - interval '1 s' WHERE id = sid AND is_overdue;
	FOREACH island IN ARRAY '{a,b,c,d}'::text[] LOOP
		PERFORM test.accept(federated_find_workload('rules'), island);
		steps := steps || federated.advance(sid);
	END LOOP;
	RETURN concat_ws('; ', array_to_string(steps, ', '), test.tasks(sid),
					 (SELECT reason_code FROM federated.sessions WHERE id = sid));
END
$$;
SELECT config, is_overdue, test.recruit(config, is_overdue)
FROM (VALUES ('{"min_participants": 2}'::jsonb, false), ('{"min_participants": 2}', true),
			 ('{"min_participants": 2, "intermittent": true}', false),
			 ('{"min_participants": 1, "intermittent": true}', true)) v (config, is_overdue);
-- A later one joins the next round, but only of an intermittent session
CREATE FUNCTION test.second_round(config jsonb) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	sid CONSTANT uuid := test.restart('ab', config);
BEGIN
	PERFORM test.until_null(sid), test.accept(federated_find_workload('rules'), 'c');
	PERFORM test.submit('a', sid, 1, '{1}'), test.submit('b', sid, 1, '{1}'), test.until_null(sid);
	RETURN test.tasks(sid);
END
$$;
SELECT test.second_round('{}'), test.second_round('{"intermittent": true}');

-- b was paced before the session began. Neither the deadline nor grace counts the time until it returns
SELECT test.restart('ab', '{"min_participants": 2, "min_updates": 1, "grace": 0, "max_extensions": 0}') AS sid \gset
SELECT test.pace('b', '30 min'), test.until_null(:'sid'), test.submit('a', :'sid', 1, '{1}');
SELECT test.until_null(:'sid'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.hours_left(:'sid'), test.tasks(:'sid');
SELECT test.pace('b', '-1 s');
SELECT test.until_null(:'sid'), test.pace('b', '30 min');
-- Nor does that of the evaluation. A time that was given much later, for another workload, holds nothing up
SELECT test.evaluate('a', :'sid', 1), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.hours_left(:'sid'), test.pace('b', '2 hours'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid');

-- With secure aggregation the stage waits
SELECT test.restart('abc', '{"min_participants": 3, "secure_aggregation": true, "secagg_mode": "semi_honest",
	"secagg_sample_cap": 50, "secagg_advertise_timeout": 720}') AS sid \gset
SELECT test.pace('c', '30 min'), test.until_null(:'sid');
UPDATE federated.secagg_attempts SET deadline = now() - interval '1 s';
SELECT test.until_null(:'sid'), test.hours_left(:'sid');

-- The last evaluation of an intermittent session waits for the next paced device, but not for a dead one
SELECT test.restart('ab', '{"intermittent": true, "min_updates": 2}') AS sid \gset
SELECT test.until_null(:'sid'), test.submit('a', :'sid', 1, '{1}'), test.submit('b', :'sid', 1, '{1}');
SELECT test.pace('a', '12 min'), test.pace('b', '30 min'), test.until_null(:'sid'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.hours_left(:'sid'), test.pace('ab', '-61 min'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid');

-- a dies with its task. The silence of the others is an outage only if they have missed their returns
CREATE FUNCTION test.after_death(config jsonb, due_in interval, OUT is_outage boolean, OUT task text)
LANGUAGE plpgsql
AS $$
DECLARE
	sid CONSTANT uuid := test.restart('abcd', config || '{"heartbeat_timeout": 1200, "min_participants": 4}');
BEGIN
	PERFORM test.until_null(sid), test.run_as('regress_a', 'SELECT federated_next_task()');
	UPDATE federated.sessions SET silence_from = now() - interval '3 hours' WHERE id = sid;
	UPDATE federated.heartbeats SET last_seen = now() - interval '3 hours';
	PERFORM test.pace('bc', '-15 min'), test.pace('d', due_in), federated.credit_outage(), test.until_null(sid);
	is_outage := EXISTS (SELECT FROM federated.events WHERE session_id = sid AND kind = 'outage_noticed');
	task := substring(test.tasks(sid) FROM 'island-a \w+');
END
$$;
SELECT config, due_in, d.*
FROM unnest(ARRAY['{}', '{"intermittent": true}']::jsonb[]) config, unnest('{5 min,-15 min}'::interval[]) due_in,
	 test.after_death(config, due_in) d;

-- A Citus node returns, and a round opens before the next probe. That probe credits the time, and reports no outage
SELECT test.restart('ab', '{}') AS sid \gset
SELECT test.until_null(:'sid');
BEGIN;
CREATE OR REPLACE FUNCTION federated.trains_on_nodes(session federated.sessions) RETURNS boolean LANGUAGE sql RETURN true;
SELECT federated.stamp_worker();
UPDATE federated.worker_runs SET nodes_well_at = now() - interval '1 min';
UPDATE federated.sessions SET silence_from = now() - interval '1 min';
SELECT federated.credit_probe('node:5432');
UPDATE federated.sessions SET outage_time = '0', silence_from = now() - interval '5 s';
SELECT federated.credit_probe(NULL);
SELECT outage_time >= '5 s' FROM federated.sessions WHERE id = :'sid';
SELECT detail ->> 'reason' FROM federated.events WHERE session_id = :'sid' AND kind = 'outage_noticed';
ROLLBACK;
