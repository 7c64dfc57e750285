-- Secure aggregation: attempts and their members.
--
-- An attempt is one try to sum the masked updates of a round. Whatever else goes
-- wrong, these tables cannot hold t shares of both secrets of one Island: which
-- of the two may be stored is fixed with the set of updates (secagg_owners) and
-- never changes. Nobody is granted anything here; federated.secagg_progress
-- shows the states. Nothing of it is dumped but the task texts: an attempt goes
-- on where it began, or not at all.

-- What may never change

CREATE OR REPLACE FUNCTION federated.refuse_secagg_change() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = 'object_not_in_prerequisite_state',
		MESSAGE = format('%s of federated.%s is not allowed', TG_OP, TG_TABLE_NAME),
		DETAIL = 'The records of a secure aggregation attempt cannot be changed, because Islands rely on them.';
END
$$;
COMMENT ON FUNCTION federated.refuse_secagg_change() IS 'Trigger: refuses (55000) every change that it is called for';

CREATE OR REPLACE FUNCTION federated.refuse_secagg_deletion() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	running boolean;
BEGIN
	IF TG_TABLE_NAME IN ('secagg_members', 'secagg_owners') THEN
		running := EXISTS (SELECT FROM gone g JOIN federated.secagg_attempts a ON a.id = g.attempt_id
						   JOIN federated.sessions s ON s.id = a.session_id WHERE s.finished_at IS NULL);
	ELSE
		running := EXISTS (SELECT FROM gone g JOIN federated.sessions s ON s.id = g.session_id WHERE s.finished_at IS NULL);
	END IF;
	IF running THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('%s of federated.%s is not allowed', TG_OP, TG_TABLE_NAME),
			DETAIL = 'Islands rely on this data until the session has ended.';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.refuse_secagg_deletion() IS 'Trigger: refuses (55000) to delete what belongs to a session that has not ended';

CREATE OR REPLACE FUNCTION federated.delete_attempts(session_id uuid) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	attempts CONSTANT bigint[] := ARRAY(SELECT a.id FROM federated.secagg_attempts a WHERE a.session_id = delete_attempts.session_id);
BEGIN
	DELETE FROM federated.secagg_reveals r WHERE r.attempt_id = ANY (attempts);
	DELETE FROM federated.secagg_owners o WHERE o.attempt_id = ANY (attempts);
	DELETE FROM federated.secagg_aux x WHERE x.attempt_id = ANY (attempts);
	DELETE FROM federated.secagg_envelopes e WHERE e.attempt_id = ANY (attempts);
	DELETE FROM federated.secagg_members m WHERE m.attempt_id = ANY (attempts);
	DELETE FROM federated.secagg_attempts a WHERE a.id = ANY (attempts);
	DELETE FROM federated.secagg_keys_seen k WHERE k.session_id = delete_attempts.session_id;
	DELETE FROM federated.secagg_tasks t WHERE t.session_id = delete_attempts.session_id;
END
$$;
COMMENT ON FUNCTION federated.delete_attempts(uuid) IS 'Delete what secure aggregation has noted of a session that has ended';

-- In active mode for signatures, with noise of the Islands for the charge.
CREATE OR REPLACE FUNCTION federated.waits_in_agree(attempt federated.secagg_attempts) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN attempt.mode = 'active' OR attempt.clip > 0; END $$;
COMMENT ON FUNCTION federated.waits_in_agree(federated.secagg_attempts) IS
	'Whether something comes between the freeze of an attempt''s set and the opening of its reveal: signatures, or the charge of a private round';

