-- Models: views and row security.

ALTER TABLE federated.workloads ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.tensors ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.public_answers ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.workloads FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor USING (true);
CREATE POLICY read_invited ON federated.workloads FOR SELECT TO federated_island USING (id IN (SELECT federated.readable_workloads()));
CREATE POLICY read_all ON federated.tensors FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor USING (true);
-- The shapes reveal the number of columns and classes.
CREATE POLICY read_invited ON federated.tensors FOR SELECT TO federated_island USING (workload_id IN (SELECT w.id FROM federated.workloads w));
GRANT SELECT ON federated.workloads, federated.tensors
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
ALTER TABLE federated.version_tags ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.version_tags FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island USING (true);
GRANT SELECT ON federated.version_tags
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

-- See visibility/details.sql. Islands get no rows, but need the privilege for federated.versions.
CREATE OR REPLACE TRIGGER screen BEFORE INSERT OR UPDATE OF metrics, provenance, session_id ON federated.model_versions
	FOR EACH ROW EXECUTE FUNCTION federated.screen_version();
ALTER TABLE federated.model_versions ENABLE ALWAYS TRIGGER screen;
ALTER TABLE federated.version_details ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.version_details FOR SELECT TO federated_admin, federated_viewer, federated_auditor
	USING ((SELECT federated.caller_island()) IS NULL);
CREATE POLICY read_own ON federated.version_details FOR SELECT TO federated_creator
	USING ((SELECT federated.caller_island()) IS NULL
		   AND EXISTS (SELECT FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
					   WHERE v.id = version_id AND (SELECT federated.caller_name()) IN (v.owner_role, w.owner_role)));
GRANT SELECT ON federated.version_details TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE VIEW federated.lineage WITH (security_invoker = true) AS
SELECT v.id AS version_id, v.workload_id, w.name AS workload, v.version, v.status, t.depth,
	   r.version AS import_version, p.version AS parent_version, v.parent_id,
	   coalesce(v.session_id, d.session_id, CASE WHEN v.round_no IS NOT NULL THEN federated.private_session_of(v.id) END) AS session_id,
	   v.round_no AS round,
	   h.version_id IS NOT NULL AS current,
	   federated.tag_list(v.id) AS tags,
	   encode(v.digest, 'hex') AS digest, v.created_at, v.published_at,
	   federated.training_of(w, v.version) #> '{base,origin}' AS base_origin,
	   CASE WHEN w.training #> '{public_examples,version}' = to_jsonb(r.version)
	       THEN w.training -> 'public_examples' END AS public_examples
FROM federated.version_depths() t
JOIN federated.model_versions v ON v.id = t.id
LEFT JOIN federated.model_versions r ON r.id = t.root_id
JOIN federated.workloads w ON w.id = v.workload_id
LEFT JOIN federated.version_details d ON d.version_id = v.id
LEFT JOIN federated.model_versions p ON p.id = v.parent_id
LEFT JOIN federated.workload_heads h ON h.version_id = v.id;
COMMENT ON VIEW federated.lineage IS
	'Every version with its parent and the import that it descends from. depth is the number of rounds since the import';


CREATE OR REPLACE VIEW federated.version_islands WITH (security_invoker = true) AS
SELECT v.id AS version_id, v.workload_id, w.name AS workload, v.version,
	   i.host_id, i.group_name, i.status, i.departed, i.gap, i.since_version
FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
CROSS JOIN LATERAL federated.read_version_islands(v.id) i
WHERE v.status IN ('ready', 'retired');
COMMENT ON VIEW federated.version_islands IS
	'The Islands whose updates are in each version, through all its ancestors, and what is unknown about it';

CREATE OR REPLACE VIEW federated.cargos WITH (security_invoker = true) AS
SELECT v.id AS version_id, v.workload_id, w.name AS workload, v.version, v.status, h.version_id IS NOT NULL AS current,
	   federated.tag_list(v.id) AS tags,
	   b.id AS base_version_id, (v.provenance ->> 'base_version')::integer AS base_version,
	   made_by.session_id, s.name AS session, v.provenance ->> 'algorithm' AS algorithm, s.config, v.round_no AS rounds,
	   (v.provenance ->> 'participants')::bigint AS participants, (v.provenance ->> 'updates')::bigint AS updates,
	   (coalesce(d.samples, v.provenance -> 'samples') #>> '{}')::bigint AS samples, coalesce(d.metrics, v.metrics) AS metrics,
	   v.provenance -> 'privacy' AS privacy,
	   v.parameters, encode(v.digest, 'hex') AS digest, v.owner_role, v.published_at
FROM federated.model_versions v
JOIN federated.workloads w ON w.id = v.workload_id
LEFT JOIN federated.version_details d ON d.version_id = v.id
CROSS JOIN LATERAL (SELECT coalesce(v.session_id, federated.private_session_of(v.id)) OFFSET 0) made_by (session_id)
LEFT JOIN federated.model_versions b
	ON b.workload_id = v.workload_id AND b.version = (v.provenance ->> 'base_version')::integer
LEFT JOIN federated.sessions s ON s.id = made_by.session_id
LEFT JOIN federated.workload_heads h ON h.version_id = v.id
WHERE v.published_at IS NOT NULL;
COMMENT ON VIEW federated.cargos IS
	'Published versions with their provenance. For callers who may not see the session, session and config are NULL, as'
	' is session_id if the session is differentially private';
GRANT SELECT ON federated.lineage, federated.cargos, federated.version_islands
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;
ALTER TABLE federated.model_versions ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.workload_heads ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.head_moves ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.model_versions FOR SELECT TO federated_admin, federated_viewer, federated_auditor USING (true);
CREATE POLICY read_published ON federated.model_versions FOR SELECT
	TO federated_creator USING (published_at IS NOT NULL OR owner_role = (SELECT federated.caller_name())
								OR workload_id IN (SELECT w.id FROM federated.workloads w WHERE w.owner_role = (SELECT federated.caller_name())));
CREATE POLICY read_visible ON federated.model_versions FOR SELECT
	TO federated_island USING (federated.sees_version(id));
CREATE POLICY read_all ON federated.workload_heads FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island USING (true);
CREATE POLICY read_all ON federated.head_moves FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor USING (true);
GRANT SELECT ON federated.head_moves TO federated_admin, federated_creator, federated_viewer, federated_auditor;

ALTER TABLE federated.trash ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.trash FOR SELECT TO federated_admin USING (true);
CREATE POLICY read_own ON federated.trash FOR SELECT TO federated_creator USING (owner_role = (SELECT federated.caller_name()));
GRANT SELECT (id, workload_id, workload, version, owner_role, deleted_at, deleted_by) ON federated.trash TO federated_admin, federated_creator;

ALTER TABLE federated.consents ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.consents FOR SELECT TO federated_admin, federated_viewer, federated_auditor USING (true);
CREATE POLICY read_own ON federated.consents FOR SELECT TO federated_island USING (island_id = (SELECT federated.caller_island()));
GRANT SELECT ON federated.consents TO federated_admin, federated_viewer, federated_auditor, federated_island;

ALTER TABLE federated.agreements ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.partners ENABLE ROW LEVEL SECURITY;
