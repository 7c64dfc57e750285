-- Differential privacy: plan and report.

CREATE OR REPLACE FUNCTION federated.outside_epsilon(config jsonb) RETURNS text[]
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN federated.draws_islands(config)
		THEN ARRAY['who takes part in the session, and how many were drawn for a round',
				   'the metrics of the last evaluation, which are averages without noise',
				   'sample counts that Islands declare', 'timing: when rounds open and close, when an Island was last seen']
		WHEN federated.is_distributed(config)
		THEN array_remove(ARRAY['who took part in each round',
				   CASE config ->> 'secagg_metrics' WHEN 'visible' THEN 'the metrics of rounds, which are averages without noise' END,
				   'sample counts that Islands declare for the workload', 'timing: when updates arrive, when rounds open and close'], NULL)
		ELSE ARRAY['who took part in each round', 'the metrics of rounds, which are averages without noise',
				   'sample counts, of each Island and of each round', 'timing: when updates arrive, when rounds open and close'] END
$$;
COMMENT ON FUNCTION federated.outside_epsilon(jsonb) IS 'What a private session makes known beside its models, without noise and outside epsilon';

CREATE OR REPLACE FUNCTION federated.coordinator_sees(config jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE config ->> 'dp_mode'
		WHEN 'central' THEN 'Each update without noise, which is added afterwards. So do its administrators, and anyone who can read '
			'its WAL archives, standbys or backups. The noise protects against readers of the models.'
		WHEN 'distributed' THEN 'The sum of each round''s updates with the noise that the Islands added together, and who takes part'
			|| CASE config ->> 'secagg_metrics' WHEN 'visible' THEN '; also each Island''s metrics, without any noise.' ELSE '.' END
		ELSE 'Each update with the noise that its Island added, and its metrics and sample counts without any.' END
$$;
COMMENT ON FUNCTION federated.coordinator_sees(jsonb) IS 'What a private session does not hide from the coordinator';

CREATE OR REPLACE FUNCTION federated.distributed_trust(config jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN federated.is_distributed(config)
		THEN jsonb_build_object('honest_updates', federated.honest_updates(config), 'max_colluding', config -> 'secagg_max_colluding',
								'secagg_mode', config -> 'secagg_mode') ELSE '{}' END;
END
$$;
COMMENT ON FUNCTION federated.distributed_trust(jsonb) IS
	'Whom the epsilon of noise that Islands add together relies on: updates of a sum whose noise the coordinator does not know, Islands that may work with it, and against what kind of coordinator; nothing for other noise';

CREATE OR REPLACE FUNCTION federated.no_privacy() RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'No differential privacy: no noise was added, and models can leak information about their training data.'
$$;
COMMENT ON FUNCTION federated.no_privacy() IS 'What is said of a session without differential privacy';

-- A test seed makes noise that anybody can take away again.
CREATE OR REPLACE FUNCTION federated.privacy_said(config jsonb, epsilon float8, delta float8, rounds bigint,
												  insecure_seed boolean) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE
		WHEN insecure_seed THEN 'No differential privacy: the noise came from a test seed, and anyone who knows it can subtract the noise.'
		WHEN rounds = 0 THEN 'Nothing has been released yet.'
		ELSE federated.privacy_statement(config, epsilon, delta, rounds) END;
END
$$;
COMMENT ON FUNCTION federated.privacy_said(jsonb, float8, float8, bigint, boolean) IS 'The statement on what a session has spent so far';

CREATE OR REPLACE FUNCTION federated.session_privacy_report(session federated.sessions) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	spent federated.privacy_spent;
	planned federated.spent_privacy;
	trust jsonb;
BEGIN
	IF federated.protects_records(session.config) THEN
		RETURN federated.record_report(session);
	END IF;
	SELECT * INTO spent FROM federated.privacy_spent p WHERE p.session_id = session.id;
	IF NOT FOUND THEN
		RETURN json_build_object('mode', 'none', 'statement', federated.no_privacy());
	END IF;
	trust := federated.distributed_trust(session.config);
	planned := federated.planned_privacy(session.config,
		coalesce(spent.participants, federated.privacy_population(session.config), (session.config -> 'min_participants')::bigint),
		session.total_rounds);
	RETURN json_build_object(
		'mode', spent.mode,
		'statement', federated.privacy_said(session.config, spent.epsilon, spent.delta, spent.rounds,
											spent.insecure_seed)
			|| CASE WHEN spent.rounds > 0 THEN federated.session_caveat(session) ELSE '' END,
		'guarantee', federated.result_guarantee(session), 'epsilon_of_parts', federated.epsilon_of_parts(session),
		'warning', federated.privacy_warning(greatest(spent.epsilon, least(planned.epsilon, spent.epsilon_budget)), spent.noise_multiplier),
		'notices', federated.privacy_notices(session.config, greatest(spent.epsilon, least(planned.epsilon, spent.epsilon_budget))),
		'unit', 'participant', 'adjacency', federated.adjacency(session.config),
		'epsilon', spent.epsilon, 'delta', spent.delta, 'rounds', spent.rounds, 'method', spent.method, 'rdp_order', spent.rdp_order,
		'planned_epsilon', planned.epsilon, 'epsilon_budget', spent.epsilon_budget, 'most_by_participant', spent.most_by_participant,
		'noise_multiplier', spent.noise_multiplier, 'clip_norms', spent.clip_norms, 'noise_std_sum', spent.noise_std_sum,
		'noise_std_mean', spent.noise_std_mean, 'divisor', spent.divisor, 'sampling', spent.sampling,
		'sampling_rate', spent.sampling_rate, 'participants', spent.participants, 'insecure_seed', spent.insecure_seed,
		'lost_rounds', spent.lost, 'honest_updates', trust -> 'honest_updates', 'max_colluding', trust -> 'max_colluding',
		'secagg_mode', trust -> 'secagg_mode', 'outside_epsilon', federated.outside_epsilon(session.config),
		'coordinator_sees', federated.coordinator_sees(session.config));
END
$$;
COMMENT ON FUNCTION federated.session_privacy_report(federated.sessions) IS
	'What a session''s document says on differential privacy: what was promised and spent, what that means, and what it leaves open';

CREATE OR REPLACE FUNCTION federated.privacy_provenance(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT jsonb_build_object(
			'mode', p.mode, 'unit', 'participant', 'adjacency', federated.adjacency(session.config), 'epsilon', p.epsilon, 'delta', p.delta,
			'rounds', p.rounds, 'method', p.method, 'noise_multiplier', p.noise_multiplier, 'clip_norm', p.clip_norms[cardinality(p.clip_norms)],
			'sampling', p.sampling, 'sampling_rate', p.sampling_rate, 'insecure_seed', p.insecure_seed, 'lost_rounds', p.lost,
			'statement', federated.privacy_said(session.config, p.epsilon, p.delta, p.rounds, p.insecure_seed)
				|| federated.session_caveat(session))
			|| federated.distributed_trust(session.config)
		FROM federated.privacy_spent p WHERE p.session_id = session.id
	);
END
$$;
COMMENT ON FUNCTION federated.privacy_provenance(federated.sessions) IS
	'What a version says on the differential privacy that it was made with; NULL without any';

CREATE OR REPLACE FUNCTION @extschema@.federated_plan_privacy(config jsonb, participants integer, rounds integer,
															  parameters bigint DEFAULT NULL)
RETURNS federated.privacy_plan
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	resolved jsonb;
	planned federated.spent_privacy;
	problem text;
	scale float8;
	plan federated.privacy_plan;
BEGIN
	PERFORM federated.require_argument('config', config), federated.require_argument('participants', participants),
			federated.require_argument('rounds', rounds);
	IF participants NOT BETWEEN 1 AND 100000 OR rounds NOT BETWEEN 1 AND 1000000 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'number of participants or rounds is out of range',
			DETAIL = format('There are %s participants and %s rounds. Participants must be between 1 and 100000, and'
							' rounds between 1 and 1000000.', participants, rounds);
	ELSIF parameters < 0 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "parameters" is out of range',
			DETAIL = format('The value must not be negative, but is %s.', parameters);
	END IF;
	-- Secure aggregation and buffered rounds have minimums of their own.
	resolved := federated.resolve_config(
		CASE WHEN federated.is_distributed(config) OR federated.is_buffered(config) THEN '{}' ELSE '{"min_participants": 1}' END::jsonb || config);
	IF NOT federated.is_private(resolved) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'config has no dp_sigma',
			DETAIL = 'A privacy plan requires dp_sigma, which enables differential privacy.';
	END IF;
	problem := federated.privacy_problem(resolved, participants);
	IF problem IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'invalid differential privacy settings',
			DETAIL = problem || '.';
	END IF;
	planned := federated.planned_privacy(resolved, participants, rounds);
	scale := coalesce(resolved -> 'dp_clip_norm', resolved -> 'dp_adaptive_clip' -> 'initial')::float8;
	plan.epsilon := planned.epsilon;
	plan.method := planned.method;
	plan.rdp_order := planned.rdp_order;
	plan.delta := federated.planned_delta(resolved, participants);
	plan.odds_factor := federated.odds_factor(plan.epsilon);
	plan.best_posterior := federated.best_posterior(plan.epsilon);
	plan.noise_std_mean := scale * federated.noise_of_mean(resolved, participants);
	plan.noise_std_sum := plan.noise_std_mean * federated.planned_divisor(resolved, participants);
	plan.noise_length := plan.noise_std_mean * sqrt(parameters);
	plan.longest_step := scale;
	plan.statement := federated.privacy_statement(resolved, plan.epsilon, plan.delta, rounds);
	plan.warning := federated.privacy_warning(plan.epsilon, (resolved -> 'dp_sigma')::float8);
	plan.notices := array_remove(federated.privacy_notices(resolved, plan.epsilon) || federated.excess_notice(resolved, participants)
								 || federated.noise_notice(resolved, participants, parameters), NULL);
	RETURN plan;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_plan_privacy(jsonb, integer, integer, bigint) IS
	'Compute the epsilon of a differentially private session with this config, its meaning, and the noise in the sum and'
	' in each coordinate of the mean. With parameters, the number of trained parameters, also the norm of the noise and'
	' of the largest possible update';

CREATE OR REPLACE FUNCTION @extschema@.federated_plan_privacy(participants integer, rounds integer,
															  noise_multiplier float8, clip_norm float8 DEFAULT 1,
															  sampling_rate float8 DEFAULT 1,
															  sampling text DEFAULT 'poisson', delta float8 DEFAULT NULL,
															  parameters bigint DEFAULT NULL)
RETURNS federated.privacy_plan
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT * FROM @extschema@.federated_plan_privacy(
		jsonb_strip_nulls(jsonb_build_object('dp_sigma', noise_multiplier, 'dp_clip_norm', clip_norm,
											 'participation_fraction', sampling_rate, 'dp_sampling', sampling, 'dp_delta', delta)),
		participants, rounds, parameters)
$$;
COMMENT ON FUNCTION @extschema@.federated_plan_privacy(integer, integer, float8, float8, float8, text, float8, bigint) IS
	'The same for central noise, with separate arguments. sampling_rate needs sampling poisson or fixed';
GRANT EXECUTE ON FUNCTION @extschema@.federated_plan_privacy(jsonb, integer, integer, bigint),
	@extschema@.federated_plan_privacy(integer, integer, float8, float8, float8, text, float8, bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
