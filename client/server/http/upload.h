/*
 * upload.h
 *		Uploads slices, one at a time or several in flight.
 *
 * The body of a request is the slice, and its arguments are headers.
 */
#ifndef FED_SERVER_HTTP_UPLOAD_H
#define FED_SERVER_HTTP_UPLOAD_H

#include "server/http/api.h"

/* A slice that has been sent, and whose answer has not been taken. */
typedef struct FedHttpUpload
{
	FedHttpStream *stream;		/* NULL: none */
	uint64_t	slice;
} FedHttpUpload;

/* These implement FedTransportOps. uploads has FED_SLICES_IN_FLIGHT elements. */
extern bool fed_http_put_slice(FedTransport *base, const FedOutgoing *slice, char **document, FedError *err);
extern bool fed_http_send_slice(FedTransport *base, FedHttpUpload *uploads, const FedOutgoing *slice, FedError *err);
extern bool fed_http_slice_answer(FedHttpUpload *uploads, const FedOutgoing *slice, char **document, FedError *err);

#endif							/* FED_SERVER_HTTP_UPLOAD_H */
