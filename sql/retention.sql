-- Deleting sessions, workloads, imports and events: what goes, what stays, what is refused.
\set SHOW_CONTEXT never
SELECT test.wake('ab');
SELECT test.workload('retention', 0) AS workload \gset
SELECT test.accept(:workload, 'ab');
SELECT test.start('old', :workload, 2, '{"keep_versions": "all"}') AS old \gset
CREATE FUNCTION test.left(session uuid) RETURNS TABLE (sessions bigint, participants bigint, rounds bigint, tasks bigint, updates bigint, rejections bigint)
LANGUAGE sql
AS $$
	SELECT (SELECT count(*) FROM federated.sessions WHERE id = $1), (SELECT count(*) FROM federated.participants WHERE session_id = $1),
		   (SELECT count(*) FROM federated.rounds WHERE session_id = $1),
		   (SELECT count(*) FROM federated.tasks t WHERE NOT EXISTS (SELECT FROM federated.rounds r WHERE r.id = t.round_id AND r.session_id <> $1)),
		   (SELECT count(*) FROM federated.updates u WHERE NOT EXISTS (SELECT FROM federated.rounds r WHERE r.id = u.round_id AND r.session_id <> $1)),
		   (SELECT count(*) FROM federated.rejections WHERE session_id = $1)
$$;

-- One that runs or is paused stays, and so does one of somebody else
CALL test.drive(:'old');
SELECT test.refusal('regress_creator', format('SELECT federated_delete_session(%L)', :'old'));
SELECT test.run_as('regress_creator', format('SELECT federated_pause_session(%L)', :'old'));
SELECT test.refusal('regress_creator', format('SELECT federated_delete_session(%L)', :'old'));
SELECT test.run_as('regress_creator', format('SELECT federated_resume_session(%L)', :'old'));
SELECT test.submit('a', :'old', 1, '{NaN}');
CALL test.finish(:'old');
SELECT role, test.outcome(role, format('SELECT federated_delete_session(%L)', :'old')) FROM unnest('{regress_other,regress_viewer,regress_auditor,regress_a}'::text[]) role;
SELECT test.refusal('regress_creator', 'SELECT federated_delete_session(NULL)'), test.refusal('regress_creator', 'SELECT federated_delete_session(gen_random_uuid())');

-- Its rounds and all that is in them go, its versions with their lineage stay
SELECT federated_event_anchors() AS anchors, test.round(:'old') AS round \gset
SELECT * FROM test.left(:'old');
SELECT count(*) AS events FROM federated.events WHERE session_id = :'old' \gset
SELECT gone ->> 'name' AS name, gone ->> 'rounds' AS rounds, gone ->> 'updates' AS updates, gone ->> 'events' = :'events' AS all_events
FROM (SELECT test.run_as('regress_creator', format('SELECT federated_delete_session(%L)', :'old'))::json AS gone) d;
SELECT * FROM test.left(:'old');
SELECT version, status, session_id = :'old' AS of_session, round, provenance ->> 'algorithm' AS algorithm FROM federated.versions WHERE workload_id = :workload ORDER BY version;
SELECT version, session FROM federated.cargos WHERE workload_id = :workload ORDER BY version;
SELECT federated_model_card(federated_find_version(:workload)) ~ 'The session was deleted\.' AS card;
SELECT test.floats(substr(test.run_as('regress_creator', format('SELECT federated_export_model(%s)', :workload))::bytea, 9 + octet_length(federated_model_header(federated_find_version(:workload)))));
SELECT test.refusal('regress_creator', format('SELECT federated_session(%L)', :'old'));
-- an Island that has slept all the while
SELECT test.run_as('regress_a', format('SELECT federated_remember_round(%L, 2)', :'old')), test.run_as('regress_a', 'SELECT federated_next_task()');
SELECT regexp_replace(test.try('regress_a', format('SELECT federated_submit_update(%s, %L, 1)', :round, test.f32(1))), '\d{3,}|(?<=round )\d+', 'N', 'g');

-- The chain goes on from what was deleted, and earlier anchors still hold
SELECT actor, kind, detail - '{hash,workload_id}'::text[] AS detail FROM federated.events WHERE session_id = :'old';
SELECT ok, verified, problem FROM federated_verify_events() WHERE session = :'old';
SELECT ok, verified, problem FROM federated_check_anchors(:'anchors') WHERE session = :'old';
SELECT bool_and(ok) AS ok FROM federated_verify_events();
-- the trigger protects what is not purged
DELETE FROM federated.events WHERE session_id = :'old';

