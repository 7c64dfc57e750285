-- After 0.5.0: changes of tables, and functions whose name, arguments or result changed.
ALTER TABLE federated.tasks ADD COLUMN reserves_epsilon boolean NOT NULL DEFAULT false;
ALTER TABLE federated.sessions
	ADD COLUMN kind text CHECK (kind IN ('training', 'evaluation', 'fold', 'left_out')), ADD COLUMN rules jsonb,
	ADD COLUMN reason_code text, ADD COLUMN stop_code text, ADD COLUMN queued_after uuid;
CREATE INDEX ON federated.sessions (workload_id);
ALTER TABLE federated.model_versions
	ADD COLUMN kind text CHECK (kind IN ('import', 'training', 'fold', 'left_out', 'unknown')),
	ADD COLUMN converged boolean;
CREATE INDEX ON federated.model_versions (workload_id) WHERE kind IS NULL;
ALTER TABLE federated.aggregation_rules ADD COLUMN robust boolean NOT NULL DEFAULT false;
CREATE TABLE federated.metric_catalog (
	name		text PRIMARY KEY,
	label		text NOT NULL,
	goal		text CHECK (goal IN ('max', 'min')),
	place		integer,
	is_metric	boolean NOT NULL DEFAULT true
);
CREATE TABLE federated.session_outcomes (
	session_id	uuid PRIMARY KEY REFERENCES federated.sessions ON DELETE CASCADE,
	reasons		jsonb NOT NULL,
	decision	jsonb
);
CREATE TABLE federated.kept_trainers (
	session_id	uuid,
	site		text,
	members		bigint,
	workload_id	bigint NOT NULL REFERENCES federated.workloads ON DELETE CASCADE,
	PRIMARY KEY (session_id, site)
);
CREATE INDEX ON federated.kept_trainers (workload_id);
CREATE TABLE federated.kept_estimates (
	workload_id	bigint REFERENCES federated.workloads ON DELETE CASCADE,
	version		integer,
	source		text,
	owner_role	text,
	estimate	jsonb NOT NULL,
	PRIMARY KEY (workload_id, version, source)
);
DROP FUNCTION IF EXISTS federated.check_token, federated.check_device_token;
DROP FUNCTION IF EXISTS federated.too_few_left, federated.target_reached, federated.too_many_declined,
	federated.eligibility, federated.session_notices, federated.record_notices, federated.objection_by_base,
	federated.objection_by_current, federated.unevaluated_result, federated.left_out,
	federated.idle_keys, federated.session_idle_keys, federated.ready_participants, federated.readmit_participants;

ALTER TABLE federated.heartbeats ADD due_at timestamptz;
ALTER TABLE federated.devices ADD logged_at timestamptz;
CREATE INDEX ON federated.islands (id) WHERE suspended_at IS NOT NULL;

CREATE TABLE federated.group_sizes (
	island_id	bigint PRIMARY KEY REFERENCES federated.islands ON DELETE CASCADE,
	at_most		integer NOT NULL
);

ALTER TABLE federated.round_sums ADD mean_auc float8;
