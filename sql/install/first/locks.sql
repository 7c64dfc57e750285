
-- All tables and views at once, or none: Islands and users go on working until the update has them, and cannot deadlock with it.
DO $$
DECLARE
	member regclass;
	statement text;
	waits CONSTANT text := current_setting('lock_timeout');
	give_up CONSTANT timestamptz := clock_timestamp() + interval '2 minutes';
BEGIN
	PERFORM set_config('lock_timeout', '200ms', true);
	LOOP
		BEGIN
			FOR member, statement IN
				-- LOCK TABLE on a view would also lock the catalogs that it reads. This ALTER changes nothing.
				SELECT c.oid, CASE c.relkind WHEN 'v' THEN format('ALTER VIEW %s OWNER TO %s', c.oid::regclass, c.relowner::regrole)
							  ELSE format('LOCK TABLE %s IN ACCESS EXCLUSIVE MODE', c.oid::regclass) END
				FROM pg_class c JOIN pg_depend d ON d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.deptype = 'e'
				JOIN pg_extension e ON d.refclassid = 'pg_extension'::regclass AND e.oid = d.refobjid AND e.extname = 'federated'
				-- Page tables that wait to be dropped are not touched, and somebody may read them for long.
				WHERE c.relkind IN ('r', 'v') AND c.relname NOT IN (SELECT t.relation FROM federated.retired_tables t) ORDER BY c.oid
			LOOP
				EXECUTE statement;
			END LOOP;
			EXIT;
		EXCEPTION WHEN lock_not_available THEN
			IF clock_timestamp() > give_up THEN
				RAISE EXCEPTION USING
					ERRCODE = 'lock_not_available',
					MESSAGE = format('cannot update extension "federated" while table %s is in use', member),
					HINT = 'Find long-running transactions in pg_stat_activity and end them, then repeat the command.';
			END IF;
		END;
	END LOOP;
	PERFORM set_config('lock_timeout', waits, true);
END
$$;
