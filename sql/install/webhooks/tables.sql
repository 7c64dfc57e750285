-- Webhooks: tables.

CREATE TABLE federated.webhooks (
	id				bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	url				text NOT NULL,
	receiver		text NOT NULL,
	events			text[] NOT NULL,
	session_id		uuid REFERENCES federated.sessions ON DELETE CASCADE,
	workload_id		bigint REFERENCES federated.workloads ON DELETE CASCADE,
	owner_role		text NOT NULL,
	covers_all		boolean NOT NULL,
	created_at		timestamptz NOT NULL DEFAULT now(),
	disabled_at		timestamptz,
	disabled_reason	text,
	failures		integer NOT NULL DEFAULT 0,
	retry_after		timestamptz,
	CHECK (num_nonnulls(session_id, workload_id) <= 1)
);
CREATE INDEX ON federated.webhooks (session_id) WHERE session_id IS NOT NULL;
CREATE INDEX ON federated.webhooks (workload_id) WHERE workload_id IS NOT NULL;
COMMENT ON TABLE federated.webhooks IS 'Webhook subscriptions to the events of a session, of a workload or, if neither is'
	' set, to all events';
COMMENT ON COLUMN federated.webhooks.receiver IS 'Scheme, host and port of the URL. The concurrency limit applies per receiver';
COMMENT ON COLUMN federated.webhooks.events IS 'Kinds of events; {*} is every kind';
COMMENT ON COLUMN federated.webhooks.workload_id IS 'The sessions of this workload; session_id is NULL then';
COMMENT ON COLUMN federated.webhooks.covers_all IS 'Whether an administrator created it, so that it also covers other'
	' users'' sessions and events without a session';
COMMENT ON COLUMN federated.webhooks.disabled_at IS 'Time when it was disabled; nothing is sent or queued after that';
COMMENT ON COLUMN federated.webhooks.failures IS 'Number of consecutive failed requests';
COMMENT ON COLUMN federated.webhooks.retry_after IS 'Earliest time of the next request, after consecutive failures';

CREATE TABLE federated.webhook_secrets (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	webhook_id	bigint NOT NULL REFERENCES federated.webhooks ON DELETE CASCADE,
	secret		text NOT NULL CHECK (length(secret) >= 43),
	system_identifier bigint NOT NULL,
	database_oid oid NOT NULL,
	created_at	timestamptz NOT NULL DEFAULT now(),
	expires_at	timestamptz
);
CREATE INDEX ON federated.webhook_secrets (webhook_id);
CREATE UNIQUE INDEX ON federated.webhook_secrets (webhook_id) WHERE expires_at IS NULL;
COMMENT ON TABLE federated.webhook_secrets IS 'Keys that sign requests to receivers. Never dumped, readable by nobody';
COMMENT ON COLUMN federated.webhook_secrets.system_identifier IS 'Cluster in which it was made; a copy elsewhere sends nothing with it';
COMMENT ON COLUMN federated.webhook_secrets.expires_at IS 'Replaced: signs beside the new one until then';

CREATE TABLE federated.webhook_deliveries (
	id			uuid PRIMARY KEY DEFAULT gen_random_uuid(),
	webhook_id	bigint NOT NULL REFERENCES federated.webhooks ON DELETE CASCADE,
	event_id	bigint NOT NULL,
	state		text NOT NULL DEFAULT 'pending' CHECK (state IN ('pending', 'sending', 'delivered', 'dead')),
	due_at		timestamptz NOT NULL DEFAULT now(),
	attempts	integer NOT NULL DEFAULT 0,
	status		integer,
	error		text,
	created_at	timestamptz NOT NULL DEFAULT now(),
	finished_at	timestamptz,
	UNIQUE (webhook_id, event_id)
);
CREATE INDEX webhook_deliveries_due ON federated.webhook_deliveries (webhook_id, due_at) WHERE state IN ('pending', 'sending');
CREATE INDEX webhook_deliveries_sending ON federated.webhook_deliveries (due_at) WHERE state = 'sending';
CREATE INDEX webhook_deliveries_done ON federated.webhook_deliveries (finished_at) WHERE state = 'delivered';
CREATE INDEX webhook_deliveries_dead ON federated.webhook_deliveries (webhook_id) WHERE state = 'dead';
COMMENT ON TABLE federated.webhook_deliveries IS
	'Deliveries of events to webhooks. state: pending, sending, delivered, dead';
COMMENT ON COLUMN federated.webhook_deliveries.id IS 'Sent with every attempt, so that a receiver can discard duplicates';
COMMENT ON COLUMN federated.webhook_deliveries.event_id IS 'Event of federated.events. When that is purged, its deliveries go first';
COMMENT ON COLUMN federated.webhook_deliveries.state IS 'pending; sending: leased; delivered: answered with 2xx; dead: given up';
COMMENT ON COLUMN federated.webhook_deliveries.due_at IS 'Not sent before; while it is being sent, when the lease ends';
COMMENT ON COLUMN federated.webhook_deliveries.attempts IS 'Number of delivery attempts';
COMMENT ON COLUMN federated.webhook_deliveries.status IS 'HTTP status of the last response; NULL if there was none';
COMMENT ON COLUMN federated.webhook_deliveries.error IS 'Why the last attempt failed';
