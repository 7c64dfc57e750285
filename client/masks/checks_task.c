/*
 * checks_task.c
 *		C1 to C6: before an Island takes part in an attempt.
 */
#include <inttypes.h>
#include <string.h>

#include "masks/checks.h"
#include "masks/refuse.h"
#include "masks/used_models.h"
#include "round/journal.h"

bool
fed_check_mode(const FedPlan *plan, bool has_identity, const FedPolicy *policy, FedError *err)
{
	bool		active = plan->mode == FED_SECAGG_ACTIVE;

	if (has_identity && !active)
		return fed_refuse(err, 1, "the session uses secagg_mode \"semi_honest\", but an Island with an identity key requires \"active\"");
	if (!active && fed_policy_secagg(policy)->active_only)
		return fed_refuse(err, 1, "the session uses secagg_mode \"semi_honest\", but the policy requires \"active\"");
	return has_identity || !active ||
		fed_refuse(err, 1, "the session uses secagg_mode \"active\", but this Island was started without an identity key");
}

/* What the task promises of privacy is what the policy is asked about, so it must be what the text has. */
static bool
check_privacy(const FedPlanPrivacy *privacy, const FedTask *task, FedError *err)
{
	if (task->differential_privacy != privacy->on || task->distributed_privacy != privacy->on)
		return fed_refuse(err, 2, "the session's task definition says that Islands %s noise, but this round's task says the opposite",
						  privacy->on ? "add" : "do not add");
	if (privacy->on && task->noise_multiplier != privacy->noise_multiplier)
		return fed_refuse(err, 2, "the noise multiplier is %.17g in the session's task definition, but %.17g in this round's task",
						  privacy->noise_multiplier,
						  task->noise_multiplier);
	return !privacy->on || privacy->adaptive || task->clip_norm == privacy->clip_norm ||
		fed_refuse(err, 2, "the clip norm is %.17g in the session's task definition, but %.17g in this round's task",
				   privacy->clip_norm, task->clip_norm);
}

bool
fed_check_text(const FedPlan *plan, const FedState *state, const FedTask *task, FedError *err)
{
	const FedTaskEntry *workload = fed_task_text_find(plan->text, "workload");

	if (state->has_task && memcmp(state->task, plan->hash, sizeof(state->task)) != 0)
		return fed_refuse(err, 2, "the task definition has changed since the session's earlier rounds");
	if (strcmp(workload->string, task->workload) != 0)
		return fed_refuse(err, 2, "the workload is \"%.80s\" in the session's task definition, but \"%.80s\" in this round's task",
						  workload->string, task->workload);
	if ((int64_t) plan->total_rounds != task->total_rounds)
		return fed_refuse(err, 2, "the session's task definition specifies %" PRIu32 " rounds, but this round's task specifies %" PRId64,
						  plan->total_rounds, task->total_rounds);
	return check_privacy(&plan->privacy, task, err) && fed_plan_check_training(&plan->training, task, err);
}

static bool
differs(const char *name, double given, double own, FedError *err)
{
	return fed_refuse(err, 3, "the coordinator sent %s = %.17g, but the task definition implies %.17g", name, given, own);
}

static bool
check_names(const FedPlan *plan, const FedAttemptInfo *info, FedError *err)
{
	static const char *const metrics[] = {"none", "masked", "visible"};
	static const char *const all_weights[] = {NULL, "declared", "hidden", "unit"};
	const char *weights = all_weights[plan->weights];
	const char *mode = plan->mode == FED_SECAGG_ACTIVE ? "active" : "semi_honest";

	if (strcmp(info->mode, mode) != 0)
		return fed_refuse(err, 3, "the coordinator sent secagg_mode = %s, but the task definition specifies %s", info->mode, mode);
	if (strcmp(info->weights, weights) != 0)
		return fed_refuse(err, 3, "the coordinator sent secagg_weights = %s, but the task definition specifies %s", info->weights, weights);
	return strcmp(info->metrics, metrics[plan->metrics]) == 0 ||
		fed_refuse(err, 3, "the coordinator sent secagg_metrics = %s, but the task definition specifies %s", info->metrics, metrics[plan->metrics]);
}

static bool
check_vectors(const FedAttemptInfo *info, const FedSecaggParams *own, FedError *err)
{
	if (info->n_vectors != own->n_vectors)
		return differs("the number of vectors", (double) info->n_vectors, own->n_vectors, err);
	for (uint32_t i = 0; i < own->n_vectors; i++)
	{
		if (info->vectors[i].stream != (int64_t) own->vectors[i].stream)
			return differs("a vector's stream", (double) info->vectors[i].stream, own->vectors[i].stream, err);
		if (info->vectors[i].n_values != (int64_t) own->vectors[i].n_values)
			return differs("d", (double) info->vectors[i].n_values, (double) own->vectors[i].n_values, err);
		if (info->vectors[i].range != own->vectors[i].range)
			return differs("R", info->vectors[i].range, own->vectors[i].range, err);
	}
	return true;
}

