-- An Island whose fed is too old is told so before it trains.
\pset format unaligned
\pset footer off
CREATE FUNCTION test.runs(island text, client text) RETURNS void
LANGUAGE sql
AS $$
	UPDATE federated.heartbeats h SET last_seen = now() - interval '2 seconds' FROM federated.islands i WHERE i.id = h.island_id AND i.host_id = 'island-' || island;
	SELECT set_config('application_name', client, true), test.wake(island);
$$;
CREATE FUNCTION test.missing(session uuid) RETURNS SETOF text
LANGUAGE sql
AS $$
	SELECT concat_ws(': ', m ->> 'host_id', m ->> 'reason') FROM json_array_elements(federated_session(session) #> '{recruiting,missing}') m
	WHERE m ->> 'reason' <> 'has not accepted the workload'
$$;

-- requires_fed of a workload
SELECT test.workload('revised', 1) AS workload \gset
SELECT federated_set_training(:workload, '{"recipe": "table", "recipe_revision": 2, "requires_fed": "0.4.0"}');
SELECT client, federated.too_old_for_workload(w.training, client)
FROM federated.workloads w, unnest('{fed/0.3.0,fed/0.4.0,"fed/0.4.0 (Python)",fed/0.10.0,fed/1.0.0,fed,Python-urllib/3.11,stuffed/9.0.0,NULL}'::text[]) client
WHERE w.id = :workload;

-- The invitation is refused, and stays valid
SELECT federated_invite_site(:workload, 'clinic') AS code \gset
SET request.headers = '{"user-agent": "Python-urllib/3.11"}';
SELECT test.try('federated_anonymous', format('SELECT federated.open_invitation(%L)', :'code'));
SET request.headers = '{"user-agent": "fed/0.4.0 (Python)"}';
SELECT federated.open_invitation(:'code') #>> '{training,recipe_revision}' AS revision;
SELECT set_config('request.jwt.claims', json_build_object('jti', jti, 'sub', 'clinic')::text, false) <> '' AS presented FROM federated.invitations;
SET request.headers = '{"user-agent": "fed/0.3.0"}';
SET SESSION AUTHORIZATION federated_authenticator;
SET ROLE federated_invited;
\set VERBOSITY terse
SELECT federated.enroll(NULL);
SET request.headers = '{"user-agent": "fed/0.4.0"}';
SELECT federated.enroll(NULL) ->> 'host_id' AS enrolled;
RESET SESSION AUTHORIZATION;
RESET request.headers;

-- Enrolled Islands are not eligible until they are updated
SELECT test.accept(:workload, 'abc');
SELECT test.runs('a', 'fed/0.4.0'), test.runs('b', 'fed/0.3.0'), test.runs('c', 'fed');
SELECT * FROM federated_eligible_islands(:workload) WHERE host_id ~ '-[abc]';
SELECT test.start('revised', :workload, 1, '{"min_participants": 2}') AS sid \gset
SELECT test.until_null(:'sid'), test.status(:'sid'), test.participants(:'sid');
SELECT test.missing(:'sid');
SELECT test.runs('b', 'fed/0.4.0');
SELECT test.until_null(:'sid'), test.status(:'sid'), test.participants(:'sid');

-- Features of a session
SELECT test.workload('corrected', 1) AS workload \gset
SELECT test.accept(:workload, 'abc');
SELECT test.runs('a', 'fed/0.2.0'), test.runs('b', 'fed/0.1.0'), test.runs('c', 'a program of its own');
SELECT config, federated_plan_session(:workload, 3, config) -> 'ready' AS ready
FROM unnest(ARRAY['{}', '{"algorithm": "fed_dyn"}', '{"secure_aggregation": true}', '{"secure_aggregation": true, "warmup_rounds": 1}']::jsonb[]) config;
SELECT test.start('corrected', :workload, 1, '{"min_participants": 3, "algorithm": "fed_dyn"}') AS sid \gset
SELECT test.until_null(:'sid'), test.status(:'sid');
SELECT test.missing(:'sid');

-- A masked session of a model with batch normalisation adapts to its oldest participant
SELECT test.run_as('regress_creator', 'SELECT federated_create_workload(''batch norm'')') AS workload \gset
SELECT federated_import_model(:workload, test.safetensors(
	'{"bn.running_var":{"dtype":"F32","shape":[2],"data_offsets":[0,8]},"w":{"dtype":"F32","shape":[1],"data_offsets":[8,12]}}', test.f32(1, 1, 1))) IS NOT NULL AS imported;
SELECT test.accept(:workload, 'abc');
CREATE FUNCTION test.masked(workload bigint, client text, OUT wide bigint, OUT notice text, OUT late_join text)
LANGUAGE plpgsql
AS $$
DECLARE
	sid CONSTANT uuid := test.start(client, workload, 1, '{"min_participants": 3, "secure_aggregation": true, "secagg_mode": "semi_honest"}');
BEGIN
	PERFORM test.runs('a', 'fed/0.4.0'), test.runs('b', 'fed/0.4.0'), test.runs('c', client);
	PERFORM test.until_null(sid);
	wide := federated.wide_statistics(sid);
	notice := federated_session(sid) #>> '{notices,0}';
	late_join := federated.too_old_for_session(s, 'fed/0.2.0') FROM federated.sessions s WHERE s.id = sid;
	PERFORM federated_cancel_session(sid);
END
$$;
SELECT * FROM test.masked(:workload, 'fed/0.3.0');
SELECT * FROM test.masked(:workload, 'fed/0.2.0');
SELECT * FROM test.masked(:workload, 'fed');

-- In 0.5.0, the recipe table reports no local steps. Island a is such a site, b a newer one, and c has its own trainer.
SELECT test.workload('steps', 1) AS workload \gset
SELECT federated_set_training(:workload, '{"recipe": "table", "recipe_revision": 3, "requires_fed": "0.5.0"}');
SELECT test.accept(:workload, 'abc');
UPDATE federated.islands SET capabilities = '{"data": {"steps": {"examples": 9}}}' WHERE host_id ~ 'island-[ab]';
SELECT test.runs('a', 'fed/0.5.0'), test.runs('b', 'fed/0.6.0'), test.runs('c', 'fed/0.5.0');
SELECT algorithm, federated_plan_session(:workload, 1, jsonb_build_object('algorithm', algorithm)) -> 'ready' AS ready
FROM unnest('{fed_avg,fed_dyn,fed_nova,scaffold}'::text[]) algorithm;
SELECT test.start('steps', :workload, 1, '{"algorithm": "scaffold", "min_participants": 3}') AS sid \gset
SELECT test.until_null(:'sid');
SELECT test.missing(:'sid');
SELECT federated_session(:'sid') -> 'notices' AS notices;
