/*
 * sha256_resume_test.c
 *		Compares the resumable SHA-256 with libcrypto's, also as it is built without OpenSSL's deprecated calls.
 */
#define OPENSSL_NO_DEPRECATED

#include <setjmp.h>
#include <stdarg.h>
#include <stddef.h>
#include <stdint.h>

#include <cmocka.h>
#include <openssl/evp.h>

#include "core/sha256_resume.h"

#define fed_sha256_resume portable_resume
#include "core/sha256_resume.c"
#undef fed_sha256_resume

static void
every_length_and_split(void **unused)
{
	uint8_t		data[300];

	(void) unused;
	for (size_t i = 0; i < sizeof(data); i++)
		data[i] = (uint8_t) (i * 167 + 13);
	for (size_t len = 0; len <= sizeof(data); len++)
	{
		uint8_t		expected[FED_SHA256_BYTES];

		assert_int_equal(EVP_Digest(data, len, expected, NULL, EVP_sha256(), NULL), 1);
		for (size_t split = 0; split <= len; split += BLOCK_BYTES)
		{
			uint8_t		state[FED_SHA256_BYTES] = {0};

			/* Each implementation continues from the other's state. */
			assert_true(portable_resume(state, 0, data, split, false));
			assert_true(fed_sha256_resume(state, split, data + split, len - split, true));
			assert_memory_equal(state, expected, sizeof(state));
			assert_true(fed_sha256_resume(state, 0, data, split, false));
			assert_true(portable_resume(state, split, data + split, len - split, true));
			assert_memory_equal(state, expected, sizeof(state));
		}
	}
}

int
main(void)
{
	const struct CMUnitTest tests[] = {cmocka_unit_test(every_length_and_split)};

	return cmocka_run_group_tests(tests, NULL, NULL);
}
