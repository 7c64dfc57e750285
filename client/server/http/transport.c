/*
 * transport.c
 *		The calls as requests to PostgREST, over HTTPS.
 *
 * Functions of schema federated_api are at /rpc/NAME, its views at /NAME. A
 * function is called by a POST with its arguments in a JSON object; views and the
 * bytes of models are read by a GET. Slices travel as they are, their arguments in
 * headers. A model of several slices is downloaded as one stream, if nginx has a
 * cache for that, and otherwise slice by slice.
 *
 * "Connected" means that the token has been read: a file that is written anew
 * while the server is away, or has refused the token, is taken in.
 */
#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "common/json.h"
#include "common/log.h"
#include "common/stop.h"
#include "common/text.h"
#include "server/http/error.h"
#include "server/http/stream.h"
#include "server/http/token.h"
#include "server/http/token_call.h"
#include "server/transport.h"
#include "server/http/url.h"

#define MAX_DOCUMENT ((size_t) 64 << 20)
#define MAX_SLICE ((size_t) 2 << 20)

/* Seconds between two attempts to renew a token. */
#define RENEWAL_PAUSE 60.0

/* Seconds until the first look for a task after something was sent, and the factor by which each further pause is longer. */
#define FIRST_LOOK 0.1
#define LOOK_GROWTH 1.4

/* A download of more slices than this gains more from HTTP/1.1 than it loses by opening a connection. */
#define BULK_SLICES 32

/* Seconds for which models are fetched slice by slice after a stream was refused or damaged. */
#define STREAM_PAUSE 300.0

/* A slice that has been sent, and whose answer has not been taken. */
typedef struct Upload
{
	FedHttpStream *stream;		/* NULL: none */
	uint64_t	slice;
} Upload;

typedef struct FedHttpTransport
{
	FedTransport base;
	FedHttp    *http;
	char	   *token_file;
	char	   *token;			/* NULL: to be read */
	double		poll;			/* longest pause between two looks for a task */
	double		pause;			/* the next one */
	double		next_renewal;	/* fed_now() */
	FedHttpStream *download;	/* NULL: none */
	FedSlicePosition position;	/* of the slice that it delivers next */
	double		stream_again;	/* fed_now() before which no download is streamed */
	Upload		uploads[FED_SLICES_IN_FLIGHT];
} FedHttpTransport;

/* requests */

/* Whether the file holds another token by now; it is taken over. */
static bool
take_other_token(FedHttpTransport *t)
{
	char	   *token = fed_token_read(t->token_file, NULL);
	bool		other = token != NULL && strcmp(token, t->token) != 0;

	if (other)
	{
		free(t->token);
		t->token = token;
	}
	else
		free(token);
	return other;
}

/* Any answer, whatever its status. */
static bool
exchange(FedTransport *base, FedHttpRequest *request, FedHttpAnswer *out, FedError *err)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	request->token = t->token;
	request->member = base->member;
	fed_http_bear(t->http, base->bears);
	if (!fed_http_call(t->http, request, out, err))
		return false;
	if (out->status != 401 || !take_other_token(t))
		return true;
	free(out->body);
	request->token = t->token;
	return fed_http_call(t->http, request, out, err);
}

/* A good answer, or, if verdicts are expected, a rejection, which is one too. */
static bool
is_good(const FedHttpAnswer *answer, bool verdict, FedError *err)
{
	return (answer->status / 100 == 2 && !fed_http_is_page(answer)) || (verdict && fed_http_is_rejection(answer)) ||
		fed_http_error(answer, err);
}

static bool
call(FedTransport *base, FedHttpRequest *request, bool verdict, FedHttpAnswer *out, FedError *err)
{
	if (!exchange(base, request, out, err))
		return false;
	if (is_good(out, verdict, err))
		return true;
	free(out->body);
	return false;
}

