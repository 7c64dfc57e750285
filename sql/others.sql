-- What each role learns of others, and what it can do to them.
\set SHOW_CONTEXT never
SELECT test.wake('abcd');
SELECT test.workload('others', 0) AS workload \gset
SELECT test.accept(:workload, 'abcd');

-- Of a mean over two, each could take its own value away: Islands see means over three or more, of all that a round tells
SELECT test.start('means', :workload, 2, '{"min_participants": 3, "max_participants": 3, "target": {"metric": "accuracy", "value": 0.5}}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 1, '{1}', '{"training": {"loss": 1}, "evaluation": {"accuracy": 0.1, "alone": 7}}'),
	   test.submit('b', :'sid', 1, '{1}', '{"training": {"loss": 2}, "evaluation": {"accuracy": 0.2}}'),
	   test.submit('c', :'sid', 1, '{1}', '{"training": {"loss": 3}, "evaluation": {"accuracy": 0.3}}');
CALL test.drive(:'sid');
SELECT test.submit('a', :'sid', 10, '{1}', '{"training": {"loss": 1}, "evaluation": {"accuracy": 0.8}}'),
	   test.submit('b', :'sid', 20, '{1}', '{"training": {"loss": 2}, "evaluation": {"accuracy": 0.9}}'),
	   test.run_as('regress_c', format('SELECT federated_decline_task(%s, ''file /data/meier.csv is locked'')', test.round(:'sid')));
CALL test.drive(:'sid');
SELECT test.evaluate('a', :'sid', 10, '{"evaluation": {"accuracy": 0.8}}'), test.evaluate('b', :'sid', 20, '{"evaluation": {"accuracy": 0.9}}'), test.pass_deadline(:'sid');
CALL test.drive(:'sid');
CREATE FUNCTION test.seen(session uuid) RETURNS TABLE (what text, query text) LANGUAGE sql AS $$
	VALUES ('rounds', format('SELECT string_agg(concat_ws('' '', round, total_samples, evaluation, training), ''; '' ORDER BY id) FROM federated_api.rounds WHERE session_id = %L', session)),
		   ('document', format('SELECT string_agg(concat_ws('' '', r ->> ''round'', r -> ''samples'', r -> ''evaluation'', r -> ''training''), ''; '')'
							   ' FROM json_array_elements(federated_session(%L) -> ''rounds'') r', session)),
		   ('sessions', format('SELECT concat_ws('', '', evaluation, reason) FROM federated_api.sessions WHERE id = %L', session)),
		   ('reason', format('SELECT federated_session(%L) ->> ''reason''', session)),
		   ('session_list', format('SELECT reason FROM federated.session_list WHERE id = %L', session)),
		   ('versions', format('SELECT string_agg(concat_ws('' '', round, metrics, provenance -> ''samples''), ''; '' ORDER BY version) FROM federated.versions WHERE session_id = %L', session)),
		   ('details', format('SELECT concat_ws('', '', stop_reason, best_value) FROM federated.session_list WHERE id = %L', session)),
		   ('columns', format('SELECT concat_ws('', '', reason, stop_reason, best_value) FROM federated.sessions WHERE id = %L', session)),
		   ('columns', format('SELECT string_agg(concat_ws('' '', round_no, total_samples, evaluation, training, few_reports), ''; '' ORDER BY id) FROM federated.rounds WHERE session_id = %L', session)),
		   ('columns', format('SELECT string_agg(concat_ws('' '', round_no, metrics, provenance -> ''samples''), ''; '' ORDER BY id) FROM federated.model_versions WHERE session_id = %L', session))
$$;
SELECT what, test.try('regress_a', query) AS island, test.try('regress_creator', query) AS creator FROM test.seen(:'sid') WHERE what <> 'columns';
-- The tables hold only what every reader of a row may see
SELECT test.try('regress_a', query) AS island, test.try('regress_admin', query) AS administrator FROM test.seen(:'sid') WHERE what = 'columns';
SELECT role, test.run_as(role, 'SELECT concat_ws('' '', (SELECT count(*) FROM federated.session_details), (SELECT count(*) FROM federated.round_details), (SELECT count(*) FROM federated.version_details))') AS details
FROM unnest('{regress_a,regress_other,regress_creator,regress_viewer}'::text[]) role;
-- and so it is with the error of a step, until a step succeeds
SELECT federated.record_failure(:'sid', 'XX000', 'update of island-b is damaged');
SELECT role, test.run_as(role, 'SELECT last_error FROM federated.sessions') AS sessions, test.run_as(role, 'SELECT last_error FROM federated.session_list') AS session_list
FROM unnest('{regress_a,regress_creator}'::text[]) role;
UPDATE federated.sessions SET last_error = NULL;
SELECT last_error, reason FROM federated.session_list;

-- Why others dropped out is not for Islands
SELECT test.start('dropped', :workload, 1, '{"min_participants": 3, "max_participants": 3}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.run_as('regress_' || x, format('SELECT federated_leave(%L, ''no patient called %s'')', :'sid', x)) FROM unnest('{a,b}'::text[]) x;
SELECT test.submit('c', :'sid', 1, '{1}');
CALL test.drive(:'sid');
SELECT what, test.try('regress_a', query) AS island, test.try('regress_c', query) AS another, test.try('regress_creator', query) AS creator
FROM test.seen(:'sid') WHERE what IN ('sessions', 'reason', 'session_list');
SELECT test.run_as('regress_c', format('SELECT reason FROM federated.sessions WHERE id = %L', :'sid')) AS in_the_table;

-- A restore screens each row again. That must add no details, which the dump has already, whatever the reason says
SELECT test.start('reworded', :workload, 1, '{}') AS sid \gset
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));
-- A row without a kind is one of an earlier release.
UPDATE federated.sessions SET kind = NULL, reason = 'no better loss than 1 than 2 than 3 for 4 rounds'
WHERE id = :'sid';
SELECT reason, federated.public_reason(reason) = reason AS stable, (federated.full_session(s)).reason AS whole FROM federated.sessions s WHERE id = :'sid';

