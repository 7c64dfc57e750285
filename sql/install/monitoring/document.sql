-- The session document.

-- Of a private session, what a single Island sent is for the administrator and
-- the Island (update_secret); where Islands are drawn, so is what tells when it
-- took part (cohort_secret).
CREATE OR REPLACE FUNCTION federated.participant_cards(session_id uuid) RETURNS json
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	-- What rounds that have ended left is kept with each participant; beside it is what the open one has so far.
	-- Who calls and what is secret is asked once, not for each of hundreds of Islands.
	WITH shown AS MATERIALIZED (
		SELECT p.*, i.host_id, s.status AS session_status, s.workload_id, newest.id AS newest_id, newest.kind AS newest_kind,
			   p.island_id IS DISTINCT FROM (SELECT federated.caller_island()) AND s.id IN (SELECT federated.secret_sessions(false)) AS update_secret,
			   p.island_id IS DISTINCT FROM (SELECT federated.caller_island()) AND s.id IN (SELECT federated.secret_sessions(true)) AS cohort_secret
		FROM federated.participants p JOIN federated.islands i ON i.id = p.island_id JOIN federated.sessions s ON s.id = p.session_id
		LEFT JOIN (SELECT u.id, u.island_id, r.kind FROM federated.open_round_of(participant_cards.session_id) r
				   JOIN federated.updates u ON u.round_id = r.id AND u.state = 'accepted' AND NOT r.compares) newest ON newest.island_id = p.island_id
		WHERE p.session_id = participant_cards.session_id
		  -- an Island sees itself and no other
		  AND (p.island_id = (SELECT federated.caller_island()) OR (SELECT federated.caller_island()) IS NULL)
	)
	SELECT coalesce(json_agg(json_build_object(
			   'host_id', p.host_id,
			   'status', CASE WHEN NOT p.cohort_secret THEN p.status WHEN p.left_at IS NOT NULL THEN 'dropped'
							  WHEN p.session_status = 'completed' THEN 'completed' ELSE 'invited' END,
			   'rounds_completed', CASE WHEN NOT p.cohort_secret THEN p.rounds_completed + coalesce(p.newest_kind = 'train', false)::integer END,
			   'total_samples', coalesce(CASE WHEN NOT p.cohort_secret THEN p.total_samples ELSE
					(SELECT c.num_samples FROM federated.consents c WHERE c.workload_id = p.workload_id AND c.island_id = p.island_id) END, 0),
			   'approved_samples', federated.approved_samples(p.island_id, p.workload_id),
			   'reason', CASE WHEN NOT p.cohort_secret THEN p.reason END,
			   'last_seen', federated.last_heard(p.island_id),
			   'metrics', CASE WHEN NOT p.update_secret THEN
					(SELECT u.metrics FROM federated.updates u WHERE u.id = coalesce(p.newest_id, p.last_update_id)) END,
			   'contribution', CASE WHEN NOT p.update_secret THEN
					(SELECT json_build_object('round', r.round_no, 'cosine', u.cosine, 'norm_share', u.norm_share,
											  'leave_one_out', u.leave_one_out)
					 FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id WHERE u.id = p.measured_update_id) END)
		   ORDER BY p.host_id COLLATE "C"), '[]')
	FROM shown p
$$;
COMMENT ON FUNCTION federated.participant_cards(uuid) IS
	'Participants of a session as JSON, as far as the caller may know them; an Island sees only its own';

CREATE OR REPLACE FUNCTION federated.round_list(session_id uuid, skipped integer) RETURNS json
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(json_agg(json_build_object(
			   'round', r.round_no, 'kind', r.kind, 'state', r.state,
			   'tasks', CASE WHEN NOT drawn.secret THEN
					coalesce(r.tasks_given, (SELECT count(*) FROM federated.tasks t WHERE t.round_id = r.id)) END,
			   'updates', CASE WHEN NOT drawn.secret THEN
					coalesce(r.updates_accepted, (SELECT count(*) FROM federated.updates u WHERE u.round_id = r.id AND u.state = 'accepted')) END,
			   'samples', coalesce(d.total_samples, r.total_samples), 'base_version_id', r.base_version_id, 'result_version_id', r.result_version_id,
			   'deadline', CASE WHEN r.state = 'open' THEN r.deadline END, 'opened_at', r.opened_at, 'closed_at', r.closed_at,
			   'evaluation', coalesce(d.evaluation, r.evaluation), 'training', coalesce(d.training, r.training)) ORDER BY r.id), '[]')
	FROM (SELECT * FROM federated.rounds r WHERE r.session_id = round_list.session_id AND NOT r.compares ORDER BY r.id OFFSET skipped) r
	LEFT JOIN federated.round_details d ON d.round_id = r.id AND (SELECT federated.caller_island()) IS NULL
	CROSS JOIN (SELECT round_list.session_id IN (SELECT federated.secret_sessions(true)) AS secret) drawn
$$;
COMMENT ON FUNCTION federated.round_list(uuid, integer) IS 'Rounds of a session as JSON, without so many of the first';

CREATE OR REPLACE FUNCTION federated.islands_of_other_workloads(workload_id bigint) RETURNS SETOF bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT tie.island_id
	FROM (SELECT c.island_id, c.workload_id FROM federated.consents c
		  UNION ALL SELECT i.id, i.invited_to FROM federated.islands i
		  UNION ALL SELECT i.id, t.workload_id FROM federated.tokens t JOIN federated.islands i ON coalesce(i.group_name, i.host_id) = t.host_id
					WHERE t.revoked_at IS NULL AND t.expires_at > now()) tie
	GROUP BY tie.island_id HAVING bool_and(tie.workload_id <> islands_of_other_workloads.workload_id)
