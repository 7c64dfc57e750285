/*
 * update.c
 *		A round in the open: the update is made, kept, and sent.
 */
#include "island/update.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/log.h"
#include "common/stop.h"
#include "island/contact.h"
#include "island/training.h"
#include "round/rounds.h"
#include "round/upload.h"
#include "server/session.h"

static FedEncoding
choose_encoding(int own, FedEncoding asked)
{
	return own == FED_AS_ASKED ? asked : (FedEncoding) own;
}

/* From what the trainer has made to a result that is kept, and in out. */
static bool
keep_result(FedTraining *training, FedSpool *out, FedError *err)
{
	const FedIsland *island = training->island;
	const FedTask *task = training->task;
	const FedResult *result = &training->result;
	FedEncoding encoding = choose_encoding(island->update_encoding, task->update_encoding);
	uint8_t		digest[FED_SHA256_BYTES];
	char	   *delta = fed_spool_delta_path(island->state_dir);
	bool		ok = (delta != NULL || fed_error_memory(err)) &&
		(task->evaluate_only ? fed_sha256("", 0, digest) || fed_digest_error(err)
		 : fed_training_delta(training, encoding, delta, digest, err)) &&
		fed_spool_save(island->state_dir, &island->owner, task, encoding, digest, task->hides_samples ? -1 : result->num_samples,
					   result->metrics, err) &&
		(fed_spool_load(island->state_dir, result->hashes, NULL, out) ||
		 fed_error_set(err, FED_ERR_LOCAL, "could not read the saved result in \"%s\"", island->state_dir));

	free(delta);
	return ok;
}

static bool
train(FedIsland *island, const FedTask *task, FedSpool *out, FedError *err)
{
	FedWatch	watch;
	FedTraining training = {.island = island, .task = task, .step = fed_watch(&watch, island, task, NULL)};
	FedEncoding encoding = choose_encoding(island->download_encoding, task->download_encoding);
	bool		ok = fed_training_begin(&training, err) &&
		fed_training_fetch(&training, task, encoding, &training.manifest, err) &&
		fed_training_run(&training, task->document, err) && keep_result(&training, out, err);

	if (!ok)
		fed_kept_abandon(&training.files.state);
	fed_training_end(&training);
	return ok;
}

static void
say_accepted(const FedTask *task, const FedSpool *spool)
{
	char		sent[64] = "";
	char		samples[40] = "";
	char		before[300];
	char		during[300];

	/* A training task evaluates the version that it starts from, and not its own result. */
	const char *evaluated = task->evaluate_only ? "; evaluation: " : "; before training: ";
	json_t	   *metrics = json_loads(spool->metrics, 0, NULL);

	fed_describe_metrics(json_object_get(metrics, "evaluation"), NULL, task->record_noise > 0, before, sizeof(before));
	fed_describe_metrics(json_object_get(metrics, "training"), NULL, false, during, sizeof(during));
	if (!task->evaluate_only)
		snprintf(sent, sizeof(sent), ", %zu bytes as %s", spool->delta.len, fed_encoding_name(spool->encoding));
	/* With record-level privacy, the weight 1 is sent in place of the count. */
	if (spool->num_samples > 0 && task->record_noise <= 0)
		snprintf(samples, sizeof(samples), ", %" PRId64 " sample%s", spool->num_samples,
				 spool->num_samples == 1 ? "" : "s");
	fed_log_event("accepted", json_pack("{s:o?}", "metrics", metrics), "%s round %" PRId64 ": accepted%s%s%s%s%s%s", task->session,
				  task->round, samples, sent, before[0] == '\0' ? "" : evaluated, before,
				  during[0] == '\0' ? "" : "; training: ", during);
}

static bool
send(FedIsland *island, const FedTask *task, const FedSpool *spool, FedError *err)
{
	FedReply	reply;
	FedError	why;
	bool		ok = fed_journal_sending(island->journal, island->host_id, task, spool, err) &&
		(task->evaluate_only
		 ? fed_submit_evaluation(island->t, task->round_id, spool->num_samples, spool->metrics, &reply, err)
		 : fed_upload_update(island->t, spool, NULL, &reply, err)) &&
		fed_journal_outcome(island->journal, island->host_id, task, &reply, err);

	if (!ok)
		return false;
	if (reply.status == FED_REPLY_ACCEPTED)
	{
		fed_round_accepted(island->state_dir, &island->owner, task);
		say_accepted(task, spool);
		return true;
	}
	if (fed_rejection_meaning(&reply) == FED_REJECTION_SOON)
		return fed_island_pause(island, 0.5, err);
	fed_log_warning("%s round %" PRId64 ": update rejected (%s): %s", task->session, task->round, reply.reason, reply.detail);
	if (fed_rejection_meaning(&reply) == FED_REJECTION_WAIT)
		return fed_island_pause(island, 5, err);
	fed_spool_drop(island->state_dir);
	if (fed_rejection_meaning(&reply) == FED_REJECTION_OVER)
		fed_island_warn_if_late(island, task);
	if (fed_rejection_meaning(&reply) != FED_REJECTION_BAD)
		return true;
	/* It would be asked for again, and refused again. */
	fed_error_public(&why, FED_ERR_SERVER, "%s", reply.detail);
	return fed_island_decline(island, task, why, err);
}

