# A dump of each released version, restored into a new installation: pg_dump does not name the extension's version, so the
# data lands in the new tables.

package Dump;

use strict;
use warnings;

use Catalogue qw(catalogue differences);
use Consortium;
use InitdbCache;
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Test::More;

sub host_dirs { return map { $_->dir } values %{ $_[0]->{hosts} } }

# Dumps the database, stops the consortium, and copies the Islands' folders, so that it can resume from here twice.
sub dump_and_leave
{
	my ($from, $old) = @_;
	my $server = $old->fed->node;
	my $dump = $server->basedir . '/dump.sql';

	$server->command_ok([ 'pg_dumpall', '--roles-only', '-f', "$dump.roles", '-d', $server->connstr('postgres') ], "$from: roles are dumped");
	$server->command_ok([ 'pg_dump', '-f', $dump, $server->connstr('postgres') ], "$from: the database is dumped");
	$old->leave;
	system_or_bail('cp', '-a', $_, "$_.dumped") for host_dirs($old);
	return;
}

# A new server with the database of an old one, which is stopped.
sub restore
{
	my ($from, $old) = @_;
	my $dump = $old->fed->node->basedir . '/dump.sql';
	my $node = PostgreSQL::Test::Cluster->new($from);
	InitdbCache::with_template('restored', sub { $node->init });
	$node->append_conf('postgresql.conf', "shared_preload_libraries = 'federated'\nmax_worker_processes = 16\nmax_connections = 60\n"
		  . "log_statement = none\nfederated.webhooks = off");
	$node->start;
	$node->command_ok([ 'psql', '-Xq', '-f', "$dump.roles", $node->connstr('postgres') ], "$from: roles are restored");
	ok(run_log([ 'psql', '-Xq', '-v', 'ON_ERROR_STOP=1', '-f', $dump, $node->connstr('postgres') ]), "$from: the database is restored")
	  or die 'there is nothing to wait for';
	return $node;
}

sub is_like_new
{
	my ($from, $old, $wanted) = @_;
	my $fed = $old->fed;

	is($fed->sql("SELECT extversion = default_version FROM pg_extension JOIN pg_available_extensions ON name = extname WHERE name = 'federated'"),
		't', "$from: the extension has the new version");
	ok($old->revoke_grants, "$from: privileges of other roles are dumped");
	my @differences = differences(catalogue($fed->{admin}), $wanted);
	is(scalar @differences, 0, "$from: and is like a new one") or diag(join "\n", @differences);
	return;
}

# Sessions wait for an administrator, and then complete. Rounds of secure aggregation are not in a dump.
sub go_on
{
	my ($from, $old) = @_;
	my $fed = $old->fed;
	my @running = grep { !/masked|hidden/ } $old->running;

	ok($fed->wait_for_status($old->session($_), 'paused'), "$from: the session '$_' waits") for $old->running;
	$fed->sql("SELECT federated_charge_lost_rounds('" . $old->session($_) . "', 0, 'the old server stands still')") for grep { !/hidden/ } $old->private;
	$fed->sql("SELECT federated_resume_session('" . $old->session($_) . "')") for @running;
	$old->completes($from, @running);
	return;
}

# Tests the dump, once the consortium has ended on its old server. A new installation has the wanted catalogue.
sub check
{
	my ($from, $old, $wanted, $is_live) = @_;

	for my $dir (host_dirs($old))
	{
		rename($dir, "$dir.updated") && rename("$dir.dumped", $dir) or die "could not restore $dir: $!";
	}
	$old->move_to(restore($from, $old));
	is_like_new($from, $old, $wanted);
	$old->keeps_data($from);
	my $views = $old->views;
	is_deeply($views->{$_}, $old->{views}{$_}, "$from: $_ is as after the update") for sort keys %$views;
	go_on($from, $old) if $is_live;
	$old->completes_uploads($from);
	$old->end;
	return;
}

1;
