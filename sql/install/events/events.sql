-- Events: an append-only log with a hash chain for each session.

CREATE OR REPLACE FUNCTION federated.refuse_event_change() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = 'object_not_in_prerequisite_state',
		MESSAGE = format('federated.%s is append-only', TG_TABLE_NAME),
		DETAIL = format('%s is not allowed.', TG_OP);
END
$$;
COMMENT ON FUNCTION federated.refuse_event_change() IS 'Trigger: rows of an append-only table are never changed or removed, and chains only grow';

CREATE OR REPLACE FUNCTION federated.check_chain_change() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF new = ROW(old.chain, old.position + 1, new.hash, old.purged_position, old.purged_hash)
		OR new = ROW(old.chain, old.position, old.hash, old.position, old.hash) THEN
		RETURN new;
	ELSIF new.position > old.position AND new = (
		SELECT ROW(old.chain, e.position, e.hash, old.purged_position, old.purged_hash)
		FROM federated.events e WHERE e.session_id = old.chain ORDER BY e.id DESC LIMIT 1) THEN
		RETURN new;
	END IF;
	RAISE EXCEPTION USING
		ERRCODE = 'object_not_in_prerequisite_state',
		MESSAGE = 'federated.event_chains is append-only',
		DETAIL = 'UPDATE is not allowed.';
END
$$;
COMMENT ON FUNCTION federated.check_chain_change() IS
	'Allow a chain only to grow by one event or up to its newest, or to be purged as a whole';

-- The chain: bytes that mean one event and no other, in any language. All
-- numbers are big-endian. Version 1:
--   1 byte    1, the version
--   32 bytes  hash of the event before it in the chain; zeros before the first
--   8 bytes   position in the chain
--   8 bytes   id
--   1 byte    0 without a session; otherwise 1 and the 16 bytes of its UUID
--   8 bytes   at: microseconds since 2000-01-01 00:00:00 UTC, signed
--   actor, kind, detail, each 4 bytes of length and so many bytes of UTF-8;
--   detail is what PostgreSQL writes of a jsonb.

CREATE OR REPLACE FUNCTION federated.event_hash(event federated.events, previous bytea) RETURNS bytea
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	actor CONSTANT bytea := convert_to(event.actor, 'UTF8');
	kind CONSTANT bytea := convert_to(event.kind, 'UTF8');
	detail CONSTANT bytea := convert_to(event.detail::text, 'UTF8');
BEGIN
	RETURN sha256(E'\\x01'::bytea || previous || int8send(event.position) || int8send(event.id)
		|| coalesce(E'\\x01'::bytea || uuid_send(event.session_id), E'\\x00'::bytea) || timestamptz_send(event.at)
		|| int4send(length(actor)) || actor || int4send(length(kind)) || kind || int4send(length(detail)) || detail);
END
$$;
COMMENT ON FUNCTION federated.event_hash(federated.events, bytea) IS
	'Hash of an event: SHA-256 over version, the hash before it, position, id, session, time, actor, kind and detail';

CREATE OR REPLACE FUNCTION federated.chain_of(session_id uuid) RETURNS uuid
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce(session_id, '00000000-0000-0000-0000-000000000000');
END
$$;
COMMENT ON FUNCTION federated.chain_of(uuid) IS 'Key of the chain that the events of a session, or those without one, are in';

CREATE OR REPLACE FUNCTION federated.chain_start() RETURNS bytea
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN E'\\x0000000000000000000000000000000000000000000000000000000000000000'::bytea;
END
$$;
COMMENT ON FUNCTION federated.chain_start() IS 'What stands for the hash before the first event of a chain';

-- The last lock that a transaction takes: see docs/dev/locks.md.
CREATE OR REPLACE FUNCTION federated.lock_chain(session_id uuid) RETURNS federated.event_chains
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	key CONSTANT uuid := federated.chain_of(session_id);
	head federated.event_chains;
BEGIN
	SELECT * INTO head FROM federated.event_chains c WHERE c.chain = key FOR UPDATE;
	IF NOT FOUND THEN
		INSERT INTO federated.event_chains VALUES (key, 0, federated.chain_start()) ON CONFLICT DO NOTHING;
		SELECT * INTO STRICT head FROM federated.event_chains c WHERE c.chain = key FOR UPDATE;
	END IF;
	RETURN head;
END
$$;
COMMENT ON FUNCTION federated.lock_chain(uuid) IS 'The end of a chain of events, ours until the end of the transaction; a new one is begun';

-- Not a trigger: a restore brings rows and their hashes as they were.
CREATE OR REPLACE FUNCTION federated.append_event(head federated.event_chains, session_id uuid, actor text, kind text,
												  detail jsonb) RETURNS federated.event_chains
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	event federated.events;
BEGIN
	-- Number and time are taken under the lock, so that they ascend with the position.
	event := ROW(nextval('federated.events_id_seq'), session_id, clock_timestamp(), actor, kind, detail, head.position + 1, NULL);
	event.hash := federated.event_hash(event, head.hash);
	INSERT INTO federated.events OVERRIDING SYSTEM VALUE SELECT event.*;
	UPDATE federated.event_chains c SET position = event.position, hash = event.hash WHERE c.chain = head.chain RETURNING * INTO head;
	PERFORM federated.queue_webhooks(event);
	RETURN head;
END
$$;
COMMENT ON FUNCTION federated.append_event(federated.event_chains, uuid, text, text, jsonb) IS
	'Append one event to a chain whose end is locked, and return the new end';

CREATE OR REPLACE FUNCTION federated.append_queued(head federated.event_chains) RETURNS federated.event_chains
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET plan_cache_mode = force_generic_plan
AS $$
DECLARE
	queued federated.event_queue;
