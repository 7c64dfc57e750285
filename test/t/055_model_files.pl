# Model files as people have them, through the command fed: where exports go, and what imports take.
use strict;
use warnings;

use Digest::SHA qw(sha256_hex);
use FederatedTest;
use FederatedTest::Http;
use IPC::Run;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('files', islands => 1);
my $node = $fed->node;
my $dir = $node->basedir;
local @ENV{qw(PGHOST PGPORT PGUSER PGDATABASE)} = ($node->host, $node->port, $ENV{PGUSER} // scalar getpwuid($<), 'postgres');

# fed(ARGUMENT...): whether it succeeded, and what it said on either channel.
sub fed
{
	my ($out, $err) = ('', '');
	my $ok = IPC::Run::run([ 'fed', @_ ], '>', \$out, '2>', \$err);
	return ($ok, $out, $err);
}

my $model = FederatedTest::model(1000);
append_to_file("$dir/base.safetensors", $model);

# An import comes out as it went in, wherever it goes.
my ($ok, $out, $err) = fed(qw(model import toy), "$dir/base.safetensors", '--create');
ok($ok, 'a model is imported') or diag($err);
($ok, $out, $err) = fed(qw(model export toy /dev/stdout));
ok($ok && $out eq $model, 'an export goes through a pipe, byte for byte as it was imported') or diag($err);

# Two checkpoints have one header. What is there of an import of the first does not count for the second.
my $begun = sub {
	my ($data) = @_;
	my $header = unpack('H*', substr($model, 8, unpack('Q<', $model)));
	return $fed->sql("SELECT d ->> 'version_id' FROM federated_begin_import((SELECT id FROM federated.workloads WHERE name = 'toy'), '\\x$header', "
		  . length($data) . ", sha256('\\x" . unpack('H*', $data) . "')) d");
};
my $data = substr($model, 8 + unpack('Q<', $model));
my $other = reverse $data;
my $import = $begun->($other);
my $vector = unpack('H*', pack('f<*', 1 .. 1000));
$fed->sql("SELECT federated_put_model_slice($import, 'vector', 0, sha256('\\x$vector'), '\\x$vector')");
is($begun->($other), $import, 'an import goes on');
isnt($begun->($data), $import, 'but not with another file of the same header');
($ok, $out, $err) = fed(qw(model import toy), "$dir/base.safetensors");
ok($ok, 'a file is imported after another one was interrupted') or diag($err);
($ok, $out, $err) = fed(qw(model export toy /dev/stdout));
ok($out eq $model, 'and nothing of the other one is in it');
symlink 'v1', "$dir/current";
append_to_file("$dir/v1", 'before');
chmod 0664, "$dir/v1";
($ok, $out, $err) = fed(qw(model export toy), "$dir/current");
ok($ok && -l "$dir/current" && slurp_file("$dir/v1") eq $model, 'through a link');
is((stat "$dir/v1")[2] & 0777, 0664, 'into the file that was there, with its mode');
$ok = IPC::Run::run([ 'sh', '-c', "echo first; fed model export toy /dev/stdout" ], '>', "$dir/both");
ok($ok && slurp_file("$dir/both") eq "first\n$model", 'and behind what a redirected output has already');

# Several files with an index are one model, whatever types it has.
sub write_file
{
	my ($name, $header, $data) = @_;
	unlink "$dir/$name";
	append_to_file("$dir/$name", pack('Q<', length $header) . $header . $data);
	return;
}
mkdir "$dir/sharded";
write_file('sharded/model-1-of-2.safetensors',
	'{"__metadata__":null,"scale":{"dtype":"F8_E8M0","shape":[3],"data_offsets":[0,3]}}', 'abc');
write_file('sharded/model-2-of-2.safetensors',
	'{"w":{"dtype":"F32","shape":[2],"data_offsets":[0,8]},"packed":{"dtype":"F4","shape":[2,3],"data_offsets":[8,11]}}',
	pack('f<2', 1, 2) . 'def');
append_to_file("$dir/sharded/model.safetensors.index.json",
	'{"weight_map":{"w":"model-2-of-2.safetensors","packed":"model-2-of-2.safetensors","scale":"model-1-of-2.safetensors"}}');
($ok, $out, $err) = fed(qw(model import sharded), "$dir/sharded", '--create');
ok($ok, 'a folder with an index is imported') or diag($err);
($ok, $out, $err) = fed(qw(model export sharded /dev/stdout));
is(substr($out, -14), pack('f<2', 1, 2) . 'abcdef', 'and comes out as one file');
my $before = $fed->sql('SELECT count(*) FROM federated.workloads');
append_to_file("$dir/pointer.safetensors", "version https://git-lfs.github.com/spec/v1\noid sha256:00\nsize 1\n");
($ok, $out, $err) = fed(qw(model import pointer), "$dir/pointer.safetensors", '--create');
ok(!$ok, 'a Git LFS pointer is refused');
like($err, qr/Git LFS pointer.*git lfs pull/, 'and named, with what to do');
is($fed->sql('SELECT count(*) FROM federated.workloads'), $before, 'without a workload for it');

# Which tensors are trained is fixed with the workload; one that a failed import has made is gone.
sub workloads { return $fed->sql("SELECT count(*) FROM federated.workloads WHERE name = 'parts'") }
write_file('parts.safetensors', '{"b":{"dtype":"F32","shape":[2],"data_offsets":[0,8]},"w":{"dtype":"F32","shape":[2],"data_offsets":[8,16]}}',
	pack('f<4', 9**9**9, 1, 2, 3));
($ok, $out, $err) = fed(qw(model import parts), "$dir/parts.safetensors", qw(--create --trainable ^none));
ok(!$ok && workloads() == 0, 'an import without a trained tensor leaves no workload behind') or diag($err);
($ok, $out, $err) = fed(qw(model import parts), "$dir/parts.safetensors", '--create');
ok(!$ok && workloads() == 0, 'nor does one whose values cannot be trained');
like($err, qr/NaN or infinite value in tensor "b" at \[0\].*--trainable/s, 'and the tensor is named');
($ok, $out, $err) = fed(qw(model import parts), "$dir/parts.safetensors", qw(--create --trainable ^w));
ok($ok, 'the corrected command works') or diag($err);
($ok, $out, $err) = fed(qw(model import parts), "$dir/parts.safetensors", qw(--create --trainable ^b));
ok(!$ok, 'another choice of tensors is refused');
like($err, qr/match "\^w", and this cannot be changed to "\^b"/, 'by both expressions');

# The same over HTTP, with a token that a mail program has wrapped and Windows has saved.
my $http = FederatedTest::Http->new($fed);
my $token = $http->token('ann', 'creator');
substr($token, 60, 0) = "\r\n";
append_to_file("$dir/token", "\xef\xbb\xbf$token\r\n");
chmod 0600, "$dir/token";
my @over_http = ('--url', "http://127.0.0.1:$http->{port}", '--token-file', "$dir/token");
write_file('more.safetensors', '{"b":{"dtype":"F32","shape":[],"data_offsets":[0,4]}}', pack('f<', 1));
($ok, $out, $err) = fed(qw(model import more), "$dir/more.safetensors", qw(--create --trainable ^none), @over_http);
ok(!$ok && $fed->sql(q{SELECT count(*) FROM federated.workloads WHERE name = 'more'}) == 0, 'over HTTP a failed import leaves nothing either')
  or diag($err);
($ok, $out, $err) = fed(qw(model import more), "$dir/more.safetensors", qw(--create --trainable ^b), @over_http);
ok($ok, 'and the corrected one works') or diag($err);
($ok, $out, $err) = fed(qw(model import more), "$dir/more.safetensors", qw(--create --trainable ^c), @over_http);
like($err, qr/match "\^b", and this cannot be changed to "\^c"/, 'unless it asks for something else');

$node->stop;
done_testing();
