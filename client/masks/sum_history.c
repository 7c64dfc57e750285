/*
 * sum_history.c
 *		The sums that this Island has helped to unmask, over all of its sessions.
 *
 * Each line has the fields of a Sum in their order, separated by spaces.
 */
#include "masks/sum_history.h"

#include <inttypes.h>
#include <math.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/secagg/quantiser.h"
#include "masks/append_file.h"
#include "masks/refuse.h"

#define FILE_NAME "summed"
#define LINE_BYTES 320
#define UNKNOWN_ROWS "-"
#define TRAINING "train"
#define EVALUATION "evaluate"

/* From this noise multiplier on, the noise in each value is too large for a difference of sums to show an update. */
#define MIN_NOISE 0.1

/* The relative error up to which an integer weight counts as proportional to the samples. */
#define WEIGHT_TOLERANCE 1e-4

typedef struct Sum
{
	char		kind[16];		/* TRAINING or EVALUATION */
	char		base[FED_SHA256_HEX + 1];	/* the digest of the workload's name and the model's values */
	char		rows[FED_SHA256_HEX + 1];
	char		members[FED_SHA256_HEX + 1];
	uint32_t	n_members;
	uint32_t	sample_cap;
	int			is_proportional;	/* the cap has neither cut nor noticeably rounded this Island's weight */
} Sum;

typedef struct Search
{
	Sum			sum;
	bool		is_recorded;
	bool		has_conflict;
	Sum			conflict;
	bool		exposes_counts;
} Search;

static bool
has_noise(const FedMemberStep *step)
{
	return step->task->record_noise >= MIN_NOISE ||
		(step->plan.privacy.on && step->plan.privacy.noise_multiplier >= MIN_NOISE);
}

/* The roster is sorted by pid, and an Island has the same pid in every session. */
static bool
hash_members(const FedState *state, const FedSecaggSet *members, char hex[FED_SHA256_HEX + 1], FedError *err)
{
	uint8_t		pids[FED_SECAGG_MAX_COHORT][FED_PID_BYTES];
	uint8_t		digest[FED_SHA256_BYTES];
	size_t		n = 0;

	for (uint32_t u = 1; u <= state->n; u++)
	{
		if (fed_set_has(members, u))
			memcpy(pids[n++], state->advs[u - 1], FED_PID_BYTES);
	}
	if (!fed_sha256(pids, n * FED_PID_BYTES, digest))
		return fed_digest_error(err);
	fed_hex_encode(digest, sizeof(digest), hex);
	return true;
}

/* Workloads with different data often begin with the same values, and the owner accepts each one separately. */
static bool
hash_base(const FedMemberStep *step, char hex[FED_SHA256_HEX + 1], FedError *err)
{
	uint8_t		parts[2][FED_SHA256_BYTES];
	uint8_t		digest[FED_SHA256_BYTES];

	memcpy(parts[1], step->state.base, FED_SHA256_BYTES);
	if (!fed_sha256(step->task->workload, strlen(step->task->workload), parts[0]) || !fed_sha256(parts, sizeof(parts), digest))
		return fed_digest_error(err);
	fed_hex_encode(digest, sizeof(digest), hex);
	return true;
}

static bool
is_proportional(int64_t samples, uint32_t cap)
{
	double		weight = fed_quantiser_weight((uint64_t) samples, cap, FED_W_CAP);

	return samples > 0 && fabs(weight * cap / FED_W_CAP - (double) samples) <= WEIGHT_TOLERANCE * (double) samples;
}

/* If the record of the update is lost, the rows count as unknown and the weight as capped, which refuses more. */
static bool
describe(const FedMemberStep *step, const FedSecaggSet *members, Sum *out, FedError *err)
{
	FedUpdateSource source = fed_plain_update_source(step->dir, step->state.base);

	*out = (Sum) {.n_members = fed_set_size(members), .sample_cap = step->plan.n_cap,
		.is_proportional = is_proportional(source.num_samples, step->plan.n_cap)};
	strcpy(out->kind, step->task->evaluate_only ? EVALUATION : TRAINING);
	strcpy(out->rows, source.rows[0] == '\0' ? UNKNOWN_ROWS : source.rows);
	return hash_base(step, out->base, err) && hash_members(&step->state, members, out->members, err);
}

