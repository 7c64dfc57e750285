# HTTP as people type it, through nginx: a body of whatever type, HEAD, bytes that are no text.

use strict;
use warnings;

use Digest::SHA qw(sha256_hex);
use FederatedTest;
use FederatedTest::Connection;
use FederatedTest::Http;
use FederatedTest::Site;
use IO::Socket::INET;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('main');
my $site = FederatedTest::Site->new($fed);
my $alice = FederatedTest::Http::token({ fed => $fed }, 'alice', 'creator');
my $unknown = '00000000-0000-4000-8000-000000000000';

sub ask { return $site->curl($alice, @_) }

sub told
{
	my ($answer) = @_;
	return join ' ', $answer->{status}, $answer->{json}{code} // '', $answer->{json}{message} // '';
}

# Bodies

my $made = ask('/api/v1/federated/workloads', '-d', '{"name": "typed"}');
is($made->{status}, 201, 'curl -d sends JSON, whatever it says') or diag($made->{content});
my $workload = $made->{json}{id};
is(ask('/rpc/create_workload', '-d', 'name=form')->{json}{name}, 'form', 'a form is a form');
is(ask('/rpc/create_workload', '-H', 'Content-Type: text/plain', '-d', ' {"name": "plain"}')->{json}{name}, 'plain', 'a script in a browser sends text');
is(ask('/rpc/create_workload', '-H', 'Content-Type:', '-d', '{"name": "untyped"}')->{json}{name}, 'untyped', 'no type will do');

my $file = "$site->{dir}/model";
my $data = "\x00\x01\xff{" x 1000;
open(my $out, '>:raw', $file) or die $!;
print {$out} $data;
close $out;
my $import = ask('/rpc/begin_import', '-d',
	qq({"workload_id": $workload, "header": "{\\"w\\":{\\"dtype\\":\\"F32\\",\\"shape\\":[1000],\\"data_offsets\\":[0,4000]}}", "data_bytes": 4000}))->{json};
