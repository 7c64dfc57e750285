-- Validations that the coordinator plans and runs, and the figures that outlive their sessions.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
\pset tuples_only on
SELECT test.workload('w', 0) AS w \gset
SELECT federated_set_training(:w, '{"recipe": "table", "recipe_revision": 3,
									"config": {"local_epochs": 1, "learning_rate": 0.01}}'),
	   federated_remove_island('island-c'),
	   federated_register_group('acme', 3, 'regress_c') \gset

CREATE FUNCTION test.act(host text, call text) RETURNS void LANGUAGE sql AS $$
	SELECT set_config('federated_group.member', CASE WHEN host LIKE 'acme.%' THEN host ELSE '' END, true);
	SELECT test.run_as('regress_' || CASE WHEN host LIKE 'acme%' THEN 'c' ELSE right(host, 1) END,
					   'SELECT federated_' || call);
	SELECT set_config('federated_group.member', '', true);
$$;
CREATE FUNCTION test.agree(host text, terms jsonb = '{}') RETURNS void LANGUAGE sql AS $$
	SELECT test.act(host, format('heartbeat(%L)', jsonb_set('{"data": {"w": {"examples": 40}}}', '{data,w,terms}',
		'{"share": ["counts", "validation", "site-results", "cohort"]}' || terms)))
$$;
-- Drives all sessions, or until so many have ended. The loss is 0.1 in training. In a validation it is 0.9 at
-- island-a and 0.3 elsewhere, so 0.5 over the three trainers.
CREATE FUNCTION test.work(sessions integer = 99) RETURNS void LANGUAGE plpgsql AS $$
DECLARE
	s federated.sessions;
BEGIN
	FOR n IN 1 .. sessions
	LOOP
		SELECT * INTO s FROM federated.sessions a WHERE finished_at IS NULL
			AND NOT EXISTS (SELECT FROM federated.sessions b WHERE b.id = a.queued_after AND b.finished_at IS NULL)
		ORDER BY name LIMIT 1;
		EXIT WHEN NOT FOUND;
		WHILE test.until_null(s.id) <> ''
		LOOP
			PERFORM test.act(i.host_id, format(
				CASE r.kind WHEN 'train' THEN 'submit_update(%s, test.f32(1), 100, %L)'
					 ELSE 'submit_evaluation(%s, 100, %L)' END, r.id,
				format('{"evaluation": {"num_examples": 10, "loss": %s}}',
					   CASE WHEN s.kind = 'training' THEN 0.1 WHEN i.host_id = 'island-a' THEN 0.9 ELSE 0.3 END)))
			FROM federated.open_round_of(s.id) r JOIN federated.tasks t ON t.round_id = r.id
			JOIN federated.islands i ON i.id = t.island_id;
		END LOOP;
	END LOOP;
END
$$;
CREATE FUNCTION test.read(what text, who text = 'creator', version integer = 2) RETURNS text LANGUAGE sql AS $$
	SELECT test.refusal('regress_' || who,
		format('SELECT federated_%s(%s)', what, federated_find_version(federated_find_workload('w'), version)))
$$;
CREATE FUNCTION test.validate(arguments text, verb text = 'start', who text = 'creator', version integer = 2)
RETURNS text LANGUAGE sql AS $$
	SELECT test.refusal('regress_' || who, format('SELECT federated_%s_validation(%s, %s) - ''{run,steps}''::text[]',
		verb, federated_find_version(federated_find_workload('w'), version), arguments))
$$;
CREATE FUNCTION test.runs(who text = 'creator') RETURNS text LANGUAGE sql AS $$
	SELECT string_agg(line, '; ' ORDER BY line)
	FROM test.run_as('regress_' || who, 'SELECT federated_validations(federated_find_workload(''w''))') runs,
		 jsonb_array_elements(runs::jsonb) r, format('%s %s, %s of %s parts in %s sessions', r ->> 'kind',
			r ->> 'status', r -> 'parts_done', r -> 'parts', jsonb_array_length(r -> 'sessions')) line
