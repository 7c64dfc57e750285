-- Differential privacy: views, triggers and row security.

CREATE OR REPLACE TRIGGER append_only BEFORE UPDATE OR DELETE OR TRUNCATE ON federated.session_privacy
	FOR EACH STATEMENT EXECUTE FUNCTION federated.refuse_event_change();
CREATE OR REPLACE TRIGGER append_only BEFORE DELETE OR TRUNCATE ON federated.privacy_charges
	FOR EACH STATEMENT EXECUTE FUNCTION federated.refuse_event_change();
-- The one thing that is added later: what the closing round released.
CREATE OR REPLACE TRIGGER only_release BEFORE UPDATE ON federated.privacy_charges
	FOR EACH ROW WHEN (old.released_fraction IS NOT NULL OR new.released_fraction IS NULL
					   OR to_jsonb(new) - 'released_fraction' <> to_jsonb(old) - 'released_fraction')
	EXECUTE FUNCTION federated.refuse_event_change();
CREATE OR REPLACE TRIGGER append_only BEFORE UPDATE OR DELETE OR TRUNCATE ON federated.privacy_participants
	FOR EACH STATEMENT EXECUTE FUNCTION federated.refuse_event_change();

CREATE OR REPLACE TRIGGER append_only BEFORE DELETE OR TRUNCATE ON federated.record_charges
	FOR EACH STATEMENT EXECUTE FUNCTION federated.refuse_event_change();

ALTER TABLE federated.record_charges ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.record_charges FOR SELECT TO federated_admin USING (true);
GRANT SELECT ON federated.record_charges TO federated_admin;

ALTER TABLE federated.session_privacy ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.privacy_charges ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.privacy_participants ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_visible ON federated.session_privacy FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island
	USING (federated.sees_session(session_id));
CREATE POLICY read_visible ON federated.privacy_charges FOR SELECT
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island
	USING (federated.sees_session(session_id));
CREATE POLICY read_all ON federated.privacy_participants FOR SELECT TO federated_admin USING (true);
CREATE POLICY read_own ON federated.privacy_participants FOR SELECT TO federated_island
	USING (island_id = (SELECT federated.caller_island()));
-- Who took part is in the tasks, too, unless the Islands are drawn.
CREATE POLICY read_visible ON federated.privacy_participants FOR SELECT
	TO federated_creator, federated_viewer, federated_auditor
	USING (EXISTS (SELECT FROM federated.privacy_charges c JOIN federated.sessions s ON s.id = c.session_id
				   WHERE c.id = charge_id AND s.config ->> 'dp_sampling' = 'none'));
GRANT SELECT ON federated.session_privacy, federated.privacy_participants
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
GRANT SELECT ON federated.privacy_charges TO federated_admin;
-- All but the cohort.
GRANT SELECT (id, session_id, round_id, round_no, version_id, charged_at, mechanism, noise_multiplier, update_noise_multiplier,
			  clip_norm, grid, noise_variance, divisor, sampling, sampling_rate, delta, count_noise, released_fraction, insecure_seed, lost)
	ON federated.privacy_charges TO federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE VIEW federated.privacy_spent WITH (security_invoker = true) AS
SELECT s.id AS session_id, s.name, s.config ->> 'dp_mode' AS mode, spent.rounds, spent.epsilon,
	   coalesce(p.delta, (record.plan -> 'delta')::float8) AS delta, spent.method, spent.rdp_order,
	   coalesce(s.config -> 'dp_sigma', record.plan -> 'noise_multiplier')::float8 AS noise_multiplier, charged.clip_norms, charged.noise_std_sum, charged.noise_std_mean,
	   p.divisor, s.config ->> 'dp_sampling' AS sampling,
	   CASE s.config ->> 'dp_sampling' WHEN 'none' THEN 1
			ELSE coalesce(record.plan -> 'sampling_rate', s.config -> 'participation_fraction')::float8 END AS sampling_rate,
	   p.participants, CASE WHEN record.plan IS NULL THEN federated.most_spent(s.id) END AS most_by_participant,
	   coalesce(s.config -> 'epsilon_budget', record.plan -> 'epsilon_budget')::float8 AS epsilon_budget,
	   coalesce(charged.insecure_seed, false) AS insecure_seed,
	   CASE WHEN record.plan IS NULL THEN coalesce(charged.lost, 0) ELSE federated.lost_record_rounds(s.id) END AS lost,
	   coalesce(record.plan ->> 'unit', 'participant') AS unit
