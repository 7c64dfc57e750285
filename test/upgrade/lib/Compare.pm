# Whether everything in a JSON document is still there in a later one.
#
# An object keeps each of its keys, and a list each of its elements: one of the new elements is as good.
# A null stands for a value that is not known.

package Compare;

use strict;
use warnings;

use Exporter qw(import);
use JSON::PP;

our @EXPORT_OK = qw(broken);

my $json = JSON::PP->new->canonical->allow_nonref->convert_blessed;

# A line for each promise that is broken, beginning with the path to it.
sub broken
{
	my ($old, $new, $path) = @_;
	$path //= '';

	return () if !defined $old || !defined $new;
	return broken_object($old, $new, $path) if ref $old eq 'HASH' && ref $new eq 'HASH';
	return broken_list($old, $new, $path) if ref $old eq 'ARRAY' && ref $new eq 'ARRAY';
	return () if !grep({ /^(?:HASH|ARRAY)$/ } ref $old, ref $new) && $old eq $new;
	return "$path was " . $json->encode($old) . ' and is ' . $json->encode($new);
}

sub broken_object
{
	my ($old, $new, $path) = @_;
	return map { exists $new->{$_} ? broken($old->{$_}, $new->{$_}, "$path/$_") : "$path/$_ is gone" } sort keys %$old;
}

# Of an element that nothing replaces, the differences from what comes nearest are told.
sub broken_list
{
	my ($old, $new, $path) = @_;
	my @found;
	my %unchanged = map { $_ => 1 } grep { defined($_) && !ref($_) } @$new;

	for my $element (grep { !$unchanged{ $_ // '' } } @$old)
	{
		my ($best) = sort { @$a <=> @$b } map { [ broken($element, $_, $path) ] } @$new;
		push @found, !$best || !ref $element && @$best ? "$path no longer has " . $json->encode($element) : @$best;
	}
	return @found;
}

1;
