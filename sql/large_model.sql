-- A round of a model with 6.7 billion parameters, in the layout of a real one. Of each vector four slices are stored: the
-- first, those with parameters 2^31 and 2^32, and the last. Rows say of the others that they are there.
\pset format unaligned
\pset footer off

CREATE TABLE test.tensors AS
SELECT l.name, l.shape, l.bytes, sum(l.bytes) OVER (ORDER BY l.name COLLATE "C") AS ends
FROM (SELECT replace(name, 'N', layer::text) AS name, shape::bigint[], 2 * shape[1]::bigint * coalesce(shape[2], 1) AS bytes
	  FROM (VALUES ('model.embed_tokens.weight', 1, '{32000,4096}'::integer[]), ('model.norm.weight', 1, '{4096}'), ('lm_head.weight', 1, '{32000,4096}'),
		('model.layers.N.input_layernorm.weight', 32, '{4096}'), ('model.layers.N.post_attention_layernorm.weight', 32, '{4096}'),
		('model.layers.N.self_attn.q_proj.weight', 32, '{4096,4096}'), ('model.layers.N.self_attn.k_proj.weight', 32, '{4096,4096}'),
		('model.layers.N.self_attn.v_proj.weight', 32, '{4096,4096}'), ('model.layers.N.self_attn.o_proj.weight', 32, '{4096,4096}'),
		('model.layers.N.mlp.gate_proj.weight', 32, '{11008,4096}'), ('model.layers.N.mlp.up_proj.weight', 32, '{11008,4096}'),
		('model.layers.N.mlp.down_proj.weight', 32, '{4096,11008}')) t (name, copies, shape), generate_series(0, copies - 1) layer) l;

CREATE FUNCTION test.slice_of(value real, slice integer) RETURNS bytea
LANGUAGE sql
AS $$
	SELECT CASE WHEN slice IN (0, 8194, 16388, 25711) THEN decode(repeat(encode(test.f32(value), 'hex'), federated.slice_length(26953662464, slice) / 4), 'hex')
		ELSE '' END
$$;
COMMENT ON FUNCTION test.slice_of(real, integer) IS 'A slice full of one value, or nothing where none is stored';

CREATE FUNCTION test.claim_others(vector bigint) RETURNS void
LANGUAGE sql
AS $$
	INSERT INTO federated.slices (vector_id, slice_no, sha256, squares)
	SELECT vector, n, sha256(''), 0 FROM generate_series(0, 25711) n WHERE n NOT IN (0, 8194, 16388, 25711)
$$;
COMMENT ON FUNCTION test.claim_others(bigint) IS 'Say of the slices of a vector that are not stored that they are';

CREATE FUNCTION test.submit_large(island text, session uuid, value real) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	digest CONSTANT bytea := (SELECT sha256(string_agg(sha256(test.slice_of(value, n)), '' ORDER BY n)) FROM generate_series(0, 25711) n);
	own CONSTANT bigint := test.run_as('regress_' || island, format('SELECT federated_begin_update(%s, %L)', test.round(session), digest))::json ->> 'update_id';
BEGIN
	PERFORM test.claim_others(u.vector_id) FROM federated.updates u WHERE u.id = own;
	PERFORM test.run_as('regress_' || island, format('SELECT federated_put_slice(%s, %s, %L, %L)', own, n, sha256(d), d))
	FROM unnest('{0,8194,16388,25711}'::integer[]) n, test.slice_of(value, n) d;
	RETURN test.run_as('regress_' || island, format('SELECT federated_commit_update(%s, %L, 1)', own, digest))::json ->> 'status';
END
$$;
COMMENT ON FUNCTION test.submit_large(text, uuid, real) IS 'An Island''s update of the newest round, full of one value';

-- Other processes may help, and then a step waits for them.
CREATE PROCEDURE test.close_round(round bigint)
LANGUAGE plpgsql
AS $$
BEGIN
	WHILE EXISTS (SELECT FROM federated.rounds r WHERE r.id = round AND r.state = 'aggregating')
	LOOP
		PERFORM federated.advance(r.session_id) FROM federated.rounds r WHERE r.id = round;
		COMMIT;
	END LOOP;
END
$$;

-- The model is all ones
-- No disk needs to hold it, because unknown free space refuses nothing.
CREATE OR REPLACE FUNCTION federated.disk_space(path text, OUT free bigint, OUT size bigint)
LANGUAGE sql AS 'SELECT NULL::bigint, NULL::bigint';
SELECT test.run_as('regress_creator', 'SELECT federated_create_workload(''7B'')') AS workload \gset
SELECT test.run_as('regress_creator', format('SELECT federated_begin_import(%s, %L, %s)', :workload, convert_to(json_object_agg(name,
	json_build_object('dtype', 'BF16', 'shape', shape, 'data_offsets', ARRAY[ends - bytes, ends]))::text, 'UTF8'), max(ends)))::json AS import FROM test.tensors \gset
SELECT d ->> 'parameters' AS parameters, d ->> 'vector_slices' AS slices, json_array_length(d -> 'tensors') AS tensors, d ->> 'version_id' AS version
FROM (SELECT :'import'::json AS d) i \gset
\echo :parameters parameters in :slices slices and :tensors tensors
SELECT test.run_as('regress_creator', format('SELECT federated_put_model_slice(%s, ''vector'', %s, %L, %L)', :version, n, sha256(d), d))
FROM unnest('{0,8194,16388,25711}'::integer[]) n, test.slice_of(1, n) d;
SELECT test.claim_others(vector_id) FROM federated.model_versions WHERE id = :version;
SELECT test.run_as('regress_creator', format('SELECT federated_commit_import(%s)', :version));

-- In the first round only layers 10 to 29 train, and with them the two slices in the middle
SELECT test.accept(:workload, 'ab');
SELECT test.start('7B', :workload, 1, '{"min_participants": 2, "max_participants": 2, "algorithm": "fed_avgm", "train_turns": ["layers.[12].", "."]}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.submit_large('a', :'sid', 1), test.submit_large('b', :'sid', 3);
SELECT federated.advance(:'sid');
SELECT test.claim_others(v) FROM federated.rounds r JOIN federated.model_versions m ON m.id = r.result_version_id,
	LATERAL (SELECT m.vector_id UNION ALL SELECT s.vector_id FROM federated.optimizer_states s WHERE s.round_id = r.id) v (v)
WHERE r.session_id = :'sid';
UPDATE federated.rounds SET chunk_slices = 1 WHERE session_id = :'sid';
CALL test.close_round(test.round(:'sid'));
SELECT n, (SELECT array_agg(DISTINCT x) FROM unnest(test.floats(substr(test.vector_slice(v.vector_id, n), 1, 4000))) x) AS weights
FROM federated.sessions s JOIN federated.model_versions v ON v.id = s.current_version_id, unnest('{0,8194,16388,25711}'::integer[]) n WHERE s.id = :'sid';
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));
