# The Python package of each live release with the server of the tree, and the other way round: a small federation gives
# programs all that the released version has promised.

use strict;
use warnings;

use FindBin;
use lib "$FindBin::RealBin/lib";

use Compare qw(broken);
use Face;
use Package;
use Releases;
use Test::More;

my @versions = Releases::live(grep { -d Releases::folder($_) . '/python/federated' } Releases::installed());
plan skip_all => 'the released versions are not here' unless @versions;
chomp(my $bindir = `pg_config --bindir`);

for my $version (@versions)
{
	my $release = Releases::folder($version);
	my $released = Face::load("$FindBin::RealBin/released/$version");
	my %found = (
		"package $version" => Package::play("$release/bin", $bindir, "$release/python"),
		"server $version" => Package::play($bindir, "$release/bin"));

	for my $name (sort keys %found)
	{
		my @broken = map { broken($released->{$_}, $found{$name}{$_}, $_) } sort keys %{ $found{$name} };
		is(scalar @broken, 0, "$name: programs get what they got") or diag(join "\n", @broken);
	}
}
done_testing();
