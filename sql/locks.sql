-- Rows that rounds need: whoever has locked them and goes idle in its transaction is ended soon.
-- The function bodies in the catalog say who calls whom and who locks which table. A round needs the tables that a step waits for.
-- Listed are the functions for users that lock such a table and set no limit. The slice of an import locks only a version
-- that no session can use yet.
CREATE TABLE test.calls AS
SELECT p.oid AS caller, c.oid AS called
FROM pg_proc p CROSS JOIN LATERAL regexp_matches(p.prosrc, '(?:federated\.|(?=federated_))([a-z_0-9]+)\(', 'g') word
JOIN pg_proc c ON c.proname = word[1] AND (c.pronamespace = 'federated'::regnamespace OR c.proname LIKE 'federated\_%');
CREATE TABLE test.reaches AS
WITH RECURSIVE work AS (
	SELECT p.oid AS entry, p.oid FROM pg_proc p
	WHERE p.provolatile = 'v' AND p.prosecdef AND (p.proname LIKE 'federated\_%' OR p.pronamespace = 'federated'::regnamespace)
	UNION
	SELECT w.entry, c.called FROM work w JOIN test.calls c ON c.caller = w.oid
	WHERE c.called::regproc::text !~ '^federated.log_events?$' -- they wait for nobody, and nobody for them
	  AND c.called <> 'federated.migrate_restored()'::regprocedure -- it works once after a restore, and in no round
)
TABLE work;
CREATE TABLE test.locks AS
SELECT p.oid, p.proname, locked[1], statement !~ 'SKIP LOCKED' AS waits
FROM pg_proc p, regexp_split_to_table(p.prosrc, ';') statement,
	 regexp_matches(statement, CASE WHEN statement ~ 'FOR (UPDATE|NO KEY UPDATE|SHARE)' THEN '(?:UPDATE|FROM) federated\.(\w+)\M(?!\()'
									WHEN statement ~ 'DO UPDATE' THEN 'INSERT INTO federated\.(\w+)'
									ELSE '(?:UPDATE|DELETE FROM) federated\.(\w+)' END, 'g') locked
WHERE p.oid IN (SELECT oid FROM test.reaches)
UNION ALL
-- Only calls of the same kind wait for the locks of subscriptions, invitations and tokens. Only the removal of a
-- site waits at its gate, and only a change of the sharing waits for a start at the sharing gate.
SELECT p.oid, p.proname, 'advisory', true FROM pg_proc p
WHERE p.prosrc ~ 'pg_advisory_xact_lock(?!(_shared)?.hashtextextended.''federated (webhooks|invitations|tokens))'
  AND p.prosrc !~ 'pg_advisory_xact_lock_shared.federated.(site|sharing)_gate';
CREATE VIEW test.needed AS
SELECT DISTINCT l.locked FROM test.reaches r JOIN test.locks l ON l.oid = r.oid WHERE r.entry = 'federated.advance(uuid)'::regprocedure AND l.waits;
SELECT array_agg(locked) @> '{sessions,rounds,workload_heads,model_versions,accounts}' AS found FROM test.needed;
SELECT r.entry::regprocedure AS function, string_agg(DISTINCT l.locked || ' in ' || l.proname, ', ') AS locks
FROM test.reaches r JOIN test.locks l ON l.oid = r.oid JOIN test.needed n ON n.locked = l.locked
WHERE NOT EXISTS (SELECT FROM test.reaches x WHERE x.entry = r.entry AND x.oid = 'federated.limit_idle()'::regprocedure)
GROUP BY r.entry ORDER BY r.entry::regprocedure::text;

-- Functions that are not volatile cannot lock rows, and call none that does. test/t/017_creator_locks.pl tries the others.
WITH RECURSIVE work AS (
	SELECT p.oid AS entry, p.oid FROM pg_proc p WHERE p.provolatile <> 'v' AND has_function_privilege('federated_creator', p.oid, 'EXECUTE')
	UNION
	SELECT w.entry, c.called FROM work w JOIN test.calls c ON c.caller = w.oid JOIN pg_proc p ON p.oid = c.called
	WHERE p.provolatile <> 'v' OR NOT p.prosecdef -- hints name the volatile functions for users
)
SELECT DISTINCT w.entry::regprocedure AS function, l.proname AS locks_in FROM work w JOIN test.locks l ON l.oid = w.oid ORDER BY 1, 2;

-- Nothing of a session waits for tokens, invitations and subscriptions: their transactions may pause
SELECT test.workload('locks', 0, 0) AS workload \gset
BEGIN;
SELECT federated_issue_token('paused', 'viewer') IS NOT NULL AS issued, federated_invite_island('paused') IS NOT NULL AS invited;
SELECT id IS NOT NULL AS subscribed FROM federated_subscribe('https://127.0.0.1/', '{round_closed}', workload_id => :workload);
SHOW idle_in_transaction_session_timeout;
ROLLBACK;
