/*
 * restore.h
 *		Rows of the extension's tables that come out of a dump.
 */
#ifndef FED_WORKER_RESTORE_H
#define FED_WORKER_RESTORE_H

#include "nodes/nodes.h"

extern int	fed_restore_begin(Node *statement);
extern void fed_restore_end(int nest_level);
extern void fed_restore_keep_screen(Node *statement);

#endif							/* FED_WORKER_RESTORE_H */
