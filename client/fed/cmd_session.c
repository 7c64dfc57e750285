/*
 * cmd_session.c
 *		fed session start, and the commands that act on one session.
 */
#include <inttypes.h>
#include <jansson.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cards.h"
#include "commands.h"
#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "common/terminal.h"
#include "common/text.h"
#include "config.h"
#include "confirm.h"
#include "login.h"
#include "options.h"
#include "outcome.h"
#include "plan.h"
#include "server.h"
#include "server/task.h"
#include "server/workload.h"

#define LOOK_SECONDS 0.3
#define LOOK_SECONDS_HTTP 1.0

/* While nothing happens, each pause is longer than the last, so that a round of hours costs the coordinator little. */
#define PAUSE_GROWTH 1.1
#define MAX_PAUSE_SECONDS 4.0

/* The coordinator invites Islands a moment after a session has started. */
#define INVITATION_SECONDS 3.0

#define DEFAULT_ROUNDS 10
#define MIN_ID_PREFIX 4
#define NOTICE_INDENT 4

#define SESSION_USAGE "  SESSION               session name, id, or id prefix of at least 4 characters\n"

static const char start_usage[] =
"usage: fed session start [NAME] --workload W [--rounds N] [--config SETTING]... [--no-watch | --dry-run]\n"
"       fed session start [NAME] --config @FILE [OPTION]...\n"
"  Starts a session from the workload's current version and prints its id.\n"
"  On a terminal it then follows the session. Ctrl-C stops watching, and leaves the session running.\n"
"  Warnings from the coordinator go to standard error.\n"
"  NAME                  name of the session (default: W)\n"
"  --workload W          name or id of the workload\n"
"  --rounds N            number of rounds (default 10); with 0 the session only evaluates\n"
"  --config SETTING      session config: KEY=VALUE, such as min_participants=3; JSON or @FILE. Repeatable.\n"
"                        A settings file of the dashboard also gives defaults for NAME, W and N\n"
"  --watch               follow the session until it ends, also without a terminal or with --json\n"
"  --no-watch            exit as soon as the session has started\n"
"  --dry-run             show the settings, the Islands, the duration and any costs, and start nothing\n"
FED_COMMON_USAGE;

static const char show_usage[] =
"usage: fed session show SESSION\n"
"  Shows the state of a session and of its participants, and the published version with its verdict.\n"
SESSION_USAGE FED_COMMON_USAGE;

static const char watch_usage[] =
"usage: fed session watch SESSION\n"
"  Follows a session until it ends. The exit status is 0 if it completed, otherwise 1.\n"
SESSION_USAGE FED_COMMON_USAGE;

static const char pause_usage[] =
"usage: fed session pause SESSION [--reason TEXT]\n"
"  Pauses a session. No tasks are issued and deadlines are suspended until fed session resume.\n"
SESSION_USAGE
"  --reason TEXT         reason to show with the session\n"
FED_COMMON_USAGE;

static const char resume_usage[] =
"usage: fed session resume SESSION\n"
"  Resumes a paused session.\n"
SESSION_USAGE FED_COMMON_USAGE;

static const char cancel_usage[] =
"usage: fed session cancel SESSION [--reason TEXT]\n"
"  Ends a session without a result. Model versions created so far are kept.\n"
SESSION_USAGE
"  --reason TEXT         reason to show with the session\n"
FED_COMMON_USAGE;

static const char delete_usage[] =
"usage: fed session delete SESSION [--yes]\n"
"  Deletes a session that has ended, with its rounds and events. Its versions are kept.\n"
"  On a terminal it asks first.\n"
SESSION_USAGE FED_YES_USAGE FED_COMMON_USAGE;

/* The notices that were printed when the session started, as far as they fit. */
static char start_notices[8192];

/* The server's words end with a line feed. */
static void
pass_on(const char *text)
{
	size_t		used = strlen(start_notices);

	fed_print_lines(stderr, text, NOTICE_INDENT);
	snprintf(start_notices + used, sizeof(start_notices) - used, "%s", text);
}

