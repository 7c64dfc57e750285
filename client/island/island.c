/*
 * island.c
 *		One Island at work: it takes tasks until it has to end.
 */
#include "island/island.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "common/file.h"
#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "island/contact.h"
#include "island/masked.h"
#include "island/results.h"
#include "island/update.h"
#include "round/budget/account.h"
#include "round/budget/neighbours.h"
#include "round/record_privacy.h"
#include "round/budget/shared.h"
#include "round/rounds.h"
#include "server/session.h"
#include "server/workload.h"

/*
 * Seconds between two looks which sessions have ended, at most: to ask for one
 * costs the server far more than to wait. After a task they begin with a heartbeat.
 */
#define TIDY_SECONDS 3600.0

/* Heartbeats between two looks whether what was accepted is still there, which hardly ever changes. */
#define LOOK_HEARTBEATS 6

static bool
keep_sum(FedJournal *journal, const char *state_dir, FedError *err)
{
	char	   *path = fed_path_join(state_dir, "spent.json");
	bool		ok = path != NULL ? fed_journal_keep_sum(journal, path, err) : fed_error_memory(err);

	free(path);
	return ok;
}

bool
fed_island_keep_journal(FedIsland *island, FedJournal *journal, const char *path, FedError *err)
{
	bool		has_budget = fed_policy_has_budget(island->policy);

	if (path == NULL)
		return !has_budget ||
			fed_error_set(err, FED_ERR_USAGE, "a policy with lifetime_epsilon requires %s, which records the privacy budget spent",
						  island->takes_turns ? "a \"journal\" for each member" : "--journal");
	island->journal = journal;
	return fed_journal_open(journal, path, err) && (!has_budget || fed_journal_hold(journal, err)) &&
		keep_sum(journal, island->state_dir, err);
}

bool
fed_island_offer_dp_sgd(FedIsland *island, const char *ledger_dir, FedError *err)
{
	double		limit = fed_policy_record_epsilon(island->policy);

	if (island->dp_sgd == NULL || island->record_terms != NULL)
		return true;
	if (limit == 0 && fed_policy_demands_noise(island->policy))
	{
		fed_log_warning("--dp-sgd has no effect, because the policy demands noise and has no \"record_epsilon\"");
		return true;
	}
	island->session_terms = fed_record_session_terms(island->dp_sgd, limit, ledger_dir, island->host_id, err);
	island->accepts.privacy_unit = island->dp_sgd;
	return island->session_terms != NULL &&
		fed_shared_link(island->session_terms, fed_policy_consent(island->policy)->shared_budget, island->host_id, err);
}

bool
fed_island_accept(FedIsland *island, FedError *err)
{
	const FedGate gate = fed_island_gate(island, NULL);

	return fed_accepts_send(&island->accepts, &gate, island->t, &island->owner, island->state_dir,
							LOOK_HEARTBEATS * island->heartbeat, err);
}

bool
fed_island_greet(FedIsland *island, FedHello *hello, FedError *err)
{
	if (!fed_heartbeat(island->t, island->capabilities, hello, err))
		return false;
	if (strcmp(hello->host_id, island->host_id) != 0)
	{
		fed_error_set(err, FED_ERR_POLICY, "the coordinator authenticated this connection as Island \"%s\", not \"%s\"",
					  hello->host_id, island->host_id);
		return fed_error_hint(err, "to connect as Island \"%s\", use that Island's token or database role", island->host_id);
	}
	memcpy(island->owner.host_id, hello->host_id, sizeof(hello->host_id));
	memcpy(island->owner.server, hello->server, sizeof(hello->server));
	return true;
}

/* A failure is only a warning, because the ledger enforces the limits by itself. */
static void
join_neighbours(const FedIsland *island, const json_t *terms)
{
	json_t	   *workloads = json_array();
	FedError	why = {0};

	if (island->only != NULL)
		json_array_append_new(workloads, json_string(island->only));
	for (int i = 0; island->only == NULL && i < island->accepts.n; i++)
		json_array_append_new(workloads, json_string(island->accepts.all[i].workload));
	if (!fed_neighbours_join(terms, &island->owner, workloads, &why))
		fed_log_warning("other Islands with the same privacy ledger cannot plan for this one: %s", why.message);
	json_decref(workloads);
}

