-- Protections by default: derived limits of masks, the meaning of dp_sigma, and what a workload's config binds.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
SET client_min_messages = error;
\pset format unaligned
\pset tuples_only on
SELECT test.workload('w', 0) AS workload \gset
CREATE FUNCTION test.planned(config jsonb, path text, rounds integer DEFAULT 2) RETURNS text
LANGUAGE sql
AS $$
	SELECT test.try('regress_creator', format('SELECT federated_plan_session(''w'', %s, %L) #>> %L', $3, $1, $2))
$$;
CREATE FUNCTION test.declare(islands text, num_samples bigint, unit text DEFAULT NULL) RETURNS bigint
LANGUAGE sql
AS $$
	SELECT count(test.try('regress_' || x, format('SELECT federated_accept_workload(''w'', %L, %L)', $2, $3)))
	FROM regexp_split_to_table($1, '') x
$$;

-- The range is the widest power of two at which the mean's step is below 1e-6
CREATE FUNCTION test.limits(counts bigint[], config jsonb DEFAULT '{}') RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	planned jsonb;
	step numeric;
BEGIN
	PERFORM test.declare(chr(96 + i), counts[i]) FROM generate_series(1, 3) i;
	planned := test.planned('{"secure_aggregation": true}' || config, '{config}');
	SELECT (planned -> 'secagg_range')::numeric / floor((2 ^ 31 - 1) / 3) * (planned -> 'secagg_sample_cap')::numeric
		   / sum(least(n, (planned -> 'secagg_sample_cap')::numeric))
	INTO step FROM unnest(counts) n;
	RETURN format('cap %s, range %s, widest %s', planned -> 'secagg_sample_cap', planned -> 'secagg_range',
				  step < 1e-6 AND 2 * step >= 1e-6);
END
$$;
SELECT counts, config, test.limits(counts::bigint[], config::jsonb)
FROM (VALUES ('{200000,10000,10000}', '{}'), ('{100,100,100}', '{}'), ('{2,2,2}', '{}'),
			 ('{1,1,1}', '{}'), ('{900000000,5,5}', '{}'),
			 ('{NULL,NULL,NULL}', '{}'), ('{100,100,NULL}', '{}'), ('{100,200,300}', '{"secagg_sample_cap": 150}'),
			 ('{100,200,300}', '{"secagg_range": 2}'), ('{100,200,300}', '{"algorithm": "fed_dyn"}'),
			 ('{100,200,300}', '{"algorithm": "fed_nova"}'),
			 ('{100,200,300}', '{"secagg_weights": "hidden", "secagg_sample_cap": 500}')) v (counts, config);
SELECT test.planned('{"secure_aggregation": true, "secagg_weights": "hidden"}', '{config}');

-- A recipe counts all evaluated rows of a large site. The limits follow the counts at the start of training.
SELECT federated_set_training(:workload, '{"recipe": "table", "recipe_revision": 3}');
SELECT test.start('masked', :workload, 1, '{"secure_aggregation": true}') AS masked \gset
SELECT test.declare('a', 300000);
CREATE VIEW test.masked AS
SELECT config -> 'secagg_sample_cap' AS cap, config #> '{secagg_metric_bounds,evaluation,num_examples}' AS examples
FROM federated.sessions WHERE name = 'masked';
TABLE test.masked;
SELECT test.wake('abc');
CALL test.drive(:'masked');
TABLE test.masked;
SELECT federated_cancel_session(:'masked');