$$;
CREATE FUNCTION test.estimates(who text = 'creator', version integer = 2) RETURNS SETOF text LANGUAGE sql AS $$
	SELECT concat_ws(', ', e ->> 'kind', e ->> 'summary', jsonb_path_query_array(e, '$.sites[*].host_id'),
					 'without ' || (e ->> 'departed'), 'changed ' || (e ->> 'changed'))
	FROM jsonb_array_elements(test.read('validation', who, version)::jsonb -> 'estimates') e
$$;
CREATE VIEW test.parts AS
SELECT split_part(name, ': ', 2) COLLATE "C" AS step, * FROM federated.sessions WHERE kind <> 'training' ORDER BY 1;
CREATE VIEW test.cohort AS
SELECT m[1], m[2] AS trained FROM regexp_matches(substring(test.read('report') FROM '<h2>Cohort.*'),
												 '<td>(acme|island-.)</td><td>([^<]*)', 'g') m;

SELECT count(test.act('acme', format('add_member(''acme.%s'')', n))) FROM generate_series(1, 2) n \gset
SELECT test.agree('acme'), count((test.agree(h), test.act(h, format('accept_workload(%s, 100)', :w))))
FROM unnest('{island-a,island-d,acme.1,acme.2}'::text[]) h \gset
SELECT test.start('joint', :w, 1, '{"islands": ["island-a", "acme"]}') AS joint, test.work() \gset
-- The Islands stay online however slow the machine is.
CREATE FUNCTION test.stay_online() RETURNS trigger LANGUAGE plpgsql AS $$
BEGIN NEW.last_seen := now() + interval '1 hour'; RETURN NEW; END $$;
CREATE TRIGGER stay_online BEFORE UPDATE ON federated.heartbeats FOR EACH ROW EXECUTE FUNCTION test.stay_online();
UPDATE federated.heartbeats SET last_seen = now();
\set folds '''folds'', 2'
\set sites '''leave_one_site_out'''
\set external '''evaluation'', config => ''{"islands": ["island-d"]}'''

-- Plans, bad arguments and missing rights start nothing
SELECT test.validate(a, 'plan')
FROM unnest(ARRAY['''folds''', :'sites', :'external', :'folds' || ', 3, config => ''{"islands": ["acme"]}''']) a;
SELECT a, test.validate(a) FROM unnest(ARRAY['NULL', $$'x'$$, $$'folds', 1$$, $$'folds', 21$$, :'sites' || ', 2',
	$$'folds', 2, 0$$, $$'folds', 2, 1, 2$$, $$'folds', 2, 1, 9$$, $$'evaluation'$$, :'external' || ', rounds => 1']) a;
SELECT c, test.validate(format('%s, config => %L', :'sites', c))
FROM jsonb_array_elements('[[], {"validation": {}}, {"islands": []}, {"islands": null}, {"islands": ["island-a"]},
	{"islands": ["acme", "island-b", "x"]}, {"patience": 1}, {"dp_sigma": 1}, {"min_updates": "x"}]') c;
SELECT test.validate(:'folds', version => 1);
SELECT who, left(test.validate(:'folds', 'start', who), 60) FROM unnest('{other,viewer,a}'::text[]) who;
SELECT count(*) FROM test.parts;

-- Each fold takes one of a site's evaluations, and leaving out sites takes one in all
BEGIN;
SELECT test.agree('acme', '{"evaluations_left": 1}'), test.validate(:'folds'), test.validate(:'sites', 'plan');
SELECT test.agree('acme', '{"evaluations_left": 2}'), test.agree('island-a', '{"share": []}'), test.validate(:'folds');
ROLLBACK AND CHAIN;

