/*
 * base_upload.c
 *		Uploads the files of a base model, several slices at a time.
 */
#include "model/base.h"

#include <fcntl.h>
#include <stdlib.h>
#include <unistd.h>

#include "common/file.h"
#include "common/json.h"
#include "model/upload.h"
#include "server/sender.h"

typedef struct SliceBuffer
{
	uint8_t		data[FED_SLICE_BYTES];
	uint8_t		hash[FED_SHA256_BYTES];
} SliceBuffer;

/* The file is read and not mapped, because mapped pages would count as the memory of this process. */
typedef struct Source
{
	int			fd;
	const char *path;
	SliceBuffer *buffers;		/* one for each slice in flight */
} Source;

static bool
load_slice(const void *arg, int place, FedOutgoing *slice, FedError *err)
{
	const Source *source = arg;
	SliceBuffer *buffer = &source->buffers[place];
	ssize_t		got = pread(source->fd, buffer->data, slice->len, (off_t) (slice->slice * FED_SLICE_BYTES));

	if (got < 0)
		return fed_error_errno(err, "could not read \"%s\"", source->path);
	if ((size_t) got != slice->len)
		return fed_error_set(err, FED_ERR_LOCAL, "\"%s\" became shorter during the upload", source->path);
	slice->data = buffer->data;
	slice->hash = buffer->hash;
	return fed_sha256(buffer->data, slice->len, buffer->hash) || fed_digest_error(err);
}

/* upload describes the progress so far. */
static bool
upload_file(FedTransport *t, const FedBaseFile *file, const char *dir, FedUpload upload, FedError *err)
{
	char	   *path = fed_path_join(dir, file->name);
	Source		source = {-1, path, malloc(FED_SLICES_IN_FLIGHT * sizeof(SliceBuffer))};
	FedSliceSet present = {0};
	bool		ok = ((path != NULL && source.buffers != NULL) || fed_error_memory(err)) &&
		fed_slice_set_init(&present, fed_slice_count(file->bytes), err) &&
		((source.fd = open(path, O_RDONLY | O_CLOEXEC)) >= 0 || fed_error_errno(err, "could not open \"%s\"", path));

	if (ok)
	{
		fed_json_slices(file->present, &present);
		upload.id = file->id;
		upload.bytes = file->bytes;
		upload.present = &present;
		upload.arg = &source;
		ok = fed_send_slices(t, &upload, &(FedReply) {0}, err);
		close(source.fd);
	}
	fed_slice_set_free(&present);
	free(source.buffers);
	free(path);
	return ok;
}

static bool
add_size(json_t *sizes, const char *dir, const char *name, FedError *err)
{
	char	   *path = fed_path_join(dir, name);
	struct stat info;
	bool		ok = (path != NULL || fed_error_memory(err)) &&
		(stat(path, &info) == 0 || fed_error_errno(err, "could not read \"%s\"", path)) &&
		(json_object_set_new(sizes, name, json_integer(info.st_size)) == 0 || fed_error_memory(err));

	free(path);
	return ok;
}

/* The first call has no patience, because the transport would retry a refusal for lack of space. */
static bool
begin(FedTransport *t, const FedBaseManifest *recorded, const char *dir, FedBaseManifest *out, FedError *err)
{
	json_t	   *sizes = json_object();
	char	   *text = NULL;
	double		patience = t->patience;
	bool		ok = true;

	for (size_t i = 0; ok && i < recorded->n_files; i++)
		ok = add_size(sizes, dir, recorded->files[i].name, err);
	if (ok && (text = json_dumps(sizes, JSON_COMPACT)) == NULL)
		ok = fed_error_memory(err);
	if (ok)
	{
		FedNamedCall call = {"begin_base", 2,
		{FED_NUMBER("workload_id", recorded->workload_id), FED_JSON("sizes", text)}};

		t->patience = 0;
		ok = fed_base_call(t, &call, out, err);
		t->patience = patience;
		if (!ok && fed_upload_may_retry(err))
			ok = fed_base_call(t, &call, out, err);
	}
	free(text);
	json_decref(sizes);
	return ok;
}

static bool
upload_files(FedTransport *t, const FedBaseManifest *recorded, const char *dir, const FedStep *step, FedError *err)
{
	FedBaseManifest begun = {0};
	bool		ok = begin(t, recorded, dir, &begun, err);
	FedUpload	upload = {.of_model = true, .section = FED_SECTION_BASE, .load = load_slice, .step = step,
	.total = begun.bytes};

	for (size_t i = 0; ok && !begun.is_stored && i < begun.n_files; i++)
	{
		ok = upload_file(t, &begun.files[i], dir, upload, err);
		upload.before += begun.files[i].bytes;
	}
	fed_base_manifest_free(&begun);
	return ok;
}

/* Each call verifies a part, so that no transaction is long. */
static bool
commit(FedTransport *t, int64_t workload_id, const FedStep *step, FedError *err)
{
	const FedNamedCall call = {"commit_base", 1, {FED_NUMBER("workload_id", workload_id)}};
	bool		ok = true;

	for (bool is_stored = false; ok && !is_stored;)
	{
		FedBaseManifest manifest;

		ok = fed_base_call(t, &call, &manifest, err) && fed_step(step, manifest.verified_bytes, manifest.bytes, err);
		is_stored = manifest.is_stored;
		fed_base_manifest_free(&manifest);
	}
	return ok;
}

bool
fed_upload_base(FedTransport *t, const FedBaseManifest *recorded, const char *dir, const FedStep *uploading,
				const FedStep *verifying, FedError *err)
{
	return upload_files(t, recorded, dir, uploading, err) && commit(t, recorded->workload_id, verifying, err);
}
