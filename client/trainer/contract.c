/*
 * contract.c
 *		What a program that trains is given: its variables, and room for its result.
 */
#include "trainer/contract.h"

#include <errno.h>
#include <fcntl.h>
#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "common/log.h"

static char *
entry(const char *name, const char *value)
{
	size_t		size = strlen(name) + strlen(value) + 2;
	char	   *text = malloc(size);

	if (text != NULL)
		snprintf(text, size, "%s=%s", name, value);
	return text;
}

static bool
describe(const FedTask *task, const FedWork *work, char **entries, FedError *err)
{
	char		round[24];
	const char *const values[][2] = {
		{"FED_MODEL", work->model}, {"FED_TASK", work->task}, {"FED_UPDATE", work->update}, {"FED_RESULT", work->result},
		{"FED_HOST_ID", work->host_id}, {"FED_ROUND", round}, {"FED_SESSION", task->session_id}, {"FED_WORKDIR", work->dir},
		{"FED_STATE", work->state.kept}, {"FED_STATE_NEXT", work->state.next},
		{"FED_CORRECTION", work->correction.path}
	};

	snprintf(round, sizeof(round), "%" PRId64, task->round);
	for (size_t i = 0; i < sizeof(values) / sizeof(*values); i++)
	{
		if (values[i][1] != NULL && (*entries++ = entry(values[i][0], values[i][1])) == NULL)
			return fed_error_memory(err);
	}
	return true;
}

/* For what is written beside whole vectors. */
#define SMALL_FILES 65536

/*
 * What others write while the trainer runs must not leave its result without
 * room: that much is taken now and given back when it has ended. The file's path,
 * malloc'd, or NULL. Where files cannot be given room in advance there is no harm.
 */
static char *
hold_room(const FedTask *task, const FedWork *work)
{
	/* The update as it is sent, its integers if it is masked, what it leaves out, and what corrects the next one. */
	uint64_t	vectors = 1 + (task->secagg != NULL) + (task->update_encoding > FED_ENCODING_TOP_K) + (work->correction.path != NULL);
	uint64_t	bytes = task->evaluate_only ? 0 : vectors * task->parameters * sizeof(float) + SMALL_FILES;
	char	   *path = bytes == 0 ? NULL : fed_path_join(work->dir, "room");
	int			fd = path == NULL ? -1 : open(path, O_WRONLY | O_CREAT | O_CLOEXEC, 0600);

	if (fd >= 0 && fallocate(fd, 0, 0, (off_t) bytes) != 0 && errno == ENOSPC)
	{
		fed_log_warning("not enough disk space in \"%s\" for the result (%" PRIu64 " MB); free some space before the"
						" trainer finishes, or the result will be lost", work->dir, bytes / 1000000 + 1);
		(void) unlink(path);
	}
	if (fd >= 0)
		close(fd);
	return path;
}

bool
fed_contract_begin(FedContract *contract, const FedTask *task, const char *document, FedWork *work, FedError *err)
{
	bool		ok;

	memset(contract, 0, sizeof(*contract));
	ok = fed_kept_begin(&work->state, work->state_dir, FED_KEPT_BY_TRAINER, task, err) &&
		describe(task, work, contract->entries, err) && fed_write_file(work->task, document, strlen(document), err);
	if (ok)
		contract->room = hold_room(task, work);
	return ok;
}

void
fed_contract_end(FedContract *contract)
{
	if (contract->room != NULL)
		(void) unlink(contract->room);
	free(contract->room);
	for (int i = 0; i < FED_CONTRACT_ENTRIES; i++)
		free(contract->entries[i]);
}
