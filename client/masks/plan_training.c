/*
 * plan_training.c
 *		What a task text says of training that changes from round to round, or
 *		that is shared between Islands and server.
 */
#include "masks/plan_training.h"

#include <math.h>
#include <stdio.h>
#include <string.h>

#include "common/json.h"
#include "core/optim/steps.h"
#include "masks/plan_keys.h"
#include "masks/refuse.h"

/* Two machines may compute a cosine with another last bit. */
#define SAME_RATE 1e-9

/* A number that need not be there. */
static double
real_of(const FedTaskText *text, const char *name)
{
	const FedTaskEntry *entry = fed_task_text_find(text, name);

	return entry != NULL && entry->type == FED_TASK_REAL ? entry->real : 0;
}

static bool
read_schedule(const FedTaskText *text, FedPlanTraining *out, FedError *err)
{
	static const char *const names[FED_PLAN_CHOICES] = {"constant", "linear", "cosine"};
	int			schedule = FED_SCHEDULE_CONSTANT;

	out->rate = real_of(text, "learning_rate");
	out->least_rate = real_of(text, "min_learning_rate");
	if (fed_task_text_find(text, "learning_rate_schedule") != NULL &&
		!fed_plan_choice(text, "learning_rate_schedule", names, &schedule, err))
		return false;
	out->schedule = (FedSchedule) schedule;
	return fed_task_text_find(text, "warmup_rounds") == NULL ||
		fed_plan_number(text, "warmup_rounds", 0, INT32_MAX, &out->warmup_rounds, err);
}

static bool
read_correction(const FedTaskText *text, FedPlanTraining *out, FedError *err)
{
	static const char *const names[FED_PLAN_CHOICES] = {"control", "drift"};
	int			kind;

	if (fed_task_text_find(text, "correction") == NULL)
		return true;
	if (!fed_plan_choice(text, "correction", names, &kind, err))
		return false;
	out->correction = names[kind];
	return kind == 0 || fed_plan_positive(text, "dyn_alpha", &out->alpha, err);
}

static bool
read_turns(const FedTaskText *text, FedPlanTraining *out, FedError *err)
{
	for (; out->n_turns < FED_MAX_TURNS; out->n_turns++)
	{
		char		name[16];
		const FedTaskEntry *turn;

		snprintf(name, sizeof(name), "active.%u", out->n_turns);
		if (fed_task_text_find(text, name) == NULL)
			return true;
		turn = fed_plan_need(text, name, FED_TASK_STRING, err);
		if (turn == NULL || !fed_hex_decode(turn->string, out->turns[out->n_turns], FED_SHA256_BYTES))
			return fed_refuse(err, 2, "\"%s\" in the task is not a SHA-256 digest", name);
	}
	return true;
}

bool
fed_plan_read_training(const FedTaskText *text, uint32_t total_rounds, FedPlanTraining *out, FedError *err)
{
	memset(out, 0, sizeof(*out));
	out->total_rounds = total_rounds;
	return read_schedule(text, out, err) && read_correction(text, out, err) && read_turns(text, out, err) &&
		(fed_task_text_find(text, "secagg_max_local_steps") == NULL ||
		 fed_plan_number(text, "secagg_max_local_steps", 1, INT32_MAX, &out->max_steps, err));
}

/* As federated.scheduled_rate of the server. */
double
fed_plan_rate(const FedPlanTraining *training, uint32_t round)
{
	double		warmup = training->warmup_rounds;
	double		span = training->rate - training->least_rate;
	double		progress = (round - warmup - 1) / fmax(1, training->total_rounds - warmup);

	if (round <= training->warmup_rounds)
		return training->rate * round / (warmup + 1);
	switch (training->schedule)
	{
		case FED_SCHEDULE_LINEAR:
			return training->rate - span * progress;
		case FED_SCHEDULE_COSINE:
			return training->least_rate + span * (1 + cos(M_PI * progress)) / 2;
		default:
			return training->rate;
	}
}

