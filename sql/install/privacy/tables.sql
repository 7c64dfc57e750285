-- Differential privacy: tables.

CREATE TABLE federated.session_privacy (
	session_id		uuid PRIMARY KEY REFERENCES federated.sessions,
	participants	integer NOT NULL CHECK (participants > 0),
	delta			float8 NOT NULL CHECK (delta > 0 AND delta < 1),
	divisor			float8 NOT NULL CHECK (divisor > 0),
	first_clip_norm	float8 NOT NULL CHECK (first_clip_norm > 0),
	count_noise		float8 CHECK (count_noise > 0),
	settled_at		timestamptz NOT NULL DEFAULT clock_timestamp()
);
COMMENT ON TABLE federated.session_privacy IS 'Parameters of a differentially private session that are fixed when its'
	' training starts';
COMMENT ON COLUMN federated.session_privacy.participants IS 'max_participants where it was given, otherwise the participants when training started: what delta is small against';
COMMENT ON COLUMN federated.session_privacy.divisor IS 'What each noised sum is divided by, whoever takes part';
COMMENT ON COLUMN federated.session_privacy.first_clip_norm IS 'Clip norm of the first round, and of all without adaptive clipping';
COMMENT ON COLUMN federated.session_privacy.count_noise IS 'Standard deviation of the noise on the count of updates within the clip norm; NULL without adaptive clipping';

CREATE TABLE federated.privacy_charges (
	id				bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	session_id		uuid NOT NULL REFERENCES federated.sessions,
	round_id		bigint REFERENCES federated.rounds,
	round_no		integer NOT NULL,
	version_id		bigint UNIQUE REFERENCES federated.model_versions,
	charged_at		timestamptz NOT NULL DEFAULT clock_timestamp(),
	mechanism		text NOT NULL CHECK (mechanism IN ('central', 'local', 'distributed')),
	noise_multiplier float8 NOT NULL CHECK (noise_multiplier > 0),
	update_noise_multiplier float8 NOT NULL CHECK (update_noise_multiplier > 0),
	clip_norm		float8 NOT NULL CHECK (clip_norm > 0),
	grid			float8 NOT NULL CHECK (grid > 0),
	noise_variance	bigint NOT NULL CHECK (noise_variance > 0),
	divisor			float8 NOT NULL CHECK (divisor > 0),
	sampling		text NOT NULL CHECK (sampling IN ('none', 'poisson', 'fixed')),
	sampling_rate	float8 NOT NULL CHECK (sampling_rate > 0 AND sampling_rate <= 1),
	cohort			integer NOT NULL CHECK (cohort >= 0),
	delta			float8 NOT NULL CHECK (delta > 0 AND delta < 1),
	count_noise		float8 CHECK (count_noise > 0),
	released_fraction float8 CHECK (released_fraction BETWEEN 0 AND 1),
	insecure_seed	boolean NOT NULL DEFAULT false,
	lost			boolean NOT NULL DEFAULT false,
	CHECK (lost OR (round_id IS NOT NULL AND version_id IS NOT NULL)),
	CHECK (sampling <> 'none' OR sampling_rate = 1)
);
CREATE INDEX ON federated.privacy_charges (session_id, id);
CREATE INDEX ON federated.privacy_charges (round_id, id);
COMMENT ON TABLE federated.privacy_charges IS
	'Append-only log of privacy charges, with everything that their epsilon depends on';
