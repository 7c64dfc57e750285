/*
 * result.c
 *		What a trainer wrote, checked before anything of it is believed.
 */
#include "round/result.h"

#include <inttypes.h>
#include <math.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/file.h"
#include "common/hasher.h"
#include "common/json.h"
#include "common/log.h"
#include "common/text.h"
#include "core/encoding/packed.h"
#include "core/model/floatbits.h"
#include "server/session.h"

#define MAX_RESULT 1048576

/* Values that are encoded at a time: a slice of 2 bytes a value has no more, and all blocks are whole. */
#define MAX_VALUES (2 * (size_t) FED_SLICE_VALUES)

/* What is misspelt would be missed without a word. */
static void
warn_of_unknown_keys(const json_t *result)
{
	static const char *const known[] = {
		"num_samples", "update", "evaluation", "training", "sums", "scores", "record_privacy", "fed_holds", "batch_size",
		"rows_digest"
	};
	const char *key;
	json_t	   *value;

	json_object_foreach((json_t *) result, key, value)
	{
		size_t		i = 0;

		while (i < sizeof(known) / sizeof(*known) && strcmp(key, known[i]) != 0)
			i++;
		if (i == sizeof(known) / sizeof(*known))
			fed_log_warning("ignoring unknown key \"%s\" in FED_RESULT; the known keys are num_samples, update,"
							" evaluation and training",
							key);
	}
}

static bool
is_count(const json_t *value)
{
	double		number = json_number_value(value);

	return number >= 1 && number <= 1e12 && number == floor(number);
}

/* The finite numbers of one flat object. A metric that is none costs itself, not the update. */
static json_t *
clean_metrics(const json_t *result, const char *part)
{
	json_t	   *given = json_object_get(result, part);
	json_t	   *clean = json_object();
	const char *key;
	json_t	   *value;

	if (given != NULL && !json_is_object(given) && !json_is_null(given))
		fed_log_warning("\"%s\" in FED_RESULT is not an object and is ignored", part);
	json_object_foreach(given, key, value)
	{
		if (strcmp(part, "evaluation") == 0 && strcmp(key, FED_NUM_EXAMPLES) == 0 && !is_count(value))
			fed_log_warning("ignoring \"%s\" under \"evaluation\" in FED_RESULT: it must be an integer between 1 and 1e12", key);
		else if (json_is_number(value) && isfinite(json_number_value(value)))
			json_object_set(clean, key, value);
		else
			fed_log_warning("ignoring metric \"%s\" under \"%s\" in FED_RESULT: it is not a finite number", key, part);
	}
	return clean;
}

static json_t *
message_of(const json_t *result, int64_t samples)
{
	json_t	   *evaluation = clean_metrics(result, "evaluation");
	json_t	   *training = clean_metrics(result, "training");
	json_t	   *sums = json_object_get(result, "sums") == NULL ? NULL : clean_metrics(result, "sums");
	json_t	   *scores = json_object_get(result, "scores") == NULL ? NULL : clean_metrics(result, "scores");

	return json_pack("{s:O*, s:I, s:o, s:o, s:o*, s:o*}", "holds", json_object_get(result, "fed_holds"),
					 "num_samples", (json_int_t) samples, "evaluation", evaluation, "training", training,
					 "sums", sums, "scores", scores);
}

bool
fed_result_release(FedResult *result, const FedGate *gate, FedError *err)
{
	json_t	   *message = result->message;

	if (!fed_gate_release(gate, message, err))
		return false;
	/* With record-level privacy all Islands have the same weight. */
	if (!fed_json_int(message, "num_samples", &result->num_samples))
		result->num_samples = gate->record_privacy ? 1 : -1;
	json_object_update(json_object_get(message, "evaluation"), json_object_get(message, "noisy"));
	json_object_del(message, "noisy");
	/* Scores are a content of their own at the gate, but are sent in slots of the sums. */
	json_object_update(json_object_get(message, "sums"), json_object_get(message, "scores"));
	json_object_del(message, "scores");
	json_object_del(message, "holds");
	json_object_del(message, "num_samples");
	result->metrics = fed_json_shortest(message);
	return result->metrics != NULL || fed_error_memory(err);
}

