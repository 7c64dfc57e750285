-- Whether a caller is admitted to a workload: invited, and neither removed nor replaced.

-- An Island may have come with several codes, or have had a consent before it got one.
CREATE OR REPLACE FUNCTION federated.invited_workloads(island federated.islands) RETURNS SETOF bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT t.workload_id FROM federated.tokens t
	WHERE t.host_id IN (island.host_id, island.group_name) AND t.workload_id IS NOT NULL
	  AND t.role = 'federated_island' AND t.revoked_at IS NULL AND t.expires_at > now()
	UNION SELECT c.workload_id FROM federated.consents c WHERE c.island_id = island.id;
END
$$;
COMMENT ON FUNCTION federated.invited_workloads(federated.islands) IS
	'Return the workloads for which an Island or its group has a token from an invitation code, and those that it has accepted';

CREATE OR REPLACE FUNCTION federated.readable_workloads() RETURNS SETOF bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF EXISTS (SELECT FROM federated.tokens t WHERE t.jti = federated.caller_jti() AND t.own_workloads_only) THEN
		RETURN QUERY SELECT federated.invited_workloads(i) FROM federated.islands i WHERE i.id = federated.caller_island();
	ELSE
		RETURN QUERY SELECT w.id FROM federated.workloads w;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.readable_workloads() IS 'Return the workloads whose descriptions and tensors the calling Island may read';
GRANT EXECUTE ON FUNCTION federated.readable_workloads() TO federated_island;

