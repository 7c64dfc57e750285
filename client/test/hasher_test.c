/*
 * hasher_test.c
 *		The thread gives the same digest as hashing a whole vector at once.
 */
#include <stdlib.h>
#include <string.h>

#include "check.h"
#include "model/hasher.h"

#define LONGEST (7 * FED_SLICE_BYTES + 4)

/* As in a download, all slices come in one buffer, which is overwritten as soon as a slice has been added. */
static bool
has_same_digest(const uint8_t *vector, uint64_t bytes)
{
	static uint8_t buffer[FED_SLICE_BYTES];
	uint8_t		expected[FED_SHA256_BYTES];
	uint8_t		digest[FED_SHA256_BYTES];
	FedHasher  *hasher = fed_hasher_start(fed_slice_count(bytes), NULL);

	for (uint64_t slice = 0; slice < fed_slice_count(bytes); slice++)
	{
		memcpy(buffer, vector + slice * FED_SLICE_BYTES, fed_slice_length(bytes, slice));
		fed_hasher_add(hasher, buffer, fed_slice_length(bytes, slice));
		memset(buffer, 0, sizeof(buffer));
	}
	return fed_hasher_finish(hasher, digest, NULL) && fed_hash_vector(vector, bytes, expected, NULL, NULL) &&
		memcmp(digest, expected, sizeof(digest)) == 0;
}

int
main(void)
{
	uint8_t    *vector = malloc(LONGEST);

	for (size_t i = 0; i < LONGEST; i++)
		vector[i] = (uint8_t) (i % 251);
	check(has_same_digest(vector, 0), "no slice");
	check(has_same_digest(vector, 4), "one value");
	check(has_same_digest(vector, 2 * FED_SLICE_BYTES), "two whole slices");
	check(has_same_digest(vector, LONGEST), "more slices than the thread has buffers, and a short one");
	free(vector);
	return checks_done();
}
