/*
 * session.c
 *		The session document, as far as a client acts on it or shows it.
 */
#include "server/session.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/text.h"

/* Appends the coordinator's interval, which is an array of its two ends, or null. */
static void
append_interval(const json_t *interval, char *out, size_t size)
{
	size_t		used = strlen(out);

	if (json_array_size(interval) == 2)
		snprintf(out + used, size - used, " (95%% CI %.3f to %.3f)", json_number_value(json_array_get(interval, 0)),
				 json_number_value(json_array_get(interval, 1)));
}

static bool
is_count(const char *name)
{
	return strcmp(name, FED_NUM_EXAMPLES) == 0 || strcmp(name, "pooled_cases") == 0 || strcmp(name, "effective_examples") == 0 ||
		strcmp(name, "auc_is_mean") == 0 || strcmp(name, "baseline_loss") == 0;
}

/* Loss and accuracy need no label, because their mean by examples is the pooled figure. */
void
fed_describe_evaluation(const json_t *metrics, const json_t *interval, bool is_noisy, char *out, size_t size)
{
	const char *basis = "";
	double		cases;

	if (fed_json_number(metrics, "pooled_cases", &cases))
		basis = cases < 10 ? "pooled, unreliable (under 10 cases): " : "pooled: ";
	else if (json_object_get(metrics, "auc") || json_object_get(metrics, "recall") || json_object_get(metrics, "precision") ||
			 json_object_get(metrics, "r2"))
		basis = "mean over Islands: ";
	snprintf(out, size, "%s%s", json_object_get(metrics, "auc_is_mean") ? "mean AUC, others " : "", basis);
	fed_describe_metrics(metrics, interval, is_noisy, out + strlen(out), size - strlen(out));
}

static const char *
main_metric(const json_t *metrics)
{
	static const char *const preferred[] = {"accuracy", "r2", "loss"};
	const char *name;
	json_t	   *value;

	for (size_t i = 0; i < sizeof(preferred) / sizeof(*preferred); i++)
	{
		if (json_is_number(json_object_get(metrics, preferred[i])))
			return preferred[i];
	}
	json_object_foreach((json_t *) metrics, name, value)
	{
		if (json_is_number(value) && !is_count(name))
			return name;
	}
	return NULL;
}

void
fed_describe_main_metric(const json_t *metrics, bool is_noisy, char *out, size_t size)
{
	const char *name = main_metric(metrics);
	bool		is_mean;

	out[0] = '\0';
	if (name == NULL || is_noisy)
		return;
	is_mean = strcmp(name, "accuracy") != 0 && strcmp(name, "loss") != 0 && !json_object_get(metrics, "pooled_cases");
	snprintf(out, size, "%s%s %.3g", is_mean ? "mean " : "", name, json_number_value(json_object_get(metrics, name)));
}

/* The count comes first, as a long line is cut. */
void
fed_describe_metrics(const json_t *metrics, const json_t *interval, bool is_noisy, char *out, size_t size)
{
	double		examples = json_number_value(json_object_get(metrics, FED_NUM_EXAMPLES));
	const char *name;
	json_t	   *value;

	out[0] = '\0';
	/* A noisy accuracy misleads without its interval, which only the coordinator's judgement has. */
	if (is_noisy)
		return;
	if (examples >= 1)
		snprintf(out, size, "%.15g example%s", examples, examples == 1 ? "" : "s");
	json_object_foreach((json_t *) metrics, name, value)
	{
		size_t		used = strlen(out);
		double		number = json_number_value(value);

		if (!json_is_number(value) || size - used < 2 || is_count(name))
			continue;
		snprintf(out + used, size - used, "%s%s %.4g", used > 0 ? ", " : "", name, number);
		if (strcmp(name, "accuracy") == 0)
			append_interval(interval, out, size);
	}
}

