/*
 * download.c
 *		Models from the server: the part that is trained, or the whole file.
 *
 * Slices are taken one by one and written where they belong, so that memory is
 * a few slices whatever the model's size. A file has its name only once it is
 * whole and its digest is the one that the server stated.
 */
#include "model/download.h"

#include <stdlib.h>
#include <string.h>
#include <unistd.h>
#ifdef __linux__
#include <sys/xattr.h>
#endif

#include "common/hasher.h"
#include "common/output.h"
#include "model/modelfile.h"
#include "server/download.h"

/* What to do with each slice of a section. */
typedef bool (*SliceUse) (void *arg, uint64_t first_byte, const uint8_t *data, size_t len, FedError *err);

/* What is fetched, and what it is a part of. */
typedef struct Fetch
{
	FedTransport *t;
	const FedManifest *manifest;
	FedSection	section;
	FedEncoding encoding;		/* on the way; what is used is float32, or the frozen bytes */
	const FedStep *step;
	uint64_t	before;			/* bytes of other sections */
	uint64_t	total;			/* and of all */
} Fetch;

/* Puts n values as little-endian float32 in the place of encoded ones; values has room for them. */
static void
widen(FedBytes *bytes, FedEncoding encoding, size_t n, float *values)
{
	fed_decode_plain(encoding, bytes->data, values, n);
	fed_floats_to_wire(values, n);
	fed_bytes_free(bytes);
	*bytes = (FedBytes) {(const uint8_t *) values, n * sizeof(float)};
}

/* Checks the length of a received slice and decodes it. len is that of the decoded slice. */
static bool
decode_slice(FedEncoding encoding, uint64_t slice, size_t len, float *scratch, FedBytes *bytes, FedError *err)
{
	size_t		expected = len;

	if (encoding != FED_ENCODING_F32)
		(void) fed_encoded_length(encoding, len / 4, &expected);
	if (bytes->len != expected)
		return fed_error_set(err, FED_ERR_PROTOCOL, "slice %llu of the model has %zu bytes, expected %zu",
							 (unsigned long long) slice, bytes->len, expected);
	if (encoding != FED_ENCODING_F32)
		widen(bytes, encoding, len / 4, scratch);
	return true;
}

/* Computes the vector digest from hashes in the order of arrival. order has the slice that each belongs to. */
static bool
digest_in_order(const uint8_t *hashes, const uint64_t *order, uint64_t slices, uint8_t *digest, FedError *err)
{
	uint8_t    *sorted = malloc((size_t) slices * FED_SHA256_BYTES + 1);
	bool		ok;

	if (sorted == NULL)
		return fed_error_memory(err);
	for (uint64_t i = 0; i < slices; i++)
		memcpy(sorted + order[i] * FED_SHA256_BYTES, hashes + i * FED_SHA256_BYTES, FED_SHA256_BYTES);
	ok = fed_vector_digest(sorted, slices, digest, err);
	free(sorted);
	return ok;
}

/* The digest that the server stated is that of the float32 values: rounded on their way, they have another. */
static bool
is_as_stated(const Fetch *fetch, const uint8_t *digest, FedError *err)
{
	return fetch->section == FED_SECTION_FROZEN || fetch->encoding != FED_ENCODING_F32 || !fetch->manifest->has_digest ||
		memcmp(digest, fetch->manifest->digest, FED_SHA256_BYTES) == 0 ||
		fed_error_set(err, FED_ERR_PROTOCOL, "the downloaded model does not match the digest sent by the coordinator");
}

/* Every slice of a section; digest is that of what was used. */
static bool
take_slices(const Fetch *fetch, SliceUse use, void *arg, uint8_t digest[FED_SHA256_BYTES], FedError *err)
{
	uint64_t	total = fetch->section == FED_SECTION_FROZEN ? fetch->manifest->frozen_bytes : fetch->manifest->parameters * 4;
	uint64_t	slices = fed_slice_count(total);
	float	   *scratch = malloc(FED_SLICE_BYTES);
	uint8_t    *hashes = malloc((size_t) slices * FED_SHA256_BYTES + 1);
	uint64_t   *order = calloc((size_t) slices + 1, sizeof(*order));
	FedHasher  *hasher = fed_hasher_new(total, hashes);
	bool		ok = (scratch != NULL && hashes != NULL && order != NULL && hasher != NULL) || fed_error_memory(err);
	const FedSlicePosition section = {fetch->manifest->version_id, fetch->section, fetch->encoding};
	FedDownload download = fed_download_begin(fetch->t, &section, slices, NULL);
	uint64_t	done = fetch->before;

	for (uint64_t i = 0; ok && i < slices; i++)
	{
		FedBytes	bytes = {0};

		ok = fed_download_next(&download, &order[i], &bytes, err) &&
			decode_slice(fetch->encoding, order[i], fed_slice_length(total, order[i]), scratch, &bytes, err) &&
			use(arg, order[i] * FED_SLICE_BYTES, bytes.data, bytes.len, err) &&
			fed_hasher_add(hasher, bytes.data, bytes.len, err);
		done += bytes.len;
		fed_bytes_free(&bytes);
		ok = ok && fed_step(fetch->step, done, fetch->total, err);
	}
	ok = ok && digest_in_order(hashes, order, slices, digest, err);
	fed_hasher_free(hasher);
	free(order);
	free(hashes);
	free(scratch);
	return ok;
}