static bool
check_rate(const FedPlanTraining *training, const FedTask *task, FedError *err)
{
	double		own = fed_plan_rate(training, (uint32_t) task->round);

	/* Nothing but these two would notice another one. */
	if (training->correction == NULL && training->schedule == FED_SCHEDULE_CONSTANT && training->warmup_rounds == 0)
		return true;
	return fabs(task->learning_rate - own) <= SAME_RATE * own ||
		fed_refuse(err, 2, "the learning rate is %.17g in this round's task, but %.17g in the session's task definition", task->learning_rate, own);
}

static bool
check_correction(const FedPlanTraining *training, const FedTask *task, FedError *err)
{
	if (task->corrects != (training->correction != NULL))
		return fed_refuse(err, 2, "the session's task definition says that gradients are %s, but this round's task says the opposite",
						  training->correction != NULL ? "corrected" : "not corrected");
	return task->correction_scale == training->alpha ||
		fed_refuse(err, 2, "the scale of the gradient correction is %.17g in this round's task, but %.17g in the session's task definition",
				   task->correction_scale, training->alpha);
}

static bool
hash_names(const json_t *names, uint8_t out[FED_SHA256_BYTES])
{
	FedSha256  *sum = fed_sha256_new();
	bool		ok = sum != NULL;

	for (size_t i = 0; ok && i < json_array_size(names); i++)
	{
		const json_t *name = json_array_get(names, i);
		char		length[32];
		int			digits = snprintf(length, sizeof(length), "%zu ", json_string_length(name));

		ok = json_is_string(name) && fed_sha256_update(sum, length, (size_t) digits) &&
			fed_sha256_update(sum, json_string_value(name), json_string_length(name)) && fed_sha256_update(sum, "\n", 1);
	}
	ok = ok && fed_sha256_final(sum, out);
	fed_sha256_free(sum);
	return ok;
}

/* Who trained other tensors than the rest would be alone in them, and open in the sum. */
static bool
check_turn(const FedPlanTraining *training, const FedTask *task, FedError *err)
{
	json_t	   *document = fed_json_parse(task->document, "the task", FED_ERR_PROTOCOL, err);
	const json_t *active = json_object_get(document, "active");
	uint8_t		hash[FED_SHA256_BYTES];
	bool		same = document != NULL;

	if (same && training->n_turns == 0)
		same = active == NULL || json_is_null(active);
	else if (same)
		same = json_is_array(active) && hash_names(active, hash) &&
			memcmp(hash, training->turns[(task->round - 1) % training->n_turns], sizeof(hash)) == 0;
	json_decref(document);
	return same || fed_refuse(err, 2, "the tensors to train in round %lld do not match the task definition", (long long) task->round);
}

bool
fed_plan_check_training(const FedPlanTraining *training, const FedTask *task, FedError *err)
{
	return task->evaluate_only ||
		(check_rate(training, task, err) && check_correction(training, task, err) && check_turn(training, task, err));
}

bool
fed_plan_steps(const FedPlanTraining *training, const char *metrics, double *out, FedError *err)
{
	json_t	   *reported;
	const json_t *part;
	double		steps = 0;
	double		momentum = 0;

	*out = 1;
	if (training->max_steps == 0)
		return true;
	reported = fed_json_parse(metrics, "the metrics", FED_ERR_TRAINER, err);
	if (reported == NULL)
		return false;
	part = json_object_get(reported, "training");
	if (!fed_json_number(part, "local_steps", &steps) || !(steps > 0))
		steps = 0;
	/* SCAFFOLD expects plain steps. */
	if (!fed_json_number(part, "local_momentum", &momentum) || (training->correction != NULL && training->alpha == 0))
		momentum = 0;
	json_decref(reported);
	if (steps == 0)
		return fed_error_set(err, FED_ERR_TRAINER, "this session requires the trainer to report a positive \"local_steps\" under"
							 " \"training\" in FED_RESULT, and the policy must allow that metric");
	*out = fed_step_sum(steps, momentum);
	if (*out <= training->max_steps)
		return true;
	fed_error_set(err, FED_ERR_TRAINER, "the trainer ran %g local steps, but the session's secagg_max_local_steps is %u",
				  *out, training->max_steps);
	return fed_error_reason(err, "the trainer ran more local steps than the session's secagg_max_local_steps");
}
