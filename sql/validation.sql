-- Validation: sessions of zero rounds, sums, consent, experiments and the report.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
SET federated.island_timeout = '1h';
SELECT test.workload('heart <script>', 0) AS w \gset
SELECT test.run_as('regress_creator', format('SELECT federated_set_training(%s, %L)', :w, '{"recipe": "table", "recipe_revision": 3, "options": {"target": "<script>"}}')),
	   test.accept(:w, 'abcd');

CREATE FUNCTION test.agree(islands text, terms jsonb DEFAULT '{}') RETURNS void
LANGUAGE sql
AS $$
	SELECT test.run_as('regress_' || x, format('SELECT federated_heartbeat(%L)', jsonb_set(
		'{"data": {"heart <script>": {"examples": 140, "left_out": 0, "labels": {"<script>": 40}, "missing": {"<script>": 2}}}}', '{data,heart <script>,terms}',
		'{"share": ["counts", "validation", "site-results", "cohort"], "sum_slots": 1134}' || terms)))
	FROM regexp_split_to_table(islands, '') x
$$;
-- Returns the metrics and sums of a confusion matrix. The model predicts 0.2 or 0.8, which are bins 208 and 303.
CREATE FUNCTION test.result(tp integer, fn integer, fp integer, tn integer) RETURNS jsonb
LANGUAGE sql
AS $$
	SELECT jsonb_build_object('evaluation', jsonb_build_object('loss', 0.5, 'recall', tp::float8 / (tp + fn), 'num_examples', tp + fn + fp + tn),
		'sums', jsonb_object_agg(slot, total) || jsonb_build_object(100, 1, 101, 2, 102, 1, 104, tn + fp, 105, tn + fn, 106, tn,
			107, tp + fn, 108, tp + fp, 109, tp, 526, tn, 527, fn, 716, fp, 717, tp))
	FROM (SELECT 10 * i + j, sum(n * f[i + 1] * f[j + 1])
		  FROM (VALUES (tp, '{1,1,0.223,1,1,1,1,0.8}'::numeric[]), (fn, '{1,1,1.609,0,1,0,0,0.2}'), (fp, '{1,1,1.609,0,0,1,0,0.8}'), (tn, '{1,1,0.223,1,0,0,0,0.2}')) r (n, f),
			   generate_series(0, 7) i, generate_series(i, 7) j GROUP BY 1) s (slot, total)
$$;
-- Runs a whole session in which Islands a, b and c send these results. An Island without one is excluded.
CREATE FUNCTION test.run(rounds integer, config jsonb, VARIADIC results jsonb[]) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	session CONSTANT uuid := test.start('run', (SELECT min(id) FROM federated.workloads), rounds,
		(SELECT jsonb_build_object('islands', jsonb_agg('island-' || x), 'min_participants', count(*), 'max_participants', count(*), 'publish', 'last')
		 FROM unnest('{a,b,c}'::text[], results) i (x, r) WHERE r IS NOT NULL) || config);
BEGIN
	WHILE test.until_null(session) <> '' AND test.status(session) = 'training'
	LOOP
		PERFORM CASE (SELECT kind FROM federated.rounds WHERE id = test.round(session))
			WHEN 'train' THEN test.submit(x, session, 100, '{1}', r) ELSE test.evaluate(x, session, 100, r) END
		FROM unnest('{a,b,c}'::text[], results) i (x, r) WHERE r IS NOT NULL;
	END LOOP;
	RETURN (SELECT concat_ws(': ', s.status, 'current ' || (federated.get_version(h.version_id)).version, (federated.full_session(s)).reason)
			FROM federated.sessions s JOIN federated.workload_heads h USING (workload_id) WHERE s.id = session);
END
$$;
-- Returns the current version's estimates without the bounds of their intervals, which need a simulation to be checked.
CREATE FUNCTION test.estimates() RETURNS SETOF jsonb
LANGUAGE sql
AS $$
	SELECT jsonb_array_elements(regexp_replace(test.run_as('regress_creator',
		'SELECT federated_validation(federated_find_version(federated_find_workload(''heart <script>'')))'), '[-0-9.]+ to [-0-9.]+[)]', '...)', 'g')::jsonb -> 'estimates')
$$;
CREATE FUNCTION test.newest() RETURNS text
LANGUAGE sql
AS $$ SELECT concat(e ->> 'kind', ': ', e ->> 'summary') FROM test.estimates() e ORDER BY (e ->> 'at')::timestamptz DESC LIMIT 1 $$;
SELECT test.agree('abcd'), test.result(27, 3, 2, 8) AS a, test.result(1, 1, 2, 36) AS b \gset