-- Of versions between the rounds of others a creator knows nothing
SELECT role, test.run_as(role, format('SELECT string_agg(version::text, '','' ORDER BY version) FROM federated.versions WHERE workload_id = %s', :workload)) AS versions,
	   test.run_as(role, format('SELECT string_agg(version || '' from '' || import_version, '','' ORDER BY version) FROM federated.lineage WHERE workload_id = %s', :workload)) AS lineage
FROM unnest('{regress_creator,regress_other,regress_viewer}'::text[]) role;
SELECT test.run_as('regress_other', 'SELECT count(*) FROM federated.version_depths() d WHERE d.id NOT IN (SELECT v.id FROM federated.model_versions v)') AS hidden_depths;
SELECT v.id AS hidden FROM federated.model_versions v WHERE v.workload_id = :workload AND v.published_at IS NULL ORDER BY v.id LIMIT 1 \gset
SELECT test.refusal('regress_other', format('SELECT federated_model_card(%s)', :hidden)), test.outcome('regress_creator', format('SELECT federated_model_card(%s)', :hidden));

-- Nor can it have their weights, by a round that changes next to nothing
SELECT federated_share_workload(:workload, 'regress_other') IS NOT NULL AS shared;
CREATE FUNCTION test.begin_from(role text, workload bigint, version text, config jsonb DEFAULT '{}') RETURNS text LANGUAGE sql AS $$
	SELECT test.refusal(role, format('SELECT federated_start_session(''copy'', %s, 1, %L)', workload,
		'{"min_participants": 2, "max_participants": 2, "heartbeat_timeout": 86400, "seed": 1}'::jsonb || jsonb_build_object('base_version', version) || config))
$$;
SELECT version, regexp_replace(test.begin_from('regress_other', :workload, version), '^[-0-9a-f]{36}$', 'started') AS other, test.begin_from('regress_creator', :workload, version) ~ '^[-0-9a-f]{36}$' AS owner
FROM unnest('{2,3}'::text[]) version;
SELECT test.run_as('regress_creator', format('SELECT federated_tag_version(%s, 2, ''secret'')', :workload));
SELECT left(test.begin_from('regress_other', :workload, 'secret'), 5) AS by_tag;

-- Another's session carries a workload on, but only from the current version
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', s.id)) FROM federated.sessions s WHERE s.name = 'copy' AND s.owner_role = 'regress_creator';
SELECT test.run_as('regress_other', format('SELECT federated_cancel_session(%L)', s.id)) FROM federated.sessions s WHERE s.name = 'copy' AND s.owner_role = 'regress_other';
SELECT test.begin_from('regress_other', :workload, '3', '{"make_current": "always"}') AS first, test.begin_from('regress_other', :workload, '3', '{"make_current": "always"}') AS second \gset
CALL test.finish(:'first');
CALL test.finish(:'second');
SELECT name, test.status(id) FROM (VALUES ('first', :'first'::uuid), ('second', :'second')) s (name, id);
SELECT v.version AS current FROM federated.workload_heads h JOIN federated.model_versions v ON v.id = h.version_id WHERE h.workload_id = :workload;

