-- Differential privacy: settings of a session.
--
-- A session is private when its config has dp_sigma. Its other keys have no
-- default in the catalogue, so that a session without privacy has none of them;
-- resolve_privacy() completes them. What depends on the number of participants
-- (dp_delta, dp_divisor, count_noise) is settled when training starts.

CREATE OR REPLACE FUNCTION federated.require_private(config jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	alone text;
BEGIN
	SELECT k INTO alone FROM jsonb_object_keys(config) k WHERE k LIKE E'dp\\_%' OR k = 'epsilon_budget'
	ORDER BY k COLLATE "C" LIMIT 1;
	IF FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('config key "%s" requires "dp_sigma"', alone)
				|| CASE alone WHEN 'epsilon_budget' THEN ', or "dp_mode": "record" to protect each row' ELSE '' END,
			DETAIL = format('The value is %s, but it has no effect without dp_sigma, which enables differential privacy.',
							left((config -> alone)::text, 200));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_private(jsonb) IS
	'Refuse (22023) a key of differential privacy in a config without it';

-- Numbers of the noise

-- Sums are exact when every integer on the way fits a double: so many updates of
-- at most 2^bits steps each, and the noise. The sampler takes a standard
-- deviation of at most 2^24 steps; below 2^10 the grid would be too coarse.
CREATE OR REPLACE FUNCTION federated.grid_bits(noise_multiplier float8, participants bigint) RETURNS integer
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT max(k) FROM generate_series(-30, 51) k
		WHERE noise_multiplier * 2.0::float8 ^ k BETWEEN 1024 AND 16777216
		  AND (participants + 50 * noise_multiplier) * 2.0::float8 ^ k < 4503599627370496
	);
END
$$;
COMMENT ON FUNCTION federated.grid_bits(float8, bigint) IS
	'k, where a clip norm is 2^k steps of the integers that are summed and noised; NULL when no grid fits';

CREATE OR REPLACE FUNCTION federated.update_noise(noise_multiplier float8, count_noise float8) RETURNS float8
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN count_noise IS NULL THEN noise_multiplier
		WHEN noise_multiplier < 2 * count_noise
			THEN 1 / sqrt(1 / (noise_multiplier * noise_multiplier) - 1 / (4 * count_noise * count_noise)) END;
END
$$;
COMMENT ON FUNCTION federated.update_noise(float8, float8) IS
	'Noise multiplier of the sum of updates beside a noised count, so that both together cost what the total multiplier says (Andrew et al. 2021, theorem 1); NULL when the count alone costs more';

-- Adaptive clipping

CREATE OR REPLACE FUNCTION federated.adaptive_rules(OUT part text, OUT minimum numeric, OUT exclusive boolean,
													OUT maximum numeric, OUT default_value jsonb)
RETURNS SETOF record
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	VALUES ('initial', 0, true, 1000000, '0.1'::jsonb), ('quantile', 0.01, false, 0.99, '0.5'),
		   ('learning_rate', 0, true, 10, '0.2'), ('count_noise', 0, true, 1000000, NULL)
$$;
COMMENT ON FUNCTION federated.adaptive_rules() IS 'Parts of dp_adaptive_clip, their ranges and defaults (Andrew et al. 2021)';

