-- After 0.9.0: changes of tables, and functions whose name, arguments or result changed.

DROP FUNCTION IF EXISTS federated.is_deserted(federated.sessions);

ALTER TABLE federated.consents ADD COLUMN renewed_at timestamptz;
ALTER TABLE federated.tasks ADD COLUMN retries integer NOT NULL DEFAULT 0;
CREATE INDEX ON federated.tasks (island_id, round_id) WHERE state = 'dropped';

-- The expected times now include the extra work of a first round.
DROP FUNCTION IF EXISTS federated.slowest_round(federated.sessions, federated.workloads),
	federated.expected_end(federated.sessions, numeric);

-- The next commands now follow the judgement.
DROP FUNCTION IF EXISTS federated.result_step(federated.sessions, federated.model_versions, federated.model_versions);

ALTER TABLE federated.consents ADD COLUMN outdated_digest bytea;
CREATE INDEX consents_outdated_idx ON federated.consents (workload_id) WHERE outdated_digest IS NOT NULL;
DROP FUNCTION IF EXISTS federated.keep_earlier_training(bigint, jsonb);
DROP FUNCTION IF EXISTS federated.adapter_rate(bigint);
