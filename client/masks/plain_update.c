/*
 * plain_update.c
 *		The plain integers of a round, before they are masked.
 */
#include "masks/plain_update.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/fault.h"
#include "common/hasher.h"
#include "common/json.h"
#include "common/slices.h"
#include "core/secagg/wide.h"
#include "masks/noisy_update.h"
#include "masks/refuse.h"
#include "server/session.h"

#define VALUES_NAME "kept"
#define JSON_NAME "kept.json"
#define EVALUATION "evaluation."
#define COUNT_NAME EVALUATION FED_NUM_EXAMPLES

/*
 * How integers are made: weighted and clamped, per local step if the session has
 * that, or, where the Island adds noise, clipped and noised.
 */
typedef struct Making
{
	const FedPlan *plan;
	const FedStatistics *statistics;
	const FedStep *alive;
	double		steps;
	FedQuantiser quantiser;
	uint64_t	clamped;
	FedNoisyUpdate noisy;
} Making;

/* What a slice needs on its way. */
typedef struct Buffers
{
	float	   *x;
	uint32_t   *q;
	uint8_t    *out;
} Buffers;

static void
read_values(const uint8_t *delta, uint64_t first, size_t n, float *x)
{
	memcpy(x, delta + 4 * first, 4 * n);
	fed_floats_to_wire(x, n);
}

static bool
refuse_values(const FedSecaggError *why, FedError *err)
{
	return fed_error_set(err, why->code == FED_SECAGG_FAILED ? FED_ERR_LOCAL : FED_ERR_TRAINER, "%s", why->message);
}

static bool
quantise_slice(Making *making, const uint8_t *delta, uint64_t first, size_t n, Buffers *buffers, FedError *err)
{
	FedSecaggError why;

	read_values(delta, first, n, buffers->x);
	for (size_t i = 0; making->steps != 1 && i < n; i++)
		buffers->x[i] = (float) (buffers->x[i] / making->steps);
	fed_statistics_clear(making->statistics, first, n, buffers->x);
	if (!fed_quantise(&making->quantiser, buffers->x, n, first, buffers->q, &making->clamped, &why))
		return refuse_values(&why, err);
	fed_words_pack(buffers->q, n, buffers->out);
	return true;
}

/*
 * Running statistics once more, as wide integers behind all values; a slice of
 * integers at a time. Never per local step: their mean is that of FedAvg.
 */
static bool
write_statistics(Making *making, const FedMapping *delta, int fd, const char *path, Buffers *buffers, FedError *err)
{
	uint64_t	at = 4 * fed_wide_begin(delta->len / 4);
	FedSecaggError why;

	for (size_t r = 0; r < making->statistics->n; r++)
	{
		FedStatisticRange left = making->statistics->ranges[r];

		while (left.count > 0)
		{
			size_t		n = left.count < FED_SLICE_VALUES / FED_WIDE_WORDS ? (size_t) left.count : FED_SLICE_VALUES / FED_WIDE_WORDS;

			read_values(delta->data, left.first, n, buffers->x);
			if (!fed_wide_quantise(&making->quantiser, buffers->x, n, left.first, buffers->q, &making->clamped, &why))
				return refuse_values(&why, err);
			fed_words_pack(buffers->q, n * FED_WIDE_WORDS, buffers->out);
			if (!fed_write_at(fd, buffers->out, 4 * FED_WIDE_WORDS * n, at, path, err) || !fed_step(making->alive, 0, 0, err))
				return false;
			at += 4 * FED_WIDE_WORDS * n;
			left.first += n;
			left.count -= n;
		}
	}
	return true;
}

static bool
write_weighted(Making *making, const FedMapping *delta, int fd, const char *path, FedError *err)
{
	Buffers		buffers = {malloc(FED_SLICE_BYTES), malloc(FED_SLICE_BYTES), malloc(FED_SLICE_BYTES)};
	bool		ok = (buffers.x != NULL && buffers.q != NULL && buffers.out != NULL) || fed_error_memory(err);

	for (uint64_t slice = 0; ok && slice < fed_slice_count(delta->len); slice++)
	{
		uint64_t	at = slice * FED_SLICE_BYTES;
		size_t		bytes = fed_slice_length(delta->len, slice);

		ok = quantise_slice(making, delta->data, at / 4, bytes / 4, &buffers, err) &&
			fed_write_at(fd, buffers.out, bytes, at, path, err) && fed_step(making->alive, 0, 0, err);
	}
	ok = ok && write_statistics(making, delta, fd, path, &buffers, err);
	free(buffers.x);
	free(buffers.q);
	free(buffers.out);
	return ok;
}

