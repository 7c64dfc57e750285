/*
 * feedback.c
 *		Error feedback: what top_k did not send is added to the next update.
 */
#include "round/feedback.h"

#include <inttypes.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#define NAME "rest.f32"

static bool
open_before(FedFeedback *feedback, const char *path, uint64_t parameters, FedError *err)
{
	if (access(path, F_OK) != 0)
		return true;
	return fed_map_file(path, &feedback->before, err) &&
		(feedback->before.len == parameters * sizeof(float) ||
		 fed_error_set(err, FED_ERR_LOCAL, "\"%s\" has %" PRIu64 " bytes, but this model requires %" PRIu64 " bytes", path,
					   feedback->before.len, parameters * sizeof(float)));
}

bool
fed_feedback_begin(FedFeedback *feedback, const FedKept *kept, uint64_t parameters, FedError *err)
{
	char	   *before = fed_path_join(kept->kept, NAME);
	bool		ok;

	*feedback = (FedFeedback) {.fd = -1, .path = fed_path_join(kept->next, NAME)};
	ok = (before != NULL && feedback->path != NULL) || fed_error_memory(err);
	ok = ok && open_before(feedback, before, parameters, err) && (feedback->fd = fed_replace_begin(feedback->path, err)) >= 0;
	free(before);
	return ok;
}

/* The rest of n parameters before; NULL if there was none. */
static const float *
before_at(const FedFeedback *feedback, uint64_t first)
{
	return feedback->before.data == NULL ? NULL : (const float *) feedback->before.data + first;
}

void
fed_feedback_add(const FedFeedback *feedback, const FedResting *resting, uint64_t first, size_t n, float *delta)
{
	const float *before = before_at(feedback, first);

	if (before == NULL)
		return;
	for (size_t i = 0; i < n; i++)
		delta[i] = (float) ((double) delta[i] + (double) before[i]);
	fed_resting_put(resting, first, n, NULL, delta);
}

bool
fed_feedback_keep(const FedFeedback *feedback, const FedResting *resting, uint64_t first, size_t n, float *rest, FedError *err)
{
	fed_resting_put(resting, first, n, before_at(feedback, first), rest);
	return fed_write_at(feedback->fd, rest, n * sizeof(float), first * sizeof(float), feedback->path, err);
}

bool
fed_feedback_end(FedFeedback *feedback, bool ok, FedError *err)
{
	if (ok && feedback->fd >= 0)
		ok = fed_replace_finish_large(feedback->fd, feedback->path, feedback->step, err);
	else if (feedback->fd >= 0)
		fed_replace_abandon(feedback->fd, feedback->path);
	if (feedback->before.data != NULL)
		fed_unmap(&feedback->before);
	free(feedback->path);
	*feedback = (FedFeedback) {.fd = -1};
	return ok;
}
