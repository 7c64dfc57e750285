-- Partners: the sites and creators that get a workload's model. A new one waits for the sites whose updates it has.

-- The name of a site has no space, so these cannot be mistaken for one.
CREATE OR REPLACE FUNCTION federated.creator_partners(workload federated.workloads) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ARRAY(SELECT 'creator ' || c FROM unnest(workload.shared_with) c
				 UNION ALL SELECT 'all creators' WHERE workload.shared_with_all)
$$;
COMMENT ON FUNCTION federated.creator_partners(federated.workloads) IS
	'Return the names under which the creators that share a workload are its partners';

CREATE OR REPLACE FUNCTION federated.awaited_by(workload_id bigint, partner text) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN coalesce((SELECT p.awaited FROM federated.partners p
					 WHERE p.workload_id = awaited_by.workload_id AND p.name = partner), '{}');
END
$$;
COMMENT ON FUNCTION federated.awaited_by(bigint, text) IS 'List the sites that have yet to agree to a partner';

CREATE OR REPLACE FUNCTION federated.require_admitted_creator(workload federated.workloads, action text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	awaited text[];
BEGIN
	IF federated.caller_name() = workload.owner_role OR federated.caller_is('federated_admin') THEN
		RETURN;
	END IF;
	-- One share is enough: that by name, or that of all creators.
	SELECT a INTO awaited FROM unnest(federated.creator_partners(workload)) p, federated.awaited_by(workload.id, p) a
	WHERE p IN ('creator ' || federated.caller_name(), 'all creators') ORDER BY cardinality(a) LIMIT 1;
	IF awaited <> '{}' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = format('permission denied to %s workload "%s"', action, workload.name),
			DETAIL = format('These sites have not agreed to the share yet: %s.', federated.first_names(awaited)),
			HINT = 'Ask each of them to run "fed partners ISLAND".';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_admitted_creator(federated.workloads, text) IS
	'Refuse (42501) a creator whose share of a workload still waits for some of its sites';

-- A date has no time zone, and the caller's must not decide.
CREATE OR REPLACE FUNCTION federated.has_passed(last_day date) RETURNS boolean
LANGUAGE sql STABLE
RETURN (last_day < (statement_timestamp() AT TIME ZONE 'UTC')::date) IS TRUE;
COMMENT ON FUNCTION federated.has_passed(date) IS 'Test whether a day has ended in UTC; false for NULL';

CREATE OR REPLACE FUNCTION federated.refuse_ended(workload federated.workloads) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF federated.has_passed(workload.ends_on) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('workload "%s" ended on %s', workload.name, to_char(workload.ends_on, 'YYYY-MM-DD')),
			HINT = 'Its owner can set a later date, to which the sites must agree, with ' || federated.by_interface(
				'federated_set_purpose(workload_id, purpose, ends_on).', fed => '"fed workload set --until DATE".');
	END IF;
END
$$;
COMMENT ON FUNCTION federated.refuse_ended(federated.workloads) IS 'Refuse (55000) a workload whose end date has passed';

CREATE OR REPLACE FUNCTION federated.covers_terms(agreement federated.agreements, workload federated.workloads)
RETURNS boolean
LANGUAGE sql IMMUTABLE
RETURN agreement.purpose IS NOT DISTINCT FROM workload.purpose
	AND coalesce(workload.ends_on, 'infinity') <= coalesce(agreement.ends_on, 'infinity');
COMMENT ON FUNCTION federated.covers_terms(federated.agreements, federated.workloads) IS
	'Test whether a site has agreed to a workload''s present purpose and end date';

CREATE OR REPLACE FUNCTION federated.site_of(island_id bigint) RETURNS federated.islands
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN (SELECT site FROM federated.islands i
			JOIN federated.islands site ON site.host_id = coalesce(i.group_name, i.host_id)
			WHERE i.id = site_of.island_id);
END
$$;
COMMENT ON FUNCTION federated.site_of(bigint) IS 'Return the group of an Island, or else the Island itself';

CREATE OR REPLACE FUNCTION federated.has_agreements(workload_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN EXISTS (SELECT FROM federated.agreements a WHERE a.workload_id = has_agreements.workload_id); END $$;
COMMENT ON FUNCTION federated.has_agreements(bigint) IS 'Test whether any site has agreed to a workload''s terms';

CREATE OR REPLACE FUNCTION federated.takes_part(site federated.islands, workload_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	RETURN EXISTS (SELECT FROM federated.islands i, LATERAL (
					   SELECT FROM federated.consents a
					   WHERE a.island_id = i.id AND a.workload_id = takes_part.workload_id OFFSET 0) c
				   WHERE i.id = site.id OR i.group_name = site.host_id);
END
$$;
COMMENT ON FUNCTION federated.takes_part(federated.islands, bigint) IS
	'Test whether an Island, or any member of a group, accepts a workload';

-- This starts from the Islands outside groups, so its cost does not depend on the size of a fleet.
CREATE OR REPLACE FUNCTION federated.partner_sites(workload_id bigint)
RETURNS TABLE (island_id bigint, name text, is_group boolean, status text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
	RETURN QUERY
	SELECT * FROM (
		SELECT i.id, i.host_id, i.max_islands IS NOT NULL, CASE
			WHEN federated.takes_part(i, partner_sites.workload_id) THEN 'joined'
			WHEN EXISTS (SELECT FROM federated.tokens t
						 WHERE t.host_id = i.host_id AND t.workload_id = partner_sites.workload_id
						   AND t.role = 'federated_invited' AND t.revoked_at IS NULL AND t.expires_at > now())
				THEN 'invited'
			-- These could accept the workload at any time without anybody being asked.
			WHEN EXISTS (SELECT FROM federated.partners p
						 WHERE p.workload_id = partner_sites.workload_id AND p.name = i.host_id)
				OR EXISTS (SELECT FROM federated.tokens t
						   WHERE t.host_id = i.host_id AND t.workload_id = partner_sites.workload_id
							 AND t.revoked_at IS NULL AND t.expires_at > now())
				THEN 'inactive' END
		FROM federated.islands i WHERE i.group_name IS NULL) s (id, host_id, is_group, status)
	WHERE CASE WHEN s.status IS NOT NULL THEN NOT federated.is_removed(s.id, partner_sites.workload_id) END;
END
$$;
COMMENT ON FUNCTION federated.partner_sites(bigint) IS
	'List the Islands and groups that have joined a workload, are invited to it, or may come back';
