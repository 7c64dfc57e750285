-- Secure aggregation: Islands report the keys that they have verified, and the creator learns who is not ready.
SELECT test.workload('readiness', 0) AS workload \gset
SELECT test.accept(:workload, 'abcd', 40);
SELECT count(test.run_as('regress_admin', format('SELECT federated_enroll_identity(%L, sha256(%L))', 'island-' || x, x))) FROM unnest('{a,b,c,d}'::text[]) x;
CREATE FUNCTION test.trust(island text, others text) RETURNS text
LANGUAGE sql
AS $$
	SELECT test.outcome('regress_' || $1, format('SELECT federated_report_trust(%L)', coalesce(string_agg(sha256(x::bytea), ''), '')))
	FROM unnest(string_to_array($2, NULL)) x
$$;
CREATE FUNCTION test.unverified(workload bigint, config jsonb) RETURNS text
LANGUAGE sql
AS $$ SELECT test.run_as('regress_creator', format('SELECT federated_plan_session(%s, 1, %L) -> ''unverified''', $1, $2)) $$;
\set secure '{"secure_aggregation": true, "min_participants": 4, "secagg_sample_cap": 50}'
SET client_min_messages = error;

-- Clients before 0.4.0 report nothing, and are not named
SELECT test.unverified(:workload, :'secure');
SELECT test.trust('a', 'bcd'), test.trust('b', 'ac'), test.trust('c', '');
SELECT test.unverified(:workload, :'secure');
SELECT i.host_id, w -> 'keys_verified' AS keys_verified FROM federated.island_states() i, json_array_elements(i.workloads) w WHERE w ->> 'name' = 'readiness';
SELECT federated_plan_session(:workload, 1, :'secure') -> 'notices';

-- Only the keys of the session's Islands count, and only in mode active
SELECT test.unverified(:workload, '{"secure_aggregation": true, "islands": ["island-a", "island-b", "island-c"]}') AS without_d,
	   test.unverified(:workload, '{"secure_aggregation": true, "secagg_mode": "semi_honest"}') AS semi_honest, test.unverified(:workload, '{}') AS plain;
SELECT test.try('regress_a', $$SELECT federated_report_trust('\x00')$$);
SELECT test.outcome('regress_a', 'SELECT federated_report_trust(decode(repeat(''00'', 32 * 16385), ''hex''))');

-- The start warns. The notice is not for Islands, and goes when the keys are verified
SET client_min_messages = warning;
\set SHOW_CONTEXT never
SELECT test.start('unverified', :workload, 1, :'secure'::jsonb || '{"secagg_max_attempts": 1}') AS sid \gset
CALL test.drive(:'sid');
SELECT role, test.run_as(role, format('SELECT federated_session(%L) -> ''notices''', :'sid')) FROM unnest('{regress_creator,regress_a}'::name[]) role;
SELECT test.trust('b', 'acd'), test.trust('c', 'abd');
SELECT federated_session(:'sid') -> 'notices';
CALL test.drive(:'sid');

-- A session that fails for declined tasks gives their reasons to its creator. An Island reads only its own
SELECT count(test.run_as('regress_' || x, format('SELECT federated_decline_task(%s, %L)', test.round(:'sid'), 'reason of ' || x))) FROM unnest('{b,c}'::text[]) x;
SELECT test.trust('b', 'a'), test.trust('c', 'a');
SELECT federated.stalled_notice(s) ->> 'text' AS unverified FROM federated.sessions s WHERE s.id = :'sid';
SELECT test.trust('c', 'abd');
SELECT federated.stalled_notice(s) ->> 'text' AS another_cause FROM federated.sessions s WHERE s.id = :'sid';
SELECT federated.try_again(s, r, federated.live_attempt(r.id), 'too few shares') FROM federated.sessions s, federated.open_round_of(s.id) r WHERE s.id = :'sid';
SELECT role, test.run_as(role, format('SELECT federated_session(%L) ->> ''reason''', :'sid')) FROM unnest('{regress_creator,regress_a,regress_b}'::name[]) role;

DELETE FROM federated.island_identities;
DROP FUNCTION test.trust(text, text), test.unverified(bigint, jsonb);
