/*
 * member_reveal.c
 *		The last steps: agreeing on who is summed, and giving shares away for it.
 */
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>

#include "common/log.h"
#include "masks/member_step.h"
#include "masks/refuse.h"
#include "masks/sum_history.h"

/* The hash of the sets that this Island saw. */
static bool
hash_sets(const FedState *state, const FedSecaggSet *u3, uint8_t sets[FED_SHA256_BYTES], FedError *err)
{
	FedSecaggError why;

	return fed_secagg_sets(state->ctx, &state->u2, u3, sets, &why) || fed_core_failed(err, &why);
}

static bool
need_masked(const FedState *state, int check, FedError *err)
{
	return state->progress >= FED_PROGRESS_MASKED ||
		fed_refuse(err, check, "this Island has not masked an update in this attempt");
}

static bool
send_agree(FedMemberStep *step, const uint8_t sets[FED_SHA256_BYTES], FedError *err)
{
	uint8_t		signature[FED_SIGNATURE_BYTES];
	FedSecaggError why;
	FedReply	reply;

	if (!fed_sign_agree(step->m->identity->seed, sets, signature, &why))
		return fed_core_failed(err, &why);
	return fed_member_note(step, "agree", sets, FED_SHA256_BYTES, err) &&
		fed_send_agree(step->m->t, &step->id, signature, &reply, err) && fed_member_taken("the signature", &reply, err);
}

/* C14, C15 and C5; what is signed is then the state's. */
static bool
agree_on(FedMemberStep *step, const FedAgreements *given, FedError *err)
{
	FedState   *state = &step->state;
	uint8_t		sets[FED_SHA256_BYTES];
	FedSecaggSet u3;

	if (!need_masked(state, 14, err) || !fed_check_sets(14, state, given, &u3, err) || !fed_check_signed(state, &u3, err) ||
		!fed_sum_history_check(step, &u3, err) || !hash_sets(state, &u3, sets, err))
		return false;
	if (state->mode != FED_SECAGG_ACTIVE || step->m->identity == NULL)
		return fed_refuse(err, 14, "the coordinator asked for a signature, but this session does not use signatures");
	if (state->progress < FED_PROGRESS_AGREED)
	{
		state->u3 = u3;
		state->progress = FED_PROGRESS_AGREED;
		if (!fed_member_save(step, err))
			return false;
	}
	return send_agree(step, sets, err);
}

bool
fed_member_agree(FedMemberStep *step, FedError *err)
{
	FedAgreements *given = malloc(sizeof(*given));
	bool		ok = (given != NULL || fed_error_memory(err)) &&
		fed_check_current(&step->state, step->id.round, step->id.attempt, err) &&
		fed_ask_sets(step->m->t, &step->id, given, err) && agree_on(step, given, err);

	free(given);
	return ok;
}

/* One entry per owner: of b for those in U3, of m_sk for the others; the own ones from the own polynomials. */
static bool
make_entries(const FedMemberStep *step, const FedSecrets *secrets, const FedSecaggSet *u3, FedReveal *entries, size_t *count,
			 FedError *err)
{
	const FedState *state = &step->state;
	FedShare	sk_shares[FED_SECAGG_MAX_COHORT];
	FedShare	b_shares[FED_SECAGG_MAX_COHORT];
	bool		ok = fed_member_deal_shares(step, secrets, sk_shares, b_shares, err);

	*count = 0;
	for (uint32_t v = 1; ok && v <= state->n; v++)
	{
		FedReveal  *entry = &entries[*count];
		FedShare   *sk = &sk_shares[v - 1];
		FedShare   *b = &b_shares[v - 1];
		bool		in_sum = fed_set_has(u3, v);

		if (!fed_set_has(&state->u2, v) || fed_set_has(&state->closed, v))
			continue;
		ok = v == state->u || fed_member_open_envelope(step, secrets, v, state->envelopes[v - 1], *sk, *b, err);
		entry->owner = v;
		entry->kind = in_sum ? FED_REVEAL_B : FED_REVEAL_SK;
		entry->x = (uint8_t) state->u;
		memcpy(entry->share, in_sum ? *b : *sk, sizeof(FedShare));
		(*count)++;
	}
	OPENSSL_cleanse(sk_shares, sizeof(sk_shares));
	OPENSSL_cleanse(b_shares, sizeof(b_shares));
	return ok;
}

