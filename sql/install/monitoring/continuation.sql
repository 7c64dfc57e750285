-- The command that continues a failed, cancelled or diverged session from its last good round.

-- A session that admits newcomers has no fixed participants, and a command cannot name a whole fleet.
-- min_participants makes the new session wait for all who can come back. The thresholds of secure aggregation and the
-- shares of distributed noise follow min_updates instead, and so stay as they were.
CREATE OR REPLACE FUNCTION federated.continued_participants(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	sites jsonb;
	awaited bigint[];
BEGIN
	IF session.started_at IS NULL OR session.config @> '{"allow_join": true}'
		OR federated.is_intermittent(session.config) THEN
		RETURN '{}';
	END IF;
	SELECT jsonb_agg(site ORDER BY site COLLATE "C") INTO sites
	FROM (SELECT DISTINCT coalesce(i.group_name, i.host_id)
		  FROM federated.participants p JOIN federated.islands i ON i.id = p.island_id
		  WHERE p.session_id = session.id) names (site)
	HAVING count(*) BETWEEN 1 AND 128;
	IF sites IS NULL THEN
		RETURN '{}';
	END IF;
	awaited := federated.available_islands(session.workload_id, ARRAY(
		SELECT p.island_id FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL));
	-- The default of buffer_size grows with min_participants.
	RETURN jsonb_strip_nulls(jsonb_build_object('islands', sites, 'buffer_size', session.config -> 'buffer_size',
		'min_participants', greatest(cardinality(awaited), (session.config -> 'min_participants')::integer)));
END
$$;
COMMENT ON FUNCTION federated.continued_participants(federated.sessions) IS
	'Return the config that invites only the participants of a session again, and waits for them';

CREATE OR REPLACE FUNCTION federated.continued_schedule(session federated.sessions, done integer) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	warmup CONSTANT integer := coalesce(session.config -> 'warmup_rounds', '0');
	changes jsonb := '{}';
BEGIN
	IF warmup > 0 THEN
		changes := jsonb_build_object('warmup_rounds', greatest(0, warmup - done));
	END IF;
	IF done > warmup AND session.config ->> 'learning_rate_schedule' IN ('linear', 'cosine') THEN
		changes := changes || jsonb_build_object('learning_rate',
			federated.scheduled_rate(session.config, done + 1, session.total_rounds)::real);
	END IF;
	RETURN changes;
END
$$;
COMMENT ON FUNCTION federated.continued_schedule(federated.sessions, integer) IS
	'Return the config that takes up the learning rate of a session after this many rounds';

CREATE OR REPLACE FUNCTION federated.continued_config(session federated.sessions, base_version integer, done integer)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	paid CONSTANT numeric := federated.session_credits(session) ->> 'paid';
	config jsonb := session.given || federated.continued_participants(session)
		|| federated.continued_schedule(session, done)
		|| jsonb_build_object('base_version', base_version::text, 'continues', session.id);
BEGIN
	IF config ? 'budget' AND paid > 0 THEN
		config := config || jsonb_build_object('budget', trim_scale((config -> 'budget')::numeric - paid));
	END IF;
	-- These keys may have come from defaults that have changed since.
	RETURN config || (
		SELECT coalesce(jsonb_object_agg(key, session.config -> key), '{}')
		FROM unnest('{auto_settings,secure_aggregation,secagg_mode,secagg_weights,dp_mode,dp_sigma,
					  epsilon_budget}'::text[]) key
		WHERE session.config ? key);
END
$$;
COMMENT ON FUNCTION federated.continued_config(federated.sessions, integer, integer) IS
	'Return the config that continues a session from a version, after this many rounds';

-- Rounds with the same noise compose as they would have in one session, so those that the budget has left can follow.
-- Where the epsilons of sessions are added up instead, the second session gets the rest of the budget.
CREATE OR REPLACE FUNCTION federated.continued_privacy(session federated.sessions, workload federated.workloads,
													   INOUT config jsonb, INOUT rounds integer)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
	budget CONSTANT float8 := coalesce(config -> 'epsilon_budget', workload.training #> '{config,epsilon_budget}');
	-- A site pays for a round before it trains, so a reserved round counts too.
	paid CONSTANT integer := coalesce((SELECT c.rounds + federated.reserved_rounds(c) FROM federated.record_charges c
									   WHERE c.session_id = session.id), 0);
	spent federated.privacy_spent;
	rest float8;
BEGIN
	IF federated.chooses_record_privacy(session.config) THEN
		config := config || jsonb_build_object('dp_sigma', plan -> 'noise_multiplier');
		rounds := least(rounds, CASE WHEN budget IS NOT NULL THEN (plan -> 'rounds')::integer - paid END);
	ELSIF plan IS NOT NULL AND budget IS NOT NULL THEN
		rest := least(budget - CASE WHEN paid > 0 THEN federated.record_epsilon(plan, paid) ELSE 0 END,
					  federated.epsilon_left(workload));
	ELSIF session.config ? 'epsilon_budget' AND session.started_at IS NOT NULL THEN
		SELECT * INTO spent FROM federated.privacy_spent p WHERE p.session_id = session.id;
		IF session.config ->> 'dp_sampling' = 'none' THEN
			rounds := least(rounds, federated.private_rounds(session.config, spent.participants, session.total_rounds)
									- spent.rounds);
		ELSE
			rest := budget - spent.epsilon;
		END IF;
	END IF;
	IF rest IS NOT NULL THEN
		config := config || jsonb_build_object('epsilon_budget', trim_scale(trunc(rest::numeric, 4)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.continued_privacy(federated.sessions, federated.workloads, jsonb, integer) IS
	'Limit the config and rounds that continue a session, so that both sessions together keep its epsilon_budget';

CREATE OR REPLACE FUNCTION federated.accepts_config(workload federated.workloads, rounds integer, config jsonb)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	planned federated.sessions;
BEGIN
	planned.config := federated.complete_config(config, workload, rounds);
	PERFORM federated.check_first_round(planned) WHERE federated.is_private(planned.config);
	RETURN true;
EXCEPTION WHEN invalid_parameter_value OR object_not_in_prerequisite_state THEN
	RETURN false;
END
$$;
COMMENT ON FUNCTION federated.accepts_config(federated.workloads, integer, jsonb) IS
	'Return whether a session with this config could start now, as far as its keys and its epsilon decide';

-- In our benchmarks, training diverges at four times a good rate.
CREATE OR REPLACE FUNCTION federated.with_lower_rate(session federated.sessions, config jsonb) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT config || jsonb_object_agg(key, (coalesce(config -> key, session.config -> key)::float8 / 4)::real)
	FROM unnest('{learning_rate,min_learning_rate}'::text[]) key WHERE session.config ? key
$$;
COMMENT ON FUNCTION federated.with_lower_rate(federated.sessions, jsonb) IS
	'Return the config that continues a session, with a quarter of its learning rate';

CREATE OR REPLACE FUNCTION federated.restart_point(session federated.sessions, OUT start federated.model_versions,
												   OUT done integer, OUT has_diverged boolean)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	diverged CONSTANT record := federated.divergence(session);
BEGIN
	has_diverged := diverged.message IS NOT NULL;
	IF has_diverged THEN
		start := federated.sound_version(session, diverged.version_id);
	ELSIF session.result_version_id IS NULL THEN
		-- An unpublished base is the work of an earlier session, which this one was meant to continue.
		SELECT * INTO start FROM federated.model_versions v
		WHERE v.id = session.current_version_id AND v.status = 'ready'
		  AND (v.id <> session.base_version_id OR v.published_at IS NULL OR session.config ? 'continues');
	END IF;
	-- A sound version can precede the base, and then more rounds remain than this session had.
	done := CASE WHEN start.id > session.base_version_id THEN start.round_no
				 WHEN start.id < session.base_version_id THEN federated.rounds_behind(session, start.id)
					 - federated.rounds_behind(session, session.base_version_id) ELSE 0 END;
END
$$;
COMMENT ON FUNCTION federated.restart_point(federated.sessions) IS
	'Return the version from which an ended session can go on, if any, and how many of its rounds that version has';

CREATE OR REPLACE FUNCTION federated.continuation_step(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := (SELECT w FROM federated.workloads w WHERE w.id = session.workload_id);
	argument CONSTANT text := federated.workload_argument(workload.id);
	point CONSTANT record := federated.restart_point(session);
	version CONSTANT integer := (point.start).version;
	-- A session that had reached its target, or was stopped by its patience or budget, needs no further round.
	rounds integer := CASE WHEN session.stop_reason IS NULL OR point.has_diverged
						   THEN session.total_rounds - point.done ELSE 0 END;
	config jsonb;
BEGIN
	IF version IS NULL OR federated.starts_afresh(workload.id) THEN
		RETURN NULL;
	ELSIF rounds > 0 THEN
		config := federated.continued_config(session, version, point.done);
		config := CASE WHEN point.has_diverged THEN federated.with_lower_rate(session, config) ELSE config END;
		SELECT p.config, p.rounds INTO config, rounds
		FROM federated.continued_privacy(session, workload, config, rounds) p;
	END IF;
	IF rounds < 1 OR NOT federated.accepts_config(workload, rounds, config) THEN
		RETURN federated.command_step(format('To export version %s, the last good one', version),
			'fed model export', argument, format('version-%1$s.safetensors --version %1$s', version));
	END IF;
	RETURN federated.command_step(
			concat('To continue from version ', version, ', the result of round ' || nullif(greatest(point.done, 0), 0),
				   CASE WHEN point.has_diverged THEN ', at a lower learning rate' END),
			'fed session start --workload', argument, '--rounds ' || rounds,
			'--config', federated.shell_word(config::text))
		|| jsonb_build_object('sql', format('SELECT federated_start_session(%L, %s, %s, %L);',
											session.name, workload.id, rounds, config));
END
$$;
COMMENT ON FUNCTION federated.continuation_step(federated.sessions) IS
	'Return the command that continues a session that has diverged or has no result, or else exports its work;'
	' NULL if it has none';
