-- Updates: begin and put. Both may be repeated and resumed, like the commit (commit.sql).

-- The round, locked against its freeze, when the Island may still send to it;
-- otherwise the reason why not. Lock order from here: task, update, participant.
CREATE OR REPLACE FUNCTION federated.enter_round(round_id bigint, island_id bigint, wanted_kind text,
												 ends_task boolean, OUT round federated.rounds, OUT reason text,
												 OUT detail text)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	task federated.tasks;
BEGIN
	PERFORM federated.require_read_committed();
	PERFORM federated.require_argument('round_id', round_id);
	round := federated.share_current_round(round_id, island_id);
	IF round.id IS NULL THEN
		round := NULL;
		reason := 'stale_round';
		detail := format('round %s does not exist', round_id);
		RETURN;
	END IF;

	-- Of the calls that end a task (commit, decline, leave) the first wins; the others find its state.
	IF ends_task THEN
		PERFORM federated.lock_task(round.id, enter_round.island_id);
	END IF;
	SELECT * INTO task FROM federated.tasks t WHERE t.round_id = round.id AND t.island_id = enter_round.island_id;
	IF task.state = 'dropped' AND round.state = 'open' AND federated.reclaim_task(round, island_id) THEN
		task.state := 'assigned';
	END IF;
	IF task.state IS NULL THEN
		reason := 'not_participant';
		detail := format('this Island has no task in round %s', round_id);
	ELSIF round.state = 'aggregating' AND task.state = 'assigned' THEN
		reason := 'between_rounds';
		detail := 'the next round is about to open and will accept this update';
	ELSIF round.state <> 'open' THEN
		reason := 'stale_round';
		detail := format('round %s is %s', round.round_no, round.state);
	ELSIF task.state IN ('dropped', 'declined') THEN
		reason := 'stale_round';
		detail := format('this Island is no longer in round %s: %s', round.round_no, task.reason);
	ELSIF NOT (SELECT federated.at_home(s) FROM federated.sessions s WHERE s.id = round.session_id) THEN
		reason := 'stale_round';
		detail := 'this database is a copy of the one in which the session runs';
	ELSIF round.kind <> wanted_kind THEN
		reason := 'stale_round';
		detail := format('round %s is of kind "%s"', round.round_no, round.kind);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.enter_round(bigint, bigint, text, boolean) IS
	'Lock a round against its freeze and tell whether an Island may send to it; ends_task: the call may end the Island''s task, or the upload before';

CREATE OR REPLACE FUNCTION federated.is_same_update(known federated.updates, digest bytea, encoding text)
RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF known.digest IS DISTINCT FROM digest THEN
		RETURN false;
	END IF;
	PERFORM FROM federated.vectors v WHERE v.id = known.vector_id AND v.encoding <> is_same_update.encoding;
	RETURN NOT FOUND;
END
$$;
COMMENT ON FUNCTION federated.is_same_update(federated.updates, bytea, text) IS
	'Whether an update has these bytes, and they mean the same; once its pages are gone, by the digest alone';

CREATE OR REPLACE FUNCTION federated.update_bytes(round federated.rounds, encoding text) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (
		SELECT CASE encoding WHEN 'uint32' THEN 4 * federated.masked_words(round.session_id, v.parameters)
			ELSE federated.encoded_bytes(v.parameters, encoding) END
		FROM federated.model_versions v WHERE v.id = round.base_version_id
	);
END
$$;
COMMENT ON FUNCTION federated.update_bytes(federated.rounds, text) IS 'Length of an update of a round in an encoding';

CREATE OR REPLACE FUNCTION federated.open_update(round federated.rounds, island_id bigint, digest bytea, encoding text)
RETURNS federated.updates
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
DECLARE
	opened federated.updates;
	bytes bigint := federated.update_bytes(round, encoding);
	new_id CONSTANT bigint := nextval('federated.updates_id_seq');
	vector bigint;
