-- Record-level differential privacy: a statement names a conversation only if every charge has protected one.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
SELECT test.workload('chosen', 0, 0, 0, 0) AS chosen, test.workload('fixed', 0, 0, 0, 0) AS fixed \gset
\set rows '{"dp_mode": "record", "epsilon_budget": 1, "make_current": "always"}'
SELECT :'rows'::jsonb || '{"dp_unit": "conversation"}' AS promise \gset
CREATE FUNCTION test.planned(workload bigint, config jsonb, path text) RETURNS text
LANGUAGE sql
AS $$ SELECT test.try('regress_creator', format('SELECT federated_plan_session(%s, 1, %L) #>> %L', $1, $2, $3)) $$;

-- dp_unit needs record-level privacy, and a chat workload without persons
SELECT test.planned(:chosen, :'promise', '{}');
SELECT federated_set_training(:chosen, '{"recipe": "chat", "options": {"group": "customer"}}') \gset
SELECT test.planned(:chosen, :'promise', '{}');
SELECT federated_set_training(:chosen, '{"recipe": "chat"}') \gset
SELECT federated_set_training(:fixed, '{"recipe": "chat", "privacy": {"epsilon": 3, "delta": 1e-5, "unit": "row",
	"sampling_rate": 0.2, "steps": 10, "learning_rate": 0.002, "clip_norm": 1}}') \gset
SELECT test.planned(:chosen, c, '{}')
FROM unnest(ARRAY['{"dp_sigma": 1, "dp_unit": "conversation"}', :'rows'::jsonb || '{"dp_unit": "ticket"}']) c;

-- Only such a session leaves out the sites that are unsettled (c and d)
CREATE FUNCTION test.joins(island text, client text, terms jsonb) RETURNS text
LANGUAGE sql
AS $$
	UPDATE federated.heartbeats h SET last_seen = now() - interval '2 seconds'
	FROM federated.islands i WHERE i.id = h.island_id AND i.host_id = 'island-' || island;
	SELECT set_config('application_name', client, true), test.wake(island);
	UPDATE federated.islands
	SET capabilities = format('{"data": {"chosen": {"terms": %1$s}, "fixed": {"terms": %1$s}}}', terms)::jsonb
	WHERE host_id = 'island-' || island;
	SELECT min(test.outcome('regress_' || island, format('SELECT federated_accept_workload(%s, NULL, ''row'')', id)))
	FROM federated.workloads WHERE name IN ('chosen', 'fixed');
$$;
\set settled '{"conversations": true}'
SELECT test.joins('a', 'fed/0.11.0', :'settled'), test.joins('b', 'fed/0.11.0', :'settled'),
	   test.joins('c', 'fed/0.11.0', '{}'), test.joins('d', 'fed/0.11.0', '{}');
SELECT test.planned(w, :'rows', '{ready}') AS rows, test.planned(w, :'promise', '{ready}') AS conversations
FROM unnest(ARRAY[:chosen, :fixed]) w;
SELECT n ->> 'text' AS notice
FROM unnest(ARRAY[:chosen, :fixed]) w, unnest(ARRAY[:'rows', :'promise']::jsonb[]) c,
	 jsonb_array_elements(test.planned(w, c, '{notice_details}')::jsonb) n
WHERE n ->> 'code' IN ('epsilon_share', 'no_record_privacy', 'not_ready') ORDER BY w, c, n ->> 'code';

-- After one session per row, the total of the lineage or the workload is per row
CREATE PROCEDURE test.train(workload bigint, VARIADIC configs jsonb[])
LANGUAGE plpgsql
AS $$
DECLARE
	session uuid;
BEGIN
	FOR n IN 1 .. cardinality(configs) LOOP
		PERFORM test.wake('ab');
		session := test.start('session ' || n, workload, 1, configs[n] || '{"islands": ["island-a", "island-b"]}');
		COMMIT;
		CALL test.drive(session);
		CALL test.finish(session, '{1,1,1,1}');
	END LOOP;
END
$$;
CALL test.train(:chosen, :'promise', :'rows', :'promise', :'promise'::jsonb || '{"base_version": "1"}');
CALL test.train(:fixed, :'promise', :'rows', :'promise');
SELECT s.name, substring(federated_statement(s.result_version_id) #>> '{privacy,statement}' FROM 'per .* at one site')
FROM federated.sessions s ORDER BY s.workload_id, s.name;

-- The stored statement of version 0.7.0 is corrected when it is read
SELECT substring(facts #>> '{privacy,statement}' FROM 'adding or removing one \w+') AS statement,
	   facts #>> '{privacy,outside_epsilon,-1}' AS exception
FROM federated.sessions s JOIN federated.model_versions v ON v.id = s.result_version_id,
	 jsonb_set(v.provenance, '{privacy,statement}', '"adding or removing one conversation"') stored,
	 federated.statement(jsonb_populate_record(v, jsonb_build_object('provenance', stored))) facts
WHERE s.workload_id = :chosen AND s.name = 'session 2';
