/*
 * outcome.h
 *		Prints how a session has ended: its reason, its published version and the coordinator's verdict on it.
 */
#ifndef FED_FED_OUTCOME_H
#define FED_FED_OUTCOME_H

#include "server/session.h"

/* Scripts read a pipe, so the version and the verdict then go to standard error. */
extern void fed_print_outcome(const FedSession *session, bool with_details);

#endif							/* FED_FED_OUTCOME_H */
