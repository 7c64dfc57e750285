-- Base models: views and row security.

ALTER TABLE federated.base_copies ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.base_files ENABLE ROW LEVEL SECURITY;

CREATE OR REPLACE VIEW federated.bases WITH (security_invoker = true) AS
SELECT w.id AS workload_id, w.name AS workload, w.training #>> '{base,name}' AS name,
	   coalesce(w.training #>> '{base,license_name}', w.training #>> '{base,license}') AS license,
	   base ->> 'status' AS status, json_array_length(base -> 'files') AS files, (base ->> 'bytes')::bigint AS bytes,
	   w.training #> '{base,origin}' AS base_origin
FROM federated.workloads w, federated.visible_base(w.id) base
WHERE w.training ? 'base';
COMMENT ON VIEW federated.bases IS 'The base model of each workload, and whether the coordinator has its files';
GRANT SELECT ON federated.bases
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
