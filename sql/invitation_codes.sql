-- Replacing and revoking invitation codes, and what a token from a code may read.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
SELECT test.workload('first', 1) AS first, test.workload('second', 1) AS second, test.workload('third', 1, 1, 1) AS third \gset
SELECT count(federated_set_training(id, jsonb_build_object('recipe', 'table', 'options', jsonb_build_object('target', 'column of ' || name))))
FROM federated.workloads;
CREATE FUNCTION test.opens(code text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.outcome(session_user, format('SELECT federated.open_invitation(%L)', code)) $$;
CREATE FUNCTION test.revoke(role name, workload bigint, host_id text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.try(role, format('SELECT ''revoked'' FROM federated_revoke_invitation(%s, %L)', workload, host_id)) $$;

-- A new code revokes the earlier ones of its Island and workload, and no others
SELECT federated_invite_site(:first, 'north') AS replaced, federated_invite_site(:second, 'north') AS other_workload,
	   federated_invite_site(:first, 'south') AS other_island \gset
SELECT federated_create_invitation(:first, 'north') ->> 'code' AS code \gset
SELECT test.opens(:'replaced'), test.opens(:'code'), test.opens(:'other_workload'), test.opens(:'other_island');
SELECT detail ->> 'subject' FROM federated.events WHERE kind = 'token_revoked';
-- A refused invitation revokes nothing
SELECT test.outcome('regress_admin', format('SELECT federated_invite_site(%s, ''north'', ca => ''none'')', :first)), test.opens(:'code');

-- The workload's owner and administrators can revoke a code
SELECT test.revoke('regress_other', :first, 'north');
SELECT test.revoke('regress_creator', :first, 'north');
SELECT test.opens(:'code'), test.opens(:'other_workload'), test.opens(:'other_island');
SELECT test.revoke('regress_admin', :first, 'north');
SELECT test.revoke('regress_admin', :first, NULL);
-- Only administrators can revoke an invitation to no particular workload
SELECT count(federated_invite_island('any'));
SELECT count(*) AS listed FROM federated.invited_sites(:first) WHERE host_id = 'any';
SELECT left(test.revoke('regress_creator', :first, 'any'), 5), test.revoke('regress_admin', :first, 'any');
SELECT host_id FROM federated.invited_sites(:first);

-- An invitation to no particular workload and any other one revoke each other, whichever function creates them
CREATE VIEW test.listed AS
SELECT string_agg(coalesce(code ->> 'workload', 'any'), ', ')
FROM json_array_elements(federated.island_overview('east', 0) #> '{islands,0,invitations}') code;
SELECT count(federated_invite_island('east')) FROM generate_series(1, 2);
TABLE test.listed;
SELECT count(federated_invite_site(id, 'east')) FROM unnest(ARRAY[:first, :second]) id;
TABLE test.listed;
SELECT count(federated_invite_island('east'));
TABLE test.listed;
SELECT count(federated_api.invite_island('east', '1 day', :'third'));
TABLE test.listed;
SELECT test.run_as('regress_viewer', $$SELECT federated.island_overview('east', 0) #> '{islands,0,invitations}'$$);

-- An invitation for a trainer can name its workload, and then replaces the earlier one
SELECT count(federated_api.invite_island('trainer', '1 day', :'first')) FROM generate_series(1, 2);
SELECT host_id FROM federated.invited_sites(:first);
SELECT workload_id = :first AS bound, own_workloads_only FROM federated.tokens
WHERE host_id = 'trainer' AND revoked_at IS NULL;
SELECT test.revoke('regress_creator', :first, 'trainer');

-- A refused invitation neither registers a group nor changes its cap
SELECT test.workload('without a recipe', 1) AS plain \gset
SELECT federated_create_invitation(:first, 'acme', 200)::jsonb - 'code';
SELECT test.outcome('regress_admin', format('SELECT federated_create_invitation(%s, %L, 3)', :plain, name)) FROM unnest('{acme,new}'::text[]) name;
SELECT test.outcome('regress_creator', format('SELECT federated_create_invitation(%s, ''acme'', 3)', :first));
SELECT host_id, max_islands FROM federated.islands WHERE host_id IN ('acme', 'new');
-- An existing group is reported as one
SELECT federated_create_invitation(:first, 'acme') ->> 'max_islands';

-- Runs a query as PostgREST does for the Island's newest token. Errors are returned as text.
CREATE FUNCTION test.with_token(host text, query text, member text DEFAULT NULL) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	token CONSTANT federated.tokens := (SELECT t FROM federated.tokens t WHERE t.host_id = host AND t.revoked_at IS NULL ORDER BY t.ctid DESC LIMIT 1);
BEGIN
	PERFORM set_config('request.jwt.claims', json_build_object('jti', token.jti, 'sub', host, 'host_id', host)::text, true);
	PERFORM set_config('request.headers', json_build_object('x-federated-member', member)::text, true);
	RETURN test.try('federated_authenticator', format('SET LOCAL ROLE %I; %s', token.role, query));
END
$$;
CREATE FUNCTION test.enroll(host text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.with_token(host, 'SELECT federated.enroll(NULL) ->> ''host_id''') $$;
CREATE FUNCTION test.readable(host text, member text DEFAULT NULL) RETURNS text
LANGUAGE sql
AS $$ SELECT test.with_token(host, 'SELECT string_agg(name, '', '' ORDER BY id) FROM federated_api.workloads', member) $$;

-- A token from a code reads the workloads of its Island, also after a renewal. A redeemed second code adds one
SELECT test.enroll('south'), test.readable('south');
SELECT test.with_token('south', 'SELECT federated.renew_token() ->> ''host_id'''), test.readable('south');
SELECT count(federated_invite_site(:second, 'south'));
SELECT test.enroll('south'), test.readable('south');
SELECT test.with_token('south', 'SELECT string_agg(shape::text, '', '') FROM federated_api.tensors');
-- So do a group and its members
SELECT test.enroll('acme'), test.with_token('acme', 'SELECT ''added'' FROM federated_add_member(''acme.1'')');
SELECT test.readable('acme'), test.readable('acme', 'acme.1');

-- No relation shows it another description, and no function that takes the id of that workload or of its version
SELECT federated_find_version(:third) AS version \gset
CREATE VIEW test.queries AS
SELECT format('SELECT string_agg(r::text, '' '') FROM %s r', c.oid::regclass) AS query, c.oid::regclass::text AS source
FROM pg_class c
WHERE c.relnamespace IN ('federated'::regnamespace, 'federated_api'::regnamespace) AND has_table_privilege('federated_island', c.oid, 'SELECT')
UNION ALL
SELECT format('SELECT string_agg(r::text, '' '') FROM (SELECT %s(%s)) r', p.oid::regproc::text, (
		   SELECT string_agg(format('%L::%s', CASE WHEN i = 0 OR p.proargnames[i + 1] LIKE '%version_id' THEN id END, p.proargtypes[i]::regtype), ', ')
		   FROM generate_series(0, greatest(p.pronargs - p.pronargdefaults, 1) - 1) i)), p.oid::regproc::text
FROM pg_proc p, LATERAL (SELECT CASE p.proargnames[1] WHEN 'workload_id' THEN :third WHEN 'version_id' THEN :version END) argument (id)
WHERE id IS NOT NULL AND has_function_privilege('federated_island', p.oid, 'EXECUTE');
SELECT source FROM test.queries WHERE test.with_token('south', query) ~ 'column of third|\[3\]|\{3\}' ORDER BY 1;
SELECT count(*) > 80 AS tried FROM test.queries;

-- Tokens from the codes of earlier versions, other tokens and database logins read all workloads, as before
UPDATE federated.tokens SET own_workloads_only = DEFAULT WHERE host_id = 'south';
SELECT source FROM test.queries WHERE test.with_token('south', query) ~ 'column of third|\[3\]|\{3\}' ORDER BY source COLLATE "C";
SELECT count(federated_invite_island('west'));
SELECT test.enroll('west'), test.readable('west');
SELECT test.run_as('regress_a', 'SELECT count(*) FROM federated.workloads');

-- An owner's unused name becomes free when its code is revoked, also an expired one, or when the workload is deleted
SET federated.owner_invites = on;
CREATE VIEW test.owned AS SELECT string_agg(host_id, ', ' ORDER BY host_id) FROM federated.islands WHERE invited_to IS NOT NULL;
SELECT count(test.run_as('regress_creator', format('SELECT federated_invite_site(%s, %L)', :third, name)))
FROM unnest('{typo,expired,unused,joined,paid,suspended}'::text[]) name;
SELECT test.enroll('joined'), federated_grant_credits('paid', 1, 'test', kind => 'island') > 0, federated_suspend_island('suspended', 'test');
UPDATE federated.tokens SET expires_at = now() WHERE host_id = 'expired';
SELECT name, left(test.revoke('regress_creator', :third, name), 7) FROM unnest('{typo,expired,joined}'::text[]) name;
TABLE test.owned;
SELECT test.outcome('regress_creator', format('SELECT federated_delete_workload(%s, true)', :third));
TABLE test.owned;
SELECT test.outcome('regress_creator', format('SELECT federated_invite_site(%s, %L)', :first, name)) FROM unnest('{typo,unused,joined}'::text[]) name;
