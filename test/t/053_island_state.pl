# What belongs to one Island alone: its state directory, and the updates in it.
use strict;
use warnings;

use FederatedTest;
use FederatedTest::Processes;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('state', islands => 0, conf => "federated.update_durability = unlogged");
$fed->add_island($_) for 1 .. 2;
my $real = FederatedTest::Processes->new($fed);
my $workload = $fed->new_workload;
my $shared = $real->state_of('shared');

# A trainer that learns nothing and counts how often it was asked to.
my @train = ('--train', 'cp "$FED_MODEL" "$FED_UPDATE"; echo \'{"num_samples": 10}\' > "$FED_RESULT";'
	  . ' [ ! -s "$FED_UPDATE" ] || echo "$FED_HOST_ID" >>"' . $fed->node->basedir . '/trained"');
my @here = (@train, '--state-dir', $shared);
sub trained { return slurp_file($fed->node->basedir . '/trained'); }

# Two at the same time: the second would send, or throw away, what the first has kept.
$real->run(1, @here);
$real->wait_for_log(1, qr/ready/);
my $first = $real->pid(1);
$real->run(2, @here);
is($real->wait_for_end(2), 4, 'a second Island does not start in the same state directory');
like($real->log_of(2), qr/state directory "\Q$shared\E" is in use by process $first \(Island "island-1"\)/, 'and says who has it');

# What cannot be written is noticed before there is a task.
my $journal = $fed->node->basedir . '/missing/journal';
$real->run(2, @train, '--journal', $journal);
is($real->wait_for_end(2), 1, 'an Island does not start without its journal');
like($real->log_of(2), qr/could not write the journal "\Q$journal\E": No such file/, 'and says why');

# One after the other: Island 1 has sent its update, the server loses it in a crash and asks again.
my $session = $fed->start_session($workload, 1, min_participants => 2);
$fed->wait_for("count(*) = 1 FROM federated.updates WHERE state = 'accepted'");
$real->end('KILL', 1);
my $server = $fed->sql("SELECT system_identifier || '/' || database_oid FROM federated.cluster_identity()");
like(slurp_file("$shared/spool.json"), qr/"host_id": "island-1",\s*"server": "\Q$server\E"/, 'a kept update says whose it is');
$fed->node->stop('immediate');
$fed->node->start;
$real->run(2, @here);
ok($real->wait_for_log(2, qr/discarding the unsent update in .*: it belongs to Island "island-1"/), 'an Island does not send what another one has kept');
$real->run(1, @train);
ok($fed->wait_for_status($session, 'completed'), 'the session completes');
like(trained(), qr/^island-1\nisland-2\nisland-1\n/, 'with an update of each');
$real->end('TERM', 1, 2);

$fed->disconnect; # from the server before its crash

# Names as long as they may be, in letters that take more than a byte.
my ($one) = $fed->islands;
my $long = "\xd0\x96" x 200;
my $named = $fed->new_workload($one);
$fed->sql("UPDATE federated.workloads SET name = '$long' WHERE id = $named");

# Killed between the server's answer and the note of it: what its trainer keeps counts all the same.
my $keeps = 'cat "$FED_STATE/note" >&2; echo "written in round $FED_ROUND" >"$FED_STATE_NEXT/note"; ' . $train[1];
$session = $fed->start_session($named, 2, min_participants => 1);
$fed->sql("UPDATE federated.sessions SET name = '$long' WHERE id = '$session'");
$fed->wait_for_round($session, 1);
my $holder = $fed->hold_session($session);
$real->run(1, '--train', $keeps, '--journal', $fed->node->basedir . '/journal');
ok($real->wait_for_log(1, qr/^\S+ fed: $long round 1: accepted/m), 'long names do no harm');
$real->end('KILL', 1);
my $kept = $real->state_of(1) . "/trainer/$session/" . $fed->sql("SELECT id FROM federated.rounds WHERE session_id = '$session'");
ok(rename($kept, "$kept.next"), 'an Island was killed before it noted that its update was accepted');
$real->run(1, '--train', $keeps);
$holder->close;
ok($fed->wait_for_status($session, 'completed'), 'it goes on');
like($real->log_of(1), qr/^written in round 1$/m, 'with what its trainer has kept');
$real->end('TERM', 1);