bool
fed_check_params(const FedPlan *plan, const FedAttemptInfo *info, const FedSecaggParams *own, FedError *err)
{
	const struct
	{
		const char *name;
		double		given;
		double		own;
	}			numbers[] = {
		{"max_attempts", (double) info->max_attempts, plan->max_attempts},
		{"min_updates", (double) info->min_updates, plan->min_updates},
		{"aux_len", (double) info->aux_len, own->aux_len},
		{"slice_values", (double) info->slice_values, own->slice_values},
		{"Q", (double) info->Q, (double) own->Q},
		{"W_cap", (double) info->W_cap, own->W_cap},
		{"n_cap", (double) info->n_cap, own->n_cap},
		{"n_max", (double) info->n_max, own->n_max},
		{"clip", info->clip, own->clip},
		{"noise_var", (double) info->noise_var, (double) own->noise_var},
		{"aux_noise_var", (double) info->aux_noise_var, (double) own->aux_noise_var},
	};

	for (size_t i = 0; i < sizeof(numbers) / sizeof(*numbers); i++)
	{
		if (numbers[i].given != numbers[i].own)
			return differs(numbers[i].name, numbers[i].given, numbers[i].own, err);
	}
	return check_names(plan, info, err) && check_vectors(info, own, err);
}

/* One tensor as a line: type, whether it is trained, dimensions, and its name with its length before it. */
static bool
hash_tensor(FedSha256 *sum, const FedManifestTensor *tensor)
{
	char		text[FED_MODEL_MAX_RANK * 24 + 64];
	size_t		name_len = strlen(tensor->spec.name);
	size_t		used = (size_t) snprintf(text, sizeof(text), "%s %d ", fed_dtype_name(tensor->spec.dtype), tensor->trainable);

	for (size_t i = 0; i < tensor->spec.rank; i++)
		used += (size_t) snprintf(text + used, sizeof(text) - used, "%s%" PRIu64, i == 0 ? "" : ",", tensor->spec.shape[i]);
	used += (size_t) snprintf(text + used, sizeof(text) - used, " %zu ", name_len);
	return fed_sha256_update(sum, text, used) && fed_sha256_update(sum, tensor->spec.name, name_len) &&
		fed_sha256_update(sum, "\n", 1);
}

bool
fed_check_manifest(const FedPlan *plan, const FedManifest *manifest, FedError *err)
{
	FedSha256  *sum = fed_sha256_new();
	uint8_t		hash[FED_SHA256_BYTES];
	bool		ok = sum != NULL;

	for (size_t i = 0; ok && i < manifest->n_tensors; i++)
		ok = hash_tensor(sum, &manifest->tensors[i]);
	ok = ok && fed_sha256_final(sum, hash);
	fed_sha256_free(sum);
	if (!ok)
		return fed_digest_error(err);
	return memcmp(hash, plan->manifest, sizeof(hash)) == 0 ||
		fed_refuse(err, 3, "the model's tensors do not match those in the task definition");
}

/* The last round is followed by its evaluation, and by up to 15 of the versions that the result is compared with. */
#define MAX_EVALUATIONS 16

bool
fed_check_order(const FedPlan *plan, const FedState *state, uint32_t round, uint32_t attempt, bool evaluation, FedError *err)
{
	bool		same = round == state->round && attempt == state->attempt;

	if (round > plan->total_rounds + (evaluation ? MAX_EVALUATIONS : 0))
		return fed_refuse(err, 4, "round %" PRIu32 " is out of range: the session's last round is %" PRIu32, round, plan->total_rounds);
	if (attempt < 1 || attempt > plan->max_attempts)
		return fed_refuse(err, 4, "attempt %" PRIu32 " is out of range: the session allows at most %" PRIu32, attempt, plan->max_attempts);
	if (round < state->round || (round == state->round && attempt < state->attempt))
		return fed_refuse(err, 4, "round %" PRIu32 ", attempt %" PRIu32 " was requested, but this Island is already in"
						  " round %" PRIu32 ", attempt %" PRIu32,
						  round, attempt, state->round, state->attempt);
	return !same || state->progress != FED_PROGRESS_NONE ||
		fed_refuse(err, 4, "round %" PRIu32 ", attempt %" PRIu32 " was already started, but its state was lost", round, attempt);
}

