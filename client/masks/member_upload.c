/*
 * member_upload.c
 *		The third step: the update under its masks.
 */
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include <openssl/crypto.h>

#include "common/log.h"
#include "masks/masked_update.h"
#include "masks/member_step.h"
#include "masks/refuse.h"
#include "masks/sum_history.h"
#include "round/journal.h"

/* The envelope that an owner of U2 sent here, or NULL. */
static const uint8_t *
envelope_of(const FedInbox *inbox, uint32_t owner)
{
	for (size_t i = 0; i < inbox->n; i++)
	{
		if (inbox->envelopes[i].owner == (int64_t) owner && inbox->envelopes[i].whole)
			return inbox->envelopes[i].envelope;
	}
	return NULL;
}

/* C12: opens all once, to see which do not; the shares are not kept. */
static bool
open_all(const FedMemberStep *step, const FedInbox *inbox, const FedSecaggSet *u2, FedSecaggSet *closed, FedError *err)
{
	FedShare	sk_share;
	FedShare	b_share;
	FedSecrets	secrets;
	bool		ok = fed_secrets_load(step->dir, &secrets, err);

	memset(closed, 0, sizeof(*closed));
	for (uint32_t v = 1; ok && v <= step->state.n; v++)
	{
		const uint8_t *envelope = envelope_of(inbox, v);
		FedError	why = {0};

		if (v == step->state.u || !fed_set_has(u2, v))
			continue;
		if (envelope != NULL && fed_member_open_envelope(step, &secrets, v, envelope, sk_share, b_share, &why))
			continue;
		if (why.kind == FED_ERR_LOCAL)
		{
			*err = why;
			ok = false;
		}
		fed_set_add(closed, v);
	}
	OPENSSL_cleanse(sk_share, sizeof(sk_share));
	OPENSSL_cleanse(b_share, sizeof(b_share));
	fed_secrets_wipe(&secrets);
	return ok && fed_check_closed(&step->state, closed, err);
}

/* C11 and C12; U2 and the envelopes then are the state's. Those that are there already stay. */
static bool
take_inbox(FedMemberStep *step, const FedInbox *inbox, FedError *err)
{
	FedState   *state = &step->state;
	FedSecaggSet u2;
	FedSecaggSet closed;

	if (state->progress < FED_PROGRESS_ROSTER)
		return fed_refuse(err, 11, "this Island has not sent its shares in this attempt");
	if (!fed_check_u2(state, &inbox->u2, &u2, err))
		return false;
	if (state->progress >= FED_PROGRESS_INBOX)
		return true;
	if (!open_all(step, inbox, &u2, &closed, err))
		return false;
	state->u2 = u2;
	state->closed = closed;
	for (uint32_t v = 1; v <= state->n; v++)
	{
		const uint8_t *envelope = envelope_of(inbox, v);

		if (envelope != NULL)
			memcpy(state->envelopes[v - 1], envelope, FED_ENVELOPE_BYTES);
	}
	state->progress = FED_PROGRESS_INBOX;
	return fed_member_save(step, err);
}

static bool
complain(FedMemberStep *step, FedError *err)
{
	FedReply	reply;

	if (fed_set_size(&step->state.closed) == 0)
		return true;
	fed_log_warning("%s round %u: could not decrypt the shares of %u Islands", step->task->session, step->id.round,
					fed_set_size(&step->state.closed));
	return fed_send_complaint(step->m->t, &step->id, &step->state.closed, &reply, err) &&
		fed_member_taken("the complaint", &reply, err);
}

/* C13: the integers that were made for this base, or none. */
static bool
load_plain(const FedMemberStep *step, FedPlainUpdate *out, FedError *err)
{
	return fed_plain_update_load(step->dir, step->state.base, step->work->alive, out) ||
		fed_refuse(err, 13, "this round's quantized update was lost and cannot safely be recomputed");
}

/* C13: nothing but what was masked before may be sent for this attempt; the same integers give the same bytes. */
static bool
mask_again(FedMemberStep *step, const FedPlainUpdate *plain, const FedSecrets *secrets, FedError *err)
{
	FedState	again = step->state;
	char	   *path;

	if (!fed_masked_update_make(step->dir, plain, secrets, &again, step->work->alive, err))
		return false;
	if (memcmp(again.manifest, step->state.manifest, sizeof(again.manifest)) == 0)
		return true;
	/* Two vectors under one mask tell their difference to whoever has both. */
	path = fed_masked_path(step->dir);
	if (path != NULL)
		(void) unlink(path);
	free(path);
	return fed_refuse(err, 13, "the recomputed masked update differs from the one sent before");
}

