-- Verification of the event chains.
--
-- Hashes are computed anew, event by event. Whoever may change everything can
-- compute them anew as well: what was exported before, the anchors, shows that.

CREATE OR REPLACE FUNCTION federated.event_problem(event federated.events, expected bigint, previous bytea,
												   previous_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF event.position < expected THEN
		RETURN format('position %s occurs twice', event.position);
	ELSIF event.position > expected THEN
		RETURN format('gap: %s at position %s missing', CASE event.position - expected WHEN 1 THEN 'the event' ELSE 'events' END,
					  CASE event.position - expected WHEN 1 THEN expected || ' is'
						   ELSE format('%s to %s are', expected, event.position - 1) END);
	ELSIF event.hash IS DISTINCT FROM federated.event_hash(event, previous) THEN
		RETURN 'hash differs: this event or the previous hash was modified';
	ELSIF event.id <= previous_id THEN
		RETURN format('wrong order: event %s comes after event %s', event.id, previous_id);
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.event_problem(federated.events, bigint, bytea, bigint) IS
	'What is wrong with an event at a position of its chain; NULL when nothing is';

CREATE OR REPLACE FUNCTION federated.chain_end_problem(head federated.event_chains, last_position bigint,
													   last_hash bytea) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF head.chain IS NULL THEN
		RETURN 'head missing: the chain has no row in federated.event_chains';
	ELSIF head.position > last_position THEN
		RETURN format('tail missing: the head is at position %s, but the last event is at position %s', head.position, last_position);
	ELSIF head.position < last_position THEN
		RETURN format('events beyond the head: the head is at position %s, but the last event is at position %s',
					  head.position, last_position);
	ELSIF head.hash IS DISTINCT FROM last_hash THEN
		RETURN 'head differs: its hash does not match the last event';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.chain_end_problem(federated.event_chains, bigint, bytea) IS
	'What is wrong between the last event of a chain and its head; NULL when nothing is';

-- The purge stands in the chain itself: nobody shortens a chain without an event that says who did it.
CREATE OR REPLACE FUNCTION federated.purge_problem(head federated.event_chains, event federated.events) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF event.kind IN ('events_purged', 'session_deleted')
		AND (event.detail ->> 'position', event.detail ->> 'hash') = (head.purged_position::text, encode(head.purged_hash, 'hex')) THEN
		RETURN NULL;
	END IF;
	RETURN format('gap: events 1 to %s are missing, and the next event does not record a purge', head.purged_position);
END
$$;
COMMENT ON FUNCTION federated.purge_problem(federated.event_chains, federated.events) IS
	'What is wrong with the first event after those that were purged; NULL when it tells of the purge';

-- One pass over the rows in the order of the chain; all of it in the caller's snapshot.
CREATE OR REPLACE FUNCTION federated.verify_chain(session_id uuid, after bigint, after_hash bytea, OUT verified bigint,
												  OUT "position" bigint, OUT event_id bigint, OUT problem text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	event federated.events;
	head federated.event_chains;
	start bigint;
	previous bytea;
BEGIN
	verified := 0;
	SELECT * INTO head FROM federated.event_chains c WHERE c.chain = federated.chain_of(session_id);
	IF after > coalesce(head.position, 0) THEN
		problem := format('cut: the chain had %s events when it was anchored, but now has %s', after, coalesce(head.position, 0));
		RETURN;
	END IF;
	start := greatest(after, head.purged_position, 0);
	previous := CASE WHEN start > 0 AND start = after THEN after_hash ELSE coalesce(head.purged_hash, federated.chain_start()) END;
	FOR event IN
		SELECT e.* FROM federated.events e WHERE e.session_id = verify_chain.session_id AND e.position > start AND (after IS NULL OR head.position IS DISTINCT FROM after)
		UNION ALL
		SELECT e.* FROM federated.events e WHERE verify_chain.session_id IS NULL AND e.session_id IS NULL AND e.position > start
		ORDER BY position, id
	LOOP
		position := event.position;
		problem := federated.event_problem(event, start + verified + 1, previous, event_id);
		IF problem IS NULL AND verified = 0 AND start > 0 AND start = head.purged_position THEN
			problem := federated.purge_problem(head, event);
		END IF;
		event_id := event.id;
		IF problem IS NOT NULL THEN
			RETURN;
		END IF;
		verified := verified + 1;
		previous := event.hash;
	END LOOP;
	-- Before the first event of all there is no chain. A session has one from its start.
	IF verified > 0 OR head.chain IS NOT NULL OR session_id IS NOT NULL THEN
		problem := federated.chain_end_problem(head, start + verified, previous);
	END IF;
	IF problem IS NULL THEN
		position := NULL;
		event_id := NULL;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.verify_chain(uuid, bigint, bytea) IS
	'Recompute one chain after a position whose hash is known (0: all of it) up to its first problem: how many events are right, where the first wrong one is, and what is wrong';

CREATE OR REPLACE FUNCTION federated.say_progress(INOUT said timestamptz, done bigint, total bigint, what text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF clock_timestamp() > said + interval '5 seconds' THEN
		RAISE NOTICE '% of % %', done, total, what;
		said := clock_timestamp();
	END IF;
END
$$;
COMMENT ON FUNCTION federated.say_progress(timestamptz, bigint, bigint, text) IS
	'Say how far a verification or an audit is, if it was said more than 5 seconds ago; returns when it was said last';

-- All chains, each after its anchor if it has one. A session whose events are all gone is here by its own row.
CREATE OR REPLACE FUNCTION federated.verify_chains(anchors jsonb)
RETURNS TABLE (session uuid, ok boolean, verified bigint, "position" bigint, event_id bigint, problem text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
DECLARE
	known record;
	said timestamptz := clock_timestamp();
	done bigint := 0;
	total CONSTANT bigint := (SELECT sum(c.position - greatest(c.purged_position, a.position)) FROM federated.event_chains c
							  LEFT JOIN federated.anchored_chains(anchors) a ON federated.chain_of(a.session_id) = c.chain);
BEGIN
	FOR known IN
		SELECT every.session_id, a.position, a.hash
		FROM (SELECT NULL::uuid AS session_id
			  UNION SELECT e.session_id FROM federated.events e
			  UNION SELECT nullif(c.chain, federated.chain_of(NULL)) FROM federated.event_chains c
			  UNION SELECT s.id FROM federated.sessions s) every
		LEFT JOIN federated.anchored_chains(anchors) a ON a.session_id IS NOT DISTINCT FROM every.session_id
		ORDER BY every.session_id NULLS FIRST
	LOOP
		SELECT known.session_id, v.problem IS NULL, v.* INTO session, ok, verified, position, event_id, problem
		FROM federated.verify_chain(known.session_id, known.position, known.hash) v;
		RETURN NEXT;
		done := done + verified;
		said := federated.say_progress(said, done, total, 'events verified');
	END LOOP;
END
$$;
COMMENT ON FUNCTION federated.verify_chains(jsonb) IS
	'Verify all chains, of those in an export of federated_event_anchors() only what came since; NULL: all of each';

CREATE OR REPLACE FUNCTION federated.require_event_reader(action text) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT federated.caller_is('federated_viewer') THEN
		PERFORM federated.require_role('federated_auditor', action);
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_event_reader(text) IS 'Refuse the call (42501) unless the caller may read all events';

CREATE OR REPLACE FUNCTION @extschema@.federated_verify_events(session_id uuid DEFAULT NULL)
RETURNS TABLE (session uuid, ok boolean, verified bigint, "position" bigint, event_id bigint, problem text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
BEGIN
	IF federated_verify_events.session_id IS NOT NULL THEN
		PERFORM federated.get_session(federated_verify_events.session_id);
		RETURN QUERY SELECT federated_verify_events.session_id, v.problem IS NULL, v.*
		FROM federated.verify_chain(federated_verify_events.session_id, 0, NULL) v;
		RETURN;
	END IF;
	PERFORM federated.require_event_reader('verify all events');
	RETURN QUERY SELECT * FROM federated.verify_chains(NULL);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_verify_events(uuid) IS
	'Verify the hashes of the events of a session, or of all chains. Returns the number of correct events and the first wrong one';
GRANT EXECUTE ON FUNCTION @extschema@.federated_verify_events(uuid)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;

-- Anchors: the ends of all chains, to be kept where nobody who may write here may write

CREATE OR REPLACE FUNCTION federated.anchored_chains(anchors jsonb)
RETURNS TABLE (session_id uuid, "position" bigint, hash bytea)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT c.session_id, c."position", decode(c.hash, 'hex')
	FROM jsonb_to_recordset(anchors -> 'chains') c(session_id uuid, "position" bigint, hash text)
$$;
COMMENT ON FUNCTION federated.anchored_chains(jsonb) IS 'The chains of an export of federated_event_anchors()';

-- One digest over all, to be printed or sent instead of the whole list.
CREATE OR REPLACE FUNCTION federated.anchors_digest(anchors jsonb) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT encode(sha256(E'\\x01'::bytea || string_agg(uuid_send(federated.chain_of(c.session_id)) || int8send(c.position) || c.hash,
													 ''::bytea ORDER BY federated.chain_of(c.session_id))), 'hex')
	FROM federated.anchored_chains(anchors) c
$$;
COMMENT ON FUNCTION federated.anchors_digest(jsonb) IS
	'SHA-256 over the version (1) and of each chain UUID (zeros without a session), position (8 bytes, big-endian) and hash, in order of UUID';

CREATE OR REPLACE FUNCTION @extschema@.federated_event_anchors() RETURNS jsonb
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	anchors jsonb;
BEGIN
	PERFORM federated.require_event_reader('export event anchors');
	SELECT jsonb_build_object('version', 1, 'at', clock_timestamp(), 'chains', jsonb_agg(jsonb_build_object(
			   'session_id', nullif(c.chain, federated.chain_of(NULL)), 'position', c.position, 'hash', encode(c.hash, 'hex'))
		   ORDER BY c.chain))
	INTO anchors
	FROM (SELECT e.chain, e.position, e.hash FROM federated.event_chains e
		  UNION ALL SELECT federated.chain_of(NULL), 0, federated.chain_start()
		  WHERE NOT EXISTS (SELECT FROM federated.event_chains n WHERE n.chain = federated.chain_of(NULL))) c;
	RETURN anchors || jsonb_build_object('digest', federated.anchors_digest(anchors));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_event_anchors() IS
	'Export the heads of all event chains, to be stored elsewhere';
GRANT EXECUTE ON FUNCTION @extschema@.federated_event_anchors() TO federated_admin, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION federated.anchors_problem(anchors jsonb) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF jsonb_typeof(anchors) <> 'object' OR anchors -> 'version' IS DISTINCT FROM '1' THEN
		RETURN 'It is not a version 1 object.';
	ELSIF jsonb_typeof(anchors -> 'chains') IS DISTINCT FROM 'array' OR anchors -> 'chains' = '[]' THEN
		RETURN 'Its "chains" array is missing or empty.';
	ELSIF EXISTS (SELECT FROM federated.anchored_chains(anchors) c
				  WHERE c.position IS NULL OR c.position < 0 OR c.hash IS NULL OR octet_length(c.hash) <> 32) THEN
		RETURN 'Each chain must have a position and a hash of 64 hexadecimal digits.';
	ELSIF (SELECT count(DISTINCT federated.chain_of(c.session_id)) <> count(*) FROM federated.anchored_chains(anchors) c) THEN
		RETURN 'A chain is listed twice.';
	ELSIF anchors ->> 'digest' IS DISTINCT FROM federated.anchors_digest(anchors) THEN
		RETURN format('Its digest is %s, but its chains hash to %s.',
					  coalesce(left(anchors ->> 'digest', 100), 'missing'), federated.anchors_digest(anchors));
	END IF;
	RETURN NULL;
EXCEPTION WHEN data_exception THEN
	RETURN format('A chain cannot be read: %s.', SQLERRM);
END
$$;
COMMENT ON FUNCTION federated.anchors_problem(jsonb) IS 'Why something is no export of federated_event_anchors(); NULL when it is one';

CREATE OR REPLACE FUNCTION federated.anchor_problem(session_id uuid, anchored bigint, anchored_hash bytea,
													verified bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_hash bytea;
	purged CONSTANT bigint := coalesce((SELECT c.purged_position FROM federated.event_chains c WHERE c.chain = federated.chain_of(session_id)), 0);
BEGIN
	IF anchored = 0 THEN
		RETURN NULL;
	ELSIF anchored < purged THEN
		RETURN format('purged: the event at position %s was deleted by a purge up to position %s', anchored, purged);
	END IF;
	SELECT e.hash INTO found_hash FROM federated.events e
	WHERE e.session_id = anchor_problem.session_id AND e.position = anchored
	UNION ALL
	SELECT e.hash FROM federated.events e
	WHERE anchor_problem.session_id IS NULL AND e.session_id IS NULL AND e.position = anchored
	UNION ALL
	SELECT c.purged_hash FROM federated.event_chains c
	WHERE c.chain = federated.chain_of(anchor_problem.session_id) AND c.purged_position = anchored
	LIMIT 1;
	IF found_hash = anchored_hash THEN
		RETURN NULL;
	ELSIF FOUND THEN
		RETURN format('rewritten: the hash of the event at position %s has changed since it was anchored', anchored);
	ELSIF purged + verified = 0 THEN
		RETURN format('vanished: the chain had %s events when it was anchored', anchored);
	END IF;
	RETURN format('cut: the chain had %s events when it was anchored, but now has %s', anchored, purged + verified);
END
$$;
COMMENT ON FUNCTION federated.anchor_problem(uuid, bigint, bytea, bigint) IS
	'How a chain differs from its anchor; NULL when it has only grown since';

CREATE OR REPLACE FUNCTION federated.require_anchors(anchors jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	refusal text;
BEGIN
	PERFORM federated.require_argument('anchors', anchors);
	refusal := federated.anchors_problem(anchors);
	IF refusal IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "anchors" is not a valid export of federated_event_anchors()',
			DETAIL = refusal;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_anchors(jsonb) IS 'Refuse (22004, 22023) what is no export of federated_event_anchors()';

CREATE OR REPLACE FUNCTION @extschema@.federated_verify_since(anchors jsonb)
RETURNS TABLE (session uuid, ok boolean, verified bigint, "position" bigint, event_id bigint, problem text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.require_event_reader('verify all events');
	PERFORM federated.require_anchors(anchors);
	RETURN QUERY SELECT * FROM federated.verify_chains(anchors);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_verify_since(jsonb) IS
	'Like federated_verify_events(), but only the events after an earlier export of federated_event_anchors()';
GRANT EXECUTE ON FUNCTION @extschema@.federated_verify_since(jsonb) TO federated_admin, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION @extschema@.federated_check_anchors(anchors jsonb)
RETURNS TABLE (session uuid, ok boolean, verified bigint, "position" bigint, event_id bigint, problem text)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
#variable_conflict use_column
BEGIN
	PERFORM federated.require_event_reader('check event anchors');
	PERFORM federated.require_anchors(anchors);
	-- An anchor holds only together with the chain that leads up to it.
	RETURN QUERY
	SELECT c.session_id, CASE WHEN v.problem IS NOT NULL OR c.position >= coalesce(h.purged_position, 0) THEN coalesce(p.problem, v.problem) IS NULL END,
		   v.verified,
		   CASE WHEN p.problem IS NULL THEN v.position ELSE c.position END, CASE WHEN p.problem IS NULL THEN v.event_id END,
		   coalesce(p.problem, v.problem)
	FROM federated.anchored_chains(anchors) c
	LEFT JOIN federated.event_chains h ON h.chain = federated.chain_of(c.session_id)
	CROSS JOIN LATERAL federated.verify_chain(c.session_id, 0, NULL) v
	CROSS JOIN LATERAL (SELECT federated.anchor_problem(c.session_id, c.position, c.hash, v.verified) AS problem) p
	ORDER BY federated.chain_of(c.session_id);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_check_anchors(jsonb) IS
	'Verify that all chains still contain the anchors of an earlier export of federated_event_anchors(). ok is NULL if the anchored event was purged';
GRANT EXECUTE ON FUNCTION @extschema@.federated_check_anchors(jsonb) TO federated_admin, federated_viewer, federated_auditor;
