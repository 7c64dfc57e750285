-- Regions: the rounds of the coordinator above.
--
-- federated_region_round() is asked for a round until it is done, and by whoever comes back after a crash. A round above
-- is known by its number, its kind and the digest of the model that it begins with.

CREATE OR REPLACE FUNCTION federated.upper_round_state(session federated.sessions, asked federated.upper_rounds) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE
		WHEN session.finished_at IS NULL AND v.status = 'importing' THEN 'receiving'
		WHEN session.finished_at IS NULL AND r.id IS NULL AND v.id = session.current_version_id OR r.state IN ('open', 'aggregating') THEN 'training'
		WHEN r.state = 'closed' AND r.kind = asked.kind AND (r.kind = 'evaluate' OR result.status = 'ready') THEN 'done'
		-- without Islands or metrics the last version is published as it is
		WHEN session.status = 'completed' AND asked.kind = 'evaluate' AND v.id = session.result_version_id THEN 'done'
		WHEN session.finished_at IS NOT NULL THEN 'ended'
		ELSE 'new' END
	FROM (SELECT) one
	LEFT JOIN federated.model_versions v ON v.id = asked.version_id
	LEFT JOIN federated.rounds r ON r.id = asked.round_id
	LEFT JOIN federated.model_versions result ON result.id = r.result_version_id
$$;
COMMENT ON FUNCTION federated.upper_round_state(federated.sessions, federated.upper_rounds) IS
	'How far a region is with a round above: new (it was never asked for, or what it made is gone), receiving its model, training, done, or ended with the region''s session';

CREATE OR REPLACE FUNCTION federated.begin_upper_round(session federated.sessions, task jsonb, digest bytea) RETURNS federated.upper_rounds
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	before CONSTANT federated.model_versions := federated.get_version(session.current_version_id);
	new_id bigint;
	asked federated.upper_rounds;
BEGIN
	PERFORM federated.require_storage(federated.page_storage(before.parameters * 4));
	new_id := federated.add_version(before.workload_id, before.id, 'importing', before.parameters, session.owner_role);
	UPDATE federated.model_versions v
	SET vector_id = federated.create_vector(federated.find_pages('version_' || new_id, v.parameters * 4, before.vector_id),
											v.parameters * 4), session_id = session.id, round_no = session.current_round
	WHERE v.id = new_id;
	INSERT INTO federated.upper_rounds AS u (session_id, round_no, kind, digest, version_id)
	VALUES (session.id, (task -> 'round')::integer, task ->> 'kind', digest, new_id)
	ON CONFLICT ON CONSTRAINT upper_rounds_pkey DO UPDATE SET version_id = new_id, round_id = NULL, asked_at = statement_timestamp()
	RETURNING * INTO asked;
	RETURN asked;
END
$$;
COMMENT ON FUNCTION federated.begin_upper_round(federated.sessions, jsonb, bytea) IS
	'Take in a round above, with a version that waits for the slices of its model';

-- Numbers follow those above, so that learning rate and turns of tensors fit. A round that the coordinator above has
-- trained before, and lost, gets a later number in which the same tensors are trained.
CREATE OR REPLACE FUNCTION federated.region_round_no(session federated.sessions, asked federated.upper_rounds) RETURNS integer
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE asked.kind
		WHEN 'evaluate' THEN used.last
		ELSE asked.round_no + greatest(0, ceil((used.last + 1 - asked.round_no)::numeric / used.turns))::integer * used.turns END
	FROM (SELECT coalesce(max(federated.wire_round(r)), 0) AS last, coalesce(cardinality(federated.turns(session.config)), 1) AS turns
		  FROM federated.rounds r WHERE r.session_id = session.id) used
$$;
COMMENT ON FUNCTION federated.region_round_no(federated.sessions, federated.upper_rounds) IS
	'Number of a region''s round for one above';

CREATE OR REPLACE FUNCTION federated.receive_base(session federated.sessions, asked federated.upper_rounds, task jsonb, given jsonb)
RETURNS federated.sessions
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	received federated.model_versions := federated.get_version(asked.version_id);
	-- why the session will have ended
	over CONSTANT text := 'the parent coordinator has ended the session';
BEGIN
	DELETE FROM federated.slices s
	WHERE s.vector_id = received.vector_id AND s.slice_no IN (SELECT federated.lost_slices(received.vector_id));
	IF NOT federated.vector_complete(received.vector_id) THEN
		RETURN session;
	ELSIF federated.vector_digest(received.vector_id) <> asked.digest THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('the model of round %s does not match its digest', asked.round_no),
			DETAIL = format('The expected digest is %s, but the received model has %s.',
							encode(asked.digest, 'hex'), encode(federated.vector_digest(received.vector_id), 'hex'));
	ELSIF asked.kind = 'train' AND federated.model_unchanged(session, asked.digest) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the region''s Islands have already trained on the model of round %s', asked.round_no),
			DETAIL = 'Secure aggregation unmasks at most one sum for each model.';
	ELSIF federated.uses_secagg(session.config) AND federated.region_round_no(session, asked) > session.total_rounds THEN
		-- Rounds above that were lost and are trained again
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('the region''s Islands have already trained all %s rounds that they agreed to', session.total_rounds);
	END IF;
	PERFORM federated.abandon_round(session.id, 'the parent coordinator has moved on to another round');
	PERFORM federated.end_attempts(session.id, 'the parent coordinator has moved on to another round');
	UPDATE federated.sessions s
	SET current_version_id = received.id, current_round = federated.region_round_no(s, asked) - (asked.kind = 'train')::integer,
		stop_reason = CASE asked.kind WHEN 'evaluate' THEN coalesce(s.stop_reason, over) ELSE nullif(s.stop_reason, over) END,
		stop_code = CASE WHEN s.stop_reason <> over THEN s.stop_code
						 WHEN asked.kind = 'evaluate' THEN 'parent_ended' END,
		config = CASE WHEN task -> 'config' ? 'learning_rate' AND NOT receive_base.given ? 'learning_rate'
						  THEN jsonb_set(s.config, '{learning_rate}', task -> 'config' -> 'learning_rate') ELSE s.config END
	WHERE s.id = session.id RETURNING * INTO session;
	UPDATE federated.model_versions v
	SET status = 'ready', digest = asked.digest,
		provenance = federated.provenance_of(session) || jsonb_build_object('upper_session', session.upper_session, 'upper_round', asked.round_no)
	WHERE v.id = received.id;
	PERFORM federated.log_event(session.id, 'model_received', jsonb_build_object(
		'upper_session', session.upper_session, 'upper_round', asked.round_no, 'kind', asked.kind, 'version_id', received.id,
		'digest', encode(asked.digest, 'hex')));
	PERFORM federated.wake_worker();
	RETURN session;
