-- Models: tables.

CREATE TABLE federated.workloads (
	id				bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	name			text NOT NULL UNIQUE CHECK (name <> '' AND length(name) <= 200),
	requirements	jsonb NOT NULL DEFAULT '{}',
	trainable		text,
	price			jsonb,
	owner_role		text NOT NULL,
	created_at		timestamptz NOT NULL DEFAULT now(),
	training		jsonb,
	earlier_trainings jsonb NOT NULL DEFAULT '[]',
	dp_mode			text,
	shared_with		text[],
	shared_with_all	boolean NOT NULL DEFAULT false,
	purpose			text,
	ends_on			date
);
COMMENT ON TABLE federated.workloads IS 'Workloads: models to train, with their requirements for Islands';
COMMENT ON COLUMN federated.workloads.requirements IS 'tags, minimum and predicate that an Island''s capabilities must meet';
COMMENT ON COLUMN federated.workloads.trainable IS
	'Regular expression on tensor names; tensors that do not match stay frozen. NULL: all float tensors are trained';
COMMENT ON COLUMN federated.workloads.price IS 'Default price of the workload''s sessions; NULL: free';
COMMENT ON COLUMN federated.workloads.dp_mode IS
	'Default dp_mode of sessions that ask for noise, unless the config in training has one: record or NULL';
COMMENT ON COLUMN federated.workloads.shared_with IS
	'Creators whom the owner has allowed to start sessions; NULL only in a restored row that awaits its migration';
COMMENT ON COLUMN federated.workloads.shared_with_all IS 'Whether every creator may start sessions';
COMMENT ON COLUMN federated.workloads.purpose IS 'The purpose that its owner has stated to the sites, or NULL';
COMMENT ON COLUMN federated.workloads.ends_on IS 'The last day (UTC) on which it trains; NULL if it has no end';
COMMENT ON COLUMN federated.workloads.earlier_trainings IS
	'Replaced definitions, oldest first, as {"last_version", "training"}. A version keeps the labels, columns and base that it was trained with';
COMMENT ON COLUMN federated.workloads.training IS
	'Recipe, base model and options for Islands that join with a data file. NULL: the workload has no recipe';

CREATE TABLE federated.public_answers (
	workload_id	bigint PRIMARY KEY REFERENCES federated.workloads ON DELETE CASCADE,
	answers		jsonb NOT NULL
);
COMMENT ON TABLE federated.public_answers IS 'The distinct answers or labels of a workload''s public examples';

CREATE TABLE federated.tensors (
	workload_id	bigint NOT NULL REFERENCES federated.workloads ON DELETE CASCADE,
	name		text NOT NULL,
	dtype		text NOT NULL,
	shape		bigint[] NOT NULL,
	elements	bigint NOT NULL,
	trainable	boolean NOT NULL,
	PRIMARY KEY (workload_id, name)
);
COMMENT ON TABLE federated.tensors IS
	'Names, dtypes and shapes of the tensors of a workload, fixed by its first model';

CREATE TABLE federated.model_versions (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	workload_id	bigint NOT NULL REFERENCES federated.workloads,
	version		integer NOT NULL,
	parent_id	bigint REFERENCES federated.model_versions,
	source_id	bigint REFERENCES federated.model_versions,
	status		text NOT NULL CHECK (status IN ('importing', 'building', 'ready', 'retired', 'abandoned')),
	header		bytea,
	data_bytes	bigint,
	parameters	bigint NOT NULL,
	vector_id	bigint REFERENCES federated.vectors ON DELETE SET NULL,
	frozen_id	bigint REFERENCES federated.vectors ON DELETE SET NULL,
	digest		bytea,
	metrics		jsonb NOT NULL DEFAULT '{}',
	owner_role	text NOT NULL,
	created_at	timestamptz NOT NULL DEFAULT now(),
	published_at timestamptz,
	session_id	uuid,
	round_no	integer,
	provenance	jsonb NOT NULL DEFAULT '{}',
	data_digest	bytea,
	held_out	jsonb,
	metrics_screened boolean NOT NULL DEFAULT false,
	kind		text CHECK (kind IN ('import', 'training', 'fold', 'left_out', 'unknown')),
	converged	boolean,
	UNIQUE (workload_id, version),
	-- A parent is older than its children: lineage has no cycles.
	CHECK (parent_id < id AND source_id < id),
	CHECK ((header IS NULL) = (data_bytes IS NULL)),
	CONSTRAINT session_has_round CHECK (session_id IS NULL OR round_no IS NOT NULL)
);
CREATE INDEX ON federated.model_versions (parent_id) WHERE parent_id IS NOT NULL;
CREATE INDEX ON federated.model_versions (source_id) WHERE source_id IS NOT NULL;
CREATE INDEX ON federated.model_versions (session_id) WHERE session_id IS NOT NULL;
CREATE INDEX ON federated.model_versions (workload_id) WHERE kind IS NULL;
CREATE INDEX ON federated.model_versions (id) WHERE published_at IS NOT NULL;
-- For the foreign keys: a vector that goes is looked up here.
CREATE INDEX ON federated.model_versions (vector_id) WHERE vector_id IS NOT NULL;
CREATE INDEX ON federated.model_versions (frozen_id) WHERE frozen_id IS NOT NULL;
COMMENT ON TABLE federated.model_versions IS 'Model versions, imported or produced by a round';
COMMENT ON COLUMN federated.model_versions.version IS 'Number within the workload, from 1';
COMMENT ON COLUMN federated.model_versions.kind IS
	'import, or the kind of its session; unknown if that was deleted without a record';
