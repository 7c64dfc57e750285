/*
 * download.c
 *		Downloads the slices of a model, as one stream from nginx's cache or singly.
 */
#include "server/http/download.h"

#include <inttypes.h>
#include <stdio.h>
#include <string.h>

#include "common/log.h"
#include "common/stop.h"

#define MAX_SLICE ((size_t) 2 << 20)

/* A download of more slices than this gains more from HTTP/1.1 than it loses by opening a connection. */
#define BULK_SLICES 32

/* Seconds for which models are fetched slice by slice after a stream was refused or damaged. */
#define STREAM_PAUSE 300.0

bool
fed_http_model_header(FedTransport *base, int64_t version_id, FedBytes *out, FedError *err)
{
	char		path[96];

	snprintf(path, sizeof(path), "/rpc/model_header?version_id=%" PRId64, version_id);
	return fed_api_get_bytes(base, path, FED_MODEL_MAX_HEADER, out, err);
}

static bool
get_slice(FedTransport *base, const FedSlicePosition *at, FedBytes *out, FedError *err)
{
	char		path[160];

	snprintf(path, sizeof(path), "/rpc/model_slice?version_id=%" PRId64 "&slice=%" PRIu64 "&section=%s&encoding=%s",
			 at->version_id, at->slice, fed_section_name(at->section), fed_encoding_name(at->encoding));
	return fed_api_get_bytes(base, path, MAX_SLICE, out, err);
}

/*
 * The cache may be damaged, and only the float32 weights have a digest that would
 * show it. Any other stream has the SHA-256 of each slice after it.
 */
static size_t
hash_bytes(const FedSlicePosition *at)
{
	return at->section == FED_SECTION_VECTOR && at->encoding == FED_ENCODING_F32 ? 0 : FED_SHA256_BYTES;
}

/* Of a whole slice in a stream. */
static size_t
streamed_bytes(const FedSlicePosition *at)
{
	size_t		bytes = FED_SLICE_BYTES;

	(void) fed_encoded_length(at->encoding, FED_SLICE_VALUES, &bytes);
	return bytes + hash_bytes(at);
}

static bool
open_download(FedHttpDownload *d, const FedSlicePosition *at, uint64_t following, FedError *err)
{
	char		path[160];
	char		range[64];
	FedHttpRequest request = {.path = path, .headers = {at->slice > 0 ? range : NULL}, .accept = FED_HTTP_BYTES, .max_bytes = FED_API_MAX_DOCUMENT,
	.bulk = following >= BULK_SLICES};

	snprintf(path, sizeof(path), "/rpc/model_data?version_id=%" PRId64 "&section=%s&encoding=%s%s", at->version_id,
			 fed_section_name(at->section), fed_encoding_name(at->encoding), hash_bytes(at) > 0 ? "&hashes=true" : "");
	snprintf(range, sizeof(range), "Range: bytes=%" PRIu64 "-", at->slice * streamed_bytes(at));
	fed_http_stream_close(&d->stream);
	d->stream = fed_api_open_stream(d->transport, &request, err);
	d->position = *at;
	return d->stream != NULL;
}

/* The next slice of the download, in the stream's own buffer. */
static bool
read_download(FedHttpDownload *d, FedHttpAnswer *answer, FedBytes *out, FedError *err)
{
	if (!fed_http_stream_read(d->stream, streamed_bytes(&d->position), answer, err) || !fed_api_is_good(answer, false, err))
	{
		fed_http_stream_close(&d->stream);
		return false;
	}
	d->position.slice++;
	*out = (FedBytes) {(const uint8_t *) answer->body, answer->len};
	return true;
}

/* Whether single slices might work where a stream did not: with an older server or nginx configuration, or a full cache disk. */
static bool
slices_may_work(const FedHttpAnswer *answer)
{
	return answer->aborted || (answer->status != 0 && answer->status != 429 && (answer->status < 502 || answer->status > 504));
}

/* The next slice of the stream if it has one, or else a single slice. *streamed tells which. */
static bool
receive_slice(FedHttpDownload *d, const FedSlicePosition *at, uint64_t following, FedBytes *out, bool *streamed, FedError *err)
{
	FedHttpAnswer answer;

	*streamed = d->stream != NULL && fed_same_position(&d->position, at);
	if (*streamed)
		return read_download(d, &answer, out, err);
	if (following == 0 || fed_now() < d->stream_again)
		return get_slice(d->transport, at, out, err);
	if (!open_download(d, at, following, err))
		return false;
	if (read_download(d, &answer, out, err))
		*streamed = at->slice == 0 || answer.status == 206; /* a proxy may ignore the range */
	else if (!slices_may_work(&answer))
		return false;
	if (*streamed)
		return true;
	fed_http_stream_close(&d->stream);
	if (!get_slice(d->transport, at, out, err))
		return false;
	/* After 401 the slice has been fetched with a new token, which will do for a stream too. */
	if (answer.status != 401)
		d->stream_again = fed_now() + STREAM_PAUSE;
	return true;
}

bool
fed_http_bypass_cache(FedHttpDownload *d)
{
	if (d->stream == NULL)
		return false;
	fed_log_warning("the model in the coordinator's cache is damaged; downloading it without the cache, which is slower."
					" The coordinator's administrator should delete the files in nginx's directory federated-models");
	fed_http_stream_close(&d->stream);
	d->stream_again = fed_now() + STREAM_PAUSE;
	return true;
}

/* Removes the hash from the end of a slice; false if it does not match. */
static bool
strip_hash(FedBytes *slice)
{
	uint8_t		hash[FED_SHA256_BYTES];

	if (slice->len < sizeof(hash))
		return false;
	slice->len -= sizeof(hash);
	return fed_sha256(slice->data, slice->len, hash) && memcmp(hash, slice->data + slice->len, sizeof(hash)) == 0;
}

bool
fed_http_model_slice(FedHttpDownload *d, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err)
{
	bool		streamed;

	if (!receive_slice(d, at, following, out, &streamed, err))
		return false;
	if (!streamed || hash_bytes(at) == 0 || strip_hash(out))
		return true;
	*out = (FedBytes) {0};
	(void) fed_http_bypass_cache(d);
	return get_slice(d->transport, at, out, err);
}