BEGIN
	FOR queued IN
		SELECT * FROM federated.event_queue q
		WHERE q.session_id = head.chain OR (q.session_id IS NULL AND head.chain = federated.chain_of(NULL)) ORDER BY q.id
	LOOP
		head := federated.append_event(head, queued.session_id, queued.actor, queued.kind, queued.detail);
		DELETE FROM federated.event_queue q WHERE q.id = queued.id;
	END LOOP;
	RETURN head;
END
$$;
COMMENT ON FUNCTION federated.append_queued(federated.event_chains) IS
	'Append the events that have waited for a chain whose end is locked, and return the new end';

-- Nobody waits for the end of a chain: with many Islands all would wait for each other's commit.
CREATE OR REPLACE FUNCTION federated.log_event(session_id uuid, kind text, detail jsonb DEFAULT '{}') RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	actor CONSTANT text := federated.current_actor();
	head federated.event_chains;
BEGIN
	PERFORM federated.note_login(session_user) WHERE actor <> 'worker';
	detail := jsonb_strip_nulls(detail);
	SELECT * INTO head FROM federated.event_chains c WHERE c.chain = federated.chain_of(session_id) FOR UPDATE SKIP LOCKED;
	IF NOT FOUND THEN
		IF EXISTS (SELECT FROM federated.event_chains c WHERE c.chain = federated.chain_of(session_id)) THEN
			INSERT INTO federated.event_queue (session_id, actor, kind, detail) VALUES (session_id, actor, kind, detail);
			PERFORM federated.request_turn();
			RETURN;
		END IF;
		head := federated.lock_chain(session_id);
	END IF;
	PERFORM federated.append_event(federated.append_queued(head), session_id, actor, kind, detail);
END
$$;
COMMENT ON FUNCTION federated.log_event(uuid, text, jsonb) IS
	'Log one event in the current transaction: at the end of its chain or, while another transaction has that, in the queue';

-- Updating the chain's row for each event would be quadratic within one transaction.
CREATE OR REPLACE FUNCTION federated.log_events(session_id uuid, kind text, details jsonb[]) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	head federated.event_chains;
	event federated.events := ROW(NULL, session_id, NULL, federated.current_actor(), kind, NULL, NULL, NULL);
	events federated.events[] := '{}';
	detail jsonb;
BEGIN
	IF cardinality(details) > 1 THEN
		SELECT * INTO head FROM federated.event_chains c WHERE c.chain = session_id FOR UPDATE SKIP LOCKED;
	END IF;
	IF head.chain IS NULL THEN
		PERFORM federated.log_event(session_id, kind, d) FROM unnest(details) d;
		RETURN;
	END IF;
	PERFORM federated.note_login(session_user) WHERE event.actor <> 'worker';
	head := federated.append_queued(head);
	event.position := head.position;
	event.hash := head.hash;
	event.at := clock_timestamp();
	FOREACH detail IN ARRAY details LOOP
		event.id := nextval('federated.events_id_seq');
		event.detail := detail;
		event.position := event.position + 1;
		event.hash := federated.event_hash(event, event.hash);
		events := array_append(events, event);
	END LOOP;
	INSERT INTO federated.events OVERRIDING SYSTEM VALUE SELECT * FROM unnest(events);
	UPDATE federated.event_chains c SET position = event.position, hash = event.hash WHERE c.chain = head.chain;
	PERFORM federated.queue_webhooks(e) FROM unnest(events) e WHERE EXISTS (SELECT FROM federated.webhooks);
END
$$;
COMMENT ON FUNCTION federated.log_events(uuid, text, jsonb[]) IS 'Log an event of a session for each detail';

-- A worker that waited here would keep all sessions waiting: what somebody holds is left for a later turn.
CREATE OR REPLACE FUNCTION federated.chain_queued_events() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '10ms'
AS $$
DECLARE
	head federated.event_chains;
BEGIN
	FOR head IN
		SELECT * FROM federated.event_chains c
		WHERE c.chain IN (SELECT federated.chain_of(q.session_id) FROM federated.event_queue q) AND NOT federated.restoring()
		FOR UPDATE SKIP LOCKED
	LOOP
		BEGIN
			PERFORM federated.append_queued(head);
		EXCEPTION WHEN lock_not_available THEN
			NULL; -- a subscription to them is being ended
		END;
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.chain_queued_events() IS 'What a worker does every turn: give queued events their places';

CREATE OR REPLACE FUNCTION federated.restore_runs() RETURNS boolean
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_restore_runs';
COMMENT ON FUNCTION federated.restore_runs() IS 'Whether another connection has copied rows into tables of the extension, and is open';

CREATE OR REPLACE FUNCTION federated.hold_restores() RETURNS void
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_hold_restores';
COMMENT ON FUNCTION federated.hold_restores() IS
	'Let no restore begin before the end of this transaction; called before restoring() by whoever then writes';

-- A dump sets the sequences after it has filled the tables. Until then an event
-- of ours would take the number of one that is there, or of one that is still
-- to come and stop the restore. A restore that was cut off leaves them so.
CREATE OR REPLACE FUNCTION federated.restoring() RETURNS boolean
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN federated.restore_runs() OR (SELECT coalesce((SELECT max(e.id) FROM federated.events e) > (SELECT q.last_value FROM federated.events_id_seq q), false));
END
$$;
COMMENT ON FUNCTION federated.restoring() IS
	'Whether a dump is being restored into this database; the worker leaves everything alone until it is there';

CREATE OR REPLACE FUNCTION federated.request_turn() RETURNS void
LANGUAGE c VOLATILE STRICT AS 'MODULE_PATHNAME', 'federated_request_turn';
COMMENT ON FUNCTION federated.request_turn() IS 'At commit, wake the worker for work that makes no session due';