/* Seconds that what this machine lacks for sending, for example room for the journal, may take to come back. */
#define SEND_PATIENCE 60

/* The result is kept: to give its task back for a disk that is full for a moment would throw it away. */
static bool
send_patiently(FedIsland *island, const FedTask *task, const FedSpool *spool, FedError *err)
{
	FedWatch	watch;
	FedStep		step = fed_watch(&watch, island, task, NULL);
	double		until = fed_now() + SEND_PATIENCE;

	while (!send(island, task, spool, err))
	{
		if (err->kind != FED_ERR_LOCAL || fed_now() > until)
			return false;
		fed_island_complain(island, task, err);
		if (!fed_sleep(1))
			return fed_error_stopped(err);
		if (!fed_step(&step, 0, 0, err))
			return false;
	}
	return true;
}

/*
 * The policy may have changed since a result was kept (NULL: none is). If the
 * journal has that result already, its cost must not be counted twice.
 */
static bool
allowed(FedIsland *island, const FedTask *task, const FedSpool *kept, FedError *why)
{
	FedSpent	spent = {0};
	bool		is_paid = false;

	return (kept == NULL || fed_journal_has(island->journal, task, kept->digest, &is_paid, why)) &&
		(is_paid || fed_journal_spent(island->journal, &spent, why)) &&
		fed_policy_allows(island->policy, task, &spent, why);
}

/*
 * Whether an update was accepted whose answer was lost, with this process or on
 * its way: what was kept for the rounds after it counts only then. To begin it
 * again tells, also after its round.
 */
static bool
settle(FedIsland *island, const FedSpool *spool, FedError *err)
{
	FedTask		sent = {.round_id = spool->round_id};
	FedReply	reply;

	memcpy(sent.session_id, spool->session_id, sizeof(sent.session_id));
	if (spool->evaluation || strcmp(spool->owner.host_id, island->owner.host_id) != 0 ||
		!fed_kept_is_open(island->state_dir, &sent))
		return true;
	if (!fed_begin_update(island->t, spool->round_id, spool->digest, spool->encoding, &reply, NULL, err))
		return err->kind == FED_ERR_SERVER;
	if (reply.status == FED_REPLY_ACCEPTED)
		fed_kept_accept(island->state_dir, &sent);
	return true;
}

/* The result of this task, if it is kept already (*found). Any other makes room. */
static bool
find_kept(FedIsland *island, const FedTask *task, FedSpool *spool, bool *found, FedError *err)
{
	FedWatch	watch;
	const FedStep alive = fed_watch_alive(&watch, island, task);

	/* Usually it is the last round's, and hashing that would delay the download. */
	*found = fed_spool_peek(island->state_dir, spool) && fed_spool_is_for(spool, &island->owner, task);
	if (*found)
	{
		fed_spool_close(spool);
		*found = fed_spool_load(island->state_dir, NULL, &alive, spool);
	}
	if (*found)
		return true;
	if (!settle(island, spool, err))
	{
		fed_spool_close(spool);
		return false;
	}
	if (spool->owner.host_id[0] != '\0' && strcmp(spool->owner.host_id, island->host_id) != 0)
		fed_log_warning("discarding the unsent update in \"%s\": it belongs to Island \"%s\", not \"%s\"",
						island->state_dir, spool->owner.host_id, island->host_id);
	fed_spool_close(spool);
	fed_spool_drop(island->state_dir);
	return true;
}

bool
fed_island_update(FedIsland *island, const FedTask *task, FedError *err)
{
	FedError	why = {0};
	FedSpool	spool;
	bool		found;
	bool		ok;

	if (!find_kept(island, task, &spool, &found, err))
		return false;
	if (!found && (!allowed(island, task, NULL, &why) || !train(island, task, &spool, &why)))
		return fed_island_give_back(island, task, &why, err);
	ok = (!found || allowed(island, task, &spool, &why)) && send_patiently(island, task, &spool, &why);
	fed_spool_close(&spool);
	return ok || fed_island_give_back(island, task, &why, err);
}
