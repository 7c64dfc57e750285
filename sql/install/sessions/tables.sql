-- Sessions: tables.

CREATE TABLE federated.config_keys (
	key				text PRIMARY KEY,
	type			text NOT NULL CHECK (type IN ('integer', 'number', 'boolean', 'text', 'object', 'array')),
	minimum			numeric,
	exclusive		boolean NOT NULL DEFAULT false,
	maximum			numeric,
	choices			text[],
	default_value	jsonb,
	description		text NOT NULL
);
COMMENT ON TABLE federated.config_keys IS 'Keys of a session''s config';
COMMENT ON COLUMN federated.config_keys.exclusive IS 'Whether the minimum itself is not allowed';
COMMENT ON COLUMN federated.config_keys.default_value IS 'Used when the key is not given and the algorithm does not set it; NULL: stays unset';

CREATE TABLE federated.config_conflicts (
	id			integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	stage		text NOT NULL,
	key			text NOT NULL,
	condition	jsonpath NOT NULL,
	allowed		text NOT NULL,
	private		boolean NOT NULL DEFAULT false
);
COMMENT ON TABLE federated.config_conflicts IS 'Values that a config key cannot have beside those of others';
COMMENT ON COLUMN federated.config_conflicts.stage IS 'When it is checked; of each stage the first one is reported. idle: never refused, but told';
COMMENT ON COLUMN federated.config_conflicts.condition IS
	'When the value is refused. $ is the completed config; $.given what the caller wrote, $.rule and $.step the rows of its aggregation and server_optimizer';
COMMENT ON COLUMN federated.config_conflicts.allowed IS 'What is allowed instead; {key} stands for the value of another key';
COMMENT ON COLUMN federated.config_conflicts.private IS 'Whether differential privacy is the reason, which allowed then explains';

CREATE TABLE federated.algorithms (
	name		text PRIMARY KEY,
	settings	jsonb NOT NULL,
	description	text NOT NULL
);
COMMENT ON TABLE federated.algorithms IS 'Algorithms: presets of config keys';

CREATE TABLE federated.server_optimizers (
	name		text PRIMARY KEY,
	states		text[] NOT NULL,
	private		boolean NOT NULL DEFAULT false,
	description	text NOT NULL,
	settings	jsonb NOT NULL DEFAULT '{}',
	reports		text[] NOT NULL DEFAULT '{}',
	correction	text CHECK (correction IN ('control', 'drift'))
);
COMMENT ON TABLE federated.server_optimizers IS 'Server optimizers: how the coordinator applies the aggregated update';
COMMENT ON COLUMN federated.server_optimizers.states IS 'Model-sized state vectors that it keeps between rounds';
COMMENT ON COLUMN federated.server_optimizers.private IS 'Whether it supports differential privacy, by reading only the noisy mean of the updates';
COMMENT ON COLUMN federated.server_optimizers.settings IS 'Config keys that it reads, with their defaults; null: no default';
COMMENT ON COLUMN federated.server_optimizers.reports IS 'Metrics that each update must include, as JSON paths';
COMMENT ON COLUMN federated.server_optimizers.correction IS
	'Gradient correction on the Islands: the global control variate minus their own (control), or minus their own drift'
	' (drift); NULL: none';

CREATE TABLE federated.aggregation_rules (
	name		text PRIMARY KEY,
	measures	text CHECK (measures IN ('norms', 'reports', 'distances', 'products')),
	combine		text NOT NULL,
	settings	jsonb NOT NULL DEFAULT '{}',
	description	text NOT NULL,
	reports		text[] NOT NULL DEFAULT '{}',
	remembers	boolean NOT NULL DEFAULT false,
	robust		boolean NOT NULL DEFAULT false
);
COMMENT ON TABLE federated.aggregation_rules IS 'Aggregation rules: how updates are weighted and combined';
COMMENT ON COLUMN federated.aggregation_rules.measures IS 'Input to the weighting of updates: their norms, reported metrics, pairwise distances or pairwise dot products; NULL: only sample counts';
COMMENT ON COLUMN federated.aggregation_rules.combine IS 'How values combine, coordinate by coordinate';
COMMENT ON COLUMN federated.aggregation_rules.reports IS 'Metrics that each update must include, as JSON paths';
COMMENT ON COLUMN federated.aggregation_rules.robust IS 'Whether it is Byzantine-robust';
COMMENT ON COLUMN federated.aggregation_rules.remembers IS 'Whether it starts from the previous round''s aggregated update';
COMMENT ON COLUMN federated.aggregation_rules.settings IS 'Config keys that it reads, with their defaults; null: no default';

