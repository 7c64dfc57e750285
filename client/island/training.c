/*
 * training.c
 *		From a task to what its trainer makes of it: the same in the open and under masks.
 */
#include "island/training.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/log.h"
#include "core/model/byteorder.h"
#include "model/download.h"
#include "model/modelfile.h"
#include "round/feedback.h"
#include "round/budget/account.h"
#include "round/record_privacy.h"
#include "server/session.h"

/* What is trained must be what the task speaks of, whatever is sent between the two. */
static bool
check_manifest(const FedTask *task, const FedManifest *manifest, FedError *err)
{
	return (manifest->parameters == task->parameters && manifest->has_digest &&
			memcmp(manifest->digest, task->model_digest, sizeof(task->model_digest)) == 0) ||
		fed_error_set(err, FED_ERR_PROTOCOL, "the model described by the coordinator does not match the task");
}

bool
fed_training_fetch(FedTraining *training, const FedTask *task, FedEncoding encoding, FedManifest **manifest, FedError *err)
{
	const FedIsland *island = training->island;
	char	   *path = fed_spool_model_path(island->model_dir);
	bool		ok = (path != NULL || fed_error_memory(err)) && fed_model(island->t, task->version_id, manifest, err) &&
		check_manifest(task, *manifest, err) &&
		fed_download_vector(island->t, *manifest, encoding, path, training->model_digest, &training->step, err) &&
		fed_control_fetch(island->t, task, *manifest, island->state_dir, &training->step, err);

	free(path);
	return ok;
}

bool
fed_training_begin(FedTraining *training, FedError *err)
{
	const FedTask *task = training->task;
	const char *what = task->evaluate_only ? "evaluating" : "training";

	fed_log_event(what, NULL, "%s round %" PRId64 "/%" PRId64 ": %s", task->session, task->round, task->total_rounds, what);
	return fed_work_begin(&training->files, training->island->state_dir, training->island->model_dir, training->island->host_id, err);
}

static bool
may_train_on(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	const FedTraining *training = arg;

	return fed_step(&training->step, done, total, err) && fed_step(&training->island->turn.limit, done, total, err);
}

/* A turn is ended only here, before anything is masked, journaled or charged to a privacy budget. */
static bool
run_trainer(FedTraining *training, const char *document, FedError *err)
{
	FedIsland  *island = training->island;
	FedWork    *files = &training->files;
	const FedStep step = {may_train_on, training};

	if (!fed_correction_begin(&files->correction, training->task, training->manifest, island->state_dir, files->dir, &training->step, err))
		return false;
	island->turn.trained = true;
	island->turn.finished = island->trainer->ops->train(island->trainer, training->task, document, files, &step, err);
	return island->turn.finished && fed_result_read(files->result, &training->result, err);
}

/* Another Island's session may be hidden from this one, so a session that is not found need not have ended. */
static bool
is_known_to_be_over(void *transport, const char *session_id)
{
	bool		gone;
	FedSession *session = fed_find_session(transport, session_id, &gone);
	bool		over = session != NULL && fed_session_is_over(session);

	fed_session_free(session);
	return over;
}

/*
 * Returns the trainer's document. The caller releases the round's terms in any case. A session that was cancelled a
 * moment ago may still hold a part of the budget.
 */
static char *
begin_private(const FedTraining *training, FedRecordRound *round, const char *document, FedError *err)
{
	const FedIsland *island = training->island;
	json_t	   *terms = fed_record_terms_for(fed_island_terms(island, training->task), training->task);
	char	   *private;

	*round = (FedRecordRound) {terms, &island->owner, island->state_dir, training->task, false};
	private = fed_record_begin(round, document, err);
	if (private != NULL || round->terms == NULL)
		return private;
	fed_budget_release(round->terms, island->host_id, fed_session_has_ended, island->t);
	fed_budget_release(round->terms, NULL, is_known_to_be_over, island->t);
	return fed_record_begin(round, document, err);
}

bool
fed_training_check_budget(const FedTraining *training, FedError *err)
{
	FedRecordRound round;
	char	   *private;

	if (training->task->record_noise == 0 || training->task->evaluate_only)
		return true;
	private = begin_private(training, &round, training->task->document, err);
	json_decref(round.terms);
	if (private == NULL)
		return false;
	free(private);
	return true;
}

static bool
run_within_budget(FedTraining *training, const char *document, FedError *err)
{
	const FedIsland *island = training->island;
	FedRecordRound round;
	const FedStep charge = {fed_record_charge, &round};
	char	   *private;
	bool		ok;

	if (island->record_terms == NULL && training->task->record_noise == 0)
		return run_trainer(training, document, err);
	private = begin_private(training, &round, document, err);
	training->files.charge = &charge;
	ok = private != NULL && run_trainer(training, private, err) && fed_record_end(&round, private, &training->result, err);
	training->files.charge = NULL;
	json_decref(round.terms);
	free(private);
	return ok;
}

