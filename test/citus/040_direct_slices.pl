# Real Islands send the slices of a large update to the nodes that keep them, and through the coordinator only what
# does not go that way. Nodes take nothing else from anybody. The result has the same bytes, whatever fails.

use strict;
use warnings;

use FederatedTest::Citus;
use FederatedTest::Connection;
use FederatedTest::Processes;
use FederatedTest::Repeated qw(repeated_workload trainer);
use Test::More;

use constant SLICES => 12;
use constant PARAMETERS => 262_080 * (SLICES - 1) + 777;
use constant ISLANDS => 2;

my $fed = FederatedTest::Citus->new('main', nodes => 3, islands => ISLANDS, conf => "track_functions = pl\n");
my $islands = FederatedTest::Processes->new($fed);
for my $node ($fed->nodes)
{
	$node->append_conf('postgresql.conf', 'track_functions = pl');
	$node->reload;
}

# Nodes take their time, so that an upload can be interrupted.
sub slow_down
{
	$_->safe_psql('postgres', "SET citus.enable_ddl_propagation = off;
		CREATE OR REPLACE FUNCTION federated.limit_idle() RETURNS void LANGUAGE sql AS 'SELECT pg_sleep(0.3)'") for $fed->nodes;
	return;
}

sub run_island
{
	my ($number) = @_;
	$islands->run($number, '--train', trainer($number, PARAMETERS));
	return;
}

sub calls
{
	my ($function, @servers) = @_;
	my $calls = 0;
	$calls += $_->safe_psql('postgres', "SELECT coalesce(sum(calls), 0) FROM pg_stat_user_functions WHERE funcname = '$function'") for @servers;
	return $calls;
}

# What a round makes, if something happens meanwhile.
sub train
{
	my ($disturb, %config) = @_;
	my $session = $fed->start_session(repeated_workload($fed, PARAMETERS), 1, %config);

	$disturb->($session) if $disturb;
	$fed->wait_for_status($session, 'completed');
	return $fed->result($session);
}

# Stop an Island when some slices are on nodes, and not all; go on when that has been made use of.
sub interrupt
{
	my ($session, $disturb) = @_;
	my $update = "FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id WHERE r.session_id = '$session' AND u.island_id = 1";

	$fed->wait_for("EXISTS (SELECT $update)");
	my $id = $fed->sql("SELECT u.id $update");
	$fed->wait_for("count(*) > 0 FROM federated.update_$id WHERE page_no >= 0");
	kill 'STOP', $islands->pid(1);
	is($fed->sql("SELECT u.state $update"), 'uploading', 'an upload is under way');
	$disturb->();
	kill 'CONT', $islands->pid(1);
	return;
}

run_island($_) for 1 .. ISLANDS;
$fed->configure('federated.node_addresses' => 'none');
my $expected = train();
like($expected, qr/^completed/, 'all through the coordinator');
my $rounded = train(undef, update_encoding => 'bf16');
like($rounded, qr/^completed/, 'also in bf16');
is(calls('federated_put_slice_here', $fed->nodes), 0, 'and nothing straight to nodes');

$fed->configure('federated.node_addresses' => '');
my $carried = calls('federated_put_slice', $fed->node);
is(train(), $expected, 'straight to the nodes: the same bytes');
is(calls('federated_put_slice_here', $fed->nodes), ISLANDS * SLICES, 'each slice went to a node');
is(scalar(grep { calls('federated_put_slice_here', $_) > 0 } $fed->nodes), 3, 'to all three');
is(calls('federated_put_slice', $fed->node), $carried, 'and none through the coordinator');
is(train(undef, update_encoding => 'bf16'), $rounded, 'in bf16 nodes pass on what belongs to others: the same bytes');
cmp_ok(calls('federated_put_slice_here', $fed->nodes), '>', ISLANDS * SLICES, 'of slices that nodes got');

slow_down();
is(train(sub { interrupt($_[0], sub { $fed->restart_killed }) }), $expected, 'the coordinator was killed during an upload: the same bytes');

my ($node) = $fed->nodes;
is(train(sub { interrupt($_[0], sub { $node->stop('immediate'); $node->start }) }), $expected, 'a node was killed during an upload: the same bytes');
like($islands->log_of(1), qr/could not upload a slice directly to a worker node, so the update is sent through the coordinator/, 'which the Island tells');

# A new process has not met the node yet.
$islands->end('TERM', 1 .. ISLANDS);
my $name = $node->host . ':' . $node->port;
$fed->configure('federated.node_addresses' => "$name=127.0.0.1:1");
run_island($_) for 1 .. ISLANDS;
is(train(), $expected, 'a node that Islands cannot reach: the same bytes');
like($islands->log_of(2), qr/is sent through the coordinator instead: .*127\.0\.0\.1.*refused/, 'which they tell');
$islands->end('TERM', 1 .. ISLANDS);

# What a node takes, and from whom
$fed->configure('federated.node_addresses' => '');
$fed->connect_islands;
my $session = $fed->start_session(repeated_workload($fed, PARAMETERS), 1);
$fed->wait_for_round($session, 1);
my $update = $fed->island(1)->prepare($fed->island(1)->task($session));
ok($fed->island(1)->begin($update)->{direct}, 'an update of a model on nodes may go to nodes');
my ($first) = @{ $fed->island(1)->call("federated_update_nodes($update->{id})") };
my $slice = $first->{slices}[0];
my ($owner) = grep { $_->port == $first->{port} } $fed->nodes;
my %at_node = map { $_ => FederatedTest::Connection->new($owner, "island_$_") } 1 .. ISLANDS;
my $put = $fed->island(1)->put_sql($update, $slice) =~ s/put_slice/put_slice_here/r;

sub refused
{
	my ($island, $sql, $pattern, $what) = @_;
	ok(!defined $at_node{$island}->query("\\set VERBOSITY verbose\nSELECT $sql"), $what);
	like($at_node{$island}->error, $pattern, 'with the reason');
	return;
}

refused(2, $put, qr/42501: role "island_2" may not send slice $slice of update $update->{id} to this node/, 'another Island is refused');
refused(1, $put =~ s/\($update->{id}, $slice,/($update->{id}, @{[SLICES]},/r, qr/42501: .* may not send slice @{[SLICES]}/, 'a slice that does not exist is refused');
refused(1, $put =~ s/\($update->{id},/(0,/r, qr/42501: .* of update 0 to this node/, 'an update that does not exist is refused');
refused(1, "federated_put_slice_here($update->{id}, $slice, sha256('x'), 'x')", qr/22023: .*wrong_length.*has 1 bytes/s, 'a short slice is refused');
refused(1, "federated_put_slice_here($update->{id}, $slice, sha256(d), d) FROM (SELECT decode(repeat('0000c07f', 262080), 'hex')) s (d)",
	qr/22023: .*non_finite.*NaN or infinite/s, 'NaN is refused');
refused(2, "* FROM federated.update_$update->{id}", qr/42501: permission denied/, 'nobody reads an update');
ok(defined $at_node{1}->query("SELECT $put"), 'the Island itself may') for 1 .. 2;
is_deeply($fed->island(1)->begin($update)->{present}, [$slice], 'the coordinator enters what a node has');
refused(1, $put, qr/42501: /, 'and then nodes take nothing more');
is($fed->island(1)->send_update($update)->{status}, 'accepted', 'the rest comes through the coordinator');
is($fed->sql("SELECT count(*) FROM federated.update_$update->{id} WHERE page_no < 0"), 0, 'and no permit is left');

done_testing();