static bool
mask_first(FedMemberStep *step, const FedPlainUpdate *plain, const FedSecrets *secrets, FedError *err)
{
	if (!fed_masked_update_make(step->dir, plain, secrets, &step->state, step->work->alive, err))
		return false;
	step->state.progress = FED_PROGRESS_MASKED;
	return fed_member_save(step, err);
}

/* C13: what c0 says of clipping and noise is how they were made. */
static bool
check_terms(const FedMemberStep *step, const FedPlainUpdate *plain, FedError *err)
{
	return memcmp(&plain->terms, &step->state.terms, sizeof(plain->terms)) == 0 ||
		fed_refuse(err, 13, "the clip norm or noise level has changed since this round's update was quantized");
}

/*
 * The coordinator pools nothing from scrambled sums, as when an Island has sent none. c_sk is never shared, and
 * gives the same words if the update is masked again.
 */
static bool
hide_exposed_counts(const FedMemberStep *step, const FedSecrets *secrets, FedPlainUpdate *plain, FedError *err)
{
	uint32_t	n = step->plan.sum_words;
	bool		exposes;

	if (!fed_sum_history_exposes_counts(step, &step->state.u2, &exposes, err))
		return false;
	if (!exposes || n == 0 || n > plain->aux_len)
		return true;
	fed_log_info("%s round %u: withholding the evaluation's counts, because this model was evaluated with other Islands",
				 step->task->session, step->id.round);
	return fed_sums_scramble(secrets->c_sk, plain->aux + plain->aux_len - n, n, err);
}

static bool
mask(FedMemberStep *step, FedPlainUpdate *plain, FedError *err)
{
	FedSecrets	secrets;
	bool		ok = check_terms(step, plain, err) && fed_secrets_load(step->dir, &secrets, err) &&
		hide_exposed_counts(step, &secrets, plain, err) &&
		(step->state.progress < FED_PROGRESS_MASKED ? mask_first(step, plain, &secrets, err)
		 : mask_again(step, plain, &secrets, err));

	fed_secrets_wipe(&secrets);
	return ok;
}

/* What was masked, ready to be sent. */
static bool
make_ready(FedMemberStep *step, FedPlainUpdate *plain, FedMaskedUpdate *out, FedError *err)
{
	bool		evaluation = step->task->evaluate_only;

	if (step->state.progress >= FED_PROGRESS_MASKED && fed_masked_update_open(step->dir, &step->state, evaluation, step->work->alive, out))
		return true;
	return mask(step, plain, err) && (fed_masked_update_open(step->dir, &step->state, evaluation, step->work->alive, out) ||
									  fed_error_set(err, FED_ERR_LOCAL, "could not read the saved masked update in \"%s\"",
													step->dir));
}

static bool
send_slices(FedMemberStep *step, const FedMaskedUpdate *masked, int64_t update_id, const FedSliceSet *present, FedReply *reply,
			FedError *err)
{
	for (uint64_t slice = 0; slice < fed_slice_count(masked->values.len); slice++)
	{
		if (fed_slice_set_has(present, slice))
			continue;
		if (!fed_send_slice(step->m->t, update_id, slice, masked->hashes + slice * FED_SHA256_BYTES,
							masked->values.data + slice * FED_SLICE_BYTES, fed_slice_length(masked->values.len, slice), reply, err))
			return false;
		if (reply->status == FED_REPLY_REJECTED)
			return true;
	}
	return true;
}

static bool
send_update(FedMemberStep *step, const FedMaskedUpdate *masked, const FedCommitment *what, FedReply *reply, FedError *err)
{
	FedSliceSet present = {0};
	int64_t		update_id;
	bool		ok;

	if (step->task->evaluate_only)
		return fed_send_evaluation(step->m->t, step->task->round_id, what, reply, err);
	ok = fed_slice_set_init(&present, fed_slice_count(masked->values.len), err) &&
		fed_send_begin(step->m->t, step->task->round_id, what->manifest, reply, &present, err);
	if (ok && reply->status == FED_REPLY_UPLOADING)
	{
		update_id = reply->update_id;
		ok = send_slices(step, masked, update_id, &present, reply, err) &&
			(reply->status == FED_REPLY_REJECTED || fed_send_commit(step->m->t, update_id, what, reply, err));
	}
	fed_slice_set_free(&present);
	return ok;
}

