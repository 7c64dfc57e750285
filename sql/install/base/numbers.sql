-- Numbers and durations as text.

CREATE OR REPLACE FUNCTION federated.amount_of(value jsonb) RETURNS numeric
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN jsonb_typeof(value) = 'number' AND value BETWEEN '0' AND '1e12' THEN value::numeric END;
COMMENT ON FUNCTION federated.amount_of(jsonb) IS 'Return a count or a time from unchecked JSON, or NULL if it is none';

CREATE OR REPLACE FUNCTION federated.duration_words(seconds numeric) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN seconds < 1.5 THEN 'a second'
			WHEN seconds < 100 THEN round(seconds)::text || ' seconds'
			WHEN seconds < 100 * 60 THEN round(seconds / 60)::text || ' minutes'
			WHEN seconds < 48 * 3600 THEN trim_scale(round(seconds / 3600, 1))::text || ' hours'
			ELSE round(seconds / 86400)::text || ' days' END;
COMMENT ON FUNCTION federated.duration_words(numeric) IS 'Return a duration in the unit that suits it';

CREATE OR REPLACE FUNCTION federated.short_number(given float8) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE
		WHEN given IS NULL OR given = 0 OR given IN ('Infinity', '-Infinity', 'NaN') THEN given::text
		WHEN abs(given) >= 1e6 OR abs(given) < 1e-3 THEN regexp_replace(trim(to_char(given, '9.999EEEE')), E'\\.?0+e', 'e')
		ELSE trim_scale(round(given::numeric, greatest(0, 3 - floor(log(abs(given)::numeric))::integer)))::text END;
END
$$;
COMMENT ON FUNCTION federated.short_number(float8) IS 'A number with four digits that count, for people';

-- A promise must not be made smaller than it is by how it is printed.
CREATE OR REPLACE FUNCTION federated.short_bound(given float8) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	short CONSTANT text := federated.short_number(given);
BEGIN
	IF short IS NULL OR short::float8 >= given THEN
		RETURN short;
	END IF;
	RETURN federated.short_number((short::numeric + 10::numeric ^ (floor(log(short::numeric)) - 3))::float8);
END
$$;
COMMENT ON FUNCTION federated.short_bound(float8) IS 'A positive number with four digits that count, and never less than it is';

CREATE OR REPLACE FUNCTION federated.figure_text(figure jsonb, prefix text DEFAULT '') RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN figure ? 'is_mean' AND prefix = '' THEN 'mean ' ELSE '' END || round(v, digits)
		|| coalesce(' (' || prefix || round((figure -> 'low')::numeric, digits) || ' to ' || round((figure -> 'high')::numeric, digits) || ')', '')
		|| CASE WHEN figure ? 'is_mean' AND prefix <> '' THEN ' as a mean over sites,' ELSE '' END
	FROM CAST(figure -> 'value' AS numeric) v,
		 -- A wide interval must not round the value away.
		 greatest(abs(v), least(10, greatest(0, abs((figure -> 'low')::numeric), abs((figure -> 'high')::numeric)))) size,
		 CAST(CASE WHEN size = 0 OR size BETWEEN 0.01 AND 10 THEN 3 ELSE least(12, greatest(0, 2 - floor(log(size)))) END AS integer) digits
$$;
COMMENT ON FUNCTION federated.figure_text(jsonb, text) IS 'Format a value and its interval with the same number of decimals';

CREATE OR REPLACE FUNCTION federated.count_text(number jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT CASE jsonb_typeof(number) WHEN 'number' THEN to_char(number::numeric, 'FM999,999,999,999,990') END $$;
COMMENT ON FUNCTION federated.count_text(jsonb) IS 'Format a count with separators; NULL if it is not a number';