/* The session document repeats the notices of the start, which need not be shown twice. */
static FedSession *
parse_without_start_notices(const char *document, FedError *err)
{
	json_t	   *object = start_notices[0] == '\0' ? NULL : json_loads(document, 0, NULL);
	json_t	   *notices = json_object_get(object, "notices");
	json_t	   *details = json_object_get(object, "notice_details");
	char	   *shorter;
	FedSession *session;

	for (size_t i = json_array_size(notices); i > 0; i--)
	{
		/* The database protocol sends a notice's hint separately, so only the text before it is compared. */
		const char *notice = fed_json_text(json_array_get(details, i - 1), "text");

		if (notice == NULL)
			notice = json_string_value(json_array_get(notices, i - 1));
		if (notice != NULL && strstr(start_notices, notice) != NULL)
		{
			json_array_remove(notices, i - 1);
			json_array_remove(details, i - 1);
		}
	}
	shorter = object == NULL ? NULL : json_dumps(object, JSON_COMPACT);
	session = fed_session_parse(shorter != NULL ? shorter : document, err);
	free(shorter);
	json_decref(object);
	return session;
}

static int	follow(FedTransport *t, const FedCommon *common, const char *id, double grace, FedError *err);

/* What a session is started with. Options override a settings file. */
typedef struct Request
{
	const char *name;
	const char *workload;
	const char *rounds;
	char	   *config;
	char		saved_name[1024];
	char		saved_workload[32];
	char		saved_rounds[32];
} Request;

static const char *
saved_integer(const json_t *settings, const char *key, char *out, size_t size)
{
	int64_t		value;

	if (!fed_json_int(settings, key, &value))
		return NULL;
	snprintf(out, size, "%" PRId64, value);
	return out;
}

static void
apply_saved_settings(Request *request, const json_t *saved)
{
	fed_json_copy(saved, "name", request->saved_name, sizeof(request->saved_name));
	if (request->name == NULL && request->saved_name[0] != '\0')
		request->name = request->saved_name;
	if (request->workload == NULL)
		request->workload = saved_integer(saved, "base_workload_id", request->saved_workload, sizeof(request->saved_workload));
	if (request->rounds == NULL)
		request->rounds = saved_integer(saved, "total_rounds", request->saved_rounds, sizeof(request->saved_rounds));
}

static bool
start(FedTransport *t, const Request *request, char **id, FedError *err)
{
	int64_t		rounds = fed_option_int("--rounds", request->rounds, 0, DEFAULT_ROUNDS);
	int64_t		workload_id;

	if (!fed_need_workload(t, request->workload, &workload_id, err))
		return false;
	t->heard = pass_on;
	return fed_start_session(t, request->name != NULL ? request->name : request->workload, workload_id, rounds, request->config, id, err);
}

/* Returns the exit code. It is that of a failure if the coordinator would refuse the start. */
static int
dry_run(FedTransport *t, const Request *request, bool json, FedError *err)
{
	int64_t		rounds = fed_option_int("--rounds", request->rounds, 0, DEFAULT_ROUNDS);
	int64_t		workload_id;
	json_t	   *plan = NULL;
	char	   *document = NULL;
	int			code = FED_EXIT_OK;

	t->heard = pass_on;
	if (fed_need_workload(t, request->workload, &workload_id, err))
		plan = fed_plan_session(t, workload_id, rounds, request->config, err);
	if (plan == NULL)
		return fed_fail("could not plan the session", err);
	if (!json)
		fed_print_plan(plan, rounds);
	else if ((document = fed_json_shortest(plan)) != NULL)
		puts(document);
	fflush(stdout);
	if (fed_json_text(plan, "refusal") != NULL)
	{
		fed_error_set(err, FED_ERR_SERVER, "%s", fed_json_text(plan, "refusal"));
		code = fed_fail("the start would be refused", err);
	}
	free(document);
	json_decref(plan);
	return code;
}

