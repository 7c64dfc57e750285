# An Island comes back with its update of a session that was deleted meanwhile: it is told so, and works for others.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Http;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(usleep);

my $fed = FederatedTest->new('deleted', islands => 0);
my $node = $fed->node;
my $http = FederatedTest::Http->new($fed);
my $real = FederatedTest::Processes->new($fed);
my $workload = $fed->new_workload;
my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
$fed->add_island($_) for 1 .. 2;
my $token = $node->basedir . '/token';
append_to_file($token, $http->token('island-2', 'island'));
chmod 0600, $token;

# The trainer of a session waits for a file with its name. A heartbeat would tell the Island before it is done.
my @train = ('--accept', "$name:10", '--heartbeat', '600', '--poll', '1', '--train',
	'touch "' . $node->basedir . '/$FED_SESSION.$FED_HOST_ID"; until [ -e "' . $node->basedir . '/$FED_SESSION" ]; do sleep 0.05; done;'
	  . ' cp "$FED_MODEL" "$FED_UPDATE"; echo \'{"num_samples": 10}\' > "$FED_RESULT"');
$real->run(1, @train);
$real->run(2, @train, '--url', "http://127.0.0.1:$http->{port}", '--token-file', $token);
$real->wait_for_log($_, qr/ready/) for 1 .. 2;

my $session = $fed->start_session($workload, 3, min_participants => 2);
for my $island (1 .. 2)
{
	my $trains = $node->basedir . "/$session.island-$island";
	usleep(50_000) until -e $trains;
}
my $admin = $http->client('root', 'admin');
is($admin->post('delete_session', { id => $session })->{status}, 409, 'a session that runs is not deleted');
$fed->sql("SELECT federated_cancel_session('$session')");
my ($out, $err) = ('', '');
{
	local @ENV{qw(PGHOST PGPORT PGUSER PGDATABASE)} = ($node->host, $node->port, 'postgres', 'postgres');
	ok(IPC::Run::run([ qw(fed session delete), $session ], '>', \$out, '2>', \$err), 'fed deletes one that was cancelled') or diag($err);
	like($out, qr/^deleted: 1 rounds, 0 updates, \d+ events$/, 'and says what has gone');
	ok(!IPC::Run::run([ qw(fed session delete), $session ], '>', \$out, '2>', \$err), 'but once');
	like($err, qr/session \Q$session\E does not exist/, 'and says why');
}
append_to_file($node->basedir . "/$session", '');
for my $island (1 .. 2)
{
	ok($real->wait_for_log($island, qr/round 1: update rejected \(stale_round\): round \d+ does not exist/), "Island $island is told that its round is gone");
}

my $next = $fed->start_session($workload, 1, min_participants => 2);
append_to_file($node->basedir . "/$next", '');
ok($fed->wait_for_status($next, 'completed'), 'and both work for the next session');
$real->end('TERM', 1, 2);

# The same by age, while a worker runs: sessions that are too old go by themselves.
$fed->configure('federated.session_retention' => '1s');
$fed->sql('SELECT federated.wake_worker()');
ok($fed->wait_for("NOT EXISTS (SELECT FROM federated.sessions WHERE id = '$next')"), 'the worker deletes what is too old');
is($fed->sql('SELECT bool_and(ok) FROM federated_verify_events()'), 't', 'and the chains of events hold');

# Two have a step due, and the first one's deletes the other: the worker finds nothing to do for it, and nothing wrong.
$fed->sql(<<'SQL');
CREATE FUNCTION delete_other() RETURNS trigger LANGUAGE plpgsql
AS 'BEGIN DELETE FROM federated.sessions WHERE id <> new.id; RETURN new; END';
CREATE TRIGGER delete_other BEFORE UPDATE ON federated.sessions FOR EACH ROW WHEN (new.status = 'failed') EXECUTE FUNCTION delete_other();
SQL
$fed->sql("SELECT federated_start_session('two', $workload, 1, '{\"recruit_timeout\": 1, \"islands\": [\"nobody\"], \"min_participants\": 1}') FROM generate_series(1, 2)");
ok($fed->wait_for("NOT EXISTS (SELECT FROM federated.sessions WHERE status = 'recruiting')"), 'one fails, the other is gone');
my $turns = $fed->sql('SELECT turns FROM federated.worker_status(), federated.wake_worker()');
$fed->wait_for("turns > $turns FROM federated.worker_status()");
is($fed->sql('SELECT last_error FROM federated.worker_status()'), '', 'without an error');
$node->stop;

done_testing();
