# How an Island's process ends, and what it says then: with its session, with one that is deleted, in the middle of work.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('ends', islands => 0);
my $workload = $fed->new_workload;
my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
my $real = FederatedTest::Processes->new($fed);
$fed->add_island(1);

my $good = 'cp "$FED_MODEL" "$FED_UPDATE"; echo \'{"num_samples": 10}\' > "$FED_RESULT"';

# run(TRAINER, OPTION...): Island 1 in the background.
sub run
{
	my ($trainer, @options) = @_;
	$real->run(1, '--train', $trainer, '--accept', "$name:10", @options);
	return;
}

sub start_session { return $fed->start_session($workload, 1, min_participants => 1, @_); }

# A trainer may be silent for longer than the session waits: fed speaks as often as the session needs it.
my $trained = $fed->node->basedir . '/trained';
run("echo at it >&2; until [ -e '$trained' ]; do sleep 0.1; done; $good", '--heartbeat', 3600, '--exit-when-done');
$real->wait_for_log(1, qr/ready/);
my $session = start_session(heartbeat_timeout => 30);
$real->wait_for_log(1, qr/at it/);
my $before = $fed->sql('SELECT last_seen FROM federated.heartbeats');
ok($fed->wait_for("last_seen > '$before' FROM federated.heartbeats"), 'a session that bears little silence hears from an Island that trains for long');
append_to_file($trained, '');
ok($fed->wait_for_status($session, 'completed'), 'and completes');
is($real->wait_for_end(1), 0, 'whose process ends with it');
like($real->log_of(1), qr/ fed: test: completed$/m, 'and says so');
is(join(' ', grep { /delta|safetensors/ } glob($real->state_of(1) . '/*')), '', 'and leaves no model on the disk');

# A laptop that sleeps, and its Island wakes up to a session that has gone on without it.
run('echo asleep >&2; sleep 60', '--exit-when-done');
$session = start_session(heartbeat_timeout => 600);
$real->wait_for_log(1, qr/asleep/);
kill 'STOP', $real->pid(1);
$fed->silence($session, $fed->island(1));
ok($fed->wait_for_status($session, 'failed'), 'an Island that sleeps is dropped');
kill 'CONT', $real->pid(1);
is($real->wait_for_end(1), 1, 'and gives up when it wakes');
like($real->log_of(1), qr/the round is over for this Island: sent no heartbeat for more than 600 s/, 'with the reason');

# A creator cancels the session in the middle of a task.
run('echo busy >&2; sleep 600', '--heartbeat', 1, '--exit-when-done');
$session = start_session(heartbeat_timeout => 600);
$real->wait_for_log(1, qr/busy/);
$fed->sql("SELECT federated_cancel_session('$session')");
$real->wait_for_end(1);
like($real->log_of(1), qr/round 1: the session was cancelled/, 'an Island says that its session was cancelled');

# One that fails says why.
run('exit 7', '--exit-when-done');
$session = start_session();
is($real->wait_for_end(1), 1, 'a session that fails is told by the exit status');
like($real->log_of(1), qr/: failed, 1 of 1 participants have dropped out \(island-1: the trainer exited with status 7\)$/m, 'and in words');

# What is wrong with its files is told, but not where they are.
run('mkdir "$FED_RESULT"', '--exit-when-done');
$session = start_session();
is($real->wait_for_end(1), 1, 'a result that cannot be read ends a session of one Island');
like($fed->reason($session), qr{\(island-1: FED_RESULT is not a readable file\)$}, 'whose reason names the file, not its place');

# What a shell makes of a variable that is not set, and other slips: a few lines, with the message among them.
for my $case ([ qr/^fed: --accept requires a workload name, not ""$/m, '--accept', '' ],
	[ qr/^fed: --only requires a workload name, not ""$/m, '--only', '' ],
	[ qr/^fed: unknown option --acept; did you mean --accept\?\nusage: fed island run .*\n +fed island step .*\nfed island run --help shows all options\.$/, '--acept', 'x' ],
	[ qr/^fed: specify --host-id and exactly one of/, '--host-id', '' ])
{
	my ($message, @options) = @$case;
	my ($out, $err) = run_command([ 'fed', 'island', 'run', '--train', 'true', @options ]);
	like($err, $message, "@options is refused");
	cmp_ok(scalar(split(/\n/, $err)), '<', 5, 'briefly');
}
like((run_command([ 'fed', 'session', 'list', '--every' ]))[1], qr/^fed: unknown option --every\nusage: fed session list \[--all\]\nfed session list --help shows all options\.$/,
	'so is an option of a command that has none');
