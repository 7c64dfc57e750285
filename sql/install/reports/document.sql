-- The session document.

CREATE OR REPLACE FUNCTION federated.shown_status(status text, left_at timestamptz, session_status text, secret boolean)
RETURNS text
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN NOT secret THEN status WHEN left_at IS NOT NULL THEN 'dropped'
			WHEN session_status = 'completed' THEN 'completed' ELSE 'invited' END;
COMMENT ON FUNCTION federated.shown_status(text, timestamptz, text, boolean) IS
	'Return a participant''s status, without revealing whether a secret sample has drawn it';

-- In a differentially private session, only administrators and the Island itself see what it sent. With a secret
-- sample, that also holds for anything that tells when it took part.
CREATE OR REPLACE FUNCTION federated.participant_cards(session federated.sessions, among bigint[]) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	me CONSTANT bigint := federated.caller_island();
	update_secret CONSTANT boolean := me IS NULL AND session.id IN (SELECT federated.secret_sessions(false));
	cohort_secret CONSTANT boolean := me IS NULL AND session.id IN (SELECT federated.secret_sessions(true));
	is_noisy CONSTANT boolean := federated.protects_records(session.config);
	round CONSTANT federated.rounds := federated.open_round_of(session.id);
	-- Few Islands have a cap of their own, or a second connection.
	caps CONSTANT jsonb := (SELECT jsonb_object_agg(i.host_id, federated.approved_samples(i.id, session.workload_id))
							FROM federated.islands i
							WHERE i.id = ANY (ARRAY(SELECT c.island_id FROM federated.sample_ceilings c)));
	spare CONSTANT bigint[] := ARRAY(SELECT DISTINCT s.island_id FROM federated.spare_heartbeats s);
	absent CONSTANT bigint[] := federated.absent_processes(session.workload_id, federated.heartbeat_timeout(session));
	-- A participant's row has the results of closed rounds only.
	newest CONSTANT jsonb := (SELECT jsonb_object_agg(u.island_id, u.id) FROM federated.updates u
							  WHERE u.round_id = round.id AND u.state = 'accepted' AND NOT round.compares);
	result_round CONSTANT bigint := CASE WHEN session.result_version_id IS NOT NULL AND NOT update_secret
										 THEN (federated.result_evaluation(session)).id END;
BEGIN
	among := CASE WHEN me IS NOT NULL THEN ARRAY[me] ELSE coalesce(among,
		ARRAY(SELECT p.island_id FROM federated.participants p WHERE p.session_id = session.id)) END;
	RETURN (SELECT coalesce(json_agg(json_build_object(
			'host_id', p.host_id, 'status', federated.shown_status(p.status, p.left_at, session.status, cohort_secret),
			'rounds_completed', CASE WHEN NOT cohort_secret THEN
				p.rounds_completed + (p.newest_id IS NOT NULL AND round.kind = 'train')::integer END,
			'total_samples', coalesce(CASE WHEN NOT cohort_secret THEN p.total_samples ELSE
				(SELECT c.num_samples FROM federated.consents c
				 WHERE c.workload_id = session.workload_id AND c.island_id = p.island_id) END, 0),
			'approved_samples', least(p.max_samples, (caps ->> p.host_id)::bigint, (caps ->> p.group_name)::bigint),
			'reason', CASE WHEN NOT cohort_secret THEN p.reason END,
			'last_seen', CASE WHEN p.island_id = ANY (spare || absent)
							  THEN (federated.presence(session.workload_id, p.island_id)).last_seen ELSE p.last_seen END,
			'metrics', reported.metrics, 'result_evaluation', reported.of_result,
			'contribution', CASE WHEN NOT update_secret AND p.measured_update_id IS NOT NULL THEN
				(SELECT json_build_object('round', r.round_no, 'cosine', u.cosine, 'norm_share', u.norm_share,
										  'leave_one_out', u.leave_one_out)
				 FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
				 WHERE u.id = p.measured_update_id) END,
			'accuracy_interval', CASE WHEN NOT is_noisy THEN federated.accuracy_interval(reported.metrics -> 'evaluation') END,
			'result_accuracy_interval', CASE WHEN NOT is_noisy THEN federated.accuracy_interval(reported.of_result) END)), '[]')
		FROM (SELECT a.*, i.host_id, i.group_name, (newest -> a.island_id::text)::bigint AS newest_id,
					 (SELECT d.max_samples FROM federated.devices d WHERE d.island_id = a.island_id),
					 (SELECT h.last_seen FROM federated.heartbeats h WHERE h.island_id = a.island_id)
			  FROM unnest(among) listed,
				   LATERAL (SELECT * FROM federated.participants o
							WHERE o.session_id = session.id AND o.island_id = listed OFFSET 0) a,
				   LATERAL (SELECT e.host_id, e.group_name FROM federated.islands e WHERE e.id = a.island_id OFFSET 0) i
			  ORDER BY i.host_id COLLATE "C") p,
			 LATERAL (SELECT
				CASE WHEN NOT update_secret AND coalesce(p.newest_id, p.last_update_id) IS NOT NULL THEN
					(SELECT u.metrics FROM federated.updates u WHERE u.id = coalesce(p.newest_id, p.last_update_id)) END,
				CASE WHEN result_round IS NOT NULL THEN
					(SELECT u.metrics -> 'evaluation' FROM federated.updates u
					 WHERE u.round_id = result_round AND u.island_id = p.island_id AND u.state = 'accepted'
					   AND federated.staleness(result_round, p.island_id) = 0) END
				OFFSET 0) reported (metrics, of_result));
