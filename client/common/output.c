/*
 * output.c
 *		A file that the user names for a result.
 */
#include "common/output.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file.h"
#include "common/stop.h"

#define MAX_LINKS 40
#define COPY_BYTES 1048576

/* The number of the descriptor of this process that a path such as /proc/self/fd/1 names, or -1. */
static int
own_descriptor(const char *path)
{
	const char *slash = strrchr(path, '/');
	char	   *folder = slash == NULL ? NULL : fed_path_parent(path);
	char	   *real = folder == NULL ? NULL : realpath(folder, NULL);
	char		ours[40];
	char	   *end;
	long		fd = -1;

	snprintf(ours, sizeof(ours), "/proc/%ld/fd", (long) getpid());
	if (real != NULL && strcmp(real, ours) == 0)
	{
		fd = strtol(slash + 1, &end, 10);
		if (end == slash + 1 || *end != '\0' || fd > INT_MAX)
			fd = -1;
	}
	free(real);
	free(folder);
	return (int) fd;
}

/* Where a link leads that lies at path. malloc'd; NULL: no memory. */
static char *
link_target(const char *path, const char *target)
{
	char	   *folder = target[0] == '/' ? NULL : fed_path_parent(path);
	char	   *joined = target[0] == '/' ? strdup(target) : folder == NULL ? NULL : fed_path_join(folder, target);

	free(folder);
	return joined;
}

/*
 * The file behind the links at the end of path, which need not exist. Stops at
 * a descriptor of ours: opening the file behind that would lose its position.
 */
static char *
follow_links(const char *path, int *descriptor, FedError *err)
{
	char	   *at = strdup(path);
	char		target[PATH_MAX];

	for (int links = 0; at != NULL; links++)
	{
		char	   *next;
		ssize_t		len;

		*descriptor = own_descriptor(at);
		len = *descriptor >= 0 ? -1 : readlink(at, target, sizeof(target) - 1);
		if (len < 0)
			return at;
		target[len] = '\0';
		next = links < MAX_LINKS ? link_target(at, target) : NULL;
		free(at);
		at = next;
		if (links == MAX_LINKS)
		{
			errno = ELOOP;
			fed_error_errno(err, "could not open \"%s\"", path);
			return NULL;
		}
	}
	fed_error_memory(err);
	return NULL;
}

/* For what is copied to its place in the end. It has no name, so nothing is left of it. */
static int
open_scratch(FedError *err)
{
	const char *folder = getenv("TMPDIR");
	char	   *name = fed_path_join(folder == NULL || folder[0] == '\0' ? "/tmp" : folder, "fed-XXXXXX");
	int			fd = name == NULL ? -1 : mkostemp(name, O_CLOEXEC);

	if (name == NULL)
		fed_error_memory(err);
	else if (fd < 0)
		fed_error_errno(err, "could not create a temporary file \"%s\"", name);
	else
		unlink(name);
	free(name);
	return fd;
}

/* Opening a FIFO for writing would block where a signal can come too early to end it. */
static int
open_special(const char *path, const struct stat *st, FedError *err)
{
	int			wait = S_ISFIFO(st->st_mode) ? O_NONBLOCK : 0;
	int			fd;

	while ((fd = open(path, O_WRONLY | O_CLOEXEC | O_NOCTTY | wait)) < 0 && wait != 0 && errno == ENXIO)
	{
		if (!fed_sleep(0.1))
		{
			fed_error_stopped(err);
			return -1;
		}
	}
	if (fd < 0 || (wait != 0 && fcntl(fd, F_SETFL, 0) != 0))
		fed_error_errno(err, "could not open \"%s\"", path);
	return fd;
}

static int
copy_descriptor(int descriptor, const char *path, FedError *err)
{
	int			fd = fcntl(descriptor, F_DUPFD_CLOEXEC, 0);

	if (fd < 0)
		fed_error_errno(err, "could not open \"%s\"", path);
	return fd;
}