/* A GET, or a POST if there are arguments. */
static FedHttpRequest
json_request(const char *path, const char *body)
{
	return (FedHttpRequest) {.path = path, .type = body == NULL ? NULL : FED_HTTP_JSON, .body = body,
		.len = body == NULL ? 0 : strlen(body), .accept = FED_HTTP_JSON, .max_bytes = MAX_DOCUMENT};
}

/* A rejection is an answer, too. */
static bool
post(FedTransport *base, const FedNamedCall *named, char **document, FedError *err)
{
	char	   *body = fed_http_arguments(named, err);
	char		path[96];
	FedHttpRequest request;
	FedHttpAnswer answer;
	bool		ok;

	*document = NULL;
	if (body == NULL)
		return false;
	snprintf(path, sizeof(path), "/rpc/%s", named->function);
	request = json_request(path, body);
	request.once = named->once;
	ok = call(base, &request, true, &answer, err);
	if (ok)
		*document = answer.body;
	free(body);
	return ok;
}

static bool
get_document(FedTransport *base, const char *path, char **document, FedError *err)
{
	FedHttpRequest request = json_request(path, NULL);
	FedHttpAnswer answer;
	bool		ok = call(base, &request, false, &answer, err);

	*document = ok ? answer.body : NULL;
	return ok;
}

static bool
get_bytes(FedTransport *base, const char *path, size_t max_bytes, FedBytes *out, FedError *err)
{
	FedHttpRequest request = {.path = path, .accept = FED_HTTP_BYTES, .max_bytes = max_bytes};
	FedHttpAnswer answer;

	if (!call(base, &request, false, &answer, err))
		return false;
	out->data = (const uint8_t *) answer.body;
	out->len = answer.len;
	out->release = free;
	out->owner = answer.body;
	return true;
}

/* answers */

/* Any JSON value; the text is freed. NULL, and err filled, if it is none. */
static json_t *
parse_value(char *document, FedError *err)
{
	json_t	   *value = fed_json_value(document, "the coordinator's response", FED_ERR_PROTOCOL, err);

	free(document);
	return value;
}

/* Whether a parsed value, NULL if that has failed already, is a list. */
static bool
is_list(const json_t *value, FedError *err)
{
	return json_is_array(value) ||
		(value != NULL && fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response is not a list"));
}

/* connection */

static bool
http_connect(FedTransport *base, FedError *err)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	t->token = fed_token_read(t->token_file, err);
	return t->token != NULL;
}

static bool
http_is_connected(FedTransport *base)
{
	return ((FedHttpTransport *) base)->token != NULL;
}

static void
http_drop_slices(FedTransport *base)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	fed_http_stream_close(&t->download);
	for (int i = 0; i < FED_SLICES_IN_FLIGHT; i++)
		fed_http_stream_close(&t->uploads[i].stream);
}

static void
http_disconnect(FedTransport *base)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	http_drop_slices(base);
	fed_http_disconnect(t->http);
	free(t->token);
	t->token = NULL;
}

static void
http_destroy(FedTransport *base)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	http_drop_slices(base);
	fed_http_close(t->http);
	free(t->token_file);
	free(t->token);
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
	return post(base, request, document, err);
}

static void
http_keep_token(FedTransport *base)
{
	FedHttpTransport *t = (FedHttpTransport *) base;
	FedError	err;
	json_t	   *answer;

	if (t->token == NULL || fed_now() < t->next_renewal || !fed_token_is_half_over(t->token, time(NULL)))
		return;
	t->next_renewal = fed_now() + RENEWAL_PAUSE;
	/* Somebody else may have done it. */
	if (take_other_token(t) && !fed_token_is_half_over(t->token, time(NULL)))
		return;
	if (fed_token_call(t->http, "/rpc/renew_token", "{}", t->token, t->token_file, &answer, &err))
	{
		char		expires_at[64];

		take_other_token(t);
		fed_json_copy(answer, "expires_at", expires_at, sizeof(expires_at));
		fed_log_event("token_renewed", NULL, "renewed the token in %s; it is valid until %s", t->token_file, expires_at);
		json_decref(answer);
	}
	else if (err.kind != FED_ERR_STOPPED)
		fed_log_error("could not renew the token; will retry", &err);
}

