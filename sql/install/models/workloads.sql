-- Workloads: a model's tensors and who owns it.

-- PostgreSQL writes a variable as $"name" and everything else that is quoted without the dollar.
CREATE OR REPLACE FUNCTION federated.predicate_problem(predicate jsonpath) RETURNS text
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	variable CONSTANT text := (regexp_match(predicate::text, E'^(?:[^"$]|\\$(?!")|"(?:[^"\\\\]|\\\\.)*")*\\$"((?:[^"\\\\]|\\\\.)*)"'))[1];
BEGIN
	RETURN '"predicate" uses the undefined variable $' || variable || '; to refer to an Island''s capability, write $.' || variable || '.';
END
$$;
COMMENT ON FUNCTION federated.predicate_problem(jsonpath) IS 'Why a predicate cannot be evaluated for any Island; NULL: it can';

CREATE OR REPLACE FUNCTION federated.check_requirements(requirements jsonb) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	item record;
	problem text;
BEGIN
	IF jsonb_typeof(requirements) IS DISTINCT FROM 'object' THEN
		problem := 'They must be a JSON object.';
	ELSE
		FOR item IN SELECT * FROM jsonb_each(requirements)
		LOOP
			IF item.key = 'tags' THEN
				IF jsonb_typeof(item.value) <> 'array'
					OR jsonb_path_exists(item.value, '$[*] ? (@.type() != "string")') THEN
					problem := '"tags" must be an array of strings.';
				END IF;
			ELSIF item.key = 'minimum' THEN
				IF jsonb_typeof(item.value) <> 'object'
					OR jsonb_path_exists(item.value, '$.* ? (@.type() != "number")') THEN
					problem := '"minimum" must be an object of numbers.';
				END IF;
			ELSIF item.key = 'predicate' THEN
				IF jsonb_typeof(item.value) <> 'string' THEN
					problem := '"predicate" must be a string that holds an SQL/JSON path predicate.';
				ELSE
					BEGIN
						PERFORM (item.value #>> '{}')::jsonpath;
					EXCEPTION WHEN syntax_error OR invalid_text_representation THEN
						problem := format('"predicate" is not an SQL/JSON path: %s', SQLERRM);
					END;
					problem := coalesce(problem, federated.predicate_problem((item.value #>> '{}')::jsonpath));
				END IF;
			ELSE
				problem := format('"%s" is not known. The allowed keys are tags, minimum and predicate.', item.key);
			END IF;
		END LOOP;
	END IF;

	IF problem IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'requirements are not valid',
			DETAIL = problem;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_requirements(jsonb) IS
	'Refuse (22023) requirements that no Island could be judged by';

-- Where a workload is named, a number is the id of one.
CREATE OR REPLACE FUNCTION federated.check_workload_name(name text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	problem CONSTANT text := CASE
		WHEN name = '' OR length(name) > 200 THEN format('The length must be between 1 and 200 characters, but is %s.', length(name))
		WHEN name ~ '^[0-9]+$' THEN format('The name "%s" is a number, which would be mistaken for a workload id.', name)
		WHEN name <> federated.one_line(name) THEN format('The name "%s" must not contain line breaks or control characters, or start like a spreadsheet formula.', federated.one_line(name)) END;
BEGIN
	IF problem IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'workload name is not valid',
			DETAIL = problem;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_workload_name(text) IS 'Refuse (22023) a bad name of a new workload';

CREATE OR REPLACE FUNCTION @extschema@.federated_create_workload(name text, requirements jsonb DEFAULT '{}',
																 trainable text DEFAULT NULL) RETURNS bigint
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	new_id bigint;
BEGIN
	PERFORM federated.require_role('federated_creator', 'create a workload');
	PERFORM federated.require_argument('name', name);
	PERFORM federated.require_argument('requirements', requirements);
	PERFORM federated.require_json_size('requirements', requirements, 65536);
	PERFORM federated.check_requirements(requirements);
	PERFORM federated.check_workload_name(name);
	IF octet_length(trainable) > 1048576 THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = 'argument "trainable" is too large',
			DETAIL = format('The maximum size is 1048576 bytes, but the value has %s bytes.', octet_length(trainable));
	END IF;
	BEGIN
		PERFORM '' ~ trainable;
	EXCEPTION WHEN invalid_regular_expression THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_regular_expression',
			MESSAGE = 'argument "trainable" is not a valid regular expression',
			DETAIL = format('The value is "%s": %s.', trainable, SQLERRM);
	END;

	INSERT INTO federated.workloads (name, requirements, trainable, owner_role, shared_with)
	VALUES (name, requirements, trainable, federated.caller_name(), '{}')
	ON CONFLICT DO NOTHING
	RETURNING id INTO new_id;
	IF new_id IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'unique_violation',
			MESSAGE = format('workload "%s" already exists', name);
	END IF;

	PERFORM federated.log_event(NULL, 'workload_created', jsonb_build_object('workload_id', new_id, 'name', name));
	RETURN new_id;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_create_workload(text, jsonb, text) IS
	'Create a workload and return its id. requirements: {"tags": […], "minimum": {"memory_gb": 8}, "predicate": "$.gpu == true"}. trainable: regular expression on the names of the tensors that are trained';
GRANT EXECUTE ON FUNCTION @extschema@.federated_create_workload(text, jsonb, text) TO federated_creator;

-- Every role of this extension may know the names of all workloads. Callers without one get no list.
CREATE OR REPLACE FUNCTION federated.workloads_hint() RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN count(*) = 0 THEN 'There are no workloads that you have access to.'
				ELSE format('Existing workloads: %s%s.', string_agg(format('%s "%s"', w.id, w.name), ', ' ORDER BY w.id) FILTER (WHERE w.place <= 10),
							CASE WHEN count(*) > 10 THEN format(', and %s more in %s', count(*) - 10,
								federated.by_interface('federated.workloads', fed => '"fed workload list"',
													   http => 'GET /api/v1/federated/workloads')) END) END
	FROM (SELECT w.id, w.name, row_number() OVER (ORDER BY w.id) AS place FROM federated.workloads w) w
	WHERE has_table_privilege(federated.caller_role(), 'federated.workloads', 'SELECT')
$$;
COMMENT ON FUNCTION federated.workloads_hint() IS 'Hint for an unknown workload: ids and names of the first ten that the caller may see';

CREATE OR REPLACE FUNCTION federated.get_workload(workload_id bigint) RETURNS federated.workloads
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_row federated.workloads;
BEGIN
	PERFORM federated.require_argument('workload_id', workload_id);
	SELECT * INTO found_row FROM federated.workloads w WHERE w.id = workload_id;
	IF NOT FOUND THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload %s does not exist', workload_id),
			HINT = federated.workloads_hint();
	END IF;
	RETURN found_row;
END
$$;
COMMENT ON FUNCTION federated.get_workload(bigint) IS 'A workload by id, or an error (P0002)';

CREATE OR REPLACE FUNCTION @extschema@.federated_find_workload(name text) RETURNS bigint
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	found_id CONSTANT bigint := (SELECT w.id FROM federated.workloads w WHERE w.name = federated_find_workload.name);
BEGIN
	PERFORM federated.require_argument('name', name);
	IF found_id IS NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'no_data_found',
			MESSAGE = format('workload "%s" does not exist', federated.one_line(name, 200)),
			HINT = federated.workloads_hint();
	END IF;
	RETURN found_id;
END
$$;
COMMENT ON FUNCTION @extschema@.federated_find_workload(text) IS 'Return the id of the workload with this name';
GRANT EXECUTE ON FUNCTION @extschema@.federated_find_workload(text)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor, federated_island;

-- The cast decides, so that every spelling of a bigint is an id.
CREATE OR REPLACE FUNCTION federated.resolve_workload(reference text) RETURNS bigint
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN reference::bigint;
EXCEPTION WHEN invalid_text_representation OR numeric_value_out_of_range THEN
	RETURN @extschema@.federated_find_workload(reference);
END
$$;
COMMENT ON FUNCTION federated.resolve_workload(text) IS
	'Return a number as an id, unchecked, or else the id of the workload with this name';

CREATE OR REPLACE FUNCTION federated.trained_tensors(workload_id bigint, OUT name text, OUT first bigint, OUT elements bigint)
RETURNS SETOF record
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT t.name, (sum(t.elements) OVER (ORDER BY t.name COLLATE "C") - t.elements)::bigint, t.elements
	FROM federated.tensors t WHERE t.workload_id = trained_tensors.workload_id AND t.trainable;
END
$$;
COMMENT ON FUNCTION federated.trained_tensors(bigint) IS 'Tensors of the flat vector, and where each begins in it';

CREATE OR REPLACE FUNCTION federated.running_statistics(workload_id bigint, OUT name text, OUT first bigint,
														OUT elements bigint)
RETURNS SETOF record
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY
	SELECT t.name, t.first, t.elements
	FROM federated.trained_tensors(workload_id) t
	WHERE t.name ~ '(^|[./])(running|moving)_(mean|var|variance)$';
END
$$;
COMMENT ON FUNCTION federated.running_statistics(bigint) IS
	'Trainable tensors that are no weights but running means and variances, as batch normalisation keeps them, and where they begin in the flat vector. They are averaged and never stepped';

-- What the command fed needs for an import that may be repeated.
CREATE OR REPLACE FUNCTION @extschema@.federated_ensure_workload(name text, trainable text DEFAULT NULL) RETURNS json
LANGUAGE plpgsql VOLATILE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	existing federated.workloads;
BEGIN
	SELECT * INTO existing FROM federated.workloads w
	WHERE w.name = federated_ensure_workload.name OR w.id::text = federated_ensure_workload.name
	ORDER BY w.id::text = federated_ensure_workload.name DESC LIMIT 1;
	IF NOT FOUND THEN
		BEGIN
			RETURN json_build_object('workload_id', @extschema@.federated_create_workload(name, trainable => trainable),
									 'created', true);
		EXCEPTION WHEN unique_violation THEN -- the same call, just before
			SELECT * INTO existing FROM federated.workloads w WHERE w.name = federated_ensure_workload.name;
		END;
	END IF;
	PERFORM federated.require_role('federated_creator', 'create a workload');
	IF existing.trainable IS DISTINCT FROM trainable AND trainable IS NOT NULL THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('workload "%s" trains %s, and this cannot be changed to "%s"', existing.name,
							 coalesce('the tensors that match "' || existing.trainable || '"', 'all float tensors'), trainable),
			HINT = format('The trainable tensors are fixed when a workload is created. Use another name or, if the'
						  ' workload has no model, run ' || federated.by_interface(
							  'SELECT federated_delete_workload(%s);', fed => 'fed workload delete %s'), existing.id);
	END IF;
	RETURN json_build_object('workload_id', existing.id, 'created', false);
END
$$;
COMMENT ON FUNCTION @extschema@.federated_ensure_workload(text, text) IS
	'Return the workload with this name or id, and create it if it does not exist. Raises an error (22023) if it trains other tensors';
GRANT EXECUTE ON FUNCTION @extschema@.federated_ensure_workload(text, text) TO federated_creator;

CREATE OR REPLACE FUNCTION federated.has_model(workload_id bigint) RETURNS boolean
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT EXISTS (SELECT FROM federated.model_versions v WHERE v.workload_id = has_model.workload_id AND v.status <> 'importing')
$$;
COMMENT ON FUNCTION federated.has_model(bigint) IS 'Whether an import into the workload was ever completed';

-- What is deleted here has no sessions, tags or heads.
CREATE OR REPLACE FUNCTION federated.delete_versions(workload_id bigint) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	deleted bigint;
BEGIN
	PERFORM federated.retire_pages(v) FROM federated.model_versions v
	WHERE v.workload_id = delete_versions.workload_id AND v.status IN ('importing', 'building', 'ready');
	DELETE FROM federated.model_versions v WHERE v.workload_id = delete_versions.workload_id;
	GET DIAGNOSTICS deleted = ROW_COUNT;
	DELETE FROM federated.tensors t WHERE t.workload_id = delete_versions.workload_id;
	RETURN deleted;
END
$$;
COMMENT ON FUNCTION federated.delete_versions(bigint) IS
	'Delete all versions of a workload, or its unfinished imports if it has no model, and the manifest that the first one has fixed; returns how many there were';

-- fed would take a name with a leading hyphen for an option, and a number for another workload's id.
CREATE OR REPLACE FUNCTION federated.workload_argument(workload_id bigint) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	name CONSTANT text := (SELECT w.name FROM federated.workloads w WHERE w.id = workload_id);
BEGIN
	RETURN CASE WHEN name ~ '^-|^[0-9]+$|[[:cntrl:]]' THEN workload_id::text ELSE federated.shell_word(name) END;
END
$$;
COMMENT ON FUNCTION federated.workload_argument(bigint) IS 'Name a workload in a fed command, quoted for the shell';
