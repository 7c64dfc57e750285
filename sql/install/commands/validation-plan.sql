-- Plans a validation as a list of steps. A step is the request for one session: {"name", "rounds", "config"}, and
-- "session_id" if an earlier call has already started it.

CREATE OR REPLACE FUNCTION federated.refuse_validation(problem text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = problem;
END
$$;
COMMENT ON FUNCTION federated.refuse_validation(text) IS
	'Refuse (55000) a validation that the version or its sites do not allow';

CREATE OR REPLACE FUNCTION federated.with_islands(config jsonb, islands text[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT config || coalesce(jsonb_object_agg(k, least((config -> k)::numeric, cardinality(islands))), '{}')
		|| jsonb_build_object('islands', islands, 'allow_join', false, 'recruit_timeout', 600,
							  'min_participants', cardinality(islands), 'max_participants', cardinality(islands))
	FROM unnest('{min_updates,buffer_size}'::text[]) k WHERE config ? k
$$;
COMMENT ON FUNCTION federated.with_islands(jsonb, text[]) IS
	'Return a config that waits for exactly these Islands, for ten minutes';

CREATE OR REPLACE FUNCTION federated.named_islands(names jsonb, members bigint[]) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ARRAY(SELECT DISTINCT coalesce(i.host_id, name) COLLATE "C" FROM jsonb_array_elements_text(names) name
				 LEFT JOIN federated.islands i ON i.group_name = name AND i.id = ANY (members) ORDER BY 1)
$$;
COMMENT ON FUNCTION federated.named_islands(jsonb, bigint[]) IS
	'Sort a list of Islands, and replace each group with those of its members that are given';

CREATE OR REPLACE FUNCTION federated.repeated_sessions(version federated.model_versions, start_version integer)
RETURNS federated.sessions[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	root CONSTANT integer := (federated.get_version(coalesce(version.source_id, version.id))).version;
	ids CONSTANT uuid[] := ARRAY(SELECT a.session_id FROM federated.ancestry(version.id) a
								 WHERE a.session_id IN (SELECT unnest(federated.training_sessions(version.id)))
								 GROUP BY 1 ORDER BY max(a.version) DESC);
	sessions CONSTANT federated.sessions[] := ARRAY(
		SELECT s FROM federated.sessions s WHERE s.id = ANY (ids) AND federated.sees_session(s.id)
		ORDER BY array_position(ids, s.id));
BEGIN
	IF ids = '{}' THEN
		PERFORM federated.refuse_validation(format(
			'version %s was not trained here, so there is no training to repeat', version.version));
	ELSIF start_version IS NULL AND root <> 1 THEN
		PERFORM federated.refuse_validation(format('training began with the imported version %s, which may have seen'
			' the sites'' rows. If it has not, run fed model validate with --start %1$s'
			' (start_version in SQL and HTTP)', root));
	ELSIF cardinality(sessions) < cardinality(ids) THEN
		PERFORM federated.refuse_validation(
			'the training cannot be repeated without its sessions: one was deleted, or belongs to another creator.'
			' Train again from version 1 (config key base_version), and validate the result');
	END IF;
	RETURN sessions;
END
$$;
COMMENT ON FUNCTION federated.repeated_sessions(federated.model_versions, integer) IS
	'Return the sessions that made a version, the newest first, or refuse (55000) to repeat them';

-- Other sites or rows would lead to another choice. The workload's own epochs stay unset, so that they adapt to a site.
CREATE OR REPLACE FUNCTION federated.repeated_auto_settings(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	defaults CONSTANT jsonb := (federated.get_workload(session.workload_id)).training -> 'config';
	chosen jsonb := coalesce(session.auto_settings -> 'chosen', '{}');
BEGIN
	IF chosen -> 'local_epochs' = defaults -> 'local_epochs' THEN
		chosen := chosen - 'local_epochs';
	END IF;
	IF session.config ? 'auto_settings' OR defaults ? 'auto_settings' THEN
		RETURN chosen || '{"auto_settings": false}';
	END IF;
	RETURN '{}';
END
$$;
COMMENT ON FUNCTION federated.repeated_auto_settings(federated.sessions) IS
	'Return the config keys that repeat the choice of auto_settings instead of making it again';

CREATE OR REPLACE FUNCTION federated.repeated_config(session federated.sessions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	-- The workload's defaults may have changed since. Epochs and batch size stay unset if they can adapt to a site.
	SELECT (coalesce(jsonb_object_agg(d.key, session.config -> d.key), '{}')
			|| jsonb_build_object('seed', session.config -> 'seed') || session.given
			|| federated.repeated_auto_settings(session))
		-- These keys let held-out rows choose, or depend on who takes part.
		- '{best_metric,best_goal,patience,target,publish,make_current,keep_every,keep_versions,base_version,islands,
			min_participants,max_participants,allow_join,recruit_timeout,validation,continues}'::text[]
	FROM federated.workloads w, jsonb_each(w.training -> 'config') d
	WHERE w.id = session.workload_id AND session.config -> d.key <> d.value
$$;
COMMENT ON FUNCTION federated.repeated_config(federated.sessions) IS
	'Return the config that repeats a session''s training';

CREATE OR REPLACE FUNCTION federated.remaining_trainers(sessions federated.sessions[], listed jsonb,
														OUT original text[], OUT chosen text[], OUT departed text)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH joined AS MATERIALIZED (SELECT federated.joined_islands(sessions[1].workload_id) AS id),
	trainers AS MATERIALIZED (
		SELECT i.id, i.host_id, i.group_name, i.id IN (TABLE joined) AS remains
		FROM federated.trainers_in(ARRAY(SELECT s.id FROM unnest(sessions) s)) i
	), members AS (
		-- A group stands for the members that trained, or for all if none did.
		SELECT t.id FROM trainers t
		UNION
		SELECT i.id FROM federated.islands i
		WHERE i.id = ANY (ARRAY(TABLE joined)) AND NOT EXISTS (SELECT FROM trainers t WHERE t.group_name = i.group_name)
	)
	SELECT original,
		   ARRAY(SELECT name
				 FROM unnest(federated.named_islands(coalesce(listed, to_jsonb(original)), ARRAY(TABLE members))) name
				 WHERE name NOT IN (SELECT t.host_id FROM trainers t WHERE NOT t.remains)),
		   (SELECT string_agg(federated.site_label(d.site, d.members), ', ' ORDER BY d.site COLLATE "C")
			FROM (SELECT coalesce(t.group_name, t.host_id), nullif(count(t.group_name), 0) FROM trainers t
				  WHERE NOT t.remains GROUP BY 1) d (site, members))
	FROM (SELECT ARRAY(SELECT t.host_id FROM trainers t WHERE t.remains ORDER BY t.host_id COLLATE "C")) o (original)
$$;
COMMENT ON FUNCTION federated.remaining_trainers(federated.sessions[], jsonb) IS
	'Return the trainers of sessions that remain, the Islands that a validation uses, and the sites that have left';

CREATE OR REPLACE FUNCTION federated.part_steps(run jsonb, folds integer, rounds integer, config jsonb, islands text[])
RETURNS jsonb[]
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT array_agg(jsonb_build_object('name', s.name, 'rounds', s.rounds,
		'config', s.config || jsonb_build_object('validation', run || s.part)) ORDER BY s.place, s.rounds DESC)
	FROM (SELECT fold, format('fold %s of %s', fold, folds), rounds, federated.with_islands(config, islands),
				 jsonb_build_object('fold', fold)
		  FROM generate_series(1, folds) fold
		  UNION ALL
		  SELECT place, step.*, jsonb_build_object('left_out', site)
		  FROM unnest(islands) WITH ORDINALITY i (site, place), LATERAL (VALUES
			  ('training without ' || site, rounds, federated.with_islands(config, array_remove(islands, site))),
			  -- Its real base does not exist yet: see dequeue_part().
			  ('evaluation at ' || site, 0, federated.with_islands(jsonb_build_object(
				  'secure_aggregation', false, 'base_version', config -> 'base_version'), ARRAY[site]))) step
		  WHERE folds IS NULL) s (place, name, rounds, config, part)
$$;
COMMENT ON FUNCTION federated.part_steps(jsonb, integer, integer, jsonb, text[]) IS
	'List the steps of so many folds, or without folds those that leave out each site in turn';

CREATE OR REPLACE FUNCTION federated.earlier_runs(workload_id bigint, run jsonb, kind text, rounds integer,
												  config jsonb, islands text[])
RETURNS TABLE (parts federated.sessions[], is_finished boolean, has_islands boolean)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT r.parts, federated.run_status(r.parts) = 'completed',
		   (SELECT array_agg(i ORDER BY i COLLATE "C")
			FROM jsonb_array_elements_text(federated.part_settings(t.first) -> 'islands') i
			WHERE i IS NOT NULL) = islands
	FROM federated.validation_runs(workload_id) r,
		 LATERAL (SELECT p FROM unnest(r.parts) p WHERE p.kind = earlier_runs.kind LIMIT 1) t (first),
		 jsonb_extract_path((t.first).config, 'validation') theirs
	WHERE (t.first).total_rounds = rounds AND theirs -> 'version' = run -> 'version'
	  AND theirs -> 'changed' IS NOT DISTINCT FROM run -> 'changed'
	  AND (kind <> 'fold' OR theirs -> 'parts' = run -> 'parts')
	  AND (t.first).given - 'validation'
		  = federated.with_islands(config, ARRAY(SELECT jsonb_array_elements_text((t.first).given -> 'islands')))
$$;
COMMENT ON FUNCTION federated.earlier_runs(bigint, jsonb, text, integer, jsonb, text[]) IS
	'List the runs that have repeated the same training, the newest first';

CREATE OR REPLACE FUNCTION federated.resumed_steps(steps jsonb[], parts federated.sessions[]) RETURNS jsonb[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	-- The worker will cancel the parts that are queued behind an incomplete one, but may not have done so yet.
	WITH RECURSIVE incomplete AS (
		SELECT p.id FROM unnest(parts) p WHERE p.finished_at IS NOT NULL AND NOT federated.is_whole_part(p)
		UNION
		SELECT p.id FROM unnest(parts) p JOIN incomplete i ON i.id = p.queued_after
	), usable AS MATERIALIZED (
		SELECT p.* FROM unnest(parts) p
		WHERE p.id NOT IN (TABLE incomplete)
		  AND (p.finished_at IS NULL OR federated.differing_settings(p, parts) IS NULL
			   AND (p.kind <> 'left_out' OR (federated.get_version(p.result_version_id)).status = 'ready')))
	SELECT array_agg(step || jsonb_strip_nulls(jsonb_build_object('session_id', own.id)) || jsonb_build_object(
		'config', (step -> 'config') || jsonb_strip_nulls(jsonb_build_object('base_version', trained.version::text)))
		ORDER BY place)
	FROM unnest(steps) WITH ORDINALITY s (step, place)
	LEFT JOIN LATERAL (SELECT u.id FROM usable u WHERE u.config -> 'validation' = step #> '{config,validation}'
						 AND to_jsonb(u.total_rounds) = step -> 'rounds' LIMIT 1) own ON true
	LEFT JOIN LATERAL (SELECT v.version FROM usable u JOIN federated.model_versions v ON v.id = u.result_version_id
					   WHERE u.config -> 'validation' = step #> '{config,validation}' AND step -> 'rounds' = '0'
					   LIMIT 1) trained ON true
$$;
COMMENT ON FUNCTION federated.resumed_steps(jsonb[], federated.sessions[]) IS
	'Add to each step the session that has done it or is doing it, and to an evaluation its finished base';

CREATE OR REPLACE FUNCTION federated.cross_validation_plan(version federated.model_versions, folds integer,
														   rounds integer, start_version integer, given jsonb,
														   again boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sessions CONSTANT federated.sessions[] := federated.repeated_sessions(version, start_version);
	sites CONSTANT record := federated.remaining_trainers(sessions, given -> 'islands');
	planned_rounds CONSTANT integer := (SELECT least(sum(s.total_rounds), 1000000) FROM unnest(sessions) s);
	config CONSTANT jsonb := federated.repeated_config(sessions[1])
		|| jsonb_build_object('base_version', coalesce(start_version, 1)::text, 'keep_versions', 'last') || given;
	original CONSTANT jsonb := sessions[1].config || jsonb_build_object('islands', sites.original,
		'rounds', planned_rounds, 'base_version', (federated.get_version(version.source_id)).version::text);
	run jsonb;
	earlier record;
BEGIN
	IF sites.chosen = '{}' THEN
		PERFORM federated.refuse_validation('no site can take part, because these have left: ' || sites.departed);
	ELSIF folds IS NULL AND cardinality(sites.chosen) < 2 THEN
		PERFORM federated.refuse_validation(format(
			'leaving a site out needs 2 sites, but there are %s; cross-validate on folds instead',
			cardinality(sites.chosen)));
	END IF;
	rounds := coalesce(rounds, planned_rounds);
	SELECT jsonb_strip_nulls(jsonb_build_object('version', version.version, 'departed', left(sites.departed, 1000),
		'run', left(replace(gen_random_uuid()::text, '-', ''), 24), 'parts', coalesce(folds, cardinality(sites.chosen)),
		'changed', string_agg(c.key, ', ' ORDER BY c.key COLLATE "C"))) INTO run
	FROM jsonb_each(given || jsonb_build_object('islands', sites.chosen, 'rounds', rounds,
												'base_version', config -> 'base_version')) c
	WHERE c.value IS DISTINCT FROM original -> c.key AND NOT federated.is_operational(c.key);

	-- A finished run still counts after one of its sites has left.
	SELECT * INTO earlier
	FROM federated.earlier_runs(version.workload_id, run, CASE WHEN folds IS NULL THEN 'left_out' ELSE 'fold' END,
								rounds, config, sites.chosen) WITH ORDINALITY e
	WHERE CASE WHEN e.is_finished THEN NOT again AND (e.has_islands OR sites.chosen = sites.original)
			   ELSE e.has_islands END
	ORDER BY e.is_finished, e.ordinality LIMIT 1;
	IF folds IS NULL AND federated.uses_secagg(config) AND earlier.is_finished IS NOT TRUE THEN
		PERFORM federated.refuse_validation('leaving a site out would undo secure aggregation, because the difference'
			' of two sums is that site''s update; cross-validate on folds instead');
	END IF;
	run := coalesce((earlier.parts[1].config -> 'validation') - '{fold,left_out}'::text[], run);
	RETURN run || jsonb_build_object('finished', earlier.is_finished IS TRUE, 'steps', CASE WHEN earlier.is_finished
		THEN '{}'
		ELSE federated.resumed_steps(federated.part_steps(run, folds, rounds, config, sites.chosen), earlier.parts)
		END);
END
$$;
COMMENT ON FUNCTION
	federated.cross_validation_plan(federated.model_versions, integer, integer, integer, jsonb, boolean) IS
	'Plan the parts that repeat the training of a version, or find the run that has already begun them';

CREATE OR REPLACE FUNCTION federated.evaluation_plan(version federated.model_versions, given jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := jsonb_build_object('base_version', version.version::text) || given;
	planned CONSTANT federated.sessions := federated.planned_session(federated.get_workload(version.workload_id), 0,
																	 config);
	ready CONSTANT text[] := federated.ready_islands(planned);
	islands CONSTANT text[] := federated.named_islands(given -> 'islands',
		ARRAY(SELECT i.id FROM federated.islands i WHERE i.host_id = ANY (ready)));
BEGIN
	RETURN jsonb_build_object('version', version.version, 'finished', false, 'steps', jsonb_build_array(
		jsonb_build_object('name', 'evaluation', 'rounds', 0, 'config', federated.with_islands(config, islands))));
END
$$;
COMMENT ON FUNCTION federated.evaluation_plan(federated.model_versions, jsonb) IS
	'Plan the evaluation of a version at some sites. A group stands for its members that are ready';
