/*
 * select_span.c
 *		The geometric median, FLTrust and centered clipping: weights that follow
 *		from the updates' products.
 */
#include "postgres.h"

#include "aggregate/select.h"
#include "base/compat.h"
#include "core/robust/span.h"

static void
run_geometric_median(FedPlan *plan, double *products)
{
	fed_geometric_median(plan->weights, products, plan->n_updates, (int) fed_plan_number(plan, "median_iterations"),
						 fed_plan_number(plan, "median_smoothing"), palloc(mul_size(2 * plan->n_updates, sizeof(double))));
}

static void
run_fltrust(FedPlan *plan, double *products)
{
	if (plan->trusted < 0)
		ereport(ERROR,
				(errcode(ERRCODE_OBJECT_NOT_IN_PREREQUISITE_STATE),
				 errmsg("the round has no update from the trusted Island")));
	fed_trust(plan->weights, products, plan->n_updates, plan->trusted);
}

static void
run_centered_clipping(FedPlan *plan, double *products)
{
	double		tau = fed_plan_has(plan, "clipping_tau") ? fed_plan_number(plan, "clipping_tau") : 0;

	fed_centered_clipping(plan->weights, products, plan->n_vectors, plan->n_updates, (int) fed_plan_number(plan, "clipping_iterations"),
						  tau, palloc(mul_size(3 * plan->n_vectors, sizeof(double))));
}

const FedSelect fed_select_geometric_median = {"geometric_median", run_geometric_median};
const FedSelect fed_select_fltrust = {"fltrust", run_fltrust};
const FedSelect fed_select_centered_clipping = {"centered_clipping", run_centered_clipping};