/* The same, verified. */
static bool
take_section(const Fetch *fetch, SliceUse use, void *arg, uint8_t digest[FED_SHA256_BYTES], FedError *err)
{
	FedError	why = {0};

	while (!take_slices(fetch, use, arg, digest, &why) || !is_as_stated(fetch, digest, &why))
	{
		if (why.kind == FED_ERR_PROTOCOL && fed_transport_bypass_cache(fetch->t))
			continue;
		if (err != NULL)
			*err = why;
		return false;
	}
	return true;
}

typedef struct VectorFile
{
	int			fd;
	const char *path;
	uint64_t	offset;
} VectorFile;

static bool
write_to_file(void *arg, uint64_t first_byte, const uint8_t *data, size_t len, FedError *err)
{
	VectorFile *file = arg;

	if (!fed_write_at(file->fd, data, len, file->offset + first_byte, file->path, err))
		return false;
	fed_write_back(file->fd, file->offset + first_byte, len);
	return true;
}

/*
 * A downloaded file has its digest in an extended attribute, where the file system allows.
 * It is only a hint, which spares hashing the last round's model to learn that it is outdated.
 */
#define DIGEST_XATTR "user.federated.digest"

static void
set_digest_hint(int fd, const uint8_t digest[FED_SHA256_BYTES])
{
#ifdef __linux__
	(void) fsetxattr(fd, DIGEST_XATTR, digest, FED_SHA256_BYTES, 0);
#else
	(void) fd, (void) digest;
#endif
}

static bool
digest_hint_differs(const char *path, const uint8_t digest[FED_SHA256_BYTES])
{
#ifdef __linux__
	uint8_t		found[FED_SHA256_BYTES];

	if (getxattr(path, DIGEST_XATTR, found, sizeof(found)) == sizeof(found))
		return memcmp(found, digest, sizeof(found)) != 0;
#else
	(void) path, (void) digest;
#endif
	return false;
}

/* Whether the file is there and holds the version that is wanted. The digest does not cover the names and shapes in the header. */
static bool
is_downloaded(const FedManifest *manifest, const char *header, size_t header_len, const char *path, const FedStep *step)
{
	FedModelFile file;
	uint8_t		digest[FED_SHA256_BYTES];
	bool		same;

	if (!manifest->has_digest || access(path, R_OK) != 0 || digest_hint_differs(path, manifest->digest) ||
		!fed_model_file_open(path, FED_ERR_LOCAL, &file, NULL))
		return false;
	same = file.parts.header_len == header_len && memcmp(file.parts.header, header, header_len) == 0 &&
		fed_hash_vector(file.parts.data, file.parts.data_bytes, digest, step, NULL) &&
		memcmp(digest, manifest->digest, sizeof(digest)) == 0;
	fed_model_file_close(&file);
	return same;
}

static bool
write_vector_file(const Fetch *fetch, const char *header, size_t header_len, const char *path, uint8_t digest[FED_SHA256_BYTES],
				  FedError *err)
{
	VectorFile	file = {fed_replace_begin(path, err), path, 0};

	if (file.fd < 0)
		return false;
	if (!fed_model_file_write_header(file.fd, path, header, header_len, &file.offset, err) ||
		!take_section(fetch, write_to_file, &file, digest, err))
	{
		fed_replace_abandon(file.fd, path);
		return false;
	}
	set_digest_hint(file.fd, digest);
	return fed_replace_finish_large(file.fd, path, fetch->step, err);
}

