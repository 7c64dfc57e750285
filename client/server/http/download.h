/*
 * download.h
 *		Downloads the slices of a model, as streams from nginx's cache or singly.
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

/* One of the concurrent parts of a download, or all of it. */
typedef struct FedHttpRange
{
	FedHttpStream *stream;		/* NULL: none */
	FedSlicePosition position;	/* of the next slice */
	uint64_t	end;			/* the slice after its last one, or UINT64_MAX; 0: the range is not in use */
	FedHttpSource source;		/* of the next slice */
	bool		skips;			/* the stream was requested from a slice after the first */
	bool		interrupted;	/* a stream has ended within the next slice */
} FedHttpRange;

typedef struct FedHttpDownload
{
	FedTransport *transport;
	FedHttpRange ranges[FED_DOWNLOAD_RANGES];
	FedHttpSource suspect;		/* the first source that has delivered a slice, and so may cause a wrong digest */
	bool		damaged;		/* the cache has delivered wrong bytes */
	bool		ignores_range;	/* a proxy has answered a request for a range with the whole section */
	double		stream_again;	/* fed_now() before which no download is streamed */
} FedHttpDownload;

/* These implement FedTransportOps. */
extern bool fed_http_model_header(FedTransport *base, int64_t version_id, FedBytes *out, FedError *err);
extern bool fed_http_model_slice(FedHttpDownload *d, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err);
extern bool fed_http_open_ranges(FedHttpDownload *d, const FedSliceRange *ranges);
extern bool fed_http_bypass_cache(FedHttpDownload *d);

/* Closes the streams. Each range continues at its position when it is read again. */
extern void fed_http_close_ranges(FedHttpDownload *d);

#endif							/* FED_SERVER_HTTP_DOWNLOAD_H */
