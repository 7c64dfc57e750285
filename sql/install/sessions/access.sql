-- Sessions: row security.

CREATE POLICY secret_cohorts ON federated.tasks AS RESTRICTIVE FOR SELECT
	USING (island_id = (SELECT federated.caller_island()) OR round_id NOT IN (SELECT federated.secret_rounds(true)));
CREATE POLICY secret_cohorts ON federated.participants AS RESTRICTIVE FOR SELECT
	USING (island_id = (SELECT federated.caller_island()) OR sha256(uuid_send(session_id)) NOT IN (SELECT federated.secret_digests(true)));

GRANT SELECT ON federated.config_keys, federated.algorithms, federated.server_optimizers, federated.aggregation_rules
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

ALTER TABLE federated.sessions ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.worker_runs ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.homes ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.homes FOR SELECT TO federated_admin, federated_auditor USING (true);
GRANT SELECT ON federated.homes TO federated_admin, federated_auditor;
ALTER TABLE federated.participants ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_visible ON federated.sessions FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island
	USING (id IN (SELECT federated.visible_sessions()));
CREATE POLICY read_visible ON federated.participants FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor USING (session_id IN (SELECT federated.visible_sessions()));
CREATE POLICY read_own ON federated.participants FOR SELECT TO federated_island
	USING (island_id = (SELECT federated.caller_island()));
GRANT SELECT ON federated.sessions, federated.model_versions, federated.participants, federated.workload_heads
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

ALTER TABLE federated.rounds ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.tasks ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_visible ON federated.rounds FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island
	USING (session_id IN (SELECT federated.visible_sessions()));
CREATE POLICY read_visible ON federated.tasks FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor
	USING (EXISTS (SELECT FROM federated.rounds r WHERE r.id = round_id));
CREATE POLICY read_own ON federated.tasks FOR SELECT TO federated_island
	USING (island_id = (SELECT federated.caller_island()));
GRANT SELECT ON federated.rounds, federated.tasks TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

-- See visibility/details.sql. Islands get no rows, but need the privilege for the views that join these tables.
CREATE OR REPLACE TRIGGER screen BEFORE INSERT OR UPDATE OF reason, stop_reason, best_value, last_error ON federated.sessions
	FOR EACH ROW EXECUTE FUNCTION federated.screen_session();
CREATE OR REPLACE TRIGGER screen BEFORE INSERT OR UPDATE OF few_reports ON federated.rounds
	FOR EACH ROW EXECUTE FUNCTION federated.screen_round();
-- A restore runs with session_replication_role = replica.
ALTER TABLE federated.sessions ENABLE ALWAYS TRIGGER screen;
ALTER TABLE federated.rounds ENABLE ALWAYS TRIGGER screen;
ALTER TABLE federated.session_details ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.round_details ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_visible ON federated.session_details FOR SELECT TO federated_admin, federated_creator, federated_viewer, federated_auditor
	USING ((SELECT federated.caller_island()) IS NULL AND session_id IN (SELECT federated.visible_sessions()));
CREATE POLICY read_visible ON federated.round_details FOR SELECT TO federated_admin, federated_creator, federated_viewer, federated_auditor
	USING ((SELECT federated.caller_island()) IS NULL AND EXISTS (SELECT FROM federated.rounds r WHERE r.id = round_id));
GRANT SELECT ON federated.session_details, federated.round_details
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

ALTER TABLE federated.updates ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.rejections ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.updates FOR SELECT TO federated_admin, federated_viewer, federated_auditor USING (true);
CREATE POLICY read_visible ON federated.updates FOR SELECT TO federated_creator
	USING (EXISTS (SELECT FROM federated.rounds r WHERE r.id = round_id));
CREATE POLICY read_own ON federated.updates FOR SELECT TO federated_island USING (island_id = (SELECT federated.caller_island()));
CREATE POLICY read_all ON federated.rejections FOR SELECT TO federated_admin, federated_auditor USING (true);
CREATE POLICY read_own ON federated.rejections FOR SELECT TO federated_island USING (island_id = (SELECT federated.caller_island()));
CREATE POLICY private_updates ON federated.updates AS RESTRICTIVE FOR SELECT
	USING (island_id = (SELECT federated.caller_island()) OR round_id NOT IN (SELECT federated.secret_rounds(false)));
