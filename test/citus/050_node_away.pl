# A node is away for longer than any timeout of the session, whatever is due meanwhile: nobody is dropped, no deadline
# passes, and the round goes on by itself, to the same bytes.

use strict;
use warnings;

use FederatedTest::Citus;
use FederatedTest::Processes;
use FederatedTest::Repeated qw(repeated_workload trainer);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(usleep);

use constant PARAMETERS => 262_080 * 5 + 777;
use constant ISLANDS => 2;

my $fed = FederatedTest::Citus->new('main', nodes => 2, islands => ISLANDS);
my $islands = FederatedTest::Processes->new($fed);
my ($node) = $fed->nodes;
my $address = $node->host . ':' . $node->port;
my $gate = PostgreSQL::Test::Utils::tempdir . '/gate';    # while it is there, trainers wait, and say so beside it

sub shut_gate { append_to_file($gate, ''); return }
sub open_gate { unlink $gate or die "$gate: $!"; return }

sub start_session { return $fed->start_session(repeated_workload($fed, PARAMETERS), 1) }

# The node is stopped, and comes back after two hours, longer than all timeouts. Nothing was heard from Islands meanwhile.
# The session takes no step before the worker has looked at the nodes, nor, if $retry is given, before that time.
sub be_away
{
	my ($session, $then, $retry) = @_;

	$fed->wait_for('nodes_well_at IS NOT NULL FROM federated.worker_runs');
	$node->stop('immediate');
	$then->();
	$fed->sql("BEGIN;
		UPDATE federated.worker_runs SET nodes_asked_at = nodes_asked_at - interval '2 hours', nodes_well_at = nodes_well_at - interval '2 hours';
		UPDATE federated.heartbeats SET last_seen = last_seen - interval '2 hours';
		UPDATE federated.sessions SET silence_from = silence_from - interval '2 hours', retry_after = 'infinity' WHERE id = '$session';
		UPDATE federated.rounds SET deadline = deadline - interval '2 hours' WHERE session_id = '$session';
		SELECT federated.wake_worker();
		COMMIT");
	$fed->wait_for("EXISTS (SELECT FROM federated.events WHERE session_id = '$session' AND kind = 'outage_noticed')");
	$fed->sql("UPDATE federated.sessions SET retry_after = @{[$retry // 'NULL']} WHERE id = '$session'; SELECT federated.wake_worker()");
	is($fed->status($session), 'training', 'the session waits');
	is($fed->sql(q{SELECT ok, detail FROM federated.health() WHERE "check" = 'nodes'}), "f|1 of 2 Citus nodes are reachable; unreachable: $address",
		'health() names the node');
	like($fed->sql(q{SELECT hint FROM federated.health() WHERE "check" = 'nodes'}), qr/^Start PostgreSQL on \Q$address\E/, 'and what to do');
	$node->start;
	return;
}

sub goes_on
{
	my ($session, $expected) = @_;
	$fed->wait_for_status($session, 'completed');
	is($fed->result($session), $expected, 'it ends in the same bytes');
	is($fed->sql("SELECT count(*) FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id WHERE r.session_id = '$session' AND t.state <> 'done'"),
		0, 'with all Islands');
	is($fed->events($session, 'outage_noticed'), 1, 'and the outage is among its events');
	return;
}

$islands->run($_, '--train', "while [ -e $gate ]; do touch $gate-$_; sleep 0.1; done; " . trainer($_, PARAMETERS)) for 1 .. ISLANDS;
my $session = start_session();
$fed->wait_for_status($session, 'completed');
my $expected = $fed->result($session);

note('Islands fetch the model');
kill 'STOP', map { $islands->pid($_) } 1 .. ISLANDS;
$session = start_session();
$fed->wait_for_round($session, 1);
be_away($session, sub { kill 'CONT', map { $islands->pid($_) } 1 .. ISLANDS });
goes_on($session, $expected);

note('Islands send their updates');
shut_gate();
$session = start_session();
$fed->wait_for_round($session, 1);
usleep(50_000) until ISLANDS == grep { -e "$gate-$_" } 1 .. ISLANDS;
be_away($session, \&open_gate);
goes_on($session, $expected);

note('the server aggregates');
shut_gate();
$session = start_session();
$fed->wait_for_round($session, 1);
my $holder = $fed->hold_session($session);
open_gate();
$fed->wait_for("count(*) = @{[ISLANDS]} FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id WHERE r.session_id = '$session' AND u.state = 'accepted'");
be_away($session, sub {
	$holder->close;
	$fed->wait_for("failures > 0 FROM federated.sessions WHERE id = '$session'");
}, "now() + interval '1 hour'");
goes_on($session, $expected);

done_testing();
