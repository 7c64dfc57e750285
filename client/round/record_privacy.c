/*
 * record_privacy.c
 *		Record-level differential privacy: the trainer runs DP-SGD, and fed keeps the budget.
 */
#include "round/record_privacy.h"

#include <inttypes.h>
#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "common/json.h"
#include "common/log.h"
#include "core/privacy/accountant.h"
#include "round/record_ledger.h"

#define OPTION "--record-privacy"
#define MAX_TERMS 65536

/* The site's budget has this delta whatever a workload chooses, and no workload has a larger one. */
#define SITE_DELTA 1e-5

/* The rounds that count towards each budget, if their data may overlap. Units of different kinds are never added. */
static const char *const of_workload[] = {"unit", "workload", NULL};
static const char *const of_island[] = {"unit", "workload", "host_id", NULL};
static const char *const of_site[] = {"unit", NULL};

static double
number(const json_t *object, const char *key)
{
	return json_number_value(json_object_get(object, key));
}

static bool
check_terms(json_t *terms, FedError *err)
{
	double		epsilon, site_epsilon, delta, rate, learning_rate, clip_norm;
	const char *unit, *ledger, *dataset, *workload, *by;
	int			steps;
	json_error_t why;

	if (json_unpack_ex(terms, &why, JSON_STRICT, "{s:F, s:F, s:s, s:F, s:i, s:F, s:F, s:s, s:F, s:s, s:s, s?s}", "epsilon", &epsilon, "delta", &delta,
					   "unit", &unit, "sampling_rate", &rate, "steps", &steps, "learning_rate", &learning_rate, "clip_norm", &clip_norm,
					   "ledger", &ledger, "site_epsilon", &site_epsilon, "dataset", &dataset, "workload", &workload, "by", &by) != 0)
		return fed_error_set(err, FED_ERR_USAGE, OPTION " is invalid: %s (required keys: \"ledger\" and all keys of the workload's"
							 " \"privacy\" object; optional keys: \"site_epsilon\", \"dataset\" and \"workload\")", why.text);
	return (epsilon > 0 && site_epsilon > 0 && delta > 0 && delta <= SITE_DELTA && rate > 0 && rate <= 1 && steps > 0 && learning_rate > 0 && clip_norm > 0) ||
		fed_error_set(err, FED_ERR_USAGE, "the numbers in " OPTION " must be above 0, \"delta\" at most 1e-5, and \"sampling_rate\" at most 1");
}

json_t *
fed_record_terms_of(const json_t *given, FedError *err)
{
	json_t	   *terms = json_deep_copy(given);
	json_t	   *defaults = json_pack("{s:f, s:s, s:s}", "site_epsilon", number(terms, "epsilon"), "dataset", "", "workload", "");

	json_object_update_missing(terms, defaults);
	json_decref(defaults);
	if (check_terms(terms, err))
		return terms;
	json_decref(terms);
	return NULL;
}

json_t *
fed_record_terms(const char *argument, FedError *err)
{
	char	   *text = fed_json_argument(OPTION, argument, MAX_TERMS, err);
	json_t	   *given = text == NULL ? NULL : fed_json_parse(text, OPTION, FED_ERR_USAGE, err);
	json_t	   *terms = given == NULL ? NULL : fed_record_terms_of(given, err);

	json_decref(given);
	free(text);
	return terms;
}

/*
 * The task as a line of the ledger. An evaluation has no steps, and the ledger decides its noise.
 * The workload's name is the site's own, because a new name from the coordinator would be a new budget.
 */
static json_t *
new_entry(const json_t *terms, const char *host_id, const FedTask *task, const FedLedger *ledger)
{
	char		time[FED_TIMESTAMP_LEN];
	json_t	   *entry;

	fed_timestamp(time);
	entry = json_pack("{s:s, s:s, s:s, s:s, s:I, s:O, s:O}", "time", time, "host_id", host_id, "workload", fed_json_text(terms, "workload"),
					  "session_id", task->session_id, "round", (json_int_t) task->round, "unit", json_object_get(terms, "unit"),
					  "dataset", json_object_get(terms, "dataset"));
	json_object_set(entry, "by", json_object_get(terms, "by"));
	json_object_set_new(entry, "noise_multiplier", json_real(task->evaluate_only ? fed_ledger_evaluation_noise(ledger, entry) : task->record_noise));
	if (!task->evaluate_only)
	{
		json_object_set(entry, "sampling_rate", json_object_get(terms, "sampling_rate"));
		json_object_set(entry, "steps", json_object_get(terms, "steps"));
	}
	return entry;
}

