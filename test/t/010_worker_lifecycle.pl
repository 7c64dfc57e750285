# The worker of one database: how it comes, is woken, fails, ends and returns.
#
# The state machine is replaced by a table of sessions that take a number of
# steps, or raise an error, so that what is tested is the process.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(usleep);

my $node = PostgreSQL::Test::Cluster->new('main');
$node->init;
$node->append_conf(
	'postgresql.conf', q{
shared_preload_libraries = 'federated'
restart_after_crash = on
max_prepared_transactions = 2
federated.worker_interval = 60000
});
$node->start;

sub sql
{
	return $node->safe_psql('postgres', $_[0]);
}

sub status
{
	return sql("SELECT $_[0] FROM federated.worker_status()");
}

sub wait_until
{
	my ($condition, $name) = @_;
	ok($node->poll_query_until('postgres', "SELECT $condition"), $name);
}

# Until it sleeps, for a minute unless something wakes it.
sub wait_until_asleep
{
	$node->poll_query_until('postgres',
		"SELECT count(*) = 1 FROM pg_stat_activity WHERE backend_type = 'federated worker' AND state = 'idle'");
	return;
}

# It takes part as soon as the extension is there.

is( sql("SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'federated launcher'"),
	'1', 'the launcher runs');
is( sql("SELECT count(*) FROM pg_stat_activity WHERE backend_type = 'federated worker'"),
	'0', 'no worker without the extension');

my $launcher = sql("SELECT pid FROM pg_stat_activity WHERE backend_type = 'federated launcher'");
kill 'STOP', $launcher;
sql('CREATE EXTENSION federated CASCADE');
is(sql(q{SELECT ok, detail, hint FROM federated.health() WHERE "check" = 'worker'}), 't|state starting|', 'health() expects its start');
kill 'CONT', $launcher;
wait_until(
	"state = 'idle' AND turns > 0 FROM federated.worker_status()",
	'CREATE EXTENSION brings a worker');
is( sql(q{SELECT w.preloaded, w.launcher_pid IS NOT NULL, w.last_error IS NULL,
			a.application_name, a.backend_type
		FROM federated.worker_status() w JOIN pg_stat_activity a ON a.pid = w.worker_pid}),
	't|t|t|federated worker|federated worker', 'the worker says who it is');

# The sessions of this test.

sql(q{
CREATE TABLE toy_session (id uuid PRIMARY KEY, left_over int NOT NULL,
	statement text, failures int DEFAULT 0, retry_at timestamptz DEFAULT '-infinity',
	moved_at timestamptz, last_failure text);
CREATE TABLE toy_start (at timestamptz DEFAULT clock_timestamp());

CREATE OR REPLACE FUNCTION federated.worker_start() RETURNS void LANGUAGE sql
AS 'INSERT INTO public.toy_start DEFAULT VALUES';

CREATE OR REPLACE FUNCTION federated.agenda() RETURNS TABLE (session_id uuid, due_at timestamptz) LANGUAGE sql
AS 'SELECT id, retry_at FROM public.toy_session WHERE left_over > 0 AND retry_at <= clock_timestamp()
	UNION ALL SELECT NULL, min(retry_at) FROM public.toy_session WHERE left_over > 0 AND isfinite(retry_at)';

CREATE OR REPLACE FUNCTION federated.advance(session_id uuid) RETURNS text LANGUAGE plpgsql
AS $$
DECLARE
	toy public.toy_session;
BEGIN
	UPDATE public.toy_session SET left_over = left_over - 1, moved_at = clock_timestamp()
		WHERE id = session_id AND left_over > 0 RETURNING * INTO toy;
	IF NOT FOUND THEN
		RETURN NULL;
	END IF;
	IF toy.statement IS NOT NULL THEN
		EXECUTE toy.statement;
	END IF;
	RETURN 'moved';
END
$$;

CREATE OR REPLACE FUNCTION federated.record_failure(session_id uuid, sqlstate text, message text)
RETURNS void LANGUAGE sql
AS $$
	UPDATE public.toy_session SET failures = failures + 1, last_failure = $2 || ' ' || $3,
		retry_at = clock_timestamp() + interval '300 ms' WHERE id = $1
$$;
});

my $toy = '00000000-0000-0000-0000-000000000001';

sub start_worker_again
{
	sql('SELECT federated.worker_restart()');
	wait_until("state = 'idle' FROM federated.worker_status()", $_[0]);
}

# It is woken by a commit, not before and not by anything else.

start_worker_again('the worker comes back for the toy sessions');
sql('SELECT federated.note_token_keys()');    # or it would look for a PostgREST several times a second
sql("INSERT INTO toy_session VALUES ('$toy', 0)");

