/*
 * lock.c
 *		A state directory belongs to one process at a time.
 *
 * The kernel ends the lock with the last process that has its descriptor, so
 * none is ever stale. The file says for people who has it; nothing depends on
 * that text.
 */
#include "common/lock.h"

#include <errno.h>
#include <fcntl.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <sys/un.h>
#include <unistd.h>

#include "common/file.h"
#include "common/log.h"
#include "common/stop.h"

/* Seconds for the trainer of a process that was killed to end: it writes into the directory until then. */
#define WAIT_SECONDS 4.0
#define LOOK_SECONDS 0.1

#define OWNER_LEN 400
#define ISLAND "(Island \"%.256s\")"

static int	held = -1;

int
fed_lock_descriptor(void)
{
	return held;
}

/*
 * For file systems that have no locks: a socket name, which exists once on this
 * machine and as long as its socket does.
 */
static int
lock_name(int fd)
{
	struct sockaddr_un address = {.sun_family = AF_UNIX};
	struct stat st;
	int			len;
	int			name = fstat(fd, &st) != 0 ? -1 : socket(AF_UNIX, SOCK_DGRAM | SOCK_CLOEXEC, 0);

	if (name < 0)
		return -1;
	len = snprintf(address.sun_path + 1, sizeof(address.sun_path) - 1, "fed-state-%llx-%llx", (unsigned long long) st.st_dev,
				   (unsigned long long) st.st_ino);
	if (bind(name, (struct sockaddr *) &address, (socklen_t) (offsetof(struct sockaddr_un, sun_path) + 1 + (size_t) len)) == 0)
		return name;
	close(name);
	return -1;
}

/* Tries once. */
static bool
take(int fd, const char *dir)
{
	if (flock(fd, LOCK_EX | LOCK_NB) == 0)
	{
		held = fd;
		return true;
	}
	if (errno == EWOULDBLOCK || errno == EINTR)
		return false;
	held = lock_name(fd);
	if (held >= 0)
		fed_log_warning("\"%s\" is on a file system that does not support locks; make sure that no other machine uses it", dir);
	return held >= 0;
}

static bool
write_owner(int fd, const char *path, const char *host_id, FedError *err)
{
	char		machine[65] = "";
	char		time[FED_TIMESTAMP_LEN];
	char		text[OWNER_LEN];

	(void) gethostname(machine, sizeof(machine) - 1);
	fed_timestamp(time);
	snprintf(text, sizeof(text), "process %d " ISLAND " on %s, since %s", (int) getpid(), host_id, machine, time);
	return (ftruncate(fd, 0) == 0 || fed_error_errno(err, "could not write \"%s\"", path)) &&
		fed_write_at(fd, text, strlen(text), 0, path, err);
}

static bool
refuse(int fd, const char *dir, FedError *err)
{
	char		owner[OWNER_LEN] = "";

	if (pread(fd, owner, sizeof(owner) - 1, 0) <= 0)
		strcpy(owner, "another process");
	fed_error_set(err, FED_ERR_POLICY, "the state directory \"%s\" is in use by %s", dir, owner);
	return fed_error_hint(err, "give each Island its own --state-dir, and run only one process per Island");
}

static bool
lock_file(int fd, const char *path, const char *dir, const char *host_id, FedError *err)
{
	double		until = fed_now() + WAIT_SECONDS;

	while (!take(fd, dir))
	{
		if (fed_now() >= until)
			return refuse(fd, dir, err);
		if (!fed_sleep(LOOK_SECONDS))
			return fed_error_stopped(err);
	}
	return write_owner(fd, path, host_id, err);
}

bool
fed_lock_directory(const char *dir, const char *host_id, FedError *err)
{
	char	   *path = fed_path_join(dir, "lock");
	int			fd = -1;
	bool		ok = (path != NULL || fed_error_memory(err)) && fed_make_directory(dir, err) &&
		((fd = open(path, O_RDWR | O_CREAT | O_CLOEXEC | O_NOFOLLOW, 0600)) >= 0 ||
		 fed_error_errno(err, "could not open \"%s\"", path)) &&
		lock_file(fd, path, dir, host_id, err);

	if (fd >= 0 && fd != held)
		close(fd);
	free(path);
	return ok;
}

bool
fed_lock_is_of(const char *dir, const char *host_id)
{
	char	   *path = fed_path_join(dir, "lock");
	size_t		len;
	char	   *owner = path == NULL ? NULL : fed_read_file(path, OWNER_LEN, &len, NULL);
	char		island[OWNER_LEN];
	bool		found;

	snprintf(island, sizeof(island), ISLAND, host_id);
	found = owner != NULL && memmem(owner, len, island, strlen(island)) != NULL;
	free(owner);
	free(path);
	return found;
}
