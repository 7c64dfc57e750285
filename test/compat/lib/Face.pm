# The public face of an installation: everything that users, programs and operators may rely on. Each subject is a
# file of JSON with a line for each name.

package Face;

use strict;
use warnings;

use Commands;
use FederatedTest;
use FederatedTest::Connection;
use File::Basename qw(dirname);
use JSON::PP;
use Package;
use Paths;
use Play;
use PostgreSQL::Test::Utils;

my $json = JSON::PP->new->canonical->allow_nonref->utf8;

my $fed;
my %readable;    # the queries that have succeeded, because most are the same for all releases

# Of the installation whose programs come first on the PATH.
sub of_installation
{
	chomp(my $programs = `pg_config --bindir`);
	$fed = FederatedTest->new('face', islands => 3, conf => 'federated.webhooks = off');
	my $query = slurp_file(dirname(__FILE__) . '/face.sql');

	$fed->sql('SET client_min_messages = error');
	my $face = $json->decode($fed->sql("BEGIN; SET LOCAL jit = off; $query; COMMIT"));
	return { %$face, commands => Commands::all(), paths => Paths::all(), %{ Play::play($fed) },
		%{ Package::play($programs, $programs, undef, '--commands') } };
}

# Runs what a released list lets each role select, in the database that of_installation() has used. A privilege on a view
# does not show that its reader may use what the view reads. Returns the errors.
sub unreadable
{
	my ($relations) = @_;
	my %login = (federated_creator => 'alice', federated_island => 'island_1');
	my $reader = FederatedTest::Connection->new($fed->node);
	my @errors;

	for my $name (sort keys %$relations)
	{
		my ($whole, $partly) = @{ $relations->{$name} }{qw(roles partly)};
		my %columns = ((map { $_ => join ', ', map { qq{"$_"} } @{ $partly->{$_} } } keys %$partly), map { $_ => '*' } @$whole);
		for my $role (sort keys %columns)
		{
			my $query = 'SET SESSION AUTHORIZATION ' . ($login{$role} // $role)
			  . "; SELECT count(t::text) FROM (SELECT $columns{$role} FROM $name) t";
			$readable{$query} ||= defined $reader->query($query)
			  or push @errors, "$name as $role: " . $reader->error;
		}
	}
	$reader->close;
	return @errors;
}

sub load
{
	my ($dir) = @_;
	return { map { /([^\/]+)\.json$/ ? ($1 => $json->decode(slurp_file($_))) : () } glob("$dir/*.json") };
}

sub save
{
	my ($face, $dir) = @_;

	mkdir $dir or die "$dir: $!";
	for my $subject (sort keys %$face)
	{
		my $names = $face->{$subject};
		append_to_file("$dir/$subject.json",
			"{\n" . join(",\n", map { $json->encode($_) . ': ' . $json->encode($names->{$_}) } sort keys %$names) . "\n}\n");
	}
	return;
}

1;