static bool
read_update_kind(const json_t *result, bool *is_delta, FedError *err)
{
	const json_t *kind = json_object_get(result, "update");
	const char *text = json_string_value(kind);

	*is_delta = text != NULL && strcmp(text, "delta") == 0;
	if (kind == NULL || json_is_null(kind) || *is_delta || (text != NULL && strcmp(text, "weights") == 0))
		return true;
	return fed_error_set(err, FED_ERR_TRAINER, "\"update\" in FED_RESULT must be \"weights\" or \"delta\"");
}

/* A trainer knows its files by their variables; where they are on this machine is nobody else's business. */
static bool
is_written(const char *path, const char *variable, FedError *err)
{
	if (access(path, F_OK) == 0)
		return true;
	fed_error_set(err, FED_ERR_TRAINER, "the trainer exited without writing the %s file", variable);
	return fed_error_reason(err, "the trainer exited without writing its result");
}

static bool
read_rows(const json_t *result, char hex[FED_SHA256_HEX + 1], FedError *err)
{
	const json_t *given = json_object_get(result, "rows_digest");
	uint8_t		digest[FED_SHA256_BYTES];

	if (given == NULL)
		return true;
	if (json_string_length(given) == 0)
		return fed_error_set(err, FED_ERR_TRAINER, "\"rows_digest\" in FED_RESULT must be a string that is not empty");
	if (!fed_sha256(json_string_value(given), json_string_length(given), digest))
		return fed_digest_error(err);
	fed_hex_encode(digest, sizeof(digest), hex);
	return true;
}

bool
fed_result_read(const char *path, FedResult *out, FedError *err)
{
	bool		is_there = is_written(path, "FED_RESULT", err);
	char	   *text = is_there ? fed_text_read(path, MAX_RESULT, err) : NULL;
	json_t	   *result;
	int64_t		samples = 0;
	bool		ok;

	memset(out, 0, sizeof(*out));
	if (text == NULL)
	{
		if (err != NULL)
			err->kind = FED_ERR_TRAINER;
		return is_there && fed_error_reason(err, "FED_RESULT is not a readable file");
	}
	result = fed_json_parse_loosely(text, "FED_RESULT", FED_ERR_TRAINER, err);
	ok = result != NULL || fed_error_reason(err, "FED_RESULT is not valid JSON");
	if (ok && (!fed_json_int(result, "num_samples", &samples) || samples <= 0))
		ok = fed_error_set(err, FED_ERR_TRAINER, "\"num_samples\" in FED_RESULT must be a positive integer");
	if (ok)
		warn_of_unknown_keys(result);
	ok = ok && read_update_kind(result, &out->is_delta, err) && read_rows(result, out->rows, err) &&
		((out->message = message_of(result, samples)) != NULL || fed_error_memory(err));
	if (ok)
		out->record_privacy = json_incref(json_object_get(result, "record_privacy"));
	out->batch_size = json_number_value(json_object_get(result, "batch_size"));
	json_decref(result);
	free(text);
	return ok;
}

void
fed_result_free(FedResult *result)
{
	json_decref(result->message);
	free(result->metrics);
	free(result->hashes);
	json_decref(result->record_privacy);
	memset(result, 0, sizeof(*result));
}

static bool
check_tensor(const FedManifestTensor *wanted, const FedTensor *given, FedError *err)
{
	char		shapes[2][FED_SHAPE_TEXT];

	if (given == NULL)
		return fed_error_set(err, FED_ERR_TRAINER, "FED_UPDATE lacks tensor \"%s\"", wanted->spec.name);
	if (!fed_dtype_is_trainable(given->dtype))
		return fed_error_set(err, FED_ERR_TRAINER, "tensor \"%s\" in FED_UPDATE has unsupported dtype %s", wanted->spec.name,
							 fed_dtype_name(given->dtype));
	if (given->rank == wanted->spec.rank && memcmp(given->shape, wanted->spec.shape, given->rank * sizeof(uint64_t)) == 0)
		return true;
	fed_shape_text(given->shape, given->rank, shapes[0]);
	fed_shape_text(wanted->spec.shape, wanted->spec.rank, shapes[1]);
	return fed_error_set(err, FED_ERR_TRAINER, "tensor \"%s\" has shape %s in FED_UPDATE and %s in FED_MODEL", wanted->spec.name,
						 shapes[0], shapes[1]);
}