CREATE TABLE federated.sessions (
	id				uuid PRIMARY KEY DEFAULT gen_random_uuid(),
	name			text NOT NULL CHECK (name <> '' AND length(name) <= 200),
	workload_id		bigint NOT NULL REFERENCES federated.workloads,
	status			text NOT NULL DEFAULT 'recruiting'
					CHECK (status IN ('recruiting', 'training', 'paused', 'completed', 'failed', 'cancelled')),
	total_rounds	integer NOT NULL CHECK (total_rounds >= 0),
	current_round	integer NOT NULL DEFAULT 0,
	config			jsonb NOT NULL,
	owner_role		text NOT NULL,
	base_version_id	bigint NOT NULL REFERENCES federated.model_versions,
	current_version_id bigint NOT NULL REFERENCES federated.model_versions,
	best_version_id	bigint REFERENCES federated.model_versions,
	result_version_id bigint REFERENCES federated.model_versions,
	best_value		double precision,
	rounds_since_best integer NOT NULL DEFAULT 0,
	stop_reason		text,
	reason			text,
	seed			bigint NOT NULL,
	created_at		timestamptz NOT NULL DEFAULT now(),
	started_at		timestamptz,
	finished_at		timestamptz,
	recruit_deadline timestamptz,
	silence_from	timestamptz NOT NULL DEFAULT now(),
	paused_at		timestamptz,
	paused_from		text CHECK (paused_from IN ('recruiting', 'training')),
	system_identifier bigint NOT NULL,
	database_oid	oid NOT NULL,
	timeline		integer NOT NULL,
	books_checked	text,
	failures		integer NOT NULL DEFAULT 0,
	retry_after		timestamptz,
	last_error		text,
	remembered_round integer NOT NULL DEFAULT 0,
	upper_session	uuid UNIQUE,
	upper_island	text,
	restores		integer NOT NULL DEFAULT 0,
	given			jsonb,
	outage_time		interval NOT NULL DEFAULT '0',
	best_value_screened boolean NOT NULL DEFAULT false,
	kind			text CHECK (kind IN ('training', 'evaluation', 'fold', 'left_out')),
	rules			jsonb,
	reason_code		text,
	stop_code		text,
	queued_after	uuid,
	auto_settings	jsonb,
	CHECK ((status = 'paused') = (paused_from IS NOT NULL))
);
CREATE INDEX ON federated.sessions (status) WHERE status IN ('recruiting', 'training');
CREATE INDEX ON federated.sessions (id) WHERE NOT best_value_screened;
CREATE INDEX ON federated.sessions (workload_id);
COMMENT ON TABLE federated.sessions IS 'Sessions. status: recruiting, training, paused, completed, failed, cancelled';
COMMENT ON COLUMN federated.sessions.config IS 'Complete config: defaults, the algorithm''s preset and the keys that were specified';
COMMENT ON COLUMN federated.sessions.kind IS
	'training, evaluation (zero rounds), or the training of a cross-validation: fold or left_out';
COMMENT ON COLUMN federated.sessions.rules IS
	'Inputs of the decision about its result, fixed at the start';
