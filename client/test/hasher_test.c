/*
 * hasher_test.c
 *		However the bytes of a vector arrive, each slice gets the hash that libcrypto gives it.
 */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "common/hasher.h"

#define LONGEST ((3 * FED_BATCH_SLICES + 3) * FED_SLICE_BYTES + 4)

static uint8_t vector[LONGEST];

static bool
are_right(const uint8_t *hashes, uint64_t bytes)
{
	uint8_t		expected[FED_SHA256_BYTES];
	bool		ok = true;

	for (uint64_t slice = 0; ok && slice < fed_slice_count(bytes); slice++)
		ok = fed_sha256(vector + slice * FED_SLICE_BYTES, fed_slice_length(bytes, slice), expected) &&
			memcmp(hashes + slice * FED_SHA256_BYTES, expected, sizeof(expected)) == 0;
	return ok;
}

/* As in a download, each part is overwritten as soon as it has been added. */
static bool
hashes_in_parts(FedSha256Lanes lanes, uint64_t bytes, size_t part_bytes)
{
	uint8_t    *hashes = calloc(fed_slice_count(bytes) * FED_SHA256_BYTES + 1, 1);
	uint8_t    *part = malloc(part_bytes);
	FedHasher  *hasher = fed_hasher_with(lanes, bytes, hashes);
	bool		ok = true;

	for (uint64_t at = 0; ok && at < bytes; at += part_bytes)
	{
		size_t		len = bytes - at < part_bytes ? bytes - at : part_bytes;

		ok = fed_hasher_add(hasher, memcpy(part, vector + at, len), len, NULL);
		memset(part, 0, len);
	}
	ok = ok && !fed_hasher_add(hasher, part, 1, NULL) && are_right(hashes, bytes);
	fed_hasher_free(hasher);
	free(part);
	free(hashes);
	return ok;
}

/* With lanes even where they are not the fastest, so that every machine with AVX2 tests the batches. */
static bool
hashes_both_ways(uint64_t bytes, size_t part_bytes)
{
	return hashes_in_parts(NULL, bytes, part_bytes) && hashes_in_parts(fed_sha256_lanes_avx2(), bytes, part_bytes);
}

static bool
finishes_when_abandoned(uint8_t *hashes)
{
	FedHasher  *hasher = fed_hasher_with(NULL, LONGEST, memset(hashes, 0, FED_SHA256_BYTES));
	bool		ok = fed_hasher_add(hasher, vector, 1, NULL) &&
		fed_hasher_add(hasher, vector + 1, FED_SLICE_BYTES, NULL);

	fed_hasher_free(hasher);
	return ok && are_right(hashes, FED_SLICE_BYTES);
}

int
main(void)
{
	uint8_t    *hashes;

	for (size_t i = 0; i < LONGEST; i++)
		vector[i] = (uint8_t) (i % 251);
	check(hashes_both_ways(0, 4), "no slice");
	check(hashes_both_ways(4, 4), "one value");
	check(hashes_both_ways(2 * FED_SLICE_BYTES, FED_SLICE_BYTES), "two whole slices");
	check(hashes_both_ways(LONGEST, FED_SLICE_BYTES), "more slices than a batch has, and a short one");
	check(hashes_both_ways(LONGEST, 700001), "parts that end anywhere");
	check(hashes_both_ways(LONGEST, LONGEST), "all at once");
	hashes = fed_hash_slices(vector, LONGEST, NULL, NULL);
	check(are_right(hashes, LONGEST), "a vector in memory");
	check(finishes_when_abandoned(hashes), "freeing a hasher waits for its thread");
	free(hashes);
	return checks_done();
}
