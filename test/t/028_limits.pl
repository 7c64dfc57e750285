# What a single Island, reader or session does wrong is its own trouble.

use strict;
use warnings;

use FederatedTest;
use FederatedTest::Connection;
use IPC::Run ();
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('main');
my ($one, $two, $three) = $fed->islands;

# The worker terminates connections that block a round for long, but these tests need them to stay open.
my $arguments = $fed->sql("SELECT pg_get_function_arguments('federated.end_holders'::regproc)");
$fed->sql("CREATE OR REPLACE FUNCTION federated.end_holders($arguments) RETURNS text LANGUAGE sql AS 'SELECT NULL'");

# Another session, while something is held that is let go only later. One that waited for it in each step would not end in time.
sub others_go_on
{
	my ($beside) = @_;
	my $other = $fed->start_session($fed->new_workload($one, $two), 15, min_participants => 2);

	$fed->play($other, $one, $two);
	is($fed->status($other), 'completed', "another session completes $beside");
	return;
}

# Somebody who does something and does not end the transaction, for as long as the test wants.
sub hold
{
	my ($statement) = @_;
	my $connection = FederatedTest::Connection->new($fed->node);
	$connection->sql("BEGIN; $statement; SET LOCAL idle_in_transaction_session_timeout = 0");
	return $connection;
}

# An Island's transaction may be idle for some time. This one may be so for longer, until it is ended.
sub stay_idle
{
	my ($island) = @_;
	is($island->sql('SHOW idle_in_transaction_session_timeout'), '10s', 'it may be idle for ten seconds');
	$island->sql('SET LOCAL idle_in_transaction_session_timeout = 0');
	return;
}

# When that is over.
sub end_idle
{
	my ($island) = @_;
	$island->ask("SET LOCAL idle_in_transaction_session_timeout = '1ms'");
	return;
}

# An Island hands in its update and does not end its transaction: the round is
# locked against its freeze, for which it is time.

my $session = $fed->start_session($fed->new_workload, 2);
my @task = $fed->tasks($session, 1);
my $holder = $fed->hold_session($session);
$_->perform($task[ $_->{number} - 1 ]) for $one, $two;
$fed->pass_deadline($session);
$three->sql('BEGIN');
is($three->perform($task[2])->{status}, 'accepted', 'an Island hands in its update and goes idle');
stay_idle($three);
$holder->close;
others_go_on('beside it');
is($fed->sql("SELECT state FROM federated.rounds WHERE id = $task[0]{round_id}"), 'open', 'its own waits');
end_idle($three);
ok($fed->wait_for_round($session, 2), 'until that time is over');
ok(!defined $three->query('COMMIT'), 'and the connection is cut');
is($fed->sql("SELECT count(*) FROM federated.updates WHERE round_id = $task[0]{round_id} AND state = 'accepted'"),
	2, 'and whose update was not taken');