bool
fed_output_stream(const char *path, int *fd, FedError *err)
{
	struct stat st;
	int			descriptor;
	char	   *real = follow_links(path, &descriptor, err);
	bool		special = real != NULL && (descriptor >= 0 || (stat(real, &st) == 0 && !S_ISREG(st.st_mode) && !S_ISDIR(st.st_mode)));

	*fd = !special ? -1 : descriptor >= 0 ? copy_descriptor(descriptor, path, err) : open_special(real, &st, err);
	free(real);
	return real != NULL && (!special || *fd >= 0);
}

static bool
begin_through(FedOutput *out, int through, FedError *err)
{
	out->through = through;
	out->fd = through < 0 ? -1 : open_scratch(err);
	return out->fd >= 0;
}

static void
choose_mode(FedOutput *out, const struct stat *old, bool secret)
{
	mode_t		mask = umask(077);

	umask(mask);
	out->mode = secret ? 0600 : old == NULL ? 0666 & ~mask : old->st_mode & 07777;
	out->owner = old == NULL ? (uid_t) -1 : old->st_uid;
	out->group = old == NULL ? (gid_t) -1 : old->st_gid;
}

#define OWN_DESCRIPTORS "/proc/self/fd"

/* A file in the folder of path that has no name, so that nothing is left of it if this process dies; -1: not in every file system. */
static int
open_unnamed(const char *path)
{
	char	   *folder = access(OWN_DESCRIPTORS, X_OK) == 0 ? fed_path_parent(path) : NULL;
	int			fd = folder == NULL ? -1 : open(folder, O_TMPFILE | O_RDWR | O_CLOEXEC, 0600);

	free(folder);
	return fd;
}

/* Only a file with a name can take the place of another one. */
static bool
name_it(FedOutput *out, FedError *err)
{
	char		descriptor[sizeof(OWN_DESCRIPTORS) + 12];
	int			taken = mkostemp(out->temporary, O_CLOEXEC);

	snprintf(descriptor, sizeof(descriptor), OWN_DESCRIPTORS "/%d", out->fd);
	if (taken >= 0)
		close(taken);
	out->unnamed = taken < 0 || unlink(out->temporary) != 0 ||
		linkat(AT_FDCWD, descriptor, AT_FDCWD, out->temporary, AT_SYMLINK_FOLLOW) != 0;
	return !out->unnamed || fed_error_errno(err, "could not write \"%s\"", out->path);
}

/* Beside the file, so that it can be renamed; a folder that takes no new file may hold one that can be written. */
static bool
begin_regular(FedOutput *out, bool exists, FedError *err)
{
	int			reason;
	int			through;

	if (asprintf(&out->temporary, "%s.XXXXXX", out->path) < 0)
	{
		out->temporary = NULL;
		return fed_error_memory(err);
	}
	out->fd = open_unnamed(out->path);
	out->unnamed = out->fd >= 0;
	if (!out->unnamed)
		out->fd = mkostemp(out->temporary, O_CLOEXEC);
	if (out->fd >= 0)
		return true;
	reason = errno;
	free(out->temporary);
	out->temporary = NULL;
	through = exists ? open(out->path, O_WRONLY | O_CLOEXEC) : -1;
	if (through >= 0)
		return begin_through(out, through, err);
	errno = reason;
	return fed_error_errno(err, "could not write \"%s\"", out->path);
}

bool
fed_output_begin(const char *path, bool secret, FedOutput *out, FedError *err)
{
	struct stat st;
	int			descriptor;
	bool		exists;
	bool		ok;

	memset(out, 0, sizeof(*out));
	out->fd = out->through = -1;
	out->path = follow_links(path, &descriptor, err);
	if (out->path == NULL)
		return false;
	exists = stat(out->path, &st) == 0;
	out->regular = descriptor < 0 && (!exists || S_ISREG(st.st_mode));
	if ((secret && !out->regular) || (exists && S_ISDIR(st.st_mode)))
		ok = fed_error_set(err, FED_ERR_LOCAL, "\"%s\" is not a regular file", path);
	else if (descriptor >= 0)
		ok = (descriptor = copy_descriptor(descriptor, path, err)) >= 0 && begin_through(out, descriptor, err);
	else if (!out->regular)
		ok = begin_through(out, open_special(out->path, &st, err), err);
	else
	{
		choose_mode(out, exists ? &st : NULL, secret);
		ok = begin_regular(out, exists, err);
	}
	if (!ok)
		fed_output_abandon(out);
	return ok;
}

