/*
 * rounds.c
 *		The end of a round for this Island, and what it remembers of each session.
 */
#include "round/rounds.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "common/json.h"
#include "common/log.h"

#define NAME "rounds.json"

/* The newest ones are kept. */
#define MAX_SESSIONS 1000

typedef char Key[sizeof(((FedOwner *) NULL)->server) + FED_SESSION_ID_LEN + 2];

static void
make_key(Key key, const FedOwner *owner, const char *session_id)
{
	snprintf(key, sizeof(Key), "%s/%s", owner->server, session_id);
}

/* {"server/session": round}, the newest last; empty if there is none or it is damaged. */
static json_t *
load(const char *path)
{
	json_t	   *rounds = fed_json_load(path);

	return rounds != NULL ? rounds : json_object();
}

static void
note(const char *dir, const FedOwner *owner, const FedTask *task)
{
	char	   *path = fed_path_join(dir, NAME);
	json_t	   *rounds = path == NULL ? NULL : load(path);
	int64_t		known = 0;
	FedError	err = {0};
	Key			key;

	make_key(key, owner, task->session_id);
	if (rounds != NULL && (!fed_json_int(rounds, key, &known) || known < task->round))
	{
		json_object_del(rounds, key);
		if (json_object_size(rounds) >= MAX_SESSIONS)
			json_object_del(rounds, json_object_iter_key(json_object_iter(rounds)));
		json_object_set_new(rounds, key, json_integer(task->round));
		if (!fed_json_save(path, rounds, &err))
			fed_log_warning("could not save round number %" PRId64 ", which is needed if the coordinator is restored from a backup: %s",
							task->round, err.message);
	}
	json_decref(rounds);
	free(path);
}

void
fed_round_forget(const char *dir, FedSessionEnded ended, void *arg)
{
	fed_kept_tidy(dir, FED_KEPT_CORRECTION, ended, arg);
	fed_kept_tidy(dir, FED_KEPT_FEEDBACK, ended, arg);
}

static bool
is_session(void *arg, const char *session_id)
{
	return strcmp(arg, session_id) == 0;
}

void
fed_round_accepted(const char *dir, const FedOwner *owner, const FedTask *task)
{
	fed_kept_accept(dir, task);
	if (task->round >= task->total_rounds)
		fed_round_forget(dir, is_session, (char *) task->session_id);
	note(dir, owner, task);
}

/* An old primary that runs again beside its successor would take what is sent to its grave: there may be another server. */
static bool
tell(FedTransport *t, const char *session_id, int64_t round, FedError *err)
{
	const FedNamedCall call = {"remember_round", 2, {FED_UUID("session_id", session_id), FED_INTEGER("round", round)}};
	char	   *document = NULL;

	if (fed_transport_leave_out(t))
		return fed_error_set(err, FED_ERR_CONNECTION, "this server is missing rounds of session %s", session_id);
	if (fed_named_call(t, &call, &document, err))
		free(document);
	else if (fed_error_is_transient(err) || err->kind == FED_ERR_STOPPED)
		return false;
	else
		fed_log_warning("could not notify the coordinator that it is missing rounds of session %s up to round %" PRId64 ": %s",
						session_id, round,
						err->message);
	return true;
}

/* Most often it lacks none, and is asked for no more than its list. */
static bool
compare(const json_t *rounds, const FedOwner *owner, FedTransport *t, FedError *err)
{
	char	   *document = NULL;
	json_t	   *list;
	bool		ok = true;

	if (!fed_list_sessions(t, &document, err))
		return !fed_error_is_transient(err) && err->kind != FED_ERR_STOPPED;
	list = fed_json_value(document, "the list of sessions", FED_ERR_PROTOCOL, NULL);
	free(document);
	for (size_t i = 0; ok && i < json_array_size(list); i++)
	{
		const json_t *session = json_array_get(list, i);
		const char *id = fed_json_text(session, "id");
		int64_t		known;
		int64_t		remembered;
		Key			key;

		if (id == NULL || !fed_json_int(session, "current_round", &known))
			continue;
		make_key(key, owner, id);
		ok = !fed_json_int(rounds, key, &remembered) || remembered <= known || tell(t, id, remembered, err);
	}
	json_decref(list);
	return ok;
}

bool
fed_rounds_tell(const char *dir, const FedOwner *owner, FedTransport *t, FedError *err)
{
	char	   *path = fed_path_join(dir, NAME);
	json_t	   *rounds = path == NULL ? NULL : load(path);
	bool		ok = rounds != NULL ? json_object_size(rounds) == 0 || compare(rounds, owner, t, err) : fed_error_memory(err);

	json_decref(rounds);
	free(path);
	return ok;
}
