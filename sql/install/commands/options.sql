-- Changing a workload's training and its options.

CREATE OR REPLACE FUNCTION federated.require_no_session(workload federated.workloads) RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	active federated.sessions;
BEGIN
	PERFORM federated.require_read_committed(), federated.limit_idle();
	-- Unlike lock_workload(), this conflicts with the foreign key of a session that is just starting.
	PERFORM FROM federated.workloads w WHERE w.id = workload.id FOR UPDATE;
	SELECT * INTO active FROM federated.sessions s
	WHERE s.workload_id = workload.id AND s.finished_at IS NULL
	ORDER BY s.queued_after IS NOT NULL, s.created_at LIMIT 1;
	IF FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('workload "%s" has a session that has not ended', workload.name),
			HINT = format('Wait for it to end, or cancel it: fed session cancel %s', left(active.id::text, 8));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.require_no_session(federated.workloads) IS
	'Refuse (55000) a workload with an unfinished session, and let none start until the end of the transaction';

-- federated_set_training() also works during a session, whose rounds would then mix two definitions.
CREATE OR REPLACE FUNCTION @extschema@.federated_set_options(workload_id bigint, options jsonb) RETURNS text[]
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
	training jsonb;
	consenting bigint[];
BEGIN
	PERFORM federated.require_role('federated_creator', 'change a workload''s options');
	workload := federated.get_workload(workload_id);
	PERFORM federated.require_owner(workload.owner_role, format('change the options of workload "%s"', workload.name));
	IF jsonb_typeof(options) IS DISTINCT FROM 'object' THEN
		RAISE EXCEPTION USING ERRCODE = 'invalid_parameter_value', MESSAGE = 'argument "options" must be a JSON object';
	END IF;
	PERFORM federated.require_no_session(workload);
	workload := federated.get_workload(workload.id);
	IF workload.training IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'object_not_in_prerequisite_state',
			MESSAGE = format('workload "%s" has no recipe, and therefore no options', workload.name);
	END IF;
	training := jsonb_set(workload.training, '{options}', (coalesce(workload.training -> 'options', '{}') || options)
		- ARRAY(SELECT o.key FROM jsonb_each(options) o WHERE o.value = 'null'));
	IF federated.consented_parts(training) <> federated.consented_parts(workload.training) THEN
		consenting := ARRAY(SELECT c.island_id FROM federated.consents c
							WHERE c.workload_id = workload.id AND c.outdated_digest IS NULL);
		-- An imported version may have been trained too, for example on the public examples.
		PERFORM federated.keep_earlier_training(workload.id, training, with_imports => true);
		PERFORM @extschema@.federated_set_training(workload.id, training);
		-- This adds the sites that send no summary, and regions, which would go on with their own options.
		UPDATE federated.consents c SET outdated_digest = federated.definition_digest(workload.training)
		WHERE c.island_id = ANY (consenting) AND c.workload_id = workload.id AND c.outdated_digest IS NULL;
	END IF;
	RETURN federated.sites_awaiting_consent(workload.id, '{}');
END
$$;
COMMENT ON FUNCTION @extschema@.federated_set_options(bigint, jsonb) IS
	'Change some options of a workload''s recipe while it has no active session; a null value removes one. Existing'
	' versions keep their options. Returns the Islands and groups that must accept the workload again';
