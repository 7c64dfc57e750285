-- Privacy rules that name another feature: what is refused together, and what a private session withholds.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
SELECT test.workload(name, 0) > 0 FROM unnest('{plain,record,noisy,regression,selecting}'::text[]) name;
\set privacy '"privacy": {"epsilon": 3, "delta": 1e-5, "unit": "row", "sampling_rate": 1, "steps": 1,'
\set privacy :privacy ' "learning_rate": 1, "clip_norm": 1}'
SELECT federated_set_training(federated_find_workload(name), training::jsonb)
FROM (VALUES ('record', '{"recipe": "table", "recipe_revision": 3, ' || :'privacy' || '}'), ('regression', '{"recipe": "regression"}'),
			 ('noisy', '{"recipe": "table", "recipe_revision": 3, "config": {"dp_sigma": 9}}'),
			 ('selecting', '{"recipe": "table", "recipe_revision": 3, "config": {"patience": 2, "keep_versions": "best"}}')
) v (name, training);
SELECT test.outcome('regress_creator', format('SELECT federated_set_training(%s, %L)', federated_find_workload('plain'),
											  '{"recipe": "regression", ' || :'privacy' || '}'));
SELECT federated_import_model(
	test.run_as('regress_creator', format('SELECT federated_create_workload(%L)', name))::bigint,
	test.safetensors('{"bn.running_var":{"dtype":"F32","shape":[1],"data_offsets":[0,4]}}', test.f32(1))) > 0
FROM unnest('{statistics,record statistics}'::text[]) name;
SELECT federated_set_training(federated_find_workload('record statistics'),
							  ('{"recipe": "table", "recipe_revision": 3, ' || :'privacy' || '}')::jsonb);
SELECT federated_import_model(
	test.run_as('regress_creator', 'SELECT federated_create_workload(''corrected'')')::bigint,
	test.safetensors('{"q.lora_A.weight":{"dtype":"F32","shape":[8,1],"data_offsets":[0,32]},'
					 '"q.lora_B.weight":{"dtype":"F32","shape":[1,8],"data_offsets":[32,64]},'
					 '"head.federated_correction.weight":{"dtype":"F32","shape":[1,1],"data_offsets":[64,68]}}',
					 decode(repeat('00', 68), 'hex'))) > 0;
SELECT federated_set_training(federated_find_workload('corrected'), jsonb_build_object(
	'recipe', 'chat', 'public_examples',
	jsonb_build_object('file', 'faq.csv', 'examples', 1, 'sha256', repeat('0', 64), 'version', 1, 'tokens', 1)));
SELECT federated_import_model(
	test.run_as('regress_creator', 'SELECT federated_create_workload(''adapted'')')::bigint,
	test.safetensors('{"q.lora_A.weight":{"dtype":"F32","shape":[8,1],"data_offsets":[0,32]},'
					 '"q.lora_B.weight":{"dtype":"F32","shape":[1,8],"data_offsets":[32,64]}}',
					 decode(repeat('00', 64), 'hex'))) > 0;
-- Only the last training can have a private adapter
SELECT change, test.outcome('regress_creator', format('SELECT federated_set_training(%s, %L)',
	federated_find_workload('adapted'), jsonb_set_lax(training, path, change, true, 'delete_key')))
FROM (SELECT jsonb_set(('{' || :'privacy' || '}')::jsonb, '{privacy,trains}', '"adapter"') || jsonb_build_object(
	'recipe', 'chat', 'public_examples',
	jsonb_build_object('file', 'faq.csv', 'examples', 1, 'sha256', repeat('0', 64), 'version', 1))) t (training),
	(VALUES ('{privacy,trains}'::text[], '"all"'::jsonb), ('{recipe}', '"text"'), ('{public_examples}', NULL),
			('{public_examples,tokens}', '1'),
			('{recipe}', '"chat"')) v (path, change);

-- Returns "ok", or the SQLSTATE and the first name in the error.
CREATE FUNCTION test.verdict(workload text, config jsonb, rounds integer DEFAULT 1) RETURNS text
LANGUAGE sql
RETURN regexp_replace(test.try(current_user, format(
	'SELECT ''ok'' FROM federated.workloads w, federated.planned_session(w, %s, %L) s WHERE w.name = %L',
	rounds, config, workload)), '^(.{5}): (?:config key "(\w+)")?.*', '\1 \2');
