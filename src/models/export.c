/*
 * export.c
 *		Stored vectors, joined into a model file in memory, or into a part of one.
 *
 * The vectors have their tensors in the order of names, the file in its own. So
 * a part is made tensor by tensor, each read from the page where it begins.
 */
#include "postgres.h"

#include "base/compat.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "miscadmin.h"
#include "models/file.h"
#include "pages/layout.h"
#include "pages/reader.h"
#include "utils/builtins.h"

PG_FUNCTION_INFO_V1(federated_safetensors_join);
PG_FUNCTION_INFO_V1(federated_safetensors_part);

/* Bytes before the data section: the length of the header, and the header. */
#define LENGTH_BYTES 8

/* An element that begins before a part, or ends after it, is written whole. */
#define LARGEST_ELEMENT 8

/* A vector's bytes, read forward as long as that gets there. */
typedef struct Source
{
	FedVector	vector;
	FedPageReader *reader;
	int64		page;			/* that the reader is at */
	const char *data;			/* of that page */
} Source;

/* The bytes from offset to the end of their page, of which there are *n. */
static const void *
source_at(Source *source, int64 offset, int64 *n)
{
	int64		page = offset / FED_PAGE_BYTES;

	if (source->reader == NULL || page != source->page)
	{
		if (source->reader != NULL && page != source->page + 1)
		{
			fed_page_reader_close(source->reader);
			source->reader = NULL;
		}
		if (source->reader == NULL)
			source->reader = fed_page_reader_open(&source->vector, (int) page, NULL);
		CHECK_FOR_INTERRUPTS();
		source->data = fed_page_reader_next(source->reader);
		source->page = page;
	}
	*n = FED_PAGE_BYTES - offset % FED_PAGE_BYTES;
	return source->data + offset % FED_PAGE_BYTES;
}

static void
source_close(Source *source)
{
	if (source->reader != NULL)
		fed_page_reader_close(source->reader);
}

static void
write_frozen(const FedModel *model, char *data, Source *frozen, int64 first, int64 end)
{
	int64		n;

	for (; first < end; first += n)
	{
		const void *bytes = source_at(frozen, first, &n);

		n = Min(n, end - first);
		fed_model_write_frozen(model, data, first, (Size) n, bytes);
	}
}

static void
write_values(const FedModel *model, char *data, Source *vector, int64 first, int64 end)
{
	int64		n;

	for (; first < end; first += n)
	{
		const void *values = source_at(vector, first * (int64) sizeof(float), &n);

		n = Min(n / (int64) sizeof(float), end - first);
		fed_model_write_vector(model, data, first, (Size) n, values);
	}
}

/*
 * Bytes first to end of the data section, which would begin at data. The frozen
 * bytes go first: float64 values that nobody trained stay theirs.
 */
static void
write_data(const FedModel *model, char *data, int64 first, int64 end, Source *vector, Source *frozen)
{
	for (size_t i = 0; i < model->n_tensors; i++)
	{
		const FedTensor *t = &model->tensors[i];
		int64		element = t->trainable ? fed_dtype_bits(t->dtype) / 8 : 1;
		int64		from = (Max(first, (int64) t->begin) - (int64) t->begin) / element;
		int64		to = (Min(end, (int64) t->end) - (int64) t->begin + element - 1) / element;

		if (end <= (int64) t->begin || to <= from)
			continue;
		if (t->frozen_offset != FED_NO_OFFSET)
			write_frozen(model, data, frozen, t->frozen_offset + from * element, t->frozen_offset + to * element);
		if (t->trainable)
			write_values(model, data, vector, t->vector_offset + from, t->vector_offset + to);
	}
}

