/*
 * api.h
 *		Requests to PostgREST with the caller's token.
 */
#ifndef FED_SERVER_HTTP_API_H
#define FED_SERVER_HTTP_API_H

#include "server/http/stream.h"
#include "server/transport.h"

#define FED_API_MAX_DOCUMENT ((size_t) 64 << 20)

/* The part of an HTTP transport that all requests need. Each FedTransport below must be one. */
typedef struct FedHttpApi
{
	FedTransport base;
	FedHttp    *http;
	char	   *token_file;
	char	   *token;			/* NULL: not read yet */
} FedHttpApi;

/* Reads the token file again, and returns whether the token has changed. */
extern bool fed_api_reload_token(FedHttpApi *t);

/* Whether the request succeeded. With verdict, the rejection of an update counts as a success. */
extern bool fed_api_is_good(const FedHttpAnswer *answer, bool verdict, FedError *err);

/* Fails unless the answer is good. The caller frees out->body. */
extern bool fed_api_call(FedTransport *base, FedHttpRequest *request, bool verdict, FedHttpAnswer *out, FedError *err);

/* Calls a function. A rejection is returned as a document. */
extern bool fed_api_post(FedTransport *base, const FedNamedCall *named, char **document, FedError *err);
extern bool fed_api_get_document(FedTransport *base, const char *path, char **document, FedError *err);
extern bool fed_api_get_bytes(FedTransport *base, const char *path, size_t max_bytes, FedBytes *out, FedError *err);

/* NULL, and err filled, on failure. */
extern FedHttpStream *fed_api_open_stream(FedTransport *base, FedHttpRequest *request, FedError *err);

#endif							/* FED_SERVER_HTTP_API_H */
