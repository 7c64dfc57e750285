/*
 * confirm.h
 *		Asks the user before an action that is hard to undo.
 */
#ifndef FED_FED_CONFIRM_H
#define FED_FED_CONFIRM_H

#include <stdbool.h>

#include "common/error.h"

#define FED_YES_USAGE "  --yes                 do not ask for confirmation\n"

/* Asks a question on the terminal, and fails unless the answer is yes. Without a terminal it succeeds at once. */
extern bool fed_confirm(FedError *err, const char *format,...) __attribute__((format(printf, 2, 3)));

#endif							/* FED_FED_CONFIRM_H */
