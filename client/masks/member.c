/*
 * member.c
 *		An Island in sessions with secure aggregation: what is due, it does.
 */
#include "masks/member.h"

#include <dirent.h>
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/fault.h"
#include "common/file.h"
#include "common/log.h"
#include "masks/member_step.h"
#include "masks/refuse.h"
#include "server/session.h"

static bool
do_due(FedMemberStep *step, bool *idle, FedError *err)
{
	FedDue		due = step->task->secagg->due;

	/* Both are asked of those alone whose update counts, and the answer that said so may have been lost. */
	if ((due == FED_DUE_AGREE || due == FED_DUE_REVEAL) && step->work->accepted != NULL)
		step->work->accepted(step->work->arg, step->task);
	switch (due)
	{
		case FED_DUE_ADVERTISE:
			return fed_member_advertise(step, err);
		case FED_DUE_SHARE:
			return fed_member_share(step, err);
		case FED_DUE_UPLOAD:
			return fed_member_upload(step, err);
		case FED_DUE_AGREE:
			return fed_member_agree(step, err);
		case FED_DUE_REVEAL:
			return fed_member_reveal(step, err);
		default:
			*idle = !fed_member_wants_training(step);
			return fed_member_train(step, err);
	}
}

bool
fed_member_do(FedMember *m, const FedTask *task, const FedMemberWork *work, bool *idle, FedError *err)
{
	FedMemberStep step;
	bool		ok;

	*idle = false;
	if (!fed_member_step_begin(&step, m, task, work, err))
		return false;
	ok = do_due(&step, idle, err);
	fed_member_step_end(&step);
	return ok;
}

bool
fed_member_is_early(const FedTask *task)
{
	return task->secagg != NULL &&
		(strcmp(task->secagg->state, "advertise") == 0 || strcmp(task->secagg->state, "share") == 0);
}

bool
fed_member_meanwhile(FedMember *m, const FedTask *task, const FedMemberWork *work, FedError *err)
{
	static const FedMemberWork none;
	FedDue		due = task->secagg == NULL ? FED_DUE_NOTHING : task->secagg->due;
	bool		is_short = work == NULL ? due == FED_DUE_AGREE || due == FED_DUE_REVEAL : due == FED_DUE_ADVERTISE || due == FED_DUE_SHARE;
	bool		idle;

	return !is_short || fed_member_do(m, task, work == NULL ? &none : work, &idle, err);
}

/* Whether a task with secure aggregation ever came of this session: it then has a directory. When in doubt, yes. */
static bool
was_masked(const FedMember *m, const char *session_id)
{
	char	   *dir = fed_path_join(m->root, session_id);
	bool		never = dir != NULL && access(dir, F_OK) != 0 && errno == ENOENT;

	free(dir);
	return !never;
}

bool
fed_member_may_be_open(FedMember *m, const FedTask *task, FedError *err)
{
	FedState	state;
	char	   *dir;
	bool		ok;

	if (!task->secure_aggregation && !was_masked(m, task->session_id))
		return true;
	dir = fed_state_dir(m->root, task->session_id, err);
	ok = dir != NULL && fed_state_load(dir, task->session_id, &state, err);
	free(dir);
	if (!ok)
		return false;
	if (!task->evaluate_only)
		return fed_refuse(err, 1, "the session uses secure aggregation, but the task asks for an unmasked update");
	return (state.has_task && state.metrics == FED_METRICS_VISIBLE) ||
		fed_refuse(err, 1, "the session uses secure aggregation, but the task asks for unmasked metrics");
}

/* Whether the round of a state is over, for example with a session that was deleted; false, too, when the server does not say. */
static bool
is_over(FedMember *m, const FedState *state)
{
	bool		gone;
	FedSession *session = fed_find_session(m->t, state->session_id, &gone);
	bool		over = gone || (session != NULL && (fed_session_is_over(session) || session->current_round > (int64_t) state->round));

	fed_session_free(session);
	return over;
}

static void
tidy_session(FedMember *m, const char *session_id)
{
	FedState	state;
	FedError	why = {0};
	char	   *dir = fed_state_dir(m->root, session_id, NULL);
	bool		ok = dir != NULL && fed_state_load(dir, session_id, &state, NULL);

	if (ok && state.progress != FED_PROGRESS_NONE && is_over(m, &state))
	{
		/* Before the state says that there is nothing to give up. */
		fed_plain_update_drop(dir);
		if (!fed_state_drop_attempt(dir, &state, &why))
			fed_log_error("could not erase the keys of a finished round", &why);
	}
	free(dir);
}

void
fed_member_tidy(FedMember *m)
{
	DIR		   *root = opendir(m->root);
	struct dirent *entry;

	while (root != NULL && (entry = readdir(root)) != NULL)
	{
		if (fed_is_session_id(entry->d_name))
			tidy_session(m, entry->d_name);
	}
	if (root != NULL)
		closedir(root);
}
