/*
 * upload.c
 *		Uploads slices, one at a time or several in flight.
 */
#include "server/http/upload.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

/* The request that uploads a slice, and the headers in which its arguments are sent. */
typedef struct SliceRequest
{
	FedHttpRequest http;
	char		owner[64];
	char		slice[64];
	char		digest[FED_SHA256_HEX + 32];
	char		section[64];
} SliceRequest;

static FedHttpRequest *
slice_request(const FedOutgoing *slice, SliceRequest *r)
{
	bool		of_base = slice->section == FED_SECTION_BASE;
	const char *owner = of_base ? "File" : slice->of_model ? "Version" : "Update";
	const char *path = of_base ? "/rpc/put_base_slice" : slice->of_model ? "/rpc/put_model_slice" : "/rpc/put_slice";

	snprintf(r->owner, sizeof(r->owner), "X-Federated-%s: %" PRId64, owner, slice->id);
	snprintf(r->slice, sizeof(r->slice), "X-Federated-Slice: %" PRIu64, slice->slice);
	snprintf(r->section, sizeof(r->section), "X-Federated-Section: %s", fed_section_name(slice->section));
	strcpy(r->digest, "X-Federated-Digest: ");
	fed_hex_encode(slice->hash, FED_SHA256_BYTES, r->digest + strlen(r->digest));
	r->http = (FedHttpRequest) {.path = path,
		.headers = {r->owner, r->slice, r->digest, slice->of_model ? r->section : NULL}, .type = FED_HTTP_BYTES,
	.body = slice->data, .len = slice->len, .accept = FED_HTTP_JSON, .max_bytes = FED_API_MAX_DOCUMENT};
	return &r->http;
}

bool
fed_http_put_slice(FedTransport *base, const FedOutgoing *slice, char **document, FedError *err)
{
	SliceRequest request;
	FedHttpAnswer answer;

	if (!fed_api_call(base, slice_request(slice, &request), !slice->of_model, &answer, err))
		return false;
	*document = answer.body;
	return true;
}

/*
 * Bodies are written one after the other. If they shared the link, all would end
 * at the same moment, and the link would be idle while their answers are awaited.
 */
bool
fed_http_send_slice(FedTransport *base, FedHttpUpload *uploads, const FedOutgoing *slice, FedError *err)
{
	FedHttpUpload *upload = uploads;
	SliceRequest request;

	while (upload->stream != NULL && upload < uploads + FED_SLICES_IN_FLIGHT - 1)
		upload++;
	fed_http_stream_close(&upload->stream);
	*upload = (FedHttpUpload) {fed_api_open_stream(base, slice_request(slice, &request), err), slice->slice};
	return upload->stream != NULL && fed_http_stream_flush(upload->stream, err);
}

bool
fed_http_slice_answer(FedHttpUpload *uploads, const FedOutgoing *slice, char **document, FedError *err)
{
	FedHttpAnswer answer;
	bool		ok;

	for (FedHttpUpload *upload = uploads; upload < uploads + FED_SLICES_IN_FLIGHT; upload++)
	{
		if (upload->stream == NULL || upload->slice != slice->slice)
			continue;
		ok = fed_http_stream_read(upload->stream, SIZE_MAX, &answer, err) && fed_api_is_good(&answer, !slice->of_model, err) &&
			((*document = strdup(answer.body)) != NULL || fed_error_memory(err));
		fed_http_stream_close(&upload->stream);
		return ok;
	}
	return fed_slice_lost(slice, err);
}
