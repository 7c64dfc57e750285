-- Hints in the caller's interface. They are written for SQL, which a user with only a token cannot run.
--
-- Over HTTP, with_routes() rewrites the hint of every error and warning. A hint needs by_interface() only if fed has a
-- command for it, or if it is a query. sql/hints.sql lists the hints that are left with SQL.

CREATE OR REPLACE FUNCTION federated.by_interface(sql text, fed text DEFAULT NULL, http text DEFAULT NULL) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(CASE WHEN federated.claimed_program() ~ '^fed(/|$)' THEN fed END,
					CASE WHEN current_setting('request.headers', true) <> '' THEN http END, sql);
END
$$;
COMMENT ON FUNCTION federated.by_interface(text, text, text) IS 'Choose the wording of a hint that the caller can use';

CREATE OR REPLACE FUNCTION federated.with_routes(hint text) RETURNS text
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	api CONSTANT oid := 'federated_api'::regnamespace;
	part text[];
BEGIN
	FOR part IN SELECT regexp_matches(hint, '((?:SELECT (?:[*] FROM )?)?federated[_.]([a-z_]+)[(]([^)]*)[)](;?))', 'g')
	LOOP
		CONTINUE WHEN NOT EXISTS (SELECT FROM pg_proc p WHERE p.proname = part[2]::name AND p.pronamespace = api);
		hint := replace(hint, part[1], concat('POST /api/v1/federated/rpc/', part[2],
											  ' (' || nullif(part[3], '') || ')', replace(part[4], ';', '.')));
	END LOOP;
	FOR part IN SELECT regexp_matches(hint, '([Tt]he view federated[.]([a-z_]+))', 'g')
	LOOP
		CONTINUE WHEN NOT EXISTS (SELECT FROM pg_class c WHERE c.relname = part[2]::name AND c.relnamespace = api);
		hint := replace(hint, part[1], 'GET /api/v1/federated/' || part[2]);
	END LOOP;
	RETURN hint;
END
$$;
COMMENT ON FUNCTION federated.with_routes(text) IS 'Replace the functions and views in a hint by their HTTP routes';
