-- Reading pages in SQL. sessions/inspect.sql lists those of updates and versions.
--
-- Parameters as rows that SQL can compute with: one for every 2,016 values,
-- float32 whatever they are stored as, and aggregates over such rows. Nothing
-- here changes anything.

-- bytea and real[]. The functions are granted because a cast runs with its
-- caller's rights; an aggregate's are called with its owner's.

CREATE OR REPLACE FUNCTION federated.bytes_to_floats(data bytea) RETURNS real[]
LANGUAGE c IMMUTABLE STRICT PARALLEL SAFE
AS 'MODULE_PATHNAME', 'federated_bytes_to_floats';
COMMENT ON FUNCTION federated.bytes_to_floats(bytea) IS 'The cast from bytea to real[]: little-endian float32';

CREATE OR REPLACE FUNCTION federated.floats_to_bytes(numbers real[]) RETURNS bytea
LANGUAGE c IMMUTABLE STRICT PARALLEL SAFE
AS 'MODULE_PATHNAME', 'federated_floats_to_bytes';
COMMENT ON FUNCTION federated.floats_to_bytes(real[]) IS 'The cast from real[] to bytea: little-endian float32';
GRANT EXECUTE ON FUNCTION federated.bytes_to_floats(bytea), federated.floats_to_bytes(real[])
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

-- Aggregates. All states are sums: one function combines any two of a kind.

CREATE OR REPLACE FUNCTION federated.sums_combine(state internal, other internal) RETURNS internal
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_sums_combine';
CREATE OR REPLACE FUNCTION federated.sums_serial(state internal) RETURNS bytea
LANGUAGE c IMMUTABLE STRICT PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_sums_serial';
CREATE OR REPLACE FUNCTION federated.sums_deserial(bytes bytea, internal) RETURNS internal
LANGUAGE c IMMUTABLE STRICT PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_sums_deserial';
CREATE OR REPLACE FUNCTION federated.weighted_accum(state internal, data bytea) RETURNS internal
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_weighted_accum';
CREATE OR REPLACE FUNCTION federated.weighted_accum(state internal, data bytea, weight float8) RETURNS internal
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_weighted_accum';
CREATE OR REPLACE FUNCTION federated.norm_accum(state internal, data bytea) RETURNS internal
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_norm_accum';
CREATE OR REPLACE FUNCTION federated.dot_accum(state internal, a bytea, b bytea) RETURNS internal
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_dot_accum';
CREATE OR REPLACE FUNCTION federated.cosine_accum(state internal, a bytea, b bytea) RETURNS internal
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_cosine_accum';
CREATE OR REPLACE FUNCTION federated.mean_final(state internal) RETURNS bytea
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_mean_final';
CREATE OR REPLACE FUNCTION federated.sum_final(state internal) RETURNS bytea
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_sum_final';
CREATE OR REPLACE FUNCTION federated.norm_final(state internal) RETURNS float8
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_norm_final';
CREATE OR REPLACE FUNCTION federated.dot_final(state internal) RETURNS float8
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_dot_final';
CREATE OR REPLACE FUNCTION federated.cosine_final(state internal) RETURNS float8
LANGUAGE c IMMUTABLE PARALLEL SAFE AS 'MODULE_PATHNAME', 'federated_cosine_final';
COMMENT ON FUNCTION federated.sums_combine(internal, internal) IS 'Add up two partial states';
COMMENT ON FUNCTION federated.sums_serial(internal) IS 'A state as bytes for another process';
COMMENT ON FUNCTION federated.sums_deserial(bytea, internal) IS 'A state from its bytes, which are checked';
COMMENT ON FUNCTION federated.weighted_accum(internal, bytea) IS 'Add a page';
COMMENT ON FUNCTION federated.weighted_accum(internal, bytea, float8) IS 'Add a page times its weight';
COMMENT ON FUNCTION federated.norm_accum(internal, bytea) IS 'Add the squares of values';
COMMENT ON FUNCTION federated.dot_accum(internal, bytea, bytea) IS 'Add the products of values';
COMMENT ON FUNCTION federated.cosine_accum(internal, bytea, bytea) IS 'Add the squares and the products of values';
COMMENT ON FUNCTION federated.mean_final(internal) IS 'The weighted sum over the sum of the weights';
COMMENT ON FUNCTION federated.sum_final(internal) IS 'The weighted sum';
COMMENT ON FUNCTION federated.norm_final(internal) IS 'The root of the sum of squares';
COMMENT ON FUNCTION federated.dot_final(internal) IS 'The sum of products';
COMMENT ON FUNCTION federated.cosine_final(internal) IS 'The sum of products over the roots of the sums of squares';

CREATE OR REPLACE AGGREGATE @extschema@.federated_mean(data bytea, weight float8) (
	SFUNC = federated.weighted_accum, STYPE = internal, SSPACE = 16384, FINALFUNC = federated.mean_final,
	COMBINEFUNC = federated.sums_combine, SERIALFUNC = federated.sums_serial, DESERIALFUNC = federated.sums_deserial,
	PARALLEL = SAFE);
CREATE OR REPLACE AGGREGATE @extschema@.federated_mean(data bytea) (
	SFUNC = federated.weighted_accum, STYPE = internal, SSPACE = 16384, FINALFUNC = federated.mean_final,
	COMBINEFUNC = federated.sums_combine, SERIALFUNC = federated.sums_serial, DESERIALFUNC = federated.sums_deserial,
	PARALLEL = SAFE);
