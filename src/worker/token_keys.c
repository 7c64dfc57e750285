/*
 * token_keys.c
 *		The worker's care for the keys by which PostgREST verifies tokens.
 *
 * PostgREST has them from the database, and goes on without them when it could
 * not read them again, after an overload or an outage. It then answers every
 * token with an error and asks the database nothing, so nobody here would know.
 *
 * What we see is silence. Callers come regularly; when none has come for much
 * longer than usual, either all have gone or the keys have. PostgREST is told to
 * read them again then, until it has. Silence after that is only silence.
 *
 * After a restart of the server it keeps connections that have died. Each has to
 * fail twice before it is replaced, and by itself PostgREST tries less and less
 * often, for a minute or more. Each notification uses up one. So they come fast
 * from the moment when it listens again, and only then.
 */
#include "postgres.h"

#include "base/compat.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "utils/timestamp.h"
#include "worker/calls.h"
#include "worker/slots.h"
#include "worker/token_keys.h"
#include "worker/transaction.h"

#define SILENCE_MS	(10 * 1000) /* what is silence at least */
#define LOOK_INTERVAL_MS	(60 * 1000)
#define RECONNECTING_MS	(60 * 1000) /* how long after that connections may be dead */
#define RECONNECTING_DELAY_MS	200
#define CHANNEL		"pgrst"		/* PostgREST's, unless it is configured otherwise */

PG_FUNCTION_INFO_V1(federated_note_token);
PG_FUNCTION_INFO_V1(federated_note_token_keys);

static TimestampTz renewed_at = 0;	/* 0: not since the last doubt */
static int	renew_delay = SILENCE_MS;

/*
 * federated.note_token() returns void
 *
 * A request came with a token that PostgREST could verify. The longest pause
 * between two of them fades as others come.
 */
Datum
federated_note_token(PG_FUNCTION_ARGS)
{
	TimestampTz now = GetCurrentTimestamp();
	FedSlot    *slot;

	if (fed_shared == NULL)
		PG_RETURN_VOID();

	LWLockAcquire(fed_shared->lock, LW_EXCLUSIVE);
	slot = fed_slots_find(MyDatabaseId);
	if (slot != NULL)
	{
		long		pause = slot->token_at == 0 ? 0 : TimestampDifferenceMilliseconds(slot->token_at, now);

		slot->token_pause = Max(pause, slot->token_pause - slot->token_pause / 8);
		slot->token_at = now;
		slot->token_keys_read = false;
	}
	LWLockRelease(fed_shared->lock);

	PG_RETURN_VOID();
}

/*
 * federated.note_token_keys() returns void
 *
 * PostgREST reads the keys.
 */
Datum
federated_note_token_keys(PG_FUNCTION_ARGS)
{
	FedSlot    *slot;

	if (fed_shared == NULL)
		PG_RETURN_VOID();

	LWLockAcquire(fed_shared->lock, LW_EXCLUSIVE);
	slot = fed_slots_find(MyDatabaseId);
	if (slot != NULL)
		slot->token_keys_read = true;
	LWLockRelease(fed_shared->lock);

	PG_RETURN_VOID();
}

/*
 * fed_token_keys_note_listener notes that somebody listens to a channel.
 *
 * Returns whether that is PostgREST, for which the worker is to look. The note is
 * for all databases: this one may have no worker yet.
 */
bool
fed_token_keys_note_listener(const char *channel)
{
	if (fed_shared == NULL || strcmp(channel, CHANNEL) != 0)
		return false;

	LWLockAcquire(fed_shared->lock, LW_EXCLUSIVE);
	fed_shared->postgrest_at = GetCurrentTimestamp();
	LWLockRelease(fed_shared->lock);
	return true;
}

static bool
is_reconnecting(TimestampTz now)
{
	TimestampTz since;

	LWLockAcquire(fed_shared->lock, LW_SHARED);
	since = fed_shared->postgrest_at;
	LWLockRelease(fed_shared->lock);
	return since != 0 && !TimestampDifferenceExceeds(since, now, RECONNECTING_MS);
}

/* After how many milliseconds the keys may be lost; 0: now. */
static long
time_to_doubt(TimestampTz now)
{
	FedSlot		slot;

	if (!fed_slots_read(MyDatabaseId, &slot) || slot.token_keys_read)
		return LOOK_INTERVAL_MS;
	return TimestampDifferenceMilliseconds(now, TimestampTzPlusMilliseconds(slot.token_at, Max(SILENCE_MS, 2 * slot.token_pause)));
}

/* Have PostgREST, if there is one, read the keys. */
static void
renew(MemoryContext context)
{
	FedExtension extension;
	ErrorData  *volatile error = NULL;

	PG_TRY();
	{
		if (fed_transaction_begin(&extension) == FED_EXTENSION_READY)
		{
			fed_calls_renew_token_keys();
			fed_transaction_commit();
		}
	}
	PG_CATCH();
	{
		error = fed_transaction_recover(context);
	}
	PG_END_TRY();

	if (error != NULL)
	{
		fed_slots_report_error(fed_error_text(error));
		ereport(LOG,
				(errcode(error->sqlerrcode),
				 errmsg("could not make PostgREST reload its keys: %s", error->message)));
	}
}

/*
 * fed_token_keys_supervise has PostgREST read its keys again if it may have lost them.
 *
 * Returns after how many milliseconds to call again. The given context is the
 * current one, and holds what is left behind.
 */
long
fed_token_keys_supervise(MemoryContext context)
{
	TimestampTz now = GetCurrentTimestamp();
	long		doubt = time_to_doubt(now);
	int			delay;

	if (doubt > 0)
	{
		renewed_at = 0;
		renew_delay = SILENCE_MS;
		return Min(doubt, LOOK_INTERVAL_MS);
	}
	delay = is_reconnecting(now) ? RECONNECTING_DELAY_MS : renew_delay;
	if (renewed_at == 0 || TimestampDifferenceExceeds(renewed_at, now, delay))
	{
		if (renewed_at != 0 && delay == renew_delay)
			delay = renew_delay = Min(2 * renew_delay, LOOK_INTERVAL_MS);
		renew(context);
		renewed_at = now;
	}
	return Max(TimestampDifferenceMilliseconds(now, TimestampTzPlusMilliseconds(renewed_at, delay)), 1);
}
