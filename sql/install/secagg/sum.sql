-- Secure aggregation: from shares to the sum.

-- S9: what the sum of the aux values must say, or somebody counted wrong.
CREATE OR REPLACE FUNCTION federated.aux_problem(session federated.sessions, round federated.rounds, summed integer,
												 aux bigint[]) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	declared bigint;
BEGIN
	IF federated.is_distributed(session.config) THEN
		-- Nothing is sent that could be counted: it would have no noise.
		RETURN NULL;
	ELSIF aux[2] <> summed THEN
		RETURN format('the unmasked update count is %s, but there are %s updates', aux[2], summed);
	ELSIF session.config ->> 'secagg_weights' = 'declared' THEN
		SELECT sum(federated.secagg_weight(u.num_samples, (session.config -> 'secagg_sample_cap')::bigint)) INTO declared
		FROM federated.updates u WHERE u.round_id = round.id AND u.state = 'accepted';
		IF aux[1] <> declared THEN
			RETURN format('the unmasked weights add up to %s, but the declared sample counts add up to %s', aux[1], declared);
		END IF;
	ELSIF aux[1] NOT BETWEEN summed AND summed * federated.secagg_weight(1, 1) THEN
		RETURN format('the unmasked weights add up to %s, which is impossible for %s updates', aux[1], summed);
	END IF;
	IF round.kind = 'train' AND session.config ? 'secagg_max_local_steps' AND aux[federated.aux_length(session.config)] <> aux[1] THEN
		RETURN 'not every Island reported its number of local steps';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.aux_problem(federated.sessions, federated.rounds, integer, bigint[]) IS
	'Why the unmasked aux values of a round cannot be true; NULL when they can';

-- S8
CREATE OR REPLACE FUNCTION federated.note_deviations(attempt federated.secagg_attempts) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_share record;
	problem text;
BEGIN
	FOR found_share IN SELECT * FROM federated.secagg_recover(attempt.id)
	LOOP
		IF NOT found_share.recovered THEN
			problem := coalesce(problem, format('secure aggregation: %s shares of Island %s do not reconstruct the secret'
												' that it committed to',
				found_share.shares, (SELECT i.host_id FROM federated.secagg_members m JOIN federated.islands i ON i.id = m.island_id
									 WHERE m.attempt_id = attempt.id AND m.u = found_share.owner)));
		ELSIF cardinality(found_share.deviating) > 0
			-- Shares are looked at again when more have come.
			AND NOT EXISTS (SELECT FROM federated.events e
							WHERE e.session_id = attempt.session_id AND e.kind = 'secagg_share_deviates'
							  AND e.detail @> jsonb_build_object('round', attempt.round_no, 'attempt', attempt.attempt,
																 'owner', found_share.owner, 'revealers', found_share.deviating)) THEN
			PERFORM federated.log_event(attempt.session_id, 'secagg_share_deviates', jsonb_build_object(
				'round', attempt.round_no, 'attempt', attempt.attempt, 'owner', found_share.owner, 'revealers', found_share.deviating));
		END IF;
	END LOOP;
	RETURN problem;
END
$$;
COMMENT ON FUNCTION federated.note_deviations(federated.secagg_attempts) IS
	'Log which shares do not belong to their secret (dealer or revealer lied); the first secret that cannot be had, or NULL';

CREATE OR REPLACE FUNCTION federated.open_sum(session federated.sessions, round federated.rounds,
											  attempt federated.secagg_attempts) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem text := federated.note_deviations(attempt);
	aux bigint[];
	step text;
