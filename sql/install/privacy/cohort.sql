-- Differential privacy: parameters fixed at the start of training, and sampling.

CREATE OR REPLACE FUNCTION federated.planned_delta(config jsonb, participants bigint) RETURNS float8
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce((config -> 'dp_delta')::float8, least(1e-5::float8, 1 / (10 * participants::float8))); END $$;
COMMENT ON FUNCTION federated.planned_delta(jsonb, bigint) IS 'Delta of a session with so many participants';

-- Whoever takes part: the number must not depend on what is private.
CREATE OR REPLACE FUNCTION federated.planned_divisor(config jsonb, participants bigint) RETURNS float8
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((config -> 'dp_divisor')::float8,
					CASE config ->> 'dp_sampling' WHEN 'poisson' THEN greatest(1, participants * (config -> 'participation_fraction')::numeric)::float8
						 ELSE federated.sample_size(config, participants) END);
END
$$;
COMMENT ON FUNCTION federated.planned_divisor(jsonb, bigint) IS
	'What each noised sum of a session with so many participants is divided by: the Islands of a round, on average where each is drawn by itself; at least 1';

CREATE OR REPLACE FUNCTION federated.planned_count_noise(config jsonb, participants bigint) RETURNS float8
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN config ? 'dp_adaptive_clip' AND federated.is_distributed(config)
		THEN greatest(federated.planned_divisor(config, participants) / 20, (config -> 'dp_sigma')::float8)
		WHEN config ? 'dp_adaptive_clip' THEN
		coalesce((config -> 'dp_adaptive_clip' -> 'count_noise')::float8,
				 -- no more than may be given, which can still be drawn
				 greatest(least(federated.planned_divisor(config, participants) / 20, 1000000), (config -> 'dp_sigma')::float8)) END;
END
$$;
COMMENT ON FUNCTION federated.planned_count_noise(jsonb, bigint) IS
	'Standard deviation of the noise on the count of updates within the clip norm: a twentieth of a round''s Islands, at least dp_sigma (Andrew et al. 2021, section 3.1); NULL without adaptive clipping';

-- NULL: it can start. The config was checked when the session was created; how
-- many participants there are shows only now.
CREATE OR REPLACE FUNCTION federated.privacy_problem(config jsonb, participants bigint) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE
		WHEN federated.is_distributed(config) AND participants < (config -> 'min_participants')::bigint
			THEN format('the session has %s participants, but min_participants is %s', participants, config ->> 'min_participants')
		WHEN federated.is_distributed(config) AND participants > federated.planned_cohort(config, participants)
			THEN format('the session has %s participants, but secure aggregation supports at most %s',
						participants, federated.planned_cohort(config, participants))
		WHEN federated.planned_delta(config, participants) * participants > 1
			THEN format('dp_delta is %s, above 1 / %s participants', config ->> 'dp_delta', participants)
		WHEN federated.is_distributed(config)
			THEN (SELECT g.problem FROM federated.distributed_grid(config, federated.planned_divisor(config, participants),
																   federated.planned_cohort(config, participants)) g)
		WHEN config ->> 'dp_mode' = 'central'
			 AND federated.grid_bits(federated.update_noise((config -> 'dp_sigma')::float8, federated.planned_count_noise(config, participants)),
									 greatest(participants, (config -> 'max_participants')::bigint)) IS NULL
			THEN format('noise with dp_sigma %s cannot be drawn exactly for up to %s participants', config ->> 'dp_sigma',
						greatest(participants, (config -> 'max_participants')::bigint)) END;
END
$$;
COMMENT ON FUNCTION federated.privacy_problem(jsonb, bigint) IS
	'Why a private session cannot start with so many participants; NULL if it can';

CREATE OR REPLACE FUNCTION federated.settle_privacy(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := session.config;
	there CONSTANT bigint := greatest((session.config -> 'min_participants')::bigint,
		(SELECT count(*) FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL));
	population CONSTANT bigint := coalesce(federated.privacy_population(config), there);
	problem CONSTANT text := coalesce(federated.privacy_problem(config, population), federated.privacy_problem(config, there));
BEGIN
	IF NOT federated.is_private(config) OR problem IS NOT NULL
		-- when charges of rounds that were lost came before
		OR EXISTS (SELECT FROM federated.session_privacy p WHERE p.session_id = session.id) THEN
		RETURN problem;
	END IF;
	INSERT INTO federated.session_privacy (session_id, participants, delta, divisor, first_clip_norm, count_noise)
	VALUES (session.id, population, federated.planned_delta(config, population), federated.planned_divisor(config, there),
			coalesce(config -> 'dp_clip_norm', config -> 'dp_adaptive_clip' -> 'initial')::float8,
			federated.planned_count_noise(config, there));
	PERFORM federated.log_event(session.id, 'privacy_settled',
		(SELECT to_jsonb(p) - '{session_id,settled_at}'::text[] FROM federated.session_privacy p WHERE p.session_id = session.id));
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.settle_privacy(federated.sessions) IS
	'Fix what depends on the number of participants as training starts; says why it cannot start, otherwise NULL';

-- Replacing a participant changes the sum by twice as much as removing one, also
-- where everybody is drawn: the accountant halves the noise of fixed sampling.
CREATE OR REPLACE FUNCTION federated.counted_sampling(config jsonb, rate float8) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN config ->> 'dp_sampling' = 'fixed' OR rate < 1 THEN config ->> 'dp_sampling' ELSE 'none' END;
END
$$;
COMMENT ON FUNCTION federated.counted_sampling(jsonb, float8) IS
	'As which sampling the accountant counts a round whose Islands were drawn at this rate: by the adjacency of the session, whatever the rate';
