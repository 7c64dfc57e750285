-- An estimate as plain text. The report, the dashboard and fed all show these words and this table.

CREATE OR REPLACE FUNCTION federated.shown_metrics(estimate jsonb) RETURNS TABLE (place bigint, metric text, label text)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT row_number() OVER (ORDER BY known.place, m.name COLLATE "C"), m.name, coalesce(known.label, m.name)
	FROM (SELECT DISTINCT jsonb_object_keys(f -> 'metrics') FROM jsonb_array_elements((estimate -> 'sites') || (estimate -> 'overall')) f) m (name)
	LEFT JOIN federated.metric_catalog known USING (name)
	-- The summary states this beside the AUC.
	WHERE m.name <> 'auc_within_sites'
$$;
COMMENT ON FUNCTION federated.shown_metrics(jsonb) IS 'List the metrics of an estimate with their labels, the most important first';

CREATE OR REPLACE FUNCTION federated.estimate_lines(estimate jsonb) RETURNS TABLE (place bigint, name text, figures jsonb)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT l.place, concat(coalesce(f ->> 'host_id', CASE WHEN estimate @> '{"pooled": true}' THEN 'All, pooled'
														  WHEN estimate @> '{"noisy": true}' THEN 'Mean over sites, with noise' ELSE 'Mean over sites' END),
						   CASE WHEN estimate ->> 'kind' = 'evaluation' AND f @> '{"external": true}' THEN ', all rows' END,
						   CASE WHEN coalesce(f -> 'reliable', estimate #> '{overall,reliable}') = 'false'
								THEN ' *' END), f
	FROM jsonb_array_elements((estimate -> 'sites') || (estimate -> 'overall')) WITH ORDINALITY l (f, place)
	WHERE f ? 'host_id' OR (f -> 'rows' = estimate #> '{sites,0,rows}') IS NOT TRUE
$$;
COMMENT ON FUNCTION federated.estimate_lines(jsonb) IS 'List the sites of an estimate and its overall result, with their names and marks';

CREATE OR REPLACE FUNCTION federated.estimate_table(estimate jsonb) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
	WITH metrics AS MATERIALIZED (SELECT * FROM federated.shown_metrics(estimate))
	SELECT jsonb_build_array('{site,rows}' || ARRAY(SELECT m.label FROM metrics m ORDER BY m.place))
		|| jsonb_agg(ARRAY[l.name, coalesce(federated.count_text(l.figures -> 'rows'), '-')]
					 || ARRAY(SELECT coalesce(federated.figure_text(l.figures -> 'metrics' -> m.metric), '-') FROM metrics m ORDER BY m.place) ORDER BY l.place)
	FROM federated.estimate_lines(estimate) l
$$;
COMMENT ON FUNCTION federated.estimate_table(jsonb) IS 'Return an estimate''s table as rows of text. The first row is the header';

CREATE OR REPLACE FUNCTION federated.estimate_summary(estimate jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT string_agg(m.label || ' ' || CASE WHEN estimate ->> 'kind' = 'leave_one_site_out'
												  AND NOT estimate ? 'deleted'
			THEN (SELECT federated.figure_text(jsonb_build_object('value', min(v))) || ' to ' || federated.figure_text(jsonb_build_object('value', max(v)))
				  FROM jsonb_array_elements(estimate -> 'sites') s, float8(s -> 'metrics' -> m.metric -> 'value') v)
			ELSE federated.figure_text(estimate #> ARRAY['overall', 'metrics', m.metric], '95% CI ') END
			|| concat(CASE m.metric WHEN 'auc' THEN ', within sites '
				|| federated.figure_text(estimate #> '{overall,metrics,auc_within_sites}') || ',' END),
			' and ' ORDER BY m.place)
		|| concat(CASE WHEN estimate ->> 'kind' = 'leave_one_site_out' THEN ' across ' || (estimate ->> 'parts') || ' sites,'
					   WHEN estimate @> '{"noisy": true}' THEN ', with noise,' WHEN estimate @> '{"pooled": false}' THEN ', as a mean over sites,' END,
				  ' on ', CASE WHEN estimate @> '{"noisy": true}' THEN 'about ' END, coalesce(federated.count_text(estimate #> '{overall,rows}'), 'their'), ' rows',
				  ' in ' || federated.count_text(nullif(estimate #> '{overall,groups}', estimate #> '{overall,rows}')) || ' groups',
				  CASE WHEN estimate @> '{"overall": {"reliable": false}}'
						THEN ' (unreliable: fewer than ten cases of an outcome)'
					   WHEN NOT estimate -> 'overall' ? 'reliable'
						AND estimate #> '{overall,metrics}' ?| '{auc,concordance}'
						THEN ' (of unknown reliability: the number of events was not shared)' END)
	FROM (SELECT * FROM federated.shown_metrics(estimate) m
		  WHERE estimate ->> 'kind' = 'leave_one_site_out' OR estimate #> '{overall,metrics}' ? m.metric
		  -- Accuracy flatters a model of a rare outcome, so calibration takes its place.
		  ORDER BY m.metric NOT IN ('concordance', 'auc', 'observed_over_expected'), m.place LIMIT 2) m
$$;
COMMENT ON FUNCTION federated.estimate_summary(jsonb) IS
	'State the two main figures of an estimate. For left-out sites these are ranges, because sites differ by more than chance';

CREATE OR REPLACE FUNCTION federated.estimate_notes(estimate jsonb) RETURNS text[]
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ARRAY(SELECT n.note FROM (VALUES
		('$.overall.metrics.skill.low <= 0', 'These rows do not show that the model is better than predicting the class frequencies or the mean.'),
		('$.overall.metrics.auc.value - $.overall.metrics.auc_within_sites.value > 0.05',
		 'The pooled AUC partly measures how well the model tells sites apart. Quote the AUC within sites.'),
		('$.noisy == true && exists($.overall.metrics.accuracy)',
		 'Accuracy alone can mislead: with a rare outcome, always predicting the common one scores high.'),
		('$.absent > 0', format('Participants that sent no evaluation, and whose rows are missing here: %s.', estimate -> 'absent')),
		('$.overall.reliable == false || $.sites[*].reliable == false', '* Unreliable: fewer than ten independent cases of a class, or of a numeric target.'),
		('$.noisy == true', 'These figures have differential privacy noise. The 95% interval includes it.'),
		('exists($.overall.metrics.concordance)', 'The concordance index compares rows of the same site only, and has no interval. The loss grows with the rows of a site or fold, so do not compare it across estimates.'),
		('$.pooled == false && !($.noisy == true) && !exists($.overall.metrics.concordance)'
		 ' && !exists($.overall.metrics.token_accuracy)',
		 'Nothing is pooled, because not every site sent usable counts.'
		 ' A mean of recall, precision, AUC or R-squared over sites can be far from the pooled figure.'),
		('exists($.deleted)', 'Any results by site were deleted with their sessions.'),
		('$.sites.size() == 0 && !exists($.deleted)',
		 'This estimate is not broken down by site. A report names single sites only with their consent, and never'
		 ' under secure aggregation or differential privacy.'),
		('$.kind == "leave_one_site_out" && exists($.sites[*].metrics.auc)', 'AUCs are not pooled, because each site was scored by a different model.'),
		('$.kind == "leave_one_site_out"', 'The overall line describes these sites. Its intervals do not predict the result at a further site.'),
		('$.kind == "folds" && !exists($.overall.metrics.concordance)', 'The intervals ignore the variation between trainings, and can be too narrow.'),
		('$.overall.merged == true', 'Sites merged small score bins, so the curves and pooled AUCs are approximate.'),
		('exists($.overall.metrics.auc.is_mean) || exists($.sites[*].metrics.auc.is_mean)',
		 'An AUC marked "mean" is the mean over sites or folds, because the merged bins are too coarse to pool it.'),
		('exists($.overall.metrics.auc.is_mean)', 'The ROC curve uses those bins, and can lie far too low.'),
		('$.pooled == true && exists($.overall.metrics.recall) && !exists($.overall.positive)', 'AUC, recall and precision are means over the classes that occur. The curves pool all classes.'),
		('$.overall.multi_label == true', 'A row can have several labels, and each counts only where it is annotated. Accuracy is the share of a row''s annotated labels that are right.'),
		('$.pooled == true || exists($.sites[*].cases)', 'Brackets are 95% confidence intervals.'),
		('exists($.overall.metrics.skill) || exists($.sites[*].metrics.skill)', 'Skill is the share by which the loss is below that of predicting the class frequencies or the mean of the same rows.')
	) n (condition, note) WHERE estimate @@ n.condition::jsonpath)
$$;
COMMENT ON FUNCTION federated.estimate_notes(jsonb) IS 'List the caveats that apply to an estimate';

CREATE OR REPLACE FUNCTION federated.estimate_words(estimate jsonb) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('title', k.title || CASE WHEN estimate ? 'changed' THEN ' with changed training' ELSE '' END,
		'method', concat(
			'Do not quote this for the version, whose training differs in: ' || (estimate ->> 'changed') || '. ',
			k.method, ' It lacks the sites that have left: ' || (estimate ->> 'departed') || '.'),
		'summary', federated.estimate_summary(estimate), 'notes', federated.estimate_notes(estimate))
	FROM format('The training was repeated %s times for %s round%s from version %s', estimate -> 'parts', estimate -> 'rounds',
				CASE WHEN estimate -> 'rounds' <> '1' THEN 's' END, estimate -> 'start') repeated,
	LATERAL (VALUES
		('external', 'External validation', 'This very version was tested at sites that did not train it. That is the best evidence of how it does at a new site.'),
		('leave_one_site_out', 'Leave-one-site-out validation', repeated || ', each time without one site, and tested at that site. This estimates how the model does at a new site.'),
		('folds', format('%s-fold cross-validation', estimate -> 'parts'), repeated || ', and every row was predicted by a model that had not seen it.'
			' This estimates how the model does on new cases of these sites, but not at other sites.'),
		('evaluation', 'Later evaluation', 'The sites evaluated this version on their data of that day. Those that trained it used their held-out rows,'
			' which may have chosen its round, so the figures can be too good.'),
		('apparent', 'Apparent performance', 'A regression holds out no rows. The sites that fitted it evaluated it on all their rows, so the figures tend to be too good.'),
		('held_out', 'Held-out rows of the training session', 'This is a single split, which can be lucky.'
			|| CASE WHEN estimate @> '{"selected": true}' THEN ' The same rows chose the published round, so the figures tend to be too good.' ELSE '' END)
	) k (kind, title, method)
	WHERE k.kind = CASE WHEN estimate ? 'apparent' THEN 'apparent' ELSE estimate ->> 'kind' END
$$;
COMMENT ON FUNCTION federated.estimate_words(jsonb) IS 'Return the title, method, summary and notes of an estimate';
