-- The ending of a training session: the version that is in use now, and the commands to run next.

CREATE OR REPLACE FUNCTION federated.shell_word(word text) RETURNS text
LANGUAGE sql IMMUTABLE
RETURN CASE WHEN word ~ '^[A-Za-z0-9_.-]+$' THEN word ELSE '''' || replace(word, '''', $q$'"'"'$q$) || '''' END;
COMMENT ON FUNCTION federated.shell_word(text) IS 'Quote a word for the shell, if it needs that';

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

CREATE OR REPLACE FUNCTION federated.command_step(purpose text, VARIADIC words text[]) RETURNS jsonb
LANGUAGE sql STABLE
RETURN jsonb_build_object('text', purpose, 'command', array_to_string(words, ' '));
COMMENT ON FUNCTION federated.command_step(text, text[]) IS 'Build a next step from the words that are not NULL';

CREATE OR REPLACE FUNCTION federated.list_step(workload text) RETURNS jsonb
LANGUAGE sql STABLE
RETURN federated.command_step('To see which versions can be used', 'fed model list', workload);
COMMENT ON FUNCTION federated.list_step(text) IS 'Return the next step for an ending that has no better one';

CREATE OR REPLACE FUNCTION federated.compare_option(result federated.model_versions, in_use federated.model_versions,
													recipe text) RETURNS text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	rival federated.model_versions := federated.replaced_version(result);
BEGIN
	IF rival.status IS DISTINCT FROM 'ready' THEN
		rival := in_use;
	END IF;
	IF rival.id <> result.id AND NOT federated.is_untrained(rival) THEN
		RETURN '--compare ' || rival.version;
	END IF;
	-- Only a language model's base is worth a comparison. That would credit the sites with what public examples have
	-- taught, if there are any.
	RETURN CASE WHEN recipe = 'chat' AND NOT (federated.get_workload(result.workload_id)).training ? 'public_examples'
				THEN '--compare' END;
END
$$;
COMMENT ON FUNCTION federated.compare_option(federated.model_versions, federated.model_versions, text) IS
	'Return the option of fed ask that compares a result with the model that it replaces; NULL if none is worth it';

CREATE OR REPLACE FUNCTION federated.use_step(result federated.model_versions, in_use federated.model_versions,
											  is_worse boolean) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	recipe CONSTANT text := (SELECT w.training ->> 'recipe' FROM federated.workloads w WHERE w.id = result.workload_id);
	is_testable CONSTANT boolean := recipe IN ('chat', 'text', 'image', 'table');
	workload CONSTANT text := federated.workload_argument(result.workload_id);
	choice CONSTANT text := '--version ' || nullif(result.version, in_use.version);
BEGIN
	IF is_testable AND result.held_out -> 'creator_test_rows' IS NULL THEN
		RETURN federated.command_step(format('To test version %s on a file with the expected answers', result.version),
			'fed ask', workload, '--file test.csv', choice, federated.compare_option(result, in_use, recipe),
			'--record');
	ELSIF recipe = 'regression' THEN
		RETURN federated.command_step(format('To see the coefficients of version %s', result.version),
			'fed ask', workload, '--coefficients', choice);
	ELSIF is_worse THEN
		RETURN NULL;
	ELSIF is_testable THEN
		RETURN CASE WHEN result.id = in_use.id THEN federated.command_step(
			format('To export version %s', result.version),
			'fed model export', workload, format('version-%s', result.version), '--as merged') END;
	END IF;
	RETURN federated.command_step(format('To export version %s', result.version),
		'fed model export', workload, format('version-%s.safetensors', result.version), choice);
END
$$;
COMMENT ON FUNCTION federated.use_step(federated.model_versions, federated.model_versions, boolean) IS
	'Return the command that tests or uses a session''s result; NULL if it should not be exported';

CREATE OR REPLACE FUNCTION federated.result_steps(session federated.sessions, result federated.model_versions,
												  in_use federated.model_versions) RETURNS jsonb[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT text := federated.workload_argument(result.workload_id);
	judgement CONSTANT jsonb := federated.read_judgement(result.id);
	replaced CONSTANT federated.model_versions := federated.replaced_version(result);
	is_worse CONSTANT boolean := 'worse' IN (judgement ->> 'code', judgement ->> 'test_verdict') IS TRUE;
	use CONSTANT jsonb := federated.use_step(result, in_use, is_worse);
	promote CONSTANT jsonb := federated.command_step(format('To put version %s into use', result.version),
													 'fed model rollback', workload, result.version::text);
	steps jsonb[] := ARRAY[use];
BEGIN
	IF is_worse THEN
		IF result.id = in_use.id AND replaced.status = 'ready' THEN
			steps := federated.command_step(format('To return to version %s', replaced.version),
											'fed model rollback', workload, replaced.version::text) || steps;
		END IF;
	ELSIF judgement ->> 'test_verdict' = 'better' AND replaced.id = in_use.id THEN
		steps := promote || steps;
	-- These decisions leave the choice to the creator.
	ELSIF result.id > in_use.id
		AND federated.decision_of(session) ->> 'code' IN ('never', 'noisy_result', 'not_compared') THEN
		steps := ARRAY[coalesce(use, federated.list_step(workload)), promote];
	END IF;
	RETURN array_remove(steps, NULL);
END
$$;
COMMENT ON FUNCTION federated.result_steps(federated.sessions, federated.model_versions, federated.model_versions) IS
	'List the commands that follow from the judgement of a session''s result, the most important first';

CREATE OR REPLACE FUNCTION federated.session_ending(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload text;
	result federated.model_versions;
	in_use federated.model_versions;
	steps jsonb[] := '{}';
BEGIN
	IF session.finished_at IS NULL OR session.kind <> 'training' OR session.upper_session IS NOT NULL
		OR federated.caller_island() IS NOT NULL THEN
		RETURN NULL;
	END IF;
	workload := federated.workload_argument(session.workload_id);
	in_use := federated.current_version(session.workload_id);
	SELECT * INTO result FROM federated.model_versions v WHERE v.id = session.result_version_id AND v.status = 'ready';
	IF result.id IS NOT NULL THEN
		steps := federated.result_steps(session, result, in_use);
	ELSIF session.status = 'failed' THEN
		steps := ARRAY[federated.command_step('To see which Islands can train', 'fed island list --workload', workload)];
	END IF;
	IF steps = '{}' THEN
		steps := ARRAY[federated.list_step(workload)];
	END IF;
	steps := array_remove(steps || federated.continuation_step(session), NULL);
	RETURN jsonb_build_object('current_version', in_use.version, 'next_steps', steps,
							  'text', format('Version %s is in use', in_use.version));
END
$$;
COMMENT ON FUNCTION federated.session_ending(federated.sessions) IS
	'Return the current version and the next commands; NULL until a training session has ended, and for Islands';