/* slices and headers */

/* The request that uploads a slice, and the headers in which its arguments are sent. */
typedef struct SliceRequest
{
	FedHttpRequest http;
	char		owner[64];
	char		slice[64];
	char		digest[FED_SHA256_HEX + 32];
	char		section[64];
} SliceRequest;

static FedHttpRequest *
slice_request(const FedOutgoing *slice, SliceRequest *r)
{
	snprintf(r->owner, sizeof(r->owner), "X-Federated-%s: %" PRId64, slice->of_model ? "Version" : "Update", slice->id);
	snprintf(r->slice, sizeof(r->slice), "X-Federated-Slice: %" PRIu64, slice->slice);
	snprintf(r->section, sizeof(r->section), "X-Federated-Section: %s", fed_section_name(slice->section));
	strcpy(r->digest, "X-Federated-Digest: ");
	fed_hex_encode(slice->hash, FED_SHA256_BYTES, r->digest + strlen(r->digest));
	r->http = (FedHttpRequest) {.path = slice->of_model ? "/rpc/put_model_slice" : "/rpc/put_slice",
		.headers = {r->owner, r->slice, r->digest, slice->of_model ? r->section : NULL}, .type = FED_HTTP_BYTES,
	.body = slice->data, .len = slice->len, .accept = FED_HTTP_JSON, .max_bytes = MAX_DOCUMENT};
	return &r->http;
}

static bool
http_put_slice(FedTransport *base, const FedOutgoing *slice, char **document, FedError *err)
{
	SliceRequest request;
	FedHttpAnswer answer;

	if (!call(base, slice_request(slice, &request), !slice->of_model, &answer, err))
		return false;
	*document = answer.body;
	return true;
}

static FedHttpStream *
open_stream(FedHttpTransport *t, FedHttpRequest *request, FedError *err)
{
	request->token = t->token;
	request->member = t->base.member;
	fed_http_bear(t->http, t->base.bears);
	return fed_http_stream_open(t->http, request, err);
}

/*
 * Bodies are written one after the other. If they shared the link, all would end
 * at the same moment, and the link would be idle while their answers are awaited.
 */
static bool
http_send_slice(FedTransport *base, const FedOutgoing *slice, FedError *err)
{
	FedHttpTransport *t = (FedHttpTransport *) base;
	Upload	   *upload = t->uploads;
	SliceRequest request;

	fed_http_stream_close(&t->download);
	while (upload->stream != NULL && upload < t->uploads + FED_SLICES_IN_FLIGHT - 1)
		upload++;
	fed_http_stream_close(&upload->stream);
	*upload = (Upload) {open_stream(t, slice_request(slice, &request), err), slice->slice};
	return upload->stream != NULL && fed_http_stream_flush(upload->stream, err);
}

static bool
http_slice_answer(FedTransport *base, const FedOutgoing *slice, char **document, FedError *err)
{
	FedHttpTransport *t = (FedHttpTransport *) base;
	FedHttpAnswer answer;
	bool		ok;

	for (Upload *upload = t->uploads; upload < t->uploads + FED_SLICES_IN_FLIGHT; upload++)
	{
		if (upload->stream == NULL || upload->slice != slice->slice)
			continue;
		ok = fed_http_stream_read(upload->stream, SIZE_MAX, &answer, err) && is_good(&answer, !slice->of_model, err) &&
			((*document = strdup(answer.body)) != NULL || fed_error_memory(err));
		fed_http_stream_close(&upload->stream);
		return ok;
	}
	return fed_slice_lost(slice, err);
}