CREATE POLICY secret_cohorts ON federated.rejections AS RESTRICTIVE FOR SELECT
	USING (island_id = (SELECT federated.caller_island()) OR session_id IS NULL OR sha256(uuid_send(session_id)) NOT IN (SELECT federated.secret_digests(true)));
GRANT SELECT ON federated.updates TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
GRANT SELECT ON federated.rejections TO federated_admin, federated_auditor, federated_island;
ALTER TABLE federated.chunks ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_visible ON federated.chunks FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor
	USING (EXISTS (SELECT FROM federated.rounds r WHERE r.id = round_id));
GRANT SELECT ON federated.chunks TO federated_admin, federated_creator, federated_viewer, federated_auditor;

CREATE OR REPLACE VIEW federated.aggregation_progress WITH (security_invoker = true) AS
SELECT r.session_id, r.round_no AS round, p.pages_done, p.pages_total, p.updates,
	   p.seconds, p.bytes / nullif(p.seconds, 0) / 1e9 AS gb_per_second,
	   make_interval(secs => p.seconds * (p.pages_total - p.pages_done) / nullif(p.pages_done, 0)) AS eta
FROM federated.rounds r
CROSS JOIN LATERAL (
	SELECT least(federated.slice_pages() * coalesce(sum(c.slices), 0), ceil(v.parameters * 4.0 / federated.page_bytes()))::bigint AS pages_done,
		   ceil(v.parameters * 4.0 / federated.page_bytes())::bigint AS pages_total, n.updates,
		   federated.page_bytes()::numeric * federated.slice_pages() * coalesce(sum(c.slices), 0) * n.updates AS bytes,
		   extract(epoch FROM clock_timestamp() - r.frozen_at)::float8 AS seconds
	FROM federated.model_versions v
	CROSS JOIN (SELECT count(*) AS updates FROM federated.updates u WHERE u.round_id = r.id AND u.state = 'accepted') n
	LEFT JOIN federated.chunks c ON c.round_id = r.id
	WHERE v.id = r.base_version_id
	GROUP BY v.id, n.updates) p
WHERE r.state = 'aggregating';
COMMENT ON VIEW federated.aggregation_progress IS
	'Rounds that are being aggregated: pages done, throughput and estimated time left';
GRANT SELECT ON federated.aggregation_progress TO federated_admin, federated_creator, federated_viewer, federated_auditor;
GRANT EXECUTE ON FUNCTION federated.page_bytes(), federated.slice_pages()
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;

CREATE OR REPLACE VIEW federated.contributions WITH (security_invoker = true) AS
SELECT r.session_id, r.round_no AS round, i.host_id, u.num_samples, u.weight, u.norm, u.cosine, u.norm_share, u.leave_one_out, u.metrics
FROM federated.updates u
JOIN federated.rounds r ON r.id = u.round_id
JOIN federated.islands i ON i.id = u.island_id
WHERE r.kind = 'train' AND u.state = 'accepted';
COMMENT ON VIEW federated.contributions IS 'Contribution of each accepted update to its round, with its Island''s metrics';
GRANT SELECT ON federated.contributions
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
ALTER TABLE federated.optimizer_states ENABLE ROW LEVEL SECURITY;

CREATE OR REPLACE VIEW federated.kept_sessions WITH (security_invoker = true) AS
SELECT p.session_id, 'It is differentially private, and privacy accounting depends on it.' AS reason FROM federated.session_privacy p
UNION ALL
SELECT c.session_id, 'It is differentially private, and privacy accounting depends on it.' FROM federated.privacy_charges c
UNION ALL
SELECT l.session_id, 'The ledger has entries for it, and auditing them requires its rounds and updates.' FROM federated.ledger l
WHERE l.session_id IS NOT NULL
UNION ALL
SELECT s.id, 'It is a part of a validation that is still running.'
FROM federated.sessions a JOIN federated.sessions s
	ON s.workload_id = a.workload_id AND s.config #> '{validation,run}' = a.config #> '{validation,run}'
WHERE a.finished_at IS NULL
UNION ALL
SELECT part::uuid, 'A session that continues it is still running.'
FROM federated.sessions a, jsonb_array_elements_text(a.rules -> 'earlier_parts') part WHERE a.finished_at IS NULL;
COMMENT ON VIEW federated.kept_sessions IS 'Sessions that cannot be deleted, and why; some more than once';

CREATE OR REPLACE TRIGGER notice AFTER INSERT ON federated.sessions
	FOR EACH STATEMENT EXECUTE FUNCTION federated.notice_session();
