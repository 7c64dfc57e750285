# An Island waits while its server is restored, or has no transaction ids left. It ends when it is removed.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('rebuilt', islands => 0, conf => 'autovacuum_naptime = 1d');
my $node = $fed->node;
$fed->add_island($_) for 1 .. 2;
my $workload = $fed->new_workload($fed->island(1));
my $real = FederatedTest::Processes->new($fed);
$real->run($_, '--train', 'cp "$FED_MODEL" "$FED_UPDATE"; echo \'{"num_samples": 10}\' > "$FED_RESULT"') for 1 .. 2;
$real->wait_for_log($_, qr/ready/) for 1 .. 2;

sub works
{
	my ($when) = @_;
	return ok($fed->wait_for_status($fed->start_session($workload, 1, min_participants => 1), 'completed'), "an Island goes on $when");
}

$fed->sql("SELECT federated_remove_island('island-2')");
is($real->wait_for_end(2), 1, 'an Island that was removed does not wait');
like($real->log_of(2), qr/ fed: "island_2" is not an Island$/m, 'and says why');

# A restore that has come to the list of Islands.
my $dump = $node->basedir . '/dump';
$node->command_ok([ 'pg_dump', '-f', $dump, $node->connstr('postgres') ], 'pg_dump');
my $text = slurp_file($dump);
is($text =~ s/^(?=COPY federated\.islands )/SELECT pg_advisory_lock(1);\n/m, 1, 'a restore is made to wait');
append_to_file("$dump.slow", $text);
$fed->sql('SELECT pg_advisory_lock(1); DROP EXTENSION federated CASCADE');
ok($real->wait_for_log(1, qr/extension "federated" is not installed in database "\w+"; trying again/), 'an Island waits for the extension');
my $restore = IPC::Run::start([ 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-f', "$dump.slow", $node->connstr('postgres') ], '>', \my $out, '2>', \my $err);
ok($real->wait_for_log(1, qr/"island_1" is not an Island; trying again/), 'and for its place in the list');
$fed->sql('SELECT pg_advisory_unlock(1)');
ok($restore->finish, 'the restore ends') or diag($err);
works('after a restore');

# As many transactions later as a server bears without VACUUM, which does not come before it is let.
$fed->disconnect;
$node->stop;
my ($oldest) = (run_command([ 'pg_controldata', $node->data_dir ]))[0] =~ /oldestXID: +(\d+)/;
my $next = $oldest + 2**31 - 2_500_000;
append_to_file($node->data_dir . sprintf('/pg_xact/%04X', $next >> 20), "\0" x 2**18);
$node->command_ok([ 'pg_resetwal', '-x', $next, $node->data_dir ], 'transaction ids are used up');
$node->start;
ok($real->wait_for_log(1, qr/not accepting commands.*; trying again/), 'an Island waits for transaction ids');
my $before = $fed->sql('SELECT last_seen FROM federated.heartbeats');
$fed->configure('autovacuum_naptime' => '1s');
ok($fed->wait_for("last_seen > '$before' FROM federated.heartbeats"), 'until there are some again');
works('after that');
$real->end('TERM', 1);

done_testing();
