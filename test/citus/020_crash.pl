# A node or the coordinator dies in the middle of a round, or pages are lost: the round goes on from what is
# there, to the same bytes.

use strict;
use warnings;

use FederatedTest::Citus;
use FederatedTest::Connection;
use FederatedTest::Repeated qw(repeated_workload upload_repeated expected_digest);
use Test::More;

use constant SLICES => 12;
use constant PARAMETERS => 262_080 * (SLICES - 1) + 777;

my $fed = FederatedTest::Citus->new('main', nodes => 3,
	conf => "federated.aggregation_chunk = 1\nfederated.aggregator_workers = 1\n");
my $expected = expected_digest(PARAMETERS, 1, $fed->islands);
my ($node) = $fed->nodes;

# The digest of what a round makes if something happens when half of it is there.
sub disturbed
{
	my ($disturb) = @_;
	my $session = $fed->start_session(repeated_workload($fed, PARAMETERS), 1);

	$fed->wait_for_round($session, 1);
	my @updates = upload_repeated($session, $fed->islands);
	my $holder = $fed->hold_slice(SLICES / 2);
	$_->commit(shift @updates) for $fed->islands;
	ok($fed->wait_for_held_worker($holder), 'half of the result is made');
	$disturb->($session, $holder);
	$fed->connect_islands;
	$fed->play($session);
	is($fed->status($session), 'completed', 'the session goes on');
	return stored_digest($fed, $session);
}

# Of what the nodes really have.
sub stored_digest
{
	my ($where, $session) = @_;
	return $where->sql("SELECT encode(sha256(string_agg(sha256(federated_model_slice(s.result_version_id, n)), '' ORDER BY n)), 'hex')
		FROM federated.sessions s, generate_series(0, @{[SLICES - 1]}) n WHERE s.id = '$session'");
}

sub failures
{
	my ($session) = @_;
	return "(SELECT failures FROM federated.sessions WHERE id = '$session')";
}

is(disturbed(sub {
	my ($session, $holder) = @_;
	my $other = FederatedTest::Connection->new($fed->node);
	$other->sql("SELECT federated.create_spread_table('probe')");
	$node->stop('immediate');
	$holder->close;
	ok($fed->wait_for(failures($session) . ' > 0'), 'without a node its step fails');
	like($fed->sql("SELECT last_error FROM federated.session_list WHERE id = '$session'"), qr/connect/, 'and says why');
	is($fed->sql(q{SELECT ok, detail FROM federated.health() WHERE "check" = 'nodes'}), 'f|2 of 3 Citus nodes are reachable; unreachable: ' . $node->host . ':' . $node->port, 'health() tells');
	$fed->sql("SELECT federated.create_page_table('old'), federated.retire_page_table('old')");
	$fed->sql('SELECT federated.maintain()') for 1 .. 2;
	is($fed->sql("SELECT to_regclass('federated.old')"), '', 'and page tables that are here are dropped meanwhile');
	$node->start;
	ok(!defined $other->query("\\set VERBOSITY sqlstate\nSELECT federated.create_spread_table('another')"), 'who was connected learns so once');
	like($other->error, qr/08006/, 'by a code after which Islands try again');
}), $expected, 'a node was killed: the same bytes');

is(disturbed(sub { $fed->restart_killed($fed->worker_pid) }), $expected, 'the coordinator was killed: the same bytes');

is(disturbed(sub {
	my ($session, $holder) = @_;
	my $table = $fed->sql('SELECT relation FROM federated.vectors ORDER BY id DESC LIMIT 1');
	is($fed->sql("WITH gone AS (DELETE FROM federated.$table WHERE vector_id = 1 RETURNING 1) SELECT count(*) FROM gone"), 130,
		'a slice is lost by its node');
	$holder->close;
}), $expected, 'and made again: the same bytes');

# Slices are acknowledged before they are on the coordinator's disk; the nodes have them.
my $workload = $fed->sql("SELECT federated_create_workload('sent twice')");
my $version = $fed->sql(qq{SELECT federated_begin_import($workload, '{"w":{"dtype":"F32","shape":[3],"data_offsets":[0,12]}}', 12) ->> 'version_id'});
$fed->sql("SELECT federated.send_slice(v, 0, '\\x0000803f') FROM federated.vectors v WHERE relation = 'version_$version'");
$fed->sql("SELECT federated_put_model_slice($version, 'vector', 0, sha256(d), d) FROM (SELECT '\\x0000803f0000803f0000803f'::bytea) s (d)");
$fed->sql("SELECT federated_commit_import($version)");
is($fed->sql("SELECT federated_model_slice($version, 0)"), '\\x0000803f0000803f0000803f', 'a slice that only a node remembers is sent again');

done_testing();
