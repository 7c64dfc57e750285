# A consortium that is about to upgrade. A released version has made its database: finished sessions,
# running ones in every state, and hosts in the middle of their work.
#
#   my $old = Consortium->new('consortium', $programs);    # those of the released version
#   $old->leave;                                           # the server is stopped, the hosts too
#   $old->return_home;                                     # with the programs of the tree
#   $old->keeps_data($name);                               # tests: nothing is lost
#   $old->completes($name, $old->running);                 # tests: sessions go on to their end

package Consortium;

use strict;
use warnings;

use BaseModel;
use Compare qw(broken);
use Digest::SHA qw(hmac_sha256_hex sha256 sha256_hex);
use FederatedTest;
use FederatedTest::Connection;
use FederatedTest::Host;
use FederatedTest::Http;
use FederatedTest::Island;
use InitdbCache;
use IO::Socket::INET;
use List::Util qw(uniq);
use PostgreSQL::Test::Cluster;
use PostgreSQL::Test::Utils;
use Study;
use Test::More;

use constant {
	PARAMETERS => 262_080 + 5_000,    # two slices, only where they matter
	SMALL => 1000,
	PLAYERS => 3,                     # Islands 1 to 3 are played by the test; the others are hosts
	GROUP => 11,                      # the number in the role of a group of Islands
};

my $path = $ENV{PATH};
my @rare_heartbeats = qw(--heartbeat 10);    # the server notifies hosts of their tasks

sub new
{
	my ($class, $name, $programs) = @_;
	local $ENV{PATH} = "$programs:$path";
	my $port = PostgreSQL::Test::Cluster::get_free_port();
	# Nothing is sent before the upgrade, and then to this machine only.
	my %options = (islands => 10, parameters => SMALL,
		conf => "federated.aggregation_chunk = 1\nfederated.aggregator_workers = 1\nfederated.webhooks = off\n"
		  . "federated.webhook_allow_http = on\nfederated.webhook_allow_private = on");
	my $fed = InitdbCache::with_template('released', sub { FederatedTest->new($name, %options) });
	my $self = bless { fed => $fed, port => $port, hosts => {}, sessions => {} }, $class;

	$fed->sql('SET client_min_messages = error');    # few Islands and little noise are warned of
	install($fed->node, 'elsewhere', 'learning');
	$self->$_ for qw(write_reports open_books finish_one finish_pair start_private start_trained begin_import hand_out);
	if ($self->has('0.2.0')) { $self->$_ for qw(start_corrected start_buffered start_region) }
	if ($self->has('0.3.0') && !$self->has('0.12.0')) { $self->start_closed }
	if ($self->has('0.4.0')) { $self->$_ for qw(start_group start_record start_intermittent change_recipe invite_as_owner) }
	if ($self->has('0.11.0')) { $self->borrow_workload }
	if ($self->has('0.5.0')) { $self->$_ for qw(finish_study start_devices) }
	if ($self->has('0.6.0')) { $self->$_ for qw(delete_evaluation stop_early start_validation reserve_epsilon) }
	if ($self->has('0.7.0')) { $self->$_ for qw(upload_bases choose_record_privacy) }
	if ($self->has('0.8.0')) { $self->$_ for qw(finish_better start_automatic) }
	if ($self->has('0.9.0')) { $self->$_ for qw(finish_declared start_slow) }
	if ($self->has('0.10.0')) { $self->$_ for qw(change_options start_retried) }
	if ($self->has('0.11.0')) { $self->start_continued }
	if ($self->has('0.12.0')) { $self->$_ for qw(finish_scored replace_machine) }
	# Hosts come last, because they poll for as long as they run.
	$self->$_ for qw(start_open start_masked start_aggregating);
	# what has to be there afterwards
	$self->{models} = [ $self->models ];
	$self->{anchors} = $fed->sql('SELECT federated_event_anchors()');
	$self->{trained} = $self->trained;
	$self->{reports} = $self->reports;
	$self->{spent} = $self->spent;
	$self->{additions} = $self->additions if $self->has('0.4.0');
	# 0.7.0 called one version better on an assumed variance. Its Islands' reports measure none.
	$self->{additions}{judgements} =~ s/"better"/"not_judged"/ if $self->has('0.7.0') && !$self->has('0.8.0');
	$self->{study} = $self->study if $self->has('0.5.0');
	return $self;
}

# Whether the released version has what came with this one.
sub has
{
	my ($self, $version) = @_;
	$self->{version} //= version->parse($self->fed->sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'"));
	return $self->{version} >= version->parse($version);
}

# install(NODE, DATABASE, SCHEMA): a new database with the extension. Returns a connection.
sub install
{
	my ($node, $database, $schema) = @_;
	$node->safe_psql('postgres', "CREATE DATABASE $database");
	my $connection = FederatedTest::Connection->new($node, undef, $database);

	$connection->sql("CREATE SCHEMA IF NOT EXISTS $schema; CREATE EXTENSION federated SCHEMA $schema CASCADE");
	return $connection;
}

sub fed { return $_[0]->{fed} }
sub session { return $_[0]->{sessions}{ $_[1] } }

# Those that hosts and Islands can bring to their end, in order.
sub running
{
	return grep { $_[0]->session($_) }
	  qw(aggregating trained private open masked hidden corrected buffered group record intermittent devices
	  left_out queued chosen automatic slow retried continued);
}

# Those that cannot resume on another cluster until an administrator has charged their lost rounds.
sub private { return grep { $_[0]->session($_) } qw(private hidden record chosen) }

sub host { return $_[0]->{hosts}{ $_[1] } }
sub players { return map { $_[0]->fed->island($_) } 1 .. PLAYERS }

# start(NAME, ROUNDS, ISLANDS, CONFIG...): a session on a model of its own.
sub start
{
	my ($self, $name, $rounds, $islands, %config) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload(map { $fed->island($_) } @$islands);

	$self->{sessions}{$name} = $fed->start_session($workload, $rounds,
		min_participants => scalar(@$islands), max_participants => scalar(@$islands), %config);
	return $self->{sessions}{$name};
}

# The administrators' own views on everything that others than the owner may read, and a role that reads some of it.
sub write_reports
{
	my ($self) = @_;
	$self->fed->sql(<<'SQL');
CREATE ROLE analyst;
GRANT USAGE ON SCHEMA federated TO analyst;
GRANT SELECT ON federated.session_list, federated.sessions TO analyst;
GRANT EXECUTE ON FUNCTION federated_session(uuid), federated.health() TO analyst;
CREATE SCHEMA reports;
SELECT format('CREATE VIEW reports.%I AS SELECT * FROM %s', relname, oid::regclass) FROM pg_class c
WHERE relnamespace = 'federated'::regnamespace AND relkind IN ('r', 'v')
  AND EXISTS (SELECT FROM aclexplode(relacl) WHERE grantee <> relowner AND privilege_type = 'SELECT')
\gexec
SQL
	return;
}

# Credits, ceilings and who is paid for whom.
sub open_books
{
	my ($self) = @_;
	$self->fed->sql("SELECT federated_grant_credits('alice', 50, 'contract 17', request_key => 'first');
		SELECT federated_approve_samples('island-2', 150);
		SELECT federated_set_island_account('island-3', 'clinic')");
	return;
}

# A finished session with all its versions; back to one of them, from which another one goes on.
sub finish_one
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $session = $self->start('finished', 3, [ 1 .. PLAYERS ], algorithm => 'fed_avgm', keep_versions => 'all',
		price => { per_round => 1.5, contribution_pool => 6 });

	$fed->play($session, $self->players);
	my $workload = $fed->sql("SELECT workload_id FROM federated.sessions WHERE id = '$session'");
	$fed->sql("SELECT federated_tag_version($workload, 3, 'best'), federated_rollback($workload, 1), federated_delete_version($workload, 2)");
	$self->{sessions}{branch} = $fed->start_session($workload, 1, min_participants => PLAYERS, max_participants => PLAYERS);
	$fed->play($self->session('branch'), $self->players);
	$fed->sql("SELECT federated_set_price($workload, '{\"per_round\": 2}')");

	$fed->sql("SELECT federated_cancel_session('" . $self->start('cancelled', 2, [ 1 .. PLAYERS ]) . "', 'no more')");
	$self->start('recruiting', 1, [ 1 .. PLAYERS ], min_participants => 50, max_participants => 50);
	return;
}

