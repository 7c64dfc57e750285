/*
 * aggregate.c
 *		Pages of updates in, pages of a new model version out.
 *
 * What happens to a page is the stages' business (stages.h), which pages of
 * which vectors come together the pass's (pass.c); here pages are checked
 * and written, and their slices hashed.
 */
#include "postgres.h"

#include "aggregate/pass.h"
#include "aggregate/plan.h"
#include "base/compat.h"
#include "catalog/pg_type_d.h"
#include "core/kernels/kernels.h"
#include "core/sha256_batch.h"
#include "executor/spi.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "portability/instr_time.h"
#include "pages/hashes.h"
#include "pages/layout.h"
#include "pages/spread.h"
#include "pages/writer.h"
#include "utils/array.h"
#include "utils/builtins.h"
#include "utils/rel.h"
#include "utils/tuplestore.h"

#include <math.h>

PG_FUNCTION_INFO_V1(federated_aggregate_slices);
PG_FUNCTION_INFO_V1(federated_aggregate_here);
PG_FUNCTION_INFO_V1(federated_combined_norm);
PG_FUNCTION_INFO_V1(federated_simd_level);

/* Where the pages that a pass makes go. */
typedef struct Output
{
	const FedPlan *plan;
	FedPageWriter *result;
	FedPageWriter **states;
	double	   *products;		/* of the updates in the slice at hand, summed up page by page */
	instr_time	writing;		/* time it took to write that slice */
} Output;

/* A slice's result row, except for its hash. */
typedef struct SliceRow
{
	int			slice;
	double		compute_seconds;
	double		write_seconds;
	Datum		products;		/* 0: none */
} SliceRow;

static FedPageWriter *
open_writer(const FedVector *vector, int first, int count)
{
	return fed_page_writer_open(NameStr(vector->relation), vector->id, fed_vector_range_length(vector, first, count));
}

static Output *
open_output(const FedPlan *plan, int first, int count)
{
	Output	   *output = palloc0(sizeof(Output));
	int			i;

	output->plan = plan;
	output->products = palloc(mul_size(fed_plan_products(plan), sizeof(double)));
	output->result = open_writer(&plan->result, first, count);
	output->states = palloc(mul_size(plan->n_states, sizeof(FedPageWriter *)));
	for (i = 0; i < plan->n_states; i++)
		output->states[i] = open_writer(&plan->states[i].after, first, count);
	return output;
}

static void
close_output(Output *output)
{
	int			i;

	for (i = 0; i < output->plan->n_states; i++)
		fed_page_writer_close(output->states[i]);
	fed_page_writer_close(output->result);
}

/*
 * A sum of finite updates may still leave the range of float32. Such a model
 * is worth nothing: better no round than that one.
 */
static void
check_finite(const float *page, int page_no, const char *what)
{
	Size		bad = fed_kernels_active()->first_nonfinite(page, FED_PAGE_VALUES);

	if (bad < FED_PAGE_VALUES)
		ereport(ERROR,
				(errcode(ERRCODE_NUMERIC_VALUE_OUT_OF_RANGE),
				 errmsg("%s overflows float32", what),
				 errdetail("Parameter " INT64_FORMAT " is not finite.", (int64) page_no * FED_PAGE_VALUES + (int64) bad)));
}

static void
write_page(Output *output, const FedPageWork *work, int bytes)
{
	instr_time	began;
	instr_time	ended;
	int			i;

	check_finite(work->result, work->page_no, "the aggregated model");
	for (i = 0; i < output->plan->n_states; i++)
		check_finite(work->after[i], work->page_no, "the server optimizer's state");

	INSTR_TIME_SET_CURRENT(began);
	fed_page_writer_add(output->result, work->page_no, work->result, bytes);
	for (i = 0; i < output->plan->n_states; i++)
		fed_page_writer_add(output->states[i], work->page_no, work->after[i], bytes);
	INSTR_TIME_SET_CURRENT(ended);
	INSTR_TIME_ACCUM_DIFF(output->writing, ended, began);
}

static void
add_products(Output *output, const FedPageWork *work)
{
	int			i;

	for (i = 0; i < fed_plan_products(output->plan); i++)
		output->products[i] += work->products[i];
}

/* The products of the slice at hand as float8[]. */
static Datum
products_array(const Output *output)
{
	int			n = fed_plan_products(output->plan);
	Datum	   *values = palloc(mul_size(n, sizeof(Datum)));
	ArrayType  *array;
	int			i;

	for (i = 0; i < n; i++)
		values[i] = Float8GetDatum(output->products[i]);
	array = construct_array(values, n, FLOAT8OID, sizeof(float8), FLOAT8PASSBYVAL, TYPALIGN_DOUBLE);
	pfree(values);
	return PointerGetDatum(array);
}

static double
seconds_since(instr_time began)
{
	instr_time	now;

	INSTR_TIME_SET_CURRENT(now);
	INSTR_TIME_SUBTRACT(now, began);
	return INSTR_TIME_GET_DOUBLE(now);
}

/* Compute and write one slice. */
static SliceRow
aggregate_slice(FedPass *pass, Output *output, int slice)
{
	SliceRow	row = {.slice = slice};
	instr_time	began;

	INSTR_TIME_SET_ZERO(output->writing);
	INSTR_TIME_SET_CURRENT(began);
	memset(output->products, 0, mul_size(fed_plan_products(output->plan), sizeof(double)));
	for (int left = fed_vector_slice_length(&output->plan->result, slice); left > 0; left -= FED_PAGE_BYTES)
	{
		FedPageWork *work = fed_pass_next(pass);

		add_products(output, work);
		write_page(output, work, Min(left, FED_PAGE_BYTES));
	}
	row.write_seconds = INSTR_TIME_GET_DOUBLE(output->writing);
	row.compute_seconds = seconds_since(began) - row.write_seconds;
	if (output->plan->compare)
		row.products = products_array(output);
	return row;
}