static bool
write_all(int to, const char *data, size_t len, const char *path, FedError *err)
{
	while (len > 0)
	{
		ssize_t		n = write(to, data, len);

		if (fed_stop_requested())
			return fed_error_stopped(err);
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return fed_error_errno(err, "could not write \"%s\"", path);
		data += n;
		len -= (size_t) n;
	}
	return true;
}

static bool
copy_through(const FedOutput *out, FedError *err)
{
	char	   *piece = malloc(COPY_BYTES);
	bool		ok = piece != NULL || fed_error_memory(err);
	off_t		at = 0;
	ssize_t		n = 1;

	while (ok && (n = pread(out->fd, piece, COPY_BYTES, at)) > 0)
	{
		ok = write_all(out->through, piece, (size_t) n, out->path, err);
		at += n;
	}
	free(piece);
	return ok && (n == 0 || fed_error_errno(err, "could not read the temporary file for \"%s\"", out->path));
}

/* Into the file that is there: a mounted one cannot be replaced. */
static bool
overwrite(FedOutput *out, FedError *err)
{
	if (out->through < 0)
		out->through = open(out->path, O_WRONLY | O_CLOEXEC);
	return ((out->through >= 0 && ftruncate(out->through, 0) == 0) ||
			fed_error_errno(err, "could not write \"%s\"", out->path)) &&
		copy_through(out, err) && fed_sync(out->through, out->path, err);
}

/* A group that the file cannot be given must not be replaced by another one with its rights. */
static bool
set_rights(const FedOutput *out, FedError *err)
{
	mode_t		mode = out->mode;

	if (fchown(out->fd, out->owner, out->group) != 0 && fchown(out->fd, (uid_t) -1, out->group) != 0)
		mode &= ~(mode_t) (S_IRWXG | S_ISUID | S_ISGID);
	return fchmod(out->fd, mode) == 0 || fed_error_errno(err, "could not set the permissions of \"%s\"", out->path);
}

static bool
replace(FedOutput *out, FedError *err)
{
	if (!set_rights(out, err) || !fed_sync(out->fd, out->path, err) || (out->unnamed && !name_it(out, err)))
		return false;
	if (rename(out->temporary, out->path) != 0)
		return errno == EBUSY ? overwrite(out, err)
			: fed_error_errno(err, "could not rename \"%s\" to \"%s\"", out->temporary, out->path);
	free(out->temporary);
	out->temporary = NULL;
	return fed_sync_parent(out->path, err);
}

bool
fed_output_finish(FedOutput *out, FedError *err)
{
	bool		ok = out->temporary != NULL ? replace(out, err)
		: out->regular ? overwrite(out, err) : copy_through(out, err);

	fed_output_abandon(out);
	return ok;
}

void
fed_output_abandon(FedOutput *out)
{
	if (out->temporary != NULL && !out->unnamed)
		unlink(out->temporary);
	if (out->fd >= 0)
		close(out->fd);
	if (out->through >= 0)
		close(out->through);
	free(out->temporary);
	free(out->path);
	*out = (FedOutput) {.fd = -1, .through = -1};
}

bool
fed_output_write(const char *path, const void *data, size_t len, FedError *err)
{
	FedOutput	out;

	if (!fed_output_begin(path, false, &out, err))
		return false;
	if (fed_write_at(out.fd, data, len, 0, path, err))
		return fed_output_finish(&out, err);
	fed_output_abandon(&out);
	return false;
}
