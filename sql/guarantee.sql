-- A version's guarantee covers its whole lineage, and is the same wherever it is shown.
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
SET federated.island_timeout = '1h';
SELECT test.workload('lineage', 0, 0, 0, 0) AS w \gset
SELECT test.accept(:w, 'ab') \gset
CREATE PROCEDURE test.train(name text, base integer, config jsonb, delta real[] DEFAULT '{1,1,1,1}')
LANGUAGE plpgsql
AS $$
DECLARE
	session CONSTANT uuid := test.start(name, federated_find_workload('lineage'), 1,
		config || jsonb_build_object('base_version', base::text, 'make_current', 'always'));
BEGIN
	COMMIT;
	CALL test.finish(session, delta);
END
$$;
CREATE VIEW test.guarantees AS
SELECT v.id, v.version, facts, g.*
FROM federated.model_versions v, federated_statement(v.id) facts,
	 jsonb_to_record(facts -> 'guarantee') g (unit text, epsilon numeric, delta numeric, scope text, statement text);
\set central '{"dp_mode": "central", "dp_sigma": 4, "dp_clip_norm": 1, "dp_delta": 1e-5}'

CALL test.train('2', 1, '{}');
CALL test.train('3', 2, :'central');
CALL test.train('4', 3, :'central');
CALL test.train('5', 1, :'central');
CALL test.train('6', 5, :'central'::jsonb || '{"dp_mode": "local", "dp_sigma": 3}');
CALL test.train('7', 6, '{}');
-- An import of a version's weights has that version's history
SELECT federated_import_model(:w, federated_export_model(:w, 2)) \gset
CALL test.train('9', 8, :'central');
CALL test.train('10', 5, :'central'::jsonb || '{"dp_sampling": "fixed", "participation_fraction": 0.9}');

-- Noise multipliers of 4 and 3 compose to one of 2.4. With sampling, the epsilons and deltas add up
SELECT round(federated_epsilon(4)::numeric, 4), round(federated_epsilon(2.4)::numeric, 4);
SELECT version, unit, round(epsilon, 4), delta, scope, round((facts #> '{privacy,epsilon}')::numeric, 4) AS of_session,
	   substring(statement FROM '^.*?(?:\. |: what|$)')
FROM test.guarantees ORDER BY version;
SELECT jsonb_array_elements_text(facts #> '{guarantee,exceptions}') FROM test.guarantees WHERE version = 6;

-- The card, the report, the session and the key that older clients print
SELECT version, position(federated.markdown(statement) IN federated_model_card(g.id)) > 0,
	   position(left(statement, 40) IN federated_report(g.id)) > 0,
	   facts #>> '{privacy,statement}' = statement, document #>> '{privacy,guarantee,statement}' = statement,
	   document #>> '{privacy,statement}' ~ 'only what the session adds'
FROM test.guarantees g JOIN federated.sessions s ON s.name = version::text, federated_session(s.id) document
WHERE version IN (3, 5, 6) ORDER BY version;

-- Record-level noise follows an import too. Version 11 is private, 12 is its copy, and 8 is a copy of the noiseless 2
UPDATE federated.heartbeats SET last_seen = now() - interval '2 seconds';
SET application_name = 'fed/0.11.0';
SELECT test.wake('ab') \gset
SELECT test.outcome(role, format('SELECT federated_accept_workload(%s, 100, ''row'')', :w))
FROM unnest('{regress_a,regress_b}'::name[]) role;
\set record '{"dp_mode": "record", "dp_sigma": 3.2}'
CALL test.train('11', 1, :'record', '{2,1,1,1}');
SELECT federated_import_model(:w, federated_export_model(:w, 11)) \gset
SELECT base, substring(notice FROM 'the model will have.*')
FROM unnest('{12,8}'::text[]) base,
	 federated_plan_session(:w, 1, :'record'::jsonb
								   || jsonb_build_object('base_version', base, 'make_current', 'never')) plan,
	 jsonb_array_elements_text(plan::jsonb -> 'notices') notice
WHERE notice ~ 'the model will have';
CALL test.train('13', 12, :'record');
CALL test.train('14', 8, :'record');
CALL test.train('15', 13, :'record');
CREATE VIEW test.claims AS
SELECT g.version, place, g.epsilon, g.statement, privacy
FROM test.guarantees g JOIN federated.model_versions v USING (id) JOIN federated.sessions s ON s.name = g.version::text,
	 LATERAL (VALUES ('session', federated_session(s.id)::jsonb -> 'privacy'), ('provenance', facts -> 'privacy'),
					 ('file', (convert_from(federated.export_header(v), 'UTF8')::jsonb
							   #>> '{__metadata__,federated.privacy}')::jsonb)) shown (place, privacy)
WHERE g.version > 10;
CREATE TABLE test.right_claims AS TABLE test.claims;
SELECT steps, round(federated_epsilon(3.2, 0.2, steps, 1e-5)::numeric, 4) FROM generate_series(10, 30, 10) steps;
SELECT version, round(epsilon, 4), string_agg(place, ', ' ORDER BY place) AS agree FROM test.right_claims
WHERE privacy ->> 'statement' = statement AND (privacy ->> 'lineage_epsilon')::numeric IS NOT DISTINCT FROM epsilon
GROUP BY version, epsilon ORDER BY version;
SELECT DISTINCT version, privacy -> 'lineage' FROM test.right_claims WHERE version IN (13, 14) ORDER BY version;

-- A dump of 0.9.0 has totals that begin at the import. An export is corrected at once, and the rest by the migration
UPDATE federated.model_versions v
SET provenance = v.provenance || '{"software": {"federated": "0.9.0"}}'
	|| (SELECT jsonb_build_object('privacy', provenance -> 'privacy') FROM federated.model_versions WHERE version = 11)
WHERE v.version IN (11, 13, 14, 15);
SELECT DISTINCT place AS wrong_in FROM (TABLE test.claims EXCEPT TABLE test.right_claims) changed ORDER BY 1;
SELECT federated.migrate();
SELECT count(*) AS wrong FROM (TABLE test.claims EXCEPT TABLE test.right_claims) changed;

-- Noise from a test seed protects no descendant
UPDATE federated.model_versions SET provenance = jsonb_set(provenance, '{privacy,insecure_seed}', 'true')
WHERE version = 5;
SELECT version, epsilon, left(statement, 61) FROM test.guarantees WHERE version IN (5, 6) ORDER BY version;
