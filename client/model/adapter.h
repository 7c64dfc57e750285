/*
 * adapter.h
 *		Fits a PEFT adapter to the workload into which it is imported.
 */
#ifndef FED_MODEL_ADAPTER_H
#define FED_MODEL_ADAPTER_H

#include "model/modelfile.h"
#include "server/transport.h"

/*
 * Changes file, in memory, so that the workload computes with it what PEFT would, or refuses it with the setting that
 * differs. path is what fed_checkpoint_open() was given. A model that is no adapter stays as it is.
 */
extern bool fed_adapter_fit(FedTransport *t, int64_t workload_id, const char *path, FedModelFile *file, FedError *err);

#endif							/* FED_MODEL_ADAPTER_H */
