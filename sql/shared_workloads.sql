-- Only a workload's owner, administrators and the creators with whom it is shared give work to its Islands.
\pset format unaligned
\pset tuples_only on
SELECT test.workload('shared', 0) AS w \gset
SELECT FROM test.accept(:w, 'ab');
SELECT federated_find_version('shared') AS first \gset
SELECT set_config('test.version', :'first', false) IS NOT NULL;

CREATE FUNCTION test.rights(who name) RETURNS text LANGUAGE sql AS $$
	SELECT string_agg(what || ' ' || test.outcome(who, 'SELECT ' || call), ', ') FROM (VALUES
		('plan', $q$federated_plan_session('shared', 1)$q$),
		('validation', $q$federated_plan_validation(current_setting('test.version')::bigint, 'evaluation',
							config => '{"islands": ["island-a", "island-b"]}')$q$)
	) c (what, call)
$$;
CREATE FUNCTION test.share(call text, who name = 'regress_creator') RETURNS text LANGUAGE sql AS $$
	SELECT regexp_replace(test.try(who, 'SELECT federated_' || call), '[-0-9a-f]{36}|(?<=workload[(])[0-9]+', 'ID', 'g')
$$;

-- A new workload is not shared.
SELECT who, test.rights(who) FROM unnest('{regress_creator,regress_admin,regress_other}'::name[]) who;
SELECT test.share($$start_session('s', 'shared', 1)$$, 'regress_other');
SELECT test.outcome('regress_other', 'SELECT ' || call) FROM (VALUES
	($$federated_start_session('s', 'shared', 0)$$),
	(format($$federated_start_session('s', %s, 1, '{}', 'a key')$$, :w)),
	(format($$federated_start_validation(%s, 'evaluation', config => '{"islands": ["island-a"]}')$$, :first)),
	(format($$federated_region_round(%L, 'region', sha256(''))$$, jsonb_build_object(
		'session_id', gen_random_uuid(), 'round', 1, 'total_rounds', 1, 'kind', 'train', 'workload', 'shared'))),
	($$federated_share_workload('shared', 'regress_other')$$)) c (call);

-- Bad requests
SELECT test.share(call) FROM (VALUES
	($$share_workload('shared')$$), ($$share_workload('shared', 'regress_other', true)$$),
	($$share_workload('shared', 'regress_othre')$$), ($$share_workload('shared', 'regress_viewer')$$),
	($$unshare_workload('shared', 'regress_other')$$)) c (call);

-- A named creator trains, but cannot pass the right on. The owner sees the session and its figures.
SELECT test.share($$share_workload('shared', 'regress_other')$$) FROM generate_series(1, 2);
SELECT test.rights('regress_other');
SELECT test.share($$share_workload('shared', all_creators => true)$$, 'regress_other');
SELECT test.run_as('regress_other', $$SELECT federated_start_session('guest', 'shared', 1)$$) AS guest \gset
CALL test.finish(:'guest');
SELECT test.run_as('regress_creator', $$
	SELECT concat_ws(' ', s.name, s.owner_role, s.status, v.metrics -> 'loss')
	FROM federated.session_list s JOIN federated.versions v ON v.session_id = s.id AND v.current
	WHERE s.workload = 'shared'$$);
SELECT test.run_as('regress_creator', format($$SELECT federated_session(%L) ->> 'owner'$$, :'guest'));

-- Unsharing pauses that creator's sessions. The creator can only cancel them, and the owner decides about the rest.
SELECT test.run_as('regress_other', $$SELECT federated_start_session('late', 'shared', 1)$$) AS late \gset
SELECT test.run_as('regress_admin', $$SELECT federated_start_session('admin', 'shared', 1)$$) AS admin \gset
SELECT test.share($$unshare_workload('shared', 'regress_other')$$);
SELECT test.status(:'late'), test.status(:'admin'), test.rights('regress_other');
SELECT test.outcome('regress_other', format('SELECT ' || call, :'late'))
FROM unnest(ARRAY['federated_resume_session(%L)', 'federated_stop_early(%L, 1)']) call;
SELECT test.outcome('regress_creator', format('SELECT federated_resume_session(%L)', :'late')),
	   test.outcome('regress_other', format('SELECT federated_cancel_session(%L)', :'late')),
	   test.outcome('regress_creator', format('SELECT federated_cancel_session(%L)', :'admin'));

-- The migration grants the right to those who used it before there was one, and never again after that.
SELECT FROM federated.migrate_workload(federated.get_workload(:w));
SELECT test.rights('regress_other');
UPDATE federated.workloads SET shared_with = NULL WHERE id = :w;
SELECT FROM federated.migrate_workload(federated.get_workload(:w));
SELECT shared_with, test.rights('regress_other') FROM federated.workloads WHERE id = :w;

-- Sharing with all creators is independent of the names.
SELECT test.share($$share_workload('shared', all_creators => true)$$);
SELECT test.share($$unshare_workload('shared', 'regress_other')$$), test.rights('regress_other');
SELECT test.share($$unshare_workload('shared', all_creators => true)$$), test.rights('regress_other');

-- The trash keeps the sharing as it was, although a version of the other creator returns.
SET federated.trash_retention = 3600;
SELECT test.outcome('regress_creator', format('SELECT federated_delete_session(%L)', id))
FROM federated.sessions WHERE workload_id = :w;
SELECT test.outcome('regress_creator', $$SELECT federated_delete_workload('shared', true)$$),
	   test.outcome('regress_creator', $$SELECT federated_undelete('shared')$$);
SELECT shared_with, test.rights('regress_other') FROM federated.workloads WHERE id = :w;

SELECT kind, detail - 'workload_id' FROM federated.events
WHERE kind IN ('workload_shared', 'workload_unshared') AND detail -> 'workload_id' = to_jsonb(:w) ORDER BY id;
DROP FUNCTION test.rights, test.share;