int
fed_cmd_session_start(int argc, char **argv)
{
	FedCommon	common = {0};
	Request		request = {0};
	FedConfigOption config = {0};
	bool		watches = false;
	bool		detaches = false;
	bool		is_dry_run = false;
	const FedOption options[] = {
		{"--workload", &request.workload}, {"--rounds", &request.rounds},
		{"--config", .each = fed_config_add, .arg = &config}, {"--watch", NULL, &watches},
		{"--no-watch", NULL, &detaches}, {"--dry-run", NULL, &is_dry_run}, {NULL}
	};
	FedTransport *t = NULL;
	FedError	err = {0};
	char	   *id = NULL;
	int			code = FED_EXIT_OK;

	fed_options_parse_up_to(argc, argv, start_usage, options, &common, &request.name, 1);
	fed_log_configure(false, false);
	if (watches && detaches)
		return fed_usage_error(start_usage, "--watch and --no-watch cannot be used together");
	if (is_dry_run && (watches || detaches))
		fed_warn_ignored(watches ? "--watch" : "--no-watch", "in a dry run");
	/* A script that captures the id or reads JSON does not expect to wait. */
	watches |= !detaches && !common.json && isatty(STDOUT_FILENO);
	apply_saved_settings(&request, config.saved);
	request.config = fed_config_text(&config, &err);
	if (request.config == NULL)
		code = fed_fail(NULL, &err);
	else if (request.workload == NULL)
		code = fed_usage_error(start_usage, "--workload is required");
	else
		t = fed_open_coordinator(&common, &code);
	fed_config_free(&config);
	if (t == NULL)
	{
		free(request.config);
		return code;
	}
	if (is_dry_run)
		code = dry_run(t, &request, common.json, &err);
	else if (!start(t, &request, &id, &err))
		code = fed_fail("could not start the session", &err);
	else
		printf(common.json ? "{\"id\": \"%s\"}\n" : "%s\n", id);
	if (code == FED_EXIT_OK && watches && !is_dry_run)
	{
		fflush(stdout);
		code = follow(t, &common, id, INVITATION_SECONDS, &err);
	}
	free(id);
	free(request.config);
	fed_transport_free(t);
	return code;
}

static bool
has_invited_nobody(const FedSession *session)
{
	for (size_t i = 0; i < session->n_participants; i++)
	{
		if (strcmp(session->participants[i].status, FED_MISSING) != 0)
			return false;
	}
	return session->recruiting[0] != '\0';
}

/* Returns a number that changes when the session advances. Its document also changes with every heartbeat. */
static int64_t
progress_of(const FedSession *session)
{
	int64_t		progress = session->current_round + (int64_t) session->n_participants;

	for (size_t i = 0; i < session->n_participants; i++)
		progress += session->participants[i].rounds_completed;
	return progress;
}

static int
stop_watching(const char *id)
{
	fed_print_message(stderr, "fed: stopped watching; the session continues\n"
					  "To watch it again: fed session watch %.8s\n"
					  "To end it: fed session cancel %.8s\n", id, id);
	return FED_EXIT_OK;
}

/* Until the session is over; its exit code. For grace seconds, a session that has invited nobody is not shown. */
static int
watch(FedTransport *t, const char *id, double min_pause, double grace, bool json, FedError *err)
{
	FedCards	cards = {0};
	char	   *last = NULL;
	double		pause = min_pause;
	int64_t		progress = -1;

	for (;; grace -= pause)
	{
		char	   *document = NULL;
		FedSession *session = fed_session(t, id, &document, err) ? parse_without_start_notices(document, err) : NULL;
		int			code = -1;

		if (session == NULL)
		{
			free(document);
			free(last);
			return err->kind == FED_ERR_STOPPED ? stop_watching(id) : fed_fail("could not watch the session", err);
		}
		if (!json && (grace <= 0 || !has_invited_nobody(session)))
			fed_cards_show(&cards, session);
		else if (json && (last == NULL || strcmp(last, document) != 0))
		{
			puts(document);
			fflush(stdout);
		}
		if (fed_session_is_over(session))
		{
			code = strcmp(session->status, "completed") == 0 ? FED_EXIT_OK : FED_EXIT_FAILED;
			if (!json)
				fed_print_outcome(session, false);
		}
		/* Nobody reads it any more. */
		if (code < 0 && ferror(stdout))
			code = FED_EXIT_FAILED;
		free(last);
		last = document;
		pause = progress_of(session) == progress ? fmin(pause * PAUSE_GROWTH, MAX_PAUSE_SECONDS) : min_pause;
		progress = progress_of(session);
		fed_session_free(session);
		if (code >= 0 || !fed_sleep(pause))
		{
			free(last);
			return code >= 0 ? code : stop_watching(id);
		}
	}
}