CREATE TABLE test.examples AS
SELECT e.n, kind.workload, kind.base || e.config AS config, e.config AS shown, kind.name
FROM (VALUES
	('central', 'plain', '{"dp_sigma": 9}', '[{}, {"dp_clip_norm": 1, "dp_adaptive_clip": {}},
		{"dp_adaptive_clip": {"count_noise": 1}}, {"aggregation": "median", "min_participants": 3},
		{"weighting": "uniform"}, {"dp_weighting": "samples"}, {"dp_sample_cap": 5}, {"dp_mode": "record"},
		{"intermittent": true}, {"intermittent": true, "dp_divisor": 2},
		{"intermittent": true, "dp_divisor": 2, "dp_sampling": "fixed"}, {"buffer_size": 2},
		{"buffer_size": 2, "max_concurrency": 2, "dp_sampling": "fixed"},
		{"target": {"metric": "loss", "value": 1}}, {"patience": 2}, {"best_metric": "loss"}, {"best_goal": "min"},
		{"publish": "best"}, {"keep_versions": "best"}, {"contribution": true},
		{"dp_sampling": "poisson", "min_updates": 1}, {"update_encoding": "top_k"}, {"update_encoding": "int8"},
		{"algorithm": "scaffold"}, {"algorithm": "fed_dyn"}, {"price": {"contribution_pool": 1}, "budget": 9},
		{"price": {"per_round": 1}, "budget": 9, "max_participants": 2, "dp_sampling": "fixed"}]'),
	('local', 'plain', '{"dp_sigma": 9, "dp_mode": "local"}', '[{}, {"dp_adaptive_clip": {}},
		{"dp_weighting": "uniform"}, {"dp_sample_cap": 5}, {"dp_divisor": 2}, {"dp_sampling": "fixed"},
		{"update_encoding": "top_k"}, {"patience": 2}, {"secure_aggregation": true}]'),
	('distributed', 'plain', '{"dp_sigma": 9, "secure_aggregation": true}', '[{}, {"dp_mode": "central"},
		{"dp_sample_cap": 5}, {"dp_sampling": "fixed"}, {"dp_weighting": "samples"}, {"secagg_range": 2},
		{"secagg_metric_bounds": {"evaluation": {"loss": 1}}}, {"secagg_sample_cap": 5}, {"secagg_weights": "hidden"},
		{"secagg_metrics": "masked"}, {"dp_adaptive_clip": {"count_noise": 9}}, {"secagg_max_colluding": 5}]'),
	('without noise', 'plain', '{}', '[{"dp_sigma": 9, "dp_mode": "distributed"}, {"dp_unit": "conversation"},
		{"secure_aggregation": true, "secagg_weights": "unit"},
		{"secure_aggregation": true, "secagg_max_colluding": 0}]'),
	('record', 'record', '{"epsilon_budget": 3}', '[{}, {"dp_mode": "local"}, {"local_steps": 2}, {"buffer_size": 2},
		{"dp_adaptive_clip": {}}, {"dp_clip_norm": 1}, {"dp_delta": 1e-6}, {"dp_divisor": 2}, {"dp_sample_cap": 5},
		{"dp_sampling": "fixed"}, {"dp_weighting": "uniform"}, {"target": {"metric": "loss", "value": 1}},
		{"patience": 2}, {"best_metric": "loss"}, {"best_goal": "min"}, {"evaluate_every": 2}, {"publish": "best"},
		{"secure_aggregation": true, "secagg_metric_bounds": {"evaluation": {"loss": 1}}},
		{"make_current": "unless_worse"}, {"algorithm": "q_fed_avg"}, {"aggregation": "q_fed_avg"},
		{"price": {"per_thousand_samples": 1, "max_samples": 9}, "budget": 9, "max_participants": 2}]'),
	('correction', 'corrected', '{"dp_mode": "record", "dp_sigma": 9}', '[{}, {"algorithm": "fed_prox"},
		{"lora": "zero_factor"}, {"train_turns": ["lora_B"]}, {"aggregation": "product_mean"},
		{"algorithm": "fed_adam"}]'),
	('private adapter', 'adapted', '{"epsilon_budget": 3}', '[{}, {"algorithm": "fed_prox"}, {"lora": "zero_factor"}, {"lora": "both"},
		{"train_turns": ["lora_B"]}, {"aggregation": "product_mean"}, {"algorithm": "fed_adam"},
		{"server_optimizer": "fed_adam"}, {"secure_aggregation": true, "min_participants": 3}]'),
	('regression', 'regression', '{}', '[{}, {"dp_sigma": 9}]'),
	('selecting', 'selecting', '{}', '[{"dp_sigma": 9}]'),
	('statistics', 'statistics', '{}', '[{}, {"dp_sigma": 9}]'),
	('record statistics', 'record statistics', '{"epsilon_budget": 3}', '[{}]')
) v (name, workload, base, configs), LATERAL (SELECT v.name, v.workload, v.base::jsonb) kind,
	jsonb_array_elements(v.configs::jsonb) WITH ORDINALITY e (config, n);
