/*
 * call.c
 *		One request over HTTP: sent, waited for, its answer collected.
 *
 * The requests of a FedHttp share their connections, which are kept open.
 * Proxies are libcurl's business: HTTPS_PROXY and NO_PROXY. Redirects are not
 * followed: a token goes to the server that it was meant for, or nowhere.
 */
#include "server/http/call.h"

#include <math.h>
#include <netdb.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>

#include "common/stop.h"
#include "server/http/proxy.h"
#include "server/http/transfer.h"
#include "server/http/url.h"

#define CONNECT_SECONDS 10L
/*
 * Longer than nginx waits for an ordinary answer and than the database works on
 * a request by default: their words for it come first.
 */
#define STALLED_SECONDS 130L

static char *
copy_or_null(const char *text)
{
	return text == NULL ? NULL : strdup(text);
}

/* libcurl's command honours these, the library does not. */
static const char *
ca_file_of_environment(void)
{
	const char *file = getenv("CURL_CA_BUNDLE");

	if (file == NULL || file[0] == '\0')
		file = getenv("SSL_CERT_FILE");
	return file == NULL || file[0] == '\0' ? NULL : file;
}

FedHttp *
fed_http_open(const FedHttpServer *server)
{
	const char *ca_file = server->ca_file != NULL ? server->ca_file : ca_file_of_environment();
	FedHttp    *http = calloc(1, sizeof(*http));

	if (http == NULL)
		return NULL;
	http->url = strdup(server->url);
	http->ca_file = copy_or_null(ca_file);
	http->insecure = server->insecure;
	http->local = fed_url_is_local(server->url);
	if (http->url == NULL || (ca_file != NULL && http->ca_file == NULL))
	{
		fed_http_close(http);
		return NULL;
	}
	for (size_t len = strlen(http->url); len > 0 && http->url[len - 1] == '/'; len--)
		http->url[len - 1] = '\0';
	return http;
}

void
fed_http_disconnect(FedHttp *http)
{
	curl_easy_cleanup(http->curl);
	curl_multi_cleanup(http->multi);
	curl_share_cleanup(http->connections);
	http->curl = NULL;
	http->multi = NULL;
	http->connections = NULL;
}

void
fed_http_bear(FedHttp *http, double silence)
{
	http->silence = silence;
}

void
fed_http_close(FedHttp *http)
{
	if (http == NULL)
		return;
	fed_http_disconnect(http);
	free(http->url);
	free(http->ca_file);
	free(http);
}

static bool
make_room(FedHttpBody *c, size_t more)
{
	size_t		size = c->size == 0 ? 4096 : c->size;
	char	   *data;

	if (more > c->max - c->len)
	{
		c->too_long = true;
		return false;
	}
	while (size < c->len + more + 1)
		size *= 2;
	if (size == c->size)
		return true;
	data = realloc(c->data, size);
	if (data == NULL)
		return false;
	c->data = data;
	c->size = size;
	return true;
}

static size_t
collect(char *data, size_t unit, size_t n, void *arg)
{
	FedHttpBody *c = arg;

	(void) unit;				/* always 1 */
	if (!make_room(c, n))
		return 0;				/* an error, as n is more */
	memcpy(c->data + c->len, data, n);
	c->len += n;
	c->data[c->len] = '\0';
	return n;
}

/* Called about once a second, and when a signal ends the waiting. */
static int
look_up(void *arg, curl_off_t down_total, curl_off_t down, curl_off_t up_total, curl_off_t up)
{
	(void) arg;
	(void) down_total;
	(void) down;
	(void) up_total;
	(void) up;
	return fed_stop_requested();
}

static bool
append(struct curl_slist **list, const char *name, const char *value)
{
	size_t		size = strlen(name) + strlen(value) + 1;
	char	   *line = malloc(size);
	struct curl_slist *longer = NULL;

	if (line != NULL)
	{
		snprintf(line, size, "%s%s", name, value);
		longer = curl_slist_append(*list, line);
	}
	free(line);
	if (longer != NULL)
		*list = longer;
	return longer != NULL;
}

static bool
make_headers(const FedHttpRequest *request, struct curl_slist **list)
{
	/* Without the second, libcurl asks before it sends a long body. */
	bool		ok = append(list, "Accept: ", request->accept) && append(list, "Expect:", "") &&
		(request->token == NULL || append(list, "Authorization: Bearer ", request->token)) &&
		(request->member == NULL || append(list, "X-Federated-Member: ", request->member)) &&
		(request->type == NULL || append(list, "Content-Type: ", request->type));

	for (int i = 0; ok && request->headers[i] != NULL; i++)
		ok = append(list, request->headers[i], "");
	return ok;
}

