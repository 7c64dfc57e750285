-- The Islands whose updates are in a version.
--
-- A lineage is a chain of stages: the version, the base of its session, the base of that one's session, and so on back
-- to an import. Each stage adds the updates of one session, up to the stage's round. A part that cannot be traced, or
-- that the caller may not see, is reported as a gap.

CREATE OR REPLACE FUNCTION federated.previous_stage(version_id bigint) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	stage CONSTANT federated.model_versions := federated.get_version(version_id);
BEGIN
	IF stage.parent_id IS NULL THEN
		-- An import of weights that were exported from this workload has their history.
		RETURN (SELECT min(v.id) FROM federated.model_versions v
				WHERE v.workload_id = stage.workload_id AND v.digest = stage.digest AND v.id < stage.id);
	ELSIF federated.starts_afresh(stage.workload_id) THEN
		RETURN NULL;
	END IF;
	RETURN coalesce((SELECT v.id FROM federated.model_versions v
					 WHERE v.workload_id = stage.workload_id
					   AND v.version = (stage.provenance ->> 'base_version')::integer), stage.parent_id);
END
$$;
COMMENT ON FUNCTION federated.previous_stage(bigint) IS
	'Return the version whose updates a version has inherited, or NULL';

CREATE OR REPLACE FUNCTION federated.lineage_stages(VARIADIC version_ids bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY(
		WITH RECURSIVE stages (id) AS (
			SELECT unnest(version_ids)
			UNION
			SELECT federated.previous_stage(s.id) FROM stages s WHERE s.id IS NOT NULL)
		SELECT s.id FROM stages s WHERE s.id IS NOT NULL);
END
$$;
COMMENT ON FUNCTION federated.lineage_stages(bigint[]) IS 'List some versions and all their previous stages';

CREATE OR REPLACE FUNCTION federated.first_updates(session_id uuid)
RETURNS TABLE (host_id text, group_name text, first_round integer)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN QUERY
	SELECT i.host_id, i.group_name, sent.first_round
	FROM (SELECT u.island_id, min(r.round_no) AS first_round
		  FROM federated.rounds r, LATERAL (
			  SELECT a.island_id FROM federated.updates a WHERE a.round_id = r.id AND a.state = 'accepted' OFFSET 0) u
		  WHERE r.session_id = first_updates.session_id AND r.kind = 'train' AND r.state = 'closed'
		  GROUP BY u.island_id) sent,
		LATERAL (SELECT a.host_id, a.group_name FROM federated.islands a WHERE a.id = sent.island_id OFFSET 0) i;
END
$$;
COMMENT ON FUNCTION federated.first_updates(uuid) IS
	'List the Islands that trained in an existing session, each with its first round';

-- This starts from the Islands outside groups, so its cost does not depend on the size of the session's fleet.
CREATE OR REPLACE FUNCTION federated.ungrouped_trainers(session_id uuid, last_round integer) RETURNS SETOF text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN QUERY
	SELECT i.host_id
	FROM (SELECT a.id, a.host_id FROM federated.islands a WHERE a.group_name IS NULL ORDER BY a.id LIMIT 200) i
	WHERE (SELECT true
		   FROM federated.participants p JOIN federated.rounds r ON r.session_id = p.session_id, LATERAL (
			   SELECT FROM federated.updates a
			   WHERE a.round_id = r.id AND a.island_id = p.island_id AND a.state = 'accepted' OFFSET 0) u
		   WHERE p.session_id = ungrouped_trainers.session_id AND p.island_id = i.id
			 AND r.kind = 'train' AND r.state = 'closed' AND r.round_no <= last_round LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.ungrouped_trainers(uuid, integer) IS
	'List those of the first 200 Islands outside groups that trained in a session up to a round';

CREATE OR REPLACE FUNCTION federated.stage_sources(stage federated.model_versions, secret_sessions uuid[],
												   is_too_large boolean)
RETURNS TABLE (host_id text, group_name text, gap text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	made_by CONSTANT uuid := (federated.full_version(stage)).session_id;
BEGIN
	-- The version decides who sees the participants, because the session may have been deleted.
	gap := CASE WHEN stage.parent_id IS NULL THEN 'imported'
				WHEN NOT federated.sees_reports(stage.owner_role, stage.workload_id)
					OR made_by = ANY (secret_sessions) THEN 'hidden'
				WHEN is_too_large THEN 'too_large' END;
	IF gap = 'too_large' THEN
		RETURN QUERY
		SELECT site, NULL::text, NULL::text FROM federated.ungrouped_trainers(made_by, stage.round_no) site
		UNION ALL
		SELECT t.site, NULL, NULL FROM federated.kept_trainers t WHERE t.session_id = made_by AND t.members IS NULL;
	END IF;
	IF gap IS NOT NULL THEN
		RETURN NEXT;
		RETURN;
	END IF;
	RETURN QUERY
	SELECT f.host_id, f.group_name, NULL FROM federated.first_updates(made_by) f WHERE f.first_round <= stage.round_no
	UNION ALL
	-- A deleted session keeps its sites, but no name of a group's member.
	SELECT t.site, NULL, CASE WHEN t.members IS NOT NULL THEN 'not_recorded' END FROM federated.kept_trainers t
	WHERE t.session_id = made_by
	UNION ALL
	SELECT NULL, NULL, 'parent_coordinator'
	WHERE EXISTS (SELECT FROM federated.sessions s WHERE s.id = made_by AND s.upper_session IS NOT NULL)
	   OR EXISTS (SELECT FROM federated.model_versions v
				  WHERE v.session_id = made_by AND v.provenance ? 'upper_session');
	IF NOT FOUND THEN
		gap := 'not_recorded';
		RETURN NEXT;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.stage_sources(federated.model_versions, uuid[], boolean) IS
	'List the Islands whose updates one stage has added, and its gaps, as far as the caller may know them';

-- A stage's size reflects the time to read it: looking up an Island takes about as long as scanning 20 updates.
CREATE OR REPLACE FUNCTION federated.excess_stages(stages bigint[], max_size bigint) RETURNS bigint[]
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY(
		SELECT s.id
		FROM (SELECT v.id, size, sum(size) FILTER (WHERE size <= max_size) OVER (ORDER BY v.id DESC) AS total
			  FROM federated.model_versions v, LATERAL (
				  SELECT (v.provenance ->> 'participants')::bigint
						 + coalesce((v.provenance ->> 'updates')::bigint, 0) / 20) stage (size)
			  WHERE v.id = ANY (stages)) s
		WHERE greatest(s.size, s.total) > max_size);
END
$$;
COMMENT ON FUNCTION federated.excess_stages(bigint[], bigint) IS
	'List the stages that do not fit into a total size, if the newest ones come first';

-- By default the work is limited, because the long history of a fleet must not make a card or a rollback time out.
CREATE OR REPLACE FUNCTION federated.lineage_islands(stages bigint[], max_size bigint DEFAULT 120000)
RETURNS TABLE (island_id bigint, host_id text, group_name text, status text, departed boolean, gap text,
			   added_in integer[])
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	secret CONSTANT uuid[] := ARRAY(SELECT federated.secret_sessions(true));
	excess CONSTANT bigint[] := federated.excess_stages(stages, max_size);
	workload CONSTANT bigint := (SELECT v.workload_id FROM federated.model_versions v WHERE v.id = stages[1]);
	suspended CONSTANT text[] := ARRAY(SELECT g.host_id FROM federated.islands g
									   WHERE g.suspended_at IS NOT NULL AND g.max_islands IS NOT NULL);
BEGIN
	RETURN QUERY
	SELECT t.id, t.host_id, t.group_name, today.status, nullif(today.status, 'unknown') <> 'joined', t.gap, t.added_in
	FROM (SELECT i.id, s.host_id, s.group_name, s.gap, i.suspended_at, i.retired_at, array_agg(v.version) AS added_in
		  FROM federated.model_versions v CROSS JOIN federated.stage_sources(v, secret, v.id = ANY (excess)) s
		  -- An Island that is younger than the version has only taken over the name of a removed one.
		  LEFT JOIN LATERAL (SELECT a.id, a.suspended_at, a.retired_at FROM federated.islands a
							 WHERE a.host_id = s.host_id AND a.registered_at <= v.created_at OFFSET 0) i ON true
		  WHERE v.id = ANY (stages) GROUP BY 1, 2, 3, 4, 5, 6) t,
		LATERAL (SELECT CASE
			WHEN t.host_id IS NULL THEN 'unknown'
			WHEN t.id IS NULL THEN 'removed'
			WHEN t.suspended_at IS NOT NULL OR t.group_name = ANY (suspended) THEN 'suspended'
			WHEN t.retired_at IS NOT NULL THEN 'retired'
			WHEN (SELECT true FROM federated.consents c WHERE c.island_id = t.id AND c.workload_id = workload)
				THEN 'joined'
			-- If a group's members were not recorded, any of them may have left.
			WHEN t.gap IS NOT NULL AND (
				SELECT true FROM federated.islands m JOIN federated.consents c ON c.island_id = m.id
				WHERE m.group_name = t.host_id AND m.retired_at IS NULL AND c.workload_id = workload LIMIT 1)
				THEN 'unknown'
			ELSE 'left' END OFFSET 0) today (status);
END
$$;
COMMENT ON FUNCTION federated.lineage_islands(bigint[], bigint) IS
	'List the Islands and gaps of some stages of one workload, with their status today and the stages'' numbers';

CREATE OR REPLACE FUNCTION federated.read_version_islands(version_id bigint)
RETURNS TABLE (host_id text, group_name text, status text, departed boolean, gap text, since_version integer)
LANGUAGE plpgsql STABLE SECURITY DEFINER ROWS 10
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.knows_version(federated.get_version(version_id)) THEN
		RETURN QUERY
		SELECT l.host_id, l.group_name, l.status, l.departed, l.gap, (SELECT min(n) FROM unnest(l.added_in) n)
		FROM federated.lineage_islands(federated.lineage_stages(version_id), max_size => NULL) l;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.read_version_islands(bigint) IS
	'Return the rows of federated.version_islands for one version';
GRANT EXECUTE ON FUNCTION federated.read_version_islands(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION federated.island_summary(host_ids text[], group_names text[], most integer DEFAULT 5)
RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	names text[];
	labels text[];
BEGIN
	SELECT array_agg(s.name ORDER BY s.name), array_agg(federated.site_label(s.name, s.members) ORDER BY s.name)
	INTO names, labels
	FROM (SELECT coalesce(i.group_name, i.host_id) COLLATE "C", nullif(count(i.group_name), 0)
		  FROM unnest(host_ids, CASE WHEN cardinality(host_ids) > most THEN group_names END) i (host_id, group_name)
		  GROUP BY 1) s (name, members);
	RETURN jsonb_build_object('count', cardinality(host_ids), 'names', names[:most],
		'text', array_to_string(labels[:most], ', ')
			|| CASE WHEN cardinality(names) > most THEN format(' and %s more', cardinality(names) - most) ELSE '' END);
END
$$;
COMMENT ON FUNCTION federated.island_summary(text[], text[], integer) IS
	'Count some Islands, and name at most so many. If there are more, a group stands for its members';

CREATE OR REPLACE FUNCTION federated.stated_sources(version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		WITH sources AS (SELECT * FROM federated.lineage_islands(federated.lineage_stages(version.id)))
		SELECT jsonb_build_object(
			'islands', (SELECT federated.island_summary(array_agg(s.host_id), array_agg(s.group_name), 50)
						FROM sources s WHERE s.host_id IS NOT NULL),
			'departed', (SELECT federated.island_summary(array_agg(s.host_id), array_agg(s.group_name), 50)
						 FROM sources s WHERE s.departed),
			'gaps', ARRAY(SELECT DISTINCT s.gap FROM sources s WHERE s.gap IS NOT NULL ORDER BY 1)));
END
$$;
COMMENT ON FUNCTION federated.stated_sources(federated.model_versions) IS
	'Summarize federated.version_islands for the provenance of a version';

CREATE OR REPLACE FUNCTION federated.site_label(site text, members bigint) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT site || coalesce(' (' || members || CASE members WHEN 1 THEN ' member)' ELSE ' members)' END, '')
$$;
COMMENT ON FUNCTION federated.site_label(text, bigint) IS 'Name a site, and a group with the number of its members';
