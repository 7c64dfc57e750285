-- Purging events.
--
-- A chain is purged as a whole and goes on from the hash of its last event. The next event tells of the purge, so that
-- chains and anchors can be verified as before. Events without a session stay: they are few, and the ledger's grants are
-- audited with them.

CREATE OR REPLACE FUNCTION federated.refuse_event_loss() RETURNS trigger
LANGUAGE plpgsql
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF EXISTS (SELECT FROM gone g LEFT JOIN federated.event_chains c ON c.chain = federated.chain_of(g.session_id)
			   WHERE g.position > coalesce(c.purged_position, 0)) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('federated.%s is append-only', TG_TABLE_NAME),
			DETAIL = format('%s is not allowed.', TG_OP),
			HINT = 'Use federated_purge_events() to delete the events of sessions that have ended.';
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.refuse_event_loss() IS 'Trigger: only events whose chain says that they were purged can be deleted';

CREATE OR REPLACE FUNCTION federated.purge_chain(head federated.event_chains, kind text, detail jsonb DEFAULT '{}') RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	purged bigint;
BEGIN
	UPDATE federated.event_chains c SET purged_position = head.position, purged_hash = head.hash WHERE c.chain = head.chain;
	PERFORM federated.forget_deliveries(head.chain);
	DELETE FROM federated.events e WHERE e.session_id = head.chain;
	GET DIAGNOSTICS purged = ROW_COUNT;
	PERFORM federated.log_event(head.chain, kind, detail || jsonb_build_object(
		'events', purged, 'position', head.position, 'hash', encode(head.hash, 'hex')));
	RETURN purged;
END
$$;
COMMENT ON FUNCTION federated.purge_chain(federated.event_chains, text, jsonb) IS
	'Delete all events of a session whose end of the chain is locked, and log one that says so; returns how many there were';

-- An Island can change its capabilities with every call, and the chain without a session is never purged. So these events
-- have a chain for each day, whose id ends with the date: 00000000-0000-0000-0000-000020260131.
CREATE OR REPLACE FUNCTION federated.daily_chain() RETURNS uuid
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	today CONSTANT uuid := lpad(to_char(statement_timestamp() AT TIME ZONE 'UTC', 'YYYYMMDD'), 32, '0');
BEGIN
	-- The Island that begins the chain may leave its transaction open, and others must not wait for it.
	IF EXISTS (SELECT FROM federated.event_chains c WHERE c.chain = today) THEN
		RETURN today;
	END IF;
	RETURN CASE WHEN pg_try_advisory_xact_lock(hashtextextended('federated.event_chains', 0)) THEN today END;
END
$$;
COMMENT ON FUNCTION federated.daily_chain() IS 'Today''s chain for events of changed capabilities; NULL while another transaction begins it';

CREATE OR REPLACE FUNCTION federated.is_daily_chain(chain uuid) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN chain BETWEEN '00000000-0000-0000-0000-000000000001' AND '00000000-0000-0000-0000-000099999999'; END $$;
COMMENT ON FUNCTION federated.is_daily_chain(uuid) IS 'Whether daily_chain() has made this id, which no session can have';