COMMENT ON COLUMN federated.model_versions.converged IS
	'Whether a regression has converged; NULL for other models, and if it is unknown';
COMMENT ON COLUMN federated.model_versions.parent_id IS 'Version that the round started from; NULL for an import';
COMMENT ON COLUMN federated.model_versions.source_id IS 'Imported ancestor that holds header and frozen bytes; NULL for an import itself';
COMMENT ON COLUMN federated.model_versions.header IS 'JSON header of the imported safetensors file, byte for byte';
COMMENT ON COLUMN federated.model_versions.data_bytes IS 'Length of the data section of the imported file';
COMMENT ON COLUMN federated.model_versions.data_digest IS 'Digest of the data as supplied by the importer, which'
	' distinguishes files with the same header';
COMMENT ON COLUMN federated.model_versions.parameters IS 'Length of the trainable vector in float32 values';
COMMENT ON COLUMN federated.model_versions.digest IS 'SHA-256 over the SHA-256 of every slice of the vector';
COMMENT ON COLUMN federated.model_versions.metrics IS 'Evaluation by the session that made it, fixed at publication: weighted means.'
	' Omits metrics that fewer than three Islands reported. Read federated.versions.metrics instead';
COMMENT ON COLUMN federated.model_versions.metrics_screened IS 'Whether metrics was checked against the round that measured it; until then it is empty';
COMMENT ON COLUMN federated.model_versions.held_out IS 'Metrics on a central test set, stored with'
	' federated_set_held_out(); NULL if there are none';
COMMENT ON COLUMN federated.model_versions.published_at IS 'When it was published (a Cargo); NULL for a version between rounds';
COMMENT ON COLUMN federated.model_versions.session_id IS
	'Session that made it; NULL for an import, and for the versions of a differentially private session. No foreign key: a session points to versions.'
	' Read federated.versions.session_id instead';
COMMENT ON COLUMN federated.model_versions.round_no IS 'Round of that session whose result it is';
COMMENT ON COLUMN federated.model_versions.provenance IS
	'How the version was trained, fixed when it became ready: base_version, algorithm, participants, updates, samples and, if applicable, privacy. Empty for an import.'
	' Omits samples if fewer than three Islands trained it. Read federated.versions.provenance instead';

CREATE TABLE federated.version_details (
	version_id	bigint PRIMARY KEY REFERENCES federated.model_versions ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
	metrics		jsonb,
	samples		jsonb,
	session_id	uuid
);
CREATE INDEX ON federated.version_details (session_id) WHERE session_id IS NOT NULL;
COMMENT ON TABLE federated.version_details IS 'Values that federated.model_versions omits because other creators and Islands may not see them';
COMMENT ON COLUMN federated.version_details.metrics IS 'All metrics, including those of fewer than three Islands';
COMMENT ON COLUMN federated.version_details.samples IS 'The key samples of its provenance, if fewer than three Islands trained it';
COMMENT ON COLUMN federated.version_details.session_id IS 'The differentially private session that made it';

CREATE TABLE federated.workload_heads (
	workload_id	bigint PRIMARY KEY REFERENCES federated.workloads ON DELETE CASCADE,
	version_id	bigint NOT NULL REFERENCES federated.model_versions,
	moved_at	timestamptz NOT NULL DEFAULT now(),
	moved_by	text NOT NULL
);
COMMENT ON TABLE federated.workload_heads IS 'The current version of each workload';

CREATE TABLE federated.head_moves (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	workload_id	bigint NOT NULL REFERENCES federated.workloads ON DELETE CASCADE,
	from_version_id bigint REFERENCES federated.model_versions,
	to_version_id bigint NOT NULL REFERENCES federated.model_versions,
	reason		text NOT NULL CHECK (reason IN ('imported', 'trained', 'rolled_back')),
	moved_at	timestamptz NOT NULL DEFAULT now(),
	moved_by	text NOT NULL,
	is_forced	boolean NOT NULL DEFAULT false
);
CREATE INDEX ON federated.head_moves (workload_id, id);
CREATE INDEX ON federated.head_moves (from_version_id) WHERE from_version_id IS NOT NULL;
CREATE INDEX ON federated.head_moves (to_version_id);
COMMENT ON TABLE federated.head_moves IS 'Every change of a workload''s current version, in order';
COMMENT ON COLUMN federated.head_moves.from_version_id IS 'Version that was current before; NULL for a workload''s first';
COMMENT ON COLUMN federated.head_moves.reason IS 'imported, trained (by a session that completed) or rolled_back';
COMMENT ON COLUMN federated.head_moves.is_forced IS 'Whether every site must follow, whatever its own rows show';