/* Takes libcurl's place, to know whom it turns to, and so that no program that we run has the socket. */
static curl_socket_t
open_socket(void *arg, curlsocktype purpose, struct curl_sockaddr *address)
{
	FedHttp    *http = arg;

	(void) purpose;
	(void) getnameinfo(&address->addr, address->addrlen, http->address, sizeof(http->address), http->port, sizeof(http->port),
					   NI_NUMERICHOST | NI_NUMERICSERV);
	return socket(address->family, address->socktype | SOCK_CLOEXEC, address->protocol);
}

#define SET(option, value) (curl_easy_setopt(curl, CURLOPT_ ## option, (value)) == CURLE_OK)

/* 7.85: protocols by name */
#if LIBCURL_VERSION_NUM >= 0x075500
#define SET_PROTOCOLS() SET(PROTOCOLS_STR, "http,https")
#else
#define SET_PROTOCOLS() SET(PROTOCOLS, (long) (CURLPROTO_HTTP | CURLPROTO_HTTPS))
#endif

static bool
set_limits(CURL *curl, FedHttp *http)
{
	long		stalled = http->silence > 0 && http->silence < STALLED_SECONDS ? (long) ceil(http->silence) : STALLED_SECONDS;

	return SET(OPENSOCKETFUNCTION, open_socket) && SET(OPENSOCKETDATA, http) &&
		SET(NOSIGNAL, 1L) && SET(CONNECTTIMEOUT, stalled < CONNECT_SECONDS ? stalled : CONNECT_SECONDS) && SET(LOW_SPEED_LIMIT, 1L) &&
		SET(LOW_SPEED_TIME, stalled) && SET(TCP_KEEPALIVE, 1L) && SET(NOPROGRESS, 0L) &&
		SET(XFERINFOFUNCTION, look_up) && SET(FOLLOWLOCATION, 0L) && SET_PROTOCOLS();
}

/*
 * A stream takes over the idle connection of calls, which spares it three round trips.
 * A call during a stream opens another one, and so does not queue behind its data.
 * Bulk downloads keep apart: libcurl stops multiplexing to a host after an HTTP/1.1 response.
 */
static bool
set_connection(CURL *curl, FedHttp *http, bool bulk)
{
	if (bulk)
		return SET(HTTP_VERSION, (long) CURL_HTTP_VERSION_1_1);
	if (http->connections == NULL && (http->connections = curl_share_init()) != NULL)
		(void) curl_share_setopt(http->connections, CURLSHOPT_SHARE, CURL_LOCK_DATA_CONNECT);
	return SET(SHARE, http->connections);
}

/* A file of certificates replaces the system's directory of them too. */
static bool
set_trust(CURL *curl, const FedHttp *http)
{
	return SET(SSLVERSION, (long) CURL_SSLVERSION_TLSv1_2) && SET(SSL_VERIFYPEER, http->insecure ? 0L : 1L) &&
		SET(SSL_VERIFYHOST, http->insecure ? 0L : 2L) &&
		(http->ca_file == NULL || (SET(CAINFO, http->ca_file) && SET(CAPATH, NULL))) &&
		(!http->local || SET(PROXY, ""));
}

static bool
set_request(CURL *curl, const FedHttp *http, const FedHttpRequest *request, struct curl_slist *headers)
{
	size_t		size = strlen(http->url) + strlen(request->path) + 1;
	char	   *url = malloc(size);
	bool		ok = url != NULL;

	if (ok)
	{
		snprintf(url, size, "%s%s", http->url, request->path);
		ok = SET(URL, url) && SET(USERAGENT, "fed/" FED_VERSION) && SET(HTTPHEADER, headers);
	}
	free(url);
	if (ok && request->type != NULL)
		ok = SET(POST, 1L) && SET(POSTFIELDSIZE_LARGE, (curl_off_t) request->len) && SET(POSTFIELDS, request->body);

	/* On a kept connection that breaks, libcurl sends again by itself. */
	return ok && SET(FRESH_CONNECT, request->once ? 1L : 0L);
}

/* Nobody was there, or did not say a word: the server, or a proxy before it. */
static bool
no_answer(const FedHttp *http, CURLcode code, FedError *err)
{
	char		proxy[300];

	if (http->local || !fed_proxy_at(http->address, http->port, proxy, sizeof(proxy)))
		return fed_error_set(err, FED_ERR_CONNECTION, "%s: %s (%s port %s)", http->url, curl_easy_strerror(code), http->address,
							 http->port);
	fed_error_set(err, FED_ERR_CONNECTION, "%s: the proxy %s is unreachable: %s", http->url, proxy, curl_easy_strerror(code));
	return fed_error_hint(err, "the proxy is set by HTTPS_PROXY; add the coordinator to NO_PROXY to connect directly");
}

