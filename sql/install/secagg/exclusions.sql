-- Secure aggregation: sessions that leave out a site.
--
-- The difference between a sum with a site and one without it is that site's update. So the other sites decline a
-- session that excludes a site whose key they have verified, until they have confirmed its group. A site that is
-- offline is a drop-out, and not excluded. Members of groups and sites that only validate count on neither side.

CREATE OR REPLACE FUNCTION federated.training_sites(session federated.sessions)
RETURNS TABLE (island_id bigint, host_id text, identity_pk bytea, is_excluded boolean)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.uses_secagg(session.config) OR session.config ->> 'secagg_mode' = 'semi_honest'
		OR NOT session.config ? 'islands' AND federated.most_participants(session.config)
			>= (SELECT count(*) FROM federated.consents c WHERE c.workload_id = session.workload_id) THEN
		RETURN;
	END IF;
	RETURN QUERY
	WITH trainers AS MATERIALIZED (
		SELECT i.id, i.host_id, i.group_name, d.identity_pk, terms,
			   -- A continued session lists the sites of its first part, so a site that was offline then is missing.
			   federated.is_wanted(session.config, i.host_id)
				   OR session.rules @> '{"repeats_islands": true}' IS TRUE AS is_wanted
		FROM federated.joined_islands(session.workload_id) j JOIN federated.islands i ON i.id = j
		JOIN federated.island_identities d ON d.island_id = i.id, federated.site_terms(session.workload_id, i.id) terms
		WHERE NOT terms @> '{"validate_only": true}'
	), ranked AS (
		-- invitable_islands() fills the places in this order.
		SELECT t.*, count(*) FILTER (WHERE t.is_wanted) OVER (ORDER BY t.host_id COLLATE "C") AS place FROM trainers t
	)
	-- Only fed join states terms. For a fleet of devices, max_participants is a way to sample.
	SELECT r.id, r.host_id, r.identity_pk,
		   NOT r.is_wanted OR r.terms <> '{}' AND r.place > federated.most_participants(session.config)
	FROM ranked r WHERE r.group_name IS NULL;
END
$$;
COMMENT ON FUNCTION federated.training_sites(federated.sessions) IS
	'List the sites with an identity key that train a masked session''s workload, and whether the session excludes each';

CREATE OR REPLACE FUNCTION federated.site_exclusion(session federated.sessions, OUT included bigint[], OUT sites text,
													OUT excluded text[], OUT excluded_keys bytea[])
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT array_agg(t.island_id) FILTER (WHERE NOT t.is_excluded),
		   string_agg(t.host_id, ',' ORDER BY t.host_id COLLATE "C") FILTER (WHERE NOT t.is_excluded),
		   array_agg(t.host_id ORDER BY t.host_id COLLATE "C") FILTER (WHERE t.is_excluded),
		   array_agg(t.identity_pk ORDER BY t.host_id COLLATE "C") FILTER (WHERE t.is_excluded)
	FROM federated.training_sites(session) t
$$;
COMMENT ON FUNCTION federated.site_exclusion(federated.sessions) IS
	'Return the sites of a masked session, their names as fed keys --group takes them, and the excluded sites, if any';

CREATE OR REPLACE FUNCTION federated.exclusion_document(session federated.sessions, island_id bigint) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A large group of tenants need not be listed for each of its members.
	IF (SELECT i.group_name FROM federated.islands i WHERE i.id = island_id) IS NOT NULL THEN
		RETURN NULL;
	END IF;
	RETURN (SELECT json_build_object('group', e.sites,
									 'keys', ARRAY(SELECT encode(k, 'hex') FROM unnest(e.excluded_keys) k))
			FROM federated.site_exclusion(session) e
			WHERE e.excluded IS NOT NULL AND e.sites IS NOT NULL
			  AND NOT federated.site_terms(session.workload_id, island_id) @> '{"validate_only": true}');
END
$$;
COMMENT ON FUNCTION federated.exclusion_document(federated.sessions, bigint) IS
	'Tell a site which sites a session has, and the keys of those that it excludes; NULL if it excludes none';

-- A site reports a confirmed group among its trusted keys, as the digest that client/masks/trust.c computes.
CREATE OR REPLACE FUNCTION federated.exclusion_notice(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	exclusion CONSTANT record := federated.site_exclusion(session);
	unconfirmed CONSTANT text[] := ARRAY(
		SELECT i.host_id FROM federated.islands i JOIN federated.island_identities d ON d.island_id = i.id
		WHERE i.id = ANY (exclusion.included) AND d.trusted_keys && exclusion.excluded_keys
		  AND sha256(convert_to('group ' || exclusion.sites, 'UTF8')) <> ALL (d.trusted_keys)
		ORDER BY i.host_id COLLATE "C");
BEGIN
	IF unconfirmed <> '{}' THEN
		RETURN NEXT federated.message('unconfirmed_group', format(
			'%s will decline, because a sum without %s could reveal that site''s update',
			federated.first_names(unconfirmed), federated.first_names(exclusion.excluded)), unconfirmed)
			|| jsonb_build_object('hint', format(
				'Include all sites, or ask each to run "fed keys ISLAND --group %s"', exclusion.sites));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.exclusion_notice(federated.sessions) IS
	'Name the sites that will decline a masked session because it excludes others; no row if there are none';
