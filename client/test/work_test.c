/*
 * work_test.c
 *		What a task leaves behind is gone when the next one begins.
 */
#include <stdlib.h>
#include <sys/stat.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"
#include "common/file.h"
#include "trainer/work.h"

#define NOBODY 65534

static char dir[] = "/tmp/fed-work-XXXXXX";

static void
put(const char *folder, const char *name)
{
	char	   *path = fed_path_join(folder, name);

	if (!fed_write_file(path, "old", 3, NULL))
		abort();
	free(path);
}

/* Folders that nothing may be removed from, and one that may not even be read. */
static void
leave_behind(const FedWork *work)
{
	char	   *closed = fed_path_join(work->dir, "closed");
	char	   *hidden = fed_path_join(closed, "hidden");

	if (!fed_make_directory(hidden, NULL))
		abort();
	put(hidden, "scan");
	chmod(hidden, 0);
	chmod(closed, 0555);
	free(hidden);
	free(closed);
	put(work->dir, "update.safetensors");
	put(work->dir, "result.json");
}

static void
test_what_is_left(void)
{
	FedError	err = {0};
	FedWork		work;
	char	   *closed;

	check(fed_work_begin(&work, dir, dir, "a", &err), "a task begins");
	leave_behind(&work);
	fed_work_end(&work);
	check(fed_work_begin(&work, dir, dir, "a", &err) && access(work.update, F_OK) != 0 && access(work.result, F_OK) != 0, "and so does the next");
	closed = fed_path_join(work.dir, "closed");
	check(access(closed, F_OK) != 0, "without what the first has left, also in folders that it has closed");
	free(closed);
	fed_work_end(&work);
}

/* In a process of its own: root may remove everything. */
int
main(void)
{
	int			status = 1;
	pid_t		child;

	if (mkdtemp(dir) == NULL || (geteuid() == 0 && chown(dir, NOBODY, NOBODY) != 0))
		return 1;
	child = fork();
	if (child == 0)
	{
		if (geteuid() == 0 && (setgid(NOBODY) != 0 || setuid(NOBODY) != 0))
			_exit(1);
		test_what_is_left();
		exit(checks_done());
	}
	waitpid(child, &status, 0);
	fed_remove_tree(dir);
	return status != 0;
}
