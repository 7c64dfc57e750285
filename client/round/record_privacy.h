/*
 * record_privacy.h
 *		Record-level differential privacy: the trainer runs DP-SGD, and fed keeps the budget.
 *
 * The terms are what the site agreed to. An Island that has terms accepts only tasks of
 * dp_mode record, and one without terms accepts none of those. The session chooses only
 * the noise multiplier, and the ledger decides whether the site can afford it.
 */
#ifndef FED_ROUND_RECORD_PRIVACY_H
#define FED_ROUND_RECORD_PRIVACY_H

#include <jansson.h>

#include "round/result.h"
#include "server/task.h"

/* Reads the argument of --record-privacy. NULL, and err filled (FED_ERR_USAGE), if it is not valid. */
extern json_t *fed_record_terms(const char *argument, FedError *err);

/* The same from a value that is parsed already. */
extern json_t *fed_record_terms_of(const json_t *given, FedError *err);

/*
 * Before the trainer runs: its document, with the mechanism that it must apply. malloc'd.
 * NULL, and err filled, if the task is against the terms or beyond the budget. terms may be NULL.
 */
extern char *fed_record_begin(const json_t *terms, const char *host_id, const FedTask *task, const char *document, FedError *err);

/*
 * After it has run on that document: checks that it applied the mechanism, charges the ledger,
 * and removes from the result everything that has no noise.
 */
extern bool fed_record_end(const json_t *terms, const char *host_id, const FedTask *task, const char *document, FedResult *result,
						   FedError *err);

#endif							/* FED_ROUND_RECORD_PRIVACY_H */
