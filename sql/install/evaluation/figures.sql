-- Metrics and curves from sums. All displays of pooled figures get them from here.

CREATE OR REPLACE FUNCTION federated.class_counts(sums jsonb) RETURNS TABLE (class integer, actual float8, predicted float8, found float8)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT c, federated.slot(sums, 104 + 3 * c)::float8, federated.slot(sums, 105 + 3 * c)::float8, federated.slot(sums, 106 + 3 * c)::float8
	FROM generate_series(0, (federated.sums_header(sums)).classes - 1) c
$$;
COMMENT ON FUNCTION federated.class_counts(jsonb) IS 'Return each class''s actual, predicted and correctly predicted rows';

CREATE OR REPLACE FUNCTION federated.score_bins(sums jsonb) RETURNS TABLE (curve integer, risk float8, negatives float8, positives float8)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT p.place / 2 / bins, 1 / (1 + exp(-2 * sinh(7 * (p.place / 2 % bins + 0.5::float8) / bins - 3.5))),
		   sum(s.value::float8 * (1 - p.place % 2)), sum(s.value::float8 * (p.place % 2))
	FROM federated.sums_header(sums) h, least(512, 7900 / nullif(h.classes, 0)) bins, jsonb_each(sums) s,
		 LATERAL (SELECT s.key::integer - 104 - 3 * h.classes) p (place)
	WHERE p.place >= 0 AND s.value::float8 > 0 GROUP BY 1, 2
$$;
COMMENT ON FUNCTION federated.score_bins(jsonb) IS
	'Return the occupied score bins with their central probability. Two classes have one curve, and more have one each';

CREATE OR REPLACE FUNCTION federated.curve_areas(sums jsonb) RETURNS TABLE (auc float8, variance float8)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH placed AS (
		SELECT b.*, (sum(negatives) OVER below - negatives / 2) / nullif(sum(negatives) OVER whole, 0) AS of_positive,
			   1 - (sum(positives) OVER below - positives / 2) / nullif(sum(positives) OVER whole, 0) AS of_negative
		FROM federated.score_bins(sums) b WINDOW whole AS (PARTITION BY curve), below AS (whole ORDER BY risk)
	), totals AS (
		SELECT sum(positives) AS p, sum(negatives) AS n, sum(positives * of_positive ORDER BY risk) / sum(positives) AS area,
			   sum(positives * of_positive ^ 2) AS p2, sum(negatives * of_negative ^ 2) AS n2
		FROM placed GROUP BY curve HAVING sum(positives) > 0 AND sum(negatives) > 0 ORDER BY curve
	)
	SELECT area, (p2 / p - area ^ 2) / greatest(1, p - 1) + (n2 / n - area ^ 2) / greatest(1, n - 1) FROM totals
$$;
COMMENT ON FUNCTION federated.curve_areas(jsonb) IS
	'Return the AUC of each curve that has both outcomes, with DeLong''s variance for independent rows';

CREATE OR REPLACE FUNCTION federated.auc_interval(sums jsonb, area float8, variance float8, cases float8) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	contributors CONSTANT float8 := (federated.ratio(sums, '{"rows": 1}', '{"influence2": 1}')).groups;
	case_rows CONSTANT float8 := (SELECT greatest(cases, sum(c.actual) - max(c.actual)) FROM federated.class_counts(sums) c);
	-- The variance is at most that of a proportion of the rarer cases.
	widest CONSTANT jsonb := federated.wilson(area, cases);
	degrees float8;
	error float8;
	factor float8;
BEGIN
	IF (area > 0 AND area < 1 AND variance > 1e-15 AND cases >= 5) IS NOT TRUE THEN
		RETURN widest;
	END IF;
	-- Few groups understate the variance, so it gets the same jackknife correction as that of a proportion.
	error := sqrt(variance) * (1 - 1 / case_rows) / (1 - 1 / cases);
	-- The variance often rests on a few misranked groups, which limit the degrees of freedom (Satterthwaite 1946).
	degrees := least(cases - 1, 2 * contributors, 2 * (least(area, 1 - area) / error) ^ 2);
	factor := exp(least(50, federated.t_quantile(degrees + 1) * error / (area * (1 - area))));
	-- Near 0 and 1 the logit interval explodes, but the bound on the variance still holds.
	RETURN jsonb_build_object('value', area,
		'low', greatest(area / (area + (1 - area) * factor), (widest ->> 'low')::float8),
		'high', least(area / (area + (1 - area) / factor), (widest ->> 'high')::float8));
END
$$;
COMMENT ON FUNCTION federated.auc_interval(jsonb, float8, float8, float8) IS 'Return an AUC with its interval on the logit scale';