CREATE TABLE federated.version_tags (
	workload_id	bigint NOT NULL REFERENCES federated.workloads ON DELETE CASCADE,
	tag			text NOT NULL CHECK (tag ~ '^[a-z][a-z0-9._-]{0,62}$'),
	version_id	bigint NOT NULL REFERENCES federated.model_versions,
	tagged_at	timestamptz NOT NULL DEFAULT now(),
	tagged_by	text NOT NULL,
	PRIMARY KEY (workload_id, tag)
);
CREATE INDEX ON federated.version_tags (version_id);
COMMENT ON TABLE federated.version_tags IS 'Tags of model versions. Each tag belongs to one version of a workload at a time';
COMMENT ON COLUMN federated.version_tags.version_id IS 'The tagged version, whose weights are kept';

CREATE TABLE federated.trash (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	workload_id	bigint NOT NULL,
	workload	text NOT NULL,
	version		integer,
	owner_role	text NOT NULL,
	deleted_at	timestamptz NOT NULL DEFAULT now(),
	deleted_by	text NOT NULL,
	content		jsonb NOT NULL,
	vectors		bigint[] NOT NULL
);
COMMENT ON TABLE federated.trash IS 'Deleted workloads and weights, kept for federated.trash_retention';
COMMENT ON COLUMN federated.trash.version IS 'Version whose weights were deleted; NULL: the whole workload';
COMMENT ON COLUMN federated.trash.content IS 'What federated_undelete() puts back';
COMMENT ON COLUMN federated.trash.vectors IS 'Vectors whose pages wait here';

CREATE TABLE federated.consents (
	island_id	bigint NOT NULL REFERENCES federated.islands ON DELETE CASCADE,
	workload_id	bigint NOT NULL REFERENCES federated.workloads ON DELETE CASCADE,
	num_samples	bigint CHECK (num_samples > 0),
	given_at	timestamptz NOT NULL DEFAULT now(),
	judged		integer,
	unmet		text,
	privacy_unit text,
	renewed_at	timestamptz,
	outdated_digest bytea,
	conditions	jsonb,
	PRIMARY KEY (island_id, workload_id)
);
CREATE INDEX ON federated.consents (workload_id);
CREATE INDEX consents_outdated_idx ON federated.consents (workload_id) WHERE outdated_digest IS NOT NULL;
COMMENT ON TABLE federated.consents IS 'Workloads that each Island has accepted';
COMMENT ON COLUMN federated.consents.num_samples IS 'Size of its data for the workload, as declared';
COMMENT ON COLUMN federated.consents.privacy_unit IS
	'Unit that its trainer can protect by DP-SGD: row or person; NULL if it cannot';
COMMENT ON COLUMN federated.consents.renewed_at IS 'When the Island last accepted it again, as fed does at each start';
COMMENT ON COLUMN federated.consents.outdated_digest IS
	'Digest of the definition that the Island accepted, if the workload has changed since; otherwise NULL';
COMMENT ON COLUMN federated.consents.conditions IS
	'Rules of its policy that a session must meet, as it has stated them; NULL if it has stated none';
COMMENT ON COLUMN federated.consents.judged IS 'Revision of the Island''s capabilities that were last compared with the workload''s requirements';
COMMENT ON COLUMN federated.consents.unmet IS 'The requirement that they did not meet; NULL if all were met';

CREATE TABLE federated.agreements (
	workload_id	bigint REFERENCES federated.workloads ON DELETE CASCADE,
	island_id	bigint REFERENCES federated.islands ON DELETE CASCADE,
	purpose		text,
	ends_on		date,
	any_partner	boolean NOT NULL,
	trains_alone boolean NOT NULL,
	PRIMARY KEY (workload_id, island_id)
);
CREATE INDEX ON federated.agreements (island_id);
COMMENT ON TABLE federated.agreements IS
	'The terms to which an Island or group has limited its consent. They outlast its leaving. One without a row accepts any';
COMMENT ON COLUMN federated.agreements.any_partner IS 'Whether new partners get the model without asking this site';
COMMENT ON COLUMN federated.agreements.trains_alone IS 'Whether a session may select only this site among several';

CREATE TABLE federated.partners (
	workload_id	bigint REFERENCES federated.workloads ON DELETE CASCADE,
	name		text,
	island_id	bigint REFERENCES federated.islands ON DELETE CASCADE,
	awaited		text[] NOT NULL,
	PRIMARY KEY (workload_id, name)
);
CREATE INDEX ON federated.partners (island_id);
COMMENT ON TABLE federated.partners IS 'The sites and creators of each workload that has an agreement';
COMMENT ON COLUMN federated.partners.name IS 'The host_id of an Island or group, "creator NAME", or "all creators"';
COMMENT ON COLUMN federated.partners.island_id IS 'NULL for creators';
COMMENT ON COLUMN federated.partners.awaited IS 'The sites that must still agree before this partner gets a model';
