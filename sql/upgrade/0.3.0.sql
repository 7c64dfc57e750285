-- After 0.3.0: changes of tables, and functions whose name, arguments or result changed.
ALTER TABLE federated.heartbeats ADD COLUMN stopped_at timestamptz;
CREATE TABLE federated.failed_chores (
	chore		text,
	target		text,
	error		text NOT NULL,
	failed_at	timestamptz NOT NULL,
	PRIMARY KEY (chore, target)
);

-- migrate() moves the values into these tables.
CREATE TABLE federated.session_details (
	session_id	uuid PRIMARY KEY REFERENCES federated.sessions ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
	reason		text,
	stop_reason	text,
	best_value	double precision,
	last_error	text
);
CREATE TABLE federated.round_details (
	round_id	bigint PRIMARY KEY REFERENCES federated.rounds ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
	total_samples bigint,
	evaluation	jsonb NOT NULL,
	training	jsonb NOT NULL,
	few_reports	text[]
);
CREATE TABLE federated.version_details (
	version_id	bigint PRIMARY KEY REFERENCES federated.model_versions ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
	metrics		jsonb,
	samples		jsonb,
	session_id	uuid
);
CREATE INDEX ON federated.version_details (session_id) WHERE session_id IS NOT NULL;
ALTER TABLE federated.model_versions ADD COLUMN metrics_screened boolean NOT NULL DEFAULT false,
	DROP CONSTRAINT model_versions_check2, ADD CONSTRAINT session_has_round CHECK (session_id IS NULL OR round_no IS NOT NULL);
-- Grants on single columns go with these. access.sql grants the whole tables.
REVOKE SELECT ON federated.sessions, federated.rounds, federated.model_versions FROM federated_island, federated_creator;
ALTER TABLE federated.tokens ADD COLUMN workload_id bigint;
ALTER TABLE federated.islands ADD COLUMN invited_to bigint, ADD COLUMN max_islands integer, ADD COLUMN group_name text,
	ADD COLUMN retired_at timestamptz;
CREATE INDEX ON federated.islands (group_name) WHERE group_name IS NOT NULL;
ALTER TABLE federated.island_identities ADD COLUMN trusted_keys bytea[];
ALTER TABLE federated.workloads ADD COLUMN earlier_trainings jsonb NOT NULL DEFAULT '[]';
CREATE TABLE federated.island_details (
	island_id	bigint PRIMARY KEY REFERENCES federated.islands ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
	capabilities jsonb NOT NULL
);

ALTER TABLE federated.rounds DROP CONSTRAINT rounds_session_id_round_no_kind_compares_key;
CREATE UNIQUE INDEX rounds_once ON federated.rounds (session_id, round_no, kind, (CASE WHEN compares THEN base_version_id ELSE 0 END));
DROP FUNCTION IF EXISTS federated.card_rounds(jsonb), federated.card_training(jsonb);
CREATE TABLE federated.record_charges (
	session_id	uuid PRIMARY KEY,
	workload_id	bigint NOT NULL,
	plan		jsonb NOT NULL,
	rounds		integer NOT NULL CHECK (rounds >= 0)
);
CREATE INDEX ON federated.record_charges (workload_id);
DROP FUNCTION IF EXISTS @extschema@.federated_accept_workload(bigint, bigint), federated.complete_config(jsonb, federated.workloads);
