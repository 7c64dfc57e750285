# Trainers that stay in memory: the two that the manual prints learn together with one that is
# started for each task; a worker does rounds of secure aggregation; what it keeps follows its updates.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('worker', islands => 0);
my $node = $fed->node;
my $base = $node->basedir;
my $real = FederatedTest::Processes->new($fed);
$fed->add_island($_) for 1 .. 3;

# The manual's programs, from wherever it has them.
sub printed
{
	my ($language) = @_;
	for my $page ('README.md', glob 'docs/*.md docs/examples/*.md')
	{
		my ($text) = map { $_ // () } slurp_file($page) =~ /^```$language\n((?:(?!^```).)*"fed": "done".*?)^```$/ms;
		return $text if defined $text;
	}
	die "the manual has no worker in $language";
}

# y = 2 a - b, seen by each Island at other places.
sub table
{
	my ($island) = @_;
	my $path = "$base/$island.csv";
	append_to_file($path, join '', map { my ($a, $b) = (sin($_ * $island), cos(3 * $_ + $island)); "$a,$b," . (2 * $a - $b) . "\n" } 1 .. 50);
	return $path;
}

my $header = '{"w":{"dtype":"F32","shape":[2],"data_offsets":[0,8]}}';
my $model = unpack 'H*', pack('Q<', length $header) . $header . pack('f<2', 0, 0);
my $workload = $fed->sql("SELECT federated_create_workload('line')");
$fed->sql("SELECT federated_import_model($workload, '\\x$model')");

append_to_file("$base/worker.py", printed('python'));
append_to_file("$base/worker.R", printed('r'));
my $python = "/usr/bin/python3 $base/worker.py";
my $r = system('Rscript -e "library(jsonlite)" >/dev/null 2>&1') == 0 ? "Rscript $base/worker.R" : $python;
diag('no Rscript with jsonlite here: the worker in R is not tried') if $r eq $python;
$real->run(1, '--accept', 'line:50', '--worker', "echo started >>$base/starts; exec $python " . table(1));
$real->run(2, '--accept', 'line:50', '--worker', "$r " . table(2));
# The same program as a trainer of one task.
$real->run(3, '--accept', 'line:50', '--train', 'python3 -c "import json, os; print(json.dumps(dict(os.environ)))" | ' . "$python " . table(3));
my $session = $fed->start_session($workload, 10, local_epochs => 20, learning_rate => 0.5);
ok($fed->wait_for_status($session, 'completed'), 'a session of workers and a trainer completes') or diag($fed->reason($session));
cmp_ok($fed->sql("SELECT max(abs(w - e)) FROM unnest((SELECT federated.read_slice(v.relation, v.id, 0, 8)::real[] FROM federated.model_versions m
	JOIN federated.sessions s ON s.result_version_id = m.id JOIN federated.vectors v ON v.id = m.vector_id WHERE s.id = '$session')) WITH ORDINALITY t(w, i)
	JOIN (VALUES (1, 2.0), (2, -1.0)) x(i, e) USING (i)"), '<', 0.01, 'and has learned what the data have in common');
is(slurp_file("$base/starts"), "started\n", 'ten rounds and an evaluation took one start');
$real->end('TERM', 1 .. 3);

# A worker that counts rounds in what it keeps, says them as a metric, and fails in the round that is given.
my $counting = "/usr/bin/python3 $base/counting.py";
append_to_file("$base/counting.py", <<'PYTHON');
import json, os, struct, sys
for line in sys.stdin:
    files = json.loads(line)
    path = os.path.join(files["FED_STATE"], "rounds")
    rounds = int(open(path).read()) if os.path.exists(path) else 0
    model = open(files["FED_MODEL"], "rb").read()
    if "FED_STATE_NEXT" in files:
        open(os.path.join(files["FED_STATE_NEXT"], "rounds"), "w").write(str(rounds + 1))
        open(files["FED_UPDATE"], "wb").write(model[:-8] + struct.pack("<2f", rounds, 1))
    json.dump({"num_samples": 10, "evaluation": {"loss": rounds}}, open(files["FED_RESULT"], "w"))
    fails = files["FED_ROUND"] in sys.argv[1:]
    print(json.dumps({"fed": "failed", "message": "a secret"} if fails else {"fed": "done"}), flush=True)
PYTHON

$real->run(1, '--worker', "$counting 2");
$real->run($_, '--worker', $counting) for 2, 3;
$session = $fed->start_session($workload, 3);
ok($fed->wait_for_status($session, 'completed'), 'a session completes in which a worker fails') or diag($fed->reason($session));
is( $fed->sql("SELECT string_agg(u.metrics #>> '{evaluation,loss}', ' ' ORDER BY r.id) FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
	JOIN federated.islands i ON i.id = u.island_id WHERE r.session_id = '$session' AND i.host_id = 'island-1'"),
	'0 1 2', 'what a worker keeps lacks the round whose update was not accepted');
like($real->log_of(1), qr/the trainer failed: a secret/, 'why it failed is in the log');
is($fed->sql("SELECT count(*) FROM federated.tasks WHERE reason LIKE '%secret%'"), 0, 'and not on the server');
$real->end('TERM', 1 .. 3);

# Secure aggregation asks no more of it.
for my $island (1 .. 3)
{
	my ($out) = run_command([ 'fed', 'island', 'keygen', "$base/$island.identity" ]);
	my ($key) = $out =~ /^([0-9a-f]{64})$/m;
	$fed->sql("SELECT federated_enroll_identity('island-$island', '\\x$key')");
	run_command([ 'fed', 'island', 'trust', "$base/trust", "island-$island", $key ]);
}
$real->run($_, '--identity', "$base/$_.identity", '--trust', "$base/trust", '--worker', $counting) for 1 .. 3;
$session = $fed->start_session($workload, 3, secure_aggregation => \1, secagg_sample_cap => 100, contribution => \0, min_updates => 3,
	max_participants => 3, secagg_metric_bounds => { evaluation => { loss => 10 } });
ok($fed->wait_for_status($session, 'completed'), 'workers do a session with secure aggregation') or diag($fed->reason($session));
is($fed->sql("SELECT string_agg(round((evaluation ->> 'loss')::numeric, 3)::float8::text, ' ' ORDER BY id) FROM federated_api.rounds WHERE session_id = '$session'"),
	'0 1 2 3', 'evaluation included, and what they keep follows');
$real->end('TERM', 1 .. 3);
$node->stop;

done_testing();