static int
compare_names(const void *name, const void *tensor)
{
	return strcmp(name, ((const FedManifestTensor *) tensor)->spec.name);
}

/* The update's tensors must be the trainable ones, no more and no fewer. */
static bool
check_tensors(const FedManifest *manifest, FedModel *update, FedError *err)
{
	for (size_t i = 0; i < manifest->n_tensors; i++)
	{
		const FedManifestTensor *wanted = &manifest->tensors[i];

		if (wanted->trainable && !check_tensor(wanted, fed_model_find(update, wanted->spec.name), err))
			return false;
	}
	for (size_t i = 0; i < update->n_tensors; i++)
	{
		const char *name = update->tensors[i].name;
		const FedManifestTensor *wanted = bsearch(name, manifest->tensors, manifest->n_tensors, sizeof(FedManifestTensor),
												  compare_names);

		if (wanted == NULL || !wanted->trainable)
			return fed_error_set(err, FED_ERR_TRAINER, "FED_UPDATE has tensor \"%s\", which FED_MODEL does not have", name);
	}
	return true;
}

/* What a delta is made of, and what becomes of it. */
typedef struct Delta
{
	const FedModelFile *update;
	const FedModelFile *received;
	bool		is_delta;		/* the update is one already */
	FedPrivacy *privacy;		/* clips and adds noise; NULL: none */
	FedEncoding encoding;
	uint64_t	parameters;
	FedResting *resting;		/* NULL: every tensor is trained */
	uint64_t	draws;			/* with int8 */
	const FedFeedback *feedback;	/* with top_k */
} Delta;

/* The first pass has no early exit, so that the compiler can vectorise it. */
static bool
check_finite(const Delta *delta, uint64_t first, size_t n, const float *values, FedError *err)
{
	char		place[FED_PLACE_TEXT];
	int			nonfinite = 0;
	size_t		bad = 0;

	for (size_t i = 0; i < n; i++)
		nonfinite |= (fed_float_bits(values[i]) & 0x7f800000) == 0x7f800000;
	if (!nonfinite)
		return true;
	while (isfinite(values[bad]))
		bad++;
	fed_error_set(err, FED_ERR_TRAINER, "FED_UPDATE has a NaN or infinite value in %s",
				  fed_place_text(delta->update->model, first + bad, place));
	return fed_error_reason(err, "the update has a NaN or infinite value");
}

/* n values of the delta; float64 in between, rounded once. */
static bool
delta_values(const Delta *delta, uint64_t first, size_t n, float *base, float *out, FedError *err)
{
	fed_model_read_vector(delta->update->model, delta->update->parts.data, first, n, out);
	if (!delta->is_delta || delta->resting != NULL)
		fed_model_read_vector(delta->received->model, delta->received->parts.data, first, n, base);
	if (!delta->is_delta)
	{
		for (size_t i = 0; i < n; i++)
			out[i] = (float) ((double) out[i] - (double) base[i]);
	}
	if (!check_finite(delta, first, n, out, err))
		return false;
	if (delta->resting != NULL)
		fed_resting_clear(delta->resting, first, n, base, out);
	return true;
}

static bool
does_not_fit(const Delta *delta, uint64_t parameter, float value, FedError *err)
{
	char		others[64] = "";
	uint8_t		bytes[sizeof(float)];

	for (int e = 0; e < FED_ENCODINGS; e++)
	{
		size_t		used = strlen(others);

		if (fed_encode((FedEncoding) e, &value, 1, bytes) == 1)
			snprintf(others + used, sizeof(others) - used, "%s%s", used > 0 ? " or " : "", fed_encoding_name((FedEncoding) e));
	}
	fed_error_set(err, FED_ERR_TRAINER, "parameter %" PRIu64 " of the update, in tensor \"%.200s\", is %g, too"
				  " large for encoding %s; use %s instead", parameter,
				  fed_model_tensor_at(delta->update->model, parameter)->name, (double) value,
				  fed_encoding_name(delta->encoding), others);
	return fed_error_reason(err, "the update is too large for its encoding; use update_encoding f32");
}

