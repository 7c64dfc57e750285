# A model that is spread over the nodes of Citus is trained to the same bytes as on one machine.

use strict;
use warnings;

use FederatedTest::Citus;
use FederatedTest::Repeated qw(repeated_workload send_repeated);
use JSON::PP ();
use Test::More;

use constant PARAMETERS => 262_080 * 12 + 777;

my $fed = FederatedTest::Citus->new('main', nodes => 1);

sub train
{
	my ($rounds, %config) = @_;
	my $session = $fed->start_session(repeated_workload($fed, PARAMETERS), $rounds, %config);

	for my $round (1 .. $rounds)
	{
		$fed->wait_for_round($session, $round);
		send_repeated($session, $fed->islands);
	}
	$fed->play($session);
	return $fed->result($session);
}

# On how many nodes the last result lies.
sub nodes_in_use
{
	return $fed->sql("SELECT count(DISTINCT n.nodeport) FROM citus_shards n
		WHERE n.table_name::text = (SELECT 'federated.' || federated.spread_table(v.vector_id)
			FROM federated.model_versions v WHERE v.status = 'ready' ORDER BY v.id DESC LIMIT 1)");
}

my @kinds = (
	[ 'the mean', 1 ],
	[ 'two rounds of FedAdam', 2, server_optimizer => 'fed_adam' ],
	[ 'Krum', 1, aggregation => 'krum', krum_f => 0 ],
	[ 'the median', 1, aggregation => 'median', contribution => JSON::PP::true ],
	[ 'noise of a known seed', 1, dp_sigma => 1, dp_clip_norm => 1 ]);
for my $encoding ('f32', 'bf16')
{
	$_->{encoding} = $encoding for $fed->islands;
	for my $kind (@kinds)
	{
		my ($name, @how) = @$kind;
		$fed->configure('federated.distribute_from' => -1);
		my $expected = train(@how);
		like($expected, qr/^completed/, "$encoding, $name on one machine");
		is(nodes_in_use(), 0, 'which is the coordinator');
		$fed->configure('federated.distribute_from' => 0);
		is(train(@how), $expected, "$encoding, $name: the same bytes with Citus");
		is(nodes_in_use(), scalar $fed->nodes, 'on as many nodes as there are');
	}
	next if $encoding ne 'f32';
	$fed->add_node("late_$_") for 1 .. 2;
}

my $workload = repeated_workload($fed, PARAMETERS);
for my $refused ([ secure_aggregation => JSON::PP::true ], [ update_encoding => 'int8' ], [ update_encoding => 'top_k' ])
{
	ok(!eval { $fed->start_session($workload, 1, @$refused) }, "@$refused is refused");
	like($@, qr/config key "$refused->[0]" is not valid.*distributed over several nodes/s, 'with the reason');
}

done_testing();
