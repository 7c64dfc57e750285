-- Distributed differential privacy: settings of a session.
--
-- secure_aggregation together with dp_sigma. Each Island clips its update, puts it
-- on a grid of integers and adds its part of the noise before it masks it, so that
-- neither the coordinator nor anybody else sees a sum without noise (Kairouz, Liu,
-- Steinke 2021). Formulas stand in src/core/secagg/private_quantiser.h.

CREATE OR REPLACE FUNCTION federated.secagg_most_colluding(min_updates integer) RETURNS integer
LANGUAGE c IMMUTABLE STRICT AS 'MODULE_PATHNAME', 'federated_secagg_most_colluding';
COMMENT ON FUNCTION federated.secagg_most_colluding(integer) IS 'The largest secagg_max_colluding, and its default, where a round needs so many updates';

CREATE OR REPLACE FUNCTION federated.secagg_dp_grid(noise_multiplier float8, adaptive boolean, divisor float8,
													min_updates integer, max_colluding integer, max_cohort integer,
													OUT honest integer, OUT levels bigint, OUT noise_var bigint,
													OUT aux_noise_var bigint, OUT count_noise float8, OUT problem text)
LANGUAGE c IMMUTABLE STRICT AS 'MODULE_PATHNAME', 'federated_secagg_dp_grid';
COMMENT ON FUNCTION federated.secagg_dp_grid(float8, boolean, float8, integer, integer, integer) IS
	'Noise that each Island adds so that the honest ones together add enough: the integer that the clip norm becomes, and variances in squared steps; problem: why there is none';

CREATE OR REPLACE FUNCTION federated.secagg_fraction(aux bigint, divisor float8) RETURNS float8
LANGUAGE c IMMUTABLE STRICT AS 'MODULE_PATHNAME', 'federated_secagg_fraction';
COMMENT ON FUNCTION federated.secagg_fraction(bigint, float8) IS
	'The share of updates that were within the clip norm, with noise, out of the unmasked sum of what Islands said of it';

CREATE OR REPLACE FUNCTION federated.is_distributed(config jsonb) RETURNS boolean
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT coalesce(config ? 'dp_sigma' AND config -> 'secure_aggregation' = 'true', false) $$;
COMMENT ON FUNCTION federated.is_distributed(jsonb) IS
	'Whether the Islands of a session with this config add its noise together, before they mask their updates';

CREATE OR REPLACE FUNCTION federated.honest_updates(config jsonb) RETURNS integer
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN greatest((config -> 'min_updates')::integer, 3) - (config -> 'secagg_max_colluding')::integer; END $$;
COMMENT ON FUNCTION federated.honest_updates(jsonb) IS
	'h: updates in any sum of a session with distributed noise whose noise the coordinator does not know';

-- What is given

CREATE OR REPLACE FUNCTION federated.check_colluding(config jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	most CONSTANT integer := federated.secagg_most_colluding((config -> 'min_updates')::integer);
BEGIN
	IF (config -> 'secagg_max_colluding')::integer > most THEN
		PERFORM federated.refuse_config('secagg_max_colluding', config -> 'secagg_max_colluding',
			format('0 to %s, fewer than a third of min_updates, which is %s (with secure_aggregation and dp_sigma)', most, config -> 'min_updates'));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_colluding(jsonb) IS 'Refuse (22023) more colluding Islands than a round can stand';

-- What follows

CREATE OR REPLACE FUNCTION federated.secagg_defaults(config jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN federated.is_distributed(config) THEN '{"secagg_weights": "unit", "secagg_metrics": "none"}'
		ELSE '{"secagg_weights": "declared", "secagg_metrics": "masked"}' END::jsonb
		-- With a cap of 1 all updates count the same. Any other cap depends on the Islands: see limits.sql.
		|| CASE WHEN config ->> 'weighting' = 'uniform' AND NOT federated.is_distributed(config)
				THEN '{"secagg_sample_cap": 1}' ELSE '{}' END::jsonb
		|| '{"secagg_max_attempts": 3, "secagg_advertise_timeout": 600, "secagg_share_timeout": 600,
			 "secagg_agree_timeout": 600, "secagg_reveal_timeout": 86400}'
$$;
COMMENT ON FUNCTION federated.secagg_defaults(jsonb) IS 'What a session with secure aggregation does that its config does not say';

CREATE OR REPLACE FUNCTION federated.planned_cohort(config jsonb, participants bigint) RETURNS integer
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((config -> 'secagg_max_cohort')::integer,
					least(128, greatest(participants, (config -> 'min_participants')::bigint, (config -> 'min_updates')::bigint))::integer);
END
$$;
COMMENT ON FUNCTION federated.planned_cohort(jsonb, bigint) IS
	'secagg_max_cohort of a session with so many participants, which is settled when it starts';

CREATE OR REPLACE FUNCTION federated.distributed_grid(config jsonb, divisor float8, max_cohort integer,
													  OUT honest integer, OUT levels bigint, OUT noise_var bigint,
													  OUT aux_noise_var bigint, OUT count_noise float8, OUT problem text)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT g.* FROM federated.secagg_dp_grid((config -> 'dp_sigma')::float8, config ? 'dp_adaptive_clip', divisor, (config -> 'min_updates')::integer,
											 (config -> 'secagg_max_colluding')::integer, max_cohort) g
$$;
COMMENT ON FUNCTION federated.distributed_grid(jsonb, float8, integer) IS 'The grid and the noise of a session with this config; problem: why there is none';

CREATE OR REPLACE FUNCTION federated.complete_distributed(config jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.is_distributed(config) THEN
		RETURN config;
	END IF;
	config := jsonb_build_object('secagg_max_colluding', federated.secagg_most_colluding((config -> 'min_updates')::integer)) || config;
	PERFORM federated.check_colluding(config);
	PERFORM federated.check_distributed_start(config, (config -> 'min_participants')::bigint);
	RETURN config;
END
$$;
COMMENT ON FUNCTION federated.complete_distributed(jsonb) IS
	'Complete and check the part of a config that is about noise of Islands';

CREATE OR REPLACE FUNCTION federated.check_distributed_start(config jsonb, participants bigint) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem text;
BEGIN
	IF federated.is_distributed(config) THEN
		PERFORM federated.check_delta(config, participants);
		problem := federated.privacy_problem(config, participants);
		IF problem IS NOT NULL THEN
			PERFORM federated.refuse_private('dp_sigma', config -> 'dp_sigma', problem);
		END IF;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_distributed_start(jsonb, bigint) IS
	'Refuse (22023) delta and noise with which a session of so many participants could not start';
