/*
 * workload_screen.c
 *		Prints the coordinator's document of a workload for people.
 */
#include "workload_screen.h"

#include <inttypes.h>
#include <stdarg.h>
#include <stdlib.h>
#include <string.h>

#include "cells.h"
#include "common/json.h"
#include "common/terminal.h"
#include "common/text.h"

#define LABEL_WIDTH 13

static void append(char *line, const char *separator, const char *format,...) __attribute__((format(printf, 3, 4)));

/* The separator is omitted at the start of the line. */
static void
append(char *line, const char *separator, const char *format,...)
{
	size_t		used = strlen(line);
	va_list		arguments;

	snprintf(line + used, FED_LINE_SIZE - used, "%s", used == 0 ? "" : separator);
	used = strlen(line);
	va_start(arguments, format);
	vsnprintf(line + used, FED_LINE_SIZE - used, format, arguments);
	va_end(arguments);
}

static void
append_sentence(char *line, const char *text)
{
	if (text[0] != '\0')
		append(line, " ", "%s%s", text, text[strlen(text) - 1] == '.' ? "" : ".");
}

static const char *
text_of(const json_t *object, const char *key)
{
	const char *text = fed_json_text(object, key);

	return text == NULL ? "" : text;
}

/* Prints nothing for an empty line. */
static void
print_field(const char *label, char *line)
{
	if (line[0] == '\0')
		return;
	fed_text_clean(line);
	printf("%-*s", LABEL_WIDTH, label);
	fed_print_wrapped(stdout, line, LABEL_WIDTH, LABEL_WIDTH, fed_terminal_width(stdout));
}

/* Writes the members of an object as KEY=VALUE, which is how --config takes them. */
static void
print_settings(const char *label, json_t *settings)
{
	char		line[FED_LINE_SIZE] = "";
	const char *key;
	json_t	   *value;

	json_object_foreach(settings, key, value)
	{
		char	   *text = json_is_string(value) ? strdup(json_string_value(value)) : fed_json_shortest(value);

		append(line, ", ", "%s=%s", key, text == NULL ? "?" : text);
		free(text);
	}
	print_field(label, line);
}

static void
print_recipe(const json_t *workload)
{
	char		line[FED_LINE_SIZE] = "";

	if (fed_json_text(workload, "recipe") == NULL)
		append(line, "", "none; each Island brings its own trainer");
	else
		append(line, "", "%s", text_of(workload, "recipe"));
	if (fed_json_text(workload, "closed_reason") != NULL)
		append(line, "; ", "%s", text_of(workload, "closed_reason"));
	print_field("Recipe", line);
	fed_json_copy(workload, "base", line, sizeof(line));
	print_field("Base model", line);
}

static void
print_current_version(const json_t *current)
{
	const json_t *judgement = json_object_get(current, "judgement");
	char		line[FED_LINE_SIZE] = "";
	int64_t		version;

	if (!fed_json_int(current, "version", &version))
		append(line, "", "no version yet");
	else
		append(line, "", "version %" PRId64 "%s", version,
			   strcmp(text_of(current, "kind"), "import") == 0 ? ", imported" : "");
	print_field("Current", line);
	line[0] = '\0';
	append_sentence(line, text_of(judgement, "headline"));
	append_sentence(line, text_of(json_object_get(judgement, "figure"), "text"));
	/* If the score gives the verdict, it is the figure. */
	if (strcmp(text_of(judgement, "test"), "score") != 0)
		append_sentence(line, text_of(json_object_get(judgement, "score"), "text"));
	append_sentence(line, text_of(json_object_get(judgement, "caveat"), "text"));
	print_field("Verdict", line);
}

/* The protections have a line of their own, and dp_mode has no effect without noise. */
static void
print_config(const json_t *workload)
{
	const json_t *protections = json_object_get(workload, "protections");
	json_t	   *config = json_deep_copy(json_object_get(workload, "config"));

	json_object_del(config, "secure_aggregation");
	json_object_del(config, "dp_sigma");
	if (json_object_get(protections, "dp_sigma") == NULL)
		json_object_del(config, "dp_mode");
	print_settings("Config", config);
	json_decref(config);
}

