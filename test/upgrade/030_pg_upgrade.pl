# pg_upgrade to a newer PostgreSQL, of servers with each released version and of one with the version of the tree. The new
# server always has the tree's library.

use strict;
use warnings;

use FindBin;
use lib "$FindBin::RealBin/lib";

use Consortium;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Releases;
use Test::More;

my $newer = $ENV{FEDERATED_NEWER_SERVER};
plan skip_all => 'there is no newer PostgreSQL here' unless $newer;
chomp(my $bindir = `pg_config --bindir`);

sub upgrade
{
	my ($name, $programs) = @_;
	my $old = Consortium->new("$name-old", $programs);
	my $from = $old->fed->node;
	$old->leave;

	local $ENV{PATH} = "$newer:$ENV{PATH}";
	my $node = PostgreSQL::Test::Cluster->new("$name-new");
	my ($help) = run_command([qw(initdb --help)]);
	$node->init(extra => [ $help =~ /--no-data-checksums/ ? '--no-data-checksums' : () ]);
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'federated'\nmax_worker_processes = 16\nmax_connections = 60\n"
		  . "log_statement = none\nfederated.webhooks = off");
	chdir $node->basedir or die $!;
	$node->command_ok([ 'pg_upgrade', '--no-sync', '-b', $programs, '-B', $newer, '-d', $from->data_dir, '-D', $node->data_dir,
			'-s', $node->host, '-p', $from->port, '-P', $node->port ], "$name: pg_upgrade");
	$node->start;
	$old->move_to($node);
	my $fed = $old->fed;
	$fed->sql('ALTER EXTENSION federated UPDATE');

	$old->keeps_data($name);
	# It is another cluster, where sessions wait for an administrator.
	my @running = $old->running;
	ok($fed->wait_for_status($old->session($_), 'paused'), "$name: the session '$_' waits") for @running;
	$fed->sql("SELECT federated_charge_lost_rounds('" . $old->session($_) . "', 0, 'the old server stands still')") for $old->private;
	$fed->sql("SELECT federated_resume_session('" . $old->session($_) . "')") for @running;
	$old->completes($name, @running);
	$old->completes_uploads($name);
	$old->end;
	return;
}

upgrade($_, Releases::folder($_) . '/bin') for Releases::installed();
upgrade('same', $bindir);
done_testing();