END
$$;
COMMENT ON FUNCTION federated.receive_base(federated.sessions, federated.upper_rounds, jsonb, jsonb) IS
	'Once all slices of a round''s model are there, have the region train from it, whatever it was at. The caller holds the session''s row';

-- Under masks their sum is in that of the weights. Where they are not told, or would tell who was drawn: those that were
-- declared, else the number of updates.
CREATE OR REPLACE FUNCTION federated.region_samples(session federated.sessions, round federated.rounds) RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT greatest(1, coalesce(round.total_samples,
		(SELECT round(a.aux_sum[1]::numeric * (session.config -> 'secagg_sample_cap')::numeric / federated.secagg_weight(1, 1))
		 FROM federated.secagg_attempts a WHERE a.round_id = round.id AND a.state = 'done' AND session.config ->> 'secagg_weights' = 'hidden'),
		(SELECT sum(p.total_samples) FROM federated.participants p WHERE p.session_id = session.id AND p.left_at IS NULL),
		(SELECT count(*) FROM federated.updates u WHERE u.round_id = round.id AND u.state = 'accepted')))::bigint
$$;
COMMENT ON FUNCTION federated.region_samples(federated.sessions, federated.rounds) IS 'How many samples stand behind a region''s update';

CREATE OR REPLACE FUNCTION federated.region_answer(session federated.sessions, asked federated.upper_rounds) RETURNS json
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	state CONSTANT text := federated.upper_round_state(session, asked);
	round federated.rounds;
BEGIN
	round := (SELECT federated.full_round(r) FROM federated.rounds r WHERE r.id = asked.round_id);
	RETURN json_build_object('session_id', session.id, 'state', state, 'status', session.status, 'reason', (federated.full_session(session)).reason,
		'round', round.round_no, 'version_id', CASE state WHEN 'done' THEN round.result_version_id ELSE asked.version_id END,
		'num_samples', CASE state WHEN 'done' THEN federated.region_samples(session, round) END,
		'evaluation', coalesce(round.evaluation, '{}'), 'training', coalesce(round.training, '{}'));
END
$$;
COMMENT ON FUNCTION federated.region_answer(federated.sessions, federated.upper_rounds) IS 'What a region says about a round above';

CREATE OR REPLACE FUNCTION @extschema@.federated_region_round(task jsonb, island text, digest bytea, config jsonb DEFAULT '{}') RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	session federated.sessions;
	asked federated.upper_rounds;
BEGIN
	PERFORM federated.require_role('federated_creator', 'run a regional round');
	PERFORM federated.require_read_committed();
	PERFORM federated.require_argument('task', task), federated.require_argument('island', island),
			federated.require_argument('digest', digest), federated.require_argument('config', config);
	PERFORM federated.check_upper_task(task);
	session := federated.region_session(task, island, config);
	SELECT * INTO asked FROM federated.upper_rounds u
	WHERE u.session_id = session.id AND u.round_no = (task -> 'round')::integer AND u.kind = task ->> 'kind' AND u.digest = federated_region_round.digest;
	IF federated.upper_round_state(session, asked) IN ('new', 'receiving') THEN
		-- Looked at again under the lock, which the worker takes for each step.
		PERFORM federated.limit_idle();
		SELECT * INTO session FROM federated.sessions s WHERE s.id = session.id FOR NO KEY UPDATE;
		SELECT * INTO asked FROM federated.upper_rounds u
		WHERE u.session_id = session.id AND u.round_no = (task -> 'round')::integer AND u.kind = task ->> 'kind' AND u.digest = federated_region_round.digest;
		CASE federated.upper_round_state(session, asked)
			WHEN 'new' THEN asked := federated.begin_upper_round(session, task, digest);
			WHEN 'receiving' THEN session := federated.receive_base(session, asked, task, config);
			ELSE NULL;
		END CASE;
		PERFORM federated.make_durable();
	END IF;
	RETURN federated.region_answer(session, asked);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_region_round(jsonb, text, bytea, jsonb) IS
	'Delegate a parent coordinator''s task to the Islands of this coordinator, and return their progress. Call it until the state is done or ended. The first call starts a session with this config. digest is the digest of the received model';
GRANT EXECUTE ON FUNCTION @extschema@.federated_region_round(jsonb, text, bytea, jsonb) TO federated_creator;
