/*
 * transport_test.c
 *		How calls are repeated, whatever carries them.
 */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "server/sqlstate.h"
#include "server/transport.h"

static int	outages;				/* calls that fail before the next one succeeds */
static bool connected;

static bool
connect_always(FedTransport *t, FedError *err)
{
	(void) t;
	(void) err;
	connected = true;
	return true;
}

static bool
is_connected(FedTransport *t)
{
	(void) t;
	return connected;
}

static void
disconnect(FedTransport *t)
{
	(void) t;
	connected = false;
}

static const char *code;			/* of a server that answers, but not as it should; NULL: it is away */
static const char *words = "something is not there";
static bool dumb;				/* heartbeats fail as well, for as long */
static int	signs;					/* heartbeats that came */

static bool
refuse(FedError *err)
{
	return code == NULL ? fed_error_set(err, FED_ERR_CONNECTION, "the server is away")
		: fed_server_error(err, FED_ERR_SERVER, code, words, NULL, NULL);
}

static bool
find_workloads(FedTransport *t, const char *given, char **document, FedError *err)
{
	(void) t;
	if (outages-- > 0)
		return refuse(err);
	*document = strdup(strcmp(given, "1") == 0 ? "[{\"id\": 1, \"name\": \"x\"}, {\"id\": 7, \"name\": \"1\"}]" : "[{\"id\": 7, \"name\": \"w\"}]");
	return true;
}

static bool
heartbeat(FedTransport *t, const FedNamedCall *call, char **document, FedError *err)
{
	(void) t;
	(void) call;
	*document = NULL;
	signs++;
	return !dumb || outages < 0 || refuse(err);
}

static double borne;			/* seconds that a standby may be silent */

static bool
model_slice(FedTransport *t, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err)
{
	(void) at, (void) following, (void) out, (void) err;
	borne = t->bears;
	return true;
}

/* What an Island's call comes to with a server that fails so often, and whose heartbeat fails as well. */
static bool
is_borne(FedTransport *t, int calls, bool with_heartbeats, const char *sqlstate, const char *message)
{
	FedError	err = {0};
	int64_t		id;

	t->patience = FED_FOREVER;
	t->silence = 20;
	outages = calls;
	dumb = with_heartbeats;
	code = sqlstate;
	words = message;
	return fed_find_workload(t, "w", &id, NULL, &err);
}

static void
test_rebuilt(FedTransport *t)
{
	check(is_borne(t, 3, true, "42883", "function public.federated_next_task(uuid) does not exist"), "an Island waits while a dump is restored");
	check(is_borne(t, 2, true, "42704", "\"clinic\" is not an Island"), "until the server knows it again");
	check(is_borne(t, 2, true, "42501", "permission denied for function federated_next_task"), "with all privileges");
	check(is_borne(t, 1, false, "42883", "function federated.owed_round(bigint) does not exist"), "and calls again after an update");
	check(is_borne(t, 2, true, "54000", "database is not accepting commands"), "and when transaction ids are short");
	check(!is_borne(t, 1, false, "42883", "function public.federated_next_task(uuid, text) does not exist"),
		  "a function that stays unknown is none of these");
	check(!is_borne(t, 1, true, "42501", "Island \"clinic\" is suspended"), "nor is a suspension");
	check(!is_borne(t, 1, true, "42501", "\"clinic\" is not an Island"), "or the removal of an Island");
	check(!is_borne(t, 1, false, "42501", "permission denied"), "or a refusal of this call alone");
	strcpy(t->last_complaint, "permission denied");
	t->complained = -60;
	check(!is_borne(t, 1, true, "42501", "permission denied"), "or one that lasts");
	t->reached = false;
	check(!is_borne(t, 1, true, "42883", "function public.federated_next_task(uuid) does not exist"), "a server that never was one is not waited for");
}

int
main(void)
{
	static const FedTransportOps ops = {.connect = connect_always, .is_connected = is_connected, .disconnect = disconnect, .find_workloads = find_workloads,
	.named_call = heartbeat, .model_slice = model_slice};
	FedTransport standby = {.ops = &ops};
	FedTransport t = {.ops = &ops, .patience = FED_FOREVER};
	FedError	err = {0};
	int64_t		id = 0;
	FedBackoff	backoff = {0};
	double		wait = 0;

	outages = 2;
	check(fed_find_workload(&t, "w", &id, NULL, &err) && id == 7, "a call is repeated until the server is there");
	check(t.backoff.attempts == 0 && t.failing_since == 0, "after which the next outage begins with a short pause");
	check(signs == 0, "who is no Island gives no signs of life");
	t.silence = 20;
	outages = 2;
	check(fed_find_workload(&t, "w", &id, NULL, &err) && signs == 2, "an Island does between attempts: a call that failed gave none");
	t.models = &standby;
	check(fed_model_slice(&t, 1, FED_SECTION_VECTOR, 0, 0, FED_ENCODING_F32, NULL, &err) && borne == 20, "its standby may be silent for as long as its server");
	t.silence = 0;
	t.patience = 0;
	outages = 1;
	check(fed_find_workload(&t, "w", &id, NULL, &err), "without patience a kept connection that has died is replaced");
	outages = 2;
	check(!fed_find_workload(&t, "w", &id, NULL, &err) && err.kind == FED_ERR_CONNECTION, "and a new one is tried once");
	check(!fed_find_workload(&t, "1", &id, NULL, &err) && strcmp(err.hint, "use the id 7 for the workload with that name, or the name \"x\" for the workload with that id") == 0,
		  "a workload that is called like the id of another one takes its place nowhere");
	for (int i = 0; i < 20; i++)
		wait = fed_backoff_next(&backoff, 4);
	check(wait >= 2 && wait < 4, "pauses grow up to the longest");
	test_rebuilt(&t);
	return checks_done();
}