CREATE OR REPLACE FUNCTION federated.check_adaptive_clip(config jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	given CONSTANT jsonb := config -> 'dp_adaptive_clip';
	item record;
BEGIN
	FOR item IN
		SELECT g.key, g.value, r.* FROM jsonb_each(given) g LEFT JOIN federated.adaptive_rules() r ON r.part = g.key
		ORDER BY g.key COLLATE "C"
	LOOP
		IF item.part IS NULL THEN
			PERFORM federated.refuse_config('dp_adaptive_clip', given, 'an object with the keys initial, quantile,'
											' learning_rate and count_noise');
		ELSIF jsonb_typeof(item.value) <> 'number' OR NOT federated.fits_double(item.value)
			OR item.value::numeric < item.minimum OR item.value::numeric > item.maximum
			OR (item.exclusive AND item.value::numeric = item.minimum) THEN
			PERFORM federated.refuse_config('dp_adaptive_clip', given,
				format('%s %s %s to %s', item.key, CASE WHEN item.exclusive THEN 'above' ELSE 'from' END, item.minimum, item.maximum));
		END IF;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.check_adaptive_clip(jsonb) IS 'Refuse (22023) adaptive clipping that is malformed';

-- What a private session must not have

CREATE OR REPLACE FUNCTION federated.check_private_step(resolved jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT EXISTS (SELECT FROM federated.server_optimizers o WHERE o.name = resolved ->> 'server_optimizer' AND o.private) THEN
		PERFORM federated.refuse_private('server_optimizer', resolved -> 'server_optimizer',
			format('the optimizer must be one that reads only the noisy mean: %s',
				   (SELECT string_agg(o.name, ', ' ORDER BY o.name) FROM federated.server_optimizers o WHERE o.private)));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_private_step(jsonb) IS
	'Refuse (22023) optimisers that read more of the updates than a noised mean';

-- Participants that delta must be small against; NULL: known when training starts.
CREATE OR REPLACE FUNCTION federated.privacy_population(config jsonb) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT (config -> 'max_participants')::bigint
		FROM federated.config_keys k WHERE k.key = 'max_participants' AND k.default_value <> config -> 'max_participants'
	);
END
$$;
COMMENT ON FUNCTION federated.privacy_population(jsonb) IS
	'max_participants where it is given: the participants that delta is chosen for; NULL: those who are there when training starts';

CREATE OR REPLACE FUNCTION federated.check_delta(config jsonb, participants bigint) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF (config -> 'dp_delta')::numeric * participants > 1 OR (config -> 'dp_delta')::numeric = 1 THEN
		PERFORM federated.refuse_private('dp_delta', config -> 'dp_delta',
			format('it must be at most 1 / %s (one over the number of participants), because a larger delta would allow'
				   ' publishing one participant''s data', participants));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_delta(jsonb, bigint) IS 'Refuse (22023) a delta above one over the participants';

CREATE OR REPLACE FUNCTION federated.complete_privacy(config jsonb, resolved jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	mode CONSTANT text := CASE WHEN federated.is_distributed(config) THEN 'distributed' ELSE coalesce(config ->> 'dp_mode', 'central') END;
BEGIN
	resolved := '{"dp_sampling": "none"}' || resolved || jsonb_build_object('dp_mode', mode);
	IF mode <> 'local' THEN
		resolved := '{"dp_weighting": "uniform"}' || resolved;
	END IF;
	IF config ? 'dp_adaptive_clip' THEN
		resolved := jsonb_set(resolved, '{dp_adaptive_clip}',
			(SELECT jsonb_object_agg(r.part, r.default_value) FROM federated.adaptive_rules() r WHERE r.default_value IS NOT NULL)
			|| (config -> 'dp_adaptive_clip'));
	ELSE
		resolved := '{"dp_clip_norm": 1.0}' || resolved;
	END IF;
	IF NOT config ? 'keep_versions' THEN
		resolved := resolved || '{"keep_versions": "last"}';
	END IF;
	IF resolved ->> 'dp_sampling' = 'poisson' THEN
		resolved := resolved || '{"min_updates": 0}';
	END IF;
	RETURN resolved || '{"contribution": false}';
END
$$;
COMMENT ON FUNCTION federated.complete_privacy(jsonb, jsonb) IS
	'The config of a private session with what it did not say: the defaults of privacy, and what is different under it';

CREATE OR REPLACE FUNCTION federated.resolve_privacy(config jsonb, resolved jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT config ? 'dp_sigma' THEN
		PERFORM federated.require_private(config);
		RETURN resolved;
	END IF;
	IF config ? 'dp_adaptive_clip' THEN
		PERFORM federated.check_adaptive_clip(config);
	END IF;
	resolved := federated.complete_privacy(config, resolved);
	PERFORM federated.refuse_conflicts('private', config, resolved);
	IF resolved ->> 'dp_mode' <> 'local' THEN
		PERFORM federated.check_private_step(resolved);
	END IF;
	IF resolved ->> 'dp_mode' = 'central'
		AND federated.grid_bits((config -> 'dp_sigma')::float8, (resolved -> 'max_participants')::bigint) IS NULL THEN
		PERFORM federated.refuse_private('dp_sigma', config -> 'dp_sigma',
			format('this noise is too small to be sampled exactly for up to %s participants', resolved -> 'max_participants'));
	END IF;
	PERFORM federated.check_delta(config, coalesce(federated.privacy_population(resolved), (resolved -> 'min_participants')::bigint));
	RETURN resolved;
END
$$;
COMMENT ON FUNCTION federated.resolve_privacy(jsonb, jsonb) IS
	'Check what a config says about differential privacy, and complete it';

CREATE OR REPLACE FUNCTION federated.check_statistics(config jsonb, workload federated.workloads) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- The table recipe's noisy histogram may be negative. It has this name so that secure aggregation does not clamp it.
	statistics CONSTANT text := (SELECT string_agg(t.name, ', ' ORDER BY t.first) FROM federated.running_statistics(workload.id) t
								 WHERE NOT (federated.protects_records(config) AND t.name = 'calibration.running_mean'));
BEGIN
	IF (federated.is_private(config) OR federated.protects_records(config)) AND statistics IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('workload "%s" cannot be trained with differential privacy', workload.name),
			DETAIL = format('Noise could make these running statistics negative: %s.', left(statistics, 500)),
			HINT = 'Use layers without running statistics, such as group normalisation, or import the model with a --trainable expression that leaves them out.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_statistics(jsonb, federated.workloads) IS
	'Refuse (22023) a private session for a model whose running statistics would be trained';
