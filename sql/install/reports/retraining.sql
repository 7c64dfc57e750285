-- Notices for a session that continues earlier work: absent and departed sites, and sessions that have not ended.

CREATE OR REPLACE FUNCTION federated.polled_lineage_size() RETURNS bigint
LANGUAGE sql IMMUTABLE RETURN 5000;
COMMENT ON FUNCTION federated.polled_lineage_size() IS
	'Return how much of a lineage a notice reads. The limit is low, because clients poll the session document';

CREATE OR REPLACE FUNCTION federated.attending_islands(session federated.sessions, among bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- Completed rounds would reveal a secret sample.
	needs_update CONSTANT boolean := session.status = 'completed' AND NOT federated.draws_islands(session.config);
	listed bigint[];
BEGIN
	IF session.started_at IS NULL AND session.config ? 'islands' THEN
		listed := federated.accepted_islands(session, federated.available_islands(session.workload_id,
			ARRAY(SELECT c.island_id FROM federated.consents c WHERE c.workload_id = session.workload_id)));
		-- The session cannot start without any of them, so one that is offline is awaited, not absent.
		IF cardinality(listed) <= (session.config -> 'min_participants')::integer THEN
			RETURN listed;
		END IF;
	END IF;
	IF session.started_at IS NULL THEN
		RETURN federated.accepted_islands(session, federated.qualified_islands(session.workload_id, among));
	END IF;
	RETURN ARRAY(SELECT p.island_id FROM federated.participants p
				 WHERE p.session_id = session.id AND (p.rounds_completed > 0 OR NOT needs_update));
END
$$;
COMMENT ON FUNCTION federated.attending_islands(federated.sessions, bigint[]) IS
	'List those of some Islands that can join a new session, all that it waits for, or all that take part or have'
	' trained in a started one';

CREATE OR REPLACE FUNCTION federated.base_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	base CONSTANT text := format('version %s', (federated.get_version(session.base_version_id)).version);
	lineage CONSTANT record := federated.check_lineage(session.base_version_id, federated.polled_lineage_size());
	missing bigint[];
	absent jsonb;
BEGIN
	IF lineage.joined <> '{}' THEN
		missing := federated.ids_except(lineage.joined, federated.attending_islands(session, lineage.joined));
	END IF;
	SELECT federated.island_summary(array_agg(i.host_id), array_agg(i.group_name)) INTO absent
	FROM federated.islands i WHERE i.id = ANY (missing);
	IF absent IS NOT NULL THEN
		RETURN NEXT federated.message('absent_sites', format('%s trained %s, but %s', absent ->> 'text', base, CASE
				WHEN session.status = 'completed' THEN 'did not train in this session'
				WHEN cardinality(missing) = 1 THEN 'is absent from this session'
				ELSE 'are absent from this session' END),
			ARRAY(SELECT jsonb_array_elements_text(absent -> 'names')));
	END IF;
	-- A result that inherits these updates has a notice of its own.
	IF session.finished_at IS NULL OR federated.starts_afresh(session.workload_id) THEN
		RETURN QUERY SELECT federated.departure_notices(
			'departed_in_base', format('the starting %s', base), lineage.departed, lineage.is_partial);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.base_notices(federated.sessions) IS
	'Name the Islands that trained a session''s base, and that are absent or have departed';

CREATE OR REPLACE FUNCTION federated.result_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	result CONSTANT federated.model_versions := federated.get_version(session.result_version_id);
	head CONSTANT federated.model_versions := federated.current_version(session.workload_id);
BEGIN
	RETURN QUERY SELECT federated.departure_notices(
		'departed_in_result', format('the result, version %s,', result.version), c.departed, c.is_partial)
	FROM federated.check_lineage(result.id, federated.polled_lineage_size()) c;
	IF head.id <> result.id AND head.published_at <= session.finished_at THEN
		RETURN QUERY SELECT federated.departure_notices(
			'departed_in_current', format('the current version, %s,', head.version), c.departed, c.is_partial)
		FROM federated.check_lineage(head.id, federated.polled_lineage_size()) c;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.result_notices(federated.sessions) IS
	'Name the departed Islands in a session''s result, and in an earlier version that is current instead';

CREATE OR REPLACE FUNCTION federated.unfinished_notice(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	oldest record;
BEGIN
	SELECT s.id, s.name, federated.sees_session(s.id) AS is_visible, count(*) OVER () - 1 AS others INTO oldest
	FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
	WHERE s.workload_id = session.workload_id AND s.finished_at IS NULL AND s.kind = 'training'
	  AND (session.id IS NULL OR s.id <> session.id AND s.created_at <= session.created_at)
	  AND (w.owner_role = federated.caller_name() OR federated.sees_session(s.id))
	ORDER BY s.created_at, s.name LIMIT 1;
	IF NOT FOUND THEN
		RETURN NULL;
	END IF;
	RETURN federated.message('unfinished_session', format('%s %s not ended, so this one does not build on %s',
			CASE WHEN oldest.is_visible THEN format('the earlier session "%s"', oldest.name)
				 ELSE 'an earlier session of another user' END,
			CASE oldest.others WHEN 0 THEN 'has' ELSE format('and %s more have', oldest.others) END,
			CASE oldest.others WHEN 0 THEN 'its result' ELSE 'their results' END),
		CASE WHEN oldest.is_visible THEN ARRAY[oldest.id::text] END);
END
$$;
COMMENT ON FUNCTION federated.unfinished_notice(federated.sessions) IS
	'Say that an earlier training session of the workload has not ended, if the caller sees it or owns the workload';

-- Sites have one definition, so they also evaluate the base by the session's options.
CREATE OR REPLACE FUNCTION federated.other_options_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := (SELECT w FROM federated.workloads w WHERE w.id = session.workload_id);
	base federated.model_versions;
	own jsonb;
	used jsonb;
BEGIN
	IF workload.earlier_trainings = '[]' OR session.finished_at IS NOT NULL AND session.result_version_id IS NULL THEN
		RETURN;
	END IF;
	SELECT * INTO base FROM federated.model_versions v WHERE v.id = session.base_version_id;
	own := federated.training_of(workload, base.version) -> 'options';
	used := coalesce((SELECT federated.training_of(workload, v.version) FROM federated.model_versions v
					  WHERE v.id = session.result_version_id), workload.training) -> 'options';
	RETURN QUERY
	SELECT federated.message('other_options', format(
		'version %s was trained with different options (%s), but this session evaluates it with the new ones',
		base.version, string_agg(key, ', ' ORDER BY key)), array_agg(key ORDER BY key))
	FROM jsonb_each(own) earlier FULL JOIN jsonb_each(used) later USING (key)
	WHERE earlier.value IS DISTINCT FROM later.value
	  AND (base.source_id IS NOT NULL OR workload.training ? 'public_examples')
	HAVING count(*) > 0;
END
$$;
COMMENT ON FUNCTION federated.other_options_notice(federated.sessions) IS
	'Say that a session''s base was trained with other options than the session uses; no row if it was not';

CREATE OR REPLACE FUNCTION federated.retraining_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.caller_island() IS NOT NULL THEN
		RETURN;
	END IF;
	RETURN QUERY SELECT federated.other_options_notice(session);
	IF session.kind <> 'training' THEN
		RETURN;
	END IF;
	RETURN QUERY
	SELECT n.notice
	FROM (SELECT federated.unfinished_notice(session) WHERE session.finished_at IS NULL
		  UNION ALL
		  SELECT federated.old_split_notice(session)
		  UNION ALL
		  -- Absence is the normal state of a device.
		  SELECT federated.base_notices(session)
		  WHERE NOT federated.is_intermittent(session.config)
			AND (session.finished_at IS NULL OR session.result_version_id IS NOT NULL)
		  UNION ALL
		  SELECT federated.result_notices(session) WHERE session.result_version_id IS NOT NULL) n (notice)
	WHERE n.notice IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.retraining_notices(federated.sessions) IS
	'List the notices that relate a planned or stored session to the earlier ones of its workload';
