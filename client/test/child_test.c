/*
 * child_test.c
 *		Nothing of a program outlives whoever started it.
 */
#include <fcntl.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "processes.h"
#include "trainer/child.h"
#include "trainer/command.h"

static const char *const none[] = {NULL};
static int	nothing;

static bool
start(FedChild *child, const char *command, int in, int out)
{
	FedProgram	program = {command, none, in, out};

	return fed_child_start(child, &program, NULL);
}

/* Hundredths of a second in which the machine had time for this test: limits in them hold on a busy one, too. */
static atomic_int ticks;

static void *
count_ticks(void *arg)
{
	(void) arg;
	for (;;)
	{
		usleep(10000);
		ticks++;
	}
	return NULL;
}

/* How many of the processes in text, one a line, run after so many seconds at most. */
static int
left_after(const char *text, double seconds)
{
	int			until = ticks + (int) (100 * seconds);
	int			left;

	do
	{
		left = 0;
		for (const char *line = text; *line != '\0'; line = strchr(line, '\n') + 1)
			left += is_running(atoi(line));
		usleep(10000);
	} while (left > 0 && ticks < until);
	return left;
}

/* A trainer whose children are in its group, in a session of their own, and deaf; each writes its id to "pids". */
#define FAMILY \
	"trap '' TERM; echo $$ >>pids; " \
	"sh -c 'echo $$ >>pids; sleep 100; true' & " \
	"setsid sh -c 'echo $$ >>pids; sleep 100; true' & " \
	"setsid sh -c 'sh -c \"echo \\$\\$ >>pids; sleep 100; true\" & exit' & " \
	"sleep 100; true"

static void
test_killed_owner(void)
{
	pid_t		owner = fork();
	char	   *pids;

	if (owner == 0)
	{
		fed_command_run(FAMILY, none, 0, false, NULL, NULL);
		_exit(0);
	}
	pids = lines_of("pids", 4);
	kill(owner, SIGKILL);
	waitpid(owner, NULL, 0);
	check(strlen(pids) >= 8 && left_after(pids, 2) == 0, "kill -9 of the owner ends the trainer and all its children within 2 s");
	free(pids);
	unlink("pids");
}

static void
test_what_is_left(void)
{
	FedError	err = {0};
	char	   *pids;

	check(fed_command_run("setsid sh -c 'echo $$ >pids; sleep 100' & while ! [ -s pids ]; do sleep 0.01; done", none, 0, false, NULL, &err), "a trainer ends and leaves something behind");
	pids = lines_of("pids", 1);
	check(pids[0] != '\0' && left_after(pids, 0.1) == 0, "which is gone at once, though it has a session of its own");
	free(pids);
	unlink("pids");
	check(!fed_command_run("exit 7", none, 0, false, NULL, &err) && err.kind == FED_ERR_TRAINER && strstr(err.message, "status 7") != NULL,
		  "an exit status is reported");
	check(!fed_command_run("kill -USR1 $$", none, 0, false, NULL, &err) && strstr(err.message, "signal 10") != NULL, "so is a signal");
	check(!fed_command_run("./trian.py", none, 0, false, NULL, &err) &&
		  strcmp(err.message, "the trainer exited with status 127 (its command was not found)") == 0, "a command that is not there is told from a failure");
	check(!fed_command_run("/", none, 0, false, NULL, &err) && strstr(err.message, "status 126 (its command is not executable)") != NULL,
		  "so is one that cannot be run");
	check(!fed_command_run("sh -c 'kill -9 $$'; exit $?", none, 0, false, NULL, &err) &&
		  strstr(err.message, "status 137 (Killed, possibly because the machine ran out of memory)") != NULL, "and one that the kernel has killed");
	check(!fed_command_run("echo No age for Ann >&2; exit 7", none, 0, false, NULL, &err) && strstr(err.message, "Ann") == NULL,
		  "what it says of that stays here");
	check(!fed_command_run("printf 'Traceback\\n 10%%\\r\\033ValueError: no d\\303\\251j\\303\\n\\n' >&2; exit 7", none, 0, true, NULL, &err) &&
		  strcmp(err.message, "the trainer exited with status 7: ValueError: no d\303\251j") == 0, "unless its last line is asked for");
	check(!fed_command_run("yes 'a long line' | head -n 100000 >&2; echo the end >&2; exit 7", none, 0, true, NULL, &err) &&
		  strstr(err.message, ": the end") != NULL, "which may come after many");
	check(!fed_command_run("sleep 100", none, 0.2, false, NULL, &err) && strstr(err.message, "timed out after 0.2 s") != NULL,
		  "one that takes too long is ended");
}