# Turns that it takes after some statements. One may be its own of that minute, but not twice in a row.
sub turns_after
{
	my (@statements) = @_;
	wait_until_asleep();
	my $turns = status('turns');
	sql($_) for @statements;
	usleep(300_000);
	return status('turns') - $turns;
}
my @unwoken = ('BEGIN; SELECT federated.wake_worker(); ROLLBACK',
	q{BEGIN; SELECT federated.wake_worker(); PREPARE TRANSACTION 'p'}, q{COMMIT PREPARED 'p'});
ok(!turns_after(@unwoken) || !turns_after(@unwoken), 'neither ROLLBACK nor PREPARE wakes');

# A worker that nobody wakes would need a minute for each.
sql(q{
SET statement_timeout = '} . $PostgreSQL::Test::Utils::timeout_default . q{s';
DO $$
BEGIN
	FOR i IN 1 .. 20
	LOOP
		BEGIN
			UPDATE toy_session SET left_over = left_over + 1, retry_at = clock_timestamp();
			PERFORM federated.wake_worker();
		EXCEPTION WHEN division_by_zero THEN -- a subtransaction
		END;
		COMMIT;
		WHILE EXISTS (SELECT FROM toy_session WHERE left_over > 0)
		LOOP
			PERFORM pg_sleep(0.005);
		END LOOP;
	END LOOP;
END
$$});
pass('COMMIT wakes, twenty times in a row');

# A session that fails does not hold up the others.

sql(qq{
INSERT INTO toy_session VALUES (gen_random_uuid(), 1, 'SELECT 1/0');
INSERT INTO toy_session SELECT gen_random_uuid(), 200 FROM generate_series(1, 3);
SELECT federated.wake_worker();
});
wait_until("sum(left_over) = 1 FROM toy_session", 'sound sessions go on');
wait_until("max(failures) > 2 FROM toy_session", 'the failing one is tried again');
is(sql('SELECT DISTINCT last_failure FROM toy_session WHERE failures > 0'),
	'22012 division by zero', 'its failure is recorded');
is(status('last_error'), 'division by zero', 'and shown');
is(status('worker_pid IS NOT NULL'), 't', 'the process lives through it');
sql(q{UPDATE toy_session SET statement = $$DO 'BEGIN RAISE ''no room'' USING HINT = ''Make some.''; END'$$ WHERE statement IS NOT NULL});
# A step that is under way still fails with the old error.
wait_until("bool_or(last_failure <> '22012 division by zero') FROM toy_session", 'it fails otherwise');
is(sql('SELECT last_failure FROM toy_session WHERE last_failure IS NOT NULL'),
	'P0001 no room. Hint: Make some.', 'what to do about it is recorded, too');
is(status('last_error'), 'no room. Hint: Make some.', 'and shown');
sql('UPDATE toy_session SET statement = NULL');
wait_until("sum(left_over) = 0 FROM toy_session", 'mended, it goes on');

# Nor does one whose failure cannot even be recorded; here because its row is
# locked, by a prepared transaction as that needs no second connection.

