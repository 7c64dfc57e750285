# Plays the sessions of a study as sites of version 0.5.0 do: a regression, its cross-validation, and an external
# validation. Islands 1 and 2 train, and Island 3 only evaluates.

package Study;

use strict;
use warnings;

use JSON::PP;

# A regression's tensor has two rows. With two terms, each has this many fields.
use constant FIELDS => 303;

# Returns the metrics and sums of a confusion matrix. The model predicts 0.2 or 0.8, which are bins 208 and 303.
sub evaluation
{
	my ($tp, $fn, $fp, $tn) = @_;
	my %sums = (100 => 1, 101 => 2, 102 => 1, 526 => $tn, 527 => $fn, 716 => $fp, 717 => $tp);

	@sums{ 104 .. 109 } = ($tn + $fp, $tn + $fn, $tn, $tp + $fn, $tp + $fp, $tp);
	for ([ $tp, 1, 1 ], [ $fn, 1, 0 ], [ $fp, 0, 1 ], [ $tn, 0, 0 ])
	{
		my ($rows, $actual, $predicted) = @$_;
		my @loss_and_correct = $actual == $predicted ? (0.223, 1) : (1.609, 0);
		my @features = (1, 1, @loss_and_correct, $actual, $predicted, $actual * $predicted, $predicted ? 0.8 : 0.2);
		for my $i (0 .. 7) { $sums{ 10 * $i + $_ } += $rows * $features[$i] * $features[$_] for $i .. 7 }
	}
	return encode_json({ evaluation => { loss => 0.5, num_examples => $tp + $fn + $fp + $tn }, sums => \%sums });
}

# Returns an Island's report for a session of one round, whose result is significantly more accurate than its base.
sub clear_gain
{
	my ($task) = @_;
	return encode_json({ evaluation => { accuracy => $task->{kind} eq 'train' ? 0.5 : 0.9, num_examples => 100 } });
}

# Returns an Island's report with the score of 20 persons: both versions are right for 8, and only the result for 10.
sub clear_score
{
	my ($task) = @_;
	my %sums = (100 => 1, 76 => 1, 64 => 10, (map { $_ => 20 } 70 .. 72), (map { $_ => 18 } 73 .. 75), map { $_ => 8 } 60 .. 63);
	my %report = (evaluation => { loss => $task->{kind} eq 'train' ? 1 : 0.9, num_examples => 20 });

	return encode_json({ %report, sums => $task->{score_against} ? \%sums : { 100 => 1 } });
}

# Returns the held-out metrics that fed ask --compare --record stores.
sub creator_test
{
	my %figures = (rouge_l => 0.22, rouge_l_low => 0.18, rouge_l_high => 0.27, compared_version => 1);
	my %difference = (rouge_l_difference => 0.11, rouge_l_difference_low => 0.07, rouge_l_difference_high => 0.16);
	return encode_json({ creator_test_rows => 100, %figures, %difference });
}

# Returns the metrics of a test of JSON answers, which say how many answers reach each probability and are right.
sub threshold_test
{
	my %figures = (creator_test_rows => 100, valid_json => 1);
	my %shares = (exact_match => 0.6, exact_match_difference => 0.3, map { ("threshold_${_}_right" => 0.8) } 50, 90);

	@figures{ $_, "${_}_low", "${_}_high" } = ($shares{$_}, $shares{$_} - 0.1, $shares{$_} + 0.1) for keys %shares;
	return encode_json({ %figures, compared_version => 1, threshold_50_rows => 70, threshold_90_rows => 40 });
}

# Returns the training of a chat workload whose declared answers are JSON.
sub json_task
{
	my $options = { inputs => [qw(text given)], target => 'order', system => 'Be brief.', max_length => 128 };
	my $answer = { kind => 'json', keys => [qw(town day)], json_inputs => ['given'] };
	return encode_json({ recipe => 'chat', recipe_revision => 2, options => $options, answer => $answer });
}

# Returns a site's update. The first round fills the first row. The second clears it, and has the converged fit.
sub update
{
	my ($round) = @_;
	my $row = sub { pack 'f<*', @_, (0) x (FIELDS - @_) };
	# round, status, sites, most sites, rows, events, rows left out, quantile
	my @counts = (2, 1, 2, 2, 160, 70, 3, 1.96);
	# for both terms: flags, estimates, their rounding errors, standard errors, logarithms of the p values
	my @results = (0, 0, -0.5, 0.75, 0, 0, 0.25, 0.3, -3.09, -4.39);

	return $round == 1 ? $row->(1) . $row->() : $row->(-1) . $row->(@counts, @results);
}

sub create_workload
{
	my ($fed) = @_;
	my $bytes = 2 * 4 * FIELDS;
	my $tensor = { dtype => 'F32', shape => [ 2, FIELDS ], data_offsets => [ 0, $bytes ] };
	my $model = unpack 'H*', pack('Q</a', encode_json({ running_mean => $tensor })) . "\0" x $bytes;
	my $design = { title => 'Odds of illness', ratio => 'odds ratio', terms => [ [ intercept => 1 ], [ age => 10 ] ] };
	my $options = { family => 'logistic', target => 'ill', design => $design };
	my $training = encode_json({ recipe => 'regression', options => $options });
	my $terms = { share => [qw(counts validation site-results cohort)], sum_slots => 1134 };
	my $data = { examples => 80, labels => { yes => 35, no => 45 }, missing => { age => 2 }, terms => $terms };
	my $capabilities = encode_json({ data => { study => $data } });
	my $id = $fed->sql("SELECT federated_create_workload('study')");

	$fed->sql("SELECT federated_import_model($id, '\\x$model'), federated_set_training($id, '$training')");
	$fed->island($_)->sql("SELECT federated_accept_workload($id), federated_heartbeat('$capabilities')") for 1 .. 3;
	return $id;
}

# Runs a session to its end, and returns the number of its result.
sub run_session
{
	my ($fed, $workload, $rounds, $numbers, %config) = @_;
	my @islands = map { $fed->island($_) } @$numbers;
	my $fold = $config{validation} ? $config{validation}{fold} : 0;
	my $session = $fed->start_session($workload, $rounds, islands => [ map { "island-$_" } @$numbers ],
		min_participants => scalar @islands, max_participants => scalar @islands, %config);

	no warnings qw(once redefine);    ## no critic (ProhibitNoWarnings)
	local *FederatedTest::Island::update_bytes = sub { update($_[1]{round}) };
	local *FederatedTest::Island::metrics = sub {
		my ($island, $task) = @_;
		return $task->{kind} eq 'train' ? '{}' : evaluation(25, 4 + $fold, 5 * $island->{number}, 35);
	};
	$fed->play($session, @islands);
	$fed->status($session) eq 'completed' or die 'a session of the study has failed: ' . $fed->reason($session);
	return $fed->sql("SELECT federated_session('$session') ->> 'result_version'");
}

# Returns the id of the validated version.
sub play
{
	my ($fed) = @_;
	my $workload = create_workload($fed);
	my %run = (version => 0 + run_session($fed, $workload, 2, [ 1, 2 ]), run => 'first', parts => 2);

	run_session($fed, $workload, 2, [ 1, 2 ], base_version => '1', validation => { %run, fold => $_ }) for 1, 2;
	run_session($fed, $workload, 0, [3]);
	return $fed->sql("SELECT federated_find_version($workload)");
}

1;
