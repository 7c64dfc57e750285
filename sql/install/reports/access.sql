-- Reports: the views of sessions, rounds and versions.

ALTER TABLE federated.failed_chores ENABLE ROW LEVEL SECURITY;

CREATE OR REPLACE VIEW federated.session_list WITH (security_invoker = true) AS
SELECT s.id, s.name, s.status, s.current_round, s.total_rounds, w.name AS workload, s.owner_role,
	   federated.read_reason(s.id) AS reason,
	   s.created_at, s.started_at, s.finished_at, s.upper_session, s.upper_island,
	   coalesce(d.stop_reason, s.stop_reason) AS stop_reason, coalesce(d.best_value, s.best_value) AS best_value,
	   coalesce(d.last_error, s.last_error) AS last_error,
	   s.kind, s.reason_code, s.config #>> '{validation,run}' AS validation_run,
	   federated.read_judgement(s.result_version_id) AS judgement,
	   (SELECT v.version FROM federated.model_versions v WHERE v.id = s.result_version_id) AS result_version,
	   (SELECT v.version FROM federated.workload_heads h JOIN federated.model_versions v ON v.id = h.version_id
		WHERE h.workload_id = s.workload_id) AS current_version
FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
LEFT JOIN federated.session_details d ON d.session_id = s.id;
COMMENT ON VIEW federated.session_list IS 'Sessions with their status and progress';

CREATE OR REPLACE VIEW federated.round_list WITH (security_invoker = true) AS
SELECT r.id, r.session_id, r.round_no, r.kind, r.state, r.compares, r.base_version_id, r.result_version_id, r.opened_at, r.closed_at,
	   coalesce(d.total_samples, r.total_samples) AS total_samples, coalesce(d.evaluation, r.evaluation) AS evaluation,
	   coalesce(d.training, r.training) AS training, coalesce(d.few_reports, r.few_reports) AS few_reports
FROM federated.rounds r LEFT JOIN federated.round_details d ON d.round_id = r.id;
COMMENT ON VIEW federated.round_list IS 'All rounds, including comparisons, with the sums and mean metrics that the caller may see';

CREATE OR REPLACE VIEW federated.round_progress WITH (security_invoker = true) AS
SELECT s.id AS session_id, s.name, s.status, r.round_no, s.total_rounds, r.kind, r.state,
	   count(t.*) AS expected,
	   count(*) FILTER (WHERE t.state = 'done') AS received,
	   count(*) FILTER (WHERE t.state IN ('dropped', 'declined')) AS dropped,
	   r.deadline, r.extensions, r.opened_at
FROM federated.sessions s
JOIN federated.rounds r ON r.session_id = s.id
LEFT JOIN federated.tasks t ON t.round_id = r.id
WHERE r.state IN ('open', 'aggregating')
GROUP BY s.id, r.id;
COMMENT ON VIEW federated.round_progress IS
	'The open round of each active session: expected and received updates, and the deadline';

-- These two views fit 80 columns, so they show only the start of the session's id, which fed accepts as well.
-- Islands evaluate a model before they train it: round n + 1 has the evaluation of the model that round n made.
CREATE OR REPLACE VIEW federated.round_metrics WITH (security_invoker = true) AS
SELECT left(s.id::text, 8) AS id, s.name AS session, m.round, max(m.updates) AS updates, round(max(m.train_loss), 4) AS train_loss,
	   round(max(m.loss), 4) AS loss, round(max(m.accuracy), 4) AS accuracy
FROM federated.sessions s
JOIN federated.rounds r ON r.session_id = s.id AND r.state = 'closed' AND NOT r.compares
LEFT JOIN federated.round_details d ON d.round_id = r.id
CROSS JOIN LATERAL (
	SELECT r.round_no, r.updates_accepted, (coalesce(d.training, r.training) ->> 'loss')::numeric, NULL::numeric, NULL::numeric
	WHERE r.kind = 'train'
	UNION ALL
	SELECT r.round_no - (r.kind = 'train')::integer, NULL, NULL, (e.metrics ->> 'loss')::numeric, (e.metrics ->> 'accuracy')::numeric
	FROM (SELECT coalesce(d.evaluation, r.evaluation)) e (metrics) WHERE e.metrics ?| '{loss,accuracy}'
) m (round, updates, train_loss, loss, accuracy)
GROUP BY s.id, m.round
ORDER BY s.created_at, s.id, m.round;
COMMENT ON VIEW federated.round_metrics IS
	'Loss and accuracy of the model after each round, narrow enough for a terminal. federated_api.rounds has all metrics';

CREATE OR REPLACE VIEW federated.progress WITH (security_invoker = true) AS
SELECT left(s.id::text, 8) AS id, s.name AS session, s.status, format('%s/%s', s.current_round, s.total_rounds) AS round,
	   (SELECT format('%s/%s', p.received, p.expected) FROM federated.round_progress p
		WHERE p.session_id = s.id AND p.expected > 0 ORDER BY p.opened_at DESC LIMIT 1) AS updates,
	   round((e.metrics ->> 'loss')::numeric, 4) AS loss, round((e.metrics ->> 'accuracy')::numeric, 4) AS accuracy
FROM federated.sessions s CROSS JOIN LATERAL federated.last_evaluation(s.id) e (metrics)
ORDER BY s.created_at, s.id;
COMMENT ON VIEW federated.progress IS 'Status, round and latest evaluation of each session, narrow enough for a terminal';
GRANT SELECT ON federated.progress, federated.round_metrics TO federated_admin, federated_creator, federated_viewer, federated_auditor;

CREATE OR REPLACE VIEW federated.versions WITH (security_invoker = true) AS
SELECT v.id AS version_id, w.name AS workload, v.workload_id, v.version, v.status, h.version_id IS NOT NULL AS current,
	   federated.tag_list(v.id) AS tags,
	   v.parent_id, coalesce(v.session_id, d.session_id, CASE WHEN v.round_no IS NOT NULL THEN federated.private_session_of(v.id) END) AS session_id,
	   v.round_no AS round, v.parameters, coalesce(d.metrics, v.metrics) AS metrics, encode(v.digest, 'hex') AS digest,
	   coalesce(jsonb_set(v.provenance, '{samples}', d.samples), v.provenance) AS provenance,
	   v.owner_role, v.created_at, v.published_at, v.held_out, v.kind, v.converged,
	   CASE WHEN v.published_at IS NOT NULL THEN federated.read_judgement(v.id) END AS judgement,
	   v.published_at IS NOT NULL AND federated.may_keep(v.id) AS may_keep
FROM federated.model_versions v
JOIN federated.workloads w ON w.id = v.workload_id
LEFT JOIN federated.version_details d ON d.version_id = v.id
LEFT JOIN federated.workload_heads h ON h.version_id = v.id;
COMMENT ON VIEW federated.versions IS 'Model versions. New sessions start from the current one';

GRANT SELECT ON federated.session_list, federated.round_list, federated.round_progress, federated.versions
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