-- Two folds of three Islands cost 6 credits. The second one is cancelled, and refunded
SET LOCAL federated.credit_limit = 0;
\set paid :folds ', config => ''{"price": {"per_round": 1}}'''
CREATE VIEW test.balance AS SELECT credits FROM federated.balances WHERE holder = 'regress_creator';
SELECT federated_grant_credits('regress_creator', 5, 'test') > 0, test.validate(:'paid'), test.runs();
SELECT federated_grant_credits('regress_creator', 1, 'test') > 0, test.validate(:'paid');
TABLE test.balance;
SELECT test.work(1), federated_cancel_session(id) FROM test.parts WHERE step = 'fold 2 of 2';
SELECT credits, test.runs(), test.validate(:'paid', 'plan') FROM test.balance;
ROLLBACK AND CHAIN;

-- Parts wait for each other, and a repeated call adds nothing
SELECT test.validate(:'folds'), test.validate(:'folds'), test.runs(), test.runs('other');
SELECT step, owner_role, test.until_null(id), federated_session(id) #>> '{notice_details,0,code}' FROM test.parts;
SELECT federated_pause_session(id), test.runs(), federated_cancel_session(id) FROM test.parts LIMIT 1;
SAVEPOINT cancelled;
SELECT test.work(), test.runs();
SELECT step, status, reason_code FROM test.parts;
SELECT test.validate(:'folds'), test.work(), test.runs();
-- A run also resumes before the worker has cancelled its later parts
ROLLBACK TO cancelled;
SELECT test.validate(:'folds'), test.work(), test.runs();
SELECT test.validate(:'folds'), test.validate(:'folds' || ', again => true'), test.runs();
ROLLBACK AND CHAIN;

-- A resumed evaluation uses the model that was trained without its site
SELECT test.validate(:'sites'), test.work(1);
SELECT test.refusal('regress_creator', format('SELECT federated_delete_session(%L)', id))
FROM test.parts WHERE status = 'completed';
SELECT federated_cancel_session(id) FROM test.parts WHERE step = 'evaluation at acme.1';
SAVEPOINT cancelled;
SELECT test.work(), test.validate(:'sites'), test.work(), test.runs();
ROLLBACK TO cancelled;
SELECT test.validate(:'sites'), test.work(), test.runs();
SELECT step, config -> 'islands', config ->> 'base_version' FROM test.parts WHERE status = 'completed';
ROLLBACK AND CHAIN;

-- A client of 0.5.0 has begun a run. No part can have other settings, and the coordinator finishes it
SELECT '{"heartbeat_timeout": 86400, "seed": 1, "base_version": "1", "keep_versions": "last", "allow_join": false,
		 "min_participants": 3, "max_participants": 3, "recruit_timeout": 600,
		 "islands": ["acme.1", "acme.2", "island-a"],
		 "validation": {"version": 2, "parts": 2, "run": "old", "fold": 1}}' AS old \gset
SELECT test.start('old', :w, 1, :'old') IS NOT NULL, test.validate(:'folds'), test.work(), test.runs();
SELECT test.refusal('regress_creator',
	format('SELECT federated_start_session(''s'', %s, 2, %L)', :w, :'old'::jsonb || '{"learning_rate": 9}'));
SELECT test.start('old', :w, 1, :'old'::jsonb || '{"min_participants": 2, "max_participants": 2,
	"islands": ["acme.2", "island-a"], "validation": {"version": 2, "parts": 3, "run": "old", "left_out": "acme.1"}}')
	IS NOT NULL, test.validate(:'sites'), test.work(), test.runs();
-- Finished runs still count after a site has left
SELECT federated_suspend_island('island-a', 'test'), test.validate(:'folds'), test.validate(:'sites');
-- A fold cannot be validated, even if its dump had no kinds
UPDATE federated.model_versions SET kind = NULL;
SELECT federated.migrate();
SELECT test.validate(:'external', version => 3);
ROLLBACK AND CHAIN;

-- A member leaves during a run, and the next call starts over without it
SELECT test.validate(:'folds'), test.work(1), test.act('acme', 'retire_member(''acme.2'')'), test.work();
SELECT federated_session(id) -> 'reason_details' FROM test.parts WHERE status = 'cancelled';
SELECT test.validate(:'folds'), test.work(), test.runs();
SELECT test.estimates();
SELECT federated_suspend_island('island-a', 'test'), test.validate(:'sites');
SELECT federated_suspend_island('acme', 'test'), test.validate(:'sites');
ROLLBACK;

