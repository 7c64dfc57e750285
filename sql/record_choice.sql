-- Record-level differential privacy as a session's choice: the plan, eligibility, the default, and the guarantee.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
SELECT test.workload('chosen', 0, 0, 0, 0) AS workload \gset
CREATE FUNCTION test.choice(config jsonb, path text, workload text DEFAULT 'chosen') RETURNS text
LANGUAGE sql
AS $$
	SELECT test.try('regress_creator', format(
		'SELECT federated_plan_session(id, 10, %L) #>> %L FROM federated.workloads WHERE name = %L', $1, $2, $3))
$$;
CREATE FUNCTION test.declares(island text, unit text, client text DEFAULT 'fed/0.11.0') RETURNS text
LANGUAGE sql
AS $$
	UPDATE federated.heartbeats h SET last_seen = now() - interval '2 seconds'
	FROM federated.islands i WHERE i.id = h.island_id AND i.host_id = 'island-' || island;
	SELECT set_config('application_name', client, true), test.wake(island);
	SELECT test.outcome('regress_' || island, format(
		'SELECT federated_accept_workload(id, 100, %L) FROM federated.workloads WHERE name = ''chosen''', unit));
$$;

-- dp_sigma decides epsilon, epsilon_budget the noise, and both together the rounds
SELECT c, test.choice(c::jsonb || '{"dp_mode": "record"}', '{config,dp_record}') AS plan
FROM unnest(ARRAY['{"dp_sigma": 3.2}', '{"epsilon_budget": 3}', '{"dp_sigma": 3.2, "epsilon_budget": 2}',
	'{"dp_sigma": 0.001}', '{}', '{"dp_sigma": 0.0001}', '{"epsilon_budget": 0.01}',
	'{"dp_sigma": 1, "epsilon_budget": 1}', '{"dp_sigma": 1, "dp_clip_norm": 2}', '{"dp_sigma": 1, "patience": 2}']) c;