CREATE OR REPLACE FUNCTION federated.guard_secagg_attempt() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF (old.id, old.session_id, old.round_id, old.round_no, old.attempt, old.protocol, old.mode, old.base, old.c0, old.range,
		old.levels, old.clip, old.noise_var, old.aux_noise_var, old.excluded, old.system_identifier, old.database_oid, old.timeline,
		old.began_at)
		IS DISTINCT FROM (new.id, new.session_id, new.round_id, new.round_no, new.attempt, new.protocol, new.mode, new.base, new.c0,
						  new.range, new.levels, new.clip, new.noise_var, new.aux_noise_var, new.excluded, new.system_identifier,
						  new.database_oid, new.timeline, new.began_at)
		OR (old.n IS NOT NULL AND (old.n, old.t, old.ctx) IS DISTINCT FROM (new.n, new.t, new.ctx))
		OR (old.sets IS NOT NULL AND old.sets IS DISTINCT FROM new.sets)
		OR (old.aux_sum IS NOT NULL AND old.aux_sum IS DISTINCT FROM new.aux_sum) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('cannot change the parameters of attempt %s of round %s', old.attempt, old.round_no),
			DETAIL = 'The parameters of a secure aggregation attempt can be set only once, because Islands rely on them.';
	ELSIF old.state <> new.state AND NOT (CASE new.state
		WHEN 'share' THEN old.state = 'advertise'
		WHEN 'mask' THEN old.state = 'share'
		WHEN 'agree' THEN old.state = 'mask' AND federated.waits_in_agree(old)
		WHEN 'reveal' THEN old.state = CASE WHEN federated.waits_in_agree(old) THEN 'agree' ELSE 'mask' END
		WHEN 'sum' THEN old.state = 'reveal'
		WHEN 'done' THEN old.state = 'sum'
		WHEN 'aborted' THEN old.state IN ('advertise', 'share', 'mask', 'agree')
		WHEN 'failed' THEN old.state IN ('reveal', 'sum')
		ELSE false END) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('attempt %s of round %s cannot go from "%s" to "%s"', old.attempt, old.round_no, old.state, new.state),
			DETAIL = 'The order is advertise, share, mask, agree (in mode active or with noise), reveal, sum, done. An'
				' attempt can be aborted before reveal, and can fail after it.';
	END IF;
	RETURN new;
END
$$;
COMMENT ON FUNCTION federated.guard_secagg_attempt() IS
	'Trigger: an attempt moves along its arrows only (55000), and what it is bound to is written once';

CREATE OR REPLACE FUNCTION federated.guard_new_attempt() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF new.state <> 'advertise' OR num_nonnulls(new.n, new.t, new.ctx, new.sets, new.aux_sum, new.ended_at) > 0 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('attempt %s of round %s cannot begin in state "%s"', new.attempt, new.round_no, new.state),
			DETAIL = 'A secure aggregation attempt must begin in state "advertise", with no participants or results recorded.';
	END IF;
	RETURN new;
END
$$;
COMMENT ON FUNCTION federated.guard_new_attempt() IS 'Trigger: an attempt begins at its beginning (55000)';

CREATE OR REPLACE FUNCTION federated.guard_secagg_member() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	belongs CONSTANT text := CASE
		WHEN old.u IS DISTINCT FROM new.u THEN 'advertise'
		WHEN old.shared_at IS DISTINCT FROM new.shared_at THEN 'share'
		WHEN (old.complaints, old.upload_signature) IS DISTINCT FROM (new.complaints, new.upload_signature) THEN 'mask'
		WHEN old.agreed_at IS DISTINCT FROM new.agreed_at THEN 'agree'
		WHEN old.revealed_at IS DISTINCT FROM new.revealed_at THEN 'reveal' END;
	state text;
BEGIN
	IF (old.attempt_id, old.island_id, old.pid, old.adv, old.identity_pk, old.signature)
		IS DISTINCT FROM (new.attempt_id, new.island_id, new.pid, new.adv, new.identity_pk, new.signature)
		OR (old.u IS NOT NULL AND old.u IS DISTINCT FROM new.u)
		OR (old.shared_at IS NOT NULL AND (old.shares_digest, old.shared_at) IS DISTINCT FROM (new.shares_digest, new.shared_at))
		OR (old.revealed_at IS NOT NULL AND (old.reveal_digest, old.revealed_at) IS DISTINCT FROM (new.reveal_digest, new.revealed_at))
		OR (old.complaints IS NOT NULL AND old.complaints IS DISTINCT FROM new.complaints)
		OR (old.upload_signature IS NOT NULL AND old.upload_signature IS DISTINCT FROM new.upload_signature)
		OR (old.agreement IS NOT NULL AND (old.agreement, old.agreed_at) IS DISTINCT FROM (new.agreement, new.agreed_at)) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'cannot change a message that an Island has sent';
	END IF;
	-- Who has shared is U2, and other Islands count on it.
	SELECT a.state INTO state FROM federated.secagg_attempts a WHERE a.id = new.attempt_id;
	IF belongs <> state THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('an attempt in state "%s" does not accept messages for state "%s"', state, belongs);
	END IF;
	RETURN new;