COMMENT ON COLUMN federated.sessions.reason_code IS 'Stable code of reason, or of its last part';
COMMENT ON COLUMN federated.sessions.stop_code IS 'Stable code of stop_reason';
COMMENT ON COLUMN federated.sessions.queued_after IS 'Part of the same validation that must end before this one begins';
COMMENT ON COLUMN federated.sessions.auto_settings IS 'The settings that config key auto_settings chose, and why';
COMMENT ON COLUMN federated.sessions.given IS 'Config keys that were specified';
COMMENT ON COLUMN federated.sessions.current_version_id IS 'Version that the next round starts from';
COMMENT ON COLUMN federated.sessions.best_version_id IS 'Version with the best evaluation so far';
COMMENT ON COLUMN federated.sessions.best_value IS 'Best value of best_metric so far; NULL if fewer than three Islands reported it.'
	' Read federated.session_list.best_value instead';
COMMENT ON COLUMN federated.sessions.best_value_screened IS 'Whether best_value was checked against the round that measured it; until then it is NULL';
COMMENT ON COLUMN federated.sessions.last_error IS 'A fixed text while its steps fail, never the error message.'
	' Read federated.session_list.last_error instead';
COMMENT ON COLUMN federated.sessions.stop_reason IS 'Why training stops before total_rounds, always without metric values.'
	' Read federated.session_list.stop_reason instead';
COMMENT ON COLUMN federated.sessions.reason IS 'Why it failed, was cancelled or is paused, or why it completed early,'
	' always without metric values and the reasons of drop-outs. Read federated.session_list.reason instead';
COMMENT ON COLUMN federated.sessions.silence_from IS
	'Earliest time from which missing heartbeats count: the start, a resume, or the end of a downtime';
COMMENT ON COLUMN federated.sessions.outage_time IS
	'Time by which outages have extended its deadlines since its last round opened; at most federated.outage_timeout';
COMMENT ON COLUMN federated.sessions.system_identifier IS 'Cluster in which it runs; elsewhere it waits for an operator';
COMMENT ON COLUMN federated.sessions.remembered_round IS 'Latest round that an Island reported but the coordinator had lost in a restore';
COMMENT ON COLUMN federated.sessions.restores IS 'Number of restores that only its own Islands detected. Each is treated'
	' like a new timeline';
COMMENT ON COLUMN federated.sessions.upper_session IS
	'Session of the parent coordinator in which this region takes part; NULL for an ordinary session';
COMMENT ON COLUMN federated.sessions.upper_island IS 'Island name of this region in upper_session';
COMMENT ON COLUMN federated.sessions.books_checked IS 'Cluster, database and timeline for which an administrator last confirmed the number of lost privacy charges';
COMMENT ON COLUMN federated.sessions.retry_after IS 'Earliest time of the next step, after an error or a lock conflict';

CREATE TABLE federated.session_details (
	session_id	uuid PRIMARY KEY REFERENCES federated.sessions ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
	reason		text,
	stop_reason	text,
	best_value	double precision,
	last_error	text
);
COMMENT ON TABLE federated.session_details IS 'Full values of the columns of federated.sessions that Islands may not read in full. The texts are NULL where that table has the full text';

CREATE TABLE federated.session_requests (
	caller		text,
	request_key	text,
	digest		bytea NOT NULL,
	session_id	uuid NOT NULL REFERENCES federated.sessions ON DELETE CASCADE,
	PRIMARY KEY (caller, request_key)
);
CREATE INDEX ON federated.session_requests (session_id);
COMMENT ON TABLE federated.session_requests IS 'Requests that started a session, so that a repeated one does not start another';

CREATE TABLE federated.participants (
	session_id		uuid NOT NULL REFERENCES federated.sessions,
	island_id		bigint NOT NULL REFERENCES federated.islands,
	status			text NOT NULL DEFAULT 'invited'
					CHECK (status IN ('invited', 'training', 'gradient_sent', 'dropped', 'completed')),
	reason			text,
	left_at			timestamptz,
	total_samples	bigint,
	joined_at		timestamptz NOT NULL DEFAULT now(),
	rounds_completed integer NOT NULL DEFAULT 0,
	most_samples	bigint,
	last_update_id	bigint,
	measured_update_id bigint,
	remembered_round integer,
	is_external		boolean,
	PRIMARY KEY (session_id, island_id)
) WITH (fillfactor = 80);
CREATE INDEX ON federated.participants (island_id);
COMMENT ON TABLE federated.participants IS
	'Islands in sessions. status: invited, training, gradient_sent, dropped, completed';
