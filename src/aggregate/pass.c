/*
 * pass.c
 *		Going once over a range of pages, all vectors in lockstep.
 *
 * A page of each vector at a time: memory is a page per update, whatever the
 * size of the model, and float32 pages are used where the buffer manager holds
 * them. The bits of a page depend on nothing but the same page of the vectors.
 */
#include "postgres.h"

#include "aggregate/pass.h"
#include "base/compat.h"
#include "pages/values.h"
#include "storage/bufmgr.h"

/* A stage with what it prepared. */
typedef struct Stage
{
	const FedStage *stage;
	void	   *prepared;
} Stage;

struct FedPass
{
	const FedPlan *plan;
	FedPassEnd	end;
	Stage		stages[6];
	int			n_stages;
	BufferAccessStrategy strategy;	/* a few buffers: all is read once */
	FedValueReader **updates;
	FedValueReader *base;
	FedValueReader **before;	/* NULL where the plan has none */
	FedPageWork work;
	double		sum[FED_PAGE_VALUES];
	float		result[FED_PAGE_VALUES];
};

static void
add_stage(FedPass *pass, const FedStage *stage)
{
	Stage	   *added = &pass->stages[pass->n_stages++];

	added->stage = stage;
	added->prepared = stage->prepare(pass->plan);
}

/*
 * The part of all shared buffers that one pass may have pinned for updates: up to
 * 64 processes aggregate, and others need some too.
 */
#define PIN_SHARE 128

static void
open_updates(FedPass *pass, int first_page)
{
	int			n = pass->plan->n_vectors;
	int			i;

	pass->updates = palloc(mul_size(n, sizeof(FedValueReader *)));
	pass->work.updates = palloc(mul_size(n, sizeof(float *)));
	for (i = 0; i < n; i++)
	{
		pass->updates[i] = fed_value_reader_open(&pass->plan->updates[i], first_page, pass->strategy);
		if (n > NBuffers / PIN_SHARE)
			fed_value_reader_copy(pass->updates[i]);
	}
}

static void
open_model(FedPass *pass, int first_page)
{
	int			n = pass->plan->n_states;
	int			i;

	pass->base = fed_value_reader_open(&pass->plan->base, first_page, pass->strategy);
	pass->before = palloc0(mul_size(n, sizeof(FedValueReader *)));
	pass->work.before = palloc0(mul_size(n, sizeof(float *)));
	pass->work.after = palloc(mul_size(n, sizeof(float *)));
	for (i = 0; i < n; i++)
	{
		if (!pass->plan->states[i].first)
			pass->before[i] = fed_value_reader_open(&pass->plan->states[i].before, first_page, pass->strategy);
		pass->work.after[i] = palloc(FED_PAGE_BYTES);
	}
}

/*
 * fed_pass_matrix returns room for what is known of every two of n vectors, in
 * the current memory context. A session is not started with more participants
 * than fit (federated.most_participants); one that an earlier version has
 * started may have them.
 */
double *
fed_pass_matrix(int n)
{
	Size		bytes = mul_size(mul_size(n, n), sizeof(double));

	if (!AllocSizeIsValid(bytes))
		ereport(ERROR,
				(errcode(ERRCODE_PROGRAM_LIMIT_EXCEEDED),
				 errmsg("the session's aggregation rule cannot compare as many as %d updates", n),
				 errhint("Start a session with max_participants of at most 10000, or with another aggregation.")));
	return palloc(bytes);
}

/* In the order in which a page goes through them. */
static void
add_stages(FedPass *pass)
{
	const FedPlan *plan = pass->plan;

	if (pass->end == FED_PASS_MEASURE)
	{
		pass->work.products = fed_pass_matrix(plan->n_vectors);
		add_stage(pass, fed_stage_measure(plan->measures));
		return;
	}
	add_stage(pass, plan->privacy != NULL ? &fed_combine_clipped : fed_stage_combine(plan->combine));
	if (pass->end == FED_PASS_COMBINE)
		return;
	if (plan->remembers)
		add_stage(pass, &fed_remember);
	if (plan->compare)
	{
		add_stage(pass, &fed_compare);
		pass->work.products = palloc(mul_size(fed_plan_products(plan), sizeof(double)));
	}
	if (plan->privacy != NULL)
		add_stage(pass, &fed_noise);
	add_stage(pass, plan->n_statistics > 0 ? &fed_averages : fed_stage_step(plan->step));
	if (plan->n_resting > 0)
		add_stage(pass, &fed_hold);
}

/*
 * fed_pass_open begins a pass with one page, in the current memory context.
 */
FedPass *
fed_pass_open(const FedPlan *plan, int first_page, FedPassEnd end)
{
	FedPass    *pass = palloc0(sizeof(FedPass));

	pass->plan = plan;
	pass->end = end;
	pass->strategy = GetAccessStrategy(BAS_BULKREAD);
	pass->work.page_no = first_page - 1;
	pass->work.sum = pass->sum;
	pass->work.result = pass->result;
	add_stages(pass);
	open_updates(pass, first_page);
	if (end == FED_PASS_STEP)
		open_model(pass, first_page);
	return pass;
}

static void
read_page(FedPass *pass)
{
	int			i;

	for (i = 0; i < pass->plan->n_vectors; i++)
		fed_value_reader_touch(pass->updates[i]);
	for (i = 0; i < pass->plan->n_vectors; i++)
		pass->work.updates[i] = fed_value_reader_next(pass->updates[i]);
	if (pass->end != FED_PASS_STEP)
		return;
	pass->work.base = fed_value_reader_next(pass->base);
	for (i = 0; i < pass->plan->n_states; i++)
	{
		if (pass->before[i] != NULL)
			pass->work.before[i] = fed_value_reader_next(pass->before[i]);
	}
}

/* fed_pass_sums returns where a measuring pass adds up its sums, of n updates at [i * n + j]; the caller sets them to 0. */
double *
fed_pass_sums(FedPass *pass)
{
	return pass->work.products;
}

/* fed_pass_next computes the next page; what it returns is good until the next call. */
FedPageWork *
fed_pass_next(FedPass *pass)
{
	int			i;

	pass->work.page_no++;
	read_page(pass);
	for (i = 0; i < pass->n_stages; i++)
		pass->stages[i].stage->run(pass->stages[i].prepared, &pass->work);
	return &pass->work;
}

/* fed_pass_close ends the readers; locks stay. */
void
fed_pass_close(FedPass *pass)
{
	int			i;

	for (i = 0; i < pass->plan->n_vectors; i++)
		fed_value_reader_close(pass->updates[i]);
	if (pass->end == FED_PASS_STEP)
	{
		fed_value_reader_close(pass->base);
		for (i = 0; i < pass->plan->n_states; i++)
		{
			if (pass->before[i] != NULL)
				fed_value_reader_close(pass->before[i]);
		}
	}
	FreeAccessStrategy(pass->strategy);
}
