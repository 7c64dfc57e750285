-- Stored counts and verdicts that guard a limit follow every event that changes them.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on

-- group_sizes bounds the members that count against a group's cap, here 2
SELECT federated_remove_island('island-d'), federated_register_group('acme', 2, 'regress_d');
CREATE FUNCTION test.add(n integer) RETURNS text
LANGUAGE sql
RETURN test.outcome('regress_d', format('SELECT federated_add_member(''acme.%s'')', n));
CREATE FUNCTION test.retire(n integer) RETURNS text
LANGUAGE sql
RETURN test.outcome('regress_d', format('SELECT federated_retire_member(''acme.%s'')', n));
SELECT 'each member counts', test.add(1), test.add(2), test.add(3);
BEGIN;
SELECT 'a retired one frees its place', test.retire(1), test.add(3);
SELECT 'and needs one to return', test.add(1);
ROLLBACK;
BEGIN;
SELECT 'a removed one frees its place', federated_remove_island('acme.1'), test.add(3), test.add(4);
ROLLBACK;
BEGIN;
SELECT 'the cap rises', federated_register_group('acme', 4), test.add(3);
SELECT 'and falls', federated_register_group('acme', 3), test.add(4);
ROLLBACK;
BEGIN;
DELETE FROM federated.group_sizes;
SELECT 'a restored database counts again', test.add(3);
ROLLBACK;
BEGIN;
SELECT 'one place is left', test.retire(1), test.retire(2), test.add(3);
SELECT 'until a retired member is suspended', federated_suspend_island('acme.1', 'test'), test.add(4);
SELECT 'but not after it is reinstated', federated_reinstate_island('acme.1'), test.add(4);
ROLLBACK;
BEGIN;
SELECT test.start('held', test.workload('held', 0), 1) AS sid \gset
INSERT INTO federated.participants (session_id, island_id)
SELECT :'sid', id FROM federated.islands WHERE host_id = 'acme.1';
SELECT 'a retired member counts during its session', test.retire(1), test.add(3);
SELECT 'but not afterwards', federated_cancel_session(:'sid'), test.add(3);
ROLLBACK;

-- consents.judged keeps the verdict on a workload's requirements until the capabilities change
SELECT federated_create_workload('gpu', requirements => '{"tags": ["gpu"]}') AS workload \gset
SELECT id FROM federated.islands WHERE host_id = 'acme.1' \gset
CREATE FUNCTION test.member(call text) RETURNS void
LANGUAGE sql
AS $$
	SELECT set_config('federated_group.member', 'acme.1', true);
	SELECT test.run_as('regress_d', 'SELECT federated_' || call);
	SELECT set_config('federated_group.member', '', true);
$$;
CREATE VIEW test.verdict AS
SELECT federated.judged_islands(:workload, ARRAY[:id], true) <> '{}' AS is_invitable, e.code
FROM federated.eligibility(:workload, ARRAY[:id]) e;
SET federated.island_timeout = '1h';
SELECT test.member('heartbeat(''{"tags": ["gpu"]}'')'), test.member(format('accept_workload(%s)', :workload));
SELECT federated.judge_islands(:workload, ARRAY[:id]);
TABLE test.verdict;
SELECT test.member('heartbeat(''{}'')');
TABLE test.verdict;
SELECT federated.judge_islands(:workload, ARRAY[:id]);
TABLE test.verdict;
-- Enrolling anew is such a change
SELECT federated_set_training(:workload, '{"recipe": "table", "recipe_revision": 3}');
SELECT federated_invite_site(:workload, 'clinic') IS NOT NULL;
SELECT revision FROM federated.islands WHERE host_id = 'clinic' \gset
SELECT set_config('request.jwt.claims', json_build_object('jti', jti, 'sub', 'clinic')::text, false) <> ''
FROM federated.invitations;
SET SESSION AUTHORIZATION federated_authenticator;
SET ROLE federated_invited;
SELECT federated.enroll('{"tags": ["gpu"]}') ->> 'host_id';
RESET SESSION AUTHORIZATION;
RESET request.jwt.claims;
SELECT revision > :revision FROM federated.islands WHERE host_id = 'clinic';
