/*
 * shared.h
 *		The budget that a user's sites share for sessions that choose record-level privacy.
 *
 * Such a round is charged to the Island's own ledger, which the policy's record_epsilon limits, and to a ledger of all
 * workloads. A running site keeps the terms of the latter in a file, because another workload can change the cap:
 *
 *		{"ledger": FILE, "workload": NAME, "datasets": {HOST_ID: NAME}, "site_epsilon": CAP, "by": COLUMN}
 *
 * The last two keys are optional.
 */
#ifndef FED_ROUND_BUDGET_SHARED_H
#define FED_ROUND_BUDGET_SHARED_H

#include <jansson.h>

#include "common/error.h"

/* Links an Island's session terms to that file. With a NULL path they stay as they are. */
extern bool fed_shared_link(json_t *terms, const char *path, const char *host_id, FedError *err);

/* Reads the present terms for the shared ledger. *shared is NULL after a failure, or if the terms have no link. */
extern bool fed_shared_terms(const json_t *terms, json_t **shared, FedError *err);

#endif							/* FED_ROUND_BUDGET_SHARED_H */
