/*
 * sha256_resume.c
 *		SHA-256 of a file that is too large to hash in one transaction.
 *
 * The EVP interface cannot export its state, so this uses the low-level interface, which OpenSSL 3 deprecates.
 */
#define OPENSSL_SUPPRESS_DEPRECATED

#include "core/sha256_resume.h"

#include <openssl/sha.h>

static void
load_state(SHA256_CTX *context, const uint8_t *state, uint64_t offset)
{
	for (int i = 0; i < FED_SHA256_BYTES; i++)
		context->h[i / 4] = context->h[i / 4] << 8 | state[i];
	/* The two halves of the length in bits. */
	context->Nl = (uint32_t) (offset << 3);
	context->Nh = (uint32_t) (offset >> 29);
}

bool
fed_sha256_resume(uint8_t state[FED_SHA256_BYTES], uint64_t offset, const void *data, size_t len, bool is_last)
{
	SHA256_CTX	context;

	if (offset % SHA256_CBLOCK != 0 || (!is_last && len % SHA256_CBLOCK != 0) || SHA256_Init(&context) != 1)
		return false;
	if (offset > 0)
		load_state(&context, state, offset);
	if (len > 0 && SHA256_Update(&context, data, len) != 1)
		return false;
	if (is_last)
		return SHA256_Final(state, &context) == 1;
	for (int i = 0; i < FED_SHA256_BYTES; i++)
		state[i] = (uint8_t) (context.h[i / 4] >> (24 - 8 * (i % 4)));
	return true;
}
