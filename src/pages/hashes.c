/*
 * hashes.c
 *		The SHA-256 of slices that this transaction has just written.
 *
 * The pages are read back from shared buffers. So several slices can be hashed
 * side by side, and the process holds only a page of each.
 */
#include "postgres.h"

#include "access/xact.h"
#include "base/compat.h"
#include "core/sha256_batch.h"
#include "pages/hashes.h"
#include "pages/layout.h"
#include "pages/reader.h"
#include "utils/snapmgr.h"

static const uint8 *
next_page(void *readers, size_t slice)
{
	return fed_page_reader_next(((FedPageReader **) readers)[slice]);
}

static void
hash_batch(const FedBatch *batch, uint8 *hashes)
{
	FedSha256  *context = fed_sha256_new();

	PG_TRY();
	{
		if (context == NULL || !fed_sha256_batch(batch, fed_sha256_lanes_best(), context, hashes))
			elog(ERROR, "could not compute SHA-256");
	}
	PG_FINALLY();
	{
		fed_sha256_free(context);
	}
	PG_END_TRY();
}

/*
 * fed_hash_written_slices writes FED_SHA256_BYTES for each of up to
 * FED_BATCH_SLICES consecutive slices.
 */
void
fed_hash_written_slices(const FedVector *vector, int first, int count, uint8 *hashes)
{
	FedPageReader *readers[FED_BATCH_SLICES];
	const FedBatch batch = {fed_vector_range_length(vector, first, count), FED_SLICE_BYTES, FED_PAGE_BYTES, next_page, readers};

	Assert(count <= FED_BATCH_SLICES);
	/* The statement's snapshot does not see what the statement has written. */
	CommandCounterIncrement();
	PushActiveSnapshot(GetTransactionSnapshot());
	for (int i = 0; i < count; i++)
	{
		readers[i] = fed_page_reader_open(vector, (first + i) * FED_SLICE_PAGES, NULL);
		/* The caller's readers may have pinned all the buffers that can be spared. */
		fed_page_reader_copy(readers[i]);
	}
	hash_batch(&batch, hashes);
	for (int i = 0; i < count; i++)
		fed_page_reader_close(readers[i]);
	PopActiveSnapshot();
}
