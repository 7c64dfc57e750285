-- An Island with processes of several versions: each is judged by itself, for the workloads that it serves.
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
SET federated.island_timeout = '1h';
-- Calls as a version of fed. The heartbeat is aged first, so that it always names the last caller.
CREATE FUNCTION test.fed(version text, island text, call text, member text DEFAULT '') RETURNS text
LANGUAGE sql
AS $$
	UPDATE federated.heartbeats SET last_seen = now() - interval '2 seconds';
	SELECT set_config('application_name', 'fed/' || version, true), set_config('federated_group.member', member, true);
	SELECT test.run_as('regress_' || island, 'SELECT federated_' || call);
$$;
CREATE FUNCTION test.poll(version text, workload text, island text DEFAULT 'a', member text DEFAULT '') RETURNS text
LANGUAGE sql
RETURN coalesce(test.fed(version, island, format('next_task(NULL, %L) ->> ''session''', workload), member), 'none');
CREATE FUNCTION test.begin(name text, workload bigint, config jsonb DEFAULT '{}') RETURNS uuid
LANGUAGE plpgsql
AS $$
DECLARE
	sid CONSTANT uuid := test.start(name, workload, 1, '{"min_participants": 1}' || config);
BEGIN
	PERFORM test.until_null(sid);
	RETURN sid;
END
$$;
CREATE FUNCTION test.is_ready(workload bigint, island text DEFAULT 'island-a') RETURNS boolean
LANGUAGE sql
RETURN (SELECT r.eligible FROM federated_island_readiness(workload) r WHERE r.host_id = island);
CREATE FUNCTION test.age(span interval) RETURNS void
LANGUAGE sql
AS $$ UPDATE federated.island_processes SET last_seen = last_seen - span $$;
SELECT test.workload('old', 1) AS old, test.workload('new', 1) AS new \gset
SELECT federated_set_training(id, '{"recipe": "own:Recipe", "requires_fed": "0.12.0"}') FROM federated.workloads;
SELECT test.accept(:old, 'a'), test.accept(:new, 'a');

-- It does not matter which process called last
SELECT test.poll('0.11.0', 'old'), test.poll('0.12.0', 'new'), test.is_ready(:old), test.is_ready(:new);
SELECT test.poll('0.11.0', 'old'), test.is_ready(:old), test.is_ready(:new);

-- Over HTTP, the label is the User-Agent
BEGIN;
SET LOCAL request.headers = '{"user-agent": "fed/0.12.0"}';
SELECT test.poll('0.1.0', 'old'), test.is_ready(:old);
ROLLBACK;
SELECT federated_set_training(:old, NULL);

-- An old process that polls for everything leaves the task to the new one, and still gets its own
SELECT test.begin('newer', :new) AS newer \gset
SELECT test.poll('0.11.0', NULL), test.tasks(:'newer');
SELECT test.begin('older', :old) AS older \gset
SELECT test.poll('0.11.0', NULL), test.poll('0.12.0', 'new');
-- It does not take over a task that was fetched
SELECT test.age('2h'), test.poll('0.11.0', 'new'), test.tasks(:'newer');
SELECT federated_cancel_session(:'newer'), federated_cancel_session(:'older');

-- Without a new process the task is declined, and the creator reads why
SELECT test.poll('0.12.0', 'new');
SELECT test.begin('newer', :new) AS newer \gset
SELECT test.age('2h'), test.poll('0.11.0', 'new');
SELECT test.tasks(:'newer');
SELECT federated_cancel_session(:'newer');

-- Secure aggregation
SELECT test.accept(:new, 'bc'), test.poll('0.12.0', 'new', island) FROM unnest('{a,b,c}'::text[]) island;
SELECT test.begin('masked', :new,
	'{"min_participants": 3, "secure_aggregation": true}') AS masked \gset
SELECT test.poll('0.11.0', 'new'), test.poll('0.12.0', 'new');
SELECT federated_cancel_session(:'masked');

-- A group's processes are known by the workloads that they accept for a member, and kept by their heartbeats
SELECT federated_remove_island('island-d');
DELETE FROM federated.consents;
SELECT federated_set_training(:old, training) FROM federated.workloads WHERE id = :new;
SELECT federated_register_group('acme', 5, 'regress_d'), test.fed('0.12.0', 'd', 'add_member(''acme.1'')');
SELECT test.fed('0.12.0', 'd', format('accept_workload(%s)', :new), 'acme.1'),
	   test.fed('0.11.0', 'd', format('accept_workload(%s)', :old), 'acme.1');
SELECT test.age('2h'), test.fed('0.12.0', 'd', 'heartbeat_members(''{acme.1}'')'),
	   test.fed('0.11.0', 'd', 'heartbeat_members(''{acme.1}'')');
SELECT test.is_ready(:old, 'acme.1'), test.is_ready(:new, 'acme.1');
SELECT test.begin('tenants', :new) AS tenants \gset
SELECT version, test.fed(version, 'd', 'member_tasks() #>> ''{0,host_id}''')
FROM unnest('{0.11.0,0.12.0}'::text[]) version;
SELECT test.poll('0.11.0', NULL, 'd', 'acme.1'), test.tasks(:'tenants');
-- After a downgrade the member is listed, so that its poll declines the task
SELECT test.fed('0.11.0', 'd', format('accept_workload(%s)', :new), 'acme.1');
SELECT test.fed('0.11.0', 'd', 'member_tasks() #>> ''{0,host_id}'''), test.poll('0.11.0', 'new', 'd', 'acme.1');
SELECT test.tasks(:'tenants');

-- A repeated poll writes nothing, and an Island cannot fill the table
SELECT test.poll('0.12.0', 'new', 'b');
SELECT max(last_seen) AS noted FROM federated.island_processes \gset
SELECT test.poll('0.12.0', 'new', 'b'), test.poll('0.12.0', 'unknown', 'b');
SELECT max(last_seen) = :'noted' FROM federated.island_processes;
SELECT count(test.poll('0.6.' || n, 'old', 'b')) FROM generate_series(1, 20) n;
SELECT count(*) FROM federated.island_processes WHERE client ~ '0[.]6[.][1-9]';
