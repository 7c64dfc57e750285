/*
 * turn_limit_test.c
 *		When the turn of a group's member ends. All rounds here have 100 seconds.
 */
#include <math.h>

#include "check.h"
#include "island/turn_limit.h"

static json_t *durations;

static void
record(const char *session_id, const char *host_id, double seconds, bool finished)
{
	fed_turn_record(durations, &(FedTurnTime) {session_id, host_id, seconds}, finished);
}

/* The length that x's turn in session "s" may reach, if it begins with so many seconds left. Each letter is a waiting member. */
static double
limit(const char *session_id, const char *members, double seconds_left)
{
	json_t	   *waiting = json_array();
	double		remaining;

	for (const char *name = members; *name != '\0'; name++)
		json_array_append_new(waiting, json_pack("{s:s#, s:s, s:f, s:i}", "host_id", name, 1, "session_id", session_id,
												 "seconds_left", seconds_left, "round_timeout", 100));
	remaining = fed_turn_remaining(durations, &(FedTurnTime) {"s", "x", 0}, waiting);
	json_decref(waiting);
	return remaining;
}

int
main(void)
{
	json_t	   *old = json_pack("[{s:s, s:s}]", "host_id", "a", "session_id", "s");

	durations = json_object();
	check(isinf(limit("s", "", 100)), "the last turn has no limit");
	check(isinf(fed_turn_remaining(durations, &(FedTurnTime) {"s", "x", 1e6}, old)), "nor has any if the coordinator states no deadline");
	check(isinf(limit("s", "abc", -1)), "or if the deadline has passed");
	check(limit("s", "abc", 100) == 80, "the first turn gets most of the round, not an equal share");

	record("s", "h", 80, false);
	check(limit("s", "ab", 20) > 80, "if that was too short, the next turn is not ended as well");
	check(isinf(limit("s", "h", 100)), "no turn ends for a member that has not finished its last one");

	record("s", "a", 2, true);
	record("s", "b", 30, true);
	check(limit("s", "a", 100) == 88, "a turn may use what the others do not need");
	check(limit("s", "abh", 100) == 58, "their needs are their last turns");
	check(limit("s", "cde", 100) == 84, "a new member needs as long as the fastest");

	record("many", "a", 20, true);
	check(isinf(limit("many", "a", 50)), "another session does not end a first turn");
	record("s", "x", 8, true);
	check(limit("many", "a", 60) == 30, "but one that takes much longer than before");
	check(limit("many", "cdefghij", 100) == 40, "guesses take at most half of a round");
	check(limit("s", "ab", 5) == 20, "a turn of the usual length is not ended, even if the round is too short for all");
	json_decref(old);
	json_decref(durations);
	return checks_done();
}
