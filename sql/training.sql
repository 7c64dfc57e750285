-- How a workload is trained by those who bring data alone.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
SELECT test.run_as('regress_creator', 'SELECT federated_create_workload(''support'')') AS workload \gset
SELECT training IS NULL AS nobody_has_said_it FROM federated.workloads WHERE id = :workload;
\set digest 0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef
SELECT format('{"recipe": "chat", "base": {"name": "a/model", "revision": "main", "files": {"model.safetensors": "%s"}}, "options": {"rank": 8}}', :'digest') AS training \gset
SELECT test.outcome('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, :'training')) AS owner,
	   test.outcome('regress_other', format('SELECT federated_set_training(%s, NULL)', :workload)) AS another;
-- again: no second event
SELECT test.run_as('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, :'training'));
SELECT actor, detail #>> '{training,recipe}' AS recipe FROM federated.events WHERE kind = 'training_set';

-- All who have a role read it, over HTTP too
SELECT role, test.run_as(role, format('SELECT training #>> ''{base,name}'' FROM federated_api.workloads WHERE id = %s', :workload)) AS base
FROM unnest('{regress_a,regress_viewer,regress_creator}'::name[]) role;

-- What no Island could train by
SELECT given, split_part(test.try('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, given)), ' | ', 2) AS problem
FROM unnest(ARRAY['[]', 'null', '{}', '{"recipe": 1}', '{"recipe": "chat; rm"}', '{"recipe": ""}', '{"recipe": "chat", "model": 1}',
	'{"recipe": "chat", "base": "a/model"}', '{"recipe": "chat", "base": {}}', '{"recipe": "chat", "base": {"name": "a", "size": 1}}',
	'{"recipe": "chat", "base": {"name": "a", "revision": 1}}', '{"recipe": "chat", "base": {"name": "a", "files": ["x"]}}',
	'{"recipe": "chat", "base": {"name": "a", "files": {"x": "12"}}}', '{"recipe": "chat", "base": {"name": "a", "files": {"x": []}}}', '{"recipe": "chat", "options": []}',
	'{"recipe": "chat", "recipe_revision": 0}', '{"recipe": "chat", "recipe_revision": 1.5}', '{"recipe": "chat", "recipe_revision": "2"}',
	'{"recipe": "chat", "requires_fed": "0.4"}', '{"recipe": "chat", "requires_fed": null}',
	'{"recipe": "chat", "base": {"name": "a", "license": ["mit"]}}', '{"recipe": "chat", "base": {"name": "a", "language": "en"}}']) given;
SELECT answer, split_part(test.try('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload,
	jsonb_build_object('recipe', 'chat', 'answer', answer))), ' | ', 2) AS problem
FROM unnest(ARRAY['null', '"json"', '{}', '{"kind": "prose"}', '{"kind": "label", "labels": ["a"]}',
	'{"kind": "json", "keys": "a"}', '{"kind": "json", "keys": [["a"]]}', '{"kind": "text", "json_inputs": [1]}',
	'{"kind": "text", "may_repeat": "no"}', '{"kind": "text", "may_repeat": false}',
	'{"kind": "json", "keys": ["b", "a"], "json_inputs": []}']::jsonb[]) answer;
SELECT given, test.outcome('regress_creator', format('SELECT federated_set_training(%s, %L)', :workload, given))
FROM unnest(ARRAY['{"recipe": "table"}', '{"recipe": "chat", "base": {"name": "a", "license": "other", "license_name": "clinic", "license_link": "LICENSE", "language": ["en"]}}', '{"recipe": "our.recipes:Notes", "base": {"name": "a"}, "options": {}}', NULL]) given;

-- Sessions of the workload have its config unless theirs says otherwise
SELECT test.run_as('regress_creator', format('SELECT federated_set_training(%s, ''{"recipe": "chat", "config": {"local_epochs": 3, "batch_size": 8}}'')', :workload));
SELECT federated.complete_config('{"batch_size": 4}', w, 1) @> '{"local_epochs": 3, "batch_size": 4, "learning_rate": 0.01}' AS completed
FROM federated.workloads w WHERE id = :workload;
SELECT test.try('regress_creator', format('SELECT federated_set_training(%s, ''{"recipe": "chat", "config": {"local_epochs": 0}}'')', :workload));

-- A short code invites one site to one workload
SELECT test.run_as('regress_admin', format('SELECT federated_invite_site(%s, ''clinic'', ca => ''-----BEGIN CERTIFICATE-----'')', :workload)) AS code \gset
SELECT :'code' ~ '^([2-9A-HJ-NP-Z]{4}-){3}[2-9A-HJ-NP-Z]{4}$' AS can_be_typed;
SET ROLE federated_anonymous;
SELECT document ->> 'host_id' AS host_id, document ->> 'workload' AS workload, document #>> '{training,recipe}' AS recipe
FROM federated.open_invitation(lower(replace(:'code', '-', ' '))) document;
SELECT federated.open_invitation(:'code') ->> 'invite' AS invite \gset
RESET ROLE;
SELECT document ->> 'ca' AS ca, document ->> 'mac' = encode(federated.sign(document ->> 'ca', federated.code_digest('authority', :'code')), 'hex') AS proven
FROM federated.invitation_authority(encode(federated.code_digest('place', :'code'), 'hex')) document;
-- not for a suspended Island
BEGIN;
SELECT test.run_as('regress_admin', 'SELECT federated_suspend_island(''clinic'', ''a stolen laptop'')');
SELECT test.try('federated_anonymous', format('SELECT federated.open_invitation(%L)', :'code'));
ROLLBACK;
-- nor when its token would not count, as the secret is gone
BEGIN;
SELECT test.run_as('regress_admin', 'SELECT federated_rotate_token_secret(false)');
SELECT test.try('federated_anonymous', format('SELECT federated.open_invitation(%L)', :'code'));
ROLLBACK;
-- the certificate of the server's authority comes without being named
SET federated.public_ca = '-----BEGIN CERTIFICATE----- of the server';
SELECT federated_invite_site(:workload, 'other-clinic') AS second \gset
RESET federated.public_ca;
SELECT federated.invitation_authority(encode(federated.code_digest('place', :'second'), 'hex')) ->> 'ca' AS ca;
-- looking does not use it up, enrolling does
BEGIN;
SELECT convert_from(decode(rpad(translate(part, '-_', '+/'), (length(part) + 3) / 4 * 4, '='), 'base64'), 'UTF8') AS claims
FROM split_part(:'invite', '.', 2) part \gset
SET LOCAL SESSION AUTHORIZATION federated_authenticator;
SET LOCAL ROLE federated_invited;
SELECT set_config('request.jwt.claims', :'claims', true) <> '' AS presented;
SELECT federated.enroll('{"data": {"support": {"examples": 1204}, "other": {"examples": 7}}}') ->> 'host_id' AS enrolled;
COMMIT;
-- What the site told of its data is for the owner of a workload that it has accepted: another one may have had the name
SELECT count(*) AS before FROM federated_site_data(:workload);
INSERT INTO federated.consents (island_id, workload_id) SELECT i.id, :workload FROM federated.islands i WHERE i.host_id = 'clinic';
SELECT role, test.try(role, format('SELECT string_agg(d::text, '' '') FROM federated_site_data(%s) d', :workload)) AS data
FROM unnest('{regress_creator,regress_admin,regress_other,regress_a}'::name[]) role;
SELECT test.try('federated_anonymous', format('SELECT federated.open_invitation(%L)', :'code'));
SELECT test.run_as('regress_creator', format('SELECT federated_set_training(%s, NULL)', :workload));
SELECT regexp_replace(test.try('regress_admin', format('SELECT federated_invite_site(%s, ''clinic'')', :workload)), '\|.*', '');

-- The token that a code gives accepts only the workloads that its Island was invited to, also after a renewal
CREATE FUNCTION test.with_token(token uuid, query text) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	holder CONSTANT federated.tokens := (SELECT t FROM federated.tokens t WHERE t.jti = token);
	result text;
BEGIN
	PERFORM set_config('request.jwt.claims', json_build_object('jti', token, 'sub', holder.subject, 'host_id', holder.host_id)::text, true);
	SET LOCAL SESSION AUTHORIZATION federated_authenticator;
	EXECUTE format('SET LOCAL ROLE %I', holder.role);
	EXECUTE query INTO result;
	RESET SESSION AUTHORIZATION;
	RETURN result;
EXCEPTION WHEN insufficient_privilege THEN
	RETURN SQLERRM;
END
$$;
CREATE FUNCTION test.enrolled(workload bigint) RETURNS uuid
LANGUAGE sql
AS $$
	SELECT federated_invite_site(workload, 'ward');
	SELECT test.with_token(i.jti, 'SELECT federated.enroll(NULL) ->> ''jti''')::uuid FROM federated.invitations i WHERE i.workload_id = workload
$$;
CREATE FUNCTION test.accepts(token uuid) RETURNS TABLE (workload text, outcome text)
LANGUAGE sql
AS $$
	SELECT w.name, test.with_token(token, format('SELECT ''accepted'' FROM federated_accept_workload(%s)', w.id))
	FROM federated.workloads w WHERE w.name IN ('first', 'second', 'third') ORDER BY w.id
$$;
SELECT test.workload('first', 1) AS one, test.workload('second', 1) AS two, test.workload('third', 1) AS three \gset
SELECT count(federated_set_training(id, '{"recipe": "table"}')) FROM federated.workloads WHERE id IN (:one, :two);
SELECT test.with_token(test.enrolled(:one), 'SELECT federated.renew_token() ->> ''jti''') AS renewed \gset
SELECT * FROM test.accepts(:'renewed');
SELECT test.enrolled(:two) IS NOT NULL AS invited_again;
SELECT * FROM test.accepts(:'renewed');
SELECT federated.issue_token('ward', 'island', '1 day') ->> 'jti' AS unlimited \gset
SELECT * FROM test.accepts(:'unlimited');

-- Label counts are for the workload's owner, the administrator and the Island itself
SELECT test.accept(:one, 'a');
SELECT test.run_as('regress_a', 'SELECT federated_heartbeat(''{"data": {"first": {"examples": 40, "labels": {"hiv": 3}}, "note": 1}}'')') IS NOT NULL AS stated
FROM generate_series(1, 2);
SELECT detail FROM federated.events WHERE kind = 'island_changed';
CREATE VIEW test.first_data AS SELECT * FROM federated_site_data(:one);
GRANT SELECT ON test.first_data TO PUBLIC;
CREATE VIEW test.label_readers AS
SELECT source, string_agg(substr(role, 9), ', ' ORDER BY role COLLATE "C")
	FILTER (WHERE test.try(role, format('SELECT bool_or(t::text ~ ''hiv'') FROM %s t', source)) = 'true') AS readers
FROM unnest('{federated.islands,federated.island_details,federated_api.islands,federated.island_states(),federated.events,test.first_data}'::text[]) source,
	 unnest('{regress_admin,regress_creator,regress_other,regress_viewer,regress_auditor,regress_a,regress_b}'::text[]) role
GROUP BY source ORDER BY source COLLATE "C";
SELECT * FROM test.label_readers;
SELECT test.run_as('regress_a', 'SELECT federated_heartbeat(''{"data": {"first": {"examples": 40}, "note": 1}}'')') IS NOT NULL AS withdrawn;
SELECT count(readers) FROM test.label_readers;