# A host may have a program for each workload: none does the tasks of another one.
my @sessions = map { $fed->start_session($fed->new_workload($one), 1, min_participants => 1) } 1 .. 2;
my @names = map { $fed->sql("SELECT w.name FROM federated.workloads w JOIN federated.sessions s ON s.workload_id = w.id WHERE s.id = '$_'") } @sessions;
$real->run(1, @train, '--only', $names[1]);
ok($fed->wait_for_status($sessions[1], 'completed'), 'an Island does the tasks of one workload');
is($fed->sql("SELECT count(*) FROM federated.tasks t JOIN federated.rounds r ON r.id = t.round_id WHERE r.session_id = '$sessions[0]' AND t.fetched_at IS NOT NULL"),
	0, 'and leaves those of the other one');
is($fed->sql('SELECT workload FROM federated.island_processes WHERE is_tracked'), $names[1],
	'its heartbeats name its workload');
$real->end('TERM', 1);
$real->run(1, @train, '--only', $fed->sql("SELECT workload_id FROM federated.sessions WHERE id = '$sessions[0]'"));
ok($fed->wait_for_status($sessions[0], 'completed'), 'to the program that is for them, by the id of the workload');
$real->end('TERM', 1);

# macOS writes an accent as a character of its own, other systems as a part of its letter.
my $apart = $fed->new_workload($one);
$fed->sql("UPDATE federated.workloads SET name = 'Gro\xcc\x88\xc3\x9fe' WHERE id = $apart");
$session = $fed->start_session($apart, 1, min_participants => 1);
$real->run(1, @train, '--only', "Gr\xc3\xb6\xc3\x9fe");
ok($fed->wait_for_status($session, 'completed'), 'a name is the same however its accents are written');
$real->end('TERM', 1);

# Somebody else can take the name of a workload that is deleted.
my $consents = q{SELECT count(*) FROM federated.consents c JOIN federated.workloads w ON w.id = c.workload_id WHERE w.name = 'triage'};
my $first_of_name = $fed->sql(q{SELECT federated_create_workload('triage')});
$real->run(1, @train, '--accept', 'triage');
ok($fed->wait_for("($consents) = 1"), 'a workload is accepted by its name');
$fed->sql("SELECT federated_delete_workload($first_of_name)");
my $second_of_name = $fed->sql(q{SELECT federated_create_workload('triage')});
ok($real->wait_for_log(1, qr/workload "triage" was replaced by a new one with the same name; to accept the new one, use --accept $second_of_name/),
	'another one of that name is not, which is said');
$real->end('TERM', 1);
$real->run(1, @train, '--accept', 'triage', '--exit-when-done');
$real->wait_for_log(1, qr/(use --accept $second_of_name\b.*){2}/s);
is($fed->sql($consents), 0, 'also after a restart');
$real->end('TERM', 1);
$real->run(1, @train, '--accept', $second_of_name);
ok($fed->wait_for("($consents) = 1"), 'until its owner accepts that one');
$real->end('TERM', 1);

# A disk that is full when the trainer ends. It is a file system that the Island alone sees.
my $small = $real->state_of('small');
mkdir $small;

sub run_on_disk_of
{
	my ($size, $trainer) = @_;
	local $real->{inside} = [ 'unshare', '--user', '--map-root-user', '--mount', 'sh', '-c',
		qq(mount -t tmpfs -o size=$size none "$small" && exec "\$\@"), 'sh' ];
	$real->run(1, '--state-dir', $small, '--train', $trainer);
	return;
}

SKIP:
{
	skip 'this user may not mount anything', 2 if system("unshare --user --map-root-user --mount mount -t tmpfs none $small 2>&1") != 0;
	$fed->{parameters} = 500_000;
	run_on_disk_of('8m', "$train[1]; cat /dev/zero >'$small/of-others' 2>/dev/null; true");
	$session = $fed->start_session($fed->new_workload($one), 1, min_participants => 1);
	ok($fed->wait_for_status($session, 'completed'), 'a result has its room, whatever others have written meanwhile');
	$real->end('TERM', 1);
	run_on_disk_of('3m', $train[1]);
	$session = $fed->start_session($fed->new_workload($one), 1, min_participants => 1);
	ok($real->wait_for_log(1, qr/not enough disk space in "\Q$small\E\/work" for the result \(3 MB\)/), 'if there is none, that is said before');
	$real->end('TERM', 1);
}
$fed->node->stop;

done_testing();