-- Of others' versions a creator sees means and sums over three Islands or more, and its own sessions change nothing there
SELECT test.begin_from('regress_other', :workload, '3') AS third \gset
CALL test.drive(:'third');
SELECT test.submit(x, :'third', 1, '{1}', '{"evaluation": {"accuracy": 0}}') FROM unnest('{a,b}'::text[]) x;
CALL test.drive(:'third');
SELECT test.run_as('regress_other', format('SELECT federated_cancel_session(%L)', :'third'));
SELECT role, test.run_as(role, format('SELECT string_agg(concat_ws('' '', version, participants, samples, metrics), ''; '' ORDER BY version) FROM federated.cargos WHERE workload_id = %s', :workload)) AS cargos,
	   test.run_as(role, format('SELECT string_agg(concat_ws('' '', version, provenance -> ''samples'', metrics), ''; '' ORDER BY version) FROM federated.model_versions WHERE workload_id = %s AND published_at IS NOT NULL', :workload)) AS columns
FROM unnest('{regress_creator,regress_other,regress_viewer}'::text[]) role;

-- Other creators find the id of a differentially private session in no table, view or document
SELECT test.private(1, '{}', 0) AS sid \gset
SELECT test.submit(x, :'sid', 1, '{1}') FROM unnest('{a,b,c}'::text[]) x;
SELECT test.until_null(:'sid');
SELECT test.evaluate(x, :'sid', 1) FROM unnest('{a,b,c}'::text[]) x;
SELECT test.until_null(:'sid');
SELECT result_version_id AS result FROM federated.sessions WHERE id = :'sid' \gset
CREATE FUNCTION test.mentions(role name, session uuid, result bigint) RETURNS text LANGUAGE sql AS $$
	SELECT string_agg(source, ', ' ORDER BY source COLLATE "C")
	FROM (SELECT c.oid::regclass::text FROM pg_class c
		  WHERE c.relnamespace IN ('federated'::regnamespace, 'federated_api'::regnamespace) AND c.relkind IN ('r', 'v') AND has_table_privilege(role, c.oid, 'SELECT')
			AND (role = 'regress_other' OR c.relname ~ 'version|cargos|lineage')
		  UNION ALL SELECT format('federated_%s(%s)', name, result) FROM unnest('{statement,model_card,lineage}'::text[]) name) s (source)
	WHERE test.try(role, format('SELECT bool_or(strpos(t::text, %L) > 0) FROM %s t', session, source)) = 'true'
$$;
SELECT role, replace(test.mentions(role, :'sid', :result), :result::text, '') FROM unnest('{regress_other,regress_creator,regress_a}'::text[]) role;
-- The workload's owner finds it, also in the versions between the rounds of another creator's session
SELECT test.workload('shared', 0) AS shared \gset
SELECT federated_share_workload(:shared, 'regress_other') IS NOT NULL AS shared;
SELECT test.accept(:shared, 'abc');
SELECT test.run_as('regress_other', format('SELECT federated_start_session(''private'', %s, 3, %L)', :shared,
	'{"min_participants": 3, "heartbeat_timeout": 86400, "dp_sigma": 10, "dp_clip_norm": 5, "dp_delta": 1e-5, "keep_versions": "last"}')) AS sid \gset
SELECT test.until_null(:'sid');
SELECT test.submit(x, :'sid', 1, '{1}') FROM unnest('{a,b,c}'::text[]) x;
SELECT test.until_null(:'sid');
SELECT test.submit(x, :'sid', 1, '{1}') FROM unnest('{a,b,c}'::text[]) x;
SELECT test.until_null(:'sid');
SELECT test.submit(x, :'sid', 1, '{1}') FROM unnest('{a,b,c}'::text[]) x;
SELECT federated.advance(:'sid');
SELECT current_version_id AS unpublished FROM federated.sessions WHERE id = :'sid' \gset
SELECT role, replace(test.mentions(role, :'sid', :unpublished), :unpublished::text, '') FROM unnest('{regress_creator,regress_viewer}'::text[]) role;
SELECT test.run_as('regress_other', format('SELECT string_agg(status, '', '' ORDER BY version) FROM federated.versions WHERE session_id = %L', :'sid')) AS own;
SELECT test.run_as('regress_other', format('SELECT federated_cancel_session(%L)', :'sid'));

-- Who has left for good keeps the models that were there, and gets none that came later
SELECT test.start('left', :workload, 2, '{"min_participants": 3, "max_participants": 3, "min_updates": 2}') AS sid \gset
CALL test.drive(:'sid');
SELECT test.submit(x, :'sid', 1, '{1}') FROM unnest('{a,b,c}'::text[]) x;
CALL test.drive(:'sid');
SELECT current_version_id AS before FROM federated.sessions WHERE id = :'sid' \gset
SELECT test.run_as('regress_c', format('SELECT federated_leave(%L)', :'sid'));
SELECT test.submit(x, :'sid', 1, '{1}') FROM unnest('{a,b}'::text[]) x;
CALL test.drive(:'sid');
SELECT current_version_id AS later FROM federated.sessions WHERE id = :'sid' \gset
SELECT role, test.outcome(role, format('SELECT federated_model_slice(%s, 0)', :later)) AS later FROM unnest('{regress_a,regress_c}'::text[]) role;
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'sid'));

