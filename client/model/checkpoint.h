/*
 * checkpoint.h
 *		A model as it lies on a disk: one safetensors file, or several with an index.
 */
#ifndef FED_MODEL_CHECKPOINT_H
#define FED_MODEL_CHECKPOINT_H

#include "model/modelfile.h"

/*
 * Opens what path names: a safetensors file, the index of a sharded checkpoint
 * (model.safetensors.index.json), or a folder with either. Shards come out as one
 * model whose header is new. False, and err filled (FED_ERR_LOCAL), if it is
 * none. Close with fed_model_file_close.
 */
extern bool fed_checkpoint_open(const char *path, FedModelFile *out, FedError *err);

/* Returns the file or index that fed_checkpoint_open() reads, or NULL. The caller frees it. */
extern char *fed_checkpoint_path(const char *path, FedError *err);

#endif							/* FED_MODEL_CHECKPOINT_H */
