-- After 0.7.0: changes of tables, and functions whose name, arguments or result changed.

DROP FUNCTION IF EXISTS federated.require_storage(bigint);
DROP FUNCTION IF EXISTS federated.base_storage_needed(federated.workloads, jsonb);
DROP FUNCTION IF EXISTS federated.announce_duration(federated.sessions);

ALTER TABLE federated.sessions ADD COLUMN auto_settings jsonb;
ALTER TABLE federated.judgements ADD COLUMN held_out jsonb;

CREATE TABLE federated.public_answers (
	workload_id	bigint PRIMARY KEY REFERENCES federated.workloads ON DELETE CASCADE,
	answers		jsonb NOT NULL
);
COMMENT ON TABLE federated.public_answers IS 'The distinct answers or labels of a workload''s public examples';

-- Deleting a workload used to remove its invitation codes, but left their tokens valid.
UPDATE federated.tokens t SET revoked_at = now()
WHERE t.role = 'federated_invited' AND t.workload_id IS NOT NULL AND t.revoked_at IS NULL AND t.expires_at > now()
  AND NOT EXISTS (SELECT FROM federated.invitations i WHERE i.jti = t.jti);

CREATE TABLE federated.round_evidence (
	round_id	bigint PRIMARY KEY REFERENCES federated.rounds ON DELETE CASCADE,
	cohort		jsonb NOT NULL,
	is_final	boolean NOT NULL DEFAULT false,
	comparison	jsonb,
	fit			jsonb
);
