/*
 * hashes.h
 *		The SHA-256 of slices that this transaction has just written.
 */
#ifndef FED_PAGES_HASHES_H
#define FED_PAGES_HASHES_H

#include "pages/vectors.h"

extern void fed_hash_written_slices(const FedVector *vector, int first, int count, uint8 *hashes);

#endif							/* FED_PAGES_HASHES_H */
