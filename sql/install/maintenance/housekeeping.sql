-- Housekeeping. Every chore and every deletion fails on its own, and federated.health() reports it.

CREATE OR REPLACE FUNCTION federated.do_chore(chore text, target text) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	CASE chore
		-- The events that they were issued stay.
		WHEN 'delete expired tokens' THEN DELETE FROM federated.tokens t WHERE t.expires_at < statement_timestamp() - interval '30 days';
		WHEN 'delete old heartbeats' THEN PERFORM federated.forget_spare_heartbeats(statement_timestamp() - interval '1 day', 'infinity');
		WHEN 'delete old deliveries' THEN PERFORM federated.forget_webhooks();
		WHEN 'delete old rejections' THEN PERFORM federated.forget_rejections();
		WHEN 'follow renamed roles' THEN PERFORM federated.follow_renames();
		WHEN 'empty the trash' THEN RETURN federated.maintain_trash();
		WHEN 'apply retention' THEN RETURN federated.apply_retention();
		WHEN 'drop retired tables' THEN RETURN federated.drop_retired_tables();
		WHEN 'move small updates' THEN PERFORM federated.move_small_updates(NULL);
		WHEN 'erase small updates' THEN RETURN federated.turn_small_updates();
		WHEN 'migrate' THEN PERFORM federated.migrate();
		WHEN 'store judgements' THEN
			RETURN federated.store_judgements(clock_timestamp() + interval '200 milliseconds');
		WHEN 'delete session' THEN
			PERFORM federated.delete_session(s) FROM (SELECT * FROM federated.sessions s WHERE s.id = target::uuid FOR UPDATE SKIP LOCKED) s;
		WHEN 'purge events of session' THEN PERFORM federated.purge_session(target::uuid);
		WHEN 'delete import' THEN
			PERFORM federated.delete_import(v) FROM (SELECT * FROM federated.model_versions v WHERE v.id = target::bigint FOR UPDATE SKIP LOCKED) v;
		WHEN 'delete base upload' THEN PERFORM federated.delete_stale_base(target::bigint);
		WHEN 'delete trash entry' THEN PERFORM federated.delete_trash_entry(target::bigint);
		WHEN 'hide table' THEN PERFORM federated.hide_retired_table(target);
		WHEN 'drop table' THEN PERFORM federated.drop_retired_table(target);
	END CASE;
	RETURN 0;
END
$$;
COMMENT ON FUNCTION federated.do_chore(text, text) IS 'Run a chore, or one deletion of a target; returns how much is left to do';

CREATE OR REPLACE FUNCTION federated.try_chore(chore text, target text DEFAULT '') RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
SET lock_timeout = '100ms'
AS $$
DECLARE
	remaining bigint;
BEGIN
	-- An application's deferred foreign key would otherwise fail at commit, and take all chores with it.
	SET CONSTRAINTS ALL IMMEDIATE;
	remaining := federated.do_chore(chore, target);
	DELETE FROM federated.failed_chores f WHERE f.chore = try_chore.chore AND f.target = try_chore.target;
	RETURN remaining;
EXCEPTION
	WHEN lock_not_available OR object_in_use THEN
		RETURN 1; -- somebody reads or writes there: later
	WHEN OTHERS THEN
		RAISE LOG 'could not %: %', concat_ws(' ', chore, nullif(target, '')), SQLERRM;
		INSERT INTO federated.failed_chores VALUES (chore, target, format('%s (SQLSTATE %s)', SQLERRM, SQLSTATE), statement_timestamp())
		ON CONFLICT ON CONSTRAINT failed_chores_pkey DO UPDATE SET error = excluded.error, failed_at = excluded.failed_at;
		RETURN 0;
END
$$;
COMMENT ON FUNCTION federated.try_chore(text, text) IS 'do_chore() in a subtransaction. An error is stored in federated.failed_chores';

-- Housekeeping follows every step. Deletions that always fail must not use up its time.
CREATE OR REPLACE FUNCTION federated.postponed_targets(chore text) RETURNS SETOF text
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	RETURN QUERY SELECT f.target FROM federated.failed_chores f
	WHERE f.chore = postponed_targets.chore AND f.failed_at BETWEEN statement_timestamp() - interval '10 minutes' AND clock_timestamp();
END
$$;
COMMENT ON FUNCTION federated.postponed_targets(text) IS 'Targets whose deletion failed in the last ten minutes';

CREATE OR REPLACE FUNCTION federated.delete_each(chore text, targets text[], until timestamptz) RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	due record;
BEGIN
	-- Somebody has deleted these by hand, or changed the retention.
	DELETE FROM federated.failed_chores f WHERE f.chore = delete_each.chore AND f.target NOT IN (SELECT unnest(targets));
	FOR due IN
		SELECT t.target, count(*) OVER () - row_number() OVER (ORDER BY t.place) AS others
		FROM unnest(targets) WITH ORDINALITY t (target, place)
		WHERE t.target NOT IN (SELECT federated.postponed_targets(chore)) ORDER BY t.place
	LOOP
		PERFORM federated.try_chore(chore, due.target);
		IF clock_timestamp() > until THEN
			RETURN due.others;
		END IF;
	END LOOP;
	RETURN 0;
END
$$;
COMMENT ON FUNCTION federated.delete_each(text, text[], timestamptz) IS 'Try to delete targets one by one until a time; returns how many are left for the next call';

CREATE OR REPLACE FUNCTION federated.apply_retention() RETURNS bigint
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	-- Steps of sessions wait meanwhile.
	enough CONSTANT timestamptz := clock_timestamp() + interval '0.5 seconds';