static void
parse_participant(const json_t *object, bool is_noisy, FedParticipant *out)
{
	const json_t *metrics = json_object_get(object, "metrics");
	const json_t *evaluation = json_object_get(metrics, "evaluation");

	fed_json_copy(object, "host_id", out->host_id, sizeof(out->host_id));
	fed_json_copy(object, "status", out->status, sizeof(out->status));
	fed_json_copy(object, "reason", out->reason, sizeof(out->reason));
	if (!fed_json_int(object, "rounds_completed", &out->rounds_completed))
		out->rounds_completed = -1;
	/* With record-level privacy, every Island reports the weight 1 in place of its count. */
	if (!is_noisy)
		fed_json_int(object, "total_samples", &out->total_samples);
	fed_describe_metrics(evaluation != NULL ? evaluation : metrics, json_object_get(object, FED_ACCURACY_INTERVAL),
						 is_noisy, out->metrics, sizeof(out->metrics));
}

/* The newest evaluation. A round that trains evaluates the model that the round before it made. */
static void
parse_evaluation(const json_t *rounds, bool is_noisy, char *out, size_t size)
{
	out[0] = '\0';
	for (size_t i = json_array_size(rounds); i > 0 && out[0] == '\0'; i--)
	{
		const json_t *round = json_array_get(rounds, i - 1);
		const char *kind = fed_json_text(round, "kind");
		char		words[240];
		int64_t		number = 0;

		fed_describe_evaluation(json_object_get(round, "evaluation"), json_object_get(round, FED_ACCURACY_INTERVAL),
								is_noisy, words, sizeof(words));
		fed_json_int(round, "round", &number);
		if (kind != NULL && strcmp(kind, "train") == 0 && number > 0)
			number--;
		if (words[0] != '\0')
			snprintf(out, size, "[after round %" PRId64 ": %s]", number, words);
	}
}

/* Appends " WORD number" of a member that has one. */
static void
append_number(const json_t *object, const char *key, const char *word, char *out, size_t size)
{
	size_t		used = strlen(out);
	double		number;

	if (fed_json_number(object, key, &number))
		snprintf(out + used, size - used, "%s %.4g", word, number);
}

/* Does the same, but rounds up as the coordinator's statement does: an epsilon must never be understated. */
static void
append_epsilon(const json_t *object, const char *key, const char *word, char *out, size_t size)
{
	size_t		used = strlen(out);
	double		epsilon;
	double		step;

	if (!fed_json_number(object, key, &epsilon))
		return;
	step = epsilon > 0 ? pow(10, floor(log10(epsilon)) - 3) : 1;
	snprintf(out + used, size - used, "%s %.4g", word, epsilon > 0 ? ceil(epsilon / step - 1e-9) * step : 0);
}

/* A dp_mode in words; one that this program does not know is its own. */
static const char *
who_adds(const char *mode)
{
	static const char *const words[][2] = {
		{"central", "the coordinator"}, {"local", "each Island"}, {"distributed", "the Islands together"},
		{"record", "each Island"}
	};

	for (size_t i = 0; i < sizeof(words) / sizeof(*words); i++)
	{
		if (strcmp(mode, words[i][0]) == 0)
			return words[i][1];
	}
	return mode;
}

/* What was spent, of how much, with which noise, and who adds it. */
static void
describe_privacy(const json_t *privacy, char *out, size_t size)
{
	const char *mode = fed_json_text(privacy, "mode");
	const json_t *norms = json_object_get(privacy, "clip_norms");
	json_t	   *last = json_array_get(norms, json_array_size(norms) - 1);

	out[0] = '\0';
	if (mode == NULL || strcmp(mode, "none") == 0)
		return;
	if (strcmp(mode, "record") == 0)
		snprintf(out, size, "per %.20s: ", fed_json_text(privacy, "unit") == NULL ? "record" : fed_json_text(privacy, "unit"));
	append_epsilon(privacy, "epsilon", "epsilon", out, size);
	append_epsilon(privacy, "epsilon_budget", " of", out, size);
	append_number(privacy, "delta", ", delta", out, size);
	append_number(privacy, "noise_multiplier", ", noise multiplier", out, size);
	if (json_is_number(last))
		snprintf(out + strlen(out), size - strlen(out), ", clip norm %.4g", json_number_value(last));
	snprintf(out + strlen(out), size - strlen(out), ", noise added by %s", who_adds(mode));
}

