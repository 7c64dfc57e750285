-- After 0.4.0: changes of tables, and functions whose name, arguments or result changed.
DROP FUNCTION IF EXISTS federated.announce_idle_keys(jsonb);
ALTER TABLE federated.island_identities ADD COLUMN replaceable boolean NOT NULL DEFAULT false;
ALTER TABLE federated.sessions ADD COLUMN best_value_screened boolean NOT NULL DEFAULT false;
CREATE INDEX ON federated.sessions (id) WHERE NOT best_value_screened;
ALTER TABLE federated.tokens ADD COLUMN own_workloads_only boolean NOT NULL DEFAULT false;
CREATE INDEX ON federated.tokens (host_id);
ALTER TABLE federated.sessions DROP CONSTRAINT sessions_total_rounds_check, ADD CHECK (total_rounds >= 0);
ALTER TABLE federated.participants ADD COLUMN is_external boolean;
CREATE TABLE federated.update_sums (
	update_id	bigint PRIMARY KEY REFERENCES federated.updates ON DELETE CASCADE,
	sums		jsonb NOT NULL
);
CREATE TABLE federated.round_sums (
	round_id	bigint PRIMARY KEY REFERENCES federated.rounds ON DELETE CASCADE,
	sums		jsonb NOT NULL
);
ALTER TABLE federated.record_charges ADD COLUMN last_round integer;
ALTER TABLE federated.tokens ADD COLUMN for_device boolean NOT NULL DEFAULT false, ADD COLUMN parent_jti uuid;
CREATE TABLE federated.devices (
	island_id	bigint PRIMARY KEY REFERENCES federated.islands ON DELETE CASCADE,
	workload_id	bigint NOT NULL,
	max_samples	bigint NOT NULL CHECK (max_samples > 0)
);
