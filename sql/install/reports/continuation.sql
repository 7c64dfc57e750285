-- The plan that a continuation takes over from an ended session, and the command that starts it.

CREATE OR REPLACE FUNCTION federated.continued_schedule(session federated.sessions, done integer) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	warmup CONSTANT integer := coalesce(session.config -> 'warmup_rounds', '0');
	changes jsonb := '{}';
BEGIN
	-- A schedule that has run its course would leave a rate of zero, so it begins again.
	IF done >= session.total_rounds THEN
		RETURN changes;
	END IF;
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

CREATE OR REPLACE FUNCTION federated.continued_credits(session federated.sessions, given jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	paid CONSTANT numeric := coalesce(federated.session_credits(session) ->> 'paid', '0');
	rest CONSTANT jsonb := to_jsonb(trim_scale((session.config -> 'budget')::numeric - paid));
BEGIN
	IF given -> 'budget' > rest THEN
		PERFORM federated.refuse_config('budget', given -> 'budget',
										format('at most %s, which the session that "continues" names has left', rest));
	END IF;
	RETURN jsonb_strip_nulls(jsonb_build_object('price', session.config -> 'price', 'budget', rest));
END
$$;
COMMENT ON FUNCTION federated.continued_credits(federated.sessions, jsonb) IS
	'Return the price of a session and the rest of its budget, or refuse (22023) a request for more';

-- A sound version can precede the base, and then the count is negative.
CREATE OR REPLACE FUNCTION federated.rounds_done(session federated.sessions, version federated.model_versions)
RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN version.id > session.base_version_id THEN version.round_no
				ELSE federated.rounds_behind(session, version.id)
					 - federated.rounds_behind(session, session.base_version_id) END
$$;
COMMENT ON FUNCTION federated.rounds_done(federated.sessions, federated.model_versions) IS
	'Count the rounds of a session that a version of one of its parts contains';

CREATE OR REPLACE FUNCTION federated.restart_version(session federated.sessions) RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	diverged CONSTANT record := federated.divergence(session);
BEGIN
	RETURN CASE WHEN diverged.message IS NULL THEN federated.get_version(session.current_version_id)
				ELSE federated.sound_version(session, diverged.version_id) END;
END
$$;
COMMENT ON FUNCTION federated.restart_version(federated.sessions) IS
	'Return the version from which an ended session goes on: its last one, or a sound one if it has diverged';

CREATE OR REPLACE FUNCTION federated.continued_config(earlier federated.sessions, given jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	start federated.model_versions;
	plan jsonb;
BEGIN
	IF earlier.id IS NULL THEN
		RETURN given;
	END IF;
	start := CASE WHEN given ->> 'base_version' IS NULL THEN federated.restart_version(earlier)
		ELSE federated.get_version(federated.named_version(federated.get_workload(earlier.workload_id),
														   given ->> 'base_version')) END;
	plan := earlier.given || federated.continued_participants(earlier) || federated.continued_credits(earlier, given)
		|| federated.continued_schedule(earlier, federated.rounds_done(earlier, start))
		|| jsonb_build_object('base_version', start.version::text);
	-- In our benchmarks, training diverges at four times a good rate.
	IF (federated.divergence(earlier)).message IS NOT NULL THEN
		SELECT plan || jsonb_object_agg(key, (coalesce(plan -> key, earlier.config -> key)::float8 / 4)::real) INTO plan
		FROM unnest('{learning_rate,min_learning_rate}'::text[]) key WHERE earlier.config ? key;
	END IF;
	IF given ?| '{local_epochs,local_steps}' THEN
		plan := plan - '{local_epochs,local_steps}'::text[];
	END IF;
	RETURN plan || given;
END
$$;
COMMENT ON FUNCTION federated.continued_config(federated.sessions, jsonb) IS
	'Complete a request with the plan of the session that it continues, if any. The request''s own keys win';

CREATE OR REPLACE FUNCTION federated.can_continue(session federated.sessions, rounds integer, request jsonb)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN rounds > 0 AND federated.complete_config(federated.continued_config(session, request),
													federated.get_workload(session.workload_id), rounds) IS NOT NULL;
EXCEPTION WHEN invalid_parameter_value OR object_not_in_prerequisite_state THEN
	RETURN false;
END
$$;
COMMENT ON FUNCTION federated.can_continue(federated.sessions, integer, jsonb) IS
	'Return whether the config and the budgets of a session allow it to be continued for this many rounds';

CREATE OR REPLACE FUNCTION federated.continuation_step(session federated.sessions, changes jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	has_diverged CONSTANT boolean := (federated.divergence(session)).message IS NOT NULL;
	start federated.model_versions;
	request jsonb := changes || jsonb_build_object('continues', session.id);
	done integer;
	rounds integer := 0;
BEGIN
	IF session.result_version_id IS NOT NULL AND NOT has_diverged OR federated.starts_afresh(session.workload_id) THEN
		RETURN NULL;
	END IF;
	start := federated.restart_version(session);
	-- An unpublished base is the work of an earlier session, which this one was meant to continue.
	IF start.status IS DISTINCT FROM 'ready' OR NOT (has_diverged OR start.id <> session.base_version_id
													 OR start.published_at IS NULL OR session.config ? 'continues') THEN
		RETURN NULL;
	END IF;
	done := federated.rounds_done(session, start);
	-- A session that had reached its target, or was stopped by its patience or budget, needs no further round.
	IF session.stop_reason IS NULL OR has_diverged THEN
		rounds := federated.affordable_rounds(session, session.total_rounds - done);
	END IF;
	IF federated.needs_choice(session) THEN
		request := request || '{"make_current": "never"}';
	END IF;
	IF NOT federated.can_continue(session, rounds, request) THEN
		RETURN federated.command_step(format('To export version %s, the last good one', start.version),
			'fed model export', federated.workload_argument(session.workload_id),
			format('version-%1$s.safetensors --version %1$s', start.version));
	END IF;
	RETURN federated.start_step(session, concat(
		'To continue from version ', start.version, ', the result of round ' || nullif(greatest(done, 0), 0),
		CASE WHEN has_diverged THEN ', at a lower learning rate' END), rounds, request);
END
$$;
COMMENT ON FUNCTION federated.continuation_step(federated.sessions, jsonb) IS
	'Return the command that continues a session that has diverged or has no result, or else exports its work;'
	' NULL if it has none';
