-- Changing a workload's options, and the consents that a change leaves outdated.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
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
SELECT sum((c ->> 'count')::integer) AS islands, sum((c ->> 'needs_consent')::integer) AS waiting
FROM json_array_elements(federated.island_overview(NULL, 0) -> 'counts') c;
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
UPDATE federated.heartbeats SET client = 'fed/0.11.0';
SELECT federated_set_training(id, training || '{"config": {"seed": 1}}') FROM federated.workloads WHERE id = :workload;
SELECT test.readiness() AS after_config;
SELECT federated_set_training(:workload, :'training');
SELECT test.readiness() AS after_options;
SELECT test.outcome('regress_' || x, format('SELECT federated_decline_task(%s, %L)', test.round(:'second'),
											'the training program has disconnected'))
FROM unnest('{a,b}'::text[]) x;
SELECT i.host_id, t.reason FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id
WHERE t.round_id = test.round(:'second') ORDER BY 1;

-- A site does not stop for the same number in another notation, nor for a recipe that is removed and restored
SELECT test.accept(:workload, 'a');
SELECT federated_set_training(:workload, jsonb_set(:'training', '{options,max_length}', '64.0'));
SELECT test.readiness() AS same_number;
SELECT federated_set_training(:workload, NULL);
SELECT federated_set_training(:workload, :'training');
SELECT test.readiness() AS restored;
ROLLBACK;
SELECT federated_cancel_session(:'second');

-- A queued session prevents a change too. The hint names the one that runs first
BEGIN;
SELECT test.start('queued', :workload, 1) AS queued \gset
SELECT test.start('ahead', :workload, 1) AS ahead \gset
UPDATE federated.sessions SET queued_after = :'ahead', recruit_deadline = NULL WHERE id = :'queued';
SELECT test.set_options('{"max_length": 32}') LIKE '%cancel ' || left(:'ahead', 8) AS names_first;
SELECT federated_cancel_session(:'ahead');
SELECT test.set_options('{"max_length": 32}') LIKE '%cancel ' || left(:'queued', 8) AS names_queued;
ROLLBACK;

-- So does a region's share of its parent's session
BEGIN;
SELECT federated_region_round(jsonb_build_object('session_id', gen_random_uuid(), 'workload', 'attempts',
	'kind', 'train', 'round', 1, 'total_rounds', 1), 'north', sha256('')) ->> 'state' AS regional;
SELECT split_part(test.set_options('{"max_length": 32}'), ' |', 1) AS in_a_region;
ROLLBACK;

-- A suspended Island cannot consent, and is not asked to
BEGIN;
UPDATE federated.islands SET suspended_at = now() WHERE host_id = 'island-b';
SELECT test.set_options('{"max_length": 32}') AS without_suspended;
ROLLBACK;

-- Record-level privacy keeps its terms, and its Islands keep their unit
SELECT test.workload('noisy-attempts', 0) AS noisy \gset
SELECT jsonb_build_object('epsilon', 3, 'delta', 1e-5, 'unit', 'row', 'sampling_rate', 0.2, 'steps', 10,
						  'learning_rate', 1, 'clip_norm', 1) AS terms \gset
SELECT federated_set_training(:noisy, jsonb_build_object('recipe', 'chat', 'privacy', :'terms'::jsonb));
SELECT test.outcome('regress_a', format('SELECT federated_accept_workload(%s, NULL, ''row'')', :noisy));
SELECT federated_set_options(:noisy, '{"max_length": 32}');
SELECT w.training -> 'privacy' = :'terms' AS same_terms, c.privacy_unit
FROM federated.workloads w JOIN federated.consents c ON c.workload_id = w.id WHERE w.id = :noisy;

-- A session's config names the command
SELECT test.refusal('regress_creator', 'SELECT federated_plan_session(''attempts'', 1, ''{"max_length": 256}'')');

-- A schema is stored as a text
SELECT test.workload('with-schema', 0) AS with_schema \gset
SELECT federated_set_training(:with_schema, '{"recipe": "chat", "options": {"target": "out"}}');
SELECT test.refusal('regress_creator', format('SELECT federated_set_options(%s, %L)', :with_schema, '{"schema": {}}'));
SELECT federated_set_options(:with_schema, '{"schema": "{\"enum\": [1]}"}');
SELECT w.training #> '{options,schema}' AS schema FROM federated.workloads w WHERE w.id = :with_schema;
