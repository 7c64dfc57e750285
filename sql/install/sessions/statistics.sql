-- Planner statistics.
--
-- Beside one large fleet, the average session has thousands of participants. A cached plan is made for that average, so
-- it would scan whole tables for a session of three. These settings make ANALYZE report 25 rows for each value, and
-- plans look rows up by index. See docs/dev/queries.md.

ALTER TABLE federated.consents ALTER workload_id SET (n_distinct = -0.04);
ALTER TABLE federated.devices ALTER workload_id SET (n_distinct = -0.04);
ALTER TABLE federated.participants ALTER session_id SET (n_distinct = -0.04);
ALTER TABLE federated.tasks ALTER round_id SET (n_distinct = -0.04);
ALTER TABLE federated.updates ALTER round_id SET (n_distinct = -0.04);
