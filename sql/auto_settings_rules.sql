-- The rules of auto_settings, on both sides of each limit. The values follow from docs/dev/round.md.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
-- Islands a, b and c declare their sizes. Returns the choice of a plan, without the schedule and publish.
CREATE FUNCTION test.chosen(workload bigint, sizes bigint[], rounds integer, config jsonb = '{}') RETURNS jsonb
LANGUAGE sql
AS $$
	SELECT test.accept(workload, chr(96 + n::integer), size) FROM unnest(sizes) WITH ORDINALITY s (size, n);
	SELECT (plan::jsonb #> '{settings_note,chosen}') - '{learning_rate_schedule,publish}'::text[]
	FROM federated_plan_session(workload, rounds, '{"auto_settings": true}' || config) plan;
$$;
SELECT test.workload('chat', 0) AS chat, test.workload('table', 0) AS tab, federated_create_workload('number') AS number
\gset
SELECT federated_import_model(:number, test.safetensors(
	'{"linear.bias":{"dtype":"F32","shape":[1],"data_offsets":[0,4]}}', test.f32(0))) \gset
SELECT federated_set_training(:chat, '{"recipe": "chat", "recipe_revision": 2, "base": {"name": "smollm2-135m"},
	"config": {"local_epochs": 1, "learning_rate": 0.0005, "batch_size": 4}}') \gset
SELECT count(federated_set_training(w, '{"recipe": "table", "recipe_revision": 3,
	"config": {"local_epochs": 5, "learning_rate": 0.002, "batch_size": 32}}')) FROM unnest(ARRAY[:tab, :number]) w;

-- Rounded sizes may differ by a factor of two: 2,828 rounds to 2,000, and 2,829 to 4,000. Two epochs of 250 batches in
-- ten rounds make 50 steps.
SELECT size, test.chosen(:chat, ARRAY[1000, 1000, size], 10) FROM unnest('{2828,2829}'::bigint[]) size;

-- Only invited Islands count, and only with their size for this workload.
SELECT test.accept(:tab, 'a', 64000) \gset
SELECT islands, test.chosen(:chat, '{1000,1000,64000}', 10, jsonb_build_object('islands', islands))
FROM jsonb_array_elements('[["island-a", "island-b"], ["island-a", "island-c"]]') islands;

-- The rate of 0.005 falls to half of 0.002 beyond 100 steps, and is 0.0005 if the server optimizer amplifies updates.
SELECT config, test.chosen(:chat, '{1000,1000,1000}', 10, config) FROM jsonb_array_elements('[
	{"local_steps": 100}, {"local_steps": 101},
	{"local_epochs": 2, "batch_size": 20}, {"local_epochs": 3, "batch_size": 30},
	{"server_optimizer": "fed_adam"},
	{"server_learning_rate": 1}, {"server_learning_rate": 1.01},
	{"algorithm": "fed_prox"}, {"algorithm": "fed_prox", "server_optimizer": "fed_dyn"}]') config;

-- Other families of bases diverge at 0.005, and get the cautious rate.
BEGIN;
SELECT federated_set_training(id, training || '{"base": {"name": "ibm-granite/granite-4.0-350m"}}')
FROM federated.workloads WHERE id = :chat \gset
SELECT test.chosen(:chat, '{1000,1000,1000}', 10);
ROLLBACK;

-- The measured size of the weights overrides the name, and must be a positive number.
CREATE FUNCTION test.rate_of(workload bigint, name text, size jsonb) RETURNS jsonb LANGUAGE sql
AS $$
	SELECT federated_set_training(id, training || jsonb_build_object('base', jsonb_build_object('name', rate_of.name),
																	 'weight_rms', size))
	FROM federated.workloads WHERE id = workload;
	SELECT test.chosen(workload, '{1000,1000,1000}', 10) -> 'learning_rate';
$$;
BEGIN;
SELECT name, size, test.rate_of(:chat, name, size::jsonb)
FROM (VALUES ('copy', '0.1'), ('copy', '0.099'), ('smollm2', '0.02')) v (name, size);
ROLLBACK;
SELECT test.outcome(current_user, format('SELECT test.rate_of(%s, ''copy'', %L)', :chat, size))
FROM unnest(ARRAY['0', '"0.2"', 'null']) size;

-- The last round is published after at most six epochs with a decaying rate, unless a given key selects a round.
CREATE FUNCTION test.published(workload bigint, rounds integer, config jsonb) RETURNS text LANGUAGE sql
AS $$
	SELECT plan #>> '{config,publish}'
		|| CASE WHEN plan::jsonb #> '{settings_note,chosen}' ? 'publish' THEN ', chosen' ELSE '' END
	FROM federated_plan_session(workload, rounds, '{"auto_settings": true}' || config) plan;
$$;
SELECT rounds, config, test.published(:chat, rounds, config::jsonb) FROM (VALUES
	(10, '{}'), (6, '{"local_epochs": 1}'), (7, '{"local_epochs": 1}'),
	(10, '{"local_steps": 150}'), (10, '{"local_steps": 151}'), (10, '{"learning_rate": 0.001}'),
	(10, '{"learning_rate_schedule": "cosine"}'), (10, '{"learning_rate_schedule": "constant"}'),
	(10, '{"server_optimizer": "fed_adam"}'), (10, '{"publish": "best"}'), (10, '{"best_metric": "loss"}'),
	(10, '{"patience": 3}'), (10, '{"target": {"metric": "loss", "value": 0.1}}'),
	(10, '{"secure_aggregation": true}'), (10, '{"secure_aggregation": true, "secagg_weights": "hidden", "secagg_sample_cap": 5000}'),
	(10, '{"dp_sigma": 1, "dp_mode": "central"}')) v (rounds, config);

-- An epoch has four batches here. A table gets 5 to 10 epochs to reach 300 steps, or 150 for a numeric target.
SELECT rounds, test.chosen(:tab, '{125,125,125}', rounds), test.chosen(:number, '{125,125,125}', rounds)
FROM unnest('{3,6,9,14,15}'::integer[]) rounds;
-- The rules for long rounds, the proximal term and the last round apply only to chat.
SELECT test.published(:tab, 1, '{}');
SELECT test.chosen(:tab, '{125,125,125}', 10, '{"local_steps": 101, "algorithm": "fed_prox"}');
