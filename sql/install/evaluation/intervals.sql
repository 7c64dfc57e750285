-- 95% confidence intervals from sums.
--
-- The moments are sums of products of group totals, so the delta method gives the cluster-robust variance of any ratio.
-- A linear form over a row's ten features is written as an object, such as {"rows": 1, "positive": -1}.

CREATE OR REPLACE FUNCTION federated.moment(sums jsonb, one jsonb, other jsonb DEFAULT '{"groups": 1}') RETURNS numeric
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	places CONSTANT jsonb := '{"groups": 0, "rows": 1, "loss": 2,
		"correct": 3, "positive": 4, "predicted": 5, "found": 6, "probability": 7, "influence": 8, "influence2": 9,
		"absolute_error": 3, "error2": 4, "actual": 5, "actual2": 6, "error": 7, "scaled": 8, "scaled2": 9}';
BEGIN
	RETURN (SELECT sum(a.value::numeric * b.value::numeric * federated.slot(sums, 10 * least(i, j) + greatest(i, j)))
			FROM jsonb_each(one) a, jsonb_each(other) b, int4(places -> a.key) i, int4(places -> b.key) j);
END
$$;
COMMENT ON FUNCTION federated.moment(jsonb, jsonb, jsonb) IS
	'Sum the product of two linear forms over the groups; by default, return the total of the first';

CREATE OR REPLACE FUNCTION federated.ratio(sums jsonb, part jsonb, whole jsonb, OUT value float8, OUT variance float8, OUT total float8, OUT groups float8)
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	denominator CONSTANT numeric := nullif(greatest(0, federated.moment(sums, whole)), 0);
	r CONSTANT numeric := federated.moment(sums, part) / denominator;
	squares CONSTANT numeric := federated.moment(sums, whole, whole);
BEGIN
	value := r;
	variance := greatest(0, federated.moment(sums, part, part) - 2 * r * federated.moment(sums, part, whole) + r * r * squares) / (denominator * denominator);
	total := denominator;
	groups := denominator * denominator / nullif(squares, 0);
END
$$;
COMMENT ON FUNCTION federated.ratio(jsonb, jsonb, jsonb) IS
	'Return the ratio of two totals with its variance, and the denominator with its effective number of groups (Kish)';

CREATE OR REPLACE FUNCTION federated.t_tail(t float8, df float8) RETURNS float8
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT sum(x * (1 + (t + x) ^ 2 / df) ^ (-(df + 1) / 2)) / 4
			FROM (SELECT exp(generate_series(-80, 80) / 4::float8)) grid (x));
END
$$;
COMMENT ON FUNCTION federated.t_tail(float8, float8) IS
	'Integrate Student''s unnormalized density from t to infinity, by the trapezoidal rule on a log scale';

-- The Cornish-Fisher expansion is within 0.00005 from 10 degrees of freedom on. With fewer it is up to 11% too low, so
-- Newton's method refines it. An effective number of observations need not be an integer.
CREATE OR REPLACE FUNCTION federated.t_quantile(observations float8) RETURNS float8
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	df CONSTANT float8 := greatest(1, observations - 1);
	t float8 := 1.96 + 2.3723 / df + 2.8225 / df ^ 2 + 2.5558 / df ^ 3 + 1.5895 / df ^ 4;
	target float8;
BEGIN
	IF df < 10 THEN
		target := 0.05 * federated.t_tail(0, df);
		FOR step IN 1 .. 3
		LOOP
			t := t + (federated.t_tail(t, df) - target) * (1 + t ^ 2 / df) ^ ((df + 1) / 2);
		END LOOP;
	END IF;
	RETURN t;
END
$$;
COMMENT ON FUNCTION federated.t_quantile(float8) IS
	'Return the 97.5% quantile of Student''s t for a mean of so many observations';

CREATE OR REPLACE FUNCTION federated.wilson(share float8, size float8) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('value', share, 'low', b.low, 'high', b.high)
	FROM float8div(1.96 ^ 2, nullif(size, 0)) k, sqrt(greatest(0, k * share * (1 - share) + k * k / 4)) radius
	LEFT JOIN LATERAL (SELECT greatest(0, least(share, (share + k / 2 - radius) / (1 + k))), least(1, greatest(share, (share + k / 2 + radius) / (1 + k)))
					   WHERE size > 0 AND share BETWEEN 0 AND 1) b (low, high) ON true
	WHERE share IS NOT NULL
$$;
COMMENT ON FUNCTION federated.wilson(float8, float8) IS 'Return a proportion with its Wilson score interval';

-- Documents and views have this beside each evaluation, so that no client computes an interval. The denominators of
-- other proportions are not reported.
CREATE OR REPLACE FUNCTION federated.accuracy_interval(metrics jsonb) RETURNS numeric[]
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	accuracy CONSTANT jsonb := metrics -> 'accuracy';
	size CONSTANT jsonb := coalesce(nullif(metrics -> 'effective_examples', 'null'), metrics -> 'num_examples');
	bounds jsonb;
