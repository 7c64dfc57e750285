/*
 * sha256_resume.c
 *		SHA-256 of a file that is too large to hash in one transaction.
 *
 * The EVP interface cannot export its state, so this uses the low-level interface, which OpenSSL 3 deprecates.
 * Where OpenSSL was built without it, slower portable code takes its place.
 */
#define OPENSSL_SUPPRESS_DEPRECATED

#include "core/sha256_resume.h"

#include <string.h>

#include <openssl/sha.h>

#include "core/sha256_constants.h"

static uint32_t
load_word(const uint8_t *bytes)
{
	return (uint32_t) bytes[0] << 24 | (uint32_t) bytes[1] << 16 | (uint32_t) bytes[2] << 8 | bytes[3];
}

#ifndef OPENSSL_NO_DEPRECATED_3_0

static bool
compress_blocks(uint32_t hash[8], const uint8_t *data, size_t len)
{
	SHA256_CTX	context;

	if (SHA256_Init(&context) != 1)
		return false;
	memcpy(context.h, hash, sizeof(context.h));
	if (SHA256_Update(&context, data, len) != 1)
		return false;
	memcpy(hash, context.h, sizeof(context.h));
	return true;
}

#else

/* FIPS 180-4, section 6.2.2 */
static bool
compress_blocks(uint32_t hash[8], const uint8_t *data, size_t len)
{
	for (size_t at = 0; at < len; at += BLOCK_BYTES)
	{
		uint32_t	w[64];
		uint32_t	a = hash[0], b = hash[1], c = hash[2], d = hash[3];
		uint32_t	e = hash[4], f = hash[5], g = hash[6], h = hash[7];

		for (int t = 0; t < 16; t++)
			w[t] = load_word(data + at + 4 * t);
		for (int t = 16; t < 64; t++)
		{
			uint32_t	x = w[t - 15], y = w[t - 2];

			w[t] = w[t - 16] + (ROTR(x, 7) ^ ROTR(x, 18) ^ x >> 3) + w[t - 7] + (ROTR(y, 17) ^ ROTR(y, 19) ^ y >> 10);
		}
		for (int t = 0; t < 64; t++)
		{
			uint32_t	t1 = h + K[t] + w[t] + ((e & f) ^ (~e & g)) + (ROTR(e, 6) ^ ROTR(e, 11) ^ ROTR(e, 25));
			uint32_t	t2 = (ROTR(a, 2) ^ ROTR(a, 13) ^ ROTR(a, 22)) + ((a & b) ^ (a & c) ^ (b & c));

			h = g, g = f, f = e, e = d + t1;
			d = c, c = b, b = a, a = t1 + t2;
		}
		hash[0] += a, hash[1] += b, hash[2] += c, hash[3] += d;
		hash[4] += e, hash[5] += f, hash[6] += g, hash[7] += h;
	}
	return true;
}

#endif

/* Hashes the incomplete block at the end of the data, with the padding for a file of total_bytes. */
static bool
compress_tail(uint32_t hash[8], const uint8_t *data, size_t len, uint64_t total_bytes)
{
	uint8_t		padded[2 * BLOCK_BYTES] = {0};
	size_t		rest = len % BLOCK_BYTES;
	size_t		size = rest + sizeof(uint64_t) < BLOCK_BYTES ? BLOCK_BYTES : 2 * BLOCK_BYTES;

	if (rest > 0)
		memcpy(padded, data + len - rest, rest);
	padded[rest] = 0x80;
	for (size_t i = 0; i < sizeof(uint64_t); i++)
		padded[size - 1 - i] = (uint8_t) ((total_bytes * 8) >> (8 * i));
	return compress_blocks(hash, padded, size);
}

bool
fed_sha256_resume(uint8_t state[FED_SHA256_BYTES], uint64_t offset, const void *data, size_t len, bool is_last)
{
	uint32_t	hash[8];

	if (offset % BLOCK_BYTES != 0 || (!is_last && len % BLOCK_BYTES != 0))
		return false;
	for (int i = 0; i < 8; i++)
		hash[i] = offset > 0 ? load_word(state + 4 * i) : initial_state[i];
	if (!compress_blocks(hash, data, len - len % BLOCK_BYTES))
		return false;
	if (is_last && !compress_tail(hash, data, len, offset + len))
		return false;
	for (int i = 0; i < FED_SHA256_BYTES; i++)
		state[i] = (uint8_t) (hash[i / 4] >> (24 - 8 * (i % 4)));
	return true;
}
