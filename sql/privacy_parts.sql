-- A continuation keeps the noise of its first part, and all parts share one privacy budget.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
SET client_min_messages = error;
\pset format unaligned
\pset footer off
CREATE FUNCTION test.private_workload(name text, training jsonb) RETURNS bigint
LANGUAGE plpgsql
AS $$
DECLARE
	id CONSTANT bigint := test.workload(name, 0);
BEGIN
	PERFORM federated_set_training(id, '{"recipe": "own:Recipe"}' || training);
	PERFORM test.run_as('regress_' || x, format('SELECT federated_accept_workload(%s, 1, ''row'')', id))
	FROM unnest('{a,b}'::text[]) x;
	PERFORM test.wake('ab');
	RETURN id;
END
$$;
-- Trains some rounds, and cancels the session after one Island has fetched the next.
CREATE FUNCTION test.interrupt(session uuid, rounds integer) RETURNS uuid
LANGUAGE plpgsql
AS $$
BEGIN
	FOR round IN 1 .. rounds LOOP
		PERFORM test.until_null(session);
		PERFORM test.submit('a', session, 1, '{1}'), test.submit('b', session, 1, '{1}');
	END LOOP;
	PERFORM test.until_null(session);
	PERFORM test.run_as('regress_a', format('SELECT federated_next_task(%L)', session));
	PERFORM federated_cancel_session(session);
	RETURN session;
END
$$;
CREATE FUNCTION test.continuing(session uuid, config jsonb DEFAULT '{}') RETURNS jsonb
LANGUAGE sql
AS $$
	SELECT jsonb_build_object('continues', s.id, 'base_version', v.version::text) || $2
	FROM federated.sessions s JOIN federated.model_versions v ON v.id = s.current_version_id WHERE s.id = session
$$;
CREATE FUNCTION test.plan_after(session uuid, rounds integer, config jsonb, path text) RETURNS text
LANGUAGE sql
AS $$
	SELECT test.refusal('regress_creator', format('SELECT federated_plan_session(%s, %s, %L) #>> %L', s.workload_id,
												  rounds, test.continuing(session, $3), path))
	FROM federated.sessions s WHERE s.id = session
$$;
CREATE VIEW test.plans AS
SELECT s.id, plan -> 'noise_multiplier' AS noise, plan -> 'rounds' AS rounds, plan #> '{continued,paid_rounds}' AS paid,
	   plan -> 'epsilon_budget' AS share, round(federated.epsilon_left(w)::numeric, 2) AS workload_left
FROM federated.sessions s JOIN federated.workloads w ON w.id = s.workload_id,
	 LATERAL (SELECT s.config -> 'dp_record') p (plan);

-- Without sampling, k steps with the multiplier z are one Gaussian with z / sqrt(k). The analytic Gaussian mechanism
-- (Balle and Wang 2018) has epsilon 1.9931 for 1 / z = 0.5, at delta 1e-5. So 4 rounds at z = 4 cost that,
-- 2 rounds cost 1.3565, 3 rounds 1.6980 and 5 rounds 2.2581.
SELECT test.private_workload('budget', '{"privacy": {"epsilon": 3, "delta": 1e-5, "unit": "row", "sampling_rate": 1,
	"steps": 1, "clip_norm": 1, "learning_rate": 0.1}}') AS workload \gset
SELECT test.interrupt(test.start('first', :workload, 4, '{"dp_sigma": 4}'), 1) AS first \gset
SELECT noise, rounds, share, workload_left FROM test.plans WHERE id = :'first';
SELECT federated.affordable_rounds(s, 3) FROM federated.sessions s WHERE id = :'first';
SELECT config, test.plan_after(:'first', 2, config, '{config,dp_record,rounds}')
FROM jsonb_array_elements('[{"dp_sigma": 4}, {"dp_sigma": 3}, {"dp_sigma": 9}, {"epsilon_budget": 2.5},
	{"epsilon_budget": 1.994}, {"epsilon_budget": 0.64}, {"epsilon_budget": 0.4}]') config;

