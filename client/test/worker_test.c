/*
 * worker_test.c
 *		One program for many tasks, and what becomes of it.
 */
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/wait.h>
#include <unistd.h>

#include "processes.h"
#include "trainer/worker.h"

static const char *const task[] = {"FED_MODEL=/a b/\"c\"=d", "FED_ROUND=3", NULL};

/* Of a file that a worker has written, malloc'd. */
static char *
text_of(const char *path)
{
	char	   *text = fed_read_file(path, 65536, NULL, NULL);

	return text == NULL ? strdup("") : text;
}

static bool
holds(const char *path, const char *expected)
{
	char	   *text = text_of(path);
	bool		same = strcmp(text, expected) == 0;

	if (!same)
		printf("# %s has: %s\n", path, text);
	free(text);
	return same;
}

/* Gives one task; what the worker's end or answer was is in err. */
static bool
do_task(FedWorker *worker, double timeout, FedError *err)
{
	memset(err, 0, sizeof(*err));
	((FedTrainer *) worker)->timeout = timeout;
	return fed_worker_ready(worker, NULL, err) && fed_worker_run(worker, task, NULL, err);
}

#define COUNTING(answer) "echo started >>starts; while read -r line; do printf '%s\\n' \"$line\" >>tasks; " answer "; done; echo tidy >>starts"

static void
test_many_tasks(void)
{
	FedError	err;
	FedWorker  *worker = fed_worker_new(COUNTING("echo some text; echo '{\"loss\": 1}'; echo '{\"fed\": \"progress\", \"loss\": 0.5}'; echo '{\"fed\": \"done\"}'"), 0, false, &err);

	check(do_task(worker, 0, &err) && do_task(worker, PATIENCE, &err), "a worker does two tasks");
	check(holds("starts", "started\n"), "and was started once");
	check(holds("tasks", "{\"fed\":\"task\",\"FED_MODEL\":\"/a b/\\\"c\\\"=d\",\"FED_ROUND\":\"3\"}\n"
				"{\"fed\":\"task\",\"FED_MODEL\":\"/a b/\\\"c\\\"=d\",\"FED_ROUND\":\"3\"}\n"), "a task is a line with the trainer's variables");
	fed_worker_free(worker);
	check(holds("starts", "started\ntidy\n"), "the end of its input lets it tidy up");
	unlink("starts");
	unlink("tasks");
}

static void
test_failures(void)
{
	FedError	err;
	FedWorker  *worker = fed_worker_new("n=0; while read -r line; do n=$((n + 1)); echo '{\"fed\": \"failed\", \"message\": \"patient 7 has no age\"}'; done", 0, false, &err);

	check(!do_task(worker, 0, &err) && err.kind == FED_ERR_TRAINER && strstr(err.message, "patient") == NULL,
		  "what failed does not get into what the server is told");
	check(!do_task(worker, 0, &err) && err.kind == FED_ERR_TRAINER, "and the worker lives on");
	fed_worker_free(worker);

	worker = fed_worker_new("read -r line; echo '{\"fed\": \"failed\", \"message\": \"no memory\"}'; read -r line; echo no disk >&2; exit 7", 0, true, &err);
	check(!do_task(worker, 0, &err) && strcmp(err.message, "the trainer failed: no memory") == 0, "unless that is asked for");
	check(!do_task(worker, 0, &err) && strstr(err.message, "status 7: no disk") != NULL, "as what it said before it died");
	fed_worker_free(worker);

	worker = fed_worker_new(COUNTING("[ $(wc -l <starts) = 2 ] || exit 7; echo '{\"fed\": \"done\"}'"), 0, false, &err);
	check(!do_task(worker, 0, &err) && strstr(err.message, "status 7") != NULL, "one that dies has failed its task");
	check(do_task(worker, 0, &err), "and is started again for the next");
	fed_worker_free(worker);
	unlink("starts");
	unlink("tasks");

	worker = fed_worker_new("read -r line; exit 0", 0, false, &err);
	check(!do_task(worker, 0, &err) && strstr(err.message, "without replying") != NULL, "an end without an answer is no answer");
	fed_worker_free(worker);

	worker = fed_worker_new("while read -r line; do echo '{\"fed\": \"Done\"}'; done", 0, false, &err);
	check(!do_task(worker, PATIENCE, &err) && strstr(err.message, "\"Done\"") != NULL, "an answer that there is not is named");
	fed_worker_free(worker);
}

