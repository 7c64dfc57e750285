-- Removing a site from a workload, replacing its machine by a new invitation, and the workload's document.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset tuples_only on
CREATE FUNCTION pg_temp.as_role(who text, call text) RETURNS text LANGUAGE sql AS $$
	SELECT regexp_replace(test.try('regress_' || who, 'SELECT federated_' || call),
						  '[-0-9a-f]{36}|(?<= on )[-0-9]{10}|(?<=version )[0-9]+', '…', 'g')
$$;
CREATE FUNCTION pg_temp.sites(workload text) RETURNS text LANGUAGE sql AS $$
	SELECT string_agg(concat_ws(' ', s ->> 'host_id', s ->> 'state', s ->> 'reason'), ', ')
	FROM json_array_elements(federated_workload(workload) -> 'sites') s
$$;

-- Removal
SELECT test.workload('ward', 0) AS ward, test.workload('other ward', 0) AS other \gset
SELECT FROM test.accept(:ward, 'abc'), test.accept(:other, 'c') o;
SELECT test.start('running', :ward, 1, '{"min_participants": 3}') AS running \gset
SELECT test.start('waiting', :ward, 1, '{"min_participants": 4}') AS waiting \gset
SELECT FROM test.until_null(:'running'), test.until_null(:'waiting') w;
SELECT format('model_slice(%s, 0) IS NOT NULL', federated_find_version(:ward)) AS download \gset
SELECT pg_temp.as_role('c', :'download');
SELECT pg_temp.as_role('other', $$remove_site('ward', 'island-c')$$);
SELECT pg_temp.as_role('creator', call)
FROM (VALUES ($$remove_site('ward', 'island-x')$$), ($$remove_site('ward', 'island-c', 'the contract has ended')$$),
			 ($$remove_site('ward', 'island-c')$$)) c (call);
SELECT pg_temp.as_role('c', call)
FROM (VALUES ($$next_task(NULL, 'ward')$$), ($$accept_workload('ward')$$), (:'download'),
			 ($$next_task(NULL, 'other ward')$$), ($$accept_workload('other ward')$$), ($$next_task()$$)) c (call);
SELECT test.submit('c', :'running', 1, '{1}');
-- The running session goes on without the site. One that still recruits forgets it.
CALL test.finish(:'running');
SELECT FROM test.until_null(:'waiting');
SELECT test.status(:'running'), test.participants(:'running');
SELECT test.participants(:'waiting');
SELECT pg_temp.as_role('c', format('model_slice(%s, 0)', federated_find_version(:ward)));
SELECT pg_temp.sites('ward');

-- The document
SELECT d - '{id,created_at,current_version,sites,sessions}'::text[], d #> '{current_version,version}',
	   jsonb_path_query_array(d, '$.sessions[*].name')
FROM CAST(test.run_as('regress_creator', $$SELECT federated_workload('ward')$$) AS jsonb) d;
SELECT who, test.outcome(who, $$SELECT federated_workload('ward')$$)
FROM unnest('{regress_viewer,regress_other,regress_a}'::name[]) who;
-- It omits the defaults of a recipe that auto_settings replaces.
BEGIN;
UPDATE federated.workloads SET training = '{"recipe": "table", "recipe_revision": 3, "given_keys": ["local_epochs"],
	"config": {"local_epochs": 5, "learning_rate": 0.002, "batch_size": 8}}' WHERE name = 'ward';
SELECT federated_workload('ward') -> 'config';
UPDATE federated.workloads SET training = jsonb_set(training, '{config,auto_settings}', 'false') WHERE name = 'ward';
SELECT federated_workload('ward') -> 'config';
ROLLBACK;

-- A removal outlasts the trash, and only the owner ends it.
SET federated.trash_retention = 3600;
SELECT FROM federated_cancel_session(:'waiting');
SELECT count(federated_delete_session(id)) FROM federated.sessions WHERE workload_id = :ward;
SELECT FROM federated_delete_workload('ward', true);
SELECT FROM federated_undelete('ward');
SELECT left(pg_temp.as_role('c', $$accept_workload('ward')$$), 5);
SELECT pg_temp.as_role('creator', $$readmit_site('ward', 'island-c')$$);
SELECT pg_temp.as_role('c', $$accept_workload('ward')$$), pg_temp.sites('ward');

