/*
 * base_download.c
 *		Downloads the files of a base model into a folder.
 *
 * An unfinished file is the hidden file .SHA256.part. Slices arrive out of order, so its
 * contents are followed by one byte for each slice, which is 1 once that slice is written.
 */
#include "model/base.h"

#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/statvfs.h>
#include <unistd.h>

#include "common/file.h"
#include "common/stop.h"
#include "server/download.h"

#define LOCK_POLL_SECONDS 0.2
/* Slices that are hashed for each one that arrives, so that the hash catches up with the last range. */
#define HASHED_PER_SLICE 4
#define PART_NAME_LEN (FED_SHA256_HEX + sizeof("..part"))

typedef struct Download
{
	FedTransport *t;
	const char *dir;
	int			dir_fd;
	const FedStep *step;
	uint64_t	before;			/* bytes of the earlier files */
	uint64_t	total;
	FedSha256  *hasher;
	uint8_t    *buffer;			/* of one slice */
	bool	   *is_intact;		/* for each file: the folder already has it */
} Download;

static void
part_name(const FedBaseFile *file, char out[PART_NAME_LEN])
{
	char		hex[FED_SHA256_HEX + 1];

	fed_hex_encode(file->sha256, FED_SHA256_BYTES, hex);
	snprintf(out, PART_NAME_LEN, ".%s.part", hex);
}

/* Returns 0 for a file that does not exist. */
static uint64_t
size_of(const Download *d, const char *name)
{
	struct stat info;

	return fstatat(d->dir_fd, name, &info, 0) == 0 ? (uint64_t) info.st_size : 0;
}

/* Returns the disk space that a partial file takes. Its missing slices are holes. */
static uint64_t
space_of(const Download *d, const char *name)
{
	struct stat info;

	return fstatat(d->dir_fd, name, &info, 0) == 0 ? (uint64_t) info.st_blocks * 512 : 0;
}

static bool
check_free_space(const Download *d, const FedBaseManifest *manifest, FedError *err)
{
	struct statvfs disk;
	uint64_t	needed = 0;
	double		available;

	for (const FedBaseFile *file = manifest->files; file < manifest->files + manifest->n_files; file++)
	{
		char		part[PART_NAME_LEN];
		uint64_t	have;

		part_name(file, part);
		have = d->is_intact[file - manifest->files] ? file->bytes : space_of(d, part);
		needed += have < file->bytes ? file->bytes - have : 0;
	}
	if (fstatvfs(d->dir_fd, &disk) != 0)
		return fed_error_errno(err, "could not determine the free space in \"%s\"", d->dir);
	available = (double) disk.f_bavail * (double) disk.f_frsize;
	/* Some network file systems report no size at all. */
	if (disk.f_blocks == 0 || (double) needed <= available)
		return true;
	fed_error_set(err, FED_ERR_LOCAL, "it needs %.1f MB more in \"%s\", but only %.1f MB are free",
				  (double) needed / 1e6, d->dir, available / 1e6);
	return fed_error_hint(err, "free some space; for fed join, you can set XDG_STATE_HOME to another disk");
}

/* Adds the slices from first to before end to the hash. */
static bool
hash_slices(const Download *d, int fd, const FedBaseFile *file, uint64_t first, uint64_t end, FedError *err)
{
	for (uint64_t slice = first; slice < end; slice++)
	{
		size_t		len = fed_slice_length(file->bytes, slice);

		if (fed_stop_requested())
			return fed_error_stopped(err);
		if (pread(fd, d->buffer, len, (off_t) (slice * FED_SLICE_BYTES)) != (ssize_t) len)
			return fed_error_errno(err, "could not read \"%s\" in \"%s\"", file->name, d->dir);
		if (!fed_sha256_update(d->hasher, d->buffer, len))
			return fed_digest_error(err);
	}
	return true;
}

/* Resets the hash. */
static bool
hash_matches(const Download *d, const FedBaseFile *file)
{
	uint8_t		digest[FED_SHA256_BYTES];

	return fed_sha256_final(d->hasher, digest) && memcmp(digest, file->sha256, sizeof(digest)) == 0;
}

