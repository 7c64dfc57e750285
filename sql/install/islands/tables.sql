-- Islands: tables.

CREATE TABLE federated.islands (
	id				bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	host_id			text NOT NULL UNIQUE CHECK (host_id ~ '^[A-Za-z0-9][A-Za-z0-9._-]{0,99}$'),
	role_name		name UNIQUE,
	capabilities	jsonb NOT NULL DEFAULT '{}' CHECK (jsonb_typeof(capabilities) = 'object'),
	revision		integer NOT NULL DEFAULT 1,
	account_id		bigint NOT NULL REFERENCES federated.accounts,
	suspended_at	timestamptz,
	suspend_reason	text,
	registered_at	timestamptz NOT NULL DEFAULT now(),
	invited_to		bigint,
	max_islands		integer,
	group_name		text,
	retired_at		timestamptz
);
CREATE INDEX ON federated.islands (group_name) WHERE group_name IS NOT NULL;
CREATE INDEX islands_without_group_idx ON federated.islands (id) WHERE group_name IS NULL;
COMMENT ON TABLE federated.islands IS 'Islands: the clients that hold data and train';
COMMENT ON COLUMN federated.islands.role_name IS 'Login name of the Island''s database role (see federated.logins); NULL if it connects only over HTTP';
COMMENT ON COLUMN federated.islands.account_id IS 'Account that receives the Island''s earnings: its own, or its'
	' owner''s, which other Islands may share';
COMMENT ON COLUMN federated.islands.capabilities IS 'Capabilities that the Island reports: tags, numbers and any other'
	' values that requirements can test. Always omits label counts (data.WORKLOAD.labels). Read federated_api.islands.capabilities instead';
COMMENT ON COLUMN federated.islands.invited_to IS 'Workload whose owner registered the Island by an invitation; NULL if an administrator did. No foreign key: the limit outlasts the workload';
COMMENT ON COLUMN federated.islands.max_islands IS 'Cap on the members of a group; NULL if the row is not a group. A group does not train';
COMMENT ON COLUMN federated.islands.group_name IS 'host_id of the group that may act as this Island. No foreign key, which pg_dump would report as circular';
COMMENT ON COLUMN federated.islands.retired_at IS 'Time at which its group retired the Island';
COMMENT ON COLUMN federated.islands.revision IS 'Goes up with each change of capabilities';

CREATE TABLE federated.island_details (
	island_id	bigint PRIMARY KEY REFERENCES federated.islands ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
	capabilities jsonb NOT NULL
);
COMMENT ON TABLE federated.island_details IS 'Full capabilities of Islands that report label counts, which federated.islands omits';

-- Written by every call of every Island: narrow, its changing column unindexed,
-- half-empty pages, so that each write stays on its page.
CREATE TABLE federated.heartbeats (
	island_id	bigint PRIMARY KEY REFERENCES federated.islands ON DELETE CASCADE,
	last_seen	timestamptz NOT NULL,
	client		text,
	gone		boolean NOT NULL DEFAULT false,
	stopped_at	timestamptz,
	due_at		timestamptz,
	fed_version	text
) WITH (fillfactor = 50);
COMMENT ON TABLE federated.heartbeats IS 'Time of each Island''s last contact';
COMMENT ON COLUMN federated.heartbeats.client IS 'Name and version of the client program';
COMMENT ON COLUMN federated.heartbeats.fed_version IS 'Version of fed that the last heartbeat stated as its argument';
COMMENT ON COLUMN federated.heartbeats.gone IS 'Whether the Island''s last call announced a stop without a return time';
COMMENT ON COLUMN federated.heartbeats.stopped_at IS 'Time of the last such announcement. Kept after the Island returns';

CREATE TABLE federated.spare_heartbeats (
	island_id	bigint NOT NULL REFERENCES federated.islands ON DELETE CASCADE,
	pid			integer NOT NULL,
	last_seen	timestamptz NOT NULL,
	PRIMARY KEY (island_id, pid)
) WITH (fillfactor = 50);
COMMENT ON TABLE federated.spare_heartbeats IS 'Heartbeats that arrived on another connection while a transaction had'
	' locked the Island''s row in heartbeats';

CREATE TABLE federated.island_processes (
	island_id	bigint NOT NULL REFERENCES federated.islands ON DELETE CASCADE,
	workload	text NOT NULL,
	client		text NOT NULL,
	last_seen	timestamptz NOT NULL,
	is_tracked	boolean NOT NULL DEFAULT false,
	gone		boolean NOT NULL DEFAULT false,
	stopped_at	timestamptz,
	fed_version	text,
	PRIMARY KEY (island_id, workload, client)
) WITH (fillfactor = 50);
CREATE INDEX island_processes_tracked_idx ON federated.island_processes (workload) WHERE is_tracked;
COMMENT ON TABLE federated.island_processes IS
	'Client programs that have recently served each workload of an Island. Polls renew the rows, so dumps omit them';
COMMENT ON COLUMN federated.island_processes.workload IS 'Name of the workload; empty if the client polls for all';
COMMENT ON COLUMN federated.island_processes.is_tracked IS
	'Whether the client names the workload in its heartbeats, so that its silence means its absence';
COMMENT ON COLUMN federated.island_processes.fed_version IS 'Version of fed that the client stated as an argument';
COMMENT ON COLUMN federated.island_processes.gone IS 'Whether its last call announced a stop without a return time';
COMMENT ON COLUMN federated.island_processes.stopped_at IS 'Time of the last such announcement. Kept after it returns';

CREATE INDEX ON federated.islands (id) WHERE suspended_at IS NOT NULL;
CREATE INDEX islands_declining_idx ON federated.islands (id) WHERE capabilities @? '$.data.*.declines';

CREATE TABLE federated.group_sizes (
	island_id	bigint PRIMARY KEY REFERENCES federated.islands ON DELETE CASCADE,
	at_most		integer NOT NULL
);
COMMENT ON TABLE federated.group_sizes IS
	'Upper bounds on the members that count against a group''s cap. A missing row is counted again, so dumps omit these';
COMMENT ON COLUMN federated.heartbeats.due_at IS 'When federated_check_in() last told the device to return';
