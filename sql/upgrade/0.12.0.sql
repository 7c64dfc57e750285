-- After 0.12.0: changes of tables, and functions whose name, arguments or result changed.

DROP FUNCTION IF EXISTS federated.default_secagg_mode(bigint);
DROP FUNCTION IF EXISTS federated.warn_of_secagg(jsonb, text[], numeric);

CREATE INDEX islands_declining_idx ON federated.islands (id) WHERE capabilities @? '$.data.*.declines';

ALTER TABLE federated.workloads ADD COLUMN purpose text, ADD COLUMN ends_on date;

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

CREATE TABLE federated.partners (
	workload_id	bigint REFERENCES federated.workloads ON DELETE CASCADE,
	name		text,
	island_id	bigint REFERENCES federated.islands ON DELETE CASCADE,
	awaited		text[] NOT NULL,
	PRIMARY KEY (workload_id, name)
);
CREATE INDEX ON federated.partners (island_id);