static bool
site_affords(const json_t *terms, const FedLedger *ledger, json_t *entry, FedError *err)
{
	double		spent = fed_ledger_epsilon(ledger, entry, of_site, SITE_DELTA);

	return (spent <= number(terms, "site_epsilon") && json_object_set_new(entry, "site_spent", json_real(spent)) == 0) ||
		fed_error_set(err, FED_ERR_TRAINER, "this session would exceed the site's budget for all workloads that use this data (epsilon %g)",
					  number(terms, "site_epsilon"));
}

/* A site that could not finish a session declines its first task, before it has spent anything on it. */
static bool
affords_session(const json_t *terms, const FedLedger *ledger, const FedTask *task, json_t *entry, FedError *err)
{
	json_t	   *whole;
	bool		ok;

	if (task->evaluate_only || task->record_rounds <= task->round || fed_ledger_evaluation_noise(ledger, entry) > 0)
		return true;
	whole = json_copy(entry);
	ok = (json_object_set_new(whole, "steps", json_real(number(terms, "steps") * (double) (task->record_rounds - task->round + 1))) == 0 ||
		  fed_error_memory(err)) && site_affords(terms, ledger, whole, err);
	json_decref(whole);
	return ok;
}

/*
 * Adds the totals that a round would lead to. The coordinator gets the reason of a refusal, so it
 * does not say what other workloads have spent. With FED_ERR_TRAINER a masked round is declined, too.
 */
static bool
check_budget(const json_t *terms, const FedLedger *ledger, json_t *entry, FedError *err)
{
	double		delta = number(terms, "delta");

	/* Without a name for the workload, only the Island tells two of them apart. */
	const char *const *keys = fed_json_text(terms, "workload")[0] == '\0' ? of_island : of_workload;

	if (json_object_get(entry, "steps") == NULL)
		return number(entry, "noise_multiplier") > 0 ||
			fed_error_set(err, FED_ERR_TRAINER, "this Island has not trained in this session, or has already evaluated;"
						  " record-level privacy allows only one evaluation, after training");
	if (number(entry, "noise_multiplier") < FED_LEAST_Z || number(entry, "noise_multiplier") > FED_MOST_Z)
		return fed_error_set(err, FED_ERR_TRAINER, "the session's noise multiplier %g is out of range", number(entry, "noise_multiplier"));
	if (json_object_set_new(entry, "workload_spent", json_real(fed_ledger_epsilon(ledger, entry, keys, delta))) != 0 ||
		number(entry, "workload_spent") > number(terms, "epsilon"))
		return fed_error_set(err, FED_ERR_TRAINER, "this round would exceed the privacy budget (epsilon %g) that the site agreed to"
							 " for this workload", number(terms, "epsilon"));
	return site_affords(terms, ledger, entry, err);
}

/* The noise multiplier of a task that the site can afford, or 0. With applied above 0 the task is charged, too. */
static double
account(const json_t *terms, const char *host_id, const FedTask *task, double applied, FedError *err)
{
	FedLedger	ledger;
	json_t	   *entry = fed_ledger_open(&ledger, fed_json_text(terms, "ledger"), err) ? new_entry(terms, host_id, task, &ledger) : NULL;
	double		noise = number(entry, "noise_multiplier");
	bool		ok = entry != NULL && check_budget(terms, &ledger, entry, err) && affords_session(terms, &ledger, task, entry, err);

	if (ok && applied > 0)
		ok = (applied >= noise || fed_error_set(err, FED_ERR_TRAINER, "the privacy ledger changed during the evaluation")) &&
			fed_ledger_append(&ledger, entry, err);
	json_decref(entry);
	fed_ledger_close(&ledger);
	return ok ? noise : 0;
}

static char *
with_mechanism(const json_t *terms, const FedTask *task, const char *document, double noise, FedError *err)
{
	static const char *const copied[] = {"unit", "sampling_rate", "steps", "learning_rate", "clip_norm"};
	json_t	   *object = fed_json_parse(document, "the task", FED_ERR_PROTOCOL, err);
	json_t	   *mechanism = json_pack("{s:f}", "noise_multiplier", noise);
	char	   *text;

	for (size_t i = 0; i < sizeof(copied) / sizeof(*copied); i++)
		json_object_set(mechanism, copied[i], json_object_get(terms, copied[i]));
	json_object_set_new(object, "record_privacy", mechanism);
	json_object_set_new(object, "evaluate", json_boolean(task->evaluate_only));
	text = json_dumps(object, JSON_INDENT(1));
	if (text == NULL && object != NULL)
		fed_error_memory(err);
	json_decref(object);
	return text;
}