bool
fed_check_not_revealed(const char *root, const FedSecaggParams *params, const char *session_id, const FedPolicy *policy,
					   FedError *err)
{
	uint32_t	most = fed_policy_secagg(policy)->max_reveals_per_base;
	FedRevealed found;

	if (!fed_revealed_find(root, session_id, params->round, params->base, NULL, NULL, &found, err))
		return false;
	if (found.other || found.same)
		return fed_refuse(err, 5, "this Island has already revealed shares for this round or model in this session");
	return most == 0 || found.of_base < most ||
		fed_refuse(err, 5, "this Island has already revealed shares %" PRIu32 " times for this model, and the policy allows"
				   " at most %" PRIu32,
				   found.of_base, most);
}

bool
fed_check_plain_update(const char *dir, const uint8_t base[FED_SHA256_BYTES], const FedNoiseTerms *terms, FedError *err)
{
	FedNoiseTerms made_with;
	bool		used;

	if (!fed_used_models_find(dir, base, &used, err))
		return false;
	if (!fed_plain_update_terms(dir, base, &made_with))
		return !used || fed_refuse(err, 13, "this Island's quantized update for this model was lost and cannot safely be recomputed");
	return memcmp(&made_with, terms, sizeof(made_with)) == 0 ||
		fed_refuse(err, 3, "this Island's update for this model was quantized with clip norm %.17g and noise variance"
				   " %" PRIu64 ", but this attempt uses clip norm %.17g and noise variance %" PRIu64,
				   made_with.clip, made_with.noise_var, terms->clip, terms->noise_var);
}

bool
fed_check_policy(const FedPlan *plan, const FedNoiseTerms *terms, const FedPolicy *policy, FedError *err)
{
	const FedSecaggPolicy *rules = fed_policy_secagg(policy);
	const FedTaskEntry *epochs = fed_task_text_find(plan->text, "local_epochs");
	FedError	why = {0};

	if (!fed_policy_allows_epochs(policy, epochs != NULL && epochs->type == FED_TASK_INTEGER ? epochs->integer : 0, &why))
		return fed_refuse(err, 6, "%s", why.message);
	if (plan->n_max < rules->min_cohort)
		return fed_refuse(err, 6, "the session has at most %" PRIu32 " Islands per round, but the policy requires at least %" PRIu32,
						  plan->n_max, rules->min_cohort);
	if (plan->weights == FED_SECAGG_DECLARED && rules->hidden_weights)
		return fed_refuse(err, 6, "the session discloses each Island's sample count, but the policy requires sample counts to be hidden");
	if (rules->max_clip_norm > 0 && terms->clip > rules->max_clip_norm)
		return fed_refuse(err, 6, "the round's clip norm is %g, but the policy allows at most %g", terms->clip, rules->max_clip_norm);
	return (int) plan->metrics <= (int) rules->metrics ||
		fed_refuse(err, 6, "the session discloses more about metrics than the policy's \"secagg_metrics\" allows");
}

bool
fed_check_group(const FedAttemptInfo *info, const FedTrust *trust, FedError *err)
{
	if (info->group == NULL || fed_trust_has_group(trust, info->group))
		return true;
	for (size_t i = 0; i < json_array_size(info->excluded_keys); i++)
	{
		const char *hex = json_string_value(json_array_get(info->excluded_keys, i));
		uint8_t		key[FED_KEY_BYTES];

		if (hex != NULL && fed_hex_decode(hex, key, sizeof(key)) && fed_trust_has(trust, key))
			return fed_refuse(err, 6, "the session excludes a verified site; include it, or confirm the group with"
							  " \"fed keys ISLAND --group %.300s\" (or \"fed island trust\")", info->group);
	}
	return true;
}

/* What a policy says, under the check's number; what is no refusal stays what it is. */
static bool
refuse_as_policy(const FedError *why, FedError *err)
{
	if (why->kind == FED_ERR_POLICY)
		return fed_refuse(err, 6, "%s", why->message);
	*err = *why;
	return false;
}

bool
fed_check_allowed(const FedTask *task, const FedJournal *journal, const FedPolicy *policy, FedError *err)
{
	FedError	why = {0};
	FedSpent	spent;

	return fed_journal_spent(journal, &spent, err) &&
		(fed_policy_allows(policy, task, &spent, &why) || refuse_as_policy(&why, err));
}

bool
fed_check_budget(const FedTask *task, const FedJournal *journal, const FedPolicy *policy, FedError *err)
{
	FedError	why = {0};
	FedSpent	spent;

	return fed_journal_spent(journal, &spent, err) &&
		(fed_policy_affords(policy, task, &spent, &why) || refuse_as_policy(&why, err));
}