# Two Islands reach a target: neither may read the means, from which it could subtract its own values.
sub finish_pair
{
	my ($self) = @_;
	my $session = $self->start('pair', 3, [ 1, 2 ], target => { metric => 'accuracy', value => 0.1 });

	$self->fed->play($session, ($self->players)[ 0, 1 ]);
	return;
}

# One round is in the books, an update of the next is there.
sub start_private
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $session = $self->start('private', 3, [ 1 .. PLAYERS ], dp_sigma => 4, dp_adaptive_clip => {}, epsilon_budget => 20);

	$self->play_round($session, 1);
	$fed->wait_for_round($session, 2);
	$fed->island(1)->work($session);
	return;
}

sub play_round
{
	my ($self, $session, $round) = @_;
	$self->fed->wait_for_round($session, $round);
	$_->work($session) for $self->players;
	return;
}

# Between two rounds: the server keeps the momentum of the first, nobody has begun with the second.
sub start_trained
{
	my ($self) = @_;
	local $self->fed->{parameters} = PARAMETERS;
	my $session = $self->start('trained', 3, [ 1 .. PLAYERS ], algorithm => 'fed_avgm');
	$self->play_round($session, 1);
	$self->fed->wait_for_round($session, 2);
	return;
}

# An open round with an update in hand, one half sent, a task out, and a host that trains.
sub start_open
{
	my ($self) = @_;
	my $fed = $self->fed;
	local $fed->{parameters} = PARAMETERS;

	$self->{hosts}{4} = FederatedTest::Host->new($fed, 4, @rare_heartbeats);
	$self->host(4)->hold;
	$self->host(4)->start;
	my $session = $self->start('open', 2, [ 1 .. PLAYERS, 4 ], price => { per_round => 1 }, update_encoding => $self->has('0.2.0') ? 'int8' : 'f16');
	$fed->wait_for_round($session, 1);
	local $fed->island(2)->{encoding} = 'f16';
	my $half = $self->{half} = $fed->island(2)->prepare($fed->island(2)->task($session));
	$fed->island(1)->work($session);
	$fed->island(2)->begin($half);
	$fed->island(2)->put($half, 0);
	return;
}

# Between two rounds of FedDyn, whose Islands are corrected by what each of them sent in the first.
sub start_corrected
{
	my ($self) = @_;
	my $session = $self->start('corrected', 2, [ 1 .. PLAYERS ], algorithm => 'fed_dyn');
	$self->play_round($session, 1);
	$self->fed->wait_for_round($session, 2);
	return;
}

# A round that has closed without an Island, which still has its task.
sub start_buffered
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $session = $self->start('buffered', 3, [ 1 .. PLAYERS ], algorithm => 'fed_buff', buffer_size => 2);

	$fed->wait_for_round($session, 1);
	$self->{late} = $fed->island(3)->prepare($fed->island(3)->task($session));
	$fed->island($_)->work($session) for 1, 2;
	$fed->wait_for_round($session, 2);
	return;
}

# Opens a connection of the group "acme" that acts as one of its members.
sub member
{
	my ($self, $name) = @_;
	my $member = FederatedTest::Island->new($self->fed->node, GROUP);
	$member->sql("SELECT federated_act_as('acme.$name')");
	return $member;
}

# Two members of a group are between two rounds, and a third one has retired.
sub start_group
{
	my ($self) = @_;
	my ($fed, $role) = ($self->fed, 'island_' . GROUP);

	$fed->sql("CREATE ROLE $role LOGIN IN ROLE federated_island; SELECT federated_register_group('acme', 5, '$role')");
	FederatedTest::Island->new($fed->node, GROUP)
	  ->sql("SELECT federated_add_member('acme.' || n) FROM generate_series(1, 3) n; SELECT federated_retire_member('acme.3')");
	my @members = map { $self->member($_) } 1, 2;
	my $session = $self->{sessions}{group} = $fed->start_session($fed->new_workload(@members), 2, min_participants => 2, max_participants => 2, price => { per_round => 1 });
	$fed->wait_for_round($session, 1);
	$_->work($session) for @members;
	$fed->wait_for_round($session, 2);
	return;
}

# Under record-level privacy, a deleted session has spent part of the workload's budget, and another one is between two rounds.
sub start_record
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->players);
	my %config = (min_participants => PLAYERS, epsilon_budget => 1, $self->has('0.12.0') ? (make_current => 'always') : ());

	$fed->sql(qq{SELECT federated_set_training($workload, '{"recipe": "table", "recipe_revision": 3,
		"privacy": {"epsilon": 3, "delta": 1e-5, "unit": "row",
		"sampling_rate": 0.2, "steps": 10, "learning_rate": 0.002, "clip_norm": 1}}')});
	$_->sql("SELECT federated_accept_workload($workload, NULL, 'row')") for $self->players;
	my $deleted = $fed->start_session($workload, 1, %config);
	$fed->play($deleted, $self->players);
	$fed->sql("SELECT federated_delete_session('$deleted')");
	$self->{sessions}{record} = $fed->start_session($workload, 2, %config);
	$self->play_round($self->session('record'), 1);
	$fed->wait_for_round($self->session('record'), 2);
	return;
}

# Islands that may go offline are between two rounds.
sub start_intermittent
{
	my ($self) = @_;
	my $session = $self->start('intermittent', 2, [ 1 .. PLAYERS ], intermittent => \1, min_updates => PLAYERS);

	$self->play_round($session, 1);
	$self->fed->wait_for_round($session, 2);
	return;
}

# The trained versions of a workload keep the recipe that it had before.
sub change_recipe
{
	my ($self) = @_;
	$self->fed->sql(sprintf q{SELECT federated_set_training(workload_id, '{"recipe": "table", "options": {"target": "%s"}}') FROM federated.sessions WHERE id = '%s'},
		$_, $self->session('pair')) for qw(earlier later);
	return;
}

# The owner of a workload invites a site, which can then join only that workload.
sub invite_as_owner
{
	my ($self) = @_;
	my $fed = $self->fed;

	$fed->sql('CREATE ROLE bob LOGIN IN ROLE federated_creator');
	$fed->configure('federated.owner_invites' => 'on');
	FederatedTest::Connection->new($fed->node, 'bob')->sql(q{SELECT federated_set_training(federated_create_workload('of bob'), '{"recipe": "table"}');
		SELECT federated_invite_site(federated_find_workload('of bob'), 'guest')});
	return;
}

# A creator has used another's workload. Before 0.12.0, that needed no permission.
sub borrow_workload
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $self->{borrowed} = $fed->new_workload($self->players);

	$fed->sql("SELECT federated_share_workload($workload, 'bob')") if $self->has('0.12.0');
	FederatedTest::Connection->new($fed->node, 'bob')
	  ->sql("SELECT federated_cancel_session(federated_start_session('borrowed', $workload, 1, '{\"min_participants\": 9}'))");
	return;
}

# A regression has been fitted and validated.
sub finish_study
{
	my ($self) = @_;
	$self->{validated} = Study::play($self->fed);
	$self->declare_fitted_rows;
	return;
}

