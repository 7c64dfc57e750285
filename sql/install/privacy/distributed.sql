-- Distributed differential privacy: the cohort and the grid that the accounting shares with secagg/.

CREATE OR REPLACE FUNCTION federated.settled_grid(session federated.sessions, OUT honest integer, OUT levels bigint,
												  OUT noise_var bigint, OUT aux_noise_var bigint)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	settled CONSTANT federated.session_privacy := federated.settled_privacy(session.id);
	grid record;
BEGIN
	SELECT * INTO grid FROM federated.distributed_grid(session.config, settled.divisor, (session.config -> 'secagg_max_cohort')::integer);
	IF grid.problem IS NOT NULL OR grid.count_noise IS DISTINCT FROM settled.count_noise THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the Islands of session %s cannot generate the required noise', session.id),
			DETAIL = coalesce(grid.problem, format('The noise of the count is %s, but was fixed at %s',
												   grid.count_noise, settled.count_noise)) || '.';
	END IF;
	honest := grid.honest;
	levels := grid.levels;
	noise_var := grid.noise_var;
	aux_noise_var := grid.aux_noise_var;
END
$$;
COMMENT ON FUNCTION federated.settled_grid(federated.sessions) IS
	'Grid and noise of each Island in a session whose training has started, or an error (55000)';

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

CREATE OR REPLACE FUNCTION federated.honest_updates(config jsonb) RETURNS integer
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN greatest((config -> 'min_updates')::integer, 3) - (config -> 'secagg_max_colluding')::integer; END $$;
COMMENT ON FUNCTION federated.honest_updates(jsonb) IS
	'h: updates in any sum of a session with distributed noise whose noise the coordinator does not know';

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
