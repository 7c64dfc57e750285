-- The creator's test: held-out metrics that "fed ask --record" has stored, which have the key creator_test_rows.
--
-- The coordinator cannot check such a test, so it states the figures and bases no verdict on them.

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

CREATE OR REPLACE FUNCTION federated.creator_test(metrics jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE STRICT
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	test CONSTANT text := format('the creator''s test of %s %s', federated.count_text(metrics -> 'creator_test_rows'),
								 CASE metrics -> 'creator_test_rows' WHEN '1' THEN 'example' ELSE 'examples' END);
	main record;
	difference jsonb;
	baseline text;
BEGIN
	SELECT * INTO main FROM federated.test_figures(metrics) ORDER BY place LIMIT 1;
	IF NOT FOUND THEN
		RETURN NULL;
	END IF;
	difference := federated.test_figure(metrics, main.metric || '_difference');
	IF main.metric = 'accuracy' THEN
		baseline := federated.score_text(metrics -> 'majority_accuracy');
	END IF;
	RETURN main.figure || jsonb_build_object(
		'metric', main.metric, 'rows', metrics -> 'creator_test_rows',
		'is_worse', CASE main.metric WHEN 'mae' THEN difference -> 'low' > '0' ELSE difference -> 'high' < '0' END,
		'short', format('%s %s%s (creator''s test)', main.label, federated.score_text(main.figure -> 'value'),
						', majority class ' || baseline),
		'text', format('On %s, %s is %s%s%s', test, main.label, federated.figure_text(main.figure, '95% CI '),
					   ', a change of ' || federated.figure_text(difference) || ' from '
					   || coalesce('version ' || (metrics ->> 'compared_version'), 'the base model'),
					   '; always predicting the most common label has an accuracy of ' || baseline),
		'summary', format('All figures of %s, with 95%% intervals: %s.', test, (
			SELECT string_agg(f.label || ' ' || federated.figure_text(f.figure), ', ' ORDER BY f.place)
			FROM federated.test_figures(metrics) f)));
END
$$;
COMMENT ON FUNCTION federated.creator_test(jsonb) IS
	'Return the main figure of the creator''s test in a version''s held-out metrics; NULL if they are no such test';

CREATE OR REPLACE FUNCTION federated.with_creator_test(judgement jsonb, version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	test CONSTANT jsonb := federated.creator_test(version.held_out);
	figure CONSTANT jsonb := test - '{summary,is_worse}'::text[];
BEGIN
	-- A caller who may not read the sites' evidence must not take the test for the best evidence.
	IF test IS NULL OR judgement IS NULL AND NOT federated.sees_reports(version.owner_role) THEN
		RETURN judgement;
	END IF;
	judgement := coalesce(judgement, '{"code": "not_compared", "tone": "plain", "details": []}');
	judgement := jsonb_set(judgement, '{details}', (judgement -> 'details') || (test -> 'summary'));
	IF judgement ? 'figure' OR judgement ->> 'code' <> 'not_compared' THEN
		RETURN judgement || jsonb_build_object('creator_test', figure);
	END IF;
	RETURN judgement || jsonb_build_object(
		'headline', format('Version %s was tested by its creator', version.version), 'label', 'Tested',
		'evidence', 'creator_test', 'figure', figure,
		'tone', CASE WHEN test @> '{"is_worse": true}' THEN 'warn' ELSE judgement ->> 'tone' END);
END
$$;
COMMENT ON FUNCTION federated.with_creator_test(jsonb, federated.model_versions) IS
	'Add the creator''s test to a judgement, as its figure if there is no other evidence';
