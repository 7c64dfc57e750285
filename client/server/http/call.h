/*
 * call.h
 *		One request over HTTP: sent, waited for, its answer collected.
 *
 * What an answer means is for others to say (error.h); here a request
 * fails only if there is no whole answer.
 */
#ifndef FED_SERVER_HTTP_CALL_H
#define FED_SERVER_HTTP_CALL_H

#include <stdbool.h>
#include <stddef.h>

#include "common/error.h"
#include "server/named_call.h"

typedef struct FedHttpServer
{
	const char *url;
	const char *ca_file;		/* NULL: the environment's, or the system's */
	bool		insecure;		/* any certificate will do */
} FedHttpServer;

#define FED_HTTP_JSON "application/json"
#define FED_HTTP_BYTES "application/octet-stream"

typedef struct FedHttpRequest
{
	const char *path;			/* below the server's URL, with query, escaped */
	const char *token;			/* NULL: none */
	const char *member;			/* as whom a group calls; NULL: itself */
	const char *headers[5];		/* "Name: value", more of them; NULL ends */
	const char *type;			/* of the body; NULL: a GET, else a POST */
	const void *body;
	size_t		len;
	const char *accept;
	size_t		max_bytes;		/* a longer answer is refused */
	bool		once;			/* must not arrive twice */
	bool		bulk;			/* a long response, for which HTTP/2 takes a fifth more CPU time than HTTP/1.1 */
} FedHttpRequest;

typedef struct FedHttpAnswer
{
	long		status;
	bool		aborted;		/* after a failure: the server or the network ended the request early */
	double		retry_after;	/* seconds; 0: not said */
	char		type[32];		/* Content-Type, as far as it fits; "": not said */
	char	   *body;			/* malloc'd, NUL-terminated */
	size_t		len;
} FedHttpAnswer;

typedef struct FedHttp FedHttp;

/* Nothing is connected yet. NULL if there is no memory. */
extern FedHttp *fed_http_open(const FedHttpServer *server);
extern void fed_http_close(FedHttp *http);

/* Seconds without a byte that the next calls bear; 0, as at first: as long as a server may work on an answer. */
extern void fed_http_bear(FedHttp *http, double silence);

/* Gives up the connections that are kept. All streams (stream.h) must be closed first. */
extern void fed_http_disconnect(FedHttp *http);

/*
 * False, and err filled, if no whole answer came (FED_ERR_CONNECTION) or one
 * that is too long (FED_ERR_PROTOCOL), or a stop is wished (FED_ERR_STOPPED).
 * The caller frees out->body.
 */
extern bool fed_http_call(FedHttp *http, const FedHttpRequest *request,
						  FedHttpAnswer *out, FedError *err);

/* The JSON object that a function's endpoint takes, malloc'd. NULL, and err filled, on failure. */
extern char *fed_http_arguments(const FedNamedCall *call, FedError *err);

#endif							/* FED_SERVER_HTTP_CALL_H */
