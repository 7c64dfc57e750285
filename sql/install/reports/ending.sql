-- The ending of a training session: the version that is in use now, and the commands to run next.

CREATE OR REPLACE FUNCTION federated.command_step(purpose text, VARIADIC words text[]) RETURNS jsonb
LANGUAGE sql STABLE
RETURN jsonb_build_object('text', purpose, 'command', array_to_string(words, ' '));
COMMENT ON FUNCTION federated.command_step(text, text[]) IS 'Build a next step from the words that are not NULL';

CREATE OR REPLACE FUNCTION federated.list_step(workload text) RETURNS jsonb
LANGUAGE sql STABLE
RETURN federated.command_step('To see which versions can be used', 'fed model list', workload);
COMMENT ON FUNCTION federated.list_step(text) IS 'Return the next step for an ending that has no better one';

CREATE OR REPLACE FUNCTION federated.start_step(session federated.sessions, purpose text, rounds integer, config jsonb)
RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.command_step(purpose, 'fed session start --workload',
			federated.workload_argument(session.workload_id), '--rounds ' || rounds,
			'--config', federated.shell_word(config::text))
		|| jsonb_build_object('sql', format('SELECT federated_start_session(%L, %s, %s, %L);',
											session.name, session.workload_id, rounds, config),
							  'request', jsonb_build_object('name', session.name, 'total_rounds', rounds,
															'base_workload_id', session.workload_id, 'config', config))
$$;
COMMENT ON FUNCTION federated.start_step(federated.sessions, text, integer, jsonb) IS
	'Return the step that starts another session of the same workload, as a command, in SQL and as a request';

