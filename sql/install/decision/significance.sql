-- Tests whether the change from a session's base to its result is more than chance.
--
-- Each test uses a measured variance, or a bound on it. Without either, the judgement only states the change.
-- docs/dev/statistics.md has the formulas, and python/federated/recipes/pairs.py writes the paired sums.

-- Abramowitz and Stegun, 26.7.3 and 26.7.4. Beyond 200 degrees of freedom the distribution hardly changes.
CREATE OR REPLACE FUNCTION federated.t_p_value(t_squared numeric, degrees numeric DEFAULT 200) RETURNS float8
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	df CONSTANT integer := least(200, greatest(1, degrees));
	angle CONSTANT float8 := atan(sqrt(round(least(t_squared / df, 1e20), 30)));
	term float8 := cos(angle) ^ (df % 2);
	series float8 := 0;
BEGIN
	FOR power IN df % 2 .. df - 2 BY 2
	LOOP
		series := series + term;
		term := term * cos(angle) ^ 2 * (power + 1) / (power + 2);
		EXIT WHEN term < 1e-30;
	END LOOP;
	RETURN greatest(0, 1 - CASE df % 2 WHEN 0 THEN sin(angle) * series
									   ELSE (angle + sin(angle) * series) * 2 / pi() END);
END
$$;
COMMENT ON FUNCTION federated.t_p_value(numeric, numeric) IS 'Return the two-sided p-value of Student''s t';

CREATE OR REPLACE FUNCTION federated.paired_moments(sums jsonb, OUT weight numeric, OUT units numeric,
													OUT total numeric, OUT variance numeric, OUT slope numeric)
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	mean CONSTANT numeric := federated.slot(sums, 80) / nullif(federated.slot(sums, 91), 0);
	squares CONSTANT numeric := federated.slot(sums, 83) - 2 * mean * federated.slot(sums, 81)
		+ mean * mean * federated.slot(sums, 92);
	cubes CONSTANT numeric := federated.slot(sums, 85) - 3 * mean * federated.slot(sums, 84)
		+ 3 * mean * mean * federated.slot(sums, 82) - mean * mean * mean * federated.slot(sums, 93);
BEGIN
	weight := federated.slot(sums, 91);
	units := weight * weight / nullif(federated.slot(sums, 92), 0);
	total := federated.slot(sums, 80);
	IF units >= 2 AND squares > 1e-9 * abs(federated.slot(sums, 83)) THEN
		variance := squares * units / (units - 1);
		slope := cubes / squares;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.paired_moments(jsonb) IS
	'Return the total change in paired sums, with its variance and the slope of that; both NULL for equal changes';

-- A sample that has too few of some rare, large changes also understates their variance. As in Wilson's score test, the
-- variance is therefore moved to where the mean is zero, along the slope that the third moment gives. It only grows.
CREATE OR REPLACE FUNCTION federated.paired_p_value(sums jsonb) RETURNS float8
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	m CONSTANT record := federated.paired_moments(sums);
BEGIN
	IF (m.weight > 0 AND m.units >= 2) IS NOT TRUE THEN
		RETURN NULL;
	ELSIF m.total = 0 THEN
		RETURN 1;
	ELSIF m.variance IS NULL THEN
		-- Equal changes measure no variance, so only their signs count.
		RETURN 0.5::float8 ^ least(m.units - 1, 100);
	END IF;
	RETURN federated.t_p_value(m.total * m.total / (m.variance + greatest(0, -m.total * m.slope)), m.units - 1);
END
$$;
COMMENT ON FUNCTION federated.paired_p_value(jsonb) IS
	'Test whether the mean change in paired sums is zero; NULL if they have fewer than two effective units';

CREATE OR REPLACE FUNCTION federated.site_pairs(changes numeric[], weights numeric[]) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object(91, sum(w), 92, sum(w * w), 93, sum(w * w * w), 80, sum(d), 81, sum(w * d),
							  82, sum(w * w * d), 83, sum(d * d), 84, sum(w * d * d), 85, sum(d * d * d))
	FROM (SELECT s.weight, s.weight * s.change FROM unnest(changes, weights) s (change, weight)) site (w, d)
	HAVING count(*) >= 3
$$;
COMMENT ON FUNCTION federated.site_pairs(numeric[], numeric[]) IS
	'Return paired sums in which each Island is one unit; NULL for fewer than three';

CREATE OR REPLACE FUNCTION federated.sign_p_value(changes numeric[]) RETURNS float8
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	n bigint;
	fewer bigint;
