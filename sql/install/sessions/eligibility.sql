-- Islands: which workloads they accept, and whether they meet what these ask for.

CREATE OR REPLACE FUNCTION federated.withdraw_consent(island federated.islands, workload_id bigint) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Twice, because a concurrent federated_undelete() can move the consent back between the two statements.
	FOR attempt IN 1 .. 2 LOOP
		DELETE FROM federated.consents c WHERE c.island_id = island.id AND c.workload_id = withdraw_consent.workload_id;
		IF NOT FOUND THEN
			UPDATE federated.trash t
			SET content = jsonb_set(t.content, '{consents}',
									jsonb_path_query_array(t.content, '$.consents[*] ? (@.island_id != $id)', jsonb_build_object('id', island.id)))
			WHERE t.workload_id = withdraw_consent.workload_id AND t.content -> 'consents' @> jsonb_build_array(jsonb_build_object('island_id', island.id));
		END IF;
		IF FOUND THEN
			RETURN true;
		END IF;
	END LOOP;
	RETURN false;
END
$$;
COMMENT ON FUNCTION federated.withdraw_consent(federated.islands, bigint) IS
	'Delete an Island''s consent to a workload, also if the workload is in the trash; false if there was none';

CREATE OR REPLACE FUNCTION @extschema@.federated_refuse_workload(workload_id bigint, workload text DEFAULT NULL) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
	named record;
	island federated.islands;
BEGIN
	FOR named IN
		SELECT k.id, k.name
		FROM (SELECT w.id, w.name FROM federated.workloads w UNION SELECT t.workload_id, t.workload FROM federated.trash t WHERE t.version IS NULL) k
		WHERE coalesce(k.id = federated_refuse_workload.workload_id, k.name = federated_refuse_workload.workload) ORDER BY k.id
	LOOP
		FOR island IN SELECT me.* UNION ALL SELECT * FROM federated.members_of(me)
		LOOP
			IF federated.withdraw_consent(island, named.id) THEN
				PERFORM federated.log_event(NULL, 'workload_refused', jsonb_build_object('host_id', island.host_id, 'workload', named.name));
				-- A session may be waiting for this Island.
				PERFORM federated.wake_worker() WHERE island.group_name IS NULL;
			END IF;
		END LOOP;
	END LOOP;
	-- An unknown id is an error. An unknown name is not: its workload was deleted permanently, with all consents.
	IF NOT FOUND AND (workload_id IS NOT NULL OR workload IS NULL) THEN
		PERFORM federated.get_workload(workload_id);
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_refuse_workload(bigint, text) IS
	'Withdraw consent to train a workload, even one in the trash. If workload_id is NULL, the argument workload gives its'
	' name. A group withdraws the consent of all its members. Use federated_leave() to leave running sessions';
GRANT EXECUTE ON FUNCTION @extschema@.federated_refuse_workload(bigint, text) TO federated_island;

CREATE OR REPLACE FUNCTION federated.match_in_time(capabilities jsonb, predicate jsonpath, milliseconds integer) RETURNS boolean
LANGUAGE c IMMUTABLE STRICT
AS 'MODULE_PATHNAME', 'federated_match_in_time';
COMMENT ON FUNCTION federated.match_in_time(jsonb, jsonpath, integer) IS
	'jsonb_path_match(), silent, or an error (54000) if it takes longer';