/* C20. The reveal is then the state's, but not yet on the disk. */
static bool
make_reveal(FedMemberStep *step, const FedSecaggSet *u3, FedError *err)
{
	FedState   *state = &step->state;
	FedReveal	entries[FED_SECAGG_MAX_COHORT];
	FedSecrets	secrets;
	size_t		count = 0;
	bool		ok = fed_secrets_load(step->dir, &secrets, err) && make_entries(step, &secrets, u3, entries, &count, err);

	fed_secrets_wipe(&secrets);
	if (ok)
	{
		fed_reveal_pack(entries, count, state->reveal);
		state->reveal_len = (uint32_t) (count * FED_REVEAL_BYTES);
		ok = fed_check_kinds(state, u3, state->reveal, state->reveal_len, err);
	}
	OPENSSL_cleanse(entries, sizeof(entries));
	return ok;
}

/*
 * From here on the reveal may be on its way: it is on the disk, and it is
 * remembered, before anything is sent. The keys are then good for nothing more.
 */
static bool
send_reveal(FedMemberStep *step, const uint8_t sets[FED_SHA256_BYTES], FedError *err)
{
	FedState   *state = &step->state;
	FedReply	reply;

	if (!fed_sum_history_add(step, &state->u3, err) || !fed_revealed_add(step->m->root, state, sets, err) ||
		!fed_secrets_erase(step->dir, err) ||
		!fed_member_note(step, "reveal", state->reveal, state->reveal_len, err) ||
		!fed_send_reveal(step->m->t, &step->id, state->reveal, state->reveal_len, &reply, err))
		return false;
	if (reply.status == FED_REPLY_REJECTED && strcmp(reply.reason, "secagg_stale") == 0)
	{
		fed_log_info("%s round %u, attempt %u: other Islands have already sent enough shares", step->task->session, step->id.round,
					 step->id.attempt);
		return true;
	}
	if (!fed_member_taken("the revealed shares", &reply, err))
		return false;
	fed_log_event("revealed", NULL, "%s round %u, attempt %u: sent shares to unmask the sum of %u updates", step->task->session,
				  step->id.round, step->id.attempt, fed_set_size(&state->u3));
	return true;
}

/* C16 to C18, in the order that tells most: what was revealed before, what was signed, who else signed. */
static bool
check_all(const FedMemberStep *step, const FedAgreements *given, FedSecaggSet *u3, uint8_t sets[FED_SHA256_BYTES], FedError *err)
{
	const FedState *state = &step->state;
	const FedMember *m = step->m;

	return need_masked(state, 16, err) && fed_check_sets(16, state, given, u3, err) && hash_sets(state, u3, sets, err) &&
		fed_check_reveal(m->root, state, sets, u3, m->policy, err) && fed_check_signed(state, u3, err) &&
		fed_sum_history_check(step, u3, err) &&
		(state->mode != FED_SECAGG_ACTIVE || fed_check_signatures(state, given, sets, u3, m->identity, m->trust, err));
}

static bool
reveal_for(FedMemberStep *step, const FedAgreements *given, FedError *err)
{
	FedState   *state = &step->state;
	uint8_t		sets[FED_SHA256_BYTES];
	FedSecaggSet u3;

	if (!check_all(step, given, &u3, sets, err))
		return false;
	if (state->progress < FED_PROGRESS_REVEALED)
	{
		if (!make_reveal(step, &u3, err))
			return false;
		state->u3 = u3;
		state->progress = FED_PROGRESS_REVEALED;
		if (!fed_member_save(step, err))
			return false;
	}
	return send_reveal(step, sets, err);
}

/* Of an attempt that is not in hand, when it has revealed for the round: that says more than C16. */
static bool
check_other_attempt(const FedMemberStep *step, FedError *err)
{
	FedRevealed found;

	if (step->id.round == step->state.round && step->id.attempt == step->state.attempt)
		return true;
	if (!fed_revealed_find(step->m->root, step->id.session_id, step->id.round, step->state.base, NULL, NULL, &found, err))
		return false;
	return !found.other || fed_refuse(err, 18, "this Island has already revealed shares for this round or model in this session");
}

bool
fed_member_reveal(FedMemberStep *step, FedError *err)
{
	FedAgreements *given = malloc(sizeof(*given));
	bool		ok = (given != NULL || fed_error_memory(err)) && check_other_attempt(step, err) &&
		fed_check_current(&step->state, step->id.round, step->id.attempt, err) &&
		fed_ask_agreements(step->m->t, &step->id, given, err) && reveal_for(step, given, err);

	free(given);
	return ok;
}
