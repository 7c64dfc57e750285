-- Differential privacy: explanations in words.

CREATE OR REPLACE FUNCTION federated.odds_factor(epsilon float8) RETURNS float8
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN CASE WHEN epsilon > 709 THEN 'Infinity' ELSE exp(epsilon) END; END $$;
COMMENT ON FUNCTION federated.odds_factor(float8) IS 'e^epsilon: how much the odds of whatever an attacker guesses can change';

CREATE OR REPLACE FUNCTION federated.best_posterior(epsilon float8) RETURNS float8
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT CASE WHEN epsilon > 700 THEN 1 ELSE 1 / (1 + exp(-epsilon)) END $$;
COMMENT ON FUNCTION federated.best_posterior(float8) IS
	'How sure an attacker can become of something that it held for as likely as not: e^epsilon / (1 + e^epsilon)';

CREATE OR REPLACE FUNCTION federated.percent_sure(epsilon float8) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN epsilon >= 9.2 THEN 'more than 99.99' ELSE trim_scale(ceil(10000 * federated.best_posterior(epsilon)::numeric) / 100)::text END;
END
$$;
COMMENT ON FUNCTION federated.percent_sure(float8) IS 'How sure that is, in percent';

CREATE OR REPLACE FUNCTION federated.adjacency(config jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN config ->> 'dp_sampling' = 'fixed' THEN 'the replacement of one participant by another'
		WHEN config ->> 'dp_mode' = 'local' THEN 'the replacement of one participant''s update by one of zeros'
		WHEN config ->> 'dp_mode' = 'distributed' THEN 'what one participant contributes is replaced by zeros, its noise stays'
		ELSE 'the addition or removal of one participant' END;
END
$$;
COMMENT ON FUNCTION federated.adjacency(jsonb) IS 'Between which two worlds a private session bounds the difference';

CREATE OR REPLACE FUNCTION federated.privacy_statement(config jsonb, epsilon float8, delta float8, rounds bigint)
RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN format('Participant-level (epsilon = %1$s, delta = %2$s) differential privacy over %3$s under %4$s: '
				  'whatever an attacker could learn or decide from the released models, its odds change by at most a factor e^%1$s (= %5$s) '
				  'because of any one participant, except with probability %2$s. It does not hide facts common to many participants, '
				  'and it does not prevent reconstruction when epsilon is large.',
				  federated.short_bound(epsilon), federated.short_bound(delta), rounds || CASE rounds WHEN 1 THEN ' round' ELSE ' rounds' END,
				  CASE config ->> 'dp_mode' WHEN 'distributed' THEN 'a change by which ' ELSE '' END || federated.adjacency(config),
				  federated.short_bound(federated.odds_factor(epsilon)));
END
$$;
COMMENT ON FUNCTION federated.privacy_statement(jsonb, float8, float8, bigint) IS
	'What a session of such a config promises after so many rounds: neither more nor less';

CREATE OR REPLACE FUNCTION federated.privacy_warning(epsilon float8, noise_multiplier float8) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN epsilon > 20 OR noise_multiplier < 0.3 THEN 'no meaningful guarantee'
		WHEN epsilon > 8 THEN 'weak: formal bound gives little protection' END;
END
$$;
COMMENT ON FUNCTION federated.privacy_warning(float8, float8) IS
	'What must be said of so large an epsilon or of so little noise; NULL if nothing';

CREATE OR REPLACE FUNCTION federated.privacy_notices(config jsonb, epsilon float8) RETURNS text[]
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN array_remove(ARRAY[
		CASE WHEN epsilon > 2 THEN format('epsilon %s: an attacker who was 50 %% sure of a fact can become %s %% sure',
									 federated.short_bound(epsilon), federated.percent_sure(epsilon)) END,
		CASE WHEN config ->> 'dp_weighting' = 'uniform' AND config ->> 'dp_mode' = 'distributed'
			THEN 'all updates have the same weight, unlike in FedAvg, as the numbers of samples stay secret'
			WHEN config ->> 'dp_weighting' = 'uniform'
			THEN 'all updates have the same weight, unlike in FedAvg, to limit the influence of one participant; dp_weighting samples with dp_sample_cap weights by samples up to a limit' END,
		CASE WHEN config ->> 'dp_sampling' = 'none' AND (config -> 'participation_fraction')::numeric < 1
			THEN 'participation_fraction does not improve privacy, as others may know who takes part'
				 || CASE config ->> 'dp_mode' WHEN 'central' THEN '; with dp_sampling poisson it does' ELSE '' END END,
		CASE WHEN config ->> 'dp_sampling' = 'fixed' THEN 'dp_sampling poisson improves privacy much more than fixed' END,
		CASE WHEN (config -> 'allow_join')::boolean
			THEN 'Islands that join later are not counted in the divisor, nor in delta unless max_participants is set' END,
		CASE WHEN config ->> 'dp_mode' = 'local' THEN 'each Island adds its own noise, which also protects it from the coordinator but reduces accuracy' END,
		CASE WHEN config ->> 'dp_mode' = 'distributed'
			THEN format('the Islands add the noise together: it protects them from the coordinator, too, as long as it %sworks with %s of a round''s Islands',
						CASE config ->> 'secagg_mode' WHEN 'semi_honest' THEN 'follows the protocol and ' ELSE '' END,
						CASE (config -> 'secagg_max_colluding')::integer WHEN 0 THEN 'none' ELSE format('at most %s', config -> 'secagg_max_colluding') END) END,
		CASE WHEN config ->> 'dp_mode' = 'distributed' AND config ->> 'secagg_metrics' = 'visible'
			THEN 'each Island''s metrics are sent to the coordinator without noise, outside of epsilon' END],
		NULL);
END
$$;
COMMENT ON FUNCTION federated.privacy_notices(jsonb, float8) IS
	'What somebody who starts a private session with so much epsilon planned should know';

-- Every Island adds its share, but only that of h counts. A sum of fewer than t
-- is never opened, whatever min_updates says, so that it may well say t.
CREATE OR REPLACE FUNCTION federated.excess_notice(config jsonb, islands bigint) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- It starts with no fewer, whoever has accepted by now.
	started CONSTANT bigint := greatest(islands, (config -> 'min_participants')::bigint);
	there CONSTANT integer := least(federated.sample_size(config, started), federated.planned_cohort(config, started));
	honest CONSTANT integer := federated.honest_updates(config);
	threshold integer;
	colluding integer := config -> 'secagg_max_colluding';
BEGIN
	IF NOT federated.is_distributed(config) OR there <= 2 * honest THEN
		RETURN NULL;
	END IF;
	threshold := federated.secagg_threshold(coalesce(config ->> 'secagg_mode', 'active'), there);
	IF threshold <= (config -> 'min_updates')::integer THEN
		RETURN NULL;
	END IF;
	-- As many as may be: so it was not said otherwise.
	IF colluding = federated.secagg_most_colluding((config -> 'min_updates')::integer) THEN
		colluding := federated.secagg_most_colluding(threshold);
	END IF;
	RETURN format('any %s of a round''s %s Islands must add enough noise by themselves, so the sum over all of them has'
				  ' %s times the noise of central mode; min_updates %s would make it %s times, and a round that begins with'
				  ' %s Islands never sums fewer than that anyway',
				  honest, there, round(sqrt(there / honest::numeric), 2), threshold,
				  round(sqrt(there / (threshold - colluding)::numeric), 2), there);
END
$$;
COMMENT ON FUNCTION federated.excess_notice(jsonb, bigint) IS
	'That so many Islands would add far more noise together than min_updates needs, and which min_updates costs nothing; NULL if they would not';

CREATE OR REPLACE FUNCTION federated.planned_privacy(config jsonb, participants bigint, rounds bigint)
RETURNS federated.spent_privacy
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rate CONSTANT float8 := federated.drawn_rate(config, participants);
	cost federated.privacy_cost;
BEGIN
	cost := ROW((config -> 'dp_sigma')::float8, rate, federated.counted_sampling(config, rate), rounds,
				federated.has_exact_curve(config ->> 'dp_mode'));
	RETURN federated.compose_privacy(ARRAY[cost], federated.planned_delta(config, participants));
END
$$;
COMMENT ON FUNCTION federated.planned_privacy(jsonb, bigint, bigint) IS
	'What so many rounds with so many participants would cost';

CREATE OR REPLACE FUNCTION federated.noise_notice(config jsonb, participants bigint, parameters bigint) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	ratio CONSTANT float8 := federated.noise_ratio(config, participants, parameters);
BEGIN
	IF ratio IS NULL OR ratio <= 1 THEN
		RETURN NULL;
	END IF;
	RETURN format('the noise of each round is %s times the maximum norm of an update, with %s parameters and %s participants; '
				  'they are equal with about %s participants%s', round(ratio::numeric, 1), parameters, participants,
				  ceil(participants * CASE config ->> 'dp_mode' WHEN 'local' THEN ratio ^ 2 ELSE ratio END),
				  CASE WHEN ratio ^ 2 <= parameters THEN format(', or with at most %s parameters', floor(parameters / ratio ^ 2)) END);
END
$$;
COMMENT ON FUNCTION federated.noise_notice(jsonb, bigint, bigint) IS
	'That noise is longer than what can be learned in a round, and what would change it; NULL if it is not, or the parameters are not known';

-- For a session that is being created: the fewest participants it can start with.
CREATE OR REPLACE FUNCTION federated.announce_privacy(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := session.config;
	least_there CONSTANT bigint := coalesce(federated.privacy_population(config), (config -> 'min_participants')::bigint);
	admitted CONSTANT bigint := (SELECT CASE config ->> 'secagg_mode' WHEN 'active' THEN u.islands - coalesce(cardinality(u.without), 0)
											 ELSE u.islands END FROM federated.secagg_unnamed(session.workload_id) u);
	drowning CONSTANT jsonb := federated.drowning_notice(session);
	planned federated.spent_privacy;
	warning text;
	notice text;
BEGIN
	-- Without a recipe, dp_sigma has only one meaning.
	PERFORM federated.inform(n ->> 'text') FROM federated.noise_mode_notice(session) n
	WHERE EXISTS (SELECT FROM federated.workloads w WHERE w.id = session.workload_id AND w.training IS NOT NULL);
	FOR notice IN SELECT n ->> 'text' FROM federated.record_notices(session) n
	LOOP
		RAISE NOTICE '%', notice;
	END LOOP;
	IF NOT federated.is_private(config) THEN
		RETURN;
	END IF;
	PERFORM federated.check_first_round(session);
	IF drowning IS NOT NULL THEN
		PERFORM federated.warn(
			'the noise added in this session can make the model useless',
			detail => (drowning ->> 'text') || '.',
			hint => (drowning ->> 'hint') || '.');
	END IF;
	planned := federated.planned_privacy(config, least_there, session.total_rounds);
	planned.epsilon := least(planned.epsilon, (config -> 'epsilon_budget')::float8);
	warning := federated.privacy_warning(planned.epsilon, (config -> 'dp_sigma')::float8);
	IF warning IS NOT NULL THEN
		PERFORM federated.warn(
			format('differential privacy of this session: %s', warning),
			detail => format('Its %s rounds spend epsilon %s with dp_sigma %s.', session.total_rounds,
							federated.short_bound(planned.epsilon), config ->> 'dp_sigma'),
			hint => 'Raise dp_sigma, run fewer rounds, or set epsilon_budget.'
				' Compare the options with federated_plan_privacy().');
	END IF;
	FOREACH notice IN ARRAY array_remove(federated.privacy_notices(config, planned.epsilon) || federated.excess_notice(config, admitted)
		|| CASE WHEN drowning IS NULL THEN (federated.session_noise(session)).description END, NULL)
	LOOP
		RAISE NOTICE '%', notice;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.announce_privacy(federated.sessions) IS
	'As a session is created: refuse a budget below its first round (22023), and say what its privacy is worth';

-- Devices have a notice of their own. A participant's remaining epsilon falls as it trains.
CREATE OR REPLACE FUNCTION federated.unable_islands_notice(session federated.sessions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH unable AS (
		SELECT DISTINCT ON (site) site, reason
		FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id,
			 coalesce(i.group_name, i.host_id) site,
			 coalesce(federated.outdated_fed(session, i.id), federated.missing_consent(session, i.id)) reason
		WHERE c.workload_id = session.workload_id AND i.retired_at IS NULL AND reason IS NOT NULL
		  AND federated.is_wanted(session.config, i.host_id)
		  AND NOT EXISTS (SELECT FROM federated.devices d WHERE d.island_id = i.id)
		  AND NOT EXISTS (SELECT FROM federated.participants p WHERE p.session_id = session.id AND p.island_id = i.id)
		ORDER BY site, reason)
	SELECT federated.message('no_record_privacy',
		format('these Islands are left out, because they cannot train with record-level privacy: %s%s. %s: %s',
			   array_to_string(sites[:10], ', '),
			   CASE WHEN cardinality(sites) > 10 THEN format(' and %s more', cardinality(sites) - 10) END,
			   sites[1], reasons[1]), sites)
	FROM (SELECT array_agg(site ORDER BY site COLLATE "C"), array_agg(reason ORDER BY site COLLATE "C")
		  FROM unable) u (sites, reasons)
	WHERE sites IS NOT NULL
$$;
COMMENT ON FUNCTION federated.unable_islands_notice(federated.sessions) IS
	'Name the Islands that accept the workload and cannot join a session that chooses record-level privacy';

CREATE OR REPLACE FUNCTION federated.chosen_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
	epsilon CONSTANT float8 := plan -> 'epsilon_budget';
	stages CONSTANT jsonb[] := federated.session_stages(session, plan || federated.interruption(session));
	reason CONSTANT text := federated.unprotected_lineage(stages);
	guarantee CONSTANT jsonb :=
		CASE WHEN cardinality(stages) > 1 THEN federated.stages_guarantee(session.workload_id, stages) END;
	total CONSTANT float8 := guarantee ->> 'epsilon';
BEGIN
	RETURN NEXT federated.message('epsilon_share', concat(
		format('%s, with dp_sigma %s; the protected unit is %s',
			   federated.spending_text(plan), plan -> 'noise_multiplier', federated.unit_text(session)),
		'; with the earlier sessions of its lineage, the model will have epsilon ' || federated.short_bound(total)
			|| CASE WHEN guarantee ->> 'unit' = federated.planned_unit(plan) THEN '' ELSE ' per row' END
			|| CASE guarantee ->> 'scope' WHEN 'region' THEN ' for the Islands of this region' ELSE '' END,
		' (' || federated.privacy_warning(greatest(epsilon, total), NULL) || '; raise dp_sigma or set epsilon_budget)'));
	IF reason IS NOT NULL THEN
		RETURN NEXT federated.message('unprotected_base', format(
			'the model will have no epsilon: %s. Set base_version to a version that no session has trained, such as 1',
			reason));
	END IF;
	RETURN QUERY SELECT n FROM federated.unable_islands_notice(session) n WHERE n IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.chosen_notices(federated.sessions) IS
	'Say what a session that chooses record-level privacy spends and guarantees, and which Islands it leaves out';
