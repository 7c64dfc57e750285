/*
 * download.c
 *		Downloads the slices of a model, as streams from nginx's cache or singly.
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

/* The end of a range that is the download's only one. */
#define OPEN_END UINT64_MAX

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

	if (at->section == FED_SECTION_BASE)
		snprintf(path, sizeof(path), "/rpc/base_slice?file_id=%" PRId64 "&slice=%" PRIu64, at->version_id, at->slice);
	else
		snprintf(path, sizeof(path), "/rpc/model_slice?version_id=%" PRId64 "&slice=%" PRIu64 "&section=%s&encoding=%s",
				 at->version_id, at->slice, fed_section_name(at->section), fed_encoding_name(at->encoding));
	return fed_api_get_bytes(base, path, MAX_SLICE, out, err);
}

/*
 * The cache may be damaged, and only float32 weights and the files of a base have
 * a digest that would show it. Any other stream has the SHA-256 of each slice after it.
 */
static size_t
hash_bytes(const FedSlicePosition *at)
{
	bool		is_exact_vector = at->section == FED_SECTION_VECTOR && at->encoding == FED_ENCODING_F32;

	return is_exact_vector || at->section == FED_SECTION_BASE ? 0 : FED_SHA256_BYTES;
}

/* Of a whole slice in a stream. */
static size_t
streamed_bytes(const FedSlicePosition *at)
{
	size_t		bytes = FED_SLICE_BYTES;

	(void) fed_encoded_length(at->encoding, FED_SLICE_VALUES, &bytes);
	return bytes + hash_bytes(at);
}

/* Returns NULL if the whole section is wanted. */
static const char *
range_header(const FedHttpRange *r, char *out, size_t size)
{
	uint64_t	bytes = streamed_bytes(&r->position);

	if (r->end != OPEN_END)
		snprintf(out, size, "Range: bytes=%" PRIu64 "-%" PRIu64, r->position.slice * bytes, r->end * bytes - 1);
	else if (r->position.slice > 0)
		snprintf(out, size, "Range: bytes=%" PRIu64 "-", r->position.slice * bytes);
	else
		return NULL;
	return out;
}

static void
stream_path(const FedSlicePosition *at, FedHttpSource source, char *out, size_t size)
{
	const char *refresh = source == FED_SOURCE_REFRESH ? "/refresh" : "";

	if (at->section == FED_SECTION_BASE)
		snprintf(out, size, "/rpc/base_data%s?file_id=%" PRId64, refresh, at->version_id);
	else
		snprintf(out, size, "/rpc/model_data%s?version_id=%" PRId64 "&section=%s&encoding=%s%s", refresh, at->version_id,
				 fed_section_name(at->section), fed_encoding_name(at->encoding),
				 hash_bytes(at) > 0 ? "&hashes=true" : "");
}

/*
 * From a truncated file nginx sends fewer bytes than it has announced. Over HTTP/1.1
 * that is only noticed if the connection ends with the response.
 */
static bool
open_stream(FedHttpDownload *d, FedHttpRange *r, uint64_t following, FedError *err)
{
	const FedSlicePosition *at = &r->position;
	char		path[160];
	char		range[64];
	FedHttpRequest request = {.path = path, .headers = {"Connection: close", range_header(r, range, sizeof(range))},
		.accept = FED_HTTP_BYTES, .max_bytes = FED_API_MAX_DOCUMENT,
	.bulk = r->end != OPEN_END || following >= BULK_SLICES};

	stream_path(at, r->source, path, sizeof(path));
	r->skips = at->slice > 0;
	r->stream = fed_api_open_stream(d->transport, &request, err);
	if (r->stream != NULL && request.bulk)
		fed_http_stream_limit(r->stream, streamed_bytes(at));
	return r->stream != NULL;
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
	REFUSED,					/* by a proxy without the cache, a full cache disk, or a damaged file */
	RANGE_IGNORED,				/* by a proxy */
	UNAUTHORIZED,
	FAILED						/* another source would fail too; only this outcome has a meaningful error */
} Outcome;

static Outcome
classify_failure(const FedHttpRange *r, const FedHttpAnswer *answer, const FedError *err)
{
	if (answer->status == 200 || answer->status == 206)
		return answer->aborted ? INTERRUPTED : err->kind == FED_ERR_FOREIGN ? REFUSED : FAILED;
	if (answer->status == 401)
		return UNAUTHORIZED;
	if (answer->status == 429)
		return r->source == FED_SOURCE_REFRESH ? REFUSED : FAILED;
	return answer->aborted || (answer->status != 0 && (answer->status < 502 || answer->status > 504)) ? REFUSED : FAILED;
}

/* Reads the next slice into the stream's own buffer, and opens the stream if necessary. */
static Outcome
stream_slice(FedHttpDownload *d, FedHttpRange *r, uint64_t following, FedBytes *out, FedError *err)
{
	FedHttpAnswer answer;
	FedBytes	slice;

	if (r->stream == NULL && !open_stream(d, r, following, err))
		return FAILED;
	if (!fed_http_stream_read(r->stream, streamed_bytes(&r->position), &answer, err) ||
		!fed_api_is_good(&answer, false, err))
		return classify_failure(r, &answer, err);
	if (r->skips && answer.status != 206)
		return RANGE_IGNORED;
	slice = (FedBytes) {(const uint8_t *) answer.body, answer.len};
	if (hash_bytes(&r->position) > 0 && !strip_hash(&slice))
		return DAMAGED;
	*out = slice;
	return RECEIVED;
}