static bool
http_model_header(FedTransport *base, int64_t version_id, FedBytes *out, FedError *err)
{
	char		path[96];

	snprintf(path, sizeof(path), "/rpc/model_header?version_id=%" PRId64, version_id);
	return get_bytes(base, path, FED_MODEL_MAX_HEADER, out, err);
}

static bool
get_slice(FedTransport *base, const FedSlicePosition *at, FedBytes *out, FedError *err)
{
	char		path[160];

	snprintf(path, sizeof(path), "/rpc/model_slice?version_id=%" PRId64 "&slice=%" PRIu64 "&section=%s&encoding=%s",
			 at->version_id, at->slice, fed_section_name(at->section), fed_encoding_name(at->encoding));
	return get_bytes(base, path, MAX_SLICE, out, err);
}

/*
 * The cache may be damaged, and only the float32 weights have a digest that would
 * show it. Any other stream has the SHA-256 of each slice after it.
 */
static size_t
hash_bytes(const FedSlicePosition *at)
{
	return at->section == FED_SECTION_VECTOR && at->encoding == FED_ENCODING_F32 ? 0 : FED_SHA256_BYTES;
}

/* Of a whole slice in a stream. */
static size_t
streamed_bytes(const FedSlicePosition *at)
{
	size_t		bytes = FED_SLICE_BYTES;

	(void) fed_encoded_length(at->encoding, FED_SLICE_VALUES, &bytes);
	return bytes + hash_bytes(at);
}

static bool
open_download(FedHttpTransport *t, const FedSlicePosition *at, uint64_t following, FedError *err)
{
	char		path[160];
	char		range[64];
	FedHttpRequest request = {.path = path, .headers = {at->slice > 0 ? range : NULL}, .accept = FED_HTTP_BYTES, .max_bytes = MAX_DOCUMENT,
	.bulk = following >= BULK_SLICES};

	snprintf(path, sizeof(path), "/rpc/model_data?version_id=%" PRId64 "&section=%s&encoding=%s%s", at->version_id,
			 fed_section_name(at->section), fed_encoding_name(at->encoding), hash_bytes(at) > 0 ? "&hashes=true" : "");
	snprintf(range, sizeof(range), "Range: bytes=%" PRIu64 "-", at->slice * streamed_bytes(at));
	fed_http_stream_close(&t->download);
	t->download = open_stream(t, &request, err);
	t->position = *at;
	return t->download != NULL;
}

/* The next slice of the download, in the stream's own buffer. */
static bool
read_download(FedHttpTransport *t, FedHttpAnswer *answer, FedBytes *out, FedError *err)
{
	if (!fed_http_stream_read(t->download, streamed_bytes(&t->position), answer, err) || !is_good(answer, false, err))
	{
		fed_http_stream_close(&t->download);
		return false;
	}
	t->position.slice++;
	*out = (FedBytes) {(const uint8_t *) answer->body, answer->len};
	return true;
}

/* Whether single slices might work where a stream did not: with an older server or nginx configuration, or a full cache disk. */
static bool
slices_may_work(const FedHttpAnswer *answer)
{
	return answer->aborted || (answer->status != 0 && answer->status != 429 && (answer->status < 502 || answer->status > 504));
}

/* The next slice of the stream if it has one, or else a single slice. *streamed tells which. */
static bool
receive_slice(FedHttpTransport *t, const FedSlicePosition *at, uint64_t following, FedBytes *out, bool *streamed, FedError *err)
{
	FedHttpAnswer answer;

	*streamed = t->download != NULL && fed_same_position(&t->position, at);
	if (*streamed)
		return read_download(t, &answer, out, err);
	if (following == 0 || fed_now() < t->stream_again)
		return get_slice(&t->base, at, out, err);
	if (!open_download(t, at, following, err))
		return false;
	if (read_download(t, &answer, out, err))
		*streamed = at->slice == 0 || answer.status == 206; /* a proxy may ignore the range */
	else if (!slices_may_work(&answer))
		return false;
	if (*streamed)
		return true;
	fed_http_stream_close(&t->download);
	if (!get_slice(&t->base, at, out, err))
		return false;
	/* After 401 the slice has been fetched with a new token, which will do for a stream too. */
	if (answer.status != 401)
		t->stream_again = fed_now() + STREAM_PAUSE;
	return true;
}

