/*
 * combine_near_median.c
 *		The second half of Bulyan: of the selected updates, the mean of the values
 *		closest to their median, coordinate by coordinate.
 *
 * El Mhamdi et al. 2018. Selection has numbered its theta updates by their
 * weight, from theta for the first down to 1; theta - 2 krum_f values count.
 */
#include "postgres.h"

#include "aggregate/stages.h"
#include "base/compat.h"
#include "core/kernels/kernels.h"
#include "core/robust/near_median.h"

typedef struct NearMedian
{
	int			n_selected;
	int			keep;
	int		   *order;			/* places of the selected in the plan, the first one first */
	const float **selected;		/* this page of each */
	float	   *sorted;
	unsigned char *chosen;
	char	   *scratch;
} NearMedian;

static void *
prepare(const FedPlan *plan)
{
	NearMedian *state = palloc0(sizeof(NearMedian));
	int			i;

	for (i = 0; i < plan->n_updates; i++)
		state->n_selected += plan->weights[i] > 0;
	state->keep = state->n_selected - 2 * (int) fed_plan_number(plan, "krum_f");
	if (state->keep < 1)
		ereport(ERROR,
				(errcode(ERRCODE_DATA_CORRUPTED),
				 errmsg("cannot aggregate only %d selected updates", state->n_selected)));
	state->order = palloc(mul_size(state->n_selected, sizeof(int)));
	for (i = 0; i < plan->n_updates; i++)
	{
		if (plan->weights[i] > 0)
			state->order[state->n_selected - (int) plan->weights[i]] = i;
	}
	state->selected = palloc(mul_size(state->n_selected, sizeof(float *)));
	state->sorted = palloc(mul_size(state->n_selected, FED_PAGE_BYTES));
	state->chosen = palloc(state->n_selected);
	state->scratch = palloc(fed_order_scratch_bytes(state->n_selected));
	return state;
}

static void
run(void *prepared, FedPageWork *work)
{
	NearMedian *state = prepared;
	int			i;

	for (i = 0; i < state->n_selected; i++)
		state->selected[i] = work->updates[state->order[i]];
	fed_kernels_active()->sorted_columns(state->sorted, state->selected, state->n_selected, FED_PAGE_VALUES, state->scratch);
	fed_near_median(work->sum, state->sorted, state->selected, state->n_selected, state->keep, FED_PAGE_VALUES, state->chosen);
}

const FedStage fed_combine_near_median = {"near_median", prepare, run};