bool
fed_island_introduce(FedIsland *island, FedError *err)
{
	FedHello	hello;
	json_t	   *shared = NULL;

	if (!fed_island_greet(island, &hello, err))
		return false;
	/* The members of a group only reserve, because each would need an open file. */
	if (island->record_terms != NULL && !island->takes_turns)
		join_neighbours(island, island->record_terms);
	if (!island->takes_turns && fed_shared_terms(island->session_terms, &shared, NULL) && shared != NULL)
		join_neighbours(island, shared);
	json_decref(shared);
	fed_keys_refresh(&island->keys, &island->member);
	if (!fed_island_accept(island, err))
		return false;
	fed_log_event("ready", NULL, "Island \"%s\" is ready; the coordinator runs federated %s", hello.host_id, hello.extension_version);
	return true;
}

/* The session with whose end this process ends. */
typedef struct Watched
{
	char		id[FED_SESSION_ID_LEN + 1]; /* "": none */
	bool		seen;
	bool		missed;			/* which has been said */
} Watched;

/*
 * Whether a session that the server says does not exist is gone for good: to an
 * Island that is not in it there is none, and one that was never seen may still
 * take this Island in.
 */
static bool
is_gone(Watched *watched)
{
	if (watched->seen)
		fed_log_warning("session %s was deleted", watched->id);
	else if (!watched->missed)
		fed_log_warning("session %s does not exist or does not include this Island; waiting for it", watched->id);
	watched->missed = true;
	return watched->seen;
}

static void
say_end(const FedSession *session)
{
	fed_log_event("ended", json_pack("{s:s, s:s}", "session_id", session->id, "status", session->status), "%s: %s%s%s",
				  session->name, session->status, session->reason[0] == '\0' ? "" : ", ", session->reason);
}

/* Whether the session has ended; *failed: without a result. */
static bool
is_over(FedTransport *t, Watched *watched, bool *failed)
{
	bool		missing;
	FedSession *session = fed_find_session(t, watched->id, &missing);
	bool		over = session != NULL ? fed_session_is_over(session) : missing && is_gone(watched);

	if (over)
		*failed = session == NULL || strcmp(session->status, "failed") == 0;
	if (over && session != NULL)
		say_end(session);
	watched->seen |= session != NULL;
	fed_session_free(session);
	return over;
}

static bool do_task(FedIsland *island, const FedTask *task, FedError *err);

/*
 * The server asks for what this Island refuses first, for as long as the others
 * may do without it: a day. Meanwhile it works for other sessions. False only if
 * the Island has to stop; *done: there was something.
 */
static bool
work_elsewhere(FedIsland *island, const FedTask *refused, bool *done, FedError *err)
{
	char	   *document = NULL;
	json_t	   *list;
	FedError	why = {0};
	bool		ok = true;

	*done = false;
	if (island->once != NULL || island->elsewhere || !fed_list_sessions(island->t, &document, &why))
		return true;
	list = fed_json_value(document, "the list of sessions", FED_ERR_PROTOCOL, &why);
	free(document);
	island->elsewhere = true;
	for (size_t i = 0; ok && !*done && i < json_array_size(list); i++)
	{
		const char *id = fed_json_text(json_array_get(list, i), "id");
		const char *status = fed_json_text(json_array_get(list, i), "status");
		FedTask    *task = NULL;

		if (id == NULL || status == NULL || strcmp(status, "training") != 0 || strcmp(id, refused->session_id) == 0)
			continue;
		*done = fed_island_next(island, id, &task, &why) && task != NULL;
		ok = !*done || do_task(island, task, err);
		fed_task_free(task);
	}
	island->elsewhere = false;
	json_decref(list);
	return ok;
}

/* May a task without masks be done as it is? Not one of a session that has, or had, secure aggregation. */
static bool
do_open(FedIsland *island, const FedTask *task, FedError *err)
{
	FedError	why = {0};

	if (fed_member_may_be_open(&island->member, task, &why))
		return fed_island_update(island, task, err);
	/* The attempt may only just have been given up, and the next one not begun. */
	fed_island_complain(island, task, &why);
	return fed_island_wait(island, err);
}

static bool
do_task(FedIsland *island, const FedTask *task, FedError *err)
{
	bool		refused;
	bool		done;

	fed_results_expect(island, task->session_id);
	if (task->secagg == NULL)
		return do_open(island, task, err);
	if (!fed_island_masked(island, task, &refused, err))
		return false;
	return !refused || (work_elsewhere(island, task, &done, err) && (done || fed_island_wait(island, err)));
}

