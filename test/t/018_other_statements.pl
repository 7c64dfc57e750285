# A statement that does not use the extension gives the same output with and without the preloaded library.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use Test::More;

my $node = PostgreSQL::Test::Cluster->new('main');
$node->init;
$node->append_conf('postgresql.conf', "shared_preload_libraries = 'pg_stat_statements'\nfederated.worker = off");
$node->start;
my $has_generic_plan = $node->safe_psql('postgres', 'SHOW server_version_num') >= 160_000;

# The type "code" looks like a reference in every way, but is no member of the extension.
my $application = <<'SQL';
CREATE TABLE orders (id bigint PRIMARY KEY, note text);
CREATE TYPE code;
CREATE FUNCTION code_in(cstring) RETURNS code LANGUAGE internal IMMUTABLE STRICT AS 'textin';
CREATE FUNCTION code_out(code) RETURNS cstring LANGUAGE internal IMMUTABLE STRICT AS 'textout';
CREATE TYPE code (INPUT = code_in, OUTPUT = code_out, LIKE = text, CATEGORY = 'S');
CREATE CAST (code AS bigint) WITH INOUT AS IMPLICIT;
SQL
$node->safe_psql('postgres', "CREATE DATABASE shop; CREATE EXTENSION federated CASCADE; $application");
$node->safe_psql('shop', $application . <<'SQL');
CREATE SCHEMA federated;
CREATE DOMAIN federated.session_ref AS text;
CREATE TYPE federated.workload_ref AS ENUM ('small');
SQL

my @everywhere = (
	'EXPLAIN (GENERIC_PLAN) SELECT 1',
	'EXPLAIN (GENERIC_PLAN) SELECT count(*) FROM orders',
	'EXPLAIN (GENERIC_PLAN) SELECT * FROM orders WHERE id = $1',
	'EXPLAIN (GENERIC_PLAN, FORMAT JSON) UPDATE orders SET note = $2 WHERE id = $1',
	'EXPLAIN (GENERIC_PLAN off, GENERIC_PLAN on) SELECT $1::code',
	'EXPLAIN SELECT * FROM orders WHERE id = $1 \gdesc',
	q{PREPARE p AS SELECT $1::code; EXECUTE p('007')});
my %statements = (
	postgres => \@everywhere,
	shop => [
		@everywhere,
		q{PREPARE p AS SELECT $1::federated.session_ref; EXECUTE p('sso-4711')},
		q{PREPARE p AS SELECT $1::federated.workload_ref; EXECUTE p('small')} ]);

sub run_statements
{
	my %outputs;
	for my $database (keys %statements)
	{
		$outputs{"$database: $_"} = [ $node->psql($database, $_) ] for @{ $statements{$database} };
	}
	return \%outputs;
}

my $expected = run_statements();
is_deeply([ grep { $expected->{$_}[0] != 0 && ($has_generic_plan || !/GENERIC_PLAN/) } keys %$expected ],
	[], 'the statements work without the library');

for my $libraries ('federated, pg_stat_statements', 'pg_stat_statements, federated')
{
	$node->append_conf('postgresql.conf', "shared_preload_libraries = '$libraries'");
	$node->restart;
	is_deeply(run_statements(), $expected, "$libraries: no output changes");
}

$node->stop;
done_testing();
