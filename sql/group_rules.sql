-- What each function, config key, setting and view that takes or lists an Island means for a group and for a member.
-- docs/reference/groups.md is made of the table at the end.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
\set SHOW_CONTEXT never
SELECT federated_remove_island('island-c'), federated_remove_island('island-d'), federated_register_group('acme', 3, 'regress_c');

CREATE FUNCTION test.act(who text, query text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	answer text;
BEGIN
	PERFORM set_config('federated_group.member', CASE WHEN who LIKE 'acme.%' THEN who ELSE '' END, true);
	answer := test.run_as(CASE WHEN who LIKE 'acme%' THEN 'regress_c' ELSE 'regress_' || right(who, 1) END, query);
	PERFORM set_config('federated_group.member', '', true);
	RETURN answer;
END
$$;
CREATE FUNCTION test.call(who text, call text, VARIADIC arguments text[] DEFAULT '{}') RETURNS text LANGUAGE sql AS $$
	SELECT test.act(who, format('SELECT federated_' || call, VARIADIC arguments))
$$;
CREATE FUNCTION test.sid(name text) RETURNS uuid LANGUAGE sql SECURITY DEFINER AS $$ SELECT s.id FROM federated.sessions s WHERE s.name = $1 $$;
ALTER FUNCTION test.round(uuid) SECURITY DEFINER;
CREATE FUNCTION test.begin(name text, config jsonb, rounds integer DEFAULT 1) RETURNS text LANGUAGE sql AS $$
	SELECT test.until_null(test.start(name, federated_find_workload('w'), rounds, config))
$$;
-- The Islands that take part in a new session
CREATE FUNCTION test.recruits(config jsonb) RETURNS text LANGUAGE sql AS $$
	SELECT test.begin('new', '{"min_participants": 1}' || config);
	SELECT test.participants(test.sid('new'));
$$;
-- Everybody sends an update of 1,000 samples, and the round closes
CREATE FUNCTION test.train(session text) RETURNS text LANGUAGE sql AS $$
	SELECT test.call(i.host_id, 'submit_update(%s, %L, 1000)', test.round(test.sid(session))::text, test.f32(1)::text)
	FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id WHERE t.round_id = test.round(test.sid(session)) ORDER BY i.id;
	SELECT test.until_null(test.sid(session));
$$;

-- Two members and two single Islands, in a paid, a differentially private and a securely aggregated session
CREATE TABLE test.trainers AS SELECT unnest('{acme.1,acme.2,island-a,island-b}'::text[]) AS host_id;
SELECT test.workload('w', 0) AS w, test.workload('recipe', 0) AS recipe \gset
SELECT federated_set_training(:recipe, '{"recipe": "table", "recipe_revision": 3}'), federated_grant_credits('regress_creator', 1000, 'a test') > 0;
SELECT test.call('acme', 'add_member(''acme.1'')'), test.call('acme', 'add_member(''acme.2'')'), test.call('acme', 'heartbeat()') > '';
SELECT count((test.call(host_id, 'heartbeat(''{"data": {"w": {"examples": 7}}}'')'), test.call(host_id, 'accept_workload(%s, 1000)', :'w'),
			  test.call(host_id, 'enroll_identity(%1$L, sha256(%1$L))', host_id))) FROM test.trainers;
\set price '"price": {"per_thousand_samples": 1, "max_samples": 1000}, "budget": 10'
SELECT test.begin('private', ('{"dp_sigma": 9, ' || :'price' || '}')::jsonb), test.train('private');
SELECT test.begin('open', ('{' || :'price' || '}')::jsonb, 5), test.begin('masked', '{"secure_aggregation": true, "secagg_mode": "active"}');
SELECT count(test.call(host_id, 'report_trust('''')')) FROM test.trainers;
SELECT count(test.call(host_id, 'submit_update(%s, %L, 1)', test.round(test.sid('open'))::text, test.f32(1, 2)::text)) AS too_long FROM test.trainers;

-- The rules. A probe runs for a single Island, a member and a group, whose name is $who, and for each of the row's entries.
-- $it is the Island that should feel the effect: the member, if $who is the group. A name stands for the SQL function
-- federated_NAME and for the endpoint that calls it.
CREATE TABLE test.rules (place serial, entries text[], for_group text, for_member text, probe text);
INSERT INTO test.rules (entries, for_group, for_member, probe) VALUES
('{register_group}', 'changes its cap', 'refused: it is not a group', $$
	SELECT federated_register_group($who, 9); SELECT max_islands FROM federated.islands WHERE host_id = $who $$),
('{register_island}', 'refused: the name is taken. A new name with its prefix is not a member, and gets a warning', NULL, $$
	SELECT federated_register_island($who || '.x'); SELECT federated_register_island($who) $$),
('{suspend_island}', 'suspends all members', NULL, $$
	SELECT federated_suspend_island($who, 'spam'); SELECT test.until_null(test.sid('open'));
	SELECT concat_ws(', ', (SELECT p.status || ' ' || p.reason FROM federated_api.participants p WHERE p.session_id = test.sid('open') AND p.host_id = $it),
		(SELECT e.reason FROM federated_eligible_islands(federated_find_workload('w')) e WHERE e.host_id = $it),
		(SELECT s.state || ': ' || s.suspend_reason FROM federated.island_states() s WHERE s.host_id = $it),
		(SELECT i.suspend_reason FROM federated_api.islands i WHERE i.host_id = $it AND i.suspended_at IS NOT NULL),
		'invited ' || (strpos(test.recruits('{}'), $it) > 0),
		'key listed ' || (strpos(test.call('island-b', 'identity_keys(federated_find_workload(''w''))'), encode(sha256($it), 'hex')) > 0)) $$),
('{reinstate_island}', 'reinstates the members, except those that were suspended themselves', 'ends its own suspension; warns if its group is suspended', $$
	SELECT federated_suspend_island($who, 'spam'), federated_reinstate_island($who);
	SELECT state FROM federated.island_states() WHERE host_id = $it $$),
('{remove_island}', 'refused while it has members', NULL, $$ SELECT federated_remove_island($who) $$),
('{approve_samples}', 'caps each member', 'the lower of its own cap and the group''s applies, with a warning if that is the group''s', $$
	SELECT federated_approve_samples($who, 100); SELECT test.train('open');
	SELECT format('shown %s, counted %s, paid %s',
		test.run_as('regress_creator', format('SELECT approved_samples FROM federated_api.participants WHERE host_id = %L', $it)), u.counted_samples, l.amount)
	FROM federated.updates u JOIN federated.islands i ON i.id = u.island_id JOIN federated.ledger l USING (round_id, island_id)
	WHERE i.host_id = $it AND u.state = 'accepted' AND l.session_id = test.sid('open') $$),
('{set_island_account}', 'pays the members'' earnings to this owner', 'its own owner takes precedence. With NULL the group''s applies, with a warning', $$
	SELECT federated_set_island_account($who, 'corp'); SELECT test.train('open');
	SELECT to_holder || ', audit findings ' || (SELECT count(*) FROM federated_audit_ledger())
	FROM federated.ledger_entries WHERE host_id = $it AND session_id = test.sid('open') $$),
('{grant_credits}', 'credits its own account', NULL, $$
	SELECT federated_grant_credits($who, 50, 'a gift', 'island'); SELECT test.act($who, 'SELECT credits >= 50 FROM federated.balances') $$),
('{enroll_identity}', 'refused: each member has a key', NULL, $$ SELECT 'enrolled' FROM federated_enroll_identity($who, sha256('new'), true) $$),
(ARRAY['invite_island($who)', 'issue_token($who, ''island'')'], 'gives a token that can act as every member',
	'gives a token for this member alone, which is refused while it is retired or its group is suspended', $$
	SELECT federated_$entry; SELECT count(*) FROM federated_api.tokens WHERE host_id = $who $$),
('{invite_site,invited_sites}', 'invites all members. An owner cannot invite a name with its prefix', 'refused: invite the group', $$
	SELECT federated_invite_site(federated_find_workload('recipe'), $who);
	SELECT host_id FROM federated.invited_sites(federated_find_workload('recipe')) $$),
('{create_invitation}', 'invites all members, and returns its cap. `max_islands` changes the cap, unless the invitation is refused', 'refused: invite the group', $$
	SELECT format('cap %s, notice %s', coalesce(i ->> 'max_islands', 'none'), i -> 'notice' IS NOT NULL)
	FROM federated_create_invitation(federated_find_workload('recipe'), $who) i $$),
('{revoke_invitation}', 'revokes its unused code. Members that have joined stay', 'revokes only an invitation from `invite_island`', $$
	SELECT CASE WHEN $who = 'acme.1' THEN federated_invite_island($who) ELSE federated_invite_site(federated_find_workload('recipe'), $who) END;
	SELECT federated_revoke_invitation(federated_find_workload('recipe'), $who);
	SELECT format('%s invited, %s', (SELECT count(*) FROM federated.invited_sites(federated_find_workload('recipe'))), reason)
	FROM (SELECT coalesce(reason, 'eligible') AS reason FROM federated_eligible_islands(federated_find_workload('w')) WHERE host_id = $it) e $$),
('{invitation_notice}', 'says what a new code would do to the whole group', 'returns no notice, because a member cannot be invited', $$
	SELECT federated_invitation_notice(federated_find_workload('w'), $who) ->> 'notice' $$),
('{remove_site}', 'removes all members', 'refused: remove the group', $$
	SELECT federated_remove_site(federated_find_workload('w'), $who);
	SELECT test.call($it, 'accept_workload(federated_find_workload(''w''))') $$),
('{readmit_site}', 'readmits all members, but not to the sessions that they have left', 'refused: readmit the group', $$
	SELECT federated_remove_site(w, $who), federated_readmit_site(w, $who) FROM federated_find_workload('w') w;
	SELECT test.call($it, 'accept_workload(federated_find_workload(''w''))');
	SELECT p.reason FROM federated_api.participants p WHERE p.session_id = test.sid('open') AND p.host_id = $it $$),
('{config islands}', 'invites all members, including later ones', NULL, $$ SELECT test.recruits(jsonb_build_object('islands', ARRAY[$who])) $$),
('{config trusted_island}', 'refused: it does not train', NULL, $$
	SELECT strpos(test.recruits(jsonb_build_object('aggregation', 'fltrust', 'min_participants', 2, 'trusted_island', $who, 'islands', '{acme,island-a}'::text[])), $who) > 0 $$),
('{setting island_timeout}', 'applies to its own contact', NULL, $$
	UPDATE federated.heartbeats h SET last_seen = now() - interval '10 days' FROM federated.islands i WHERE i.id = h.island_id AND i.host_id = $who;
	SELECT string_agg(host_id, ' ') FROM federated.island_states() WHERE state = 'silent' $$),
(ARRAY['heartbeat(''{"tags": ["gpu"]}'')', 'away()'], 'changes its own status and capabilities, which members do not inherit', NULL, $$
	SELECT test.call($who, $quoted);
	SELECT string_agg(host_id, ' ') FROM federated_api.islands WHERE capabilities -> 'tags' ? 'gpu' OR last_seen < now() - interval '1 hour' $$),
('{renew_token}', 'renews its token', 'renews the token that the request came with', $$ SELECT test.act($who, 'SELECT federated.renew_token()') $$),
('{accept_workload}', 'refused: it does not train', NULL, $$
	SELECT test.call($who, 'accept_workload(federated_find_workload(''recipe''))'); SELECT test.act($who, 'SELECT count(*) FROM federated.consents') $$),
('{refuse_workload}', 'withdraws the consent of all members', NULL, $$
	SELECT test.call($who, 'refuse_workload(NULL, ''w'')');
	SELECT string_agg(host_id, ' ') FROM federated_eligible_islands(federated_find_workload('w')) WHERE reason ~ 'not accepted' $$),
('{report_trust}', 'adds the keys to each member''s report', NULL, $$
	SELECT test.call($who, 'report_trust(%L)', (SELECT string_agg(identity_pk, '')::text FROM federated.island_identities));
	SELECT string_agg(host_id, ' ' ORDER BY host_id) FROM federated.key_readiness(federated_find_workload('w')) WHERE keys_verified $$),
(ARRAY['next_task()'], 'returns NULL; use `member_tasks`', NULL, $$ SELECT test.call($who, $quoted)::json ->> 'session' $$),
(ARRAY['check_in(''w'')'], 'returns no task', NULL, $$ SELECT test.call($who, $quoted)::json #>> '{task,session}' $$),
(ARRAY['remember_round(test.sid(''open''), 3)'], 'returns false', 'members that pay one owner do not confirm each other', $$ SELECT test.call($who, $quoted) $$),
(ARRAY['identity_keys(federated_find_workload(''w'')) > ''{}''', 'leave(test.sid(''open''))', 'decline_task($round, ''busy'')',
	   'release_epsilon($round)',
	   'submit_update($round, test.f32(1), 1) ->> ''status''', 'submit_evaluation(test.round(test.sid(''private'')), 1, ''{}'') ->> ''status''',
	   'begin_update($round, sha256('''')) ->> ''status''', 'secagg_advertise($masked, substr(sha512('''') || sha512(''''), 1, 112))',
	   'secagg_share($masked, '''')', 'secagg_complain($masked, ''{1}'')', 'secagg_aux($masked, '''')', 'secagg_agree($masked, sha512(''''))',
	   'secagg_reveal($masked, '''')'], 'refused: it takes part in no session', NULL, $$ SELECT test.call($who, $quoted) $$),
(ARRAY['put_slice(%s, 0, sha256(test.f32(1)), test.f32(1))', 'commit_update(%s, sha256(''''), 1, ''{}'') ->> ''reason''', 'update_nodes(%s)'],
	'refused: the update is its member''s', NULL, $$
	SELECT test.call($who, $quoted, test.call($it, 'begin_update($round, sha256(''''))')::json ->> 'update_id') $$),
(ARRAY['device_token(''acme.3'', ''w'', 10) ->> ''host_id'''], 'adds a phone or browser as a member, and gives a token for it alone',
	'allowed if the caller is its group; refused with the member''s own token', $$ SELECT test.call($who, $quoted) $$),
(ARRAY['act_as(''acme.2'')', 'add_member(''acme.3'')', 'retire_member(''acme.2'')', 'heartbeat_members(''{acme.2}'')', 'members() -> 1 ->> ''host_id''',
	   'member_tasks() -> 0 ->> ''session_id'' IS NOT NULL'], 'only for groups. `add_member` refuses the prefix of another group',
	'allowed, because the caller is its group', $$ SELECT test.call($who, $quoted) $$),
(ARRAY['island_states()', 'islands'], 'listed', 'listed, with its group''s suspension', $$ SELECT count(*) FROM $relation WHERE host_id = $who $$),
(ARRAY['balances', 'accounts'], 'listed with its own account', 'listed with its own account', $$ SELECT count(*) FROM $relation WHERE holder = $who $$),
('{version_islands}', 'listed only in place of members that were not recorded', NULL, $$
	SELECT test.train('open'); SELECT count(*) > 0 FROM $relation WHERE host_id = $who $$),
('{tokens}', 'listed', 'listed if it has a token of its own', $$
	SELECT federated_issue_token($who, 'island'); SELECT count(*) FROM $relation WHERE host_id = $who $$),
(ARRAY['eligible_islands(federated_find_workload(''w''))', 'site_data(federated_find_workload(''w''))', 'update_pages(test.sid(''open''), 1)',
	   'island_readiness(federated_find_workload(''w''))',
	   'participants', 'contributions', 'rejections', 'earnings', 'statements', 'ledger', 'ledger_entries', 'participant_privacy', 'workload_privacy'],
	'not listed', NULL, $$
	SELECT test.call($it, 'submit_update($round, test.f32(1), 1)'); SELECT count(*) > 0 FROM $relation WHERE host_id = $who $$);

-- Nothing that a probe does stays.
CREATE FUNCTION test.probe(rule test.rules, entry text, who text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	query text := rule.probe;
	answer text;
BEGIN
	query := replace(replace(query, '$entry', entry), '$quoted', quote_literal(entry));
	query := replace(query, '$relation', CASE WHEN to_regclass('federated_api.' || substring(entry FROM '\w+')) IS NOT NULL THEN 'federated_api.'
		WHEN entry ~ '^(?!island_states).*[(]' THEN 'federated_' ELSE 'federated.' END || entry);
	query := replace(query, '$round', test.round(test.sid('open'))::text);
	query := replace(query, '$masked', format('''''%s'''', 1, 1', test.sid('masked')));
	EXECUTE replace(replace(query, '$who', quote_literal(who)), '$it', quote_literal(CASE who WHEN 'acme' THEN 'acme.1' ELSE who END)) INTO answer;
	RAISE EXCEPTION USING ERRCODE = 'PROBE', MESSAGE = coalesce(nullif(answer, ''), CASE WHEN answer IS NULL THEN 'NULL' ELSE 'ok' END);
EXCEPTION WHEN OTHERS THEN
	answer := CASE SQLSTATE WHEN 'PROBE' THEN SQLERRM ELSE SQLSTATE || ': ' || SQLERRM END;
	RETURN regexp_replace(regexp_replace(answer, '[-0-9a-f]{36}|(?<=round |update )\d+', 'ID', 'g'), '\m' || who || '(?![.\w])', 'WHO', 'g');
END
$$;
CREATE VIEW test.entries AS
SELECT r AS rule, r.place, e.n, e.entry, split_part(e.entry, '(', 1) AS name FROM test.rules r, unnest(r.entries) WITH ORDINALITY e (entry, n);

-- "=" is the result of the single Island
SELECT name, island, coalesce(nullif(member, island), '=') AS member, coalesce(nullif("group", island), '=') AS "group"
FROM (SELECT * FROM test.entries ORDER BY place, n OFFSET 0) e, test.probe(rule, entry, 'island-a') island,
	 test.probe(rule, entry, 'acme.1') member, test.probe(rule, entry, 'acme') "group";

-- Every entry of the catalogs that takes or lists an Island has a rule, and every rule has such an entry
WITH exposed AS (
	SELECT regexp_replace(p.proname, '^federated_', '') AS name FROM pg_proc p
	WHERE (p.pronamespace IN ('federated'::regnamespace, 'federated_api'::regnamespace) OR p.proname LIKE 'federated\_%')
	  AND (has_function_privilege('federated_island', p.oid, 'EXECUTE') OR has_function_privilege('federated_admin', p.oid, 'EXECUTE'))
	  AND (array_to_string(p.proargnames, ' ') ~ 'host_id|island|holder|subject|member' OR p.prosrc ~ '(require|identify|hold)_(island|group|member)[(]')
	UNION
	SELECT c.relname FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid
	WHERE c.relnamespace IN ('federated'::regnamespace, 'federated_api'::regnamespace) AND c.relkind IN ('r', 'v') AND a.attname ~ 'host_id|holder'
	  AND has_column_privilege('federated_admin', c.oid, a.attnum, 'SELECT')
	UNION SELECT 'config ' || k.key FROM federated.config_keys k WHERE k.type IN ('text', 'array') AND k.key || k.description ~ 'island|host_id'
	UNION SELECT 'setting ' || substr(s.name, 11) FROM pg_settings s WHERE s.name ~ '^federated[.].*island'
), known AS (
	SELECT name FROM test.entries
	-- These name a region at its parent coordinator, or serve the views above.
	UNION SELECT unnest('{region_round,audit_ledger,audit_since,caller_island,participant_cap,sees_account,spent_by_participant,spent_by_workload}'::text[])
	UNION VALUES ('deleted_record_sessions'), ('read_version_islands')
	-- This is invite_island for one workload.
	UNION VALUES ('invite_trainer')
)
SELECT exposed.name AS without_rule, known.name AS not_in_the_catalogs FROM exposed FULL JOIN known USING (name)
WHERE exposed.name IS NULL OR known.name IS NULL ORDER BY 1, 2;

\pset tuples_only on
-- A member's own settings against its group's, and a member that comes later
CREATE FUNCTION test.terms() RETURNS text LANGUAGE sql AS $$
	SELECT string_agg(format('%s: %s for %s', i.host_id, federated.approved_samples(i.id, federated_find_workload('w')), a.holder), ', ' ORDER BY i.host_id)
	FROM federated.effective_islands i JOIN federated.accounts a ON a.id = i.account_id WHERE i.group_name = 'acme'
$$;
BEGIN;
SELECT federated_approve_samples('acme', 500), federated_approve_samples('acme', 100, :w), federated_set_island_account('acme', 'corp');
SELECT federated_approve_samples('acme.1', 50), federated_approve_samples('acme.2', 200, :w), federated_set_island_account('acme.1', 'tenant');
SELECT test.call('acme', 'add_member(''acme.3'')'), test.terms();
SELECT federated_set_island_account('acme.1', NULL), federated_approve_samples('acme', NULL, :w), test.terms();
SELECT test.call(name, 'remember_round(test.sid(''open''), 3)'), EXISTS (SELECT FROM federated.homes WHERE restored)
FROM unnest('{acme.1,acme.2}'::text[]) name;
SELECT federated_suspend_island('acme.1', 'spam'), federated_suspend_island('acme', 'unpaid'), federated_reinstate_island('acme.2');
SELECT federated_reinstate_island('acme');
SELECT host_id, state, removable FROM federated.island_states() WHERE host_id ~ 'acme';
ROLLBACK;

-- A suspended group is no outage: sessions in which it has the majority end at once, whatever their kind
BEGIN;
SELECT test.call('acme', 'add_member(''acme.3'')'), test.call('acme.3', 'accept_workload(%s, 10)', :'w');
SELECT test.begin(name, '{"islands": ["acme", "island-a"], "min_participants": 4, "min_updates": 3}' || config::jsonb) > ''
FROM (VALUES ('plain', '{}'), ('with epsilon', '{"dp_sigma": 9}'), ('with masks', '{"secure_aggregation": true, "secagg_mode": "semi_honest"}'),
			 ('with devices', '{"intermittent": true}')) v (name, config);
SELECT federated_suspend_island('acme', 'unpaid');
UPDATE federated.heartbeats h SET last_seen = now() - interval '10 days' FROM federated.islands i WHERE i.id = h.island_id AND i.group_name = 'acme';
SELECT count(*) FROM federated.last_reached() WHERE at < now() - interval '1 day';
SELECT count(*) FROM federated.silent_islands() WHERE host_id ~ 'acme';
SELECT count(test.until_null(id)) FROM federated.sessions WHERE name ~ 'plain|with';
SELECT name, test.status(id) FROM federated.sessions WHERE name ~ 'plain|with' ORDER BY name COLLATE "C";
ROLLBACK;

-- A member's own token is no way around its group
UPDATE federated.islands SET role_name = 'regress_d' WHERE host_id = 'acme.2';
\set sessions '''SELECT count(*) FROM federated.sessions'''
SELECT test.outcome('regress_d', 'SELECT federated_heartbeat()'), test.try('regress_d', :sessions), federated_suspend_island('acme', 'unpaid');
SELECT test.try('regress_d', 'SELECT federated_heartbeat()'), test.try('regress_d', :sessions), federated_reinstate_island('acme');
SELECT test.call('acme', 'retire_member(''acme.2'')'), test.try('regress_d', 'SELECT federated_heartbeat()'), test.try('regress_d', :sessions);

-- The longest prefix is reserved, and a session says why a listed name gives it no Island
SELECT federated_register_group('acme.eu', 2);
SELECT test.try('regress_c', format('SELECT ''added'' FROM federated_add_member(%L)', name)) FROM unnest('{acme.eu.1,acme.europe.1}'::text[]) name;
BEGIN;
SET LOCAL federated.owner_invites = on;
SELECT test.outcome('regress_creator', format('SELECT federated_invite_site(%s, %L)', :recipe, name)) FROM unnest('{acme.eu.7,acme-eu.7}'::text[]) name;
ROLLBACK;
SELECT test.begin('waiting', '{"islands": ["acme.eu", "acme.2"]}');
SELECT federated_session(test.sid('waiting')) -> 'recruiting' -> 'missing';

\pset tuples_only off
SELECT string_agg(regexp_replace(regexp_replace(name, '\w+$', '`\&`'), '^(\w+) (.*)', '\2 (\1)'), ', ' ORDER BY n) AS name, (rule).for_group AS "for a group",
	   coalesce((rule).for_member, 'as for any Island') AS "for a member"
FROM test.entries GROUP BY place, rule ORDER BY place;
