# Warnings reach their caller over HTTP too, although PostgREST only logs what a function raises.

use strict;
use warnings;

use FederatedTest;
use FederatedTest::Site;
use JSON::PP qw(encode_json);
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('main', islands => 0);
my $site = FederatedTest::Site->new($fed);
my $token = $fed->sql(q{SELECT federated_issue_token('operator', 'admin')});
my $workload = $fed->new_workload;

# Nothing bypasses federated.warn()

sub functions_raising
{
	my ($level) = @_;
	return [ split ' ', $fed->sql("SELECT proname FROM pg_proc WHERE prosrc ~* 'RAISE\\s+$level' ORDER BY 1") ];
}
is_deeply(functions_raising('WARNING'), ['warn'], 'only federated.warn() raises warnings');
is_deeply(
	functions_raising('NOTICE'),
	[   qw(announce_excluded_devices announce_idle_keys announce_missing_islands announce_privacy announce_session
		  federated_invite_site invite_island say_progress warn) ],
	'a notice reports progress, or repeats a part of the response');

# Only a JSON object has room for warnings. Add an endpoint to this list after checking that it returns one.
my @can_warn = split ' ', $fed->sql(<<'SQL');
WITH RECURSIVE functions AS MATERIALIZED (
	SELECT p.oid, p.proname, p.pronamespace = 'federated_api'::regnamespace AS is_endpoint,
		   regexp_replace(coalesce(pg_get_function_sqlbody(p.oid), p.prosrc),
						  $re$--[^\n]*|'[^']*'|\$[a-z]+\$[^$]*\$[a-z]+\$$re$, '', 'g') AS code
	FROM pg_proc p WHERE p.pronamespace::regnamespace::text IN ('public', 'federated', 'federated_api')
), callers AS (
	SELECT * FROM functions WHERE proname = 'warn'
	UNION
	SELECT f.* FROM callers c JOIN functions f ON f.code ~ ('\m' || c.proname || '\(') WHERE NOT c.is_endpoint
)
SELECT proname || CASE WHEN code ~ 'with_warnings' THEN '' ELSE ':lost' END FROM callers WHERE is_endpoint ORDER BY 1
SQL
is_deeply(
	\@can_warn,
	[   qw(accept_workload add_member agree_to_terms approve_samples create_invitation create_session device_token
		  invite_island invite_site plan_session plan_validation register_group register_island reinstate_island
		  remove_site rollback set_island_account share_workload start_validation unshare_workload) ],
	'each endpoint that can warn returns an object');

# Responses

sub call
{
	my ($name, %arguments) = @_;
	return $site->curl($token, "/api/v1/federated/$name", '-d', encode_json(\%arguments));
}

like(call('rpc/delete_workload', workload_id => $workload)->{json}{hint},
	qr{: POST /api/v1/federated/rpc/delete_workload }, 'a hint names a route instead of a query');
my %mistyped = (base_workload_id => $workload, total_rounds => 1, config => { qqqqqqqq => 1 });
is(call('rpc/plan_session', %mistyped)->{json}{hint},
	'GET /api/v1/federated/config_keys lists all keys.', 'or instead of a view');

my $config = { secure_aggregation => JSON::PP::true, secagg_mode => 'active', min_participants => 3 };
my %session = (base_workload_id => $workload, total_rounds => 1, config => $config);
my $dropout = {
	message => 'a round of 3 Islands fails if one of them drops out',
	details => 'In mode active, all 3 Islands must finish. With 4 to 6 Islands, one may drop out.',
	hint => 'Set min_participants to 4 or more.' };
my $started = call('sessions', name => 's', %session);
is_deeply($started->{json}{warnings}, [$dropout], 'a new session has its warning');
like("$started->{status} $started->{headers}{location}", qr{^201 .*/$started->{json}{id}$}, 'and the usual response');
is_deeply(call('rpc/plan_session', %session)->{json}{warnings}, [$dropout], 'so has a call that only reads');
my $group = call('rpc/register_group', host_id => 'app', max_islands => 3)->{json};
ok($group->{host_id} && !exists $group->{warnings}, 'the next request has none');

# fed

my $file = "$site->{dir}/operator.token";
append_to_file($file, $token);
chmod 0600, $file;
$fed->sql(q{SELECT federated_set_training(federated_create_workload('recipe'), '{"recipe": "table"}')});
my %ways = (
	database => [ '--dsn', $fed->node->connstr('postgres') ],
	https => [ '--url', $site->{url}, '--ca-file', "$site->{dir}/tls/ca.pem", '--token-file', $file ]);
for my $way (sort keys %ways)
{
	my $stderr = sub { return (run_command([ 'fed', @_, @{ $ways{$way} } ]))[1] };
	my @start = (qw(session start --rounds 1 --workload), $workload, '--config');
	my $text = "WARNING:  $dropout->{message}\nDETAIL:  $dropout->{details}\nHINT:  $dropout->{hint}";
	is(scalar(() = $stderr->(@start, encode_json($config)) =~ /\Q$text/g), 1, "$way: fed shows the warning once");
	my $noisy = $stderr->(@start, '{"dp_sigma": 50}');
	my ($detail) = $noisy =~ /can make the model useless\nDETAIL:  (.*)\./ or die "no warning in: $noisy";
	is(scalar(() = $noisy =~ /\Q$detail/g), 1, "$way: and omits a notice that repeats one");
	like($stderr->(qw(workload invite recipe), "app.$way"), qr/^WARNING:  .* prefix of group/, "$way: invite warns");
}

$fed->configure('federated.worker' => 'off');
is_deeply(
	[ map { $_->{message} } @{ call('sessions', name => 's', %session)->{json}{warnings} } ],
	[ $dropout->{message}, 'no background worker will run this session' ],
	'several warnings arrive in order');

done_testing();
