/*
 * calls.c
 *		The SQL functions that the worker calls, as C functions.
 *
 * The state machine is SQL; the worker knows nothing of it but these
 * names. All run inside a transaction with SPI connected and a snapshot set,
 * and raise what the SQL function raises.
 */
#include "postgres.h"

#include "base/compat.h"
#include "base/statement.h"
#include "catalog/pg_type.h"
#include "utils/builtins.h"
#include "utils/timestamp.h"
#include "worker/calls.h"

typedef enum Call
{
	MIGRATE_RESTORED,
	WORKER_START,
	WORKER_SEEN,
	AGENDA,
	BEGIN_STEP,
	END_STEP,
	ADVANCE,
	RECORD_FAILURE,
	MAINTAIN,
	AGGREGATE_CHUNK,
	NEXT_WEBHOOK,
	RENEW_TOKEN_KEYS,
} Call;

#define N_CALLS (RENEW_TOKEN_KEYS + 1)

static FedStatement calls[N_CALLS] = {
	[MIGRATE_RESTORED] = {.sql = "SELECT federated.migrate_restored()"},
	[WORKER_START] = {.sql = "SELECT federated.worker_start()"},
	[WORKER_SEEN] = {.sql = "SELECT federated.worker_seen()"},
	[AGENDA] = {.sql = "SELECT session_id, due_at FROM federated.agenda()"},
	[BEGIN_STEP] = {.sql = "SELECT federated.begin_step($1)", .n_args = 1, .types = {UUIDOID}},
	[END_STEP] = {.sql = "SELECT federated.end_step()"},
	[ADVANCE] = {.sql = "SELECT federated.advance($1)", .n_args = 1, .types = {UUIDOID}},
	[RECORD_FAILURE] = {.sql = "SELECT federated.record_failure($1, $2, $3)", .n_args = 3, .types = {UUIDOID, TEXTOID, TEXTOID}},
	[MAINTAIN] = {.sql = "SELECT federated.maintain()"},
	[AGGREGATE_CHUNK] = {.sql = "SELECT federated.aggregate_chunk($1)", .n_args = 1, .types = {INT8OID}},
	[NEXT_WEBHOOK] = {.sql = "SELECT federated.next_webhook()"},
	[RENEW_TOKEN_KEYS] = {.sql = "SELECT federated.renew_token_keys()"},
};

/* Run one call; its rows are in SPI_tuptable. */
static void
execute(Call call, Datum *args)
{
	fed_statement_run(&calls[call], args, NULL, false);
}

/* The value of the first column of a row of the last call. */
static Datum
fetch(uint64 row, bool *isnull)
{
	return SPI_getbinval(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 1, isnull);
}

/* fed_calls_worker_start says that a worker begins to drive this database. */
void
fed_calls_worker_start(void)
{
	execute(WORKER_START, NULL);
}

/* fed_calls_worker_seen stamps the time at which a worker was at work. */
void
fed_calls_worker_seen(void)
{
	execute(WORKER_SEEN, NULL);
}

/*
 * fed_calls_agenda finds the sessions that have something to do now, and when
 * the next one has: *active is false if there is none.
 *
 * Returns their number; *sessions is palloc'd in the given context.
 */
int
fed_calls_agenda(MemoryContext context, pg_uuid_t **sessions, bool *active, TimestampTz *next_due)
{
	uint64		n_rows;
	int			n_sessions = 0;

	execute(AGENDA, NULL);
	n_rows = SPI_processed;
	*active = false;
	*sessions = MemoryContextAlloc(context, mul_size(Max(n_rows, 1), sizeof(pg_uuid_t)));
	for (uint64 row = 0; row < n_rows; row++)
	{
		bool		is_last;
		bool		isnull;
		Datum		session = fetch(row, &is_last);
		Datum		due_at = SPI_getbinval(SPI_tuptable->vals[row], SPI_tuptable->tupdesc, 2, &isnull);

		if (!is_last)
			(*sessions)[n_sessions++] = *DatumGetUUIDP(session);
		else if (!isnull)
		{
			*active = true;
			*next_due = DatumGetTimestampTz(due_at);
		}
	}
	return n_sessions;
}

/* fed_calls_next_webhook says when the next is to be sent; false when there is none. */
bool
fed_calls_next_webhook(TimestampTz *when)
{
	bool		isnull;
	Datum		value;

	execute(NEXT_WEBHOOK, NULL);
	value = fetch(0, &isnull);
	*when = isnull ? 0 : DatumGetTimestampTz(value);
	return !isnull;
}

/* fed_calls_renew_token_keys has PostgREST read the keys for tokens again. */
void
fed_calls_renew_token_keys(void)
{
	execute(RENEW_TOKEN_KEYS, NULL);
}

/* fed_calls_begin_step notes on disk that a step is taken; false: leave the session for now. */
bool
fed_calls_begin_step(const pg_uuid_t *session)
{
	Datum		args[1];
	bool		isnull;

	args[0] = UUIDPGetDatum(session);
	execute(BEGIN_STEP, args);
	return DatumGetBool(fetch(0, &isnull));
}

/* fed_calls_end_step takes that note back, with what the transaction does. */
void
fed_calls_end_step(void)
{
	execute(END_STEP, NULL);
}

/* fed_calls_advance does one step of a session; false if none was due. */
bool
fed_calls_advance(const pg_uuid_t *session)
{
	Datum		args[1];
	bool		isnull;

	args[0] = UUIDPGetDatum(session);
	execute(ADVANCE, args);
	(void) fetch(0, &isnull);
	return !isnull;
}

/* fed_calls_record_failure has the session wait before it is due again. */
void
fed_calls_record_failure(const pg_uuid_t *session,
						 const char *sqlstate, const char *message)
{
	Datum		args[3];

	args[0] = UUIDPGetDatum(session);
	args[1] = CStringGetTextDatum(sqlstate);
	args[2] = CStringGetTextDatum(message);
	execute(RECORD_FAILURE, args);
}

/* fed_calls_migrate_restored migrates the rows of a dump; true if they still wait for that. */
bool
fed_calls_migrate_restored(void)
{
	bool		isnull;

	execute(MIGRATE_RESTORED, NULL);
	return DatumGetBool(fetch(0, &isnull));
}

/* fed_calls_maintain cleans up; returns how much is left for another time. */
int
fed_calls_maintain(void)
{
	bool		isnull;
	Datum		value;

	execute(MAINTAIN, NULL);
	value = fetch(0, &isnull);
	return isnull ? 0 : DatumGetInt32(value);
}

/* fed_calls_aggregate_chunk makes a part of a round's result; false if none is left. */
bool
fed_calls_aggregate_chunk(int64 round_id)
{
	Datum		args[1];
	bool		isnull;

	args[0] = Int64GetDatum(round_id);
	execute(AGGREGATE_CHUNK, args);
	return DatumGetBool(fetch(0, &isnull));
}
