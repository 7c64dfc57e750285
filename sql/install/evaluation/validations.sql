-- Recognises the sessions that validate, and the runs that they belong to.

CREATE OR REPLACE FUNCTION federated.validation_kind(part federated.sessions) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE part.kind WHEN 'fold' THEN 'folds' ELSE 'leave_one_site_out' END;
END
$$;
COMMENT ON FUNCTION federated.validation_kind(federated.sessions) IS
	'Return the kind of estimate that a part contributes to';

CREATE OR REPLACE FUNCTION federated.validation_key(part federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN encode(sha256(convert_to(part.workload_id || federated.validation_kind(part)
		|| ((part.config -> 'validation') - '{fold,left_out}'::text[])::text, 'UTF8')), 'hex');
END
$$;
COMMENT ON FUNCTION federated.validation_key(federated.sessions) IS
	'Return a key that all parts of one run share; NULL for any other session';

CREATE OR REPLACE FUNCTION federated.validation_runs(workload_id bigint, only_visible boolean DEFAULT true)
RETURNS TABLE (key text, version integer, parts federated.sessions[])
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.validation_key(s), (s.config #> '{validation,version}')::integer,
		   array_agg(s ORDER BY s.created_at, s.config #> '{validation,fold}',
								s.config #>> '{validation,left_out}' COLLATE "C", s.kind = 'evaluation')
	FROM federated.sessions s
	WHERE s.workload_id = validation_runs.workload_id AND s.config ? 'validation'
	  AND (NOT only_visible OR federated.sees_session(s.id))
	GROUP BY 1, 2 ORDER BY max(s.created_at) DESC
$$;
COMMENT ON FUNCTION federated.validation_runs(bigint, boolean) IS
	'List a workload''s runs, the newest first, each with its parts in order';

CREATE OR REPLACE FUNCTION federated.validates(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN session.kind IN ('evaluation', 'fold'); END $$;
COMMENT ON FUNCTION federated.validates(federated.sessions) IS 'Return whether a session evaluates without training, or on a fold';
