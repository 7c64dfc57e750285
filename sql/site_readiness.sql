-- A session leaves out the sites that would decline it, and is refused if the rest cannot work.
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
SELECT test.workload('site-readiness', 0) AS workload \gset
SELECT test.accept(:workload, 'abcd', 40);
CREATE FUNCTION test.state_code(island text, code text) RETURNS text
LANGUAGE sql
AS $$
	SELECT test.outcome('regress_' || $1, format('SELECT federated_heartbeat(%L)', jsonb_strip_nulls(jsonb_build_object(
		'data', jsonb_build_object('site-readiness', jsonb_build_object('declines', $2))))))
$$;
CREATE FUNCTION test.verify(islands text, others text) RETURNS bigint
LANGUAGE sql
AS $$
	SELECT count(test.run_as('regress_' || i, format('SELECT federated_report_trust(%L)', (
		SELECT coalesce(string_agg(sha256(x::bytea), ''), '') FROM unnest(string_to_array($2, NULL)) x))))
	FROM unnest(string_to_array($1, NULL)) i
$$;
CREATE FUNCTION test.cohort(workload bigint, config jsonb DEFAULT '{}') RETURNS SETOF text
LANGUAGE sql
AS $$
	WITH planned (plan) AS MATERIALIZED (
		SELECT test.run_as('regress_creator', format('SELECT federated_plan_session(%s, 1, %L)', $1, $2))::jsonb)
	SELECT concat('ready: ', plan -> 'ready', CASE WHEN plan ->> 'refusal' IS NOT NULL THEN ', refused' END) FROM planned
	UNION ALL
	SELECT n ->> 'text' FROM planned, jsonb_array_elements(plan -> 'notice_details') n
	WHERE n ->> 'code' IN ('not_ready', 'sites_awaited')
$$;

-- An unknown code counts for all sessions, and some codes only for certain ones
SELECT test.state_code('b', 'record_privacy'), test.state_code('c', 'file'), test.state_code('d', 'newer');
SELECT test.cohort(:workload);
SELECT host_id, state FROM federated.workload_sites(:workload) ORDER BY 1;
SELECT count(*) FROM federated.stated_declines(:workload, '{"dp_record": {}}');

-- The start is refused, unless the creator has chosen to wait, or the session would wait anyway
SELECT test.state_code('b', 'data');
SELECT test.refusal('regress_creator', format('SELECT federated_start_session(''refused'', %s, 1)', :workload));
SELECT c AS config, (SELECT test.cohort(:workload, c) LIMIT 1)
FROM unnest('{"{\"min_participants\": 2}", "{\"recruit_timeout\": 60}"}'::jsonb[]) c;
SELECT test.run_as('regress_b', 'SELECT federated_away()');
SELECT test.cohort(:workload) LIMIT 1;
SELECT test.run_as('regress_b', 'SELECT federated_away(1)');
SELECT test.wake('b');

-- A site that stops being ready loses its invitation, and gets a new one when it is ready again
SELECT test.state_code('b', NULL);
SELECT test.start('waiting', :workload, 1, '{"min_participants": 3}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.state_code('b', 'data'), test.state_code('c', NULL);
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid');
SELECT detail FROM federated.events WHERE session_id = :'sid' AND kind = 'participant_uninvited';
SELECT test.state_code('b', NULL);
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid');
SELECT federated_cancel_session(:'sid');
SELECT test.state_code('d', NULL);

-- Keys: if nobody has verified any, nobody is ready
SELECT count(test.run_as('regress_admin', format('SELECT federated_enroll_identity(%L, sha256(%L))', 'island-' || x, x)))
FROM unnest('{a,b,c,d}'::text[]) x;
\set secure '{"secure_aggregation": true, "secagg_sample_cap": 50}'
SELECT test.verify('abcd', '');
SELECT test.cohort(:workload, :'secure');
SELECT test.cohort(:workload);

-- Only a newcomer stays out, although all the others lack its key
SELECT test.verify('bcd', 'bcd'), test.verify('a', 'bcd');
SELECT test.cohort(:workload, :'secure');
SELECT test.verify('bcd', 'abcd'), test.verify('a', '');
SELECT test.cohort(:workload, :'secure');
SELECT test.start('without a', :workload, 1, :'secure'::jsonb || '{"allow_join": true}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.status(:'sid'), test.participants(:'sid'), config ? 'islands' AS excludes FROM federated.sessions WHERE id = :'sid';
SELECT jsonb_path_query(federated_session(:'sid')::jsonb, '$.notice_details[*] ? (@.code == "not_ready").text') AS notice;
SELECT federated_cancel_session(:'sid');

-- An offline site costs no online one its place, and neither does one that stays out anyway
SELECT test.verify('bcd', 'abcd'), test.verify('a', 'bc'), test.run_as('regress_d', 'SELECT federated_away()');
SELECT test.cohort(:workload, :'secure');
SELECT test.run_as('regress_d', 'SELECT federated_away(1)');
SELECT test.wake('d');
SELECT test.verify('abcd', 'abc'), test.verify('b', 'abcd'), test.verify('d', 'abcd'), test.state_code('d', 'file');
SELECT test.cohort(:workload, :'secure');

-- A workload that requires secure aggregation shows the keys too
SELECT test.state_code('d', NULL);
UPDATE federated.workloads SET training = jsonb_build_object('config', :'secure'::jsonb) WHERE id = :workload;
SELECT i.host_id, d.reason FROM federated.workload_declines(federated.get_workload(:workload)) d JOIN federated.islands i ON i.id = d.island_id;
UPDATE federated.workloads SET training = NULL WHERE id = :workload;

-- The process of a second workload, whose trust file is empty, does not undo the report of the first
SELECT test.accept(test.workload('second of a site', 0), 'a');
SELECT test.verify('a', '');
SELECT test.cohort(:workload, :'secure') LIMIT 1;
