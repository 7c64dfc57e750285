/*
 * gate.c
 *		Applies the table of disclosures to everything that an Island computes from its rows.
 */
#include "round/gate.h"

#include <stdio.h>
#include <string.h>

#include "common/json.h"

#define MAX_FIELD 128

/* One value of a message. */
typedef struct Field
{
	const FedDisclosure *content;
	const char *key;			/* NULL stands for any of the content's keys */
	const json_t *value;
} Field;

/* The coordinator reads these, so they say nothing about the data. */
static const char *const reasons[FED_SAFEGUARDS] = {
	[FED_LACKS_NOISE] = FED_REASON_RECORD_NOISE,
	[FED_VALIDATE_ONLY] = "the site has joined only to validate",
	[FED_POLICY_HIDES] = "the policy requires sample counts to be hidden, but the session discloses them",
	[FED_MASKED_METRICS] = "the policy's \"secagg_metrics\" requires masked metrics, but the session discloses them",
	[FED_NO_METRICS] = "the policy's \"secagg_metrics\" allows no metrics",
	[FED_SMALL_CELL] = "the result could reveal single rows of the site (--min-class-rows)",
};

static bool
is_text(const json_t *value, const char *text)
{
	return json_is_string(value) && strcmp(json_string_value(value), text) == 0;
}

/* Returns false if there is no list or no name. */
static bool
lacks(const json_t *list, const char *name)
{
	if (!json_is_array(list) || name == NULL)
		return false;
	for (size_t i = 0; i < json_array_size(list); i++)
	{
		if (is_text(json_array_get(list, i), name))
			return false;
	}
	return true;
}

static const json_t *
config(const FedGate *gate, const char *key)
{
	return json_object_get(json_object_get(gate->task, "config"), key);
}

/* fed writes a masked round's document itself, from the text that it enforces. Every other task has a round_id. */
static bool
is_masked_round(const FedGate *gate)
{
	return gate->task != NULL && json_object_get(gate->task, "round_id") == NULL;
}

static bool
session_hides_samples(const FedGate *gate)
{
	return (is_masked_round(gate) || json_is_true(config(gate, "secure_aggregation"))) &&
		json_is_string(config(gate, "secagg_weights")) && !is_text(config(gate, "secagg_weights"), "declared");
}

static bool
is_masked(const FedGate *gate, FedChannel channel)
{
	const json_t *metrics = config(gate, "secagg_metrics");

	if (channel == FED_IN_THE_OPEN || !is_masked_round(gate))
		return false;
	if (channel == FED_AS_METRIC)
		return is_text(metrics, "masked") || is_text(metrics, "none");
	return channel == FED_AS_UPDATE || session_hides_samples(gate);
}

static bool
applies(const FedGate *gate, FedSafeguard safeguard, const Field *field)
{
	const FedConsent *consent = fed_policy_consent(gate->policy);
	const FedSecaggPolicy *secagg = fed_policy_secagg(gate->policy);

	switch (safeguard)
	{
		case FED_LACKS_NOISE:
			return consent->record_noise && gate->task != NULL && !gate->record_privacy;
		case FED_VALIDATE_ONLY:
			return consent->validate_only;
		case FED_UNSHARED:
			return lacks(consent->share, field->content->share);
		case FED_BEFORE_SHARE:
			return consent->exists && consent->share == NULL;
		case FED_RECORD_PRIVACY:
			return gate->record_privacy || consent->record_privacy || consent->record_noise;
		case FED_DEMANDS_NOISE:
			return consent->share != NULL && !consent->chose_share && fed_policy_demands_noise(gate->policy);
		case FED_POLICY_HIDES:
			return secagg->hidden_weights;
		case FED_SESSION_HIDES:
			return session_hides_samples(gate) && !is_masked(gate, field->content->channel);
		case FED_MASKED_METRICS:
			return secagg->metrics == 1;
		case FED_NO_METRICS:
			return secagg->metrics == 0;
		case FED_UNLISTED:
			return field->key != NULL && !fed_policy_lets_out(gate->policy, field->key);
		case FED_PRIVATE_ERRORS:
			return !fed_policy_shares_errors(gate->policy);
		case FED_SMALL_CELL:
			return json_is_number(field->value) && json_number_value(field->value) < (double) consent->min_cell;
		case FED_UNADJUSTED:
			return consent->unadjusted;
		case FED_HIDES_LABELS:
			return consent->hides_labels && field->key != NULL && strcmp(field->key, "loss") != 0;
		case FED_ANY_NOISE:
			return config(gate, "dp_sigma") != NULL || fed_policy_demands_noise(gate->policy);
		case FED_FEW_PERSONS:
			return field->value != NULL &&
				json_number_value(json_object_get(field->value, FED_SCORED_PERSONS_SLOT)) < FED_MIN_SCORED_PERSONS;
		case FED_NOT_AGREED:
			return lacks(consent->agreed, field->content->name);
		case FED_SAFEGUARDS:
			break;
	}
	return true;
}

/* Returns the strictest action of the safeguards that apply. */
static FedAction
decide(const FedGate *gate, const Field *field, const char **reason)
{
	FedAction	action = FED_ALLOW;

	for (FedSafeguard safeguard = 0; safeguard < FED_SAFEGUARDS; safeguard++)
	{
		if (field->content->actions[safeguard] > action && applies(gate, safeguard, field))
		{
			action = field->content->actions[safeguard];
			*reason = reasons[safeguard] != NULL ? reasons[safeguard] : field->content->refusal;
		}
	}
	return action;
}