-- What an Island has, and why it is suspended, is not for creators
SELECT test.run_as('regress_creator', 'SELECT federated_create_workload(''large'', ''{"minimum": {"memory_gb": 64}}'')') AS large \gset
SELECT test.accept(:large, 'abc');
SELECT test.run_as('regress_a', 'SELECT federated_heartbeat(''{"memory_gb": 17}'')') IS NOT NULL AS stated;
SELECT test.run_as('regress_admin', 'SELECT federated_suspend_island(''island-b'', ''a stolen laptop'')');
SELECT test.run_as('regress_creator', format('SELECT string_agg(host_id || '' '' || reason, ''; '') FROM federated_eligible_islands(%s) WHERE host_id IN (''island-a'', ''island-b'')', :large));

-- A suspended one brings no key, and cannot use an invitation either
SELECT test.outcome('regress_b', $$SELECT federated_enroll_identity('island-b', sha256('b'))$$) AS first_key;
SELECT federated_invite_island('island-b') AS invitation \gset
SET SESSION AUTHORIZATION federated_authenticator;
SET ROLE federated_invited;
SELECT set_config('request.jwt.claims', convert_from(decode(rpad(translate(split_part(:'invitation', '.', 2), '-_', '+/'),
	(length(split_part(:'invitation', '.', 2)) + 3) / 4 * 4, '='), 'base64'), 'UTF8'), false) IS NOT NULL AS invited;
SELECT federated.enroll('{"memory_gb": 99}');
RESET SESSION AUTHORIZATION;
RESET request.jwt.claims;
SELECT test.run_as('regress_admin', 'SELECT federated_reinstate_island(''island-b'')');

-- Texts of others are one line, which neither a terminal nor a spreadsheet obeys
SELECT federated.one_line(given) FROM unnest(ARRAY['plain – числа', E'two\nlines', E'\033[2Jclear', U&'C1 \009b2J', U&'turned \202Eround', '=1+2', '+1', '- a list']) given;
SELECT test.refusal('regress_creator', format('SELECT federated_create_workload(%L)', name)) FROM unnest(ARRAY[E'a\nb', '=1+2', '1']) name;
SELECT test.start(E'a\033[1mb\n=', :workload, 1) AS sid \gset
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L, %L)', :'sid', E'=1\n2'));
SELECT name, reason FROM federated.sessions WHERE id = :'sid';
-- A session's name is stored as typed, and quoted only in CSV
SELECT test.start('=1+2', :workload, 1) AS formula \gset
SELECT name FROM federated_api.sessions WHERE id = :'formula';
SET request.headers = '{"accept": "text/csv"}';
SELECT name FROM federated_api.sessions WHERE id = :'formula';
RESET request.headers;
SELECT federated_cancel_session(:'formula');
-- A number is the id of a workload, also where an older version let one be called so
INSERT INTO federated.workloads (name, owner_role) VALUES (:'workload', 'regress_other');
SELECT test.run_as('regress_creator', format('SELECT federated_ensure_workload(%L) ->> ''workload_id''', :'workload'))::bigint = :workload AS by_id;

-- One Island can put its own session in doubt, not those of others; two of different owners, the server
SELECT test.start('doubted', :workload, 9, '{"min_participants": 3, "dp_sigma": 5}') AS sid, test.start('beside it', :workload, 9, '{"min_participants": 3, "dp_sigma": 5}') AS beside \gset
CALL test.drive(:'sid');
CALL test.drive(:'beside');
CREATE FUNCTION test.remember(island text, session uuid, round integer) RETURNS text LANGUAGE sql AS $$
	SELECT test.run_as('regress_' || $1, format('SELECT federated_remember_round(%L, %s)', $2, $3))
$$;
SELECT test.run_as('regress_d', format('SELECT federated_leave(%L)', :'beside'));
SELECT test.remember('d', :'beside', 5) AS left_before, federated.advance(:'beside');
SELECT test.remember('a', :'sid', 5) AS news, test.remember('a', :'sid', 5) AS again;
SELECT federated.advance(:'sid') AS doubted, federated.advance(:'beside') AS beside;
SELECT test.run_as('regress_admin', format('SELECT federated_charge_lost_rounds(%L, 5, ''restored'')', :'sid')), test.run_as('regress_creator', format('SELECT federated_resume_session(%L)', :'sid'));
SELECT test.remember('b', :'sid', 5) AS agrees;
SELECT federated.advance(:'sid') AS settled, federated.advance(:'beside') AS beside;
SELECT test.remember('c', :'sid', 5) AS too;
SELECT count(*) AS restores FROM federated.homes WHERE restored;
