-- What each role sees and may do. docs/reference/security.md is made of the two tables at the end. test/t/067_access.pl asks
-- the same over HTTP.
--
-- Two creators have the same: a workload, sessions of each kind, and Islands, of which a and d take part with one of them
-- alone. What a role can do with the first creator's is called own, and with both all.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
\set SHOW_CONTEXT never
SET federated.trash_retention = '1d';
-- Arrays are described as such over HTTP
SELECT c.relname AS view, a.attname AS "column", federated.openapi_schemas() #>> ARRAY[initcap(c.relname), 'properties', a.attname, 'items', 'type'] AS array_of
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid JOIN pg_type t ON t.oid = a.atttypid AND t.typcategory = 'A'
WHERE c.relnamespace = 'federated_api'::regnamespace AND c.relkind = 'v' ORDER BY 1, 2;
SELECT test.wake('abcd');

-- The scenes ----------------------------------------------------------------------------
CREATE TABLE test.scenes (place integer PRIMARY KEY, creator text, island text, others text[], workload bigint, version bigint, open uuid, closed uuid, masked uuid, update_id bigint);
INSERT INTO test.scenes VALUES (1, 'regress_creator', 'a', '{b,c}'), (2, 'regress_other', 'd', '{b,c}');

CREATE FUNCTION test.begin(scene test.scenes, name text, config jsonb) RETURNS uuid LANGUAGE plpgsql AS $$
DECLARE
	sid uuid := test.run_as(scene.creator, format('SELECT federated_start_session(%L, %s, 1, %L)', name, scene.workload,
		'{"min_participants": 3, "max_participants": 3, "heartbeat_timeout": 86400, "seed": 1}'::jsonb || config));
BEGIN
	PERFORM test.until_null(sid);
	RETURN sid;
END
$$;
CREATE FUNCTION test.all_submit(scene test.scenes, session uuid) RETURNS void LANGUAGE sql AS $$
	SELECT test.submit(x, session, 1, '{1}', '{"training": {"loss": 1}}') FROM unnest(scene.others || scene.island) x
$$;

