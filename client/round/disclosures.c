/*
 * disclosures.c
 *		Lists each kind of content that an Island can send, and what each safeguard does to it.
 *
 * A new content needs a line in the matrix and a description below it. A new safeguard needs a cell in every line.
 * The build fails if any of them is missing.
 *
 * The column HIDES_LABELS marks the contents from which an Island's exact label counts can be computed. That includes
 * metrics: majority_accuracy is the share of a label, and so is the accuracy of a model that predicts only one.
 */
#include "round/disclosures.h"

#define _ FED_ALLOW
#define M FED_MASK
#define O FED_OMIT
#define D FED_DECLINE
#define CELLS(a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r) {a, b, c, d, e, f, g, h, i, j, k, l, m, n, o, p, q, r}

_Static_assert(FED_SAFEGUARDS == 18, "CELLS needs one argument for each safeguard");

/*
 *                                  LACKS_NOISE
 *                                  |  VALIDATE_ONLY
 *                                  |  |  UNSHARED
 *                                  |  |  |  BEFORE_SHARE
 *                                  |  |  |  |  RECORD_PRIVACY
 *                                  |  |  |  |  |  DEMANDS_NOISE
 *                                  |  |  |  |  |  |  POLICY_HIDES
 *                                  |  |  |  |  |  |  |  SESSION_HIDES
 *                                  |  |  |  |  |  |  |  |  MASKED_METRICS
 *                                  |  |  |  |  |  |  |  |  |  NO_METRICS
 *                                  |  |  |  |  |  |  |  |  |  |  UNLISTED
 *                                  |  |  |  |  |  |  |  |  |  |  |  PRIVATE_ERRORS
 *                                  |  |  |  |  |  |  |  |  |  |  |  |  SMALL_CELL
 *                                  |  |  |  |  |  |  |  |  |  |  |  |  |  UNADJUSTED
 *                                  |  |  |  |  |  |  |  |  |  |  |  |  |  |  HIDES_LABELS
 *                                  |  |  |  |  |  |  |  |  |  |  |  |  |  |  |  ANY_NOISE
 *                                  |  |  |  |  |  |  |  |  |  |  |  |  |  |  |  |  FEW_PERSONS
 *                                  |  |  |  |  |  |  |  |  |  |  |  |  |  |  |  |  |  NOT_AGREED
 */
#define FOR_weights           CELLS(D, D, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, D)
#define FOR_hessian           CELLS(D, D, _, _, D, _, M, _, _, _, _, _, D, _, D, _, _, D)
#define FOR_adjusted_sums     CELLS(D, D, _, _, D, _, M, _, _, _, _, _, D, D, D, _, _, D)
#define FOR_residual_sums     CELLS(D, D, _, _, D, _, M, _, _, _, _, _, D, D, D, _, _, D)
#define FOR_class_means       CELLS(D, D, _, _, D, _, M, _, _, _, _, _, _, _, D, _, _, D)
#define FOR_samples           CELLS(D, _, _, _, O, _, M, O, _, _, _, _, _, _, _, _, _, _)
#define FOR_steps             CELLS(D, O, _, _, _, _, M, _, _, _, O, _, _, _, _, _, _, O)
#define FOR_settings          CELLS(D, O, _, _, O, _, _, _, _, _, O, _, _, _, _, _, _, O)
#define FOR_training_metrics  CELLS(D, O, _, _, O, _, _, _, M, O, O, _, _, _, O, _, _, O)
#define FOR_metrics           CELLS(D, _, _, _, O, _, _, _, M, O, O, _, _, _, O, _, _, O)
#define FOR_answer_scores     CELLS(D, _, _, _, O, _, _, _, M, O, O, _, _, _, _, _, _, O)
#define FOR_evaluated         CELLS(D, _, _, _, O, _, M, O, M, O, O, _, _, _, _, _, _, O)
#define FOR_counts            CELLS(D, _, O, O, O, O, M, O, M, O, O, _, _, _, O, _, _, O)
#define FOR_task_scores       CELLS(D, O, O, O, O, O, M, O, M, O, O, _, _, _, O, O, O, O)
#define FOR_calibration       CELLS(D, D, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, D)
#define FOR_noisy_accuracy    CELLS(D, _, _, _, _, _, _, _, M, O, O, _, _, _, O, _, _, O)
#define FOR_noisy_evaluated   CELLS(D, _, _, _, _, _, M, O, M, O, O, _, _, _, _, _, _, O)
#define FOR_validation        CELLS(D, _, D, D, D, D, _, _, M, D, _, _, _, _, _, _, _, D)
#define FOR_folds             CELLS(D, D, D, D, D, D, _, _, M, D, _, _, _, _, _, _, _, D)
#define FOR_site_results      CELLS(D, _, D, D, D, D, _, _, D, D, _, _, _, _, _, _, _, D)
#define FOR_row_counts        CELLS(_, _, _, _, O, _, O, _, _, _, _, _, _, _, _, _, _, O)
#define FOR_labels            CELLS(_, _, O, _, O, O, O, _, _, _, _, _, _, _, _, _, _, O)
#define FOR_missing           CELLS(_, _, O, O, O, O, O, _, _, _, _, _, _, _, _, _, _, O)
#define FOR_round_time        CELLS(_, _, _, _, O, _, _, _, _, _, _, _, _, _, _, _, _, O)
#define FOR_tenant_count      CELLS(_, _, _, _, O, _, _, _, _, _, _, _, _, _, _, _, _, O)
#define FOR_test_size         CELLS(_, O, O, O, O, O, O, _, _, O, O, _, _, _, _, O, _, O)
#define FOR_conditions        CELLS(_, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, O)
#define FOR_pseudonyms        CELLS(_, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, D)
#define FOR_reason            CELLS(_, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _, _)
#define FOR_trainer_error     CELLS(_, _, _, _, O, _, _, _, _, _, _, O, _, _, _, _, _, O)

