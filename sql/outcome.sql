-- The outcome of a session: verdicts, codes, goals of metrics, the median, and early stopping.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
\pset tuples_only on
-- A curve has one list for each round, with each Island's evaluation. A number is a loss, and null is no evaluation.
-- An Island reports 100 samples, unless its evaluation has "samples".
CREATE FUNCTION test.play(session uuid, curve jsonb) RETURNS uuid LANGUAGE plpgsql AS $$
DECLARE
	reports jsonb;
BEGIN
	PERFORM test.until_null(session);
	FOR reports IN SELECT jsonb_array_elements(curve)
	LOOP
		EXIT WHEN test.status(session) <> 'training';
		PERFORM CASE (SELECT kind FROM federated.rounds WHERE id = test.round(session))
			WHEN 'train' THEN test.submit(x, session, samples, '{1}', m) ELSE test.evaluate(x, session, samples, m) END
		FROM jsonb_array_elements(reports) WITH ORDINALITY e (r, n), chr(96 + n::integer) x,
			 jsonb_strip_nulls(jsonb_build_object('evaluation',
				CASE jsonb_typeof(r) WHEN 'number' THEN jsonb_build_object('loss', r)
									 WHEN 'object' THEN r - 'samples' END)) m,
			 coalesce((r ->> 'samples')::integer, 100) samples;
		PERFORM test.until_null(session);
	END LOOP;
	RETURN session;
END
$$;
-- Each session has its own workload. By default the curve completes it.
CREATE FUNCTION test.run(curve jsonb, config jsonb = '{}', rounds integer = NULL) RETURNS uuid LANGUAGE plpgsql AS $$
DECLARE
	workload CONSTANT bigint := test.workload(gen_random_uuid()::text, 0);
BEGIN
	PERFORM test.accept(workload, left('abcd', jsonb_array_length(curve -> 0)));
	RETURN test.play(test.start('run', workload, coalesce(rounds, jsonb_array_length(curve) - 1),
								'{"publish": "last", "keep_versions": "all"}' || config), curve);
END
$$;
CREATE FUNCTION test.doc(session uuid, who text = 'creator') RETURNS jsonb LANGUAGE sql AS $$
	SELECT regexp_replace(test.run_as('regress_' || who, format('SELECT federated_session(%L)', session)),
						  '(rollback[( ])([0-9a-f-]{36}|[0-9]+)', '\1W', 'g')::jsonb
$$;
CREATE FUNCTION test.brief(session uuid) RETURNS text LANGUAGE sql AS $$
	SELECT concat_ws(', ', o ->> 'verdict', o ->> 'headline', o ->> 'metric', 'median ' || (o ->> 'median_change'),
					 o ->> 'code', 'current ' || (federated.current_version((d ->> 'workload_id')::bigint)).version)
	FROM test.doc(session) d, jsonb_extract_path(d, 'outcome') o