my @digest = ('-H', 'X-Federated-Digest: ' . sha256_hex($data));
for my $how ([ '-T', $file ], [ '-X', 'PUT', '--data-binary', "\@$file" ], [ '-X', 'PUT', '-H', 'Content-Type: application/json', '--data-binary', "\@$file" ])
{
	my $put = ask("/api/v1/federated/versions/$import->{version_id}/vector/slices/0", @digest, @$how);
	is("$put->{status} " . ($put->{json}{status} // ''), '200 stored', "a slice by curl @$how[0 .. $#$how - 1]") or diag($put->{content});
}

# Whole slices, which are larger than other bodies may be
my $whole = FederatedTest::Island::delta(0, 0, 262_080);
open($out, '>:raw', $file) or die $!;
print {$out} $whole;
close $out;
$import = ask('/rpc/begin_import', '-d',
	qq({"workload_id": $workload, "header": "{\\"w\\":{\\"dtype\\":\\"F32\\",\\"shape\\":[262080],\\"data_offsets\\":[0,1048320]}}", "data_bytes": 1048320}))->{json};
my $put = ask("/api/v1/federated/versions/$import->{version_id}/vector/slices/0", '-T', $file, '-H', 'X-Federated-Digest: ' . sha256_hex($whole));
is("$put->{status} " . ($put->{json}{status} // ''), '200 stored', 'a slice of a megabyte') or diag($put->{content});

# Over HTTP/2 a distant client waits for a round trip whenever it has sent a window.
for my $upload ('PUT /api/v1/federated/updates/1/slices/0', 'PUT /api/v1/federated/versions/1/vector/slices/0',
	map { "POST /rpc/$_" } qw(put_slice put_model_slice import_model begin_import submit_update))
{
	my ($window) = run_command([ '/usr/bin/python3', 'test/http/window.py', $site->{url}, "$site->{dir}/tls/ca.pem", split(' ', $upload), 4 << 20 ]);
	cmp_ok($window, '>=', 4 << 20, "$upload: 4 MiB fit into the flow-control window");
}

# Headers

my $invitation = $fed->sql(q{SELECT federated_invite_island('newcomer')});
sub enroll { return $site->curl($invitation, '/rpc/enroll', '-H', "X-Federated-Request-Key: $_[0]", '-d', '{}') }
is(told(enroll("\xff")), '400 22023 the request is not valid', 'a request key must be ASCII');
my $enrolled = enroll('mine');
is($enrolled->{status}, 201, 'an Island enrolls');
is(enroll('mine')->{json}{token}, $enrolled->{json}{token}, 'and gets the same token again if the response was lost');
is(enroll('other')->{status}, 401, 'but only with the same key');
like($site->curl(undef, '/api/v1/federated/rpc/coordinator_proof', '-d', sprintf('{"jti": "%s", "nonce": "%s"}', $enrolled->{json}{jti}, '0' x 64))->{json}{mac},
	qr/^[0-9a-f]{64}$/, 'it gets the proof of the coordinator without a token');

my $configuration = slurp_file("$site->{dir}/nginx-site.conf");
my @read = split ' ', $fed->sql(q{SELECT string_agg(DISTINCT lower(m[1]), ' ') FROM pg_proc, regexp_matches(prosrc, '(X-Federated(?:-\w+)+)', 'gi') m});
cmp_ok(scalar @read, '>', 10, 'functions read headers');
is(join(' ', grep { $configuration !~ /^\s+proxy_set_header $_ /mi } @read), '', 'and nginx sends each of them');

# HEAD, OPTIONS

is(ask("/api/v1/federated/sessions/$unknown", '-I')->{status}, 404, 'HEAD has the status of GET');
is(ask('/rpc/session', '-I')->{status}, ask('/rpc/session')->{status}, 'whatever that is');
is(ask('/sessions', '-I')->{status}, 200, 'also of a list');
is(ask('/sessions', '-A', "caf\xe9")->{status}, 200, 'a program may have any name');
my $options = ask('/api/v1/federated/sessions', '-X', 'OPTIONS');
is("$options->{status} $options->{headers}{allow}", '405 GET, HEAD, POST', 'OPTIONS is told what there is');

# Queries

for my $garbled (qw(%ff %c3 %C3%28 %e2%82 %ed%a0%80 %c0%af %f5%80%80%80 %00), "\xff", "\xc3")
{
	is(told(ask("/sessions?name=eq.$garbled")), '400 22023 the request is not valid', 'not UTF-8: ' . quotemeta $garbled);
}
for my $fine (qw(%C3%A9 %e2%82%ac %f0%9f%98%80 %41 % %4 100%), "\xc3\xa9", '%c3' . "\xa9", 'x' x 7000)
{
	is(ask("/sessions?name=eq.$fine")->{status}, 200, 'UTF-8: ' . quotemeta substr $fine, 0, 40);
}
is(ask('/sessions?select=' . join(',', ('id') x 1000))->{status}, 414, 'a select that would keep PostgREST busy');

# A model, which the API server gives out part by part

sub peak_memory
{
	my ($pid) = slurp_file("$site->{dir}/postgrest.group") =~ /(\d+)/;
	my ($kilobytes) = slurp_file("/proc/$pid/status") =~ /^VmHWM:\s+(\d+)/m;
	return $kilobytes / 1024;
}

$workload = ask('/rpc/create_workload', '-d', '{"name": "large"}')->{json}{id};
my $header = '{"w":{"dtype":"F32","shape":[6000000],"data_offsets":[0,24000000]}}';
my $large = pack('Q<', length $header) . $header . FederatedTest::Island::delta(0, 0, 1000) x 6000;
open($out, '>:raw', $file) or die $!;
print {$out} $large;
close $out;
$fed->sql("SELECT federated_import_model($workload, pg_read_binary_file('$file'))");
my $before = peak_memory();
my $model = ask("/rpc/export_model?workload_id=$workload");
is("$model->{status} $model->{headers}{'content-type'} $model->{headers}{'content-length'}", '200 application/octet-stream ' . length($large), 'a model');
ok($model->{content} eq $large, 'byte for byte');
cmp_ok(peak_memory() - $before, '<', length($large) / 1048576, 'the API server never has all of it');
my $rest = ask("/api/v1/federated/rpc/export_model?workload_id=$workload", '-r', '20000000-');
is("$rest->{status} " . ($rest->{content} eq substr($large, 20_000_000) ? 'same' : 'other'), '206 same', 'a download goes on where it was');
is(ask("/rpc/export_model?workload_id=$workload", '-I')->{headers}{'content-length'}, length $large, 'HEAD tells its length');
is(told(ask('/rpc/export_model?workload_id=0')), '404 P0002 workload 0 does not exist', 'one that does not exist');
is(told(ask('/rpc/export_model')), '400 22023 argument "workload_id" is missing', 'of no workload');

# Lists are cut, answers of functions are not

$fed->sql(q{SELECT count(federated_register_island('many-' || n)) FROM generate_series(1, 1100) n});
my $root = FederatedTest::Http::token({ fed => $fed }, 'root', 'admin');
sub rows { return scalar @{ $site->curl($root, @_)->{json} } }
is(rows("/rpc/eligible_islands?workload_id=$workload"), 1104, 'a function answers all rows');
is(rows('/islands'), 1000, 'a list has a thousand');
is(rows('/islands?limit=1050&order=host_id'), 1000, 'whatever is asked for');
is(rows('/islands?limit=5&limit=1050&order=host_id'), 5, 'or how often');
is(rows('/islands?offset=1000&order=host_id'), 104, 'and then the rest');
is(rows('/islands?limit=7'), 7, 'or fewer');
is(rows('/islands', '-H', 'Range: 1000-1049'), 50, 'or those of a range');

# Every list has an order of its own, so that its pages do not overlap

my ($keys) = $configuration =~ /map \$uri \$federated_key \{(.*?)\n\}/s;
my %key_of;
for my $line (split /\n/, $keys)
{
	my ($names, $columns) = $line =~ m{^\s+"?~?\^?/\(?([a-z_|]+)\)?\$?"? ([a-z_,]+);$} or next;
	$key_of{$_} = $columns for split /\|/, $names;
}
my $views = $fed->sql("SELECT string_agg(relname, ',' ORDER BY relname) FROM pg_class WHERE relnamespace = 'federated_api'::regnamespace AND relkind = 'v'");
is(join(',', sort keys %key_of), $views, 'nginx knows the key of each list');
is(join(' ', grep { $site->curl($root, "/$_?limit=1")->{status} != 200 } sort keys %key_of), '', 'and each can be sorted by it');
my @names = map { $_->{host_id} } @{ $site->curl($root, '/islands?limit=20&offset=10')->{json} };
is_deeply(\@names, [ sort @names ], 'rows come in that order');
is($site->curl($root, '/islands?limit=1&order=host_id.desc')->{json}[0]{host_id}, 'newcomer', 'or in another one');

# What takes too long

$fed->configure('federated.request_timeout' => '1s');
my $holder = FederatedTest::Connection->new($fed->node);
$holder->sql('BEGIN; LOCK TABLE federated.tensors');
my $late = ask('/api/v1/federated/tensors');
is(told($late) . " $late->{headers}{'retry-after'}", '504 57014 the list query timed out 5', 'a list that takes too long');
$holder->close;
$fed->configure('federated.request_timeout' => '1min');

# The description

my $described = ask('/api/v1/federated/')->{json};
(my $host = $site->{url}) =~ s{^https://}{};
is("$described->{schemes}[0] $described->{host}", "https $host", 'the description has the address that it was asked at');

# nginx checks the method before the token, so these requests need none and change nothing.
my %described;
for my $token ($root, $alice, FederatedTest::Http::token({ fed => $fed }, 'many-1', 'island'))
{
	my $paths = $site->curl($token, '/api/v1/federated/openapi.json')->{json}{paths};
	for my $path (keys %$paths) { $described{ uc($_) . " $path" } = 1 for keys %{ $paths->{$path} } }
}
ok($described{'GET /rpc/model_slice'} && $described{'POST /rpc/create_session'}, 'openapi.json describes the API');
my @refused = grep {
	my ($method, $path) = split ' ', s/\{(?:session_)?id\}/$unknown/r =~ s/\{section\}/vector/r =~ s/\{\w+\}/1/gr;
	$site->curl(undef, "/api/v1/federated$path", '-X', $method)->{status} =~ /^40[45]$/
} sort keys %described;
is("@refused", '', 'and nginx accepts every request that it describes');

# With postgrest-socket.conf, as in new installations

my ($port) = slurp_file("$site->{dir}/postgrest.conf") =~ /^server-port = (\d+)/m;
$site->shell('render postgrest-socket.conf "$1" /run/federated-postgrest/ "$1/"');
is(ask('/sessions')->{status}, 502, 'while the socket is missing, nginx sends no token to the program on the port');
$site->shell('http_stop "$1"; set -a; . "$1/postgrest-socket.conf"; PGPORT=' . $fed->node->port . '; http_start "$1"');
ok(!IO::Socket::INET->new("127.0.0.1:$port"), 'PostgREST does not listen on the port');
is(ask('/sessions')->{status}, 200, 'and answers through the socket');
ok(ask("/rpc/export_model?workload_id=$workload")->{content} eq $large, 'also with a model in parts');
is(ask('/api/v1/federated/')->{json}{host}, $host, 'and with the public address in its description');

$site->stop;
done_testing();
