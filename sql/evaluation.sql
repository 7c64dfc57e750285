-- Evaluations: their weights, what they decide, and that published ones stay.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
SELECT test.workload('evaluated', 0) AS workload \gset
SELECT test.accept(:workload, 'abc');

-- Islands a, b and c answer the open round, with 100, 300 and 600 samples. A null declines.
CREATE FUNCTION test.answer(session uuid, VARIADIC evaluations jsonb[]) RETURNS void
LANGUAGE plpgsql
AS $$
DECLARE
	trains boolean;
BEGIN
	WHILE federated.advance(session) IS NOT NULL LOOP NULL; END LOOP;
	trains := (SELECT kind = 'train' FROM federated.rounds WHERE id = test.round(session));
	PERFORM CASE WHEN e = 'null' THEN test.run_as('regress_' || island, format('SELECT federated_decline_task(%s, ''no memory'')', test.round(session)))
				 WHEN trains THEN test.submit(island, session, samples, '{1}', jsonb_build_object('evaluation', e))
				 ELSE test.evaluate(island, session, samples, jsonb_build_object('evaluation', e)) END
	FROM unnest('{a,b,c}'::text[], '{100,300,600}'::bigint[], evaluations) i (island, samples, e) WHERE e IS NOT NULL;
	WHILE federated.advance(session) IS NOT NULL LOOP NULL; END LOOP;
END
$$;
-- All report the same loss, in one round after the other.
CREATE FUNCTION test.losses(session uuid, VARIADIC losses float8[]) RETURNS uuid
LANGUAGE sql
AS $$
	SELECT test.answer($1, e, e, e) FROM unnest($2) loss, jsonb_build_object('loss', loss) e;
	SELECT $1;
$$;
CREATE FUNCTION test.verdict(session uuid) RETURNS text
LANGUAGE sql
AS $$
	SELECT concat_ws(': ', s.status, CASE WHEN h.version_id = s.result_version_id THEN 'current' END,
					 regexp_replace((federated.full_session(s)).reason, '; federated_rollback.*', ''))
	FROM federated.sessions s JOIN federated.workload_heads h USING (workload_id) WHERE s.id = $1
$$;
CREATE VIEW test.evaluations AS SELECT session_id, round, kind, evaluation FROM federated_api.rounds WHERE state = 'closed' ORDER BY id;

-- Means are weighted by the evaluated examples, and by samples unless every report has a valid count
SELECT test.start('counts', :workload, 5, '{"min_participants": 3}') AS counts \gset
SELECT test.answer(:'counts', '{"accuracy": 0.5, "num_examples": 30}', '{"accuracy": 1, "num_examples": 10}', '{"accuracy": 0, "auc": 0.7, "num_examples": 10}');
SELECT test.answer(:'counts', '{"accuracy": 0.5, "num_examples": 30}', '{"accuracy": 1, "num_examples": 10}', '{"accuracy": 0}');
SELECT test.answer(:'counts', '{"accuracy": 0.5, "num_examples": 0}', '{"accuracy": 1, "num_examples": 2.5}', '{"accuracy": 0, "num_examples": 1e300}');
-- an Island that does not evaluate needs no count
SELECT test.answer(:'counts', '{"accuracy": 0.5, "num_examples": 30}', '{"accuracy": 1, "num_examples": 10}', '{}');
-- approved samples limit the count, too
SELECT test.run_as('regress_admin', 'SELECT federated_approve_samples(''island-c'', 60)');
SELECT test.answer(:'counts', '{"accuracy": 0.5, "num_examples": 30}', '{"accuracy": 1, "num_examples": 10}', '{"accuracy": 0, "num_examples": 1000000}');
SELECT test.run_as('regress_admin', 'SELECT federated_approve_samples(''island-c'', NULL)');
SELECT test.answer(:'counts', '{"accuracy": 0.9, "num_examples": 20}', '{"accuracy": 0.875, "num_examples": 16}', '{"accuracy": 0.5, "num_examples": 2}');
-- their rows have changed since the first round, so they evaluate the base again
SELECT test.answer(:'counts', VARIADIC array_agg(jsonb_build_object('accuracy', 0.5, 'num_examples', n)))
FROM unnest('{20,16,2}'::integer[]) n;
SELECT round, kind, evaluation FROM test.evaluations WHERE session_id = :'counts';
-- Islands see no sum over fewer than three
SELECT test.run_as('regress_a', format('SELECT evaluation FROM federated_api.rounds WHERE session_id = %L AND round = 4', :'counts'));
-- Events say which round's model was evaluated
SELECT detail -> 'round' AS round, detail -> 'evaluated_round' AS evaluated_round, detail -> 'evaluation' -> 'accuracy' AS accuracy
FROM federated.events WHERE session_id = :'counts' AND kind = 'round_closed' ORDER BY id LIMIT 2;

