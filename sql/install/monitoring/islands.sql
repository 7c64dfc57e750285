-- How the Islands are.

-- Looks at the newest rounds only: what went wrong long before helps nobody.
CREATE OR REPLACE FUNCTION federated.newest_problems() RETURNS TABLE (island_id bigint, problem json)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT DISTINCT ON (t.island_id) t.island_id,
		   json_build_object('at', t.finished_at, 'reason', t.reason, 'session_id', r.session_id, 'round', r.round_no)
	FROM (SELECT r.id, r.session_id, r.round_no FROM federated.rounds r ORDER BY r.id DESC LIMIT 200) r
	JOIN federated.tasks t ON t.round_id = r.id AND t.state IN ('declined', 'dropped')
	WHERE r.session_id NOT IN (SELECT federated.secret_sessions(true))
	ORDER BY t.island_id, t.round_id DESC
$$;
COMMENT ON FUNCTION federated.newest_problems() IS 'Why each Island last did not finish a task, of those of the last 200 rounds that the caller may know';

CREATE OR REPLACE FUNCTION federated.newest_measures() RETURNS TABLE (island_id bigint, measured json)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT p.island_id, json_build_object('session_id', p.session_id, 'evaluation', u.metrics -> 'evaluation', 'mean', (federated.full_round(r)).evaluation, 'cosine', c.cosine,
										  'noisy', (SELECT federated.protects_records(s.config) FROM federated.sessions s WHERE s.id = p.session_id))
	FROM (SELECT max(p.last_update_id) AS update_id FROM federated.participants p
		  WHERE p.last_update_id IS NOT NULL
			AND p.session_id IN (SELECT r.session_id FROM federated.rounds r ORDER BY r.id DESC LIMIT 200)
			AND p.session_id NOT IN (SELECT federated.secret_sessions(false))
		  GROUP BY p.island_id) newest
	JOIN federated.updates u ON u.id = newest.update_id JOIN federated.rounds r ON r.id = u.round_id
	JOIN federated.participants p ON p.session_id = r.session_id AND p.island_id = u.island_id
	LEFT JOIN federated.updates c ON c.id = p.measured_update_id
$$;
COMMENT ON FUNCTION federated.newest_measures() IS
	'How the model did on the data of each Island beside all together, and the direction of its update, in the newest session whose metrics the caller may know';

CREATE OR REPLACE FUNCTION federated.describe_islands(among bigint[])
RETURNS TABLE (host_id text, state text, registered_at timestamptz, last_seen timestamptz, suspend_reason text,
			   client text, removable boolean, workloads json, measured json, problem json)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_custom_plan SET jit = off
AS $$
BEGIN
	RETURN QUERY
	WITH readiness AS MATERIALIZED (
		SELECT w.id AS workload_id, r.island_id, r.keys_verified FROM federated.workloads w CROSS JOIN LATERAL federated.key_readiness(w.id) r),
	accepted AS (
		SELECT c.island_id, json_agg(json_build_object('workload_id', w.id, 'name', w.name, 'samples', c.num_samples, 'reason', e.reason,
																 'code', e.code, 'keys_verified', k.keys_verified,
																 'data', coalesce(d.capabilities, i.capabilities) #> ARRAY['data', w.name]) ORDER BY w.name) AS workloads
		FROM federated.workloads w CROSS JOIN LATERAL federated.eligibility(w.id, ARRAY(
			SELECT a.island_id FROM federated.consents a
			WHERE a.workload_id = w.id AND (among IS NULL OR a.island_id = ANY (among)))) e
		JOIN federated.consents c ON c.workload_id = w.id AND c.island_id = e.island_id
		JOIN federated.islands i ON i.id = c.island_id
		LEFT JOIN readiness k ON k.workload_id = w.id AND k.island_id = i.id
		LEFT JOIN federated.island_details d ON d.island_id = i.id
			AND ((SELECT federated.caller_is('federated_admin')) OR w.owner_role = (SELECT federated.caller_name()))
		GROUP BY c.island_id)
	SELECT i.host_id, h.state, i.registered_at, h.last_seen,
		   CASE h.state WHEN 'suspended' THEN (federated.effective_island(i)).suspend_reason END, h.client,
		   NOT EXISTS (SELECT FROM federated.participants took_part WHERE took_part.island_id = i.id)
			   AND NOT EXISTS (SELECT FROM federated.islands member WHERE member.group_name = i.host_id)
			   AND NOT EXISTS (SELECT FROM federated.accounts own JOIN federated.ledger l ON l.from_account = own.id OR l.to_account = own.id
							   WHERE own.kind = 'island' AND own.holder = i.host_id),
		   coalesce(a.workloads, '[]'), m.measured, p.problem
	FROM federated.islands i JOIN federated.island_presence h ON h.id = i.id
	LEFT JOIN accepted a ON a.island_id = i.id LEFT JOIN federated.newest_measures() m ON m.island_id = i.id
	LEFT JOIN federated.newest_problems() p ON p.island_id = i.id
	WHERE among IS NULL OR i.id = ANY (among) AND h.id = ANY (among)
	ORDER BY i.host_id COLLATE "C";
END
$$;
COMMENT ON FUNCTION federated.describe_islands(bigint[]) IS
	'Return the rows of island_states() for some Islands, or with NULL for all';

-- Without the compiler, as metrics().
CREATE OR REPLACE FUNCTION federated.island_states()
RETURNS TABLE (host_id text, state text, registered_at timestamptz, last_seen timestamptz, suspend_reason text, client text,
			   removable boolean, workloads json, measured json, problem json)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
SET jit = off
AS $$
BEGIN
	IF NOT federated.caller_is('federated_viewer') THEN
		PERFORM federated.require_role('federated_admin', 'view the status of Islands');
	END IF;
	RETURN QUERY SELECT * FROM federated.describe_islands(NULL);
END
$$;
COMMENT ON FUNCTION federated.island_states() IS
	'Each Island: whether it is there, its program, the workloads that it has accepted with what it says of its data (data), whether it is ready for secure aggregation (keys_verified) and why it cannot train them now (reason), its newest measures, and what went wrong last';
GRANT EXECUTE ON FUNCTION federated.island_states() TO federated_admin, federated_viewer;
