/*
 * training.h
 *		From a task to what its trainer makes of it: the same in the open and under masks.
 */
#ifndef FED_ISLAND_TRAINING_H
#define FED_ISLAND_TRAINING_H

#include "island/watch.h"
#include "round/result.h"
#include "trainer/work.h"

/* All zero before the first call; fed_training_end in any case. */
typedef struct FedTraining
{
	FedIsland  *island;
	const FedTask *task;
	FedStep		step;			/* of the watch over this task */
	FedWork		files;
	FedManifest *manifest;
	uint8_t		model_digest[FED_SHA256_BYTES]; /* of what the trainer is given */
	FedResult	result;
} FedTraining;

/* Has the task's model where the trainer finds it, and what corrects its gradients. The manifest is the caller's. */
extern bool fed_training_fetch(FedTraining *training, const FedTask *task, FedEncoding encoding, FedManifest **manifest,
							   FedError *err);

/* Makes room for the trainer's files, and says that it begins. */
extern bool fed_training_begin(FedTraining *training, FedError *err);

/* Fails if record-level privacy would refuse to train the task. Nothing is charged. */
extern bool fed_training_check_budget(const FedTraining *training, FedError *err);

/* Runs the trainer on a task's document, and passes its result through the gate. The manifest must be set. */
extern bool fed_training_run(FedTraining *training, const char *document, FedError *err);

/*
 * The update: trained minus received, without what rests in this round, and made
 * private where the session has each Island do that; as it is sent, in a file at
 * path. Not for evaluations.
 */
extern bool fed_training_delta(FedTraining *training, FedEncoding encoding, const char *path, uint8_t digest[FED_SHA256_BYTES],
							   FedError *err);

extern void fed_training_end(FedTraining *training);

#endif							/* FED_ISLAND_TRAINING_H */