-- After a restore, an administrator must first say how many rounds were lost
BEGIN;
UPDATE federated.sessions SET timeline = timeline + 1 WHERE id = :'first';
SELECT test.plan_after(:'first', 3, '{}', '{config,dp_record,rounds}') ~ 'may have spent more' AS refused;
SELECT test.run_as('regress_admin', format('SELECT federated_charge_lost_rounds(%L, 1, ''restored'')', :'first'))
	IS NOT NULL AS charged;
SELECT test.plan_after(:'first', 3, '{}', '{config,dp_record,rounds}') AS rounds;
ROLLBACK;

-- Another session may take the rest of the share while no part is active
BEGIN;
SELECT test.start('other', :workload, 1, '{"epsilon_budget": 1.25}') IS NOT NULL AS started;
SELECT test.plan_after(:'first', 3, '{}', '{config,dp_record,rounds}');
ROLLBACK;
BEGIN;
SELECT test.start('other', :workload, 1, '{"epsilon_budget": 1.6}') IS NOT NULL AS started;
SELECT test.plan_after(:'first', 3, '{}', '{config,dp_record,rounds}');
ROLLBACK;

-- The reservation is taken over, and a deleted part keeps what it has paid
SELECT test.start('second', :workload, 3, test.continuing(:'first')) AS second \gset
SELECT noise, rounds, paid, share, workload_left FROM test.plans WHERE id = :'second';
SELECT federated_session(:'second') #>> '{notices,0}' AS notice;
SELECT test.interrupt(:'second', 0) = :'second' AS cancelled;
BEGIN;
SELECT federated_delete_session(:'second') ->> 'name' IS NOT NULL AS deleted;
SELECT federated.affordable_rounds(s, 3) FROM federated.sessions s WHERE id = :'first';
ROLLBACK;
SELECT test.start('third', :workload, 3, test.continuing(:'second')) AS third \gset
CALL test.finish(:'third');
SELECT noise, rounds, paid, share, workload_left,
	   round(federated.workload_epsilon(:workload, NULL)::numeric, 4) AS spent
FROM test.plans WHERE id = :'third';
SELECT round((federated_session(s.id) #>> '{privacy,epsilon_of_parts}')::numeric, 4) AS epsilon_of_parts
FROM federated.sessions s WHERE s.workload_id = :workload ORDER BY 1 NULLS FIRST;

-- A version's guarantee includes the round that was paid for and lost
SELECT test.private_workload('chosen', '{}') AS workload \gset
SELECT test.start('first', :workload, 4, '{"dp_mode": "record", "epsilon_budget": 4}') AS first \gset
SELECT test.interrupt(:'first', 2) = :'first' AS cancelled;
SELECT test.start('second', :workload, 2, test.continuing(:'first')) AS second \gset
CALL test.finish(:'second');
SELECT p.rounds, p.paid, p.noise = f.noise AS same_noise,
	   (federated_session(p.id) #>> '{privacy,guarantee,epsilon}')::float8
		   = federated_epsilon(p.noise::float8, 0.2, 40, 1e-5) AS of_four_rounds
FROM test.plans p, test.plans f WHERE p.id = :'second' AND f.id = :'first';

-- With participant-level noise, the budget of 2 allows 4 rounds at z = 4 over all parts, however many are requested
SELECT test.private_workload('central', '{}') AS workload \gset
SELECT test.interrupt(test.start('first', :workload, 9, '{"dp_sigma": 4, "epsilon_budget": 2}'), 1) AS first \gset
SELECT federated.affordable_rounds(s, 8) FROM federated.sessions s WHERE id = :'first';
SELECT test.plan_after(:'first', 8, '{}', '{privacy,rounds}');
SELECT config, test.plan_after(:'first', 8, config, '{config,dp_sigma}')
FROM jsonb_array_elements('[{"dp_clip_norm": 2}, {"dp_delta": 0.01}, {"dp_mode": "record"}]') config;
SELECT test.interrupt(test.start('second', :workload, 8, test.continuing(:'first')), 1) AS second \gset
SELECT test.start('third', :workload, 7, test.continuing(:'second')) AS third \gset
CALL test.finish(:'third');
SELECT sum(rounds) AS rounds FROM federated.privacy_spent WHERE session_id IN (:'first', :'second', :'third');
SELECT reason FROM federated.session_list WHERE id = :'third';
