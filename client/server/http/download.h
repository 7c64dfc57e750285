/*
 * download.h
 *		Downloads the slices of a model, as one stream from nginx's cache or singly.
 */
#ifndef FED_SERVER_HTTP_DOWNLOAD_H
#define FED_SERVER_HTTP_DOWNLOAD_H

#include "server/http/api.h"

/* Sources of slices. A download falls back from each to the next. */
typedef enum FedHttpSource
{
	FED_SOURCE_CACHE,			/* a stream from nginx's cache */
	FED_SOURCE_REFRESH,			/* a stream from the database, which replaces the cached parts */
	FED_SOURCE_SLICES			/* a request to the database for each slice */
} FedHttpSource;

typedef struct FedHttpDownload
{
	FedTransport *transport;
	FedHttpStream *stream;		/* NULL: none */
	FedSlicePosition position;	/* of the next slice */
	FedHttpSource source;		/* of the next slice */
	FedHttpSource suspect;		/* the first source that has delivered a slice, and so may cause a wrong digest */
	bool		interrupted;	/* a stream has ended within the next slice */
	bool		damaged;		/* the cache has delivered wrong bytes */
	double		stream_again;	/* fed_now() before which no download is streamed */
} FedHttpDownload;

/* These implement FedTransportOps. */
extern bool fed_http_model_header(FedTransport *base, int64_t version_id, FedBytes *out, FedError *err);
extern bool fed_http_model_slice(FedHttpDownload *d, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err);
extern bool fed_http_bypass_cache(FedHttpDownload *d);

#endif							/* FED_SERVER_HTTP_DOWNLOAD_H */
