/*
 * masked.c
 *		A round under masks: what its protocol asks of the Island around it.
 *
 * masks/member.h knows what is due and what must be refused; here are the model
 * and the trainer.
 */
#include "island/masked.h"

#include <stdlib.h>
#include <string.h>

#include "common/file.h"
#include "island/contact.h"
#include "island/training.h"
#include "round/rounds.h"

/* One task, from fetching its model to what the trainer made of it. */
typedef struct Masked
{
	FedMemberWork work;
	FedWatch	watch;
	FedWatch	pulse;			/* within the steps of the protocol */
	FedStep		alive;
	FedTraining training;
	char	   *delta;
} Masked;

/* The tensors of a file, one after the other, as one vector of a base. */
static bool
hash_file(FedSecaggBase *base, const char *path, uint64_t n_values, float *values, const FedStep *step, FedError *err)
{
	FedModelFile file;
	bool		hashed;
	bool		goes_on = true;

	if (!fed_model_file_open(path, FED_ERR_LOCAL, &file, err))
		return false;
	hashed = fed_base_vector(base, n_values);
	for (uint64_t first = 0; hashed && goes_on && first < n_values; first += FED_SLICE_VALUES)
	{
		size_t		n = n_values - first < FED_SLICE_VALUES ? (size_t) (n_values - first) : FED_SLICE_VALUES;

		fed_model_read_vector(file.model, file.parts.data, first, n, values);
		hashed = fed_base_values(base, values, n);
		goes_on = fed_step(step, 4 * (first + n), 4 * n_values, err);
	}
	fed_model_file_close(&file);
	return goes_on && (hashed || fed_digest_error(err));
}

/* The hash of what the trainer will start from: FED_MODEL, and the mean of all gradients if there is one (NULL: none). */
static bool
hash_base(const char *model, const char *control, uint64_t n_values, uint8_t out[FED_SHA256_BYTES], const FedStep *step, FedError *err)
{
	FedSecaggBase *base = fed_base_new(control == NULL ? 1 : 2);
	float	   *values = malloc(FED_SLICE_BYTES);
	bool		ok = ((base != NULL && values != NULL) || fed_error_memory(err)) &&
		hash_file(base, model, n_values, values, step, err) &&
		(control == NULL || hash_file(base, control, n_values, values, step, err)) &&
		(fed_base_final(base, out) || fed_digest_error(err));

	fed_base_free(base);
	free(values);
	return ok;
}

/* For a step that is being done: no other is begun meanwhile. */
static bool
fetch(void *arg, const FedTask *task, uint8_t base[FED_SHA256_BYTES], FedManifest **manifest, FedError *err)
{
	Masked	   *masked = arg;
	const FedIsland *island = masked->training.island;
	const FedMemberWork *meanwhile = masked->watch.masked;
	char	   *path = fed_spool_model_path(island->model_dir);
	char	   *control = fed_control_path(island->state_dir);
	bool		ok;

	masked->watch.masked = NULL;
	ok = ((path != NULL && control != NULL) || fed_error_memory(err)) &&
		fed_training_fetch(&masked->training, task, FED_ENCODING_F32, manifest, err) &&
		hash_base(path, task->has_control ? control : NULL, (*manifest)->parameters, base, &masked->training.step, err);
	masked->watch.masked = meanwhile;
	free(control);
	free(path);
	return ok;
}

/* Trained minus received, as float32: integers are made of it. */
static bool
make_delta(Masked *masked, FedError *err)
{
	uint8_t		digest[FED_SHA256_BYTES];

	masked->delta = fed_path_join(masked->training.files.dir, "delta");
	return masked->delta == NULL ? fed_error_memory(err)
		: fed_training_delta(&masked->training, FED_ENCODING_F32, masked->delta, digest, err);
}

static bool
train(void *arg, const FedTask *task, const char *document, FedOutcome *out, FedError *err)
{
	Masked	   *masked = arg;
	FedTraining *training = &masked->training;
	bool		ok = fed_training_begin(training, err) &&
		fed_model(training->island->t, task->version_id, &training->manifest, err) && fed_training_run(training, document, err) &&
		(task->evaluate_only || make_delta(masked, err));

	*out = (FedOutcome) {masked->delta, training->result.num_samples, training->result.metrics, training->result.rows};
	if (!ok)
		fed_kept_abandon(&training->files.state);
	return ok;
}

static void
accepted(void *arg, const FedTask *task)
{
	const Masked *masked = arg;
	const FedIsland *island = masked->training.island;

	fed_round_accepted(island->state_dir, &island->owner, task);
}

/* Until its update is committed an Island can decline, which tells the session's creator why. Later it has no open task. */
static bool
is_declined(const FedTask *task, const FedError *why)
{
	FedDue		due = task->secagg->due;

	if (why->kind == FED_ERR_TRAINER || why->kind == FED_ERR_NONE)
		return true;
	return why->kind == FED_ERR_POLICY && due != FED_DUE_AGREE && due != FED_DUE_REVEAL;
}

static bool
after_failure(FedIsland *island, const FedTask *task, FedError *why, bool *refused, FedError *err)
{
	if (fed_island_is_cut_off(why) || why->kind == FED_ERR_POSTPONED || is_declined(task, why))
		return fed_island_give_back(island, task, why, err);
	fed_island_complain(island, task, why);
	*refused = true;
	return true;
}

bool
fed_island_masked(FedIsland *island, const FedTask *task, bool *refused, FedError *err)
{
	Masked		masked = {.work = {fetch, train, &masked, accepted, &masked.alive}, .training = {.island = island, .task = task}};
	FedError	why = {0};
	bool		idle;
	bool		ok;

	*refused = false;
	masked.training.step = fed_watch(&masked.watch, island, task, &masked.work);
	masked.alive = fed_watch_alive(&masked.pulse, island, task);

	/* Once the keys are agreed, the other Islands pay for the round. A later attempt may reuse a paid update. */
	ok = (task->secagg->due != FED_DUE_ADVERTISE || fed_island_has_charged(island, task) ||
		  fed_training_check_budget(&masked.training, &why)) &&
		fed_member_do(&island->member, task, &masked.work, &idle, &why);
	fed_training_end(&masked.training);
	free(masked.delta);
	if (!ok)
		return after_failure(island, task, &why, refused, err);
	if (!idle)
		island->complaint[0] = '\0';
	return !idle || fed_island_wait(island, err);
}