FROM federated.sessions s
CROSS JOIN LATERAL (SELECT s.config -> 'dp_record') record (plan)
LEFT JOIN federated.session_privacy p ON p.session_id = s.id
CROSS JOIN LATERAL federated.spent_by_session(s.id) spent
CROSS JOIN LATERAL (
	SELECT array_agg(c.clip_norm ORDER BY c.id) AS clip_norms, bool_or(c.insecure_seed) AS insecure_seed,
		   count(*) FILTER (WHERE c.lost) AS lost,
		   (array_agg(sqrt(c.noise_variance::float8) * c.grid ORDER BY c.id DESC))[1] AS noise_std_sum,
		   (array_agg(sqrt(c.noise_variance::float8) * c.grid / c.divisor ORDER BY c.id DESC))[1] AS noise_std_mean
	FROM federated.privacy_charges c WHERE c.session_id = s.id) charged
WHERE s.config ?| '{dp_sigma,dp_record}';
COMMENT ON VIEW federated.privacy_spent IS 'Privacy budget spent by each differentially private session, and the noise used';

CREATE OR REPLACE VIEW federated.participant_privacy WITH (security_invoker = true) AS
SELECT s.id AS session_id, i.host_id, spent.rounds, spent.epsilon, coalesce(d.delta, (s.config #> '{dp_record,delta}')::float8) AS delta,
	   spent.method, spent.rdp_order, coalesce(s.config #>> '{dp_record,unit}', 'participant') AS unit
FROM federated.participants p
JOIN federated.sessions s ON s.id = p.session_id AND s.config ?| '{dp_sigma,dp_record}'
JOIN federated.islands i ON i.id = p.island_id
LEFT JOIN federated.session_privacy d ON d.session_id = s.id
CROSS JOIN LATERAL federated.spent_by_participant(p.session_id, p.island_id) spent;
COMMENT ON VIEW federated.participant_privacy IS
	'Epsilon of each Island in a differentially private session, without amplification by sampling';

-- Delta of the composition: the least of the sessions'.
CREATE OR REPLACE VIEW federated.workload_privacy WITH (security_invoker = true) AS
SELECT w.id AS workload_id, w.name AS workload, i.host_id, own.sessions, spent.rounds, spent.epsilon, own.delta, spent.method, spent.rdp_order,
	   own.unit
FROM (SELECT t.workload_id, t.island_id, coalesce(t.plan ->> 'unit', 'participant') AS unit,
			 count(*) AS sessions, min(t.delta) AS participant_delta,
			 min(coalesce(t.delta, (t.plan -> 'delta')::float8)) AS delta
	  FROM (SELECT s.workload_id, p.island_id, s.config -> 'dp_record' AS plan, d.delta
			FROM federated.participants p JOIN federated.sessions s ON s.id = p.session_id
			LEFT JOIN federated.session_privacy d ON d.session_id = s.id
			WHERE d.session_id IS NOT NULL OR s.config ? 'dp_record' AND s.current_round > 0
			UNION ALL
			SELECT r.workload_id, r.island_id, r.plan, NULL FROM federated.deleted_record_sessions() r) t
	  GROUP BY 1, 2, 3) own
JOIN federated.workloads w ON w.id = own.workload_id
JOIN federated.islands i ON i.id = own.island_id
CROSS JOIN LATERAL federated.spent_by_workload(own.workload_id, own.island_id, own.participant_delta) spent;
COMMENT ON VIEW federated.workload_privacy IS 'Epsilon of each Island over all differentially private sessions of a workload, in one row for each unit';

GRANT SELECT ON federated.privacy_spent, federated.participant_privacy
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
GRANT SELECT ON federated.workload_privacy TO federated_admin, federated_island;
