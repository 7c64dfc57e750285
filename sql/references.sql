-- A workload's name and a session's short id in place of their ids.
\pset format unaligned
\pset tuples_only on
\set SHOW_CONTEXT never
SELECT test.workload('heart', 1), test.workload('old', 2), test.workload('2031 heart', 3);
-- Early releases allowed a number as a name
UPDATE federated.workloads SET name = '1' WHERE name = 'old';
CREATE FUNCTION test.workload_of(version_id bigint) RETURNS text
RETURN (SELECT v.workload FROM federated.versions v WHERE v.version_id = $1);

-- Digits are an id in any spelling
SELECT reference, test.workload_of(federated_find_version(reference))
FROM unnest('{heart,1," 1 ",+1,002,2031 heart}'::text[]) reference;
SELECT test.workload_of(federated_find_version('1')), test.workload_of(federated_find_version(1)),
	   test.workload_of(federated_find_version(version => 1, workload_id => 'heart'::varchar));
SELECT federated_delete_workload('4', true);
SELECT federated_find_version('haert');
SELECT federated_find_version(NULL);
SELECT federated_tag_version('heart', 1, 'first')::text = '';
SELECT federated_find_tag('heart', 'first');
SELECT test.accept(1, 'a');
SELECT * FROM federated_eligible_islands('heart') WHERE eligible;
SELECT test.outcome('regress_other', $$SELECT federated_untag('heart', 'first')$$),
	   test.outcome('regress_creator', $$SELECT federated_untag('heart', 'first')$$);

-- The id that a view prints
SET SESSION AUTHORIZATION regress_creator;
SELECT federated_start_session('printed', 'heart', 1) AS sid \gset
SELECT id AS short FROM federated.progress \gset
SELECT federated_session(id) ->> 'name', federated_session(upper(id)) ->> 'name' FROM federated.progress;
SELECT s.name FROM federated.progress p JOIN federated.session_list s ON s.id = federated_find_session(p.id);
SELECT federated_cancel_session(:'short');
SELECT federated_session(spelling) ->> 'status'
FROM unnest(ARRAY[:'sid', '{' || :'sid' || '}', replace(:'sid', '-', ''), left(:'sid', 13)]) spelling;
SELECT federated_session('printed');
SELECT federated_session('abcdef1');
RESET SESSION AUTHORIZATION;

-- Only the sessions that the caller may see can match
INSERT INTO federated.sessions
SELECT copy.*
FROM federated.sessions s, (VALUES ('0', 'regress_creator'), ('f', 'regress_other')) v (digit, owner),
	 jsonb_populate_record(s, jsonb_build_object('id', rpad('abcdef12', 32, digit), 'owner_role', owner)) copy;
UPDATE federated.workloads SET owner_role = 'regress_admin';
SELECT role, test.try(role, $$SELECT federated_find_session('abcdef12')$$)
FROM unnest('{regress_creator,regress_other,regress_admin,regress_d}'::name[]) role;

-- An untyped parameter can be a name or an id
SET SESSION AUTHORIZATION regress_creator;
PREPARE untyped AS SELECT test.workload_of(federated_find_version($1, $2));
PREPARE by_id AS SELECT test.workload_of(federated_find_version($1::bigint));
PREPARE of_session AS SELECT federated_session($1) ->> 'name';
SELECT name, parameter_types FROM pg_prepared_statements ORDER BY name;
EXECUTE untyped('heart', 1);
EXECUTE untyped('3', 1);
EXECUTE by_id(3);
EXECUTE of_session(:'sid');
EXECUTE of_session(:'short');

-- The overloads. PostgREST exposes none of them
SELECT p.oid::regprocedure FROM pg_proc p
WHERE pg_get_function_arguments(p.oid) ~ 'federated\.\w+_ref' AND p.pronamespace <> 'federated'::regnamespace
ORDER BY p.proname, p.pronargs;
