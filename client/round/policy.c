/*
 * policy.c
 *		What the data's owner allows, whatever a server asks.
 *
 * The file: {"workloads": [name or id …], "min_cohort": n, "max_local_epochs": n,
 * "require":
 * ["secure_aggregation" | "differential_privacy" | "local_differential_privacy"
 * …], "metrics": [name …], "min_noise_multiplier": x, "lifetime_epsilon": x,
 * "lifetime_delta": x, "record_epsilon": x, "secagg_mode": "active" | "semi_honest",
 * "secagg_weights": "declared" | "hidden", "secagg_metrics": "none" | "masked" |
 * "visible", "max_reveals_per_base": n, "max_clip_norm": x, "share_trainer_errors":
 * true | false, "recipes": [name …], "bases": [name …]}. Every key may be left
 * out; then it forbids nothing, but for share_trainer_errors, which allows
 * something. The last two are for `fed join`, which looks at them itself.
 */
#include "round/policy.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/text.h"
#include "core/privacy/accountant.h"
#include "core/privacy/gaussian_curve.h"

#define MAX_POLICY 1048576
#define USUAL_DELTA 1e-5

struct FedPolicy
{
	json_t	   *rules;
	FedSecaggPolicy secagg;
	FedConsent	consent;
};

/* Of the rules whose value is one of a few words: all of them, the most open one last. */
static const struct
{
	const char *key;
	const char *choices[3];
}			word_rules[] = {
	{"secagg_mode", {"active", "semi_honest"}},
	{"secagg_weights", {"hidden", "declared"}},
	{"secagg_metrics", {"none", "masked", "visible"}},
};

#define N_WORD_RULES (sizeof(word_rules) / sizeof(*word_rules))

/* The number of a rule's word; that of the most open one if it is not given; -1 if there is no such word. */
static int
choice(const json_t *value, size_t rule)
{
	int			n = word_rules[rule].choices[2] == NULL ? 2 : 3;

	for (int i = 0; value != NULL && i < n; i++)
	{
		if (json_is_string(value) && strcmp(json_string_value(value), word_rules[rule].choices[i]) == 0)
			return i;
	}
	return value == NULL ? n - 1 : -1;
}

static bool
is_string_list(const json_t *value)
{
	for (size_t i = 0; i < json_array_size(value); i++)
	{
		if (!json_is_string(json_array_get(value, i)))
			return false;
	}
	return json_is_array(value);
}

static bool
contains(const json_t *list, const char *text)
{
	for (size_t i = 0; i < json_array_size(list); i++)
	{
		if (fed_same_name(json_string_value(json_array_get(list, i)), text))
			return true;
	}
	return false;
}

static bool
allows_workload(const json_t *list, const FedTask *task)
{
	for (size_t i = 0; i < json_array_size(list); i++)
	{
		if (fed_task_is_of(task, json_string_value(json_array_get(list, i))))
			return true;
	}
	return list == NULL;
}

static bool
check_require(const json_t *list, FedError *err)
{
	for (size_t i = 0; i < json_array_size(list); i++)
	{
		const char *name = json_string_value(json_array_get(list, i));

		if (strcmp(name, "secure_aggregation") != 0 && strcmp(name, "differential_privacy") != 0 &&
			strcmp(name, "local_differential_privacy") != 0)
			return fed_error_set(err, FED_ERR_USAGE,
								 "unknown value \"%s\" in the policy's \"require\"; the allowed values are"
								 " secure_aggregation, differential_privacy and local_differential_privacy",
								 name);
	}
	return true;
}

static bool
check_word(size_t rule, const json_t *value, FedError *err)
{
	const char *const *choices = word_rules[rule].choices;
	char	   *given;

	if (choice(value, rule) >= 0)
		return true;
	given = json_dumps(value, JSON_ENCODE_ANY | JSON_COMPACT);
	fed_error_set(err, FED_ERR_USAGE, "\"%s\" in the policy must be \"%s\"%s%s%s or \"%s\", not %.100s", word_rules[rule].key, choices[0],
				  choices[2] == NULL ? "" : ", \"", choices[2] == NULL ? "" : choices[1], choices[2] == NULL ? "" : "\"",
				  choices[2] == NULL ? choices[1] : choices[2], given == NULL ? "that" : given);
	free(given);
	return false;
}

