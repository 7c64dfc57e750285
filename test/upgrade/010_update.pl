# An update in place, from each released version. The server gets the new library first and runs the old extension with it.
# Then the extension is updated: no data is lost, and the catalogue equals that of a new installation.
# A dump of the same database is then restored, because building that database a second time would take long.
# Both must give the same views. Every release's sessions complete after the update, and those of the oldest and the
# newest release also after the restore.

use strict;
use warnings;

use FindBin;
use lib "$FindBin::RealBin/lib";

use Catalogue qw(catalogue differences);
use Consortium;
use Digest::SHA qw(hmac_sha256_hex sha256);
use Dump;
use FederatedTest::Connection;
use FederatedTest::Http;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Releases;
use Test::More;
use Time::HiRes qw(usleep);

plan skip_all => 'the released versions are not here' unless $ENV{FEDERATED_RELEASES};

my $update = 'ALTER EXTENSION federated UPDATE';
my ($from, $old, $fed, $before);    # the version, the consortium, its server, and the catalogue that the version has made
my %wanted;    # the catalogue of a new installation by schema, and its roles
my @releases = Releases::installed();
my %is_live = map { $_ => 1 } @releases[ 0, -1 ];

sub version { return $fed->sql("SELECT extversion FROM pg_extension WHERE extname = 'federated'") }

# Differences from that catalogue, apart from rows.
sub changes { return grep { !/: row \d+$/m } differences(catalogue($fed->{admin}), $before) }

# Returns the extension's roles, each with the roles that it is a member of.
sub roles
{
	return $fed->sql(q{SELECT r.rolname, ARRAY(SELECT m.roleid::regrole::text FROM pg_auth_members m
		WHERE m.member = r.oid ORDER BY 1) FROM pg_roles r WHERE starts_with(r.rolname, 'federated_') ORDER BY 1});
}

sub hand_in
{
	my ($island, $when) = @_;
	my $task = $fed->island($island)->task($old->session('trained'));
	return is($fed->island($island)->perform($task)->{status}, 'accepted', "$from: an Island hands in an update $when");
}

