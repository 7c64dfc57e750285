-- Secure aggregation: the cap on an Island's weight, and the range of an update's values.
--
-- Masked updates are integers, so both must be fixed before a round. Unless a user sets them, they are derived from
-- the declared sample counts, and config key secagg_derived lists them. A derived limit must never change the mean: a
-- round that exceeds one fails its session before the sum of the updates is unmasked. So does a round whose weights are
-- too small for the limits, whoever chose them.

CREATE OR REPLACE FUNCTION federated.is_derived_limit(config jsonb, key text) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce(config -> 'secagg_derived' ? key, false); END $$;
COMMENT ON FUNCTION federated.is_derived_limit(jsonb, text) IS
	'Return whether the coordinator, and not a user, chose this key of secure aggregation';

-- A power of two keeps the integer weights exact. The factor 2 leaves room for data that grow during the session.
CREATE OR REPLACE FUNCTION federated.derived_sample_cap(counts bigint[]) RETURNS bigint
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(min(1::bigint << bits), 1000000000)
	FROM generate_series(1, 29) bits
	WHERE 1::bigint << bits >= (SELECT 2 * coalesce(max(coalesce(n, 8192)), 8192) FROM unnest(counts) n)
$$;
COMMENT ON FUNCTION federated.derived_sample_cap(bigint[]) IS
	'Return the secagg_sample_cap for Islands with these sample counts. An unknown count is NULL, and stands for 8192';

-- The mean has the step range / (levels * total weight), where an Island at the cap has the weight 1.
CREATE OR REPLACE FUNCTION federated.relative_step(config jsonb, counts bigint[]) RETURNS float8
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	cap CONSTANT bigint := config -> 'secagg_sample_cap';
	weight CONSTANT float8 := (
		SELECT sum(federated.secagg_weight(n, cap))::float8 / federated.secagg_weight(1, 1) FROM unnest(counts) n);
	-- FedNova and SCAFFOLD send updates per local step, and the mean is multiplied by the steps again. Unless
	-- the config fixes their number, a typical one stands in.
	steps CONSTANT float8 := least(coalesce(config -> 'secagg_max_local_steps', '1')::float8,
								   coalesce(config -> 'local_steps', '100')::float8);
BEGIN
	RETURN steps / (federated.secagg_levels((config -> 'secagg_max_cohort')::integer) * weight);
END
$$;
COMMENT ON FUNCTION federated.relative_step(jsonb, bigint[]) IS
	'Return the step of the masked mean of Islands with these sample counts, as a fraction of secagg_range';

-- The lightest round decides, and an Island with an unknown count may have a single sample. Drop-outs can leave only
-- min_updates Islands, and their mean must still pass guard_precision().
CREATE OR REPLACE FUNCTION federated.derived_range(config jsonb, counts bigint[]) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	cohort CONSTANT integer := config -> 'secagg_max_cohort';
	fewest CONSTANT integer := config -> 'min_updates';
	in_round CONSTANT integer := CASE WHEN federated.is_intermittent(config) THEN fewest
									  ELSE federated.sample_size(config, least(cardinality(counts), cohort)) END;
	ascending CONSTANT bigint[] := ARRAY(SELECT coalesce(n, 1) FROM unnest(counts) n ORDER BY 1);
	usual CONSTANT float8 := federated.relative_step(config, ascending[:in_round]);
	worst CONSTANT float8 := federated.relative_step(config, ascending[:fewest]);
BEGIN
	RETURN (SELECT coalesce(max(1 << bits), 1) FROM generate_series(0, 19) bits
			WHERE (1 << bits) * usual < 1e-6 AND (1 << bits) * worst < 1e-5);
END
$$;
COMMENT ON FUNCTION federated.derived_range(jsonb, bigint[]) IS
	'Return the largest power of two as secagg_range at which the mean has a step below 1e-6, and below 1e-5 after'
	' drop-outs, but at least 1';

CREATE OR REPLACE FUNCTION federated.with_derived_limits(config jsonb, counts bigint[]) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	examples CONSTANT text[] := '{secagg_metric_bounds,evaluation,num_examples}';
	-- The Islands read the config, so it must not reveal a hidden count.
	most_rows CONSTANT bigint := CASE config ->> 'secagg_weights' WHEN 'hidden'
		THEN (config -> 'secagg_sample_cap')::bigint
		ELSE federated.derived_sample_cap(counts) END;
BEGIN
	IF federated.is_derived_limit(config, 'secagg_sample_cap') THEN
		config := config || jsonb_build_object('secagg_sample_cap', most_rows);
	END IF;
	IF federated.is_derived_limit(config, 'secagg_range') THEN
		config := config || jsonb_build_object('secagg_range', federated.derived_range(config, counts));
	END IF;
	IF federated.is_derived_limit(config, 'num_examples') THEN
		config := jsonb_set(config, examples, to_jsonb(greatest(10000, most_rows)));
	END IF;
	RETURN config;
END
$$;
COMMENT ON FUNCTION federated.with_derived_limits(jsonb, bigint[]) IS
	'Set the keys in a config''s secagg_derived for Islands with these sample counts';