/* Fails if the gate would decline any result of its task. Asking first saves the training and its epsilon. */
static bool
check_task(FedGate gate, FedError *err)
{
	json_t	   *least = json_pack("{s:i}", "num_samples", 1);
	bool		ok;

	gate.journal = NULL;
	ok = fed_gate_release(&gate, least, err);
	json_decref(least);
	return ok;
}

static bool
check_steps(const FedGate *gate, const FedResult *result, FedError *err)
{
	int64_t		samples = 1;

	fed_json_int(result->message, "num_samples", &samples);
	return fed_policy_allows_steps(gate->policy, json_object_get(gate->task, "config"), samples,
								   result->batch_size, err);
}

bool
fed_training_run(FedTraining *training, const char *document, FedError *err)
{
	json_t	   *task = fed_json_parse(document, "the task", FED_ERR_PROTOCOL, err);
	const FedGate gate = fed_island_task_gate(training->island, training->task, task);
	bool		ok = task != NULL && check_task(gate, err) && run_within_budget(training, document, err) &&
		(training->task->evaluate_only || check_steps(&gate, &training->result, err)) &&
		fed_result_release(&training->result, &gate, err);

	json_decref(task);
	return ok;
}

/* What int8 rounds by: other numbers for each round and Island, and the same ones if a session is repeated. */
static bool
choose_draws(const FedIsland *island, const FedTask *task, uint64_t *draws, FedError *err)
{
	uint8_t		digest[FED_SHA256_BYTES];
	char		text[sizeof(island->owner.host_id) + 64];

	snprintf(text, sizeof(text), "%" PRId64 " %" PRId64 " %s", task->seed, task->round, island->owner.host_id);
	if (!fed_sha256(text, strlen(text), digest))
		return fed_digest_error(err);
	*draws = fed_load_le64(digest);
	return true;
}

/* The delta as top_k sends it, beside what is left for the next round. */
static bool
keep_largest(FedTraining *training, const FedModelFile *received, FedEncoding encoding, const char *path, uint8_t *digest,
			 FedError *err)
{
	FedFeedback feedback = {.fd = -1};
	FedKept		kept = {0};
	bool		ok = fed_kept_begin(&kept, training->island->state_dir, FED_KEPT_FEEDBACK, training->task, err) &&
		fed_feedback_begin(&feedback, &kept, training->manifest->parameters, err);

	feedback.step = &training->step;
	training->result.feedback = &feedback;
	ok = ok && fed_result_delta(training->files.update, &training->result, training->manifest, received, NULL, encoding, path,
								digest, &training->step, err);
	training->result.feedback = NULL;
	ok = fed_feedback_end(&feedback, ok, err);
	fed_kept_end(&kept);
	return ok;
}

/* Under masks the noise, if there is any, is added to the integers. */
static bool
keep_all(FedTraining *training, const FedModelFile *received, FedEncoding encoding, const char *path, uint8_t *digest,
		 FedError *err)
{
	const FedTask *task = training->task;
	bool		private = task->local_privacy && task->secagg == NULL;
	FedPrivacy	privacy = {0};
	bool		ok = (!private || fed_privacy_begin(&privacy, task->clip_norm, task->noise_multiplier, err)) &&
		fed_result_delta(training->files.update, &training->result, training->manifest, received, private ? &privacy : NULL,
						 encoding, path, digest, &training->step, err);

	fed_privacy_end(&privacy);
	return ok;
}

static bool
make_delta(FedTraining *training, const FedModelFile *received, FedEncoding encoding, const char *path, uint8_t *digest,
		   FedError *err)
{
	const FedTask *task = training->task;
	FedResult  *result = &training->result;
	FedResting	resting = {0};
	bool		ok = fed_result_check_model(received, training->model_digest, &training->step, err) &&
		fed_resting_find(task->document, received->model, &resting, err) &&
		choose_draws(training->island, task, &result->draws, err);

	result->resting = resting.n > 0 ? &resting : NULL;
	ok = ok && (encoding > FED_ENCODING_TOP_K ? keep_largest : keep_all) (training, received, encoding, path, digest, err) &&
		fed_correction_remember(&training->files.correction, task, training->manifest, encoding, path, result->metrics, &training->step, err);
	result->resting = NULL;
	fed_resting_free(&resting);
	return ok;
}

bool
fed_training_delta(FedTraining *training, FedEncoding encoding, const char *path, uint8_t digest[FED_SHA256_BYTES], FedError *err)
{
	FedModelFile received;
	bool		ok = fed_model_file_open(training->files.model, FED_ERR_LOCAL, &received, err);

	if (!ok)
		return false;
	ok = make_delta(training, &received, encoding, path, digest, err);
	fed_model_file_close(&received);
	return ok;
}

void
fed_training_end(FedTraining *training)
{
	fed_work_end(&training->files);
	fed_manifest_free(training->manifest);
	fed_result_free(&training->result);
}
