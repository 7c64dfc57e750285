/*
 * plan.c
 *		Asks the coordinator what a session would be, and prints that for fed session start --dry-run.
 *
 * A key that is null has no value for this session.
 */
#include "plan.h"

#include <inttypes.h>
#include <math.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/terminal.h"
#include "common/text.h"

#define LABEL_WIDTH 10
#define MAX_NAMED_ISLANDS 10

json_t *
fed_plan_session(FedTransport *t, int64_t workload_id, int64_t rounds, const char *config, FedError *err)
{
	const FedNamedCall call = {"plan_session", 3, {FED_NUMBER("base_workload_id", workload_id),
	FED_INTEGER("total_rounds", rounds), FED_JSON("config", config)}};
	char	   *document = NULL;
	json_t	   *plan = NULL;

	if (fed_named_call(t, &call, &document, err))
		plan = fed_json_parse(document != NULL ? document : "", "the session's plan", FED_ERR_PROTOCOL, err);
	free(document);
	return plan;
}

/* An empty label continues the previous row. */
static void __attribute__((format(printf, 2, 3)))
print_row(const char *label, const char *format,...)
{
	va_list		args;
	char	   *text;

	va_start(args, format);
	if (vasprintf(&text, format, args) >= 0)
	{
		fed_text_clean(text);
		printf("%-*s", LABEL_WIDTH, label);
		fed_print_wrapped(stdout, text, LABEL_WIDTH, LABEL_WIDTH, fed_terminal_width(stdout));
		free(text);
	}
	va_end(args);
}

static double
number_of(const json_t *object, const char *key)
{
	return json_number_value(json_object_get(object, key));
}

static const char *
plural(double count)
{
	return count == 1 ? "" : "s";
}

/* Returns a copy of a config without the keys that others override, or that stand for an unused feature. */
static json_t *
settings_in_use(const json_t *config)
{
	json_t	   *copy = json_deep_copy(config);

	if (json_object_get(config, "dp_record") != NULL)
	{
		json_object_del(copy, "local_epochs");
		json_object_del(copy, "batch_size");
	}
	if (json_object_get(config, "local_steps") != NULL)
		json_object_del(copy, "local_epochs");
	if (json_is_false(json_object_get(config, "secure_aggregation")))
		json_object_del(copy, "secure_aggregation");
	return copy;
}

/* Appends a setting in the syntax of --config, unless the session lacks it, and removes it from the config. */
static void
move_setting(json_t *config, const char *key, FILE *list)
{
	const json_t *value = key == NULL ? NULL : json_object_get(config, key);
	char	   *shortest;
	const char *shown;

	if (value == NULL)
		return;
	shortest = json_is_string(value) ? NULL : fed_json_shortest(value);
	shown = json_is_string(value) ? json_string_value(value) : shortest;
	fprintf(list, "%s%s=%s", ftell(list) > 0 ? " " : "", key, shown != NULL ? shown : "?");
	free(shortest);
	json_object_del(config, key);
}

/* Prints the settings that decide how the model trains and is protected, and then the others that a user has set. */
static void
print_settings(const json_t *plan)
{
	static const char *const main_keys[] = {
		"algorithm", "local_steps", "local_epochs", "batch_size", "learning_rate", "learning_rate_schedule",
		"secure_aggregation", "dp_mode", "dp_sigma", "dp_record"
	};
	const char *note = fed_json_text(json_object_get(plan, "settings_note"), "text");
	const json_t *given = json_object_get(plan, "given_keys");
	json_t	   *config;
	char	   *text = NULL;
	size_t		size = 0;
	FILE	   *list = open_memstream(&text, &size);

	if (list == NULL)
		return;
	config = settings_in_use(json_object_get(plan, "config"));
	for (size_t i = 0; i < sizeof(main_keys) / sizeof(*main_keys); i++)
		move_setting(config, main_keys[i], list);
	for (size_t i = 0; i < json_array_size(given); i++)
		move_setting(config, json_string_value(json_array_get(given, i)), list);
	json_decref(config);
	fclose(list);
	print_row("Settings", "%s", text);
	free(text);
	if (json_is_object(json_object_get(json_object_get(plan, "config"), "dp_record")))
		print_row("", "the steps and sampling_rate of dp_record apply instead of batch_size and local_epochs");
	if (note != NULL)
		print_row("", "%s", note);
	print_row("", "--json shows the complete config");
}

static void
print_refusals(json_t *reasons)
{
	const char *host_id;
	json_t	   *reason;
	size_t		shown = 0;

	json_object_foreach(reasons, host_id, reason)
	{
		if (json_is_string(reason) && shown++ < MAX_NAMED_ISLANDS)
			print_row("", "%s will not take part, because it %s", host_id, json_string_value(reason));
	}
	if (shown > MAX_NAMED_ISLANDS)
		print_row("", "%zu more will not take part; --json lists them", shown - MAX_NAMED_ISLANDS);
}