/*
 * This file exists from a round's charge until its result is let out. Noise that was drawn meanwhile
 * has reached nobody, so training that is repeated after a crash needs no second charge.
 */
static void
unreleased_path(const FedRecordRound *round, char path[PATH_MAX])
{
	snprintf(path, PATH_MAX, "%s/charged-%s-%" PRId64 "-%a", round->state_dir, round->task->session_id, round->task->round, round->task->record_noise);
}

bool
fed_record_charge(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	FedRecordRound *round = arg;
	char		path[PATH_MAX];

	(void) done;
	(void) total;
	if (round->is_charged || round->task->evaluate_only)
		return true;
	round->is_charged = account(round->terms, round->host_id, round->task, round->task->record_noise, err) > 0;
	unreleased_path(round, path);
	return round->is_charged && fed_write_file(path, "", 0, err);
}

char *
fed_record_begin(FedRecordRound *round, const char *document, FedError *err)
{
	const FedTask *task = round->task;
	double		noise = task->record_noise;
	char		path[PATH_MAX];

	unreleased_path(round, path);
	round->is_charged = !task->evaluate_only && access(path, F_OK) == 0;
	if (round->terms == NULL)
		fed_error_set(err, FED_ERR_TRAINER, "the session requires record-level privacy, which this Island's trainer does not implement");
	else if (noise == 0)
		fed_error_set(err, FED_ERR_TRAINER, "the site agreed to train with record-level privacy, but the session does not use it");
	else if (round->is_charged || (noise = account(round->terms, round->host_id, task, 0, err)) > 0)
		return with_mechanism(round->terms, task, document, noise, err);
	return NULL;
}

/* The noise multiplier, if the result repeats the document's mechanism; otherwise 0. */
static double
confirmed_noise(const char *document, const FedResult *result)
{
	json_t	   *object = json_loads(document, 0, NULL);
	json_t	   *mechanism = json_object_get(object, "record_privacy");
	double		noise = json_equal(mechanism, result->record_privacy) ? number(mechanism, "noise_multiplier") : 0;

	json_decref(object);
	return noise;
}

static bool
withhold(const json_t *terms, const FedTask *task, FedResult *result, FedError *err)
{
	json_t	   *given = json_loads(result->metrics, 0, NULL);
	json_t	   *evaluation = task->evaluate_only ? json_object_get(given, "evaluation") : NULL;
	json_t	   *kept = json_pack("{s:{s:O*, s:O*}, s:{s:O*}}", "evaluation", "accuracy", json_object_get(evaluation, "accuracy"),
								 "num_examples", json_object_get(evaluation, "num_examples"), "training", "local_steps",
								 json_object_get(json_object_get(given, "training"), "local_steps") == NULL ? NULL : json_object_get(terms, "steps"));

	free(result->metrics);
	result->metrics = kept == NULL ? NULL : fed_json_shortest(kept);
	result->num_samples = 1;
	json_decref(kept);
	json_decref(given);
	return result->metrics != NULL || fed_error_memory(err);
}

bool
fed_record_end(FedRecordRound *round, const char *document, FedResult *result, FedError *err)
{
	double		applied = confirmed_noise(document, result);
	char		path[PATH_MAX];

	if (applied == 0)
		return fed_error_set(err, FED_ERR_TRAINER, "the trainer did not confirm record-level privacy:"
							 " FED_RESULT must contain a copy of the task's \"record_privacy\"");
	if (!withhold(round->terms, round->task, result, err))
		return false;
	if (!round->is_charged)
		return account(round->terms, round->host_id, round->task, applied, err) > 0;
	unreleased_path(round, path);
	return (unlink(path) == 0 || fed_error_errno(err, "could not remove \"%s\"", path)) && fed_sync_parent(path, err);
}

bool
fed_record_spent(json_t *terms, double *by_workload, double *by_site, FedError *err)
{
	FedLedger	ledger;
	bool		ok = fed_ledger_open(&ledger, fed_json_text(terms, "ledger"), err);
	json_t	   *nothing = json_copy(terms);

	json_object_del(nothing, "steps");
	if (ok)
	{
		*by_workload = fed_ledger_epsilon(&ledger, nothing, of_workload, number(terms, "delta"));
		*by_site = fed_ledger_epsilon(&ledger, nothing, of_site, SITE_DELTA);
	}
	json_decref(nothing);
	fed_ledger_close(&ledger);
	return ok;
}
