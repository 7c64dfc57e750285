/*
 * stages.c
 *		Which stages there are. A new one is a file of its own and a line here.
 */
#include "postgres.h"

#include "aggregate/stages.h"

static const FedStage *const measure_stages[] = {
	&fed_measure_distances,
	&fed_measure_products,
	NULL
};

static const FedStage *const combine_stages[] = {
	&fed_combine_masked,
	&fed_combine_mean,
	&fed_combine_median,
	&fed_combine_product_mean,
	&fed_combine_trimmed_mean,
	&fed_combine_near_median,
	NULL
};

static const FedStage *const step_stages[] = {
	&fed_step_fed_avg,
	&fed_step_fed_avgm,
	&fed_step_fed_adagrad,
	&fed_step_fed_adam,
	&fed_step_fed_yogi,
	&fed_step_scaffold,
	&fed_step_fed_dyn,
	NULL
};

static const FedStage *
find(const FedStage *const *stages, const char *kind, const char *name)
{
	for (; *stages != NULL; stages++)
	{
		if (strcmp((*stages)->name, name) == 0)
			return *stages;
	}
	ereport(ERROR,
			(errcode(ERRCODE_FEATURE_NOT_SUPPORTED),
			 errmsg("%s \"%s\" is not supported by this version of the library", kind, name),
			 errhint("The session was created by another version of the extension.")));
}

/* fed_stage_measure finds what is measured of all updates before; 0A000 if there is none of that name. */
const FedStage *
fed_stage_measure(const char *name)
{
	return find(measure_stages, "measurement", name);
}

/* fed_stage_combine finds how updates combine; 0A000 if there is none of that name. */
const FedStage *
fed_stage_combine(const char *name)
{
	return find(combine_stages, "aggregation", name);
}

/* fed_stage_step finds how the server moves; 0A000 if there is none of that name. */
const FedStage *
fed_stage_step(const char *name)
{
	return find(step_stages, "server_optimizer", name);
}
