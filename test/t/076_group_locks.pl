# No two batches of changes to a group's members deadlock. Each pair of calls meets two members in opposite order.

use strict;
use warnings;

use FederatedTest;
use FederatedTest::Connection;
use Test::More;

my %calls = (
	app => [
		q{device_token($1, 'w', 100)},
		q{device_token($1, 'w', 50)},
		q{device_token($1 || '.new', 'w', 100)},
		q{add_member($1)},
		q{retire_member($1)} ],
	operator => [
		q{suspend_island($1, 'stolen')},
		q{suspend_island('app', 'stolen')},
		q{reinstate_island($1)},
		q{remove_island($1)},
		q{register_group('app', 50)},
		q{approve_samples($1, 10)},
		q{set_island_account($1, 'operator')},
		q{enroll_identity($1, sha256($1::bytea), true)} ]);

my $fed = FederatedTest->new('main', islands => 0, conf => "federated.worker = off\ndeadlock_timeout = 50ms");
$fed->sql(<<'SQL');
CREATE ROLE app LOGIN IN ROLE federated_island;
CREATE ROLE operator LOGIN IN ROLE federated_admin;
SELECT federated_create_workload('w'), federated_register_group('app', 100, 'app');
SET SESSION AUTHORIZATION app;
SELECT federated_device_token('app.' || state || n, 'w', 100)
FROM unnest('{active,retired,suspended}'::text[]) state, generate_series(1, 2) n;
SELECT federated_retire_member('app.retired' || n) FROM generate_series(1, 2) n;
RESET SESSION AUTHORIZATION;
SELECT federated_suspend_island('app.suspended' || n, 'stolen') FROM generate_series(1, 2) n;

CREATE FUNCTION attempt(change text, member text) RETURNS void LANGUAGE plpgsql AS $$
BEGIN
	EXECUTE 'SELECT federated_' || change USING member;
	SET LOCAL idle_in_transaction_session_timeout = 0;
EXCEPTION WHEN insufficient_privilege THEN
	ASSERT SQLERRM LIKE '% is suspended', SQLERRM;
END $$;
CREATE PROCEDURE wait_until_done_or_blocked(backend integer, step text) LANGUAGE plpgsql AS $$
BEGIN
	WHILE pg_blocking_pids(backend) = '{}'
		AND (SELECT state = 'active' OR strpos(query, step) = 0 FROM pg_stat_get_activity(backend)) LOOP
		PERFORM pg_sleep(0.001), pg_stat_clear_snapshot();
	END LOOP;
END $$
SQL

my (%connections, %pids, @changes, $steps);
for my $role (sort keys %calls)
{
	$connections{$role} = [ map { FederatedTest::Connection->new($fed->node, $role) } 1 .. 2 ];
	$pids{$_} = $_->backend_pid for @{ $connections{$role} };
	push @changes, map { { role => $role, call => $_ } } @{ $calls{$role} };
}

sub step
{
	my ($connection, $change, $member) = @_;
	my $step = 'step ' . ++$steps . '.';
	$connection->ask("SELECT '$step', attempt(\$\$$change->{call}\$\$, '$member')");
	$fed->sql("CALL wait_until_done_or_blocked($pids{$connection}, '$step')");
	return;
}

# Interleaves two batches of two changes, and returns their errors.
sub errors_of
{
	my ($state, $one, $other) = @_;
	my @both = ($connections{ $one->[0]{role} }[0], $connections{ $other->[0]{role} }[1]);
	$_->ask('BEGIN') for @both;
	step($both[0], $one->[0], "app.${state}1");
	step($both[1], $other->[0], "app.${state}2");
	step($both[0], $one->[1], "app.${state}2");
	step($both[1], $other->[1], "app.${state}1");
	$_->ask('ROLLBACK') for @both;
	return map { defined $_->answer ? () : "$state: " . $_->error } @both;
}

for my $i (0 .. $#changes)
{
	my $x = $changes[$i];
	for my $y (@changes[ $i .. $#changes ])
	{
		my @batches = ([ [ $x, $x ], [ $y, $y ] ]);
		if ($x != $y && $x->{role} eq $y->{role})
		{
			push @batches, [ [ $x, $y ], [ $x, $y ] ], [ [ $x, $y ], [ $y, $x ] ];
		}
		my @errors;
		for my $state (qw(active retired suspended))
		{
			push @errors, map { errors_of($state, @$_) } @batches;
		}
		is("@errors", '', "$x->{call} beside $y->{call}");
	}
}

done_testing();
