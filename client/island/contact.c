/*
 * contact.c
 *		What an Island says to its server and to its owner, whatever its task is.
 */
#include "island/contact.h"

#include <inttypes.h>
#include <math.h>
#include <string.h>

#include <jansson.h>

#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "common/text.h"
#include "round/budget/account.h"
#include "round/rounds.h"
#include "server/session.h"

void
fed_island_complain(FedIsland *island, const FedTask *task, const FedError *why)
{
	if (strcmp(island->complaint, why->message) == 0)
		return;
	memcpy(island->complaint, why->message, sizeof(island->complaint));
	fed_log_warning("%s round %" PRId64 ": %s", task->session, task->round, why->message);
}

bool
fed_island_wait(FedIsland *island, FedError *err)
{
	bool		announced;

	island->ends = island->back > 0 || island->takes_turns;
	return island->ends || fed_transport_wait(island->t, island->heartbeat, &announced, err);
}

bool
fed_island_pause(FedIsland *island, double seconds, FedError *err)
{
	island->ends |= island->takes_turns;
	return island->takes_turns || fed_sleep(seconds) || fed_error_stopped(err);
}

bool
fed_island_remind(FedIsland *island, FedError *err)
{
	FedTransport *t = island->t;
	FedHello	hello;

	t->returned = false;
	/* The coordinator may have been restored from a backup. */
	island->keys.reported = false;
	if (fed_heartbeat(t, NULL, &hello, err))
	{
		memcpy(island->owner.server, hello.server, sizeof(hello.server));
		if (fed_rounds_tell(island->state_dir, &island->owner, t, err))
			return true;
	}
	t->returned = true;
	return false;
}

void
fed_island_bear(FedIsland *island, double silence)
{
	island->t->silence = silence;
	/* While its coordinator is waited for, the one above hears nothing either. */
	if (island->accepts.region != NULL)
		island->accepts.region->silence = silence;
}

/*
 * A connection that has died without a word costs no more than a third of the
 * silence that the session bears. As much may have passed before, and the same
 * again is left.
 */
static void
choose_silence(FedIsland *island, const FedTask *task)
{
	if (task != NULL && task->heartbeat_timeout > 0)
		fed_island_bear(island, fmax(1, fmin(FED_ISLAND_SILENCE, task->heartbeat_timeout / 3)));
}

/* An update for another Island's task would be credited to that Island. */
static bool
check_owner(const FedIsland *island, FedTask **task, FedError *err)
{
	if (*task == NULL || (*task)->host_id[0] == '\0' || strcmp((*task)->host_id, island->host_id) == 0)
		return true;
	fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator sent a task of Island \"%s\" to Island \"%s\"", (*task)->host_id, island->host_id);
	fed_task_free(*task);
	*task = NULL;
	return false;
}

bool
fed_island_next(FedIsland *island, const char *session_id, FedTask **task, FedError *err)
{
	fed_keys_refresh(&island->keys, &island->member);
	while (fed_next_task(island->t, session_id, task, err))
	{
		choose_silence(island, *task);
		if (!island->t->returned)
			return check_owner(island, task, err);
		fed_task_free(*task);
		*task = NULL;
		/* Without patience the call is repeated by whoever asks; with it, another server is next. */
		if (!fed_island_remind(island, err) && (island->t->patience == 0 || err->kind != FED_ERR_CONNECTION))
			return false;
	}
	return false;
}

/* What this machine could not do names its files. */
static void
hide_names(char *reason)
{
	char	   *begin = strchr(reason, '"');
	char	   *end;

	while (begin != NULL && (end = strchr(begin + 1, '"')) != NULL)
	{
		if (end > begin + 1)
		{
			begin[1] = '*';
			memmove(begin + 2, end, strlen(end) + 1);
			end = begin + 2;
		}
		begin = strchr(end + 1, '"');
	}
}

/* Where this Island keeps its files is nothing that the session's creator should read. */
static void
hide_directory(char *reason, const char *dir)
{
	size_t		len = strlen(dir);
	char	   *at;

	while ((at = strstr(reason, dir)) != NULL)
	{
		size_t		cut = len + (at[len] == '/');

		memmove(at, at + cut, strlen(at + cut) + 1);
	}
}

/* Seconds for a last word after the wish to stop: the others need not wait for this Island then. */
#define LAST_WORD 5.0

/* Before a call that is made also when the Island has to stop. Its patience from before. */
static double
begin_last_word(FedTransport *t)
{
	double		patience = t->patience;

	fed_stop_defer(LAST_WORD);
	if (fed_stop_wished())
		t->patience = LAST_WORD;
	return patience;
}

static void
end_last_word(FedTransport *t, double patience)
{
	t->patience = patience;
	fed_stop_defer(0);
}

