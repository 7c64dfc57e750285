-- The config key auto_settings chooses the training settings that nobody has given.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
CREATE FUNCTION test.sized(workload bigint, VARIADIC sizes bigint[]) RETURNS void LANGUAGE sql AS $$
	SELECT test.accept(workload, chr(96 + n::integer), size) FROM unnest(sizes) WITH ORDINALITY s (size, n)
$$;
CREATE FUNCTION test.auto(workload bigint, rounds integer, config jsonb DEFAULT '{}') RETURNS jsonb LANGUAGE sql
SET client_min_messages = error AS $$
	SELECT federated_plan_session(workload, rounds, config)::jsonb
$$;
CREATE FUNCTION test.choice(workload bigint, rounds integer, config jsonb DEFAULT '{}') RETURNS text LANGUAGE sql AS $$
	SELECT test.auto(workload, rounds, config) #>> '{settings_note,text}'
$$;
SELECT test.workload('auto-chat', 1, 2) AS chat, test.workload('auto-table', 1, 2) AS tab \gset
SELECT '{"recipe": "chat", "recipe_revision": 2, "base": {"name": "HuggingFaceTB/SmolLM2-135M-Instruct"},
		 "config": {"local_epochs": 1, "learning_rate": 0.0005, "batch_size": 4}}' AS training \gset
-- If there is nothing to choose, only a user who has set the key hears of it.
SELECT test.choice(:chat, 10, '{"auto_settings": true}'), test.auto(:chat, 10)::text ~ 'auto_settings';
SELECT federated_set_training(:chat, :'training'), federated_set_training(:tab,
	'{"recipe": "table", "recipe_revision": 3, "config": {"local_epochs": 5, "learning_rate": 0.002}}');
SELECT test.choice(:chat, 10) AS without_sites;

-- The sites' sizes, of which only a rounded value shows
SELECT sizes, test.sized(:chat, VARIADIC sizes::bigint[]), test.choice(:chat, 10)
FROM unnest(ARRAY['{12,15,20}', '{90,95,120}', '{100,900,5000}', '{900,900,NULL}', '{50000,60000,70000}',
				  '{710,1400,1400}', '{850,950,1000}']) sizes;
SELECT sizes, test.sized(:tab, VARIADIC sizes::bigint[]), test.choice(:tab, 10)
FROM unnest(ARRAY['{900,900,5000}', '{100,100,100}', '{60,70,80}']) sizes;
SELECT rounds, test.auto(:chat, rounds) #> '{settings_note,chosen}' FROM unnest('{0,1,3,1000}'::integer[]) rounds;

-- Given keys win, and other features change the choice.
SELECT config, test.choice(:chat, 10, config::jsonb) FROM unnest(ARRAY[
	'{"local_epochs": 1}', '{"learning_rate": 0.002}', '{"local_steps": 7, "learning_rate": 0.0005}',
	'{"batch_size": 20}',
	'{"learning_rate_schedule": "constant"}', '{"learning_rate_schedule": "cosine", "min_learning_rate": 0.003}',
	'{"local_steps": 7, "learning_rate": 0.1, "learning_rate_schedule": "cosine", "publish": "best"}',
	'{"algorithm": "fed_prox"}', '{"algorithm": "fed_prox", "proximal_mu": 0.1}',
	'{"algorithm": "fed_avgm"}', '{"intermittent": true}',
	'{"min_participants": 4}', '{"dp_sigma": 1, "dp_mode": "central"}', '{"dp_sigma": 1, "dp_mode": "record"}',
	'{"secure_aggregation": true, "secagg_weights": "hidden", "secagg_sample_cap": 5000}']) config;

-- The README's request says how to train, so it gets no schedule and keeps its best round.
SELECT test.auto(workload, 10, request) -> 'config'
	= (test.auto(workload, 10, request || '{"auto_settings": false}') -> 'config') - 'auto_settings'
FROM unnest(ARRAY[:chat, :tab]) workload, CAST('{"algorithm": "fed_avg", "local_epochs": 3, "learning_rate": 0.001,
												 "batch_size": 32, "min_participants": 3}' AS jsonb) request;

SELECT test.try('regress_creator', format('SELECT federated_plan_session(%s, 10, %L)', :tab, config))
FROM unnest(ARRAY['{"algorithm": "scaffold"}', '{"server_optimizer": "scaffold"}']) config;

