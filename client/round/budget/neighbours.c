/*
 * neighbours.c
 *		The running Islands that share a privacy ledger.
 */
#include "round/budget/neighbours.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/file.h>
#include <sys/stat.h>
#include <unistd.h>

#include "common/json.h"

#define DIRECTORY "%s.running"

/* Returns the listed Islands that still run, and removes the files of the others. */
static json_t *
running_islands(const char *ledger)
{
	json_t	   *islands = json_array();
	char		path[PATH_MAX];
	DIR		   *dir;

	snprintf(path, sizeof(path), DIRECTORY, ledger);
	if ((dir = opendir(path)) == NULL)
		return islands;
	for (struct dirent *file; (file = readdir(dir)) != NULL;)
	{
		int			fd = openat(dirfd(dir), file->d_name, O_RDONLY | O_CLOEXEC);
		json_t	   *island = fd < 0 ? NULL : json_loadfd(fd, 0, NULL);

		/* An Island locks its file before it writes, so only a complete file can be known to be stale. */
		if (island != NULL && flock(fd, LOCK_SH | LOCK_NB) == 0)
			(void) unlinkat(dirfd(dir), file->d_name, 0);
		else if (island != NULL)
			json_array_append(islands, island);
		json_decref(island);
		if (fd >= 0)
			close(fd);
	}
	closedir(dir);
	return islands;
}

bool
fed_neighbours_join(const json_t *terms, const FedOwner *owner, const json_t *workloads, FedError *err)
{
	const char *ledger = fed_json_text(terms, "ledger");
	char		path[PATH_MAX];
	json_t	   *island;
	int			fd;
	bool		ok;

	/* Without this, an Island that a timer starts would pile up files between sessions. */
	json_decref(running_islands(ledger));
	snprintf(path, sizeof(path), DIRECTORY, ledger);
	if (mkdir(path, 0700) != 0 && errno != EEXIST)
		return fed_error_errno(err, "could not create \"%s\"", path);
	snprintf(path, sizeof(path), DIRECTORY "/XXXXXX", ledger);
	island = json_pack("{s:s, s:s, s:O, s:O}", "host_id", owner->host_id, "server", owner->server,
					   "workloads", workloads, "terms", terms);

	/* The descriptor stays open, because it holds the lock. */
	fd = mkostemp(path, O_CLOEXEC);
	ok = (fd >= 0 && flock(fd, LOCK_EX) == 0 && json_dumpfd(island, fd, JSON_COMPACT) == 0) ||
		fed_error_errno(err, "could not write \"%s\"", path);
	json_decref(island);
	return ok;
}

static bool
accepts_workload(const json_t *workloads, const FedTask *task)
{
	for (size_t i = 0; i < json_array_size(workloads); i++)
	{
		const char *name = json_string_value(json_array_get(workloads, i));

		if (name != NULL && fed_task_is_of(task, name))
			return true;
	}
	return false;
}

static bool
can_also_invite(const json_t *config, const json_t *host_id)
{
	const json_t *named = json_object_get(config, "islands");

	if (json_number_value(json_object_get(config, "max_participants")) == 1)
		return false;
	for (size_t i = 0; i < json_array_size(named); i++)
	{
		if (json_equal(json_array_get(named, i), host_id))
			return true;
	}
	return !json_is_array(named);
}

json_t *
fed_neighbours_in_session(const char *ledger, const FedOwner *owner, const FedTask *task)
{
	json_t	   *islands = running_islands(ledger);
	json_t	   *document = json_loads(task->document, 0, NULL);
	json_t	   *found = json_object();

	for (size_t i = 0; i < json_array_size(islands); i++)
	{
		const json_t *island = json_array_get(islands, i);
		const char *host_id = fed_json_text(island, "host_id");
		const char *server = fed_json_text(island, "server");

		if (host_id == NULL || server == NULL || strcmp(host_id, owner->host_id) == 0)
			continue;
		if (strcmp(server, owner->server) == 0 && accepts_workload(json_object_get(island, "workloads"), task) &&
			can_also_invite(json_object_get(document, "config"), json_object_get(island, "host_id")))
			json_object_set(found, host_id, json_object_get(island, "terms"));
	}
	json_decref(document);
	json_decref(islands);
	return found;
}
