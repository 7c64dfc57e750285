/*
 * api.c
 *		Requests to PostgREST with the caller's token.
 */
#include "server/http/api.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "server/http/error.h"
#include "server/http/token.h"
#include "server/http/warnings.h"

bool
fed_api_reload_token(FedHttpApi *t)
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
	FedHttpApi *t = (FedHttpApi *) base;

	request->token = t->token;
	request->member = base->member;
	fed_http_bear(t->http, base->bears);
	if (!fed_http_call(t->http, request, out, err))
		return false;
	if (out->status != 401 || !fed_api_reload_token(t))
		return true;
	free(out->body);
	request->token = t->token;
	return fed_http_call(t->http, request, out, err);
}

bool
fed_api_is_good(const FedHttpAnswer *answer, bool verdict, FedError *err)
{
	return (answer->status / 100 == 2 && !fed_http_is_page(answer)) || (verdict && fed_http_is_rejection(answer)) ||
		fed_http_error(answer, err);
}

bool
fed_api_call(FedTransport *base, FedHttpRequest *request, bool verdict, FedHttpAnswer *out, FedError *err)
{
	if (!exchange(base, request, out, err))
		return false;
	if (fed_api_is_good(out, verdict, err))
		return true;
	free(out->body);
	return false;
}

/* A GET, or a POST if there are arguments. */
static FedHttpRequest
json_request(const char *path, const char *body)
{
	return (FedHttpRequest) {.path = path, .type = body == NULL ? NULL : FED_HTTP_JSON, .body = body,
		.len = body == NULL ? 0 : strlen(body), .accept = FED_HTTP_JSON, .max_bytes = FED_API_MAX_DOCUMENT};
}

bool
fed_api_post(FedTransport *base, const FedNamedCall *named, char **document, FedError *err)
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
	ok = fed_api_call(base, &request, true, &answer, err);
	if (ok)
	{
		*document = answer.body;
		fed_http_report_warnings(base, answer.body);
	}
	free(body);
	return ok;
}

bool
fed_api_get_document(FedTransport *base, const char *path, char **document, FedError *err)
{
	FedHttpRequest request = json_request(path, NULL);
	FedHttpAnswer answer;
	bool		ok = fed_api_call(base, &request, false, &answer, err);

	*document = ok ? answer.body : NULL;
	return ok;
}

bool
fed_api_get_bytes(FedTransport *base, const char *path, size_t max_bytes, FedBytes *out, FedError *err)
{
	FedHttpRequest request = {.path = path, .accept = FED_HTTP_BYTES, .max_bytes = max_bytes};
	FedHttpAnswer answer;

	if (!fed_api_call(base, &request, false, &answer, err))
		return false;
	out->data = (const uint8_t *) answer.body;
	out->len = answer.len;
	out->release = free;
	out->owner = answer.body;
	return true;
}

FedHttpStream *
fed_api_open_stream(FedTransport *base, FedHttpRequest *request, FedError *err)
{
	FedHttpApi *t = (FedHttpApi *) base;

	request->token = t->token;
	request->member = base->member;
	fed_http_bear(t->http, base->bears);
	return fed_http_stream_open(t->http, request, err);
}
