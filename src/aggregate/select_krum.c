/*
 * select_krum.c
 *		Krum, Multi-Krum, and the first half of Bulyan: the updates that have the
 *		most others close by.
 *
 * Blanchard et al. 2017; El Mhamdi et al. 2018. krum_f is how many Islands may be
 * hostile. How many updates that takes is checked with the config, and again here.
 */
#include "postgres.h"

#include "aggregate/select.h"
#include "base/compat.h"
#include "base/interrupts.h"
#include "core/robust/krum.h"

static int
hostile(const FedPlan *plan, int needed_per_hostile)
{
	int			f = (int) fed_plan_number(plan, "krum_f");

	if (plan->n_updates < needed_per_hostile * f + 3)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%d updates are too few for aggregation \"%s\" with krum_f %d", plan->n_updates, plan->rule, f),
				 errdetail("At least %d are required.", needed_per_hostile * f + 3)));
	return f;
}

/* Leaves their weights to the first count of an order and takes those of all others. */
static void
keep_first(FedPlan *plan, const size_t *order, int count, bool weighted)
{
	double		sum = 0;
	int			i;

	for (i = 0; i < plan->n_updates; i++)
	{
		if (i >= count)
			plan->weights[order[i]] = 0;
		else if (!weighted)
			plan->weights[order[i]] = 1;
	}
	for (i = 0; i < plan->n_updates; i++)
		sum += plan->weights[i];
	for (i = 0; i < plan->n_updates; i++)
		plan->weights[i] /= sum;
}

static size_t *
rank(const FedPlan *plan, const double *distances, int f)
{
	size_t	   *order = palloc(mul_size(plan->n_updates, sizeof(size_t)));

	fed_krum_rank(order, distances, plan->n_updates, f, palloc(mul_size(plan->n_updates, 2 * sizeof(double))));
	return order;
}

static void
run_krum(FedPlan *plan, double *distances)
{
	keep_first(plan, rank(plan, distances, hostile(plan, 2)), 1, false);
}

/* So many that no hostile one has to be among them. */
static void
run_multi_krum(FedPlan *plan, double *distances)
{
	int			f = hostile(plan, 2);
	int			most = plan->n_updates - f - 2;
	int			count = fed_plan_has(plan, "krum_m") ? (int) fed_plan_number(plan, "krum_m") : most;

	if (count > most)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("%d updates are too few to average %d of them with krum_f %d", plan->n_updates, count, f)));
	keep_first(plan, rank(plan, distances, f), count, fed_plan_flag(plan, "krum_weighted"));
}

/* What is combined value by value needs the order of selection: the weights count down to 1. */
static void
run_bulyan(FedPlan *plan, double *distances)
{
	int			f = hostile(plan, 4);
	int			n = plan->n_updates;
	int			count = n - 2 * f;
	size_t	   *order = palloc(mul_size(n, sizeof(size_t)));
	FedKrumScratch scratch = {
		.updates = palloc(mul_size(mul_size(n, n), sizeof(uint16_t))),
		.row = palloc(mul_size(n, sizeof(FedNeighbour))),
		.least = palloc(mul_size(n, sizeof(double))),
		.step = palloc(mul_size(n, sizeof(double))),
		.chosen = palloc(n)
	};
	int			i;

	fed_krum_choose(order, distances, n, f, count, scratch, fed_check_for_interrupts);
	for (i = 0; i < n; i++)
		plan->weights[order[i]] = Max(0, count - i);
}

const FedSelect fed_select_krum = {"krum", run_krum};
const FedSelect fed_select_multi_krum = {"multi_krum", run_multi_krum};
const FedSelect fed_select_bulyan = {"bulyan", run_bulyan};
