-- Secure aggregation: tables.

CREATE TABLE federated.island_identities (
	island_id	bigint PRIMARY KEY REFERENCES federated.islands ON DELETE CASCADE,
	identity_pk	bytea NOT NULL UNIQUE CHECK (octet_length(identity_pk) = 32),
	enrolled_at	timestamptz NOT NULL DEFAULT now(),
	enrolled_by	text NOT NULL,
	trusted_keys bytea[],
	replaceable	boolean NOT NULL DEFAULT false
);
COMMENT ON TABLE federated.island_identities IS
	'Public identity keys of Islands, for secure aggregation, and who enrolled them';
COMMENT ON COLUMN federated.island_identities.identity_pk IS 'Ed25519 public key (RFC 8032), 32 bytes; one Island each';
COMMENT ON COLUMN federated.island_identities.enrolled_by IS 'Administrator who entered it';
COMMENT ON COLUMN federated.island_identities.trusted_keys IS 'Keys that the Island reports it has verified; NULL if it has not reported';
COMMENT ON COLUMN federated.island_identities.replaceable IS 'Whether the Island has redeemed an invitation code since it last enrolled a key, and so may replace it once';

CREATE TABLE federated.secagg_tasks (
	session_id	uuid PRIMARY KEY REFERENCES federated.sessions,
	task_text	bytea NOT NULL
);
COMMENT ON TABLE federated.secagg_tasks IS 'The canonical task text of each session with secure aggregation, built once when its training starts';
COMMENT ON COLUMN federated.secagg_tasks.task_text IS 'UTF-8, one line per key; its SHA-256 is bound into every attempt';

CREATE TABLE federated.secagg_attempts (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	session_id	uuid NOT NULL REFERENCES federated.sessions,
	round_id	bigint NOT NULL REFERENCES federated.rounds,
	round_no	integer NOT NULL,
	attempt		integer NOT NULL CHECK (attempt > 0),
	protocol	text NOT NULL DEFAULT 'fsa1' CHECK (protocol IN ('fsa1')),
	state		text NOT NULL DEFAULT 'advertise'
				CHECK (state IN ('advertise', 'share', 'mask', 'agree', 'reveal', 'sum', 'done', 'aborted', 'failed')),
	mode		text NOT NULL CHECK (mode IN ('active', 'semi_honest')),
	base		bytea NOT NULL CHECK (octet_length(base) = 32),
	c0			bytea NOT NULL CHECK (octet_length(c0) = 32),
	range		float8 NOT NULL CHECK (range > 0),
	levels		bigint NOT NULL CHECK (levels > 0),
	clip		float8 NOT NULL,
	noise_var	bigint NOT NULL,
	aux_noise_var bigint NOT NULL,
	n			integer CHECK (n BETWEEN 3 AND 128),
	t			integer CHECK (t BETWEEN 1 AND n),
	ctx			bytea CHECK (octet_length(ctx) = 32),
	sets		bytea CHECK (octet_length(sets) = 32),
	deadline	timestamptz,
	extensions	integer NOT NULL DEFAULT 0,
	checked		bigint NOT NULL DEFAULT 0,
	excluded	bigint[] NOT NULL DEFAULT '{}',
	aux_sum		bigint[],
	reason		text,
	system_identifier bigint NOT NULL,
	database_oid oid NOT NULL,
	timeline	integer NOT NULL,
	began_at	timestamptz NOT NULL DEFAULT now(),
	ended_at	timestamptz,
	UNIQUE (session_id, round_no, attempt),
	CHECK (state IN ('advertise', 'aborted') OR (n IS NOT NULL AND t IS NOT NULL AND ctx IS NOT NULL)),
	CHECK (state NOT IN ('agree', 'reveal', 'sum', 'done', 'failed') OR sets IS NOT NULL),
	CHECK (clip = 0 AND noise_var = 0 AND aux_noise_var = 0 OR clip = range AND noise_var > 0 AND aux_noise_var >= 0)
);
CREATE UNIQUE INDEX secagg_one_live ON federated.secagg_attempts (session_id, round_no) WHERE state <> 'aborted';
CREATE UNIQUE INDEX secagg_one_reveal ON federated.secagg_attempts (session_id, base)
	WHERE state IN ('reveal', 'sum', 'done', 'failed');
