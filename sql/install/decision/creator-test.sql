-- The creator's test: held-out metrics that "fed ask --record" has stored, which have the key creator_test_rows.
--
-- The coordinator cannot check such a test, so it never affects which version is current. It can lead the headline of
-- a judgement (reports/test-verdict.sql).

CREATE OR REPLACE FUNCTION federated.is_testable(recipe text) RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN recipe IN ('chat', 'text', 'image', 'table');
COMMENT ON FUNCTION federated.is_testable(text) IS 'Return whether "fed ask --record" can test a recipe''s models';

CREATE OR REPLACE FUNCTION federated.test_figure(metrics jsonb, metric text) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_strip_nulls(jsonb_build_object(
		'value', metrics -> metric, 'low', metrics -> (metric || '_low'), 'high', metrics -> (metric || '_high')))
	WHERE metrics ? metric
$$;
COMMENT ON FUNCTION federated.test_figure(jsonb, text) IS
	'Return a metric of the creator''s test with its interval; NULL if the test lacks it';

CREATE OR REPLACE FUNCTION federated.test_figures(metrics jsonb)
RETURNS TABLE (place integer, metric text, label text, figure jsonb)
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT m.*, federated.test_figure(metrics, m.metric) FROM (VALUES
		(1, 'auc', 'AUC'),
		(2, 'accuracy', 'accuracy'),
		(3, 'mae', 'mean absolute error'),
		-- Free text is seldom exactly right.
		(CASE WHEN metrics ? 'valid_json' THEN 4 ELSE 12 END, 'exact_match', 'exact match'),
		(5, 'valid_json', 'valid JSON'),
		(6, 'field_precision', 'field precision'),
		(7, 'field_recall', 'field recall'),
		(8, 'precision', 'precision'),
		(9, 'recall', 'recall'),
		(10, 'rouge_l', 'ROUGE-L'),
		(11, 'chrf', 'chrF')
	) m (place, metric, label) WHERE metrics ? m.metric AND metrics ? 'creator_test_rows'
		-- Generated labels also have the metrics of text, which would reward "not urgent" for "urgent".
		AND NOT (metrics ?& '{accuracy,majority_accuracy}' AND m.metric IN ('exact_match', 'rouge_l', 'chrf'))
$$;
COMMENT ON FUNCTION federated.test_figures(jsonb) IS 'List the figures of the creator''s test, ranked by importance';

CREATE OR REPLACE FUNCTION federated.test_change(metrics jsonb) RETURNS integer
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE f.metric WHEN 'mae' THEN -1 ELSE 1 END
		 * CASE WHEN difference -> 'low' > '0' THEN 1 WHEN difference -> 'high' < '0' THEN -1 ELSE 0 END
	FROM federated.test_figures(metrics) f, federated.test_figure(metrics, f.metric || '_difference') difference
	ORDER BY f.place LIMIT 1
$$;
COMMENT ON FUNCTION federated.test_change(jsonb) IS
	'Return 1 if the interval of a test''s main difference shows a gain, -1 if it shows a loss, and otherwise 0';

CREATE OR REPLACE FUNCTION federated.is_small_test(metrics jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (metrics -> 'creator_test_rows')::numeric < federated.fewest_examples();
END
$$;
COMMENT ON FUNCTION federated.is_small_test(jsonb) IS 'Return whether a test has too few examples for a verdict';

CREATE OR REPLACE FUNCTION federated.test_rival(metrics jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN coalesce('version ' || (metrics ->> 'compared_version'), 'the base model');
COMMENT ON FUNCTION federated.test_rival(jsonb) IS 'Name the model that a test has compared with';

CREATE OR REPLACE FUNCTION federated.unanswered_text(metrics jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'unanswered rows (' || federated.count_text(metrics -> 'unanswered_rows') || ') ' || CASE
		WHEN metrics ? 'mae' THEN 'are left out'
		WHEN metrics ? 'auc' THEN 'are left out of the AUC, and otherwise count as wrong'
		ELSE 'count as wrong' END
$$;
COMMENT ON FUNCTION federated.unanswered_text(jsonb) IS
	'Say how a test has scored the rows that got no answer; NULL if there are none';

CREATE OR REPLACE FUNCTION federated.creator_test(metrics jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	test CONSTANT text := format('the creator''s test of %s %s', federated.count_text(metrics -> 'creator_test_rows'),
								 CASE metrics -> 'creator_test_rows' WHEN '1' THEN 'example' ELSE 'examples' END);
	unanswered CONSTANT text := '; ' || federated.unanswered_text(metrics);
	main record;
	change text;
	baseline text;
BEGIN
	SELECT * INTO main FROM federated.test_figures(metrics) ORDER BY place LIMIT 1;
	IF NOT FOUND THEN
		RETURN NULL;
	END IF;
	change := ', a change of ' || federated.figure_text(federated.test_figure(metrics, main.metric || '_difference'))
		|| ' from ' || federated.test_rival(metrics);
	IF federated.is_small_test(metrics) THEN
		change := change || format('; a clear verdict needs at least %s examples', federated.fewest_examples());
	END IF;
	IF main.metric = 'accuracy' THEN
		baseline := federated.score_text(metrics -> 'majority_accuracy');
	END IF;
	RETURN main.figure || jsonb_build_object(
		'metric', main.metric, 'rows', metrics -> 'creator_test_rows',
		'short', format('%s %s%s (creator''s test%s)', main.label, federated.score_text(main.figure -> 'value'),
						', majority class ' || baseline,
						', ' || federated.count_text(metrics -> 'unanswered_rows') || ' unanswered'),
		'text', format('On %s, %s is %s%s%s%s', test, main.label, federated.figure_text(main.figure, '95% CI '), change,
					   '; always predicting the most common label has an accuracy of ' || baseline, unanswered),
		'summary', format('All figures of %s, with 95%% intervals: %s%s.', test, (
			SELECT string_agg(f.label || ' ' || federated.figure_text(f.figure), ', ' ORDER BY f.place)
			FROM federated.test_figures(metrics) f), unanswered));
END
$$;
COMMENT ON FUNCTION federated.creator_test(jsonb) IS
	'Return the main figure of the creator''s test in a version''s held-out metrics; NULL if they are no such test';

CREATE OR REPLACE FUNCTION federated.test_thresholds(metrics jsonb) RETURNS jsonb
LANGUAGE sql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object(
		'header', ARRAY['Probability at least', 'Answers', 'Share right (95% CI)'],
		'rows', jsonb_agg(ARRAY[
			round(percent / 100.0, 2)::text, federated.count_text(metrics -> (prefix || 'rows')),
			coalesce(federated.figure_text(federated.test_figure(metrics, prefix || 'right')), 'none')]
			ORDER BY percent),
		'note', 'These thresholds were measured on the creator''s test, and hold only for this version.')
	FROM unnest('{50,80,90,95,99}'::integer[]) percent, format('threshold_%s_', percent) prefix
	WHERE metrics ?& ARRAY['creator_test_rows', prefix || 'rows'] HAVING count(*) > 0
$$;
COMMENT ON FUNCTION federated.test_thresholds(jsonb) IS
	'Tabulate how many answers of a test reach each probability, and how many of those are right; NULL if unknown';
