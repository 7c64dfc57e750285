# Device tokens and cross-origin requests, through nginx.

use strict;
use warnings;

use FederatedTest;
use FederatedTest::Site;
use JSON::PP qw(decode_json encode_json);
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('main', islands => 0);
my $site = FederatedTest::Site->new($fed);
my ($own, $other) = map { $fed->new_workload } 1 .. 2;
my ($workload, $other_workload) = map { $fed->sql("SELECT name FROM federated.workloads WHERE id = $_") } $own, $other;
$fed->sql(q{SELECT federated_register_group('app', 3), federated_set_training(federated_create_workload('recipe'), '{"recipe": "table"}')});
my $group = $fed->sql(q{SELECT federated_issue_token('app', 'island')});
my $api = '/api/v1/federated';

sub call
{
	my ($token, $name, $arguments, @options) = @_;
	return $site->curl($token, "$api/rpc/$name", '-d', encode_json($arguments // {}), @options);
}
sub issue { return call($group, 'device_token', { host_id => 'app.1', workload => $workload, max_samples => 50, @_ }) }
sub told { return join ' ', $_[0]{status}, grep { defined } @{ $_[0]{json} }{qw(message details)} }
sub beat { return call($_[0], 'heartbeat')->{status} }

# Issuing

my $device = issue()->{json}{token};
my $second = issue(host_id => 'app.2')->{json};
is(call($device, 'heartbeat')->{json}{host_id}, 'app.1', 'a device token identifies one member');
is($fed->sql('SELECT DISTINCT expires_at - issued_at FROM federated.tokens WHERE for_device'), '01:00:00', 'for an hour');
call($group, 'add_member', { host_id => 'app.server' });
for (
	[ host_id => 'app.4', qr/^409 .*cap of 3/ ],
	[ host_id => 'elsewhere.1', qr/^400 .*must begin with "app\."/ ],
	[ host_id => 'app', qr/^400 .*must begin with "app\."/ ],
	[ host_id => 'app.server', qr/^409 .*is not a device of/ ],
	[ workload => $other_workload, qr/^409 .*is not a device of/ ],
	[ workload => 'typo', qr/^404 workload "typo" does not exist/ ],
	[ workload => 'recipe', qr/^409 .*has a recipe/ ],
	[ max_samples => 0, qr/^400 .*but is 0/ ],
	[ max_samples => undef, qr/^400 .*must not be null/ ],
	[ ttl => '25 hours', qr/^400 .*1 day/ ])
{
	my ($key, $value, $expected) = @$_;
	like(told(issue($key => $value)), $expected, "refused: $key " . ($value // 'null'));
}
$fed->sql("UPDATE federated.tokens SET workload_id = $other WHERE host_id = 'app'");
like(told(issue()), qr/^403 .*was not invited/, 'a group cannot give more than its own token covers');
$fed->sql("UPDATE federated.tokens SET workload_id = NULL WHERE host_id = 'app'");

# Limits

like(told(call($device, $_)), qr/^403 permission denied for a device token/, "it cannot call $_") for qw(device_token renew_token add_member away);
is($site->curl($device, "$api/sessions")->{status}, 403, 'or read a list');
is(call($device, 'heartbeat', {}, '-H', 'X-Federated-Member: app.2')->{status}, 403, 'or act as another member');
call($group, 'accept_workload', { workload_id => $other }, '-H', 'X-Federated-Member: app.1');
is(call($device, 'accept_workload', { workload_id => $other })->{status}, 403, 'or accept another workload');
is($fed->sql("SELECT federated_plan_session($other, 1) -> 'ready'"), '[]', 'even if its group has');
is(call($device, 'accept_workload', { workload_id => $own })->{status}, 200, 'it accepts its own');

sub cap { return $fed->sql("SELECT federated.approved_samples(id, $own) FROM federated.islands WHERE host_id = 'app.1'") }
is(cap(), 50, 'it has a sample cap');
$fed->sql(q{SELECT federated_approve_samples('app.1', 70)});
issue(max_samples => 1000);
is(cap(), 70, 'which the group cannot raise above that of an administrator');

# Eligibility

for (
	[ 'secure aggregation', '"secure_aggregation": true, "secagg_mode": "semi_honest"' ],
	[ 'local noise', '"dp_sigma": 1, "dp_mode": "local"' ],
	[ 'drift correction (scaffold)', '"algorithm": "scaffold"' ])
{
	my ($feature, $keys) = @$_;
	my $config = qq({"min_participants": 3, $keys});
	beat($device);
	my $plan = decode_json($fed->sql("SELECT federated_plan_session($own, 1, '$config')"));
	is("@{ $plan->{ready} }", '', "a device is not eligible with $feature");
	my $id = $fed->sql("SET client_min_messages = error; SELECT federated_start_session('s', $own, 1, '$config')");
	my $session = decode_json($fed->sql("SELECT federated_session('$id')"));
	like("@{ $_->{notices} }", qr/phones and browsers cannot take part.* \Q$feature/, 'a notice says so') for $plan, $session;
	is($session->{recruiting}{missing}[0]{reason}, "is a phone or browser, which does not support $feature", 'and the reason of the Island');
}
is($fed->sql(qq{SELECT federated_plan_session($own, 1, '{"dp_sigma": 1}') -> 'ready'}), '["app.1"]', 'central noise needs nothing of it');

# Cross-origin requests

my $origin = 'https://a-preview-deployment-with-a-rather-long-name.apps.example.org:8443';
sub cors { my $headers = $_[0]{headers}; return join ' ', sort map { /^access-control-(.*)/ } keys %$headers }
sub preflight { return $site->curl(undef, $_[1] // "$api/rpc/next_task", '-X', 'OPTIONS', '-H', "Origin: $_[0]") }

is(cors(preflight($origin)) . cors(call($device, 'heartbeat', {}, '-H', "Origin: $origin")), '', 'no origin is allowed by default');
append_to_file("$site->{dir}/federated-origins.conf", "$origin allow;\n* allow;\n");
$site->shell('end_group "$1/nginx.group"; start_nginx "$1"; http_wait "$1"');
is(preflight($origin)->{status} . ' ' . cors(preflight($origin)), '204 allow-headers allow-origin expose-headers max-age',
	'a listed origin is allowed, without credentials');
is(call('expired', 'heartbeat', {}, '-H', "Origin: $origin")->{headers}{'access-control-allow-origin'}, $origin, 'and can read errors');
is(cors(preflight($_)), '', "not $_") for 'null', "${origin}0", $origin =~ s/https/http/r, $origin =~ s/:8443//r;
is(cors(preflight($origin, $_)), '', "not $_") for "$api/sessions", '/metrics', '/training/', '/get/';
my @endpoints = split ' ', $fed->sql(q{SELECT DISTINCT proname FROM pg_proc WHERE pronamespace = 'federated_api'::regnamespace});
my ($allowed) = call($device, 'renew_token')->{json}{details} =~ /call (.*)\./;
is_deeply([ sort grep { cors(preflight($origin, "$api/rpc/$_")) } @endpoints ], [ sort split /, /, $allowed ],
	'it reaches exactly the calls of a device token');

# Withdrawal

# A retirement cannot see, and so does not revoke, a token whose renewal commits later.
$fed->sql(q{SELECT federated_register_group('app', 4)});
my $late = issue(host_id => 'app.late')->{json};
call($late->{token}, 'accept_workload', { workload_id => $own });
beat($device);
my $training = $fed->start_session($own, 1, min_participants => 2);
$fed->wait_for_round($training, 1);
my $version = call($late->{token}, 'next_task')->{json}{version_id};

sub late_statuses
{
	my @reads = map { "$api/rpc/${_}version_id=$version" } 'model?', 'model_slice?slice=0&';
	return join ' ', beat($late->{token}), map { $site->curl($late->{token}, $_)->{status} } @reads;
}
is(late_statuses(), '200 200 200', 'a participant reads its model');
call($group, 'retire_member', { host_id => 'app.late' });
is(late_statuses(), '401 401 401', 'its retirement revokes its token');
$fed->sql("UPDATE federated.tokens SET revoked_at = NULL WHERE jti = '$late->{jti}'");
is(late_statuses(), '403 403 403', 'a token that was renewed meanwhile is refused too');
is(beat(issue(host_id => 'app.late')->{json}{token}) . ' ' . beat($late->{token}), '200 401', 'also after its return');

$fed->sql("SELECT federated_revoke_token('$second->{jti}')");
is(join(' ', map { beat($_) } $second->{token}, $device, $group), '401 200 200', 'revoking a device token leaves the others');
$fed->sql(q{SELECT federated_suspend_island('app.2', 'spam')});
like(told(issue(host_id => 'app.2')), qr/^403 .*suspended/, 'a suspended device gets no token');
$fed->sql(q{SELECT federated_suspend_island('app', 'leak')});
is(beat($device) . ' ' . issue()->{status}, '401 403', 'suspending the group withdraws its tokens');
$fed->sql(q{SELECT federated_reinstate_island('app')});
my $fresh = issue()->{json}{token};
is(beat($device) . ' ' . beat($fresh), '401 200', 'permanently');
$fed->sql(q{SELECT federated_revoke_token(jti) FROM federated.tokens WHERE host_id = 'app'});
is(beat($fresh), 401, 'and so does revoking the token that issued them');

$site->stop;
done_testing();
