/*
 * correction.c
 *		What an Island adds to its gradients so that it does not drift from the others.
 */
#include "round/correction.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "common/json.h"
#include "model/download.h"
#include "model/modelfile.h"

/* a * one + b * other, value by value; what is not there counts as 0. */
typedef struct Sum
{
	double		a;
	const uint8_t *one;			/* float32 values; NULL: none */
	double		b;
	const uint8_t *other;		/* NULL: none */
	FedEncoding encoding;		/* of the other */
	size_t		width;			/* of its values */
} Sum;

static void
add_up(const Sum *sum, uint64_t first, size_t n, float *values, float *out)
{
	memset(out, 0, n * sizeof(float));
	if (sum->one != NULL)
	{
		fed_decode_plain(FED_ENCODING_F32, sum->one + first * sizeof(float), values, n);
		for (size_t i = 0; i < n; i++)
			out[i] = (float) (sum->a * values[i]);
	}
	if (sum->other != NULL)
	{
		fed_decode_plain(sum->encoding, sum->other + first * sum->width, values, n);
		for (size_t i = 0; i < n; i++)
			out[i] = (float) (out[i] + sum->b * values[i]);
	}
	fed_floats_to_wire(out, n);
}

/* A file with the tensors of the model that holds the sum, slice by slice. */
static bool
write_sum(const Sum *sum, const FedManifest *manifest, const char *path, const FedStep *step, FedError *err)
{
	float	   *values = malloc(FED_SLICE_BYTES);
	float	   *out = malloc(FED_SLICE_BYTES);
	size_t		length;
	char	   *header = fed_manifest_vector_header(manifest, &length, err);
	uint64_t	offset;
	int			fd = header == NULL ? -1 : fed_replace_begin(path, err);
	bool		ok = fd >= 0 && ((values != NULL && out != NULL) || fed_error_memory(err)) &&
		fed_model_file_write_header(fd, path, header, length, &offset, err);

	for (uint64_t first = 0; ok && first < manifest->parameters; first += FED_SLICE_VALUES)
	{
		uint64_t	left = manifest->parameters - first;
		size_t		n = left < FED_SLICE_VALUES ? (size_t) left : FED_SLICE_VALUES;

		add_up(sum, first, n, values, out);
		ok = fed_write_at(fd, out, n * sizeof(float), offset + first * sizeof(float), path, err) &&
			fed_step(step, (first + n) * sizeof(float), manifest->parameters * sizeof(float), err);
	}
	free(header);
	free(values);
	free(out);
	if (ok)
		return fed_replace_finish_large(fd, path, step, err);
	if (fd >= 0)
		fed_replace_abandon(fd, path);
	return false;
}

/* A vector file of this model. One that is not there is no error and has no data. */
static bool
open_vector(const char *path, const FedManifest *manifest, FedModelFile *file, FedError *err)
{
	memset(file, 0, sizeof(*file));
	if (access(path, F_OK) != 0)
		return true;
	return fed_model_file_open(path, FED_ERR_LOCAL, file, err) &&
		(file->parts.data_bytes == manifest->parameters * sizeof(float) ||
		 fed_error_set(err, FED_ERR_LOCAL, "\"%s\" does not match the size of this model", path));
}

static bool
make_file(const FedCorrection *correction, const FedManifest *manifest, const char *control_path, const FedStep *step, FedError *err)
{
	char	   *pull_path = fed_path_join(correction->kept.kept, "pull.safetensors");
	FedModelFile control = {0};
	FedModelFile pull = {0};
	bool		ok = (pull_path != NULL || fed_error_memory(err)) && open_vector(control_path, manifest, &control, err) &&
		open_vector(pull_path, manifest, &pull, err);

	if (ok)
	{
		Sum			sum = {1, control.parts.data, -1, pull.parts.data, FED_ENCODING_F32, sizeof(float)};

		ok = write_sum(&sum, manifest, correction->path, step, err);
	}
	fed_model_file_close(&control);
	fed_model_file_close(&pull);
	free(pull_path);
	return ok;
}

char *
fed_control_path(const char *state_dir)
{
	return fed_path_join(state_dir, "control.safetensors");
}

bool
fed_control_fetch(FedTransport *t, const FedTask *task, const FedManifest *manifest, const char *state_dir, const FedStep *step,
				  FedError *err)
{
	char	   *path = fed_control_path(state_dir);
	bool		ok = path != NULL || fed_error_memory(err);

	if (ok)
		(void) unlink(path);
	ok = ok && (!task->has_control || fed_download_control(t, manifest, path, step, err));
	free(path);
	return ok;
}

bool
fed_correction_begin(FedCorrection *correction, const FedTask *task, const FedManifest *manifest, const char *state_dir,
					 const char *work_dir, const FedStep *step, FedError *err)
{
	char	   *control;
	bool		ok;

	memset(correction, 0, sizeof(*correction));
	if (!task->corrects)
		return true;
	control = fed_control_path(state_dir);
	correction->path = fed_path_join(work_dir, "correction.safetensors");
	ok = ((control != NULL && correction->path != NULL) || fed_error_memory(err)) &&
		fed_kept_begin(&correction->kept, state_dir, FED_KEPT_CORRECTION, task, err) && make_file(correction, manifest, control, step, err);
	if (control != NULL)
		(void) unlink(control);
	free(control);
	return ok;
}

void
fed_correction_end(FedCorrection *correction)
{
	free(correction->path);
	correction->path = NULL;
	fed_kept_end(&correction->kept);
}

/* What the update is multiplied by in what is remembered. */
static bool
find_scale(const FedTask *task, const char *metrics, double *scale, FedError *err)
{
	json_t	   *reported = fed_json_parse(metrics, "the metrics", FED_ERR_TRAINER, err);
	double		steps = 0;
	bool		known = task->correction_scale > 0 ||
		(fed_json_number(json_object_get(reported, "training"), "local_steps", &steps) && steps > 0);

	json_decref(reported);
	*scale = task->correction_scale > 0 ? task->correction_scale : 1 / (steps * task->learning_rate);
	return known || fed_error_set(err, FED_ERR_TRAINER, "this session requires the trainer to report a positive \"local_steps\" under"
								  " \"training\" in FED_RESULT, and the policy must allow that metric");
}

bool
fed_correction_remember(const FedCorrection *correction, const FedTask *task, const FedManifest *manifest, FedEncoding encoding,
						const char *delta_path, const char *metrics, const FedStep *step, FedError *err)
{
	Sum			sum = {.a = -1, .encoding = encoding};
	FedModelFile given = {0};
	FedMapping	delta = {0};
	char	   *next;
	bool		ok;

	if (correction->path == NULL)
		return true;
	if (fed_encoding_is_packed(encoding))
		return fed_error_set(err, FED_ERR_LOCAL, "update encoding %s cannot be used with SCAFFOLD or FedDyn; use f32, f16 or bf16",
							 fed_encoding_name(encoding));
	next = fed_path_join(correction->kept.next, "pull.safetensors");
	ok = (next != NULL || fed_error_memory(err)) && find_scale(task, metrics, &sum.b, err) &&
		open_vector(correction->path, manifest, &given, err) && fed_map_file(delta_path, &delta, err);
	if (ok)
	{
		(void) fed_encoded_length(encoding, 1, &sum.width);
		sum.one = given.parts.data;
		sum.b = -sum.b;
		sum.other = delta.data;
		ok = write_sum(&sum, manifest, next, step, err);
	}
	fed_unmap(&delta);
	fed_model_file_close(&given);
	free(next);
	return ok;
}
