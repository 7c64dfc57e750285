# Coordinators in a tree: each region is an Island of the coordinator above, and what its own Islands make together is its
# update. Each of the processes in it is killed in the middle of a round, and nothing is trained or counted twice.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Region;
use List::Util qw(max);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time usleep);

use constant { ROUNDS => 5, ISLANDS => $ENV{FEDERATED_TEST_SLOW} ? 50 : 4 };

# Islands 1 and 2 of the coordinator above are the regions; the others train without a tree what those of the regions do.
my $upper = FederatedTest->new('upper', islands => 2 + 2 * ISLANDS, conf => 'max_connections = 150');
my ($one, $two, @flat) = $upper->islands;
$flat[$_]{number} = 1 + $_ for 0 .. $#flat;
my $north = FederatedTest::Region->new('north', $upper, 1, islands => ISLANDS, conf => 'max_connections = 100');
my $south = FederatedTest::Region->new('south', $upper, 2, islands => ISLANDS, first => 1 + ISLANDS, conf => 'max_connections = 100');
my @regions = ($north, $south);
my $workload = $upper->new_workload($one, $two);
$_->new_workload for @regions;

sub weights
{
	my ($session) = @_;
	return unpack 'f<*', pack 'H*',
	  $upper->sql("SELECT encode(federated_model_slice(result_version_id, 0), 'hex') FROM federated.sessions WHERE id = '$session'");
}

