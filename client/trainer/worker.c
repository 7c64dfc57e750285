/*
 * worker.c
 *		A trainer that stays in memory: one program for many tasks.
 */
#include "trainer/worker.h"

#include <fcntl.h>
#include <poll.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "round/disclosures.h"
#include "round/policy.h"
#include "trainer/child.h"
#include "trainer/contract.h"
#include "trainer/textlines.h"

/* C libraries before 2.31 do not name it. The number is the same on all 64-bit machines but Alpha. */
#ifndef SYS_pidfd_open
#define SYS_pidfd_open 434
#endif

/* Between the end of a parent's line and its death, if that is why. */
#define DEATH_SECONDS 0.5
/* That a worker has to end by itself once its standard input is closed. */
#define END_SECONDS 2.0

struct FedWorker
{
	FedTrainer	base;
	const char *command;		/* NULL: the parent of this process */
	int			parent;			/* a pidfd of it; -1: this kernel has none */
	bool		running;
	bool		owes;			/* an answer to a task that was taken from it */
	FedChild	child;
	int			to;
	FedTextLines from;
};

/*
 * fed may be waiting for its server when its parent goes, and reads standard
 * input only while there is a task. A thread that sleeps hears of it at once.
 * Processes that the parent has forked may keep the line open after its death.
 */
static void *
await_end_of_parent(void *arg)
{
	const FedWorker *worker = arg;
	struct pollfd fds[] = {{.fd = STDIN_FILENO}, {.fd = worker->parent, .events = POLLIN}};

	while (poll(fds, 2, -1) < 0 || (fds[0].revents | fds[1].revents) == 0)
		continue;
	fed_stop_request();
	return NULL;
}

static bool
listen_to_parent(FedWorker *worker, FedError *err)
{
	pthread_t	thread;

	worker->running = true;
	worker->to = STDOUT_FILENO;
	worker->parent = (int) syscall(SYS_pidfd_open, getppid(), 0);
	fed_textlines_begin(&worker->from, STDIN_FILENO);
	if (pthread_create(&thread, NULL, await_end_of_parent, worker) != 0)
		return fed_error_set(err, FED_ERR_LOCAL, "could not start a thread");
	pthread_detach(thread);
	return true;
}

static const FedTrainerOps ops;

FedWorker *
fed_worker_new(const char *command, double timeout, bool quote, FedError *err)
{
	FedWorker  *worker = calloc(1, sizeof(*worker));
	bool		is_parent = strcmp(command, FED_WORKER_IS_PARENT) == 0;

	if (worker != NULL)
		worker->base = (FedTrainer) {&ops, timeout, quote};
	if (worker == NULL)
		fed_error_memory(err);
	else if (!is_parent)
		worker->command = command;
	else if (!listen_to_parent(worker, err))
	{
		free(worker);
		worker = NULL;
	}
	return worker;
}

static bool
start(FedWorker *worker, FedError *err)
{
	static const char *const none[] = {NULL};
	int			to[2];
	int			from[2];
	FedProgram	program = {worker->command, none, -1, -1, worker->base.quote};

	if (pipe2(to, O_CLOEXEC) != 0)
		return fed_error_errno(err, "could not create a pipe");
	if (pipe2(from, O_CLOEXEC) != 0)
	{
		fed_error_errno(err, "could not create a pipe");
		close(to[0]);
		close(to[1]);
		return false;
	}
	program.in = to[0];
	program.out = from[1];
	worker->running = fed_child_start(&worker->child, &program, err);
	worker->to = to[1];
	fed_textlines_begin(&worker->from, from[0]);
	close(to[0]);
	close(from[1]);
	if (!worker->running)
	{
		close(to[1]);
		close(from[0]);
	}
	return worker->running;
}

/* Its wait status. Nothing of it is left running. */
static int
end(FedWorker *worker)
{
	int			status = fed_child_end(&worker->child);

	close(worker->to);
	close(worker->from.fd);
	worker->running = false;
	return status;
}

