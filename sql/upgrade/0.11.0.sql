-- After 0.11.0: changes of tables, and functions whose name, arguments or result changed.

-- A client states its version in an argument.
ALTER TABLE federated.heartbeats ADD COLUMN fed_version text;
ALTER TABLE federated.island_processes ADD COLUMN fed_version text;

-- One migration follows an update, a restore and an undelete.
CREATE TABLE federated.unmigrated_workloads (
	workload_id	bigint PRIMARY KEY
);

-- Only the creators with whom a workload is shared start sessions on it. The migration fills in the names.
ALTER TABLE federated.workloads ADD COLUMN shared_with text[],
	ADD COLUMN shared_with_all boolean NOT NULL DEFAULT false;

-- An Island states the conditions under which it trains a workload.
ALTER TABLE federated.consents ADD COLUMN conditions jsonb;

-- A site can be removed from a workload.
CREATE TABLE federated.removed_sites (
	island_id	bigint REFERENCES federated.islands ON DELETE CASCADE,
	workload_id	bigint,
	removed_at	timestamptz NOT NULL DEFAULT now(),
	removed_by	text NOT NULL,
	reason		text,
	PRIMARY KEY (island_id, workload_id)
);

-- A redeemed invitation replaces the credentials of an earlier machine, which is told so.
ALTER TABLE federated.tokens ADD COLUMN replaced_at timestamptz;
ALTER TABLE federated.logins ADD COLUMN lost_island text;

-- A loss curve has only the session's own rounds, with their numbers of examples.
DROP FUNCTION IF EXISTS federated.loss_curve;

-- The sites score the result of a declared task, and may keep their previous version unless a move was forced.
CREATE TABLE federated.round_scores (
	round_id	bigint PRIMARY KEY REFERENCES federated.rounds ON DELETE CASCADE,
	rival_version integer NOT NULL,
	score		jsonb
);
ALTER TABLE federated.head_moves ADD COLUMN is_forced boolean NOT NULL DEFAULT false;

-- An ending offers no further test of a version that the sites have scored.
DROP FUNCTION IF EXISTS federated.use_step;
