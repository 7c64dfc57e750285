# While hardly any Island can reach the server, or it has no connections left, nobody is dropped and no deadline passes.

use strict;
use warnings;

use FederatedTest;
use FederatedTest::Connection;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('main', conf => 'federated.worker_interval = 200ms');

# Nobody has called for an hour, and the round should have ended half an hour ago. The worker ran all the time: it takes no
# step before it has looked at who calls. The first look that it notes may have begun earlier.
sub silent_hour
{
	my ($session, @heard) = @_;
	my $hosts = join ', ', map { "'island-$_->{number}'" } @heard;
	$fed->sql("BEGIN;
		UPDATE federated.heartbeats SET last_seen = now() - interval '1 hour';
		UPDATE federated.heartbeats SET last_seen = now() WHERE island_id IN (SELECT id FROM federated.islands WHERE host_id = ANY (ARRAY[$hosts]::text[]));
		UPDATE federated.sessions SET silence_from = now() - interval '2 hours', retry_after = 'infinity' WHERE id = '$session';
		UPDATE federated.rounds SET deadline = now() - interval '30 minutes' WHERE session_id = '$session' AND state = 'open';
		COMMIT");
	for my $look (1, 2)
	{
		my $now = $fed->sql('SELECT clock_timestamp()');
		$fed->wait_for("seen_at > '$now' FROM federated.worker_runs");
	}
	$fed->sql("UPDATE federated.sessions SET retry_after = NULL WHERE id = '$session'; SELECT federated.wake_worker()");
	return;
}

sub noticed
{
	my ($session) = @_;
	return $fed->wait_for("EXISTS (SELECT FROM federated.events WHERE session_id = '$session' AND kind = 'outage_noticed')");
}

# Nobody could reach the server.

my $session = $fed->start_session($fed->new_workload, 2);
my @task = $fed->tasks($session, 1);
$fed->island(1)->perform($task[0]);
silent_hour($session);
ok(noticed($session), 'a silence of all is noticed');
is($fed->sql("SELECT deadline > now() FROM federated.rounds WHERE id = $task[0]{round_id}"), 't', 'the round has its time');
$fed->play($session);
is($fed->status($session), 'completed', 'and the session completes when they are back');
is($fed->events($session, 'participant_dropped'), 0, 'with everybody');

# One is heard: then the others are silent by themselves.

$session = $fed->start_session($fed->new_workload, 2);
$fed->tasks($session, 1);
silent_hour($session, $fed->island(1));
ok($fed->wait_for_status($session, 'failed'), 'a session fails if most are silent and others are not');

# All have gone for good.

$session = $fed->start_session($fed->new_workload, 2);
$fed->tasks($session, 1);
$fed->configure('federated.outage_timeout' => '30min');
silent_hour($session);
ok($fed->wait_for_status($session, 'failed'), 'after federated.outage_timeout the session fails');
$fed->configure('federated.outage_timeout' => '1d');

# Other programs hold all connections that Islands could have. One Island is connected and is heard.

sub hour_without_connections
{
	my ($session) = @_;
	my $free = $fed->sql('SELECT most - used FROM federated.connections()');
	my @others = map { FederatedTest::Connection->new($fed->node) } 1 .. $free + 1;

	ok($fed->wait_for('federated.server_trouble() IS NOT NULL'), 'a server without free connections knows it');
	$fed->wait_for('well_at < seen_at FROM federated.worker_runs');
	$fed->sql("UPDATE federated.worker_runs SET well_at = now() - interval '1 hour'");
	silent_hour($session, $fed->island(1));
	return @others;
}

$session = $fed->start_session($fed->new_workload, 2);
$fed->tasks($session, 1);
my @others = hour_without_connections($session);
ok(noticed($session), 'and counts no silence');
$_->close for @others;
$fed->play($session);
is($fed->status($session), 'completed', 'the session completes');
is($fed->events($session, 'participant_dropped'), 0, 'with everybody');

$session = $fed->start_session($fed->new_workload, 2);
$fed->tasks($session, 1);
$fed->configure('federated.outage_timeout' => '30min');
@others = hour_without_connections($session);
ok($fed->wait_for_status($session, 'failed'), 'after federated.outage_timeout the session fails');
like($fed->reason($session), qr/2 of 3 participants.* On the coordinator, all connections are in use$/, 'for a reason that names the cause');
$_->close for @others;

# Commits wait for a standby that is away.

$fed->configure(synchronous_standby_names => 'away');
ok($fed->wait_for(q{NOT ok AND hint ~ 'synchronous_standby_names' FROM federated.health() WHERE "check" = 'standby'}), 'health() names a standby that is away');
$fed->configure(synchronous_standby_names => '');

$fed->node->stop;
done_testing();
