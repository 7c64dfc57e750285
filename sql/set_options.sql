-- Changing a workload's options, and the consents that a change leaves outdated.
\pset format unaligned
\pset footer off
SELECT test.workload('attempts', 0) AS workload \gset
CREATE FUNCTION test.set_options(options text, role name DEFAULT 'regress_creator') RETURNS text
LANGUAGE sql
AS $$ SELECT test.refusal($2, format('SELECT federated_set_options(''attempts'', %L)', $1)) $$;
CREATE FUNCTION test.readiness() RETURNS text
LANGUAGE sql
AS $$
	SELECT string_agg(format('%s %s', r.host_id, coalesce(r.code, 'ready')), ', ')
	FROM federated_island_readiness('attempts') r WHERE r.host_id IN ('island-a', 'island-b')
$$;
CREATE FUNCTION test.notice(session uuid, code text) RETURNS text
LANGUAGE sql
AS $$
	SELECT n ->> 'text' FROM json_array_elements(federated_session($1) -> 'notice_details') n WHERE n ->> 'code' = $2
$$;
\set training '{"recipe": "own:Recipe", "options": {"max_length": 64, "system": "Be brief."}}'

SELECT test.set_options('{"max_length": 128}') AS without_recipe;
SELECT federated_set_training(:workload, :'training'), test.accept(:workload, 'ab'), test.wake('ab');
SELECT test.set_options('[]') AS no_object, test.set_options(NULL) AS null_argument;
SELECT test.set_options('{}', 'regress_viewer') AS viewer;

-- A session must end first, also a paused one
SELECT test.start('first', :workload, 1) AS first \gset
SELECT test.outcome('regress_creator', 'SELECT federated_set_options(''attempts'', ''{"max_length": 128}'')');
SELECT federated_pause_session(:'first');
SELECT replace(test.set_options('{"max_length": 128}'), left(:'first', 8), 'ID') AS paused;
SELECT federated_resume_session(:'first');
CALL test.finish(:'first');
SELECT test.status(:'first');

-- An unchanged value asks nobody. A change asks every Island, until it is undone
SELECT test.set_options('{"max_length": 64}') AS unchanged, test.readiness();
SELECT test.set_options('{"max_length": 128}') AS changed;
SELECT test.readiness(), test.set_options('{"max_length": 256}') AS changed_again;
SELECT test.set_options('{"max_length": 64}') AS undone;
SELECT test.readiness(), test.set_options('{"system": null}') AS removed;
SELECT v.version, federated.training_of(w, v.version) -> 'options' AS own, w.training -> 'options' AS present
FROM federated.workloads w JOIN federated.model_versions v ON v.workload_id = w.id WHERE w.id = :workload ORDER BY 1;

-- The next session waits for the Islands, and says why
SELECT test.start('second', :workload, 1) AS second \gset
SELECT test.until_null(:'second'), test.status(:'second');
SELECT test.notice(:'second', 'needs_consent'), test.notice(:'second', 'other_options');
SELECT test.accept(:workload, 'a');
SELECT test.until_null(:'second'), test.status(:'second'), test.readiness();
SELECT m FROM json_array_elements(federated_session(:'second') #> '{recruiting,missing}') m
WHERE m ->> 'host_id' IN ('island-a', 'island-b');
SELECT test.accept(:workload, 'b');
SELECT test.until_null(:'second'), test.status(:'second'), test.notice(:'second', 'needs_consent');

-- federated_set_training() works during a session. It concerns only the sites of "fed join", which stop
BEGIN;
UPDATE federated.islands SET capabilities = capabilities || '{"data": {"attempts": {}}}' WHERE host_id = 'island-a';
UPDATE federated.heartbeats SET client = 'fed/0.9.0';
SELECT federated_set_training(id, training || '{"config": {"seed": 1}}') FROM federated.workloads WHERE id = :workload;
SELECT test.readiness() AS after_config;
SELECT federated_set_training(:workload, :'training');
SELECT test.readiness() AS after_options;
SELECT test.outcome('regress_' || x, format('SELECT federated_decline_task(%s, %L)', test.round(:'second'),
											'the training program has disconnected'))
FROM unnest('{a,b}'::text[]) x;
SELECT i.host_id, t.reason FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
WHERE t.round_id = test.round(:'second') ORDER BY 1;

-- A site of version 0.3.0 does not compare the workload with its consent
SELECT test.accept(:workload, 'a');
UPDATE federated.heartbeats SET client = 'fed/0.3.0';
SELECT federated_set_training(:workload, jsonb_set(:'training', '{options,max_length}', '32'));
SELECT test.readiness() AS at_0_3_0;
ROLLBACK;
SELECT federated_cancel_session(:'second');

-- A session's config names the command
SELECT test.refusal('regress_creator', 'SELECT federated_plan_session(''attempts'', 1, ''{"max_length": 256}'')');
