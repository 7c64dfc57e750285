/*
 * stream.h
 *		HTTP requests that stay open between calls: downloads and pipelined uploads.
 *
 * A call never uses the connection of an open stream, so a heartbeat does not queue behind it.
 * All streams of a FedHttp make progress while any of them is waited for, and
 * none does otherwise.
 */
#ifndef FED_SERVER_HTTP_STREAM_H
#define FED_SERVER_HTTP_STREAM_H

#include "server/http/call.h"

typedef struct FedHttpStream FedHttpStream;

/* Only the request's body must stay valid until the stream is closed. NULL, and err filled, on failure. */
extern FedHttpStream *fed_http_stream_open(FedHttp *http, const FedHttpRequest *request, FedError *err);

/* Stops receiving while so many bytes are unread, which must be at least those of a read. For HTTP/1.1 only. */
extern void fed_http_stream_limit(FedHttpStream *stream, size_t bytes);

/* Waits until the request's body has been written, or the request has ended. */
extern bool fed_http_stream_flush(FedHttpStream *stream, FedError *err);

/*
 * Waits for the next bytes of the response; there are fewer only at its end.
 * out->body belongs to the stream and is valid until any stream is waited for. Errors are
 * those of fed_http_call; out->status is then 0 if no response had begun.
 */
extern bool fed_http_stream_read(FedHttpStream *stream, size_t bytes, FedHttpAnswer *out, FedError *err);

/* Cancels the request if it has not ended, and sets *stream to NULL, which it may be already. */
extern void fed_http_stream_close(FedHttpStream **stream);

#endif							/* FED_SERVER_HTTP_STREAM_H */
