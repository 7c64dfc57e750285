# The catalogue of the extension in a database, and the differences of two. catalogue.sql lists what counts.

package Catalogue;

use strict;
use warnings;

use Exporter qw(import);
use File::Basename qw(dirname);
use PostgreSQL::Test::Utils;

our @EXPORT_OK = qw(catalogue differences);

my $query = slurp_file(dirname(__FILE__) . '/catalogue.sql');

# Of the database that a connection is to: "object: property" => value. JSON would take seconds to read.
sub catalogue
{
	my ($connection) = @_;
	$connection->sql('SET jit = off');
	my $rows = $connection->sql("SELECT string_agg(concat(object, ': ', property, E'\\x1F', coalesce(value, 'NULL')), E'\\x1E') FROM (\n$query) c");
	return { map { split /\x1F/, $_, 2 } split /\x1E/, $rows };
}

# A line for each difference. Rows count only in tables that a new installation fills.
sub differences
{
	my ($is, $should) = @_;
	my %filled = map { /^(.*): row \d+$/ ? ($1 => 1) : () } keys %$should;
	my @found;

	for my $name (sort keys %{ { %$is, %$should } })
	{
		next if $name =~ /^(.*): row \d+$/ && !$filled{$1};
		push @found, !exists $is->{$name} ? "missing: $name" : !exists $should->{$name} ? "too much: $name" : changed($name, $is, $should);
	}
	return @found;
}

sub changed
{
	my ($name, $is, $should) = @_;
	my ($found, $wanted) = map { $_->{$name} } $is, $should;

	return () if $found eq $wanted;
	return "differs: $name\n  is:        $found\n  should be: $wanted" if "$found$wanted" !~ /\n/;
	# of a function, the first line that differs
	my @found = split /\n/, $found;
	my @wanted = split /\n/, $wanted;
	while (@found && @wanted && $found[0] eq $wanted[0])
	{
		shift @found;
		shift @wanted;
	}
	return "differs: $name\n  is:        " . ($found[0] // 'at its end') . "\n  should be: " . ($wanted[0] // 'at its end');
}

1;
