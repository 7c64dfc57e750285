-- Overviews for the dashboard: counts and one page, so that their size does not depend on the fleet.

CREATE OR REPLACE FUNCTION federated.page_size() RETURNS integer
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN 200;
END
$$;
COMMENT ON FUNCTION federated.page_size() IS 'Return the most Islands that an overview of a session or workload lists';

CREATE OR REPLACE FUNCTION federated.session_overview(id uuid, skip_rounds integer, search text, skip integer)
RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_custom_plan SET jit = off
AS $$
DECLARE
	session CONSTANT federated.sessions := federated.get_session(id);
	me CONSTANT bigint := federated.caller_island();
	secret CONSTANT boolean := me IS NULL AND id IN (SELECT federated.secret_sessions(true));
	wanted CONSTANT text := nullif(lower(btrim(search)), '');
	counts json;
	page bigint[];
BEGIN
	WITH shown AS NOT MATERIALIZED (
		SELECT p.island_id, federated.shown_status(p.status, p.left_at, session.status, secret) AS status,
			   CASE WHEN NOT secret THEN p.last_update_id END AS last_update_id
		FROM federated.participants p
		WHERE p.session_id = session.id AND (me IS NULL OR p.island_id = me) AND (wanted IS NULL OR (
			SELECT strpos(lower(i.host_id COLLATE "C"), wanted) > 0 FROM federated.islands i WHERE i.id = p.island_id)))
	SELECT (SELECT coalesce(json_object_agg(c.status, c.count), '{}')
			FROM (SELECT s.status, count(*) FROM shown s GROUP BY 1 ORDER BY 1) c),
		   ARRAY(SELECT s.island_id FROM shown s
				 ORDER BY s.status <> 'training', s.status <> 'dropped', s.last_update_id DESC NULLS LAST, s.island_id
				 OFFSET greatest(skip, 0) LIMIT federated.page_size())
	INTO counts, page;
	RETURN json_build_object('session', federated.describe_session(session, skip_rounds, page), 'counts', counts);
END
$$;
COMMENT ON FUNCTION federated.session_overview(uuid, integer, text, integer) IS
	'Count by status the participants whose names contain a text, and return the session document with a page of'
	' them';
GRANT EXECUTE ON FUNCTION federated.session_overview(uuid, integer, text, integer)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE FUNCTION federated.island_overview(search text, skip integer) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_custom_plan SET jit = off
AS $$
DECLARE
	wanted CONSTANT text := nullif(lower(btrim(search)), '');
	most CONSTANT integer := 25;
	is_admin CONSTANT boolean := federated.caller_is('federated_admin');
	total bigint;
	page bigint[];
BEGIN
	IF NOT (federated.caller_is('federated_viewer') OR federated.caller_is('federated_auditor')) THEN
		PERFORM federated.require_role('federated_admin', 'view the status of Islands');
	END IF;
	WITH matches AS MATERIALIZED (
		SELECT p.id, p.host_id, CASE WHEN p.max_islands IS NOT NULL THEN 0 WHEN p.state <> 'alive' THEN 1 END AS urgency
		FROM federated.island_presence p WHERE p.retired_at IS NULL
		  AND CASE WHEN wanted IS NULL THEN p.group_name IS NULL ELSE strpos(lower(p.host_id COLLATE "C"), wanted) > 0 END)
	SELECT n, ARRAY(SELECT m.id FROM matches m ORDER BY CASE WHEN n > most THEN m.urgency END, m.host_id COLLATE "C"
					OFFSET greatest(skip, 0) LIMIT most)
	INTO total, page FROM (SELECT count(*) FROM matches) c (n);
	RETURN json_build_object('total', total,
		'counts', (SELECT coalesce(json_agg(c), '[]') FROM (
			SELECT p.group_name, CASE WHEN p.state = 'silent' AND p.last_seen IS NULL THEN 'unseen' ELSE p.state END
				   AS state, count(*), count(*) FILTER (WHERE p.id IN (
					   SELECT o.island_id FROM federated.consents o WHERE o.outdated_digest IS NOT NULL))
				   AS needs_consent
			FROM federated.island_presence p WHERE p.max_islands IS NULL AND p.retired_at IS NULL GROUP BY 1, 2) c),
		'islands', (SELECT coalesce(json_agg(r), '[]') FROM (
			SELECT d.*, i.group_name, i.max_islands,
				   CASE WHEN is_admin THEN ARRAY(SELECT c FROM federated.open_codes(i.host_id) c) END AS invitations
			FROM federated.describe_islands(page) d
			JOIN federated.islands i ON i.host_id = d.host_id AND i.id = ANY (page)
			ORDER BY array_position(page, i.id)) r));
END
$$;
COMMENT ON FUNCTION federated.island_overview(text, integer) IS
	'Count the Islands by group and state, and return 25 of those whose names contain a text. Without a text, a'
	' group stands for its members. Only administrators get their open invitations';
GRANT EXECUTE ON FUNCTION federated.island_overview(text, integer)
	TO federated_admin, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION federated.workload_overview(workload_id bigint) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_custom_plan SET jit = off
AS $$
DECLARE
	listed CONSTANT bigint[] := federated.listed_islands(workload_id);
	single bigint[] := ARRAY(
		SELECT i.id FROM federated.islands i WHERE i.group_name IS NULL AND (listed IS NULL OR i.id = ANY (listed)));
	fleets json[];
	members record;
	ready bigint;
	reason text;
BEGIN
	FOR members IN
		SELECT i.group_name, array_agg(i.id) AS ids, count(*) FROM federated.consents c
		JOIN federated.islands i ON i.id = c.island_id AND i.group_name IS NOT NULL
		WHERE c.workload_id = workload_overview.workload_id GROUP BY 1 ORDER BY 1
	LOOP
		IF members.count <= federated.page_size() THEN
			single := single || members.ids;
			CONTINUE;
		END IF;
		SELECT g.ready, g.reason INTO ready, reason FROM federated.group_readiness(workload_id, members.ids) g;
		fleets := fleets || json_build_object('host_id', members.group_name, 'eligible', ready > 0, 'reason',
			CASE ready WHEN 0 THEN coalesce(reason, 'has no member that is ready') END,
			'code', CASE WHEN reason IS NOT NULL THEN 'not_ready' WHEN ready = 0 THEN 'empty_group' END,
			'accepted', true, 'members', members.count, 'ready', ready);
	END LOOP;
	RETURN to_json(fleets || ARRAY(
		SELECT json_build_object('host_id', e.host_id, 'eligible', e.reason IS NULL, 'reason', e.reason, 'code', e.code,
								 'accepted', federated.consenting_islands(workload_id, ARRAY[e.island_id]) <> '{}')
		FROM federated.shown_eligibility(workload_id, single) e));
END
$$;
COMMENT ON FUNCTION federated.workload_overview(bigint) IS
	'List which Islands can train a workload now. A large group is one entry, with counts of its members';
GRANT EXECUTE ON FUNCTION federated.workload_overview(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;