static int
follow(FedTransport *t, const FedCommon *common, const char *id, double grace, FedError *err)
{
	t->only_reads = true;
	t->patience = 300;
	return watch(t, id, common->url == NULL ? LOOK_SECONDS : LOOK_SECONDS_HTTP, grace, common->json, err);
}

/* PostgreSQL also reads a UUID in upper case, in braces and without hyphens. */
static bool
is_whole_id(const char *text)
{
	size_t		digits = 0;

	for (const char *c = text; *c != '\0'; c++)
		digits += strchr("{}-", *c) == NULL;
	return digits == 32 && text[strspn(text, "0123456789abcdefABCDEF{}-")] == '\0';
}

static bool
is_meant(const json_t *row, const char *given)
{
	const char *id = fed_json_text(row, "id");
	const char *name = fed_json_text(row, "name");

	return id != NULL && ((name != NULL && fed_same_name(name, given)) ||
						  (strlen(given) >= MIN_ID_PREFIX && strncasecmp(id, given, strlen(given)) == 0));
}

/* Names are not unique, and the session may be deleted next, so an ambiguous one is never guessed. */
static bool
find_session(FedTransport *t, const char *given, char *id, size_t size, FedError *err)
{
	json_t	   *rows;
	json_t	   *row;
	size_t		i;
	char		newest[200] = "";
	int			found = 0;

	snprintf(id, size, "%s", given);
	if (is_whole_id(given))
		return true;
	if (!fed_list_rows(t, &(FedListing) {"sessions", "id,name,status", "created_at.desc,id"}, &rows, err))
		return false;
	json_array_foreach(rows, i, row)
	{
		size_t		used = strlen(newest);

		if (!is_meant(row, given))
			continue;
		fed_json_copy(row, "id", id, size);
		if (found++ < 5 && fed_json_text(row, "status") != NULL)
			snprintf(newest + used, sizeof(newest) - used, "%s%.8s (%s)", used > 0 ? ", " : "", id, fed_json_text(row, "status"));
	}
	json_decref(rows);
	if (found == 1)
		return true;
	if (found == 0)
	{
		fed_error_set(err, FED_ERR_SERVER, "session \"%s\" does not exist", given);
		return fed_error_hint(err, "\"fed session list\" shows the name and id of each session");
	}
	fed_error_set(err, FED_ERR_SERVER, "\"%s\" matches %d sessions", given, found);
	return fed_error_hint(err, "use an id instead; the newest matches are %s", newest);
}

/* The session that a command names, and the connection to its coordinator. */
typedef struct Target
{
	FedCommon	common;
	const char *reason;
	bool		is_confirmed;
	FedTransport *t;
	char		id[64];
	FedError	err;
} Target;

typedef struct Action
{
	const char *usage;
	const char *failure;
	int			(*run) (Target *target);	/* its exit code, or -1 with target->err filled */
	bool		takes_reason;
	bool		asks;
	bool		only_reads;
} Action;

static int
act(int argc, char **argv, const Action *action)
{
	Target		target = {0};
	const FedOption with_reason[] = {{"--reason", &target.reason}, {NULL}};
	const FedOption with_yes[] = {{"--yes", NULL, &target.is_confirmed}, {NULL}};
	const FedOption *options = action->takes_reason ? with_reason : action->asks ? with_yes : fed_no_options;
	const char *given;
	int			code = FED_EXIT_OK;

	fed_options_parse(argc, argv, action->usage, options, &target.common, &given, 1);
	fed_log_configure(false, target.common.json && !action->only_reads);
	target.t = fed_open_coordinator(&target.common, &code);
	if (target.t == NULL)
		return code;
	target.t->only_reads = action->only_reads;
	if (!find_session(target.t, given, target.id, sizeof(target.id), &target.err) || (code = action->run(&target)) < 0)
		code = fed_fail(action->failure, &target.err);
	fed_transport_free(target.t);
	return code;
}

static int
run_watch(Target *target)
{
	return follow(target->t, &target->common, target->id, 0, &target->err);
}