static void
print_protections(const json_t *protections)
{
	char		line[FED_LINE_SIZE] = "";
	double		sigma;
	double		epsilon;
	double		left;

	if (json_object_get(protections, "secure_aggregation") != NULL)
		append(line, ", ", "secure aggregation");
	if (fed_json_number(protections, "dp_sigma", &sigma))
		append(line, ", ", "differential privacy with dp_sigma %g", sigma);
	if (json_object_get(protections, "epsilon") != NULL)
		append(line, ", ", "differential privacy for each %s", text_of(protections, "unit"));
	if (json_object_get(protections, "redaction") != NULL)
		append(line, ", ", "redaction at every site");
	print_field("Protections", line);
	if (fed_json_number(protections, "epsilon", &epsilon) && fed_json_number(protections, "epsilon_left", &left))
	{
		snprintf(line, sizeof(line), "epsilon %g of %g is left", left, epsilon);
		print_field("Budget", line);
	}
}

void
fed_describe_starters(const json_t *workload, char *out)
{
	const json_t *named = json_object_get(workload, "shared_with");
	bool		is_open = json_is_true(json_object_get(workload, "shared_with_all"));

	out[0] = '\0';
	append(out, "", "%s (owner)", text_of(workload, "owner"));
	for (size_t i = 0; i < json_array_size(named); i++)
	{
		if (json_is_string(json_array_get(named, i)))
			append(out, ", ", "%s", json_string_value(json_array_get(named, i)));
	}
	append(out, "", "%s and administrators", is_open ? ", all other creators" : "");
	fed_text_clean(out);
}

static void
print_section(const char *title, const json_t *rows, const FedColumn *columns)
{
	int			width = fed_terminal_width(stdout);

	if (json_array_size(rows) == 0)
		return;
	printf("\n%s:\n", title);
	fed_print_table(rows, columns, width > 0 ? width : FED_LINE_SIZE);
}

static void
print_lists(const json_t *workload)
{
	static const FedColumn sites[] = {
		{"ISLAND", "host_id", fed_cell_value, FED_COLUMN_SHORTEN},
		{"STATE", "state", fed_cell_value},
		{"SAMPLES", "samples", fed_cell_value},
		{"REASON", "reason", fed_cell_value, FED_COLUMN_WRAP},
		{NULL}
	};
	static const FedColumn invitations[] = {
		{"ISLAND", "host_id", fed_cell_value, FED_COLUMN_SHORTEN},
		{"EXPIRES", "expires_at", fed_cell_time},
		{NULL}
	};
	static const FedColumn sessions[] = {
		{"ID", "id", fed_cell_session_id},
		{"NAME", "name", fed_cell_value, FED_COLUMN_SHORTEN},
		{"STATUS", "status", fed_cell_session_status},
		{"STARTED BY", "owner", fed_cell_value, FED_COLUMN_SHORTEN},
		{"CREATED", "created_at", fed_cell_time, FED_COLUMN_DROP},
		{NULL}
	};

	if (json_array_size(json_object_get(workload, "sites")) == 0)
		puts("\nNo site has joined yet.");
	print_section("Sites", json_object_get(workload, "sites"), sites);
	print_section("Open invitations", json_object_get(workload, "invitations"), invitations);
	print_section("Recent sessions", json_object_get(workload, "sessions"), sessions);
}

void
fed_print_workload(const json_t *workload)
{
	char		line[FED_LINE_SIZE];

	snprintf(line, sizeof(line), "%s (id %" JSON_INTEGER_FORMAT ")", text_of(workload, "name"),
			 json_integer_value(json_object_get(workload, "id")));
	print_field("Workload", line);
	print_recipe(workload);
	print_current_version(json_object_get(workload, "current_version"));
	print_config(workload);
	print_protections(json_object_get(workload, "protections"));
	print_settings("Requirements", json_object_get(workload, "requirements"));
	print_settings("Price", json_object_get(workload, "price"));
	fed_describe_starters(workload, line);
	print_field("May train", line);
	print_lists(workload);
}