static void
return_row(const SliceRow *row, const uint8 *hash, ReturnSetInfo *rsinfo)
{
	bytea	   *sha256 = palloc(VARHDRSZ + FED_SHA256_BYTES);
	Datum		values[] = {Int32GetDatum(row->slice), PointerGetDatum(sha256), Float8GetDatum(row->compute_seconds),
	Float8GetDatum(row->write_seconds), row->products};
	bool		nulls[] = {false, false, false, false, row->products == (Datum) 0};

	SET_VARSIZE(sha256, VARHDRSZ + FED_SHA256_BYTES);
	memcpy(VARDATA(sha256), hash, FED_SHA256_BYTES);
	tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	pfree(sha256);
	if (row->products != (Datum) 0)
		pfree(DatumGetPointer(row->products));
}

/* Compute, write and hash as many slices as can be hashed at once, and return their rows. */
static void
aggregate_batch(FedPass *pass, Output *output, int first, int count, ReturnSetInfo *rsinfo)
{
	SliceRow	rows[FED_BATCH_SLICES];
	uint8		hashes[FED_BATCH_SLICES * FED_SHA256_BYTES];
	instr_time	began;

	for (int i = 0; i < count; i++)
	{
		CHECK_FOR_INTERRUPTS();
		rows[i] = aggregate_slice(pass, output, first + i);
		fed_page_writer_start_flush();
	}
	INSTR_TIME_SET_CURRENT(began);
	fed_hash_written_slices(&output->plan->result, first, count, hashes);
	rows[count - 1].compute_seconds += seconds_since(began);
	for (int i = 0; i < count; i++)
		return_row(&rows[i], hashes + i * FED_SHA256_BYTES, rsinfo);
}

/* Compute and write some slices, and return their rows. */
static void
aggregate_slices(const FedPlan *plan, int first, int count, ReturnSetInfo *rsinfo)
{
	Output	   *output = open_output(plan, first, count);
	FedPass    *pass = fed_pass_open(plan, first * FED_SLICE_PAGES, FED_PASS_STEP);

	for (int done = 0; done < count; done += FED_BATCH_SLICES)
		aggregate_batch(pass, output, first + done, Min(count - done, FED_BATCH_SLICES), rsinfo);
	fed_pass_close(pass);
	close_output(output);
}

/*
 * federated.aggregate_slices(round_id bigint, first_slice int, slice_count int)
 * returns setof (slice_no int, sha256 bytea, compute_seconds float8, write_seconds float8,
 *				  products float8[])
 */
Datum
federated_aggregate_slices(PG_FUNCTION_ARGS)
{
	int			first = PG_GETARG_INT32(1);
	int			count = PG_GETARG_INT32(2);
	FedPlan    *plan;

	InitMaterializedSRF(fcinfo, 0);
	SPI_connect();
	plan = fed_plan_load(PG_GETARG_INT64(0));
	fed_plan_check_slices(plan, first, count);
	aggregate_slices(plan, first, count, (ReturnSetInfo *) fcinfo->resultinfo);
	SPI_finish();
	return (Datum) 0;
}

/*
 * federated.aggregate_here(plan text[], slice int) returns the same
 *
 * A slice that lies on this machine, for the coordinator whose plan it is. What
 * an earlier try has left is written anew: the coordinator may have died before
 * it knew.
 */
Datum
federated_aggregate_here(PG_FUNCTION_ARGS)
{
	FedPlan    *plan;
	int			i;

	InitMaterializedSRF(fcinfo, 0);
	SPI_connect();
	plan = fed_plan_given(fcinfo);
	fed_vector_clear(&plan->result);
	for (i = 0; i < plan->n_states; i++)
		fed_vector_clear(&plan->states[i].after);
	aggregate_slices(plan, PG_GETARG_INT32(1), 1, (ReturnSetInfo *) fcinfo->resultinfo);
	SPI_finish();
	return (Datum) 0;
}

/*
 * federated.combined_norm(round_id bigint, first_slice int, slice_count int)
 * returns float8
 *
 * How far the updates of a round together would move the model: the L2 norm of
 * the combined update over some slices. Nothing is stored. Refused (0A000) where
 * noise is to be added: the norm without it is nobody's business.
 */
Datum
federated_combined_norm(PG_FUNCTION_ARGS)
{
	int			first = PG_GETARG_INT32(1);
	int			count = PG_GETARG_INT32(2);
	FedPlan    *plan;
	FedPass    *pass;
	double		squares = 0;
	int			slice;

	SPI_connect();
	plan = fed_plan_load(PG_GETARG_INT64(0));
	if (plan->privacy != NULL)
		ereport(ERROR,
				(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
				 errmsg("cannot aggregate the updates of a differentially private session without noise")));
	fed_plan_check_slices(plan, first, count);
	pass = fed_pass_open(plan, first * FED_SLICE_PAGES, FED_PASS_COMBINE);
	for (slice = first; slice < first + count; slice++)
	{
		int			left = fed_vector_slice_length(&plan->result, slice);

		CHECK_FOR_INTERRUPTS();
		for (; left > 0; left -= FED_PAGE_BYTES)
			fed_kernels_active()->wide_dots(&squares, NULL, 0, fed_pass_next(pass)->sum, FED_PAGE_VALUES);
	}
	fed_pass_close(pass);
	SPI_finish();
	PG_RETURN_FLOAT8(sqrt(squares));
}

/*
 * federated.simd_level() returns text
 */
Datum
federated_simd_level(PG_FUNCTION_ARGS)
{
	PG_RETURN_TEXT_P(cstring_to_text(fed_kernels_active()->name));
}