static int
run_show(Target *target)
{
	char	   *document = NULL;
	FedSession *session = fed_session(target->t, target->id, &document, &target->err)
		? fed_session_parse(document, &target->err) : NULL;
	int			code = session == NULL ? -1 : FED_EXIT_OK;

	if (session != NULL && target->common.json)
		puts(document);
	else if (session != NULL)
	{
		printf("session %s\n", session->id);
		fed_cards_print(session);
		fed_print_outcome(session, true);
	}
	fed_session_free(session);
	free(document);
	return code;
}

/* event is also the word for what has happened. */
static int
change(Target *target, const char *function, bool with_reason, const char *event)
{
	const FedNamedCall call = {function, 1 + with_reason, {FED_UUID("id", target->id), FED_TEXT("reason", target->reason)}};
	char	   *document = NULL;

	if (!fed_named_call(target->t, &call, &document, &target->err))
		return -1;
	free(document);
	fed_log_event(event, json_pack("{s:s}", "id", target->id), "%s session %s", event, target->id);
	return FED_EXIT_OK;
}

static int
run_pause(Target *target)
{
	return change(target, "pause_session", true, "paused");
}

static int
run_resume(Target *target)
{
	return change(target, "resume_session", false, "resumed");
}

static int
run_cancel(Target *target)
{
	return change(target, "cancel_session", true, "cancelled");
}

static void
print_deleted(const char *document)
{
	json_t	   *gone = json_loads(document, 0, NULL);
	int64_t		rounds = 0;
	int64_t		updates = 0;
	int64_t		events = 0;

	fed_json_int(gone, "rounds", &rounds);
	fed_json_int(gone, "updates", &updates);
	fed_json_int(gone, "events", &events);
	printf("deleted: %" PRId64 " rounds, %" PRId64 " updates, %" PRId64 " events\n", rounds, updates, events);
	json_decref(gone);
}

/* The user may have given a prefix of the id, so the question names the session. */
static bool
confirm_deletion(Target *target)
{
	char	   *document = NULL;
	FedSession *session = fed_session(target->t, target->id, &document, &target->err)
		? fed_session_parse(document, &target->err) : NULL;
	bool		ok = session != NULL;

	/* The coordinator refuses to delete an active session, so there is nothing to ask. */
	if (ok && fed_session_is_over(session))
	{
		fed_print_message(stderr, "The session's versions are kept, but they can no longer be cross-validated, and"
						  " its sites can no longer download them. This cannot be undone.\n");
		ok = fed_confirm(&target->err, "Delete session \"%s\" (%.8s) with its rounds and events?", session->name,
						 session->id);
	}
	fed_session_free(session);
	free(document);
	return ok;
}

static int
run_delete(Target *target)
{
	char	   *document = NULL;

	if (!target->is_confirmed && isatty(STDIN_FILENO) && !confirm_deletion(target))
		return -1;
	if (!fed_named_call(target->t, &(FedNamedCall) {"delete_session", 1, {FED_UUID("id", target->id)}}, &document, &target->err))
		return -1;
	if (target->common.json)
		puts(document);
	else
		print_deleted(document);
	free(document);
	return FED_EXIT_OK;
}

int
fed_cmd_session_show(int argc, char **argv)
{
	return act(argc, argv, &(Action) {show_usage, "could not show the session", run_show, .only_reads = true});
}

int
fed_cmd_session_watch(int argc, char **argv)
{
	return act(argc, argv, &(Action) {watch_usage, "could not watch the session", run_watch, .only_reads = true});
}

int
fed_cmd_session_pause(int argc, char **argv)
{
	return act(argc, argv, &(Action) {pause_usage, "could not pause the session", run_pause, .takes_reason = true});
}

int
fed_cmd_session_resume(int argc, char **argv)
{
	return act(argc, argv, &(Action) {resume_usage, "could not resume the session", run_resume});
}

int
fed_cmd_session_cancel(int argc, char **argv)
{
	return act(argc, argv, &(Action) {cancel_usage, "could not cancel the session", run_cancel, .takes_reason = true});
}

int
fed_cmd_session_delete(int argc, char **argv)
{
	return act(argc, argv, &(Action) {delete_usage, "could not delete the session", run_delete, .asks = true});
}
