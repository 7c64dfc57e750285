-- The document of a workload, which "fed workload show" prints.

CREATE OR REPLACE FUNCTION federated.workload_protections(workload federated.workloads) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := workload.training -> 'config';
	terms CONSTANT jsonb := workload.training -> 'privacy';
BEGIN
	RETURN jsonb_strip_nulls(jsonb_build_object(
		'secure_aggregation', nullif(config -> 'secure_aggregation', 'false'),
		'dp_sigma', nullif(config -> 'dp_sigma', '0'),
		'redaction', nullif(workload.training #> '{options,redact}', 'false'),
		'epsilon', terms -> 'epsilon', 'unit', terms -> 'unit',
		'epsilon_left', CASE WHEN terms IS NOT NULL THEN federated.epsilon_left(workload) END));
END
$$;
COMMENT ON FUNCTION federated.workload_protections(federated.workloads) IS
	'Return the protections that a workload requires, and what is left of its privacy budget';

CREATE OR REPLACE FUNCTION federated.workload_config(workload federated.workloads) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	config CONSTANT jsonb := coalesce(workload.training -> 'config', '{}');
	given CONSTANT text[] := federated.given_settings(NULL, workload);
BEGIN
	IF config @> '{"auto_settings": false}' THEN
		RETURN config;
	END IF;
	RETURN config - ARRAY(SELECT key FROM jsonb_object_keys(config) key WHERE key <> ALL (given));
END
$$;
COMMENT ON FUNCTION federated.workload_config(federated.workloads) IS
	'Return a workload''s config without the defaults of its recipe that sessions replace';

-- Programs wait for federated_eligible_islands() before they verify the keys, so only people are shown this.
CREATE OR REPLACE FUNCTION federated.shown_eligibility(workload_id bigint, among bigint[])
RETURNS TABLE (island_id bigint, host_id text, reason text, code text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
	RETURN QUERY
	SELECT e.island_id, e.host_id, coalesce(e.reason, d.reason),
		   coalesce(e.code, CASE WHEN d.reason IS NOT NULL THEN 'not_ready' END)
	FROM federated.eligibility(workload_id, among) e
	LEFT JOIN federated.workload_declines(federated.get_workload(workload_id)) d ON d.island_id = e.island_id
	ORDER BY e.host_id COLLATE "C";
END
$$;
COMMENT ON FUNCTION federated.shown_eligibility(bigint, bigint[]) IS
	'Return the rows of eligibility(). If the workload requires secure aggregation, unverified keys count too';

CREATE OR REPLACE FUNCTION federated.group_readiness(workload_id bigint, members bigint[], OUT ready bigint,
													 OUT reason text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- All members of a site decline together.
	reason := (SELECT min(d.reason) FROM federated.workload_declines(federated.get_workload(workload_id)) d
			   WHERE d.island_id = ANY (members));
	ready := CASE WHEN reason IS NULL THEN cardinality(federated.qualified_islands(workload_id, members)) ELSE 0 END;
END
$$;
COMMENT ON FUNCTION federated.group_readiness(bigint, bigint[]) IS
	'Count the members of a group that can train a workload now, and say why their site is not ready, if it is not';

CREATE OR REPLACE FUNCTION federated.workload_sites(workload_id bigint)
RETURNS TABLE (host_id text, state text, reason text, samples bigint, members bigint)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_custom_plan SET jit = off
AS $$
DECLARE
	single CONSTANT bigint[] := ARRAY(
		SELECT i.id FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id
		WHERE c.workload_id = workload_sites.workload_id AND i.group_name IS NULL);
BEGIN
	RETURN QUERY
	SELECT e.host_id, coalesce(e.code, 'ready'), e.reason, c.num_samples, NULL::bigint
	FROM federated.shown_eligibility(workload_id, single) e
	JOIN federated.consents c ON c.island_id = e.island_id AND c.workload_id = workload_sites.workload_id
	UNION ALL
	SELECT g.group_name, CASE WHEN r.ready > 0 THEN 'ready' WHEN r.reason IS NULL THEN 'offline' ELSE 'not_ready' END,
		   coalesce(r.reason, format('%s of %s members can train now', r.ready, g.members)), g.samples, g.members
	FROM (SELECT i.group_name, array_agg(i.id) AS ids, count(*) AS members, sum(c.num_samples)::bigint AS samples
		  FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id
		  WHERE c.workload_id = workload_sites.workload_id AND i.group_name IS NOT NULL GROUP BY 1) g,
		federated.group_readiness(workload_id, g.ids) r
	UNION ALL
	SELECT i.host_id, 'removed', r.reason, NULL, NULL
	FROM federated.removed_sites r JOIN federated.islands i ON i.id = r.island_id
	WHERE r.workload_id = workload_sites.workload_id;
END
$$;
COMMENT ON FUNCTION federated.workload_sites(bigint) IS
	'List the sites that have accepted a workload or were removed from it. A group is one row';

CREATE OR REPLACE FUNCTION federated.recent_sessions(workload_id bigint) RETURNS json[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN ARRAY(
		SELECT json_build_object(
			'id', s.id, 'name', s.name, 'kind', s.kind, 'owner', s.owner_role, 'status', s.status,
			'current_round', s.current_round, 'total_rounds', s.total_rounds, 'created_at', s.created_at,
			'finished_at', s.finished_at, 'judgement', federated.read_judgement(s.result_version_id))
		FROM (SELECT * FROM federated.sessions a
			  WHERE a.workload_id = recent_sessions.workload_id AND a.id IN (SELECT federated.visible_sessions())
				-- A validation has many parts, and the one that is running stands for it.
				AND (NOT a.config ? 'validation' OR a.started_at IS NOT NULL AND a.finished_at IS NULL)
			  ORDER BY a.finished_at IS NOT NULL, a.created_at DESC, a.id LIMIT 5) s);
END
$$;
COMMENT ON FUNCTION federated.recent_sessions(bigint) IS
	'Describe five sessions of a workload that the caller may see: the unfinished ones, and then the newest';

CREATE OR REPLACE FUNCTION @extschema@.federated_workload(workload_id bigint) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
	current CONSTANT federated.model_versions := federated.current_version(workload.id);
	is_owner CONSTANT boolean := workload.owner_role = federated.caller_name() OR federated.caller_is('federated_admin');
BEGIN
	IF NOT federated.caller_is('federated_viewer') THEN
		PERFORM federated.require_may_train(workload, 'view');
	END IF;
	RETURN json_build_object(
		'id', workload.id, 'name', workload.name, 'owner', workload.owner_role, 'created_at', workload.created_at,
		'recipe', workload.training -> 'recipe', 'closed_reason', federated.closed_reason(workload.training),
		'base', workload.training #> '{base,name}',
		'current_version', CASE WHEN current.id IS NOT NULL THEN json_build_object(
			'version', current.version, 'kind', current.kind, 'published_at', current.published_at,
			'judgement', federated.read_judgement(current.id)) END,
		'config', federated.workload_config(workload), 'requirements', workload.requirements,
		'protections', federated.workload_protections(workload), 'price', workload.price,
		'sites', ARRAY(SELECT s FROM federated.workload_sites(workload.id) s ORDER BY s.host_id COLLATE "C"),
		'invitations', CASE WHEN is_owner THEN ARRAY(
			SELECT json_build_object('host_id', i.host_id, 'expires_at', i.expires_at)
			FROM federated.invited_sites(workload.id) i) END,
		'may_invite', federated.caller_is('federated_admin')
			OR is_owner AND federated.setting('owner_invites')::boolean,
		'shared_with', coalesce(workload.shared_with, '{}'), 'shared_with_all', workload.shared_with_all,
		'sessions', federated.recent_sessions(workload.id));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_workload(bigint) IS
	'Describe a workload as JSON: recipe, base model, current version, config, protections, sites, open invitations,'
	' sharing and recent sessions. For viewers, and for those who may start sessions on it';
GRANT EXECUTE ON FUNCTION @extschema@.federated_workload(bigint)
	TO federated_admin, federated_creator, federated_viewer;

CREATE OR REPLACE FUNCTION federated.invited_sites(workload_id bigint) RETURNS TABLE (host_id text, expires_at timestamptz)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
BEGIN
	PERFORM federated.require_owner(workload.owner_role, format('view the invitations of workload "%s"', workload.name));
	RETURN QUERY SELECT t.host_id, max(t.expires_at)
	FROM federated.tokens t
	WHERE t.role = 'federated_invited' AND t.revoked_at IS NULL AND t.expires_at > now() AND t.workload_id = workload.id
	GROUP BY t.host_id ORDER BY t.host_id COLLATE "C";
END
$$;
COMMENT ON FUNCTION federated.invited_sites(bigint) IS
	'List the sites with an unused invitation to a workload, for its owner and administrators';
GRANT EXECUTE ON FUNCTION federated.invited_sites(bigint) TO federated_admin, federated_creator;