static bool
read_consent(json_t *value, FedConsent *out, FedError *err)
{
	json_error_t why;

	out->exists = true;
	if (json_unpack_ex(value, &why, JSON_STRICT, "{s?o, s?o, s?b, s?b, s?b, s?I, s?b, s?b, s?b, s?s}",
					   "agreed", &out->agreed,
					   "share", &out->share, "chose_share", &out->chose_share,
					   "validate_only", &out->validate_only, "record_privacy", &out->record_privacy,
					   "min_cell", &out->min_cell, "unadjusted", &out->unadjusted,
					   "hides_labels", &out->hides_labels, "record_noise", &out->record_noise,
					   "shared_budget", &out->shared_budget) != 0)
		return fed_error_set(err, FED_ERR_USAGE, "\"consent\" in the policy is invalid: %s", why.text);
	if ((out->agreed != NULL && !is_string_list(out->agreed)) || (out->share != NULL && !is_string_list(out->share)))
		return fed_error_set(err, FED_ERR_USAGE, "agreed and share under \"consent\" must be lists of names");
	return true;
}

static bool
check_rule(const char *key, const json_t *value, FedError *err)
{
	int64_t		whole;

	for (size_t i = 0; i < N_WORD_RULES; i++)
	{
		if (strcmp(key, word_rules[i].key) == 0)
			return check_word(i, value, err);
	}
	if (strcmp(key, "max_reveals_per_base") == 0)
		return (fed_json_whole(value, &whole) && whole >= 1 && whole <= UINT32_MAX) ||
			fed_error_set(err, FED_ERR_USAGE, "\"max_reveals_per_base\" in the policy must be an integer of at least 1");
	if (strcmp(key, "workloads") == 0 || strcmp(key, "metrics") == 0 || strcmp(key, "recipes") == 0 || strcmp(key, "bases") == 0)
		return is_string_list(value) || fed_error_set(err, FED_ERR_USAGE, "\"%s\" in the policy must be a list of names", key);
	if (strcmp(key, "require") == 0)
		return is_string_list(value) ? check_require(value, err)
			: fed_error_set(err, FED_ERR_USAGE, "\"require\" in the policy must be a list of names");
	if (strcmp(key, "min_cohort") == 0)
		return (fed_json_whole(value, &whole) && whole >= 1) ||
			fed_error_set(err, FED_ERR_USAGE, "\"min_cohort\" in the policy must be an integer of at least 1");
	if (strcmp(key, "max_local_epochs") == 0)
		return (fed_json_whole(value, &whole) && whole >= 1) ||
			fed_error_set(err, FED_ERR_USAGE, "\"max_local_epochs\" in the policy must be an integer of at least 1");
	if (strcmp(key, "lifetime_epsilon") == 0 || strcmp(key, "record_epsilon") == 0 ||
		strcmp(key, "min_noise_multiplier") == 0 || strcmp(key, "max_clip_norm") == 0)
		return (json_is_number(value) && json_number_value(value) > 0) ||
			fed_error_set(err, FED_ERR_USAGE, "\"%s\" in the policy must be a positive number", key);
	if (strcmp(key, "lifetime_delta") == 0)
		return (json_is_number(value) && json_number_value(value) > 0 && json_number_value(value) < 1) ||
			fed_error_set(err, FED_ERR_USAGE, "\"lifetime_delta\" in the policy must be a number between 0 and 1");
	if (strcmp(key, "share_trainer_errors") == 0)
		return json_is_boolean(value) || fed_error_set(err, FED_ERR_USAGE, "\"share_trainer_errors\" in the policy must be true or false");
	return fed_error_set(err, FED_ERR_USAGE,
						 "unknown key \"%s\" in the policy; the allowed keys are workloads, min_cohort, require, metrics,"
						 " min_noise_multiplier, lifetime_epsilon, lifetime_delta, max_local_epochs, max_clip_norm,"
						 " secagg_mode, secagg_weights, secagg_metrics, max_reveals_per_base, share_trainer_errors,"
						 " record_epsilon, recipes, bases",
						 key);
}