/* The model's own sizes must be those of what is stored for it. */
static void
check_sizes(const FedModel *model, const FedVector *vector, const FedVector *frozen)
{
	if (vector->bytes != (int64) (model->vector_values * sizeof(float))
		|| frozen->bytes != (int64) model->frozen_bytes)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("stored sizes do not match the model's header"),
				 errdetail("Vector: " INT64_FORMAT " bytes of " UINT64_FORMAT "; frozen: " INT64_FORMAT " of " UINT64_FORMAT ".",
						   vector->bytes, (uint64) (model->vector_values * sizeof(float)),
						   frozen->bytes, (uint64) model->frozen_bytes)));
}

/* What of the file's beginning, length and header, lies in the part that starts at first. */
static void
write_beginning(char *out, int64 first, int64 n, const char *header, Size header_len)
{
	for (int64 at = first; at < LENGTH_BYTES && at < first + n; at++)
		out[at - first] = (char) (((uint64) header_len >> (8 * at)) & 0xFF);
	if (first < LENGTH_BYTES + (int64) header_len && first + n > LENGTH_BYTES)
	{
		int64		from = Max(first, LENGTH_BYTES);
		int64		to = Min(first + n, LENGTH_BYTES + (int64) header_len);

		memcpy(out + (from - first), header + (from - LENGTH_BYTES), (Size) (to - from));
	}
}

/* Bytes of the file, from the first on; n below 0: all of it. */
static bytea *
make_part(bytea *header, int64 data_bytes, ArrayType *trainable, int64 vector_id, int64 frozen_id, int64 first, int64 n)
{
	Size		header_len = VARSIZE_ANY_EXHDR(header);
	FedModel   *model = fed_file_parse(VARDATA_ANY(header), header_len, data_bytes);
	int64		data_start = LENGTH_BYTES + (int64) header_len;
	int64		before = first > data_start ? LARGEST_ELEMENT : 0;	/* else there is none before the part */
	Source		vector = {0};
	Source		frozen = {0};
	bytea	   *part;
	char	   *out;

	if (n < 0)
		n = data_start + data_bytes;
	if (first < 0 || n > data_start + data_bytes - first)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("requested byte range is outside the model file"),
				 errdetail("The file has " INT64_FORMAT " bytes, but " INT64_FORMAT " bytes were requested at offset"
						   " " INT64_FORMAT ".",
						   data_start + data_bytes, n, first)));

	fed_file_set_trainable(model, trainable);
	SPI_connect();
	vector.vector = fed_vector_lookup(vector_id);
	frozen.vector = fed_vector_lookup(frozen_id);
	SPI_finish();
	check_sizes(model, &vector.vector, &frozen.vector);

	part = palloc(VARHDRSZ + before + n + LARGEST_ELEMENT);
	out = VARDATA(part) + before;
	write_data(model, out + data_start - first, Max(first - data_start, 0), first + n - data_start, &vector, &frozen);
	source_close(&vector);
	source_close(&frozen);
	write_beginning(out, first, n, VARDATA_ANY(header), header_len);
	if (before > 0)
		memmove(VARDATA(part), out, (Size) n);
	SET_VARSIZE(part, VARHDRSZ + n);
	return part;
}

/*
 * federated.safetensors_join(header bytea, data_bytes bigint, trainable text[],
 *							  vector_id bigint, frozen_id bigint) returns bytea
 */
Datum
federated_safetensors_join(PG_FUNCTION_ARGS)
{
	PG_RETURN_BYTEA_P(make_part(PG_GETARG_BYTEA_PP(0), PG_GETARG_INT64(1), PG_GETARG_ARRAYTYPE_P(2),
								PG_GETARG_INT64(3), PG_GETARG_INT64(4), 0, -1));
}

/* federated.safetensors_part(the same, first bigint, bytes bigint) returns bytea */
Datum
federated_safetensors_part(PG_FUNCTION_ARGS)
{
	PG_RETURN_BYTEA_P(make_part(PG_GETARG_BYTEA_PP(0), PG_GETARG_INT64(1), PG_GETARG_ARRAYTYPE_P(2),
								PG_GETARG_INT64(3), PG_GETARG_INT64(4), PG_GETARG_INT64(5), Max(PG_GETARG_INT64(6), 0)));
}
