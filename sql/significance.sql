-- The significance tests behind a judgement, on both sides of each limit.
--
-- The p-values in the comments come from SciPy, with the formulas of docs/dev/statistics.md.
\pset format unaligned
\pset tuples_only on
SET federated.island_timeout = '1h';
-- Runs a session on a new workload, and returns the code and test of its judgement. The curve has a list for each
-- round, with each Island's value or null. Each Island counts the given examples, and sends the sums at the end.
CREATE FUNCTION test.judge(curve jsonb, config jsonb = '{}', metric text = 'loss', examples integer[] = NULL,
						   sums jsonb = NULL) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	name CONSTANT text := gen_random_uuid();
	workload CONSTANT bigint := test.workload(name, 0);
	islands CONSTANT text := left('abcdefg', jsonb_array_length(curve -> 0));
	rounds CONSTANT integer := jsonb_array_length(curve) - 1;
	session uuid;
BEGIN
	PERFORM test.accept(workload, islands, 1000);
	IF sums IS NOT NULL THEN
		PERFORM test.run_as('regress_' || island, format('SELECT federated_heartbeat(%L)', jsonb_set('{"data": {}}',
			ARRAY['data', name], '{"examples": 1000, "terms": {"share": ["counts"], "pairs": true}}')))
		FROM regexp_split_to_table(islands, '') island;
	END IF;
	session := test.start('judged', workload, rounds, config);
	FOR round IN 0 .. rounds
	LOOP
		PERFORM test.until_null(session);
		PERFORM CASE WHEN round < rounds THEN test.submit(island, session, 1000, '{1}', report - 'sums')
					 ELSE test.evaluate(island, session, 1000, report) END
		FROM jsonb_array_elements(curve -> round) WITH ORDINALITY e (value, n), chr(96 + n::integer) island,
			 jsonb_strip_nulls(jsonb_build_object('sums', sums, 'evaluation', CASE WHEN value <> 'null'
				THEN jsonb_build_object(metric, value, 'num_examples', examples[n]) END)) report;
	END LOOP;
	PERFORM test.until_null(session);
	RETURN (SELECT concat_ws(' ', j ->> 'code', j ->> 'test')
			FROM json_extract_path(federated_session(session), 'outcome', 'judgement') j);
END
$$;

-- The t-test over Islands
SELECT after, test.judge(jsonb_build_array('[100, 100, 100]'::jsonb, after::jsonb)) FROM unnest(ARRAY[
	'[85, 75, 65]',		-- p = 0.0494
	'[86, 76, 66]',		-- p = 0.0533
	'[115, 125, 135]',	-- p = 0.0494
	'[70, 70, 50]',		-- p = 0.0315, skewed away from zero
	'[80, 60, 60]'		-- p = 0.0922, or 0.0377 without the term for skewness
	]) after;
-- Islands count by their examples: p = 0.0346 and 0.1135, or 0.0123 without weights.
SELECT examples, test.judge('[[9, 9, 9, 9], [7, 6, 5, 4]]', examples => examples::integer[])
FROM unnest(ARRAY['{50,50,50,150}', '{150,50,50,50}']) examples;

-- The best of two rounds needs p < 0.025. Neither the base nor a round without an evaluation is a candidate.
SELECT later, config, test.judge('[[100, 100, 100]]' || later::jsonb, config::jsonb) FROM (VALUES
	-- p = 0.0248
	('[[99, 99, 99], [74, 64, 54]]', '{"publish": "best"}'),
	-- p = 0.0261
	('[[99, 99, 99], [75, 65, 55]]', '{"publish": "best"}'),
	('[[99, 99, 99], [75, 65, 55]]', '{"publish": "last"}'),
	('[[99, 99, 99], [75, 65, 55]]', '{"publish": "last", "patience": 5}'),
	('[[99, 99, 99], [75, 65, 55]]', '{"publish": "last", "target": {"metric": "loss", "value": 1}}'),
	('[[null, null, null], [75, 65, 55]]', '{"publish": "best"}')) c (later, config);