static uint32_t
count(const json_t *rules, const char *key)
{
	int64_t		value = 0;

	fed_json_int(rules, key, &value);
	return value > UINT32_MAX ? UINT32_MAX : (uint32_t) value;
}

static void
read_secagg(const json_t *rules, FedSecaggPolicy *out)
{
	out->active_only = choice(json_object_get(rules, "secagg_mode"), 0) == 0;
	out->hidden_weights = choice(json_object_get(rules, "secagg_weights"), 1) == 0;
	out->metrics = choice(json_object_get(rules, "secagg_metrics"), 2);
	/* Metrics and sums are computed from the same rows as the update, so the requirement covers them too. */
	if (out->metrics > 1 && contains(json_object_get(rules, "require"), "secure_aggregation"))
		out->metrics = 1;
	out->min_cohort = count(rules, "min_cohort");
	out->max_reveals_per_base = count(rules, "max_reveals_per_base");
	fed_json_number(rules, "max_clip_norm", &out->max_clip_norm);
}

FedPolicy *
fed_policy_of(json_t *rules, FedError *err)
{
	FedPolicy  *policy = calloc(1, sizeof(*policy));
	const char *key;
	json_t	   *value;
	bool		ok = json_is_object(rules) || fed_error_set(err, FED_ERR_USAGE, "the policy is not a JSON object");

	if (policy == NULL)
	{
		fed_error_memory(err);
		return NULL;
	}
	json_object_foreach(rules, key, value)
	{
		if (ok)
			ok = strcmp(key, "consent") == 0 ? read_consent(value, &policy->consent, err) : check_rule(key, value, err);
	}
	if (!ok)
	{
		free(policy);
		return NULL;
	}
	policy->rules = json_incref(rules);
	read_secagg(rules, &policy->secagg);
	return policy;
}

FedPolicy *
fed_policy_load(const char *path, FedError *err)
{
	char	   *text = fed_text_read(path, MAX_POLICY, err);
	json_t	   *rules = text == NULL ? NULL : fed_json_parse(text, "the policy", FED_ERR_USAGE, err);
	FedPolicy  *policy = rules == NULL ? NULL : fed_policy_of(rules, err);

	json_decref(rules);
	free(text);
	return policy;
}

const FedConsent *
fed_policy_consent(const FedPolicy *policy)
{
	static const FedConsent none = {0};

	return policy == NULL ? &none : &policy->consent;
}

json_t *
fed_policy_conditions(const FedPolicy *policy)
{
	static const char *const stated[] = {
		"require", "max_local_epochs", "min_cohort", "min_noise_multiplier", "max_clip_norm", "lifetime_epsilon",
		"record_epsilon", "secagg_mode", "secagg_weights", "secagg_metrics"
	};
	json_t	   *conditions = json_object();

	for (size_t i = 0; policy != NULL && i < sizeof(stated) / sizeof(*stated); i++)
	{
		json_t	   *rule = json_object_get(policy->rules, stated[i]);

		if (rule != NULL)
			json_object_set(conditions, stated[i], rule);
	}
	if (fed_policy_consent(policy)->record_noise)
		json_object_set_new(conditions, "record_noise", json_true());
	return conditions;
}

bool
fed_policy_demands_noise(const FedPolicy *policy)
{
	const json_t *rules = policy == NULL ? NULL : policy->rules;
	const json_t *required = json_object_get(rules, "require");

	return contains(required, "differential_privacy") || contains(required, "local_differential_privacy") ||
		json_object_get(rules, "min_noise_multiplier") != NULL || fed_policy_has_budget(policy);
}

double
fed_policy_record_epsilon(const FedPolicy *policy)
{
	return policy == NULL ? 0 : json_number_value(json_object_get(policy->rules, "record_epsilon"));
}

/* The other rules on noise protect the Island as a whole. Only its owner may accept a smaller unit in their place. */
static bool
approves_record_noise(const FedPolicy *policy, const FedTask *task)
{
	return task->record_choice.unit != NULL && fed_policy_record_epsilon(policy) > 0;
}

const FedSecaggPolicy *
fed_policy_secagg(const FedPolicy *policy)
{
	static const FedSecaggPolicy none = {.metrics = 2};

	return policy == NULL ? &none : &policy->secagg;
}

