/*
 * stream.c
 *		HTTP requests that stay open between calls: downloads and pipelined uploads.
 *
 * libcurl reads only while it is called, and little in each call. So a response
 * of any length passes through one buffer, and TCP holds back the rest. A stream
 * with a limit is paused when its buffer fills up while another one is waited for.
 */
#include "server/http/stream.h"

#include <stdlib.h>
#include <string.h>

#include "common/stop.h"
#include "server/http/transfer.h"

#define POLL_MILLISECONDS 1000

struct FedHttpStream
{
	FedHttp    *http;
	FedHttpTransfer transfer;
	curl_off_t	to_send;
	size_t		delivered;		/* bytes at the start of the buffer that the last read returned */
	size_t		limit;			/* of unread bytes; 0: none */
	bool		paused;
	bool		ended;
	CURLcode	result;
	FedHttpStream *next;
};

FedHttpStream *
fed_http_stream_open(FedHttp *http, const FedHttpRequest *request, FedError *err)
{
	FedHttpStream *stream = calloc(1, sizeof(*stream));
	CURL	   *curl;

	if (http->multi == NULL)
		http->multi = curl_multi_init();
	if (stream == NULL || http->multi == NULL || (curl = curl_easy_init()) == NULL)
	{
		free(stream);
		fed_error_memory(err);
		return NULL;
	}
	*stream = (FedHttpStream) {http, {curl}, (curl_off_t) request->len, .next = http->streams};
	http->streams = stream;
	if (!fed_http_prepare(http, request, &stream->transfer, err) ||
		!((curl_easy_setopt(curl, CURLOPT_PRIVATE, stream) == CURLE_OK && curl_multi_add_handle(http->multi, curl) == CURLM_OK) ||
		  fed_error_memory(err)))
		fed_http_stream_close(&stream);
	return stream;
}

void
fed_http_stream_close(FedHttpStream **stream)
{
	FedHttpStream **link;

	if (*stream == NULL)
		return;
	link = &(*stream)->http->streams;
	while (*link != *stream)
		link = &(*link)->next;
	*link = (*stream)->next;
	curl_multi_remove_handle((*stream)->http->multi, (*stream)->transfer.curl);
	curl_easy_cleanup((*stream)->transfer.curl);
	curl_slist_free_all((*stream)->transfer.headers);
	free((*stream)->transfer.body.data);
	free(*stream);
	*stream = NULL;
}

void
fed_http_stream_limit(FedHttpStream *stream, size_t bytes)
{
	stream->limit = bytes;
}

static void
drop_delivered(FedHttpStream *stream)
{
	FedHttpBody *body = &stream->transfer.body;

	if (stream->delivered == 0)
		return;
	body->len -= stream->delivered;
	memmove(body->data, body->data + stream->delivered, body->len + 1);
	stream->delivered = 0;
}

/* Pausing between libcurl's calls, and not in its write callback, leaves no data in libcurl. */
static void
pause_if_full(FedHttpStream *stream)
{
	bool		full = stream->limit > 0 && stream->transfer.body.len >= stream->limit;

	if (stream->ended || full == stream->paused)
		return;
	stream->paused = full;
	stream->result = curl_easy_pause(stream->transfer.curl, full ? CURLPAUSE_RECV : CURLPAUSE_CONT);
	stream->ended = stream->result != CURLE_OK;
}

/* Waits for the network, and lets all streams make progress. */
static bool
advance(FedHttp *http, FedError *err)
{
	CURLM	   *multi = http->multi;
	int			count;
	CURLMsg    *message;
	CURLMcode	code;

	if (fed_stop_requested())
		return fed_error_stopped(err);
	for (FedHttpStream *stream = http->streams; stream != NULL; stream = stream->next)
	{
		drop_delivered(stream);
		pause_if_full(stream);
	}
	if ((code = curl_multi_poll(multi, NULL, 0, POLL_MILLISECONDS, NULL)) != CURLM_OK ||
		(code = curl_multi_perform(multi, &count)) != CURLM_OK)
		return fed_error_set(err, FED_ERR_LOCAL, "libcurl failed: %s", curl_multi_strerror(code));
	while ((message = curl_multi_info_read(multi, &count)) != NULL)
	{
		char	   *owner;
		FedHttpStream *stream;

		curl_easy_getinfo(message->easy_handle, CURLINFO_PRIVATE, &owner);
		stream = (FedHttpStream *) owner;
		stream->ended = true;
		stream->result = message->data.result;
	}
	return true;
}

bool
fed_http_stream_flush(FedHttpStream *stream, FedError *err)
{
	FedHttpAnswer answer;
	curl_off_t	sent = 0;

	while (!stream->ended && sent < stream->to_send)
	{
		if (!advance(stream->http, err))
			return false;
		curl_easy_getinfo(stream->transfer.curl, CURLINFO_SIZE_UPLOAD_T, &sent);
	}
	return fed_http_conclude(stream->http, &stream->transfer, stream->result, &answer, err);
}

bool
fed_http_stream_read(FedHttpStream *stream, size_t bytes, FedHttpAnswer *out, FedError *err)
{
	FedHttpBody *body = &stream->transfer.body;

	memset(out, 0, sizeof(*out));
	drop_delivered(stream);
	while (!stream->ended && body->len < bytes)
	{
		if (!advance(stream->http, err))
			return false;
	}
	/* Bytes that arrived before a failure are good. */
	if (!fed_http_conclude(stream->http, &stream->transfer, body->len >= bytes ? CURLE_OK : stream->result, out, err))
		return false;
	stream->delivered = out->len = body->len < bytes ? body->len : bytes;
	return true;
}
