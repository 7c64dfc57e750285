/*
 * download.h
 *		Downloads the slices of a model, as one stream from nginx's cache or singly.
 */
#ifndef FED_SERVER_HTTP_DOWNLOAD_H
#define FED_SERVER_HTTP_DOWNLOAD_H

#include "server/http/api.h"

typedef struct FedHttpDownload
{
	FedTransport *transport;
	FedHttpStream *stream;		/* NULL: none */
	FedSlicePosition position;	/* of the next slice */
	double		stream_again;	/* fed_now() before which no download is streamed */
} FedHttpDownload;

/* These implement FedTransportOps. */
extern bool fed_http_model_header(FedTransport *base, int64_t version_id, FedBytes *out, FedError *err);
extern bool fed_http_model_slice(FedHttpDownload *d, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err);
extern bool fed_http_bypass_cache(FedHttpDownload *d);

#endif							/* FED_SERVER_HTTP_DOWNLOAD_H */