-- Creators read it: it says what is asked for, and not what the Island has.
CREATE OR REPLACE FUNCTION federated.unmet_requirement(requirements jsonb, capabilities jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	missing text;
BEGIN
	SELECT string_agg(tag, ', ' ORDER BY tag) INTO missing
	FROM jsonb_array_elements_text(coalesce(requirements -> 'tags', '[]')) tag
	WHERE NOT coalesce(capabilities -> 'tags', '[]') ? tag;
	IF missing IS NOT NULL THEN
		RETURN format('lacks tags: %s', missing);
	END IF;

	SELECT string_agg(format('needs %s of at least %s', key, value), '; ' ORDER BY key)
	INTO missing
	FROM jsonb_each(coalesce(requirements -> 'minimum', '{}'))
	WHERE CASE WHEN jsonb_typeof(capabilities -> key) = 'number'
			   THEN (capabilities -> key)::numeric < value::numeric ELSE true END;
	IF missing IS NOT NULL THEN
		RETURN missing;
	END IF;

	IF requirements ? 'predicate'
		AND NOT coalesce(federated.match_in_time(capabilities, (requirements ->> 'predicate')::jsonpath, 1000), false) THEN
		RETURN format('does not satisfy %s', requirements ->> 'predicate');
	END IF;
	RETURN NULL;
-- "silent" silences only some errors.
EXCEPTION WHEN OTHERS THEN
	RETURN format('could not be checked against the requirements: %s', regexp_replace(SQLERRM, '"[^"]*"', 'a value', 'g'));
END
$$;
COMMENT ON FUNCTION federated.unmet_requirement(jsonb, jsonb) IS
	'Why capabilities do not meet requirements; NULL when they do';

CREATE OR REPLACE FUNCTION federated.judged_islands(workload_id bigint, among bigint[], must_meet boolean)
RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
BEGIN
	IF (SELECT w.requirements = '{}' FROM federated.workloads w WHERE w.id = workload_id) THEN
		RETURN among;
	END IF;
	RETURN ARRAY(
		SELECT i.id
		FROM (SELECT c.judged, array_agg(c.island_id) AS ids
			  FROM (SELECT * FROM federated.consents a WHERE a.island_id = ANY (among) OFFSET 0) c
			  WHERE c.workload_id = judged_islands.workload_id AND (c.unmet IS NULL OR NOT must_meet) GROUP BY 1) r,
			LATERAL (SELECT a.id FROM federated.islands a WHERE a.id = ANY (r.ids) AND a.revision = r.judged OFFSET 0) i);
END
$$;
COMMENT ON FUNCTION federated.judged_islands(bigint, bigint[], boolean) IS
	'List those of some Islands whose present capabilities were checked against a workload''s requirements';

-- A creator's predicate can be slow, so it runs only in steps of the workload's sessions, for a limited time, and once
-- for each change. Rows that an Island's call holds are left for later.
CREATE OR REPLACE FUNCTION federated.judge_islands(workload_id bigint, among bigint[]) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	enough CONSTANT timestamptz := clock_timestamp() + interval '0.5 seconds';
	pending CONSTANT bigint[] := federated.ids_except(among, federated.judged_islands(workload_id, among, false));
	wanted CONSTANT jsonb := (SELECT w.requirements FROM federated.workloads w WHERE w.id = workload_id);
	count_now bigint := 0;
	asked record;
BEGIN
	FOR asked IN SELECT i.id, i.revision, i.capabilities FROM federated.islands i WHERE i.id = ANY (pending)
	LOOP
		UPDATE federated.consents c
		SET judged = asked.revision, unmet = federated.unmet_requirement(wanted, asked.capabilities)
		WHERE c.ctid = (SELECT a.ctid FROM federated.consents a
						WHERE a.island_id = asked.id AND a.workload_id = judge_islands.workload_id
						FOR NO KEY UPDATE SKIP LOCKED)
		  AND wanted = (SELECT w.requirements FROM federated.workloads w WHERE w.id = c.workload_id);
		count_now := count_now + FOUND::integer;
		EXIT WHEN clock_timestamp() > enough;
	END LOOP;
	RETURN count_now;
END
$$;
COMMENT ON FUNCTION federated.judge_islands(bigint, bigint[]) IS
	'Check those of some Islands whose capabilities have changed against a workload''s requirements, and count them';

CREATE OR REPLACE FUNCTION federated.qualified_islands(workload_id bigint, among bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	online CONSTANT bigint[] := federated.ids_except(
		federated.online_islands(workload_id, among, federated.island_timeout(), NULL),
		federated.awaiting_consent(workload_id)
			|| ARRAY(SELECT d.island_id FROM federated.stated_declines(workload_id) d));
	unjudged CONSTANT bigint[] := federated.ids_except(online, federated.judged_islands(workload_id, online, false));
	wanted CONSTANT jsonb := (SELECT w.requirements FROM federated.workloads w WHERE w.id = workload_id);
BEGIN
	RETURN federated.judged_islands(workload_id, online, true) || ARRAY(
		SELECT i.id FROM federated.islands i
		WHERE i.id = ANY (unjudged) AND federated.unmet_requirement(wanted, i.capabilities) IS NULL);
END
$$;
COMMENT ON FUNCTION federated.qualified_islands(bigint, bigint[]) IS
	'List those of a workload''s Islands that are online, can use their data, need no new consent and meet its'
	' requirements';

CREATE OR REPLACE FUNCTION federated.eligibility(workload_id bigint, among bigint[] DEFAULT NULL)
RETURNS TABLE (island_id bigint, host_id text, reason text, code text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	workload CONSTANT federated.workloads := (SELECT w FROM federated.workloads w WHERE w.id = workload_id);
	since CONSTANT timestamptz := clock_timestamp() - federated.island_timeout();
	absent CONSTANT bigint[] := federated.absent_processes(workload_id, federated.island_timeout());
	declines CONSTANT jsonb := (SELECT jsonb_object_agg(d.island_id, d.reason)
								FROM federated.stated_declines(workload_id) d);
BEGIN
	among := coalesce(among, ARRAY(SELECT i.id FROM federated.islands i));
	RETURN QUERY
	SELECT i.id, i.host_id, absence.why[2], absence.why[1]
	FROM (SELECT e.id, e.host_id, e.revision, e.capabilities, e.suspended_at FROM federated.effective_islands e
		  WHERE e.id = ANY (among) AND e.max_islands IS NULL AND e.retired_at IS NULL AND workload.id IS NOT NULL) i
	LEFT JOIN LATERAL (
		SELECT a.island_id, a.outdated_digest,
			   CASE WHEN workload.requirements = '{}' THEN NULL WHEN a.judged = i.revision THEN a.unmet
					ELSE federated.unmet_requirement(workload.requirements, i.capabilities) END AS unmet
		FROM federated.consents a WHERE a.island_id = i.id AND a.workload_id = workload.id OFFSET 0) c ON true
	LEFT JOIN LATERAL (SELECT * FROM federated.heartbeats a WHERE a.island_id = c.island_id OFFSET 0) b ON true
	CROSS JOIN LATERAL (
		SELECT greatest(b.last_seen, (SELECT max(s.last_seen) FROM federated.spare_heartbeats s WHERE s.island_id = i.id)),
			   CASE WHEN c.island_id IS NOT NULL AND (federated.states_version(b) OR workload.training IS NOT NULL)
					THEN federated.island_too_old(b, workload)
			   END OFFSET 0) h (at, outdated)
	CROSS JOIN LATERAL (SELECT CASE
		WHEN i.suspended_at IS NOT NULL THEN ARRAY['suspended', 'suspended']
		WHEN c.island_id IS NULL THEN ARRAY['not_accepted', 'has not accepted the workload']
		WHEN c.outdated_digest IS NOT NULL THEN ARRAY['needs_consent', federated.outdated_consent(workload.id, i.id)]
		WHEN c.unmet IS NOT NULL THEN ARRAY['requirements', c.unmet]
		WHEN h.at IS NULL THEN ARRAY['never_connected', 'has never connected']
		WHEN h.outdated IS NOT NULL THEN ARRAY['outdated', h.outdated]
		WHEN greatest(h.at, b.due_at) < since THEN ARRAY['offline',
			format('has not connected for %s s', floor(extract(epoch FROM clock_timestamp() - h.at))::bigint)]
		WHEN i.id = ANY (absent) THEN ARRAY['offline', 'its process for this workload is not running']
		WHEN declines ? i.id::text THEN ARRAY['not_ready', declines ->> i.id::text]
		END OFFSET 0) absence (why)
	ORDER BY i.host_id COLLATE "C";
END
$$;
COMMENT ON FUNCTION federated.eligibility(bigint, bigint[]) IS
	'For some Islands (NULL: all), say why each cannot train a workload now; the reason is NULL if it can';

CREATE OR REPLACE FUNCTION federated.concerned_islands(workload_id bigint) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	own CONSTANT bigint[] := ARRAY(SELECT c.island_id FROM federated.consents c
								   WHERE c.workload_id = concerned_islands.workload_id);
	-- Devices belong to one workload. Skipping the groups of devices spares the sites of another workload their cost.
	others CONSTANT bigint[] := federated.ids_except(ARRAY(
		SELECT unnest(g.id || CASE WHEN g.max_islands IS NOT NULL AND NOT federated.is_device(
									   (SELECT m.id FROM federated.islands m WHERE m.group_name = g.host_id LIMIT 1))
								   THEN ARRAY(SELECT m.id FROM federated.islands m WHERE m.group_name = g.host_id) END)
		FROM federated.islands g WHERE g.group_name IS NULL
		UNION ALL SELECT d.island_id FROM federated.devices d WHERE d.workload_id = concerned_islands.workload_id), own);
BEGIN
	RETURN own || ARRAY(
		SELECT i.id FROM federated.islands i WHERE i.id = ANY (others) AND (
			SELECT bool_and(tie.id <> concerned_islands.workload_id) IS NOT TRUE
			FROM (SELECT c.workload_id FROM federated.consents c WHERE c.island_id = i.id
				  UNION ALL SELECT i.invited_to
				  UNION ALL SELECT d.workload_id FROM federated.devices d WHERE d.island_id = i.id
				  UNION ALL SELECT t.workload_id FROM federated.tokens t WHERE t.host_id = coalesce(i.group_name, i.host_id)
					 AND t.revoked_at IS NULL AND t.expires_at > now()) tie (id)));
END
$$;
COMMENT ON FUNCTION federated.concerned_islands(bigint) IS
	'List all Islands except those that have accepted or were invited to other workloads only';

-- Any creator can make a workload, so the right to train one must not reveal the sites of the others.
CREATE OR REPLACE FUNCTION federated.listed_islands(workload_id bigint) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
BEGIN
	IF federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor') THEN
		RETURN NULL;
	END IF;
	PERFORM federated.require_may_train(workload, 'list the Islands of');
	RETURN federated.concerned_islands(workload_id);
END
$$;
COMMENT ON FUNCTION federated.listed_islands(bigint) IS
	'Return the Islands whose readiness for a workload the caller may see, NULL for all, or an error (42501)';

CREATE OR REPLACE FUNCTION @extschema@.federated_island_readiness(workload_id bigint)
RETURNS TABLE (host_id text, eligible boolean, reason text, code text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT e.host_id, e.reason IS NULL, e.reason, e.code
				 FROM federated.eligibility(workload_id, federated.listed_islands(workload_id)) e;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_island_readiness(bigint) IS
	'Return the rows of federated_eligible_islands() with a stable code for each reason';
GRANT EXECUTE ON FUNCTION @extschema@.federated_island_readiness(bigint)
	TO federated_admin, federated_creator, federated_viewer;

-- Users' views may depend on this result type, so it cannot gain a column.
CREATE OR REPLACE FUNCTION @extschema@.federated_eligible_islands(workload_id bigint)
RETURNS TABLE (host_id text, eligible boolean, reason text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT r.host_id, r.eligible, r.reason
				 FROM @extschema@.federated_island_readiness(workload_id) r;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_eligible_islands(bigint) IS
	'List Islands: whether they can take part in a session of the workload, and the first reason if not. A creator must'
	' be allowed to train the workload, and does not see the Islands that belong only to others';
GRANT EXECUTE ON FUNCTION @extschema@.federated_eligible_islands(bigint)
	TO federated_admin, federated_creator, federated_viewer;