COMMENT ON COLUMN federated.participants.is_external IS 'In a session of zero rounds: whether it is outside the lineage of the version, and so evaluates all its rows';
COMMENT ON COLUMN federated.participants.reason IS 'Why it is dropped';
COMMENT ON COLUMN federated.participants.left_at IS 'Time when it left permanently; NULL while it may still return';
COMMENT ON COLUMN federated.participants.total_samples IS 'Sample count of its data: as declared, or else as reported'
	' with its last update';
COMMENT ON COLUMN federated.participants.rounds_completed IS 'Number of closed training rounds that include an update from it';
COMMENT ON COLUMN federated.participants.most_samples IS 'Largest sample count that it reported in those rounds';
COMMENT ON COLUMN federated.participants.last_update_id IS 'Its last update or evaluation in a round that has ended';
COMMENT ON COLUMN federated.participants.remembered_round IS 'Latest round that it reported but the coordinator had lost';
COMMENT ON COLUMN federated.participants.measured_update_id IS 'The last one whose contribution was measured';

CREATE TABLE federated.rounds (
	id				bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	session_id		uuid NOT NULL REFERENCES federated.sessions,
	round_no		integer NOT NULL,
	kind			text NOT NULL CHECK (kind IN ('train', 'evaluate')),
	state			text NOT NULL DEFAULT 'open' CHECK (state IN ('open', 'aggregating', 'closed', 'abandoned')),
	base_version_id	bigint NOT NULL REFERENCES federated.model_versions,
	result_version_id bigint REFERENCES federated.model_versions,
	relation		name,
	unlogged		boolean NOT NULL DEFAULT false,
	deadline		timestamptz NOT NULL,
	extensions		integer NOT NULL DEFAULT 0,
	opened_at		timestamptz NOT NULL DEFAULT now(),
	frozen_at		timestamptz,
	closed_at		timestamptz,
	total_samples	bigint,
	evaluation		jsonb NOT NULL DEFAULT '{}',
	training		jsonb NOT NULL DEFAULT '{}',
	chunk_slices	integer CHECK (chunk_slices > 0),
	timings			jsonb NOT NULL DEFAULT '{}',
	sampling_rate	float8 NOT NULL DEFAULT 1 CHECK (sampling_rate > 0 AND sampling_rate <= 1),
	weighed			boolean NOT NULL DEFAULT false,
	tasks_given		integer,
	updates_accepted integer,
	few_reports		text[],
	compares		boolean NOT NULL DEFAULT false
);
-- A session compares its result again when the current version changes, once with each version.
CREATE UNIQUE INDEX rounds_once ON federated.rounds (session_id, round_no, kind, (CASE WHEN compares THEN base_version_id ELSE 0 END));
CREATE INDEX ON federated.rounds (session_id) WHERE state IN ('open', 'aggregating');
CREATE INDEX ON federated.rounds (session_id) WHERE few_reports IS NULL;
-- For the foreign keys: a workload is deleted with its versions, of which there may be thousands.
CREATE INDEX ON federated.rounds (base_version_id);
CREATE INDEX ON federated.rounds (result_version_id) WHERE result_version_id IS NOT NULL;
COMMENT ON TABLE federated.rounds IS 'Rounds of sessions, with timings, and with sums and mean metrics if they cover at'
	' least three Islands. federated.round_list has everything that the caller may see';
COMMENT ON COLUMN federated.rounds.base_version_id IS 'Version that the Islands receive and evaluate';
COMMENT ON COLUMN federated.rounds.result_version_id IS 'Version that aggregation makes';
COMMENT ON COLUMN federated.rounds.relation IS 'Table in schema federated that holds the pages of its small updates; large ones have their own';
COMMENT ON COLUMN federated.rounds.evaluation IS 'Metrics of the received version on the Islands'' validation data: means weighted by the evaluated examples, whose sum is num_examples, or else by samples. With the key pooled_cases they are pooled from counts.'
	' Omits metrics that fewer than three Islands reported. Read federated.round_list.evaluation instead';
