/*
 * cmd_list.c
 *		fed workload list, model list, island list and session list.
 */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include <unistr.h>
#include <uniwidth.h>

#include "commands.h"
#include "common/json.h"
#include "common/log.h"
#include "common/text.h"
#include "login.h"
#include "server.h"
#include "server/session.h"
#include "server/workload.h"

#define MAX_COLUMNS 8
#define CELL_SIZE 1024

static const char workload_usage[] =
"usage: fed workload list\n"
"  Lists the workloads that you have access to.\n"
FED_COMMON_USAGE;

static const char model_usage[] =
"usage: fed model list WORKLOAD\n"
"  Lists the model versions of a workload, newest first.\n"
FED_COMMON_USAGE;

static const char island_usage[] =
"usage: fed island list [--workload W]\n"
"  Lists the registered Islands. Creators must specify --workload.\n"
"  --workload W          show whether each Island can train this workload, and the reason if not\n"
FED_COMMON_USAGE;

static const char session_usage[] =
"usage: fed session list\n"
"  Lists the sessions that you have access to, newest first.\n"
FED_COMMON_USAGE;

typedef struct Column
{
	const char *title;
	const char *key;
} Column;

typedef struct List
{
	const char *failure;
	FedListing	listing;
	Column		columns[MAX_COLUMNS + 1];
	void		(*print_plain) (const json_t *row); /* for a pipe, instead of the columns */
} List;

/* Whether the metrics of a session or a model version have the noise of record-level privacy. */
static bool
has_noisy_metrics(const json_t *row)
{
	const char *mode = fed_json_text(row, "dp_mode");

	if (mode == NULL)
		mode = fed_json_text(json_object_get(json_object_get(row, "provenance"), "privacy"), "mode");
	return mode != NULL && strcmp(mode, "record") == 0;
}

/* The versions of a cross-validation show their kind instead of "ready", so that nobody takes them for models. */
static const json_t *
cell_value(const json_t *row, const char *key)
{
	const json_t *value = json_object_get(row, key);
	const json_t *kind = json_object_get(row, "kind");

	if (strcmp(key, "status") != 0 || !json_is_string(kind) || !json_is_string(value) ||
		strcmp(json_string_value(value), "ready") != 0)
		return value;
	return strcmp(json_string_value(kind), "fold") == 0 || strcmp(json_string_value(kind), "left_out") == 0
		? kind : value;
}

/* Returns its width on a terminal. */
static int
format_cell(const json_t *row, const char *key, char *out)
{
	const json_t *value = cell_value(row, key);
	bool		is_time = strstr(key, "_at") != NULL || strcmp(key, "last_seen") == 0;

	out[0] = '\0';
	if (json_is_string(value))
		snprintf(out, CELL_SIZE, "%.*s", is_time ? (int) strlen("2030-01-31T12:00") : CELL_SIZE - 1, json_string_value(value));
	else if (json_is_integer(value))
		snprintf(out, CELL_SIZE, "%lld", (long long) json_integer_value(value));
	else if (json_is_boolean(value))
		strcpy(out, json_is_true(value) ? "yes" : "no");
	else
		fed_describe_evaluation(value, has_noisy_metrics(row), out, CELL_SIZE);
	if (out[0] == '\0')
		strcpy(out, "-");
	fed_text_clean(out);
	return u8_strwidth((const uint8_t *) out, "UTF-8");
}

/* widths is NULL for a pipe, which gets tabs between the cells. */
static void
print_row(const json_t *row, const Column *columns, const int *widths)
{
	char		cell[CELL_SIZE];

	for (int c = 0; columns[c].key != NULL; c++)
	{
		int			width = format_cell(row, columns[c].key, cell);

		if (columns[c + 1].key == NULL)
			puts(cell);
		else if (widths == NULL)
			printf("%s\t", cell);
		else
			printf("%s%*s", cell, widths[c] - width + 2, "");
	}
}

static void
print_table(const json_t *rows, const Column *columns)
{
	int			widths[MAX_COLUMNS];
	char		cell[CELL_SIZE];

	for (int c = 0; columns[c].key != NULL; c++)
	{
		bool		last = columns[c + 1].key == NULL;

		widths[c] = (int) strlen(columns[c].title);
		for (size_t i = 0; i < json_array_size(rows); i++)
		{
			int			width = format_cell(json_array_get(rows, i), columns[c].key, cell);

			widths[c] = MAX(widths[c], width);
		}
		printf("%-*s%s", last ? 0 : widths[c] + 2, columns[c].title, last ? "\n" : "");
	}
	for (size_t i = 0; i < json_array_size(rows); i++)
		print_row(json_array_get(rows, i), columns, widths);
}

static bool
print_rows(const json_t *rows, const List *list, bool json, FedError *err)
{
	if (json)
	{
		char	   *text = fed_json_shortest(rows);

		if (text == NULL)
			return fed_error_memory(err);
		puts(text);
		free(text);
	}
	else if (isatty(STDOUT_FILENO))
		print_table(rows, list->columns);
	else
	{
		for (size_t i = 0; i < json_array_size(rows); i++)
		{
			if (list->print_plain != NULL)
				list->print_plain(json_array_get(rows, i));
			else
				print_row(json_array_get(rows, i), list->columns, NULL);
		}
	}
	return true;
}