-- Recall is pooled: 28 of 32, where the mean over Islands is 0.7
SELECT test.run(1, '{}', :'a', :'b');
SELECT id AS v, (federated.full_version(v)).metrics AS published FROM federated.model_versions v WHERE version = 2 \gset
SELECT :'published'::jsonb -> 'recall' AS recall, :'published'::jsonb -> 'pooled_cases' AS cases;
SELECT jsonb_array_elements(e -> 'table') AS line FROM test.estimates() e;

-- A first model with 4 errors in 40 rows beats a constant prediction, but with 12 that could be chance
BEGIN;
SELECT test.run(1, '{"base_version": "1", "make_current": "never"}', r, r) FROM test.result(14, 6, 6, 14) r \gset
SELECT federated_session(id) #>> '{outcome,headline}' AS headline FROM federated.sessions ORDER BY result_version_id;
ROLLBACK;

-- A verdict that its figure seems to deny is explained
BEGIN;
SELECT test.run(1, '{"base_version": "1"}', r, r) FROM test.result(14, 6, 6, 14) r \gset
SELECT judgement #>> '{figure,text}' AS figure, judgement -> 'caveat' AS caveat FROM federated.versions WHERE current;
ROLLBACK;

-- Paired sums decide if all compared Islands sent them. Here the losses of 20 rows fall by 0.1, and of 20 by 0.3
BEGIN;
CREATE FUNCTION test.paired(a jsonb, b jsonb) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	session CONSTANT uuid := test.start('paired', (SELECT min(id) FROM federated.workloads), 1,
										'{"islands": ["island-a", "island-b"]}');
BEGIN
	PERFORM test.until_null(session);
	PERFORM test.submit(x, session, 100, '{1}', '{"evaluation": {"loss": 2.2, "num_examples": 40}}')
	FROM unnest('{a,b}'::text[]) x;
	PERFORM test.until_null(session);
	PERFORM test.evaluate(x, session, 100, jsonb_set('{"evaluation": {"loss": 2, "num_examples": 40}}', '{sums}',
		'{"100": 1, "91": 40, "92": 40, "93": 40, "80": -8, "81": -8, "82": -8, "83": 2, "84": 2, "85": -0.56}' || own))
	FROM unnest('{a,b}'::text[], ARRAY[a, b]) i (x, own);
	PERFORM test.until_null(session);
	RETURN (SELECT concat_ws(' ', j ->> 'code', j ->> 'test')
			FROM jsonb_extract_path(federated_session(session)::jsonb, 'outcome', 'judgement') j);
END
$$;
SELECT b, test.paired('{"97": 1}', b)
FROM jsonb_array_elements('[{"97": 1}, {}, {"97": 1, "83": 900}, {"97": 1, "91": -40, "92": 1e57}]') b;
-- A masked session asks for them only if all sites offer them, also where they are the only sums
SELECT id AS s FROM federated.sessions WHERE name = 'paired' LIMIT 1 \gset
CREATE FUNCTION test.slots(session uuid, a jsonb, b jsonb) RETURNS integer
LANGUAGE sql
AS $$
	SELECT test.agree('a', a), test.agree('b', b);
	SELECT federated.common_slots(s) FROM federated.sessions s WHERE s.id = session;
$$;
SELECT b, test.slots(:'s', b || '{"pairs": true}', b)
FROM jsonb_array_elements('[{"pairs": true}, {}, {"sum_slots": 0, "pairs": true}, {"sum_slots": 0}]') b;
ROLLBACK;

-- Counts are those of the version's round, and are withheld unless they fit its 100 training and 40 held-out rows
BEGIN;
CREATE FUNCTION test.share(island text, examples integer, cases integer) RETURNS void
LANGUAGE sql
AS $$
	SELECT test.run_as('regress_' || island, format('SELECT federated_heartbeat(%L)', format('{"data": {"heart <script>":
		{"examples": %s, "left_out": 5, "labels": {"no": 30, "yes": %s}, "terms": {"share": ["cohort"]}}}}',
		examples, cases)))