BEGIN
	IF problem IS NOT NULL THEN
		UPDATE federated.secagg_attempts a
		SET checked = (SELECT count(*) FROM federated.secagg_reveals r WHERE r.attempt_id = a.id) WHERE a.id = attempt.id;
		-- More shares may still come.
		IF EXISTS (SELECT FROM federated.secagg_members m
				   WHERE m.attempt_id = attempt.id AND m.revealed_at IS NULL AND federated.due_call(attempt, m.island_id, 'done') = 'reveal') THEN
			RETURN 'secagg_shares_checked';
		END IF;
		RETURN federated.fail_secagg(session, problem);
	END IF;
	aux := CASE federated.aux_length(session.config) WHEN 0 THEN '{}'
				ELSE federated.secagg_unmask_aux(attempt.id, federated.aux_words(session)) END;
	problem := federated.aux_problem(session, round, cardinality(federated.summed_set(attempt.id)), aux);
	IF problem IS NOT NULL THEN
		RETURN federated.fail_secagg(session, 'secure aggregation: ' || problem);
	END IF;
	step := coalesce(federated.guard_range(session, round, aux[3]),
					 federated.guard_hidden_weights(session, round, aux[1], aux[2]::integer));
	IF step IS NOT NULL THEN
		RETURN step;
	END IF;
	UPDATE federated.secagg_attempts a SET state = 'sum', aux_sum = aux, deadline = NULL
	WHERE a.id = attempt.id AND a.state = 'reveal' RETURNING * INTO STRICT attempt;
	-- A private one has it since it was charged.
	PERFORM federated.create_result(session, round) WHERE round.kind = 'train' AND round.result_version_id IS NULL;
	PERFORM federated.log_stage(attempt, jsonb_build_object(
		'revealed', (SELECT count(m.revealed_at) FROM federated.secagg_members m WHERE m.attempt_id = attempt.id)));
	RETURN 'secagg_opened';
END
$$;
COMMENT ON FUNCTION federated.open_sum(federated.sessions, federated.rounds, federated.secagg_attempts) IS
	'U5: shares are enough. The sum of the aux values is opened first; if it cannot be true, no version is made';

CREATE OR REPLACE FUNCTION federated.fail_reveal(session federated.sessions, attempt federated.secagg_attempts)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	worst record;
	problem text;
BEGIN
	SELECT o.owner, count(r.revealer) AS shares INTO worst
	FROM federated.secagg_owners o
	LEFT JOIN federated.secagg_reveals r ON r.attempt_id = o.attempt_id AND r.owner = o.owner
	WHERE o.attempt_id = attempt.id GROUP BY o.owner ORDER BY 2, 1 LIMIT 1;
	IF worst.shares >= attempt.t THEN
		-- There are enough, but they do not fit together.
		problem := federated.note_deviations(attempt);
	END IF;
	RETURN federated.fail_secagg(session, coalesce(problem,
		format('secure aggregation: received only %s of the %s required shares of Island %s', worst.shares, attempt.t, worst.owner)));
END
$$;
COMMENT ON FUNCTION federated.fail_reveal(federated.sessions, federated.secagg_attempts) IS
	'The time for shares is over: the session fails, as nothing may be revealed otherwise';

-- The end of an attempt

CREATE OR REPLACE FUNCTION federated.unmasked_mean(attempt federated.secagg_attempts, pair integer, bound float8)
RETURNS float8
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT (CASE WHEN attempt.aux_sum[p.first] >= 2147483648 THEN attempt.aux_sum[p.first] - 4294967296 ELSE attempt.aux_sum[p.first] END)::float8
		   * (bound / attempt.levels) * federated.secagg_weight(1, 1) / nullif(attempt.aux_sum[p.first + 1], 0)
	FROM (SELECT 4 + 2 * pair AS first) p
$$;
COMMENT ON FUNCTION federated.unmasked_mean(federated.secagg_attempts, integer, float8) IS
	'What a pair of aux values, from 0, says of the Islands that reported it: their mean, with the weights that they sent; NULL: none did';

CREATE OR REPLACE FUNCTION federated.masked_steps(attempt federated.secagg_attempts, config jsonb) RETURNS float8
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.unmasked_mean(attempt, (SELECT count(*)::integer FROM federated.masked_metrics(config)), (config -> 'secagg_max_local_steps')::float8)
	WHERE config ? 'secagg_max_local_steps'
$$;
COMMENT ON FUNCTION federated.masked_steps(federated.secagg_attempts, jsonb) IS
	'How many local steps an Island has made on average; NULL: updates are not sent per step';

-- Each Island sends its count with the full weight. A lower sum of weights means that some sent none, and a partial sum is not shown.
CREATE OR REPLACE FUNCTION federated.unmasked_count(attempt federated.secagg_attempts, pair integer, bound float8) RETURNS float8
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT nullif(round(federated.unmasked_mean(attempt, pair, bound) * attempt.aux_sum[2]), 0)
	WHERE attempt.aux_sum[5 + 2 * pair] = attempt.aux_sum[2] * federated.secagg_weight(1, 1)