static bool
write_values(Making *making, const FedMapping *delta, int fd, const char *path, FedError *err)
{
	if (making->plan->privacy.on)
		return fed_noisy_update_write(&making->noisy, delta, fd, path, err);
	return write_weighted(making, delta, fd, path, err);
}

static bool
keep_values(Making *making, const char *delta_path, const char *path, FedError *err)
{
	FedMapping	delta;
	int			fd;
	bool		ok;

	if (!fed_map_file(delta_path, &delta, err))
		return false;
	fd = fed_replace_begin(path, err);
	ok = fd >= 0 && write_values(making, &delta, fd, path, err) && fed_alive("kept", err);
	fed_unmap(&delta);
	if (ok)
		return fed_replace_finish_large(fd, path, making->alive, err);
	if (fd >= 0)
		fed_replace_abandon(fd, path);
	return false;
}

/* Where a name leads: "evaluation.accuracy"; one without a dot may be of either. */
static bool
metric_value(const json_t *metrics, const char *name, double *out)
{
	const char *dot = strchr(name, '.');
	char		part[FED_TASK_SEGMENT + 1];

	if (dot == NULL)
		return fed_json_number(json_object_get(metrics, "evaluation"), name, out) ||
			fed_json_number(json_object_get(metrics, "training"), name, out);
	snprintf(part, sizeof(part), "%.*s", (int) (dot - name), name);
	return fed_json_number(json_object_get(metrics, part), dot + 1, out);
}

/* The pair of a metric; value NULL: it was not reported. */
static bool
fill_pair(const Making *making, double bound, uint32_t weight, const double *value, uint32_t *pair, FedError *err)
{
	FedQuantiser of_metric = making->quantiser;
	FedSecaggError why;

	of_metric.R = bound;
	of_metric.W = weight;
	return fed_aux_metric(&of_metric, value, pair, &why) || fed_core_failed(err, &why);
}

/*
 * An evaluation has the weight of its examples if the session sums their
 * number, whose bound is then the cap. The number itself has the full weight,
 * so that the sum is the total. Everything else has the weight of the update.
 *
 * Without that number, the capped samples stand in. They are scaled to the bound
 * too, because the sample cap may be far from it.
 */
static uint32_t
metric_weight(const Making *making, const json_t *metrics, const char *name)
{
	const FedPlan *plan = making->plan;
	double		examples;

	if (strcmp(name, COUNT_NAME) == 0)
		return FED_W_CAP;
	if (strncmp(name, EVALUATION, strlen(EVALUATION)) != 0)
		return making->quantiser.W;
	if (!metric_value(metrics, COUNT_NAME, &examples))
		examples = (double) making->quantiser.W / FED_W_CAP * plan->n_cap;
	for (size_t i = 0; i < plan->n_bounded; i++)
	{
		if (strcmp(plan->bounded[i].name, COUNT_NAME) == 0)
			return (uint32_t) fmax(1, rint(fmin(1, examples / plan->bounded[i].bound) * FED_W_CAP));
	}
	return making->quantiser.W;
}

static bool
fill_weighted_aux(const Making *making, bool evaluation, const char *metrics, uint32_t *aux, FedError *err)
{
	const FedPlan *plan = making->plan;
	json_t	   *values = fed_json_parse(metrics, "the metrics", FED_ERR_TRAINER, err);
	uint32_t   *pair = aux + FED_AUX_METRICS;
	bool		ok = values != NULL;

	aux[FED_AUX_WEIGHT] = making->quantiser.W;
	aux[FED_AUX_COUNT] = 1;
	aux[FED_AUX_CLAMPED] = fed_aux_clamped(making->clamped, plan->n_max);
	for (size_t i = 0; ok && plan->metrics == FED_METRICS_MASKED && i < plan->n_bounded; i++, pair += 2)
	{
		double		value;
		bool		reported = metric_value(values, plan->bounded[i].name, &value);

		ok = fill_pair(making, plan->bounded[i].bound, metric_weight(making, values, plan->bounded[i].name),
					   reported ? &value : NULL, pair, err);
	}
	if (ok && plan->sum_words > 0)
		ok = fed_sums_encode(json_object_get(values, "sums"), aux + fed_plan_aux_len(plan) - plan->sum_words, plan->sum_words, err);
	json_decref(values);
	return ok && (plan->training.max_steps == 0 ||
				  fill_pair(making, plan->training.max_steps, making->quantiser.W, evaluation ? NULL : &making->steps, pair, err));
}

static bool
fill_aux(Making *making, const FedOutcome *outcome, uint32_t *aux, FedError *err)
{
	if (!making->plan->privacy.on)
		return fill_weighted_aux(making, outcome->delta_path == NULL, outcome->metrics, aux, err);
	return !making->plan->privacy.adaptive || fed_noisy_update_aux(&making->noisy, aux, err);
}

