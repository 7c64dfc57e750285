# Models and updates of many slices: downloads from nginx's cache, pipelined uploads, and what neither may cost.

use strict;
use warnings;

use Digest::SHA qw(sha256 sha256_hex);
use FederatedTest;
use FederatedTest::Connection;
use FederatedTest::Http;
use FederatedTest::Processes;
use FederatedTest::Site;
use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;
use Time::HiRes qw(usleep);

my $values = 2_400_000;    # ten slices: more than are in flight, and five parts in the cache
my $fed = FederatedTest->new('main', islands => 2);
my $node = $fed->node;
my $site = FederatedTest::Site->new($fed);
my $dir = $site->{dir};
my $cache = "$dir/federated-models";
my ($port) = $site->{url} =~ /(\d+)$/;
local @ENV{qw(PGHOST PGPORT PGDATABASE)} = ($node->host, $node->port, 'postgres');

sub write_file { unlink $_[0]; append_to_file(@_); return }

sub token
{
	my ($name, $role) = @_;
	my $token = FederatedTest::Http::token({ fed => $fed }, $name, $role);
	write_file("$dir/$name", $token);
	chmod 0600, "$dir/$name";
	return $token;
}
my $alice = token('alice', 'creator');

sub https { return ('--url', "https://127.0.0.1:$_[0]", '--ca-file', "$dir/tls/ca.pem", '--token-file', "$dir/" . ($_[1] // 'alice')) }
my %way = (
	HTTPS => [ $port, https('PORT') ],
	'the database protocol' => [ $node->host . '/.s.PGSQL.' . $node->port, '--dsn', 'host=127.0.0.1 port=PORT' ]);

# No two slices are alike, so one in the wrong place shows.
my $header = qq({"w":{"dtype":"F32","shape":[$values],"data_offsets":[0,@{[ 4 * $values ]}]}});
$header .= ' ' x (-length($header) % 8);
my $vector = join '', map { pack('f<', $_ / 64) x 1000 } 1 .. $values / 1000;
my $model = pack('Q<', length $header) . $header . $vector;
write_file("$dir/model", $model);

sub succeeds
{
	my $said = '';
	return IPC::Run::run([@_], '>&', \$said) || diag($said) && 0;
}

sub faulty
{
	my ($fault, $way, @arguments) = @_;
	my ($target, @options) = @{ $way{$way} };
	return succeeds('/usr/bin/python3', 'test/http/faulty_link.py', $fault, $target, 'fed', @arguments, @options);
}

sub exported { return slurp_file("$dir/exported") eq $model && unlink "$dir/exported" }
sub export_works { return succeeds(qw(fed model export), $_[0] // 'main', "$dir/exported", https($port)) && exported() }

# Downloads since the last call, as nginx has logged them when it has caught up with a last request.
my $marks = 0;
sub downloads
{
	$site->curl(undef, '/mark-' . ++$marks);
	usleep(10_000) until slurp_file("$dir/access.log") =~ m{/mark-$marks };
	my $log = slurp_file("$dir/access.log");
	truncate "$dir/access.log", 0;
	my %count;
	$count{"$1 $2"}++ while $log =~ m{"GET /rpc/model_(?:data/)?(data|refresh|slice)\S* \S+ (\d+)}g;
	return join ', ', map { "$count{$_} $_" } sort keys %count;
}

sub restart_nginx
{
	my ($edit) = @_;
	local $_ = slurp_file("$dir/nginx-site.conf");
	$edit->() or die 'nginx-site.conf has changed';
	write_file("$dir/nginx-site.conf", $_);
	$site->shell('end_group "$1/nginx.group"; start_nginx "$1"; http_wait "$1"');
	return;
}

sub version_of { return $fed->sql("SELECT max(v.id) FROM federated.model_versions v JOIN federated.workloads w ON w.id = v.workload_id WHERE w.name = '$_[0]'") }

# Both protocols

for my $way (sort keys %way)
{
	ok(faulty('hold', $way, qw(model import), "held $way", "$dir/model", '--create'), "over $way an upload does not wait for answers");
	ok(faulty('cut', $way, qw(model import), "cut $way", "$dir/model", '--create'), 'and survives the loss of slices in flight');
	is($fed->sql('SELECT count(DISTINCT digest) FROM federated.model_versions'), 1, 'with the same digest');
	ok(faulty('cut', $way, qw(model export), "cut $way", "$dir/exported") && exported(), 'a download survives the loss of its connection');
}
is(downloads(), '1 data 200, 1 data 206', 'over HTTPS it resumes with a range');

# The cache

ok(succeeds(qw(fed model import main), "$dir/model", '--create', https($port)) && export_works(), 'a model comes back as it was sent');
is(downloads(), '1 data 200', 'in one request');
my $version = version_of('main');
my $data = "/api/v1/federated/versions/$version/vector/data";

my $holder = FederatedTest::Connection->new($node);
$holder->sql("BEGIN; LOCK TABLE federated.version_$version");
my $whole = $site->curl($alice, $data);
ok($whole->{content} eq $vector, 'the next download does not read its pages');
$holder->close;
is("@{ $whole->{headers} }{qw(content-type cache-control)}", 'application/octet-stream no-store', 'no other cache may keep it');
ok($site->curl($alice, $data, '-r', '4000001-5000000')->{content} eq substr($vector, 4_000_001, 1_000_000), 'a range may span parts');
is($site->curl($alice, $data, '-r', '99000000-')->{status}, 416, 'but not lie beyond the end');
is($site->curl($alice, $data, '-I')->{headers}{'content-length'}, length $vector, 'HEAD tells the length');
for my $encoding (qw(f16 bf16))
{
	is(sha256_hex($site->curl($alice, "$data?encoding=$encoding")->{content}),
		$fed->sql("SELECT encode(sha256(string_agg(federated_model_slice($version, s, 'vector', '$encoding'), '' ORDER BY s)), 'hex') FROM generate_series(0, 9) s"),
		"$encoding has entries of its own");
}
is($site->curl($alice, "$data?encoding=f8")->{json}{code}, '22023', 'an unknown encoding is refused');
is(join(' ', grep { (stat)[2] & 077 } $cache, glob "$cache/*"), '', 'other users cannot read the cache');
my ($tag) = $whole->{headers}{etag} =~ /(\w+)/;
is($site->curl($alice, "/cache/$_?version_id=$version")->{status}, 404, 'and clients cannot address it') for $tag, "$tag/impatient";
$fed->sql("UPDATE federated.model_versions SET created_at = now() WHERE id = $version");
isnt($site->curl($alice, $data, '-I')->{headers}{etag}, qq("$tag"), 'a version that reuses an id after a restore has other entries');

# Connections

restart_nginx(sub { s/^(?=upstream federated_postgrest )/log_format connections '\$connection \$server_protocol \$request_uri \$http_connection \$uri';\n/m
	&& s/^(?=\tabsolute_redirect)/\taccess_log access.log; access_log connections.log connections;\n/m });

# For each connection that a command has used, its protocol and whether it has carried slices.
sub connections_of
{
	truncate "$dir/connections.log", 0;
	succeeds('fed', @_, https($port)) or return 'failed';
	downloads();
	my (%protocol, %slices);
	for (grep { !m{/mark-} } split /\n/, slurp_file("$dir/connections.log"))
	{
		my ($connection, $protocol, $uri) = split;
		$protocol{$connection} = $protocol;
		$slices{$connection} ||= $uri =~ /model_data|put_model_slice/;
	}
	return join ', ', sort map { $protocol{$_} . ($slices{$_} ? ' slices' : '') } keys %protocol;
}

my $large = join '', ($vector) x 4;
my $large_header = qq({"w":{"dtype":"F32","shape":[@{[ 4 * $values ]}],"data_offsets":[0,@{[ length $large ]}]}});
$large_header .= ' ' x (-length($large_header) % 8);
write_file("$dir/large", pack('Q<', length $large_header) . $large_header . $large);
downloads();
is(connections_of(qw(model import large), "$dir/large", '--create'), 'HTTP/2.0 slices', 'an upload needs no second connection');
is(connections_of(qw(model export large), "$dir/large-exported"), 'HTTP/1.1 slices, ' x 3 . 'HTTP/2.0',
	'a long download has three of its own');
ok(slurp_file("$dir/large-exported") eq slurp_file("$dir/large"), 'and arrives whole');
is(connections_of(qw(model export), 'cut HTTPS', "$dir/exported"), 'HTTP/2.0 slices', 'a short one uses the connection that is there');
unlink map { "$dir/$_" } qw(large-exported exported);

unlink glob "$cache/*";
my $pages = 'federated.version_' . version_of('large');
$holder = FederatedTest::Connection->new($node);
$holder->sql("BEGIN; LOCK TABLE $pages");
downloads();
my ($target, @remote) = @{ $way{HTTPS} };
my $export = IPC::Run::start(
	[ qw(/usr/bin/python3 test/http/faulty_link.py cut), $target, qw(fed model export large), "$dir/exported", @remote ],
	'>&', \my $export_log);
ok($node->poll_query_until('postgres', "SELECT count(*) = 3 FROM pg_locks WHERE NOT granted AND relation = '$pages'::regclass"),
	'a long download has three parts in flight');
$holder->close;
ok($export->finish && slurp_file("$dir/exported") eq slurp_file("$dir/large"), 'and survives the loss of a connection');
is(downloads(), '4 data 206', 'by resuming only that range');
unlink "$dir/exported";

# Real Islands, whose heartbeats interrupt every transfer

my $workload = $fed->sql("SELECT workload_id FROM federated.model_versions WHERE id = $version");
write_file("$dir/trained", pack('Q<', length $header) . $header . join '', map { pack('f<', $_ / 32) x 1000 } 1 .. $values / 1000);
my $island = token('island-1', 'island');
my $real = FederatedTest::Processes->new($fed);
my @options = ('--train', qq(cp '$dir/trained' "\$FED_UPDATE"; echo '{"num_samples": 1}' >"\$FED_RESULT"), '--accept', "$workload:1", '--heartbeat', '0.01');
$real->run(1, @options, https($port, 'island-1'));
$real->run(2, @options);
$fed->wait_for("(SELECT count(*) FROM federated.consents WHERE workload_id = $workload) = 2");
my $session = $fed->start_session($workload, 100);
$fed->wait_for_round($session, 2);
$real->end('KILL', 1, 2);
my $trained = $fed->sql("SELECT result_version_id FROM federated.rounds WHERE session_id = '$session' AND round_no = 1");
ok($site->curl($alice, "/api/v1/federated/versions/$trained/vector/data")->{content} eq substr(slurp_file("$dir/trained"), -4 * $values),
	'a round over both protocols has the exact result');
unlike($real->log_of(1) . $real->log_of(2), qr/trying again/, 'without a lost connection');

# Rights hold for what is cached

sub refusal { my $answer = $site->curl($_[0], $_[1] // $data); return "$answer->{status} " . ($answer->{json}{code} // '') }
my $current = '/api/v1/federated/versions/' . $fed->sql("SELECT base_version_id FROM federated.rounds WHERE session_id = '$session' ORDER BY id DESC LIMIT 1") . '/vector/data';
is(refusal($island, $current), '200 ', 'an Island of the session may download');
$fed->sql(q{SELECT federated_register_group('acme', 1); UPDATE federated.islands SET group_name = 'acme' WHERE host_id = 'island-1'});
my $group = token('acme', 'island');
is(length $site->curl($group, "$current?encoding=f16", '-H', 'X-Federated-Member: island-1')->{content}, 2 * $values, 'so may its group, in its name');
is(refusal($group, "$current?encoding=f16"), '403 42501', 'but not in its own');
$fed->sql(q{SELECT federated_suspend_island('island-1', 'a test')});
is(refusal($island, $current), '403 42501', 'but not once it is suspended');
$fed->sql("SELECT federated_cancel_session('$session')");
is(refusal($alice), '200 ', 'the owner may');
is(refusal(token('bob', 'creator')), '403 42501', 'another creator may not');
like(refusal(undef), qr/^401/, 'nor a caller without a token');
$fed->sql(q{SELECT federated_revoke_token(jti) FROM federated.tokens WHERE subject = 'alice'});
is(refusal($alice), '401 28000', 'nor one whose token was revoked');
$alice = token('alice', 'creator');

my $deleted = '/api/v1/federated/versions/' . version_of('held HTTPS') . '/vector/data';
is(refusal($alice, $deleted), '200 ', 'a version is cached');
$fed->sql(q{SELECT federated_delete_workload(id, true) FROM federated.workloads WHERE name = 'held HTTPS'});
is(refusal($alice, $deleted), '404 P0002', 'and not served after its deletion');
succeeds(qw(fed model import), 'held the database protocol', "$dir/trained");
$fed->sql(q{SELECT federated_delete_version(id, 1) FROM federated.workloads WHERE name = 'held the database protocol'});
like((run_command([ qw(fed model export), 'held the database protocol', "$dir/exported", '--version', 1 ]))[1], qr/its weights were deleted/,
	'the export of a deleted import says why it fails');

# A base model takes the same way, and an unused invitation gives access

sub rpc { return $site->curl($_[0], "/api/v1/federated/rpc/$_[1]", '-d', $_[2] // '{}') }
my $weights = substr($vector, 0, 2_500_000);
my $based = $fed->sql(q{SELECT federated_find_workload('main')});
$fed->sql(sprintf q{SELECT federated_set_training(%d, '{"recipe": "chat", "base": {"name": "tiny", "files": {"w": "%s"}}}')},
	$based, sha256_hex($weights));
sub upload_base
{
	my ($content) = @_;
	my $id = rpc($alice, 'begin_base', qq({"workload_id": $based, "sizes": {"w": 2500000}}))->{json}{files}[0]{id};
	for my $slice (0 .. 2)
	{
		write_file("$dir/slice", my $part = substr($content, $slice * 1_048_320, 1_048_320));
		$site->curl($alice, "/api/v1/federated/base-files/$id/slices/$slice", '-T', "$dir/slice",
			'-H', 'X-Federated-Digest: ' . sha256_hex($part));
	}
	return rpc($alice, 'commit_base', qq({"workload_id": $based}));
}
my $rejected = upload_base(scalar reverse $weights);
is("$rejected->{status} $rejected->{json}{code}", '400 wrong_digest', 'a base with other content is refused');
my $file_id = upload_base($weights)->{json}{files}[0]{id};
my $base = "/api/v1/federated/base-files/$file_id/data";
sub invite
{
	my $code = $fed->sql("SELECT federated_invite_site($_[0], '$_[1]')");
	return rpc(undef, 'invitation', qq({"code": "$code", "fed_version": "0.12.0"}))->{json}{invite};
}
my ($north, $south) = map { invite($based, $_) } qw(north south);
is($site->curl($north, '/rpc/base?workload=main')->{json}{status}, 'stored', 'the right one is stored');
ok($site->curl($north, $base)->{content} eq $weights, 'an invited site downloads it before it enrolls');
ok($site->curl($north, $base =~ s/data$/slices\/2/r)->{content} eq substr($weights, 2_096_640), 'also by slices');
ok($site->curl($north, "/rpc/base_data/refresh?file_id=$file_id&hashes=true")->{content}
	eq join('', map { $_ . sha256($_) } unpack('(a1048320)*', $weights)), 'and with hashes');
$holder = FederatedTest::Connection->new($node);
$holder->sql('BEGIN; LOCK TABLE federated.' . $fed->sql(q{SELECT relation FROM federated.vectors WHERE relation ~ '^base_'}));
ok($site->curl($south, $base, '-r', '2000001-')->{content} eq substr($weights, 2_000_001), 'the next site resumes from the cache');
$holder->close;
my $enrolled = $site->curl($north, '/rpc/enroll', '-d', '{"fed_version": "0.12.0"}',
	'-H', 'X-Federated-Request-Key: once')->{json}{token};
$fed->sql("SELECT federated_revoke_invitation($based, 'south')");
my $other = $fed->sql(q{SELECT federated_create_workload('other')});
$fed->sql(qq{SELECT federated_set_training($other, '{"recipe": "chat"}')});
my $elsewhere = invite($other, 'east');
is_deeply([ map { refusal($_, $base) } $enrolled, $north, $south, $elsewhere, token('bob', 'creator') ],
	[ '200 ', '403 42501', '401 28000', '403 42501', '403 42501' ],
	'the cache serves an enrolled site, but no used, revoked or foreign invitation and no other creator');
rpc($alice, 'delete_base', qq({"workload_id": $based}));
is(refusal($enrolled, $base), '404 P0002', 'nor anybody after the base is deleted');
$fed->sql("SELECT federated_set_training($based, NULL)");

# A damaged part is downloaded from the database, and replaced

# Frozen tensors and narrow encodings have no digest, so their streams carry hashes.
my $frozen_header = qq({"w":{"dtype":"F32","shape":[1],"data_offsets":[0,4]},"n":{"dtype":"U8","shape":[@{[ length $vector ]}],"data_offsets":[4,@{[ 4 + length $vector ]}]}});
write_file("$dir/frozen", pack('Q<', length $frozen_header) . $frozen_header . "\0\0\0\0" . $vector);
my %weights = (main => $vector, large => $large, frozen => $vector, small => substr $vector, 0, 1_200_000);
my $small_header = '{"w":{"dtype":"F32","shape":[300000],"data_offsets":[0,1200000]}}';
write_file("$dir/small", pack('Q<', length $small_header) . $small_header . $weights{small});
succeeds(qw(fed model import), $_, "$dir/$_", '--create', https($port)) for qw(frozen small);

# Returns fed's log if the export has the right weights.
sub export_log
{
	my ($name) = @_;
	my $log = '';
	IPC::Run::run([ qw(fed model export), $name, "$dir/exported", https($port) ], '>&', \$log) or return "failed: $log";
	my $right = substr(slurp_file("$dir/exported"), -length $weights{$name}) eq $weights{$name};
	unlink "$dir/exported";
	return $right ? "exported: $log" : 'wrong weights';
}

# Fills the cache with one model, and returns its files in the order of their ranges.
sub cached_parts
{
	unlink glob "$cache/*";
	export_log(@_);
	downloads();
	my %parts = map { slurp_file($_) =~ /\nKEY: \S+ bytes=(\d+)/ => $_ } glob "$cache/*";
	return @parts{ sort { $a <=> $b } keys %parts };
}

my %damage = (
	'a lost end' => sub { substr $_, -4096, 4096, '' },
	'a lost body' => sub { s/(?<=\r\n\r\n).*//s },
	'flipped bytes' => sub { substr($_, -800, 8) ^= 'XXXXXXXX' },
	'a wrong range' => sub { s/(Content-Range: bytes )\d/${1}7/ },
	'no bytes' => sub { $_ = '' });

sub damage
{
	my ($kind, $path) = @_;
	local $_ = slurp_file($path);
	$damage{$kind}->();
	open(my $file, '>:raw', $path) or die "$path: $!";
	print {$file} $_;
	return;
}

sub is_repaired
{
	my ($name, $kind, $part) = @_;
	my $case = "$name, $kind in part $part";
	token('alice', 'creator');    # each token has its own limit of refreshes
	damage($kind, (cached_parts($name))[$part]);
	# nginx itself notices an empty file.
	like(export_log($name), $kind eq 'no bytes' ? qr/^exported/ : qr/^exported.*nginx cache is damaged/s, "$case: the download is right");
	downloads();
	unlike(export_log($name), qr/^(?!exported)|damaged/, "$case: the next one finds no damage");
	my %requests = (frozen => '1 data 200, 1 slice 200', large => '3 data 206');
	is(downloads(), $requests{$name} // '1 data 200', "$case: and uses the cache");
	return;
}

is_repaired('main', $_, 2) for sort keys %damage;
is_repaired('main', 'a wrong range', 0);
is_repaired('small', 'a lost body', 0);
is_repaired($_, 'flipped bytes', 2) for qw(frozen large);
is_repaired($_, 'a lost end', -1) for qw(main frozen large);

downloads();
ok(faulty('cut', 'HTTPS', qw(model export frozen), "$dir/exported") && unlink("$dir/exported"), 'a download with hashes resumes');
is(downloads(), '1 data 200, 1 data 206, 1 slice 200', 'and a lost connection is not taken for damage');

my $refresh = "/rpc/model_data/refresh?version_id=$version";
is(refusal(token('bob', 'creator'), $refresh), '403 42501', 'a refresh needs the right to read the version');
$alice = token('alice', 'creator');
my $refreshes = 0;
$refreshes++ while $refreshes < 20 && $site->curl($alice, $refresh, '-r', '0-0')->{status} == 206;
is(refusal($alice, $refresh), '429 53000', 'a caller has only a few');
is(refusal($alice), '200 ', 'which does not limit its downloads');
damage('flipped bytes', (cached_parts('main'))[0]);
like(export_log('main'), qr/^exported.*could not replace/s, 'and fed then downloads single slices');
$alice = token('alice', 'creator');

my $hashed = $site->curl($alice, "/rpc/model_data?version_id=$version&encoding=f16&hashes=true")->{content};
ok($hashed eq join('', map { $_ . sha256($_) } unpack '(a524160)*', $site->curl($alice, "$data?encoding=f16")->{content}),
	'with hashes each slice is followed by its own');
truncate $_, 1_000_000 for grep { -s > 1_000_000 } glob "$cache/*";
token('island-2', 'island');
$real->run(2, '--train', qq(cp "\$FED_MODEL" '$dir/copy'; mv '$dir/copy' '$dir/received'; sleep 600), https($port, 'island-2'));
$session = $fed->start_session($workload, 1, min_participants => 1, download_encoding => 'f16');
for (my $left = 10 * $PostgreSQL::Test::Utils::timeout_default; $left > 0 && !-e "$dir/received"; $left--) { usleep(100_000) }
$real->end('KILL', 2);
$fed->sql("SELECT federated_cancel_session('$session')");
my @received = unpack 'f<*', substr slurp_file("$dir/received"), -length $vector;
is(scalar(grep { abs($received[ 1000 * $_ - 1 ] / ($_ / 64) - 1) > 0.001 } 1 .. $values / 1000), 0, 'an Island gets the right f16 weights from a truncated cache');
like($real->log_of(2), qr/nginx cache is damaged/, 'says so');
ok($site->curl($alice, "/rpc/model_data?version_id=$version&encoding=f16&hashes=true")->{content} eq $hashed, 'and has the parts replaced');

# Waiting for a part that another download is fetching

cached_parts('small');
truncate "$dir/connections.log", 0;
$holder = FederatedTest::Connection->new($node);
$holder->sql("BEGIN; LOCK TABLE federated.version_$version");
my @waiting = map { IPC::Run::start([ qw(fed model export main), "$dir/waited-$_", https($port) ], '>&', \my $log) } 1 .. 8;
ok($node->poll_query_until('postgres', "SELECT count(*) = 8 FROM pg_locks WHERE NOT granted AND relation = 'federated.version_$version'::regclass"),
	'eight downloads stop waiting, and ask the database');
like(export_log('small'), qr/^exported/, 'a ninth is not refused');
$holder->close;
is(scalar(grep { $waiting[ $_ - 1 ]->finish && slurp_file("$dir/waited-$_") eq $model } 1 .. 8), 8, 'all get the model');
downloads();
is(join(' ', sort map { m{/impatient$} ? 'short' : 'long' } grep { m{ /cache/} } split /\n/, slurp_file("$dir/connections.log")),
	'long' . ' short' x 8, 'but only eight have the short timeout');

# Without a working cache, fed downloads slices

sub falls_back
{
	my ($name, $retries) = @_;
	my $attempts = $retries ? '[12]' : 1;
	downloads();
	ok(export_works('cut HTTPS'), $name);
	like(downloads(), qr/^$attempts data \d+, $attempts refresh \d+, 10 slice 200$/, 'slice by slice, after trying each stream');
	return;
}

unlink glob "$cache/*";
chmod 0500, $cache;
# nginx aborts the response. If its headers arrive first, fed takes that for a network fault and retries once.
falls_back('a cache that cannot be written costs no download', 1);
chmod 0700, $cache;

restart_nginx(sub { s{\Q(/refresh)?\E}{} && s/^\t\tkeepalive_timeout 0;.*//m });
damage('a lost end', (cached_parts('large'))[1]);
truncate "$dir/connections.log", 0;
like(export_log('large'), qr/^exported.*nginx cache is damaged.*administrator should delete/s, 'with the configuration of 0.4.0, fed says who must remove the damage');
is(downloads(), '4 data 206, 1 refresh 404, 37 slice 200', 'and downloads the model only once more');
like(slurp_file("$dir/connections.log"), qr{HTTP/1.1 /rpc/model_data\S+ close}, 'without waiting for the missing bytes');

restart_nginx(sub { s/max_size=4g/max_size=5m/ && s/^(?=\t\toutput_buffers)/\t\tmax_ranges 0;\n/m });
unlink glob "$cache/*";
like(export_log('large'), qr/^exported/, 'a proxy may ignore ranges');
like(downloads(), qr/^\d data 200, 25 slice 200$/, 'and only the later ranges then come slice by slice');
ok(export_works('cut HTTPS'), 'a model may be larger than the cache');
my $size = sub { my $sum = 0; $sum += -s || 0 for glob "$cache/*"; return $sum };
for (my $left = 10 * $PostgreSQL::Test::Utils::timeout_default; $left > 0 && $size->() > 5 << 20; $left--) { usleep(100_000) }
cmp_ok($size->(), '<=', 5 << 20, 'which shrinks to its limit');

restart_nginx(sub { s/^(?:proxy_cache_path|\thttp2_body_preread_size) .*//mg && s{^\tlocation (?:= /rpc/model_data|~ \S+/cache/\S+) .*?^\t\}}{}msg });
falls_back('an nginx configuration of an earlier release works');
ok(succeeds(qw(fed model import old), "$dir/model", '--create', https($port)), 'also for uploads');

$fed->sql(q{ALTER FUNCTION federated_api.model_data(text, text, text, text) RENAME TO gone; ALTER FUNCTION federated_api.model_data(json) RENAME TO gone;
	NOTIFY pgrst, 'reload schema'});
usleep(50_000) until $site->curl($alice, '/rpc/model_data')->{json}{code} eq 'PGRST202';
falls_back('and so does a coordinator without the endpoint');

$site->stop;
done_testing();
