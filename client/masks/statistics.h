/*
 * statistics.h
 *		Where a model's vector has running means and variances, which are masked
 *		as wide integers (core/secagg/wide.h).
 */
#ifndef FED_MASKS_STATISTICS_H
#define FED_MASKS_STATISTICS_H

#include "masks/plan.h"
#include "server/manifest.h"

typedef struct FedStatisticRange
{
	uint64_t	first;
	uint64_t	count;
} FedStatisticRange;

typedef struct FedStatistics
{
	size_t		n;
	FedStatisticRange *ranges;	/* in the order of the vector */
} FedStatistics;

/*
 * None if the task text has none: the coordinator then sums them like weights.
 * C3 if the model has another number of them than the text says.
 */
extern bool fed_statistics_find(const FedPlan *plan, const FedManifest *manifest, FedStatistics *out, FedError *err);
extern void fed_statistics_free(FedStatistics *statistics);

/* Sets them to 0 among n values of the vector, from `first` on. */
extern void fed_statistics_clear(const FedStatistics *statistics, uint64_t first, size_t n, float *values);

#endif							/* FED_MASKS_STATISTICS_H */
