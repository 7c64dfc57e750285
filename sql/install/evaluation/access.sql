-- Evaluation: row security. Counts can reveal single rows, so no role reads these tables.

ALTER TABLE federated.update_sums ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.round_sums ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.kept_estimates ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.round_evidence ENABLE ROW LEVEL SECURITY;
