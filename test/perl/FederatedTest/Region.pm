# A region: a coordinator with Islands of its own, which takes part in the sessions of another one.
#
#   my $region = FederatedTest::Region->new('north', $upper, 1, islands => 3);
#   $region->run;
#   FederatedTest::Region::play($upper, $session, $region, ...);

package FederatedTest::Region;

use strict;
use warnings;

use parent -norequire, 'FederatedTest';

use FederatedTest;
use FederatedTest::Processes;
use JSON::PP qw(encode_json);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(time usleep);

# It is Island $number of the coordinator $upper. Options as for FederatedTest, and "first": the number that its first
# Island trains as, so that no two regions send the same updates.
sub new
{
	my ($class, $name, $upper, $number, %option) = @_;
	my $self = FederatedTest::new($class, $name, %option);

	$self->{number} = $number;
	$self->{processes} = FederatedTest::Processes->new($upper);
	$self->sql('CREATE ROLE region LOGIN IN ROLE federated_creator');
	$_->{number} += ($option{first} // 1) - 1 for $self->islands;
	return $self;
}

sub new_workload
{
	my ($self, @islands) = @_;
	my $id = $self->SUPER::new_workload(@islands);

	$self->sql("SELECT federated_share_workload($id, 'region')");
	return $id;
}

# Its "fed", with the options that a test may have put into "options"; the config is that of the region's sessions.
sub run
{
	my ($self, %config) = @_;
	my $json = encode_json({ min_participants => scalar($self->islands), heartbeat_timeout => 600, %config });
	$self->{processes}->run($self->{number}, '--region', $self->node->connstr('postgres') . ' user=region', '--region-config', $json,
		@{ $self->{options} // [] });
	return;
}

sub end
{
	my ($self, $signal) = @_;
	$self->{processes}->end($signal, $self->{number});
	return;
}

# What its "fed" has said, once that has a pattern in it.
sub log_with
{
	my ($self, $pattern) = @_;
	$self->{processes}->wait_for_log($self->{number}, $pattern);
	return $self->log;
}

sub log { return $_[0]->{processes}->log_of($_[0]->{number}) }

# Its session for one of the coordinator above, which the first task starts.
sub session_for
{
	my ($self, $upper_session) = @_;
	$self->wait_for("count(*) = 1 FROM federated.sessions WHERE upper_session = '$upper_session'");
	return $self->sql("SELECT id FROM federated.sessions WHERE upper_session = '$upper_session'");
}

# Its Islands, or those given, do what they have to do; how many had something.
sub work
{
	my ($self, @islands) = @_;
	@islands = $self->islands unless @islands;
	return scalar grep { $_->work } @islands;
}

# Let regions work until a condition holds in the coordinator above.
sub work_until
{
	my ($upper, $condition, @regions) = @_;
	my $deadline = time() + $PostgreSQL::Test::Utils::timeout_default;

	while (time() < $deadline)
	{
		return 1 if $upper->sql("SELECT $condition") eq 't';
		usleep(10_000) unless grep { $_->work } @regions;
	}
	diag("the regions worked in vain for: $condition");
	diag($_->log) for @regions;
	return 0;
}

# The same until a session above has ended, and with it those of the regions.
sub play
{
	my ($upper, $session, @regions) = @_;
	work_until($upper, "finished_at IS NOT NULL FROM federated.sessions WHERE id = '$session'", @regions) or return 0;
	return @regions == grep { $_->FederatedTest::play($_->session_for($session)) } @regions;
}

1;
