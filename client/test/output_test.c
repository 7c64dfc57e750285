/*
 * output_test.c
 *		A result goes where its user said, and nothing that was there is lost.
 */
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/sysmacros.h>
#include <sys/wait.h>
#include <unistd.h>

#include "check.h"
#include "common/file.h"
#include "common/output.h"

static char dir[] = "/tmp/fed-output-XXXXXX";

static const char *
in_dir(const char *name)
{
	static char paths[4][128];
	static int	next;
	char	   *path = paths[next++ % 4];

	snprintf(path, sizeof(paths[0]), "%s/%s", dir, name);
	return path;
}

static void
put(const char *name, const char *text, mode_t mode)
{
	if (!fed_write_file(in_dir(name), text, strlen(text), NULL) || chmod(in_dir(name), mode) != 0)
		exit(1);
}

static bool
holds(const char *name, const char *expected)
{
	char	   *text = fed_read_file(in_dir(name), 1000, NULL, NULL);
	bool		same = text != NULL && strcmp(text, expected) == 0;

	free(text);
	return same;
}

static bool
writes(const char *path, const char *text)
{
	FedError	err = {0};
	bool		ok = fed_output_write(path, text, strlen(text), &err);

	if (!ok)
		printf("# %s\n", err.message);
	return ok;
}

static mode_t
mode_of(const char *name)
{
	struct stat st;

	return lstat(in_dir(name), &st) == 0 ? st.st_mode : 0;
}

/* How many files there are: a temporary one must not stay. */
static int
count_files(void)
{
	char		command[64];
	FILE	   *list;
	int			n = -1;

	snprintf(command, sizeof(command), "ls -A %s | wc -l", dir);
	list = popen(command, "r");
	if (list == NULL || fscanf(list, "%d", &n) != 1)
		exit(1);
	pclose(list);
	return n;
}

static bool
knows_unnamed_files(void)
{
	int			fd = open(dir, O_TMPFILE | O_RDWR, 0600);

	if (fd >= 0)
		close(fd);
	return fd >= 0;
}

static void
test_files(void)
{
	FedOutput	output;
	FedError	err = {0};

	umask(027);
	check(writes(in_dir("new"), "one") && holds("new", "one") && mode_of("new") == (S_IFREG | 0640), "a new file follows the umask");
	put("old", "before", 0664);
	check(writes(in_dir("old"), "two") && holds("old", "two") && mode_of("old") == (S_IFREG | 0664), "an old one keeps its mode");
	check(fed_output_begin(in_dir("old"), false, &output, &err) && fed_write_at(output.fd, "half", 4, 0, "", &err) &&
		  holds("old", "two"), "until the new content is complete the old one is there");
	check(count_files() == 2 + !knows_unnamed_files(), "alone, so that nothing is left if this process is killed");
	fed_output_abandon(&output);
	check(holds("old", "two") && count_files() == 2, "and stays if it never is");
	check(fed_output_begin(in_dir("old"), true, &output, &err) && fed_output_finish(&output, &err) &&
		  mode_of("old") == (S_IFREG | 0600), "a secret is for its owner alone");
	check(!fed_output_begin(dir, false, &output, &err) && strstr(err.message, "is not a regular file") != NULL &&
		  !fed_output_begin(in_dir("none/file"), false, &output, &err) && strstr(err.message, "No such file") != NULL,
		  "a folder is no file, and none is made");
}

static void
test_links(void)
{
	FedOutput	output;
	FedError	err = {0};

	put("v1", "one", 0644);
	if (symlink("v1", in_dir("current")) != 0 || symlink(in_dir("current"), in_dir("far")) != 0 ||
		symlink("v2", in_dir("dangling")) != 0 || symlink("loop", in_dir("loop")) != 0)
		exit(1);
	check(writes(in_dir("far"), "two") && holds("v1", "two") && S_ISLNK(mode_of("current")) && S_ISLNK(mode_of("far")),
		  "links are followed and stay");
	check(writes(in_dir("dangling"), "three") && holds("v2", "three") && S_ISLNK(mode_of("dangling")), "also to a file that is new");
	check(!fed_output_begin(in_dir("loop"), false, &output, &err) && strstr(err.message, "loop") != NULL, "but not in circles");
}

/* Another process reads the FIFO after a while; what it got is in "got". */
static void
test_fifo(void)
{
	const char *path = in_dir("fifo");
	char		command[300];
	pid_t		reader;
	int			status;

	if (mkfifo(path, 0600) != 0)
		exit(1);
	snprintf(command, sizeof(command), "sleep 0.3; cat '%s' > '%s'", path, in_dir("got"));
	reader = fork();
	if (reader == 0)
		execl("/bin/sh", "sh", "-c", command, (char *) NULL);
	check(writes(path, "through") && waitpid(reader, &status, 0) == reader && holds("got", "through") &&
		  S_ISFIFO(mode_of("fifo")), "a FIFO is waited for and written through");
}

static void
test_descriptors(void)
{
	char		name[40];
	FedOutput	output;
	FedError	err = {0};
	int			fd;
	bool		null_stays;
	struct stat st;

	put("log", "before ", 0644);
	fd = open(in_dir("log"), O_WRONLY | O_APPEND);
	snprintf(name, sizeof(name), "/dev/fd/%d", fd);
	check(writes(name, "one ") && write(fd, "two", 3) == 3 && holds("log", "before one two"), "a descriptor is written where it stands");
	check(!fed_output_begin(name, true, &output, &err), "but no secret is");
	close(fd);
	/* In a user's own node where one can be made: a mistake must not cost the machine's. */
	null_stays = mknod(in_dir("null"), S_IFCHR | 0600, makedev(1, 3)) != 0 ||
		(writes(in_dir("null"), "gone") && lstat(in_dir("null"), &st) == 0 && S_ISCHR(st.st_mode));
	check(null_stays, "a device stays one");
}

int
main(void)
{
	if (mkdtemp(dir) == NULL)
		return 1;
	test_files();
	test_links();
	test_fifo();
	test_descriptors();
	fed_remove_tree(dir);
	return checks_done();
}