static bool
send_aux(FedMemberStep *step, FedError *err)
{
	FedReply	reply;

	return step->state.aux_len == 0 ||
		(fed_send_aux(step->m->t, &step->id, step->state.aux, step->state.aux_len, &reply, err) &&
		 fed_member_taken("the auxiliary values", &reply, err));
}

/*
 * Each commit spends, since a server may have had an earlier attempt revealed by
 * others; and other sessions may have spent since this one was advertised for.
 * What is in the journal was allowed, and counts already.
 */
static bool
may_spend(const FedMemberStep *step, const FedSpool *record, FedError *err)
{
	bool		sent;

	return fed_journal_has(step->m->journal, step->task, record->digest, &sent, err) &&
		(sent || fed_check_budget(step->task, step->m->journal, step->m->policy, err));
}

/* The journal's line and the call have the same numbers. */
static bool
commit(FedMemberStep *step, const FedMaskedUpdate *masked, const FedCommitment *what, FedReply *reply, FedError *err)
{
	FedSpool	record = {.round_id = step->task->round_id, .num_samples = what->num_samples,
	.metrics = (char *) what->metrics, .delta = masked->values};

	memcpy(record.digest, what->manifest, FED_SHA256_BYTES);
	return may_spend(step, &record, err) &&
		fed_journal_sending(step->m->journal, step->m->host_id, step->task, &record, err) && send_aux(step, err) &&
		send_update(step, masked, what, reply, err) &&
		fed_journal_outcome(step->m->journal, step->m->host_id, step->task, reply, err) &&
		fed_member_taken("the update", reply, err);
}

static bool
send_masked(FedMemberStep *step, const FedPlainUpdate *plain, const FedMaskedUpdate *masked, FedError *err)
{
	const FedIdentity *identity = step->state.mode == FED_SECAGG_ACTIVE ? step->m->identity : NULL;
	uint8_t		signature[FED_SIGNATURE_BYTES];
	FedCommitment what = {step->state.manifest, identity == NULL ? NULL : signature, -1, plain->metrics};
	FedSecaggError why;
	FedReply	reply;

	if (identity != NULL && !fed_sign_upload(identity->seed, step->state.manifest, signature, &why))
		return fed_core_failed(err, &why);
	if (step->plan.weights == FED_SECAGG_DECLARED)
		what.num_samples = plain->num_samples;
	if (!commit(step, masked, &what, &reply, err))
		return false;
	if (step->work->accepted != NULL)
		step->work->accepted(step->work->arg, step->task);
	fed_log_event("accepted", NULL, "%s round %u, attempt %u: masked update accepted, %llu bytes", step->task->session,
				  step->id.round, step->id.attempt, (unsigned long long) masked->values.len);
	return true;
}

static bool
mask_and_send(FedMemberStep *step, FedPlainUpdate *plain, FedError *err)
{
	FedMaskedUpdate masked;
	bool		ok;

	/* U3 may still be smaller than U2, but only now can the Island decline, which tells the session's creator why. */
	if (!fed_sum_history_check(step, &step->state.u2, err) || !make_ready(step, plain, &masked, err))
		return false;
	ok = send_masked(step, plain, &masked, err);
	fed_masked_update_close(&masked);
	return ok;
}

/* Trains if need be. *passed: meanwhile another attempt was begun, and this one is over. */
static bool
make_plain(FedMemberStep *step, FedPlainUpdate *plain, bool *passed, FedError *err)
{
	const FedState *state = &step->state;

	*passed = false;
	if (step->model_used)
		return true;			/* and loaded */
	if (!fed_member_train(step, err))
		return false;
	*passed = state->round != step->id.round || state->attempt != step->id.attempt;
	return *passed || load_plain(step, plain, err);
}

/* Integers that are lost are found out before anything of the inbox is written down or complained of. */
bool
fed_member_upload(FedMemberStep *step, FedError *err)
{
	FedInbox   *inbox = malloc(sizeof(*inbox));
	FedPlainUpdate plain = {0};
	bool		passed;
	bool		ok = (inbox != NULL || fed_error_memory(err)) &&
		fed_check_current(&step->state, step->id.round, step->id.attempt, err) && (!step->model_used || load_plain(step, &plain, err)) &&
		fed_ask_inbox(step->m->t, &step->id, inbox, err) && take_inbox(step, inbox, err) && complain(step, err) &&
		make_plain(step, &plain, &passed, err) && (passed || mask_and_send(step, &plain, err));

	free(inbox);
	fed_plain_update_close(&plain);
	return ok;
}
