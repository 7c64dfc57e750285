/*
 * upload.h
 *		Models to the server, slice by slice, so that nothing is sent twice.
 */
#ifndef FED_MODEL_UPLOAD_H
#define FED_MODEL_UPLOAD_H

#include "model/modelfile.h"
#include "server/transport.h"

/* Sends a model file into a workload and publishes it; *version is its number. */
extern bool fed_upload_model(FedTransport *t, int64_t workload_id, const FedModelFile *file, const FedStep *step,
							 int64_t *version, FedError *err);

/*
 * Sends the slices of a version's vector that its server does not have yet. file
 * has the trained tensors as float32, as fed_download_vector writes them.
 */
extern bool fed_upload_vector(FedTransport *t, const FedManifest *manifest, const FedModelFile *file, const FedStep *step,
							  FedError *err);

/* Whether an upload that failed may succeed if nobody does anything. A lack of space needs an administrator. */
extern bool fed_upload_may_retry(const FedError *err);

#endif							/* FED_MODEL_UPLOAD_H */