-- dp_sigma protects rows unless the recipe, a key or an invited Island rules that out
CREATE FUNCTION test.meaning(config jsonb DEFAULT '{}') RETURNS text
LANGUAGE sql
AS $$
	SELECT concat_ws(': ', plan #>> '{config,dp_mode}',
					 jsonb_path_query_first(plan, '$.notice_details[*] ? (@.code == "dp_mode").text') #>> '{}')
	FROM CAST(test.planned('{"dp_sigma": 5}' || $1, '{}') AS jsonb) plan
$$;
SELECT test.declare('abc', 100, 'row');
SELECT config, test.meaning(config)
FROM jsonb_array_elements('[
	{"algorithm": "fed_avg", "local_epochs": 3, "learning_rate": 0.001, "batch_size": 32, "min_participants": 2},
	{"secure_aggregation": true}, {"dp_mode": "central"}, {"dp_clip_norm": 2}, {"local_steps": 2},
	{"secure_aggregation": true, "dp_delta": 1e-6}, {"dp_sigma": 0.0001},
	{"price": {"per_thousand_samples": 1, "max_samples": 9}, "budget": 9, "max_participants": 3}]') config;
SELECT test.declare('c', 100);
SELECT test.meaning(), test.meaning('{"islands": ["island-a", "island-b"]}');
SELECT test.declare('c', 100, 'row');
BEGIN;
UPDATE federated.islands SET capabilities = '{"data": {"w": {"terms": {"epsilon_left": 0.1}}}}'
WHERE host_id = 'island-b';
SELECT test.meaning();
ROLLBACK;
BEGIN;
UPDATE federated.consents SET conditions = '{"max_local_epochs": 1}';
SELECT test.meaning('{"local_epochs": 1}');
ROLLBACK;
BEGIN;
UPDATE federated.islands SET max_islands = 5 WHERE host_id = 'island-d';
SELECT test.meaning('{"islands": ["island-a", "island-d"]}');
ROLLBACK;
SELECT federated_set_training(:workload, '{"recipe": "chat"}');
SELECT test.declare('abc', 100, 'row');
SELECT test.meaning();

-- A session cannot weaken the protection in its workload's config, but it can strengthen it
SELECT federated_set_training(:workload, '{"recipe": "table", "recipe_revision": 3}');
SELECT test.declare('abc', 100, 'row');
SELECT count(test.run_as('regress_admin',
						 format('SELECT federated_enroll_identity(%L, sha256(%L))', 'island-' || x, x)))
FROM unnest('{a,b,c}'::text[]) x;
CREATE FUNCTION test.under(bound jsonb, given jsonb, rounds integer DEFAULT 2) RETURNS text
LANGUAGE sql
AS $$
	UPDATE federated.workloads SET training = training || jsonb_build_object('config', bound) WHERE name = 'w';
	SELECT regexp_replace(test.planned(given, '{config,algorithm}', rounds),
						  '^22023: config key "(\w+)" would weaken.*', 'weakens \1');
$$;
SELECT bound::jsonb, given, replace(test.under(bound::jsonb, given), 'fed_avg', 'ok')
FROM (VALUES
	('{"secure_aggregation": true}', '[{}, {"secure_aggregation": false}, {"secagg_mode": "semi_honest"},
		{"secagg_metrics": "visible"}, {"secagg_metrics": "none"}, {"dp_sigma": 5}]'),
	('{"secure_aggregation": true, "min_updates": 4, "secagg_weights": "hidden", "secagg_sample_cap": 200,
	   "secagg_metrics": "none", "secagg_mode": "semi_honest"}', '[{"secagg_mode": "active"}, {"min_updates": 3},
		{"min_updates": 5}, {"secagg_weights": "declared"}, {"secagg_metrics": "masked"}]'),
	('{"dp_sigma": 5, "epsilon_budget": 3}', '[{}, {"dp_sigma": 4.9}, {"dp_sigma": 6}, {"epsilon_budget": 4},
		{"epsilon_budget": 2}, {"dp_mode": "central"}, {"dp_clip_norm": 2}, {"secure_aggregation": true}]'),
	('{"dp_sigma": 5, "dp_mode": "central"}', '[{"dp_mode": "record"}, {"dp_mode": "local"}, {"dp_clip_norm": 2}]'),
	('{"dp_sigma": 5, "dp_mode": "local"}', '[{"dp_mode": "central"}]'),
	('{"dp_sigma": 5, "dp_delta": 1e-6, "dp_sampling": "poisson", "participation_fraction": 0.5}',
	 '[{}, {"dp_delta": 1e-5}, {"dp_sampling": "none"}, {"participation_fraction": 1}]'),
	('{"dp_sigma": 5, "dp_delta": 1e-6, "secure_aggregation": true, "min_updates": 4}',
	 '[{}, {"secagg_max_colluding": 0}, {"secure_aggregation": false}]'),
	('{"dp_mode": "record"}', '[{}, {"dp_sigma": 5, "dp_mode": "central"}]')
) v (bound, givens), jsonb_array_elements(givens::jsonb) given;
SELECT test.under('{"secure_aggregation": true}', '{"secure_aggregation": false}', 0) AS evaluation;
SELECT test.under('{"dp_sigma": 5}', '{}'), test.planned('{"local_steps": 2}', '{config}');

-- Neither a larger delta nor a continuation gets around the workload's config
SELECT test.under('{"dp_sigma": 5, "dp_mode": "central", "epsilon_budget": 3}', jsonb_build_object('dp_delta', delta))
FROM unnest('{0.00001, 0.01}'::numeric[]) delta;
UPDATE federated.sessions SET config = config || '{"secagg_mode": "active"}' WHERE id = :'masked';
SELECT test.under('{"secure_aggregation": true}', jsonb_build_object('continues', :'masked', 'secagg_mode', mode))
FROM unnest('{active,semi_honest}'::text[]) mode;