/* Block by block. Their sum with the rest before may be too large for a float32; nothing else can go wrong. */
static bool
pack_values(const Delta *delta, uint64_t first, size_t n, float *values, uint8_t *out, FedError *err)
{
	size_t		length = fed_block_length(delta->encoding, FED_BLOCK_VALUES);

	if (delta->feedback != NULL)
		fed_feedback_add(delta->feedback, delta->resting, first, n, values);
	for (size_t done = 0; done < n; done += FED_BLOCK_VALUES, out += length)
	{
		size_t		block = n - done < FED_BLOCK_VALUES ? n - done : FED_BLOCK_VALUES;
		size_t		good = delta->encoding == FED_ENCODING_INT8
			? fed_encode_int8(values + done, block, delta->draws, first + done, out)
			: fed_encode_top_k(delta->encoding, values + done, block, out);

		if (good < block)
			return fed_error_set(err, FED_ERR_TRAINER, "parameter %" PRIu64 " of the update is too large after adding the"
								 " residual from earlier rounds", first + done + good);
	}
	return delta->feedback == NULL || fed_feedback_keep(delta->feedback, delta->resting, first, n, values, err);
}

/* n values from first on, as they are sent. values and base hold MAX_VALUES. */
static bool
encode_values(const Delta *delta, uint64_t first, size_t n, float *base, float *values, uint8_t *out, FedError *err)
{
	size_t		bad;

	if (!delta_values(delta, first, n, base, values, err) ||
		(delta->privacy != NULL && !fed_privacy_apply(delta->privacy, values, n, err)))
		return false;
	if (fed_encoding_is_packed(delta->encoding))
		return pack_values(delta, first, n, values, out, err);
	bad = fed_encode(delta->encoding, values, n, out);
	return bad == n || does_not_fit(delta, first + bad, values[bad], err);
}

/* One slice, with zeros behind its last whole block. */
static bool
encode_slice(const Delta *delta, uint64_t slice, float *base, float *values, uint8_t *out, FedError *err)
{
	size_t		length = fed_block_length(delta->encoding, FED_BLOCK_VALUES);
	uint64_t	run = fed_run_blocks(delta->encoding) * (uint64_t) FED_BLOCK_VALUES;
	uint64_t	end = (slice + 1) * run < delta->parameters ? (slice + 1) * run : delta->parameters;
	bool		ok = true;

	memset(out, 0, FED_SLICE_BYTES);
	for (uint64_t first = slice * run; ok && first < end; first += MAX_VALUES)
	{
		size_t		n = end - first < MAX_VALUES ? (size_t) (end - first) : MAX_VALUES;

		ok = encode_values(delta, first, n, base, values, out, err);
		out += MAX_VALUES / FED_BLOCK_VALUES * length;
	}
	return ok;
}

/* Slices between two waits for the disk. One wait for all of a large file would be a long silence. */
#define SLICES_IN_FLIGHT 64

static bool
write_delta(const Delta *delta, int fd, const char *path, uint64_t total, uint8_t *hashes, const FedStep *step,
			FedError *err)
{
	float	   *base = malloc(MAX_VALUES * sizeof(float));
	float	   *values = malloc(MAX_VALUES * sizeof(float));
	uint8_t    *out = malloc(FED_SLICE_BYTES);
	FedHasher  *hasher = fed_hasher_new(total, hashes);
	bool		ok = (base != NULL && values != NULL && out != NULL && hasher != NULL) || fed_error_memory(err);

	for (uint64_t slice = 0; ok && slice < fed_slice_count(total); slice++)
	{
		uint64_t	at = slice * FED_SLICE_BYTES;
		size_t		bytes = fed_slice_length(total, slice);

		ok = encode_slice(delta, slice, base, values, out, err) && fed_write_at(fd, out, bytes, at, path, err) &&
			fed_hasher_add(hasher, out, bytes, err) && fed_step(step, at + bytes, total, err);
		fed_write_back(fd, at, bytes);
		if (ok && slice % SLICES_IN_FLIGHT == SLICES_IN_FLIGHT - 1)
			(void) fdatasync(fd);
	}
	free(base);
	free(values);
	free(out);
	fed_hasher_free(hasher);
	return ok;
}

