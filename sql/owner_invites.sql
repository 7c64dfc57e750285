-- The owner of a workload invites sites to it, but never gets the identity of another Island.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
CREATE FUNCTION test.invite(role name, workload bigint, host_id text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.try(role, format('SELECT length(federated_invite_site(%s, %L))', workload, host_id)) $$;
CREATE VIEW test.open_codes AS
SELECT t.host_id, t.issued_by FROM federated.tokens t WHERE t.role = 'federated_invited' AND t.revoked_at IS NULL ORDER BY 1, 2;
SELECT test.run_as('regress_creator', 'SELECT federated_create_workload(''own'')') AS own,
	   test.run_as('regress_other', 'SELECT federated_create_workload(''other'')') AS other \gset
SELECT count(federated_set_training(id, '{"recipe": "table"}')) FROM federated.workloads WHERE id IN (:own, :other);

-- Off by default, and a creator cannot turn it on
SELECT test.invite('regress_creator', :own, 'north');
SELECT test.outcome('regress_creator', 'SELECT set_config(''federated.owner_invites'', ''on'', true)');
SET federated.owner_invites = on;

SELECT test.invite('regress_creator', :own, 'north');
SELECT test.try('regress_creator', format('SELECT host_id FROM federated_eligible_islands(%s) WHERE host_id = ''north''', :own));
SELECT test.invite('regress_other', :own, 'south');
SELECT test.invite('regress_creator', :own, 'no name');
SELECT test.invite('regress_creator', :own, NULL);

-- A lost code can be replaced, which ends it
SELECT test.invite('regress_creator', :own, 'north');
SELECT * FROM test.open_codes;

-- Not for an Island that somebody else has registered, whose code stays valid
SELECT test.invite('regress_admin', :own, 'west');
SELECT test.invite('regress_creator', :own, 'west');
SELECT test.invite('regress_other', :other, 'north');
SELECT * FROM test.open_codes;

-- The owner may hold the token of its Island, so nobody invites that to other workloads
SELECT test.invite('regress_admin', :other, 'north');
SELECT test.try('regress_admin', 'SELECT federated_invite_island(''north'')');

-- Once the site has a token, only an administrator can invite it again
SELECT count(federated_issue_token('north', 'island'));
SELECT test.invite('regress_creator', :own, 'north');
DELETE FROM federated.tokens WHERE role = 'federated_island';

-- The same after it has enrolled and its tokens have been purged
SELECT json_build_object('jti', jti, 'sub', subject, 'host_id', host_id) AS claims
FROM federated.tokens WHERE host_id = 'north' AND revoked_at IS NULL \gset
BEGIN;
SET LOCAL request.jwt.claims = :'claims';
SET LOCAL SESSION AUTHORIZATION federated_authenticator;
SET LOCAL ROLE federated_invited;
SELECT federated.enroll(NULL) ->> 'host_id' AS enrolled;
COMMIT;
DELETE FROM federated.tokens WHERE role = 'federated_island';
SELECT test.invite('regress_creator', :own, 'north');
SELECT test.invite('regress_admin', :own, 'north');