CREATE OR REPLACE AGGREGATE @extschema@.federated_sum(data bytea, weight float8) (
	SFUNC = federated.weighted_accum, STYPE = internal, SSPACE = 16384, FINALFUNC = federated.sum_final,
	COMBINEFUNC = federated.sums_combine, SERIALFUNC = federated.sums_serial, DESERIALFUNC = federated.sums_deserial,
	PARALLEL = SAFE);
CREATE OR REPLACE AGGREGATE @extschema@.federated_norm(data bytea) (
	SFUNC = federated.norm_accum, STYPE = internal, SSPACE = 64, FINALFUNC = federated.norm_final,
	COMBINEFUNC = federated.sums_combine, SERIALFUNC = federated.sums_serial, DESERIALFUNC = federated.sums_deserial,
	PARALLEL = SAFE);
CREATE OR REPLACE AGGREGATE @extschema@.federated_dot(a bytea, b bytea) (
	SFUNC = federated.dot_accum, STYPE = internal, SSPACE = 64, FINALFUNC = federated.dot_final,
	COMBINEFUNC = federated.sums_combine, SERIALFUNC = federated.sums_serial, DESERIALFUNC = federated.sums_deserial,
	PARALLEL = SAFE);
CREATE OR REPLACE AGGREGATE @extschema@.federated_cosine(a bytea, b bytea) (
	SFUNC = federated.cosine_accum, STYPE = internal, SSPACE = 64, FINALFUNC = federated.cosine_final,
	COMBINEFUNC = federated.sums_combine, SERIALFUNC = federated.sums_serial, DESERIALFUNC = federated.sums_deserial,
	PARALLEL = SAFE);
COMMENT ON AGGREGATE @extschema@.federated_mean(bytea, float8) IS 'Aggregate: element-wise weighted mean of pages';
COMMENT ON AGGREGATE @extschema@.federated_mean(bytea) IS 'Aggregate: element-wise mean of pages';
COMMENT ON AGGREGATE @extschema@.federated_sum(bytea, float8) IS 'Aggregate: element-wise weighted sum of pages';
COMMENT ON AGGREGATE @extschema@.federated_norm(bytea) IS 'Aggregate: Euclidean norm of all values of all rows';
COMMENT ON AGGREGATE @extschema@.federated_dot(bytea, bytea) IS 'Aggregate: dot product over all values of all rows';
COMMENT ON AGGREGATE @extschema@.federated_cosine(bytea, bytea) IS
	'Aggregate: cosine of the angle between two vectors; NULL if one is zero';
GRANT EXECUTE ON FUNCTION @extschema@.federated_mean(bytea, float8), @extschema@.federated_mean(bytea),
	@extschema@.federated_sum(bytea, float8), @extschema@.federated_norm(bytea), @extschema@.federated_dot(bytea, bytea),
	@extschema@.federated_cosine(bytea, bytea)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

-- Pages as rows

-- A page row has 8,064 bytes: 2,016 values of float32, or 4,032 of two bytes. Packed values do not end with it.
CREATE OR REPLACE FUNCTION federated.pages_query(vector federated.vectors, OUT query text, OUT pages bigint)
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	parameters CONSTANT bigint := coalesce(vector.parameters, vector.bytes / federated.encoded_bytes(1, vector.encoding));
	per_row integer;
BEGIN
	pages := (parameters + 2015) / 2016;
	IF vector.parameters IS NOT NULL THEN
		query := format('SELECT p AS page_no, federated.packed_page(%s, p) AS data FROM generate_series(0, %s) p', vector.id, pages - 1);
		RETURN;
	END IF;
	per_row := 4 / federated.encoded_bytes(1, vector.encoding);
	query := format('SELECT n.page_no, federated.page_values(p.data, %1$L, (n.page_no - p.page_no * %2$s) * 2016,
						 least(2016, %3$s - n.page_no * 2016::bigint)::integer) AS data
					 FROM federated.%4$I p
					 CROSS JOIN LATERAL generate_series(p.page_no * %2$s, least((p.page_no + 1) * %2$s, %5$s)::integer - 1) n (page_no)
					 WHERE %6$s',
					vector.encoding, per_row, parameters, vector.relation, pages,
					CASE WHEN vector.spread THEN 'true' ELSE 'p.vector_id = ' || vector.id END);
END
$$;
COMMENT ON FUNCTION federated.pages_query(federated.vectors) IS
	'A query for the values of a vector, (page_no, data), and how many rows it returns';

CREATE OR REPLACE FUNCTION federated.require_pages(vector federated.vectors, expected bigint, present bigint)
RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF present <> expected THEN
		RAISE EXCEPTION USING
			ERRCODE = 'data_corrupted',
			MESSAGE = format('pages of vector %s are missing in "%s"', vector.id, vector.relation),
			DETAIL = format('Only %s of %s pages were found.', present, expected);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_pages(federated.vectors, bigint, bigint) IS
	'Refuse (XX001) a vector that is not all there: rather no answer than a wrong one';

DO $$
BEGIN
	IF NOT EXISTS (SELECT FROM pg_cast WHERE castsource = 'bytea'::regtype AND casttarget = 'real[]'::regtype) THEN
		CREATE CAST (bytea AS real[]) WITH FUNCTION federated.bytes_to_floats(bytea);
		CREATE CAST (real[] AS bytea) WITH FUNCTION federated.floats_to_bytes(real[]);
	END IF;
END
$$;
COMMENT ON CAST (bytea AS real[]) IS 'Convert little-endian float32 bytes to an array of numbers';
COMMENT ON CAST (real[] AS bytea) IS 'Convert an array of numbers to little-endian float32 bytes';
