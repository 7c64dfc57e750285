-- Texts of others, before they are stored or shown.

-- A line break would forge lines in logs. Escape sequences, C1 controls and marks that turn the direction of writing
-- would change what a terminal shows.
CREATE OR REPLACE FUNCTION federated.printable(given text) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN regexp_replace(given, E'[\\u0001-\\u001f\\u007f-\\u009f\\u200e\\u200f\\u2028-\\u202e\\u2066-\\u2069]+',
						  ' ', 'g');
END
$$;
COMMENT ON FUNCTION federated.printable(text) IS 'Replace each run of control characters with a space';

-- A spreadsheet runs a cell that begins like a formula, and lists are also available as CSV.
CREATE OR REPLACE FUNCTION federated.one_line(given text, most integer DEFAULT 1000) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN left(regexp_replace(federated.printable(given), E'^(?=\\s*([=@]|[+-]\\S))', ''''), most);
END
$$;
COMMENT ON FUNCTION federated.one_line(text, integer) IS 'A text as one line of at most so many characters that logs, terminals and spreadsheets take for text';

CREATE OR REPLACE FUNCTION federated.require_printable(argument text, given text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF given <> federated.printable(given) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('argument "%s" is not valid', argument),
			DETAIL = format('It must not contain line breaks or other control characters, but is "%s".', federated.one_line(given, 200));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_printable(text, text) IS 'Refuse (22023) a name with control characters';

-- The size that counts is that of the text which readers get: 1e100000 is stored in a few bytes. Numbers are checked first,
-- because building that text could take a gigabyte.
CREATE OR REPLACE FUNCTION federated.require_json_size(argument text, given jsonb, most_bytes integer) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem text;
BEGIN
	-- A stored value is at most eight times as long as its text.
	IF pg_column_size(given) > 8 * most_bytes THEN
		problem := format('Its JSON text must be at most %s bytes.', most_bytes);
	ELSIF EXISTS (SELECT FROM jsonb_path_query(given, 'strict $.** ? (@.type() == "number")') n
				  WHERE abs(n::numeric) >= 1e1000 OR scale(n::numeric) > 1000) THEN
		problem := 'Its numbers must have at most 1000 digits before and after the decimal point.';
	ELSIF octet_length(given::text) > most_bytes THEN
		problem := format('Its JSON text must be at most %s bytes, but is %s bytes.', most_bytes, octet_length(given::text));
	END IF;
	IF problem IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('argument "%s" is too large', argument),
			DETAIL = problem;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_json_size(text, jsonb, integer) IS
	'Refuse (22023) JSON that is too large to be stored. Called for new writes and not by constraints, so that old dumps restore';

CREATE OR REPLACE FUNCTION federated.first_names(names text[]) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT concat(array_to_string(names[:10], ', '),
				  CASE WHEN cardinality(names) > 10 THEN format(' and %s more', cardinality(names) - 10) END)
$$;
COMMENT ON FUNCTION federated.first_names(text[]) IS 'List the first ten names, and count the others';

CREATE OR REPLACE FUNCTION federated.base64url(data bytea) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT translate(encode(data, 'base64'), E'+/=\n', '-_') $$;
COMMENT ON FUNCTION federated.base64url(bytea) IS 'Base64 as tokens have it (RFC 4648, section 5), without padding';

CREATE OR REPLACE FUNCTION federated.shell_word(word text) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN word ~ '^[A-Za-z0-9_.-]+$' THEN word ELSE '''' || replace(word, '''', $q$'"'"'$q$) || '''' END;
COMMENT ON FUNCTION federated.shell_word(text) IS 'Quote a word for the shell, if it needs that';
