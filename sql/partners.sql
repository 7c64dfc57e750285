-- A site's agreement to a workload's purpose, end date and partners.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
\set SHOW_CONTEXT never
CREATE FUNCTION pg_temp.as_role(who text, call text) RETURNS text LANGUAGE sql AS $$
	SELECT test.refusal('regress_' || who, 'SELECT federated_' || call)
$$;
-- Returns the partners that a call has answered with, or else its error.
CREATE FUNCTION pg_temp.listed(who text, call text DEFAULT $c$partners('ward')$c$) RETURNS text LANGUAGE sql AS $$
	SELECT CASE WHEN answer LIKE '{%' THEN (
		SELECT string_agg(concat_ws(' ', p ->> 'name', p ->> 'status', nullif(p ->> 'awaited', '[]')), ', ')
		FROM json_array_elements(answer::json -> 'partners') p) ELSE answer END
	FROM pg_temp.as_role(who, call) answer
$$;
CREATE FUNCTION pg_temp.plan(config jsonb DEFAULT '{}') RETURNS text LANGUAGE sql AS $$
	SELECT concat_ws(' ', p -> 'ready', p ->> 'not_agreed')
	FROM federated_plan_session('ward', 1, '{"min_participants": 1}' || config) p
$$;
SELECT test.workload('ward', 0) AS ward \gset
SELECT FROM test.wake('abcd');

-- The purpose
SELECT pg_temp.as_role(who, format($$set_purpose('ward', %L, %L)$$, purpose, ends_on))
FROM (VALUES ('other', 'Triage', NULL), ('creator', ' ', NULL), ('creator', E'Triage\n', NULL),
			 ('creator', 'Triage', 'infinity'), ('creator', 'Triage', '2999-01-31')) c (who, purpose, ends_on);

-- Nobody is asked while no version has an update. Island b never limits its consent.
SELECT FROM test.accept(:ward, 'a');
SELECT pg_temp.as_role('a', $$agree_to_terms('ward', 'Triage', '2999-01-31')$$);
SELECT FROM test.accept(:ward, 'b'), pg_temp.as_role('creator', $$share_workload('ward', 'regress_admin')$$) s;
SELECT FROM federated.invite_trainer('early', '1 day', :ward);
SELECT who, pg_temp.listed(who) FROM unnest('{a,creator,other,c,viewer}'::text[]) who;
SELECT test.start('first', :ward, 1, '{"min_participants": 2}') AS first \gset
CALL test.finish(:'first');
SELECT format('model_slice(%s, 0) IS NOT NULL', federated_find_version(:ward)) AS download \gset

-- Now a newcomer waits, whether it is invited, accepts by itself or is a creator. The others go on.
SELECT FROM federated.invite_trainer('early', '1 day', :ward), federated.invite_trainer('late', '1 day', :ward) l;
SELECT FROM test.accept(:ward, 'c'), pg_temp.as_role('creator', $$share_workload('ward', 'regress_other')$$) s;
SELECT pg_temp.listed('c');
SELECT pg_temp.plan();
SELECT test.start('second', :ward, 1, '{"min_participants": 2, "allow_join": true}') AS second \gset
SELECT FROM test.until_null(:'second');
SELECT test.participants(:'second'), left(pg_temp.as_role('c', :'download'), 5);
SELECT FROM federated_cancel_session(:'second');
SELECT pg_temp.as_role('other', $$start_session('theirs', 'ward')$$);
SELECT FROM pg_temp.as_role('creator', $$share_workload('ward', all_creators => true)$$);
SELECT left(pg_temp.as_role('other', $$start_session('theirs', 'ward')$$), 5);
SELECT FROM pg_temp.as_role('creator', $$unshare_workload('ward', all_creators => true)$$);

-- Only the awaited site can end the wait.
SELECT FROM unnest('{b,c,creator,admin}'::text[]) who, pg_temp.as_role(who, $$admit_partner('ward', 'island-c')$$);
SELECT pg_temp.plan();
SELECT pg_temp.as_role('a', $$admit_partner('ward', 'nobody')$$);
SELECT FROM unnest('{island-c,creator regress_other}'::text[]) p,
	pg_temp.as_role('a', format($$admit_partner('ward', %L)$$, p));