static void
note_damage(FedHttpDownload *d)
{
	if (!d->damaged)
		fed_log_warning("the coordinator's nginx cache is damaged; downloading the model version with id %" PRId64 " from the database",
						d->ranges[0].position.version_id);
	d->damaged = true;
}

static void
fall_back(FedHttpDownload *d, FedHttpRange *r, FedHttpSource failed)
{
	fed_http_stream_close(&r->stream);
	r->interrupted = false;
	r->source = failed + 1;
	if (r->source != FED_SOURCE_SLICES || fed_now() < d->stream_again)
		return;
	d->stream_again = fed_now() + STREAM_PAUSE;
	if (d->damaged)
		fed_log_warning("could not replace the damaged parts; downloading single slices, which is slower. If this recurs, the"
						" coordinator's administrator should delete the files in nginx's directory federated-models and install"
						" the current nginx-site.conf");
}

static bool
receive_slice(FedHttpDownload *d, FedHttpRange *r, uint64_t following, FedBytes *out, FedError *err)
{
	const FedHttpSource source = r->source;
	const double stream_again = d->stream_again;
	bool		refused = false;

	while (r->source != FED_SOURCE_SLICES)
	{
		Outcome		outcome = stream_slice(d, r, following, out, err);

		if (outcome == RECEIVED)
		{
			/* Only now is it known that the cause of the refusal was a cached file. */
			if (refused)
				note_damage(d);
			return true;
		}
		fed_http_stream_close(&r->stream);
		if (outcome == FAILED)
			return false;
		if (outcome == UNAUTHORIZED)
			break;				/* a request for a slice reads the token file again */
		if (outcome == RANGE_IGNORED)
		{
			d->ignores_range = true;
			r->source = FED_SOURCE_SLICES;
			break;
		}
		if (outcome == INTERRUPTED && !r->interrupted)
		{
			r->interrupted = true;
			continue;
		}
		if (outcome == REFUSED)
			refused = true;
		else
			note_damage(d);
		fall_back(d, r, r->source);
	}
	if (get_slice(d->transport, &r->position, out, err))
		return true;
	/* A refusal was not the cache's fault then, so the next attempt may use it. */
	if (!d->damaged)
	{
		r->source = source;
		d->stream_again = stream_again;
	}
	return false;
}

void
fed_http_close_ranges(FedHttpDownload *d)
{
	for (int i = 0; i < FED_DOWNLOAD_RANGES; i++)
		fed_http_stream_close(&d->ranges[i].stream);
}

static void
forget_download(FedHttpDownload *d)
{
	fed_http_close_ranges(d);
	*d = (FedHttpDownload) {d->transport, .suspect = FED_SOURCE_SLICES, .ignores_range = d->ignores_range,
	.stream_again = d->stream_again};
}

/* Returns the range that continues at this position, or NULL. */
static FedHttpRange *
find_range(FedHttpDownload *d, const FedSlicePosition *at)
{
	for (FedHttpRange *r = d->ranges; r < d->ranges + FED_DOWNLOAD_RANGES; r++)
	{
		if (at->slice < r->end && fed_same_position(&r->position, at))
			return r;
	}
	return NULL;
}

bool
fed_http_open_ranges(FedHttpDownload *d, const FedSliceRange *ranges)
{
	/* The repetition after fed_http_bypass_cache is one stream, because a token has few refreshes. */
	bool		repeats = d->damaged && find_range(d, &ranges[0].next) != NULL;

	if (ranges[FED_DOWNLOAD_RANGES - 1].end <= BULK_SLICES || repeats || d->ignores_range ||
		fed_now() < d->stream_again)
		return false;
	forget_download(d);
	for (int i = 0; i < FED_DOWNLOAD_RANGES; i++)
	{
		d->ranges[i] = (FedHttpRange) {.position = ranges[i].next, .end = ranges[i].end, .source = FED_SOURCE_CACHE};
		if (ranges[i].next.slice < ranges[i].end)
			(void) open_stream(d, &d->ranges[i], 0, NULL);	/* the first read tries again */
	}
	return true;
}

bool
fed_http_model_slice(FedHttpDownload *d, const FedSlicePosition *at, uint64_t following, FedBytes *out, FedError *err)
{
	FedHttpRange *r = find_range(d, at);

	if (r == NULL)
	{
		forget_download(d);
		r = d->ranges;
		*r = (FedHttpRange) {.position = *at, .end = OPEN_END,
		.source = following > 0 && fed_now() >= d->stream_again ? FED_SOURCE_CACHE : FED_SOURCE_SLICES};
	}
	if (!receive_slice(d, r, following, out, err))
		return false;
	if (r->source < d->suspect)
		d->suspect = r->source;
	r->interrupted = false;
	r->position.slice++;
	return true;
}

bool
fed_http_bypass_cache(FedHttpDownload *d)
{
	FedHttpRange whole = {.position = d->ranges[0].position, .end = OPEN_END};
	FedHttpSource suspect = d->suspect;

	if (suspect == FED_SOURCE_SLICES)
		return false;
	note_damage(d);
	forget_download(d);
	whole.position.slice = 0;
	d->ranges[0] = whole;
	d->damaged = true;
	fall_back(d, d->ranges, suspect);
	return true;
}
