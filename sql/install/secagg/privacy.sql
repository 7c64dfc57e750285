-- Distributed differential privacy: settings of a session.
--
-- secure_aggregation together with dp_sigma. Each Island clips its update, puts it
-- on a grid of integers and adds its part of the noise before it masks it, so that
-- neither the coordinator nor anybody else sees a sum without noise (Kairouz, Liu,
-- Steinke 2021). Formulas stand in src/core/secagg/private_quantiser.h.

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