-- Only an Island that declares the unit, and whose fed is new enough, is eligible
SELECT test.declares('a', 'row'), test.declares('b', 'person'), test.declares('c', 'row', 'fed/0.10.0');
\set noisy '{"dp_mode": "record", "dp_sigma": 3.2}'
SELECT test.choice(:'noisy', '{ready}') AS ready, test.choice('{}', '{ready}') AS without_noise;
SELECT n ->> 'code' AS code, n -> 'subjects' AS subjects, n ->> 'text' AS text
FROM jsonb_array_elements(test.choice(:'noisy'::jsonb || '{"learning_rate": 0.1}', '{notice_details}')::jsonb) n;
SELECT test.start('first', :workload, 2, :'noisy') AS first \gset
SELECT test.until_null(:'first'), test.status(:'first');
SELECT m ->> 'host_id' AS island, m ->> 'code' AS code
FROM json_array_elements(federated_session(:'first') #> '{recruiting,missing}') m WHERE m ->> 'code' <> 'not_accepted';
SELECT test.declares('b', 'row'), test.declares('c', NULL);
BEGIN;
UPDATE federated.islands SET capabilities = jsonb_build_object('data', jsonb_build_object('chosen',
	jsonb_build_object('terms', jsonb_build_object('epsilon_left', CASE host_id WHEN 'island-a' THEN 3.1 ELSE 3 END))));
SELECT test.choice(:'noisy', '{ready}') AS ready, test.choice(:'noisy', '{not_agreed,island-b}') AS reason;
ROLLBACK;

-- A version states the total over its lineage. The document and the card agree.
CREATE FUNCTION test.guarantee(session uuid, OUT epsilon numeric, OUT lineage_epsilon numeric, OUT agree boolean)
LANGUAGE sql
AS $$
	SELECT round((stated ->> 'epsilon')::numeric, 3), round((stated ->> 'lineage_epsilon')::numeric, 3),
		   (federated_session(s.id) -> 'privacy')::jsonb @> (stated - 'calibration')
	FROM federated.sessions s, LATERAL (SELECT federated_statement(s.result_version_id) -> 'privacy') v (stated)
	WHERE s.id = session
$$;
CREATE FUNCTION test.card_privacy(session uuid) RETURNS SETOF text
LANGUAGE sql
AS $$
	SELECT regexp_replace(line, ' Outside the guarantee.*\(7\)', ' ... (7)')
	FROM federated.sessions s, string_to_table(federated_model_card(s.result_version_id), E'\n') line
	WHERE s.id = session AND line ~ 'Outside the guarantee'
$$;
CALL test.drive(:'first');
CALL test.finish(:'first', '{1,1,1,1}');
SELECT test.status(:'first'), test.participants(:'first'), * FROM test.guarantee(:'first');
SELECT federated_session(:'first') #> '{participants,0,total_samples}' AS declared_samples;
SELECT test.start('second', :workload, 1, :'noisy'::jsonb || '{"make_current": "always"}') AS second \gset
SELECT federated_session(:'second') #>> '{notices,0}' AS notice;
CALL test.drive(:'second');
CALL test.finish(:'second', '{1,1,1,1}');
SELECT federated_delete_session(:'first') ->> 'name' AS deleted;
SELECT *, round(federated_epsilon(3.2, 0.2, 30, 1e-5)::numeric, 3) AS of_30_steps FROM test.guarantee(:'second');
SELECT test.card_privacy(:'second');

-- After a session without record-level noise, no descendant has an epsilon. A version on another branch names it.
SELECT test.outcome('regress_c', format('SELECT federated_refuse_workload(%s)', :workload));
SELECT test.start('plain', :workload, 1, '{"make_current": "always"}') AS plain \gset
CALL test.drive(:'plain');
CALL test.finish(:'plain', '{1,1,1,1}');
SELECT federated_statement(result_version_id) #>> '{privacy,outside_epsilon,-1}' AS outside
FROM federated.sessions WHERE id = :'second';
BEGIN;
SELECT federated_delete_session(:'plain') ->> 'name' AS deleted;
SELECT federated_session(:'second')::jsonb #>> '{privacy,outside_epsilon,-1}' AS outside;
ROLLBACK;
-- That session's evaluation of its base has no noise
SELECT result_version_id AS base FROM federated.sessions WHERE id = :'second' \gset
BEGIN;
UPDATE federated.rounds SET evaluation = '{"accuracy": 0.5, "num_examples": 100}' WHERE base_version_id = :base;
UPDATE federated.round_details d SET evaluation = '{"accuracy": 0.5, "num_examples": 100}'
FROM federated.rounds r WHERE r.id = d.round_id AND r.base_version_id = :base;
SELECT e ->> 'session' AS session, e -> 'noisy' AS noisy, e -> 'accuracy_interval' AS accuracy_interval
FROM jsonb_array_elements(federated_statement(:base) -> 'evaluations') e;
SELECT card ~ '[|] plain [|].*95% CI' AS has_interval, card ~ '"learning_rate"' AS shows_unused_key
FROM federated_model_card(:base) card;
ROLLBACK;
\set noisy_trial '{"dp_mode": "record", "dp_sigma": 3.2, "make_current": "never"}'
SELECT jsonb_path_query_array(test.choice(:'noisy_trial', '{notice_details}')::jsonb, '$[*].code') AS notices;
SELECT test.start('third', :workload, 1, :'noisy'::jsonb || '{"make_current": "always"}') AS third \gset
CALL test.drive(:'third');
CALL test.finish(:'third', '{1,1,1,1}');
SELECT * FROM test.guarantee(:'third');
SELECT test.card_privacy(:'third');
SELECT base, jsonb_path_exists(test.choice(:'noisy_trial'::jsonb || base, '{notice_details}')::jsonb,
							   '$[*] ? (@.code == "unprotected_base")') AS has_no_epsilon
FROM unnest(ARRAY['{}', '{"base_version": "1"}']::jsonb[]) base;

-- There is no budget in which a cancelled round could stay reserved
SELECT test.start('cancelled', :workload, 1, :'noisy_trial') AS cancelled \gset
CALL test.drive(:'cancelled');
SELECT test.run_as('regress_a', 'SELECT federated_next_task()') IS NOT NULL AS has_task;
SELECT federated_cancel_session(:'cancelled');
SELECT federated.reserved_rounds(c) AS begun,
	   federated_session(c.session_id)::jsonb @? '$.notice_details[*] ? (@.code == "epsilon_reserved")' AS is_reserved
FROM federated.record_charges c WHERE c.session_id = :'cancelled';

-- Epsilons of different units are never added
SELECT test.start('central', :workload, 1, '{"dp_sigma": 5, "base_version": "1"}') AS central \gset
CALL test.drive(:'central');
CALL test.finish(:'central', '{1,1,1,1}');
SELECT host_id, unit, rounds, round(epsilon::numeric, 3) AS epsilon
FROM federated.workload_privacy WHERE workload_id = :workload AND host_id = 'island-a' ORDER BY unit;
-- They outlive the sessions. A session that must stay is named before anybody deletes others for the workload's sake
BEGIN;
SELECT test.try('regress_creator', format('SELECT federated_delete_workload(%s, true)', :workload)) AS refusal;
SELECT count(federated_delete_session(id)) AS deleted FROM federated.sessions WHERE config ? 'dp_record';
SELECT r AS role, test.run_as('regress_' || r, $$SELECT string_agg(concat_ws(' ', host_id, rounds,
	round(epsilon::numeric, 3)), ', ' ORDER BY host_id) FROM federated.workload_privacy WHERE unit = 'row'$$) AS spent
FROM unnest('{admin,a}'::text[]) r;
ROLLBACK;

-- A default applies only to sessions that ask for noise, and that name no other mode
CREATE FUNCTION test.modes(workload text) RETURNS text
LANGUAGE sql
AS $$
	SELECT string_agg(split_part(test.choice(c::jsonb, '{config,dp_mode}', workload), ':', 1), ', ')
	FROM unnest(ARRAY['{}', '{"dp_sigma": 9}', '{"epsilon_budget": 3}', '{"dp_sigma": 9, "dp_mode": "central"}',
					  '{"dp_sigma": 9, "secure_aggregation": true}']) c
$$;
SET client_min_messages = error;
SELECT FROM federated_rollback(:workload, 1); -- a first model needs no make_current
SELECT test.modes('chosen');
SELECT role, mode, test.outcome(role, format('SELECT federated_set_dp_mode(%s, %L)', :workload, mode))
FROM (VALUES ('regress_other'::name, 'record'), ('regress_creator', 'local'), ('regress_creator', 'record')) v (role, mode);
SELECT test.modes('chosen'), dp_mode FROM federated_api.workloads WHERE id = :workload;

-- SCAFFOLD would scale its control variates by a learning rate that no Island uses
SELECT algorithm, test.choice(jsonb_build_object('dp_sigma', 9, 'algorithm', algorithm), '{config,dp_mode}')
FROM unnest('{scaffold,fed_prox}'::text[]) algorithm;

-- A workload's price per sample yields, and a session's own is refused
SELECT federated_set_price(:workload, '{"per_round": 1, "per_thousand_samples": 2, "max_samples": 500}');
SELECT test.choice('{"dp_sigma": 9, "max_participants": 2}', '{config,price}') AS price,
	   jsonb_path_query_first(test.choice('{"dp_sigma": 9, "max_participants": 2}', '{notice_details}')::jsonb,
							  '$[*] ? (@.code == "idle_key").subjects') AS notice;
SELECT test.choice(jsonb_build_object('dp_sigma', 9, 'max_participants', 2, 'price', price), '{config,price}')
FROM federated.workloads WHERE id = :workload;

-- A recipe's defaults about evaluation and steps yield, and its group column makes the unit a person
SELECT test.workload('recipe', 0, 0, 0, 0) AS workload \gset
SELECT federated_set_training(:workload, '{"recipe": "table", "recipe_revision": 3, "options": {"group": "patient"},
	"config": {"dp_mode": "record", "local_steps": 5, "evaluate_every": 2, "patience": 3, "best_metric": "auc"}}');
SELECT test.choice('{}', '{config,patience}', 'recipe') AS patience,
	   test.choice('{"epsilon_budget": 3}', '{config,dp_record,unit}', 'recipe') AS unit;
SELECT test.try('regress_creator', format('SELECT federated_plan_session(%s, 0, ''{"epsilon_budget": 3}'')', :workload));
SELECT federated_set_dp_mode(:workload, NULL);
SELECT dp_mode FROM federated_api.workloads WHERE id = :workload;
SELECT federated_set_training(:workload, '{"recipe": "regression", "config": {"dp_mode": "record"}}');
SELECT test.modes('recipe'), test.choice(:'noisy', '{config}', 'recipe');

-- A chat workload has no classes
SELECT federated_set_training(:workload, '{"recipe": "chat"}');
SELECT n ->> 'text' AS text
FROM jsonb_array_elements(test.choice(:'noisy', '{notice_details}', 'recipe')::jsonb) n
WHERE n ->> 'code' = 'rows_needed';

-- Nor has a numeric target
SELECT test.run_as('regress_creator', 'SELECT federated_create_workload(''number'')') AS number \gset
SELECT federated_import_model(:number, test.safetensors(
	'{"linear.bias":{"dtype":"F32","shape":[1],"data_offsets":[0,4]}}', test.f32(0))) \gset
SELECT federated_set_training(:number, '{"recipe": "table", "recipe_revision": 3}') \gset
SELECT n ->> 'text' AS text
FROM jsonb_array_elements(test.choice(:'noisy', '{notice_details}', 'number')::jsonb) n
WHERE n ->> 'code' = 'rows_needed';