END
$$;
COMMENT ON FUNCTION federated.participant_cards(federated.sessions, bigint[]) IS
	'Describe some participants of a session (NULL: all) as far as the caller may know them; an Island sees only'
	' itself';

CREATE OR REPLACE FUNCTION federated.round_list(session_id uuid, skipped integer) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET enable_mergejoin = off SET enable_hashjoin = off
SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	is_secret CONSTANT boolean := session_id IN (SELECT federated.secret_sessions(true));
	sees_details CONSTANT boolean := federated.caller_island() IS NULL;
	is_noisy CONSTANT boolean := (SELECT federated.protects_records(s.config) FROM federated.sessions s
								  WHERE s.id = round_list.session_id);
BEGIN
	RETURN (SELECT coalesce(json_agg(json_build_object(
			'round', r.round_no, 'kind', r.kind, 'state', r.state,
			'tasks', CASE WHEN NOT is_secret THEN coalesce(r.tasks_given,
				(SELECT count(*) FROM federated.tasks t WHERE t.round_id = r.id)) END,
			'updates', CASE WHEN NOT is_secret THEN coalesce(r.updates_accepted,
				(SELECT count(*) FROM federated.updates u WHERE u.round_id = r.id AND u.state = 'accepted')) END,
			'samples', coalesce(d.total_samples, r.total_samples),
			'base_version_id', r.base_version_id, 'result_version_id', r.result_version_id,
			'deadline', CASE WHEN r.state = 'open' THEN r.deadline END,
			'opened_at', r.opened_at, 'closed_at', r.closed_at, 'evaluation', coalesce(d.evaluation, r.evaluation),
			'training', coalesce(d.training, r.training),
			'accuracy_interval', CASE WHEN NOT is_noisy THEN federated.accuracy_interval(coalesce(d.evaluation, r.evaluation)) END)
			ORDER BY r.id), '[]')
		FROM (SELECT * FROM (SELECT * FROM federated.rounds a WHERE a.session_id = round_list.session_id OFFSET 0) own
			  WHERE NOT own.compares ORDER BY own.id OFFSET skipped) r
		LEFT JOIN federated.round_details d ON d.round_id = r.id AND sees_details);
END
$$;
COMMENT ON FUNCTION federated.round_list(uuid, integer) IS 'Rounds of a session as JSON, without so many of the first';