-- Bins do not know groups, so the Islands measure the design effect on their own ranks. Without one, a group counts once.
CREATE OR REPLACE FUNCTION federated.pooled_auc(sums jsonb, exact float8, cases float8) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	group_size CONSTANT float8 := federated.slot(sums, 11) / federated.slot(sums, 1);
	influence CONSTANT float8 := federated.moment(sums, '{"influence": 1}', '{"influence": 1}');
	design_effect CONSTANT float8 := coalesce(influence / nullif(federated.moment(sums, '{"influence2": 1}'), 0), group_size);
	ranked_rows CONSTANT float8 := nullif(federated.slot(sums, 20), 0);
	lost CONSTANT float8 := federated.slot(sums, 10) / ranked_rows;
	mean CONSTANT float8 := federated.slot(sums, 30) / ranked_rows;
	area float8;
	variance float8;
	result jsonb;
BEGIN
	SELECT avg(a.auc), avg(a.variance) / count(*) * greatest(1, design_effect) INTO area, variance FROM federated.curve_areas(sums) a;
	exact := CASE WHEN exact BETWEEN 0 AND 1 THEN exact WHEN federated.slot(sums, 100) = 1 THEN mean END;
	-- Merged bins lose ranks, a bias that more sites do not reduce. A small loss only widens the interval.
	IF exact IS NULL AND abs(lost) > 0.01 THEN
		-- A site with one outcome has no AUC, so its rows are not in the mean.
		RETURN federated.auc_interval(sums, mean, greatest(variance, influence / ranked_rows ^ 2), cases)
			|| jsonb_strip_nulls(jsonb_build_object(
				'is_mean', true, 'rows', nullif(round(ranked_rows), round(federated.slot(sums, 1)))));
	END IF;
	result := federated.auc_interval(sums, coalesce(exact, area), variance, cases);
	IF exact IS NOT NULL OR result ->> 'low' IS NULL THEN
		RETURN result;
	END IF;
	RETURN result || jsonb_build_object('low', greatest(0, (result -> 'low')::float8 + least(0, lost)),
										'high', least(1, (result -> 'high')::float8 + greatest(0, lost)));
END
$$;
COMMENT ON FUNCTION federated.pooled_auc(jsonb, float8, float8) IS
	'Return the exact AUC of one Island, the AUC of the pooled bins, or the mean over Islands if those bins are too coarse';

