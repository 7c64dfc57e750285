-- Closed workloads, and the migration of rows from a dump or the trash. test/upgrade has the real releases.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
\set SHOW_CONTEXT never
SET client_min_messages = error;
SET federated.trash_retention = '1d';
CREATE VIEW test.health AS
SELECT "check", ok, detail, hint FROM federated.health() WHERE "check" IN ('migration', 'closed workloads');
CREATE VIEW test.balance AS SELECT credits FROM federated.balances WHERE holder = 'regress_creator';
SELECT test.workload('risk', 0) AS w \gset
SELECT test.accept(:w, 'ab'), federated_grant_credits('regress_creator', 10, 'a test') > 0;
TABLE test.health;

-- Which trainings are closed. The default revision is 1
CREATE FUNCTION test.starts(training jsonb) RETURNS text
LANGUAGE sql
AS $$
	SELECT federated_set_training('risk', training);
	SELECT test.outcome('regress_creator', 'SELECT federated_plan_session(''risk'', 1)');
$$;
SELECT recipe, string_agg(test.starts(jsonb_strip_nulls(jsonb_build_object('recipe', recipe, 'recipe_revision', revision))), ' ')
FROM unnest('{table,text,image,chat}'::text[]) recipe, unnest('{NULL,1,2,3}'::integer[]) revision GROUP BY 1 ORDER BY 1;

-- The migration cancels the unfinished sessions of a closed workload, and refunds them
SELECT test.start('done', :w, 1, '{"min_participants": 2}') AS done \gset
SELECT test.until_null(:'done');
CALL test.finish(:'done', '{1}');
SELECT test.start('paid', :w, 2, '{"min_participants": 2, "max_participants": 2, "price": {"per_round": 1}}') AS paid \gset
SELECT test.start('paused', :w, 2) AS paused \gset
SELECT test.until_null(:'paid'), federated_pause_session(:'paused');
SELECT test.submit('a', :'paid', 1, '{1}'), test.submit('b', :'paid', 1, '{1}'), test.until_null(:'paid');
SELECT federated_set_training(:w, '{"recipe": "table", "recipe_revision": 2}');
TABLE test.balance;
SELECT role, test.outcome(role, 'SELECT federated.migrate()') FROM unnest('{regress_creator,regress_admin}'::name[]) role;
SELECT name, status, reason FROM federated.session_list ORDER BY name;
SELECT federated_session(:'paid') #> '{ending,next_steps}';
TABLE test.balance;
TABLE test.health;
SELECT bool_and(ok), (SELECT count(*) FROM federated_audit_ledger()) FROM federated_verify_events();
BEGIN;
SELECT federated.migrate(), pg_current_xact_id_if_assigned() IS NULL AS wrote_nothing;
COMMIT;

-- A stored decision is reworded, so that it cannot deny the headline
UPDATE federated.session_outcomes SET decision = decision || '{"text": "the result is worse than version 1"}'
WHERE session_id = :'done';
SELECT federated.migrate();
SELECT federated_session(:'done') #>> '{outcome,reason}';

-- No site could train or evaluate it. Everything else works
SELECT test.try('regress_creator', $$SELECT federated_start_session('again', 'risk', 1)$$);
SELECT call, test.outcome('regress_creator', 'SELECT federated_' || call) FROM unnest(ARRAY[
	$$start_session('evaluate', 'risk', 0)$$, $$start_validation(federated_find_version('risk', 2), 'folds')$$,
	$$import_model('risk', federated_export_model('risk', 2))$$, $$rollback('risk', 2)$$,
	$$model_card(federated_find_version('risk'))$$]) call;

-- A table watches "mae" in place of "error", and its sites need no new consent. Another trainer keeps that name
SELECT test.workload('cost', 0) AS cost, test.workload('own', 0) AS own \gset
SELECT test.accept(:cost, 'ab'), test.accept(:own, 'ab');
SELECT federated_set_training(:cost, '{"recipe": "table", "recipe_revision": 3, "metric_bounds": {"mae": 9, "error": 9},
	"config": {"best_metric": "error"}}');
SELECT count(test.start('by error', w, 2, '{"best_metric": "error", "target": {"metric": "error", "value": 1}}'))
FROM unnest(ARRAY[:cost, :own]) w;
SELECT federated.definition_digest(training) AS consented FROM federated.workloads WHERE id = :cost \gset
SELECT federated.migrate();
SELECT training -> 'metric_bounds', training -> 'config', federated.definition_digest(training) = :'consented'
FROM federated.workloads WHERE id = :cost;
SELECT config -> 'best_metric', config -> 'target', given FROM federated.sessions WHERE name = 'by error' ORDER BY workload_id;
BEGIN;
SELECT federated.migrate(), pg_current_xact_id_if_assigned() IS NULL AS wrote_nothing;
COMMIT;

-- A workload comes back from the trash with today's rows
SELECT test.workload('trashed', 0) AS trashed \gset
UPDATE federated.model_versions SET kind = NULL WHERE workload_id = :trashed;
SELECT test.run_as('regress_creator', $$SELECT federated_delete_workload('trashed', true)$$);
SELECT test.run_as('regress_creator', $$SELECT federated_undelete('trashed')$$) = :'trashed';
SELECT kind FROM federated.model_versions WHERE workload_id = :trashed;
SELECT ok FROM test.health WHERE "check" = 'migration';

-- Without a worker, health() asks for the migration of restored rows, and the first step of a session runs it
BEGIN;
SET LOCAL session_replication_role = replica;
DELETE FROM federated.model_versions v WHERE workload_id = :trashed RETURNING to_jsonb(v) - 'kind' AS dumped \gset
SELECT federated.insert_rows('model_versions', jsonb_build_array(:'dumped'::jsonb));
RESET session_replication_role;
SELECT * FROM test.health WHERE "check" = 'migration';
SELECT federated.advance(:'done');
SELECT kind FROM federated.model_versions WHERE workload_id = :trashed;
SELECT ok FROM test.health WHERE "check" = 'migration';
COMMIT;

-- No session takes a step after a failed migration. Running it by hand ends the report of the failure
BEGIN;
SELECT test.accept(:trashed, 'ab'), test.start('waiting', :trashed, 1, '{"min_participants": 2}') AS waiting \gset
INSERT INTO federated.unmigrated_workloads VALUES (:trashed);
SET CONSTRAINTS ALL IMMEDIATE;
CREATE FUNCTION test.refuse() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN RAISE 'refused'; END $$;
CREATE TRIGGER refuse BEFORE DELETE ON federated.unmigrated_workloads EXECUTE FUNCTION test.refuse();
SELECT federated.advance(:'waiting') IS NULL;
SELECT ok, detail FROM federated.health() WHERE "check" = 'housekeeping';
DROP TRIGGER refuse ON federated.unmigrated_workloads;
SELECT federated.migrate();
SELECT ok FROM federated.health() WHERE "check" = 'housekeeping';
SELECT federated.advance(:'waiting') IS NULL;
ROLLBACK;
