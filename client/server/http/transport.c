/*
 * transport.c
 *		The calls as requests to PostgREST, over HTTPS.
 *
 * Functions of schema federated_api are at /rpc/NAME, its views at /NAME. A
 * function is called by a POST with its arguments in a JSON object; views and the
 * bytes of models are read by a GET.
 *
 * "Connected" means that the token has been read: a file that is written anew
 * while the server is away, or has refused the token, is taken in.
 */
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "server/http/download.h"
#include "server/http/resources.h"
#include "server/http/token.h"
#include "server/http/token_call.h"
#include "server/http/upload.h"

/* Seconds between two attempts to renew a token. */
#define RENEWAL_PAUSE 60.0

/* Seconds until the first look for a task after something was sent, and the factor by which each further pause is longer. */
#define FIRST_LOOK 0.1
#define LOOK_GROWTH 1.4

typedef struct FedHttpTransport
{
	FedHttpApi	api;
	double		poll;			/* longest pause between two looks for a task */
	double		pause;			/* the next one */
	double		next_renewal;	/* fed_now() */
	FedHttpDownload download;
	FedHttpUpload uploads[FED_SLICES_IN_FLIGHT];
} FedHttpTransport;

static bool
http_connect(FedTransport *base, FedError *err)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	t->api.token = fed_token_read(t->api.token_file, err);
	return t->api.token != NULL;
}

static bool
http_is_connected(FedTransport *base)
{
	return ((FedHttpApi *) base)->token != NULL;
}

static void
http_drop_slices(FedTransport *base)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	fed_http_close_ranges(&t->download);
	for (int i = 0; i < FED_SLICES_IN_FLIGHT; i++)
		fed_http_stream_close(&t->uploads[i].stream);
}

static void
http_disconnect(FedTransport *base)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	http_drop_slices(base);
	fed_http_disconnect(t->api.http);
	free(t->api.token);
	t->api.token = NULL;
}

static void
http_destroy(FedTransport *base)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	http_drop_slices(base);
	fed_http_close(t->api.http);
	free(t->api.token_file);
	free(t->api.token);
	free(t);
}

static bool
http_wait(FedTransport *base, double seconds, bool *announced, FedError *err)
{
	FedHttpTransport *t = (FedHttpTransport *) base;
	double		pause = fmin(t->pause, t->poll);

	*announced = true;
	t->pause = LOOK_GROWTH * pause;
	return fed_sleep(fmin(seconds, pause)) || fed_error_stopped(err);
}

/* What an Island sends is often all that a round waits for: there may soon be another task. */
static bool
http_named_call(FedTransport *base, const FedNamedCall *request, char **document, FedError *err)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	if (strcmp(request->function, "next_task") != 0 && strcmp(request->function, "heartbeat") != 0 &&
		strcmp(request->function, "session") != 0 && strcmp(request->function, "member_tasks") != 0 &&
		strcmp(request->function, "heartbeat_members") != 0)
		t->pause = FIRST_LOOK;
	return fed_api_post(base, request, document, err);
}

static void
http_keep_token(FedTransport *base)
{
	FedHttpTransport *t = (FedHttpTransport *) base;
	FedError	err;
	json_t	   *answer;

	if (t->api.token == NULL || fed_now() < t->next_renewal || !fed_token_is_half_over(t->api.token, time(NULL)))
		return;
	t->next_renewal = fed_now() + RENEWAL_PAUSE;
	/* Somebody else may have done it. */
	if (fed_api_reload_token(&t->api) && !fed_token_is_half_over(t->api.token, time(NULL)))
		return;
	if (fed_token_call(t->api.http, "/rpc/renew_token", "{}", t->api.token, t->api.token_file, &answer, &err))
	{
		char		expires_at[64];

		fed_api_reload_token(&t->api);
		fed_json_copy(answer, "expires_at", expires_at, sizeof(expires_at));
		fed_log_event("token_renewed", NULL, "renewed the token in %s; it is valid until %s", t->api.token_file, expires_at);
		json_decref(answer);
	}
	else if (err.kind != FED_ERR_STOPPED)
		fed_log_error("could not renew the token; will retry", &err);
}

static bool
http_send_slice(FedTransport *base, const FedOutgoing *slice, FedError *err)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	fed_http_close_ranges(&t->download);
	return fed_http_send_slice(base, t->uploads, slice, err);
}

static bool
http_slice_answer(FedTransport *base, const FedOutgoing *slice, char **document, FedError *err)
{
	return fed_http_slice_answer(((FedHttpTransport *) base)->uploads, slice, document, err);
}

static bool
http_model_slice(FedTransport *base, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err)
{
	return fed_http_model_slice(&((FedHttpTransport *) base)->download, at, following, out, err);
}

static bool
http_open_ranges(FedTransport *base, const FedSliceRange *ranges)
{
	return http_is_connected(base) && fed_http_open_ranges(&((FedHttpTransport *) base)->download, ranges);
}

static bool
http_bypass_cache(FedTransport *base)
{
	return fed_http_bypass_cache(&((FedHttpTransport *) base)->download);
}

static const FedTransportOps http_ops = {
	.connect = http_connect,
	.is_connected = http_is_connected,
	.disconnect = http_disconnect,
	.destroy = http_destroy,
	.wait = http_wait,
	.keep_token = http_keep_token,
	.bypass_cache = http_bypass_cache,
	.read_version = fed_http_read_version,
	.named_call = http_named_call,
	.put_slice = fed_http_put_slice,
	.send_slice = http_send_slice,
	.slice_answer = http_slice_answer,
	.drop_slices = http_drop_slices,
	.model_header = fed_http_model_header,
	.model_slice = http_model_slice,
	.open_ranges = http_open_ranges,
	.find_workloads = fed_http_find_workloads,
	.list_sessions = fed_http_list_sessions,
	.list_rows = fed_http_list_rows,
	.start_session = fed_http_start_session,
};

FedTransport *
fed_transport_http(const FedHttpServer *server, const char *token_file, double poll)
{
	FedHttpTransport *t = calloc(1, sizeof(*t));

	if (t == NULL)
		return NULL;
	t->api.base.ops = &http_ops;
	t->download = (FedHttpDownload) {&t->api.base, .suspect = FED_SOURCE_SLICES};
	t->poll = poll;
	t->pause = poll;
	t->api.http = fed_http_open(server);
	t->api.token_file = strdup(token_file);
	if (t->api.http != NULL && t->api.token_file != NULL)
		return &t->api.base;
	http_destroy(&t->api.base);
	return NULL;
}