-- Wilson intervals
SELECT m AS metrics, federated.accuracy_interval(m), federated.evaluation_text(m)
FROM unnest(ARRAY['{"accuracy": 0.5, "num_examples": 100}', '{"accuracy": 1, "num_examples": 10}', '{"accuracy": 0, "num_examples": 1}',
				  '{"accuracy": 86.5, "num_examples": 38}', '{"accuracy": 0.5}', '{"loss": 0.000012345678, "mae": 123456.7, "num_examples": 7}']::jsonb[]) m;
-- Documents and views have the interval beside each evaluation, because clients only print it
SELECT jsonb_path_query_array(d, '$.rounds[*].accuracy_interval') AS rounds,
	   jsonb_path_query_array(d, '$.participants[*].accuracy_interval') AS participants,
	   jsonb_path_query_array(d, '$.participants[*].result_accuracy_interval') AS of_result
FROM (SELECT federated_session(:'counts')::jsonb) document (d);
SELECT view, test.run_as('regress_viewer', format(
	'SELECT json_agg(accuracy_interval) FROM federated_api.%I WHERE %I = %L AND accuracy_interval IS NOT NULL', view, key, :'counts'))
FROM (VALUES ('sessions', 'id'), ('versions', 'session_id'), ('events', 'session_id')) views (view, key);

-- A later session does not change what was published
SELECT result_version_id AS published FROM federated.sessions WHERE id = :'counts' \gset
SELECT test.start('one site', :workload, 1, '{"min_participants": 1, "islands": ["island-b"]}') AS later \gset
SELECT test.answer(:'later', NULL, '{"accuracy": 0.25, "num_examples": 4}'), test.answer(:'later', NULL, '{"accuracy": 0, "num_examples": 4}');
SELECT metrics FROM federated.versions WHERE version_id = :published;
SELECT regexp_replace(substring(federated_model_card(:published) FROM '### Rounds.*(?=## Privacy)'), '[0-9-]{10} [0-9:]{5} UTC', 'DATE') AS card;
-- Others see the evaluations of the sessions that they may see; Islands without names
SELECT role, (SELECT jsonb_agg(e - '{session_id,at,accuracy_interval,owner}'::text[]) FROM jsonb_array_elements(s -> 'evaluations') e) AS evaluations
FROM unnest('{regress_viewer,regress_other,regress_a}'::name[]) role,
	 LATERAL (SELECT test.run_as(role, format('SELECT federated_statement(%s)', :published))::jsonb) statement (s);

