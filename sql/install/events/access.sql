-- Events: triggers and row security.

CREATE OR REPLACE TRIGGER append_only BEFORE UPDATE OR TRUNCATE ON federated.events
	FOR EACH STATEMENT EXECUTE FUNCTION federated.refuse_event_change();
CREATE OR REPLACE TRIGGER only_purged AFTER DELETE ON federated.events REFERENCING OLD TABLE AS gone
	FOR EACH STATEMENT EXECUTE FUNCTION federated.refuse_event_loss();
CREATE OR REPLACE TRIGGER append_only BEFORE DELETE OR TRUNCATE ON federated.event_chains
	FOR EACH STATEMENT EXECUTE FUNCTION federated.refuse_event_change();
CREATE OR REPLACE TRIGGER only_grow BEFORE UPDATE ON federated.event_chains
	FOR EACH ROW EXECUTE FUNCTION federated.check_chain_change();

ALTER TABLE federated.event_chains ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.event_chains FOR SELECT
	TO federated_admin, federated_viewer, federated_auditor USING (true);
GRANT SELECT ON federated.event_chains TO federated_admin, federated_viewer, federated_auditor;

CREATE POLICY private_updates ON federated.events AS RESTRICTIVE FOR SELECT
	USING (NOT (federated.tells_update(kind) AND sha256(uuid_send(session_id)) IN (SELECT federated.secret_digests(false))));
CREATE POLICY secret_cohorts ON federated.events AS RESTRICTIVE FOR SELECT
	USING (NOT (federated.tells_cohort(kind) AND sha256(uuid_send(session_id)) IN (SELECT federated.secret_digests(true))));
-- Who may not see the accounts does not read of them here.
CREATE POLICY accounts ON federated.events AS RESTRICTIVE FOR SELECT
	USING (kind NOT IN ('credits_granted', 'island_account_set') OR pg_has_role('federated_auditor', 'USAGE'));
ALTER TABLE federated.events ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.events FOR SELECT
	TO federated_admin, federated_viewer, federated_auditor USING (true);
CREATE POLICY read_visible ON federated.events FOR SELECT
	TO federated_creator USING (session_id IS NOT NULL AND federated.sees_session(session_id));
GRANT SELECT ON federated.events TO federated_admin, federated_creator, federated_viewer, federated_auditor;
