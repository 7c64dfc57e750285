/*
 * cmd_list.c
 *		fed workload list, model list, island list and session list.
 */
#include <stdlib.h>
#include <string.h>

#include "cells.h"
#include "commands.h"
#include "common/json.h"
#include "common/log.h"
#include "common/terminal.h"
#include "common/text.h"
#include "login.h"
#include "server.h"
#include "server/workload.h"

static const char workload_usage[] =
"usage: fed workload list\n"
"  Lists the workloads that you have access to.\n"
FED_COMMON_USAGE;

static const char model_usage[] =
"usage: fed model list WORKLOAD [--all]\n"
"  Lists the model versions of a workload, newest first. On a terminal the current version leads.\n"
"  --all                 on a terminal, also list the versions of intermediate rounds and of validations\n"
FED_COMMON_USAGE;

static const char island_usage[] =
"usage: fed island list [--workload W]\n"
"  Lists the registered Islands. Creators must specify --workload.\n"
"  --workload W          show whether each Island can train this workload, and the reason if not\n"
FED_COMMON_USAGE;

static const char session_usage[] =
"usage: fed session list [--all]\n"
"  Lists the sessions that you have access to, newest first. On a terminal the running ones lead.\n"
"  --all                 on a terminal, also list the sessions of validations\n"
FED_COMMON_USAGE;

/* A terminal shows the rows in this order. */
typedef enum Rank
{
	RANK_LEADING,
	RANK_ORDINARY,
	RANK_HIDDEN					/* shown only with --all */
} Rank;

typedef struct List
{
	const char *failure;
	FedListing	listing;
	FedColumn	columns[FED_MAX_COLUMNS + 1];
	void		(*print_plain) (const json_t *row); /* for a pipe, instead of the columns */
	Rank		(*rank) (const json_t *row);	/* NULL: all rows are ordinary */
	const char *hidden;			/* names the hidden rows */
	const char *next_step;		/* ends a list on a terminal; may be NULL */
} List;

static void
print_with_tabs(const json_t *row, const FedColumn *columns)
{
	char		cell[FED_CELL_SIZE];

	for (const FedColumn *column = columns; column->title != NULL; column++)
	{
		fed_format_cell(row, column, false, cell);
		printf("%s%c", cell, column[1].title == NULL ? '\n' : '\t');
	}
}

static void
print_on_terminal(const json_t *rows, const List *list, bool shows_all, int width)
{
	json_t	   *shown = json_array();
	char		note[200];

	for (Rank rank = RANK_LEADING; rank <= (shows_all ? RANK_HIDDEN : RANK_ORDINARY); rank++)
	{
		for (size_t i = 0; i < json_array_size(rows); i++)
		{
			if (rank == (list->rank == NULL ? RANK_ORDINARY : list->rank(json_array_get(rows, i))))
				json_array_append(shown, json_array_get(rows, i));
		}
	}
	fed_print_table(shown, list->columns, width);
	if (json_array_size(shown) < json_array_size(rows))
	{
		snprintf(note, sizeof(note), "--all shows %zu more, from %s.", json_array_size(rows) - json_array_size(shown),
				 list->hidden);
		fed_print_wrapped(stdout, note, 0, 0, width);
	}
	if (list->next_step != NULL && json_array_size(shown) > 0)
		fed_print_wrapped(stdout, list->next_step, 0, 0, width);
	json_decref(shown);
}

static bool
print_rows(const json_t *rows, const List *list, bool json, bool shows_all, FedError *err)
{
	int			width = fed_terminal_width(stdout);

	if (json)
	{
		char	   *text = fed_json_shortest(rows);

		if (text == NULL)
			return fed_error_memory(err);
		puts(text);
		free(text);
	}
	else if (width > 0)
		print_on_terminal(rows, list, shows_all, width);
	else
	{
		for (size_t i = 0; i < json_array_size(rows); i++)
		{
			if (list->print_plain != NULL)
				list->print_plain(json_array_get(rows, i));
			else
				print_with_tabs(json_array_get(rows, i), list->columns);
		}
	}
	return true;
}

/* workload may be NULL. */
static int
show(FedCommon *common, const List *list, const char *workload, bool shows_all)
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
		ok = print_rows(rows, list, common->json, shows_all, &err);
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
	static const List list = {
		"could not list workloads", {"workloads", NULL, "id"},
		{
			{"ID", "id", fed_cell_value},
			{"NAME", "name", fed_cell_value, FED_COLUMN_SHORTEN},
			{"VERSION", "current_version", fed_cell_value},
			{"OWNER", "owner", fed_cell_value, FED_COLUMN_SHORTEN},
			{"CREATED", "created_at", fed_cell_time, FED_COLUMN_DROP}
		}
	};
	FedCommon	common = {0};

	fed_options_parse(argc, argv, workload_usage, fed_no_options, &common, NULL, 0);
	return show(&common, &list, NULL, false);
}

