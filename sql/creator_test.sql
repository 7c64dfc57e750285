-- The creator's test in the judgement and the model card.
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

-- Other held-out metrics are no such test.
SELECT test.tested(:result, '{"accuracy": 0.9}');
SELECT test.tested(:first, '{"creator_test_rows": 5, "bleu": 0.9}') = '';

-- The sites' evidence keeps the verdict and the figure.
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