static bool
http_bypass_cache(FedTransport *base)
{
	FedHttpTransport *t = (FedHttpTransport *) base;

	if (t->download == NULL)
		return false;
	fed_log_warning("the model in the coordinator's cache is damaged; downloading it without the cache, which is slower."
					" The coordinator's administrator should delete the files in nginx's directory federated-models");
	fed_http_stream_close(&t->download);
	t->stream_again = fed_now() + STREAM_PAUSE;
	return true;
}

/* Removes the hash from the end of a slice; false if it does not match. */
static bool
strip_hash(FedBytes *slice)
{
	uint8_t		hash[FED_SHA256_BYTES];

	if (slice->len < sizeof(hash))
		return false;
	slice->len -= sizeof(hash);
	return fed_sha256(slice->data, slice->len, hash) && memcmp(hash, slice->data + slice->len, sizeof(hash)) == 0;
}

static bool
http_model_slice(FedTransport *base, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err)
{
	bool		streamed;

	if (!receive_slice((FedHttpTransport *) base, at, following, out, &streamed, err))
		return false;
	if (!streamed || hash_bytes(at) == 0 || strip_hash(out))
		return true;
	*out = (FedBytes) {0};
	(void) http_bypass_cache(base);
	return get_slice(base, at, out, err);
}

/* views, and a function with another name */

/* Adds the workload whose column has that value to a list, if there is one. */
static bool
add_workload(FedTransport *base, const char *column, const char *value, json_t *list, FedError *err)
{
	char	   *escaped = fed_url_escape(value);
	char	   *path = NULL;
	char	   *document;
	json_t	   *rows;
	bool		ok;

	if (escaped == NULL || asprintf(&path, "/workloads?select=id,name&%s=eq.%s", column, escaped) < 0)
	{
		free(escaped);
		return fed_error_memory(err);
	}
	ok = get_document(base, path, &document, err);
	free(path);
	free(escaped);
	if (!ok)
		return false;
	rows = parse_value(document, err);
	ok = is_list(rows, err) && (json_array_extend(list, rows) == 0 || fed_error_memory(err));
	json_decref(rows);
	return ok;
}

/* A number that PostgreSQL would write just so, and that bigint can hold. */
static bool
is_id(const char *text)
{
	size_t		digits = strspn(text, "0123456789");

	return digits > 0 && digits <= 18 && text[digits] == '\0' && text[0] != '0';
}

/* Whether the first workload of a list has this id: older releases let a name be a number. */
static bool
begins_with(const json_t *list, const char *id)
{
	int64_t		first;

	return fed_json_int(json_array_get(list, 0), "id", &first) && first == strtoll(id, NULL, 10);
}

static bool
http_find_workloads(FedTransport *base, const char *given, char **document, FedError *err)
{
	json_t	   *list = json_array();
	bool		ok = (list != NULL || fed_error_memory(err)) && add_workload(base, "name", given, list, err) &&
		(!is_id(given) || begins_with(list, given) || add_workload(base, "id", given, list, err));

	*document = ok ? json_dumps(list, JSON_COMPACT) : NULL;
	json_decref(list);
	return *document != NULL || (ok && fed_error_memory(err));
}

static bool
http_list_sessions(FedTransport *base, char **document, FedError *err)
{
	json_t	   *list;
	bool		ok = get_document(base, "/sessions?order=created_at.desc", document, err);

	if (!ok)
		return false;
	list = fed_json_value(*document, "the coordinator's response", FED_ERR_PROTOCOL, err);
	ok = is_list(list, err);
	json_decref(list);
	if (!ok)
	{
		free(*document);
		*document = NULL;
	}
	return ok;
}