# Two devices of the group "acme" are between two rounds.
sub start_devices
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->member(1));
	my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
	my $group = FederatedTest::Island->new($fed->node, GROUP);

	$self->{tokens}{$_} = $group->sql("SELECT federated_device_token('acme.$_', '$name', 50, '1 day') ->> 'token'")
	  for qw(phone tablet);
	my @devices = $self->participants('devices');
	$_->sql("SELECT federated_accept_workload($workload)") for @devices;
	my $session = $self->{sessions}{devices} = $fed->start_session($workload, 2,
		islands => [qw(acme.phone acme.tablet)], min_participants => 2, max_participants => 2);
	$fed->wait_for_round($session, 1);
	$_->work($session) for @devices;
	$fed->wait_for_round($session, 2);
	return;
}

# The study keeps the pooled estimate of a deleted session.
sub delete_evaluation
{
	my ($self) = @_;
	my $fed = $self->fed;

	Study::run_session($fed, $fed->sql("SELECT federated_find_workload('study')"), 0, [3]);
	$fed->sql('SELECT federated_delete_session(id) FROM federated.sessions ORDER BY created_at DESC LIMIT 1');
	return;
}

# A session was stopped early, and its first round made the current version.
sub stop_early
{
	my ($self) = @_;
	my $session = $self->start('stopped', 3, [ 1 .. PLAYERS ]);

	$self->play_round($session, 1);
	$self->fed->wait_for_round($session, 2);
	$self->fed->sql("SELECT federated_stop_early('$session', 2)");
	return;
}

# The coordinator runs a cross-validation of that version. Its first part has begun, and the others are queued.
sub start_validation
{
	my ($self) = @_;
	my $fed = $self->fed;

	$_->heartbeat for $self->players;
	my $plan = JSON::PP::decode_json($fed->sql("SELECT federated_start_validation(federated_find_version(workload_id),
		'leave_one_site_out', rounds => 1) FROM federated.sessions WHERE id = '" . $self->session('stopped') . "'"));
	@{ $self->{sessions} }{qw(left_out queued)} = map { $_->{session_id} } @{ $plan->{steps} };
	$fed->wait_for_round($self->session('left_out'), 1);
	$fed->island(2)->work($self->session('left_out'));
	return;
}

# An Island has fetched a task with record-level privacy, and may have paid for it.
sub reserve_epsilon
{
	my ($self) = @_;
	$self->fed->island(1)->task($self->session('record')) or die 'there is no task to reserve';
	return;
}

# Two workloads share a stored base model, and the upload of a third one is interrupted.
sub upload_bases
{
	my ($self) = @_;
	my $fed = $self->fed;
	my %pattern = (stored => 'weights', shared => 'weights', interrupted => 'others!');

	$self->{bases}{$_} = BaseModel->new($fed, $_, $pattern{$_}) for sort keys %pattern;
	$self->{bases}{stored}->put($fed, 0, 1);
	$self->{bases}{$_}->commit($fed) for qw(stored shared);
	$self->{bases}{interrupted}->put($fed, 1);
	return;
}

# A workload has the default dp_mode "record". One such session has ended, and the next one is between two rounds.
sub choose_record_privacy
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->players);
	my %config = (min_participants => PLAYERS, dp_sigma => 3.2, make_current => 'always');

	$fed->sql("SELECT federated_set_dp_mode($workload, 'record')");
	$_->sql("SELECT federated_accept_workload($workload, 100, 'row')") for $self->players;
	$fed->play($fed->start_session($workload, 1, %config), $self->players);
	my $session = $self->{sessions}{chosen} = $fed->start_session($workload, 2, %config);
	$self->play_round($session, 1);
	$fed->wait_for_round($session, 2);
	return;
}

# A session has a significant result, which was also evaluated on a central test set.
sub finish_better
{
	my ($self) = @_;
	my $session = $self->start('better', 1, [ 1 .. PLAYERS ]);

	$_->{report} = \&Study::clear_gain for $self->players;
	$self->fed->play($session, $self->players);
	delete $_->{report} for $self->players;
	$self->fed->sql(qq{SELECT federated_set_held_out(result_version_id, '{"accuracy": 0.88}')
		FROM federated.sessions WHERE id = '$session'});
	return;
}

# A chat workload has public examples. Its session has automatic settings, and is between two rounds.
sub start_automatic
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->players);
	my %public = (file => 'faq.csv', examples => 2, sha256 => sha256_hex('faq'), version => 1, answers => [qw(yes no)]);
	my $training = JSON::PP::encode_json({ recipe => 'chat', recipe_revision => 2, public_examples => \%public,
			config => { local_epochs => 1, learning_rate => 0.0005, batch_size => 4 } });

	$fed->sql("SELECT federated_set_training($workload, '$training')");
	$_->sql("SELECT federated_accept_workload($workload, 100)") for $self->players;
	my $session = $fed->start_session($workload, 2, min_participants => PLAYERS, auto_settings => \1);
	$self->{sessions}{automatic} = $session;
	$self->play_round($session, 1);
	$fed->wait_for_round($session, 2);
	return;
}

# A chat workload declares its task. Its creator has recorded a test of the trained version.
sub finish_declared
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->players);
	my $options = { inputs => [qw(section dialogue)], target => 'note', system => 'Be brief.', max_length => 128 };
	my $training = JSON::PP::encode_json({ recipe => 'chat', recipe_revision => 2, options => $options });
	my $test = Study::creator_test();

	$fed->sql("SELECT federated_set_training($workload, '$training')");
	my $session = $fed->start_session($workload, 1, min_participants => PLAYERS, make_current => 'always');
	$self->{sessions}{declared} = $session;
	$fed->play($session, $self->players);
	$fed->sql("SELECT federated_set_held_out(federated_find_version($workload), '$test')");
	return;
}

# Automatic settings have raised a session's deadline for a slow site. The session is between two rounds.
sub start_slow
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->players);
	my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
	my $timed = JSON::PP::encode_json({ data => { $name => { examples => 100, seconds_a_round => 50_000 } } });
	my $config = JSON::PP::encode_json({ min_participants => PLAYERS, heartbeat_timeout => 600, auto_settings => \1 });

	$fed->sql(qq{SELECT federated_set_training($workload, '{"recipe": "table", "recipe_revision": 3,
		"config": {"local_epochs": 5, "learning_rate": 0.002}}')});
	$_->sql("SELECT federated_accept_workload($workload, 100), federated_heartbeat('$timed')") for $self->players;
	my $session = $fed->sql("SELECT federated_start_session('slow', $workload, 2, '$config')");
	$self->{sessions}{slow} = $session;
	$self->play_round($session, 1);
	$fed->wait_for_round($session, 2);
	return;
}

# A task with JSON answers has a trained version, and a test with thresholds. Its system message has changed since, and
# only one Island has consented again.
sub change_options
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->players);
	my ($training, $test) = (Study::json_task(), Study::threshold_test());

	$fed->sql("SELECT federated_set_training($workload, '$training')");
	$fed->play($fed->start_session($workload, 1, min_participants => PLAYERS, make_current => 'always'), $self->players);
	$fed->sql("SELECT federated_set_held_out(federated_find_version($workload), '$test')");
	$fed->sql(qq{SELECT federated_set_options($workload, '{"system": "Be exact."}')});
	$fed->island(1)->sql("SELECT federated_accept_workload($workload)");
	return;
}

# An Island has declined a task and restarted. The round needs it, and has offered the task again.
sub start_retried
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $session = $self->start('retried', 1, [ 1 .. PLAYERS ], min_updates => PLAYERS);
	my $workload = $fed->sql("SELECT workload_id FROM federated.sessions WHERE id = '$session'");

	$fed->wait_for_round($session, 1);
	my $round = $fed->island(3)->task($session)->{round_id};
	$fed->island(3)->sql("SELECT federated_decline_task($round, 'the disk is full')");
	$fed->island(3)->sql("SELECT federated_accept_workload($workload), federated_heartbeat()");
	$fed->island(1)->work($session);
	$fed->wait_for("bool_or(retries = 1) FROM federated.tasks WHERE round_id = $round") or die 'there is no retry';
	return;
}

