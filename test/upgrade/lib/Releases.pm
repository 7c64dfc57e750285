# The released versions that the runner has installed.

package Releases;

use strict;
use warnings;

use File::Basename qw(basename);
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

1;
