-- The decision about the current version: privileges. Functions decide who reads outcomes and trainers.

ALTER TABLE federated.session_outcomes ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.judgements ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.round_scores ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.kept_trainers ENABLE ROW LEVEL SECURITY;
GRANT SELECT ON federated.metric_catalog
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