# A session continues one that was cancelled after its first round.
sub start_continued
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $first = $self->start('interrupted', 3, [ 1 .. PLAYERS ], keep_versions => 'all');
	my $workload = $fed->sql("SELECT workload_id FROM federated.sessions WHERE id = '$first'");

	$self->play_round($first, 1);
	$fed->wait_for_round($first, 2);
	$fed->sql("SELECT federated_cancel_session('$first')");
	my $session = $fed->start_session($workload, 1, min_participants => PLAYERS,
		continues => $first, base_version => '2');
	$self->{sessions}{continued} = $session;
	$fed->wait_for_round($session, 1);
	return;
}

# Sites with conditions have scored the result of a declared task, which all creators may train. One was then removed.
sub finish_scored
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->players);
	my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
	my $terms = { share => ['counts'], pairs => \1, scores => { metric => 'exact_match', paths => [] } };
	my ($training, $offer) = (Study::json_task(), JSON::PP::encode_json({ data => { $name => { terms => $terms } } }));

	$fed->sql("SELECT federated_set_training($workload, '$training'), federated_share_workload($workload, all_creators => true)");
	$_->sql(qq{SELECT federated_accept_workload($workload, 100, NULL, '{"max_local_epochs": 20}'), federated_heartbeat('$offer')})
	  for $self->players;
	$_->{report} = \&Study::clear_score for $self->players;
	$fed->play($fed->start_session($workload, 1, min_participants => PLAYERS, make_current => 'always'), $self->players);
	delete $_->{report} for $self->players;
	$fed->sql("SELECT federated_remove_site($workload, 'island-3', 'the contract has ended')");
	return;
}

# A new machine has redeemed an invitation for an Island that had a token and a database role.
sub replace_machine
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $http = FederatedTest::Http->new($fed);

	$fed->sql(q{CREATE ROLE old_machine LOGIN IN ROLE federated_island;
		SELECT federated_register_island('moved', role_name => 'old_machine'), federated_issue_token('moved', 'island')});
	$http->bearer($fed->sql("SELECT federated_invite_island('moved')"))->post('enroll', {})->{status} == 201
	  or die 'the new machine cannot enroll';
	$http->stop;
	return;
}

# A paid session has an open round, with a recipe's revision that can no longer be trained.
sub start_closed
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->players);

	$fed->sql(qq{SELECT federated_set_training($workload, '{"recipe": "table"}')});
	$self->{sessions}{closed} = $fed->start_session($workload, 1, min_participants => PLAYERS,
		max_participants => PLAYERS, price => { per_round => 1 });
	$fed->wait_for_round($self->session('closed'), 1);
	$fed->sql("SELECT balance > 0 FROM federated.accounts WHERE holder = '" . $self->session('closed') . "'") eq 't'
	  or die 'there is nothing to refund';
	return;
}

# Returns the Islands that the test plays in a session.
sub participants
{
	my ($self, $name) = @_;
	my $members = { group => [ 1, 2 ], devices => [qw(phone tablet)] }->{$name} or return $self->players;
	return map { $self->member($_) } @$members;
}