static bool
is_downloaded(const Download *d, const FedBaseFile *file)
{
	int			fd = size_of(d, file->name) == file->bytes ? openat(d->dir_fd, file->name, O_RDONLY | O_CLOEXEC) : -1;
	bool		was_read;

	if (fd < 0)
		return false;
	was_read = hash_slices(d, fd, file, 0, fed_slice_count(file->bytes), NULL);
	close(fd);
	return hash_matches(d, file) && was_read;
}

/* A damaged file stays until its replacement is complete, so only the digests tell how much space is needed. */
static bool
find_intact_files(const Download *d, const FedBaseManifest *manifest, FedError *err)
{
	for (size_t i = 0; i < manifest->n_files; i++)
		d->is_intact[i] = is_downloaded(d, &manifest->files[i]);
	return !fed_stop_requested() || fed_error_stopped(err);
}

static bool
set_length(const Download *d, const FedBaseFile *file, int fd, uint64_t bytes, FedError *err)
{
	return ftruncate(fd, (off_t) bytes) == 0 ||
		fed_error_errno(err, "could not resize \"%s\" in \"%s\"", file->name, d->dir);
}

/* Reads which slices a partial file has, and gives a new one its size. */
static bool
read_present(const Download *d, const FedBaseFile *file, int fd, FedSliceSet *present, FedError *err)
{
	uint64_t	count = fed_slice_count(file->bytes);

	if (!fed_slice_set_init(present, count, err) || !set_length(d, file, fd, file->bytes + count, err))
		return false;
	for (uint64_t slice = 0; slice < count; slice++)
	{
		uint8_t		mark;

		if (pread(fd, &mark, 1, (off_t) (file->bytes + slice)) == 1 && mark != 0)
			fed_slice_set_add(present, slice);
	}
	return true;
}

static bool
store_slice(const FedBaseFile *file, int fd, uint64_t slice, const FedBytes *bytes, FedError *err)
{
	size_t		len = fed_slice_length(file->bytes, slice);

	if (bytes->len != len)
		return fed_error_set(err, FED_ERR_PROTOCOL, "a slice of \"%s\" has %zu bytes, expected %zu", file->name,
							 bytes->len, len);
	if (!fed_write_at(fd, bytes->data, len, slice * FED_SLICE_BYTES, file->name, err))
		return false;
	fed_write_back(fd, slice * FED_SLICE_BYTES, len);
	return fed_write_at(fd, "\1", 1, file->bytes + slice, file->name, err);
}

/* Downloads the missing slices and meanwhile hashes the file, as far as it has no gap. */
static bool
receive_slices(const Download *d, const FedBaseFile *file, int fd, FedSliceSet *present, bool *resumed, FedError *err)
{
	const FedSlicePosition section = {file->id, FED_SECTION_BASE, FED_ENCODING_F32};
	FedDownload download = fed_download_begin(d->t, &section, present->n, present);
	uint64_t	hashed = 0;
	bool		ok = true;

	*resumed = download.left < present->n;
	while (ok && download.left > 0)
	{
		FedBytes	bytes = {0};
		uint64_t	slice;
		uint64_t	done;

		ok = fed_download_next(&download, &slice, &bytes, err) && store_slice(file, fd, slice, &bytes, err);
		fed_bytes_free(&bytes);
		if (ok)
			fed_slice_set_add(present, slice);
		for (int i = 0; ok && i < HASHED_PER_SLICE && fed_slice_set_has(present, hashed); i++, hashed++)
			ok = hash_slices(d, fd, file, hashed, hashed + 1, err);
		done = download.left == 0 ? file->bytes : (present->n - download.left) * FED_SLICE_BYTES;
		ok = ok && fed_step(d->step, d->before + done, d->total, err);
	}
	return ok && hash_slices(d, fd, file, hashed, present->n, err);
}

