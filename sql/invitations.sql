-- Invitation codes for Islands that already exist.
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

-- An invitation for "fed island enroll" only replaces a token
SELECT count(federated_invite_island('island-a'));
CALL test.redeem('island-a');
SELECT test.enroll_key('regress_a', 'island-a', 'a3') AS different;
