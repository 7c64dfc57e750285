/*
 * base.h
 *		Transfers the files of a workload's base model between a folder and the coordinator.
 */
#ifndef FED_MODEL_BASE_H
#define FED_MODEL_BASE_H

#include "model/base_manifest.h"

/* Downloads the base into dir, or resumes there. A file gets its name only when its SHA-256 is right. */
extern bool fed_download_base(FedTransport *t, const FedBaseManifest *manifest, const char *dir, const FedStep *step,
							  FedError *err);

/*
 * Uploads the files that the workload records from dir, except for the slices that the coordinator has. The
 * coordinator then verifies them, after which sites can download them.
 */
extern bool fed_upload_base(FedTransport *t, const FedBaseManifest *recorded, const char *dir,
							const FedStep *uploading, const FedStep *verifying, FedError *err);

#endif							/* FED_MODEL_BASE_H */