sql("ALTER FUNCTION federated.advance(uuid) SET lock_timeout = '50ms';
	ALTER FUNCTION federated.record_failure(uuid, text, text) SET lock_timeout = '50ms'");
my $log = -s $node->logfile;
# More steps than a worker that is awake can do before the lock is there.
sql("UPDATE toy_session SET left_over = 1000000, retry_at = now() WHERE id = '$toy'");
sql("BEGIN; SELECT FROM toy_session WHERE id = '$toy' FOR UPDATE;
	PREPARE TRANSACTION 'locker'");
sql('INSERT INTO toy_session VALUES (gen_random_uuid(), 50);
	SELECT federated.wake_worker()');
wait_until("sum(left_over) = 0 FROM toy_session WHERE id <> '$toy'",
	'a locked session holds up nobody');
$node->wait_for_log(qr/could not record the failure of session $toy/, $log);
my $left = sql("SELECT left_over FROM toy_session WHERE id = '$toy'");
sql("COMMIT PREPARED 'locker'");
wait_until("left_over < $left FROM toy_session WHERE id = '$toy'", 'it goes on once it is free');
sql("DELETE FROM toy_session WHERE id = '$toy'");
$toy = '00000000-0000-0000-0000-000000000002';
sql("INSERT INTO toy_session VALUES ('$toy', 0)");

# Housekeeping, which follows a step, is tried again after an error.

sql(q{
CREATE SEQUENCE toy_maintenance;
CREATE OR REPLACE FUNCTION federated.maintain() RETURNS integer LANGUAGE plpgsql
AS $$
BEGIN
	IF nextval('public.toy_maintenance') < 3 THEN
		RAISE EXCEPTION 'not yet';
	END IF;
	RETURN 0;
END
$$;
UPDATE toy_session SET left_over = 1, retry_at = now();
SELECT federated.wake_worker();
});
wait_until('last_value >= 3 FROM toy_maintenance', 'until there is none');

# Memory does not grow with work done.

sub work
{
	sql(qq{UPDATE toy_session SET left_over = $_[0], retry_at = now() WHERE id = '$toy';
		SELECT federated.wake_worker()});
	wait_until("sum(left_over) = 0 FROM toy_session", "$_[0] steps are done");
}

# Maintenance empties the worker's caches at a time of its choosing. The worker therefore measures itself during a few
# steps, which fill them again.
sub memory
{
	sql(q{TRUNCATE toy_memory; UPDATE toy_session
		SET statement = 'INSERT INTO public.toy_memory SELECT sum(total_bytes) FROM pg_backend_memory_contexts'});
	work(10);
	sql('UPDATE toy_session SET statement = NULL');
	return sql('SELECT max(bytes) FROM toy_memory') || die 'the worker has not measured its memory';
}

sql('CREATE TABLE toy_memory (bytes bigint)');
work(200);
my $before = memory();
work(3000);
my $after = memory();
note("bytes before $before, after $after");
cmp_ok($after - $before, '<', 100_000, 'memory is flat over 3,000 steps');

# It can be told to idle, and time spent so is time without a worker.

my $starts = sql('SELECT count(*) FROM toy_start');
$node->append_conf('postgresql.conf', 'federated.worker = off');
$node->reload;
wait_until("current_setting('federated.worker') = 'off'", 'the setting is read');
wait_until_asleep();
my $turns = status('turns');
sql("UPDATE toy_session SET left_over = 1, retry_at = now() WHERE id = '$toy';
	SELECT federated.wake_worker()");
wait_until("turns > $turns FROM federated.worker_status()", 'it wakes up');
is(sql('SELECT sum(left_over) FROM toy_session'), '1', 'and, switched off, does nothing');
$node->append_conf('postgresql.conf', 'federated.worker = on');
$node->reload;
wait_until("sum(left_over) = 0 FROM toy_session", 'switched on, it goes on');
is(sql('SELECT count(*) FROM toy_start'), $starts + 1, 'and counts as started');

# Library and extension of different versions do not work together.

$log = -s $node->logfile;
my $version = sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'");
sql("UPDATE pg_extension SET extversion = '0.0.0' WHERE extname = 'federated';
	SELECT federated.wake_worker()");
wait_until("state = 'version_mismatch' FROM federated.worker_status()",
	'another version idles');
ok($node->wait_for_log(qr/The extension is version 0\.0\.0, the library is version/, $log), 'and says so');
like(
	sql(q{SELECT hint FROM federated.health() WHERE "check" = 'worker'}),
	qr/^Install the newer library, restart the server, then run ALTER EXTENSION federated UPDATE/,
	'health() has the steps in their order');
sql("UPDATE toy_session SET left_over = 1, retry_at = now() WHERE id = '$toy';
	SELECT federated.wake_worker()");
usleep(200_000);
is(sql('SELECT sum(left_over) FROM toy_session'), '1', 'without touching a session');
sql("UPDATE pg_extension SET extversion = '$version' WHERE extname = 'federated';
	SELECT federated.wake_worker()");
wait_until("sum(left_over) = 0 FROM toy_session", 'the same version works again');

# However it ends, another follows.

my $pid = status('worker_pid');
is(sql('SELECT federated.worker_restart()'), 't', 'worker_restart finds it');
wait_until("state = 'idle' AND worker_pid <> $pid FROM federated.worker_status()",
	'and another one follows');

$pid = status('worker_pid');
sql("SELECT pg_cancel_backend($pid)");
usleep(100_000);
is(status('worker_pid'), $pid, 'a cancel while idle is ignored');

sql("SELECT pg_terminate_backend($pid)");
wait_until("state = 'idle' AND worker_pid <> $pid FROM federated.worker_status()",
	'terminated, it comes back after a delay');

$pid = status('worker_pid');
$launcher = status('launcher_pid');
sql("SELECT pg_terminate_backend($launcher)");
wait_until("launcher_pid IS DISTINCT FROM $launcher FROM federated.worker_status()", 'the launcher can end');
is(status('worker_pid'), $pid, 'and its workers do not');

sql("UPDATE toy_session SET left_over = 50, retry_at = now() WHERE id = '$toy'");
for my $time ('once', 'twice')
{
	kill('KILL', $pid) or die "no process $pid";
	wait_until("worker_pid <> $pid FROM federated.worker_status()", "killed $time, it comes back");
	$pid = status('worker_pid');
}
wait_until("sum(left_over) = 0 FROM toy_session", 'and goes on');

# Asleep, it does not keep the server from stopping.

wait_until_asleep();
$node->stop('fast');
$node->start;
wait_until("state = 'idle' FROM federated.worker_status()", 'it starts with the server');

sql('DROP EXTENSION federated CASCADE');
wait_until("count(*) = 0 FROM pg_stat_activity WHERE backend_type = 'federated worker'",
	'DROP EXTENSION ends it');
sql('CREATE EXTENSION federated CASCADE; DROP EXTENSION federated; CREATE EXTENSION federated');
wait_until("state = 'idle' FROM federated.worker_status()", 'and CREATE EXTENSION brings it back');

$node->stop;
done_testing();
