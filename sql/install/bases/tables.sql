-- Base models: tables.

CREATE TABLE federated.base_copies (
	vector_id	bigint PRIMARY KEY REFERENCES federated.vectors,
	owner_role	text NOT NULL,
	sha256		bytea NOT NULL,
	hashed_slices integer NOT NULL DEFAULT 0,
	hash_state	bytea NOT NULL DEFAULT decode(repeat('00', 32), 'hex'),
	verified	boolean NOT NULL DEFAULT false,
	UNIQUE (owner_role, sha256)
);
COMMENT ON TABLE federated.base_copies IS 'Contents of the files of base models. Each owner has a copy of their own';
COMMENT ON COLUMN federated.base_copies.hash_state IS 'State of SHA-256 after the first hashed_slices slices';
COMMENT ON COLUMN federated.base_copies.verified IS 'Whether the stored bytes have the digest sha256';

CREATE TABLE federated.base_files (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	workload_id	bigint NOT NULL,
	vector_id	bigint NOT NULL REFERENCES federated.base_copies,
	pending_since timestamptz,
	UNIQUE (workload_id, vector_id)
);
CREATE INDEX ON federated.base_files (vector_id);
COMMENT ON TABLE federated.base_files IS 'Files that were uploaded for each workload. Its training has their names';
COMMENT ON COLUMN federated.base_files.workload_id IS 'No foreign key: the row stays while the workload is in the trash';
COMMENT ON COLUMN federated.base_files.pending_since IS
	'When the upload was last started or resumed; NULL once it is committed';
