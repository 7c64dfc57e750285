-- Reading the pages of updates and versions in SQL.

CREATE OR REPLACE FUNCTION federated.round_with_updates(session_id uuid, round integer) RETURNS federated.rounds
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions := federated.get_session(session_id);
	found_row federated.rounds;
BEGIN
	SELECT * INTO found_row FROM federated.rounds r
	WHERE r.session_id = session.id AND r.kind = 'train' AND r.round_no = coalesce(round_with_updates.round, r.round_no)
	ORDER BY r.round_no DESC LIMIT 1;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = CASE WHEN round IS NULL THEN format('session %s has no round yet', session_id)
						   ELSE format('session %s has no round %s', session_id, round) END;
	ELSIF found_row.state NOT IN ('open', 'aggregating') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the updates of round %s are no longer stored', found_row.round_no),
			DETAIL = format('The state of the round is "%s". Updates are deleted when their round ends.', found_row.state);
	ELSIF federated.uses_secagg(session.config) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the updates of round %s are masked', found_row.round_no),
			DETAIL = 'With secure aggregation, individual updates are indistinguishable from noise; only their sum is meaningful.';
	END IF;
	RETURN found_row;
END
$$;
COMMENT ON FUNCTION federated.round_with_updates(uuid, integer) IS
	'A round that still has its updates, the newest if none is named, or an error (P0002, 55000)';

CREATE OR REPLACE FUNCTION @extschema@.federated_update_pages(session_id uuid, round integer DEFAULT NULL)
RETURNS TABLE (host_id text, num_samples bigint, weight float8, page_no integer, data bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	relation name;
	looked_at federated.rounds;
	own record;
	pages record;
	returned bigint;
BEGIN
	PERFORM federated.require_role('federated_admin', 'read updates');
	looked_at := federated.round_with_updates(session_id, round);
	-- Locks them all first: the round may end while the first are read.
	FOR relation IN
		SELECT DISTINCT v.relation FROM federated.updates u JOIN federated.vectors v ON v.id = u.vector_id
		WHERE u.round_id = looked_at.id AND u.state = 'accepted'
	LOOP
		EXECUTE format('SELECT FROM federated.%I LIMIT 0', relation);
	END LOOP;

	FOR own IN
		SELECT i.host_id, u.num_samples, v AS vector,
			   coalesce(u.weight, c.samples::float8 / (sum(c.samples) OVER ())::float8) AS weight
		FROM federated.updates u JOIN federated.islands i ON i.id = u.island_id JOIN federated.vectors v ON v.id = u.vector_id
		JOIN federated.sessions s ON s.id = looked_at.session_id
		CROSS JOIN LATERAL federated.counted_samples(u.island_id, s.workload_id, u.num_samples) c (samples)
		WHERE u.round_id = looked_at.id AND u.state = 'accepted'
		ORDER BY i.host_id COLLATE "C"
	LOOP
		pages := federated.pages_query(own.vector);
		RETURN QUERY EXECUTE format('SELECT $1, $2, $3, q.page_no, q.data FROM (%s) q', pages.query)
			USING own.host_id, own.num_samples, own.weight;
		GET DIAGNOSTICS returned = ROW_COUNT;
		PERFORM federated.require_pages(own.vector, pages.pages, returned);
	END LOOP;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_update_pages(uuid, integer) IS
	'Return the accepted updates of an open round, by default the newest, with 2,016 float32 values per row. Until the'
	' round closes, weight is the update''s fraction of the samples';
GRANT EXECUTE ON FUNCTION @extschema@.federated_update_pages(uuid, integer) TO federated_admin;

CREATE OR REPLACE FUNCTION @extschema@.federated_version_pages(version_id bigint)
RETURNS TABLE (page_no integer, data bytea)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions := federated.get_ready_version(version_id);
	vector federated.vectors;
	pages record;
	returned bigint;
BEGIN
	PERFORM federated.require_version_reader(version_id);
	SELECT * INTO STRICT vector FROM federated.vectors v WHERE v.id = version.vector_id;
	pages := federated.pages_query(vector);
	RETURN QUERY EXECUTE pages.query;
	GET DIAGNOSTICS returned = ROW_COUNT;
	PERFORM federated.require_pages(vector, pages.pages, returned);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_version_pages(bigint) IS
	'Return the trained values of a version, 2,016 float32 values per row';
GRANT EXECUTE ON FUNCTION @extschema@.federated_version_pages(bigint)
	TO federated_admin, federated_creator, federated_island;