BEGIN
	SELECT count(*), least(count(*) FILTER (WHERE c > 0), count(*) FILTER (WHERE c < 0)) INTO n, fewer
	FROM unnest(changes) c WHERE c <> 0;
	IF n > 100 THEN
		RETURN federated.t_p_value(greatest(0, n - 2 * fewer - 1.0) ^ 2 / n);
	END IF;
	RETURN (SELECT least(1, 2 * sum(factorial(n) / factorial(k) / factorial(n - k)) / 2.0 ^ n)
			FROM generate_series(0, fewer) k);
END
$$;
COMMENT ON FUNCTION federated.sign_p_value(numeric[]) IS 'Return the two-sided p-value of the sign test';

-- This is McNemar's test with the most disagreements that the two shares allow. Recall and the like are shares of an
-- unknown part of the examples, so it does not hold for them.
CREATE OR REPLACE FUNCTION federated.share_p_value(comparison jsonb) RETURNS float8
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	before CONSTANT numeric := comparison ->> 'before';
	after CONSTANT numeric := comparison ->> 'after';
BEGIN
	IF comparison ->> 'metric' !~* '^((val|test|eval)_)?(acc|accuracy|error_rate)$'
		OR least(before, after) < 0 OR greatest(before, after) > 1 THEN
		RETURN NULL;
	END IF;
	RETURN federated.t_p_value((comparison ->> 'independent_examples')::numeric * (after - before) * (after - before)
							   / nullif(least(before + after, 2 - before - after), 0));
END
$$;
COMMENT ON FUNCTION federated.share_p_value(jsonb) IS
	'Return an upper bound on the p-value of a change in accuracy; NULL for other metrics or uncounted examples';

CREATE OR REPLACE FUNCTION federated.has_one_outcome(sums jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT bool_and(c.actual IN (0, federated.slot(sums, 1))) FROM federated.class_counts(sums) c);
END
$$;
COMMENT ON FUNCTION federated.has_one_outcome(jsonb) IS
	'Return whether all rows of a classifier''s sums have one class';

CREATE OR REPLACE FUNCTION federated.change_test(comparison jsonb, sums jsonb, changes numeric[], weights numeric[],
												 candidates bigint) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	level CONSTANT float8 := 0.05 / candidates;
	change CONSTANT numeric := federated.change_of(comparison);
	-- Masked reports have no common Islands, so all must have paired.
	islands CONSTANT numeric := coalesce(nullif((comparison ->> 'common')::numeric, 0), federated.slot(sums, 100));
	sites CONSTANT jsonb := federated.site_pairs(changes, weights);
	test text;
	p_value float8;
	tests bigint := 1;
BEGIN
	IF comparison ? 'median_change' THEN
		-- One Island could set any variance.
		test := 'signs';
		p_value := federated.sign_p_value(changes);
	ELSIF coalesce(federated.has_one_outcome(sums), comparison -> 'majority_accuracy' = '1') THEN
		RETURN '{"one_outcome": true}';
	ELSIF comparison ->> 'metric' = 'loss' AND islands > 0 AND federated.slot(sums, 97) = islands THEN
		test := 'paired';
		p_value := CASE WHEN change * federated.slot(sums, 80) > 0 THEN federated.paired_p_value(sums) ELSE 1 END;
	ELSE
		-- If both tests apply, each gets half the level. A pooled metric can move against the sites' own.
		SELECT t.name, t.p * count(*) OVER (), count(*) OVER () INTO test, p_value, tests FROM (VALUES
			('bound', federated.share_p_value(comparison)),
			('sites', CASE WHEN change * federated.slot(sites, 80) > 0 THEN federated.paired_p_value(sites) END)
		) t (name, p) WHERE t.p IS NOT NULL ORDER BY t.p >= level / 2, t.name LIMIT 1;
	END IF;
	-- So few Islands that even their unanimity could be chance cannot show that a change is small.
	IF p_value IS NULL OR p_value >= level AND test IN ('sites', 'signs')
		AND 0.5::float8 ^ least(cardinality(changes) - 1, 100) >= level THEN
		IF comparison ->> 'metric' = 'loss' AND NOT comparison ? 'median_change'
			AND federated.slot(sums, 97) BETWEEN 1 AND islands - 1 THEN
			RETURN jsonb_build_object('unpaired', round(islands - federated.slot(sums, 97)));
		END IF;
		RETURN '{}';
	END IF;
	RETURN jsonb_build_object('test', test, 'beyond_chance', p_value < level, 'interval', CASE test
			WHEN 'paired' THEN federated.paired_interval(sums, level)
			WHEN 'sites' THEN federated.paired_interval(sites, level / tests)
			WHEN 'bound' THEN federated.share_interval(comparison, level / tests) END)
		|| CASE test WHEN 'paired' THEN jsonb_build_object('examples', round(federated.slot(sums, 91))) ELSE '{}' END;
