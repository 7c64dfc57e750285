-- After 0.10.0: changes of tables, and functions whose name, arguments or result changed.

-- Presence is known for each workload.
ALTER TABLE federated.island_processes ADD COLUMN is_tracked boolean NOT NULL DEFAULT false,
	ADD COLUMN gone boolean NOT NULL DEFAULT false, ADD COLUMN stopped_at timestamptz;
CREATE INDEX island_processes_tracked_idx ON federated.island_processes (workload) WHERE is_tracked;
DROP FUNCTION IF EXISTS federated.note_process(federated.islands, text), federated.keep_processes(bigint[]),
	federated.reclaim_tasks(bigint), federated.why_out(bigint), federated.has_restarted(federated.tasks),
	federated.online_islands(bigint[], interval, interval), federated.may_have_recovered(federated.tasks),
	federated_api.heartbeat(text), federated_api.away(text), federated_api.heartbeat_members(text);

-- A session can continue another one.
DROP FUNCTION IF EXISTS federated.with_auto_settings(federated.sessions, federated.workloads);
