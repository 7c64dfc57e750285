-- The former entry points of continued sessions, until planning and starting a session call the new ones.

CREATE OR REPLACE FUNCTION federated.continued_session(session federated.sessions) RETURNS federated.sessions
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT federated.earlier_part(session.workload_id, session.total_rounds, session.given) $$;
COMMENT ON FUNCTION federated.continued_session(federated.sessions) IS 'See earlier_part()';

CREATE OR REPLACE FUNCTION federated.hold_earlier_parts(session_id uuid, planned federated.sessions) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT FROM federated.sessions s WHERE s.id = ANY (federated.session_parts(planned)) FOR KEY SHARE $$;
COMMENT ON FUNCTION federated.hold_earlier_parts(uuid, federated.sessions) IS 'See lock_earlier_part()';

CREATE OR REPLACE FUNCTION federated.noise_veto_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT NULL::jsonb WHERE false $$;
COMMENT ON FUNCTION federated.noise_veto_notice(federated.sessions) IS 'See require_choice()';
