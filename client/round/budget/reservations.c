/*
 * reservations.c
 *		Keeps the rounds that admitted sessions still need.
 */
#include "round/budget/reservations.h"

#include <limits.h>
#include <stdio.h>
#include <string.h>

#include "common/json.h"
#include "common/log.h"

static const char *const same_plan[] = {"host_id", "session_id", NULL};
static const char *const same_workload[] = {"unit", "workload", NULL};

json_t *
fed_reservations_load(const char *ledger, const json_t *own)
{
	char		path[PATH_MAX];
	json_t	   *saved;
	json_t	   *plans = json_array();

	snprintf(path, sizeof(path), FED_RESERVATIONS, ledger);
	saved = json_load_file(path, 0, NULL);
	for (size_t i = 0; i < json_array_size(saved); i++)
	{
		json_t	   *plan = json_array_get(saved, i);
		bool		is_valid = fed_entry_is_valid(plan) && json_number_value(json_object_get(plan, "delta")) > 0 &&
			fed_json_text(plan, "host_id") != NULL && fed_json_text(plan, "session_id") != NULL;

		if (is_valid && !fed_entries_agree(plan, own, same_plan))
			json_array_append(plans, plan);
	}
	json_decref(saved);
	return plans;
}

static bool
save_reservations(const FedLedger *ledger, const json_t *plans, FedError *err)
{
	char		path[PATH_MAX];

	snprintf(path, sizeof(path), FED_RESERVATIONS, ledger->path);
	return fed_json_save(path, plans, err);
}

bool
fed_reservations_renew(const FedLedger *ledger, json_t *plan, FedError *err)
{
	json_t	   *plans = fed_reservations_load(ledger->path, plan);
	bool		is_over = json_number_value(json_object_get(plan, "steps")) == 0;
	bool		ok = (is_over || json_array_append(plans, plan) == 0 || fed_error_memory(err)) &&
		save_reservations(ledger, plans, err);

	json_decref(plans);
	return ok;
}

static void
release_session(const char *path, const char *session_id)
{
	FedLedger	ledger;
	FedError	why = {0};
	bool		is_locked = fed_ledger_open(&ledger, path, &why);
	json_t	   *plans = fed_reservations_load(path, NULL);

	for (size_t i = json_array_size(plans); i-- > 0;)
	{
		if (strcmp(fed_json_text(json_array_get(plans, i), "session_id"), session_id) == 0)
			json_array_remove(plans, i);
	}
	if (!is_locked || !save_reservations(&ledger, plans, &why))
		fed_log_warning("could not release the privacy budget reserved for session %s: %s", session_id, why.message);
	json_decref(plans);
	fed_ledger_close(&ledger);
}

/* The file is replaced atomically, so it can be read without the lock, which must not wait for the network. */
void
fed_reservations_release(const json_t *terms, const char *host_id, FedSessionEnded ended, void *arg)
{
	const char *path = fed_json_text(terms, "ledger");
	json_t	   *plans = fed_reservations_load(path, NULL);
	json_t	   *asked = json_object();

	for (size_t i = 0; i < json_array_size(plans); i++)
	{
		const json_t *plan = json_array_get(plans, i);
		const char *session_id = fed_json_text(plan, "session_id");
		bool		is_wanted = host_id == NULL || (strcmp(fed_json_text(plan, "host_id"), host_id) == 0 &&
													fed_entries_agree(plan, terms, same_workload));

		if (!is_wanted || json_object_get(asked, session_id) != NULL)
			continue;
		json_object_set_new(asked, session_id, json_true());
		if (ended(arg, session_id))
			release_session(path, session_id);
	}
	json_decref(asked);
	json_decref(plans);
}
