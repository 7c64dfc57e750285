/*
 * turn_limit.h
 *		How long a member of a group may train while others wait for their turn.
 *
 * durations is an object {session_id: {host_id: seconds}} with each member's last
 * turn. Sessions differ too much to learn from each other.
 */
#ifndef FED_ISLAND_TURN_LIMIT_H
#define FED_ISLAND_TURN_LIMIT_H

#include <stdbool.h>

#include <jansson.h>

/* A member's turn so far. */
typedef struct FedTurnTime
{
	const char *session_id;
	const char *host_id;
	double		seconds;
} FedTurnTime;

/* finished: the trainer delivered a result. */
extern void fed_turn_record(json_t *durations, const FedTurnTime *turn, bool finished);

/*
 * Seconds until the turn must end: 0 or less if that is now, and INFINITY if it
 * holds up nobody. waiting has the other members' entries of
 * federated_member_tasks(), in its order.
 */
extern double fed_turn_remaining(const json_t *durations, const FedTurnTime *turn, const json_t *waiting);

#endif							/* FED_ISLAND_TURN_LIMIT_H */
