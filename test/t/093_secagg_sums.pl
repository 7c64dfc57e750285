# Islands with their own trainer never unmask two sums of one model whose difference is a single update.
use strict;
use warnings;

use FederatedTest;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(usleep);

my $fed = FederatedTest->new('sums', islands => 0, parameters => 10);
my $node = $fed->node;
my $base = $node->basedir;
my %pids;

$fed->add_island($_) for 1 .. 4;
my $workload = $fed->new_workload(map { $fed->island($_) } 1 .. 4);
my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");

# Files steer the trainer: "rows" is its digest of the rows, and "fail-N" makes an Island fail after sharing.
append_to_file("$base/trainer.py", <<'PYTHON');
import json, os, struct, sys, time
raw = open(os.environ["FED_MODEL"], "rb").read()
start = 8 + struct.unpack("<Q", raw[:8])[0]
island = int(os.environ["FED_HOST_ID"].split("-")[1])
while os.path.exists(f"{sys.argv[1]}/hold-{island}"):
    time.sleep(0.05)
if os.path.exists(f"{sys.argv[1]}/fail-{island}"):
    sys.exit(1)
step = json.load(open(os.environ["FED_TASK"]))["config"]["hyperparameters"]["step"]
open(os.environ["FED_UPDATE"], "wb").write(raw[:start] + struct.pack("<10f", *[step * island] * 10))
result = {"num_samples": 10 * island, "update": "delta"}
if os.path.exists(f"{sys.argv[1]}/rows"):
    result["rows_digest"] = open(f"{sys.argv[1]}/rows").read()
json.dump(result, open(os.environ["FED_RESULT"], "w"))
PYTHON

sub run
{
	my ($island, $has_identity) = @_;
	my $pid = fork // die "fork: $!";
	if ($pid == 0)
	{
		local @ENV{qw(PGHOST PGPORT PGUSER PGDATABASE)} = ($node->host, $node->port, "island_$island", 'postgres');
		open STDERR, '>>', "$base/$island.log";
		open STDOUT, '>&', \*STDERR;
		exec 'fed', 'island', 'run', '--host-id', "island-$island", '--train', "/usr/bin/python3 -S $base/trainer.py $base",
		  '--state-dir', "$base/state-$island", '--heartbeat', '0.5', '--accept', "$name:" . 10 * $island,
		  $has_identity ? ('--identity', "$base/$island.identity", '--trust', "$base/trust") : ();
	}
	$pids{$island} = $pid;
	return;
}

sub stop
{
	my @islands = @_;
	for my $island (@islands)
	{
		kill 'TERM', $pids{$island};
		waitpid delete $pids{$island}, 0;
	}
	return;
}

END { kill 'KILL', values %pids; }

# Each session takes another step, so that no two results are the same model.
my $step = 0;

sub start
{
	my ($count, %config) = @_;
	return $fed->start_session($workload, 1, secure_aggregation => \1, min_participants => $count, min_updates => 3,
		islands => [ map { "island-$_" } 1 .. $count ], hyperparameters => { step => ++$step / 64 }, base_version => '1',
		make_current => 'never', contribution => \0, secagg_metrics => 'none', %config);
}

# Returns "completed", or the reason for which the session has failed.
sub outcome
{
	my ($session) = @_;
	$fed->wait_for("finished_at IS NOT NULL FROM federated.sessions WHERE id = '$session'");
	return $fed->sql("SELECT status FROM federated.sessions WHERE id = '$session'") eq 'completed' ? 'completed' : $fed->reason($session);
}

sub newest { return $fed->sql("SELECT max(version) FROM federated.model_versions WHERE workload_id = $workload AND status = 'ready'"); }

# Unlike a declined task, this refusal is only logged.
sub refusals_to_sign { return scalar grep { slurp_file("$base/$_.log") =~ /round 1: secure aggregation C5/ } 1 .. 3; }

