# Plays sessions of all kinds and records the shape of everything that programs get: documents, lines of JSON, events,
# metrics, exit codes, and the trainer's files and variables.

package Play;

use strict;
use warnings;

use Digest::SHA qw(sha256_hex);
use FederatedTest;
use FederatedTest::Host;
use FederatedTest::Http;
use FederatedTest::Processes;
use JSON::PP;
use PostgreSQL::Test::Utils;
use Shape qw(shape);
use Study;

my $json = JSON::PP->new->utf8->allow_nonref;
my ($fed, $http, $base, %lines);

# Each subject is an object by names.
sub play
{
	($fed) = @_;
	$base = $fed->node->basedir;
	%lines = ();
	local @ENV{qw(PGHOST PGPORT PGDATABASE PGUSER)} = ($fed->node->host, $fed->node->port, 'postgres', 'alice');
	$fed->sql("CREATE ROLE alice LOGIN IN ROLE federated_creator; SELECT federated_grant_credits('alice', 100, 'for tests')");
	$http = FederatedTest::Http->new($fed);

	my %trainer = train();
	my %documents = answers();
	$trainer{member} = train_group(\%documents);
	$trainer{dp_sgd} = train_with_dp_sgd(\%documents);
	%documents = (%documents, validation(), early_stopping(), base_model());
	manage();
	gate();
	$documents{expected_duration} = expected_duration();
	%documents = (%documents, retraining(), public_examples(), guarantees(), recorded_test(), slow_session());
	%documents = (%documents, json_task(), changed_options(), continuation());
	my %exits = exits();
	$http->stop;
	return {
		documents => \%documents,
		trainer => \%trainer,
		exits => \%exits,
		output => { map { my $of = $_; ($of => { map { $_ => shape(@{ $lines{$of}{$_} }) } keys %{ $lines{$of} } }) } keys %lines },
		events => events(),
		metrics => metrics(),
		health => { map { $_ => JSON::PP::true } split /\n/, $fed->sql('SELECT "check" FROM federated.health()') }
	};
}

# fed(ARGUMENT...): runs it and keeps its lines of JSON, by command and event.
sub fed
{
	my (@arguments) = @_;
	my ($out, $err);

	IPC::Run::run([ 'fed', @arguments, '--json' ], '<', \undef, '>', \$out, '2>', \$err) or die "fed @arguments: $err";
	keep("$arguments[0] $arguments[1]", $out);
	return $out;
}