END
$$;
COMMENT ON FUNCTION federated.guard_secagg_member() IS
	'Trigger: columns of secagg_members are written once, each in its state of the attempt (55000)';

CREATE OR REPLACE FUNCTION federated.guard_new_member() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF (SELECT a.state FROM federated.secagg_attempts a WHERE a.id = new.attempt_id) <> 'advertise'
		OR num_nonnulls(new.u, new.shared_at, new.complaints, new.upload_signature, new.agreed_at, new.revealed_at) > 0 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'an Island can join a secure aggregation attempt only in state "advertise", and must send its public keys first';
	END IF;
	RETURN new;
END
$$;
COMMENT ON FUNCTION federated.guard_new_member() IS 'Trigger: the roster is not added to later (55000)';

-- Who shared, and whose update is in: read once, by the statement that ends
-- state mask. The caller has locked the round against every commit.
CREATE OR REPLACE FUNCTION federated.freeze_secagg_owners() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	shared integer[];
	summed integer[];
BEGIN
	INSERT INTO federated.secagg_owners (attempt_id, owner, disposition)
	SELECT new.id, m.u, CASE WHEN u.id IS NULL THEN 'sk' ELSE 'b' END
	FROM federated.secagg_members m
	LEFT JOIN federated.updates u ON u.round_id = new.round_id AND u.island_id = m.island_id AND u.state = 'accepted'
		AND u.secagg_attempt = new.attempt
	WHERE m.attempt_id = new.id AND m.u IS NOT NULL AND m.shared_at IS NOT NULL;
	SELECT array_agg(o.owner ORDER BY o.owner), array_agg(o.owner ORDER BY o.owner) FILTER (WHERE o.disposition = 'b')
	INTO shared, summed
	FROM federated.secagg_owners o WHERE o.attempt_id = new.id;
	IF coalesce(cardinality(summed), 0) < greatest(new.t, 3) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('cannot unmask a sum of only %s updates', coalesce(cardinality(summed), 0)),
			DETAIL = format('Attempt %s of round %s requires at least %s updates.', new.attempt, new.round_no, greatest(new.t, 3));
	END IF;
	new.sets := federated.secagg_sets(new.ctx, shared, summed);
	RETURN new;
END
$$;
COMMENT ON FUNCTION federated.freeze_secagg_owners() IS
	'Trigger: with the end of state mask, in the same statement, it is fixed which secret of each Island may be revealed';

CREATE OR REPLACE FUNCTION federated.guard_secagg_owner() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Only inside the statement that freezes the set (freeze_secagg_owners).
	IF pg_trigger_depth() < 2
		OR (SELECT a.state FROM federated.secagg_attempts a WHERE a.id = new.attempt_id) IS DISTINCT FROM 'mask' THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'the list of secrets to reveal can be written only when the attempt leaves state "mask"';
	END IF;
	RETURN new;
END
$$;
COMMENT ON FUNCTION federated.guard_secagg_owner() IS 'Trigger: dispositions come with the freeze and at no other time (55000)';

CREATE OR REPLACE FUNCTION federated.guard_secagg_reveal() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF (SELECT a.state FROM federated.secagg_attempts a WHERE a.id = new.attempt_id) IS DISTINCT FROM 'reveal'
		OR NOT EXISTS (SELECT FROM federated.secagg_owners o
					   WHERE o.attempt_id = new.attempt_id AND o.owner = new.revealer AND o.disposition = 'b') THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = 'an Island can reveal shares only if the attempt is in state "reveal" and the Island''s update was aggregated';
	END IF;
	RETURN new;
END
$$;
COMMENT ON FUNCTION federated.guard_secagg_reveal() IS 'Trigger: shares come in state reveal, from members of the set (55000)';
