# Release 0.9.0 began the epsilon of a lineage anew at each import. After a restore of its dump, the worker corrects
# that in every view.

use strict;
use warnings;

use FindBin;
use lib "$FindBin::RealBin/lib";

use FederatedTest;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Releases;
use Test::More;

plan skip_all => 'release 0.9.0 is not here' unless grep { $_ eq '0.9.0' } Releases::installed();

# Trains privately, imports the result, and trains again. Returns the server and the workload.
sub train_across_import
{
	local $ENV{PATH} = Releases::folder('0.9.0') . "/bin:$ENV{PATH}";
	my $fed = FederatedTest->new('released');
	my $workload = $fed->new_workload;
	my %private = (dp_sigma => 3.2, make_current => 'always');

	$fed->sql('SET client_min_messages = error');
	$fed->sql("SELECT federated_set_dp_mode($workload, 'record')");
	$_->sql("SELECT federated_accept_workload($workload, 100, 'row')") for $fed->islands;
	$fed->play($fed->start_session($workload, 1, %private), $fed->islands);
	$fed->sql("SELECT federated_import_model($workload, federated_export_model($workload))");
	$fed->play($fed->start_session($workload, 1, %private), $fed->islands);
	return ($fed, $workload);
}

my ($old, $workload) = train_across_import();
my $epsilons = "SELECT round((c.privacy ->> 'lineage_epsilon')::numeric, 2),
		round((v.provenance #>> '{privacy,lineage_epsilon}')::numeric, 2)
	FROM federated.versions v JOIN federated.cargos c USING (version_id)
	WHERE version_id = federated_find_version($workload)";
# A round has ten steps, each with a fifth of the rows.
my ($one, $both) = map { $old->sql("SELECT round(federated_epsilon(3.2, 0.2, $_, 1e-5)::numeric, 2)") } 10, 20;
is($old->sql($epsilons), "$one|$one", 'the release states the epsilon of one session');

my $dump = $old->node->basedir . '/dump.sql';
$old->node->command_ok([ 'pg_dump', '-f', $dump, $old->node->connstr('postgres') ], 'its database is dumped');
$old->node->stop;

my $new = FederatedTest->new('restored', islands => 0);
$new->sql('CREATE DATABASE restored');
$new->node->command_ok([ 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-f', $dump, $new->node->connstr('restored') ],
	'and restored');
my $restored = FederatedTest->attach($new->node, 'restored');
ok($restored->wait_for(q{ok FROM federated.health() WHERE "check" = 'migration'}), 'the worker migrates its rows');
is($restored->sql($epsilons), "$both|$both", 'the views state the epsilon of both sessions');
done_testing();
