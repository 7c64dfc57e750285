/*
 * hasher.h
 *		The SHA-256 of each slice of a vector, computed while its bytes go by.
 *
 * Where the CPU hashes a batch of slices faster than one after the other, the
 * hasher collects them, and hashes one batch in a thread while the next arrives.
 * It copies nothing that arrives as a whole batch.
 */
#ifndef FED_COMMON_HASHER_H
#define FED_COMMON_HASHER_H

#include "common/slices.h"
#include "common/step.h"
#include "core/sha256_batch.h"

typedef struct FedHasher FedHasher;

/*
 * For a vector of so many bytes. hashes has room for all its slices, and is complete
 * once the last byte has been added. NULL without memory.
 */
extern FedHasher *fed_hasher_new(uint64_t bytes, uint8_t *hashes);

/* The same with these lanes, which may be NULL, instead of the best. */
extern FedHasher *fed_hasher_with(FedSha256Lanes lanes, uint64_t bytes, uint8_t *hashes);

/* The next bytes, cut anywhere. Bytes beyond the vector are an error. */
extern bool fed_hasher_add(FedHasher *hasher, const uint8_t *data, size_t len, FedError *err);

/* NULL is allowed. Call this before freeing the hashes, which a thread may still be writing. */
extern void fed_hasher_free(FedHasher *hasher);

/* The hashes of the slices of a vector that is in memory (or mapped); malloc'd. NULL, and err filled, on failure. */
extern uint8_t *fed_hash_slices(const uint8_t *data, uint64_t bytes, const FedStep *step, FedError *err);

/* Its digest: over these hashes. */
extern bool fed_hash_vector(const uint8_t *data, uint64_t bytes,
							uint8_t out[FED_SHA256_BYTES],
							const FedStep *step, FedError *err);

#endif							/* FED_COMMON_HASHER_H */
