/*
 * neighbours.h
 *		The running Islands that share a privacy ledger.
 *
 * Reservations alone would let the first of several Islands pay for a round of a session that the others then have to
 * decline. So each Island lists itself in the directory LEDGER.running, in a file that it keeps locked until it exits.
 */
#ifndef FED_ROUND_BUDGET_NEIGHBOURS_H
#define FED_ROUND_BUDGET_NEIGHBOURS_H

#include <jansson.h>

#include "round/spool.h"

/* Lists this process with its terms. workloads is an array of the names or ids that it has accepted. */
extern bool fed_neighbours_join(const json_t *terms, const FedOwner *owner, const json_t *workloads, FedError *err);

/* Returns the terms, by host id, of the other running Islands that the task's session can invite. */
extern json_t *fed_neighbours_in_session(const char *ledger, const FedOwner *owner, const FedTask *task);

#endif							/* FED_ROUND_BUDGET_NEIGHBOURS_H */
