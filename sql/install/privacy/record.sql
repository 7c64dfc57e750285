-- Record-level differential privacy: Islands train by DP-SGD.
--
-- The mode belongs to a workload, as "privacy" in its training. A session gets dp_mode record, and its plan in dp_record.
-- It has no dp_sigma, so no part of participant-level privacy applies to it. Each site enforces the workload's epsilon with
-- its own ledger. The charges here divide that epsilon among the sessions and say what was spent. On any other workload, a
-- session can choose the mode: see record-choice.sql.

-- The workload

CREATE OR REPLACE FUNCTION federated.record_terms_problem(terms jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE
		WHEN jsonb_typeof(terms) <> 'object'
			OR terms - '{epsilon,delta,unit,sampling_rate,steps,learning_rate,clip_norm,trains}'::text[] <> '{}' THEN
			'"privacy" must be an object of epsilon, delta, unit, sampling_rate, steps, learning_rate and clip_norm.'
		WHEN coalesce(terms -> 'unit', 'null') NOT IN ('"row"', '"person"') THEN '"unit" of "privacy" must be "row" or "person".'
		WHEN (terms -> 'steps')::text !~ '^[0-9]+$' THEN format('"steps" of "privacy" must be an integer, but is %s.', left((terms -> 'steps')::text, 100))
		ELSE (SELECT format('"%s" of "privacy" must be a number between %s and %s, but is %s.', r.key, r.minimum, r.maximum,
							coalesce(left((terms -> r.key)::text, 100), 'missing'))
			  FROM (VALUES ('epsilon', 0.1, 100), ('delta', 1e-12, 1e-5), ('sampling_rate', 0.0001, 1), ('steps', 1, 100000),
						   ('learning_rate', 1e-9, 1000), ('clip_norm', 1e-6, 1000000)) r (key, minimum, maximum)
			  WHERE CASE jsonb_typeof(terms -> r.key) WHEN 'number' THEN (terms -> r.key)::numeric NOT BETWEEN r.minimum AND r.maximum ELSE true END
			  ORDER BY r.key LIMIT 1) END
$$;
COMMENT ON FUNCTION federated.record_terms_problem(jsonb) IS 'What is wrong with "privacy" in a workload''s training; NULL: nothing';

CREATE OR REPLACE FUNCTION federated.change_record_terms(workload federated.workloads, training jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF workload.training -> 'privacy' IS NOT DISTINCT FROM training -> 'privacy' THEN
		RETURN;
	ELSIF EXISTS (SELECT FROM federated.sessions s WHERE s.workload_id = workload.id AND s.status IN ('recruiting', 'training', 'paused'))
		OR EXISTS (SELECT FROM federated.model_versions v WHERE v.workload_id = workload.id AND v.source_id IS NOT NULL)
		OR EXISTS (SELECT FROM federated.record_charges c WHERE c.workload_id = workload.id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the record-level privacy of workload "%s" cannot be changed', workload.name),
			DETAIL = 'Training has begun, and the guarantee covers all sessions of a workload.',
			HINT = 'Create a new workload.';
	END IF;
	-- They were given under other terms.
	DELETE FROM federated.consents c WHERE c.workload_id = workload.id;
END
$$;
COMMENT ON FUNCTION federated.change_record_terms(federated.workloads, jsonb) IS
	'Before a workload gets this training: refuse (55000) a change of its privacy once training has begun';

CREATE OR REPLACE FUNCTION federated.require_record_unit(workload federated.workloads, unit text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	needed CONSTANT text := workload.training #>> '{privacy,unit}';
BEGIN
	IF needed IS NOT NULL AND unit IS DISTINCT FROM needed THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('workload "%s" needs a trainer with record-level differential privacy per %s', workload.name, needed),
			HINT = 'Use "fed join", or pass --record-privacy to "fed island run".';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_record_unit(federated.workloads, text) IS
	'Refuse (55000) the consent of an Island whose trainer does not protect the unit that a workload asks for';

-- The budget

CREATE OR REPLACE FUNCTION federated.record_epsilon(plan jsonb, rounds bigint) RETURNS float8
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT @extschema@.federated_epsilon((plan -> 'noise_multiplier')::float8, (plan -> 'sampling_rate')::float8,
										 rounds * (plan -> 'steps')::bigint, (plan -> 'delta')::float8)
$$;
COMMENT ON FUNCTION federated.record_epsilon(jsonb, bigint) IS 'The epsilon of so many rounds of a session''s dp_record';

CREATE OR REPLACE FUNCTION federated.charged_rounds(session_id uuid) RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT coalesce(sum(c.rounds), 0) FROM federated.record_charges c WHERE c.session_id = charged_rounds.session_id $$;
COMMENT ON FUNCTION federated.charged_rounds(uuid) IS 'The rounds of record-level privacy that a session was charged';

CREATE OR REPLACE FUNCTION federated.charge_records(session federated.sessions, rounds integer) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	INSERT INTO federated.record_charges AS c (session_id, workload_id, plan, rounds, last_round)
	VALUES (session.id, session.workload_id, session.config -> 'dp_record', charge_records.rounds, 0)
	ON CONFLICT (session_id) DO UPDATE SET rounds = c.rounds + excluded.rounds
$$;
COMMENT ON FUNCTION federated.charge_records(federated.sessions, integer) IS 'Add rounds to a session''s charges';

-- Only a round's first upload locks the row.
CREATE OR REPLACE FUNCTION federated.charge_upload(round federated.rounds) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF round.kind <> 'train' OR NOT federated.withholds_samples(round) THEN
		RETURN;
	END IF;
	UPDATE federated.record_charges c SET rounds = c.rounds + 1, last_round = round.round_no
	WHERE c.session_id = round.session_id AND c.last_round < round.round_no;
	IF FOUND THEN
		PERFORM federated.make_durable();
	END IF;
END
$$;
COMMENT ON FUNCTION federated.charge_upload(federated.rounds) IS
	'Charge a round of record-level privacy once, before the first byte of an update is taken';

CREATE OR REPLACE FUNCTION federated.record_budget_problem(session federated.sessions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('the session has spent its epsilon of %s', federated.short_bound((plan -> 'epsilon_budget')::float8))
	FROM (SELECT session.config -> 'dp_record') s (plan) WHERE federated.charged_rounds(session.id) >= (plan -> 'rounds')::bigint
$$;
COMMENT ON FUNCTION federated.record_budget_problem(federated.sessions) IS 'Why record-level privacy allows a session no further round; NULL if it does';

-- An active session holds all its planned rounds. One that has used them all keeps its whole share, so that rounding
-- leaves no rest.
CREATE OR REPLACE FUNCTION federated.record_shares(workload_id bigint, OUT first_part uuid, OUT rounds bigint,
												   OUT share float8) RETURNS SETOF record
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH active AS (
		SELECT s.id, s.config -> 'dp_record' AS plan FROM federated.sessions s
		WHERE s.workload_id = record_shares.workload_id AND s.status IN ('recruiting', 'training', 'paused')
		  AND s.config ? 'dp_record'
	), parts (id, plan, rounds) AS (
		SELECT a.id, a.plan, greatest((a.plan -> 'rounds')::bigint, federated.charged_rounds(a.id)) FROM active a
		UNION ALL
		SELECT c.session_id, c.plan, c.rounds + federated.reserved_rounds(c) FROM federated.record_charges c
		WHERE c.workload_id = record_shares.workload_id AND c.session_id NOT IN (SELECT a.id FROM active a)
	), totals AS (
		SELECT federated.first_part(p.id, p.plan) AS first_part, sum(p.rounds)::bigint AS rounds,
			   (array_agg(p.plan ORDER BY federated.paid_rounds(p.plan) DESC))[1] AS plan
		FROM parts p WHERE p.rounds > 0 GROUP BY 1
	)
	SELECT t.first_part, t.rounds,
		   CASE WHEN t.rounds = federated.paid_rounds(t.plan) + (t.plan -> 'rounds')::bigint
				THEN (t.plan -> 'epsilon_budget')::float8 ELSE federated.record_epsilon(t.plan, t.rounds) END
	FROM totals t
$$;
COMMENT ON FUNCTION federated.record_shares(bigint) IS
	'List the rounds and the epsilon that each session of a workload has spent or reserved, with its continuations';

-- Shares are added up. A filter for shares that are chosen after seeing results must fix its Renyi order in advance, but the
-- ledgers of sites choose the best order afterwards. The parts of one session have one share, because their noise and
-- their limit were fixed before the first round.
CREATE OR REPLACE FUNCTION federated.epsilon_left(workload federated.workloads) RETURNS float8
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT greatest(0, round(((workload.training #> '{privacy,epsilon}')::float8
							  - coalesce(sum(s.share), 0))::numeric, 6))
	FROM federated.record_shares(workload.id) s
$$;
COMMENT ON FUNCTION federated.epsilon_left(federated.workloads) IS
	'The part of a workload''s record-level epsilon that no session has spent or reserved';

CREATE OR REPLACE FUNCTION federated.record_cost(plan jsonb, rounds bigint) RETURNS federated.privacy_cost
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT (plan -> 'noise_multiplier')::float8, (plan -> 'sampling_rate')::float8, 'poisson', rounds * (plan -> 'steps')::bigint, true $$;
COMMENT ON FUNCTION federated.record_cost(jsonb, bigint) IS 'The steps of so many rounds of a dp_record, for compose_privacy()';

CREATE OR REPLACE FUNCTION federated.workload_epsilon(workload_id bigint, next_plan jsonb) RETURNS float8
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT (federated.compose_privacy(array_agg(federated.record_cost(c.plan, c.rounds)), coalesce(min((c.plan -> 'delta')::float8), 1e-5))).epsilon
	FROM (SELECT r.plan, r.rounds FROM federated.record_charges r WHERE r.workload_id = workload_epsilon.workload_id AND r.rounds > 0
		  UNION ALL SELECT next_plan, (next_plan -> 'rounds')::integer WHERE next_plan IS NOT NULL) c
$$;
COMMENT ON FUNCTION federated.workload_epsilon(bigint, jsonb) IS
	'The record-level epsilon of all sessions of a workload together, with one more planned session if its dp_record is given';

-- An Island is charged every round but those in which it had no task. So it is charged all rounds that were lost or deleted.
CREATE OR REPLACE FUNCTION federated.spent_on_records(workload_id bigint, session_id uuid, island_id bigint) RETURNS federated.spent_privacy
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	spent federated.spent_privacy;
BEGIN
	WITH charged AS (
		SELECT c.plan, c.rounds - (SELECT count(*) FROM federated.rounds r
								   WHERE spent_on_records.island_id IS NOT NULL AND r.session_id = c.session_id AND r.kind = 'train'
									 AND r.round_no <= c.last_round
									 AND NOT EXISTS (SELECT FROM federated.tasks t WHERE t.round_id = r.id AND t.island_id = spent_on_records.island_id)) AS rounds
		FROM federated.record_charges c
		WHERE c.workload_id = spent_on_records.workload_id AND c.session_id = coalesce(spent_on_records.session_id, c.session_id)
	)
	SELECT total.rounds, composed.epsilon, composed.method, composed.rdp_order INTO spent
	FROM (SELECT coalesce(sum(c.rounds), 0) AS rounds, array_agg(federated.record_cost(c.plan, c.rounds)) AS costs, min((c.plan -> 'delta')::float8) AS delta
		  FROM charged c WHERE c.rounds > 0) total,
		 federated.compose_privacy(total.costs, coalesce(total.delta, 1e-5)) composed;
	RETURN spent;
END
$$;
COMMENT ON FUNCTION federated.spent_on_records(bigint, uuid, bigint) IS
	'The record-level epsilon of a workload: of one session or all (NULL), at one Island or at any (NULL)';

-- A session's config

CREATE OR REPLACE FUNCTION federated.overridden_keys() RETURNS text[]
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT '{local_epochs,batch_size,learning_rate,learning_rate_schedule,min_learning_rate,warmup_rounds,weighting,sample_cap,secagg_sample_cap}'::text[] $$;
COMMENT ON FUNCTION federated.overridden_keys() IS 'Config keys that record-level privacy overrides';

CREATE OR REPLACE FUNCTION federated.needs_record_plan(given jsonb, training jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce(training ? 'privacy' OR given @> '{"dp_mode": "record"}', false); END $$;
COMMENT ON FUNCTION federated.needs_record_plan(jsonb, jsonb) IS
	'Return whether a requested config, or the training of its workload, asks for record-level privacy';

CREATE OR REPLACE FUNCTION federated.without_record_keys(config jsonb, training jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	fixed jsonb := '{}';
BEGIN
	IF NOT federated.needs_record_plan(config, training) OR jsonb_typeof(config) IS DISTINCT FROM 'object' THEN
		RETURN config;
	END IF;
	PERFORM federated.refuse_conflicts('record', config, config);
	IF training ? 'privacy' THEN
		fixed := jsonb_build_object('learning_rate', training #> '{privacy,learning_rate}');
	END IF;
	IF federated.has_private_adapter(training) THEN
		PERFORM federated.refuse_conflicts('private adapter', config, config);
		fixed := fixed || '{"lora": "zero_factor"}';
	END IF;
	-- Every Island reports one sample, so all updates have the same weight.
	RETURN (config - federated.overridden_keys() - '{dp_mode,dp_sigma,dp_unit,epsilon_budget}'::text[])
		|| fixed || '{"publish": "last"}'
		|| CASE WHEN NOT federated.uses_secagg(config) THEN '{}'
				WHEN coalesce(config ->> 'secagg_metrics', 'masked') <> 'masked' THEN '{"secagg_sample_cap": 1}'
				ELSE '{"secagg_sample_cap": 1, "secagg_metric_bounds": {"evaluation": {"accuracy": 1, "num_examples": 10000}}}' END::jsonb;
END
$$;
COMMENT ON FUNCTION federated.without_record_keys(jsonb, jsonb) IS
	'With record-level privacy: check a config against it (22023), and return the part that is resolved like any other config';

-- The budget never renews, so no session gets a share that it has not named.
CREATE OR REPLACE FUNCTION federated.record_share(given jsonb, workload federated.workloads, total_rounds integer)
RETURNS float8
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	terms CONSTANT jsonb := workload.training -> 'privacy';
	remaining CONSTANT float8 := federated.epsilon_left(workload);
	cost float8;
BEGIN
	IF remaining < 0.05 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the privacy budget of workload "%s" is used up', workload.name),
			DETAIL = format('The budget is epsilon %s, and only %s is left. Sessions have spent or reserved the rest.',
							federated.short_number((terms -> 'epsilon')::float8), federated.short_number(remaining)),
			HINT = 'Further training needs a new workload, and a higher budget at each site.';
	ELSIF NOT given ?| '{epsilon_budget,dp_sigma}' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('config key "epsilon_budget" is missing: a session of workload "%s" must name its share of'
							 ' the privacy budget', workload.name),
			DETAIL = format('The budget is epsilon %s, of which %s is left. It never renews.',
							federated.short_number((terms -> 'epsilon')::float8), remaining),
			HINT = format(federated.by_interface(
				'Add "epsilon_budget": %s to the config to spend all that is left, or less to keep some for later.',
				fed => 'Add --config epsilon_budget=%s to spend all that is left, or less to keep some for later.'),
				remaining);
	ELSIF (given -> 'epsilon_budget')::float8 NOT BETWEEN 0.05 AND remaining THEN
		PERFORM federated.refuse_private('epsilon_budget', given -> 'epsilon_budget',
			format('it must be between 0.05 and %s, which is what the workload has left', remaining));
	ELSIF given ? 'epsilon_budget' THEN
		RETURN given -> 'epsilon_budget';
	END IF;
	cost := federated.record_epsilon(
		terms || jsonb_build_object('noise_multiplier', greatest(0.001, (given -> 'dp_sigma')::numeric)), total_rounds);
	IF cost > remaining THEN
		PERFORM federated.refuse_private('dp_sigma', given -> 'dp_sigma', format(
			'%s rounds would cost epsilon %s, but the workload has only %s left. Raise dp_sigma, run fewer rounds, or'
			' set epsilon_budget instead', total_rounds, federated.short_bound(cost), remaining));
	END IF;
	RETURN least(remaining, federated.short_bound(cost)::float8);
END
$$;
COMMENT ON FUNCTION federated.record_share(jsonb, federated.workloads, integer) IS
	'Return the share of its workload''s record-level epsilon that a new session names, or raise (22023, 55000)';

CREATE OR REPLACE FUNCTION federated.with_affordable_rounds(plan jsonb, wanted integer, share float8) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	paid CONSTANT bigint := federated.paid_rounds(plan);
	rounds integer := 0;
BEGIN
	FOR place IN REVERSE 20 .. 0 LOOP
		CONTINUE WHEN rounds + (1 << place) > wanted;
		CONTINUE WHEN federated.record_epsilon(plan, paid + rounds + (1 << place)) > share;
		rounds := rounds + (1 << place);
	END LOOP;
	RETURN plan || jsonb_build_object('rounds', rounds, 'epsilon_budget', CASE WHEN rounds > 0
		THEN least(share, federated.short_bound(federated.record_epsilon(plan, paid + rounds))::float8) END);
END
$$;
COMMENT ON FUNCTION federated.with_affordable_rounds(jsonb, integer, float8) IS
	'Add to a dp_record how many of the wanted rounds fit a share of epsilon, and their cost with the paid rounds';

CREATE OR REPLACE FUNCTION federated.new_record_plan(given jsonb, workload federated.workloads, total_rounds integer)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	total CONSTANT float8 := workload.training #> '{privacy,epsilon}';
	plan jsonb := coalesce((workload.training -> 'privacy') - 'epsilon', federated.chosen_terms(workload.training));
	share CONSTANT float8 := CASE WHEN total IS NULL THEN federated.chosen_epsilon(given, plan, total_rounds)
								  ELSE federated.record_share(given, workload, total_rounds) END;
	-- Rounded up, so that a site's own accounting never exceeds the budget by a rounding error.
	needed CONSTANT numeric := CASE WHEN given ? 'epsilon_budget' THEN
		federated.short_bound(1.000001 * @extschema@.federated_noise_multiplier(share, (plan -> 'sampling_rate')::float8,
			total_rounds * (plan -> 'steps')::bigint, (plan -> 'delta')::float8)) END;
BEGIN
	plan := federated.with_promised_unit(plan, given, workload)
		|| jsonb_build_object('noise_multiplier', greatest(0.001, coalesce((given -> 'dp_sigma')::numeric, needed)));
	plan := federated.with_affordable_rounds(plan, total_rounds, share);
	IF NOT given ? 'dp_sigma' THEN
		plan := plan || jsonb_build_object('epsilon_budget', share);
	END IF;
	IF plan -> 'rounds' = '0' OR total IS NOT NULL AND federated.workload_epsilon(workload.id, plan) > total THEN
		PERFORM federated.refuse_private('dp_sigma', plan -> 'noise_multiplier', concat(
			'this is too little noise for epsilon ', share,
			'. ' || total_rounds || ' rounds need at least ' || needed || ', which is the default'));
	END IF;
	RETURN plan;
END
$$;
COMMENT ON FUNCTION federated.new_record_plan(jsonb, federated.workloads, integer) IS
	'Return the dp_record of a session that continues no other: its terms, noise, rounds and share of epsilon';

CREATE OR REPLACE FUNCTION federated.with_record_plan(resolved jsonb, given jsonb, workload federated.workloads, total_rounds integer)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	has_epsilon CONSTANT boolean := workload.training -> 'privacy' IS NOT NULL;
	earlier CONSTANT federated.sessions := federated.earlier_part(given, workload);
	plan CONSTANT jsonb := CASE WHEN federated.protects_records(earlier.config)
		THEN federated.continued_record_plan(earlier, workload, total_rounds, given -> 'epsilon_budget')
		ELSE federated.new_record_plan(given, workload, total_rounds) END;
BEGIN
	IF plan ? 'continued' AND (plan -> 'rounds' = '0' OR has_epsilon
		AND federated.workload_epsilon(workload.id, plan) > (workload.training #> '{privacy,epsilon}')::float8) THEN
		PERFORM federated.refuse_spent_parts(earlier.id::text);
	ELSIF NOT has_epsilon AND resolved ->> 'server_optimizer' = 'scaffold' THEN
		PERFORM federated.refuse_private('server_optimizer', resolved -> 'server_optimizer',
			'SCAFFOLD needs the learning rate, which each trainer chooses with dp_mode record; use fed_prox');
	ELSIF NOT has_epsilon AND NOT given ? 'price' THEN
		-- The workload's price was meant for sessions in which sites report their rows.
		resolved := resolved #- '{price,per_thousand_samples}' #- '{price,max_samples}';
	ELSIF federated.price_part(resolved, 'per_thousand_samples') > 0 THEN
		PERFORM federated.refuse_private('price', resolved -> 'price', 'sites do not reveal their number of rows; pay per_round');
	END IF;
	RETURN resolved || jsonb_build_object('dp_mode', 'record', 'dp_record', plan);
END
$$;
COMMENT ON FUNCTION federated.with_record_plan(jsonb, jsonb, federated.workloads, integer) IS
	'A resolved config with dp_record: the terms, the noise, and the rounds and epsilon that the session may spend';