-- A workload's own values count as given, and its recipe's defaults do not.
SELECT federated_set_training(:chat, jsonb_set(:'training', '{config,learning_rate}', '0.001')), test.choice(:chat, 10);
SELECT federated_set_training(:chat, :'training'::jsonb || '{"given_keys": ["local_epochs"]}'), test.choice(:chat, 10);
SELECT federated_set_training(:chat, jsonb_set(:'training', '{config,auto_settings}', 'false'));
SELECT config, federated_plan_session(:chat, config => config::jsonb) #> '{config,local_steps}'
FROM unnest(ARRAY['{}', '{"auto_settings": true}']) config;
SELECT federated_set_training(:chat, :'training');

-- The rate falls with the hidden size and the rank. An old site gets epochs.
BEGIN;
INSERT INTO federated.tensors VALUES (:chat, 'q_proj.lora_A.weight', 'F32', '{8,960}', 1, true);
SELECT test.auto(:chat, 10) #> '{config,learning_rate}';
SELECT test.auto(:chat, 10, '{"learning_rate_schedule": "constant"}') #> '{config,learning_rate}';
UPDATE federated.tensors SET shape = '{32,4096}' WHERE workload_id = :chat AND name LIKE 'q%';
SELECT test.auto(:chat, 10) #> '{config,learning_rate}';
ROLLBACK;

-- Any pair of features that is accepted without the key is accepted with it, within every site's default policy.
CREATE FUNCTION test.check_auto(workload bigint, max_epochs integer, given jsonb) RETURNS boolean LANGUAGE plpgsql AS $$
DECLARE
	rounds CONSTANT integer := ceil(40 ^ random());
	smallest CONSTANT bigint := ceil(5000 ^ random());
	chosen CONSTANT text[] :=
		'{auto_settings,local_epochs,local_steps,learning_rate,learning_rate_schedule,proximal_mu,publish}';
	plain jsonb;
	auto jsonb;
BEGIN
	PERFORM test.sized(workload, smallest, (smallest * 5 ^ random())::bigint, (smallest * 5 ^ random())::bigint);
	BEGIN
		plain := test.auto(workload, rounds, given || '{"auto_settings": false}') -> 'config';
	EXCEPTION WHEN invalid_parameter_value THEN
		RETURN NULL;
	END;
	auto := test.auto(workload, rounds, given) -> 'config';
	ASSERT auto - chosen = plain - chosen AND (auto @> given OR NOT plain @> given), given;
	ASSERT federated.round_epochs(auto, smallest) <= max_epochs, auto;
	IF given ?| '{dp_sigma,secagg_weights}' THEN
		PERFORM test.sized(workload, 30, 30, 30);
		ASSERT test.auto(workload, rounds, given) -> 'config' @> (SELECT jsonb_object_agg(key, value)
																  FROM jsonb_each(auto) WHERE key = ANY (chosen)), given;
	END IF;
	RETURN true;
END
$$;
BEGIN;
SELECT setseed(0.5);
WITH features (config) AS (
	SELECT jsonb_build_object('algorithm', name) FROM federated.algorithms
	UNION ALL SELECT unnest(ARRAY['{"server_optimizer": "fed_dyn"}', '{"batch_size": 64}', '{"warmup_rounds": 2}',
		'{"learning_rate": 0.3}', '{"local_epochs": 3}', '{"aggregation": "median"}', '{"intermittent": true}',
		'{"secure_aggregation": true}', '{"secure_aggregation": true, "secagg_weights": "hidden", "secagg_sample_cap": 5000}',
		'{"dp_sigma": 1, "dp_mode": "central"}', '{"dp_sigma": 1, "dp_mode": "record"}'])::jsonb)
SELECT count(test.check_auto(:chat, 5, pair)) > 100, count(test.check_auto(:tab, 10, pair)) > 100
FROM (SELECT DISTINCT a.config || b.config FROM features a, features b ORDER BY 1) pairs (pair);
ROLLBACK;

-- The session keeps its choice when the sizes change, and a validation repeats it.
SELECT test.start('automatic', :chat, 10) AS s \gset
SELECT test.sized(:chat, 90, 90, 90);
CALL test.drive(:'s');
SELECT federated_session(:'s') #> '{settings_note,chosen}', federated.round_config(s, 6) -> 'learning_rate',
	   federated.repeated_config(s)
FROM federated.sessions s WHERE s.id = :'s';
SELECT federated_cancel_session(:'s');

-- A session that was stored without the key is repeated with its own settings.
UPDATE federated.sessions SET config = config - '{auto_settings,local_steps}'::text[], auto_settings = NULL
WHERE id = :'s';
SELECT (federated.with_auto_settings(part, federated.get_workload(:chat), NULL)).config = s.config,
	   (federated.with_auto_settings(s, federated.get_workload(:chat), s)).config = s.config
FROM federated.sessions s, jsonb_populate_record(s, '{"kind": "fold"}') part WHERE s.id = :'s';
