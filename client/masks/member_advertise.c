/*
 * member_advertise.c
 *		The first step of an attempt: fresh keys, and what is said of them.
 */
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>

#include "masks/member_step.h"
#include "masks/refuse.h"

/* C3: the model and its tensors, and what was made for it before. */
static bool
check_model(FedMemberStep *step, FedSecaggParams *params, const FedNoiseTerms *terms, FedError *err)
{
	const FedTask *task = step->task;
	FedManifest *manifest = NULL;
	FedStatistics statistics = {0};
	bool		ok = step->work->fetch(step->work->arg, task, params->base, &manifest, err) &&
		fed_check_manifest(&step->plan, manifest, err) &&
		(manifest->parameters == task->parameters ||
		 fed_refuse(err, 3, "the model's parameter count does not match the task")) &&
		fed_statistics_find(&step->plan, manifest, &statistics, err) && fed_check_plain_update(step->dir, params->base, terms, err);

	fed_statistics_free(&statistics);
	fed_manifest_free(manifest);
	return ok;
}

/* C3 to C6; C1 and C2 came before. The params are then complete. */
static bool
check_all(FedMemberStep *step, FedSecaggParams *params, FedNoiseTerms *terms, FedError *err)
{
	const FedTask *task = step->task;
	const FedMember *m = step->m;
	const FedAttemptInfo *info = task->secagg;
	const FedPlan *plan = &step->plan;

	if (!fed_check_order(plan, &step->state, step->id.round, step->id.attempt, task->evaluate_only, err) ||
		!fed_plan_params(plan, task->session_id, step->id.round, step->id.attempt, task->evaluate_only, task->parameters,
						 info->clip, params, err) ||
		!fed_plan_noise_terms(&plan->privacy, info->clip, terms, err) || !fed_check_params(plan, info, params, err) ||
		!fed_check_allowed(task, m->journal, m->policy, err) || !fed_check_policy(plan, terms, m->policy, err) ||
		!fed_check_group(info, m->trust, err) || !check_model(step, params, terms, err) ||
		!fed_check_not_revealed(m->root, params, task->session_id, m->policy, err))
		return false;
	return step->state.progress != FED_PROGRESS_REVEALED ||
		(step->state.round != params->round && memcmp(step->state.base, params->base, sizeof(params->base)) != 0) ||
		fed_refuse(err, 5, "this Island has already revealed shares for this round or model in this session");
}

/* A pid stays the same from session to session, so that the other Islands recognise the members of an earlier sum. */
static bool
own_pid(const FedMember *m, uint8_t pid[FED_PID_BYTES], FedError *err)
{
	uint8_t		digest[FED_SHA256_BYTES];

	if (m->identity == NULL && !fed_sha256(m->host_id, strlen(m->host_id), digest))
		return fed_digest_error(err);
	memcpy(pid, m->identity == NULL ? digest : m->identity->pid, FED_PID_BYTES);
	return true;
}

static bool
make_adv(const FedMember *m, const FedSecrets *secrets, const uint8_t *c0, uint8_t out[FED_ADV_BYTES], FedError *err)
{
	FedSecaggError why;
	FedSecaggAdv adv;

	if (!own_pid(m, adv.pid, err))
		return false;
	if (!fed_x25519_public(secrets->c_sk, adv.c_pk, &why) ||
		!fed_x25519_public(secrets->m_sk, adv.m_pk, &why) || !fed_secagg_commit(c0, adv.pid, secrets->b, adv.commit, &why))
		return fed_core_failed(err, &why);
	fed_adv_pack(&adv, out);
	return true;
}

/* Whatever came before is erased first; then keys, then the state that speaks of them. */
static bool
begin_attempt(FedMemberStep *step, const FedSecaggParams *params, const FedNoiseTerms *terms, const uint8_t c0[FED_SHA256_BYTES],
			  FedError *err)
{
	FedState   *state = &step->state;
	FedSecrets	secrets;
	bool		ok = fed_state_drop_attempt(step->dir, state, err) && fed_secrets_make(&secrets, err);

	if (!ok)
		return false;
	state->has_task = true;
	memcpy(state->task, step->plan.hash, sizeof(state->task));
	state->metrics = step->plan.metrics;
	state->round = params->round;
	state->attempt = params->attempt;
	state->progress = FED_PROGRESS_ADVERTISED;
	state->mode = params->mode;
	state->min_updates = step->plan.min_updates;
	state->terms = *terms;
	memcpy(state->base, params->base, sizeof(state->base));
	memcpy(state->c0, c0, sizeof(state->c0));
	ok = make_adv(step->m, &secrets, c0, state->own, err) && fed_secrets_save(step->dir, &secrets, err) &&
		fed_member_save(step, err);
	fed_secrets_wipe(&secrets);
	return ok;
}

static bool
send_adv(FedMemberStep *step, FedError *err)
{
	const FedIdentity *identity = step->m->identity;
	const FedState *state = &step->state;
	uint8_t		signature[FED_SIGNATURE_BYTES];
	FedSecaggError why;
	FedReply	reply;

	if (identity != NULL && !fed_sign_adv(identity->seed, state->c0, state->own, signature, &why))
		return fed_core_failed(err, &why);
	return fed_member_note(step, "advertise", state->own, FED_ADV_BYTES, err) &&
		fed_send_advertise(step->m->t, &step->id, state->own, identity == NULL ? NULL : identity->public_key,
						   identity == NULL ? NULL : signature, &reply, err) &&
		fed_member_taken("the keys", &reply, err);
}

bool
fed_member_advertise(FedMemberStep *step, FedError *err)
{
	FedState   *state = &step->state;
	bool		resumes = step->id.round == state->round && step->id.attempt == state->attempt;
	uint8_t		c0[FED_SHA256_BYTES];
	FedSecaggParams params;
	FedNoiseTerms terms;
	FedSecaggError why;

	if (!check_all(step, &params, &terms, err))
		return false;
	if (!fed_secagg_c0(&params, c0, &why))
		return fed_core_failed(err, &why);
	if (resumes && memcmp(c0, state->c0, sizeof(c0)) != 0)
		return fed_refuse(err, 3, "the attempt's parameters have changed since this Island advertised its keys");
	return (resumes || begin_attempt(step, &params, &terms, c0, err)) && send_adv(step, err);
}
