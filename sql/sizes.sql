-- Limits on what callers can store.
\pset format unaligned
\pset footer off
SELECT test.workload('sizes', 1) AS workload \gset
CREATE TABLE test.samples (what text, value jsonb);
INSERT INTO test.samples VALUES ('60 kB', to_jsonb(repeat('x', 60000))), ('70 kB', to_jsonb(repeat('x', 70000))), ('2 MB', to_jsonb(repeat('x', 2000000))),
	('1e308', '1e308'), ('1e100000', '1e100000'), ('1e-16000', '1e-16000'), ('300 times 1e300', to_jsonb(array_fill(1e300, '{300}')));
-- Not as literals, which would spell the numbers out
GRANT SELECT ON test.samples TO PUBLIC;
CREATE FUNCTION test.given(role name, call text, what text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.outcome(role, format('SELECT %s FROM test.samples WHERE what = %L', call, what)) $$;
SELECT what,
	   test.given('regress_a', $$federated_heartbeat(jsonb_build_object('v', value))$$, what) AS heartbeat,
	   test.given('regress_admin', $$federated_register_island(md5(what), jsonb_build_object('v', value))$$, what) AS register,
	   test.given('regress_creator', $$federated_create_workload('w ' || what, CASE jsonb_typeof(value) WHEN 'string' THEN jsonb_build_object('tags', jsonb_build_array(value))
			ELSE jsonb_build_object('minimum', (SELECT jsonb_object_agg(n, v) FROM jsonb_path_query(value, '$[*]') WITH ORDINALITY e (v, n))) END)$$, what) AS requirements,
	   test.given('regress_creator', format($$federated_start_session('s', %s, 1, jsonb_build_object('hyperparameters', jsonb_build_object('v', value)))$$, :workload), what) AS hyperparameters,
	   test.given('regress_creator', format($$federated_set_training(%s, jsonb_build_object('recipe', 'table', 'recipe_revision', 3, 'options', jsonb_build_object('v', value)))$$, :workload), what) AS training
FROM test.samples;
SELECT test.try('regress_a', format($$SELECT federated_heartbeat(jsonb_build_object('v', value)) FROM test.samples WHERE what = %L$$, what))
FROM unnest('{1e100000,300 times 1e300}'::text[]) what;
SELECT digits, federated.metrics_problem(jsonb_build_object('training', jsonb_build_object('loss', round(1 / 3.0, digits)))) FROM unnest('{1000,1001}'::integer[]) digits;
SELECT test.try('regress_creator', $$SELECT federated_create_workload('long', '{}', format('w(?#%s)', repeat('x', 1048576)))$$);

-- Names
SELECT what, test.outcome('regress_admin', format('SELECT federated_issue_token(%L, ''viewer'')', name)) AS token,
	   test.outcome('regress_admin', format('SELECT federated_grant_credits(%L, 1, ''note'')', name)) AS credits,
	   test.outcome('regress_admin', format('SELECT federated_set_island_account(''island-a'', %L)', name)) AS account
FROM (VALUES ('ordinary', U&'@Zo\00EB M\00FCller'), ('line break', E'a\nb'), ('escape', E'a\033[2J'), ('direction', U&'a\202Eb')) n (what, name);
SELECT test.try('regress_admin', format('SELECT federated_grant_credits(%L, 1, ''note'')', E'a\nb'));
-- An account of an earlier version can still be used
INSERT INTO federated.accounts (kind, holder) VALUES ('owner', E'a\nb');
SELECT test.outcome('regress_admin', format('SELECT federated_grant_credits(%L, 1, ''note'')', E'a\nb'));

-- Events of changed capabilities are purged by age, and all chains stay whole
CREATE VIEW test.changes AS
SELECT count(*) AS changes, (SELECT bool_and(ok) FROM federated_verify_events()) AS verified FROM federated.events WHERE kind = 'island_changed';
SELECT count(test.run_as('regress_b', format('SELECT federated_heartbeat(''{"load": %s}'')', n))) FROM generate_series(1, 20) n;
SELECT federated_purge_events('1 day');
SELECT * FROM test.changes;
SELECT federated_purge_events('0');
SELECT * FROM test.changes;
SELECT test.run_as('regress_b', 'SELECT federated_heartbeat(''{"load": 0}'')') IS NOT NULL AS changed;
SET federated.event_retention = 0;
SELECT federated.maintain() >= 0 AS maintained;
SELECT * FROM test.changes;
