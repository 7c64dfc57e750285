/*
 * sha256_batch_test.c
 *		Slices hashed side by side get the hashes that libcrypto gives each by itself.
 */
#include "support.h"

#include "core/sha256_batch.h"

/* Hands out copies of exactly a part's length, so that a sanitizer sees a read beyond one, or after its time. */
typedef struct Source
{
	FedBatch	batch;
	uint8_t    *data;
	size_t		taken[FED_BATCH_SLICES];
	uint8_t    *parts[FED_BATCH_SLICES];
} Source;

static const uint8_t *
next_part(void *arg, size_t slice)
{
	Source	   *source = arg;
	size_t		at = slice * source->batch.slice_bytes + source->taken[slice];
	size_t		len = source->batch.bytes - at < source->batch.part_bytes ? source->batch.bytes - at : source->batch.part_bytes;

	assert_true(at < source->batch.bytes && source->taken[slice] < source->batch.slice_bytes);
	source->taken[slice] += len;
	free(source->parts[slice]);
	return source->parts[slice] = memcpy(malloc(len), source->data + at, len);
}

static void
check_batch(FedSha256Lanes lanes, size_t bytes, size_t slice_bytes, size_t part_bytes, uint64_t *random)
{
	size_t		slices = (bytes + slice_bytes - 1) / slice_bytes;
	Source		source = {{bytes, slice_bytes, part_bytes, next_part, &source}, malloc(bytes), {0}, {0}};
	uint8_t    *hashes = calloc(slices, FED_SHA256_BYTES);
	FedSha256  *context = fed_sha256_new();

	fill_random(random, source.data, bytes);
	assert_true(fed_sha256_batch(&source.batch, lanes, context, hashes));
	for (size_t i = 0; i < slices; i++)
	{
		uint8_t		expected[FED_SHA256_BYTES];

		assert_true(fed_sha256(source.data + i * slice_bytes, i + 1 < slices ? slice_bytes : bytes - i * slice_bytes, expected));
		assert_memory_equal(hashes + i * FED_SHA256_BYTES, expected, FED_SHA256_BYTES);
		free(source.parts[i]);
	}
	fed_sha256_free(context);
	free(hashes);
	free(source.data);
}

/* Every length of a batch of tiny slices, and real slices in pages and in one piece. */
static void
check_batches(FedSha256Lanes lanes)
{
	uint64_t	random = 1;

	for (size_t bytes = 1; bytes <= FED_BATCH_SLICES * 384; bytes++)
		check_batch(lanes, bytes, 384, 64 * (1 + bytes % 3), &random);
	check_batch(lanes, FED_BATCH_SLICES * 1048320, 1048320, 8064, &random);
	check_batch(lanes, 3 * 1048320 + 4, 1048320, 1048320, &random);
}

static void
without_lanes(void **state)
{
	(void) state;
	check_batches(NULL);
}

static void
with_avx2(void **state)
{
	(void) state;
	if (fed_sha256_lanes_avx2() == NULL)
		skip();
	check_batches(fed_sha256_lanes_avx2());
}

static void
with_avx512(void **state)
{
	(void) state;
	if (fed_sha256_lanes_avx512() == NULL)
		skip();
	check_batches(fed_sha256_lanes_avx512());
}

int
main(void)
{
	const struct CMUnitTest tests[] = {
		cmocka_unit_test(without_lanes),
		cmocka_unit_test(with_avx2),
		cmocka_unit_test(with_avx512)
	};

	return RUN_TESTS(tests);
}
