/*
 * reservations.h
 *		Keeps the rounds that admitted sessions still need.
 *
 * Reservations are kept in LEDGER.reserved, under the ledger's lock, so that the ledger holds only charges. They only
 * keep sessions from running out of budget. The limits hold without them.
 */
#ifndef FED_ROUND_BUDGET_RESERVATIONS_H
#define FED_ROUND_BUDGET_RESERVATIONS_H

#include "round/budget/ledger.h"
#include "round/kept.h"

#define FED_RESERVATIONS "%s.reserved"

/* Returns the reserved plans, without an earlier form of the plan own, which may be NULL. */
extern json_t *fed_reservations_load(const char *ledger, const json_t *own);

/* Replaces the reservation of the plan's Island and session. A plan without steps only removes it. */
extern bool fed_reservations_renew(const FedLedger *ledger, json_t *plan, FedError *err);

/* Releases the ended sessions in the ledger of these terms: those of host_id, or with NULL all. */
extern void fed_reservations_release(const json_t *terms, const char *host_id, FedSessionEnded ended, void *arg);

#endif							/* FED_ROUND_BUDGET_RESERVATIONS_H */
