/*
 * base_manifest.h
 *		The coordinator's description of the files of a base model.
 */
#ifndef FED_MODEL_BASE_MANIFEST_H
#define FED_MODEL_BASE_MANIFEST_H

#include <jansson.h>

#include "server/transport.h"

typedef struct FedBaseFile
{
	const char *name;			/* a path that stays below a folder */
	uint8_t		sha256[FED_SHA256_BYTES];
	int64_t		id;				/* this and bytes are 0 before an upload has begun */
	uint64_t	bytes;
	const json_t *present;		/* the slices that an unfinished upload has stored */
} FedBaseFile;

typedef struct FedBaseManifest
{
	json_t	   *document;		/* owns the texts */
	int64_t		workload_id;
	bool		is_stored;
	bool		is_absent;
	uint64_t	bytes;
	uint64_t	verified_bytes;
	size_t		n_files;
	FedBaseFile *files;
} FedBaseManifest;

/* Calls a function that returns a manifest. Free it also after a failure. */
extern bool fed_base_call(FedTransport *t, const FedNamedCall *call, FedBaseManifest *out, FedError *err);
extern void fed_base_manifest_free(FedBaseManifest *manifest);

#endif							/* FED_MODEL_BASE_MANIFEST_H */
