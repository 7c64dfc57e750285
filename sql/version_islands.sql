-- Whose updates a version contains, who may know that, and the notices about absent and departed Islands.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
SET federated.island_timeout = '1h';
SELECT test.workload('weekly', 0) AS w \gset
SELECT test.accept(:w, 'abc');
CREATE FUNCTION test.play(session uuid, islands text) RETURNS uuid
LANGUAGE plpgsql
AS $$
BEGIN
	PERFORM test.until_null(session);
	PERFORM test.submit(x, session, 1, '{1}') FROM regexp_split_to_table(islands, '') x;
	PERFORM test.until_null(session);
	PERFORM test.evaluate(x, session, 1) FROM regexp_split_to_table(islands, '') x;
	PERFORM test.until_null(session);
	RETURN session;
END
$$;
CREATE FUNCTION test.sources(version integer, role name = 'regress_creator', workload text = 'weekly') RETURNS text
LANGUAGE sql
AS $$
	SELECT test.try(role, format($q$
		SELECT string_agg(concat_ws(' ', host_id, status, departed, gap, since_version), ', ' ORDER BY host_id, gap)
		FROM federated.version_islands WHERE workload = %L AND version = %s$q$, workload, version))
$$;
CREATE FUNCTION test.notices(session uuid, role name = 'regress_creator') RETURNS SETOF text
LANGUAGE sql
AS $$
	SELECT concat_ws(': ', n ->> 'code', n ->> 'text')
	FROM jsonb_path_query(test.run_as(role, format('SELECT federated_session(%L)', session))::jsonb,
						  '$.notice_details[*] ? (@.code like_regex "^(absent|departed|unfinished)_")') n
$$;

-- c misses the first round, so it is in version 3 but not in version 2
SELECT test.start('first', :w, 2, '{"min_updates": 2, "grace": 0}') AS first \gset
SELECT test.until_null(:'first') <> '', test.submit('a', :'first', 1, '{1}'), test.submit('b', :'first', 1, '{1}');
SELECT test.status(test.play(:'first', 'abc'));
SELECT v, test.sources(v) FROM generate_series(1, 3) v;
SELECT federated.departures(:w), (SELECT count(*) FROM test.notices(:'first'));

-- While c is offline, the plan, the session and its result name it, but not to other Islands
SELECT test.silence('c', NULL);
SELECT federated_plan_session(:w, 1) -> 'notice_details';
SELECT test.start('second', :w, 1) AS second \gset
SELECT test.notices(:'second');
SELECT test.until_null(:'second') <> '', test.wake('c');
SELECT test.notices(:'second');
SELECT count(*) FROM test.notices(:'second', 'regress_a');

-- A start names an unfinished session. Of another user's, only the workload's owner learns
SELECT federated_share_workload(:w, 'regress_other') IS NOT NULL AS shared;
SELECT test.run_as('regress_other', format('SELECT federated_start_session(''foreign'', %s, 1)', :w)) AS foreign \gset
SELECT test.start('third', :w, 1) AS third \gset
SELECT test.notices(:'third');
SELECT count(*) FROM test.notices(:'foreign', 'regress_other');
SELECT test.notices(test.play(:'second', 'ab'));
SELECT test.notices(:'third');
SELECT federated_cancel_session(:'third'), federated_cancel_session(:'foreign');

-- c leaves. Version 4 has inherited its updates, and only readers of the sessions learn that
SELECT test.run_as('regress_c', format('SELECT federated_refuse_workload(%s)', :w));
SELECT r, test.sources(4, 'regress_' || r) FROM unnest('{creator,viewer,auditor,other,a}'::text[]) r;
SELECT r, substring(test.run_as('regress_' || r, format('SELECT federated_model_card(%s)', v)), 'from it: 0.(.*?)##')
FROM federated_find_version(:w, 4) v, unnest('{creator,other,a}'::text[]) r;
SELECT test.run_as('regress_other',
	format('SELECT count(*) FROM federated.read_version_islands(%s)', federated_find_version(:w, 2)));
SELECT test.run_as('regress_' || r, format('SELECT federated.departures(%s)', :w))
FROM unnest('{creator,other}'::text[]) r;
SELECT test.notices(:'second');
SELECT federated_plan_session(:w, 1) -> 'notices';

-- A decision that keeps such a version names c, and so does a rollback to one
SELECT test.notices(test.play(test.start('again', :w, 1, '{"base_version": "1", "make_current": "never"}'), 'ab'));
SELECT federated_rollback(:w, 5);
SELECT federated_rollback(:w, 3);

