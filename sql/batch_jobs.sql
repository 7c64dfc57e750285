-- A round waits for a site that trains in batch jobs, up to the site's longest wait.
\pset format unaligned
\pset footer off
SELECT test.workload('cluster', 0) AS workload \gset
SELECT test.accept(:workload, 'abc');
CREATE FUNCTION test.state(island text, statement jsonb) RETURNS void
LANGUAGE sql
AS $$
	SELECT FROM test.run_as('regress_' || island, format('SELECT federated_heartbeat(%L)',
		jsonb_build_object('batch', jsonb_build_object('cluster', statement))))
$$;
CREATE FUNCTION test.pass(passed interval) RETURNS void
LANGUAGE sql AS $$ UPDATE federated.rounds SET opened_at = opened_at - passed, deadline = deadline - passed $$;
-- The first round has every update but that of island-c. test.start() would set round_timeout.
CREATE FUNCTION test.begin(config jsonb DEFAULT '{}') RETURNS uuid
LANGUAGE plpgsql
AS $$
DECLARE
	session uuid;
BEGIN
	PERFORM federated.end_session(s.id, 'cancelled', NULL) FROM federated.sessions s;
	PERFORM test.wake('abc');
	session := test.run_as('regress_creator', format('SELECT federated_start_session(''jobs'', %s, 2, %L)',
		(SELECT id FROM federated.workloads), '{"min_participants": 3, "heartbeat_timeout": 3600}' || config));
	PERFORM test.until_null(session);
	PERFORM test.submit(x, session, 1, '{1}') FROM unnest('{a,b}'::text[]) x;
	RETURN session;
END
$$;
CREATE FUNCTION test.job_notice(role name, session uuid) RETURNS text
LANGUAGE sql
RETURN jsonb_path_query_array(test.run_as(role, format('SELECT federated_session(%L)', session))::jsonb,
							  '$.notice_details[*] ? (@.code == "job_queued")');

-- The creator sees why the round waits, but no Island does
SELECT test.state('c', '{"max_wait": 86400, "queued": true}');
SELECT test.begin() AS sid \gset
SELECT test.job_notice('regress_creator', :'sid') AS creator, test.job_notice('regress_a', :'sid') AS island;
SELECT test.pass('23 hours'), test.until_null(:'sid');

-- A job that has started late still gets a whole round_timeout, and no more
SELECT test.state('c', '{"max_wait": 86400, "queued": false}');
SELECT test.job_notice('regress_creator', :'sid');
SELECT test.pass('110 min'), test.until_null(:'sid');
SELECT test.pass('11 min'), test.until_null(:'sid'), test.participants(:'sid');

-- The round closes as soon as the job has delivered
SELECT test.begin() AS sid \gset
SELECT test.pass('5 hours'), test.until_null(:'sid');
SELECT test.submit('c', :'sid', 1, '{1}'), test.until_null(:'sid');

-- The creator's own deadline holds
SELECT test.state('c', '{"max_wait": 86400, "queued": true}');
SELECT test.begin('{"round_timeout": 3600}') AS sid \gset
SELECT test.job_notice('regress_creator', :'sid');
SELECT test.pass('61 min'), test.until_null(:'sid');

-- No site holds a round for more than a week, and nonsense counts for nothing
SELECT test.state('c', '{"max_wait": 1e11}');
SELECT test.begin() AS sid \gset
SELECT test.pass('7 days'), test.until_null(:'sid');
SELECT test.pass('61 min'), test.until_null(:'sid');
SELECT test.state('c', '{"max_wait": "long", "queued": true}');
SELECT test.begin() AS sid \gset
SELECT test.job_notice('regress_creator', :'sid');
SELECT test.pass('61 min'), test.until_null(:'sid');

-- An Island that is silent is dropped as ever
SELECT test.state('c', '{"max_wait": 86400, "queued": true}');
SELECT test.begin() AS sid \gset
SELECT test.silence('c', :'sid'), test.until_null(:'sid');
