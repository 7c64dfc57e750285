-- Predicates on a session's config. They read no table, so every layer may use them.

CREATE OR REPLACE FUNCTION federated.is_private(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN config ? 'dp_sigma'; END $$;
COMMENT ON FUNCTION federated.is_private(jsonb) IS 'Whether a session with this config promises differential privacy';

CREATE OR REPLACE FUNCTION federated.protects_records(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN config ? 'dp_record'; END $$;
COMMENT ON FUNCTION federated.protects_records(jsonb) IS 'Whether a session with this config has record-level differential privacy';

CREATE OR REPLACE FUNCTION federated.promises_conversations(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN config @> '{"dp_record": {"conversations": true}}'; END $$;
COMMENT ON FUNCTION federated.promises_conversations(jsonb) IS
	'Return whether a session with this config states its epsilon for one conversation';

CREATE OR REPLACE FUNCTION federated.withholds_samples(round federated.rounds) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN (SELECT federated.protects_records(s.config) FROM federated.sessions s WHERE s.id = round.session_id); END $$;
COMMENT ON FUNCTION federated.withholds_samples(federated.rounds) IS 'Whether the one sample that each update of a round reports is only a placeholder';

CREATE OR REPLACE FUNCTION federated.uses_secagg(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce((config -> 'secure_aggregation')::boolean, false); END $$;
COMMENT ON FUNCTION federated.uses_secagg(jsonb) IS 'Whether a session''s config asks for secure aggregation';

CREATE OR REPLACE FUNCTION federated.verifies_keys(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN federated.uses_secagg(config) AND NOT config @> '{"secagg_mode": "semi_honest"}'; END $$;
COMMENT ON FUNCTION federated.verifies_keys(jsonb) IS
	'Return whether the Islands of a session with this config must have verified each other''s identity keys';

CREATE OR REPLACE FUNCTION federated.is_distributed(config jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT coalesce(config ? 'dp_sigma' AND config -> 'secure_aggregation' = 'true', false) $$;
COMMENT ON FUNCTION federated.is_distributed(jsonb) IS
	'Whether the Islands of a session with this config add its noise together, before they mask their updates';

CREATE OR REPLACE FUNCTION federated.is_buffered(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN config ? 'buffer_size'; END $$;
COMMENT ON FUNCTION federated.is_buffered(jsonb) IS 'Whether Islands of a session with this config train on while rounds close';

CREATE OR REPLACE FUNCTION federated.is_intermittent(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN config @> '{"intermittent": true}'; END $$;
COMMENT ON FUNCTION federated.is_intermittent(jsonb) IS 'Whether the Islands of a session with this config may go offline without notice';

CREATE OR REPLACE FUNCTION federated.session_kind(total_rounds integer, config jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN total_rounds = 0 THEN 'evaluation' WHEN config -> 'validation' ? 'fold' THEN 'fold'
				WHEN config ? 'validation' THEN 'left_out' ELSE 'training' END;
END
$$;
COMMENT ON FUNCTION federated.session_kind(integer, jsonb) IS
	'Derive the kind of a session from its request. After that, read federated.sessions.kind';

CREATE OR REPLACE FUNCTION federated.draws_islands(config jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce(config ->> 'dp_sampling', 'none') <> 'none'; END $$;
COMMENT ON FUNCTION federated.draws_islands(jsonb) IS
	'Whether who is in a round of a session with this config is drawn in secret';