COMMENT ON COLUMN federated.privacy_charges.round_id IS 'The charged round; NULL for one that may have been lost in a restore';
COMMENT ON COLUMN federated.privacy_charges.version_id IS 'Version that the noised result becomes: a round that is frozen again makes another and is charged again';
COMMENT ON COLUMN federated.privacy_charges.mechanism IS 'Who adds the noise: the coordinator (central), each Island by itself (local), or the Islands together (distributed)';
COMMENT ON COLUMN federated.privacy_charges.noise_multiplier IS 'What the accountant counts: of all that the round releases together';
COMMENT ON COLUMN federated.privacy_charges.update_noise_multiplier IS 'Of the sum of updates alone; larger than noise_multiplier with adaptive clipping, whose count is released beside it';
COMMENT ON COLUMN federated.privacy_charges.clip_norm IS 'L2 norm to which each update was clipped';
COMMENT ON COLUMN federated.privacy_charges.grid IS 'One step of the integers that are summed and noised';
COMMENT ON COLUMN federated.privacy_charges.noise_variance IS 'Of the discrete Gaussian, in squared steps of the grid';
COMMENT ON COLUMN federated.privacy_charges.divisor IS 'What the noised sum is divided by';
COMMENT ON COLUMN federated.privacy_charges.sampling IS 'How the round''s Islands were drawn, where privacy gains from it';
COMMENT ON COLUMN federated.privacy_charges.sampling_rate IS 'Probability of an Island to be drawn; 1 where nothing is gained';
COMMENT ON COLUMN federated.privacy_charges.cohort IS 'Updates that went in; for the administrator alone where Islands are drawn';
COMMENT ON COLUMN federated.privacy_charges.count_noise IS 'Standard deviation of the noise on the count of updates within the clip norm; NULL without adaptive clipping';
COMMENT ON COLUMN federated.privacy_charges.released_fraction IS 'That count, noised, as a share; NULL until the round is closed, and without adaptive clipping';
COMMENT ON COLUMN federated.privacy_charges.insecure_seed IS 'The noise came from a test seed and protects nobody';
COMMENT ON COLUMN federated.privacy_charges.lost IS 'Whether an administrator charged it for a round that may have been'
	' lost in a restore';

CREATE TABLE federated.privacy_participants (
	charge_id	bigint NOT NULL REFERENCES federated.privacy_charges,
	island_id	bigint NOT NULL REFERENCES federated.islands,
	PRIMARY KEY (charge_id, island_id)
);
CREATE INDEX ON federated.privacy_participants (island_id);
COMMENT ON TABLE federated.privacy_participants IS 'Append-only: the Islands whose updates went into each charge';

-- No foreign keys: a charge outlives its session, and its workload can come back from the trash.
CREATE TABLE federated.record_charges (
	session_id	uuid PRIMARY KEY,
	workload_id	bigint NOT NULL,
	plan		jsonb NOT NULL,
	rounds		integer NOT NULL CHECK (rounds >= 0),
	last_round	integer
);
CREATE INDEX ON federated.record_charges (workload_id);
COMMENT ON TABLE federated.record_charges IS 'Rounds that each session with record-level privacy was charged';
COMMENT ON COLUMN federated.record_charges.plan IS 'dp_record of the session''s config';
COMMENT ON COLUMN federated.record_charges.rounds IS
	'Training rounds in which an upload began, those reserved when the session was deleted, and those charged as lost';
COMMENT ON COLUMN federated.record_charges.last_round IS 'Latest round that was charged';

CREATE TYPE federated.privacy_cost AS (noise_multiplier float8, sampling_rate float8, sampling text, rounds bigint, exact boolean);
COMMENT ON TYPE federated.privacy_cost IS
	'So many rounds with the same noise and the same sampling; exact: whether the exact curve of the Gaussian mechanism holds for them';

CREATE TYPE federated.spent_privacy AS (rounds bigint, epsilon float8, method text, rdp_order float8);
COMMENT ON TYPE federated.spent_privacy IS 'Rounds that were charged, what they cost together, and how that was worked out';

-- Before a session is started

CREATE TYPE federated.privacy_plan AS (epsilon float8, method text, rdp_order float8, delta float8, odds_factor float8,
	best_posterior float8, noise_std_sum float8, noise_std_mean float8, statement text, warning text, notices text[],
	noise_length float8, longest_step float8);
COMMENT ON TYPE federated.privacy_plan IS 'Privacy budget that a session would spend, with an explanation';
