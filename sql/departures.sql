-- The updates, consents and versions that count when an Island departs, and those that do not.
\pset format unaligned
\pset tuples_only on
SET federated.island_timeout = '1h';
SELECT test.workload('main', 0) AS w, test.workload('unrelated', 100) AS unrelated \gset
SELECT test.accept(:w, 'abcd'), test.accept(:unrelated, 'abcd') \gset
-- Each further argument names the Islands that answer one round. A training round adds 1 to the weight.
CREATE FUNCTION test.play(session uuid, VARIADIC rounds text[]) RETURNS text
LANGUAGE plpgsql
AS $$
DECLARE
	islands text;
BEGIN
	PERFORM test.until_null(session);
	FOREACH islands IN ARRAY rounds
	LOOP
		PERFORM CASE r.kind WHEN 'train' THEN test.submit(x, session, 1, '{1}') ELSE test.evaluate(x, session, 1) END
		FROM federated.rounds r, regexp_split_to_table(islands, '') x WHERE r.id = test.round(session);
		PERFORM test.pass_deadline(session);
		PERFORM test.until_null(session);
	END LOOP;
	RETURN test.status(session);
END
$$;
CREATE FUNCTION test.sources(version integer, workload text = 'main') RETURNS text
LANGUAGE sql
AS $$
	SELECT test.run_as('regress_creator', format($q$
		SELECT string_agg(concat_ws(' ', host_id, status, gap, since_version), ', ' ORDER BY host_id, since_version)
		FROM federated.version_islands WHERE workload = %L AND version = %s$q$, workload, version))
$$;
CREATE FUNCTION test.departures(workload bigint, who text = 'creator') RETURNS text
LANGUAGE sql
AS $$
	SELECT concat_ws(' ', (SELECT string_agg(format('%s in %s', s ->> 'text', s -> 'versions'), ', ')
						   FROM jsonb_array_elements(d::jsonb -> 'sites') s), d::jsonb - 'sites')
	FROM test.run_as('regress_' || who, format('SELECT federated.departures(%s)', workload)) d
$$;

-- Island c is first in version 3. Island d only begins an upload and evaluates, so it is in no version.
SELECT test.start('first', :w, 3, '{"min_updates": 2, "keep_versions": "all"}') AS first \gset
SELECT test.until_null(:'first') \gset
SELECT test.run_as('regress_d',
	format('SELECT federated_begin_update(%s, %L) ->> ''status''', test.round(:'first'), sha256(test.f32(1))));
SELECT test.play(:'first', 'ab', 'abc', 'ab', 'abcd'), test.tasks(:'first');
SELECT v, test.sources(v) FROM generate_series(2, 4) v;
SELECT test.run_as('regress_d', format('SELECT federated_refuse_workload(%s)', :w)) \gset
SELECT test.departures(:w);
-- The same holds if the session is too large to read in full.
BEGIN;
UPDATE federated.model_versions SET provenance = provenance || '{"participants": 1000000}' WHERE version = 4;
SELECT federated_statement(federated_find_version(:w, 4)) #>> '{sources,islands,text}', test.departures(:w);
ROLLBACK;

-- An import inherits the history of equal weights only within their workload.
BEGIN;
SELECT count(federated_import_model(w, test.model(3))) FROM unnest(ARRAY[:w, :unrelated]) w;
SELECT test.sources(5), test.sources(2, 'unrelated');
ROLLBACK;

-- Island c leaves only this workload. Version 5 inherits its update from version 3, which is unpublished and so is
-- not listed.
SELECT test.run_as('regress_c', format('SELECT federated_refuse_workload(%s)', :w)) \gset
SELECT federated_tag_version(:w, 3, 'base') \gset
SELECT test.play(test.start('branch', :w, 1, '{"base_version": "base"}'), 'ab', 'ab');
SELECT federated_untag(:w, 'base') \gset
SELECT test.sources(5), test.departures(:w);

-- Tagged versions are listed and offered, but not to another creator, who knows only the published ones.
SELECT federated_tag_version(:w, 2, 'without-c'), federated_tag_version(:w, 3, 'with-c') \gset
SELECT who, test.departures(:w, who) FROM unnest('{creator,viewer,other}'::text[]) who;

-- The first trained version can be affected too. An Island that returns has no longer departed.
SELECT test.run_as('regress_b', format('SELECT federated_refuse_workload(%s)', :w)) \gset
SELECT test.departures(:w);
SELECT test.accept(:w, 'bc') \gset
SELECT test.departures(:w);

-- A deleted session keeps only the name of a group. The group has left once no member accepts this workload, although
-- its members accept another one, and Island c accepts this one.
SELECT federated_register_group('app', 2) \gset
UPDATE federated.islands SET registered_at = '2020-01-01' WHERE host_id = 'app';
UPDATE federated.islands SET group_name = 'app' WHERE host_id IN ('island-a', 'island-b');
SELECT federated_delete_session(:'first') \gset
SELECT test.run_as('regress_a', format('SELECT federated_refuse_workload(%s)', :w)) \gset
SELECT test.sources(4), test.departures(:w);
SELECT test.run_as('regress_b', format('SELECT federated_refuse_workload(%s)', :w)) \gset
SELECT test.sources(4), test.departures(:w);
