/*
 * accepts.c
 *		The workloads that an Island agrees to train.
 */
#include "island/accepts.h"

#include <inttypes.h>
#include <stdio.h>
#include <stdlib.h>

#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "server/workload.h"

#define NAME "accepted.json"

/* One call of fed_accepts_send. */
typedef struct Sending
{
	FedAccepts *accepts;
	const FedGate *gate;
	FedTransport *t;
	const char *server;
	char	   *path;
	json_t	   *known;			/* {"server": {key of what was given: id}} */
} Sending;

/* *id is 0 if that is still to come: a region trains what it has. */
static bool
find_in_region(FedTransport *region, const char *name, int64_t *id, FedError *err)
{
	FedError	why;
	char	   *found = fed_workload_name(region, name, id, &why);

	free(found);
	if (found != NULL)
		return *id != 0 || fed_error_set(err, FED_ERR_SERVER, "workload \"%s\" does not exist in the region", name);
	*id = 0;
	return fed_error_set(err, FED_ERR_SERVER, "the regional coordinator is unreachable (%s)", why.message);
}

/* Whether the workload is another one than was accepted by this name, and was not accepted by its id either. */
static bool
is_other(const Sending *sending, const FedAccept *accept, int64_t id)
{
	json_t	   *ids = json_object_get(sending->known, sending->server);
	const char *key;
	json_t	   *value;
	int64_t		before;

	if (!fed_json_int(ids, accept->key, &before))
		return false;
	json_object_foreach(ids, key, value)
	{
		if (json_integer_value(value) == id)
			return false;
	}
	return true;
}

/* Before the server hears of it: a consent that is not written down could pass to another workload. */
static bool
remember(Sending *sending, const FedAccept *accept, int64_t id, FedError *err)
{
	json_t	   *ids = json_object_get(sending->known, sending->server);
	int64_t		before;

	if (fed_json_int(ids, accept->key, &before) && before == id)
		return true;
	if (ids == NULL)
		json_object_set_new(sending->known, sending->server, ids = json_object());
	return (json_object_set_new(ids, accept->key, json_integer(id)) == 0 || fed_error_memory(err)) &&
		fed_json_save(sending->path, sending->known, err);
}

/* Returns what the Island states with its consent, before the gate has filtered it. */
static json_t *
declaration(const Sending *sending, int64_t samples)
{
	json_t	   *conditions = fed_policy_conditions(sending->gate->policy);
	json_t	   *message = json_object();

	if (sending->accepts->needs_constant_rate)
		json_object_set_new(conditions, "constant_rate", json_true());
	if (json_object_size(conditions) > 0)
		json_object_set(message, "conditions", conditions);
	if (samples >= 0)
		json_object_set_new(message, "summary", json_pack("{s:I}", "samples", (json_int_t) samples));
	json_decref(conditions);
	return message;
}

static bool
send_consent(const Sending *sending, int64_t id, int64_t samples, FedError *err)
{
	json_t	   *message = declaration(sending, samples);
	const json_t *released = fed_gate_release(sending->gate, message, NULL) ? message : NULL;
	const json_t *conditions = json_object_get(released, "conditions");
	char	   *text = conditions == NULL ? NULL : fed_json_shortest(conditions);
	bool		ok;

	if (!fed_json_int(json_object_get(released, "summary"), "samples", &samples))
		samples = -1;
	ok = fed_accept_workload(sending->t, id, samples, sending->accepts->privacy_unit, text, err);
	free(text);
	json_decref(message);
	return ok;
}

/* *id is 0 if the workload does not exist. */
static bool
settle(Sending *sending, FedAccept *accept, int64_t *id, FedError *err)
{
	FedTransport *region = sending->accepts->region;

	*id = -1;
	if ((region != NULL && !find_in_region(region, accept->workload, id, err)) || !fed_need_workload(sending->t, accept->workload, id, err))
		return false;
	if (is_other(sending, accept, *id))
		fed_log_warning("workload \"%s\" was replaced by a new one with the same name; to accept the new one, use --accept %" PRId64 "",
						accept->workload, *id);
	else if (!remember(sending, accept, *id, err) || !send_consent(sending, *id, accept->samples, err))
		return false;
	accept->settled = *id;
	return true;
}

/* What was settled may have been deleted. That it could not be asked shows at the next call. */
static void
look_again(FedAccepts *accepts, FedTransport *t, double pause)
{
	if (fed_now() < accepts->look_next)
		return;
	accepts->look_next = fed_now() + pause;
	for (int i = 0; i < accepts->n; i++)
	{
		FedAccept  *accept = &accepts->all[i];
		FedError	why = {0};
		int64_t		id = 0;
		char	   *name = accept->settled == 0 ? NULL : fed_workload_name(t, accept->workload, &id, &why);

		if (name != NULL && id != accept->settled)
			accept->settled = 0;
		free(name);
	}
}

static bool
are_settled(const FedAccepts *accepts)
{
	for (int i = 0; i < accepts->n; i++)
	{
		if (accepts->all[i].settled == 0)
			return false;
	}
	return true;
}

static bool
send_all(Sending *sending, FedError *err)
{
	for (int i = 0; i < sending->accepts->n; i++)
	{
		FedAccept  *accept = &sending->accepts->all[i];
		int64_t		id;

		if (accept->settled != 0 || settle(sending, accept, &id, err))
			continue;
		if (id != 0)
			return false;
		if (!accept->waits)
			fed_log_warning("%s yet: waiting for it to be created", err->message);
		accept->waits = true;
	}
	return true;
}

bool
fed_accepts_send(FedAccepts *accepts, const FedGate *gate, FedTransport *t, const FedOwner *owner, const char *dir,
				 double pause, FedError *err)
{
	Sending		sending = {accepts, gate, t, owner->server};
	bool		ok;

	look_again(accepts, t, pause);
	if (are_settled(accepts))
		return true;
	sending.path = fed_path_join(dir, NAME);
	sending.known = sending.path == NULL ? NULL : fed_json_load(sending.path);
	if (sending.known == NULL)
		sending.known = json_object();
	ok = (sending.path != NULL && sending.known != NULL) ? send_all(&sending, err) : fed_error_memory(err);
	json_decref(sending.known);
	free(sending.path);
	return ok;
}
