-- Accounts: tables.

CREATE TABLE federated.accounts (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	kind		text NOT NULL CHECK (kind IN ('system', 'owner', 'island', 'escrow')),
	holder		text NOT NULL CHECK (holder <> ''),
	balance		bigint NOT NULL DEFAULT 0,
	opened_at	timestamptz NOT NULL DEFAULT now(),
	UNIQUE (kind, holder),
	CONSTRAINT escrow_never_negative CHECK (kind <> 'escrow' OR balance >= 0)
);
COMMENT ON TABLE federated.accounts IS
	'Credit accounts of owners and Islands, the escrow account of each session, and the system account that issues credits';
COMMENT ON COLUMN federated.accounts.kind IS 'owner: creators and owners of Islands, by role or token subject; island: an Island''s own; escrow: reserved by a session; system: minus all credits there are';
COMMENT ON COLUMN federated.accounts.holder IS 'Role or token subject; host_id; id of the session; "system"';
COMMENT ON COLUMN federated.accounts.balance IS 'Millionths of a credit; the sum of its postings in federated.ledger';

CREATE TABLE federated.logins (
	name		text PRIMARY KEY,
	role_name	name NOT NULL,
	role_oid	oid,
	system_identifier bigint NOT NULL,
	lost_island	text,
	UNIQUE (role_oid, system_identifier)
);
COMMENT ON TABLE federated.logins IS 'Database roles that own objects or are Islands. A renamed role keeps its objects,'
	' and a new role with the old name does not inherit them';
COMMENT ON COLUMN federated.logins.name IS 'As whom the role acts, in owner columns, accounts and events: its name when it first did';
COMMENT ON COLUMN federated.logins.role_name IS 'Its name now; after a restore into another cluster it is found by this';
COMMENT ON COLUMN federated.logins.role_oid IS 'NULL: the role was dropped, or acts as somebody else now. Nobody acts as this one until an administrator moves it';
COMMENT ON COLUMN federated.logins.system_identifier IS 'Cluster in which role_oid means it';
COMMENT ON COLUMN federated.logins.lost_island IS
	'Island that the role was until another machine redeemed an invitation for it';
