-- A creator sees the sites of a workload only if it may train that workload.
\pset format unaligned
\pset tuples_only on
SELECT test.workload('theirs', 1) AS theirs, test.run_as('regress_other', $$SELECT federated_create_workload('own')$$) AS own \gset
SELECT FROM test.accept(:theirs, 'ab');
SELECT federated_suspend_island('island-b', 'a test'), count(federated_api.invite_island('guest', '1 day', :'theirs'));

-- Every relation that a creator can read, and every function that it can call with only a workload
CREATE VIEW test.queries AS
SELECT format('SELECT string_agg(r::text, '' '') FROM %s r', c.oid::regclass) AS query, c.oid::regclass::text AS source
FROM pg_class c
WHERE c.relnamespace IN ('federated'::regnamespace, 'federated_api'::regnamespace)
  AND has_table_privilege('federated_creator', c.oid, 'SELECT')
UNION ALL
SELECT format('SELECT string_agg(r::text, '' '') FROM (SELECT %s(%L::%s)) r', p.oid::regproc, w.id, p.proargtypes[0]::regtype),
	   format('%s(%s)', p.oid::regproc, w.name)
FROM pg_proc p, federated.workloads w
WHERE p.proargnames[1] LIKE '%workload_id' AND p.pronargs - p.pronargdefaults <= 1 AND p.provolatile = 's'
  AND p.proargtypes[0] IN ('bigint'::regtype, 'text'::regtype) AND has_function_privilege('federated_creator', p.oid, 'EXECUTE');
CREATE VIEW test.revealing AS
SELECT DISTINCT source COLLATE "C" FROM test.queries WHERE test.try('regress_other', query) ~ 'island-[ab]|guest' ORDER BY 1;

TABLE test.revealing;
SELECT test.refusal('regress_other', $$SELECT federated_eligible_islands('theirs')$$);
SELECT count(federated_share_workload(:theirs, 'regress_other'));
TABLE test.revealing;

-- Islands that belong to no workload yet are listed for all workloads. Other roles see every Island
SELECT who, test.run_as('regress_' || who, format(
	'SELECT string_agg(i ->> ''host_id'', '' '') FROM json_array_elements(federated.workload_overview(%s)) i', :own))
FROM unnest('{other,admin,viewer,auditor}'::text[]) who;
