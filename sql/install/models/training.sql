-- How a workload is trained by those who bring data and no program: a recipe of the Python package.
--
-- The server runs no recipe. It keeps what every Island must agree on.

CREATE OR REPLACE FUNCTION federated.base_problem(base jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE
		WHEN jsonb_typeof(base) <> 'object'
			OR base - '{name,revision,files,other_files,unstamped,license,license_name,license_link,language,
						origin}'::text[] <> '{}' THEN
			'"base" must be an object with only the keys name, revision, files, other_files, unstamped, license,'
			' license_name, license_link, language and origin.'
		WHEN coalesce(jsonb_typeof(base -> 'name'), '') <> 'string' OR base ->> 'name' = '' THEN '"base" must have a "name".'
		WHEN jsonb_path_exists(base - '{files,other_files,unstamped,language,origin}'::text[],
							   'strict $.* ? (@.type() != "string")') THEN
			'"revision", "license", "license_name" and "license_link" of "base" must be strings.'
		WHEN jsonb_typeof(base -> 'language') <> 'array' OR jsonb_path_exists(base, '$.language[*] ? (@.type() != "string")') THEN
			'"language" of "base" must be a list of strings.'
		WHEN jsonb_typeof(base -> 'unstamped') <> 'object' THEN '"unstamped" of "base" must be an object.'
		WHEN base ? 'origin' AND NOT jsonb_path_exists(base, 'strict $.origin ? (@.workload.type() == "string"
				&& @.version >= 1 && @.version == @.version.floor() && @.digest like_regex "^[0-9a-f]{64}$"
				&& !exists(@.keyvalue() ? (!(@.key like_regex "^(workload|version|digest)$"))))') THEN
			'"origin" of "base" must be an object with the workload, version and digest of a model version.'
		ELSE (SELECT format('"%s" of "base" must be an object that maps each file name to its SHA-256 digest in'
							' hexadecimal.', min(key))
			  FROM unnest('{files,other_files}'::text[]) key
			  WHERE jsonb_typeof(base -> key) <> 'object' OR jsonb_path_exists(
				  base -> key, 'strict $.* ? (!(@.type() == "string" && @ like_regex "^[0-9a-f]{64}$"))', silent => true)
			  HAVING count(*) > 0)
	END
$$;
COMMENT ON FUNCTION federated.base_problem(jsonb) IS 'What is wrong with the base model of a training; NULL: nothing';