# The largest difference between the results of two sessions.
sub difference
{
	my @one = weights($_[0]);
	my @other = weights($_[1]);
	return max(map { abs($one[$_] - $other[$_]) } 0 .. $#one);
}

# Until half of a region's Islands have sent their updates of a round, and the others have not.
sub begin_round
{
	my ($region, $session, $round) = @_;
	my @late = ($region->islands)[ ISLANDS / 2 .. ISLANDS - 1 ];

	$_->{waits} = $round for @late;
	FederatedTest::Region::work_until($upper, "current_round = $round FROM federated.sessions WHERE id = '$session'", @regions);
	$region->wait_for_round($region->session_for($session), $round);
	1 while $region->work;
	delete $_->{waits} for @late;
	return;
}

# What one region has sent is in, and the round does not wait for the other one any longer.
sub close_with
{
	my ($region, $session) = @_;
	FederatedTest::Region::work_until($upper, "EXISTS (SELECT FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
		WHERE r.session_id = '$session' AND r.state = 'open' AND u.state = 'accepted')", $region);
	$upper->pass_deadline($session);
	return;
}

# An Island has no time in one round, with regions and without.
($north->islands)[-1]{declines} = $flat[ ISLANDS - 1 ]{declines} = 4;
my $flat = $upper->start_session($upper->new_workload(@flat), ROUNDS, min_participants => 2 * ISLANDS);
$upper->play($flat, @flat);
$_->close for @flat;

my $began = time();
$_->run for @regions;
my $tree = $upper->start_session($workload, ROUNDS, min_participants => 2);
begin_round($north, $tree, 2);
$north->restart_killed;
begin_round($north, $tree, 3);
$north->end('KILL');
$north->run;
begin_round($south, $tree, 4);
$upper->restart_killed;
ok(FederatedTest::Region::play($upper, $tree, @regions), 'a session of two regions ends');
is($upper->status($tree), 'completed', 'with the coordinator of one killed, its "fed", and the coordinator above');
note(sprintf '2 regions of %d Islands, %d rounds, 3 crashes: %.1f s', ISLANDS, ROUNDS, time() - $began);
cmp_ok(difference($tree, $flat), '<', 1e-6, 'its model is that of the same Islands without regions');
is($upper->sql("SELECT string_agg(total_samples::text, ' ' ORDER BY id) FROM federated_api.rounds WHERE session_id = '$tree'"),
	$upper->sql("SELECT string_agg(total_samples::text, ' ' ORDER BY id) FROM federated_api.rounds WHERE session_id = '$flat'"),
	'as many samples are behind each round');
is($_->sql("SELECT string_agg(concat_ws(' ', round_no, kind, state), ', ' ORDER BY id) FROM federated.rounds WHERE session_id = '" . $_->session_for($tree) . "'"),
	join(', ', map({ "$_ train closed" } 1 .. ROUNDS), ROUNDS . ' evaluate closed'), 'a region trained each round once')
  for @regions;
is((split /\|/, $_->result($_->session_for($tree)))[1], (split /\|/, $upper->result($tree))[1], 'and publishes the model of all') for @regions;

# A region whose coordinator is away is a drop-out, and back in the next round. Credits are paid on both levels.
delete(($north->islands)[-1]{declines});
$_->end('TERM'), $_->sql("SELECT federated_grant_credits('region', 1000, 'a budget')") for @regions;
$_->run(price => { per_round => 1 }, max_participants => ISLANDS) for @regions;
$tree = $upper->start_session($workload, 3, min_participants => 2, max_participants => 2, price => { per_round => 10 });
begin_round($north, $tree, 2);
$north->kill_server;
close_with($south, $tree);
$upper->wait_for_round($tree, 3);
$north->node->start;
$north->wait_for_round($north->session_for($tree), 3);
FederatedTest::Region::play($upper, $tree, @regions);
is($upper->status($tree), 'completed', 'a region that is away stops nobody');
is($upper->sql("SELECT string_agg(i.host_id, ' ' ORDER BY r.round_no, i.host_id) FROM federated.rounds r JOIN federated.updates u ON u.round_id = r.id
		JOIN federated.islands i ON i.id = u.island_id WHERE r.session_id = '$tree' AND r.kind = 'train' AND u.state = 'accepted'"),
	'island-1 island-2 island-2 island-1 island-2', 'it is out of one round');
is($north->sql("SELECT string_agg(state, ' ' ORDER BY id) FROM federated.rounds WHERE kind = 'train' AND session_id = '" . $north->session_for($tree) . "'"),
	'closed abandoned closed', 'which its Islands do not go on with');
is($upper->sql("SELECT string_agg(holder || ' ' || balance, ', ' ORDER BY holder) FROM federated.accounts WHERE kind = 'island' AND holder IN ('island-1', 'island-2')"),
	'island-1 20000000, island-2 30000000', 'regions are paid for their updates');
is($north->sql("SELECT sum(balance) FROM federated.accounts WHERE kind = 'island'"), 2_000_000 * ISLANDS, 'and pay their Islands');
is($_->sql('SELECT count(*) FROM federated_audit_ledger()'), '0', 'all books balance') for $upper, @regions;

# One that was away at the end gets the model when it is back. The Islands of the other one find it worse than what they began with.
$_->{report} = sub { '{"evaluation":{"loss":' . ($_[0]{kind} eq 'evaluate' ? 2 : 1) . '}}' } for $south->islands;
$tree = $upper->start_session($workload, 1, min_participants => 2);
FederatedTest::Region::work_until($upper, "EXISTS (SELECT FROM federated.rounds WHERE session_id = '$tree' AND kind = 'evaluate')", @regions);
$north->end('KILL');
close_with($south, $tree);
FederatedTest::Region::play($upper, $tree, $south);
$north->run;
is($north->status(FederatedTest::Region::play($upper, $tree, $north) && $north->session_for($tree)), 'completed', 'a region that missed the evaluation ends with the others');
is((split /\|/, $north->result($north->session_for($tree)))[1], (split /\|/, $upper->result($tree))[1], 'and publishes the same model');

like($south->reason($south->session_for($tree)), qr/the score of the version that training began with: loss 2 instead of 1/, 'and each says what its Islands think of it');

# What a region cannot do is refused with the reason, and nothing begins there.
$tree = $upper->start_session($workload, 1, min_participants => 2, algorithm => 'scaffold');
ok($upper->wait_for_status($tree, 'failed'), 'regions have no part in SCAFFOLD');
like($upper->reason($tree), qr/island-1: a regional coordinator does not support the gradient correction/, 'and say so');

# The end above is the end below.
$tree = $upper->start_session($workload, 3, min_participants => 2);
begin_round($north, $tree, 1);
$upper->sql("SELECT federated_cancel_session('$tree')");
ok($_->wait_for_status($_->session_for($tree), 'cancelled'), 'a cancelled session is cancelled in the regions') for @regions;
$_->end('TERM') for @regions;

done_testing();