$fed->connect_islands;
$fed->play($session);
is($fed->status($session), 'completed', 'the session completes');
is($fed->sql("SELECT count(*) FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
		WHERE r.session_id = '$session' AND r.round_no = 2 AND r.kind = 'train' AND u.state = 'accepted'"),
	3, 'with that Island back');

# The same without an update: whoever only takes its task and goes idle.

$session = $fed->start_session($fed->new_workload, 2);
$fed->wait_for_round($session, 1);
$holder = $fed->hold_session($session);
$_->perform($_->task($session)) for $one, $two;
$fed->pass_deadline($session);
$three->sql('BEGIN');
ok($three->task($session), 'an Island takes its task and goes idle');
stay_idle($three);
$holder->close;
others_go_on('beside that');
end_idle($three);
ok($fed->wait_for_round($session, 2), 'and its own as well, in the end');
$three->connect;
$fed->play($session);
is($fed->status($session), 'completed', 'the session completes');

# Many connections that upload all the time do not keep a round open beyond its
# deadline.

my $busy = $fed->start_session($fed->new_workload, 1, min_updates => 1);
@task = $fed->tasks($busy, 1);
$one->perform($task[0]);
$holder = $fed->hold_session($busy);
$fed->pass_deadline($busy);
my $salvos = 0;
while ($fed->sql("SELECT state = 'open' FROM federated.rounds WHERE id = $task[0]{round_id}") eq 't' && $salvos++ < 300)
{
	# both keep the round locked in turns, the update is never complete
	$holder->close if $salvos == 2;
	$_->ask("BEGIN; SELECT federated_submit_update($task[0]{round_id}, '\\x00', 1); SELECT pg_sleep(0.15); ROLLBACK") for $two, $three;
	$two->answer;
	$two->ask("BEGIN; SELECT federated_submit_update($task[0]{round_id}, '\\x00', 1); SELECT pg_sleep(0.15); ROLLBACK");
	$_->answer for $three, $two;
}
diag("figure: a round under constant fire closed after $salvos salvos");
cmp_ok($salvos, '<', 300, 'a round under constant fire closes after its deadline');
$fed->play($busy);

# Nor do very many that hold the round for a moment each, one always before the
# last has let go: what forty Islands do that send at the same time.

$busy = $fed->start_session($fed->new_workload, 1);
@task = $fed->tasks($busy, 1);
$_->perform($task[ $_->{number} - 1 ]) for $two, $three;
$holder = $fed->hold_session($busy);
$fed->pass_deadline($busy);
my $script = $fed->node->basedir . '/storm.sql';
append_to_file($script,
	"BEGIN;\nSELECT 1 FROM federated.share_round($task[0]{round_id});\n\\sleep 20 ms\nCOMMIT;\n");
my $storm = IPC::Run::start(
	[ 'pgbench', '-n', '-c', 40, '-j', 2, '-T', 600, '-f', $script, '-U', $fed->sql('SELECT current_user'), '-h', $fed->node->host, '-p', $fed->node->port, 'postgres' ],
	'>', \my $out, '2>', \my $err);
ok($fed->wait_for("count(*) > 40 FROM pg_stat_activity WHERE backend_type = 'client backend'"), 'forty senders are there') or diag($err);
$holder->close;
ok($fed->wait_for("state <> 'open' FROM federated.rounds WHERE id = $task[0]{round_id}"), 'a round in a storm of senders closes');
$storm->kill_kill;
$fed->play($busy);
is($fed->status($busy), 'completed', 'and the session completes');

# Somebody holds a session while a worker starts.

$busy = $fed->start_session($fed->new_workload, 1);
$fed->wait_for_round($busy, 1);
$holder = hold("SELECT federated_pause_session('$busy')");
$fed->sql('SELECT federated.worker_restart()');
others_go_on('after it has started');

# Meanwhile an Island sends an update to it: that event waits for the end of the session's chain. Those that belong to no
# session wait for whoever registers an Island.

ok($one->perform($one->task($busy)), 'an update reaches the session that is held');
others_go_on('beside its event');
my $registrar = hold("SELECT federated_register_island('late')");
others_go_on('beside events without a session');
$_->sql('ROLLBACK') for $holder, $registrar;
$fed->play($busy);
is($fed->status($busy), 'completed', 'and that one, too, once it is let go');
ok($fed->wait_for('NOT EXISTS (SELECT FROM federated.event_queue)'), 'what has waited is in the chains');
is($fed->sql('SELECT bool_and(ok) FROM federated_verify_events()'), 't', 'which are whole');
$_->close for $holder, $registrar;

# Somebody imports a model and does not commit: a session of that workload cannot publish its result.

my $workload = $fed->new_workload;
my $model = unpack('H*', FederatedTest::model($fed->{parameters}));
$busy = $fed->start_session($workload, 1);
@task = $fed->tasks($busy, 1);
my $importer = hold("SELECT federated_import_model($workload, '\\x$model')");
$_->perform($task[ $_->{number} - 1 ]) for $fed->islands;
$fed->wait_for("EXISTS (SELECT FROM federated.rounds WHERE session_id = '$busy' AND kind = 'evaluate')");
$_->work($busy) for $fed->islands;
others_go_on('beside an open import');
$fed->sql("UPDATE federated.sessions SET failures = 9, retry_after = now() WHERE id = '$busy'; SELECT federated.wake_worker()");
ok($fed->wait_for("failures > 9 FROM federated.sessions WHERE id = '$busy'"), 'its own has tried ten times');
is($fed->status($busy), 'training', 'and is not paused');
$importer->sql('ROLLBACK');
$fed->sql("UPDATE federated.sessions SET retry_after = NULL WHERE id = '$busy'; SELECT federated.wake_worker()");
$fed->play($busy);
is($fed->status($busy), 'completed', 'it completes when the import has ended');
is($fed->sql("SELECT failures, last_error FROM federated.sessions WHERE id = '$busy'"), '0|', 'and what went well makes up for what failed');
$importer->close;

# A session whose step always fails, as it would with a disk that refuses what it makes.

my $poisoned = $fed->start_session($fed->new_workload, 1);
$fed->sql(<<"SQL");
CREATE FUNCTION refuse() RETURNS trigger LANGUAGE plpgsql AS \$\$ BEGIN RAISE io_error USING MESSAGE = 'could not write'; END \$\$;
CREATE TRIGGER refuse BEFORE UPDATE ON federated.rounds FOR EACH ROW WHEN (OLD.session_id = '$poisoned' AND NEW.state = 'aggregating') EXECUTE FUNCTION refuse();
SQL
$fed->play_round($poisoned, 1);
ok($fed->wait_for("failures > 0 FROM federated.sessions WHERE id = '$poisoned'"), 'a session fails in each step');
others_go_on('beside that');
is($fed->sql("SELECT last_error FROM federated.session_list WHERE id = '$poisoned'"), 'could not write (SQLSTATE 58030)', 'it says what is wrong');
is($fed->sql(q{SELECT ok FROM federated.health() WHERE "check" = 'sessions'}), 'f', 'health() says so, too');
ok($fed->wait_for("failures > 1 FROM federated.sessions WHERE id = '$poisoned'"), 'it is tried again');
$fed->sql("UPDATE federated.sessions SET failures = 9 WHERE id = '$poisoned'");
ok($fed->wait_for("failures > 9 FROM federated.sessions WHERE id = '$poisoned'"), 'also after ten times');
$fed->sql("DROP TRIGGER refuse ON federated.rounds; UPDATE federated.sessions SET retry_after = now() WHERE id = '$poisoned'; SELECT federated.wake_worker()");
$fed->play($poisoned);
is($fed->status($poisoned), 'completed', 'and completes when the cause is gone');

# A long transaction reads what is retired meanwhile: updates of a model that is large enough for tables of its own.

$fed->{parameters} = 40_000;
$session = $fed->start_session($fed->new_workload, 10, keep_versions => 'last');
@task = $fed->tasks($session, 1);
my $reader = FederatedTest::Connection->new($fed->node);
$reader->sql("BEGIN ISOLATION LEVEL REPEATABLE READ; SELECT count(*) FROM federated.round_$task[0]{round_id}");
$three->sql("BEGIN; SELECT length(federated_model_slice($task[0]{version_id}, 0))");
$three->sql('COMMIT');
$fed->play($session);
is($fed->status($session), 'completed', 'a session does not wait until nobody reads its old tables');
ok($fed->wait_for("count(*) = 1 FROM federated.retired_tables"), 'what nobody reads is dropped');
is($fed->sql('SELECT relation FROM federated.retired_tables'), "round_$task[0]{round_id}", 'what is read is there');
is($reader->sql("SELECT count(*) FROM federated.round_$task[0]{round_id}"), 0, 'and can be read');
$reader->close;
ok($fed->wait_for('NOT EXISTS (SELECT FROM federated.retired_tables)'), 'until it is not');

done_testing();