static bool
download_values(FedTransport *t, const FedManifest *manifest, FedSection section, FedEncoding encoding, const char *path,
				uint8_t digest[FED_SHA256_BYTES], const FedStep *step, FedError *err)
{
	const Fetch fetch = {t, manifest, section, encoding, step, 0, manifest->parameters * 4};
	size_t		header_len;
	char	   *header = fed_manifest_vector_header(manifest, &header_len, err);
	bool		ok = header != NULL;

	if (ok && encoding == FED_ENCODING_F32 && is_downloaded(manifest, header, header_len, path, step))
		memcpy(digest, manifest->digest, FED_SHA256_BYTES);
	else
		ok = ok && write_vector_file(&fetch, header, header_len, path, digest, err);
	free(header);
	return ok;
}

bool
fed_download_vector(FedTransport *t, const FedManifest *manifest, FedEncoding encoding, const char *path,
					uint8_t digest[FED_SHA256_BYTES], const FedStep *step, FedError *err)
{
	return download_values(t, manifest, FED_SECTION_VECTOR, encoding, path, digest, step, err);
}

bool
fed_download_control(FedTransport *t, const FedManifest *manifest, const char *path, const FedStep *step, FedError *err)
{
	FedManifest control = *manifest;
	uint8_t		digest[FED_SHA256_BYTES];

	control.has_digest = false;
	return download_values(t, &control, FED_SECTION_CONTROL, FED_ENCODING_F32, path, digest, step, err);
}

typedef struct ModelTarget
{
	const FedModel *model;
	uint8_t    *data;
	float	   *values;			/* room for a slice, aligned */
} ModelTarget;

static bool
write_frozen(void *arg, uint64_t first_byte, const uint8_t *data, size_t len, FedError *err)
{
	ModelTarget *target = arg;

	(void) err;
	fed_model_write_frozen(target->model, target->data, first_byte, len, data);
	return true;
}

static bool
write_vector(void *arg, uint64_t first_byte, const uint8_t *data, size_t len, FedError *err)
{
	ModelTarget *target = arg;

	(void) err;
	memcpy(target->values, data, len);
	fed_floats_to_wire(target->values, len / 4);
	fed_model_write_vector(target->model, target->data, first_byte / 4, len / 4, target->values);
	return true;
}

/* The frozen bytes first: what nobody trained in float64 stays as it was. */
static bool
fill(FedTransport *t, const FedManifest *manifest, ModelTarget *target, const FedStep *step, FedError *err)
{
	uint64_t	total = manifest->frozen_bytes + manifest->parameters * 4;
	Fetch		frozen = {t, manifest, FED_SECTION_FROZEN, FED_ENCODING_F32, step, 0, total};
	Fetch		vector = {t, manifest, FED_SECTION_VECTOR, FED_ENCODING_F32, step, manifest->frozen_bytes, total};
	uint8_t		digest[FED_SHA256_BYTES];
	bool		ok;

	target->values = malloc(FED_SLICE_BYTES);
	ok = (target->values != NULL || fed_error_memory(err)) && take_section(&frozen, write_frozen, target, digest, err) &&
		take_section(&vector, write_vector, target, digest, err);
	free(target->values);
	return ok;
}

static bool
write_model(FedTransport *t, const FedManifest *manifest, const FedBytes *header, int fd, const char *path,
			const FedStep *step, FedError *err)
{
	FedModelError reason;
	FedModel   *model = fed_model_parse((const char *) header->data, header->len, manifest->data_bytes, &reason);
	FedMapping	mapping = {0};
	ModelTarget target = {model, NULL};
	uint64_t	offset;
	bool		ok;

	if (model == NULL)
		return fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator sent an invalid model header: %s", reason.message);
	ok = fed_manifest_apply(manifest, model, err) &&
		fed_model_file_write_header(fd, path, (const char *) header->data, header->len, &offset, err) &&
		fed_map_for_writing(fd, offset + manifest->data_bytes, path, &mapping, err);
	if (ok)
	{
		target.data = mapping.data + offset;
		ok = fill(t, manifest, &target, step, err);
		fed_unmap(&mapping);
	}
	fed_model_free(model);
	return ok;
}

bool
fed_download_model(FedTransport *t, const FedManifest *manifest, const char *path, const FedStep *step, FedError *err)
{
	FedBytes	header = {0};
	FedOutput	output;
	bool		ok = fed_output_begin(path, false, &output, err);

	if (!ok)
		return false;
	ok = fed_model_header(t, manifest->version_id, &header, err) &&
		write_model(t, manifest, &header, output.fd, path, step, err);
	if (ok)
		ok = fed_output_finish(&output, err);
	else
		fed_output_abandon(&output);
	fed_bytes_free(&header);
	return ok;
}
