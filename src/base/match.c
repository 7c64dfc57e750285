/*
 * match.c
 *		What a creator asks of Islands, matched with what they state, within a limit of time.
 *
 * A JSON path can compare every value with every other, several times over. It
 * is evaluated in the worker that all sessions share.
 */
#include "postgres.h"

#include "base/compat.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "storage/latch.h"
#include "utils/fmgrprotos.h"
#include "utils/timeout.h"

PG_FUNCTION_INFO_V1(federated_match_in_time);

static volatile sig_atomic_t out_of_time = false;

/* In a signal handler: what runs ends at its next check for interrupts. */
static void
cancel_match(void)
{
	out_of_time = true;
	QueryCancelPending = true;
	InterruptPending = true;
	SetLatch(MyLatch);
}

static TimeoutId
match_timeout(void)
{
	static TimeoutId id = MAX_TIMEOUTS;

	if (id == MAX_TIMEOUTS)
		id = RegisterTimeout(USER_TIMEOUT, cancel_match);
	return id;
}

static void
refuse_if_late(int limit)
{
	if (!out_of_time)
		return;
	QueryCancelPending = false;
	ereport(ERROR,
			(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
			 errmsg("the predicate took longer than %d ms to evaluate", limit)));
}

/* jsonb_path_match(capabilities, predicate, '{}', true) */
static Datum
match(FunctionCallInfo outer, bool *isnull)
{
	LOCAL_FCINFO(inner, 4);
	Datum		result;

	InitFunctionCallInfoData(*inner, NULL, 4, InvalidOid, NULL, NULL);
	inner->args[0] = outer->args[0];
	inner->args[1] = outer->args[1];
	inner->args[2] = (NullableDatum) {DirectFunctionCall1(jsonb_in, CStringGetDatum("{}")), false};
	inner->args[3] = (NullableDatum) {BoolGetDatum(true), false};
	result = jsonb_path_match(inner);
	*isnull = inner->isnull;
	return result;
}

/*
 * federated.match_in_time(capabilities jsonb, predicate jsonpath, milliseconds integer) returns boolean
 */
Datum
federated_match_in_time(PG_FUNCTION_ARGS)
{
	const int	limit = PG_GETARG_INT32(2);
	const TimeoutId timeout = match_timeout();
	MemoryContext context = CurrentMemoryContext;
	Datum		result;
	bool		isnull;

	out_of_time = false;
	enable_timeout_after(timeout, limit);
	PG_TRY();
	{
		result = match(fcinfo, &isnull);
	}
	PG_CATCH();
	{
		disable_timeout(timeout, false);
		if (out_of_time)
		{
			MemoryContextSwitchTo(context);
			FlushErrorState();
			refuse_if_late(limit);
		}
		PG_RE_THROW();
	}
	PG_END_TRY();
	disable_timeout(timeout, false);
	refuse_if_late(limit);

	if (isnull)
		PG_RETURN_NULL();
	PG_RETURN_DATUM(result);
}
