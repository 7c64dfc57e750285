-- Intermittent Islands: rounds use those that are online, and an offline Island is not a drop-out.
\pset format unaligned
\pset tuples_only on
SELECT test.workload('devices', 0) AS workload \gset
CREATE FUNCTION test.take(islands text) RETURNS bigint
LANGUAGE sql
AS $$ SELECT count(test.run_as('regress_' || x, 'SELECT federated_next_task()')) FROM regexp_split_to_table($1, '') x $$;
COMMENT ON FUNCTION test.take(text) IS 'Islands fetch their tasks; returns how many had one';
CREATE FUNCTION test.devices(rounds integer, config jsonb) RETURNS uuid
LANGUAGE plpgsql
AS $$
DECLARE
	sid uuid;
BEGIN
	PERFORM federated.end_session(s.id, 'cancelled', NULL) FROM federated.sessions s WHERE s.finished_at IS NULL;
	PERFORM test.wake('abcd');
	UPDATE federated.heartbeats SET stopped_at = NULL;
	sid := test.start('devices', federated_find_workload('devices'), rounds, '{"intermittent": true}' || config);
	PERFORM test.until_null(sid);
	RETURN sid;
END
$$;
COMMENT ON FUNCTION test.devices(integer, jsonb) IS 'Replace the running session by a new one, whose first round is open';

-- Config
SELECT c, test.try('regress_creator', format($$SELECT concat_ws(' ', p -> 'intermittent', p -> 'allow_join')
	FROM (SELECT federated_plan_session(%s, 1, %L) -> 'config') c (p)$$, :workload, '{"intermittent": true}' || c::jsonb))
FROM unnest(ARRAY['{}', '{"allow_join": false}', '{"intermittent": false, "secure_aggregation": true}', '{"secure_aggregation": true}',
	'{"aggregation": "fltrust", "trusted_island": "island-a"}', '{"dp_sigma": 1, "dp_sampling": "poisson", "dp_divisor": 5}',
	'{"dp_sigma": 1, "dp_sampling": "fixed", "dp_divisor": 5}', '{"dp_sigma": 1}', '{"dp_sigma": 1, "dp_divisor": 5}',
	'{"dp_sigma": 1, "buffer_size": 2}', '{"dp_sigma": 1, "dp_mode": "local"}']) c;
SELECT federated.with_recipe_defaults(c::jsonb, '{"recipe": "table"}') ->> 'publish' FROM unnest(ARRAY['{}', '{"intermittent": true}']) c;