static bool
parse_line(const char *line, Sum *out)
{
	int			used = 0;

	return sscanf(line, "%15s %64s %64s %64s %" SCNu32 " %" SCNu32 " %d%n", out->kind, out->base, out->rows, out->members,
				  &out->n_members, &out->sample_cap, &out->is_proportional, &used) == 7 && line[used] == '\n' &&
		strlen(out->base) == FED_SHA256_HEX && strlen(out->members) == FED_SHA256_HEX;
}

static bool
may_have_same_rows(const Sum *a, const Sum *b)
{
	return strcmp(a->rows, b->rows) == 0 || strcmp(a->rows, UNKNOWN_ROWS) == 0 || strcmp(b->rows, UNKNOWN_ROWS) == 0;
}

/* A cap that affects nobody scales all weights alike, so the restart after masked_limit may change it. */
static bool
has_same_weight(const Sum *a, const Sum *b)
{
	return a->sample_cap == b->sample_cap || (a->is_proportional && b->is_proportional);
}

static bool
compare_line(void *arg, const char *line)
{
	Search	   *search = arg;
	const Sum  *sum = &search->sum;
	Sum			earlier;
	bool		has_other_members;

	if (!parse_line(line, &earlier))
		return false;
	if (strcmp(earlier.base, sum->base) != 0)
		return true;
	has_other_members = strcmp(earlier.members, sum->members) != 0;
	/* A training round evaluates its model too, on held-out rows that its digest does not cover. */
	if (has_other_members && (strcmp(earlier.kind, TRAINING) == 0 || strcmp(sum->kind, TRAINING) == 0))
		search->exposes_counts = true;
	if (strcmp(earlier.kind, sum->kind) != 0 || !may_have_same_rows(&earlier, sum))
		return true;
	if (has_other_members || !has_same_weight(&earlier, sum))
	{
		search->has_conflict = true;
		search->conflict = earlier;
	}
	else if (strcmp(earlier.rows, sum->rows) == 0 && earlier.sample_cap == sum->sample_cap &&
			 earlier.is_proportional == sum->is_proportional)
		search->is_recorded = true;
	return true;
}

static bool
search_history(const FedMemberStep *step, const FedSecaggSet *members, Search *out, FedError *err)
{
	char	   *path = fed_path_join(step->m->root, FILE_NAME);
	bool		ok;

	memset(out, 0, sizeof(*out));
	ok = (path != NULL || fed_error_memory(err)) && describe(step, members, &out->sum, err) &&
		(has_noise(step) || fed_append_file_read(path, "sums that this Island has helped to unmask", compare_line, out, err));
	free(path);
	return ok;
}

/* The session's creator reads this, and is the one who can act. */
static bool
refuse_conflict(const Sum *earlier, const Sum *sum, FedError *err)
{
	if (strcmp(earlier->members, sum->members) != 0)
		return fed_refuse(err, 5, "this model and these rows were already summed with other Islands (%" PRIu32 " then, %" PRIu32
						  " now); use the same Islands, or set base_version to another version",
						  earlier->n_members, sum->n_members);
	return fed_refuse(err, 5, "this model and these rows were already summed with other weights; set secagg_sample_cap to %" PRIu32
					  " again, or base_version to another version", earlier->sample_cap);
}

bool
fed_sum_history_check(const FedMemberStep *step, const FedSecaggSet *members, FedError *err)
{
	Search		search;

	return search_history(step, members, &search, err) && (!search.has_conflict || refuse_conflict(&search.conflict, &search.sum, err));
}

bool
fed_sum_history_exposes_counts(const FedMemberStep *step, const FedSecaggSet *members, bool *exposes, FedError *err)
{
	Search		search;
	bool		ok = search_history(step, members, &search, err);

	*exposes = search.exposes_counts;
	return ok;
}

bool
fed_sum_history_add(const FedMemberStep *step, const FedSecaggSet *members, FedError *err)
{
	char		line[LINE_BYTES];
	char	   *path;
	Search		search;
	const Sum  *sum = &search.sum;
	bool		ok;

	if (has_noise(step))
		return true;
	if (!search_history(step, members, &search, err))
		return false;
	snprintf(line, sizeof(line), "%s %s %s %s %" PRIu32 " %" PRIu32 " %d\n", sum->kind, sum->base, sum->rows, sum->members,
			 sum->n_members, sum->sample_cap, sum->is_proportional);
	path = fed_path_join(step->m->root, FILE_NAME);
	ok = path == NULL ? fed_error_memory(err) : fed_append_file_add(path, search.is_recorded ? NULL : line, err);
	free(path);
	return ok;
}
