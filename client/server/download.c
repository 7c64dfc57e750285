/*
 * download.c
 *		Receives all slices of a section, in the order in which the carrier is fastest.
 */
#include "server/download.h"

/* Divides the section into n ranges, each of which begins at its first missing slice. The last one is the longest. */
static FedDownload
divide(FedTransport *t, const FedSlicePosition *section, uint64_t slices, const FedSliceSet *present, int n)
{
	FedDownload d = {t};

	/* A base file is hashed in order. Its last range is twice as long, so that the hash can catch up meanwhile. */
	uint64_t	shares = section->section == FED_SECTION_BASE ? n + 1 : n;
	uint64_t	length = slices / shares / 2 * 2;	/* even, because a cached part has two slices */

	for (int i = 0; i < n; i++)
	{
		FedSliceRange *range = &d.ranges[i];

		*range = (FedSliceRange) {*section, i == n - 1 ? slices : (i + 1) * length};
		range->next.slice = i * length;
		while (present != NULL && range->next.slice < range->end && fed_slice_set_has(present, range->next.slice))
			range->next.slice++;
		d.left += range->end - range->next.slice;
	}
	return d;
}

FedDownload
fed_download_begin(FedTransport *t, const FedSlicePosition *section, uint64_t slices, const FedSliceSet *present)
{
	FedDownload d = divide(t, section, slices, present, FED_DOWNLOAD_RANGES);

	if (t->ops->open_ranges != NULL && t->ops->open_ranges(t, d.ranges))
		return d;
	if (present == NULL)
		return divide(t, section, slices, NULL, 1);
	/* A carrier with one stream reads the gaps one after the other. */
	d.in_order = true;
	return d;
}

bool
fed_download_next(FedDownload *d, uint64_t *slice, FedBytes *out, FedError *err)
{
	FedSliceRange *range;

	while (d->ranges[d->turn].next.slice == d->ranges[d->turn].end)
		d->turn = (d->turn + 1) % FED_DOWNLOAD_RANGES;
	range = &d->ranges[d->turn];
	*slice = range->next.slice;
	if (!fed_model_slice(d->t, range->next.version_id, range->next.section, *slice, range->end - *slice - 1,
						 range->next.encoding, out, err))
		return false;
	range->next.slice++;
	d->left--;
	if (!d->in_order)
		d->turn = (d->turn + 1) % FED_DOWNLOAD_RANGES;
	return true;
}