$$;
CREATE FUNCTION test.box(session uuid) RETURNS text LANGUAGE sql AS $$
	SELECT concat_ws(' | ', j ->> 'code', j ->> 'tone', j ->> 'headline', j #>> '{figure,text}', j #>> '{caveat,text}')
	FROM jsonb_extract_path(test.doc(session), 'outcome', 'judgement') j
$$;
CREATE FUNCTION test.codes(details jsonb) RETURNS text LANGUAGE sql AS $$
	SELECT string_agg(concat(d ->> 'code', ' ', d -> 'subjects'), ', ') FROM jsonb_array_elements(details) d
$$;
CREATE FUNCTION test.stop(session uuid, best integer, who text = 'creator') RETURNS text LANGUAGE sql AS $$
	SELECT test.refusal('regress_' || who, format('SELECT federated_stop_early(%L, %L) ->> ''code''', session, best))
$$;
CREATE FUNCTION test.version(session uuid, round integer) RETURNS federated.model_versions LANGUAGE sql AS $$
	SELECT federated.get_version(r.result_version_id) FROM federated.rounds r
	WHERE r.session_id = session AND r.round_no = round AND r.kind = 'train'
$$;

-- A negligible change reads the same in both directions, but only a gain becomes current
SELECT after, test.brief(test.run(jsonb_build_array('[1, 1]'::jsonb, after)))
FROM jsonb_array_elements('[[0.5, 0.5], [2, 2], [0.9999, 0.9999], [1, 1], [1.004, 1.004], [0.5, null],
							[null, null]]') after;
SELECT test.doc(test.run('[[1, 3], [1, 2]]')) -> 'outcome', test.doc(test.run('[[1, 1]]', rounds => 1)) -> 'outcome';
SELECT test.brief(test.run('[[1, 1]]')), test.brief(test.run('[[1, 1], [2, 2]]', '{"make_current": "always"}'));

-- Base and result have the result's weights and the same Islands. The reported means are 0.87 for the base in the first
-- two lines, and 0.63 in the third
SELECT test.box(test.run(format('[[{"accuracy": 0.9, "samples": %s}, {"accuracy": 0.6, "samples": %s}],
								  [{"accuracy": %s}, {"accuracy": %s}]]', a, 1000 - a, x, y)::jsonb))
FROM (VALUES (900, 0.9, 0.6), (900, 0.98, 0.72), (100, 0.8, 0.5)) c (a, x, y);
-- The figure shows every change that the headline names
SELECT test.box(test.run('[[0.0564, 0.0564], [0.0558, 0.0558]]'));
SELECT test.box(test.run('[[1, 5, null], [null, 5, 9]]')), test.box(test.run('[[1, null], [null, 2]]'));
-- So the last version is not the best merely because its weights differ
SELECT test.brief(test.run('[[9, 9], [1, 3], [{"loss": 1.1, "samples": 900}, 3.1]]', '{"publish": "best"}'));
-- Participants have their evaluation of the published version, whether it is the last one or not
SELECT jsonb_path_query_array(d, '$.participants[*].result_evaluation.loss'),
	   jsonb_path_query_array(d, '$.participants[*].metrics.evaluation.loss')
FROM unnest('{best,last}'::text[]) publish,
	 test.doc(test.run('[[9, 9], [1, 3], [4, 5]]', jsonb_build_object('publish', publish))) d;
-- A late Island counts for the figure, but not for the comparison
SELECT test.doc(test.run('[[2, 2, null], [1, 1, 4]]')) #>> '{outcome,judgement,details}';
-- A differentially private session shows no mean over some of its Islands
SELECT d #>> '{outcome,reason}', d #> '{outcome,before}', d #> '{outcome,judgement,details}'
FROM test.doc(test.run('[[1, 2, 9], [2, 3, null]]', '{"dp_sigma": 5, "min_participants": 3}')) d;
-- Only administrators and the Island itself see its evaluation of such a session's result
SELECT test.run('[[1, 2, 9], [2, 3, 4]]', '{"dp_sigma": 5, "min_participants": 3}') AS noisy \gset
SELECT role, test.run_as('regress_' || role, format(
	'SELECT jsonb_path_query_array(federated_session(%L)::jsonb, ''$.participants[*].result_evaluation.loss'')',
	:'noisy'))
FROM unnest('{admin,creator,viewer,auditor,a}'::text[]) role;

-- "Better" and "worse" need more than noise. On 144 rows, accuracies of 0.90 and 0.97 are 2.3 standard errors apart
-- at least. Two Islands cannot measure the scatter of a loss
SELECT test.box(test.run(format('[[{%1$s: %2$s}, {%1$s: %2$s}], [%3$s, %3$s]]', to_json(metric), before,
								jsonb_build_object(metric, after, 'num_examples', n))::jsonb))
FROM (VALUES ('accuracy', 0.90, 0.97, 72), ('accuracy', 0.92, 0.97, 72), ('accuracy', 0.97, 0.96, 72),
			 ('accuracy', 0.1, 1, 14), ('loss', 7.087, 7.050, 500), ('loss', 7.087, 6.34, 500)) c (metric, before, after, n);

-- The held-out rows can choose only among several rounds
SELECT test.doc(test.run(curve, '{"publish": "best"}'))::text LIKE '%rows chose the published round%'
FROM jsonb_array_elements('[[[3, 3], [2, 2]], [[3, 3], [2, 2], [1, 1]]]') curve;

-- If the verdict is missing because a site has not paired its losses, the caveat says so
SELECT paired, c ->> 'text' FROM generate_series(0, 2) paired,
	 federated.change_test('{"metric": "loss", "before": 2, "after": 1, "common": 3}',
						   jsonb_build_object(97, paired, 100, 3), '{1, -1, -3}', '{50, 50, 50}', 1) verdict,
	 federated.evidence_caveats(NULL, '{}', verdict || '{"code": "not_judged"}', '{}') c;

-- Sites follow a rollback even to a recipe's untrained model
SELECT test.doc(test.run('[[2, 2], [1, 1]]')) ->> 'workload_id' AS untrained \gset
SELECT federated_set_training(:untrained, '{"recipe": "table", "recipe_revision": 3}') \gset
SELECT federated_rollback(:untrained, 1) AS back, federated_rollback(:untrained, 2) AS forth \gset

-- A score between 0 and 1 need not be a share of the examples
SELECT test.box(test.run('[[{"hits": 0.01}, {"hits": 0.01}], [{"hits": 0.02}, {"hits": 0.02}]]', '{"best_metric": "hits"}'));
-- Masked means cannot be reweighted. No Island's loss changes here, but the weights or the Islands do
CREATE FUNCTION test.masked(session uuid) RETURNS uuid LANGUAGE sql AS $$
	UPDATE federated.sessions SET config = config || '{"secagg_metrics": "masked"}' WHERE id = session;
	UPDATE federated.updates SET metrics = '{}' FROM federated.rounds r WHERE r.id = round_id AND r.session_id = session;
	DELETE FROM federated.round_evidence e USING federated.rounds r WHERE r.id = e.round_id AND r.session_id = session;
	-- One sample stands for an Island that dropped out.
	DELETE FROM federated.updates u USING federated.rounds r
	WHERE r.id = u.round_id AND r.session_id = session AND u.num_samples = 1;
	SELECT session;
$$;
SELECT j ->> 'code', j #>> '{caveat,code}'
FROM (VALUES ('[[{"loss": 9, "samples": 900}, 1], [9, 1]]'), ('[[{"loss": 1, "samples": 900}, 9], [1, 9]]'),
			 ('[[{"loss": 1, "num_examples": 99}, {"loss": 9, "num_examples": 99}],
				[{"loss": 1, "num_examples": 99}, {"samples": 1}]]'),
			 -- With equal weights, the change is stated.
			 ('[[9, 9], [1, 1]]')) c (curve),
	 test.masked(test.run(curve::jsonb)) s, jsonb_extract_path(test.doc(s), 'outcome', 'judgement') j;
-- A version that a central test set has measured was evaluated, also in a stored judgement
SELECT test.run('[[null, null], [null, null]]') AS s \gset
SELECT result_version_id AS v, federated.store_judgements('infinity') FROM federated.sessions WHERE id = :'s' \gset
SELECT federated.read_judgement(:v) ->> 'code';
SELECT federated_set_held_out(:v, '{"accuracy": 0.9}') \gset
SELECT federated.read_judgement(:v) ->> 'code';

-- The scatter between Islands: a steady gain, a steady loss, one Island's gain, and equal changes
SELECT test.box(test.run(jsonb_build_array('[2, 2, 2, 2]'::jsonb, after)))
FROM jsonb_array_elements('[[1.4, 1.5, 1.7, 1.8], [2.2, 2.3, 2.5, 2.6], [1, 2.1, 2.1, 2], [1, 1, 1, 1]]') after;
-- That gain has p = 0.022, which is too much for the best of three rounds. Rows of a single class prove nothing
SELECT test.box(test.run('[[2, 2, 2, 2], [2, 2, 2, 2], [2, 2, 2, 2], [1.4, 1.5, 1.7, 1.8]]', config))
FROM jsonb_array_elements('[{}, {"publish": "best"}]') config;
SELECT test.box(test.play(test.start('one class', max(id), 1),
						  '[[2, 2, 2, 2], [{"loss": 1.4, "majority_accuracy": 1}, 1.5, 1.7, 1.8]]'))
FROM federated.workloads;

-- A later evaluation changes neither verdict nor figure. It is the caveat if it contradicts them
CREATE FUNCTION test.both(accuracy numeric) RETURNS jsonb LANGUAGE sql AS $$
	SELECT jsonb_build_array(r, r) FROM jsonb_build_object('accuracy', accuracy, 'loss', 1, 'num_examples', 200) r
$$;
SELECT test.run(jsonb_build_array(test.both(0.7), test.both(0.9))) AS s \gset
SELECT workload_id AS w, result_version_id AS v FROM federated.sessions WHERE id = :'s' \gset
SELECT test.status(test.play(test.start('later', :w, 0), jsonb_build_array(test.both(accuracy)))), test.box(:'s')
FROM unnest('{0.88,0.3}'::numeric[]) accuracy;
-- The history keeps its metric, whichever one decides
SELECT test.play(test.start('by loss', :w, 1, '{"best_metric": "loss"}'),
				 jsonb_build_array(test.both(0.9), test.both(0.95))) \gset
SELECT judgement #>> '{figure,metric}', judgement -> 'tracked' FROM federated.versions
WHERE workload_id = :w AND version > 1 ORDER BY version;
-- An estimate that 0.7.0 kept has a verdict from an assumed variance
SELECT federated.judged_code('{"verdict": "better", "against": "base", "beyond_chance": true, "examples": 400}');
-- A later cap on an Island's samples changes no verdict, nor one of an earlier release that was migrated
BEGIN;
\set curve '[[2, 4], [{"loss": 1, "num_examples": 50}, {"loss": 1, "num_examples": 150}]]'
SELECT test.run(:'curve') AS earlier \gset
DELETE FROM federated.round_evidence;
SELECT federated.migrate(), test.run(:'curve') AS s \gset
SELECT federated_approve_samples('island-b', 50) \gset
SELECT test.doc(:'earlier') #> '{outcome,before}', test.doc(:'s') #> '{outcome,before}';
ROLLBACK;

-- Noise of one parameter: dp_sigma / 3 times the largest update, and more in local mode or with further masked Islands
SET client_min_messages = error;
SELECT test.workload('noise', 0) AS w \gset
SELECT test.accept(:w, 'abc') \gset
CREATE FUNCTION test.noise_notices(workload bigint, config jsonb) RETURNS SETOF text LANGUAGE sql AS $$
	SELECT concat_ws(': ', n ->> 'code', coalesce(n ->> 'ratio', n ->> 'text'))
	FROM jsonb_path_query(test.run_as('regress_creator', format('SELECT federated_plan_session(%s, 1, %L)', workload,
		'{"min_participants": 3}' || config))::jsonb, '$.notice_details[*] ? (@.code starts with "nois")') n
$$;
SELECT c, ARRAY(SELECT test.noise_notices(:w, c))
FROM jsonb_array_elements('[{"dp_sigma": 15}, {"dp_sigma": 18}, {"dp_sigma": 15, "dp_mode": "local"},
	{"dp_sigma": 90, "secure_aggregation": true, "secagg_mode": "semi_honest"}, {"dp_sigma": 30, "min_participants": 12},
	{"dp_sigma": 36, "min_participants": 12, "secure_aggregation": true, "secagg_mode": "semi_honest"}]') c;
-- A drowned first model must clearly beat a constant
SELECT m, test.brief(test.play(test.start('drowned', :w, 1, '{"dp_sigma": 18, "min_participants": 3}'),
							   format('[[9, 9, 9], [%1$s, %1$s, %1$s]]', m || '{"loss": 0.5}')::jsonb))
FROM jsonb_array_elements('[{"baseline_loss": 0.5}, {"accuracy": 0.52, "majority_accuracy": 0.51, "num_examples": 100},
							{"accuracy": 0.8, "majority_accuracy": 0.51, "num_examples": 100}]') m;
-- Once a trained version is current, a session that cannot compare needs make_current
SELECT c, test.try('regress_creator', format('SELECT federated_plan_session(%s, 1, %L) IS NOT NULL', :w, c))
FROM jsonb_array_elements('[{"dp_sigma": 63}, {"dp_sigma": 1, "dp_mode": "record"},
	{"dp_sigma": 1, "dp_mode": "record", "make_current": "never"},
	{"dp_sigma": 63, "secure_aggregation": true, "secagg_mode": "semi_honest"}]') c;
-- Any noise needs a comparison, and drowning noise a gain. A base that round 1 has not measured is evaluated last.
SELECT test.box(s), test.codes(test.doc(s) -> 'notice_details')
FROM (VALUES (1, '[[null, null, null], [null, null, null]]'), (18, '[[1, 1, 1], [9, 9, 9]]'),
			 (18, '[[1, 1, 1], [1, 1, 1]]'), (18, '[[null, null, null], [1, 1, 1], [2, 2, 2]]')) c (sigma, curve),
	 test.play(test.start('noisy', :w, 1, jsonb_build_object('dp_sigma', sigma, 'min_participants', 3)), curve::jsonb) s;
-- The mean favours a result that only one site likes
SELECT test.brief(s), test.doc(s) #>> '{outcome,reason}' FROM test.run('[[4, 4, 9000], [40, 40, 1000]]') s;
SELECT test.brief(test.run(curve::jsonb))
FROM unnest('{"[[4, 4, 9000], [40, 5, 1000]]", "[[0.01, 0.01, 9], [0.05, 0.05, 1]]", "[[4, 9000], [9, 1000]]",
			  "[[4, 9000], [41, 1000]]"}'::text[]) curve;
RESET client_min_messages;

-- A first model is judged against a constant, and the next one against its base
SELECT m, test.brief(test.run(format('[[9, 9], [%1$s, %1$s]]', m || '{"loss": 0.5}')::jsonb))
FROM jsonb_array_elements('[{"r2": 0.004}, {"r2": 0.5}, {"baseline_loss": 0.6}, {"baseline_loss": 0},
							{"majority_accuracy": 0.6}]') m;
SELECT test.brief(test.play(test.start('next', max(id), 1), '[[9, 9], [{"loss": 1, "r2": 0}, 1]]'))
FROM federated.workloads;

-- Islands read the decision and the codes, but no figures
SELECT test.run('[[1, 1], [2, 2], [3, 3]]', '{"patience": 1}', 9) AS s \gset
SELECT who, unnest(ARRAY[d -> 'outcome', d -> 'reason_details'])
FROM unnest('{viewer,a}'::text[]) who, test.doc(:'s', who) d;
SELECT reason_code, stop_code, test.outcome('regress_a', 'TABLE federated.session_outcomes')
FROM federated.sessions WHERE id = :'s';
SELECT test.codes(d -> 'reason_details'), test.codes(d -> 'notice_details')
FROM test.doc(test.run('[[1, 1], [1, 1]]', '{"best_metric": "f1"}')) d;
SELECT test.run('[[1, 1]]', rounds => 2) AS s \gset
SELECT test.silence('ab', :'s'), test.until_null(:'s'), test.wake('ab') \gset
SELECT who, d #>> '{outcome,code}', test.codes(d -> 'reason_details'), d #> '{reason_details,0}' ? 'causes'
FROM unnest('{creator,a}'::text[]) who, test.doc(:'s', who) d;

-- The metric falls from 2 to 1. A target of 1.5 is reached after round 1 if less is better, and otherwise at once
SELECT c, d #>> '{outcome,goal}', d #>> '{outcome,code}', substring(d ->> 'reason' FROM 'after round .'),
	   test.codes(d -> 'notice_details')
FROM jsonb_array_elements('[{"best_metric": "rmse"}, {"best_metric": "mse"}, {"best_metric": "brier"},
		{"best_metric": "RMSE"}, {"best_metric": "mae"}, {"best_metric": "val_rmse"},
		{"best_metric": "val_rmse", "best_goal": "min"}, {"best_metric": "rmse", "best_goal": "max"},
		{"target": {"metric": "rmse", "value": 1.5}}, {"target": {"metric": "rmse", "value": 1.5, "goal": "max"}},
		{"best_metric": "rmse", "target": {"metric": "rmse", "value": 1.5, "goal": "max"}},
		{"best_metric": "rmse", "best_goal": "max", "target": {"metric": "rmse", "value": 1.5}}]') c,
	 test.doc(test.run(format('[[{%1$s: 2}, {%1$s: 2}], [{%1$s: 1}, {%1$s: 1}]]',
							  coalesce(c -> 'best_metric', c #> '{target,metric}'))::jsonb, c)) d;

-- The median of the changes
\set robust '{"aggregation": "median"}'
SELECT label, test.brief(test.run(curve::jsonb, :'robust')) FROM (VALUES
	('-1, -2, +997', '[[2, 4, 3], [1, 2, 1000]]'),
	('+1, +2, -999', '[[2, 4, 1000], [3, 6, 1]]'),
	('-4, -2, +1, +96', '[[5, 5, 5, 4], [1, 3, 6, 100]]'),
	('two reports: means 3 and 5', '[[2, 4, null], [1, 9, null]]'),
	('two in common: medians 5 and 3', '[[4, 5, 6, null], [null, 2, 3, 1000]]'),
	('a lone accuracy', '[[2, 2, {"loss": 2, "accuracy": 1}], [1, 1, {"loss": 1, "accuracy": 0}]]'),
	('extremes', '[[2, 2, -1e300], [1, 1, 1e300]]')) c (label, curve);
SELECT test.brief(test.run(curve))
FROM jsonb_array_elements('[[[2, 4, 3], [1, 2, 1000]], [[-1e300, 0], [1e300, 0]], [[1e-300, 0], [0, 0]]]') curve;
SELECT test.doc(test.run(format('[[0, 0, 0], [%1$s, %1$s, %1$s]]', x)::jsonb, :'robust')) #>> '{outcome,reason}'
FROM unnest('{0.25,1e-9,1e300}'::text[]) x;
-- Version 2 is best for most Islands, and version 3 on average. The reported loss stays the mean
SELECT test.brief(s), test.doc(s) #> '{outcome,after}'
FROM test.run('[[3, 3, 3], [1, 1, 100], [2, 2, 2]]', :'robust'::jsonb || '{"publish": "best"}') s;

-- Early stopping: refusals
SELECT test.run('[[1, 1], [2, 2], [3, 3]]', rounds => 9) AS s \gset
SELECT who, test.stop(:'s', 2, who) FROM unnest('{other,viewer,a}'::text[]) who;
SELECT best, left(test.stop(:'s', best), 5) FROM unnest('{NULL,99}'::integer[]) best;
SELECT test.stop(test.run('[[1, 1]]'), 1);
SELECT left(test.stop(test.run('[[3, 3], [2, 2], [1, 1]]', '{"keep_versions": "last"}', 9), 2), 5);
SELECT test.start('another', (test.version(:'s', 1)).workload_id, 1) AS another \gset
SELECT test.stop(:'another', 2), federated_cancel_session(:'another'), test.stop(:'another', 1);

-- The creator's evaluation decides, Islands can read the result, and a second call changes nothing
SELECT format('SELECT federated.sees_version(%s)', (test.version(:'s', 1)).id) AS reads \gset
SELECT test.try('regress_a', :'reads'), test.stop(:'s', 2), test.try('regress_a', :'reads');
SELECT test.stop(:'s', 3), test.brief(:'s'), test.status(:'s');
SELECT test.stop(s, 1), test.brief(s), test.status(s) FROM test.run('[[1, 1]]', rounds => 9) s;

-- After completion it replaces the result and its reason, or withdraws the result
SELECT test.stop(s, 2), test.brief(s), test.doc(s) ->> 'reason' FROM test.run('[[2, 2], [1, 1], [3, 3]]') s;
SELECT test.stop(s, 1), test.brief(s), test.doc(s) ->> 'reason' FROM test.run('[[2, 2], [1, 1]]') s;

-- The result carries the privacy loss of all three rounds, before and after completion
SELECT test.run('[[9, 9, 9], [1, 1, 1], [2, 2, 2], [3, 3, 3]]'::jsonb - omitted,
	'{"dp_sigma": 5, "dp_clip_norm": 1, "dp_delta": 1e-5, "min_participants": 3}', 3) AS s
INTO test.noisy FROM unnest('{3,4}'::integer[]) omitted;
SELECT test.status(s), test.stop(s, 3) FROM test.noisy;
SELECT (test.version(s, 2)).provenance #> '{privacy,rounds}' FROM test.noisy;

-- A session that 0.5.0 began takes today's median, and keeps its goal
SELECT test.run('[[2, 4, 3]]', :'robust', 1) AS s,
	   test.run('[[{"rmse": 1}, {"rmse": 1}]]', '{"best_metric": "rmse"}', 1) AS rmse \gset
UPDATE federated.sessions SET kind = NULL, rules = NULL, config = config - 'best_goal', reason = reason
WHERE id IN (:'s', :'rmse');
UPDATE federated.model_versions SET kind = NULL;
SELECT federated.migrate();
SELECT test.brief(test.play(:'s', '[[1, 2, 1000]]')), test.doc(:'s') -> 'kind';
SELECT test.brief(test.play(:'rmse', '[[{"rmse": 2}, {"rmse": 2}]]')), test.doc(:'rmse') -> 'notices';
SELECT DISTINCT version = 1, kind FROM federated.model_versions ORDER BY 1;
-- One that it ended has no recorded decision
DELETE FROM federated.session_outcomes;
UPDATE federated.sessions SET kind = NULL, reason_code = NULL, reason = reason WHERE id IN (:'s', :'rmse');
SELECT test.brief(s), test.doc(s, 'a') -> 'outcome', test.codes(test.doc(s) -> 'reason_details')
FROM unnest(ARRAY[:'s', :'rmse']::uuid[]) s;
-- Its reason stands for the decision, in words that cannot deny the headline. An Island reads no values
SELECT test.run('[[1, 1], [2, 2]]') AS s \gset
DELETE FROM federated.session_outcomes;
UPDATE federated.sessions SET kind = NULL, reason = 'the result is worse than the current version: loss 2 instead of 1'
WHERE id = :'s';
SELECT federated.migrate();
SELECT who, d #> '{outcome,code}', d #> '{outcome,became_current}', d #> '{outcome,reason}', d #> '{reason_details,0,text}'
FROM unnest('{creator,a}'::text[]) who, test.doc(:'s', who) d;
