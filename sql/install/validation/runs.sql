-- A cross-validation is a run of ordinary sessions, its parts. They are created together, and each waits for the one
-- before it. The run has no state of its own, so parts that a client starts one by one form a run too.

CREATE OR REPLACE FUNCTION federated.is_operational(key text) RETURNS boolean
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT key ~ '^(secure_aggregation|secagg_mode|secagg_metrics|price|budget|keep_.*|.*_timeout)$'
$$;
COMMENT ON FUNCTION federated.is_operational(text) IS 'Return whether a config key leaves the trained model as it is';

CREATE OR REPLACE FUNCTION federated.part_settings(part federated.sessions) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(jsonb_object_agg(g.key, g.value), '{}') || jsonb_build_object(
		'total_rounds', part.total_rounds, 'base_version', part.base_version_id,
		'islands', ARRAY(SELECT jsonb_array_elements_text(part.config -> 'islands')
						 UNION SELECT part.config #>> '{validation,left_out}' WHERE part.config ? 'islands' ORDER BY 1))
	FROM jsonb_each(part.given - 'validation') g WHERE NOT federated.is_operational(g.key)
$$;
COMMENT ON FUNCTION federated.part_settings(federated.sessions) IS
	'Return the settings that all trainings of a run must share';

CREATE OR REPLACE FUNCTION federated.differing_settings(part federated.sessions, parts federated.sessions[])
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	first CONSTANT federated.sessions := (SELECT p FROM unnest(parts) p WHERE p.kind <> 'evaluation' LIMIT 1);
	trained federated.sessions := part;
BEGIN
	IF part.kind = 'evaluation' THEN
		SELECT * INTO trained FROM federated.sessions s WHERE s.result_version_id = part.base_version_id;
		IF NOT FOUND AND (federated.get_version(part.base_version_id)).kind IN ('left_out', 'unknown') THEN
			RETURN NULL;
		ELSIF trained.config -> 'validation' IS DISTINCT FROM part.config -> 'validation' THEN
			RETURN 'base_version';
		END IF;
	END IF;
	RETURN (SELECT string_agg(key, ', ' ORDER BY key COLLATE "C")
			FROM jsonb_each(federated.part_settings(first)) a
			FULL JOIN jsonb_each(federated.part_settings(trained)) b USING (key)
			WHERE first.id IS NOT NULL AND a.value IS DISTINCT FROM b.value);
END
$$;
COMMENT ON FUNCTION federated.differing_settings(federated.sessions, federated.sessions[]) IS
	'Name the settings in which a part''s training differs from the first of its run; NULL if there are none';

CREATE OR REPLACE FUNCTION federated.check_part(part federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	differing CONSTANT text := (
		SELECT federated.differing_settings(part, r.parts) FROM federated.validation_runs(part.workload_id) r
		WHERE r.key = federated.validation_key(part));
BEGIN
	IF differing IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'config key "validation" names a run with other settings',
			DETAIL = format('This part differs from the others in: %s.', differing),
			HINT = 'Start a new validation with federated_start_validation() or "fed model validate".';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_part(federated.sessions) IS
	'Refuse (22023) a part whose settings differ from those of its run';

-- A part that lost an Island or stopped early has not repeated the training, or lacks rows.
CREATE OR REPLACE FUNCTION federated.is_whole_part(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.status <> 'completed' OR (federated.result_evaluation(session)).id IS NULL THEN
		RETURN false;
	END IF;
	RETURN CASE WHEN session.kind = 'evaluation'
				THEN (SELECT bool_and(p.is_external) FROM federated.participants p WHERE p.session_id = session.id)
				WHEN federated.is_regression(session.workload_id) THEN session.stop_code = 'converged'
				ELSE session.stop_code IS NULL END IS TRUE
		AND (federated.is_intermittent(session.config) OR NOT EXISTS (
			SELECT FROM federated.participants p JOIN federated.rounds r ON r.session_id = p.session_id
			LEFT JOIN federated.tasks t ON t.round_id = r.id AND t.island_id = p.island_id
			WHERE p.session_id = session.id AND t.state IS DISTINCT FROM 'done'
			  AND CASE r.kind WHEN 'evaluate' THEN federated.validates(session)
					   ELSE session.config @> '{"participation_fraction": 1}'
							AND NOT session.config ?| '{grace,buffer_size}' END));
END
$$;
COMMENT ON FUNCTION federated.is_whole_part(federated.sessions) IS
	'Return whether a session of a cross-validation has completed with all its rounds and Islands';

-- The first whole session of each part counts, so no later one can alter a finished estimate.
CREATE OR REPLACE FUNCTION federated.finished_rounds(parts federated.sessions[]) RETURNS bigint[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT array_agg(first.round_id ORDER BY first.round_id)
	FROM (SELECT DISTINCT ON (p.config -> 'validation') (federated.result_evaluation(p)).id FROM unnest(parts) p
		  WHERE federated.validates(p) AND federated.is_whole_part(p) AND federated.differing_settings(p, parts) IS NULL
		  ORDER BY p.config -> 'validation', p.finished_at) first (round_id)
	HAVING to_jsonb(count(*)) = parts[1].config #> '{validation,parts}'
$$;
COMMENT ON FUNCTION federated.finished_rounds(federated.sessions[]) IS
	'Return the evaluations that make up a run''s estimate, or NULL if one is missing';

CREATE OR REPLACE FUNCTION federated.run_status(parts federated.sessions[]) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN federated.finished_rounds(parts) IS NOT NULL OR EXISTS (
					SELECT FROM federated.kept_estimates k
					WHERE k.workload_id = parts[1].workload_id AND k.source = federated.validation_key(parts[1]))
					THEN 'completed'
				WHEN bool_or(p.status = 'paused') THEN 'paused'
				WHEN bool_or(p.finished_at IS NULL) THEN 'running' ELSE 'incomplete' END
	FROM unnest(parts) p
$$;
COMMENT ON FUNCTION federated.run_status(federated.sessions[]) IS
	'Return the status of a run: running, paused, incomplete or completed';

CREATE OR REPLACE FUNCTION federated.run_document(parts federated.sessions[]) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ((parts[1].config -> 'validation') - '{fold,left_out}'::text[]) || jsonb_build_object(
		'kind', federated.validation_kind(parts[1]), 'status', federated.run_status(parts),
		'owner', parts[1].owner_role, 'created_at', parts[1].created_at,
		'parts_done', count(DISTINCT p.config -> 'validation') FILTER (WHERE whole AND federated.validates(p)),
		'sessions', jsonb_agg(jsonb_build_object('id', p.id, 'name', p.name, 'status', p.status, 'whole', whole,
												 'total_rounds', p.total_rounds, 'given', p.given)))
	FROM unnest(parts) p, federated.is_whole_part(p) whole
$$;
COMMENT ON FUNCTION federated.run_document(federated.sessions[]) IS 'Describe a run with its status and its sessions';

CREATE OR REPLACE FUNCTION federated.dequeue_part(part federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	earlier CONSTANT federated.sessions := (SELECT s FROM federated.sessions s WHERE s.id = part.queued_after);
	-- A left-out site evaluates the model that was just trained without it.
	base CONSTANT federated.model_versions := federated.get_version(coalesce(CASE
		WHEN earlier.config -> 'validation' = part.config -> 'validation' THEN earlier.result_version_id END,
		part.base_version_id));
	departed CONSTANT text[] := ARRAY(
		SELECT i.host_id FROM federated.islands i
		WHERE i.host_id = ANY (ARRAY(SELECT jsonb_array_elements_text(part.config -> 'islands')))
		  AND i.id NOT IN (SELECT federated.joined_islands(part.workload_id))
		ORDER BY i.host_id COLLATE "C");
	problem CONSTANT jsonb := CASE
		WHEN earlier.id IS NULL OR NOT federated.is_whole_part(earlier) OR base.status <> 'ready'
			THEN federated.message('part_incomplete', 'an earlier part of the validation is incomplete',
								   ARRAY[part.queued_after::text])
		WHEN departed <> '{}'
			THEN federated.message('site_left', 'these Islands have left: ' || array_to_string(departed[:10], ', '),
								   departed, 'Islands have left') END;
	named CONSTANT jsonb := jsonb_build_object('base_version', base.version::text);
BEGIN
	IF problem IS NOT NULL THEN
		PERFORM federated.finish_session(part.id, 'cancelled', ARRAY[problem]);
		RETURN 'session_cancelled';
	END IF;
	UPDATE federated.sessions s
	SET queued_after = NULL, base_version_id = federated.hold_version(base.id), current_version_id = base.id,
		config = s.config || named, given = s.given || named, recruit_deadline = federated.recruiting_ends(s.config),
		silence_from = statement_timestamp()
	WHERE s.id = part.id AND s.queued_after IS NOT NULL;
	PERFORM federated.log_event(part.id, 'session_dequeued', jsonb_build_object('base_version_id', base.id));
	RETURN 'session_dequeued';
END
$$;
COMMENT ON FUNCTION federated.dequeue_part(federated.sessions) IS
	'Let a part recruit now that the one before it has ended, or cancel it if the run cannot finish';