void
fed_worker_free(FedWorker *worker)
{
	if (worker != NULL && worker->running && worker->command != NULL)
	{
		struct pollfd fd = {.fd = worker->child.link, .events = POLLIN};

		close(worker->to);
		poll(&fd, 1, (int) (END_SECONDS * 1000));
		(void) fed_child_end(&worker->child);
		close(worker->from.fd);
	}
	free(worker);
}

static bool
say(FedWorker *worker, json_t *line, FedError *err)
{
	char	   *text = line == NULL ? NULL : json_dumps(line, JSON_COMPACT);
	struct iovec parts[] = {{text, text == NULL ? 0 : strlen(text)}, {"\n", 1}};
	bool		ok = text != NULL || fed_error_memory(err);

	/* A worker that is gone is noticed when its answer is read. */
	if (ok)
		(void) !writev(worker->to, parts, 2);
	free(text);
	json_decref(line);
	return ok;
}

static json_t *
describe(const char *const *entries)
{
	json_t	   *line = json_pack("{s:s}", "fed", "task");

	for (; line != NULL && *entries != NULL; entries++)
	{
		const char *value = strchr(*entries, '=') + 1;
		char	   *name = strndup(*entries, (size_t) (value - 1 - *entries));

		if (name == NULL || json_object_set_new(line, name, json_string(value)) != 0)
		{
			json_decref(line);
			line = NULL;
		}
		free(name);
	}
	return line;
}

static void
report_progress(json_t *line)
{
	char	   *text;

	json_object_del(line, "fed");
	text = json_dumps(line, JSON_COMPACT);
	fed_log_event("progress", json_pack("{s:O}", "progress", line), "progress: %s", text == NULL ? "" : text);
	free(text);
}

typedef enum Answer
{
	NOT_YET, CHARGE, DONE, FAILED
} Answer;

/* Whether a text begins as an answer does. */
static bool
is_answer(const char *text)
{
	return text[0] == '{' && strncmp(text + 1 + strspn(text + 1, " "), "\"fed\"", 5) == 0;
}

/*
 * The object in a line, which begins at *at. Other text, such as a bar of progress,
 * may stand before an answer without an end of line. NULL, and err filled for an
 * answer that is broken, if there is none.
 */
static json_t *
find_object(const char *text, const char **at, FedError *err)
{
	json_t	   *object = NULL;

	for (const char *c = strchr(text, '{'); object == NULL && c != NULL; c = strchr(c + 1, '{'))
	{
		if (c != text && !is_answer(c))
			continue;
		*at = c;
		object = fed_json_parse_loosely(c, "the trainer's reply", FED_ERR_TRAINER, is_answer(c) ? err : NULL);
	}
	return object;
}

/* The coordinator may read these, because they say nothing about single rows. NULL for any other name. */
static const char *
fixed_reason(const char *name)
{
	static const char *const reasons[][2] = {
		{"data", "the site's data has changed or cannot be read, and its owner must review it"},
		{"needs_consent", "needs new consent, because the workload has changed"},
		{"no_validation", FED_REASON_NO_VALIDATION},
		{"evaluation_limit", "the site has reached its limit of evaluations (--max-evaluations)"},
		{"small_folds", "a fold could reveal single rows of the site; use fewer folds or --leave-one-site-out"},
		{"too_many_steps", FED_REASON_STEPS},
		{"own_check", "the update did not pass the site's own check; try a lower learning rate or fewer epochs"},
		{"no_units", "the site cannot divide its data into the units of record-level privacy; its log says why"},
		{"already_evaluated", "the site has already evaluated this version on another part of the same data"},
		{"old_split", "the version was trained on rows that the site's new split holds out; train from version 1"},
		{"job_too_short", "the task cannot be checkpointed and does not fit the time limit of the site's batch job;"
		" the site must raise that limit, or the session must train less per round"},
		{"job_not_started", "the site's batch job has not started within the site's longest wait"},
		{"job_failed", "the site's batch job keeps failing, and its owner must review it"},
	};

	for (size_t i = 0; name != NULL && i < sizeof(reasons) / sizeof(*reasons); i++)
	{
		if (strcmp(name, reasons[i][0]) == 0)
			return reasons[i][1];
	}
	return NULL;
}

