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

-- Bins do not know groups, so the Islands measure the design effect on their own ranks. Without one, a group counts once.
CREATE OR REPLACE FUNCTION federated.pooled_auc(sums jsonb, exact float8, cases float8) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	group_size CONSTANT float8 := federated.slot(sums, 11) / federated.slot(sums, 1);
	design_effect CONSTANT float8 := coalesce(federated.moment(sums, '{"influence": 1}', '{"influence": 1}')
											  / nullif(federated.moment(sums, '{"influence2": 1}'), 0), group_size);
	lost CONSTANT float8 := federated.slot(sums, 10) / nullif(federated.slot(sums, 20), 0);
	area float8;
	variance float8;
	factor float8;
	result jsonb;
BEGIN
	SELECT CASE WHEN exact BETWEEN 0 AND 1 THEN exact ELSE avg(a.auc) END, avg(a.variance) / count(*) * greatest(1, design_effect)
	INTO area, variance FROM federated.curve_areas(sums) a;
	IF (area > 0 AND area < 1 AND variance > 1e-15 AND cases >= 5) IS NOT TRUE THEN
		-- The variance cannot be estimated, but is at most that of a proportion of the rarer cases.
		result := federated.wilson(area, cases);
	ELSE
		-- Near 0 or 1 the variance rests on a few misranked cases, which limit the degrees of freedom (Satterthwaite 1946).
		factor := exp(least(50, federated.t_quantile(least(cases, 1 + 2 * least(area, 1 - area) ^ 2 / variance)) * sqrt(variance) / (area * (1 - area))));
		result := jsonb_build_object('value', area, 'low', area / (area + (1 - area) * factor), 'high', area / (area + (1 - area) / factor));
	END IF;
	IF exact BETWEEN 0 AND 1 OR result ->> 'low' IS NULL THEN
		RETURN result;
	END IF;
	-- Merged bins lose ranks, a bias that more sites do not reduce. The interval grows by the sites' own mean loss.
	RETURN result || jsonb_build_object('low', greatest(0, (result -> 'low')::float8 + least(0, lost)),
										'high', least(1, (result -> 'high')::float8 + greatest(0, lost)));
END
$$;
COMMENT ON FUNCTION federated.pooled_auc(jsonb, float8, float8) IS
	'Return the mean AUC of the curves, or the exact one if it is known, with an interval on the logit scale';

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
	SELECT -sum(c.actual / n * ln(nullif(c.actual, 0) / n)), min(c.actual), n - max(c.actual) INTO entropy, cases, independent FROM federated.class_counts(sums) c;
	IF (federated.sums_header(sums)).classes = 2 THEN
		independent := least((federated.ratio(sums, '{"rows": 1}', '{"positive": 1}')).groups, cases,
							 (federated.ratio(sums, '{"rows": 1}', '{"rows": 1, "positive": -1}')).groups);
		baseline := CASE WHEN cases > 0 THEN jsonb_build_object('rows', -ln(1 - share), 'positive', ln((1 - share) / share)) END;
		cases := round(independent);
		metrics := jsonb_build_object('recall', federated.proportion(sums, '{"found": 1}', '{"positive": 1}'),
			'precision', federated.proportion(sums, '{"found": 1}', '{"predicted": 1}'),
			'observed_over_expected', federated.positive_ratio(sums, '{"positive": 1}', '{"probability": 1}'));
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

CREATE OR REPLACE FUNCTION federated.figures(sums jsonb, reported jsonb DEFAULT '{}') RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	figures jsonb;
BEGIN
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
	'Derive metrics with intervals from sums; NULL if there are no rows. A single Island''s reported AUC is exact, and is kept';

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

-- Two classes get up to ten quantile groups of about 20 rows or more. With more classes nearly all scores are close to 0.
CREATE OR REPLACE FUNCTION federated.calibration_curve(sums jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH bins AS (
		SELECT risk, positives, n, floor(CASE WHEN (SELECT (federated.sums_header(sums)).classes) > 2 THEN 10 * risk
			ELSE least(10, ceil(sum(n) OVER () / 20)) * (sum(n) OVER (ORDER BY risk) - n / 2) / sum(n) OVER () END) AS part
		FROM federated.score_bins(sums), float8pl(negatives, positives) n
	)
	SELECT jsonb_agg(jsonb_build_array(round(p.x::numeric, 5), round(p.y::numeric, 5)) ORDER BY p.x)
	FROM (SELECT sum(risk * n) / sum(n), sum(positives) / sum(n) FROM bins GROUP BY part) p (x, y)
$$;
COMMENT ON FUNCTION federated.calibration_curve(jsonb) IS 'Return the points [predicted probability, observed share]';