COMMENT ON COLUMN federated.rounds.total_samples IS 'Sum of the sample counts of the accepted updates; NULL if there are fewer than three.'
	' Read federated.round_list.total_samples instead';
COMMENT ON COLUMN federated.rounds.chunk_slices IS 'Slices of the result that one transaction makes, fixed when the round is frozen';
COMMENT ON COLUMN federated.rounds.timings IS 'Seconds from opening to the first update (waiting), to the freeze (collecting), from there to the close (closing), and, summed over processes, of aggregating and writing';
COMMENT ON COLUMN federated.rounds.sampling_rate IS 'Probability that a participant is sampled, if sampling is secret; otherwise 1';
COMMENT ON COLUMN federated.rounds.weighed IS 'Whether a rule that compares updates has assigned their weights';
COMMENT ON COLUMN federated.rounds.compares IS 'Whether it evaluates the workload''s current version, to compare it with the session''s result';
COMMENT ON COLUMN federated.rounds.tasks_given IS 'Number of Islands that were given a task; NULL until the round ends,'
	' and if sampling is secret';
COMMENT ON COLUMN federated.rounds.updates_accepted IS 'Updates that it accepted; NULL like tasks_given';
COMMENT ON COLUMN federated.rounds.few_reports IS 'NULL until the round has ended, then always empty.'
	' Read federated.round_list.few_reports instead';
COMMENT ON COLUMN federated.rounds.training IS 'Metrics of the local training: means weighted by samples.'
	' Omits metrics that fewer than three Islands reported. Read federated.round_list.training instead';

CREATE TABLE federated.round_details (
	round_id	bigint PRIMARY KEY REFERENCES federated.rounds ON DELETE CASCADE DEFERRABLE INITIALLY DEFERRED,
	total_samples bigint,
	evaluation	jsonb NOT NULL,
	training	jsonb NOT NULL,
	few_reports	text[]
);
COMMENT ON TABLE federated.round_details IS 'Sums and means of rounds, including those over fewer than three Islands, which federated.rounds omits. Only for rounds that have such values';

CREATE TABLE federated.tasks (
	round_id	bigint NOT NULL REFERENCES federated.rounds,
	island_id	bigint NOT NULL REFERENCES federated.islands,
	state		text NOT NULL DEFAULT 'assigned' CHECK (state IN ('assigned', 'done', 'declined', 'dropped')),
	reason		text,
	assigned_at	timestamptz NOT NULL DEFAULT now(),
	fetched_at	timestamptz,
	finished_at	timestamptz,
	given_round_id bigint REFERENCES federated.rounds,
	reserves_epsilon boolean NOT NULL DEFAULT false,
	retries		integer NOT NULL DEFAULT 0,
	PRIMARY KEY (round_id, island_id)
);
CREATE INDEX ON federated.tasks (island_id) WHERE state = 'assigned';
CREATE INDEX ON federated.tasks (island_id, round_id) WHERE state = 'dropped';
CREATE UNIQUE INDEX ON federated.tasks (given_round_id, island_id) WHERE given_round_id IS NOT NULL;
COMMENT ON TABLE federated.tasks IS 'The selected Islands of each round, with the state of their tasks';
COMMENT ON COLUMN federated.tasks.reason IS 'Why it was declined or dropped';
COMMENT ON COLUMN federated.tasks.retries IS 'How often it was offered again after a decline, apart from extensions';
COMMENT ON COLUMN federated.tasks.fetched_at IS 'When the Island first received it';
COMMENT ON COLUMN federated.tasks.reserves_epsilon IS
	'With record-level privacy: whether the Island may have charged this round to its own ledger';
COMMENT ON COLUMN federated.tasks.given_round_id IS 'Earlier round in which the task was issued, and whose model it uses;'
	' NULL: this round';

