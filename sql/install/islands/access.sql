-- Islands: their effective state, and row security.

-- Read suspension and account here, not in the table. Nothing is copied to members, so new ones inherit too.
CREATE OR REPLACE VIEW federated.effective_islands AS
SELECT i.id, i.host_id, i.capabilities, i.revision, i.group_name, i.max_islands, i.retired_at,
	   coalesce(i.suspended_at, g.suspended_at) AS suspended_at,
	   coalesce(i.suspend_reason, 'group "' || g.host_id || '" is suspended: ' || g.suspend_reason) AS suspend_reason,
	   coalesce((SELECT a.id FROM federated.accounts a WHERE a.id IN (i.account_id, g.account_id) AND a.kind = 'owner'
				 ORDER BY a.id <> i.account_id LIMIT 1), i.account_id) AS account_id
FROM federated.islands i LEFT JOIN federated.islands g ON g.host_id = i.group_name;
COMMENT ON VIEW federated.effective_islands IS
	'Islands with what they inherit from their group: its suspension, and the owner that it pays unless the member pays another';

CREATE OR REPLACE VIEW federated.island_presence AS
SELECT i.id, i.host_id, i.group_name, i.max_islands, i.retired_at, h.client,
	   greatest(h.last_seen, s.last_seen) AS last_seen,
	   CASE WHEN i.suspended_at IS NOT NULL
				 OR i.group_name IN (SELECT g.host_id FROM federated.islands g WHERE g.suspended_at IS NOT NULL)
			THEN 'suspended'
			WHEN greatest(h.last_seen, s.last_seen, h.due_at) > (SELECT now() - federated.island_timeout()) THEN 'alive'
			ELSE 'silent' END AS state
FROM federated.islands i LEFT JOIN federated.heartbeats h ON h.island_id = i.id
LEFT JOIN (SELECT o.island_id, max(o.last_seen) FROM federated.spare_heartbeats o GROUP BY 1) s (id, last_seen)
	USING (id);
COMMENT ON VIEW federated.island_presence IS 'Whether each Island is alive, silent or suspended';

-- A creator may know who takes part in its sessions, and how many samples count there; nothing else of an Island.
CREATE POLICY read_participants ON federated.islands FOR SELECT TO federated_creator
	USING (EXISTS (SELECT FROM federated.participants p WHERE p.island_id = id));
GRANT SELECT (id, host_id) ON federated.islands TO federated_creator;

ALTER TABLE federated.islands ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.heartbeats ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.spare_heartbeats ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.island_processes ENABLE ROW LEVEL SECURITY;
ALTER TABLE federated.group_sizes ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.islands FOR SELECT TO federated_admin, federated_viewer, federated_auditor USING (true);
CREATE POLICY read_all ON federated.heartbeats FOR SELECT TO federated_admin, federated_viewer, federated_auditor USING (true);
CREATE POLICY read_all ON federated.spare_heartbeats FOR SELECT TO federated_admin, federated_viewer, federated_auditor USING (true);
CREATE POLICY read_own ON federated.islands FOR SELECT TO federated_island USING (id = (SELECT federated.caller_island()));
CREATE POLICY read_own ON federated.heartbeats FOR SELECT TO federated_island USING (island_id = (SELECT federated.caller_island()));
CREATE POLICY read_own ON federated.spare_heartbeats FOR SELECT TO federated_island USING (island_id = (SELECT federated.caller_island()));
GRANT SELECT ON federated.islands, federated.heartbeats, federated.spare_heartbeats
	TO federated_admin, federated_viewer, federated_auditor, federated_island;

-- See labels.sql. Viewers and auditors get no rows, but need the privilege for federated_api.islands.
CREATE OR REPLACE TRIGGER screen BEFORE INSERT OR UPDATE OF capabilities ON federated.islands
	FOR EACH ROW EXECUTE FUNCTION federated.screen_island();
ALTER TABLE federated.islands ENABLE ALWAYS TRIGGER screen;
ALTER TABLE federated.island_details ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.island_details FOR SELECT TO federated_admin USING (true);
CREATE POLICY read_own ON federated.island_details FOR SELECT TO federated_island USING (island_id = (SELECT federated.caller_island()));
GRANT SELECT ON federated.island_details TO federated_admin, federated_viewer, federated_auditor, federated_island;
