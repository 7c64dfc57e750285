-- Noise that may damage a result: a session's notice, its refusal, and the last rule of the decision in current.sql.

-- Before training, the Islands that can join now stand in for the participants.
CREATE OR REPLACE FUNCTION federated.session_noise(session federated.sessions, OUT ratio float8, OUT description text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config jsonb := session.config;
	divisor float8;
	participants bigint;
	parameters bigint;
BEGIN
	IF federated.is_private(config) IS NOT TRUE THEN
		RETURN;
	END IF;
	parameters := (SELECT v.parameters FROM federated.model_versions v WHERE v.id = session.base_version_id);
	divisor := (SELECT p.divisor FROM federated.session_privacy p WHERE p.session_id = session.id);
	IF divisor IS NOT NULL THEN
		config := config || jsonb_build_object('dp_divisor', divisor);
		participants := (SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id);
	ELSIF session.finished_at IS NULL THEN
		participants := least(cardinality(federated.eligible_for(session)), federated.most_participants(config));
	END IF;
	participants := greatest(participants, (config -> 'min_participants')::bigint);
	ratio := federated.noise_ratio(config, participants, parameters);
	description := federated.noise_notice(config, participants, parameters);
END
$$;
COMMENT ON FUNCTION federated.session_noise(federated.sessions) IS
	'Return the norm of a round''s participant-level noise as a multiple of the largest update, and that in words';

CREATE OR REPLACE FUNCTION federated.drowning_notice(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	noise CONSTANT record := federated.session_noise(session);
BEGIN
	-- Models still learn at four times, because many rounds average the noise out.
	IF (noise.ratio > 5) IS NOT TRUE THEN
		RETURN NULL;
	END IF;
	RETURN federated.message('noise_drowns_updates', 'the model can barely learn: ' || noise.description, '{dp_sigma}')
		|| jsonb_build_object('ratio', round(noise.ratio::numeric, 1), 'hint', concat(
			CASE WHEN NOT federated.is_regression(session.workload_id) THEN 'With few sites, protect each row instead of'
				' each Island: set "dp_mode": "record". Otherwise add' ELSE 'Add' END,
			' participants, train fewer parameters, or lower dp_sigma'));
END
$$;
COMMENT ON FUNCTION federated.drowning_notice(federated.sessions) IS
	'Return the notice that a session''s noise drowns its updates, with the remedies; NULL if it does not';

CREATE OR REPLACE FUNCTION federated.is_evaluated(version federated.model_versions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (federated.full_version(version)).metrics <> '{}' OR version.held_out <> '{}' IS TRUE
		OR EXISTS (SELECT FROM federated.rounds r
				   WHERE r.base_version_id = version.id AND (federated.full_round(r)).evaluation <> '{}')
		OR EXISTS (SELECT FROM federated.kept_estimates k
				   WHERE k.workload_id = is_evaluated.version.workload_id AND k.version = is_evaluated.version.version);
END
$$;
COMMENT ON FUNCTION federated.is_evaluated(federated.model_versions) IS
	'Return whether Islands or a central test set have measured a version';

CREATE OR REPLACE FUNCTION federated.noise_needs_comparison(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT (federated.is_private(session.config) OR federated.protects_records(session.config))
		OR session.kind <> 'training' OR session.upper_session IS NOT NULL
		OR federated.users_choice(session) = 'always' THEN
		RETURN false;
	END IF;
	RETURN NOT federated.is_first_model(session) OR federated.drowning_notice(session) IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.noise_needs_comparison(federated.sessions) IS
	'Return whether a session''s result has noise, and would replace a trained version or is drowned in that noise';

CREATE OR REPLACE FUNCTION federated.needs_choice(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.users_choice(session) IS NOT NULL OR session.kind <> 'training' THEN
		RETURN false;
	ELSIF federated.protects_records(session.config) OR federated.is_private(session.config)
		AND (session.config ->> 'secagg_metrics' = 'none' OR federated.starts_afresh(session.workload_id)) THEN
		RETURN NOT federated.is_first_model(session);
	END IF;
	RETURN false;
END
$$;
COMMENT ON FUNCTION federated.needs_choice(federated.sessions) IS
	'Return whether a session needs make_current, because its noisy result cannot be compared with the trained version'
	' that it would replace';

CREATE OR REPLACE FUNCTION federated.require_choice(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	current CONSTANT integer := (federated.current_version(session.workload_id)).version;
BEGIN
	IF federated.needs_choice(session) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'config key "make_current" is missing',
			DETAIL = format('Privacy noise can damage a model, and the sites cannot compare this session''s result with'
							' the current version, %s.', current),
			HINT = federated.by_interface('Set "make_current" to "never"', fed => 'Add --config make_current=never')
				|| format(' to keep version %1$s in use, test the result against it (fed ask --compare %1$s), and put'
						  ' the result into use with a rollback if it is better. With "always", the result replaces'
						  ' version %1$s untested.', current);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_choice(federated.sessions) IS
	'Refuse (22023) a planned session that would spend a privacy budget on a result that nothing can check';

CREATE OR REPLACE FUNCTION federated.beats_constant(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	evaluation CONSTANT jsonb := (federated.result_evaluation(session)).evaluation;
	verdict CONSTANT jsonb := federated.verdict_on_constant(
		jsonb_strip_nulls(federated.direct_estimate(session, false)));
BEGIN
	IF verdict ? 'skill' THEN
		RETURN verdict ->> 'verdict' = 'better';
	END IF;
	RETURN coalesce((federated.accuracy_interval(evaluation))[1], (evaluation -> 'accuracy')::numeric)
		> (evaluation -> 'majority_accuracy')::numeric;
END
$$;
COMMENT ON FUNCTION federated.beats_constant(federated.sessions) IS
	'Return whether a session''s result is better than a constant prediction; NULL if the Islands report none';

-- The rules before this one have already stopped a result that lost a comparison.
CREATE OR REPLACE FUNCTION federated.noise_veto(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	current CONSTANT integer := (federated.current_version(session.workload_id)).version;
	comparison jsonb;
	ratio numeric;
	gain numeric;
	problem text;
BEGIN
	IF NOT federated.noise_needs_comparison(session) THEN
		RETURN NULL;
	END IF;
	ratio := round((federated.drowning_notice(session) -> 'ratio')::numeric);
	comparison := CASE WHEN federated.continues_current(session) OR federated.replaces_old_split(session)
					   THEN federated.compare_with_base(session) ELSE federated.compare_with_rival(session) END;
	gain := (comparison -> 'sign')::integer * federated.change_of(comparison);
	problem := CASE
		WHEN gain IS NULL THEN format('was not compared with version %s', current)
		WHEN ratio IS NULL THEN NULL
		WHEN gain <= 0 THEN format('did not beat version %s', current)
		WHEN federated.is_first_model(session) AND NOT federated.beats_constant(session)
			THEN 'did not beat a constant prediction' END;
	RETURN federated.message('noisy_result',
		coalesce('the noise is ' || ratio || ' times the largest update', 'privacy noise can damage a model')
		|| ', and the result ' || problem, ARRAY[current::text]);
END
$$;
COMMENT ON FUNCTION federated.noise_veto(federated.sessions) IS
	'Object if a noisy result lacks the comparison that it needs, or is drowned in noise and has not won it';

-- A site adds noise to its counts of right and wrong answers, at least as much as its rounds have paid for. The
-- interval has every accuracy that these counts do not reject (Fieller's method), so it covers noise and sampling.
CREATE OR REPLACE FUNCTION federated.noisy_interval(session federated.sessions, round federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
	sigma CONSTANT float8 := plan -> 'noise_multiplier';
	round_cost CONSTANT float8 := (plan -> 'steps')::float8 * ((plan -> 'sampling_rate')::float8 / sigma) ^ 2;
	accuracy CONSTANT float8 := round.evaluation ->> 'accuracy';
	units CONSTANT float8 := round.evaluation ->> 'num_examples';
	variance float8;
BEGIN
	SELECT sum(greatest(sigma ^ 2, 1 / (round_cost * greatest(p.rounds_completed, 1)))) INTO variance
	FROM federated.participants p JOIN federated.tasks t ON t.round_id = round.id AND t.island_id = p.island_id
	WHERE p.session_id = round.session_id AND t.state = 'done';
	RETURN (SELECT jsonb_build_object('low', min(thousandths) / 1000::float8, 'high', max(thousandths) / 1000::float8)
			FROM generate_series(0, 1000) thousandths, CAST(thousandths / 1000.0 AS float8) p
			WHERE units * (abs(accuracy - p) - 0.001)
				<= 1.96 * sqrt(variance * (p ^ 2 + (1 - p) ^ 2) + units * p * (1 - p))
			HAVING count(*) > 0);
END
$$;
COMMENT ON FUNCTION federated.noisy_interval(federated.sessions, federated.rounds) IS
	'Return the 95% interval of an accuracy that has record-level noise; NULL if the round has no accuracy or count';
