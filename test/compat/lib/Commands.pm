# The command line of fed: its commands, and their options, each with or without a value. package.py lists the options of
# the commands that are written in Python.

package Commands;

use strict;
use warnings;

use PostgreSQL::Test::Utils;

sub all
{
	local $ENV{FEDERATED_PYTHON} = '/nonexistent';    # fed then uses its own "workload invite"
	my ($help) = run_command([qw(fed --help)]);
	my %commands = map { ($_ => options(split / /)) } $help =~ /^  ([a-z-]+(?: [a-z-]+)?)  /mg;

	return \%commands;
}

sub options
{
	my @command = ('fed', @_);
	my ($help) = run_command([ @command, '--help' ]);
	my %named = map { $_ => 1 } $help =~ /(?<![\w-])(--[a-z]+(?:-[a-z]+)*)/g;

	return { map { my $takes = what_takes(@command, $_); $takes ? ($_ => $takes) : () } keys %named };
}

# An option with a value takes "--help" for it, so no help is printed. Help may name options of other commands.
sub what_takes
{
	my (@command) = @_;
	local $ENV{PGHOST} = '/nonexistent';
	my ($out, $err);
	return 'flag' if IPC::Run::run([ @command, '--help' ], '<', \undef, '>', \$out, '2>', \$err) && $out =~ /^usage:/;
	return $err =~ /unknown option/ ? undef : 'value';
}

1;
