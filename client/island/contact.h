/*
 * contact.h
 *		What an Island says to its server and to its owner, whatever its task is.
 */
#ifndef FED_ISLAND_CONTACT_H
#define FED_ISLAND_CONTACT_H

#include "island/island.h"

/*
 * Seconds that an answer may take before it is asked for on a new connection, from
 * the first word on: a third of heartbeat_timeout's default.
 */
#define FED_ISLAND_SILENCE 20.0

/* Seconds without an answer after which a connection is taken for dead: to the server, and to a region's coordinator. */
extern void fed_island_bear(FedIsland *island, double silence);

/* Tells a server that was away which rounds it lacks. False if that is still to be done. */
extern bool fed_island_remind(FedIsland *island, FedError *err);

/*
 * The next task, of one session or any (NULL). A server that was away is first
 * told which rounds it lacks, since it may have been restored.
 */
extern bool fed_island_next(FedIsland *island, const char *session_id, FedTask **task, FedError *err);

/* For a heartbeat, or until the server has something, unless it is to end instead. False if the Island has to stop. */
extern bool fed_island_wait(FedIsland *island, FedError *err);

/*
 * The last word: when it will be back, or that it has failed for good, so that
 * nobody waits for it. What goes wrong is of no interest any more.
 */
extern void fed_island_leave(FedIsland *island, double back);

/* Gives the server a moment to see what has changed. One that takes turns ends its turn instead. False if it has to stop. */
extern bool fed_island_pause(FedIsland *island, double seconds, FedError *err);

/*
 * Whether nothing can be said to the server any more: the Island has to stop, or,
 * as a step, no longer to wait for a server that is away. Its tasks stay as they are.
 */
extern bool fed_island_is_cut_off(const FedError *why);

/* Declines a task that could not be done. What the server must not say ends the Island; the rest is the task's end. */
extern bool fed_island_give_back(FedIsland *island, const FedTask *task, FedError *why, FedError *err);

/* Says something once, however often it is found out. */
extern void fed_island_complain(FedIsland *island, const FedTask *task, const FedError *why);

/* Warns the operator if the Island keeps missing the deadline. Call it when a round has ended without its update. */
extern void fed_island_warn_if_late(const FedIsland *island, const FedTask *task);

/* Returns whether the Island has charged the task's round to its ledger of record-level privacy. */
extern bool fed_island_has_charged(const FedIsland *island, const FedTask *task);

/* Tells the coordinator why the Island does not do a task, as far as the gate allows. */
extern bool fed_island_decline(const FedIsland *island, const FedTask *task, FedError why, FedError *err);

#endif							/* FED_ISLAND_CONTACT_H */