$$;
CREATE VIEW test.cohort AS
SELECT regexp_matches(federated_report(federated_find_version(:w)), '<td>island-[ab].*', 'gn') AS line,
	   (SELECT e #> '{overall,reliable}' FROM test.estimates() e) AS reliable;
SELECT test.share('a', 145, 10), test.share('b', 105, 10), test.run(1, '{}', r, r)
FROM CAST('{"evaluation": {"loss": 1, "auc": 0.9, "num_examples": 40}}' AS jsonb) r \gset
TABLE test.cohort;
SELECT test.share('a', 146, 11), test.share('b', 145, 10) \gset
TABLE test.cohort;
ROLLBACK;

-- A later evaluation of only some of the held-out rows does not replace the figure
BEGIN;
SELECT test.run(0, '{}', :'a') \gset
SELECT e ->> 'kind' AS kind, e #> '{overall,rows}' AS rows FROM test.estimates() e;
ROLLBACK;

-- Zero rounds cost nothing. Only an Island outside the lineage validates externally, which is the estimate to quote
BEGIN;
SELECT test.run(0, '{"price": {"per_round": 1}}', NULL, NULL, :'a'), test.newest();
SELECT test.run(0, '{}', :'b', NULL, :'b'), test.newest();
SELECT test.run(0, '{}', '{}');
SELECT e ->> 'kind' AS kind FROM test.estimates() e;
SELECT (federated.full_version(v)).metrics = :'published' AS unchanged, (SELECT count(*) FROM federated.model_versions) AS versions,
	   (SELECT count(*) FROM federated.ledger) AS payments FROM federated.model_versions v WHERE id = :v;
ROLLBACK;

-- An external site with two events, or with an unknown number, does not outrank the reliable held-out rows
BEGIN;
SELECT test.run(0, '{}', NULL, NULL, r)
FROM unnest(ARRAY['{"evaluation": {"concordance": 1, "num_examples": 500}}', :'b']::jsonb[]) r;
SELECT e ->> 'kind' AS kind, e ->> 'summary' AS summary FROM test.estimates() e;
ROLLBACK;

-- Nothing is pooled if sums are missing, describe another target, or exceed the approved samples
BEGIN;
SELECT test.run(0, '{}', :'a', b), test.newest() FROM unnest(ARRAY[:'b'::jsonb - 'sums', jsonb_set(:'b', '{sums,101}', '3')]) b;
ROLLBACK AND CHAIN;
SELECT test.run_as('regress_admin', 'SELECT federated_approve_samples(''island-b'', 39)') \gset
SELECT test.run(0, '{}', :'a', :'b'), test.newest();
ROLLBACK;

-- An impossible number of rows stops neither the session nor the estimates, and nothing is pooled
BEGIN;
SELECT wrong, test.run(0, '{}', jsonb_set(:'a', '{sums}', (:'a'::jsonb -> 'sums') || wrong::jsonb)), test.newest()
FROM unnest(ARRAY['{"1": 0}', '{"1": -40}', '{"1": 1e57}']) wrong;
ROLLBACK;

-- Malformed sums are refused
BEGIN;
SELECT test.start('malformed', :w, 0) AS s \gset
SELECT test.until_null(:'s');
SELECT test.evaluate('a', :'s', 1, '{"sums": []}');
SELECT wrong, split_part(federated.metrics_problem(jsonb_build_object('sums', '{"100": 1}' || wrong::jsonb)), ':', 1) AS problem
FROM unnest(ARRAY['{"100": 2}', '{"x": 1}', '{"01": 1}', '{"1": "1"}', '{"1": 1e58}', '{"104": -1}', '{"104": 0.5}', '{"16384": 1}']) wrong;
ROLLBACK;

-- A site's terms decide which sessions recruit it
BEGIN;
SELECT test.agree('b', '{"share": [], "sum_slots": 0}'), test.agree('c', '{"share": ["validation"]}'), test.agree('d', '{"validate_only": true}') \gset
SELECT rounds, p -> 'ready' AS ready, p -> 'not_agreed' AS not_agreed
FROM (VALUES (0, '{}'), (1, '{}'), (1, '{"base_version": "1", "validation": {"version": 2, "run": "r", "parts": 2, "fold": 1}}')) c (rounds, config),
	 CAST(test.run_as('regress_creator', format('SELECT federated_plan_session(%s, %s, %L)', :w, rounds, config)) AS jsonb) p;
SELECT test.run(0, '{}', :'a', :'b');
-- Without consent its sums are dropped, and the report has neither its results nor its cohort
SELECT test.run(1, '{}', :'a', :'b'), test.newest();
SELECT regexp_matches(test.run_as('regress_creator', format('SELECT federated_report(federated_find_version(%s))', :w)), '<td>island-b.*', 'gn') AS line;
ROLLBACK;

-- Folds give an estimate only when all are complete, which replaces the stored judgement
SELECT federated.store_judgements('infinity') AS left_over, federated.read_judgement(:v) #>> '{figure,text}' AS figure;
SELECT test.run(1, format('{"base_version": "1", "validation": {"version": 2, "run": "r", "parts": 2, "fold": %s}}', fold)::jsonb, :'a', :'b'),
	   substring(test.newest() FROM '^folds.*') AS estimate
FROM generate_series(1, 2) fold;

-- Document, lists, card and report show the same verdict and figure
SELECT federated.read_judgement(:v) #>> '{figure,text}' AS figure, federated.store_judgements('infinity') AS left_over;
SELECT j ->> 'headline' AS headline, j = s.judgement AS sessions, j = v.judgement AS versions,
	   j = federated_validations(:w) #> '{0,judgement}' AS validations,
	   strpos(federated_model_card(:v), format('**%s.** %s.', j ->> 'headline', j #>> '{figure,text}')) > 0 AS card,
	   strpos(federated_report(:v), format('%s</h2><p>%s.', j ->> 'headline', j #>> '{figure,text}')) > 0 AS report
FROM federated_api.versions v JOIN federated_api.sessions s ON s.id = v.session_id,
	 jsonb_extract_path(federated_session(s.id)::jsonb, 'outcome', 'judgement') j
WHERE v.version_id = :v;
SELECT r AS role, test.run_as('regress_' || r, format('SELECT federated.read_judgement(%s) ->> ''evidence''', :v)) AS evidence
FROM unnest('{admin,creator,other,viewer,auditor,a}'::text[]) r;
-- Another creator's evidence also counts for the workload's owner
BEGIN;
SELECT test.run(0, '{}', NULL, NULL, :'a');
UPDATE federated.sessions SET owner_role = 'regress_other' WHERE kind = 'evaluation';
SELECT federated.store_judgements('infinity') AS left_over;
SELECT r AS role, test.run_as('regress_' || r, format('SELECT federated.read_judgement(%s) ->> ''evidence''', :v)) AS evidence
FROM unnest('{admin,creator,other}'::text[]) r;
ROLLBACK;

-- Held-out rows choose nothing, a start has not seen them, and differential privacy excludes validation
SELECT test.try('regress_creator', format('SELECT federated_start_session(''s'', %s, %s, %L)', :w, rounds, config)) AS refusal
FROM CAST('{"validation": {"version": 2, "run": "r", "parts": 2, "fold": 1}}' AS jsonb) fold,
	 LATERAL (VALUES (0, '{"make_current": "always"}'), (1, fold || '{"patience": 2}'), (1, fold), (1, '{"base_version": "3"}'),
					 (0, '{"dp_sigma": 1}'), (1, fold || '{"dp_sigma": 1}')) c (rounds, config);
SELECT test.workload('epsilon', 0) AS epsilon, test.private(1, '{"dp_sigma": 5, "min_participants": 2, "islands": ["island-a", "island-b"]}', 0) AS s \gset
SELECT test.run_as('regress_creator', format('SELECT federated_set_training(%s, %L)', :epsilon, '{"recipe": "table", "recipe_revision": 3,
	"privacy": {"epsilon": 3, "delta": 1e-5, "unit": "row", "sampling_rate": 0.2, "steps": 10, "learning_rate": 0.002, "clip_norm": 1}}')) \gset
CALL test.finish(:'s');
SELECT test.try('regress_creator', format('SELECT federated_start_session(''s'', %s, 0)', id)) AS refusal FROM federated.workloads WHERE id <> :w;

-- Islands read no results, and no role reads the sums
SELECT role, test.outcome(role, format('SELECT federated_validation(%s)', :v)) AS validation, left(html, 9) AS report,
	   html ~ 'All, pooled' AS figures, html ~ 'missing cells by column' AS cohort,
	   test.outcome(role, 'TABLE federated.update_sums') AS update_sums, test.outcome(role, 'TABLE federated.round_sums') AS round_sums
FROM unnest('{admin,creator,other,viewer,auditor,a,nobody}'::text[]) r, concat('regress_', r) role, test.try(role, format('SELECT federated_report(%s)', :v)) html;

-- Names of workloads, targets, labels and columns stay text
SELECT html ~ '<script' AS has_markup, regexp_count(html, '&lt;script&gt;') AS escaped, federated.html(E'"&\n', 'p')
FROM test.run_as('regress_creator', format('SELECT federated_report(%s)', :v)) html;

-- make_current: never, and an experiment: another base, fewer Islands, and no make_current
SELECT test.run(1, '{"make_current": "never"}', :'a', :'b');
SELECT test.run(1, '{"base_version": "1"}', :'a', NULL, :'b');
-- The result becomes current if one of the three conditions does not hold
BEGIN;
SELECT test.run(1, '{}', :'a', NULL, :'b');
ROLLBACK AND CHAIN;
SELECT test.run(1, '{"base_version": "1"}', :'a', :'b');
ROLLBACK AND CHAIN;
SELECT test.run(1, '{"base_version": "1", "make_current": "unless_worse"}', :'a', NULL, :'b');
ROLLBACK;
