-- Secure aggregation: the canonical task text.

-- What these do not hold does not change what an Island computes or sends. R and
-- clip are bound with each attempt.
CREATE OR REPLACE FUNCTION federated.task_keys() RETURNS text[]
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '{secure_aggregation,algorithm,aggregation,min_updates,local_epochs,learning_rate,batch_size,proximal_mu,seed,
			 update_encoding,download_encoding,hyperparameters,secagg_mode,secagg_weights,secagg_max_cohort,secagg_sample_cap,
			 secagg_range,secagg_metrics,secagg_metric_bounds,secagg_max_attempts,secagg_max_colluding,
			 learning_rate_schedule,min_learning_rate,warmup_rounds,dyn_alpha,secagg_max_local_steps,local_steps,
			 dp_mode,dp_sigma,dp_clip_norm,dp_adaptive_clip,dp_delta,dp_divisor,dp_sampling,dp_weighting}'::text[]
$$;
COMMENT ON FUNCTION federated.task_keys() IS 'Keys of a session''s config that are in its canonical task text';

CREATE OR REPLACE FUNCTION federated.manifest_hash(workload_id bigint) RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT sha256(convert_to(string_agg(format(E'%s %s %s %s %s\n', t.dtype, t.trainable::integer, array_to_string(t.shape, ','),
											   octet_length(convert_to(t.name, 'UTF8')), t.name), '' ORDER BY t.name COLLATE "C"), 'UTF8'))
	FROM federated.tensors t WHERE t.workload_id = manifest_hash.workload_id
$$;
COMMENT ON FUNCTION federated.manifest_hash(bigint) IS
	'SHA-256 of a workload''s tensors in bytewise order of name: each a line of type, 1 if it is trained, else 0, shape with commas, bytes of the name, name';

-- Islands get the names with each task, and hold them against this.
CREATE OR REPLACE FUNCTION federated.turn_hash(workload_id bigint, config jsonb, round_no integer) RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT sha256(convert_to(coalesce(string_agg(format(E'%s %s\n', octet_length(convert_to(t.name, 'UTF8')), t.name), '' ORDER BY t.first), ''), 'UTF8'))
	FROM federated.trained_tensors(workload_id) t
	WHERE t.name NOT IN (SELECT r.name FROM federated.resting_tensors(workload_id, config, round_no) r)
$$;
COMMENT ON FUNCTION federated.turn_hash(bigint, jsonb, integer) IS
	'SHA-256 of the tensors that a round trains, in the order of the flat vector: each a line of the bytes of its name, and the name';

-- With all digits of the settled numbers, whatever the caller sees of floats.
CREATE OR REPLACE FUNCTION federated.task_entries(session federated.sessions, OUT name text, OUT type text,
												  OUT given text)
RETURNS SETOF record
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp SET extra_float_digits = 1
AS $$
BEGIN
	RETURN QUERY
	WITH RECURSIVE flat (name, value) AS (
		SELECT c.key, c.value
		FROM jsonb_each(session.config || coalesce(
			(SELECT jsonb_build_object('dp_delta', p.delta, 'dp_divisor', p.divisor)
			 FROM federated.session_privacy p WHERE p.session_id = session.id),
			-- until then their places
			CASE WHEN federated.is_distributed(session.config) THEN '{"dp_delta": 0, "dp_divisor": 0}' ELSE '{}' END::jsonb)) c
		-- Record-level noise is each Island's own business.
		WHERE c.key = ANY (federated.task_keys()) AND NOT (c.key = 'dp_mode' AND federated.protects_records(session.config))
		   OR c.key = 'validation' AND session.kind = 'fold'
		UNION ALL
		SELECT f.name || '.' || part.key, part.value
		FROM flat f
		CROSS JOIN LATERAL (
			SELECT o.key, o.value FROM jsonb_each(CASE jsonb_typeof(f.value) WHEN 'object' THEN f.value ELSE '{}' END) o
			UNION ALL
			SELECT (a.place - 1)::text, a.value
			FROM jsonb_array_elements(CASE jsonb_typeof(f.value) WHEN 'array' THEN f.value ELSE '[]' END) WITH ORDINALITY a (value, place)) part
	), typed AS (
		SELECT f.name, f.value, coalesce(k.type = 'integer', false) AS whole
		FROM flat f LEFT JOIN federated.config_keys k ON k.key = f.name
		WHERE jsonb_typeof(f.value) NOT IN ('object', 'array', 'null')
	)
	SELECT t.name, CASE jsonb_typeof(t.value) WHEN 'boolean' THEN 'b' WHEN 'string' THEN 's' ELSE CASE WHEN t.whole THEN 'i' ELSE 'f' END END,
		   CASE WHEN t.whole THEN trunc(t.value::numeric)::bigint::text ELSE t.value #>> '{}' END
	FROM typed t
	UNION ALL
	SELECT fixed.name, fixed.type, fixed.given
	FROM federated.workloads w,
		 LATERAL (VALUES ('protocol', 's', 'fsa1'), ('workload', 's', w.name), ('total_rounds', 'i', session.total_rounds::text),
						 ('manifest_sha256', 's', encode(federated.manifest_hash(w.id), 'hex'))) fixed (name, type, given)
	WHERE w.id = session.workload_id
	UNION ALL
	SELECT 'correction', 's', o.correction
	FROM federated.server_optimizers o WHERE o.name = session.config ->> 'server_optimizer' AND o.correction IS NOT NULL
	UNION ALL
	SELECT 'running_statistics', 'i', sum(t.elements)::text
	FROM federated.running_statistics(session.workload_id) t
	HAVING sum(t.elements) > 0
	UNION ALL
	SELECT 'sum_slots', 'i', slots::text FROM federated.common_slots(session) slots WHERE slots IS NOT NULL
	UNION ALL
	SELECT 'active.' || turn, 's', encode(federated.turn_hash(session.workload_id, session.config, turn + 1), 'hex')
	FROM generate_series(0, greatest(federated.turn_count(session.config),
									 num_nonnulls(federated.correction_tensor(session.workload_id))) - 1) turn;