/* The size of a page is a setting of the server, so only an empty page is known to be the last. */
static bool
http_list_rows(FedTransport *base, const FedListing *listing, json_t **rows, FedError *err)
{
	char		filter[64] = "";
	bool		ok = (*rows = json_array()) != NULL || fed_error_memory(err);
	bool		more = true;

	if (listing->workload_id != 0)
		snprintf(filter, sizeof(filter), "&workload_id=%s%" PRId64, listing->is_function ? "" : "eq.", listing->workload_id);
	while (ok && more)
	{
		char		path[512];
		char	   *document;
		json_t	   *page = NULL;

		snprintf(path, sizeof(path), "/%s%s?select=%s&order=%s&offset=%zu%s", listing->is_function ? "rpc/" : "", listing->source,
				 listing->columns == NULL ? "*" : listing->columns, listing->order, json_array_size(*rows), filter);
		ok = get_document(base, path, &document, err) && is_list(page = parse_value(document, err), err) &&
			(json_array_extend(*rows, page) == 0 || fed_error_memory(err));
		more = json_array_size(page) > 0;
		json_decref(page);
	}
	if (!ok)
		json_decref(*rows);
	return ok;
}

/* The function returns the id, its endpoint, of another name, a document. */
/* PostgREST drops the warnings of a call. The session document repeats those that need action. */
static void
pass_on_notices(const FedTransport *t, const json_t *notices)
{
	for (size_t i = 0; t->heard != NULL && i < json_array_size(notices); i++)
	{
		const char *notice = json_string_value(json_array_get(notices, i));
		char		line[2000];

		if (notice == NULL)
			continue;
		snprintf(line, sizeof(line) - 1, "NOTICE:  %s", notice);
		fed_text_clean(line);
		t->heard(strcat(line, "\n"));
	}
}

static bool
http_start_session(FedTransport *base, const FedNamedCall *start, char **id, FedError *err)
{
	FedNamedCall create = *start;
	char	   *document;
	json_t	   *session;

	*id = NULL;
	create.function = "create_session";
	if (!post(base, &create, &document, err) || (session = parse_value(document, err)) == NULL)
		return false;
	if (fed_json_text(session, "id") == NULL)
		fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator's response does not contain the session's id");
	else if ((*id = strdup(fed_json_text(session, "id"))) == NULL)
		fed_error_memory(err);
	pass_on_notices(base, json_object_get(session, "notices"));
	json_decref(session);
	return *id != NULL;
}

static const FedTransportOps http_ops = {
	.connect = http_connect,
	.is_connected = http_is_connected,
	.disconnect = http_disconnect,
	.destroy = http_destroy,
	.wait = http_wait,
	.keep_token = http_keep_token,
	.bypass_cache = http_bypass_cache,
	.named_call = http_named_call,
	.put_slice = http_put_slice,
	.send_slice = http_send_slice,
	.slice_answer = http_slice_answer,
	.drop_slices = http_drop_slices,
	.model_header = http_model_header,
	.model_slice = http_model_slice,
	.find_workloads = http_find_workloads,
	.list_sessions = http_list_sessions,
	.list_rows = http_list_rows,
	.start_session = http_start_session,
};

FedTransport *
fed_transport_http(const FedHttpServer *server, const char *token_file, double poll)
{
	FedHttpTransport *t = calloc(1, sizeof(*t));

	if (t == NULL)
		return NULL;
	t->base.ops = &http_ops;
	t->poll = poll;
	t->pause = poll;
	t->http = fed_http_open(server);
	t->token_file = strdup(token_file);
	if (t->http != NULL && t->token_file != NULL)
		return &t->base;
	http_destroy(&t->base);
	return NULL;
}
