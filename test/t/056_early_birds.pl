# An Island that is started before its workload exists, and a session that waits for Islands.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('early', islands => 0);
my $node = $fed->node;
my $real = FederatedTest::Processes->new($fed);
my @train = ('--train', 'cp "$FED_MODEL" "$FED_UPDATE"; echo \'{"num_samples": 10}\' > "$FED_RESULT"');
$fed->add_island($_) for 1 .. 2;

my $name = "workload $$ postgres 1";    # as new_workload() will call it
$real->run(1, @train, '--accept', "$name:10");
ok($real->wait_for_log(1, qr/workload "\Q$name\E" does not exist yet: waiting for it/), 'an Island waits for its workload');
my $workload = $fed->new_workload($fed->island(2));
ok($fed->wait_for("count(*) = 1 FROM federated.consents WHERE workload_id = $workload AND num_samples = 10"),
	'and agrees to train it as soon as it is there');

# Its creator is told whom it waits for.
$fed->sql("SELECT federated_suspend_island('island-2', 'a test')");
my $session = $fed->start_session($workload, 1);
my ($out, $err) = ('', '');

sub watch
{
	local @ENV{qw(PGHOST PGPORT PGUSER PGDATABASE)} = ($node->host, $node->port, $fed->sql('SELECT current_user'), 'postgres');
	return IPC::Run::start([ qw(fed session watch), @_ ], '>', \$out, '2>', \$err, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default));
}

my $watch = watch($session);
$watch->pump until $out =~ /1 of 2.*\n  island-2: .*\n/;
like($out, qr/^round 0\/1 recruiting 1 of 2 Islands ready.*\| island-2 missing$/m, 'fed session watch says who is missing');
like($out, qr/^  island-2: .*suspended/m, 'and why');
$fed->sql("SELECT federated_reinstate_island('island-2')");
$real->run(2, @train);
ok($watch->finish, 'until the session completes') or diag($out, $err);
like($out, qr/round 1\/1 completed.*island-1 completed \| island-2 completed\n\z/, 'with both');
$real->end('TERM', 1, 2);

$fed->add_island($_) for 3 .. 13;
$session = $fed->start_session($fed->new_workload, 1);
$fed->wait_for_status($session, 'training');
$fed->sql("UPDATE federated.participants SET status = CASE WHEN island_id % 4 = 0 THEN 'gradient_sent' ELSE 'training' END WHERE session_id = '$session'");
$out = '';
$watch = watch($session);
$watch->pump until $out =~ /\n/;
like($out, qr/\| Islands: 10 training, 3 update sent$/m, 'more Islands than fit a line are counted');
$watch->kill_kill;
$node->stop;

done_testing();