-- Events can go without their session
SELECT test.start('kept', :workload, 1) AS kept \gset
CALL test.drive(:'kept');
SELECT federated_event_anchors() AS early \gset
SELECT role, test.outcome(role, 'SELECT federated_purge_events(''1 year'')') FROM unnest('{regress_admin,regress_creator,regress_auditor,regress_a}'::text[]) role;
SELECT test.refusal('regress_admin', format('SELECT federated_purge_events(%L)', given)) FROM unnest('{NULL,-1 day,100000000 years}'::text[]) given;
SELECT federated_purge_events('0') IS NOT NULL AS purged;
SELECT count(*) > 3 AS running_ones_stay FROM federated.events WHERE session_id = :'kept';
CALL test.finish(:'kept');
SELECT federated_event_anchors() AS late, (SELECT count(*) FROM federated.events WHERE session_id = :'kept') AS events \gset
SELECT purged ->> 'sessions' AS sessions, purged ->> 'events' = :'events' AS all_events FROM federated_purge_events('0') purged;
SELECT federated_purge_events('0');
SELECT kind, detail - 'hash' = jsonb_build_object('events', :events, 'position', :events) AS told, position - :events AS place FROM federated.events WHERE session_id = :'kept';
SELECT status, (SELECT count(*) FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id WHERE r.session_id = s.id) AS updates FROM federated.sessions s WHERE id = :'kept';
SELECT ok, verified, problem FROM federated_verify_events(:'kept');
SELECT ok, problem FROM federated_check_anchors(:'late') WHERE session = :'kept';
SELECT ok, regexp_replace(problem, '\d+', 'N', 'g') AS problem FROM federated_check_anchors(:'early') WHERE session = :'kept';
-- a superuser who cuts a chain without saying so
BEGIN;
SELECT federated.log_event(:'kept', 'secret') IS NOT NULL AS logged;
UPDATE federated.event_chains SET purged_position = position, purged_hash = hash WHERE chain = :'kept';
DELETE FROM federated.events WHERE session_id = :'kept';
SELECT ok, regexp_replace(problem, '\d+', 'N', 'g') AS problem FROM federated_verify_events(:'kept');
SELECT federated.log_event(:'kept', 'harmless') IS NOT NULL AS logged;
SELECT ok, regexp_replace(problem, '\d+', 'N', 'g') AS problem FROM federated_verify_events(:'kept');
ROLLBACK;
UPDATE federated.event_chains SET purged_position = position - 1, purged_hash = hash WHERE chain = :'kept';

-- What the books need stays
SELECT federated_grant_credits('regress_creator', 10, 'retention') IS NOT NULL AS granted;
SELECT test.start('paid', :workload, 1, '{"price": {"per_round": 1}, "budget": 5}') AS paid \gset
CALL test.finish(:'paid');
SELECT test.start('private', :workload, 1, '{"dp_sigma": 1, "dp_clip_norm": 1, "min_participants": 2}') AS private \gset
CALL test.finish(:'private');
SELECT test.refusal('regress_creator', format('SELECT federated_delete_session(%L)', id)) FROM unnest(ARRAY[:'paid', :'private']::uuid[]) id;
SELECT federated_purge_events('0') ->> 'sessions' AS sessions;
SELECT count(*) AS wrong FROM federated_audit_ledger();
SELECT rounds, epsilon > 0 AS spent FROM federated.privacy_spent WHERE session_id = :'private';

-- A workload: not with sessions, tags, or models that were not spoken of
SELECT test.workload('finished', 0) AS finished \gset
SELECT test.accept(:finished, 'ab');
SELECT test.start('last', :finished, 1) AS last \gset
CALL test.finish(:'last');
SELECT test.run_as('regress_creator', format('SELECT federated_tag_version(%s, 1, ''first'')', :finished));
SELECT test.refusal('regress_creator', format('SELECT federated_delete_workload(%s, true)', :finished));
SELECT test.run_as('regress_creator', format('SELECT federated_delete_session(%L)', :'last')) IS NOT NULL AS deleted;
SELECT test.refusal('regress_creator', format('SELECT federated_delete_workload(%s, true)', :finished));
SELECT test.run_as('regress_creator', format('SELECT federated_untag(%s, ''first'')', :finished));
SELECT regexp_replace(test.refusal('regress_creator', format('SELECT federated_delete_workload(%s)', :finished)), '\(\d+', '(N');
SELECT test.outcome('regress_other', format('SELECT federated_delete_workload(%s, true)', :finished)), test.refusal('regress_creator', format('SELECT federated_delete_workload(%s, NULL)', :finished));
SELECT federated.storage_used() AS used \gset
SELECT gone ->> 'name' AS name, gone ->> 'versions' AS versions
FROM (SELECT test.run_as('regress_creator', format('SELECT federated_delete_workload(%s, true)', :finished))::json AS gone) d;
SELECT :used - federated.storage_used() AS freed, (SELECT count(*) FROM federated.model_versions WHERE workload_id = :finished) AS versions,
	   (SELECT count(*) FROM federated.consents WHERE workload_id = :finished) AS consents;