CREATE OR REPLACE FUNCTION federated.unready_islands(session federated.sessions) RETURNS bigint[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	listed CONSTANT text[] := ARRAY(SELECT jsonb_array_elements_text(session.config -> 'islands'));
BEGIN
	RETURN federated.ids_except(CASE WHEN session.config ? 'islands'
		THEN ARRAY(SELECT i.id FROM federated.islands i WHERE i.host_id = ANY (listed) OR i.group_name = ANY (listed))
		ELSE federated.concerned_islands(session.workload_id)
			|| ARRAY(SELECT i.id FROM federated.islands i WHERE i.host_id = session.config ->> 'trusted_island') END,
		federated.eligible_for(session));
END
$$;
COMMENT ON FUNCTION federated.unready_islands(federated.sessions) IS
	'List the registered Islands that a session wants and cannot invite now';

CREATE OR REPLACE FUNCTION federated.absent_islands(session federated.sessions, among bigint[] DEFAULT NULL)
RETURNS TABLE (host_id text, reason text, code text)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT m.host_id, m.why ->> 'text', m.why ->> 'code'
	FROM (SELECT e.host_id, coalesce(federated.message(e.code, e.reason),
					federated.message('outdated', federated.outdated_fed(session, e.island_id)),
					federated.message('not_agreed', federated.unmet_condition(session, e.island_id)),
					federated.message('unfit_device', federated.unfit_device(session, e.island_id)),
					federated.message('not_ready', d.reason),
					CASE WHEN NOT federated.accepts_island(session, e.island_id) THEN federated.message('no_identity',
						'has no identity key, which secure aggregation requires in mode active') END)
		  FROM federated.eligibility(session.workload_id, coalesce(among, federated.unready_islands(session))) e
		  LEFT JOIN federated.declining_islands(session) d ON d.island_id = e.island_id
		  UNION ALL
		  SELECT w.host_id, CASE WHEN i.id IS NULL THEN federated.message('not_registered', 'is not registered')
					WHEN i.retired_at IS NOT NULL THEN federated.message('retired', 'was retired by its group')
					WHEN i.max_islands IS NOT NULL AND NOT EXISTS (SELECT FROM federated.members_of(i))
						THEN federated.message('empty_group', 'is a group without members') END
		  FROM jsonb_array_elements_text(session.config -> 'islands') w (host_id)
		  LEFT JOIN federated.islands i ON i.host_id = w.host_id OFFSET 0) m (host_id, why)
	WHERE m.why IS NOT NULL
$$;
COMMENT ON FUNCTION federated.absent_islands(federated.sessions, bigint[]) IS
	'List the Islands that a session wants and cannot invite now, except those of other workloads';

CREATE OR REPLACE FUNCTION federated.missing_participants(session federated.sessions, most integer) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
SET enable_seqscan = off SET plan_cache_mode = force_generic_plan SET jit = off
AS $$
DECLARE
	unready bigint[];
BEGIN
	IF session.status <> 'recruiting' OR session.queued_after IS NOT NULL OR federated.caller_island() IS NOT NULL THEN
		RETURN NULL;
	END IF;
	unready := federated.unready_islands(session);
	RETURN json_build_object(
		'needed', (session.config -> 'min_participants')::integer,
		'ready', cardinality(federated.willing_islands(session, federated.ready_participants(session))),
		'missing', (SELECT coalesce(json_agg(row_to_json(a) ORDER BY a.host_id COLLATE "C"), '[]')
					FROM federated.absent_islands(session, coalesce(unready[: most], unready)) a),
		'unlisted', (SELECT count(*) FROM federated.islands i
					 WHERE i.id = ANY (unready[most + 1 :]) AND i.max_islands IS NULL AND i.retired_at IS NULL));
END
$$;
COMMENT ON FUNCTION federated.missing_participants(federated.sessions, integer) IS
	'Say how many participants a recruiting session needs and has, and why up to this many (NULL: all) other Islands'
	' are not ready. Return NULL for other sessions, and to Islands';

CREATE OR REPLACE FUNCTION federated.describe_session(session federated.sessions, skip_rounds integer, among bigint[])
RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
-- With stale statistics, a merge join reads all Islands up to the session's newest one.
SET enable_mergejoin = off SET jit = off
AS $$
DECLARE
	notices CONSTANT jsonb[] := ARRAY(SELECT federated.session_notices(session));
BEGIN
	RETURN json_build_object(
		'id', session.id, 'name', session.name, 'status', session.status, 'current_round', session.current_round,
		'total_rounds', session.total_rounds, 'participants', federated.participant_cards(session, among),
		'reason', federated.shown_reason(session), 'owner', session.owner_role, 'workload_id', session.workload_id,
		'workload', (SELECT w.name FROM federated.workloads w WHERE w.id = session.workload_id),
		'config', session.config,
		'base_version', (SELECT v.version FROM federated.model_versions v WHERE v.id = session.base_version_id),
		'result_version', (SELECT v.version FROM federated.model_versions v WHERE v.id = session.result_version_id),
		'created_at', session.created_at, 'started_at', session.started_at, 'finished_at', session.finished_at,
		'last_error', CASE WHEN federated.caller_island() IS NULL THEN (federated.full_session(session)).last_error END, 'secure_aggregation', federated.secagg_summary(session),
		'credits', federated.session_credits(session), 'rounds', federated.round_list(session.id, greatest(skip_rounds, 0)),
		'privacy', federated.session_privacy_report(session),
		'recruiting', federated.missing_participants(session,
			CASE WHEN among IS NOT NULL THEN federated.page_size() END),
		'notices', federated.notice_texts(notices),
		'upper_session', session.upper_session, 'given', session.given, 'kind', session.kind,
		'outcome', federated.session_outcome(session), 'reason_details', federated.shown_reasons(session),
		'notice_details', notices, 'expected_duration', federated.expected_duration(session),
		'settings_note', federated.settings_note(session), 'ending', federated.session_ending(session),
		'continues', session.config -> 'continues',
		'continued_by', (SELECT s.id FROM federated.continuations(session) s LIMIT 1));
END
$$;
COMMENT ON FUNCTION federated.describe_session(federated.sessions, integer, bigint[]) IS
	'Return the session document with some participants and a page of the missing Islands, or with NULL all of both';

CREATE OR REPLACE FUNCTION federated.session_document(id uuid, skip_rounds integer) RETURNS json
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.describe_session(federated.get_session(id), skip_rounds, NULL);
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
