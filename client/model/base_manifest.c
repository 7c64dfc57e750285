/*
 * base_manifest.c
 *		Reads the coordinator's description of a base model, and refuses unsafe file names.
 */
#include "model/base_manifest.h"

#include <stdlib.h>
#include <string.h>

#include "common/json.h"

/* Keeps sums of sizes far from overflow. */
#define MAX_BYTES (INT64_C(1) << 48)

/* No part may be empty or begin with a dot, which rules out absolute paths, ".." and the names of partial files. */
static bool
is_safe_name(const char *name)
{
	char		before = '/';

	for (const char *c = name; *c != '\0'; before = *c++)
	{
		if ((unsigned char) *c < ' ' || *c == '\\' || (before == '/' && (*c == '/' || *c == '.')))
			return false;
	}
	return before != '/';
}

static bool
parse_file(const json_t *object, FedBaseFile *file, FedError *err)
{
	const char *sha256 = fed_json_text(object, "sha256");
	json_int_t	bytes = json_integer_value(json_object_get(object, "bytes"));

	file->name = fed_json_text(object, "name");
	file->id = json_integer_value(json_object_get(object, "id"));
	file->bytes = (uint64_t) bytes;
	file->present = json_object_get(object, "present");
	if (file->name == NULL || sha256 == NULL || !fed_hex_decode(sha256, file->sha256, FED_SHA256_BYTES) ||
		bytes < 0 || bytes > MAX_BYTES)
		return fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator sent an invalid description of the base model");
	return is_safe_name(file->name) ||
		fed_error_set(err, FED_ERR_PROTOCOL, "the base model has the unsafe file name \"%.200s\"", file->name);
}

static bool
parse(FedBaseManifest *manifest, FedError *err)
{
	const json_t *files = json_object_get(manifest->document, "files");
	const char *status = fed_json_text(manifest->document, "status");
	const char *detail = fed_json_text(manifest->document, "detail");

	if (status != NULL && strcmp(status, "rejected") == 0)
		return fed_error_set(err, FED_ERR_SERVER, "%s", detail != NULL ? detail : "the coordinator rejected a file");
	if (status == NULL || !json_is_array(files) ||
		!fed_json_int(manifest->document, "workload_id", &manifest->workload_id))
		return fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator sent an invalid description of the base model");
	manifest->is_stored = strcmp(status, "stored") == 0;
	manifest->is_absent = strcmp(status, "absent") == 0;
	manifest->verified_bytes = (uint64_t) json_integer_value(json_object_get(manifest->document, "verified_bytes"));
	manifest->files = calloc(json_array_size(files) + 1, sizeof(FedBaseFile));
	if (manifest->files == NULL)
		return fed_error_memory(err);
	for (; manifest->n_files < json_array_size(files); manifest->n_files++)
	{
		FedBaseFile *file = &manifest->files[manifest->n_files];

		if (!parse_file(json_array_get(files, manifest->n_files), file, err))
			return false;
		manifest->bytes += file->bytes;
		if (manifest->bytes > MAX_BYTES)
			return fed_error_set(err, FED_ERR_PROTOCOL, "the coordinator states an impossible size of the base model");
	}
	return true;
}

bool
fed_base_call(FedTransport *t, const FedNamedCall *call, FedBaseManifest *out, FedError *err)
{
	char	   *text = NULL;

	*out = (FedBaseManifest) {0};
	if (!fed_named_call(t, call, &text, err))
		return false;
	out->document = fed_json_parse(text, "the coordinator's response", FED_ERR_PROTOCOL, err);
	free(text);
	return out->document != NULL && parse(out, err);
}

void
fed_base_manifest_free(FedBaseManifest *manifest)
{
	json_decref(manifest->document);
	free(manifest->files);
	*manifest = (FedBaseManifest) {0};
}