/* Numbers stay exact in JSON. */
static bool
put_terms(json_t *record, const FedNoiseTerms *terms)
{
	return json_object_set_new(record, "clip", json_real(terms->clip)) == 0 &&
		json_object_set_new(record, "Q", json_integer((json_int_t) terms->Q)) == 0 &&
		json_object_set_new(record, "noise_var", json_integer((json_int_t) terms->noise_var)) == 0 &&
		json_object_set_new(record, "aux_noise_var", json_integer((json_int_t) terms->aux_noise_var)) == 0;
}

static bool
save_record(const char *dir, const Making *making, const uint8_t *base, const uint8_t *digest, const uint32_t *aux,
			const FedOutcome *outcome, FedError *err)
{
	char		base_hex[FED_SHA256_HEX + 1];
	char		digest_hex[FED_SHA256_HEX + 1];
	bool		evaluation = outcome->delta_path == NULL;
	json_t	   *list = json_array();
	json_t	   *record;
	char	   *path = fed_path_join(dir, JSON_NAME);
	const char *metrics = making->plan->metrics == FED_METRICS_VISIBLE ? outcome->metrics : "{}";
	char	   *text;
	bool		ok;

	for (uint32_t i = 0; i < fed_plan_aux_len(making->plan); i++)
		json_array_append_new(list, json_integer(aux[i]));
	fed_hex_encode(base, FED_SHA256_BYTES, base_hex);
	fed_hex_encode(digest, FED_SHA256_BYTES, digest_hex);
	record = json_pack("{s:s, s:s, s:b, s:I, s:I, s:s, s:o, s:s*}", "base", base_hex, "digest", digest_hex, "evaluation", evaluation,
					   "statistics", (json_int_t) (evaluation ? 0 : making->plan->n_statistics), "num_samples",
					   (json_int_t) outcome->num_samples, "metrics", metrics, "aux", list, "rows", outcome->rows);
	text = record == NULL || !put_terms(record, &making->noisy.terms) ? NULL : json_dumps(record, JSON_INDENT(1));
	ok = ((path != NULL && text != NULL) || fed_error_memory(err)) && fed_alive("kept.json", err) &&
		fed_write_file(path, text, strlen(text), err) && fed_alive("kept.json", err);
	free(text);
	free(path);
	json_decref(record);
	return ok;
}

static bool
hash_values(const char *path, uint8_t digest[FED_SHA256_BYTES], const FedStep *alive, FedError *err)
{
	FedMapping	q;
	bool		ok = fed_map_file(path, &q, err);

	if (!ok)
		return false;
	ok = fed_hash_vector(q.data, q.len, digest, alive, err);
	fed_unmap(&q);
	return ok;
}

static bool
begin_making(Making *making, const FedPlan *plan, const FedStatistics *statistics, const FedNoiseTerms *terms, const FedOutcome *outcome,
			 const FedStep *alive, FedError *err)
{
	*making = (Making) {.plan = plan, .statistics = statistics, .alive = alive, .steps = 1};
	if (plan->privacy.on)
		return fed_noisy_update_begin(&making->noisy, terms, alive, err);
	if (outcome->delta_path != NULL && !fed_plan_steps(&plan->training, outcome->metrics, &making->steps, err))
		return false;
	making->quantiser = (FedQuantiser) {plan->range, fed_quantiser_levels(plan->n_max),
	fed_quantiser_weight((uint64_t) outcome->num_samples, plan->n_cap, FED_W_CAP), FED_W_CAP};
	return true;
}

bool
fed_plain_update_make(const char *dir, const FedPlan *plan, const FedStatistics *statistics, const FedNoiseTerms *terms,
					  const uint8_t base[FED_SHA256_BYTES], const FedOutcome *outcome, const FedStep *alive, FedError *err)
{
	Making		making;
	uint32_t	aux[FED_MAX_AUX] = {0};
	uint8_t		digest[FED_SHA256_BYTES] = {0};
	char	   *path = fed_path_join(dir, VALUES_NAME);
	bool		ok = begin_making(&making, plan, statistics, terms, outcome, alive, err) && (path != NULL || fed_error_memory(err));

	if (ok)
		fed_plain_update_drop(dir);
	if (ok && outcome->delta_path != NULL)
		ok = keep_values(&making, outcome->delta_path, path, err) && hash_values(path, digest, alive, err);
	ok = ok && fill_aux(&making, outcome, aux, err) && save_record(dir, &making, base, digest, aux, outcome, err);
	fed_noisy_update_end(&making.noisy);
	free(path);
	return ok;
}

