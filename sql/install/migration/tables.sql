-- Migration: what is still to do.

-- A restore loads tables in any order, so there is no foreign key.
CREATE TABLE federated.unmigrated_workloads (
	workload_id	bigint PRIMARY KEY
);
COMMENT ON TABLE federated.unmigrated_workloads IS
	'Workloads whose rows have arrived from a dump, and that federated.migrate() has not seen yet';
