/*
 * plan.c
 *		What a round's aggregation is made of, as its rows say.
 *
 * The set was frozen and its weights were fixed in SQL when the round turned
 * "aggregating"; whoever reads the plan, and however often, reads the same.
 * A private round may be without any update: it is noise alone.
 */
#include "postgres.h"

#include "aggregate/plan.h"
#include "base/books.h"
#include "base/compat.h"
#include "base/rows.h"
#include "catalog/pg_type_d.h"
#include "core/privacy/clip.h"
#include "core/secagg/wide.h"
#include "fmgr.h"
#include "pages/layout.h"
#include "pages/spread.h"
#include "utils/builtins.h"
#include "utils/numeric.h"
#include "utils/rel.h"

#include <math.h>

PG_FUNCTION_INFO_V1(federated_plan_copy);

static const char *const round_query =
	"SELECT b.vector_id, v.vector_id,"
	" CASE WHEN federated.uses_secagg(s.config) THEN 'masked' ELSE a.combine END,"
	" s.config ->> 'server_optimizer', federated.round_config(s, r.round_no),"
	" coalesce((s.config -> 'contribution')::boolean, false), federated.adds_noise(s.config), r.round_no,"
	" a.name, a.measures, (SELECT count(*)::integer FROM federated.participants p WHERE p.session_id = s.id), a.remembers"
	" FROM federated.rounds r"
	" JOIN federated.sessions s ON s.id = r.session_id"
	" JOIN federated.aggregation_rules a ON a.name = s.config ->> 'aggregation'"
	" JOIN federated.model_versions b ON b.id = r.base_version_id"
	" JOIN federated.model_versions v ON v.id = r.result_version_id"
	" WHERE r.id = $1 AND r.state = 'aggregating'";

/* OFFSET 0 rules out a merge join, which could read the Islands of all other workloads. */
static const char *const updates_query =
	"SELECT " FED_VECTOR_COLUMNS ", u.weight, coalesce(u.norm, 'NaN'),"
	" coalesce(i.host_id = s.config ->> 'trusted_island', false), u.metrics"
	" FROM federated.updates u JOIN federated.vectors v ON v.id = u.vector_id"
	" CROSS JOIN LATERAL (SELECT a.host_id FROM federated.islands a WHERE a.id = u.island_id OFFSET 0) i"
	" JOIN federated.rounds r ON r.id = u.round_id JOIN federated.sessions s ON s.id = r.session_id"
	" WHERE u.round_id = $1 AND u.position IS NOT NULL"
	" ORDER BY u.position";

/* A round that is frozen again makes another version, and is charged again. */
static const char *const charge_query =
	"SELECT c.clip_norm, c.grid, c.noise_variance, c.divisor, c.insecure_seed, c.round_no"
	" FROM federated.rounds r"
	" JOIN federated.privacy_charges c ON c.version_id = r.result_version_id"
	" WHERE r.id = $1 AND c.mechanism = 'central'";

static const char *const states_query =
	"SELECT federated.state_before(s.round_id, s.position), s.vector_id"
	" FROM federated.optimizer_states s"
	" WHERE s.round_id = $1"
	" ORDER BY s.position";

static const char *const statistics_query =
	"SELECT t.first, t.first + t.elements"
	" FROM federated.rounds r"
	" JOIN federated.model_versions b ON b.id = r.base_version_id"
	" CROSS JOIN LATERAL federated.running_statistics(b.workload_id) t"
	" WHERE r.id = $1"
	" ORDER BY t.first";

static const char *const pairs_query =
	"SELECT p.a_first, p.a_first + p.a_elements, p.b_first, p.b_first + p.b_elements, p.rank"
	" FROM federated.rounds r"
	" JOIN federated.sessions s ON s.id = r.session_id"
	" CROSS JOIN LATERAL federated.lora_pairs(s.workload_id) p"
	" WHERE r.id = $1"
	" ORDER BY p.a_first";

static const char *const resting_query =
	"SELECT t.first, t.first + t.elements"
	" FROM federated.rounds r"
	" JOIN federated.sessions s ON s.id = r.session_id"
	" CROSS JOIN LATERAL federated.resting_tensors(s.workload_id, s.config, r.round_no) t"
	" WHERE r.id = $1"
	" ORDER BY t.first";