FedAction
fed_gate_preview(const FedGate *gate, const FedDisclosure *content)
{
	FedAction	mildest = FED_DECLINE;
	const char *reason;

	for (const char *const *path = content->fields; *path != NULL; path++)
	{
		const char *key = strchr(*path, '.') != NULL ? strchr(*path, '.') + 1 : *path;
		FedAction	action = decide(gate, &(Field) {content, strcmp(key, "*") == 0 ? NULL : key}, &reason);

		mildest = action < mildest ? action : mildest;
	}
	return mildest;
}

/* part is "" at the top of a message. */
static const FedDisclosure *
find_content(const char *part, const char *key)
{
	char		path[MAX_FIELD];

	snprintf(path, sizeof(path), "%s%s%s", part, part[0] == '\0' ? "" : ".", key);
	for (const FedDisclosure *content = fed_disclosures; content->name != NULL; content++)
	{
		for (const char *const *field = content->fields; *field != NULL; field++)
		{
			if (strcmp(*field, path) == 0)
				return content;
		}
	}
	return strcmp(key, "*") == 0 ? NULL : find_content(part, "*");
}

/* Filters one object of a message, and notes in released how each remaining content travels. */
static bool
filter(const FedGate *gate, const char *part, json_t *object, json_t *released, FedError *err)
{
	const char *key;
	json_t	   *value;
	void	   *next;

	json_object_foreach_safe(object, next, key, value)
	{
		const FedDisclosure *content = find_content(part, key);
		const char *reason = NULL;
		FedAction	action;

		if (content == NULL)
		{
			if (part[0] != '\0' || !json_is_object(value))
				return fed_error_set(err, FED_ERR_POLICY, "a message has a content that this fed does not know");
			if (!filter(gate, key, value, released, err))
				return false;
			continue;
		}
		action = decide(gate, &(Field) {content, key, value}, &reason);
		if (action == FED_MASK && !is_masked(gate, content->channel))
			action = content->refusal != NULL ? FED_DECLINE : FED_OMIT;
		if (action == FED_DECLINE)
			return fed_error_public(err, FED_ERR_POLICY, "%s", reason);
		if (action == FED_OMIT)
			json_object_del(object, key);
		else if (json_object_set_new(released, content->name,
									 json_string(is_masked(gate, content->channel) ? "masked" : "open")) != 0)
			return fed_error_memory(err);
	}
	return true;
}

/* Returns what any result of the task holds, whatever the trainer declares. Only fed join knows of validation. */
static json_t *
implied_contents(const FedGate *gate)
{
	bool		is_site = fed_policy_consent(gate->policy)->exists;
	bool		trains = !is_text(json_object_get(gate->task, "kind"), "evaluate");
	bool		is_fold = is_site && json_object_get(config(gate, "validation"), "fold") != NULL;
	const json_t *rounds = json_object_get(gate->task, "total_rounds");
	bool		has_rounds = rounds == NULL || json_number_value(rounds) > 0;
	bool		validates = is_fold || (is_site && !trains && !has_rounds);
	bool		is_pooled = is_masked_round(gate) && is_text(config(gate, "secagg_metrics"), "masked");

	/* The last evaluation of a training session is refused wherever its training is. */
	if (fed_policy_consent(gate->policy)->validate_only && !validates)
		trains = true;
	return json_pack("{s:o*, s:o*, s:o*}", "weights", trains ? json_true() : NULL,
					 is_fold ? "folds" : "validation", validates ? json_true() : NULL,
					 "site_results", validates && !is_pooled ? json_true() : NULL);
}

bool
fed_gate_release(const FedGate *gate, json_t *message, FedError *err)
{
	json_t	   *implied = gate->task == NULL ? json_object() : implied_contents(gate);
	json_t	   *released = json_object();
	bool		ok = ((message != NULL && implied != NULL && released != NULL) || fed_error_memory(err)) &&
		filter(gate, "holds", implied, released, err) && filter(gate, "", message, released, err);

	if (ok && fed_policy_consent(gate->policy)->exists && json_object_size(released) > 0)
		ok = fed_journal_released(gate->journal, gate->task, released, err);
	json_decref(implied);
	json_decref(released);
	return ok;
}

bool
fed_gate_passes(const FedGate *gate, json_t *message, FedError *err)
{
	json_t	   *left = json_deep_copy(message);
	bool		passes = fed_gate_release(gate, left, err) && json_equal(left, message);

	json_decref(left);
	json_decref(message);
	return passes;
}

static const char *
reason_of(const FedError *why)
{
	if (why->reason[0] != '\0')
		return why->reason;
	switch (why->kind)
	{
		case FED_ERR_TRAINER:
			return "the trainer failed";
		case FED_ERR_SERVER:
			return "the coordinator refused a request of this Island";
		case FED_ERR_PROTOCOL:
			return "the Island could not use a response of the coordinator";
		default:
			return "an error occurred at the site, whose log has the details";
	}
}

/* If the journal cannot be written, there is a text all the same: the other Islands would wait for the task. */
const char *
fed_gate_reason(const FedGate *gate, const FedError *why)
{
	const char *reason = reason_of(why);
	json_t	   *details = strcmp(why->message, reason) == 0 ? NULL : fed_json_message(why->message);
	json_t	   *message = json_pack("{s:o, s:o*}", "reason", fed_json_message(reason), "trainer_error", details);

	if (!fed_gate_release(gate, message, NULL) || json_object_get(message, "reason") == NULL)
		reason = "could not write the journal";
	else if (json_object_get(message, "trainer_error") != NULL)
		reason = why->message;
	json_decref(message);
	return reason;
}
