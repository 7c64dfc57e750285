/*
 * hasher.c
 *		The SHA-256 of each slice of a vector, computed while its bytes go by.
 */
#include "common/hasher.h"

#include <pthread.h>
#include <stdlib.h>
#include <string.h>

/* One batch. While a thread works on it, nothing else touches it. */
typedef struct Job
{
	FedSha256Lanes lanes;
	FedSha256  *context;
	FedBatch	batch;
	uint8_t    *hashes;
	bool		failed;
} Job;

struct FedHasher
{
	Job			job;
	pthread_t	thread;
	bool		has_thread;
	size_t		batch_bytes;
	uint64_t	unhashed;		/* bytes, including those in the buffer */
	size_t		buffered;
	size_t		offset;			/* of the buffer that is being filled; the thread reads the other one */
	uint8_t		buffers[];
};

static size_t
smaller(uint64_t a, size_t b)
{
	return a < b ? (size_t) a : b;
}

FedHasher *
fed_hasher_with(FedSha256Lanes lanes, uint64_t bytes, uint8_t *hashes)
{
	size_t		batch_bytes = smaller(bytes, (lanes != NULL ? FED_BATCH_SLICES : 1) * FED_SLICE_BYTES);
	FedHasher  *hasher = malloc(sizeof(FedHasher) + 2 * batch_bytes);

	if (hasher == NULL)
		return NULL;
	*hasher = (FedHasher) {{lanes, fed_sha256_new(), .hashes = hashes}, .batch_bytes = batch_bytes, .unhashed = bytes};
	if (hasher->job.context != NULL)
		return hasher;
	free(hasher);
	return NULL;
}

FedHasher *
fed_hasher_new(uint64_t bytes, uint8_t *hashes)
{
	return fed_hasher_with(fed_sha256_lanes_best(), bytes, hashes);
}

static bool
await_job(FedHasher *hasher)
{
	if (hasher->has_thread)
		pthread_join(hasher->thread, NULL);
	hasher->has_thread = false;
	return !hasher->job.failed;
}

void
fed_hasher_free(FedHasher *hasher)
{
	if (hasher == NULL)
		return;
	(void) await_job(hasher);
	fed_sha256_free(hasher->job.context);
	free(hasher);
}

static const uint8_t *
whole_slice(void *data, size_t slice)
{
	return (const uint8_t *) data + slice * FED_SLICE_BYTES;
}

static void *
run_job(void *arg)
{
	Job		   *job = arg;

	job->failed = !fed_sha256_batch(&job->batch, job->lanes, job->context, job->hashes);
	job->hashes += fed_slice_count(job->batch.bytes) * FED_SHA256_BYTES;
	return NULL;
}

/*
 * A sender fills the socket's buffer long before a batch is hashed, and then stalls. So a thread takes the batch,
 * unless it is the last one or lies in the caller's memory.
 */
static bool
hash_batch(FedHasher *hasher, const uint8_t *data, size_t len, bool in_place)
{
	if (!await_job(hasher))
		return false;
	hasher->job.batch = (FedBatch) {len, FED_SLICE_BYTES, FED_SLICE_BYTES, whole_slice, (void *) data};
	hasher->unhashed -= len;
	hasher->buffered = 0;
	if (!in_place && hasher->unhashed > 0 && pthread_create(&hasher->thread, NULL, run_job, &hasher->job) == 0)
	{
		hasher->has_thread = true;
		hasher->offset = hasher->batch_bytes - hasher->offset;
		return true;
	}
	run_job(&hasher->job);
	return !hasher->job.failed;
}

bool
fed_hasher_add(FedHasher *hasher, const uint8_t *data, size_t len, FedError *err)
{
	if (len > hasher->unhashed - hasher->buffered)
		return fed_error_set(err, FED_ERR_LOCAL, "the vector is longer than expected");
	while (len > 0)
	{
		size_t		batch = smaller(hasher->unhashed, hasher->batch_bytes);
		size_t		taken = smaller(len, batch - hasher->buffered);
		bool		in_place = taken == batch;
		uint8_t    *buffer = hasher->buffers + hasher->offset;

		if (!in_place)
			memcpy(buffer + hasher->buffered, data, taken);
		hasher->buffered += taken;
		if (hasher->buffered == batch && !hash_batch(hasher, in_place ? data : buffer, batch, in_place))
			return fed_digest_error(err);
		data += taken;
		len -= taken;
	}
	return true;
}

uint8_t *
fed_hash_slices(const uint8_t *data, uint64_t bytes, const FedStep *step, FedError *err)
{
	const size_t batch = FED_BATCH_SLICES * FED_SLICE_BYTES;
	uint8_t    *hashes = malloc((size_t) fed_slice_count(bytes) * FED_SHA256_BYTES + 1);
	FedHasher  *hasher = fed_hasher_new(bytes, hashes);
	bool		ok = (hashes != NULL && hasher != NULL) || fed_error_memory(err);

	for (uint64_t at = 0; ok && at < bytes; at += batch)
	{
		size_t		len = bytes - at < batch ? (size_t) (bytes - at) : batch;

		ok = fed_hasher_add(hasher, data + at, len, err) && fed_step(step, at + len, bytes, err);
	}
	fed_hasher_free(hasher);
	if (ok)
		return hashes;
	free(hashes);
	return NULL;
}

bool
fed_hash_vector(const uint8_t *data, uint64_t bytes, uint8_t out[FED_SHA256_BYTES],
				const FedStep *step, FedError *err)
{
	uint8_t    *hashes = fed_hash_slices(data, bytes, step, err);
	bool		ok = hashes != NULL && fed_vector_digest(hashes, fed_slice_count(bytes), out, err);

	free(hashes);
	return ok;
}
