/*
 * due_times.c
 *		Stores when each session is due, so that the worker need not plan every session in every turn.
 *
 * A stored time holds until it passes, until the session has received the updates that it awaits, until a transaction
 * calls wake_worker(), or for federated.worker_interval. Commits raise counters in shared memory once they are visible,
 * and the worker reads the counters before it plans, so no change is missed. Sessions that share a counter are only
 * planned too often. Nothing here is durable: a new worker plans everything.
 */
#include "postgres.h"

#include <time.h>

#include "base/compat.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/hsearch.h"
#include "utils/timestamp.h"
#include "base/settings.h"
#include "worker/due_times.h"
#include "worker/shmem.h"
#include "worker/slots.h"

/* A session that is this costly to plan may take one part in PLANNING_SHARE of the worker's time, however it is woken. */
#define COSTLY_PLAN_MS	5
#define PLANNING_SHARE	20
/* Beyond this many entries all are dropped, which is how those of ended sessions go. */
#define MAX_ENTRIES		50000

typedef struct Counters
{
	uint64		changes;
	uint64		updates;
} Counters;

typedef struct DueTime
{
	pg_uuid_t	session;		/* hash key */
	TimestampTz due_at;			/* 0 while the session is being planned */
	TimestampTz planned_at;
	Counters	seen;			/* before it was planned */
	uint64		wake_at;		/* the count of updates that outdates the plan */
	clock_t		began;
	long		cost_ms;
	long		rest_ms;
} DueTime;

static HTAB *due_times = NULL;

PG_FUNCTION_INFO_V1(federated_stored_due_time);
PG_FUNCTION_INFO_V1(federated_store_due_time);

static FedUpdateCounter *
counter_of(FedSlot *slot, const pg_uuid_t *session)
{
	return &slot->updates[session->data[0] % lengthof(slot->updates)];
}

/* Runs inside a commit, like the next function, so it must neither allocate nor throw. */
void
fed_due_times_note_change(void)
{
	FedSlot    *slot;

	LWLockAcquire(fed_shared->lock, LW_EXCLUSIVE);
	if ((slot = fed_slots_find(MyDatabaseId)) != NULL)
		slot->changes++;
	LWLockRelease(fed_shared->lock);
}

void
fed_due_times_note_update(const pg_uuid_t *session)
{
	FedSlot    *slot;

	LWLockAcquire(fed_shared->lock, LW_EXCLUSIVE);
	slot = fed_slots_find(MyDatabaseId);
	if (slot != NULL && ++counter_of(slot, session)->count >= counter_of(slot, session)->wake_at)
		fed_slots_rouse(slot);
	LWLockRelease(fed_shared->lock);
}

/* Reads the counters, and has the worker woken at the entry's count of updates. Returns false in other processes. */
static bool
watch_counters(const DueTime *entry, Counters *now)
{
	FedSlot    *slot;
	bool		is_worker;

	if (fed_shared == NULL)
		return false;
	LWLockAcquire(fed_shared->lock, LW_EXCLUSIVE);
	slot = fed_slots_find(MyDatabaseId);
	is_worker = slot != NULL && slot->pid == MyProcPid;
	if (is_worker)
	{
		FedUpdateCounter *counter = counter_of(slot, &entry->session);

		*now = (Counters) {slot->changes, counter->count};
		if (entry->wake_at > counter->count && (counter->wake_at <= counter->count || entry->wake_at < counter->wake_at))
			counter->wake_at = entry->wake_at;
	}
	LWLockRelease(fed_shared->lock);
	return is_worker;
}

static DueTime *
entry_of(const pg_uuid_t *session)
{
	DueTime    *entry;
	bool		found;

	if (due_times == NULL || hash_get_num_entries(due_times) > MAX_ENTRIES)
	{
		HASHCTL		control = {.keysize = sizeof(pg_uuid_t), .entrysize = sizeof(DueTime)};
		HTAB	   *full = due_times;

		due_times = hash_create("federated due times", 64, &control, HASH_ELEM | HASH_BLOBS);
		hash_destroy(full);
	}
	entry = hash_search(due_times, session, HASH_ENTER, &found);
	if (!found)
		*entry = (DueTime) {.session = *session};
	return entry;
}

/* federated.stored_due_time(uuid) returns when to look at a session again, or NULL if it must be planned now. */
Datum
federated_stored_due_time(PG_FUNCTION_ARGS)
{
	DueTime    *entry = entry_of(PG_GETARG_UUID_P(0));
	TimestampTz now = GetCurrentTimestamp();
	Counters	counters = {0};

	if (watch_counters(entry, &counters) && counters.updates < entry->wake_at && now >= entry->planned_at)
	{
		long		holds_ms = fed_setting_worker_interval;
		TimestampTz until;

		if (counters.changes != entry->seen.changes)
			holds_ms = Min(holds_ms, entry->rest_ms);
		until = Min(entry->due_at, TimestampTzPlusMilliseconds(entry->planned_at, holds_ms));
		if (until > now)
			PG_RETURN_TIMESTAMPTZ(until);
	}
	entry->due_at = 0;
	entry->planned_at = now;
	entry->seen = counters;
	entry->began = clock();
	PG_RETURN_NULL();
}

/* federated.store_due_time(uuid, timestamptz, bigint) stores the plan that stored_due_time() has asked for. */
Datum
federated_store_due_time(PG_FUNCTION_ARGS)
{
	DueTime    *entry = entry_of(PG_GETARG_UUID_P(0));
	long		cost_ms = (long) ((clock() - entry->began) / (CLOCKS_PER_SEC / 1000));
	/* The first plan of a process also compiles its functions, so one costly plan says little. */
	long		usual_ms = Min(cost_ms, entry->cost_ms);
	Counters	counters;

	entry->due_at = PG_GETARG_TIMESTAMPTZ(1);
	entry->wake_at = entry->seen.updates + Max(1, PG_GETARG_INT64(2));
	entry->cost_ms = cost_ms;
	entry->rest_ms = usual_ms < COSTLY_PLAN_MS ? 0 : usual_ms * PLANNING_SHARE;
	if (watch_counters(entry, &counters) && counters.updates >= entry->wake_at)
		fed_slots_wake(MyDatabaseId);
	PG_RETURN_VOID();
}
