/*
 * hasher.c
 *		The SHA-256 of each slice of a vector, computed while its bytes go by.
 */
#include "common/hasher.h"

#include <stdlib.h>
#include <string.h>

struct FedHasher
{
	FedSha256Lanes lanes;
	FedSha256  *context;
	size_t		batch_bytes;
	uint64_t	unhashed;		/* bytes, including those in the buffer */
	uint8_t    *next_hash;
	size_t		buffered;
	uint8_t		buffer[];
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
	FedHasher  *hasher = malloc(sizeof(FedHasher) + batch_bytes);

	if (hasher == NULL)
		return NULL;
	*hasher = (FedHasher) {lanes, fed_sha256_new(), batch_bytes, bytes, hashes, 0};
	if (hasher->context != NULL)
		return hasher;
	free(hasher);
	return NULL;
}

FedHasher *
fed_hasher_new(uint64_t bytes, uint8_t *hashes)
{
	return fed_hasher_with(fed_sha256_lanes_best(), bytes, hashes);
}

void
fed_hasher_free(FedHasher *hasher)
{
	if (hasher != NULL)
		fed_sha256_free(hasher->context);
	free(hasher);
}

static const uint8_t *
whole_slice(void *data, size_t slice)
{
	return (const uint8_t *) data + slice * FED_SLICE_BYTES;
}

static bool
hash_batch(FedHasher *hasher, const uint8_t *data, size_t len)
{
	const FedBatch batch = {len, FED_SLICE_BYTES, FED_SLICE_BYTES, whole_slice, (void *) data};

	if (!fed_sha256_batch(&batch, hasher->lanes, hasher->context, hasher->next_hash))
		return false;
	hasher->next_hash += fed_slice_count(len) * FED_SHA256_BYTES;
	hasher->unhashed -= len;
	hasher->buffered = 0;
	return true;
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

		if (!in_place)
			memcpy(hasher->buffer + hasher->buffered, data, taken);
		hasher->buffered += taken;
		if (hasher->buffered == batch && !hash_batch(hasher, in_place ? data : hasher->buffer, batch))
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
