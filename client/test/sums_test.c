/*
 * sums_test.c
 *		Evaluation sums survive their encoding and a sum over the largest cohort.
 */
#include <math.h>
#include <string.h>

#include "check.h"
#include "masks/plan.h"
#include "masks/sums.h"

#define WORDS FED_SUM_WORDS(104)

static uint32_t words[WORDS];

static bool
encode(const char *text)
{
	json_t	   *sums = json_loads(text, 0, NULL);
	bool		ok;

	memset(words, 0, sizeof(words));
	ok = fed_sums_encode(sums, words, WORDS, NULL);
	json_decref(sums);
	return ok;
}

/* Decodes a moment as the coordinator does, after so many Islands have sent the same words. */
static double
total(int slot, uint32_t islands)
{
	double		sum = 0;

	for (int i = 0; i < 12; i++)
		sum += ldexp((int32_t) (words[12 * slot + i] * islands), 24 * i - 96);
	return sum;
}

int
main(void)
{
	static const uint32_t zeros[WORDS];
	static const char *const refused[] = {
		"{\"104\": 1}", "{\"-1\": 1}", "{\"\": 1}", "{\"1x\": 1}", "{\"18446744073709551615\": 1}",
		"{\"0\": 1e58}", "{\"0\": -1e58}", "{\"100\": -1}", "{\"100\": 0.5}", "{\"100\": 1e9}"
	};

	check(fed_sums_encode(NULL, words, WORDS, NULL) && memcmp(words, zeros, sizeof(words)) == 0, "missing sums are zeros");
	check(encode("{\"100\": 1, \"103\": 999999999}") && words[1200] == 1 && words[1203] == 999999999, "counts follow the moments");
	check(encode("{\"0\": 0.1, \"1\": -1234.5678, \"99\": 1e57}") && total(0, 1) == 0.1 && total(1, 1) == -1234.5678 &&
		  total(99, 1) == 1e57, "small, negative and large moments are exact");
	check(encode("{\"0\": 16777215, \"1\": -16777215}") && total(0, FED_SECAGG_MAX_COHORT) == 16777215.0 * FED_SECAGG_MAX_COHORT &&
		  total(1, FED_SECAGG_MAX_COHORT) == -16777215.0 * FED_SECAGG_MAX_COHORT, "the largest digits of a full cohort do not overflow");
	for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++)
		check(!encode(refused[i]), refused[i]);
	return checks_done();
}
