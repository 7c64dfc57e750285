# The released versions that the runner has installed. Every run opens the data of all of them, but only the live ones
# also train: those that FEDERATED_LIVE_RELEASES names, or all if it names none.

package Releases;

use strict;
use warnings;

use File::Basename qw(basename);
use List::Util qw(any);
use version;

# Returns the installed versions, the oldest first.
sub installed
{
	return () unless $ENV{FEDERATED_RELEASES};
	my @versions = map { basename($_) } glob "$ENV{FEDERATED_RELEASES}/*";
	@versions = sort { version->parse($a) <=> version->parse($b) } @versions;
	return @versions;
}

sub folder
{
	my ($version) = @_;
	return "$ENV{FEDERATED_RELEASES}/$version";
}

# Returns the live ones of the versions that a test supports. Its first version stands in for any older one.
sub live
{
	my @supported = @_;
	my @named = split ' ', $ENV{FEDERATED_LIVE_RELEASES} // '';
	return @supported unless @named && @supported;

	my %is_live = map { $_ => 1 } @named;
	$is_live{ $supported[0] } = 1 if any { version->parse($_) < version->parse($supported[0]) } @named;
	return grep { $is_live{$_} } @supported;
}

1;
