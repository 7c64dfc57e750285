-- A query in a hint can be pasted into psql: it ends with a semicolon, and names only what exists.
\pset format unaligned
\pset tuples_only on
-- The string constants of the functions that give hints. A constant may continue on the next line.
CREATE TABLE test.strings AS
SELECT p.proname, replace(regexp_replace(m[1], '''\s*\n\s*''', '', 'g'), '''''', '''') AS string
FROM pg_proc p, regexp_matches(p.prosrc, $$--[^\n]*|'((?:[^']|''|'\s*\n\s*')*)'$$, 'g') m
WHERE p.oid >= 16384 AND p.pronamespace <> 'test'::regnamespace AND concat(p.proname, p.prosrc, p.proargnames) ~* 'hint'
  AND m[1] ~ 'federated' AND p.proname <> 'with_routes';
CREATE TABLE test.queries AS
SELECT proname, regexp_replace(m[1], '%(\d\$)?[sL]', 'NULL', 'g') AS query
FROM test.strings, regexp_matches(string, 'SELECT [^;]*;?', 'g') m
WHERE string !~ '\$\d|federated\.%';
SELECT count(*) >= 20 FROM test.queries;

CREATE FUNCTION test.problem(query text) RETURNS text
LANGUAGE plpgsql
AS $$
BEGIN
	EXECUTE 'PREPARE hint AS ' || replace(query, ': NULL', ': null');
	DEALLOCATE hint;
	RETURN CASE WHEN query !~ ';$' THEN 'no semicolon' END;
EXCEPTION WHEN OTHERS THEN
	RETURN SQLERRM;
END
$$;
SELECT test.problem('SELECT federated_resume_session(id);'), test.problem('SELECT federated_heartbeat()');
SELECT proname, query, problem FROM test.queries, test.problem(query) problem WHERE problem IS NOT NULL ORDER BY 1, 2;
SELECT proname, m[1] FROM test.strings, regexp_matches(string, '(federated_\w+)\(', 'g') m
WHERE m[1] NOT IN (SELECT p.proname FROM pg_proc p);

-- SET ROLE does not make an Island
SET ROLE regress_a;
DO $$
DECLARE
	hint text;
BEGIN
	PERFORM federated_heartbeat();
EXCEPTION WHEN insufficient_privilege THEN
	GET STACKED DIAGNOSTICS hint = PG_EXCEPTION_HINT;
	RAISE INFO '%', hint;
END
$$;
RESET ROLE;

-- A rollback to a version without weights leads to those that have them
SELECT test.workload('heart', 1);
SELECT federated_import_model('heart', test.model(2)), federated_import_model('heart', test.model(3));
SELECT federated_delete_version('heart', 2);
SELECT substring(test.try('regress_creator', $$SELECT federated_rollback('heart', 2)$$) FROM 'SELECT .*') \gexec

-- The same hint for fed, for another HTTP client, and for fed over HTTP
SET application_name = 'fed/0.8.0';
SELECT federated.versions_hint(federated_find_workload('heart'));
SET request.headers = '{"user-agent": "curl/8"}';
SELECT regexp_replace(federated.versions_hint(federated_find_workload('heart')), 'eq.\d+', 'eq.ID');
SET request.headers = '{"user-agent": "fed/0.8.0 (Python)"}';
SELECT federated.versions_hint(federated_find_workload('heart'));

-- Over HTTP, functions and views become their routes, if they have one.
SELECT federated.with_routes(hint) FROM unnest(ARRAY[
	'Use federated_untag() or federated_suspend_island(host_id, reason).', 'Run SELECT federated_delete_workload(3);',
	'The view federated.config_keys lists all keys.', 'Set federated.webhooks, or call federated_undelete(1).']) hint;
-- Only these hints keep their SQL. Each is for a database administrator, or in a function that has no route.
SELECT DISTINCT proname FROM test.strings JOIN pg_proc USING (proname)
WHERE federated.with_routes(string) ~ 'SELECT |federated[_.]\w+\(|view federated' AND string !~ '\$\d|federated\.%'
  AND prosrc !~ 'http =>' ORDER BY 1;