static void
hide_paths(const FedIsland *island, FedErrorKind kind, char *text)
{
	fed_text_clean(text);
	if (kind == FED_ERR_LOCAL)
		hide_names(text);
	hide_directory(text, island->state_dir);
	hide_directory(text, island->model_dir);
}

bool
fed_island_decline(const FedIsland *island, const FedTask *task, FedError why, FedError *err)
{
	const FedGate gate = fed_island_task_gate(island, task, NULL);
	double		patience = begin_last_word(island->t);
	bool		ok;

	/* An error with a SQLSTATE is in the coordinator's own words. */
	if (why.kind == FED_ERR_SERVER && why.sqlstate[0] != '\0')
		fed_error_reason(&why, "%s", why.message);
	hide_paths(island, why.kind, why.message);
	hide_paths(island, why.kind, why.reason);
	ok = fed_decline_task(island->t, task->round_id, fed_gate_reason(&gate, &why), err);
	end_last_word(island->t, patience);
	return ok;
}

bool
fed_island_has_charged(const FedIsland *island, const FedTask *task)
{
	const json_t *terms = fed_island_terms(island, task);

	return terms != NULL && fed_budget_is_charged(terms, island->host_id, task);
}

/* A failure only leaves the round reserved. */
static void
release_if_uncharged(const FedIsland *island, const FedTask *task)
{
	FedError	ignored = {0};
	double		patience;

	if (task->record_noise == 0 || task->evaluate_only || fed_island_has_charged(island, task))
		return;
	patience = begin_last_word(island->t);
	(void) fed_release_epsilon(island->t, task->round_id, &ignored);
	end_last_word(island->t, patience);
}

void
fed_island_leave(FedIsland *island, double back)
{
	double		patience = begin_last_word(island->t);
	FedError	ignored = {0};

	island->t->patience = LAST_WORD;
	(void) fed_say_away(island->t, (int64_t) ceil(back), &ignored);
	end_last_word(island->t, patience);
}

/* With all that the server is not told. Declined is what it has heard of. */
static void
say_failed(const FedTask *task, const FedError *why, bool declined)
{
	fed_log_warning_with(json_pack("{s:s}", declined ? "declined" : "failed", why->message), "%s round %" PRId64 ": %s%s%s%s", task->session,
						 task->round, declined ? "declined, " : "", why->message, why->hint[0] == '\0' ? "" : "; ", why->hint);
}

/* Only the coordinator knows why a round went on without this Island, and its count survives a restart of fed. */
void
fed_island_warn_if_late(const FedIsland *island, const FedTask *task)
{
	bool		gone;
	FedSession *session = task->evaluate_only ? NULL : fed_find_session(island->t, task->session_id, &gone);
	const json_t *notices = session == NULL ? NULL : json_object_get(session->document, "notice_details");

	for (size_t i = 0; i < json_array_size(notices); i++)
	{
		const json_t *notice = json_array_get(notices, i);
		const char *code = fed_json_text(notice, "code");
		char		text[256] = "";
		char		hint[256] = "";

		if (code == NULL || strcmp(code, "repeatedly_late") != 0)
			continue;
		fed_json_copy(notice, "text", text, sizeof(text));
		fed_json_copy(notice, "hint", hint, sizeof(hint));
		fed_text_clean(text);
		fed_text_clean(hint);
		fed_log_warning_with(json_pack("{s:b}", "late", true), "%s round %" PRId64 ": %s. %s", task->session,
							 task->round, text, hint);
	}
	fed_session_free(session);
}

bool
fed_island_is_cut_off(const FedError *why)
{
	return why->kind == FED_ERR_STOPPED || why->kind == FED_ERR_FOREIGN || fed_error_is_transient(why);
}

bool
fed_island_give_back(FedIsland *island, const FedTask *task, FedError *why, FedError *err)
{
	bool		ok;

	if (fed_island_is_cut_off(why))
	{
		*err = *why;
		return false;
	}
	/* The task stays assigned, and its epsilon reserved. */
	if (why->kind == FED_ERR_POSTPONED)
		return fed_island_wait(island, err);
	release_if_uncharged(island, task);
	if (why->kind == FED_ERR_NONE)
	{
		fed_log_info("%s round %" PRId64 ": %s", task->session, task->round, why->message);
		fed_island_warn_if_late(island, task);
		return fed_island_pause(island, 0.5, err);
	}
	fed_text_clean(why->message);
	ok = fed_island_decline(island, task, *why, err);
	say_failed(task, why, ok);
	island->gave_up = fed_stop_wished();
	/* The round may have ended meanwhile. If the task comes back all the same, it is not refused in a busy loop. */
	return ok || (err->kind == FED_ERR_SERVER && fed_island_pause(island, 0.5, err));
}
