-- An Island whose fed is too old is told so before it trains.
\pset format unaligned
\pset footer off
CREATE FUNCTION test.runs(island text, client text) RETURNS void
LANGUAGE sql
AS $$
	UPDATE federated.heartbeats h SET last_seen = now() - interval '2 seconds' FROM federated.islands i WHERE i.id = h.island_id AND i.host_id = 'island-' || island;
	SELECT set_config('application_name', client, true), test.wake(island);
$$;
CREATE FUNCTION test.missing(session uuid) RETURNS SETOF text
LANGUAGE sql
AS $$
	SELECT concat_ws(': ', m ->> 'host_id', m ->> 'reason') FROM json_array_elements(federated_session(session) #> '{recruiting,missing}') m
	WHERE m ->> 'reason' <> 'has not accepted the workload'
$$;
CREATE FUNCTION test.readiness(workload bigint) RETURNS TABLE (host_id text, reason text)
LANGUAGE sql
AS $$ SELECT r.host_id, r.reason FROM federated_island_readiness(workload) r WHERE r.code IS DISTINCT FROM 'not_accepted' $$;
CREATE FUNCTION test.call(island text, call text) RETURNS text
LANGUAGE sql
RETURN test.try('regress_' || island, 'SELECT federated_' || call);
CREATE VIEW test.health AS SELECT ok, detail, hint FROM federated.health() WHERE "check" = 'site versions';
SET client_min_messages = error;
SET federated.island_timeout = '1h';

-- The floor holds for every workload, and requires_fed can only raise it
SELECT test.workload('plain', 1) AS plain, test.workload('early', 1) AS early, test.workload('revised', 1) AS workload \gset
SELECT federated_set_training(:early, '{"recipe": "chat"}'),
	   federated_set_training(:workload, '{"recipe": "chat", "recipe_revision": 2, "requires_fed": "0.12.0"}');
SELECT test.accept(id, 'a') FROM federated.workloads;
CREATE FUNCTION test.reasons(client text) RETURNS TABLE (workload text, reason text)
LANGUAGE sql
AS $$
	SELECT test.runs('a', client);
	SELECT w.name, r.reason FROM federated.workloads w, test.readiness(w.id) r ORDER BY w.id;
$$;
SELECT client, r.*
FROM unnest('{fed,fed/0.10.0,fed/0.11.0,"fed/0.12.0 (Python)",fed/1.0.0,stuffed/9.0.0}'::text[]) client, test.reasons(client) r;
DELETE FROM federated.consents;

-- The invitation is refused, and stays valid
SELECT federated_invite_site(:workload, 'clinic') AS code \gset
SET request.headers = '{"user-agent": "a proxy"}';
SELECT version, test.try('federated_anonymous',
	format('SELECT federated.open_invitation(%L, %L) #>> ''{training,recipe_revision}''', :'code', version))
FROM unnest('{NULL,0.11.0,0.12.0,newest}'::text[]) version;
SET request.headers = '{"user-agent": "fed/0.12.0 (Python)"}';
SELECT federated.open_invitation(:'code') #>> '{training,recipe_revision}' AS revision;
SELECT set_config('request.jwt.claims', json_build_object('jti', jti, 'sub', 'clinic')::text, false) <> '' AS presented FROM federated.invitations;
SET request.headers = '{"user-agent": "fed/0.11.0"}';
SET SESSION AUTHORIZATION federated_authenticator;
SET ROLE federated_invited;
\set VERBOSITY terse
SELECT federated.enroll(NULL);
SELECT federated_api.enroll(fed_version => '0.12.0') ->> 'host_id' AS enrolled;
RESET SESSION AUTHORIZATION;
RESET request.headers;

-- Enrolled Islands are not eligible until they are updated, and health() names them
SELECT * FROM test.health;
SELECT test.accept(:workload, 'abc');
SELECT test.runs('a', 'fed/0.12.0'), test.runs('b', 'fed/0.11.0'), test.runs('c', 'cardiology');
SELECT * FROM test.health;
SELECT test.start('revised', :workload, 1, '{"min_participants": 3}') AS sid \gset
SELECT test.until_null(:'sid'), test.status(:'sid'), test.participants(:'sid');
SELECT test.missing(:'sid');
SELECT test.runs('b', 'fed/0.12.0');

-- The argument counts, whatever the label is. Calls that have no such argument keep it
SET application_name = 'cardiology';
SELECT test.call('c', $$heartbeat(NULL, NULL, 'v12')$$);
SELECT test.call('c', $$heartbeat(NULL, NULL, '0.12.0') ->> 'host_id'$$), test.accept(:workload, 'c');
SELECT * FROM test.health;
SELECT test.until_null(:'sid'), test.status(:'sid'), test.participants(:'sid');
SELECT test.call('c', $$next_task(NULL, 'revised', '0.12.0') ->> 'session'$$) AS newer,
	   test.call('c', $$next_task(NULL, 'revised', '0.11.0') ->> 'session'$$) AS older;
SELECT federated_cancel_session(:'sid');

-- The label still identifies the process, for a stop and after a downgrade
SELECT test.call('c', $$heartbeat(NULL, 'revised', '0.12.0') ->> 'host_id'$$);
SELECT reason FROM test.readiness(:workload) WHERE host_id = 'island-c';
SELECT test.call('c', $$next_task(NULL, 'plain', '0.12.0')$$), test.call('c', $$away(NULL, 'revised')$$);
SELECT reason FROM test.readiness(:workload) WHERE host_id = 'island-c';
SELECT test.call('c', $$heartbeat(NULL, 'revised') ->> 'host_id'$$);
SELECT reason FROM test.readiness(:workload) WHERE host_id = 'island-c';

-- A group states the version for its members
SELECT federated_remove_island('island-d');
DELETE FROM federated.consents;
SELECT federated_register_group('acme', 5, 'regress_d'), test.call('d', $$add_member('acme.1')$$);
SET federated_group.member = 'acme.1';
SELECT test.accept(:workload, 'd');
RESET federated_group.member;
SELECT detail FROM test.health;
SELECT test.call('d', $$heartbeat_members('{acme.1}', 'revised', '0.12.0')$$);
SELECT test.start('tenants', :workload, 1, '{"min_participants": 1}') AS sid \gset
SELECT test.until_null(:'sid'), test.participants(:'sid');
SELECT version, test.call('d', format('member_tasks(NULL, %L) #>> ''{0,host_id}''', version))
FROM unnest('{NULL,0.12.0}'::text[]) version;
SELECT federated_cancel_session(:'sid');

-- A site below the floor does not change the task of the others
SELECT test.run_as('regress_creator', 'SELECT federated_create_workload(''batch norm'')') AS workload \gset
SELECT federated_import_model(:workload, test.safetensors(
	'{"bn.running_var":{"dtype":"F32","shape":[2],"data_offsets":[0,8]},"w":{"dtype":"F32","shape":[1],"data_offsets":[8,12]}}', test.f32(1, 1, 1))) IS NOT NULL AS imported;
SELECT test.accept(:workload, 'abc');
DELETE FROM federated.island_processes;
SELECT test.runs('a', 'fed/0.12.0'), test.runs('b', 'fed/0.11.0'), test.runs('c', 'fed/0.2.0');
SELECT test.start('masked', :workload, 1, '{"min_participants": 3, "secure_aggregation": true}') AS sid \gset
SELECT test.until_null(:'sid'), test.status(:'sid'), test.missing(:'sid');
SELECT test.runs('c', 'a program of its own');
SELECT test.until_null(:'sid'), test.status(:'sid');
SELECT federated.wide_statistics(:'sid');
