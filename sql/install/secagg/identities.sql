-- Identities: the public keys by which Islands know each other.
--
-- Secure aggregation only: an Island signs its messages with an Ed25519 key, and
-- the others check them against keys that their owners pinned out of band. What
-- stands here is what the server admits, not what an Island trusts.

CREATE OR REPLACE FUNCTION federated.require_bytes(argument text, given bytea, expected integer) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument(argument, given);
	IF octet_length(given) <> expected THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('argument "%s" has the wrong length', argument),
			DETAIL = format('The value is %s bytes long, but must be %s bytes long.', octet_length(given), expected);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_bytes(text, bytea, integer) IS 'Refuse (22004, 22023) what is not so many bytes';

-- A site that lost its folder comes back with a new key. The other Islands still verify that key themselves.
CREATE OR REPLACE FUNCTION federated.allow_new_identity(host_id text) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	UPDATE federated.island_identities d SET replaceable = true
	FROM federated.islands i WHERE i.id = d.island_id AND i.host_id = allow_new_identity.host_id;
END
$$;
COMMENT ON FUNCTION federated.allow_new_identity(text) IS 'Let an Island that has redeemed an invitation code replace its identity key once';

CREATE OR REPLACE FUNCTION @extschema@.federated_enroll_identity(host_id text, identity_pk bytea,
																 replace boolean DEFAULT false) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
DECLARE
	island federated.islands;
	known bytea;
	may_replace boolean;
BEGIN
	-- An Island brings its first key itself. Another one needs an administrator or a new invitation code.
	IF replace OR (SELECT i.id FROM federated.islands i WHERE i.host_id = federated_enroll_identity.host_id AND i.id = federated.reading_island()) IS NULL THEN
		PERFORM federated.require_role('federated_admin', 'enroll an identity key');
		PERFORM federated.lock_group_of(host_id);
	END IF;
	PERFORM federated.require_bytes('identity_pk', federated_enroll_identity.identity_pk, 32);
	PERFORM federated.require_argument('replace', replace);
	island := federated.get_island(federated_enroll_identity.host_id);
	IF island.max_islands IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('"%s" is a group of Islands and has no identity key', island.host_id),
			HINT = 'Enroll a key for each of its members.';
	END IF;
	SELECT i.identity_pk, replace OR (i.replaceable AND i.island_id IS NOT DISTINCT FROM federated.reading_island()) INTO known, may_replace
	FROM federated.island_identities i WHERE i.island_id = island.id FOR UPDATE;
	UPDATE federated.island_identities i SET replaceable = false WHERE i.island_id = island.id AND i.replaceable AND may_replace;
	IF known = federated_enroll_identity.identity_pk THEN
		RETURN;
	ELSIF known IS NOT NULL AND NOT may_replace THEN
		RAISE EXCEPTION USING
			ERRCODE = 'unique_violation',
			MESSAGE = format('Island "%s" already has a different identity key', island.host_id),
			DETAIL = format('Its key is %s.', encode(known, 'hex')),
			HINT = 'A site that lost its key joins again with a new invitation code, and then all sites run "fed keys". An'
				' administrator can also call this function with replace => true.';
	ELSIF EXISTS (SELECT FROM federated.island_identities i
				  WHERE i.identity_pk = federated_enroll_identity.identity_pk AND i.island_id <> island.id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'unique_violation',
			MESSAGE = format('Island "%s" cannot use another Island''s identity key', island.host_id);
	END IF;
	INSERT INTO federated.island_identities (island_id, identity_pk, enrolled_by)
	VALUES (island.id, federated_enroll_identity.identity_pk, federated.caller_name())
	ON CONFLICT ON CONSTRAINT island_identities_pkey DO UPDATE
		SET identity_pk = excluded.identity_pk, enrolled_at = statement_timestamp(), enrolled_by = excluded.enrolled_by;
	PERFORM federated.log_event(NULL, 'identity_set', jsonb_build_object(
		'host_id', island.host_id, 'identity_pk', encode(federated_enroll_identity.identity_pk, 'hex'),
		'replaced', encode(known, 'hex')));
	PERFORM federated.wake_worker();
END
$$;
COMMENT ON FUNCTION @extschema@.federated_enroll_identity(text, bytea, boolean) IS
	'Enroll an Island''s public identity key (32 bytes) for secure aggregation. An Island may enroll its own first key, and a new one'
	' after each invitation code that it redeems. replace allows replacing an existing key';
GRANT EXECUTE ON FUNCTION @extschema@.federated_enroll_identity(text, bytea, boolean) TO federated_admin, federated_island;

-- An Island learns them in each round anyway.
CREATE OR REPLACE FUNCTION @extschema@.federated_identity_keys(workload_id bigint) RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.require_island();
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
BEGIN
	IF NOT EXISTS (SELECT FROM federated.consents c WHERE c.island_id = me.id AND c.workload_id = workload.id) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('Island "%s" has not accepted workload "%s"', me.host_id, workload.name);
	END IF;
	RETURN ARRAY(
		SELECT encode(d.identity_pk, 'hex')
		FROM federated.consents c JOIN federated.island_identities d ON d.island_id = c.island_id JOIN federated.effective_islands i ON i.id = c.island_id
		WHERE c.workload_id = workload.id AND i.suspended_at IS NULL ORDER BY 1);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_identity_keys(bigint) IS
	'Return the public identity keys of all Islands that have accepted a workload. Only those Islands may call it. Verify'
	' the keys out of band before you trust them';
GRANT EXECUTE ON FUNCTION @extschema@.federated_identity_keys(bigint) TO federated_island;
