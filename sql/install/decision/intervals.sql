-- Confidence intervals that invert the tests of significance.sql: each excludes 0 exactly if its test finds a change.

CREATE OR REPLACE FUNCTION federated.t_critical(alpha float8, degrees numeric DEFAULT 200) RETURNS numeric
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	log_t float8 := 8;
BEGIN
	FOR halving IN 1 .. 22
	LOOP
		log_t := log_t + sign(federated.t_p_value(exp(2 * log_t)::numeric, degrees) - alpha) * 8 / 2 ^ halving;
	END LOOP;
	RETURN exp(log_t);
END
$$;
COMMENT ON FUNCTION federated.t_critical(float8, numeric) IS
	'Return the t whose two-sided p-value is alpha, at most 0.3, by bisection';

CREATE OR REPLACE FUNCTION federated.interval_of(value numeric, low numeric, high numeric, alpha float8) RETURNS jsonb
LANGUAGE sql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('value', trim_scale(round(value, 12)), 'low', trim_scale(round(low, 12)),
							  'high', trim_scale(round(high, 12)), 'level', trim_scale(round(1 - alpha::numeric, 5)))
$$;
COMMENT ON FUNCTION federated.interval_of(numeric, numeric, numeric, float8) IS
	'Build an interval with its confidence level; NULL if a bound is unknown';

-- The variance grows with the distance on one side, so each bound solves a quadratic equation.
CREATE OR REPLACE FUNCTION federated.paired_interval(sums jsonb, alpha float8) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	m CONSTANT record := federated.paired_moments(sums);
	t_squared CONSTANT numeric := federated.t_critical(alpha, m.units - 1) ^ 2;
	down CONSTANT numeric := t_squared * greatest(0, -m.slope) / 2;
	up CONSTANT numeric := t_squared * greatest(0, m.slope) / 2;
BEGIN
	RETURN CASE WHEN m.weight > 0 THEN federated.interval_of(m.total / m.weight,
		(m.total - down - sqrt(down * down + t_squared * m.variance)) / m.weight,
		(m.total + up + sqrt(up * up + t_squared * m.variance)) / m.weight, alpha) END;
END
$$;
COMMENT ON FUNCTION federated.paired_interval(jsonb, float8) IS 'Return the interval of paired_p_value()';

CREATE OR REPLACE FUNCTION federated.share_interval(comparison jsonb, alpha float8) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	before CONSTANT numeric := comparison ->> 'before';
	after CONSTANT numeric := comparison ->> 'after';
	radius CONSTANT numeric := federated.t_critical(alpha)
		* sqrt(least(before + after, 2 - before - after) / nullif((comparison ->> 'independent_examples')::numeric, 0));
BEGIN
	IF radius IS NULL THEN
		RETURN NULL;
	END IF;
	-- The normal approximation can exceed the range of a difference between shares.
	RETURN federated.interval_of(after - before,
		greatest(-1, after - before - radius), least(1, after - before + radius), alpha);
END
$$;
COMMENT ON FUNCTION federated.share_interval(jsonb, float8) IS 'Return the interval of share_p_value()';

CREATE OR REPLACE FUNCTION federated.skill_interval(figure jsonb, candidates bigint) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	skill CONSTANT numeric := figure ->> 'value';
	low CONSTANT numeric := figure ->> 'low';
	alpha CONSTANT float8 := 2 * 0.05 / candidates;
	factor numeric;
BEGIN
	IF skill >= 1 OR skill - low < 1e-9 OR candidates <= 2 THEN
		RETURN federated.interval_of(skill, low, (figure ->> 'high')::numeric, 0.05);
	END IF;
	factor := ((1 - low) / (1 - skill)) ^ (federated.t_critical(alpha) / 1.96);
	RETURN federated.interval_of(skill, 1 - (1 - skill) * factor, 1 - (1 - skill) / factor, alpha);
END
$$;
COMMENT ON FUNCTION federated.skill_interval(jsonb, bigint) IS
	'Widen the 95% interval of a skill to that of skill_is_clear()';

CREATE OR REPLACE FUNCTION federated.interval_text(bounds jsonb) RETURNS text
LANGUAGE sql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.figure_text(bounds, trim_scale(100 * coalesce(bounds ->> 'level', '0.95')::numeric) || '% CI ')
$$;
COMMENT ON FUNCTION federated.interval_text(jsonb) IS 'Format a value with its interval and confidence level';

CREATE OR REPLACE FUNCTION federated.deciding_interval(verdict jsonb, estimate jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_skill CONSTANT boolean := verdict @> '{"test": "skill"}';
	bounds CONSTANT jsonb := CASE WHEN NOT is_skill THEN verdict -> 'interval'
		ELSE federated.skill_interval(verdict -> 'skill', coalesce(estimate ->> 'candidates', '1')::bigint) END;
	excludes_zero CONSTANT boolean := bounds -> 'low' > '0' OR bounds -> 'high' < '0';
BEGIN
	IF (verdict ->> 'examples')::numeric < federated.fewest_examples() THEN
		RETURN NULL;
	END IF;
	-- Another rule can overrule the test, for example if an outcome has too few cases.
	IF (CASE WHEN excludes_zero THEN verdict ->> 'code' IN ('better', 'worse')
			 WHEN NOT excludes_zero THEN verdict ->> 'code' = 'inconclusive' END) IS NOT TRUE THEN
		RETURN NULL;
	END IF;
	RETURN bounds || jsonb_build_object('text', format('The verdict rests on %s: %s',
		CASE WHEN is_skill THEN 'the skill, the share of a constant prediction''s loss that the model avoids'
			 ELSE 'the change in ' || federated.metric_label(verdict ->> 'metric') END,
		federated.interval_text(bounds)));
END
$$;
COMMENT ON FUNCTION federated.deciding_interval(jsonb, jsonb) IS
	'Return the interval that has decided a verdict, with a sentence; NULL if none has';