SELECT pg_temp.plan(), test.outcome('regress_other', $$SELECT federated_plan_session('ward')$$);

-- A site that was removed and a share that has ended are new when they return.
SELECT FROM federated_remove_site('ward', 'island-c'), federated_unshare_workload('ward', 'regress_other') u;
SELECT FROM federated_readmit_site('ward', 'island-c'), federated_share_workload('ward', 'regress_other') s;
SELECT FROM test.accept(:ward, 'c');
SELECT pg_temp.listed('creator');

-- Training alone. Neither a name that cannot train nor a waiting partner counts as company.
SELECT pg_temp.plan(config)
FROM (VALUES ('{"islands": ["island-a"]}'::jsonb), ('{"islands": ["island-a", "island-c", "early"]}'),
			 ('{"max_participants": 1}'), ('{"islands": ["island-a", "island-b"]}'), ('{"islands": ["island-b"]}')) c (config);
SELECT FROM pg_temp.as_role('a', $$agree_to_terms('ward', 'Triage', '2999-01-31', trains_alone => true)$$);
SELECT pg_temp.plan('{"islands": ["island-a"]}');

-- An earlier end needs no consent. A later one, none, and another purpose do.
SELECT federated_set_purpose('ward', purpose, ends_on)
FROM (VALUES ('Triage', '2998-01-01'::date), ('Triage', '2999-02-01'), ('Triage', NULL), ('Ads', '2999-01-31')) c (purpose, ends_on);
SELECT pg_temp.plan();
-- Only the owner learns who has yet to agree. A model card states both terms.
SELECT who, pg_temp.as_role(who, $$partners('ward')$$)::json -> 'needs_consent' FROM unnest('{creator,b}'::text[]) who;
SELECT line FROM regexp_split_to_table(federated_model_card(federated_find_version(:ward)), '\n') line WHERE line ~ 'Present';
SELECT FROM pg_temp.as_role('a', $$agree_to_terms('ward', 'Ads', '2999-01-31')$$);
SELECT pg_temp.plan();

-- A running session keeps its sites after a change, but only until the end date that each has agreed to.
SELECT test.start('third', :ward, 3, '{"min_participants": 2}') AS third \gset
SELECT FROM test.until_null(:'third'), federated_set_purpose('ward', 'Ads', NULL) p;
SELECT left(pg_temp.as_role('a', 'next_task()'), 1);
UPDATE federated.agreements SET ends_on = '2020-01-01';
SELECT pg_temp.as_role('a', 'next_task()'), left(pg_temp.as_role('b', 'next_task()'), 1);
SELECT FROM federated_set_purpose('ward', 'Ads', '2021-01-01');
SELECT pg_temp.as_role('b', 'next_task()');
SELECT test.tasks(:'third');
SELECT pg_temp.as_role('creator', $$start_session('fourth', 'ward')$$);
SELECT FROM federated_cancel_session(:'third'), federated_set_purpose('ward', 'Ads', NULL) p;

-- The waits outlast the sessions and the trash.
SET federated.trash_retention = 3600;
SELECT count(federated_delete_session(id)) FROM federated.sessions;
SELECT FROM federated_delete_workload('ward', true);
SELECT FROM federated_undelete('ward');
SELECT FROM test.accept(:ward, 'd');
SELECT pg_temp.listed('creator');

-- Leaving is no agreement. The owner then decides for each partner.
SELECT FROM pg_temp.as_role('a', $$refuse_workload('ward')$$);
SELECT pg_temp.plan();
SELECT pg_temp.listed('creator', $$admit_partner('ward', 'island-c')$$);

-- A site that allows any partner ends all waits for it. One that limits its consent keeps the present partners.
SELECT FROM test.accept(:ward, 'a');
SELECT pg_temp.listed('a', $$agree_to_terms('ward', 'Ads', NULL, any_partner => true)$$);
SELECT FROM pg_temp.as_role('b', $$agree_to_terms('ward', 'Ads', NULL)$$);
SELECT FROM federated_register_group('shop', 5), federated.invite_trainer('shop', '1 day', :ward) i;
SELECT p FROM json_array_elements(federated_partners('ward') -> 'partners') p WHERE p ->> 'awaited' <> '[]';