/* Why there is no answer. Texts with times in them would be new at every attempt. */
static bool
transfer_error(const FedHttp *http, const FedHttpBody *c, CURLcode code, const char *text, FedError *err)
{
	switch (code)
	{
		case CURLE_ABORTED_BY_CALLBACK:
			return fed_error_stopped(err);
		case CURLE_WRITE_ERROR:
			if (!c->too_long)
				return fed_error_memory(err);
			return fed_error_set(err, FED_ERR_PROTOCOL, "%s: the response exceeds %zu bytes", http->url, c->max);
		case CURLE_OUT_OF_MEMORY:
			return fed_error_memory(err);
		case CURLE_SSL_CACERT_BADFILE:
			return fed_error_set(err, FED_ERR_LOCAL, "\"%s\" contains no readable certificates",
								 http->ca_file == NULL ? "the system CA bundle" : http->ca_file);
		case CURLE_PEER_FAILED_VERIFICATION:
			fed_error_set(err, FED_ERR_CONNECTION, "%s: %s", http->url, text);
			return fed_error_hint(err, "if the coordinator uses a private CA, pass its certificate with --ca-file");
		case CURLE_COULDNT_CONNECT:
		case CURLE_OPERATION_TIMEDOUT:
			return no_answer(http, code, err);
		default:
			return fed_error_set(err, FED_ERR_CONNECTION, "%s: %s", http->url,
								 text[0] == '\0' ? curl_easy_strerror(code) : text);
	}
}

bool
fed_http_prepare(FedHttp *http, const FedHttpRequest *request, FedHttpTransfer *transfer, FedError *err)
{
	CURL	   *curl = transfer->curl;

	transfer->body.max = request->max_bytes;
	if (!make_room(&transfer->body, 0))
		return fed_error_memory(err);
	transfer->body.data[0] = '\0';
	return (make_headers(request, &transfer->headers) && set_limits(curl, http) && set_trust(curl, http) &&
			set_connection(curl, http, request->bulk) && set_request(curl, http, request, transfer->headers) &&
			SET(ERRORBUFFER, transfer->error) && SET(WRITEFUNCTION, collect) && SET(WRITEDATA, &transfer->body)) ||
		fed_error_set(err, FED_ERR_LOCAL, "libcurl could not set up the request");
}

bool
fed_http_conclude(const FedHttp *http, const FedHttpTransfer *transfer, CURLcode code, FedHttpAnswer *out, FedError *err)
{
	curl_off_t	retry_after = 0;
	char	   *type;

	memset(out, 0, sizeof(*out));
	curl_easy_getinfo(transfer->curl, CURLINFO_RESPONSE_CODE, &out->status);
	out->aborted = code == CURLE_GOT_NOTHING || code == CURLE_HTTP2_STREAM || code == CURLE_PARTIAL_FILE;
	if (code != CURLE_OK)
		return transfer_error(http, &transfer->body, code, transfer->error, err);
	curl_easy_getinfo(transfer->curl, CURLINFO_RETRY_AFTER, &retry_after);
	out->retry_after = (double) retry_after;
	if (curl_easy_getinfo(transfer->curl, CURLINFO_CONTENT_TYPE, &type) == CURLE_OK && type != NULL)
		snprintf(out->type, sizeof(out->type), "%s", type);
	out->body = transfer->body.data;
	out->len = transfer->body.len;
	return true;
}

bool
fed_http_call(FedHttp *http, const FedHttpRequest *request, FedHttpAnswer *out, FedError *err)
{
	FedHttpTransfer transfer = {0};
	bool		ok;

	memset(out, 0, sizeof(*out));
	if (http->curl == NULL && (http->curl = curl_easy_init()) == NULL)
		return fed_error_memory(err);
	curl_easy_reset(http->curl);	/* keeps connections */
	transfer.curl = http->curl;
	ok = fed_http_prepare(http, request, &transfer, err) &&
		fed_http_conclude(http, &transfer, curl_easy_perform(http->curl), out, err);
	curl_easy_setopt(http->curl, CURLOPT_ERRORBUFFER, NULL);
	if (!ok)
		free(transfer.body.data);
	curl_slist_free_all(transfer.headers);
	return ok;
}