SELECT detail ->> 'name' AS name, (SELECT count(*) FROM jsonb_object_keys(detail -> 'digests')) AS digests FROM federated.events WHERE kind = 'workload_deleted' ORDER BY id DESC LIMIT 1;

-- The worker's part: nothing by default, then what is too old, one after the other
SELECT name, setting, unit, boot_val FROM pg_settings WHERE name ~ '^federated\.(event|import|session)_retention$' ORDER BY name COLLATE "C";
SELECT test.start('by age 1', :workload, 1) AS first \gset
CALL test.finish(:'first');
SELECT test.start('by age 2', :workload, 1) AS second \gset
CALL test.drive(:'second');
SELECT test.run_as('regress_creator', format('SELECT federated_begin_import(%s, %L, 4)', :workload, convert_to('{"w":{"dtype":"F32","shape":[1],"data_offsets":[0,4]}}', 'UTF8')))::json ->> 'version_id' AS import \gset
SELECT federated.apply_retention();
SET federated.event_retention = '1h';
SET federated.session_retention = '1h';
SET federated.import_retention = '1h';
SELECT federated.apply_retention();
SET federated.event_retention = 0;
SET federated.session_retention = 0;
SET federated.import_retention = 0;
CREATE PROCEDURE test.apply()
LANGUAGE plpgsql
AS $$ BEGIN WHILE federated.apply_retention() > 0 LOOP COMMIT; END LOOP; END $$;
CALL test.apply();
SELECT s.name, s.status, (SELECT count(*) FROM federated.events e WHERE e.session_id = s.id) > 1 AS events FROM federated.sessions s
WHERE s.workload_id = :workload ORDER BY s.name COLLATE "C";
SELECT count(*) AS imports FROM federated.model_versions WHERE id = :import;
SELECT bool_and(ok) AS ok FROM federated_verify_events();
SELECT count(*) AS wrong FROM federated_audit_ledger();
RESET federated.event_retention;
RESET federated.session_retention;
RESET federated.import_retention;

-- Refusals of rounds that are gone belong to no session: the newest 1000 of each Island stay, as long as sessions do
CREATE FUNCTION test.strays() RETURNS TABLE (host_id text, rejections bigint)
LANGUAGE sql
AS $$
	SELECT i.host_id, count(j.id) FROM federated.islands i LEFT JOIN federated.rejections j ON j.island_id = i.id AND j.session_id IS NULL
	WHERE i.host_id IN ('island-a', 'island-b') GROUP BY i.host_id ORDER BY i.host_id COLLATE "C"
$$;
SELECT count(test.run_as('regress_a', 'SELECT federated_submit_update(0, ''\x00'', 1)')) AS of_a FROM generate_series(1, 1010);
SELECT test.run_as('regress_b', 'SELECT federated_submit_update(0, ''\x00'', 1)')::json ->> 'reason' AS of_b;
SELECT federated.forget_rejections();
SELECT * FROM test.strays();
UPDATE federated.rejections SET at = at - interval '2 days' WHERE session_id IS NULL AND island_id = (SELECT id FROM federated.islands WHERE host_id = 'island-a');
SET federated.session_retention = '1d';
SELECT federated.forget_rejections();
SELECT * FROM test.strays();
RESET federated.session_retention;

-- What a session has is looked up in every table that refers to it when it is deleted. Versions and workloads go seldom
SELECT c.conrelid::regclass AS "table", (SELECT string_agg(a.attname, ', ') FROM pg_attribute a WHERE a.attrelid = c.conrelid AND a.attnum = ANY (c.conkey)) AS without_index
FROM pg_constraint c
WHERE c.contype = 'f' AND c.connamespace = 'federated'::regnamespace AND c.confrelid <> ALL ('{federated.islands,federated.accounts,federated.model_versions,federated.workloads}'::regclass[])
  AND NOT EXISTS (SELECT FROM pg_index i WHERE i.indrelid = c.conrelid AND i.indkey[0] = ANY (c.conkey))
ORDER BY c.conrelid::regclass::text COLLATE "C", 2;
SELECT test.run_as('regress_creator', format('SELECT federated_cancel_session(%L)', :'second'));
