/*
 * sums.c
 *		Encodes a trainer's evaluation sums as auxiliary values.
 */
#include "masks/sums.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include <openssl/crypto.h>

#include "common/slices.h"
#include "core/digest.h"

/* The signed digits of 128 Islands add up within 32 bits, so no carry is lost. */
#define DIGIT_BITS 24
#define FRACTION_DIGITS 4

static void
encode_moment(double value, uint32_t *words)
{
	for (int i = 0; i < FED_MOMENT_WORDS; i++)
		words[i] = (uint32_t) (int32_t) fmod(ldexp(value, DIGIT_BITS * (FRACTION_DIGITS - i)), 1 << DIGIT_BITS);
}

bool
fed_sums_encode(json_t *sums, uint32_t *words, uint32_t n, FedError *err)
{
	const char *key;
	json_t	   *number;

	json_object_foreach(sums, key, number)
	{
		char	   *end;
		unsigned long slot = strtoul(key, &end, 10);
		double		value = json_number_value(number);
		bool		exists = end != key && *end == '\0' && slot < FED_MAX_SUM_SLOTS && FED_SUM_WORDS(slot) < n;

		if (exists && slot < FED_SUM_MOMENTS && fabs(value) <= 1e57)
			encode_moment(value, words + slot * FED_MOMENT_WORDS);
		else if (exists && value >= 0 && value < 1e9 && value == floor(value))
			words[FED_SUM_WORDS(slot)] = (uint32_t) value;
		else
			return fed_error_set(err, FED_ERR_TRAINER, "\"sums\" in FED_RESULT has a slot or a value that is out of range");
	}
	return true;
}

bool
fed_sums_scramble(const uint8_t secret[FED_KEY_BYTES], uint32_t *words, uint32_t n, FedError *err)
{
	struct
	{
		char		label[16];
		uint8_t		secret[FED_KEY_BYTES];
		uint32_t	index;
	}			input = {.label = "FSA1 scramble"};
	uint8_t		digest[FED_SHA256_BYTES] = {0};
	bool		ok = true;

	memcpy(input.secret, secret, FED_KEY_BYTES);
	for (; ok && input.index < n; input.index++)
	{
		ok = fed_sha256(&input, sizeof(input), digest);
		memcpy(&words[input.index], digest, sizeof(*words));
	}
	OPENSSL_cleanse(&input, sizeof(input));
	return ok || fed_digest_error(err);
}
