/*
 * work.c
 *		The files of the task that is being done.
 */
#include "trainer/work.h"

#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "round/spool.h"

/* Others may own what is in the directory. A result that is there would be taken for that of this task. */
static bool
remove_old(const char *path, FedError *err)
{
	return unlink(path) == 0 || errno == ENOENT || fed_error_errno(err, "could not remove \"%s\"", path);
}

bool
fed_work_begin(FedWork *work, const char *state_dir, const char *model_dir, const char *host_id, FedError *err)
{
	memset(work, 0, sizeof(*work));
	work->state_dir = state_dir;
	work->host_id = host_id;
	work->dir = fed_path_join(state_dir, "work");
	if (work->dir == NULL)
		return fed_error_memory(err);
	fed_remove_tree(work->dir);
	work->model = fed_spool_model_path(model_dir);
	work->task = fed_path_join(work->dir, "task.json");
	work->update = fed_path_join(work->dir, "update.safetensors");
	work->result = fed_path_join(work->dir, "result.json");
	if (work->model == NULL || work->task == NULL || work->update == NULL || work->result == NULL)
		return fed_error_memory(err);
	return fed_make_directory(work->dir, err) && remove_old(work->update, err) && remove_old(work->result, err);
}

void
fed_work_end(FedWork *work)
{
	if (work->dir != NULL)
		fed_remove_tree(work->dir);
	free(work->dir);
	free(work->model);
	free(work->task);
	free(work->update);
	free(work->result);
	fed_kept_end(&work->state);
	fed_correction_end(&work->correction);
}
