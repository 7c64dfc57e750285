-- Revokes invitations, and frees the names that they have reserved.

-- Updating the token also waits for an enroll() in progress.
CREATE OR REPLACE FUNCTION federated.revoke_codes(workload_id bigint, host_id text) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	revoked bigint;
BEGIN
	-- Concurrent invitations must see each other's code. Names share 256 locks, so that a bulk invitation cannot fill the lock table.
	PERFORM pg_advisory_xact_lock(hashtextextended('federated invitations to ' || coalesce(workload_id, 0), hashtext(host_id) & 255));
	WITH codes AS (
		UPDATE federated.tokens t SET revoked_at = now()
		WHERE t.host_id = revoke_codes.host_id AND t.role = 'federated_invited' AND t.workload_id IS NOT DISTINCT FROM revoke_codes.workload_id
		  AND t.revoked_at IS NULL AND t.expires_at > now()
		RETURNING t.jti)
	SELECT count(federated.log_event(NULL, 'token_revoked', jsonb_build_object('jti', c.jti, 'subject', host_id))) INTO revoked FROM codes c;
	RETURN revoked > 0;
END
$$;
COMMENT ON FUNCTION federated.revoke_codes(bigint, text) IS
	'Revoke an Island''s unused invitations to a workload, or with NULL those to no particular workload; false if there were none';

CREATE OR REPLACE FUNCTION federated.open_codes(host_id text)
RETURNS TABLE (jti uuid, workload_id bigint, workload text, expires_at timestamptz)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT t.jti, t.workload_id, w.name, t.expires_at
	FROM federated.tokens t LEFT JOIN federated.workloads w ON w.id = t.workload_id
	WHERE t.host_id = open_codes.host_id AND t.role = 'federated_invited'
	  AND t.revoked_at IS NULL AND t.expires_at > now()
	ORDER BY t.workload_id, t.expires_at;
END
$$;
COMMENT ON FUNCTION federated.open_codes(text) IS
	'List an Island''s unused invitations. One without a workload admits it to any';

-- An invitation to no particular workload overlaps with all others. Only administrators issue or revoke one, and never
-- for a name that an owner has invited.
CREATE OR REPLACE FUNCTION federated.revoke_overlapping_codes(workload_id bigint, host_id text) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	revoked boolean := false;
	workloads bigint[] := ARRAY[workload_id];
	each_id bigint;
BEGIN
	-- This comes first, because its lock also makes administrators wait for each other's invitations.
	IF federated.caller_is('federated_admin') THEN
		revoked := federated.revoke_codes(NULL, host_id);
	END IF;
	IF workload_id IS NULL THEN
		workloads := ARRAY(SELECT DISTINCT c.workload_id FROM federated.open_codes(host_id) c ORDER BY 1);
	END IF;
	FOREACH each_id IN ARRAY workloads LOOP
		revoked := federated.revoke_codes(each_id, host_id) OR revoked;
	END LOOP;
	RETURN revoked;
END
$$;
COMMENT ON FUNCTION federated.revoke_overlapping_codes(bigint, text) IS
	'Revoke the unused invitations that admit an Island to a workload, or with NULL to any; false if there were none';

CREATE OR REPLACE FUNCTION federated.is_unclaimed(island federated.islands, workload_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Enrollment raises the revision, which outlasts the tokens.
	RETURN coalesce(island.invited_to = workload_id, false) AND island.revision = 1
		AND NOT EXISTS (SELECT FROM federated.tokens t WHERE t.host_id = island.host_id AND t.role = 'federated_island');
END
$$;
COMMENT ON FUNCTION federated.is_unclaimed(federated.islands, bigint) IS
	'Whether the owner of this workload registered the Island by an invitation, and no site has joined as it';

-- Such an Island can be invited to no other workload, so it would only block its name.
CREATE OR REPLACE FUNCTION federated.release_name(workload_id bigint, host_id text) RETURNS boolean
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.revoke_codes(workload_id, host_id);
	DELETE FROM federated.islands i
	WHERE i.host_id = release_name.host_id AND i.suspended_at IS NULL AND federated.is_unclaimed(i, workload_id);
	IF NOT FOUND THEN
		RETURN false;
	END IF;
	DELETE FROM federated.accounts a WHERE a.kind = 'island' AND a.holder = host_id;
	PERFORM federated.log_event(NULL, 'island_removed', jsonb_build_object('host_id', host_id));
	RETURN true;
EXCEPTION WHEN foreign_key_violation THEN
	RETURN false; -- an administrator has granted it credits
END
$$;
COMMENT ON FUNCTION federated.release_name(bigint, text) IS
	'Remove an Island that the owner of this workload invited and that never joined, unless it is suspended; false if it stays';