static const char *const masked_query =
	"SELECT a.id, a.range, a.levels, CASE WHEN federated.is_private(s.config) THEN 0 ELSE a.aux_sum[1] END,"
	" CASE WHEN federated.is_private(s.config) THEN coalesce(c.divisor, 'NaN') ELSE 0 END,"
	" coalesce(federated.masked_steps(a, s.config), 1), federated.wide_statistics(s.id)"
	" FROM federated.secagg_attempts a"
	" JOIN federated.sessions s ON s.id = a.session_id"
	" JOIN federated.rounds r ON r.id = a.round_id"
	" LEFT JOIN federated.privacy_charges c ON c.version_id = r.result_version_id AND c.mechanism = 'distributed'"
	" WHERE a.round_id = $1 AND a.state = 'sum'";

/* A grid that is no power of two of the clip norm, as one that is too small to be exact, would bend the bound. */
static void
check_grid(const FedPrivacy *privacy)
{
	int			exponent;

	if (frexp(privacy->clip_norm / privacy->grid, &exponent) != 0.5)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("clip norm %g is not a power-of-two multiple of the grid step %g", privacy->clip_norm, privacy->grid)));
}

static void
refuse_uncharged(int64 round_id)
{
	ereport(ERROR,
			(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
			 errmsg("round " INT64_FORMAT " has not been charged to the privacy budget", round_id),
			 errdetail("A round of a differentially private session can be aggregated only after its charge is recorded"
					   " in federated.privacy_charges.")));
}

/* What was charged before the first page of noise; without that, none is made. */
static FedPrivacy *
load_charge(FedBooks *books, int64 round_id, MemoryContext context)
{
	SPITupleTable *rows = fed_books_rows(books, charge_query, round_id);
	FedPrivacy *privacy = MemoryContextAllocZero(context, sizeof(FedPrivacy));

	if (rows->numvals != 1)
		refuse_uncharged(round_id);
	privacy->clip_norm = DatumGetFloat8(fed_row_value(rows, 0, 1));
	privacy->grid = DatumGetFloat8(fed_row_value(rows, 0, 2));
	privacy->noise_variance = DatumGetInt64(fed_row_value(rows, 0, 3));
	privacy->divisor = DatumGetFloat8(fed_row_value(rows, 0, 4));
	privacy->insecure_seed = DatumGetBool(fed_row_value(rows, 0, 5));
	privacy->round_no = DatumGetInt32(fed_row_value(rows, 0, 6));
	SPI_freetuptable(rows);
	check_grid(privacy);
	return privacy;
}

static void
load_round(FedPlan *plan, FedBooks *books, int64 round_id, MemoryContext context)
{
	SPITupleTable *rows = fed_books_rows(books, round_query, round_id);
	MemoryContext old;
	char	   *measures;
	bool		noise;

	if (rows->numvals != 1)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("round " INT64_FORMAT " is not being aggregated", round_id)));
	plan->base = fed_vector_in_books(books, DatumGetInt64(fed_row_value(rows, 0, 1)));
	plan->result = fed_vector_in_books(books, DatumGetInt64(fed_row_value(rows, 0, 2)));
	old = MemoryContextSwitchTo(context);
	plan->combine = TextDatumGetCString(fed_row_value(rows, 0, 3));
	plan->rule = TextDatumGetCString(fed_row_value(rows, 0, 9));
	measures = SPI_getvalue(rows->vals[0], rows->tupdesc, 10);
	plan->measures = measures == NULL ? NULL : pstrdup(measures);
	plan->step = TextDatumGetCString(fed_row_value(rows, 0, 4));
	plan->config = DatumGetJsonbPCopy(fed_row_value(rows, 0, 5));
	plan->compare = DatumGetBool(fed_row_value(rows, 0, 6));
	MemoryContextSwitchTo(old);
	noise = DatumGetBool(fed_row_value(rows, 0, 7));
	plan->round_no = DatumGetInt32(fed_row_value(rows, 0, 8));
	plan->participants = DatumGetInt32(fed_row_value(rows, 0, 11));
	plan->remembers = DatumGetBool(fed_row_value(rows, 0, 12));
	SPI_freetuptable(rows);
	if (noise)
		plan->privacy = load_charge(books, round_id, context);
}

/*
 * How an update is clipped. Weight and norm were checked and computed here, so
 * that others mean damage; with those the bound on what it changes would not hold.
 */
static double
clip_scale(const FedPrivacy *privacy, double weight, double norm, int64 vector_id)
{
	if (!(weight >= 0 && weight <= 1) || !(norm >= 0) || isinf(norm))
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("the update in vector " INT64_FORMAT " cannot be clipped", vector_id),
				 errdetail("It has weight %g and norm %g, but the weight must be between 0 and 1 and the norm must be finite.",
						   weight, norm)));
	return fed_clip_scale(weight, norm, privacy->clip_norm, privacy->clip_norm / privacy->grid);
}

