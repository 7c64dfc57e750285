-- Sites that are not ready: they would decline a session, for a reason that their owners can remove.
--
-- A site that has joined with a file states a fixed code as data.WORKLOAD.declines of its capabilities. Its verified
-- keys come from federated_report_trust(). A session leaves such a site out without a change of its config, so to the
-- other sites it looks like an offline one. Each site enforces its own rules, whatever the coordinator concludes.

CREATE OR REPLACE FUNCTION federated.decline_reason(code text) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN CASE code
	WHEN 'file' THEN 'has lost its data file or test file (fed status at the site names the file to restore)'
	WHEN 'record_privacy' THEN 'cannot use its data with record-level privacy (fed status at the site says what to do)'
	WHEN 'conversations'
		THEN 'protects single rows, not conversations (fed join --resume ISLAND --answer conversation=COLUMN)'
	ELSE 'cannot use its data (fed status at the site says what to do)' END;
COMMENT ON FUNCTION federated.decline_reason(text) IS 'Word the code with which a site declines, with its remedy';

CREATE OR REPLACE FUNCTION federated.stated_declines(workload_id bigint, config jsonb DEFAULT '{}')
RETURNS TABLE (island_id bigint, reason text)
LANGUAGE plpgsql STABLE ROWS 1
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
DECLARE
	site record;
BEGIN
	FOR site IN
		SELECT i AS island, i.capabilities #>> ARRAY['data', w.name, 'declines'] AS code
		FROM federated.islands i, federated.workloads w
		WHERE i.capabilities @? '$.data.*.declines' AND i.group_name IS NULL AND w.id = stated_declines.workload_id
	LOOP
		CONTINUE WHEN site.code IS NULL
			OR site.code = 'record_privacy' AND NOT federated.protects_records(config)
			OR site.code = 'conversations' AND NOT federated.promises_conversations(config);
		RETURN QUERY SELECT id, federated.decline_reason(site.code)
		FROM unnest(federated.consenting_islands(workload_id,
			(site.island).id || ARRAY(SELECT m.id FROM federated.members_of(site.island) m))) id;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.stated_declines(bigint, jsonb) IS
	'List the Islands whose site has said that it declines sessions with this config. By default: all sessions';

-- A group reports the same keys for all its members, but a new member has no report yet.
CREATE OR REPLACE FUNCTION federated.key_gaps(among bigint[])
RETURNS TABLE (site text, ids bigint[], unverified text[], unverified_by text[])
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
BEGIN
	RETURN QUERY
	WITH sites AS MATERIALIZED (
		SELECT coalesce(i.group_name, i.host_id) AS name, array_agg(i.id) AS members, array_agg(d.identity_pk) AS keys,
			   min(i.id) FILTER (WHERE d.trusted_keys IS NOT NULL) AS reporter
		FROM federated.island_identities d,
			LATERAL (SELECT a.id, a.host_id, a.group_name FROM federated.islands a WHERE a.id = d.island_id OFFSET 0) i
		WHERE d.island_id = ANY (among) GROUP BY 1),
	gaps AS MATERIALIZED (
		SELECT s.name, peer.name AS peer
		FROM sites s JOIN federated.island_identities report ON report.island_id = s.reporter, sites peer
		WHERE peer.name <> s.name AND NOT report.trusted_keys @> peer.keys)
	SELECT s.name, s.members, ARRAY(SELECT g.peer FROM gaps g WHERE g.name = s.name),
		   ARRAY(SELECT g.name FROM gaps g WHERE g.peer = s.name)
	FROM sites s WHERE EXISTS (SELECT FROM gaps);
END
$$;
COMMENT ON FUNCTION federated.key_gaps(bigint[]) IS
	'For the sites of some Islands, list whose keys each has not verified, and who has not verified its own. No rows'
	' if all are verified';

-- When a site joins, all the others lack its key, but only the newcomer has to stay out. So sites are admitted in the
-- order of their gaps, unless they have a gap with one that is already in.
CREATE OR REPLACE FUNCTION federated.key_declines(workload_id bigint, among bigint[], needed integer,
												  participants bigint[] DEFAULT '{}')
RETURNS TABLE (island_id bigint, reason text)
LANGUAGE plpgsql STABLE ROWS 1
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	online CONSTANT bigint[] := federated.online_islands(workload_id, among, federated.island_timeout(), NULL);
	admitted text[] := '{}';
	admitted_islands integer := 0;
	unverified bigint[] := '{}';
	unverifying bigint[] := '{}';
	site record;
BEGIN
	FOR site IN
		SELECT * FROM federated.key_gaps(among) g
		ORDER BY g.ids && participants DESC, g.ids && online DESC, cardinality(g.unverified || g.unverified_by),
				 cardinality(g.unverified), g.site COLLATE "C"
	LOOP
		IF site.ids && participants OR NOT (site.unverified || site.unverified_by) && admitted THEN
			admitted := admitted || site.site;
			admitted_islands := admitted_islands + cardinality(site.ids);
		ELSIF site.unverified_by && admitted THEN
			unverified := unverified || site.ids;
		ELSE
			unverifying := unverifying || site.ids;
		END IF;
	END LOOP;
	-- If no choice helps, the sites to name are those that have to act.
	IF admitted <> '{}' AND admitted_islands < needed AND participants = '{}' THEN
		unverified := '{}';
		unverifying := ARRAY(SELECT unnest(g.ids) FROM federated.key_gaps(among) g WHERE g.unverified <> '{}');
	END IF;
	RETURN QUERY
	SELECT unnest(unverifying), 'has not verified the keys of the other sites (fed keys ISLAND)'
	UNION ALL SELECT unnest(unverified), 'has a key that other sites have not verified (fed keys ISLAND at every site)';
