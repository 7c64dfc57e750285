-- After 0.1.0: changes of tables, and functions whose name, arguments or result changed.

-- The view calls functions that later versions drop.
DROP VIEW federated.due;
DROP FUNCTION federated.drop_retired_table(name);
DROP FUNCTION federated.publish_version(bigint);
DROP FUNCTION federated.drop_silent_tasks(federated.sessions, federated.rounds);
DROP FUNCTION federated.invite_islands(federated.sessions);
DROP FUNCTION federated.reclaim_lost(federated.sessions, federated.rounds);
DROP FUNCTION federated.refuse_arguments(name, json);
DROP FUNCTION federated.require_section(text);
DROP FUNCTION federated.create_vector(name, bigint, text);
DROP FUNCTION federated.secagg_base(bigint);
DROP FUNCTION federated.verify_chain(uuid);
DROP FUNCTION federated.note_fetched(federated.rounds, bigint);
DROP FUNCTION federated.assigned_round(bigint, uuid);
DROP FUNCTION federated.owed_round(bigint, uuid);
DROP FUNCTION federated.open_import(federated.workloads, bytea, bigint);
ALTER FUNCTION federated.judge(federated.sessions, federated.rounds) RENAME TO apply_evaluation;
ALTER FUNCTION federated.admits(federated.sessions, bigint) RENAME TO accepts_island;
ALTER FUNCTION federated.welcome_back(federated.sessions) RENAME TO readmit_participants;
ALTER FUNCTION federated.driven() RENAME TO worker_enabled;

-- Endpoints take their arguments as text: all are made again.
DO $$
DECLARE
	endpoint regprocedure;
BEGIN
	FOR endpoint IN SELECT p.oid FROM pg_proc p WHERE p.pronamespace = 'federated_api'::regnamespace LOOP
		EXECUTE format('DROP FUNCTION %s', endpoint);
	END LOOP;
END
$$;

ALTER TABLE federated.model_versions ADD COLUMN data_digest bytea;
ALTER TABLE federated.sample_ceilings REPLICA IDENTITY FULL;

ALTER TABLE federated.sessions
	ADD COLUMN remembered_round integer NOT NULL DEFAULT 0,
	ADD COLUMN upper_session uuid UNIQUE,
	ADD COLUMN upper_island text;

CREATE TABLE federated.homes (
	id			integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	data_directory text NOT NULL,
	timeline	integer NOT NULL,
	restored	boolean NOT NULL,
	reason		text NOT NULL,
	noticed_at	timestamptz NOT NULL DEFAULT now(),
	noticed_by	text NOT NULL
);

ALTER TYPE federated.privacy_plan ADD ATTRIBUTE noise_length float8, ADD ATTRIBUTE longest_step float8;

ALTER TABLE federated.server_optimizers
	ADD COLUMN settings jsonb NOT NULL DEFAULT '{}',
	ADD COLUMN reports text[] NOT NULL DEFAULT '{}',
	ADD COLUMN correction text CHECK (correction IN ('control', 'drift'));
ALTER TABLE federated.rounds ADD COLUMN weighed boolean NOT NULL DEFAULT false;
ALTER TABLE federated.tasks ADD COLUMN given_round_id bigint REFERENCES federated.rounds;
CREATE UNIQUE INDEX ON federated.tasks (given_round_id, island_id) WHERE given_round_id IS NOT NULL;

CREATE TABLE federated.aggregation_rules (
	name		text PRIMARY KEY,
	measures	text CHECK (measures IN ('norms', 'reports', 'distances', 'products')),
	combine		text NOT NULL,
	settings	jsonb NOT NULL DEFAULT '{}',
	description	text NOT NULL,
	reports		text[] NOT NULL DEFAULT '{}',
	remembers	boolean NOT NULL DEFAULT false
);

CREATE TABLE federated.measures (
	round_id	bigint NOT NULL REFERENCES federated.rounds ON DELETE CASCADE,
	slice_no	integer NOT NULL,
	sums		float8[] NOT NULL,
	PRIMARY KEY (round_id, slice_no)
);

CREATE TABLE federated.upper_rounds (
	session_id	uuid NOT NULL REFERENCES federated.sessions ON DELETE CASCADE,
	round_no	integer NOT NULL CHECK (round_no >= 0),
	kind		text NOT NULL CHECK (kind IN ('train', 'evaluate')),
	digest		bytea NOT NULL CHECK (octet_length(digest) = 32),
	version_id	bigint REFERENCES federated.model_versions ON DELETE SET NULL,
	round_id	bigint REFERENCES federated.rounds ON DELETE CASCADE,
	asked_at	timestamptz NOT NULL DEFAULT now(),
	PRIMARY KEY (session_id, round_no, kind, digest)
);
CREATE INDEX ON federated.upper_rounds (version_id) WHERE version_id IS NOT NULL;
CREATE INDEX ON federated.upper_rounds (round_id) WHERE round_id IS NOT NULL;

ALTER TABLE federated.config_keys DROP CONSTRAINT config_keys_type_check,
	ADD CHECK (type IN ('integer', 'number', 'boolean', 'text', 'object', 'array'));

CREATE TABLE federated.event_queue (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	session_id	uuid,
	actor		text NOT NULL,
	kind		text NOT NULL,
	detail		jsonb NOT NULL
);
CREATE INDEX ON federated.event_queue (session_id, id);

ALTER TABLE federated.event_chains
	ADD COLUMN purged_position bigint NOT NULL DEFAULT 0,
	ADD COLUMN purged_hash bytea,
	ADD CHECK ((purged_position = 0) = (purged_hash IS NULL));
CREATE INDEX ON federated.updates (round_id);
CREATE INDEX ON federated.ledger (round_id) WHERE round_id IS NOT NULL;

ALTER TABLE federated.vectors ADD COLUMN parameters bigint, ADD COLUMN spread boolean NOT NULL DEFAULT false,
	DROP CONSTRAINT vectors_encoding_check,
	ADD CHECK (encoding ~ '^(f32|f16|bf16|uint32|int8|top_k:[1-9][0-9]{0,3})$'),
	ADD CHECK ((parameters IS NOT NULL) = (encoding ~ '^(int8|top_k)'));

CREATE TABLE federated.small_pages (LIKE federated.page_template INCLUDING STORAGE, PRIMARY KEY (vector_id, page_no));
