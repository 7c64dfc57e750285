/*
 * account.c
 *		Decides what a site can afford under record-level privacy.
 *
 * A plan is a ledger entry with the steps of several rounds, and with the limits of its Island.
 *
 * The coordinator gets the reason of a refusal, so only the hint names other Islands or workloads. Refusals are of the
 * kind FED_ERR_TRAINER, with which a masked round is declined too.
 */
#include "round/budget/account.h"

#include <math.h>
#include <string.h>

#include "common/json.h"
#include "common/log.h"
#include "core/privacy/accountant.h"
#include "round/budget/ledger.h"
#include "round/budget/neighbours.h"
#include "round/budget/reservations.h"
#include "round/budget/shared.h"

/* A task has the Island's own account, and with dp_mode record also that of all the site's workloads. */
#define MAX_ACCOUNTS 2

/* An account is a locked ledger with a workload's limit and a site's cap, and what one task would add to it. */
typedef struct Account
{
	json_t	   *terms;
	FedLedger	ledger;
	bool		is_shared;
	json_t	   *entry;
	double		later_rounds;	/* to reserve */
} Account;

/* The rounds that count towards each budget, if their data may overlap. Units of different kinds are never added. */
static const char *const of_workload[] = {"unit", "workload", NULL};
static const char *const of_island[] = {"unit", "workload", "host_id", NULL};
static const char *const of_site[] = {"unit", NULL};

static const char *const same_plan[] = {"host_id", "session_id", NULL};
static const char *const same_round[] = {"host_id", "session_id", "round", NULL};

static double
number(const json_t *object, const char *key)
{
	return json_number_value(json_object_get(object, key));
}

/* The workload's name is the site's own, because a new name from the coordinator would be a new budget. */
static json_t *
new_entry(const json_t *terms, const char *host_id, const FedTask *task)
{
	char		time[FED_TIMESTAMP_LEN];
	json_t	   *entry;

	fed_timestamp(time);
	entry = json_pack("{s:s, s:s, s:s, s:s, s:I, s:O, s:O, s:O*, s:f}", "time", time, "host_id", host_id,
					  "workload", fed_json_text(terms, "workload"), "session_id", task->session_id,
					  "round", (json_int_t) task->round, "unit", json_object_get(terms, "unit"),
					  "dataset", json_object_get(terms, "dataset"), "by", json_object_get(terms, "by"),
					  "noise_multiplier", task->record_noise);
	/* With this, the site can restore the shared ledger, and recognise reservations that name no dataset. */
	if (json_object_get(terms, "shared_dataset") != NULL)
		json_object_set(entry, "shared_dataset", json_object_get(terms, "shared_dataset"));
	if (!task->evaluate_only)
	{
		json_object_set(entry, "sampling_rate", json_object_get(terms, "sampling_rate"));
		json_object_set(entry, "steps", json_object_get(terms, "steps"));
	}
	return entry;
}

static double
later_rounds(const FedTask *task)
{
	return fmax(0, (double) task->record_rounds - (double) task->round);
}

static json_t *
new_plan(const json_t *terms, const char *host_id, const FedTask *task, double rounds)
{
	json_t	   *plan = new_entry(terms, host_id, task);

	json_object_set_new(plan, "steps", json_real(rounds * number(terms, "steps")));
	json_object_set(plan, "epsilon", json_object_get(terms, "epsilon"));
	json_object_set(plan, "delta", json_object_get(terms, "delta"));
	json_object_set(plan, "site_epsilon", json_object_get(terms, "site_epsilon"));
	json_object_set(plan, "own_epsilon", json_object_get(terms, "own_epsilon"));
	return plan;
}

static bool
contains(const json_t *entries, const json_t *like, const char *const *keys)
{
	for (size_t i = 0; i < json_array_size(entries); i++)
	{
		if (fed_entries_agree(json_array_get(entries, i), like, keys))
			return true;
	}
	return false;
}