CREATE INDEX ON federated.secagg_attempts (round_id);
CREATE INDEX ON federated.secagg_attempts (state) WHERE state IN ('agree', 'reveal');
COMMENT ON TABLE federated.secagg_attempts IS 'Tries to sum the masked updates of a round';
COMMENT ON COLUMN federated.secagg_attempts.round_no IS 'As Islands count: the round''s number; the evaluation after the last is a round of its own';
COMMENT ON COLUMN federated.secagg_attempts.base IS 'Hash of the model that is trained on: at most one revealed sum each';
COMMENT ON COLUMN federated.secagg_attempts.c0 IS 'Hash of all that is fixed before anybody advertises';
COMMENT ON COLUMN federated.secagg_attempts.range IS 'R: what the largest integer of an update stands for';
COMMENT ON COLUMN federated.secagg_attempts.levels IS 'Q: that integer';
COMMENT ON COLUMN federated.secagg_attempts.clip IS 'Clip norm, where Islands clip and add noise; else 0, as the next two';
COMMENT ON COLUMN federated.secagg_attempts.noise_var IS 'Variance of the noise that each Island adds to each integer';
COMMENT ON COLUMN federated.secagg_attempts.aux_noise_var IS 'Of the noise that it adds to its share of the count; 0 without adaptive clipping';
COMMENT ON COLUMN federated.secagg_attempts.n IS 'Islands in the roster';
COMMENT ON COLUMN federated.secagg_attempts.t IS 'Shares that make a secret';
COMMENT ON COLUMN federated.secagg_attempts.ctx IS 'Hash of c0 and the roster';
COMMENT ON COLUMN federated.secagg_attempts.sets IS 'Hash of ctx, who shared and whose update is summed';
COMMENT ON COLUMN federated.secagg_attempts.deadline IS 'Of the current stage; while updates come in, the round''s counts';
COMMENT ON COLUMN federated.secagg_attempts.extensions IS 'How often the current stage was extended';
COMMENT ON COLUMN federated.secagg_attempts.checked IS 'Reveals that were there when shares were last put together in vain';
COMMENT ON COLUMN federated.secagg_attempts.excluded IS 'Islands left out: earlier attempts of the round failed by their shares';
COMMENT ON COLUMN federated.secagg_attempts.aux_sum IS 'The unmasked sum of the aux values: weights, updates, clamped values, metrics';
COMMENT ON COLUMN federated.secagg_attempts.timeline IS 'Together with cluster and database: where it began, and where alone it goes on before it is revealed';

CREATE TABLE federated.secagg_members (
	attempt_id	bigint NOT NULL REFERENCES federated.secagg_attempts,
	island_id	bigint NOT NULL REFERENCES federated.islands,
	u			integer CHECK (u BETWEEN 1 AND 128),
	pid			bytea NOT NULL CHECK (octet_length(pid) = 16),
	adv			bytea NOT NULL CHECK (octet_length(adv) = 112),
	identity_pk	bytea CHECK (octet_length(identity_pk) = 32),
	signature	bytea CHECK (octet_length(signature) = 64),
	shares_digest bytea CHECK (octet_length(shares_digest) = 32),
	complaints	integer[],
	upload_signature bytea CHECK (octet_length(upload_signature) = 64),
	agreement	bytea CHECK (octet_length(agreement) = 64),
	reveal_digest bytea CHECK (octet_length(reveal_digest) = 32),
	advertised_at timestamptz NOT NULL DEFAULT clock_timestamp(),
	shared_at	timestamptz,
	agreed_at	timestamptz,
	revealed_at	timestamptz,
	PRIMARY KEY (attempt_id, island_id),
	UNIQUE (attempt_id, u),
	UNIQUE (attempt_id, pid),
	CHECK ((shares_digest IS NULL) = (shared_at IS NULL)),
	CHECK ((agreement IS NULL) = (agreed_at IS NULL)),
	CHECK ((reveal_digest IS NULL) = (revealed_at IS NULL))
);
COMMENT ON TABLE federated.secagg_members IS 'Islands of an attempt and what each has said';
COMMENT ON COLUMN federated.secagg_members.u IS 'Place in the roster, from 1, by ascending pid; NULL until it is frozen, and for who came too late';
COMMENT ON COLUMN federated.secagg_members.pid IS 'Name in the attempt: the first half of the hash of the identity key, or random';
COMMENT ON COLUMN federated.secagg_members.adv IS 'Its advertisement: pid, two public keys, a commitment';
COMMENT ON COLUMN federated.secagg_members.signature IS 'Of the advertisement';
COMMENT ON COLUMN federated.secagg_members.complaints IS 'Owners whose envelopes it could not open';
COMMENT ON COLUMN federated.secagg_members.shares_digest IS 'SHA-256 of the envelopes that it sent, which go with the round';
COMMENT ON COLUMN federated.secagg_members.agreement IS 'Its signature under the sets';
COMMENT ON COLUMN federated.secagg_members.reveal_digest IS 'SHA-256 of the shares that it revealed, which go with the round';

