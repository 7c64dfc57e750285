-- Training that diverges is named, and its ending leads back to a sound version.
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
SELECT test.wake('abc');
-- Round N reports the Nth of each list of losses. Where both lists end, the updates are NaN.
CREATE FUNCTION test.play(session uuid, held_out numeric[], training numeric[] DEFAULT '{}') RETURNS uuid
LANGUAGE plpgsql AS $$
DECLARE
	metrics jsonb;
BEGIN
	PERFORM test.until_null(session);
	FOR n IN 1 .. greatest(cardinality(held_out), cardinality(training)) LOOP
		metrics := jsonb_strip_nulls(jsonb_build_object('training', jsonb_build_object('loss', training[n]),
			'evaluation', CASE WHEN held_out <> '{}'
							   THEN jsonb_build_object('loss', held_out[n], 'num_examples', 50) END));
		PERFORM CASE r.kind WHEN 'train' THEN test.submit(i, session, 1, '{1}', metrics)
							ELSE test.evaluate(i, session, 1, metrics) END
		FROM string_to_table('abc', NULL) i, federated.open_round_of(session) r;
		PERFORM test.until_null(session);
	END LOOP;
	PERFORM test.run_as('regress_' || i, format('SELECT federated_decline_task(%s, %L)', r.id,
												'the update has a NaN or infinite value'))
	FROM string_to_table('abc', NULL) i, federated.open_round_of(session) r WHERE r.id IS NOT NULL;
	UPDATE federated.tasks SET finished_at = finished_at - interval '6 s' WHERE state = 'declined';
	PERFORM test.until_null(session);
	RETURN session;
END
$$;
CREATE FUNCTION test.begin(rounds integer, config jsonb DEFAULT '{}') RETURNS uuid LANGUAGE plpgsql AS $$
DECLARE
	workload CONSTANT bigint := test.workload('w' || (SELECT count(*) FROM federated.workloads), 0);
BEGIN
	PERFORM test.accept(workload, 'abc');
	RETURN test.start('diverges', workload, rounds, config);
END
$$;
CREATE FUNCTION test.story(session uuid) RETURNS SETOF text LANGUAGE sql AS $$
	SELECT regexp_replace(line, '\m[0-9a-f]{8}(-[0-9a-f-]{27})?\M', 'ID', 'g')
	FROM CAST(federated_session(session) AS jsonb) d, LATERAL (
		SELECT d ->> 'status'
		UNION ALL SELECT concat(m ->> 'code', ': ', left(m ->> 'text', 100))
				  FROM jsonb_array_elements((d -> 'reason_details') || (d -> 'notice_details')) m
		UNION ALL SELECT d #>> '{outcome,judgement,caveat,text}'
		UNION ALL SELECT d #>> '{ending,text}'
		UNION ALL SELECT concat(s ->> 'text', ': ', s ->> 'command')
				  FROM jsonb_array_elements(d #> '{ending,next_steps}') s) lines (line)
	WHERE line IS NOT NULL
$$;

-- The loss explodes before the updates turn NaN. The continuation measures the first base again, to judge by it.
SELECT test.play(test.begin(6), '{3, 0.9, 0.4, 30, 3000}') AS first \gset
SELECT test.story(:'first');
SELECT test.run_as('regress_creator', federated_session(:'first') #>> '{ending,next_steps,1,sql}') AS second \gset
SELECT test.story(test.play(:'second', '{0.4, 0.3, 0.3, 0.4, 0.5, 2}'));
SELECT config -> 'learning_rate' FROM federated.sessions WHERE id = :'second';
SELECT j ->> 'headline', j #>> '{figure,text}'
FROM json_extract_path(federated_session(:'second'), 'outcome', 'judgement') j;

-- The best round of an earlier part can be the result. Its figure is the one that the continuation has measured.
SELECT test.play(test.begin(4, '{"publish": "best"}'), '{3, 0.4, 0.5}') AS first \gset
SELECT test.run_as('regress_creator', federated_session(:'first') #>> '{ending,next_steps,1,sql}') AS second \gset
SELECT FROM test.play(:'second', '{0.35, 0.5, 0.6, 0.7, 2}'), federated_delete_session(:'first');
SELECT current_version, judgement #>> '{figure,text}' FROM federated.session_list WHERE id = :'second';

-- NaN in the first round
SELECT test.story(test.play(test.begin(3), '{}'));

-- Without held-out rows the training loss shows it. A diverged result is published, but is not current.
SELECT test.story(test.play(test.begin(3), '{}', '{2, 1, 300000, NULL}'));
SELECT test.story(test.play(test.begin(3, '{"publish": "last"}'), '{3, 0.3, 2.8, 2.7}'));

-- No Island can measure the result, so it is not offered.
SELECT test.story(test.play(test.begin(2), '{3, 1, NULL}'));

-- Overfitting is no divergence, and one malicious Island cannot fake one.
SELECT test.story(test.play(test.begin(3, '{"publish": "best"}'), '{0.7, 0.2, 0.5, 0.9}', '{0.5, 0.1, 0.01}'));
SELECT test.begin(2, '{"aggregation": "median"}') AS sid \gset
SELECT test.until_null(:'sid');
SELECT count(test.submit(i, :'sid', 1, '{1}', '{"evaluation": {"loss": 1}}')) FROM string_to_table('abc', NULL) i;
SELECT test.until_null(:'sid');
SELECT count(test.submit(i, :'sid', 1, '{1}', format('{"evaluation": {"loss": %s}}', loss)::jsonb))
FROM (VALUES ('a', 1), ('b', 1), ('c', 1000)) report (i, loss);
SELECT test.until_null(:'sid'), federated_session(:'sid') -> 'notices';

-- A figure counts only the rows that were measured.
CREATE FUNCTION test.figure(report jsonb) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	session CONSTANT uuid := test.begin(1, '{"best_metric": "loss"}');
	whole CONSTANT jsonb := '{"evaluation": {"loss": 1, "accuracy": 0.5, "num_examples": 50}}';
BEGIN
	PERFORM test.until_null(session);
	PERFORM test.submit(i, session, 1, '{1}', whole) FROM string_to_table('abc', NULL) i;
	PERFORM test.until_null(session);
	PERFORM test.evaluate('a', session, 1, whole), test.evaluate('b', session, 1, whole),
			test.evaluate('c', session, 1, jsonb_build_object('evaluation', report));
	PERFORM test.until_null(session);
	RETURN (SELECT concat_ws(' | ', d #>> '{outcome,judgement,figure,text}', d #>> '{rounds,1,evaluation,num_examples}')
			FROM federated_session(session) d);
END
$$;
SELECT test.figure('{"num_examples": 50}');
SELECT test.figure('{"num_examples": 50, "accuracy": 0}');
-- Three Islands count 50 rows each with secure aggregation. Three or two of them weight a loss by that count.
SELECT federated.unmasked_metrics(jsonb_populate_record(NULL::federated.secagg_attempts, jsonb_build_object(
		'levels', 1000000, 'aux_sum', ARRAY[3, 3, 0, 0, islands * 5243, 15000, 3 * 1048576])),
	'{"secagg_metric_bounds": {"evaluation": {"loss": 100, "num_examples": 10000}}}', 'evaluation') -> 'num_examples'
FROM unnest('{3,2}'::integer[]) islands;