BEGIN
	IF (jsonb_typeof(accuracy) = 'number' AND jsonb_typeof(size) = 'number'
		AND accuracy BETWEEN '0' AND '1' AND size >= '1') IS NOT TRUE THEN
		RETURN NULL;
	END IF;
	-- An Island can report numbers that would overflow or underflow a float8.
	bounds := federated.wilson(round(accuracy::numeric, 15), least(size::numeric, 1e15));
	RETURN ARRAY[round((bounds -> 'low')::numeric, 3), round((bounds -> 'high')::numeric, 3)];
END
$$;
COMMENT ON FUNCTION federated.accuracy_interval(jsonb) IS
	'Return the 95% Wilson score interval of the accuracy in an evaluation, or NULL without accuracy or num_examples';
GRANT EXECUTE ON FUNCTION federated.accuracy_interval(jsonb), federated.wilson(float8, float8)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

-- Residuals of few groups understate the variance. The jackknife's correction (CR3) is taken relative to that of
-- independent rows, which keep their exact number. The variance rests on the groups with the rarer result, so these
-- set the degrees of freedom, but cannot make a group count as less than one row.
CREATE OR REPLACE FUNCTION federated.effective_size(sums jsonb, part jsonb, whole jsonb) RETURNS float8
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	r CONSTANT record := federated.ratio(sums, part, whole);
	rest CONSTANT jsonb := whole || (SELECT jsonb_object_agg(p.key, -p.value::numeric) FROM jsonb_each(part) p);
	shrinkage CONSTANT float8 := ((1 - 1 / r.groups) / nullif(1 - 1 / r.total, 0)) ^ 2;
	size CONSTANT float8 := least(r.total, coalesce(shrinkage * r.value * (1 - r.value) / nullif(r.variance, 0), r.groups));
	of_all CONSTANT float8 := federated.t_quantile(r.total) / federated.t_quantile(r.groups);
	of_rarer CONSTANT float8 := (SELECT min(federated.t_quantile(s.total) / federated.t_quantile(s.groups))
								 FROM unnest(ARRAY[part, rest]) side, federated.ratio(sums, whole, side) s WHERE r.groups < r.total);
BEGIN
	RETURN CASE WHEN r.total > 0 THEN greatest(1, size * least(of_all, of_rarer) ^ 2, least(size, r.groups) * of_all ^ 2) END;
END
$$;
COMMENT ON FUNCTION federated.effective_size(jsonb, jsonb, jsonb) IS
	'Return how many independent rows would estimate a proportion equally well (Korn and Graubard 1998)';

CREATE OR REPLACE FUNCTION federated.proportion(sums jsonb, part jsonb, whole jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ SELECT federated.wilson((federated.ratio(sums, part, whole)).value, federated.effective_size(sums, part, whole)) $$;
COMMENT ON FUNCTION federated.proportion(jsonb, jsonb, jsonb) IS 'Return a proportion of grouped rows with its interval';

-- A few large terms can dominate either total, so the smaller effective count sets the degrees of freedom.
CREATE OR REPLACE FUNCTION federated.positive_ratio(sums jsonb, part jsonb, whole jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('value', r.value, 'low', r.value / spread.factor, 'high', r.value * spread.factor)
	FROM federated.ratio(sums, part, whole) r CROSS JOIN least(r.groups, (federated.ratio(sums, whole, part)).groups) n
	LEFT JOIN LATERAL (SELECT CASE WHEN n >= 2 AND r.value > 0 THEN exp(least(50, federated.t_quantile(n) * sqrt(r.variance * n / (n - 1)) / r.value)) END) spread (factor) ON true
	WHERE r.value IS NOT NULL
$$;
COMMENT ON FUNCTION federated.positive_ratio(jsonb, jsonb, jsonb) IS
	'Return a ratio of positive totals with an interval on the logarithmic scale';

CREATE OR REPLACE FUNCTION federated.explained_share(sums jsonb, loss jsonb, baseline jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('value', 1 - (r ->> 'value')::float8, 'low', 1 - (r ->> 'high')::float8, 'high', 1 - (r ->> 'low')::float8)
	FROM federated.positive_ratio(sums, loss, baseline) r WHERE r IS NOT NULL
$$;
COMMENT ON FUNCTION federated.explained_share(jsonb, jsonb, jsonb) IS
	'Return one minus the ratio of a loss to a baseline, such as R squared, with its interval';

CREATE OR REPLACE FUNCTION federated.deviation_form(sums jsonb, feature text) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT form
	FROM (SELECT federated.moment(sums, jsonb_build_object(feature, 1)) / federated.slot(sums, 1)) m (mean),
		 jsonb_build_object(feature || '2', 1, feature, -2 * m.mean, 'rows', m.mean * m.mean) form
	WHERE federated.moment(sums, form) > 1e-12 * federated.moment(sums, jsonb_build_object(feature || '2', 1))
$$;
COMMENT ON FUNCTION federated.deviation_form(jsonb, text) IS
	'Return the linear form of a feature''s squared deviation from its mean; NULL if it is constant up to rounding';