-- unless_worse fails closed
SELECT test.workload('guarded', 0) AS workload \gset
SELECT test.accept(:workload, 'abc');
SELECT test.verdict(test.losses(test.start('first', :workload, 1), 2, 1));
-- the Islands decline the last evaluation, miss it, or report no loss, as when it is NaN
SELECT test.losses(test.start('declined', :workload, 1), 1) AS sid \gset
SELECT test.answer(:'sid', 'null', 'null', 'null'), test.verdict(:'sid');
SELECT test.losses(test.start('late', :workload, 1), 1) AS sid \gset
SELECT test.pass_deadline(:'sid'), test.answer(:'sid', NULL), test.verdict(:'sid');
SELECT test.losses(test.start('diverged', :workload, 1), 1) AS sid \gset
SELECT test.answer(:'sid', '{"auc": 0.5}', '{}', '{}'), test.verdict(:'sid');
-- only the Island with the lowest loss evaluates the result
SELECT test.start('easy site', :workload, 1) AS sid \gset
SELECT test.answer(:'sid', '{"loss": 0.1}', '{"loss": 1}', '{"loss": 1}'), test.answer(:'sid', '{"loss": 0.5}', 'null', 'null'), test.verdict(:'sid');
-- they decline the comparison with the current version, or miss it
SELECT test.losses(test.start('not compared', :workload, 1, '{"base_version": "1"}'), 2, 1.5) AS sid \gset
SELECT test.answer(:'sid', 'null', 'null', 'null'), test.verdict(:'sid');
SELECT test.losses(test.start('not compared', :workload, 1, '{"base_version": "1"}'), 2, 1.5) AS sid \gset
SELECT test.pass_deadline(:'sid'), test.answer(:'sid', NULL), test.verdict(:'sid');
-- the current version changes during two comparisons: both sessions compare again
SELECT test.losses(test.start('worse', :workload, 1, '{"base_version": "1"}'), 2, 0.9) AS worse,
	   test.losses(test.start('best', :workload, 1, '{"base_version": "1"}'), 2, 0.1) AS best \gset
SELECT test.verdict(test.losses(test.start('meanwhile', :workload, 1), 1, 0.5));
SELECT test.verdict(test.losses(:'worse', 1)), test.verdict(test.losses(:'best', 1));
SELECT test.verdict(test.losses(:'worse', 0.5));
SELECT test.verdict(test.losses(:'best', 0.5));
SELECT federated_session(:'best') -> 'participants' -> 0 ->> 'metrics' AS of_the_result;
-- but at most five times
SELECT test.losses(test.start('chases', :workload, 1, '{"base_version": "1"}'), 2, 0.01) AS sid \gset
SELECT n, test.verdict(test.losses(test.start('meanwhile', :workload, 1), 1, 0.5)) AS other, test.verdict(test.losses(:'sid', 0.5)) FROM generate_series(1, 5) n;
-- make_current always needs no comparison
SELECT test.losses(test.start('always', :workload, 1, '{"make_current": "always"}'), 1) AS sid \gset
SELECT test.answer(:'sid', 'null', 'null', 'null'), test.verdict(:'sid');
-- A session that never evaluates its base has nothing to compare with, and its verdict says so
SELECT test.start('no baseline', :workload, 1) AS sid \gset
SELECT test.answer(:'sid', '{}', '{}', '{}'), test.verdict(test.losses(:'sid', 9));
SELECT federated_session(:'sid') #>> '{outcome,judgement,code}' AS judgement;

