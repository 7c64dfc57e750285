-- Evaluation: tables.

CREATE TABLE federated.update_sums (
	update_id	bigint PRIMARY KEY REFERENCES federated.updates ON DELETE CASCADE,
	sums		jsonb NOT NULL
);
COMMENT ON TABLE federated.update_sums IS 'Unmasked evaluation sums of one Island. Read their figures with federated_validation()';

CREATE TABLE federated.round_sums (
	round_id	bigint PRIMARY KEY REFERENCES federated.rounds ON DELETE CASCADE,
	sums		jsonb NOT NULL,
	mean_auc	float8
);
COMMENT ON COLUMN federated.round_sums.mean_auc IS 'The mean of the Islands'' own AUCs, weighted by rows';
COMMENT ON TABLE federated.round_sums IS 'Evaluation sums over all Islands of a round. Read their figures with federated_validation()';

CREATE TABLE federated.kept_estimates (
	workload_id	bigint REFERENCES federated.workloads ON DELETE CASCADE,
	version		integer,
	source		text,
	owner_role	text,
	estimate	jsonb NOT NULL,
	PRIMARY KEY (workload_id, version, source)
);
COMMENT ON TABLE federated.kept_estimates IS
	'Pooled figures of estimates whose sessions were deleted. Read them with federated_validation()';
COMMENT ON COLUMN federated.kept_estimates.source IS 'Id of the session, or the validation_key() of a cross-validation';
COMMENT ON COLUMN federated.kept_estimates.owner_role IS 'Owner of its sessions; NULL if they had several';

CREATE TABLE federated.round_evidence (
	round_id	bigint PRIMARY KEY REFERENCES federated.rounds ON DELETE CASCADE,
	cohort		jsonb NOT NULL,
	is_final	boolean NOT NULL DEFAULT false,
	comparison	jsonb,
	fit			jsonb
);
COMMENT ON TABLE federated.round_evidence IS 'Frozen evidence of closed rounds, for judgements and study reports';
COMMENT ON COLUMN federated.round_evidence.cohort IS 'The counts that each site had shared when the round closed';
COMMENT ON COLUMN federated.round_evidence.is_final IS 'Whether the session has ended with this round as its estimate';
COMMENT ON COLUMN federated.round_evidence.comparison IS 'The verdict against the session''s base, if is_final';
COMMENT ON COLUMN federated.round_evidence.fit IS 'Rows and events of the regression that was evaluated, if is_final';
