-- An Island with one process for each workload is present in each of them by itself.
\pset format unaligned
\pset tuples_only on
SET federated.island_timeout = '30min';
SELECT test.workload('w', 0) AS w, test.workload('other', 0) AS other \gset
SELECT test.accept(:w, 'abc'), test.accept(:other, 'a');
CREATE FUNCTION test.fed(island text, call text, version text DEFAULT '0.11.0', member text DEFAULT '') RETURNS void
LANGUAGE sql AS $$
	SELECT set_config('application_name', 'fed/' || version, true), set_config('federated_group.member', member, true);
	SELECT test.run_as('regress_' || island, 'SELECT federated_' || call);
$$;
-- Two hours pass, in which only the process for workload w makes no call.
CREATE FUNCTION test.kill() RETURNS void LANGUAGE sql AS $$
	UPDATE federated.sessions SET silence_from = now() - interval '2 hours';
	UPDATE federated.island_processes SET last_seen = now() - interval '2 hours' WHERE workload = 'w';
$$;
CREATE FUNCTION test.other_polls() RETURNS void LANGUAGE sql AS $$
	UPDATE federated.heartbeats SET last_seen = last_seen - interval '2 seconds'
	WHERE island_id = (SELECT id FROM federated.islands WHERE host_id = 'island-a');
	SELECT test.fed('a', 'next_task(NULL, ''other'')');
$$;
CREATE FUNCTION test.begin(config jsonb DEFAULT '{"min_participants": 3}') RETURNS uuid LANGUAGE plpgsql AS $$
DECLARE
	session CONSTANT uuid := test.start('presence', (SELECT id FROM federated.workloads WHERE name = 'w'), 2,
										'{"heartbeat_timeout": 3600}' || config);
BEGIN
	PERFORM test.until_null(session);
	RETURN session;
END
$$;
CREATE FUNCTION test.state(session uuid) RETURNS text LANGUAGE plpgsql AS $$
BEGIN
	PERFORM test.other_polls(), test.until_null(session);
	RETURN split_part(test.tasks(session), ', ', 1);
END
$$;
CREATE VIEW test.readiness AS
SELECT w.name, r.reason FROM federated.workloads w, federated_island_readiness(w.id) r
WHERE r.host_id = 'island-a' ORDER BY w.name;

-- A process that has never named its workload in a heartbeat is kept by any other.
SELECT test.fed('a', 'next_task(NULL, ''w'')');
SELECT test.begin() AS sid \gset
SELECT test.kill(), test.state(:'sid');

-- Otherwise it loses its task, and the other process does not take that back. Its own poll or upload does.
SELECT test.fed('a', 'heartbeat(NULL, ''w'')'), test.fed('a', 'heartbeat(NULL, ''other'')');
SELECT test.kill(), test.state(:'sid'), test.state(:'sid');
TABLE test.readiness;
SELECT detail FROM federated.health() WHERE "check" = 'islands';
SELECT (federated_session(:'sid') #>> '{participants,0,last_seen}')::timestamptz < now() - interval '1 hour';
SELECT test.fed('a', 'next_task(NULL, ''w'')'), test.state(:'sid');
SELECT test.kill(), test.state(:'sid');
SELECT test.fed('a', format('begin_update(%s, sha256(''''))', test.round(:'sid'))), test.state(:'sid');

-- Later rounds and new sessions do not wait for it.
SELECT test.kill(), test.submit('b', :'sid', 1, '{1}'), test.submit('c', :'sid', 1, '{1}');
SELECT test.until_null(:'sid'), test.tasks(:'sid');
SELECT federated_plan_session(:w, 1) -> 'ready';
SELECT test.fed('a', 'heartbeat(NULL, ''w'')'), test.state(:'sid');

-- A stop concerns one workload. The process gets its declined task back only when it has returned.
SELECT test.fed('a', format('decline_task(%s, ''interrupted'')', test.round(:'sid')));
SELECT test.fed('a', 'away(NULL, ''w'')');
TABLE test.readiness;
SELECT test.state(:'sid');
SELECT test.fed('a', 'heartbeat(NULL, ''w'')'), test.state(:'sid');
SELECT test.fed('a', 'away(NULL, ''w'')'), test.state(:'sid');
SELECT test.fed('a', 'away(NULL, ''other'')');
SELECT gone FROM federated.heartbeats ORDER BY island_id LIMIT 1;

-- A client that takes over is not judged by the silence of its predecessor.
SELECT test.fed('a', 'next_task(NULL, ''w'')', '0.10.0'), test.state(:'sid');
SELECT test.kill(), test.state(:'sid');
SELECT federated_cancel_session(:'sid');

-- The same holds for the members of a group.
SELECT federated_remove_island('island-d'), federated_register_group('acme', 5, 'regress_d');
SELECT test.fed('d', 'add_member(''acme.1'')');
SELECT test.fed('d', format('accept_workload(%s)', id), member => 'acme.1') FROM federated.workloads;
SELECT test.fed('d', 'heartbeat_members(''{acme.1}'', ''w'')');
SELECT test.begin() AS sid \gset
SELECT test.kill(), test.fed('d', 'heartbeat_members(''{acme.1}'', ''other'')'), test.state(:'sid');
SELECT test.fed('d', 'heartbeat_members(''{acme.1}'', ''w'')'), test.state(:'sid');
SELECT test.kill(), test.fed('d', 'heartbeat_members(''{acme.1}'')', '0.10.0'), test.state(:'sid');