-- Recipes publish the version with the lowest loss. This training is as version 0.3.0 stored it
SELECT test.workload('recipe', 0) AS workload \gset
SELECT test.accept(:workload, 'abc');
SELECT test.run_as('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, '{"recipe": "table", "recipe_revision": 3, "config": {"local_epochs": 5}}'));
SELECT test.start('overfits', :workload, 2) AS sid \gset
SELECT test.answer(:'sid', e, e, e) FROM unnest(ARRAY['{"loss": 0.7, "accuracy": 0.9}', '{"loss": 0.3, "accuracy": 0.8}', '{"loss": 0.5, "accuracy": 0.95}']::jsonb[]) e;
SELECT test.verdict(:'sid'), v.round, v.metrics, s.evaluation FROM federated.versions v, federated_api.sessions s
WHERE v.workload_id = :workload AND v.current AND s.id = :'sid';
-- A result without metrics, as with noise and masks, does not replace that version
SELECT test.start('unmeasured', :workload, 1) AS blind \gset
SELECT test.answer(:'blind', '{}', '{}', '{}'), test.answer(:'blind', '{}', '{}', '{}'), test.verdict(:'blind');

-- A version keeps the definition that it was trained with. A new config is no new definition, and nor is one that trained nothing
SELECT count(federated_set_training(:workload, t::jsonb))
FROM unnest(ARRAY['{"recipe": "table", "recipe_revision": 3}', '{"recipe": "table", "recipe_revision": 3, "options": {"hidden": 0}}', '{"recipe": "text", "recipe_revision": 3}']) t;
SELECT e -> 'training' AS earlier, (e -> 'last_version')::integer = (SELECT max(version) FROM federated.model_versions WHERE workload_id = w.id) AS of_all,
	   federated.training_of(w, 2) AS of_version_2, federated.training_of(w, 99) AS of_later_ones
FROM federated.workloads w, jsonb_array_elements(w.earlier_trainings) e WHERE w.id = :workload;

-- Their defaults yield to the session
CREATE FUNCTION test.planned(training jsonb, config jsonb) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	workload CONSTANT bigint := (SELECT id FROM federated.workloads WHERE name = 'recipe');
	plan text := test.try('regress_creator', format('SELECT federated_set_training(%s, %L)', workload, training));
BEGIN
	IF plan = '' THEN
		plan := test.try('regress_creator', format('SELECT federated_plan_session(%s, 3, %L) -> ''config''', workload, config));
	END IF;
	RETURN CASE WHEN plan NOT LIKE '{%' THEN plan ELSE (
		SELECT jsonb_object_agg(key, value)::text FROM jsonb_each(plan::jsonb)
		WHERE key IN ('best_metric', 'publish', 'patience', 'evaluate_every', 'secagg_metric_bounds')) END;
END
$$;
SET client_min_messages = error;
SELECT config, test.planned('{"recipe": "text", "recipe_revision": 3, "config": {"patience": 3, "evaluate_every": 2}}', config)
FROM unnest(ARRAY['{}', '{"dp_sigma": 1}', '{"secure_aggregation": true}',
				  '{"secure_aggregation": true, "dp_sigma": 1, "make_current": "never"}',
				  '{"secure_aggregation": true, "secagg_metrics": "none"}', '{"secure_aggregation": true, "secagg_metrics": "visible"}',
				  '{"secure_aggregation": true, "secagg_metric_bounds": {"evaluation": {"auc": 1}}}', '{"keep_versions": "last"}', '{"publish": "last"}',
				  '{"target": {"metric": "auc", "value": 0.9}}', '{"dp_sigma": 1, "publish": "best"}']::jsonb[]) config;
-- a recipe's own bounds; a workload's noise and aggregation never yield
SELECT test.planned(training::jsonb, config::jsonb) FROM (VALUES
	('{"recipe": "ward:Notes", "metric_bounds": {"loss": 900, "mae": 30}}', '{"secure_aggregation": true}'),
	('{"recipe": "ward:Notes", "metric_bounds": {"mae": 0}}', '{}'), ('{"recipe": "ward:Notes", "metric_bounds": [1]}', '{}'),
	('{"recipe": "text", "recipe_revision": 3, "config": {"dp_sigma": 1}}', '{"patience": 2}'), ('{"recipe": "text", "recipe_revision": 3, "config": {"dp_sigma": 1}}', '{}'),
	('{"recipe": "text", "recipe_revision": 3, "config": {"aggregation": "median"}}', '{"secure_aggregation": true}')) c (training, config);

-- A masked loss at its bound cannot be compared
SELECT bound, federated.base_obstacle(jsonb_populate_record(s, jsonb_build_object('config', s.config
	|| jsonb_build_object('secagg_metrics', 'masked', 'secagg_metric_bounds', jsonb_build_object('evaluation', jsonb_build_object('loss', bound))))))
FROM federated.sessions s, unnest('{0.3,0.7}'::float8[]) bound WHERE s.id = :'sid';
