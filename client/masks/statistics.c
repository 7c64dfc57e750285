/*
 * statistics.c
 *		Where a model's vector has running means and variances.
 */
#include "masks/statistics.h"

#include <stdlib.h>
#include <string.h>

#include "core/secagg/wide.h"
#include "masks/refuse.h"

static uint64_t
count_values(const FedTensorSpec *spec)
{
	uint64_t	count = 1;

	for (size_t i = 0; i < spec->rank; i++)
		count *= spec->shape[i];
	return count;
}

/* Tensors of a manifest are in the order of the vector. How many values were found. */
static uint64_t
collect(const FedManifest *manifest, FedStatistics *out)
{
	uint64_t	first = 0;
	uint64_t	found = 0;

	for (size_t i = 0; i < manifest->n_tensors; i++)
	{
		const FedManifestTensor *tensor = &manifest->tensors[i];
		uint64_t	count = tensor->trainable ? count_values(&tensor->spec) : 0;

		if (count > 0 && fed_is_running_statistic(tensor->spec.name))
		{
			out->ranges[out->n++] = (FedStatisticRange) {first, count};
			found += count;
		}
		first += count;
	}
	return found;
}

bool
fed_statistics_find(const FedPlan *plan, const FedManifest *manifest, FedStatistics *out, FedError *err)
{
	uint64_t	found;

	*out = (FedStatistics) {0};
	if (plan->n_statistics == 0)
		return true;
	out->ranges = calloc(manifest->n_tensors + 1, sizeof(FedStatisticRange));
	if (out->ranges == NULL)
		return fed_error_memory(err);
	found = collect(manifest, out);
	return found == plan->n_statistics ||
		fed_refuse(err, 3, "the model has %llu running statistics, but the task definition specifies %u", (unsigned long long) found,
				   plan->n_statistics);
}

void
fed_statistics_free(FedStatistics *statistics)
{
	free(statistics->ranges);
	*statistics = (FedStatistics) {0};
}

void
fed_statistics_clear(const FedStatistics *statistics, uint64_t first, size_t n, float *values)
{
	for (size_t i = 0; i < statistics->n; i++)
	{
		const FedStatisticRange *range = &statistics->ranges[i];
		uint64_t	begin = range->first > first ? range->first : first;
		uint64_t	end = range->first + range->count < first + n ? range->first + range->count : first + n;

		if (begin < end)
			memset(values + (begin - first), 0, (end - begin) * sizeof(*values));
	}
}
