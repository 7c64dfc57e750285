/*
 * packed.c
 *		SQL functions for encodings in which a page of values becomes bytes
 *		together: int8 and top_k.
 *
 * The bytes are as they arrived: nothing about them is believed.
 */
#include "postgres.h"

#include "access/htup_details.h"
#include "base/compat.h"
#include "core/encoding/encoding.h"
#include "core/kernels/kernels.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "pages/encodings.h"
#include "pages/layout.h"
#include "pages/values.h"
#include "utils/builtins.h"

PG_FUNCTION_INFO_V1(federated_slice_values);
PG_FUNCTION_INFO_V1(federated_read_packed);
PG_FUNCTION_INFO_V1(federated_packed_page);

/* What there is to say of a slice: columns of federated.read_packed. */
typedef struct Findings
{
	double		squares;
	const char *reason;			/* NULL: nothing is wrong */
	int64		place;			/* of a value that is not finite */
	const char *detail;			/* or how the bytes are malformed */
} Findings;

/*
 * federated.slice_values(encoding text) returns bigint
 */
Datum
federated_slice_values(PG_FUNCTION_ARGS)
{
	PG_RETURN_INT64((int64) fed_run_blocks(fed_get_encoding(PG_GETARG_TEXT_PP(0))) * FED_PAGE_VALUES);
}

static const char *
describe(FedEncoding encoding, Size page, size_t bad)
{
	if (encoding != FED_ENCODING_INT8)
		return psprintf("index %zu of page %zu is not in ascending order or is beyond the end of the page", bad, page);
	return bad == 0 ? psprintf("page %zu has a negative scale or the invalid byte -128", page)
		: psprintf("byte %zu of page %zu is -128", bad, page);
}

/* Reads n_values and adds up their squares, page by page; returns the bytes that they had. */
static Size
read_values(FedEncoding encoding, const uint8 *bytes, int64 n_values, Findings *found)
{
	Size		length = fed_block_length(encoding, FED_PAGE_VALUES);
	float		values[FED_PAGE_VALUES];
	const float *stream = values;
	Size		page;

	for (page = 0; (int64) page * FED_PAGE_VALUES < n_values; page++)
	{
		Size		n = (Size) Min(n_values - (int64) page * FED_PAGE_VALUES, FED_PAGE_VALUES);
		size_t		bad;

		switch (fed_decode(encoding, bytes + page * length, fed_block_length(encoding, n), values, n, &bad))
		{
			case FED_DECODE_OK:
				fed_kernels_active()->norms(&found->squares, &stream, 1, n);
				continue;
			case FED_DECODE_NONFINITE:
				found->reason = "non_finite";
				found->place = (int64) (page * FED_PAGE_VALUES + bad);
				return 0;
			default:
				found->reason = "malformed";
				found->detail = describe(encoding, page, bad);
				return 0;
		}
	}
	return n_values / FED_PAGE_VALUES * length + fed_block_length(encoding, n_values % FED_PAGE_VALUES);
}

static Findings
read_slice(FedEncoding encoding, const bytea *data, int64 n_values)
{
	const uint8 *bytes = (const uint8 *) VARDATA_ANY(data);
	Size		length = VARSIZE_ANY_EXHDR(data);
	Findings	found = {0};
	Size		expected;
	Size		used;

	if (!fed_encoding_is_packed(encoding) || n_values < 0 || n_values > (int64) fed_run_blocks(encoding) * FED_PAGE_VALUES ||
		!fed_encoded_length(encoding, (Size) n_values, &expected) || expected != length)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("%zu bytes is the wrong length for a slice of " INT64_FORMAT " values in encoding %s", length, n_values,
						fed_encoding_name(encoding))));
	used = read_values(encoding, bytes, n_values, &found);
	for (; found.reason == NULL && used < length; used++)
	{
		if (bytes[used] == 0)
			continue;
		found.reason = "malformed";
		found.detail = psprintf("padding byte %zu after the last page is not 0", used);
	}
	return found;
}

/*
 * federated.read_packed(data bytea, encoding text, n_values bigint, OUT squares
 * float8, OUT reason text, OUT place bigint, OUT detail text)
 */
Datum
federated_read_packed(PG_FUNCTION_ARGS)
{
	Findings	found = read_slice(fed_get_encoding(PG_GETARG_TEXT_PP(1)), PG_GETARG_BYTEA_PP(0), PG_GETARG_INT64(2));
	bool		bad = found.reason != NULL;
	bool		nulls[4] = {bad, !bad, found.detail != NULL || !bad, found.detail == NULL};
	Datum		values[4] = {Float8GetDatum(found.squares), (Datum) 0, Int64GetDatum(found.place), (Datum) 0};
	TupleDesc	tupdesc;

	if (get_call_result_type(fcinfo, NULL, &tupdesc) != TYPEFUNC_COMPOSITE)
		elog(ERROR, "return type must be a row type");
	if (bad)
		values[1] = CStringGetTextDatum(found.reason);
	if (found.detail != NULL)
		values[3] = CStringGetTextDatum(found.detail);
	PG_RETURN_DATUM(HeapTupleGetDatum(heap_form_tuple(BlessTupleDesc(tupdesc), values, nulls)));
}

static FedVector
look_up(int64 id)
{
	FedVector	vector;

	if (SPI_connect() != SPI_OK_CONNECT)
		elog(ERROR, "could not connect to SPI");
	vector = fed_vector_lookup(id);
	SPI_finish();
	return vector;
}

/*
 * federated.packed_page(vector_id bigint, page_no int) returns bytea
 */
Datum
federated_packed_page(PG_FUNCTION_ARGS)
{
	FedVector	vector = look_up(PG_GETARG_INT64(0));
	int			page = PG_GETARG_INT32(1);
	int64		left = fed_vector_values(&vector) - (int64) page * FED_PAGE_VALUES;
	FedValueReader *reader;
	Size		bytes;
	bytea	   *result;

	if (page < 0 || left <= 0)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("vector " INT64_FORMAT " has no page %d", vector.id, page)));
	bytes = (Size) Min(left, FED_PAGE_VALUES) * sizeof(float);
	result = palloc(VARHDRSZ + bytes);
	SET_VARSIZE(result, VARHDRSZ + bytes);
	reader = fed_value_reader_open(&vector, page, NULL);
	memcpy(VARDATA(result), fed_value_reader_next(reader), bytes);
	fed_value_reader_close(reader);
	PG_RETURN_BYTEA_P(result);
}
