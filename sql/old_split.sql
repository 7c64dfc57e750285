-- A site that has changed its split evaluates no version that it trained before, so training starts again.
SET application_name = 'regress fed/0.11.0';
\pset format unaligned
\pset tuples_only on
SET client_min_messages = error;
SELECT test.wake('abc');
SELECT test.workload('visits', 0) AS workload \gset
SELECT federated_set_training(:workload, '{"recipe": "own:Recipe"}');
SELECT test.accept(:workload, 'abc');
CREATE FUNCTION test.states_split(island text, changed_at jsonb) RETURNS void LANGUAGE sql AS $$
	SELECT test.run_as('regress_' || island, format('SELECT federated_heartbeat(%L)', jsonb_build_object('data',
		jsonb_build_object('visits', jsonb_build_object('terms', jsonb_build_object(
			'split_changed_at', changed_at, 'share', '["validation", "site-results"]'::jsonb))))))
$$;
-- Returns the Islands that were told not to evaluate, and the decision.
CREATE FUNCTION test.play(session uuid, before float8, after float8) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	excused text;
BEGIN
	PERFORM test.until_null(session);
	SELECT string_agg(i, '') INTO excused FROM string_to_table('abc', NULL) i
	WHERE test.run_as('regress_' || i, format('SELECT federated_next_task(%L) ->> ''old_split''', session))::boolean;
	PERFORM test.submit(i, session, 1, '{1}', jsonb_build_object('evaluation', jsonb_build_object('loss', before)))
	FROM string_to_table('abc', NULL) i;
	PERFORM test.until_null(session);
	PERFORM test.evaluate(i, session, 1, jsonb_build_object('evaluation', jsonb_build_object('loss', after)))
	FROM string_to_table('abc', NULL) i;
	PERFORM test.until_null(session);
	RETURN format('excused: %s, decision: %s', coalesce(excused, 'none'),
				  coalesce(federated_session(session) #>> '{outcome,code}', 'still comparing'));
END
$$;
CREATE FUNCTION test.split_notice(session uuid) RETURNS text LANGUAGE sql
RETURN (SELECT n ->> 'text' FROM json_array_elements(federated_session(session) -> 'notice_details') n
		WHERE n ->> 'code' = 'old_split');

-- A change before any training does no harm, and neither does a malformed time.
SELECT test.states_split('a', to_jsonb(extract(epoch FROM now()) - 60)), test.states_split('b', '"yesterday"');
SELECT test.start('first', :workload, 1) AS first \gset
SELECT test.play(:'first', 3, 0.1), test.split_notice(:'first');

-- A later change also excludes descendants, and outlasts the session that trained on the old split.
SELECT test.states_split('c', to_jsonb(extract(epoch FROM clock_timestamp())));
SELECT FROM federated_delete_session(:'first');
SELECT test.start('second', :workload, 1) AS second \gset
SELECT test.play(:'second', 0.1, 0.09);
SELECT test.split_notice(:'second');
SELECT federated_plan_session(:workload, 0) #>> '{not_agreed,island-c}';
SELECT step ->> 'text' AS purpose, step ->> 'command' AS command, step ->> 'sql' AS statement
FROM json_array_elements(federated_session(:'second') #> '{ending,next_steps}') step
WHERE step -> 'sql' IS NOT NULL \gset
\echo :purpose: :command

-- The new result is a first model. It need not reach the old one's flattering loss, but later ones must reach its own.
SELECT test.run_as('regress_creator', :'statement') AS fresh \gset
SELECT test.play(:'fresh', 3, 0.7), test.split_notice(:'fresh');
SELECT test.start('again', :workload, 1, '{"base_version": "1"}') AS again \gset
SELECT test.play(:'again', 3, 0.8);
SELECT FROM federated_cancel_session(:'again');
