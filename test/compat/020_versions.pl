# Islands and server of different versions: fed of each live release with the server of the tree, and the other way
# round. One Island comes over libpq, one over HTTP, and the third has the server's own version.

use strict;
use warnings;

use FindBin;
use lib "$FindBin::RealBin/lib";

use FederatedTest;
use FederatedTest::Host;
use FederatedTest::Http;
use InitdbCache;
use JSON::PP;
use PostgreSQL::Test::Utils;
use Releases;
use Test::More;

plan skip_all => 'the released versions are not here' unless $ENV{FEDERATED_RELEASES};

delete $ENV{PGAPPNAME};    # it would replace the name by which fed reports itself
chomp(my $bindir = `pg_config --bindir`);
my ($name, $fed, $http, $base, $workload, @folder, @numbers, @hosts, @options);

# Starts a server with the programs of a folder, and the HTTP in front of it.
sub open_server
{
	my ($node, $programs) = @_;
	local $ENV{PATH} = "$programs:$ENV{PATH}";
	$fed = InitdbCache::with_template('server', sub { FederatedTest->new($node, islands => 0) });
	$http = FederatedTest::Http->new($fed);
	$fed->sql('SET client_min_messages = error; CREATE ROLE alice LOGIN IN ROLE federated_creator');
	return;
}

sub close_server
{
	$http->stop;
	$fed->disconnect;
	$fed->node->stop;
	return;
}

# Each case has its own Islands, files and workload, so that cases can share a server.
sub add_islands
{
	my ($server, $other) = @_;

	@numbers = map { $fed->islands + $_ } 1 .. 3;
	$fed->add_island($_)->close for @numbers;
	$workload = "digits-$numbers[0]";
	$base = $fed->node->basedir . "/$name";
	mkdir $base or die "$base: $!";
	append_to_file("$base/token", $http->token("island-$numbers[1]", 'island'));
	chmod 0600, "$base/token";
	@folder = ($other, $other, $server);
	@hosts = map { FederatedTest::Host->new($fed, $_) } @numbers;
	@options = ([], [ '--url', "http://127.0.0.1:$http->{port}", '--token-file', "$base/token", '--poll', '0.2' ], []);
	push @$_, '--accept', "$workload:100", qw(--heartbeat 10) for @options;
	push @$_, '--only', $workload for grep { $name =~ /^server/ } @options[ 0, 1 ]; # which fed 0.1.0 does not know
	return;
}

# fed(ARGUMENT...), as the creator of sessions: what it prints.
sub fed
{
	local @ENV{qw(PGHOST PGPORT PGDATABASE PGUSER)} = ($fed->node->host, $fed->node->port, 'postgres', 'alice');
	my ($out) = run_command([ "$folder[0]/fed", @_ ]);
	return $out;
}

# Two rounds, by hosts that know each other if they have identities.
sub train
{
	my ($kind, %config) = @_;
	my $json = encode_json({ min_participants => 3, max_participants => 3, heartbeat_timeout => 600, %config });

	$hosts[$_]->configure(@{ $options[$_] }) for 0 .. 2;
	$hosts[$_]->start($folder[$_]) for 0 .. 2;
	my $session = fed(qw(session start), $kind, '--workload', $workload, qw(--rounds 2 --config), $json);
	fed(qw(session watch), $session);
	is($fed->status($session), 'completed', "$name: a $kind session completes") or diag($fed->reason($session));
	is($fed->sql("SELECT count(*) FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id
		WHERE r.session_id = '$session' AND r.kind = 'train' AND u.state = 'accepted'"), 6, "$name: with every update");
	$_->end for @hosts;
	return $session;
}

# With a running variance, which masked sessions treat specially since 0.3.0.
sub model
{
	my $model = FederatedTest::model(1000);
	my $length = unpack 'Q<', $model;
	my $header = substr($model, 8, $length) =~ s/"w"/"batch.running_var"/r;
	return pack('Q<', length $header) . $header . substr($model, 8 + $length);
}

sub exchange_identities
{
	for my $i (0 .. 2)
	{
		my ($number, $program) = ($numbers[$i], "$folder[$i]/fed");
		my ($key) = run_command([ $program, qw(island keygen), "$base/identity-$number" ]);
		$fed->sql("SELECT federated_enroll_identity('island-$number', '\\x$key')");
		run_log([ $program, qw(island trust), "$base/trust", "island-$number", $key ]);
		push @{ $options[$i] }, '--identity', "$base/identity-$number", '--trust', "$base/trust";
	}
	return;
}

sub first_value
{
	my $file = slurp_file($_[0]);
	return unpack 'f<', substr($file, 8 + unpack('Q<', $file), 4);
}

# check(NAME, SERVER, OTHER): the server has the programs of one folder, and two of its Islands those of the other.
sub check
{
	($name, my @folders) = @_;
	add_islands(@folders);
	isnt(fed('--version'), (run_command([ "$folder[2]/fed", '--version' ]))[0], "$name: versions differ");

	append_to_file("$base/model", model());
	fed(qw(model import), $workload, "$base/model", '--create');
	train('plain');
	exchange_identities();
	my $masked = train('masked', secure_aggregation => JSON::PP::true, secagg_mode => 'active');
	like($fed->sql("SELECT federated_session('$masked') -> 'notices'"), qr/running statistics.*update fed/, "$name: the creator is told what it lacks")
	  if $name =~ /^fed-0\.[123]\./;
	unlike($fed->sql("SELECT federated_session('$masked') -> 'notices'"), qr/update fed/, "$name: nobody is told to update")
	  if $name =~ /^fed-(?!0\.[123]\.)/;

	# Each of the four rounds has added 0.25.
	fed(qw(model export), $workload, "$base/export");
	cmp_ok(abs(first_value("$base/export") - first_value("$base/model") - 1), '<', 1e-6, "$name: the model has learnt what was sent");
	return;
}

my @versions = Releases::live(Releases::installed());
my %programs = map { $_ => Releases::folder($_) . '/bin' } @versions;

open_server('tree', $bindir);
check("fed-$_", $bindir, $programs{$_}) for @versions;
close_server();
for my $version (@versions)
{
	open_server("server-$version", $programs{$version});
	check("server-$version", $programs{$version}, $bindir);
	close_server();
}

done_testing();