static void
print_islands(const json_t *plan)
{
	const json_t *ready = json_object_get(plan, "ready");
	size_t		count = json_array_size(ready);
	double		needed = number_of(json_object_get(plan, "config"), "min_participants");
	char		names[2048] = "";
	size_t		used = 0;

	for (size_t i = 0; i < count && i < MAX_NAMED_ISLANDS; i++)
	{
		const char *name = json_string_value(json_array_get(ready, i));

		used += snprintf(names + used, sizeof(names) - used, "%s%.200s", i == 0 ? ": " : ", ", name ? name : "?");
	}
	print_row("Islands", "%zu can take part now%s%s", count, names, count > MAX_NAMED_ISLANDS ? " and others" : "");
	print_refusals(json_object_get(plan, "not_agreed"));
	if (count < needed && fed_json_text(plan, "refusal") == NULL)
		print_row("", "the session would wait for more, because min_participants is %.0f", needed);
}

static void
print_duration(const json_t *plan, int64_t rounds)
{
	const json_t *duration = json_object_get(plan, "expected_duration");
	const json_t *config = json_object_get(plan, "config");

	if (fed_json_text(duration, "text") != NULL)
		print_row("Duration", "%s", fed_json_text(duration, "text"));
	else if (rounds == 0 || json_is_true(json_object_get(config, "intermittent")))
		print_row("Duration", "unknown: it is not estimated for an evaluation or an intermittent session");
	else if (json_is_object(json_object_get(config, "dp_record")))
		print_row("Duration", "unknown: sites with an epsilon withhold the time of a round; ask them for it");
	else
		print_row("Duration", "unknown: no Island that can take part has reported the time of a round");
}

static void
print_credits(const json_t *plan, int64_t rounds)
{
	const json_t *credits = json_object_get(plan, "credits");
	double		paid_rounds = number_of(credits, "rounds");
	double		participants = number_of(plan, "participants");

	if (!json_is_object(credits))
		return;
	print_row("Credits", "up to %.15g for %.0f round%s with %.0f Island%s", number_of(credits, "expected"),
			  paid_rounds, plural(paid_rounds), participants, plural(participants));
	print_row("", "the start reserves %.15g, and refunds what is not spent; your balance is %.15g",
			  number_of(credits, "reserved"), number_of(credits, "balance"));
	if (paid_rounds < rounds)
		print_row("", "the budget lasts for only %.0f of the %" PRId64 " rounds", paid_rounds, rounds);
}

/* Epsilon is never understated. The tolerance keeps 1.1, whose product is not exact, from becoming 1.101. */
static double
rounded_up(double epsilon)
{
	return ceil(epsilon * 1000 - 1e-9) / 1000;
}

static void
print_participant_epsilon(const json_t *plan, const json_t *privacy, int64_t rounds)
{
	double		allowed_rounds = number_of(privacy, "rounds");
	double		participants = number_of(plan, "participants");
	double		epsilon;

	/* JSON has no number for infinity. */
	if (!fed_json_number(privacy, "epsilon", &epsilon))
		epsilon = INFINITY;
	print_row("Epsilon", "%.15g per Island at delta %g, for %.0f round%s with %.0f Island%s", rounded_up(epsilon),
			  number_of(privacy, "delta"), allowed_rounds, plural(allowed_rounds), participants, plural(participants));
	if (allowed_rounds < rounds)
		print_row("", "epsilon_budget lasts for only %.0f of the %" PRId64 " rounds", allowed_rounds, rounds);
	if (fed_json_text(privacy, "warning") != NULL)
		print_row("", "%s", fed_json_text(privacy, "warning"));
}

static void
print_epsilon(const json_t *plan, int64_t rounds)
{
	const json_t *privacy = json_object_get(plan, "privacy");
	const json_t *record = json_object_get(json_object_get(plan, "config"), "dp_record");

	if (json_is_object(privacy))
		print_participant_epsilon(plan, privacy, rounds);
	else if (json_is_object(record))
		print_row("Epsilon", "%.15g per record at delta %g", rounded_up(number_of(record, "epsilon_budget")),
				  number_of(record, "delta"));
}

static bool
is_part_of_any(const char *text, const json_t *notices)
{
	for (size_t i = 0; i < json_array_size(notices); i++)
	{
		const char *notice = json_string_value(json_array_get(notices, i));

		if (notice != NULL && strstr(notice, text) != NULL)
			return true;
	}
	return false;
}

/* The row of the Islands already has the notices about their conditions and their readiness. */
static void
print_notices(const json_t *plan)
{
	const json_t *notices = json_object_get(plan, "notices");
	const json_t *private_notices = json_object_get(json_object_get(plan, "privacy"), "notices");

	for (size_t i = 0; i < json_array_size(notices); i++)
	{
		const char *notice = json_string_value(json_array_get(notices, i));
		const char *code = fed_json_text(json_array_get(json_object_get(plan, "notice_details"), i), "code");

		if (notice != NULL && (code == NULL || (strcmp(code, "unmet_condition") != 0 && strcmp(code, "not_ready") != 0)))
			print_row("Notice", "%s", notice);
	}
	for (size_t i = 0; i < json_array_size(private_notices); i++)
	{
		const char *notice = json_string_value(json_array_get(private_notices, i));

		if (notice != NULL && !is_part_of_any(notice, notices))
			print_row("Notice", "%s", notice);
	}
}

void
fed_print_plan(const json_t *plan, int64_t rounds)
{
	print_row("Rounds", "%" PRId64, rounds);
	print_settings(plan);
	print_islands(plan);
	print_duration(plan, rounds);
	print_credits(plan, rounds);
	print_epsilon(plan, rounds);
	print_notices(plan);
	puts("This was a dry run, so no session was started.");
}