/* Returns whether the ledger has reached the limit even without the steps of this entry. */
static bool
is_exhausted(const json_t *limits, const FedLedger *ledger, json_t *entry, const char *const *keys)
{
	json_t	   *probe = json_copy(entry);
	bool		reached = json_object_set_new(probe, "steps", json_integer(0)) == 0 &&
		fed_ledger_epsilon(ledger, probe, keys, number(limits, "delta")) >= 0.999 * number(limits, "epsilon");

	json_decref(probe);
	return reached;
}

/* Checks all limits, and stores in the entry the totals that it leads to. what is "round" or "session". */
static bool
check_limits(const json_t *limits, const FedLedger *ledger, json_t *entry, const char *what, FedError *err)
{
	/* Without a name for the workload, only the Island tells two of them apart. */
	const char *const *keys = json_string_length(json_object_get(entry, "workload")) == 0 ? of_island : of_workload;
	double		by_workload = fed_ledger_epsilon(ledger, entry, keys, number(limits, "delta"));
	double		by_site = fed_ledger_epsilon(ledger, entry, of_site, FED_SITE_DELTA);
	double		own = number(limits, "own_epsilon");

	if (!(by_workload <= number(limits, "epsilon")))
		return fed_error_public(err, FED_ERR_TRAINER, "this %s would exceed the privacy budget (epsilon %g) that the"
								" site agreed to for this workload. %s", what, number(limits, "epsilon"),
								err != NULL && is_exhausted(limits, ledger, entry, keys)
								? "It is used up, so no session fits until the site approves more"
								: "A session with a smaller epsilon_budget may fit");
	if (!(by_site <= number(limits, "site_epsilon")))
		return fed_error_public(err, FED_ERR_TRAINER, "this session would exceed the site's budget for all workloads"
								" that use this data (epsilon %g). The site can raise it with --max-epsilon",
								number(limits, "site_epsilon"));
	/* Another Island can raise the site's cap, but not this limit. Both have the same delta. */
	if (own > 0 && !(fed_ledger_epsilon(ledger, entry, keys, FED_SITE_DELTA) <= own))
		return fed_error_public(err, FED_ERR_TRAINER, "this %s would exceed the site's own limit for this workload"
								" (epsilon %g). The site can raise it with --max-epsilon", what, own);
	json_object_set_new(entry, "workload_spent", json_real(by_workload));
	json_object_set_new(entry, "site_spent", json_real(by_site));
	return true;
}

/* Returns whether a plan stays within its limits, in a forecast that already has its steps. */
static bool
fits(const FedLedger *forecast, json_t *plan)
{
	json_t	   *probe = json_copy(plan);
	bool		ok = json_object_set_new(probe, "steps", json_integer(0)) == 0 &&
		check_limits(plan, forecast, probe, "session", NULL);

	json_decref(probe);
	return ok;
}

/* Returns one of the others' plans that cannot be completed together with own, or NULL. */
static const json_t *
find_conflict(const FedLedger *ledger, json_t *own, json_t *others)
{
	static const char *const same_group[] = {"session_id", "by", NULL};
	FedLedger	forecast = {ledger->path, -1, json_copy(ledger->entries)};
	const json_t *last = NULL;
	bool		ok = true;

	json_array_extend(forecast.entries, others);
	json_array_append(forecast.entries, own);
	for (size_t i = 0; ok && i < json_array_size(others); i++)
	{
		json_t	   *other = json_array_get(others, i);

		/* One tenant stands for its group, because the accountant would take seconds for a thousand. */
		if (!fed_entries_overlap(own, other) || fed_entries_agree(other, last, same_group))
			continue;
		last = other;
		ok = fits(&forecast, other);
	}
	ok = ok && (last == NULL || fits(&forecast, own));
	fed_ledger_close(&forecast);
	return ok ? NULL : last;
}

