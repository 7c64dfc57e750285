/*
 * watch.c
 *		While a task is being done: signs of life, and whether it is still wanted.
 */
#include "island/watch.h"

#include <math.h>
#include <string.h>

#include "common/stop.h"
#include "island/contact.h"
#include "server/session.h"

/* Seconds between two looks while others wait for keys or shares. */
#define EARLY_LOOK 1.0

/* A group's next round waits until its last turn has noticed the end of the previous one. */
#define GROUP_LOOKS_PER_ROUND 20

/* Until the next look: as the session needs it, if that is more often than --heartbeat. Two may be lost before it takes the Island for dead. */
static double
pause_after(const FedIsland *island, const FedTask *task, bool early)
{
	double		pulse = task->heartbeat_timeout > 0 ? fmin(island->heartbeat, task->heartbeat_timeout / 3) : island->heartbeat;

	if (island->takes_turns && task->round_timeout > 0)
		pulse = fmin(pulse, task->round_timeout / GROUP_LOOKS_PER_ROUND);
	return early ? fmin(EARLY_LOOK, pulse) : pulse;
}

/* Why a session goes on without this Island, for example as its machine was asleep; NULL if it does not say. */
static const char *
why_dropped(const FedSession *session, const char *host_id)
{
	for (size_t i = 0; session != NULL && i < session->n_participants; i++)
	{
		const FedParticipant *own = &session->participants[i];

		if (strcmp(own->host_id, host_id) == 0 && strcmp(own->status, "dropped") == 0 && own->reason[0] != '\0')
			return own->reason;
	}
	return NULL;
}

/* Nobody stops training as long as it is not known. Otherwise err says why the round is over. */
static bool
may_be_paused(const FedIsland *island, const FedTask *task, FedError *err)
{
	bool		gone;
	FedSession *session = fed_find_session(island->t, task->session_id, &gone);
	bool		paused = session == NULL ? !gone : strcmp(session->status, "paused") == 0;
	const char *reason = why_dropped(session, island->host_id);

	if (session != NULL && strcmp(session->status, "cancelled") == 0)
		fed_error_set(err, FED_ERR_NONE, "the session was cancelled");
	else if (!paused)
		fed_error_set(err, FED_ERR_NONE, "the round is over%s%s", reason == NULL ? "" : " for this Island: ", reason == NULL ? "" : reason);
	fed_session_free(session);
	return paused;
}

/* Whether the round of a task still waits for this Island, whose session now gives it the task `now`. */
static bool
is_wanted(const FedIsland *island, const FedTask *task, const FedTask *now, FedError *err)
{
	if (now == NULL)
		return may_be_paused(island, task, err);
	return now->round_id == task->round_id || fed_error_set(err, FED_ERR_NONE, "the round is over");
}

/*
 * What the session of a task says now, in *now (NULL: nothing). The server may
 * first ask for something short that all of another session wait for.
 */
static bool
ask(FedIsland *island, const FedTask *task, FedTask **now, FedError *err)
{
	FedError	why = {0};

	if (!fed_island_next(island, island->once, now, err))
		return false;
	if (*now == NULL ? island->once != NULL : strcmp((*now)->session_id, task->session_id) == 0)
		return true;
	if (*now != NULL && !fed_member_meanwhile(&island->member, *now, NULL, &why))
		fed_island_complain(island, *now, &why);
	fed_task_free(*now);
	*now = NULL;
	return fed_island_next(island, task->session_id, now, err);
}

/* A paused round waits, too: its updates must not be thrown away. */
static bool
look(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	FedWatch   *watch = arg;
	FedIsland  *island = watch->island;
	double		patience = island->t->patience;
	FedTask    *now = NULL;
	FedError	why = {0};
	bool		wanted = true;

	(void) done;
	(void) total;
	if (fed_now() < watch->next)
		return true;
	fed_keep_token(island->t);
	/* A server that is away is no reason to stop training, nor to wait for it. */
	island->t->patience = 0;
	if (ask(island, watch->task, &now, &why))
		wanted = is_wanted(island, watch->task, now, err);
	if (now != NULL && wanted && watch->masked != NULL && !fed_member_meanwhile(&island->member, now, watch->masked, &why))
	{
		/* A refusal ends the training, so that the task is declined now and not hours later. */
		wanted = why.kind != FED_ERR_POLICY;
		if (wanted)
			fed_island_complain(island, now, &why);
		else
			*err = why;
	}
	island->t->patience = patience;
	watch->next = fed_now() + pause_after(island, watch->task, now != NULL && fed_member_is_early(now));
	fed_task_free(now);
	return wanted;
}

FedStep
fed_watch(FedWatch *watch, FedIsland *island, const FedTask *task, const FedMemberWork *masked)
{
	*watch = (FedWatch) {island, task, masked, fed_now() + pause_after(island, task, fed_member_is_early(task))};
	return (FedStep) {look, watch};
}

static bool
look_only(void *arg, uint64_t done, uint64_t total, FedError *err)
{
	FedError	ignored = {0};

	(void) err;
	(void) look(arg, done, total, &ignored);
	return true;
}

FedStep
fed_watch_alive(FedWatch *watch, FedIsland *island, const FedTask *task)
{
	(void) fed_watch(watch, island, task, NULL);
	return (FedStep) {look_only, watch};
}
