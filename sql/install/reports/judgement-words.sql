-- The sentences of a judgement (judgement.sql). Only the headline says "better" or "worse" of the verdict's subject.

CREATE OR REPLACE FUNCTION federated.has_few_examples(verdict jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN verdict ? 'beyond_chance' AND (verdict ->> 'examples')::numeric < federated.fewest_examples();
END
$$;
COMMENT ON FUNCTION federated.has_few_examples(jsonb) IS
	'Return whether the sites are known to have evaluated too few examples for a verdict';

CREATE OR REPLACE FUNCTION federated.verdict_words(version federated.model_versions, best jsonb, verdict jsonb)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object('headline', format('Version %s ' || w.headline, version.version, rival, verb,
												 direction, metric),
							  'label', format(w.label, verdict -> 'base', initcap(direction), metric))
	FROM (VALUES
		('better', 'base', '%3$s better than %2$s', 'Better than version %s'),
		('worse', 'base', '%3$s worse than %2$s', 'Worse than version %s'),
		('about_the_same', 'base', '%3$s about the same as %2$s', 'About the same'),
		('inconclusive', 'base', 'is not clearly different from %s', 'No clear change'),
		('few_examples', NULL, 'was evaluated on too few rows for a verdict', 'Too few rows'),
		('not_judged', 'base', 'has a %4$s %5$s than %2$s', '%2$s %3$s, not judged'),
		('not_judged', 'constant', 'has a lower loss than %s', 'Not judged'),
		('better', 'constant', '%3$s better than %2$s', 'Better than a constant'),
		('no_better', 'constant', 'is no better than %s', 'No better than a constant'),
		('inconclusive', 'constant', 'is not clearly better than %s', 'No clear gain'),
		('selected', 'held_out', 'was the best on the held-out data', 'Best on held-out data'),
		('no_better', 'held_out', 'is no better than its base on the held-out data', 'No better than its base'),
		('not_converged', NULL, 'has not converged', 'Not converged'),
		('not_evaluated', NULL, 'was not evaluated', 'Not evaluated'),
		('not_compared', NULL, CASE WHEN federated.is_validation(best) THEN 'was validated' ELSE 'is ready' END,
							   CASE WHEN federated.is_validation(best) THEN 'Validated' ELSE 'Not compared' END)
	) w (code, against, headline, label),
	LATERAL (SELECT CASE WHEN w.against = 'base' THEN 'version ' || (verdict ->> 'base')
						 WHEN best #> '{overall,metrics}' ?| '{r2,mae}' THEN 'predicting the mean'
						 ELSE 'predicting the class frequencies' END,
					CASE verdict -> 'certain' WHEN 'false' THEN 'appears' ELSE 'is' END,
					CASE WHEN (verdict ->> 'verdict' = 'better') = (verdict ->> 'goal' = 'max') THEN 'higher'
						 ELSE 'lower' END,
					concat(CASE WHEN verdict ? 'median_change' THEN 'typical ' END,
						   federated.metric_label(verdict ->> 'metric'))) r (rival, verb, direction, metric)
	WHERE w.code = CASE WHEN federated.has_few_examples(verdict) THEN 'few_examples' ELSE verdict ->> 'code' END
	  AND (w.against IS NULL OR w.against = verdict ->> 'against')
$$;
COMMENT ON FUNCTION federated.verdict_words(federated.model_versions, jsonb, jsonb) IS
	'Return the headline of a verdict, and its label for lists';

CREATE OR REPLACE FUNCTION federated.rows_text(estimate jsonb) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN concat_ws(' ', 'on',
		CASE WHEN estimate @> '{"noisy": true}' AND estimate -> 'overall' ? 'rows' THEN 'about' END,
		federated.count_text(estimate #> '{overall,rows}'), CASE
			WHEN estimate ? 'apparent' THEN 'rows of the fit'
			WHEN estimate ->> 'kind' = 'held_out' THEN 'held-out rows'
			WHEN estimate ->> 'kind' = 'evaluation' THEN 'rows of a later evaluation'
			ELSE 'rows in ' || lower(estimate ->> 'title') END);
END
$$;
COMMENT ON FUNCTION federated.rows_text(jsonb) IS 'Name the rows that an estimate was measured on';

CREATE OR REPLACE FUNCTION federated.main_figure(estimate jsonb, verdict jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	metrics CONSTANT jsonb := federated.without_sites(estimate) #> '{overall,metrics}';
	main record;
	figure jsonb;
	before jsonb;
BEGIN
	SELECT m.metric, m.label INTO main FROM federated.shown_metrics(estimate) m
	WHERE metrics -> m.metric ? 'value' AND m.metric <> ALL (federated.non_metrics())
	ORDER BY m.metric = verdict ->> 'metric' DESC, m.place LIMIT 1;
	IF NOT FOUND THEN
		RETURN NULL;
	END IF;
	figure := metrics -> main.metric;
	estimate := coalesce(jsonb_set(estimate, '{overall,rows}', figure -> 'rows'), estimate);
	-- The base's value stands beside the figure only if the verdict rests on these two numbers.
	IF estimate ->> 'kind' = 'held_out' AND main.metric = verdict ->> 'metric' AND NOT verdict ? 'median_change'
		AND federated.score_text(verdict -> 'after') = federated.score_text(figure -> 'value') THEN
		before := verdict -> 'before';
	END IF;
	RETURN (figure - 'is_mean') || jsonb_build_object(
		'metric', main.metric, 'before', before, 'rows', estimate #> '{overall,rows}',
		'short', concat(main.label, ' ', federated.score_text(figure -> 'value'),
			CASE WHEN estimate @> '{"noisy": true}'
					 THEN concat(' (noisy', ', ' || federated.score_text(figure -> 'low') || ' to '
								 || federated.score_text(figure -> 'high'), ')')
				 WHEN figure ? 'is_mean' THEN ' (mean)' END),
		'text', concat(upper(left(main.label, 1)), substr(main.label, 2), ' ',
			coalesce(federated.change_text(before, figure -> 'value'), 'is ' || CASE WHEN figure ? 'low'
				THEN federated.figure_text(figure - 'is_mean', '95% CI ')
				ELSE federated.score_text(figure -> 'value') END),
			' ', federated.rows_text(estimate),
			CASE WHEN estimate @> '{"noisy": true}' THEN ', with noise'
				 WHEN figure ? 'is_mean' OR estimate @> '{"pooled": false}' THEN ', as a mean over sites' END));
END
$$;
COMMENT ON FUNCTION federated.main_figure(jsonb, jsonb) IS
	'Return the figure of an estimate to show: the metric that a verdict rests on, or else the most important one';

CREATE OR REPLACE FUNCTION federated.noise_text(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN 'The privacy noise was ' || round((federated.drowning_notice(session) -> 'ratio')::numeric)
		|| ' times the largest update, which drowns most of the training.';
END
$$;
COMMENT ON FUNCTION federated.noise_text(federated.sessions) IS
	'Say that noise has drowned the updates; NULL if it has not';

-- The decision counts any change, so its own wording could deny the headline.
CREATE OR REPLACE FUNCTION federated.decision_caveat(version federated.model_versions, session federated.sessions,
													 decision jsonb, verdict jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	code CONSTANT text := decision ->> 'code';
	reason text;
BEGIN
	-- A rollback may have made the version current since.
	IF decision -> 'current' IS DISTINCT FROM 'false'
		OR code <> 'no_improvement' AND EXISTS (SELECT FROM federated.head_moves m WHERE m.to_version_id = version.id)
		OR (federated.current_version(version.workload_id)).id = version.id THEN
		RETURN NULL;
	END IF;
	reason := CASE
		WHEN code = 'worse_than_base' AND verdict ->> 'against' IS DISTINCT FROM 'base'
			THEN format('it scored below version %s on the held-out rows', verdict -> 'base')
		WHEN code = 'worse_than_base' AND verdict @> '{"unequal_weights": true}'
			THEN 'its masked mean scored below the base''s, although the two weight the Islands differently'
		WHEN code = 'worse_than_base' AND verdict ->> 'code' <> 'worse'
			THEN 'any step back, however small, keeps the current version'
		WHEN code = 'worse_score' AND verdict ->> 'code' = 'worse' THEN NULL
		WHEN code = 'worse_than_current' THEN 'it scored below the version that was current'
		WHEN code NOT IN ('worse_than_base', 'not_converged', 'no_improvement', 'unknown') THEN decision ->> 'text' END;
	RETURN jsonb_build_object('code', code, 'warns', code <> 'never', 'text', concat(
		CASE code WHEN 'no_improvement' THEN 'It is not' ELSE 'It did not become' END, ' current', ': ' || reason, '.',
		CASE WHEN code IN ('worse_than_base', 'not_compared') THEN ' ' || federated.noise_text(session) END));
END
$$;
COMMENT ON FUNCTION federated.decision_caveat(federated.model_versions, federated.sessions, jsonb, jsonb) IS
	'Say that a session''s result did not become current, and why; NULL if it did';

CREATE OR REPLACE FUNCTION federated.contradiction(verdict jsonb, figure jsonb, newer jsonb) RETURNS integer
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	metric CONSTANT text := figure ->> 'metric';
	other CONSTANT jsonb := newer #> ARRAY['overall', 'metrics', metric];
	sign CONSTANT integer := federated.metric_sign(metric, coalesce(
		CASE WHEN verdict ->> 'metric' = metric THEN verdict ->> 'goal' END, federated.catalog_goal(metric)));
	gain CONSTANT numeric := sign * ((other ->> 'value')::numeric - (figure ->> 'value')::numeric);
	gain_on_base CONSTANT numeric := CASE WHEN verdict ->> 'metric' = metric
		THEN sign * ((other ->> 'value')::numeric - (verdict ->> 'before')::numeric) END;
	on_constant CONSTANT text := federated.judged_code(federated.verdict_on_constant(newer));
BEGIN
	RETURN CASE
		WHEN verdict @> '{"against": "constant", "code": "better"}' AND on_constant = 'no_better' THEN -1
		WHEN verdict @> '{"against": "constant", "code": "no_better"}' AND on_constant = 'better' THEN 1
		WHEN figure -> 'value' BETWEEN other -> 'low' AND other -> 'high'
		  OR federated.is_negligible(gain, (figure ->> 'value')::numeric) THEN NULL
		WHEN coalesce(other -> 'low', other -> 'value') > figure -> 'high'
		  OR coalesce(other -> 'high', other -> 'value') < figure -> 'low' THEN sign(gain)
		WHEN gain < 0 AND gain_on_base <= 0 THEN -1
		WHEN gain > 0 AND gain_on_base >= 0 AND verdict ->> 'verdict' = 'worse' THEN 1 END;
END
$$;
COMMENT ON FUNCTION federated.contradiction(jsonb, jsonb, jsonb) IS
	'Return -1 if a newer estimate is poorer than a verdict or its figure allows, 1 if it is better, or else NULL';

CREATE OR REPLACE FUNCTION federated.newer_evidence(estimates jsonb, basis jsonb, verdict jsonb, figure jsonb)
RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT jsonb_build_object('code', 'newer_evidence', 'warns', direction < 0, 'text', format(
			'Newer evidence disagrees. %s.',
			federated.main_figure(e, jsonb_build_object('metric', figure -> 'metric')) ->> 'text'))
		FROM jsonb_array_elements(estimates) e, federated.contradiction(verdict, figure, e) direction
		WHERE (e ->> 'at')::timestamptz > (basis ->> 'at')::timestamptz AND direction IS NOT NULL
		ORDER BY (e ->> 'at')::timestamptz DESC LIMIT 1);
END
$$;
COMMENT ON FUNCTION federated.newer_evidence(jsonb, jsonb, jsonb, jsonb) IS
	'Return the caveat that an estimate after the verdict''s own contradicts it; NULL if none does';

CREATE OR REPLACE FUNCTION federated.evidence_caveats(session federated.sessions, best jsonb, verdict jsonb,
													  figure jsonb) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	noise CONSTANT text := federated.noise_text(session);
	result CONSTANT federated.rounds := federated.result_evaluation(session);
	is_own CONSTANT boolean := best ->> 'kind' = 'held_out';
	is_partial CONSTANT boolean := verdict @> '{"against": "base", "certain": false}';
	diverged CONSTANT record := federated.divergence(session);
BEGIN
	RETURN QUERY
	SELECT jsonb_build_object('code', c.code, 'warns', c.warns, 'text', c.text) FROM (VALUES
		('diverged', true, session.result_version_id >= diverged.version_id,
		 format('This version is damaged, because %s.', diverged.message ->> 'text')),
		('noise_drowns_updates', verdict ->> 'code' <> 'better', noise IS NOT NULL, noise),
		('unequal_weights', false, verdict @> '{"unequal_weights": true}',
		 'The masked means weight the Islands differently before and after. A verdict needs the same Islands, and'
		 ' num_examples both from the trainer and in secagg_metric_bounds.'),
		('islands_missing', false, is_partial OR best @@ '$.absent > 0', CASE WHEN is_partial
			THEN format('The comparison rests on only %s of %s Islands.', verdict -> 'evaluators',
						verdict -> 'participants')
			ELSE format('The figure lacks the rows of %s of the Islands.', best -> 'absent') END),
		('few_examples', false, federated.has_few_examples(verdict),
		 format('The sites need at least %s evaluated examples for a verdict.', federated.fewest_examples())),
		('one_outcome', false, verdict ? 'one_outcome',
		 'All held-out rows have the same outcome, so they cannot show how the model does on the others.'),
		('few_cases', false, best @> '{"overall": {"reliable": false}}',
		 'The figure is unreliable: an outcome has fewer than ten cases.'),
		('no_variance', false, verdict ->> 'code' = 'not_judged',
		 concat('The sites'' reports cannot show whether this difference is more than chance.',
				' Of the sites, ' || (verdict ->> 'unpaired') || ' did not compare the two versions row by row. That'
				' needs consent to share counts, and the same data throughout the session.')),
		('skill_decides', false, verdict ? 'skill' AND verdict ->> 'code' <> 'not_judged' AND CASE figure ->> 'metric'
			WHEN 'auc' THEN (coalesce(figure -> 'low', figure -> 'value') > '0.5') <> (verdict ->> 'code' = 'better')
			WHEN 'accuracy' THEN verdict ->> 'code' <> 'better' END,
		 format('This figure depends only on how the model ranks. The verdict is about its probabilities, whose skill'
				' is %s, where a constant has 0.%s',
				federated.interval_text(coalesce(nullif(verdict -> 'interval', 'null'), verdict -> 'skill')),
				CASE WHEN verdict @@ '$.interval.level > 0.95'
					 THEN format(' It allows for the choice among %s rounds.', best -> 'candidates') END)),
		('majority_baseline', false, is_own AND figure ->> 'metric' = 'accuracy'
			AND result.evaluation -> 'accuracy' <= result.evaluation -> 'majority_accuracy',
		 'Accuracy says little here: always predicting each site''s most common class reaches it too.'),
		('sites_differ', false, figure ->> 'metric' = 'auc'
			AND best @@ '$.overall.metrics.auc.value - $.overall.metrics.auc_within_sites.value > 0.05',
		 format('The pooled AUC partly measures how well the model tells sites apart. Within sites it is %s.',
				federated.score_text(best #> '{overall,metrics,auc_within_sites,value}'))),
		('apparent', false, best ? 'apparent',
		 'The model was fitted on these rows, so the figure tends to be too good.'),
		('selected_round', false, is_own AND best @> '{"selected": true}',
		 'The same rows chose the published round, so the figure tends to be too good.'),
		('selected_round', false, best ->> 'kind' = 'evaluation' AND session.total_rounds > 1
			AND federated.selects_round(session),
		 'These rows may have chosen the published round, so the figure can be too good.')
	) c (code, warns, applies, text) WHERE c.applies;
END
$$;
COMMENT ON FUNCTION federated.evidence_caveats(federated.sessions, jsonb, jsonb, jsonb) IS
	'List what weakens a verdict or its figure, the most important first';

CREATE OR REPLACE FUNCTION federated.lesser_evidence(estimates jsonb, verdict jsonb, figure jsonb) RETURNS SETOF text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	comparison CONSTANT jsonb := federated.own_comparison(estimates);
	label CONSTANT text := federated.metric_label(comparison ->> 'metric');
	overall CONSTANT jsonb := jsonb_path_query_first(estimates, '$[*] ? (exists(@.comparison))')
		#> ARRAY['overall', 'metrics', comparison ->> 'metric', 'value'];
	is_reweighted CONSTANT boolean := comparison ->> 'median_change' IS NULL
		AND federated.score_text(comparison -> 'after') <> federated.score_text(overall);
BEGIN
	RETURN QUERY
	SELECT format('Compared with version %s on the held-out rows, %s.%s', verdict -> 'base', change,
		CASE WHEN is_reweighted THEN format(' These are means over the Islands that evaluated both versions, whereas %s'
			' is the figure for all evaluated rows.', federated.score_text(overall)) END)
	FROM coalesce(
		'the median of the Islands'' changes in ' || label || ' is '
			|| federated.score_text(comparison -> 'median_change'),
		label || ' ' || federated.change_text(comparison -> 'before', comparison -> 'after')) change
	WHERE change IS NOT NULL AND figure ->> 'before' IS NULL
	UNION ALL
	SELECT format('%s: %s.', e ->> 'title', e ->> 'summary') FROM jsonb_array_elements(estimates) e
	WHERE e ->> 'summary' IS NOT NULL;
END
$$;
COMMENT ON FUNCTION federated.lesser_evidence(jsonb, jsonb, jsonb) IS
	'List the comparison with the base, unless the figure shows it, and the summary of each estimate';