# A round for a coordinator above, to which one Island has sent its update.
sub start_region
{
	my ($self) = @_;
	my $fed = $self->fed;
	my $workload = $fed->new_workload($self->players);
	my $vector = FederatedTest::Island::delta(0, 0, SMALL);

	$self->{region_round} = sprintf(q{federated_region_round('%s', 'north', '\\x%s', '{"min_participants": 3, "heartbeat_timeout": 600}')},
		JSON::PP::encode_json({ session_id => '0a0a0a0a-0000-4000-8000-000000000001', session => 'tree', round => 1, total_rounds => 2, kind => 'train',
				workload => $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload") }),
		sha256_hex(sha256($vector)));
	my $begun = $self->ask_region;
	$fed->sql(sprintf "SELECT federated_put_model_slice(%d, 'vector', 0, '\\x%s', '\\x%s')", $begun->{version_id}, sha256_hex($vector), unpack('H*', $vector));
	$self->{sessions}{region} = $self->ask_region->{session_id};
	$fed->wait_for_round($self->session('region'), 1);
	$fed->island(1)->work($self->session('region'));
	return;
}

# What the region says about that round.
sub ask_region { return JSON::PP::decode_json($_[0]->fed->sql("SELECT $_[0]->{region_round}")) }

# The other Islands' updates for it.
sub completes_region
{
	my ($self, $name) = @_;
	$_->work($self->session('region')) for $self->players;
	$self->fed->wait_for("state = 'closed' FROM federated.rounds WHERE session_id = '" . $self->session('region') . "'");
	is($self->ask_region->{num_samples}, 117 + 150 + 317, "$name: a region ends its round for the coordinator above");
	return;
}

# Two rounds of secure aggregation: a plain one, and one whose Islands add noise under a policy that
# counts it in their journals. In each, one of three is still training.
sub start_masked
{
	my ($self) = @_;
	my $fed = $self->fed;
	my %of = (masked => [ 5 .. 7 ], hidden => [ 8 .. 10 ]);
	my %config = (
		masked => { secagg_sample_cap => 100, secagg_metric_bounds => { evaluation => { loss => 10 } } },
		hidden => { dp_sigma => 2, dp_clip_norm => 0.5, epsilon_budget => 100 });
	my $policy = $fed->node->basedir . '/policy.json';

	append_to_file($policy, '{"require": ["secure_aggregation"], "lifetime_epsilon": 1000}');
	$self->introduce(5 .. 10);
	for my $name (sort keys %of)
	{
		my @hosts = map {
			FederatedTest::Host->new($fed, $_, @rare_heartbeats, $self->identity_of($_),
				$name eq 'hidden' ? ('--policy', $policy) : ())
		} @{ $of{$name} };
		$hosts[-1]->hold;
		$_->start for @hosts;
		@{ $self->{hosts} }{ @{ $of{$name} } } = @hosts;
		$self->start($name, 2, $of{$name}, secure_aggregation => \1, secagg_mode => 'active', %{ $config{$name} });
	}
	for my $session (map { $self->session($_) } keys %of)
	{
		$fed->wait_for("count(*) = 2 FROM federated.updates u JOIN federated.rounds r ON r.id = u.round_id"
			  . " WHERE r.session_id = '$session' AND u.state = 'accepted'") or die 'no masked updates';
	}
	return;
}

sub identity_of
{
	my ($self, $number) = @_;
	my $base = $self->fed->node->basedir;
	return ('--identity', "$base/$number.identity", '--trust', "$base/trust");
}

# Identity keys, made by each, known to the server and to everybody.
sub introduce
{
	my ($self, @numbers) = @_;
	my $base = $self->fed->node->basedir;

	for my $number (@numbers)
	{
		my ($key) = run_command([ 'fed', 'island', 'keygen', "$base/$number.identity" ]);
		$self->fed->sql("SELECT federated_enroll_identity('island-$number', '\\x$key')");
		run_command([ 'fed', 'island', 'trust', "$base/trust", "island-$number", $key ]);
	}
	return;
}

# A file of which one slice is there.
sub begin_import
{
	my ($self) = @_;
	my $model = $self->{model} = FederatedTest::model(PARAMETERS);
	my $length = unpack 'Q<', $model;

	$self->{import} = {
		workload => $self->fed->sql("SELECT federated_create_workload('half imported')"),
		header => unpack('H*', substr($model, 8, $length)),
		bytes => length($model) - 8 - $length
	};
	my $begun = $self->resume_import;
	$self->put_slice($begun->{version_id}, 1);
	return;
}

sub resume_import
{
	my ($self) = @_;
	return JSON::PP::decode_json($self->fed->sql(
			sprintf("SELECT federated_begin_import(%d, '\\x%s', %d)", @{ $self->{import} }{qw(workload header bytes)})));
}

# Slices of the vector in the file's order of tensors: "b", the last two values, comes first there.
sub put_slice
{
	my ($self, $version, $slice) = @_;
	my $data = substr($self->{model}, 8 + unpack 'Q<', $self->{model});
	my $w = 4 * (PARAMETERS - 2);
	my $vector = pack('f<2', unpack 'd<2', substr($data, $w, 16)) . substr($data, 0, $w);
	my $part = substr($vector, $slice * FederatedTest::Island::SLICE_BYTES, FederatedTest::Island::SLICE_BYTES);

	$self->fed->sql(sprintf "SELECT federated_put_model_slice(%d, 'vector', %d, '\\x%s', '\\x%s')",
		$version, $slice, sha256_hex($part), unpack('H*', $part));
	return;
}

# Tokens, an invitation, and a subscription with events that wait to be sent.
sub hand_out
{
	my ($self) = @_;
	my $fed = $self->fed;

	$fed->sql(q{SELECT federated_register_island('clinic', '{"data": {"risk": {"examples": 40, "labels": {"ill": 3}}}}')});
	$self->{tokens} = {
		alice => $fed->sql("SELECT federated_issue_token('alice', 'creator')"),
		'island-1' => $fed->sql("SELECT federated_issue_token('island-1', 'island')"),
		invitation => $fed->sql("SELECT federated_invite_island('island-new')")
	};
	($self->{webhook}, $self->{webhook_secret}) = split /\|/, $fed->sql(
		"SELECT * FROM federated_subscribe('http://127.0.0.1:$self->{port}/', '{session_paused}', '" . $self->session('recruiting') . "')");
	$fed->sql("SELECT federated_pause_session('" . $self->session('recruiting') . "', 'over the holidays')");
	return;
}

# A round that is being aggregated, of whose result one slice is there. The worker waits with it, so this is the last.
sub start_aggregating
{
	my ($self) = @_;
	my $fed = $self->fed;
	local $fed->{parameters} = PARAMETERS;
	my $session = $self->start('aggregating', 1, [ 1 .. PLAYERS ], $self->has('0.2.0') ? (aggregation => 'geometric_median') : ());

	my $last = $fed->island(3);
	$fed->wait_for_round($session, 1);
	my $update = $last->prepare($last->task($session));
	$fed->island($_)->work($session) for 1, 2;
	$last->begin($update);
	$last->put($update, $_) for 0, 1;
	my $holder = $fed->hold_slice(1);
	$last->commit($update);
	$fed->wait_for_held_worker($holder) or die 'the worker does not aggregate';
	$self->{holder} = $holder;
	return;
}

# Stops the server. Host 4 ends its training meanwhile and keeps the update. Then all hosts are killed.
sub leave
{
	my ($self) = @_;

	$self->{last_event} = $self->fed->sql('SELECT max(id) FROM federated.events');
	$self->fed->disconnect;
	$self->fed->node->stop('fast');
	undef $self->{holder};
	$self->host(4)->release;
	$self->host(4)->wait_for_file('state/spool.json') or die 'host 4 keeps nothing';
	$_->end('KILL') for values %{ $self->{hosts} };
	return;
}

# The hosts and Islands turn to another server, which has a copy of the database.
sub move_to
{
	my ($self, $node) = @_;

	$self->{fed} = FederatedTest->attach($node, 'postgres', known => PLAYERS);
	$_->move_to($self->{fed}) for values %{ $self->{hosts} };
	return;
}

# The server again, with the programs of the tree.
sub return_home
{
	my ($self, @conf) = @_;
	my $fed = $self->fed;

	$fed->node->append_conf('postgresql.conf', join "\n", @conf);
	$fed->node->start;
	$fed->sql('SET client_min_messages = error');
	$_->connect for $self->players;
	return;
}

# The same hosts and Islands bring sessions to their end: those with these names, among them "open".
sub completes
{
	my ($self, $name, @names) = @_;
	my $fed = $self->fed;

	$_->start for values %{ $self->{hosts} };
	$_->release for values %{ $self->{hosts} };
	{
		my $island = $fed->island(2);
		local $island->{encoding} = 'f16';
		$island->begin($self->{half});
		$island->put($self->{half}, 1);
		$island->commit($self->{half});
	}
	$fed->island(3)->send_update($self->{late}) if $self->{late};
	$fed->play($self->session($_), $self->participants($_)) for grep { !/masked|hidden/ } @names;
	$fed->wait_for_status($self->session($_), 'completed') for grep { /masked|hidden/ } @names;
	is($fed->status($self->session($_)), 'completed', "$name: the session '$_' completes") or diag($fed->reason($self->session($_))) for @names;
	is($fed->sql('SELECT count(*) FROM federated_audit_ledger()'), 0, "$name: the ledger is right afterwards");
	is($self->failed_steps, 0, "$name: no step has failed");
	return;
}

# Nothing of it runs any more.
sub end
{
	my ($self) = @_;
	$_->end for values %{ $self->{hosts} };
	$self->fed->disconnect;
	$self->fed->node->stop;
	return;
}

sub completes_uploads
{
	my ($self, $name) = @_;
	$self->completes_import($name);
	$self->completes_bases($name) if $self->{bases};
	return;
}

# An import goes on where it was, and the file is exported again.
sub completes_import
{
	my ($self, $name) = @_;
	my $fed = $self->fed;
	my $begun = $self->resume_import;
	my $rest = substr($self->{model}, -24);    # "b" as it is in float64, and "steps"

	$self->put_slice($begun->{version_id}, 0) unless grep { $_ == 0 } @{ $begun->{present}{vector} };
	$fed->sql(sprintf "SELECT federated_put_model_slice(%d, 'frozen', 0, '\\x%s', '\\x%s')", $begun->{version_id}, sha256_hex($rest), unpack('H*', $rest));
	$fed->sql("SELECT federated_commit_import($begun->{version_id})");
	my $exported = pack 'H*', $fed->sql("SELECT encode(federated_export_model($self->{import}{workload}), 'hex')");
	ok($exported eq $self->{model}, "$name: an import goes on where it was");
	return;
}

# An interrupted upload needs only its missing slice, and every base is downloaded as it was uploaded.
sub completes_bases
{
	my ($self, $name) = @_;
	my $fed = $self->fed;
	my %bases = %{ $self->{bases} };

	$bases{interrupted}->put($fed, 0);
	$bases{interrupted}->commit($fed);
	$bases{new} = BaseModel->new($fed, 'new', 'weights');
	$bases{new}->commit($fed);
	ok($bases{$_}->is_intact($fed), "$name: the $_ base model is intact") for sort keys %bases;
	return;
}

# Turns webhooks on and returns the body that the subscriber gets. Dies unless it is signed.
sub receive_webhook
{
	my ($self) = @_;
	my $listener = IO::Socket::INET->new(LocalAddr => '127.0.0.1', LocalPort => $self->{port}, Listen => 5, ReuseAddr => 1) or die "listen: $!";
	my ($head, $body) = ('', '');

	$self->fed->configure('federated.webhooks' => 'on');
	$listener->timeout($PostgreSQL::Test::Utils::timeout_default);
	my $request = $listener->accept or die 'no webhook comes';
	$head .= readline $request until $head =~ /\r\n\r\n\z/;
	my ($length, $stamp, $signature) = map { $head =~ /^$_: (.*?)\r$/mi } qw(Content-Length Federated-Timestamp Federated-Signature);
	read $request, $body, $length;
	print {$request} "HTTP/1.1 204 No Content\r\n\r\n";
	close $request;
	die 'a wrong signature' if $signature ne 'v1=' . hmac_sha256_hex("$stamp.$body", $self->{webhook_secret});
	return $body;
}

# Steps of sessions that failed since then. One was held up before, and may have.
sub failed_steps
{
	my ($self) = @_;
	return $self->fed->sql("SELECT count(*) FROM federated.events WHERE kind = 'step_failed' AND id > $self->{last_event}");
}

# What the administrators have granted besides. Returns whether all of it was still there.
sub revoke_grants
{
	my ($self) = @_;
	my $kept = $self->fed->sql("SELECT has_schema_privilege('analyst', 'federated', 'USAGE') AND has_table_privilege('analyst', 'federated.session_list', 'SELECT')
		AND has_table_privilege('analyst', 'federated.sessions', 'SELECT') AND has_function_privilege('analyst', 'federated_session(uuid)', 'EXECUTE')
		AND has_function_privilege('analyst', 'federated.health()', 'EXECUTE')");
	$self->fed->sql('REVOKE ALL ON SCHEMA federated FROM analyst; REVOKE ALL ON federated.session_list, federated.sessions FROM analyst;
		REVOKE ALL ON FUNCTION federated_session(uuid), federated.health() FROM analyst');
	return $kept eq 't';
}

# Stored data

# A line for each version that has its weights: which one, and the digest of its file.
sub models
{
	my ($self) = @_;
	return split /\n/, $self->fed->sql("SELECT workload_id, version, encode(sha256(federated_export_model(workload_id, version)), 'hex')"
		  . " FROM federated.model_versions WHERE status = 'ready'");
}

# Those of the released version that are gone or have changed.
sub lost_models
{
	my ($self) = @_;
	my %now = map { $_ => 1 } $self->models;
	return grep { !$now{$_} } @{ $self->{models} };
}

# How many rounds each participant of the completed sessions has trained.
sub trained
{
	my ($self) = @_;
	return $self->fed->sql("SELECT string_agg(concat_ws(' ', s.name, p ->> 'host_id', p ->> 'rounds_completed'), ', ' ORDER BY s.id, p ->> 'host_id')"
		  . " FROM federated.sessions s, json_array_elements(federated_session(s.id) -> 'participants') p WHERE s.status = 'completed'");
}

# What the views tell the administrator of the completed sessions.
sub reports
{
	my ($self) = @_;
	return $self->fed->sql("SELECT s.reason, r.total_samples, r.evaluation, r.training, v.metrics, v.provenance FROM federated.session_list s"
		  . " JOIN federated_api.rounds r ON r.session_id = s.id JOIN federated.versions v ON v.version_id = r.base_version_id"
		  . " WHERE s.status = 'completed' ORDER BY r.id");
}

# Returns the epsilon that each private session has spent.
sub spent
{
	my ($self) = @_;
	my $spent = $self->fed->sql("SELECT id, round(epsilon::numeric, 9) FROM federated.sessions,
		json_extract_path_text(federated_session(id), 'privacy', 'epsilon') epsilon WHERE epsilon::numeric > 0 ORDER BY id");
	return $spent || die 'no session has spent epsilon';
}

# Returns by view the rows that an update and a restore must agree on. Unfinished sessions go on after an update and
# pause after a restore, so of those only the migrated columns count.
sub views
{
	my ($self) = @_;
	my $ended = "SELECT id FROM federated.sessions WHERE status IN ('completed', 'cancelled')
		AND id::text <> '" . ($self->session('closed') // '') . "'";
	my %query = (
		(map { $_ => "SELECT * FROM federated.$_ JOIN (SELECT id AS version_id FROM federated.model_versions
			WHERE status IN ('ready', 'retired')) v USING (version_id)" } qw(versions cargos lineage version_islands)),
		(map { $_ => "SELECT * FROM $_ WHERE session_id IN ($ended)" }
			  qw(federated_api.rounds federated.rounds federated.participants federated.contributions)),
		(map { $_ => "SELECT * FROM federated.$_" } qw(privacy_spent record_charges round_evidence)),
		session_list => "SELECT * FROM federated.session_list WHERE id IN ($ended)",
		sessions => 'SELECT id, kind, given, rules, best_value, stop_code FROM federated.sessions',
		outcomes => "SELECT id, federated_session(id) -> 'outcome' FROM ($ended) s",
		statements => 'SELECT federated_statement(id) FROM federated.model_versions WHERE published_at IS NOT NULL',
		islands => 'SELECT host_id, capabilities, federated.full_capabilities(i) FROM federated.islands i');
	return { map { $_ => [ sort split /\n/, $self->fed->sql("SELECT q::text FROM ($query{$_}) q") ] } keys %query };
}

sub is_migrated
{
	my ($self, $name) = @_;
	my $fed = $self->fed;

	ok($fed->wait_for(q{ok FROM federated.health() WHERE "check" = 'migration'}), "$name: the rows are migrated");
	$fed->sql('BEGIN; SELECT federated.migrate()');
	is($fed->sql('SELECT pg_current_xact_id_if_assigned()'), '', "$name: a second migration writes nothing");
	$fed->sql('COMMIT');
	my $closed = $self->session('closed') or return;
	like($fed->sql("SELECT s.status, a.balance, s.reason FROM federated.sessions s JOIN federated.accounts a
			ON a.holder = s.id::text WHERE s.id = '$closed'"),
		qr/^cancelled\|0\|.* this workload is closed/, "$name: the session of a closed workload is cancelled and refunded");
	return;
}

# Whether the tables hold sample counts and metrics of a session, where every reader of a row sees them.
sub public_values
{
	my ($self, $name) = @_;
	my $session = $self->session($name);
	return $self->fed->sql("SELECT count(r.total_samples) > 0, bool_or(r.evaluation <> '{}'), bool_or(v.metrics <> '{}'), bool_or(v.provenance ? 'samples')"
		  . " FROM federated.rounds r JOIN federated.model_versions v ON v.id = r.base_version_id WHERE r.session_id = '$session'");
}

# Returns by subject what 0.4.0 and later began to store. A subject without rows would prove nothing, and is an error.
sub additions
{
	my ($self) = @_;
	my ($record, $declared, $closed) = map { $self->session($_) // '' } qw(record declared closed);
	my %query = (
		groups => 'SELECT host_id, max_islands, group_name, retired_at FROM federated.islands WHERE max_islands > 0 OR group_name IS NOT NULL',
		'record-level charges' => 'SELECT session_id, workload_id, plan, rounds FROM federated.record_charges',
		'record-level budget' => "SELECT federated_session('$record') -> 'privacy' ->> 'workload_epsilon_left'",
		'intermittent sessions' => "SELECT id, config FROM federated.sessions WHERE config ? 'intermittent'",
		'earlier trainings' => "SELECT id, training, earlier_trainings FROM federated_api.workloads WHERE earlier_trainings <> '[]'",
		'invitations by owners' => 'SELECT host_id, invited_to FROM federated.islands WHERE invited_to IN (SELECT workload_id FROM federated.tokens)',
		'verified keys' => 'SELECT island_id, trusted_keys FROM federated.island_identities WHERE trusted_keys IS NOT NULL',
		'details of sessions' => "SELECT s.id, f.best_value FROM federated.sessions s, federated.full_session(s) f WHERE s.status = 'completed' AND f.best_value IS NOT NULL");
	%query = (
		%query,
		devices => 'SELECT island_id, workload_id, max_samples FROM federated.devices',
		'device tokens' => 'SELECT jti, workload_id, own_workloads_only FROM federated.tokens WHERE for_device',
		'external validators' => 'SELECT session_id, island_id FROM federated.participants WHERE is_external',
		'sums of updates' => 'SELECT update_id, sums FROM federated.update_sums',
		'sums of rounds' => 'SELECT round_id, sums FROM federated.round_sums') if $self->has('0.5.0');
	%query = (
		%query,
		outcomes => "SELECT s.id, s.kind, s.rules, s.reason_code, s.stop_code, o.reasons, o.decision
			FROM federated.session_outcomes o JOIN federated.sessions s ON s.id = o.session_id
			WHERE s.finished_at IS NOT NULL AND s.id::text <> '$closed'",
		'kinds of versions' => 'SELECT id, kind, converged FROM federated.model_versions WHERE converged IS NOT NULL',
		'kept trainers' => 'SELECT session_id, site, members, workload_id FROM federated.kept_trainers',
		'kept estimates' => 'SELECT workload_id, version, source, owner_role, estimate FROM federated.kept_estimates',
		'queued sessions' => 'SELECT id, queued_after FROM federated.sessions WHERE queued_after IS NOT NULL',
		reservations => 'SELECT round_id, island_id FROM federated.tasks WHERE reserves_epsilon') if $self->has('0.6.0');
	%query = (
		%query,
		'base models' => 'SELECT workload, name, license, status, files, bytes FROM federated.bases',
		'files of bases' => 'SELECT id, workload_id, pending_since, owner_role, sha256, verified
			FROM federated.base_files JOIN federated.base_copies USING (vector_id)',
		'default modes' => 'SELECT id, dp_mode FROM federated_api.workloads WHERE dp_mode IS NOT NULL',
		'units of privacy' => 'SELECT island_id, workload_id, privacy_unit FROM federated.consents
			WHERE privacy_unit IS NOT NULL',
		'epsilons of lineages' => "SELECT id, epsilon FROM federated.sessions,
			json_extract_path_text(federated_session(id), 'privacy', 'lineage_epsilon') epsilon
			WHERE epsilon IS NOT NULL",
		# A noisy accuracy is shown only with its interval, which needs a count that these Islands do not report.
		judgements => "SELECT version_id, judgement -> 'code', judgement -> 'evidence' FROM federated.versions
			WHERE judgement ? 'evidence' AND published_at IS NOT NULL
			  AND NOT (judgement ->> 'code' = 'inconclusive' AND judgement ->> 'evidence' = 'held_out' AND workload_id IN
				(SELECT workload_id FROM federated.sessions WHERE config ->> 'dp_mode' = 'record'))") if $self->has('0.7.0');
	%query = (
		%query,
		'public examples' => 'SELECT version_id, public_examples, answers FROM federated.lineage
			JOIN federated.public_answers USING (workload_id) WHERE public_examples IS NOT NULL',
		'automatic settings' => "SELECT id, federated_session(id) -> 'settings_note' FROM federated.sessions
			WHERE auto_settings -> 'chosen' ? 'learning_rate'",
		'frozen evidence' => 'SELECT round_id, cohort, comparison, fit FROM federated.round_evidence WHERE is_final',
		'significant results' => "SELECT version_id, judgement -> 'test', (judgement -> 'tracked') - 'with_interval'
			FROM federated.versions WHERE judgement ->> 'code' = 'better' AND judgement ? 'test'",
		'Islands of versions' => 'SELECT version_id, host_id, departed, gap, since_version
			FROM federated.version_islands
			WHERE version_id IN (SELECT result_version_id FROM federated.sessions)') if $self->has('0.8.0');
	%query = (
		%query,
		'declared tasks' => "SELECT id, training FROM federated_api.workloads WHERE training -> 'options' ? 'inputs'",
		'recorded tests' => "SELECT version_id, held_out, judgement -> 'creator_test',
			federated_statement(version_id) -> 'creator_test' FROM federated.versions
			WHERE judgement ? 'creator_test'",
		guarantees => "SELECT id, g ->> 'unit', g ->> 'epsilon', g ->> 'delta', g ->> 'scope', g ->> 'statement'
			FROM federated.model_versions, jsonb_extract_path(federated_statement(id)::jsonb, 'guarantee') g
			WHERE provenance -> 'privacy' ? 'unit' AND status = 'ready' AND g ->> 'epsilon' IS NOT NULL",
		'automatic deadlines' => "SELECT id, config -> 'round_timeout' FROM federated.sessions
			WHERE auto_settings -> 'chosen' ? 'round_timeout'",
		endings => "SELECT id, result_version, current_version, federated_session(id) #>> '{ending,current_version}'
			FROM federated.session_list WHERE id = '$declared'") if $self->has('0.9.0');
	%query = (
		%query,
		'kinds of answers' => "SELECT id, training -> 'answer' FROM federated_api.workloads WHERE training ? 'answer'",
		'changed options' => "SELECT v.id, federated.training_of(w, v.version) -> 'options', w.training -> 'options'
			FROM federated.workloads w JOIN federated.model_versions v ON v.workload_id = w.id
			WHERE w.training ? 'answer' AND v.status = 'ready'",
		'outdated consents' => "SELECT island_id, workload_id, federated.outdated_consent(workload_id, island_id),
			outdated_digest = federated.definition_digest(federated.training_of(w, 2))
			FROM federated.consents JOIN federated.workloads w ON w.id = workload_id WHERE outdated_digest IS NOT NULL",
		'renewed consents' => "SELECT island_id, workload_id, renewed_at FROM federated.consents
			JOIN federated.workloads w ON w.id = workload_id WHERE w.training ? 'answer' AND renewed_at IS NOT NULL",
		'retried tasks' => 'SELECT round_id, island_id, retries FROM federated.tasks WHERE retries > 0',
		thresholds => "SELECT version_id, federated_statement(version_id) #> '{test_thresholds,rows}',
			judgement -> 'test_verdict' FROM federated.versions WHERE held_out ? 'threshold_90_rows'")
	  if $self->has('0.10.0');
	%query = (
		%query,
		'shared workloads' => "SELECT id, shared_with, shared_with_all FROM federated_api.workloads
			WHERE shared_with <> '{}' OR shared_with_all",
		conditions => 'SELECT island_id, workload_id, conditions FROM federated.consents WHERE conditions IS NOT NULL',
		'removed sites' => 'SELECT island_id, workload_id, removed_at, removed_by, reason FROM federated.removed_sites',
		'replaced tokens' => 'SELECT jti, replaced_at FROM federated.tokens WHERE replaced_at IS NOT NULL',
		'replaced logins' => 'SELECT name, lost_island FROM federated.logins WHERE lost_island IS NOT NULL',
		'scores of rounds' => 'SELECT round_id, rival_version, score FROM federated.round_scores WHERE score IS NOT NULL',
		# A score has had words of its own since 0.13.0.
		'scores of versions' => "SELECT version_id, (judgement -> 'score') - '{short,text}'::text[], may_keep
			FROM federated.versions WHERE judgement ? 'score'",
		'forced moves' => 'SELECT id, workload_id, to_version_id FROM federated.head_moves WHERE is_forced')
	  if $self->has('0.12.0');
	my %found = map { $_ => $self->fed->sql("SELECT * FROM ($query{$_}) q ORDER BY q::text") } keys %query;

	$found{$_} ne '' or die "the database has no $_" for keys %found;
	return \%found;
}

# A report shows only counts that fit its version, so the study's trainers declare theirs. The third site shares none.
sub declare_fitted_rows
{
	my ($self) = @_;

	for my $number (1 .. 3)
	{
		my $rows = $self->fed->sql("SELECT coalesce(sum(u.num_samples), 80) FROM federated.model_versions v
			JOIN federated.rounds r ON r.session_id = v.session_id AND r.round_no = 1
			JOIN federated.updates u ON u.round_id = r.id JOIN federated.islands i ON i.id = u.island_id
			WHERE v.id = $self->{validated} AND i.host_id = 'island-$number'");
		my $terms = { share => [ qw(counts validation site-results), $number < 3 ? 'cohort' : () ], sum_slots => 1134 };
		my %counts = (examples => $rows + 1, left_out => 1, labels => { yes => 35, no => $rows - 35 });
		my $summary = { %counts, missing => { age => 2 }, terms => $terms };
		my $data = JSON::PP::encode_json({ data => { study => $summary } });

		$self->fed->island($number)->sql("SELECT federated_heartbeat('$data')");
	}
	return;
}

# Returns the estimates and coefficients of the study, and the text of its report. The plots may be drawn differently.
sub study
{
	my ($self) = @_;
	# Up to 0.11.0, a note named a release, and another one gave its reason in other words.
	my $reworded = sub {
		my $text = $self->fed->sql($_[0]);
		$text =~ s/created before version 0[.]6[.]0/created without the adjusted fit/g;
		$text =~ s{That needs the sites' consent, and a session without (?=secure aggregation)}
			{A report names single sites only with their consent, and never under }g;
		return $text;
	};
	my $found = JSON::PP::decode_json($reworded->("SELECT federated_validation($self->{validated})"));
	my ($estimates, $fit) = @$found{qw(estimates regression)};
	my $kinds = join ' ', uniq map { $_->{kind} } grep { $_->{overall}{metrics}{accuracy}{low} } @$estimates;

	$kinds eq 'external folds held_out' or die "the study has intervals only for: $kinds";
	$fit->{coefficients}[1]{low} or die 'the study has no coefficients with intervals';
	delete @$_{qw(plot plots)} for $fit, @$estimates;
	my $report = $reworded->("SELECT federated_report($self->{validated})") =~ s{<(style|svg)\b.*?</\1>}{}gsr;

	# A summary's second figure is accuracy in 0.5.0, and calibration later. The tables have both.
	my $second = qr{(?:, within sites [\d.]+,)? and (?:accuracy|observed/expected) [\d.]+ \(95% CI [^)]*\)};
	$_->{summary} =~ s/$second// for @$estimates;
	$report =~ s/$second//g;
	# Up to 0.7.0, the cohort's caption wrongly said that its counts follow every change of a file.
	$report =~ s{<p>Each site reported these counts.*?</p>(?:<p>Where the fit had.*?</p>)?}{};
	return { estimates => $estimates, regression => $fit, report => [ grep { /\S/ } split /<[^>]*>/, $report ] };
}

sub keeps_study
{
	my ($self, $name) = @_;
	my ($old, $new) = ($self->{study}, $self->study);

	is_deeply([ broken($old->{$_}, $new->{$_}) ], [], "$name: the study keeps its $_") for qw(estimates regression);
	my @lost = @{ $old->{report} };
	for my $text (@{ $new->{report} }) { shift @lost if @lost && $text eq $lost[0] }
	is($lost[0], undef, "$name: and its report keeps all its text, in order");
	return;
}

sub keeps_data
{
	my ($self, $name) = @_;
	my $fed = $self->fed;

	$self->is_migrated($name);
	is_deeply([ $self->lost_models ], [], "$name: every model is exported to the same bytes");
	is($fed->sql("SELECT bool_and(ok) AND count(*) > 5 FROM federated_check_anchors('$self->{anchors}')"), 't',
		"$name: the chains of events lead through their anchors");
	is($fed->sql('SELECT count(*) FROM federated_audit_ledger()'), 0, "$name: the ledger is right");
	is($self->trained, $self->{trained}, "$name: who has trained how often is known");
	is($self->reports, $self->{reports}, "$name: the views show the same reasons, metrics and samples");
	is($self->spent, $self->{spent}, "$name: spent epsilon is as before");
	is($self->public_values('finished'), 't|t|t|t', "$name: the tables show those of three Islands");
	is($self->public_values('pair'), 'f|f|f|f', "$name: but not those of two");
	like($fed->sql("SELECT reason FROM federated.sessions WHERE id = '" . $self->session('pair') . "'"), qr/^target reached: accuracy after round/,
		"$name: nor is a mean in the reason");
	is($fed->sql("SELECT i.capabilities #> '{data,risk}', a.capabilities #> '{data,risk,labels}' FROM federated.islands i"
		  . " JOIN federated_api.islands a USING (host_id) WHERE host_id = 'clinic'"), '{"examples": 40}|{"ill": 3}', "$name: label counts have left the table");
	is_deeply($self->additions, $self->{additions}, "$name: groups, record-level budgets and earlier recipes are kept") if $self->{additions};
	is($fed->sql(q{SELECT id, shared_with FROM federated.workloads WHERE 'bob' = ANY (shared_with) OR shared_with IS NULL}),
		"$self->{borrowed}|{bob}", "$name: a creator keeps the right that it has used") if $self->{borrowed};
	$self->keeps_study($name) if $self->{study};
	return;
}

# The tables that have had details since 0.4.0, and for each the expression that joins a row t with them.
my $whole_rows = <<'SQL';
(VALUES ('federated.sessions', 'to_jsonb(federated.full_session(t))'), ('federated.rounds', 'to_jsonb(federated.full_round(t))'),
		('federated.model_versions', 'to_jsonb(federated.full_version(t))'),
		('federated.islands', 'to_jsonb(t) || jsonb_build_object(''capabilities'', federated.full_capabilities(t))')) f (source, whole)
SQL

# Keeps a copy of every row for as long as the connection lasts. The tables left out are filled by the
# extension's script, not by users, or hold details, which count as part of the row that they belong to.
# Judgements are a cache that every update empties, so additions() compares them through their view.
sub remember_rows
{
	my ($self) = @_;
	my $has_details = $self->has('0.4.0') ? 'true' : 'false';
	$self->fed->sql(<<"SQL");
SET LOCAL jit = off;
CREATE TEMP TABLE remembered (source text, stored jsonb);
SELECT format('INSERT INTO remembered SELECT %L, %s FROM %s t', c.oid::regclass, coalesce(whole, 'to_jsonb(t)'), c.oid::regclass)
FROM pg_depend d JOIN pg_class c ON d.classid = 'pg_class'::regclass AND c.oid = d.objid AND c.relkind = 'r'
LEFT JOIN $whole_rows ON $has_details AND source = c.oid::regclass::text
WHERE d.refclassid = 'pg_extension'::regclass AND d.deptype = 'e' AND c.relnamespace = 'federated'::regnamespace
  AND c.relname NOT IN ('config_keys', 'config_conflicts', 'algorithms', 'server_optimizers', 'aggregation_rules')
  AND c.relname NOT IN ('metric_catalog', 'session_details', 'round_details', 'version_details', 'island_details')
  AND c.relname <> 'judgements'
\\gexec
SQL
	# The update cancels this session, and refunds its owner. is_migrated() checks that.
	my $closed = $self->session('closed') or return;
	$self->fed->sql("DELETE FROM remembered
		WHERE source ~ '(sessions|rounds|accounts|event_chains)\$' AND strpos(stored::text, '$closed') > 0
		   OR source = 'federated.accounts' AND stored ->> 'kind' = 'owner'
			  AND stored ->> 'holder' = (SELECT owner_role FROM federated.sessions WHERE id = '$closed')
		   OR source = 'federated.tasks'
			  AND (stored ->> 'round_id')::bigint IN (SELECT id FROM federated.rounds WHERE session_id = '$closed')");
	return;
}

# Rows that are gone or changed since then. New columns are no change, nor is a value that has moved to a table of details.
sub lost_rows
{
	my ($self) = @_;
	return split /\n/, $self->fed->sql(<<"SQL");
SELECT format('WITH present (whole) AS MATERIALIZED (SELECT %s FROM %s t) SELECT source, stored FROM remembered r
	WHERE source = %L AND NOT EXISTS (SELECT FROM present WHERE whole \@> r.stored)',
	coalesce(whole, 'to_jsonb(t)'), source, source)
FROM (SELECT DISTINCT source FROM remembered) s
LEFT JOIN $whole_rows USING (source)
\\gexec
SQL
}

1;