-- A few cases cannot estimate their own variance, so they are taken as a Poisson count of equal groups (Byar's interval).
CREATE OR REPLACE FUNCTION federated.observed_over_expected(sums jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	result CONSTANT jsonb := federated.positive_ratio(sums, '{"positive": 1}', '{"probability": 1}');
	cases CONSTANT float8 := coalesce((federated.ratio(sums, '{"rows": 1}', '{"positive": 1}')).groups, 0);
	per_case float8;
BEGIN
	IF cases >= 10 OR result IS NULL THEN
		RETURN result;
	END IF;
	per_case := coalesce(federated.moment(sums, '{"positive": 1}') / nullif(cases, 0), federated.slot(sums, 11) / federated.slot(sums, 1))
		/ federated.moment(sums, '{"probability": 1}');
	RETURN result || (SELECT jsonb_object_agg(bound, CASE k WHEN 0 THEN 0 ELSE per_case * k * (1 - 1 / (9 * k) + z / (3 * sqrt(k))) ^ 3 END)
					  FROM (VALUES ('low', cases, -1.96), ('high', cases + 1, 1.96)) b (bound, k, z));
END
$$;
COMMENT ON FUNCTION federated.observed_over_expected(jsonb) IS 'Return the ratio of positive cases to their predicted number, with its interval';

CREATE OR REPLACE FUNCTION federated.macro_average(sums jsonb, is_recall boolean, design_effect float8) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.wilson(avg(c.found / n), avg(s.smoothed) * (1 - avg(s.smoothed)) * count(*) / avg(s.smoothed * (1 - s.smoothed) / n) / design_effect)
	FROM federated.class_counts(sums) c, greatest(1, CASE WHEN is_recall THEN c.actual ELSE c.predicted END) n,
		 LATERAL (SELECT (c.found + 0.5) / (n + 1)) s (smoothed)
	WHERE c.actual > 0
$$;
COMMENT ON FUNCTION federated.macro_average(jsonb, boolean, float8) IS
	'Return the mean recall or precision over the classes that occur, with its interval';

CREATE OR REPLACE FUNCTION federated.classification_figures(sums jsonb, exact_auc float8) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	n CONSTANT float8 := federated.slot(sums, 1);
	size CONSTANT float8 := federated.effective_size(sums, '{"correct": 1}', '{"rows": 1}');
	share CONSTANT float8 := federated.moment(sums, '{"positive": 1}') / n;
	entropy float8;
	cases float8;
	independent float8;
	baseline jsonb;
	metrics jsonb;
BEGIN
	IF federated.is_multi_label(sums) THEN
		RETURN federated.multi_label_figures(sums, exact_auc);
	END IF;
	SELECT -sum(c.actual / n * ln(nullif(c.actual, 0) / n)), min(c.actual), n - max(c.actual) INTO entropy, cases, independent FROM federated.class_counts(sums) c;
	IF (federated.sums_header(sums)).classes = 2 THEN
		independent := least((federated.ratio(sums, '{"rows": 1}', '{"positive": 1}')).groups, cases,
							 (federated.ratio(sums, '{"rows": 1}', '{"rows": 1, "positive": -1}')).groups);
		baseline := CASE WHEN cases > 0 THEN jsonb_build_object('rows', -ln(1 - share), 'positive', ln((1 - share) / share)) END;
		cases := round(independent);
		metrics := jsonb_build_object('recall', federated.proportion(sums, '{"found": 1}', '{"positive": 1}'),
			'precision', federated.proportion(sums, '{"found": 1}', '{"predicted": 1}'),
			'observed_over_expected', federated.observed_over_expected(sums));
	ELSE
		independent := independent * n / federated.slot(sums, 11);
		baseline := jsonb_build_object('rows', entropy);
		metrics := jsonb_build_object('recall', federated.macro_average(sums, true, n / size), 'precision', federated.macro_average(sums, false, n / size));
	END IF;
	RETURN jsonb_build_object('cases', cases, 'baseline_loss', abs(entropy), 'effective_rows', round(size),
		'positive', (SELECT h.positive FROM federated.sums_header(sums) h WHERE h.classes = 2),
		'merged', (federated.sums_header(sums)).merged, 'metrics', metrics || jsonb_build_object(
			'accuracy', federated.proportion(sums, '{"correct": 1}', '{"rows": 1}'), 'auc', federated.pooled_auc(sums, exact_auc, independent),
			'skill', federated.explained_share(sums, '{"loss": 1}', baseline)));
END
$$;
COMMENT ON FUNCTION federated.classification_figures(jsonb, float8) IS 'Return the figures of a classifier';

CREATE OR REPLACE FUNCTION federated.regression_figures(sums jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('cases', round(bias.groups), 'baseline_loss', (federated.ratio(sums, baseline, '{"rows": 1}')).value,
		'metrics', jsonb_build_object('mae', federated.positive_ratio(sums, '{"absolute_error": 1}', '{"rows": 1}'),
			'r2', federated.explained_share(sums, '{"error2": 1}', federated.deviation_form(sums, 'actual')),
			'mean_error', jsonb_build_object('value', bias.value, 'low', bias.value - s.radius, 'high', bias.value + s.radius),
			'skill', federated.explained_share(sums, '{"loss": 1}', baseline)))
	FROM federated.deviation_form(sums, 'scaled') baseline, federated.ratio(sums, '{"error": 1}', '{"rows": 1}') bias,
		 LATERAL (SELECT CASE WHEN bias.groups >= 2 THEN federated.t_quantile(bias.groups) * sqrt(bias.variance * bias.groups / (bias.groups - 1)) END) s (radius)
$$;
COMMENT ON FUNCTION federated.regression_figures(jsonb) IS 'Return the figures of a regression';

CREATE OR REPLACE FUNCTION federated.sums_are_consistent(sums jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	header CONSTANT record := federated.sums_header(sums);
	n CONSTANT numeric := federated.slot(sums, 1);
BEGIN
	IF federated.slot(sums, 0) NOT BETWEEN least(1, abs(n)) AND n OR federated.slot(sums, 11) NOT BETWEEN n AND n * n
		OR EXISTS (SELECT FROM generate_series(22, 99, 11) square WHERE federated.slot(sums, square) < 0) THEN
		RETURN false;
	ELSIF header.classes = 0 THEN
		RETURN federated.moment(sums, '{"absolute_error": 1}') >= 0 AND federated.moment(sums, '{"error2": 1}') >= 0;
	END IF;
	RETURN federated.moment(sums, '{"loss": 1}') >= 0 AND federated.moment(sums, '{"probability": 1}') BETWEEN 0 AND n
		AND federated.slot(sums, 20) <= n AND federated.slot(sums, 30) BETWEEN 0 AND federated.slot(sums, 20)
		AND CASE WHEN federated.is_multi_label(sums) THEN federated.label_sums_are_consistent(sums)
		ELSE (SELECT (sum(c.actual), sum(c.predicted), sum(c.found)) = (n, n, federated.moment(sums, '{"correct": 1}'))
				AND bool_and(c.found <= least(c.actual, c.predicted))
				AND bool_and(header.classes > 2 OR c.class <> header.positive OR (c.actual, c.predicted, c.found)
					= (federated.moment(sums, '{"positive": 1}'), federated.moment(sums, '{"predicted": 1}'), federated.moment(sums, '{"found": 1}')))
			 FROM federated.class_counts(sums) c)
		AND NOT EXISTS (SELECT FROM federated.score_bins(sums) b GROUP BY b.curve HAVING sum(b.negatives + b.positives) <> n) END;
END
$$;
COMMENT ON FUNCTION federated.sums_are_consistent(jsonb) IS 'Return whether the totals of sums are in range and agree with their counts';

CREATE OR REPLACE FUNCTION federated.figures(sums jsonb, reported jsonb DEFAULT '{}') RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	figures jsonb;
BEGIN
	IF NOT federated.sums_are_consistent(sums) THEN
		RETURN NULL;
	END IF;
	figures := CASE (federated.sums_header(sums)).classes WHEN 0 THEN federated.regression_figures(sums)
					ELSE federated.classification_figures(sums, CASE federated.slot(sums, 100) WHEN 1 THEN (reported -> 'auc')::float8 END) END;
	RETURN jsonb_strip_nulls(figures || jsonb_build_object('rows', federated.slot(sums, 1)::bigint, 'groups', federated.slot(sums, 0)::bigint,
		'reliable', (figures -> 'cases')::float8 >= 10,
		'metrics', (figures -> 'metrics') || jsonb_build_object('loss', federated.positive_ratio(sums, '{"loss": 1}', '{"rows": 1}'))));
EXCEPTION WHEN data_exception THEN
	-- Masked sums cannot be checked on entry, and impossible ones must not stop a session.
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.figures(jsonb, jsonb) IS
	'Derive metrics with intervals from sums; NULL if they are inconsistent or have no rows. A single Island''s reported AUC is exact, and is kept';

CREATE OR REPLACE FUNCTION federated.roc_curve(sums jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT '[[0, 0]]' || jsonb_agg(jsonb_build_array(round(p.x::numeric, 4), round(p.y::numeric, 4)) ORDER BY p.x, p.y)
	FROM (SELECT sum(sum(negatives)) OVER above / nullif(sum(sum(negatives)) OVER (), 0), sum(sum(positives)) OVER above / nullif(sum(sum(positives)) OVER (), 0)
		  FROM federated.score_bins(sums) GROUP BY risk WINDOW above AS (ORDER BY risk DESC)) p (x, y)
	WHERE p.x + p.y IS NOT NULL
$$;
COMMENT ON FUNCTION federated.roc_curve(jsonb) IS
	'Return the points [false positive rate, true positive rate], micro-averaged for more than two classes';

-- Two classes get up to ten quantile groups of about 20 rows or more. With more classes nearly all scores are close to 0,
-- so they get tenths of the scale, and a tenth with fewer than 20 scores joins its neighbour.
CREATE OR REPLACE FUNCTION federated.calibration_curve(sums jsonb) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	is_binary CONSTANT boolean := (federated.sums_header(sums)).classes = 2;
	part record;
	scores float8 := 0;
	expected float8 := 0;
	observed float8 := 0;
	points jsonb[];
BEGIN
	FOR part IN
		SELECT sum(n) AS n, sum(risk * n) AS risks, sum(positives) AS positives, sum(sum(n)) OVER (ORDER BY place) - sum(n) AS below
		FROM (SELECT risk, positives, n, floor(CASE WHEN NOT is_binary THEN 10 * risk
				ELSE least(10, ceil(sum(n) OVER () / 20)) * (sum(n) OVER (ORDER BY risk) - n / 2) / sum(n) OVER () END) AS place
			  FROM federated.score_bins(sums), float8pl(negatives, positives) n) bins
		GROUP BY place ORDER BY place DESC
	LOOP
		SELECT scores + part.n, expected + part.risks, observed + part.positives INTO scores, expected, observed;
		IF is_binary OR least(scores, part.below) >= 20 OR part.below = 0 THEN
			points := array_prepend(jsonb_build_array(round((expected / scores)::numeric, 5), round((observed / scores)::numeric, 5)), points);
			SELECT 0, 0, 0 INTO scores, expected, observed;
		END IF;
	END LOOP;
	RETURN to_jsonb(points);
END
$$;
COMMENT ON FUNCTION federated.calibration_curve(jsonb) IS 'Return the points [predicted probability, observed share]';
