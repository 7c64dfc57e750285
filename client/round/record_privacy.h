/*
 * record_privacy.h
 *		Record-level differential privacy: the trainer runs DP-SGD, and fed keeps the budget.
 *
 * The terms are what the site agreed to. In a workload with an epsilon they fix the mechanism: the Island accepts only
 * tasks of dp_mode record, the session chooses only the noise multiplier, and the ledger decides whether the site can
 * afford it. Session terms (--dp-sgd) leave the whole mechanism to sessions that choose it, and have their own ledger.
 */
#ifndef FED_ROUND_RECORD_PRIVACY_H
#define FED_ROUND_RECORD_PRIVACY_H

#include <jansson.h>

#include "round/result.h"
#include "round/spool.h"
#include "server/task.h"

/* Reads the argument of --record-privacy. NULL, and err filled (FED_ERR_USAGE), if it is not valid. */
extern json_t *fed_record_terms(const char *argument, FedError *err);

/* The same from a value that is parsed already. */
extern json_t *fed_record_terms_of(const json_t *given, FedError *err);

/* Returns an Island's session terms, whose ledger is under state_dir. limit is an epsilon, or 0 for none. */
extern json_t *fed_record_session_terms(const char *unit, double limit, const char *state_dir, const char *host_id,
										FedError *err);

/* Returns a copy of the terms with the mechanism that the task's session has chosen, if any. terms may be NULL. */
extern json_t *fed_record_terms_for(const json_t *terms, const FedTask *task);

typedef struct FedRecordRound
{
	json_t	   *terms;			/* from fed_record_terms_for() */
	const FedOwner *owner;
	const char *state_dir;
	const FedTask *task;
	bool		is_charged;
} FedRecordRound;

/*
 * Before the trainer runs: its document, with the mechanism that it must apply. malloc'd.
 * NULL, and err filled, if the task is against the terms or beyond the budget.
 */
extern char *fed_record_begin(FedRecordRound *round, const char *document, FedError *err);

/* Charges the round once, before the trainer draws noise. This is the function of a FedStep whose argument is the round. */
extern bool fed_record_charge(void *arg, uint64_t done, uint64_t total, FedError *err);

/*
 * After the trainer has run on that document: checks that it applied the mechanism, marks the
 * figures that have noise, and charges the ledger unless that has been done.
 */
extern bool fed_record_end(FedRecordRound *round, const char *document, FedResult *result, FedError *err);

#endif							/* FED_ROUND_RECORD_PRIVACY_H */
