/*
 * ledger.h
 *		A site's own account of record-level differential privacy.
 *
 * One file of JSON lines, which all Islands of a site share. A line is a round of
 * DP-SGD, or the evaluation that ends a session. The coordinator has no say in it.
 */
#ifndef FED_ROUND_BUDGET_LEDGER_H
#define FED_ROUND_BUDGET_LEDGER_H

#include <jansson.h>

#include "common/error.h"

typedef struct FedLedger
{
	const char *path;
	int			fd;
	json_t	   *entries;
} FedLedger;

/* Creates the file if needed, locks it against other Islands and reads it. Close it in either case. */
extern bool fed_ledger_open(FedLedger *ledger, const char *path, FedError *err);
extern void fed_ledger_close(FedLedger *ledger);

/* Durably. */
extern bool fed_ledger_append(FedLedger *ledger, const json_t *entry, FedError *err);

extern bool fed_entry_is_valid(const json_t *entry);

/* Returns whether both entries have all these keys, with equal values. The list ends with NULL. */
extern bool fed_entries_agree(const json_t *one, const json_t *other, const char *const *keys);

/* Returns whether a unit can be in the data of both entries. */
extern bool fed_entries_overlap(const json_t *one, const json_t *other);

/* The epsilon of next, together with all rounds that have its values under these keys. The list ends with NULL. */
extern double fed_ledger_epsilon(const FedLedger *ledger, const json_t *next, const char *const *keys, double delta);

/*
 * The noise multiplier with which an evaluation costs the held-out units no more than
 * the session's rounds cost the trained units. 0: no round is left to pay for it.
 */
extern double fed_ledger_evaluation_noise(const FedLedger *ledger, const json_t *evaluation);

#endif							/* FED_ROUND_BUDGET_LEDGER_H */