static Jsonb *
copy_jsonb(Datum value, MemoryContext context)
{
	MemoryContext old = MemoryContextSwitchTo(context);
	Jsonb	   *copy = DatumGetJsonbPCopy(value);

	MemoryContextSwitchTo(old);
	return copy;
}

static void
load_updates(FedPlan *plan, FedBooks *books, int64 round_id, MemoryContext context)
{
	SPITupleTable *rows = fed_books_rows(books, updates_query, round_id);
	int			i;

	plan->n_updates = (int) rows->numvals;
	plan->n_vectors = plan->n_updates;
	plan->updates = MemoryContextAlloc(context, mul_size(plan->n_updates + 1, sizeof(FedVector)));
	plan->weights = MemoryContextAlloc(context, mul_size(plan->n_updates + 1, sizeof(double)));
	plan->norms = MemoryContextAlloc(context, mul_size(plan->n_updates, sizeof(double)));
	plan->metrics = MemoryContextAlloc(context, mul_size(plan->n_updates, sizeof(Jsonb *)));
	plan->trusted = -1;
	if (plan->privacy != NULL)
		plan->privacy->scales = MemoryContextAlloc(context, mul_size(plan->n_updates, sizeof(double)));
	for (i = 0; i < plan->n_updates; i++)
	{
		plan->updates[i] = fed_vector_in_row(rows, i);
		plan->weights[i] = DatumGetFloat8(fed_row_value(rows, i, FED_VECTOR_COLUMN_COUNT + 1));
		plan->norms[i] = DatumGetFloat8(fed_row_value(rows, i, FED_VECTOR_COLUMN_COUNT + 2));
		plan->metrics[i] = copy_jsonb(fed_row_value(rows, i, FED_VECTOR_COLUMN_COUNT + 4), context);
		if (DatumGetBool(fed_row_value(rows, i, FED_VECTOR_COLUMN_COUNT + 3)))
			plan->trusted = i;
		if (plan->privacy != NULL)
			plan->privacy->scales[i] = clip_scale(plan->privacy, plan->weights[i], plan->norms[i], plan->updates[i].id);
	}
	SPI_freetuptable(rows);
}

static void
load_states(FedPlan *plan, FedBooks *books, int64 round_id, MemoryContext context)
{
	SPITupleTable *rows = fed_books_rows(books, states_query, round_id);
	int			i;

	plan->n_states = (int) rows->numvals;
	plan->states = MemoryContextAllocZero(context, mul_size(plan->n_states, sizeof(FedState)));
	for (i = 0; i < plan->n_states; i++)
	{
		FedState   *state = &plan->states[i];
		Datum		before = SPI_getbinval(rows->vals[i], rows->tupdesc, 1, &state->first);

		if (!state->first)
			state->before = fed_vector_in_books(books, DatumGetInt64(before));
		state->after = fed_vector_in_books(books, DatumGetInt64(fed_row_value(rows, i, 2)));
	}
	SPI_freetuptable(rows);
}

/* Such a rule only moves on from there: the weights of all are 1 together. */
static void
add_remembered(FedPlan *plan)
{
	const FedState *aggregate;
	double		weight = 1;
	int			i;

	if (!plan->remembers)
		return;
	aggregate = &plan->states[plan->n_states - 1];
	if (aggregate->first)
		return;
	for (i = 0; i < plan->n_updates; i++)
		weight -= plan->weights[i];
	plan->updates[plan->n_vectors] = aggregate->before;
	plan->weights[plan->n_vectors++] = weight;
}

static FedRange *
load_ranges(FedBooks *books, const char *query, int64 round_id, int *count, MemoryContext context)
{
	SPITupleTable *rows = fed_books_rows(books, query, round_id);
	FedRange   *ranges = MemoryContextAlloc(context, mul_size(rows->numvals, sizeof(FedRange)));
	int			i;

	*count = (int) rows->numvals;
	for (i = 0; i < *count; i++)
	{
		ranges[i].begin = DatumGetInt64(fed_row_value(rows, i, 1));
		ranges[i].end = DatumGetInt64(fed_row_value(rows, i, 2));
	}
	SPI_freetuptable(rows);
	return ranges;
}

