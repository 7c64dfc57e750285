-- What a session would be, told before it is started: the same config, the same errors, who takes part, what it costs.
\pset format unaligned
\pset footer off
SELECT test.workload('planned', 0, 0) AS workload \gset
SELECT test.wake('abcd');
SELECT test.accept(:workload, 'abc');

CREATE FUNCTION test.plan(config jsonb, rounds integer DEFAULT 10) RETURNS jsonb LANGUAGE sql AS $$
	SELECT test.run_as('regress_creator', format('SELECT federated_plan_session(%s, %s, %L)', (SELECT id FROM federated.workloads WHERE name = 'planned'), $2, $1))::jsonb
$$;

-- All that the server decides by itself is what a session then has
CREATE FUNCTION test.same(config jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	told jsonb := test.plan('{"heartbeat_timeout": 86400}' || $1) -> 'config'; -- as test.start() has it
	sid uuid := test.start('as planned', (SELECT w.id FROM federated.workloads w WHERE w.name = 'planned'), 10, $1);
	started jsonb := (SELECT s.config - 'seed' FROM federated.sessions s WHERE s.id = sid);
BEGIN
	PERFORM test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', sid));
	RETURN CASE WHEN told = started THEN format('min_participants %s, min_updates %s, max_participants %s, keep %s', told -> 'min_participants',
												told -> 'min_updates', told -> 'max_participants', told ->> 'keep_versions')
				ELSE format('told %s, started %s', told, started) END;
END
$$;
SELECT c AS config, test.same(c::jsonb) FROM unnest(ARRAY['{}', '{"aggregation": "krum"}', '{"aggregation": "bulyan"}', '{"aggregation": "trimmed_mean"}',
	'{"algorithm": "fed_buff"}', '{"dp_sigma": 1}', '{"price": {"per_round": 0}}']) c;
SELECT test.plan('{"algorithm": "fed_buff"}') -> 'config' -> 'buffer_size' AS buffer_size;

-- What has no effect is told, but a preset's own settings are not the caller's
SELECT c AS config, test.plan(c::jsonb) -> 'notices' AS notices
FROM unnest(ARRAY['{"weighting": "uniform"}', '{"weighting": "uniform", "aggregation": "median"}', '{"algorithm": "fed_buff", "aggregation": "median"}',
	'{"weighting": "uniform", "aggregation": "multi_krum", "krum_weighted": true}', '{"server_momentum": 0.5}', '{"server_momentum": 0.5, "server_optimizer": "fed_avgm"}']) c;
SELECT test.run_as('regress_creator', format('SELECT federated_start_session(%L, %s, 1, %L)', 'in vain', :workload, '{"server_momentum": 0.5}')) AS sid \gset
SELECT test.run_as('regress_creator', format('SELECT federated_session(%L)', :'sid'))::jsonb -> 'notices' AS notices;
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid')) AS cancelled;

-- Errors too, before anything is there
SELECT count(*) AS before FROM federated.sessions \gset
SELECT test.try('regress_creator', format('SELECT federated_plan_session(%s, %s, %L)', :workload, rounds, config))
FROM (VALUES (10, '{"dp_sigma": -1}'), (10, '{"price": {"per_round": 1}}'), (-1, '{}'), (10, '{"dp_sigma": 1, "epsilon_budget": 0.1}'), (10, '{"base_version": "x"}')) c (rounds, config);
-- also of the version that it begins with: its weights were deleted, or it is spread over several machines
BEGIN;
SELECT test.run_as('regress_creator', format('SELECT federated_import_model(%s, %L)', :workload, test.model(0, 0))) AS version,
	   test.run_as('regress_creator', format('SELECT federated_delete_version(%s, 1)', :workload)) AS deleted;
CREATE OR REPLACE FUNCTION federated.spread_table(vector_id bigint) RETURNS name LANGUAGE sql STABLE AS $$ SELECT 'version_1'::name $$;
SELECT test.refusal('regress_creator', format(call, :workload, config))
FROM unnest(ARRAY['{"base_version": "1"}', '{"update_encoding": "int8"}']) config,
	 unnest(ARRAY['SELECT federated_plan_session(%s, 1, %L)', 'SELECT federated_start_session(''x'', %s, 1, %L)']) call;
ROLLBACK;
SELECT test.try('regress_viewer', 'SELECT federated_plan_session(0, 1)'), test.try('regress_creator', 'SELECT federated_plan_session(0, 1)');
SELECT count(*) = :before AS nothing_started FROM federated.sessions;

-- Who takes part, and who would be needed
SELECT p -> 'ready' AS ready, p -> 'participants' AS participants, p -> 'credits' AS credits, p -> 'privacy' AS privacy
FROM unnest(ARRAY['{}', '{"islands": ["island-a", "island-b", "island-d"]}', '{"max_participants": 2}', '{"aggregation": "krum"}']) c, test.plan(c::jsonb) p;

-- Credits: what is reserved, what can be earned, and how many rounds a budget pays
SELECT test.plan(c::jsonb) -> 'credits' AS credits
FROM unnest(ARRAY['{"price": {"per_round": 2}, "max_participants": 3}', '{"price": {"per_round": 2}, "budget": 20}', '{"price": {"contribution_pool": 1.5}}', '{"price": {"per_round": 0}}']) c;

-- A budget of epsilon ends a session after as many rounds as are told
SELECT c AS config, p -> 'rounds' AS rounds, round((p -> 'epsilon')::numeric, 2) AS epsilon, (p -> 'epsilon')::numeric <= (c::jsonb -> 'epsilon_budget')::numeric AS within
FROM unnest(ARRAY['{"dp_sigma": 2}', '{"dp_sigma": 2, "epsilon_budget": 5}', '{"dp_sigma": 2, "epsilon_budget": 100}']) c, LATERAL (SELECT test.plan(c::jsonb) -> 'privacy') q (p);

-- A workload's price yields where a protection hides what it pays for
SELECT federated_set_price(:workload,
	'{"per_round": 1, "per_thousand_samples": 2, "max_samples": 500, "contribution_pool": 3}');
SELECT c AS config, plan #> '{config,price}' AS price,
	   jsonb_path_query_array(plan, '$.notice_details[*] ? (@.subjects[*] == "price").text') AS notices
FROM unnest(ARRAY['{}', '{"dp_sigma": 9}', '{"secure_aggregation": true}',
				  '{"secure_aggregation": true, "dp_sigma": 9}']) c, test.plan(c::jsonb) plan;