static Rank
rank_version(const json_t *row)
{
	bool		is_intermediate = json_is_null(json_object_get(row, "published_at")) &&
		json_is_integer(json_object_get(row, "round"));

	if (json_is_true(json_object_get(row, "current")))
		return RANK_LEADING;
	if (json_array_size(json_object_get(row, "tags")) > 0)
		return RANK_ORDINARY;
	return is_intermediate || fed_is_validation_version(row) ? RANK_HIDDEN : RANK_ORDINARY;
}

/* Scripts rely on these columns. */
static void
print_version(const json_t *row)
{
	static const FedColumn columns[] = {
		{"VERSION", "version", fed_cell_value}, {"CURRENT", "current", fed_cell_value},
		{"STATUS", "status", fed_cell_version_status}, {"ROUND", "round", fed_cell_value},
		{"CREATED", "created_at", fed_cell_time}, {"METRICS", "metrics", fed_cell_metrics}, {NULL}
	};

	print_with_tabs(row, columns);
}

int
fed_cmd_model_list(int argc, char **argv)
{
	static const List list = {
		"could not list model versions", {"versions", NULL, "version.desc,version_id"},
		{
			{"VERSION", "version", fed_cell_value},
			{"CURRENT", "current", fed_cell_value},
			{"STATUS", "status", fed_cell_version_use},
			{"VERDICT", "judgement", fed_cell_verdict},
			{"METRICS", "metrics", fed_cell_figure},
			{"ROUND", "round", fed_cell_value, FED_COLUMN_DROP},
			{"CREATED", "created_at", fed_cell_time, FED_COLUMN_DROP}
		},
		print_version, rank_version, "intermediate rounds or validations",
		"\"fed model rollback WORKLOAD VERSION\" makes a usable version current."
	};
	FedCommon	common = {0};
	bool		shows_all = false;
	const FedOption options[] = {{"--all", NULL, &shows_all}, {NULL}};
	const char *workload;

	fed_options_parse(argc, argv, model_usage, options, &common, &workload, 1);
	return show(&common, &list, workload, shows_all);
}

int
fed_cmd_island_list(int argc, char **argv)
{
	static const List all = {
		"could not list Islands", {"islands", NULL, "host_id"},
		{
			{"ISLAND", "host_id", fed_cell_value, FED_COLUMN_SHORTEN},
			{"LAST SEEN", "last_seen", fed_cell_time},
			{"REGISTERED", "registered_at", fed_cell_time, FED_COLUMN_DROP},
			{"SUSPENDED", "suspended_at", fed_cell_time}
		}
	};
	static const List eligible = {
		"could not list Islands", {"eligible_islands", NULL, "host_id", .is_function = true},
		{
			{"ISLAND", "host_id", fed_cell_value, FED_COLUMN_SHORTEN},
			{"ELIGIBLE", "eligible", fed_cell_value},
			{"REASON", "reason", fed_cell_value, FED_COLUMN_WRAP}
		}
	};
	FedCommon	common = {0};
	const char *workload = NULL;
	const FedOption options[] = {{"--workload", &workload}, {NULL}};

	fed_options_parse(argc, argv, island_usage, options, &common, NULL, 0);
	return show(&common, workload == NULL ? &all : &eligible, workload, false);
}

/* Of a validation's many sessions, only the one that is running stands for it. */
static Rank
rank_session(const json_t *row)
{
	bool		has_ended = fed_json_text(row, "finished_at") != NULL;

	if (fed_json_text(row, "validation_run") != NULL && (has_ended || fed_json_text(row, "started_at") == NULL))
		return RANK_HIDDEN;
	return has_ended ? RANK_ORDINARY : RANK_LEADING;
}

/* Scripts read this line, so its form must not change. */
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
	static const List list = {
		"could not list sessions", {"sessions", NULL, "created_at.desc,id"},
		{
			{"ID", "id", fed_cell_session_id},
			{"NAME", "name", fed_cell_value, FED_COLUMN_SHORTEN},
			{"WORKLOAD", "workload", fed_cell_value, FED_COLUMN_DROP},
			{"STATUS", "status", fed_cell_session_status},
			{"METRICS", "evaluation", fed_cell_figure},
			{"IN USE", "current_version", fed_cell_version_in_use},
			{"CREATED", "created_at", fed_cell_time, FED_COLUMN_DROP}
		},
		print_session, rank_session, "validations",
		"\"fed session show ID\" explains a result, and names the next command."
	};
	FedCommon	common = {0};
	bool		shows_all = false;
	const FedOption options[] = {{"--all", NULL, &shows_all}, {NULL}};

	fed_options_parse(argc, argv, session_usage, options, &common, NULL, 0);
	return show(&common, &list, NULL, shows_all);
}
