-- The frame of every endpoint.
--
-- PostgREST offers every function of schema federated_api as /rpc/NAME. All have
-- the same frame: they run with the caller's own rights, answer an error with
-- the right status, name an argument that is missing, unknown or not valid, and
-- add the warnings of the call to a JSON object that they return.
-- PostgREST hands over arguments as text: as any other type a bad one would fail
-- before the function is there to name it.

CREATE OR REPLACE FUNCTION federated.read_argument(name text, given text, type text, needed boolean) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	value text := given;
BEGIN
	IF given IS NULL THEN
		IF needed THEN
			RAISE EXCEPTION USING
				ERRCODE = 'invalid_parameter_value',
				MESSAGE = format('argument "%s" is missing', name);
		END IF;
		RETURN NULL;
	ELSIF type = 'text'
		OR type IN ('integer', 'bigint') AND length(given) BETWEEN 1 AND 9 AND ltrim(given, '0123456789') = '' THEN
		RETURN given;
	END IF;
	BEGIN
		IF type IN ('integer', 'bigint') THEN
			-- 3.0 is 3: there are JSON libraries that know no other numbers.
			value := CASE WHEN value::numeric = trunc(value::numeric) THEN trunc(value::numeric)::text ELSE value END;
		ELSIF type LIKE '%[]' AND value LIKE '[%' THEN
			value := ARRAY(SELECT json_array_elements_text(value::json))::text;
		END IF;
		EXECUTE format('SELECT $1::%s::text', type) INTO value USING value;
	EXCEPTION WHEN data_exception OR program_limit_exceeded THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('argument "%s" is not valid', name),
			DETAIL = format('The value is "%s", but must be %s.', left(given, 100), CASE type
				WHEN 'integer' THEN 'an integer between -2147483648 and 2147483647'
				WHEN 'bigint' THEN 'a 64-bit integer'
				WHEN 'numeric' THEN 'a number'
				WHEN 'boolean' THEN 'true or false'
				WHEN 'uuid' THEN 'a UUID'
				WHEN 'interval' THEN 'an interval such as "7 days"'
				WHEN 'bytea' THEN E'"\\x" and hexadecimal digits'
				WHEN 'jsonb' THEN 'JSON'
				ELSE 'a list' END);
	END;
	RETURN value;
END
$$;
COMMENT ON FUNCTION federated.read_argument(text, text, text, boolean) IS
	'An argument of an endpoint as its type writes it, or an error (22023) that names it';

CREATE OR REPLACE FUNCTION federated.refuse_arguments(needed text[], optional text[], given json) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem text;
BEGIN
	IF json_typeof(given) IS DISTINCT FROM 'object' THEN
		problem := 'the arguments must be a JSON object';
	ELSE
		problem := coalesce(
			(SELECT format('argument "%s" is not known', key)
			 FROM json_object_keys(given) key WHERE key <> ALL (needed || optional) ORDER BY key LIMIT 1),
			(SELECT format('argument "%s" is missing', name)
			 FROM unnest(needed) WITH ORDINALITY a(name, place) WHERE given -> name IS NULL ORDER BY place LIMIT 1));
	END IF;
	RAISE EXCEPTION USING
		ERRCODE = 'invalid_parameter_value',
		MESSAGE = coalesce(problem, 'the arguments are not valid'),
		DETAIL = format('Required arguments: %s. Optional arguments: %s.',
						coalesce(nullif(array_to_string(needed, ', '), ''), 'none'),
						coalesce(nullif(array_to_string(optional, ', '), ''), 'none'));
END
$$;
COMMENT ON FUNCTION federated.refuse_arguments(text[], text[], json) IS 'Say (22023) which argument of an endpoint is missing or unknown';

-- roles are the short names of those that may call. arguments are "name type" or
-- "name type DEFAULT value", with commas between. Dropped at the end of the
-- installation: it only writes what follows.
CREATE OR REPLACE FUNCTION federated.define_endpoint(name text, arguments text, result text, volatility text,
													 roles text[], description text, body text) RETURNS void
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	frame CONSTANT text := $frame$
		CREATE OR REPLACE FUNCTION federated_api.%1$I(%2$s) RETURNS %3$s
		LANGUAGE plpgsql %4$s
		SET search_path = pg_catalog, pg_temp
		AS $function$
		#variable_conflict use_variable
		DECLARE
			failure federated.failure;
		BEGIN
			DECLARE
				%5$s
			BEGIN
				%6$s
			END;
		EXCEPTION WHEN query_canceled OR OTHERS THEN -- OTHERS leaves a timeout out
			GET STACKED DIAGNOSTICS failure.code = RETURNED_SQLSTATE, failure.message = MESSAGE_TEXT,
				failure.detail = PG_EXCEPTION_DETAIL, failure.hint = PG_EXCEPTION_HINT;
			PERFORM federated.raise_http(failure);
		END
		$function$
	$frame$;
	role_list CONSTANT text := (SELECT string_agg('federated_' || role, ', ') FROM unnest(roles) role);
	signature text := arguments;
	variables text := '';
	needed text[];
	optional text[];
BEGIN
	IF arguments NOT IN ('', 'bytea') THEN
		-- A GET that lacks an argument finds no function, so one that only reads asks for it itself.
		SELECT string_agg(format('%I text%s', part[1], coalesce(' DEFAULT ' || part[3], CASE volatility WHEN 'STABLE' THEN ' DEFAULT NULL' END)),
						  ', ' ORDER BY place),
			   string_agg(format('%I %s := CASE WHEN %4$L OR $%3$s IS NOT NULL AND %2$L <> ''text'''
								 ' THEN federated.read_argument(%1$L, $%3$s, %2$L, %4$L) ELSE $%3$s END;', part[1],
								 part[2], place, part[3] IS NULL AND volatility = 'STABLE'), ' ' ORDER BY place),
			   coalesce(array_agg(part[1] ORDER BY place) FILTER (WHERE part[3] IS NULL), '{}'),
			   coalesce(array_agg(part[1] ORDER BY place) FILTER (WHERE part[3] IS NOT NULL), '{}')
		INTO STRICT signature, variables, needed, optional
		FROM regexp_matches(arguments, E'(\\w+) ([\\w\\[\\]]+)(?: DEFAULT ([^,]+))?', 'g') WITH ORDINALITY argument (part, place);
		-- What does not fit the named arguments of a POST arrives here.
		EXECUTE format(frame, name, 'json', 'json', 'STABLE', '', format('RETURN federated.refuse_arguments(%L, %L, $1);', needed, optional));
		EXECUTE format('COMMENT ON FUNCTION federated_api.%I(json) IS %L', name, 'Reports which argument is missing or unknown');
		EXECUTE format('GRANT EXECUTE ON FUNCTION federated_api.%I(json) TO %s', name, role_list);
	END IF;

	IF result IN ('json', 'jsonb') THEN
		body := regexp_replace(body, E'\\mRETURN\\s([^;]+);', E'RETURN federated.with_warnings((\\1)::json);', 'g');
	END IF;
	EXECUTE format(frame, name, signature, result, volatility, variables, body);
	signature := format('federated_api.%I(%s)', name, regexp_replace(signature, ' DEFAULT [^,]+', '', 'g'));
	EXECUTE format('COMMENT ON FUNCTION %s IS %L', signature,
				   concat_ws(E'\n', description, 'Arguments: ' || nullif(nullif(arguments, ''), 'bytea')));
	EXECUTE format('GRANT EXECUTE ON FUNCTION %s TO %s', signature, role_list);
END
$$;
