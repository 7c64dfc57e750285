/*
 * file.h
 *		Files that are whole or not there at all, and files seen as memory.
 */
#ifndef FED_COMMON_FILE_H
#define FED_COMMON_FILE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>
#include <sys/stat.h>

#include "common/error.h"
#include "common/step.h"

/* A file in memory. An empty file has data NULL. */
typedef struct FedMapping
{
	uint8_t    *data;
	uint64_t	len;
} FedMapping;

/* Joins with "/". The result is malloc'd; NULL if there is no memory. */
extern char *fed_path_join(const char *dir, const char *name);

/* The folder that path is in: what is before its last "/". malloc'd; NULL if there is no memory. */
extern char *fed_path_parent(const char *path);

/*
 * name as one path component: everything but letters, digits, "-", "_" and
 * inner dots becomes %XX. Injective. malloc'd; NULL if there is no memory.
 */
extern char *fed_path_encode(const char *name);

/* Whether a file was written, replaced or removed since *seen, which is brought up to date. */
extern bool fed_file_changed(const char *path, struct stat *seen);

/* Creates dir (mode 0700) and its parents where missing. */
extern bool fed_make_directory(const char *dir, FedError *err);

/* Removes dir and what is in it, as far as that can be removed. Missing is fine. */
extern void fed_remove_tree(const char *dir);

/*
 * The whole file as text, NUL-terminated, malloc'd. Refuses files of more than
 * max bytes. NULL, and err filled, on failure.
 */
extern char *fed_read_file(const char *path, size_t max, size_t *len,
						   FedError *err);

/* The same from an open descriptor, which path names; of a terminal one line. */
extern char *fed_read_descriptor(int fd, const char *path, size_t max,
								 size_t *len, FedError *err);

/* The same, but a file that group or others have any right to is refused. */
extern char *fed_read_secret(const char *path, size_t max, size_t *len,
							 FedError *err);

/* Writes path by way of a temporary file, fsync and rename. */
extern bool fed_write_file(const char *path, const void *data, size_t len,
						   FedError *err);

/*
 * An atomic replacement in steps: _begin opens path.tmp (mode 0600, empty) and
 * returns a descriptor or -1; _finish makes it durable under its own name and
 * closes it, _abandon removes it, also (fd -1) one that a crash has left.
 */
extern int	fed_replace_begin(const char *path, FedError *err);
extern bool fed_replace_finish(int fd, const char *path, FedError *err);
extern void fed_replace_abandon(int fd, const char *path);

/* _finish for files as long as a model, which take their time to get to the disk. */
extern bool fed_replace_finish_large(int fd, const char *path, const FedStep *step, FedError *err);

/* Makes what was written to fd durable; path names it in the error. */
extern bool fed_sync(int fd, const char *path, FedError *err);

/* Makes the name of a file durable that was created, renamed or removed. */
extern bool fed_sync_parent(const char *path, FedError *err);

/* pwrite(2) until all is written. path is for the message. */
extern bool fed_write_at(int fd, const void *data, size_t len, uint64_t offset,
						 const char *path, FedError *err);

/*
 * Has what was written there go to the disk now, without waiting for it, so
 * that less is left for _finish. A hint: where the system has none, nothing.
 */
extern void fed_write_back(int fd, uint64_t offset, size_t len);

/* Maps a file for reading. Unmap with fed_unmap. */
extern bool fed_map_file(const char *path, FedMapping *out, FedError *err);

/*
 * Maps n files for reading, into one piece of memory that is unmapped as a whole.
 * The others point into it.
 */
extern bool fed_map_files(char *const *paths, size_t n, FedMapping *out,
						  FedMapping *whole, FedError *err);

/* Gives the file its length, with all blocks allocated so that no write into it can hit a full disk. */
extern bool fed_reserve(int fd, uint64_t len, const char *path, FedError *err);

/* The same, and maps it for reading and writing. */
extern bool fed_map_for_writing(int fd, uint64_t len, const char *path,
								FedMapping *out, FedError *err);
extern void fed_unmap(FedMapping *mapping);

#endif							/* FED_COMMON_FILE_H */