END
$$;
COMMENT ON FUNCTION federated.key_declines(bigint, bigint[], integer, bigint[]) IS
	'List those of some Islands that must stay out, so that all others have verified each other''s keys';

CREATE OR REPLACE FUNCTION federated.data_declines(session federated.sessions)
RETURNS TABLE (island_id bigint, reason text)
LANGUAGE plpgsql STABLE ROWS 1
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
	RETURN QUERY SELECT * FROM federated.stated_declines(session.workload_id, session.config);
	IF federated.promises_conversations(session.config) THEN
		RETURN QUERY
		SELECT id, federated.decline_reason('conversations')
		FROM (SELECT federated.joined_islands(session.workload_id)
			  EXCEPT SELECT d.island_id FROM federated.stated_declines(session.workload_id, session.config) d) rest (id)
		WHERE NOT federated.site_terms(session.workload_id, id) @> '{"conversations": true}';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.data_declines(federated.sessions) IS
	'List the Islands whose data keep them out of a session, each once';

CREATE OR REPLACE FUNCTION federated.declining_islands(session federated.sessions)
RETURNS TABLE (island_id bigint, reason text)
LANGUAGE plpgsql STABLE ROWS 1
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
DECLARE
	among bigint[];
	participants bigint[] := '{}';
BEGIN
	RETURN QUERY SELECT * FROM federated.data_declines(session) d WHERE federated.accepts_island(session, d.island_id);
	IF NOT federated.verifies_keys(session.config) THEN
		RETURN;
	END IF;
	among := ARRAY(SELECT w.id FROM federated.wanted_islands(session.config, session.workload_id) w);
	IF NOT EXISTS (SELECT FROM federated.key_gaps(among)) THEN
		RETURN;
	ELSIF session.started_at IS NOT NULL THEN
		participants := federated.ids_except(among, federated.outsiders(session.id, among, true));
	END IF;
	-- The key of an Island that stays out anyway must not cost another its place.
	among := ARRAY(SELECT id FROM unnest(among) id WHERE federated.accepts_island(session, id)
				   EXCEPT SELECT d.island_id FROM federated.data_declines(session) d
				   UNION SELECT unnest(participants));
	RETURN QUERY SELECT * FROM federated.key_declines(
		session.workload_id, among, (session.config -> 'min_participants')::integer, participants);
END
$$;
COMMENT ON FUNCTION federated.declining_islands(federated.sessions) IS
	'List the Islands that a session would accept, but leaves out because their sites are not ready';

CREATE OR REPLACE FUNCTION federated.without_declining(session federated.sessions, among bigint[]) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	declining bigint[];
BEGIN
	IF among <> '{}' THEN
		declining := ARRAY(SELECT d.island_id FROM federated.declining_islands(session) d);
	END IF;
	RETURN CASE WHEN declining <> '{}' THEN federated.ids_except(among, declining) ELSE among END;
END
$$;
COMMENT ON FUNCTION federated.without_declining(federated.sessions, bigint[]) IS
	'Remove declining_islands() from some Islands';

CREATE OR REPLACE FUNCTION federated.workload_declines(workload federated.workloads)
RETURNS TABLE (island_id bigint, reason text)
LANGUAGE plpgsql STABLE ROWS 1
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT * FROM federated.stated_declines(workload.id);
	IF federated.verifies_keys(workload.training -> 'config') THEN
		RETURN QUERY SELECT * FROM federated.key_declines(workload.id, ARRAY(
			SELECT federated.joined_islands(workload.id)
			EXCEPT SELECT d.island_id FROM federated.stated_declines(workload.id) d), needed => 3);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.workload_declines(federated.workloads) IS
	'List the Islands that are not ready for a session with the workload''s own config';

CREATE OR REPLACE FUNCTION federated.declining_sites(session federated.sessions)
RETURNS TABLE (reason text, sites text[])
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET jit = off
AS $$
BEGIN
	-- A participant of a running session gives its own reason when it declines.
	RETURN QUERY
	SELECT d.reason, array_agg(DISTINCT coalesce(i.group_name, i.host_id) COLLATE "C")
	FROM federated.declining_islands(session) d,
		LATERAL (SELECT a.host_id, a.group_name FROM federated.islands a WHERE a.id = d.island_id OFFSET 0) i
	WHERE session.started_at IS NULL OR federated.outsiders(session.id, ARRAY[d.island_id], false) <> '{}'
	GROUP BY d.reason ORDER BY 2;
END
$$;
COMMENT ON FUNCTION federated.declining_sites(federated.sessions) IS
	'List the Islands and groups that a session leaves out because they are not ready, by their reason';

CREATE OR REPLACE FUNCTION federated.left_out_text(sites text[], reason text) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN format('%s will not take part, because %s %s', federated.first_names(sites),
			  CASE cardinality(sites) WHEN 1 THEN 'it' ELSE 'each' END, reason);
COMMENT ON FUNCTION federated.left_out_text(text[], text) IS 'Say that some sites stay out of a session, and why';

CREATE OR REPLACE FUNCTION federated.can_start_with(session federated.sessions, cohort bigint[]) RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN cardinality(federated.willing_islands(session, cohort)) >= (session.config -> 'min_participants')::integer
		AND NOT EXISTS (SELECT FROM federated.islands i
						WHERE i.host_id = session.config ->> 'trusted_island' AND i.id <> ALL (cohort));
END
$$;
COMMENT ON FUNCTION federated.can_start_with(federated.sessions, bigint[]) IS
	'Test whether some Islands are enough for a session';
