-- Differential privacy: rows that only administrators see.
--
-- Of a private session, what a single Island sent is for the administrator and
-- the Island itself: its update's norm, metrics, samples and digest have no
-- noise. Where Islands are drawn (dp_sampling poisson or fixed), privacy gains
-- from nobody knowing who was in a round, so nothing that tells is for anybody
-- else either. The policies are restrictive: they take away from what the others
-- let through.

CREATE OR REPLACE FUNCTION federated.tells_update(kind text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN kind IN ('update_accepted', 'evaluation_accepted'); END $$;
COMMENT ON FUNCTION federated.tells_update(text) IS 'Whether events of a kind tell of a single update: its samples, its digest';

CREATE OR REPLACE FUNCTION federated.tells_cohort(kind text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN kind IN ('islands_drawn', 'participant_dropped', 'participant_returned', 'update_accepted', 'evaluation_accepted'); END $$;
COMMENT ON FUNCTION federated.tells_cohort(text) IS 'Whether events of a kind tell who was in a round';

-- Asked once for each query, not for each row; nothing for the administrator.
CREATE OR REPLACE FUNCTION federated.secret_sessions(drawn boolean) RETURNS SETOF uuid
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.caller_is('federated_admin') THEN
		RETURN QUERY SELECT s.id FROM federated.sessions s
		WHERE federated.is_private(s.config) AND (NOT drawn OR federated.draws_islands(s.config));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.secret_sessions(boolean) IS
	'Private sessions whose single updates the caller may not know; drawn: those of which it may not know who is in a round';

-- Policies ask with the caller's rights, so everybody can. Who does not know a session learns nothing from the digest of its random id.
CREATE OR REPLACE FUNCTION federated.secret_digests(drawn boolean) RETURNS SETOF bytea
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN QUERY SELECT sha256(uuid_send(s)) FROM federated.secret_sessions(drawn) s; END $$;
COMMENT ON FUNCTION federated.secret_digests(boolean) IS 'The same for policies: SHA-256 of each id';

CREATE OR REPLACE FUNCTION federated.secret_rounds(drawn boolean) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 100
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT r.id FROM federated.rounds r WHERE r.session_id IN (SELECT federated.secret_sessions(drawn));
END
$$;
COMMENT ON FUNCTION federated.secret_rounds(boolean) IS 'Rounds of those sessions';
GRANT EXECUTE ON FUNCTION federated.tells_update(text), federated.tells_cohort(text), federated.secret_digests(boolean),
	federated.secret_rounds(boolean)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