ALTER TABLE test.examples ADD verdict text;
UPDATE test.examples SET verdict = test.verdict(workload, config);
SELECT name, shown, verdict FROM test.examples ORDER BY name COLLATE "C", n;

-- Every rule of the table that concerns privacy has an example above. best_goal alone is refused earlier.
-- No session reaches the rule for dp_mode record, which record_privacy.sql tests.
CREATE FUNCTION test.lacks_example(rule federated.config_conflicts) RETURNS boolean
LANGUAGE sql
RETURN NOT EXISTS (
	SELECT FROM test.examples e
	WHERE e.verdict = '22023 ' || rule.key AND strpos(test.try(current_user, format(
		'SELECT federated.planned_session(w, 1, %L) FROM federated.workloads w WHERE w.name = %L',
		e.config, e.workload)), split_part(rule.allowed, '{', 1)) > 0);
SELECT stage, key FROM federated.config_conflicts c
WHERE (private OR condition::text ~ 'dp_') AND test.lacks_example(c) ORDER BY id;

-- Record-level sessions train only the correction of an output layer, and others only the adapter
SELECT given, ARRAY(SELECT r.name FROM federated.resting_tensors(w.id, s.config, 1) r ORDER BY r.name COLLATE "C")
FROM federated.workloads w,
	 jsonb_array_elements('[{}, {"dp_sigma": 9}, {"lora": "zero_factor"}, {"dp_mode": "record", "dp_sigma": 9}]') given,
	 federated.planned_session(w, 1, given) s
WHERE w.name = 'corrected';

-- With a private adapter, the matrices A rest in every round
SELECT round_no, r.name
FROM federated.workloads w, federated.planned_session(w, 2, '{"epsilon_budget": 3}') s,
	 generate_series(1, 2) round_no, federated.resting_tensors(w.id, s.config, round_no) r
WHERE w.name = 'adapted' ORDER BY round_no;

-- An evaluation on all rows is outside every epsilon
SELECT workload, config, test.outcome(current_user, format(
	'SELECT federated.with_validation_defaults(%L, w, 0) FROM federated.workloads w WHERE name = %L', config, workload))
FROM (VALUES ('plain', '{}'), ('plain', '{"dp_sigma": 9}'), ('noisy', '{}'), ('record', '{}')) v (workload, config);
BEGIN;
UPDATE federated.model_versions SET provenance = '{"privacy": {}}';
SELECT test.verdict('plain', '{}', 0), test.verdict('plain', '{}', 1);
ROLLBACK;

-- Privacy sets keys of other features
SELECT workload, given, key, (federated.planned_session(w, 1, '{"dp_sigma": 9}' || given::jsonb)).config -> key
FROM (VALUES ('plain', '{"dp_sigma": 9, "buffer_size": 2}', 'dp_divisor'), ('plain', '{"dp_sigma": 9}', 'contribution'),
			 ('plain', '{"dp_sigma": 9}', 'keep_versions'), ('record', '{"weighting": "uniform"}', 'weighting'),
			 ('record', '{"learning_rate": 5}', 'learning_rate'), ('record', '{}', 'publish'),
			 ('record', '{"secure_aggregation": true}', 'secagg_sample_cap'),
			 ('record', '{"secure_aggregation": true, "secagg_metrics": "none"}', 'secagg_sample_cap'),
			 ('record', '{"secure_aggregation": true}', 'secagg_metric_bounds')) v (workload, given, key)
JOIN federated.workloads w ON w.name = workload ORDER BY w.id, key COLLATE "C", given COLLATE "C";

-- One session is looked at as if it had each kind of privacy
SELECT federated_find_workload('plain') AS workload \gset
SELECT test.accept(:workload, 'abc');
UPDATE federated.islands SET capabilities = '{"data": {"plain": {"labels": {"yes": 5, "no": 5},
	"terms": {"sum_slots": 200, "share": ["site-results"]}}}}';
