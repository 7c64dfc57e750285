/*
 * kept.c
 *		What is kept from round to round of a session.
 *
 * In OWNER/SESSION there is a directory N for the newest accepted round, by
 * its id, and N.next for one that is not accepted yet. So one rename accepts,
 * and whatever a crash leaves behind is told by its name. The accepted round
 * before stays until the next one begins: a server that has lost an update asks
 * for the same round again.
 */
#include "round/kept.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/file.h"
#include "common/log.h"

#define NEXT ".next"

static const char *const owners[] = {FED_KEPT_BY_TRAINER, FED_KEPT_CORRECTION, FED_KEPT_FEEDBACK};

#define OWNERS (sizeof(owners) / sizeof(*owners))

static char *
session_directory(const char *dir, const char *owner, const FedTask *task)
{
	char	   *all = fed_path_join(dir, owner);
	char	   *own = all == NULL ? NULL : fed_path_join(all, task->session_id);

	free(all);
	return own;
}

static char *
round_directory(const char *session, int64_t round_id, const char *suffix)
{
	char		name[32];

	snprintf(name, sizeof(name), "%" PRId64 "%s", round_id, suffix);
	return fed_path_join(session, name);
}

static void
remove_in(const char *session, const char *name)
{
	char	   *path = fed_path_join(session, name);

	if (path != NULL)
		fed_remove_tree(path);
	free(path);
}

/*
 * The accepted round that this one goes on from: the newest before it, which may be
 * asked for again. A server that was restored from a backup gives out lower ids
 * again, and goes on from the newest of all. 0 if there is none.
 */
static int64_t
predecessor(const char *session, int64_t round)
{
	DIR		   *entries = opendir(session);
	struct dirent *entry;
	int64_t		before = 0;
	int64_t		after = 0;

	while (entries != NULL && (entry = readdir(entries)) != NULL)
	{
		char	   *end;
		int64_t		round_id = strtoll(entry->d_name, &end, 10);

		if (*end != '\0')
			continue;
		if (round_id > before && round_id < round)
			before = round_id;
		if (round_id > after && round_id > round)
			after = round_id;
	}
	if (entries != NULL)
		closedir(entries);
	return before > 0 ? before : after;
}

/* All but the accepted one that is needed, and also what is not accepted if so wanted. */
static void
tidy(const char *session, int64_t keep, bool unaccepted)
{
	DIR		   *entries = opendir(session);
	struct dirent *entry;

	while (entries != NULL && (entry = readdir(entries)) != NULL)
	{
		char	   *end;
		int64_t		round_id = strtoll(entry->d_name, &end, 10);

		if (entry->d_name[0] != '.' && (*end == '\0' ? round_id != keep : unaccepted))
			remove_in(session, entry->d_name);
	}
	if (entries != NULL)
		closedir(entries);
}

bool
fed_kept_begin(FedKept *state, const char *dir, const char *owner, const FedTask *task, FedError *err)
{
	char	   *session = session_directory(dir, owner, task);
	int64_t		round_id = session == NULL ? 0 : predecessor(session, task->round_id);
	bool		ok;

	state->kept = session == NULL ? NULL : round_directory(session, round_id, "");
	state->next = session == NULL || task->evaluate_only ? NULL : round_directory(session, task->round_id, NEXT);
	ok = (state->kept != NULL && (state->next != NULL || task->evaluate_only)) || fed_error_memory(err);
	if (ok)
		tidy(session, round_id, !task->evaluate_only);
	ok = ok && fed_make_directory(state->kept, err) && (state->next == NULL || fed_make_directory(state->next, err));
	free(session);
	return ok;
}

void
fed_kept_abandon(const FedKept *state)
{
	if (state->next != NULL)
		fed_remove_tree(state->next);
}

/* Most trainers keep nothing: of what stays empty, nothing stays. */
static void
remove_empty(const FedKept *state)
{
	char	   *session = state->kept == NULL ? NULL : fed_path_parent(state->kept);

	if (session != NULL)
	{
		(void) rmdir(state->kept);
		if (state->next != NULL)
			(void) rmdir(state->next);
		(void) rmdir(session);
	}
	free(session);
}

void
fed_kept_end(FedKept *state)
{
	remove_empty(state);
	free(state->kept);
	free(state->next);
	memset(state, 0, sizeof(*state));
}

/* Its files are on the disk before their directory has the name that makes them count. */
static bool
take(const char *next, const char *kept)
{
	int			fd = open(next, O_RDONLY | O_DIRECTORY | O_CLOEXEC);
	bool		ok = fd >= 0 && syncfs(fd) == 0 && rename(next, kept) == 0 && fed_sync_parent(kept, NULL);

	if (fd >= 0)
		close(fd);
	return ok;
}

static bool
is_open(const char *dir, const char *owner, const FedTask *task)
{
	char	   *session = session_directory(dir, owner, task);
	char	   *next = session == NULL ? NULL : round_directory(session, task->round_id, NEXT);
	bool		open = next != NULL && access(next, F_OK) == 0;

	free(next);
	free(session);
	return open;
}

bool
fed_kept_is_open(const char *dir, const FedTask *task)
{
	for (size_t i = 0; i < OWNERS; i++)
	{
		if (is_open(dir, owners[i], task))
			return true;
	}
	return false;
}

static void
accept(const char *dir, const char *owner, const FedTask *task)
{
	char	   *session = session_directory(dir, owner, task);
	char	   *next = session == NULL ? NULL : round_directory(session, task->round_id, NEXT);
	char	   *kept = session == NULL ? NULL : round_directory(session, task->round_id, "");

	/* One that is empty was not used; one that is not there was accepted before. */
	if (next != NULL && kept != NULL && rmdir(next) != 0 && errno != ENOENT)
	{
		if (!take(next, kept))
			fed_log_warning("the state kept between rounds was lost: could not rename \"%s\": %s", next, strerror(errno));
	}
	free(next);
	free(kept);
	free(session);
}

void
fed_kept_accept(const char *dir, const FedTask *task)
{
	for (size_t i = 0; i < OWNERS; i++)
		accept(dir, owners[i], task);
}

void
fed_kept_tidy(const char *dir, const char *owner, FedSessionEnded ended, void *arg)
{
	char	   *path = fed_path_join(dir, owner);
	DIR		   *entries = path == NULL ? NULL : opendir(path);
	struct dirent *entry;

	while (entries != NULL && (entry = readdir(entries)) != NULL)
	{
		if (fed_is_session_id(entry->d_name) && ended(arg, entry->d_name))
			remove_in(path, entry->d_name);
	}
	if (entries != NULL)
		closedir(entries);
	free(path);
}
