# Alice calls a function and leaves the transaction open, while her own session has a step due. Bob's sessions must
# complete meanwhile, and the worker must not wait as long as deadlock_timeout for a lock, which the server would log.

use strict;
use warnings;

use FederatedTest;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new(
	'main',
	islands => 1,
	parameters => 4,
	conf => "log_lock_waits = on\ndeadlock_timeout = 900ms\nfederated.owner_invites = on\nfederated.webhooks = off\n"
	  . "federated.max_storage = 1GB");
my $island = $fed->island(1);
$fed->sql("CREATE ROLE $_ LOGIN IN ROLE federated_creator; SELECT federated_grant_credits('$_', 1000, 'test')") for qw(alice bob);
my ($alice, $bob) = map { FederatedTest::Connection->new($fed->node, $_) } qw(alice bob);

my $file = FederatedTest::model(4);
my $header_bytes = unpack('Q<', $file);
my %value = (
	model => bytea($file),
	header => bytea(substr($file, 8, $header_bytes)),
	data_bytes => length($file) - 8 - $header_bytes,
	vector => bytea("\0" x 16),
	frozen => bytea("\0" x 24),
	config => q{'{"min_participants": 1, "round_timeout": 600, "heartbeat_timeout": 600, "price": {"per_round": 1}, "budget": 5}'});

sub bytea { return q{'\x} . unpack('H*', $_[0]) . q{'::bytea} }
sub expand { return $_[0] =~ s/(?<!:):([a-z_]+)/$value{$1} \/\/ die "no value for :$1"/ger }
sub start { return $_[0]->sql(expand("SELECT federated_start_session('test', $_[1], 1, :config)")) }

# Returns the worker's long waits that the server has logged after this offset.
sub lock_waits
{
	my ($offset) = @_;
	my $pid = $fed->worker_pid;
	return grep { /process $pid still waiting for/ } split /\n/, slurp_file($fed->node->logfile, $offset);
}

sub workload
{
	my ($owner, $name) = @_;
	my $id = $owner->sql("SELECT federated_create_workload('$name')");
	$owner->sql(expand("SELECT federated_import_model($id, :model), federated_share_workload($id, all_creators => true)"));
	$island->sql("SELECT federated_accept_workload($id)");
	return $id;
}

