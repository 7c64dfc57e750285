-- Sessions that validate: those of zero rounds, and those with the config key "validation". None changes the current version.

CREATE OR REPLACE FUNCTION federated.missing_consent(session federated.sessions, island_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	terms CONSTANT jsonb := federated.site_terms(session.workload_id, island_id);
BEGIN
	IF session.kind <> 'evaluation' AND terms @> '{"validate_only": true}' THEN
		RETURN 'has joined only to validate';
	ELSIF federated.chooses_record_privacy(session.config) THEN
		RETURN federated.missing_record_consent(session, island_id, terms);
	ELSIF NOT federated.validates(session) THEN
		RETURN NULL;
	ELSIF terms ? 'split_changed_at' AND federated.has_old_split(session.base_version_id, island_id) THEN
		RETURN 'has a new split, and cannot evaluate a version that was trained on its old one';
	END IF;
	RETURN CASE WHEN (SELECT w.training IS NULL FROM federated.workloads w WHERE w.id = session.workload_id) THEN NULL
		WHEN NOT terms @> '{"share": ["validation"]}' THEN 'has not agreed to validation (fed join --resume ISLAND --share all)'
		WHEN NOT terms @> '{"share": ["site-results"]}' AND NOT federated.masks_round(session, 'evaluate')
			THEN 'has agreed to validation only with secure aggregation, not to results by site' END;
END
$$;
COMMENT ON FUNCTION federated.missing_consent(federated.sessions, bigint) IS 'Return why an Island''s terms exclude a session, or NULL';

CREATE OR REPLACE FUNCTION federated.mark_external(session federated.sessions) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version CONSTANT federated.model_versions := federated.get_version(session.base_version_id);
	sessions CONSTANT uuid[] := federated.training_sessions(version.id);
	is_known CONSTANT boolean := federated.has_known_history(version, sessions);
BEGIN
	UPDATE federated.participants p
	SET is_external = i.id NOT IN (SELECT t.id FROM federated.trainers_in(sessions) t)
		AND (i.registered_at > version.created_at
			 OR session.config #>> '{validation,left_out}' IS NOT DISTINCT FROM i.host_id
			 OR (is_known OR federated.site_terms(session.workload_id, i.id) @> '{"validate_only": true}')
				AND coalesce(i.group_name, i.host_id) NOT IN (
					SELECT k.site FROM federated.kept_trainers k WHERE k.session_id = ANY (sessions)))
	FROM federated.islands i WHERE p.session_id = session.id AND i.id = p.island_id;
END
$$;
COMMENT ON FUNCTION federated.mark_external(federated.sessions) IS
	'Record which participants are certainly outside the lineage of the version that a session evaluates';

-- Weights that were imported later may have seen the rows of any Island that existed at the time.
CREATE OR REPLACE FUNCTION federated.has_known_history(version federated.model_versions, sessions uuid[])
RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT NOT federated.has_unknown_trainers(sessions)
		AND (federated.get_version(coalesce(version.source_id, version.id))).version = 1
$$;
COMMENT ON FUNCTION federated.has_known_history(federated.model_versions, uuid[]) IS
	'Return whether all sites that have trained a version are on record';

CREATE OR REPLACE FUNCTION federated.with_validation_defaults(given jsonb, workload federated.workloads, total_rounds integer) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	kind CONSTANT text := federated.session_kind(total_rounds, given);
BEGIN
	IF jsonb_typeof(given) IS DISTINCT FROM 'object' OR kind = 'training' THEN
		RETURN given;
	ELSIF federated.needs_record_plan(given, workload.training) OR given ? 'dp_sigma'
		OR workload.training -> 'config' ? 'dp_sigma' THEN
		PERFORM federated.refuse_private_validation();
	END IF;
	PERFORM federated.check_config_keys(given);
	PERFORM federated.refuse_conflicts('validation', given, given || jsonb_build_object('total_rounds', total_rounds, 'has_recipe', workload.training IS NOT NULL));
	RETURN '{"make_current": "never", "publish": "last"}'
		|| CASE WHEN kind = 'evaluation'
					 AND NOT federated.uses_secagg(coalesce(workload.training -> 'config', '{}') || given)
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
	IF base.kind = 'fold' AND NOT session.config ? 'base_version' THEN
		-- A rollback to a fold is refused, but a stored workload can have one behind it.
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('the current version, %s, is the model of a fold', base.version),
			HINT = 'Roll back to the version that was validated, or set config key "base_version".';
	ELSIF base.kind = 'fold' THEN
		PERFORM federated.refuse_config('base_version', to_jsonb(base.version::text), 'any version but the result of a fold, which has seen the held-out rows');
	ELSIF session.config ? 'validation' THEN
		subject := federated.get_version(federated.named_version(federated.get_workload(session.workload_id), session.config #>> '{validation,version}'));
		PERFORM federated.require_version_reader(subject.id);
		IF session.kind <> 'evaluation' AND base.parent_id IS NOT NULL THEN
			PERFORM federated.refuse_config('base_version', to_jsonb(base.version::text), 'an imported version, because cross-validation needs a start that has seen no rows');
		END IF;
	END IF;
	IF session.kind <> 'training' AND subject.provenance ? 'privacy' THEN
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
	RETURN federated.fail_session(session, coalesce(federated.too_few_left(session.id),
		federated.message('not_evaluated', 'no Island reported an evaluation')));
END
$$;
COMMENT ON FUNCTION federated.complete_evaluation(federated.sessions) IS
	'End a session of zero rounds. It publishes nothing, and fails if no Island has evaluated';