sub keep
{
	my ($command, $text) = @_;

	for my $line (map { $json->decode($_) } grep { /^[{\[]/ } split /\n/, $text)
	{
		my $event = ref $line eq 'HASH' && exists $line->{event} ? $line->{event} : 'document';
		push @{ $lines{$command}{$event} }, $line;
	}
	return;
}

# Hosts train in sessions without and with secure aggregation. Returns what their trainers find.
sub train
{
	my %plain = (min_participants => 3, max_participants => 3, heartbeat_timeout => 600);
	my %masked = (%plain, secure_aggregation => JSON::PP::true, secagg_mode => 'active', secagg_metric_bounds => { evaluation => { loss => 10 } });
	my @hosts = map { FederatedTest::Host->new($fed, $_, '--accept', 'digits:100', '--json') } 1 .. 3;
	my %found;

	append_to_file("$base/model", FederatedTest::model(1000));
	fed(qw(model import digits), "$base/model", '--create');
	$_->start for @hosts;
	run_session('plain', %plain, price => { per_round => 1, contribution_pool => 1 });
	run_session('private', %plain, dp_sigma => 4, dp_clip_norm => 1, epsilon_budget => 50);
	$found{plain} = found_by($hosts[0]);
	$_->end for @hosts;

	for my $number (1 .. 3)
	{
		my $key = $json->decode(fed(qw(island keygen), "$base/identity-$number"))->{public_key};
		$fed->sql("SELECT federated_enroll_identity('island-$number', '\\x$key')");
		fed(qw(island trust), "$base/trust", "island-$number", $key);
		$hosts[ $number - 1 ]->configure('--identity', "$base/identity-$number", '--trust', "$base/trust", '--json');
	}
	fed(qw(island trust), "$base/trust", '--list');
	$_->start for @hosts;
	run_session('masked', %masked);
	run_session('hidden', %plain, secure_aggregation => JSON::PP::true, dp_sigma => 4, dp_clip_norm => 1);
	$found{masked} = found_by($hosts[0]);
	$_->end for @hosts;
	keep('island run', $_->log) for @hosts;
	return %found;
}

sub run_session
{
	my ($name, %config) = @_;
	my $id = $json->decode(fed(qw(session start), $name, qw(--workload digits --rounds 2 --config), $json->encode(\%config)))->{id};
	fed(qw(session watch), $id);
	return;
}

# Under record-level privacy, a trainer must repeat the task's mechanism in its result.
sub confirm_mechanism
{
	my ($host) = @_;
	append_to_file($host->dir . '/trainer.pl', <<'PERL');
my ($mechanism) = bytes($ENV{FED_TASK}) =~ /("record_privacy"\s*:\s*\{.*?\})/s;
note('>', $ENV{FED_RESULT}, qq({"num_samples": 1, "update": "delta",
	"evaluation": {"accuracy": 0.5, "num_examples": 10}, $mechanism}));
PERL
	return;
}

# One process serves two members of a group, under record-level privacy. Returns what its trainer finds.
sub train_group
{
	my ($documents) = @_;
	my %privacy = (epsilon => 3, delta => 1e-5, unit => 'row', sampling_rate => 0.2, steps => 10, learning_rate => 0.002, clip_norm => 1);
	my %members = map { ("island-4.$_" => { samples => 100, record_privacy => { %privacy, ledger => "$base/ledger-$_" } }) } 1, 2;
	my $training = $json->encode({ privacy => \%privacy, recipe => 'table' });
	my $host = FederatedTest::Host->new($fed, 4);
	my $process = FederatedTest::Processes->new($fed);

	fed(qw(model import tickets), "$base/model", '--create');
	$fed->sql("SELECT federated_set_training(federated_find_workload('tickets'), '$training');
		CREATE ROLE island_4 LOGIN IN ROLE federated_island;
		SELECT federated_register_group('island-4', 3, 'island_4')");
	append_to_file("$base/members", $json->encode(\%members));
	confirm_mechanism($host);
	$host->hold;
	# Host::start() would add --journal, which a group refuses.
	$process->run(4, '--train', "$^X $base/host-4/trainer.pl $base/host-4", '--members', "$base/members", '--accept', 'tickets', '--json');
	fed(qw(session start tickets --workload tickets --rounds 1 --config), '{"min_participants": 2, "heartbeat_timeout": 600}');
	$fed->wait_for_round($fed->sql("SELECT id FROM federated.sessions WHERE name = 'tickets'"), 1) or die $process->log_of(4);
	my $group = FederatedTest::Island->new($fed->node, 4);
	$documents->{member_tasks} = shape($group->call('federated_member_tasks()'));
	$host->release;
	fed(qw(session watch tickets));
	$documents->{members} = shape($group->call('federated_members()'));
	my $device_token = $group->sql("SELECT federated_device_token('island-4.phone', 'digits', 50)");
	$documents->{device_token} = shape($json->decode($device_token));
	$group->close;
	$process->end('TERM', 4);
	keep('island run --members', $process->log_of(4));
	keep('privacy ledger', slurp_file("$base/ledger-1"));
	return found_by($host);
}

# A session chooses record-level privacy through its workload's default. Returns what the trainer finds.
sub train_with_dp_sgd
{
	my ($documents) = @_;
	my $host = FederatedTest::Host->new($fed, 5, qw(--accept rows:100 --dp-sgd row));
	my @config = map { ('--config', $_) } qw(epsilon_budget=3 min_participants=1 heartbeat_timeout=600);

	fed(qw(model import rows), "$base/model", '--create');
	$fed->sql("SELECT federated_set_dp_mode(federated_find_workload('rows'), 'record');
		CREATE ROLE island_5 LOGIN IN ROLE federated_island;
		SELECT federated_register_island('island-5', role_name => 'island_5')");
	confirm_mechanism($host);
	$host->start;
	my $session = $json->decode(fed(qw(session start rows --workload rows --rounds 1), @config))->{id};
	fed(qw(session watch rows));
	$host->end;
	$documents->{record_privacy} = document("federated_session('$session') -> 'privacy'");
	keep('session ledger', slurp_file($host->dir . '/state/session-ledgers/island-5.jsonl'));
	return found_by($host);
}

# Returns the documents of a base model from its upload to its deletion.
sub base_model
{
	my $files = { 'model.safetensors' => sha256_hex('weights') };
	my $training = $json->encode({ recipe => 'chat', base => { name => 'tiny', files => $files } });
	my $workload = "federated_find_workload('tuned')";
	my %found;

	fed(qw(model import tuned), "$base/model", '--create');
	$fed->sql("SELECT federated_set_training($workload, '$training')");
	$found{begin_base} = document(qq{federated_begin_base($workload, '{"model.safetensors": 7}')});
	$found{cancel_upload} = document("federated_cancel_upload('tuned')");
	$fed->sql(qq{SELECT federated_begin_base($workload, '{"model.safetensors": 7}')});
	fed(qw(workload cancel-upload tuned));
	append_to_file("$base/model.safetensors", 'weights');
	fed(qw(base upload tuned), $base);
	fed(qw(base download tuned), "$base/downloaded");
	$found{base} = document("federated_base('tuned')");
	$found{$_} = document("federated_$_($workload)") for qw(commit_base delete_base);
	fed(qw(workload delete tuned --yes));
	return %found;
}

# Returns the shape of a session's expected duration, which needs a recipe and a site that has timed a round.
sub expected_duration
{
	my $workload = $fed->new_workload;
	my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
	my $timed = $json->encode({ data => { $name => { examples => 100, seconds_a_round => 5 } } });

	$fed->sql(qq{SELECT federated_set_training($workload, '{"recipe": "table"}');
		UPDATE federated.islands SET capabilities = '$timed' WHERE host_id = 'island-1'});
	my $session = $fed->start_session($workload, 1);
	$fed->wait_for_round($session, 1);
	return document("federated_session('$session') -> 'expected_duration'");
}

# Returns the documents of a model that has clearly improved, and that contains the updates of a departed Island.
# The calls take a workload's name and a session's short ID.
sub retraining
{
	my $config = $json->encode(
		{ min_participants => 3, auto_settings => JSON::PP::true, best_metric => 'accuracy', $fed->timeouts });
	my (@islands, %found);

	fed(qw(model import weekly), "$base/model", '--create');
	$fed->sql(q{SELECT federated_set_training('weekly',
		'{"recipe": "table", "recipe_revision": 3, "config": {"local_epochs": 5, "learning_rate": 0.002}}')});
	for my $number (6 .. 8)
	{
		$fed->sql("CREATE ROLE island_$number LOGIN IN ROLE federated_island;
			SELECT federated_register_island('island-$number', role_name => 'island_$number')");
		my $island = FederatedTest::Island->new($fed->node, $number);
		$island->sql("SELECT federated_accept_workload('weekly', 100)");
		$island->{report} = \&Study::clear_gain;
		push @islands, $island;
	}
	my $session = $fed->sql("SELECT federated_start_session('weekly', 'weekly', 1, '$config')");
	my $short_id = substr $session, 0, 8;
	$fed->play($session, @islands);
	$found{settings_note} = document("federated_session('$short_id') -> 'settings_note'");
	$found{ending} = document("federated_session('$short_id') -> 'ending'");
	$found{tested_judgement} = document("judgement FROM federated.versions WHERE workload = 'weekly' AND version = 2");

	$fed->sql("SELECT federated_suspend_island('island-8', 'has left'), federated_rollback('weekly', 1)");
	my $workload = $fed->sql("SELECT federated_find_workload('weekly')");
	my $admin = $http->bearer($http->token('operator', 'admin'));
	my $rollback = $admin->post('rollback', { workload_id => $workload, version => 2 });
	$found{warnings} = shape($rollback->{json}{warnings} // die 'the rollback has not warned of the departed Island');
	$found{departures} = document("federated.departures($workload)");
	$found{plan_session} = document("federated_plan_session('weekly', 1, '$config')");
	return %found;
}

# Returns the shape of the facts about a version's public examples.
sub public_examples
{
	my %facts = (file => 'faq.csv', examples => 2, sha256 => sha256_hex('faq'), version => 1, tokens => 2);
	my $training = $json->encode({ recipe => 'chat', public_examples => { %facts, answers => [qw(yes no)] } });

	$fed->sql("SELECT federated_import_model(federated_create_workload('faq'), federated_model_from_array('{1, 2}'));
		SELECT federated_set_training('faq', '$training')");
	return (public_examples => document("public_examples FROM federated.lineage WHERE workload = 'faq'"));
}

# Returns the shapes of the guarantees of a version with participant-level noise, and of one with record-level noise.
sub guarantees
{
	my $workload = $fed->new_workload;
	my %config = (min_participants => 3, dp_sigma => 4, dp_clip_norm => 1);
	my $session = $fed->start_session($workload, 1, %config);
	my $guarantee = "federated_statement(result_version_id) -> 'guarantee' FROM federated.sessions";

	$fed->play($session, $fed->islands);
	return (
		guarantee => document("$guarantee WHERE id = '$session'"),
		record_guarantee => document("$guarantee WHERE name = 'rows'"));
}

# Returns the documents of the creator's test of a version that the sites have evaluated, and of one that they have not.
sub recorded_test
{
	my $test = Study::creator_test();
	my $judgement = 'judgement FROM federated.versions WHERE version_id = federated_find_version';

	$fed->sql("SELECT federated_set_held_out(federated_find_version('$_'), '$test')") for qw(weekly faq);
	return (
		creator_test => document("$judgement('weekly')"),
		creator_test_only => document("$judgement('faq')"),
		statement => document("federated_statement(federated_find_version('weekly'))"));
}

# Returns the documents of a session whose slowest site needs longer for a round than the deadline allows.
sub slow_session
{
	my $workload = $fed->new_workload;
	my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
	my $timed = $json->encode({ data => { $name => { examples => 100, seconds_a_round => 5000 } } });

	$fed->sql(qq{SELECT federated_set_training($workload, '{"recipe": "table"}');
		UPDATE federated.islands SET capabilities = '$timed' WHERE host_id = 'island-1'});
	my %found = (slow_plan => document(qq{federated_plan_session($workload, 1, '{"round_timeout": 3600}')}));
	my $session = $fed->start_session($workload, 1, round_timeout => 3600);
	$fed->wait_for_round($session, 1);
	$found{expected_end} = document("federated_session('$session') #> '{expected_duration,end}'");
	$found{deadline_notice} = document("federated_session('$session') #> '{notice_details,0}'");
	return %found;
}

# Returns the documents of a task with JSON answers, whose trained version has clearly won a test with thresholds.
sub json_task
{
	my ($training, $test) = (Study::json_task(), Study::threshold_test());

	fed(qw(model import orders), "$base/model", '--create');
	$fed->sql("SELECT federated_set_training('orders', '$training')");
	$_->sql("SELECT federated_accept_workload('orders', 100)") for $fed->islands;
	my $session = $fed->start_session("'orders'", 1, make_current => 'always');
	$fed->play($session, $fed->islands);
	$fed->sql("SELECT federated_set_held_out(federated_find_version('orders'), '$test')");
	return (
		answer => document("training -> 'answer' FROM federated_api.workloads WHERE name = 'orders'"),
		test_thresholds => document("federated_statement(federated_find_version('orders')) -> 'test_thresholds'"),
		test_verdict => document("judgement FROM federated.versions WHERE workload = 'orders' AND version = 2"),
		result_evaluation => document("federated_session('$session') #> '{participants,0,result_evaluation}'"));
}

# Returns the documents of a change of that task's options, which needs new consent at each site.
sub changed_options
{
	my $workload = $fed->sql("SELECT federated_find_workload('orders')");
	my $admin = $http->bearer($http->token('operator', 'admin'));
	my $changed = $admin->post('set_options', { workload_id => $workload, options => { max_length => 256 } });
	my %found = (set_options => shape($changed->{json}));
	my $session = $fed->start_session($workload, 1);

	for my $code (qw(needs_consent other_options))
	{
		$found{$code} = document("notice FROM json_array_elements(federated_session('$session') -> 'notice_details')
			notice WHERE notice ->> 'code' = '$code'");
	}
	$found{earlier_trainings} = document("earlier_trainings FROM federated_api.workloads WHERE id = $workload");
	return %found;
}

# Returns the shape of the command that continues a cancelled session.
sub continuation
{
	my $session = $fed->start_session($fed->new_workload, 3);

	$fed->play_round($session, 1);
	$fed->wait_for_round($session, 2);
	$fed->sql("SELECT federated_cancel_session('$session')");
	return (continuation => document("federated_session('$session') #> '{ending,next_steps,-1}'"));
}

# The commands with which a creator lists and controls workloads and sessions.
sub manage
{
	fed(qw(session start waiting --workload digits --rounds 1 --config), '{"min_participants": 50, "intermittent": true}');
	fed('session', $_, 'waiting') for qw(pause resume show cancel delete);
	fed(@$_) for [qw(workload list)], [qw(island list --workload digits)], [qw(model list digits)], [qw(model rollback digits 1)];
	$fed->sql("SELECT federated_invite_site(federated_find_workload('tickets'), 'guest')");
	{
		local $ENV{PGUSER} = $fed->sql('SELECT current_user');
		fed(qw(workload revoke tickets guest));
	}
	return;
}

# Returns the shape of a function's result.
sub document { return shape($json->decode($fed->sql("SELECT $_[0]"))) }

# Returns the documents of a study, and of a second cross-validation that the coordinator plans.
sub validation
{
	my $version = Study::play($fed);
	my %found = (validation => document("federated_validation($version)"));

	$found{judgement} = document("judgement FROM federated.versions WHERE version_id = $version");
	$_->heartbeat for $fed->islands;
	$found{$_} = document("federated_$_($version, 'folds', 3)") for qw(plan_validation start_validation);
	$found{validations} = document("federated_validations(federated_find_workload('study'))");
	return %found;
}

# Returns the documents of a session whose Islands use the calls of devices, and which is stopped after one round.
sub early_stopping
{
	my $workload = $fed->new_workload;
	my $name = $fed->sql("SELECT name FROM federated.workloads WHERE id = $workload");
	my $session = $fed->start_session($workload, 3);
	my %found;

	$fed->wait_for_round($session, 1);
	for my $island ($fed->islands)
	{
		my $answer = $island->call("federated_check_in('$name')");
		$found{check_in} = shape($answer);
		$found{submit_update} = shape($island->perform($answer->{task}));
	}
	$fed->wait_for_round($session, 2);
	$found{stop_early} = document("federated_stop_early('$session', 2)");
	$found{session_overview} = document("federated.session_overview('$session', 0, NULL, 0)");
	$found{workload_overview} = document("federated.workload_overview($workload)");
	$found{island_overview} = document('federated.island_overview(NULL, 0)');
	return %found;
}

# Records the table of contents, a message that passes, and one that is declined.
sub gate
{
	my $message = '"task": {"kind": "train", "config": {}},'
	  . ' "message": {"num_samples": 100, "evaluation": {"loss": 0.5}}';
	my $requests = qq({}\n{$message}\n{$message, "policy": {"secagg_weights": "hidden"}}\n);

	IPC::Run::run([qw(fed island gate)], '<', \$requests, '>', \my $out) or die 'fed island gate has failed';
	keep('island gate', $out);
	return;
}

sub found_by
{
	my ($host) = @_;
	return {
		variables => { map { $_ => JSON::PP::true } split / /, slurp_file($host->dir . '/variables') },
		map { $_ => shape($json->decode(slurp_file($host->dir . "/$_.json"))) } qw(train evaluate)
	};
}

# Documents that functions return and fed does not print.
sub answers
{
	my $session = $fed->start_session($fed->new_workload, 1);
	my %answer;

	$fed->wait_for_round($session, 1);
	my $island = $fed->island(1);
	my $update = $island->prepare($island->task($session));
	$answer{heartbeat} = $island->heartbeat;
	$answer{begin_update} = $island->begin($update);
	$answer{put_slice} = $island->put($update, 0);
	$answer{commit_update} = $island->commit($update);
	$answer{rejected} = $island->call(q{federated_begin_update(0, sha256(''))});
	$answer{model} = $json->decode($fed->sql("SELECT federated_model(current_version_id) FROM federated.sessions WHERE id = '$session'"));
	fed(qw(model export digits), "$base/export");
	fed(qw(session list));
	fed(qw(session cancel), $json->decode(fed(qw(session start more --workload digits --rounds 1 --config), '{"min_participants": 50}'))->{id});

	my $invitation = $fed->sql("SELECT federated_invite_island('island-new')");
	append_to_file("$base/invitation", $invitation);
	fed(qw(island enroll --url), "http://127.0.0.1:$http->{port}", '--invite', "\@$base/invitation", '--token-file', "$base/token");
	return map { $_ => shape($answer{$_}) } keys %answer;
}

sub events
{
	return $json->decode($fed->sql("SELECT json_object_agg(kind, keys) FROM (SELECT kind, json_object_agg(key, type) AS keys
		FROM (SELECT kind, key, max(nullif(jsonb_typeof(value), 'null')) AS type FROM federated.events LEFT JOIN jsonb_each(detail) ON true GROUP BY 1, 2) k
		WHERE key IS NOT NULL GROUP BY 1) e"));
}

# Name and labels of each figure.
sub metrics
{
	my %found;
	for (grep { !/^#/ } split /\n/, $fed->sql('SELECT federated.metrics()'))
	{
		my ($name, $labels) = /^(\w+)(?:\{(.*)\})? / or next;
		$found{$name} = { map { $_ => JSON::PP::true } ($labels // '') =~ /(\w+)="/g };
	}
	return \%found;
}

sub exits
{
	my $unknown = '00000000-0000-4000-8000-000000000000';
	append_to_file("$base/open-token", 'x');
	chmod 0644, "$base/open-token";
	my %command = (
		'done' => [qw(session list)],
		'the server refuses' => [ qw(session watch), $unknown ],
		'no command' => [],
		'an unknown option' => [qw(session list --nothing)],
		'an argument is missing' => [qw(session watch)],
		'no connection' => [ qw(session list --dsn), 'host=/nonexistent' ],
		'a password on the command line' => [ qw(session list --dsn), 'password=x' ],
		'a token that all can read' => [ qw(session list --url), "http://127.0.0.1:$http->{port}", '--token-file', "$base/open-token" ]);
	my %code;

	for my $name (keys %command)
	{
		IPC::Run::run([ 'fed', @{ $command{$name} } ], '<', \undef, '>', \my $out, '2>', \my $err);
		$code{$name} = $? >> 8;
	}
	return %code;
}

1;
