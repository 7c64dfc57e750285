-- Writes a model file in SQL, so that a first model needs no other program.

CREATE OR REPLACE FUNCTION @extschema@.federated_model_from_array(weights real[], name text DEFAULT 'weights')
RETURNS bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	flat CONSTANT real[] := ARRAY(SELECT unnest(weights));
	invalid CONSTANT bigint := (SELECT min(w.place) FROM unnest(flat) WITH ORDINALITY w (value, place)
								WHERE w.value IS NULL OR w.value IN ('NaN', 'Infinity', '-Infinity'));
	header bytea;
	header_length bytea;
BEGIN
	PERFORM federated.require_argument('weights', weights), federated.require_argument('name', name);
	IF cardinality(flat) = 0 OR invalid IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "weights" must have one or more elements, all of them finite numbers',
			DETAIL = CASE WHEN invalid IS NULL THEN 'The array is empty.'
						  ELSE format('Element %s is %s.', invalid, coalesce(flat[invalid]::text, 'NULL')) END;
	END IF;
	header := convert_to(jsonb_build_object(name, jsonb_build_object(
		'dtype', 'F32',
		'shape', ARRAY(SELECT array_length(weights, d) FROM generate_series(1, array_ndims(weights)) d),
		'data_offsets', ARRAY[0, 4 * cardinality(flat)]))::text, 'UTF8');
	-- safetensors is little-endian, and int8send() is big-endian.
	SELECT string_agg(substr(int8send(octet_length(header)), i, 1), '' ORDER BY i DESC) INTO header_length
	FROM generate_series(1, 8) i;
	RETURN header_length || header || federated.floats_to_bytes(flat);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_model_from_array(real[], text) IS
	'Return a safetensors file for federated_import_model(), with one float32 tensor in the shape of the array';
GRANT EXECUTE ON FUNCTION @extschema@.federated_model_from_array(real[], text) TO federated_creator;
