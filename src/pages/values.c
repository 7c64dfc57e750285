/*
 * values.c
 *		Parameters of one vector as float32, whatever they are stored as.
 *
 * Other encodings are stored as they were sent, so that they save disk and WAL
 * too. A block of FED_PAGE_VALUES values is decoded here, next to the kernel
 * that wants them and in its cache. It may lie in two stored pages.
 */
#include "postgres.h"

#include "base/compat.h"
#include "core/encoding/encoding.h"
#include "pages/layout.h"
#include "pages/reader.h"
#include "pages/values.h"

StaticAssertDecl(FED_PAGE_VALUES == FED_BLOCK_VALUES && FED_SLICE_BYTES == FED_RUN_BYTES, "encodings are cut like pages and slices");

struct FedValueReader
{
	FedVector	vector;
	FedPageReader *pages;
	int			next_page;		/* of FED_PAGE_VALUES values */
	int			next_stored;	/* of FED_PAGE_BYTES bytes; the one before is at hand */
	int			run;			/* blocks in a slice */
	int			length;			/* of a whole block */
	bool		as_stored;		/* float32, or masked integers: 4 bytes a value */
	const uint8 *stored;
	uint8	   *joined;			/* a block of two stored pages; NULL if as_stored, as the next */
	float	   *values;			/* decoded */
};

/* Where a block begins, in bytes of the vector. */
static int64
place_of(const FedValueReader *reader, int page)
{
	return (int64) (page / reader->run) * FED_SLICE_BYTES + (int64) (page % reader->run) * reader->length;
}

/*
 * fed_value_reader_open places a reader before one page of FED_PAGE_VALUES
 * values. It is allocated in the current memory context. Locks and strategy: see
 * reader.c.
 */
FedValueReader *
fed_value_reader_open(const FedVector *vector, int first_page, BufferAccessStrategy strategy)
{
	FedValueReader *reader = palloc0(sizeof(FedValueReader));

	reader->vector = *vector;
	reader->run = (int) fed_run_blocks(vector->encoding);
	reader->length = (int) fed_block_length(vector->encoding, FED_PAGE_VALUES);
	reader->as_stored = reader->length == FED_PAGE_BYTES && !fed_encoding_is_packed(vector->encoding);
	if (!reader->as_stored)
	{
		reader->joined = palloc(FED_PAGE_BYTES);
		reader->values = palloc(FED_PAGE_BYTES);
	}
	reader->next_page = first_page;
	reader->next_stored = (int) (place_of(reader, first_page) / FED_PAGE_BYTES);
	reader->pages = fed_page_reader_open(vector, reader->next_stored, strategy);
	return reader;
}

/* So many bytes of the vector, which are in order; good until the next call. */
static const uint8 *
bytes_at(FedValueReader *reader, int64 place, int length)
{
	int			page = (int) (place / FED_PAGE_BYTES);
	int			offset = (int) (place % FED_PAGE_BYTES);
	int			here = Min(length, FED_PAGE_BYTES - offset);

	for (; reader->next_stored <= page; reader->next_stored++)
		reader->stored = fed_page_reader_next(reader->pages);
	if (here == length)
		return reader->stored + offset;
	memcpy(reader->joined, reader->stored + offset, here);
	reader->stored = fed_page_reader_next(reader->pages);
	reader->next_stored++;
	memcpy(reader->joined + here, reader->stored, length - here);
	return reader->joined;
}

/* The values of the next block. Behind plain ones there are zeros, which are decoded with them. */
static int
count_values(const FedValueReader *reader)
{
	int64		left = reader->vector.parameters - (int64) reader->next_page * FED_PAGE_VALUES;

	return fed_encoding_is_packed(reader->vector.encoding) ? (int) Max(0, Min(left, FED_PAGE_VALUES)) : FED_PAGE_VALUES;
}

static const float *
decode(FedValueReader *reader, const uint8 *bytes, int n_values, int length)
{
	size_t		bad;

	if (fed_decode(reader->vector.encoding, bytes, length, reader->values, n_values, &bad) != FED_DECODE_OK)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("page %d of vector " INT64_FORMAT " in \"%s\" contains a value that is not finite", reader->next_page,
						reader->vector.id, NameStr(reader->vector.relation))));
	memset(reader->values + n_values, 0, (FED_PAGE_VALUES - n_values) * sizeof(float));
	return reader->values;
}

/* fed_value_reader_copy: see fed_page_reader_copy. */
void
fed_value_reader_copy(FedValueReader *reader)
{
	fed_page_reader_copy(reader->pages);
}

/* fed_value_reader_touch: see fed_page_reader_touch. */
void
fed_value_reader_touch(const FedValueReader *reader)
{
	fed_page_reader_touch(reader->pages);
}

/*
 * fed_value_reader_next returns the next FED_PAGE_VALUES values, behind the end
 * of the vector zeros; good until the next call.
 */
const float *
fed_value_reader_next(FedValueReader *reader)
{
	int			n_values = count_values(reader);
	int			length = (int) fed_block_length(reader->vector.encoding, n_values);
	const uint8 *bytes = bytes_at(reader, place_of(reader, reader->next_page), length);
	const float *values = reader->as_stored ? (const float *) bytes
		: decode(reader, bytes, n_values, length);

	reader->next_page++;
	return values;
}

/* fed_value_reader_close ends the reading; the table's lock stays. */
void
fed_value_reader_close(FedValueReader *reader)
{
	fed_page_reader_close(reader->pages);
	if (!reader->as_stored)
	{
		pfree(reader->joined);
		pfree(reader->values);
	}
	pfree(reader);
}