static void
test_end(void)
{
	FedChild	child;
	double		began;
	int			began_ticks;
	char	   *said;

	check(start(&child, "trap 'echo saved >said; exit 3' TERM; echo up >said; while :; do sleep 0.01; done", nothing, 2),
		  "a program that tidies up when it is asked to end");
	free(lines_of("said", 1));
	check(WEXITSTATUS(fed_child_end(&child)) == 3, "has the time for it");
	said = lines_of("said", 1);
	check(strcmp(said, "saved\n") == 0, "and uses it");
	free(said);
	unlink("said");
	start(&child, "trap '' TERM; echo up >said; while :; do sleep 0.01; done", nothing, 2);
	free(lines_of("said", 1));
	began = fed_now();
	began_ticks = ticks;
	check(WTERMSIG(fed_child_end(&child)) == SIGKILL && fed_now() - began >= 2 && ticks - began_ticks < 300,
		  "one that does not want to is killed after two seconds");
	unlink("said");
}

/* Whoever ends fed by its name must not end what tidies up after it. */
static void
test_guard(void)
{
	FedChild	child;
	char		path[64];
	char		text[256] = "";
	int			fd;

	start(&child, "sleep 100", nothing, 2);
	snprintf(path, sizeof(path), "/proc/%d/cmdline", (int) child.guard);
	fd = open(path, O_RDONLY);
	check(read(fd, text, sizeof(text) - 1) > 0 && strcmp(text, "trainer-guard") == 0, "the guard has another name than its owner");
	close(fd);
	kill(child.guard, SIGKILL);
	snprintf(text, sizeof(text), "%d\n", (int) child.group);
	check(WTERMSIG(fed_child_wait(&child)) == SIGKILL && left_after(text, 1) == 0, "without its guard a program ends");
}

static void
test_pipes(void)
{
	FedChild	child;
	int			to[2];
	int			from[2];
	char		line[64] = "";

	if (pipe2(to, O_CLOEXEC) != 0 || pipe2(from, O_CLOEXEC) != 0)
		exit(1);
	check(start(&child, "while read word; do echo \"$word $(ls /proc/self/fd | wc -l)\"; done; exit 5", to[0], from[1]),
		  "a program that is talked to");
	close(to[0]);
	close(from[1]);
	check(write(to[1], "one\n", 4) == 4 && read(from[0], line, sizeof(line) - 1) > 0 && strcmp(line, "one 4\n") == 0,
		  "answers, and has no descriptors but its own");
	close(to[1]);
	check(WEXITSTATUS(fed_child_wait(&child)) == 5 && read(from[0], line, sizeof(line)) == 0, "and sees and shows the end of its pipes");
	close(from[0]);
}

int
main(void)
{
	char		dir[] = "/tmp/fed-child-XXXXXX";
	pthread_t	clock;

	nothing = open("/dev/null", O_RDONLY | O_CLOEXEC);
	if (mkdtemp(dir) == NULL || chdir(dir) != 0 || !fed_stop_init(NULL) || pthread_create(&clock, NULL, count_ticks, NULL) != 0)
		return 1;
	test_killed_owner();
	test_what_is_left();
	test_end();
	test_guard();
	test_pipes();
	fed_remove_tree(dir);
	return checks_done();
}