$$;
COMMENT ON FUNCTION federated.islands_of_other_workloads(bigint) IS 'Islands that have accepted or were invited to other workloads, but not this one';

CREATE OR REPLACE FUNCTION federated.absent_islands(session federated.sessions)
RETURNS TABLE (host_id text, reason text, code text)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT m.host_id, m.why ->> 'text', m.why ->> 'code'
	FROM (SELECT e.host_id, coalesce(federated.message(e.code, e.reason),
					federated.message('outdated', federated.outdated_fed(session, e.island_id)),
					federated.message('not_agreed', federated.missing_consent(session, e.island_id)),
					federated.message('unfit_device', federated.unfit_device(session, e.island_id)),
					CASE WHEN NOT federated.accepts_island(session, e.island_id) THEN federated.message('no_identity',
						'has no identity key, which secure aggregation requires in mode active') END)
		  FROM federated.eligibility(session.workload_id) e
		  WHERE federated.is_wanted(session.config, e.host_id)
			AND (session.config ? 'islands' OR e.host_id = session.config ->> 'trusted_island'
				 OR e.island_id NOT IN (SELECT federated.islands_of_other_workloads(session.workload_id)))
		  UNION ALL
		  SELECT w.host_id, CASE WHEN i.id IS NULL THEN federated.message('not_registered', 'is not registered')
					WHEN i.retired_at IS NOT NULL THEN federated.message('retired', 'was retired by its group')
					WHEN i.max_islands IS NOT NULL AND NOT EXISTS (SELECT FROM federated.members_of(i))
						THEN federated.message('empty_group', 'is a group without members') END
		  FROM jsonb_array_elements_text(session.config -> 'islands') w (host_id)
		  LEFT JOIN federated.islands i ON i.host_id = w.host_id OFFSET 0) m (host_id, why)
	WHERE m.why IS NOT NULL
$$;
COMMENT ON FUNCTION federated.absent_islands(federated.sessions) IS
	'List the Islands that a session wants and cannot invite now, except those of other workloads';

CREATE OR REPLACE FUNCTION federated.missing_participants(session federated.sessions) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF session.status <> 'recruiting' OR session.queued_after IS NOT NULL OR federated.caller_island() IS NOT NULL THEN
		RETURN NULL;
	END IF;
	RETURN json_build_object(
		'needed', (session.config -> 'min_participants')::integer,
		'ready', (SELECT count(*) FROM federated.ready_participants(session)),
		'missing', (SELECT coalesce(json_agg(row_to_json(a) ORDER BY a.host_id COLLATE "C"), '[]')
					FROM federated.absent_islands(session) a));
END
$$;
COMMENT ON FUNCTION federated.missing_participants(federated.sessions) IS
	'Of a session that recruits: how many participants it needs, how many are ready, and why each other Island is not, except those of other workloads; NULL otherwise, and for Islands';

CREATE OR REPLACE FUNCTION federated.session_document(id uuid, skip_rounds integer) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions := federated.get_session(id);
	notices CONSTANT jsonb[] := ARRAY(SELECT federated.session_notices(session));
BEGIN
	RETURN json_build_object(
		'id', session.id, 'name', session.name, 'status', session.status, 'current_round', session.current_round,
		'total_rounds', session.total_rounds, 'participants', federated.participant_cards(session.id),
		'reason', federated.shown_reason(session), 'owner', session.owner_role, 'workload_id', session.workload_id,
		'workload', (SELECT w.name FROM federated.workloads w WHERE w.id = session.workload_id),
		'config', session.config,
		'base_version', (SELECT v.version FROM federated.model_versions v WHERE v.id = session.base_version_id),
		'result_version', (SELECT v.version FROM federated.model_versions v WHERE v.id = session.result_version_id),
		'created_at', session.created_at, 'started_at', session.started_at, 'finished_at', session.finished_at,
		'last_error', CASE WHEN federated.caller_island() IS NULL THEN (federated.full_session(session)).last_error END, 'secure_aggregation', federated.secagg_summary(session),
		'credits', federated.session_credits(session), 'rounds', federated.round_list(session.id, greatest(skip_rounds, 0)),
		'privacy', federated.session_privacy_report(session),
		'recruiting', federated.missing_participants(session), 'notices', federated.notice_texts(notices),
		'upper_session', session.upper_session, 'given', session.given, 'kind', session.kind,
		'outcome', federated.session_outcome(session), 'reason_details', federated.shown_reasons(session),
		'notice_details', notices);
END
$$;
COMMENT ON FUNCTION federated.session_document(uuid, integer) IS
	'The session document without so many of its first rounds, for callers that know them: what has ended does not change';
GRANT EXECUTE ON FUNCTION federated.session_document(uuid, integer)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE FUNCTION @extschema@.federated_session(id uuid) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN federated.session_document(id, 0); END $$;
COMMENT ON FUNCTION @extschema@.federated_session(uuid) IS
	'Return the session document: status, progress, participants, rounds, config and more';
GRANT EXECUTE ON FUNCTION @extschema@.federated_session(uuid)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