/* Completes a partial file, and starts again if its SHA-256 is wrong and another attempt may help. */
static bool
fill_part(const Download *d, const FedBaseFile *file, int fd, FedError *err)
{
	FedSliceSet present = {0};
	bool		resumed = false;
	bool		ok = read_present(d, file, fd, &present, err) && receive_slices(d, file, fd, &present, &resumed, err);

	fed_slice_set_free(&present);
	if (hash_matches(d, file) && ok)
		return true;
	if (!ok && err->kind != FED_ERR_PROTOCOL)
		return false;
	/* A power failure may have damaged the earlier slices, and nginx's cache the later ones. */
	if (resumed || fed_transport_bypass_cache(d->t))
		return set_length(d, file, fd, 0, err) && fill_part(d, file, fd, err);
	return ok &&
		fed_error_set(err, FED_ERR_PROTOCOL, "\"%s\" does not have the SHA-256 that the workload records", file->name);
}

static bool
move_into_place(const Download *d, const char *part, const char *name, FedError *err)
{
	char	   *path = fed_path_join(d->dir, name);
	char	   *parent = path == NULL ? NULL : fed_path_parent(path);
	bool		ok = (parent != NULL || fed_error_memory(err)) && fed_make_directory(parent, err) &&
		(renameat(d->dir_fd, part, d->dir_fd, name) == 0 || fed_error_errno(err, "could not create \"%s\"", path)) &&
		fed_sync_parent(path, err);

	free(parent);
	free(path);
	return ok;
}

static bool
download_file(const Download *d, const FedBaseFile *file, FedError *err)
{
	char		part[PART_NAME_LEN];
	int			fd;
	bool		ok;

	part_name(file, part);
	fd = openat(d->dir_fd, part, O_RDWR | O_CREAT | O_NOFOLLOW | O_CLOEXEC, 0666);
	if (fd < 0)
		return fed_error_errno(err, "could not create a file in \"%s\"", d->dir);
	/* The first sync may take long, so the file keeps its marks until then. */
	ok = fill_part(d, file, fd, err) && fed_sync(fd, file->name, err) && set_length(d, file, fd, file->bytes, err) &&
		fed_sync(fd, file->name, err) && move_into_place(d, part, file->name, err);
	close(fd);
	if (!ok && err->kind == FED_ERR_PROTOCOL)
		unlinkat(d->dir_fd, part, 0);
	return ok;
}

/* Waits for any other download into the folder. On a file system without locks, the digests still protect the files. */
static bool
open_folder(Download *d, FedError *err)
{
	if (!fed_make_directory(d->dir, err))
		return false;
	d->dir_fd = open(d->dir, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	if (d->dir_fd < 0)
		return fed_error_errno(err, "could not open \"%s\"", d->dir);
	while (flock(d->dir_fd, LOCK_EX | LOCK_NB) != 0 && errno == EWOULDBLOCK)
	{
		if (!fed_sleep(LOCK_POLL_SECONDS))
			return fed_error_stopped(err);
	}
	return true;
}

bool
fed_download_base(FedTransport *t, const FedBaseManifest *manifest, const char *dir, const FedStep *step, FedError *err)
{
	Download	d = {t, dir, -1, step, 0, manifest->bytes, fed_sha256_new(), malloc(FED_SLICE_BYTES),
	calloc(manifest->n_files + 1, sizeof(bool))};
	bool		ok = ((d.hasher != NULL && d.buffer != NULL && d.is_intact != NULL) || fed_error_memory(err)) &&
		open_folder(&d, err) && find_intact_files(&d, manifest, err) && check_free_space(&d, manifest, err);

	for (size_t i = 0; ok && i < manifest->n_files; i++)
	{
		if (d.is_intact[i])
			ok = fed_step(step, d.before + manifest->files[i].bytes, d.total, err);
		else
			ok = download_file(&d, &manifest->files[i], err);
		d.before += manifest->files[i].bytes;
	}
	if (d.dir_fd >= 0)
		close(d.dir_fd);
	fed_sha256_free(d.hasher);
	free(d.buffer);
	free(d.is_intact);
	return ok;
}