SELECT test.start('seen', :workload, 1, '{"min_participants": 3, "participation_fraction": 0.6}') AS sid \gset
SELECT test.until_null(:'sid') ~ 'round_opened';
CREATE FUNCTION test.with_config(change jsonb, probe text) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	result text;
BEGIN
	UPDATE federated.sessions SET config = config || change;
	EXECUTE format('SELECT %s FROM federated.sessions s JOIN federated.rounds r ON r.session_id = s.id
					AND r.kind = ''train'' JOIN federated.tasks t ON t.round_id = r.id LIMIT 1', probe) INTO result;
	RAISE query_canceled;
EXCEPTION WHEN query_canceled THEN
	RETURN coalesce(result, 'NULL');
END
$$;
CREATE FUNCTION test.probe(VARIADIC probes text[]) RETURNS SETOF text
LANGUAGE sql
AS $$
	SELECT probe || E'\n    ' || string_agg(kind || ': ' || test.with_config(change::jsonb, probe), ', ' ORDER BY place)
	FROM unnest(probes) WITH ORDINALITY p (probe, n), (VALUES
		(1, 'plain', '{}'), (2, 'central', '{"dp_sigma": 9, "dp_mode": "central"}'),
		(3, 'local', '{"dp_sigma": 9, "dp_mode": "local"}'),
		(4, 'drawn', '{"dp_sigma": 9, "dp_mode": "central", "dp_sampling": "fixed"}'),
		(5, 'record', '{"dp_record": {}}')) k (place, kind, change)
	GROUP BY n, probe ORDER BY n
$$;
CREATE FUNCTION test.reserves(s federated.sessions, r federated.rounds, island bigint) RETURNS boolean
LANGUAGE sql
AS $$
	SELECT federated.before_task(s, r, NULL, island);
	SELECT bool_or(reserves_epsilon) FROM federated.tasks;
$$;
CREATE FUNCTION test.deliveries(s federated.sessions, kind text) RETURNS bigint
LANGUAGE sql
AS $$
	SELECT test.run_as('regress_creator',
		format('SELECT federated_subscribe(''https://receiver.example'', %L, session_id => %L)', ARRAY[kind], s.id));
	SELECT federated.log_event(s.id, kind, '{}');
	SELECT count(*) FROM federated.webhook_deliveries d JOIN federated.events e ON e.id = d.event_id WHERE e.kind = $2;
$$;
CREATE FUNCTION test.samples_after_update(s federated.sessions, island bigint) RETURNS bigint
LANGUAGE sql
AS $$
	SELECT test.submit(right(host_id, 1), s.id, 1, '{1}') FROM federated.islands WHERE id = island;
	SELECT total_samples FROM federated.participants WHERE island_id = island;
$$;
SELECT test.probe(
	'federated.evaluates(s, r)',
	'federated.offered_slots(s, t.island_id)',
	'federated.devices_lack(s) IS NULL',
	'federated.round_size(r, s)',
	'(SELECT count(*) FROM federated.trainers_in(ARRAY[s.id]))',
	'federated.books_in_doubt(jsonb_populate_record(s, ''{"system_identifier": 1}''))',
	'test.reserves(s, r, t.island_id)',
	'test.deliveries(s, ''update_accepted'')',
	'test.deliveries(s, ''participant_dropped'')',
	'test.samples_after_update(s, t.island_id)');
BEGIN;
SELECT count(federated.drop_participant(:'sid', round_id, island_id, 'declined', 'busy')) FROM federated.tasks;
SELECT test.probe(
	'(SELECT count(*) FROM federated.substitutes(s, r))',
	'federated.too_few_left(s.id)::text ~ ''island-''');
ROLLBACK;
SELECT count(test.submit(right(i.host_id, 1), :'sid', 7, '{1}', '{"evaluation": {"loss": 2}}'))
FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id;
SELECT test.probe(
	'jsonb_array_length(federated.site_results(ARRAY[r.id]))',
	'federated.shared_cases(ARRAY[r.id], 20) > 0');
UPDATE federated.rounds SET state = 'aggregating';
UPDATE federated.updates SET counted_samples = 7;
SELECT test.probe('(federated.finish_round(r)).total_samples', '(federated.finish_round(r)).evaluation');