/* Scripts read the keys of federated.session_list, which the API's view lacks on coordinators up to 0.3.0. */
static bool
fall_back_to_session_list(FedTransport *t, json_t **rows, FedError *err)
{
	char	   *document;

	if (json_array_size(*rows) == 0 || json_object_get(json_array_get(*rows, 0), "owner_role") != NULL)
		return true;
	if (!fed_list_sessions(t, &document, err))
		return false;
	json_decref(*rows);
	*rows = fed_json_value(document, "the coordinator's response", FED_ERR_PROTOCOL, err);
	free(document);
	return *rows != NULL;
}

/* workload may be NULL. */
static int
show(FedCommon *common, const List *list, const char *workload)
{
	FedListing	listing = list->listing;
	FedError	err = {0};
	json_t	   *rows = NULL;
	int			code = FED_EXIT_OK;
	FedTransport *t;
	bool		ok;

	fed_log_configure(false, false);
	t = fed_open_coordinator(common, &code);
	if (t == NULL)
		return code;
	t->only_reads = true;
	ok = (workload == NULL || fed_need_workload(t, workload, &listing.workload_id, &err)) && fed_list_rows(t, &listing, &rows, &err);
	if (ok)
	{
		ok = (strcmp(listing.source, "sessions") != 0 || fall_back_to_session_list(t, &rows, &err)) &&
			print_rows(rows, list, common->json, &err);
		json_decref(rows);
	}
	else if (strcmp(listing.source, "islands") == 0 && strcmp(err.sqlstate, "42501") == 0)
		fed_error_hint(&err, "users with the creator role must specify a workload: fed island list --workload W");
	fed_transport_free(t);
	return ok ? FED_EXIT_OK : fed_fail(list->failure, &err);
}

int
fed_cmd_workload_list(int argc, char **argv)
{
	static const List list = {"could not list workloads", {"workloads", NULL, "id"},
	{{"ID", "id"}, {"NAME", "name"}, {"VERSION", "current_version"}, {"OWNER", "owner"}, {"CREATED", "created_at"}}};
	FedCommon	common = {0};

	fed_options_parse(argc, argv, workload_usage, fed_no_options, &common, NULL, 0);
	return show(&common, &list, NULL);
}

int
fed_cmd_model_list(int argc, char **argv)
{
	static const List list = {"could not list model versions", {"versions", NULL, "version.desc,version_id"},
	{{"VERSION", "version"}, {"CURRENT", "current"}, {"STATUS", "status"}, {"ROUND", "round"}, {"CREATED", "created_at"},
	{"METRICS", "metrics"}}};
	FedCommon	common = {0};
	const char *workload;

	fed_options_parse(argc, argv, model_usage, fed_no_options, &common, &workload, 1);
	return show(&common, &list, workload);
}

int
fed_cmd_island_list(int argc, char **argv)
{
	static const List all = {"could not list Islands", {"islands", NULL, "host_id"},
	{{"ISLAND", "host_id"}, {"LAST SEEN", "last_seen"}, {"REGISTERED", "registered_at"}, {"SUSPENDED", "suspended_at"}}};
	static const List eligible = {"could not list Islands", {"eligible_islands", NULL, "host_id", .is_function = true},
	{{"ISLAND", "host_id"}, {"ELIGIBLE", "eligible"}, {"REASON", "reason"}}};
	FedCommon	common = {0};
	const char *workload = NULL;
	const FedOption options[] = {{"--workload", &workload}, {NULL}};

	fed_options_parse(argc, argv, island_usage, options, &common, NULL, 0);
	return show(&common, workload == NULL ? &all : &eligible, workload);
}

/* The line that every release has printed. */
static void
print_session(const json_t *s)
{
	char		line[2000];

	snprintf(line, sizeof(line), "%s  %-11s %4lld/%-4lld %-20s %s", json_string_value(json_object_get(s, "id")),
			 json_string_value(json_object_get(s, "status")),
			 (long long) json_integer_value(json_object_get(s, "current_round")),
			 (long long) json_integer_value(json_object_get(s, "total_rounds")),
			 json_string_value(json_object_get(s, "workload")), json_string_value(json_object_get(s, "name")));
	fed_text_clean(line);
	puts(line);
}

int
fed_cmd_session_list(int argc, char **argv)
{
	static const List list = {"could not list sessions", {"sessions", NULL, "created_at.desc,id"},
		{{"ID", "id"}, {"NAME", "name"}, {"WORKLOAD", "workload"}, {"STATUS", "status"}, {"ROUND", "current_round"},
	{"OF", "total_rounds"}, {"CREATED", "created_at"}, {"METRICS", "evaluation"}}, print_session};
	FedCommon	common = {0};

	fed_options_parse(argc, argv, session_usage, fed_no_options, &common, NULL, 0);
	return show(&common, &list, NULL);
}
