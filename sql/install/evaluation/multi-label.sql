-- Figures of a multi-label classifier. Each label has its own curve, over the rows in which it is annotated.

CREATE OR REPLACE FUNCTION federated.is_multi_label(sums jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN federated.slot(sums, 102) = 2 * federated.slot(sums, 100); END $$;
COMMENT ON FUNCTION federated.is_multi_label(jsonb) IS 'Return whether the rows behind these sums can have several labels';

CREATE OR REPLACE FUNCTION federated.label_sums_are_consistent(sums jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.moment(sums, '{"correct": 1}') BETWEEN 0 AND federated.slot(sums, 1) AND NOT EXISTS (
		SELECT FROM federated.class_counts(sums) c
		FULL JOIN (SELECT curve, sum(positives), sum(positives + negatives) FROM federated.score_bins(sums) GROUP BY 1) b (class, yes, known) USING (class)
		WHERE (c.actual = coalesce(b.yes, 0) AND c.found <= least(c.actual, c.predicted)
			   AND coalesce(b.known, 0) BETWEEN c.actual + c.predicted - c.found AND federated.slot(sums, 1)) IS NOT TRUE);
END
$$;
COMMENT ON FUNCTION federated.label_sums_are_consistent(jsonb) IS 'Return whether the counts of each label agree with its curve';

-- Labels of one row are correlated. The AUC's design effect measures that, so recall and precision borrow it.
CREATE OR REPLACE FUNCTION federated.multi_label_figures(sums jsonb, exact_auc float8) RETURNS jsonb
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	n CONSTANT float8 := federated.slot(sums, 1);
	size CONSTANT float8 := federated.effective_size(sums, '{"correct": 1}', '{"rows": 1}');
	design_effect CONSTANT float8 := greatest(1, n / size,
		federated.moment(sums, '{"influence": 1}', '{"influence": 1}') / nullif(federated.moment(sums, '{"influence2": 1}'), 0));
	entropy float8;
	cases float8;
	independent float8;
BEGIN
	SELECT sum(yes * ln((yes + no) / greatest(1, yes)) + no * ln((yes + no) / greatest(1, no))) / n / (federated.sums_header(sums)).classes,
		   min(least(yes, no)), least(n, sum(least(yes, no))) * n / federated.slot(sums, 11)
	INTO entropy, cases, independent
	FROM (SELECT sum(positives), sum(negatives) FROM federated.score_bins(sums) GROUP BY curve ORDER BY curve) label (yes, no);
	RETURN jsonb_build_object('multi_label', true, 'cases', cases, 'baseline_loss', entropy, 'effective_rows', round(size),
		'merged', (federated.sums_header(sums)).merged, 'metrics', jsonb_build_object(
			'accuracy', federated.proportion(sums, '{"correct": 1}', '{"rows": 1}'), 'auc', federated.pooled_auc(sums, exact_auc, independent),
			'recall', federated.macro_average(sums, true, design_effect), 'precision', federated.macro_average(sums, false, design_effect),
			'skill', federated.explained_share(sums, '{"loss": 1}', jsonb_build_object('rows', entropy))));
END
$$;
COMMENT ON FUNCTION federated.multi_label_figures(jsonb, float8) IS 'Return the figures of a multi-label classifier';
