# The tests order releases by their numbers, and train with those that FEDERATED_LIVE_RELEASES names.

use strict;
use warnings;

use FindBin;
use lib "$FindBin::RealBin/lib";

use File::Temp qw(tempdir);
use Releases;
use Test::More;

my @versions = qw(0.2.0 0.9.0 0.10.0 1.0.0);
local $ENV{FEDERATED_RELEASES} = tempdir(CLEANUP => 1);
mkdir Releases::folder($_) or die "$_: $!" for @versions;
is_deeply([ Releases::installed() ], \@versions, '0.10.0 comes after 0.9.0');

my %live = ('' => "@versions", '1.0.0 0.10.0' => '0.10.0 1.0.0', '0.1.0 1.0.0' => '0.2.0 1.0.0');
for my $named (sort keys %live)
{
	local $ENV{FEDERATED_LIVE_RELEASES} = $named;
	is(join(' ', Releases::live(@versions)), $live{$named}, "'$named' selects $live{$named}");
}
done_testing();