GRANT EXECUTE ON FUNCTION @extschema@.federated_set_options(bigint, jsonb) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.check_training(training jsonb) RETURNS void
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	unknown CONSTANT text := (SELECT min(key) FROM jsonb_object_keys(CASE jsonb_typeof(training) WHEN 'object' THEN training ELSE '{}' END) key
							  WHERE key <> ALL ('{recipe,recipe_revision,requires_fed,base,options,config,given_keys,
												  metric_bounds,privacy,adapter,adjusted,public_examples,answer,
												  weight_rms}'));
	problem CONSTANT text := CASE
		WHEN training IS NULL THEN NULL
		WHEN jsonb_typeof(training) <> 'object' THEN 'It must be a JSON object.'
		WHEN unknown IS NOT NULL THEN format('"%s" is not known. The allowed keys are recipe, recipe_revision,'
			' requires_fed, base, options, config, given_keys, metric_bounds, privacy, adapter, adjusted,'
			' public_examples, answer and weight_rms.', unknown)
		WHEN coalesce(jsonb_typeof(training -> 'recipe'), '') <> 'string'
			OR training ->> 'recipe' !~ '^[A-Za-z_][A-Za-z0-9_]*(([.][A-Za-z_][A-Za-z0-9_]*)*:[A-Za-z_][A-Za-z0-9_]*)?$' THEN
			'"recipe" must be the name of a recipe, such as "chat", or "module:class".'
		WHEN (training -> 'recipe_revision')::text !~ '^[1-9][0-9]{0,8}$' THEN
			format('"recipe_revision" must be an integer of at least 1, but is %s.', left((training -> 'recipe_revision')::text, 100))
		WHEN training ? 'requires_fed' AND federated.version_parts(training ->> 'requires_fed') IS NULL THEN
			format('"requires_fed" must be a version such as "1.2.3", but is %s.', left((training -> 'requires_fed')::text, 100))
		WHEN training ? 'base' AND federated.base_problem(training -> 'base') IS NOT NULL THEN federated.base_problem(training -> 'base')
		WHEN jsonb_typeof(training -> 'options') <> 'object' THEN '"options" must be an object.'
		WHEN training ->> 'recipe' = 'chat' AND jsonb_typeof(training #> '{options,schema}') <> 'string' THEN
			'The option "schema" must be a string with the JSON text, because jsonb does not keep the order of keys.'
		WHEN jsonb_typeof(training -> 'adapter') <> 'object' THEN '"adapter" must be an object.'
		WHEN jsonb_typeof(training -> 'adjusted') <> 'boolean' THEN '"adjusted" must be true or false.'
		WHEN jsonb_typeof(training -> 'config') <> 'object' THEN '"config" must be an object.'
		WHEN jsonb_typeof(training -> 'given_keys') <> 'array' THEN '"given_keys" must be a list of config keys.'
		WHEN jsonb_typeof(training -> 'metric_bounds') <> 'object' THEN '"metric_bounds" must be an object.'
		WHEN jsonb_typeof(training -> 'weight_rms') <> 'number' OR training -> 'weight_rms' <= '0' THEN
			format('"weight_rms" must be a positive number, but is %s.', left((training -> 'weight_rms')::text, 100))
		WHEN federated.public_examples_problem(training -> 'public_examples') IS NOT NULL THEN
			federated.public_examples_problem(training -> 'public_examples')
		WHEN training ? 'answer' AND federated.answer_problem(training -> 'answer') IS NOT NULL THEN
			federated.answer_problem(training -> 'answer')
		WHEN training ? 'privacy' AND training ->> 'recipe' = 'regression' THEN 'A regression must be exact, so it cannot have "privacy".'
		WHEN federated.private_adapter_problem(training) IS NOT NULL THEN federated.private_adapter_problem(training)
		WHEN training ? 'privacy' THEN federated.record_terms_problem(training -> 'privacy')
	END;
BEGIN
	IF problem IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "training" is not valid',
			DETAIL = problem;
	END IF;
	PERFORM federated.check_config_keys(coalesce(training -> 'config', '{}'));
	PERFORM federated.check_metric_bounds(federated.recipe_metric_bounds(training));
END
$$;
COMMENT ON FUNCTION federated.check_training(jsonb) IS 'Refuse (22023) what no Island could train by; NULL is valid';

CREATE OR REPLACE FUNCTION @extschema@.federated_set_training(workload_id bigint, training jsonb) RETURNS void
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload federated.workloads;
BEGIN
	PERFORM federated.require_role('federated_creator', 'set a workload''s recipe');
	workload := federated.get_workload(workload_id);
	PERFORM federated.require_owner(workload.owner_role, format('set the recipe of workload "%s"', workload.name));
	PERFORM federated.require_json_size('training', training, 1048576);
	PERFORM federated.check_training(training);
	-- A workload may keep the name that it has, even an unknown one.
	PERFORM federated.check_recipe(nullif(training ->> 'recipe', workload.training ->> 'recipe'));
	PERFORM federated.lock_workload(workload.id);
	training := federated.store_public_answers(federated.get_workload(workload.id), training);
	PERFORM federated.change_record_terms(federated.get_workload(workload.id), training);
	PERFORM federated.require_fitting_tensors(federated.get_workload(workload.id), training);
	PERFORM federated.keep_earlier_training(workload.id, training, with_imports => false);
	PERFORM federated.outdate_consents(federated.get_workload(workload.id), training);
	UPDATE federated.workloads w SET training = federated_set_training.training
	WHERE w.id = workload.id AND w.training IS DISTINCT FROM federated_set_training.training;
	IF FOUND THEN
		PERFORM federated.release_base_files(workload.id);
		PERFORM federated.log_event(NULL, 'training_set', jsonb_build_object('workload', workload.name, 'training', training));
		PERFORM federated.wake_worker(); -- a lower requires_fed can let a waiting session start
	END IF;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_set_training(bigint, jsonb) IS
	'Set the recipe with which Islands train a workload: {"recipe": "chat", "base": {"name": …, "revision": …,'
	' "files": {FILE: SHA-256}}, "options": {…}, "config": {…}}. config holds the defaults for its sessions.'
	' recipe_revision, requires_fed and metric_bounds are optional. NULL removes the recipe';
GRANT EXECUTE ON FUNCTION @extschema@.federated_set_training(bigint, jsonb) TO federated_creator;
