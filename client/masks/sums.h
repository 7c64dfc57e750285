/*
 * sums.h
 *		Encodes a trainer's evaluation sums as auxiliary values.
 *
 * Unlike metrics, sums are neither weighted nor clamped, so their total is exact.
 */
#ifndef FED_MASKS_SUMS_H
#define FED_MASKS_SUMS_H

#include <stdint.h>

#include <jansson.h>

#include "common/error.h"
#include "core/secagg/keys.h"

/* The first slots are real numbers of several words each. The others are counts of one word. */
#define FED_SUM_MOMENTS 100
#define FED_MOMENT_WORDS 12
#define FED_MAX_SUM_SLOTS 16384
#define FED_SUM_WORDS(slots) ((slots) + FED_SUM_MOMENTS * (FED_MOMENT_WORDS - 1))

/* Writes an object from slot to number into n words, which are zero. NULL leaves them so. */
extern bool fed_sums_encode(json_t *sums, uint32_t *words, uint32_t n, FedError *err);

/*
 * Replaces n words with pseudorandom ones that follow from a secret. That hides
 * the total, which zeros would not: they would leave the other Islands' part.
 */
extern bool fed_sums_scramble(const uint8_t secret[FED_KEY_BYTES], uint32_t *words, uint32_t n, FedError *err);

#endif							/* FED_MASKS_SUMS_H */
