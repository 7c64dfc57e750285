/*
 * turn_limit.c
 *		How long a member of a group may train while others wait for their turn.
 *
 * A turn may use all the time that the waiting members do not need. Their needs
 * are estimated low on purpose. If the estimate is too high, a healthy member drops
 * out. If it is too low, some members miss one round, which is not a drop-out, and
 * they go first in the next.
 */
#include "island/turn_limit.h"

#include <math.h>
#include <string.h>

#include "common/json.h"

/* Time to stop a trainer and start it again: this share of the round, up to so many seconds. */
#define MARGIN_SHARE 0.1
#define MARGIN_SECONDS 30.0

/* By these factors a turn may be slower than the last one: on average, and in a single case. */
#define AVERAGE_SLOWDOWN 1.1
#define SINGLE_SLOWDOWN 1.25

/* The share of a round for members without a recorded turn: if no turn is recorded at all, and at most. */
#define UNKNOWN_SHARE 0.1
#define MAX_UNKNOWN_SHARE 0.5

/* An unfinished turn is stored as a negative number. */
void
fed_turn_record(json_t *durations, const FedTurnTime *turn, bool finished)
{
	if (json_object_get(durations, turn->session_id) == NULL)
		json_object_set_new(durations, turn->session_id, json_object());
	json_object_set_new(json_object_get(durations, turn->session_id), turn->host_id, json_real(finished ? turn->seconds : -turn->seconds));
}

/* The shortest finished turn of a session, or else the longest unfinished one of another member, or else 0. */
static double
shortest_turn(const json_t *recorded, const char *except)
{
	double		finished = INFINITY;
	double		unfinished = 0;
	const char *host_id;
	json_t	   *value;

	json_object_foreach((json_t *) recorded, host_id, value)
	{
		if (json_real_value(value) > 0)
			finished = fmin(finished, json_real_value(value));
		else if (strcmp(host_id, except) != 0)
			unfinished = fmax(unfinished, -json_real_value(value));
	}
	return isfinite(finished) ? finished : unfinished;
}

/* The members that wait in one session. */
typedef struct Queue
{
	const char *session_id;
	double		seconds_left;
	double		round_timeout;
	size_t		length;
	size_t		unknown;		/* members without a recorded turn */
	double		needed;			/* seconds, for the others */
} Queue;

/* Reads the tasks of the session that begins at *next. No time is kept for a member whose last turn was unfinished. */
static Queue
read_queue(const json_t *durations, const json_t *waiting, size_t *next)
{
	const json_t *task = json_array_get(waiting, *next);
	Queue		queue = {fed_json_text(task, "session_id")};
	const json_t *recorded = json_object_get(durations, queue.session_id);

	fed_json_number(task, "seconds_left", &queue.seconds_left);
	fed_json_number(task, "round_timeout", &queue.round_timeout);
	for (; task != NULL && strcmp(fed_json_text(task, "session_id"), queue.session_id) == 0; task = json_array_get(waiting, ++*next))
	{
		const json_t *last = json_object_get(recorded, fed_json_text(task, "host_id"));

		if (json_is_true(json_object_get(task, "urgent")))
			queue.length++;
		else if (json_real_value(last) >= 0)
		{
			queue.length++;
			queue.unknown += last == NULL;
			queue.needed += json_real_value(last);
		}
	}
	return queue;
}

/* Seconds until the first member of a queue must begin. */
static double
latest_start(const Queue *queue, double shortest, double margin)
{
	double		needed = queue->needed;

	if (queue->unknown > 0 && shortest > 0)
		needed += fmin((double) queue->unknown * shortest, MAX_UNKNOWN_SHARE * queue->round_timeout);
	else if (queue->unknown > 0)
		needed += UNKNOWN_SHARE * queue->round_timeout;
	return queue->seconds_left - fmax(AVERAGE_SLOWDOWN * needed, needed + margin);
}

double
fed_turn_remaining(const json_t *durations, const FedTurnTime *turn, const json_t *waiting)
{
	const json_t *recorded = json_object_get(durations, turn->session_id);
	double		own = json_real_value(json_object_get(recorded, turn->host_id));
	double		usual = own > 0 ? own : shortest_turn(recorded, turn->host_id);
	double		remaining = INFINITY;

	for (size_t next = 0; next < json_array_size(waiting);)
	{
		Queue		queue = read_queue(durations, waiting, &next);
		double		margin = fmin(MARGIN_SHARE * queue.round_timeout, MARGIN_SECONDS);
		double		shortest = shortest_turn(json_object_get(durations, queue.session_id), turn->host_id);

		/* A session with short rounds must not end every first turn of one with long rounds. */
		if (queue.length == 0 || queue.seconds_left <= 0 || (own <= 0 && strcmp(queue.session_id, turn->session_id) != 0))
			continue;
		/* A turn of the usual length is never ended. Otherwise a round that is too short for all would end every turn. */
		remaining = fmin(remaining, fmax(latest_start(&queue, shortest, margin), SINGLE_SLOWDOWN * usual + margin - turn->seconds));
	}
	return remaining;
}