$$;
COMMENT ON FUNCTION federated.unmasked_count(federated.secagg_attempts, integer, float8) IS
	'The sum of the counts in a pair of aux values, from 0; NULL unless every Island reported one';

-- An Island weights its loss by its share of the count's bound, rounded to an integer, and an absent loss by zero.
CREATE OR REPLACE FUNCTION federated.measured_count(attempt federated.secagg_attempts, config jsonb, pair integer,
													bound float8) RETURNS float8
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	total CONSTANT float8 := federated.unmasked_count(attempt, pair, bound);
	unit CONSTANT float8 := bound / federated.secagg_weight(1, 1);
	measured CONSTANT float8 := (SELECT nullif(attempt.aux_sum[5 + 2 * m.place], 0) * unit
								 FROM federated.masked_metrics(config) m
								 WHERE (m.part, m.metric) = ('evaluation', 'loss'));
BEGIN
	RETURN CASE WHEN total - measured > 0.5 + unit * attempt.aux_sum[2] THEN round(measured) ELSE total END;
END
$$;
COMMENT ON FUNCTION federated.measured_count(federated.secagg_attempts, jsonb, integer, float8) IS
	'Return the masked count of evaluated rows, without the Islands whose loss is missing';

CREATE OR REPLACE FUNCTION federated.unmasked_metrics(attempt federated.secagg_attempts, config jsonb, part text)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(jsonb_object_agg(m.metric, u.value) FILTER (WHERE u.value IS NOT NULL), '{}')
	FROM federated.masked_metrics(config) m CROSS JOIN LATERAL federated.unmasked_mean(attempt, m.place::integer, m.bound) mean
	CROSS JOIN LATERAL (
		SELECT CASE WHEN (m.part, m.metric) = ('evaluation', 'num_examples')
						THEN federated.measured_count(attempt, config, m.place::integer, m.bound)
					-- Rounding must not make an accuracy exceed 1.
					WHEN abs(mean) > m.bound THEN sign(mean) * m.bound ELSE mean END) u (value)
	WHERE m.part = unmasked_metrics.part
$$;
COMMENT ON FUNCTION federated.unmasked_metrics(federated.secagg_attempts, jsonb, text) IS
	'Each masked metric of a round as a weighted mean over the Islands that reported it, and num_examples as a sum';

-- With the round: states before reveal are aborted, from reveal on failed.
CREATE OR REPLACE FUNCTION federated.end_attempts(session_id uuid, reason text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	ended federated.secagg_attempts;
BEGIN
	UPDATE federated.secagg_attempts a
	SET state = CASE WHEN a.state IN ('reveal', 'sum') THEN 'failed' ELSE 'aborted' END, reason = end_attempts.reason, ended_at = statement_timestamp()
	WHERE a.session_id = end_attempts.session_id AND a.state IN ('advertise', 'share', 'mask', 'agree', 'reveal', 'sum')
	RETURNING * INTO ended;
	IF FOUND THEN
		PERFORM federated.clear_attempt(ended);
		PERFORM federated.log_stage(ended, jsonb_build_object('reason', reason));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.end_attempts(uuid, text) IS 'End the attempt of a session that ends; its shares and masked values go';

CREATE OR REPLACE FUNCTION federated.finish_attempt(round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	done federated.secagg_attempts;
BEGIN
	UPDATE federated.secagg_attempts a SET state = 'done', ended_at = statement_timestamp()
	WHERE a.round_id = round.id AND a.state = 'sum' RETURNING * INTO done;
	IF FOUND THEN
		PERFORM federated.clear_attempt(done);
		PERFORM federated.log_stage(done, '{}');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.finish_attempt(federated.rounds) IS 'The sum of a round that closes is done; its shares and masked values go';

CREATE OR REPLACE FUNCTION federated.model_unchanged(session federated.sessions, digest bytea) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.uses_secagg(session.config)
		AND EXISTS (SELECT FROM federated.secagg_attempts a JOIN federated.rounds r ON r.id = a.round_id
					JOIN federated.model_versions v ON v.id = r.base_version_id
					WHERE a.session_id = session.id AND a.state IN ('reveal', 'sum', 'done', 'failed') AND v.digest = model_unchanged.digest);
END
$$;
COMMENT ON FUNCTION federated.model_unchanged(federated.sessions, bytea) IS
	'Whether a session with secure aggregation has come to a model again from which a sum was revealed: nothing more may be asked about it';
