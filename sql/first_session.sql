-- A new installation: federated.health() leads to the first session, one command after the other.
\set home :DBNAME
CREATE DATABASE regression_federated_new ENCODING 'UTF8' LOCALE 'C' TEMPLATE template0 IS_TEMPLATE true;
\c regression_federated_new
SET client_min_messages = warning;
CREATE EXTENSION federated CASCADE;

SELECT ok, detail, hint FROM federated.health() WHERE "check" = 'first session';
SELECT federated_create_workload('triage');
SELECT detail FROM federated.health() WHERE "check" = 'first session';
SELECT hint FROM federated.health() WHERE "check" = 'first session' \gexec
SELECT detail, hint FROM federated.health() WHERE "check" = 'first session';
SELECT replace(hint, 'my_island', 'regress_north') FROM federated.health() WHERE "check" = 'first session' \gexec
SELECT detail, hint FROM federated.health() WHERE "check" = 'first session';
BEGIN;
UPDATE federated.workloads SET name = 'it''s $(id)' WHERE name = 'my-model';
SELECT hint FROM federated.health() WHERE "check" = 'first session' \gset
\echo :hint
ROLLBACK;
SELECT :'hint' \gexec
SELECT detail, hint FROM federated.health() WHERE "check" = 'first session';

-- The last hint is a command that works, and with it the row is gone
SELECT hint FROM federated.health() WHERE "check" = 'first session' \gset
\o /dev/null
:hint
\o
SELECT name, total_rounds, config ->> 'min_participants' AS min_participants FROM federated.sessions;
SELECT count(*) FROM federated.health() WHERE "check" = 'first session';

\c :home
ALTER DATABASE regression_federated_new IS_TEMPLATE false ALLOW_CONNECTIONS false;
DROP DATABASE regression_federated_new;
DROP ROLE regress_north;
