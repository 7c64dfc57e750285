# Uploads that do not fit, and cancelled ones, as fed and HTTP clients see them. sql/upload_space.sql has the limits.

use strict;
use warnings;

use Digest::SHA qw(sha256_hex);
use FederatedTest;
use FederatedTest::Http;
use FederatedTest::Site;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('main', islands => 1,
	conf => "max_wal_size = 100MB\nwal_keep_size = 50MB\nwal_level = replica\nwal_log_hints = on");
my $site = FederatedTest::Site->new($fed);
my $dir = $site->{dir};
my $token = FederatedTest::Http::token({ fed => $fed }, 'root', 'admin');
append_to_file("$dir/token", $token);
chmod 0600, "$dir/token";
append_to_file("$dir/model", FederatedTest::model(4));
append_to_file("$dir/weights", 'abc');
my %options = (
	HTTPS => [ '--url', $site->{url}, '--ca-file', "$dir/tls/ca.pem", '--token-file', "$dir/token" ],
	libpq => [ '--dsn', $fed->node->connstr('postgres') ]);
my $workload = $fed->sql(q{SELECT federated_create_workload('chat')});
my $training = sprintf '{"recipe": "chat", "base": {"name": "tiny", "files": {"weights": "%s"}}}', sha256_hex('abc');
$fed->sql("SELECT federated_set_training($workload, '$training')");
my $begin = qq{SELECT federated_begin_base($workload, '{"weights": 3}')};

my $growth = 'SELECT federated.wal_growth(10 << 20) >> 20, federated.wal_growth(1000 << 20) >> 20';
is($fed->sql($growth), '20|250', 'hint bits double the log, and checkpoints bound it');
$fed->sql(q{SELECT pg_create_physical_replication_slot('standby')});
is($fed->sql($growth), '20|2000', 'unless a slot can hold it back');
is($fed->sql("SET federated.upload_wal_size = '30MB'; $growth"), '20|30', 'an administrator can overrule the estimate');
$fed->sql('RESET federated.upload_wal_size');
for my $case ([ '0', 250 ], [ '64MB', 264 ])
{
	my ($limit, $expected) = @$case;
	$fed->sql("ALTER SYSTEM SET max_slot_wal_keep_size = '$limit'; SELECT pg_reload_conf()");
	$fed->node->poll_query_until('postgres', 'SHOW max_slot_wal_keep_size', $limit);
	is($fed->sql($growth), "20|$expected", "a slot holds back at most $limit, beside wal_keep_size");
}

my $free = $fed->sql(q{SELECT free FROM federated.disks() WHERE place = 'data'});
SKIP:
{
	skip 'the largest file fits this disk', 1 if $free > 8e12;
	my $response = $site->curl($token, '/rpc/begin_base', '-d',
		sprintf '{"workload_id": %d, "sizes": {"weights": %d}}', $workload, 2 * $free);
	is("$response->{status} $response->{json}{code}", '507 53100', 'a base that exceeds the real disk is refused');
}

sub fill_disks
{
	my ($pattern) = @_;
	return $fed->sql("CREATE OR REPLACE FUNCTION federated.disk_space(path text, OUT free bigint, OUT size bigint)
		LANGUAGE sql AS \$\$ SELECT CASE WHEN path ~ '$pattern' THEN 2e7 ELSE 1e12 END::bigint, 1e12::bigint \$\$");
}

fill_disks('^base');
for my $protocol (sort keys %options)
{
	for my $command ([ qw(base upload chat), $dir ], [ qw(model import chat), "$dir/model" ])
	{
		command_checks_all([ 'fed', @$command, @{ $options{$protocol} } ], 1, [qr/^$/],
			[ qr/too little disk space.*19 MB free.*Ask an administrator/s, qr/\A(?!.*again)/s ],
			"over $protocol, fed @$command[0, 1] neither retries a refusal nor advises that");
	}
}

$fed->node->safe_psql('postgres', q{SET allow_in_place_tablespaces = on; CREATE TABLESPACE models LOCATION ''});
for my $protocol (sort keys %options)
{
	# The upload can begin in a tablespace on another disk.
	$fed->node->safe_psql('postgres', "SET federated.tablespace = models; $begin");
	my @cancel = (qw(fed workload cancel-upload chat), @{ $options{$protocol} });
	command_checks_all(\@cancel, 0, [], [qr/of 1 base model file and 0 imports/],
		"over $protocol, fed cancels an upload");
	command_checks_all(\@cancel, 0, [], [qr/has no unfinished upload/], 'and says so if there is none');
}
fill_disks('^pg_tblspc');
like(($fed->node->psql('postgres', "SET federated.tablespace = models; $begin"))[2],
	qr/too little disk space/, 'a full tablespace refuses the upload');

$fed->sql(<<"END");
CREATE FUNCTION cancel() RETURNS trigger LANGUAGE plpgsql
AS 'BEGIN PERFORM public.federated_cancel_upload($workload); RETURN NULL; END';
CREATE CONSTRAINT TRIGGER cancel AFTER INSERT ON federated.slices INITIALLY DEFERRED
FOR EACH ROW EXECUTE FUNCTION cancel()
END
command_fails_like([ qw(fed base upload chat), $dir, @{ $options{libpq} } ], qr/the upload was cancelled/,
	'fed does not restart an upload that is cancelled after its last slice');

done_testing();
