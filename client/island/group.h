/*
 * group.h
 *		Many Islands in one process, which take turns with one connection and one trainer.
 */
#ifndef FED_ISLAND_GROUP_H
#define FED_ISLAND_GROUP_H

#include "island/island.h"

/*
 * Serves the Islands that the file at members_path lists, and reloads it when it
 * changes. lead is the group at the coordinator, and the template of its members.
 * Returns, with err filled, when the whole group has to stop. An error of one
 * member does not do that.
 */
extern void fed_group_run(FedIsland *lead, const char *members_path, FedError *err);

#endif							/* FED_ISLAND_GROUP_H */