CREATE OR REPLACE FUNCTION federated.answer_problem(answer jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE
		WHEN jsonb_typeof(answer) <> 'object' THEN '"answer" must be an object.'
		WHEN answer - '{kind,keys,json_inputs,may_repeat}'::text[] <> '{}' THEN
			'"answer" must have only the keys kind, keys, json_inputs and may_repeat.'
		WHEN coalesce(answer ->> 'kind', '') NOT IN ('json', 'label', 'text') THEN
			'"kind" of "answer" must be "json", "label" or "text".'
		WHEN jsonb_typeof(answer -> 'may_repeat') <> 'boolean' THEN '"may_repeat" of "answer" must be true or false.'
		WHEN jsonb_path_exists(answer - 'kind' - 'may_repeat', 'strict $.* ? (@.type() != "array")')
			OR jsonb_path_exists(answer - 'kind' - 'may_repeat', 'strict $.*[*] ? (@.type() != "string")',
								 silent => true) THEN
			'"keys" and "json_inputs" of "answer" must be lists of strings.'
	END
$$;
COMMENT ON FUNCTION federated.answer_problem(jsonb) IS
	'Describe what is wrong with "answer" in a training; NULL if nothing is';

CREATE OR REPLACE FUNCTION federated.check_recipe(recipe text) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	built_in CONSTANT text[] := '{chat,image,regression,table,text}';
BEGIN
	IF recipe NOT LIKE '%:%' AND recipe <> ALL (built_in) THEN
		RAISE EXCEPTION USING
			ERRCODE = 'invalid_parameter_value',
			MESSAGE = format('recipe "%s" does not exist', left(recipe, 200)),
			HINT = format('The built-in recipes are %s. Specify a custom recipe as "module:class".', array_to_string(built_in, ', '));
	END IF;
END
$$;
COMMENT ON FUNCTION federated.check_recipe(text) IS 'Refuse (22023) a recipe that is neither built in nor "module:class"; NULL is valid';

-- TrainingSpec.closed_reason in the Python package has the same revisions and the same sentence.
CREATE OR REPLACE FUNCTION federated.closed_reason(training jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('revision %s of the recipe "%s" can no longer be trained, so this workload is closed: to go on,'
				  ' create a new workload with "fed workload create" and invite the sites to it', c.revision, c.recipe)
	FROM (VALUES ('table', '1'), ('table', '2'), ('text', '1')) c (recipe, revision)
	WHERE c.recipe = training ->> 'recipe' AND c.revision = coalesce(training ->> 'recipe_revision', '1')
$$;
COMMENT ON FUNCTION federated.closed_reason(jsonb) IS
	'Return why no site can train or evaluate a workload with this training any more, or NULL if it is not closed';

CREATE OR REPLACE FUNCTION federated.refuse_closed(workload federated.workloads) RETURNS void
LANGUAGE plpgsql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	reason CONSTANT text := federated.closed_reason(workload.training);
BEGIN
	IF reason IS NOT NULL THEN
		RAISE EXCEPTION USING ERRCODE = 'object_not_in_prerequisite_state', MESSAGE = reason;
	END IF;
END
$$;
COMMENT ON FUNCTION federated.refuse_closed(federated.workloads) IS 'Refuse (55000) a session of a closed workload';

-- Keeping a closed workload for its models is no fault, so this check never fails.
CREATE OR REPLACE FUNCTION federated.check_closed_workloads()
RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	closed CONSTANT text[] := ARRAY(SELECT w.name FROM federated.workloads w
									WHERE federated.closed_reason(w.training) IS NOT NULL ORDER BY w.name COLLATE "C");
BEGIN
	"check" := 'closed workloads';
	ok := true;
	detail := 'no workload is closed';
	IF closed <> '{}' THEN
		detail := format('these workloads can no longer be trained: %s', federated.first_names(closed));
		hint := 'Their models still work. To train further, create a new workload with "fed workload create".';
	END IF;
	RETURN NEXT;
END
$$;
COMMENT ON FUNCTION federated.check_closed_workloads() IS 'The row of federated.health() that names closed workloads';

CREATE OR REPLACE FUNCTION federated.training_of(workload federated.workloads, version integer) RETURNS jsonb
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT coalesce(jsonb_path_query_first(workload.earlier_trainings, '$[*] ? (@.last_version >= $version).training',
										   jsonb_build_object('version', version)), workload.training)
$$;
COMMENT ON FUNCTION federated.training_of(federated.workloads, integer) IS 'The definition by which a version of a workload is read';
GRANT EXECUTE ON FUNCTION federated.training_of(federated.workloads, integer)
	TO federated_admin, federated_creator, federated_viewer, federated_auditor;

CREATE OR REPLACE FUNCTION @extschema@.federated_site_data(workload_id bigint) RETURNS TABLE (host_id text, data jsonb)
LANGUAGE plpgsql STABLE SECURITY DEFINER
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT federated.workloads := federated.get_workload(workload_id);
BEGIN
	PERFORM federated.require_owner(workload.owner_role, format('view the site data summaries of workload "%s"', workload.name));
	-- Sites tell it by the workload's name, which another one may have had before. They consent to this one alone.
	RETURN QUERY SELECT i.host_id, federated.full_capabilities(i) #> ARRAY['data', workload.name]
	FROM federated.consents c JOIN federated.islands i ON i.id = c.island_id
	WHERE c.workload_id = workload.id AND jsonb_typeof(i.capabilities #> ARRAY['data', workload.name]) = 'object'
	ORDER BY i.host_id COLLATE "C";
END
$$;
COMMENT ON FUNCTION @extschema@.federated_site_data(bigint) IS
	'Return the data summaries that sites reported in "fed join": examples, left_out, samples, seconds_a_round,'
	' startup_seconds and labels. Only for the workload''s owner';
GRANT EXECUTE ON FUNCTION @extschema@.federated_site_data(bigint) TO federated_admin, federated_creator;