/* What a failed task is about may be about the data: without quote it stays in this machine's log. */
static Answer
understand(const char *text, bool quote, FedError *err)
{
	const char *at = text;
	FedError	broken = {0};
	json_t	   *line = find_object(text, &at, &broken);
	const char *what = fed_json_text(line, "fed");
	const char *message = fed_json_text(line, "message");
	const char *reason = fixed_reason(fed_json_text(line, "reason"));
	Answer		answer = NOT_YET;

	if (what == NULL || at > text)
		dprintf(STDERR_FILENO, "%.*s\n", (int) (what == NULL ? strlen(text) : (size_t) (at - text)), text);
	if (line == NULL && broken.kind != FED_ERR_NONE)
	{
		answer = FAILED;
		*err = broken;
	}
	else if (what == NULL)
		answer = NOT_YET;
	else if (strcmp(what, "done") == 0)
		answer = DONE;
	else if (strcmp(what, "charge") == 0)
		answer = CHARGE;
	else if (strcmp(what, "progress") == 0)
		report_progress(line);
	else
	{
		answer = FAILED;
		if (strcmp(what, "later") == 0)
			fed_error_set(err, FED_ERR_POSTPONED, "the trainer has postponed the task");
		else if (strcmp(what, "failed") != 0)
			fed_error_set(err, FED_ERR_TRAINER, "the trainer replied \"%.100s\", but the reply must be \"done\","
						  " \"failed\", \"later\" or \"progress\"", what);
		else if (reason != NULL)
			fed_error_public(err, FED_ERR_TRAINER, "%s", reason);
		else
		{
			fed_error_set(err, FED_ERR_TRAINER, "the trainer failed%s%.400s", quote && message != NULL ? ": " : "",
						  quote && message != NULL ? message : "");
			fed_log_warning("the trainer failed%s%s", message == NULL ? "" : ": ", message == NULL ? "" : message);
		}
	}
	json_decref(line);
	return answer;
}

/* The parent is told, and goes on until it has heard it. */
static void
take_back(FedWorker *worker)
{
	if (worker->command != NULL)
		(void) end(worker);
	else if (!worker->owes)
	{
		say(worker, json_pack("{s:s}", "fed", "cancel"), NULL);
		worker->owes = true;
	}
}

/*
 * A wish to stop in the middle of a task. A parent that has closed the line, and
 * lives, takes part no more: the server may know. One that was killed may be
 * started again, and finds its task.
 */
static bool
is_stopped(const FedWorker *worker, FedError *err)
{
	struct pollfd line = {.fd = STDIN_FILENO};
	struct pollfd parent = {.fd = worker->parent, .events = POLLIN};

	if (worker->command == NULL && worker->parent >= 0 && poll(&line, 1, 0) > 0 && poll(&parent, 1, (int) (DEATH_SECONDS * 1000)) == 0)
		return fed_error_set(err, FED_ERR_TRAINER, "the training program has disconnected");
	return fed_error_stopped(err);
}

static bool
is_gone(FedWorker *worker, FedError *err)
{
	int			status;

	if (worker->command == NULL)
		return is_stopped(worker, err);
	status = end(worker);
	return fed_child_judge(status, &worker->child, err) && fed_error_set(err, FED_ERR_TRAINER, "the trainer exited without replying");
}

/* An answer may stand before the end of the line, which is a wish to stop. */
static bool
has_last_words(FedWorker *worker)
{
	struct pollfd fd = {.fd = worker->from.fd, .events = POLLIN};

	return poll(&fd, 1, 0) > 0 && (fd.revents & POLLIN) != 0 && (fd.revents & POLLHUP) != 0 && fed_textlines_read(&worker->from);
}

