# The paths of the HTTP interface: for each request of a client, the one that nginx sends to PostgREST. nginx runs with
# the installation's nginx-site.conf. A process that returns each request stands in for PostgREST.

package Paths;

use strict;
use warnings;

use IO::Socket::UNIX;
use POSIX ();
use PostgreSQL::Test::Utils;
use Time::HiRes qw(usleep);

my $session = '6f1c9b2e-0000-4000-8000-000000000001';
my $api = '/api/v1/federated';
my @views = qw(sessions workloads versions islands events rejections participants rounds contributions tensors cargos version_tree
  version_tags head_moves privacy_spent participant_privacy privacy_charges secagg_progress config_keys algorithms tokens earnings
  webhooks webhook_deliveries balances statements ledger prices aggregation_rules server_optimizers metric_catalog
  bases version_islands);
my @device_calls = qw(accept_workload heartbeat next_task decline_task model model_slice begin_update put_slice
  commit_update submit_evaluation check_in submit_update);
my $origin = 'https://app.example.org';
my @requests = (
	"GET $api/", 'GET /metrics',
	(map { "GET $api/$_?limit=5" } @views), 'GET /sessions?limit=5',
	(map { "POST $api/$_" } qw(sessions workloads islands)),
	"GET $api/sessions/$session",
	(map { "GET $api/sessions/$session/$_?limit=5" } qw(participants rounds contributions events rejections ledger)),
	(map { "POST $api/sessions/$session/$_" } qw(pause resume cancel)),
	(map { "GET $api/workloads/7/$_" } qw(versions tensors)),
	(map { "GET $api/versions/7/$_" } qw(header lineage card vector/slices/3 frozen/slices/3 vector/slices/3?encoding=f16)),
	(map { "GET $api/versions/7/$_" } qw(vector/data frozen/data control/data vector/data?encoding=f16)),
	"GET $api/openapi.json",
	(map { "PUT $api/versions/7/$_/slices/3" } qw(vector frozen)),
	"PUT $api/updates/7/slices/3",
	(map { ("POST $api/rpc/$_", "POST /rpc/$_") } qw(next_task enroll put_slice import_model)),
	(map { ("POST $api/rpc/$_", "POST /rpc/$_") } qw(device_token commit_update submit_evaluation secagg_aux)),
	(map { ("GET $api/rpc/$_?version_id=7", "GET /rpc/$_?version_id=7") } qw(validation report)),
	(map { ("POST $api/rpc/$_", "POST /rpc/$_") } qw(check_in submit_update release_epsilon stop_early)),
	"POST $api/rpc/start_validation", "GET $api/rpc/plan_validation?version_id=7&method=folds",
	(map { "GET $api/rpc/$_?workload_id=7" } qw(validations island_readiness workload_overview)),
	"GET $api/rpc/island_overview?search=a", "GET $api/rpc/session_overview?id=$session",
	'GET /rpc/model_data/refresh?version_id=7',
	(map { "GET $api/base-files/7/$_" } qw(data slices/3)), "PUT $api/base-files/7/slices/3",
	(map { ("POST $api/rpc/$_", "POST /rpc/$_") } qw(begin_base put_base_slice commit_base delete_base set_dp_mode)),
	"GET $api/rpc/base?workload=a",
	(map { "GET /rpc/$_" } qw(base?workload=a base_slice?file_id=7&slice=3)),
	(map { "GET /rpc/$_?file_id=7" } qw(base_data base_data/refresh)),
	(map { ("POST $_/rpc/cancel_upload", "GET $_/rpc/departures?workload_id=7") } $api, ''),
	(map { "POST $_/rpc/set_options" } $api, ''),
	(map { "GET /rpc/$_" } qw(model_slice?version_id=7&slice=3 model_data?version_id=7 members member_tasks)));

my @running;

sub all
{
	my $base = PostgreSQL::Test::Utils::tempdir_short();

	echo("$base/rest");
	nginx($base);
	my %found = map { $_ => ask("$base/site", $_) } @requests;
	$found{"OPTIONS $api/rpc/$_"} = preflight("$base/site", "$api/rpc/$_") for @device_calls;
	end_all();
	return \%found;
}

sub end_all
{
	kill('TERM', @running);
	waitpid($_, 0) for splice @running;
	return;
}

END
{
	local $?;
	end_all();
}