static void
test_idle_death(void)
{
	FedError	err;
	FedWorker  *worker = fed_worker_new(COUNTING("echo $$ >pid; echo '{\"fed\": \"done\"}'; exit 0"), 0, false, &err);
	char	   *pid;

	check(do_task(worker, 0, &err), "a worker that ends after a task");
	pid = text_of("pid");
	while (is_running(atoi(pid)))
		usleep(1000);
	free(pid);
	check(do_task(worker, 0, &err) && holds("starts", "started\nstarted\n"), "is started again, and no task is lost");
	fed_worker_free(worker);
	unlink("starts");
	unlink("tasks");
	unlink("pid");
}

static void
test_late_answer(void)
{
	FedError	err;
	FedWorker  *worker = fed_worker_new("read -r line; echo '{\"fed\": \"done\"}'; echo '{\"fed\": \"done\"}'; echo both >said; read -r line; echo '{\"fed\": \"failed\"}'; read -r line", 0, false, &err);

	do_task(worker, 0, &err);
	free(lines_of("said", 1));
	check(!do_task(worker, 0, &err), "an answer too many is not the next task's");
	fed_worker_free(worker);
	unlink("said");
}

static bool
answers(const char *line, FedError *err)
{
	char		command[200];
	FedWorker  *worker;
	bool		ok;

	snprintf(command, sizeof(command), "while read -r line; do printf '%%s\\n' '%s'; done", line);
	worker = fed_worker_new(command, 0, false, err);
	ok = do_task(worker, PATIENCE, err);
	fed_worker_free(worker);
	return ok;
}

/* As bars of progress and numbers of a training come out. */
static void
test_odd_answers(void)
{
	FedError	err;

	check(answers("...{\"fed\": \"done\"}", &err), "an answer may stand behind text without an end of line");
	check(answers("{\"fed\": \"done\", \"loss\": NaN}", &err) && answers("{\"loss\": 1, \"fed\": \"done\"}", &err), "or have a NaN, or another order");
	check(!answers("{\"fed\": \"done\", \"loss\"}", &err) && err.kind == FED_ERR_TRAINER && strstr(err.message, "not valid JSON") != NULL,
		  "one that is broken ends the task");
}

/* What it starts is there when its first task is done; with the second it takes too long. */
static void
test_timeout(void)
{
	FedError	err;
	FedWorker  *worker = fed_worker_new("sleep 100 & echo $! >pid; read -r line; echo '{\"fed\": \"done\"}'; read -r line; wait", 0, false, &err);
	char	   *pid;

	check(do_task(worker, 0, &err) && !do_task(worker, 0.5, &err) && strstr(err.message, "timed out after 0.5 s") != NULL, "a task that takes too long is ended");
	pid = text_of("pid");
	check(atoi(pid) > 0 && kill(atoi(pid), 0) != 0, "with all that the worker has started");
	free(pid);
	check(do_task(worker, 0, &err), "and the next is done by a new worker");
	fed_worker_free(worker);
	pid = text_of("pid");
	check(atoi(pid) > 0 && kill(atoi(pid), 0) != 0, "whose children end with it");
	free(pid);
	unlink("pid");
}

/* A line longer than is kept, and one without an end. */
static void
test_long_text(void)
{
	FedError	err;
	FedWorker  *worker = fed_worker_new("exec 2>/dev/null; read -r line; head -c 200000 /dev/zero | tr '\\0' x; printf '\\n{\"fed\": \"done\"}\\n'; read -r line", 0, false, &err);
	int			before = dup(STDERR_FILENO);
	int			nothing = open("/dev/null", O_WRONLY);

	dup2(nothing, STDERR_FILENO);
	check(do_task(worker, PATIENCE, &err), "a long text before the answer does not hide it");
	dup2(before, STDERR_FILENO);
	close(before);
	close(nothing);
	fed_worker_free(worker);
}

/* A process that has this one for its worker. */
typedef struct Child
{
	pid_t		pid;
	int			to;
	int			from;
} Child;

static Child
start_child(void (*be) (void))
{
	int			to[2];
	int			from[2];
	pid_t		pid;

	if (pipe2(to, O_CLOEXEC) != 0 || pipe2(from, O_CLOEXEC) != 0)
		exit(1);
	fflush(stdout);
	pid = fork();
	if (pid == 0)
	{
		dup2(to[0], STDIN_FILENO);
		dup2(from[1], STDOUT_FILENO);
		close(to[1]);
		close(from[0]);
		if (!fed_stop_init(NULL))
			_exit(1);
		be();
	}
	close(to[0]);
	close(from[1]);
	return (Child) {pid, to[1], from[0]};
}

/* Its exit status. */
static int
end_child(Child *child)
{
	int			status;

	waitpid(child->pid, &status, 0);
	close(child->from);
	return WIFEXITED(status) ? WEXITSTATUS(status) : -1;
}

