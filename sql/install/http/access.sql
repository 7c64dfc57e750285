-- HTTP interface: views and row security.

ALTER TABLE federated.token_secrets ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.tokens ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.invitations ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.removed_sites ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.tokens FOR SELECT TO federated_admin USING (true);
GRANT SELECT ON federated.tokens TO federated_admin;

CREATE OR REPLACE VIEW federated_api.sessions WITH (security_invoker = true) AS
SELECT s.id, federated.exported_name(s.name) AS name, s.status, s.current_round, s.total_rounds, s.workload_id,
	   w.name AS workload,
	   s.owner_role AS owner, federated.read_reason(s.id) AS reason, s.created_at, s.started_at, s.finished_at,
	   coalesce((SELECT r.round_no FROM federated.rounds r WHERE r.session_id = s.id AND r.kind = 'train' AND r.state = 'closed'
				 ORDER BY r.round_no DESC LIMIT 1), 0) AS rounds_done,
	   federated.last_evaluation(s.id) AS evaluation,
	   -- The remaining columns of federated.session_list, so that "fed session list" has the same keys on both.
	   s.owner_role, s.upper_session, s.upper_island, coalesce(d.stop_reason, s.stop_reason) AS stop_reason,
	   coalesce(d.best_value, s.best_value) AS best_value, coalesce(d.last_error, s.last_error) AS last_error,
	   -- With the mode record the evaluation has noise.
	   s.config ->> 'dp_mode' AS dp_mode,
	   -- The round is that of last_evaluation(). Its count is NULL where Islands are sampled in secret.
	   (SELECT r.updates_accepted FROM federated.rounds r LEFT JOIN federated.round_details e ON e.round_id = r.id
		WHERE r.session_id = s.id AND coalesce(e.evaluation, r.evaluation) <> '{}' AND NOT r.compares
		  AND r.base_version_id <= coalesce(s.result_version_id, s.current_version_id)
		ORDER BY r.round_no DESC, r.kind LIMIT 1) AS evaluated_by,
	   (SELECT count(*) FROM federated.participants p WHERE p.session_id = s.id) AS participant_count,
	   s.kind, s.reason_code, s.config #>> '{validation,run}' AS validation_run,
	   federated.read_judgement(s.result_version_id) AS judgement,
	   (SELECT v.version FROM federated.model_versions v WHERE v.id = s.result_version_id) AS result_version,
	   (SELECT v.version FROM federated.workload_heads h JOIN federated.model_versions v ON v.id = h.version_id
		WHERE h.workload_id = s.workload_id) AS current_version,
	   lower(s.config ->> 'continues') AS continues,
	   CASE WHEN s.config ->> 'dp_mode' IS DISTINCT FROM 'record'
			THEN federated.accuracy_interval(federated.last_evaluation(s.id)) END AS accuracy_interval
FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id
LEFT JOIN federated.session_details d ON d.session_id = s.id;
COMMENT ON VIEW federated_api.sessions IS 'Training sessions that the caller may see. evaluated_by is the number of Islands behind evaluation';

CREATE OR REPLACE VIEW federated_api.participants WITH (security_invoker = true) AS
SELECT p.session_id, i.host_id, p.status, p.reason, p.total_samples, p.joined_at, p.left_at,
	   federated.participant_cap(p.session_id, p.island_id) AS approved_samples
FROM federated.participants p JOIN federated.islands i ON i.id = p.island_id;
COMMENT ON VIEW federated_api.participants IS 'Islands in sessions';

CREATE OR REPLACE VIEW federated_api.rounds WITH (security_invoker = true) AS
SELECT r.id, r.session_id, r.round_no AS round, r.kind, r.state, r.base_version_id, r.result_version_id,
	   coalesce(d.total_samples, r.total_samples) AS total_samples, r.opened_at, r.deadline, r.closed_at,
	   coalesce(d.evaluation, r.evaluation) AS evaluation, coalesce(d.training, r.training) AS training
FROM federated.rounds r LEFT JOIN federated.round_details d ON d.round_id = r.id
WHERE NOT r.compares;
COMMENT ON VIEW federated_api.rounds IS 'Rounds of sessions, with their mean metrics';