void
fed_policy_free(FedPolicy *policy)
{
	if (policy == NULL)
		return;
	json_decref(policy->rules);
	free(policy);
}

static bool
check_protections(const FedPolicy *policy, const FedTask *task, FedError *err)
{
	const json_t *required = json_object_get(policy->rules, "require");

	if (contains(required, "secure_aggregation") && !task->secure_aggregation)
		return fed_error_set(err, FED_ERR_POLICY, "the policy requires secure aggregation, but the session does not use it");
	/* The gate would decline too, but only after the download and after others have counted on this Island's masks. */
	if (policy->consent.record_noise && task->record_choice.unit == NULL)
		return fed_error_set(err, FED_ERR_POLICY, FED_REASON_RECORD_NOISE);
	/* The gate declines other unmasked rounds for their count. These send none, but little noise does not hide it. */
	if (task->record_choice.unit != NULL && policy->secagg.hidden_weights && !task->secure_aggregation)
		return fed_error_set(err, FED_ERR_POLICY, "the policy requires sample counts to be hidden, but the session does"
							 " not use secure aggregation");
	if (approves_record_noise(policy, task))
		return true;
	if (contains(required, "differential_privacy") && !task->differential_privacy)
		return fed_error_set(err, FED_ERR_POLICY, "the policy requires differential privacy, but the session does not use it");
	if (contains(required, "local_differential_privacy") && !task->local_privacy)
		return fed_error_set(err, FED_ERR_POLICY, "the policy requires local differential privacy, but the session does not use it");
	return true;
}

static bool
check_noise(double least, const FedTask *task, FedError *err)
{
	return task->evaluate_only || task->noise_multiplier >= least ||
		fed_error_public(err, FED_ERR_POLICY, "the policy requires a noise multiplier of at least %g, but the session"
						 " uses %g", least, task->noise_multiplier);
}

/* The norm of distributed noise is the round's, and checked with that (masks/checks.h). */
static bool
check_clipping(double most, const FedTask *task, FedError *err)
{
	return task->evaluate_only || !task->local_privacy || task->clip_norm <= most ||
		fed_error_public(err, FED_ERR_POLICY, "the policy allows a clip norm of at most %g, but the session uses %g",
						 most, task->clip_norm);
}

/*
 * Of noise that was added here. Noise of our own alone composes exactly (Balle,
 * Wang 2018). A sum of discrete Gaussians is not one, and only its Renyi
 * divergence is known to be that of a Gaussian (Kairouz, Liu, Steinke 2021): with
 * noise that was added together with others all of it goes by that, which never
 * gives less.
 */
static double
noise_epsilon(const FedSpent *spent, double delta)
{
	double		mu_squared = spent->local + spent->distributed;
	FedAccountant accountant;

	if (spent->distributed == 0)
		return fed_gaussian_epsilon(sqrt(spent->local), delta);
	fed_accountant_start(&accountant);
	fed_accountant_add(&accountant, 1 / sqrt(mu_squared), 1, FED_SAMPLING_NONE, 1);
	return fed_accountant_epsilon(&accountant, delta, false).epsilon;
}

static double
total_epsilon(const FedSpent *spent, double delta)
{
	return spent->stated + noise_epsilon(spent, delta);
}

/* For noise of its own an Island needs nobody's word. */
static bool
check_budget(double budget, double delta, const FedTask *task, const FedSpent *spent, FedError *err)
{
	FedSpent	after = *spent;
	double		before = total_epsilon(spent, delta);

	if (task->evaluate_only)
		return true;
	if (task->local_privacy)
		after.local += 1 / (task->noise_multiplier * task->noise_multiplier);
	else if (task->distributed_privacy)
		after.distributed += 1 / (task->noise_multiplier * task->noise_multiplier);
	else if (task->epsilon < 0)
		return fed_error_set(err, FED_ERR_POLICY, "the policy sets a lifetime epsilon,"
							 " but the task does not specify how much epsilon this round spends");
	else
		after.stated += task->epsilon;
	return total_epsilon(&after, delta) <= budget ||
		fed_error_public(err, FED_ERR_POLICY, "the lifetime epsilon of %g would be exceeded: %g is spent, and this"
						 " round costs %g", budget, before, total_epsilon(&after, delta) - before);
}

