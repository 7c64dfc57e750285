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

CREATE OR REPLACE FUNCTION federated.result_step(session federated.sessions, result federated.model_versions,
												 in_use federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	training CONSTANT jsonb := (SELECT w.training FROM federated.workloads w WHERE w.id = result.workload_id);
	recipe CONSTANT text := training ->> 'recipe';
	is_testable CONSTANT boolean := recipe IN ('chat', 'text', 'image', 'table');
	-- A comparison with the base would credit the sites with what the public examples have taught.
	has_public_start CONSTANT boolean := training ? 'public_examples';
	workload CONSTANT text := federated.workload_argument(result.workload_id);
	choice CONSTANT text := '--version ' || nullif(result.version, in_use.version);
	-- An untrained version is not worth a comparison.
	rival CONSTANT integer := (
		SELECT v.version FROM federated.model_versions v
		WHERE v.id = coalesce(nullif(in_use.id, result.id), session.base_version_id)
		  AND v.status = 'ready' AND (v.parent_id IS NOT NULL OR has_public_start));
BEGIN
	IF is_testable AND result.held_out ? 'creator_test_rows' THEN
		RETURN CASE WHEN result.id = in_use.id THEN federated.command_step(
			format('To export version %s', result.version),
			'fed model export', workload, format('version-%s', result.version), '--as merged') END;
	ELSIF is_testable THEN
		RETURN federated.command_step(format('To test version %s on a file with the expected answers', result.version),
			'fed ask', workload, '--file test.csv', choice,
			CASE WHEN recipe = 'chat' AND NOT has_public_start THEN '--compare' ELSE '--compare ' || rival END,
			'--record');
	ELSIF recipe = 'regression' THEN
		RETURN federated.command_step(format('To see the coefficients of version %s', result.version),
			'fed ask', workload, '--coefficients', choice);
	END IF;
	RETURN federated.command_step(format('To export version %s', result.version),
		'fed model export', workload, format('version-%s.safetensors', result.version), choice);
END
$$;
COMMENT ON FUNCTION federated.result_step(federated.sessions, federated.model_versions, federated.model_versions) IS
	'Return the command that tests or uses a session''s result; NULL if it was tested and is not in use';

CREATE OR REPLACE FUNCTION federated.session_ending(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload text;
	result federated.model_versions;
	in_use federated.model_versions;
	steps jsonb[];
BEGIN
	IF session.finished_at IS NULL OR session.kind <> 'training' OR session.upper_session IS NOT NULL
		OR federated.caller_island() IS NOT NULL THEN
		RETURN NULL;
	END IF;
	workload := federated.workload_argument(session.workload_id);
	in_use := federated.current_version(session.workload_id);
	SELECT * INTO result FROM federated.model_versions v WHERE v.id = session.result_version_id AND v.status = 'ready';
	steps := ARRAY[coalesce(CASE
		WHEN result.id IS NOT NULL THEN federated.result_step(session, result, in_use)
		WHEN session.status = 'failed'
			THEN federated.command_step('To see which Islands can train', 'fed island list --workload', workload) END,
		federated.command_step('To see which versions can be used', 'fed model list', workload))];
	steps := array_remove(steps || federated.continuation_step(session), NULL);
	-- These decisions leave the choice to the creator.
	IF result.id > in_use.id
		AND federated.decision_of(session) ->> 'code' IN ('never', 'noisy_result', 'not_compared') THEN
		steps := steps || federated.command_step('To put it into use',
												 'fed model rollback', workload, result.version::text);
	END IF;
	RETURN jsonb_build_object('current_version', in_use.version, 'next_steps', steps,
							  'text', format('Version %s is in use', in_use.version));
END
$$;
COMMENT ON FUNCTION federated.session_ending(federated.sessions) IS
	'Return the current version and the next commands; NULL until a training session has ended, and for Islands';
