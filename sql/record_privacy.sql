-- Record-level differential privacy: the workload's terms, a session's plan, and the budget that sessions share.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
SELECT test.workload('record', 0, 0, 0, 0) AS workload \gset
CREATE FUNCTION test.terms(changed jsonb) RETURNS jsonb
LANGUAGE sql
AS $$ SELECT jsonb_build_object('recipe', 'table', 'recipe_revision', 3, 'privacy',
	'{"epsilon": 3, "delta": 1e-5, "unit": "person", "sampling_rate": 0.2, "steps": 10, "learning_rate": 0.002, "clip_norm": 1}' || $1) $$;
SELECT c, test.try('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, test.terms(c::jsonb)))
FROM unnest(ARRAY['{"epsilon": 0}', '{"epsilon": "3"}', '{"unit": "site"}', '{"steps": 1.5}', '{"sampling_rate": 2}', '{"sigma": 1}']) c;

-- Earlier consents end, and only a trainer that protects the unit can consent
SELECT test.accept(:workload, 'ab');
SELECT test.try('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, test.terms('{}')));
SELECT count(*) FROM federated.consents WHERE workload_id = :workload;
SELECT island, unit, test.try('regress_' || island, format('SELECT federated_accept_workload(%s, NULL, %L)', :workload, unit))
FROM (VALUES ('a', NULL), ('a', 'row'), ('a', 'person'), ('b', 'person')) v (island, unit);

-- The promised config trains privately, once it names a share of the budget
CREATE FUNCTION test.record_plan(config jsonb, path text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.try('regress_creator', format('SELECT federated_plan_session(id, 10, %L) #>> %L FROM federated.workloads WHERE name = ''record''', $1, $2)) $$;
SELECT jsonb_array_elements_text(test.record_plan(
	'{"algorithm": "fed_avg", "local_epochs": 3, "learning_rate": 0.001, "batch_size": 32, "min_participants": 2,
	  "epsilon_budget": 3}', '{notices}')::jsonb) AS notice;
SELECT c, test.record_plan(c::jsonb, '{config,dp_record}')
FROM unnest(ARRAY['{}', '{"dp_mode": "record", "epsilon_budget": 1}', '{"dp_sigma": 8.3}', '{"dp_sigma": 2}',
	'{"dp_sigma": 2, "epsilon_budget": 3}']) c;
-- No session turns it off, or decides by metrics
SELECT c, test.record_plan('{"epsilon_budget": 3}' || c::jsonb, '{config,dp_mode}')
FROM unnest(ARRAY['{"dp_mode": "central", "dp_sigma": 1}', '{"dp_sigma": 0.5}', '{"epsilon_budget": 3.1}', '{"dp_clip_norm": 2}',
	'{"patience": 2}', '{"publish": "best"}', '{"make_current": "unless_worse"}', '{"algorithm": "q_fed_avg"}', '{"buffer_size": 2}',
	'{"algorithm": "fed_prox"}', '{"aggregation": "median"}']) c;
SELECT test.try(current_user, $$SELECT federated.resolve_config('{"dp_mode": "record"}')$$);

-- Epsilon is never below that of the PLD accountant of dp-accounting 0.6.0
SELECT noise, rounds, e >= pld AS not_below, e < 1.15 * pld AS close
FROM (VALUES (8.3, 10, 0.90899), (3.2, 10, 2.74979), (1.5, 10, 7.55378), (3.2, 1, 0.84940)) v (noise, rounds, pld),
	 federated.record_epsilon(test.terms(jsonb_build_object('noise_multiplier', noise)) -> 'privacy', rounds) e;

-- A session reserves its share, and is charged for a round at its first upload
SELECT test.wake('ab');
SELECT test.start('first', :workload, 2, '{"epsilon_budget": 1}') AS first \gset
SELECT test.record_plan('{"epsilon_budget": 2.5}', '{config}'), test.record_plan('{}', '{config}');
SELECT test.try('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, '{"recipe": "table"}'));
CALL test.drive(:'first');
SELECT federated.charged_rounds(:'first') AS charged, task -> 'evaluate' AS evaluates, task -> 'epsilon' AS participant_epsilon, task::jsonb -> 'config' ? 'dp_sigma' AS has_dp_sigma
FROM (SELECT test.run_as('regress_a', format('SELECT federated_next_task(%L)', :'first'))::json) t (task);
CALL test.finish(:'first', '{1,1,1,1}');
SELECT test.status(:'first'), p ->> 'mode' AS mode, p ->> 'unit' AS unit, p ->> 'rounds' AS rounds, round((p ->> 'epsilon')::numeric, 2) AS epsilon, p ->> 'workload_epsilon_left' AS left
FROM (SELECT federated_session(:'first') -> 'privacy') d (p);
SELECT v.provenance #>> '{privacy,statement}' AS statement, v.provenance -> 'samples' AS samples
FROM federated.model_versions v JOIN federated.workload_heads h ON h.version_id = v.id WHERE h.workload_id = :workload;
-- The views show it with its unit, so that it is not taken for a participant-level epsilon
SELECT test.run_as('regress_creator', format($$SELECT (mode, unit, rounds, round(epsilon::numeric, 2), delta, noise_multiplier, sampling_rate,
	most_by_participant, epsilon_budget, lost)::text FROM federated_api.privacy_spent WHERE session_id = %L$$, :'first')) AS spent;
SELECT epsilon = (federated_session(:'first') #>> '{privacy,epsilon}')::float8 AS as_in_document FROM federated.privacy_spent WHERE session_id = :'first';
SELECT role, test.run_as(role, $$SELECT string_agg(concat_ws(' ', host_id, unit, rounds, round(epsilon::numeric, 2), delta), ', ' ORDER BY host_id)
	FROM federated_api.participant_privacy$$) AS sees
FROM unnest('{regress_creator,regress_a,regress_other,regress_c}'::name[]) role;

-- A noisy accuracy has no confidence interval, but one on the central test set has
SELECT result_version_id AS result FROM federated.sessions WHERE id = :'first' \gset
UPDATE federated.rounds SET evaluation = '{"accuracy": 0.5, "num_examples": 100}' WHERE id = test.round(:'first');
UPDATE federated.round_details SET evaluation = '{"accuracy": 0.5, "num_examples": 100}' WHERE round_id = test.round(:'first');
UPDATE federated.model_versions SET metrics = '{"accuracy": 0.5, "num_examples": 100}', metrics_screened = false, held_out = '{"accuracy": 0.6, "num_examples": 10}'
WHERE id = :result;
SELECT line FROM string_to_table(federated_model_card(:result), E'\n') line WHERE line ~ 'ccuracy (is )?0|noisy, and';
SELECT jsonb_path_query_array(federated_statement(:result), 'strict $.**.accuracy_interval') AS intervals;
SELECT federated_session(v.session_id)::jsonb @? 'strict $.** ? (@.accuracy_interval.type() == "array")' AS in_document,
	   v.accuracy_interval AS of_version, s.accuracy_interval AS of_session,
	   (SELECT count(e.accuracy_interval) FROM federated_api.events e WHERE e.session_id = s.id) AS in_events
FROM federated_api.versions v JOIN federated_api.sessions s ON s.id = v.session_id WHERE v.version_id = :result;

-- A session that received nothing costs nothing
SELECT test.start('unused', :workload, 4, '{"epsilon_budget": 2, "make_current": "always"}') AS unused \gset
CALL test.drive(:'unused');
SELECT rounds, epsilon, lost FROM federated.privacy_spent WHERE session_id = :'unused';
BEGIN;
SELECT federated.charge_lost(s, 2) FROM federated.sessions s WHERE id = :'unused';
SELECT rounds, lost FROM federated.privacy_spent WHERE session_id = :'unused';
ROLLBACK;
SELECT federated_cancel_session(:'unused');
SELECT federated.charged_rounds(:'unused') AS charged, federated.epsilon_left(w) AS left FROM federated.workloads w WHERE id = :workload;

-- A round stays reserved while any Island that has fetched it may have trained it, also after a decline or a deletion
CREATE FUNCTION test.epsilon_left() RETURNS numeric
LANGUAGE sql
AS $$ SELECT round(federated.epsilon_left(w)::numeric, 2) FROM federated.workloads w WHERE name = 'record' $$;
SELECT test.start('fetched', :workload, 4, '{"epsilon_budget": 2, "make_current": "always"}') AS fetched \gset
CALL test.drive(:'fetched');
SELECT format('SELECT federated_release_epsilon(%s)', test.round(:'fetched')) AS release \gset
SELECT test.run_as(role, 'SELECT federated_next_task()') IS NOT NULL AS has_task
FROM unnest('{regress_a,regress_b}'::name[]) role;
SELECT test.run_as('regress_b', format('SELECT federated_decline_task(%s, ''failed'')', test.round(:'fetched')));
SELECT federated_cancel_session(:'fetched');
SELECT test.try('regress_a', :'release') AS participant, test.try('regress_c', :'release') ~ 'has no task' AS other;
SELECT federated.charged_rounds(:'fetched') AS charged, test.epsilon_left();
SELECT federated_session(:'fetched') -> 'notices' AS notices;
BEGIN;
SELECT federated_delete_session(:'fetched') ->> 'name' AS deleted;
SELECT federated.charged_rounds(:'fetched') AS charged, test.epsilon_left();
ROLLBACK;
SELECT test.try('regress_b', :'release');
SELECT test.epsilon_left();

-- A cancelled session returns what it has not spent. A deleted one returns nothing.
SELECT test.start('second', :workload, 4, '{"epsilon_budget": 2, "make_current": "always"}') AS second \gset
CALL test.drive(:'second');
SELECT test.submit('a', :'second', 1, '{1,1,1,1}');
SELECT test.try('regress_a', format('SELECT federated_release_epsilon(%s)', test.round(:'second'))) AS no_refund;
SELECT test.record_plan('{}', '{config}');
SELECT federated_cancel_session(:'second');
SELECT federated_delete_session(:'second') ->> 'name' AS deleted;
SELECT round(federated.epsilon_left(w)::numeric, 2) AS left FROM federated.workloads w WHERE id = :workload;

-- With too little noise for all rounds, training stops at the budget
SELECT test.start('third', :workload, 5, '{"dp_sigma": 4, "epsilon_budget": 0.97, "make_current": "always"}') AS third \gset
CALL test.drive(:'third');
CALL test.finish(:'third', '{1,1,1,1}');
SELECT d ->> 'status' AS status, d ->> 'current_round' AS rounds, d ->> 'reason' AS reason, (d #>> '{privacy,workload_epsilon}')::float8 < 3 AS within_budget
FROM federated_session(:'third') d;

-- Over a workload, deleted sessions count too. An Island is not charged for a round in which it had no task.
DELETE FROM federated.tasks t USING federated.rounds r, federated.islands i
WHERE r.id = t.round_id AND r.session_id = :'first' AND r.round_no = 1 AND i.id = t.island_id AND i.host_id = 'island-b';
SELECT host_id, unit, rounds, round(epsilon::numeric, 2) AS epsilon, epsilon = federated.workload_epsilon(:workload, NULL) AS of_workload
FROM federated.workload_privacy ORDER BY host_id;

-- An Island that has not trained must decline the evaluation too, and keeps its first reason
SELECT test.workload('declined', 0, 0, 0, 0) AS workload \gset
SELECT test.try('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, test.terms('{}')));
SELECT test.try(role, format('SELECT federated_accept_workload(%s, NULL, ''person'')', :workload)) FROM unnest('{regress_a,regress_b}'::name[]) role;
SELECT test.start('declined', :workload, 1, '{"epsilon_budget": 3}') AS declined \gset
CALL test.drive(:'declined');
SELECT test.submit('a', :'declined', 1, '{1,1,1,1}'), test.run_as('regress_b', format('SELECT federated_decline_task(%s, ''no budget'')', test.round(:'declined')));
CALL test.drive(:'declined');
SELECT test.run_as(role, format('SELECT federated_decline_task(%s, ''no evaluation'')', test.round(:'declined'))) FROM unnest('{regress_a,regress_b}'::name[]) role;
CALL test.drive(:'declined');
SELECT p ->> 'host_id' AS island, p ->> 'reason' AS reason FROM json_array_elements(federated_session(:'declined') -> 'participants') p;
