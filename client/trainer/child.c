/*
 * child.c
 *		A program that ends with us: this process's part.
 */
#include "trainer/child.h"

#include <errno.h>
#include <signal.h>
#include <stdio.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "trainer/guard.h"

/* A whole value from the guard; false if it is gone. */
static bool
hear(int link, void *value, size_t size)
{
	ssize_t		n;

	while ((n = recv(link, value, size, MSG_WAITALL)) < 0 && errno == EINTR)
		continue;
	return n == (ssize_t) size;
}

/* Signals wait meanwhile: what we do about them must not happen in the guard. */
static pid_t
fork_guard(const FedProgram *program, int errors, int link)
{
	sigset_t	all;
	sigset_t	before;
	pid_t		pid;

	sigfillset(&all);
	pthread_sigmask(SIG_SETMASK, &all, &before);
	pid = fork();
	if (pid == 0)
		fed_guard(program, errors, link, &before);
	pthread_sigmask(SIG_SETMASK, &before, NULL);
	return pid;
}

static bool
start(FedChild *child, const FedProgram *program, int errors, FedError *err)
{
	int			links[2];

	if (socketpair(AF_UNIX, SOCK_STREAM | SOCK_CLOEXEC, 0, links) != 0)
		return fed_error_errno(err, "could not start \"%s\"", program->command);
	child->link = links[0];
	child->guard = fork_guard(program, errors, links[1]);
	if (child->guard < 0)
		fed_error_errno(err, "could not start \"%s\"", program->command);
	close(links[1]);
	if (child->guard > 0 && hear(child->link, &child->group, sizeof(child->group)))
		return true;
	close(child->link);
	if (child->guard < 0)
		return false;
	waitpid(child->guard, NULL, 0);
	return fed_error_set(err, FED_ERR_LOCAL, "could not start \"%s\": too many processes", program->command);
}

bool
fed_child_start(FedChild *child, const FedProgram *program, FedError *err)
{
	bool		ok;

	child->quote = program->quote;
	child->words.text[0] = '\0';
	if (!program->quote)
		return start(child, program, STDERR_FILENO, err);
	if (!fed_last_words_begin(&child->words, err))
		return false;
	ok = start(child, program, child->words.to, err);
	fed_last_words_started(&child->words);
	if (!ok)
		fed_last_words_end(&child->words);
	return ok;
}

int
fed_child_wait(FedChild *child)
{
	int			status;

	/* Somebody has killed the guard, and the kernel the program; the rest of its group is left to us. */
	if (!hear(child->link, &status, sizeof(status)))
	{
		status = SIGKILL;
		kill(-child->group, SIGKILL);
	}
	close(child->link);
	while (waitpid(child->guard, NULL, 0) < 0 && errno == EINTR)
		continue;
	if (child->quote)
		fed_last_words_end(&child->words);
	return status;
}

int
fed_child_end(FedChild *child)
{
	(void) send(child->link, "", 1, MSG_NOSIGNAL);
	return fed_child_wait(child);
}

/* What sh means by a status that no program of its own has chosen: 126, 127, or 128 and the signal that ended it. */
#define SH_CANNOT_RUN 126
#define SH_NOT_FOUND 127
#define SH_SIGNALS 128

/* Nobody but the kernel kills a trainer on most machines, and it says why in its own log only. */
static void
describe_signal(int signal_number, char *out, size_t size)
{
	snprintf(out, size, " (%s%s)", strsignal(signal_number),
			 signal_number == SIGKILL ? ", possibly because the machine ran out of memory" : "");
}

static void
describe_exit(int code, char *out, size_t size)
{
	out[0] = '\0';
	if (code == SH_CANNOT_RUN)
		snprintf(out, size, " (its command is not executable)");
	else if (code == SH_NOT_FOUND)
		snprintf(out, size, " (its command was not found)");
	else if (code > SH_SIGNALS && code < SH_SIGNALS + SIGRTMIN)
		describe_signal(code - SH_SIGNALS, out, size);
}

bool
fed_child_judge(int status, const FedChild *child, FedError *err)
{
	const char *words = child->words.text;
	const char *colon = words[0] == '\0' ? "" : ": ";
	char		meaning[120];

	if (WIFSIGNALED(status))
	{
		describe_signal(WTERMSIG(status), meaning, sizeof(meaning));
		fed_error_set(err, FED_ERR_TRAINER, "the trainer was terminated by signal %d%s%s%s", WTERMSIG(status), meaning,
					  colon, words);
		return fed_error_reason(err, "the trainer was terminated by signal %d%s", WTERMSIG(status), meaning);
	}
	if (WEXITSTATUS(status) == 0)
		return true;
	describe_exit(WEXITSTATUS(status), meaning, sizeof(meaning));
	fed_error_set(err, FED_ERR_TRAINER, "the trainer exited with status %d%s%s%s", WEXITSTATUS(status), meaning, colon,
				  words);
	return fed_error_reason(err, "the trainer exited with status %d%s", WEXITSTATUS(status), meaning);
}