BEGIN
	PERFORM federated.charge_upload(round);
	SELECT federated.create_vector(federated.update_table(round, new_id, bytes), bytes, encoding, v.parameters)
	INTO STRICT vector FROM federated.model_versions v WHERE v.id = round.base_version_id;
	INSERT INTO federated.updates (id, round_id, island_id, state, digest, vector_id, secagg_attempt)
	OVERRIDING SYSTEM VALUE
	VALUES (new_id, round.id, island_id, 'uploading', digest, vector, federated.masking_attempt(round.id))
	RETURNING * INTO opened;
	RETURN opened;
END
$$;
COMMENT ON FUNCTION federated.open_update(federated.rounds, bigint, bytea, text) IS
	'A new update that waits for its slices';

CREATE OR REPLACE FUNCTION federated.begin_problem(round federated.rounds, island_id bigint, known federated.updates,
												   known_is_same boolean, digest bytea, asked_encoding text,
												   encoding text, OUT reason text, OUT detail text)
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	begun bigint;
BEGIN
	IF known.state = 'accepted' AND NOT known_is_same THEN
		reason := 'conflicting_update';
		detail := 'another update from this Island was already accepted in this round';
		RETURN;
	END IF;
	SELECT o.reason, o.detail INTO reason, detail
	FROM federated.masking_obstacle(round, island_id, known, digest, asked_encoding) o;
	IF reason IS NOT NULL THEN
		RETURN;
	ELSIF NOT federated.takes_encoding(round, asked_encoding) THEN
		reason := 'wrong_encoding';
		detail := format('this session accepts f32, f16 and bf16; %s is accepted only if update_encoding is set to it',
						 asked_encoding);
	END IF;
	IF reason IS NOT NULL OR known_is_same THEN
		RETURN;
	END IF;

	SELECT count(*) INTO begun FROM federated.updates u
	WHERE u.round_id = round.id AND u.island_id = begin_problem.island_id AND u.state <> 'lost'
	  AND u.secagg_attempt IS NOT DISTINCT FROM federated.masking_attempt(round.id);
	IF begun >= 4 THEN
		reason := 'too_many_attempts';
		detail := 'an update can be started at most 4 times per round';
	ELSIF federated.page_storage(federated.update_bytes(round, encoding)) > federated.storage_left() THEN
		reason := 'storage_full';
		detail := 'federated.max_storage is exhausted';
	END IF;
END
$$;
COMMENT ON FUNCTION federated.begin_problem(federated.rounds, bigint, federated.updates, boolean, bytea, text, text) IS
	'Why an Island cannot begin an update, or go on with the one that is known; NULLs when it can';

CREATE OR REPLACE FUNCTION federated.begin_update(me federated.islands, round_id bigint, digest bytea, encoding text)
RETURNS json
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	asked CONSTANT text := encoding;
	entry record;
	known federated.updates := federated.find_update(round_id, me.id);
	known_is_same boolean;
	problem record;
BEGIN
	encoding := federated.stored_encoding(round_id, encoding);
	-- What was accepted stays accepted, also after the round went on. The first answer may have been lost before the disk had it.
	IF known.state = 'accepted' AND federated.is_same_update(known, digest, encoding) THEN
		PERFORM federated.make_durable();
		RETURN json_build_object('status', 'accepted', 'update_id', known.id);
	END IF;
	SELECT * INTO entry FROM federated.enter_round(round_id, me.id, 'train', true);
	IF entry.reason IS NOT NULL THEN
		RETURN federated.reject(entry.round, me.id, entry.reason, entry.detail);
	END IF;
	known := federated.find_update(round_id, me.id);
	known_is_same := known.id IS NOT NULL AND federated.is_same_update(known, digest, encoding);
	SELECT * INTO problem FROM federated.begin_problem(entry.round, me.id, known, known_is_same, digest, asked, encoding);
	IF problem.reason IS NOT NULL THEN
		RETURN federated.reject(entry.round, me.id, problem.reason, problem.detail);
	END IF;

	IF known_is_same THEN
		PERFORM federated.collect_slices(known.vector_id);
	ELSE
		-- Only now: a refusal leaves the upload before as it is.
		IF known.id IS NOT NULL THEN
			UPDATE federated.updates u SET state = 'abandoned' WHERE u.id = known.id AND u.state = 'uploading';
		END IF;
		known := federated.open_update(entry.round, me.id, digest, encoding);
	END IF;
	RETURN json_build_object('status', known.state, 'update_id', known.id, 'present', federated.present_slices(known.vector_id),
							 'direct', federated.takes_direct_slices(known.vector_id));
