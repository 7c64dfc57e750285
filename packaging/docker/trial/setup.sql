-- The trial of compose.yaml: a model of three numbers, and a database login for each of three Islands.
CREATE ROLE island_a LOGIN IN ROLE federated_island;
CREATE ROLE island_b LOGIN IN ROLE federated_island;
CREATE ROLE island_c LOGIN IN ROLE federated_island;
SELECT federated_register_island('island-' || x, role_name => 'island_' || x) FROM unnest('{a,b,c}'::text[]) x;

-- A safetensors file: length of the header, header, three zeros.
SELECT federated_import_model(federated_create_workload('risk'),
	size || convert_to(header, 'UTF8') || '\x000000000000000000000000'::bytea)
FROM (SELECT '{"w": {"dtype": "F32", "shape": [3], "data_offsets": [0, 12]}}') AS h(header),
	LATERAL (SELECT set_byte('\x0000000000000000'::bytea, 0, length(header))) AS l(size);

-- PostgREST
ALTER ROLE federated_authenticator LOGIN;