-- An exported version keeps its history, another import is unknown, and neither is offered. Nor are deleted weights
SELECT count(federated_import_model(:w, test.model(x))) FROM unnest('{3,99}'::real[]) x;
SELECT test.sources(6), test.sources(7), federated.departures(:w);
SELECT federated_delete_version(:w, 5);
SELECT federated.departures(:w) -> 'newest_without', test.sources(5);

-- Members depart alone or with their group
SELECT federated_register_group('app', 5000) IS NOT NULL;
UPDATE federated.islands SET registered_at = '2020-01-01' WHERE host_id = 'app';
UPDATE federated.islands SET group_name = 'app' WHERE host_id IN ('island-a', 'island-b');
BEGIN;
UPDATE federated.islands SET retired_at = now() WHERE host_id = 'island-b';
SELECT test.sources(2);
SELECT federated_suspend_island('app', 'gone');
SELECT test.sources(2);
ROLLBACK;

-- A fleet is named as its group, and a start does not read it
BEGIN;
WITH a AS (INSERT INTO federated.accounts (kind, holder)
		   SELECT 'island', 'app.' || generate_series(1, 300) RETURNING *),
i AS (INSERT INTO federated.islands (host_id, account_id, group_name, registered_at)
	  SELECT holder, id, 'app', '2020-01-01' FROM a RETURNING id)
INSERT INTO federated.updates (round_id, island_id, state, digest)
SELECT r.id, i.id, 'accepted', sha256('') FROM i, federated.rounds r WHERE r.session_id = :'second' AND kind = 'train';
SELECT test.notices(:'second');
SAVEPOINT grouped;
UPDATE federated.model_versions SET provenance = provenance || '{"participants": 100000}' WHERE version = 4;
SELECT federated_plan_session(:w, 1, '{"base_version": "4"}') -> 'notices';
UPDATE federated.model_versions SET provenance = provenance || '{"updates": 1000000}' WHERE version = 4;
SELECT federated_statement(federated_find_version(:w, 4)) #> '{sources,gaps}', federated.departures(:w) -> 'unknown';
SELECT count(*) FROM federated.version_islands WHERE version = 4 AND departed;
ROLLBACK TO grouped;
UPDATE federated.islands SET group_name = NULL;
SELECT test.notices(:'second'), json_array_length(federated.departures(:w) -> 'sites');
ROLLBACK;

-- Deleted sessions keep their sites but not a group's members, also through the trash
SELECT test.sources(4);
SELECT count(federated_delete_session(id)) FROM federated.sessions;
SELECT test.sources(4);
CREATE TABLE test.before AS TABLE federated.version_islands;
SET federated.trash_retention = '1d';
SELECT federated_delete_workload(:w, true) IS NOT NULL;
SELECT federated_undelete('weekly') IS NOT NULL;
(TABLE test.before EXCEPT TABLE federated.version_islands)
UNION (TABLE federated.version_islands EXCEPT TABLE test.before);
SELECT test.sources(4, 'regress_other');

-- A new Island with the name of a removed one does not stand in for it
SELECT federated_remove_island('island-c');
SELECT federated_register_island('island-c', '{}', 'regress_c') > 0, test.accept(:w, 'c');
SELECT test.sources(4);

-- Such a group has left once all its members have. Releases before 0.6.0 kept nothing of a deleted session
SELECT test.run_as('regress_' || x, format('SELECT federated_refuse_workload(%s)', :w)) FROM unnest('{a,b}'::text[]) x;
SELECT test.sources(4);
TRUNCATE federated.kept_trainers;
SELECT test.sources(4), federated.departures(:w);

-- Only administrators learn who was in a secret sample
SET client_min_messages = error;
SELECT test.play(test.private(1, '{}', 0), 'abc') AS private \gset
SELECT workload AS name FROM federated.session_list WHERE id = :'private' \gset
SELECT test.sources(2, 'regress_creator', :'name');
UPDATE federated.sessions SET config = config || '{"dp_sampling": "poisson"}' WHERE id = :'private';
SELECT r, test.sources(2, 'regress_' || r, :'name') FROM unnest('{creator,viewer,admin}'::text[]) r;

-- A region does not know the other Islands of its parent, and a regression inherits nothing
UPDATE federated.sessions SET upper_session = gen_random_uuid() WHERE id = :'private';
UPDATE federated.workloads SET training = '{"recipe": "regression"}' WHERE name = :'name';
SELECT test.sources(2, 'regress_admin', :'name');
