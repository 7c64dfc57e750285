# Real Islands learn digits in each encoding of updates: how good the model becomes, and what they have sent. The
# table is that of bench/quality.md, which has more of both (FEDERATED_TEST_SLOW).
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Test::More;

my $slow = $ENV{FEDERATED_TEST_SLOW};
my $rounds = $slow ? 10 : 5;
my %least = (f32 => 0.9, int8 => 0.9, 'top_k 0.1' => 0.8);
my @encodings = (
	[ 'f32' ], [ 'bf16' ], [ 'int8' ],
	map { [ "top_k $_", update_encoding => 'top_k', top_k_fraction => $_ ] } 0.1, 0.05, 0.01
);
@encodings = grep { $least{ $_->[0] } } @encodings unless $slow;

my $fed = FederatedTest->new('accuracy', islands => 3);
my $node = $fed->node;
my $dir = $node->basedir . '/digits';
my $real = FederatedTest::Processes->new($fed);
my ($out, $err);

sub python
{
	my ($script, @arguments) = @_;
	IPC::Run::run([ '/usr/bin/python3', '-B', "examples/$script", @arguments ], '>', \$out, '2>', \$err) or die $err;
	return $out;
}

python('digits/data.py', '--islands', 3, '--out', $dir);
python('lib/make_model.py', '--net', 'mlp', "$dir/base.safetensors");
my $workload = $fed->sql(q{SELECT federated_create_workload('digits')});
$fed->sql("SELECT federated_import_model($workload, '\\x" . unpack('H*', slurp_file("$dir/base.safetensors")) . "')");
$fed->island($_)->sql("SELECT federated_accept_workload($workload)") for 1 .. 3;
my $trainer = "$ENV{PWD}/examples/digits/train.py";
$real->run($_, '--train', "/usr/bin/python3 -B $trainer --data $dir/island-" . (qw(a b c))[ $_ - 1 ] . '.npz') for 1 .. 3;

# learn(NAME, CONFIG): accuracy on images that no Island has, and how many bytes an update had.
sub learn
{
	my ($name, %config) = @_;
	my $session = $fed->start_session($workload, $rounds,
		local_epochs => 10, learning_rate => 0.2, batch_size => 16, hyperparameters => { input_noise => 0.1 },
		base_version => '1', make_current => 'always', update_encoding => $name, %config);
	$fed->wait_for_status($session, 'completed') or die $fed->reason($session);
	my $version = $fed->sql("SELECT v.version FROM federated.sessions s JOIN federated.model_versions v ON v.id = s.result_version_id WHERE s.id = '$session'");
	open my $file, '>:raw', "$dir/result.safetensors" or die;
	print {$file} pack 'H*', $fed->sql("SELECT encode(federated_export_model($workload, $version), 'hex')");
	close $file;
	my ($accuracy) = python('lib/evaluate.py', '--net', 'mlp', '--test', "$dir/test.npz", "$dir/result.safetensors") =~ /(\S+)$/;
	my @sent = $real->log_of(1) =~ /(\d+) bytes as /g;
	return ($accuracy, $sent[-1]);
}

for my $encoding (@encodings)
{
	my ($accuracy, $bytes) = learn(@{$encoding});
	diag(sprintf 'figure: %-12s %6d bytes an update, accuracy %.3f after %d rounds',
		$encoding->[0], $bytes, $accuracy, $rounds);
	cmp_ok($accuracy, '>', $least{ $encoding->[0] } // 0.5, "digits are learnt with $encoding->[0]");
}
$real->end('TERM', 1 .. 3);
$node->stop;

done_testing();
