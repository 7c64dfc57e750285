# The members of a group take turns with one trainer, and share nothing else.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use JSON::PP;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('turns', islands => 0);
my $workload = $fed->new_workload;
my $real = FederatedTest::Processes->new($fed);
my $dir = $fed->node->basedir;
$fed->sql("CREATE ROLE island_1 LOGIN IN ROLE federated_island; SELECT federated_register_group('acme', 7, 'island_1')");

# A member hangs while there is a file with its name. Otherwise it moves one weight.
my $trainer = qq(echo \$FED_HOST_ID >> $dir/turns; while [ -e $dir/\$FED_HOST_ID ]; do sleep 0.05; done; )
  . q(perl -0777 -pe 'substr($_, -28, 4) = pack("f<", 0.25 + unpack("f<", substr($_, -28, 4)))' "$FED_MODEL" > "$FED_UPDATE"; )
  . q(echo '{"num_samples": 1}' > "$FED_RESULT");

sub run_group
{
	my ($members, @options) = @_;
	unlink "$dir/members", "$dir/1.log";
	append_to_file("$dir/members", encode_json($members));
	$real->run(1, '--host-id', 'acme', '--accept', $workload, '--train', $trainer, '--members', "$dir/members", @options);
	return;
}

sub tasks
{
	my ($session, $round, $condition) = @_;
	return "FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id JOIN federated.islands i ON i.id = t.island_id"
	  . " WHERE r.session_id = '$session' AND r.round_no = $round AND r.kind = 'train' AND $condition";
}

sub wait_for_turns
{
	my ($count) = @_;
	return $fed->wait_for("regexp_count(pg_read_file('$dir/turns', 0, 9999, true), 'acme') >= $count");
}

# Two paths to one file
symlink 'x', "$dir/link" or die "symlink: $!";
for my $case (
	[ 'a trailing slash', { state_dir => "$dir/x" }, { state_dir => "$dir/x/" } ],
	[ 'a symbolic link', { state_dir => "$dir/link" }, { state_dir => "$dir/x" } ],
	[ 'the default directory of another', { state_dir => $real->state_of(1) . '/members/acme.2' }, {} ],
	[ 'a journal that does not exist yet', { journal => "$dir/x/journal" }, { journal => "$dir/link/journal" } ])
{
	run_group({ 'acme.1' => $case->[1], 'acme.2' => $case->[2] });
	ok($real->wait_for_log(1, qr/both use .*, but each needs its own/), "members cannot share state through $case->[0]");
	$real->end('TERM', 1);
}
run_group({ 'acme.1' => { state_dir => $real->state_of(1) . '/.' } });
ok($real->wait_for_log(1, qr/must differ from the group's --state-dir/), 'nor with their group');
$real->end('TERM', 1);

# The deadline passes during the second turn. The fewer samples, the earlier the turn.
my %members = map { ("acme.$_" => { samples => 10 - $_, identity => "$dir/$_.key" }) } 1 .. 7;
append_to_file("$dir/$_", '{}') for qw(trust acme.6);
run_group(\%members, '--trust', "$dir/trust");
my $session = $fed->start_session($workload, 2, min_participants => 7, min_updates => 1);
wait_for_turns(2);
is(slurp_file("$dir/turns"), "acme.7\nacme.6\n", 'small members go first');
$fed->pass_deadline($session);
ok(wait_for_turns(9), 'the session continues although most members have missed a round');
is($fed->sql('SELECT count(*) ' . tasks($session, 1, "t.reason = 'got no turn in its group'")), 5, 'their tasks say why');
is($fed->sql("SELECT detail -> 'without_turn' FROM federated.events WHERE session_id = '$session' AND kind = 'round_frozen'"),
	5, 'and so does an event');
like(slurp_file("$dir/turns"), qr/acme.1\nacme.7\nacme.6\n$/, 'they go first in the next round, and the hung member last');
$real->end('KILL', 1);
$fed->sql("SELECT federated_cancel_session('$session')");

# The first member hangs. Each round is extended until the others have had their turn, however slow the machine is.
for my $secure (JSON::PP::false, JSON::PP::true)
{
	my $hung = $secure ? 'acme.5' : 'acme.7';
	unlink glob("$dir/acme.*"), "$dir/turns";
	append_to_file("$dir/$hung", '');
	run_group({ %members, $hung => { %{ $members{$hung} }, samples => 1 } }, '--trust', "$dir/trust");
	$session = $fed->start_session($workload, 1, min_participants => 7, min_updates => 6, round_timeout => 5, max_extensions => 100,
		$secure ? (secure_aggregation => $secure, secagg_range => 1, secagg_sample_cap => 10) : ());
	ok($real->wait_for_log(1, qr/$hung: .*declined, its turn was ended after \d+ s, because other Islands of its group/),
		'a hung turn is ended' . ($secure ? ' with secure aggregation' : ''));
	unlink "$dir/$hung";
	ok($fed->wait_for_status($session, 'completed'), 'and the session completes') or diag($real->log_of(1));
	like(slurp_file("$dir/turns"), qr/acme.1\n.*acme.6/s, 'a member stays last after a restart') unless $secure;
	$real->end('TERM', 1);
}

done_testing();