#define CONTENT(name) #name, FOR_##name

#define IN_ROUNDS "in each round"
#define IN_EVALUATIONS "in each evaluation"
#define IN_TESTS "at the end of a session without noise"
#define AT_THE_END "at the end of a session with epsilon"
#define IN_VALIDATIONS "in a validation"
#define AT_CONSENT "when you agree or switch to another file"
#define AS_NEEDED "as needed"

#define NOT_AGREED "the site has not agreed to send what this task needs"

const FedDisclosure fed_disclosures[] = {
	{
		CONTENT(weights), FED_AS_UPDATE, {"holds.weights"},
		IN_ROUNDS, "weights",
		.refusal = NOT_AGREED,
	},
	{
		CONTENT(hessian), FED_AS_UPDATE, {"holds.hessian"},
		IN_ROUNDS, "a regression's gradient and Hessian",
		.note = "They come with your loss and your numbers of rows, left-out rows and events. The Hessian is a"
		" cross-table of your rows by each pair of terms.",
		.refusal = NOT_AGREED, .includes = {"training_metrics", "row_counts"},
	},
	{
		CONTENT(adjusted_sums), FED_AS_UPDATE, {"holds.adjusted_sums"},
		IN_ROUNDS, "sums that adjust for site",
		.note = "They are the gradient and Hessian around your own intercept, and your number of groups. The two fits"
		" together can reveal each site's means, even with secure aggregation, above all among few sites.",
		.refusal = NOT_AGREED,
	},
	{
		CONTENT(residual_sums), FED_AS_UPDATE, {"holds.residual_sums"},
		IN_ROUNDS, "residual sums at the final estimate",
		.note = "They give robust errors and, weighted by log time, the test of proportional hazards. They are withheld"
		" if fewer persons than --min-class-rows have some class and outcome.",
		.refusal = NOT_AGREED,
	},
	{
		CONTENT(class_means), FED_AS_UPDATE, {"holds.class_means"},
		IN_ROUNDS, "the mean embedding of each label in the first round",
		.note = "It comes with each label's proportion and the embeddings' covariance. The mean of a few examples"
		" reveals much of their content.",
		.refusal = NOT_AGREED,
	},
	{
		CONTENT(samples), FED_AS_COUNT, {"num_samples"},
		IN_ROUNDS, "the number of examples used",
		.refusal = NOT_AGREED,
	},
	{
		CONTENT(steps), FED_AS_METRIC, {"training.local_steps"},
		IN_ROUNDS, "the number of steps",
	},
	{
		CONTENT(settings), FED_AS_METRIC, {"training.lora_rank", "training.local_momentum"},
		IN_ROUNDS, "the adapter's rank",
	},
	{
		CONTENT(training_metrics), FED_AS_METRIC, {"training.*"},
		IN_ROUNDS, "the training loss",
	},
	{
		CONTENT(metrics), FED_AS_METRIC, {"evaluation.*"},
		IN_EVALUATIONS, "metrics",
	},
	{
		CONTENT(answer_scores), FED_AS_METRIC, {"evaluation.token_accuracy", "evaluation.exact_match"},
		IN_EVALUATIONS, "token accuracy and exact matches",
	},
	{
		CONTENT(evaluated), FED_AS_METRIC, {"evaluation.num_examples"},
		IN_EVALUATIONS, "the number of evaluated examples",
	},
	{
		CONTENT(counts), FED_AS_METRIC, {"sums"},
		IN_EVALUATIONS, "counts or sums that can reveal single rows",
		.note = "Each evaluation sends counts by outcome and predicted risk, or sums of targets and errors. Counts"
		" can reveal single rows. Without secure aggregation, small risk bands are merged, with no guarantee."
		" Your accuracy, AUC and other metrics can be computed from them, even if a policy withholds these.",
		.share = "counts", .includes = {"metrics", "evaluated"},
	},
	{
		CONTENT(task_scores), FED_AS_METRIC, {"scores"},
		IN_TESTS, "the scores of generated answers",
		.note = "The result and the current version each answer up to 200 of your held-out and test rows, unredacted."
		" You send only sums: of rows, of exact answers or ROUGE-L, of wins and losses between the two, of the errors"
		" in each field that the workload names and in all others together, and of the squares by person that an"
		" interval needs. With fewer than ten persons, you send none. Without secure aggregation, you omit a field that"
		" fewer than five persons have. Without a declared task, the last answers of conversations are scored, with"
		" sums for each kind of answer that five persons have.",
		.share = "counts",
	},
	{
		CONTENT(calibration), FED_AS_UPDATE, {"holds.calibration"},
		AT_THE_END, "noisy counts by predicted risk and outcome",
		.note = "They replace the last round's weights, and are within epsilon.",
		.refusal = NOT_AGREED,
	},
	{
		CONTENT(noisy_accuracy), FED_AS_METRIC, {"noisy.accuracy"},
		AT_THE_END, "the noisy held-out accuracy",
	},
	{
		CONTENT(noisy_evaluated), FED_AS_METRIC, {"noisy.num_examples"},
		AT_THE_END, "the noisy size of the held-out set",
	},
	{
		CONTENT(validation), FED_AS_METRIC, {"holds.validation"},
		IN_VALIDATIONS, "an evaluation on all your rows",
		.note = "Sessions may evaluate models on all your rows. Repeated evaluation is a way to query them, so you"
		" evaluate a version only once, unless your data change.",
		.share = "validation", .refusal = FED_REASON_NO_VALIDATION,
	},
	{
		CONTENT(folds), FED_AS_METRIC, {"holds.folds"},
		IN_VALIDATIONS, "the updates of a cross-validation",
		.note = "Sessions may also cross-validate models on all your rows.",
		.share = "validation", .refusal = FED_REASON_NO_VALIDATION,
	},
	{
		CONTENT(site_results), FED_IN_THE_OPEN, {"holds.site_results"},
		IN_VALIDATIONS, "results that reports show under your name",
		.note = "Validation may send your results without secure aggregation, and study reports name you.",
		.share = "site-results", .refusal = "the site has agreed to validation only with secure aggregation",
	},
	{
		/* A first round's extra time is mostly that of embedding each row, so it stays wherever their number does. */
		CONTENT(row_counts), FED_IN_THE_OPEN,
		{"summary.examples", "summary.left_out", "summary.samples", "summary.startup_seconds"},
		AT_CONSENT, "the numbers of examples and left-out rows",
		.is_total = true,
	},
	{
		CONTENT(labels), FED_IN_THE_OPEN, {"summary.labels"},
		AT_CONSENT, "the name and count of each label",
		.note = "Your label counts are sent for study reports.",
		.share = "cohort", .is_total = true,
	},
	{
		CONTENT(missing), FED_IN_THE_OPEN, {"summary.missing"},
		AT_CONSENT, "missing cells by column",
		.note = "Your missing cells are counted by column.",
		.share = "cohort", .is_total = true,
	},
	{
		CONTENT(round_time), FED_IN_THE_OPEN, {"summary.seconds_a_round"},
		AT_CONSENT, "the time of a round",
		.is_total = true,
	},
	{
		CONTENT(tenant_count), FED_IN_THE_OPEN, {"summary.tenants"},
		AT_CONSENT, "the number of tenants",
		.is_total = true,
	},
	{
		CONTENT(test_size), FED_IN_THE_OPEN, {"summary.test_persons", "summary.test_seconds"},
		AS_NEEDED, "the size and time of your test",
		.note = "The size and time of your test are sent again whenever your rows change them.",
		.share = "counts", .is_total = true,
	},
	{
		CONTENT(conditions), FED_IN_THE_OPEN, {"conditions"},
		AS_NEEDED, "your limits and required protections",
	},
	{
		CONTENT(pseudonyms), FED_IN_THE_OPEN, {"pseudonym"},
		AS_NEEDED, "tenants' pseudonyms",
		.refusal = NOT_AGREED,
	},
	{
		CONTENT(reason), FED_IN_THE_OPEN, {"reason", "summary.declines"},
		AS_NEEDED, "the reason for declining a task",
	},
	{
		CONTENT(trainer_error), FED_IN_THE_OPEN, {"trainer_error"},
		AS_NEEDED, "the trainer's error message",
		.note = "It can quote your data, and is sent only with share_trainer_errors in your policy.",
	},
	{0}
};