CREATE OR REPLACE FUNCTION federated.require_invited(island federated.islands, workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own CONSTANT federated.tokens := (SELECT t FROM federated.tokens t WHERE t.jti = federated.caller_jti());
BEGIN
	PERFORM pg_advisory_xact_lock_shared(federated.site_gate(island, workload.id));
	PERFORM federated.refuse_removed(island, workload.name);
	IF (own.workload_id <> workload.id) IS NOT TRUE THEN
		RETURN;
	END IF;
	-- A machine that was replaced may still have the token of another workload.
	IF own.for_device OR workload.id NOT IN (SELECT federated.invited_workloads(island))
		OR EXISTS (SELECT FROM federated.tokens t
				   WHERE t.host_id = own.host_id AND t.workload_id = workload.id AND t.replaced_at IS NOT NULL) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('Island "%s" was not invited to workload "%s"', island.host_id, workload.name),
			DETAIL = 'Its token comes from an invitation to another workload.',
			HINT = 'Ask an administrator for an invitation to this workload.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_invited(federated.islands, federated.workloads) IS
	'Refuse (42501) a site that was removed from a workload, and a token from an invitation code unless its Island was'
	' invited to the workload';

CREATE OR REPLACE FUNCTION federated.is_open_invitation(jti uuid, workload_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN EXISTS (
		SELECT FROM federated.tokens t JOIN federated.islands i ON i.host_id = t.host_id AND i.suspended_at IS NULL
		WHERE t.jti = $1 AND t.workload_id = $2 AND t.role = 'federated_invited'
		  AND t.revoked_at IS NULL AND t.expires_at > now());
END
$$;
COMMENT ON FUNCTION federated.is_open_invitation(uuid, bigint) IS
	'Test whether a token is an invitation to this workload that can still be redeemed';

CREATE OR REPLACE FUNCTION federated.removal_of(island_id bigint, workload_id bigint) RETURNS federated.removed_sites
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT r FROM federated.islands i
			JOIN federated.islands site ON site.host_id = coalesce(i.group_name, i.host_id)
			JOIN federated.removed_sites r ON r.island_id = site.id AND r.workload_id = removal_of.workload_id
			WHERE i.id = removal_of.island_id);
END
$$;
COMMENT ON FUNCTION federated.removal_of(bigint, bigint) IS
	'Return the removal of an Island, or of its group, from a workload; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.is_removed(island_id bigint, workload_id bigint) RETURNS boolean
LANGUAGE sql STABLE
RETURN (federated.removal_of(island_id, workload_id)).island_id IS NOT NULL;
COMMENT ON FUNCTION federated.is_removed(bigint, bigint) IS
	'Test whether an Island, or its group, was removed from a workload';

CREATE OR REPLACE FUNCTION federated.refuse_removed(island federated.islands, workload text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	removal CONSTANT federated.removed_sites := federated.removal_of(
		island.id, (SELECT w.id FROM federated.workloads w WHERE w.name = workload));
BEGIN
	IF removal.island_id IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('Island "%s" was removed from workload "%s"', island.host_id, workload),
			DETAIL = format('It was removed by "%s" on %s%s.', removal.removed_by,
							to_char(removal.removed_at, 'YYYY-MM-DD'), ', with the reason: ' || removal.reason),
			HINT = 'To take part again, ask the workload''s owner.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.refuse_removed(federated.islands, text) IS
	'Refuse (42501) an Island that was removed from the workload with this name';

-- A process that polls for all workloads goes on while its Island has any, and is told once none is left.
CREATE OR REPLACE FUNCTION federated.refuse_removed_poll(island federated.islands, workload text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF coalesce(workload, '') <> '' THEN
		PERFORM federated.refuse_removed(island, workload);
		RETURN;
	END IF;
	PERFORM federated.refuse_removed(island, w.name)
	FROM federated.removed_sites r JOIN federated.workloads w ON w.id = r.workload_id
	WHERE r.island_id = island.id AND NOT EXISTS (
		SELECT FROM federated.islands i JOIN federated.consents c ON c.island_id = i.id
		WHERE i.id = island.id OR i.group_name = island.host_id)
	ORDER BY r.removed_at DESC;
END
$$;
COMMENT ON FUNCTION federated.refuse_removed_poll(federated.islands, text) IS
	'Refuse (42501) a poll for one workload, or without a name for all, if a removal has left it nothing to wait for';

-- Sites share 256 locks, so that a transaction that speaks for many cannot fill the lock table.
CREATE OR REPLACE FUNCTION federated.site_gate(island federated.islands, workload_id bigint) RETURNS bigint
LANGUAGE sql IMMUTABLE
RETURN hashtextextended('federated sites of ' || workload_id::text,
						hashtext(coalesce(island.group_name, island.host_id)) & 255);
COMMENT ON FUNCTION federated.site_gate(federated.islands, bigint) IS
	'Return the key of an advisory lock that a site shares to accept a workload, and that its removal takes alone';

CREATE OR REPLACE FUNCTION federated.replacement_reason(host_id text) RETURNS text
LANGUAGE sql IMMUTABLE STRICT
RETURN 'Another machine has redeemed a new invitation for Island "' || host_id || '", and has taken its place.';
COMMENT ON FUNCTION federated.replacement_reason(text) IS 'Return the explanation for a machine that was replaced';

CREATE OR REPLACE FUNCTION federated.refuse_replaced_login() RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	lost CONSTANT text := (SELECT l.lost_island FROM federated.logins l WHERE l.name = federated.caller_name());
BEGIN
	IF lost IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('"%s" is not an Island any more', federated.caller_name()),
			DETAIL = federated.replacement_reason(lost),
			HINT = 'To use this machine instead, ask for a new invitation.';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.refuse_replaced_login() IS
	'Refuse (42501) a caller whose database role has lost its Island to another machine';

CREATE OR REPLACE FUNCTION federated.caller_jti() RETURNS uuid
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	jti CONSTANT text := federated.caller_claims() ->> 'jti';
BEGIN
	RETURN CASE WHEN jti ~ '^[0-9a-f]{8}(-[0-9a-f]{4}){3}-[0-9a-f]{12}$' THEN jti::uuid END;
END
$$;
COMMENT ON FUNCTION federated.caller_jti() IS 'Identifier of the token of the request; NULL when there is none';
