-- Columns that omit values because Islands read them too, and the views that have these values.
\set SHOW_CONTEXT never
\pset format unaligned
SELECT test.wake('abcd');
SELECT test.workload('screened', 0) AS workload \gset
SELECT test.accept(:workload, 'abc');

-- The Islands, named by their letters, answer the open round with the same evaluation.
CREATE FUNCTION test.answer(session uuid, islands text, metrics jsonb) RETURNS text LANGUAGE sql AS $$
	SELECT CASE r.kind WHEN 'train' THEN test.submit(x, session, 10, '{1}', jsonb_build_object('evaluation', metrics, 'training', '{"loss": 2}'::jsonb))
					   ELSE test.evaluate(x, session, 10, jsonb_build_object('evaluation', metrics)) END
	FROM federated.rounds r, regexp_split_to_table(islands, '') x WHERE r.id = test.round(session);
	SELECT test.until_null(session);
$$;

-- Two sessions of two Islands. The first stops at its target, and the second compares its result with that of the first.
SELECT test.start('pair', :workload, 2, '{"min_participants": 2, "max_participants": 2, "target": {"metric": "accuracy", "value": 0.5}}') AS pair,
	   test.start('rival', :workload, 1, '{"min_participants": 2, "max_participants": 2}') AS rival \gset
SELECT test.until_null(:'pair'), test.until_null(:'rival');
SELECT test.answer(:'pair', 'abc', jsonb_build_object('accuracy', x)) FROM unnest('{0.25,0.5,0.75}'::float8[]) x;
SELECT test.answer(:'rival', 'abc', jsonb_build_object('accuracy', x)) FROM unnest('{0.125,0.875,0.625}'::float8[]) x;
SELECT federated.record_failure(:'pair', 'XX000', 'update of island-b is damaged');
SELECT test.private(1, '{}', 0) AS private \gset
SELECT test.answer(:'private', 'abc', '{}') FROM generate_series(1, 2);
SELECT test.run_as('regress_a', $$SELECT federated_heartbeat('{"data": {"screened": {"labels": {"ill": 3}}}}')$$) IS NOT NULL AS stated;

-- Each comment names a replacement. It has the values that version 0.3.0 had in the table, and these roles get all of them.
-- The table itself is the same for every role that sees its rows.
CREATE FUNCTION test.column_values(role name, source text, column_name text) RETURNS text LANGUAGE sql AS $$
	SELECT test.try(role, format('SELECT string_agg(value, ''; '' ORDER BY value COLLATE "C") FROM (SELECT (%s)::text FROM %s) t (value) WHERE value <> ''{}''',
		CASE column_name WHEN 'provenance' THEN 'provenance -> ''samples''' WHEN 'session_id' THEN 'nullif(session_id IS NOT NULL, false)'
						 WHEN 'capabilities' THEN 'capabilities -> ''data''' ELSE column_name END, source))
$$;
\x on
SELECT format('%s.%s', c.oid::regclass, a.attname) AS "column", test.column_values(current_user, c.oid::regclass::text, a.attname) AS "in the table",
	   array_to_string(replacement, '.') AS replacement, full_values AS "in the replacement",
	   (SELECT string_agg(role, ', ') FROM unnest('{admin,auditor,viewer,creator,other,a}'::text[]) role
		WHERE test.column_values('regress_' || role, replacement[1], replacement[2]) = full_values) AS "for",
	   test.column_values('regress_a', replacement[1], replacement[2]) AS "for Island a"
FROM pg_class c JOIN pg_attribute a ON a.attrelid = c.oid,
	 regexp_matches(col_description(c.oid, a.attnum), 'Read (\w+\.\w+)\.(\w+) instead$') replacement,
	 test.column_values(current_user, replacement[1], replacement[2]) full_values
WHERE c.relnamespace = 'federated'::regnamespace ORDER BY c.relname, a.attname;
\x off

-- best_value is in the table while the round that measured it shows it
SELECT test.start('trio', :workload, 4, '{"min_participants": 3, "max_participants": 3}') AS trio \gset
SELECT test.until_null(:'trio');
CREATE FUNCTION test.best(session_name text) RETURNS text LANGUAGE sql AS $$
	SELECT format('table %s, Island %s, over HTTP %s, creator %s', VARIADIC array_agg(
		test.try(role, format('SELECT best_value FROM %s WHERE name = %L', source, session_name)) ORDER BY place))
	FROM unnest('{regress_a,regress_a,regress_a,regress_creator}'::text[],
				'{federated.sessions,federated.session_list,federated_api.sessions,federated.session_list}'::text[]) WITH ORDINALITY t (role, source, place)
$$;
SELECT test.answer(:'trio', 'abc', '{"accuracy": 0.25}'), test.best('trio');
SELECT test.answer(:'trio', 'abc', '{"accuracy": 0.125}'), test.best('trio') AS after_a_worse_round;
-- Only two report the better accuracy. That the loss has the same value must not give it away.
SELECT test.answer(:'trio', 'ab', '{"accuracy": 0.5, "loss": 0.5}'), test.answer(:'trio', 'c', '{"loss": 0.5}'), test.best('trio');
SELECT test.answer(:'trio', 'abc', '{"accuracy": 0.375}'), test.best('trio') AS after_a_worse_round;
SELECT test.answer(:'trio', 'abc', '{"accuracy": 0.75}'), test.best('trio'), test.status(:'trio');

-- A restore of this version's dump loads the row as it is, and adds no details: the dump has them.
CREATE FUNCTION test.restore(session_name text, changes jsonb) RETURNS void LANGUAGE plpgsql SET session_replication_role = replica AS $$
DECLARE
	dumped federated.sessions;
BEGIN
	DELETE FROM federated.sessions s WHERE s.name = session_name RETURNING * INTO dumped;
	DELETE FROM federated.session_details d WHERE d.session_id = dumped.id;
	INSERT INTO federated.sessions SELECT * FROM jsonb_populate_record(dumped, changes);
END
$$;
SELECT test.restore('trio', '{}');
SELECT test.best('trio'), (SELECT count(*) FROM federated.session_details WHERE session_id = :'trio') AS details;

-- A dump of 0.3.0 has the full values, and pg_restore -j may load versions after their rounds. The migration then shows
-- the values of three Islands.
SELECT test.restore('trio', '{"best_value": 0.75, "best_value_screened": false}'), test.restore('rival', '{"best_value": 0.875, "best_value_screened": false}');
UPDATE federated.model_versions v SET metrics = (federated.full_version(v)).metrics, metrics_screened = false;
SELECT test.best('trio'), test.best('rival'), test.column_values('regress_admin', 'federated.model_versions', 'metrics');
SELECT federated.migrate();
SELECT test.best('trio'), test.best('rival'), test.column_values('regress_admin', 'federated.model_versions', 'metrics');

-- A restore with --disable-triggers must not turn the screening off, neither during the restore nor after it
CREATE VIEW test.triggers AS SELECT tgname, tgenabled FROM pg_trigger WHERE tgrelid = 'federated.sessions'::regclass AND NOT tgisinternal ORDER BY tgname;
ALTER TABLE federated.sessions DISABLE TRIGGER ALL;
TABLE test.triggers;
SELECT test.restore('rival', '{"best_value": 0.875, "best_value_screened": false}'), test.best('rival');
ALTER TABLE federated.sessions ENABLE TRIGGER ALL;
TABLE test.triggers;
