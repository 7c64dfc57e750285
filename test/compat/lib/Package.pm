# The Python package: its names, and the shape of what it gives to programs. package.py trains a small federation for that.

package Package;

use strict;
use warnings;

use File::Basename qw(dirname);
use JSON::PP;
use PostgreSQL::Test::Utils;
use Shape qw(shape);

# play(PROGRAMS, SERVER, FOLDER, OPTION...): the package in a folder, by default that of the tree, with fed from one
# folder of programs and a server from another. The options are those of package.py.
sub play
{
	my ($programs, $server, $package, @options) = @_;
	local @ENV{qw(PYTHONPATH PYTHONDONTWRITEBYTECODE FEDERATED_FED PG_CONFIG)} = ($package // '', 1, "$programs/fed", "$server/pg_config");
	my ($out, $err);

	IPC::Run::run([ $ENV{FEDERATED_PYTHON}, dirname(__FILE__) . '/package.py', @options ],
		'<', \undef, '>', \$out, '2>', \$err) or die "package.py: $err";
	my $found = JSON::PP->new->utf8->decode($out);
	$_ = shape($_) for values %{ $found->{'python-results'} };
	return $found;
}

1;
