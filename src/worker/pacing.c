/*
 * pacing.c
 *		Gives each polling device its own time to return.
 *
 * The times are 1 / federated.poll_rate apart, for the whole server. The queue grows only while more devices ask than
 * that, so it follows the number of devices that are online, not the number enrolled. A restart or a rate
 * of 0 empties it.
 */
#include "postgres.h"

#include "base/compat.h"
#include "fmgr.h"
#include "utils/timestamp.h"
#include "base/settings.h"
#include "worker/shmem.h"

/* This also bounds the effect of a clock that was set back. */
#define MAX_WAIT	USECS_PER_HOUR

PG_FUNCTION_INFO_V1(federated_next_poll_slot);

Datum
federated_next_poll_slot(PG_FUNCTION_ARGS)
{
	TimestampTz now = GetCurrentTimestamp();
	TimestampTz slot = now;

	if (fed_shared != NULL)
	{
		LWLockAcquire(fed_shared->lock, LW_EXCLUSIVE);
		if (fed_setting_poll_rate > 0)
			slot = Min(Max(fed_shared->last_poll_slot + USECS_PER_SEC / fed_setting_poll_rate, now), now + MAX_WAIT);
		fed_shared->last_poll_slot = slot;
		LWLockRelease(fed_shared->lock);
	}
	PG_RETURN_TIMESTAMPTZ(slot);
}
