/*
 * transfer.h
 *		A request as libcurl sees it; private to call.c and stream.c.
 */
#ifndef FED_SERVER_HTTP_TRANSFER_H
#define FED_SERVER_HTTP_TRANSFER_H

#include <curl/curl.h>

#include "server/http/call.h"

struct FedHttp
{
	CURL	   *curl;			/* of calls; NULL: not used yet */
	CURLM	   *multi;			/* of streams; NULL: not used yet */
	struct FedHttpStream *streams;	/* the list of open ones */
	CURLSH	   *connections;	/* of both; NULL: not used yet */
	char	   *url;			/* without "/" at its end */
	char	   *ca_file;
	bool		insecure;
	bool		local;
	double		silence;		/* that is borne; 0: STALLED_SECONDS */
	char		address[64];	/* that was tried last: the server's, or a proxy's */
	char		port[8];
};

/* The body of a response, as far as it has arrived. */
typedef struct FedHttpBody
{
	char	   *data;			/* malloc'd, NUL-terminated */
	size_t		len;
	size_t		size;
	size_t		max;
	bool		too_long;
} FedHttpBody;

typedef struct FedHttpTransfer
{
	CURL	   *curl;
	struct curl_slist *headers;
	FedHttpBody body;
	char		error[CURL_ERROR_SIZE];
} FedHttpTransfer;

/* Sets up transfer->curl for a request. The caller frees headers and body, also after a failure. */
extern bool fed_http_prepare(FedHttp *http, const FedHttpRequest *request, FedHttpTransfer *transfer, FedError *err);

/* Turns libcurl's result into an answer, which points into the transfer, or into an error. status and aborted are always set. */
extern bool fed_http_conclude(const FedHttp *http, const FedHttpTransfer *transfer, CURLcode code, FedHttpAnswer *out,
							  FedError *err);

#endif							/* FED_SERVER_HTTP_TRANSFER_H */
