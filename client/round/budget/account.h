/*
 * account.h
 *		Decides what a site can afford under record-level privacy.
 *
 * An Island is admitted to a session only if all remaining rounds fit its limits, beside the rounds that other Islands
 * of the same ledger still need. Each charge renews its reservation of the rounds after it.
 */
#ifndef FED_ROUND_BUDGET_ACCOUNT_H
#define FED_ROUND_BUDGET_ACCOUNT_H

#include <jansson.h>

#include "round/kept.h"
#include "round/spool.h"

/* The site's budget has this delta whatever a workload chooses, and no workload has a larger one. */
#define FED_SITE_DELTA 1e-5

/*
 * Returns the noise multiplier of a task that the site can afford. Otherwise it returns 0, and fills err with a reason
 * for the coordinator and a hint for the site. If applied, the multiplier in use, is above 0, the task is also charged.
 */
extern double fed_budget_account(const json_t *terms, const FedOwner *owner, const FedTask *task, double applied,
								 FedError *err);

/* Returns whether the ledger has a charge of this Island for the task's round. */
extern bool fed_budget_is_charged(const json_t *terms, const char *host_id, const FedTask *task);

/* Releases the reservations of ended sessions. It asks about the sessions of host_id, or with NULL about all. */
extern void fed_budget_release(const json_t *terms, const char *host_id, FedSessionEnded ended, void *arg);

/* Reads what the workload of these terms, and all workloads together, have spent on their data. */
extern bool fed_budget_spent(json_t *terms, double *by_workload, double *by_site, FedError *err);

#endif							/* FED_ROUND_BUDGET_ACCOUNT_H */
