-- After 0.6.0: changes of tables, and functions whose name, arguments or result changed.
CREATE TABLE federated.island_processes (
	island_id	bigint NOT NULL REFERENCES federated.islands ON DELETE CASCADE,
	workload	text NOT NULL,
	client		text NOT NULL,
	last_seen	timestamptz NOT NULL,
	PRIMARY KEY (island_id, workload, client)
) WITH (fillfactor = 50);
DROP FUNCTION IF EXISTS federated.price_session(jsonb, jsonb, federated.workloads);
DROP FUNCTION IF EXISTS federated.uncounted_steps(federated.sessions, federated.workloads, federated.heartbeats);
ALTER TABLE federated.consents ADD COLUMN privacy_unit text;
ALTER TABLE federated.workloads ADD COLUMN dp_mode text;
DROP FUNCTION IF EXISTS federated.record_statement(text, text, float8, float8);
CREATE TABLE federated.judgements (
	version_id	bigint PRIMARY KEY REFERENCES federated.model_versions ON DELETE CASCADE,
	judgement	jsonb,
	is_shared	boolean NOT NULL
);
CREATE INDEX ON federated.model_versions (id) WHERE published_at IS NOT NULL;
DROP FUNCTION IF EXISTS federated.estimates_of;
DROP FUNCTION IF EXISTS federated.next_poll_slot();
DROP FUNCTION IF EXISTS federated.pace(bigint, text);
DROP FUNCTION IF EXISTS federated.next_while_recruiting;
DROP FUNCTION IF EXISTS federated.can_invite;
DROP FUNCTION IF EXISTS federated.credit_session;
CREATE INDEX ON federated.devices (workload_id);
CREATE INDEX islands_without_group_idx ON federated.islands (id) WHERE group_name IS NULL;
CREATE TABLE federated.base_copies (
	vector_id	bigint PRIMARY KEY REFERENCES federated.vectors,
	owner_role	text NOT NULL,
	sha256		bytea NOT NULL,
	hashed_slices integer NOT NULL DEFAULT 0,
	hash_state	bytea NOT NULL DEFAULT decode(repeat('00', 32), 'hex'),
	verified	boolean NOT NULL DEFAULT false,
	UNIQUE (owner_role, sha256)
);
CREATE TABLE federated.base_files (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	workload_id	bigint NOT NULL,
	vector_id	bigint NOT NULL REFERENCES federated.base_copies,
	pending_since timestamptz,
	UNIQUE (workload_id, vector_id)
);
CREATE INDEX ON federated.base_files (vector_id);
ALTER TABLE federated.updates SET (fillfactor = 45);
ALTER TABLE federated.participants SET (fillfactor = 80);
