-- An Island states its conditions and its rows when it accepts a workload, and the coordinator holds both to account.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
CREATE FUNCTION test.states(workload bigint, island text, conditions jsonb, unit text = NULL) RETURNS text
LANGUAGE sql AS $$
	SELECT nullif(test.try('regress_' || island,
		format('SELECT federated_accept_workload(%s, 100, %L, %L)', workload, unit, conditions)), '')
$$;
CREATE FUNCTION test.verdict(workload bigint, conditions jsonb, config jsonb, rounds integer = 2) RETURNS text
LANGUAGE sql SET client_min_messages = error AS $$
	SELECT test.states(workload, 'c', conditions, 'row');
	SELECT coalesce(plan #>> '{not_agreed,island-c}', 'accepts') || ' | ' || json_array_length(plan -> 'ready')
	FROM federated_plan_session(workload, rounds, config) plan;
$$;
SELECT test.workload('conditions', 0) AS w \gset
SELECT test.states(:w, island, NULL, 'row') FROM unnest('{a,b}'::text[]) island;
SELECT test.states(:w, 'c', bad::jsonb) FROM unnest(ARRAY['[]', '{"min_cohort": "3"}', '{"of a later fed": 1}']) bad;

-- Each rule, on both sides of its limit
SELECT c.conditions, config, test.verdict(:w, c.conditions::jsonb, config::jsonb)
FROM (VALUES
	('{"max_local_epochs": 2}', ARRAY['{"local_epochs": 2}', '{"local_epochs": 3}',
		'{"local_steps": 20, "batch_size": 10}', '{"local_steps": 21, "batch_size": 10}', '{"local_steps": 21}']),
	('{"max_local_epochs": 1}', ARRAY['{"dp_sigma": 9, "dp_mode": "record"}']),
	('{"require": ["secure_aggregation"]}', ARRAY['{}', '{"secure_aggregation": true}',
		'{"secure_aggregation": true, "secagg_metrics": "visible"}']),
	('{"secagg_mode": "active"}', ARRAY['{}', '{"secure_aggregation": true, "secagg_mode": "semi_honest"}']),
	('{"secagg_weights": "hidden"}', ARRAY['{}', '{"secure_aggregation": true}',
		'{"secure_aggregation": true, "secagg_weights": "hidden", "secagg_sample_cap": 100}']),
	('{"secagg_metrics": "masked"}', ARRAY['{}', '{"secure_aggregation": true, "secagg_metrics": "none"}',
		'{"secure_aggregation": true, "secagg_metrics": "visible"}']),
	('{"require": ["differential_privacy"]}', ARRAY['{}', '{"dp_sigma": 1}', '{"dp_sigma": 9, "dp_mode": "record"}']),
	('{"require": ["local_differential_privacy"], "record_epsilon": 3}', ARRAY['{"dp_sigma": 1}',
		'{"dp_sigma": 1, "dp_mode": "local"}', '{"dp_sigma": 9, "dp_mode": "record"}']),
	('{"record_noise": true}', ARRAY['{"dp_sigma": 1}', '{"dp_sigma": 9, "dp_mode": "record"}']),
	('{"min_noise_multiplier": 2}', ARRAY['{}', '{"dp_sigma": 1.9}', '{"dp_sigma": 2}']),
	('{"lifetime_epsilon": 8}', ARRAY['{}', '{"dp_sigma": 1}']),
	('{"max_clip_norm": 0.5}', ARRAY['{"dp_sigma": 1}', '{"dp_sigma": 1, "dp_mode": "local"}',
		'{"dp_sigma": 1, "dp_mode": "local", "dp_clip_norm": 0.5}']),
	('{"min_cohort": 3}', ARRAY['{}', '{"max_participants": 2}', '{"participation_fraction": 0.5}',
		'{"intermittent": true}', '{"intermittent": true, "min_updates": 3}']),
	('{"min_cohort": 4}', ARRAY['{}']),
	('{"constant_rate": true}', ARRAY['{}', '{"learning_rate_schedule": "linear"}'])
) c (conditions, configs), unnest(c.configs) config;
-- An evaluation spends no epsilon.
SELECT test.verdict(:w, '{"lifetime_epsilon": 8, "min_noise_multiplier": 2}', '{}', 0);

-- A refusing Island does not count towards min_participants, and is invited once it has changed its conditions.
SELECT test.states(:w, 'c', '{"require": ["secure_aggregation"]}');
SELECT test.start('three', :w, 1, '{"min_participants": 3}') AS s \gset
SELECT test.until_null(:'s'), test.status(:'s'), test.participants(:'s');
SELECT federated_session(:'s') -> 'notices', federated_session(:'s') #> '{recruiting,ready}', m
FROM json_array_elements(federated_session(:'s') #> '{recruiting,missing}') m WHERE m ->> 'host_id' = 'island-c';
-- The same holds for one that was invited before it changed them, and for one that needs a larger cohort.
SELECT test.states(:w, 'b', '{"max_local_epochs": 0.5}'), test.states(:w, 'c', NULL);
SELECT test.until_null(:'s'), test.status(:'s'), test.participants(:'s');
SELECT test.states(:w, 'b', '{"min_cohort": 4}');
SELECT test.until_null(:'s'), test.status(:'s'), federated_session(:'s') -> 'notices';
SELECT test.states(:w, 'b', '{"min_cohort": 3}');
SELECT test.until_null(:'s'), test.status(:'s'), federated_session(:'s') -> 'notices';

-- Up to ten times the declared rows count as reported. An Island that has declared none is not limited.
SELECT test.accept(:w, 'c', NULL);
SELECT test.submit('a', :'s', 1001, '{1}');
SELECT test.submit('a', :'s', 1000, '{1}'), test.submit('c', :'s', 3000, '{5}'), test.submit('b', :'s', 4001, '{1}');
SELECT test.accept(:w, 'b', 4000), test.submit('b', :'s', 4000, '{1}');
SELECT test.until_null(:'s'), test.weights(:'s');
SELECT left(test.evaluate('a', :'s', 1001), 60), test.evaluate('a', :'s', 100);
SELECT federated_cancel_session(:'s');

-- auto_settings stays within what the sites have stated.
SELECT federated_set_training(:w, '{"recipe": "table", "recipe_revision": 3}');
SELECT test.accept(:w, 'abc');
CREATE FUNCTION test.chosen_for(workload bigint, conditions jsonb, rounds integer) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	verdict CONSTANT text := test.verdict(workload, conditions, '{}', rounds);
BEGIN
	RETURN verdict || ' | ' || (federated_plan_session(workload, rounds) #>> '{settings_note,text}');
END
$$;
SELECT conditions, test.chosen_for(:w, conditions, 2)
FROM jsonb_array_elements('[{}, {"max_local_epochs": 3}, {"constant_rate": true}]') conditions;
SELECT federated_set_training(:w, '{"recipe": "chat", "recipe_revision": 2, "config": {"batch_size": 4}}');
SELECT test.accept(:w, 'abc');
SELECT conditions, test.chosen_for(:w, conditions, 10)
FROM jsonb_array_elements('[{"max_local_epochs": 5}, {"max_local_epochs": 1}]') conditions;
SELECT test.verdict(:w, '{"max_local_epochs": 5}', '{"local_steps": 126}');

-- Sites that redact offer no record-level privacy. A start that only they prevent is refused.
BEGIN;
SELECT test.states(:w, 'c', NULL, 'row');
UPDATE federated.islands SET capabilities = '{"data": {"conditions": {}}}' WHERE host_id IN ('island-a', 'island-b');
SELECT needed, regexp_replace(test.try('regress_creator', format('SELECT federated_start_session(''noisy'', %s, 2, %L)',
	:w, jsonb_build_object('dp_mode', 'record', 'epsilon_budget', 3, 'min_participants', needed))),
	'^[-0-9a-f]{36}$', 'started')
FROM unnest('{1,3,4}'::integer[]) needed;
ROLLBACK;