static void
load_pairs(FedPlan *plan, FedBooks *books, int64 round_id, MemoryContext context)
{
	SPITupleTable *rows = fed_books_rows(books, pairs_query, round_id);
	int			i;

	plan->n_pairs = (int) rows->numvals;
	plan->pairs = MemoryContextAlloc(context, mul_size(plan->n_pairs, sizeof(FedLoraPair)));
	for (i = 0; i < plan->n_pairs; i++)
	{
		FedLoraPair *pair = &plan->pairs[i];

		pair->a.begin = DatumGetInt64(fed_row_value(rows, i, 1));
		pair->a.end = DatumGetInt64(fed_row_value(rows, i, 2));
		pair->b.begin = DatumGetInt64(fed_row_value(rows, i, 3));
		pair->b.end = DatumGetInt64(fed_row_value(rows, i, 4));
		pair->rank = DatumGetInt32(fed_row_value(rows, i, 5));
	}
	SPI_freetuptable(rows);
}

static void
load_masked(FedPlan *plan, FedBooks *books, int64 round_id)
{
	SPITupleTable *rows = fed_books_rows(books, masked_query, round_id);

	if (rows->numvals != 1)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the masked updates of round " INT64_FORMAT " are not being summed", round_id)));
	plan->masked.attempt_id = DatumGetInt64(fed_row_value(rows, 0, 1));
	plan->masked.range = DatumGetFloat8(fed_row_value(rows, 0, 2));
	plan->masked.levels = DatumGetInt64(fed_row_value(rows, 0, 3));
	plan->masked.weights = (uint32) DatumGetInt64(fed_row_value(rows, 0, 4));
	plan->masked.divisor = DatumGetFloat8(fed_row_value(rows, 0, 5));
	plan->masked.steps = DatumGetFloat8(fed_row_value(rows, 0, 6));
	plan->masked.n_wide = DatumGetInt64(fed_row_value(rows, 0, 7));
	SPI_freetuptable(rows);
	if (isnan(plan->masked.divisor))
		refuse_uncharged(round_id);
}

/* What is combined value by value must have as many. */
static void
check_lengths(const FedPlan *plan)
{
	int64		expected = (int64) fed_wide_end((uint64) fed_vector_values(&plan->result), (uint64) plan->masked.n_wide);
	int			i;

	for (i = 0; i < plan->n_vectors; i++)
	{
		if (fed_vector_values(&plan->updates[i]) != expected)
			ereport(ERROR,
					(errcode(ERRCODE_DATA_CORRUPTED),
					 errmsg("vector " INT64_FORMAT " has " INT64_FORMAT " values", plan->updates[i].id,
							fed_vector_values(&plan->updates[i])),
					 errdetail("Expected " INT64_FORMAT ".", expected)));
	}
}

static FedPlan *
load_plan(FedBooks *books, int64 round_id)
{
	MemoryContext context = CurrentMemoryContext;
	FedPlan    *plan = MemoryContextAllocZero(context, sizeof(FedPlan));

	load_round(plan, books, round_id, context);
	load_updates(plan, books, round_id, context);
	load_states(plan, books, round_id, context);
	add_remembered(plan);
	plan->statistics = load_ranges(books, statistics_query, round_id, &plan->n_statistics, context);
	plan->resting = load_ranges(books, resting_query, round_id, &plan->n_resting, context);
	if (strcmp(plan->combine, "product_mean") == 0)
		load_pairs(plan, books, round_id, context);
	if (strcmp(plan->combine, "masked") == 0)
		load_masked(plan, books, round_id);
	if (plan->n_updates == 0 && plan->privacy == NULL)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("round " INT64_FORMAT " has no updates to aggregate", round_id)));
	check_lengths(plan);
	return plan;
}

/*
 * fed_plan_load reads the plan of a round that is being aggregated (else
 * 55000) and, where noise is to be added or was added by the Islands, charged
 * for (else 55000), into the current memory context. The caller is connected to SPI with
 * that context saved as its own.
 */
FedPlan *
fed_plan_load(int64 round_id)
{
	return load_plan(fed_books_here(), round_id);
}

/*
 * federated.plan_copy(round_id bigint) returns text[]
 *
 * All that fed_plan_load reads, for a node that does not have the tables.
 */
Datum
federated_plan_copy(PG_FUNCTION_ARGS)
{
	MemoryContext context = CurrentMemoryContext;
	FedBooks   *books;
	ArrayType  *copy;

	SPI_connect();
	books = fed_books_copying();
	load_plan(books, PG_GETARG_INT64(0));
	MemoryContextSwitchTo(context);
	copy = fed_books_copy(books);
	SPI_finish();
	PG_RETURN_ARRAYTYPE_P(copy);
}