/* Its mode, and how far the newest attempt has come with how many Islands. */
static void
describe_secagg(const json_t *secagg, const json_t *config, bool is_over, char *out, size_t size)
{
	const char *mode = fed_json_text(secagg, "mode");
	const char *state = fed_json_text(secagg, "state");
	int64_t		round;
	int64_t		attempt;
	int64_t		most;
	int64_t		islands;
	int64_t		needed;
	size_t		used;

	out[0] = '\0';
	if (mode == NULL)
		return;
	/* Without the word "mode", "active" would read as a state. */
	used = (size_t) snprintf(out, size, "mode %s", mode);
	if (is_over || state == NULL || used >= size ||
		!fed_json_int(secagg, "round", &round) || !fed_json_int(secagg, "attempt", &attempt))
		return;
	used += (size_t) snprintf(out + used, size - used, ", round %" PRId64 ", attempt %" PRId64, round, attempt);
	if (used < size && fed_json_int(config, "secagg_max_attempts", &most))
		used += (size_t) snprintf(out + used, size - used, " of %" PRId64, most);
	if (used < size)
		used += (size_t) snprintf(out + used, size - used, ": %s", state);
	/* Known when all keys are in. */
	if (used < size && fed_json_int(secagg, "islands", &islands) && fed_json_int(secagg, "threshold", &needed))
		snprintf(out + used, size - used, ", %" PRId64 " Islands, %" PRId64 " needed", islands, needed);
}

static char *
privacy_statement(const json_t *privacy)
{
	const json_t *guarantee = json_object_get(privacy, "guarantee");
	const char *statement = fed_json_text(json_is_object(guarantee) ? guarantee : privacy, "statement");
	const char *warning = fed_json_text(privacy, "warning");
	size_t		size = (statement == NULL ? 0 : strlen(statement)) + (warning == NULL ? 0 : strlen(warning)) + 16;
	char	   *text = statement == NULL ? NULL : malloc(size);

	if (text != NULL)
		snprintf(text, size, "%s%s%s", statement, warning == NULL ? "" : "\nwarning: ", warning == NULL ? "" : warning);
	return text;
}

/* Who is missing and why: of those that are invited already, and the others behind them. */
static void
add_missing(const json_t *recruiting, FedSession *out)
{
	const json_t *missing = json_object_get(recruiting, "missing");
	int64_t		needed;
	int64_t		ready;
	bool		has_enough = false;

	if (fed_json_int(recruiting, "needed", &needed) && fed_json_int(recruiting, "ready", &ready))
	{
		snprintf(out->recruiting, sizeof(out->recruiting), "%" PRId64 " of %" PRId64 " Islands ready", ready, needed);
		has_enough = ready >= needed;
	}
	for (size_t i = 0; i < json_array_size(missing); i++)
	{
		const json_t *island = json_array_get(missing, i);
		const char *host_id = fed_json_text(island, "host_id");
		const char *reason = fed_json_text(island, "reason");
		size_t		at = 0;

		/* These include the Islands of all other workloads, which matter only if the session lacks participants. */
		if (has_enough && reason != NULL && strcmp(reason, "has not accepted the workload") == 0)
			continue;
		while (at < out->n_participants && (host_id == NULL || strcmp(out->participants[at].host_id, host_id) != 0))
			at++;
		if (at == out->n_participants)
			out->n_participants++;
		fed_json_copy(island, "host_id", out->participants[at].host_id, sizeof(out->participants[at].host_id));
		fed_json_copy(island, "reason", out->participants[at].reason, sizeof(out->participants[at].reason));
		strcpy(out->participants[at].status, FED_MISSING);
	}
}

static void
join_notices(const json_t *document, char *out, size_t size)
{
	const json_t *notices = json_object_get(document, "notices");

	for (size_t i = 0, used = 0; i < json_array_size(notices) && used < size; i++)
	{
		const char *text = json_string_value(json_array_get(notices, i));
		const json_t *detail = json_array_get(json_object_get(document, "notice_details"), i);
		const char *hint = fed_json_text(detail, "fed_hint");
		const char *separator = used == 0 ? "" : "; ";

		if (hint != NULL && (text = fed_json_text(detail, "text")) != NULL)
			used += (size_t) snprintf(out + used, size - used, "%s%s. %s", separator, text, hint);
		else if (text != NULL)
			used += (size_t) snprintf(out + used, size - used, "%s%s", separator, text);
	}
}