CREATE TABLE federated.secagg_keys_seen (
	session_id	uuid NOT NULL REFERENCES federated.sessions,
	key32		bytea NOT NULL CHECK (octet_length(key32) = 32),
	PRIMARY KEY (session_id, key32)
);
COMMENT ON TABLE federated.secagg_keys_seen IS 'Public keys that were advertised: none twice in a session';

CREATE TABLE federated.secagg_envelopes (
	attempt_id	bigint NOT NULL,
	owner		integer NOT NULL,
	holder		integer NOT NULL CHECK (holder <> owner),
	envelope	bytea NOT NULL CHECK (octet_length(envelope) = 94),
	PRIMARY KEY (attempt_id, owner, holder),
	FOREIGN KEY (attempt_id, owner) REFERENCES federated.secagg_members (attempt_id, u),
	FOREIGN KEY (attempt_id, holder) REFERENCES federated.secagg_members (attempt_id, u)
);
COMMENT ON TABLE federated.secagg_envelopes IS 'Sealed shares on their way from owner to holder';

CREATE TABLE federated.secagg_aux (
	attempt_id	bigint NOT NULL,
	u			integer NOT NULL,
	aux			bytea NOT NULL,
	PRIMARY KEY (attempt_id, u),
	FOREIGN KEY (attempt_id, u) REFERENCES federated.secagg_members (attempt_id, u)
);
COMMENT ON TABLE federated.secagg_aux IS 'The masked aux values of each update';

CREATE TABLE federated.secagg_owners (
	attempt_id	bigint NOT NULL REFERENCES federated.secagg_attempts,
	owner		integer NOT NULL,
	disposition	text NOT NULL CHECK (disposition IN ('b', 'sk')),
	PRIMARY KEY (attempt_id, owner),
	UNIQUE (attempt_id, owner, disposition),
	FOREIGN KEY (attempt_id, owner) REFERENCES federated.secagg_members (attempt_id, u)
);
COMMENT ON TABLE federated.secagg_owners IS 'Which secret of each Island that shared may be put together: fixed once, with the set of updates';
COMMENT ON COLUMN federated.secagg_owners.disposition IS 'b: its own mask, its update is summed; sk: its pair masks, it has dropped out';

CREATE TABLE federated.secagg_reveals (
	attempt_id	bigint NOT NULL,
	owner		integer NOT NULL,
	revealer	integer NOT NULL,
	kind		text NOT NULL,
	x			integer NOT NULL,
	share		bytea NOT NULL CHECK (octet_length(share) = 32),
	PRIMARY KEY (attempt_id, owner, revealer),
	CHECK (x = revealer),
	FOREIGN KEY (attempt_id, owner, kind) REFERENCES federated.secagg_owners (attempt_id, owner, disposition),
	FOREIGN KEY (attempt_id, revealer) REFERENCES federated.secagg_members (attempt_id, u)
);
COMMENT ON TABLE federated.secagg_reveals IS 'Shares that Islands gave away: of one secret of each owner';
