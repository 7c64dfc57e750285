/*
 * hasher.h
 *		The digest of a vector, computed in a second thread while its slices arrive.
 *
 * On a processor without SHA instructions, hashing a slice takes longer than
 * receiving it over a fast network.
 */
#ifndef FED_MODEL_HASHER_H
#define FED_MODEL_HASHER_H

#include "common/slices.h"

typedef struct FedHasher FedHasher;

/* For a vector of so many slices. NULL on failure. */
extern FedHasher *fed_hasher_start(uint64_t slices, FedError *err);

/* Copies the next slice, which must not be empty. Waits if the thread has fallen behind. */
extern void fed_hasher_add(FedHasher *hasher, const uint8_t *data, size_t len);

/* Gives the digest of the slices that were added, and frees the hasher. */
extern bool fed_hasher_finish(FedHasher *hasher, uint8_t digest[FED_SHA256_BYTES], FedError *err);

#endif							/* FED_MODEL_HASHER_H */
