-- Sessions that validate: those of zero rounds, and those with the config key "validation". None changes the current version.

-- A site states its terms in its data summary, and enforces them itself. The coordinator only avoids asking in vain.
CREATE OR REPLACE FUNCTION federated.site_terms(workload_id bigint, island_id bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN coalesce((SELECT site.capabilities #> ARRAY['data', w.name, 'terms']
					 FROM federated.workloads w, federated.islands i JOIN federated.islands site ON site.host_id = coalesce(i.group_name, i.host_id)
					 WHERE w.id = site_terms.workload_id AND i.id = site_terms.island_id), '{}');
END
$$;
COMMENT ON FUNCTION federated.site_terms(bigint, bigint) IS
	'Return the terms that an Island or its group has stated for a workload: share, sum_slots and validate_only';

CREATE OR REPLACE FUNCTION federated.validates(session federated.sessions) RETURNS boolean
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$ BEGIN RETURN coalesce(session.total_rounds = 0 OR session.config -> 'validation' ? 'fold', false); END $$;
COMMENT ON FUNCTION federated.validates(federated.sessions) IS 'Return whether a session evaluates without training, or on a fold';

CREATE OR REPLACE FUNCTION federated.missing_consent(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	terms CONSTANT jsonb := federated.site_terms(session.workload_id, island_id);
BEGIN
	IF session.total_rounds > 0 AND terms @> '{"validate_only": true}' THEN
		RETURN 'has joined only to validate';
	ELSIF NOT federated.validates(session) THEN
		RETURN NULL;
	END IF;
	RETURN CASE WHEN (SELECT w.training IS NULL FROM federated.workloads w WHERE w.id = session.workload_id) THEN NULL
		WHEN NOT terms @> '{"share": ["validation"]}' THEN 'has not agreed to validation (fed join --resume ISLAND --share all)'
		WHEN NOT terms @> '{"share": ["site-results"]}' AND NOT federated.masks_round(session, 'evaluate')
			THEN 'has agreed to validation only with secure aggregation, not to results by site' END;
END
$$;
COMMENT ON FUNCTION federated.missing_consent(federated.sessions, bigint) IS 'Return why an Island''s terms exclude a session, or NULL';

CREATE OR REPLACE FUNCTION federated.ancestry(version_id bigint) RETURNS TABLE (version integer, session_id uuid)
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	WITH RECURSIVE line AS (
		SELECT v AS stored FROM federated.model_versions v WHERE v.id = version_id
		UNION ALL
		SELECT v FROM line JOIN federated.model_versions v ON v.id = (line.stored).parent_id
	)
	SELECT (stored).version, (federated.full_version(stored)).session_id FROM line
$$;
COMMENT ON FUNCTION federated.ancestry(bigint) IS 'List a version and its ancestors with their sessions. The import has none';

CREATE OR REPLACE FUNCTION federated.trainers_of(version_id bigint) RETURNS SETOF federated.islands
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT i.* FROM federated.islands i
	WHERE i.id IN (SELECT p.island_id FROM federated.participants p JOIN federated.sessions s ON s.id = p.session_id
				   WHERE s.id IN (SELECT a.session_id FROM federated.ancestry(version_id) a) AND (p.rounds_completed > 0 OR federated.draws_islands(s.config)))
$$;
COMMENT ON FUNCTION federated.trainers_of(bigint) IS
	'List the Islands that trained in the sessions of a version''s lineage, or may have if sampling was secret';

-- A deleted session, or weights that were imported later, may have had any Island that existed at the time.
CREATE OR REPLACE FUNCTION federated.mark_external(session federated.sessions) RETURNS void
LANGUAGE sql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
	UPDATE federated.participants p
	SET is_external = i.id NOT IN (SELECT t.id FROM federated.trainers_of(session.base_version_id) t)
		AND (i.registered_at > (SELECT v.created_at FROM federated.model_versions v WHERE v.id = session.base_version_id)
			 OR session.config #>> '{validation,left_out}' IS NOT DISTINCT FROM i.host_id
			 OR federated.site_terms(session.workload_id, i.id) @> '{"validate_only": true}'
			 OR (SELECT bool_and(a.version = 1 OR s.id IS NOT NULL) FROM federated.ancestry(session.base_version_id) a LEFT JOIN federated.sessions s ON s.id = a.session_id))
	FROM federated.islands i WHERE p.session_id = session.id AND i.id = p.island_id
$$;
COMMENT ON FUNCTION federated.mark_external(federated.sessions) IS
	'Record which participants are certainly outside the lineage of the version that a session evaluates';

CREATE OR REPLACE FUNCTION federated.with_validation_defaults(given jsonb, workload federated.workloads, total_rounds integer) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF jsonb_typeof(given) IS DISTINCT FROM 'object' OR total_rounds > 0 AND NOT given ? 'validation' THEN
		RETURN given;
	ELSIF workload.training ? 'privacy' OR given ? 'dp_sigma' OR workload.training -> 'config' ? 'dp_sigma' THEN
		PERFORM federated.refuse_private_validation();
	END IF;
	PERFORM federated.check_config_keys(given);
	PERFORM federated.refuse_conflicts('validation', given, given || jsonb_build_object('total_rounds', total_rounds, 'has_recipe', workload.training IS NOT NULL));
	RETURN '{"make_current": "never", "publish": "last"}'
		|| CASE WHEN total_rounds = 0 AND NOT federated.uses_secagg(coalesce(workload.training -> 'config', '{}') || given)
				THEN '{"min_participants": 1, "min_updates": 1}' ELSE '{}' END::jsonb || given;
END
$$;
COMMENT ON FUNCTION federated.with_validation_defaults(jsonb, federated.workloads, integer) IS
	'Check the config of a session that validates, and add its defaults. Other configs are returned unchanged';

CREATE OR REPLACE FUNCTION federated.refuse_private_validation() RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RAISE EXCEPTION USING
		ERRCODE = 'invalid_parameter_value',
		MESSAGE = 'validation is not possible with differential privacy',
		DETAIL = 'Its figures have no noise, so epsilon would not cover them.';
END
$$;
COMMENT ON FUNCTION federated.refuse_private_validation() IS 'Refuse (22023) validation under differential privacy';

CREATE OR REPLACE FUNCTION federated.check_validation(session federated.sessions) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	base CONSTANT federated.model_versions := federated.full_version(federated.get_version(session.base_version_id));
	subject federated.model_versions := base;
BEGIN
	IF (SELECT s.config -> 'validation' ? 'fold' FROM federated.sessions s WHERE s.id = base.session_id) THEN
		PERFORM federated.refuse_config('base_version', to_jsonb(base.version::text), 'any version but the result of a fold, which has seen the held-out rows');
	ELSIF session.config ? 'validation' THEN
		subject := federated.get_version(federated.named_version(federated.get_workload(session.workload_id), session.config #>> '{validation,version}'));
		PERFORM federated.require_version_reader(subject.id);
		IF session.total_rounds > 0 AND base.parent_id IS NOT NULL THEN
			PERFORM federated.refuse_config('base_version', to_jsonb(base.version::text), 'an imported version, because cross-validation needs a start that has seen no rows');
		END IF;
	END IF;
	IF (session.total_rounds = 0 OR session.config ? 'validation') AND subject.provenance ? 'privacy' THEN
		PERFORM federated.refuse_private_validation();
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_validation(federated.sessions) IS
	'Refuse (22023, 42501) a session whose evaluation would use rows that its base has seen, or that validates another owner''s version';

CREATE OR REPLACE FUNCTION federated.complete_evaluation(session federated.sessions) RETURNS text
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF (federated.base_evaluation(session)).evaluation <> '{}' THEN
		PERFORM federated.end_session(session.id, 'completed', NULL);
		RETURN 'session_completed';
	END IF;
	RETURN federated.fail_session(session, coalesce(federated.too_few_left(session.id), 'no Island reported an evaluation'));
END
$$;
COMMENT ON FUNCTION federated.complete_evaluation(federated.sessions) IS
	'End a session of zero rounds. It publishes nothing, and fails if no Island has evaluated';

CREATE OR REPLACE FUNCTION federated.experiment_notice(session federated.sessions) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	IF NOT session.config ? 'islands' OR coalesce(session.given ? 'make_current', true) OR NOT federated.guards_current(session) THEN
		RETURN NULL;
	END IF;
	RETURN (SELECT format('the session did not start from the current version, %s, and excluded %s of the Islands that trained it', v.version, count(*))
			FROM federated.workloads w JOIN federated.workload_heads h ON h.workload_id = w.id JOIN federated.model_versions v ON v.id = h.version_id,
				 federated.trainers_of(v.id) i
			WHERE w.id = session.workload_id AND v.id <> session.base_version_id AND w.training #> '{config,make_current}' IS NULL
			  AND NOT federated.is_wanted(session.config, i.host_id)
			GROUP BY v.version);
END
$$;
COMMENT ON FUNCTION federated.experiment_notice(federated.sessions) IS
	'Return why a fresh start without some of the current version''s Islands does not replace it, or NULL';
