/*
 * work.h
 *		The files of the task that is being done.
 */
#ifndef FED_TRAINER_WORK_H
#define FED_TRAINER_WORK_H

#include "round/correction.h"
#include "round/kept.h"

/* All but the model are in work/ of the state directory. */
typedef struct FedWork
{
	const char *host_id;
	const char *state_dir;
	char	   *dir;
	char	   *model;
	char	   *task;
	char	   *update;
	char	   *result;
	FedKept		state;			/* what the trainer keeps from round to round */
	FedCorrection correction;
	const FedStep *charge;		/* to take before the trainer draws noise; NULL without record-level privacy */
} FedWork;

/* Makes the directory, empty. The model is in model_dir. fed_work_end in any case. */
extern bool fed_work_begin(FedWork *work, const char *state_dir, const char *model_dir, const char *host_id, FedError *err);
extern void fed_work_end(FedWork *work);

#endif							/* FED_TRAINER_WORK_H */
