-- The decision about the current version: tables.

CREATE TABLE federated.metric_catalog (
	name		text PRIMARY KEY,
	label		text NOT NULL,
	goal		text CHECK (goal IN ('max', 'min')),
	place		integer,
	is_metric	boolean NOT NULL DEFAULT true
);
COMMENT ON TABLE federated.metric_catalog IS 'Well-known keys of an evaluation, with their labels and goals';
COMMENT ON COLUMN federated.metric_catalog.goal IS 'Whether a higher (max) or a lower (min) value is better, if either';
COMMENT ON COLUMN federated.metric_catalog.place IS 'Position in estimates, where the most important metric is first';
COMMENT ON COLUMN federated.metric_catalog.is_metric IS 'False for a key that describes the rows and not the model';

CREATE TABLE federated.session_outcomes (
	session_id	uuid PRIMARY KEY REFERENCES federated.sessions ON DELETE CASCADE,
	reasons		jsonb NOT NULL,
	decision	jsonb
);
COMMENT ON TABLE federated.session_outcomes IS
	'Why each session ended, and the decision about its result. Read them with federated_session()';

CREATE TABLE federated.kept_trainers (
	session_id	uuid,
	site		text,
	members		bigint,
	workload_id	bigint NOT NULL REFERENCES federated.workloads ON DELETE CASCADE,
	PRIMARY KEY (session_id, site)
);
CREATE INDEX ON federated.kept_trainers (workload_id);
COMMENT ON TABLE federated.kept_trainers IS 'Sites that trained the versions of a deleted session';
COMMENT ON COLUMN federated.kept_trainers.members IS 'Number of members that trained, if the site is a group';

CREATE TABLE federated.judgements (
	version_id	bigint PRIMARY KEY REFERENCES federated.model_versions ON DELETE CASCADE,
	judgement	jsonb,
	is_shared	boolean NOT NULL,
	held_out	jsonb
);
COMMENT ON TABLE federated.judgements IS 'Cached judgements of published versions. Read federated.versions.judgement';
COMMENT ON COLUMN federated.judgements.is_shared IS 'Whether some evidence belongs to others than the version''s owner';

CREATE TABLE federated.round_scores (
	round_id	bigint PRIMARY KEY REFERENCES federated.rounds ON DELETE CASCADE,
	rival_version integer NOT NULL,
	score		jsonb
);
COMMENT ON TABLE federated.round_scores IS 'Evaluations that ask for a score. Read it in federated.versions.judgement';
COMMENT ON COLUMN federated.round_scores.rival_version IS 'Number of the other version that the Islands answer with';
COMMENT ON COLUMN federated.round_scores.score IS 'Figures over all Islands that sent one, once the round has closed';
