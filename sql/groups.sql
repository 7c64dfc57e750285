-- Groups: one role or token for many Islands, up to a cap, and never for an Island outside the group.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
SELECT test.workload('tickets', 0) AS w \gset
SELECT federated_remove_island('island-c'), federated_remove_island('island-d');
CREATE FUNCTION test.as_member(role name, member text, query text) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	answer text;
BEGIN
	-- Not through federated_act_as(), whose check a client can skip.
	PERFORM set_config('federated_group.member', member, true);
	answer := test.try(role, query);
	PERFORM set_config('federated_group.member', '', true);
	RETURN answer;
END
$$;
CREATE FUNCTION test.add(role name, host_id text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.try(role, format('SELECT ''added'' FROM federated_add_member(%L)', host_id)) $$;
\set whoami '''SELECT federated_heartbeat() ->> ''''host_id'''''''

-- Only an administrator registers one, and not over an Island that exists
SELECT test.outcome('regress_creator', 'SELECT federated_register_group(''acme'', 2)');
SELECT test.try('regress_admin', 'SELECT federated_register_group(''island-a'', 2)');
SELECT test.try('regress_admin', 'SELECT federated_register_group(''acme'', 0)');
SELECT test.outcome('regress_admin', 'SELECT federated_register_group(''acme'', 2, ''regress_c'')');
SELECT test.outcome('regress_admin', 'SELECT federated_register_group(''rival'', 2, ''regress_d'')');
SELECT test.outcome('regress_c', 'SELECT federated_register_group(''acme'', 9)');
SELECT test.try('regress_admin', 'SELECT federated_register_group(''acme'', 2, ''regress_d'')');

-- Members have the group's prefix, and the cap holds
SELECT test.add('regress_a', 'island-a.1');
SELECT test.add('regress_c', name) FROM unnest('{island-a,rival.1,acme.no name,acme.1,acme.2,acme.2,acme.3}'::text[]) name;
SELECT test.add('regress_d', 'rival.1');

-- A group acts as its own members only, and does not train itself
SELECT test.as_member('regress_c', name, :whoami) FROM unnest('{"",acme.1,rival.1,island-a,acme.3}'::text[]) name;
SELECT test.as_member('regress_a', 'acme.1', :whoami);
SELECT test.outcome('regress_c', 'SELECT federated_act_as(''rival.1'')');
SELECT test.as_member('regress_c', 'acme.1', 'SELECT string_agg(host_id || '' of '' || group_name, '','') FROM federated_api.islands');
SELECT test.as_member('regress_c', 'rival.1', 'SELECT count(*) FROM federated.consents c RIGHT JOIN federated.islands i ON true');
SELECT test.try('regress_c', format('SELECT federated_accept_workload(%s)', :w));

-- One heartbeat serves the named members, and nobody else
SELECT test.as_member('regress_c', 'acme.2', :whoami), test.as_member('regress_d', 'rival.1', :whoami);
UPDATE federated.heartbeats SET last_seen = now() - interval '1 day';
SELECT test.outcome('regress_c', 'SELECT federated_heartbeat_members(''{acme.2,rival.1}'')');
SELECT host_id FROM federated_api.islands WHERE last_seen > now() - interval '1 hour' ORDER BY 1;

-- Each member is a participant with its own task
SELECT test.as_member(role, name, format('SELECT federated_accept_workload(%s, 10)', :w))
FROM (VALUES ('regress_c', 'acme.1'), ('regress_c', 'acme.2'), ('regress_d', 'rival.1')) v (role, name);
SELECT string_agg(host_id, ' ') FROM federated_eligible_islands(:w);
SELECT test.start('s', :w, 2, '{"min_participants": 3}') AS s \gset
SELECT test.until_null(:'s');
\set tasks '''SELECT jsonb_path_query_array(federated_member_tasks()::jsonb, ''''$[*].host_id'''')'''
SELECT test.try('regress_c', :tasks);
SELECT test.as_member('regress_c', 'acme.1', format('SELECT federated_submit_update(%s, %L, 10) ->> ''status''', test.round(:'s'), test.f32(1)));
SELECT test.try('regress_c', :tasks);
SELECT test.try('regress_c', 'SELECT json_agg(m - ''last_seen'') FROM jsonb_array_elements(federated_members()::jsonb) m');

-- A retired member leaves, but keeps its place until its session has ended
SELECT test.outcome('regress_d', 'SELECT federated_retire_member(''acme.2'')'), test.outcome('regress_c', 'SELECT federated_retire_member(''acme.1'')');
SELECT test.participants(:'s');
SELECT string_agg(i.host_id, ' ' ORDER BY i.host_id) FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id;
SELECT test.as_member('regress_c', 'acme.1', :whoami);
SELECT test.add('regress_c', 'acme.3');
SELECT test.outcome('regress_creator', format('SELECT federated_cancel_session(%L)', :'s'));
SELECT test.add('regress_c', name) FROM unnest('{acme.3,acme.1}'::text[]) name;
SELECT test.outcome('regress_admin', 'SELECT federated_register_group(''acme'', 3)');
SELECT test.add('regress_c', 'acme.1'), test.as_member('regress_c', 'acme.1', :whoami);

-- Over HTTP the header names the member. The invitation states the cap, and binds the members to its workload
SELECT test.workload('other', 0) AS other \gset
SELECT count(federated_set_training(:w, '{"recipe": "table", "recipe_revision": 3}'));
SET application_name = 'fed/99.0.0';
SELECT test.run_as('regress_admin', format('SELECT federated_invite_site(%s, ''acme'')', :w)) AS code \gset
SELECT federated.open_invitation(:'code') ->> 'max_islands';
CREATE FUNCTION test.request(token_role name, member text, query text) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	answer text;
BEGIN
	PERFORM set_config('request.jwt.claims', json_build_object('jti', t.jti, 'sub', t.subject, 'host_id', t.host_id)::text, true)
	FROM federated.tokens t WHERE t.host_id = 'acme' AND t.role = token_role;
	PERFORM set_config('request.headers', json_build_object('x-federated-member', member)::text, true);
	SET LOCAL SESSION AUTHORIZATION federated_authenticator;
	PERFORM set_config('role', token_role, true);
	EXECUTE query INTO answer;
	RESET SESSION AUTHORIZATION;
	RETURN answer;
EXCEPTION WHEN insufficient_privilege THEN
	RETURN SQLERRM;
END
$$;
SELECT test.request('federated_invited', NULL, 'SELECT federated.enroll(NULL) ->> ''host_id''');
SELECT test.request('federated_island', name, :whoami) FROM unnest('{NULL,acme.3,rival.1}'::text[]) name;
SELECT test.request('federated_island', 'acme.3', format('SELECT ''accepted'' FROM federated_accept_workload(%s)', id)) FROM unnest(ARRAY[:w, :other]) id;

-- The token has replaced the group's login, which the other tests need
UPDATE federated.islands SET role_name = 'regress_c' WHERE host_id = 'acme';
-- Suspending a member stops that one, and suspending the group stops all
SELECT test.outcome('regress_admin', 'SELECT federated_suspend_island(''acme.1'', ''spam'')');
SELECT test.as_member('regress_c', name, :whoami) FROM unnest('{acme.1,acme.2}'::text[]) name;
SELECT test.outcome('regress_admin', 'SELECT federated_suspend_island(''acme'', ''unpaid'')');
SELECT test.as_member('regress_c', 'acme.2', :whoami), test.add('regress_c', 'acme.2'), test.try('regress_c', :tasks);
SELECT test.try('regress_admin', 'SELECT federated_remove_island(''acme'')');
