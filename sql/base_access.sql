-- Each rule of access to a base model, from both sides.
SET application_name = 'regress fed/0.11.0'; -- a recipe admits only Islands that state their version
\pset format unaligned
\pset footer off
\set SHOW_CONTEXT never

SELECT test.workload('main', 0) AS main, test.workload('spare', 0) AS spare \gset
SELECT count(federated_set_training(id, jsonb_build_object('recipe', 'chat', 'base', jsonb_build_object(
	'name', 'tiny', 'files', jsonb_build_object('f', encode(sha256('a'), 'hex'))))))
FROM federated.workloads;
SELECT federated_begin_base(:main, '{"f": 1}') #>> '{files,0,id}' AS file \gset
SELECT federated_put_base_slice(:file, 0, sha256('a'), 'a');
CREATE TABLE test.ids AS SELECT :main AS workload, :file AS file;

-- A caller is a database role, or "ROLE HOST" for a token. The call and the change before it are undone.
CREATE FUNCTION test.attempt(caller text, query text, change text DEFAULT '') RETURNS text LANGUAGE plpgsql AS $$
DECLARE
	token CONSTANT federated.tokens := (SELECT t FROM federated.tokens t
										WHERE t.role || ' ' || t.host_id = 'federated_' || caller);
	call CONSTANT text := (SELECT format('SELECT ' || query, workload, file) FROM test.ids);
	rows bigint;
BEGIN
	EXECUTE change;
	IF token.jti IS NULL THEN
		EXECUTE format('SET LOCAL SESSION AUTHORIZATION %I', 'regress_' || caller);
	ELSE
		PERFORM set_config('request.jwt.claims', json_build_object(
			'jti', token.jti, 'sub', token.subject, 'host_id', token.host_id)::text, true);
		SET LOCAL SESSION AUTHORIZATION federated_authenticator;
		EXECUTE format('SET LOCAL ROLE %I', token.role);
	END IF;
	EXECUTE call;
	GET DIAGNOSTICS rows = ROW_COUNT;
	RAISE EXCEPTION 'undo';
EXCEPTION
	WHEN raise_exception THEN RETURN CASE rows WHEN 0 THEN 'no' ELSE 'yes' END;
	WHEN insufficient_privilege THEN RETURN 'no';
	WHEN OTHERS THEN RETURN SQLSTATE;
END
$$;
CREATE FUNCTION test.reads(caller text, change text DEFAULT '', OUT lists text, OUT describes text, OUT slice text,
						   OUT download text) LANGUAGE sql AS $$
	SELECT test.attempt(caller, '* FROM federated.bases WHERE workload_id = %s', change),
		   test.attempt(caller, 'federated_base(''main'')', change),
		   test.attempt(caller, 'federated_base_slice(%2$s, 0)', change),
		   test.attempt(caller, 'federated.download_base_file(%2$s, false)', change)
$$;

-- Nobody downloads an upload before its commit
SELECT * FROM test.reads('creator');
SELECT federated_commit_base(:main) ->> 'status' AS status;

-- Roles. Another creator and Island a have trained only the other workload
SELECT test.wake('abcd'), test.accept(:spare, 'a');
SELECT count(federated_share_workload(w, 'regress_other')) FROM unnest(ARRAY[:main, :spare]) w;
CREATE PROCEDURE test.train(workload bigint) LANGUAGE plpgsql AS $$
DECLARE
	session CONSTANT uuid := test.run_as('regress_other', format('SELECT federated_start_session(''s'', %s, 1, %L)',
		workload, '{"min_participants": 1, "heartbeat_timeout": 86400}'));
BEGIN
	CALL test.finish(session);
END
$$;
CALL test.train(:spare);
SELECT caller, r.* FROM unnest('{admin,creator,other,viewer,auditor,a,nobody}'::text[]) caller, test.reads(caller) r;

-- Now they have trained this one. Island b has only accepted it
SELECT test.accept(:main, 'a');
CALL test.train(:main);
SELECT test.accept(:main, 'b');
SELECT what, r.* FROM (VALUES
	('creator of a version', 'other', ''),
	('whose weights are deleted', 'other',
	 format('SELECT federated_rollback(%s, 1), federated_delete_version(%1$s, 2)', :main)),
	('owner without a version', 'creator', $$UPDATE federated.model_versions SET owner_role = 'regress_admin'$$),
	('owner who is no creator', 'b', $$UPDATE federated.workloads SET owner_role = 'regress_b'$$),
	('participant', 'a', ''),
	('who has left', 'a', 'UPDATE federated.participants SET left_at = now()'),
	('who is suspended', 'a', $$SELECT federated_suspend_island('island-a', 'a test')$$),
	('consent alone', 'b', '')) t (what, caller, change), test.reads(caller, change) r;

