# Differential privacy and secure aggregation in a region and above it.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use FederatedTest::Region;
use PostgreSQL::Test::Utils;
use Test::More;

# Island 1 of the coordinator above is the region.
my $upper = FederatedTest->new('upper', parameters => 10);
my $region = FederatedTest::Region->new('region', $upper, 1, parameters => 10);
my $workload = $upper->new_workload;
my $name = $upper->sql("SELECT name FROM federated.workloads WHERE id = $workload");

# An Island of the region spends what each round above costs it here, and the region what it costs there.
$region->{options} = [ '--accept', "$name:600" ];
$region->run(dp_sigma => 4, epsilon_budget => 2.5);
like($region->log_with(qr/ yet: /), qr/workload "\Q$name\E" does not exist in the region yet: waiting for it/, 'a region agrees to nothing that it does not have');
$region->new_workload;
my $session = $upper->start_session($workload, 3, dp_sigma => 8);
my (undef, @others) = $upper->islands;
until ($upper->status($session) =~ /completed|failed/)
{
	$_->work($session) for @others;
	$region->work;
}
is($upper->status($session), 'completed', 'a private session with a region that is private itself');
my $below = $region->session_for($session);
is($_->[0]->sql("SELECT s.rounds, s.epsilon = p.epsilon FROM federated.privacy_spent s, federated_plan_privacy('$_->[2]'::jsonb, 3, 3) p
		WHERE s.session_id = '$_->[1]'"), '3|t', 'each level has charged its noise for each round')
  for [ $upper, $session, '{"dp_sigma": 8}' ], [ $region, $below, '{"dp_sigma": 4}' ];
$region->end('TERM');

# Masks on both levels: all Islands are real, and each trains a constant.
my $trainer = $upper->node->basedir . '/trainer';
append_to_file($trainer, <<'PERL');
open my $in, '<:raw', $ENV{FED_MODEL} or die;
my $file = do { local $/; <$in> };
my $start = 8 + unpack('Q<', $file);
open my $out, '>:raw', $ENV{FED_UPDATE} or die;
print {$out} substr($file, 0, $start), pack('f<*', ($ARGV[0]) x ((length($file) - $start) / 4));
open my $result, '>', $ENV{FED_RESULT} or die;
print {$result} qq({"num_samples": $ARGV[1], "update": "delta"});
PERL
my $below_processes = FederatedTest::Processes->new($region);
my $above_processes = FederatedTest::Processes->new($upper);
$below_processes->run($_, '--train', "$^X $trainer 0.$_ ${_}00", '--accept', "$name:${_}00") for 1 .. 3;
$above_processes->run($_, '--train', "$^X $trainer 0.0 300", '--accept', "$name:300") for 2, 3;
my %masked = (secure_aggregation => \1, secagg_mode => 'semi_honest');
$region->run(%masked, secagg_weights => 'hidden', secagg_sample_cap => 500);
$session = $upper->start_session($workload, 2, %masked);
ok($upper->wait_for_status($session, 'completed'), 'a region that sees no single update is one of which no single update is seen');
ok($region->wait_for_status($region->session_for($session), 'completed'), 'its own session ends as well');

sub first_weight
{
	my ($version) = @_;
	return unpack 'f<', pack 'H*', $upper->sql("SELECT encode(federated_model_slice($version, 0), 'hex')");
}

my ($base, $result) = split /\|/, $upper->sql("SELECT base_version_id, result_version_id FROM federated.sessions WHERE id = '$session'");
# Twice: (100 × 0.1 + 200 × 0.2 + 300 × 0.3) / 600 with 600 of 1,200 samples
cmp_ok(abs(first_weight($result) - first_weight($base) - 2 * 0.14 / 0.6 / 2), '<', 1e-4, 'and the sum is that of all samples');
$above_processes->end('TERM', 2, 3);
$below_processes->end('TERM', 1 .. 3);
$region->end('TERM');

done_testing();