CREATE OR REPLACE FUNCTION federated.invited_counts(config jsonb, workload_id bigint) RETURNS bigint[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ARRAY(SELECT federated.known_count(c.num_samples) FROM federated.invited_consents(config, workload_id) c)
$$;
COMMENT ON FUNCTION federated.invited_counts(jsonb, bigint) IS
	'List the declared sample counts of the Islands that a session with this config may invite';

CREATE OR REPLACE FUNCTION federated.plan_masked_limits(config jsonb, workload federated.workloads) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	derived text[] := ARRAY(SELECT k FROM unnest('{secagg_sample_cap,secagg_range}'::text[]) k WHERE NOT config ? k);
BEGIN
	IF federated.is_distributed(config) THEN
		RETURN config;
	ELSIF config ->> 'secagg_weights' = 'hidden' AND NOT config ? 'secagg_sample_cap' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'secagg_weights "hidden" requires config key "secagg_sample_cap"',
			DETAIL = 'The coordinator cannot tell whether a hidden sample count exceeds the cap.',
			HINT = 'Set secagg_sample_cap to a little more than the largest sample count of any Island.';
	END IF;
	IF config -> 'secagg_metric_bounds' = federated.recipe_metric_bounds(workload.training)
		AND workload.training #> '{metric_bounds,num_examples}' IS NULL THEN
		derived := derived || '{num_examples}';
	END IF;
	IF derived = '{}' THEN
		RETURN config;
	END IF;
	RETURN federated.with_derived_limits(config || jsonb_build_object('secagg_derived', derived),
										 federated.invited_counts(config, workload.id));
END
$$;
COMMENT ON FUNCTION federated.plan_masked_limits(jsonb, federated.workloads) IS
	'Add the limits that nobody has set to the config of a planned session with secure aggregation';

-- Islands may have joined, left or declared other counts since the session was planned.
CREATE OR REPLACE FUNCTION federated.settle_masked_limits(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	counts bigint[];
BEGIN
	IF NOT session.config ? 'secagg_derived' THEN
		RETURN session.config;
	ELSIF session.config @> '{"allow_join": true}' OR federated.is_intermittent(session.config) THEN
		counts := federated.invited_counts(session.config, session.workload_id);
	ELSE
		counts := ARRAY(SELECT federated.known_count(c.num_samples)
						FROM federated.participants p LEFT JOIN federated.consents c
							ON c.island_id = p.island_id AND c.workload_id = session.workload_id
						WHERE p.session_id = session.id AND p.left_at IS NULL);
	END IF;
	RETURN federated.with_derived_limits(session.config, counts);
END
$$;
COMMENT ON FUNCTION federated.settle_masked_limits(federated.sessions) IS
	'Return the config of a session whose training starts, with its limits derived again';

-- Exceeded limits

CREATE OR REPLACE FUNCTION federated.reported_counts(round federated.rounds) RETURNS bigint[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ARRAY(SELECT u.num_samples FROM federated.updates u WHERE u.round_id = round.id AND u.state = 'accepted')
$$;
COMMENT ON FUNCTION federated.reported_counts(federated.rounds) IS
	'List the sample counts of a round''s accepted updates. A hidden count is NULL';

-- The round is not repeated with wider limits, because the difference of two sums would reveal the excess.
CREATE OR REPLACE FUNCTION federated.fail_masked_limit(session federated.sessions, round federated.rounds,
													   problem text, changes jsonb) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	brief CONSTANT text := format('round %s was not unmasked, because its mean would have been wrong', round.round_no);
	settings CONSTANT text := (SELECT string_agg(format('%s to %s', key, value), ' and ' ORDER BY key)
							   FROM jsonb_each(changes));
BEGIN
	RETURN federated.fail_session(session, jsonb_build_object('changes', changes) || federated.message(
		'masked_limit', format('%s: %s. Set %s', brief, problem, settings),
		ARRAY(SELECT k FROM jsonb_object_keys(changes) k ORDER BY k), brief));
END
$$;
COMMENT ON FUNCTION federated.fail_masked_limit(federated.sessions, federated.rounds, text, jsonb) IS
	'Fail a session whose round does not fit its limits. changes is the config with which it can be started again';

CREATE OR REPLACE FUNCTION federated.guard_sample_cap(session federated.sessions, round federated.rounds) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	counts CONSTANT bigint[] := federated.reported_counts(round);
	largest CONSTANT bigint := (SELECT max(n) FROM unnest(counts) n);
BEGIN
	IF round.kind = 'train' AND federated.is_derived_limit(session.config, 'secagg_sample_cap')
		AND largest > (session.config -> 'secagg_sample_cap')::bigint THEN
		RETURN federated.fail_masked_limit(session, round,
			format('an Island reported %s samples, but the cap that was derived from the declared counts is %s',
				   largest, session.config -> 'secagg_sample_cap'),
			jsonb_build_object('secagg_sample_cap', federated.derived_sample_cap(counts)));
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.guard_sample_cap(federated.sessions, federated.rounds) IS
	'Fail a session if an update has more samples than its derived cap. Return that step, or NULL';

-- Only the number of clamped values is known, not their size. The reported counts may allow far more than the declared
-- ones did; otherwise the range grows at the cost of four bits.
CREATE OR REPLACE FUNCTION federated.guard_range(session federated.sessions, round federated.rounds, clamped bigint)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	counts bigint[];
	refitted jsonb;
	changes jsonb;
BEGIN
	-- A regression has no use for a wider range, and follow_fit() refuses its clamped sums.
	IF clamped = 0 OR NOT federated.is_derived_limit(session.config, 'secagg_range')
		OR federated.is_regression(session.workload_id) THEN
		RETURN NULL;
	END IF;
	counts := federated.reported_counts(round);
	refitted := federated.with_derived_limits(session.config, counts);
	changes := jsonb_build_object('secagg_range', least(1000000, greatest(
		16 * (session.config -> 'secagg_range')::bigint, (refitted -> 'secagg_range')::bigint)));
	IF refitted -> 'secagg_sample_cap' <> session.config -> 'secagg_sample_cap' THEN
		changes := changes || jsonb_build_object('secagg_sample_cap', refitted -> 'secagg_sample_cap');
	END IF;
	RETURN federated.fail_masked_limit(session, round,
		format('%s update values exceeded the derived range of ±%s', clamped, session.config -> 'secagg_range'),
		changes);
END
$$;
COMMENT ON FUNCTION federated.guard_range(federated.sessions, federated.rounds, bigint) IS
	'Fail a session if its Islands have clamped values to its derived range. Return that step, or NULL';

-- A step that fitting limits would not make ten times finer is the price of the user's range, or of the algorithm.
CREATE OR REPLACE FUNCTION federated.guard_precision(session federated.sessions, round federated.rounds,
													 counts bigint[], fitting_cap bigint) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	step CONSTANT float8 := (session.config -> 'secagg_range')::float8 * federated.relative_step(session.config, counts);
	changes jsonb := '{}';
	refitted jsonb;
BEGIN
	IF fitting_cap < (session.config -> 'secagg_sample_cap')::bigint THEN
		changes := jsonb_build_object('secagg_sample_cap', fitting_cap);
	END IF;
	IF federated.is_derived_limit(session.config, 'secagg_range') THEN
		changes := changes
			|| jsonb_build_object('secagg_range', federated.derived_range(session.config || changes, counts));
	END IF;
	refitted := session.config || changes;
	IF step > 10 * greatest(1e-6, (refitted -> 'secagg_range')::float8 * federated.relative_step(refitted, counts)) THEN
		RETURN federated.fail_masked_limit(session, round,
			format('its updates have far fewer samples than expected, so the mean would be rounded to multiples of %s',
				   trim_scale(round(step::numeric, 1 - floor(log(step))::integer))),
			changes);
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.guard_precision(federated.sessions, federated.rounds, bigint[], bigint) IS
	'Fail a session if the mean of updates with these sample counts is too coarse. Return that step, or NULL';

CREATE OR REPLACE FUNCTION federated.guard_declared_weights(session federated.sessions, round federated.rounds)
RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	counts bigint[];
BEGIN
	IF round.kind <> 'train' OR session.config ->> 'secagg_weights' <> 'declared' THEN
		RETURN NULL;
	END IF;
	counts := federated.reported_counts(round);
	RETURN federated.guard_precision(session, round, counts, federated.derived_sample_cap(counts));
END
$$;
COMMENT ON FUNCTION federated.guard_declared_weights(federated.sessions, federated.rounds) IS
	'Apply guard_precision() to the reported sample counts, before any share is revealed';

-- Only the total is known. Equal counts give the same step, but the cap must fit one Island that has all samples.
CREATE OR REPLACE FUNCTION federated.guard_hidden_weights(session federated.sessions, round federated.rounds,
														  weights bigint, summed integer) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	total bigint;
BEGIN
	IF round.kind <> 'train' OR session.config ->> 'secagg_weights' <> 'hidden' THEN
		RETURN NULL;
	END IF;
	total := weights * (session.config -> 'secagg_sample_cap')::numeric / federated.secagg_weight(1, 1);
	RETURN federated.guard_precision(session, round, array_fill(greatest(1, total / summed), ARRAY[summed]),
									 federated.derived_sample_cap(ARRAY[total]));
END
$$;
COMMENT ON FUNCTION federated.guard_hidden_weights(federated.sessions, federated.rounds, bigint, integer) IS
	'Apply guard_precision() to the unmasked sum of hidden weights';

CREATE OR REPLACE FUNCTION federated.masked_limit_changes(session federated.sessions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_path_query_first(o.reasons, '$[*] ? (@.code == "masked_limit").changes')
	FROM federated.session_outcomes o WHERE o.session_id = session.id
$$;
COMMENT ON FUNCTION federated.masked_limit_changes(federated.sessions) IS
	'Return the config keys to set after a session has failed at a limit, or NULL if it has not';
