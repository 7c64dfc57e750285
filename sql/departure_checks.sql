-- In a session that is too large to read, notices and rollbacks still name a site, and say what they have left out.
\pset format unaligned
\pset tuples_only on
SET federated.island_timeout = '1h';
SELECT test.workload('fleet', 0) AS w \gset
SELECT test.accept(:w, 'abc');
CREATE FUNCTION test.notices(document json) RETURNS SETOF text
LANGUAGE sql
AS $$
	SELECT concat_ws(': ', n ->> 'code', n ->> 'text')
	FROM jsonb_path_query(document::jsonb, '$.notice_details[*] ? (@.code starts with "depart")') n
$$;

-- c trains only in the second round, and d never
SELECT test.start('large', :w, 2, '{"min_updates": 2, "grace": 0, "keep_versions": "all"}') AS s \gset
SELECT test.until_null(:'s') <> '', test.submit('a', :'s', 1, '{1}'), test.submit('b', :'s', 1, '{1}');
SELECT test.until_null(:'s') <> '';
SELECT test.submit(x, :'s', 1, '{1}') FROM unnest('{a,b,c}'::text[]) x;
SELECT test.until_null(:'s') <> '';
SELECT test.evaluate(x, :'s', 1) FROM unnest('{a,b,c}'::text[]) x;
SELECT test.until_null(:'s') <> '';

-- The limit of a notice, from both sides
UPDATE federated.model_versions SET provenance = provenance || '{"participants": 5000}' WHERE version > 1;
SELECT test.notices(federated_session(:'s'));
UPDATE federated.model_versions SET provenance = provenance || '{"participants": 5001}' WHERE version > 1;
SELECT test.notices(federated_session(:'s'));
SELECT test.run_as('regress_c', format('SELECT federated_refuse_workload(%s)', :w));
SELECT test.notices(federated_session(:'s'));
SELECT test.notices(federated_plan_session(:w, 1)::json);
SELECT test.notices(federated_plan_session(:w, 1, '{"base_version": "2"}')::json);

-- A rollback reads more
SELECT federated_rollback(:w, 1), federated_rollback(:w, 3);
UPDATE federated.model_versions SET provenance = provenance || '{"participants": 120001}' WHERE version > 1;
SELECT federated_rollback(:w, 1), federated_rollback(:w, 3);

-- A deleted session keeps its sites
SELECT federated_delete_session(:'s') ->> 'name';
SELECT federated_rollback(:w, 1), federated_rollback(:w, 3);
