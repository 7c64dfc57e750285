/*
 * sha256_batch.c
 *		SHA-256 of up to eight consecutive slices at once.
 */
#include "core/sha256_batch.h"

/* For fewer slices libcrypto is as fast. */
#define MIN_LANES 3

static bool
hash_one(const FedBatch *batch, size_t slice, FedSha256 *context, uint8_t *hash)
{
	size_t		left = batch->bytes - slice * batch->slice_bytes;
	size_t		len = left < batch->slice_bytes ? left : batch->slice_bytes;

	for (size_t at = 0; at < len; at += batch->part_bytes)
	{
		if (!fed_sha256_update(context, batch->next_part(batch->arg, slice), len - at < batch->part_bytes ? len - at : batch->part_bytes))
			return false;
	}
	return fed_sha256_final(context, hash);
}

bool
fed_sha256_batch(const FedBatch *batch, FedSha256Lanes lanes, FedSha256 *context, uint8_t *hashes)
{
	size_t		whole = batch->bytes / batch->slice_bytes;
	size_t		slice = 0;

	if (lanes != NULL && whole >= MIN_LANES)
	{
		lanes(batch, whole, hashes);
		slice = whole;
	}
	for (; slice * batch->slice_bytes < batch->bytes; slice++)
	{
		if (!hash_one(batch, slice, context, hashes + slice * FED_SHA256_BYTES))
			return false;
	}
	return true;
}
