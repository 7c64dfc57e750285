-- Record-level differential privacy: what the creator of a session is told.

-- The coordinator does not know the sites' sizes, so it states the size that is needed. The signal in the mean of all steps
-- grows with the units, and its noise with the root of the parameters. With the factor 40, every public data set that
-- is large enough kept over 90 % of its gain over chance: see docs/dev/privacy.md.
CREATE OR REPLACE FUNCTION federated.units_needed(plan jsonb, islands bigint, parameters bigint) RETURNS bigint
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ceil(40 * (plan -> 'noise_multiplier')::float8 / (plan -> 'sampling_rate')::float8
				* sqrt(parameters / (islands * (federated.paid_rounds(plan) + (plan -> 'rounds')::float8)
									 * (plan -> 'steps')::float8)))
$$;
COMMENT ON FUNCTION federated.units_needed(jsonb, bigint, bigint) IS
	'A rule of thumb for the rows or persons per site with which the noise of a dp_record costs little, if the classes are balanced';

-- The recipe "table" decides by the same conditions. python/tests/test_private_calibration.py compares the two.
CREATE OR REPLACE FUNCTION federated.calibration_notice(session federated.sessions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT 'the probabilities of this session''s model are not calibrated, even if those of its starting version were:'
		' calibration needs ' || string_agg(need.what, ', and ')
	FROM (SELECT 'at least 3 rounds' WHERE session.total_rounds < 3
		  UNION ALL
		  SELECT 'the session to reach its last round'
		  WHERE session.total_rounds > CASE session.status WHEN 'completed' THEN session.current_round
									   ELSE (session.config #> '{dp_record,rounds}')::integer END
		  UNION ALL
		  SELECT format('%s %s', exact.key, exact.value -> 0)
		  FROM jsonb_each('{"aggregation": ["mean"], "server_optimizer": ["fed_avg"],
							"update_encoding": ["f32", "uint32"], "download_encoding": ["f32"]}') exact
		  WHERE NOT exact.value @> (session.config -> exact.key)) need (what)
	WHERE 'calibration.running_mean' IN (SELECT t.name FROM federated.running_statistics(session.workload_id) t)
$$;
COMMENT ON FUNCTION federated.calibration_notice(federated.sessions) IS
	'Say why a session with record-level privacy drops the calibration of a table model; NULL if it does not';

CREATE OR REPLACE FUNCTION federated.spending_text(plan jsonb) RETURNS text
LANGUAGE sql IMMUTABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('%s record-level epsilon %s',
				  CASE WHEN plan ? 'continued' THEN 'this session and its earlier parts spend'
					   ELSE 'this session spends' END,
				  federated.short_bound((plan -> 'epsilon_budget')::float8))
$$;
COMMENT ON FUNCTION federated.spending_text(jsonb) IS 'Say what a session with this dp_record spends';

CREATE OR REPLACE FUNCTION federated.share_notice(session federated.sessions, workload federated.workloads)
RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
	total CONSTANT float8 := workload.training #> '{privacy,epsilon}';
	-- The session's own share comes from its plan, because one that is only planned has not reserved it.
	others CONSTANT float8 := (SELECT coalesce(sum(s.share), 0) FROM federated.record_shares(workload.id) s
							   WHERE s.first_part IS DISTINCT FROM federated.first_part(session.id, plan));
	remaining CONSTANT numeric := round((total - others - (plan -> 'epsilon_budget')::float8)::numeric, 6);
BEGIN
	RETURN federated.message('epsilon_share', format(
		'%s per %s, with dp_sigma %s; %s of the workload''s %s will be left', federated.spending_text(plan),
		federated.planned_unit(plan), plan -> 'noise_multiplier',
		federated.short_number(greatest(0, remaining)::float8), federated.short_number(total)));
END
$$;
COMMENT ON FUNCTION federated.share_notice(federated.sessions, federated.workloads) IS
	'Say what a planned or active session takes of its workload''s epsilon, and what will be left';

CREATE OR REPLACE FUNCTION federated.record_notices(session federated.sessions) RETURNS SETOF jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.chosen_notices(session) WHERE federated.chooses_record_privacy(session.config)
	UNION ALL
	SELECT unnest(array_remove(ARRAY[
		CASE WHEN w.training ? 'privacy' THEN federated.share_notice(session, w) END,
		CASE WHEN (plan -> 'rounds')::integer < session.total_rounds THEN federated.message('fewer_rounds', format(
			'with this dp_sigma the budget lasts for only %s of the %s rounds', plan -> 'rounds', session.total_rounds))
		END,
		(SELECT federated.message('idle_key', format(
			'the %s''s record-level privacy overrides %s: a round has %s steps, each on %s %% of a site''s data'
			' with %s, and all Islands have the same weight', coalesce(plan ->> 'scope', 'workload'),
			string_agg(k, ', '), plan -> 'steps', trim_scale(100 * (plan -> 'sampling_rate')::numeric),
			coalesce('learning rate ' || (plan ->> 'learning_rate'), 'the trainer''s own learning rate')), array_agg(k))
		 FROM unnest(federated.overridden_keys() || '{local_steps}') k
		 WHERE (coalesce(w.training -> 'config', '{}') || session.given) ? k HAVING count(*) > 0),
		federated.message('calibration_dropped', federated.calibration_notice(session)),
		federated.message('rows_needed', format(
			CASE WHEN federated.correction_tensor(w.id) IS NOT NULL THEN 'the noise should cost little if each site has'
					' about %s %ss. With fewer than %s, the result may be worse than the starting version'
				WHEN federated.has_private_adapter(w.training) THEN 'with about a hundred %2$ss at each site, expect'
					' only a small gain over the starting version, and with fewer perhaps none. Larger sites gain more'
				WHEN w.training ->> 'recipe' = 'chat' THEN 'the noise should cost little if each site has about %s %ss. This estimate comes from'
					' classifiers; with far fewer, expect a chat model to learn little'
				WHEN federated.predicts_number(w) THEN 'the noise should cost little if each site has about %s %ss.'
					' This estimate comes from classifiers, so it is only a rough guide for a numeric target'
				ELSE 'with balanced classes, the noise costs little if each site has about %s %ss. With a rare outcome,'
					' a site needs half that many cases of it' END,
			to_char(units, 'FM999,999,999,999,999'), federated.planned_unit(plan),
			to_char(ceil(units / 20.0), 'FM999,999,999,999,999')))],
		NULL))
	FROM (SELECT session.config -> 'dp_record', greatest((session.config -> 'min_participants')::bigint,
				 least((session.config -> 'max_participants')::bigint, (federated.secagg_unnamed(session.workload_id)).islands))) s (plan, islands),
		 federated.workloads w, federated.model_versions v,
		 federated.units_needed(plan, islands, coalesce(federated.linear_parameters(w),
														federated.correction_parameters(w.id), v.parameters)) units
	WHERE w.id = session.workload_id AND v.id = session.base_version_id AND plan IS NOT NULL
$$;
COMMENT ON FUNCTION federated.record_notices(federated.sessions) IS
	'At the start of a session with record-level privacy: what it spends, what it overrides, and how much data it needs. NULL for other sessions';

CREATE OR REPLACE FUNCTION federated.unit_text(session federated.sessions) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT federated.one_unit(federated.stated_unit(session.workload_id, ARRAY[session.config -> 'dp_record']))
$$;
COMMENT ON FUNCTION federated.unit_text(federated.sessions) IS
	'Describe the unit that a session''s record-level privacy protects';

CREATE OR REPLACE FUNCTION federated.noisy_accuracy_note(workload_id bigint) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ' The accuracy and its number of examples include noise.' FROM federated.workloads w
	WHERE w.id = workload_id AND w.training ->> 'recipe' IS DISTINCT FROM 'chat'
	  AND (federated.column_sizes(w.training -> 'options')).outputs IS DISTINCT FROM 1
$$;
COMMENT ON FUNCTION federated.noisy_accuracy_note(bigint) IS
	'Say that the accuracy has record-level noise; NULL for a chat model or a numeric target, which report none';

CREATE OR REPLACE FUNCTION federated.record_sentence(workload_id bigint, unit text, epsilon float8, delta float8,
													 scope text) RETURNS text
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT format('Record-level (epsilon = %1$s, delta = %2$s) differential privacy per %3$s, over all sessions %6$s:'
		' adding or removing %4$s at one site changes the odds of any outcome by at most a factor e^%1$s (= %5$s),'
		' except with probability %2$s. With the exceptions that the model card lists, it covers %7$s, also against'
		' the coordinator. It does not hide facts about a site or about groups.%8$s',
		federated.short_bound(epsilon), federated.short_bound(delta), unit, federated.one_unit(unit),
		federated.short_bound(federated.odds_factor(epsilon)),
		CASE scope WHEN 'workload' THEN 'of the workload' ELSE 'in this version''s lineage' END,
		CASE WHEN note IS NULL THEN 'the updates and the models'
			 ELSE 'the updates, the models and the final accuracy' END, note)
	FROM federated.noisy_accuracy_note(workload_id) note
$$;
COMMENT ON FUNCTION federated.record_sentence(bigint, text, float8, float8, text) IS
	'State the guarantee of record-level privacy over a workload or a lineage';

-- A site does not take its consent screen from the coordinator, so the Python package has the same list.
CREATE OR REPLACE FUNCTION federated.record_exceptions(version_id bigint) RETURNS text[]
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT ARRAY[
		'whether a site joins or declines a task, and how long it takes, which can reveal its size or a person with very many rows',
		'the workload''s definition, with any ranges, means and class names that were drafted from a sample file',
		'the data behind the starting weights, if these were pretrained or imported',
		'what fed infers from a file as a whole, such as its encoding, decimal sign and columns; in an ambiguous file one row can change this',
		'a person with several rows, unless the unit is a person; and a person at several sites, whose epsilons add up',
		'any use of the same data without epsilon, such as another workload or a model tuned at a site']
		|| ARRAY(SELECT format('in particular the imported version %s, from which this model starts', a.version)
				 FROM unnest(federated.lineage_stages(version_id)) stage, federated.get_version(stage) a
				 WHERE a.parent_id IS NULL AND a.version > 1 ORDER BY a.version)
		|| (SELECT federated.chosen_exceptions(v)
			FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id
			WHERE v.id = version_id AND w.training -> 'privacy' IS NULL)
		|| federated.conversation_exceptions(version_id)
$$;
COMMENT ON FUNCTION federated.record_exceptions(bigint) IS
	'List what record-level privacy does not cover for a version and its descendants';

CREATE OR REPLACE FUNCTION federated.record_caveats(version federated.model_versions) RETURNS jsonb
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT CASE WHEN federated.has_noisy_metrics(version.provenance) THEN jsonb_build_object('outside_epsilon', federated.record_exceptions(version.id),
		'calibration', 'Clipping makes a model understate rare outcomes. ' || CASE
			WHEN version.provenance #>> '{privacy,scope}' = 'session' THEN 'This session did not correct that.'
			ELSE 'Even after a calibration round, probabilities of very rare outcomes stay uncalibrated.' END)
		ELSE '{}' END
$$;
COMMENT ON FUNCTION federated.record_caveats(federated.model_versions) IS
	'Return the exceptions and the note on calibration for a version''s provenance';

CREATE OR REPLACE FUNCTION federated.record_provenance(session federated.sessions) RETURNS jsonb
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
	rounds CONSTANT bigint := federated.charged_rounds(session.id);
	spent CONSTANT jsonb := plan - 'learning_rate' || jsonb_build_object('mode', 'record', 'rounds', rounds,
		'epsilon', CASE rounds WHEN 0 THEN 0 ELSE federated.record_epsilon(plan, rounds) END)
		|| federated.interruption(session);
	stages CONSTANT jsonb[] := federated.session_stages(session, spent);
	total float8;
	totals jsonb;
BEGIN
	IF federated.chooses_record_privacy(session.config) THEN
		totals := federated.lineage_totals(session.workload_id, stages);
	ELSE
		total := federated.workload_epsilon(session.workload_id, NULL);
		SELECT jsonb_build_object('workload_epsilon', total, 'workload_budget', w.training #> '{privacy,epsilon}',
			'statement', concat(federated.record_sentence(session.workload_id, federated.total_unit(session), total,
				(plan -> 'delta')::float8, 'workload'), federated.region_caveat(stages)))
		INTO totals FROM federated.workloads w WHERE w.id = session.workload_id;
	END IF;
	IF rounds = 0 THEN
		totals := totals || '{"statement": "Nothing has been released yet."}';
	END IF;
	RETURN spent || totals;
END
$$;
COMMENT ON FUNCTION federated.record_provenance(federated.sessions) IS
	'Return the record-level epsilon of a session so far, the total of its workload or lineage, and their meaning';

-- Unlike spent_by_parts(), this leaves out what is only reserved, and what later parts have spent.
CREATE OR REPLACE FUNCTION federated.epsilon_of_parts(session federated.sessions) RETURNS float8
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	plan CONSTANT jsonb := session.config -> 'dp_record';
	rounds bigint;
BEGIN
	IF cardinality(federated.session_parts(session)) = 1 THEN
		RETURN NULL;
	ELSIF NOT federated.protects_records(session.config) THEN
		RETURN federated.spent_by_parts(session);
	END IF;
	rounds := federated.paid_rounds(plan) + federated.charged_rounds(session.id);
	RETURN CASE rounds WHEN 0 THEN 0 ELSE federated.record_epsilon(plan, rounds) END;
END
$$;
COMMENT ON FUNCTION federated.epsilon_of_parts(federated.sessions) IS
	'Return the epsilon that a continuation and its earlier parts have spent of their budget; NULL for other sessions';

CREATE OR REPLACE FUNCTION federated.record_report(session federated.sessions) RETURNS json
LANGUAGE sql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
	SELECT (spent || CASE WHEN w.training ? 'privacy'
						  THEN jsonb_build_object('workload_epsilon_left', federated.epsilon_left(w)) ELSE '{}' END
		|| jsonb_build_object(
		'planned_epsilon', spent -> 'epsilon_budget', 'notices', '[]'::jsonb,
		'guarantee', federated.result_guarantee(session), 'epsilon_of_parts', federated.epsilon_of_parts(session),
		'warning', federated.privacy_warning(greatest(spent -> 'epsilon_budget', spent -> 'workload_budget',
													  spent -> 'lineage_epsilon')::float8, NULL),
		'outside_epsilon', federated.record_exceptions(session.base_version_id),
		'coordinator_sees', CASE WHEN federated.uses_secagg(session.config) THEN 'The sum of each round''s updates, with the noise of all sites.'
								 ELSE 'Each update, with the noise that its site added.' END))::json
	FROM federated.workloads w, federated.record_provenance(session) spent WHERE w.id = session.workload_id
$$;
COMMENT ON FUNCTION federated.record_report(federated.sessions) IS 'The part on privacy in the document of a session with record-level privacy';
