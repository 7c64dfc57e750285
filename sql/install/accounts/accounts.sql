-- Accounts.
--
-- A credit is a number with six decimals. It is counted in millionths, as
-- bigint: sums are exact and have one order only.

CREATE OR REPLACE FUNCTION federated.credits(micro numeric) RETURNS numeric
LANGUAGE plpgsql IMMUTABLE STRICT PARALLEL SAFE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN trim_scale(micro / 1000000); END $$;
COMMENT ON FUNCTION federated.credits(numeric) IS 'Millionths of a credit as credits';

CREATE OR REPLACE FUNCTION federated.is_exact(credits numeric) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN credits NOT IN ('NaN', 'Infinity', '-Infinity') AND coalesce(scale(trim_scale(credits)), 7) <= 6; END $$;
COMMENT ON FUNCTION federated.is_exact(numeric) IS 'Whether a number of credits is a whole number of millionths';

CREATE OR REPLACE FUNCTION federated.micro_credits(argument text, credits numeric) RETURNS bigint
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument(argument, credits);
	IF NOT federated.is_exact(credits) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('argument "%s" is not a valid credit amount', argument),
			DETAIL = format('The amount must have at most six decimal places, but is %s.', left(credits::text, 100));
	ELSIF abs(credits) > 9000000000000 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'numeric_value_out_of_range',
			MESSAGE = format('argument "%s" is out of range', argument),
			DETAIL = format('The amount must be at most 9000000000000 credits, but is %s.', left(credits::text, 100));
	END IF;
	RETURN credits * 1000000;
END
$$;
COMMENT ON FUNCTION federated.micro_credits(text, numeric) IS
	'Credits as millionths, exactly, or an error (22004, 22023, 22003) that names the argument';

CREATE OR REPLACE FUNCTION federated.find_account(kind text, holder text) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT a.id FROM federated.accounts a WHERE a.kind = find_account.kind AND a.holder = find_account.holder);
END
$$;
COMMENT ON FUNCTION federated.find_account(text, text) IS 'An account by its kind and holder; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.open_account(kind text, holder text) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	INSERT INTO federated.accounts (kind, holder) SELECT open_account.kind, open_account.holder
	WHERE federated.find_account(open_account.kind, open_account.holder) IS NULL
	ON CONFLICT DO NOTHING;
	RETURN federated.find_account(open_account.kind, open_account.holder);
END
$$;
COMMENT ON FUNCTION federated.open_account(text, text) IS 'An account by its kind and holder, opened if there is none';

CREATE OR REPLACE FUNCTION federated.sees_account(kind text, holder text) RETURNS boolean
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE kind
		WHEN 'owner' THEN holder = federated.caller_name()
		WHEN 'island' THEN holder = (SELECT i.host_id FROM federated.islands i WHERE i.id = federated.caller_island())
		WHEN 'escrow' THEN EXISTS (SELECT FROM federated.sessions s
								   WHERE s.id = sees_account.holder::uuid AND s.owner_role = federated.caller_name())
		ELSE false END;
END
$$;
COMMENT ON FUNCTION federated.sees_account(text, text) IS 'Whether an account is the caller''s own, or of a session of the caller''s';
GRANT EXECUTE ON FUNCTION federated.sees_account(text, text), federated.credits(numeric)
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;
