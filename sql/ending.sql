-- The ending of a session: the version in use, and the next commands.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
SELECT test.wake('ab');
SELECT test.workload('St. Ann''s $HOME', 0) AS workload \gset
SELECT test.accept(:workload, 'ab');
CREATE FUNCTION test.train(workload bigint, before numeric, after numeric, config jsonb = '{}') RETURNS uuid
LANGUAGE plpgsql AS $$
DECLARE
	session CONSTANT uuid := test.start('ending', workload, 1, config);
	report CONSTANT text := '{"evaluation": {"accuracy": %s, "num_examples": 100}}';
BEGIN
	PERFORM test.until_null(session);
	PERFORM test.submit(x, session, 100, '{1}', format(report, before)::jsonb) FROM unnest('{a,b}'::text[]) x;
	PERFORM test.until_null(session);
	PERFORM test.evaluate(x, session, 100, format(report, after)::jsonb) FROM unnest('{a,b}'::text[]) x;
	PERFORM test.until_null(session);
	RETURN session;
END
$$;
CREATE FUNCTION test.ending(session uuid) RETURNS text LANGUAGE sql AS $$
	SELECT concat(e ->> 'text', (SELECT string_agg(format('. %s: %s', s ->> 'text', s ->> 'command'), '')
								 FROM json_array_elements(e -> 'next_steps') s))
	FROM json_extract_path(federated_session(session), 'ending') e
$$;
CREATE FUNCTION test.endings_by_recipe(session uuid) RETURNS SETOF text LANGUAGE plpgsql AS $$
DECLARE
	recipe text;
BEGIN
	FOREACH recipe IN ARRAY '{chat,text,image,table,regression,NULL}'::text[]
	LOOP
		UPDATE federated.workloads SET training = ('{"recipe": "' || recipe || '"}')::jsonb;
		RETURN NEXT concat(recipe || ': ', test.ending(session));
	END LOOP;
END
$$;

-- A first model, a better one, and one that is refused
SELECT test.train(:workload, 0.5, 0.7) AS first \gset
SELECT test.endings_by_recipe(:'first');
UPDATE federated.workloads SET training = '{"recipe": "chat", "public_examples": {"version": 1}}' WHERE id = :workload;
SELECT test.ending(:'first');
UPDATE federated.workloads SET training = NULL, name = 'notes' WHERE id = :workload;
SELECT test.endings_by_recipe(test.train(:workload, 0.7, 0.9));
SELECT test.endings_by_recipe(test.train(:workload, 0.9, 0.89));

-- The lists name the result and the version in use.
SELECT result_version, current_version FROM federated.session_list
INTERSECT SELECT result_version, current_version FROM federated_api.sessions ORDER BY 1;

-- Each verdict has the interval that decided it.
SELECT judgement ->> 'headline', judgement #>> '{interval,text}' FROM federated.versions
WHERE workload_id = :workload AND version > 1 ORDER BY version;

-- The creator decides.
SELECT test.ending(test.train(:workload, 0.9, 0.95, '{"make_current": "never"}'));

-- Only a retraining without a clear change is routine: not a clear loss, nor a refused first model.
SELECT FROM test.train(:workload, 0.9, 0.5);
SELECT FROM test.train(:workload, 0.5, 0.49, '{"base_version": "1"}');
SELECT result_version, judgement ->> 'code', judgement -> 'routine' FROM federated.session_list ORDER BY 1;

-- After its test, only the version in use is offered for export.
UPDATE federated.workloads SET training = '{"recipe": "table", "recipe_revision": 3}' WHERE id = :workload;
SELECT result_version, test.ending(id) FROM federated.session_list,
	federated_set_held_out(federated_find_version(:workload, result_version), '{"creator_test_rows": 9, "auc": 0.8}')
WHERE result_version IN (3, 4) ORDER BY 1;
UPDATE federated.workloads SET training = NULL WHERE id = :workload;

-- With too few examples, no interval has decided.
SELECT examples, federated.deciding_interval(jsonb_build_object('code', 'inconclusive', 'metric', 'loss',
	'examples', examples, 'interval', federated.interval_of(-1, -3, 1, 0.05)), NULL) ->> 'text'
FROM generate_series(29, 30) examples;

-- A share cannot change by more than 1, and has no interval without examples.
SELECT federated.interval_text(federated.share_interval(to_jsonb(comparison), 0.05))
FROM (VALUES (0.05, 0.95, 100), (0.95, 0.05, 100), (0.05, 0.95, 0)) comparison (before, after, independent_examples);

-- A result without weights, and sessions without a result
SELECT FROM federated_delete_version(:workload, 2);
SELECT test.ending(:'first');
SELECT test.start('cancelled', :workload, 1, '{}') AS sid \gset
SELECT federated_session(:'sid') -> 'ending';
SELECT FROM federated_cancel_session(:'sid');
SELECT test.ending(:'sid');
UPDATE federated.sessions SET status = 'failed' WHERE id = :'sid';
SELECT test.ending(:'sid');

-- Islands get no ending, and a name never becomes an option.
SELECT test.run_as('regress_a', format('SELECT federated_session(%L) -> ''ending''', :'first'));
UPDATE federated.workloads SET name = '--yes' WHERE id = :workload;
SELECT federated.workload_argument(:workload) = :'workload';

-- A privacy statement mentions the noisy accuracy only if the model has one.
CREATE FUNCTION test.mentions_accuracy(workload bigint, training jsonb) RETURNS boolean[] LANGUAGE sql AS $$
	UPDATE federated.workloads SET training = $2 WHERE id = $1;
	SELECT ARRAY[federated.record_sentence($1, 'row', 1, 1e-5, 'workload') ~ 'accuracy',
				 federated.session_only_statement($1, 'why', 'row', 1, 1e-5) ~ 'accuracy']
$$;
SELECT test.mentions_accuracy(:workload, training) FROM jsonb_array_elements('[{"recipe": "chat"}, {"recipe": "text", "recipe_revision": 3},
	{"recipe": "table", "recipe_revision": 3, "options": {"target": "y", "columns": [{"name": "y"}]}},
	{"recipe": "table", "recipe_revision": 3, "options": {"target": "y", "columns": [{"name": "y", "values": [0, 1]}]}}]') training;
