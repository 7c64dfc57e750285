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

	/*
	 * A base file is hashed in order. Each range is longer than the one before, so the hash catches up with one while
	 * the later ones still arrive. Only the last ninth has a single stream, which an empty cache slows down.
	 */
	int			growth = section->section == FED_SECTION_BASE ? 1 : 0;
	uint64_t	shares = 2 * n + growth * n * (n - 1) / 2;
	uint64_t	first = 0;

	for (int i = 0; i < n; i++)
	{
		FedSliceRange *range = &d.ranges[i];
		uint64_t	length = slices * (2 + growth * i) / shares / 2 * 2;	/* even: a cached part has two slices */

		*range = (FedSliceRange) {*section, i == n - 1 ? slices : first + length};
		range->next.slice = first;
		first = range->end;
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
