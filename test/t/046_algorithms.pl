# Every rule and every step makes the same bytes, whoever computes them: one process on the quickest
# instruction set, or four on the scalar one, with updates that come in another order, or a server that is
# killed in the middle.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Repeated qw(repeated_workload upload_repeated digest_and_cancel);
use JSON::PP ();
use Test::More;

my $fed = FederatedTest->new('main', islands => 7,
	conf => "federated.aggregation_chunk = 1\nfederated.aggregator_workers = 1\nautovacuum = off");
my @islands = $fed->islands;
# What some rules have to know
$_->{report} = '{"training": {"local_steps": 3}, "evaluation": {"loss": 0.5}}' for @islands;
my %settings = (
	trimmed_mean => { trim_fraction => 0.2 },
	fltrust => { trusted_island => 'island-3' },
	bulyan => { krum_f => 1 });

# train(CONFIG, KILL, ISLAND...): two rounds, so that what is remembered counts; the digest of the result.
sub train
{
	my ($config, $kill, @here) = @_;
	my $session = $fed->start_session(repeated_workload($fed, 262_080 * 2 + 777), 2, contribution => JSON::PP::false(), %$config);
	for my $round (1, 2)
	{
		$fed->wait_for_round($session, $round);
		$fed->connect_islands;
		my @updates = upload_repeated($session, @here);
		my $holder = $kill && $round == 2 ? $fed->hold_slice(1) : undef;
		$_->commit(shift @updates) for @here;
		next unless $holder;
		ok($fed->wait_for_held_worker($holder), 'the worker is in the middle of the second round');
		$fed->restart_killed($fed->worker_pid);
		$fed->connect_islands;
	}
	return digest_and_cancel($fed, $session);
}

sub same_bytes
{
	my ($name, $config, $kill) = @_;
	$fed->configure('federated.simd' => 'auto', 'federated.aggregator_workers' => 1);
	my $expected = train($config, 0, @islands);
	$fed->configure('federated.simd' => 'scalar', 'federated.aggregator_workers' => $kill ? 1 : 4);
	like($expected, qr/^[0-9a-f]{64}$/, "$name: a model");
	is(train($config, $kill, reverse @islands), $expected, "$name: the same bytes");
	return;
}

my @rules = split /\n/, $fed->sql("SELECT name FROM federated.aggregation_rules WHERE name <> 'product_mean' ORDER BY name");
my @steps = split /\n/, $fed->sql("SELECT name FROM federated.server_optimizers WHERE name <> 'fed_avg' ORDER BY name");
same_bytes($_, { aggregation => $_, %{ $settings{$_} // {} } }, $_ eq 'centered_clipping') for @rules;
same_bytes($_, { server_optimizer => $_ }, $_ eq 'scaffold') for @steps;
done_testing();
