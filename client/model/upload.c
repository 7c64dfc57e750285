/*
 * upload.c
 *		Models to the server, slice by slice, so that nothing is sent twice.
 */
#include "model/upload.h"

#include <math.h>
#include <stdlib.h>
#include <string.h>

#include "common/hasher.h"
#include "server/sender.h"

/* The server refuses such a value by its number; here its tensor is known. */
static bool
check_finite(const FedModel *model, uint64_t first, const float *values, size_t n, FedError *err)
{
	char		place[FED_PLACE_TEXT];

	for (size_t i = 0; i < n; i++)
	{
		if (isfinite(values[i]))
			continue;
		fed_error_set(err, FED_ERR_LOCAL, "the model cannot be trained: it has a NaN or infinite value in %s",
					  fed_place_text(model, first + i, place));
		return fed_error_hint(err, "use --trainable to exclude this tensor from training");
	}
	return true;
}

static bool
read_section(const FedModelFile *file, FedSection section, uint64_t first_byte, size_t bytes, void *out, FedError *err)
{
	if (section == FED_SECTION_FROZEN)
	{
		fed_model_read_frozen(file->model, file->parts.data, first_byte, bytes, out);
		return true;
	}
	fed_model_read_vector(file->model, file->parts.data, first_byte / 4, bytes / 4, out);
	if (!check_finite(file->model, first_byte / 4, out, bytes / 4, err))
		return false;
	fed_floats_to_wire(out, bytes / 4);
	return true;
}

typedef struct SliceBuffer
{
	float		data[FED_SLICE_VALUES];
	uint8_t		hash[FED_SHA256_BYTES];
} SliceBuffer;

typedef struct Source
{
	const FedModelFile *file;
	SliceBuffer *buffers;		/* one for each slice in flight */
} Source;

static bool
load_slice(const void *arg, int place, FedOutgoing *slice, FedError *err)
{
	const Source *source = arg;
	SliceBuffer *buffer = &source->buffers[place];

	slice->data = buffer->data;
	slice->hash = buffer->hash;
	return read_section(source->file, slice->section, slice->slice * FED_SLICE_BYTES, slice->len, buffer->data, err) &&
		(fed_sha256(buffer->data, slice->len, buffer->hash) || fed_digest_error(err));
}

static bool
put_section(FedTransport *t, int64_t version_id, const FedModelFile *file, FedSection section, uint64_t total,
			const FedSliceSet *present, uint64_t before, uint64_t grand_total, const FedStep *step, FedError *err)
{
	const Source source = {file, malloc(FED_SLICES_IN_FLIGHT * sizeof(SliceBuffer))};
	const FedUpload upload = {.of_model = true, .id = version_id, .section = section, .bytes = total, .present = present,
	.load = load_slice, .arg = &source, .step = step, .before = before, .total = grand_total};
	FedReply	none = {0};
	bool		ok = (source.buffers != NULL || fed_error_memory(err)) && fed_send_slices(t, &upload, &none, err);

	free(source.buffers);
	return ok;
}

bool
fed_upload_vector(FedTransport *t, const FedManifest *manifest, const FedModelFile *file, const FedStep *step, FedError *err)
{
	uint64_t	bytes = manifest->parameters * 4;

	return put_section(t, manifest->version_id, file, FED_SECTION_VECTOR, bytes, &manifest->vector_present, 0, bytes, step, err);
}

bool
fed_upload_may_retry(const FedError *err)
{
	return fed_error_is_transient(err) && strcmp(err->sqlstate, "53100") != 0;
}

/* The first call has no patience, because the transport would retry a refusal for lack of space. */
static bool
begin_import(FedTransport *t, int64_t workload_id, const char *header, size_t header_len, uint64_t data_bytes,
			 const uint8_t *data_digest, FedManifest **out, FedError *err)
{
	double		patience = t->patience;
	bool		ok;

	t->patience = 0;
	ok = fed_begin_import(t, workload_id, header, header_len, data_bytes, data_digest, out, err);
	t->patience = patience;
	if (!ok && fed_upload_may_retry(err))
		ok = fed_begin_import(t, workload_id, header, header_len, data_bytes, data_digest, out, err);
	return ok;
}

static bool
import_once(FedTransport *t, int64_t workload_id, const FedModelFile *file, const FedStep *step, int64_t *version,
			FedError *err)
{
	FedManifest *manifest = NULL;
	uint8_t		digest[FED_SHA256_BYTES];
	uint64_t	vector_bytes;
	uint64_t	total;
	/* Two checkpoints of a model have one header: what is there of the other one must not count for this. */
	bool		ok = fed_hash_vector(file->parts.data, file->parts.data_bytes, digest, NULL, err) &&
		begin_import(t, workload_id, file->parts.header, file->parts.header_len, file->parts.data_bytes, digest,
					 &manifest, err) &&
		fed_manifest_apply(manifest, file->model, err);

	if (ok)
	{
		vector_bytes = manifest->parameters * 4;
		total = vector_bytes + manifest->frozen_bytes;
		ok = put_section(t, manifest->version_id, file, FED_SECTION_VECTOR, vector_bytes, &manifest->vector_present, 0,
						 total, step, err) &&
			put_section(t, manifest->version_id, file, FED_SECTION_FROZEN, manifest->frozen_bytes,
						&manifest->frozen_present, vector_bytes, total, step, err) &&
			fed_commit_import(t, manifest->version_id, version, err);
	}
	fed_manifest_free(manifest);
	return ok;
}

bool
fed_upload_model(FedTransport *t, int64_t workload_id, const FedModelFile *file, const FedStep *step, int64_t *version,
				 FedError *err)
{
	int			attempts = 0;
	bool		ok;

	do
		ok = import_once(t, workload_id, file, step, version, err);
	while (!ok && fed_should_resend(err, ++attempts));
	return ok;
}