bool
fed_island_take_turn(FedIsland *island, const char *session_id, bool *had_task, FedError *err)
{
	FedTask    *task = NULL;
	bool		ok;

	island->ends = false;
	island->once = session_id;
	ok = fed_island_next(island, session_id, &task, err);
	/* To train ahead of a masked round's next stage would keep the others from sending their keys. */
	*had_task = ok && task != NULL && (task->secagg == NULL || task->secagg->due != FED_DUE_NOTHING);
	ok = ok && (!*had_task || do_task(island, task, err));
	island->once = NULL;
	fed_task_free(task);
	return ok;
}

void
fed_island_forget(const FedIsland *island, FedSessionEnded ended, void *arg)
{
	fed_round_forget(island->state_dir, ended, arg);
	fed_spool_forget(island->state_dir, ended, arg);
	if (island->record_terms != NULL)
		fed_budget_release(island->record_terms, island->host_id, ended, arg);
	if (island->session_terms != NULL)
		fed_budget_release(island->session_terms, island->host_id, ended, arg);
}

void
fed_island_postpone_tidying(FedIsland *island)
{
	island->tidy_pause = island->heartbeat;
	island->tidy_next = fed_now() + island->heartbeat;
}

bool
fed_island_should_tidy(FedIsland *island)
{
	if (fed_now() < island->tidy_next)
		return false;
	island->tidy_pause = fmin(2 * island->tidy_pause, TIDY_SECONDS);
	island->tidy_next = fed_now() + island->tidy_pause;
	return true;
}

/* Of sessions that have ended: results go to whoever wants them, and the rest goes, whole models among it. */
static void
settle_ended(FedIsland *island)
{
	fed_results_take(island, NULL);
	fed_island_forget(island, fed_session_has_ended, island->t);
}

/* An Island that always has a task, for example one that it refuses, never gets to tidy(). */
static void
take_other_results(FedIsland *island, const FedTask *task)
{
	if (fed_now() < island->results_next)
		return;
	fed_results_take(island, task->session_id);
	island->results_next = fed_now() + LOOK_HEARTBEATS * island->heartbeat;
}

/* There is nothing to do: what nobody will ask for is removed, as its round or session is over. */
static void
tidy(FedIsland *island)
{
	fed_member_tidy(&island->member);
	if (island->trainer->ops->idle != NULL)
		island->trainer->ops->idle(island->trainer, island->t);
	if (fed_island_should_tidy(island))
		settle_ended(island);
}

/* The server compares names as it has them. */
bool
fed_island_choose_workload(FedIsland *island, char **name, FedError *err)
{
	int64_t		id;

	*name = island->only == NULL ? NULL : fed_workload_name(island->t, island->only, &id, err);
	island->t->workload = *name;
	return island->only == NULL || *name != NULL;
}

static bool
work(FedIsland *island, bool *failed, FedError *err)
{
	Watched		watched = {""};
	bool		ok = true;

	*failed = false;
	island->tidy_pause = island->heartbeat;
	if (island->once != NULL)
		snprintf(watched.id, sizeof(watched.id), "%s", island->once);
	while (ok && !island->ends)
	{
		FedTask    *task = NULL;

		fed_keep_token(island->t);
		ok = fed_island_next(island, island->once, &task, err);
		if (ok && task != NULL)
		{
			if (island->exit_when_done)
				snprintf(watched.id, sizeof(watched.id), "%s", task->session_id);
			watched.seen |= strcmp(watched.id, task->session_id) == 0;
			ok = do_task(island, task, err);
			if (ok)
				take_other_results(island, task);
			fed_island_postpone_tidying(island);
		}
		else if (ok)
		{
			tidy(island);
			if (watched.id[0] != '\0' && is_over(island->t, &watched, failed))
			{
				settle_ended(island);
				return true;
			}
			ok = fed_island_accept(island, err) && fed_island_wait(island, err);
		}
		fed_task_free(task);
	}
	return ok;
}

bool
fed_island_run(FedIsland *island, bool *failed, FedError *err)
{
	char	   *name = NULL;
	bool		known;
	bool		ended;

	fed_island_bear(island, FED_ISLAND_SILENCE);
	known = fed_island_introduce(island, err);
	/* The first heartbeat that names the workload makes the coordinator track this process by itself. */
	ended = known && fed_island_choose_workload(island, &name, err) &&
		(name == NULL || fed_heartbeat(island->t, NULL, NULL, err)) && work(island, failed, err);
	if (ended && island->ends)
		fed_island_leave(island, island->back);
	else if (island->gave_up || (known && !ended && err->kind != FED_ERR_STOPPED))
		fed_island_leave(island, fed_error_is_transient(err) ? island->back : 0);
	island->t->workload = NULL;
	free(name);
	return ended;
}