END
$$;
COMMENT ON FUNCTION federated.change_test(jsonb, jsonb, numeric[], numeric[], bigint) IS
	'Test the best of some candidates against its base, from sums or the Islands'' changes. Without a key "test",'
	' none applies';

CREATE OR REPLACE FUNCTION federated.evaluated_rounds(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT greatest(1, count(*) - 1) FROM federated.rounds r
			WHERE r.session_id = ANY (federated.session_parts(session)) AND r.state = 'closed' AND NOT r.compares
			  AND (federated.full_round(r)).evaluation <> '{}');
END
$$;
COMMENT ON FUNCTION federated.evaluated_rounds(federated.sessions) IS
	'Return the number of trained versions that a session and its earlier parts have evaluated, at least 1';

CREATE OR REPLACE FUNCTION federated.candidate_count(session federated.sessions) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN CASE WHEN federated.selects_round(session) THEN federated.evaluated_rounds(session) ELSE 1 END;
END
$$;
COMMENT ON FUNCTION federated.candidate_count(federated.sessions) IS
	'Return the number of versions among which the held-out rows have chosen a session''s result';

CREATE OR REPLACE FUNCTION federated.counts_independent_rows(session federated.sessions, result federated.rounds)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Only sums measure how much groups reduce the sample.
	RETURN result.evaluation ? 'num_examples' AND NOT federated.protects_records(session.config)
		AND (result.evaluation ? 'pooled_cases' OR NOT EXISTS (
			SELECT FROM federated.workloads w
			WHERE w.id = session.workload_id AND w.training #>> '{options,group}' <> ''));
END
$$;
COMMENT ON FUNCTION federated.counts_independent_rows(federated.sessions, federated.rounds) IS
	'Return whether an evaluation''s examples were counted, and are not known to be noisy or grouped';

CREATE OR REPLACE FUNCTION federated.test_against_base(session federated.sessions, comparison jsonb,
													   base federated.rounds, result federated.rounds) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	sums jsonb := (SELECT s.sums FROM federated.round_sums s WHERE s.round_id = result.id);
	examples numeric := comparison ->> 'examples';
	changes numeric[];
	weights numeric[];
	are_samples boolean;
BEGIN
	SELECT array_agg(p.after - p.before) FILTER (WHERE p.after - p.before IS NOT NULL),
		   array_agg(p.weight) FILTER (WHERE p.after - p.before IS NOT NULL),
		   2 * count(p.after - p.before) < least(count(p.after), count(p.before))
	INTO changes, weights, are_samples
	FROM federated.paired_reports(session, comparison ->> 'metric', result.id, base.id) p;
	-- The means of two samples of a fleet are not paired, and differ mainly by their Islands.
	IF are_samples OR changes IS NULL AND federated.evaluators(base) <> federated.evaluators(result) THEN
		sums := NULL;
		changes := NULL;
		weights := NULL;
		examples := least(examples, cardinality(federated.evaluators(base)), cardinality(federated.evaluators(result)));
	END IF;
	-- Sites pair each row with the base of the session in which they evaluate it.
	IF federated.baseline_id(session) <> session.base_version_id THEN
		sums := sums - '97';
	END IF;
	IF federated.counts_independent_rows(session, result) THEN
		comparison := comparison || jsonb_build_object('independent_examples', examples);
	END IF;
	comparison := comparison || jsonb_build_object('majority_accuracy', result.evaluation -> 'majority_accuracy');
	-- An interval would show the creator of a differentially private session how its Islands' reports differ.
	RETURN federated.change_test(comparison, sums, changes, weights, federated.candidate_count(session))
		- CASE WHEN federated.is_private(session.config) THEN '{interval}' ELSE '{}' END::text[];
EXCEPTION WHEN data_exception THEN
	-- Masked sums cannot be checked on entry, and impossible ones must not stop a session.
	RETURN '{}';
END
$$;
COMMENT ON FUNCTION federated.test_against_base(federated.sessions, jsonb, federated.rounds, federated.rounds) IS
	'Apply change_test() to the two rounds of a comparison';

-- The interval of the skill is symmetric in the logarithm of 1 - skill. No verdict says "worse than a constant", so
-- the test for the best of several rounds has one side.
CREATE OR REPLACE FUNCTION federated.skill_is_clear(skill numeric, low numeric, candidates bigint) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF low <= 0 OR skill >= 1 OR skill - low < 1e-9 OR candidates <= 2 THEN
		RETURN low > 0;
	END IF;
	RETURN federated.t_p_value((1.96 * ln(1 - skill) / ln((1 - low) / (1 - skill))) ^ 2) / 2 < 0.05 / candidates;
END
$$;
COMMENT ON FUNCTION federated.skill_is_clear(numeric, numeric, bigint) IS
	'Return whether the best of some candidates beats a constant prediction, given the lower bound of its skill';
