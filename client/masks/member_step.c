/*
 * member_step.c
 *		One step of a secure aggregation attempt: its data, and tools for all steps.
 */
#include "masks/member_step.h"

#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>

#include "masks/refuse.h"
#include "masks/used_models.h"
#include "round/journal.h"

bool
fed_member_step_begin(FedMemberStep *step, FedMember *m, const FedTask *task, const FedMemberWork *work, FedError *err)
{
	const FedAttemptInfo *info = task->secagg;

	memset(step, 0, sizeof(*step));
	step->m = m;
	step->task = task;
	step->work = work;
	if (info->round < 1 || info->round > INT32_MAX || info->attempt < 1 || info->attempt > INT32_MAX ||
		(!task->evaluate_only && info->round != task->round))
		return fed_refuse(err, 4, "the task has an invalid round or attempt number");
	step->id = (FedAttemptId) {task->session_id, (uint32_t) info->round, (uint32_t) info->attempt};
	step->dir = fed_state_dir(m->root, task->session_id, err);
	if (step->dir != NULL && fed_state_load(step->dir, task->session_id, &step->state, err) &&
		fed_used_models_find(step->dir, step->state.base, &step->model_used, err) &&
		fed_plan_read(&step->plan, info->task_text, info->task_text_len, err) &&
		fed_check_mode(&step->plan, m->identity != NULL, m->policy, err) &&
		fed_check_text(&step->plan, &step->state, task, err))
		return true;
	fed_member_step_end(step);
	return false;
}

void
fed_member_step_end(FedMemberStep *step)
{
	fed_plan_free(&step->plan);
	free(step->dir);
	step->dir = NULL;
}

bool
fed_member_save(FedMemberStep *step, FedError *err)
{
	return fed_state_save(step->dir, &step->state, err);
}

bool
fed_member_note(const FedMemberStep *step, const char *message, const void *data, size_t len, FedError *err)
{
	return fed_journal_message(step->m->journal, step->m->host_id, step->task, step->id.attempt, message, data, len, err);
}

bool
fed_member_taken(const char *message, const FedReply *reply, FedError *err)
{
	if (reply->status != FED_REPLY_REJECTED)
		return true;
	return fed_error_public(err, FED_ERR_SERVER, "the coordinator rejected %s for secure aggregation (%s): %s",
							message, reply->reason, reply->detail);
}

bool
fed_member_deal_shares(const FedMemberStep *step, const FedSecrets *secrets, FedShare *sk_shares, FedShare *b_shares, FedError *err)
{
	const FedState *state = &step->state;
	FedSecaggError why;

	return (fed_shamir_deal(secrets->m_sk, secrets->sk_coefficients, state->t, state->n, sk_shares, &why) &&
			fed_shamir_deal(secrets->b, secrets->b_coefficients, state->t, state->n, b_shares, &why)) ||
		fed_core_failed(err, &why);
}

bool
fed_member_open_envelope(const FedMemberStep *step, const FedSecrets *secrets, uint32_t owner, const uint8_t envelope[FED_ENVELOPE_BYTES],
						 FedShare sk_share, FedShare b_share, FedError *err)
{
	const FedState *state = &step->state;
	uint8_t		key[FED_KEY_BYTES];
	FedSecaggError why;
	FedSecaggAdv adv;
	bool		ok;

	fed_adv_unpack(state->advs[owner - 1], &adv);
	ok = fed_share_key(secrets->c_sk, adv.c_pk, state->ctx, owner, state->u, key, &why) &&
		fed_envelope_open(key, state->ctx, owner, state->u, envelope, sk_share, b_share, &why);
	OPENSSL_cleanse(key, sizeof(key));
	return ok || fed_refuse_core(err, 12, &why);
}