/* Adds the plans of the Islands that are about to begin the same session, and could afford it by themselves. */
static void
add_neighbours(json_t *plans, const json_t *own, const FedLedger *ledger, const FedOwner *owner, const FedTask *task)
{
	json_t	   *neighbours = fed_neighbours_in_session(ledger->path, owner, task);
	const char *host_id;
	json_t	   *terms;

	json_object_foreach(neighbours, host_id, terms)
	{
		json_t	   *shared = NULL;
		json_t	   *plan;

		/* A neighbour listed itself before the session chose its mechanism, and its cap may have changed since. */
		if (fed_shared_terms(terms, &shared, NULL) && shared != NULL)
		{
			json_object_update(terms, shared);
			json_object_set(terms, "sampling_rate", json_object_get(own, "sampling_rate"));
			json_object_set(terms, "steps", json_object_get(own, "steps"));
			json_decref(shared);
		}
		plan = new_plan(terms, host_id, task, later_rounds(task) + 1);
		if (fed_entry_is_valid(plan) && !contains(plans, plan, same_plan) &&
			!contains(ledger->entries, plan, same_plan) && check_limits(plan, ledger, plan, "session", NULL))
			json_array_append(plans, plan);
		json_decref(plan);
	}
	json_decref(neighbours);
}

static bool
refuse_conflict(const FedLedger *ledger, const FedTask *task, const json_t *other, FedError *err)
{
	const char *host_id = fed_json_text(other, "host_id");
	const char *session_id = fed_json_text(other, "session_id");

	if (strcmp(session_id, task->session_id) == 0)
	{
		fed_error_set(err, FED_ERR_TRAINER, "this site's Islands share a privacy budget that is too small for all of"
					  " them. Restart each with its own --dataset NAME if they share no person, or stop all but one");
		return fed_error_hint(err, "one of the others is Island \"%s\"", host_id);
	}
	fed_error_set(err, FED_ERR_TRAINER, "this session would exceed the site's budget, of which another session has"
				  " reserved a part. Use a smaller epsilon_budget, or ask the site to raise its --max-epsilon");
	return fed_error_hint(err, "Island \"%s\" holds the reservation, for session %s. If that has ended, start that"
						  " Island or remove \"" FED_RESERVATIONS "\"", host_id, session_id, ledger->path);
}

/* An Island that could not finish a session declines its first task, before it has spent anything on it. */
static bool
admit(const json_t *terms, const FedOwner *owner, const FedTask *task, const FedLedger *ledger, FedError *err)
{
	json_t	   *own = new_plan(terms, owner->host_id, task, later_rounds(task) + 1);
	json_t	   *others = fed_reservations_load(ledger->path, own);
	const json_t *conflict;
	bool		ok = check_limits(terms, ledger, own, "session", err);

	add_neighbours(others, terms, ledger, owner, task);
	if (ok && (conflict = find_conflict(ledger, own, others)) != NULL)
		ok = refuse_conflict(ledger, task, conflict, err);
	json_decref(others);
	json_decref(own);
	return ok;
}

/* A session that chooses its noise may meet no limit here, so only this keeps a repeated round within its epsilon. */
static bool
has_used_plan(const FedLedger *ledger, const FedTask *task, const json_t *entry)
{
	int64_t		charged = 0;

	if (task->record_choice.unit == NULL || task->record_rounds == 0)
		return false;
	for (size_t i = 0; i < json_array_size(ledger->entries); i++)
		charged += fed_entries_agree(json_array_get(ledger->entries, i), entry, same_plan);
	return charged >= task->record_rounds;
}

static bool
check_round(const json_t *terms, const FedOwner *owner, const FedTask *task, const FedLedger *ledger, json_t *entry,
			FedError *err)
{
	if (task->record_noise < FED_LEAST_Z || task->record_noise > FED_MOST_Z)
		return fed_error_public(err, FED_ERR_TRAINER, "the session's noise multiplier %g is out of range",
								task->record_noise);
	if (has_used_plan(ledger, task, entry))
		return fed_error_set(err, FED_ERR_TRAINER, "this round would exceed the session's epsilon, because the Island"
							 " had to train an earlier round twice");
	return (contains(ledger->entries, entry, same_plan) || admit(terms, owner, task, ledger, err)) &&
		check_limits(terms, ledger, entry, "round", err);
}

