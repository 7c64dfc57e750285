-- Removes the tests' databases, tablespaces and roles. The variable roles_before lists the roles that predate the run.
SET client_min_messages = warning;

SELECT format('ALTER DATABASE %I IS_TEMPLATE false ALLOW_CONNECTIONS false', datname)
FROM pg_database WHERE datname ~ '^regression_federated' AND datistemplate \gexec
SELECT format('DROP DATABASE %I WITH (FORCE)', datname) FROM pg_database WHERE datname ~ '^regression_federated' \gexec
SELECT format('DROP TABLESPACE %I', spcname) FROM pg_tablespace WHERE spcname ~ '^regress_federated' \gexec

-- Other extensions' tests use the prefix too. An older role is ours only if it is a member of one of our roles.
SELECT format('DROP ROLE %I', r.rolname)
FROM pg_roles r
WHERE r.rolname ~ '^regress_'
  AND (r.oid <> ALL (:'roles_before')
	   OR r.oid IN (SELECT member FROM pg_auth_members WHERE roleid::regrole::text ~ '^federated_')) \gexec

-- The extension's own roles stay if the server had them, or if another database has begun to use them.
SELECT 'DROP ROLE ' || string_agg(quote_ident(r.rolname), ', ')
FROM pg_roles r
WHERE r.rolname ~ '^federated_' AND r.oid <> ALL (:'roles_before')
HAVING NOT bool_or(r.oid IN (SELECT refobjid FROM pg_shdepend WHERE dbid <> 0)) \gexec
