-- Credits: tables.

CREATE TABLE federated.sample_ceilings (
	island_id	bigint NOT NULL REFERENCES federated.islands ON DELETE CASCADE,
	workload_id	bigint REFERENCES federated.workloads ON DELETE CASCADE,
	max_samples	bigint NOT NULL CHECK (max_samples > 0),
	approved_by	text NOT NULL,
	approved_at	timestamptz NOT NULL DEFAULT now(),
	UNIQUE NULLS NOT DISTINCT (island_id, workload_id)
);
-- Its key may be null, and where the table is published rows could not be changed without an identity.
ALTER TABLE federated.sample_ceilings REPLICA IDENTITY FULL;
COMMENT ON TABLE federated.sample_ceilings IS 'Caps on the sample counts of Islands, set by federated_approve_samples()';
COMMENT ON COLUMN federated.sample_ceilings.workload_id IS 'NULL: for every workload that has no row of its own';

CREATE TABLE federated.ledger (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	at			timestamptz NOT NULL DEFAULT clock_timestamp(),
	actor		text NOT NULL,
	kind		text NOT NULL CHECK (kind IN ('grant', 'reserve', 'payment', 'refund')),
	from_account bigint NOT NULL REFERENCES federated.accounts,
	to_account	bigint NOT NULL REFERENCES federated.accounts,
	amount		bigint NOT NULL CHECK (amount > 0),
	session_id	uuid REFERENCES federated.sessions,
	round_id	bigint REFERENCES federated.rounds,
	island_id	bigint REFERENCES federated.islands,
	request_key	text UNIQUE CHECK (request_key <> '' AND length(request_key) <= 200),
	note		text,
	CHECK (from_account <> to_account),
	CHECK ((kind = 'grant') = (session_id IS NULL)),
	CHECK ((kind = 'payment') = (round_id IS NOT NULL) AND (round_id IS NULL) = (island_id IS NULL))
);
-- Nothing is paid twice: a session reserves and is refunded once, an Island is paid once for a round.
CREATE UNIQUE INDEX ledger_once ON federated.ledger (session_id, kind, round_id, island_id) NULLS NOT DISTINCT
	WHERE session_id IS NOT NULL;
CREATE INDEX ON federated.ledger (from_account, id);
CREATE INDEX ON federated.ledger (to_account, id);
CREATE INDEX ON federated.ledger (island_id, id) WHERE island_id IS NOT NULL;
-- For the foreign key: a round that is deleted is looked up here.
CREATE INDEX ON federated.ledger (round_id) WHERE round_id IS NOT NULL;
COMMENT ON TABLE federated.ledger IS
	'Append-only log of credit transfers between accounts, in millionths of a credit';
COMMENT ON COLUMN federated.ledger.actor IS 'Role or token subject that caused it; "worker" when the coordinator did';
COMMENT ON COLUMN federated.ledger.kind IS 'grant: from the system, or back to it; reserve: from a session''s owner to its escrow; payment: for an update; refund: what is left at the end';
COMMENT ON COLUMN federated.ledger.amount IS 'Millionths of a credit';
COMMENT ON COLUMN federated.ledger.request_key IS 'Idempotency key: a repeated request with the same key returns the same entry';
