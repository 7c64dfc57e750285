-- Encodings of updates: what a session asks for, and what it takes.
--
-- Every open session takes f32, f16 and bf16, which old Islands send whatever is
-- asked for. int8 and top_k are taken only where the session asks for them.

CREATE OR REPLACE FUNCTION federated.is_packed(encoding text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN encoding IN ('int8', 'top_k'); END $$;
COMMENT ON FUNCTION federated.is_packed(text) IS 'Whether an encoding sends less than each value by itself';

-- Islands compute the same number: float8 in both.
CREATE OR REPLACE FUNCTION federated.session_encoding(config jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN config ->> 'update_encoding' = 'top_k' THEN 'top_k:' || greatest(1, ceil((config ->> 'top_k_fraction')::float8 * 2016))
				ELSE config ->> 'update_encoding' END
$$;
COMMENT ON FUNCTION federated.session_encoding(jsonb) IS 'The encoding that a config asks for, with all that the length of an update depends on';

CREATE OR REPLACE FUNCTION federated.stored_encoding(round_id bigint, encoding text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF encoding <> 'top_k' THEN
		RETURN encoding;
	END IF;
	RETURN (SELECT federated.session_encoding(s.config || '{"update_encoding": "top_k"}')
			FROM federated.rounds r JOIN federated.sessions s ON s.id = r.session_id WHERE r.id = round_id);
END
$$;
COMMENT ON FUNCTION federated.stored_encoding(bigint, text) IS
	'The encoding of an update with all that its length depends on: top_k with how many values of a page travel; NULL: none was asked for';

CREATE OR REPLACE FUNCTION federated.takes_encoding(round federated.rounds, encoding text) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.is_packed(encoding) THEN
		RETURN true;
	END IF;
	RETURN EXISTS (SELECT FROM federated.sessions s
				   WHERE s.id = round.session_id AND s.config ->> 'update_encoding' = encoding);
END
$$;
COMMENT ON FUNCTION federated.takes_encoding(federated.rounds, text) IS 'Whether a round takes updates in an encoding, masks aside';

CREATE OR REPLACE FUNCTION federated.require_update_encoding(encoding text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument('encoding', encoding);
	IF encoding NOT IN ('f32', 'f16', 'bf16', 'int8', 'top_k') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "encoding" is not valid',
			DETAIL = format('The value must be f32, f16, bf16, int8 or top_k, but is "%s".', left(encoding, 100));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_update_encoding(text) IS 'Refuse (22004, 22023) what is not the name of an encoding of updates';