static bool
read_aux(const json_t *record, FedPlainUpdate *out)
{
	const json_t *list = json_object_get(record, "aux");

	out->aux_len = (uint32_t) json_array_size(list);
	if (out->aux_len > FED_MAX_AUX)
		return false;
	for (uint32_t i = 0; i < out->aux_len; i++)
		out->aux[i] = (uint32_t) json_integer_value(json_array_get(list, i));
	return true;
}

static bool
read_terms(const json_t *record, FedNoiseTerms *out)
{
	int64_t		numbers[3];

	if (!fed_json_number(record, "clip", &out->clip) || !fed_json_int(record, "Q", &numbers[0]) ||
		!fed_json_int(record, "noise_var", &numbers[1]) || !fed_json_int(record, "aux_noise_var", &numbers[2]))
		return false;
	out->Q = (uint64_t) numbers[0];
	out->noise_var = (uint64_t) numbers[1];
	out->aux_noise_var = (uint64_t) numbers[2];
	return true;
}

static bool
is_for(const json_t *record, const uint8_t *base)
{
	const char *hex = fed_json_text(record, "base");
	uint8_t		of[FED_SHA256_BYTES];

	return hex != NULL && fed_hex_decode(hex, of, sizeof(of)) && memcmp(of, base, sizeof(of)) == 0;
}

static bool
read_record(const char *dir, const json_t *record, const FedStep *alive, FedPlainUpdate *out)
{
	const char *digest_hex = fed_json_text(record, "digest");
	const char *metrics = fed_json_text(record, "metrics");
	int64_t		n_statistics = 0;
	uint8_t		digest[FED_SHA256_BYTES];
	uint8_t		now[FED_SHA256_BYTES];
	char	   *path;
	bool		ok = digest_hex != NULL && fed_hex_decode(digest_hex, digest, sizeof(digest)) && metrics != NULL &&
		fed_json_int(record, "num_samples", &out->num_samples) && read_terms(record, &out->terms) && read_aux(record, out) &&
		(out->metrics = strdup(metrics)) != NULL;

	/* A record without this key has no statistics. */
	(void) fed_json_int(record, "statistics", &n_statistics);
	out->n_statistics = (uint32_t) n_statistics;
	if (!ok || json_is_true(json_object_get(record, "evaluation")))
		return ok;
	path = fed_path_join(dir, VALUES_NAME);
	ok = path != NULL && fed_map_file(path, &out->q, NULL) &&
		fed_hash_vector(out->q.data, out->q.len, now, alive, NULL) && memcmp(now, digest, sizeof(now)) == 0;
	free(path);
	return ok;
}

/* The record if it is for this base, or NULL. */
static json_t *
load_record(const char *dir, const uint8_t *base)
{
	char	   *path = fed_path_join(dir, JSON_NAME);
	json_t	   *record = path == NULL ? NULL : fed_json_load(path);

	free(path);
	if (record == NULL || is_for(record, base))
		return record;
	json_decref(record);
	return NULL;
}

bool
fed_plain_update_terms(const char *dir, const uint8_t base[FED_SHA256_BYTES], FedNoiseTerms *out)
{
	json_t	   *record = load_record(dir, base);
	bool		ok = record != NULL && read_terms(record, out);

	json_decref(record);
	return ok;
}

FedUpdateSource
fed_plain_update_source(const char *dir, const uint8_t base[FED_SHA256_BYTES])
{
	json_t	   *record = load_record(dir, base);
	FedUpdateSource source = {0};

	(void) fed_json_int(record, "num_samples", &source.num_samples);
	fed_json_copy(record, "rows", source.rows, sizeof(source.rows));
	json_decref(record);
	return source;
}

bool
fed_plain_update_load(const char *dir, const uint8_t base[FED_SHA256_BYTES], const FedStep *alive, FedPlainUpdate *out)
{
	json_t	   *record = load_record(dir, base);
	bool		ok;

	memset(out, 0, sizeof(*out));
	ok = record != NULL && read_record(dir, record, alive, out);
	if (!ok)
		fed_plain_update_close(out);
	json_decref(record);
	return ok;
}

void
fed_plain_update_close(FedPlainUpdate *plain)
{
	free(plain->metrics);
	fed_unmap(&plain->q);
	memset(plain, 0, sizeof(*plain));
}

/* Also what a crash left half written. */
static void
drop_file(const char *dir, const char *name)
{
	char	   *path = fed_path_join(dir, name);

	if (path == NULL)
		return;
	(void) unlink(path);
	fed_replace_abandon(-1, path);
	free(path);
}

/* The record first: without it the values are nothing. */
void
fed_plain_update_drop(const char *dir)
{
	drop_file(dir, JSON_NAME);
	drop_file(dir, VALUES_NAME);
}
