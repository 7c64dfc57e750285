/*
 * sha256_resume.h
 *		SHA-256 of a file that is too large to hash in one transaction.
 */
#ifndef FED_CORE_SHA256_RESUME_H
#define FED_CORE_SHA256_RESUME_H

#include "core/digest.h"

/*
 * Hashes the len bytes that follow the first offset bytes of a file. state holds the intermediate hash value of
 * FIPS 180-4, big-endian so that it is valid on any machine. It is ignored at offset 0, and is the file's digest after
 * the last part. All other parts must be multiples of 64 bytes. False if they are not, or if libcrypto refuses.
 */
extern bool fed_sha256_resume(uint8_t state[FED_SHA256_BYTES], uint64_t offset, const void *data, size_t len,
							  bool is_last);

#endif							/* FED_CORE_SHA256_RESUME_H */
