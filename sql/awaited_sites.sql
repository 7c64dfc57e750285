-- Without min_participants, a training session waits up to five minutes for sites that are offline.
\pset format unaligned
\pset tuples_only on
CREATE FUNCTION test.seen(island text, ago interval) RETURNS void LANGUAGE sql AS $$
	UPDATE federated.heartbeats h SET last_seen = now() - ago, stopped_at = NULL, gone = false
	FROM federated.islands i WHERE i.id = h.island_id AND i.host_id = 'island-' || island;
	UPDATE federated.island_processes SET last_seen = now() - ago
	WHERE island_id = (SELECT id FROM federated.islands WHERE host_id = 'island-' || island);
$$;
-- Returns the status that a new session reaches at once, after a statement, and undoes both.
CREATE FUNCTION test.reaches(workload bigint, config jsonb = '{}', change text = 'SELECT', rounds integer = 1)
RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	session uuid;
BEGIN
	session := test.start('awaiting', workload, rounds, config);
	EXECUTE change;
	PERFORM test.until_null(session);
	RAISE USING ERRCODE = 'ZZ000', MESSAGE = test.status(session);
EXCEPTION WHEN SQLSTATE 'ZZ000' THEN
	RETURN SQLERRM;
END
$$;
SELECT test.workload('awaited', 0) AS w \gset
BEGIN;
SELECT test.accept(:w, 'abc'), test.seen('c', '6 days');
SELECT federated_plan_session(:w) -> 'notices';

SELECT config, test.reaches(:w, config) FROM jsonb_array_elements('[
	{}, {"min_participants": 2}, {"allow_join": true}, {"intermittent": true, "allow_join": false},
	{"max_participants": 2}, {"islands": ["island-a", "island-b"]}, {"islands": ["island-a", "island-b", "island-c"]}
]') config;
SELECT test.reaches(:w, rounds => 0) AS evaluation;
SELECT c.name, test.reaches(:w, '{}', c.change) FROM (VALUES
	('seen eight days ago', $$SELECT test.seen('c', '8 days')$$),
	('stopped just now', $$SELECT test.run_as('regress_c', 'SELECT federated_away()')$$),
	('suspended', $$SELECT federated_suspend_island('island-c', 'test')$$),
	('in a group', $$UPDATE federated.islands SET group_name = 'island-d' WHERE host_id = 'island-c'$$),
	('would refuse', $$UPDATE federated.consents SET conditions = '{"record_noise": true}'
					   WHERE island_id = (federated.get_island('island-c')).id$$),
	('needs a larger cohort', $$UPDATE federated.consents SET conditions = '{"min_cohort": 4}'
								WHERE island_id = (federated.get_island('island-c')).id$$),
	('lacks a tag', $$UPDATE federated.workloads SET requirements = '{"tags": ["cpu"]}' WHERE name = 'awaited';
					  UPDATE federated.islands SET capabilities = '{}' WHERE host_id = 'island-c'$$),
	('in a region', $$UPDATE federated.sessions SET upper_session = gen_random_uuid() WHERE name = 'awaiting'$$),
	('stored by 0.11.0', $$UPDATE federated.sessions SET rules = rules - 'awaits_sites' WHERE name = 'awaiting'$$),
	('five minutes later', $$UPDATE federated.sessions SET created_at = now() - '5 min'::interval
							 WHERE name = 'awaiting'$$),
	('after recruit_timeout', $$UPDATE federated.sessions SET recruit_deadline = now() WHERE name = 'awaiting'$$)
) c (name, change);

-- The worker has nothing to do until the end of the wait, and the session says for whom it waits.
SELECT test.start('waits', :w, 1) AS s \gset
SELECT test.until_null(:'s');
SELECT n.step, n.due_at - s.created_at FROM federated.sessions s, federated.next_step(s) n WHERE s.id = :'s';
SELECT n ->> 'code', n -> 'subjects', regexp_replace(n ->> 'text', '[0-9:]{8}', 'TIME'),
	   (n ->> 'until')::timestamptz - now()
FROM json_array_elements(federated_session(:'s') -> 'notice_details') n;
SELECT test.wake('c');
SELECT test.until_null(:'s'), test.participants(:'s'), federated_session(:'s') -> 'notices';
ROLLBACK;

-- A session that spends the epsilon of its workload also waits for a site that is still joining.
BEGIN;
SET LOCAL application_name = 'regress fed/0.12.0';
SET LOCAL client_min_messages = error;
SELECT test.workload('spends', 0) AS w \gset
SELECT FROM federated_set_training(:w, '{"recipe": "own:Recipe", "privacy": {"epsilon": 3, "delta": 1e-5, "unit": "row",
	"sampling_rate": 1, "steps": 1, "clip_norm": 1, "learning_rate": 0.1}}');
SELECT count(test.run_as('regress_' || i, format('SELECT federated_accept_workload(%s, 1, ''row'')', :w)))
FROM string_to_table('ab', NULL) i;
SELECT FROM test.wake('ab'), federated_invite_site(:w, 'late');
\set share '{"epsilon_budget": 1}'
SELECT n ->> 'text' FROM json_array_elements(federated_plan_session(:w, 1, :'share') -> 'notice_details') n
WHERE n ->> 'code' = 'sites_awaited';
SELECT test.reaches(:w, :'share'), test.reaches(:w, :'share'::jsonb || '{"min_participants": 2}'),
	   test.reaches(:w, :'share'::jsonb || '{"islands": ["island-a", "island-b"]}');
SELECT c.name, test.reaches(:w, :'share', 'UPDATE federated.tokens SET ' || c.change || $$ WHERE host_id = 'late'$$)
FROM (VALUES ('revoked', 'revoked_at = now()'), ('expired', 'expires_at = now()'),
			 ('just redeemed', $$role = 'federated_island'$$),
			 ('redeemed yesterday', $$role = 'federated_island', issued_at = now() - '1 day'::interval$$)
) c (name, change);
ROLLBACK;
