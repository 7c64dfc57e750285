# A server that goes on from a snapshot, in the same place as before, cannot tell. Its Islands can: a
# private session does not go on with books that lack the rounds that they have taken part in.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Http;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('forgetful', islands => 0);
my $node = $fed->node;
my $http = FederatedTest::Http->new($fed);
my $real = FederatedTest::Processes->new($fed);
my $workload = $fed->new_workload;
$fed->add_island($_) for 1 .. 2;

# The trainer waits for a file, so that no round is released unseen.
my $go = $node->basedir . '/go';
my @train = ('--accept', $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload") . ':10', '--train',
	"until [ \"\$(cat '$go')\" -ge \"\$FED_ROUND\" ]; do sleep 0.05; done;"
	  . ' cp "$FED_MODEL" "$FED_UPDATE"; echo \'{"num_samples": 10}\' > "$FED_RESULT"');
sub allow
{
	my ($round) = @_;
	open(my $file, '>', "$go.new") or die $!;
	print $file $round;
	close $file;
	rename "$go.new", $go;
	return;
}

# Its secret must be in the snapshot.
my $token = $node->basedir . '/token';
append_to_file($token, $http->token('island-2', 'island'));
chmod 0600, $token;

allow(1);
$real->run($_, @train) for 1 .. 2;
my $session = $fed->start_session($workload, 9, min_participants => 2, dp_sigma => 4);
$fed->wait_for_round($session, 2);

# As a storage system does it: the files of the data directory stay the same files.
my $data = $node->data_dir;
my $snapshot = $node->basedir . '/snapshot';
$node->stop('immediate');
system_or_bail('cp', '-a', $data, $snapshot);
$node->start;
allow(4);
$fed->wait_for_round($session, 5);
is($fed->sql("SELECT rounds FROM federated.privacy_spent WHERE session_id = '$session'"), 4, 'four rounds are released');
$real->end('TERM', 1, 2);

# One Island is enough, over either connection.
my %options = (1 => [], 2 => [ '--url', "http://127.0.0.1:$http->{port}", '--token-file', $token ]);
for my $witness (1, 2)
{
	$node->stop('immediate');
	system_or_bail('sh', '-c', "find '$data' -mindepth 1 -not -name PG_VERSION -not -type d -delete && cp -a '$snapshot'/. '$data'");
	$node->start;
	$real->run($witness, @train, @{ $options{$witness} });
	ok($fed->wait_for_status($session, 'paused'), "Island $witness: the session does not go on with the books of one round");
	like($fed->reason($session), qr/may have lost privacy charges/, 'and says why');
	is($fed->sql("SELECT detail ->> 'reason' FROM federated.events WHERE kind = 'restore_noticed'"),
		"Island \"island-$witness\" took part in round 4 of session $session, but this coordinator only has rounds up to 2", 'by the word of the Island');
	$real->end('TERM', $witness);
}
$node->stop;

done_testing();
