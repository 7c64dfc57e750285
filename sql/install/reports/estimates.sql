-- The documents of validations.

CREATE OR REPLACE FUNCTION @extschema@.federated_validation(version_id bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	subject CONSTANT federated.model_versions := federated.known_version(version_id);
	estimates CONSTANT jsonb := federated.evidence_of(subject, with_sites => true);
BEGIN
	IF federated.caller_island() IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'insufficient_privilege',
			MESSAGE = 'permission denied for an Island to read results by site';
	END IF;
	RETURN jsonb_build_object('version', subject.version, 'regression', federated.fit_summary(subject),
		'unfinished', ARRAY(
			SELECT run || '{"estimate": null}'
			FROM federated.validation_runs(subject.workload_id) r, federated.run_document(r.parts) run
			WHERE r.version = subject.version AND run ->> 'status' <> 'completed'),
		'judgement', federated.judge(subject, estimates),
		'estimates', ARRAY(
			SELECT (e - '{comparison,first_model,candidates,score}'::text[])
				|| jsonb_build_object('table', federated.estimate_table(e), 'plots', federated.estimate_plots(e))
			FROM jsonb_array_elements(estimates) e));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_validation(bigint) IS
	'Return all estimates of a version''s performance, with intervals, results by site and plots. The first is the'
	' one to quote';
GRANT EXECUTE ON FUNCTION @extschema@.federated_validation(bigint)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION @extschema@.federated_validations(workload_id bigint) RETURNS jsonb
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.get_workload(workload_id);
	RETURN to_jsonb(ARRAY(
		SELECT run || jsonb_build_object('judgement', CASE WHEN run ->> 'status' = 'completed' THEN (
			SELECT federated.read_judgement(v.id) FROM federated.model_versions v
			WHERE v.workload_id = federated_validations.workload_id AND v.version = r.version) END)
		FROM federated.validation_runs(workload_id) r, federated.run_document(r.parts) run
		WHERE federated.caller_island() IS NULL));
END
$$;
COMMENT ON FUNCTION @extschema@.federated_validations(bigint) IS
	'List a workload''s cross-validations, the newest first, with their status and sessions. Empty for an Island';
GRANT EXECUTE ON FUNCTION @extschema@.federated_validations(bigint)
	TO federated_admin, federated_creator, federated_island, federated_viewer, federated_auditor;
