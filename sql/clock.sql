-- A clock that was ahead and is right again: no time in the future keeps anybody alive.
SELECT test.workload('clock', 0, 0) AS workload \gset
SELECT test.accept(:workload, 'abc');
SELECT test.start('clock', :workload, 2,
				  '{"min_participants": 3, "heartbeat_timeout": 300, "round_timeout": 600}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.tasks(:'sid');

-- All that was written an hour ahead
UPDATE federated.heartbeats SET last_seen = now() + interval '1 hour';
UPDATE federated.sessions SET silence_from = now() + interval '1 hour' WHERE id = :'sid';
UPDATE federated.rounds SET deadline = deadline + interval '1 hour' WHERE session_id = :'sid';
INSERT INTO federated.worker_runs VALUES (true, now() + interval '1 hour') ON CONFLICT (singleton) DO UPDATE SET seen_at = excluded.seen_at;
-- what a worker does at each turn
SELECT federated.worker_seen();
SELECT (SELECT count(*) FROM federated.heartbeats WHERE last_seen > now()) AS seen_in_the_future,
	   s.silence_from <= now() AS silence_counts, r.deadline <= now() + interval '600 s' AS deadline_is_near,
	   (SELECT seen_at <= clock_timestamp() FROM federated.worker_runs) AS worker_was_seen
FROM federated.sessions s JOIN federated.rounds r ON r.session_id = s.id WHERE s.id = :'sid';
SELECT (detail ->> 'seconds')::numeric BETWEEN 3500 AND 3600 AS an_hour FROM federated.events WHERE session_id = :'sid' AND kind = 'clock_set_back';

-- Once the timeout has passed, the silent Island is dropped. Uncorrected times would still be in the future.
UPDATE federated.heartbeats SET last_seen = last_seen - interval '301 s';
UPDATE federated.sessions SET silence_from = silence_from - interval '301 s' WHERE id = :'sid';
SELECT test.submit('a', :'sid', 1, '{1,1}'), test.submit('b', :'sid', 1, '{1,1}');
SELECT federated.advance(:'sid'), test.tasks(:'sid');

-- The next sign of life corrects a heartbeat, too
UPDATE federated.heartbeats SET last_seen = now() + interval '1 hour';
SELECT test.run_as('regress_a', 'SELECT federated_heartbeat()') IS NOT NULL AS heard;
SELECT i.host_id, h.last_seen > clock_timestamp() AS in_the_future
FROM federated.heartbeats h JOIN federated.islands i ON i.id = h.island_id ORDER BY i.host_id;
UPDATE federated.heartbeats SET last_seen = now();
SELECT test.run_as('regress_admin', format('SELECT federated_cancel_session(%L)', :'sid'));

-- Times count from the call, however long its transaction has been open
SELECT test.start('old transaction', :workload, 1, '{"min_participants": 3, "round_timeout": 600}') AS sid \gset
SELECT test.wake('abc');
CALL test.drive(:'sid');
SELECT test.run_as('regress_creator', format('SELECT federated_pause_session(%L)', :'sid'));
BEGIN;
SELECT pg_sleep(0.5) IS NOT NULL AS looked_around;
SELECT test.run_as('regress_creator', format('SELECT federated_resume_session(%L)', :'sid'));
SELECT deadline >= now() + interval '600.5 seconds' AS full_timeout FROM federated.rounds WHERE session_id = :'sid';
COMMIT;
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- A downtime is as long as it was, also over a change of the clocks
SET TimeZone = 'Europe/Berlin';
SELECT deadline + federated.time_between(away, back) - deadline AS moved, deadline + (back - away) - deadline AS by_the_calendar
FROM (VALUES ('2026-03-28 12:00+00'::timestamptz, '2026-03-30 00:00+00'::timestamptz, '2026-03-28 13:00+00'::timestamptz)) t (away, back, deadline);
RESET TimeZone;