static bool
parse_members(json_t *object, FedSession *out, FedError *err)
{
	const json_t *participants = json_object_get(object, "participants");
	const json_t *recruiting = json_object_get(object, "recruiting");
	const json_t *judgement = json_object_get(json_object_get(object, "outcome"), "judgement");
	const char *dp_mode = fed_json_text(json_object_get(object, "privacy"), "mode");
	bool		is_noisy = dp_mode != NULL && strcmp(dp_mode, "record") == 0;

	out->document = json_incref(object);
	if (json_is_object(judgement))
		out->judgement = judgement;
	fed_json_copy(object, "id", out->id, sizeof(out->id));
	fed_json_copy(object, "name", out->name, sizeof(out->name));
	fed_json_copy(object, "status", out->status, sizeof(out->status));
	fed_json_copy(object, "reason", out->reason, sizeof(out->reason));
	fed_json_int(object, "current_round", &out->current_round);
	fed_json_int(object, "total_rounds", &out->total_rounds);
	if (out->status[0] == '\0')
		return fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response does not contain the session's status");
	out->n_participants = json_array_size(participants);
	out->participants = calloc(out->n_participants + json_array_size(json_object_get(recruiting, "missing")) + 1, sizeof(FedParticipant));
	if (out->participants == NULL)
		return fed_error_memory(err);
	for (size_t i = 0; i < out->n_participants; i++)
		parse_participant(json_array_get(participants, i), is_noisy, &out->participants[i]);
	add_missing(recruiting, out);
	fed_json_copy(json_object_get(json_object_get(object, "expected_duration"), "end"), "text", out->expected_end,
				  sizeof(out->expected_end));
	join_notices(object, out->notices, sizeof(out->notices));
	parse_evaluation(json_object_get(object, "rounds"), is_noisy, out->metrics,
					 sizeof(out->metrics));
	describe_privacy(json_object_get(object, "privacy"), out->privacy, sizeof(out->privacy));
	describe_secagg(json_object_get(object, "secure_aggregation"), json_object_get(object, "config"),
					fed_session_is_over(out), out->secagg, sizeof(out->secagg));
	if (out->privacy[0] != '\0')
		out->privacy_said = privacy_statement(json_object_get(object, "privacy"));
	return true;
}

/* People read it, and others have written it. */
static void
clean(FedSession *session)
{
	fed_text_clean(session->name);
	fed_text_clean(session->reason);
	fed_text_clean(session->expected_end);
	fed_text_clean(session->notices);
	fed_text_clean(session->metrics);
	for (size_t i = 0; i < session->n_participants; i++)
	{
		fed_text_clean(session->participants[i].reason);
		fed_text_clean(session->participants[i].metrics);
	}
}

FedSession *
fed_session_parse(const char *document, FedError *err)
{
	json_t	   *object = fed_json_parse(document, "the session document",
										FED_ERR_PROTOCOL, err);
	FedSession *session;

	if (object == NULL)
		return NULL;
	session = calloc(1, sizeof(FedSession));
	if (session == NULL)
		fed_error_memory(err);
	else if (!parse_members(object, session, err))
	{
		fed_session_free(session);
		session = NULL;
	}
	else
		clean(session);
	json_decref(object);
	return session;
}

void
fed_session_free(FedSession *session)
{
	if (session == NULL)
		return;
	free(session->participants);
	free(session->privacy_said);
	json_decref(session->document);
	free(session);
}

FedSession *
fed_find_session(FedTransport *t, const char *id, bool *gone)
{
	FedError	why = {0};
	char	   *document = NULL;
	FedSession *session = fed_session(t, id, &document, &why) ? fed_session_parse(document, &why) : NULL;

	*gone = session == NULL && why.kind == FED_ERR_SERVER && strcmp(why.sqlstate, "P0002") == 0;
	free(document);
	return session;
}

bool
fed_session_has_ended(void *transport, const char *session_id)
{
	bool		gone;
	FedSession *session = fed_find_session(transport, session_id, &gone);
	bool		ended = gone || (session != NULL && fed_session_is_over(session));

	fed_session_free(session);
	return ended;
}

bool
fed_session_is_over(const FedSession *session)
{
	return strcmp(session->status, "completed") == 0 ||
		strcmp(session->status, "failed") == 0 ||
		strcmp(session->status, "cancelled") == 0;
}
