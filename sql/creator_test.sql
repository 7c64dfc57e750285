-- The creator's test in the judgement and the model card.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
SELECT test.wake('ab');
SELECT test.workload('creator test', 0) AS workload \gset
SELECT test.accept(:workload, 'ab');
CREATE FUNCTION test.tested(version_id bigint, metrics jsonb) RETURNS text LANGUAGE sql AS $$
	SELECT federated.store_judgements('infinity'), federated_set_held_out($1, $2);
	SELECT concat_ws(E'\n', j ->> 'code', j ->> 'tone', j ->> 'headline', j #>> '{figure,text}',
					 j #>> '{creator_test,short}', j #>> '{details,-1}')
	FROM federated.read_judgement($1) j
$$;
SELECT test.start('unevaluated', :workload, 1, '{"make_current": "always"}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 10, '{1}'), test.submit('b', :'sid', 30, '{1}');
CALL test.drive(:'sid');
SELECT test.evaluate('a', :'sid', 10), test.evaluate('b', :'sid', 30);
CALL test.drive(:'sid');
SELECT federated_find_version(:workload, 1) AS first, federated_find_version(:workload, 2) AS result \gset
SELECT test.tested(:result, '{}');

-- Without other evidence, the test is the figure. Exact matches lead for JSON, and ROUGE-L for text.
SELECT test.tested(:result, '{"creator_test_rows": 1200, "valid_json": 1, "exact_match": 0.6, "exact_match_low": 0.5,
	"exact_match_high": 0.7, "exact_match_difference": 0.4, "exact_match_difference_low": 0.3,
	"exact_match_difference_high": 0.5}');
SELECT substring(federated_model_card(:result) FROM '## Evaluation[^#]*');
SELECT federated_model_card(:result) ~ '_low|not evaluated|not been evaluated';
SELECT test.tested(:first, '{"creator_test_rows": 1, "exact_match": 0, "rouge_l": 0.25}');

-- Generated labels lead with accuracy, beside that of the most common label. Their metrics of text are not shown.
SELECT test.tested(:result, '{"creator_test_rows": 200, "accuracy": 0.85, "accuracy_low": 0.79, "accuracy_high": 0.89,
	"accuracy_difference": 0.5, "majority_accuracy": 0.9, "exact_match": 0.85, "rouge_l": 0.95, "chrf": 0.97}');
SELECT federated.read_judgement(:result) #>> '{figure,short}';
SELECT substring(federated_model_card(:result) FROM '## Evaluation[^#]*');

-- A clearly larger error warns.
SELECT test.tested(:result, '{"creator_test_rows": 50, "mae": 3, "mae_difference": 1, "mae_difference_low": 0.5,
	"mae_difference_high": 1.5, "compared_version": 1}');

-- Unanswered rows are named wherever the figure is, and the card has a table of the thresholds.
SELECT test.tested(:result, '{"creator_test_rows": 1200, "accuracy": 0.7, "unanswered_rows": 3,
	"threshold_50_rows": 1100, "threshold_50_right": 0.75, "threshold_50_right_low": 0.7236,
	"threshold_50_right_high": 0.7747, "threshold_95_rows": 1, "threshold_95_right": 1, "threshold_99_rows": 0}');
SELECT substring(federated_model_card(:result) FROM '## Evaluation[^#]*');
SELECT federated_model_card(:result) ~ 'threshold.?_|unanswered.?_',
	   federated.test_thresholds('{"threshold_50_rows": 1}');
SELECT federated.creator_test(jsonb_build_object('creator_test_rows', 9, 'unanswered_rows', 1, metric, 0.5))
	- '{value,metric,rows,summary}'::text[] FROM unnest('{auc,mae}'::text[]) metric;

-- Other held-out metrics are no such test.
SELECT test.tested(:result, '{"accuracy": 0.9}');
SELECT test.tested(:first, '{"creator_test_rows": 5, "bleu": 0.9}') = '';

-- Without a comparison, the sites' evidence keeps the verdict.
SELECT test.start('evaluated', :workload, 1, '{}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.submit(x, :'sid', 50, '{1}', '{"evaluation": {"loss": 2}}') FROM unnest('{a,b}'::text[]) x;
CALL test.drive(:'sid');
SELECT test.evaluate(x, :'sid', 50, '{"evaluation": {"loss": 1}}') FROM unnest('{a,b}'::text[]) x;
CALL test.drive(:'sid');
SELECT test.tested(federated_find_version(:workload, 3), '{"creator_test_rows": 80, "accuracy": 0.9, "auc": 0.8}');
SELECT substring(federated_model_card(federated_find_version(:workload, 3)) FROM '(?n)^[*][*]Version.*');

-- The session's ending no longer asks for a test.
UPDATE federated.workloads SET training = '{"recipe": "chat"}' WHERE id = :workload;
SELECT federated_session(:'sid') #>> '{ending,next_steps,0,command}';

-- A clear test leads if it compares with the replaced version. The code stays that of the sites.
CREATE FUNCTION test.train(workload bigint, before numeric, after numeric, config jsonb = '{}', examples integer = 100)
RETURNS uuid LANGUAGE plpgsql AS $$
DECLARE
	session CONSTANT uuid := test.start('again', workload, 1, config || '{"best_metric": "accuracy"}');
	report CONSTANT text := '{"evaluation": {"accuracy": %s, "num_examples": %s}}';
BEGIN
	PERFORM test.until_null(session);
	PERFORM test.submit(x, session, 100, '{1}', format(report, before, examples)::jsonb) FROM unnest('{a,b}'::text[]) x;
	PERFORM test.until_null(session);
	PERFORM test.evaluate(x, session, 100, format(report, after, examples)::jsonb) FROM unnest('{a,b}'::text[]) x;
	PERFORM test.until_null(session);
	RETURN session;
END
$$;
CREATE FUNCTION test.compared(session uuid, change numeric, rival integer, examples integer = 200) RETURNS text
LANGUAGE sql AS $$
	SELECT federated_set_held_out(result_version_id, jsonb_strip_nulls(jsonb_build_object(
		'creator_test_rows', examples, 'valid_json', 1, 'exact_match', 0.4, 'compared_version', rival,
		'exact_match_difference', change, 'exact_match_difference_low', change - 0.07,
		'exact_match_difference_high', change + 0.07))) FROM federated.sessions WHERE id = session;
	SELECT concat_ws(' | ', j ->> 'code', j ->> 'test_verdict', j ->> 'tone', j ->> 'label', j ->> 'headline')
		|| E'\n    ' || jsonb_path_query_array(d, '$.ending.next_steps[*].command')::text
	FROM to_jsonb(federated_session(session)) d, jsonb_extract_path(d, 'outcome', 'judgement') j
$$;
UPDATE federated.workloads SET name = 'w' WHERE id = :workload;
SELECT test.train(:workload, 0.5, 0.9) AS gain \gset
SELECT test.compared(:'gain', 0.3, 3);
SELECT test.compared(:'gain', -0.3, 3);
SELECT substring(federated_model_card(federated_find_version(:workload)) FROM '(?n)^[*][*]Version.*');
-- A test's figures are public. Its verdict quotes the sites', which Islands and other creators must not read.
SELECT federated_set_held_out(v.id, v.held_out || '{"threshold_50_rows": 0}'), v.id AS tested
FROM federated.current_version(:workload) v \gset
SELECT role, s #>> '{judgement,test_verdict}', s ->> 'test_thresholds' IS NOT NULL, s::text ~ 'sites find'
FROM unnest('{creator,viewer,auditor,other,a}'::text[]) role,
	 CAST(test.run_as('regress_' || role, format('SELECT federated_statement(%s)', :tested)) AS jsonb) s;
SELECT test.compared(:'gain', 0.05, 3);

-- A comparison with the base or an older version stays a detail.
SELECT test.compared(:'gain', -0.3, rival) FROM unnest('{NULL,2}'::integer[]) rival;

-- Few rows cannot show a gain, but a loss still stops the export.
SELECT test.train(:workload, 0.5, 0.9, examples => 5) AS few \gset
SELECT test.compared(:'few', change, 4, examples) FROM (VALUES (0.3, 30), (-0.3, 29), (0.3, 29)) t (change, examples);
SELECT federated.read_judgement(federated_find_version(:workload)) #>> '{creator_test,text}';

-- The sites find a clear loss, although the result has become current.
SELECT test.train(:workload, 0.9, 0.5, '{"make_current": "always"}') AS loss \gset
SELECT federated_session(:'loss') #> '{ending,next_steps}';
SELECT test.compared(:'loss', change, 5) FROM unnest('{0.3,0,-0.3}'::numeric[]) change;

-- A refused result is put into use only if its test shows a gain.
SELECT test.train(:workload, 0.9, 0.89) AS refused \gset
SELECT test.compared(:'refused', change, 6) FROM unnest('{0.3,-0.3}'::numeric[]) change;

-- It keeps its rival after a rollback to it from a later result, and after early stopping has withdrawn another.
SELECT FROM test.train(:workload, 0.5, 0.9);
SELECT FROM federated_rollback(:workload, 7);
SELECT federated_stop_early(test.train(:workload, 0.5, 0.9), 7) ->> 'code';
SELECT test.compared(:'refused', -0.3, 6);

-- A first classifier must beat a constant, not only its random weights. A language model's base is a real rival.
SELECT federated.test_verdict(v, '{"against": "constant"}') FROM federated.model_versions stored,
	unnest(ARRAY['{"compared_version": 1}', '{}']::jsonb[]) rival,
	jsonb_populate_record(stored, jsonb_build_object('held_out', rival || '{"creator_test_rows": 99, "accuracy": 0.6,
		"accuracy_difference": 0.2, "accuracy_difference_low": 0.1}')) v
WHERE stored.id = :result;