/* An evaluation has no steps, and the ledger decides its noise. */
static bool
check_evaluation(const FedLedger *ledger, json_t *entry, FedError *err)
{
	double		noise = fed_ledger_evaluation_noise(ledger, entry);

	if (noise == 0)
		return fed_error_set(err, FED_ERR_TRAINER, "this Island has not trained in this session, or has already"
							 " evaluated; record-level privacy allows only one evaluation, after training");
	return json_object_set_new(entry, "noise_multiplier", json_real(noise)) == 0 || fed_error_memory(err);
}

/* Returns the reservation that has room for this round at the same cost, or NULL. */
static const json_t *
find_reservation(const json_t *plans, const json_t *entry)
{
	static const char *const keys[] = {"host_id", "session_id", "workload", "unit", "noise_multiplier", "sampling_rate",
	NULL};

	for (size_t i = 0; i < json_array_size(plans); i++)
	{
		const json_t *plan = json_array_get(plans, i);

		if (fed_entries_agree(plan, entry, keys) && number(plan, "steps") >= number(entry, "steps"))
			return plan;
	}
	return NULL;
}

/*
 * Reserved rounds keep the cap under which they were admitted. Their reservation therefore only shrinks, however many
 * rounds a later task announces.
 */
static bool
check_shared_round(Account *account, const FedOwner *owner, const FedTask *task, FedError *err)
{
	json_t	   *plans = fed_reservations_load(account->ledger.path, NULL);
	const json_t *reserved = find_reservation(plans, account->entry);
	bool		is_reserved = reserved != NULL;

	if (is_reserved)
	{
		double		cap = fmax(number(account->terms, "site_epsilon"), number(reserved, "site_epsilon"));
		double		rounds = floor(number(reserved, "steps") / number(account->entry, "steps"));

		account->later_rounds = fmin(account->later_rounds, rounds - 1);
		json_object_set_new(account->terms, "site_epsilon", json_real(cap));
	}
	json_decref(plans);
	return (is_reserved || admit(account->terms, owner, task, &account->ledger, err)) &&
		check_limits(account->terms, &account->ledger, account->entry, "round", err);
}

/* Another Island may have lowered the site's cap since this one started. */
static void
lower_cap(json_t *terms)
{
	const json_t *link = json_object_get(terms, "cap");
	json_t	   *caps = link != NULL ? json_load_file(fed_json_text(link, "file"), 0, NULL) : NULL;
	double		cap = number(json_object_get(caps, fed_json_text(terms, "unit")), fed_json_text(link, "dataset"));

	if (cap > 0 && cap < number(terms, "site_epsilon"))
		json_object_set_new(terms, "site_epsilon", json_real(cap));
	json_decref(caps);
}

static bool
check_account(Account *account, const FedOwner *owner, const FedTask *task, FedError *err)
{
	if (task->evaluate_only)
		return check_evaluation(&account->ledger, account->entry, err);
	if (account->is_shared)
		return check_shared_round(account, owner, task, err);
	if (!contains(account->ledger.entries, account->entry, same_plan))
		lower_cap(account->terms);
	return check_round(account->terms, owner, task, &account->ledger, account->entry, err);
}

/* Takes over the terms. The caller closes the account even after a failure. */
static bool
open_account(Account *account, json_t *terms, bool is_shared, const char *host_id, const FedTask *task, FedError *err)
{
	*account = (Account) {.terms = terms, .is_shared = is_shared, .later_rounds = later_rounds(task)};
	account->entry = new_entry(terms, host_id, task);
	return fed_ledger_open(&account->ledger, fed_json_text(terms, "ledger"), err) &&
		(account->entry != NULL || fed_error_memory(err));
}