-- One statement writes all rows of a round. With room for a second version of each, it need not touch the indexes.
CREATE TABLE federated.updates (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	round_id	bigint NOT NULL REFERENCES federated.rounds,
	island_id	bigint NOT NULL REFERENCES federated.islands,
	state		text NOT NULL CHECK (state IN ('uploading', 'accepted', 'abandoned', 'lost')),
	digest		bytea NOT NULL CHECK (octet_length(digest) = 32),
	vector_id	bigint REFERENCES federated.vectors ON DELETE SET NULL,
	num_samples	bigint CHECK (num_samples > 0),
	metrics		jsonb NOT NULL DEFAULT '{}',
	began_at	timestamptz NOT NULL DEFAULT now(),
	accepted_at	timestamptz,
	norm		double precision,
	position	integer,
	weight		double precision,
	counted_samples	bigint CHECK (counted_samples <= num_samples),
	account_id	bigint REFERENCES federated.accounts,
	cosine		double precision,
	norm_share	double precision,
	leave_one_out double precision,
	secagg_attempt integer,
	-- Masked ones carry their weights in them, and an evaluation, which has no norm, needs none.
	CHECK (state <> 'accepted' OR num_samples IS NOT NULL OR secagg_attempt IS NOT NULL OR norm IS NULL)
) WITH (fillfactor = 45);
-- Exactly once: one update of an Island in a round is alive.
CREATE UNIQUE INDEX updates_one_alive ON federated.updates (round_id, island_id) WHERE state IN ('uploading', 'accepted');
CREATE INDEX ON federated.updates (island_id);
-- For the foreign key, and whatever reads all updates of a round: the unique index has only those that are alive.
CREATE INDEX ON federated.updates (round_id);
-- For the metrics: few updates end so.
CREATE INDEX ON federated.updates (state) WHERE state IN ('abandoned', 'lost');
-- For the foreign key: a vector that goes is looked up here.
CREATE INDEX ON federated.updates (vector_id) WHERE vector_id IS NOT NULL;
COMMENT ON TABLE federated.updates IS 'Updates of Islands: state, samples, metrics, norm and contribution';
COMMENT ON COLUMN federated.updates.state IS
	'uploading or accepted; abandoned: restarted with different content; lost: unlogged and lost in a crash';
COMMENT ON COLUMN federated.updates.digest IS 'SHA-256 over the SHA-256 of every slice, as sent; of a masked update the hash of its manifest';
COMMENT ON COLUMN federated.updates.secagg_attempt IS 'Attempt of secure aggregation that it belongs to; NULL: it is not masked';
COMMENT ON COLUMN federated.updates.vector_id IS 'Its pages, while the round has them; NULL for an evaluation';
COMMENT ON COLUMN federated.updates.norm IS 'L2 norm of the delta, for rules that bound or compare norms; NULL for an evaluation';
COMMENT ON COLUMN federated.updates.position IS 'Place in the frozen set: participants in bytewise order of host_id';
COMMENT ON COLUMN federated.updates.num_samples IS 'Sample count that the Island reported';
COMMENT ON COLUMN federated.updates.weight IS 'Weight in the combination, fixed with the set';
COMMENT ON COLUMN federated.updates.counted_samples IS 'Sample count used for weighting and payment: the reported count, up to the Island''s approved cap';
COMMENT ON COLUMN federated.updates.account_id IS 'Account that is paid for it; fixed with the set';
COMMENT ON COLUMN federated.updates.cosine IS 'Cosine similarity between the update and the aggregated update';
COMMENT ON COLUMN federated.updates.norm_share IS 'Its weighted norm over the sum of all; unweighted where the aggregation ignores weights';
COMMENT ON COLUMN federated.updates.leave_one_out IS 'How far the mean would move without it, over the norm of the mean; NULL for other aggregations and for a single update';

CREATE TABLE federated.rejections (
	id			bigint GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	at			timestamptz NOT NULL DEFAULT clock_timestamp(),
	round_id	bigint,
	session_id	uuid,
	island_id	bigint REFERENCES federated.islands,
	reason		text NOT NULL,
	detail		text
);
CREATE INDEX ON federated.rejections (session_id);
COMMENT ON TABLE federated.rejections IS 'Rejected updates and slices, with the reason';

