/*
 * sha256_batch.h
 *		SHA-256 of up to eight consecutive slices at once.
 *
 * Without SHA instructions, as on Intel's servers before Ice Lake, libcrypto
 * hashes more slowly than a fast network delivers, and it has no interface for
 * several messages. With one slice in each lane of a SIMD register, AVX2 is about
 * 3 times as fast, and AVX-512 5 times.
 */
#ifndef FED_CORE_SHA256_BATCH_H
#define FED_CORE_SHA256_BATCH_H

#include "core/digest.h"

#define FED_BATCH_SLICES 8

/* The slices are read in parts, so they need not be contiguous. */
typedef struct FedBatch
{
	size_t		bytes;			/* of all slices; only the last may be short */
	size_t		slice_bytes;	/* a multiple of part_bytes */
	size_t		part_bytes;		/* a multiple of 64 */
	/* The next part of a slice, counted from 0; valid until that slice is asked for again. */
	const uint8_t *(*next_part) (void *arg, size_t slice);
	void	   *arg;
} FedBatch;

/* Hashes the first n >= 1 slices, which are whole. Takes as long for one as for eight. */
typedef void (*FedSha256Lanes) (const FedBatch *batch, size_t n, uint8_t *hashes);

/* NULL where the CPU or the operating system lacks the instructions. */
extern FedSha256Lanes fed_sha256_lanes_avx2(void);
extern FedSha256Lanes fed_sha256_lanes_avx512(void);

/* The faster of the two. NULL if libcrypto should hash instead: it has SHA instructions to use, or is in FIPS mode. */
extern FedSha256Lanes fed_sha256_lanes_best(void);

/*
 * Writes FED_SHA256_BYTES for each slice. The libcrypto context hashes those for which
 * lanes do not pay, and all of them if lanes is NULL. False if libcrypto refuses.
 */
extern bool fed_sha256_batch(const FedBatch *batch, FedSha256Lanes lanes, FedSha256 *context, uint8_t *hashes);

#endif							/* FED_CORE_SHA256_BATCH_H */
