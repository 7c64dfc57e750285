/*
 * hash.c
 *		The SHA-256 of a stored file, computed a range of slices at a time.
 */
#include "postgres.h"

#include "base/compat.h"
#include "core/sha256_resume.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "pages/layout.h"
#include "pages/reader.h"
#include "storage/bufmgr.h"

PG_FUNCTION_INFO_V1(federated_hash_slices);

/*
 * federated.hash_slices(vector_id bigint, first int, count int, state bytea) returns bytea
 *
 * Takes the result of the call for the preceding slices. After the last slice, the result is the vector's SHA-256.
 */
Datum
federated_hash_slices(PG_FUNCTION_ARGS)
{
	FedVector	vector = fed_vector_lookup(PG_GETARG_INT64(0));
	int			first = PG_GETARG_INT32(1);
	int64		offset = (int64) first * FED_SLICE_BYTES;
	int64		end = Min(vector.bytes, offset + (int64) PG_GETARG_INT32(2) * FED_SLICE_BYTES);
	bytea	   *state = PG_GETARG_BYTEA_P_COPY(3);
	BufferAccessStrategy strategy = GetAccessStrategy(BAS_BULKREAD);
	FedPageReader *reader;

	if (VARSIZE(state) != VARHDRSZ + FED_SHA256_BYTES || first < 0 || end < offset)
		elog(ERROR, "invalid hash state or slice range for vector " INT64_FORMAT, vector.id);
	reader = fed_page_reader_open(&vector, first * FED_SLICE_PAGES, strategy);
	do
	{
		size_t		len = Min(end - offset, FED_PAGE_BYTES);
		const void *page = len > 0 ? fed_page_reader_next(reader) : NULL;

		if (!fed_sha256_resume((uint8 *) VARDATA(state), offset, page, len, offset + (int64) len == vector.bytes))
			elog(ERROR, "could not compute SHA-256");
		offset += len;
		CHECK_FOR_INTERRUPTS();
	} while (offset < end);
	fed_page_reader_close(reader);
	FreeAccessStrategy(strategy);
	PG_RETURN_BYTEA_P(state);
}