/* The shared ledger comes first, so that it is locked first, and no crash leaves it behind the Island's own. */
static bool
open_accounts(Account *accounts, int *count, const json_t *terms, const char *host_id, const FedTask *task,
			  FedError *err)
{
	json_t	   *shared = NULL;
	json_t	   *own;

	if (!task->evaluate_only && !fed_shared_terms(terms, &shared, err))
		return false;
	if (shared != NULL && !open_account(&accounts[(*count)++], shared, true, host_id, task, err))
		return false;
	if ((own = json_deep_copy(terms)) == NULL)
		return fed_error_memory(err);
	if (shared != NULL)
		json_object_set(own, "shared_dataset", json_object_get(shared, "dataset"));
	return open_account(&accounts[(*count)++], own, false, host_id, task, err);
}

static bool
charge(Account *account, const char *host_id, const FedTask *task, FedError *err)
{
	json_t	   *plan = new_plan(account->terms, host_id, task, account->later_rounds);
	bool		ok = (task->evaluate_only || fed_reservations_renew(&account->ledger, plan, err)) &&
		fed_ledger_append(&account->ledger, account->entry, err);

	json_decref(plan);
	return ok;
}

double
fed_budget_account(const json_t *terms, const FedOwner *owner, const FedTask *task, double applied, FedError *err)
{
	Account		accounts[MAX_ACCOUNTS];
	int			count = 0;
	bool		ok = open_accounts(accounts, &count, terms, owner->host_id, task, err);
	double		noise;

	/* The Island's own limit gives the more specific refusal. */
	for (int i = count - 1; ok && i >= 0; i--)
		ok = check_account(&accounts[i], owner, task, err);
	noise = ok ? number(accounts[count - 1].entry, "noise_multiplier") : 0;
	if (applied > 0 && applied < noise)
		ok = fed_error_set(err, FED_ERR_TRAINER, "the privacy ledger changed during the evaluation");
	for (int i = 0; ok && applied > 0 && i < count; i++)
		ok = charge(&accounts[i], owner->host_id, task, err);
	while (count-- > 0)
	{
		fed_ledger_close(&accounts[count].ledger);
		json_decref(accounts[count].entry);
		json_decref(accounts[count].terms);
	}
	return ok ? noise : 0;
}

bool
fed_budget_is_charged(const json_t *terms, const char *host_id, const FedTask *task)
{
	FedLedger	ledger;
	json_t	   *entry = new_entry(terms, host_id, task);
	bool		found = fed_ledger_open(&ledger, fed_json_text(terms, "ledger"), NULL) &&
		contains(ledger.entries, entry, same_round);

	json_decref(entry);
	fed_ledger_close(&ledger);
	return found;
}

void
fed_budget_release(const json_t *terms, const char *host_id, FedSessionEnded ended, void *arg)
{
	json_t	   *shared = NULL;

	fed_reservations_release(terms, host_id, ended, arg);
	if (fed_shared_terms(terms, &shared, NULL) && shared != NULL)
		fed_reservations_release(shared, host_id, ended, arg);
	json_decref(shared);
}

bool
fed_budget_spent(json_t *terms, double *by_workload, double *by_site, FedError *err)
{
	FedLedger	ledger;
	bool		ok = fed_ledger_open(&ledger, fed_json_text(terms, "ledger"), err);
	json_t	   *nothing = json_copy(terms);

	json_object_del(nothing, "steps");
	if (ok)
	{
		*by_workload = fed_ledger_epsilon(&ledger, nothing, of_workload, number(terms, "delta"));
		*by_site = fed_ledger_epsilon(&ledger, nothing, of_site, FED_SITE_DELTA);
	}
	json_decref(nothing);
	fed_ledger_close(&ledger);
	return ok;
}