-- Replacement
SELECT FROM federated_set_training('ward', '{"recipe": "table"}'),
	federated_set_training('other ward', '{"recipe": "table"}') o;
CREATE FUNCTION pg_temp.request(token uuid, call text) RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	claims CONSTANT jsonb := (SELECT jsonb_build_object('jti', jti, 'sub', subject, 'role', role, 'host_id', host_id,
														'aud', 'federated', 'exp', 0)
							  FROM federated.tokens WHERE jti = token);
	answer text;
BEGIN
	SET LOCAL SESSION AUTHORIZATION federated_authenticator;
	PERFORM set_config('role', claims ->> 'role', true), set_config('request.jwt.claims', claims::text, true);
	PERFORM federated.pre_request();
	EXECUTE 'SELECT federated_api.' || call INTO answer;
	RESET SESSION AUTHORIZATION;
	RETURN answer;
EXCEPTION WHEN SQLSTATE 'PGRST' THEN
	RETURN concat_ws(': ', SQLERRM::json ->> 'message', SQLERRM::json ->> 'details');
END
$$;
CREATE FUNCTION pg_temp.redeem(host text) RETURNS uuid LANGUAGE sql AS $$
	SELECT (pg_temp.request(jti, 'enroll()')::json ->> 'jti')::uuid FROM federated.tokens
	WHERE host_id = host AND role = 'federated_invited' AND revoked_at IS NULL
$$;
CREATE FUNCTION pg_temp.accept(token uuid, workload bigint) RETURNS text LANGUAGE sql AS $$
	SELECT pg_temp.request(token, format('accept_workload(workload_id => %L)', workload))
$$;

SELECT federated_invitation_notice('ward', 'south');
SELECT FROM federated_invite_site('ward', 'south');
SELECT pg_temp.redeem('south') AS first \gset
SELECT pg_temp.request(:'first', 'renew_token()')::json ->> 'jti' AS renewed \gset
SELECT FROM federated_invite_site('other ward', 'south');
SELECT pg_temp.redeem('south') AS second_workload \gset
SELECT pg_temp.accept(:'first', :ward), pg_temp.accept(:'second_workload', :other);

-- The old machine works until the new code is redeemed. After that, only its other workload does.
SELECT federated_invitation_notice('ward', 'south');
SELECT FROM federated_invite_site('ward', 'south');
SELECT pg_temp.accept(:'first', :ward);
SELECT pg_temp.redeem('south') AS moved \gset
SELECT pg_temp.accept(token, workload)
FROM (VALUES (:'first'::uuid, :ward), (:'renewed', :ward), (:'second_workload', :ward), (:'second_workload', :other),
			 (:'moved', :ward)) c (token, workload);

-- Removal revokes an open invitation. A later one readmits the site when it is redeemed, and not before.
SELECT FROM federated_invite_site('ward', 'south');
SELECT federated_remove_site('ward', 'south'), pg_temp.redeem('south') IS NULL;
SELECT federated_invitation_notice('ward', 'south');
SELECT FROM federated_invite_site('ward', 'south');
SELECT left(pg_temp.accept(:'moved', :ward), 47), pg_temp.accept(:'second_workload', :other);
SELECT pg_temp.accept(pg_temp.redeem('south'), :ward);

-- A database login ends only if it has served the workload.
CREATE ROLE regress_west LOGIN IN ROLE federated_island;
SELECT FROM federated_register_island('west', role_name => 'regress_west');
SELECT pg_temp.as_role('west', $$accept_workload('ward')$$);
SELECT FROM federated_invite_site('other ward', 'west');
SELECT pg_temp.accept(pg_temp.redeem('west'), :other), pg_temp.as_role('west', $$accept_workload('ward')$$);
SELECT federated_invitation_notice('ward', 'west');
SELECT FROM federated_invite_site('ward', 'west');
SELECT pg_temp.accept(pg_temp.redeem('west'), :ward), pg_temp.as_role('west', 'next_task()');
DROP ROLE regress_west;

-- An invitation to no particular workload replaces all credentials.
SELECT federated.invite_island('south', '1 day') ->> 'notice';
SELECT pg_temp.accept(pg_temp.redeem('south'), :ward), pg_temp.accept(:'second_workload', :other);
SELECT count(federated_remove_island(host_id)) FROM unnest('{south,west}'::text[]) host_id;
