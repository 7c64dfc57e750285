/*
 * download.c
 *		Downloads the slices of a model, as one stream from nginx's cache or singly.
 *
 * nginx does not verify its cache files. Damage shows here as a wrong hash, as a
 * stream that ends twice within one slice, or as a failed request. The caller
 * reports a wrong digest or length with fed_http_bypass_cache.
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

/* Seconds for which models are fetched slice by slice after neither kind of stream has worked. */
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

/*
 * From a truncated file nginx sends fewer bytes than it has announced. Over HTTP/1.1
 * that is only noticed if the connection ends with the response.
 */
static bool
open_stream(FedHttpDownload *d, uint64_t following, FedError *err)
{
	const FedSlicePosition *at = &d->position;
	char		path[160];
	char		range[64];
	FedHttpRequest request = {.path = path, .headers = {"Connection: close", at->slice > 0 ? range : NULL}, .accept = FED_HTTP_BYTES,
	.max_bytes = FED_API_MAX_DOCUMENT, .bulk = following >= BULK_SLICES};

	snprintf(path, sizeof(path), "/rpc/model_data%s?version_id=%" PRId64 "&section=%s&encoding=%s%s",
			 d->source == FED_SOURCE_REFRESH ? "/refresh" : "", at->version_id, fed_section_name(at->section),
			 fed_encoding_name(at->encoding), hash_bytes(at) > 0 ? "&hashes=true" : "");
	snprintf(range, sizeof(range), "Range: bytes=%" PRIu64 "-", at->slice * streamed_bytes(at));
	d->stream = fed_api_open_stream(d->transport, &request, err);
	return d->stream != NULL;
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

typedef enum Outcome
{
	RECEIVED,
	INTERRUPTED,				/* by the network, or by a damaged file */
	DAMAGED,
	REFUSED,					/* by an older server or nginx configuration, a full cache disk, or a damaged file */
	UNAUTHORIZED,
	FAILED						/* another source would fail too; only this outcome has a meaningful error */
} Outcome;

static Outcome
classify_failure(const FedHttpDownload *d, const FedHttpAnswer *answer, const FedError *err)
{
	if (answer->status == 200 || answer->status == 206)
		return answer->aborted ? INTERRUPTED : err->kind == FED_ERR_FOREIGN ? REFUSED : FAILED;
	if (answer->status == 401)
		return UNAUTHORIZED;
	if (answer->status == 429)
		return d->source == FED_SOURCE_REFRESH ? REFUSED : FAILED;
	return answer->aborted || (answer->status != 0 && (answer->status < 502 || answer->status > 504)) ? REFUSED : FAILED;
}

/* Reads the next slice into the stream's own buffer, and opens the stream if necessary. */
static Outcome
stream_slice(FedHttpDownload *d, uint64_t following, FedBytes *out, FedError *err)
{
	bool		resumes = d->stream == NULL && d->position.slice > 0;
	FedHttpAnswer answer;
	FedBytes	slice;

	if (d->stream == NULL && !open_stream(d, following, err))
		return FAILED;
	if (!fed_http_stream_read(d->stream, streamed_bytes(&d->position), &answer, err) || !fed_api_is_good(&answer, false, err))
		return classify_failure(d, &answer, err);
	if (resumes && answer.status != 206)	/* a proxy may ignore the range */
		return REFUSED;
	slice = (FedBytes) {(const uint8_t *) answer.body, answer.len};
	if (hash_bytes(&d->position) > 0 && !strip_hash(&slice))
		return DAMAGED;
	*out = slice;
	return RECEIVED;
}

static void
note_damage(FedHttpDownload *d)
{
	if (!d->damaged)
		fed_log_warning("the coordinator's nginx cache is damaged; downloading the model version with id %" PRId64 " from the database",
						d->position.version_id);
	d->damaged = true;
}

static void
fall_back(FedHttpDownload *d, FedHttpSource failed)
{
	fed_http_stream_close(&d->stream);
	d->interrupted = false;
	d->source = failed + 1;
	if (d->source != FED_SOURCE_SLICES)
		return;
	d->stream_again = fed_now() + STREAM_PAUSE;
	if (d->damaged)
		fed_log_warning("could not replace the damaged parts; downloading single slices, which is slower. If this recurs, the"
						" coordinator's administrator should delete the files in nginx's directory federated-models and install"
						" the current nginx-site.conf");
}

static bool
receive_slice(FedHttpDownload *d, uint64_t following, FedBytes *out, FedError *err)
{
	const FedHttpDownload before = *d;
	bool		refused = false;

	while (d->source != FED_SOURCE_SLICES)
	{
		Outcome		outcome = stream_slice(d, following, out, err);

		if (outcome == RECEIVED)
		{
			/* Only now is it known that the cause of the refusal was a cached file. */
			if (refused)
				note_damage(d);
			return true;
		}
		fed_http_stream_close(&d->stream);
		if (outcome == FAILED)
			return false;
		if (outcome == UNAUTHORIZED)
			break;				/* a request for a slice reads the token file again */
		if (outcome == INTERRUPTED && !d->interrupted)
		{
			d->interrupted = true;
			continue;
		}
		if (outcome == REFUSED)
			refused = true;
		else
			note_damage(d);
		fall_back(d, d->source);
	}
	if (get_slice(d->transport, &d->position, out, err))
		return true;
	/* A refusal was not the cache's fault then, so the next attempt may use it. */
	if (!d->damaged)
	{
		d->source = before.source;
		d->stream_again = before.stream_again;
	}
	return false;
}

bool
fed_http_model_slice(FedHttpDownload *d, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err)
{
	if (!fed_same_position(&d->position, at))
	{
		fed_http_stream_close(&d->stream);
		*d = (FedHttpDownload) {d->transport, .position = *at, .suspect = FED_SOURCE_SLICES, .stream_again = d->stream_again,
		.source = following > 0 && fed_now() >= d->stream_again ? FED_SOURCE_CACHE : FED_SOURCE_SLICES};
	}
	if (!receive_slice(d, following, out, err))
		return false;
	if (d->source < d->suspect)
		d->suspect = d->source;
	d->interrupted = false;
	d->position.slice++;
	return true;
}

bool
fed_http_bypass_cache(FedHttpDownload *d)
{
	if (d->suspect == FED_SOURCE_SLICES)
		return false;
	note_damage(d);
	fall_back(d, d->suspect);
	d->suspect = FED_SOURCE_SLICES;
	d->position.slice = 0;
	return true;
}