-- Two of three go offline, one of them with its task. The round waits, however many deadlines pass.
SELECT test.accept(:workload, 'abc');
SELECT test.devices(3, '{"min_updates": 2, "max_extensions": 0}') AS sid \gset
SELECT test.run_as('regress_a', $$SELECT federated_next_task() ->> 'participants'$$) AS cohort, test.take('b'), test.submit('a', :'sid', 1, '{1}');
SELECT test.silence('bc', :'sid');
SELECT test.until_null(:'sid'), test.participants(:'sid');
SELECT federated_session(:'sid') -> 'notices';
SELECT test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.status(:'sid');
SELECT "check", ok FROM federated.health() WHERE "check" IN ('outage', 'islands') ORDER BY 1;
-- A newcomer completes it. The next round has only those that are online, even right after a restart of the coordinator.
SELECT test.accept(:workload, 'd');
SELECT test.until_null(:'sid'), test.submit('d', :'sid', 1, '{3}');
UPDATE federated.sessions SET silence_from = now() WHERE id = :'sid';
SELECT test.until_null(:'sid'), test.weights(:'sid'), test.tasks(:'sid');
-- A round opens with nobody online, and calls no more Islands than it needs
SELECT test.submit('a', :'sid', 1, '{1}'), test.submit('d', :'sid', 1, '{1}'), test.silence('ad', :'sid');
SELECT test.until_null(:'sid'), test.tasks(:'sid'), test.participants(:'sid');
SELECT test.wake('bcd');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
-- One that stops is replaced at once
SELECT test.run_as('regress_' || right(min(i.host_id), 1), 'SELECT federated_away()')
FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id WHERE t.round_id = test.round(:'sid');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
-- The final evaluation waits for Islands, too, but only until its deadline
SELECT test.submit(right(i.host_id, 1), :'sid', 1, '{1}')
FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id WHERE t.round_id = test.round(:'sid') AND t.state = 'assigned';
SELECT test.silence('abcd', :'sid');
SELECT test.until_null(:'sid'), test.wake('a');
SELECT test.until_null(:'sid'), test.evaluate('a', :'sid', 1, '{"evaluation": {"loss": 1}}');
SELECT test.until_null(:'sid'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.status(:'sid'), test.weights(:'sid');

-- Three of four lose their tasks, but the round has enough updates
SELECT test.devices(2, '{}') AS sid \gset
SELECT test.take('abcd'), test.submit('a', :'sid', 1, '{1}'), test.silence('bcd', :'sid');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
-- Losses of earlier rounds do not count. With no heartbeat at all, an Island that trains keeps its task.
SELECT test.take('a'), test.silence('a', :'sid');
BEGIN;
UPDATE federated.sessions SET silence_from = now() - interval '2 days' WHERE id = :'sid';
SET LOCAL federated.outage_timeout = '30d';
SELECT federated.credit_outage();
SELECT test.until_null(:'sid'), test.tasks(:'sid'), (SELECT ok FROM federated.health() WHERE "check" = 'outage');
ROLLBACK;
SELECT test.until_null(:'sid'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.status(:'sid'), test.wake('a');
SELECT test.until_null(:'sid'), test.tasks(:'sid');

-- One heartbeat of five Islands rules an outage out
CREATE ROLE regress_e IN ROLE federated_island;
SELECT test.run_as('regress_admin', $$SELECT federated_register_island('island-e', '{}', 'regress_e')$$) IS NOT NULL, test.accept(:workload, 'e');
SELECT test.devices(1, '{}') AS sid \gset
SELECT test.take('abcde'), test.silence('bcde', :'sid');
SELECT r.at > now() - interval '1 day' FROM federated.last_reached() r;
SELECT test.run_as('regress_admin', $$SELECT federated_suspend_island('island-e', 'gone')$$);
DROP ROLE regress_e;

-- Going offline never fails the session: a loses its task, b and c decline theirs as they shut down, and only c can say that it stops
CREATE FUNCTION test.decline(islands text, session uuid, ago interval) RETURNS void
LANGUAGE sql
AS $$
	SELECT test.run_as('regress_' || x, format('SELECT federated_decline_task(%s, ''no data'')', test.round($2))) FROM regexp_split_to_table($1, '') x;
	UPDATE federated.tasks SET finished_at = finished_at - $3 WHERE round_id = test.round($2) AND state = 'declined';
$$;
SELECT test.devices(1, '{"min_updates": 2, "max_extensions": 0}') AS sid \gset
SELECT test.take('abcd'), test.decline('bc', :'sid', '0'), test.run_as('regress_c', 'SELECT federated_away()'), test.silence('ab', :'sid');
SELECT test.until_null(:'sid'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.status(:'sid');
-- A replacement gets the whole time, however late it comes
UPDATE federated.rounds SET deadline = now(), extensions = 1 WHERE id = test.round(:'sid');
SELECT test.wake('a');
SELECT test.until_null(:'sid'), test.status(:'sid');
SELECT extensions FROM federated.rounds WHERE id = test.round(:'sid');
-- The last deadline fails the session only once the late Islands have shown that they are online
UPDATE federated.heartbeats SET last_seen = least(last_seen, now() - interval '1 minute');
SELECT test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.status(:'sid'), test.wake('ad');
SELECT test.until_null(:'sid'), test.status(:'sid');
-- Declines fail it if the Islands are still online afterwards
SELECT test.devices(1, '{"min_updates": 2}') AS sid \gset
SELECT test.decline('abc', :'sid', '1 minute');
UPDATE federated.heartbeats SET last_seen = now() - interval '1 minute';
SELECT test.until_null(:'sid'), test.status(:'sid'), test.wake('abc');
SELECT test.until_null(:'sid'), test.status(:'sid');
-- An extension asks them again, and counts because enough are online
SELECT test.devices(1, '{"min_updates": 4, "max_extensions": 1}') AS sid \gset
SELECT test.run_as('regress_a', format($$SELECT federated_decline_task(%s, 'busy')$$, test.round(:'sid')));
SELECT test.until_null(:'sid'), test.pass_deadline(:'sid');
SELECT test.until_null(:'sid'), test.tasks(:'sid'), test.pass_deadline(:'sid');
SELECT test.wake('abcd');
SELECT test.until_null(:'sid'), test.status(:'sid');

-- Three of four leave permanently. The session ends if nobody can replace them, but not before a round that has their updates.
CREATE FUNCTION test.desert(config jsonb, senders text) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	sid CONSTANT uuid := test.devices(3, CASE WHEN config ? 'buffer_size' THEN config ELSE config || '{"min_updates": 2}' END);
BEGIN
	PERFORM test.submit(x, sid, 1, '{1}') FROM unnest(string_to_array(senders, NULL)) x;
	PERFORM test.run_as('regress_' || x, format('SELECT federated_leave(%L)', sid)) FROM unnest('{a,b,c}'::text[]) x;
	PERFORM test.until_null(sid);
	RETURN test.status(sid);
END
$$;
SELECT c, test.desert(c::jsonb, '') FROM unnest(ARRAY['{}', '{"allow_join": false}', '{"allow_join": false, "buffer_size": 2}',
	'{"islands": ["island-a", "island-b", "island-c", "island-d"]}', '{"islands": ["island-a", "island-b", "island-c", "island-d", "new"]}']) c;
SELECT test.desert('{"allow_join": false}', 'a');
SELECT id AS sid FROM federated.sessions WHERE finished_at IS NULL \gset
SELECT test.silence('d', :'sid');
SELECT test.until_null(:'sid'), test.status(:'sid'), test.wake('d');
SELECT test.until_null(:'sid'), test.submit('d', :'sid', 1, '{1}');
SELECT test.until_null(:'sid'), test.status(:'sid');

-- Buffered rounds: c trains on, d goes offline before it takes its task, and later fills the buffer
SELECT test.devices(2, '{"buffer_size": 2}') AS sid \gset
SELECT test.take('abc'), test.submit('a', :'sid', 1, '{1}'), test.submit('b', :'sid', 1, '{1}'), test.silence('abd', :'sid');
SELECT test.until_null(:'sid'), test.tasks(:'sid'), test.participants(:'sid');
SELECT test.wake('d');
SELECT test.until_null(:'sid'), test.submit('c', :'sid', 1, '{1}'), test.submit('d', :'sid', 1, '{1}');
SELECT test.until_null(:'sid');
SELECT round, host_id, round(weight::numeric, 2) FROM federated.contributions WHERE session_id = :'sid' ORDER BY 1, 2;

-- A round does not open unless the budget pays for the Islands that it may call
SELECT test.devices(2, '{"min_updates": 2, "participation_fraction": 0.1, "price": {"per_round": 1}, "budget": 3}') AS sid \gset
SELECT test.submit(right(i.host_id, 1), :'sid', 1, '{1}')
FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id WHERE t.round_id = test.round(:'sid');
SELECT test.silence('abcd', :'sid');
SELECT test.until_null(:'sid');
SELECT stop_reason FROM federated.sessions WHERE id = :'sid';

-- A free place goes to a device that is online, although c has been offline for less than island_timeout
SELECT test.devices(1, '{"max_participants": 2, "min_updates": 2, "heartbeat_timeout": 40}') AS sid \gset
UPDATE federated.heartbeats SET last_seen = now() - interval '41 seconds'
WHERE island_id = (SELECT id FROM federated.islands WHERE host_id = 'island-c');
UPDATE federated.heartbeats SET last_seen = now() + interval '1 hour'
WHERE island_id = (SELECT id FROM federated.islands WHERE host_id = 'island-d');
SELECT test.run_as('regress_a', format('SELECT federated_leave(%L)', :'sid'));
SELECT host_id FROM federated.sessions s, federated.islands i
WHERE s.id = :'sid' AND i.id = ANY (federated.invitable_islands(s, federated.newcomers(s), 100));
