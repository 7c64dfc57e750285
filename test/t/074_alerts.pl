# Each fault that health() knows has a row there, and raises the alerts of http/alerts.yml.

use strict;
use warnings;

use Cwd qw(abs_path);
use FederatedTest;
use File::Basename qw(dirname);
use PostgreSQL::Test::Utils;
use Test::More;

my %expression = slurp_file(dirname(abs_path(__FILE__)) . '/../../http/alerts.yml') =~ /- alert: (\w+)\n +expr: (.*)/g;
# However slow the machine is, an Island is silent only where a fault says so.
my $fed = FederatedTest->new('main', islands => 1, conf => 'federated.island_timeout = 1d');
my $session = $fed->start_session($fed->new_workload, 1);
$fed->tasks($session, 1);

# What Prometheus reads, while the effect of some statements is there.
sub samples
{
	my ($fault) = @_;
	my @found;
	my $text = $fed->sql("BEGIN; $fault; SELECT federated.metrics(); ROLLBACK");

	while ($text =~ /^(federated_\w+)(?:\{(.*)\})? (\S+)$/mg)
	{
		my ($name, $labels, $value) = ($1, $2 // '', $3);
		push @found, { name => $name, labels => $labels, value => $value };
	}
	return @found;
}

# As far as the file uses the language of Prometheus. "up" is what Prometheus itself measures.
sub holds
{
	my ($condition, @samples) = @_;
	my ($name, $label, $pattern, $operator, $factor, $limit) =
	  $condition =~ /^(\w+)(?:\{(\w+)=~?"([^"]*)"\})? (==|<|>) (?:([\d.]+) \* )?(\w+)$/ or die "not understood: $condition";

	for my $sample (grep { $_->{name} eq $name } @samples)
	{
		next if defined $label && $sample->{labels} !~ /\b$label="(?:$pattern)"/;
		my ($other) = grep { $_->{name} eq $limit && $_->{labels} eq $sample->{labels} } @samples;
		my $order = $sample->{value} <=> ($factor // 1) * ($other ? $other->{value} : $limit);
		return 1 if $order == { '==' => 0, '<' => -1, '>' => 1 }->{$operator};
	}
	return 0;
}

sub wrong
{
	my @samples = samples(@_);
	my @checks = map { $_->{labels} =~ /check="(.*)"/ } grep { $_->{name} eq 'federated_health' && !$_->{value} } @samples;
	my @alerts = grep { grep { holds($_, @samples) } split / or /, $expression{$_} } keys %expression;
	return map { $_ => 1 } @checks, @alerts;
}

my $status = 'federated.worker_status(OUT preloaded boolean, OUT launcher_pid integer, OUT worker_pid integer, OUT state text,
	OUT started_at timestamptz, OUT last_turn timestamptz, OUT turns bigint, OUT last_error text)';
# What is wrong, how it comes about, and which alerts it raises beside the one for every check.
my @faults = (
	[ 'preloaded, launcher, worker',
		"CREATE OR REPLACE FUNCTION $status LANGUAGE sql AS 'SELECT false, NULL::integer, NULL::integer, NULL::text, NULL::timestamptz, NULL::timestamptz, 0::bigint, NULL::text'",
		'FederatedUnreachable' ],
	[ 'automatic', { 'federated.worker' => 'off' } ],
	[ 'standby', { synchronous_standby_names => 'away' } ],
	[ 'sessions', "UPDATE federated.sessions SET last_error = 'out of memory'" ],
	[ 'cluster', "UPDATE federated.sessions SET status = 'paused', paused_from = 'training', database_oid = 1" ],
	[ 'waiting sessions', "UPDATE federated.sessions SET status = 'paused', paused_from = 'training', failures = 10", 'FederatedSessionStopped' ],
	[ 'failed sessions', "SELECT federated.end_session(id, 'failed', 'nobody came') FROM federated.sessions", 'FederatedSessionStopped' ],
	[ '', "UPDATE federated.rounds SET deadline = now() - interval '10 minutes'", 'FederatedStepsLate' ],
	[ 'islands', "UPDATE federated.heartbeats SET last_seen = now() - interval '2 days'", 'FederatedIslandSilent' ],
	[ 'outage', "UPDATE federated.sessions SET outage_time = '1 s', config = config || '{\"heartbeat_timeout\": 1e-6}'" ],
	[ 'pacing', "CREATE OR REPLACE FUNCTION federated.next_poll_slot(workload_id bigint, take boolean) RETURNS timestamptz
		LANGUAGE sql RETURN clock_timestamp() + interval '1 hour'" ],
	[ 'storage', 'SET LOCAL federated.max_storage = 1; UPDATE federated.vectors SET bytes = 1048576' ],
	[ 'uploads', "INSERT INTO federated.rejections (reason) VALUES ('storage_full')" ],
	[ 'disk', "CREATE OR REPLACE FUNCTION federated.disk_space(path text, OUT free bigint, OUT size bigint) LANGUAGE sql AS 'SELECT 4::bigint, 100::bigint'", 'FederatedDiskFull' ],
	[ 'connections', "CREATE OR REPLACE FUNCTION federated.connections(OUT used bigint, OUT most bigint) LANGUAGE sql AS 'SELECT 97::bigint, 97::bigint'" ],
	[ 'retired tables', "INSERT INTO federated.retired_tables VALUES ('round_0', now() - interval '2 hours')" ],
	[ 'housekeeping', "INSERT INTO federated.failed_chores VALUES ('empty the trash', '', 'refused', now())" ],
	[ 'indexes', "UPDATE pg_index SET indisvalid = false WHERE indexrelid = 'federated.trash_pkey'::regclass" ],
	[ 'locks', q{UPDATE federated.sessions SET config = config || '{"min_participants": 100000}'; UPDATE federated.model_versions SET parameters = 10000000} ],
	[ 'schema', "UPDATE pg_extension SET extnamespace = 'federated'::regnamespace WHERE extname = 'federated'" ],
	[ 'migration', 'INSERT INTO federated.unmigrated_workloads SELECT id FROM federated.workloads' ],
	[ 'site versions',
		"UPDATE federated.heartbeats SET fed_version = '0.10.0'; DELETE FROM federated.island_processes" ],
	[ 'logins', 'UPDATE federated.logins SET system_identifier = 1' ],
	[ 'webhooks', "INSERT INTO federated.webhooks (url, receiver, events, owner_role, covers_all) VALUES ('https://a', 'https://a', '{*}', 'a', true)" ],
);

my %before = wrong('SELECT');
my %played = map { $_ => 1 } 'wal', 'nodes';    # what only a standby and Citus have
$played{'closed workloads'} = 1;    # this check only informs
for my $fault (@faults)
{
	my ($checks, $cause, @alerts) = @$fault;
	my $settings = ref $cause ? $cause : {};
	my %was = map { $_ => $fed->sql("SHOW $_") } keys %$settings;

	$fed->configure(%$settings);
	my %now = wrong(ref $cause ? 'SELECT' : $cause);
	$fed->configure(%was);
	my @expected = ((map { ($_, 'FederatedCheckFails') } split /, /, $checks), @alerts);
	my %expected = map { $_ => 1 } @expected;
	is_deeply([ sort grep { !$before{$_} } keys %now ], [ sort grep { !$before{$_} } keys %expected ], join ', ', grep { $_ } $checks, @alerts);
	@played{ keys %expected } = ();
}

is_deeply([ grep { !exists $played{$_} } sort keys %expression ], [], 'each alert has been raised');
my @checks = split /\n/, $fed->sql('SELECT "check" FROM federated.health()');
is_deeply([ grep { !exists $played{$_} } @checks ], [], 'each check has failed');

$fed->node->stop;
done_testing();
