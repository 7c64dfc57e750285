# A writer adds many blocks to a page table at once: across the end of a segment file, before a crash, and beside a standby.

use strict;
use warnings;

use PostgreSQL::Test::Cluster;
use Test::More;

my $node = PostgreSQL::Test::Cluster->new('main');
$node->init(allows_streaming => 1);
$node->append_conf('postgresql.conf', "shared_preload_libraries = 'federated'\nfederated.worker = off\nautovacuum = off");
$node->start;
$node->safe_psql('postgres', q{CREATE EXTENSION federated CASCADE; SELECT federated.create_page_table(t) FROM unnest('{short,long}'::name[]) t});

sub data { return "convert_to(repeat('$_[0]', 1048320), 'UTF8')" }
sub write_sql { my ($table, $slice) = @_; return "SELECT federated.write_slice('$table', 1, $slice, " . data($slice) . ');' }
sub blocks { return $node->safe_psql('postgres', "SELECT pg_relation_size('federated.$_[0]') / 8192") }

sub holds
{
	my ($server, $table, @slices) = @_;
	return !grep { $server->safe_psql('postgres', "SELECT federated.read_slice('$table', 1, $_, 1048320) = " . data($_)) ne 't' } @slices;
}

# A statement that fails on its first page leaves the other blocks empty, and the WAL says nothing of them.
$node->backup('before');
my $standby = PostgreSQL::Test::Cluster->new('standby');
$standby->init_from_backup($node, 'before', has_streaming => 1);
$standby->start;
$node->safe_psql('postgres', write_sql('short', 0));
isnt($node->psql('postgres', write_sql('short', 0)), 0, 'a slice cannot be written twice');
$node->safe_psql('postgres', write_sql('short', 1));
$node->wait_for_catchup($standby);
ok(holds($standby, 'short', 0, 1), 'a standby has the slices on both sides of the empty blocks');
$standby->stop;

# A sparse file stands in for a gigabyte of pages.
my $file = $node->data_dir . '/' . $node->safe_psql('postgres', q{SELECT pg_relation_filepath('federated.long')});
my $first = $node->safe_psql('postgres', q{SELECT setting::integer - 50 FROM pg_settings WHERE name = 'segment_size'});
truncate $file, $first * 8192 or die "$file: $!";
$node->safe_psql('postgres', write_sql('long', 0) . write_sql('long', 1));
ok(holds($node, 'long', 0, 1), 'a slice may span two segment files');
is(blocks('long'), $first + 260, 'and wastes no block');
is(-s "$file.1", 210 * 8192, 'the second file has the rest');

$node->stop('immediate');
$node->start;
ok(holds($node, 'short', 0, 1) && holds($node, 'long', 0, 1), 'recovery restores pages that never reached their file');

done_testing();
