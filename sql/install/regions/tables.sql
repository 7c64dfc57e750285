-- Regions: tables.

CREATE TABLE federated.upper_rounds (
	session_id	uuid NOT NULL REFERENCES federated.sessions ON DELETE CASCADE,
	round_no	integer NOT NULL CHECK (round_no >= 0),
	kind		text NOT NULL CHECK (kind IN ('train', 'evaluate')),
	digest		bytea NOT NULL CHECK (octet_length(digest) = 32),
	version_id	bigint REFERENCES federated.model_versions ON DELETE SET NULL,
	round_id	bigint REFERENCES federated.rounds ON DELETE CASCADE,
	asked_at	timestamptz NOT NULL DEFAULT now(),
	PRIMARY KEY (session_id, round_no, kind, digest)
);
-- For the foreign keys: versions and rounds that are deleted are looked up here.
CREATE INDEX ON federated.upper_rounds (version_id) WHERE version_id IS NOT NULL;
CREATE INDEX ON federated.upper_rounds (round_id) WHERE round_id IS NOT NULL;
COMMENT ON TABLE federated.upper_rounds IS
	'Rounds of the parent coordinator in which this region takes part. Repeated requests get the same response';
COMMENT ON COLUMN federated.upper_rounds.session_id IS 'The region''s own session';
COMMENT ON COLUMN federated.upper_rounds.round_no IS 'Round number at the parent coordinator';
COMMENT ON COLUMN federated.upper_rounds.digest IS 'Of the model that the round begins with; another one makes it another round';
COMMENT ON COLUMN federated.upper_rounds.version_id IS 'That model, as it was received';
COMMENT ON COLUMN federated.upper_rounds.round_id IS 'The region''s round; NULL: it has not begun';
