# A result that cannot be sent for a while is kept: the Island neither declines its task nor trains again.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('kept', islands => 0, parameters => 300_000);
my $workload = $fed->new_workload;
my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
my $real = FederatedTest::Processes->new($fed);
my $dir = $fed->node->basedir;
$fed->add_island(1);

# The trainer counts its runs, and waits until the test has prepared the fault.
mkdir "$dir/journals";
$real->run(1, '--accept', "$name:10", '--journal', "$dir/journals/journal", '--train',
	"echo run >> $dir/runs; until [ -e $dir/go ]; do sleep 0.1; done; " . 'cp "$FED_MODEL" "$FED_UPDATE"; echo \'{"num_samples": 10}\' > "$FED_RESULT"');
my $session = $fed->start_session($workload, 1, min_participants => 1);
$fed->wait_for("pg_stat_file('$dir/runs', true) IS DISTINCT FROM NULL");

rename "$dir/journals", "$dir/unmounted" or die "rename: $!";
$fed->configure('federated.max_storage' => '1MB');
append_to_file("$dir/go", '');
ok($real->wait_for_log(1, qr/could not write the journal/), 'an Island says that it cannot write its journal');
is($fed->sql('SELECT count(*) FROM federated.rejections'), 0, 'and sends nothing meanwhile');

rename "$dir/unmounted", "$dir/journals" or die "rename: $!";
ok($real->wait_for_log(1, qr/update rejected \(storage_full\)/), 'then the server has no room');
$fed->configure('federated.max_storage' => 0);

ok($fed->wait_for_status($session, 'completed'), 'the session completes when both are mended');
is($fed->events($session, 'participant_dropped'), 0, 'without a drop-out');
is(slurp_file("$dir/runs"), "run\nrun\n", 'and with one run of the trainer for the round, and one for the evaluation');
$real->end('TERM', 1);

# Its owner tightens the policy while a result is kept.
my @options = ('--accept', "$name:10", '--train',
	'cp "$FED_MODEL" "$FED_UPDATE"; echo \'{"num_samples": 10}\' > "$FED_RESULT"');
$fed->configure('federated.max_storage' => '1MB');
$real->run(1, @options);
$session = $fed->start_session($workload, 1, min_participants => 1);
ok($fed->wait_for("count(*) > 0 FROM federated.rejections WHERE session_id = '$session'"), 'another result is kept');
$real->end('TERM', 1);
$fed->configure('federated.max_storage' => 0);
append_to_file("$dir/policy.json", '{"min_cohort": 2}');
$real->run(1, @options, '--policy', "$dir/policy.json");
ok($fed->wait_for_status($session, 'failed'), 'and not sent if the policy has come to forbid it');
like($real->log_of(1), qr/declined, the policy requires a cohort of at least 2/, 'which the Island says');
$real->end('TERM', 1);

done_testing();