like((run_command([ 'fed', 'session', 'start', 'x', '--workload', 'x', '--rounds', '9' x 20 ]))[1], qr/^fed: --rounds must be an integer of at least 0, not "9{20}"$/,
	'and a number that no computer takes');
{
	local @ENV{qw(PGHOST PGPORT PGDATABASE PGUSER)} = ($fed->node->host, $fed->node->port, 'postgres', 'postgres');
	for my $verb (qw(watch cancel delete))
	{
		like((run_command([ 'fed', 'session', $verb, 'nothing' ]))[1], qr/^fed: could not $verb the session: .*\n +hint: "fed session list" shows the name and id of each session$/,
			"$verb of an unknown session says where names and ids are listed");
	}
}

# Where no process may stay: it does what is due, says when it is back, and is not missed until then.
my @step = ('fed', 'island', 'step', '--interval', 600, '--host-id', 'island-1', '--state-dir', $real->state_of(1), '--accept', "$name:10", '--train', $good);
for my $round (0 .. 3)
{
	local @ENV{qw(PGHOST PGPORT PGDATABASE PGUSER)} = ($fed->node->host, $fed->node->port, 'postgres', 'island_1');
	$fed->wait_for("count(*) = $round AND bool_or(state = 'open') FROM federated.rounds WHERE session_id = '$session'") if $round > 0;
	ok(run_log(\@step), "step $round ends");
	is($fed->sql('SELECT round(extract(epoch FROM federated.last_heard(id) - clock_timestamp()), -2) FROM federated.islands'), 600, 'and is expected back');
	$session = $fed->start_session($workload, 2, min_participants => 1, heartbeat_timeout => 5) if $round == 0;
}
ok($fed->wait_for_status($session, 'completed'), 'a step for each round, and one for the evaluation, do a session');

# One that starts too early finds the one before at work.
my $step = sub {
	local @ENV{qw(PGHOST PGPORT PGDATABASE PGUSER)} = ($fed->node->host, $fed->node->port, 'postgres', 'island_1');
	my ($out, $err) = run_command([ @step, @_ ]);
	return ($? >> 8, $err);
};
run($good);
$real->wait_for_log(1, qr/ready[^\n]*\n\z/);
my ($status, $said) = $step->();
is($status, 0, 'a step beside another one is no failure');
like($said, qr/nothing to do: the state directory .* is in use by process/, 'and says what is at work');
$real->end('TERM', 1);

# A session that is not there yet, or not for this Island, is waited for.
run($good, '--once', '00000000-0000-4000-8000-000000000000');
ok($real->wait_for_log(1, qr/session 00000000-0000-4000-8000-000000000000 does not exist or does not include this Island; waiting for it/),
	'a session that is not there is named');
$real->end('TERM', 1);

# One that was there and is deleted will not come back.
my $go_on = $fed->node->basedir . '/go-on';
run("echo up to here >&2; until [ -e '$go_on' ]; do sleep 0.1; done; $good", '--heartbeat', 600, '--exit-when-done');
$session = start_session(heartbeat_timeout => 600);
$real->wait_for_log(1, qr/up to here/);
$fed->sql("SELECT federated_cancel_session('$session')");
$fed->sql("SELECT federated_delete_session('$session')");
append_to_file($go_on, '');
is($real->wait_for_end(1), 1, 'an Island does not wait for a session that was deleted');
like($real->log_of(1), qr/session \Q$session\E was deleted/, 'and says so');

# A creator's command that is interrupted says what it leaves.
$session = start_session(min_participants => 9);
my $model = $fed->node->basedir . '/model';
open(my $file, '>:raw', $model) or die "$model: $!";
print $file FederatedTest::model(1000);
close $file;
local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($fed->node->host, $fed->node->port, 'postgres');
interrupted(qr/^fed: stopped watching; the session continues$/m, 'session', 'watch', $session);
$fed->node->stop;
($status, $said) = $step->('--interval', 1);
is($status, 3, 'a step does not wait for long for a server that is away');
like($said, qr/hint: the coordinator is unreachable; the next "fed island step" will resume the work$/m, 'and says what comes next');
interrupted(qr/^fed: could not import the model: stopped on request\n +hint: run the same command again/m, 'model', 'import', $name, $model);

# interrupted(PATTERN, ARGUMENT...): what fed says when it is asked to stop in the middle of a command.
sub interrupted
{
	my ($pattern, @command) = @_;
	my ($out, $err) = ('', '');
	my $process = IPC::Run::start([ 'fed', @command ], '>', \$out, '2>', \$err, IPC::Run::timeout(60));
	$process->pump until length "$out$err";    # it is in the middle of it
	$process->signal('TERM');
	$process->finish;
	like($err, $pattern, "an interrupted fed $command[0] $command[1] says so");
	return;
}

done_testing();