END
$$;
COMMENT ON FUNCTION federated.task_entries(federated.sessions) IS
	'What the canonical task text of a session holds: names with objects and arrays flattened, types b, i, f, s, values';

CREATE OR REPLACE FUNCTION federated.task_text(session federated.sessions) RETURNS bytea
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.secagg_task_text(array_agg(e.name), array_agg(e.type), array_agg(e.given)) FROM federated.task_entries(session) e
$$;
COMMENT ON FUNCTION federated.task_text(federated.sessions) IS 'The canonical task text of a session; 22023 if it has none';

CREATE OR REPLACE FUNCTION federated.check_task_text(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF getdatabaseencoding() <> 'UTF8' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'feature_not_supported',
			MESSAGE = 'secure aggregation requires a database with encoding UTF8',
			DETAIL = format('This database has encoding %s.', getdatabaseencoding());
	END IF;
	-- As long as the one that is stored later, and refused for the same.
	PERFORM federated.task_text(session);
END
$$;
COMMENT ON FUNCTION federated.check_task_text(federated.sessions) IS
	'Refuse (22023, 0A000) a session that is created and whose task text could not be built when its training starts';

CREATE OR REPLACE FUNCTION federated.store_task_text(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.settled_privacy(session.id) WHERE federated.is_private(session.config);
	INSERT INTO federated.secagg_tasks VALUES (session.id, federated.task_text(session));
END
$$;
COMMENT ON FUNCTION federated.store_task_text(federated.sessions) IS
	'Build the canonical task text of a session whose training starts, with what was settled then; it is never built again';

-- A session's stored text decides. If it does not name running statistics, they are summed like weights.
CREATE OR REPLACE FUNCTION federated.wide_statistics(session_id uuid) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((SELECT substring(convert_from(k.task_text, 'UTF8') FROM '(?n)^running_statistics=i:([0-9]+)$')::bigint
					 FROM federated.secagg_tasks k WHERE k.session_id = wide_statistics.session_id), 0);
END
$$;
COMMENT ON FUNCTION federated.wide_statistics(uuid) IS
	'Running means and variances of which masked updates have integers of 128 bits, which no range cuts, behind all other values';

CREATE OR REPLACE FUNCTION federated.masked_words(session_id uuid, parameters bigint) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	wide CONSTANT bigint := federated.wide_statistics(session_id);
BEGIN
	RETURN CASE wide WHEN 0 THEN parameters ELSE 4 * ((parameters + 3) / 4 + wide) END;
END
$$;
COMMENT ON FUNCTION federated.masked_words(uuid, bigint) IS 'Length of a masked update of a model with so many parameters, in words of 4 bytes';

-- Metrics under masks: which, in which order, within which bounds

CREATE OR REPLACE FUNCTION federated.masked_metrics(config jsonb, OUT place bigint, OUT part text, OUT metric text,
													OUT bound float8)
RETURNS SETOF record
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT row_number() OVER (ORDER BY (p.key || '.' || m.key) COLLATE "C") - 1, p.key, m.key, m.value::float8
	FROM jsonb_each(coalesce(config -> 'secagg_metric_bounds', '{}')) p, jsonb_each(p.value) m
$$;
COMMENT ON FUNCTION federated.masked_metrics(jsonb) IS 'Metrics that are summed under masks, in the order of their aux values, from 0';

CREATE OR REPLACE FUNCTION federated.aux_length(config jsonb) RETURNS integer
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN federated.is_distributed(config) THEN (config ? 'dp_adaptive_clip')::integer
		ELSE 3 + 2 * ((SELECT count(*)::integer FROM federated.masked_metrics(config)) + (config ? 'secagg_max_local_steps')::integer) END
$$;
COMMENT ON FUNCTION federated.aux_length(jsonb) IS
	'Aux values of an update: weight, count, clamped values, two for each masked metric, and two for the local steps if updates are sent per step; where Islands add noise nothing is sent without, and only whether it was within the clip norm, if that adapts';

CREATE OR REPLACE FUNCTION federated.aux_words(session federated.sessions) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT federated.aux_length(session.config) + federated.masked_sum_words(session) $$;
COMMENT ON FUNCTION federated.aux_words(federated.sessions) IS
	'Return the number of auxiliary values, including the evaluation sums at their end';

CREATE OR REPLACE FUNCTION federated.most_samples(config jsonb) RETURNS bigint
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT CASE WHEN federated.is_distributed(config) THEN 1 ELSE (config -> 'secagg_sample_cap')::bigint END $$;
COMMENT ON FUNCTION federated.most_samples(jsonb) IS 'n_cap: samples from which on an Island weighs no more; 1 where each update counts the same';

-- Attempts

CREATE OR REPLACE FUNCTION federated.wire_round(round federated.rounds) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT round.round_no + CASE round.kind WHEN 'evaluate' THEN (
		SELECT 1 + count(*) FROM federated.rounds r
		WHERE r.session_id = round.session_id AND r.round_no = round.round_no AND r.compares AND r.id <= round.id)
		ELSE 0 END
$$;
COMMENT ON FUNCTION federated.wire_round(federated.rounds) IS
	'Return a round''s number for secure aggregation. Each evaluation after the last round has a number of its own,'
	' because nothing is revealed twice in one round';

CREATE OR REPLACE FUNCTION federated.stage_timeout(session federated.sessions, stage text) RETURNS interval
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN make_interval(secs => (session.config -> ('secagg_' || stage || '_timeout'))::float8);
END
$$;
COMMENT ON FUNCTION federated.stage_timeout(federated.sessions, text) IS 'How long a stage of an attempt may take; NULL for those without a timeout of their own';

CREATE OR REPLACE FUNCTION federated.attempt_numbers(session federated.sessions, OUT range float8, OUT levels bigint,
													 OUT clip float8, OUT noise_var bigint, OUT aux_noise_var bigint)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	grid record;
BEGIN
	IF NOT federated.is_distributed(session.config) THEN
		range := (session.config -> 'secagg_range')::float8;
		levels := federated.secagg_levels((session.config -> 'secagg_max_cohort')::integer);
		clip := 0;
		noise_var := 0;
		aux_noise_var := 0;
		RETURN;
	END IF;
	grid := federated.settled_grid(session);
	clip := federated.next_clip_norm(session);
	range := clip;
	levels := grid.levels;
	noise_var := grid.noise_var;
	aux_noise_var := grid.aux_noise_var;
END
$$;
COMMENT ON FUNCTION federated.attempt_numbers(federated.sessions) IS
	'Grid and noise of a session''s next attempt, which Islands work out, too';

CREATE OR REPLACE FUNCTION federated.begin_attempt(session federated.sessions, round federated.rounds, number integer,
												   excluded bigint[]) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	model federated.model_versions := federated.get_version(round.base_version_id);
	base CONSTANT bytea := federated.secagg_base(model.vector_id, CASE round.kind WHEN 'train' THEN federated.control_vector(model.id) END);
	world record;
	numbers record;
	opened federated.secagg_attempts;
BEGIN
	SELECT * INTO world FROM federated.identity_for(session.id);
	SELECT * INTO numbers FROM federated.attempt_numbers(session);
	INSERT INTO federated.secagg_attempts (session_id, round_id, round_no, attempt, mode, base, range, levels, clip, noise_var,
										   aux_noise_var, c0, deadline, excluded, system_identifier, database_oid, timeline)
	VALUES (session.id, round.id, federated.wire_round(round), number, session.config ->> 'secagg_mode', base,
			numbers.range, numbers.levels, numbers.clip, numbers.noise_var, numbers.aux_noise_var,
			federated.secagg_c0(session.id, federated.wire_round(round), number, session.config ->> 'secagg_mode',
				session.config ->> 'secagg_weights', CASE round.kind WHEN 'train' THEN federated.masked_words(session.id, model.parameters) ELSE 0 END,
				numbers.range, federated.aux_words(session), federated.most_samples(session.config),
				(session.config -> 'secagg_max_cohort')::integer, base,
				sha256((SELECT k.task_text FROM federated.secagg_tasks k WHERE k.session_id = session.id)),
				numbers.levels, numbers.clip, numbers.noise_var, numbers.aux_noise_var),
			statement_timestamp() + federated.stage_timeout(session, 'advertise'), excluded, world.system_identifier, world.database_oid, world.timeline)
	RETURNING * INTO opened;
	PERFORM federated.log_stage(opened, jsonb_build_object('mode', opened.mode, 'base', encode(base, 'hex'), 'c0', encode(opened.c0, 'hex')));
END
$$;
COMMENT ON FUNCTION federated.begin_attempt(federated.sessions, federated.rounds, integer, bigint[]) IS
	'Begin an attempt to sum the masked updates of a round that is open';

CREATE OR REPLACE FUNCTION federated.log_stage(attempt federated.secagg_attempts, detail jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.log_event(attempt.session_id, 'secagg_stage',
		jsonb_build_object('round', attempt.round_no, 'kind', (SELECT r.kind FROM federated.rounds r WHERE r.id = attempt.round_id),
						   'attempt', attempt.attempt, 'state', attempt.state) || detail);
END
$$;
COMMENT ON FUNCTION federated.log_stage(federated.secagg_attempts, jsonb) IS
	'Log that an attempt has reached a stage, with hashes and numbers and nothing else';

-- The task document's part

CREATE OR REPLACE FUNCTION federated.due_call(attempt federated.secagg_attempts, island_id bigint, task_state text)
RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own federated.secagg_members;
BEGIN
	SELECT * INTO own FROM federated.secagg_members m WHERE m.attempt_id = attempt.id AND m.island_id = due_call.island_id;
	RETURN CASE attempt.state
		WHEN 'advertise' THEN CASE WHEN own.adv IS NULL AND task_state = 'assigned' THEN 'advertise' END
		WHEN 'share' THEN CASE WHEN own.u IS NOT NULL AND own.shared_at IS NULL AND task_state = 'assigned' THEN 'share' END
		WHEN 'mask' THEN CASE WHEN own.shared_at IS NOT NULL AND task_state = 'assigned' THEN 'upload' END
		-- Without signatures it is the coordinator alone that is waited for.
		WHEN 'agree' THEN CASE WHEN attempt.mode = 'active' AND own.u = ANY (federated.summed_set(attempt.id))
									AND own.agreement IS NULL THEN 'agree' END
		WHEN 'reveal' THEN CASE WHEN own.u = ANY (federated.summed_set(attempt.id)) AND own.revealed_at IS NULL
									 AND (attempt.mode = 'semi_honest' OR own.agreement IS NOT NULL) THEN 'reveal' END END;
END
$$;
COMMENT ON FUNCTION federated.due_call(federated.secagg_attempts, bigint, text) IS
	'The call that an Island owes to an attempt now: advertise, share, upload, agree, reveal, or NULL';

CREATE OR REPLACE FUNCTION federated.secagg_document(attempt federated.secagg_attempts, session federated.sessions,
													 round federated.rounds, island_id bigint, task_state text)
RETURNS json
LANGUAGE plpgsql STABLE
-- Numbers are hashed by who reads them: with all digits.
SET search_path = pg_catalog, pg_temp SET extra_float_digits = 1
AS $$
DECLARE
	config CONSTANT jsonb := session.config;
	due CONSTANT text := federated.due_call(attempt, island_id, task_state);
BEGIN
	RETURN json_build_object(
		'attempt', attempt.attempt, 'round', attempt.round_no, 'state', attempt.state,
		'due', due, 'mode', attempt.mode,
		'exclusion', CASE WHEN due = 'advertise' THEN federated.exclusion_document(session, island_id) END,
		'weights', config -> 'secagg_weights', 'metrics', config -> 'secagg_metrics',
		'max_attempts', config -> 'secagg_max_attempts', 'min_updates', config -> 'min_updates',
		'task_text', (SELECT translate(encode(k.task_text, 'base64'), E'\n', '') FROM federated.secagg_tasks k WHERE k.session_id = session.id),
		'vectors', CASE round.kind WHEN 'train' THEN json_build_array(json_build_object(
					   'stream', 0, 'd', (SELECT federated.masked_words(session.id, v.parameters) FROM federated.model_versions v WHERE v.id = round.base_version_id),
					   'R', attempt.range)) ELSE '[]' END,
		'aux_len', federated.aux_words(session), 'slice_values', 262080, 'Q', attempt.levels,
		'W_cap', CASE WHEN federated.is_distributed(config) THEN 1 ELSE federated.secagg_weight(1, 1) END,
		'n_cap', federated.most_samples(config), 'n_max', config -> 'secagg_max_cohort',
		'clip', attempt.clip, 'noise_var', attempt.noise_var, 'aux_noise_var', attempt.aux_noise_var);
END
$$;
COMMENT ON FUNCTION federated.secagg_document(federated.secagg_attempts, federated.sessions, federated.rounds, bigint, text) IS
	'What an Island is told about an attempt, and which call it owes';
