-- A new installation: federated.health() leads to the first session, one command after the other.
SELECT test.model(1, 2) AS model \gset
\set home :DBNAME
CREATE DATABASE regress_first_session;
\c regress_first_session
SET client_min_messages = warning;
CREATE EXTENSION federated CASCADE;

SELECT ok, detail, hint FROM federated.health() WHERE "check" = 'first session';
SELECT federated_create_workload('triage') AS workload \gset
SELECT detail FROM federated.health() WHERE "check" = 'first session';
SELECT federated_import_model(:workload, :'model');
SELECT detail, hint FROM federated.health() WHERE "check" = 'first session';
SELECT federated_register_island('north', role_name => 'regress_a') > 0 AS registered;
SELECT detail, hint FROM federated.health() WHERE "check" = 'first session';
BEGIN;
UPDATE federated.workloads SET name = 'it''s $(id)';
SELECT hint FROM federated.health() WHERE "check" = 'first session' \gset
\echo :hint
ROLLBACK;
SET SESSION AUTHORIZATION regress_a;
SELECT federated_accept_workload(:workload, 100);
RESET SESSION AUTHORIZATION;
SELECT detail, hint FROM federated.health() WHERE "check" = 'first session';

-- The last hint is a command that works, and with it the row is gone
SELECT hint FROM federated.health() WHERE "check" = 'first session' \gset
\o /dev/null
:hint
\o
SELECT name, total_rounds, config ->> 'min_participants' AS min_participants FROM federated.sessions;
SELECT count(*) FROM federated.health() WHERE "check" = 'first session';

\c :home
DROP DATABASE regress_first_session;