-- The card, the statement and the outcome lead with the best validated estimate. Changed training is none
CREATE FUNCTION test.leads(session uuid) RETURNS text LANGUAGE sql AS $$
	SELECT concat_ws(' | ', substring(test.read('model_card') FROM '[*][*][^\n]*'),
		test.read('statement')::jsonb #>> '{validated,kind}',
		test.run_as('regress_creator', format('SELECT federated_session(%L) #> ''{outcome,validated,kind}''', session)))
$$;
SELECT test.validate(a) > '', test.work(), test.leads(:'joint')
FROM unnest(ARRAY[:'folds' || ', 2', :'folds', :'sites', :'external']) a;
SELECT test.estimates();
SELECT (federated.current_version(:w)).version;

-- A plot does not spread out sites that its table cannot tell apart
SELECT array_agg(tick[1]) FROM regexp_matches(federated.forest_plot('{
	"sites": [{"host_id": "a", "rows": 1, "metrics": {"auc": {"value": 0.97221, "low": 0.97220, "high": 0.97222}}}],
	"overall": {"rows": 2, "metrics": {"auc": {"value": 0.97224, "low": 0.97223, "high": 0.97225}}}}', 'auc'),
	'>([0-9.]+)<', 'g') tick;

-- Deletion and retention keep pooled figures and sites for the same readers, and no figure or name of a member
CREATE VIEW test.readers AS
SELECT who, regexp_count(test.read('validation', who), '"summary"') AS estimates, said ~ 'External' AS validated,
	   said ~ 'acme' AS sites, said ~ 'acme[\\.]+[12]' AS members
FROM unnest('{creator,viewer,other,a}'::text[]) who,
	 concat(test.read('statement', who), test.read('model_card', who), test.read('report', who)) said;
SELECT config ->> 'base_version' AS without_a FROM test.parts WHERE step = 'evaluation at island-a' \gset
TABLE test.readers;
SELECT federated_delete_session(id) IS NOT NULL FROM test.parts WHERE step = 'training without acme.1';
SELECT test.estimates() OFFSET 1 LIMIT 1;
BEGIN;
SET LOCAL federated.session_retention = '1h';
UPDATE federated.sessions SET finished_at = finished_at - interval '1 day';
SELECT count(federated.apply_retention()) FROM federated.sessions \gset
COMMIT;
SELECT count(*) FROM federated.sessions;
TABLE test.readers;
SELECT test.estimates();
SELECT count(*) FROM test.estimates(version => :without_a) e WHERE e ~ '0.9';
TABLE test.cohort;
SELECT test.validate(:'folds');

-- Left-out sites have no pooled AUC, so their mean is kept
SELECT federated.estimate_summary(federated.without_sites('{"kind": "leave_one_site_out", "parts": 2, "pooled": true,
	"overall": {"rows": 90, "metrics": {"accuracy": {"value": 0.6}}},
	"sites": [{"metrics": {"auc": {"value": 0.7}}}, {"metrics": {"auc": {"value": 0.8}}}]}'));

-- They come back from the trash
SET federated.trash_retention = '1d';
SELECT test.read('validation') AS kept \gset
SELECT federated_delete_workload(:w, true) IS NOT NULL;
SELECT (SELECT count(*) FROM federated.kept_estimates), (SELECT count(*) FROM federated.kept_trainers);
SELECT federated_undelete('w') = :w;
SELECT test.read('validation') = :'kept', test.read('statement')::jsonb #> '{training,sites}';

-- Version 0.5.0 kept nothing, so a report says "unknown" and not "no"
TRUNCATE federated.kept_estimates, federated.kept_trainers;
TABLE test.cohort;
SELECT substring(test.read('report') FROM 'Unknown[^<]*'), test.read('model_card') ~ 'Participants: unknown';
