/*
 * member_train.c
 *		Between the steps: the integers that will be masked are made, once for a model.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "masks/member_step.h"
#include "masks/refuse.h"
#include "masks/used_models.h"

bool
fed_member_wants_training(const FedMemberStep *step)
{
	const FedState *state = &step->state;

	/* Training spends record-level privacy, so it waits until the keys are agreed. */
	FedProgress needed = step->task->record_noise > 0 ? FED_PROGRESS_INBOX : FED_PROGRESS_ADVERTISED;

	return step->id.round == state->round && step->id.attempt == state->attempt &&
		state->progress >= needed && state->progress < FED_PROGRESS_MASKED && !step->model_used;
}

/* A delta as long as the model, or it would be known only when others have relied on it. */
static bool
check_outcome(const FedTask *task, const FedOutcome *outcome, FedError *err)
{
	struct stat st;

	if (task->evaluate_only)
		return outcome->delta_path == NULL || fed_error_set(err, FED_ERR_TRAINER, "an evaluation task cannot include an update");
	if (outcome->delta_path == NULL || stat(outcome->delta_path, &st) != 0)
		return fed_error_set(err, FED_ERR_TRAINER, "the update is missing");
	return (uint64_t) st.st_size == 4 * task->parameters ||
		fed_error_set(err, FED_ERR_TRAINER, "the update has %lld bytes instead of %llu", (long long) st.st_size,
					  4 * (unsigned long long) task->parameters);
}

/* From then on what gets lost is not replaced. */
static bool
remember(FedMemberStep *step, FedError *err)
{
	step->model_used = fed_used_models_add(step->dir, step->state.base, err);
	return step->model_used;
}

/* Once for a base. */
static bool
keep(FedMemberStep *step, const FedStatistics *statistics, const FedOutcome *outcome, FedError *err)
{
	return check_outcome(step->task, outcome, err) &&
		fed_plain_update_make(step->dir, &step->plan, statistics, &step->state.terms, step->state.base, outcome, step->work->alive, err) &&
		remember(step, err);
}

/* C3 again: what is trained on must still be what the keys were advertised for, values and tensors. */
static bool
fetch_same(FedMemberStep *step, FedStatistics *statistics, FedError *err)
{
	uint8_t		base[FED_SHA256_BYTES];
	FedManifest *manifest = NULL;
	bool		ok = step->work->fetch(step->work->arg, step->task, base, &manifest, err) &&
		fed_check_manifest(&step->plan, manifest, err) &&
		fed_statistics_find(&step->plan, manifest, statistics, err);

	fed_manifest_free(manifest);
	return ok && (memcmp(base, step->state.base, sizeof(base)) == 0 ||
				  fed_refuse(err, 3, "the model has changed since this Island advertised its keys"));
}

/*
 * While it trained, keys and shares may have been sent, also of a later attempt.
 * C3 if that is at another model: what was trained is of no use there.
 */
static bool
load_again(FedMemberStep *step, const uint8_t base[FED_SHA256_BYTES], FedError *err)
{
	return fed_state_load(step->dir, step->task->session_id, &step->state, err) &&
		(memcmp(base, step->state.base, FED_SHA256_BYTES) == 0 ||
		 fed_refuse(err, 3, "an attempt with a different model started while this Island was training"));
}

static bool
train(FedMemberStep *step, FedError *err)
{
	uint8_t		base[FED_SHA256_BYTES];
	FedStatistics statistics = {0};
	FedOutcome	outcome = {0};
	char	   *task = fed_plan_task(&step->plan, step->task, step->id.round, err);
	bool		ok;

	memcpy(base, step->state.base, sizeof(base));
	ok = task != NULL && fetch_same(step, &statistics, err) && step->work->train(step->work->arg, step->task, task, &outcome, err) &&
		load_again(step, base, err) && keep(step, &statistics, &outcome, err);
	fed_statistics_free(&statistics);
	free(task);
	return ok;
}

bool
fed_member_train(FedMemberStep *step, FedError *err)
{
	FedPlainUpdate plain;

	if (!fed_member_wants_training(step))
		return true;
	if (!fed_plain_update_load(step->dir, step->state.base, step->work->alive, &plain))
		return train(step, err);
	/* A crash came between the integers and the line that speaks of them. */
	fed_plain_update_close(&plain);
	return remember(step, err);
}