CREATE FUNCTION test.delete_workload(creator text, name text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	workload CONSTANT text := test.run_as(creator, format('SELECT federated_create_workload(%L)', name));
BEGIN
	PERFORM test.run_as(creator, format('SELECT federated_import_model(%s, %L)', workload, test.model(0)));
	RETURN test.run_as(creator, format('SELECT federated_delete_workload(%s, true)', workload));
END
$$;
CREATE FUNCTION test.play(scene test.scenes) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	session uuid;
BEGIN
	scene.workload := test.run_as(scene.creator, format('SELECT federated_create_workload(%L)', 'of ' || scene.creator));
	PERFORM test.run_as(scene.creator, format('SELECT federated_import_model(%s, %L)', scene.workload, test.model(0)));
	PERFORM test.accept(scene.workload, array_to_string(scene.others || scene.island, ''));
	PERFORM test.run_as('regress_admin', format('SELECT federated_grant_credits(%L, 100, ''a test'')', scene.creator));
	PERFORM test.run_as('regress_admin', format('SELECT federated_approve_samples(%L, 5)', 'island-' || scene.island));
	PERFORM test.run_as('regress_admin', format('SELECT federated_enroll_identity(%L, sha256(%L))', 'island-' || scene.island, scene.island));
	PERFORM test.run_as('regress_admin', format('SELECT federated_issue_token(%L, ''creator'')', 'a token of ' || scene.creator));
	PERFORM test.run_as('regress_admin', format('SELECT federated_invite_island(%L)', 'island-' || scene.island));
	PERFORM test.delete_workload(scene.creator, 'deleted by ' || scene.creator);
	PERFORM test.run_as(scene.creator, format('SELECT federated_set_price(%s, ''{"per_round": 1}'')', scene.workload));

	scene.closed := test.begin(scene, 'closed', '{"budget": 10}');
	PERFORM secret FROM test.subscribe(scene.creator, scene.closed) secret;
	PERFORM test.all_submit(scene, scene.closed), test.until_null(scene.closed);
	PERFORM test.evaluate(x, scene.closed, 1, jsonb_build_object('evaluation', jsonb_build_object('loss', 1, 'of ' || x, 1))) FROM unnest(scene.others || scene.island) x;
	PERFORM test.until_null(scene.closed);
	scene.version := (SELECT s.result_version_id FROM federated.sessions s WHERE s.id = scene.closed);
	PERFORM test.run_as(scene.creator, format('SELECT federated_tag_version(%s, 2, ''good'')', scene.workload));

	session := test.begin(scene, 'private', '{"dp_sigma": 9, "budget": 10}');
	PERFORM test.all_submit(scene, session), test.until_null(session);
	scene.masked := test.begin(scene, 'masked', '{"secure_aggregation": true, "secagg_mode": "semi_honest", "budget": 10}');
	PERFORM test.run_as('regress_' || scene.island, format('SELECT federated_secagg_advertise(%L, 1, 1, substr(sha512(''a'') || sha512(''b''), 1, 112))', scene.masked));
	session := test.begin(scene, 'aggregating', '{"budget": 10}');
	PERFORM test.all_submit(scene, session), federated.advance(session);
	INSERT INTO federated.chunks VALUES (test.round(session), 0, 1, now(), now(), 0, 0, 0);
	INSERT INTO federated.upper_rounds (session_id, round_no, kind, digest) VALUES (session, 1, 'train', sha256(''));

	scene.open := test.begin(scene, 'open', '{"budget": 10}');
	UPDATE federated.sessions s SET total_rounds = 5 WHERE s.id = scene.open;
	PERFORM test.submit(scene.island, scene.open, 1, '{1, 2, 3}'); -- too long, and refused
	scene.update_id := test.run_as('regress_' || scene.island, format('SELECT federated_begin_update(%s, sha256('''')) ->> ''update_id''', test.round(scene.open)));
	INSERT INTO federated.spare_heartbeats SELECT i.id, 0, now() FROM federated.islands i WHERE i.host_id = 'island-' || scene.island;
	-- As a node keeps it
	EXECUTE format('CREATE TABLE federated.%I AS SELECT 0::bigint AS vector_id, -1 AS page_no, convert_to(%L, ''UTF8'') AS data',
				   federated.update_relation(scene.update_id), json_build_object('role', 'regress_' || scene.island));
	UPDATE test.scenes s SET workload = scene.workload, version = scene.version, open = scene.open, closed = scene.closed, masked = scene.masked, update_id = scene.update_id
	WHERE s.place = scene.place;
END
$$;
CREATE FUNCTION test.subscribe(creator text, session uuid) RETURNS text LANGUAGE sql AS $$
	SELECT test.run_as(creator, format('SELECT secret FROM federated_subscribe(''https://receiver.example/'', ''{*}'', %L)', session))
$$;
SELECT test.play(s) FROM test.scenes s ORDER BY place;
SELECT federated_set_training(workload, jsonb_build_object('recipe', 'chat', 'base', jsonb_build_object(
		   'name', 'empty', 'files', jsonb_build_object('f', encode(sha256(''), 'hex'))))),
	   federated_begin_base(workload, '{"f": 0}') ->> 'status', federated_commit_base(workload) ->> 'status'
FROM test.scenes;
CREATE OR REPLACE FUNCTION federated.lies_on_nodes(relation name) RETURNS boolean LANGUAGE sql STABLE AS $$
	SELECT relation IN (SELECT federated.update_relation(s.update_id) FROM test.scenes s)
$$;
INSERT INTO federated.homes (data_directory, timeline, restored, reason, noticed_by) SELECT 'x', 1, false, 'a test', 'x' WHERE NOT EXISTS (SELECT FROM federated.homes);

-- Who looks at them ---------------------------------------------------------------------
CREATE TABLE test.people AS
SELECT p.*, convert_from(decode(rpad(part, (length(part) + 3) / 4 * 4, '='), 'base64'), 'UTF8') AS claims
FROM (SELECT p.*, federated_issue_token(subject, role) AS token
	  FROM (VALUES (1, 'admin', 'regress_admin'::name, 'regress_admin'), (2, 'auditor', 'regress_auditor', 'regress_auditor'),
				   (3, 'viewer', 'regress_viewer', 'regress_viewer'), (4, 'creator', 'regress_creator', 'regress_creator'),
				   (5, 'island', 'regress_a', 'island-a')) p (place, role, login, subject)) p,
	 translate(split_part(token, '.', 2), '-_', '+/') part;

-- As PostgREST does it for a token, or as a login. Nothing that the query does stays.
CREATE FUNCTION test.error(code text, message text) RETURNS text LANGUAGE sql AS $$
	SELECT code || ': ' || regexp_replace(message, '"[^"]*"|[-0-9a-f]{36}|\d+', 'X', 'g')
$$;
CREATE FUNCTION test.ask(person test.people, by_token boolean, query text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	answer text;
BEGIN
	IF by_token THEN
		PERFORM set_config('request.jwt.claims', person.claims, true);
		SET LOCAL SESSION AUTHORIZATION federated_authenticator;
		EXECUTE format('SET LOCAL ROLE federated_%s', person.role);
	ELSE
		EXECUTE format('SET LOCAL SESSION AUTHORIZATION %I', person.login);
	END IF;
	EXECUTE query INTO answer;
	RAISE EXCEPTION USING ERRCODE = 'ASKED', MESSAGE = coalesce(nullif(answer, ''), 'nothing');
EXCEPTION WHEN OTHERS THEN
	RETURN CASE SQLSTATE WHEN 'ASKED' THEN SQLERRM
						 WHEN 'PGRST' THEN test.error(SQLERRM::json ->> 'code', SQLERRM::json ->> 'message')
						 ELSE test.error(SQLSTATE, SQLERRM) END;
END
$$;

UPDATE federated.islands SET capabilities = capabilities || '{"data": {"w": {"labels": {"ill": 3}}}}';
INSERT INTO federated.record_charges VALUES (gen_random_uuid(), 0, '{}', 0);

-- Rows of tables and views -----------------------------------------------------------------
CREATE FUNCTION test.rows_seen(relation regclass, person test.people, by_token boolean) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	query CONSTANT text := format('SELECT count(*) FROM %s', relation);
	seen text := test.ask(person, by_token, query);
	there bigint;
BEGIN
	EXECUTE query INTO there;
	RETURN CASE WHEN there = 0 THEN 'not tried' WHEN seen = '0' OR seen LIKE '42501%' THEN '-' WHEN seen = there::text THEN 'all'
				WHEN seen ~ '\D' THEN seen WHEN person.role IN ('creator', 'island') THEN 'own' ELSE 'all but private' END;
END
$$;
CREATE TABLE test.relations AS
SELECT c.oid::regclass AS relation FROM pg_class c
WHERE c.relnamespace IN ('federated'::regnamespace, 'federated_api'::regnamespace) AND c.relkind IN ('r', 'v')
  AND EXISTS (SELECT FROM pg_attribute a, test.people p WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped
			  AND has_column_privilege('federated_' || p.role, c.oid, a.attnum, 'SELECT'));
CREATE TABLE test.seen AS
SELECT r.relation, p.place, p.role, test.rows_seen(r.relation, p, false) AS by_login, test.rows_seen(r.relation, p, true) AS by_token FROM test.relations r, test.people p;

-- Calls about the first creator's things, and about the other's -----------------------------------
CREATE FUNCTION test.argument(name text, type text, scene test.scenes, function text) RETURNS text LANGUAGE sql AS $$
	SELECT CASE
		WHEN function ~ 'revoke_token' THEN (SELECT t.jti FROM federated.tokens t WHERE t.subject = 'a token of ' || scene.creator)::text
		WHEN function ~ 'replay_webhook' THEN (SELECT min(d.id::text) FROM federated.webhook_deliveries d JOIN federated.webhooks w ON w.id = d.webhook_id WHERE w.owner_role = scene.creator)
		WHEN function ~ 'webhook|unsubscribe' AND type = 'bigint' THEN (SELECT w.id FROM federated.webhooks w WHERE w.owner_role = scene.creator)::text
		WHEN type = 'federated.workload_ref' THEN 'of ' || scene.creator
		WHEN type = 'federated.session_ref' OR name = 'short_id'
			THEN left(CASE WHEN function ~ 'delete_session' THEN scene.closed ELSE scene.open END::text, 8)
		WHEN type = 'uuid' THEN CASE WHEN function ~ 'delete_session' THEN scene.closed WHEN function ~ 'secagg' THEN scene.masked ELSE scene.open END::text
		WHEN function ~ 'remember_round' THEN '5'
		WHEN function ~ 'undelete' THEN 'deleted by ' || scene.creator
		WHEN function ~ 'put_slice_here' AND name = 'slice' THEN '0'
		WHEN name IN ('workload_id', 'base_workload_id') THEN scene.workload::text
		WHEN name IN ('version_id', 'other_version_id') THEN scene.version::text
		WHEN name = 'file_id' THEN (SELECT f.id FROM federated.base_files f WHERE f.workload_id = scene.workload)::text
		WHEN name = 'round_id' THEN test.round(scene.open)::text
		WHEN name = 'update_id' THEN scene.update_id::text
		WHEN name = 'workload' OR function ~ 'find_workload' THEN 'of ' || scene.creator
		WHEN name = 'url' THEN 'https://receiver.example/'
		WHEN name = 'events' THEN '{*}'
		WHEN name IN ('digest', 'sha256') THEN CASE type WHEN 'text' THEN '' ELSE '\x' END || encode(sha256(''), 'hex')
		WHEN name = 'adv' THEN '\x' || repeat('00', 112)
		WHEN name = 'signature' THEN '\x' || repeat('00', 64)
		WHEN name = 'owners' THEN '{1}'
		WHEN name IN ('host_id', 'partner') THEN 'island-' || scene.island
		WHEN name = 'tag' THEN 'good'
		WHEN name = 'version' THEN '1'
		WHEN name = 'fed_version' THEN '1.0.0'
		WHEN type = 'date' THEN '2999-01-31'
		WHEN type = 'interval' THEN '1 day'
		WHEN type IN ('json', 'jsonb') THEN '{}'
		WHEN type LIKE '%[]' THEN '{}'
		WHEN type = 'bytea' THEN '\x00'
		WHEN type IN ('integer', 'bigint', 'numeric', 'double precision') THEN '1'
		ELSE 'x' END
$$;
-- Those that HTTP offers take texts, and their comments say for which types. twin: there is one in SQL by this name.
CREATE TABLE test.functions AS
SELECT p.oid::regprocedure AS function, CASE WHEN http THEN '/rpc/' ELSE '' END || p.proname AS name, http,
	   p.proargnames IS NULL AND p.proargtypes[0] = 'bytea'::regtype AS takes_bytes,
	   http AND EXISTS (SELECT FROM pg_proc t WHERE t.pronamespace = e.extnamespace AND t.proname = 'federated_' || p.proname) AS twin
FROM pg_proc p JOIN pg_depend d ON d.objid = p.oid AND d.deptype = 'e' AND d.classid = 'pg_proc'::regclass
JOIN pg_extension e ON e.oid = d.refobjid AND e.extname = 'federated'
CROSS JOIN LATERAL (SELECT p.pronamespace = 'federated_api'::regnamespace) h (http)
WHERE p.prokind = 'f' AND (p.pronamespace = e.extnamespace OR http AND p.proargtypes[0] IS DISTINCT FROM 'json'::regtype)
  AND EXISTS (SELECT FROM test.people x WHERE has_function_privilege('federated_' || x.role, p.oid, 'EXECUTE'));
CREATE FUNCTION test.arguments(f test.functions, scene test.scenes) RETURNS TABLE (name text, type text, value text) LANGUAGE sql AS $$
	SELECT a.name, a.type, test.argument(a.name, a.meant, scene, f.name)
	FROM (SELECT p.proargnames[i + 1], format_type(p.proargtypes[i], NULL), format_type(p.proargtypes[i], NULL)
		  FROM pg_proc p, generate_series(0, p.pronargs - 1) i
		  WHERE p.oid = f.function AND NOT f.http AND (i < p.pronargs - p.pronargdefaults OR p.proargtypes[i] = 'uuid'::regtype)
		  UNION ALL
		  SELECT o.name, 'text', o.type FROM federated.openapi_fields(substring(obj_description(f.function, 'pg_proc') FROM E'\nArguments: (.*)')) o
		  WHERE f.http AND (o.preset IS NULL OR o.type = 'uuid')) a (name, type, meant)
$$;
CREATE FUNCTION test.headers(scene test.scenes) RETURNS jsonb LANGUAGE sql AS $$
	SELECT jsonb_object_agg('x-federated-' || header, test.argument(name, 'text', scene, ''))
		|| '{"x-federated-metrics": "{}", "x-federated-slice": "0", "x-federated-samples": "1", "x-federated-section": "vector"}'
	FROM (VALUES ('update', 'update_id'), ('round', 'round_id'), ('version', 'version_id'), ('workload', 'workload_id'), ('file', 'file_id'), ('digest', 'digest')) h (header, name)
$$;
CREATE FUNCTION test.call_of(f test.functions, scene test.scenes) RETURNS text LANGUAGE sql AS $$
	SELECT format('SELECT %s(%s)::text FROM set_config(''request.headers'', %L, true)', f.function::oid::regproc,
				  CASE WHEN f.takes_bytes THEN '''\x00''' ELSE (SELECT string_agg(format('%I => %L::%s', a.name, a.value, a.type), ', ') FROM test.arguments(f, scene) a) END,
				  test.headers(scene))
$$;
CREATE TABLE test.calls AS SELECT f.*, test.call_of(f, mine) AS mine, test.call_of(f, theirs) AS others
FROM test.functions f, test.scenes mine, test.scenes theirs WHERE mine.place = 1 AND theirs.place = 2;
CREATE TABLE test.done AS
SELECT c.function, c.name, c.http, c.twin, p.place, p.role, by_token, has_function_privilege('federated_' || p.role, c.function, 'EXECUTE') AS granted,
	   test.ask(p, by_token, c.mine) AS mine, test.ask(p, by_token, c.others) AS others
FROM test.calls c, test.people p, unnest('{f,t}'::boolean[]) by_token WHERE by_token OR NOT c.http;
CREATE VIEW test.can AS
SELECT function, name, http, twin, place, role, by_token, CASE
	WHEN NOT granted OR mine = others AND others ~ '^(42501|P0002)' THEN '-'
	WHEN mine <> others AND others ~ '^(42501|P0002|nothing|false)|not_participant|"forgotten" : false' THEN 'own'
	ELSE 'all' END AS what
FROM test.done;

-- What a role may do by a login and not by a token, or the other way round. Nodes know Islands by their logins only
SELECT relation, role, by_login, by_token FROM test.seen WHERE by_login <> by_token ORDER BY relation::text COLLATE "C", place;
SELECT l.name, l.role, l.what AS by_login, t.what AS by_token
FROM test.can l JOIN test.can t USING (function, role) WHERE NOT l.by_token AND t.by_token AND l.what <> t.what ORDER BY l.name COLLATE "C", l.place;
-- What it may do by a function that HTTP offers and not by the one of this name in SQL, or the other way round
SELECT h.name, h.role, h.what AS by_http, s.what AS by_sql
FROM test.can h JOIN test.can s ON s.role = h.role AND s.by_token AND s.name = replace(h.name, '/rpc/', 'federated_')
WHERE h.http AND h.what <> s.what ORDER BY h.name COLLATE "C", h.place;

-- Both tables: a new view, table or function is a new line, which has to be right
SELECT replace(relation::text, 'federated.', '') AS relation, max(by_login) FILTER (WHERE role = 'admin') AS admin,
	   max(by_login) FILTER (WHERE role = 'auditor') AS auditor, max(by_login) FILTER (WHERE role = 'viewer') AS viewer,
	   max(by_login) FILTER (WHERE role = 'creator') AS creator, max(by_login) FILTER (WHERE role = 'island') AS island
FROM test.seen GROUP BY relation ORDER BY relation::text COLLATE "C";
SELECT DISTINCT name COLLATE "C" AS function, admin, auditor, viewer, creator, island
FROM (SELECT name, max(what) FILTER (WHERE role = 'admin') AS admin, max(what) FILTER (WHERE role = 'auditor') AS auditor,
			 max(what) FILTER (WHERE role = 'viewer') AS viewer, max(what) FILTER (WHERE role = 'creator') AS creator,
			 max(what) FILTER (WHERE role = 'island') AS island
	  FROM test.can WHERE by_token = http AND NOT twin GROUP BY function, name) f ORDER BY 1;