CREATE OR REPLACE VIEW federated_api.contributions WITH (security_invoker = true) AS
SELECT c.session_id, c.round, c.host_id, c.num_samples, c.weight, c.norm, c.cosine, c.norm_share, c.leave_one_out, c.metrics
FROM federated.contributions c;
COMMENT ON VIEW federated_api.contributions IS 'Contribution of each Island to each round: cosine similarity with the'
	' aggregated update, share of the norm, leave-one-out effect, and metrics';

-- It repeats the suspension of effective_islands, which users may not read.
CREATE OR REPLACE VIEW federated_api.islands WITH (security_invoker = true) AS
SELECT i.host_id, coalesce(d.capabilities, i.capabilities) AS capabilities,
	   greatest(h.last_seen, (SELECT max(s.last_seen) FROM federated.spare_heartbeats s WHERE s.island_id = i.id)) AS last_seen,
	   coalesce(i.suspended_at, g.suspended_at) AS suspended_at,
	   coalesce(i.suspend_reason, 'group "' || g.host_id || '" is suspended: ' || g.suspend_reason) AS suspend_reason,
	   i.registered_at, i.group_name, i.max_islands, i.retired_at
FROM federated.islands i LEFT JOIN federated.heartbeats h ON h.island_id = i.id LEFT JOIN federated.island_details d ON d.island_id = i.id
LEFT JOIN federated.islands g ON g.host_id = i.group_name;
COMMENT ON VIEW federated_api.islands IS 'Registered Islands';