CREATE OR REPLACE FUNCTION federated.restart_step(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	limits CONSTANT jsonb := federated.masked_limit_changes(session);
	step jsonb;
BEGIN
	IF federated.old_split_notice(session) IS NOT NULL THEN
		RETURN federated.start_step(session, 'To train a model that all sites can evaluate', session.total_rounds,
									(session.given - 'continues') || '{"base_version": "1"}');
	END IF;
	step := federated.continuation_step(session, coalesce(limits, '{}'));
	IF limits IS NOT NULL AND (step ? 'sql') IS NOT TRUE THEN
		RETURN federated.start_step(session, 'To train again with limits that fit the updates', session.total_rounds,
									(session.given - 'continues') || limits);
	END IF;
	RETURN step;
END
$$;
COMMENT ON FUNCTION federated.restart_step(federated.sessions) IS
	'Return the command that continues or repeats an ended session, or else exports its work; NULL if none is needed';

CREATE OR REPLACE FUNCTION federated.rollback_step(session federated.sessions, purpose text,
												   version federated.model_versions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	owner CONSTANT text := (SELECT w.owner_role FROM federated.workloads w WHERE w.id = session.workload_id);
BEGIN
	RETURN federated.command_step(
		concat(format(purpose, version.version),
			   CASE WHEN owner <> session.owner_role THEN ', which only the workload''s owner can do' END),
		'fed model rollback', federated.workload_argument(session.workload_id), version.version::text);
END
$$;
COMMENT ON FUNCTION federated.rollback_step(federated.sessions, text, federated.model_versions) IS
	'Return the step that makes a version current. The purpose has a placeholder for its number';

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

CREATE OR REPLACE FUNCTION federated.test_step(result federated.model_versions, in_use federated.model_versions)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	recipe CONSTANT text := (SELECT w.training ->> 'recipe' FROM federated.workloads w WHERE w.id = result.workload_id);
BEGIN
	RETURN federated.command_step(format('To test version %s on a file with the expected answers', result.version),
		'fed ask', federated.workload_argument(result.workload_id), '--file test.csv',
		'--version ' || nullif(result.version, in_use.version), federated.compare_option(result, in_use, recipe),
		'--record');
END
$$;
COMMENT ON FUNCTION federated.test_step(federated.model_versions, federated.model_versions) IS
	'Return the command that tests a session''s result, and records its scores';

CREATE OR REPLACE FUNCTION federated.use_step(result federated.model_versions, in_use federated.model_versions,
											  is_worse boolean, score jsonb) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	recipe CONSTANT text := (SELECT w.training ->> 'recipe' FROM federated.workloads w WHERE w.id = result.workload_id);
	is_testable CONSTANT boolean := federated.is_testable(recipe);
	workload CONSTANT text := federated.workload_argument(result.workload_id);
	choice CONSTANT text := '--version ' || nullif(result.version, in_use.version);
	is_tested CONSTANT boolean := result.held_out ? 'creator_test_rows'
		OR (score -> 'persons')::integer >= federated.fewest_examples() AND NOT score @> '{"obstacle": "free_text"}';
BEGIN
	IF is_testable AND is_tested IS NOT TRUE THEN
		RETURN federated.test_step(result, in_use);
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
COMMENT ON FUNCTION federated.use_step(federated.model_versions, federated.model_versions, boolean, jsonb) IS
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
	is_worse CONSTANT boolean := 'worse' IN (judgement ->> 'code', judgement ->> 'test_verdict') IS TRUE
		OR federated.decision_of(session) ->> 'code' = 'worse_at_most_sites';
	use CONSTANT jsonb := federated.use_step(result, in_use, is_worse, judgement -> 'score');
	promote CONSTANT jsonb := federated.rollback_step(session, 'To put version %s into use', result);
	steps jsonb[] := ARRAY[use];
BEGIN
	IF is_worse THEN
		IF result.id = in_use.id AND replaced.status = 'ready' THEN
			steps := federated.rollback_step(session, 'To return to version %s', replaced) || steps;
		END IF;
	ELSIF judgement ->> 'test_verdict' = 'better' AND replaced.id = in_use.id THEN
		steps := promote || steps;
	-- These decisions leave the choice to the creator.
	ELSIF result.id > in_use.id
		AND federated.decision_of(session) ->> 'code' IN ('never', 'noisy_result', 'not_compared') THEN
		-- A model that the noise has drowned goes into use only after a test that shows a gain.
		steps := ARRAY[coalesce(use, federated.list_step(workload)),
					   CASE WHEN judgement ->> 'code' = 'better' OR federated.drowning_notice(session) IS NULL
							THEN promote END];
	END IF;
	RETURN array_remove(steps, NULL);
END
$$;
COMMENT ON FUNCTION federated.result_steps(federated.sessions, federated.model_versions, federated.model_versions) IS
	'List the commands that follow from the judgement of a session''s result, the most important first';

-- federated_rollback() accepts exactly this version, although it is not published.
CREATE OR REPLACE FUNCTION federated.recommended_version(session federated.sessions) RETURNS federated.model_versions
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	diverged record;
	version federated.model_versions;
BEGIN
	IF session.finished_at IS NULL OR session.kind <> 'training' OR session.upper_session IS NOT NULL
		OR federated.starts_afresh(session.workload_id) THEN
		RETURN NULL;
	END IF;
	diverged := federated.divergence(session);
	IF session.result_version_id IS NOT NULL AND (session.result_version_id >= diverged.version_id) IS NOT TRUE THEN
		RETURN NULL;
	END IF;
	version := CASE WHEN diverged.message IS NULL THEN federated.get_version(federated.version_to_publish(session))
					ELSE federated.sound_version(session, diverged.version_id) END;
	-- The last version may lack an evaluation, so the one before it stands in.
	session.result_version_id := (
		SELECT r.base_version_id FROM federated.rounds r
		WHERE r.session_id = session.id AND r.state = 'closed'
		  AND r.base_version_id IN (version.id, version.parent_id) ORDER BY r.base_version_id DESC LIMIT 1);
	IF version.status = 'ready' AND version.id <> federated.baseline_id(session) AND federated.is_charged(version)
		AND NOT (federated.guards_current(session) AND federated.base_veto(session) IS NOT NULL) THEN
		RETURN version;
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.recommended_version(federated.sessions) IS
	'Return the version worth using of an ended session that has no result, or a diverged one; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.rescue_step(session federated.sessions, in_use federated.model_versions)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	version federated.model_versions := federated.recommended_version(session);
	is_result_in_use CONSTANT boolean := in_use.id = session.result_version_id;
BEGIN
	IF version.id > in_use.id OR version.id IS NOT NULL AND is_result_in_use THEN
		RETURN federated.rollback_step(session, 'To put version %s into use' || CASE
			WHEN NOT federated.is_evaluated(version) THEN ' without an evaluation'
			WHEN (federated.base_evaluation(session)).id IS NULL THEN ' without a comparison' ELSE '' END, version);
	ELSIF is_result_in_use THEN
		version := federated.replaced_version(in_use);
		RETURN CASE version.status WHEN 'ready'
			THEN federated.rollback_step(session, 'To return to version %s', version) END;
	END IF;
	RETURN NULL;
END
$$;
COMMENT ON FUNCTION federated.rescue_step(federated.sessions, federated.model_versions) IS
	'Return the command that puts the best work of a session without a sound result into use; NULL if there is none';

CREATE OR REPLACE FUNCTION federated.next_steps(session federated.sessions, in_use federated.model_versions)
RETURNS jsonb[]
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	workload CONSTANT text := federated.workload_argument(session.workload_id);
	diverged CONSTANT record := federated.divergence(session);
	later CONSTANT uuid := (SELECT s.id FROM federated.continuations(session) s LIMIT 1);
	continuation jsonb := CASE WHEN later IS NULL THEN federated.restart_step(session) END;
	result federated.model_versions;
	steps jsonb[] := '{}';
BEGIN
	IF continuation IS NOT NULL
		AND federated.closed_reason((federated.get_workload(session.workload_id)).training) IS NOT NULL THEN
		continuation := federated.command_step('To go on in a new workload, because this one is closed',
											   'fed workload create', '--help');
	END IF;
	SELECT * INTO result FROM federated.model_versions v WHERE v.id = session.result_version_id AND v.status = 'ready';
	IF result.id IS NOT NULL AND (result.id >= diverged.version_id) IS NOT TRUE THEN
		steps := federated.result_steps(session, result, in_use);
	ELSIF later IS NOT NULL THEN
		steps := ARRAY[CASE WHEN federated.sees_session(later) THEN federated.command_step(
			'To see the session that continues this one', 'fed session show', later::text)
			|| jsonb_build_object('session', later) END];
	ELSIF diverged.message IS NOT NULL OR NOT continuation ? 'sql' THEN
		steps := ARRAY[federated.rescue_step(session, in_use)];
	END IF;
	steps := array_remove(steps, NULL);
	IF steps = '{}' AND (continuation IS NULL OR federated.masked_limit_changes(session) IS NULL) THEN
		steps := ARRAY[CASE WHEN session.status = 'failed' AND diverged.message IS NULL
			THEN federated.command_step('To see which Islands can train', 'fed island list --workload', workload)
			ELSE federated.list_step(workload) END];
	END IF;
	RETURN array_remove(steps || continuation, NULL);
END
$$;
COMMENT ON FUNCTION federated.next_steps(federated.sessions, federated.model_versions) IS
	'List the commands to run after a training session, the most important first';

CREATE OR REPLACE FUNCTION federated.session_ending(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	in_use federated.model_versions;
	diverged text;
BEGIN
	IF session.finished_at IS NULL OR session.kind <> 'training' OR session.upper_session IS NOT NULL
		OR federated.caller_island() IS NOT NULL THEN
		RETURN NULL;
	END IF;
	in_use := federated.current_version(session.workload_id);
	diverged := federated.brief_text((federated.divergence(session)).message);
	RETURN jsonb_build_object('current_version', in_use.version, 'next_steps', federated.next_steps(session, in_use),
		'text', concat(upper(left(diverged, 1)) || substr(diverged, 2) || '. ',
					   'This session continued session ' || left(session.config ->> 'continues', 8) || '. ',
					   (SELECT 'Its next part is session ' || left(s.id::text, 8) || '. '
						FROM federated.continuations(session) s LIMIT 1),
					   format('Version %s is in use', in_use.version)));
END
$$;
COMMENT ON FUNCTION federated.session_ending(federated.sessions) IS
	'Return the current version and the next commands; NULL until a training session has ended, and for Islands';
