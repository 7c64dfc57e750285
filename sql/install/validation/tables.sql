-- Validation: tables.

CREATE TABLE federated.update_sums (
	update_id	bigint PRIMARY KEY REFERENCES federated.updates ON DELETE CASCADE,
	sums		jsonb NOT NULL
);
COMMENT ON TABLE federated.update_sums IS 'Unmasked evaluation sums of one Island. Read their figures with federated_validation()';

CREATE TABLE federated.round_sums (
	round_id	bigint PRIMARY KEY REFERENCES federated.rounds ON DELETE CASCADE,
	sums		jsonb NOT NULL
);
COMMENT ON TABLE federated.round_sums IS 'Evaluation sums over all Islands of a round. Read their figures with federated_validation()';