CREATE OR REPLACE VIEW federated_api.workloads WITH (security_invoker = true) AS
SELECT w.id, w.name, w.requirements, w.trainable, w.owner_role AS owner,
	   (SELECT v.version FROM federated.workload_heads h JOIN federated.model_versions v ON v.id = h.version_id
		WHERE h.workload_id = w.id) AS current_version, w.created_at, w.training, w.earlier_trainings,
	   coalesce(w.training #>> '{config,dp_mode}', w.dp_mode) AS dp_mode, w.shared_with, w.shared_with_all
FROM federated.workloads w;
COMMENT ON VIEW federated_api.workloads IS 'Workloads: the models that can be trained';

CREATE OR REPLACE VIEW federated_api.bases WITH (security_invoker = true) AS
SELECT b.workload_id, b.workload, b.name, b.license, b.status, b.files, b.bytes, b.base_origin
FROM federated.bases b;
COMMENT ON VIEW federated_api.bases IS 'The base model of each workload, and whether the coordinator has its files';
GRANT SELECT ON federated_api.bases
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE VIEW federated_api.tensors WITH (security_invoker = true) AS
SELECT t.workload_id, t.name, t.dtype, t.shape, t.elements, t.trainable
FROM federated.tensors t;
COMMENT ON VIEW federated_api.tensors IS 'Tensors of workloads';

CREATE OR REPLACE VIEW federated_api.versions WITH (security_invoker = true) AS
SELECT v.version_id, v.workload_id, v.workload, v.version, v.status, v.current, v.parent_id, v.parameters, v.metrics, v.digest,
	   v.owner_role AS owner, v.created_at, v.published_at, v.tags, v.session_id, v.round, v.provenance,
	   v.held_out, v.kind, v.converged, v.judgement, v.may_keep,
	   federated.hides_evaluation(v.version_id) AS evaluation_hidden,
	   CASE WHEN v.provenance #>> '{privacy,mode}' IS DISTINCT FROM 'record'
			THEN federated.accuracy_interval(v.metrics) END AS accuracy_interval
FROM federated.versions v;
COMMENT ON VIEW federated_api.versions IS 'Model versions. New sessions start from the one marked "current"';

CREATE OR REPLACE VIEW federated_api.events WITH (security_invoker = true) AS
SELECT e.id, e.session_id, e.at, e.actor, e.kind, e.detail, e.position, encode(e.hash, 'hex') AS hash,
	   -- Record-level noise is in the sites' evaluations, but not in the creator's.
	   CASE WHEN e.kind = 'held_out_set' OR e.kind IN ('round_closed', 'version_published') AND EXISTS (
				SELECT FROM federated.sessions s WHERE s.id = e.session_id AND s.config ->> 'dp_mode' IS DISTINCT FROM 'record')
			THEN federated.accuracy_interval(coalesce(e.detail -> 'evaluation', e.detail -> 'metrics')) END AS accuracy_interval
FROM federated.events e;
COMMENT ON VIEW federated_api.events IS 'Log of every state change, with actor, time, kind and details';

CREATE OR REPLACE VIEW federated_api.rejections WITH (security_invoker = true) AS
SELECT r.id, r.at, r.session_id, r.round_id, i.host_id, r.reason, r.detail
FROM federated.rejections r LEFT JOIN federated.islands i ON i.id = r.island_id;
COMMENT ON VIEW federated_api.rejections IS 'Rejected updates, with the reason';

CREATE OR REPLACE VIEW federated_api.config_keys WITH (security_invoker = true) AS
SELECT k.key, k.type, k.minimum, k.exclusive, k.maximum, k.choices, k.default_value, k.description
FROM federated.config_keys k;
COMMENT ON VIEW federated_api.config_keys IS 'Keys of the session config';

CREATE OR REPLACE VIEW federated_api.metric_catalog WITH (security_invoker = true) AS
SELECT c.name, c.label, c.goal, c.place, c.is_metric FROM federated.metric_catalog c;
COMMENT ON VIEW federated_api.metric_catalog IS 'Well-known keys of an evaluation, with their labels and goals';

CREATE OR REPLACE VIEW federated_api.algorithms WITH (security_invoker = true) AS
SELECT a.name, a.settings, a.description
FROM federated.algorithms a;
COMMENT ON VIEW federated_api.algorithms IS 'Algorithms: presets of config keys';

CREATE OR REPLACE VIEW federated_api.aggregation_rules WITH (security_invoker = true) AS
SELECT r.name, r.settings, r.description
FROM federated.aggregation_rules r;
COMMENT ON VIEW federated_api.aggregation_rules IS 'Values of config key aggregation, with the keys that each one uses and their defaults';

CREATE OR REPLACE VIEW federated_api.server_optimizers WITH (security_invoker = true) AS
SELECT o.name, o.settings, o.description
FROM federated.server_optimizers o;
COMMENT ON VIEW federated_api.server_optimizers IS 'Values of config key server_optimizer, with the keys that each one uses and their defaults';

CREATE OR REPLACE VIEW federated_api.tokens WITH (security_invoker = true) AS
SELECT t.jti, t.subject, t.role, t.host_id, t.issued_at, t.expires_at, t.revoked_at, t.issued_by
FROM federated.tokens t;
COMMENT ON VIEW federated_api.tokens IS 'Metadata of issued tokens, without the tokens themselves';

GRANT SELECT ON federated_api.workloads, federated_api.tensors, federated_api.config_keys, federated_api.algorithms,
	federated_api.aggregation_rules, federated_api.server_optimizers,
	federated_api.sessions, federated_api.rounds, federated_api.versions, federated_api.participants,
	federated_api.contributions, federated_api.metric_catalog
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;
GRANT SELECT ON federated_api.islands TO federated_admin, federated_island, federated_viewer, federated_auditor;
GRANT SELECT ON federated_api.events TO federated_admin, federated_creator, federated_viewer, federated_auditor;
GRANT SELECT ON federated_api.rejections TO federated_admin, federated_island, federated_auditor;
GRANT SELECT ON federated_api.tokens TO federated_admin;

CREATE OR REPLACE VIEW federated_api.cargos WITH (security_invoker = true) AS
SELECT c.version_id, c.workload_id, c.workload, c.version, c.status, c.current, c.tags, c.base_version_id, c.base_version, c.session_id,
	   federated.exported_name(c.session) AS session, c.algorithm,
	   c.config, c.rounds, c.participants, c.updates, c.samples, c.metrics, c.privacy, c.parameters, c.digest,
	   c.owner_role AS owner, c.published_at
FROM federated.cargos c;
COMMENT ON VIEW federated_api.cargos IS 'Published versions with their provenance. Session details are shown only to'
	' callers who may see the session';

CREATE OR REPLACE VIEW federated_api.version_tree WITH (security_invoker = true) AS
SELECT l.version_id, l.workload_id, l.workload, l.version, l.status, l.depth, l.import_version, l.parent_version, l.parent_id,
	   l.session_id, l.round, l.current, l.tags, l.digest, l.created_at, l.published_at, l.base_origin,
	   l.public_examples
FROM federated.lineage l;
COMMENT ON VIEW federated_api.version_tree IS 'Every version with its parent and the import that it descends from. depth'
	' is the number of rounds since the import';

CREATE OR REPLACE VIEW federated_api.version_islands WITH (security_invoker = true) AS
SELECT i.version_id, i.workload_id, i.workload, i.version, i.host_id, i.group_name, i.status, i.departed, i.gap,
	   i.since_version
FROM federated.version_islands i;
COMMENT ON VIEW federated_api.version_islands IS
	'The Islands whose updates are in each version, through all its ancestors, and what is unknown about it';

CREATE OR REPLACE VIEW federated_api.version_tags WITH (security_invoker = true) AS
SELECT t.workload_id, t.tag, t.version_id, t.tagged_at, t.tagged_by
FROM federated.version_tags t;
COMMENT ON VIEW federated_api.version_tags IS 'Tags of model versions. Each tag belongs to one version of a workload at a time';

CREATE OR REPLACE VIEW federated_api.head_moves WITH (security_invoker = true) AS
SELECT m.id, m.workload_id, m.from_version_id, m.to_version_id, m.reason, m.moved_at, m.moved_by
FROM federated.head_moves m;
COMMENT ON VIEW federated_api.head_moves IS 'Every change of a workload''s current version';

GRANT SELECT ON federated_api.cargos, federated_api.version_tree, federated_api.head_moves,
	federated_api.version_islands
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;
GRANT SELECT ON federated_api.version_tags
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE VIEW federated_api.balances WITH (security_invoker = true) AS
SELECT b.account_id, b.kind, b.holder, b.credits, b.opened_at
FROM federated.balances b;
COMMENT ON VIEW federated_api.balances IS 'Balances of the caller''s accounts and of its sessions'' escrow accounts';

CREATE OR REPLACE VIEW federated_api.statements WITH (security_invoker = true) AS
SELECT s.account_id, s.account_kind, s.holder, s.entry_id, s.at, s.kind, s.session_id, s.round, s.host_id, s.credits, s.balance,
	   s.actor, s.note
FROM federated.statements s;
COMMENT ON VIEW federated_api.statements IS 'Account statements: each entry with the balance after it';

CREATE OR REPLACE VIEW federated_api.ledger WITH (security_invoker = true) AS
SELECT l.entry_id, l.at, l.actor, l.kind, l.session_id, l.round, l.host_id, l.from_kind, l.from_holder, l.to_kind, l.to_holder,
	   l.credits, l.note
FROM federated.ledger_entries l;
COMMENT ON VIEW federated_api.ledger IS 'Credit transfers that involve the caller or its sessions';

CREATE OR REPLACE VIEW federated_api.prices WITH (security_invoker = true) AS
SELECT w.id AS workload_id, w.name AS workload, w.price
FROM federated.workloads w WHERE w.price IS NOT NULL;
COMMENT ON VIEW federated_api.prices IS 'Default session price of each workload';

GRANT SELECT ON federated_api.balances, federated_api.statements, federated_api.ledger, federated_api.prices
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;

CREATE OR REPLACE VIEW federated_api.earnings WITH (security_invoker = true) AS
SELECT l.session_id, l.host_id, count(*) AS updates, sum(l.credits) AS credits
FROM federated.ledger_entries l
WHERE l.kind = 'payment'
GROUP BY l.session_id, l.host_id;
COMMENT ON VIEW federated_api.earnings IS 'Payments to each Island in each session, as far as the caller may see them';

GRANT SELECT ON federated_api.earnings TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;

CREATE OR REPLACE VIEW federated_api.privacy_spent WITH (security_invoker = true) AS
SELECT p.session_id, federated.exported_name(p.name) AS name,
	   p.mode, p.rounds, p.epsilon, p.delta, p.method, p.rdp_order, p.noise_multiplier, p.clip_norms,
	   p.noise_std_sum, p.noise_std_mean, p.divisor, p.sampling, p.sampling_rate, p.participants, p.most_by_participant,
	   p.epsilon_budget, p.insecure_seed, p.lost, p.unit
FROM federated.privacy_spent p;
COMMENT ON VIEW federated_api.privacy_spent IS 'Privacy budget spent by each differentially private session';

CREATE OR REPLACE VIEW federated_api.participant_privacy WITH (security_invoker = true) AS
SELECT p.session_id, p.host_id, p.rounds, p.epsilon, p.delta, p.method, p.rdp_order, p.unit
FROM federated.participant_privacy p;
COMMENT ON VIEW federated_api.participant_privacy IS 'Epsilon of each Island in a session, from the rounds in which it took part';

CREATE OR REPLACE VIEW federated_api.privacy_charges WITH (security_invoker = true) AS
SELECT c.id, c.session_id, c.round_id, c.round_no AS round, c.charged_at, c.mechanism, c.noise_multiplier, c.update_noise_multiplier,
	   c.clip_norm, c.grid, c.noise_variance, c.divisor, c.sampling, c.sampling_rate, c.delta, c.count_noise, c.released_fraction,
	   c.insecure_seed, c.lost
FROM federated.privacy_charges c;
COMMENT ON VIEW federated_api.privacy_charges IS 'Privacy charges of differentially private sessions, round by round';
GRANT SELECT ON federated_api.privacy_spent, federated_api.participant_privacy, federated_api.privacy_charges
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;

CREATE OR REPLACE VIEW federated_api.secagg_progress WITH (security_invoker = true) AS
SELECT p.session_id, p.round, p.kind, p.attempt, p.state, p.mode, p.n, p.t, p.advertised, p.shared, p.committed, p.agreed, p.revealed,
	   p.deadline, p.reason, p.base, p.c0, p.ctx, p.sets, p.began_at, p.ended_at
FROM federated.secagg_progress p;
COMMENT ON VIEW federated_api.secagg_progress IS
	'Attempts of secure aggregation: state, number of Islands in each step, deadline, and the hashes that the Islands sign';
GRANT SELECT ON federated_api.secagg_progress TO federated_admin, federated_creator, federated_viewer, federated_auditor;

CREATE OR REPLACE VIEW federated_api.webhooks WITH (security_invoker = true) AS
SELECT w.id, w.url, w.events, w.session_id, w.workload_id, w.owner_role AS owner, w.created_at, w.disabled_at, w.disabled_reason,
	   w.failures, w.retry_after,
	   (SELECT count(*) FROM federated.webhook_deliveries d WHERE d.webhook_id = w.id AND d.state IN ('pending', 'sending')) AS pending,
	   (SELECT count(*) FROM federated.webhook_deliveries d WHERE d.webhook_id = w.id AND d.state = 'dead') AS dead
FROM federated.webhooks w;
COMMENT ON VIEW federated_api.webhooks IS 'Subscriptions to events, without their secrets';

CREATE OR REPLACE VIEW federated_api.webhook_deliveries WITH (security_invoker = true) AS
SELECT d.id, d.webhook_id, d.event_id, e.kind AS event, e.session_id, d.state, d.attempts, d.status, d.error, d.due_at, d.created_at, d.finished_at
FROM federated.webhook_deliveries d LEFT JOIN federated.events e ON e.id = d.event_id;
COMMENT ON VIEW federated_api.webhook_deliveries IS 'Deliveries of events to webhooks, with their results';
GRANT SELECT ON federated_api.webhooks, federated_api.webhook_deliveries TO federated_admin, federated_creator;

-- What the frame of every endpoint calls, with the caller's own rights.
GRANT EXECUTE ON FUNCTION federated.raise_http(federated.failure), federated.refuse_arguments(text[], text[], json),
	federated.read_argument(text, text, text, boolean), federated.with_warnings(json), federated.with_routes(text),
	federated.http_status(text), federated.request_header(text, text), federated.header_number(text, bigint), federated.hex_digest(text, text),
	federated.require_argument(text, anyelement), federated.respond(integer, json), federated.verdict(json)
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor, federated_invited,
		federated_anonymous;