-- The bound for a share has p = 0.046 with 200 examples, and 0.051 with 190. Recall is no share of all examples.
SELECT metric, 2 * n, test.judge(jsonb_build_array(ARRAY[before, before], ARRAY[after, after]),
								 jsonb_build_object('best_metric', metric), metric, ARRAY[n, n])
FROM (VALUES ('accuracy', 0.7, 0.8, 100), ('accuracy', 0.7, 0.8, 95), ('accuracy', 0.7, 0.8, NULL),
			 ('val_error_rate', 0.3, 0.2, 100), ('recall', 0.7, 0.8, 100), ('acc', 70, 80, 100))
	c (metric, before, after, n);

-- If both tests apply, either one decides with p < 0.025.
SELECT after, 3 * n,
	   test.judge(jsonb_build_array('[0.7, 0.7, 0.7]'::jsonb, after::jsonb), '{}', 'accuracy', ARRAY[n, n, n])
FROM (VALUES ('[0.7, 0.8, 0.9]', 86),			-- bound 0.023, sites 0.23
			 ('[0.7, 0.8, 0.9]', 82),			-- bound 0.027, sites 0.23
			 ('[0.79, 0.8, 0.81]', 82),			-- bound 0.027, sites 0.003
			 ('[0.726, 0.736, 0.746]', 82),		-- bound over 0.4, sites 0.0248
			 ('[0.725, 0.735, 0.745]', 82)		-- bound over 0.4, sites 0.0261
	 ) c (after, n);

-- Paired sums of 40 examples, whose losses change by the mean plus or minus 1: p = 0.0460 and 0.0527. In the last
-- case, the sums contradict the reported gain.
SELECT mean, test.judge(jsonb_build_array(ARRAY[3, 3], array_fill(3 - abs(mean), '{2}')), '{}', 'loss', '{20,20}', sums)
FROM unnest('{-0.33,-0.32,0.33}'::numeric[]) mean, LATERAL (
	SELECT jsonb_build_object(100, 1, 97, 1, 91, 20, 92, 20, 93, 20, 80, sum(d), 81, sum(d), 82, sum(d),
							  83, sum(d ^ 2), 84, sum(d ^ 2), 85, sum(d ^ 3))
	FROM unnest(ARRAY[mean - 1, mean + 1]) d, generate_series(1, 10)) s (sums);

-- If half of the Islands evaluated both versions, their examples count. With fewer, only the Islands count.
SELECT curve, test.judge(curve, '{}', 'accuracy', '{200,200,200,200}') FROM jsonb_array_elements('[
	[[0.7, 0.7, null, null], [null, 0.8, 0.8, null]],
	[[0.7, 0.7, null, null], [null, null, 0.8, 0.8]]]') curve;

-- The sign test needs six Islands, and ignores ties.
BEGIN;
CREATE ROLE regress_e LOGIN IN ROLE federated_island;
CREATE ROLE regress_f LOGIN IN ROLE federated_island;
CREATE ROLE regress_g LOGIN IN ROLE federated_island;
SELECT count(federated_register_island('island-' || x, '{}', 'regress_' || x)) FROM unnest('{e,f,g}'::text[]) x;
SELECT after,
	   test.judge(jsonb_build_array(array_fill(2, ARRAY[cardinality(after)]), after), '{"aggregation": "median"}')
FROM (VALUES ('{1,1,1,1,1}'::integer[]),	-- p = 0.0625
			 ('{1,1,1,1,1,1}'),				-- p = 0.0313
			 ('{1,1,1,1,1,2}'),				-- p = 0.0625
			 ('{3,3,3,3,3,3,2}'),			-- p = 0.0313
			 ('{1,1,1,1,1,1,3}')			-- p = 0.125
	 ) c (after);
ROLLBACK;
