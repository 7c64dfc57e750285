-- Islands: which workloads they accept, and whether they meet what these ask for.

CREATE OR REPLACE FUNCTION @extschema@.federated_accept_workload(workload_id bigint, num_samples bigint DEFAULT NULL,
																 privacy_unit text DEFAULT NULL)
RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
	workload federated.workloads := federated.get_workload(workload_id);
BEGIN
	IF me.max_islands IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('"%s" is a group of Islands and cannot train', me.host_id),
			HINT = 'Its members train. Use "fed join --by COLUMN" or "fed island run --members FILE".';
	END IF;
	PERFORM federated.require_invited(me, workload);
	PERFORM federated.require_record_unit(workload, privacy_unit);
	IF num_samples <= 0 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "num_samples" is out of range',
			DETAIL = format('The value must be at least 1 or NULL, but is %s.', num_samples);
	END IF;
	INSERT INTO federated.consents AS c (island_id, workload_id, num_samples)
	VALUES (me.id, workload.id, num_samples)
	ON CONFLICT ON CONSTRAINT consents_pkey DO UPDATE SET num_samples = excluded.num_samples
		WHERE c.num_samples IS DISTINCT FROM excluded.num_samples;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'workload_accepted',
			jsonb_build_object('host_id', me.host_id, 'workload', workload.name, 'num_samples', num_samples));
		PERFORM federated.wake_worker();
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_accept_workload(bigint, bigint, text) IS
	'Agree to train a workload, and declare the number of samples for it. privacy_unit: row or person, if the trainer implements record-level differential privacy';
GRANT EXECUTE ON FUNCTION @extschema@.federated_accept_workload(bigint, bigint, text) TO federated_island;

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

-- What a creator wrote is evaluated in steps of its sessions, never for all sessions at once, and once for each change. Some
-- at a time, so that other sessions get their turns. Rows that an Island's call holds are left for later.
CREATE OR REPLACE FUNCTION federated.judge_islands(workload_id bigint) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	enough CONSTANT timestamptz := clock_timestamp() + interval '0.5 seconds';
	judged bigint := 0;
	asked record;
BEGIN
	FOR asked IN
		SELECT c.island_id, i.revision, w.requirements, i.capabilities
		FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id JOIN federated.workloads w ON w.id = c.workload_id
		WHERE c.workload_id = judge_islands.workload_id AND c.judged IS DISTINCT FROM i.revision
		FOR NO KEY UPDATE OF c SKIP LOCKED
	LOOP
		UPDATE federated.consents c SET judged = asked.revision, unmet = federated.unmet_requirement(asked.requirements, asked.capabilities)
		WHERE c.workload_id = judge_islands.workload_id AND c.island_id = asked.island_id;
		judged := judged + 1;
		EXIT WHEN clock_timestamp() > enough;
	END LOOP;
	RETURN judged;
END
$$;
COMMENT ON FUNCTION federated.judge_islands(bigint) IS
	'Compare Islands that accept a workload with its requirements, where that was not done or they have changed; returns how many';

CREATE OR REPLACE FUNCTION federated.eligibility(workload_id bigint, OUT island_id bigint, OUT host_id text,
												 OUT reason text, OUT code text)
RETURNS SETOF record
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT i.id, i.host_id, absence.why[2], absence.why[1]
	FROM federated.workloads w
	CROSS JOIN federated.effective_islands i
	LEFT JOIN federated.consents c ON c.island_id = i.id AND c.workload_id = w.id
	LEFT JOIN federated.last_calls() h ON h.island_id = i.id
	CROSS JOIN LATERAL (SELECT CASE WHEN c.judged = i.revision THEN c.unmet
									WHEN c.island_id IS NOT NULL AND w.requirements <> '{}' THEN federated.unmet_requirement(w.requirements, i.capabilities) END OFFSET 0) u (unmet)
	CROSS JOIN LATERAL (SELECT CASE WHEN c.island_id IS NOT NULL AND w.training ? 'requires_fed' THEN federated.too_old_for_workload(
									w.training, (SELECT b.client FROM federated.heartbeats b WHERE b.island_id = i.id)) END OFFSET 0) o (outdated)
	CROSS JOIN LATERAL (SELECT CASE
		WHEN i.suspended_at IS NOT NULL THEN ARRAY['suspended', 'suspended']
		WHEN c.island_id IS NULL THEN ARRAY['not_accepted', 'has not accepted the workload']
		WHEN u.unmet IS NOT NULL THEN ARRAY['requirements', u.unmet]
		WHEN h.at IS NULL THEN ARRAY['never_connected', 'has never connected']
		WHEN o.outdated IS NOT NULL THEN ARRAY['outdated', o.outdated]
		WHEN h.at < clock_timestamp() - (SELECT federated.island_timeout()) THEN ARRAY['offline',
			format('has not connected for %s s', floor(extract(epoch FROM clock_timestamp() - h.at))::bigint)]
		END) absence (why)
	WHERE w.id = eligibility.workload_id AND i.max_islands IS NULL AND i.retired_at IS NULL
	ORDER BY i.host_id COLLATE "C"
$$;
COMMENT ON FUNCTION federated.eligibility(bigint) IS
	'Every Island, and why it may not take part in sessions of a workload (NULL: it may)';

CREATE OR REPLACE FUNCTION @extschema@.federated_island_readiness(workload_id bigint)
RETURNS TABLE (host_id text, eligible boolean, reason text, code text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.caller_is('federated_viewer') THEN
		PERFORM federated.require_role('federated_creator', 'list eligible Islands');
	END IF;
	PERFORM federated.get_workload(workload_id);
	RETURN QUERY SELECT e.host_id, e.reason IS NULL, e.reason, e.code FROM federated.eligibility(workload_id) e;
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
	'List all Islands: whether they can take part in a session of the workload, and the first reason if not';
GRANT EXECUTE ON FUNCTION @extschema@.federated_eligible_islands(bigint)
	TO federated_admin, federated_creator, federated_viewer;
