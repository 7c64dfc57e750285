/*
 * due_times.h
 *		Tells the worker which of its stored due times a commit has outdated.
 */
#ifndef FED_WORKER_DUE_TIMES_H
#define FED_WORKER_DUE_TIMES_H

#include "utils/uuid.h"

extern void fed_due_times_note_change(void);
extern void fed_due_times_note_update(const pg_uuid_t *session);

#endif							/* FED_WORKER_DUE_TIMES_H */
