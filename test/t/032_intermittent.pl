# Real Islands that vanish without notice: the session goes on with those that are online.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('intermittent', islands => 0, conf => 'federated.worker_interval = 200ms');
my $workload = $fed->new_workload;
my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
my $real = FederatedTest::Processes->new($fed);
$fed->add_island($_) for 1 .. 6;

# Trainers wait for a file of their round, so that the test decides who is lost in the middle of a task.
my $go = $fed->node->basedir . '/go';

sub online
{
	$real->run($_, '--accept', "$name:10", '--train',
		qq(until [ -e $go-\$FED_SESSION-\$FED_ROUND ]; do sleep 0.1; done; cp "\$FED_MODEL" "\$FED_UPDATE"; echo '{"num_samples": 10}' > "\$FED_RESULT"))
	  for @_;
	return;
}

# Kills Islands, and lets their heartbeat_timeout pass.
sub vanish
{
	my ($session, @islands) = @_;
	my $roles = join ', ', map { "'island_$_'" } @islands;
	$real->end('KILL', @islands);
	$fed->wait_for("NOT EXISTS (SELECT FROM pg_stat_activity WHERE usename IN ($roles) AND application_name LIKE 'fed%')");
	$fed->sql("UPDATE federated.sessions SET silence_from = now() - interval '1 day' WHERE id = '$session';"
		  . " DELETE FROM federated.spare_heartbeats; UPDATE federated.heartbeats SET last_seen = now() - interval '1 day'"
		  . " WHERE island_id IN (SELECT id FROM federated.islands WHERE role_name IN ($roles))");
	return;
}

sub training
{
	my ($session, $round, $count) = @_;
	return $fed->wait_for("count(*) = $count FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id"
		  . " WHERE r.session_id = '$session' AND r.round_no = $round AND t.state = 'assigned' AND t.fetched_at IS NOT NULL");
}

sub contributors
{
	my ($session) = @_;
	return $fed->sql("SELECT string_agg(round || ':' || right(host_id, 1), ' ' ORDER BY round, host_id)"
		  . " FROM federated.contributions WHERE session_id = '$session'");
}

for my $case ([ 'open rounds', min_updates => 2 ], [ 'buffered rounds', buffer_size => 2 ])
{
	my ($what, %config) = @$case;
	online(1 .. 5);
	my $session = $fed->start_session($workload, 2, intermittent => \1, min_participants => 5, %config);
	ok(training($session, 1, 5), "$what: five Islands train");

	vanish($session, 2 .. 5);
	append_to_file("$go-$session-1", '');
	ok($fed->wait_for("federated_session('$session') ->> 'notices' ~ 'has 1 of the 2 that it needs'"),
		"$what: four vanish, and the round waits for a second update");

	online(6);
	ok(training($session, 2, 2), "$what: a newcomer completes it, and the next round has the two that are online");

	# Island 2 is back first, so the session is never without a heartbeat.
	online(2);
	$fed->wait_for("federated.last_heard(id) > now() - interval '1 minute' FROM federated.islands WHERE host_id = 'island-2'");
	vanish($session, 1);
	append_to_file("$go-$session-2", '');
	ok($fed->wait_for_status($session, 'completed'), "$what: one that is back replaces the next that vanishes");
	is(contributors($session), '1:1 1:6 2:2 2:6', "$what: each round has the updates of those that were online");
	is($fed->sql("SELECT count(*) FROM federated.events WHERE session_id = '$session' AND kind = 'outage_noticed'"), 0, "$what: there was no outage");
	vanish($session, 2, 6);
}

# A fleet has more Islands than a terminal has lines.
local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($fed->node->host, $fed->node->port, 'postgres');
my $last = $fed->sql('SELECT id FROM federated.sessions ORDER BY created_at DESC LIMIT 1');
my ($short, $tall) = map { (run_command([ 'script', '-qec', "stty rows $_ cols 80; fed session watch $last", '/dev/null' ]))[0] } 8, 20;
like($short, qr/Islands: 2 completed, 4 dropped/, 'fed session watch counts Islands that do not fit on the screen');
like($tall, qr/island-6 +completed/, 'and otherwise lists them');

done_testing();
