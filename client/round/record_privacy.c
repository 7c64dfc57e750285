/*
 * record_privacy.c
 *		Record-level differential privacy: the trainer runs DP-SGD, and fed keeps the budget.
 */
#include "round/record_privacy.h"

#include <float.h>
#include <inttypes.h>
#include <limits.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "common/json.h"
#include "round/budget/account.h"

#define OPTION "--record-privacy"
#define MAX_TERMS 65536

static double
number(const json_t *object, const char *key)
{
	return json_number_value(json_object_get(object, key));
}

static bool
check_terms(json_t *terms, FedError *err)
{
	double		epsilon, site_epsilon, delta, rate, learning_rate, clip_norm;
	double		own_epsilon = DBL_MAX;
	const char *cap_file, *cap_dataset;
	const char *unit, *ledger, *dataset, *workload, *by;
	int			steps;
	json_error_t why;

	if (json_unpack_ex(terms, &why, JSON_STRICT,
					   "{s:F, s:F, s:s, s:F, s:i, s:F, s:F, s:s, s:F, s:s, s:s, s?s, s?F, s?{s:s, s:s}}",
					   "epsilon", &epsilon, "delta", &delta,
					   "unit", &unit, "sampling_rate", &rate, "steps", &steps, "learning_rate", &learning_rate, "clip_norm", &clip_norm,
					   "ledger", &ledger, "site_epsilon", &site_epsilon, "dataset", &dataset, "workload", &workload,
					   "by", &by, "own_epsilon", &own_epsilon,
					   "cap", "file", &cap_file, "dataset", &cap_dataset) != 0)
		return fed_error_set(err, FED_ERR_USAGE, OPTION " is invalid: %s (required keys: \"ledger\" and all keys of the workload's"
							 " \"privacy\" object; optional keys: \"site_epsilon\", \"own_epsilon\", \"dataset\" and"
							 " \"workload\")", why.text);
	return (epsilon > 0 && site_epsilon > 0 && own_epsilon > 0 && delta > 0 && delta <= FED_SITE_DELTA && rate > 0 &&
			rate <= 1 && steps > 0 && learning_rate > 0 && clip_norm > 0) ||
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

json_t *
fed_record_session_terms(const char *unit, double limit, const char *state_dir, const char *host_id, FedError *err)
{
	char	   *dir = fed_path_join(state_dir, "session-ledgers");
	double		epsilon = limit > 0 ? limit : DBL_MAX;
	char		file[NAME_MAX + 1];
	char	   *name;
	json_t	   *terms = NULL;

	snprintf(file, sizeof(file), "%s.jsonl", host_id);
	if (dir != NULL && (name = fed_path_encode(file)) != NULL)
	{
		terms = json_pack("{s:s, s:s, s:s++, s:f, s:f, s:f, s:s, s:s}", "scope", "session", "unit", unit,
						  "ledger", dir, "/", name, "epsilon", epsilon, "site_epsilon", epsilon,
						  "delta", FED_SITE_DELTA, "dataset", "", "workload", "");
		free(name);
	}
	if (!(terms != NULL || fed_error_memory(err)) || !fed_make_directory(dir, err))
	{
		json_decref(terms);
		terms = NULL;
	}
	free(dir);
	return terms;
}

json_t *
fed_record_terms_for(const json_t *terms, const FedTask *task)
{
	json_t	   *own = json_deep_copy(terms);

	if (json_object_get(own, "scope") != NULL)
	{
		json_object_set_new(own, "sampling_rate", json_real(task->record_choice.sampling_rate));
		json_object_set_new(own, "steps", json_integer(task->record_choice.steps));
	}
	return own;
}

/* The coordinator states the epsilon of the session's mechanism, so the Island must not apply another one. */
static bool
check_choice(const json_t *terms, const FedRecordChoice *choice, FedError *err)
{
	if (choice->unit == NULL)
		return true;
	if (json_object_get(terms, "scope") == NULL)
		return fed_error_set(err, FED_ERR_TRAINER, "the site agreed to a workload with an epsilon, but the session"
							 " chooses record-level privacy by itself");
	return strcmp(choice->unit, fed_json_text(terms, "unit")) == 0 ||
		fed_error_set(err, FED_ERR_TRAINER, "the session protects another unit than this Island's trainer (--dp-sgd)");
}

/* The ledger charges a conversation as a row. Only the trainer can tell the two apart. */
static bool
promises_conversations(const json_t *terms, const FedTask *task)
{
	json_t	   *document = json_loads(task->document, 0, NULL);
	json_t	   *plan = json_object_get(json_object_get(document, "config"), "dp_record");
	bool		promises = json_is_true(json_object_get(plan, "conversations"));

	json_decref(document);
	return promises && strcmp(fed_json_text(terms, "unit"), "row") == 0;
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
	if (promises_conversations(terms, task))
		json_object_set_new(mechanism, "unit", json_string("conversation"));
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
	const FedTask *task = round->task;
	char		chosen[64] = "";

	/* The name has everything that the coordinator chooses, so that a cheap charge cannot pay for a costly round. */
	if (task->record_choice.unit != NULL)
		snprintf(chosen, sizeof(chosen), "-%a-%" PRId64, task->record_choice.sampling_rate, task->record_choice.steps);
	snprintf(path, PATH_MAX, "%s/charged-%s-%" PRId64 "-%a%s", round->state_dir, task->session_id, task->round,
			 task->record_noise, chosen);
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
	round->is_charged = fed_budget_account(round->terms, round->owner, round->task, round->task->record_noise, err) > 0;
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
	{
		fed_error_set(err, FED_ERR_TRAINER, "the session requires record-level privacy, which this Island's trainer does not implement");
		fed_error_hint(err, "declare DP-SGD with " OPTION " if the workload has an epsilon, or else with --dp-sgd");
	}
	else if (noise == 0)
		fed_error_set(err, FED_ERR_TRAINER, "the site agreed to train with record-level privacy, but the session does not use it");
	else if (check_choice(round->terms, &task->record_choice, err) &&
			 (round->is_charged || (noise = fed_budget_account(round->terms, round->owner, task, 0, err)) > 0))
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

/* Tells the gate which figures the mechanism covers, and replaces the trainer's number of steps by the public one. */
static bool
mark_noisy(const json_t *terms, const FedTask *task, json_t *message, FedError *err)
{
	json_t	   *evaluation = task->evaluate_only ? json_object_get(message, "evaluation") : NULL;
	json_t	   *training = json_object_get(message, "training");
	json_t	   *noisy = json_pack("{s:O*, s:O*}", "accuracy", json_object_get(evaluation, "accuracy"),
								  "num_examples", json_object_get(evaluation, "num_examples"));

	if (json_object_del(training, "local_steps") == 0)
		json_object_set(training, "local_steps", json_object_get(terms, "steps"));
	return json_object_set_new(message, "noisy", noisy) == 0 || fed_error_memory(err);
}

bool
fed_record_end(FedRecordRound *round, const char *document, FedResult *result, FedError *err)
{
	double		applied = confirmed_noise(document, result);
	char		path[PATH_MAX];

	/* An ordinary evaluate() is exact. The gate removes its figures, because none is marked as noisy. */
	if (applied == 0 && round->task->evaluate_only && round->task->record_choice.unit != NULL)
		return true;
	if (applied == 0)
		return fed_error_set(err, FED_ERR_TRAINER, "the trainer did not confirm record-level privacy:"
							 " FED_RESULT must contain a copy of the task's \"record_privacy\"");
	if (!mark_noisy(round->terms, round->task, result->message, err))
		return false;
	if (!round->is_charged)
		return fed_budget_account(round->terms, round->owner, round->task, applied, err) > 0;
	unreleased_path(round, path);
	return (unlink(path) == 0 || fed_error_errno(err, "could not remove \"%s\"", path)) && fed_sync_parent(path, err);
}
