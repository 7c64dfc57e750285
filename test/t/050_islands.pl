# Real Islands: processes of "fed island run", each as its own database role, with trainers that
# work, fail, hang, write nonsense, or are too slow; and Islands that are killed.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('islands', islands => 0);
my $node = $fed->node;
my $workload = $fed->new_workload;
my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
my $real = FederatedTest::Processes->new($fed);
my $session;
$fed->add_island($_) for 1 .. 3;

# What a trainer does that learns nothing: the weights it got, and how many samples.
my $good = 'cp "$FED_MODEL" "$FED_UPDATE"; echo \'{"num_samples": 10, "evaluation": {"loss": 0.5}}\' > "$FED_RESULT"';

# run(NUMBER, TRAINER, OPTION...): an Island in the background.
sub run
{
	my ($island, $trainer, @options) = @_;
	$real->run($island, '--train', $trainer, '--accept', "$name:10", '--journal', $real->state_of($island) . '.journal', @options);
	return;
}

# Real Islands do not wait for us: the session may be further already.
sub reach_round
{
	my ($number) = @_;
	return $fed->wait_for("current_round >= $number FROM federated.sessions WHERE id = '$session'");
}

# Updates that count in the session, under one more condition.
sub updates
{
	my ($condition) = @_;
	return $fed->sql("SELECT count(*) FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id"
		  . " JOIN federated.islands i ON i.id = u.island_id WHERE r.session_id = '$session' AND r.kind = 'train'"
		  . " AND u.state = 'accepted' AND $condition");
}

sub reason_of
{
	my ($island) = @_;
	return $fed->sql("SELECT t.reason FROM federated.tasks t JOIN federated.islands i ON i.id = t.island_id"
		  . " JOIN federated.rounds r ON r.id = t.round_id WHERE r.session_id = '$session' AND i.host_id = 'island-$island'"
		  . " AND t.state IN ('declined', 'dropped') ORDER BY r.id LIMIT 1");
}

# One is killed in the middle of training and comes back.
run($_, "sleep 0.3; $good") for 1 .. 3;
# (PostgreSQL writes that hyperparameter as an integer of 301 digits.)
$session = $fed->start_session($workload, 4, hyperparameters => { huge => 1e300 });
reach_round(2);
$real->end('KILL', 2);
run(2, $good);
ok($fed->wait_for_status($session, 'completed'), 'an Island that was killed and came back is in');
is(updates('true'),
	'12', 'with every round of every Island, once each');
like(slurp_file($real->state_of(1) . '.journal'), qr/"event":"sending".*"digest"/, 'what was sent is in the journal');

# The server restarts under them.
$session = $fed->start_session($workload, 3);
reach_round(2);
$node->restart;
ok($fed->wait_for_status($session, 'completed'), 'a restart of the server is survived');

# It is away while an Island trains, which goes on and looks again, and once more when that sends.
$real->end('TERM', 1 .. 3);
my $go = $node->basedir . '/go';
run(1, "echo up to here >&2; until [ -e '$go' ]; do sleep 0.1; done; $good");
$session = $fed->start_session($workload, 1, min_participants => 1, islands => ['island-1']);
$real->wait_for_log(1, qr/up to here/);
$node->restart;
$fed->wait_for("EXISTS (SELECT FROM pg_stat_activity WHERE usename = 'island_1')");
$node->stop;
append_to_file($go, '');
ok($real->wait_for_log(1, qr/up to here.*; trying again/s), 'an Island that cannot send its update tries again');
$node->start;
ok($fed->wait_for_status($session, 'completed'), 'until the server is there');
$real->end('TERM', 1);

# Trainers that fail, hang or write nonsense: declined, with the reason.
my %broken = (
	'exit 7' => qr/exited with status 7/,
	'sleep 60' => qr/timed out after 1 s/,
	'echo "{}" > "$FED_RESULT"' => qr/num_samples/,
	'echo nonsense > "$FED_UPDATE"; echo \'{"num_samples": 1}\' > "$FED_RESULT"' => qr/safetensors|truncated|shorter|short|header/i,
);
run(1, $good);
run(2, $good);
for my $trainer (sort keys %broken)
{
	run(3, $trainer, '--train-timeout', $trainer =~ /sleep/ ? '1' : '60');
	$session = $fed->start_session($workload, 1);
	ok($fed->wait_for_status($session, 'completed'), "a session completes beside the trainer: $trainer");
	like(reason_of(3), $broken{$trainer}, 'whose reason is in the books');
	$real->end('TERM', 3);
}

# What a trainer says of its failure is told only if the data's owner wants that.
append_to_file($node->basedir . '/talks.json', '{"share_trainer_errors": true}');
for my $case ([ qr/^the trainer exited with status 7$/ ],
	[ qr/^the trainer exited with status 7: out of memory$/, '--policy', $node->basedir . '/talks.json' ])
{
	my ($reason, @options) = @$case;
	run(3, 'echo out of memory >&2; exit 7', @options);
	$session = $fed->start_session($workload, 1);
	$fed->wait_for_status($session, 'completed');
	like(reason_of(3), $reason, @options ? 'unless the policy allows that' : 'the last words of a trainer stay there');
	$real->end('TERM', 3);
}

# Too slow: dropped at the deadline, back in the next round.
my $late = $node->basedir . '/late';
run(3, "[ \$FED_ROUND = 1 ] && until [ -e '$late' ]; do sleep 0.1; done; $good");
$session = $fed->start_session($workload, 2);
$fed->wait_for("count(*) = 2 FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id WHERE r.session_id = '$session' AND u.state = 'accepted'");
$fed->pass_deadline($session);
reach_round(2);
append_to_file($late, '');
ok($fed->wait_for_status($session, 'completed'), 'a session completes without a straggler');
is(reason_of(3), 'missed the deadline', 'which is dropped');
is(updates("r.round_no = 2 AND i.host_id = 'island-3'"),
	'1', 'and is back in the next round');

# Only the second missed deadline in a row is worth a warning.
$real->end('TERM', 3);
run(3, "[ \$FED_ROUND -lt 3 ] && touch '$late'\$FED_ROUND && sleep 600; $good");
$session = $fed->start_session($workload, 3);
for my $round (1, 2)
{
	$fed->wait_for("count(*) = 2 FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id"
		  . " WHERE r.session_id = '$session' AND r.round_no = $round AND t.state = 'done'"
		  . " AND (pg_stat_file('$late$round', true)).size = 0");
	unlike($real->log_of(3), qr/last two rounds/, "no warning before deadline $round");
	$fed->pass_deadline($session);
}
$fed->wait_for_status($session, 'completed');
like($real->log_of(3), qr/round 2: this Island missed the deadline of its last two rounds.*higher round_timeout/,
	'a repeated straggler tells its operator the remedy');
$real->end('TERM', 3);
run(3, $good);

# Two of three gone: failed, with the reason.
$session = $fed->start_session($workload, 1000);
reach_round(2);
$real->end('KILL', 2, 3);
$fed->wait_for("count(*) <= 2 FROM pg_stat_activity WHERE usename IN ('island_2', 'island_3')");    # those of this test
$fed->silence($session, $fed->island(2), $fed->island(3));
ok($fed->wait_for_status($session, 'failed'), 'two of three Islands gone: the session fails');
like($fed->reason($session), qr/^2 of 3 participants have dropped out/, 'and says why');
$real->end('TERM', 1);
unlike($real->log_of(1), qr/password/i, 'no log speaks of passwords');
$node->stop;

done_testing();
