/*
 * file.c
 *		Files that are whole or not there at all, and files seen as memory.
 */
#include "common/file.h"

#include <errno.h>
#include <fcntl.h>
#include <ftw.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/fault.h"

#ifdef FED_TEST_FAULTS
bool		(*fed_fault_hook) (const char *place, FedError *err);
#endif

char *
fed_path_join(const char *dir, const char *name)
{
	size_t		len = strlen(dir) + strlen(name) + 2;
	char	   *path = malloc(len);

	if (path != NULL)
		snprintf(path, len, "%s/%s", dir, name);
	return path;
}

char *
fed_path_parent(const char *path)
{
	const char *slash = strrchr(path, '/');

	return slash == NULL ? strdup(".") : slash == path ? strdup("/") : strndup(path, (size_t) (slash - path));
}

static bool
is_plain(const char *name, size_t i)
{
	char		c = name[i];

	if ((c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') ||
		(c >= '0' && c <= '9') || c == '-' || c == '_')
		return true;
	return c == '.' && i > 0;
}

char *
fed_path_encode(const char *name)
{
	char	   *out = malloc(3 * strlen(name) + 1);
	char	   *end = out;

	if (out == NULL)
		return NULL;
	for (size_t i = 0; name[i] != '\0'; i++)
	{
		if (is_plain(name, i))
			*end++ = name[i];
		else
			end += sprintf(end, "%%%02X", (unsigned char) name[i]);
	}
	*end = '\0';
	return out;
}

bool
fed_file_changed(const char *path, struct stat *seen)
{
	struct stat before = *seen;

	if (stat(path, seen) != 0)
		memset(seen, 0, sizeof(*seen));
	return before.st_ino != seen->st_ino || before.st_size != seen->st_size ||
		before.st_ctim.tv_sec != seen->st_ctim.tv_sec || before.st_ctim.tv_nsec != seen->st_ctim.tv_nsec;
}

bool
fed_make_directory(const char *dir, FedError *err)
{
	char	   *path = strdup(dir);

	if (path == NULL)
		return fed_error_memory(err);
	for (char *at = path + 1;; at++)
	{
		bool		last = *at == '\0';

		if (!last && *at != '/')
			continue;
		*at = '\0';
		if (mkdir(path, 0700) != 0 && errno != EEXIST)
		{
			fed_error_errno(err, "could not create directory \"%s\"", path);
			free(path);
			return false;
		}
		if (last)
			break;
		*at = '/';
	}
	free(path);
	return true;
}

static int
remove_entry(const char *path, const struct stat *st, int type, struct FTW *at)
{
	(void) st;
	(void) type;
	(void) at;
	(void) remove(path);
	return 0;
}

static int
open_up(const char *path, const struct stat *st, int type, struct FTW *at)
{
	(void) st;
	(void) at;
	if (type == FTW_D || type == FTW_DNR)
		(void) chmod(path, 0700);
	return 0;
}

/* How many folders in each other may be closed even to a look. */
#define MAX_CLOSED 4

/* Some programs make folders that nothing may be removed from. */
void
fed_remove_tree(const char *dir)
{
	nftw(dir, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
	for (int i = 0; i < MAX_CLOSED && access(dir, F_OK) == 0; i++)
	{
		nftw(dir, open_up, 16, FTW_PHYS);
		nftw(dir, remove_entry, 16, FTW_DEPTH | FTW_PHYS);
	}
}

/* Room for what is expected; a pipe does not tell. */
static size_t
expected_size(int fd, size_t max)
{
	struct stat st;

	return fstat(fd, &st) == 0 && S_ISREG(st.st_mode) && (uint64_t) st.st_size < max ? (size_t) st.st_size + 1 : 4096;
}

char *
fed_read_descriptor(int fd, const char *path, size_t max, size_t *len, FedError *err)
{
	size_t		room = expected_size(fd, max);
	char	   *text = malloc(room + 1);
	bool		by_lines = isatty(fd);
	ssize_t		n = 1;

	*len = 0;
	while (text != NULL && *len <= max && !(by_lines && *len > 0 && text[*len - 1] == '\n') &&
		   (n = read(fd, text + *len, room + 1 - *len)) != 0)
	{
		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			break;
		*len += (size_t) n;
		if (*len > room)
		{
			char	   *larger = realloc(text, 2 * room + 1);

			if (larger == NULL)
				free(text);
			text = larger;
			room *= 2;
		}
	}
	if (text == NULL)
		fed_error_memory(err);
	else if (n < 0)
		fed_error_errno(err, "could not read \"%s\"", path);
	else if (*len > max)
		fed_error_set(err, FED_ERR_LOCAL, "\"%s\" exceeds the size limit of %zu bytes", path, max);
	else
	{
		text[*len] = '\0';
		return text;
	}
	free(text);
	*len = 0;
	return NULL;
}

static char *
read_file(const char *path, size_t max, bool secret, size_t *len, FedError *err)
{
	int			fd = open(path, O_RDONLY | O_CLOEXEC);
	struct stat st;
	char	   *text = NULL;
	size_t		got = 0;

	if (fd < 0 || fstat(fd, &st) != 0)
		fed_error_errno(err, "could not open \"%s\"", path);
	else if (S_ISDIR(st.st_mode))
		fed_error_set(err, FED_ERR_LOCAL, "\"%s\" is not a regular file", path);
	else if (secret && (st.st_mode & (S_IRWXG | S_IRWXO)) != 0)
	{
		fed_error_set(err, FED_ERR_POLICY, "\"%s\" is accessible to other users of this machine", path);
		fed_error_hint(err, "chmod 600 '%s'", path);
	}
	else
		text = fed_read_descriptor(fd, path, max, &got, err);
	if (fd >= 0)
		close(fd);
	if (len != NULL)
		*len = got;
	return text;
}

char *
fed_read_file(const char *path, size_t max, size_t *len, FedError *err)
{
	return read_file(path, max, false, len, err);
}

char *
fed_read_secret(const char *path, size_t max, size_t *len, FedError *err)
{
	return read_file(path, max, true, len, err);
}

static char *
temporary_name(const char *path)
{
	size_t		len = strlen(path) + 5;
	char	   *tmp = malloc(len);

	if (tmp != NULL)
		snprintf(tmp, len, "%s.tmp", path);
	return tmp;
}

int
fed_replace_begin(const char *path, FedError *err)
{
	char	   *tmp = temporary_name(path);
	int			fd;

	if (tmp == NULL)
	{
		fed_error_memory(err);
		return -1;
	}
	/* One that is left from before may be readable by all, or not ours. */
	fd = open(tmp, O_RDWR | O_CREAT | O_TRUNC | O_CLOEXEC | O_NOFOLLOW, 0600);
	if (fd < 0 || fchmod(fd, 0600) != 0 || !fed_alive("write", err))
	{
		fed_error_errno(err, "could not create \"%s\"", tmp);
		if (fd >= 0)
			close(fd);
		fd = -1;
	}
	free(tmp);
	return fd;
}

bool
fed_sync(int fd, const char *path, FedError *err)
{
	return fed_alive("sync", err) && (fsync(fd) == 0 || fed_error_errno(err, "could not sync \"%s\"", path)) &&
		fed_alive("synced file", err);
}

/* The rename itself is only durable once its directory is. */
bool
fed_sync_parent(const char *path, FedError *err)
{
	char	   *dir;
	int			fd;
	bool		ok;

	if (!fed_alive("sync directory", err))
		return false;
	dir = fed_path_parent(path);
	if (dir == NULL)
		return fed_error_memory(err);
	fd = open(dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	/* Some file systems cannot sync a directory; they say EINVAL. */
	ok = fd >= 0 && (fsync(fd) == 0 || errno == EINVAL);
	if (!ok)
		fed_error_errno(err, "could not sync directory \"%s\"", dir);
	if (fd >= 0)
		close(fd);
	free(dir);
	return ok && fed_alive("synced", err);
}

bool
fed_replace_finish(int fd, const char *path, FedError *err)
{
	char	   *tmp = temporary_name(path);
	bool		ok;

	if (tmp == NULL)
	{
		fed_replace_abandon(fd, path);
		return fed_error_memory(err);
	}
	ok = fed_sync(fd, tmp, err) &&
		(rename(tmp, path) == 0 || fed_error_errno(err, "could not rename \"%s\" to \"%s\"", tmp, path));
	if (ok)
		close(fd);
	else
		fed_replace_abandon(fd, path);
	free(tmp);
	return ok && fed_sync_parent(path, err);
}

/* What goes to the disk between two steps. */
#define SYNC_BYTES 16777216

/* So that little is left for the one call that syncs all and cannot be interrupted. */
static bool
write_out(int fd, const FedStep *step, FedError *err)
{
	struct stat st;
	bool		ok = true;

	if (fstat(fd, &st) != 0)
		return true;
	for (off_t at = 0; ok && at < st.st_size; at += SYNC_BYTES)
	{
#ifdef SYNC_FILE_RANGE_WRITE
		(void) sync_file_range(fd, at, SYNC_BYTES, SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER);
#endif
		ok = fed_step(step, 0, 0, err);
	}
	return ok;
}

bool
fed_replace_finish_large(int fd, const char *path, const FedStep *step, FedError *err)
{
	if (write_out(fd, step, err))
		return fed_replace_finish(fd, path, err);
	fed_replace_abandon(fd, path);
	return false;
}

void
fed_replace_abandon(int fd, const char *path)
{
	char	   *tmp = temporary_name(path);

	if (fd >= 0)
		close(fd);
	if (tmp != NULL)
		unlink(tmp);
	free(tmp);
}

bool
fed_write_at(int fd, const void *data, size_t len, uint64_t offset,
			 const char *path, FedError *err)
{
	const char *from = data;

	while (len > 0)
	{
		ssize_t		n = pwrite(fd, from, len, (off_t) offset);

		if (n < 0 && errno == EINTR)
			continue;
		if (n < 0)
			return fed_error_errno(err, "could not write \"%s\"", path);
		from += n;
		len -= (size_t) n;
		offset += (uint64_t) n;
	}
	return true;
}

void
fed_write_back(int fd, uint64_t offset, size_t len)
{
#ifdef SYNC_FILE_RANGE_WRITE
	(void) sync_file_range(fd, (off_t) offset, (off_t) len, SYNC_FILE_RANGE_WRITE);
#else
	(void) fd;
	(void) offset;
	(void) len;
#endif
}

bool
fed_write_file(const char *path, const void *data, size_t len, FedError *err)
{
	int			fd = fed_replace_begin(path, err);

	if (fd < 0)
		return false;
	if (!fed_write_at(fd, data, len, 0, path, err))
	{
		fed_replace_abandon(fd, path);
		return false;
	}
	return fed_replace_finish(fd, path, err);
}

static bool
map_descriptor(int fd, uint64_t len, int protection, int flags,
			   const char *path, FedMapping *out, FedError *err)
{
	void	   *data;

	out->data = NULL;
	out->len = len;
	if (len == 0)
		return true;
	data = mmap(NULL, (size_t) len, protection, flags, fd, 0);
	if (data == MAP_FAILED)
		return fed_error_errno(err, "could not map \"%s\"", path);
	out->data = data;
	return true;
}

/* A descriptor of a regular file, and its length; -1: failed. */
static int
open_regular(const char *path, uint64_t *len, FedError *err)
{
	int			fd = open(path, O_RDONLY | O_CLOEXEC);
	struct stat st;

	if (fd < 0 || fstat(fd, &st) != 0)
		fed_error_errno(err, "could not open \"%s\"", path);
	else if (!S_ISREG(st.st_mode))
		fed_error_set(err, FED_ERR_LOCAL, "\"%s\" is not a regular file", path);
	else
	{
		*len = (uint64_t) st.st_size;
		return fd;
	}
	if (fd >= 0)
		close(fd);
	return -1;
}

bool
fed_map_file(const char *path, FedMapping *out, FedError *err)
{
	uint64_t	len;
	int			fd = open_regular(path, &len, err);
	bool		ok = fd >= 0 && map_descriptor(fd, len, PROT_READ, MAP_PRIVATE, path, out, err);

	if (fd >= 0)
		close(fd);
	return ok;
}

/* The room that a file takes in memory: whole pages. */
static uint64_t
in_pages(uint64_t len)
{
	uint64_t	page = (uint64_t) sysconf(_SC_PAGESIZE);

	return (len + page - 1) / page * page;
}

bool
fed_map_files(char *const *paths, size_t n, FedMapping *out, FedMapping *whole, FedError *err)
{
	int		   *fds = malloc((n + 1) * sizeof(int));
	size_t		opened = 0;
	uint64_t	at = 0;
	bool		ok = fds != NULL || fed_error_memory(err);

	*whole = (FedMapping) {0};
	for (; ok && opened < n; opened += ok)
	{
		ok = (fds[opened] = open_regular(paths[opened], &out[opened].len, err)) >= 0;
		whole->len += ok ? in_pages(out[opened].len) : 0;
	}
	if (ok && whole->len > 0)
	{
		void	   *room = mmap(NULL, (size_t) whole->len, PROT_NONE, MAP_PRIVATE | MAP_ANONYMOUS | MAP_NORESERVE, -1, 0);

		ok = room != MAP_FAILED || fed_error_errno(err, "could not map %zu files", n);
		whole->data = ok ? room : NULL;
	}
	for (size_t i = 0; ok && i < n; i++)
	{
		out[i].data = whole->data + at;
		ok = out[i].len == 0 ||
			mmap(out[i].data, (size_t) out[i].len, PROT_READ, MAP_PRIVATE | MAP_FIXED, fds[i], 0) != MAP_FAILED ||
			fed_error_errno(err, "could not map \"%s\"", paths[i]);
		at += in_pages(out[i].len);
	}
	while (opened > 0)
		close(fds[--opened]);
	free(fds);
	if (!ok)
		fed_unmap(whole);
	return ok;
}

bool
fed_reserve(int fd, uint64_t len, const char *path, FedError *err)
{
	int			failed = len == 0 ? 0 : posix_fallocate(fd, 0, (off_t) len);

	if (failed == 0)
		return true;
	errno = failed;
	return fed_error_errno(err, "could not reserve %llu bytes for \"%s\"", (unsigned long long) len, path);
}

bool
fed_map_for_writing(int fd, uint64_t len, const char *path, FedMapping *out,
					FedError *err)
{
	return fed_reserve(fd, len, path, err) &&
		map_descriptor(fd, len, PROT_READ | PROT_WRITE, MAP_SHARED, path, out, err);
}

void
fed_unmap(FedMapping *mapping)
{
	if (mapping->data != NULL)
		munmap(mapping->data, (size_t) mapping->len);
	mapping->data = NULL;
	mapping->len = 0;
}
