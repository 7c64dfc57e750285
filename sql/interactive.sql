-- Help for people who type SQL: names instead of ids, hints, notices, narrow views and column comments.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
SELECT test.try('regress_viewer', 'SELECT federated_find_workload(''heart'')');
SELECT test.workload('heart', 1, 2) AS workload \gset
SELECT role, test.try(role, 'SELECT federated_find_workload(''heart'')') = :'workload' AS found
FROM unnest('{regress_creator,regress_other,regress_viewer,regress_a,regress_nobody}'::name[]) role;

-- An unknown workload lists the existing ones. An id is not a name.
SELECT test.try('regress_creator', format('SELECT federated_find_workload(%L)', name)) FROM unnest(ARRAY['haert', :'workload', NULL]) name;
SELECT test.try('regress_creator', 'SELECT federated_start_session(''s'', 42, 1)');
BEGIN;
SELECT count(federated_create_workload('w' || i)) FROM generate_series(1, 11) i;
SELECT test.try('regress_creator', 'SELECT federated_find_version(42)');
-- Without the privilege to read them, no names are listed
GRANT EXECUTE ON FUNCTION federated_find_workload(text) TO regress_nobody;
SELECT test.try('regress_nobody', 'SELECT federated_find_workload(''haert'')');
ROLLBACK;

-- An unknown recipe is refused, unless the workload has it from an earlier release
SELECT recipe, test.try('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, jsonb_build_object('recipe', recipe)))
FROM unnest('{tabel,Chat,chat,table,text,ward.notes:Notes}'::text[]) recipe;
UPDATE federated.workloads SET training = '{"recipe": "own"}';
SELECT test.outcome('regress_creator', format('SELECT federated_set_training(%s, ''{"recipe": "own", "options": {}}'')', :workload));
UPDATE federated.workloads SET training = NULL;

-- A notice if too few Islands can join: two can, but the second session lists only one of them, and the third needs three
SELECT test.wake('abc'), test.accept(:workload, 'ab');
BEGIN;
CREATE OR REPLACE FUNCTION federated.worker_enabled() RETURNS boolean LANGUAGE sql RETURN true;
SET LOCAL client_min_messages = notice;
SELECT test.start('enough', :workload, 1, '{"min_participants": 2}') IS NOT NULL AS started;
SELECT test.start('listed', :workload, 1, '{"min_participants": 2, "islands": ["island-a", "island-c"]}') IS NOT NULL AS started;
SELECT test.start('too few', :workload, 1, '{"min_participants": 3}') IS NOT NULL AS started;
SELECT test.start('one site', :workload, 1, '{"islands": ["island-a", "island-c"]}') IS NOT NULL AS started;
ROLLBACK;

-- Progress and metrics. An evaluation is listed under the round that made the model.
\set progress 'SELECT session, status, round, updates, loss, accuracy FROM federated.progress'
SELECT test.start('Heart study', :workload, 2, '{"min_participants": 2}') AS sid \gset
:progress;
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 1, '{1,1}', '{"evaluation": {"loss": 0.9, "accuracy": 0.5}, "training": {"loss": 0.8}}');
:progress;
SELECT test.submit('b', :'sid', 2, '{1,1}', '{"evaluation": {"loss": 0.7, "accuracy": 0.5}, "training": {"loss": 0.5}}');
CALL test.drive(:'sid');
SELECT test.submit(x, :'sid', 1, '{1,1}', '{"evaluation": {"loss": 0.4, "accuracy": 0.75}, "training": {"loss": 0.3}}') FROM unnest('{a,b}'::text[]) x;
CALL test.drive(:'sid');
SELECT test.evaluate(x, :'sid', 1, '{"evaluation": {"loss": 0.2, "accuracy": 0.875}}') FROM unnest('{a,b}'::text[]) x;
CALL test.drive(:'sid');
SET SESSION AUTHORIZATION regress_creator;
:progress;
SELECT id = left(:'sid', 8) AS id, session, round, updates, train_loss, loss, accuracy FROM federated.round_metrics;
SET SESSION AUTHORIZATION regress_other;
SELECT (SELECT count(*) FROM federated.progress) AS progress, (SELECT count(*) FROM federated.round_metrics) AS round_metrics;
RESET SESSION AUTHORIZATION;

-- An error names a version by its number, which here differs from its id
SELECT test.workload('lung', 1) AS other \gset
SELECT federated_import_model(:other, test.model(2)), federated_delete_version(:other, 1);
SELECT test.try('regress_creator', format('SELECT federated_export_model(%s, 1)', :other));
SELECT test.try('regress_other', format('SELECT federated_export_model(%s, 2)', :other));

-- Every column of a view that users may read has a comment
SELECT v.relname, a.attname FROM pg_class v JOIN pg_attribute a ON a.attrelid = v.oid
WHERE v.relnamespace = 'federated'::regnamespace AND v.relkind = 'v' AND v.relacl IS NOT NULL AND col_description(v.oid, a.attnum) IS NULL;
SELECT v.relname, col_description(v.oid, a.attnum) FROM pg_class v JOIN pg_attribute a ON a.attrelid = v.oid AND a.attname = 'round'
WHERE v.oid IN ('federated.progress'::regclass, 'federated.contributions'::regclass) ORDER BY 1;
