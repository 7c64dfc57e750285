# An Island's transaction that is prepared and forgotten holds its round. Nobody can end it but a person, who is told.

use strict;
use warnings;

use FederatedTest;
use PostgreSQL::Test::Utils;
use Test::More;

my $fed = FederatedTest->new('main', conf => 'max_prepared_transactions = 1');
my $session = $fed->start_session($fed->new_workload, 1);
my @task = $fed->tasks($session, 1);

$fed->sql("UPDATE federated.sessions SET retry_after = 'infinity'; UPDATE federated.rounds SET deadline = now() - interval '1 minute'");
$fed->island($_)->perform($task[ $_ - 1 ]) for 2, 3;
$fed->island(1)->sql('BEGIN');
$fed->island(1)->perform($task[0]);
$fed->island(1)->sql("PREPARE TRANSACTION 'forgotten'");
$fed->sql('UPDATE federated.sessions SET retry_after = NULL; SELECT federated.wake_worker()');

ok($fed->wait_for(q{last_error ~ 'is waiting for prepared transaction "forgotten"' FROM federated.session_list}), 'the session names the transaction');
is($fed->sql(q{SELECT ok FROM federated.health() WHERE "check" = 'sessions'}), 'f', 'and health() points to it');
$fed->sql("COMMIT PREPARED 'forgotten'");
$fed->play($session);
is($fed->status($session), 'completed', 'after its commit the session completes');
is($fed->events($session, 'participant_dropped'), 0, 'with its update');

done_testing();
