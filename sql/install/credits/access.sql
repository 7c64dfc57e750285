-- Credits: views, triggers and row security.

ALTER TABLE federated.sample_ceilings ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.sample_ceilings FOR SELECT TO federated_admin, federated_viewer, federated_auditor USING (true);
CREATE POLICY read_own ON federated.sample_ceilings FOR SELECT TO federated_island
	USING (island_id = (SELECT federated.caller_island()));
GRANT SELECT ON federated.sample_ceilings
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE TRIGGER append_only BEFORE UPDATE OR DELETE OR TRUNCATE ON federated.ledger
	FOR EACH STATEMENT EXECUTE FUNCTION federated.refuse_event_change();

-- What is seen of it

CREATE OR REPLACE VIEW federated.balances WITH (security_invoker = true) AS
SELECT a.id AS account_id, a.kind, a.holder, federated.credits(a.balance) AS credits, a.opened_at
FROM federated.accounts a;
COMMENT ON VIEW federated.balances IS 'Accounts with their credit balances';

CREATE OR REPLACE VIEW federated.postings WITH (security_invoker = true) AS
SELECT l.id AS entry_id, side.account_id, side.amount
FROM federated.ledger l
CROSS JOIN LATERAL (VALUES (l.from_account, -l.amount), (l.to_account, l.amount)) side (account_id, amount);
COMMENT ON VIEW federated.postings IS
	'Debit and credit side of every ledger entry, in millionths of a credit. The postings of an entry sum to 0';

CREATE OR REPLACE VIEW federated.statements WITH (security_invoker = true) AS
SELECT a.id AS account_id, a.kind AS account_kind, a.holder, l.id AS entry_id, l.at, l.kind, l.session_id, r.round_no AS round,
	   i.host_id, federated.credits(p.amount) AS credits,
	   federated.credits(sum(p.amount) OVER (PARTITION BY a.id, a.kind, a.holder ORDER BY l.id)) AS balance, l.actor, l.note
FROM federated.accounts a
JOIN federated.postings p ON p.account_id = a.id
JOIN federated.ledger l ON l.id = p.entry_id
LEFT JOIN federated.rounds r ON r.id = l.round_id
LEFT JOIN federated.islands i ON i.id = l.island_id;
COMMENT ON VIEW federated.statements IS 'Account statements: each entry with the balance after it';

CREATE OR REPLACE VIEW federated.ledger_entries WITH (security_invoker = true) AS
SELECT l.id AS entry_id, l.at, l.actor, l.kind, l.session_id, r.round_no AS round, i.host_id,
	   f.kind AS from_kind, f.holder AS from_holder, t.kind AS to_kind, t.holder AS to_holder,
	   federated.credits(l.amount) AS credits, l.note
FROM federated.ledger l
LEFT JOIN federated.accounts f ON f.id = l.from_account
LEFT JOIN federated.accounts t ON t.id = l.to_account
LEFT JOIN federated.rounds r ON r.id = l.round_id
LEFT JOIN federated.islands i ON i.id = l.island_id;
COMMENT ON VIEW federated.ledger_entries IS
	'Credit transfers that involve the caller. Names of accounts that the caller may not see are hidden';

ALTER TABLE federated.ledger ENABLE ROW LEVEL SECURITY;
CREATE POLICY read_all ON federated.ledger FOR SELECT TO federated_admin, federated_auditor USING (true);
CREATE POLICY read_own ON federated.ledger FOR SELECT TO federated_creator, federated_viewer, federated_island
	-- looked up once, not for each row
	USING (from_account IN (SELECT a.id FROM federated.accounts a) OR to_account IN (SELECT a.id FROM federated.accounts a));
CREATE POLICY read_earned ON federated.ledger FOR SELECT TO federated_island
	USING (island_id = (SELECT federated.caller_island()));
GRANT SELECT ON federated.ledger, federated.balances, federated.postings, federated.statements, federated.ledger_entries
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
CREATE POLICY read_participants ON federated.sample_ceilings FOR SELECT TO federated_creator
	USING (EXISTS (SELECT FROM federated.participants p JOIN federated.sessions s ON s.id = p.session_id
				   WHERE p.island_id = sample_ceilings.island_id
					 AND (sample_ceilings.workload_id IS NULL OR sample_ceilings.workload_id = s.workload_id)));
