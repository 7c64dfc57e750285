# Lets a test that starts many servers run initdb once, and copy its result.

package InitdbCache;

use strict;
use warnings;

use Cwd qw(abs_path);
use File::Basename qw(dirname);
use PostgreSQL::Test::Utils;

my $copier = abs_path(dirname(__FILE__) . '/../../perl/template');
my %templates;

# Calls a function in which initdb makes copies. Those of one template have the same system identifier.
sub with_template
{
	my ($name, $function) = @_;

	unless ($templates{$name})
	{
		$templates{$name} = PostgreSQL::Test::Utils::tempdir();
		system_or_bail(qw(initdb --auth=trust --no-sync -D), $templates{$name});
	}
	local @ENV{qw(FEDERATED_TEMPLATE PATH)} = ($templates{$name}, "$copier:$ENV{PATH}");
	return $function->();
}

1;
