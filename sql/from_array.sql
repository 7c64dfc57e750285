-- A first model from an array.
\pset format unaligned
\pset tuples_only on
\set SHOW_CONTEXT never
SET SESSION AUTHORIZATION regress_creator;
CREATE FUNCTION pg_temp.imported(workload text, model bytea) RETURNS TABLE (tensors json, weights real[])
LANGUAGE sql
AS $$
	SELECT federated_import_model(federated_create_workload(workload), model);
	SELECT federated_model(id) -> 'tensors', test.floats(federated_model_slice(id, 0))
	FROM federated_find_version(workload) id;
$$;
SELECT * FROM pg_temp.imported('vector', federated_model_from_array('[0:2]={1, -2.5, 0}'));
SELECT * FROM pg_temp.imported('matrix', federated_model_from_array(ARRAY[[1, 2, 3], [4, 5, 6]], 'größe "w"'));
-- The length of this header needs two bytes
SELECT weights FROM pg_temp.imported('long', federated_model_from_array('{7}', repeat('w', 220)));

SELECT federated_model_from_array('{}');
SELECT federated_model_from_array('{1, NULL}');
SELECT federated_model_from_array('{{1, 2}, {NaN, 4}}');
SELECT federated_model_from_array('{-Infinity}');
SELECT federated_model_from_array(NULL);