# The shipped site on a socket: no ports, no certificates. Everything else stays as it is.
sub nginx
{
	my ($base) = @_;
	chomp(my $shared = `pg_config --sharedir`);
	my $site = slurp_file("$shared/federated/http/nginx-site.conf");

	$site =~ s/^server \{\n\tlisten 80;.*?^\}\n//ms or die 'no server on port 80';
	$site =~ s/server 127\.0\.0\.1:3000;/server unix:$base\/rest;/ or die 'no upstream';
	$site =~ s/-f \/etc\/federated\//-f $base\//; # this machine may be a coordinator that uses a socket
	$site =~ s/^\tlisten 443 ssl[^;]*;/\tlisten unix:$base\/site;/m or die 'no server on port 443';
	$site =~ s/^\t(?:listen \[::\]:443|ssl_)[^;]*;[^\n]*\n//gm;
	append_to_file("$base/federated-origins.conf", "$origin allow;\n");
	append_to_file("$base/site.conf", $site);
	append_to_file("$base/nginx.conf", "daemon off; pid $base/pid; events {}\nhttp { access_log off;\n"
		  . join('', map { "${_}_temp_path $base/$_;\n" } qw(client_body proxy fastcgi uwsgi scgi)) . "include site.conf; }\n");
	return start("$base/site", sub { local $ENV{PATH} = "$ENV{PATH}:/usr/sbin"; exec 'nginx', '-e', "$base/log", '-p', $base, '-c', "$base/nginx.conf" });
}

# Answers each request with its first line, our headers and its body.
sub echo
{
	my ($path) = @_;
	return start($path, sub {
		my $listener = IO::Socket::UNIX->new(Local => $path, Listen => 5) or die "$path: $!";
		while (my $client = $listener->accept)
		{
			my ($head, $body) = ('', '');
			while (defined(my $line = <$client>)) { last if $line eq "\r\n"; $head .= $line; }
			read($client, $body, $1) if $head =~ /^Content-Length: (\d+)/mi;
			my ($what) = $head =~ /^(\S+ \S+)/ or next; # somebody has only looked whether we are there
			my $said = join ' ', $what, (sort map { lc } $head =~ /^X-Federated-(\S+: \S+)\r$/mgi), length $body ? $body : ();
			print {$client} "HTTP/1.1 200 OK\r\nConnection: close\r\nContent-Length: " . length($said) . "\r\n\r\n$said";
		}
	});
}

# A process of ours. It has opened the socket when this returns.
sub start
{
	my ($socket, $code) = @_;
	my $pid = fork // die "fork: $!";

	if ($pid == 0)
	{
		# From PostgreSQL 16 on its modules stop the server when a signal ends a process, also this one.
		@SIG{qw(INT TERM)} = ('DEFAULT') x 2;
		@running = ();
		$code->();
		POSIX::_exit(1);
	}
	push @running, $pid;
	until (IO::Socket::UNIX->new(Peer => $socket))
	{
		die "no process opens $socket" if waitpid($pid, POSIX::WNOHANG()) == $pid;
		usleep(10_000);
	}
	return;
}

# Returns the status of a browser's preflight request, and what it allows a listed origin.
sub preflight
{
	my ($socket, $path) = @_;
	my $connection = IO::Socket::UNIX->new(Peer => $socket) or die "$socket: $!";

	print {$connection} "OPTIONS $path HTTP/1.1\r\nHost: x\r\nConnection: close\r\nOrigin: $origin\r\n\r\n";
	my $answer = do { local $/; lc <$connection> };
	my %headers = $answer =~ /^access-control-((?:allow|expose)-\w+): (.*)\r$/mg;
	return { status => (split ' ', $answer)[1], map { $_ => [ split /, */, $headers{$_} ] } keys %headers };
}

sub ask
{
	my ($socket, $request) = @_;
	my ($method) = split / /, $request;
	my $connection = IO::Socket::UNIX->new(Peer => $socket) or die "$socket: $!";
	my $body = $method eq 'POST' && $request =~ /pause/ ? '{"reason":"x"}' : '';

	print {$connection} "$request HTTP/1.1\r\nHost: x\r\nConnection: close\r\nAuthorization: Bearer a.b.c\r\n"
	  . ($request =~ /data|member/ ? "X-Federated-Member: acme.1\r\n" : '')
	  . ($request =~ /put_base_slice/ ? "X-Federated-File: 7\r\nX-Federated-Slice: 3\r\n" : '')
	  . ($method eq 'PUT' ? "X-Federated-Digest: 00\r\n" : '')
	  . "Content-Type: application/json\r\nContent-Length: " . length($body) . "\r\n\r\n$body";
	my $answer = do { local $/; <$connection> };
	my ($status, $said) = $answer =~ /^HTTP\/1\.1 (\d+).*?\r\n\r\n(.*)/s;
	$said =~ s/&order=[\w,]+$// unless $request =~ /order=/;
	$said =~ s/[?&]limit=\d+$// if $said =~ /limit=.*limit=/ || $request !~ /limit=/; # the site's own are always the last
	return $status == 200 ? $said : "refused with $status";
}

1;