bool
fed_result_check_model(const FedModelFile *received, const uint8_t digest[FED_SHA256_BYTES], const FedStep *step,
					   FedError *err)
{
	uint8_t		now[FED_SHA256_BYTES];

	if (!fed_hash_vector(received->parts.data, received->parts.data_bytes, now, step, err))
		return false;
	return memcmp(now, digest, sizeof(now)) == 0 ||
		fed_error_set(err, FED_ERR_TRAINER, "the trainer modified FED_MODEL, which is read-only");
}

/* A delta beside a buffer for what was received. */
typedef struct DeltaReader
{
	const Delta *delta;
	const FedStep *step;
	float	   *base;
	size_t		room;
} DeltaReader;

static bool
read_delta(void *arg, uint64_t first, size_t n, float *out, FedError *err)
{
	DeltaReader *reader = arg;

	if (reader->room < n)
	{
		free(reader->base);
		reader->room = n;
		reader->base = malloc(n * sizeof(float));
	}
	return (reader->base != NULL || fed_error_memory(err)) && delta_values(reader->delta, first, n, reader->base, out, err) &&
		fed_step(reader->step, 0, 0, err);
}

/* The noise needs to know the norm before the first value is written. */
static bool
prepare_privacy(const Delta *delta, const FedStep *step, FedError *err)
{
	DeltaReader reader = {delta, step, NULL, 0};
	bool		ok = delta->privacy == NULL ||
		fed_privacy_prepare(delta->privacy, read_delta, &reader, delta->parameters, err);

	free(reader.base);
	return ok;
}

/* An update that has the right tensors, to the file and its digest. */
static bool
keep_delta(const Delta *delta, const char *delta_path, uint8_t **hashes, uint8_t digest[FED_SHA256_BYTES], const FedStep *step,
		   FedError *err)
{
	size_t		total = 0;
	int			fd;
	bool		ok;

	if (!fed_encoded_length(delta->encoding, delta->parameters, &total))
		return fed_error_memory(err);
	free(*hashes);
	*hashes = malloc((size_t) fed_slice_count(total) * FED_SHA256_BYTES + 1);
	if (*hashes == NULL)
		return fed_error_memory(err);
	fd = fed_replace_begin(delta_path, err);
	ok = fd >= 0 && write_delta(delta, fd, delta_path, total, *hashes, step, err) &&
		fed_vector_digest(*hashes, fed_slice_count(total), digest, err);
	if (ok)
		return fed_replace_finish_large(fd, delta_path, step, err);
	if (fd >= 0)
		fed_replace_abandon(fd, delta_path);
	return false;
}

bool
fed_result_delta(const char *update_path, FedResult *result, const FedManifest *manifest,
				 const FedModelFile *received, FedPrivacy *privacy, FedEncoding encoding, const char *delta_path,
				 uint8_t digest[FED_SHA256_BYTES], const FedStep *step, FedError *err)
{
	FedModelFile update = {0};
	Delta		delta = {&update, received, result->is_delta, privacy, encoding, manifest->parameters, result->resting,
	result->draws, result->feedback};
	bool		ok;

	if (!is_written(update_path, "FED_UPDATE", err))
		return false;
	if (!fed_map_file(update_path, &update.mapping, err) ||
		!fed_model_file_parse("FED_UPDATE", FED_ERR_TRAINER, &update, err))
	{
		fed_unmap(&update.mapping);
		if (err != NULL)
			err->kind = FED_ERR_TRAINER;
		return fed_error_reason(err, "FED_UPDATE is not a valid safetensors file");
	}
	ok = check_tensors(manifest, update.model, err) ||
		fed_error_reason(err, "the tensors of the update do not match those of the model");
	ok = ok && prepare_privacy(&delta, step, err) &&
		keep_delta(&delta, delta_path, &result->hashes, digest, step, err) &&
		(result->resting == NULL || fed_resting_check(result->resting, err));
	fed_model_file_close(&update);
	return ok;
}
