-- HTTP interface: tables.

CREATE TABLE federated.token_secrets (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	secret		bytea NOT NULL CHECK (octet_length(secret) >= 32),
	created_at	timestamptz NOT NULL DEFAULT now()
);
COMMENT ON TABLE federated.token_secrets IS
	'Keys that sign tokens: the newest signs, all of them verify. Never dumped, readable by nobody';

CREATE TABLE federated.tokens (
	jti			uuid PRIMARY KEY DEFAULT gen_random_uuid(),
	family		uuid NOT NULL,
	subject		text NOT NULL,
	role		name NOT NULL,
	host_id		text,
	secret_id	bigint NOT NULL,
	issued_at	timestamptz NOT NULL DEFAULT date_trunc('second', now()),
	expires_at	timestamptz NOT NULL,
	revoked_at	timestamptz,
	issued_by	text NOT NULL,
	request_key	bytea,
	workload_id	bigint,
	own_workloads_only boolean NOT NULL DEFAULT false,
	for_device	boolean NOT NULL DEFAULT false,
	parent_jti	uuid,
	replaced_at	timestamptz
);
CREATE INDEX ON federated.tokens (family);
CREATE INDEX ON federated.tokens (expires_at);
CREATE INDEX ON federated.tokens (host_id);
COMMENT ON TABLE federated.tokens IS 'Metadata of issued tokens, without the tokens themselves';
COMMENT ON COLUMN federated.tokens.family IS 'First token in this token''s chain of renewals. All tokens of a chain are'
	' revoked together';
COMMENT ON COLUMN federated.tokens.subject IS 'User or Island that the token identifies: the owner of what it creates,'
	' and the actor of its events';
COMMENT ON COLUMN federated.tokens.secret_id IS 'Key that it was signed with';
COMMENT ON COLUMN federated.tokens.request_key IS 'Of a used invitation: digest of the key with which its caller may ask for the lost answer again';
COMMENT ON COLUMN federated.tokens.workload_id IS 'Workload of the invitation code that it comes from; NULL: it may accept any. No foreign key: the limit outlasts the workload';
COMMENT ON COLUMN federated.tokens.own_workloads_only IS
	'Whether it reads only its Island''s workloads. An invitation code issues such tokens';
COMMENT ON COLUMN federated.tokens.for_device IS 'Whether it comes from federated_device_token(), and reaches only the calls of a device';
COMMENT ON COLUMN federated.tokens.parent_jti IS 'Token with which a group issued this device token. Revoking that one also ends this one';
COMMENT ON COLUMN federated.tokens.replaced_at IS 'When it was revoked because a later invitation was redeemed';
GRANT USAGE ON SCHEMA federated TO federated_authenticator;

-- Errors. PostgreSQL's codes stay what they are; the status is ours, since
-- PostgREST answers 500 to many that are no fault of the server.

CREATE TYPE federated.failure AS (code text, message text, detail text, hint text);
COMMENT ON TYPE federated.failure IS 'An error that was caught on its way to an HTTP client';

CREATE SCHEMA federated_api;
COMMENT ON SCHEMA federated_api IS
	$$Federated training
Sessions, Islands, models and updates of a federated learning coordinator. Every request carries a token: Authorization: Bearer …$$;
GRANT USAGE ON SCHEMA federated_api TO federated_admin, federated_creator, federated_island, federated_viewer,
	federated_auditor, federated_invited, federated_anonymous;

CREATE DOMAIN federated_api."application/octet-stream" AS bytea;
COMMENT ON DOMAIN federated_api."application/octet-stream" IS 'Bytes, answered as they are';
CREATE DOMAIN federated_api."text/plain" AS text;
COMMENT ON DOMAIN federated_api."text/plain" IS 'Text, answered as it is';

CREATE TABLE federated.invitations (
	place		bytea PRIMARY KEY,
	jti			uuid NOT NULL REFERENCES federated.tokens ON DELETE CASCADE,
	workload_id	bigint NOT NULL REFERENCES federated.workloads ON DELETE CASCADE,
	ca			text,
	ca_mac		bytea
);
CREATE INDEX ON federated.invitations (jti);
CREATE INDEX ON federated.invitations (workload_id);
COMMENT ON TABLE federated.invitations IS 'Invitations with a short code. Never dumped: the tokens behind them would not count elsewhere';
COMMENT ON COLUMN federated.invitations.place IS 'Digest of the code, under which it is found';
COMMENT ON COLUMN federated.invitations.ca_mac IS 'HMAC-SHA-256 of ca under another digest of the code: proves it before the server can be verified';

CREATE TABLE federated.devices (
	island_id	bigint PRIMARY KEY REFERENCES federated.islands ON DELETE CASCADE,
	workload_id	bigint NOT NULL,
	max_samples	bigint NOT NULL CHECK (max_samples > 0),
	logged_at	timestamptz
);
CREATE INDEX ON federated.devices (workload_id);
COMMENT ON TABLE federated.devices IS 'Members of groups that are phones or browsers';
COMMENT ON COLUMN federated.devices.workload_id IS 'The only workload that the device trains. No foreign key: the limit outlasts the workload';
COMMENT ON COLUMN federated.devices.max_samples IS 'Sample cap that the group gave with the device''s latest token';
COMMENT ON COLUMN federated.devices.logged_at IS 'When a change that the device made was last logged';

CREATE TABLE federated.removed_sites (
	island_id	bigint REFERENCES federated.islands ON DELETE CASCADE,
	workload_id	bigint,
	removed_at	timestamptz NOT NULL DEFAULT now(),
	removed_by	text NOT NULL,
	reason		text,
	PRIMARY KEY (island_id, workload_id)
);
COMMENT ON TABLE federated.removed_sites IS 'Islands and groups that were removed from a workload';
COMMENT ON COLUMN federated.removed_sites.workload_id IS
	'Workload that the site may not accept. No foreign key: the removal must still hold after an undelete';
COMMENT ON COLUMN federated.removed_sites.reason IS 'Reason that the site is told';