/* The answer; NOT_YET, and err filled, if there will be none. */
static Answer
hear(FedWorker *worker, FedTerm *term, FedError *err)
{
	for (;;)
	{
		const char *line;
		short		ready = 0;

		while ((line = fed_textlines_next(&worker->from)) != NULL)
		{
			Answer		answer = understand(line, worker->base.quote, err);

			if (answer != NOT_YET && !(answer == CHARGE && worker->owes))
				return answer;
		}
		if (!fed_poll(worker->from.fd, POLLIN, FED_LOOK_SECONDS, &ready))
		{
			if (has_last_words(worker))
				continue;
			is_stopped(worker, err);
		}
		else if (ready != 0 && !fed_textlines_read(&worker->from))
		{
			is_gone(worker, err);
			return NOT_YET;
		}
		else if (fed_term_goes_on(term, 0, 0, err))
			continue;
		take_back(worker);
		return NOT_YET;
	}
}

/* Passes on what it has said since its last task, and notices if it has ended meanwhile. */
static void
catch_up(FedWorker *worker)
{
	struct pollfd fd = {.fd = worker->from.fd, .events = POLLIN};
	FedError	ignored;

	while (worker->running)
	{
		const char *line = fed_textlines_next(&worker->from);

		if (line != NULL)
			(void) understand(line, worker->base.quote, &ignored);
		else if (poll(&fd, 1, 0) <= 0)
			return;
		else if (!fed_textlines_read(&worker->from))
			(void) end(worker);
	}
}

bool
fed_worker_ready(FedWorker *worker, const FedStep *step, FedError *err)
{
	FedTerm		term = fed_term("the trainer", worker->base.timeout, step);
	FedError	why = {0};

	if (worker->owes && hear(worker, &term, &why) == NOT_YET)
	{
		*err = why;
		return false;
	}
	worker->owes = false;
	if (worker->command != NULL)
		catch_up(worker);
	return worker->running || start(worker, err);
}

bool
fed_worker_run(FedWorker *worker, const char *const *entries, const FedStep *step, FedError *err)
{
	FedTerm		term = fed_term("the trainer", worker->base.timeout, step);

	return say(worker, describe(entries), err) && hear(worker, &term, err) == DONE;
}

/* The parent may still decline, so it asks for the charge when it accepts. Otherwise the charge follows its answer. */
static bool
run_charged(FedWorker *worker, const char *const *entries, const FedStep *charge, const FedStep *step, FedError *err)
{
	FedTerm		term = fed_term("the trainer", worker->base.timeout, step);
	json_t	   *task = describe(entries);
	Answer		answer;

	json_object_set_new(task, "charge", json_string("on request"));
	if (!say(worker, task, err))
		return false;
	while ((answer = hear(worker, &term, err)) == CHARGE)
	{
		if (!fed_step(charge, 0, 0, err) || !say(worker, json_pack("{s:s}", "fed", "charged"), err))
		{
			take_back(worker);
			return false;
		}
	}
	return answer == DONE;
}

/* The files of a task that was taken from it are not those of the next one. */
static bool
train(FedTrainer *base, const FedTask *task, const char *document, FedWork *work, const FedStep *step, FedError *err)
{
	FedWorker  *worker = (FedWorker *) base;
	FedContract contract;
	bool		ok = fed_contract_begin(&contract, task, document, work, err) && fed_worker_ready(worker, step, err);

	if (ok)
	{
		(void) unlink(work->update);
		(void) unlink(work->result);
		if (work->charge != NULL && worker->command == NULL)
			ok = run_charged(worker, (const char *const *) contract.entries, work->charge, step, err);
		else
			ok = fed_step(work->charge, 0, 0, err) && fed_worker_run(worker, (const char *const *) contract.entries, step, err);
	}
	fed_contract_end(&contract);
	return ok;
}

static bool
await_free(FedTrainer *base, double seconds)
{
	FedWorker  *worker = (FedWorker *) base;
	FedTerm		term = fed_term("the trainer", seconds, NULL);

	worker->owes = worker->owes && hear(worker, &term, &(FedError) {0}) == NOT_YET;
	return !worker->owes;
}

static void
free_worker(FedTrainer *base)
{
	fed_worker_free((FedWorker *) base);
}

static const FedTrainerOps ops = {.train = train, .await_free = await_free, .free = free_worker};