# The new version is installed, but the server still runs.
sub update_too_early
{
	my $path = $fed->sql("SELECT target FROM pg_extension_update_paths('federated')
		WHERE source = '$from' AND path LIKE '%-tables--%'");
	my $hasty = FederatedTest::Connection->new($fed->node);
	$hasty->query("$update TO '$path'");
	like($hasty->error, qr/HINT:  Restart the server/, "$from: an update before the restart is refused");
	return;
}

# The new library with the extension of the released version.
sub run_old_extension
{
	my $new = $fed->sql("SELECT default_version FROM pg_available_extensions WHERE name = 'federated'");

	isnt($new, $from, "there is an update from $from to $new");
	ok($fed->wait_for("state = 'version_mismatch' FROM federated.worker_status()"), "$from: before the update the worker idles");
	like($fed->sql('SELECT * FROM federated.health() WHERE NOT ok'), qr/\Q$update\E/, "$from: and health() says what to do");
	is($fed->sql("SELECT count(fmgr_c_validator(oid)) FROM pg_proc WHERE probin = '\$libdir/federated'"),
		$fed->sql("SELECT count(*) FROM pg_proc WHERE probin = '\$libdir/federated'"), "$from: every function finds its code in the library");
	is_deeply([ $old->lost_models ], [], "$from: models are exported as before");
	hand_in(1, 'before the update');
	is_deeply([ changes() ], [], "$from: nothing of the extension has changed");
	return $new;
}

# An update passes through a version that has the new tables, but still the old functions.
sub stop_halfway
{
	my ($new) = @_;
	for my $setting ('RESET ALL', 'SET session_replication_role = replica')
	{
		my $halfway = FederatedTest::Connection->new($fed->node);
		$halfway->sql($setting);
		$halfway->query("$update TO '$new-tables'");
		like($halfway->error, qr/HINT:  Run $update without a version/, "$from: an update cannot stop halfway");
		is_deeply([ version(), changes() ], [$from], "$from: and the attempt changes nothing");
	}
	ok(defined $fed->{admin}->query("BEGIN; SET CONSTRAINTS ALL IMMEDIATE; $update; ROLLBACK"),
		"$from: immediate constraints do not stop a whole update");
	return;
}

# At the middle command and at the very last one.
sub fail_update
{
	$fed->sql(<<'SQL');
CREATE SEQUENCE commands;
CREATE FUNCTION fail_late() RETURNS event_trigger LANGUAGE plpgsql AS $$
BEGIN
	IF nextval('public.commands') = current_setting('test.fail_at', true)::bigint THEN RAISE EXCEPTION 'the power fails'; END IF;
END $$;
CREATE EVENT TRIGGER fail_late ON ddl_command_end EXECUTE FUNCTION fail_late();
SQL
	$fed->sql("BEGIN; $update; ROLLBACK");
	my $commands = $fed->sql("SELECT nextval('commands') - 1");
	cmp_ok($commands, '>', 1, "$from: an update has $commands commands");
	for my $last (int($commands / 2), $commands)
	{
		my $failing = FederatedTest::Connection->new($fed->node);
		$failing->sql("SET test.fail_at = $last; SELECT setval('commands', 1, false)");
		is($failing->query($update), undef, "$from: an update fails at command $last");
		like($failing->error, qr/the power fails/, "$from: for our reason");
		is_deeply([ version(), changes() ], [$from], "$from: and leaves everything as it was");
	}
	hand_in(2, 'after that');
	$fed->sql('DROP EVENT TRIGGER fail_late; DROP FUNCTION fail_late(); DROP SEQUENCE commands');
	return;
}

sub update
{
	my ($new) = @_;
	$fed->sql('BEGIN');
	$old->remember_rows;
	# As a later session did before 0.4.0. The update restores the published evaluation, or this row counts as lost.
	$fed->sql(q{UPDATE federated.model_versions SET metrics = '{"accuracy": 0.001}'
		WHERE id = (SELECT result_version_id FROM federated.sessions WHERE id = '} . $old->session('finished') . q{')})
	  unless $old->has('0.4.0');
	$fed->sql($update);
	is_deeply([ $old->lost_rows ], [], "$from: every stored row is still there");
	# After the commit, the worker goes on with the sessions.
	$old->{views} = $old->views;
	$fed->sql('COMMIT');
	is(version(), $new, "$from: the extension is updated to $new");
	ok($old->revoke_grants, "$from: privileges of other roles are kept");
	return;
}

# While an Island calls: it has to go on with functions that were not there when its call began.
sub update_beside_island
{
	my ($elsewhere) = @_;
	my $real = FederatedTest::Processes->new($fed);
	$elsewhere->sql(q{GRANT USAGE ON SCHEMA learning TO island_1; SELECT learning.federated_register_island('island-1', role_name => 'island_1')});
	# From 0.12.0 on, fed refuses a coordinator that is older than itself.
	local $ENV{PATH} = Releases::folder($old->has('0.12.0') ? $from : '0.11.0') . "/bin:$ENV{PATH}";
	$real->run(1, '--dsn', 'dbname=elsewhere', '--train', 'true');
	$real->wait_for_log(1, qr/ready/);
	$elsewhere->sql("BEGIN; $update");
	ok($fed->wait_for(q{count(*) > 0 FROM pg_stat_activity WHERE datname = 'elsewhere' AND usename = 'island_1' AND cardinality(pg_blocking_pids(pid)) > 0}),
		"$from: an Island calls during an update");
	$elsewhere->sql('COMMIT; CREATE TEMP TABLE update_end AS SELECT clock_timestamp() AS at');
	my $tries = 100 * $PostgreSQL::Test::Utils::timeout_default;
	usleep(10_000) while $elsewhere->sql('SELECT max(last_seen) > (SELECT at FROM update_end) FROM federated.heartbeats') ne 't' && $tries-- > 0;
	ok($tries > 0, "$from: and goes on after it") or diag($real->log_of(1));
	$real->end('TERM', 1);
	$elsewhere->sql(q{SELECT learning.federated_remove_island('island-1'); REVOKE USAGE ON SCHEMA learning FROM island_1});
	return;
}

sub read_new_catalogues
{
	my $fresh = Consortium::install($fed->node, 'fresh', 'public');

	%wanted = (public => catalogue($fresh), learning => catalogue(Consortium::install($fed->node, 'anew', 'learning')));
	$wanted{roles} = roles();
	$fresh->sql(q{BEGIN; COMMENT ON TABLE federated.sessions IS 'x';
		ALTER TABLE federated.rounds ALTER extensions SET DEFAULT 7;
		REVOKE SELECT ON federated.islands FROM federated_viewer; ALTER FUNCTION federated.health() COST 7;
		DELETE FROM federated.algorithms});
	cmp_ok(scalar(differences(catalogue($fresh), $wanted{public})), '>=', 5, 'five differences would be found');
	return;
}

# A call with a literal resolves to the overload, so the update extends the analyst's grant to it.
sub check_and_revoke_overload
{
	my @functions = ('federated_session(federated.session_ref)', 'federated.session_ref_in(cstring)',
		'federated.session_ref_out(federated.session_ref)', 'federated.session_ref_id(federated.session_ref)');
	for my $function (@functions)
	{
		is($fed->sql("SELECT has_function_privilege('analyst', '$function', 'EXECUTE')"),
			't', "$from: a grant extends to $function");
		$fed->sql("REVOKE ALL ON FUNCTION $function FROM analyst");
	}
	return;
}

# Of a database that was used.
sub compare_catalogues
{
	my $roles = roles();
	read_new_catalogues() unless %wanted;
	is($roles, $wanted{roles}, "$from: the update has made all roles");
	check_and_revoke_overload();
	my @differences = differences(catalogue($fed->{admin}), $wanted{public});
	is(scalar @differences, 0, "$from: its catalogue is that of a new installation") or diag(join "\n", @differences);
	return;
}

# Nothing was ever stored in the database that has the extension in another schema.
sub update_other_schema
{
	my $elsewhere = FederatedTest::Connection->new($fed->node, undef, 'elsewhere');
	update_beside_island($elsewhere);
	is_deeply([ differences(catalogue($elsewhere), $wanted{learning}) ], [],
		"$from: and so is that of an extension in another schema");
	$elsewhere->close;
	return;
}

sub go_on
{
	$old->keeps_data($from);
	ok($fed->wait_for("worker_pid IS NOT NULL AND state <> 'version_mismatch' FROM federated.worker_status()"), "$from: the worker is back");
	$old->completes($from, $old->running);
	$old->completes_region($from) if $old->session('region');
	$old->completes_uploads($from);
	is($fed->sql('SELECT bool_and(ok) FROM federated_verify_events()'), 't', "$from: the chains of events are whole");
	is_deeply([ grep { /^\S+ 1 train/ } $old->host(4)->trained ], [ $old->session('open') . ' 1 train' ],
		"$from: a host sends what it had trained before, and does not train again");
	return;
}

sub use_tokens
{
	my $http = FederatedTest::Http->new($fed);
	is($http->bearer($old->{tokens}{alice})->list('sessions')->{status}, 200, "$from: a token counts");
	is($http->bearer($old->{tokens}{'island-1'})->post('heartbeat', {})->{json}{host_id}, 'island-1', "$from: and so does an Island's");
	my ($jti, $nonce) = ($fed->sql(q{SELECT jti FROM federated.tokens WHERE host_id = 'island-1'}), '0' x 64);
	is($http->anybody->post('coordinator_proof', { jti => $jti, nonce => $nonce })->{json}{mac},
		hmac_sha256_hex("coordinator\n$nonce\n\n", sha256($old->{tokens}{'island-1'})), "$from: the coordinator can prove that it issued it");
	is($http->bearer($old->{tokens}{invitation})->post('enroll', {})->{status}, 201, "$from: and an invitation");
	if (my $token = $old->{tokens}{phone})
	{
		is($http->bearer($token)->post('heartbeat', {})->{json}{host_id}, 'acme.phone', "$from: and a device token");
		is($http->bearer($token)->post('renew_token', {})->{status}, 403, "$from: which still cannot renew itself");
	}
	like($old->receive_webhook, qr/"event" : "session_paused"/, "$from: an event that waited is sent, signed with the secret of then");
	$http->stop;
	return;
}

for my $release (@releases)
{
	$from = $release;
	$old = Consortium->new("from-$from", Releases::folder($from) . '/bin');
	$fed = $old->fed;
	$before = catalogue($fed->{admin});

	update_too_early();
	Dump::dump_and_leave($from, $old);
	$old->return_home;
	my $new = run_old_extension();
	# The oldest release's script has the commands of all later ones.
	fail_update() if $release eq $releases[0];
	stop_halfway($new) if $is_live{$from};
	update($new);
	compare_catalogues();
	update_other_schema() if $is_live{$from};
	go_on();
	use_tokens();
	unlike(slurp_file($fed->node->logfile), qr/PANIC|terminated by signal/, "$from: no process has crashed");
	$old->end;
	Dump::check("restored-$from", $old, $wanted{public}, $is_live{$from});
}
done_testing();
