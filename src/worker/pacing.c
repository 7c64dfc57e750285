/*
 * pacing.c
 *		Shares federated.poll_rate among the workloads of all databases.
 *
 * This is fair queuing. A poll adds 1 / federated.poll_rate seconds to its workload's queue, and the time that passes
 * is divided equally among all queues, so a share that one fleet leaves unused goes to the others. A queue grows only
 * while its fleet polls faster than its share: it follows the number of devices that are online, not the number
 * enrolled. A restart empties all queues.
 */
#include "postgres.h"

#include "base/compat.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/timestamp.h"
#include "base/settings.h"
#include "worker/shmem.h"

#define MAX_WAIT_SECONDS	3600

PG_FUNCTION_INFO_V1(federated_next_poll_slot);

static FedPollQueue *
shortest_queue(FedPacing *pacing)
{
	FedPollQueue *shortest = &pacing->queues[0];

	for (int i = 1; i < pacing->n_queues; i++)
		if (pacing->queues[i].length < shortest->length)
			shortest = &pacing->queues[i];
	return shortest;
}

static void
remove_queue(FedPacing *pacing, FedPollQueue *queue)
{
	*queue = pacing->queues[--pacing->n_queues];
}

/* Divides the time since the last call among the queues. There is none if the clock was set back. */
static void
drain_queues(FedPacing *pacing, TimestampTz now)
{
	double		seconds = (double) (now - pacing->drained_at) / USECS_PER_SEC;

	pacing->drained_at = now;
	while (seconds > 0 && pacing->n_queues > 0)
	{
		FedPollQueue *shortest = shortest_queue(pacing);
		double		share = Min(seconds / pacing->n_queues, shortest->length);

		for (int i = 0; i < pacing->n_queues; i++)
			pacing->queues[i].length -= share;
		if (shortest->length > 0)
			return;
		seconds -= share * pacing->n_queues;
		remove_queue(pacing, shortest);
	}
}

static FedPollQueue *
find_queue(FedPacing *pacing, int64 workload)
{
	for (int i = 0; i < pacing->n_queues; i++)
		if (pacing->queues[i].database == MyDatabaseId && pacing->queues[i].workload == workload)
			return &pacing->queues[i];
	return NULL;
}

/*
 * Returns the seconds that a queue's polls take. A raised rate shortens them. A lowered one applies only to new polls,
 * because the queued devices already have their times. Each queue has its own rate, since databases can differ in it.
 */
static double
current_length(const FedPollQueue *queue)
{
	if (queue == NULL)
		return 0;
	return queue->length * Min(1.0, (double) queue->rate / fed_setting_poll_rate);
}

/* Returns the seconds that one more poll of a workload has to wait, and with take adds it to the queue. */
static double
wait_for_slot(FedPacing *pacing, int64 workload, bool take)
{
	FedPollQueue *queue = find_queue(pacing, workload);
	double		length = current_length(queue) + 1.0 / fed_setting_poll_rate;
	double		seconds = length;

	for (int i = 0; i < pacing->n_queues; i++)
		if (&pacing->queues[i] != queue)
			seconds += Min(pacing->queues[i].length, length);
	if (seconds > MAX_WAIT_SECONDS)
		return MAX_WAIT_SECONDS;
	if (take)
	{
		if (queue == NULL && pacing->n_queues < FED_MAX_POLL_QUEUES)
			queue = &pacing->queues[pacing->n_queues++];
		else if (queue == NULL)
			queue = shortest_queue(pacing); /* it matters least */
		*queue = (FedPollQueue) {MyDatabaseId, workload, length, fed_setting_poll_rate};
	}
	return seconds;
}

static void
remove_own_queues(FedPacing *pacing)
{
	for (int i = pacing->n_queues - 1; i >= 0; i--)
		if (pacing->queues[i].database == MyDatabaseId)
			remove_queue(pacing, &pacing->queues[i]);
}

/* An extension that has not been updated yet may pass no arguments. */
Datum
federated_next_poll_slot(PG_FUNCTION_ARGS)
{
	int64		workload = PG_NARGS() > 0 ? PG_GETARG_INT64(0) : 0;
	bool		take = PG_NARGS() > 0 ? PG_GETARG_BOOL(1) : true;
	TimestampTz slot;

	if (fed_shared == NULL)
		PG_RETURN_TIMESTAMPTZ(GetCurrentTimestamp());
	LWLockAcquire(fed_shared->lock, LW_EXCLUSIVE);
	slot = GetCurrentTimestamp();
	if (fed_setting_poll_rate > 0)
	{
		drain_queues(&fed_shared->pacing, slot);
		slot += (int64) (wait_for_slot(&fed_shared->pacing, workload, take) * USECS_PER_SEC);
	}
	else if (take)
		remove_own_queues(&fed_shared->pacing);
	LWLockRelease(fed_shared->lock);
	PG_RETURN_TIMESTAMPTZ(slot);
}