sub set_rows
{
	my ($digest) = @_;
	unlink "$base/rows";
	append_to_file("$base/rows", $digest);
	return;
}

# Without identity keys
run($_, 0) for 1 .. 4;
is(outcome(start(4)), 'completed', 'four Islands without keys sum version 1');
stop(1 .. 4);
run($_, 0) for 1 .. 4;
is(outcome(start(4)), 'completed', 'they recognise each other after a restart, and repeat that sum');
like(outcome(start(3)), qr/C5: .* other Islands \(4 then, 3 now\)/, 'three of them decline');
set_rows('new');
like(outcome(start(3)), qr/C5: .* other Islands/, 'unknown rows may have been any rows');
stop(1 .. 4);

# With identity keys
for my $island (1 .. 4)
{
	my ($key) = (run_command([ 'fed', 'island', 'keygen', "$base/$island.identity" ]))[0] =~ /^([0-9a-f]{64})$/m;
	$fed->sql("SELECT federated_enroll_identity('island-$island', '\\x$key')");
	run_command([ 'fed', 'island', 'trust', "$base/trust", "island-$island", $key ]);
}
run($_, 1) for 1 .. 4;
my @model = (base_version => newest());
is(outcome(start(4, @model, secagg_sample_cap => 128)), 'completed', 'another version is a way forward');
is(outcome(start(4, @model, secagg_sample_cap => 1000)), 'completed', 'a cap that cuts nobody may change');
like(outcome(start(4, @model, secagg_sample_cap => 5)), qr/C5: .* other weights; set secagg_sample_cap to 1000/,
	'a cap that changes the weights may not');

like(outcome(start(3, @model)), qr/C6: the session excludes a verified site.*--group island-1,island-2,island-3/,
	'a session without a trusted Island is declined');
command_fails_like([ 'fed', 'island', 'trust', "$base/trust", '--group', ',' ], qr/separated by commas/, 'a group needs names');
command_ok([ 'fed', 'island', 'trust', "$base/trust", '--group', 'island-3,island-1,island-2,island-1' ], 'the owners confirm the group');
like(outcome(start(3, @model)), qr/C5: .* other Islands/, 'that allows no second sum of the same rows');
set_rows('newer');
is(outcome(start(3, @model)), 'completed', 'but one of other rows');

# The restart that masked_limit prints
@model = (base_version => newest(), hyperparameters => { step => 2000 });
my ($range) = outcome(start(4, @model)) =~ /exceeded the derived range.*secagg_range to (\d+)/;
is(outcome(start(4, @model, secagg_range => 0 + $range)), 'completed', 'a round that has exceeded its range is repeated with a wider one');

# A drop-out after the others have masked their updates
append_to_file("$base/$_-4", '') for qw(hold fail);
my $session = start(4, @model, secagg_range => 0 + $range);
$fed->wait_for("count(*) = 3 FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id"
	. " WHERE r.session_id = '$session' AND u.state = 'accepted'");
unlink "$base/hold-4";
my $deadline = time() + $PostgreSQL::Test::Utils::timeout_default;
usleep(50_000) while refusals_to_sign() < 2 && time() < $deadline;
# Three shares are enough, so one Island may not have been asked to unmask the earlier sum.
cmp_ok(refusals_to_sign(), '>=', 2, 'the others refuse to sign the smaller sum');
is($fed->sql("SELECT state FROM federated.secagg_progress WHERE session_id = '$session'"), 'agree', 'so nobody is asked for shares');
$fed->sql("SELECT federated_cancel_session('$session')");
is(outcome(start(4, base_version => newest())), 'completed', 'the first sum of a model survives that drop-out');

append_to_file("$base/state-$_/secagg/summed", "rubbish\n") for 1 .. 3;
like(outcome(start(3, base_version => newest())), qr/C19: could not read/, 'an Island that cannot read its history declines');

stop(1 .. 4);
$node->stop;
done_testing();
