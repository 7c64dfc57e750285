# A workload whose base model is one file of two slices. Each method takes the server, because a restore changes it.

package BaseModel;

use strict;
use warnings;

use Digest::SHA qw(sha256_hex);
use FederatedTest::Island;
use JSON::PP qw(encode_json);

use constant SLICE_BYTES => FederatedTest::Island::SLICE_BYTES;

# Creates the workload, and begins to upload a file that repeats the pattern.
sub new
{
	my ($class, $fed, $name, $pattern) = @_;
	my $data = $pattern x (SLICE_BYTES / length($pattern) + 100);
	my $base = { name => $name, license => 'mit', files => { 'model.safetensors' => sha256_hex($data) } };
	my $training = encode_json({ recipe => 'chat', base => $base });
	my $sizes = encode_json({ 'model.safetensors' => length $data });
	my $workload = $fed->sql("SELECT federated_create_workload('$name base')");

	$fed->sql("SELECT federated_set_training($workload, '$training')");
	my $file = $fed->sql("SELECT federated_begin_base($workload, '$sizes') #>> '{files,0,id}'");
	return bless { workload => $workload, file => $file, data => $data }, $class;
}

sub put
{
	my ($self, $fed, @slices) = @_;
	for my $slice (@slices)
	{
		my $data = substr($self->{data}, $slice * SLICE_BYTES, SLICE_BYTES);
		$fed->sql(sprintf q{SELECT federated_put_base_slice(%d, %d, '\x%s', '\x%s')},
			$self->{file}, $slice, sha256_hex($data), unpack('H*', $data));
	}
	return;
}

sub commit
{
	my ($self, $fed) = @_;
	my $status = $fed->sql("SELECT federated_commit_base($self->{workload}) ->> 'status'");
	$status eq 'stored' or die "the base model is $status after its commit";
	return;
}

sub is_intact
{
	my ($self, $fed) = @_;
	my $download = "federated_base_slice($self->{file}, 0) || federated_base_slice($self->{file}, 1)";
	return $fed->sql("SELECT encode(sha256($download), 'hex')") eq sha256_hex($self->{data});
}

1;
