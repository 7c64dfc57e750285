# Clients whose connections go through PgBouncer in transaction mode. Each role has one session of the server, so all
# of its clients see whatever one of them leaves there.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use IPC::Run;
use JSON::PP;
use POSIX qw(WNOHANG);
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(usleep);

my $pgbouncer = $ENV{PGBOUNCER} || 'pgbouncer';
plan skip_all => 'PgBouncer is not installed' if system("$pgbouncer --version >/dev/null 2>&1") != 0;

my $fed = FederatedTest->new('pooled', islands => 0, parameters => 700_000);    # three slices
my $node = $fed->node;
my $workload = $fed->new_workload;
my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
my $real = FederatedTest::Processes->new($fed);
my $dir = $node->basedir;
my $socket = PostgreSQL::Test::Utils::tempdir_short();
my @roles = qw(island_1 island_2 acme ann);
$fed->add_island($_) for 1, 2;
$fed->sql(<<'SQL');
ALTER ROLE island_2 SET default_transaction_isolation = serializable;
CREATE ROLE ann LOGIN IN ROLE federated_creator;
CREATE ROLE acme LOGIN IN ROLE federated_island;
SELECT federated_register_group('acme', 9, 'acme');
SQL

append_to_file("$dir/pgbouncer.ini", sprintf(<<'INI', $node->host, $node->port, $socket, $node->port, $dir, $dir));
[databases]
postgres = host=%s port=%s
[pgbouncer]
unix_socket_dir = %s
listen_addr =
listen_port = %s
pool_mode = transaction
default_pool_size = 1
auth_type = trust
auth_file = %s/users.txt
ignore_startup_parameters = extra_float_digits,options
logfile = %s/pgbouncer.log
INI
append_to_file("$dir/users.txt", join '', map { qq("$_" ""\n) } @roles);
my $pid = fork // die "fork: $!";
if ($pid == 0)
{
	exec $pgbouncer, '-q', "$dir/pgbouncer.ini" or die "pgbouncer: $!";
}
END
{
	local $?;
	# Asked to end, it may wait for its clients, which end after it.
	kill 'KILL', $pid and waitpid $pid, 0 if $pid;
}

until (-S "$socket/.s.PGSQL." . $node->port)
{
	die 'PgBouncer has exited' if waitpid($pid, WNOHANG);
	usleep(20_000);
}

sub dsn { return "host=$socket port=" . $node->port . " dbname=postgres user=$_[0]" }
sub pooled { return $node->safe_psql('postgres', $_[1], connstr => dsn($_[0])) }

sub session_state
{
	return pooled($_[0], <<'SQL');
SELECT pg_backend_pid(), coalesce(current_setting('federated_group.member', true), ''),
	   ARRAY(SELECT name FROM pg_settings WHERE source = 'session' AND name <> 'application_name' ORDER BY name),
	   ARRAY(SELECT pg_listening_channels()), ARRAY(SELECT name FROM pg_prepared_statements), pg_my_temp_schema(),
	   ARRAY(SELECT objid FROM pg_locks WHERE locktype = 'advisory' AND pid = pg_backend_pid())
SQL
}

# A released client has left its member behind, which has been retired since.
pooled('acme', "SELECT federated_add_member('acme.9'); SELECT federated_act_as('acme.9'); SELECT federated_retire_member('acme.9')");
my %before = map { $_ => session_state($_) } @roles;

# Each Island reports the number at the end of its name as its samples.
my @common = ('--accept', $name, '--train', 'cp "$FED_MODEL" "$FED_UPDATE"; echo "{\"num_samples\": ${FED_HOST_ID##*[.-]}}" > "$FED_RESULT"');
$real->run($_, @common, '--dsn', dsn("island_$_")) for 1, 2;
for my $process (3, 5)
{
	append_to_file("$dir/members-$process", encode_json({ map { ("acme.$_" => {}) } $process, $process + 1 }));
	$real->run($process, @common, '--dsn', dsn('acme'), '--host-id', 'acme', '--members', "$dir/members-$process");
}
my $session = $fed->start_session($workload, 3, min_participants => 6);
ok($fed->wait_for_status($session, 'completed'), 'a session completes through a pooler') or diag(map { $real->log_of($_) } 1, 2, 3, 5);
is($fed->sql(<<"SQL"), '18|6|18', 'each update is stored under the Island that made it, also with two processes of a group');
SELECT count(*), count(DISTINCT host_id), count(*) FILTER (WHERE right(host_id, 1) = num_samples::text)
FROM federated.contributions WHERE session_id = '$session'
SQL
unlike($real->log_of($_), qr/not an Island|isolation|trying again/, "process $_ met no error") for 1, 2, 3, 5;

# PgBouncer 1.18 hangs if such uploads are pipelined.
open(my $model, '>:raw', "$dir/model") or die "model: $!";
my $header = '{"w":{"dtype":"F32","shape":[5000000],"data_offsets":[0,20000000]}}';
print $model pack('Q<', length $header), $header, "\0" x 20_000_000;
close $model;
my $logs = '';
my @imports = map {
	IPC::Run::start([ 'fed', 'model', 'import', "model-$_", "$dir/model", '--create', '--dsn', dsn('ann') ],
		'>&', \$logs, IPC::Run::timeout($PostgreSQL::Test::Utils::timeout_default))
} 1 .. 3;
is(scalar(grep { $_->finish } @imports), 3, 'concurrent uploads of many slices share one session') or diag($logs);

is(session_state($_), $before{$_}, "$_ has left no session state") for @roles;

# PgBouncer replaces the session of a client that stops during a call. A new session lacks the retired member, too.
$real->end('TERM', 2, 3, 5);
for my $role (qw(island_2 acme))
{
	my ($old_backend, $old_state) = split /\|/, $before{$role}, 2;
	my ($backend, $state) = split /\|/, session_state($role), 2;
	is($state, $backend == $old_backend ? $old_state : '|{}|{}|{}|0|{}', "$role leaves none when it stops");
}

# Whatever mixes up the callers, an Island does not do the task of another.
$fed->sql(<<'SQL');
DO $$ BEGIN EXECUTE replace(pg_get_functiondef('federated.task_document'::regproc), 'SELECT i.host_id', $q$SELECT 'other'$q$); END $$
SQL
$fed->start_session($workload, 1, min_participants => 1);
ok($real->wait_for_log(1, qr/sent a task of Island "other" to Island "island-1"/), 'a task of another Island is refused');

done_testing();
