-- The statement: what is known of a version, as one set of facts.
--
-- It has what was used, not what was asked for, and of that what the caller may
-- know. Model cards are written from it.

CREATE OR REPLACE FUNCTION federated.stated_lineage(version federated.model_versions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH RECURSIVE line AS (
		SELECT version.id AS id, version.parent_id AS parent_id
		UNION ALL
		SELECT v.id, v.parent_id FROM line l JOIN federated.model_versions v ON v.id = l.parent_id
	)
	SELECT jsonb_agg(jsonb_strip_nulls(jsonb_build_object('version', v.version,
				'imported_at', CASE WHEN v.source_id IS NULL THEN v.created_at END,
				'public_examples', (SELECT w.training -> 'public_examples' FROM federated.workloads w
									WHERE w.id = v.workload_id
									  AND w.training #> '{public_examples,version}' = to_jsonb(v.version)),
				'base_version', v.provenance -> 'base_version', 'session_id', coalesce(v.session_id, federated.private_session_of(v.id)),
				'upper_session', v.provenance -> 'upper_session', 'rounds', v.round_no,
				'participants', v.provenance -> 'participants')) ORDER BY v.id)
	FROM line JOIN federated.model_versions v ON v.id = line.id
	WHERE v.published_at IS NOT NULL OR v.id = version.id
$$;
COMMENT ON FUNCTION federated.stated_lineage(federated.model_versions) IS 'Published versions from the import on, and this one';

CREATE OR REPLACE FUNCTION federated.count_descendants(version federated.model_versions) RETURNS bigint
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH RECURSIVE descendants AS (
		SELECT v.id FROM federated.model_versions v WHERE v.parent_id = version.id
		UNION ALL
		SELECT v.id FROM descendants d JOIN federated.model_versions v ON v.parent_id = d.id
	)
	SELECT count(*) FROM descendants
$$;
COMMENT ON FUNCTION federated.count_descendants(federated.model_versions) IS 'How many versions descend from one';

CREATE OR REPLACE FUNCTION federated.stated_sites(version federated.model_versions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(jsonb_agg(host_id ORDER BY host_id COLLATE "C"), '[]')
	FROM (SELECT DISTINCT i.host_id
		  FROM federated.rounds r
		  JOIN federated.updates u ON u.round_id = r.id AND u.state = 'accepted'
		  JOIN federated.islands i ON i.id = u.island_id
		  WHERE r.session_id = version.session_id AND r.kind = 'train' AND r.round_no <= version.round_no) took_part
$$;
COMMENT ON FUNCTION federated.stated_sites(federated.model_versions) IS
	'Islands whose updates went into a version, for those who may know them';

CREATE OR REPLACE FUNCTION federated.stated_curve(version federated.model_versions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(jsonb_agg(jsonb_build_object('round', r.round_no,
				'updates', (SELECT count(*) FROM federated.updates u WHERE u.round_id = r.id AND u.state = 'accepted'),
				'samples', r.total_samples, 'training', r.training, 'evaluation', r.evaluation,
				'held_out', (SELECT v.held_out FROM federated.model_versions v WHERE v.id = r.base_version_id)) ORDER BY r.round_no), '[]')
	FROM federated.rounds stored CROSS JOIN LATERAL federated.shown_round(stored) r
	WHERE stored.session_id = version.session_id AND stored.kind = 'train' AND stored.state = 'closed'
	  AND stored.round_no > version.round_no - 100 AND stored.round_no <= version.round_no
$$;
COMMENT ON FUNCTION federated.stated_curve(federated.model_versions) IS
	'The last 100 rounds. The evaluation in a round, also on held-out data, is of the version that it began with';

CREATE OR REPLACE FUNCTION federated.stated_training(version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	made_by CONSTANT uuid := (federated.full_version(version)).session_id;
	secret CONSTANT boolean := made_by IN (SELECT federated.secret_sessions(true));
	session federated.sessions;
	facts jsonb := jsonb_build_object('rounds', version.round_no, 'participants', version.provenance -> 'participants',
		'updates', version.provenance -> 'updates', 'samples', version.provenance -> 'samples', 'secret', secret,
		'began_with', CASE WHEN NOT secret THEN (SELECT count(*) FROM federated.participants p WHERE p.session_id = made_by) END);
BEGIN
	IF made_by IS NULL THEN
		RETURN NULL;
	END IF;
	SELECT * INTO session FROM federated.sessions s WHERE s.id = made_by;
	-- The version has the owner of its session, so these are the callers who could see that.
	IF NOT FOUND AND federated.sees_reports(version.owner_role, version.workload_id) THEN
		RETURN facts || jsonb_build_object('session', NULL, 'sites', ARRAY(
			SELECT federated.site_label(t.site, t.members) FROM federated.sites_in(ARRAY[made_by]) t
			ORDER BY t.site COLLATE "C"));
	ELSIF NOT FOUND OR NOT federated.sees_session(made_by) THEN
		RETURN facts;
	END IF;
	RETURN facts || jsonb_build_object(
		'session', jsonb_build_object('id', session.id, 'name', session.name, 'status', session.status,
									  'reason', federated.shown_reason(session), 'config', session.config),
		-- an Island knows of no other
		'sites', CASE WHEN federated.caller_island() IS NULL AND NOT secret THEN federated.stated_sites(version) ELSE '[]' END,
		'curve', CASE WHEN NOT secret THEN federated.stated_curve(version) ELSE '[]' END);
END
$$;
COMMENT ON FUNCTION federated.stated_training(federated.model_versions) IS
	'What made a version; NULL for an import. Without "session" for those who may not see it; null if it was deleted';

CREATE OR REPLACE FUNCTION federated.has_noisy_metrics(provenance jsonb) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce(provenance #>> '{privacy,mode}' = 'record', false); END $$;
COMMENT ON FUNCTION federated.has_noisy_metrics(jsonb) IS
	'Whether the evaluations of a version with this provenance or statement have record-level noise, which a confidence interval would ignore';

-- A noisy figure is shown only in the judgement, with its interval, so it is hidden whenever that is.
CREATE OR REPLACE FUNCTION federated.hides_evaluation(version_id bigint) RETURNS boolean
LANGUAGE plpgsql STABLE STRICT SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN (SELECT NOT federated.sees_reports(v.owner_role, v.workload_id)
				   AND (v.metrics <> (federated.full_version(v)).metrics
						OR v.metrics <> '{}' AND federated.has_noisy_metrics(v.provenance))
			FROM federated.model_versions v WHERE v.id = version_id AND federated.knows_version(v));
END
$$;
COMMENT ON FUNCTION federated.hides_evaluation(bigint) IS
	'Return whether a version has figures that the caller may not see; NULL if the caller may not know the version';
GRANT EXECUTE ON FUNCTION federated.hides_evaluation(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

CREATE OR REPLACE FUNCTION federated.stated_evaluations(version federated.model_versions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(jsonb_agg(jsonb_build_object('session_id', e.session_id, 'session', e.name, 'owner', e.owner_role, 'at', e.closed_at,
				'original', e.original, 'metrics', e.evaluation, 'noisy', e.noisy,
				'accuracy_interval', CASE WHEN NOT e.noisy THEN federated.accuracy_interval(e.evaluation) END,
				'islands', CASE WHEN federated.caller_island() IS NULL AND e.session_id NOT IN (SELECT federated.secret_sessions(false))
								THEN federated.evaluators(e.stored) END) ORDER BY e.id), '[]')
	FROM (SELECT stored, r.id, r.session_id, r.closed_at, r.evaluation, s.name, s.owner_role,
				 federated.protects_records(s.config) AS noisy,
				 coalesce(s.id = (federated.full_version(version)).session_id AND r.evaluation = version.metrics, false) AS original
		  FROM federated.rounds stored JOIN federated.sessions s ON s.id = stored.session_id CROSS JOIN LATERAL federated.shown_round(stored) r
		  WHERE stored.base_version_id = version.id AND stored.state = 'closed' AND r.evaluation <> '{}' AND federated.sees_session(s.id)
		  ORDER BY original DESC, r.id DESC LIMIT 100) e
$$;
COMMENT ON FUNCTION federated.stated_evaluations(federated.model_versions) IS
	'Up to 100 evaluations of a version in sessions that the caller may see: the original one, which is its metrics, and the newest others';

CREATE OR REPLACE FUNCTION federated.stated_columns(options jsonb) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_strip_nulls(jsonb_build_object('target', options -> 'target',
		'terms', jsonb_path_query_first(options, '$.design.terms.size()'), 'inputs', jsonb_agg(name ORDER BY place)))
	-- Revision 1 of the recipe table has an object of columns, and later ones a list.
	FROM jsonb_path_query(options, CASE jsonb_typeof(options -> 'columns') WHEN 'object' THEN '$.columns.keyvalue().key'
								   ELSE '$.columns[*] ? (!exists(@.ignore)).name' END::jsonpath) WITH ORDINALITY c (name, place)
	WHERE name <> options -> 'target' AND name IS DISTINCT FROM coalesce(options -> 'time', options -> 'exposure')
$$;
COMMENT ON FUNCTION federated.stated_columns(jsonb) IS 'The target and the inputs of a model that reads a table; empty for other models';

CREATE OR REPLACE FUNCTION federated.statement(version federated.model_versions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT jsonb_build_object(
		'workload', w.name, 'version', version.version, 'status', version.status, 'imported', version.source_id IS NULL,
		'current', EXISTS (SELECT FROM federated.workload_heads h WHERE h.version_id = version.id),
		'tags', coalesce(to_jsonb(federated.tag_list(version.id)), '[]'),
		'created_at', version.created_at, 'published_at', version.published_at, 'owner', version.owner_role,
		'purpose', w.purpose, 'ends_on', w.ends_on,
		'parameters', version.parameters, 'digest', encode(version.digest, 'hex'),
		'trainable_tensors', (SELECT count(*) FROM federated.tensors t WHERE t.workload_id = w.id AND t.trainable),
		'frozen_tensors', (SELECT count(*) FROM federated.tensors t WHERE t.workload_id = w.id AND NOT t.trainable),
		'recipe', federated.training_of(w, version.version) -> 'recipe', 'base', federated.training_of(w, version.version) -> 'base',
		'software', version.provenance -> 'software', 'kind', version.kind, 'converged', version.converged,
		'validated', federated.validated_estimate(estimates), 'judgement', federated.judge(version, estimates),
		'lineage', federated.stated_lineage(version), 'descendants', federated.count_descendants(version),
		'sources', federated.stated_sources(version),
		'training', federated.stated_training(version), 'metrics', version.metrics,
		'accuracy_interval', CASE WHEN NOT federated.has_noisy_metrics(version.provenance) THEN federated.accuracy_interval(version.metrics) END,
		'evaluations', federated.stated_evaluations(version),
		'metrics_hidden', version.metrics <> (federated.full_version(version)).metrics,
		'held_out_accuracy_interval', federated.accuracy_interval(version.held_out),
		'held_out', version.held_out, 'creator_test', federated.creator_test(version.held_out) -> 'summary',
		'test_thresholds', federated.test_thresholds(version.held_out), 'guarantee', guarantee,
		-- A reader could take this statement for the version's guarantee, so it must say the same.
		'privacy', nullif(version.provenance -> 'privacy', 'null') || federated.record_caveats(version)
			|| jsonb_build_object('statement', guarantee -> 'statement'),
		'secure_aggregation', (SELECT federated.uses_secagg(s.config) FROM federated.sessions s WHERE s.id = (federated.full_version(version)).session_id))
		|| federated.stated_columns(federated.training_of(w, version.version) -> 'options')
	FROM federated.workloads w, federated.evidence_of(version) estimates, federated.guarantee(version) guarantee
	WHERE w.id = version.workload_id
$$;
COMMENT ON FUNCTION federated.statement(federated.model_versions) IS 'All facts about a version that the caller may know';

CREATE OR REPLACE FUNCTION federated.known_version(version_id bigint) RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.shown_version(federated.get_version(version_id));
BEGIN
	IF NOT federated.knows_version(version) THEN
		PERFORM federated.require_version_reader(version_id);
	END IF;
	RETURN version;
END
$$;
COMMENT ON FUNCTION federated.known_version(bigint) IS 'A version, or an error (42501) for those who may not know of it';

CREATE OR REPLACE FUNCTION @extschema@.federated_statement(version_id bigint) RETURNS jsonb
LANGUAGE sql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$ SELECT federated.statement(federated.known_version(version_id)) $$;
COMMENT ON FUNCTION @extschema@.federated_statement(bigint) IS
	'Return the provenance of a version as JSON: the facts behind its model card';
GRANT EXECUTE ON FUNCTION @extschema@.federated_statement(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;
