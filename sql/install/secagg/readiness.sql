-- Secure aggregation: whether Islands have verified each other's identity keys.
--
-- These reports only tell a session whom to leave out (sessions/readiness.sql). Each Island enforces its own trust file.

CREATE OR REPLACE FUNCTION @extschema@.federated_report_trust(keys bytea) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me CONSTANT federated.islands := federated.require_island();
	reported bytea[];
BEGIN
	PERFORM federated.require_argument('keys', keys);
	IF octet_length(keys) % 32 <> 0 OR octet_length(keys) > 32 * 16384 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "keys" has the wrong length',
			DETAIL = format('The value is %s bytes long, but must be a concatenation of up to 16384 keys of 32 bytes each.', octet_length(keys));
	END IF;
	reported := ARRAY(SELECT substr(keys, at, 32) FROM generate_series(1, octet_length(keys), 32) at ORDER BY 1);
	-- Each workload of a site has its own trust file, and one without keys must not cost it the sessions of another.
	IF (SELECT count(*) FROM federated.consents c WHERE c.island_id = me.id) > 1 THEN
		reported := ARRAY(
			SELECT unnest(reported)
			UNION SELECT peer.identity_pk FROM federated.island_identities own, federated.island_identities peer
			WHERE own.island_id = me.id AND peer.identity_pk = ANY (own.trusted_keys) ORDER BY 1);
	END IF;
	UPDATE federated.island_identities d SET trusted_keys = reported WHERE d.island_id = me.id AND d.trusted_keys IS DISTINCT FROM reported;
	-- Added and not replaced, because several processes with different trust files may serve one group.
	UPDATE federated.island_identities d SET trusted_keys = ARRAY(SELECT DISTINCT unnest(d.trusted_keys || reported) ORDER BY 1)
	WHERE d.island_id IN (SELECT m.id FROM federated.members_of(me) m) AND NOT d.trusted_keys @> reported;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_report_trust(bytea) IS
	'Report the identity keys that the calling Island has verified, concatenated. Has no effect until its own key is enrolled.'
	' An Island with several workloads adds them to its last report, and a group to those of its members';
GRANT EXECUTE ON FUNCTION @extschema@.federated_report_trust(bytea) TO federated_island;

CREATE OR REPLACE FUNCTION federated.key_readiness(workload_id bigint, among bigint[] DEFAULT NULL)
RETURNS TABLE (island_id bigint, host_id text, keys_verified boolean)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH peers AS MATERIALIZED (
		SELECT i.id, i.host_id, d.identity_pk, d.trusted_keys
		FROM federated.consents c JOIN federated.effective_islands i ON i.id = c.island_id JOIN federated.island_identities d ON d.island_id = i.id
		WHERE c.workload_id = key_readiness.workload_id AND i.suspended_at IS NULL AND (among IS NULL OR i.id = ANY (among)))
	SELECT p.id, p.host_id, CASE WHEN p.trusted_keys IS NOT NULL THEN
		NOT EXISTS (SELECT o.identity_pk FROM peers o WHERE o.id <> p.id EXCEPT SELECT unnest(p.trusted_keys)) END
	FROM peers p
$$;
COMMENT ON FUNCTION federated.key_readiness(bigint, bigint[]) IS
	'Islands with an identity that accept a workload, and whether each has verified the keys of all others (NULL: not reported). among: only these Islands';

CREATE OR REPLACE FUNCTION federated.unverified_islands(session federated.sessions) RETURNS text[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	among bigint[];
BEGIN
	IF NOT federated.verifies_keys(session.config) THEN
		RETURN '{}';
	END IF;
	among := CASE WHEN session.started_at IS NULL THEN ARRAY(
					SELECT j FROM federated.joined_islands(session.workload_id) j
					WHERE federated.is_wanted(session.config, (SELECT i.host_id FROM federated.islands i WHERE i.id = j)))
				  ELSE ARRAY(SELECT p.island_id FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL) END;
	RETURN ARRAY(SELECT k.host_id FROM federated.key_readiness(session.workload_id, among) k WHERE NOT k.keys_verified ORDER BY k.host_id COLLATE "C");
END
$$;
COMMENT ON FUNCTION federated.unverified_islands(federated.sessions) IS
	'List the Islands of a session, or of a planned one, that have not verified the keys of all its other Islands';

CREATE OR REPLACE FUNCTION federated.unverified_notice(session federated.sessions) RETURNS SETOF text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	hosts CONSTANT text[] := federated.unverified_islands(session);
BEGIN
	-- The remedy comes first, because long notices are truncated.
	RETURN QUERY
	SELECT format('secure aggregation needs verified keys: run "fed keys ISLAND" (or "fed island trust") at %s%s', array_to_string(hosts[:10], ', '),
				  CASE WHEN cardinality(hosts) > 10 THEN format(' and %s more', cardinality(hosts) - 10) END)
	WHERE hosts <> '{}';
END
$$;
COMMENT ON FUNCTION federated.unverified_notice(federated.sessions) IS 'The notice that names unverified_islands() and the remedy; no row if there are none';

CREATE OR REPLACE FUNCTION federated.announce_unverified(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	notice text;
BEGIN
	FOR notice IN SELECT federated.unverified_notice(session)
	LOOP
		PERFORM federated.warn(
			notice,
			detail => 'The session takes only sites that have verified each other''s keys.');
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.announce_unverified(federated.sessions) IS 'Warn the creator of a new session about unverified keys';
