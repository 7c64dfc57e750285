-- Large fleets: presence as sets, pacing, limited concurrency, overviews, and the limits of one device.
\pset format unaligned
\pset tuples_only on
SET client_min_messages = warning;
SET federated.island_timeout = '1h';
SELECT test.workload('fleet', 0) AS workload \gset
SELECT federated_remove_island('island-d'), federated_register_group('app', 1200, 'regress_d');
CREATE FUNCTION test.device(host_id text, call text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	result text;
BEGIN
	PERFORM set_config('federated_group.member', host_id, true);
	result := test.run_as('regress_d', 'SELECT federated_' || call);
	PERFORM set_config('federated_group.member', '', true);
	RETURN result;
END $$;
CREATE FUNCTION test.token(host_id text, more text DEFAULT '') RETURNS text LANGUAGE sql AS $$
	SELECT test.try('regress_d', format('SELECT federated_device_token(%L, ''fleet'', 9%s) IS NOT NULL', $1, $2)) $$;
CREATE VIEW test.devices AS
SELECT i.id, i.host_id, substr(i.host_id, 5)::integer AS n FROM federated.islands i WHERE i.group_name = 'app';
CREATE FUNCTION test.drawn(session uuid) RETURNS integer[] LANGUAGE sql AS $$
	SELECT array_agg(d.n ORDER BY d.n) FROM test.devices d JOIN unnest(federated.task_holders($1)) id USING (id) $$;
SELECT test.token('app.' || n) AS outcome, count(*) FROM generate_series(1, 1201) n GROUP BY 1 ORDER BY 2;
SELECT count(test.device(host_id, format('accept_workload(%s)', :workload))) FROM test.devices;

-- Every device has its own event in a valid chain, and a seed draws by the hash of seed, round and name
\set config '{"intermittent": true, "heartbeat_timeout": 3600, "round_timeout": 36000, "seed": 7}'
SELECT test.start('fleet', :workload, 9, :'config'::jsonb || '{"participation_fraction": 1e-6, "min_updates": 3}')
	AS sid \gset
CALL test.drive(:'sid');
SELECT count(DISTINCT detail ->> 'host_id') FROM federated.events WHERE kind = 'participant_invited';
SELECT ok FROM federated_verify_events(:'sid');
UPDATE federated.event_chains SET position = position + 2 WHERE chain = :'sid';
SELECT test.drawn(:'sid') = (SELECT array_agg(n ORDER BY n) FROM (
	SELECT n FROM test.devices ORDER BY sha256(convert_to('7/1/' || host_id, 'UTF8')) LIMIT 3) first);
SELECT federated.awaited_updates(:'sid');

-- A round calls no function for each device
BEGIN;
SET LOCAL track_functions = 'all';
SELECT test.device('app.' || n, format('submit_update(%s, test.f32(1), 5) ->> ''status''', test.round(:'sid')))
FROM unnest(test.drawn(:'sid')) n;
SELECT test.until_null(:'sid');
SELECT json_array_length(federated_session(:'sid') -> 'participants');
SELECT funcname AS called_for_each FROM pg_stat_xact_user_functions WHERE calls >= 1000;
COMMIT;

-- Overviews count all, and list a page
SELECT o -> 'counts', json_array_length(o #> '{session,participants}')
FROM (VALUES (NULL, 0), (NULL, 1100), (' APP.119', 0), ('%', 0)) v (search, skip),
	 federated.session_overview(:'sid', 0, search, skip) o;
SELECT o -> 'total', json_array_length(o -> 'islands'), o #> '{islands,0,host_id}'
FROM (VALUES ('', 0), ('app.', 0), ('app.', 1190)) v (search, skip), federated.island_overview(search, skip) o;
SELECT federated.workload_overview(:workload) -> 0;

-- The sets agree with the rules for one Island, in every combination of states
BEGIN;
UPDATE federated.heartbeats h
SET last_seen = now() - d.n % 2 * interval '2 h', gone = d.n % 3 = 0, client = CASE d.n % 13 WHEN 0 THEN 'fed/0.5.0' END,
	due_at = CASE WHEN d.n % 3 > 0 THEN now() + (ARRAY[-90, -30, 30])[d.n % 5] * interval '1 min' END
FROM test.devices d WHERE d.id = h.island_id;
INSERT INTO federated.spare_heartbeats SELECT id, 1, clock_timestamp() FROM test.devices WHERE n % 7 = 0;
UPDATE federated.islands SET suspended_at = now() WHERE id IN (SELECT id FROM test.devices WHERE n % 11 = 0);
SELECT count(*) FILTER (WHERE federated.is_alive(v, d.id)) AS alive,
	   count(*) FILTER (WHERE federated.accepts_island(v, d.id)) AS accepted,
	   bool_and(federated.is_alive(v, d.id) = (d.id = ANY (present))
				AND federated.accepts_island(v, d.id) = (d.id = ANY (accepted))) AS agree
FROM federated.sessions s, unnest('{0,1 day}'::interval[]) downtime_ago,
	 unnest(ARRAY['{"local_steps": 1}', '{"intermittent": false, "islands": ["app.2"]}']::jsonb[]) change,
	 jsonb_populate_record(s, jsonb_build_object('config', s.config || change, 'silence_from', now() - downtime_ago)) v,
	 federated.present_islands(v) present, federated.accepted_islands(v, ARRAY(SELECT id FROM test.devices)) accepted,
	 test.devices d
WHERE s.id = :'sid' GROUP BY change, downtime_ago ORDER BY change, downtime_ago;
ROLLBACK;

-- Above poll_rate each device gets a time of its own, and keeps it
BEGIN;
SET LOCAL federated.poll_rate = 1;
SELECT count(test.device(host_id, 'check_in(''fleet'')')) FROM test.devices;
SELECT count(due_at) > 1000, count(DISTINCT due_at) = count(due_at), max(due_at) > now() + '15 min'
FROM federated.heartbeats;
SELECT d.host_id AS last, h.due_at FROM federated.heartbeats h JOIN test.devices d ON d.id = h.island_id
ORDER BY h.due_at DESC NULLS LAST LIMIT 1 \gset
SELECT test.device(:'last', 'check_in(''fleet'') ->> ''return_in''')::numeric > 300;
SELECT max(due_at) = :'due_at' FROM federated.heartbeats;
SET LOCAL federated.poll_rate = 0;
SELECT federated.next_poll_slot(:workload, true) <= clock_timestamp();
ROLLBACK;

-- Sleeping devices are not late. A decliner's replacement is due soon, but not so soon that it could miss the draw
UPDATE federated.heartbeats SET last_seen = now() - interval '1 day', due_at = now() + interval '1 hour';
SELECT (test.drawn(:'sid'))[1] AS decliner \gset
SELECT test.device('app.' || :decliner, format('decline_task(%s, ''busy'')', test.round(:'sid')));
SELECT test.until_null(:'sid');
SELECT cardinality(test.drawn(:'sid'));
DO $$
BEGIN
	UPDATE federated.heartbeats h SET due_at = now() + CASE d.n WHEN 1 THEN interval '3 s' ELSE '19 s' END
	FROM test.devices d WHERE d.id = h.island_id AND d.n <= 2;
	PERFORM test.until_null(id) FROM federated.sessions WHERE name = 'fleet';
END $$;
SELECT 1 = ANY (test.drawn(:'sid')), 2 = ANY (test.drawn(:'sid'));

-- A device that has declined is asked again after pauses that double
SELECT federated.may_have_recovered(NULL, jsonb_populate_record(t, jsonb_build_object(
	'assigned_at', h.last_seen - assigned * interval '1 s', 'finished_at', h.last_seen - declined * interval '1 s')))
	IS TRUE
FROM federated.tasks t JOIN federated.heartbeats h USING (island_id),
	 (VALUES (6, 5), (21, 20), (60, 20), (90, 50)) ago (assigned, declined)
WHERE t.state = 'declined' ORDER BY assigned;
SELECT federated_cancel_session(:'sid');
UPDATE federated.heartbeats SET last_seen = now(), due_at = NULL;

-- With max_concurrency those that train go on, and only the free places are filled
SELECT test.try('regress_creator', format('SELECT federated_start_session(''x'', %s, 1, %L)', :workload,
										  '{"buffer_size": 2, "max_concurrency": 1}'));
SELECT test.start('limited', :workload, 9, :'config'::jsonb || '{"buffer_size": 2, "max_concurrency": 5}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.drawn(:'sid') AS before \gset
SELECT count(test.device('app.' || n, 'next_task()')) FROM unnest(:'before'::integer[]) n;
SELECT test.device('app.' || n, format('submit_update(%s, test.f32(1), 5) ->> ''status''', test.round(:'sid')))
FROM unnest((:'before'::integer[])[:2]) n;
CALL test.drive(:'sid');
SELECT cardinality(drawn), drawn @> (:'before'::integer[])[3:] FROM test.drawn(:'sid') drawn;
SELECT federated_cancel_session(:'sid');

-- One device adds one small event an hour, and all its changes take effect
SELECT max(id) AS logged FROM federated.events \gset
SELECT count(test.device('app.1', format('heartbeat(%L)', jsonb_build_object('note', repeat('x', 5000 + n))))),
	   count(test.device('app.1', format('accept_workload(%s, %s)', :workload, n))) FROM generate_series(1, 20) n;
SELECT kind, detail FROM federated.events WHERE id > :logged;
SELECT length(i.capabilities ->> 'note'), c.num_samples
FROM federated.islands i JOIN federated.consents c ON c.island_id = i.id WHERE i.host_id = 'app.1';

-- Tokens end with their limit and with their device, whose place and name become free
SELECT left(test.token('app.1', ', ''100 years -35999 days'''), 37);
SELECT test.run_as('regress_d', 'SELECT federated_retire_member(''app.1'')');
SELECT count(*) FROM federated.tokens WHERE host_id = 'app.1' AND revoked_at IS NULL;
SELECT test.token('app.1201'), left(test.token('app.1'), 38);
UPDATE federated.devices SET workload_id = 0;
SELECT test.token('app.2');
SELECT count(*) FROM federated.tokens WHERE host_id = 'app.2' AND revoked_at IS NULL;