-- Only the owner and administrators change it
SELECT caller, test.attempt(caller, 'federated_begin_base(%s, ''{"f": 1}'')') AS begins,
	   test.attempt(caller, 'federated_put_base_slice(%2$s, 0, sha256(''a''), ''a'')') AS sends,
	   test.attempt(caller, 'federated_commit_base(%s)') AS commits,
	   test.attempt(caller, 'federated_cancel_upload(%s)') AS cancels,
	   test.attempt(caller, 'federated_delete_base(%s)') AS deletes
FROM unnest('{admin,creator,other,viewer,auditor,a,nobody}'::text[]) caller;
SELECT name, test.attempt('b', name || '(%s)', format(
	$$UPDATE federated.workloads SET owner_role = 'regress_b'; GRANT EXECUTE ON FUNCTION %s(bigint) TO regress_b$$,
	name)) AS owner_who_is_no_creator
FROM unnest('{federated_cancel_upload,federated_delete_base}'::text[]) name;

-- Invitations. Their holders cannot read any view
SELECT count(federated_invite_site(workload, host))
FROM (VALUES (:main, 'north'), (:main, 'south'), (:main, 'island-c'), (:spare, 'east')) t (workload, host);
SELECT federated_invite_island('west') IS NOT NULL AS invited,
	   federated_create_invitation(:main, 'acme', 1) IS NOT NULL AS invited_group;
SELECT what, r.* FROM (VALUES
	('open', 'invited north', ''),
	('to another workload', 'invited east', ''),
	('to no workload', 'invited west', ''),
	('expired', 'invited north', 'UPDATE federated.tokens SET expires_at = now()'),
	('revoked', 'invited north', format($$SELECT federated_revoke_invitation(%s, 'north')$$, :main)),
	('replaced', 'invited north', format($$SELECT federated_invite_site(%s, 'north')$$, :main)),
	('suspended', 'invited north', $$SELECT federated_suspend_island('north', 'a test')$$),
	('another kind of token', 'invited north', $$UPDATE federated.tokens SET role = 'federated_island'$$),
	('Island that has not redeemed it', 'c', '')) t (what, caller, change), test.reads(caller, change) r;

-- Islands that have joined
CREATE PROCEDURE test.redeem(host text) LANGUAGE plpgsql AS $$
BEGIN
	PERFORM set_config('request.jwt.claims', json_build_object('jti', jti, 'sub', subject)::text, true)
	FROM federated.tokens WHERE host_id = host;
	SET LOCAL SESSION AUTHORIZATION federated_authenticator;
	SET LOCAL ROLE federated_invited;
	PERFORM federated.enroll(NULL);
END
$$;
CALL test.redeem('north');
CALL test.redeem('east');
CALL test.redeem('acme');
\set member 'UPDATE federated.islands SET group_name = ''acme'', role_name = NULL WHERE host_id = ''island-d'';'
\set member :member 'SET LOCAL federated_group.member = ''island-d'';'
SELECT what, r.* FROM (VALUES
	('joined', 'island north', ''),
	('its used invitation', 'invited north', ''),
	('joined another workload', 'island east', ''),
	('token expired', 'island north', 'UPDATE federated.tokens SET expires_at = now()'),
	('token revoked', 'island north', 'UPDATE federated.tokens SET revoked_at = now()'),
	('token of a device', 'island north', 'UPDATE federated.tokens SET for_device = true'),
	('suspended', 'island north', $$SELECT federated_suspend_island('north', 'a test')$$),
	('member of a group', 'island acme', :'member'),
	('of a suspended group', 'island acme', $$SELECT federated_suspend_island('acme', 'a test');$$ || :'member')
	) t (what, caller, change), test.reads(caller, change) r;

-- The trash serves nobody. A restored workload gets back its sites, but not its invitations
SET federated.trash_retention = '1d';
SELECT federated_invite_site(:spare, 'unrelated') IS NOT NULL AS invited;
SELECT count(federated_delete_session(id)) FROM federated.sessions;
SELECT federated_delete_workload(:main, true) ->> 'name' AS deleted;
SELECT * FROM test.reads('admin');
SELECT federated_undelete('main') = :main AS restored;
SELECT caller, r.* FROM unnest('{creator,island north,invited south}'::text[]) caller, test.reads(caller) r;
SELECT caller, test.attempt(caller, 'federated.enroll(NULL)') AS enrolls
FROM unnest('{invited south,invited unrelated}'::text[]) caller;
