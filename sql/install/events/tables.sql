-- Events: tables.

CREATE TABLE federated.events (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	session_id	uuid,
	at			timestamptz NOT NULL DEFAULT clock_timestamp(),
	actor		text NOT NULL,
	kind		text NOT NULL,
	detail		jsonb NOT NULL DEFAULT '{}',
	position	bigint NOT NULL,
	hash		bytea NOT NULL
);
CREATE INDEX ON federated.events (session_id, id);
COMMENT ON TABLE federated.events IS 'Append-only log of every state change';
COMMENT ON COLUMN federated.events.session_id IS 'Session concerned; NULL for Islands, workloads and imports';
COMMENT ON COLUMN federated.events.actor IS 'Role or token subject that caused it; "worker" when the coordinator did';
COMMENT ON COLUMN federated.events.kind IS 'What happened, for example round_closed';
COMMENT ON COLUMN federated.events.detail IS 'Details of the event, such as reasons and numbers';
COMMENT ON COLUMN federated.events.position IS 'Position in its hash chain, starting at 1. Each session has a chain, and'
	' events without a session share one';
COMMENT ON COLUMN federated.events.hash IS 'SHA-256 over the hash of the event before it in the chain and this event; see federated.event_hash()';

-- Without it a chain whose last events were removed would look complete. The
-- events without a session have the chain of zeros, since a key is never NULL.
CREATE TABLE federated.event_chains (
	chain		uuid PRIMARY KEY,
	position	bigint NOT NULL,
	hash		bytea NOT NULL,
	purged_position bigint NOT NULL DEFAULT 0,
	purged_hash	bytea,
	CHECK ((purged_position = 0) = (purged_hash IS NULL))
) WITH (fillfactor = 50);
COMMENT ON TABLE federated.event_chains IS 'The head of each event hash chain';
COMMENT ON COLUMN federated.event_chains.chain IS 'Session, or zeros: events without one';
COMMENT ON COLUMN federated.event_chains.position IS 'Place of the last event';
COMMENT ON COLUMN federated.event_chains.hash IS 'Hash of the last event';
COMMENT ON COLUMN federated.event_chains.purged_position IS 'Place up to which events were purged; 0: none were. The event after it says so';
COMMENT ON COLUMN federated.event_chains.purged_hash IS 'Hash of the last event that was purged, from which the chain goes on';

CREATE TABLE federated.event_queue (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	session_id	uuid,
	actor		text NOT NULL,
	kind		text NOT NULL,
	detail		jsonb NOT NULL
);
CREATE INDEX ON federated.event_queue (session_id, id);
COMMENT ON TABLE federated.event_queue IS 'Events that wait for their place in a chain, while another transaction has its end';