/* Where this node has the slice of each vector. */
static FedPlan *
plan_of_slice(const FedPlan *whole, int slice)
{
	FedPlan    *plan = palloc(sizeof(FedPlan));
	int			i;

	*plan = *whole;
	plan->base = fed_vector_of_slice(&whole->base, slice);
	plan->result = fed_vector_of_slice(&whole->result, slice);
	plan->updates = palloc(mul_size(plan->n_vectors, sizeof(FedVector)));
	for (i = 0; i < plan->n_vectors; i++)
		plan->updates[i] = fed_vector_of_slice(&whole->updates[i], slice);
	plan->states = palloc(mul_size(plan->n_states, sizeof(FedState)));
	for (i = 0; i < plan->n_states; i++)
	{
		plan->states[i] = whole->states[i];
		if (!whole->states[i].first)
			plan->states[i].before = fed_vector_of_slice(&whole->states[i].before, slice);
		plan->states[i].after = fed_vector_of_slice(&whole->states[i].after, slice);
	}
	return plan;
}

/*
 * fed_plan_given returns the plan for one slice that lies on this node, from
 * the arguments (copy text[], slice int) of a SQL function. The copy is read
 * once for all calls in a query. The caller is connected to SPI.
 */
FedPlan *
fed_plan_given(FunctionCallInfo fcinfo)
{
	FmgrInfo   *function = fcinfo->flinfo;
	int			slice = PG_GETARG_INT32(1);
	MemoryContext old;

	if (function->fn_extra == NULL)
	{
		old = MemoryContextSwitchTo(function->fn_mcxt);
		function->fn_extra = load_plan(fed_books_copied(PG_GETARG_ARRAYTYPE_P(0)), 0);
		MemoryContextSwitchTo(old);
	}
	fed_plan_check_slices(function->fn_extra, slice, 1);
	return plan_of_slice(function->fn_extra, slice);
}

/*
 * fed_plan_number returns a number of the session's config. That it is there
 * was checked when the session was created; XX001 otherwise.
 */
double
fed_plan_number(const FedPlan *plan, const char *key)
{
	JsonbValue	found;

	if (getKeyJsonValueFromContainer(&plan->config->root, key, strlen(key), &found) == NULL || found.type != jbvNumeric)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("config key \"%s\" of the session is not a number", key)));
	return DatumGetFloat8(DirectFunctionCall1(numeric_float8, NumericGetDatum(found.val.numeric)));
}

/* fed_plan_has tells whether a key is in the session's config. */
bool
fed_plan_has(const FedPlan *plan, const char *key)
{
	JsonbValue	found;

	return getKeyJsonValueFromContainer(&plan->config->root, key, strlen(key), &found) != NULL;
}

/* fed_plan_flag returns a truth value of the session's config: false where the key is not there. */
bool
fed_plan_flag(const FedPlan *plan, const char *key)
{
	JsonbValue	found;

	return getKeyJsonValueFromContainer(&plan->config->root, key, strlen(key), &found) != NULL &&
		found.type == jbvBool && found.val.boolean;
}

/* fed_plan_check_slices refuses (22023) slices that the result does not have. */
void
fed_plan_check_slices(const FedPlan *plan, int first, int count)
{
	int			slices = fed_vector_slice_count(&plan->result);

	if (first < 0 || count < 0 || first > slices - count)
		ereport(ERROR,
				(errcode(ERRCODE_INVALID_PARAMETER_VALUE),
				 errmsg("slices %d to %d are out of range", first, first + count - 1),
				 errdetail("The model has %d slices.", slices)));
}

/* fed_range_in_page tells which values of a page belong to a range; false if none does. */
bool
fed_range_in_page(const FedRange *range, int page_no, int *begin, int *end)
{
	int64		page_begin = (int64) page_no * FED_PAGE_VALUES;
	int64		first = Max(range->begin, page_begin);
	int64		last = Min(range->end, page_begin + FED_PAGE_VALUES);

	/* What lies elsewhere may be further away than an int reaches. */
	if (first >= last)
		return false;
	*begin = (int) (first - page_begin);
	*end = (int) (last - page_begin);
	return true;
}

/* fed_plan_reported returns a number that an Island has reported with its update, or fallback. */
double
fed_plan_reported(const FedPlan *plan, int update, const char *part, const char *name, double fallback)
{
	JsonbValue	group;
	JsonbValue	found;

	if (getKeyJsonValueFromContainer(&plan->metrics[update]->root, part, strlen(part), &group) == NULL || group.type != jbvBinary ||
		getKeyJsonValueFromContainer(group.val.binary.data, name, strlen(name), &found) == NULL || found.type != jbvNumeric)
		return fallback;
	return DatumGetFloat8(DirectFunctionCall1(numeric_float8, NumericGetDatum(found.val.numeric)));
}