# Returns a session on Alice's workload that the worker leaves alone just before its last step, which publishes and
# refunds. Sets :session, and the :version and :number of its result.
sub parked_session
{
	my ($owner) = @_;
	my $session = start($owner, $value{workload});
	$fed->play_round($session, 1);
	$fed->wait_for("EXISTS (SELECT FROM federated.rounds WHERE session_id = '$session' AND kind = 'evaluate')");
	$fed->sql("UPDATE federated.sessions SET retry_after = 'infinity' WHERE id = '$session'");
	$island->work($session) or die 'no evaluation task';
	$value{session} = "'$session'";
	@value{qw(version number)} = split /\|/, $fed->sql("SELECT v.id, v.version FROM federated.sessions s
		JOIN federated.model_versions v ON v.id = s.current_version_id WHERE s.id = '$session'");
	return $session;
}

# Has the worker try the sessions now. Returns those whose rows nobody has locked.
sub retry
{
	my $ids = join ',', @_;
	my $unlocked = $fed->sql("UPDATE federated.sessions SET retry_after = NULL
		WHERE id IN (SELECT id FROM federated.sessions WHERE id = ANY ('{$ids}') FOR NO KEY UPDATE SKIP LOCKED) RETURNING id");
	$fed->sql('SELECT federated.wake_worker()');
	return split /\n/, $unlocked;
}

# Lets the Island work until the session has ended or a step has failed, and returns its status or "blocked".
sub outcome
{
	my ($session) = @_;
	my $state = "CASE WHEN last_error ~ '55P03' THEN 'blocked' ELSE status END FROM federated.session_list WHERE id = '$session'";
	my $has_task = "EXISTS (SELECT FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id
		WHERE r.session_id = '$session' AND t.state = 'assigned')";
	1 while $fed->wait_for("$has_task OR (SELECT $state) NOT IN ('recruiting', 'training')") && $island->work($session);
	return $fed->sql("SELECT $state");
}

# Without the limit on idle time, the locks last until the test rolls back.
sub hold { return $alice->sql(expand("BEGIN; SELECT $_[0]; SET LOCAL idle_in_transaction_session_timeout = 0")) }

sub release
{
	$alice->sql('ROLLBACK');
	$fed->sql("SELECT federated_cancel_session(id)
		FROM (SELECT id FROM federated.sessions WHERE status IN ('recruiting', 'training') FOR NO KEY UPDATE) running");
	return;
}

my $of_bob = workload($bob, 'of bob');
@value{qw(workload spare)} = map { workload($alice, $_) } 'of alice', 'spare', 'deleted';
$alice->sql(expand(<<'END'));
SELECT federated_delete_workload(federated_find_workload('deleted'), true);
SELECT federated_import_model(:workload, :model), federated_import_model(:workload, :model), federated_tag_version(:workload, 1, 'first');
SELECT federated_set_training(:workload, '{"recipe": "table", "recipe_revision": 3}'), federated_invite_site(:workload, 'north');
END
$value{pretrained} = $alice->sql(q{SELECT federated_create_workload('pretrained')});
$value{training} = q{jsonb_build_object('recipe', 'chat', 'base',
	jsonb_build_object('name', 'tiny', 'files', jsonb_build_object('f', encode(sha256('a'), 'hex'))))};
$alice->sql(expand('SELECT federated_set_training(:pretrained, :training)'));
$value{file} = $alice->sql(expand(q{SELECT federated_begin_base(:pretrained, '{"f": 1}') #>> '{files,0,id}'}));
$alice->sql(expand(q{SELECT federated_put_base_slice(:file, 0, sha256('a'), 'a'), federated_commit_base(:pretrained)}));
$value{base} = $alice->sql(expand('SELECT federated_find_version(:workload, 1)'));
$value{import} = $alice->sql(expand(q{SELECT federated_begin_import(:workload, :header, :data_bytes, sha256('a')) ->> 'version_id'}));
$value{webhook} = $alice->sql(expand(q{SELECT id FROM federated_subscribe('https://127.0.0.1/', '{*}', workload_id => :workload)}));
@value{qw(paused ended)} = map { $alice->sql(expand(q{SELECT quote_literal(federated_start_session('idle', :workload, 1))})) } 1 .. 2;
$alice->sql(expand('SELECT federated_pause_session(:paused), federated_cancel_session(:ended)'));
$value{delivery} = $fed->sql(q{WITH dead AS (UPDATE federated.webhook_deliveries SET state = 'dead', finished_at = now() RETURNING id)
	SELECT quote_literal(id) FROM dead LIMIT 1});

$value{at} = q{'{"islands": ["island-1"]}'};
my $slices = q{federated_put_model_slice(:import, 'vector', 0, sha256(:vector), :vector),
	federated_put_model_slice(:import, 'frozen', 0, sha256(:frozen), :frozen)};
# The calls of one entry share a transaction.
my @calls = (
	q{federated_set_held_out(:version, '{"accuracy": 0.9}'), federated_set_held_out(federated_find_version(:workload), '{"accuracy": 0.8}')},
	q{federated_tag_version(:workload, :number, 'best'), federated_untag(:workload, 'first')},
	q{federated_create_workload('new'), federated_ensure_workload('newer'), federated_delete_workload(:spare, true), federated_undelete('deleted')},
	q{federated_set_training(:workload, '{"recipe": "text", "recipe_revision": 3}'), federated_set_price(:workload, '{"per_round": 2}'),
		federated_set_dp_mode(:workload, 'record'),
		federated_delete_version(:workload, 2), federated_begin_import(:workload, :header, :data_bytes, sha256('b')), } . $slices,
	q{federated_start_session('a', :workload, 1, :config), federated_start_session('b', federated_find_workload('of bob'), 1, :config, 'key'),
		federated_resume_session(:paused), federated_delete_session(:ended),
		federated_region_round(jsonb_build_object('session_id', gen_random_uuid(), 'total_rounds', 1, 'workload', 'of bob', 'kind', 'train', 'round', 1),
			'region', sha256(''), '{"min_participants": 1}')},
	q{federated_base('pretrained'), federated_base_slice(:file, 0), federated_put_base_slice(:file, 0, sha256('a'), 'a'),
		federated_set_training(:workload, :training), federated_begin_base(:workload, '{"f": 1}'),
		federated_commit_base(:workload), federated_delete_base(:workload), federated_cancel_upload(:workload)},
	q{federated_set_options(:pretrained, '{"max_length": 64}')},
	q{federated_pause_session(:session), federated_cancel_session(:session)},
	q{federated_invite_site(:workload, 'north'), federated_create_invitation(:workload, 'south'), federated_revoke_invitation(:workload, 'north')},
	q{federated_set_purpose(:workload, 'Triage', NULL), federated_partners(:workload), federated_admit_partner(:workload, 'all creators')},
	q{federated_remove_site(:workload, 'island-1'), federated_readmit_site(:workload, 'island-1')},
	q{federated_subscribe('https://127.0.0.1/', '{*}', :session), federated_rotate_webhook_secret(:webhook),
		federated_replay_webhook(:delivery), federated_replay_dead_webhooks(:webhook), federated_unsubscribe(:webhook)},
	q{federated_plan_validation(federated_find_version(federated_find_workload('of bob')), 'evaluation', config => :at),
		federated_start_validation(federated_find_version(federated_find_workload('of bob')), 'evaluation',
			config => :at)},
	# Functions that only read
	q{federated_session(:session), federated_verify_events(:session), federated_plan_session(:workload, 1), federated_eligible_islands(:workload),
		federated_site_data(:workload), federated_find_workload('of bob'), federated_find_version(:workload), federated_find_tag(:workload, 'first'),
		federated_model(:version), federated_model_header(:version), federated_model_slice(:version, 0), federated_export_model(:workload),
		federated_model_card(:version), federated_statement(:version), federated_lineage(:version), federated_diff(:version, :base),
		federated_validation(:version), federated_report(:version), federated_validations(:workload),
		federated_island_readiness(:workload), federated_find_session((:session)::text),
		federated_model_from_array('{1}'), federated_workload(:workload), federated_invitation_notice(:workload, 'north'),
		federated_version_pages(:version), federated_epsilon(1, 1, 1, 1e-5), federated_noise_multiplier(1, 1, 1, 1e-5),
		federated_plan_privacy(10, 10, 1), federated_norm(:vector), federated_dot(:vector, :vector), federated_cosine(:vector, :vector),
		(SELECT federated_mean(v) || federated_sum(v, 1) FROM (VALUES (:vector)) one (v))});

# A session that publishes into Alice's own workload must wait while she changes its current version.
my @head_moves = (q{federated_rollback(:workload, 1)}, q{federated_stop_early(:session, :number)},
	"federated_import_model(:workload, :model), $slices, federated_commit_import(:import)");

my $sharing = q{federated_share_workload(:workload, 'bob'), federated_unshare_workload(:workload, all_creators => true)};

my $called = join ',', map { /(federated_\w+)\(/g } @calls, @head_moves, $sharing;
is( $fed->sql(
		"SELECT string_agg(p.oid::regprocedure::text, ', ') FROM pg_proc p
		WHERE has_function_privilege('federated_creator', p.oid, 'EXECUTE') AND p.proname <> ALL ('{$called}')
		  AND CASE p.pronamespace WHEN 'public'::regnamespace THEN starts_with(p.proname, 'federated_')
				-- An overload for a name or a short id only calls its original, with the caller's privileges.
				AND pg_get_function_arguments(p.oid) !~ 'federated.(workload|session)_ref'
			-- Internal functions that are not volatile: see sql/locks.sql. Endpoints can only call what their caller can.
			WHEN 'federated'::regnamespace THEN p.provolatile = 'v' AND p.prosecdef
			WHEN 'federated_api'::regnamespace THEN p.prosecdef END"),
	'federated.pre_request()',    # It begins each HTTP request, whose transaction no client can leave open.
	'every function that a creator can call is tested');

for my $case ((map { [ $_, 'completed' ] } @calls), map { [ $_, 'blocked' ] } @head_moves)
{
	my ($call, $expected) = @$case;
	my $name = join ', ', $call =~ /federated_(\w+)\(/g;
	my $session = parked_session($alice);
	my $log = -s $fed->node->logfile;

	# A call can only lock a cached judgement that exists.
	$fed->sql("SELECT federated.store_judgements('infinity')");
	hold($call);
	outcome($_) for retry($session);
	my @of_bob = map { start($bob, $_) } $of_bob, $value{workload};
	is_deeply([ map({ outcome($_) } @of_bob), lock_waits($log) ], [ 'completed', $expected ], $name);
	is($fed->events($of_bob[1], 'round_closed'), 1, 'training is not blocked') if $expected eq 'blocked';
	release();
}

# The owner of a workload can tag the version that another creator's session is about to publish.
my $tagged = parked_session($bob);
hold(q{federated_tag_version(:workload, :number, 'promising')});
is_deeply([ map { outcome($_) } retry($tagged) ], ['completed'], "tag_version, on a version of Bob's session");
release();

# Bob's start would wait for a change of the sharing, but his running session does not.
my $shared = parked_session($bob);
hold($sharing);
is_deeply([ map { outcome($_) } retry($shared) ], ['completed'], 'share_workload, unshare_workload');
release();

# Starting a session reserves part of the workload's privacy budget.
my $private = workload($bob, 'private');
$bob->sql("SELECT federated_set_training($private, '{\"recipe\": \"table\", \"recipe_revision\": 3, \"privacy\": {\"epsilon\": 3, \"delta\": 1e-5,
	\"unit\": \"row\", \"sampling_rate\": 0.2, \"steps\": 10, \"learning_rate\": 0.002, \"clip_norm\": 1}}')");
$island->sql("SELECT federated_accept_workload($private, NULL, 'row')");
my $start_private = qq{federated_start_session('private', $private, 1, '{"min_participants": 1, "heartbeat_timeout": 600, "epsilon_budget": 1}')};
my $running = $bob->sql("SELECT $start_private");
hold($start_private);
is(outcome($running), 'completed', 'start_session, on a workload with record-level privacy');
release();

# Waits must not add up when one transaction blocks many sessions.
$fed->sql("ALTER SYSTEM SET deadlock_timeout = '250ms'");
$fed->sql('SELECT pg_reload_conf()');
my @many = map { parked_session($alice) } 1 .. 4;
my $log = -s $fed->node->logfile;
hold('federated_rollback(:workload, 1)');
is_deeply([ map { outcome($_) } retry(@many) ], [ ('blocked') x 4 ], 'one transaction blocks four sessions');
cmp_ok(scalar(lock_waits($log)), '<=', 1, 'and the worker waits for the first one only');
release();

done_testing();
