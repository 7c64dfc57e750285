/*
 * select.c
 *		What each update of a round counts, where a rule decides that by all of them.
 *
 * First every two updates are measured against each other, in the same chunks
 * as the result later (federated.measure_slices); then the rule weighs them
 * (federated.choose_weights).
 */
#include "postgres.h"

#include "aggregate/pass.h"
#include "aggregate/select.h"
#include "base/compat.h"
#include "base/rows.h"
#include "catalog/pg_type_d.h"
#include "fmgr.h"
#include "funcapi.h"
#include "miscadmin.h"
#include "utils/array.h"
#include "utils/tuplestore.h"

PG_FUNCTION_INFO_V1(federated_measure_slices);
PG_FUNCTION_INFO_V1(federated_measure_here);
PG_FUNCTION_INFO_V1(federated_choose_weights);

static const FedSelect *const rules[] = {
	&fed_select_krum,
	&fed_select_multi_krum,
	&fed_select_bulyan,
	&fed_select_norm_bound,
	&fed_select_geometric_median,
	&fed_select_fltrust,
	&fed_select_centered_clipping,
	&fed_select_fed_nova,
	&fed_select_q_fed_avg,
	NULL
};

static const char *const measures_query =
	"SELECT m.sums FROM federated.measures m WHERE m.round_id = $1 ORDER BY m.slice_no";

static const FedSelect *
find_rule(const char *name)
{
	const FedSelect *const *rule;

	for (rule = rules; *rule != NULL; rule++)
	{
		if (strcmp((*rule)->name, name) == 0)
			return *rule;
	}
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("aggregation \"%s\" does not select updates", name)));
}

/* The upper half of a matrix of n rows, row by row. */
static ArrayType *
pack(const double *matrix, int n)
{
	int			count = n * (n + 1) / 2;
	Datum	   *values = palloc(mul_size(count, sizeof(Datum)));
	ArrayType  *packed;
	int			place = 0;
	int			i,
				j;

	for (i = 0; i < n; i++)
	{
		for (j = i; j < n; j++)
			values[place++] = Float8GetDatum(matrix[(Size) i * n + j]);
	}
	packed = construct_array(values, count, FLOAT8OID, sizeof(float8), FLOAT8PASSBYVAL, TYPALIGN_DOUBLE);
	pfree(values);
	return packed;
}

static void
add_packed(double *matrix, int n, ArrayType *packed)
{
	const float8 *values = (const float8 *) ARR_DATA_PTR(packed);
	int			i,
				j;

	if (ArrayGetNItems(ARR_NDIM(packed), ARR_DIMS(packed)) != n * (n + 1) / 2 || ARR_HASNULL(packed))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the pairwise statistics of %d updates are incomplete", n)));
	for (i = 0; i < n; i++)
	{
		for (j = i; j < n; j++)
			matrix[(Size) i * n + j] += *values++;
	}
}

/* Measure the updates over some slices, and return their rows. */
static void
measure_slices(const FedPlan *plan, int first, int count, ReturnSetInfo *rsinfo)
{
	FedPass    *pass = fed_pass_open(plan, first * FED_SLICE_PAGES, FED_PASS_MEASURE);
	int			slice;

	for (slice = first; slice < first + count; slice++)
	{
		Datum		values[2] = {Int32GetDatum(slice)};
		bool		nulls[2] = {false, false};
		double	   *sums = fed_pass_sums(pass);
		int			left = fed_vector_slice_length(&plan->result, slice);

		memset(sums, 0, mul_size(mul_size(plan->n_vectors, plan->n_vectors), sizeof(double)));
		for (; left > 0; left -= FED_PAGE_BYTES)
		{
			CHECK_FOR_INTERRUPTS();
			fed_pass_next(pass);
		}
		values[1] = PointerGetDatum(pack(sums, plan->n_vectors));
		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
		pfree(DatumGetPointer(values[1]));
	}
	fed_pass_close(pass);
}

/*
 * federated.measure_slices(round_id bigint, first_slice int, slice_count int)
 * returns setof (slice_no int, sums float8[])
 */
Datum
federated_measure_slices(PG_FUNCTION_ARGS)
{
	int			first = PG_GETARG_INT32(1);
	int			count = PG_GETARG_INT32(2);
	FedPlan    *plan;

	InitMaterializedSRF(fcinfo, 0);
	SPI_connect();
	plan = fed_plan_load(PG_GETARG_INT64(0));
	fed_plan_check_slices(plan, first, count);
	measure_slices(plan, first, count, (ReturnSetInfo *) fcinfo->resultinfo);
	SPI_finish();
	return (Datum) 0;
}

/*
 * federated.measure_here(plan text[], slice int) returns the same
 *
 * A slice that lies on this machine, for the coordinator whose plan it is.
 */
Datum
federated_measure_here(PG_FUNCTION_ARGS)
{
	InitMaterializedSRF(fcinfo, 0);
	SPI_connect();
	measure_slices(fed_plan_given(fcinfo), PG_GETARG_INT32(1), 1, (ReturnSetInfo *) fcinfo->resultinfo);
	SPI_finish();
	return (Datum) 0;
}

/* What was measured of every two vectors; NULL for a rule that looks at each update by itself. */
static double *
load_measures(int64 round_id, const FedPlan *plan)
{
	int			n = plan->n_vectors;
	double	   *sums;
	SPITupleTable *rows;
	uint64		row;

	if (strcmp(plan->measures, "distances") != 0 && strcmp(plan->measures, "products") != 0)
		return NULL;
	sums = fed_pass_matrix(n);
	memset(sums, 0, mul_size(mul_size(n, n), sizeof(double)));
	rows = fed_rows_of(measures_query, round_id);
	for (row = 0; row < rows->numvals; row++)
		add_packed(sums, n, DatumGetArrayTypeP(fed_row_value(rows, row, 1)));
	SPI_freetuptable(rows);
	return sums;
}

/*
 * federated.choose_weights(round_id bigint)
 * returns setof (position int, weight float8)
 */
Datum
federated_choose_weights(PG_FUNCTION_ARGS)
{
	ReturnSetInfo *rsinfo = (ReturnSetInfo *) fcinfo->resultinfo;
	int64		round_id = PG_GETARG_INT64(0);
	FedPlan    *plan;
	int			i;

	InitMaterializedSRF(fcinfo, 0);
	SPI_connect();
	plan = fed_plan_load(round_id);
	find_rule(plan->rule)->run(plan, load_measures(round_id, plan));
	for (i = 0; i < plan->n_updates; i++)
	{
		Datum		values[2] = {Int32GetDatum(i + 1), Float8GetDatum(plan->weights[i])};
		bool		nulls[2] = {false, false};

		tuplestore_putvalues(rsinfo->setResult, rsinfo->setDesc, values, nulls);
	}
	SPI_finish();
	return (Datum) 0;
}