bool
fed_policy_affords(const FedPolicy *policy, const FedTask *task, const FedSpent *spent, FedError *err)
{
	double		budget;
	double		delta = USUAL_DELTA;

	if (policy == NULL || approves_record_noise(policy, task) ||
		!fed_json_number(policy->rules, "lifetime_epsilon", &budget))
		return true;
	fed_json_number(policy->rules, "lifetime_delta", &delta);
	return check_budget(budget, delta, task, spent, err);
}

bool
fed_policy_allows_epochs(const FedPolicy *policy, int64_t local_epochs, FedError *err)
{
	int64_t		most;

	if (policy == NULL || !fed_json_int(policy->rules, "max_local_epochs", &most))
		return true;
	if (local_epochs < 1)
		return fed_error_set(err, FED_ERR_POLICY, "the policy limits local_epochs, but the session does not set local_epochs");
	return local_epochs <= most ||
		fed_error_public(err, FED_ERR_POLICY, "the policy limits local_epochs to %" PRId64 ", but the session uses %"
						 PRId64, most, local_epochs);
}

bool
fed_policy_allows_steps(const FedPolicy *policy, const json_t *config, int64_t samples, double batch, FedError *err)
{
	double		epochs;
	double		steps;

	if (policy == NULL || !fed_json_number(policy->rules, "max_local_epochs", &epochs) ||
		!fed_json_number(config, "local_steps", &steps))
		return true;
	if (batch < 1)
		fed_json_number(config, "batch_size", &batch);
	if (batch < 1 || batch > (double) samples)
		batch = (double) samples;
	/* Every batch may be full, also at the end of an epoch. */
	return steps * batch <= epochs * (double) samples || fed_error_set(err, FED_ERR_POLICY, FED_REASON_STEPS);
}

/* DP-SGD ignores local_epochs, so the limit applies to the passes over the data that its steps add up to. */
static bool
allows_record_steps(const FedPolicy *policy, const FedRecordChoice *choice, FedError *err)
{
	double		epochs = choice->sampling_rate * (double) choice->steps;

	return choice->unit == NULL || fed_policy_allows_epochs(policy, (int64_t) fmax(1, ceil(epochs - 1e-9)), err);
}

bool
fed_policy_allows(const FedPolicy *policy, const FedTask *task, const FedSpent *spent, FedError *err)
{
	int64_t		cohort;
	double		least;

	if (policy == NULL)
		return true;
	if (!allows_workload(json_object_get(policy->rules, "workloads"), task))
		return fed_error_public(err, FED_ERR_POLICY, "the policy does not allow workload \"%s\"", task->workload);
	if (fed_json_int(policy->rules, "min_cohort", &cohort) && task->participants < cohort)
		return fed_error_public(err, FED_ERR_POLICY,
								"the policy requires a cohort of at least %" PRId64 " Islands, but this round has %" PRId64,
								cohort, task->participants);
	/* With secure aggregation the trainer gets the config of the task text, which fed_check_policy() checks. */
	if (task->secagg == NULL && !fed_policy_allows_epochs(policy, task->local_epochs, err))
		return false;
	if (!allows_record_steps(policy, &task->record_choice, err) || !check_protections(policy, task, err))
		return false;
	if (approves_record_noise(policy, task))
		return true;
	if (fed_json_number(policy->rules, "min_noise_multiplier", &least) && !check_noise(least, task, err))
		return false;
	if (policy->secagg.max_clip_norm > 0 && !check_clipping(policy->secagg.max_clip_norm, task, err))
		return false;
	return fed_policy_affords(policy, task, spent, err);
}

bool
fed_policy_has_budget(const FedPolicy *policy)
{
	return policy != NULL && json_object_get(policy->rules, "lifetime_epsilon") != NULL;
}

bool
fed_policy_shares_errors(const FedPolicy *policy)
{
	return policy != NULL && json_is_true(json_object_get(policy->rules, "share_trainer_errors"));
}

bool
fed_policy_lets_out(const FedPolicy *policy, const char *metric)
{
	const json_t *metrics = policy == NULL ? NULL : json_object_get(policy->rules, "metrics");

	return metrics == NULL || contains(metrics, metric);
}