CREATE TABLE federated.chunks (
	round_id		bigint NOT NULL REFERENCES federated.rounds ON DELETE CASCADE,
	first_slice		integer NOT NULL,
	slices			integer NOT NULL,
	began_at		timestamptz NOT NULL,
	finished_at		timestamptz NOT NULL,
	compute_seconds	float8 NOT NULL,
	write_seconds	float8 NOT NULL,
	pid				integer NOT NULL,
	PRIMARY KEY (round_id, first_slice)
);
COMMENT ON TABLE federated.chunks IS 'Chunks of a running aggregation, with the time that each took';
COMMENT ON COLUMN federated.chunks.compute_seconds IS 'Reading the updates and computing';
COMMENT ON COLUMN federated.chunks.write_seconds IS 'Writing the result''s pages';

CREATE TABLE federated.measures (
	round_id	bigint NOT NULL REFERENCES federated.rounds ON DELETE CASCADE,
	slice_no	integer NOT NULL,
	sums		float8[] NOT NULL,
	PRIMARY KEY (round_id, slice_no)
);
COMMENT ON TABLE federated.measures IS 'Distances or products of each two updates of a round, over one slice, until it is decided what each update counts';
COMMENT ON COLUMN federated.measures.sums IS 'Of updates i <= j in participant order: the upper half of a matrix, row by row';

CREATE TABLE federated.optimizer_states (
	round_id	bigint NOT NULL REFERENCES federated.rounds,
	position	integer NOT NULL CHECK (position > 0),
	vector_id	bigint NOT NULL REFERENCES federated.vectors ON DELETE CASCADE,
	PRIMARY KEY (round_id, position)
);
CREATE INDEX ON federated.optimizer_states (vector_id);
COMMENT ON TABLE federated.optimizer_states IS 'Vectors of the server''s optimiser as a round leaves them';
COMMENT ON COLUMN federated.optimizer_states.position IS 'Which of the optimiser''s states it is: place in federated.server_optimizers.states';

CREATE TABLE federated.worker_runs (
	singleton	boolean PRIMARY KEY DEFAULT true CHECK (singleton),
	seen_at		timestamptz NOT NULL,
	step_of		uuid,
	well_at		timestamptz,
	nodes_asked_at timestamptz,
	nodes_well_at timestamptz,
	refusals_at	timestamptz
) WITH (fillfactor = 50);
COMMENT ON TABLE federated.worker_runs IS 'When a worker last ran; what happened while none did is nobody''s fault';
COMMENT ON COLUMN federated.worker_runs.well_at IS 'When it last found room on all disks, and free connections';
COMMENT ON COLUMN federated.worker_runs.nodes_asked_at IS 'When it last looked whether the nodes of Citus can be reached, for a session that needs them';
COMMENT ON COLUMN federated.worker_runs.nodes_well_at IS 'When it last found them all';
COMMENT ON COLUMN federated.worker_runs.refusals_at IS 'When it last looked for old refusals';
COMMENT ON COLUMN federated.worker_runs.step_of IS 'Session whose step the worker takes, where no step of it has had a result since the worker started';

CREATE TABLE federated.homes (
	id			integer GENERATED ALWAYS AS IDENTITY PRIMARY KEY,
	data_directory text NOT NULL,
	timeline	integer NOT NULL,
	restored	boolean NOT NULL,
	reason		text NOT NULL,
	noticed_at	timestamptz NOT NULL DEFAULT now(),
	noticed_by	text NOT NULL
);
COMMENT ON TABLE federated.homes IS 'Servers on which this database has run: a row for each data directory, timeline or detected restore';
COMMENT ON COLUMN federated.homes.data_directory IS 'See federated.data_directory()';
COMMENT ON COLUMN federated.homes.timeline IS 'Timeline of PostgreSQL';
COMMENT ON COLUMN federated.homes.restored IS 'Whether an earlier state may have come back, without a new timeline';