static void
read_until(int fd, const char *word, char *text, size_t size)
{
	size_t		used = 0;

	while (used + 1 < size && read(fd, text + used, 1) == 1)
	{
		text[++used] = '\0';
		if (strstr(text, word) != NULL)
			return;
	}
}

/* Two tasks, the first for too short a time. */
static void
be_impatient(void)
{
	FedError	err = {0};
	FedWorker  *worker = fed_worker_new(FED_WORKER_IS_PARENT, 0, false, &err);
	int			status = 0;

	if (do_task(worker, 0.3, &err))
		status |= 1;
	if (!do_task(worker, PATIENCE, &err))
		status |= 2;
	/* The parent closes the pipe. */
	if (fed_sleep(PATIENCE))
		status |= 4;
	_exit(status);
}

static void
test_parent(void)
{
	char		text[2048] = "";
	Child		child = start_child(be_impatient);

	read_until(child.from, "{\"fed\":\"cancel\"}\n", text, sizeof(text));
	check(strstr(text, "\"FED_ROUND\":\"3\"}\n{\"fed\":\"cancel\"}\n") != NULL, "a parent gets its task, and hears that it is not wanted any more");
	check(write(child.to, "{\"fed\":\"done\"}\n", 15) == 15, "it answers late");
	text[0] = '\0';
	read_until(child.from, "}\n", text, sizeof(text));
	check(strstr(text, "\"task\"") != NULL && write(child.to, "{\"fed\":\"done\"}\n", 15) == 15, "and gets the next task after that");
	close(child.to);
	check(end_child(&child) == 0, "the late answer is of the first task, and without a parent fed ends");
}

/* It says why its task came to nothing. */
static void
be_left(void)
{
	FedError	err = {0};
	FedWorker  *worker = fed_worker_new(FED_WORKER_IS_PARENT, 0, false, &err);

	_exit(do_task(worker, 0, &err) || err.kind != FED_ERR_TRAINER || strcmp(err.message, "the training program has disconnected") != 0);
}

static void
test_parent_leaves(void)
{
	char		text[2048] = "";
	Child		child = start_child(be_left);

	read_until(child.from, "}\n", text, sizeof(text));
	close(child.to);
	check(end_child(&child) == 0, "a parent that leaves in the middle of a task, and lives, has failed it");
}

/* Writes a byte when it is ready, and another one when it is asked to stop. */
static void
be_orphan(int said)
{
	FedError	err = {0};

	if (fed_stop_init(&err) && fed_worker_new(FED_WORKER_IS_PARENT, 0, false, &err) != NULL && write(said, "r", 1) == 1 && !fed_sleep(PATIENCE))
		(void) !write(said, "s", 1);
	_exit(0);
}

/* The program that has started fed, and another process that keeps the line to it open until life ends. */
static void
be_parent(int said, int life)
{
	int			line[2];
	char		byte;

	if (pipe2(line, O_CLOEXEC) != 0)
		_exit(1);
	if (fork() == 0)
	{
		close(said);
		_exit((int) read(life, &byte, 1));
	}
	if (fork() == 0)
	{
		dup2(line[0], STDIN_FILENO);
		close(line[1]);
		be_orphan(said);
	}
	close(said);
	for (;;)
		pause();
}

static void
test_killed_parent(void)
{
	int			said[2];
	int			life[2];
	char		bytes[2] = "";
	pid_t		parent;

	if (pipe2(said, O_CLOEXEC) != 0 || pipe2(life, O_CLOEXEC) != 0)
		exit(1);
	fflush(stdout);
	parent = fork();
	if (parent == 0)
	{
		close(life[1]);
		be_parent(said[1], life[0]);
	}
	close(said[1]);
	close(life[0]);
	(void) !read(said[0], &bytes[0], 1);
	kill(parent, SIGKILL);
	waitpid(parent, NULL, 0);
	(void) !read(said[0], &bytes[1], 1);
	check(memcmp(bytes, "rs", 2) == 0, "fed ends when its parent is killed, though a child of that keeps the line open");
	close(said[0]);
	close(life[1]);
}

int
main(void)
{
	char		dir[] = "/tmp/fed-worker-XXXXXX";

	signal(SIGPIPE, SIG_IGN);
	if (mkdtemp(dir) == NULL || chdir(dir) != 0)
		return 1;
	/* Processes that are asked to stop by themselves: what is made here first, all of them would share. */
	test_parent();
	test_parent_leaves();
	test_killed_parent();
	if (!fed_stop_init(NULL))
		return 1;
	test_many_tasks();
	test_failures();
	test_idle_death();
	test_late_answer();
	test_odd_answers();
	test_timeout();
	test_long_text();
	fed_remove_tree(dir);
	return checks_done();
}
