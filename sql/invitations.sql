-- Invitation codes for Islands that already exist.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
SELECT test.workload('first', 1) AS first, test.workload('second', 1) AS second \gset
SELECT count(federated_set_training(id, '{"recipe": "table"}')) FROM federated.workloads WHERE id IN (:first, :second);
CREATE PROCEDURE test.redeem(host text)
LANGUAGE plpgsql
AS $$
BEGIN
	PERFORM set_config('request.jwt.claims', json_build_object('jti', t.jti, 'sub', t.subject, 'host_id', t.host_id)::text, true)
	FROM federated.tokens t WHERE t.host_id = host AND t.role = 'federated_invited' AND t.revoked_at IS NULL;
	SET LOCAL SESSION AUTHORIZATION federated_authenticator;
	SET LOCAL ROLE federated_invited;
	PERFORM federated.enroll(NULL);
END
$$;
CREATE FUNCTION test.enroll_key(role name, host_id text, seed text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.outcome(role, format('SELECT federated_enroll_identity(%L, sha256(%L))', host_id, seed)) $$;
SELECT test.enroll_key('regress_a', 'island-a', 'a1') AS a, test.enroll_key('regress_b', 'island-b', 'b1') AS b;

-- A redeemed code lets its Island replace its identity key once
SELECT count(federated_invite_site(:first, 'island-a'));
SELECT test.enroll_key('regress_a', 'island-a', 'a2') AS not_redeemed;
CALL test.redeem('island-a');
SELECT test.enroll_key('regress_b', 'island-b', 'b2') AS other_island, test.enroll_key('regress_admin', 'island-a', 'a2') AS admin,
	   test.enroll_key('regress_a', 'island-a', 'b1') AS taken_key, test.enroll_key('regress_a', 'island-a', 'a2') AS own,
	   test.enroll_key('regress_a', 'island-a', 'a3') AS again;
SELECT count(*) AS recorded FROM federated.events WHERE kind = 'identity_set' AND detail ->> 'replaced' = encode(sha256('a1'), 'hex');

-- The same key ends the permission too
SELECT count(federated_invite_site(:first, 'island-a'));
CALL test.redeem('island-a');
SELECT test.enroll_key('regress_a', 'island-a', 'a2') AS same, test.enroll_key('regress_a', 'island-a', 'a3') AS different;

-- An invitation for "fed island enroll" replaces the credentials, but not the key
SELECT count(federated_invite_island('island-a'));
CALL test.redeem('island-a');
UPDATE federated.islands SET role_name = 'regress_a' WHERE host_id = 'island-a' AND role_name IS NULL RETURNING host_id;
SELECT test.enroll_key('regress_a', 'island-a', 'a3') AS different;

-- A code that could not be used is refused
CREATE FUNCTION test.invite(workload bigint, host_id text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.try('regress_admin', format('SELECT length(federated_invite_site(%s, %L))', workload, host_id)) $$;
\pset format unaligned
\pset tuples_only on
SELECT federated_suspend_island('island-b', 'a stolen laptop');
SELECT test.invite(:first, 'island-b');
SELECT federated_reinstate_island('island-b');
SELECT test.invite(:first, 'island-b');
CREATE FUNCTION test.as_group(name text, query text) RETURNS text
LANGUAGE plpgsql
AS $$
BEGIN
	UPDATE federated.islands SET role_name = NULL WHERE role_name = 'regress_d';
	UPDATE federated.islands SET role_name = 'regress_d' WHERE host_id = name;
	RETURN test.outcome('regress_d', query);
END
$$;
SELECT count(federated_register_group(name, 5)) FROM unnest(ARRAY['acme', repeat('x', 87), repeat('x', 88)]) name;
SELECT test.as_group('acme', 'SELECT federated_add_member(''acme.1'')');
SELECT test.invite(:first, 'acme.1');
SELECT test.workload('scans', 1) AS scans \gset
SELECT federated_set_training(:scans, '{"recipe": "image"}');
SELECT test.invite(:scans, 'acme');
SELECT test.invite(:scans, 'single');
SELECT length(name), test.as_group(name, format('SELECT federated_add_member(%L)', name || '.0123456789ab')) AS tenant,
	   replace(test.invite(:first, name), name, 'NAME')
FROM unnest(ARRAY[repeat('x', 87), repeat('x', 88)]) name;

-- A second workload gets a notice: after an invitation, a consent, or a member's consent
SET client_min_messages = notice;
SELECT test.invite(:second, 'island-b');
SELECT test.accept(:first, 'c');
SELECT test.invite(:first, 'island-c');
UPDATE federated.tokens SET revoked_at = now();
SELECT test.invite(:second, 'island-c');
INSERT INTO federated.consents (island_id, workload_id) SELECT id, :first FROM federated.islands WHERE host_id = 'acme.1';
SELECT test.invite(:second, 'acme');
-- but not after a code that has ended, and creators learn nothing of other workloads
SELECT test.invite(:second, 'island-b');
SET federated.owner_invites = on;
SELECT test.run_as('regress_creator', format('SELECT federated_invite_site(%s, ''owned'') IS NOT NULL', :second));
INSERT INTO federated.consents (island_id, workload_id) SELECT id, :first FROM federated.islands WHERE host_id = 'owned';
SELECT test.run_as('regress_creator', format('SELECT federated_create_invitation(%s, ''owned'') -> ''notice'' IS NULL', :second));

-- The certificate is printed and sent, so it must not come with its key
SELECT test.try('regress_admin', format('SELECT federated_invite_site(%s, ''new'', ca => %L)', :first,
										E'-----BEGIN CERTIFICATE-----\n-----BEGIN EC PRIVATE KEY-----'));
