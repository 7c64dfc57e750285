-- Measures on data that no Island has. Whoever leads a training takes them, and they stay with the version.

CREATE OR REPLACE FUNCTION @extschema@.federated_set_held_out(version_id bigint, metrics jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions;
BEGIN
	PERFORM federated.require_role('federated_creator', 'set the held-out metrics of a version');
	version := federated.get_version(version_id);
	PERFORM federated.require_owner(version.owner_role, format('set the held-out metrics of version %s', version.version));
	PERFORM federated.require_argument('metrics', metrics);
	IF jsonb_typeof(metrics) <> 'object' OR jsonb_path_exists(metrics, 'strict $.* ? (@.type() != "number")') OR length(metrics::text) > 10000 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "metrics" is not valid',
			DETAIL = 'The metrics must be a JSON object with numeric values, no longer than 10,000 characters.';
	END IF;
	PERFORM federated.limit_idle();
	UPDATE federated.model_versions v SET held_out = federated_set_held_out.metrics
	WHERE v.id = version.id AND v.held_out IS DISTINCT FROM federated_set_held_out.metrics;
	IF FOUND THEN
		PERFORM federated.log_event(NULL, 'held_out_set', jsonb_build_object(
			'workload_id', version.workload_id, 'version_id', version.id, 'version', version.version, 'metrics', metrics));
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_set_held_out(bigint, jsonb) IS
	'Store the metrics of a version on a central test set, such as {"accuracy": 0.9}. Replaces any stored earlier';
GRANT EXECUTE ON FUNCTION @extschema@.federated_set_held_out(bigint, jsonb) TO federated_creator;
