/*
 * download.h
 *		Receives all slices of a section, in the order in which the carrier is fastest.
 *
 * nginx fetches the parts of one response in turn, so a large section is requested as several ranges at once. They
 * are read alternately, a slice at a time. Each range is long, because a new request would leave a distant link idle.
 */
#ifndef FED_SERVER_DOWNLOAD_H
#define FED_SERVER_DOWNLOAD_H

#include "server/transport.h"

typedef struct FedDownload
{
	FedTransport *t;
	FedSliceRange ranges[FED_DOWNLOAD_RANGES];
	int			turn;			/* the range that is read next */
	bool		in_order;		/* each range is finished before the next one begins */
	uint64_t	left;			/* slices that have not been received */
} FedDownload;

/*
 * Starts the download of a section with so many slices; section->slice is ignored. present, which may be NULL, has
 * those of an interrupted download. Without it, the section's last slice is also received last.
 */
extern FedDownload fed_download_begin(FedTransport *t, const FedSlicePosition *section, uint64_t slices,
									  const FedSliceSet *present);

/* Receives a slice and sets its number. Call it only while d->left > 0. *out is as in fed_model_slice. */
extern bool fed_download_next(FedDownload *d, uint64_t *slice, FedBytes *out, FedError *err);

#endif							/* FED_SERVER_DOWNLOAD_H */