BEGIN
	RETURN federated.delete_each('delete session', ARRAY(SELECT federated.deletable_sessions(federated.retention('session'))::text), enough)
		+ federated.delete_each('purge events of session', ARRAY(SELECT federated.purgeable_sessions(federated.retention('event'))::text), enough)
		+ federated.delete_each('delete import', ARRAY(SELECT federated.stale_imports(federated.retention('import'))::text), enough)
		+ federated.delete_each('delete base upload',
								ARRAY(SELECT DISTINCT f.workload_id::text FROM federated.stale_base_files() f), enough);
END
$$;
COMMENT ON FUNCTION federated.apply_retention() IS
	'Part of federated.maintain(): delete what federated.session_retention, event_retention and import_retention no longer keep; returns how much is left for the next time';

CREATE OR REPLACE FUNCTION federated.maintain() RETURNS integer
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- A table whose rows a restore is still to bring must not go before.
	PERFORM federated.hold_restores();
	IF federated.restoring() OR federated.migrate_restored() THEN
		RETURN 1;
	END IF;
	-- These two can take seconds, in which steps of sessions wait.
	UPDATE federated.worker_runs w SET refusals_at = statement_timestamp()
	WHERE w.refusals_at BETWEEN statement_timestamp() - interval '10 minutes' AND statement_timestamp() IS NOT TRUE;
	IF FOUND THEN
		PERFORM federated.try_chore('delete old rejections'), federated.try_chore('move small updates');
	END IF;
	RETURN (SELECT sum(federated.try_chore(chore))
			FROM unnest(ARRAY['delete expired tokens', 'delete old heartbeats', 'delete old deliveries', 'empty the trash', 'follow renamed roles',
							  'apply retention', 'drop retired tables', 'erase small updates',
							  'store judgements']) chore);
END
$$;
COMMENT ON FUNCTION federated.maintain() IS 'Housekeeping of a database; returns how much is still to be done: page tables that wait to be dropped, and what was due by age';

CREATE OR REPLACE FUNCTION federated.check_housekeeping() RETURNS TABLE ("check" text, ok boolean, detail text, hint text)
LANGUAGE plpgsql STABLE
SET search_path = pg_catalog, pg_temp
AS $$
DECLARE
	failures CONSTANT text[] := ARRAY(SELECT format('could not %s: %s', concat_ws(' ', f.chore, nullif(f.target, '')), f.error)
									  FROM federated.failed_chores f ORDER BY f.target <> '', f.chore COLLATE "C", f.target);
BEGIN
	RETURN QUERY SELECT 'housekeeping', failures = '{}',
		CASE WHEN failures = '{}' THEN 'nothing has failed'
			 ELSE format('%s failed: %s%s', cardinality(failures), array_to_string(failures[1:10], '; '), CASE WHEN cardinality(failures) > 10 THEN '; ...' END) END,
		CASE WHEN failures <> '{}' THEN 'Fix the cause. The background worker tries again within ten minutes.' END;
END
$$;
COMMENT ON FUNCTION federated.check_housekeeping() IS 'The check of federated.health() on chores and deletions that have failed';

CREATE OR REPLACE FUNCTION federated.drop_hidden_tables() RETURNS void
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	-- Those that somebody reads, or whose nodes are away, are left out before the limit: they must not keep others waiting.
	PERFORM federated.try_chore('drop table', t.relation)
	FROM (SELECT r.relation FROM federated.retired_tables r
		  WHERE NOT federated.can_hide(r.relation) AND r.relation NOT IN (SELECT federated.postponed_targets('drop table'))
			AND NOT EXISTS (SELECT FROM pg_locks l
							WHERE l.relation = to_regclass(format('federated.%I', r.relation)) AND l.pid <> pg_backend_pid()
							  AND l.database = (SELECT d.oid FROM pg_database d WHERE d.datname = current_database()))
			AND (NOT federated.lies_on_nodes(r.relation) OR (SELECT n.ok FROM federated.check_nodes() n))
		  ORDER BY r.retired_at LIMIT 100) t;
	-- Asked last: a dump that begins from here on does not look for them.
	IF federated.dump_starting() THEN
		RAISE object_in_use;
	END IF;
EXCEPTION WHEN object_in_use THEN
	-- They are all there again.
END
$$;
COMMENT ON FUNCTION federated.drop_hidden_tables() IS 'Drop page tables that an earlier transaction has hidden from dumps, unless a dump may still be about to lock them';

CREATE OR REPLACE FUNCTION federated.drop_retired_tables() RETURNS integer
LANGUAGE plpgsql VOLATILE
SET search_path = pg_catalog, pg_temp
AS $$
BEGIN
	PERFORM federated.drop_hidden_tables();
	PERFORM federated.try_chore('hide table', t.relation)
	FROM (SELECT r.relation FROM federated.retired_tables r
		  WHERE federated.can_hide(r.relation) AND r.relation NOT IN (SELECT federated.postponed_targets('hide table'))
		  ORDER BY r.retired_at LIMIT 100) t;
	DELETE FROM federated.failed_chores f WHERE f.chore = 'hide table' AND f.target NOT IN (SELECT r.relation FROM federated.retired_tables r);
	RETURN (SELECT count(*) FROM federated.retired_tables);
END
$$;
COMMENT ON FUNCTION federated.drop_retired_tables() IS
	'Drop queued page tables that nobody reads or is about to dump, each at the second call; returns how many still wait';