END
$$;
COMMENT ON FUNCTION federated.begin_update(federated.islands, bigint, bytea, text) IS 'See federated_begin_update()';

CREATE OR REPLACE FUNCTION @extschema@.federated_begin_update(round_id bigint, digest bytea, encoding text DEFAULT 'f32')
RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_digest('digest', digest);
	IF encoding IS DISTINCT FROM 'uint32' THEN
		PERFORM federated.require_update_encoding(encoding);
	END IF;
	RETURN federated.begin_update(federated.require_island(), round_id, digest, encoding);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_begin_update(bigint, bytea, text) IS
	'Start or resume uploading an update. digest is the SHA-256 of the SHA-256 digests of all slices. Returns the slices'
	' that the coordinator already has';
GRANT EXECUTE ON FUNCTION @extschema@.federated_begin_update(bigint, bytea, text) TO federated_island;

CREATE OR REPLACE FUNCTION federated.require_digest(argument text, digest bytea) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_argument(argument, digest);
	IF octet_length(digest) <> 32 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('argument "%s" is not a SHA-256 digest', argument),
			DETAIL = format('The length must be 32 bytes, but is %s.', octet_length(digest));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_digest(text, bytea) IS 'Refuse (22004, 22023) what is not a SHA-256';

CREATE OR REPLACE FUNCTION federated.own_update(update_id bigint, me federated.islands) RETURNS federated.updates
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	own federated.updates;
BEGIN
	PERFORM federated.require_argument('update_id', update_id);
	SELECT * INTO own FROM federated.updates u WHERE u.id = update_id AND u.island_id = me.id;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('Island "%s" has no update %s', me.host_id, update_id);
	END IF;
	RETURN own;
END
$$;
COMMENT ON FUNCTION federated.own_update(bigint, federated.islands) IS 'An update of the calling Island, or an error (P0002)';

CREATE OR REPLACE FUNCTION @extschema@.federated_put_slice(update_id bigint, slice integer, sha256 bytea, data bytea)
RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	me federated.islands := federated.require_island();
	own federated.updates := federated.own_update(update_id, me);
	entry record;
	refusal record;
BEGIN
	PERFORM federated.require_argument('slice', slice);
	PERFORM federated.require_digest('sha256', sha256);
	PERFORM federated.require_argument('data', data);
	-- The table must not be retired under the slice.
	SELECT * INTO entry FROM federated.enter_round(federated.given_round(own.id), me.id, 'train', false);
	own := federated.own_update(update_id, me);
	IF entry.reason IS NOT NULL THEN
		RETURN federated.reject(entry.round, me.id, entry.reason, entry.detail);
	ELSIF own.state = 'accepted' THEN
		RETURN json_build_object('status', 'stored');
	ELSIF own.state <> 'uploading' THEN
		RETURN federated.reject(entry.round, me.id, 'stale_round', format('update %s is %s', update_id, own.state));
	END IF;

	SELECT * INTO refusal FROM federated.store_slice(own.vector_id, slice, sha256, data, true);
	IF refusal.reason IS NOT NULL THEN
		RETURN federated.reject(entry.round, me.id, refusal.reason, refusal.detail);
	END IF;
	-- What the commit acknowledges is on disk with it, its slices before it.
	PERFORM federated.make_lazy();
	RETURN json_build_object('status', 'stored');
END
$$;
COMMENT ON FUNCTION @extschema@.federated_put_slice(bigint, integer, bytea, bytea) IS
	'Upload a slice of an update: 1,048,320 bytes, or fewer for the last slice. Repeating the call has no effect';
GRANT EXECUTE ON FUNCTION @extschema@.federated_put_slice(bigint, integer, bytea, bytea) TO federated_island;
